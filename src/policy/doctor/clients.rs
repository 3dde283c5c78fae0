//! Whether a failover would wake the clients of the virtual address.

use super::facts::get;
use crate::policy::clients::connections::MOST;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Skip, only_if};

pub fn waking(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(!facts.addresses.is_empty() && facts.parameters.wake_clients() != Ok(false))?;
    let settings = facts.servers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let allowed = settings.filter_map(|it| get(it, "max_connections").parse::<usize>().ok()).max().unwrap_or(0);
    if allowed > MOST {
        findings.note(format!(
            "max_connections is {allowed}, and a failover resets at most {MOST} connections; give the clients the \
             settings of pgbaton-applications(7)"
        ));
    } else if let Some((node, _)) = facts.servers.iter().find(|(_, answer)| answer.is_err()) {
        return Err(Skip::Unknown(format!("the server on {node} has not reported max_connections")));
    }
    Ok(())
}
