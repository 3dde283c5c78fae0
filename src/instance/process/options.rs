//! The options that the agent gave the running server, read from its command line.

use std::fs;

use super::processes;
use crate::instance::Instance;
use crate::policy::lifecycle::overrides::Override;
use crate::types::Timeline;

/// The configuration overrides that the server runs with; `None` also when no postmaster is alive.
#[must_use]
pub fn overrides(instance: &Instance) -> Option<Override> {
    Override::of(&arguments(instance)?)
}

/// Whether the running server is pinned to this timeline instead of following the latest.
#[must_use]
pub fn keeps_to(instance: &Instance, timeline: Timeline) -> bool {
    let option = format!("recovery_target_timeline={timeline}");
    arguments(instance).is_some_and(|arguments| arguments.contains(&option))
}

pub(in crate::instance) fn arguments(instance: &Instance) -> Option<Vec<String>> {
    let line = fs::read(format!("/proc/{}/cmdline", processes::postmaster(instance)?)).ok()?;
    Some(line.split(|byte| *byte == 0).map(|argument| String::from_utf8_lossy(argument).into_owned()).collect())
}
