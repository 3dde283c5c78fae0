//! `--at` and `--cancel` of `switchover` and `restart`.
//!
//! The command is stored in the CIB, so every node can show and cancel it. A timer of systemd on this node waits, and
//! then runs what it still finds there.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::change::settled;
use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::invocation::Invocation;
use super::one_at_a_time;
use super::output::Tone;
use super::time;
use super::turn::Reach;
use crate::cluster::{Cluster, schedule};
use crate::policy::commands::schedule::{BEGUN, LATE, Scheduled};
use crate::survey::snapshot::Snapshot;
use crate::sys::{Deadline, Program, now};
use crate::types::{Moment, NodeName, span};

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct When {
    /// Schedule this for later: '2027-01-10 02:00', 'tomorrow 02:00' or 30min
    #[arg(long, value_name = "TIME", value_parser = time::later)]
    pub(super) at: Option<Moment>,
    /// Cancel all scheduled runs of this command, or only the run named by --at
    #[arg(long)]
    pub(super) cancel: bool,
}

impl When {
    /// The timetable can be changed while another command runs.
    pub(super) fn reach(&self) -> Reach {
        if self.cancel || self.at.is_some() { Reach::Nothing } else { Reach::Cluster }
    }
}

/// What is to be scheduled.
pub(super) struct Request {
    pub(super) at: Moment,
    pub(super) words: Vec<String>,
    pub(super) reason: Option<String>,
    /// The node that must then still be the primary.
    pub(super) primary: Option<NodeName>,
}

/// The timer comes first: without its entry it does nothing.
pub(super) fn add(context: &Context, request: Request, is_dry_run: bool, yes: bool) -> Outcome {
    let Request { at, mut words, reason, primary } = request;
    words.extend(context.invocation.ignored.words());
    context.invocation.ignored.forget_met();
    let node = context.snapshot.here.clone().filter(|_| Path::new("/run/systemd/system").is_dir());
    let node =
        node.ok_or_else(|| Exit::Refused.because("--at needs a node that runs systemd; use at(1) or cron instead"))?;
    let user = std::env::var("SUDO_USER").unwrap_or_else(|_| "root".to_owned());
    let entry = Scheduled { at, node, user, primary, command: words.join(" "), reason, outcome: None };
    let others = schedule::read(&context.snapshot.cib, &context.cluster);
    for text in others.iter().filter(|other| other.at != at).filter_map(|other| other.announcement(now().into())) {
        context.out.labelled(Tone::Warning, "warn  ", &format!("also scheduled: {text}"));
    }
    if let Some(other) = others.iter().find(|other| other.at == at && other.command != entry.command) {
        return Err(Exit::Refused.because(format!("{} is scheduled already; cancel that first", other.in_words())));
    }
    let is_new = !others.contains(&entry);
    let text = format!("{}, in {}", entry.in_words(), span(time_until(at)?));
    if is_dry_run {
        context.out.say(&format!("Would schedule {text}."));
        context.out.command("would: ", &format!("systemctl enable --now {}", timer(at)));
        context.out.command("would: ", &schedule::write_command(&context.cluster, &entry));
    } else {
        context.invocation.begin(yes, &format!("Schedule {text}?"), "yes")?;
        switch_timer("enable", at)?;
        let stored = time_until(at).and_then(|_| Ok(schedule::write(&context.cluster, &entry, context.deadline(5))?));
        stored.inspect_err(|_| drop(switch_timer("disable", at)))?;
        context.out.say(&format!("Scheduled {text}. {} must be in the cluster then.", entry.node));
    }
    context.json(
        "scheduled",
        json!({"scheduled": [as_json(&entry)], "dry_run": is_dry_run, "changed": is_new && !is_dry_run}),
    );
    Ok(Exit::Done)
}

fn time_until(at: Moment) -> Result<Duration, Error> {
    let time = Some(at.since(now().into())).filter(|time| (2..=366 * 86_400).contains(&time.as_secs()));
    time.ok_or_else(|| {
        Exit::Usage.because(format!("{} UTC has passed, or is over a year away; give another --at", at.plain()))
    })
}

/// A timer stays until its time, and then finds nothing to do. Another resource may be using it.
pub(super) fn cancel(invocation: &Invocation, verb: &str, at: Option<Moment>, is_dry_run: bool) -> Outcome {
    let context = Context::to_change(invocation)?;
    let (cib, mut entries) = (&context.snapshot.cib, schedule::read(&context.snapshot.cib, &context.cluster));
    entries.retain(|entry| entry.verb() == verb);
    let remaining: Vec<_> = entries.extract_if(.., |entry| at.is_some_and(|at| entry.at != at)).collect();
    for other in &remaining {
        context.out.labelled(Tone::Warning, "warn  ", &format!("still scheduled: {}", other.in_words()));
    }
    for entry in &entries {
        if is_dry_run {
            context.out.command("would: ", &schedule::remove_command(&context.cluster, entry));
            continue;
        }
        invocation.begin_unasked()?;
        schedule::remove(&context.cluster, entry, invocation.deadline(5))?;
        if context.snapshot.here.as_ref() == Some(&entry.node) && cib.resources().len() == 1 {
            let _ = switch_timer("disable", entry.at);
        }
        let but = if entry.outcome.as_deref() == Some(BEGUN) { "; it has begun, and is not stopped" } else { "" };
        context.out.say(&format!("Cancelled {}{but}.", entry.in_words()));
    }
    if entries.is_empty() {
        context.out.say(&format!("No {verb} is scheduled{}.", if at.is_some() { " for that time" } else { "" }));
    }
    let [cancelled, remaining] = [entries, remaining].map(|list| list.iter().map(as_json).collect::<Value>());
    context.json("scheduled", json!({"cancelled": cancelled, "scheduled": remaining, "dry_run": is_dry_run}));
    Ok(Exit::Done)
}

pub(super) fn as_json(entry: &Scheduled) -> Value {
    let Scheduled { at, node, user, command, reason, outcome, .. } = entry;
    json!({"at": at.to_string(), "command": command, "node": node.as_str(), "user": user, "reason": reason, "outcome": outcome})
}

fn timer(at: Moment) -> String {
    format!("pgbaton-scheduled@{}.timer", at.0)
}

fn switch_timer(verb: &str, at: Moment) -> Result<(), Error> {
    let systemctl = Program::new("systemctl").args([verb, "--now", "--no-reload", &timer(at)]);
    let done = systemctl.run(Deadline::after(Duration::from_secs(30)));
    done.map(drop).map_err(|error| Exit::Attention.because(error.to_string()))
}

/// Run what was scheduled for a time, as its timer does
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Seconds since 1970
    time: u64,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let at = Moment(arguments.time);
    if at > now().into() {
        return Err(Exit::Refused.because(format!("it is not {} UTC yet", at.plain())));
    }
    let _ = switch_timer("disable", at);
    let (Snapshot { cib, here, .. }, mut outcome) = (Snapshot::take(None, invocation.deadline(5))?, Ok(Exit::Done));
    for resource in cib.resources() {
        let mut entries = schedule::read(&cib, &Cluster::new(resource)).into_iter();
        if let Some(entry) = entries.find(|it| it.at == at && it.outcome.is_none() && here.as_ref() == Some(&it.node)) {
            let invocation = invocation.for_resource(resource);
            outcome = Context::to_change(&invocation).and_then(|context| carry_out(&context, &entry)).and(outcome);
        }
    }
    outcome
}

/// The entry stays until the command has succeeded, so that `status` tells of a failure.
fn carry_out(context: &Context, entry: &Scheduled) -> Outcome {
    let note = |outcome: &str| {
        let entry = Scheduled { outcome: Some(outcome.to_owned()), ..entry.clone() };
        schedule::write(&context.cluster, &entry, context.deadline(5))
    };
    note(BEGUN)?;
    if let Err(error) = in_awaited_turn(context, entry) {
        note(&error.message)?;
        return Err(error);
    }
    schedule::remove(&context.cluster, entry, context.deadline(5))?;
    Ok(Exit::Done)
}

fn in_awaited_turn(context: &Context, entry: &Scheduled) -> Result<(), Error> {
    let invocation = &context.invocation;
    invocation.needing_turn(Reach::Cluster, || invocation.await_turn(LATE).and_then(|()| execute(context, entry)))
}

fn execute(context: &Context, entry: &Scheduled) -> Result<(), Error> {
    let view = settled(context)?.glance()?;
    if let Some(why) = entry.objection(view.at, view.leader().map(|primary| &primary.name)) {
        return Err(Exit::Refused.because(format!("not run, because {why}")));
    }
    let mut command = Command::new("/proc/self/exe");
    command.args(["--json", "--resource", &context.definition.resource]).args(entry.command.split(' ')).arg("--yes");
    command.args(entry.reason.iter().map(|reason| format!("--reason={reason}"))).env("SUDO_USER", &entry.user);
    command.envs([one_at_a_time::lent_turn()]);
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|error| Exit::Attention.because(error.to_string()))?;
    let told: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let why = told["message"].as_str().or(told["warnings"][0].as_str()).unwrap_or("it was interrupted");
    if output.status.success() { Ok(()) } else { Err(Exit::Attention.because(why)) }
}
