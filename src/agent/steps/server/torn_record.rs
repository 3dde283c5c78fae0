//! Leading a standby onto the primary's timeline when its WAL ends with a
//! [torn record](crate::instance::wal::torn_record) at the fork.

use std::time::Duration;

use crate::agent::context::Context;
use crate::cluster::members;
use crate::instance::files::control;
use crate::instance::peer::{Answer, PHYSICAL, Route};
use crate::instance::wal::{timelines, torn_record};
use crate::policy::follow::address;
use crate::policy::standby_health::timeline_after;
use crate::sys::Deadline;
use crate::types::{Failure, History, NodeName, Position, Timeline};

/// The time limit for reading the WAL and asking the primary. After a promotion, the address waits meanwhile.
const LOOK: Duration = Duration::from_secs(10);

/// The files that such a standby lacks.
#[derive(Debug)]
pub(crate) struct Lacking {
    fork: Position,
    next: Timeline,
    histories: Vec<(Timeline, String)>,
    segment_size: u64,
}

/// What this instance lacks to follow the `primary` on its `timeline`. Without an answer PostgreSQL is left to itself.
pub(crate) fn find(cx: &Context, primary: &NodeName, timeline: Timeline) -> Option<Lacking> {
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
    let control = control::read(cx.instance(), deadline).map_err(Failure::of)?;
    if control.timeline >= timeline {
        return Ok(None);
    }
    let torn = torn_record::find(cx.instance(), &control, deadline).map_err(Failure::of)?;
    let Some(fork) = torn.filter(|torn| torn.timeline < timeline) else { return Ok(None) };
    // The server looks for each number in turn (`findNewestTimeLine` in timeline.c).
    let later: Vec<_> = (fork.timeline.0 + 1..=timeline.0).map(Timeline).collect();
    let mut statements: Vec<_> = later.iter().map(|it| format!("TIMELINE_HISTORY {it}")).collect();
    statements.push("IDENTIFY_SYSTEM".to_owned());
    let answer = ask(cx, primary, &statements, deadline)?;
    let texts = answer.all("content");
    let is_that_primary = answer.get("systemid") == Some(control.system) && answer.get("timeline") == Some(timeline);
    let Some(last) = texts.last().filter(|_| is_that_primary && texts.len() == later.len()) else {
        return Err(Failure::generic(format!("its server does not send the history of timeline {timeline}")));
    };
    let theirs = History::of_file(timeline, last).map_err(Failure::of)?;
    let ours = timelines::lineage_of(cx.instance(), fork.timeline).map_err(Failure::of)?;
    let Some(next) = timeline_after(&ours, fork.end, &theirs) else { return Ok(None) };
    if torn_record::has_first_segment(cx.instance(), (fork, next), control.segment_size) {
        return Ok(None);
    }
    let histories = later.into_iter().zip(texts.into_iter().map(str::to_owned)).collect();
    Ok(Some(Lacking { fork, next, histories, segment_size: control.segment_size }))
}

/// By the node's own address first, since the virtual one starts only after the notifications of a promotion.
fn ask(cx: &Context, primary: &NodeName, statements: &[String], deadline: Deadline) -> Result<Answer, Failure> {
    let instance = cx.instance();
    let upstream = Route::upstream(instance, deadline).map_err(Failure::generic)?;
    if cx.standby_site().is_none() {
        let addresses = members::addresses(cx.cluster(), deadline).map_err(Failure::of)?;
        let half = deadline.at_most(deadline.remaining() / 2);
        let direct = upstream.to(instance, address(primary, &addresses.of_nodes), half);
        if let Ok(answer) = direct.ask(instance, &[PHYSICAL], statements, half) {
            return Ok(answer);
        }
    }
    upstream.ask(instance, &[PHYSICAL], statements, deadline).map_err(Failure::generic)
}

/// Writes the files while the server is down. A failure must not keep it from being started.
pub(crate) fn supply(cx: &Context, Lacking { fork, next, histories, segment_size }: Lacking) {
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 2);
    match torn_record::begin_timeline(cx.instance(), (fork, next), histories, segment_size, deadline) {
        Ok(()) => log::info!("this standby has a part of a record at {fork}; it starts from there on timeline {next}"),
        Err(error) => log::warn!("cannot write the first segment of timeline {next}: {error}"),
    }
}
