//! `pgbaton restart`: restarts servers one by one, in the order of [`crate::policy::change::restarts`].

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::change;
use super::context::{Context, named};
use super::error::{Error, Exit, Outcome, refused};
use super::ignoring;
use super::invocation::Invocation;
use super::invocation::wait_for;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::options::duration;
use super::output::Tone;
use super::pgbouncer::checkpoint;
use super::pgbouncer::hold::Hold;
use super::pgbouncer::plan::{PausePlan, Pausing, await_end_of_pause};
use super::schedule::{self, Request, When};
use super::switchover::carry_out;
use crate::policy::change::comeback::{self, Comeback};
use crate::policy::change::cure::{Cure, has_successor};
use crate::policy::change::restarts::{self, Manner, Running, Wish};
use crate::policy::findings::gate::{self, Operation};
use crate::policy::overview::facts::Overview;
use crate::policy::site::facts::follows_other_site;
use crate::types::{About, NodeName, Role, Task, listed, span};

/// A standby's monitor, which tells what is still pending, has run within this time.
const REPORTED: Duration = Duration::from_secs(15);

const WAIT: &str = "180s";

/// Rolling restart of PostgreSQL, with a switchover if that loses no data
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton restart --pending")]
#[command(arg = ignoring::option())]
pub struct Arguments {
    /// The nodes to restart [default: all nodes on which PostgreSQL runs]
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Restart only the servers on which a changed setting needs a restart
    #[arg(long)]
    pending: bool,
    /// Restart the primary where it is, without a switchover
    #[arg(long)]
    in_place: bool,
    /// Show the order of the restarts, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// How long the restart of each node may take
    #[arg(long, value_name = "TIME", default_value = WAIT, value_parser = duration)]
    wait: Duration,
    /// Do not pause PgBouncer
    #[arg(long)]
    no_pause: bool,
    #[command(flatten)]
    when: When,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

type Step = (NodeName, Manner);

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run_within(arguments.when.reach(), invocation, Repeated::IsDone, || restart(invocation, arguments))
}

fn restart(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if arguments.when.cancel && !arguments.nodes.is_empty() {
        return Err(Exit::Usage.because("--cancel takes no node; choose among the scheduled restarts with --at"));
    } else if arguments.when.cancel {
        return schedule::cancel(invocation, "restart", arguments.when.at, arguments.dry_run);
    }
    let context = Context::to_change(invocation)?;
    if !arguments.dry_run {
        await_end_of_pause(&context);
    }
    let context = change::settled(&context)?;
    let facts = context.facts_for_move(invocation.deadline(6))?;
    let (findings, before) = (context.judge(&facts), facts.overview);
    let mut steps = plan(&context, &before, arguments)?;
    if let Some((node, manner)) = steps.iter_mut().find(|(_, manner)| *manner == Manner::Switchover)
        && let Some(loss) = gate::loss_by_any_move(&findings, &before)
    {
        *manner = Manner::InPlace;
        context.out.labelled(Tone::Plain, "note  ", &format!("{node} stays the primary: {loss}"));
    }
    for (node, manner) in &steps {
        // The switchover's target is chosen later: the restarts before it may cure what speaks against one.
        let operation = if *manner == Manner::Switchover { Operation::HandOver } else { Operation::Restart(node) };
        gate::permit(&findings, &before, operation).map_err(refused)?;
    }
    let stops_primary = steps.iter().any(|(_, manner)| matches!(manner, Manner::Switchover | Manner::InPlace));
    let pausing = Pausing::of(arguments.no_pause || !stops_primary, arguments.when.at.is_some(), arguments.dry_run);
    let (pause, mut held) = (PausePlan::make(&context, &before, pausing)?, None);
    show(&context, &steps, arguments)?;
    pause.present(&context);
    if let Some(at) = arguments.when.at {
        let request = Request { at, words: arguments.words(), reason: None, primary: None };
        return schedule::add(&context, request, arguments.dry_run, arguments.yes);
    }
    if !arguments.dry_run && !steps.is_empty() {
        let direct = if pause.is_empty() { "" } else { "direct " };
        invocation.begin(
            arguments.yes,
            &format!("Each restart ends the {direct}connections to that server."),
            "yes",
        )?;
        for (done, step) in steps.iter().enumerate() {
            let taken = take(&context, &before, step, arguments.wait, pausing);
            held = held.or(taken.map_err(|error| stopped(&context, arguments, error, &steps, done))?);
        }
    }
    let left = if arguments.dry_run { Vec::new() } else { still_pending(&context, arguments, !steps.is_empty()) };
    left.iter().for_each(|line| context.out.labelled(Tone::Warning, "! ", line));
    if !left.is_empty() && !steps.is_empty() {
        change::cure_of_pending(&context).iter().flatten().for_each(|cure| change::print_cure(&context, cure));
    }
    let exit = if left.is_empty() { Exit::Done } else { Exit::Attention };
    let step = |(node, manner): &Step| json!({"node": node.as_str(), "how": how(*manner)});
    let steps: Value = steps.iter().map(step).collect();
    let object = json!({"steps": steps, "dry_run": arguments.dry_run, "warnings": left});
    context.json("restart", pause.added_to(object, held));
    Ok(exit)
}

impl Arguments {
    /// The command that does the same at once.
    fn words(&self) -> Vec<String> {
        let wait = format!("--wait={}s", self.wait.as_secs().max(1));
        let words = [
            (true, "restart"),
            (self.pending, "--pending"),
            (self.in_place, "--in-place"),
            (self.no_pause, "--no-pause"),
            (duration(WAIT) != Ok(self.wait), &wait),
        ];
        words
            .iter()
            .filter(|(is_given, _)| *is_given)
            .map(|(_, word)| (*word).to_owned())
            .chain(self.nodes.clone())
            .collect()
    }

    fn means(&self, node: &NodeName) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|name| name == node.as_str())
    }
}

fn look(context: &Context) -> Result<Overview, Error> {
    context.again()?.overview(context.deadline(5))
}

fn plan(context: &Context, overview: &Overview, arguments: &Arguments) -> Result<Vec<Step>, Error> {
    let (abouts, nothing) = (change::abouts(context)?, About::default());
    arguments.nodes.iter().try_for_each(|name| named(overview, name).map(drop))?;
    let (mut primary, mut standbys) = (None, Vec::new());
    for member in &overview.status.members {
        let node = &member.name;
        let running = Running { node, about: abouts.get(node).unwrap_or(&nothing), is_chosen: arguments.means(node) };
        if running.is_chosen && (member.role.is_some() || !arguments.nodes.is_empty()) {
            change::check_order(context, node, Task::Restart)?;
        }
        match member.role {
            Some(Role::Primary) => primary = Some(running),
            Some(Role::Standby) => standbys.push(running),
            None => {}
        }
    }
    let wish = Wish { only_pending: arguments.pending, in_place: arguments.in_place };
    let steps = restarts::plan(primary, &standbys, wish).map_err(|why| match change::cure_of_pending(context) {
        Ok(Some(cure @ Cure::Share { .. })) => refused(format!("{why}: {}", cure.command(&context.program()))),
        _ => refused(why),
    })?;
    if !has_successor(&overview.status.members) && steps.iter().any(|(_, manner)| *manner == Manner::Switchover) {
        return Err(Exit::Refused.because("no standby runs that could take over; start one, or add --in-place"));
    }
    Ok(steps)
}

fn how(manner: Manner) -> &'static str {
    match manner {
        Manner::Standby | Manner::StandbyAfterPrimary => "as a standby",
        Manner::Switchover => "by a switchover",
        Manner::InPlace => "in place",
    }
}

fn show(context: &Context, steps: &[Step], arguments: &Arguments) -> Result<(), Error> {
    for (number, (node, manner)) in (1..).zip(steps) {
        let cost = if *manner == Manner::InPlace { ": no node takes writes meanwhile" } else { "" };
        context.out.say(&format!("{number}. restart {node} {}{cost}", how(*manner)));
    }
    if steps.iter().any(|(_, manner)| *manner == Manner::InPlace) {
        change::warn_of_dependents(context);
    }
    if !steps.is_empty() {
        return Ok(());
    }
    match change::cure_of_pending(context)? {
        None => context.out.say("There is nothing to restart."),
        Some(cure) => {
            let these = if arguments.nodes.is_empty() { "" } else { " of these nodes" };
            context.out.say(&format!("Settings are pending, but a restart{these} would put none into effect."));
            change::print_cure(context, &cure);
        }
    }
    Ok(())
}

/// Returns how long the clients of PgBouncer were held.
fn take(
    context: &Context,
    before: &Overview,
    (node, manner): &Step,
    wait: Duration,
    pausing: Pausing,
) -> Result<Option<Duration>, Error> {
    if context.invocation.is_interrupted() {
        return Err(refused("the command was interrupted"));
    }
    look_as(context, before)?;
    if *manner == Manner::StandbyAfterPrimary {
        await_return(context, before, node, wait)?;
    }
    context.out.step(&format!("restarting {node} {}", how(*manner)));
    let held = match manner {
        Manner::Standby | Manner::StandbyAfterPrimary => {
            change::release_if_needed(context, &look_as(context, before)?, node, wait)?;
            change::order(context, node, Task::Restart, wait)?;
            await_return(context, before, node, wait)?;
            None
        }
        Manner::InPlace => in_place(context, before, node, wait, pausing)?,
        Manner::Switchover => carry_out(&change::settled(context)?, None, "restart", wait, pausing)?.1,
    };
    context.out.step(&format!("{node} is back"));
    Ok(held)
}

fn in_place(
    context: &Context,
    before: &Overview,
    node: &NodeName,
    wait: Duration,
    pausing: Pausing,
) -> Result<Option<Duration>, Error> {
    let mut hold = None;
    if pausing != Pausing::No && context.definition.parameters().has_pgbouncer() {
        checkpoint::request(context, node, wait)?;
        // Now, so that the clients are not held meanwhile.
        let context = change::prepare_order(context, node, &Task::RestartInPlace)?;
        let pause = PausePlan::make(&context, before, pausing)?;
        hold = Hold::begin(&context, &pause)?;
    }
    if let Err(error) = change::order(context, node, Task::RestartInPlace, wait) {
        return Err(Hold::give_up(hold, error));
    }
    hold.map(Hold::release).transpose().map_err(|why| Exit::Attention.because(format!("{node} is back, but {why}")))
}

/// A new look, unless the primary is not the one that the plan was made for.
fn look_as(context: &Context, before: &Overview) -> Result<Overview, Error> {
    let now = look(context)?;
    let is_same = now.leader().map(|it| &it.name) == before.leader().map(|it| &it.name);
    is_same.then_some(now).ok_or_else(|| Exit::Refused.because("the primary has changed or failed meanwhile"))
}

/// Waits until a standby is back, for as long as it can come.
fn await_return(context: &Context, before: &Overview, node: &NodeName, wait: Duration) -> Result<(), Error> {
    let other_site = follows_other_site(before).then(NodeName::other_site);
    let Some(primary) = before.leader().map(|primary| &primary.name).or(other_site.as_ref()) else { return Ok(()) };
    let began = Instant::now();
    let first = look_as(context, before).map_err(|error| Exit::Attention.because(error.message))?;
    let end = first.server(primary).map(|server| server.position.end);
    let (mut found, mut hindrance) = (Comeback::Awaited("could not be seen"), None);
    context.invocation.follow(wait, || {
        let now = look(context)?;
        (found, hindrance) = (comeback::of(before, &now, node, end), context.findings(&now).hindrance(node));
        Ok(hindrance.is_some() || !matches!(found, Comeback::Awaited(_)))
    });
    match found {
        Comeback::Done => Ok(()),
        Comeback::Awaited(lack) => Err(match hindrance {
            Some(why) => Exit::Attention.because(format!("{node} {lack}: {why}")),
            None => Exit::UnderWay.because(format!("{node} {lack} after {}", span(began.elapsed()))),
        }),
        Comeback::Prevented(why) => Err(Exit::Attention.because(format!("{node} {why}"))),
    }
}

/// The error of one step, with what remains and the command that goes on.
fn stopped(context: &Context, arguments: &Arguments, error: Error, steps: &[Step], done: usize) -> Error {
    let remaining = listed(steps[done..].iter().map(|(node, _)| node).collect::<BTreeSet<_>>(), " ");
    let options =
        [(arguments.pending, " --pending"), (arguments.in_place, " --in-place"), (arguments.no_pause, " --no-pause")];
    let options: String = options.iter().filter(|(is_given, _)| *is_given).map(|(_, option)| *option).collect();
    // "Refused" promises that nothing was changed.
    let exit = if error.exit == Exit::Refused && done > 0 { Exit::Attention } else { error.exit };
    let (all, program) = (steps.len(), context.program());
    exit.because(format!(
        "{error}; stopped after {done} of {all} restarts; to go on: {program} restart{options} {remaining}"
    ))
}

/// What `--pending` could not put into effect.
fn still_pending(context: &Context, arguments: &Arguments, has_restarted: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let mut has_told = false;
    wait_for(if has_restarted { REPORTED } else { Duration::ZERO }, || {
        let (status, abouts) = (context.again()?.glance()?.status, change::abouts(context)?);
        lines.clear();
        for member in
            status.members.iter().filter(|it| arguments.pending && it.role.is_some() && arguments.means(&it.name))
        {
            for pending in abouts.get(&member.name).iter().flat_map(|about| &about.pending) {
                let (name, node) = (&pending.name, &member.name);
                lines.push(match pending.values {
                    Some((now, next)) if next < now => {
                        format!("{name} stays {now} on {node} until it has replayed a lower value of the primary")
                    }
                    _ => format!("{name} still waits for a restart on {node}"),
                });
            }
        }
        if has_restarted && !lines.is_empty() && !has_told {
            context.out.step("waiting for the nodes to report their settings");
            has_told = true;
        }
        Ok(lines.is_empty())
    });
    lines
}
