//! Reserves the number of the timeline that a promotion creates, so that no two timelines share one.

use std::path::Path;
use std::time::Duration;

use super::lineage;
use crate::agent::context::Context;
use crate::cluster::{record, reserved};
use crate::instance::Session;
use crate::instance::server::standbys;
use crate::instance::wal::history_files;
use crate::policy::election::origin::next_timeline;
use crate::policy::site::adoption::GAP;
use crate::sys::concurrently;
use crate::types::{Failure, NodeName, Timeline};

/// The timeline number that a promotion will use, and the other nodes that hold the reservation.
#[derive(Debug)]
pub struct Reserved {
    timeline: Timeline,
    keepers: Vec<NodeName>,
    /// This node has also written the number to its own file.
    promised: bool,
    /// The election has obeyed a record of synchronous commits with a copy on a standby.
    is_covered: bool,
}

fn announce(cx: &Context, timeline: Timeline) -> Result<(), Failure> {
    record::announce(cx.cluster(), timeline, cx.deadline()).map_err(|error| {
        let directory = cx.instance().data_directory().parent().unwrap_or(Path::new("/")).display();
        Failure::generic(format!(
            "cannot record that the cluster creates timeline {timeline}: the instance's system user cannot write \
             beside the data directory, no other node is present, and writing the cluster configuration failed: \
             {error}; move the data directory from {directory} into a directory that this user owns"
        ))
    })
}

/// Announces the timeline with which this site takes over. Should it lose the ticket before the record is written, that
/// keeps it from following the other site again.
pub fn announce_activation(cx: &Context, own: Timeline, used: Option<Timeline>) -> Result<(), Failure> {
    let next = next_timeline(own, used);
    log::info!("taking over from the other site, on timeline {next}");
    record::announce(cx.cluster(), next, cx.deadline()).map_err(Failure::of)
}

/// Ensures that the coming promotion uses a number that no other timeline has.
///
/// PostgreSQL takes the number after the highest one it knows. A primary that was lost before any standby received
/// its timeline may have used that number, and the two timelines would then look like one. So each promotion
/// reserves its number on all other voting nodes (this node's own data will contain it), and makes PostgreSQL skip
/// numbers that are already reserved: a placeholder history file is enough (`findNewestTimeLine` in timeline.c).
///
/// If all nodes are lost before the new primary's first monitor has written the record, something must distinguish
/// its timeline from one that an administrator created: this node's file, the reservation on another node, or else
/// the cluster configuration. Changing the configuration makes Pacemaker compute a new transition, so it is the
/// last resort.
pub fn reserve_timeline(
    cx: &Context,
    own: Timeline,
    used: Option<Timeline>,
    voters: &[NodeName],
) -> Result<Reserved, Failure> {
    let next = next_timeline(own, used);
    let this = cx.node.name()?;
    let keepers: Vec<_> = voters.iter().filter(|node| **node != this).cloned().collect();
    let promised = keep_number(cx, next, &keepers)?;
    let skipped: Vec<Timeline> = (own.0 + 1..next.0).map(Timeline).collect();
    let is_activation = cx.has_other_site() && next.0 - own.0 > GAP;
    if let Some(used) = skipped.last().filter(|_| !is_activation) {
        log::info!("timeline {used} was used by a primary unknown to this instance; skipping to {next}");
    }
    let placeholders = history_files::write_placeholders(cx.instance(), &skipped, cx.deadline());
    placeholders.map_err(|e| Failure::generic(format!("cannot skip the numbers of used timelines: {e}")))?;
    // Only such an election leaves a confirmed position: see `Memory::begin_anew`.
    let is_covered = cx.notes.load().sync.confirmed().is_some();
    Ok(Reserved { timeline: next, keepers, promised, is_covered })
}

/// Reserves the number on the `keepers`. Returns whether this node has also written it to its own file.
fn keep_number(cx: &Context, timeline: Timeline, keepers: &[NodeName]) -> Result<bool, Failure> {
    let (promised, reserved) = concurrently(
        || lineage::promise_own(cx, timeline),
        || reserved::publish(cx.cluster(), timeline, keepers, cx.deadline()),
    );
    reserved?;
    if !promised && keepers.is_empty() {
        announce(cx, timeline)?;
    }
    Ok(promised)
}

/// After the promotion, announces the timeline in the cluster configuration if this node could not write its own
/// file. Reservations on other nodes do not survive the loss of all of them before this primary's first monitor.
pub fn announce_what_is_not_noted(cx: &Context, reserved: &Reserved) {
    if !reserved.promised && !reserved.keepers.is_empty() {
        announce(cx, reserved.timeline).unwrap_or_else(|why| log::warn!("{why}"));
    }
}

/// After the promotion, reserves the number that the server actually chose. PostgreSQL also checks its archive for
/// used numbers (`existsTimeLineHistory` in timeline.c), and goes higher than the reservation if it finds the
/// history of an abandoned timeline there. The skipped numbers get placeholder history files, because standbys
/// request them from this server, which does not search its archive on their behalf. If this fails, the action is
/// killed first, or the server accepts no connections, the first monitor puts the timeline on record.
pub fn reserve_what_was_taken(cx: &Context, session: Option<&Session>, reserved: &Reserved) {
    let deadline = cx.deadline().at_most(Duration::from_secs(2));
    let taken = session.and_then(|session| standbys::sending(session, deadline).ok()).map(|sending| sending.timeline);
    cx.notes.change(|notes| notes.rejoin.note_promotion(taken.unwrap_or(reserved.timeline), reserved.is_covered));
    let Some(taken) = taken.filter(|taken| *taken > reserved.timeline) else { return };
    let skipped: Vec<Timeline> = (reserved.timeline.0..taken.0).map(Timeline).collect();
    log::warn!("the server chose timeline {taken}: its archive has a history file for timeline {}", reserved.timeline);
    let placeholders = history_files::write_placeholders(cx.instance(), &skipped, deadline).map_err(Failure::of);
    if let Err(why) = keep_number(cx, taken, &reserved.keepers).and(placeholders.map(|()| true)) {
        log::warn!("timeline {taken} is not reserved until this primary's first monitor: {why}");
    }
}
