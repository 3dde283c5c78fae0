//! A running standby that is not streaming: it is restarted, rewound or cloned, or the reason is reported.

use std::time::Duration;

use super::{plan, worker};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::{ArchiveNote, now, time_since};
use crate::agent::steps::election::candidacy;
use crate::agent::steps::server::overrides::{self, QUESTIONS};
use crate::agent::steps::server::relaunch::{self, Launching};
use crate::agent::steps::server::takeover::Check;
use crate::agent::steps::server::{startup, stopping};
use crate::agent::steps::standby_health;
use crate::cluster::state;
use crate::instance::directories::restored;
use crate::instance::files::settings;
use crate::instance::process::{processes, progress};
use crate::instance::server::{replay, upstream};
use crate::instance::wal::{history_files, reach, timelines};
use crate::instance::{Session, position, reconnection};
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::lifecycle::overrides::{Override, abandoned_timeline};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::has_replayed;
use crate::policy::rejoin::archive::{Before, FromArchive, Look, from_archive};
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::repair::{self, Step};
use crate::policy::rejoin::shown::{activity_in, condition_of};
use crate::policy::rejoin::standing::{Trouble, was_cloned_in_vain};
use crate::sys::Deadline;
use crate::types::{Failure, Lsn, Record, Role};

/// Restarts a standby with the primary's timeline as its target, if only an abandoned timeline keeps it from
/// following.
fn restart_for_timeline(cx: &Context, primary: &Record, session: &Session) -> Result<Option<Condition>, Failure> {
    if !repair::has_waited_enough(cx.notes.load().standby.looks_without_stream) {
        return Ok(None);
    }
    let Some(own) = cx.positions().current_position(session) else { return Ok(None) };
    let wanted = primary.history.last().timeline;
    let younger = history_files::younger_timelines(cx.instance(), own.timeline);
    let Some(given_up) = abandoned_timeline(own, &younger, &primary.history) else { return Ok(None) };
    let restarts = repair::targets_timeline(
        processes::keeps_to(cx.instance(), wanted),
        || timelines::lineage_of(cx.instance(), wanted).is_ok(),
        || cx.positions().has_no_wal_left(session),
        || cx.primaries().is_promoted(&primary.primary),
    );
    if !restarts? {
        return Ok(None);
    }
    log::warn!(
        "this standby, at {own}, may target the abandoned timeline {given_up}; restarting it to follow \
         timeline {wanted}"
    );
    let mut launching = Launching::default();
    relaunch::keep_to(cx, &mut launching, wanted)?;
    restart(cx, launching)
}

/// Restarts a standby without its archive if only a hanging archive keeps it from following: PostgreSQL tries the
/// archive before it retries the primary.
fn leave_hanging_archive(cx: &Context, primary: &Record) -> Result<Option<Condition>, Failure> {
    let is_promoted = || cx.primaries().is_promoted(&primary.primary);
    if !repair::leaves_archive(progress::fetches_for(cx.instance()), is_promoted, || {
        overrides::archive_state(cx, STALLED)
    })? {
        return Ok(None);
    }
    let mut launching = Launching::default();
    relaunch::leave_archive(cx, &mut launching)?;
    restart(cx, launching)
}

/// Restarts a standby that accepts no connections and never will, as it was started.
pub(crate) fn repair_closed(cx: &Context) -> Result<Option<Condition>, Failure> {
    leave_foreign_timeline(cx)?.map_or_else(|| drop_overrides_if_closed(cx), |done| Ok(Some(done)))
}

/// A slow archive delivers the foreign history only after the start has returned.
fn leave_foreign_timeline(cx: &Context) -> Result<Option<Condition>, Failure> {
    let mut launching = Launching::default();
    if !relaunch::leave_foreign_timeline(cx, &mut launching)? {
        return Ok(None);
    }
    restart(cx, launching)
}

/// Starts a server that was stopped for a relaunch.
fn restart(cx: &Context, launching: Launching) -> Result<Option<Condition>, Failure> {
    startup::launch_standby(cx, Check::Nothing, launching)?;
    Ok(Some(Condition::new(Role::Standby, Activity::Starting, None)))
}

/// Drops the overrides of a standby that has replayed all its WAL and still accepts no connections. It may be
/// waiting for the end of a transaction that only a later timeline contains.
fn drop_overrides_if_closed(cx: &Context) -> Result<Option<Condition>, Failure> {
    if processes::overrides(cx.instance()).is_none() || !cx.positions().is_replayed_but_closed() {
        return Ok(None);
    }
    let primary = cx.primaries().published(cx.deadline().at_most(QUESTIONS)).or_warn(None);
    primary.map_or(Ok(None), |primary| drop_overrides(cx, &primary, false))
}

/// Restarts a standby without its obsolete overrides. It is not streaming, although it could follow this primary or
/// lacks only WAL that its archive may have.
fn drop_overrides(cx: &Context, primary: &Record, needs_archive: bool) -> Result<Option<Condition>, Failure> {
    let waited = if needs_archive { progress::age(cx.instance()) } else { None };
    let (timeline, start_opts) = (primary.history.last().timeline, &cx.request.parameters.start_opts);
    let is_in_the_way = |overrides: &Override| repair::drops_overrides(*overrides, timeline, waited, start_opts);
    let Some(overrides) = processes::overrides(cx.instance()).filter(is_in_the_way) else { return Ok(None) };
    if !cx.primaries().is_promoted(&primary.primary)? {
        return Ok(None);
    }
    log::info!("the server was started {overrides}; restarting it to follow {}", primary.primary);
    stopping::stop_for_restart(cx)?;
    startup::become_standby(cx, Check::Nothing)?;
    Ok(Some(Condition::new(Role::Standby, Activity::Starting, None)))
}

/// Finds out why this running standby is not streaming and repairs it, or returns the reason why it is not
/// repaired.
pub(crate) fn repair_running(cx: &Context, session: &Session) -> Result<Option<Condition>, Failure> {
    let deadline = cx.deadline().at_most(Duration::from_secs(5));
    let Some(primary) = cx.primaries().published(deadline).or_warn(None) else { return Ok(None) };
    let trouble = cx.comparison().of_running(session, &primary, deadline)?;
    for step in repair::steps(trouble.as_ref()) {
        log::debug!("verdict on a standby that does not stream: try {step:?}, from {trouble:?}");
        let condition = match step {
            Step::DropOverrides { needs_archive } => drop_overrides(cx, &primary, needs_archive)?,
            Step::TargetTimeline => restart_for_timeline(cx, &primary, session)?,
            Step::LeaveArchive => leave_hanging_archive(cx, &primary)?,
            Step::CatchUp(trouble) => track_catch_up(cx, trouble, session, deadline),
            Step::Rejoin(trouble) => match cx.primaries().is_promoted(&primary.primary)? {
                true => Some(repair_or_refuse(cx, trouble, &primary, None)?),
                false => None,
            },
        };
        if condition.is_some() {
            return Ok(condition);
        }
    }
    let has_ended = reconnection::end_hanging_login(cx.instance(), session, deadline);
    if has_ended {
        log::warn!("the WAL receiver has not logged in to {} within a minute; starting another", primary.primary);
    }
    if trouble.is_some() {
        return Ok(None);
    }
    standby_health::restart_at_torn_record(cx, &primary.primary, primary.history.last().timeline)
}

/// Repairs a rewound or cloned instance whose server would wait forever for WAL that the primary removed before
/// sending it, or never had.
pub(crate) fn repair_recovering(cx: &Context, done: &Plan) -> Result<Option<Condition>, Failure> {
    if let Some(condition) = leave_foreign_timeline(cx)? {
        return Ok(Some(condition));
    }
    if !candidacy::note_stream(cx, false) {
        return Ok(None);
    }
    if cx.comparison().futility(done).or_warn(None).is_some() {
        stopping::stop_for_restart(cx)?;
        return Ok(Some(condition_of(done)));
    }
    let deadline = cx.deadline().at_most(Duration::from_secs(5));
    let Some(primary) = cx.primaries().promoted().or_warn(None) else {
        let vote = position::vote_by_files(cx.instance(), deadline);
        return Ok(candidacy::stand_if(cx, &|| has_replayed(&vote)).map(Condition::not_to_be_promoted));
    };
    let Ok((end, replayed)) = reach::recovery_by_files(cx.instance(), deadline) else { return Ok(None) };
    let trouble = cx.comparison().too_far_behind(&primary.primary, end, deadline)?;
    let Some(trouble) = trouble else { return leave_hanging_archive(cx, &primary) };
    if let Some(condition) = track_recovery(cx, &trouble, replayed, deadline) {
        return Ok(Some(condition));
    }
    repair_or_refuse(cx, &trouble, &primary, Some(done)).map(Some)
}

/// Stops the server and begins a rewind or clone, or reports why that is refused.
fn repair_or_refuse(
    cx: &Context,
    trouble: &Trouble,
    primary: &Record,
    done: Option<&Plan>,
) -> Result<Condition, Failure> {
    let was_cloned = done.is_some_and(|done| done.work.is_to_catch_up()) || cx.notes.load().rejoin.cloned_behind;
    // A backup may have stopped at a gap in the archive; the next clone copies the primary.
    let planned = match was_cloned_in_vain(trouble, was_cloned && !restored::is_noted(cx.instance())) {
        true => Err(Failure::generic(cloned_in_vain(trouble, primary))),
        false => await_other_copies(cx, trouble).and_then(|()| plan::repair(cx, trouble, primary, done)),
    };
    match planned {
        Err(refused) => {
            cx.notes.warn_once(&refused.to_string());
            Ok(Condition::degraded_standby(activity_in(trouble), refused.to_string()))
        }
        Ok(plan) => {
            stopping::stop_for_restart(cx)?;
            worker::start(cx, &plan)?;
            Ok(condition_of(&plan))
        }
    }
}

/// All nodes of a standby site fall behind together. They are cloned in turn, so that the site can still be activated.
fn await_other_copies(cx: &Context, trouble: &Trouble) -> Result<(), Failure> {
    if cx.standby_site().is_none() || !matches!(trouble, Trouble::TooFarBehind { .. }) {
        return Ok(());
    }
    let (own, states) = (cx.node.name()?, state::of_all(cx.cluster(), cx.deadline()).map_err(Failure::of)?);
    match states.iter().find(|(node, state)| **node != own && state.is_unfinished()) {
        Some((node, _)) => Err(Failure::generic(format!("it is too far behind, and waits until {node} has rejoined"))),
        None => Ok(()),
    }
}

/// The message for a fresh clone that cannot follow. Another clone would fare no better.
fn cloned_in_vain(trouble: &Trouble, primary: &Record) -> String {
    let primary = &primary.primary;
    format!(
        "this instance was cloned, and cannot follow {primary} again: {trouble}; have {primary} keep more WAL \
         (wal_keep_size, or \
         slots with max_slot_wal_keep_size), then restart the resource on this node to clone it again"
    )
}

/// The condition of a standby that is too far behind the primary, if its archive may supply the WAL. Notes its
/// progress.
pub(crate) fn track_catch_up(
    cx: &Context,
    trouble: &Trouble,
    session: &Session,
    deadline: Deadline,
) -> Option<Condition> {
    if !matches!(trouble, Trouble::TooFarBehind { .. }) {
        return None;
    }
    let look = upstream::recovery_from_archive(session, deadline);
    let look = look.map_err(|e| log::warn!("cannot check whether this standby has an archive: {e}")).ok()?;
    let is_paused = look.is_paused || replay::replay_waits_for_clients(cx.instance());
    track_progress(cx, trouble, Look { is_paused, ..look })
}

/// Like [`track_catch_up`], for a standby that accepts no connections yet.
pub(crate) fn track_recovery(cx: &Context, trouble: &Trouble, replayed: Lsn, deadline: Deadline) -> Option<Condition> {
    let has_command = settings::read_one(cx.instance(), "restore_command", deadline).is_some();
    track_progress(cx, trouble, Look { has_command, is_paused: false, replayed })
}

fn track_progress(cx: &Context, trouble: &Trouble, mut look: Look) -> Option<Condition> {
    let without = overrides::runs_without_archive(cx);
    look.has_command |= without;
    let note = cx.notes.load().rejoin.archive;
    let before = note.as_ref().map(|note| Before { replayed: Lsn(note.replayed), since: time_since(note.since_ms) });
    let verdict = from_archive(&look, before);
    log::debug!("verdict on catching up from the archive: {verdict:?}, from {look:?} and {before:?}");
    match verdict {
        FromArchive::CatchesUp => cx.notes.change(|notes| {
            notes.rejoin.archive = Some(ArchiveNote { replayed: look.replayed.0, since_ms: now() });
        }),
        FromArchive::Waits => {}
        FromArchive::Cannot => return None,
    }
    if note.is_none() {
        log::info!("{trouble}; it has a restore_command and is left to catch up from its archive");
    }
    Some(if without { Condition::too_far_behind() } else { Condition::catching_up_from_archive() })
}
