//! Promotion scores, by which Pacemaker picks the candidate.
//!
//! # While there is a primary
//!
//! Which promotion score does each node get from the primary?
//!
//! | the node | score |
//! |---|---|
//! | the primary itself | above all |
//! | is disqualified ([`super::disqualification`]) | minus infinity |
//! | connected, position known, within `maxlag` | 1000, 990, 980 ... by position, less what it has yet to replay; among nearly equal ones first those with the primary's collation versions, then by failover slots and `failover_priority` |
//! | not ranked yet, and not connected or with more than `REPLAY_TOLERANCE` to replay | 500, so that a location preference of up to 500 does not demote the primary yet |
//! | state `backup`, streaming without a position, or beyond `maxlag` | minus infinity |
//! | connected, and the agent's role may not see more | kept, but ranked behind the others |
//! | not connected, or still connecting, for less than [`GRACE`] | the same |
//! | for longer | minus infinity |
//!
//! Minus infinity is used rather than no score: an administrator's `move` is a location constraint of plus infinity,
//! and would make Pacemaker demote a primary for a standby that the election must then refuse.
//!
//! The scores are only hints; the election decides. So they are not changed for small differences in position, because
//! each change starts a transition. And a standby is not excluded after a single check: right after a promotion no
//! standby has reconnected yet, and if the new primary dies then, the cluster must still find a candidate.
//!
//! # Corrected by an election
//!
//! Which promotion scores make Pacemaker plan again when the candidate must not be promoted?
//!
//! | the verdict | the candidate gets | the better node gets |
//! |---|---|---|
//! | promote, or fetch and promote | | |
//! | yield | the lowest score that allows a promotion | the highest |
//! | yield, and a location constraint outweighs the corrected scores | minus infinity | the highest |
//! | any other | minus infinity | |
//!
//! The candidate's next monitor lifts minus infinity. Several nodes may correct at the same time; they all write the
//! same.
//!
//! # When the correction has no effect
//!
//! Does Pacemaker insist on the candidate, so that yielding again is useless?
//!
//! | the verdict | the scores by which it was picked | picked in a row | insists |
//! |---|---|---|---|
//! | yield | were already corrected for this verdict | often enough ([`insists`]) | yes |
//! | yield | were already corrected | less often | no |
//! | yield | were not corrected yet | | no: the correction may still work |
//! | any other | | | no |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::rules::{Verdict, insists};
use crate::types::{Lsn, NodeName, Priorities, Score, SenderState};

/// A WAL receiver that is connected to the primary, as `pg_stat_replication` shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connected {
    /// Its `application_name`.
    pub name: NodeName,
    /// What its WAL sender is doing.
    pub state: SenderState,
    /// What it has flushed to disk.
    pub flushed: Option<Lsn>,
    /// What it has replayed.
    pub replayed: Option<Lsn>,
}

impl Connected {
    /// Whether the details are hidden. Without the rights of `pg_monitor` a role sees a receiver's name, but not its
    /// state or position (`pg_stat_get_wal_senders` in walsender.c).
    pub fn is_hidden(&self) -> bool {
        self.state == SenderState::Hidden && self.flushed.is_none()
    }

    /// Whether it has yet to ask for WAL, or has only just asked. A WAL sender is in the state `startup` again between two
    /// timelines (`StartReplication` in walsender.c), so a new primary's first monitor may well find that. One that is
    /// streaming without a position serves a backup or `pg_receivewal`.
    fn is_connecting(&self) -> bool {
        self.state == SenderState::Startup || (self.state == SenderState::Catchup && self.flushed.is_none())
    }
}

/// What the primary knows when it judges its standbys.
#[derive(Clone, Debug)]
pub struct View<'a> {
    /// The primary's own node.
    pub own: &'a NodeName,
    /// The end of the primary's WAL.
    pub end: Lsn,
    /// Connected receivers that are cluster nodes.
    pub connected: &'a [Connected],
    /// The scores as they are.
    pub scores: &'a BTreeMap<NodeName, Score>,
    /// How long ago a monitor first found each of these nodes disconnected.
    pub missing_for: &'a BTreeMap<NodeName, Duration>,
    /// Bytes of lag that exclude a standby.
    pub maxlag: Option<u64>,
    /// Nodes that are disqualified ([`super::disqualification`]): being connected is not enough for these.
    pub barred: &'a BTreeSet<NodeName>,
}

/// What is to be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Scores to set.
    pub changes: Vec<(NodeName, Score)>,
}

/// Positions that differ by less do not change an existing order: one WAL segment of the usual size.
pub const TOLERANCE: u64 = 16 * 1024 * 1024;

/// Positions that differ by no more count as equal for the priorities. The gap to [`TOLERANCE`] keeps the order of busy
/// standbys from changing back and forth.
const EQUAL: u64 = 1024 * 1024;

/// Bytes to replay up to here do not count against a standby: some seconds of replay.
const REPLAY_TOLERANCE: u64 = 128 * 1024 * 1024;

/// How long a standby may be away and keep its score. A WAL receiver tries again every 5 seconds
/// (`wal_retrieve_retry_interval`), and the address that it connects to moves with the primary.
pub const GRACE: Duration = Duration::from_secs(20);

/// The changes that make the scores right.
pub fn plan(view: &View<'_>, priorities: &Priorities) -> Plan {
    let eligible = eligible(view);
    let promotable = view.scores.iter().filter(|(node, score)| *node != view.own && score.allows_promotion());
    let spared: Vec<_> = promotable.map(|(node, _)| node).filter(|node| is_spared(node, &eligible, view)).collect();
    let last: BTreeSet<_> = eligible
        .keys()
        .chain(spared.iter().copied())
        .filter(|node| is_last(node, view))
        .cloned()
        .collect::<BTreeSet<_>>();
    let eligible: BTreeMap<_, _> = eligible.into_iter().filter(|(node, _)| !last.contains(node)).collect();
    let spared: Vec<_> = spared.into_iter().filter(|node| !last.contains(*node)).collect();
    let mut wanted = if is_in_order(view, &eligible, &spared) && !passes_over(view, &eligible, priorities) {
        view.scores.iter().filter(|(n, _)| eligible.contains_key(n) || spared.contains(n)).map(keep).collect()
    } else {
        ranked(&eligible, &spared, priorities)
    };
    wanted.extend(last.into_iter().map(|node| (node, Score::LAST)));
    Plan { changes: changes(view, wanted) }
}

fn keep((node, score): (&NodeName, &Score)) -> (NodeName, Score) {
    (node.clone(), *score)
}

/// The standbys that may be promoted, with their effective positions.
fn eligible(view: &View<'_>) -> BTreeMap<NodeName, Lsn> {
    let mut eligible = BTreeMap::new();
    for standby in view.connected.iter().filter(|s| s.name != *view.own) {
        let Some(flushed) = standby.flushed else { continue };
        let usable = standby.state.may_send_wal();
        let near = view.maxlag.is_none_or(|limit| view.end.bytes_beyond(flushed) <= limit);
        if usable && near && !view.barred.contains(&standby.name) {
            let worth = worth(flushed, standby.replayed);
            let best = eligible.entry(standby.name.clone()).or_insert(worth);
            *best = (*best).max(worth);
        }
    }
    eligible
}

/// Whether a node has yet to show that it could take over at once. A node that has rejoined receives WAL faster than it
/// replays it: the election would keep giving the role back to the primary that was demoted for it.
fn is_last(node: &NodeName, view: &View<'_>) -> bool {
    let has_shown = view.scores.get(node).is_some_and(|score| *score > Score::LAST);
    let is_ready = |standby: &Connected| {
        let to_replay = standby.flushed.zip(standby.replayed).map(|(flushed, replayed)| flushed.bytes_beyond(replayed));
        to_replay.is_none_or(|bytes| bytes <= REPLAY_TOLERANCE)
    };
    !has_shown && !view.connected.iter().any(|standby| standby.name == *node && is_ready(standby))
}

/// A standby's effective position: what it has flushed, less half of its replay backlog, which would delay its
/// promotion. Only half, because the election lets another node fetch and replay the missing WAL if that is quicker
/// ([`super::rules`]).
fn worth(flushed: Lsn, replayed: Option<Lsn>) -> Lsn {
    let to_replay = replayed.map_or(0, |replayed| flushed.bytes_beyond(replayed));
    Lsn(flushed.0.saturating_sub(to_replay.saturating_sub(REPLAY_TOLERANCE) / 2))
}

/// Whether a promotable node keeps its score although its position is unknown: it is briefly disconnected or
/// connecting, or its details are hidden. A node that is seen to be unfit loses its score at once.
fn is_spared(node: &NodeName, eligible: &BTreeMap<NodeName, Lsn>, view: &View<'_>) -> bool {
    let mut connections = view.connected.iter().filter(|standby| standby.name == *node).peekable();
    let is_brief = view.missing_for.get(node).is_none_or(|away| *away < GRACE);
    match connections.peek() {
        None => is_brief,
        Some(_) if eligible.contains_key(node) || view.barred.contains(node) => false,
        Some(_) => connections.any(|it| it.is_hidden() || (is_brief && it.is_connecting())),
    }
}

/// Whether the current scores are right, apart from small differences in position.
fn is_in_order(view: &View<'_>, eligible: &BTreeMap<NodeName, Lsn>, spared: &[&NodeName]) -> bool {
    let score = |node: &NodeName| {
        view.scores.get(node).copied().filter(|s| (Score::of_rank(usize::MAX)..Score::PRIMARY).contains(s))
    };
    let fits = |node: &NodeName, at: Lsn| {
        let Some(own) = score(node) else { return false };
        let better = eligible.iter().filter(|(_, other)| at.bytes_beyond(**other) > TOLERANCE);
        better.clone().all(|(other, _)| score(other).is_some_and(|s| s < own))
    };
    let distinct: BTreeSet<_> = eligible.keys().filter_map(score).collect();
    let lowest = distinct.first().copied();
    distinct.len() == eligible.len()
        && eligible.iter().all(|(node, at)| fits(node, *at))
        && spared.iter().all(|node| score(node).is_some_and(|s| lowest.is_none_or(|lowest| s < lowest)))
}

/// Whether a standby ranks below one that has a lower priority and is not ahead of it.
fn passes_over(view: &View<'_>, eligible: &BTreeMap<NodeName, Lsn>, priorities: &Priorities) -> bool {
    eligible.iter().any(|(node, at)| {
        let mut level = eligible.iter().filter(|(_, other)| other.bytes_beyond(*at) <= EQUAL);
        level.any(|(other, _)| {
            priorities.of(other) < priorities.of(node) && view.scores.get(other) > view.scores.get(node)
        })
    })
}

/// The order by position and priority; nodes that are not connected come last.
fn ranked(
    eligible: &BTreeMap<NodeName, Lsn>,
    spared: &[&NodeName],
    priorities: &Priorities,
) -> BTreeMap<NodeName, Score> {
    let mut left = eligible.clone();
    let next = || {
        let best = *left.values().max()?;
        let level = left.iter().filter(|(_, at)| best.bytes_beyond(**at) <= EQUAL);
        let node = level.max_by_key(|(node, at)| (priorities.of(node), **at, Reverse(*node)))?.0.clone();
        left.remove(&node).map(|_| node)
    };
    std::iter::from_fn(next).chain(spared.iter().copied().cloned()).zip((0..).map(Score::of_rank)).collect()
}

fn changes(view: &View<'_>, mut wanted: BTreeMap<NodeName, Score>) -> Vec<(NodeName, Score)> {
    wanted.insert(view.own.clone(), Score::PRIMARY);
    let unfit = view.scores.iter().filter(|(node, score)| !wanted.contains_key(*node) && score.allows_promotion());
    let unfit = unfit.map(|(node, _)| (node.clone(), Score::NEVER));
    let new = wanted.iter().filter(|(node, score)| view.scores.get(*node) != Some(*score));
    // The primary first: nothing may look better than it while the others change.
    let all = new.map(|(node, score)| (node.clone(), *score)).chain(unfit);
    let (mut changes, others): (Vec<_>, Vec<_>) = all.partition(|(node, _)| node == view.own);
    changes.extend(others);
    changes
}

/// The promotion scores of the nodes.
pub type Scores = BTreeMap<NodeName, Score>;

/// Whether the scores already preferred the node that the candidate has to yield to.
pub fn are_corrected(scores: &Scores, candidate: &NodeName, verdict: &Verdict) -> bool {
    let Verdict::Yield { to: better, .. } = verdict else { return false };
    scores.get(candidate).is_some_and(|score| *score <= Score::CANDIDATE)
        && scores.get(better).is_some_and(|score| *score >= Score::ELECTED)
}

/// The scores to write; `corrected` is [`are_corrected`].
pub fn correct(verdict: &Verdict, candidate: &NodeName, corrected: bool) -> Vec<(NodeName, Score)> {
    match verdict {
        Verdict::Promote(_) | Verdict::CatchUp { .. } => Vec::new(),
        Verdict::Wait { .. }
        | Verdict::Replays { .. }
        | Verdict::DataElsewhere { .. }
        | Verdict::DataInFork { .. }
        | Verdict::Hidden { .. }
        | Verdict::AnotherPrimary { .. }
        | Verdict::Barred { .. } => vec![(candidate.clone(), Score::NEVER)],
        Verdict::Yield { to, .. } => {
            let demoted = if corrected { Score::NEVER } else { Score::CANDIDATE };
            vec![(to.clone(), Score::ELECTED), (candidate.clone(), demoted)]
        }
    }
}

/// Whether the candidate, `picked` times in a row and this time by `scores`, is judged again as one that cannot yield.
pub fn pacemaker_insists(verdict: &Verdict, candidate: &NodeName, picked: u32, scores: &Scores) -> bool {
    let Verdict::Yield { theirs, ours, .. } = verdict else { return false };
    insists(picked, *theirs, ours) && are_corrected(scores, candidate, verdict)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::policy::election::rules::Grounds;
    use crate::types::{Position, Timeline, Vote};

    const MB: u64 = 1024 * 1024;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    fn connected(name: &str, state: &str, flushed: Option<u64>) -> Connected {
        Connected {
            name: node(name),
            state: SenderState::of(Some(state)),
            flushed: flushed.map(Lsn),
            replayed: flushed.map(Lsn),
        }
    }

    fn streaming(name: &str, flushed: u64) -> Connected {
        connected(name, "streaming", Some(flushed))
    }

    #[test]
    fn a_priority_counts_only_among_equally_advanced_standbys() {
        let priorities = Priorities::parse("srv3=2").unwrap();
        for (behind, leads, changes) in
            [(0, false, 2), (MB, false, 2), (8 * MB, false, 0), (8 * MB, true, 0), (17 * MB, true, 2)]
        {
            let [second, third] = if leads { ["990", "1000"] } else { ["1000", "990"] };
            let standbys = [streaming("srv2", 1000 * MB), streaming("srv3", 1000 * MB - behind)];
            let Case { connected, scores, missing_for, barred, .. } =
                &Case::new(&standbys, &[("srv1", "1001"), ("srv2", second), ("srv3", third)]);
            let view =
                View { own: &node("srv1"), end: Lsn(1000 * MB), connected, scores, missing_for, maxlag: None, barred };
            assert_eq!(plan(&view, &priorities).changes.len(), changes, "{behind} {leads}");
        }
    }

    struct Case {
        connected: Vec<Connected>,
        scores: BTreeMap<NodeName, Score>,
        missing_for: BTreeMap<NodeName, Duration>,
        maxlag: Option<u64>,
        barred: BTreeSet<NodeName>,
    }

    impl Case {
        fn new(connected: &[Connected], scores: &[(&str, &str)]) -> Self {
            let scores = scores.iter().map(|(n, s)| (node(n), s.parse().unwrap())).collect();
            Case {
                connected: connected.to_vec(),
                scores,
                missing_for: BTreeMap::new(),
                maxlag: None,
                barred: BTreeSet::new(),
            }
        }

        fn plan(&self) -> Plan {
            plan(
                &View {
                    own: &node("srv1"),
                    end: Lsn(1000 * MB),
                    connected: &self.connected,
                    scores: &self.scores,
                    missing_for: &self.missing_for,
                    maxlag: self.maxlag,
                    barred: &self.barred,
                },
                &Priorities::default(),
            )
        }

        fn changes(&self) -> Vec<String> {
            self.plan().changes.into_iter().map(|(node, score)| format!("{node}={score}")).collect()
        }
    }

    #[test]
    fn standbys_are_ranked_by_position() {
        let case = Case::new(&[streaming("srv2", 900 * MB), streaming("srv3", 999 * MB)], &[]);
        assert_eq!(case.changes(), ["srv1=1001", "srv2=990", "srv3=1000"]);
    }

    #[test]
    fn nothing_is_written_when_nothing_changed() {
        let scores = [("srv1", "1001"), ("srv2", "990"), ("srv3", "1000")];
        let case = Case::new(&[streaming("srv2", 900 * MB), streaming("srv3", 999 * MB)], &scores);
        assert_eq!(case.plan(), Plan::default());
    }

    #[test]
    fn a_small_difference_does_not_turn_the_order_and_a_large_one_does() {
        let scores = [("srv1", "1001"), ("srv2", "990"), ("srv3", "1000")];
        let small = Case::new(&[streaming("srv2", 999 * MB), streaming("srv3", 990 * MB)], &scores);
        assert_eq!(small.changes(), [""; 0]);
        let large = Case::new(&[streaming("srv2", 999 * MB), streaming("srv3", 900 * MB)], &scores);
        assert_eq!(large.changes(), ["srv2=1000", "srv3=990"]);
    }

    #[test]
    fn of_equals_the_one_with_much_less_to_replay_is_ranked_before() {
        let has_replayed =
            |name: &str, mb: u64| Connected { replayed: Some(Lsn(mb * MB)), ..streaming(name, 999 * MB) };
        let scores = [("srv1", "1001"), ("srv2", "1000"), ("srv3", "990")];
        let hours = Case::new(&[has_replayed("srv2", 100), has_replayed("srv3", 999)], &scores);
        assert_eq!(hours.changes(), ["srv2=990", "srv3=1000"]);
        let seconds = Case::new(&[has_replayed("srv2", 860), has_replayed("srv3", 999)], &scores);
        assert_eq!(seconds.changes(), [""; 0]);
        // Far more WAL than the other is worth more than its replay costs.
        let near = Case::new(&[has_replayed("srv2", 700), streaming("srv3", 600 * MB)], &scores);
        assert_eq!(near.changes(), [""; 0]);
        let unknown = Connected { replayed: None, ..streaming("srv2", 999 * MB) };
        assert_eq!(Case::new(&[unknown, streaming("srv3", 999 * MB)], &scores).changes(), [""; 0]);
    }

    #[test]
    fn unfit_standbys_lose_their_score_at_once() {
        let scores = [("srv1", "1001"), ("srv2", "1000")];
        for unfit in [connected("srv2", "backup", Some(MB)), connected("srv2", "streaming", None)] {
            assert_eq!(Case::new(&[unfit], &scores).changes(), ["srv2=-1000000"]);
        }
    }

    #[test]
    fn a_standby_that_is_connecting_keeps_its_score_as_long_as_one_that_is_away() {
        let scores = [("srv1", "1001"), ("srv2", "1000")];
        for (state, flushed) in [("startup", None), ("startup", Some(MB)), ("catchup", None)] {
            let case = || Case::new(&[connected("srv2", state, flushed)], &scores);
            assert_eq!(case().changes(), [""; 0], "{state}");
            let stuck = Case { missing_for: [(node("srv2"), GRACE)].into(), ..case() };
            assert_eq!(stuck.changes(), ["srv2=-1000000"], "{state}");
            let barred = Case { barred: [node("srv2")].into(), ..case() };
            assert_eq!(barred.changes(), ["srv2=-1000000"], "{state}");
        }
    }

    #[test]
    fn a_standby_that_the_role_may_not_see_keeps_its_score_behind_the_others() {
        let hidden = || connected("srv2", "", None);
        let high = [("srv1", "1001"), ("srv2", "1000")];
        assert_eq!(Case::new(&[hidden()], &high).changes(), [""; 0]);
        for score in ["-1000000", "0"] {
            assert_eq!(Case::new(&[hidden()], &[("srv1", "1001"), ("srv2", score)]).changes(), [""; 0], "{score}");
        }
        let beside = Case::new(&[hidden(), streaming("srv3", MB)], &high);
        assert_eq!(beside.changes(), ["srv2=990", "srv3=1000"]);
        let barred = Case { barred: [node("srv2")].into(), ..Case::new(&[hidden()], &high) };
        assert_eq!(barred.changes(), ["srv2=-1000000"]);
    }

    #[test]
    fn maxlag_excludes_who_is_further_behind() {
        let mut case = Case::new(&[streaming("srv2", 900 * MB), streaming("srv3", 999 * MB)], &[]);
        case.maxlag = Some(10 * MB);
        assert_eq!(case.changes(), ["srv1=1001", "srv3=1000"]);
    }

    #[test]
    fn who_is_disqualified_has_no_score_though_it_is_connected_again() {
        let mut case =
            Case::new(&[connected("srv2", "catchup", Some(999 * MB))], &[("srv1", "1001"), ("srv2", "1000")]);
        case.barred = [node("srv2")].into();
        assert_eq!(case.changes(), ["srv2=-1000000"]);
    }

    #[test]
    fn a_standby_is_disqualified_when_it_has_been_away_for_a_while() {
        let scores = [("srv1", "1001"), ("srv2", "990"), ("srv3", "1000")];
        let mut case = Case::new(&[streaming("srv3", 999 * MB)], &scores);
        assert_eq!(case.changes(), [""; 0]);
        case.missing_for = [(node("srv2"), GRACE - Duration::from_millis(1))].into();
        assert_eq!(case.changes(), [""; 0]);
        case.missing_for = [(node("srv2"), GRACE)].into();
        assert_eq!(case.changes(), ["srv2=-1000000"]);
    }

    #[test]
    fn right_after_a_promotion_the_standbys_keep_a_score_below_the_primary() {
        let scores = [("srv1", "1000"), ("srv2", "1001"), ("srv3", "990")];
        let case = Case::new(&[], &scores);
        assert_eq!(case.changes(), ["srv1=1001", "srv2=1000"]);
    }

    #[test]
    fn one_that_reconnected_is_ranked_before_one_that_has_not() {
        let scores = [("srv1", "1001"), ("srv2", "1000"), ("srv3", "990")];
        let case = Case::new(&[streaming("srv3", 999 * MB)], &scores);
        assert_eq!(case.changes(), ["srv2=990", "srv3=1000"]);
    }

    #[test]
    fn who_came_back_and_has_much_to_replay_is_worth_no_demotion() {
        let replayed = |mb: u64| Connected { replayed: Some(Lsn(mb * MB)), ..streaming("srv2", 999 * MB) };
        for (now, mb, expected) in
            [("-INFINITY", 500, &["srv2=500"][..]), ("500", 500, &[]), ("500", 999, &["srv2=1000"]), ("1000", 500, &[])]
        {
            assert_eq!(
                Case::new(&[replayed(mb)], &[("srv1", "1001"), ("srv2", now)]).changes(),
                expected,
                "{now} {mb}"
            );
        }
        // An election has given the role back: it may be promoted if this primary is lost as well.
        assert_eq!(Case::new(&[], &[("srv1", "1001"), ("srv2", "1")]).changes(), ["srv2=500"]);
    }

    #[test]
    fn a_node_that_an_election_excluded_is_judged_anew() {
        let scores = [("srv1", "1001"), ("srv2", "-INFINITY")];
        let case = Case::new(&[streaming("srv2", 999 * MB)], &scores);
        assert_eq!(case.changes(), ["srv2=1000"]);
    }

    #[test]
    fn names_that_are_prefixes_of_each_other_are_different_nodes() {
        let case = Case::new(&[streaming("srv10", 999 * MB)], &[("srv1", "1001"), ("srv100", "-1")]);
        assert_eq!(case.changes(), ["srv10=1000"]);
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        /// What was planned, once written, is in order: the next monitor writes nothing.
        #[test]
        fn a_plan_is_stable(
            flushed in proptest::collection::vec(proptest::option::of((0_u64..1000, 0_u64..1000)), 0..5),
            old in proptest::collection::vec(-2_i32..1010, 0..5),
        ) {
            let name = |i: usize| format!("srv{}", i + 2);
            let receivers: Vec<_> = flushed.iter().enumerate()
                .map(|(i, at)| Connected {
                    replayed: at.map(|(_, replayed)| Lsn(replayed * MB)),
                    ..connected(&name(i), "streaming", at.map(|(mb, _)| mb * MB))
                }).collect();
            let mut case = Case::new(&receivers, &[]);
            case.scores = old.iter().enumerate().map(|(i, s)| (node(&name(i)), s.to_string().parse().unwrap())).collect();
            let first = case.plan();
            case.scores.extend(first.changes);
            prop_assert_eq!(case.plan().changes, vec![]);
            prop_assert!(case.scores.iter().all(|(n, s)| *n == node("srv1") || *s < Score::PRIMARY));
        }
    }

    #[test]
    fn the_table() {
        let [own, other]: [NodeName; 2] = ["own", "other"].map(|name| name.parse().unwrap());
        let at = Position { timeline: Timeline(1), end: Lsn(1) };
        let yields = Verdict::Yield { to: other.clone(), theirs: at, ours: Vote::Silent };
        let both = |ours| vec![(other.clone(), Score::ELECTED), (own.clone(), ours)];
        let rows = [
            (Verdict::Promote(Grounds::of(at, &[], &[], &[])), both(Score::CANDIDATE), Vec::new()),
            (yields.clone(), Vec::new(), both(Score::CANDIDATE)),
            (yields.clone(), both(Score::LAST), both(Score::CANDIDATE)),
            (yields, both(Score::CANDIDATE), both(Score::NEVER)),
            (Verdict::Wait { others: Vec::new() }, Vec::new(), vec![(own.clone(), Score::NEVER)]),
        ];
        for (verdict, before, after) in rows {
            let corrected = are_corrected(&before.into_iter().collect(), &own, &verdict);
            assert_eq!(correct(&verdict, &own, corrected), after, "{verdict:?}");
        }
    }

    #[test]
    fn each_row_of_the_table() {
        let (candidate, other): (NodeName, NodeName) = ("srv1".parse().unwrap(), "srv2".parse().unwrap());
        let at = |end| Position { timeline: Timeline(1), end: Lsn(end) };
        let yields = Verdict::Yield { to: other.clone(), theirs: at(200), ours: Vote::At(at(100).into()) };
        let corrected: Scores = correct(&yields, &candidate, false).into_iter().collect();
        for (verdict, scores, picked, expected) in [
            (&yields, &corrected, 2, true),
            (&yields, &corrected, 1, false),
            (&yields, &Scores::new(), 3, false),
            (&Verdict::AnotherPrimary { node: other }, &corrected, 3, false),
        ] {
            assert_eq!(
                pacemaker_insists(verdict, &candidate, picked, scores),
                expected,
                "{verdict:?} {scores:?} {picked}"
            );
        }
    }
}
