//! Asking a primary's server for the history of its timeline, which its agent publishes only in its first monitor.

use crate::agent::context::Context;
use crate::cluster::members;
use crate::instance::peer::{Answer, PHYSICAL, Route};
use crate::policy::standby::follow::address;
use crate::sys::Deadline;
use crate::types::{Failure, History, NodeName, Record, SystemId, Timeline};

/// What the server has answered.
#[derive(Debug)]
pub struct PrimaryHistory {
    pub record: Record,
    /// The history file of each timeline after this instance's own.
    pub files: Vec<(Timeline, String)>,
}

/// Fails unless the server of `primary` is on that `timeline` of this `system`. This instance is on `own`.
pub fn fetch(
    cx: &Context,
    (primary, timeline): (&NodeName, Timeline),
    (system, own): (SystemId, Timeline),
    deadline: Deadline,
) -> Result<PrimaryHistory, Failure> {
    // A standby looks for each number in turn (`findNewestTimeLine` in timeline.c).
    let later: Vec<_> = (own.0 + 1..=timeline.0).map(Timeline).collect();
    let mut statements: Vec<_> = later.iter().map(|it| format!("TIMELINE_HISTORY {it}")).collect();
    statements.push("IDENTIFY_SYSTEM".to_owned());
    let answer = ask(cx, primary, &statements, deadline)?;
    let texts = answer.all("content");
    let is_that_primary = answer.get("systemid") == Some(system) && answer.get("timeline") == Some(timeline);
    let Some(last) = texts.last().filter(|_| is_that_primary && texts.len() == later.len()) else {
        return Err(Failure::generic(format!("its server does not send the history of timeline {timeline}")));
    };
    let history = History::of_file(timeline, last).map_err(Failure::of)?;
    let files = later.into_iter().zip(texts.into_iter().map(str::to_owned)).collect();
    Ok(PrimaryHistory { record: Record { system, primary: primary.clone(), history }, files })
}

/// By the node's own address first, since the virtual one starts only after the notifications of a promotion.
fn ask(cx: &Context, primary: &NodeName, statements: &[String], deadline: Deadline) -> Result<Answer, Failure> {
    let instance = cx.instance();
    let upstream = Route::upstream(instance, deadline)?;
    if cx.standby_site().is_none() {
        let addresses = members::addresses(cx.cluster(), deadline)?;
        let half = deadline.at_most(deadline.remaining() / 2);
        let direct = upstream.to(instance, address(primary, &addresses.of_nodes), half);
        if let Ok(answer) = direct.ask(instance, &[PHYSICAL], statements, half) {
            return Ok(answer);
        }
    }
    upstream.ask(instance, &[PHYSICAL], statements, deadline).map_err(Failure::generic)
}
