//! A switchover whose command was killed, or has stopped waiting. Repeating it finishes that one, and begins no other.

use std::time::Duration;

use serde_json::json;

use super::progress::is_at_rest;
use crate::cluster::{preference, promotion_history};
use crate::operator::context::Context;
use crate::operator::error::{Exit, Outcome};
use crate::policy::overview::definition::Move;
use crate::policy::overview::moves::is_established;
use crate::sys::now;
use crate::types::span;

/// Its constraint, unless the user now names another node. One that has done its work counts only if its node is named:
/// the user may want the primary to move on.
pub(super) fn find<'a>(context: &'a Context, to: Option<&str>) -> Option<&'a Move> {
    let mut moves = context.definition.moves.iter().filter(|it| it.is_switchover && !it.has_expired(now().into()));
    let is_under_way = |left: &Move| context.glance().is_ok_and(|seen| !is_established(&seen, &left.node));
    moves.find(|it| to.map_or_else(|| is_under_way(it), |to| it.node.as_str() == to))
}

pub(super) fn finish(context: &Context, left: &Move, wait: Duration) -> Outcome {
    let (out, to, program) = (context.out, &left.node, context.program());
    context.invocation.begin_unasked()?;
    out.step(&format!("a switchover to {to} is unfinished; going on with that one"));
    // Until its first monitor the new primary has the lower score, and needs the constraint.
    let has_ended = context.invocation.follow(wait, || {
        let now = context.again()?;
        let seen = now.glance()?;
        let stays_elsewhere = seen.leader().is_some_and(|it| it.name != *to && it.doing.is_none());
        Ok(is_at_rest(&now) && (stays_elsewhere || is_established(&seen, to)))
    });
    if !has_ended {
        return Err(Exit::UnderWay.because(format!("still under way after {}; see {program} status", span(wait))));
    }
    preference::remove_left(Some(left), context.deadline(5))?;
    out.step("constraint removed");
    let seen = context.again()?.glance()?;
    if seen.leader().is_none_or(|primary| primary.name != *to) {
        return Err(Exit::Attention.because(format!("taken back: {to} was not promoted; see {program} status")));
    }
    let from = context.snapshot.cib.property(&promotion_history::name(&context.cluster)).unwrap_or_default();
    let from = promotion_history::parse(&from).ok().and_then(|history| history.entries.into_iter().next());
    let from = from.and_then(|last| if last.node == *to { last.previous } else { Some(last.node) });
    let from = from.as_ref().map(ToString::to_string);
    context.json("switchover", json!({"from": from, "to": to.as_str(), "dry_run": false, "warnings": []}));
    Ok(Exit::Done)
}
