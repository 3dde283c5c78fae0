//! What one action leaves for the next about the primary. Safety depends on [`OriginNotes`], [`WalNotes`] and
//! [`AbsenceNotes`]:
//!
//! | without | the effect |
//! |---|---|
//! | `promoted_server` | a primary that refuses the agent's login publishes no heartbeat and disqualifies nobody |
//! | `by_hand` | until that is found out again, a manually promoted primary is stopped with a checkpoint, which may remove WAL that its rewind needs |
//! | `promotion` | `demote` may take a server that is still being promoted for a standby |
//! | `flushed` | a stop that cannot read a primary's files has no position to fall back on, and takes it for a standby |
//! | `close` | a primary that cannot be asked knows of no successor |
//! | `handed_to` | nodes that received all WAL at a demotion are not reinstated by it |
//! | `missing` | the wait before a standby is disqualified begins again |

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::steps::server::notes::Postmaster;
use crate::agent::timer::Timer;
use crate::ocf::Operation;
use crate::policy::standby::standby_health::Progress;

use crate::types::{Lsn, NodeName, Position, Timeline};

/// A server, and the end of its WAL on disk.
type SeenWal = (Postmaster, u64);

/// Who made this server a primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OriginNotes {
    /// The postmaster that the agent promoted. It is the cluster's primary for as long as it lives.
    pub(super) promoted_server: Option<Postmaster>,
    /// The monitor has found that this primary was promoted manually.
    pub(super) by_hand: bool,
    /// The server that was asked to promote, until it has finished.
    pub(super) promotion: Option<PromotionNote>,
}

impl OriginNotes {
    /// The postmaster that the agent promoted. It is the cluster's primary for as long as it lives.
    pub fn promoted_server(&self) -> Option<Postmaster> {
        self.promoted_server
    }

    /// For a postmaster that is the cluster's primary without a promotion of its own, as after a restart in place.
    pub fn note_promoted_server(&mut self, server: Option<Postmaster>) {
        self.promoted_server = server;
    }

    pub fn is_by_hand(&self) -> bool {
        self.by_hand
    }

    /// The server that was asked to promote and has not finished, and whether it hangs.
    pub fn pending_promotion(&self) -> Option<(Postmaster, bool)> {
        self.promotion.as_ref().map(|note| (note.postmaster, note.hangs))
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Start {
            self.by_hand = false;
        }
        if event == Event::Promoted {
            self.promotion = None;
        }
    }
}

/// A promotion that was requested. The server may complete it at any moment, whatever became of the requesting action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PromotionNote {
    /// The request applies to this server only.
    pub(super) postmaster: Postmaster,
    /// The promotion made no progress.
    pub(super) hangs: bool,
}

/// Where this primary's WAL ends, and who else has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WalNotes {
    /// The timeline and end of the WAL that this primary had flushed at its last monitor. It is the fallback for a stop
    /// that cannot read the WAL.
    pub(super) flushed: Option<(u32, u64)>,
    /// The standbys that were level with this primary at its last monitor.
    pub(super) close: Vec<String>,
    /// Disqualified nodes that received all remaining WAL during the clean shutdown of this primary's demotion.
    pub(super) handed_to: Vec<String>,
}

impl WalNotes {
    /// What this server had flushed at its last monitor, if that was as a primary.
    pub fn flushed(&self) -> Option<Position> {
        let (timeline, end) = self.flushed?;
        Some(Position { timeline: Timeline(timeline), end: Lsn(end) })
    }

    /// The standbys that were level with this primary at its last monitor.
    pub fn close_standbys(&self) -> &[String] {
        &self.close
    }

    /// Notes the disqualified nodes to which the shutdown of a demotion has sent all WAL.
    pub fn note_handed_to(&mut self, nodes: Vec<String>) {
        self.handed_to = nodes;
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Recovered {
            self.flushed = None;
        }
        if matches!(event, Event::Start | Event::Completed(Operation::Promote)) {
            self.handed_to.clear();
        }
    }
}

/// The standbys that this primary may have to disqualify.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AbsenceNotes {
    /// Nodes that the primary's monitor finds disconnected, with the time at which it first did.
    pub(super) missing: BTreeMap<String, Timer>,
}

impl AbsenceNotes {
    pub fn forget_on(&mut self, event: Event) {
        // A node's absence from this primary says nothing about the next one.
        if event == Event::SteppedDown {
            self.missing.clear();
        }
    }
}

/// What the primary's last monitor knew of the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScoringNotes {
    /// Nodes that voted for this primary, were the primary before it, or have followed it. A lost node has no score to
    /// show that.
    pub(super) followers: Vec<String>,
    /// The cluster's nodes, and which of them are disqualified.
    #[serde(rename = "roster")]
    pub(super) members: Option<KnownNodes>,
    /// The promotion scores as the primary's monitor last read them.
    pub(super) scores: Option<ScoreMemory>,
    /// A standby is connected to this primary and is not receiving its first WAL.
    pub(super) waits_at_start: bool,
    /// How far each standby that lacks WAL has flushed.
    pub(super) flush_progress: BTreeMap<String, Progress>,
    /// WAL that does not reach the disk: the server, the flushed end, and since when the monitor has seen it.
    pub(super) unflushed: Option<(SeenWal, u64)>,
    /// Names of WAL receivers that are not cluster nodes and have already been logged.
    #[serde(rename = "ignored")]
    pub(super) ignored_receivers: Vec<String>,
    /// The monitor's database role is not allowed to see the standbys' positions, and this has been logged.
    #[serde(rename = "unseen")]
    pub(super) positions_hidden: bool,
}

impl ScoringNotes {
    /// The nodes that should stream from this primary.
    pub fn followers(&self) -> Vec<NodeName> {
        self.followers.iter().filter_map(|name| name.parse().ok()).collect()
    }

    /// For the winner of an election, before its first monitor.
    pub fn expect_followers<'a>(&mut self, nodes: impl Iterator<Item = &'a NodeName>) {
        self.followers = nodes.map(ToString::to_string).collect();
    }

    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::AttributesLost | Event::SteppedDown) {
            (self.members, self.scores) = (None, None);
        }
        // A node may have disqualified itself meanwhile.
        if matches!(event, Event::Completed(Operation::Promote | Operation::Start)) {
            self.members = None;
        }
        // An unknown receiver may be a cluster node now.
        if event == Event::Completed(Operation::Start) {
            self.ignored_receivers.clear();
        }
        if event == Event::SteppedDown {
            self.flush_progress.clear();
        }
    }
}

/// Promotion scores as they were read from the cluster, so that not every monitor has to start a program for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScoreMemory {
    /// When they were read.
    #[serde(rename = "read_ms")]
    pub(super) read: Timer,
    /// The WAL senders at that time. A node that has reconnected has a different one.
    pub(super) senders: String,
    /// The scores, as `srv1=1001 srv2=1000`.
    pub(super) scores: String,
}

impl ScoreMemory {
    /// How long the scores are trusted. A score that is deleted manually comes back after this time.
    const TRUSTED: Duration = Duration::from_secs(10);

    /// Whether the scores can be trusted, given the current WAL senders.
    pub(super) fn is_fresh(&self, senders: &str) -> bool {
        !self.read.has_run(Self::TRUSTED) && self.senders == senders
    }
}

/// The nodes, as they were read from the cluster configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNodes {
    /// When they were read.
    #[serde(rename = "read_ms")]
    pub(super) read: Timer,
    /// All of them.
    pub(super) nodes: Vec<String>,
    /// Those that are disqualified.
    #[serde(rename = "struck")]
    pub(super) disqualified: Vec<String>,
}

impl KnownNodes {
    /// How long it is trusted. Only the primary or an administrator changes it.
    const TRUSTED: Duration = Duration::from_secs(60);

    /// Whether it can be trusted. A time in the future is from before a boot, or set by [`Self::expire`].
    pub(super) fn is_fresh(&self) -> bool {
        self.read.is_due() && !self.read.has_run(Self::TRUSTED)
    }

    /// Makes the next monitor read it again.
    pub(super) fn expire(&mut self) {
        self.read = Timer::NEVER;
    }
}

/// What this primary has published.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PublishedNotes {
    /// The timeline that this node has published as a primary.
    #[serde(rename = "published_timeline")]
    pub(super) timeline: Option<u32>,
    /// This primary's oldest WAL, as published for a standby that may need it. Empty means that the cluster may have
    /// lost the published value, which still has to be withdrawn.
    #[serde(rename = "published_oldest")]
    pub(super) oldest: Option<String>,
    /// The standbys' lag, as this node last published it.
    #[serde(rename = "published_lag")]
    pub(super) lag: String,
    /// When it did.
    #[serde(rename = "published_lag_ms")]
    pub(super) lag_published: Timer,
}

impl PublishedNotes {
    /// The timeline that this node has published as the primary.
    pub fn timeline(&self) -> Option<Timeline> {
        self.timeline.map(Timeline)
    }

    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::AttributesLost | Event::SteppedDown) {
            self.timeline = None;
        }
        if event == Event::AttributesLost {
            self.lag.clear();
            if let Some(oldest) = &mut self.oldest {
                oldest.clear();
            }
        }
    }
}

/// The facts for the next entry of the promotion history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryNotes {
    /// When this server was promoted, in milliseconds since the Unix epoch, until that is on record.
    pub(super) promoted_at_ms: Option<u64>,
    /// The nodes that notifications have shown as promoted since this instance was started.
    pub(super) seen_promoted: Vec<String>,
    /// The node to which this primary has announced its handover.
    pub(super) handover_to: Option<String>,
    /// Since when the entry of this primary lacks the time until its address has started.
    #[serde(rename = "awaits_address_ms")]
    pub(super) awaits_address_since: Option<Timer>,
    pub(super) unentered: Option<Unentered>,
}

/// A promotion whose record was written without its entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unentered {
    pub(super) at_ms: u64,
    /// The record that this promotion has replaced.
    pub(super) before: Option<String>,
}

impl HistoryNotes {
    pub fn forget_on(&mut self, event: Event) {
        if event == Event::SteppedDown {
            (self.promoted_at_ms, self.handover_to, self.awaits_address_since) = (None, None, None);
            self.unentered = None;
        }
        if event == Event::FinalStop {
            self.seen_promoted.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::ms_since_boot;

    #[test]
    fn scores_are_believed_for_a_while_and_while_the_same_processes_send() {
        let memory = ScoreMemory { read: Timer::now(), senders: "7".to_owned(), ..ScoreMemory::default() };
        assert!(memory.is_fresh("7"));
        assert!(!memory.is_fresh("7 8"));
        assert!(!ScoreMemory { read: Timer::DUE, ..memory.clone() }.is_fresh("7") || ms_since_boot() < 10_000);
    }

    #[test]
    fn what_is_told_again_is_still_to_be_withdrawn() {
        let mut notes = PublishedNotes { oldest: Some("0/1000000".to_owned()), ..PublishedNotes::default() };
        notes.forget_on(Event::AttributesLost);
        assert_eq!(notes.oldest.as_deref(), Some(""));
    }
}
