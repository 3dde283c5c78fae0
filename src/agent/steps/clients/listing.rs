//! The monitor gives the other nodes the connections of the virtual addresses.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::notes::ClientNotes;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::cib::Cib;
use crate::cluster::{self, ClusterError, members};
use crate::instance::process::connections;
use crate::instance::server::clients;
use crate::instance::{Session, address};
use crate::policy::clients::connections::Connections;
use crate::sys::Deadline;
use crate::types::stable_hash;

/// Younger connections are not listed. Each change of the list is a line in every node's log, and those of clients that
/// connect for each request have ended long before a failover.
const LEAST_AGE: Duration = Duration::from_secs(2);

/// How often the addresses and the nodes are read. An unchanged list is then written again, in case a node has lost it.
const BETWEEN_QUERIES: Duration = Duration::from_secs(60);

/// The first monitor of a new primary runs beside the start of its addresses.
const AFTER_PROMOTION: Duration = Duration::from_millis(1_500);

pub fn send_to_standbys(cx: &Context, session: Option<&Session>, every: Duration) {
    send(cx, |noted, deadline| give_to_standbys(cx, session, every, noted, deadline));
}

pub fn send_to_primary(cx: &Context) {
    send(cx, |noted, deadline| give_to_primary(cx, noted, deadline));
}

fn send(cx: &Context, give: impl FnOnce(&mut ClientNotes, Deadline) -> Result<(), ClusterError>) {
    if cx.request.parameters.wake_clients() == Ok(false) {
        return;
    }
    let deadline = cx.deadline().at_most((cx.deadline().remaining() / 2).min(Duration::from_secs(2)));
    let mut noted = cx.notes.load().clients;
    let result = give(&mut noted, deadline);
    // Also after an error, or each monitor would wait for the slow tool again.
    cx.notes.change(|notes| notes.clients = noted);
    if let Err(error) = result {
        log::warn!("{error}; a failover may not reset the newest clients' connections");
    }
}

pub fn after_promotion(cx: &Context) {
    let list_due = Timer::after(AFTER_PROMOTION);
    cx.notes.change(|notes| notes.clients = ClientNotes { list_due, ..ClientNotes::default() });
}

fn give_to_standbys(
    cx: &Context,
    session: Option<&Session>,
    every: Duration,
    noted: &mut ClientNotes,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    if !noted.list_due.is_due() {
        return Ok(());
    }
    let now = Timer::now();
    noted.list_due = now.plus(every);
    let mut established = established(cx, deadline);
    if established.is_empty() {
        return Ok(());
    }
    let mut queried = Ok(());
    if noted.query_due.is_due() {
        // If that fails, those of the last query will mostly do.
        queried = read_addresses_and_nodes(cx, noted, deadline.at_most(deadline.remaining() * 2 / 3));
        if queried.is_ok() {
            (noted.query_due, noted.digest) = (now.plus(BETWEEN_QUERIES), None);
        }
    }
    established.retain(|(server, _)| noted.addresses.contains(&server.ip()));
    if let Some(session) = session.filter(|_| !established.is_empty()) {
        leave_out_young(cx, session, &mut established, deadline.at_most(deadline.remaining() / 3));
    }
    let list = list_of(established, &noted.addresses);
    let digest = Some(stable_hash(&list.to_string()));
    // While no address has arrived, the other nodes may still need the list of the primary before.
    if digest != noted.digest && !list.0.is_empty() {
        cluster::connections::give_to(cx.cluster(), &noted.nodes, &list, deadline)?;
        noted.digest = digest;
    }
    queried
}

/// A connection that the server does not show hangs in its login, unless it has ended meanwhile.
fn leave_out_young(cx: &Context, session: &Session, found: &mut Vec<(SocketAddr, SocketAddr)>, deadline: Deadline) {
    let Some(is_old) = clients::are_older_than(session, LEAST_AGE, deadline) else { return };
    let still_open = LazyCell::new(|| BTreeSet::from_iter(established(cx, deadline)));
    found.retain(|connection| is_old.get(&connection.1).copied().unwrap_or_else(|| still_open.contains(connection)));
}

fn read_addresses_and_nodes(cx: &Context, noted: &mut ClientNotes, deadline: Deadline) -> Result<(), ClusterError> {
    let cib = Cib::query(deadline)?;
    let Some(definition) = cib.definition(&cx.request.resource) else { return Ok(()) };
    noted.addresses = cluster::address::ips_of_primary(&cib, &definition);
    if !noted.addresses.is_empty() {
        noted.nodes = members::standbys(cx.cluster(), deadline)?;
    }
    Ok(())
}

/// A former primary may have had to run before its addresses had left. The kernel keeps the connections that it has
/// admitted then, for a minute or two even if the server has been restarted since.
fn give_to_primary(cx: &Context, noted: &mut ClientNotes, deadline: Deadline) -> Result<(), ClusterError> {
    if noted.addresses.is_empty() || noted.addresses.iter().copied().any(address::is_local) {
        return Ok(());
    }
    let list = list_of(established(cx, deadline), &noted.addresses);
    if !list.0.is_empty() {
        let promoted = members::promoted(cx.cluster(), deadline)?;
        if promoted.is_empty() {
            return Ok(());
        }
        cluster::connections::give_to(cx.cluster(), &promoted, &list, deadline)?;
    }
    *noted = ClientNotes::default();
    Ok(())
}

/// Each connection's server and client.
fn established(cx: &Context, deadline: Deadline) -> Vec<(SocketAddr, SocketAddr)> {
    let Ok(port) = cx.request.parameters.pgport() else { return Vec::new() };
    let all = connections::to_port(port, deadline.at_most(deadline.remaining() / 2));
    all.into_iter().filter(|it| !it.local.ip().is_loopback()).map(|it| (it.local, it.remote)).collect()
}

fn list_of(mut established: Vec<(SocketAddr, SocketAddr)>, addresses: &[IpAddr]) -> Connections {
    established.retain(|(server, client)| addresses.contains(&server.ip()) && !addresses.contains(&client.ip()));
    let (list, left_out) = Connections::within_limits(established);
    if left_out > 0 {
        log::warn!("there are more connections than a failover can reset; see pgbaton-applications(7)");
    }
    list
}
