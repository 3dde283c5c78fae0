//! What must an administrator give up for the election to promote a node?
//!
//! The election is played on a copy of the facts. Each refusal is [overruled](Overruling) there, until the node with the
//! most WAL passes. So this has no rules of its own on who may be promoted.

use std::cmp::Reverse;

use crate::policy::election::ballots::{final_positions, vote_of};
use crate::policy::election::candidacy::Objection;
use crate::policy::election::final_position::{end_after, last_before};
use crate::policy::election::overruling::Overruling;
use crate::policy::election::rules::Verdict;
use crate::policy::election::words::verdict_text;
use crate::policy::failover::forecast::{Election, promotes};
use crate::policy::failover::outlook;
use crate::policy::instance_state::Activity;
use crate::policy::overview::facts::{Overview, Published};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::reachability::Reachability;
use crate::types::{Ballot, Lsn, NodeName, Position, Recorded, Score, Stored, SyncRecord, Vote, listed};

/// A way to a primary, and its price.
#[derive(Clone, Debug)]
pub struct Loss {
    /// The node whose WAL survives. Another may have to fetch it, and be promoted instead.
    pub source: NodeName,
    pub survives: Position,
    /// Each refusal in words, and what overrules it.
    pub refusals: Vec<(String, Overruling)>,
    /// The nodes that have more, or may have.
    pub given_up: Vec<(NodeName, Beyond)>,
    /// The record by which no acknowledged commit is lost.
    pub covered_by: Option<SyncRecord>,
    /// The facts once all refusals are overruled.
    pub afterwards: (Overview, Published),
}

/// What a node has beyond the surviving WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beyond {
    /// At least up to there.
    Until(Position),
    /// What it has written after a promotion by hand.
    OwnTimeline,
    /// It has no data directory any more, or is rewriting it.
    Replaced,
    Unknown,
}

/// What an accepted loss has come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survival {
    AsAccepted,
    /// More WAL has turned up before the promotion, up to there.
    More(Position),
    /// That was the last primary's.
    All(Position),
}

/// Why there is no loss to accept.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("{0} takes writes, or may; see pgbaton status")]
    Writes(NodeName),
    #[error("no instance with data runs; start one, or see pgbaton-backups(7)")]
    NoInstance,
    #[error("{0} runs no instance; name another node, or none")]
    NoVoter(NodeName),
    #[error(
        "the position of {0} is not known here; wait for its server, stop it, or see \"WAL cannot be read\" in \
        pgbaton-failures(7)"
    )]
    UnknownPosition(String),
    /// The election's words.
    #[error("{0}")]
    Stands(String),
    #[error("the election refuses nothing, and would promote {0}; see pgbaton explain")]
    NotRefused(NodeName),
    #[error(
        "{0} has the most WAL and may not be promoted, so another node is to fetch that; if this keeps failing, lift the \
        ban, or stop that instance and repeat the command: crm_standby --node {0} --update on"
    )]
    ToBeFetched(NodeName),
}

impl Loss {
    /// `wished` is the node whose data is to be kept; by default the one with the most WAL on the cluster's timelines.
    pub fn plan(
        before: &Overview,
        published: &Published,
        reachability: &Reachability,
        wished: Option<&NodeName>,
    ) -> Result<Self, Refusal> {
        let writer = before.primaries().first().map(|member| &member.name).or(outlook::outsider(before));
        if let Some(node) = writer {
            return Err(Refusal::Writes(node.clone()));
        }
        let published = with_forks(before, published);
        match Self::by_election(before, &published, reachability, wished) {
            // Then elections are being held, so the votes are recent, and may know more than the servers say.
            Err(Refusal::NotRefused(_) | Refusal::ToBeFetched(_)) => {
                Self::by_election(&without_damaged(before, &published), &published, reachability, wished)
            }
            planned => planned,
        }
    }

    fn by_election(
        before: &Overview,
        published: &Published,
        reachability: &Reachability,
        wished: Option<&NodeName>,
    ) -> Result<Self, Refusal> {
        let (mut now, mut refusals) = ((before.clone(), published.clone()), Vec::<(String, Overruling)>::new());
        let (source, survives) = loop {
            let election = Election::new(&now.0, &now.1, &[]).with(reachability);
            let (candidate, verdict) = best_verdict(&election, wished)?;
            if let Some(reach) = election.vote(&candidate).reach().filter(|_| promotes(&verdict)) {
                break match verdict {
                    Verdict::CatchUp { from, theirs, .. } => (from, theirs),
                    _ => (candidate, reach.position),
                };
            }
            let words = verdict_text(&verdict, &candidate);
            let is_new = |found: &Overruling| refusals.iter().all(|(_, earlier)| earlier != found);
            let Some(overruling) = Overruling::of(&verdict, &candidate).filter(is_new) else {
                return Err(Refusal::Stands(words));
            };
            // An instance that has just been started will tell for itself.
            if let Overruling::GiveUp(node, _) = &overruling
                && election.unknown().contains(&node)
            {
                return Err(Refusal::UnknownPosition(node.to_string()));
            }
            suppose(&overruling, &mut now.0, &mut now.1);
            refusals.push((words, overruling));
        };
        if refusals.is_empty() {
            let is_banned = before.status.member(source.as_str()).is_some_and(|it| it.unpromotable_by.is_some());
            return Err(if is_banned { Refusal::ToBeFetched(source) } else { Refusal::NotRefused(source) });
        }
        for member in now.0.status.members.iter_mut().filter(|member| member.name == source) {
            member.score = Some(Score::ELECTED);
        }
        let mut loss = Loss { source, survives, refusals, given_up: Vec::new(), covered_by: None, afterwards: now };
        loss.given_up = loss.holders(before, published);
        loss.covered_by = loss.cover(before);
        Ok(loss)
    }

    pub fn overrulings(&self) -> impl Iterator<Item = &Overruling> {
        self.refusals.iter().map(|(_, overruling)| overruling)
    }

    /// What has survived, by where the new primary's timeline begins. `None` until that is on record.
    pub fn survival(&self, before: &Overview, now: &Overview) -> Option<Survival> {
        let (earlier, record) = (before.records.record.as_ref(), now.records.record.as_ref()?);
        if earlier == Some(record) || now.leader()?.name != record.primary {
            return None;
        }
        let end = record.history.last().begin;
        let fork = Position { timeline: record.history.timeline_at(end), end };
        if fork <= self.survives {
            return Some(Survival::AsAccepted);
        }
        let last_primary = earlier.map(|it| &it.primary);
        let has_all = |(node, beyond): &(NodeName, Beyond)| {
            // If no other node could bring that WAL, this one has voted, and the election has kept all of it.
            let is_back = now.status.member(node.as_str()).is_some_and(|it| it.role.is_some());
            let was_fetched = is_back && self.given_up.len() == 1 && before.records.has_final_position(node);
            let has_brought_it = match beyond {
                Beyond::Until(until) => *until <= fork && (*node == record.primary || was_fetched),
                Beyond::Unknown => *node == record.primary,
                Beyond::OwnTimeline | Beyond::Replaced => false,
            };
            last_primary == Some(node) && has_brought_it
        };
        let has_fork = self.given_up.iter().any(|(_, beyond)| *beyond == Beyond::OwnTimeline);
        Some(if self.given_up.iter().any(has_all) && !has_fork { Survival::All(fork) } else { Survival::More(fork) })
    }

    /// Whether consent to `accepted` covers this: no less survives, and no node has returned that could help.
    pub fn is_within(&self, accepted: &Loss) -> bool {
        let is_new = |it: &Member| match accepted.afterwards.0.status.member(it.name.as_str()) {
            Some(was) => {
                it.presence == Presence::Online
                    && (was.presence != it.presence || (was.role.is_none() && it.role.is_some()))
            }
            None => true,
        };
        let was_shown = |it: &Overruling| match it {
            Overruling::Stop(node, _) => {
                accepted.overrulings().any(|shown| matches!(shown, Overruling::Stop(same, _) if same == node))
                    || accepted.given_up.contains(&(node.clone(), Beyond::OwnTimeline))
            }
            Overruling::GiveUp(..) | Overruling::Reinstate(_) | Overruling::Remove(_) => true,
        };
        // Positions on different timelines say nothing about each other's commits.
        self.survives.timeline == accepted.survives.timeline
            && self.survives >= accepted.survives
            && (self.covered_by.is_some() || accepted.covered_by.is_none())
            && !self.afterwards.0.status.members.iter().any(is_new)
            && self.overrulings().all(was_shown)
    }

    fn holders(&self, before: &Overview, published: &Published) -> Vec<(NodeName, Beyond)> {
        let (election, records) = (Election::new(before, published, &[]), &before.records);
        let leaves_timelines = matches!(election.vote(&self.source), Vote::Fork(_));
        let mut left = final_positions(&published.ballots, records, || None);
        left.extend(records.given_up.clone());
        for overruling in self.overrulings() {
            if let Overruling::GiveUp(node, until) = overruling {
                left.push((node.clone(), *until));
            }
        }
        let last_primary = records.record.as_ref().map(|record| &record.primary);
        let written = known_end_of_last_primary(before, &election, &left);
        let beyond = |member: &Member| {
            let stopped_at = left.iter().filter(|(node, _)| *node == member.name).map(|(_, at)| end_after(*at)).max();
            let vote = election.vote(&member.name);
            let written = written.filter(|_| last_primary == Some(&member.name) && vote != Vote::Void);
            let confirmed = records.confirmed.get(&member.name).copied();
            match (&vote, vote.at_least().max(stopped_at).max(confirmed).max(written)) {
                (Vote::Fork(_), _) => Some(Beyond::OwnTimeline),
                _ if leaves_timelines => Some(Beyond::Unknown),
                (Vote::At(reach), _) => (reach.position > self.survives).then_some(Beyond::Until(reach.position)),
                (_, Some(until)) if until > self.survives => Some(Beyond::Until(until)),
                (Vote::Void, _) => Some(Beyond::Replaced),
                _ => Some(Beyond::Unknown),
            }
        };
        // A constraint may keep the instance off the very node that has the missing WAL.
        let has_had_data = |node: &NodeName| {
            left.iter().any(|(of, _)| of == node)
                || records.record.as_ref().is_some_and(|record| record.primary == *node)
                || records.sync_record.present().is_some_and(|sync_record| sync_record.nodes.contains(node))
        };
        let may_hold = |it: &&Member| it.name != self.source && (before.is_expected(it) || has_had_data(&it.name));
        let others = before.status.members.iter().filter(may_hold);
        others.filter_map(|member| Some((member.name.clone(), beyond(member)?))).collect()
    }

    /// Any other overruling means that the record is not covered, or may be an old copy.
    fn cover(&self, before: &Overview) -> Option<SyncRecord> {
        let records = &before.records;
        let keeps_records = self.overrulings().all(|it| matches!(it, Overruling::GiveUp(..) | Overruling::Stop(..)));
        let has_confirmed = records.confirmed.values().all(|confirmed| *confirmed <= self.survives);
        let has_fork = self.given_up.iter().any(|(_, beyond)| *beyond == Beyond::OwnTimeline);
        let recorded = records.sync_record.for_system(|| before.server(&self.source).map(|server| server.system));
        recorded.present().filter(|_| keeps_records && has_confirmed && !has_fork).cloned()
    }
}

/// The last primary has written whatever any node has of its timeline, and what it has disqualified one for lacking.
fn known_end_of_last_primary(
    overview: &Overview,
    election: &Election<'_>,
    left: &[(NodeName, Position)],
) -> Option<Position> {
    let last = overview.records.record.as_ref()?.history.last();
    let mut known = vec![Position { timeline: last.timeline, end: last.begin }];
    known.extend(overview.records.disqualifications.values().filter_map(|lacks| lacks.from));
    known.extend(left.iter().map(|(_, at)| end_after(*at)));
    known.extend(election.voters.iter().filter_map(|node| election.vote(node).at_least()));
    known.into_iter().filter(|position| position.timeline == last.timeline).max()
}

/// Whether a refusal may end without anybody's help: Pacemaker is at work, or an instance has yet to tell its position.
pub fn may_end_by_itself(overview: &Overview, published: &Published) -> bool {
    let is_on_its_way = |it: &Member| match it.presence {
        Presence::Unclean | Presence::Pending => true,
        Presence::Offline | Presence::Unknown => false,
        Presence::Online if it.role.is_some() => it.doing.is_some() || it.has_failed,
        Presence::Online => {
            overview.is_expected(it) && !(it.in_standby_mode || it.is_given_up || it.banned_by.is_some())
        }
    };
    let has_yet_to_vote = |node: &NodeName| vote_of(node, &published.ballots) == Vote::Silent;
    overview.status.members.iter().any(is_on_its_way)
        || Election::new(overview, published, &[]).unknown().into_iter().any(has_yet_to_vote)
}

fn best_verdict(election: &Election<'_>, wished: Option<&NodeName>) -> Result<(NodeName, Verdict), Refusal> {
    let rank = |node: &&NodeName| match election.vote(node) {
        Vote::At(reach) => Some((Some(reach.position), Reverse((*node).clone()))),
        Vote::Fork(_) => Some((None, Reverse((*node).clone()))),
        Vote::Unknown { .. } | Vote::Incomplete { .. } | Vote::Primary | Vote::Silent | Vote::Void => None,
    };
    let unreached = election.unreached_sources();
    let best = election.voters.iter().filter(|node| rank(node).is_some() && !unreached.contains(node)).max_by_key(rank);
    let candidate = match (wished, best) {
        (Some(node), _) if !election.voters.contains(node) => return Err(Refusal::NoVoter(node.clone())),
        (Some(node), _) | (None, Some(node)) => node,
        (None, None) if election.unknown().is_empty() => return Err(Refusal::NoInstance),
        (None, None) => return Err(Refusal::UnknownPosition(listed(election.unknown(), ", "))),
    };
    Ok(match (election.vote(candidate), election.last_verdict(candidate)) {
        (Vote::Fork(until), _) => (candidate.clone(), Verdict::Barred { objection: Objection::MadeByHand { until } }),
        (_, Verdict::Yield { to, .. }) if wished.is_none() => (to.clone(), election.verdict(&to, false)),
        (_, verdict) => (candidate.clone(), verdict),
    })
}

/// A node that was promoted by hand says so only in its vote, and nobody asks for that while all nodes are refused. It is
/// on a timeline that neither the record nor a reservation knows.
fn with_forks(overview: &Overview, published: &Published) -> Published {
    let mut published = published.clone();
    let Some(record) = &overview.records.record else { return published };
    let reserved: Vec<_> = published.witnessed.values().copied().chain(overview.records.announced).collect();
    for member in overview.status.members.iter().filter(|member| member.shows(&Activity::NotToBePromoted)) {
        let Some(timeline) = overview.server(&member.name).map(|server| server.position.timeline) else { continue };
        let has_voted = vote_of(&member.name, &published.ballots) != Vote::Silent;
        if !has_voted && !record.history.has(timeline) && !reserved.contains(&timeline) {
            let somewhere = Position { timeline: record.history.stretches()[0].timeline, end: Lsn(0) };
            published.ballots.retain(|(node, _)| *node != member.name);
            published.ballots.push((member.name.clone(), Ballot::Vote(Vec::new(), Vote::Fork(somewhere))));
        }
    }
    published
}

/// A standby tells how much it has received, even if a damaged or missing segment keeps it from replaying that.
fn without_damaged(overview: &Overview, published: &Published) -> Overview {
    let is_damaged = |node: &NodeName| {
        matches!(vote_of(node, &published.ballots), Vote::Unknown { .. }) && overview.unreplayed(node) > Some(0)
    };
    let mut copy = overview.clone();
    copy.servers.retain(|(node, _)| !is_damaged(node));
    copy
}

/// Makes the change in a copy of the facts.
fn suppose(overruling: &Overruling, overview: &mut Overview, published: &mut Published) {
    let records = &mut overview.records;
    match overruling {
        Overruling::GiveUp(node, until) => {
            records.final_positions.retain(|(of, ..)| of != node);
            records.confirmed.remove(node);
            records.given_up.insert(node.clone(), *until);
        }
        Overruling::Stop(node, until) => {
            for member in overview.status.members.iter_mut().filter(|member| member.name == *node) {
                (member.role, member.score) = (None, Some(Score::NEVER));
            }
            published.ballots.retain(|(of, _)| of != node);
            published.ballots.push((node.clone(), Ballot::Final(last_before(*until), None)));
        }
        Overruling::Reinstate(node) => drop(records.disqualifications.remove(node)),
        Overruling::Remove(entry) => {
            records.unreadable.retain(|(found, _)| found != entry);
            match entry {
                Stored::Record => {
                    records.record = None;
                    published.ballots.retain(|(_, ballot)| !matches!(ballot, Ballot::Vote(_, Vote::Fork(_))));
                }
                Stored::SyncRecord => records.sync_record = Recorded::Absent,
                Stored::Ballot(node) => published.ballots.retain(|(of, _)| of != node),
                Stored::Announced | Stored::FinalPosition(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::candidacy::Disqualification;
    use crate::policy::overview::sample::{Change, changed, node, server, stop, two_of_three};
    use crate::policy::reachability::Unreached;
    use crate::policy::silence::Silence;
    use crate::types::{Newer, Role, Timeline};

    fn at(bytes: u64) -> Position {
        Position { timeline: Timeline(8), end: Lsn((1 << 30) + bytes) }
    }

    /// srv1 was the primary and is off. srv3 has more than srv2.
    fn without_primary(changes: &[Change]) -> Overview {
        let mut overview = changed(&[|it| stop(it, 0).presence = Presence::Offline]);
        server(&mut overview, 1).position = at(100);
        overview.records.record = "7 srv1 1@0/0 8@0/5000148".parse().ok();
        changes.iter().for_each(|change| change(&mut overview));
        overview
    }

    fn plan(changes: &[Change]) -> Result<Loss, Refusal> {
        Loss::plan(&without_primary(changes), &Published::default(), &Reachability::default(), None)
    }

    fn steps(loss: &Loss) -> Vec<Overruling> {
        loss.overrulings().cloned().collect()
    }

    fn disqualify(overview: &mut Overview) {
        let lacks = Disqualification { from: None, since: String::new(), why: String::new() };
        overview.records.disqualifications = ["srv2", "srv3"].map(|name| (node(name), lacks.clone())).into();
    }

    fn stopped_with_more(overview: &mut Overview) {
        overview.records.final_positions.push((node("srv1"), at(900), None));
    }

    #[test]
    fn all_refusals_of_the_node_with_the_most_wal_are_overruled_and_no_others() {
        let alone: Change = |it| {
            it.records.sync_record =
                Recorded::Present(server(it, 0).system, SyncRecord { copies: 1, nodes: [node("srv1")].into() })
        };
        let loss = plan(&[disqualify, stopped_with_more, alone]).unwrap();
        let give_up = Overruling::GiveUp(node("srv1"), at(900));
        assert_eq!(
            steps(&loss),
            [give_up, Overruling::Reinstate(node("srv3")), Overruling::Remove(Stored::SyncRecord)]
        );
        assert_eq!((loss.source, loss.survives, loss.covered_by), (node("srv3"), at(100), None));
        assert_eq!(loss.given_up, [(node("srv1"), Beyond::Until(at(901)))]);
    }

    #[test]
    fn acknowledged_commits_are_safe_only_while_the_voters_cover_the_record() {
        assert!(plan(&[stopped_with_more, two_of_three]).unwrap().covered_by.is_some());
        assert!(plan(&[stopped_with_more]).unwrap().covered_by.is_none());
        let confirmed: Change = |it| _ = it.records.confirmed.insert(node("srv1"), at(500));
        assert!(plan(&[stopped_with_more, two_of_three, confirmed]).unwrap().covered_by.is_none());
        let loss = plan(&[two_of_three, |it| stop(it, 2).presence = Presence::Offline]).unwrap();
        assert_eq!((steps(&loss), &loss.covered_by), (vec![Overruling::Remove(Stored::SyncRecord)], &None));
        assert_eq!(loss.given_up, ["srv1", "srv3"].map(|name| (node(name), Beyond::Unknown)));
    }

    #[test]
    fn there_is_nothing_to_accept_beside_a_primary_or_without_a_refusal() {
        let beside = Loss::plan(&changed(&[disqualify]), &Published::default(), &Reachability::default(), None);
        assert_eq!(beside.unwrap_err(), Refusal::Writes(node("srv1")));
        assert_eq!(plan(&[]).unwrap_err(), Refusal::NotRefused(node("srv3")));
        assert!(matches!(plan(&[|it| it.records.in_maintenance.push(node("srv1"))]), Err(Refusal::Stands(_))));
    }

    #[test]
    fn a_node_with_less_wal_cannot_be_wished_for() {
        let refused =
            Loss::plan(&without_primary(&[]), &Published::default(), &Reachability::default(), Some(&node("srv2")))
                .unwrap_err();
        assert!(refused.to_string().contains("srv3 has 0/40000064"), "{refused}");
    }

    #[test]
    fn an_instance_whose_wal_cannot_be_read_is_stopped_first() {
        let overview = without_primary(&[|it| it.servers[1].1 = Err(Silence::NoAnswer("".into()))]);
        let vote = Vote::Unknown { why: String::new(), at_least: Some(at(100)) };
        let published =
            Published { ballots: vec![(node("srv3"), Ballot::Vote(Vec::new(), vote))], ..Published::default() };
        let loss = Loss::plan(&overview, &published, &Reachability::default(), None).unwrap();
        assert_eq!(steps(&loss), [Overruling::Stop(node("srv3"), at(100)), Overruling::GiveUp(node("srv3"), at(99))]);
        assert_eq!((loss.source, loss.survives), (node("srv2"), at(0)));
    }

    #[test]
    fn a_timeline_that_was_made_by_hand_is_kept_only_on_request() {
        let overview = without_primary(&[disqualify, |it| {
            server(it, 1).position.timeline = Timeline(9);
            it.status.members[2].state = Some("not to be promoted".to_owned());
        }]);
        let usual = Loss::plan(&overview, &Published::default(), &Reachability::default(), None).unwrap();
        assert_eq!(usual.source, node("srv2"));
        assert!(usual.given_up.contains(&(node("srv3"), Beyond::OwnTimeline)));
        let wished =
            Loss::plan(&overview, &Published::default(), &Reachability::default(), Some(&node("srv3"))).unwrap();
        assert_eq!(steps(&wished), [Overruling::Remove(Stored::Record), Overruling::Reinstate(node("srv3"))]);
        assert_eq!(wished.given_up, ["srv1", "srv2"].map(|name| (node(name), Beyond::Unknown)));
        assert!(!wished.is_within(&usual) && !usual.is_within(&wished));
    }

    #[test]
    fn the_wal_of_an_instance_that_is_starting_is_not_given_up() {
        let starting: Change = |it| {
            (it.status.members[0].presence, it.status.members[0].role) = (Presence::Online, Some(Role::Standby));
        };
        assert_eq!(plan(&[stopped_with_more, starting]).unwrap_err(), Refusal::UnknownPosition("srv1".to_owned()));
    }

    #[test]
    fn the_wal_of_a_node_under_a_ban_is_named() {
        let loss = plan(&[stopped_with_more, |it| it.status.members[0].banned_by = Some("avoids".to_owned())]).unwrap();
        assert_eq!(loss.given_up, [(node("srv1"), Beyond::Until(at(901)))]);
    }

    #[test]
    fn the_amount_is_the_furthest_position_that_anything_on_record_names() {
        let further: Change =
            |it| it.records.disqualifications.values_mut().for_each(|lacks| lacks.from = Some(at(55 << 20)));
        let loss = plan(&[disqualify, further, stopped_with_more]).unwrap();
        assert_eq!(loss.given_up, [(node("srv1"), Beyond::Until(at(55 << 20)))]);
    }

    #[test]
    fn wal_that_cannot_be_fetched_can_be_given_up() {
        let overview = changed(&[|it| {
            (server(it, 0).role, server(it, 0).position) = (Role::Standby, at(900));
            (it.status.members[0].role, it.status.members[0].unpromotable_by) =
                (Some(Role::Standby), Some("ban".into()));
        }]);
        let plan = |has_other_route| {
            let failure = Unreached { node: node("srv1"), is_cut_off: true, has_other_route };
            let reachability = Reachability(["srv2", "srv3"].map(|it| (node(it), vec![failure.clone()])).into());
            Loss::plan(&overview, &Published::default(), &reachability, None)
        };
        assert_eq!(plan(true).unwrap_err(), Refusal::ToBeFetched(node("srv1")));
        let loss = plan(false).unwrap();
        assert_eq!(steps(&loss), [Overruling::Stop(node("srv1"), at(900)), Overruling::GiveUp(node("srv1"), at(899))]);
        assert_eq!(loss.given_up, [(node("srv1"), Beyond::Until(at(900)))]);
    }

    #[test]
    fn a_failover_under_way_is_no_occasion_to_accept_a_loss() {
        let may_end = |change| may_end_by_itself(&without_primary(&[stopped_with_more, change]), &Published::default());
        assert!(!may_end(|_| {}));
        assert!(may_end(|it| it.status.members[0].presence = Presence::Unclean));
        assert!(may_end(|it| it.status.members[0].presence = Presence::Online));
        assert!(may_end(|it| it.status.members[1].doing = Some("promoting".to_owned())));
        assert!(may_end(|it| it.servers[1].1 = Err(Silence::NoAnswer("".into()))));
    }

    #[test]
    fn the_new_timeline_tells_what_has_survived() {
        let (before, loss) = (without_primary(&[stopped_with_more]), plan(&[stopped_with_more]).unwrap());
        let survival = |last: &str| {
            let mut now = changed(&[]);
            now.records.record = format!("7 srv1 1@0/0 8@0/5000148{last}").parse().ok();
            loss.survival(&before, &now)
        };
        assert_eq!(survival(""), None);
        assert_eq!(survival(" 9@0/40000064"), Some(Survival::AsAccepted));
        assert_eq!(survival(" 9@0/40000100"), Some(Survival::More(at(256))));
        assert_eq!(survival(" 9@0/40000400"), Some(Survival::All(at(1024))));
    }

    #[test]
    fn a_newer_entry_is_removed() {
        let loss = plan(&[|it| it.records.unreadable.push((Stored::Announced, Newer(2)))]).unwrap();
        assert_eq!(steps(&loss), [Overruling::Remove(Stored::Announced)]);
    }

    #[test]
    fn consent_ends_when_less_would_survive_or_a_node_returns() {
        let accepted = plan(&[disqualify]).unwrap();
        assert!(plan(&[stopped_with_more]).unwrap().is_within(&accepted));
        assert!(!plan(&[disqualify, |it| stop(it, 2).presence = Presence::Offline]).unwrap().is_within(&accepted));
        assert!(
            !plan(&[disqualify, |it| it.status.members[0].presence = Presence::Online]).unwrap().is_within(&accepted)
        );
    }
}
