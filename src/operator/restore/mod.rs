//! `pgbaton restore`: takes the whole cluster back to a point in time, from a backup that is recovered on this node.
//!
//! The cluster's records change in one write. Before it, the restore can be cancelled; after it, only be finished.

mod arguments;
mod checks;
mod outline;
mod run;

pub use arguments::Arguments;
use run::Run;

use super::context::Context;
use super::error::{Error, Exit, Outcome, refused, refused_unchanged};
use super::output::Tone;
use crate::cluster::{held, promotion_history};
use crate::instance::restore::ahead::{self, Fetched};
use crate::instance::restore::{self, Recovered, Restore, Sources, Wish};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::policy::restore::Target;
use crate::types::{Promotion, Record, Succession};

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || {
        let run = Run::look(invocation, arguments)?;
        match checks::target(&run)? {
            Some(target) => recover(&run, target),
            None if arguments.step.accept => accept(&run),
            None => cancel(&run),
        }
    })
}

fn recover(run: &Run<'_>, target: Target) -> Outcome {
    let (out, node, parameters) = (run.context.out, &run.node, run.context.definition.parameters());
    let command = run.arguments.command.as_ref().unwrap_or(&parameters.clone_command);
    if command.trim().is_empty() {
        return Err(refused("no command fetches a backup; set the parameter clone_command, or give --command"));
    }
    run.check().and_then(|()| run.refuse_accepted())?;
    if !run.arguments.dry_run {
        ahead::remove_leftovers(&run.instance).map_err(refused)?;
    }
    restore::check(&run.instance, &target, command).map_err(refused)?;
    checks::compare_with_cluster(run, &target)?;
    if run.arguments.dry_run {
        return Ok(outline::show(run, &outline::to_recover(run, &target, command)));
    }
    let question = format!("Stop the database on all nodes, and recover a backup on {node} to {target}?");
    run.context.invocation.begin(run.arguments.yes, &question, node.as_str())?;

    checks::make_reachable(run, &target);
    let (wish, say) = (run.wish(&target, command)?, |text: &str| out.step(text));
    let fetched = fetch_ahead(run, &wish, command)?;
    let now = run.stop_all()?;
    // A failover meanwhile only prolongs the history that the backup was chosen for.
    let wish = now.wish(&target, command)?;
    let mut restore = Restore::open(&run.instance, Some(&wish), &say).map_err(|why| run.unfinished(why))?;
    run.again()?.refuse_accepted()?;
    let sources = Sources { command, fetched, record: now.overview.records.record.as_ref() };
    let recovered = restore.reach(wish, sources, node).map_err(|why| run.unfinished(why))?;
    ahead::remove_leftovers(&run.instance).map_err(|why| run.unfinished(why))?;
    if let Recovered::Short { last_commit } = recovered {
        return Err(missed(run, &target, last_commit));
    }
    checks::warn_of_early_end(&now, &restore.state.wish);
    out.say("The server is read-only, on its local socket. Check the data; then give another target, or:");
    for step in ["accept", "cancel"] {
        out.command("  ", &format!("{} restore --{step}", run.context.program()));
    }
    Ok(run.done("recovered", Some(&restore.state)))
}

/// Has Pacemaker stop the instances as soon as the command writes files: what they commit from then on is given up.
fn fetch_ahead(run: &Run<'_>, wish: &Wish, command: &str) -> Result<Option<Fetched>, Error> {
    if !ahead::is_possible(&run.instance) {
        return Ok(None);
    }
    let mut is_held = run.holder().is_some();
    let mut hold = || {
        run.again().and_then(|now| now.hold()).map_err(|error| error.message)?;
        is_held = true;
        Ok(())
    };
    match ahead::fetch(&run.instance, wish, command, &|text| run.context.out.step(text), &mut hold) {
        Ok(fetched) => Ok(Some(fetched)),
        Err(why) if is_held => Err(run.unfinished(why)),
        Err(why) if run.context.invocation.is_interrupted() => Err(refused_unchanged(why)),
        Err(why) => Err(refused_unchanged(format!("{why}; check the target, or choose a backup with --command"))),
    }
}

fn missed(run: &Run<'_>, target: &Target, last_commit: Option<String>) -> Error {
    let last = last_commit
        .map_or("nothing was committed since the backup".to_owned(), |time| format!("the last commit is of {time}"));
    let (program, Arguments { timeline, command, .. }) = (run.context.program(), run.arguments);
    let timeline = timeline.map(|number| format!(" --timeline {number}")).unwrap_or_default();
    let command = if command.is_some() { ", with the same --command" } else { "" };
    Exit::Attention.because(format!(
        "the archive ends before {target}, and {last}; to go on with all of it: {program} restore --latest{timeline}{command}; or give \
         another target, or --cancel"
    ))
}

fn accept(run: &Run<'_>) -> Outcome {
    let (Context { out, cluster, invocation, .. }, node) = (&run.context, &run.node);
    run.check()?;
    if run.state.is_none() && run.accepted_on() == Some(node.as_str()) {
        return match run.arguments.dry_run {
            true => Ok(outline::show(run, &[outline::to_start(run)])),
            false => run
                .context
                .invocation
                .begin_unasked()
                .and_then(|()| run.start_all())
                .map(|()| run.done("accepted", None)),
        };
    }
    if let Some(Promotion { at, why, .. }) =
        just_accepted(run).filter(|_| run.state.is_none() && run.holder().is_none())
    {
        out.say(&format!("the restore {} was accepted at {} UTC", why.unwrap_or_default(), at.plain()));
        return Ok(run.done("none", None));
    }
    let Some(state) = run.state.as_ref().filter(|state| state.has_reached_target()) else {
        return Err(refused("no restore waits at its target here; give one, or start the cluster with --cancel"));
    };
    run.refuse_if_it_ran()?;
    if run.arguments.dry_run {
        return Ok(outline::show(run, &outline::to_accept(run)));
    }
    checks::warn_of_early_end(run, &state.wish);
    let question = format!("Give up all that was written after {}, on all nodes?", state.wish.target);
    run.context.invocation.begin(run.arguments.yes, &question, node.as_str())?;

    let say = |text: &str| out.step(text);
    let mut restore = Restore::open(&run.instance, None, &say).map_err(refused)?;
    if restore.state.wish != state.wish {
        return Err(refused("the target was changed meanwhile; check the data again"));
    }
    let now = run.again()?;
    now.refuse_if_it_ran()?;
    let record = now.accepted().map_or_else(|| now.commit(&mut restore), Ok).map_err(|why| run.unfinished(why))?;
    // What follows cannot be cancelled, and after a loss of power an older CIB would offer that.
    if !held::await_on_disk(&record.to_string()) {
        return Err(Exit::Attention.because("Pacemaker has not written the CIB to this node's disk; try again"));
    }
    held::sweep(cluster, invocation.deadline(10)).map_err(|why| run.unfinished(why))?;
    enter_in_history(run, &record, &state.wish.target);
    restore.finish(&record).map_err(|why| run.unfinished(why))?;
    if !restore::archive_new_timeline(&run.instance, &run.context.definition.resource) {
        out.labelled(Tone::Warning, "warn  ", "the new timeline is not archived yet; the primary tries again");
    }
    run.start_all()?;
    out.say("The other nodes follow by themselves; pgbaton status shows that. Take a new backup.");
    Ok(run.done("accepted", Some(state)))
}

/// The history's entry for a restore on this node that a repetition of `--accept` may mean. An older one must not pass
/// for a new restore that has failed.
fn just_accepted(run: &Run<'_>) -> Option<Promotion> {
    let Context { snapshot, cluster, .. } = &run.context;
    let history = promotion_history::parse(&snapshot.cib.property(&promotion_history::name(cluster))?).ok()?;
    let is_recent = |it: &Promotion| run.overview.at.since(it.at) < std::time::Duration::from_hours(1);
    history.entries.into_iter().take_while(is_recent).find(|it| it.node == run.node && it.is_restore())
}

/// Only people read that, so a failure does not hold up the restore.
fn enter_in_history(run: &Run<'_>, record: &Record, target: &Target) {
    let (Context { cluster, invocation, out, .. }, last) = (&run.context, record.history.last());
    let entry = Promotion {
        timeline: last.timeline,
        node: run.node.clone(),
        at: crate::sys::now().into(),
        how: Succession::ColdStart,
        fork: last.begin,
        previous: None,
        without: None,
        who: Some(run.context.who()),
        why: Some(format!("to {target}")),
    };
    let found = promotion_history::read(cluster, &run.node, &run.node, invocation.deadline(5));
    let written =
        found.and_then(|it| promotion_history::write_with_record(cluster, &it, &entry, record, invocation.deadline(5)));
    if let Err(error) = written {
        out.labelled(Tone::Warning, "warn  ", &format!("the restore is missing in the history: {error}"));
    }
}

fn cancel(run: &Run<'_>) -> Outcome {
    let out = run.context.out;
    run.refuse_accepted()?;
    let other = run.holder().filter(|holder| *holder != run.node.as_str());
    // What is left of an earlier restore here says nothing about that of another node.
    let starts = other.is_none() || run.state.is_none();
    if let Some(other) = run.rival().filter(|_| starts) {
        return Err(refused(format!("the restore is on {other}; cancel it there")));
    }
    if let Some(lost) = run.accepted_on().filter(|_| starts) {
        return Err(refused(format!("the restore on {lost} is accepted; finish it there, or restore again here")));
    }
    if run.state.is_none() && run.holder().is_none() {
        if !run.arguments.dry_run {
            ahead::remove_leftovers(&run.instance).map_err(refused)?;
        }
        out.say("no restore is unfinished");
        return Ok(run.done("none", None));
    }
    if run.arguments.dry_run {
        return Ok(outline::show(run, &outline::to_cancel(run)));
    }
    run.context.invocation.begin(
        run.arguments.yes,
        "Remove what was restored, and go on with the old data?",
        run.node.as_str(),
    )?;
    if run.again()?.state.is_some() {
        let restore = Restore::open(&run.instance, None, &|_| ()).map_err(refused)?;
        run.again()?.refuse_accepted()?;
        restore.cancel().map_err(|why| run.unfinished(why))?;
        out.step("the old data is in its place again");
    }
    // The old data needs nothing from there.
    if let Err(why) = ahead::remove_leftovers(&run.instance) {
        out.labelled(Tone::Warning, "warn  ", &format!("{why}; then cancel again, to remove what it has fetched"));
    }
    if starts {
        run.start_all()?;
    }
    Ok(run.done("cancelled", None))
}
