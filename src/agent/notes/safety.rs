//! The notes that decisions about data depend on.
//!
//! | without | the effect |
//! |---|---|
//! | `handed_to` | nodes that received all WAL at a demotion are not reinstated by it |
//! | `flushed` | a stop that cannot read a primary's files has no position to fall back on, and takes it for a standby |
//! | `close` | a primary that cannot be asked knows of no successor |
//! | `established` | the cluster is asked instead; if it has lost that too, the node counts as having just come back |
//! | `cut_off_ms` | a stop without quorum is forgotten, so the node might not disqualify itself on its return |
//! | `by_hand` | until that is found out again, a manually promoted primary is stopped with a checkpoint, which may remove WAL that its rewind needs |
//! | `promoted_server` | a primary that refuses the agent's login publishes no heartbeat and disqualifies nobody |
//! | `promotion` | `demote` may take a server that is still being promoted for a standby |
//! | `sync` | a stopped primary's unacknowledged WAL keeps the others from promotion |
//! | `monitored_ms` | a server that went down while it was not monitored is not disqualified for that |
//! | `missing`, `not_streaming` | the wait before a standby is disqualified begins again |
//! | `commits_wait_on` | the checkpointer is asked again |
//! | `orders` | a pending request is declined |
//! | `departure` | a demoted server is started at once, and admits the clients of a virtual address |
//! | `deferred_start` | a monitor finds the demoted server down, and Pacemaker recovers it |

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::policy::lifecycle::deferred_start::Departure;

/// A postmaster's process id, and its start time according to the kernel.
pub(super) type Postmaster = (i32, u64);

/// Who made this server a primary; for `primary::origin` and `primary::promotion`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OriginNotes {
    /// The postmaster that the agent promoted. It is the cluster's primary for as long as it lives.
    pub promoted_server: Option<Postmaster>,
    /// The monitor has found that this primary was promoted manually.
    pub by_hand: bool,
    /// The server that was asked to promote, until it has finished.
    pub promotion: Option<PromotionNote>,
}

/// A promotion that was requested. The server may complete it at any moment, whatever became of the requesting action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PromotionNote {
    /// The request applies to this server only.
    pub postmaster: Postmaster,
    /// The promotion made no progress.
    pub hangs: bool,
}

/// Where this primary's WAL ends, and who else has it; for `election::final_position` and `server::takeover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WalNotes {
    /// The timeline and end of the WAL that this primary had flushed at its last monitor. It is the fallback for a stop
    /// that cannot read the WAL.
    pub flushed: Option<(u32, u64)>,
    /// The standbys that were level with this primary at its last monitor.
    pub close: Vec<String>,
    /// Disqualified nodes that received all remaining WAL during the clean shutdown of this primary's demotion.
    pub handed_to: Vec<String>,
}

/// Whether the cluster may have continued without this node; for `election::exclusion`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PresenceNotes {
    /// This node has published that its instance is running in the cluster, and no final position of it is on record
    /// any more.
    #[serde(rename = "here")]
    pub established: bool,
    /// When this instance was stopped without quorum. It has neither streamed nor been the primary since.
    pub cut_off_ms: Option<u64>,
    /// The last primary's timeline when this node disqualified itself because too few nodes were present. It does so
    /// once per timeline, so that an administrator can reinstate it.
    pub doubted_timeline: Option<u32>,
    /// Roughly when a monitor last found the instance running.
    #[serde(rename = "watched_ms")]
    pub monitored_ms: Option<i64>,
    /// Set while this standby is not streaming.
    #[serde(rename = "unfed")]
    pub not_streaming: Option<NotStreamingNote>,
}

/// A standby that is not streaming.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NotStreamingNote {
    /// When that was seen first.
    pub since_ms: u64,
    /// The heartbeats seen since then from primaries that cannot see their standbys, by node.
    pub words: BTreeMap<String, String>,
}

/// The standbys that this primary may have to disqualify; for `primary::disqualifications`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AbsenceNotes {
    /// Nodes that the primary's monitor finds disconnected, with the time at which it first did.
    pub missing: BTreeMap<String, u64>,
}

/// The proof that commits wait; for `sync::orders`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CheckpointerNotes {
    /// The postmaster whose checkpointer has read a `synchronous_standby_names` that is not empty.
    pub commits_wait_on: Option<Postmaster>,
}

/// The requests that must not be obeyed twice; for `change::requests`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RequestNotes {
    /// The ids of the last orders for this node, newest first; `None` until an action has looked for one.
    pub orders: Option<Vec<u64>>,
}

/// What Pacemaker has announced for this instance; from `notify` for `demote` and `stop`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TransitionNotes {
    /// Whether the transition that demotes this instance also stops it, according to the pre-demote notification.
    pub stop_planned: Option<bool>,
    /// Whether the transition that stops this instance starts it again, according to the pre-stop notification.
    pub start_planned: Option<bool>,
    /// What leaves this node according to the pre-demote notification, until the server's next launch.
    pub departure: Option<Departure>,
    /// Set while a demoted server stays down for that.
    pub deferred_start: Option<DeferredStart>,
}

/// A demoted server that has yet to be started as a standby.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DeferredStart {
    /// The virtual addresses that have to leave first.
    pub departure: Departure,
    /// When a monitor first found them still here.
    pub overdue_since_ms: Option<u64>,
    /// The standbys that its shutdown has waited for.
    pub has_all_wal: Vec<String>,
    /// It was the only primary, and was shut down cleanly.
    pub is_handed_over: bool,
}
