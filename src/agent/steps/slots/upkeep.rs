//! One round of slot upkeep, on a primary or on a standby.

use std::collections::BTreeMap;
use std::time::Duration;

use super::keeper::{self, Connection, Keeper, Surroundings, note_failure};
use super::notes::SlotNotes;
use super::{copies, failover, orders, senders};
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::wal_retention;
use crate::instance::server::{failover_slots, slots};
use crate::instance::{Session, SqlError};
use crate::policy::archive::retention::{hold_back, may_idle_out};
use crate::policy::slots::failover::{FIRST_VERSION, awaited, of_the_administrator, releases_subscribers, takes_over};
use crate::policy::slots::hold::{hold, is_away, may_release_rows};
use crate::policy::slots::plan::{Step, is_used, plan};
use crate::policy::slots::primary_slot;
use crate::policy::slots::view::{Look, View, own_slots};
use crate::sys::Running;
use crate::types::{Failure, Hold, Lsn, NodeName, Role, SlotName};

/// The time that slots may take in a monitor.
const TIME: Duration = Duration::from_secs(5);

/// How long a failure is remembered. One that persists is retried, and remembered again, before that.
const REMEMBERED: Duration = Duration::from_secs(600);

static NOBODY: BTreeMap<NodeName, Lsn> = BTreeMap::new();

static NOTHING: BTreeMap<SlotName, Duration> = BTreeMap::new();

/// Creates, advances and drops the agent's slots; on a standby it also maintains `primary_slot_name`.
pub fn maintain(cx: &Context, role: Role, session: &Session) {
    let before = cx.notes.load();
    let mut notes = before.clone();
    if let Err(failure) = try_to_maintain(cx, role, session, &mut notes.slots) {
        note_failure(&mut notes.slots, "maintain the replication slots", &failure.to_string());
    }
    cx.notes.save(&notes, &before);
}

fn try_to_maintain(cx: &Context, role: Role, session: &Session, notes: &mut SlotNotes) -> Result<(), Failure> {
    // The monitor has logged a malformed value, as it does for every parameter. The slots stay as they are.
    let Ok(wish) = cx.request.parameters.slots() else { return Ok(()) };
    let own = cx.node.name()?;
    let deadline = cx.deadline().at_most(TIME);
    let Some(facts) = slots::read(session, deadline)? else { return Ok(()) };
    if own_slots(&facts.slots).iter().any(|own| own.slot.user.is_some()) {
        match role {
            Role::Primary => senders::end_unanswered_dead(cx, session),
            Role::Standby => senders::end_all_dead(cx, session),
        }
    }
    notes.refused.retain(|_, since| !since.has_run(REMEMBERED));
    let used = is_used(wish, facts.version, facts.bound.is_some());
    let mut keeper = Keeper {
        instance: cx.instance(),
        cluster: cx.cluster(),
        session,
        deadline,
        own,
        facts,
        notes: std::mem::take(notes),
        has_other_site: cx.has_other_site(),
        standby_site: cx.standby_site(),
        unarchived: cx.notes.load().archiving.retained_from(),
    };
    let for_subscribers = cx.request.parameters.failover_slots().unwrap_or(keeper.facts.names_are_kept);
    let result = serve_subscribers(&mut keeper, role, for_subscribers && cx.standby_site().is_none(), used)
        .and_then(|()| keep(&mut keeper, role, used));
    *notes = keeper.notes;
    result.map_err(Failure::of)
}

/// Sets `primary_slot_name` before the demotion of a primary that has never been a standby. It would otherwise stream
/// without its slot, and a later monitor would interrupt that stream while commits wait for it.
pub fn name_own_slot(cx: &Context, session: &Session) {
    if cx.notes.load().slots.published.is_none() {
        return;
    }
    if let Err(failure) = write_own_name(cx, session) {
        log::warn!("cannot set primary_slot_name before the demotion: {failure}; a later monitor will");
    }
}

fn write_own_name(cx: &Context, session: &Session) -> Result<(), Failure> {
    let (own, deadline) = (SlotName::of(&cx.node.name()?), cx.deadline().at_most(Duration::from_secs(1)));
    let Some(facts) = slots::read(session, deadline)? else { return Ok(()) };
    // The monitor that makes a standby use its slot also creates the other nodes' slots there.
    let all_provide_it = own_slots(&facts.slots).iter().all(|it| it.name == own || it.slot.user.is_some());
    let view = primary_slot::View {
        value: &facts.primary_slot_name,
        own: &own,
        used: true,
        not_streaming_for: Duration::ZERO,
    };
    if primary_slot::next(&view, all_provide_it.then_some(true)) == primary_slot::Step::Set {
        slots::set_primary_slot(session, Some(&own), facts.version, deadline)?;
        log::info!("set primary_slot_name to {own}");
    }
    Ok(())
}

fn forget_published_hold(cx: &Context) {
    cx.notes.change(|notes| notes.slots.published = None);
}

/// Starts withdrawing the hold that this node published as the primary.
pub fn begin_withdrawing_hold(cx: &Context) -> Option<Running> {
    cx.notes.load().slots.published?;
    let begun = wal_retention::begin_publishing_hold(cx.cluster(), None);
    begun.map_err(|e| log::warn!("cannot withdraw what this node published about slots: {e}")).ok()
}

/// Waits briefly for the hold to be withdrawn. If that fails, a monitor does it later.
pub fn finish_withdrawing_hold(cx: &Context, withdrawing: Option<Running>) {
    let Some(running) = withdrawing else { return };
    match running.finish(cx.deadline().at_most(Duration::from_secs(1))) {
        Ok(_) => forget_published_hold(cx),
        Err(error) => log::warn!("cannot withdraw what this node published about slots: {error}"),
    }
}

/// Has the standbys copy the failover slots, and keeps their subscribers behind them. Undoes that when there are none.
fn serve_subscribers(keeper: &mut Keeper<'_>, role: Role, is_on: bool, used: bool) -> Result<(), SqlError> {
    if keeper.facts.version < FIRST_VERSION || !(keeper.facts.logical.is_concerned || keeper.facts.names_are_kept) {
        return Ok(());
    }
    if is_on {
        copies::exchange(keeper, role)?;
    }
    let is_wanted = is_on && used && copies::any_exist(keeper);
    // The list comes first, so that a standby with a usable copy always has one for its promotion.
    let begins = is_wanted && takes_over(&view(keeper, role), &keeper.facts.primary_slot_name);
    if keeper.facts.names_are_kept || (begins && failover_slots::may_set_list(keeper.session, keeper.deadline)?) {
        keep_awaited(keeper, role, is_wanted)?;
    }
    if is_wanted && keeper.facts.streaming && keeper.facts.logical.has_failover_slot {
        failover::replace_originals(keeper)?;
    }
    failover::keep_copying(keeper, role, is_wanted)
}

/// Keeps `synchronized_standby_slots` in step with the slots, or gives it back.
fn keep_awaited(keeper: &mut Keeper<'_>, role: Role, is_wanted: bool) -> Result<(), SqlError> {
    let volume = keeper::check_volume(keeper.instance, &mut keeper.notes);
    let view = View { volume, ..view(keeper, role) };
    let list = if is_wanted { awaited(&view) } else { of_the_administrator(view.named) };
    if is_wanted && releases_subscribers(&view, &list) {
        log::warn!(
            "the volume of pg_wal is nearly full, so logical subscribers no longer wait for a standby; free space"
        );
    }
    failover::keep_list(keeper, &list, is_wanted)?;
    // The agent's own list keeps no slot from being given up.
    keeper.facts.named.clear();
    Ok(())
}

fn keep(keeper: &mut Keeper<'_>, role: Role, used: bool) -> Result<(), SqlError> {
    if role == Role::Primary && keeper.standby_site.is_none() && orders::serve_rejoins(keeper) == Connection::Spent {
        return Ok(());
    }
    if role == Role::Standby || !used {
        orders::publish(keeper, None);
    }
    keeper.notes.written_name =
        keeper.notes.written_name.take().filter(|(_, was)| *was == keeper.facts.primary_slot_name);
    match role {
        Role::Primary if used => keep_on_primary(keeper),
        Role::Standby if used => keep_on_standby(keeper),
        Role::Primary | Role::Standby => remove_all(keeper, role),
    }
}

/// The cluster is asked before a slot is created: it may be missing because its node was removed. Without an answer
/// the notes count, since a needless slot is dropped later, and WAL that is gone stays gone.
fn surroundings(keeper: &mut Keeper<'_>, role: Role, somebody_is_away: bool) -> Surroundings {
    let asked = keeper.notes.nodes_asked;
    let around = keeper::refresh_surroundings(keeper, role, somebody_is_away);
    let creates = |step: &Step| matches!(step, Step::Create(_)) && !keeper::failed_lately(keeper, &step.to_string());
    if keeper.notes.nodes_asked != asked || !plan(&view_in(keeper, &around, role)).iter().any(creates) {
        return around;
    }
    keeper::make_members_due(&mut keeper.notes);
    keeper::refresh_surroundings(keeper, role, somebody_is_away)
}

fn keep_on_primary(keeper: &mut Keeper<'_>) -> Result<(), SqlError> {
    let somebody_is_away = somebody_is_away(keeper);
    let around = surroundings(keeper, Role::Primary, somebody_is_away);
    let members = around.members.as_ref();
    let mut flushed = if somebody_is_away { keeper::flushed(keeper, members)? } else { BTreeMap::new() };
    let steps = planned(&View { flushed: &flushed, ..view_in(keeper, &around, Role::Primary) });
    let makes_some = steps.iter().any(|step| matches!(step, Step::Create(_)));
    if orders::take(keeper, steps)? == Connection::Spent {
        return Ok(());
    }
    let made = if makes_some { slots::read(keeper.session, keeper.deadline)? } else { None };
    if let Some(facts) = made {
        keeper.facts = facts;
        flushed = keeper::flushed(keeper, members)?;
    }
    publish_hold(keeper, &around, &flushed);
    Ok(())
}

/// Whether some slot is not in use: its node is absent, or streams without it.
fn somebody_is_away(keeper: &Keeper<'_>) -> bool {
    let for_rejoin = SlotName::of(&keeper.own);
    own_slots(&keeper.facts.slots).iter().any(|own| own.slot.user.is_none() && own.name != for_rejoin)
}

/// Publishes the hold. A standby uses its slot only after the primary has published that it exists.
fn publish_hold(keeper: &mut Keeper<'_>, around: &Surroundings, flushed: &BTreeMap<NodeName, Lsn>) {
    if around.members.is_some() {
        let before: Option<Hold> = keeper.notes.published.as_deref().and_then(|text| text.parse().ok());
        let view = View { flushed, ..view_in(keeper, around, Role::Primary) };
        let word = hold(&view, &before.unwrap_or_default()).to_string();
        log::debug!("verdict on the WAL to hold: {word:?}, from {view:?}");
        orders::publish(keeper, Some(word));
    }
}

fn keep_on_standby(keeper: &mut Keeper<'_>) -> Result<(), SqlError> {
    let not_streaming_for = keeper::track_stream(keeper);
    let replayed_before = keeper::schedule_check(keeper);
    let word = keeper::refresh_hold(keeper, not_streaming_for, replayed_before.is_some());
    let provided = word.as_ref().map(|word| word.as_ref().is_some_and(|word| word.lists(&keeper.own)));
    keep_name(keeper, true, not_streaming_for, provided)?;
    let word = word.flatten();
    let is_away = |name: &SlotName| word.as_ref().is_some_and(|word| is_away(name, word));
    let somebody_is_away = own_slots(&keeper.facts.slots).iter().any(|own| is_away(&own.name));
    for slot in &mut keeper.facts.slots {
        slot.holds_rows &= may_release_rows(&slot.name, word.as_ref());
    }
    let around = surroundings(keeper, Role::Standby, somebody_is_away);
    let look = word.as_ref().zip(replayed_before);
    let look = look.map(|(hold, replayed_before)| Look { hold, replayed_before });
    let mut steps = planned(&View { look, ..view_in(keeper, &around, Role::Standby) });
    if let Some(unarchived) = keeper.unarchived {
        steps = hold_back(steps, &keeper.facts.slots, unarchived);
        let facts = &keeper.facts;
        if may_idle_out(facts.version, facts.end.bytes_beyond(unarchived), facts.segment) {
            for own in own_slots(&facts.slots) {
                slots::keep_from_idling(keeper.session, &own.name, keeper.deadline)?;
            }
        }
    }
    orders::take(keeper, steps).map(drop)
}

/// Drops the agent's slots and resets `primary_slot_name`, when slots are not in use.
fn remove_all(keeper: &mut Keeper<'_>, role: Role) -> Result<(), SqlError> {
    keeper.notes.nodes_asked = None;
    keep_name(keeper, false, Duration::ZERO, None)?;
    let steps = planned(&View { used: false, ..view(keeper, role) });
    orders::take(keeper, steps).map(drop)
}

fn planned(view: &View<'_>) -> Vec<Step> {
    let steps = plan(view);
    log::debug!("verdict on the slots: {steps:?}, from {view:?}");
    steps
}

/// A view with the server's facts only.
fn view<'b>(keeper: &'b Keeper<'_>, role: Role) -> View<'b> {
    View {
        own: &keeper.own,
        role,
        used: true,
        bound: keeper.facts.bound,
        volume: None,
        end: keeper.facts.end,
        segment: keeper.facts.segment,
        checkpoint: keeper.facts.checkpoint,
        slots: &keeper.facts.slots,
        named: &keeper.facts.named,
        members: None,
        flushed: &NOBODY,
        left_for: &NOTHING,
        look: None,
        gave_up: None,
    }
}

fn view_in<'b>(keeper: &'b Keeper<'_>, around: &'b Surroundings, role: Role) -> View<'b> {
    View {
        members: around.members.as_ref(),
        left_for: &around.left_for,
        volume: around.volume,
        gave_up: keeper.notes.gave_up.map(Timer::elapsed),
        ..view(keeper, role)
    }
}

/// Maintains `primary_slot_name`. A value that was written but is not in effect yet (version 12 before its next start,
/// an option on the server's command line) is not written again.
fn keep_name(
    keeper: &mut Keeper<'_>,
    used: bool,
    not_streaming_for: Duration,
    provided: Option<bool>,
) -> Result<(), SqlError> {
    let slot = SlotName::of(&keeper.own);
    let written = keeper.notes.written_name.clone().map(|(name, _)| name);
    let value = written.filter(|name| !used && !name.is_empty()).unwrap_or(keeper.facts.primary_slot_name.clone());
    let view = primary_slot::View { value: &value, own: &slot, used, not_streaming_for };
    let step = primary_slot::next(&view, provided);
    log::debug!("verdict on primary_slot_name: {step:?}, from {view:?}");
    let wish = match step {
        primary_slot::Step::Keep => return Ok(()),
        primary_slot::Step::Set => Some(&slot),
        primary_slot::Step::Reset => None,
    };
    orders::write_name(keeper, wish)
}
