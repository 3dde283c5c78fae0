//! A clone that an administrator has asked for.
//!
//! The worker gets one attempt to move the old directory aside. If it fails or is interrupted before that, the request
//! is over and the instance is treated as it was. From then on the clone is retried like any other.

use std::time::Duration;

use super::plan;
use super::words::in_words;
use crate::agent::context::Context;
use crate::agent::steps::report;
use crate::agent::steps::server::stopping;
use crate::cluster::{members, retry, safety_records, state};
use crate::instance::files::{control, data_directory, signal_file};
use crate::instance::process::{processes, progress};
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::rejoin::{Marker, Phase, Task};
use crate::policy::condition::shows_streaming;
use crate::policy::follow::address;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::policy::rejoin::requested::{Facts, is_unfinished, permit};
use crate::policy::rejoin::standing::Trouble;
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::{self, Failure, NodeName, Order, Record, Recorded, Reply, Role, State, SyncMode};

/// How long the reply waits for the worker's checks of source and space. Pacemaker handles no failure meanwhile.
const CHECKS: Duration = Duration::from_secs(5);

/// The order to clone that waits for this node's failing start, if there is one.
pub(crate) fn left_for_start(cx: &Context) -> Option<Order> {
    let cluster = cx.cluster();
    let order = retry::order(cluster, cluster.given_name()?, cx.deadline().at_most(ONE_LOOK)).ok()?;
    order.filter(|order| matches!(order.task, types::Task::Clone(_)))
}

/// Stops the server and starts the worker, which copies `source` or else the primary.
pub(crate) fn begin(cx: &Context, source: Option<&NodeName>) -> Reply {
    match plan(cx, source).map(|marker| set_to_work(cx, &marker)) {
        Ok(Ok(())) => Reply::Done,
        Ok(Err(failure)) => Reply::Failed(failure.to_string()),
        Err(refusal) => Reply::Refused(refusal.to_string()),
    }
}

fn plan(cx: &Context, source: Option<&NodeName>) -> Result<Marker, Failure> {
    let (own, cluster) = (cx.node.name()?, cx.cluster());
    let primary = cx.primaries().promoted().map_err(Failure::of)?;
    let standby = source.filter(|source| primary.as_ref().is_some_and(|record| record.primary != **source));
    let states = state::read_all(cluster, cx.deadline()).map_err(Failure::of)?;
    let streams = |node: &NodeName| states.get(node).is_some_and(|state| shows_streaming(state));
    let unfinished = states.iter().find(|(node, state)| **node != own && is_unfinished(state));
    let look = cx.deadline().at_most(ONE_LOOK);
    let system = control::read(cx.instance(), look).ok().map(|control| control.system);
    let is_unidentified = system.is_none() && (look.has_passed() || holds_something_else(cx));
    let facts = Facts {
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
        is_synchronous: cx.node.parameters.sync()? != SyncMode::Off
            || safety_records::read(cluster, cx.deadline()).map_err(Failure::of)?.claim != Recorded::Absent,
    };
    let marker = marker(cx, permit(facts).map_err(Failure::generic)?)?;
    let Some(standby) = standby else { return Ok(marker) };
    let addresses = members::addresses(cluster, cx.deadline()).map_err(Failure::of)?;
    Ok(Marker { from: Some(address(standby, &addresses.of_nodes).to_owned()), ..marker })
}

/// While a reload is pending, Pacemaker takes the role from the monitors' results. One from before the last stop
/// may still say promoted (seen, 3.0.0), so beside another primary this node must also say so itself.
fn is_promoted(cx: &Context, own: &NodeName, other: Option<&Record>) -> Result<bool, Failure> {
    if !cx.primaries().is_promoted(own)? {
        return Ok(false);
    }
    let published = cx.primaries().all_published(cx.deadline()).map_err(Failure::of)?;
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
        && matches!(supervisor::rejoining(cx.instance()), Ok(Rejoining::No))
}

fn marker(cx: &Context, primary: &Record) -> Result<Marker, Failure> {
    let marker = match supervisor::rejoining(cx.instance())? {
        Rejoining::No | Rejoining::Waiting(_) => new_marker(cx)?,
        Rejoining::Interrupted(old) if !old.is_untouched() => take_over(cx, old, primary)?,
        Rejoining::Interrupted(old) | Rejoining::UnderWay(old) | Rejoining::Done(old) => Marker {
            kept_before: old.first_kept().cloned(),
            done: old.done_for_next(),
            restored: old.restored || old.phase == Phase::Done,
            ..new_marker(cx)?
        },
    };
    plan::next_marker(cx, &Attempt::Resume, &marker, Some(primary))
}

fn new_marker(cx: &Context) -> Result<Marker, Failure> {
    let is_empty = data_directory::is_empty(cx.instance());
    Ok(Marker {
        why: "an administrator asked for a new copy".to_owned(),
        requested: true,
        was_empty: is_empty,
        apart: is_empty,
        ..plan::new_marker(cx, Task::Clone, &Trouble::Empty)?
    })
}

/// Goes on with a half rewound or half cloned directory, where `rejoin=clone` could.
fn take_over(cx: &Context, old: Marker, primary: &Record) -> Result<Marker, Failure> {
    let marker = Marker { requested: true, spare: false, failures: 0, last_failure: None, ..old };
    match attempt::next(&cx.comparison().attempt_facts(&marker, Some(primary))?) {
        Attempt::Refuse(why) => Err(Failure::generic(why)),
        _ if marker.task == Task::Rewind => Ok(marker.clone_instead()),
        _ => Ok(marker),
    }
}

/// The marker comes first: with it, a monitor that finds the server down starts it again instead of failing.
fn set_to_work(cx: &Context, marker: &Marker) -> Result<(), Failure> {
    supervisor::plan_rejoin(cx.instance(), marker.clone(), cx.deadline())?;
    if processes::is_running(cx.instance()) {
        stopping::stop_for_restart(cx)?;
    }
    plan::start_worker(cx, marker)?;
    await_checks(cx)?;
    report::show_at_once(cx, &in_words(marker));
    Ok(())
}

fn await_checks(cx: &Context) -> Result<(), Failure> {
    let patience = cx.deadline().at_most(CHECKS.min(cx.deadline().remaining() / 2));
    let mut pace = Pace::up_to(Duration::from_millis(50));
    loop {
        match supervisor::rejoining(cx.instance())? {
            Rejoining::Interrupted(marker) if marker.failures > 0 && !marker.is_untouched() => return Ok(()),
            Rejoining::Interrupted(Marker { last_failure: Some(why), .. }) => return Err(Failure::generic(why)),
            Rejoining::Interrupted(_) if pace.step(patience) => {}
            Rejoining::Interrupted(marker) if marker.is_untouched() => {
                supervisor::end_worker(cx.instance(), cx.deadline())?;
                return Err(Failure::generic("the worker did not begin in time; see the system log"));
            }
            Rejoining::UnderWay(marker) if marker.phase == Phase::Planned && pace.step(patience) => {}
            _ => return Ok(()),
        }
    }
}
