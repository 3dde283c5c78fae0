//! What a server reports about synchronous commits, and what follows from one such report.
//!
//! # Waiting commits
//!
//! Which commits wait too long, and which have given up?
//!
//! A client that cancels its wait gets a warning, and its commit becomes visible although no standby has it.
//!
//! | a commit that waited at the last look | |
//! |---|---|
//! | still waits | keeps its age |
//! | is gone, and enough standbys have flushed it, or none has to | was acknowledged |
//! | is gone, and a standby has come or gone since, or the setting has changed | may have been acknowledged |
//! | is gone otherwise | was cancelled; it is counted until enough standbys have it |
//!
//! A wait that begins and ends between two looks is not seen.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::types::{Lsn, NodeName, Nodes, SenderState, StandbyNames, SyncMethod};

/// One look at a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Look {
    /// The end of a primary's flushed WAL, read after the senders; `None` on a standby.
    pub end: Option<Lsn>,
    /// `synchronous_standby_names`, as a new session has it.
    pub names: String,
    /// The agent has taken that setting over.
    pub is_managed: bool,
    /// The server's own `synchronous_commit` is `remote_apply`. The agent's session overrides that setting, so this is
    /// filled in from the notes.
    pub awaits_replay: bool,
    /// The WAL senders.
    pub senders: Vec<Sender>,
    /// The commits that wait for a standby, each by a text that identifies it, with its position if that is shown.
    pub waiters: BTreeMap<String, Option<Lsn>>,
}

/// A WAL sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Its process.
    pub pid: i32,
    /// The name that its receiver has chosen.
    pub name: String,
    /// Its state.
    pub state: SenderState,
    /// What it has sent.
    pub sent: Option<Lsn>,
    /// What the receiver has flushed.
    pub flushed: Option<Lsn>,
    /// What it has replayed.
    pub replayed: Option<Lsn>,
    /// It takes itself to be named in the setting. It learns of a change only when it reads the configuration.
    pub is_named: bool,
    /// Under `FIRST`, commits wait for this very sender. One that hangs may have that place by an earlier setting.
    pub is_needed: bool,
    /// The receiver's address.
    pub host: String,
    /// The time of its last reply, in milliseconds by its own clock.
    pub replied: Option<u64>,
}

/// Two receivers that are both alive reply to the same WAL at about the same time.
const SILENCE_MS: u64 = 1000;

impl Sender {
    /// Whether both may be connections of one standby. A receiver that replies and reports no replay is none.
    fn is_twin_of(&self, other: &Sender) -> bool {
        let may_be_standbys = |it: &Sender| it.sends() && (it.replied.is_none() || it.replayed.is_some());
        self.pid != other.pid
            && (&self.name, &self.host) == (&other.name, &other.host)
            && may_be_standbys(self)
            && may_be_standbys(other)
    }

    /// Whether it has sent all there is, and its receiver reports more: that standby's timeline ended at a fork.
    fn is_outrun(&self) -> bool {
        self.state == SenderState::Streaming && self.sent.is_some() && self.flushed > self.sent
    }

    fn sends(&self) -> bool {
        matches!(self.state, SenderState::Streaming | SenderState::Catchup)
    }
}

/// What is connected under a node's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Connection<'a> {
    /// Nothing that receives WAL.
    None,
    /// The node's standby, as far as anybody can tell.
    One(&'a Sender),
    /// These processes send to something else, or to several receivers. PostgreSQL counts senders, not nodes, and
    /// compares their names without regard to case.
    Doubtful(Vec<i32>),
}

impl Look {
    /// The setting, if it is the agent's.
    pub fn setting(&self) -> Option<StandbyNames> {
        self.names.parse().ok().filter(|_| self.is_managed)
    }

    /// Whether the setting is the agent's, and not empty.
    pub fn makes_commits_wait(&self) -> bool {
        self.setting().is_some_and(|setting| setting.count > 0)
    }

    /// Whether a sender that the setting does not name still takes itself to be named. Only a sender updates its
    /// priority (`SyncRepInitConfig` in syncrep.c), so under `FIRST` one that hangs keeps its place and holds up commits.
    pub fn has_stale_sender(&self) -> bool {
        let names = self.setting().map(|setting| setting.names).unwrap_or_default();
        let is_meant = |sender: &Sender| names.iter().any(|node| sender.name.eq_ignore_ascii_case(node.as_str()));
        self.senders.iter().any(|sender| sender.is_named && sender.sends() && !is_meant(sender))
    }

    /// What is connected under this node's name.
    pub fn connection(&self, node: &NodeName) -> Connection<'_> {
        let namesakes = self.senders.iter().filter(|sender| sender.name.eq_ignore_ascii_case(node.as_str()));
        match namesakes.filter(|sender| sender.sends()).collect::<Vec<_>>()[..] {
            [] => Connection::None,
            // It cannot confirm anything yet.
            [one] if one.flushed.is_none() => Connection::None,
            [one] if one.name == node.as_str() && one.replayed.is_some() => Connection::One(one),
            ref others => Connection::Doubtful(others.iter().map(|sender| sender.pid).collect()),
        }
    }

    /// Whether a node's standby may have two senders. A connection that died with a node or with a move of the address
    /// lingers for `wal_sender_timeout`. It would pass for a second receiver, and under `first` commits may wait for it.
    pub fn has_twins(&self, nodes: &[NodeName]) -> bool {
        self.twins(nodes).next().is_some()
    }

    /// The senders whose twin has since been told of more WAL: their standby has connected anew.
    pub fn superseded(&self, nodes: &[NodeName]) -> Vec<&Sender> {
        let is_silent = |old: &Sender, new: &Sender| {
            old.replied.zip(new.replied).is_some_and(|(before, at)| at.saturating_sub(before) >= SILENCE_MS)
        };
        let dead = self.twins(nodes).filter(|(old, new)| is_silent(old, new) && new.flushed > old.flushed);
        dead.map(|(old, _)| old).collect()
    }

    fn twins(&self, nodes: &[NodeName]) -> impl Iterator<Item = (&Sender, &Sender)> {
        let ours = self.senders.iter().filter(|sender| nodes.iter().any(|node| node.as_str() == sender.name));
        ours.flat_map(|one| self.senders.iter().filter(|other| one.is_twin_of(other)).map(move |other| (one, other)))
    }

    /// How far as many standbys as the setting waits for have flushed the WAL, and one has replayed it. A position
    /// that is only flushed may lie inside a record, and so beyond the end of WAL in a standby's files.
    pub fn confirmed_end(&self) -> Option<Lsn> {
        let setting = self.setting()?;
        let ends = setting.names.iter().filter_map(|node| self.sender(node)?.replayed);
        ends.filter(|end| Some(*end) <= self.end && self.holders(&setting.names, *end).len() >= setting.count).max()
    }

    /// Whether a receiver of this node's name reports WAL that this primary cannot have sent, which is of another timeline.
    pub fn claims_too_much(&self, node: &NodeName) -> bool {
        let is_nodes = |sender: &&Sender| sender.name.eq_ignore_ascii_case(node.as_str());
        self.end.is_some() && self.senders.iter().filter(is_nodes).any(|it| it.flushed > self.end || it.is_outrun())
    }

    /// The sender of this node's standby.
    pub fn sender(&self, node: &NodeName) -> Option<&Sender> {
        match self.connection(node) {
            Connection::One(sender) => Some(sender),
            Connection::None | Connection::Doubtful(_) => None,
        }
    }

    /// Those of `nodes` whose standby has flushed the WAL up to `end`.
    pub fn holders(&self, nodes: &[NodeName], end: Lsn) -> Nodes {
        let holds = |node: &&NodeName| self.sender(node).is_some_and(|sender| sender.flushed >= Some(end));
        nodes.iter().filter(holds).cloned().collect()
    }

    /// How many senders PostgreSQL counts for a commit at this position, whoever their receivers are.
    pub fn confirmations(&self, commit: Lsn) -> usize {
        self.senders.iter().filter(|sender| sender.is_named && sender.flushed >= Some(commit)).count()
    }

    /// Up to where a standby has done what commits wait for. Its replay counts only if the server's own configuration
    /// asks for that: any session can, and can hold up the replay, too.
    pub fn progress(&self, sender: &Sender) -> Option<Lsn> {
        if self.awaits_replay { sender.replayed } else { sender.flushed }
    }

    /// Whether the standbys have done what a commit at this position waits for.
    pub fn has_copies(&self, setting: &StandbyNames, commit: Lsn) -> bool {
        let senders = setting.names.iter().filter_map(|node| self.sender(node));
        let streaming = senders.filter(|sender| sender.state == SenderState::Streaming);
        let asked = streaming.take(if setting.method == SyncMethod::First { setting.count } else { usize::MAX });
        let has_it = |sender: &Sender| self.progress(sender) >= Some(commit);
        asked.filter(|sender| has_it(sender)).count() >= setting.count
            && self.senders.iter().filter(|sender| sender.is_needed).all(has_it)
    }

    /// Whether enough standbys of the setting are connected to confirm a commit.
    pub fn can_confirm(&self, setting: &StandbyNames) -> bool {
        self.holders(&setting.names, Lsn(0)).len() >= setting.count
    }

    /// The standbys that have flushed the end of WAL in `barrier`, once this look proves that no earlier setting
    /// acknowledges commits any more. That WAL must have been written after every process was told of the setting.
    ///
    /// Only senders that take themselves to be named release commits, and only by each other's positions. So all of them
    /// must be in the setting. If it waits for several, each must also have dropped a lower count: a sender reads the
    /// configuration before it reads replies (`WalSndLoop` in walsender.c), so a new reply shows that.
    pub fn confirmation(&self, setting: &StandbyNames, barrier: &Look) -> Option<Nodes> {
        let holders = self.holders(&setting.names, barrier.end?);
        let is_settled = |sender: &Sender| {
            let node = setting.names.iter().find(|node| self.sender(node) == Some(sender));
            let has_replied = |node| {
                holders.contains(node) || barrier.sender(node).is_some_and(|before| before.flushed < sender.flushed)
            };
            node.is_some_and(|node| setting.count == 1 || has_replied(node))
        };
        let are_settled = self.senders.iter().filter(|sender| sender.is_named).all(is_settled);
        (self.setting().as_ref() == Some(setting) && are_settled && holders.len() >= setting.count).then_some(holders)
    }
}

/// The waiting commits of one server. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waits {
    waiting: BTreeMap<String, Wait>,
    /// The oldest cancelled wait whose commit is not replicated yet. It ages on, or impatient clients would keep a
    /// standby that hangs from being dropped.
    abandoned: Option<Wait>,
    /// The setting and the named senders at the last look.
    seen: (String, Vec<i32>),
    /// The cancelled commits that are not replicated yet.
    pub cancelled: Option<Cancelled>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Wait {
    since: u64,
    /// The end of WAL when it was first seen: the commit lies before that.
    end: Lsn,
    commit: Option<Lsn>,
    /// WAL that was written to make the standbys reply. Only a reply releases a commit, even one that the standby has.
    barrier: Option<Lsn>,
}

/// Commits that stopped waiting before a standby had them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancelled {
    /// How many.
    pub count: usize,
    /// The position of the last.
    pub last: Lsn,
}

impl Waits {
    /// Takes in a look; a commit that is new may have waited `since` then. Returns those newly found cancelled.
    pub fn observe(&mut self, look: &Look, since: u64) -> Option<Cancelled> {
        let setting = look.setting();
        let is_replicated =
            |commit: Lsn| setting.as_ref().is_none_or(|setting| look.confirmations(commit) >= setting.count);
        let named = look.senders.iter().filter(|sender| sender.is_named);
        let seen = (look.names.clone(), named.map(|sender| sender.pid).collect());
        let gone = self.waiting.iter().filter(|(id, _)| seen == self.seen && !look.waiters.contains_key(*id));
        let gone: Vec<_> = gone.map(|(_, wait)| *wait).collect();
        let alone: Vec<_> = gone.iter().filter_map(|wait| wait.commit).filter(|at| !is_replicated(*at)).collect();
        let new = alone.iter().max().map(|last| Cancelled { count: alone.len(), last: *last });
        // Under `first` or `remote_apply`, a standby may have a commit that would still wait.
        let would_wait =
            |wait: &Wait| setting.as_ref().zip(wait.commit).is_some_and(|(it, at)| !look.has_copies(it, at));
        self.abandoned = self.abandoned.into_iter().chain(gone).filter(would_wait).min_by_key(|wait| wait.since);
        let all = self.cancelled.filter(|old| !is_replicated(old.last)).into_iter().chain(new);
        self.cancelled = all.reduce(|a, b| Cancelled { count: a.count + b.count, last: a.last.max(b.last) });
        let wait = |id, commit| Wait {
            commit,
            ..self.waiting.get(id).copied().unwrap_or(Wait {
                since,
                end: look.end.unwrap_or(Lsn(0)),
                commit,
                barrier: None,
            })
        };
        self.waiting = look.waiters.iter().map(|(id, commit)| (id.clone(), wait(id, *commit))).collect();
        self.seen = seen;
        new
    }

    /// For each commit that has waited this long, the WAL that a standby must have.
    pub fn overdue(&self, timeout: Duration, now: u64) -> impl Iterator<Item = Lsn> {
        let waits =
            self.waiting.values().chain(&self.abandoned).filter(move |wait| has_lasted(wait.since, timeout, now));
        waits.map(|wait| wait.barrier.or(wait.commit).unwrap_or(wait.end))
    }

    /// After a change of the setting or of the needed standby, gives the commits a second to notice it before another
    /// standby is blamed. The standbys have to reply to the `barrier` for that.
    pub fn grant_respite(&mut self, barrier: Lsn, timeout: Duration, now: u64) {
        let ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        self.waiting.values_mut().for_each(|wait| wait.barrier = Some(barrier));
        let earliest = (now + 1000).saturating_sub(ms);
        self.waiting.values_mut().chain(&mut self.abandoned).for_each(|wait| wait.since = wait.since.max(earliest));
    }
}

/// Whether `span` has passed between two times in milliseconds.
pub fn has_lasted(since: u64, span: Duration, now: u64) -> bool {
    Duration::from_millis(now.saturating_sub(since)) >= span
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::target::tests::{ON, any, node, nodes};
    use super::*;

    /// A standby that streams, and has flushed and replayed this much.
    pub(in crate::policy) fn sender(name: &str, end: u64) -> Sender {
        let (pid, at) = (i32::from(name.as_bytes()[0]), Some(Lsn(end)));
        Sender {
            pid,
            name: name.to_owned(),
            state: SenderState::Streaming,
            sent: None,
            flushed: at,
            replayed: at,
            is_named: true,
            is_needed: false,
            host: String::new(),
            replied: Some(0),
        }
    }

    pub(in crate::policy) fn look(setting: &StandbyNames, end: u64, senders: &[Sender]) -> Look {
        let (names, senders) = (setting.to_string(), senders.to_vec());
        Look { end: Some(Lsn(end)), names, is_managed: true, awaits_replay: false, senders, waiters: BTreeMap::new() }
    }

    #[test]
    fn only_a_single_standby_of_the_exact_name_is_the_nodes() {
        let a = sender("a", 5);
        let (silent, archiver) = (Sender { flushed: None, ..a.clone() }, Sender { replayed: None, ..a.clone() });
        for (senders, expected) in [
            (vec![a.clone(), sender("b", 5)], Connection::One(&a)),
            (vec![a.clone(), Sender { state: SenderState::Backup, ..a.clone() }], Connection::One(&a)),
            (vec![silent.clone()], Connection::None),
            (vec![archiver], Connection::Doubtful(vec![97])),
            (vec![sender("A", 5)], Connection::Doubtful(vec![65])),
            (vec![a.clone(), silent], Connection::Doubtful(vec![97, 97])),
        ] {
            assert_eq!(look(&any(1, "a"), 5, &senders).connection(&node("a")), expected);
        }
    }

    #[test]
    fn a_sender_is_superseded_only_by_a_later_standby_of_its_name_and_host() {
        let heard = |name, end, at| Sender { pid: 1, replied: Some(at), ..sender(name, end) };
        for (new, is_twin, supersedes) in [
            (heard("a", 6, 1000), true, true),
            (heard("a", 5, 1000), true, false),
            (heard("a", 9, 999), true, false),
            (Sender { flushed: None, replayed: None, replied: None, ..heard("a", 0, 0) }, true, false),
            (Sender { host: "other".to_owned(), ..heard("a", 9, 1000) }, false, false),
            (heard("b", 9, 1000), false, false),
            (Sender { replayed: None, ..heard("a", 9, 1000) }, false, false),
        ] {
            let (old, cluster) = (sender("a", 5), nodes::<Vec<_>>("ab"));
            let look = look(&any(1, "a"), 9, &[old.clone(), new.clone()]);
            assert_eq!(look.has_twins(&cluster), is_twin, "{new:?}");
            assert_eq!(look.superseded(&cluster), Vec::from_iter(supersedes.then_some(&old)), "{new:?}");
            assert!(!look.has_twins(&cluster[1..]));
        }
    }

    #[test]
    fn a_diverged_standby_claims_too_much_even_after_the_primary_has_passed_it() {
        use SenderState::{Catchup, Streaming};
        for (state, sent, end, expected) in
            [(Streaming, 7, 9, false), (Streaming, 5, 9, true), (Catchup, 5, 9, false), (Catchup, 5, 6, true)]
        {
            let senders = [Sender { state, sent: Some(Lsn(sent)), ..sender("a", 7) }];
            assert_eq!(look(&any(1, "a"), end, &senders).claims_too_much(&node("a")), expected, "{senders:?} {end}");
        }
    }

    #[test]
    fn the_confirmed_end_is_on_as_many_named_standbys_as_commits_wait_for() {
        let senders =
            [Sender { flushed: Some(Lsn(8)), ..sender("a", 7) }, sender("b", 5), sender("c", 8), sender("d", 12)];
        for (count, names, expected) in
            [(1, "ab", Some(7)), (2, "ab", Some(5)), (2, "ae", None), (1, "bd", Some(5)), (0, "", None)]
        {
            assert_eq!(look(&any(count, names), 9, &senders).confirmed_end(), expected.map(Lsn), "{count} of {names}");
        }
    }

    #[test]
    fn a_confirmation_needs_the_copies_and_no_sender_that_may_go_by_an_earlier_setting() {
        let barrier = look(&any(1, "abc"), 9, &[sender("a", 5), sender("b", 5), sender("c", 5)]);
        for (count, senders, expected) in [
            (1, vec![sender("a", 9), sender("b", 9)], Some("ab")),
            (1, vec![sender("a", 9), sender("b", 5)], Some("a")),
            (1, vec![sender("a", 9), Sender { is_named: false, ..sender("d", 5) }], Some("a")),
            (1, vec![sender("a", 9), sender("d", 9)], None),
            (1, vec![sender("a", 9), sender("b", 9), sender("B", 9)], None),
            (1, vec![sender("a", 8)], None),
            (2, vec![sender("a", 9), sender("b", 9), sender("c", 5)], None),
            (2, vec![sender("a", 9), sender("b", 9), sender("c", 6)], Some("ab")),
        ] {
            let setting = any(count, "abc");
            assert_eq!(
                look(&setting, 9, &senders).confirmation(&setting, &barrier),
                expected.map(nodes),
                "{senders:?}"
            );
        }
        let changed = look(&any(1, "a"), 9, &[sender("a", 9)]);
        assert_eq!(changed.confirmation(&any(1, "abc"), &barrier), None);
    }

    fn waiting(commits: &[u64], flushed: u64) -> Look {
        let waiters = commits.iter().map(|commit| (commit.to_string(), Some(Lsn(*commit)))).collect();
        Look { waiters, ..look(&any(1, "a"), 99, &[sender("a", flushed)]) }
    }

    #[test]
    fn a_commit_that_is_gone_before_a_standby_has_it_was_cancelled() {
        let cancelled = |count, last| Some(Cancelled { count, last: Lsn(last) });
        let mut waits = Waits::default();
        assert_eq!(waits.observe(&waiting(&[10, 20, 30, 40], 5), 0), None);
        assert_eq!(waits.observe(&waiting(&[40], 10), 0), cancelled(2, 30));
        assert_eq!((waits.observe(&waiting(&[], 10), 0), waits.cancelled), (cancelled(1, 40), cancelled(3, 40)));
        assert_eq!(waits.overdue(ON.timeout, 10_000).count(), 1, "the standby still holds them up");
        assert_eq!((waits.observe(&waiting(&[], 40), 0), waits.cancelled), (None, None));
        assert_eq!(waits.overdue(ON.timeout, 10_000).count(), 0);
    }

    #[test]
    fn no_commit_counts_as_cancelled_that_may_have_been_acknowledged() {
        for after in [
            look(&any(1, "a"), 99, &[]),
            look(&any(0, ""), 99, &[sender("a", 5)]),
            look(&any(2, "a"), 99, &[sender("a", 10)]),
        ] {
            let mut waits = Waits::default();
            waits.observe(&waiting(&[10], 5), 0);
            assert_eq!(waits.observe(&after, 0), None);
        }
    }

    #[test]
    fn under_first_a_cancelled_commit_ages_although_another_standby_has_it() {
        let first = StandbyNames { method: SyncMethod::First, ..any(1, "ab") };
        let (mut waits, after) = (Waits::default(), look(&first, 99, &[sender("a", 5), sender("b", 99)]));
        waits.observe(&Look { waiters: waiting(&[10], 5).waiters, ..after.clone() }, 0);
        assert_eq!(waits.observe(&after, 2000), None);
        assert_eq!(waits.overdue(ON.timeout, 10_000).min(), Some(Lsn(10)));
    }

    #[test]
    fn only_one_and_the_same_commit_becomes_overdue() {
        let mut waits = Waits::default();
        waits.observe(&waiting(&[10], 5), 0);
        waits.observe(&waiting(&[10, 20], 5), 2000);
        assert_eq!([9999, 10_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(10))]);
        waits.observe(&waiting(&[20], 10), 4000);
        assert_eq!([10_000, 12_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(20))]);
        waits.grant_respite(Lsn(100), ON.timeout, 12_000);
        assert_eq!([12_999, 13_000].map(|now| waits.overdue(ON.timeout, now).min()), [None, Some(Lsn(100))]);
    }
}
