//! Entering a promotion in the promotion history. The old primary does its part while it still serves, and the new one
//! in its first monitor, so neither adds to the outage. Every failure is only a warning.

use std::time::Duration;

use super::notes::{HistoryNotes, Unentered};
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::cib::Cib;
use crate::cluster::{ClusterError, promotion_history, record, scheduler};
use crate::ocf::Operation;
use crate::policy::doctor::facts::Known;
use crate::policy::overview::definition::Definition;
use crate::policy::overview::placement::{Objection, Obstacle};
use crate::policy::succession::{PromotionFacts, entry, prolonged};
use crate::survey::placement::Trials;
use crate::sys::{Deadline, now};
use crate::types::{NodeName, Promotion, Record, Succession, Timeline};

/// The time limit for writing an attribute.
const BRIEFLY: Duration = Duration::from_secs(1);

/// An address that has not started by then is stopped for another reason, and the history refuses an entry for good.
const ADDRESS: Duration = Duration::from_secs(300);

/// How long the monitors try to find out what has moved the primary. The machine is busiest during the first try.
const CAUSE: Duration = Duration::from_mins(1);

/// After an operation: notes the primaries that this instance has run beside, which tells a failover from a cold start.
pub fn note_primaries(cx: &Context, done: Operation, notes: &mut HistoryNotes) {
    let planned = &cx.request.notification;
    let has_new_one = done == Operation::Promote && !cx.is_candidate();
    let new = if has_new_one { &planned.promote[..] } else { &[] };
    for node in planned.promoted.iter().chain(new).map(ToString::to_string) {
        if !notes.seen_promoted.contains(&node) {
            notes.seen_promoted.push(node);
        }
    }
}

/// Tells the successor that this primary has served until now.
pub fn announce_handover(cx: &Context, successor: &NodeName) {
    call_off_handover(cx);
    let notes = cx.notes.load();
    let Some(timeline) = notes.published.timeline.or(notes.wal.flushed.map(|(timeline, _)| timeline)) else { return };
    cx.notes.change(|notes| notes.history.handover_to = Some(successor.to_string()));
    tell(cx, successor, Some((Timeline(timeline), now())));
}

/// Takes back a handover that no demotion has followed, or a later failover would pass for a switchover.
pub fn call_off_handover(cx: &Context) {
    if let Some(successor) = cx.notes.load().history.handover_to.and_then(|name| name.parse().ok()) {
        tell(cx, &successor, None);
        cx.notes.change(|notes| notes.history.handover_to = None);
    }
}

fn tell(cx: &Context, successor: &NodeName, handover: Option<(Timeline, Duration)>) {
    if let Err(error) =
        promotion_history::announce_handover(cx.cluster(), successor, handover, cx.deadline().at_most(BRIEFLY))
    {
        log::warn!("the promotion history may confuse a switchover with a failover: {error}");
    }
}

/// Writes the record together with the entry for this node's promotion. Returns false if the record is still to be
/// written, for which half of the time is left.
pub fn enter_with_record(cx: &Context, record: &Record, before: Option<&Record>, deadline: Deadline) -> bool {
    let Some(at_ms) = cx.notes.load().history.promoted_at_ms else { return false };
    let entered = enter(cx, Duration::from_millis(at_ms), record, before, deadline.at_most(deadline.remaining() / 2));
    if let Err(error) = &entered {
        log::warn!("this promotion is not yet in the promotion history: {error}");
        let unentered = Unentered { at_ms, before: before.map(Record::to_string) };
        cx.notes.change(|notes| _ = notes.history.unentered.get_or_insert(unentered));
    }
    entered.is_ok()
}

/// For the later monitors of a new primary: adds what its first monitor could not enter or know.
pub fn complete_entry(cx: &Context) {
    enter_late(cx);
    add_wait_for_address(cx);
}

/// The first monitor has little time for the history, and a busy machine may need more. Until the record is written,
/// [`enter_with_record`] is repeated instead.
fn enter_late(cx: &Context) {
    let HistoryNotes { unentered: Some(unentered), promoted_at_ms: None, .. } = cx.notes.load().history else { return };
    let Unentered { at_ms, before } = unentered;
    let (at, before) = (Duration::from_millis(at_ms), before.and_then(|text| text.parse::<Record>().ok()));
    let deadline = cx.deadline().at_most(cx.deadline().remaining() / 3);
    let entered = record::read(cx.cluster(), deadline).and_then(|stored| match stored {
        Some(Ok(record)) if cx.node.name().is_ok_and(|own| own == record.primary) => {
            enter(cx, at, &record, before.as_ref(), deadline).map(|()| true)
        }
        _ => Ok(false),
    });
    if let Err(error) = &entered {
        log::warn!("this promotion is not yet in the promotion history: {error}");
    }
    if matches!(entered, Ok(true)) || now().saturating_sub(at) > ADDRESS {
        cx.notes.change(|notes| notes.history.unentered = None);
    }
}

fn enter(
    cx: &Context,
    at: Duration,
    record: &Record,
    before: Option<&Record>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let found = promotion_history::read(cx.cluster(), &before.unwrap_or(record).primary, &record.primary, deadline)?;
    if before == Some(record) && found.promotions.as_ref().is_ok_and(|all| all.of(record).is_some()) {
        return Ok(());
    }
    let facts = PromotionFacts {
        at,
        seen_promoted: cx.notes.load().history.seen_promoted,
        handovers: promotion_history::announced_handover(cx.cluster(), deadline)?,
        intents: promotion_history::intents(cx.cluster(), deadline).unwrap_or_default(),
        causes: found.causes.clone(),
    };
    let entry = entry(record, before, facts);
    cx.notes.change(|notes| notes.history.awaits_address_since = entry.without.map(|_| Timer::now()));
    promotion_history::write_with_record(cx.cluster(), &found, &entry, record, deadline)
}

/// After a switchover: adds the time that clients have waited for the address, and what has moved the primary if nobody
/// has.
fn add_wait_for_address(cx: &Context) {
    let Some(since) = cx.notes.load().history.awaits_address_since else { return };
    let is_settled = amend(cx, since, cx.deadline().at_most(2 * BRIEFLY)).unwrap_or_else(|error| {
        log::warn!("the promotion history may lack the time until the address had started: {error}");
        false
    });
    if is_settled || since.has_run(ADDRESS) {
        cx.notes.change(|notes| notes.history.awaits_address_since = None);
    }
}

/// Returns false while the address has not started, or the scheduler has not answered.
fn amend(cx: &Context, since: Timer, deadline: Deadline) -> Result<bool, ClusterError> {
    let (cluster, cib) = (cx.cluster(), Cib::query(deadline)?);
    let own = cib.records(cluster)?.record.filter(|record| cx.node.name().is_ok_and(|own| own == record.primary));
    let Some((record, definition)) = own.zip(cib.definition(cluster.resource())) else { return Ok(true) };
    let Some(reachable) = promotion_history::followers_started(&cib, &definition, &record.primary) else {
        return Ok(false);
    };
    let history = promotion_history::parse(&cib.property(&promotion_history::name(cluster)).unwrap_or_default());
    let Some(entry) = history.ok().and_then(|history| history.of(&record).cloned()) else { return Ok(true) };
    let felt = prolonged(&entry, &promotion_history::announced_handover(cluster, deadline)?, reachable);
    let cause = match entry.previous.as_ref() {
        Some(from) if entry.how == Succession::Switchover && entry.who.is_none() && entry.why.is_none() => {
            unasked_cause(cx, &cib, &definition, from)
        }
        _ => Ok(None),
    };
    let is_settled = cause.is_ok() || since.has_run(CAUSE);
    let why = cause.unwrap_or_else(|why| {
        log::info!("what has moved the primary is not known yet: {why}");
        None
    });
    let why = why.or_else(|| entry.why.clone());
    let amended = Promotion { without: felt.or(entry.without), why, ..entry.clone() };
    if amended != entry {
        let deadline = cx.deadline().at_most(2 * BRIEFLY);
        let found = promotion_history::read(cluster, &record.primary, &record.primary, deadline)?;
        promotion_history::write_with_record(cluster, &found, &amended, &record, deadline)?;
    }
    Ok(is_settled)
}

/// What keeps the primary from going back is what has moved it.
fn unasked_cause(cx: &Context, cib: &Cib, definition: &Definition, from: &NodeName) -> Known<Option<String>> {
    let deadline = cx.deadline().at_most(cx.deadline().remaining() * 2 / 3);
    let status = scheduler::status(cib, definition, deadline).map_err(|error| error.to_string())?;
    let Some(member) = status.member(from.as_str()) else { return Ok(None) };
    if let Some(ban) = member.banned_by.as_ref().or(member.unpromotable_by.as_ref()) {
        return Ok(Some(ban.clone()));
    }
    match Trials::of(cib, definition, &status).examine(from, deadline).map_err(|error| error.to_string())? {
        Err(Obstacle { objection: Objection::Busy(step), .. }) => Err(format!("Pacemaker is about to {step}")),
        Err(obstacle) if !obstacle.causes.is_empty() => Ok(Some(obstacle.names())),
        Err(_) | Ok(_) => Ok(None),
    }
}
