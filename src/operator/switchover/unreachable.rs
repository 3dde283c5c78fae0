//! A switchover from a primary that its standbys cannot reach.
//!
//! Such a primary cannot hand over its last WAL, if only the shutdown checkpoint, so the election would refuse all other
//! nodes. Its own node can read that WAL. If no client has committed anything in it, the instance is stopped, and the WAL
//! is read again and given up as by `accept-loss`. A command that is killed leaves a ban, which `status` reports.

use std::time::Duration;

use serde_json::json;

use crate::cluster::{overruling, preference, reports};
use crate::instance::Instance;
use crate::instance::wal::commits;
use crate::operator::accept_loss;
use crate::operator::context::{Context, named};
use crate::operator::error::{Error, Exit, Outcome, refused_unchanged};
use crate::operator::output::Tone;
use crate::policy::commands::switchover::{check_target, choose_target, movable_primary};
use crate::policy::election::overruling::Overruling;
use crate::policy::findings::access::unreached_primary;
use crate::types::{NodeName, Position, for_shell};

/// What every standby of such a primary has, and what holds only a primary that runs.
const EFFECTS: [&str; 3] = ["not-streaming", "no-score", "placement"];

/// Such a switchover, with nothing against it.
pub(super) struct Plan {
    from: NodeName,
    to: NodeName,
    /// How far the target has replayed.
    replayed: Position,
    /// A standby has every synchronous commit, so the election does not wait for the stopped primary.
    is_final: bool,
}

impl Plan {
    /// `None` unless the primary is out of reach. Streams that outlast a firewall's rule allow an ordinary switchover.
    pub(super) fn make(context: &Context, to: Option<&str>) -> Result<Option<Self>, Error> {
        let reported = || context.look(3, |limit| reports::read_reachability(&context.cluster, limit));
        if context.invocation.options.cib.is_some() || reported().unwrap_or_default().0.is_empty() {
            return Ok(None);
        }
        let facts = context.facts_for_move(context.deadline(6))?;
        let overview = &facts.overview;
        let Some((from, standbys)) = unreached_primary(&facts) else { return Ok(None) };
        if overview.status.members.iter().any(|member| overview.streams(member)) {
            return Ok(None);
        }
        if !facts.is_here(from) {
            return Err(refused_unchanged(format!(
                "no standby can connect to {from}, and only that node can tell what they lack [unreachable]; run this \
                 command on {from}"
            )));
        }
        let refusal = |why: String| refused_unchanged(with_way_out(context, from, &why));
        let findings = context.judge(&facts).despite(&EFFECTS);
        movable_primary(overview, &findings).map_err(refused_unchanged)?;
        let target = match to {
            Some(name) => named(overview, name)?,
            None => choose_target(overview, &findings, from).map_err(|why| refusal(why.to_string()))?,
        };
        check_target(overview, &findings, target).map_err(refused_unchanged)?;
        let to = &target.name;
        let Some((server, replayed)) = overview.server(to).and_then(|server| Some((server, server.replayed?))) else {
            return Err(refusal(format!("{to} does not tell how far it has replayed")));
        };
        let has_more = |node: &&NodeName| overview.server(node).is_some_and(|it| it.position > server.position);
        if let Some(better) = standbys.into_iter().find(has_more) {
            return Err(refusal(format!("{better} has more WAL than {to}, so only that node can take over at once")));
        }
        let is_final = overview.records.sync_record.present().is_some_and(|sync_record| sync_record.copies > 1);
        let plan = Plan {
            from: from.clone(),
            to: to.clone(),
            is_final,
            replayed: Position { end: replayed, ..server.position },
        };
        plan.check_wal(context).map_err(refusal)?;
        Ok(Some(plan))
    }

    fn check_wal(&self, context: &Context) -> Result<(), String> {
        let Plan { from, to, replayed, .. } = self;
        let instance = Instance::new(&context.definition.parameters(), &context.definition.resource);
        match commits::of_clients_since(&instance, *replayed, context.deadline(60)) {
            Ok(0) => Ok(()),
            Ok(count) => Err(format!("{to} lacks {count} of the commits on {from}")),
            Err(why) => Err(format!("the WAL that {to} lacks may hold commits: {why}")),
        }
    }

    /// Prints the checks, and returns the warning among them.
    pub(super) fn present(&self, context: &Context) -> String {
        let Plan { from, to, replayed, .. } = self;
        let warning =
            format!("no standby can connect to {from}, so its instance is stopped, and then has to be rewound");
        context.out.labelled(Tone::Warning, "warn  ", &warning);
        context.out.labelled(Tone::Plain, "ok    ", &format!("{to} has {replayed}; no client has committed since"));
        warning
    }

    pub(super) fn conclude(&self, context: &Context, dry_run: bool, warning: &str) -> Outcome {
        let (from, to) = (self.from.as_str(), self.to.as_str());
        context.json("switchover", json!({"from": from, "to": to, "dry_run": dry_run, "warnings": [warning]}));
        Ok(Exit::Done)
    }

    pub(super) fn carry_out(
        &self,
        context: &Context,
        yes: bool,
        why: Option<&str>,
        wait: Duration,
    ) -> Result<(), Error> {
        let Plan { from, to, replayed, .. } = self;
        context.invocation.begin(yes, &format!("Stop the instance on {from} and promote {to}?"), "yes")?;
        // The answer may have taken any time.
        if !yes && Plan::make(&context.again()?, Some(to.as_str()))?.is_none() {
            return Err(refused_unchanged(format!("{from} is no longer an unreachable primary; see pgbaton status")));
        }
        let (clone, limit) = (&context.definition.clone, || context.deadline(10));
        overruling::apply(&context.cluster, clone, &Overruling::Stop(from.clone(), *replayed), limit())?;
        context.out.step(&format!("having the instance on {from} stopped"));
        let primary = self.replace_stopped(context, why, wait);
        // Its next start would rewind it.
        let stays_stopped = self.is_final && primary.is_err();
        if !stays_stopped {
            overruling::lift_bans(clone, limit())?;
        }
        match primary? {
            primary if primary == *to => Ok(()),
            other => Err(Exit::Attention.because(format!("{other} is the primary, because the election chose it"))),
        }
    }

    fn replace_stopped(&self, context: &Context, reason: Option<&str>, wait: Duration) -> Result<NodeName, Error> {
        let from = &self.from;
        let failed = |why: &str| {
            Exit::Attention.because(if self.is_final {
                format!(
                    "{why}; a standby with every synchronous commit may be promoted all the same, so {from} stays \
                     banned for an hour: its next start would rewind it; see pgbaton status"
                )
            } else {
                format!("taken back, so {from} starts again: {why}")
            })
        };
        if !context.invocation.follow(wait, || self.is_stopped(context)) {
            return Err(failed("it was not stopped in time, or the command was interrupted"));
        }
        // Clients on this node, or on a network that still works, could commit until now.
        if let Err(why) = self.check_wal(context) {
            return Err(failed(&if self.is_final { why } else { with_way_out(context, from, &why) }));
        }
        context.out.step(&format!("{from} is stopped, and {} has all commits of its clients", self.to));
        accept_loss::give_up_idle_wal(context, (from, &self.to), self.replayed, reason, wait)
    }

    fn is_stopped(&self, context: &Context) -> Result<bool, Error> {
        let seen = context.again()?.glance()?;
        Ok(seen.status.member(self.from.as_str()).is_some_and(|it| it.role.is_none() && it.doing.is_none()))
    }
}

fn with_way_out(context: &Context, primary: &NodeName, why: &str) -> String {
    // Pacemaker before 2.1 knows the role only by its former name.
    let role = preference::promoted(&context.snapshot.cib).to_lowercase();
    format!(
        "{why} [unreachable]; repair the network or firewall of {primary}, or demote it: a standby then fetches its WAL, \
         or else status tells how to give that up; next: crm_resource --ban --{role} -r {} --node {primary}",
        for_shell(&context.definition.clone)
    )
}
