//! What one action leaves for the next about elections. Safety depends on [`PresenceNotes`]:
//!
//! | without | the effect |
//! |---|---|
//! | `established` | the cluster is asked instead; if it has lost that too, the node counts as having just come back |
//! | `cut_off_since` | a stop without quorum is forgotten, so the node might not disqualify itself on its return |
//! | `monitored_ms` | a server that went down while it was not monitored is not disqualified for that |
//! | `not_streaming` | the wait before this standby disqualifies itself begins again |

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::ocf::Operation;
use crate::sys::ms_since_boot;
use crate::types::{NodeName, Timeline};

/// An election that takes several attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ElectionNotes {
    /// When the election that is still undecided began.
    pub(super) undecided_since_ms: Option<u64>,
    /// When Pacemaker last scheduled a promotion.
    pub(super) undecided_seen_ms: Option<u64>,
    /// Since when each node's vote has been expected in that election.
    pub(super) undecided_voters: BTreeMap<String, u64>,
    /// When a monitor last made this node a candidate.
    pub(super) stood_ms: Option<u64>,
    /// The candidate that Pacemaker last picked, if nobody has been promoted since.
    pub(super) picked: Option<String>,
    /// How many times in a row it was picked.
    pub(super) picked_times: u32,
    /// The timeline that was reserved on this node when it was last notified of a promotion.
    pub(super) reserved_timeline: Option<u32>,
    /// This node was a candidate, and nobody has been promoted since.
    pub(super) candidate: bool,
}

impl ElectionNotes {
    pub fn is_undecided(&self) -> bool {
        self.undecided_since_ms.is_some()
    }

    /// Whether Pacemaker has scheduled a promotion within so many milliseconds.
    pub fn was_held_within(&self, ms: u64) -> bool {
        self.undecided_seen_ms.is_some_and(|held| ms_since_boot().abs_diff(held) < ms)
    }

    /// The candidate that Pacemaker last picked, if nobody has been promoted since.
    pub fn picked(&self) -> Option<NodeName> {
        self.picked.as_ref()?.parse().ok()
    }

    /// How many times in a row Pacemaker has picked this node, which is `own`, without a promotion.
    pub fn times_picked_itself(&self, own: &NodeName) -> u32 {
        if self.picked().as_ref() == Some(own) { self.picked_times } else { 0 }
    }

    /// The timeline that was reserved on this node when it was last notified of a promotion.
    pub fn reserved_timeline(&self) -> Option<Timeline> {
        self.reserved_timeline.map(Timeline)
    }

    /// Forgets the undecided election, which is decided or over.
    pub fn forget(&mut self) {
        (self.undecided_since_ms, self.undecided_seen_ms) = (None, None);
        self.undecided_voters.clear();
        (self.picked, self.candidate) = (None, false);
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::FinalStop {
            self.forget();
        }
    }
}

/// Whether the cluster may have continued without this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PresenceNotes {
    /// This node has published that its instance is running in the cluster, and no final position of it is on record
    /// any more.
    #[serde(rename = "here")]
    pub(super) established: bool,
    /// When this instance was stopped without quorum. It has neither streamed nor been the primary since.
    #[serde(rename = "cut_off_ms")]
    pub(super) cut_off_since: Option<Timer>,
    /// The last primary's timeline when this node disqualified itself because too few nodes were present. It does so
    /// once per timeline, so that an administrator can reinstate it.
    pub(super) doubted_timeline: Option<u32>,
    /// Roughly when a monitor last found the instance running.
    #[serde(rename = "watched_ms")]
    pub(super) monitored_ms: Option<i64>,
    /// Set while this standby is not streaming.
    #[serde(rename = "unfed")]
    pub(super) not_streaming: Option<NotStreamingNote>,
}

impl PresenceNotes {
    /// Whether this node has published that its instance runs in the cluster.
    pub fn is_established(&self) -> bool {
        self.established
    }

    /// For when the last primary resumes: no new timeline lets this node doubt itself again.
    pub(super) fn forget_doubt(&mut self) {
        self.doubted_timeline = None;
    }

    pub fn forget_on(&mut self, event: Event) {
        // Before a probe, this node may have been out of the cluster while its instance kept running.
        if matches!(event, Event::Probe | Event::Start | Event::AttributesLost) {
            self.established = false;
        }
    }
}

/// A standby that is not streaming.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NotStreamingNote {
    /// When that was seen first.
    #[serde(rename = "since_ms")]
    pub(super) since: Timer,
    /// The heartbeats seen since then from primaries that cannot see their standbys, by node.
    pub(super) words: BTreeMap<String, String>,
}

/// What a standby's last monitors knew of its upstream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamNotes {
    /// The timeline that this standby follows, confirmed as the cluster's.
    pub(super) followed_timeline: Option<u32>,
    /// Until when this standby's upstream is trusted to be the cluster's primary, as long as it keeps streaming.
    #[serde(rename = "fed_until_ms")]
    pub(super) upstream_trusted_until: Timer,
    /// How many monitors in a row found this standby not streaming.
    #[serde(rename = "looks_without_stream")]
    pub(super) monitors_without: u32,
}

impl StreamNotes {
    /// The timeline that this standby follows, confirmed as the cluster's.
    pub fn followed_timeline(&self) -> Option<Timeline> {
        self.followed_timeline.map(Timeline)
    }

    /// How many monitors in a row found this standby not streaming.
    pub fn monitors_without(&self) -> u32 {
        self.monitors_without
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Start {
            (self.followed_timeline, self.monitors_without) = (None, 0);
        }
        // That node was, or may have been, the primary: its stream no longer proves that a primary is alive.
        let may_lack_primary = matches!(event, Event::Completed(Operation::Demote | Operation::Stop));
        let may_lack_score = matches!(event, Event::Start | Event::AttributesLost | Event::StateAttributeLost);
        if may_lack_primary || may_lack_score {
            self.upstream_trusted_until = Timer::DUE;
        }
    }
}
