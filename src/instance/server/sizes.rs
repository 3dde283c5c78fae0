//! Settings of this instance that are lower than the primary's, as recorded in the control file.

use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::{control, settings};
use crate::instance::process::options;
use crate::policy::lifecycle::raised::{Lower, SIZES, as_given, lower};
use crate::policy::settings::Settings;
use crate::sys::Deadline;

/// The settings that would be too low if the server were started as configured.
#[must_use]
pub fn configured_lower(instance: &Instance, deadline: Deadline) -> Vec<Lower> {
    lower_than_primary(instance, settings::read(instance, &SIZES, deadline).unwrap_or_default(), deadline)
}

/// The settings for which the running standby has paused its replay. The files and the command line are read if the
/// server accepts no connections.
#[must_use]
pub fn pausing(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Vec<Lower> {
    let own = match session {
        Some(session) if !is_replay_paused(session, deadline) => return Vec::new(),
        Some(session) => session.settings(&SIZES, deadline).unwrap_or_default(),
        None => {
            let configured = settings::read(instance, &SIZES, deadline).unwrap_or_default();
            as_given(configured, &options::arguments(instance).unwrap_or_default())
        }
    };
    lower_than_primary(instance, own, deadline)
}

fn lower_than_primary(instance: &Instance, own: Settings, deadline: Deadline) -> Vec<Lower> {
    control::read(instance, deadline).map(|control| lower(&own, &control.sizes)).unwrap_or_default()
}

/// On a primary the function would raise an error, hence the condition.
fn is_replay_paused(session: &Session, deadline: Deadline) -> bool {
    session
        .is_true("select case when pg_is_in_recovery() then pg_is_wal_replay_paused() end", deadline)
        .unwrap_or(false)
}
