//! Makes a standby connect to the new primary as soon as that has the virtual IP address.
//!
//! Pacemaker starts the address after the last notification, so no action can wait for it. A process of the instance's
//! system user does. It stores nothing, and without it PostgreSQL reconnects by itself, seconds later.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::process::launch::{self, LaunchError};
use super::process::{processes, progress};
use super::server::{connect, temporary_upstream, upstream};
use super::{Instance, Session, SqlError};
use crate::policy::lifecycle::monitor::STANDSTILL;
use crate::policy::standby::reconnection::{Attempts, Seen, Step, next, only_address};
use crate::policy::wal_end::is_wait_for_wal;
use crate::sys::{Deadline, Pace};
use crate::types::Timeline;

/// How long the process lives at most.
const LIFETIME: Duration = Duration::from_secs(10);

/// The time between two looks, at first. A packet to the address's former node gets no answer, and TCP would send it
/// again only after a second.
const BETWEEN_LOOKS: Duration = Duration::from_millis(10);

/// Starts the process, for the promotion that has created this timeline.
pub fn begin(instance: &Instance, resource: &str, new: Timeline) -> Result<(), LaunchError> {
    let role = ("OCF_RESKEY_pguser", instance.parameters.pguser.as_str());
    launch::spawn_itself(instance, resource, &["reconnect", &new.to_string()], &[role])
}

/// The work of that process. Its session fails if the server is stopped or promoted meanwhile.
pub fn work(instance: &Instance, new: Timeline) -> Result<(), SqlError> {
    let (began, deadline) = (Instant::now(), Deadline::after(LIFETIME));
    let session = connect::connect(instance, deadline)?;
    let addresses = upstream_addresses(&session, deadline)?;
    if addresses.is_empty() || !await_any(&addresses, deadline) {
        return Ok(());
    }
    let (mut attempts, mut changed, mut before) = (0, began, Seen::default());
    let (mut attempted, mut login) = (None::<Instant>, Duration::ZERO);
    let mut pace = Pace::up_to(5 * BETWEEN_LOOKS);
    // A temporary upstream belongs to the next election.
    while !temporary_upstream::is_set(instance) {
        let seen = look(&session, deadline)?;
        if std::mem::replace(&mut before, seen) != seen {
            changed = Instant::now();
        }
        if seen.streams.is_some() {
            login = attempted.take().map_or(login, |attempted| login.max(attempted.elapsed()));
        }
        let so_far = Attempts { count: attempts, idle: changed.elapsed(), login };
        let step = next(seen, new, so_far, || !receivers(instance).is_empty());
        log::debug!("verdict on reconnecting: {step:?}, from {seen:?}, timeline {new:?}, {attempts} attempts");
        match step {
            Step::Done => {
                log::info!("streaming from the new primary after {} ms", began.elapsed().as_millis());
                break;
            }
            Step::Reconnect => {
                // One that PostgreSQL has started since the look is logging in.
                let ended = if attempts == 0 || seen.streams.is_some() { receivers(instance) } else { Vec::new() };
                // On a busy node the search for processes takes long enough for a stream to begin.
                if look(&session, deadline)? != seen {
                    continue;
                }
                reconnect(instance, &ended, deadline);
                attempted = Some(Instant::now());
                (attempts, changed) = (attempts + 1, Instant::now());
            }
            Step::Wait if pace.step(deadline) => {}
            Step::Wait => break,
        }
    }
    Ok(())
}

/// Ends a WAL receiver that has been logging in for [`STANDSTILL`], and returns whether there was one. It knows no
/// `connect_timeout` (`libpqrcv_connect`), so it may wait for hours for a node that has lost the address.
pub fn end_hanging_login(instance: &Instance, session: &Session, deadline: Deadline) -> bool {
    const SQL: &str = "select not exists (select from pg_stat_wal_receiver where status is distinct from 'connecting')";
    let mut old = receivers(instance);
    old.retain(|pid| progress::age_of(*pid) >= Some(STANDSTILL));
    let hangs = !old.is_empty() && session.is_true(SQL, deadline).unwrap_or(false);
    if hangs {
        reconnect(instance, &old, deadline);
    }
    hangs
}

/// Whether one of the addresses accepts a connection by the deadline.
fn await_any(addresses: &[SocketAddr], deadline: Deadline) -> bool {
    let began = Instant::now();
    while !deadline.has_passed() {
        // It grows, so that a distant primary gets time to answer.
        let time_limit = BETWEEN_LOOKS.max(began.elapsed() / 20);
        let turn = Deadline::after(time_limit);
        if addresses.iter().any(|address| TcpStream::connect_timeout(address, time_limit).is_ok()) {
            return true;
        }
        std::thread::sleep(turn.remaining());
    }
    false
}

fn upstream_addresses(session: &Session, deadline: Deadline) -> Result<Vec<SocketAddr>, SqlError> {
    let conninfo = upstream::read(session, deadline)?.and_then(|upstream| upstream.conninfo.ok());
    let resolved = conninfo.as_ref().and_then(only_address).and_then(|address| address.to_socket_addrs().ok());
    Ok(resolved.into_iter().flatten().collect())
}

fn look(session: &Session, deadline: Deadline) -> Result<Seen, SqlError> {
    const SQL: &str = "select case when status = 'streaming' then received_tli end as timeline, \
         (select wait_event from pg_stat_get_activity(null) where backend_type = 'startup') as event, \
         pg_last_wal_receive_lsn() as received from pg_stat_get_wal_receiver() where pg_is_in_recovery()";
    let row = session.row(SQL, deadline)?.ok_or_else(|| SqlError::Broken("it is no longer a standby".to_owned()))?;
    Ok(Seen {
        streams: row.get("timeline"),
        received: row.get("received"),
        is_busy: !is_wait_for_wal(row.text("event")),
    })
}

/// The server does not show one that is still connecting.
fn receivers(instance: &Instance) -> Vec<i32> {
    progress::titled(instance, &["walreceiver"])
}

/// Ends the WAL receiver, and then the startup process's wait (`StartupProcSigHupHandler` in startup.c).
fn reconnect(instance: &Instance, receivers: &[i32], deadline: Deadline) {
    let server = processes::of(instance);
    for &receiver in receivers {
        server.send(receiver, Signal::SIGTERM);
        let (mut pace, exit) = (Pace::up_to(BETWEEN_LOOKS), deadline.at_most(10 * BETWEEN_LOOKS));
        while pace.step(exit) && server.is_server(receiver) {}
    }
    progress::titled(instance, &["startup"]).into_iter().for_each(|pid| server.send(pid, Signal::SIGHUP));
}
