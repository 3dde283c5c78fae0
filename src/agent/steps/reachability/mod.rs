//! Tries the ports of the other nodes' servers, as [`crate::policy::reachability`] describes. Nothing here fails an action.
//!
//! An election may be waiting for this monitor, so the first try is brief, and asks the cluster nothing.

pub mod notes;

use std::time::Duration;

use self::notes::ReachabilityNotes;
use super::change::about;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::members;
use crate::instance::Session;
use crate::instance::handshake::{BRIEF, FOR_A_LOST_PACKET, is_accepted};
use crate::instance::server::{standbys, upstream};
use crate::policy::reachability::Unreached;
use crate::policy::standby::follow::address;
use crate::sys::{Deadline, concurrently, each_concurrently};
use crate::types::{Conninfo, NodeName, Role};

/// How long a successor that was turned down stays without a score in any case, so that its switchover is taken back.
const TURNED_DOWN: Duration = Duration::from_secs(20);

/// How long after a vote the post-promote notification is usually due.
const PROMOTION_MS: u64 = 30_000;

/// A primary tries its standbys, and a standby its upstream. A new role makes that due at once.
pub fn try_ports(cx: &Context, role: Role, session: Option<&Session>, every: Duration) {
    let (before, now) = (cx.notes.load().reachability, Timer::now());
    let is_primary = role == Role::Primary;
    let is_due = before.due.is_due() || before.is_primary != is_primary;
    if !is_due || cx.deadline().remaining() < FOR_A_LOST_PACKET * 4 {
        return;
    }
    let found = match session {
        Some(session) if is_primary => try_standbys(cx, session, &before),
        Some(session) => try_upstream(cx, session, &before),
        None => None,
    };
    publish(cx, ReachabilityNotes { due: now.plus(every), is_primary, ..found.unwrap_or_default() });
}

/// The standbys that this primary gives no promotion score.
pub fn without_score(notes: &ReachabilityNotes) -> impl Iterator<Item = NodeName> {
    let applies = notes.is_primary && (notes.reaches_a_standby || !notes.turned_down_until.is_due());
    notes.unreached.iter().filter(move |_| applies).map(|it| it.node.clone())
}

/// Before a handover: the last monitor may be older than a firewall's new rule. Returns whether the successor is to lose
/// its score.
pub fn examine_successor(cx: &Context, session: &Session, successor: &NodeName) -> bool {
    let before = cx.notes.load().reachability;
    let Some(first) = try_standbys(cx, session, &before) else { return false };
    if !first.failed_standbys.contains_key(successor) {
        return false;
    }
    // A standby that is alive replies to new WAL.
    let _ = standbys::write_a_record(session, limit(cx));
    std::thread::sleep(FOR_A_LOST_PACKET);
    let Some(mut second) = try_standbys(cx, session, &first) else { return false };
    // A primary that is stopped in any case would only be left without a successor.
    let can_stay = !cx.notes.load().transition.is_stop_planned();
    if can_stay && (before.has_reached_a_standby || !before.names(successor)) {
        second.turned_down_until = Timer::after(TURNED_DOWN);
    }
    let is_turned_down = without_score(&second).any(|node| node == *successor);
    publish(cx, second);
    is_turned_down
}

/// The sender of a lost node lingers, so a second failure counts only if the standby has replied since the first.
fn try_standbys(cx: &Context, session: &Session, before: &ReachabilityNotes) -> Option<ReachabilityNotes> {
    let nodes = cx.notes.load().scoring.followers();
    let clients = standbys::clients(session, &nodes, limit(cx)).ok()?;
    let answers = each_concurrently(&clients, |it| is_accepted(&it.address, it.port, BRIEF));
    let mut found =
        ReachabilityNotes { is_primary: true, turned_down_until: before.turned_down_until, ..Default::default() };
    let mut suspects = Vec::new();
    for (client, answer) in clients.iter().zip(answers) {
        if answer == Some(true) {
            found.reaches_a_standby = true;
            continue;
        }
        let has_replied = before.failed_standbys.get(&client.node).is_some_and(|then| *then != client.replied_at);
        if has_replied || (before.is_primary && before.names(&client.node)) {
            suspects.push(client.node.clone());
        }
        found.failed_standbys.insert(client.node.clone(), client.replied_at.clone());
    }
    found.has_reached_a_standby = before.has_reached_a_standby || found.reaches_a_standby;
    // A server need not listen on the address that its own connections come from.
    for node in unreached_among(cx, &suspects, clients.first()?.port) {
        found.unreached.push(Unreached { node, is_cut_off: false, has_other_route: false });
    }
    Some(found)
}

/// A `primary_conninfo` with another port, or one that leads to the other site, says nothing about these nodes.
fn try_upstream(cx: &Context, session: &Session, before: &ReachabilityNotes) -> Option<ReachabilityNotes> {
    let settings = session.settings(&["primary_conninfo", "port"], limit(cx)).ok()?;
    let conninfo: Conninfo = settings.get("primary_conninfo")?.parse().ok()?;
    let port = settings.get("port")?;
    if conninfo.get("port").unwrap_or("5432").split(',').any(|it| it != port) || cx.primaries().other_site().is_some() {
        return None;
    }
    let port = port.parse().ok()?;
    let hosts: Vec<_> = conninfo.get("hostaddr").or(conninfo.get("host"))?.split(',').collect();
    let fails = |time_limit| {
        let answers = each_concurrently(&hosts, |host| is_accepted(host, port, time_limit));
        answers.iter().all(|answer| *answer == Some(false))
    };
    let mut found = ReachabilityNotes { has_upstream_failed: fails(BRIEF), ..Default::default() };
    if !(found.has_upstream_failed && before.has_upstream_failed) {
        return Some(found);
    }

    let is_cut_off = !upstream::following(session, None, limit(cx)).ok()?.streams;
    let promoted = members::promoted(cx.cluster(), limit(cx)).ok()?;
    if is_failing_over(cx, &promoted) {
        return Some(ReachabilityNotes { unreached: before.unreached.clone(), ..found });
    }
    if let [primary] = &promoted[..] {
        let (fails_again, unreached) =
            concurrently(|| fails(FOR_A_LOST_PACKET), || unreached_among(cx, &promoted, port));
        if fails_again {
            found.unreached.push(Unreached {
                node: primary.clone(),
                is_cut_off,
                has_other_route: unreached.is_empty(),
            });
        }
    } else {
        let own = cx.node.name().ok()?;
        let mut others = members::standbys(cx.cluster(), limit(cx)).ok()?;
        others.retain(|node| *node != own);
        for node in unreached_among(cx, &others, port) {
            found.unreached.push(Unreached { node, is_cut_off, has_other_route: false });
        }
    }
    Some(found)
}

/// Pacemaker runs one action of a resource at a time, so a notification would wait while this monitor tries a lost node,
/// or a virtual address that starts only after that notification.
fn is_failing_over(cx: &Context, promoted: &[NodeName]) -> bool {
    let election = cx.notes.load().election;
    // That notification may have been missed.
    let has_just_voted = election.was_held_within(PROMOTION_MS);
    let awaits_post_promote = !promoted.is_empty() && election.is_undecided() && has_just_voted;
    awaits_post_promote || members::membership(cx.cluster(), limit(cx)).is_ok_and(|it| !it.unfenced.is_empty())
}

/// Tries the addresses from which a candidate would fetch WAL.
fn unreached_among(cx: &Context, nodes: &[NodeName], port: u16) -> Vec<NodeName> {
    if nodes.is_empty() {
        return Vec::new();
    }
    let Ok(addresses) = members::addresses(cx.cluster(), limit(cx)) else { return Vec::new() };
    let answers =
        each_concurrently(nodes, |node| is_accepted(address(node, &addresses.of_nodes), port, FOR_A_LOST_PACKET));
    nodes.iter().zip(answers).filter(|(_, answer)| *answer == Some(false)).map(|(node, _)| node.clone()).collect()
}

fn publish(cx: &Context, found: ReachabilityNotes) {
    let before = cx.notes.load().reachability;
    for Unreached { node, .. } in found.unreached.iter().filter(|it| !before.names(&it.node)) {
        log::warn!("this node cannot connect to PostgreSQL's port on {node}; check that node's network and firewall");
    }
    let is_news = found.unreached != before.unreached;
    cx.notes.change(|notes| notes.reachability = found);
    if is_news {
        about::note(cx, about::noted(cx));
        about::publish(cx);
    }
}

fn limit(cx: &Context) -> Deadline {
    cx.deadline().at_most(cx.deadline().remaining() / 4)
}
