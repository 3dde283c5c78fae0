//! `pgbaton drill`: has Pacemaker fence a node, and checks that this node and no other was reset, and that it returns.
//!
//! Beyond the switchover and the date, it changes nothing, so it may be killed at any time.

mod silence;
mod watch;

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::context::{Context, named};
use super::course::{self, Repeated};
use super::error::{Error, Exit, Outcome, refused};
use super::options::{Options, duration};
use super::output::Tone;
use super::{change, explain, switchover};
use crate::cluster::{drills, reports};
use crate::policy::drill::{IfPrimary, Situation};
use crate::policy::findings::views::Findings;
use crate::policy::overview::pacemaker::Member;
use crate::sys::now;
use crate::types::{Moment, NodeName, span};
use watch::{Mark, Times};

/// How long the switchover may take, and then the cluster to be well again.
const SWITCHOVER: Duration = Duration::from_secs(120);
const MISWIRED: &str = "a device that is wired wrongly resets another machine, which may be the primary's or this one";

/// Prove that fencing resets a node and no other, and that the node returns
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton drill srv2")]
pub(super) struct Arguments {
    /// The node to fence; not this one
    node: String,
    /// Fence the primary's node as it is, without a switchover
    #[arg(long)]
    failover: bool,
    /// How long to wait for the node's return
    #[arg(long, value_name = "TIME", default_value = "15min", value_parser = duration)]
    wait: Duration,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
}

/// A cluster that can bear the drill.
struct Permitted {
    context: Context,
    situation: Situation,
    node: NodeName,
    warnings: Vec<String>,
}

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    course::take(options, Repeated::IsDone, || drill(options, arguments))
}

fn drill(options: &Options, arguments: &Arguments) -> Outcome {
    let Permitted { context, situation, node, warnings } = check(options, arguments)?;
    let (out, is_primary) = (context.out, situation.is_primary(&node));
    if arguments.failover && !is_primary {
        return Err(refused(format!("{node} is not the primary; leave out --failover")));
    }
    warnings.iter().for_each(|warning| out.labelled(Tone::Warning, "warn  ", warning));
    let plan = match is_primary {
        true if arguments.failover => format!("Reset {node}, which is the primary"),
        true => format!("Move the primary away from {node}, and reset that node"),
        false => format!("Reset {node}"),
    };
    let mut times = Times::default();
    if arguments.dry_run {
        out.labelled(Tone::Plain, "plan  ", &plan);
        out.command("would: ", &format!("stonith_admin --reboot {node}"));
    } else {
        course::begin(arguments.yes, &format!("{plan}?"), node.as_str())?;
        let ready = get_ready(options, arguments, is_primary)?;
        times = fence(&ready, arguments.wait)?;
        report(&ready, &times);
    }
    let seconds: Map<_, _> =
        Mark::ALL.iter().map(|mark| (mark.field().to_owned(), times.seconds(*mark).into())).collect();
    let (failover, dry_run, seconds) = (arguments.failover, arguments.dry_run, Value::Object(seconds));
    let object = json!({"node": node.as_str(), "failover": failover, "dry_run": dry_run, "warnings": warnings, "seconds": seconds});
    context.json("drill", object);
    Ok(Exit::Done)
}

/// Every resource loses the node, whichever is named.
fn check(options: &Options, arguments: &Arguments) -> Result<Permitted, Error> {
    let (context, situation, member) = examine(options, &arguments.node)?;
    let unless_failover = |otherwise| if arguments.failover { IfPrimary::FailOver } else { otherwise };
    situation.can_prove(&member).map_err(refused)?;
    let mut warnings = vec![MISWIRED.to_owned()];
    warnings.extend(situation.permit(&member, unless_failover(IfPrimary::SwitchOver)).map_err(refused)?);
    watch::address(&situation, &member.name)?;
    for other in context.snapshot.cib.resources().into_iter().filter(|id| *id != context.definition.resource) {
        let options = Options { resource: Some(other.to_owned()), ..options.clone() };
        let (_, situation, member) = examine(&options, &arguments.node)?;
        if member.role.is_some() {
            let theirs = situation.permit(&member, unless_failover(IfPrimary::Refuse)).map_err(refused)?;
            warnings.extend(theirs.iter().map(|warning| format!("{other}: {warning}")));
        }
    }
    Ok(Permitted { context, situation, node: member.name, warnings })
}

fn examine(options: &Options, node: &str) -> Result<(Context, Situation, Member), Error> {
    let context = change::settled(&Context::to_change(options)?)?;
    let facts = context.facts(options.deadline(10))?;
    let member = named(&facts.overview, node)?.clone();
    let situation = Situation {
        issue: Findings::of(&facts).issues(&facts).first().map(|found| found.finding.cause.clone()),
        boots: reports::read_boots(&context.cluster, options.deadline(5))?,
        can_be_spared: explain::leaves_a_primary(options, &member.name)?,
        overview: facts.overview,
    };
    Ok((context, situation, member))
}

/// Checks again, since the answer to the question may have taken long, and moves the primary if that was announced.
fn get_ready(options: &Options, arguments: &Arguments, was_primary: bool) -> Result<Permitted, Error> {
    let ready = check(options, arguments)?;
    let node = &ready.node;
    if ready.situation.is_primary(node) != was_primary {
        return Err(refused("the primary has changed meanwhile; repeat the command"));
    }
    course::refuse_if_interrupted()?;
    if !was_primary || arguments.failover {
        return Ok(ready);
    }
    let new = switchover::carry_out(&ready.context, None, &format!("drill of {node}"), SWITCHOVER)?;
    let mut last = Err(refused("the command was interrupted"));
    course::follow(SWITCHOVER, || {
        last = check(options, arguments);
        Ok(last.is_ok())
    });
    let why = match last {
        _ if course::is_interrupted() => "the command was interrupted".to_owned(),
        Ok(moved) if !moved.situation.is_primary(node) => return Ok(moved),
        Ok(_) => "the role has moved back".to_owned(),
        Err(error) => error.message,
    };
    Err(Exit::Attention.because(format!("{new} was promoted, but {node} was not fenced: {why}")))
}

/// A drill that fails takes the date of an earlier one away. One that was only not watched to its end does not.
fn fence(ready: &Permitted, wait: Duration) -> Result<Times, Error> {
    let Permitted { context, situation, node, .. } = ready;
    let outcome = watch::fence(context, situation, node, wait);
    let today = Moment::from(now()).plain();
    let noted = match &outcome {
        Ok(_) => drills::note(node, today.split(' ').next(), context.options.deadline(10)),
        Err(error) if error.exit == Exit::Attention => drills::note(node, None, context.options.deadline(10)),
        Err(_) => Ok(()),
    };
    if let Err(error) = noted {
        context.out.labelled(Tone::Warning, "warn  ", &format!("the result is not on record: {error}"));
    }
    outcome
}

fn report(ready: &Permitted, times: &Times) {
    let out = ready.context.out;
    out.say(&format!("{} has passed the drill. From the order to fence it:", ready.node));
    let row = |mark: &Mark| Some(vec![mark.title().to_owned(), span(times.of(*mark)?)]);
    out.table("  ", &["UNTIL", ">TIME"], &Mark::ALL.iter().filter_map(row).collect::<Vec<_>>());
}
