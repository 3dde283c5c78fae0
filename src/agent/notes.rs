//! What one action leaves for the next on this node, until the node's next boot.
//!
//! Nothing that decides over data may depend on their being there: they only keep the agent from repeating a
//! log line, from judging a standby by a single look, and from waiting for ever. Lost notes cost one
//! repetition.
//!
//! Notes without a `version` are in format 1; unknown fields are ignored, so a new field needs no new format. Notes in a newer
//! format, or malformed ones, are dropped with a warning, except for the fields of [`Lasting`].

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::sys::{ms_since_boot, read_object, read_text};
use crate::types::Unreadable;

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

/// The fields that must keep their name and form in every format. Without `promoted_server`, a primary that was downgraded
/// could not prove that the agent promoted it, and would stop maintaining the scores while the record cannot be read.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Lasting {
    version: Version,
    promoted_server: Option<(i32, u64)>,
}

/// The notes in a text, and why most of them were dropped, if they were.
fn parse(text: &str) -> (Notes, Option<Unreadable>) {
    match read_object::<Notes>(text) {
        Ok(notes) if notes.version == Version::default() => (notes, None),
        _ if text.is_empty() => (Notes::default(), None),
        _ => {
            let Lasting { version, promoted_server } = read_object(text).unwrap_or_default();
            let is_newer = version.0 > Version::default().0;
            let why = if is_newer { Unreadable::Newer(version.0) } else { Unreadable::Malformed };
            (Notes { promoted_server, ..Notes::default() }, Some(why))
        }
    }
}

/// The notes of one resource on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// Always the current format, once they are loaded.
    pub version: Version,
    /// Names of WAL receivers that are no cluster node, already mentioned in the log.
    pub ignored: Vec<String>,
    /// Nodes that have voted for this primary, were the primary before it, or have followed it. One that is lost has no score.
    pub followers: Vec<String>,
    /// Nodes that the primary's monitor does not find connected, with the time since boot in milliseconds
    /// at which it first did not.
    pub missing: BTreeMap<String, u64>,
    /// The nodes of the cluster, and who of them is struck off.
    pub roster: Option<Roster>,
    /// The promotion scores as the primary's monitor read them last.
    pub scores: Option<ScoreMemory>,
    /// The postmaster of the server that the agent has ordered to promote, as in [`PromotionNote`]: it is the primary for as long
    /// as it lives.
    pub promoted_server: Option<(i32, u64)>,
    /// Why this primary is none of the cluster's, as its monitor has found.
    pub by_hand: bool,
    /// When the election that is still undecided began, in milliseconds since boot.
    pub undecided_since_ms: Option<u64>,
    /// When somebody was to be promoted the last time, in milliseconds since boot.
    pub undecided_seen_ms: Option<u64>,
    /// Since when each node is to vote in it, in milliseconds since boot.
    pub undecided_voters: BTreeMap<String, u64>,
    /// Who was to be promoted the last time, if nothing was promoted since.
    pub picked: Option<String>,
    /// How often in a row.
    pub picked_times: u32,
    /// The number that was reserved on this node when it was told of a promotion the last time.
    pub reserved_timeline: Option<u32>,
    /// This node was to be promoted, and nothing was promoted since.
    pub candidate: bool,
    /// Whether the transition in which this instance is demoted stops it, too, as the notification before the demotion told.
    pub stop_planned: Option<bool>,
    /// Whether the transition in which this instance is stopped starts it again, as the notification before the stop told.
    pub start_planned: Option<bool>,
    /// The standbys that had what this primary has, as its last monitor saw them.
    pub close: Vec<String>,
    /// Nodes that were struck off, and got all the rest in the clean shutdown of this primary's demotion.
    pub handed_to: Vec<String>,
    /// How much WAL this primary had on disk, as its last monitor saw it: the timeline, and the end. For a stop that cannot read it,
    /// for which this is better than nothing.
    pub flushed: Option<(u32, u64)>,
    /// The server that was told to promote, until it has done it.
    pub promotion: Option<PromotionNote>,
    /// How this standby had to be started anew in a promotion that has not succeeded yet.
    pub relaunch: Option<RelaunchNote>,
    /// What the monitor has seen of WAL that does not get to disk: the server, the end on disk, and since when.
    pub unflushed: Option<(SeenWal, u64)>,
    /// What the monitor has seen of a recovery that goes on.
    pub recovery: Option<RecoveryNote>,
    /// A standby is connected to this primary and does not get its first WAL.
    pub waits_at_start: bool,
    /// The role of this primary's monitor may not see how far the standbys are, and the log has that already.
    pub unseen: bool,
    /// When this instance was stopped without quorum, in milliseconds since boot. It has neither followed nor served since.
    pub cut_off_ms: Option<u64>,
    /// The last primary's timeline when this node struck itself off for want of others. Once for each: a person may take that back.
    pub doubted_timeline: Option<u32>,
    /// It is noted in the cluster that this node is in it, with an instance that follows or serves, and nothing is on record there
    /// that it left when it was stopped.
    pub here: bool,
    /// The timeline that this node has published as a primary.
    pub published_timeline: Option<u32>,
    /// The timeline with whose promotion all planted history files are archived, as far as they are to be.
    pub planted_archived: Option<u32>,
    /// When the last of them was given to the archiver, in milliseconds since boot.
    pub planted_since_ms: Option<u64>,
    /// The number whose file the archive has refused once while it took others.
    pub planted_once_more: Option<u32>,
    /// The oldest WAL of this primary, as it was published for a standby that may need it. Empty: something was, which the cluster
    /// may have lost, and which is to be withdrawn.
    pub published_oldest: Option<String>,
    /// The timeline that this standby follows, and was told to be the cluster's.
    pub followed_timeline: Option<u32>,
    /// When a monitor last found the instance at work, roughly, in milliseconds since boot, or before it.
    pub watched_ms: Option<i64>,
    /// This standby does not stream.
    pub unfed: Option<UnfedNote>,
    /// The process of this standby that is suspended, with the time since boot in milliseconds at which that was seen first.
    pub suspended: Option<(i32, u64)>,
    /// Until when it is believed that this standby, while it streams, does so from a primary of the cluster, in milliseconds since boot.
    pub fed_until_ms: u64,
    /// How many monitors in a row this standby did not stream.
    pub looks_without_stream: u32,
    /// It was cloned because it was too far behind, and has neither streamed nor been started by an action since.
    pub cloned_behind: bool,
    /// Why this standby cannot follow and is not mended, as the log has it already.
    pub refused: Option<String>,
    /// When this standby last asked the cluster whom to follow, in milliseconds since boot.
    pub asked_whom_to_follow_ms: Option<u64>,
    /// What keeps this standby from following the promoted node, already mentioned in the log.
    pub follow_problem: Option<String>,
    /// Why the server does not let the agent in, as the log has it already.
    pub shut_out: Option<String>,
    /// The state that the last monitor saw.
    pub state_seen: Option<String>,
    /// The state that the node attribute shows.
    pub state_shown: Option<String>,
    /// When it was last seen there, in milliseconds since boot.
    pub state_checked_ms: u64,
    /// It could not be shown, and the log has that already.
    pub state_untold: bool,
    /// Why the last monitor found the instance degraded.
    pub degraded_seen: Option<String>,
    /// What the last monitor has told Pacemaker of it.
    pub degraded_told: Option<String>,
    /// The interval of the deep monitor that has answered last, in milliseconds.
    pub deep_interval_ms: Option<u64>,
    /// That was taken back, and the monitor that told it has not answered otherwise since. Pacemaker is told only of an
    /// answer that differs from the one before.
    pub degraded_withdrawn: bool,
    /// When such an answer was removed from the failed actions, in milliseconds since boot; 0 when that is due, and none
    /// when there was no such answer.
    pub degraded_unlisted_ms: Option<u64>,
    /// How far this standby was when its archive last brought something that the primary has no more.
    pub archive: Option<ArchiveNote>,
    /// About the replication slots.
    pub slots: SlotNotes,
}

/// A promotion that was ordered. The server may be promoted at any moment, whatever became of the action that ordered it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PromotionNote {
    /// The postmaster's process id, and when it began by the kernel's count: an order goes with its server.
    pub postmaster: (i32, u64),
    /// The server got nowhere with it.
    pub hangs: bool,
}

/// How a server was started anew in a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RelaunchNote {
    /// Its archive had hung.
    pub without_archive: bool,
    /// Its WAL receiver had hung.
    pub without_upstream: bool,
    /// The timeline that it is to keep to.
    pub timeline: Option<u32>,
}

/// A standby that does not stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct UnfedNote {
    /// When that was seen first, in milliseconds since boot.
    pub since_ms: u64,
    /// What primaries that cannot see their standbys have said since, by their nodes.
    pub words: BTreeMap<String, String>,
}

/// A standby that catches up from its archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ArchiveNote {
    /// How far it had replayed.
    pub replayed: u64,
    /// When that was seen first, in milliseconds since boot.
    pub since_ms: i64,
}

/// A recovery that outlasted an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecoveryNote {
    /// As in [`PromotionNote`].
    pub postmaster: (i32, u64),
    /// When it was last seen to get somewhere, in milliseconds since boot.
    pub worked_ms: u64,
}

/// Promotion scores as they were read from the cluster, so that not every monitor has to start a program for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ScoreMemory {
    /// When they were read, in milliseconds since boot.
    pub read_ms: u64,
    /// The processes that sent WAL then. A node that was away has another one.
    pub senders: String,
    /// The scores, as `srv1=1001 srv2=1000`.
    pub scores: String,
}

impl ScoreMemory {
    /// How long scores are believed. Somebody who deletes one by hand waits that long for it.
    const BELIEVED: Duration = Duration::from_secs(10);

    /// Whether the scores may be believed, given who receives WAL now.
    #[must_use]
    pub(crate) fn is_fresh(&self, senders: &str) -> bool {
        let age = Duration::from_millis(ms_since_boot().saturating_sub(self.read_ms));
        age < Self::BELIEVED && self.senders == senders
    }
}

/// The nodes, as they were read from the cluster configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Roster {
    /// When they were read, in milliseconds since boot.
    pub read_ms: u64,
    /// All of them.
    pub nodes: Vec<String>,
    /// Those that are struck off.
    pub struck: Vec<String>,
}

impl Roster {
    /// How long it is believed. Only the primary changes it, or a person.
    const BELIEVED: Duration = Duration::from_secs(60);

    /// Whether it may be believed. What seems to come from the future was noted before a boot.
    #[must_use]
    pub(crate) fn is_fresh(&self) -> bool {
        ms_since_boot().checked_sub(self.read_ms).is_some_and(|ms| Duration::from_millis(ms) < Self::BELIEVED)
    }

    /// Has the next monitor read it anew.
    pub(crate) fn expire(&mut self) {
        self.read_ms = u64::MAX;
    }
}

/// What one monitor leaves for the next about the replication slots. Times are milliseconds since boot; those with a sign
/// may be from before it, for what happened long ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SlotNotes {
    /// The nodes that the cluster knew when it was asked last.
    pub nodes: Vec<String>,
    /// Those that had an instance of the resource.
    pub instances: Vec<String>,
    /// When the cluster was asked for its nodes; none when it has to be asked anew.
    pub nodes_asked_ms: Option<i64>,
    /// Slots of nodes that the cluster did not know, with the time at which it first did not.
    pub left: BTreeMap<String, i64>,
    /// What the primary has published last about the slots.
    pub published: Option<String>,
    /// When the primary's word about this node's own slot was asked for.
    pub name_asked_ms: Option<u64>,
    /// The replay position at the last look at the primary's word.
    pub looked_at: Option<String>,
    /// When such a look was in vain.
    pub look_failed_ms: Option<u64>,
    /// Since when no WAL receiver is streaming.
    pub unfed_since_ms: Option<i64>,
    /// A value of `primary_slot_name` that was written, and the one that was in effect then and still is.
    pub written_name: Option<(String, String)>,
    /// What could not be done, with the time of the last try.
    pub refused: BTreeMap<String, u64>,
    /// When a slot was given up for want of disk space.
    pub gave_up_ms: Option<u64>,
}

impl SlotNotes {
    /// Something has changed in the cluster: what it said before is asked anew.
    pub(crate) fn forget_the_cluster(&mut self) {
        self.nodes_asked_ms = None;
        self.name_asked_ms = None;
        self.look_failed_ms = None;
    }
}

impl Notes {
    /// The cluster may have lost what this node has told it: all of it is told again.
    pub(crate) fn tell_all_again(&mut self) {
        self.published_timeline = None;
        self.published_oldest = self.published_oldest.take().map(|_| String::new());
        (self.state_shown, self.slots.published) = (None, None);
        (self.scores, self.roster) = (None, None);
        (self.here, self.fed_until_ms) = (false, 0);
    }

    /// Whatever was undecided is decided, or over.
    pub(crate) fn forget_election(&mut self) {
        (self.undecided_since_ms, self.undecided_seen_ms) = (None, None);
        self.undecided_voters.clear();
        (self.picked, self.candidate) = (None, false);
    }

    /// What has changed the cluster may have come with a new DC, for which every node lists again what it remembers.
    pub(crate) fn unlist_degraded_anew(&mut self) {
        self.degraded_unlisted_ms = self.degraded_unlisted_ms.map(|_| 0);
    }
}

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
        // A monitor asks a dozen times.
        static LAST: Mutex<Option<(String, Notes)>> = Mutex::new(None);
        let text = read_text(&self.path).unwrap_or_default();
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(before, _)| *before != text);
        let read = || {
            let (notes, unreadable) = parse(&text);
            if let Some(why) = unreadable {
                log::warn!("{} {why}; continuing with empty notes", self.path.display());
            }
            (text, notes)
        };
        last.get_or_insert_with(read).1.clone()
    }

    /// Writes the notes when they differ from `before`; a failure is logged and changes nothing else.
    pub(crate) fn save(&self, notes: &Notes, before: &Notes) {
        if notes == before {
            return;
        }
        if let Err(cause) = self.write(notes) {
            log::warn!("cannot write {}: {cause}; the agent goes on without it", self.path.display());
        }
    }

    /// Reads, changes and writes the notes.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Notes)) {
        let before = self.load();
        let mut notes = before.clone();
        change(&mut notes);
        self.save(&notes, &before);
    }

    /// Logs a warning, unless it is the one that was logged last in this way.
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
        file.write_all(&serde_json::to_vec(notes)?)?;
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
mod tests {
    use super::*;

    #[test]
    fn scores_are_believed_for_a_while_and_while_the_same_processes_send() {
        let memory = ScoreMemory { read_ms: ms_since_boot(), senders: "7".to_owned(), ..ScoreMemory::default() };
        assert!(memory.is_fresh("7"));
        assert!(!memory.is_fresh("7 8"));
        assert!(!ScoreMemory { read_ms: 0, ..memory.clone() }.is_fresh("7") || ms_since_boot() < 10_000);
    }

    #[test]
    fn what_is_told_again_is_still_to_be_withdrawn() {
        let mut notes = Notes { published_oldest: Some("0/1000000".to_owned()), ..Notes::default() };
        notes.tell_all_again();
        assert_eq!(notes.published_oldest.as_deref(), Some(""));
    }

    #[test]
    fn of_notes_in_another_format_the_promoted_server_is_kept() {
        for (rest, candidate, why) in [
            (r#""candidate":true"#, true, None),
            (r#""candidate":true,"version":1,"added":[]"#, true, None),
            (r#""candidate":true,"version":2"#, false, Some(Unreadable::Newer(2))),
            (r#""candidate":"now a text","version":2"#, false, Some(Unreadable::Newer(2))),
            (r#""candidate":7"#, false, Some(Unreadable::Malformed)),
        ] {
            let expected = Notes { promoted_server: Some((4, 5)), candidate, ..Notes::default() };
            assert_eq!(parse(&format!(r#"{{"promoted_server":[4,5],{rest}}}"#)), (expected, why), "{rest}");
        }
    }

    #[test]
    fn notes_are_read_back_and_damaged_ones_are_empty() {
        let directory = tempfile::tempdir().unwrap();
        let notebook = Notebook::new(&directory.path().join("run"), "pgsql");
        assert_eq!(notebook.load(), Notes::default());
        let notes = Notes { candidate: true, ..Notes::default() };
        notebook.save(&notes, &Notes::default());
        assert_eq!(notebook.load(), notes);
        fs::write(&notebook.path, "{\"ignored\": 7").unwrap();
        assert_eq!(notebook.load(), Notes::default());
    }
}
