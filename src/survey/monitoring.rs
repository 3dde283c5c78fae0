//! What the local server knows about itself and its standbys, for health checks and metrics. Nothing else is asked,
//! unless a health check wants more.

use std::time::Duration;

use super::{own_warnings, standby_health};
use crate::cluster::members;
use crate::instance::files::data_directory;
use crate::instance::listener::{Socket, instance_at};
use crate::instance::peer::{Route, SQL};
use crate::instance::process::marks::{self, Mark};
use crate::instance::process::{processes, progress};
use crate::instance::server::observe::{self, observe};
use crate::instance::server::{connect, loaded, reads, standbys, upstream};
use crate::instance::{Following, Instance, Observation, Sending, Session, SqlError, Upstream};
use crate::policy::clients::health::{Replication, ServerFacts, Unfit, Wanted};
use crate::policy::loaded_certificate::CertificateMemory;
use crate::policy::standby::lag::ReplayLags;
use crate::policy::warnings;
use crate::sys::{Deadline, in_time};
use crate::types::{NodeName, Role, SharedSettings, State};

/// Gathers what is wanted. It returns in time even if the server's disk hangs.
pub fn health_facts(socket: Socket, wanted: Wanted, deadline: Deadline) -> Result<ServerFacts, String> {
    // After a login that runs out of time, finding out why takes a while.
    let steps = deadline.at_most(deadline.remaining() / 2);
    let facts = in_time(deadline, move || facts(&instance_at(&socket)?, &wanted, steps));
    facts.unwrap_or_else(|| Err("the server or its disk does not answer in time".to_owned()))
}

/// Whether the agent has made this standby the leader of a standby site, which shows in its `application_name`.
pub fn is_standby_leader(socket: Socket, deadline: Deadline) -> bool {
    let name = move || {
        let session = observe(&instance_at(&socket).ok()?, deadline).session?;
        application_name(&upstream::read(&session, deadline).ok()??)
    };
    in_time(deadline, name).flatten().is_some_and(|name| name.is_other_site())
}

/// Whether `pgbaton node drain` is about to stop this server.
pub fn is_draining(socket: Socket, deadline: Deadline) -> bool {
    let named = marks::postmasters(Mark::Draining);
    if named.is_empty() {
        return false;
    }
    let postmaster = in_time(deadline, move || progress::postmaster_identity(&instance_at(&socket).ok()?));
    postmaster.flatten().is_some_and(|postmaster| named.contains(&postmaster))
}

/// A node's name is its `application_name`. The rest of `primary_conninfo` may hold a password, so it stays there.
const NAME_IF_PRIMARY: &str = "select substring(current_setting('primary_conninfo') from \
    '.*application_name *= *''?([^[:space:]''&]+)') as name where not pg_is_in_recovery()";

/// The primary's node: this one, or the one that answers at this standby's upstream address.
pub fn primary_name(socket: Socket, wanted: Wanted, deadline: Deadline) -> Option<NodeName> {
    let find = move || {
        let instance = &instance_at(&socket)
            .ok()
            .filter(|_| !wanted.quorum || has_quorum(deadline.remaining() / 2) == Ok(true))?;
        let (role, session) = serving(instance, deadline).ok()?;
        let upstream = upstream::read(&session.ok()?, deadline).ok()??;
        if role == Role::Primary {
            return application_name(&upstream)
                .filter(|_| wanted.accepts_unmanaged || marks::is_on(Mark::Promoted, instance));
        }
        Route::by(instance, upstream)
            .ok()?
            .ask(instance, &[SQL], &[NAME_IF_PRIMARY.to_owned()], deadline)
            .ok()?
            .get("name")
    };
    in_time(deadline, find)?.filter(|name| !name.is_other_site())
}

/// The role of a server that serves clients, and a session unless it refuses this one.
fn serving(instance: &Instance, deadline: Deadline) -> Result<(Role, Result<Session, String>), String> {
    let Observation { state, session } = observe(instance, deadline);
    match state {
        State::Running(role) => Ok((role, session.ok_or_else(String::new))),
        State::Restricted { role, why } => Ok((role, Err(why))),
        // Its clients have nowhere else to go, and Pacemaker's monitor decides whether it is more than slow. One that
        // answers every login with an error serves none of them.
        State::Silent { was: Role::Primary, why } if !processes::is_postmaster_suspended(instance) => {
            // Such an error comes at once. A second slow login would use up the time for the answer.
            let is_failing =
                !deadline.has_passed() && matches!(connect::connect(instance, deadline), Err(SqlError::Failing(_)));
            if is_failing { Err(why) } else { Ok((Role::Primary, Err(why))) }
        }
        State::Absent(why) | State::Silent { why, .. } => Err(why),
        State::Starting => Err("the server is starting or recovering".to_owned()),
        State::Stopping => Err("the server is shutting down".to_owned()),
        State::Stopped | State::Orphaned { .. } => Err("the server does not run".to_owned()),
    }
}

/// Quorum comes first, so that the role is as fresh as it can be.
fn facts(instance: &Instance, wanted: &Wanted, deadline: Deadline) -> Result<ServerFacts, String> {
    let quorum = wanted.quorum.then(|| has_quorum(deadline.remaining() / 2));
    let (role, session) = serving(instance, deadline)?;
    let session = || session.as_ref().map_err(String::clone);
    let is_standby = role == Role::Standby;
    Ok(ServerFacts {
        role,
        is_unmanaged: !is_standby && !marks::is_on(Mark::Promoted, instance),
        lag: is_standby.then(|| lag(instance, session()?, deadline)),
        unfit: session().ok().filter(|_| is_standby).and_then(|session| unfit(instance, session, deadline)),
        replication: (is_standby && wanted.replication.is_some()).then(|| replication(instance, session()?, deadline)),
        quorum,
    })
}

fn has_quorum(time_limit: Duration) -> Result<bool, String> {
    let silent = |_| "Pacemaker does not answer here, or this user is not in haclient".to_owned();
    members::has_quorum(Deadline::after(time_limit)).map_err(silent)
}

/// By its `application_name`, a standby sees whether it streams from itself.
pub(super) fn replication_status(session: &Session, deadline: Deadline) -> Result<Following, SqlError> {
    let name = upstream::read(session, deadline)?.as_ref().and_then(application_name);
    upstream::following(session, name.as_ref(), deadline)
}

fn application_name(upstream: &Upstream) -> Option<NodeName> {
    upstream.conninfo.as_ref().ok()?.get("application_name")?.parse().ok()
}

fn lag(instance: &Instance, session: &Session, deadline: Deadline) -> Result<u64, String> {
    let following = replication_status(session, deadline).map_err(|e| e.to_string())?;
    if standby_health::is_stalled(instance, &following) {
        return Err("stalled".to_owned());
    }
    following.lag().ok_or_else(|| "not streaming".to_owned())
}

fn unfit(instance: &Instance, session: &Session, deadline: Deadline) -> Option<Unfit> {
    reads::unfit(session, data_directory::major_version(instance).unwrap_or_default(), deadline).ok()?
}

/// A standby does not know whether commits wait for it, so its upstream is asked.
fn replication(instance: &Instance, session: &Session, deadline: Deadline) -> Result<Replication, String> {
    let upstream = upstream::read(session, deadline).map_err(|e| e.to_string())?;
    let upstream = upstream.ok_or("primary_conninfo is hidden; grant pg_monitor to the check's role")?;
    let name = application_name(&upstream).ok_or("primary_conninfo has no application_name")?;
    let query = "select application_name, sync_state from pg_stat_replication".to_owned();
    let answer = Route::by(instance, upstream)?.ask(instance, &[SQL], &[query], deadline)?;
    let senders = answer.all("application_name").into_iter().zip(answer.all("sync_state"));
    match senders.filter(|(sender, _)| name.is_named(sender)).collect::<Vec<_>>()[..] {
        [(_, state)] => Replication::of(state).ok_or_else(|| "grant pg_monitor to the replication role".to_owned()),
        ref others => Err(format!("its upstream has {} standbys named {name}", others.len())),
    }
}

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

/// Asks the server, and a primary for its standbys' lag. It returns in time even if the disk hangs.
pub fn metrics(instance: Instance, deadline: Deadline) -> (Readings, ReplayLags) {
    let steps = deadline.at_most(deadline.remaining() * 3 / 4);
    in_time(deadline, move || read_metrics(&instance, steps)).unwrap_or_default()
}

fn read_metrics(instance: &Instance, deadline: Deadline) -> (Readings, ReplayLags) {
    let found = observe::observe(instance, deadline);
    let (State::Running(role) | State::Restricted { role, .. }) = found.state else { return Default::default() };
    let session = found.session.as_ref();
    let settings = session.and_then(|it| loaded::settings(it, &SharedSettings::default(), deadline).ok());
    let mut following = session.filter(|_| role == Role::Standby).and_then(|it| replication_status(it, deadline).ok());
    if let Some(following) = &mut following {
        following.streams &= !standby_health::is_stalled(instance, following);
    }
    let readings = Readings {
        role: Some(role),
        sending: session.filter(|_| role == Role::Primary).and_then(|it| standbys::sending(it, deadline).ok()),
        following,
        pending_restart: settings.map(|all| all.iter().map(|setting| u64::from(setting.is_pending)).sum()),
    };
    let lags = session.and_then(|it| standbys::replay_lags(it, deadline).ok());
    (readings, lags.unwrap_or_default())
}

/// What the monitor samples for its warnings, as far as it can be read in time.
pub fn node_warnings(instance: Instance, deadline: Deadline) -> warnings::Readings {
    let steps = deadline.at_most(deadline.remaining() * 3 / 4);
    let read = move || {
        let session = observe(&instance, steps.at_most(steps.remaining() / 2)).session;
        own_warnings::read(&instance, session.as_ref(), &mut CertificateMemory::default(), steps).ok()
    };
    in_time(deadline, read).flatten().unwrap_or_default()
}
