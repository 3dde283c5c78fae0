//! Starting the worker that rewinds or clones, waiting for it, and terminating it.

use std::time::Duration;

use crate::agent::context::Context;
use crate::cluster::covered;
use crate::instance::rejoin::{Marker, supervisor};
use crate::policy::lifecycle::start::RETURN;
use crate::policy::rejoin::discard::Disposal;
use crate::policy::rejoin::marker::Stage;
use crate::policy::rejoin::plan::{Plan, Primary};
use crate::policy::rejoin::shown::{activity_of, doing};
use crate::sys::Pace;
use crate::types::{Failure, NodeName};

/// How long a worker may take to acquire its lock.
const BEGINS: Duration = Duration::from_secs(3);

/// How long a worker may take to exit.
const ENDS: Duration = Duration::from_secs(5);

/// How long Pacemaker may take to say which nodes are promoted.
const ASKING: Duration = Duration::from_secs(5);

/// What a wait for the worker has come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The directory is an instance, and may be started.
    Finished,
    /// The worker is still at it, or has failed. The monitors go on from here.
    Unfinished,
}

/// Starts the worker for this plan, without waiting for it. `wish` is what becomes of the old data.
pub(super) fn start(cx: &Context, plan: &Plan, wish: Disposal) -> Result<(), Failure> {
    // The worker removes old kept directories, and as the system user it cannot see who else works in one.
    let plan = Plan { worked_in: supervisor::kept_and_worked_in(cx.instance()), ..plan.clone() };
    let mut marker = Marker::from(&plan);
    if plan.work.is_rewind() {
        // Without them, what the rewind keeps aside stays until somebody removes it.
        let forks = covered::read_forks(cx.cluster(), cx.deadline().at_most(ASKING.min(cx.deadline().remaining() / 4)));
        marker.covered_forks = forks.unwrap_or_default().iter().map(ToString::to_string).collect();
    }
    // The ticket is in the marker before the worker exists, so an earlier worker that is slow to begin does nothing.
    let ticket = supervisor::new_ticket(cx.instance(), &marker, cx.deadline())?;
    let started = match wish {
        Disposal::KeepAside => supervisor::start_worker(cx.instance(), &cx.request.resource, ticket),
        Disposal::Discard => supervisor::start_discarding_worker(cx.instance(), &cx.request.resource, ticket),
    };
    started.map_err(|e| Failure::generic(format!("cannot start the rejoin: {e}")))
}

/// Starts the worker and waits a while for it to finish.
pub(super) fn run(cx: &Context, plan: &Plan) -> Result<Awaited, Failure> {
    start(cx, plan, Disposal::KeepAside)?;
    await_beginning(cx, plan)?;
    await_end(cx, plan)
}

/// Until the worker has its lock, the rejoin looks interrupted. Only the count of failures tells that from a worker
/// that has failed already.
fn await_beginning(cx: &Context, plan: &Plan) -> Result<(), Failure> {
    let time_limit = cx.deadline().at_most(BEGINS);
    let mut pace = Pace::up_to(Duration::from_millis(50));
    loop {
        let Stage::Interrupted(now) = supervisor::stage(cx.instance())? else { return Ok(()) };
        if now.failures.count != plan.failures.count {
            return Ok(());
        }
        if !pace.step(time_limit) {
            return Ok(());
        }
    }
}

/// Waits a while for the worker. A third of the action's time is left for the start of the server.
pub(super) fn await_end(cx: &Context, plan: &Plan) -> Result<Awaited, Failure> {
    let time_limit = cx.deadline().at_most(RETURN.min(cx.deadline().remaining() * 2 / 3));
    let mut pace = Pace::up_to(Duration::from_millis(100));
    loop {
        match supervisor::stage(cx.instance())? {
            Stage::Done(_) | Stage::None => return Ok(Awaited::Finished),
            Stage::Waiting(_) => return Ok(Awaited::Unfinished),
            Stage::Interrupted(now) => {
                // A worker that was killed has left no reason.
                let why = now.failures.last.as_ref().unwrap_or(&plan.why);
                log::warn!("{} failed and will be retried: {why}", doing(&now.work));
                return Ok(Awaited::Unfinished);
            }
            Stage::UnderWay(now) => {
                if !pace.step(time_limit) {
                    log::info!("{} continues in the background; the instance joins when it is done", activity_of(&now));
                    return Ok(Awaited::Unfinished);
                }
            }
        }
    }
}

/// Terminates a worker that has changed nothing if its source is no longer promoted. It could hang for hours on a
/// source that lost power. Returns the plan once the worker is gone.
pub(super) fn end_if_source_is_lost(cx: &Context, plan: &Plan) -> Option<Plan> {
    // A directory that is half changed is of no use without a primary, so nothing is gained by stopping its worker.
    if !plan.work.is_untouched() {
        return None;
    }
    if !is_lost(cx, plan.work.primary()?) {
        return None;
    }
    end_untouched_work(cx)
}

/// Whether the cluster says that this source is not promoted. No answer is no loss.
fn is_lost(cx: &Context, source: &Primary) -> bool {
    // The work itself may fill the link. Its keepalives notice a source that is gone.
    if source.node == NodeName::OTHER_SITE && cx.standby_site().is_some_and(|site| site.other.is_err()) {
        return false;
    }
    if let Some(other_site) = cx.primaries().other_site() {
        return other_site.primary.as_str() != source.node;
    }
    let Ok(promoted) = cx.primaries().promoted_nodes(cx.deadline().at_most(ASKING)) else { return false };
    !promoted.iter().any(|node| node.as_str() == source.node)
}

/// Terminates a worker that has changed nothing yet: the instance is intact, and may be the last copy of the data.
/// Returns the plan once the worker is gone.
pub fn end_untouched_work(cx: &Context) -> Option<Plan> {
    // The marker is read anew: the worker may have got further while the cluster was asked.
    let Ok(Stage::UnderWay(plan)) = supervisor::stage(cx.instance()) else { return None };
    if !plan.work.is_untouched() {
        return None;
    }
    // Pacemaker promotes a primary once more after a reload, although it has never stopped being one.
    if cx.primaries().is_reloaded(&plan.work.primary()?.node) {
        return None;
    }
    if let Err(failure) = supervisor::end_worker(cx.instance(), cx.deadline().at_most(ENDS)) {
        log::warn!("{failure}");
    }
    // It may have begun to change the directory just before it was killed, so only the marker counts.
    let Ok(Stage::Interrupted(plan)) = supervisor::stage(cx.instance()) else { return None };
    Some(plan)
}
