//! What `node drain` and `drill` do before a node goes: they ask [`crate::policy::commands::absence`] for every
//! resource, and move the primary away.

use std::time::Duration;

use super::context::{Context, named};
use super::error::{Error, Exit, refused};
use super::invocation::Invocation;
use super::pgbouncer::plan::Pausing;
use super::{change, explain, switchover};
use crate::policy::commands::absence::{Absence, IfPrimary};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::views::Findings;
use crate::policy::overview::pacemaker::Member;
use crate::types::NodeName;

/// One look at one resource, with the node that is meant.
pub(super) struct Examined {
    pub(super) context: Context,
    pub(super) facts: ClusterFacts,
    pub(super) findings: Findings,
    pub(super) member: Member,
}

/// The node leaves every resource, whichever is named.
pub(super) struct Resources {
    pub(super) named: Examined,
    /// The others that are meant to have an instance there.
    pub(super) others: Vec<Examined>,
}

impl Examined {
    fn of(context: Context, node: &str) -> Result<Self, Error> {
        let mut facts = context.facts(context.deadline(10))?;
        let member = named(&facts.overview, node)?.clone();
        if facts.overview.leader() == Some(&member) {
            facts = context.with_planned_move(facts, None);
        }
        Ok(Examined { findings: context.judge(&facts), context, facts, member })
    }

    pub(super) fn absence(&self) -> Absence<'_> {
        Absence { facts: &self.facts, findings: &self.findings, member: &self.member }
    }

    fn permit(&self, if_primary: IfPrimary) -> Result<Vec<String>, Error> {
        let remains = self.context.look(5, |_| explain::without(&self.context, &self.facts, &self.member.name))?;
        self.absence().permit(remains, if_primary).map_err(refused)
    }
}

impl Resources {
    /// As they are now.
    pub(super) fn look(invocation: &Invocation, node: &str) -> Result<Self, Error> {
        Self::gather(invocation, node, Context::to_change)
    }

    /// Once Pacemaker has nothing more to do to them.
    pub(super) fn settled(invocation: &Invocation, node: &str) -> Result<Self, Error> {
        Self::gather(invocation, node, |invocation| change::settled(&Context::to_change(invocation)?))
    }

    fn gather(
        invocation: &Invocation,
        node: &str,
        begin: fn(&Invocation) -> Result<Context, Error>,
    ) -> Result<Self, Error> {
        let named = Examined::of(begin(invocation)?, node)?;
        let mut others = Vec::new();
        for id in named.context.snapshot.cib.resources().into_iter().filter(|id| *id != named.facts.resource()) {
            let other = Examined::of(begin(&invocation.for_resource(id))?, node)?;
            if other.facts.overview.is_expected(&other.member) {
                others.push(other);
            }
        }
        Ok(Resources { named, others })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Examined> {
        [&self.named].into_iter().chain(&self.others)
    }

    pub(super) fn node(&self) -> &NodeName {
        &self.named.member.name
    }

    /// Whether the node has the primary of the named resource.
    pub(super) fn is_primary(&self) -> bool {
        self.named.absence().is_primary()
    }

    /// Refuses unless all can do without the node. Returns the warnings. Only the named resource is switched over.
    pub(super) fn permit(&self, if_primary: IfPrimary) -> Result<Vec<String>, Error> {
        let mut warnings = self.named.permit(if_primary)?;
        let if_primary = if if_primary == IfPrimary::FailOver { if_primary } else { IfPrimary::Refuse };
        for other in &self.others {
            let resource = other.facts.resource();
            warnings.extend(other.permit(if_primary)?.iter().map(|warning| format!("{resource}: {warning}")));
        }
        Ok(warnings)
    }
}

/// The switchover that precedes the node's absence.
#[derive(Clone, Copy)]
pub(super) struct Handover<'a> {
    /// The successor, if one was announced.
    pub(super) to: Option<&'a NodeName>,
    /// For the promotion history.
    pub(super) reason: &'a str,
    /// What becomes of the node afterwards, as in "fenced".
    pub(super) fate: &'a str,
    pub(super) pausing: Pausing,
    /// How long the switchover may take, and then the cluster to pass the check again.
    pub(super) wait: Duration,
}

impl Handover<'_> {
    /// Returns once `check` passes with another primary. Also returns how long the clients of PgBouncer were held.
    pub(super) fn carry_out(
        self,
        before: &Resources,
        check: impl Fn() -> Result<Resources, Error>,
    ) -> Result<(Resources, Option<Duration>), Error> {
        let Handover { to, reason, fate, pausing, wait } = self;
        let (to, invocation) = (to.map(NodeName::as_str), &before.named.context.invocation);
        let (new, held) = switchover::carry_out(&before.named.context, to, reason, wait, pausing)?;
        let mut last = Err(refused("the command was interrupted"));
        invocation.follow(wait, || {
            last = check();
            Ok(last.is_ok())
        });
        let why = match last {
            _ if invocation.is_interrupted() => "the command was interrupted".to_owned(),
            Ok(moved) if !moved.is_primary() => return Ok((moved, held)),
            Ok(_) => "the role has moved back".to_owned(),
            Err(error) => error.message,
        };
        Err(Exit::Attention.because(format!("{new} was promoted, but {} was not {fate}: {why}", before.node())))
    }
}
