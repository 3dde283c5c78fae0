//! Fencing a node on purpose, and the record of that.

use std::time::Duration;

use super::cib::Cib;
use super::safety_records::write_permanent;
use super::table::DRILL;
use super::{ClusterError, bounded, complete};
use crate::policy::setup::fence_timeouts::REBOOT_TIMEOUT;
use crate::sys::{Deadline, Program};
use crate::types::Element;
use crate::types::{NodeName, pacemaker_timeout};

/// The default of `stonith-timeout`.
const FENCING: Duration = Duration::from_secs(60);

/// Returns when a device has reported success. Each gets as long as it would for a lost node.
pub fn fence(cib: &Cib, node: &NodeName) -> Result<(), ClusterError> {
    let time = |name: &str| {
        let value = cib.property(&format!("fencing-{name}")).or_else(|| cib.property(&format!("stonith-{name}")));
        value.as_deref().and_then(pacemaker_timeout)
    };
    let limit = time("timeout").unwrap_or(FENCING).max(time("watchdog-timeout").unwrap_or_default() * 6 / 5);
    let order = ["--reboot", node.as_str(), "--timeout", &limit.as_secs().to_string()];
    // Pacemaker adds up the times of all levels, and ends the tool itself.
    let of_devices = cib.root.all("nvpair").into_iter().filter(|pair| pair.get("name") == REBOOT_TIMEOUT);
    let longest = of_devices.filter_map(|pair| pacemaker_timeout(pair.get("value"))).fold(limit, Duration::max);
    Program::new("stonith_admin").args(order).run(Deadline::after(longest * 10))?;
    Ok(())
}

/// A node whose fencing is under way.
pub fn pending(deadline: Deadline) -> Result<Option<String>, ClusterError> {
    // Without `--verbose` it prints only the last event that has succeeded.
    let text = Program::new("stonith_admin")
        .args(["--history", "*", "--verbose", "--output-as=xml"])
        .run(bounded(deadline))?;
    let history = Element::read(&text).map_err(|_| ClusterError::Output("stonith_admin"))?;
    let event = history.all("fence_event").into_iter().find(|event| event.get("status") == "pending");
    Ok(event.map(|event| event.get("target").to_owned()))
}

/// Sets the day of a node's last drill, or removes it.
pub fn note(node: &NodeName, day: Option<&str>, deadline: Deadline) -> Result<(), ClusterError> {
    complete(write_permanent(&DRILL.name(""), node, day), deadline)
}
