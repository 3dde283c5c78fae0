//! Stopping the server within the time that the action can spare.

use std::time::Duration;

use super::takeover;
use crate::agent::context::Context;
use crate::cluster::safety_records;
use crate::instance::process::shutdown::{self, Senders};
use crate::instance::server::standbys;
use crate::instance::{Ending, Session};
use crate::policy::lifecycle::stop::budget;
use crate::survey::node::ONE_LOOK;
use crate::types::{Failure, NodeName};

/// Whether the notes say that an administrator promoted this server.
pub fn was_promoted_by_hand(cx: &Context) -> bool {
    cx.notes.load().origin.is_by_hand()
}

/// Stops the server in half of the remaining time: the action has more to do afterwards.
pub fn stop_for_restart(cx: &Context) -> Result<(), Failure> {
    let ended = shutdown::stop(cx.instance(), budget(cx.deadline().remaining() / 2), &[], &|| false);
    ended.map(drop).map_err(Failure::of)
}

/// The WAL senders that this primary's shutdown need not wait for. In doubt a receiver counts as a node.
pub fn outside_senders(cx: &Context, session: &Session) -> Senders {
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let decoding = standbys::decoding(session, deadline).unwrap_or_default();
    let mut receivers = standbys::sending(session, deadline).map(|sending| sending.receivers).unwrap_or_default();
    let is_among = |name: &str, nodes: &[NodeName]| nodes.iter().any(|node| node.application_name() == name);
    // The cluster is asked only about names that the notes lack: clients wait meanwhile.
    let known = cx.notes.load().scoring.followers();
    receivers.retain(|receiver| !is_among(&receiver.name, &known));
    if !receivers.is_empty() {
        let nodes = safety_records::read(cx.cluster(), deadline).map(|it| [it.nodes, it.remote].concat());
        let nodes = nodes.unwrap_or_default();
        receivers.retain(|receiver| !nodes.is_empty() && !is_among(&receiver.name, &nodes));
    }
    Senders { decoding, outside: receivers.iter().filter_map(|receiver| receiver.sender.parse().ok()).collect() }
}

/// Stops the server within this time. A manually promoted one is stopped by force: the checkpoint of a fast
/// shutdown would remove WAL from before the promotion, which a rewind needs, and there is no handover.
pub fn end(
    cx: &Context,
    time: Duration,
    senders: &Senders,
    is_elsewhere: &dyn Fn() -> bool,
) -> Result<Ending, Failure> {
    let ending = match was_promoted_by_hand(cx) {
        true => shutdown::stop_by_force(cx.instance(), budget(time)),
        false => shutdown::stop_despite(cx.instance(), budget(time), senders, is_elsewhere),
    };
    ending.map_err(Failure::of)
}

/// Turns a shutdown that somebody else began into a fast one, leaving some time for the rest of the action.
pub fn finish_shutdown(cx: &Context) -> Result<(), Failure> {
    log::warn!("the server is already shutting down; not waiting for its clients");
    end(cx, cx.deadline().remaining() * 6 / 10, &Senders::default(), &|| takeover::find_successor(cx, None).is_some())
        .map(drop)
}
