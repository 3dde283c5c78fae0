//! A clone that an administrator has asked for.
//!
//! The worker gets one attempt to move the old directory aside, or to give it up. If it fails or is interrupted before
//! that, the request is over and the instance is treated as it was. From then on the clone is retried like any other.

use std::time::Duration;

use super::{marker, plan, worker};
use crate::agent::context::Context;
use crate::agent::steps::report;
use crate::agent::steps::server::stopping;
use crate::agent::steps::sync;
use crate::cluster::{members, retry, safety_records, state};
use crate::instance::files::{control, data_directory, signal_file};
use crate::instance::process::{processes, progress};
use crate::instance::rejoin::supervisor;
use crate::policy::instance_state::InstanceState;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::policy::rejoin::discard::{Disposal, is_aside};
use crate::policy::rejoin::marker::Stage;
use crate::policy::rejoin::plan::{OldDirectory, Plan, Purpose, Work};
use crate::policy::rejoin::requested::{RequestFacts, permit};
use crate::policy::rejoin::shown::condition_of;
use crate::policy::standby::follow::address;
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::{Failure, NodeName, Order, Record, Recorded, Rejoin, Reply, Role, State, SyncMode, Task};

/// How long the reply waits for the worker's checks of source and space. Pacemaker handles no failure meanwhile.
const CHECKS: Duration = Duration::from_secs(5);

/// The order to clone that waits for this node's failing start, if there is one.
pub fn left_for_start(cx: &Context) -> Option<Order> {
    let cluster = cx.cluster();
    let order = retry::order(cluster, cluster.given_name()?, cx.deadline().at_most(ONE_LOOK)).ok()?;
    order.filter(|order| matches!(order.task, Task::Clone(_) | Task::Discard))
}

/// Stops the server and starts the worker, which copies `source` or else the primary.
pub fn begin(cx: &Context, source: Option<&NodeName>, wish: Disposal) -> Reply {
    let planned = plan(cx, source).and_then(|plan| {
        if wish == Disposal::Discard && is_aside(&plan.work) {
            return Err(Failure::generic(
                "a re-clone has saved the old data directory already; to remove that, abandon the rejoin, see \
                 pgbaton-rejoin(7)",
            ));
        }
        Ok(plan)
    });
    match planned.map(|plan| set_to_work(cx, &plan, wish)) {
        Ok(Ok(())) => Reply::Done,
        Ok(Err(failure)) => Reply::Failed(failure.to_string()),
        Err(refusal) => Reply::Refused(refusal.to_string()),
    }
}

fn plan(cx: &Context, source: Option<&NodeName>) -> Result<Plan, Failure> {
    let (own, cluster) = (cx.node.name()?, cx.cluster());
    let primary = cx.primaries().promoted().map_err(Failure::of)?;
    let standby = source.filter(|source| primary.as_ref().is_some_and(|record| record.primary != **source));
    let states = state::of_all(cluster, cx.deadline())?;
    let streams = |node: &NodeName| states.get(node).is_some_and(InstanceState::is_streaming);
    let unfinished = states.iter().find(|(node, state)| **node != own && state.is_unfinished());
    let look = cx.deadline().at_most(ONE_LOOK);
    let system = control::read(cx.instance(), look).ok().map(|control| control.system);
    let is_unidentified = system.is_none() && (look.has_passed() || holds_something_else(cx));
    let facts = RequestFacts {
        is_primary: may_take_writes(cx) || is_promoted(cx, &own, primary.as_ref())?,
        primary: primary.as_ref(),
        system,
        is_unidentified,
        is_restored: signal_file::has_recovery_signal(cx.instance()),
        waits_for: unfinished
            .map(|(node, _)| node)
            .filter(|_| progress::streams_by_title(cx.instance()).unwrap_or_else(|| streams(&own))),
        is_at_work: supervisor::is_at_work(cx.instance()),
        standby: standby.map(|node| (node, *node != own && streams(node))),
        is_synchronous: sync::mode::of(cx)? != SyncMode::Off
            || safety_records::read(cluster, cx.deadline())?.sync_record != Recorded::Absent,
    };
    let verdict = permit(facts);
    log::debug!("verdict on the requested clone: {verdict:?}, from {facts:?}");
    let primary = verdict?;
    let standby_address = match standby {
        Some(standby) => {
            let addresses = members::addresses(cluster, cx.deadline())?;
            Some(address(standby, &addresses.of_nodes).to_owned())
        }
        None => None,
    };
    let plan = plan_clone(cx, primary, standby_address)?;
    log::info!("cloning from {} on request", standby.unwrap_or(&primary.primary));
    Ok(plan)
}

/// While a reload is pending, Pacemaker takes the role from the monitors' results. One from before the last stop
/// may still say promoted (seen, 3.0.0), so beside another primary this node must also say so itself.
fn is_promoted(cx: &Context, own: &NodeName, other: Option<&Record>) -> Result<bool, Failure> {
    if !cx.primaries().is_promoted(own)? {
        return Ok(false);
    }
    let published = cx.primaries().all_published(cx.deadline())?;
    Ok(other.is_none() || published.iter().any(|record| record.primary == *own))
}

fn may_take_writes(cx: &Context) -> bool {
    match cx.node.state() {
        State::Running(role) => role == Role::Primary,
        _ => processes::is_running(cx.instance()) && !signal_file::has_standby_signal(cx.instance()),
    }
}

fn holds_something_else(cx: &Context) -> bool {
    let has_trace = ["PG_VERSION", "global"].iter().any(|name| cx.instance().data_directory().join(name).exists());
    !has_trace
        && !data_directory::is_empty(cx.instance())
        && matches!(supervisor::stage(cx.instance()), Ok(Stage::None))
}

/// The plan of the clone, which takes over from any rejoin that is there.
fn plan_clone(cx: &Context, primary: &Record, standby: Option<String>) -> Result<Plan, Failure> {
    match supervisor::stage(cx.instance())? {
        Stage::None | Stage::Waiting(_) => new_clone(cx, primary, standby),
        Stage::Interrupted(old) if !old.work.is_untouched() => take_over(cx, old, primary, standby),
        Stage::Interrupted(old) | Stage::UnderWay(old) | Stage::Done(old) => {
            Ok(new_clone(cx, primary, standby)?.in_place_of(&old))
        }
    }
}

fn new_clone(cx: &Context, primary: &Record, standby: Option<String>) -> Result<Plan, Failure> {
    let old = if data_directory::is_empty(cx.instance()) { OldDirectory::Empty } else { OldDirectory::Instance };
    let work = Work::clone_of(old, Purpose::Requested { standby }, plan::to_follow(cx, primary)?);
    plan::new(cx, work, "an administrator asked for a new copy".to_owned())
}

/// Goes on with a half rewound or half cloned directory, where `rejoin=clone` could.
fn take_over(cx: &Context, old: Plan, primary: &Record, standby: Option<String>) -> Result<Plan, Failure> {
    let facts = cx.comparison().facts_if(&old, Some(primary), Rejoin::Clone);
    let verdict = attempt::next(&facts);
    log::debug!("verdict on taking over the interrupted rejoin: {verdict:?}, from {facts:?}");
    if let Attempt::Refuse(reason) = verdict {
        return Err(reason.into());
    }
    // A clone is what was asked for, even if the rewind could be finished.
    let clone = plan::resumed(cx, old.clone_instead(), Some(primary))?;
    Ok(clone.requested(standby))
}

/// The marker comes first: with it, a monitor that finds the server down starts it again instead of failing.
fn set_to_work(cx: &Context, plan: &Plan, wish: Disposal) -> Result<(), Failure> {
    marker::write(cx, plan)?;
    // A demoted server that has yet to be started is now the worker's.
    cx.notes.change(|notes| notes.transition.cancel_deferred_start());
    if processes::is_running(cx.instance()) {
        stopping::stop_for_restart(cx)?;
    }
    worker::start(cx, plan, wish)?;
    await_checks(cx)?;
    let condition = condition_of(plan, None);
    // Or the progress of an earlier clone would pass for this one's.
    report::publish_reason(cx, &condition.state.to_string(), &condition);
    report::show_at_once(cx, &condition.state);
    Ok(())
}

/// Waits until the worker has checked its source and the space. Fails if the request is over by then.
fn await_checks(cx: &Context) -> Result<(), Failure> {
    let time_limit = cx.deadline().at_most(CHECKS.min(cx.deadline().remaining() / 2));
    let mut pace = Pace::up_to(Duration::from_millis(50));
    loop {
        match supervisor::stage(cx.instance())? {
            Stage::Interrupted(plan) => {
                // With the old directory aside or half changed, the clone is retried like any other.
                if plan.failures.count > 0 && !plan.work.is_untouched() {
                    return Ok(());
                }
                if let Some(why) = plan.failures.last {
                    return Err(Failure::generic(why));
                }
                // No failure and no lock: the worker has not begun yet.
                if pace.step(time_limit) {
                    continue;
                }
                if !plan.work.is_untouched() {
                    return Ok(());
                }
                supervisor::end_worker(cx.instance(), cx.deadline())?;
                return Err(Failure::generic("the worker did not begin in time; see the system log"));
            }
            Stage::UnderWay(plan) if plan.work.is_clone_before_copy() => {
                if !pace.step(time_limit) {
                    return Ok(());
                }
            }
            Stage::UnderWay(_) | Stage::None | Stage::Waiting(_) | Stage::Done(_) => return Ok(()),
        }
    }
}
