//! With which options of the agent's own the server runs, as its command line tells.

use std::fs;

use crate::instance::Instance;
use crate::instance::files::settings;
use crate::instance::server::observe;
use crate::instance::server::session::Session;
use crate::policy::lifecycle::makeshift::Makeshift;
use crate::policy::settings::{RECOVERY_TARGETS, is_without_targets, recovery_target};
use crate::sys::Deadline;
use crate::types::Timeline;

/// None as well when no postmaster is alive.
#[must_use]
pub fn makeshift(instance: &Instance) -> Option<Makeshift> {
    Makeshift::of(&arguments(instance)?)
}

/// Whether the running server was told to keep to this timeline, and does not go for the youngest.
#[must_use]
pub fn keeps_to(instance: &Instance, timeline: Timeline) -> bool {
    let option = format!("recovery_target_timeline={timeline}");
    arguments(instance).is_some_and(|arguments| arguments.contains(&option))
}

/// The target at which a promotion would end the running server's recovery. Only one that this agent has not started may
/// have one. The files are asked where the server lets nobody in.
#[must_use]
pub fn target_in_effect(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Option<String> {
    if arguments(instance).is_some_and(|arguments| is_without_targets(&arguments)) {
        return None;
    }
    let told = session.and_then(|session| session.settings(&RECOVERY_TARGETS, deadline).ok());
    recovery_target(&told.or_else(|| settings::settings(instance, &RECOVERY_TARGETS, deadline).ok())?)
}

pub(crate) fn arguments(instance: &Instance) -> Option<Vec<String>> {
    let line = fs::read(format!("/proc/{}/cmdline", observe::postmaster(instance)?)).ok()?;
    Some(line.split(|byte| *byte == 0).map(|argument| String::from_utf8_lossy(argument).into_owned()).collect())
}
