//! The marker of an instance that is being rewound or cloned.
//!
//! It lies beside the data directory, because `pg_rewind` removes from the directory what the source has
//! not. As long as it is there, the directory is not started: an interrupted rewind leaves files that look
//! like an instance and are none.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};

use super::outside::{Move, Places, resolve};
use crate::instance::files::io::{beside, read_bytes, read_up_to, replace, sync_parent};
use crate::policy::rejoin::traces::{self, Control, Label, Origin, Traces};
use crate::sys::read_object;
use crate::types::{History, Lsn};

/// The last version. An agent that reads a later one does not know what it means.
const VERSION: u64 = 3;

/// What is written unless it says what only version 3 understands: nodes are upgraded, and taken back, one by one.
const USUAL_VERSION: u64 = 2;

fn first_version() -> u64 {
    1
}

/// Larger than any marker: it holds some reasons, a path, a history and some names.
const LONGEST: u64 = 1 << 16;

/// Where the control file has the state of the instance, and one of its values (`ControlFileData` and `DBState` in `pg_control.h`, the same
/// from 12 to 18).
const STATE: std::ops::Range<usize> = 16..20;
const IN_ARCHIVE_RECOVERY: u32 = 5;

/// What is being done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// `pg_rewind`.
    Rewind,
    /// `pg_basebackup`.
    Clone,
}

/// How far it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The directory is empty, and there is no primary yet to copy: nobody is at work.
    Waiting,
    /// Nothing was changed yet.
    Planned,
    /// The instance's WAL is copied, and the instance recovers by itself. It is still what it was.
    Saved,
    /// What only this instance has is kept aside, and the directory is being changed.
    Kept,
    /// The directory is an instance again, and may be started.
    Done,
}

/// Everything that the worker needs to know, and that the agent tells of its work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The version of this text; what an agent wrote that knew no versions is version 1.
    #[serde(default = "first_version")]
    pub version: u64,
    /// Which worker may do it: one that was started before the last `stop` may not.
    pub ticket: u64,
    /// What is being done.
    pub task: Task,
    /// How far it is.
    pub phase: Phase,
    /// Whether the instance may be cloned when it cannot be rewound.
    pub may_clone: bool,
    /// Why it is done, in words.
    pub why: String,
    /// This node, for `application_name`.
    pub node: String,
    /// The primary's node; empty while none is there.
    pub primary: String,
    /// The timeline that the primary writes.
    pub timeline: u32,
    /// The primary's address, where that is to be taken whatever `primary_conninfo` says.
    pub host: Option<String>,
    /// How many directories are kept aside at most.
    pub keep: u32,
    /// Kept directories that somebody worked in when the worker was started, which may not see that itself.
    #[serde(default)]
    pub worked_in: Vec<PathBuf>,
    /// Where this instance's own part is kept.
    pub kept: Option<PathBuf>,
    /// What the data directory leads to outside of itself, when it is cloned.
    #[serde(default)]
    pub outside: Places,
    /// What a rewind has kept that could not be ended: it is kept as well as what the clone in its place keeps.
    #[serde(default)]
    pub kept_before: Option<PathBuf>,
    /// The marker of an earlier return that was done and not over when this one was planned: see [`Marker::done_before`].
    #[serde(default)]
    pub done: Option<Box<Marker>>,
    /// The directory was empty when this was planned: what is in it now was put there by somebody else.
    #[serde(default)]
    pub was_empty: bool,
    /// The directory was empty, and nothing of the copy has come there yet: an instance that is there is a person's. What an
    /// older agent wrote does not tell.
    #[serde(default)]
    pub apart: bool,
    /// The name of the directories in which the copies of a clone are made.
    #[serde(default)]
    pub nursery: String,
    /// The copies are whole, and come to their places.
    #[serde(default)]
    pub whole: bool,
    /// The places that a clone fills, each with what tells it from another one of that path: see `nursery::claim`.
    #[serde(default)]
    pub filled: String,
    /// The system identifier that the source has to have; empty when it is not known.
    #[serde(default)]
    pub system: String,
    /// From version 2 on, of a rewind: the history of the instance's own timeline, as it was before.
    #[serde(default)]
    pub own: Option<String>,
    /// From version 2 on: the fork that the instance was first rewound from.
    #[serde(default)]
    pub fork: Option<String>,
    /// From version 2 on: where the recovery of the rewound instance begins.
    #[serde(default)]
    pub redo: Option<String>,
    /// From version 2 on: a rewind may have changed the directory.
    #[serde(default)]
    pub touched: bool,
    /// What tells the directory that this was planned for: see [`identity`].
    #[serde(default)]
    pub planned_for: Option<String>,
    /// What tells the directory that a rewind has begun to change from another one in its place: see [`identity`]. What an older agent
    /// wrote has it not.
    #[serde(default)]
    pub identity: Option<String>,
    /// From version 3 on: what a server has replayed of the first source's WAL since the rewind was done, its end and its
    /// history. An agent that does not know it would rewind the directory to any primary.
    #[serde(default)]
    pub replayed: Option<String>,
    /// The node's own files in the directory are its own, as they were or as a person has corrected them since. What an older
    /// agent wrote does not tell, and they are put back once.
    #[serde(default)]
    pub restored: bool,
    /// The primary has all that the instance has: what is kept of it goes first.
    #[serde(default)]
    pub spare: bool,
    /// Clients have taken all connections that a rewind could have; the last failure says so.
    #[serde(default)]
    pub crowded: bool,
    /// From version 2 on: why it can never be rewound to this primary. A clone in the place of that rewind has it, too.
    #[serde(default)]
    pub hopeless: Option<String>,
    /// How much of a clone is done, in percent.
    pub percent: Option<u8>,
    /// How often it has failed.
    pub failures: u32,
    /// Why it failed the last time.
    pub last_failure: Option<String>,
}

/// What is found where a half rewound directory is expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// That directory, as far as it can be told.
    Same,
    /// No instance at all: its volume is not mounted, or somebody has removed it.
    Nothing,
    /// What somebody has put there since.
    Another,
}

/// What tells an instance from another one that has its path later: a directory that PostgreSQL makes once, and that no rewind
/// makes anew. Its number may be used again when it is removed, hence the time of its birth, where the file system has that.
pub(crate) fn identity(data: &Path) -> Option<String> {
    let found = fs::metadata(data.join("global")).ok()?;
    let born = found.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(format!("{} {}", found.ino(), born.as_nanos()))
}

/// The control file, and the one that was kept.
fn compare(now: &Path, kept: Option<PathBuf>) -> Control {
    let read = |path: &Path| read_bytes(path, LONGEST).ok();
    let (Some(now), Some(kept)) = (read(now), kept.and_then(|kept| read(&kept))) else { return Control::Unknown };
    match now.get(STATE) {
        _ if now == kept => Control::Kept,
        Some(state) if state == IN_ARCHIVE_RECOVERY.to_ne_bytes() => Control::Recovering,
        _ => Control::Other,
    }
}

/// Of a marker, or of what a later version has in its place.
#[derive(Deserialize)]
struct Version {
    #[serde(default = "first_version")]
    version: u64,
}

fn newer(version: &str) -> io::Error {
    io::Error::other(format!(
        "it has version {version}, and this agent knows up to {VERSION}; install the agent that wrote it"
    ))
}

/// The path of the marker of a data directory.
#[must_use]
pub(crate) fn marker_path(data: &Path) -> PathBuf {
    beside(data, ".rejoin")
}

impl Marker {
    /// Reads the marker of a data directory. One that is damaged is an error: the directory must not be
    /// started.
    ///
    /// # Errors
    /// When there is something that is no marker.
    pub(crate) fn read(data: &Path) -> io::Result<Option<Marker>> {
        let path = marker_path(data);
        // No such file, or a path that none can have.
        if fs::symlink_metadata(&path).is_err() {
            return Ok(None);
        }
        let text = read_up_to(&path, LONGEST)?;
        match read_object(&text).map(|Version { version }| version) {
            Ok(1..=VERSION) => {
                let marker: Marker = read_object(&text)?;
                // A clone may have been begun where a rewind had ended half-way, and version 1 does not tell.
                let plain = (marker.task, marker.phase) == (Task::Rewind, Phase::Planned);
                let touched = marker.touched || (marker.version < 2 && !plain);
                Ok(Some(Marker { touched, ..marker }.without_unused_name(data)))
            }
            Ok(version) => Err(newer(&version.to_string())),
            Err(error) if error.is_data() => Err(newer("unknown")),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether the directory is still the instance that it was when this was planned.
    #[must_use]
    pub fn is_untouched(&self) -> bool {
        match (self.task, self.phase) {
            _ if self.touched => false,
            (Task::Rewind, phase) => matches!(phase, Phase::Planned | Phase::Saved),
            // The new name is on record before the first thing is renamed. What was empty is no instance.
            (Task::Clone, phase) => phase == Phase::Planned && self.kept.is_none() && !self.was_empty,
        }
    }

    /// Whether the old directory has been moved aside for a clone, or there was none: nothing of it is in the place any more.
    #[must_use]
    pub(super) fn is_clone_that_made_way(&self) -> bool {
        self.task == Task::Clone && (self.phase == Phase::Kept || self.was_empty)
    }

    /// The earlier return that the directory is the outcome of, as long as this one has changed nothing: its server needs WAL that it
    /// may never get.
    #[must_use]
    pub fn done_before(&self) -> Option<&Marker> {
        self.done.as_deref().filter(|_| self.is_untouched())
    }

    /// What the marker of the next return has to have of it.
    #[must_use]
    pub fn done_for_next(&self) -> Option<Box<Marker>> {
        match self.phase {
            Phase::Done => Some(Box::new(Marker { done: None, ..self.clone() })),
            _ => self.done.clone(),
        }
    }

    /// The new name of a directory is on record before anything is moved. When that was refused, or has failed and was undone, the
    /// instance is what it was, and the name stands for nothing.
    #[must_use]
    pub(super) fn without_unused_name(self, data: &Path) -> Marker {
        let home = resolve(data);
        let moving = Move { data: &home, kept: self.kept.as_deref(), outside: &self.outside.0, list: "" };
        let is_unused = (self.task, self.phase) == (Task::Clone, Phase::Planned) && moving.is_whole();
        if is_unused { Marker { kept: None, outside: Places::default(), ..self } } else { self }
    }

    /// What is there of the directory that a rewind has changed. A clone in the place of that rewind moves it aside first, and has no
    /// use for it then.
    #[must_use]
    pub fn find(&self, data: &Path) -> Found {
        let is_expected = match self.task {
            Task::Rewind => !self.is_untouched(),
            Task::Clone => self.phase == Phase::Planned && self.kept.is_none() && self.identity.is_some(),
        };
        if !is_expected {
            return Found::Same;
        }
        match (identity(data), self.origin(data)) {
            (None, _) => Found::Nothing,
            // Somebody may have brought it to another disk.
            (_, Origin::Rewind) => Found::Same,
            (now, Origin::Unknown) if self.identity.is_none() || self.identity == now => Found::Same,
            _ => Found::Another,
        }
    }

    /// What the files of the directory tell of it: a backup that was restored in place has left the directories what they were.
    fn origin(&self, data: &Path) -> Origin {
        let label = |name: &str| Label::of(&read_up_to(&data.join(name), LONGEST).unwrap_or_default());
        let kept = self.kept.as_ref().or(self.kept_before.as_ref());
        traces::origin(&Traces {
            label: label("backup_label"),
            used: label("backup_label.old"),
            control: compare(&data.join("global/pg_control"), kept.map(|kept| kept.join("pg_control"))),
            has_replayed: self.replayed.is_some(),
        })
    }

    /// Before anything is written into the directory: a person may have restored a database there since the agent has looked.
    ///
    /// # Errors
    /// When it is not there, or another one.
    pub(super) fn refuse_another(&self, data: &Path) -> Result<(), String> {
        match self.find(data) {
            Found::Same => Ok(()),
            Found::Nothing => Err(format!("{} is not there any more, and nothing was changed", data.display())),
            Found::Another => Err(format!("another database is in {} now, and is left as it is", data.display())),
        }
    }

    /// The marker of a clone in the place of a rewind that cannot be ended. What the rewind has kept stays.
    #[must_use]
    pub fn clone_instead(self) -> Marker {
        let kept_before = self.kept.or(self.kept_before);
        Marker { task: Task::Clone, phase: Phase::Planned, kept: None, kept_before, crowded: false, ..self }
    }

    /// What it takes to judge another primary as the source of an interrupted rewind. What an older agent wrote has it not.
    #[must_use]
    pub fn first_fork(&self) -> Option<(History, Lsn)> {
        Some((self.own.as_ref()?.parse().ok()?, self.fork.as_ref()?.parse().ok()?))
    }

    /// What a server has replayed since the rewind was done. `Err` when that is not understood.
    pub(crate) fn replayed(&self) -> Result<Option<(History, Lsn)>, ()> {
        let parsed = |text: &String| {
            let (end, history) = text.split_once(' ').ok_or(())?;
            Ok((history.parse().map_err(drop)?, end.parse().map_err(drop)?))
        };
        self.replayed.as_ref().map(parsed).transpose()
    }

    /// What this return has kept of the instance as it was before: not what it has made itself since.
    #[must_use]
    pub fn first_kept(&self) -> Option<&PathBuf> {
        self.kept_before.as_ref().or(self.kept.as_ref())
    }

    /// The marker of a rewind that is done and has to be made again.
    #[must_use]
    pub(crate) fn again(self, replayed: Option<(&History, Lsn)>) -> Marker {
        let replayed = replayed.map(|(history, end)| format!("{end} {history}")).or(self.replayed);
        Marker { phase: Phase::Kept, touched: true, replayed, hopeless: None, failures: 0, last_failure: None, ..self }
    }

    /// Writes the marker, durably and never half.
    pub(crate) fn write(&self, data: &Path) -> io::Result<()> {
        let version = if self.replayed.is_some() { VERSION } else { USUAL_VERSION };
        let text = serde_json::to_vec_pretty(&Marker { version, ..self.clone() })?;
        replace(&marker_path(data), &beside(data, ".rejoin.new"), 0o600, &text)
    }

    /// Forgets what is done, or was only planned. An earlier return that is not over counts again.
    pub(crate) fn end(data: &Path) -> io::Result<()> {
        match Marker::read(data)?.as_ref().and_then(Marker::done_before) {
            Some(done) if done.identity.is_none() || done.identity == identity(data) => done.write(data),
            _ => Marker::remove(data),
        }
    }

    /// Removes the marker: what it stood for is done.
    pub(crate) fn remove(data: &Path) -> io::Result<()> {
        let path = marker_path(data);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => sync_parent(&path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marker() -> Marker {
        Marker {
            version: USUAL_VERSION,
            ticket: 0,
            task: Task::Rewind,
            phase: Phase::Planned,
            may_clone: false,
            why: "it has diverged".to_owned(),
            node: "srv1".to_owned(),
            primary: "srv2".to_owned(),
            timeline: 2,
            host: None,
            keep: 3,
            worked_in: Vec::new(),
            kept: None,
            kept_before: Some("/data.kept-1".into()),
            done: None,
            was_empty: true,
            apart: true,
            nursery: ".pgbaton-copy-1".to_owned(),
            whole: true,
            system: "7".to_owned(),
            outside: Places::from(
                "pg_tblspc/7 /a volume/space
pg_wal /wal"
                    .to_owned(),
            ),
            filled: "7 /wal
"
            .to_owned(),
            own: Some("1@0/0".to_owned()),
            fork: Some("0/500".to_owned()),
            redo: Some("0/300".to_owned()),
            touched: false,
            planned_for: None,
            identity: None,
            replayed: None,
            restored: false,
            spare: false,
            crowded: false,
            hopeless: None,
            percent: None,
            failures: 0,
            last_failure: None,
        }
    }

    #[test]
    fn a_marker_is_read_as_it_was_written_and_a_damaged_one_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        assert!(Marker::read(&data).unwrap().is_none());
        marker().write(&data).unwrap();
        assert_eq!(Marker::read(&data).unwrap(), Some(marker()));
        assert_eq!(marker().first_fork(), Some(("1@0/0".parse().unwrap(), Lsn(0x500))));
        fs::write(marker_path(&data), "{\"task\":").unwrap();
        assert!(Marker::read(&data).is_err());
        Marker::remove(&data).unwrap();
        Marker::remove(&data).unwrap();
        assert!(Marker::read(&data).unwrap().is_none());
    }

    /// As the agent before version 2 wrote it.
    #[test]
    fn an_older_agents_marker_is_read_and_a_newer_ones_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        let old = r#"{"ticket":7,"task":"Rewind","phase":"Kept","may_clone":false,"why":"w","node":"srv1","primary":"srv2",
            "timeline":2,"host":null,"keep":3,"kept":"/k","outside":"","filled":"","percent":null,"failures":1,
            "last_failure":"f"}"#;
        fs::write(marker_path(&data), old).unwrap();
        let read = Marker::read(&data).unwrap().unwrap();
        assert_eq!((read.version, read.phase, read.first_fork()), (1, Phase::Kept, None));
        assert!(!read.is_untouched() && !read.apart);
        for (task, phase, untouched) in [("Rewind", "Planned", true), ("Clone", "Planned", false)] {
            fs::write(marker_path(&data), old.replace("Rewind", task).replace("Kept", phase)).unwrap();
            assert_eq!(Marker::read(&data).unwrap().unwrap().is_untouched(), untouched, "{task} {phase}");
        }
        for version in ["4", "\"2\"", "0"] {
            fs::write(marker_path(&data), old.replacen('{', &format!("{{\"version\":{version},"), 1)).unwrap();
            let error = Marker::read(&data).unwrap_err().to_string();
            assert!(error.contains("install the agent that wrote it"), "{error}");
        }
    }

    /// Without knowing it, an older agent would do harm.
    #[test]
    fn what_was_replayed_has_a_version_of_its_own() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        let history: History = "1@0/0 2@0/500".parse().unwrap();
        let again = Marker { phase: Phase::Done, ..marker() }.again(Some((&history, Lsn(0x600))));
        assert_eq!((again.phase, again.clone().again(None).replayed()), (Phase::Kept, Ok(Some((history, Lsn(0x600))))));
        again.write(&data).unwrap();
        assert_eq!(Marker::read(&data).unwrap().unwrap(), Marker { version: 3, ..again.clone() });
        assert_eq!(marker().replayed(), Ok(None));
        assert!(Marker { replayed: Some("later".to_owned()), ..again }.replayed().is_err());
    }

    #[test]
    fn what_is_untouched_may_be_started_as_it_is() {
        let with = |task, phase, kept: Option<&str>| {
            let kept = kept.map(PathBuf::from);
            Marker { task, phase, kept, was_empty: false, ..marker() }
        };
        for (task, phase, kept, untouched) in [
            (Task::Rewind, Phase::Planned, None, true),
            (Task::Rewind, Phase::Saved, None, true),
            (Task::Rewind, Phase::Kept, Some("/k"), false),
            (Task::Clone, Phase::Planned, None, true),
            (Task::Clone, Phase::Planned, Some("/k"), false),
            (Task::Clone, Phase::Kept, Some("/k"), false),
        ] {
            assert_eq!(with(task, phase, kept).is_untouched(), untouched, "{task:?} {phase:?}");
            assert!(!Marker { touched: true, ..with(task, phase, kept) }.is_untouched());
            let was_empty = Marker { was_empty: true, ..with(task, phase, kept) };
            assert!(task == Task::Rewind || !was_empty.is_untouched());
        }
    }

    /// A clone of what was rewound may be refused, or lose its primary.
    #[test]
    fn a_return_that_is_done_counts_again_when_nothing_has_come_of_the_next_one() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        let done = Marker { phase: Phase::Done, ..marker() };
        let planned = Marker { task: Task::Clone, was_empty: false, done: done.done_for_next(), ..marker() };
        let again = Marker { done: planned.done_for_next(), ..planned.clone() };
        assert_eq!(again.done_before(), Some(&done));
        assert_eq!(Marker { touched: true, ..again.clone() }.done_before(), None);
        again.write(&data).unwrap();
        for left in [Some(done), None] {
            Marker::end(&data).unwrap();
            assert_eq!(Marker::read(&data).unwrap(), left);
        }
    }

    /// An older version left the new name on record when it had refused to move anything.
    #[test]
    fn a_name_that_nothing_was_moved_to_is_forgotten() {
        let home = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(home.path()).unwrap();
        let (data, kept, wal) = (root.join("main"), root.join("main.kept-1"), root.join("wal"));
        let outside = Places::from(format!("pg_wal {}", wal.display()));
        let refused = Marker { task: Task::Clone, was_empty: false, kept: Some(kept.clone()), outside, ..marker() };
        refused.write(&data).unwrap();
        let is_untouched = || Marker::read(&data).unwrap().unwrap().is_untouched();
        assert!(!is_untouched(), "its volume may not be mounted");
        for directory in [&data, &wal] {
            fs::create_dir(directory).unwrap();
        }
        fs::write(data.join("PG_VERSION"), "15").unwrap();
        assert!(is_untouched());
        fs::rename(&wal, root.join("wal.kept-1")).unwrap();
        assert!(!is_untouched());
        fs::rename(root.join("wal.kept-1"), &wal).unwrap();
        fs::rename(&data, &kept).unwrap();
        assert!(!is_untouched());
    }

    #[test]
    fn another_directory_in_the_place_of_a_half_rewound_one_is_told_apart() {
        let home = tempfile::tempdir().unwrap();
        let (data, away) = (home.path().join("main"), home.path().join("away"));
        fs::create_dir_all(data.join("global")).unwrap();
        let rewind = Marker { phase: Phase::Kept, touched: true, identity: identity(&data), ..marker() };
        let by_older_agent = Marker { identity: None, ..rewind.clone() };
        let clone = Marker { was_empty: false, ..rewind.clone().clone_instead() };
        let planned = Marker { phase: Phase::Planned, touched: false, ..rewind.clone() };
        let moving = Marker { kept: Some("/k".into()), ..clone.clone() };
        let of_empty = Marker { identity: None, ..clone.clone() };
        let all = [&rewind, &by_older_agent, &clone, &planned, &moving, &of_empty];
        let find = || all.map(|marker| marker.find(&data));
        assert_eq!(find(), [Found::Same; 6]);
        fs::rename(&data, &away).unwrap();
        assert_eq!(find(), [Found::Nothing, Found::Nothing, Found::Nothing, Found::Same, Found::Same, Found::Same]);
        fs::create_dir_all(data.join("global")).unwrap();
        assert_eq!(find(), [Found::Another, Found::Same, Found::Another, Found::Same, Found::Same, Found::Same]);
    }
}
