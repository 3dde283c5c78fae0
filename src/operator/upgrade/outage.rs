//! From the stop of all instances to the commit, or back.

use std::time::Duration;

use super::nodes;
use super::run::Run;
use crate::cluster::held::sweep;
use crate::cluster::upgrade::{self as in_cib, Commit};
use crate::cluster::{ClusterError, promotion_history};
use crate::instance::files::unlogged;
use crate::instance::process::processes;
use crate::instance::upgrade::marker::{Upgrade, with_layout};
use crate::instance::upgrade::{database, pg_upgrade, prepare};
use crate::operator::change;
use crate::operator::error::{Error, Exit, refused, refused_unchanged};
use crate::operator::held;
use crate::operator::pgbouncer::hold::Hold;
use crate::operator::pgbouncer::plan::{PausePlan, Pausing};
use crate::operator::pgbouncer::reconnect;
use crate::policy::upgrade::plan::{Layout, Method};
use crate::policy::upgrade::progress::{Phase, Stage, Unfinished, has_last_commits};
use crate::policy::upgrade::rollback::WayBack;
use crate::survey::site;
use crate::sys::{Deadline, Pace, concurrently, now};
use crate::types::{History, Intent, NodeName, Record, SystemId, Timeline, UnloggedData, joined};

fn state(run: &Run<'_>, upgrade: &Upgrade, stage: Stage) -> Unfinished {
    Unfinished { node: run.node.clone(), to: upgrade.plan.new.major, stage }
}

/// Holds the clients, and has Pacemaker stop all instances. After a refusal nothing was stopped.
pub(super) fn begin(run: &Run<'_>, upgrade: &mut Upgrade, pausing: Pausing) -> Result<Option<Hold>, Error> {
    if upgrade.method == Method::Upgrade
        && let Err(error) = database::make_checkpoints(&run.instance, run.time_limit())
    {
        run.warn(&format!("no checkpoint before the stop, so that may take longer: {error}"));
    }
    change::settled(&run.context)?;
    let now = run.again()?;
    nodes::permit(&now)?;
    if Layout::of(upgrade.plan.old.major, &now.context.definition.parameters()) != upgrade.plan.old {
        return Err(refused_unchanged("somebody has changed the resource meanwhile; try again"));
    }
    let pause = PausePlan::make(&now.context, &now.overview, pausing)?;
    upgrade.enter(&run.instance, Phase::Stopping).map_err(refused_unchanged)?;
    run.context.invocation.refuse_if_interrupted()?;
    let clients = Hold::begin(&now.context, &pause)?;
    run.context.out.step("having Pacemaker stop all instances");
    let held = in_cib::hold(&run.context.cluster, &state(run, upgrade, Stage::Begun), run.context.deadline(10));
    held.map(|()| clients).map_err(|why| run.unfinished(why))
}

/// Whether the cluster is stopped for this node's upgrade, and nothing may run anywhere.
fn is_stopped(run: &Run<'_>) -> bool {
    run.unfinished.as_ref().is_some_and(|it| it.node == run.node && it.stage == Stage::Begun) && run.is_stopped()
}

fn await_stop<'a>(run: &Run<'a>, upgrade: &Upgrade) -> Result<Run<'a>, Error> {
    let (deadline, mut pace) = (Deadline::after(run.arguments.wait), Pace::up_to(Duration::from_millis(20)));
    // Asking Pacemaker would only slow it down. After a kill of the command, a server may be that of pg_upgrade.
    let local = deadline.at_most(Duration::from_secs(5));
    while upgrade.phase.allows_old_server() && processes::is_running(&run.instance) && pace.step(local) {}
    let mut pace = Pace::up_to(Duration::from_millis(400));
    loop {
        let now = run.again();
        if now.as_ref().is_ok_and(is_stopped) {
            return now;
        }
        if run.context.invocation.is_given_up() || !pace.step(deadline) {
            return Err(run.unfinished("not all instances have stopped; see pgbaton status"));
        }
    }
}

/// How the work on the stopped cluster has ended.
pub(super) enum Converted {
    Committed,
    /// Nothing is committed, and another attempt would fare no better.
    Failed(String),
}

/// Waits for the stop, runs `pg_upgrade` unless that is done, and commits.
pub(super) fn convert(run: &Run<'_>, upgrade: &mut Upgrade) -> Result<Converted, Error> {
    let stopped = await_stop(run, upgrade)?;
    // Otherwise a power cut could bring back a CIB by which the other nodes go on, while this one looks lost.
    if !in_cib::await_on_disk(&state(run, upgrade, Stage::Begun)) {
        return Err(run.unfinished("Pacemaker has not written the CIB to this node's disk"));
    }
    let (system, primary) = if upgrade.method == Method::Upgrade {
        match upgrade_primary(&stopped, upgrade) {
            Ok(system) => (system, run.node.clone()),
            Err(why) => return Ok(Converted::Failed(why)),
        }
    } else {
        (other_sites_system(run, upgrade.plan.new.major).map_err(|why| run.unfinished(why))?, NodeName::other_site())
    };
    let now = run.again().map_err(|why| run.unfinished(why))?;
    if !is_stopped(&now) || now.overview.records.record != stopped.overview.records.record {
        return Err(run.unfinished("the resource was started meanwhile, or a node waits for fencing"));
    }
    let record = Record { system, primary, history: History::of_first(Timeline(1)) };
    let is_synchronous = upgrade.method == Method::Upgrade && held::is_synchronous(&now.context, &now.overview);
    let (context, plan) = (&now.context, &upgrade.plan);
    let (cluster, cib) = (&context.cluster, &context.snapshot.cib);
    let all = now.others().map(|member| &member.name).chain([&run.node]);
    let whole_on = all.filter(|node| plan.method(node) == Method::Clone).map(NodeName::to_string).collect();
    let has_unlogged = upgrade.method == Method::Upgrade && keeps_unlogged(&now, upgrade);
    let way_back = in_cib::way_back_from(cluster, cib, plan, whole_on).map(|it| WayBack { has_unlogged, ..it });
    let commit =
        Commit { plan, upgrade: &state(run, upgrade, Stage::Committed), record: &record, is_synchronous, way_back };
    in_cib::commit(cluster, cib, &commit, context.deadline(10)).map_err(|why| run.unfinished(why))?;
    context.out.step("committed: the resource has the new paths, and the records are replaced");
    Ok(Converted::Committed)
}

/// Whether the new primary will stay down for its unlogged tables until it is elected. In doubt it does.
fn keeps_unlogged(run: &Run<'_>, upgrade: &Upgrade) -> bool {
    let new = with_layout(&run.instance, &upgrade.plan.new);
    run.context.definition.parameters().unlogged() != Ok(UnloggedData::Discard)
        && unlogged::has_relations(&new, run.time_limit()).unwrap_or(true)
}

fn upgrade_primary(run: &Run<'_>, upgrade: &mut Upgrade) -> Result<SystemId, String> {
    let was_last_primary = |timeline| {
        let is_so = has_last_commits(&run.overview.records, &run.node, timeline);
        if is_so { Ok(()) } else { Err("another node has been promoted meanwhile".to_owned()) }
    };
    if upgrade.phase == Phase::Upgraded {
        was_last_primary(Timeline(upgrade.timeline))?;
    } else {
        let unarchived = if upgrade.phase == Phase::Stopping { pg_upgrade::unarchived_files(&run.instance) } else { 0 };
        let control = pg_upgrade::take_up(&run.instance, upgrade, &|| run.context.invocation.answer_interrupt())?;
        was_last_primary(control.timeline)?;
        if unarchived > 0 {
            run.warn(&format!(
                "{unarchived} WAL files are not archived, and stay in the old pg_wal; the old backups need them to reach \
                 this moment"
            ));
        }
        run.context.out.step("running pg_upgrade");
        pg_upgrade::run(&run.instance, upgrade, &control, &|| run.context.invocation.answer_interrupt())?;
    }
    pg_upgrade::new_system(&run.instance, upgrade)
}

/// The database that a standby site is to follow.
pub(super) fn other_sites_system(run: &Run<'_>, to: u32) -> Result<SystemId, Error> {
    let answer = site::other_sites_database(&run.instance, run.context.deadline(10));
    match answer.map_err(|why| refused(format!("the other site does not answer: {why}")))? {
        (system, major) if major == to => Ok(system),
        (_, major) => Err(refused(format!("the other site runs PostgreSQL {major}; upgrade that site first"))),
    }
}

/// Lets the instances start with the new paths.
pub(super) fn start(run: &Run<'_>, committed: &Unfinished) -> Result<held::Started, Error> {
    let context = &run.context;
    // The starts set the old directories aside, which a CIB with the old paths could not go back on.
    if !in_cib::await_on_disk(committed) {
        return Err(Exit::Attention.because("Pacemaker has not written the CIB to this node's disk; try again"));
    }
    sweep(&context.cluster, context.deadline(10))?;
    if !run.is_standby_site() {
        name_in_history(run, committed);
    }
    let release = || in_cib::release(&context.cluster, context.deadline(10));
    start_other_version(run, release)
}

/// Only people read that, so a failure does not hold up the start.
fn name_in_history(run: &Run<'_>, Unfinished { node, to, .. }: &Unfinished) {
    let (context, until) = (&run.context, (now() + run.arguments.wait).into());
    let intent = Intent { leaving: Timeline(1), until, who: context.who(), why: Some(format!("to PostgreSQL {to}")) };
    let _ = promotion_history::set_intent(&context.cluster, node, Some(&intent), context.deadline(5));
}

/// Has Pacemaker start the instances by `release`, and PgBouncer forget the version that has stopped.
pub(super) fn start_other_version(
    run: &Run<'_>,
    release: impl FnOnce() -> Result<(), ClusterError>,
) -> Result<held::Started, Error> {
    let (context, instance) = (&run.context, &run.instance);
    let (warnings, started) = concurrently(
        || reconnect::forget_version(context, instance),
        || held::start_all(context, &run.overview, release, run.arguments.wait),
    );
    warnings.iter().for_each(|warning| run.warn(warning));
    started
}

/// Makes this node as it was, and lets the instances start with the old paths.
pub(super) fn go_back(run: &Run<'_>) -> Result<held::Started, Error> {
    let context = &run.context;
    if prepare::cancel(&run.instance, run.time_limit()).map_err(|why| run.unfinished(why))? {
        let left = run.upgrade.as_ref().map(prepare::directories_in_use).unwrap_or_default();
        if left.is_empty() {
            context.out.step("the old data is as it was, and the new directories are removed");
        } else {
            let left = joined(left.iter().map(|directory| directory.display()), ", ");
            context.out.step("the old data is as it was");
            run.warn(&format!("{left} is not known to be the upgrade's own, and stays; remove it before the next"));
        }
    }
    let end = || in_cib::end(&context.cluster, context.deadline(10));
    held::start_all(context, &run.again()?.overview, end, run.arguments.wait)
}
