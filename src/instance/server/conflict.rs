//! Queries that hold up the replay of a standby.
//!
//! What would take rows, or a lock, from a query is not replayed for `max_standby_streaming_delay`: 30 s, or as long as the query
//! takes. An order to promote changes nothing of that (`GetStandbyLimitTime` in PostgreSQL's standby.c).

use nix::sys::signal::Signal;

use super::session::{Session, SqlError};
use crate::instance::Instance;
use crate::instance::process::processes::{self, is_client, title};
use crate::instance::process::progress;
use crate::sys::Deadline;

/// Whether the replay waits for a query. `startup recovering 000000010000000000000005 waiting`; for WAL it is `startup waiting for 0000..`.
#[must_use]
pub fn replay_waits_for_clients(instance: &Instance) -> bool {
    progress::titled(instance, &["startup"]).into_iter().any(|pid| title(pid).ends_with(" waiting"))
}

/// Ends all clients of this standby but this session, if its replay waits for one of them. For which one, PostgreSQL tells of
/// some conflicts only. Returns how many there were.
///
/// # Errors
/// When the session does not answer.
pub fn end_clients_in_the_way(
    instance: &Instance,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<usize, SqlError> {
    if !replay_waits_for_clients(instance) {
        return Ok(0);
    }
    let own = session.map(|session| session.backend(deadline)).transpose()?;
    let processes = processes::processes(instance);
    let is_in_the_way = |pid: &i32| Some(*pid) != own && is_client(&title(*pid));
    let clients: Vec<_> = processes.all().into_iter().filter(is_in_the_way).collect();
    clients.iter().for_each(|pid| processes.send(*pid, Signal::SIGTERM));
    Ok(clients.len())
}
