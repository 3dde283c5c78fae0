//! A standby starts no WAL receiver while its replay waits for a query. After a promotion or a restart of the primary it
//! would stay away for as long as that query runs, and commits would wait for it or go without it.

use super::mode;
use super::zones;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::cluster::state;
use crate::instance::Session;
use crate::instance::server::replay;
use crate::policy::instance_state::InstanceState;
use crate::policy::sync::target::is_needed;
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::types::{NodeName, Rank};

/// For a standby that does not stream: ends the queries that hold up its replay, if commits depend on it.
pub fn end_if_commits_need_standby(cx: &Context, session: Option<&Session>) {
    if !is_held_up(cx) {
        return;
    }
    let deadline = cx.deadline().at_most(2 * ONE_LOOK);
    let mut primaries = cx.request.notification.promote.clone();
    if primaries.is_empty() {
        primaries = cx.primaries().promoted_nodes(deadline).unwrap_or_default();
    }
    let [primary] = primaries.as_slice() else { return };
    let states = state::of_all(cx.cluster(), deadline).unwrap_or_default();
    end_unless_others_serve(cx, session, primary, |node| states.get(node).is_some_and(InstanceState::is_streaming));
}

/// Whether this standby's replay waits for a query, and `sync` is on.
pub(super) fn is_held_up(cx: &Context) -> bool {
    mode::is_on(cx) && replay::replay_waits_for_clients(cx.instance())
}

/// `serves` tells whether another standby has the WAL of `primary`, which may be a candidate still.
pub(super) fn end_unless_others_serve(
    cx: &Context,
    session: Option<&Session>,
    primary: &NodeName,
    serves: impl Fn(&NodeName) -> bool,
) {
    if !do_commits_need_it(cx, primary, serves) {
        return;
    }
    let ended = replay::terminate_blocking_clients(cx.instance(), session, cx.deadline().at_most(ONE_LOOK));
    if let Ok(clients @ 1..) = ended {
        log::warn!(
            "a query keeps this standby from streaming, and synchronous commits need it; terminated the connections of \
             its {clients} clients"
        );
    }
}

fn do_commits_need_it(cx: &Context, primary: &NodeName, serves: impl Fn(&NodeName) -> bool) -> bool {
    let (Ok(own), Ok(Some(wish))) = (cx.node.name(), mode::wish(cx)) else { return false };
    let Some(known) = survey::sync::known(&cx.node, cx.deadline().at_most(ONE_LOOK)).known() else { return false };
    let zones = zones::refresh(cx);
    let is_apart = |node: &NodeName| zones.as_ref().is_none_or(|zones| zones.are_apart(primary, node));
    // A standby in the primary's zone counts only in the place of those beyond it.
    let counts = |node| known.ranks.get(node) != Some(&Rank::Excluded) && (is_apart(node) || !is_apart(&own));
    let others =
        known.nodes.iter().filter(|node| **node != own && *node != primary && counts(*node) && serves(node)).count();
    let verdict = (is_apart(&own) || !wish.is_strict) && is_needed(&wish, known.ranks.get(&own), others);
    log::debug!("verdict on whether commits need this standby: {verdict}, from {wish:?} and {others} others");
    verdict
}
