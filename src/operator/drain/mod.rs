//! `pgbaton node drain`: takes a node out of service, for work that the database must not notice.
//!
//! The record comes first, and keeps any other node from being drained. Standby mode comes last. Each step looks at what
//! is there, so a command that was killed is repeated.

mod clients;
pub(super) mod comeback;

use std::time::Duration;

use serde_json::json;

use super::absence::{Examined, Handover, Resources};
use super::context::Context;
use super::error::{Error, Exit, Outcome, refused};
use super::ignoring;
use super::options::duration;
use super::output::Tone;
use super::pgbouncer::plan::{PausePlan, Pausing, await_end_of_pause};
use super::switchover;
use crate::cluster::{drain, preference};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::policy::commands::absence::IfPrimary;
use crate::policy::doctor::node::units;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Finding, FindingList};
use crate::policy::overview::drain::Drain;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::moves::is_spent;
use crate::policy::overview::pacemaker::in_words;
use crate::survey::doctor;
use crate::sys::now;
use crate::types::{NodeName, span};

/// Take a node out of service: move the primary away, let queries end, stop PostgreSQL
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton node drain srv2 --reason 'kernel update'")]
#[command(arg = ignoring::option())]
pub(super) struct Arguments {
    /// The node to drain, which may be the local node
    node: String,
    /// The reason, which pgbaton status shows
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// How long running queries on the node may continue
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    grace: Duration,
    /// How long to wait for the switchover, and then for the stop
    #[arg(long, value_name = "TIME", default_value = "180s", value_parser = duration)]
    wait: Duration,
    /// Do not pause PgBouncer
    #[arg(long)]
    no_pause: bool,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// What this run has done.
#[derive(Default)]
struct Done {
    has_recorded: bool,
    has_moved: bool,
    has_left_health_checks: bool,
    /// How long the clients of PgBouncer were held.
    held: Option<Duration>,
    warnings: Vec<String>,
}

/// A repetition has `changed` to tell.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::RunsAgain, || drain(invocation, arguments))
}

fn drain(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if !arguments.dry_run {
        await_earlier_run(invocation, arguments)?;
    }
    let before = Resources::settled(invocation, &arguments.node)?;
    let mut done = Done { warnings: before.permit(IfPrimary::SwitchOver)?, ..Done::default() };
    let (Examined { context, facts, member, .. }, node) = (&before.named, before.node());
    let pausing = Pausing::of(arguments.no_pause || !before.is_primary(), false, arguments.dry_run);
    let pause = PausePlan::make(context, &facts.overview, pausing)?;
    let (is_due, mut successor) = (!member.in_standby_mode, None);
    if is_due {
        done.warnings.extend(cautions(&before));
        done.warnings.iter().for_each(|warning| context.out.labelled(Tone::Warning, "warn  ", warning));
        pause.present(context);
        successor = show_plan(&before, arguments)?;
    }
    if !arguments.dry_run {
        invocation.begin(arguments.yes || !is_due, &format!("Drain {node}?"), "yes")?;
        if is_due {
            let ready = get_ready(invocation, arguments, &before, (successor.as_ref(), pausing), &mut done);
            ready.map_err(|error| take_back(&before, &done, error))?;
            drain::set_standby_mode(node, true, invocation.deadline(10))?;
            context.out.step(&format!("{node} is in standby mode; waiting for its resources to stop"));
        }
        await_stop(context, node, arguments.wait)?;
        context.out.step(&format!("{node} is drained"));
        context.out.command("afterwards: ", &facts.own(&format!("node return {node}")));
    }
    let object = json!({
        "node": node.as_str(),
        "changed": is_due,
        "switchover": before.is_primary(),
        "dry_run": arguments.dry_run,
        "warnings": done.warnings,
    });
    context.json("node-drain", pause.added_to(object, done.held));
    Ok(Exit::Done)
}

/// A drain that was killed in its switchover has left a pause to the nodes, and the move to Pacemaker.
fn await_earlier_run(invocation: &Invocation, arguments: &Arguments) -> Result<(), Error> {
    let context = Context::to_change(invocation)?;
    await_end_of_pause(&context);
    let is_repeated = drain::read(&context.snapshot.cib).is_some_and(|it| it.node.as_str() == arguments.node);
    let left = context.definition.moves.iter().find(|it| it.is_switchover);
    if let (true, Some(left)) = (is_repeated, left) {
        context.out.step(&format!("waiting for the end of the switchover to {}", left.node));
        if invocation.follow(arguments.wait, || Ok(is_spent(&context.again()?.glance()?, left))) {
            preference::remove_left(Some(left), invocation.deadline(5))?;
        }
    }
    Ok(())
}

/// The issues of `status`, and what systemd would do at the boot or an update if the node is this one.
fn cautions(resources: &Resources) -> Vec<String> {
    let mut cautions = Vec::new();
    for Examined { facts, findings, member, context } in resources.all() {
        let mut found: Vec<_> = findings.issues(facts).into_iter().map(|issue| issue.finding).collect();
        if facts.is_here(&member.name) {
            found.extend(of_systemd(context, &facts.overview));
        }
        for finding in found {
            cautions.push(match finding.cure_on(facts.overview.here.as_ref()) {
                Some(cure) => format!("{}; to end that: {cure}", finding.cause),
                None => finding.cause,
            });
        }
    }
    cautions
}

/// The check `systemd` of `doctor`. Without systemd it has nothing to tell.
fn of_systemd(context: &Context, overview: &Overview) -> Vec<Finding> {
    let systemd = doctor::units(overview, context.deadline(5));
    let mut findings = FindingList::default();
    let _ = units(&ClusterFacts { systemd, ..ClusterFacts::of(overview.clone(), context.program()) }, &mut findings);
    findings.0
}

/// Returns the next primary, if the node has the present one.
fn show_plan(resources: &Resources, arguments: &Arguments) -> Result<Option<NodeName>, Error> {
    let (context, node) = (&resources.named.context, resources.node());
    let plan = |text: &str| context.out.labelled(Tone::Plain, "plan  ", text);
    let (mut successor, mut cib) = (None, context.snapshot.cib.clone());
    if resources.is_primary() {
        let (to, moved) = switchover::foresee(context)?;
        plan(&format!("move the primary away from {node} to {to}, which ends the direct connections to it"));
        (successor, cib) = (Some(to), moved);
    }
    plan(&format!("take {node} out of the health checks, and give its queries {}", span(arguments.grace)));
    plan(&format!("put {node} into standby mode, which stops its server"));
    let mut others = context.plan_of(&drain::supposing_standby_mode(&cib, node))?;
    others.retain(|step| resources.all().all(|it| it.facts.resource() != step.resource));
    if !others.is_empty() {
        plan(&format!("Pacemaker would also {}", in_words(&others)));
    }
    Ok(successor)
}

/// Everything up to standby mode. Each step may take long, and so may the answer to the question, so a check follows each.
fn get_ready(
    invocation: &Invocation,
    arguments: &Arguments,
    before: &Resources,
    (to, pausing): (Option<&NodeName>, Pausing),
    done: &mut Done,
) -> Result<(), Error> {
    let (context, node) = (&before.named.context, before.node());
    let check = || {
        let now = Resources::settled(invocation, &arguments.node)?;
        now.permit(IfPrimary::SwitchOver)?;
        if now.named.facts.drain.as_ref().is_none_or(|drain| drain.node != *node) {
            return Err(refused(format!("somebody has called off the drain of {node}; see pgbaton status")));
        }
        Ok(now)
    };
    let has_become_primary = || refused(format!("{node} has become the primary meanwhile; repeat the command"));
    let reason = arguments.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();

    done.has_recorded =
        record(context, &Drain { node: node.clone(), since: now().into(), by: context.who() + &reason })?;
    let mut ready = check()?;
    invocation.refuse_if_interrupted()?;
    if ready.is_primary() {
        if !before.is_primary() {
            return Err(has_become_primary());
        }
        let reason = &format!("drain of {node}{reason}");
        (ready, done.held) =
            Handover { to, reason, fate: "drained", pausing, wait: arguments.wait }.carry_out(&ready, check)?;
        done.has_moved = true;
    }
    done.has_left_health_checks = true;
    done.warnings.extend(clients::send_away(&ready, arguments.grace));
    invocation.refuse_if_interrupted()?;
    if check()?.is_primary() {
        return Err(has_become_primary());
    }
    invocation.refuse_if_interrupted()
}

/// Returns false if an earlier run has done that.
fn record(context: &Context, wish: &Drain) -> Result<bool, Error> {
    let (fresh, limit) = (context.again()?, || context.deadline(10));
    let members = fresh.glance()?.status;
    if let Some(gone) = drain::read(&fresh.snapshot.cib).filter(|it| members.member(it.node.as_str()).is_none()) {
        drain::remove(&gone.node, limit())?;
    }
    if drain::create(wish, limit())? {
        context.out.step(&format!("put the drain of {} on record", wish.node));
        return Ok(true);
    }
    match drain::read(&context.again()?.snapshot.cib) {
        Some(drain) if drain.node == wish.node => Ok(false),
        Some(drain) => Err(refused(format!("{} is being drained {drain}; wait until it has returned", drain.node))),
        None => Err(refused(format!(
            "another drain is on record, and cannot be read; try again, or remove it: {}",
            drain::remove_command()
        ))),
    }
}

/// Leaves the node in service. The primary stays where it is now.
fn take_back(resources: &Resources, done: &Done, error: Error) -> Error {
    let (context, node) = (&resources.named.context, resources.node());
    if done.has_left_health_checks {
        clients::let_in(resources);
    }
    // If the switchover goes on, the record tells a repetition to wait for it.
    let is_left =
        done.has_recorded && (error.exit == Exit::UnderWay || drain::remove(node, context.deadline(10)).is_err());
    if is_left {
        let exit = if error.exit == Exit::Refused { Exit::Attention } else { error.exit };
        return exit.because(format!("{error}; repeat the command, or: {} node return {node}", context.program()));
    }
    // "Refused" promises that nothing was changed.
    if error.exit == Exit::Refused && done.has_moved {
        let why = error.message.trim_start_matches("nothing was changed: ");
        return Exit::Attention.because(format!("the primary was moved, but {node} was not drained: {why}"));
    }
    error
}

/// Other resources count too, since the machine is about to be rebooted.
fn await_stop(context: &Context, node: &NodeName, wait: Duration) -> Result<(), Error> {
    let mut running = vec![context.definition.resource.clone()];
    let has_stopped = context.invocation.follow(wait, || {
        running = drain::active_on(&context.again()?.snapshot.cib, node, context.deadline(5))?;
        Ok(running.is_empty())
    });
    if has_stopped {
        return Ok(());
    }
    Err(Exit::UnderWay.because(format!(
        "{node} is in standby mode, but still runs {}; repeat the command to wait again",
        running.join(", ")
    )))
}
