//! The replay of a running standby: whether it advances, where it would stop, and resuming it.

use super::error::SqlError;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::settings;
use crate::instance::process::options::arguments;
use crate::instance::process::progress::{STEP, recovery_is_suspended, titled, watch_startup};
use crate::policy::settings::{RECOVERY_TARGETS, is_without_targets, recovery_target};
use crate::sys::{Deadline, Pace};

/// The recovery target at which a promotion would stop the running server. Only a server that the agent did not start
/// can have one. The files are read if the server accepts no connections.
#[must_use]
pub fn target_in_effect(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Option<String> {
    if arguments(instance).is_some_and(|arguments| is_without_targets(&arguments)) {
        return None;
    }
    let reported = session.and_then(|session| session.settings(&RECOVERY_TARGETS, deadline).ok());
    recovery_target(&reported.or_else(|| settings::read(instance, &RECOVERY_TARGETS, deadline).ok())?)
}

/// Whether the startup process makes progress before the deadline. A deliberately delayed replay does not count, since
/// a promotion ends the delay.
#[must_use]
pub fn is_replaying(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> bool {
    const DELAY: &str = "recovery_min_apply_delay";
    let delay = session.map(|session| session.settings(&[DELAY], deadline));
    let is_delayed =
        delay.is_some_and(|settings| !settings.is_ok_and(|found| found.get(DELAY).is_some_and(|delay| delay == "0")));
    let is_there = !titled(instance, &["startup"]).is_empty();
    if !is_there || is_delayed || recovery_is_suspended(instance) {
        return false;
    }
    let (mut watch, mut pace) = (watch_startup(instance), Pace::up_to(STEP));
    while !watch.has_worked() {
        if !pace.step(deadline) {
            return false;
        }
    }
    true
}

/// Resumes a paused replay, which would keep the standby from requesting WAL.
///
/// # Errors
/// When the role may not.
pub fn resume(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    session.query("select pg_wal_replay_resume()", deadline).map(drop)
}
