//! `pgbaton restore`: takes the whole cluster back to a point in time, from a backup that is recovered on this node.
//!
//! The cluster's records change in one write. Before it, the restore can be cancelled; after it, only be finished.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use serde_json::json;

use super::change;
use super::context::Context;
use super::error::{Error, Exit, Outcome, refused};
use super::options::{Options, duration};
use super::output::{Tone, confirm, text};
use crate::cluster::{reserved, restore as in_cib, retry, site};
use crate::instance::Instance;
use crate::instance::files::{data_directory, promise};
use crate::instance::rejoin::restore::{self, Restore, State, Wish};
use crate::policy::findings::gate::Operation;
use crate::policy::overview::definition::{ACCEPTED_ON, RESTORED_ON};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::restore::{Target, expanded};
use crate::policy::sync::target;
use crate::types::{NodeName, Record, Recorded, Rejoin, Timeline, for_shell, stable_hash};

/// Take the whole cluster back to a point in time, from a backup
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton restore --time '2026-03-14 09:25:00+01'")]
pub struct Arguments {
    #[command(flatten)]
    step: Step,
    /// What restores the backup into %p, instead of clone_command
    #[allow(clippy::doc_markdown)]
    #[arg(long, conflicts_with_all = ["accept", "cancel"])]
    command: Option<String>,
    /// Recover along this timeline instead of the cluster's last
    #[arg(long, value_name = "ID", conflicts_with_all = ["accept", "cancel"])]
    timeline: Option<std::num::NonZeroU32>,
    /// How long Pacemaker may take to stop or start the servers
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    wait: Duration,
    /// Check, and outline the steps as ordinary commands
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Step {
    /// Stop the cluster, and recover to this time for inspection
    #[arg(long, value_name = "TIMESTAMP", value_parser = NonEmptyStringValueParser::new())]
    time: Option<String>,
    /// The same, to this WAL position
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    lsn: Option<String>,
    /// The same, to this restore point
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
    /// Start the cluster with the restored data
    #[arg(long)]
    accept: bool,
    /// Start the cluster with the old data
    #[arg(long)]
    cancel: bool,
}

/// The cluster and this node, as the command has found them.
struct Run<'a> {
    arguments: &'a Arguments,
    context: Context,
    overview: Overview,
    instance: Instance,
    node: NodeName,
    state: Option<State>,
}

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    let run = Run::look(options, arguments)?;
    let Step { time, lsn, name, accept, .. } = &arguments.step;
    let target = time.clone().map(Target::Time).or(lsn.clone().map(Target::Lsn)).or(name.clone().map(Target::Name));
    match target {
        Some(target) => run.recover(target),
        None if *accept => run.accept(),
        None => run.cancel(),
    }
}

fn is_disabled(context: &Context) -> bool {
    context.definition.meta.get("target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}

/// The highest timeline that any node is known to have created or reserved.
fn used_timeline(run: &Run<'_>) -> Result<Timeline, Error> {
    let durable = &run.overview.durable;
    let reserved = reserved::highest(&run.context.cluster, run.context.options.deadline(5))?;
    let left = durable.final_positions.iter().map(|(_, at, _)| at.timeline).max();
    let all = [reserved, left, durable.highest_timeline(), promise::promised_timeline(&run.instance)];
    Ok(all.into_iter().flatten().max().unwrap_or(Timeline(1)))
}

/// Refuses a target that the cluster has never reached, and warns of what the other nodes are in for.
fn compare_with_cluster(run: &Run<'_>, target: &Target) -> Result<(), Error> {
    let overview = run.context.overview(run.context.options.deadline(5))?;
    if let Some(last) = overview.durable.highest_timeline().filter(|last| run.timeline() > Some(last.0)) {
        return Err(refused(format!("the cluster's last timeline is {last}; correct --timeline")));
    }
    let end = overview.primary().and_then(|it| overview.server(&it.name)).map(|server| server.position.end);
    if let (Target::Lsn(lsn), Some(end), None) = (target, end, run.arguments.timeline) {
        if lsn.parse().ok() > Some(end) {
            return Err(refused(format!("the primary's WAL ends at {end}; correct --lsn")));
        }
    }
    let warn = |text: &str| run.context.out.labelled(Tone::Warning, "warn  ", text);
    if run.context.definition.parameters().rejoin() != Ok(Rejoin::Clone) {
        warn("without rejoin=clone, other nodes may need pgbaton reinit afterwards");
    }
    if let Some(last) = overview.durable.record.map(|record| record.primary).filter(|last| *last != run.node) {
        warn(&format!("only this node's old data is kept whole, and {last} may have more"));
    }
    Ok(())
}

impl<'a> Run<'a> {
    fn look(options: &Options, arguments: &'a Arguments) -> Result<Self, Error> {
        let context = Context::to_change(options)?;
        let instance = Instance::new(&context.definition.parameters(), &context.definition.resource);
        let node = context.snapshot.here.clone().ok_or_else(|| refused("Pacemaker does not tell this node's name"))?;
        let (overview, state) = (context.glance()?, restore::state(&instance).map_err(refused)?);
        Ok(Run { arguments, context, overview, instance, node, state })
    }

    fn again(&self) -> Result<Self, Error> {
        Self::look(&self.context.options, self.arguments)
    }

    /// The node for whose restore the cluster is stopped.
    fn holder(&self) -> Option<&str> {
        self.context.definition.meta.get(RESTORED_ON).map(String::as_str)
    }

    /// The cluster's record, if it is that of this node's restore.
    fn accepted(&self) -> Option<Record> {
        let own = self.state.as_ref()?.record.as_ref()?;
        self.overview.durable.record.clone().filter(|record| record.to_string() == *own)
    }

    /// The holder, if it has replaced the records. Unlike [`Self::accepted`], every node can tell.
    fn accepted_on(&self) -> Option<&str> {
        self.holder().filter(|node| self.context.definition.meta.get(ACCEPTED_ON).is_some_and(|it| it == node))
    }

    fn refuse_accepted(&self) -> Result<(), Error> {
        let is_accepted = self.accepted().is_some() || self.accepted_on() == Some(self.node.as_str());
        if is_accepted { Err(refused("the restore is accepted already; finish it with --accept")) } else { Ok(()) }
    }

    /// Another node that holds the cluster, and is not lost.
    fn rival(&self) -> Option<&str> {
        let is_present = |node| self.overview.status.member(node).is_some_and(|it| it.presence != Presence::Offline);
        self.holder().filter(|node| *node != self.node.as_str() && is_present(node))
    }

    fn check(&self) -> Result<(), Error> {
        if let Some(other) = self.rival() {
            return Err(refused(format!("a restore is unfinished on {other}; go on there, or cancel it")));
        }
        let site = site::read(&self.context.snapshot.cib, &self.context.definition);
        if site.ticket.is_some() && !site.has_ticket() {
            return Err(refused("this is a standby site; restore at the active one"));
        }
        self.context.permit(&self.overview, Operation::Restore(&self.node)).map_err(refused)
    }

    fn recover(&self, target: Target) -> Outcome {
        let (out, node, parameters) = (self.context.out, &self.node, self.context.definition.parameters());
        let command = self.arguments.command.as_ref().unwrap_or(&parameters.clone_command);
        if command.trim().is_empty() {
            return Err(refused("no command fetches a backup; set the parameter clone_command, or give --command"));
        }
        self.check().and_then(|()| self.refuse_accepted())?;
        restore::check(&self.instance, &target, command).map_err(refused)?;
        compare_with_cluster(self, &target)?;
        if self.arguments.dry_run {
            return Ok(self.show(&self.commands_to_recover(&target, command)));
        }
        let question = format!("Stop the database on all nodes, and recover a backup on {node} to {target}?");
        confirm(self.arguments.yes, &question, node.as_str())?;

        let now = self.stop_all()?;
        let wish =
            Wish { target, timeline: now.timeline(), used: used_timeline(&now)?.0, command: stable_hash(command) };
        let (system, say) = (now.overview.durable.record.as_ref().map(|it| it.system), |text: &str| out.step(text));
        let mut restore = Restore::open(&self.instance, Some(&wish), &say).map_err(|why| self.unfinished(why))?;
        self.again()?.refuse_accepted()?;
        restore.reach(wish, command, system, node).map_err(|why| self.unfinished(why))?;
        out.say("The server is read-only, on its local socket. Check the data; then give another target, or:");
        for step in ["accept", "cancel"] {
            out.command("  ", &format!("{} restore --{step}", self.context.program()));
        }
        Ok(self.done("recovered", Some(&restore.state)))
    }

    fn timeline(&self) -> Option<u32> {
        let last = self.overview.durable.record.as_ref().map(|record| record.history.last().timeline.0);
        self.arguments.timeline.map(u32::from).or(last)
    }

    fn accept(&self) -> Outcome {
        let (Context { out, cluster, options, .. }, node) = (&self.context, &self.node);
        self.check()?;
        if self.state.is_none() && self.accepted_on() == Some(node.as_str()) {
            return match self.arguments.dry_run {
                true => Ok(self.show(&[self.switch("enable", "start")])),
                false => self.start_all().map(|()| self.done("accepted", None)),
            };
        }
        let Some(state) = self.state.as_ref().filter(|state| state.has_reached_target()) else {
            return Err(refused("no restore waits at its target here; give one, or start the cluster with --cancel"));
        };
        self.refuse_if_it_ran()?;
        if self.arguments.dry_run {
            let mut commands = vec![self.pg_ctl("stop")];
            commands.extend(in_cib::as_commands(cluster, node, self.is_synchronous()));
            commands.push(self.switch("enable", "start"));
            return Ok(self.show(&commands));
        }
        let question = format!("Give up all that was written after {}, on all nodes?", state.wish.target);
        confirm(self.arguments.yes, &question, node.as_str())?;

        let say = |text: &str| out.step(text);
        let mut restore = Restore::open(&self.instance, None, &say).map_err(refused)?;
        if restore.state.wish != state.wish {
            return Err(refused("the target was changed meanwhile; check the data again"));
        }
        let now = self.again()?;
        now.refuse_if_it_ran()?;
        let record = now.accepted().map_or_else(|| now.commit(&mut restore), Ok).map_err(|why| self.unfinished(why))?;
        in_cib::sweep(cluster, options.deadline(10)).map_err(|why| self.unfinished(why))?;
        restore.finish(&record).map_err(|why| self.unfinished(why))?;
        if !restore::archive_new_timeline(&self.instance, &self.context.definition.resource) {
            out.labelled(Tone::Warning, "warn  ", "the new timeline is not archived yet; the primary tries again");
        }
        self.start_all()?;
        out.say("The other nodes follow by themselves; pgbaton status shows that. Take a new backup.");
        Ok(self.done("accepted", Some(state)))
    }

    /// Nobody has agreed to give up what was written since the cluster was let go.
    fn refuse_if_it_ran(&self) -> Result<(), Error> {
        match self.is_stopped() || self.accepted().is_some() {
            true => Ok(()),
            false => Err(refused("the cluster was started since this restore; cancel it, or give the target again")),
        }
    }

    /// Stops the server, and replaces the records.
    fn commit(&self, restore: &mut Restore<'_>) -> Result<Record, Error> {
        let (Context { out, cluster, options, .. }, durable) = (&self.context, &self.overview.durable);
        let record = restore.close(used_timeline(self)?, &self.node)?;
        let now = self.again()?;
        if !now.is_stopped() || now.overview.durable.record != durable.record {
            return Err(refused("the resource was started meanwhile"));
        }
        in_cib::replace_records(
            cluster,
            &now.context.snapshot.cib,
            &record,
            now.is_synchronous(),
            options.deadline(10),
        )?;
        let last = record.history.last();
        out.step(&format!("the records are replaced: timeline {} begins at {}", last.timeline, last.begin));
        Ok(record)
    }

    fn is_synchronous(&self) -> bool {
        target::Wish::is_on(&self.context.definition.parameters()) || self.overview.durable.claim != Recorded::Absent
    }

    fn cancel(&self) -> Outcome {
        let out = self.context.out;
        self.refuse_accepted()?;
        let other = self.holder().filter(|holder| *holder != self.node.as_str());
        // What is left of an earlier restore here says nothing about that of another node.
        let starts = other.is_none() || self.state.is_none();
        if let Some(other) = self.rival().filter(|_| starts) {
            return Err(refused(format!("the restore is on {other}; cancel it there")));
        }
        if let Some(lost) = self.accepted_on().filter(|_| starts) {
            return Err(refused(format!("the restore on {lost} is accepted; finish it there, or restore again here")));
        }
        if self.state.is_none() && self.holder().is_none() {
            out.say("no restore is unfinished");
            return Ok(self.done("none", None));
        }
        if self.arguments.dry_run {
            return Ok(self.show(&self.commands_to_cancel()));
        }
        confirm(self.arguments.yes, "Remove what was restored, and go on with the old data?", self.node.as_str())?;
        if self.again()?.state.is_some() {
            let restore = Restore::open(&self.instance, None, &|_| ()).map_err(refused)?;
            self.again()?.refuse_accepted()?;
            restore.cancel().map_err(|why| self.unfinished(why))?;
            out.step("the old data is in its place again");
        }
        if starts {
            self.start_all()?;
        }
        Ok(self.done("cancelled", None))
    }

    fn is_stopped(&self) -> bool {
        let is_down = self.overview.status.members.iter().all(|it| it.role.is_none() && it.doing.is_none());
        is_down && is_disabled(&self.context) && self.holder() == Some(self.node.as_str()) && self.check().is_ok()
    }

    /// Returns the cluster once no instance runs.
    fn stop_all(&self) -> Result<Self, Error> {
        let now = self.again()?;
        now.check()?;
        if !now.is_stopped() {
            self.context.out.step("having Pacemaker stop all instances");
        }
        in_cib::hold(&self.context.cluster, &self.node, self.context.options.deadline(10))?;
        let is_at_rest = || Ok(self.again()?.is_stopped() && change::settled(&self.context).is_ok());
        change::wait_for(self.arguments.wait, is_at_rest);
        let now = self.again().map_err(|why| self.unfinished(why))?;
        if now.is_stopped() {
            Ok(now)
        } else {
            Err(self.unfinished("not all instances have stopped; see pgbaton status"))
        }
    }

    /// Starts that have failed on the old data, or because of the restore, are tried again.
    fn start_all(&self) -> Result<(), Error> {
        let Context { out, cluster, options, .. } = &self.context;
        let members = self.again()?.overview.status.members;
        for member in members.iter().filter(|it| it.is_given_up && it.presence == Presence::Online) {
            retry::clean_up(cluster, &member.name, options.deadline(30))?;
        }
        in_cib::release(cluster, options.deadline(10))?;
        if is_disabled(&self.context.again()?) {
            out.command("The resource is disabled. To start it: ", &self.switch("enable", "start"));
            return Ok(());
        }
        out.step("having Pacemaker start the instances");
        let has_primary = || {
            let now = self.context.again()?.glance()?;
            let primary = now.status.promoted().filter(|it| it.doing.is_none());
            Ok(primary.inspect(|it| out.step(&format!("{} is the primary", it.name))).is_some())
        };
        match change::wait_for(self.arguments.wait, has_primary) {
            true => Ok(()),
            false => {
                Err(Exit::UnderWay.because("the restore has ended, but there is no primary yet; see pgbaton explain"))
            }
        }
    }

    fn unfinished(&self, why: impl std::fmt::Display) -> Error {
        let program = self.context.program();
        Exit::Attention
            .because(format!("{why}; the restore is unfinished: try again, or run {program} restore --cancel"))
    }

    fn done(&self, outcome: &str, state: Option<&State>) -> Exit {
        let kept = text(state.and_then(|state| state.kept.as_deref()).map(std::path::Path::display));
        self.context.json("restore", json!({"outcome": outcome, "kept": kept}));
        Exit::Done
    }

    fn show(&self, commands: &[String]) -> Exit {
        self.context.out.say("Nothing is changed. In outline, the command would do this:");
        commands.iter().for_each(|command| self.context.out.command("  ", command));
        self.context.json("restore", json!({"outcome": "dry-run", "commands": commands}));
        Exit::Done
    }

    fn switch(&self, pcs: &str, crm: &str) -> String {
        format!("pcs resource {pcs} {0}  # or: crm resource {crm} {0}", self.context.definition.clone)
    }

    fn pg_ctl(&self, verb: &str) -> String {
        format!("pg_ctl -D {} {verb}", for_shell(&self.context.definition.parameters().pgdata.to_string_lossy()))
    }

    fn commands_to_recover(&self, target: &Target, command: &str) -> Vec<String> {
        let [data, pgdata] = [self.instance.data_directory(), &self.context.definition.parameters().pgdata]
            .map(|path| for_shell(&path.to_string_lossy()));
        let options =
            target.options(self.timeline(), data_directory::major_version(&self.instance).unwrap_or_default());
        let options: Vec<_> = options.iter().map(|word| for_shell(word)).collect();
        vec![
            self.switch("disable", "stop"),
            format!("mv {data} {data}.kept-TIME"),
            expanded(command, self.instance.data_directory(), Some(target), crate::sys::now()),
            format!("touch {data}/recovery.signal"),
            format!("postgres -D {pgdata} {}", options.join(" ")),
            self.pg_ctl("promote"),
        ]
    }

    fn commands_to_cancel(&self) -> Vec<String> {
        let data = for_shell(&self.instance.data_directory().to_string_lossy());
        let kept = self.state.as_ref().and_then(|state| state.kept.as_ref()).filter(|kept| kept.is_dir());
        let back = |kept: &std::path::PathBuf| {
            [self.pg_ctl("stop"), format!("rm -r {data}"), format!("mv {} {data}", for_shell(&kept.to_string_lossy()))]
        };
        kept.into_iter().flat_map(back).chain([self.switch("enable", "start")]).collect()
    }
}
