//! `pgbaton drill`: has Pacemaker fence a node, and checks that this node and no other was reset, and that it returns.
//!
//! Beyond the switchover and the date, it changes nothing, so it may be killed at any time.

mod silence;
mod watch;

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::absence::{Examined, Handover, Resources};
use super::change;
use super::error::{Error, Exit, Outcome, refused};
use super::ignoring;
use super::options::duration;
use super::output::Tone;
use super::pgbouncer::plan::Pausing;
use crate::cluster::{drills, reports};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::policy::commands::absence::IfPrimary;
use crate::policy::commands::drill::{Situation, risks_of_failover};
use crate::sys::now;
use crate::types::{Moment, span};
use watch::{Mark, Times};

/// How long the switchover may take, and then the cluster to be well again, however short `--wait` is.
const SWITCHOVER: Duration = Duration::from_secs(120);
const MISWIRED: &str = "a device that is wired wrongly resets another machine, which may be the primary's or this one";

/// Test fencing: fence one node, and check that it alone is reset and that it returns
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton drill srv2")]
#[command(arg = ignoring::option())]
pub(super) struct Arguments {
    /// The node to fence, which must not be the local node
    node: String,
    /// Test a failover: fence the primary's node without a switchover first
    #[arg(long)]
    failover: bool,
    /// How long to wait for the node's return
    #[arg(long, value_name = "TIME", default_value = "15min", value_parser = duration)]
    wait: Duration,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || drill(invocation, arguments))
}

fn drill(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let (before, warnings) = check(invocation, arguments)?;
    let (context, node) = (&before.named.context, before.node());
    let (out, is_primary) = (context.out, before.is_primary());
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
        invocation.begin(arguments.yes, &format!("{plan}?"), node.as_str())?;
        let ready = get_ready(invocation, arguments, is_primary)?;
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

/// Returns the warnings too. A cluster with any issue would not show what the fencing has done.
fn check(invocation: &Invocation, arguments: &Arguments) -> Result<(Resources, Vec<String>), Error> {
    let resources = Resources::settled(invocation, &arguments.node)?;
    let situation = situation(&resources)?;
    situation.can_prove(&resources.named.member).map_err(refused)?;
    let mut warnings = vec![MISWIRED.to_owned()];
    for Examined { facts, findings, member, .. } in resources.all() {
        let resource = facts.resource();
        if let Some(issue) = findings.issues(facts).first() {
            return Err(refused(format!("{resource} is not well: {}; see pgbaton status", issue.finding.cause)));
        }
        if arguments.failover {
            let prefix = if resources.others.is_empty() { String::new() } else { format!("{resource}: ") };
            warnings.extend(risks_of_failover(&facts.overview, member).iter().map(|risk| format!("{prefix}{risk}")));
        }
    }
    warnings.extend(resources.permit(if arguments.failover { IfPrimary::FailOver } else { IfPrimary::SwitchOver })?);
    watch::address(&situation, resources.node())?;
    Ok((resources, warnings))
}

fn situation(resources: &Resources) -> Result<Situation, Error> {
    let Examined { context, facts, .. } = &resources.named;
    let boots = reports::read_boots(&context.cluster, context.deadline(5))?;
    Ok(Situation { overview: facts.overview.clone(), boots })
}

/// Checks again, since the answer to the question may have taken long, and moves the primary if that was announced.
fn get_ready(invocation: &Invocation, arguments: &Arguments, was_primary: bool) -> Result<Resources, Error> {
    let check = || check(invocation, arguments).map(|(resources, _)| resources);
    let ready = check()?;
    if ready.is_primary() != was_primary {
        return Err(refused("the primary has changed meanwhile; repeat the command"));
    }
    invocation.refuse_if_interrupted()?;
    if !was_primary || arguments.failover {
        return Ok(ready);
    }
    let reason = &format!("drill of {}", ready.node());
    let wait = SWITCHOVER.max(arguments.wait);
    let handover = Handover { to: None, reason, fate: "fenced", pausing: Pausing::Now, wait };
    handover.carry_out(&ready, check).map(|(moved, _)| moved)
}

/// A drill that fails takes the date of an earlier one away. One that was only not watched to its end does not.
fn fence(ready: &Resources, wait: Duration) -> Result<Times, Error> {
    let (context, situation, node) = (&ready.named.context, &situation(ready)?, ready.node());
    // After the situation is noted, in which the node still counts for commits.
    for Examined { context, facts, .. } in ready.all().filter(|it| !it.absence().is_primary()) {
        change::release_if_needed(context, &facts.overview, node, SWITCHOVER)?;
    }
    let outcome = watch::fence(context, situation, node, wait);
    let today = Moment::from(now()).plain();
    let noted = match &outcome {
        Ok(_) => drills::note(node, today.split(' ').next(), context.deadline(10)),
        Err(error) if error.exit == Exit::Attention => drills::note(node, None, context.deadline(10)),
        Err(_) => Ok(()),
    };
    if let Err(error) = noted {
        context.out.labelled(Tone::Warning, "warn  ", &format!("the result is not on record: {error}"));
    }
    outcome
}

fn report(ready: &Resources, times: &Times) {
    let out = ready.named.context.out;
    out.say(&format!("{} has passed the drill. From the order to fence it:", ready.node()));
    let row = |mark: &Mark| Some(vec![mark.title().to_owned(), span(times.of(*mark)?)]);
    out.table("  ", &["UNTIL", ">TIME"], &Mark::ALL.iter().filter_map(row).collect::<Vec<_>>());
}
