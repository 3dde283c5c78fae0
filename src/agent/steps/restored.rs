//! An instance that comes from a backup lacks commits that its node may have confirmed, until it has caught up.

use crate::agent::context::Context;
use crate::cluster::{members, safety_records};
use crate::instance::Session;
use crate::instance::directories::restored;
use crate::instance::peer::{PHYSICAL, Route};
use crate::policy::election::records::Records;
use crate::policy::restore::vote_of_restored;
use crate::policy::standby::follow::address;
use crate::survey::node::ONE_LOOK;
use crate::types::{Failure, Position, Role, Vote};

/// Before a launch: notes a backup that an administrator has put in place. A node that the record of synchronous
/// commits does not name enters it only when it has caught up.
pub fn note_if_by_hand(cx: &Context) -> Result<(), Failure> {
    if !cx.request.in_cluster() || !restored::is_by_hand(cx.instance()) {
        return Ok(());
    }
    if safety_records::read(cx.cluster(), cx.deadline().at_most(ONE_LOOK)).is_ok_and(|it| !is_counted_on(cx, &it)) {
        return Ok(());
    }
    log::info!("this instance is a restored backup; it vouches for no synchronous commits until it has caught up");
    let noted = restored::note(cx.instance(), position_of_primary(cx), cx.deadline());
    noted.map_err(|e| Failure::generic(format!("cannot note beside the data directory that it is a backup: {e}")))
}

/// For a monitor: finds out how far the instance has to catch up, and removes the note once it has.
pub fn track_catch_up(cx: &Context, role: Role, session: Option<&Session>) {
    let instance = cx.instance();
    if !restored::is_noted(instance) {
        return;
    }
    let noted = restored::needed(instance);
    let needed = noted.or_else(|| position_of_primary(cx));
    let ours = session.and_then(|session| cx.positions().current_position(session));
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let written = match role == Role::Primary || (needed.is_some() && ours >= needed) {
        true => restored::forget(instance, deadline),
        false if needed != noted => restored::note(instance, needed, deadline),
        false => Ok(()),
    };
    written.unwrap_or_else(|error| log::warn!("cannot update the note of a restored backup: {error}"));
}

/// This node's vote, unless it would vouch for commits that the instance may lack.
pub fn limit(cx: &Context, vote: Vote, records: Option<&Records>) -> Vote {
    match restored::is_noted(cx.instance()) && records.is_none_or(|records| is_counted_on(cx, records)) {
        true => vote_of_restored(vote, restored::needed(cx.instance())),
        false => vote,
    }
}

fn is_counted_on(cx: &Context, records: &Records) -> bool {
    records
        .sync_record
        .present()
        .is_some_and(|sync_record| cx.node.name().ok().is_none_or(|own| sync_record.nodes.contains(&own)))
}

fn position_of_primary(cx: &Context) -> Option<Position> {
    let (instance, deadline) = (cx.instance(), cx.deadline().at_most(ONE_LOOK));
    let record = cx.primaries().published(deadline).ok()??;
    let addresses = members::addresses(cx.cluster(), deadline).ok()?;
    let usual = Route::upstream(instance, deadline).ok()?;
    let direct = usual.to(instance, address(&record.primary, &addresses.of_nodes), deadline);
    let statements = ["SHOW transaction_read_only", "IDENTIFY_SYSTEM"].map(str::to_owned);
    [usual, direct].iter().find_map(|route| {
        let answer = route.ask(instance, &[PHYSICAL], &statements, cx.deadline().at_most(ONE_LOOK)).ok()?;
        let at = Position { timeline: answer.get("timeline")?, end: answer.get("xlogpos")? };
        let is_primary =
            answer.text("transaction_read_only") == Some("off") && answer.get("systemid") == Some(record.system);
        (is_primary && at.timeline == record.history.last().timeline).then_some(at)
    })
}
