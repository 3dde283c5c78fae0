//! Judging the standbys of a primary with synchronous commits.
//!
//! # Who counts
//!
//! Which standbys count as synchronous? The first row that applies:
//!
//! | the node | counts |
//! |---|---|
//! | is excluded by its attribute, is about to be stopped, has diverged, or shares its name with another receiver | no |
//! | has a sender whose receiver is something else ([`Identity`]) | no |
//! | is named, has no sender, and Pacemaker knows that its instance is stopped | no |
//! | the same with a sender that lacks a commit which has stalled: a fenced node's connection lingers | no |
//! | is named, and has had no sender for `sync_timeout` | no |
//! | a commit has waited for `sync_timeout`, and the node lacks it or is still catching up; under `remote_apply`: has not replayed it | no |
//! | is named, and has been far behind for `sync_timeout` while enough others are not | no |
//! | is named | yes |
//! | has no instance that Pacemaker knows of | no |
//! | has not replayed what the previous monitor saw, under `remote_apply` | no |
//! | streams, is not far behind, and has replayed what existed when it connected | yes; after a loss only when it has streamed for a while |
//!
//! A stalled (`standby_health`) standby is far behind, however little it lacks.
//!
//! The replay shows that a rewound standby is consistent. The while is 5 s, and doubles with every loss up to a minute.
//! It is waived when too few count under `strict`, and so is an announced stop, which may have been called off. When too
//! few count before a handover, all that stream do.
//!
//! # Identity
//!
//! Is the receiver that uses a node's name that node's standby?
//!
//! A server restored from a standby's backup has its name, and may have taken its slot, so that the two are never
//! connected together. The primary therefore asks about a new sender until the answer is clear:
//!
//! | the node | the receiver is |
//! |---|---|
//! | runs an instance, and shows that it streams | its standby. In maintenance mode that state may be old, so the node is asked again at its next start, and every ten minutes |
//! | denies it twice, and the receiver has replied in between | something else, until the first row applies |
//! | anything else | taken for its standby meanwhile |
//!
//! A node denies it by running no instance, or by a new heartbeat of a standby that does not stream. Its state would not
//! do, since that may be old; and without a reply the sender may be that of a connection that has died.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sending::{Connection, Look, Sender, has_lasted};
use super::target::Wish;
use crate::policy::instance_state::InstanceState;
use crate::policy::standby::standby_health::{Progress, judge_receiver};
use crate::types::{Lsn, NodeName, Nodes, Rank, SenderState, StandbyNames};

/// A standby that lacks more bytes than this is far behind.
const FAR: u64 = 16 << 20;

/// Looks that are closer together are those of one monitor.
const BETWEEN_MARKS: Duration = Duration::from_secs(1);

/// A loss is forgiven after this long without another.
const FORGIVEN: Duration = Duration::from_secs(600);

/// What a primary remembers of one standby. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Track {
    /// Its sender's process, and the WAL that it has to replay before it counts.
    sender: Option<(i32, Lsn)>,
    /// Since when it has had that sender, or none.
    since: u64,
    far_since: Option<u64>,
    /// How far it has flushed, while it lacks WAL.
    flushed: Option<Progress>,
    /// The end of WAL that the latest monitor saw, and when.
    mark: Option<(Lsn, u64)>,
    /// It had not replayed the mark before that one.
    trails: bool,
    /// Whether that sender is the node's.
    pub identity: Identity,
    losses: u32,
    lost_at: u64,
}

impl Track {
    /// Takes in a look at the time `now`. What has changed may have done so as early as `since`.
    pub fn after(before: Option<&Track>, node: &NodeName, look: &Look, (since, now): (u64, u64)) -> Track {
        let (sender, end) = (look.sender(node), look.end.unwrap_or(Lsn(0)));
        let mut track = before.cloned().unwrap_or(Track { since: now, ..Track::default() });
        if track.sender.map(|(pid, _)| pid) != sender.map(|sender| sender.pid) {
            track.sender = sender.map(|sender| (sender.pid, end));
            track.since = if sender.is_some() { now } else { since };
            track.identity = track.identity.renewed();
        }
        if let Some(flushed) = sender.and_then(|sender| sender.flushed) {
            track.flushed = Progress::after(track.flushed, flushed, end, now);
        }
        let is_stalled = judge_receiver(track.flushed, now).is_stalled();
        let is_behind = sender.is_some_and(|sender| is_stalled || is_far(sender, end));
        track.far_since = is_behind.then(|| track.far_since.unwrap_or(now));
        if track.mark.is_none_or(|(_, at)| has_lasted(at, BETWEEN_MARKS, now)) {
            track.trails = sender.and_then(|sender| sender.replayed) < track.mark.map(|(mark, _)| mark);
            track.mark = Some((end, now));
        }
        if has_lasted(track.lost_at, FORGIVEN, now) {
            track.losses = 0;
        }
        track
    }

    /// Notes that the standby was dropped. Its sender may be that of a connection that has died, so it has to report
    /// the `barrier`, which is later WAL.
    pub fn note_dropped(&mut self, why: &Out, barrier: Lsn, now: u64) {
        self.sender = self.sender.map(|(pid, _)| (pid, barrier));
        if why.is_loss() {
            self.since = if self.sender.is_some() { now } else { self.since };
            (self.losses, self.lost_at) = (self.losses.saturating_add(1), now);
        }
    }

    /// Whether to find out if the receiver is this node's standby.
    pub fn has_question(&self, now: u64) -> bool {
        self.sender.is_some() && self.identity.has_question(self.since, now)
    }

    /// Whether it has a sender that was first seen after this time.
    pub(super) fn is_connected_after(&self, time: u64) -> bool {
        self.sender.is_some() && self.since > time
    }

    fn probation(&self) -> Duration {
        Duration::from_secs(self.losses.checked_sub(1).map_or(0, |earlier| (5 << earlier.min(4)).min(60)))
    }
}

/// Why a standby does not count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Out {
    /// Its node attribute says so.
    Excluded,
    /// Pacemaker is about to stop it.
    Leaving,
    /// These senders may not be its standby's.
    Doubtful(Vec<i32>),
    /// The receiver of this sender is not on the node.
    Disowned(i32),
    /// It reports more WAL than the primary has, and would confirm commits that it lacks.
    Diverged,
    /// Its instance is stopped, or its node is off.
    Stopped,
    /// It has no sender.
    Missing,
    /// A commit has waited too long for it.
    HoldsUp,
    /// It is far behind.
    Behind,
    /// It is connected and not ready yet.
    Joining,
}

impl Out {
    /// Whether the standby failed, as opposed to being taken out.
    fn is_loss(&self) -> bool {
        matches!(self, Out::Stopped | Out::Missing | Out::HoldsUp | Out::Behind)
    }

    /// Whether it must not be named even when nobody else is left.
    pub fn forbids_naming(&self) -> bool {
        matches!(self, Out::Excluded | Out::Doubtful(_) | Out::Disowned(_) | Out::Diverged)
    }
}

/// For each standby, why it does not count; `None` if it does.
pub type Standings = BTreeMap<NodeName, Option<Out>>;

/// What a primary knows.
#[derive(Clone, Copy, Debug)]
pub struct SenderFacts<'a> {
    /// The parameters.
    pub wish: &'a Wish,
    /// The primary hands over to the nodes that are not leaving, which may be promoted only if they count.
    pub hands_over: bool,
    /// What the server reports.
    pub look: &'a Look,
    /// The nodes that its setting names.
    pub named: &'a [NodeName],
    /// All other nodes.
    pub tracks: &'a BTreeMap<NodeName, Track>,
    /// The node attributes.
    pub ranks: &'a BTreeMap<NodeName, Rank>,
    /// The nodes whose instance is about to be stopped.
    pub leaving: &'a Nodes,
    /// The nodes that may have a running instance, if Pacemaker was asked.
    pub running: Option<&'a Nodes>,
    /// The position of a commit that has waited for `sync_timeout`.
    pub overdue: Option<Lsn>,
    /// The position of one that has waited longer than between two monitors.
    pub stalled: Option<Lsn>,
    /// The time.
    pub now: u64,
}

/// Decides for all standbys.
pub fn judge(facts: SenderFacts<'_>) -> Standings {
    let mut standings = facts.tracks.iter().map(|(node, track)| (node.clone(), standing(node, track, facts))).collect();
    if counting(&standings).len() < facts.wish.standbys {
        let stand_ins = facts.tracks.iter().filter(|(node, track)| will_do(node, track, facts));
        for (node, _) in stand_ins {
            let out = standings.entry(node.clone()).or_default();
            if matches!(out, Some(Out::Joining | Out::Excluded | Out::Leaving)) {
                let named = facts.look.sender(node).filter(|_| facts.named.contains(node));
                *out = named.is_some_and(|sender| holds_up(sender, facts)).then_some(Out::HoldsUp);
            }
        }
    }
    let stragglers = facts
        .tracks
        .iter()
        .filter(|(_, track)| track.far_since.is_some_and(|since| has_lasted(since, facts.wish.timeout, facts.now)));
    let is_near =
        |node: &NodeName| facts.tracks.get(node).is_some_and(|it| it.sender.is_some() && it.far_since.is_none());
    if counting(&standings).into_iter().filter(is_near).count() >= facts.wish.standbys {
        for (node, _) in stragglers {
            standings.entry(node.clone()).or_default().get_or_insert(Out::Behind);
        }
    }
    standings
}

/// The standbys that count.
pub fn counting(standings: &Standings) -> Nodes {
    standings.iter().filter(|(_, out)| out.is_none()).map(|(node, _)| node.clone()).collect()
}

/// Whether fewer of the setting's standbys count than it waits for.
pub fn are_too_few(setting: &StandbyNames, standings: &Standings) -> bool {
    counting(standings).iter().filter(|node| setting.names.contains(node)).count() < setting.count
}

fn standing(node: &NodeName, track: &Track, facts: SenderFacts<'_>) -> Option<Out> {
    let is_named = facts.named.contains(node);
    let is_stopped = facts.running.is_some_and(|running| !running.contains(node));
    match facts.look.connection(node) {
        _ if facts.ranks.get(node) == Some(&Rank::Excluded) => Some(Out::Excluded),
        _ if facts.look.claims_too_much(node) => Some(Out::Diverged),
        Connection::Doubtful(pids) => Some(Out::Doubtful(pids)),
        Connection::One(sender) if track.identity.is_disowned() => Some(Out::Disowned(sender.pid)),
        _ if facts.leaving.contains(node) => Some(Out::Leaving),
        Connection::None if is_stopped => Some(Out::Stopped),
        Connection::None => {
            let is_over = facts.overdue.is_some() || has_lasted(track.since, facts.wish.timeout, facts.now);
            (!is_named || is_over).then_some(Out::Missing)
        }
        Connection::One(sender) if is_stopped && facts.look.progress(sender) < facts.stalled => Some(Out::Stopped),
        Connection::One(sender) if is_named => holds_up(sender, facts).then_some(Out::HoldsUp),
        // It may be another node, restored from a backup of this one.
        Connection::One(_) if is_stopped => Some(Out::Stopped),
        Connection::One(_) if facts.look.awaits_replay && track.trails => Some(Out::Joining),
        Connection::One(sender) => {
            let is_ready = has_caught_up(sender, track) && has_lasted(track.since, track.probation(), facts.now);
            (!is_ready).then_some(Out::Joining)
        }
    }
}

/// Whether a standby that is not ready, excluded or leaving counts because too few others do.
fn will_do(node: &NodeName, track: &Track, facts: SenderFacts<'_>) -> bool {
    let Some(sender) = facts.look.sender(node).filter(|_| !facts.look.claims_too_much(node)) else { return false };
    let is_excluded = facts.ranks.get(node) == Some(&Rank::Excluded);
    match facts.hands_over {
        _ if track.identity.is_disowned() => false,
        true => sender.state == SenderState::Streaming && !facts.leaving.contains(node),
        false => facts.wish.is_strict && !is_excluded && has_caught_up(sender, track),
    }
}

fn holds_up(sender: &Sender, facts: SenderFacts<'_>) -> bool {
    let Some(commit) = facts.overdue else { return false };
    // A sender that is catching up releases no commit (`SyncRepReleaseWaiters`).
    facts.look.progress(sender) < Some(commit) || sender.state != SenderState::Streaming
}

fn has_caught_up(sender: &Sender, track: &Track) -> bool {
    sender.state == SenderState::Streaming
        && track.far_since.is_none()
        && track.sender.is_some_and(|(_, existed)| sender.replayed >= Some(existed))
}

fn is_far(sender: &Sender, end: Lsn) -> bool {
    end.bytes_beyond(sender.flushed.unwrap_or(Lsn(0))) > FAR
}

/// By this age of a sender, the node's state is from after it has connected: that takes two monitors.
const FIRST_QUESTION: Duration = Duration::from_secs(45);

/// An idle receiver replies this often (`wal_receiver_status_interval`).
const BETWEEN_QUESTIONS: Duration = Duration::from_secs(10);

/// A question costs as much as ten monitors at rest.
const BETWEEN_REVIEWS: Duration = Duration::from_secs(600);

/// What is known of the receiver of one sender. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Identity {
    /// When the node was last asked, and its heartbeat then.
    asked: Option<(u64, Option<String>)>,
    verdict: IdentityVerdict,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum IdentityVerdict {
    #[default]
    Open,
    /// Denied once, when this was the receiver's last reply.
    Denied(Option<u64>),
    Disowned,
    Owned,
}

/// What the cluster says about a node.
#[derive(Clone, Copy, Debug)]
pub struct IdentityAnswer<'a> {
    /// It may have a running instance.
    pub runs: bool,
    /// Its state.
    pub state: Option<&'a String>,
    /// What its monitor publishes anew each time that it has found it not streaming for long.
    pub heartbeat: Option<&'a String>,
}

impl Identity {
    /// What is left when the sender is a new one, or the node's instance is. A copy reconnects, too.
    pub fn renewed(self) -> Identity {
        if self.is_disowned() { self } else { Identity::default() }
    }

    /// Whether the receiver is something else than the node's standby.
    pub fn is_disowned(&self) -> bool {
        self.verdict == IdentityVerdict::Disowned
    }

    /// Whether to ask about a sender that exists `since` then.
    pub fn has_question(&self, since: u64, now: u64) -> bool {
        match (self.verdict, &self.asked) {
            (IdentityVerdict::Disowned, _) => true,
            (_, None) => has_lasted(since, FIRST_QUESTION, now),
            (IdentityVerdict::Owned, Some((asked, _))) => has_lasted(*asked, BETWEEN_REVIEWS, now),
            (IdentityVerdict::Open | IdentityVerdict::Denied(_), Some((asked, _))) => {
                has_lasted(*asked, BETWEEN_QUESTIONS, now)
            }
        }
    }

    /// Takes in an answer, and the time of the receiver's last reply.
    pub fn note(&mut self, answer: IdentityAnswer<'_>, replied: Option<u64>, now: u64) {
        let is_new = |beat| self.asked.as_ref().is_some_and(|(_, heard)| heard.as_ref() != Some(beat));
        let denies = !answer.runs || answer.heartbeat.is_some_and(is_new);
        self.verdict = match self.verdict {
            _ if !denies && answer.state.is_some_and(|words| InstanceState::parse(words).is_streaming()) => {
                IdentityVerdict::Owned
            }
            // Pacemaker was stopped there, and has left the server running.
            IdentityVerdict::Owned if !answer.runs => IdentityVerdict::Owned,
            IdentityVerdict::Open | IdentityVerdict::Owned if denies => IdentityVerdict::Denied(replied),
            IdentityVerdict::Owned => IdentityVerdict::Open,
            IdentityVerdict::Denied(before) if denies && replied != before => IdentityVerdict::Disowned,
            same @ (IdentityVerdict::Open | IdentityVerdict::Denied(_) | IdentityVerdict::Disowned) => same,
        };
        self.asked = Some((now, answer.heartbeat.cloned()));
    }
}

#[cfg(test)]
mod tests {
    use super::super::sending::tests::{look, sender};
    use super::super::target::tests::{ON, any, node, nodes};
    use super::*;

    /// A primary with the standbys `a` and `b`, of which the setting names some.
    #[derive(Default)]
    struct Primary {
        is_strict: bool,
        hands_over: bool,
        awaits_replay: bool,
        named: &'static str,
        tracks: BTreeMap<NodeName, Track>,
        ranks: BTreeMap<NodeName, Rank>,
        leaving: Nodes,
        running: Option<Nodes>,
        overdue: Option<Lsn>,
        stalled: Option<Lsn>,
    }

    impl Primary {
        fn naming(named: &'static str) -> Self {
            Primary { named, ..Primary::default() }
        }

        /// The standings of `a` and `b` at a look after so many seconds, two after the previous one.
        fn at(&mut self, seconds: u64, end: u64, senders: &[Sender]) -> [Option<Out>; 2] {
            let (setting, now) = (any(1, self.named), 1_000_000 + seconds * 1000);
            let look = Look { awaits_replay: self.awaits_replay, ..look(&setting, end, senders) };
            for node in nodes::<Vec<_>>("ab") {
                let track = Track::after(self.tracks.get(&node), &node, &look, (now - 2000, now));
                self.tracks.insert(node, track);
            }
            let Primary { tracks, ranks, leaving, running, overdue, .. } = &*self;
            let (named, running, overdue) = (&setting.names, running.as_ref(), *overdue);
            let standings = judge(SenderFacts {
                hands_over: self.hands_over,
                wish: &Wish { is_strict: self.is_strict, ..ON },
                look: &look,
                named,
                tracks,
                ranks,
                leaving,
                running,
                overdue,
                stalled: self.stalled,
                now,
            });
            ["a", "b"].map(|name| standings[&node(name)].clone())
        }
    }

    #[test]
    fn a_named_standby_is_missed_after_the_timeout_or_at_once_if_it_is_stopped() {
        let (mut primary, only_a) = (Primary::naming("ab"), [sender("a", 5)]);
        assert_eq!(primary.at(0, 5, &[sender("a", 5), sender("b", 5)]), [None, None]);
        assert_eq!(primary.at(2, 5, &only_a), [None, None]);
        assert_eq!(primary.at(9, 5, &only_a), [None, None]);
        assert_eq!(primary.at(10, 5, &only_a), [None, Some(Out::Missing)]);
        let mut primary = Primary { running: Some(Nodes::new()), ..Primary::naming("ab") };
        assert_eq!(primary.at(0, 5, &only_a), [None, Some(Out::Stopped)], "a sender outweighs Pacemaker's view");
        primary.stalled = Some(Lsn(9));
        assert_eq!(primary.at(1, 9, &only_a)[0], Some(Out::Stopped), "unless commits wait for it");
        assert_eq!(primary.at(1, 9, &[sender("a", 9)])[0], None);
        (primary.named, primary.stalled) = ("", None);
        assert_eq!(primary.at(2, 5, &only_a)[0], Some(Out::Stopped), "but does not suffice to join");
    }

    #[test]
    fn an_administrator_or_a_namesake_takes_a_standby_out_at_once() {
        let both = [sender("a", 5), sender("b", 5)];
        let mut primary =
            Primary { leaving: nodes("a"), ranks: [(node("b"), Rank::Excluded)].into(), ..Primary::naming("ab") };
        assert_eq!(primary.at(0, 5, &both), [Some(Out::Leaving), Some(Out::Excluded)]);
        assert_eq!(Primary::naming("").at(0, 5, &[sender("a", 6)])[0], Some(Out::Diverged));
        let three = [sender("a", 5), sender("A", 5), sender("b", 5)];
        assert_eq!(Primary::naming("ab").at(0, 5, &three), [Some(Out::Doubtful(vec![97, 65])), None]);
    }

    #[test]
    fn an_overdue_commit_is_blamed_on_who_lacks_it_or_under_remote_apply_has_not_replayed_it() {
        let paused = Sender { replayed: Some(Lsn(5)), ..sender("a", 9) };
        let catching_up = Sender { state: SenderState::Catchup, ..sender("a", 9) };
        for (awaits_replay, senders, expected) in [
            (false, vec![paused.clone(), sender("b", 5)], [None, Some(Out::HoldsUp)]),
            (false, vec![paused.clone()], [None, Some(Out::Missing)]),
            (false, vec![catching_up, sender("b", 9)], [Some(Out::HoldsUp), None]),
            (true, vec![paused.clone(), sender("b", 9)], [Some(Out::HoldsUp), None]),
            (true, vec![paused, sender("b", 5)], [Some(Out::HoldsUp), Some(Out::HoldsUp)]),
        ] {
            let mut primary = Primary { awaits_replay, overdue: Some(Lsn(9)), ..Primary::naming("ab") };
            assert_eq!(primary.at(0, 9, &senders), expected);
        }
    }

    #[test]
    fn a_standby_that_stays_far_behind_is_dropped_unless_it_is_needed() {
        let (end, mut primary) = (FAR + 6, Primary::naming("ab"));
        assert_eq!(primary.at(0, end, &[sender("a", end), sender("b", 5)]), [None, None]);
        assert_eq!(primary.at(10, end, &[sender("a", end), sender("b", 5)]), [None, Some(Out::Behind)]);
        primary.leaving = nodes("a");
        assert_eq!(primary.at(12, end, &[sender("a", end), sender("b", 5)]), [Some(Out::Leaving), None]);
    }

    #[test]
    fn a_standby_that_is_far_behind_is_needed_beside_one_that_is_no_better() {
        for others in [vec![], vec![sender("b", 4)]] {
            let (end, mut primary, senders) = (FAR + 6, Primary::naming("ab"), [vec![sender("a", 5)], others].concat());
            primary.at(0, end, &[sender("a", 5), sender("b", 4)]);
            assert_eq!(primary.at(10, end, &senders), [None, None]);
        }
    }

    #[test]
    fn a_standby_joins_when_it_has_replayed_what_existed_and_later_after_each_loss() {
        let mut primary = Primary::naming("");
        assert_eq!(primary.at(0, 9, &[sender("a", 5)]), [Some(Out::Joining), Some(Out::Missing)]);
        assert_eq!(
            primary.at(2, 20, &[Sender { state: SenderState::Catchup, ..sender("a", 9) }])[0],
            Some(Out::Joining)
        );
        assert_eq!(primary.at(3, FAR + 10, &[sender("a", 9)])[0], Some(Out::Joining));
        assert_eq!(primary.at(4, 20, &[sender("a", 9)])[0], None);
        let mut now = 4;
        for probation in [5, 10, 20, 40, 60, 60] {
            primary.tracks.get_mut(&node("a")).unwrap().note_dropped(&Out::HoldsUp, Lsn(20), 1_000_000 + now * 1000);
            now += probation;
            assert_eq!(primary.at(now - 1, 20, &[sender("a", 20)])[0], Some(Out::Joining), "{probation}");
            assert_eq!(primary.at(now, 20, &[sender("a", 19)])[0], Some(Out::Joining));
            assert_eq!(primary.at(now, 20, &[sender("a", 20)])[0], None, "{probation}");
        }
    }

    #[test]
    fn strict_commits_do_not_wait_for_the_end_of_a_probation() {
        let mut primary = Primary { is_strict: true, ..Primary::naming("b") };
        primary.at(0, 5, &[sender("a", 5), sender("b", 5)]);
        primary.tracks.get_mut(&node("a")).unwrap().note_dropped(&Out::HoldsUp, Lsn(5), 1_000_000);
        assert_eq!(primary.at(1, 5, &[sender("a", 5), sender("b", 5)]), [Some(Out::Joining), None]);
        primary.running = Some(nodes("a"));
        assert_eq!(primary.at(2, 5, &[sender("a", 5)]), [None, Some(Out::Stopped)]);
    }

    #[test]
    fn a_successor_counts_as_soon_as_it_streams() {
        let (ranks, replaying) =
            ([(node("b"), Rank::Excluded)].into(), Sender { replayed: Some(Lsn(1)), ..sender("a", 5) });
        let (mut primary, senders) = (Primary { ranks, ..Primary::naming("") }, [replaying, sender("b", 5)]);
        assert_eq!(primary.at(0, 5, &senders), [Some(Out::Joining), Some(Out::Excluded)]);
        primary.hands_over = true;
        assert_eq!(primary.at(0, 5, &senders), [None, None]);
        primary.leaving = nodes("b");
        assert_eq!(primary.at(0, 5, &senders), [None, Some(Out::Excluded)]);
    }

    #[test]
    fn an_excluded_successor_is_dropped_like_any_other() {
        let ranks = [(node("a"), Rank::Excluded)].into();
        let mut primary = Primary { ranks, hands_over: true, overdue: Some(Lsn(9)), ..Primary::naming("a") };
        assert_eq!(primary.at(0, 9, &[sender("a", 5)])[0], Some(Out::HoldsUp));
    }

    #[test]
    fn strict_commits_do_not_wait_for_a_stop_that_was_called_off() {
        let mut primary =
            Primary { is_strict: true, leaving: nodes("b"), running: Some(nodes("b")), ..Primary::naming("a") };
        assert_eq!(primary.at(0, 5, &[sender("a", 5), sender("b", 5)]), [None, Some(Out::Leaving)]);
        assert_eq!(primary.at(2, 5, &[sender("b", 5)]), [Some(Out::Stopped), None]);
    }

    /// Each answer is a state, `down` for no instance, with the heartbeat and the time of the receiver's last reply.
    fn after(answers: &[(&str, &str, u64)]) -> Identity {
        let mut identity = Identity::default();
        for (state, heartbeat, replied) in answers {
            let [words, heartbeat] = [state, heartbeat].map(|it| (!it.is_empty()).then(|| (*it).to_owned()));
            let answer =
                IdentityAnswer { runs: *state != "down", state: words.as_ref(), heartbeat: heartbeat.as_ref() };
            identity.note(answer, Some(*replied), 0);
        }
        identity
    }

    #[test]
    fn only_two_fresh_denials_of_a_live_receiver_disown_it() {
        const NOT: &str = "not streaming";
        for (answers, expected) in [
            (&[("down", "", 1), ("down", "", 2)][..], true),
            (&[("down", "", 1), ("down", "", 1)], false),
            (&[("down", "", 1), ("", "", 2)], false),
            (&[(NOT, "a", 1), (NOT, "b", 2), (NOT, "b", 3), (NOT, "c", 4)], true),
            (&[("streaming", "", 1), (NOT, "a", 2), (NOT, "b", 3)], true),
            (&[("streaming", "", 1), ("down", "", 2), ("down", "", 3)], false),
            (&[(NOT, "a", 1), (NOT, "b", 1), (NOT, "c", 1)], false),
            (&[(NOT, "a", 1), (NOT, "a", 2), (NOT, "a", 3)], false),
            (&[(NOT, "a", 1), (NOT, "", 2), (NOT, "", 3)], false),
            (&[("down", "", 1), ("down", "", 2), ("", "", 3), ("catching up from its archive", "", 4)], true),
            (&[("down", "", 1), ("down", "", 2), ("streaming from itself", "", 3)], true),
            (&[("down", "", 1), ("down", "", 2), ("streaming", "", 3)], false),
        ] {
            let identity = after(answers);
            assert_eq!(identity.is_disowned(), expected, "{answers:?}");
            assert_eq!(identity.renewed().is_disowned(), expected);
        }
    }

    #[test]
    fn the_node_is_asked_until_it_shows_that_it_streams() {
        let asks = |identity: Identity| [9_999, 10_000, 45_000].map(|now| identity.has_question(0, now));
        assert_eq!(asks(after(&[])), [false, false, true]);
        assert_eq!(asks(after(&[("recovering", "", 1)])), [false, true, true]);
        assert_eq!(asks(after(&[("catching up", "a", 1)])), [false; 3]);
        assert!(after(&[("streaming", "", 1)]).has_question(0, 600_000));
        assert_eq!(asks(after(&[("streaming", "", 1)]).renewed()), [false, false, true]);
    }
}
