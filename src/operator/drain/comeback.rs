//! `pgbaton node return`: ends a drain, and waits until the next node may go. The primary stays where it is.

use std::time::Duration;

use serde_json::json;

use super::{cautions, clients};
use crate::cluster::{drain, pause};
use crate::operator::absence::{Examined, Resources};
use crate::operator::error::{Error, Exit, Outcome, refused};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::operator::options::duration;
use crate::operator::output::Tone;
use crate::policy::findings::gate::{self, Operation};
use crate::policy::overview::pacemaker::Presence;
use crate::sys::Deadline;

/// Put a drained node back into service, and wait until it is ready for a failover
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton node return srv2")]
pub(in crate::operator) struct Arguments {
    /// The drained node, which may be the local node
    node: String,
    /// How long the node may take to join the cluster and catch up
    #[arg(long, value_name = "TIME", default_value = "15min", value_parser = duration)]
    wait: Duration,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// A repetition has `changed` to tell.
pub(in crate::operator) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::RunsAgain, || come_back(invocation, arguments))
}

fn come_back(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let before = check(invocation, arguments)?;
    let (context, node) = (&before.named.context, before.node());
    let is_due = is_drained(&before);
    let plan = if is_due { format!("end the drain of {node}, and") } else { format!("{node} is not drained; only") };
    context.out.labelled(Tone::Plain, "plan  ", &format!("{plan} wait until it streams and could take over"));
    let mut warnings = Vec::new();
    if !arguments.dry_run {
        invocation.begin(arguments.yes || !is_due, &format!("Return {node}?"), "yes")?;
        let end = Deadline::after(arguments.wait);
        // Standby mode lasts until the node is there, since it may boot once more on the way.
        if before.named.member.presence != Presence::Online {
            invocation.give_up_turn();
            await_until(invocation, arguments, end, |now| {
                (now.named.member.presence != Presence::Online).then(|| format!("{node} is not in the cluster"))
            })?;
            invocation.take_turn()?;
        }
        end_drain(&check(invocation, arguments)?)?;
        // The node may need another command, such as `reinit`, to catch up.
        invocation.give_up_turn();
        let after = await_until(invocation, arguments, end, |now| now.all().find_map(lack))?;
        context.out.step(&format!("{node} is back in service"));
        warnings = cautions(&after);
        warnings.iter().for_each(|warning| context.out.labelled(Tone::Warning, "warn  ", warning));
    }
    let object = json!({"node": node.as_str(), "changed": is_due, "dry_run": arguments.dry_run, "warnings": warnings});
    context.json("node-return", object);
    Ok(Exit::Done)
}

fn check(invocation: &Invocation, arguments: &Arguments) -> Result<Resources, Error> {
    let resources = Resources::look(invocation, &arguments.node)?;
    let Examined { facts, findings, .. } = &resources.named;
    gate::permit(findings, &facts.overview, Operation::Return(resources.node())).map_err(refused)?;
    Ok(resources)
}

fn is_drained(resources: &Resources) -> bool {
    resources.named.facts.is_drained(resources.node())
}

/// The record goes last: without it, a repetition would take the standby mode for somebody else's.
fn end_drain(resources: &Resources) -> Result<(), Error> {
    let (Examined { context, member, .. }, node) = (&resources.named, resources.node());
    if !is_drained(resources) {
        return Ok(());
    }
    context.invocation.refuse_if_interrupted()?;
    if member.in_standby_mode {
        drain::set_standby_mode(node, false, context.deadline(10))?;
    } else {
        clients::let_in(resources);
    }
    drain::remove(node, context.deadline(10))?;
    context.out.step(&format!("ended the drain of {node}"));
    Ok(())
}

/// The first monitor publishes the node's warnings, and the versions of its locales.
fn lack(examined: &Examined) -> Option<String> {
    let Examined { context, facts, member, .. } = examined;
    let node = &member.name;
    if let Some(lack) = examined.absence().lack() {
        return Some(lack);
    }
    let is_due = member.role.is_some() && facts.overview.definition.monitors().any(|op| op.role == member.role);
    if is_due && !pause::is_monitored(&context.snapshot.cib, facts.resource(), node.as_str()) {
        return Some(format!("the first monitor on {node} has not ended"));
    }
    None
}

/// Waits until `lack` has nothing to tell, and returns that look. Prints what it tells, unless only a number is new.
fn await_until(
    invocation: &Invocation,
    arguments: &Arguments,
    end: Deadline,
    lack: impl Fn(&Resources) -> Option<String>,
) -> Result<Resources, Error> {
    let (mut reached, mut last, mut told) = (None, "the cluster does not answer".to_owned(), Vec::new());
    let mut hindrance = None;
    invocation.follow(end.remaining(), || {
        let now = Resources::look(invocation, &arguments.node)?;
        let Some(why) = lack(&now) else {
            reached = Some(now);
            return Ok(true);
        };
        // Standby mode lasts while the node is awaited.
        let is_there = now.named.member.presence == Presence::Online;
        hindrance = now.all().find_map(|it| it.findings.hindrance(now.node())).filter(|_| is_there);
        let kind = why.replace(|c: char| c.is_ascii_digit() || c == '.', "");
        if !told.contains(&kind) {
            now.named.context.out.step(&format!("waiting: {why}"));
            told.push(kind);
        }
        last = why;
        Ok(hindrance.is_some())
    });
    if let (None, Some(why)) = (&reached, hindrance) {
        return Err(Exit::Attention.because(format!("{why}; see pgbaton status, and repeat the command")));
    }
    reached.ok_or_else(|| Exit::UnderWay.because(format!("{last}; see pgbaton status, and repeat the command")))
}
