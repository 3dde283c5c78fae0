//! What is the verdict on the candidate, given the ballots and what is on record?
//!
//! The first row that applies decides:
//!
//! | the situation | verdict |
//! |---|---|
//! | an entry that matters is in a newer format ([`super::ballots`]) | refuse |
//! | the last primary has published nothing and may still take writes ([`unheard_primary`]) | refuse |
//! | the candidate would yield to a node that would be refused too ([`unless_futile`]) | refuse, for that reason |
//! | otherwise | by [`super::rules`], if the voters hold all synchronous commits ([`super::coverage`]) |
//!
//! The rules see the final positions that count, that no vote supersedes ([`binding`]), and that may hold an acknowledged
//! commit ([`is_unacknowledged`]). While a voter has no valid
//! data, the last primary's position at its promotion is one of them ([`fork_binds`]). The candidate can fetch WAL if
//! its server changes its upstream without a restart, and it has not diverged ([`has_diverged`]).

use std::cell::OnceCell;

use super::ballots::{
    Ballots, final_positions, objection_before_votes, others_among, unheard_primary, unreadable_objection,
};
use super::candidacy::{Objection, OnRecord, objection};
use super::coverage::{covered, is_unacknowledged, lapsed_at};
use super::final_position::fork_binds;
use super::records::Records;
use super::rules::{Ground, Poll, Verdict, binding, has_diverged, judge};
use crate::policy::standby::follow::FIRST_RELOADABLE_VERSION;
use crate::types::{NodeName, Reach, SystemId, Timeline, Vote};

/// One attempt to promote a node.
#[derive(Clone, Copy, Debug)]
pub struct Round<'a> {
    /// The node that Pacemaker picked.
    pub candidate: &'a NodeName,
    /// Its vote.
    pub vote: &'a Vote,
    /// The nodes that take part.
    pub among: &'a [NodeName],
    /// What all nodes have published.
    pub ballots: &'a Ballots,
    /// What is on record.
    pub records: &'a Records,
    /// Pacemaker picks the candidate although the scores prefer another node.
    pub insists: bool,
}

/// The facts that take time to find out. Each is asked for at most once.
pub trait Questions {
    /// Why what is on record cannot be read.
    type Error;

    /// Whether this standby is streaming, and `node` publishes that it is a primary.
    fn is_sending(&self, node: &NodeName) -> bool;

    /// This instance's system identifier.
    fn system(&self) -> Option<SystemId>;

    /// Whether `election_timeout` has expired, given the other nodes' votes.
    fn timed_out(&self, votes: &[(NodeName, Vote)]) -> bool;

    /// This instance's major version.
    fn major_version(&self) -> Option<u32>;

    /// The facts for objections to nodes on these timelines.
    fn on_record(&self, records: &Records, timelines: impl Iterator<Item = Timeline>) -> Result<OnRecord, Self::Error>;
}

/// The verdict on the candidate.
pub fn verdict<Q: Questions>(round: Round<'_>, ask: &Q) -> Result<Verdict, Q::Error> {
    verdict_by(judge, round, ask)
}

/// Like `verdict`, with another rule in place of [`judge`]. The model checker shows by it that each part of that is
/// needed.
pub fn verdict_by<Q: Questions>(
    judge: fn(&NodeName, &Poll<'_>, &OnRecord) -> Verdict,
    round: Round<'_>,
    ask: &Q,
) -> Result<Verdict, Q::Error> {
    let Round { candidate, vote: own, among, ballots, records, insists } = round;
    let votes = others_among(candidate, among, ballots);
    if let Some(refusal) = refusal(round, &votes, ask) {
        return Ok(refusal);
    }
    let asked = OnceCell::new();
    let system = || *asked.get_or_init(|| ask.system());
    let mut positions = final_positions(ballots, records, system);
    positions.extend(records.had_at_fork().filter(|_| fork_binds(&votes)));
    let recorded = records.sync_record.for_system(system);
    let lapses =
        |left, ours: &Reach| left >= ours.position && is_unacknowledged(left, ours.position, &recorded, records);
    let absent: Vec<_> =
        records.nodes.iter().filter(|node| *node != candidate && !among.contains(node)).cloned().collect();
    let timed_out = ask.timed_out(&votes);
    let is_reloadable = ask.major_version().is_some_and(|major| major >= FIRST_RELOADABLE_VERSION);
    let record = records.record.as_ref().map(|record| &record.history);
    let reaches = votes.iter().map(|(_, vote)| vote).chain([own]).filter_map(Vote::reach);
    let mut on_record = ask.on_record(records, reaches.map(|reach| reach.position.timeline))?;
    on_record.disqualifications.retain(|node, _| !has_lapsed(node, round, &votes));
    let judge_as = |node: &NodeName, own: &Vote, votes: &[(NodeName, Vote)]| {
        let (lapsed, final_positions): &(Vec<_>, Vec<_>) = &binding(&positions, node, votes)
            .into_iter()
            .partition(|(_, left)| own.reach().is_some_and(|ours| lapses(*left, ours)));
        let can_fetch = is_reloadable && !has_diverged(own, votes, record);
        let poll = Poll { own, votes, final_positions, absent: &absent, timed_out, insists, can_fetch };
        let mut verdict = covered(judge(node, &poll, &on_record), &recorded, node, votes);
        if let Verdict::Promote(grounds) = &mut verdict {
            grounds.others.extend(lapsed.iter().map(|(node, left)| (node.clone(), Ground::Unacknowledged(*left))));
        }
        verdict
    };
    Ok(unless_futile(candidate, own, &votes, &on_record, judge_as))
}

/// The verdict of `judge` on the candidate, unless that is to yield to a node that would be refused. A candidate that
/// yields keeps its score, so Pacemaker would pick the two in turn without a pause. `judge` is given a node, its vote,
/// and the votes of the others.
pub fn unless_futile(
    candidate: &NodeName,
    own: &Vote,
    votes: &[(NodeName, Vote)],
    on_record: &OnRecord,
    judge: impl Fn(&NodeName, &Vote, &[(NodeName, Vote)]) -> Verdict,
) -> Verdict {
    let verdict = judge(candidate, own, votes);
    let Verdict::Yield { to, .. } = &verdict else { return verdict };
    let Some(place) = votes.iter().position(|(node, _)| node == to) else { return verdict };
    let mut others = votes.to_vec();
    let (_, theirs) = std::mem::replace(&mut others[place], (candidate.clone(), own.clone()));
    let mut refusal = judge(to, &theirs, &others);
    match &mut refusal {
        Verdict::DataElsewhere { ours, .. } | Verdict::DataInFork { ours, .. } | Verdict::Hidden { ours, .. } => {
            match (own, own.at_least()) {
                (Vote::Fork(until), _) => Verdict::Barred { objection: Objection::MadeByHand { until: *until } },
                (_, None) => Verdict::Wait { others: Vec::new() },
                (_, Some(position)) => {
                    *ours = position;
                    refusal
                }
            }
        }
        Verdict::Wait { .. } => refusal,
        // The vote of a candidate without an objection of its own would have vouched for the other node.
        Verdict::Barred { .. } => objection(candidate, own.at_least().map(|at| at.timeline), on_record)
            .map_or(verdict, |objection| Verdict::Barred { objection }),
        Verdict::Promote(_)
        | Verdict::CatchUp { .. }
        | Verdict::Yield { .. }
        | Verdict::Replays { .. }
        | Verdict::AnotherPrimary { .. } => verdict,
    }
}

/// Whether a node has voted the position with which its disqualification lapses. It reinstates itself only while it has
/// no score, and a primary that is lost may not have taken that away.
fn has_lapsed(node: &NodeName, round: Round<'_>, votes: &[(NodeName, Vote)]) -> bool {
    let of_voter = votes.iter().find(|(voter, _)| voter == node).map(|(_, vote)| vote);
    let reach = if node == round.candidate { Some(round.vote) } else { of_voter }.and_then(Vote::reach);
    lapsed_at(node, round.records, || Some(reach?.position)).is_some()
}

/// The refusal that comes before any comparison of positions.
fn refusal(round: Round<'_>, votes: &[(NodeName, Vote)], ask: &impl Questions) -> Option<Verdict> {
    let Round { candidate, among, ballots, records, .. } = round;
    objection_before_votes(among, ballots, records)
        .or_else(|| unreadable_objection(candidate, votes, records))
        .map(|objection| Verdict::Barred { objection })
        .or_else(|| unheard_primary(ballots, records, |node| ask.is_sending(node)))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::types::{Ballot, History, Lsn, Newer, Position, Record, Stored};

    /// Notes the questions. The last primary is always sending.
    struct Answers(u32, RefCell<Vec<&'static str>>);

    impl Answers {
        fn to<T>(&self, question: &'static str, answer: T) -> T {
            self.1.borrow_mut().push(question);
            answer
        }
    }

    impl Questions for Answers {
        type Error = ();

        fn is_sending(&self, _: &NodeName) -> bool {
            self.to("sending", true)
        }

        fn system(&self) -> Option<SystemId> {
            self.to("system", None)
        }

        fn timed_out(&self, _: &[(NodeName, Vote)]) -> bool {
            self.to("timeout", false)
        }

        fn major_version(&self) -> Option<u32> {
            self.to("version", Some(self.0))
        }

        fn on_record(&self, records: &Records, _: impl Iterator<Item = Timeline>) -> Result<OnRecord, ()> {
            self.to("record", Ok(records.on_record()))
        }
    }

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(1), end: Lsn(end) }
    }

    /// The verdict on a candidate at 100 that Pacemaker insists on, and the questions asked.
    fn count(records: &Records, voter: u64, major: u32) -> (Verdict, String) {
        let (among, answers) = ([name("candidate"), name("voter")], Answers(major, RefCell::default()));
        let ballots = vec![(name("voter"), Ballot::Vote(among.to_vec(), Vote::At(at(voter).into())))];
        let vote = Vote::At(at(100).into());
        let round =
            Round { candidate: &among[0], vote: &vote, among: &among, ballots: &ballots, records, insists: true };
        (verdict(round, &answers).unwrap(), answers.1.take().join(" "))
    }

    #[test]
    fn each_row_of_the_table() {
        let record = Record { system: SystemId(7), primary: name("old"), history: History::of_first(Timeline(1)) };
        let unheard = Records { record: Some(record), ..Records::default() };
        let newer = Records { unreadable: vec![(Stored::Announced, Newer(2))], ..unheard.clone() };
        let stopped = |node| Records { final_positions: vec![(name(node), at(200), None)], ..Records::default() };
        for (records, expected, questions) in [
            (newer, "Barred", ""),
            (unheard, "AnotherPrimary", "sending"),
            (stopped("old"), "DataElsewhere", "system timeout version record"),
            (stopped("voter"), "Promote", "system timeout version record"),
            (Records::default(), "Promote", "timeout version record"),
        ] {
            let (verdict, asked) = count(&records, 100, FIRST_RELOADABLE_VERSION);
            assert!(format!("{verdict:?}").starts_with(expected), "{verdict:?} for {records:?}");
            assert_eq!(asked, questions, "{records:?}");
        }
    }

    #[test]
    fn a_candidate_does_not_yield_to_a_node_that_would_be_refused() {
        let among = ["candidate", "better", "third"].map(name);
        let (node, theirs, ours, why) = (|| name("third"), at(300), at(100), String::new);
        let vote = Vote::At(ours.into());
        let yields = Verdict::Yield { to: name("better"), theirs: at(200), ours: vote.clone() };
        for (third, left, expected) in [
            (Vote::Void, Some(theirs), Verdict::DataElsewhere { node: node(), theirs, ours }),
            (Vote::Fork(theirs), None, Verdict::DataInFork { node: node(), theirs, ours }),
            (
                Vote::Incomplete { why: why(), until: theirs },
                None,
                Verdict::Hidden { node: node(), theirs, why: why(), ours },
            ),
            (Vote::Silent, None, Verdict::Wait { others: vec![(node(), Vote::Silent)] }),
            (Vote::Void, Some(at(150)), yields),
        ] {
            let votes = [(name("better"), Vote::At(at(200).into())), (node(), third)];
            let ballots = &votes.map(|(node, vote)| (node, Ballot::Vote(among.to_vec(), vote))).to_vec();
            let final_positions = Vec::from_iter(left.map(|left| (node(), left, None)));
            let records = &Records { final_positions, ..Records::default() };
            let round = Round { candidate: &among[0], vote: &vote, among: &among, ballots, records, insists: false };
            assert_eq!(verdict(round, &Answers(FIRST_RELOADABLE_VERSION, RefCell::default())), Ok(expected));
        }
    }

    #[test]
    fn only_a_server_that_reloads_its_upstream_fetches() {
        for (major, fetches) in [(FIRST_RELOADABLE_VERSION, true), (FIRST_RELOADABLE_VERSION - 1, false)] {
            let (verdict, _) = count(&Records::default(), 200, major);
            assert_eq!(matches!(verdict, Verdict::CatchUp { .. }), fetches, "{verdict:?}");
        }
    }
}
