//! `pgbaton pause` and `pgbaton resume`: Pacemaker leaves the instances alone for a time.

use std::time::Duration;

use serde_json::json;

use super::change::settled;
use super::context::{Context, named};
use super::error::{Error, Exit, Outcome};
use super::ignoring;
use super::invocation::Invocation;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::options::duration;
use super::output::Tone;
use crate::cluster::{pause, scheduler, site};
use crate::policy::failover::outlook::{difference, unwatched_loss};
use crate::policy::overview::definition::Pause;
use crate::policy::overview::pacemaker::{Member, Planned, Presence, in_words};
use crate::policy::silence::Silence;
use crate::sys::now;
use crate::types::Role;

/// Longer than an action that was under way usually takes.
const WAIT: Duration = Duration::from_secs(60);

/// Enter maintenance mode for PostgreSQL: no monitoring and no failover
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton pause --for 30min --reason 'storage firmware'")]
pub struct PauseArguments {
    /// Resume automatically after this time [default: wait for pgbaton resume]
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    time: Option<Duration>,
    /// The reason, which pgbaton status shows
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// End a pause, so that Pacemaker manages PostgreSQL again
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton resume")]
#[command(arg = ignoring::option())]
pub struct ResumeArguments {
    /// Resume even if Pacemaker will then recover or move a resource
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn pause(invocation: &Invocation, arguments: &PauseArguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || begin_pause(invocation, arguments))
}

fn begin_pause(invocation: &Invocation, arguments: &PauseArguments) -> Outcome {
    let out = Context::to_change(invocation)?.out;
    let risk = "While paused, a server that dies is not recovered, and synchronous commits and failover slots wait for a \
                standby that you stop. If the primary's node leaves, no standby is promoted and the address stops. Do not stop \
                Pacemaker on a node, or refresh or clean up the resource; see pgbaton-operations(7).";
    out.labelled(Tone::Warning, "", risk);
    invocation.begin(arguments.yes, "Pause?", "yes")?;
    let context = settled(&Context::to_change(invocation)?)?;
    let reason = arguments.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    let wish = Pause { until: arguments.time.map(|it| (now() + it).into()), by: context.who() + &reason };
    let is_new = context.definition.pause.as_ref() != Some(&wish);
    if is_new {
        refuse_surprises(&context, &wish)?;
        pause::begin(&context.snapshot.cib, &context.definition, &wish, invocation.deadline(5))?;
        out.step("asked Pacemaker to cancel the monitors");
    }
    await_monitors(&context, false)?;
    out.step(&format!("paused {wish}"));
    context.json("pause", json!({"until": wish.until.map(|it| it.to_string()), "by": wish.by, "changed": is_new}));
    Ok(Exit::Done)
}

pub(super) fn resume(invocation: &Invocation, arguments: &ResumeArguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || end_pause(invocation, arguments))
}

fn end_pause(invocation: &Invocation, arguments: &ResumeArguments) -> Outcome {
    let context = Context::to_change(invocation)?;
    let was_paused = context.definition.pause.is_some();
    if was_paused {
        confirm_consequences(&context, arguments.yes)?;
        pause::end(&context.definition, invocation.deadline(5))?;
    }
    if context.again()?.glance()?.status.is_unmanaged {
        let program = context.program();
        return Err(Exit::Attention.because(format!("not paused any more, but still unmanaged; see {program} status")));
    }
    await_monitors(&context, true)?;
    context.out.step(if was_paused { "resumed: the monitors run again" } else { "there is no pause to end" });
    context.json("resume", json!({"was_paused": was_paused}));
    Ok(Exit::Done)
}

/// A pause in the middle of a failover would leave the database without a primary.
fn refuse_surprises(context: &Context, wish: &Pause) -> Result<(), Error> {
    let (cib, deadline) = (&context.snapshot.cib, context.deadline(10));
    let paused = pause::in_copy(cib, &context.definition, Some(wish));
    let steps = [context.plan_of(cib)?, context.plan_of(&paused)?].concat();
    let why = match steps.iter().find(|step| context.definition.concerns(&step.resource) && !step.is_blocked) {
        Some(step) => format!("Pacemaker is about to {step}; wait until it is done"),
        None if context.glance().is_ok_and(|seen| seen.leader().is_none() && !seen.status.is_unmanaged)
            && !lacks_ticket(context) =>
        {
            "there is no primary, and a pause would stop the election; see pgbaton explain".to_owned()
        }
        None if scheduler::status(&paused, &context.definition, deadline)?.is_unmanaged => return Ok(()),
        None => "a pause would have no effect; remove the resource's own meta attribute maintenance".to_owned(),
    };
    Err(Exit::Refused.because(format!("nothing was changed: {why}")))
}

/// Whatever was done by hand meanwhile, Pacemaker still goes by the roles that it saw last.
fn confirm_consequences(context: &Context, yes: bool) -> Result<(), Error> {
    let overview = context.overview(context.deadline(3))?;
    let mut news: Vec<_> = overview.status.members.iter().filter_map(|it| difference(&overview, it)).collect();
    news.extend(unwatched_loss(&overview));
    for (node, answer) in &overview.servers {
        if let Err(Silence::NotAsked(why)) = answer {
            news.push(format!("{node} was not checked: {why}"));
        }
    }
    let plan = context.plan_of(&pause::in_copy(&context.snapshot.cib, &context.definition, None))?;
    // A constraint that was added meanwhile may move a primary that is well.
    let is_well = |it: &&Member| !it.has_failed && overview.server(&it.name).is_some_and(|it| it.role == Role::Primary);
    if let Some(primary) = overview.leader().filter(is_well) {
        let moves = |it: &&Planned| it.promotes(&context.definition.resource) && it.node != primary.name.as_str();
        if let Some(next) = plan.iter().find(moves) {
            context.permit_successor(&named(&overview, &next.node)?.name, None)?;
        }
    }
    news.extend((!plan.is_empty()).then(|| format!("Pacemaker will {}", in_words(&plan))));
    news.iter().for_each(|line| context.out.labelled(Tone::Warning, "warn  ", line));
    context.invocation.begin(yes || news.is_empty(), "Resume?", "yes")
}

/// Waits until the monitors are cancelled, or run again, and there is a primary.
fn await_monitors(context: &Context, wanted: bool) -> Result<(), Error> {
    let mut awaited = Some("the cluster does not answer".to_owned());
    context.invocation.follow(WAIT, || {
        awaited = outstanding(&context.again()?, wanted)?;
        Ok(awaited.is_none())
    });
    let (done, program) = (if wanted { "resumed" } else { "paused" }, context.program());
    awaited.map_or(Ok(()), |what| Err(Exit::UnderWay.because(format!("{done}, but {what}; see {program} status"))))
}

fn outstanding(now: &Context, wanted: bool) -> Result<Option<String>, Error> {
    let is_late = |it: &&Member| {
        let is_monitored = pause::is_monitored(&now.snapshot.cib, &now.definition.resource, it.name.as_str());
        let runs = it.presence == Presence::Online && it.role.is_some() && !it.in_maintenance;
        runs && (is_monitored != wanted || it.doing.is_some())
    };
    let seen = now.glance()?;
    Ok(match seen.status.members.iter().find(is_late) {
        _ if seen.leader().is_none_or(|primary| primary.has_failed) && !lacks_ticket(now) => {
            Some("there is NO PRIMARY".to_owned())
        }
        late => late.map(|member| format!("that has not reached the monitor on {} yet", member.name)),
    })
}

/// A standby site is meant to have no primary.
fn lacks_ticket(context: &Context) -> bool {
    site::read(&context.snapshot.cib, &context.definition).lacks_ticket()
}
