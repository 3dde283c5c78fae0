//! Queries that hold up the replay of a standby.
//!
//! WAL that would take rows or a lock away from a query is held back for `max_standby_streaming_delay`: 30 s, or as
//! long as the query runs. A promotion request does not change that (`GetStandbyLimitTime` in standby.c).

use nix::sys::signal::Signal;

use super::error::SqlError;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::process::procfs::{is_client, title};
use crate::instance::process::{processes, progress};
use crate::sys::Deadline;

/// Whether replay waits for a query. The title is then `startup recovering 000000010000000000000005 waiting`; a wait
/// for WAL shows as `startup waiting for 0000..`.
#[must_use]
pub fn replay_waits_for_clients(instance: &Instance) -> bool {
    progress::titled(instance, &["startup"]).into_iter().any(|pid| title(pid).ends_with(" waiting"))
}

/// If replay waits for a client, terminates all clients but this session and returns their number. PostgreSQL names the
/// blocking client only for some conflicts.
///
/// # Errors
/// When the session does not answer.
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
