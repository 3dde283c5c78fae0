//! Where an upgrade stands.

use std::time::Duration;

use serde_json::json;

use super::arguments::Arguments;
use crate::cluster::{site, upgrade as in_cib};
use crate::instance::Instance;
use crate::instance::upgrade::marker::Upgrade;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::held;
use crate::operator::invocation::Invocation;
use crate::operator::output::Tone;
use crate::policy::findings::gate::Operation;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::upgrade::progress::{Stage, UPGRADE, Unfinished, UpgradeFacts};
use crate::policy::upgrade::rollback::WayBack;
use crate::sys::Deadline;
use crate::types::NodeName;

/// The cluster and this node, as the command has found them.
pub(super) struct Run<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) context: Context,
    pub(super) overview: Overview,
    /// With the paths that the resource has now.
    pub(super) instance: Instance,
    pub(super) node: NodeName,
    pub(super) unfinished: Option<Unfinished>,
    /// The marker beside that data directory.
    pub(super) upgrade: Option<Upgrade>,
    /// That of the last upgrade which was committed.
    pub(super) way_back: Option<WayBack>,
}

/// What was measured, for `--json`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Times {
    pub(super) rehearsal: Option<Duration>,
    pub(super) outage: Option<Duration>,
    pub(super) held: Option<Duration>,
}

impl<'a> Run<'a> {
    pub(super) fn look(invocation: &Invocation, arguments: &'a Arguments) -> Result<Self, Error> {
        let context = Context::to_change(invocation)?;
        let instance = Instance::new(&context.definition.parameters(), &context.definition.resource);
        let node = context.snapshot.here.clone().ok_or_else(|| refused("Pacemaker does not tell this node's name"))?;
        let unfinished = context.definition.meta.get(UPGRADE).and_then(|text| Unfinished::parse(text));
        let way_back = in_cib::way_back(&context.cluster, &context.snapshot.cib);
        let mut upgrade = Upgrade::from_directory(instance.data_directory()).map_err(refused)?;
        // What a rollback leaves is for this node's next start.
        upgrade.take_if(|it| way_back.as_ref().is_some_and(|way| way.is_rolled_back && way.plan == it.plan.id));
        Ok(Run { arguments, overview: context.glance()?, context, instance, node, unfinished, upgrade, way_back })
    }

    pub(super) fn again(&self) -> Result<Self, Error> {
        Self::look(&self.context.invocation, self.arguments)
    }

    pub(super) fn facts(&self) -> UpgradeFacts<'_> {
        let its_node = self.unfinished.as_ref().and_then(|it| self.overview.status.member(it.node.as_str()));
        UpgradeFacts {
            here: &self.node,
            unfinished: self.unfinished.as_ref(),
            is_its_node_present: its_node.is_some_and(|member| member.presence != Presence::Offline),
            is_held: held::is_disabled(&self.context),
            marker: self.upgrade.as_ref().map(|upgrade| (upgrade.phase, upgrade.plan.new.major)),
        }
    }

    pub(super) fn stage(&self) -> Option<Stage> {
        self.unfinished.as_ref().map(|unfinished| unfinished.stage)
    }

    /// Whether no instance runs or is about to, not even on a node that waits for fencing.
    pub(super) fn is_stopped(&self) -> bool {
        held::is_stopped(&self.context, &self.overview)
            && self.context.permit(&self.overview, Operation::StopAll).is_ok()
    }

    /// The other nodes that are meant to have an instance.
    pub(super) fn others(&self) -> impl Iterator<Item = &Member> {
        self.overview.status.members.iter().filter(|it| it.name != self.node && self.overview.is_expected(it))
    }

    /// Those that a ban or `clone-max` keeps from having one.
    pub(super) fn left_out(&self) -> impl Iterator<Item = &Member> {
        self.overview.status.members.iter().filter(|it| !self.overview.is_expected(it))
    }

    pub(super) fn is_standby_site(&self) -> bool {
        site::read(&self.context.snapshot.cib, &self.context.definition).lacks_ticket()
    }

    /// For work on this node, which an administrator watches.
    pub(super) fn time_limit(&self) -> Deadline {
        Deadline::after(self.arguments.wait.max(Duration::from_secs(600)))
    }

    pub(super) fn warn(&self, text: &str) {
        self.context.out.labelled(Tone::Warning, "warn  ", text);
    }

    /// The error of an upgrade that has stopped the cluster, and is not committed.
    pub(super) fn unfinished(&self, why: impl std::fmt::Display) -> Error {
        let program = self.context.program();
        Exit::Attention
            .because(format!("{why}; the upgrade is unfinished: try again, or run {program} upgrade --cancel"))
    }

    pub(super) fn done(&self, outcome: &str, times: Times) -> Exit {
        let [rehearsal, outage, held] =
            [times.rehearsal, times.outage, times.held].map(|it| it.map(|it| it.as_millis()));
        let to = self.arguments.to;
        let mut object =
            json!({"outcome": outcome, "to": to, "rehearsal_ms": rehearsal, "outage_ms": outage, "held_ms": held});
        object["changed"] = (!["none", "checked"].contains(&outcome)).into();
        self.context.json("upgrade", object);
        Exit::Done
    }
}
