//! `pgbaton reinit`: has a standby's data replaced by a new copy, and follows that until the standby streams.
//!
//! The node's own agent does the work, so ending this command does not end the clone. An order that no agent has taken
//! lapses after a minute.

use std::time::{Duration, Instant};

use serde_json::json;

use super::change::{self, accept, last_reply};
use super::context::{Context, named};
use super::error::{Error, Exit, Outcome, refused};
use super::invocation::Invocation;
use super::invocation::wait_for;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::options::duration;
use super::output::Tone;
use crate::cluster::reason_kinds;
use crate::cluster::{reports, retry, state};
use crate::policy::change::orders::VALID_FOR;
use crate::policy::commands::own_commits::OwnCommits;
use crate::policy::commands::reinit::{Permit, is_steady, judge};
use crate::policy::condition::BEING_CLONED;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Planned};
use crate::policy::rejoin::discard::Disposal;
use crate::policy::rejoin::reported_wal::ReportedWal;
use crate::sys::{Deadline, Pace, now};
use crate::types::ReasonKind;
use crate::types::{NodeName, Order, Reply, Task, span};

/// How long a node may take to reply.
const REPLY: Duration = Duration::from_secs(VALID_FOR);

/// After how long an unchanged state is printed again. A clone from a backup tells no progress.
const REMINDER: Duration = Duration::from_secs(10);

/// Re-clone a standby from a new base backup; its old data directory is saved
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton reinit srv3")]
pub struct Arguments {
    /// The node of the standby to re-clone
    node: String,
    /// Take the base backup from this standby instead of the primary
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Delete the old data instead of saving it, for a full disk or a mount point
    #[arg(long, conflicts_with = "from")]
    discard: bool,
    /// How long to wait; the re-clone continues after that time
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    wait: Duration,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// A clone that was found safe to ask for.
struct Plan {
    context: Context,
    target: Member,
    from: Option<NodeName>,
    permit: Permit,
    /// What goes with the old data, if that is discarded.
    loss: Option<OwnCommits>,
}

/// Plans, asks, plans again, gives the order, and follows the clone.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || reinit(invocation, arguments))
}

fn reinit(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let context = Context::to_change(invocation)?;
    let seen = context.glance()?;
    let target = named(&seen, &arguments.node)?;
    if target.instance_state().is_some_and(|state| state.is_cloning()) {
        if arguments.from.is_some() {
            return Err(refused(format!("{} is being cloned already; leave out --from to follow that", target.name)));
        }
        if arguments.discard {
            context.out.labelled(Tone::Warning, "warn  ", "--discard has no effect on a clone that has begun");
        }
        invocation.begin_unasked()?;
        context.out.step(&format!("{} is being cloned already; following that", target.name));
        return follow_to_end(&context, &target.name, None, arguments);
    }
    let first = plan(invocation, arguments)?;
    let (out, node) = (first.context.out, &first.target.name);
    first.permit.warnings.iter().for_each(|warning| out.labelled(Tone::Warning, "warn  ", warning));
    if first.permit.needs_release {
        change::warn_of_dependents(&first.context);
    }
    let question = match first.loss {
        Some(loss) => {
            let (tone, label) = if loss == OwnCommits::None { (Tone::Plain, "") } else { (Tone::Warning, "warn  ") };
            out.labelled(tone, label, &loss.in_words(node, first.source()));
            format!("Delete the data of {node} for good, and copy that of {}?", first.source())
        }
        None => format!("Move the data directory of {node} aside, and copy that of {}?", first.source()),
    };
    invocation.begin(arguments.yes, &question, node.as_str())?;

    if is_steady(&first.target) {
        change::settled(&first.context)?;
    }
    let plan = plan(invocation, arguments)?;
    if !first.permit.covers(&plan.permit) || plan.loss != first.loss {
        return Err(Exit::Refused.because("the primary or the standbys have changed meanwhile; run the command again"));
    }
    invocation.refuse_if_interrupted()?;
    if plan.permit.needs_release {
        plan.release()?;
    }
    out.step(&format!("asking {node} to clone {}", plan.source()));
    plan.give_order().map_err(|error| plan.after_release(error))?;
    follow_to_end(&plan.context, node, Some(plan.source().as_str()), arguments)
}

fn follow_to_end(context: &Context, node: &NodeName, source: Option<&str>, arguments: &Arguments) -> Outcome {
    // A clone may take hours, and the node's state tells other commands of it.
    context.invocation.give_up_turn();
    follow(context, node, Deadline::after(arguments.wait))?;
    let has_discarded = arguments.discard && source.is_some();
    if has_discarded {
        context.out.step(&format!("{node} streams"));
    } else {
        context.out.step(&format!("{node} streams. To see its saved data: {} kept list", context.program()));
    }
    context.json("reinit", json!({"node": node.as_str(), "from": source}));
    Ok(Exit::Done)
}

fn plan(invocation: &Invocation, arguments: &Arguments) -> Result<Plan, Error> {
    let context = Context::to_change(invocation)?;
    let overview = context.overview(invocation.deadline(5))?;
    let target = named(&overview, &arguments.node)?.clone();
    let from = arguments.from.as_deref().map(|name| named(&overview, name)).transpose()?.map(|it| it.name.clone());
    let disposal = if arguments.discard { Disposal::Discard } else { Disposal::KeepAside };
    let permit = judge(&overview, &context.findings(&overview), &target, disposal).map_err(refused)?;
    let own_commits = || OwnCommits::of(&overview, &target, reported_wal(&context, &overview, &target));
    let loss = arguments.discard.then(own_commits);
    if permit.needs_release && from.as_ref().is_some_and(|from| *from != permit.primary) {
        return Err(Exit::Refused.because("commits are synchronous, so only the primary is copied; leave out --from"));
    }
    Ok(Plan { context, target, from, permit, loss })
}

/// Reads the reason that the node has published for its present state, or those of its failures if it is down.
fn reported_wal(context: &Context, overview: &Overview, member: &Member) -> ReportedWal {
    let (cluster, cib, node) = (&context.cluster, &context.snapshot.cib, member.name.as_str());
    if member.role.is_none() {
        let mut failures = reason_kinds::of_failures(cluster, Some(cib), &overview.status.failures);
        failures.retain(|(failure, _)| failure.node == node && overview.definition.concerns(&failure.resource));
        let has_diverged = failures.iter().any(|(_, kind)| *kind == ReasonKind::Diverged);
        return if has_diverged { ReportedWal::Diverged } else { ReportedWal::Unreported };
    }
    let mut reasons = reports::read_reasons(cluster, context.deadline(5)).unwrap_or_default();
    match reasons.remove(&member.name) {
        Some((state, reason)) if member.state.as_ref() == Some(&state) => {
            ReportedWal::of(reason_kinds::of_failing_clone(cluster, cib, node, &reason))
        }
        Some(_) | None => ReportedWal::Unreported,
    }
}

impl Plan {
    fn source(&self) -> &NodeName {
        self.from.as_ref().unwrap_or(&self.permit.primary)
    }

    fn task(&self) -> Task {
        if self.loss.is_some() { Task::Discard } else { Task::Clone(self.from.clone()) }
    }

    /// Returns once the record counts on all its nodes but this one. That ends by itself if no clone follows.
    fn release(&self) -> Result<(), Error> {
        let (context, node, primary) = (&self.context, &self.target.name, &self.permit.primary);
        change::check_order(context, node, self.task())?;
        let mut others = context
            .glance()?
            .records
            .sync_record
            .present()
            .map(|sync_record| sync_record.nodes.clone())
            .unwrap_or_default();
        others.remove(node);
        context.out.step(&format!("asking {primary} to take {node} out of its synchronous commits"));
        change::order(context, primary, Task::Release(node.clone()), REPLY)?;
        let is_released = wait_for(REPLY / 2, || {
            let now = context.again()?.glance()?;
            Ok(now.leader().is_some_and(|it| it.name == *primary)
                && !now.holds_commits(node)
                && others.iter().all(|other| now.holds_commits(other)))
        });
        let late = Exit::Refused
            .because(format!("{primary} has not released {node}, or has lost another standby; see pgbaton status"));
        if is_released { Ok(()) } else { Err(self.after_release(late)) }
    }

    /// "Refused" promises that nothing was changed.
    fn after_release(&self, error: Error) -> Error {
        if error.exit != Exit::Refused || !self.permit.needs_release {
            return error;
        }
        Exit::Attention.because(format!("{error}; nothing is cloned, and commits go without that standby for a minute"))
    }

    /// A running instance gets the order as a parameter, and a stopped one with its next start.
    fn give_order(&self) -> Result<(), Error> {
        let Context { cluster, invocation, .. } = &self.context;
        let node = &self.target.name;
        if !is_steady(&self.target) {
            self.refuse_harmful_start()?;
            self.context.out.step(&format!("the instance on {node} is down; having Pacemaker try another start"));
            let order = Order { time: now().as_secs(), node: node.clone(), task: self.task() };
            let reply = match self.order_at_start(&order) {
                Ok(Some(Reply::Untimely(time))) => self.order_at_start(&Order { time, ..order }),
                reply => reply,
            };
            // It would lapse by itself.
            let _ = retry::set_order(cluster, node, None, invocation.deadline(5));
            if let Some(reply) = reply? {
                return accept(node, reply);
            }
        }
        change::order(&self.context, node, self.task(), REPLY)
    }

    fn refuse_harmful_start(&self) -> Result<(), Error> {
        let Context { cluster, snapshot, definition, .. } = &self.context;
        let node = &self.target.name;
        let steps = self.context.plan_of(&retry::cleaned_up(cluster, node, snapshot.cib.clone()))?;
        let is_on_primary = |step: &Planned| step.ends_promoted || step.node == self.permit.primary.as_str();
        match steps
            .iter()
            .find(|step| step.verb == "fence" || (step.resource == definition.resource && is_on_primary(step)))
        {
            Some(step) => Err(Exit::Refused.because(format!(
                "with another start on {node} Pacemaker would {step}; see pgbaton status, and try again"
            ))),
            None => Ok(()),
        }
    }

    /// Returns `None` if the start has succeeded this time, and so has not read the order.
    fn order_at_start(&self, order: &Order) -> Result<Option<Reply>, Error> {
        let (Context { cluster, invocation, .. }, node) = (&self.context, &order.node);
        retry::set_order(cluster, node, Some(order), invocation.deadline(5))?;
        retry::clean_up(cluster, node, invocation.deadline(30))?;
        let (mut pace, time_limit) = (Pace::up_to(Duration::from_secs(1)), Deadline::after(REPLY));
        while pace.step(time_limit) {
            // In this order: a start replies before it returns.
            let runs = is_steady(named(&self.context.again()?.glance()?, node.as_str())?);
            let reply = last_reply(&self.context, node)?.filter(|(id, _)| *id == order.id());
            if runs || reply.is_some() {
                return Ok(reply.map(|(_, reply)| reply));
            }
        }
        Err(Exit::CannotTell.because(format!(
            "no start on {node} has replied in {VALID_FOR} s, and the order is withdrawn; pgbaton status shows why"
        )))
    }
}

/// Prints each state of the node until it streams.
fn follow(context: &Context, node: &NodeName, time_limit: Deadline) -> Result<(), Error> {
    let (mut pace, mut shown) = (Pace::up_to(Duration::from_secs(2)), String::new());
    let (mut since, mut next_reminder) = (Instant::now(), REMINDER);
    loop {
        let (state, has_failed) = match look(context, node) {
            Err(error) if error.exit == Exit::CannotTell => {
                context.again()?;
                ("not known".to_owned(), false)
            }
            Err(error) => return Err(error),
            Ok(Some(state)) if state.is_streaming() => return Ok(()),
            Ok(Some(state)) => {
                // With a remark, the agent still expects the archive to help.
                let is_over = [Activity::CloningFails, Activity::TooFarBehind].into_iter().any(|it| state == it.into());
                (with_progress(context, node, &state), is_over)
            }
            Ok(None) => ("stopped".to_owned(), true),
        };
        if state != shown {
            context.out.step(&format!("{node}: {state}"));
            (shown, since, next_reminder) = (state, Instant::now(), REMINDER);
        } else if since.elapsed() >= next_reminder {
            context.out.step(&format!("{node}: {state}, for {} now", span(next_reminder)));
            // A restore may take hours.
            next_reminder += next_reminder.min(30 * REMINDER);
        }
        if has_failed {
            let cure = format!("the reason is in its log: journalctl -t 'pgbaton({})'", context.definition.resource);
            return Err(
                Exit::Attention.because(format!("the clone on {node} has not succeeded so far: {shown}; {cure}"))
            );
        }
        if context.invocation.is_interrupted() || !pace.step(time_limit) {
            return Err(
                Exit::UnderWay.because(format!("still under way on {node}: {shown}; follow it with pgbaton status"))
            );
        }
    }
}

/// The state, and a clone's rate and time left if the node tells them.
fn with_progress(context: &Context, node: &NodeName, state: &InstanceState) -> String {
    let words = state.to_string();
    if !state.is_cloning() {
        return words;
    }
    let mut reasons = reports::read_reasons(&context.cluster, context.deadline(5)).unwrap_or_default();
    match reasons.remove(node) {
        Some((of, reason)) if of == words && reason != BEING_CLONED => format!("{words}; {reason}"),
        Some(_) | None => words,
    }
}

/// The node's state, or `None` if its instance is stopped. The attribute has to show that it streams, because
/// the next command goes by it.
fn look(context: &Context, node: &NodeName) -> Result<Option<InstanceState>, Error> {
    // The CIB may still have the state from before the order; the attribute daemon had the new one before the reply.
    let state = state::of_all(&context.cluster, context.deadline(5))?.remove(node);
    // Last, because the agent takes its reply back before it starts the old instance again.
    if let Some((_, failed @ Reply::Failed(_))) = last_reply(context, node)? {
        accept(node, failed)?;
    }
    Ok(state)
}
