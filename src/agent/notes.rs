//! What one action leaves for the next on this node, until the node's next boot.
//!
//! Most notes only keep the agent from repeating a log line, from judging a standby by a single check, or from waiting
//! for ever; losing those costs a repetition. Some do bear on decisions about data:
//!
//! | without | the effect |
//! |---|---|
//! | `handed_to` | nodes that received all WAL at a demotion are not reinstated by it |
//! | `flushed` | a stop that cannot read a primary's files has no position to fall back on, and takes it for a standby |
//! | `close` | a primary that cannot be asked knows of no successor |
//! | `here` | the cluster is asked instead; if it has lost that too, the node counts as having just come back |
//! | `cut_off_ms` | a stop without quorum is forgotten, so the node might not disqualify itself on its return |
//! | `by_hand` | until that is found out again, a manually promoted primary is stopped with a checkpoint, which may remove WAL that its rewind needs |
//! | `promoted_server` | a primary that refuses the agent's login publishes no heartbeat and disqualifies nobody |
//! | `promotion` | `demote` may take a server that is still being promoted for a standby |
//! | `sync` | a stopped primary's unacknowledged WAL keeps the others from promotion |
//! | `watched_ms` | a server that went down while it was not monitored is not disqualified for that |
//!
//! Notes without a `version` are in format 1; unknown fields are ignored, so a new field needs no new format. Notes in a newer
//! format, or malformed ones, are dropped with a warning, except for the field of [`Lasting`].

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::policy::sync::memory::Memory;
use crate::sys::{Memo, ms_since_boot, read_object};

/// A server, and the end of its WAL on disk.
type SeenWal = ((i32, u64), u64);

/// The format of the notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Version(u32);

impl Default for Version {
    fn default() -> Self {
        Version(1)
    }
}

/// What must keep its name and form in every format. Without it a primary that was downgraded could not prove that the agent
/// promoted it, and might stop disqualifying the standbys that fall behind.
#[derive(Default, Deserialize)]
struct Lasting {
    promoted_server: Option<(i32, u64)>,
}

/// The notes in a text, unless they are malformed or in another format.
fn parse(text: &str) -> Option<Notes> {
    read_object::<Notes>(text).ok().filter(|notes| notes.version == Version::default())
}

/// The notes of one resource on this node. Times are milliseconds since boot; signed ones may lie before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// Always the current format, once they are loaded.
    pub version: Version,
    /// Names of WAL receivers that are not cluster nodes and have already been logged.
    pub ignored: Vec<String>,
    /// Nodes that voted for this primary, were the primary before it, or have followed it. A lost node has no score to
    /// show that.
    pub followers: Vec<String>,
    /// Nodes that the primary's monitor finds disconnected, with the time at which it first did.
    pub missing: BTreeMap<String, u64>,
    /// The cluster's nodes, and which of them are disqualified.
    pub roster: Option<Roster>,
    /// The promotion scores as the primary's monitor last read them.
    pub scores: Option<ScoreMemory>,
    /// The postmaster that the agent promoted, as in [`PromotionNote`]. It is the cluster's primary for as long as it
    /// lives.
    pub promoted_server: Option<(i32, u64)>,
    /// When it was promoted, in milliseconds since the Unix epoch, until that is on record.
    pub promoted_at_ms: Option<u64>,
    /// The nodes that notifications have shown as promoted since this instance was started.
    pub seen_promoted: Vec<String>,
    /// The node to which this primary has announced its handover.
    pub handover_to: Option<String>,
    /// The monitor has found that this primary was promoted manually.
    pub by_hand: bool,
    /// When the election that is still undecided began.
    pub undecided_since_ms: Option<u64>,
    /// When Pacemaker last scheduled a promotion.
    pub undecided_seen_ms: Option<u64>,
    /// When a monitor last made this node a candidate.
    pub stood_ms: Option<u64>,
    /// Since when each node's vote has been expected in that election.
    pub undecided_voters: BTreeMap<String, u64>,
    /// The candidate that Pacemaker last picked, if nobody has been promoted since.
    pub picked: Option<String>,
    /// How many times in a row it was picked.
    pub picked_times: u32,
    /// The timeline that was reserved on this node when it was last notified of a promotion.
    pub reserved_timeline: Option<u32>,
    /// This node was a candidate, and nobody has been promoted since.
    pub candidate: bool,
    /// Whether the transition that demotes this instance also stops it, according to the pre-demote notification.
    pub stop_planned: Option<bool>,
    /// Whether the transition that stops this instance starts it again, according to the pre-stop notification.
    pub start_planned: Option<bool>,
    /// The standbys that were level with this primary at its last monitor.
    pub close: Vec<String>,
    /// Disqualified nodes that received all remaining WAL during the clean shutdown of this primary's demotion.
    pub handed_to: Vec<String>,
    /// The timeline and end of the WAL that this primary had flushed at its last monitor. It is the fallback for a stop
    /// that cannot read the WAL.
    pub flushed: Option<(u32, u64)>,
    /// The server that was asked to promote, until it has finished.
    pub promotion: Option<PromotionNote>,
    /// How this standby had to be restarted during a promotion that has not succeeded yet.
    pub relaunch: Option<RelaunchNote>,
    /// WAL that does not reach the disk: the server, the flushed end, and since when the monitor has seen it.
    pub unflushed: Option<(SeenWal, u64)>,
    /// What the monitor has seen of an ongoing recovery.
    pub recovery: Option<RecoveryNote>,
    /// A standby is connected to this primary and is not receiving its first WAL.
    pub waits_at_start: bool,
    /// The monitor's database role is not allowed to see the standbys' positions, and this has been logged.
    pub unseen: bool,
    /// When this instance was stopped without quorum. It has neither streamed nor been the primary since.
    pub cut_off_ms: Option<u64>,
    /// The last primary's timeline when this node disqualified itself because too few nodes were present. It does so
    /// once per timeline, so that an administrator can reinstate it.
    pub doubted_timeline: Option<u32>,
    /// This node has published that its instance is running in the cluster, and no final position of it is on record
    /// any more.
    pub here: bool,
    /// The timeline that this node has published as a primary.
    pub published_timeline: Option<u32>,
    /// The timeline for whose promotion all placeholder history files that need archiving have been archived.
    #[serde(rename = "planted_archived")]
    pub placeholders_archived: Option<u32>,
    /// When the last placeholder was handed to the archiver.
    #[serde(rename = "planted_since_ms")]
    pub placeholder_since_ms: Option<u64>,
    /// The timeline whose placeholder the archive refused once while it accepted other files.
    #[serde(rename = "planted_once_more")]
    pub placeholder_retried: Option<u32>,
    /// This primary's oldest WAL, as published for a standby that may need it. Empty means that the cluster may have
    /// lost the published value, which still has to be withdrawn.
    pub published_oldest: Option<String>,
    /// The standbys' lag, as this node last published it.
    pub published_lag: String,
    /// When it did.
    pub published_lag_ms: u64,
    /// The timeline that this standby follows, confirmed as the cluster's.
    pub followed_timeline: Option<u32>,
    /// Roughly when a monitor last found the instance running.
    pub watched_ms: Option<i64>,
    /// Set while this standby is not streaming.
    #[serde(rename = "unfed")]
    pub not_streaming: Option<NotStreamingNote>,
    /// The id of a suspended process of this standby, and when it was first seen suspended.
    pub suspended: Option<(i32, u64)>,
    /// Until when this standby's upstream is trusted to be the cluster's primary, as long as it keeps streaming.
    #[serde(rename = "fed_until_ms")]
    pub upstream_trusted_until_ms: u64,
    /// How many monitors in a row found this standby not streaming.
    pub looks_without_stream: u32,
    /// It was cloned because it was too far behind, and was neither seen streaming nor started by an action since.
    pub cloned_behind: bool,
    /// The fingerprint of the kept directories that the cluster was last told about.
    pub kept_listed: String,
    /// The cluster may have another list, from before a boot.
    pub kept_in_doubt: bool,
    /// Why this standby cannot follow and does not rejoin, as already logged.
    pub refused: Option<String>,
    /// When this standby last asked the cluster whom to follow.
    pub asked_whom_to_follow_ms: Option<u64>,
    /// What keeps this standby from following the promoted node, as already logged.
    pub follow_problem: Option<String>,
    /// Why the server refuses the agent's login, as already logged.
    #[serde(rename = "shut_out")]
    pub login_refused: Option<String>,
    /// The state that the last monitor saw.
    pub state_seen: Option<String>,
    /// The state that the node attribute shows.
    pub state_shown: Option<String>,
    /// When that attribute was last verified.
    pub state_checked_ms: u64,
    /// Writing that attribute failed, and this has been logged.
    #[serde(rename = "state_untold")]
    pub report_failed: bool,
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
    /// How far this standby was when its archive last supplied WAL that the primary no longer has.
    pub archive: Option<ArchiveNote>,
    /// About the replication slots.
    pub slots: SlotNotes,
    /// About synchronous commits.
    pub sync: Memory,
    /// The postmaster whose checkpointer has read a `synchronous_standby_names` that is not empty.
    pub commits_wait_on: Option<(i32, u64)>,
    /// When this standby last read the record of synchronous commits.
    pub asked_for_claim_ms: Option<u64>,
    /// This standby follows a candidate, which may not have been promoted; or `follow` may have just been switched on.
    pub follows_candidate: bool,
    /// The ids of the last orders for this node, newest first; `None` until an action has looked for one.
    pub orders: Option<Vec<u64>>,
    /// The text for the attribute `-about`.
    pub about: String,
    /// The attribute has that text.
    pub about_published: bool,
    /// The digest of the parameters that the last monitor or reload had.
    pub parameters: Option<u64>,
    /// When the server had read its configuration, as far as that has been looked into.
    pub settings_loaded_at: Option<String>,
    /// Why the parameter `settings` is not applied, as already logged.
    pub settings_refused: Option<String>,
    /// The digest of the shared settings with which the server did not start, and why.
    pub unstartable: Option<(u64, String)>,
}

/// A promotion that was requested. The server may complete it at any moment, whatever became of the requesting action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PromotionNote {
    /// The postmaster's process id and its start time according to the kernel: the request applies to this server only.
    pub postmaster: (i32, u64),
    /// The promotion made no progress.
    pub hangs: bool,
}

/// How a server was restarted during a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RelaunchNote {
    /// Its archive had hung.
    pub without_archive: bool,
    /// Its WAL receiver had hung.
    pub without_upstream: bool,
    /// The timeline that it must stay on.
    pub timeline: Option<u32>,
}

/// A standby that is not streaming.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NotStreamingNote {
    /// When that was seen first.
    pub since_ms: u64,
    /// The heartbeats seen since then from primaries that cannot see their standbys, by node.
    pub words: BTreeMap<String, String>,
}

/// A standby that catches up from its archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ArchiveNote {
    /// How far it had replayed.
    pub replayed: u64,
    /// When that was seen first.
    pub since_ms: i64,
}

/// A recovery that outlasted an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecoveryNote {
    /// As in [`PromotionNote`].
    pub postmaster: (i32, u64),
    /// When it was last seen making progress.
    pub worked_ms: u64,
}

/// Promotion scores as they were read from the cluster, so that not every monitor has to start a program for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ScoreMemory {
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
pub(super) struct Roster {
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

/// What one monitor leaves for the next about the replication slots. Times are as in [`Notes`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SlotNotes {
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

impl Notes {
    /// Makes this node publish everything again, because the cluster may have lost it.
    pub(crate) fn publish_all_again(&mut self) {
        self.published_lag.clear();
        (self.published_timeline, self.about_published) = (None, false);
        self.published_oldest = self.published_oldest.take().map(|_| String::new());
        (self.state_shown, self.slots.published) = (None, None);
        (self.scores, self.roster) = (None, None);
        (self.here, self.upstream_trusted_until_ms) = (false, 0);
    }

    /// Forgets the undecided election, which is decided or over.
    pub(crate) fn forget_election(&mut self) {
        (self.undecided_since_ms, self.undecided_seen_ms) = (None, None);
        self.undecided_voters.clear();
        (self.picked, self.candidate) = (None, false);
    }

    /// A change in the cluster may have brought a new DC, to which every node reports its remembered results again.
    pub(crate) fn unlist_degraded_again(&mut self) {
        self.degraded_unlisted_ms = self.degraded_unlisted_ms.map(|_| 0);
    }
}

/// A monitor loads the notes two dozen times.
static LAST: Memo<Notes> = Memo::empty();

/// The file in which the notes of one resource are kept.
#[derive(Debug)]
pub(super) struct Notebook {
    path: PathBuf,
}

impl Notebook {
    pub(crate) fn new(directory: &Path, resource: &str) -> Self {
        Notebook { path: directory.join(format!("pgbaton-{resource}.json")) }
    }

    /// Reads the notes; missing ones are empty.
    pub(crate) fn load(&self) -> Notes {
        let interpret = |text: &str| {
            let notes = parse(text);
            if notes.is_none() && !text.is_empty() {
                log::warn!("{} is in no known format; continuing with empty notes", self.path.display());
            }
            notes.unwrap_or_else(|| {
                let Lasting { promoted_server } = read_object(text).unwrap_or_default();
                Notes { promoted_server, ..Notes::default() }
            })
        };
        LAST.read(&self.path, interpret).unwrap_or_default()
    }

    /// Writes the notes when they differ from `before`; a failure is logged and changes nothing else.
    pub(crate) fn save(&self, notes: &Notes, before: &Notes) {
        if notes == before {
            return;
        }
        if let Err(cause) = self.write(notes) {
            log::warn!("cannot write {}: {cause}; continuing without it", self.path.display());
        }
    }

    /// Reads, changes and writes the notes.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Notes)) {
        self.change_by(Box::new(change));
    }

    /// Whether `pause` has passed since the time in this note. If so, the note gets the present time.
    pub(crate) fn take_turn(&self, note: fn(&mut Notes) -> &mut Option<u64>, pause: Duration) -> bool {
        let is_due = note(&mut self.load()).is_none_or(|last| time_since(last) >= pause);
        if is_due {
            self.change(|notes| *note(notes) = Some(ms_since_boot()));
        }
        is_due
    }

    /// Not generic: it has dozens of callers, and would be compiled for each.
    fn change_by(&self, change: Box<dyn FnOnce(&mut Notes) + '_>) {
        let before = self.load();
        let mut notes = before.clone();
        change(&mut notes);
        self.save(&notes, &before);
    }

    /// Logs a warning, unless it is the same as the last one logged by this method.
    pub(crate) fn warn_once(&self, why: &str) {
        if self.load().refused.as_deref() != Some(why) {
            log::warn!("{why}");
            self.change(|notes| notes.refused = Some(why.to_owned()));
        }
    }

    fn write(&self, notes: &Notes) -> std::io::Result<()> {
        if let Some(parent) = self.path.parent() {
            fs::create_dir_all(parent)?;
        }
        let temporary = self.path.with_extension(format!("{}.tmp", std::process::id()));
        let _ = fs::remove_file(&temporary);
        let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        let text = serde_json::to_string(notes)?;
        file.write_all(text.as_bytes())?;
        LAST.remember(file, notes.clone());
        fs::rename(&temporary, &self.path)
    }
}

pub(super) fn time_since(ms: impl Into<i128>) -> Duration {
    let since = i128::from(ms_since_boot()).saturating_sub(ms.into());
    Duration::from_millis(u64::try_from(since).unwrap_or(0))
}

pub(super) fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}

#[cfg(test)]
#[path = "notes_tests.rs"]
mod tests;
