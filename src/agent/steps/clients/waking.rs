//! The process that wakes the listed clients. Pacemaker starts the addresses after the promotion's last notification,
//! so no action could wait for them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::agent::context::Context;
use crate::cluster::connections;
use crate::instance::{address, tickle};
use crate::policy::clients::connections::{Clients, Connections};
use crate::sys::{Deadline, Program, detach, each_concurrently};
use crate::types::Failure;

/// The longest start that the agent of a cloud's address advises.
const ARRIVAL: Duration = Duration::from_secs(300);

/// The milliseconds before each round of packets. A client's answer arrives only once the network has learnt where the
/// address is, which takes a cloud up to a minute. Linux answers once in 500 ms (`tcp_invalid_ratelimit`).
const PAUSES_MS: [u64; 9] = [150, 550, 550, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000];

/// The time limit for a query, and for a round.
const STEP: Duration = Duration::from_secs(20);

/// Starts the process.
pub fn begin(cx: &Context) {
    let Some(node) = &cx.request.meta.node else { return };
    if cx.request.parameters.wake_clients() == Ok(false) {
        return;
    }
    let started = Program::itself().and_then(|program| {
        let mut command = program.arg("wake-clients").command();
        command.envs(cx.request.parameters.variables());
        command.env("OCF_RESOURCE_INSTANCE", &cx.request.resource).env("OCF_RESKEY_CRM_meta_on_node", node.as_str());
        detach(&mut command, None).spawn()
    });
    if let Err(error) = started {
        log::warn!("cannot start the process that resets the last primary's client connections: {error}");
    }
}

/// The work of that process.
pub fn work(cx: &Context) -> Result<(), Failure> {
    let listed: Vec<_> = own_list(cx)?.0.into_iter().collect();
    if listed.is_empty() {
        return Ok(());
    }
    each_concurrently(&listed, |(server, clients)| wake(cx, *server, clients.clone())).into_iter().collect()
}

fn own_list(cx: &Context) -> Result<Connections, Failure> {
    connections::given_to(cx.cluster(), &cx.node.name()?, Deadline::after(STEP)).map_err(Failure::of)
}

fn wake(cx: &Context, server: SocketAddr, mut clients: Clients) -> Result<(), Failure> {
    let has_arrived = await_arrival(server.ip());
    if !has_arrived {
        return Ok(());
    }
    let count: usize = clients.values().map(BTreeSet::len).sum();
    log::info!("resetting {count} client connections that the last primary had at {server}");
    let mut result = Ok(());
    for (round, pause) in PAUSES_MS.map(Duration::from_millis).into_iter().enumerate() {
        sleep(pause);
        for (host, ports) in further_list(cx, round, pause).0.remove(&server).unwrap_or_default() {
            clients.entry(host).or_default().extend(ports);
        }
        if !address::is_local(server.ip()) {
            break;
        }
        result = tickle::send(server, &clients, Deadline::after(STEP));
    }
    result.map_err(Failure::of)
}

/// The connections to add in this round. The first round reads nothing, because clients wait for it.
fn further_list(cx: &Context, round: usize, pause: Duration) -> Connections {
    if round == 1 {
        // If this node was the last primary itself, only the others have its list. Its next one will replace that.
        connections::given_to_any(cx.cluster(), Deadline::after(pause)).unwrap_or_default()
    } else if pause > Duration::from_secs(1) {
        // The last primary's next monitor may list more.
        own_list(cx).unwrap_or_default()
    } else {
        Connections::default()
    }
}

/// At first it runs no program, which would compete with the address's agent.
fn await_arrival(wanted: IpAddr) -> bool {
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(3) && address::is_here(wanted) != Some(true) {
        sleep(Duration::from_millis(20));
    }
    while !address::is_local(wanted) {
        if began.elapsed() >= ARRIVAL {
            return false;
        }
        sleep(Duration::from_millis(250));
    }
    true
}
