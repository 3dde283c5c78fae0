//! `pgbaton switchover`: move the primary, by a constraint that does not stay.

mod plan;
mod progress;
mod unfinished;
mod unreachable;

use std::time::Duration;

use serde_json::json;

use super::change::settled;
use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::ignoring;
use super::options::duration;
use super::pgbouncer::plan::{Pausing, await_end_of_pause};
use super::schedule::{self, Request, When};
use crate::cluster::cib::Cib;
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::policy::overview::definition::Move;
use crate::policy::overview::moves::is_spent;
use crate::types::{Moment, NodeName};
use plan::Plan;

/// How long the constraint of a killed command lasts, unless the user says otherwise.
const LIFETIME: Duration = Duration::from_secs(600);

const WAIT: &str = "120s";

/// Move the primary to another node
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton switchover --to srv2 --reason 'kernel update'")]
#[command(arg = ignoring::option())]
pub struct Arguments {
    /// The node to promote [default: the best standby]
    #[arg(long, value_name = "NODE", conflicts_with = "cancel")]
    to: Option<String>,
    /// Check and plan, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// The reason, which pgbaton history shows
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// How long to wait for the switchover to finish
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = WAIT)]
    wait: Duration,
    /// When the location constraint of a killed command expires [default: 10min]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lifetime: Option<Duration>,
    /// Do not pause PgBouncer
    #[arg(long)]
    no_pause: bool,
    #[command(flatten)]
    when: When,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Arguments {
    fn lifetime(&self) -> Duration {
        self.lifetime.unwrap_or(LIFETIME.max(self.wait))
    }

    /// Checks the switchover, and chooses the new primary.
    fn plan(&self, context: &Context) -> Result<Plan, Error> {
        let pausing = Pausing::of(self.no_pause, self.when.at.is_some(), self.dry_run);
        Plan::make(context, self.to.as_deref(), self.lifetime(), pausing)
    }

    /// The command that does the same at once, without its reason.
    fn words(&self) -> Vec<String> {
        let time = |name: &str, time: Duration| format!("--{name}={}s", time.as_secs().max(1));
        let words = [
            Some("switchover".to_owned()),
            self.to.as_ref().map(|node| format!("--to={node}")),
            (duration(WAIT) != Ok(self.wait)).then(|| time("wait", self.wait)),
            self.lifetime.map(|lifetime| time("lifetime", lifetime)),
            self.no_pause.then(|| "--no-pause".to_owned()),
        ];
        words.into_iter().flatten().collect()
    }
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run_within(arguments.when.reach(), invocation, Repeated::IsDone, || {
        switch_over(invocation, arguments)
    })
}

/// What the command has to do. The arguments tell that, and then the cluster.
enum Mode {
    /// `--cancel`.
    Cancel,
    /// `--at`.
    Schedule(Context, Moment),
    /// An earlier command has left its constraint.
    Finish(Context, Move),
    /// The standbys cannot reach the primary, so it cannot hand over.
    Unreachable(Context, unreachable::Plan),
    /// The target is the primary already.
    Done(Context, NodeName),
    DryRun(Context),
    Now(Context),
}

fn switch_over(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    match mode(invocation, arguments)? {
        Mode::Cancel => schedule::cancel(invocation, "switchover", arguments.when.at, arguments.dry_run),
        Mode::Schedule(context, at) => for_later(&context, arguments, at),
        Mode::Finish(context, left) => unfinished::finish(&context, &left, arguments.wait),
        Mode::Unreachable(context, plan) => from_unreachable(&context, arguments, &plan),
        Mode::Done(context, node) => {
            context.out.say(&format!("{node} is the primary already."));
            context.json("switchover", json!({"from": node, "to": node, "dry_run": arguments.dry_run, "warnings": []}));
            Ok(Exit::Done)
        }
        Mode::DryRun(context) => dry_run(&context, arguments),
        Mode::Now(context) => now(context, arguments),
    }
}

fn mode(invocation: &Invocation, arguments: &Arguments) -> Result<Mode, Error> {
    let to = arguments.to.as_deref();
    if arguments.when.cancel {
        return Ok(Mode::Cancel);
    }
    let context = if arguments.dry_run {
        Context::to_look(invocation, invocation.deadline(5))?.running()?
    } else {
        let context = Context::to_change(invocation)?;
        if arguments.when.at.is_none()
            && let Some(left) = unfinished::find(&context, to).cloned()
        {
            return Ok(Mode::Finish(context, left));
        }
        await_end_of_pause(&context);
        settled(&context)?
    };
    if let Some(at) = arguments.when.at {
        return Ok(Mode::Schedule(context, at));
    }
    if let Some(node) = to.map(|name| primary_named(&context, name)).transpose()?.flatten() {
        return Ok(Mode::Done(context, node));
    }
    Ok(match unreachable::Plan::make(&context, to)? {
        Some(plan) => Mode::Unreachable(context, plan),
        None if arguments.dry_run => Mode::DryRun(context),
        None => Mode::Now(context),
    })
}

/// That node, if Pacemaker has it as a working primary, and nothing is about to move it.
fn primary_named(context: &Context, name: &str) -> Result<Option<NodeName>, Error> {
    let seen = context.glance()?;
    let is_leaving = context.definition.moves.iter().any(|it| it.is_switchover && !is_spent(&seen, it));
    let primary = seen.leader().filter(|it| it.name.as_str() == name && !it.has_failed && it.doing.is_none());
    Ok(primary.filter(|_| seen.status.has_quorum && !is_leaving).map(|it| it.name.clone()))
}

fn for_later(context: &Context, arguments: &Arguments, at: Moment) -> Outcome {
    let plan = arguments.plan(context)?;
    plan.present(context);
    let request = Request { at, words: arguments.words(), reason: arguments.reason.clone(), primary: Some(plan.from) };
    schedule::add(context, request, arguments.dry_run, arguments.yes)
}

fn from_unreachable(context: &Context, arguments: &Arguments, plan: &unreachable::Plan) -> Outcome {
    let warning = plan.present(context);
    if !arguments.dry_run {
        plan.carry_out(context, arguments.yes, arguments.reason.as_deref(), arguments.wait)?;
    }
    plan.conclude(context, arguments.dry_run, &warning)
}

fn dry_run(context: &Context, arguments: &Arguments) -> Outcome {
    let plan = arguments.plan(context)?;
    let warnings = plan.present(context);
    let (clone, to, seconds) = (&context.definition.clone, &plan.to, arguments.lifetime().as_secs());
    let like = format!("crm_resource -r {clone} --move --promoted --node {to} --lifetime PT{seconds}S");
    context.out.command("would: ", &like);
    conclude(context, arguments, &plan, &warnings, None)
}

fn now(mut context: Context, arguments: &Arguments) -> Outcome {
    let mut plan = arguments.plan(&context)?;
    let warnings = plan.present(&context);
    if arguments.yes {
        plan.refuse_delays(&context)?;
        context.invocation.begin_unasked()?;
    } else {
        let which = if plan.pause.is_empty() { "all" } else { "the direct" };
        let question = format!("Disconnect {which} clients of {} and promote {}?", plan.from, plan.to);
        context.invocation.begin(false, &question, "yes")?;
        context = Context::to_change(&context.invocation)?;
        plan = plan.renewed(&context)?;
    }
    let held = progress::carry_out(&context, &plan, arguments.reason.as_deref(), arguments.wait)?;
    conclude(&context, arguments, &plan, &warnings, held)
}

/// `held` is how long the clients of PgBouncer have waited.
fn conclude(
    context: &Context,
    arguments: &Arguments,
    plan: &Plan,
    warnings: &[String],
    held: Option<Duration>,
) -> Outcome {
    let (from, to) = (plan.from.as_str(), plan.to.as_str());
    let object = json!({"from": from, "to": to, "dry_run": arguments.dry_run, "warnings": warnings});
    context.json("switchover", plan.pause.added_to(object, held));
    Ok(Exit::Done)
}

/// The node that a switchover would choose, and the CIB with the constraint for it.
pub(super) fn foresee(context: &Context) -> Result<(NodeName, Cib), Error> {
    let plan = Plan::make(context, None, LIFETIME, Pausing::No)?;
    Ok((plan.to, plan.preference.in_copy(&context.snapshot.cib, true)))
}

/// Plans and makes a switchover without asking. Returns the new primary once the standbys stream from it, and how long
/// the clients of PgBouncer were held.
pub(super) fn carry_out(
    context: &Context,
    to: Option<&str>,
    reason: &str,
    wait: Duration,
    pausing: Pausing,
) -> Result<(NodeName, Option<Duration>), Error> {
    let plan = Plan::make(context, to, LIFETIME.max(wait), pausing)?;
    plan.refuse_delays(context)?;
    plan.present(context);
    progress::carry_out(context, &plan, Some(reason), wait).map(|held| (plan.to, held))
}
