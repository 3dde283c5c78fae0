//! The replay of a running standby: whether it advances, what holds it up, where it would stop, and resuming it.

use nix::sys::signal::Signal;

use super::error::SqlError;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::settings;
use crate::instance::process::processes::{self, arguments};
use crate::instance::process::procfs::{is_client, title};
use crate::instance::process::progress::{self, recovery_is_suspended, titled, watch_startup};
use crate::policy::settings::{RECOVERY_TARGETS, is_without_targets, recovery_target};
use crate::policy::standby::standby_health::Hold;
use crate::policy::wal_end::is_wait_for_wal;
use crate::sys::Deadline;

/// The recovery target at which a promotion would stop the running server. Only a server that the agent did not start
/// can have one. The files are read if the server accepts no connections.
pub fn target_in_effect(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Option<String> {
    if arguments(instance).is_some_and(|arguments| is_without_targets(&arguments)) {
        return None;
    }
    let reported = session.and_then(|session| session.settings(&RECOVERY_TARGETS, deadline).ok());
    recovery_target(&reported.or_else(|| settings::read(instance, &RECOVERY_TARGETS, deadline).ok())?)
}

/// Whether the startup process makes progress before the deadline. A deliberately delayed replay does not count, since
/// a promotion ends the delay.
pub fn is_replaying(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> bool {
    const DELAY: &str = "recovery_min_apply_delay";
    let delay = session.map(|session| session.settings(&[DELAY], deadline));
    let is_delayed =
        delay.is_some_and(|settings| !settings.is_ok_and(|found| found.get(DELAY).is_some_and(|delay| delay == "0")));
    let is_there = !titled(instance, &["startup"]).is_empty();
    if !is_there || is_delayed || recovery_is_suspended(instance) {
        return false;
    }
    watch_startup(instance).sees_work_by(deadline)
}

/// What the startup process is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Startup {
    Replays,
    WaitsForWal,
    Held(Hold),
}

/// Asks for the startup process's wait event. A role without `pg_monitor` sees none.
pub fn startup(session: &Session, deadline: Deadline) -> Result<Startup, SqlError> {
    const SQL: &str = "select wait_event, wait_event_type in ('Lock', 'BufferPin') or wait_event like 'RecoveryConflict%' \
         or wait_event = 'BufferCleanup' as conflicts from pg_stat_get_activity(null) where backend_type = 'startup'";
    let row = session.row(SQL, deadline)?;
    let row = row.ok_or_else(|| SqlError::Refused("the startup process is not shown".to_owned()))?;
    Ok(match row.text("wait_event") {
        Some("RecoveryApplyDelay") => Startup::Held(Hold::Delay),
        Some("RecoveryPause") => Startup::Held(Hold::Pause),
        event if is_wait_for_wal(event) => Startup::WaitsForWal,
        _ if row.is_true("conflicts") => Startup::Held(Hold::Query),
        _ => Startup::Replays,
    })
}

/// Resumes a paused replay, which would keep the standby from requesting WAL.
pub fn resume(session: &Session, deadline: Deadline) -> Result<(), SqlError> {
    session.query("select pg_wal_replay_resume()", deadline).map(drop)
}

/// Whether replay waits for a query. The title is then `startup recovering 000000010000000000000005 waiting`; a wait
/// for WAL shows as `startup waiting for 0000..`.
///
/// WAL that would take rows or a lock away from a query is held back for `max_standby_streaming_delay`: 30 s, or as
/// long as the query runs. A promotion request does not change that (`GetStandbyLimitTime` in standby.c).
pub fn replay_waits_for_clients(instance: &Instance) -> bool {
    progress::titled(instance, &["startup"]).into_iter().any(|pid| title(pid).ends_with(" waiting"))
}

/// If replay waits for a client, terminates all clients but this session and returns their number. PostgreSQL names the
/// blocking client only for some conflicts.
pub fn terminate_blocking_clients(
    instance: &Instance,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<usize, SqlError> {
    if !replay_waits_for_clients(instance) {
        return Ok(0);
    }
    let own = session.map(|session| session.backend_and_role(deadline)).transpose()?.map(|(pid, _)| pid);
    let processes = processes::of(instance);
    let is_in_the_way = |pid: &i32| Some(*pid) != own && is_client(&title(*pid));
    let clients: Vec<_> = processes.all().into_iter().filter(is_in_the_way).collect();
    clients.iter().for_each(|pid| processes.send(*pid, Signal::SIGTERM));
    Ok(clients.len())
}
