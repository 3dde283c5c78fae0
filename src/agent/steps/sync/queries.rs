//! A standby starts no WAL receiver while its replay waits for a query. After a promotion or a restart of the primary it
//! would stay away for as long as that query runs, and commits would wait for it or go without it.

use super::zones;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::cluster::state;
use crate::instance::Session;
use crate::instance::server::replay;
use crate::policy::sync::target::{Wish, is_needed};
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::types::{NodeName, Rank};

/// For a standby that does not stream: ends the queries that hold up its replay, if commits depend on it.
pub(crate) fn end_if_commits_need_standby(cx: &Context, session: Option<&Session>) {
    let Ok(Some(wish)) = Wish::of(&cx.request.parameters) else { return };
    if !replay::replay_waits_for_clients(cx.instance()) || !do_commits_need_it(cx, &wish) {
        return;
    }
    end(cx, session);
}

/// The same for a standby that the candidate waits for before its promotion.
pub(super) fn end_for_candidate(cx: &Context) {
    if replay::replay_waits_for_clients(cx.instance()) {
        end(cx, None);
    }
}

fn end(cx: &Context, session: Option<&Session>) {
    let ended = replay::terminate_blocking_clients(cx.instance(), session, cx.deadline().at_most(ONE_LOOK));
    if let Ok(clients @ 1..) = ended {
        log::warn!(
            "a query keeps this standby from streaming, and synchronous commits need it; terminated the connections of \
             its {clients} clients"
        );
    }
}

fn do_commits_need_it(cx: &Context, wish: &Wish) -> bool {
    let deadline = cx.deadline().at_most(2 * ONE_LOOK);
    let mut primaries = cx.request.notification.promote.clone();
    if primaries.is_empty() {
        primaries = cx.primaries().promoted_nodes(deadline).unwrap_or_default();
    }
    let (Ok(own), [primary]) = (cx.node.name(), primaries.as_slice()) else { return false };
    let Some(known) = survey::sync::known(&cx.node, deadline).known() else { return false };
    let mut states = state::of_all(cx.cluster(), deadline).unwrap_or_default();
    states.retain(|node, state| *node != own && node != primary && state.is_streaming());
    let zones = zones::refresh(cx);
    let is_apart = |node: &NodeName| zones.as_ref().is_none_or(|zones| zones.are_apart(primary, node));
    // A standby in the primary's zone counts only in the place of those beyond it.
    let counts = |node| known.ranks.get(node) != Some(&Rank::Excluded) && (is_apart(node) || !is_apart(&own));
    let others = states.keys().filter(|node| counts(*node)).count();
    let verdict = (is_apart(&own) || !wish.is_strict) && is_needed(wish, known.ranks.get(&own), others);
    log::debug!("verdict on whether commits need this standby: {verdict}, from {wish:?} and {others} that stream");
    verdict
}
