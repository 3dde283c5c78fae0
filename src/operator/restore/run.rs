//! Where a restore stands, and the changes to the cluster that all of its steps share.

use serde_json::json;

use super::arguments::Arguments;
use crate::cluster::{reserved, restore as in_cib, site};
use crate::instance::Instance;
use crate::instance::files::promise;
use crate::instance::restore::{self, Restore, State, Wish};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::invocation::Invocation;
use crate::operator::{change, held};
use crate::policy::findings::gate::Operation;
use crate::policy::overview::definition::{ACCEPTED_ON, RESTORED_ON};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::restore::Target;
use crate::types::{NodeName, Record, Timeline, stable_hash};

/// The cluster and this node, as the command has found them.
pub(super) struct Run<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) context: Context,
    pub(super) overview: Overview,
    pub(super) instance: Instance,
    pub(super) node: NodeName,
    pub(super) state: Option<State>,
}

/// The highest timeline that any node is known to have created or reserved.
fn used_timeline(run: &Run<'_>) -> Result<Timeline, Error> {
    let records = &run.overview.records;
    let reserved = reserved::highest(&run.context.cluster, run.context.deadline(5))?;
    let left = records.final_positions.iter().map(|(_, at, _)| at.timeline).max();
    let all = [reserved, left, records.highest_timeline(), promise::promised_timeline(&run.instance)];
    Ok(all.into_iter().flatten().max().unwrap_or(Timeline(1)))
}

impl<'a> Run<'a> {
    pub(super) fn look(invocation: &Invocation, arguments: &'a Arguments) -> Result<Self, Error> {
        let context = Context::to_change(invocation)?;
        let instance = Instance::new(&context.definition.parameters(), &context.definition.resource);
        let node = context.snapshot.here.clone().ok_or_else(|| refused("Pacemaker does not tell this node's name"))?;
        let (overview, state) = (context.glance()?, restore::state(&instance).map_err(refused)?);
        Ok(Run { arguments, context, overview, instance, node, state })
    }

    pub(super) fn again(&self) -> Result<Self, Error> {
        Self::look(&self.context.invocation, self.arguments)
    }

    /// The node for whose restore the cluster is stopped.
    pub(super) fn holder(&self) -> Option<&str> {
        self.context.definition.meta.get(RESTORED_ON).map(String::as_str)
    }

    /// The cluster's record, if it is that of this node's restore.
    pub(super) fn accepted(&self) -> Option<Record> {
        let own = self.state.as_ref()?.record.as_ref()?;
        self.overview.records.record.clone().filter(|record| record.to_string() == *own)
    }

    /// The holder, if it has replaced the records. Unlike [`Self::accepted`], every node can tell.
    pub(super) fn accepted_on(&self) -> Option<&str> {
        self.holder().filter(|node| self.context.definition.meta.get(ACCEPTED_ON).is_some_and(|it| it == node))
    }

    pub(super) fn refuse_accepted(&self) -> Result<(), Error> {
        let is_accepted = self.accepted().is_some() || self.accepted_on() == Some(self.node.as_str());
        if is_accepted { Err(refused("the restore is accepted already; finish it with --accept")) } else { Ok(()) }
    }

    /// Another node that holds the cluster, and is not lost.
    pub(super) fn rival(&self) -> Option<&str> {
        let is_present = |node| self.overview.status.member(node).is_some_and(|it| it.presence != Presence::Offline);
        self.holder().filter(|node| *node != self.node.as_str() && is_present(node))
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if let Some(other) = self.rival() {
            return Err(refused(format!("a restore is unfinished on {other}; go on there, or cancel it")));
        }
        let site = site::read(&self.context.snapshot.cib, &self.context.definition);
        if site.ticket.is_some() && !site.has_ticket() {
            return Err(refused("this is a standby site; restore at the active one"));
        }
        self.context.permit(&self.overview, Operation::Restore(&self.node)).map_err(refused)
    }

    pub(super) fn wish(&self, target: &Target, command: &str) -> Result<Wish, Error> {
        let (timeline, used) = (self.timeline(), used_timeline(self)?.0);
        Ok(Wish { target: target.clone(), timeline, used, command: stable_hash(command) })
    }

    pub(super) fn timeline(&self) -> Option<u32> {
        let last = self.overview.records.record.as_ref().map(|record| record.history.last().timeline.0);
        self.arguments.timeline.map(u32::from).or(last)
    }

    /// Nobody has agreed to give up what was written since the cluster was let go.
    pub(super) fn refuse_if_it_ran(&self) -> Result<(), Error> {
        match self.is_stopped() || self.accepted().is_some() {
            true => Ok(()),
            false => Err(refused("the cluster was started since this restore; cancel it, or give the target again")),
        }
    }

    /// Stops the server, and replaces the records.
    pub(super) fn commit(&self, restore: &mut Restore<'_>) -> Result<Record, Error> {
        let (Context { out, cluster, invocation, .. }, records) = (&self.context, &self.overview.records);
        let record = restore.close(used_timeline(self)?, &self.node)?;
        let now = self.again()?;
        if !now.is_stopped() || now.overview.records.record != records.record {
            return Err(refused("the resource was started meanwhile"));
        }
        in_cib::accept(cluster, &now.context.snapshot.cib, &record, now.is_synchronous(), invocation.deadline(10))?;
        let last = record.history.last();
        out.step(&format!("the records are replaced: timeline {} begins at {}", last.timeline, last.begin));
        Ok(record)
    }

    pub(super) fn is_synchronous(&self) -> bool {
        held::is_synchronous(&self.context, &self.overview)
    }

    pub(super) fn is_stopped(&self) -> bool {
        held::is_stopped(&self.context, &self.overview)
            && self.holder() == Some(self.node.as_str())
            && self.check().is_ok()
    }

    /// Has Pacemaker stop all instances.
    pub(super) fn hold(&self) -> Result<(), Error> {
        self.check()?;
        if self.holder() != Some(self.node.as_str()) {
            self.context.out.step("having Pacemaker stop all instances");
        }
        Ok(in_cib::hold(&self.context.cluster, &self.node, self.context.deadline(10))?)
    }

    /// Returns the cluster once no instance runs.
    pub(super) fn stop_all(&self) -> Result<Self, Error> {
        let now = self.again()?;
        // "Refused" promises that nothing was changed, and the instances may be stopped already.
        let is_held = now.holder() == Some(self.node.as_str());
        now.hold().map_err(|why| if is_held { self.unfinished(why) } else { why })?;
        let is_at_rest = || Ok(self.again()?.is_stopped() && change::settled(&self.context).is_ok());
        self.context.invocation.follow(self.arguments.wait, is_at_rest);
        let now = self.again().map_err(|why| self.unfinished(why))?;
        if now.is_stopped() {
            Ok(now)
        } else {
            Err(self.unfinished("not all instances have stopped; see pgbaton status"))
        }
    }

    pub(super) fn start_all(&self) -> Result<(), Error> {
        let release = || in_cib::release(&self.context.cluster, self.context.deadline(10));
        let started = held::start_all(&self.context, &self.again()?.overview, release, self.arguments.wait)?;
        started.or_under_way("the restore has ended")
    }

    pub(super) fn unfinished(&self, why: impl std::fmt::Display) -> Error {
        let program = self.context.program();
        Exit::Attention
            .because(format!("{why}; the restore is unfinished: try again, or run {program} restore --cancel"))
    }

    pub(super) fn done(&self, outcome: &str, state: Option<&State>) -> Exit {
        let kept = state.and_then(|state| state.kept.as_deref()).map(|kept| kept.display().to_string());
        self.context.json("restore", json!({"outcome": outcome, "kept": kept}));
        Exit::Done
    }
}
