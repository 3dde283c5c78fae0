//! May a command go ahead?
//!
//! An operation is a list of [`Step`]s, each on one node. It is refused if a finding is about that node, and its row
//! forbids that step. The election guards the commits whatever is decided here. These rules guard what is not in the WAL
//! ([`super::planned_move`]), and spare the clients an outage that leads nowhere.
//!
//! A finding that a command lacks the facts for forbids nothing, and nor does one that is ignored.

use std::fmt;

use super::finding::{Grade, Scope};
use super::row::Step;
use super::views::{Findings, Found};
use crate::policy::overview::facts::Overview;
use crate::types::{NodeName, Role};

/// What a command is about to do.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// The first half of a switchover.
    HandOver,
    /// The second half, or that of a swap of the sites, on this standby.
    TakeOver(&'a NodeName),
    /// Any planned step that ends the running primary, and promotes this node or the other site. It is part of the two
    /// above.
    Succeed(&'a NodeName),
    /// Granting or revoking a site's ticket.
    Ticket,
    /// The promotion of this standby, once the other site is released.
    Activate(&'a NodeName),
    Restart(&'a NodeName),
    Reinit(&'a NodeName),
    /// Any other request to this node's agent, or without a node to all that run an instance.
    Change(Option<&'a NodeName>),
    Restore(&'a NodeName),
    /// A major upgrade on this node, for which all nodes prepare.
    Upgrade(&'a NodeName),
    /// The part of it in which no instance may run.
    StopAll,
    /// Adding or removing these nodes.
    Membership(&'a [NodeName]),
    /// A drain or a drill of this node.
    Leave(&'a NodeName),
    /// What that asks of one of the other instances.
    StandIn(&'a NodeName),
    /// The end of this node's drain.
    Return(&'a NodeName),
    AcceptLoss,
}

/// A finding that forbids an operation.
#[derive(Clone, Debug)]
pub struct Forbidden(pub Box<Found>);

/// Each step with its node. A step without one is forbidden only by findings about the whole cluster.
type Steps<'a> = Vec<(Step, Option<&'a NodeName>)>;

fn steps<'a>(operation: Operation<'a>, overview: &'a Overview) -> Steps<'a> {
    let members = || overview.status.members.iter();
    let on_all = |step| members().map(move |it| (step, Some(&it.name)));
    let on_running = |step| members().filter(|it| it.role.is_some()).map(move |it| (step, Some(&it.name)));
    match operation {
        Operation::HandOver => {
            let primary = overview.leader().map(|primary| &primary.name);
            on_running(Step::Vote).chain([(Step::Demote, primary)]).collect()
        }
        Operation::TakeOver(node) => vec![(Step::TakeOver, Some(node)), (Step::Succeed, Some(node))],
        Operation::Succeed(node) => vec![(Step::Succeed, Some(node))],
        Operation::Ticket => on_all(Step::Vote).collect(),
        Operation::Activate(node) => vec![(Step::Promote, Some(node))],
        Operation::Restart(node) => vec![(Step::Restart, Some(node))],
        Operation::Reinit(node) => vec![(Step::Clone, Some(node))],
        Operation::Change(Some(node)) => vec![(Step::Change, Some(node))],
        Operation::Change(None) => on_running(Step::Change).collect(),
        Operation::Restore(node) => on_all(Step::Stop).chain([(Step::Restore, Some(node))]).collect(),
        Operation::Upgrade(node) => {
            let prepared = members().filter(|it| overview.is_expected(it)).map(|it| (Step::Change, Some(&it.name)));
            on_all(Step::Stop)
                .chain(prepared)
                .chain([(Step::Restore, Some(node)), (Step::Promote, Some(node))])
                .collect()
        }
        Operation::StopAll => on_all(Step::Stop).collect(),
        Operation::Membership(nodes) => {
            let staying = members().filter(|it| !nodes.contains(&it.name) && !it.is_remote);
            // The records about a node that goes are updated by the monitors, its own included.
            on_all(Step::Vote).chain(staying.map(|it| (Step::Reconfigure, Some(&it.name)))).collect()
        }
        Operation::Leave(node) => {
            let mut steps = vec![(Step::Leave, Some(node))];
            for other in members().filter(|it| it.name != *node) {
                if overview.is_expected(other) {
                    steps.push((Step::StandIn, Some(&other.name)));
                }
                // A node without an instance still has a vote for quorum, unless it is remote.
                if overview.is_expected(other) || !other.is_remote {
                    steps.push((Step::Stay, Some(&other.name)));
                }
            }
            steps
        }
        Operation::StandIn(node) => vec![(Step::StandIn, Some(node))],
        Operation::Return(node) => vec![(Step::Return, Some(node))],
        Operation::AcceptLoss => on_all(Step::GiveUp).collect(),
    }
}

/// Refuses the operation for the first finding that forbids it.
pub fn permit(findings: &Findings, overview: &Overview, operation: Operation<'_>) -> Result<(), Forbidden> {
    let steps = steps(operation, overview);
    for found in findings.all().filter(|found| !found.is_ignored) {
        let is_about = |node: &Option<&NodeName>| match &found.finding.scope {
            Scope::Nowhere => false,
            Scope::Nodes(nodes) => node.is_some_and(|node| nodes.contains(node)),
            Scope::Cluster => true,
        };
        if steps.iter().any(|(step, node)| found.row.forbids.contains(step) && is_about(node)) {
            return Err(Forbidden(Box::new(findings.cause_of(found).clone())));
        }
    }
    Ok(())
}

/// What a switchover would destroy, if it would destroy something whichever standby took over.
pub fn loss_by_any_move(findings: &Findings, overview: &Overview) -> Option<Forbidden> {
    let mut first = None;
    for standby in
        overview.status.members.iter().filter(|it| it.role == Some(Role::Standby) && it.unpromotable_by.is_none())
    {
        first = first.or(Some(permit(findings, overview, Operation::Succeed(&standby.name)).err()?));
    }
    first
}

/// The warnings and errors about a node, for whoever is about to make it the primary.
pub fn cautions(findings: &Findings, node: &NodeName) -> Vec<String> {
    let is_meant = |it: &&Found| it.finding.grade >= Grade::Warning && it.finding.nodes().contains(node);
    findings.shown().filter(is_meant).map(|found| found.finding.cause.clone()).collect()
}

impl fmt::Display for Forbidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Found { row, finding, may_be_ignored, .. } = &*self.0;
        let way_past = if *may_be_ignored { ", which --ignore overrules" } else { "" };
        write!(f, "{} [{}{way_past}]", finding.cause, row.id)?;
        match (finding.command(), &finding.on) {
            (Some(command), Some(node)) => write!(f, "; on {node}: {command}"),
            (Some(command), None) => write!(f, "; next: {command}"),
            (None, _) => Ok(()),
        }
    }
}

impl std::error::Error for Forbidden {}
