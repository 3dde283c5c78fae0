//! Leading a standby onto the primary's timeline when its WAL ends with a
//! [torn record](crate::instance::wal::torn_record) at the fork.

use std::time::Duration;

use super::primary_history;
use crate::agent::context::Context;
use crate::instance::files::control;
use crate::instance::wal::{timelines, torn_record};
use crate::policy::standby::standby_health::timeline_after;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Position, Timeline};

/// The time limit for reading the WAL and asking the primary. After a promotion, the address waits meanwhile.
const LOOK: Duration = Duration::from_secs(10);

/// The files that such a standby lacks.
#[derive(Debug)]
pub struct Lacking {
    fork: Position,
    next: Timeline,
    histories: Vec<(Timeline, String)>,
    segment_size: u64,
}

/// What this instance lacks to follow the `primary` on its `timeline`. Without an answer PostgreSQL is left to itself.
pub fn find(cx: &Context, primary: &NodeName, timeline: Timeline) -> Option<Lacking> {
    try_to_find(cx, primary, timeline, cx.deadline().at_most(LOOK.min(cx.deadline().remaining() / 2))).unwrap_or_else(
        |failure| {
            log::warn!("cannot check for a part of a record where the timeline of {primary} begins: {failure}");
            None
        },
    )
}

fn try_to_find(
    cx: &Context,
    primary: &NodeName,
    timeline: Timeline,
    deadline: Deadline,
) -> Result<Option<Lacking>, Failure> {
    let control = control::read(cx.instance(), deadline)?;
    if control.timeline >= timeline {
        return Ok(None);
    }
    let torn = torn_record::find(cx.instance(), &control, deadline)?;
    let Some(fork) = torn.filter(|torn| torn.timeline < timeline) else { return Ok(None) };
    let theirs = primary_history::fetch(cx, (primary, timeline), (control.system, fork.timeline), deadline)?;
    let ours = timelines::lineage_of(cx.instance(), fork.timeline)?;
    let Some(next) = timeline_after(&ours, fork.end, &theirs.record.history) else { return Ok(None) };
    if torn_record::has_first_segment(cx.instance(), (fork, next), control.segment_size) {
        return Ok(None);
    }
    Ok(Some(Lacking { fork, next, histories: theirs.files, segment_size: control.segment_size }))
}

/// Writes the files while the server is down. A failure must not keep it from being started.
pub fn supply(cx: &Context, Lacking { fork, next, histories, segment_size }: Lacking) {
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 2);
    match torn_record::begin_timeline(cx.instance(), (fork, next), histories, segment_size, deadline) {
        Ok(()) => log::info!("this standby has a part of a record at {fork}; it starts from there on timeline {next}"),
        Err(error) => log::warn!("cannot write the first segment of timeline {next}: {error}"),
    }
}
