//! Is there an objection on record to promoting a node, whatever the votes say?
//!
//! | the node | may be promoted |
//! |---|---|
//! | was disqualified: the last primary went on without it | no |
//! | came back alone, and another may have gone on without it meanwhile | no; it disqualifies itself |
//! | votes among fewer than half of the nodes, and the last primary and a standby that may have more are away | no; it disqualifies itself |
//! | came back alone, was the last primary, and all others are back as standbys | yes: no absent node has more |
//! | lacks the timeline of the last primary, and has been in the cluster since its creation | yes: nobody had received it |
//! | lacks that timeline, and was away since | no |
//! | any of these, and a node without objection has reported no more WAL | yes: the comparison decides |
//! | was disqualified, but received all WAL of the last primary at its clean stop | yes: that reinstated it |
//! | was disqualified while commits waited for it | yes, if it has lost no WAL ([`super::confirmed`]) |
//!
//! A node that may not be promoted is still a candidate if it can fetch what it lacks from one that may
//! ([`may_fetch`]).
//!
//! *No* holds until the cause is gone or an administrator gives up the missing WAL. It survives restarts of agents,
//! nodes and the whole cluster.
//!
//! **Alone**: quorum ensures that two partitions that acted one after the other share a node, and with it the cluster
//! configuration that records disqualifications. A quorum device breaks that: it can vote for one node and, days later,
//! for the other, whose configuration is days old. So a node that has just come back trusts its configuration only if
//! more than half of the nodes are present.

use std::collections::BTreeMap;
use std::fmt;

use super::final_position::covers;
use crate::types::{Claim, Newer, NodeName, Nodes, Position, Score, Stored, Timeline, Vote};

/// A disqualification: since when, and from which position, a node lacks the last primary's WAL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disqualification {
    /// The end of the primary's WAL at that time, if known.
    pub from: Option<Position>,
    /// The time, for display.
    pub since: String,
    /// What happened.
    pub why: String,
}

/// Ends the reason of a disqualification that may not have reached the node itself.
const UNCONFIRMED: &str = " (unconfirmed)";

impl Disqualification {
    /// A disqualification by a primary that may be cut off without knowing it yet. In that case only the primary's own
    /// copy of the configuration has it, and the node is promoted regardless.
    #[must_use]
    pub fn unconfirmed(from: Option<Position>, since: String, why: &str) -> Disqualification {
        Disqualification { from, since, why: format!("{why}{UNCONFIRMED}") }
    }

    /// The confirmed form of an unconfirmed disqualification. It applies once a primary has had quorum after writing
    /// it: the node then either has it too, or is in the losing partition.
    #[must_use]
    pub fn confirmed(&self) -> Option<Disqualification> {
        self.why.strip_suffix(UNCONFIRMED).map(|why| Disqualification { why: why.to_owned(), ..self.clone() })
    }
}

impl fmt::Display for Disqualification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Disqualification { from, since, why } = self;
        match from {
            Some(from) => write!(f, "it lacks what was written after {from}, since {since}: {why}"),
            None => write!(f, "it may lack what was written since before {since}: {why}"),
        }
    }
}

/// What is on record.
#[derive(Clone, Debug, Default)]
pub struct OnRecord {
    /// The nodes that were disqualified.
    pub lacks: BTreeMap<NodeName, Disqualification>,
    /// The last primary and the timeline that it created.
    pub last: Option<(NodeName, Timeline)>,
    /// For each node, the newest timeline whose election it took part in. The entry disappears when the node leaves.
    pub witnessed: BTreeMap<NodeName, Timeline>,
    /// There is a record of synchronous commits.
    pub has_claim: bool,
}

/// Why a node may not be promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It was disqualified.
    Disqualified(Disqualification),
    /// It lacks the timeline of the last primary.
    LacksTimeline {
        /// The node's timeline.
        ours: Timeline,
        /// The last primary's timeline.
        theirs: Timeline,
        /// The last primary.
        primary: NodeName,
    },
    /// The last primary may still take writes: its node is in maintenance, and may have left without being fenced.
    InMaintenance {
        /// The last primary.
        primary: NodeName,
    },
    /// It is on a manually created timeline.
    MadeByHand {
        /// Where that forked from the cluster's history.
        until: Position,
    },
    /// The cluster has an entry in a newer format, which might forbid the promotion.
    Unreadable {
        /// The entry.
        entry: Stored,
        /// Why it cannot be read.
        why: Newer,
    },
    /// An acknowledged commit may be only on nodes that report no position: see [`super::coverage`].
    Uncovered {
        /// The record of synchronous commits.
        claim: Claim,
        /// Its nodes without a position.
        missing: Nodes,
    },
    /// The record of synchronous commits cannot be read.
    UnreadableClaim {
        /// Its beginning.
        text: String,
    },
}

/// The objection to a node, if any; `timeline` is where its WAL ends, if known.
#[must_use]
pub fn objection(node: &NodeName, timeline: Option<Timeline>, on_record: &OnRecord) -> Option<Objection> {
    if let Some(lacks) = on_record.lacks.get(node) {
        return Some(Objection::Disqualified(lacks.clone()));
    }
    let ((primary, theirs), ours) = (on_record.last.as_ref()?, timeline?);
    let witnessed = on_record.witnessed.get(node).is_some_and(|witnessed| witnessed >= theirs);
    (ours < *theirs && !witnessed).then(|| Objection::LacksTimeline { ours, theirs: *theirs, primary: primary.clone() })
}

/// Checks that a node at this position may be promoted, given the votes of the others.
///
/// # Errors
/// The objection to the node.
pub fn confirm(
    node: &NodeName,
    position: Position,
    others: &[(NodeName, Vote)],
    on_record: &OnRecord,
) -> Result<(), Objection> {
    let Some(found) = objection(node, Some(position.timeline), on_record) else { return Ok(()) };
    let trusted = others.iter().filter_map(|(other, vote)| Some((other, vote.reach()?.position)));
    let mut trusted = trusted.filter(|(other, at)| objection(other, Some(at.timeline), on_record).is_none());
    if trusted.any(|(_, at)| at <= position) { Ok(()) } else { Err(found) }
}

/// Whether a node is a candidate despite an objection, because a standby without objection (the last primary or
/// another) has what it lacks. If a ban keeps that standby from promotion, this node is promoted after fetching all of
/// it; the election enforces that ([`confirm`]).
#[must_use]
pub fn may_fetch(node: &NodeName, against: &Objection, on_record: &OnRecord, standbys: &[NodeName]) -> bool {
    // The last primary itself waits for all nodes: see [`reinstates_itself`].
    let Some((last, timeline)) = on_record.last.as_ref().filter(|(last, _)| last != node) else { return false };
    let mut others = standbys.iter().filter(|other| *other != node && !on_record.lacks.contains_key(other));
    match against {
        Objection::Disqualified(_) => others.next().is_some(),
        // Otherwise nodes that were both away would qualify each other.
        Objection::LacksTimeline { .. } => {
            others.any(|other| other == last || on_record.witnessed.get(other) >= Some(timeline))
        }
        Objection::MadeByHand { .. }
        | Objection::InMaintenance { .. }
        | Objection::Unreadable { .. }
        | Objection::Uncovered { .. }
        | Objection::UnreadableClaim { .. } => false,
    }
}

/// Whether another node may have been primary while this one was away, and no present node would know.
#[must_use]
pub fn may_have_been_passed_over(
    own: &NodeName,
    nodes: &[NodeName],
    present: &[NodeName],
    on_record: &OnRecord,
) -> bool {
    let Some((last, _)) = &on_record.last else { return false };
    if present.len() * 2 > nodes.len() {
        return false;
    }
    if last != own && !present.contains(last) {
        return true;
    }
    // The last primary known to this node may have been away just as long. A disqualified node was not promoted, unless
    // an administrator gave up this node's data, and was then told not to start it alone. Or unless it was
    // promoted on this node's vote, and this node failed the moment after: too much of a risk for synchronous commits.
    let was_kept_out =
        |node| !on_record.has_claim && on_record.lacks.get(node).is_some_and(|lacks| lacks.confirmed().is_none());
    nodes.iter().any(|node| node != own && !present.contains(node) && !was_kept_out(node))
}

/// Whether so few nodes are present that an absent standby may have commits that none of them has. They can still have
/// quorum by the vote of a booting node: Pacemaker fences that node, and promotes before Corosync notices the loss.
#[must_use]
pub fn are_too_few(nodes: &[NodeName], present: &[NodeName], on_record: &OnRecord) -> bool {
    let Some((last, _)) = &on_record.last else { return false };
    let may_have_more =
        |node: &NodeName| node != last && !present.contains(node) && !on_record.lacks.contains_key(node);
    present.len() * 2 < nodes.len() && !present.contains(last) && nodes.iter().any(may_have_more)
}

/// Whether the last primary's vote and final position cover the absent standbys. It has all their WAL unless it came
/// back without its data or its WAL, in which case it reports less than this node has.
#[must_use]
pub fn covers_absent(vote: Option<&Vote>, left: Option<Position>, ours: Option<Position>) -> bool {
    if let Some(Vote::At(_) | Vote::Primary | Vote::Fork(_)) = vote {
        return true;
    }
    let reported = vote.and_then(Vote::at_least).max(left);
    reported.is_some_and(|reported| ours.is_none_or(|ours| covers(reported, ours)))
}

/// Whether the last primary, which disqualified itself because it came back alone, may reinstate itself.
#[must_use]
pub fn reinstates_itself(own: &NodeName, nodes: &[NodeName], standbys: &[NodeName], on_record: &OnRecord) -> bool {
    disqualified_itself(own, on_record) && nodes.iter().all(|node| node == own || standbys.contains(node))
}

/// The reason that a node records when it disqualifies itself for coming back alone.
pub const CAME_BACK_ALONE: &str = "came back alone, and another node may have been the primary meanwhile";

/// Whether this node is the last primary and has disqualified itself for coming back alone.
#[must_use]
pub fn disqualified_itself(own: &NodeName, on_record: &OnRecord) -> bool {
    let is_last = on_record.last.as_ref().is_some_and(|(last, _)| last == own);
    is_last && on_record.lacks.get(own).is_some_and(|lacks| lacks.why.ends_with(CAME_BACK_ALONE))
}

/// The score that a node gives itself when its instance starts, if it has to change. Without a primary nobody scores
/// the standbys, so each one without objection is a candidate and the election decides. With a primary an earlier score
/// is stale, and the primary will set a new one. Minus infinity is used rather than no score, because a constraint of
/// plus infinity would otherwise demote the primary in favour of this node.
#[must_use]
pub fn score_at_start(now: Option<Score>, may_stand: bool) -> Option<Score> {
    match (may_stand, now) {
        (false, _) => Some(Score::NEVER),
        (true, Some(score)) if score.allows_promotion() => None,
        (true, _) => Some(Score::CANDIDATE),
    }
}

/// Whether a standby whose score forbids promotion becomes a candidate again.
#[must_use]
pub fn stands_again(now: Option<Score>, promoted_elsewhere: bool, objected: bool) -> bool {
    !now.is_some_and(Score::allows_promotion) && !promoted_elsewhere && !objected
}

#[cfg(test)]
#[path = "candidacy_tests.rs"]
mod tests;
