//! `pgbaton accept-loss`: overrule the election's refusals, and wait until clients can write.

mod price;

use std::time::Duration;

use serde_json::json;

use super::context::{Context, named, no_quorum};
use super::error::{Error, Exit, Outcome, refused_unchanged};
use super::options::duration;
use super::output::complain;
use crate::cluster::{decisions, overruling, record, scheduler, scores};
use crate::operator::invocation::Invocation;
use crate::operator::one_at_a_time;
use crate::operator::one_at_a_time::Repeated;
use crate::policy::commands::loss::{Loss, Survival};
use crate::policy::election::overruling::Overruling;
use crate::policy::election::scores::Scores;
use crate::policy::failover::forecast::Election;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::gate::{self, Operation};
use crate::policy::overview::commits;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Planned};
use crate::sys::now;
use crate::types::{Decision, NodeName, Position, Score, Stored, SyncMode};
use price::Price;

/// How long a start, a stop or a promotion that is under way is waited for.
const SETTLING: Duration = Duration::from_secs(30);

/// Accept the loss of commits that are gone for good, so that a node is promoted
///
/// Use this when there is no primary and pgbaton refuses every node. See pgbaton-bad-night(7).
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  pgbaton accept-loss --dry-run\n  pgbaton accept-loss --reason 'srv1 has burnt'")]
pub(super) struct Arguments {
    /// The node whose data is kept [default: the node with the most WAL]
    node: Option<String>,
    /// Show what would be lost, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// The reason, which pgbaton history shows
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// How long to wait until clients can write
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "180s")]
    wait: Duration,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// A loss that could be accepted now.
struct Plan {
    context: Context,
    facts: ClusterFacts,
    loss: Loss,
    promoted: NodeName,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run(invocation, Repeated::IsDone, || {
        if !arguments.dry_run && (finish_earlier_run(invocation)? || is_needless(invocation, arguments)?) {
            return Ok(Exit::Done);
        }
        let accepted = await_plan(invocation, arguments)?;
        let (context, price) =
            (&accepted.context, Price::of(&accepted.context, &accepted.facts, &accepted.loss, &accepted.promoted));
        price.print();
        let mut object = price.json();
        if !arguments.dry_run {
            let question = format!("Give that up, and promote {}?", accepted.promoted);
            invocation.begin(arguments.yes, &question, accepted.promoted.as_str())?;
            // The answer may have taken any time.
            let plan = await_plan(invocation, arguments)?;
            if !plan.loss.is_within(&accepted.loss) {
                return Err(refused_unchanged("a node has come or gone meanwhile, so the loss is another; look again"));
            }
            let (who, why, command) = (context.who(), arguments.reason.clone(), "accept-loss".to_owned());
            let decision = Decision { at: now().into(), who, command, why, what: price.before_promotion() };
            plan.record(decision.clone())?;
            let primary = carry_out(&plan, arguments);
            if let Some((promoted, survival)) = await_survival(&accepted) {
                let what = price.after_promotion(&promoted, survival);
                if survival != Survival::AsAccepted {
                    context.out.step(&what.join("; "));
                }
                price::correct(&mut object, survival);
                let recorded = plan.record(Decision { what, ..decision });
                recorded.unwrap_or_else(|error| complain(&format!("the history lacks the outcome: {error}")));
            }
            object["primary"] = primary?.as_str().into();
        }
        object["dry_run"] = arguments.dry_run.into();
        context.json("accept-loss", object);
        Ok(Exit::Done)
    })
}

/// The new primary, if there is one, and what has survived on it. Its first monitor puts that on record.
fn await_survival(Plan { context, facts, loss, .. }: &Plan) -> Option<(NodeName, Survival)> {
    let mut found = None;
    context.invocation.follow(SETTLING, || {
        let now = context.again()?.glance()?;
        let Some(primary) = now.leader() else { return Ok(true) };
        found = loss.survival(&facts.overview, &now).map(|survival| (primary.name.clone(), survival));
        Ok(found.is_some())
    });
    found
}

/// For a switchover that has stopped `from`, and has found no client's commit in its WAL beyond `needed`. Returns the new
/// primary. With synchronous commits the election may refuse nothing.
pub(super) fn give_up_idle_wal(
    context: &Context,
    (from, to): (&NodeName, &NodeName),
    needed: Position,
    reason: Option<&str>,
    wait: Duration,
) -> Result<NodeName, Error> {
    let arguments = Arguments { node: Some(to.to_string()), dry_run: false, reason: None, wait, yes: true };
    let (mut primary, mut planned) = (None, Ok(None));
    context.invocation.follow(wait, || {
        let now = context.again()?.glance()?;
        let is_serving = |it: &&Member| it.doing.is_none() && !it.has_failed && now.stopped_followers().is_empty();
        primary = now.leader().filter(is_serving).map(|it| it.name.clone());
        planned = Plan::make(&context.invocation, &arguments);
        Ok(primary.is_some() || matches!(planned, Ok(Some(_))))
    });
    if let Some(primary) = primary {
        context.out.step(&format!("{primary} is the primary"));
        return Ok(primary);
    }
    let has_needed = |plan: &Plan| plan.loss.survives.timeline == needed.timeline && plan.loss.survives >= needed;
    let Some(plan) = planned.ok().flatten().filter(has_needed) else {
        let why = format!("taken back, so {from} starts again: {to} cannot be promoted; see pgbaton explain");
        return Err(Exit::Attention.because(why));
    };
    let what = vec![format!("{from} could not be reached, and had no client's commit after {needed}")];
    let (who, why) = (context.who(), reason.map(str::to_owned));
    plan.record(Decision { at: now().into(), who, command: format!("switchover --to {to}"), why, what })?;
    carry_out(&plan, &arguments)
}

/// A run that has ended before the promotion leaves its bans. Returns whether only those were left to lift.
fn finish_earlier_run(invocation: &Invocation) -> Result<bool, Error> {
    let context = Context::to_change(invocation)?;
    if !overruling::has_bans(&context.definition) {
        return Ok(false);
    }
    let overview = context.glance()?;
    let Some(primary) = overview.leader().filter(|it| it.doing.is_none() && !it.has_failed) else { return Ok(false) };
    invocation.begin_unasked()?;
    overruling::lift_bans(&context.definition.clone, invocation.deadline(5))?;
    context.out.step(&format!("{} is the primary; the instances that were stopped for that may start", primary.name));
    context.json("accept-loss", json!({"primary": primary.name.as_str(), "dry_run": false}));
    Ok(true)
}

/// Whether the cluster has the primary that the command is to give it, and says so.
fn is_needless(invocation: &Invocation, arguments: &Arguments) -> Result<bool, Error> {
    let context = Context::to_change(invocation)?;
    let overview = context.overview(invocation.deadline(5))?;
    let is_wished = |name: &NodeName| arguments.node.as_deref().is_none_or(|wished| wished == name.as_str());
    let primary = overview.serving().filter(|it| is_wished(&it.name) && overview.server(&it.name).is_some());
    let Some(primary) = primary.map(|it| &it.name) else { return Ok(false) };
    context.out.say(&format!("{primary} takes writes, so there is nothing to give up."));
    context.json("accept-loss", json!({"primary": primary, "dry_run": false}));
    Ok(true)
}

/// An instance that is starting may bring the missing WAL, and one that is stopping records its position.
fn await_plan(invocation: &Invocation, arguments: &Arguments) -> Result<Plan, Error> {
    let mut plan = Plan::make(invocation, arguments)?;
    if plan.is_none() && invocation.options.cib.is_none() {
        let mut outcome = Ok(None);
        invocation.follow(SETTLING, || {
            outcome = Plan::make(invocation, arguments);
            Ok(!matches!(outcome, Ok(None)))
        });
        plan = outcome?;
    }
    plan.ok_or_else(|| {
        refused_unchanged("Pacemaker is starting, stopping or promoting an instance; see pgbaton status")
    })
}

impl Plan {
    /// `None` while Pacemaker is busy with an instance.
    fn make(invocation: &Invocation, arguments: &Arguments) -> Result<Option<Self>, Error> {
        let context = if arguments.dry_run {
            Context::to_look(invocation, invocation.deadline(5))?.running()?
        } else {
            Context::to_change(invocation)?
        };
        let facts = context.facts(invocation.deadline(6))?;
        let overview = &facts.overview;
        let wished = arguments.node.as_deref().map(|name| named(overview, name)).transpose()?;
        if !overview.status.has_quorum {
            return Err(no_quorum());
        }
        gate::permit(&context.judge(&facts), overview, Operation::AcceptLoss).map_err(refused_unchanged)?;
        if overview.leader().is_none_or(|it| it.has_failed) && is_busy(&context, overview)? {
            return Ok(None);
        }
        let loss = Loss::plan(overview, &facts.published, &facts.reachability, wished.map(|it| &it.name))
            .map_err(refused_unchanged)?;
        let schedule = |scores: &Scores| {
            context.plan_of(&scheduler::supposing(&context.snapshot.cib, &context.cluster, scores, true))
        };
        let forecast = Election::new(&loss.afterwards.0, &loss.afterwards.1, &[]).play(&schedule)?;
        let Some((promoted, _)) = forecast.winner else {
            let why = format!("Pacemaker would not promote {} even then; see the bans in pgbaton status", loss.source);
            return Err(refused_unchanged(why));
        };
        Ok(Some(Plan { context, facts, loss, promoted }))
    }

    /// Enters the decision in the history, in place of this plan's earlier entry.
    fn record(&self, decision: Decision) -> Result<(), Error> {
        let Context { snapshot, cluster, invocation, .. } = &self.context;
        Ok(decisions::add(&snapshot.cib, cluster, decision, invocation.deadline(5))?)
    }

    /// A stop comes alone, since only then is the final position known.
    fn apply(&self) -> Result<(), Error> {
        let Context { cluster, definition, invocation, out, .. } = &self.context;
        let stop = self.loss.overrulings().find(|it| matches!(it, Overruling::Stop(..)));
        for change in self.loss.overrulings().filter(|it| stop.is_none_or(|stop| stop == *it)) {
            // The record may be all that knows of the lost primary's timeline, whose ID must not be used again.
            let used = self.facts.overview.records.highest_timeline();
            if let (Overruling::Remove(Stored::Record), Some(timeline)) = (change, used) {
                record::announce(cluster, timeline, invocation.deadline(5))?;
            }
            overruling::apply(cluster, &definition.clone, change, invocation.deadline(10))?;
            out.step(&price::change_in_words(change));
        }
        // Otherwise any node with as much WAL could be picked, and only after its next monitor.
        if stop.is_none() && self.promoted == self.loss.source {
            scores::write(cluster, &[(self.promoted.clone(), Some(Score::ELECTED))], invocation.deadline(5))?;
        }
        Ok(())
    }
}

/// Refused candidates stand again all the time, so a promotion that is only planned does not count.
fn is_busy(context: &Context, overview: &Overview) -> Result<bool, Error> {
    let is_due =
        |step: &Planned| step.resource == context.definition.resource && !step.is_blocked && step.verb != "promote";
    let is_acting = overview
        .status
        .members
        .iter()
        .any(|member| member.doing.is_some() || member.has_failed && member.role.is_some());
    Ok(is_acting || context.plan_of(&context.snapshot.cib)?.iter().any(is_due))
}

/// Returns the primary once clients can write. A node raises some objections to itself only when it votes, so further
/// refusals are overruled as long as they cost no more.
fn carry_out(plan: &Plan, arguments: &Arguments) -> Result<NodeName, Error> {
    let Context { invocation, definition, out, .. } = &plan.context;
    let (mut is_lifted, mut primary, mut awaited) = (false, None, "a promotion".to_owned());
    plan.apply().map_err(|error| Exit::Attention.because(format!("{error}; repeat the command")))?;
    let mut is_in_vain = false;
    let has_ended = invocation.follow(arguments.wait, || {
        let context = plan.context.again()?;
        let now = context.overview(invocation.deadline(5))?;
        let Some(leader) = now.leader().filter(|it| it.doing.is_none() && !it.has_failed) else {
            if let Some(next) = Plan::make(invocation, arguments)?.filter(|next| next.loss.is_within(&plan.loss)) {
                next.apply()?;
            }
            return Ok(false);
        };
        if primary.replace(leader.name.clone()).is_none() {
            out.step(&format!("{} is the primary", leader.name));
        }
        // An earlier run may have been killed.
        if !is_lifted {
            overruling::lift_bans(&definition.clone, invocation.deadline(5))?;
            is_lifted = true;
        }
        awaited = match now.stopped_followers().first() {
            Some(id) => format!("{id} to start"),
            None if now.is_silent(&leader.name) => format!("{} to answer", leader.name),
            None if now.commits_wait(leader) => {
                // With `sync=on`, the agent lets the commits go on by itself.
                let needs_standby = commits::mode(&now) != Ok(SyncMode::On);
                is_in_vain = needs_standby && context.findings(&now).leave_alone(&now, &leader.name);
                let outlook = if is_in_vain { ", and none will come by itself" } else { "" };
                format!("a standby, without which commits wait{outlook}")
            }
            None => return Ok(true),
        };
        Ok(is_in_vain)
    });
    let Some(primary) = primary.filter(|_| has_ended && !is_in_vain) else {
        let again = if is_lifted { "" } else { "; repeat the command" };
        let why = format!("clients cannot write yet: waiting for {awaited}{again}");
        return Err(Exit::UnderWay.because(format!("{why}; see {} status", plan.context.program())));
    };
    out.step(&format!("clients can write on {primary}"));
    Ok(primary)
}
