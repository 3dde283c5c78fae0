//! Keeps a demoted server down until the virtual addresses have left its node, by the rules of
//! [`crate::policy::lifecycle::deferred_start`]. It also starts one that has waited in vain for its election: see
//! [`super::unlogged`].

use std::time::{Duration, Instant};

use super::notes::DeferredStart;
use super::relaunch::{self, Launching};
use super::takeover::{self, Check};
use super::{startup, unlogged};
use crate::agent::context::Context;
use crate::agent::steps::election::unmonitored;
use crate::agent::steps::{follow, sync};
use crate::agent::timer::Timer;
use crate::cluster::{self, cib::Cib};
use crate::instance::process::processes;
use crate::instance::{Ending, address, reconnection};
use crate::policy::lifecycle::deferred_start::{
    BRIEFLY, Departure, Need, Stop, Successor, departure, need, need_while_waiting,
};
use crate::policy::lifecycle::promote::CLIENTS_FIRST;
use crate::policy::sync::target::Wish;
use crate::sys::{Deadline, Pace};
use crate::types::Failure;

/// How often Pacemaker is asked about the addresses' stops.
const BETWEEN_QUERIES: Duration = Duration::from_secs(1);

/// What a monitor has made of a deferred start.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    NotDeferred,
    AddressIsHere,
    AwaitsElection,
    Started,
}

/// For the notification before a demotion: the addresses that are to leave this node.
pub fn planned_departure(cx: &Context) -> Option<Departure> {
    let planned = &cx.request.notification;
    let own = cx.node.name().ok().filter(|own| planned.demote.contains(own))?;
    let successor = match planned.promote.first() {
        Some(node) if *node == own => Successor::ThisNode,
        Some(_) => Successor::AnotherNode,
        None => Successor::Nobody,
    };
    let cib = match Cib::query(cx.deadline().at_most(BRIEFLY)) {
        Ok(cib) => cib,
        Err(error) => {
            log::warn!("{error}; the demoted server may admit clients of a virtual IP");
            return None;
        }
    };
    let definition = cib.definition(&cx.request.resource)?;
    departure(&definition, cluster::address::of_primary(&cib, &definition), successor)
}

/// For a demotion that has stopped the server: starts it as a standby, or leaves that to a later action.
pub fn start_or_defer(
    cx: &Context,
    ending: Ending,
    launching: Launching,
    has_all_wal: Vec<String>,
) -> Result<(), Failure> {
    let mut departure = cx.notes.load().transition.departure.unwrap_or_default();
    departure.addresses.retain(|address| address::is_local(*address));
    if departure.addresses.is_empty() {
        let may_stay_primary = cx.notes.load().transition.is_stop_planned() || cx.is_candidate();
        if may_stay_primary && ending != Ending::Forced && unlogged::is_wanted(cx) {
            takeover::write_standby_signal(cx, Check::Nothing)?;
            if unlogged::begin_waiting(cx) {
                return Ok(());
            }
        }
        return startup::launch_standby(cx, Check::Nothing, launching);
    }
    // Whoever starts it meanwhile gets no second primary.
    takeover::write_standby_signal(cx, Check::Nothing)?;
    log::info!("the server stays down until {} has left this node", listed(&departure));
    let deferred =
        DeferredStart { departure, has_all_wal, is_handed_over: launching.is_compared, ..DeferredStart::default() };
    cx.notes.change(|notes| notes.transition.deferred_start = Some(deferred));
    // Without the note, a monitor would take the stopped server for a failure.
    if is_pending(cx) { Ok(()) } else { startup::launch_standby(cx, Check::Nothing, launching) }
}

pub fn is_pending(cx: &Context) -> bool {
    cx.notes.load().transition.deferred_start.is_some()
}

/// Starts the server if the election needs it. If that fails, its files give its vote, and a monitor finds it down.
pub fn before_election(cx: &Context) {
    let (notes, planned) = (cx.notes.load(), &cx.request.notification);
    let Some(deferred) = notes.transition.deferred_start else { return };
    let (Ok(own), [candidate]) = (cx.node.name(), &planned.promote[..]) else { return };
    if !planned.present_at_promotion().contains(&own) {
        return;
    }
    let picked = notes.election.picked();
    let verdict = match deferred.awaits_election_since {
        Some(_) => need_while_waiting(&own, candidate, picked.as_ref()),
        None => need(&own, candidate, &deferred.has_all_wal, picked.is_some()),
    };
    log::debug!("verdict on the deferred start: {verdict:?}, from {deferred:?}, candidate {candidate}");
    match verdict {
        Need::Nothing => return,
        Need::StartAtOnce => {}
        Need::StartAfterDeparture => wait_before_needed_start(cx, &deferred.departure),
    }
    if deferred.awaits_election_since.is_some() {
        unlogged::warn_of_loss(&format!("Pacemaker has picked {candidate} again, which may need this node's WAL"));
    }
    unmonitored::disqualify_if_unmonitored(cx);
    if let Err(failure) = start(cx, &deferred) {
        log::warn!("the demoted server does not start: {failure}");
    }
}

/// Holds the first monitor back until a slow address has left: the second would start the server a whole interval later,
/// and commits may need it. The address cannot start elsewhere before that anyway.
pub fn after_promotion(cx: &Context) {
    let Some(deferred) = cx.notes.load().transition.deferred_start else { return };
    if let Some(since) = deferred.awaits_election_since {
        if let Err(failure) = start_unless_waiting(cx, &deferred, since) {
            log::warn!("the server does not start: {failure}");
        }
        return;
    }
    // Maintenance may begin before that monitor, and the new primary go on without this node.
    unmonitored::note_monitored(cx);
    let follows_by_name = follow::follows_promoted(cx);
    let tenths = if follows_by_name { 5 } else { 9 };
    let have_left = await_departure(cx, &deferred.departure, Duration::ZERO, cx.deadline().remaining() * tenths / 10);
    // It can stream without the address, whose start may keep a busy Pacemaker from any monitor for a minute.
    if have_left && follows_by_name {
        match start(cx, &deferred) {
            Ok(()) => follow::after_promotion(cx),
            Err(failure) => log::warn!("the demoted server does not start: {failure}"),
        }
    }
}

/// For the start of a primary that Pacemaker has demoted and stopped, as it does with one that has failed.
pub fn before_start(cx: &Context) {
    let Some(departure) = cx.notes.load().transition.departure else { return };
    if !cx.is_candidate() {
        wait_before_needed_start(cx, &departure);
    }
}

/// For a recurring monitor. Pacemaker runs the first one right after the promotion, beside the start of the addresses.
pub fn advance(cx: &Context) -> Result<Progress, Failure> {
    let Some(deferred) = cx.notes.load().transition.deferred_start else { return Ok(Progress::NotDeferred) };
    if processes::is_running(cx.instance()) {
        cx.notes.change(|notes| notes.transition.deferred_start = None);
        return Ok(Progress::NotDeferred);
    }
    if let Some(since) = deferred.awaits_election_since {
        return start_unless_waiting(cx, &deferred, since);
    }
    unmonitored::disqualify_if_unmonitored(cx);
    let have_left = await_departure(cx, &deferred.departure, Duration::ZERO, cx.deadline().remaining() / 4);
    if !have_left {
        let since = deferred.overdue_since.unwrap_or_else(Timer::now);
        if !since.has_run(Duration::from_secs(deferred.departure.seconds)) {
            let noted = DeferredStart { overdue_since: Some(since), ..deferred };
            cx.notes.change(|notes| notes.transition.deferred_start = Some(noted));
            return Ok(Progress::AddressIsHere);
        }
        log::warn!("Pacemaker has not stopped {} on this node", listed(&deferred.departure));
    }
    // Where commits need not wait for this server, its start would only compete with those that they wait for.
    let has_enough = |wish: Option<Wish>| deferred.has_all_wal.len() > wish.map_or(0, |wish| wish.standbys);
    if cx.request.parameters.sync_zone.is_empty() && sync::mode::wish(cx).is_ok_and(has_enough) {
        std::thread::sleep(CLIENTS_FIRST.min(cx.deadline().remaining() / 10));
    }
    start(cx, &deferred)?;
    // The other standbys have done this when they were notified of the promotion.
    if follow::follows_promoted(cx) {
        follow::after_start(cx);
    } else if let Some(timeline) = cx.notes.load().election.reserved_timeline() {
        let begun = reconnection::begin(cx.instance(), &cx.request.resource, timeline);
        begun.unwrap_or_else(|error| log::warn!("{error}; this standby may take seconds to connect"));
    }
    Ok(Progress::Started)
}

fn start_unless_waiting(cx: &Context, deferred: &DeferredStart, since: Timer) -> Result<Progress, Failure> {
    unmonitored::disqualify_if_unmonitored(cx);
    let Some(why) = unlogged::reason_to_give_up(cx, since) else {
        unmonitored::note_monitored(cx);
        return Ok(Progress::AwaitsElection);
    };
    unlogged::warn_of_loss(&why);
    start(cx, deferred)?;
    follow::after_start(cx);
    Ok(Progress::Started)
}

fn start(cx: &Context, deferred: &DeferredStart) -> Result<(), Failure> {
    let launching = if deferred.is_handed_over { Launching::already_compared() } else { relaunch::as_noted(cx) };
    startup::launch_standby(cx, Check::Nothing, launching)
}

fn wait_before_needed_start(cx: &Context, departure: &Departure) {
    let have_left = await_departure(cx, departure, BRIEFLY, cx.deadline().remaining() / 2);
    if !have_left {
        log::warn!("this node still has {}, but the election needs its server", listed(departure));
    }
}

/// Returns whether the addresses have left. After `grace`, it goes on waiting only while a stop is under way.
fn await_departure(cx: &Context, departure: &Departure, grace: Duration, limit: Duration) -> bool {
    let (mut pace, deadline) = (Pace::up_to(Duration::from_millis(20)), cx.deadline().at_most(limit));
    let mut next_query = Instant::now() + grace;
    while departure.addresses.iter().copied().any(address::is_local) {
        if Instant::now() >= next_query {
            match stop_here(cx, departure, deadline) {
                Stop::Done => return true,
                Stop::Outstanding => return false,
                Stop::UnderWay => next_query = Instant::now() + BETWEEN_QUERIES,
            }
        }
        if !pace.step(deadline) {
            return false;
        }
    }
    true
}

fn stop_here(cx: &Context, departure: &Departure, deadline: Deadline) -> Stop {
    match (cx.node.name(), Cib::query(deadline)) {
        (Ok(own), Ok(cib)) => cluster::address::stop_on(&cib, &own, &departure.resources),
        _ => Stop::Outstanding,
    }
}

fn listed(departure: &Departure) -> String {
    departure.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
