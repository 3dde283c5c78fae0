//! Which nodes may stand for election.
//!
//! # Objections on record
//!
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
//! | was disqualified while commits waited for it | yes, if it has lost no WAL ([`super::coverage`]) |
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
//!
//! # A node that was away
//!
//! May the cluster have gone on without this node while it was away?
//!
//! | the node | was away |
//! |---|---|
//! | was stopped without quorum at least [`CUT_OFF`] ago, and another one was the last primary | yes, whatever is on record |
//! | the same, a moment ago, or it was the last primary itself: it would have been fenced first | not for this reason |
//!
//! # Self-disqualification
//!
//! Does a node have to disqualify itself, because absent nodes may have more WAL?
//!
//! The questions are asked in the order of the rows, so that the usual answer needs no query.
//!
//! | before it stands for election, the node | disqualifies itself |
//! |---|---|
//! | could not have been [passed over](may_have_been_passed_over) even if it were alone | no |
//! | is established in the cluster, and was not [cut off](was_cut_off) | no |
//! | may have been passed over, given the nodes present | yes |
//!
//! | in an election, the node | disqualifies itself |
//! |---|---|
//! | has [enough](are_too_few) voters without the last primary | no |
//! | is disqualified, or has disqualified itself on this timeline before: an administrator has reinstated it | no |
//! | has enough voters, or enough nodes present; the last primary counts only if it speaks for the absent | no |
//! | any other | yes |
//!
//! # At the start
//!
//! May a node stand for election when it starts, provided that there is no [`objection`] to it?
//!
//! | at the start | eligible |
//! |---|---|
//! | another node has a primary's score, and is promoted, or that is unknown | no: the primary sets the scores |
//! | the node has no instance | no |
//! | what is on record cannot be read | no: it may hold an objection; a monitor asks again |
//! | any other; a primary's score may be left over from one that has been stopped | yes |

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::cause::{Cause, Reason};
use super::final_position::covers;
use crate::types::{Moment, Newer, NodeName, Nodes, Position, Score, Stored, SyncRecord, Timeline, Vote};

pub use super::cause::CAME_BACK_ALONE;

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

impl Disqualification {
    /// A disqualification that needs no confirmation, of a node that lacks an unknown amount of WAL.
    pub fn because(cause: Cause, since: Moment) -> Disqualification {
        Disqualification { from: None, since: since.compact(), why: Reason::Confirmed(cause).to_string() }
    }

    /// What happened, for decisions.
    pub fn reason(&self) -> Reason {
        Reason::parse(&self.why)
    }

    /// A disqualification by a primary that may be cut off without knowing it yet. In that case only the primary's own
    /// copy of the configuration has it, and the node is promoted regardless.
    pub fn unconfirmed(from: Option<Position>, since: String, why: &str) -> Disqualification {
        Disqualification { from, since, why: Reason::Unconfirmed(Cause::parse(why)).to_string() }
    }

    /// The confirmed form of an unconfirmed disqualification. It applies once a primary has had quorum after writing
    /// it: the node then either has it too, or is in the losing partition.
    pub fn confirmed(&self) -> Option<Disqualification> {
        match self.reason() {
            Reason::Unconfirmed(cause) => {
                Some(Disqualification { why: Reason::Confirmed(cause).to_string(), ..self.clone() })
            }
            Reason::Confirmed(_) => None,
        }
    }
}

impl fmt::Display for Disqualification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Disqualification { from, since, why } = self;
        if let Some(from) = from {
            return write!(f, "it lacks what was written after {from}, since {since}: {why}");
        }
        // The stored words cannot change, since other releases decide by them.
        let why = match self.reason() {
            Reason::Confirmed(Cause::CameBackInMinority { node, last }) => format!(
                "{node} started while half of the nodes or more were away, and {last} or another node may have been \
                 the primary without it"
            ),
            _ => why.clone(),
        };
        let since = since.parse::<Moment>().map_or_else(|_| since.clone(), |it| format!("{} UTC", it.plain()));
        write!(f, "it may lack commits: {why} (noted at {since})")
    }
}

/// What is on record.
#[derive(Clone, Debug, Default)]
pub struct OnRecord {
    /// The nodes that were disqualified.
    pub disqualifications: BTreeMap<NodeName, Disqualification>,
    /// The last primary and the timeline that it created.
    pub last: Option<(NodeName, Timeline)>,
    /// For each node, the newest timeline whose election it took part in. The entry disappears when the node leaves.
    pub witnessed: BTreeMap<NodeName, Timeline>,
    /// There is a record of synchronous commits.
    pub has_sync_record: bool,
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
        sync_record: SyncRecord,
        /// Its nodes without a position.
        missing: Nodes,
    },
    /// The record of synchronous commits cannot be read.
    UnreadableSyncRecord {
        /// Its beginning.
        text: String,
    },
}

/// The objection to a node, if any; `timeline` is where its WAL ends, if known.
pub fn objection(node: &NodeName, timeline: Option<Timeline>, on_record: &OnRecord) -> Option<Objection> {
    if let Some(disqualification) = on_record.disqualifications.get(node) {
        return Some(Objection::Disqualified(disqualification.clone()));
    }
    let ((primary, theirs), ours) = (on_record.last.as_ref()?, timeline?);
    let witnessed = on_record.witnessed.get(node).is_some_and(|witnessed| witnessed >= theirs);
    (ours < *theirs && !witnessed).then(|| Objection::LacksTimeline { ours, theirs: *theirs, primary: primary.clone() })
}

/// Checks that a node at this position may be promoted, given the votes of the others.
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
pub fn may_fetch(node: &NodeName, against: &Objection, on_record: &OnRecord, standbys: &[NodeName]) -> bool {
    // The last primary itself waits for all nodes: see [`reinstates_itself`].
    let Some((last, timeline)) = on_record.last.as_ref().filter(|(last, _)| last != node) else { return false };
    let mut others = standbys.iter().filter(|other| *other != node && !on_record.disqualifications.contains_key(other));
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
        | Objection::UnreadableSyncRecord { .. } => false,
    }
}

/// Whether another node may have been primary while this one was away, and no present node would know.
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
    let was_kept_out = |node| match on_record.disqualifications.get(node).map(Disqualification::reason) {
        Some(Reason::Confirmed(_)) => !on_record.has_sync_record,
        Some(Reason::Unconfirmed(_)) | None => false,
    };
    nodes.iter().any(|node| node != own && !present.contains(node) && !was_kept_out(node))
}

/// Whether so few nodes are present that an absent standby may have commits that none of them has. They can still have
/// quorum by the vote of a booting node: Pacemaker fences that node, and promotes before Corosync notices the loss.
pub fn are_too_few(nodes: &[NodeName], present: &[NodeName], on_record: &OnRecord) -> bool {
    let Some((last, _)) = &on_record.last else { return false };
    let may_have_more =
        |node: &NodeName| node != last && !present.contains(node) && !on_record.disqualifications.contains_key(node);
    present.len() * 2 < nodes.len() && !present.contains(last) && nodes.iter().any(may_have_more)
}

/// Whether the last primary's vote and final position cover the absent standbys. It has all their WAL unless it came
/// back without its data or its WAL, in which case it reports less than this node has.
pub fn covers_absent(vote: Option<&Vote>, left: Option<Position>, ours: Option<Position>) -> bool {
    if let Some(Vote::At(_) | Vote::Primary | Vote::Fork(_)) = vote {
        return true;
    }
    let reported = vote.and_then(Vote::at_least).max(left);
    reported.is_some_and(|reported| ours.is_none_or(|ours| covers(reported, ours)))
}

/// Whether the last primary, which disqualified itself because it came back alone, may reinstate itself.
pub fn reinstates_itself(own: &NodeName, nodes: &[NodeName], standbys: &[NodeName], on_record: &OnRecord) -> bool {
    disqualified_itself(own, on_record) && nodes.iter().all(|node| node == own || standbys.contains(node))
}

/// Whether this node is the last primary and has disqualified itself for coming back alone.
pub fn disqualified_itself(own: &NodeName, on_record: &OnRecord) -> bool {
    let is_last = on_record.last.as_ref().is_some_and(|(last, _)| last == own);
    let reason = on_record.disqualifications.get(own).map(Disqualification::reason);
    is_last && matches!(reason, Some(Reason::Confirmed(Cause::CameBackAlone(_))))
}

/// The score that a node gives itself when its instance starts, if it has to change. Without a primary nobody scores
/// the standbys, so each one without objection is a candidate and the election decides. With a primary an earlier score
/// is stale, and the primary will set a new one. Minus infinity is used rather than no score, because a constraint of
/// plus infinity would otherwise demote the primary in favour of this node.
pub fn score_at_start(now: Option<Score>, may_stand: bool) -> Option<Score> {
    match (may_stand, now) {
        (false, _) => Some(Score::NEVER),
        (true, Some(score)) if score.allows_promotion() => None,
        (true, _) => Some(Score::CANDIDATE),
    }
}

/// Whether a standby whose score forbids promotion becomes a candidate again.
pub fn stands_again(now: Option<Score>, promoted_elsewhere: bool, objected: bool) -> bool {
    !now.is_some_and(Score::allows_promotion) && !promoted_elsewhere && !objected
}

/// How long a starting node must have been without quorum for others to have gone on without it. Its start waits until
/// they are fenced, which is included in this time.
pub const CUT_OFF: Duration = Duration::from_secs(90);

/// Whether this node counts as having been away, given how long ago it was stopped without quorum.
pub fn was_cut_off(own: &NodeName, stopped_without_quorum: Option<Duration>, on_record: &OnRecord) -> bool {
    let was_another = on_record.last.as_ref().is_some_and(|(last, _)| last != own);
    was_another && stopped_without_quorum >= Some(CUT_OFF)
}

/// The cause with which a node disqualifies itself when the cluster may have gone on without it.
pub fn cause_on_return(own: &NodeName, on_record: &OnRecord) -> Cause {
    match &on_record.last {
        Some((last, _)) if last != own => Cause::CameBackInMinority { node: own.clone(), last: last.clone() },
        Some(_) | None => Cause::CameBackAlone(Some(own.clone())),
    }
}

/// A node, and what is on record.
#[derive(Clone, Copy, Debug)]
pub struct DoubtFacts<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// All nodes of the cluster, present or not.
    pub nodes: &'a [NodeName],
    /// The last primary and the disqualifications.
    pub on_record: &'a OnRecord,
}

/// Whether a node has just come back, and another may have been the primary meanwhile.
pub fn doubts_on_return<E>(
    DoubtFacts { own, nodes, on_record }: DoubtFacts<'_>,
    stopped_without_quorum: Option<Duration>,
    is_established: impl FnOnce() -> Result<bool, E>,
    present: impl FnOnce() -> Result<Vec<NodeName>, E>,
) -> Result<bool, E> {
    if !may_have_been_passed_over(own, nodes, std::slice::from_ref(own), on_record) {
        return Ok(false);
    }
    if !was_cut_off(own, stopped_without_quorum, on_record) && is_established()? {
        return Ok(false);
    }
    Ok(may_have_been_passed_over(own, nodes, &present()?, on_record))
}

/// Whether a node votes `among` so few that an absent standby may have more WAL. `doubted` is the timeline on which it
/// last disqualified itself.
pub fn doubts_in_minority<E>(
    DoubtFacts { own, nodes, on_record }: DoubtFacts<'_>,
    among: &[NodeName],
    doubted: impl FnOnce() -> Option<Timeline>,
    last_primary_covers_absent: impl FnOnce() -> Result<bool, E>,
    present: impl FnOnce() -> Result<Vec<NodeName>, E>,
) -> Result<bool, E> {
    let Some((last, timeline)) = &on_record.last else { return Ok(false) };
    let too_few = |these: &[NodeName], last_counts: bool| {
        let counted: Vec<_> = these.iter().filter(|node| last_counts || *node != last).cloned().collect();
        are_too_few(nodes, &counted, on_record)
    };
    if !too_few(among, false) || on_record.disqualifications.contains_key(own) || doubted() == Some(*timeline) {
        return Ok(false);
    }
    let covers_them = last_primary_covers_absent()?;
    Ok(too_few(among, covers_them) && too_few(&present()?, covers_them))
}

/// What a starting node knows.
#[derive(Clone, Copy, Debug)]
pub struct EligibilityFacts<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// The promotion scores of all nodes.
    pub scores: &'a BTreeMap<NodeName, Score>,
    /// It has an instance.
    pub has_instance: bool,
    /// It has read what is on record.
    pub knows_record: bool,
}

/// Decides. `promoted` is asked only if another node has a primary's score, and answers `None` if it does not know.
pub fn is_eligible(facts: EligibilityFacts<'_>, promoted: impl FnOnce() -> Option<Vec<NodeName>>) -> bool {
    let mut high =
        facts.scores.iter().filter(|(node, score)| *node != facts.own && **score >= Score::PRIMARY).peekable();
    let primary_elsewhere =
        high.peek().is_some() && promoted().is_none_or(|promoted| high.any(|(node, _)| promoted.contains(node)));
    !primary_elsewhere && facts.has_instance && facts.knows_record
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::types::Lsn;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn at(timeline: u32, end: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(end) }
    }

    fn lacks() -> Disqualification {
        Disqualification {
            from: Some(at(1, 50)),
            since: "20261124T080000Z".to_owned(),
            why: "it was not connected".to_owned(),
        }
    }

    #[test]
    fn the_last_primary_takes_itself_back_when_nobody_is_away() {
        let nodes = ["srv1", "srv2", "srv3"].map(node);
        let unknown = Disqualification { from: None, why: format!("srv1 {CAME_BACK_ALONE}"), ..lacks() };
        for (own, lacks, standbys, expected) in [
            ("srv1", Some(unknown.clone()), &nodes[..], true),
            ("srv1", Some(unknown.clone()), &nodes[1..], true),
            ("srv1", Some(unknown.clone()), &nodes[..2], false),
            ("srv1", Some(lacks()), &nodes[..], false),
            ("srv1", Some(Disqualification { from: None, ..lacks() }), &nodes[..], false),
            ("srv1", None, &nodes[..], false),
            ("srv2", Some(unknown), &nodes[..], false),
        ] {
            let on_record = OnRecord {
                disqualifications: lacks.map(|it| (node(own), it)).into_iter().collect(),
                ..on_record(&[], &[])
            };
            assert_eq!(reinstates_itself(&node(own), &nodes, standbys, &on_record), expected, "{own} {on_record:?}");
        }
    }

    #[test]
    fn the_last_primary_speaks_for_those_who_are_away_when_it_has_what_it_had() {
        let unknown = |at_least| Some(Vote::Unknown { why: String::new(), at_least });
        for (vote, left, expected) in [
            (Some(Vote::At(at(2, 4000).into())), None, true),
            (unknown(Some(at(2, 6000))), None, true),
            (unknown(Some(at(2, 4000))), None, false),
            (unknown(None), None, false),
            (Some(Vote::Void), None, false),
            (Some(Vote::Void), Some(at(2, 6000)), true),
            (None, None, false),
            // Where its shutdown checkpoint begins.
            (None, Some(at(2, 4880)), true),
            (None, Some(at(2, 4000)), false),
            (None, Some(at(1, 6000)), false),
        ] {
            assert_eq!(covers_absent(vote.as_ref(), left, Some(at(2, 5000))), expected, "{vote:?} {left:?}");
        }
    }

    /// srv1 was the last primary, on timeline 2.
    fn on_record(disqualified: &[&str], witnesses: &[&str]) -> OnRecord {
        OnRecord {
            has_sync_record: false,
            disqualifications: disqualified.iter().map(|name| (node(name), lacks())).collect(),
            last: Some((node("srv1"), Timeline(2))),
            witnessed: witnesses.iter().map(|name| (node(name), Timeline(2))).collect(),
        }
    }

    #[test]
    fn what_speaks_against_a_node() {
        for (disqualified, witnesses, timeline, expected) in [
            (&[][..], &[][..], Some(2), ""),
            (&[], &[], Some(3), ""),
            (&[], &[], None, ""),
            (&["srv2"], &[], Some(2), "disqualified"),
            (&["srv2"], &[], None, "disqualified"),
            (&["srv3"], &[], Some(2), ""),
            (&[], &[], Some(1), "timeline"),
            (&[], &["srv3"], Some(1), "timeline"),
            (&[], &["srv2"], Some(1), ""),
            (&["srv2"], &["srv2"], Some(1), "disqualified"),
        ] {
            let found = match objection(&node("srv2"), timeline.map(Timeline), &on_record(disqualified, witnesses)) {
                None => "",
                Some(Objection::Disqualified(_)) => "disqualified",
                Some(Objection::LacksTimeline { .. }) => "timeline",
                Some(
                    Objection::MadeByHand { .. }
                    | Objection::InMaintenance { .. }
                    | Objection::Unreadable { .. }
                    | Objection::Uncovered { .. }
                    | Objection::UnreadableSyncRecord { .. },
                ) => "another",
            };
            assert_eq!(found, expected, "{disqualified:?} {witnesses:?} {timeline:?}");
        }
        assert_eq!(objection(&node("srv2"), Some(Timeline(1)), &OnRecord::default()), None);
    }

    #[test]
    fn the_comparison_with_a_node_against_which_nothing_speaks_says_all() {
        let allowed = |ours: Position, others: &[(&str, Vote)], disqualified: &[&str]| {
            let others: Vec<_> = others.iter().map(|(name, vote)| (node(name), vote.clone())).collect();
            confirm(&node("srv2"), ours, &others, &on_record(disqualified, &[])).is_ok()
        };
        let reported = |timeline, end| Vote::At(at(timeline, end).into());
        // The last primary itself, with as much or less.
        assert!(allowed(at(2, 50), &[("srv1", reported(2, 50))], &["srv2"]));
        assert!(allowed(at(2, 50), &[("srv1", reported(2, 40))], &["srv2"]));
        // Neither of two disqualified nodes proves anything about what was lost.
        assert!(!allowed(at(2, 50), &[("srv3", reported(2, 40))], &["srv2", "srv3"]));
        assert!(allowed(at(2, 50), &[("srv3", reported(2, 40))], &["srv2"]));
        // One that lacks the last timeline, too.
        assert!(!allowed(at(1, 90), &[("srv3", reported(1, 40))], &[]));
        for silent in [Vote::Silent, Vote::Void, Vote::Unknown { why: String::new(), at_least: Some(at(2, 1)) }] {
            assert!(!allowed(at(2, 50), &[("srv1", silent)], &["srv2"]));
        }
        assert!(!allowed(at(2, 50), &[], &["srv2"]));
        assert!(allowed(at(2, 50), &[], &[]));
    }

    #[test]
    fn who_can_fetch_what_it_lacks_stands() {
        let lacks_timeline = Objection::LacksTimeline { ours: Timeline(1), theirs: Timeline(2), primary: node("srv1") };
        let disqualified = Objection::Disqualified(lacks());
        let by_hand = Objection::MadeByHand { until: at(1, 50) };
        for (own, against, disqualified, standbys, expected) in [
            ("srv2", &disqualified, &["srv2"][..], &["srv1", "srv2"][..], true),
            ("srv2", &lacks_timeline, &[], &["srv1", "srv2"], true),
            ("srv2", &by_hand, &[], &["srv1", "srv2"], false),
            // The last primary is away; srv3 has seen its election, and srv4 has not.
            ("srv2", &disqualified, &["srv2"], &["srv2", "srv4"], true),
            ("srv2", &lacks_timeline, &[], &["srv2", "srv3"], true),
            ("srv2", &lacks_timeline, &[], &["srv2", "srv4"], false),
            // The other one lacks something as well.
            ("srv2", &disqualified, &["srv2", "srv3"], &["srv2", "srv3"], false),
            ("srv2", &disqualified, &["srv1", "srv2"], &["srv1", "srv2"], false),
            ("srv2", &lacks_timeline, &["srv1"], &["srv1", "srv2"], false),
            // It is the node itself.
            ("srv1", &disqualified, &["srv1"], &["srv1", "srv2"], false),
        ] {
            let standbys: Vec<_> = standbys.iter().map(|name| node(name)).collect();
            let may = may_fetch(&node(own), against, &on_record(disqualified, &["srv3"]), &standbys);
            assert_eq!(may, expected, "{own} {against:?} {disqualified:?} {standbys:?}");
        }
        assert!(!may_fetch(&node("srv2"), &disqualified, &OnRecord::default(), &[node("srv1"), node("srv2")]));
    }

    #[test]
    fn who_comes_back_alone_may_have_been_passed_over() {
        let passed_over = |own: &str, nodes: &[&str], present: &[&str], disqualified: &[&str]| {
            let nodes: Vec<_> = nodes.iter().map(|name| node(name)).collect();
            let present: Vec<_> = present.iter().map(|name| node(name)).collect();
            may_have_been_passed_over(&node(own), &nodes, &present, &on_record(disqualified, &[]))
        };
        let (two, three) = (["srv1", "srv2"], ["srv1", "srv2", "srv3"]);
        for (own, nodes, present, disqualified, expected) in [
            ("srv2", &two[..], &["srv2"][..], &[][..], true),
            ("srv2", &two, &["srv1", "srv2"], &[], false),
            // The last primary itself: whoever was there could have taken its place.
            ("srv1", &two, &["srv1"], &[], true),
            ("srv1", &two, &["srv1"], &["srv2"], false),
            ("srv1", &["srv1"], &["srv1"], &[], false),
            // A majority of the nodes includes one that was there.
            ("srv2", &three, &["srv2", "srv3"], &[], false),
            ("srv2", &three, &["srv2"], &[], true),
            ("srv1", &three, &["srv1"], &["srv2"], true),
            ("srv1", &three, &["srv1"], &["srv2", "srv3"], false),
            ("srv3", &["srv1", "srv2", "srv3", "srv4"], &["srv3", "srv4"], &[], true),
            // Half of the nodes with the vote of a device: the other half may have gone on after that.
            ("srv3", &["srv1", "srv2", "srv3", "srv4"], &["srv1", "srv3"], &[], true),
            ("srv3", &["srv1", "srv2", "srv3", "srv4"], &["srv1", "srv3"], &["srv2"], true),
            ("srv3", &["srv1", "srv2", "srv3", "srv4"], &["srv1", "srv3"], &["srv2", "srv4"], false),
        ] {
            assert_eq!(
                passed_over(own, nodes, present, disqualified),
                expected,
                "{own} of {nodes:?} with {present:?}, {disqualified:?}"
            );
        }
        assert!(!may_have_been_passed_over(&node("srv2"), &[node("srv1"), node("srv2")], &[], &OnRecord::default()));
    }

    #[test]
    fn a_disqualification_shows_that_nobody_went_on_only_when_it_is_confirmed() {
        let (nodes, first) =
            (["srv1", "srv2"].map(node), Disqualification::unconfirmed(lacks().from, lacks().since, &lacks().why));
        assert_eq!((first.confirmed(), lacks().confirmed()), (Some(lacks()), None));
        let on_record = OnRecord { disqualifications: [(node("srv2"), first)].into(), ..on_record(&[], &[]) };
        assert!(may_have_been_passed_over(&nodes[0], &nodes, &nodes[..1], &on_record));
        assert!(objection(&nodes[1], None, &on_record).is_some());
    }

    #[test]
    fn a_minority_may_lack_what_a_standby_has_that_is_away() {
        let nodes = ["srv1", "srv2", "srv3", "srv4", "srv5"].map(node);
        for (count, present, disqualified, expected) in [
            (2, &["srv2"][..], &[][..], false),
            (3, &["srv2"], &[], true),
            (3, &["srv2"], &["srv3"], false),
            (3, &["srv1"], &[], false),
            (3, &["srv2", "srv3"], &[], false),
            (4, &["srv2", "srv3"], &[], false),
            (5, &["srv2", "srv3"], &["srv4"], true),
            (5, &["srv1", "srv3"], &[], false),
        ] {
            let present: Vec<_> = present.iter().map(|name| node(name)).collect();
            let found = are_too_few(&nodes[..count], &present, &on_record(disqualified, &[]));
            assert_eq!(found, expected, "{present:?} of {count}, {disqualified:?}");
        }
    }

    #[test]
    fn who_stands() {
        let (high, low) = (Some(Score::of_rank(0)), Some(Score::NEVER));
        for (now, may_stand, expected) in [
            (None, true, Some(Score::CANDIDATE)),
            (low, true, Some(Score::CANDIDATE)),
            (high, true, None),
            (None, false, low),
            (high, false, low),
        ] {
            assert_eq!(score_at_start(now, may_stand), expected, "{now:?} {may_stand}");
        }
        assert!(stands_again(low, false, false) && stands_again(None, false, false));
        assert!(
            !stands_again(high, false, false) && !stands_again(low, true, false) && !stands_again(low, false, true)
        );
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        /// A node promoted despite an objection has at least as much as some node without one.
        #[test]
        fn nobody_with_an_objection_is_promoted_by_itself(
            ours in (1_u32..4, 0_u64..5), theirs in (1_u32..4, 0_u64..5), disqualified: (bool, bool), witness: bool,
        ) {
            let all = [("srv2", disqualified.0), ("srv3", disqualified.1)];
            let names: Vec<_> = all.iter().filter(|(_, disqualified)| *disqualified).map(|(name, _)| *name).collect();
            let record = on_record(&names, if witness { &["srv3"] } else { &[] });
            let (ours, theirs) = (at(ours.0, ours.1), at(theirs.0, theirs.1));
            let others = [(node("srv3"), Vote::At(theirs.into()))];
            let against = objection(&node("srv2"), Some(ours.timeline), &record).is_some();
            let trusted = objection(&node("srv3"), Some(theirs.timeline), &record).is_none();
            let allowed = confirm(&node("srv2"), ours, &others, &record).is_ok();
            prop_assert_eq!(allowed, !against || trusted && theirs <= ours);
        }
    }

    #[test]
    fn with_synchronous_commits_no_node_trusts_its_configuration_alone() {
        let (own, all) = (node("srv1"), [node("srv1"), node("srv2")]);
        for has_sync_record in [false, true] {
            let on_record = OnRecord { has_sync_record, ..on_record(&["srv2"], &[]) };
            assert_eq!(may_have_been_passed_over(&own, &all, &all[..1], &on_record), has_sync_record);
        }
    }

    #[test]
    fn the_table() {
        let rows = [
            (Some("b"), Some(90), true),
            (Some("b"), Some(89), false),
            (Some("b"), None, false),
            (Some("a"), Some(90), false),
            (None, Some(90), false),
        ];
        for (last, ago, away) in rows {
            let on_record =
                OnRecord { last: last.map(|last| (last.parse().unwrap(), Timeline(1))), ..OnRecord::default() };
            assert_eq!(
                was_cut_off(&"a".parse().unwrap(), ago.map(Duration::from_secs), &on_record),
                away,
                "{last:?} {ago:?}"
            );
        }
    }

    fn names(text: &str) -> Vec<NodeName> {
        text.split_whitespace().map(|name| name.parse().unwrap()).collect()
    }

    fn with_last_primary(last: &str, disqualified: &str) -> OnRecord {
        let lacks = Disqualification { from: None, since: String::new(), why: String::new() };
        let lacks = names(disqualified).into_iter().map(|node| (node, lacks.clone())).collect();
        OnRecord {
            last: names(last).pop().map(|last| (last, Timeline(2))),
            disqualifications: lacks,
            ..OnRecord::default()
        }
    }

    /// `None`: the question fails.
    #[test]
    fn every_return() {
        let nodes = names("a b c");
        for (last, cut_off, established, present, expected) in [
            ("", None, None, None, Ok(false)),
            ("b", None, Some(true), None, Ok(false)),
            ("b", None, Some(false), Some("a"), Ok(true)),
            ("b", None, Some(false), Some("a c"), Ok(false)),
            ("b", Some(90), None, Some("a"), Ok(true)),
            ("b", None, None, Some("a"), Err(())),
            ("b", None, Some(false), None, Err(())),
        ] {
            let facts = DoubtFacts { own: &nodes[0], nodes: &nodes, on_record: &with_last_primary(last, "") };
            let ago = cut_off.map(Duration::from_secs);
            let found = doubts_on_return(facts, ago, || established.ok_or(()), || present.map(names).ok_or(()));
            assert_eq!(found, expected, "{last} {cut_off:?} {established:?} {present:?}");
        }
    }

    /// `None`: the question fails.
    #[test]
    fn every_minority() {
        let nodes = names("a b c");
        for (last, disqualified, among, doubted, covers_them, present, expected) in [
            ("", "", "a", None, None, None, Ok(false)),
            ("b", "", "a c", None, None, None, Ok(false)),
            ("b", "a", "a", None, None, None, Ok(false)),
            ("b", "", "a", Some(2), None, None, Ok(false)),
            ("b", "", "a", Some(1), Some(false), Some("a"), Ok(true)),
            ("b", "", "a b", None, Some(true), None, Ok(false)),
            ("b", "", "a b", None, Some(false), Some("a b"), Ok(true)),
            ("b", "", "a", None, Some(true), Some("a b"), Ok(false)),
            ("b", "", "a", None, Some(false), Some("a c"), Ok(false)),
            ("b", "", "a", None, None, Some("a"), Err(())),
            ("b", "", "a", None, Some(false), None, Err(())),
        ] {
            let facts = DoubtFacts { own: &nodes[0], nodes: &nodes, on_record: &with_last_primary(last, disqualified) };
            let (voters, there) = (names(among), || present.map(names).ok_or(()));
            let found = doubts_in_minority(facts, &voters, || doubted.map(Timeline), || covers_them.ok_or(()), there);
            assert_eq!(found, expected, "{last} {disqualified} {among} {doubted:?} {covers_them:?} {present:?}");
        }
    }

    #[test]
    fn every_start() {
        let [a, b] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        for (scored, promoted, has_instance, knows_record, expected) in [
            ((&b, Score::CANDIDATE), None, true, true, true),
            ((&a, Score::PRIMARY), None, true, true, true),
            ((&b, Score::PRIMARY), Some(vec![]), true, true, true),
            ((&b, Score::PRIMARY), Some(vec![a.clone()]), true, true, true),
            ((&b, Score::PRIMARY), Some(vec![b.clone()]), true, true, false),
            ((&b, Score::PRIMARY), None, true, true, false),
            ((&b, Score::CANDIDATE), None, false, true, false),
            ((&b, Score::CANDIDATE), None, true, false, false),
        ] {
            let scores = BTreeMap::from([(scored.0.clone(), scored.1)]);
            let facts = EligibilityFacts { own: &a, scores: &scores, has_instance, knows_record };
            assert_eq!(is_eligible(facts, || promoted.clone()), expected, "{facts:?} {promoted:?}");
        }
    }
}
