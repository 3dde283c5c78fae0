//! The ballots of an election.
//!
//! # Reading the ballots
//!
//! What do the published ballots say, together with what is on record?
//!
//! A node without a ballot has not voted, and neither has one that has published a final position only. A voter's ballot in a newer
//! format counts as a vote without a position: its node is waited for, and is named. The last primary is special:
//!
//! | the last primary | then |
//! |---|---|
//! | has no readable ballot and no final position, and its node is in maintenance | nobody is promoted: it may still take writes |
//! | has neither, reports that it is a primary, and this standby streams | nobody is promoted: it takes writes |
//! | takes part, or has a final position that covers this node's WAL | it stands for the standbys that are away |
//!
//! # Voting without a connection
//!
//! Where does the vote come from when the agent cannot connect to the instance?
//!
//! | the instance | its vote |
//! |---|---|
//! | is a primary | primary |
//! | has no data directory | none |
//! | is a standby that refuses the agent's login | over a replication connection, and from its files |
//! | is down, or a standby that starts, stops, or does not answer | from its files |
//! | may take writes: starting without `standby.signal`, or orphaned | a minimum, from its files |
//!
//! # Newer formats
//!
//! What follows from an entry in a newer format?
//!
//! | the entry | forbids |
//! |---|---|
//! | the record | every promotion: it may name a timeline that the candidate lacks |
//! | the announced timeline | every promotion: the new timeline might get a number that is already used |
//! | a node's final position | the promotion of any other node, until that node reports its position in the election |
//! | the ballot of a node that takes no part | every promotion: it may be a final position |
//!
//! Only the candidate raises these objections: another node cannot know what the candidate's agent can read. The refusal ends
//! when an agent that can read the entry is installed, or an administrator removes it.

use super::candidacy::{Objection, covers_absent};
use super::final_position::{end_after, last_before};
use super::records::Records;
use super::rules::Verdict;
use crate::types::{Ballot, NodeName, Position, Record, Role, State, Stored, SystemId, Vote};

/// What each node has published.
pub type Ballots = Vec<(NodeName, Ballot)>;

/// The ballot of one node.
pub fn ballot_of<'a>(node: &NodeName, ballots: &'a Ballots) -> Option<&'a Ballot> {
    ballots.iter().find(|(from, _)| from == node).map(|(_, ballot)| ballot)
}

/// The votes of these nodes, except the candidate's.
pub fn others_among(candidate: &NodeName, among: &[NodeName], ballots: &Ballots) -> Vec<(NodeName, Vote)> {
    let others = among.iter().filter(|node| *node != candidate);
    others.map(|node| (node.clone(), vote_of(node, ballots))).collect()
}

/// If the ballot is a vote: who cast it, and among which nodes.
pub fn electors((node, ballot): &(NodeName, Ballot)) -> Option<(&NodeName, &[NodeName])> {
    match ballot {
        Ballot::Vote(among, _) => Some((node, among)),
        Ballot::Final(..) | Ballot::Unreadable(_) => None,
    }
}

/// The vote of one node.
pub fn vote_of(node: &NodeName, ballots: &Ballots) -> Vote {
    match ballot_of(node, ballots) {
        Some(Ballot::Vote(_, vote)) => vote.clone(),
        Some(Ballot::Unreadable(why)) => {
            Vote::Unknown { why: format!("its reported WAL position {why}"), at_least: None }
        }
        Some(Ballot::Final(..)) | None => Vote::Silent,
    }
}

/// Whether all of these nodes have voted. Only the candidate judges by a ballot that it cannot read, and never by its own.
pub fn is_complete(own: &NodeName, candidate: &NodeName, among: &[NodeName], ballots: &Ballots) -> bool {
    among.iter().all(|node| match ballot_of(node, ballots) {
        Some(Ballot::Vote(..)) => true,
        Some(Ballot::Unreadable(_)) => own == candidate && node != candidate,
        Some(Ballot::Final(..)) | None => false,
    })
}

/// Whether the node could not give a better vote later, so that no refusal has to wait for its next one.
pub fn is_settled(vote: &Vote) -> bool {
    matches!(vote, Vote::At(reach) if reach.serves && reach.to_replay == 0 && !reach.replaying && reach.unfit.is_none())
}

/// Whether only a new vote of this node can end the wait for it: `election_timeout` does not apply to a replay.
pub fn needs_new_vote(node: &NodeName, ballots: &Ballots) -> bool {
    matches!(vote_of(node, ballots), Vote::At(reach) if reach.replaying)
}

/// Whether this node may leave its refusal to one that has yet to vote again. It may not if the other node could miss
/// the reason: only the candidate judges by its own agent, by its own role as a primary, and by the clock that
/// `promote` will use.
pub fn may_leave_refusal(verdict: &Verdict, own: &NodeName, candidate: &NodeName, ballots: &Ballots) -> bool {
    let has_unreadable = ballots.iter().any(|(_, ballot)| matches!(ballot, Ballot::Unreadable(_)));
    match verdict {
        _ if has_unreadable || vote_of(candidate, ballots) == Vote::Primary => false,
        Verdict::Promote(_) | Verdict::CatchUp { .. } => false,
        Verdict::Wait { .. } => own != candidate,
        // Without that vote, it is known only to a standby that streams from it.
        Verdict::AnotherPrimary { node } => vote_of(node, ballots) == Vote::Primary,
        Verdict::Barred { objection } => !matches!(objection, Objection::Unreadable { .. }),
        Verdict::Yield { .. }
        | Verdict::Replays { .. }
        | Verdict::DataElsewhere { .. }
        | Verdict::DataInFork { .. }
        | Verdict::Hidden { .. } => true,
    }
}

/// A final position, with the system identifier of its database if known.
pub type Reported = (Position, Option<SystemId>);

/// The lower bound for the final position of a node with this ballot.
pub fn as_final_position(ballot: &Ballot) -> Option<Reported> {
    match ballot {
        Ballot::Final(position, system) => Some((*position, *system)),
        Ballot::Vote(_, Vote::Fork(until)) => Some((last_before(*until), None)),
        Ballot::Vote(_, vote) => Some((last_before(vote.at_least()?), None)),
        Ballot::Unreadable(_) => None,
    }
}

/// The lower bound for a new vote of this node, which replaces its published ballot.
pub fn published_minimum(own: &NodeName, ballots: &Ballots, records: Option<&Records>) -> Option<Position> {
    match ballot_of(own, ballots)? {
        Ballot::Vote(_, before) => before.at_least(),
        Ballot::Unreadable(_) => None,
        Ballot::Final(at, system) => {
            let counts =
                |records: &Records| records.record.is_none() || records.counts(&(own.clone(), *at, *system), None);
            records.is_none_or(counts).then(|| end_after(*at))
        }
    }
}

/// The final positions of stopped nodes that count. This instance's `system` is asked for only when there are some.
pub fn final_positions(
    ballots: &Ballots,
    records: &Records,
    system: impl FnOnce() -> Option<SystemId>,
) -> Vec<(NodeName, Position)> {
    let private = ballots.iter().filter_map(|(node, ballot)| match ballot {
        Ballot::Final(position, system) => Some((node.clone(), *position, *system)),
        Ballot::Vote(..) | Ballot::Unreadable(_) => None,
    });
    let left: Vec<_> = private.chain(records.final_positions.iter().cloned()).collect();
    let own = if left.is_empty() { None } else { system() };
    left.into_iter().filter(|left| records.counts(left, own)).map(|(node, at, _)| (node, at)).collect()
}

/// The refusal if the last primary has published nothing and may still be a primary. Pacemaker forgets its role at a
/// refresh and, if it is to start nothing on that node, schedules a promotion in parallel with the probe. A lost node's
/// ballot disappears with it.
pub fn unheard_primary(
    ballots: &Ballots,
    records: &Records,
    is_sending: impl FnOnce(&NodeName) -> bool,
) -> Option<Verdict> {
    let last = records.record.as_ref().map(|record| &record.primary);
    let is_unheard = |node| matches!(ballot_of(node, ballots), None | Some(Ballot::Unreadable(_)));
    let node = last.filter(|last| is_unheard(last) && !records.has_final_position(last))?.clone();
    if records.in_maintenance.contains(&node) {
        return Some(Verdict::Barred { objection: Objection::InMaintenance { primary: node } });
    }
    is_sending(&node).then_some(Verdict::AnotherPrimary { node })
}

/// Whether the last primary stands for the standbys that are away ([`covers_absent`]), or may yet.
pub fn last_primary_covers_absent(
    (own, ours): (&NodeName, Option<Position>),
    among: &[NodeName],
    ballots: &Ballots,
    records: &Records,
) -> bool {
    let Some(Record { primary: last, history, .. }) = &records.record else { return false };
    // The last primary cannot have WAL of a timeline that a later promotion created.
    let ours = ours.filter(|ours| ours.timeline <= history.last().timeline);
    let left = records.final_positions.iter().find(|(node, ..)| node == last).map(|(_, at, _)| *at);
    match ballot_of(last, ballots) {
        _ if last == own => true,
        Some(Ballot::Vote(_, vote)) => covers_absent(Some(vote), left, ours),
        _ if among.contains(last) => true,
        Some(Ballot::Final(at, _)) => covers_absent(None, left.max(Some(*at)), ours),
        Some(Ballot::Unreadable(_)) | None => covers_absent(None, left, ours),
    }
}

/// Where the vote comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteSource {
    /// It takes writes.
    Primary,
    /// It has no position to report, for this reason.
    Nothing(&'static str),
    /// A replication connection, else its files.
    Replication,
    /// Its files.
    Files,
    /// Its files give only a minimum, for this reason.
    AtLeastFiles(&'static str),
}

/// Decides the source; `signal` is whether `standby.signal` exists.
pub fn vote_source(state: &State, signal: bool) -> VoteSource {
    let unless_standby = |why| if signal { VoteSource::Files } else { VoteSource::AtLeastFiles(why) };
    match state {
        State::Running(Role::Primary) | State::Restricted { role: Role::Primary, .. } => VoteSource::Primary,
        State::Restricted { role: Role::Standby, .. } => VoteSource::Replication,
        State::Running(Role::Standby) | State::Stopped => VoteSource::Files,
        State::Absent(_) => VoteSource::Nothing("it has no data directory"),
        State::Orphaned { .. } => VoteSource::AtLeastFiles("its postmaster is dead and server processes remain"),
        State::Starting => unless_standby("its instance is recovering and may become a primary by itself"),
        State::Stopping => unless_standby("its instance is shutting down and was not a standby"),
        State::Silent { .. } => unless_standby("its instance does not answer and was not a standby"),
    }
}

/// The objection that holds whichever nodes take part.
pub fn objection_to_all(records: &Records) -> Option<Objection> {
    newer_on_record(records, |_| false)
}

/// The objection that holds however the nodes `among` vote.
pub fn objection_before_votes(among: &[NodeName], ballots: &Ballots, records: &Records) -> Option<Objection> {
    let of_bystander = |(node, ballot): &(NodeName, Ballot)| match ballot {
        Ballot::Unreadable(why) if !among.contains(node) => {
            Some(Objection::Unreadable { entry: Stored::Ballot(node.clone()), why: *why })
        }
        Ballot::Unreadable(_) | Ballot::Vote(..) | Ballot::Final(..) => None,
    };
    newer_on_record(records, |node| !among.contains(node)).or_else(|| ballots.iter().find_map(of_bystander))
}

/// The objection to this candidate by the entries on record, given the other nodes' votes.
pub fn unreadable_objection(candidate: &NodeName, votes: &[(NodeName, Vote)], records: &Records) -> Option<Objection> {
    // The same votes replace a readable final position: see `rules::binding`.
    let has_position = |vote: &Vote| matches!(vote, Vote::At(_) | Vote::Primary | Vote::Fork(_));
    newer_on_record(records, |node| {
        node != candidate && !votes.iter().any(|(voter, vote)| voter == node && has_position(vote))
    })
}

/// `binds` tells whether a node's final position counts.
fn newer_on_record(records: &Records, binds: impl Fn(&NodeName) -> bool) -> Option<Objection> {
    let forbids = |entry: &Stored| match entry {
        Stored::Record | Stored::Announced | Stored::SyncRecord => true,
        Stored::FinalPosition(node) | Stored::Ballot(node) => binds(node),
    };
    let (entry, why) = records.unreadable.iter().find(|(entry, _)| forbids(entry))?;
    Some(Objection::Unreadable { entry: entry.clone(), why: *why })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{History, Lsn, Newer, Timeline};

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(1), end: Lsn(end) }
    }

    fn voted(vote: Vote) -> Ballot {
        Ballot::Vote(Vec::new(), vote)
    }

    /// `old` was the last primary.
    fn records() -> Records {
        let record = Record { system: SystemId(7), primary: name("old"), history: History::of_first(Timeline(1)) };
        Records { record: Some(record), ..Records::default() }
    }

    fn of_old(ballot: Option<Ballot>) -> Ballots {
        ballot.map(|ballot| (name("old"), ballot)).into_iter().collect()
    }

    #[test]
    fn a_final_position_is_no_vote() {
        for (ballot, complete) in
            [(None, false), (Some(Ballot::Final(at(1), None)), false), (Some(voted(Vote::Void)), true)]
        {
            assert_eq!(is_complete(&name("new"), &name("new"), &[name("old")], &of_old(ballot)), complete);
        }
    }

    #[test]
    fn an_unreadable_ballot_is_a_vote_without_a_position() {
        let (old, ballots) = ([name("old")], of_old(Some(Ballot::Unreadable(Newer(2)))));
        let why = "its reported WAL position was written by a newer pgbaton (format 2)".to_owned();
        assert_eq!(vote_of(&old[0], &ballots), Vote::Unknown { why, at_least: None });
        assert_eq!(electors(&ballots[0]), None);
        for (own, candidate, complete) in [("new", "new", true), ("voter", "new", false), ("old", "old", false)] {
            assert_eq!(is_complete(&name(own), &name(candidate), &old, &ballots), complete, "{own} {candidate}");
        }
    }

    #[test]
    fn what_replaces_a_ballot_claims_no_less() {
        let rows = [
            (voted(Vote::At(at(100).into())), Some(at(99)), Some(at(100))),
            (voted(Vote::Fork(at(100))), Some(at(99)), None),
            (voted(Vote::Void), None, None),
            (Ballot::Final(at(100), Some(SystemId(7))), Some(at(100)), Some(at(101))),
            (Ballot::Final(at(100), Some(SystemId(8))), Some(at(100)), None),
        ];
        for (ballot, final_position, minimum) in rows {
            assert_eq!(as_final_position(&ballot).map(|(at, _)| at), final_position, "{ballot:?}");
            assert_eq!(published_minimum(&name("old"), &of_old(Some(ballot)), Some(&records())), minimum);
        }
    }

    #[test]
    fn final_positions_count_unless_given_up_or_of_another_database() {
        let mut records = records();
        records.final_positions = vec![
            (name("a"), at(1), Some(SystemId(7))),
            (name("b"), at(2), Some(SystemId(8))),
            (name("c"), at(3), None),
        ];
        records.given_up.insert(name("c"), at(3));
        let found = final_positions(&of_old(Some(Ballot::Final(at(4), None))), &records, || Some(SystemId(7)));
        assert_eq!(found, [(name("old"), at(4)), (name("a"), at(1))]);
    }

    #[test]
    fn a_last_primary_that_was_not_heard_may_still_be_one() {
        let in_maintenance = Records { in_maintenance: vec![name("old")], ..records() };
        let stopped = Records { final_positions: vec![(name("old"), at(1), None)], ..in_maintenance.clone() };
        let barred = Verdict::Barred { objection: Objection::InMaintenance { primary: name("old") } };
        let rows = [
            (None, records(), false, None),
            (None, records(), true, Some(Verdict::AnotherPrimary { node: name("old") })),
            (None, in_maintenance.clone(), false, Some(barred)),
            (Some(Ballot::Unreadable(Newer(2))), records(), true, Some(Verdict::AnotherPrimary { node: name("old") })),
            (None, stopped, true, None),
            (Some(voted(Vote::Void)), in_maintenance, true, None),
            (None, Records::default(), true, None),
        ];
        for (ballot, records, is_sending, verdict) in rows {
            assert_eq!(unheard_primary(&of_old(ballot), &records, |_| is_sending), verdict, "{records:?}");
        }
    }

    #[test]
    fn the_last_primary_stands_for_the_absent_unless_it_is_known_to_have_less() {
        let rows = [
            (None, false, false),
            (None, true, true),
            (Some(voted(Vote::At(at(1).into()))), true, true),
            (Some(voted(Vote::Void)), true, false),
            (Some(Ballot::Final(at(5000), None)), false, true),
            (Some(Ballot::Final(at(1000), None)), false, false),
        ];
        for (ballot, takes_part, covers_them) in rows {
            let (among, ballots) = (if takes_part { vec![name("old")] } else { Vec::new() }, of_old(ballot));
            assert_eq!(
                last_primary_covers_absent((&name("own"), Some(at(5000))), &among, &ballots, &records()),
                covers_them,
                "{ballots:?}"
            );
        }
    }

    #[test]
    fn every_state_has_its_source() {
        let why = String::new;
        let restricted = |role| State::Restricted { role, why: why() };
        let silent = || State::Silent { was: Role::Standby, why: why() };
        for state in [State::Starting, State::Stopping, silent()] {
            assert_eq!(vote_source(&state, true), VoteSource::Files, "{state:?}");
            assert!(matches!(vote_source(&state, false), VoteSource::AtLeastFiles(_)), "{state:?}");
        }
        for signal in [false, true] {
            let source = |state: &State| vote_source(state, signal);
            assert_eq!(source(&State::Stopped), VoteSource::Files);
            assert_eq!(source(&State::Running(Role::Standby)), VoteSource::Files);
            assert_eq!(source(&restricted(Role::Standby)), VoteSource::Replication);
            assert_eq!(source(&restricted(Role::Primary)), VoteSource::Primary);
            assert_eq!(source(&State::Running(Role::Primary)), VoteSource::Primary);
            assert!(matches!(source(&State::Orphaned { was: Role::Standby }), VoteSource::AtLeastFiles(_)));
            assert!(matches!(source(&State::Absent(why())), VoteSource::Nothing(_)));
        }
    }

    #[test]
    fn an_unreadable_entry_forbids_what_a_readable_one_could() {
        let name = |text: &str| text.parse::<NodeName>().unwrap();
        let at = Position { timeline: Timeline(1), end: Lsn(5) };
        let of = |node| Stored::FinalPosition(name(node));
        let rows = [
            (Stored::Record, Vote::At(at.into()), true),
            (Stored::Announced, Vote::At(at.into()), true),
            (of("absent"), Vote::At(at.into()), true),
            (of("candidate"), Vote::Silent, false),
            (of("voter"), Vote::At(at.into()), false),
            (of("voter"), Vote::Silent, true),
            (of("voter"), Vote::Void, true),
            (of("voter"), Vote::Unknown { why: String::new(), at_least: Some(at) }, true),
        ];
        for (entry, vote, forbids) in rows {
            let why = Newer(2);
            let records = Records { unreadable: vec![(entry.clone(), why)], ..Records::default() };
            let found = unreadable_objection(&name("candidate"), &[(name("voter"), vote.clone())], &records);
            assert_eq!(found, forbids.then(|| Objection::Unreadable { entry: entry.clone(), why }), "{vote:?}");
        }
    }
}
