//! The resource's operations: their timeouts, and the monitors.

use std::time::Duration;

use super::facts::get;
use crate::policy::clients::address::Part;
use crate::policy::findings::cures::{add_operation, modify};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, Skip};
use crate::policy::lifecycle::stop::{budget, for_shutdown};
use crate::policy::overview::definition::Operation;
use crate::types::{Role, pacemaker_timeout, size, span};

/// Bytes per second. Nothing measures this: checkpoints are slowed down on purpose, and doctor writes nothing.
const ASSUMED_RATE: u64 = 50 << 20;

pub fn timeouts(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for action in ["start", "stop", "promote", "demote", "notify"] {
        compare_with_advice(facts, action, Duration::ZERO, "", findings);
    }
    facts
        .overview
        .definition
        .monitors()
        .for_each(|op| compare_with_advice(facts, "monitor", op.interval, "", findings));
    facts.address_parts.iter().for_each(|part| address_timeouts(part, findings));
    Ok(())
}

/// crmsh leaves an operation at Pacemaker's 20 s, and a node is fenced for a stop that takes longer.
fn address_timeouts(part: &Part, findings: &mut FindingList) {
    for (action, limit, advised) in part.short_timeouts() {
        let seconds = format!("{}s", advised.as_secs());
        let cure = match &limit.operation {
            Some(op) => modify("op", op, "timeout", &seconds),
            None => add_operation(&part.id, action, "0s", &[("timeout", &seconds)]),
        };
        let (id, timeout, advised) = (&part.id, span(limit.timeout), span(advised));
        findings
            .warn(format!("the timeout of {action} of {id} is {timeout}, and its agent advises {advised}"))
            .cure(cure);
    }
}

pub fn reload_timeout(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    compare_with_advice(facts, "reload-agent", Duration::ZERO, ": pgbaton restart has to fit into it", findings);
    Ok(())
}

fn compare_with_advice(facts: &ClusterFacts, action: &str, interval: Duration, why: &str, findings: &mut FindingList) {
    let timeout = timeout(facts, action, interval);
    if let Some((_, advised)) = facts.advised.iter().find(|(name, advised)| *name == action && *advised > timeout) {
        let (name, wanted) = (name(action, interval), span(*advised));
        findings
            .warn(format!("the timeout of {name} is {}, and {wanted} is advised{why}", span(timeout)))
            .cure(raise(facts, action, interval, *advised));
    }
}

pub fn durations(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let runs = &facts.configuration.runs;
    // A probe borrows the timeout of a monitor.
    for run in runs.iter().filter(|run| run.action != "monitor" || !run.interval.is_zero()) {
        let (action, interval) = (&run.action, run.interval);
        let is_slowest = !runs.iter().any(|it| (&it.action, it.interval) == (action, interval) && it.took > run.took);
        let timeout = timeout(facts, action, interval);
        if is_slowest && run.took * 2 > timeout {
            let grade = if run.took >= timeout { Grade::Error } else { Grade::Warning };
            let (name, took, node) = (name(action, interval), span(run.took), &run.node);
            findings
                .add(grade, format!("{name} took {took} on {node}, and its timeout is {}", span(timeout)))
                .cure(raise(facts, action, interval, run.took * 3));
        }
    }
    Ok(())
}

pub fn stop_timeout(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (primary, answer) = facts.primary("checkpoint_bytes")?;
    let numbers = ["checkpoint_bytes", "checkpoint_sync_ms"].map(|column| get(answer, column).parse::<u64>());
    let [Ok(bytes), Ok(sync_ms)] = numbers else {
        return Err(Skip::Unknown(format!("{primary} has made no checkpoint yet")));
    };
    let needed = Duration::from_secs(bytes / ASSUMED_RATE + sync_ms / 1000);
    for action in ["stop", "demote"] {
        let timeout = timeout(facts, action, Duration::ZERO);
        if needed > budget(for_shutdown(timeout)).fast {
            let (limit, time, amount, rate) = (span(timeout), span(needed), size(bytes), size(ASSUMED_RATE));
            findings
                .warn(format!(
                    "the timeout of {action} is {limit}, and a shutdown checkpoint of {primary} may take {time} \
                     ({amount} at an assumed {rate}/s): the shutdown would be cut short"
                ))
                .cure(raise(facts, action, Duration::ZERO, needed * 2));
        }
    }
    Ok(())
}

/// Pacemaker tells recurring operations apart by name and interval only.
pub fn monitors(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let operations = &facts.overview.definition.operations;
    let is_free = |seconds: &u64| operations.iter().all(|op| op.interval != Duration::from_secs(*seconds));
    let free = |from: u64| format!("{}s", (from..u64::MAX).find(is_free).unwrap_or(from));
    for (role, title, from) in [(Role::Primary, "Promoted", 2), (Role::Standby, "Unpromoted", 10)] {
        if !facts.overview.definition.monitors().any(|op| op.role.unwrap_or(Role::Standby) == role) {
            let (resource, interval) = (facts.resource(), free(from));
            findings
                .error(format!("no monitor has role={title}: the failure of such an instance goes unnoticed"))
                .cure(add_operation(resource, "monitor", &interval, &[("timeout", "10s"), ("role", title)]));
        }
    }
    for (index, op) in facts.overview.definition.monitors().enumerate() {
        if facts.overview.definition.monitors().take(index).any(|earlier| earlier.interval == op.interval) {
            findings
                .error(format!("two monitors have the interval {}, so Pacemaker ignores them", span(op.interval)))
                .cure(modify("op", get(&op.options, "id"), "interval", &free(op.interval.as_secs() + 1)));
        }
    }
    Ok(())
}

fn find<'a>(facts: &'a ClusterFacts, action: &str, interval: Duration) -> Option<&'a Operation> {
    facts.overview.definition.operations.iter().rfind(|op| op.name == action && op.interval == interval)
}

/// The operation's own, else that of `op_defaults`, else Pacemaker's. That also stands in for one that it cannot read.
fn timeout(facts: &ClusterFacts, action: &str, interval: Duration) -> Duration {
    let op = find(facts, action, interval);
    let timeout = match op.and_then(|op| op.options.get("timeout")) {
        Some(own) => pacemaker_timeout(own),
        None => {
            op.and_then(|op| op.timeout).or_else(|| pacemaker_timeout(facts.configuration.default_timeout.as_ref()?))
        }
    };
    timeout.unwrap_or(Duration::from_secs(20))
}

fn name(action: &str, interval: Duration) -> String {
    if interval.is_zero() { action.to_owned() } else { format!("{action} (every {})", span(interval)) }
}

fn raise(facts: &ClusterFacts, action: &str, interval: Duration, to: Duration) -> String {
    let timeout = format!("{}s", to.as_secs().max(1).next_multiple_of(10));
    match find(facts, action, interval) {
        Some(op) => modify("op", get(&op.options, "id"), "timeout", &timeout),
        None => add_operation(facts.resource(), action, &format!("{}s", interval.as_secs()), &[("timeout", &timeout)]),
    }
}
