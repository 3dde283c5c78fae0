//! How far is an upgrade, and what does a command or a start do about it?
//!
//! The CIB says whether it is *committed*: one write changes the paths and the records. Before that write it can be
//! cancelled, and after it finished or [rolled back](super::rollback). Each node's marker says
//! what has happened to its own directories.
//!
//! | the CIB | this node's old directory | `--to` | `--cancel` |
//! |---|---|---|---|
//! | a rollback is unfinished | | refuse | refuse |
//! | committed | | finish | refuse |
//! | not committed | is set aside | set the new paths again: the CIB is an old one | refuse |
//! | begun here, and the instances are let start | | refuse: the cluster may have run since | cancel |
//! | begun here | | go on | cancel |
//! | begun on a node that is present | | refuse | refuse |
//! | begun on a node that is away | | refuse | cancel |
//! | nothing | was worked on | refuse: the cluster may have run since | cancel |
//! | nothing | is untouched | begin | cancel |

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::policy::election::records::Records;
use crate::policy::overview::pacemaker::{Member, Status};
use crate::types::{NodeName, Role, Timeline};

/// The meta attribute of an unfinished upgrade.
pub const UPGRADE: &str = "pgbaton-upgrade";

/// Its value: `<node> <version> <stage>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    pub node: NodeName,
    pub to: u32,
    pub stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Begun,
    Committed,
    /// The node is that of the rollback.
    RollingBack,
}

impl Stage {
    fn word(self) -> &'static str {
        match self {
            Stage::Begun => "begun",
            Stage::Committed => "committed",
            Stage::RollingBack => "rolling-back",
        }
    }
}

impl Unfinished {
    pub fn parse(text: &str) -> Option<Self> {
        let [node, to, stage] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        let stage = [Stage::Begun, Stage::Committed, Stage::RollingBack].into_iter().find(|it| it.word() == stage)?;
        Some(Unfinished { node: node.parse().ok()?, to: to.parse().ok()?, stage })
    }
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.node, self.to, self.stage.word())
    }
}

/// What has happened to a node's old data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Nothing.
    Prepared,
    /// Nothing, and its primary is about to be stopped.
    Stopping,
    /// `pg_upgrade` may have worked on it.
    Upgrading,
    /// `pg_upgrade` has succeeded.
    Upgraded,
    /// It is set aside, or on its way. The new server may have run.
    SetAside,
    /// A rollback is setting the new directory aside, and putting the old one back.
    PuttingBack,
    /// After a rollback it is empty, and is yet to be cloned.
    Emptied,
}

impl Phase {
    /// Whether the agent may start a server with the old paths.
    pub fn allows_old_server(self) -> bool {
        match self {
            Phase::Prepared | Phase::Stopping | Phase::Emptied => true,
            Phase::Upgrading | Phase::Upgraded | Phase::SetAside | Phase::PuttingBack => false,
        }
    }
}

/// What a command finds.
#[derive(Clone, Copy, Debug)]
pub struct UpgradeFacts<'a> {
    pub here: &'a NodeName,
    pub unfinished: Option<&'a Unfinished>,
    /// Whether the node of that upgrade is in the cluster, or may still run.
    pub is_its_node_present: bool,
    /// Whether `target-role` keeps all instances stopped. `pcs resource enable` removes that of an upgrade too.
    pub is_held: bool,
    /// The marker beside the data directory that the resource names, with the version that it leads to. That of an
    /// upgrade which was rolled back does not count.
    pub marker: Option<(Phase, u32)>,
}

/// What `--to` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Begin,
    /// Run `pg_upgrade` unless that has succeeded, and commit.
    GoOn,
    /// Start the instances, and do what is left.
    Finish,
    SetPathsAgain,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("an upgrade to {0} is unfinished; give that version")]
    OtherVersion(u32),
    #[error("the upgrade is on {0}; go on there, or cancel it there")]
    Elsewhere(NodeName),
    #[error("the upgrade is on {0}, which is away; start that node, or go on with the old version by --cancel")]
    Away(NodeName),
    #[error("the cluster was let go since the upgrade began here; run upgrade --cancel first")]
    Overtaken,
    #[error("the upgrade is committed, and can only be finished, by upgrade --to {0}, or undone by upgrade --rollback")]
    Committed(u32),
    #[error("a rollback is unfinished; run upgrade --rollback")]
    RollingBack,
}

pub fn next(facts: &UpgradeFacts<'_>, to: u32) -> Result<Step, Refusal> {
    match (facts.unfinished, facts.marker) {
        (Some(upgrade), _) if upgrade.stage == Stage::RollingBack => Err(Refusal::RollingBack),
        (Some(upgrade), _) if upgrade.to != to => Err(Refusal::OtherVersion(upgrade.to)),
        (Some(upgrade), _) if upgrade.stage == Stage::Committed => {
            let is_elsewhere = upgrade.node != *facts.here && facts.is_its_node_present;
            if is_elsewhere { Err(Refusal::Elsewhere(upgrade.node.clone())) } else { Ok(Step::Finish) }
        }
        (_, Some((Phase::SetAside, done))) if done != to => Err(Refusal::OtherVersion(done)),
        (_, Some((Phase::SetAside, _))) => Ok(Step::SetPathsAgain),
        (Some(upgrade), _) if upgrade.node == *facts.here && !facts.is_held => Err(Refusal::Overtaken),
        (Some(upgrade), _) if upgrade.node == *facts.here => Ok(Step::GoOn),
        (Some(upgrade), _) if facts.is_its_node_present => Err(Refusal::Elsewhere(upgrade.node.clone())),
        (Some(upgrade), _) => Err(Refusal::Away(upgrade.node.clone())),
        (None, Some((Phase::Upgrading | Phase::Upgraded | Phase::PuttingBack, _))) => Err(Refusal::Overtaken),
        (None, Some((Phase::Prepared | Phase::Stopping | Phase::Emptied, _)) | None) => Ok(Step::Begin),
    }
}

pub fn permit_cancel(facts: &UpgradeFacts<'_>) -> Result<(), Refusal> {
    match (facts.unfinished, facts.marker) {
        (Some(upgrade), _) if upgrade.stage == Stage::RollingBack => Err(Refusal::RollingBack),
        (Some(upgrade), _) if upgrade.stage == Stage::Committed => Err(Refusal::Committed(upgrade.to)),
        (_, Some((Phase::SetAside, to))) => Err(Refusal::Committed(to)),
        (Some(upgrade), _) if upgrade.node != *facts.here && facts.is_its_node_present => {
            Err(Refusal::Elsewhere(upgrade.node.clone()))
        }
        _ => Ok(()),
    }
}

/// A node that is promoted, or follows a primary.
pub fn serving(status: &Status) -> Option<&NodeName> {
    let serves = |member: &&Member| match member.role {
        Some(Role::Primary) => true,
        Some(Role::Standby) => member.instance_state().is_some_and(|state| state.is_streaming()),
        None => false,
    };
    status.members.iter().find(serves).map(|member| &member.name)
}

/// Whether this stopped node was the last primary. A promotion may have come between the last look and the stop.
pub fn has_last_commits(records: &Records, node: &NodeName, timeline: Timeline) -> bool {
    let is_on_record = records.record.as_ref().is_some_and(|record| record.primary == *node);
    is_on_record && records.final_positions.iter().all(|(_, position, _)| position.timeline <= timeline)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Position};

    type Verdicts = (Result<Step, Refusal>, Result<(), Refusal>);

    /// On srv1, where srv2 is present and srv3 is away.
    fn verdicts(in_cib: &str, phase: Option<Phase>) -> Verdicts {
        let (here, unfinished) = ("srv1".parse().unwrap(), Unfinished::parse(in_cib));
        assert_eq!(unfinished.as_ref().map(ToString::to_string).unwrap_or_default(), in_cib);
        let (is_its_node_present, marker) = (!in_cib.starts_with("srv3"), phase.map(|phase| (phase, 17)));
        let facts =
            UpgradeFacts { here: &here, unfinished: unfinished.as_ref(), is_its_node_present, is_held: true, marker };
        (next(&facts, 17), permit_cancel(&facts))
    }

    #[test]
    fn before_the_commit_both_ways_are_open() {
        for phase in [Phase::Stopping, Phase::Upgrading, Phase::Upgraded] {
            assert_eq!(verdicts("srv1 17 begun", Some(phase)), (Ok(Step::GoOn), Ok(())));
        }
        for phase in [None, Some(Phase::Prepared), Some(Phase::Stopping)] {
            assert_eq!(verdicts("", phase), (Ok(Step::Begin), Ok(())));
        }
        assert_eq!(verdicts("srv1 18 begun", None).0, Err(Refusal::OtherVersion(18)));
    }

    #[test]
    fn nothing_is_cancelled_once_the_new_server_may_have_run() {
        assert_eq!(verdicts("srv2 17 rolling-back", None), (Err(Refusal::RollingBack), Err(Refusal::RollingBack)));
        let committed = || Err(Refusal::Committed(17));
        assert_eq!(verdicts("srv1 17 committed", None), (Ok(Step::Finish), committed()));
        assert_eq!(verdicts("srv3 17 committed", None), (Ok(Step::Finish), committed()));
        for old_cib in ["", "srv1 17 begun", "srv2 17 begun"] {
            assert_eq!(verdicts(old_cib, Some(Phase::SetAside)), (Ok(Step::SetPathsAgain), committed()));
        }
    }

    #[test]
    fn another_node_can_only_cancel_for_one_that_is_away() {
        let elsewhere = || Refusal::Elsewhere("srv2".parse().unwrap());
        assert_eq!(verdicts("srv2 17 begun", Some(Phase::Prepared)), (Err(elsewhere()), Err(elsewhere())));
        assert_eq!(verdicts("srv3 17 begun", None), (Err(Refusal::Away("srv3".parse().unwrap())), Ok(())));
    }

    #[test]
    fn only_the_last_primary_is_upgraded() {
        let [srv1, srv2] = ["srv1", "srv2"].map(|name| name.parse::<NodeName>().unwrap());
        let left_on = |timeline| Records {
            record: "7 srv1 1@0/0 2@0/5000148".parse().ok(),
            final_positions: vec![(srv2.clone(), Position { timeline: Timeline(timeline), end: Lsn(9) }, None)],
            ..Records::default()
        };
        assert!(has_last_commits(&left_on(2), &srv1, Timeline(2)));
        assert!(!has_last_commits(&left_on(3), &srv1, Timeline(2)));
        assert!(!has_last_commits(&left_on(2), &srv2, Timeline(2)));
    }

    #[test]
    fn what_was_upgraded_before_the_cluster_ran_again_is_never_committed() {
        for phase in [Phase::Upgrading, Phase::Upgraded] {
            assert_eq!(verdicts("", Some(phase)), (Err(Refusal::Overtaken), Ok(())));
            let (here, begun) = ("srv1".parse().unwrap(), Unfinished::parse("srv1 17 begun"));
            let (unfinished, marker) = (begun.as_ref(), Some((phase, 17)));
            let enabled = UpgradeFacts { here: &here, unfinished, is_its_node_present: true, is_held: false, marker };
            assert_eq!(next(&enabled, 17), Err(Refusal::Overtaken));
        }
    }
}
