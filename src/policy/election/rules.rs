//! May this node be promoted?
//!
//! The candidate is the node that Pacemaker picked. Every present node has published its vote since the
//! last promotion, so no vote is older than that. The rules, in their order:
//!
//! 0. before the votes are compared ([`super::count`]): an entry that matters is in a newer format
//!    ([`super::ballots::unreadable_objection`]), or the last primary has published nothing and may still take writes
//!    ([`super::ballots::unheard_primary`]) → refuse.
//! 1. a present node takes writes → refuse: two primaries are worse than none.
//! 2. a present node has a higher position → yield to the highest. If that node may not be promoted (Pacemaker picks
//!    the candidate again despite the scores), should not be (it says why), or would take far longer → the candidate
//!    fetches the missing WAL from it and is then promoted.
//! 3. the candidate's own position is unknown → wait for it; after the election timeout yield to the
//!    highest known position, unless the candidate is known to have more.
//! 4. a present node did not answer or cannot report its position → wait; after the election timeout it is left out,
//!    and named. But if its known minimum is above the candidate's position → refuse, for as long as it is present. It
//!    is no better candidate and nobody yields to it; a promotion that comes regardless fetches that WAL.
//! 5. a node that was stopped holds WAL that the candidate lacks → refuse, for as long as it is
//!    within reach. WAL that was never acknowledged does not count ([`super::coverage`]).
//! 6. the candidate should not be promoted, or has far more to replay than a node with as much WAL → yield to that
//!    node; or to one with less, if it can fetch the rest sooner than the candidate could be ready.
//! 7. there is an objection on record to the candidate ([`super::candidacy`]) → refuse, for as long as it stands.
//! 8. otherwise promote: the candidate wins ties.
//!
//! A node with a long replay ahead ([`Reach::replaying`]) is neither promoted nor yielded to until it is done: the
//! promotion would time out, and the following restart would begin the recovery again. Its WAL counts like any other
//! node's, so candidates that cannot fetch it wait too.
//!
//! A node on a manually created timeline ([`super::origin`]) is never promoted or fetched from. If it has more of the
//! common WAL than the candidate, the candidate is refused.
//!
//! A node that cannot become consistent without WAL from elsewhere ([`Vote::Incomplete`]) is not promoted, waited for
//! or fetched from. If it has more WAL than the candidate, the candidate is refused as in rule 4. If it is the
//! candidate, it yields to any node that has as much.
//!
//! A node that is being rewound or cloned, or is waiting for that, has no say: what only it held is kept aside. If it
//! is the candidate, it yields at once to any node that has a position.
//!
//! The rules cannot see a node that is not in the cluster at this moment. Fencing ensures that it takes no writes; WAL
//! that only it received is lost, unless the record of synchronous commits forbids that ([`super::coverage`]).

use std::cmp::{Reverse, max_by_key};
use std::collections::{BTreeMap, BTreeSet};

use super::candidacy::{Objection, OnRecord, confirm};
use crate::types::{History, Lsn, NodeName, Position, Reach, SyncRecord, Timeline, Vote};

/// A replay backlog up to this size is no reason to prefer another node: it takes some seconds, and so does a change of
/// candidate.
pub const REPLAY_TOLERANCE: u64 = 128 << 20;

/// This much WAL can be fetched in a moment.
const LITTLE: u64 = 64 << 20;

/// Whether a candidate that Pacemaker has picked repeatedly fetches the WAL that another node has beyond its own. A
/// large amount is fetched only after the candidate was excluded and still nobody else was promoted: a preference for
/// it is not worth a long outage, and promoting the other node is quicker if allowed. The same holds for an unfit
/// candidate: the stickiness of the address may have picked it again, and another is picked only once it is excluded.
pub fn insists(picked: u32, theirs: Position, ours: &Vote) -> bool {
    let is_quick = |ours: &Reach| ours.unfit.is_none() && theirs.end.bytes_beyond(ours.end()) <= LITTLE;
    picked >= if ours.reach().is_some_and(is_quick) { 2 } else { 3 }
}

/// Whether the candidate wrote past the point where the last primary's timeline, which another node is on, forked from
/// its own. It then cannot fetch that timeline. If the record does not say, the fetch is tried. WAL that was received
/// but not replayed is no obstacle (`rescanLatestTimeLine` in xlogrecovery.c): a lost primary often leaves a partial
/// record there.
pub fn has_diverged(own: &Vote, votes: &[(NodeName, Vote)], record: Option<&History>) -> bool {
    let (Vote::At(ours), Some(record)) = (own, record) else { return false };
    let is_younger = |timeline: Timeline| timeline > ours.position.timeline;
    let fork = record.stretches().iter().find(|stretch| is_younger(stretch.timeline));
    // For a node that does not serve WAL, the replay backlog is an estimate.
    let unreplayed = if ours.serves { ours.to_replay } else { 0 };
    fork.is_some_and(|fork| ours.end().bytes_beyond(fork.begin) > unreplayed)
        && votes.iter().filter_map(|(_, vote)| vote.at_least()).any(|theirs| is_younger(theirs.timeline))
}

/// Everything that the candidate knows.
#[derive(Clone, Debug)]
pub struct Poll<'a> {
    /// The candidate's own position.
    pub own: &'a Vote,
    /// The votes of the other present nodes.
    pub votes: &'a [(NodeName, Vote)],
    /// The final positions of stopped nodes that have not reported a position in this election.
    pub final_positions: &'a [(NodeName, Position)],
    /// The nodes of the cluster that take no part. They decide nothing, and are named in the grounds.
    pub absent: &'a [NodeName],
    /// Whether the election timeout is over.
    pub timed_out: bool,
    /// Whether Pacemaker picks the candidate although the scores prefer the best node, so that yielding is useless.
    pub insists: bool,
    /// Whether the candidate can fetch WAL from another standby, without a restart and without being rewound.
    pub can_fetch: bool,
}

/// What the candidate has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Promote, for these reasons.
    Promote(Grounds),
    /// Another node holds more, or as much and is the better choice.
    Yield {
        /// The better node.
        to: NodeName,
        /// Its position.
        theirs: Position,
        /// The candidate's position.
        ours: Vote,
    },
    /// Another node holds more and is not the one to be promoted: the candidate has to fetch that first.
    CatchUp {
        /// The node that holds more.
        from: NodeName,
        /// Its position.
        theirs: Position,
        /// The candidate's position.
        ours: Position,
        /// Why that node is not promoted.
        because: String,
    },
    /// Ask again: these nodes may still report their position.
    Wait {
        /// Who is waited for; empty when it is the candidate itself.
        others: Vec<(NodeName, Vote)>,
    },
    /// The candidate, or the node that has to be promoted instead, is still replaying its WAL.
    Replays {
        /// The other node; none when it is the candidate itself.
        other: Option<NodeName>,
        /// How much is left, in bytes.
        to_replay: u64,
    },
    /// A node that is stopped holds more.
    DataElsewhere {
        /// The node.
        node: NodeName,
        /// Its last position.
        theirs: Position,
        /// The candidate's position.
        ours: Position,
    },
    /// A node on a manually created timeline holds more of the common WAL.
    DataInFork {
        /// The node.
        node: NodeName,
        /// Where it left the common timelines.
        theirs: Position,
        /// The candidate's position.
        ours: Position,
    },
    /// A node cannot report its position, but is known to have more.
    Hidden {
        /// The node.
        node: NodeName,
        /// Its known minimum.
        theirs: Position,
        /// Why it cannot report its position.
        why: String,
        /// The candidate's position.
        ours: Position,
    },
    /// A present node takes writes.
    AnotherPrimary {
        /// The node.
        node: NodeName,
    },
    /// No present node has more, but there is an objection on record to the candidate.
    Barred {
        /// The objection.
        objection: Objection,
    },
}

/// Decides by the votes, then by what is on record.
pub fn judge(candidate: &NodeName, poll: &Poll<'_>, on_record: &OnRecord) -> Verdict {
    let verdict = decide(poll);
    let position = match (&verdict, poll.own) {
        (Verdict::Promote(_), Vote::At(ours)) => ours.position,
        (Verdict::CatchUp { theirs, .. }, _) => *theirs,
        _ => return verdict,
    };
    match confirm(candidate, position, poll.votes, on_record) {
        Ok(()) => verdict,
        Err(objection) => Verdict::Barred { objection },
    }
}

/// Decides by the votes alone. Their order does not matter.
pub fn decide(poll: &Poll<'_>) -> Verdict {
    let verdict = compare(poll);
    let waits_for = match &verdict {
        Verdict::Promote(_) | Verdict::Yield { .. } | Verdict::CatchUp { .. } => who_replays_first(&verdict, poll),
        _ => None,
    };
    let replays = |(other, reach): (Option<&NodeName>, &Reach)| Verdict::Replays {
        other: other.cloned(),
        to_replay: reach.to_replay,
    };
    waits_for.map(replays).unwrap_or(verdict)
}

/// The replaying node to wait for, if there is nothing else to wait for.
fn who_replays_first<'a>(verdict: &Verdict, poll: &Poll<'a>) -> Option<(Option<&'a NodeName>, &'a Reach)> {
    let best = best(poll.votes).filter(|(_, theirs)| beats(theirs.position, poll));
    if let Some((node, theirs)) = best.filter(|(_, theirs)| theirs.replaying && !theirs.serves) {
        return Some((Some(node), theirs));
    }
    let ours = poll.own.reach().filter(|ours| ours.replaying).map(|ours| (None, ours));
    match verdict {
        // A node that is behind could not fetch the rest.
        Verdict::Yield { theirs, .. } if ours.is_some_and(|(_, ours)| !ours.serves && *theirs < ours.position) => ours,
        Verdict::Yield { to, .. } => {
            let there = known(poll.votes).find(|(node, _)| *node == to);
            there.filter(|(_, reach)| reach.replaying).map(|(node, reach)| (Some(node), reach))
        }
        _ => ours,
    }
}

fn compare(poll: &Poll<'_>) -> Verdict {
    if let Some((node, _)) = poll.votes.iter().filter(|(_, vote)| *vote == Vote::Primary).min_by_key(|v| &v.0) {
        return Verdict::AnotherPrimary { node: node.clone() };
    }
    if let Some((node, theirs)) = best(poll.votes).filter(|(_, theirs)| beats(theirs.position, poll)) {
        return in_favour_of(node, theirs, poll);
    }
    if let Vote::Fork(until) = poll.own {
        return Verdict::Barred { objection: Objection::MadeByHand { until: *until } };
    }
    let Vote::At(ours) = poll.own else { return Verdict::Wait { others: Vec::new() } };
    let unknown = without_position(poll.votes);
    if !unknown.is_empty() && !poll.timed_out {
        return Verdict::Wait { others: unknown };
    }
    if let Some(hidden) = hidden_beyond(ours.position, poll) {
        return hidden;
    }
    if let Some((node, theirs)) = forked_beyond(ours.position, poll.votes) {
        return Verdict::DataInFork { node: node.clone(), theirs, ours: ours.position };
    }
    if let Some((node, theirs)) = furthest_final_position(poll.final_positions, ours.position) {
        return Verdict::DataElsewhere { node, theirs, ours: ours.position };
    }
    if let Some((node, theirs)) = better_suited(ours, poll) {
        return Verdict::Yield { to: node.clone(), theirs: theirs.position, ours: poll.own.clone() };
    }
    Verdict::Promote(Grounds::of(ours.position, poll.votes, poll.final_positions, poll.absent))
}

fn known(votes: &[(NodeName, Vote)]) -> impl Iterator<Item = (&NodeName, &Reach)> {
    votes.iter().filter_map(|(node, vote)| Some((node, vote.reach()?)))
}

/// The highest rank. Ties go to the first name, so that every node names the same one.
fn best(votes: &[(NodeName, Vote)]) -> Option<(&NodeName, &Reach)> {
    known(votes).max_by_key(|(node, reach)| (rank(reach), Reverse(*node)))
}

/// By position. Ties go to a node that may be promoted, else to one whose WAL can be fetched now; then to the least
/// replay backlog, then to one that serves WAL, then to a quick replay.
fn rank(reach: &Reach) -> impl Ord + use<> {
    let is_fit = reach.unfit.is_none();
    let is_usable = is_fit || reach.serves || !reach.replaying;
    (reach.position, is_fit, is_usable, Reverse(reach.to_replay), reach.serves, !reach.replaying)
}

/// The order among nodes that are otherwise good enough.
fn suited<'a>(node: &'a NodeName, reach: &Reach) -> impl Ord + use<'a> {
    (reach.unfit.is_none(), Reverse(reach.to_replay), Reverse(node))
}

/// A candidate that does not know its own position may well be the best. It yields only after the election timeout, and
/// never to a node below its known minimum. A candidate without data is never the best.
fn beats(theirs: Position, poll: &Poll<'_>) -> bool {
    match poll.own {
        Vote::At(ours) => theirs > ours.position,
        Vote::Void | Vote::Fork(_) => true,
        Vote::Unknown { at_least, .. } => poll.timed_out && at_least.is_none_or(|at_least| theirs >= at_least),
        Vote::Incomplete { until, .. } => theirs >= *until,
        Vote::Primary | Vote::Silent => poll.timed_out,
    }
}

/// The verdict when another node has more than the candidate.
fn in_favour_of(node: &NodeName, theirs: &Reach, poll: &Poll<'_>) -> Verdict {
    let insists =
        || poll.insists.then(|| "Pacemaker does not promote it: a ban, a rule or a score prevents that".to_owned());
    let ours = if let Vote::At(ours) = poll.own { Some(ours) } else { None };
    let because = ours.and_then(|ours| insists().or_else(|| reason_to_fetch(theirs, ours)));
    let next = match ours.filter(|_| because.is_some()) {
        Some(ours) => fit_in_place_of(ours, theirs, poll),
        None => Some((node, theirs)),
    };
    let fitter = match next {
        // A node with the highest position may yield in its turn.
        Some((_, reach)) if reach.position == theirs.position => better_suited(reach, poll).or(next),
        _ => next,
    };
    match fitter {
        Some((fit, reach)) if poll.can_fetch => {
            Verdict::Yield { to: fit.clone(), theirs: reach.position, ours: poll.own.clone() }
        }
        _ => yield_or_fetch(node, theirs.position, poll, because),
    }
}

fn yield_or_fetch(node: &NodeName, theirs: Position, poll: &Poll<'_>, because: Option<String>) -> Verdict {
    match (because, poll.own) {
        (Some(because), Vote::At(ours)) if poll.can_fetch => {
            Verdict::CatchUp { from: node.clone(), theirs, ours: ours.position, because }
        }
        _ => Verdict::Yield { to: node.clone(), theirs, ours: poll.own.clone() },
    }
}

/// Why the candidate should fetch a node's WAL rather than yield to it.
fn reason_to_fetch(theirs: &Reach, ours: &Reach) -> Option<String> {
    // A node on an older timeline may be past the point where the newer one forked off.
    if theirs.position.timeline != ours.position.timeline {
        return None;
    }
    let to_replay = || format!("it has {} MB to replay", theirs.to_replay >> 20);
    theirs.unfit.clone().or_else(|| is_fetched_sooner(theirs, ours).then(to_replay))
}

/// Whether fetching and replaying the missing WAL here is quicker than the other node's replay.
fn is_fetched_sooner(theirs: &Reach, ours: &Reach) -> bool {
    let missing = theirs.end().bytes_beyond(ours.end());
    let here = ours.to_replay.saturating_add(missing.saturating_mul(2)).saturating_add(REPLAY_TOLERANCE);
    // On a slow disk, little WAL takes long too.
    let is_slower = theirs.replaying && !ours.replaying && theirs.to_replay > here.saturating_sub(REPLAY_TOLERANCE);
    theirs.serves && (theirs.to_replay > here || is_slower)
}

/// For a candidate that should not be promoted: the highest node that may be.
fn fit_in_place_of<'a>(ours: &Reach, best: &Reach, poll: &Poll<'a>) -> Option<(&'a NodeName, &'a Reach)> {
    if ours.unfit.is_none() || poll.insists {
        return None;
    }
    let fit = known(poll.votes).filter(|(_, reach)| reach.unfit.is_none());
    let fit = fit.filter(|(_, reach)| reach.position.timeline == best.position.timeline);
    fit.max_by_key(|(node, reach)| (reach.position, suited(node, reach)))
}

/// For a candidate with the highest position: the node to promote instead, if any.
fn better_suited<'a>(ours: &Reach, poll: &Poll<'a>) -> Option<(&'a NodeName, &'a Reach)> {
    if poll.insists {
        return None;
    }
    let sooner = |reach: &Reach| ours.to_replay > reach.to_replay.saturating_add(REPLAY_TOLERANCE);
    let fit = || known(poll.votes).filter(|(_, reach)| reach.unfit.is_none());
    let equal = fit().filter(|(_, reach)| reach.position == ours.position);
    let equal = equal.filter(|(_, reach)| ours.unfit.is_some() || sooner(reach));
    let equal = equal.max_by_key(|(node, reach)| suited(node, reach));
    // A node with less compares itself with the best of all nodes, and would yield to that one in its turn.
    let source = best(poll.votes).map_or(ours, |(_, theirs)| max_by_key(ours, theirs, |reach| rank(reach)));
    let behind = fit().filter(|(_, reach)| poll.can_fetch && reason_to_fetch(source, reach).is_some());
    behind.max_by_key(|(node, reach)| (reach.position, suited(node, reach))).or(equal)
}

/// The verdict when a node that cannot report its position is known to have more.
fn hidden_beyond(ours: Position, poll: &Poll<'_>) -> Option<Verdict> {
    let hidden = poll.votes.iter().filter_map(|(node, vote)| match vote {
        Vote::Unknown { why, at_least } => Some((node, (*at_least)?, why, poll.can_fetch)),
        // It accepts no connections.
        Vote::Incomplete { why, until } => Some((node, *until, why, false)),
        Vote::At(_) | Vote::Primary | Vote::Silent | Vote::Void | Vote::Fork(_) => None,
    });
    let more = hidden.filter(|(_, theirs, ..)| *theirs > ours);
    let (node, theirs, why, can_fetch) = more.max_by_key(|(node, theirs, ..)| (*theirs, Reverse(*node)))?;
    let because = "it cannot report its position".to_owned();
    Some(match poll.insists && can_fetch {
        true => Verdict::CatchUp { from: node.clone(), theirs, ours, because },
        false => Verdict::Hidden { node: node.clone(), theirs, why: why.clone(), ours },
    })
}

/// The forked node with the most common WAL, if that is more than the candidate has.
fn forked_beyond(ours: Position, votes: &[(NodeName, Vote)]) -> Option<(&NodeName, Position)> {
    let forks = votes.iter().filter_map(|(node, vote)| match vote {
        Vote::Fork(until) => Some((node, *until)),
        Vote::At(_) | Vote::Unknown { .. } | Vote::Incomplete { .. } | Vote::Primary | Vote::Silent | Vote::Void => {
            None
        }
    });
    forks.filter(|(_, until)| *until > ours).max_by_key(|(node, until)| (*until, Reverse(*node)))
}

fn without_position(votes: &[(NodeName, Vote)]) -> Vec<(NodeName, Vote)> {
    let nodes = votes.iter().filter(|(_, vote)| vote.may_change()).cloned();
    nodes.collect::<BTreeMap<_, _>>().into_iter().collect()
}

/// A primary's final position is the *start* of its shutdown checkpoint record: a standby that received the record ends
/// beyond it (seen with 15: checkpoint at 0/5328398, standby's end 0/5328410).
fn furthest_final_position(left: &[(NodeName, Position)], ours: Position) -> Option<(NodeName, Position)> {
    let lacking = left.iter().filter(|(_, theirs)| *theirs >= ours);
    lacking.max_by(|a, b| a.1.cmp(&b.1).then_with(|| b.0.cmp(&a.0))).cloned()
}

/// The final positions that bind this election. Those of the candidate, of nodes that reported a position and of forked
/// nodes are superseded by their votes. That of a voter that cannot report a position, or has no valid data yet, still
/// binds.
pub fn binding(
    left: &[(NodeName, Position)],
    candidate: &NodeName,
    votes: &[(NodeName, Vote)],
) -> Vec<(NodeName, Position)> {
    let reports = |vote: &Vote| matches!(vote, Vote::At(_) | Vote::Primary | Vote::Fork(_));
    let has_reported = |node: &NodeName| votes.iter().any(|(n, vote)| n == node && reports(vote));
    left.iter().filter(|(node, _)| node != candidate && !has_reported(node)).cloned().collect()
}

/// The voters for the final check of a promotion: every node that any vote since the last promotion lists. The
/// candidate may have missed the notification of the current election, and its earlier vote does not list nodes that
/// have joined since.
pub fn electorate<'a>(votes: impl IntoIterator<Item = (&'a NodeName, &'a [NodeName])>) -> Vec<NodeName> {
    let all = votes.into_iter().flat_map(|(voter, among)| among.iter().chain([voter]));
    all.collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

/// The bytes that separate the candidate from what a stopped node holds, the record at `theirs`
/// counted as one byte: its length is not known.
pub fn missing_bytes(theirs: Lsn, ours: Lsn) -> u64 {
    theirs.bytes_beyond(ours) + 1
}

/// The grounds of a promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grounds {
    /// The candidate's position.
    pub ours: Position,
    /// Every other node that the election knew of.
    pub others: BTreeMap<NodeName, Ground>,
    /// The record of synchronous commits, which the voters cover.
    pub sync_record: Option<SyncRecord>,
}

/// Why one node does not stand in the way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ground {
    /// It voted, and has no more WAL that counts.
    Voted(Vote),
    /// It reported no position within `election_timeout`, and is not known to have more. It may have.
    LeftOut(Vote),
    /// It takes no part, and the candidate is past its last known position, which may be only a lower bound.
    Stopped(Position),
    /// It was stopped with more WAL, up to this position, in which no synchronous commit was acknowledged.
    Unacknowledged(Position),
    /// It takes no part, and no final position of it counts: WAL that it alone has is out of reach.
    Absent,
}

impl Grounds {
    /// The grounds for a candidate that passed the rules, from the other votes, the binding final positions and the
    /// absent nodes.
    pub fn of(
        ours: Position,
        votes: &[(NodeName, Vote)],
        stopped: &[(NodeName, Position)],
        absent: &[NodeName],
    ) -> Self {
        let mut others = BTreeMap::new();
        let highest = |node: &NodeName| stopped.iter().filter(|(of, _)| of == node).map(|(_, at)| *at).max();
        for node in absent.iter().chain(stopped.iter().map(|(node, _)| node)) {
            others.insert(node.clone(), highest(node).map_or(Ground::Absent, Ground::Stopped));
        }
        for (node, vote) in votes {
            let ground = if vote.may_change() { Ground::LeftOut } else { Ground::Voted };
            others.insert(node.clone(), ground(vote.clone()));
        }
        Grounds { ours, others, sync_record: None }
    }

    /// The nodes that reported no position in time.
    pub fn left_out(&self) -> impl Iterator<Item = (&NodeName, &Vote)> {
        self.others.iter().filter_map(|(node, ground)| match ground {
            Ground::LeftOut(vote) => Some((node, vote)),
            Ground::Voted(_) | Ground::Stopped(_) | Ground::Unacknowledged(_) | Ground::Absent => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn position(timeline: u32, end: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(end) }
    }

    fn at(timeline: u32, end: u64) -> Vote {
        Vote::At(position(timeline, end).into())
    }

    const MB: u64 = 1 << 20;

    /// On timeline 1, with this many MB to replay.
    fn replaying(end: u64, mb: u64) -> Vote {
        Vote::At(Reach { to_replay: mb * MB, ..position(1, end).into() })
    }

    /// On timeline 1, and busy replaying. Others can fetch from it if it `serves`.
    fn at_it(end: u64, mb: u64, serves: bool) -> Vote {
        Vote::At(Reach { to_replay: mb * MB, replaying: true, serves, ..position(1, end).into() })
    }

    fn unfit(end: u64) -> Vote {
        Vote::At(Reach { unfit: Some("no room".to_owned()), ..position(1, end).into() })
    }

    fn unknown() -> Vote {
        Vote::Unknown { why: "replaying".to_owned(), at_least: None }
    }

    fn verdict(own: &Vote, votes: &[(&str, Vote)], left: &[(&str, Position)], timed_out: bool) -> Verdict {
        let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
        let left: Vec<_> = left.iter().map(|(name, position)| (node(name), *position)).collect();
        decide(&Poll {
            own,
            votes: &votes,
            final_positions: &left,
            absent: &[],
            timed_out,
            insists: false,
            can_fetch: true,
        })
    }

    #[test]
    fn a_small_backlog_on_a_slow_disk_is_fetched_and_not_waited_for() {
        let found = verdict(&at(1, 499 * MB), &[("slow", at_it(500 * MB, 100, true))], &[], false);
        assert!(matches!(found, Verdict::CatchUp { .. }), "{found:?}");
    }

    fn verdict_of_insisted(own: &Vote, votes: &[(&str, Vote)], timed_out: bool) -> Verdict {
        let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
        decide(&Poll {
            own,
            votes: &votes,
            final_positions: &[],
            absent: &[],
            timed_out,
            insists: true,
            can_fetch: true,
        })
    }

    fn yielded_to(verdict: &Verdict) -> &str {
        match verdict {
            Verdict::Yield { to, .. } => to.as_str(),
            other => panic!("{other:?}"),
        }
    }

    fn fetches_from(verdict: &Verdict) -> (&str, Position) {
        match verdict {
            Verdict::CatchUp { from, theirs, .. } => (from.as_str(), *theirs),
            other => panic!("{other:?}"),
        }
    }

    /// It is promoted, and nobody is left out.
    fn promotes(verdict: &Verdict) -> bool {
        matches!(verdict, Verdict::Promote(grounds) if grounds.left_out().next().is_none())
    }

    fn left_out(verdict: &Verdict) -> Option<Vec<(NodeName, Vote)>> {
        let Verdict::Promote(grounds) = verdict else { return None };
        Some(grounds.left_out().map(|(node, vote)| (node.clone(), vote.clone())).collect())
    }

    #[test]
    fn the_only_node_left_is_promoted() {
        assert!(promotes(&verdict(&at(1, 100), &[], &[], false)));
    }

    #[test]
    fn everybody_who_was_to_vote_is_asked_for() {
        let [a, b, c, d] = ["a", "b", "c", "d"].map(node);
        let (before, now) = ([a.clone(), b.clone()], [a.clone(), b.clone(), c.clone(), d.clone()]);
        // The candidate `a` was not reached by the second notification, nor was `d`.
        assert_eq!(electorate([(&a, &before[..]), (&b, &before[..]), (&c, &now[..])]), now);
        assert_eq!(electorate([(&a, &before[..]), (&c, &[][..])]), [a, b, c]);
    }

    #[test]
    fn the_candidate_wins_ties() {
        assert!(promotes(&verdict(&at(1, 100), &[("a", at(1, 100)), ("b", at(1, 99))], &[], false)));
    }

    #[test]
    fn a_candidate_that_is_behind_yields_to_the_best() {
        let votes = [("a", at(1, 101)), ("b", at(1, 103)), ("c", at(1, 103))];
        let expected = Verdict::Yield { to: node("b"), theirs: position(1, 103), ours: at(1, 100) };
        assert_eq!(verdict(&at(1, 100), &votes, &[], false), expected);
    }

    #[test]
    fn the_younger_timeline_wins_whatever_the_lsn() {
        let expected = Verdict::Yield { to: node("a"), theirs: position(2, 50), ours: at(1, 100) };
        assert_eq!(verdict(&at(1, 100), &[("a", at(2, 50))], &[], false), expected);
    }

    #[test]
    fn an_unknown_position_is_waited_for_and_then_left_out_by_name() {
        for vote in [unknown(), Vote::Silent] {
            let votes = [("a", vote.clone()), ("b", at(1, 90))];
            let named = vec![(node("a"), vote)];
            assert_eq!(verdict(&at(1, 100), &votes, &[], false), Verdict::Wait { others: named.clone() });
            assert_eq!(left_out(&verdict(&at(1, 100), &votes, &[], true)), Some(named));
        }
    }

    #[test]
    fn a_better_node_is_named_though_another_is_unknown() {
        let votes = [("a", unknown()), ("b", at(1, 200))];
        assert!(matches!(verdict(&at(1, 100), &votes, &[], false), Verdict::Yield { to, .. } if to == node("b")));
    }

    #[test]
    fn a_candidate_without_a_position_is_never_promoted() {
        for own in [unknown(), Vote::Silent] {
            for timed_out in [false, true] {
                assert_eq!(verdict(&own, &[], &[], timed_out), Verdict::Wait { others: Vec::new() });
            }
        }
    }

    #[test]
    fn a_candidate_that_cannot_tell_its_position_in_time_yields() {
        let votes = [("a", at(1, 5)), ("b", at(1, 7))];
        assert!(matches!(verdict(&unknown(), &votes, &[], false), Verdict::Wait { .. }));
        assert!(matches!(verdict(&unknown(), &votes, &[], true), Verdict::Yield { to, .. } if to == node("b")));
    }

    #[test]
    fn who_holds_nothing_yields_at_once_and_is_never_waited_for() {
        assert!(promotes(&verdict(&at(1, 100), &[("a", Vote::Void)], &[], false)));
        let expected = Verdict::Yield { to: node("b"), theirs: position(1, 7), ours: Vote::Void };
        assert_eq!(verdict(&Vote::Void, &[("a", Vote::Void), ("b", at(1, 7))], &[], false), expected);
        for timed_out in [false, true] {
            let nobody = Verdict::Wait { others: Vec::new() };
            assert_eq!(verdict(&Vote::Void, &[("a", Vote::Void)], &[], timed_out), nobody);
        }
    }

    #[test]
    fn nothing_is_promoted_beside_a_primary() {
        let votes = [("a", Vote::Primary), ("b", at(9, 9))];
        assert_eq!(verdict(&at(1, 100), &votes, &[], true), Verdict::AnotherPrimary { node: node("a") });
    }

    #[test]
    fn a_stopped_primarys_checkpoint_must_have_been_received() {
        let checkpoint = position(1, 0x532_8398);
        assert!(promotes(&verdict(&at(1, 0x532_8410), &[], &[("a", checkpoint)], false)));
        let ours = position(1, 0x532_8398);
        let expected = Verdict::DataElsewhere { node: node("a"), theirs: checkpoint, ours };
        assert_eq!(verdict(&Vote::At(ours.into()), &[], &[("a", checkpoint)], false), expected);
        assert_eq!(verdict(&Vote::At(ours.into()), &[], &[("a", checkpoint)], true), expected);
    }

    #[test]
    fn what_a_node_left_binds_until_it_tells_its_position_itself() {
        let left = [(node("a"), position(1, 150))];
        let binds = |vote: Vote| !binding(&left, &node("c"), &[(node("a"), vote)]).is_empty();
        for vote in [unknown(), Vote::Silent, Vote::Void] {
            assert!(binds(vote.clone()), "{vote:?}");
        }
        // More than its final position, or less: the present state of its directory counts.
        for vote in [at(1, 100), at(1, 150), at(1, 200), at(2, 100), Vote::Primary, Vote::Fork(position(1, 100))] {
            assert!(!binds(vote.clone()), "{vote:?}");
        }
        assert_eq!(binding(&left, &node("c"), &[]), left);
        assert_eq!(binding(&left, &node("a"), &[]), []);
    }

    #[test]
    fn what_an_earlier_primary_left_does_not_bind_the_next_timeline() {
        assert!(promotes(&verdict(&at(2, 200), &[], &[("a", position(1, 150))], false)));
    }

    fn knows_no_more_than(end: u64) -> Vote {
        Vote::Unknown { why: "the disk does not answer".to_owned(), at_least: Some(position(1, end)) }
    }

    #[test]
    fn who_is_known_to_have_more_is_not_left_out_though_it_cannot_tell_its_position() {
        let votes = [("a", knows_no_more_than(101)), ("b", knows_no_more_than(102)), ("c", knows_no_more_than(102))];
        assert!(matches!(verdict(&at(1, 100), &votes, &[], false), Verdict::Wait { others } if others.len() == 3));
        let hidden = verdict(&at(1, 100), &votes, &[], true);
        let why = "the disk does not answer".to_owned();
        let expected = Verdict::Hidden { node: node("b"), theirs: position(1, 102), why, ours: position(1, 100) };
        assert_eq!(hidden, expected, "a node without a position must not be yielded to");
        assert_eq!(fetches_from(&verdict_of_insisted(&at(1, 100), &votes, true)), ("b", position(1, 102)));
        let (own, votes) = (at(1, 100), votes.map(|(name, vote)| (node(name), vote)));
        let old = Poll {
            own: &own,
            votes: &votes,
            final_positions: &[],
            absent: &[],
            timed_out: true,
            insists: true,
            can_fetch: false,
        };
        assert_eq!(decide(&old), expected);
        let as_much = [("a", knows_no_more_than(100))];
        assert!(left_out(&verdict(&at(1, 100), &as_much, &[], true)).is_some_and(|nodes| nodes.len() == 1));
    }

    #[test]
    fn who_can_never_tell_more_is_not_waited_for_and_counts_with_what_it_has() {
        let incomplete = |end| Vote::Incomplete { why: "it is not consistent".to_owned(), until: position(1, end) };
        for timed_out in [false, true] {
            for insists in [false, true] {
                let of = |own: &Vote, votes: &[(&str, Vote)]| {
                    let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
                    decide(&Poll {
                        own,
                        votes: &votes,
                        final_positions: &[],
                        absent: &[],
                        timed_out,
                        insists,
                        can_fetch: true,
                    })
                };
                assert!(promotes(&of(&at(1, 100), &[("a", incomplete(100)), ("b", Vote::Void)])));
                let (why, ours) = ("it is not consistent".to_owned(), position(1, 100));
                let hidden = Verdict::Hidden { node: node("a"), theirs: position(1, 101), why, ours };
                assert_eq!(of(&at(1, 100), &[("a", incomplete(101))]), hidden, "nothing can be fetched from it");
                // Only a node that has as much is promoted in its place.
                let nobody = Verdict::Wait { others: Vec::new() };
                assert_eq!(yielded_to(&of(&incomplete(100), &[("a", at(1, 100))])), "a");
                assert_eq!(of(&incomplete(101), &[("a", at(1, 100)), ("b", incomplete(200))]), nobody);
            }
        }
        // Others are waited for all the same, and one of them may have it all.
        let waits = verdict(&at(1, 100), &[("a", incomplete(101)), ("b", unknown())], &[], false);
        assert!(matches!(waits, Verdict::Wait { others } if others == [(node("b"), unknown())]));
        assert_eq!(yielded_to(&verdict(&at(1, 100), &[("a", incomplete(101)), ("b", at(1, 101))], &[], false)), "b");
    }

    #[test]
    fn a_candidate_that_cannot_tell_its_position_yields_to_nobody_who_has_less_than_it_has_at_least() {
        let nobody = Verdict::Wait { others: Vec::new() };
        assert_eq!(verdict(&knows_no_more_than(8), &[("b", at(1, 7))], &[], true), nobody);
        assert_eq!(yielded_to(&verdict(&knows_no_more_than(7), &[("b", at(1, 7))], &[], true)), "b");
    }

    #[test]
    fn what_a_better_node_has_is_fetched_when_pacemaker_does_not_promote_that_one() {
        let votes = [("a", at(1, 101)), ("b", at(1, 103))];
        assert_eq!(yielded_to(&verdict(&at(1, 100), &votes, &[], false)), "b");
        assert_eq!(fetches_from(&verdict_of_insisted(&at(1, 100), &votes, false)), ("b", position(1, 103)));
        let own = at(1, 100);
        let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
        let old = Poll {
            own: &own,
            votes: &votes,
            final_positions: &[],
            absent: &[],
            timed_out: true,
            insists: true,
            can_fetch: false,
        };
        assert_eq!(yielded_to(&decide(&old)), "b");
    }

    #[test]
    fn who_wrote_beyond_the_fork_fetches_nothing_of_the_younger_line() {
        let record: History = "1@0/0 3@0/64".parse().unwrap();
        let received = |to_replay, serves| Vote::At(Reach { to_replay, serves, ..position(1, 150).into() });
        for (own, votes, expected) in [
            (at(1, 101), &[("a", at(3, 200))][..], true),
            (
                at(1, 101),
                &[("b", at(1, 90)), ("a", Vote::Unknown { why: String::new(), at_least: Some(position(3, 200)) })],
                true,
            ),
            (at(1, 100), &[("a", at(3, 200))], false),
            (received(50, true), &[("a", at(3, 200))], false),
            (received(49, true), &[("a", at(3, 200))], true),
            (received(50, false), &[("a", at(3, 200))], true),
            (at(2, 101), &[("a", at(3, 200))], true),
            (at(3, 150), &[("a", at(3, 200))], false),
            // The newer line is not there, or newer than the record.
            (at(1, 101), &[("a", at(1, 200)), ("b", Vote::Silent)], false),
            (at(3, 101), &[("a", at(4, 200))], false),
            (Vote::Void, &[("a", at(3, 200))], false),
        ] {
            let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
            assert_eq!(has_diverged(&own, &votes, Some(&record)), expected, "{own:?} {votes:?}");
            assert!(!has_diverged(&own, &votes, None));
        }
    }

    #[test]
    fn much_is_fetched_only_for_a_candidate_that_was_excluded_in_vain() {
        let near = (at(1, 36 * MB), position(1, 100 * MB));
        let far = (at(1, 35 * MB), position(1, 100 * MB));
        for (picked, little, much) in [(1, false, false), (2, true, false), (3, true, true)] {
            assert_eq!((insists(picked, near.1, &near.0), insists(picked, far.1, &far.0)), (little, much), "{picked}");
            assert_eq!(insists(picked, near.1, &unfit(100 * MB)), much, "{picked}");
        }
    }

    #[test]
    fn what_an_unfit_node_has_is_fetched_at_once() {
        assert_eq!(fetches_from(&verdict(&at(1, 100), &[("a", unfit(101))], &[], false)), ("a", position(1, 101)));
        // The unfit node yields to one that can fetch, and is promoted if there is none.
        assert_eq!(yielded_to(&verdict(&unfit(101), &[("a", at(1, 100)), ("b", at(1, 99))], &[], false)), "a");
        assert_eq!(yielded_to(&verdict(&unfit(100), &[("a", unfit(101)), ("b", at(1, 99))], &[], false)), "b");
        assert!(promotes(&verdict(&unfit(101), &[("a", unfit(100)), ("b", Vote::Void)], &[], false)));
        assert!(promotes(&verdict_of_insisted(&unfit(101), &[("a", at(1, 100))], false)));
        // From an older timeline it may not be able to fetch.
        assert_eq!(yielded_to(&verdict(&unfit(101), &[("a", at(2, 50))], &[], false)), "a");
        let younger = Vote::At(Reach { unfit: Some("no room".to_owned()), ..position(2, 101).into() });
        assert_eq!(yielded_to(&verdict(&at(1, 100), &[("a", younger.clone())], &[], false)), "a");
        assert!(promotes(&verdict(&younger, &[("a", at(1, 100))], &[], false)));
        // A node that cannot fetch yields directly to the one that can.
        let votes = [("a", younger.clone()), ("b", at(2, 50))];
        for ours in [at(1, 100), Vote::Void] {
            assert_eq!(yielded_to(&verdict(&ours, &votes, &[], false)), "b");
        }
    }

    #[test]
    fn of_equals_the_one_with_far_less_to_replay_is_promoted() {
        for (ours, theirs, yields) in
            [(129, 0, true), (128, 0, false), (900, 700, true), (0, 900, false), (900, 900, false)]
        {
            let verdict = verdict(&replaying(100, ours), &[("a", replaying(100, theirs))], &[], false);
            assert_eq!(!promotes(&verdict), yields, "{ours} and {theirs}: {verdict:?}");
        }
        assert!(promotes(&verdict_of_insisted(&replaying(100, 900), &[("a", at(1, 100))], false)));
        let votes = [("a", replaying(100, 5)), ("b", replaying(100, 4)), ("c", replaying(100, 4))];
        assert_eq!(yielded_to(&verdict(&replaying(100, 900), &votes, &[], false)), "b");
        assert_eq!(yielded_to(&verdict(&at(1, 99), &votes, &[], false)), "b");
    }

    #[test]
    fn what_a_node_with_hours_to_replay_has_is_fetched_when_that_is_sooner() {
        let hours = replaying(100 * MB, 5000);
        let near = at(1, 99 * MB);
        assert_eq!(fetches_from(&verdict(&near, &[("a", hours.clone())], &[], false)).0, "a");
        assert_eq!(yielded_to(&verdict(&hours, &[("a", near.clone())], &[], false)), "a");
        // It cannot send what lies in its files and is not replayed.
        let Vote::At(reach) = &hours else { panic!() };
        let mute = Vote::At(Reach { serves: false, ..reach.clone() });
        assert_eq!(yielded_to(&verdict(&near, &[("a", mute.clone())], &[], false)), "a");
        assert!(promotes(&verdict(&mute, &[("a", near)], &[], false)));
        // Much is missing, or as much is to be replayed here.
        assert_eq!(yielded_to(&verdict(&at(1, 0), &[("a", replaying(4000 * MB, 5000))], &[], false)), "a");
        assert_eq!(yielded_to(&verdict(&replaying(99 * MB, 4900), &[("a", hours)], &[], false)), "a");
    }

    fn replays(other: Option<&str>, mb: u64) -> Verdict {
        Verdict::Replays { other: other.map(node), to_replay: mb * MB }
    }

    #[test]
    fn who_replays_much_is_promoted_when_that_is_done() {
        for serves in [false, true] {
            let far = at_it(100, 129, serves);
            // The only one left.
            assert_eq!(verdict(&far, &[], &[], false), replays(None, 129));
            assert_eq!(verdict_of_insisted(&far, &[("a", at(1, 100))], true), replays(None, 129));
            // One that syncs its files after a crash may have little WAL to replay, and minutes to go.
            assert_eq!(verdict(&at_it(100, 1, serves), &[], &[], false), replays(None, 1));
            // A node that has as much and is done is promoted at once, whichever is picked.
            assert_eq!(yielded_to(&verdict(&far, &[("a", at(1, 100)), ("b", far.clone())], &[], false)), "a");
            assert!(promotes(&verdict(&at(1, 100), &[("b", far.clone())], &[], false)));
            // Nodes that are not done all wait for the one with less to replay.
            assert_eq!(verdict(&at_it(100, 900, serves), &[("a", far.clone())], &[], false), replays(Some("a"), 129));
            assert_eq!(verdict(&far, &[("a", at_it(100, 900, serves))], &[], false), replays(None, 129));
            // Waiting may not help for a node that is delayed, paused or down.
            let Vote::At(reach) = far else { panic!() };
            let still = Vote::At(Reach { replaying: false, ..reach });
            assert!(promotes(&verdict(&still, &[], &[], false)));
        }
    }

    #[test]
    fn who_has_less_than_one_that_replays_much_waits_for_it_or_fetches_it() {
        let (ours, far) = (at(1, 99), at_it(100, 5000, false));
        assert_eq!(verdict(&ours, &[("a", far.clone())], &[], false), replays(Some("a"), 5000));
        assert_eq!(verdict_of_insisted(&ours, &[("a", far.clone())], true), replays(Some("a"), 5000));
        assert_eq!(verdict(&unknown(), &[("a", far.clone())], &[], true), replays(Some("a"), 5000));
        assert_eq!(verdict(&far, &[("a", ours.clone())], &[], false), replays(None, 5000));
        let serves = at_it(100, 5000, true);
        assert_eq!(fetches_from(&verdict(&ours, &[("a", serves.clone())], &[], false)).0, "a");
        assert_eq!(yielded_to(&verdict(&serves, &[("a", ours)], &[], false)), "a");
        // It has no free space for a promotion, and nobody can fetch its WAL.
        let Vote::At(reach) = far else { panic!() };
        let full = Vote::At(Reach { unfit: Some("no room".to_owned()), ..reach });
        assert_eq!(verdict(&full, &[("a", at(1, 99))], &[], false), replays(None, 5000));
        assert_eq!(verdict(&at(1, 99), &[("a", full)], &[], false), replays(Some("a"), 5000));
    }

    #[test]
    fn an_unfit_candidate_passes_over_a_node_that_would_yield_in_its_turn() {
        for end in [99, 100] {
            let Vote::At(reach) = at(1, end) else { panic!() };
            let full = Vote::At(Reach { unfit: Some("no room".to_owned()), ..reach });
            let beside = |b: Vote| verdict(&full, &[("a", replaying(100, 5000)), ("b", b)], &[], false);
            assert_eq!(yielded_to(&beside(at(1, 99))), "b");
            assert_eq!(beside(at_it(99, 129, true)), replays(Some("b"), 129));
            assert_eq!(yielded_to(&beside(replaying(99, 5000))), "a");
        }
    }

    fn any_reach() -> impl Strategy<Value = Reach> {
        let replay = prop_oneof![3 => Just(0), 1 => 0_u64..4];
        let (often, seldom) = (proptest::bool::weighted(0.8), proptest::bool::weighted(0.2));
        (1_u32..4, 0_u64..6, replay, often, any::<bool>(), seldom).prop_map(
            |(timeline, end, replay, serves, replaying, unfit)| Reach {
                position: position(timeline, end),
                to_replay: replay * 100 * MB,
                serves,
                replaying,
                unfit: unfit.then(|| "no room".to_owned()),
            },
        )
    }

    #[test]
    fn a_timeline_that_a_person_made_is_never_better() {
        let fork = |end| Vote::Fork(position(1, end));
        for timed_out in [false, true] {
            assert!(promotes(&verdict(&at(1, 100), &[("a", fork(100))], &[], timed_out)));
            let expected = Verdict::DataInFork { node: node("b"), theirs: position(1, 110), ours: position(1, 100) };
            assert_eq!(verdict(&at(1, 100), &[("a", fork(105)), ("b", fork(110))], &[], timed_out), expected);
            assert_eq!(yielded_to(&verdict(&fork(100), &[("a", at(1, 50))], &[], timed_out)), "a");
            let barred = Verdict::Barred { objection: Objection::MadeByHand { until: position(1, 100) } };
            assert_eq!(verdict(&fork(100), &[("a", fork(200)), ("b", Vote::Silent)], &[], timed_out), barred);
        }
        // One of the others has all WAL up to its final position.
        assert_eq!(yielded_to(&verdict(&at(1, 100), &[("a", fork(110)), ("b", at(1, 120))], &[], false)), "b");
    }

    #[test]
    fn what_is_on_record_is_asked_last() {
        let lacks = crate::policy::election::candidacy::Disqualification {
            from: None,
            since: String::new(),
            why: String::new(),
        };
        let record = OnRecord { disqualifications: [(node("c"), lacks)].into(), ..OnRecord::default() };
        let of = |own: &Vote, votes: &[(&str, Vote)], insists: bool| {
            let votes: Vec<_> = votes.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
            let poll = Poll {
                own,
                votes: &votes,
                final_positions: &[],
                absent: &[],
                timed_out: true,
                insists,
                can_fetch: true,
            };
            judge(&node("c"), &poll, &record)
        };
        assert!(matches!(of(&at(1, 100), &[], false), Verdict::Barred { .. }));
        assert!(matches!(of(&at(1, 100), &[("a", Vote::Silent)], false), Verdict::Barred { .. }));
        assert!(matches!(of(&at(1, 100), &[("a", Vote::Primary)], false), Verdict::AnotherPrimary { .. }));
        // With what the other one has, it lacks nothing.
        assert!(promotes(&of(&at(1, 100), &[("a", at(1, 100))], false)));
        assert_eq!(yielded_to(&of(&at(1, 100), &[("a", at(1, 200))], false)), "a");
        assert_eq!(fetches_from(&of(&at(1, 100), &[("a", at(1, 200))], true)).0, "a");
    }

    fn any_vote() -> impl Strategy<Value = Vote> {
        prop_oneof![
            4 => any_reach().prop_map(Vote::At),
            1 => Just(unknown()),
            1 => (1_u32..4, 0_u64..6).prop_map(|(timeline, end)| Vote::Unknown {
                why: "x".to_owned(), at_least: Some(position(timeline, end))
            }),
            1 => (1_u32..4, 0_u64..6).prop_map(|(timeline, end)| Vote::Incomplete {
                why: "x".to_owned(), until: position(timeline, end)
            }),
            1 => Just(Vote::Silent),
            1 => Just(Vote::Void),
            1 => (1_u32..4, 0_u64..6).prop_map(|(timeline, end)| Vote::Fork(position(timeline, end))),
            1 => Just(Vote::Primary),
        ]
    }

    fn any_votes() -> impl Strategy<Value = Vec<(NodeName, Vote)>> {
        proptest::collection::vec(any_vote(), 0..6)
            .prop_map(|votes| votes.into_iter().enumerate().map(|(i, vote)| (node(&format!("srv{i}")), vote)).collect())
    }

    /// Whoever is picked first, following the verdicts ends at a node that nobody beats, or that fetches what the
    /// best has. Nobody is asked twice.
    fn follow_the_verdicts(known: &[(NodeName, Vote)], can_fetch: bool) {
        let highest = known.iter().filter_map(|(_, vote)| vote.at_least()).max();
        for (picked, _) in known {
            let (mut candidate, mut asked) = (picked.clone(), Vec::new());
            loop {
                assert!(!asked.contains(&candidate), "{candidate} is asked again after {asked:?}: {known:?}");
                let own = known.iter().find(|(name, _)| *name == candidate).unwrap().1.clone();
                let others: Vec<_> = known.iter().filter(|(name, _)| *name != candidate).cloned().collect();
                let poll = Poll {
                    own: &own,
                    votes: &others,
                    final_positions: &[],
                    absent: &[],
                    timed_out: false,
                    insists: false,
                    can_fetch,
                };
                asked.push(candidate);
                candidate = match decide(&poll) {
                    Verdict::Yield { to, .. } => to,
                    Verdict::CatchUp { from, theirs, .. } => {
                        assert!(can_fetch && highest == Some(theirs));
                        assert_eq!(known.iter().find(|(name, _)| *name == from).unwrap().1.at_least(), highest);
                        break;
                    }
                    // Whoever is yielded to is not excluded then: that would come back at once.
                    Verdict::Replays { .. } => {
                        assert!(asked.len() == 1, "{asked:?} yields in vain: {known:?}");
                        break;
                    }
                    verdict => {
                        assert!(promotes(&verdict));
                        assert_eq!(own.at_least(), highest);
                        break;
                    }
                };
            }
        }
    }

    /// Drawn votes seldom tie, and a tie is where one node may name another than the next does.
    #[test]
    fn yielding_ends_at_the_best_of_any_three() {
        let mut votes = Vec::new();
        for (end, mb) in [(0, 0), (0, 200), (1, 0), (1, 100), (1, 200), (1, 400)] {
            for (serves, replaying) in [(true, true), (true, false), (false, true), (false, false)] {
                for unfit in [None, Some("no room".to_owned())] {
                    let position = position(1, end);
                    votes.push(Vote::At(Reach { position, to_replay: mb * MB, serves, replaying, unfit }));
                }
            }
        }
        for a in &votes {
            for b in &votes {
                for c in &votes {
                    let known = [(node("a"), a.clone()), (node("b"), b.clone()), (node("c"), c.clone())];
                    follow_the_verdicts(&known, true);
                }
            }
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nothing_is_promoted_over_an_unknown_or_higher_position(
            own in any_vote(), votes in any_votes(), timed_out: bool, insists: bool, can_fetch: bool,
        ) {
            let verdict = decide(&Poll { own: &own, votes: &votes, final_positions: &[], absent: &[], timed_out, insists, can_fetch });
            if let Verdict::Yield { to, .. } = &verdict {
                prop_assert!(votes.iter().any(|(name, vote)| name == to && vote.reach().is_some()), "{verdict:?}");
            }
            let Some(left_out) = left_out(&verdict) else { return Ok(()) };
            let Vote::At(Reach { position: ours, .. }) = own else { panic!("promoted without a position") };
            for (name, vote) in &votes {
                prop_assert!(vote.at_least().is_none_or(|theirs| theirs <= ours));
                match vote {
                    Vote::Unknown { .. } | Vote::Silent => {
                        prop_assert!(timed_out && left_out.iter().any(|(n, _)| n == name));
                    }
                    Vote::Primary => prop_assert!(false, "promoted beside a primary"),
                    Vote::Fork(until) => prop_assert!(*until <= ours),
                    Vote::At(_) | Vote::Incomplete { .. } | Vote::Void => {}
                }
            }
        }

        #[test]
        fn the_order_of_the_votes_does_not_matter(
            own in any_vote(), votes in any_votes(), timed_out: bool, insists: bool, can_fetch: bool, turn in 0_usize..6,
        ) {
            let mut turned = votes.clone();
            if !turned.is_empty() {
                let by = turn % turned.len();
                turned.rotate_left(by);
            }
            let left = [];
            let one = decide(&Poll { own: &own, votes: &votes, final_positions: &left, absent: &[], timed_out, insists, can_fetch });
            let other = decide(&Poll { own: &own, votes: &turned, final_positions: &left, absent: &[], timed_out, insists, can_fetch });
            prop_assert_eq!(one, other);
        }

        #[test]
        fn yielding_ends_at_the_best(votes in any_votes(), can_fetch: bool) {
            let known: Vec<_> = votes.into_iter().filter(|(_, v)| matches!(v, Vote::At(_))).collect();
            follow_the_verdicts(&known, can_fetch);
        }
    }
}
