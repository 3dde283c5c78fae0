//! Can a resource do without a node for a while, and when does that node count again?
//!
//! `node drain` and `drill` both ask this.
//!
//! | refused if | because |
//! |---|---|
//! | a finding forbids it | above all, another node is drained, absent or does not stream |
//! | there is no primary, except at a standby site | the election may need the node |
//! | the node has the primary, and that cannot be moved | |
//! | the others would have no quorum, or no primary | |
//! | commits would wait for the node | by `sync=strict`, or by the administrator's `synchronous_standby_names` |
//!
//! Other issues forbid nothing. A reboot cures some, and others last until all nodes are updated.

use super::switchover::{self, choose_target, movable_primary};
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::gate::{self, Forbidden, Operation};
use crate::policy::findings::views::Findings;
use crate::policy::instance_state::Activity;
use crate::policy::overview::commits::{self, Commits, Wait};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::types::{NodeName, Score, size};

/// What happens if the node is a resource's primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfPrimary {
    SwitchOver,
    FailOver,
    /// The resource is not the one that the command is about.
    Refuse,
}

/// What `explain` foresees without the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    /// At a standby site, that is once it gets the ticket.
    Primary,
    /// Or it cannot tell.
    NoPrimary,
    NoQuorum,
    /// Exactly half of the nodes, and Corosync does not tell who wins.
    Tie,
}

/// Why the node has to stay.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    #[error(transparent)]
    Immovable(#[from] switchover::Refusal),
    #[error("{resource} has no primary, and may need {node} for one; see pgbaton -r {resource} explain")]
    NoPrimaryNow { resource: String, node: NodeName },
    #[error("{node} is the primary of {resource} too; first: pgbaton -r {resource} switchover")]
    IsAnotherPrimary { resource: String, node: NodeName },
    #[error("without {0}, the other nodes would have no quorum; see corosync-quorumtool -s")]
    NoQuorum(NodeName),
    #[error(
        "without {0}, exactly half of the nodes remain, and may have no quorum; see corosync-quorumtool -s, and add a \
         node or a quorum device"
    )]
    Tie(NodeName),
    #[error("without {node}, {resource} might have no primary; see pgbaton -r {resource} explain --if-lost {node}")]
    NoPrimary { resource: String, node: NodeName },
    #[error("without {node}, {resource} could not commit: {why}")]
    CommitsWouldWait { resource: String, node: NodeName, why: Wait },
}

/// One resource, and the node that is to leave or has returned.
#[derive(Clone, Copy, Debug)]
pub struct Absence<'a> {
    pub facts: &'a ClusterFacts,
    pub findings: &'a Findings,
    pub member: &'a Member,
}

impl Absence<'_> {
    pub fn is_primary(&self) -> bool {
        self.facts.overview.leader() == Some(self.member)
    }

    /// Whether the resource can bear it. Returns the warnings.
    pub fn permit(&self, remains: Remains, if_primary: IfPrimary) -> Result<Vec<String>, Refusal> {
        let overview = &self.facts.overview;
        let (resource, node) = (self.facts.resource().to_owned(), self.member.name.clone());
        gate::permit(self.findings, overview, Operation::Leave(&node))?;
        if overview.leader().is_none() && self.facts.standby_site().is_none() {
            return Err(Refusal::NoPrimaryNow { resource, node });
        }
        match if_primary {
            IfPrimary::Refuse if self.is_primary() => return Err(Refusal::IsAnotherPrimary { resource, node }),
            IfPrimary::SwitchOver if self.is_primary() => {
                movable_primary(overview, self.findings)?;
                choose_target(overview, self.findings, &node)?;
            }
            // The election may choose any of them.
            IfPrimary::FailOver if self.is_primary() => {
                for next in self.next_primaries() {
                    gate::permit(self.findings, overview, Operation::Succeed(&next.name))?;
                }
            }
            IfPrimary::Refuse | IfPrimary::SwitchOver | IfPrimary::FailOver => {}
        }
        match remains {
            Remains::Primary => {}
            Remains::NoPrimary => return Err(Refusal::NoPrimary { resource, node }),
            Remains::NoQuorum => return Err(Refusal::NoQuorum(node)),
            Remains::Tie => return Err(Refusal::Tie(node)),
        }
        for commits in self.commits() {
            if let Commits::Wait(why) = commits {
                return Err(Refusal::CommitsWouldWait { resource, node, why });
            }
        }
        Ok(self.warnings())
    }

    fn warnings(&self) -> Vec<String> {
        let node = &self.member.name;
        let mut warnings = Vec::new();
        if self.staying().iter().filter(|it| it.role.is_some()).count() < 2 {
            warnings.push(format!("only one instance remains, so there is no failover until {node} is back"));
        }
        if self.commits().iter().any(|commits| matches!(commits, Commits::FewerCopies { .. })) {
            warnings.push(format!("commits will have fewer copies until {node} is back"));
        }
        warnings
    }

    fn staying(&self) -> Vec<&Member> {
        self.facts.overview.status.members.iter().filter(|it| it.name != self.member.name).collect()
    }

    /// The primary if it stays, or else every standby that may succeed it.
    fn next_primaries(&self) -> Vec<&Member> {
        if !self.is_primary() {
            return Vec::from_iter(self.facts.overview.leader());
        }
        self.staying().into_iter().filter(|it| it.score.is_some_and(Score::allows_promotion)).collect()
    }

    /// What becomes of commits on each of those.
    fn commits(&self) -> Vec<Commits> {
        let (overview, gone) = (&self.facts.overview, std::slice::from_ref(&self.member.name));
        self.next_primaries().into_iter().map(|primary| commits::without(overview, &primary.name, gone)).collect()
    }

    /// What a node that has returned still lacks. Without a lack, the next node may leave.
    pub fn lack(&self) -> Option<String> {
        let (overview, member) = (&self.facts.overview, self.member);
        let node = &member.name;
        if member.presence != Presence::Online {
            return Some(format!("{node} is not in the cluster"));
        }
        if !overview.is_expected(member) || self.is_primary() {
            return None;
        }
        if let Err(forbidden) = gate::permit(self.findings, overview, Operation::StandIn(node)) {
            return Some(forbidden.0.finding.cause.clone());
        }
        if let Some(doing) = &member.doing {
            return Some(format!("{node} is {doing}"));
        }
        let is_delayed = overview.server(node).is_some_and(|server| server.delay.is_some());
        let unreplayed = overview.unreplayed(node).unwrap_or(0);
        if !is_delayed && (unreplayed > REPLAY_TOLERANCE || self.facts.replay_lags.if_long(node, unreplayed).is_some())
        {
            return Some(format!("{node} has yet to replay {}", size(unreplayed)));
        }
        if self.facts.standby_site().is_some() {
            return None;
        }
        let Some(primary) = overview.leader() else { return Some("there is no primary".to_owned()) };
        if overview.records.disqualifications.contains_key(node) {
            Some(format!("{node} is still disqualified"))
        } else if !is_delayed && !member.score.is_some_and(Score::allows_promotion) {
            Some(format!("{node} has no promotion score yet"))
        } else if commits::is_meant_to_confirm(overview, &primary.name, node) && !overview.holds_commits(node) {
            Some(format!("{node} does not count for synchronous commits yet"))
        } else if self.is_state_outdated(primary) {
            Some(format!("{} does not report yet that its commits are in sync", primary.name))
        } else {
            None
        }
    }

    /// The primary writes its record first, and its state at the end of a monitor. `status` goes by the state.
    fn is_state_outdated(&self, primary: &Member) -> bool {
        commits::without(&self.facts.overview, &primary.name, &[]) == Commits::GoOn
            && (primary.shows(&Activity::NotInSync) || primary.shows(&Activity::CommitsWait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::candidacy::Disqualification;
    use crate::policy::overview::definition::Pause;
    use crate::policy::overview::drain::Drain;
    use crate::policy::overview::sample::{Change, changed, node, server, stop, two_of_three};
    use crate::types::{Lsn, Moment};

    const STRICT: Change = |it| drop(it.definition.values.insert("sync".into(), "strict".into()));
    const TWO_NODES: Change = |it| drop(it.status.members.pop());

    fn facts(changes: &[Change]) -> ClusterFacts {
        ClusterFacts::of(changed(changes), "pgbaton".to_owned())
    }

    fn verdict(facts: &ClusterFacts, index: usize, remains: Remains, if_primary: IfPrimary) -> String {
        let absence = Absence { facts, findings: &Findings::of(facts), member: &facts.overview.status.members[index] };
        match absence.permit(remains, if_primary) {
            Ok(warnings) => format!("yes {warnings:?}"),
            Err(refusal) => format!("no: {refusal}"),
        }
    }

    #[test]
    fn a_node_leaves_only_if_the_others_can_do_its_work() {
        let paused: Change = |it| it.definition.pause = Some(Pause { until: None, by: String::new() });
        let third_cut_off: Change = |it| server(it, 2).streams = Some(false);
        let rows: &[(&[Change], usize, &str)] = &[
            (&[], 0, "yes []"),
            (&[], 1, "yes []"),
            (&[third_cut_off], 1, "no: srv3 does not stream"),
            (&[third_cut_off], 2, "yes []"),
            (&[|it| stop(it, 2).presence = Presence::Offline], 1, "no: srv3 is not in the cluster"),
            (&[|it| stop(it, 2).presence = Presence::Offline], 2, "yes []"),
            (&[|it| stop(it, 2).presence = Presence::Unclean], 2, "no: srv3 is lost"),
            (&[|it| stop(it, 2).in_standby_mode = true], 1, "no: srv3 is in standby mode"),
            (&[|it| stop(it, 2).in_standby_mode = true], 2, "no: srv3 is in standby mode"),
            (&[|it| stop(it, 2).banned_by = Some("only-for-quorum".into())], 1, "yes [\"only one instance"),
            (&[paused], 1, "no: PAUSED"),
            (&[|it| _ = stop(it, 0)], 0, "no: pgsql has no primary"),
            (&[TWO_NODES, |it| it.status.members[1].score = None], 0, "no: no standby can take over"),
            (&[TWO_NODES], 1, "yes [\"only one instance remains"),
            (&[STRICT, two_of_three], 0, "yes []"),
            (&[STRICT, two_of_three], 1, "yes []"),
            (&[STRICT, two_of_three, TWO_NODES], 0, "no: without srv1, pgsql could not commit: with sync=strict"),
            (&[STRICT, two_of_three, TWO_NODES], 1, "no: without srv2, pgsql could not commit: with sync=strict"),
            (
                &[|it| server(it, 0).standby_names = Some("srv2".into())],
                1,
                "no: without srv2, pgsql could not commit: by your",
            ),
            (&[|it| server(it, 0).standby_names = Some("ANY 1 (srv2, srv3)".into())], 1, "yes []"),
        ];
        for (changes, index, expected) in rows {
            let verdict = verdict(&facts(changes), *index, Remains::Primary, IfPrimary::SwitchOver);
            assert!(verdict.starts_with(expected), "{verdict}, not {expected}");
        }
    }

    #[test]
    fn neither_a_drain_nor_a_drill_empties_unlogged_tables() {
        let facts = ClusterFacts {
            planned_move: Some(crate::policy::findings::planned_move::tests::with_unlogged()),
            ..facts(&[])
        };
        for if_primary in [IfPrimary::SwitchOver, IfPrimary::FailOver] {
            assert!(verdict(&facts, 0, Remains::Primary, if_primary).ends_with("[unlogged]"));
            assert_eq!(verdict(&facts, 1, Remains::Primary, if_primary), "yes []");
        }
    }

    #[test]
    fn only_a_refusal_that_explain_shares_points_to_it() {
        for (remains, points_there) in [(Remains::NoPrimary, true), (Remains::NoQuorum, false), (Remains::Tie, false)] {
            let verdict = verdict(&facts(&[]), 1, remains, IfPrimary::SwitchOver);
            assert!(
                verdict.starts_with("no: without srv2") && verdict.contains("explain") == points_there,
                "{verdict}"
            );
        }
    }

    #[test]
    fn the_primary_of_another_resource_is_not_moved() {
        assert!(verdict(&facts(&[]), 0, Remains::Primary, IfPrimary::Refuse).contains("-r pgsql switchover"));
        assert_eq!(verdict(&facts(&[]), 1, Remains::Primary, IfPrimary::Refuse), "yes []");
    }

    #[test]
    fn a_drain_may_be_repeated_and_keeps_every_other_node_from_leaving() {
        let drained: Change = |it| stop(it, 2).in_standby_mode = true;
        let rebooting: Change = |it| it.status.members[2].presence = Presence::Offline;
        for (changes, words) in [
            (&[][..], "srv3 is being drained"),
            (&[drained], "srv3 is drained"),
            (&[drained, rebooting], "srv3 is drained"),
        ] {
            let drain = Drain { node: node("srv3"), since: Moment(7), by: "root@srv1".to_owned() };
            let facts = ClusterFacts { drain: Some(drain), ..facts(changes) };
            let other = verdict(&facts, 1, Remains::Primary, IfPrimary::SwitchOver);
            assert!(other.contains(words) && other.ends_with("next: pgbaton node return srv3"), "{other}");
            assert_eq!(verdict(&facts, 2, Remains::Primary, IfPrimary::SwitchOver), "yes []");
        }
    }

    #[test]
    fn a_node_counts_once_it_streams_may_be_promoted_and_confirms_commits() {
        let unscored: Change = |it| it.status.members[1].score = Some(Score::NEVER);
        let far_back: Change = |it| server(it, 1).replayed = Some(Lsn(1));
        let disqualified: Change = |it| {
            let lacks = Disqualification { from: None, since: String::new(), why: String::new() };
            it.records.disqualifications.insert(node("srv2"), lacks);
        };
        let rows: &[(&[Change], Option<&str>)] = &[
            (&[], None),
            (&[|it| stop(it, 1).presence = Presence::Pending], Some("not in the cluster")),
            (&[|it| _ = stop(it, 1)], Some("is stopped")),
            (&[|it| stop(it, 1).banned_by = Some("only-for-quorum".into())], None),
            (&[|it| server(it, 1).streams = Some(false)], Some("does not stream")),
            (&[far_back], Some("has yet to replay")),
            (&[far_back, unscored, |it| server(it, 1).delay = Some("1h".into())], None),
            (&[disqualified], Some("disqualified")),
            (&[unscored], Some("no promotion score")),
            (&[STRICT], Some("synchronous commits")),
            (&[STRICT, two_of_three], None),
            (&[STRICT, |it| _ = it.records.ranks.insert(node("srv2"), crate::types::Rank::Excluded)], None),
        ];
        for (changes, expected) in rows {
            let facts = &facts(changes);
            let lack =
                Absence { facts, findings: &Findings::of(facts), member: &facts.overview.status.members[1] }.lack();
            let is_right = match (&lack, expected) {
                (Some(lack), Some(words)) => lack.contains(words),
                (lack, expected) => lack.is_none() && expected.is_none(),
            };
            assert!(is_right, "{lack:?}, not {expected:?}");
        }
    }
}
