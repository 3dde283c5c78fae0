//! The notes that save a question or measure a wait. Without one, the question is asked or the wait begins again.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::safety::Postmaster;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::readings::ArchiveReadings;
use crate::policy::loaded_certificate::CertificateMemory;
use crate::policy::reachability::Unreached;
use crate::policy::slots::keep_size::Limits;
use crate::policy::standby_health::Progress;
use crate::sys::ms_since_boot;
use crate::types::{Lsn, NodeName, Timeline};

/// A server, and the end of its WAL on disk.
type SeenWal = (Postmaster, u64);

/// An election that takes several attempts; for `election::poll`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ElectionNotes {
    /// When the election that is still undecided began.
    pub undecided_since_ms: Option<u64>,
    /// When Pacemaker last scheduled a promotion.
    pub undecided_seen_ms: Option<u64>,
    /// Since when each node's vote has been expected in that election.
    pub undecided_voters: BTreeMap<String, u64>,
    /// When a monitor last made this node a candidate.
    pub stood_ms: Option<u64>,
    /// The candidate that Pacemaker last picked, if nobody has been promoted since.
    pub picked: Option<String>,
    /// How many times in a row it was picked.
    pub picked_times: u32,
    /// The timeline that was reserved on this node when it was last notified of a promotion.
    pub reserved_timeline: Option<u32>,
    /// This node was a candidate, and nobody has been promoted since.
    pub candidate: bool,
}

impl ElectionNotes {
    /// Forgets the undecided election, which is decided or over.
    pub(crate) fn forget(&mut self) {
        (self.undecided_since_ms, self.undecided_seen_ms) = (None, None);
        self.undecided_voters.clear();
        (self.picked, self.candidate) = (None, false);
    }
}

/// What the primary's last monitor knew of the other nodes; for `primary::scoring`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ScoringNotes {
    /// Nodes that voted for this primary, were the primary before it, or have followed it. A lost node has no score to
    /// show that.
    pub followers: Vec<String>,
    /// The cluster's nodes, and which of them are disqualified.
    pub roster: Option<Roster>,
    /// The promotion scores as the primary's monitor last read them.
    pub scores: Option<ScoreMemory>,
    /// A standby is connected to this primary and is not receiving its first WAL.
    pub waits_at_start: bool,
    /// How far each standby that lacks WAL has flushed.
    pub flush_progress: BTreeMap<String, Progress>,
    /// WAL that does not reach the disk: the server, the flushed end, and since when the monitor has seen it.
    pub unflushed: Option<(SeenWal, u64)>,
}

/// Promotion scores as they were read from the cluster, so that not every monitor has to start a program for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScoreMemory {
    /// When they were read.
    pub read_ms: u64,
    /// The WAL senders at that time. A node that has reconnected has a different one.
    pub senders: String,
    /// The scores, as `srv1=1001 srv2=1000`.
    pub scores: String,
}

impl ScoreMemory {
    /// How long the scores are trusted. A score that is deleted manually comes back after this time.
    const TRUSTED: Duration = Duration::from_secs(10);

    /// Whether the scores can be trusted, given the current WAL senders.
    #[must_use]
    pub(crate) fn is_fresh(&self, senders: &str) -> bool {
        let age = Duration::from_millis(ms_since_boot().saturating_sub(self.read_ms));
        age < Self::TRUSTED && self.senders == senders
    }
}

/// The nodes, as they were read from the cluster configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Roster {
    /// When they were read.
    pub read_ms: u64,
    /// All of them.
    pub nodes: Vec<String>,
    /// Those that are disqualified.
    #[serde(rename = "struck")]
    pub disqualified: Vec<String>,
}

impl Roster {
    /// How long it is trusted. Only the primary or an administrator changes it.
    const TRUSTED: Duration = Duration::from_secs(60);

    /// Whether it can be trusted. A time in the future is from before a boot, or set by [`Self::expire`].
    #[must_use]
    pub(crate) fn is_fresh(&self) -> bool {
        ms_since_boot().checked_sub(self.read_ms).is_some_and(|ms| Duration::from_millis(ms) < Self::TRUSTED)
    }

    /// Makes the next monitor read it again.
    pub(crate) fn expire(&mut self) {
        self.read_ms = u64::MAX;
    }
}

/// What this primary has published; for `primary::publication`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PublishedNotes {
    /// The timeline that this node has published as a primary.
    #[serde(rename = "published_timeline")]
    pub timeline: Option<u32>,
    /// This primary's oldest WAL, as published for a standby that may need it. Empty means that the cluster may have
    /// lost the published value, which still has to be withdrawn.
    #[serde(rename = "published_oldest")]
    pub oldest: Option<String>,
    /// The standbys' lag, as this node last published it.
    #[serde(rename = "published_lag")]
    pub lag: String,
    /// When it did.
    #[serde(rename = "published_lag_ms")]
    pub lag_ms: u64,
}

/// The facts for the next entry of the promotion history; for `primary::promotion_history`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HistoryNotes {
    /// When this server was promoted, in milliseconds since the Unix epoch, until that is on record.
    pub promoted_at_ms: Option<u64>,
    /// The nodes that notifications have shown as promoted since this instance was started.
    pub seen_promoted: Vec<String>,
    /// The node to which this primary has announced its handover.
    pub handover_to: Option<String>,
    /// Since when the entry of this primary lacks the time until its address has started, in milliseconds since boot.
    pub awaits_address_ms: Option<u64>,
}

/// A recovery or restart that outlasts an action; for `server`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ServerNotes {
    /// How this standby had to be restarted during a promotion that has not succeeded yet.
    pub relaunch: Option<RelaunchNote>,
    /// What the monitor has seen of an ongoing recovery.
    pub recovery: Option<RecoveryNote>,
    /// The id of a suspended process of this standby, and when it was first seen suspended.
    pub suspended: Option<(i32, u64)>,
    /// Since when each monitor has found the postmaster unable to fork.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cannot_fork_since_ms: Option<u64>,
}

/// How a server was restarted during a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RelaunchNote {
    /// Its archive had hung.
    pub without_archive: bool,
    /// Its WAL receiver had hung.
    pub without_upstream: bool,
    /// The timeline that it must stay on.
    pub timeline: Option<u32>,
}

/// A recovery that outlasted an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RecoveryNote {
    /// The server that recovers.
    pub postmaster: Postmaster,
    /// When it was last seen making progress.
    pub worked_ms: u64,
}

/// What a standby's last monitors knew of its upstream; for `standby`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StandbyNotes {
    /// The timeline that this standby follows, confirmed as the cluster's.
    pub followed_timeline: Option<u32>,
    /// Until when this standby's upstream is trusted to be the cluster's primary, as long as it keeps streaming.
    #[serde(rename = "fed_until_ms")]
    pub upstream_trusted_until_ms: u64,
    /// How many monitors in a row found this standby not streaming.
    pub looks_without_stream: u32,
    /// Where its replay stands, while it is behind.
    pub replay_progress: Option<Progress>,
    /// Where its replay had stalled when it was last restarted for that.
    pub restarted_at: Option<Lsn>,
    /// When this standby last read the record of synchronous commits.
    pub asked_for_claim_ms: Option<u64>,
}

/// When `primary_conninfo` is checked again; for `follow`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FollowNotes {
    /// When this standby last asked the cluster whom to follow.
    #[serde(rename = "asked_whom_to_follow_ms")]
    pub asked_ms: Option<u64>,
    /// This standby follows a candidate, which may not have been promoted; or `follow` may have just been switched on.
    pub follows_candidate: bool,
}

/// What was tried for a standby that is too far behind; for `rejoin::repair`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RejoinNotes {
    /// It was cloned because it was too far behind, and was neither seen streaming nor started by an action since.
    pub cloned_behind: bool,
    /// How far this standby was when its archive last supplied WAL that the primary no longer has.
    pub archive: Option<ArchiveNote>,
}

/// A standby that catches up from its archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ArchiveNote {
    /// How far it had replayed.
    pub replayed: u64,
    /// When that was seen first.
    pub since_ms: i64,
}

/// What Pacemaker was told about this instance; for `report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReportNotes {
    /// The state that the last monitor saw.
    pub state_seen: Option<String>,
    /// The state that the node attribute shows.
    pub state_shown: Option<String>,
    /// When that attribute was last verified.
    pub state_checked_ms: u64,
    /// Why the last monitor found the instance degraded.
    pub degraded_seen: Option<String>,
    /// What the last monitor reported to Pacemaker about that.
    #[serde(rename = "degraded_told")]
    pub degraded_reported: Option<String>,
    /// The interval of the deep monitor that ran last, in milliseconds.
    pub deep_interval_ms: Option<u64>,
    /// That report was withdrawn, and the monitor that made it has not returned another result since. Pacemaker only
    /// learns of a result that differs from the previous one.
    pub degraded_withdrawn: bool,
    /// When a degraded result was removed from the failed actions: 0 when that is due, `None` when there was no such
    /// result.
    pub degraded_unlisted_ms: Option<u64>,
    /// The fingerprint of the kept directories that the cluster was last told about.
    pub kept_listed: String,
    /// The cluster may have another list, from before a boot.
    pub kept_in_doubt: bool,
}

/// The attribute `-about`; for `change::about`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AboutNotes {
    /// The text for the attribute `-about`.
    #[serde(rename = "about")]
    pub text: String,
    /// The attribute has that text.
    #[serde(rename = "about_published")]
    pub published: bool,
}

/// `pg_hba.conf` as it was last looked at; for `change::hba`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HbaNotes {
    pub path: PathBuf,
    /// The time of the file's last change.
    pub changed_at: Option<(i64, i64)>,
    /// When to look again although nothing has changed.
    pub due_ms: Option<u64>,
    /// The text for the attribute `-about`.
    pub report: String,
}

/// What the configuration files would bring about; for `change::next_start`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NextStartNotes {
    /// When the server is next asked whether its files have changed.
    pub ask_ms: u64,
    /// When they are next examined although they have not.
    pub examine_ms: u64,
    /// What they were like at the last examination.
    pub digest: Option<u64>,
    /// Whether that has found a mistake.
    pub has_mistake: bool,
    /// The text for the attribute `-about`.
    pub fields: String,
}

/// The last try of the other nodes' ports; for `reachability`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReachabilityNotes {
    /// When the next is due.
    pub due_ms: u64,
    /// This instance's role at that time.
    pub is_primary: bool,
    pub has_upstream_failed: bool,
    /// Each with the time of its last reply.
    pub failed_standbys: BTreeMap<NodeName, String>,
    pub reaches_a_standby: bool,
    /// It did so earlier, so no firewall admits only the virtual address.
    pub has_reached_a_standby: bool,
    /// Until then it does not matter whether it does.
    pub turned_down_until_ms: u64,
    /// For the attribute `-about`.
    pub unreached: Vec<Unreached>,
}

impl ReachabilityNotes {
    pub(crate) fn names(&self, node: &NodeName) -> bool {
        self.unreached.iter().any(|it| it.node == *node)
    }
}

/// The list of connections that this primary has given to the other nodes; for `clients::listing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClientNotes {
    pub list_due_ms: u64,
    pub digest: Option<u64>,
    /// When the next two are read again.
    pub query_due_ms: u64,
    /// The virtual addresses that go with the primary.
    pub addresses: Vec<IpAddr>,
    /// The nodes that run a standby.
    pub nodes: Vec<NodeName>,
}

/// The parameters and settings that are applied; for `change::configuration`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigurationNotes {
    /// The digest of the parameters that the last monitor or reload had.
    pub parameters: Option<u64>,
    /// When the server had read its configuration, as far as that has been looked into.
    #[serde(rename = "settings_loaded_at")]
    pub loaded_at: Option<String>,
    /// The digest of the shared settings with which the server did not start, and why.
    pub unstartable: Option<(u64, String)>,
}

/// The WAL that is kept without slots; for `slots::keep_size`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KeepSizeNotes {
    /// The load time of the server's configuration and the digest of the parameters, for which the next two hold.
    pub read_at: Option<(String, u64)>,
    /// `None` if the agent leaves `wal_keep_size` alone.
    pub limits: Option<Limits>,
    /// The agent's value in bytes.
    pub size: u64,
    /// The end of this primary's WAL when each other node had last caught up.
    pub caught_up_at: BTreeMap<String, u64>,
    /// An action may have been killed between its change of the file and the reload.
    pub is_reload_due: bool,
    /// The last attempt failed, which was logged.
    pub has_failed: bool,
}

/// What keeps the archive whole across a promotion; for `archive`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ArchivingNotes {
    /// The load time of the server's configuration, for which the next two hold.
    pub loaded_at: String,
    pub mode: ArchiveMode,
    pub segment: u64,
    pub due_ms: u64,
    /// The timeline on which this primary has taken over its predecessor's WAL.
    pub inherited_on: Option<Timeline>,
    /// The text of the attribute; `None` if the cluster may have lost it.
    pub published_extent: Option<String>,
    /// When a worker may be started again.
    pub worker_due_ms: u64,
    /// When the primary next reads what the standbys offer.
    pub offers_due_ms: u64,
    /// The standbys that had files for it then.
    pub offering: Vec<String>,
    /// Whether this standby has published an offer.
    pub has_offer: bool,
    pub readings: ArchiveReadings,
    /// Since when this standby streams while no other node publishes an extent.
    pub unpublished_since_ms: Option<u64>,
    /// Since when it lacks the oldest segment that waits on the primary.
    pub not_retained_since_ms: Option<u64>,
    /// The oldest WAL that this standby retains for the archive.
    pub retained_from: Option<Lsn>,
    /// How much it has replayed since then, in bytes.
    pub retained: u64,
}

/// The last sample of what may lead to an outage; for `warnings`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WarningNotes {
    /// When the next sample is due.
    pub due_ms: u64,
    /// When the server had read its configuration, as of the last sample.
    pub loaded_at: String,
    /// The text of the attribute `-warnings`.
    pub text: String,
    /// When it was written; `None` if the cluster may have lost it.
    pub published_ms: Option<u64>,
    pub certificates: CertificateMemory,
}

/// What one monitor leaves for the next about the replication slots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SlotNotes {
    /// The nodes that the cluster knew when it was asked last.
    pub nodes: Vec<String>,
    /// Those that had an instance of the resource.
    pub instances: Vec<String>,
    /// When the cluster was asked for its nodes; `None` when it must be asked again.
    pub nodes_asked_ms: Option<i64>,
    /// Slots of nodes that the cluster does not know, with the time at which that was first seen.
    pub left: BTreeMap<String, i64>,
    /// The hold that this primary last published.
    pub published: Option<String>,
    /// When the primary's hold was last read to decide about this node's own slot.
    pub name_asked_ms: Option<u64>,
    /// When it was last read for slots that hold back `VACUUM`.
    pub rows_asked_ms: Option<u64>,
    /// The replay position when the primary's hold was last read.
    pub looked_at: Option<String>,
    /// When reading it last found no usable hold.
    pub look_failed_ms: Option<u64>,
    /// Since when no WAL receiver is streaming.
    #[serde(rename = "unfed_since_ms")]
    pub not_streaming_since_ms: Option<i64>,
    /// A value of `primary_slot_name` that was written, and the one that was in effect then and still is.
    pub written_name: Option<(String, String)>,
    /// What could not be done, with the time of the last try.
    pub refused: BTreeMap<String, u64>,
    /// The number of usable failover slots that this standby has published.
    pub published_copies: Option<u32>,
    /// That of each standby, and when this primary has read them.
    pub copies: BTreeMap<NodeName, u32>,
    pub copies_read_ms: Option<u64>,
    /// When a slot was given up for lack of disk space.
    pub gave_up_ms: Option<u64>,
}

impl SlotNotes {
    /// Makes the next monitor ask the cluster again, after something has changed there.
    pub(crate) fn forget_the_cluster(&mut self) {
        self.nodes_asked_ms = None;
        self.name_asked_ms = None;
        self.look_failed_ms = None;
    }
}
