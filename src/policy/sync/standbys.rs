//! Which standbys count as synchronous? The first row that applies:
//!
//! | the node | counts |
//! |---|---|
//! | is excluded by its attribute, is about to be stopped, has diverged, or shares its name with another receiver | no |
//! | has a sender whose receiver is something else ([`super::identity`]) | no |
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
//! The replay shows that a rewound standby is consistent. The while is 5 s, and doubles with every loss up to a minute.
//! It is waived when too few count under `strict`, and so is an announced stop, which may have been called off. When too
//! few count before a handover, all that stream do.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::identity::Identity;
use super::sending::{Connection, Look, Sender};
use super::target::Wish;
use super::waits::has_lasted;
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
    #[must_use]
    pub fn after(before: Option<&Track>, node: &NodeName, look: &Look, (since, now): (u64, u64)) -> Track {
        let (sender, end) = (look.sender(node), look.end.unwrap_or(Lsn(0)));
        let mut track = before.cloned().unwrap_or(Track { since: now, ..Track::default() });
        if track.sender.map(|(pid, _)| pid) != sender.map(|sender| sender.pid) {
            track.sender = sender.map(|sender| (sender.pid, end));
            track.since = if sender.is_some() { now } else { since };
            track.identity = track.identity.renewed();
        }
        track.far_since = sender.is_some_and(|sender| is_far(sender, end)).then(|| track.far_since.unwrap_or(now));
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
    #[must_use]
    pub fn has_question(&self, now: u64) -> bool {
        self.sender.is_some() && self.identity.has_question(self.since, now)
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
    #[must_use]
    pub fn forbids_naming(&self) -> bool {
        matches!(self, Out::Excluded | Out::Doubtful(_) | Out::Disowned(_) | Out::Diverged)
    }
}

/// For each standby, why it does not count; `None` if it does.
pub type Standings = BTreeMap<NodeName, Option<Out>>;

/// What a primary knows.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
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
#[must_use]
pub fn judge(facts: Facts<'_>) -> Standings {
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
#[must_use]
pub fn counting(standings: &Standings) -> Nodes {
    standings.iter().filter(|(_, out)| out.is_none()).map(|(node, _)| node.clone()).collect()
}

/// Whether fewer of the setting's standbys count than it waits for.
#[must_use]
pub fn are_too_few(setting: &StandbyNames, standings: &Standings) -> bool {
    counting(standings).iter().filter(|node| setting.names.contains(node)).count() < setting.count
}

fn standing(node: &NodeName, track: &Track, facts: Facts<'_>) -> Option<Out> {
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
fn will_do(node: &NodeName, track: &Track, facts: Facts<'_>) -> bool {
    let Some(sender) = facts.look.sender(node).filter(|_| !facts.look.claims_too_much(node)) else { return false };
    let is_excluded = facts.ranks.get(node) == Some(&Rank::Excluded);
    match facts.hands_over {
        _ if track.identity.is_disowned() => false,
        true => sender.state == SenderState::Streaming && !facts.leaving.contains(node),
        false => facts.wish.is_strict && !is_excluded && has_caught_up(sender, track),
    }
}

fn holds_up(sender: &Sender, facts: Facts<'_>) -> bool {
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

#[cfg(test)]
#[path = "standbys_tests.rs"]
mod tests;
