//! Whether a failover would wake the clients of the virtual address.

use super::facts::get;
use crate::policy::connections::MOST;
use crate::policy::findings::facts::Facts;
use crate::policy::findings::sheet::{Checked, Sheet, only_if};

pub(crate) fn waking(facts: &Facts, sheet: &mut Sheet) -> Checked {
    only_if(!facts.addresses.is_empty() && facts.parameters.wake_clients() != Ok(false))?;
    if !*facts.has_tickle_tcp.as_ref()? {
        sheet.warn(
            "tickle_tcp is missing on this node, so clients of a lost primary would go on waiting; install a package \
             of resource-agents that has it, or give the clients the settings of pgbaton-applications(7)",
        );
    }
    let settings = facts.servers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let allowed = settings.filter_map(|it| get(it, "max_connections").parse::<usize>().ok()).max().unwrap_or(0);
    if allowed > MOST {
        sheet.note(format!(
            "max_connections is {allowed}, and a failover wakes at most {MOST} clients; give them the settings of \
             pgbaton-applications(7)"
        ));
    }
    Ok(())
}
