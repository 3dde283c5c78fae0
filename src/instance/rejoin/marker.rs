//! The marker of an instance that is being rewound or cloned.
//!
//! It is stored beside the data directory, because `pg_rewind` removes every file that the source lacks. While it
//! exists, the directory is not started: an interrupted rewind leaves files that only look like an instance.
//! [`crate::policy::rejoin::marker`] has the rules for markers of older and newer agents.
//!
//! [`Marker`] is the stored format, which the worker fills in field by field. The agent decides on the `Plan` that it
//! converts to.

mod view;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::instance::directories::control_file;
use crate::instance::directories::outside::{Move, Places};
use crate::instance::directories::paths::resolve;
use crate::instance::files::io::{beside, read_up_to, replace, sync_parent};
use crate::instance::files::layout::{identity, marker_path};
use crate::policy::rejoin::marker::{self, Control, Label, Origin, Traces, Version};
use crate::policy::rejoin::plan::{Plan, Replayed};
use crate::types::{History, Lsn};

fn first_version() -> u64 {
    1
}

/// Larger than any marker: it holds some reasons, a path, a history and some names.
const LONGEST: u64 = 1 << 16;

/// `<datadir>.own-files-<time>` has the node's own files while its data is discarded.
pub(super) const OWN_FILES: &str = ".own-files-";

/// The kind of rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// `pg_rewind`.
    Rewind,
    /// `pg_basebackup`.
    Clone,
}

/// How far it has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The directory is empty, and there is no primary to copy yet; no worker runs.
    Waiting,
    /// Nothing was changed yet.
    Planned,
    /// The instance's WAL is copied, and its crash recovery may have run. It is still the same instance.
    Saved,
    /// What only this instance has is kept aside, and the directory is being changed.
    Kept,
    /// The directory is an instance again, and may be started.
    Done,
}

/// Everything that the worker needs to know, and that the agent reports of its progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// The format version; a marker without one is version 1.
    #[serde(default = "first_version")]
    pub version: u64,
    /// Identifies the worker that may act: one that was started before the last `stop` may not.
    pub ticket: u64,
    /// The kind of rejoin.
    pub task: Task,
    /// How far it has got.
    pub phase: Phase,
    /// Whether the instance may be cloned when it cannot be rewound.
    pub may_clone: bool,
    /// An administrator has asked for this clone, so it is finished whatever `rejoin` says.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requested: bool,
    /// The address of a standby that this attempt copies instead of the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The reason for the rejoin.
    pub why: String,
    /// This node, for `application_name`.
    pub node: String,
    /// The primary's node; empty while there is no primary.
    pub primary: String,
    /// The timeline that the primary writes.
    pub timeline: u32,
    /// The primary's address, if it overrides the one in `primary_conninfo`.
    pub host: Option<String>,
    /// How many directories without acknowledged commits are kept aside at most.
    pub keep: u32,
    /// The kept directories that were in use when the worker was started; the worker may lack the privileges to see
    /// that.
    #[serde(default)]
    pub worked_in: Vec<PathBuf>,
    /// The forks beyond which no synchronous commit was acknowledged, as of the worker's start. Older agents do not
    /// write this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub covered_forks: Vec<String>,
    /// The directory that this rejoin has kept aside.
    pub kept: Option<PathBuf>,
    /// For a clone: the external directories that the data directory links to.
    #[serde(default)]
    pub outside: Places,
    /// The kept directory of a rewind that could not be finished. It is retained along with that of the clone which
    /// replaces the rewind.
    #[serde(default)]
    pub kept_before: Option<PathBuf>,
    /// The marker of an earlier rejoin that was done, but whose server had not answered yet: see
    /// [`Marker::done_before`].
    #[serde(default)]
    pub done: Option<Box<Marker>>,
    /// The directory was empty when this was planned: anything in it now was put there by somebody else.
    #[serde(default)]
    pub was_empty: bool,
    /// The directory was empty, and no part of the copy is in place yet: an instance found there is an administrator's.
    /// Older agents do not write this.
    #[serde(default)]
    pub apart: bool,
    /// The name of a clone's staging directories.
    #[serde(default, rename = "nursery")]
    pub staging: String,
    /// The copy is complete, and is being moved into place.
    #[serde(default)]
    pub whole: bool,
    /// The locations that a clone fills, each with its identity: see `staging::claim`.
    #[serde(default)]
    pub filled: String,
    /// The system identifier that the source must have; empty if it is unknown.
    #[serde(default)]
    pub system: String,
    /// From version 2 on, for a rewind: the instance's timeline history before the rewind.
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
    /// The `identity` of the directory that this was planned for.
    #[serde(default)]
    pub planned_for: Option<String>,
    /// The `identity` of the directory that a rewind has begun to change. Older agents do not write this.
    #[serde(default)]
    pub identity: Option<String>,
    /// From version 3 on: the end and the history of the first source's WAL that a server has replayed since the
    /// rewind. An agent that ignored this would rewind the directory to any primary.
    #[serde(default)]
    pub replayed: Option<String>,
    /// The node's own files are in the directory, as they were or as an administrator has corrected them since. Older
    /// agents do not write this, so the files are restored once.
    #[serde(default)]
    pub restored: bool,
    /// The primary has all of this instance's data, so its kept directory is removed first.
    #[serde(default)]
    pub spare: bool,
    /// Clients have taken all connections that a rewind could use; `last_failure` says so.
    #[serde(default)]
    pub crowded: bool,
    /// From version 2 on: why the instance can never be rewound to this primary. A clone that replaces the rewind keeps
    /// this.
    #[serde(default)]
    pub hopeless: Option<String>,
    /// The node whose copy had a damaged page. Only a whole further copy would show that again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damaged_source: Option<String>,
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
    /// The same directory, as far as can be determined.
    Same,
    /// No instance at all: its volume is not mounted, or somebody has removed it.
    Nothing,
    /// A directory that somebody has put there since.
    Another,
}

/// The one field that every version of the marker has in common.
#[derive(Deserialize)]
struct Header {
    #[serde(default = "first_version")]
    version: u64,
}

impl Marker {
    /// A clone that waits, and has nothing in any other field.
    fn blank() -> Marker {
        Marker {
            version: Version::to_write(false),
            ticket: 0,
            task: Task::Clone,
            phase: Phase::Waiting,
            may_clone: false,
            requested: false,
            from: None,
            why: String::new(),
            node: String::new(),
            primary: String::new(),
            timeline: 0,
            host: None,
            keep: 0,
            worked_in: Vec::new(),
            covered_forks: Vec::new(),
            kept: None,
            outside: Places::default(),
            kept_before: None,
            done: None,
            was_empty: false,
            apart: false,
            staging: String::new(),
            whole: false,
            filled: String::new(),
            system: String::new(),
            own: None,
            fork: None,
            redo: None,
            touched: false,
            planned_for: None,
            identity: None,
            replayed: None,
            restored: false,
            spare: false,
            crowded: false,
            hopeless: None,
            damaged_source: None,
            percent: None,
            failures: 0,
            last_failure: None,
        }
    }

    /// Reads the marker of a data directory.
    ///
    /// Fails when the marker is damaged or of a newer version: the directory must not be started then.
    pub(in crate::instance) fn read(data: &Path) -> io::Result<Option<Marker>> {
        let path = marker_path(data);
        // No such file, or an impossible path.
        if fs::symlink_metadata(&path).is_err() {
            return Ok(None);
        }
        let text = read_up_to(&path, LONGEST)?;
        let version = match serde_json::from_str(&text) {
            // serde would take an array for the fields in their order.
            _ if text.trim_start().starts_with('[') => Version::Newer(None),
            Ok(Header { version }) => Version::of(version),
            Err(error) if error.is_data() => Version::Newer(None),
            Err(error) => return Err(error.into()),
        };
        if let Some(why) = version.refusal() {
            return Err(io::Error::other(why));
        }
        let marker: Marker = serde_json::from_str(&text)?;
        let touched = version.is_touched(marker.touched, (marker.task, marker.phase) == (Task::Rewind, Phase::Planned));
        Ok(Some(Marker { touched, ..marker }.without_unused_name(data)))
    }

    /// Whether the directory is still the instance that it was when this was planned.
    pub fn is_untouched(&self) -> bool {
        Plan::from(self).work.is_untouched()
    }

    /// Whether this is a clone that has moved the old directory aside, or had none to move.
    pub(super) fn is_clone_that_made_way(&self) -> bool {
        self.task == Task::Clone && (self.phase == Phase::Kept || self.was_empty)
    }

    /// The kept directory, if the old data is discarded and that has only the node's own files.
    pub(super) fn own_files_of_discarded(&self, data: &Path) -> Option<&Path> {
        let prefix = beside(data, OWN_FILES);
        self.kept.as_deref().filter(|kept| kept.to_string_lossy().starts_with(&*prefix.to_string_lossy()))
    }

    /// The earlier rejoin that produced the directory, as long as this one has changed nothing: its server needs WAL
    /// that it may never get.
    pub fn done_before(&self) -> Option<&Marker> {
        self.done.as_deref().filter(|_| self.is_untouched())
    }

    /// Forgets the kept directory's name if nothing is moved. The name is recorded before the move, which may have been
    /// refused, or have failed and been undone.
    pub(super) fn without_unused_name(self, data: &Path) -> Marker {
        let home = resolve(data);
        let moving = Move { data: &home, kept: self.kept.as_deref(), outside: &self.outside.0, list: "" };
        let is_unused = (self.task, self.phase) == (Task::Clone, Phase::Planned) && moving.is_whole();
        if is_unused { Marker { kept: None, outside: Places::default(), ..self } } else { self }
    }

    /// Whether the directory that a rewind has changed is still there. A clone that replaces the rewind needs it only
    /// until it has moved it aside.
    pub fn find(&self, data: &Path) -> Found {
        find(&Plan::from(self), data)
    }

    /// Checks the directory before anything is written to it: an administrator may have restored a database there since
    /// the agent looked.
    pub(super) fn refuse_another(&self, data: &Path) -> Result<(), String> {
        match self.find(data) {
            Found::Same => Ok(()),
            Found::Nothing => Err(format!("{} no longer exists; nothing was changed", data.display())),
            Found::Another => Err(format!("another database is in {} now, and is left as it is", data.display())),
        }
    }

    /// The marker of a clone that replaces a rewind which cannot be finished. The rewind's kept directory stays.
    pub fn clone_instead(self) -> Marker {
        let kept_before = self.kept.or(self.kept_before);
        Marker { task: Task::Clone, phase: Phase::Planned, kept: None, kept_before, crowded: false, ..self }
    }

    /// The instance's history and the fork of the first attempt, by which another primary is judged as the source of an
    /// interrupted rewind. `None` if an older agent wrote the marker.
    pub fn first_fork(&self) -> Option<(History, Lsn)> {
        Some((self.own.as_ref()?.parse().ok()?, self.fork.as_ref()?.parse().ok()?))
    }

    /// The kept directory that holds the original instance's data, rather than an intermediate result of this rejoin.
    pub fn first_kept(&self) -> Option<&PathBuf> {
        self.kept_before.as_ref().or(self.kept.as_ref())
    }

    /// Writes the marker, durably and atomically.
    pub(in crate::instance) fn write(&self, data: &Path) -> io::Result<()> {
        let version = Version::to_write(self.replayed.is_some());
        let text = serde_json::to_vec_pretty(&Marker { version, ..self.clone() })?;
        replace(&marker_path(data), &beside(data, ".rejoin.new"), 0o600, &text)
    }

    /// Like [`Marker::write`], with the error in words.
    pub(super) fn save(&self, data: &Path) -> Result<(), String> {
        self.write(data).map_err(|e| format!("cannot write the marker: {e}"))
    }

    /// Forgets a rejoin that is done or was only planned. The marker of an earlier rejoin whose server has not answered
    /// yet is restored.
    pub(in crate::instance) fn end(data: &Path) -> io::Result<()> {
        match Marker::read(data)?.as_ref().and_then(Marker::done_before) {
            Some(done) if done.identity.is_none() || done.identity == identity(data) => done.write(data),
            _ => Marker::remove(data),
        }
    }

    /// Removes the marker, durably.
    pub(in crate::instance) fn remove(data: &Path) -> io::Result<()> {
        let path = marker_path(data);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => sync_parent(&path),
        }
    }
}

/// What is in the place of the directory that a rewind has changed.
pub fn find(plan: &Plan, data: &Path) -> Found {
    if !plan.work.expects_rewound_directory() {
        return Found::Same;
    }
    let Some(now) = identity(data) else { return Found::Nothing };
    let before = plan.work.rewound().and_then(|rewound| rewound.identity.as_ref());
    match origin(plan, data) {
        // Whatever its identity: somebody may have moved it to another disk.
        Origin::Rewind => Found::Same,
        Origin::Unknown if before.is_none_or(|before| *before == now) => Found::Same,
        Origin::Unknown | Origin::Another => Found::Another,
    }
}

/// The directory's origin according to its files: a backup that was restored in place leaves the directory's identity
/// unchanged.
fn origin(plan: &Plan, data: &Path) -> Origin {
    let label = |name: &str| Label::of(&read_up_to(&data.join(name), LONGEST).unwrap_or_default());
    let kept = plan.work.kept().or(plan.earlier.kept.as_deref());
    marker::origin(&Traces {
        label: label("backup_label"),
        used: label("backup_label.old"),
        control: kept.map_or(Control::Unknown, |kept| control_file::compare(data, kept)),
        has_replayed: plan.work.rewound().is_some_and(|rewound| rewound.replayed != Replayed::Nothing),
    })
}

#[cfg(test)]
mod tests;
