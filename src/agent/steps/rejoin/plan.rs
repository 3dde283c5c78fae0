//! Planning a rewind or a clone in the marker, and starting and terminating the worker that does it.

use std::time::Duration;

use super::words::{doing, in_words};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::change::about;
use crate::agent::steps::election::lineage;
use crate::cluster::members;
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::rejoin::{Marker, Phase, Task};
use crate::instance::wal::reach;
use crate::policy::follow::address;
use crate::policy::lifecycle::overrides::Override;
use crate::policy::lifecycle::start::RETURN;
use crate::policy::rejoin::attempt::Attempt;
use crate::policy::rejoin::refusal::StartRefusal::CannotFollow;
use crate::policy::rejoin::standing::{Remedy, Trouble, after_attempt, remedy};
use crate::sys::Pace;
use crate::types::{About, ExitCode, Failure, Follow, NodeName, Record, Rejoin, Reply};

/// How long a worker may take to acquire its lock.
const WORKER_BEGINS: Duration = Duration::from_secs(3);

/// How long a worker may take to exit.
const WORKER_ENDS: Duration = Duration::from_secs(5);

/// What a start has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// Launch the server, with these overrides if any.
    Launch(Option<Override>),
    /// Nothing more: the instance is being rewound or cloned, and joins when that is done.
    UnderWay,
}

/// Reopens a completed rewind whose source was lost too early, by rewriting its marker as interrupted. No worker
/// and no server may be running.
pub(crate) fn replan_if_futile(cx: &Context, done: &Marker) -> Result<Option<Marker>, Failure> {
    let Some((source, end)) = cx.comparison().is_futile(done).or_warn(None) else { return Ok(None) };
    let again = done.clone().again(reach::has_begun_to_recover(cx.instance()).then_some((&source, end)));
    log::warn!(
        "this instance was rewound to {}, which is lost, and needs WAL that only that node could send, so it is \
         half rewound",
        done.primary
    );
    supervisor::plan_rejoin(cx.instance(), again.clone(), cx.deadline())?;
    Ok(Some(again))
}

/// The marker in effect. A refused plan for a rewound instance is dropped if that rewind turns out to be in vain.
pub(crate) fn renew_marker(cx: &Context, marker: &Marker) -> Result<Marker, Failure> {
    let again = marker.done_before().map(|done| replan_if_futile(cx, done)).transpose()?.flatten();
    Ok(again.unwrap_or_else(|| marker.clone()))
}

/// The marker for the next attempt, with the current parameters.
pub(crate) fn next_marker(
    cx: &Context,
    attempt: &Attempt,
    marker: &Marker,
    primary: Option<&Record>,
) -> Result<Marker, Failure> {
    let rejoin = cx.request.parameters.rejoin()?;
    let marker = Marker {
        may_clone: rejoin == Rejoin::Clone,
        keep: cx.request.parameters.keep_aside()?,
        hopeless: None,
        from: None,
        ..marker.clone()
    };
    let marker = match attempt {
        Attempt::Clone => marker.clone_instead(),
        _ => marker,
    };
    let Some(primary) = primary else { return Ok(marker) };
    let was = marker.primary.clone();
    let retargeted = retarget(cx, primary, marker)?;
    if retargeted.primary != was {
        log::info!("{} from {} now instead of {was}", doing(retargeted.task), retargeted.primary);
    }
    Ok(retargeted)
}

/// Takes back the reply that a requested clone has begun, or the return of the old instance would pass for its end.
pub(crate) fn call_off_request(cx: &Context, untouched: &Marker) {
    let about = about::noted(cx);
    if let (true, Some((id, Reply::Done))) = (untouched.requested, &about.reply) {
        let why = untouched.last_failure.as_deref().unwrap_or("it was interrupted before anything was changed");
        about::note(cx, About { reply: Some((*id, Reply::Failed(why.to_owned()))), ..about });
        about::publish(cx);
    }
}

/// Removes the marker of a completed rejoin, once the server has answered.
pub(crate) fn forget_rejoin(cx: &Context) {
    let Ok(Rejoining::Done(marker)) = supervisor::rejoining(cx.instance()) else { return };
    if marker.spare {
        cx.notes.change(|notes| notes.rejoin.cloned_behind = true);
    }
    lineage::forget_timeline_by_hand(cx);
    if let Err(failure) = remove_marker(cx) {
        log::warn!("{failure}");
    }
}

/// Removes the marker, so that the server can be launched.
pub(crate) fn remove_marker(cx: &Context) -> Result<Preparation, Failure> {
    let removed = supervisor::finish_rejoin(cx.instance(), cx.deadline());
    removed.map_err(|e| Failure::generic(format!("cannot remove the marker of the rejoin: {e}")))?;
    Ok(Preparation::Launch(None))
}

/// Terminates a worker that has changed nothing if its source is no longer promoted. It could hang for hours on a
/// source that lost power.
pub(crate) fn end_work_for_lost(cx: &Context, marker: &Marker) -> Option<Marker> {
    let is_lost = || {
        // The work itself may fill the link. Its keepalives notice a source that is gone.
        if marker.primary == NodeName::OTHER_SITE && cx.standby_site().is_some_and(|site| site.other.is_err()) {
            return false;
        }
        if let Some(record) = cx.primaries().other_site() {
            return record.primary.as_str() != marker.primary;
        }
        let promoted = cx.primaries().promoted_nodes(cx.deadline().at_most(Duration::from_secs(5)));
        promoted.is_ok_and(|nodes| nodes.iter().all(|node| node.as_str() != marker.primary))
    };
    if marker.is_untouched() && is_lost() { end_untouched_work(cx) } else { None }
}

/// Terminates a worker that has changed nothing yet: the instance is intact, and may be the last copy of the data.
/// Returns the marker once the worker is gone.
pub(crate) fn end_untouched_work(cx: &Context) -> Option<Marker> {
    match supervisor::rejoining(cx.instance()) {
        Ok(Rejoining::UnderWay(marker)) if marker.is_untouched() && !cx.primaries().is_reloaded(&marker.primary) => {}
        _ => return None,
    }
    let ended = supervisor::end_worker(cx.instance(), cx.deadline().at_most(WORKER_ENDS));
    ended.unwrap_or_else(|failure| log::warn!("{failure}"));
    match supervisor::rejoining(cx.instance()) {
        Ok(Rejoining::Interrupted(marker)) => Some(marker),
        _ => None,
    }
}

/// Rewinds or clones an instance that cannot follow, if the parameter `rejoin` allows it.
pub(crate) fn repair(
    cx: &Context,
    trouble: &Trouble,
    primary: &Record,
    old: Option<&Marker>,
) -> Result<Preparation, Failure> {
    let marker = plan_repair(cx, trouble, primary, old)?;
    run_worker(cx, &marker)
}

/// Chooses between rewind and clone, and writes the marker.
///
/// `old` is the marker of an earlier attempt that changed nothing, whose findings and failure count carry over, or
/// of a completed rejoin whose server has not answered yet, whose kept-aside data carries over.
pub(crate) fn plan_repair(
    cx: &Context,
    trouble: &Trouble,
    primary: &Record,
    old: Option<&Marker>,
) -> Result<Marker, Failure> {
    let rejoin = cx.request.parameters.rejoin()?;
    let (kept_before, was_done) = (old.and_then(Marker::first_kept), old.is_some_and(|old| old.phase == Phase::Done));
    let restored = old.is_some_and(|old| was_done || old.restored);
    let done = old.and_then(Marker::done_for_next);
    let old = old.filter(|_| !was_done);
    let hopeless =
        old.map(|old| cx.comparison().attempt_facts(old, Some(primary))).transpose()?.and_then(|facts| facts.hopeless);
    let data = cx.instance().data_directory().display();
    let with_cure = |why: &String| format!("{why} (once that is fixed, retry with 'pgbaton abandon {data}')");
    let trouble = &after_attempt(trouble, hopeless.as_ref().map(with_cure));
    let task = match remedy(trouble, rejoin) {
        Remedy::Refuse(why) => {
            let code = if *trouble == Trouble::Empty { ExitCode::NotInstalled } else { ExitCode::Generic };
            return Err(Failure::new(code, format!("{CannotFollow} {}: {why}", primary.primary)));
        }
        Remedy::Rewind => Task::Rewind,
        Remedy::Clone => Task::Clone,
    };
    let new = Marker {
        failures: old.map_or(0, |old| old.failures),
        last_failure: old.and_then(|old| old.last_failure.clone()),
        kept_before: kept_before.cloned(),
        done,
        restored,
        hopeless,
        ..new_marker(cx, task, trouble)?
    };
    let saved = old.is_some_and(|old| old.phase == Phase::Saved && task == Task::Rewind);
    let new = if saved { Marker { phase: Phase::Saved, ..new } } else { new };
    let marker = retarget(cx, primary, new)?;
    log::warn!("{CannotFollow} {}: {}; {}", marker.primary, marker.why, doing(task));
    supervisor::plan_rejoin(cx.instance(), marker.clone(), cx.deadline())?;
    Ok(marker)
}

/// A new marker, without a source yet.
pub(crate) fn new_marker(cx: &Context, task: Task, trouble: &Trouble) -> Result<Marker, Failure> {
    let parameters = &cx.request.parameters;
    Ok(Marker::new(task, trouble, parameters.rejoin()?, &cx.node.name()?, parameters.keep_aside()?))
}

/// The marker with this primary as the source.
fn retarget(cx: &Context, primary: &Record, marker: Marker) -> Result<Marker, Failure> {
    let phase = if marker.phase == Phase::Waiting { Phase::Planned } else { marker.phase };
    Ok(Marker {
        phase,
        primary: primary.primary.to_string(),
        timeline: primary.history.last().timeline.0,
        system: primary.system.to_string(),
        host: host_to_follow(cx, &primary.primary)?,
        ..marker
    })
}

/// The primary's address with `follow=promoted`; `None` if `primary_conninfo` decides.
fn host_to_follow(cx: &Context, primary: &NodeName) -> Result<Option<String>, Failure> {
    if let Some((other, _)) = cx.standby_site().and_then(|site| site.followed()) {
        return Ok(Some(other.endpoint.to_string()));
    }
    if cx.request.parameters.follow()? == Follow::Conninfo {
        return Ok(None);
    }
    let addresses = members::addresses(cx.cluster(), cx.deadline()).map_err(Failure::of)?;
    Ok(Some(address(primary, &addresses.of_nodes).to_owned()))
}

/// Starts the worker for this marker, without waiting for it.
pub(crate) fn start_worker(cx: &Context, marker: &Marker) -> Result<(), Failure> {
    let marker = Marker { worked_in: supervisor::kept_and_worked_in(cx.instance()), ..marker.clone() };
    let ticket = supervisor::new_ticket(cx.instance(), &marker, cx.deadline())?;
    let started = supervisor::start_worker(cx.instance(), &cx.request.resource, ticket);
    started.map_err(|e| Failure::generic(format!("cannot start the rejoin: {e}")))
}

/// Starts the worker and waits a while for it to finish.
pub(crate) fn run_worker(cx: &Context, marker: &Marker) -> Result<Preparation, Failure> {
    start_worker(cx, marker)?;
    let begins = cx.deadline().at_most(WORKER_BEGINS);
    let mut pace = Pace::up_to(Duration::from_millis(50));
    while matches!(supervisor::rejoining(cx.instance())?, Rejoining::Interrupted(now) if now.failures == marker.failures)
    {
        if !pace.step(begins) {
            break;
        }
    }
    await_worker(cx, marker)
}

/// Waits a while for the worker, leaving some time for the start of the server.
pub(crate) fn await_worker(cx: &Context, marker: &Marker) -> Result<Preparation, Failure> {
    let patience = cx.deadline().at_most(RETURN.min(cx.deadline().remaining() * 2 / 3));
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        match supervisor::rejoining(cx.instance())? {
            Rejoining::Done(_) | Rejoining::No => return Ok(Preparation::Launch(None)),
            Rejoining::Waiting(_) => return Ok(Preparation::UnderWay),
            Rejoining::UnderWay(_) if pace.step(patience) => {}
            Rejoining::UnderWay(now) => {
                log::info!("{} continues in the background; the instance joins when it is done", in_words(&now));
                return Ok(Preparation::UnderWay);
            }
            Rejoining::Interrupted(now) => {
                let why = now.last_failure.unwrap_or_else(|| marker.why.clone());
                log::warn!("{} failed and will be retried: {why}", doing(now.task));
                return Ok(Preparation::UnderWay);
            }
        }
    }
}
