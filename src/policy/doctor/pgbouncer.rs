//! Can the PgBouncers hold their clients, and do they recover from a failover?

use std::time::Duration;

use crate::policy::clients::address::{CLOUD_PAUSE, outlasts_pause};
use crate::policy::clients::pgbouncer::{Access, Pooler, no_address};
use crate::policy::findings::cures::set_parameter;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Skip};
use crate::types::span;

pub fn pausable(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let poolers = facts.poolers.as_ref().ok_or(Skip::Inapplicable)?;
    if poolers.addresses.is_empty() {
        findings.error(no_address(&facts.address_parts));
        return Ok(());
    }
    let answers = poolers.answers.as_ref()?;
    let all: Vec<_> = answers.iter().flatten().cloned().collect();
    let silences = answers.iter().filter_map(|answer| answer.as_ref().err().cloned());
    for why in silences.chain(all.iter().filter_map(|pooler| pooler.objection(&all, &poolers.addresses))) {
        findings.error(why);
    }
    for pooler @ Pooler { endpoint, .. } in &all {
        if poolers.pause.iter().flat_map(|pause| &pause.targets).any(|target| target.endpoint == *endpoint) {
            findings.note(format!("pgbaton has paused PgBouncer {endpoint}, and will resume it"));
            continue;
        }
        if pooler.access == Access::PausedAlready {
            findings
                .warn(format!("PgBouncer {endpoint} is paused, so its clients wait; RESUME on its console ends that"));
        }
        for name in pooler.ours().filter(|it| it.is_paused).map(|it| &it.name) {
            findings.warn(format!("database {name} is paused in PgBouncer {endpoint}; RESUME {name} there ends that"));
        }
        for name in pooler.ours().filter(|it| it.is_disabled).map(|it| &it.name) {
            findings
                .warn(format!("database {name} is disabled in PgBouncer {endpoint}; ENABLE {name} there ends that"));
        }
    }
    Ok(())
}

pub fn timeouts(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let poolers = facts.poolers.as_ref().ok_or(Skip::Inapplicable)?;
    let longest = facts.parameters.pgbouncer_timeout().unwrap_or_default();
    if let Some(why) = outlasts_pause(&facts.address_parts, longest) {
        findings.warn(why).cure(set_parameter(facts, "pgbouncer_timeout", &CLOUD_PAUSE.as_secs().to_string()));
    }
    for answer in poolers.answers.as_ref()? {
        let Ok(pooler @ Pooler { endpoint, .. }) = answer else {
            findings.unchecked("a PgBouncer cannot be asked");
            continue;
        };
        for name in ["query_wait_timeout", "query_timeout", "client_login_timeout"] {
            let time = pooler.seconds(name);
            if !time.is_zero() && time <= longest {
                let (time, longest) = (span(time), span(longest));
                findings.warn(format!(
                    "{name} of PgBouncer {endpoint} is {time}, so clients may fail in a pause of up to {longest}; \
                     raise it, or lower pgbouncer_timeout"
                ));
            }
        }
        let retry = pooler.seconds("server_login_retry");
        if retry > Duration::from_secs(2) {
            findings.warn(format!(
                "server_login_retry of PgBouncer {endpoint} is {}: one refused login keeps clients out for so long; \
                 set it to 1",
                span(retry)
            ));
        }
    }
    Ok(())
}
