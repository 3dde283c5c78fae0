//! What the local server knows about itself and its standbys.

use super::health::replication_status;
use crate::instance::server::{loaded, observe, standbys};
use crate::instance::{Following, Instance, Sending};
use crate::sys::{Deadline, in_time};
use crate::types::{Role, SharedSettings, State};

/// What is missing could not be read, or belongs to the other role.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    /// The role, if the server serves clients.
    pub role: Option<Role>,
    /// A primary's WAL and receivers.
    pub sending: Option<Sending>,
    /// A standby's replication.
    pub following: Option<Following>,
    /// The number of settings that wait for a restart.
    pub pending_restart: Option<u64>,
}

/// Asks the server. It returns in time even if the disk hangs.
#[must_use]
pub fn gather(instance: Instance, deadline: Deadline) -> Readings {
    let steps = deadline.at_most(deadline.remaining() * 3 / 4);
    in_time(deadline, move || read(&instance, steps)).unwrap_or_default()
}

fn read(instance: &Instance, deadline: Deadline) -> Readings {
    let found = observe::observe(instance, deadline);
    let (State::Running(role) | State::Restricted { role, .. }) = found.state else { return Readings::default() };
    let session = found.session.as_ref();
    let settings = session.and_then(|it| loaded::settings(it, &SharedSettings::default(), deadline).ok());
    Readings {
        role: Some(role),
        sending: session.filter(|_| role == Role::Primary).and_then(|it| standbys::sending(it, deadline).ok()),
        following: session.filter(|_| role == Role::Standby).and_then(|it| replication_status(it, deadline).ok()),
        pending_restart: settings.map(|all| all.iter().map(|setting| u64::from(setting.is_pending)).sum()),
    }
}
