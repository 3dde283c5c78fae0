//! The synchronous standbys that a primary or a candidate should have.
//!
//! # The setting
//!
//! Which setting should a primary have?
//!
//! | | commits wait for |
//! |---|---|
//! | enough standbys count | `sync_standbys` of them |
//! | fewer count, `sync=on` | all that count; nobody if none does |
//! | fewer count, `sync=strict` | `sync_standbys` of those and the ones named so far |
//! | at a promotion | as many of the voters in the record as it needs; under `strict` never fewer than `sync_standbys` |
//! | at a promotion without a record | `sync_standbys` of the voters, or under `sync=on` all if they are fewer |
//!
//! A setting may have fewer names than it waits for. Commits then wait until a monitor has found another standby to count.
//!
//! # Before a promotion
//!
//! Which standbys must receive the candidate's WAL before it is promoted?
//!
//! A commit that was still waiting when its primary failed may be on the candidate alone. The promotion makes it
//! visible, and a second failure would lose what a client has read. With `follow=promoted` the voters therefore stream
//! from the candidate before it is promoted.
//!
//! | the voters on the candidate's timeline | the promotion |
//! |---|---|
//! | enough have all of its WAL | goes ahead |
//! | enough would, once they have fetched it | waits for them |
//! | are too few, without those that are unfit or lack WAL that the candidate has removed | goes ahead with a warning: others may need a primary to be rewound or cloned from |

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::checks::complaint_of_name;
use super::guards::needed;
use crate::parameters::Parameters;
use crate::policy::election::records::Records;
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::types::{
    Failure, Lsn, NodeName, Nodes, Position, Rank, Reach, Recorded, StandbyNames, SyncMethod, SyncMode, SyncRecord,
    Vote,
};

/// What the administrator has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wish {
    /// Commits wait rather than have fewer copies.
    pub is_strict: bool,
    /// The number of standbys that confirm a commit.
    pub standbys: usize,
    /// Which ones.
    pub method: SyncMethod,
    /// How long a standby may be missing, or hold up commits.
    pub timeout: Duration,
}

impl Wish {
    /// The wish in this mode; `None` for `sync=off`. The default stands in for a malformed detail: a typing error
    /// must not leave commits waiting for a standby that is gone.
    pub fn of(mode: SyncMode, parameters: &Parameters) -> Result<Option<Wish>, Failure> {
        let is_strict = match mode {
            SyncMode::Off => return Ok(None),
            SyncMode::On => false,
            SyncMode::Strict => true,
        };
        let default = || Parameters::read(|_| None);
        Ok(Some(Wish {
            is_strict,
            standbys: parameters.sync_standbys().or_else(|_| default().sync_standbys())?,
            method: parameters.sync_method().or_else(|_| default().sync_method())?,
            timeout: parameters.sync_timeout().or_else(|_| default().sync_timeout())?,
        }))
    }

    /// Whether somebody has set `sync` to `on` or `strict`. Only then does an obstacle to it fail a start.
    pub fn is_demanded(parameters: &Parameters) -> bool {
        matches!(parameters.sync(), Ok(Some(SyncMode::On | SyncMode::Strict)))
    }

    /// The complaint about a malformed detail.
    pub fn complaint(parameters: &Parameters) -> Option<String> {
        let failure =
            parameters.sync_standbys().err().or(parameters.sync_method().err()).or(parameters.sync_timeout().err());
        failure.map(|failure| format!("{failure}; its default applies"))
    }
}

/// The nodes in the order in which a setting names them. Under `first`, those without a priority come last.
pub fn in_order<'a>(
    nodes: impl Iterator<Item = &'a NodeName>,
    method: SyncMethod,
    ranks: &BTreeMap<NodeName, Rank>,
) -> Vec<NodeName> {
    let priority = |node: &NodeName| match (method, ranks.get(node)) {
        (SyncMethod::First, Some(Rank::Priority(number))) => u64::from(*number),
        (SyncMethod::First, Some(Rank::Excluded) | None) | (SyncMethod::Any, _) => u64::MAX,
    };
    let mut nodes: Vec<_> = nodes.cloned().collect();
    nodes.sort_by_key(|node| (priority(node), node.clone()));
    nodes
}

/// The setting for a running primary. `eligible` are all standbys that may be named, in order; `counting` are those of
/// them that can confirm commits now.
pub fn target(wish: &Wish, eligible: &[NodeName], counting: &Nodes, named: &[NodeName]) -> StandbyNames {
    let those = |is_meant: &dyn Fn(&NodeName) -> bool| -> Vec<_> {
        eligible.iter().filter(|node| is_meant(node)).cloned().collect()
    };
    let able = those(&|node| counting.contains(node));
    if !wish.is_strict || able.len() >= wish.standbys {
        return StandbyNames::new(wish.method, wish.standbys.min(able.len()), able);
    }
    StandbyNames::new(wish.method, wish.standbys, those(&|node| counting.contains(node) || named.contains(node)))
}

/// The voters that cannot confirm a commit which they lack. A standby with WAL beyond the fork reports the end of that
/// as flushed (`WalReceiverMain`), and its sender compares no timelines before it releases commits. A voter with a long
/// replay ahead is left out too: it connects only after that, and commits would wait for it meanwhile. So is one
/// whose disk stalls: it may have written more than it has flushed and voted.
pub fn trusted(ours: Position, votes: &[(NodeName, Vote)]) -> Nodes {
    let is_ready = |reach: &Reach| !reach.replaying && reach.to_replay <= REPLAY_TOLERANCE && reach.unfit.is_none();
    let is_behind = |vote: &Vote| vote.reach().is_some_and(|reach| reach.end() <= ours.end && is_ready(reach));
    votes.iter().filter(|(_, vote)| is_behind(vote)).map(|(node, _)| node.clone()).collect()
}

/// The setting under which a candidate may begin to take writes, naming only [`trusted`] nodes; `None` if the agent has
/// no say in it. A record binds even under `sync=off`, until a primary has removed it.
pub fn at_promotion(candidate: &NodeName, known: &Known, wish: Option<&Wish>, trusted: &Nodes) -> Option<StandbyNames> {
    let alone = wish.map(|_| SyncRecord::alone(candidate));
    let sync_record = known.recorded.present().or(alone.as_ref())?;
    let (needed, method) = (needed(candidate, sync_record), wish.map_or(SyncMethod::Any, |wish| wish.method));
    let may_name = |node: &&NodeName| match needed {
        _ if *node == candidate => false,
        0 => known.ranks.get(node) != Some(&Rank::Excluded) && complaint_of_name(node, &known.nodes).is_none(),
        _ => sync_record.nodes.contains(node),
    };
    let names = in_order(trusted.iter().filter(may_name), method, &known.ranks);
    let least = match wish {
        Some(wish) if wish.is_strict => wish.standbys,
        // Without a record, nothing would keep a standby that lacks the first commits from being promoted.
        Some(wish) if known.recorded == Recorded::Absent => wish.standbys.min(names.len()),
        Some(_) | None => 0,
    };
    Some(StandbyNames::new(method, needed.max(least), names))
}

/// A setting that names no node, so that no commit is acknowledged.
pub const WAITS_FOR_EVER: StandbyNames = StandbyNames { method: SyncMethod::Any, count: 1, names: Vec::new() };

/// The setting of a standby, given the one `for_promotion`. It is never empty, since somebody may promote the server by
/// hand.
pub fn while_standby(for_promotion: Option<StandbyNames>) -> StandbyNames {
    for_promotion.filter(|names| names.count > 0).unwrap_or(WAITS_FOR_EVER)
}

/// Whether a server that takes no new setting may be promoted with the `present` one: whatever that acknowledges, the
/// `wanted` one would acknowledge too.
pub fn is_as_strict(present: &StandbyNames, wanted: &StandbyNames) -> bool {
    wanted.count == 0 || (present.count >= wanted.count && present.names.iter().all(|it| wanted.names.contains(it)))
}

/// Whether commits depend on a standby that does not stream, while so many others do.
pub fn is_needed(wish: &Wish, rank: Option<&Rank>, others_streaming: usize) -> bool {
    rank != Some(&Rank::Excluded) && others_streaming < wish.standbys
}

/// What the candidate waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gate {
    /// Nothing.
    Open,
    /// So many of these standbys.
    Awaits(usize, Vec<NodeName>),
    /// Nothing, although its last WAL has too few copies.
    Unattainable,
}

/// Decides for a candidate at `ours`, by the votes of the others. Where its `oldest` WAL begins is asked only if needed.
pub fn gate(
    sync_record: &SyncRecord,
    ours: Position,
    votes: &[(NodeName, Vote)],
    oldest: impl FnOnce() -> Option<Lsn>,
) -> Gate {
    let known = votes.iter().filter_map(|(node, vote)| Some((node, vote.reach()?)));
    let needed =
        (sync_record.copies - 1).saturating_sub(known.clone().filter(|(_, reach)| reach.position >= ours).count());
    if needed == 0 {
        return Gate::Open;
    }
    let oldest = oldest();
    let behind = known.filter(|(_, reach)| reach.position < ours && reach.unfit.is_none());
    let behind = behind.filter(|(_, reach)| reach.position.timeline == ours.timeline && Some(reach.end()) >= oldest);
    let behind: Vec<_> = behind.map(|(node, _)| node.clone()).collect();
    if needed <= behind.len() { Gate::Awaits(needed, behind) } else { Gate::Unattainable }
}

/// Whether a voter streams from the candidate before the promotion. Only on a common timeline can that lead it nowhere
/// else, should another node be promoted after all.
pub fn attaches(own: &Vote, candidate: &Vote) -> bool {
    own.reach().zip(candidate.reach()).is_some_and(|(ours, theirs)| {
        ours.position.timeline == theirs.position.timeline && ours.position <= theirs.position
    })
}

/// What the cluster configuration says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Known {
    /// The record.
    pub recorded: Recorded,
    /// The cluster nodes. Remote and guest nodes may be many, and are named only once they run an instance.
    pub nodes: Vec<NodeName>,
    /// Their attributes.
    pub ranks: BTreeMap<NodeName, Rank>,
}

impl Known {
    /// From all that is on record.
    pub fn of(records: &Records) -> Self {
        Known { recorded: records.sync_record.clone(), nodes: records.nodes.clone(), ranks: records.ranks.clone() }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::types::{SystemId, Timeline};

    pub(in crate::policy) const ON: Wish =
        Wish { is_strict: false, standbys: 1, method: SyncMethod::Any, timeout: Duration::from_secs(10) };

    /// One node for each letter.
    pub(in crate::policy) fn nodes<C: FromIterator<NodeName>>(letters: &str) -> C {
        letters.chars().map(|letter| letter.to_string().parse().unwrap()).collect()
    }

    pub(in crate::policy) fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    pub(in crate::policy) fn any(count: usize, letters: &str) -> StandbyNames {
        StandbyNames::new(SyncMethod::Any, count, nodes(letters))
    }

    pub(in crate::policy) fn sync_record(copies: usize, letters: &str) -> SyncRecord {
        SyncRecord { copies, nodes: nodes(letters) }
    }

    #[test]
    fn a_primary_waits_for_those_that_count() {
        for (is_strict, standbys, eligible, counting, named, expected) in [
            (false, 1, "abc", "ab", "", any(1, "ab")),
            (false, 2, "abc", "a", "ab", any(1, "a")),
            (false, 1, "abc", "", "a", any(0, "")),
            (true, 1, "abc", "b", "a", any(1, "b")),
            (true, 1, "abc", "", "a", any(1, "a")),
            (true, 2, "abc", "c", "a", any(2, "ac")),
            (true, 1, "abc", "", "", any(1, "")),
            (true, 1, "", "", "a", any(1, "")),
        ] {
            let wish = Wish { is_strict, standbys, ..ON };
            assert_eq!(target(&wish, &nodes::<Vec<_>>(eligible), &nodes(counting), &nodes::<Vec<_>>(named)), expected);
        }
    }

    #[test]
    fn a_candidate_begins_with_what_the_claim_needs() {
        for (sync_record, strict, trusted, expected) in [
            (sync_record(2, "abq"), None, "abc", any(1, "ab")),
            (sync_record(2, "abq"), None, "b", any(1, "b")),
            (sync_record(2, "aq"), None, "", any(1, "")),
            (sync_record(2, "ab"), None, "ab", any(2, "ab")),
            (sync_record(1, "q"), None, "ab", any(0, "")),
            (sync_record(1, "a"), None, "ab", any(1, "a")),
            (sync_record(1, "q"), Some(1), "ab", any(1, "ab")),
            (sync_record(2, "bq"), Some(2), "ab", any(2, "b")),
        ] {
            let wish = Wish { is_strict: strict.is_some(), standbys: strict.unwrap_or(1), ..ON };
            let known = Known { recorded: Recorded::Present(SystemId(1), sync_record.clone()), ..Known::default() };
            assert_eq!(at_promotion(&node("q"), &known, Some(&wish), &nodes(trusted)), Some(expected), "{sync_record}");
        }
        assert_eq!(at_promotion(&node("q"), &Known::default(), None, &nodes("a")), None);
    }

    #[test]
    fn a_voter_that_may_have_wal_beyond_the_fork_is_not_trusted() {
        let at = |timeline, end| Position { timeline: Timeline(timeline), end: Lsn(end) };
        let votes = [
            Vote::At(at(2, 9).into()),
            Vote::At(at(1, 5).into()),
            Vote::At(at(1, 10).into()),
            Vote::Silent,
            Vote::At(Reach { replaying: true, ..at(2, 9).into() }),
            Vote::At(Reach { unfit: Some("its disk stalls".to_owned()), ..at(2, 5).into() }),
        ];
        let votes: Vec<_> = nodes::<Vec<_>>("abcdef").into_iter().zip(votes).collect();
        assert_eq!(trusted(at(2, 9), &votes), nodes("ab"));
    }

    #[test]
    fn priorities_order_only_first() {
        let ranks = [(node("c"), Rank::Priority(1)), (node("b"), Rank::Priority(2))].into();
        for (method, expected) in [(SyncMethod::First, "cbad"), (SyncMethod::Any, "abcd")] {
            assert_eq!(in_order(nodes::<Vec<_>>("dcba").iter(), method, &ranks), nodes::<Vec<_>>(expected));
        }
    }

    fn at(timeline: u32, end: u64) -> Vote {
        Vote::At(Position { timeline: Timeline(timeline), end: Lsn(end) }.into())
    }

    #[test]
    fn the_candidate_waits_for_the_copies_that_are_missing_and_can_be_had() {
        let ours = Position { timeline: Timeline(2), end: Lsn(9) };
        for (copies, a, b, expected) in [
            (1, at(2, 5), at(2, 5), Gate::Open),
            (2, at(2, 9), at(2, 5), Gate::Open),
            (2, at(2, 5), at(2, 5), Gate::Awaits(1, nodes("ab"))),
            (3, at(2, 9), at(2, 5), Gate::Awaits(1, nodes("b"))),
            (2, at(2, 4), at(2, 5), Gate::Awaits(1, nodes("b"))),
            (2, at(1, 5), Vote::Void, Gate::Unattainable),
        ] {
            assert_eq!(
                gate(&sync_record(copies, "abq"), ours, &[(node("a"), a), (node("b"), b)], || Some(Lsn(5))),
                expected
            );
        }
    }

    #[test]
    fn a_voter_attaches_only_to_a_candidate_that_continues_its_wal() {
        let fork = Vote::Fork(Position { timeline: Timeline(2), end: Lsn(9) });
        for (candidate, expected) in [
            (at(2, 9), true),
            (at(2, 5), true),
            (at(2, 4), false),
            (at(3, 9), false),
            (fork, false),
            (Vote::Silent, false),
        ] {
            assert_eq!(attaches(&at(2, 5), &candidate), expected, "{candidate:?}");
        }
    }

    #[test]
    fn a_standby_that_is_promoted_by_hand_acknowledges_nothing_alone() {
        let known = |recorded| Known { recorded, nodes: nodes("abq"), ..Known::default() };
        let on_record = |sync_record| known(Recorded::Present(SystemId(1), sync_record));
        let setting =
            |known: Known| while_standby(at_promotion(&node("q"), &known, Some(&ON), &sync_record(2, "ab").nodes));
        assert_eq!(setting(known(Recorded::Absent)), any(1, "ab"));
        assert_eq!(setting(on_record(sync_record(1, "q"))), WAITS_FOR_EVER);
        assert_eq!(setting(on_record(sync_record(2, "abq"))), any(1, "ab"));
    }

    #[test]
    fn a_standby_is_needed_unless_it_is_excluded_or_enough_others_stream() {
        assert!(is_needed(&ON, None, 0) && is_needed(&Wish { standbys: 2, ..ON }, None, 1));
        assert!(!is_needed(&ON, None, 1) && !is_needed(&ON, Some(&Rank::Excluded), 0));
    }

    #[test]
    fn a_setting_stands_in_only_with_no_further_name_and_no_lower_count() {
        assert!(is_as_strict(&any(1, "a"), &any(1, "ab")));
        assert!(is_as_strict(&WAITS_FOR_EVER, &any(1, "a")));
        assert!(!is_as_strict(&any(1, "ab"), &any(1, "a")));
        assert!(!is_as_strict(&any(1, "ab"), &any(2, "ab")));
        assert!(!is_as_strict(&StandbyNames::NONE, &any(1, "a")));
    }
}
