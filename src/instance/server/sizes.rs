//! Settings of this instance that are lower than the primary's, which its control file has.

use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::{control, settings};
use crate::instance::process::options;
use crate::policy::lifecycle::raised::{Lower, SIZES, as_given, lower};
use crate::policy::settings::Settings;
use crate::sys::Deadline;

/// For a server that is started as it is configured.
#[must_use]
pub fn configured_lower(instance: &Instance, deadline: Deadline) -> Vec<Lower> {
    lower_than_primary(instance, settings::settings(instance, &SIZES, deadline).unwrap_or_default(), deadline)
}

/// For which of them the running standby has paused its replay. The files and the command line are asked where the server lets
/// nobody in.
#[must_use]
pub fn pausing(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Vec<Lower> {
    let own = match session {
        Some(session) if !is_replay_paused(session, deadline) => return Vec::new(),
        Some(session) => session.settings(&SIZES, deadline).unwrap_or_default(),
        None => {
            let configured = settings::settings(instance, &SIZES, deadline).unwrap_or_default();
            as_given(configured, &options::arguments(instance).unwrap_or_default())
        }
    };
    lower_than_primary(instance, own, deadline)
}

fn lower_than_primary(instance: &Instance, own: Settings, deadline: Deadline) -> Vec<Lower> {
    control::control_data(instance, deadline).map(|control| lower(&own, &control.sizes)).unwrap_or_default()
}

/// A server that is no standby has none, and would call the question an error.
fn is_replay_paused(session: &Session, deadline: Deadline) -> bool {
    let rows = session.query("select case when pg_is_in_recovery() then pg_is_wal_replay_paused() end", deadline);
    rows.is_ok_and(|rows| rows.first().and_then(|row| row.first()?.as_deref()) == Some("t"))
}
