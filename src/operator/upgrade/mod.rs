//! `pgbaton upgrade`: takes the whole cluster to a new major version, by `pg_upgrade --link` on the primary's node.
//!
//! The paths and the records change in one write. Before it, the upgrade can be cancelled; after it, be finished
//! or rolled back.
//! [`crate::policy::upgrade::progress`] says where a repeated command goes on.

mod arguments;
mod finish;
mod nodes;
mod outage;
mod outline;
mod rollback;
mod run;
pub(super) mod worker;

use std::time::Instant;

pub(super) use arguments::Arguments;
use outage::Converted;
use run::{Run, Times};

use super::error::{Error, Exit, Outcome, refused};
use super::held::{self, Started};
use super::pgbouncer::hold::Hold;
use crate::cluster::upgrade as in_cib;
use crate::instance::upgrade::marker::Upgrade;
use crate::instance::upgrade::prepare;
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::operator::turn;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::upgrade::progress::{self, Phase, Stage, Step, Unfinished};
use crate::types::span;

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::RunsAgain, || {
        // Each of them takes the other's directories for leftovers.
        let _alone = turn::lock_upgrade(Run::look(invocation, arguments)?.context.cluster.resource())?;
        let run = Run::look(invocation, arguments)?;
        if arguments.rollback && !is_before_commit(&run) {
            return rollback::run(&run);
        }
        let Some(to) = arguments.to else { return cancel(&run) };
        match progress::next(&run.facts(), to).map_err(refused)? {
            Step::Begin => begin(&run, to),
            Step::GoOn | Step::Finish | Step::SetPathsAgain if arguments.check => {
                Err(refused("an upgrade is unfinished, so there is nothing to check; leave out --check to go on"))
            }
            Step::GoOn => go_on(&run),
            Step::Finish => invocation.begin_unasked().and_then(|()| start(&run, to, None, Times::default())),
            Step::SetPathsAgain => set_paths_again(&run),
        }
    })
}

/// Whether an upgrade is under way that can still be cancelled.
fn is_before_commit(run: &Run<'_>) -> bool {
    match run.stage() {
        Some(stage) => stage == Stage::Begun,
        None => run.upgrade.as_ref().is_some_and(|upgrade| upgrade.phase != Phase::SetAside),
    }
}

fn begin(run: &Run<'_>, to: u32) -> Outcome {
    let present = nodes::present_version(run)?;
    if present == to {
        if !run.arguments.check {
            finish::clean_up(run)?;
        }
        run.context.out.say(&format!("the cluster runs PostgreSQL {to} already"));
        return Ok(run.done("none", Times::default()));
    }
    if present > to {
        return Err(refused(format!("the cluster runs PostgreSQL {present}, and pg_upgrade cannot go back to {to}")));
    }
    nodes::permit(run)?;
    if run.is_standby_site() && !run.arguments.check {
        outage::other_sites_system(run, to)?;
    }
    let plan = nodes::plan(run, to)?;
    outline::show_plan(run, &plan);
    // The check has directories to remove after an interrupt.
    run.context.invocation.begin_unasked()?;
    let checked = nodes::check(run, &plan)?;
    let pausing = outline::show_consequences(&run.again()?, &plan, &checked)?;
    let times = Times { rehearsal: checked.rehearsal, ..Times::default() };
    if run.arguments.check {
        return Ok(run.done("checked", times));
    }
    let question = format!("Stop the database on all nodes, and upgrade it to PostgreSQL {to}?");
    run.context.invocation.begin(run.arguments.yes, &question, run.node.as_str())?;

    let prepared = nodes::prepare(run, &plan).and_then(|mut upgrade| {
        let clients = outage::begin(run, &mut upgrade, pausing)?;
        Ok((upgrade, clients))
    });
    match prepared {
        Ok((upgrade, clients)) => convert(run, upgrade, Outage { began: Instant::now(), clients }, times),
        Err(error) if error.exit == Exit::Refused => {
            prepare::cancel_if_untouched(&run.instance, run.time_limit()).unwrap_or_else(|why| run.warn(&why));
            nodes::cancel_on_others(run);
            Err(error)
        }
        Err(error) => Err(error),
    }
}

/// The time since this command has had the cluster stopped.
struct Outage {
    began: Instant,
    clients: Option<Hold>,
}

impl Outage {
    /// For when a primary takes writes again.
    fn end(self, run: &Run<'_>, times: &mut Times) {
        times.outage = Some(self.began.elapsed());
        match self.clients.map(Hold::release) {
            Some(Ok(held)) => times.held = Some(held),
            Some(Err(why)) => run.warn(&why),
            None => {}
        }
    }
}

fn marker(run: &Run<'_>) -> Result<Upgrade, Error> {
    let Some(upgrade) = run.upgrade.clone() else {
        return Err(refused(format!("the upgrade is half cancelled; run {} upgrade --cancel", run.context.program())));
    };
    nodes::verify(run, &upgrade).map(|()| upgrade)
}

fn go_on(run: &Run<'_>) -> Outcome {
    let upgrade = marker(run)?;
    run.context.invocation.begin_unasked()?;
    run.context.out.step(&format!("going on with the upgrade to PostgreSQL {}", upgrade.plan.new.major));
    convert(run, upgrade, Outage { began: Instant::now(), clients: None }, Times::default())
}

fn convert(run: &Run<'_>, mut upgrade: Upgrade, outage: Outage, mut times: Times) -> Outcome {
    let why = match outage::convert(run, &mut upgrade)? {
        Converted::Committed => return start(run, upgrade.plan.new.major, Some(outage), times),
        Converted::Failed(why) => why,
    };
    run.warn(&format!("{why}; going back to PostgreSQL {}", upgrade.plan.old.major));
    if outage::go_back(run)? == Started::Primary {
        outage.end(run, &mut times);
        nodes::cancel_on_others(&run.again()?);
    }
    Err(Exit::Attention.because(format!("the upgrade is cancelled: {why}")))
}

fn start(run: &Run<'_>, to: u32, outage: Option<Outage>, mut times: Times) -> Outcome {
    let node = run.unfinished.as_ref().map_or(&run.node, |unfinished| &unfinished.node).clone();
    let again = format!("run {} upgrade --to {to} again", run.context.program());
    match outage::start(run, &Unfinished { node, to, stage: Stage::Committed })? {
        Started::Primary => {
            outage.into_iter().for_each(|outage| outage.end(run, &mut times));
            if let Some(outage) = times.outage.filter(|_| times.rehearsal.is_some()) {
                run.context.out.say(&format!("PostgreSQL {to} takes writes, after {}.", span(outage)));
            }
        }
        Started::StandbySite => {}
        Started::Disabled => return Err(Exit::Attention.because(format!("the upgrade is committed; then {again}"))),
        Started::NoPrimaryYet => {
            let why = format!("the upgrade is committed, but there is no primary yet; see pgbaton status, and {again}");
            return Err(Exit::UnderWay.because(why));
        }
    }
    finish::finish(&run.again()?, to)?;
    Ok(run.done("upgraded", times))
}

fn set_paths_again(run: &Run<'_>) -> Outcome {
    let (context, plan) = (&run.context, marker(run)?.plan);
    if let Some(node) = progress::serving(&run.overview.status) {
        let why = format!("this node's marker says that it was upgraded, but {node} serves with the old paths");
        return Err(refused(format!("{why}; if that data is outdated, stop the resource first")));
    }
    // Without the record, an election knows only the nodes that are present.
    if let Some(away) = run.others().find(|it| it.presence != Presence::Online || it.in_standby_mode) {
        let why = format!("this CIB is from before the upgrade, and {} may have the last commits", away.name);
        return Err(refused(format!("{why}; bring that node back first, or see pgbaton-upgrades(7)")));
    }
    run.warn("this CIB is from before the upgrade");
    outline::show_plan(run, &plan);
    context.invocation.begin(
        run.arguments.yes,
        "Set these parameters again, and delete the old record?",
        run.node.as_str(),
    )?;
    in_cib::commit_again(&context.cluster, &context.snapshot.cib, &plan, context.deadline(10))?;
    let end = || in_cib::end(&context.cluster, context.deadline(10));
    held::start_all(context, &run.overview, end, run.arguments.wait)?.or_under_way("the paths are set again")?;
    Ok(run.done("upgraded", Times::default()))
}

fn cancel(run: &Run<'_>) -> Outcome {
    progress::permit_cancel(&run.facts()).map_err(refused)?;
    let is_under_way = run.unfinished.is_some() || run.upgrade.as_ref().is_some_and(|it| !it.phase.allows_old_server());
    if is_under_way {
        run.context.invocation.begin(
            run.arguments.yes,
            "Cancel the upgrade, and go on with the old version?",
            run.node.as_str(),
        )?;
        let now = run.again()?;
        progress::permit_cancel(&now.facts()).map_err(refused)?;
        outage::go_back(&now)?.or_under_way("the upgrade is cancelled")?;
    } else {
        // Only there does the lock keep this from undoing what a running upgrade has just prepared.
        if let Some(primary) = run.overview.status.promoted().filter(|primary| primary.name != run.node) {
            let why = "no upgrade is unfinished; to remove what the nodes may have prepared";
            return Err(refused(format!("{why}, cancel on {}", primary.name)));
        }
        run.context.invocation.begin_unasked()?;
        prepare::cancel_if_untouched(&run.instance, run.time_limit()).map_err(refused)?;
        in_cib::end(&run.context.cluster, run.context.deadline(10))?;
        run.context.out.say("no upgrade is unfinished; removing what the nodes may have prepared");
    }
    nodes::cancel_on_others(&run.again()?);
    Ok(run.done(if is_under_way { "cancelled" } else { "none" }, Times::default()))
}
