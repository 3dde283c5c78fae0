//! `pgbaton switchover`: move the primary, by a constraint that does not stay.

mod plan;
mod progress;
mod unfinished;
mod unreachable;

use std::time::Duration;

use serde_json::json;

use super::change::settled;
use super::context::Context;
use super::course::{self, Repeated};
use super::error::{Error, Exit, Outcome};
use super::ignoring;
use super::options::{Options, duration};
use super::pgbouncer::plan::{Pausing, await_end_of_pause};
use super::schedule::{self, Request, When};
use crate::cluster::cib::Cib;
use crate::types::NodeName;
use plan::Plan;

/// How long the constraint of a killed command lasts, unless the user says otherwise.
const LIFETIME: Duration = Duration::from_secs(600);

const WAIT: &str = "120s";

/// Move the primary to another node
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton switchover --to srv2 --reason 'kernel update'")]
#[command(arg = ignoring::option())]
pub struct Arguments {
    /// The new primary [default: the best standby]
    #[arg(long, value_name = "NODE", conflicts_with = "cancel")]
    to: Option<String>,
    /// Check and plan, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Why; history shows it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// How long to follow the switchover
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = WAIT)]
    wait: Duration,
    /// When the constraint ends if this command is killed [default: 10min]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lifetime: Option<Duration>,
    /// Do not hold the clients of PgBouncer
    #[arg(long)]
    no_pause: bool,
    #[command(flatten)]
    when: When,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

impl Arguments {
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

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    course::take_within(arguments.when.reach(), options, Repeated::IsDone, || switch_over(options, arguments))
}

fn switch_over(options: &Options, arguments: &Arguments) -> Outcome {
    if arguments.when.cancel {
        return schedule::cancel(options, "switchover", arguments.when.at, arguments.dry_run);
    }
    let mut context = if arguments.dry_run {
        Context::to_look(options, options.deadline(5))?.running()?
    } else {
        let context = Context::to_change(options)?;
        if let Some(left) = unfinished::find(&context, arguments.to.as_deref()).filter(|_| arguments.when.at.is_none())
        {
            return unfinished::finish(&context, left, arguments.wait);
        }
        await_end_of_pause(&context);
        settled(&context)?
    };
    if arguments.when.at.is_none() {
        if let Some(plan) = unreachable::Plan::make(&context, arguments.to.as_deref())? {
            let warning = plan.present(&context);
            if !arguments.dry_run {
                plan.carry_out(&context, arguments.yes, arguments.reason.as_deref(), arguments.wait)?;
            }
            return plan.conclude(&context, arguments.dry_run, &warning);
        }
    }
    let lifetime = arguments.lifetime.unwrap_or(LIFETIME.max(arguments.wait));
    let pausing = Pausing::of(arguments.no_pause, arguments.when.at.is_some(), arguments.dry_run);
    let mut plan = Plan::make(&context, arguments.to.as_deref(), lifetime, pausing)?;
    let warnings = plan.present(&context);
    if let Some(at) = arguments.when.at {
        let request =
            Request { at, words: arguments.words(), reason: arguments.reason.clone(), primary: Some(plan.from) };
        return schedule::add(&context, request, arguments.dry_run, arguments.yes);
    }
    let held = if arguments.dry_run {
        let (clone, to, seconds) = (&context.definition.clone, &plan.to, lifetime.as_secs());
        let like = format!("crm_resource -r {clone} --move --promoted --node {to} --lifetime PT{seconds}S");
        context.out.command("would: ", &like);
        None
    } else {
        if arguments.yes {
            plan.refuse_delays()?;
            course::begin_unasked()?;
        } else {
            let which = if plan.pause.is_empty() { "all" } else { "the direct" };
            course::begin(
                false,
                &format!("Disconnect {which} clients of {} and promote {}?", plan.from, plan.to),
                "yes",
            )?;
            context = Context::to_change(options)?;
            plan = plan.renewed(&context)?;
        }
        progress::carry_out(&context, &plan, arguments.reason.as_deref(), arguments.wait)?
    };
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
    plan.refuse_delays()?;
    plan.present(context);
    progress::carry_out(context, &plan, Some(reason), wait).map(|held| (plan.to, held))
}
