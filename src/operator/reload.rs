//! `pgbaton reload`: has the servers read their configuration files and certificates again, one by one.

use serde_json::{Value, json};

use super::change;
use super::context::{Context, named};
use super::error::{Error, Exit, Outcome, refused};
use super::invocation::Invocation;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::output::Tone;
use crate::policy::overview::pacemaker::Member;
use crate::types::{Role, Task};

/// Reload PostgreSQL's configuration files and certificates
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton reload")]
pub(super) struct Arguments {
    /// The nodes to reload [default: all nodes on which PostgreSQL runs]
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    /// Show which nodes would be reloaded, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation, even if Pacemaker may restart other resources
    #[arg(short, long)]
    yes: bool,
}

/// What became of one node.
enum Step {
    Reloaded,
    /// In a dry run.
    Planned,
    /// No server runs there, and the node was not named.
    Stopped,
    /// The reload of an earlier node has failed.
    Skipped,
    NotReloaded(Error),
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::RunsAgain, || reload_all(invocation, arguments))
}

fn reload_all(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let context = change::settled(&Context::to_change(invocation)?)?;
    let overview = context.glance()?;
    for name in &arguments.nodes {
        named(&overview, name)?;
    }
    let is_named = |member: &Member| arguments.nodes.iter().any(|name| name == member.name.as_str());
    let mut members: Vec<_> = overview.status.members.iter().collect();
    members.retain(|member| arguments.nodes.is_empty() || is_named(member));
    // The primary comes last, so that a standby's failure spares it.
    members.sort_by_key(|member| member.role == Some(Role::Primary));
    if members.iter().all(|member| member.role.is_none()) && arguments.nodes.is_empty() {
        return Err(refused(format!("no instance runs; {} status says why", context.program())));
    }
    let has_primary = members.iter().any(|member| member.role == Some(Role::Primary));
    let may_restart_others = has_primary && change::warn_of_dependents(&context);
    if !arguments.dry_run {
        invocation.begin(arguments.yes || !may_restart_others, "The primary will be promoted again.", "yes")?;
    }

    if !context.definition.parameters().hba.is_empty() {
        let edit = format!("{} hba edit", context.program());
        context.out.say(&format!("pg_hba.conf is shared, so a change by hand is undone; use {edit}"));
    }
    let (mut steps, mut objects) = (Vec::new(), Vec::new());
    for member in members {
        // What has harmed one server, such as a rule that shuts the agent out, would harm the next.
        let has_failed = steps.iter().any(|step| matches!(step, Step::NotReloaded(it) if it.exit != Exit::Refused));
        let step =
            if has_failed { Step::Skipped } else { reload(&context, member, is_named(member), arguments.dry_run) };
        objects.push(show(&context, member, &step));
        steps.push(step);
    }
    if steps.iter().any(|step| matches!(step, Step::Reloaded)) {
        change::cure_of_pending(&context).iter().flatten().for_each(|cure| change::print_cure(&context, cure));
    }
    context.json("reload", json!({"nodes": objects, "dry_run": arguments.dry_run}));
    Ok(exit_code(&steps))
}

fn reload(context: &Context, member: &Member, is_named: bool, is_dry_run: bool) -> Step {
    let has_no_server = member.role.is_none() || member.instance_state().is_some_and(|it| it.may_have_no_server());
    if has_no_server && !is_named {
        return Step::Stopped;
    }
    let done = if is_dry_run {
        change::check_order(context, &member.name, Task::Reload).map(|()| Step::Planned)
    } else {
        change::order(context, &member.name, Task::Reload, change::ANSWERS).map(|()| Step::Reloaded)
    };
    done.unwrap_or_else(Step::NotReloaded)
}

/// Prints a node's line, and returns its object.
fn show(context: &Context, member: &Member, step: &Step) -> Value {
    let node = &member.name;
    let (state, words) = match step {
        Step::Reloaded => ("reloaded", "reloaded"),
        Step::Planned => ("planned", "would check its files, and reload"),
        Step::Stopped => ("stopped", "no server runs; its next start reads the files"),
        Step::Skipped => ("skipped", "not asked after that failure"),
        Step::NotReloaded(error) if error.exit == Exit::Refused => ("refused", error.message.as_str()),
        Step::NotReloaded(error) if error.exit == Exit::Attention => ("failed", error.message.as_str()),
        Step::NotReloaded(error) => ("unconfirmed", error.message.as_str()),
    };
    if !matches!(step, Step::NotReloaded(_)) {
        context.out.labelled(Tone::Plain, &format!("{node}: "), words);
        return json!({"node": node.as_str(), "state": state, "reason": null});
    }
    context.out.labelled(Tone::Warning, "! ", words);
    json!({"node": node.as_str(), "state": state, "reason": words})
}

fn exit_code(steps: &[Step]) -> Exit {
    let has_reloaded = steps.iter().any(|step| matches!(step, Step::Reloaded));
    let mut exit = Exit::Done;
    for step in steps {
        let Step::NotReloaded(error) = step else { continue };
        if error.exit != Exit::Refused {
            return error.exit;
        }
        // "Refused" promises that nothing was changed.
        exit = if has_reloaded { Exit::Attention } else { Exit::Refused };
    }
    exit
}
