//! The directories of a restore, and `<datadir>.restore`, which says how far it is. All of it runs as the system user,
//! and each step can be repeated.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::instance::Instance;
use crate::instance::directories::outside::{self, Move, Places};
use crate::instance::directories::paths::{entries, is_there, resolve};
use crate::instance::directories::staging::{self, Staging};
use crate::instance::directories::{kept, own_files, tree};
use crate::instance::files::io::{
    beside, create_new, naming, read_up_to, remove_file, replace, sync_directory, sync_parent,
};
use crate::instance::files::signal_file::RECOVERY_SIGNAL;
use crate::instance::files::{as_owner, auto_conf, layout};
use crate::instance::rejoin::from_backup;
use crate::policy::rejoin::placing::Next;
use crate::policy::restore::{Target, without_recovery};
use crate::sys::{Deadline, selinux};
use crate::types::{Failure, Lsn, Timeline};

const VERSION: u32 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    /// The old directories are in place, or on their way aside or back.
    Moving,
    /// They are aside, and their places have at most staging directories.
    Copying,
    /// The backup is complete, and is moved up.
    Placing,
    Recovering,
    /// The recovery has ended at the target.
    Reached,
    /// The backup is being removed again.
    Discarding,
}

/// What was asked for. Another wish takes a new copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wish {
    pub target: Target,
    pub timeline: Option<u32>,
    /// The highest timeline that the cluster has used.
    pub used: u32,
    /// The hash of the command.
    pub command: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct State {
    version: u32,
    pub wish: Wish,
    pub(super) phase: Phase,
    /// The record that the cluster gets. The restore is accepted once the cluster has it.
    pub record: Option<String>,
    /// The old directory's new name; `None` if it was empty.
    pub kept: Option<PathBuf>,
    /// The external directories of the old instance, and of the backup.
    moved: Places,
    outside: Places,
    staging: String,
    /// The backup's [`Staging::claims`] and [`layout::identity`]. Nothing else is ever removed.
    filled: String,
    identity: Option<String>,
    #[serde(skip)]
    data: PathBuf,
}

pub(super) fn path(data: &Path) -> PathBuf {
    beside(data, ".restore")
}

impl State {
    pub(super) fn begin(data: &Path, wish: Wish, timeline: Timeline) -> io::Result<State> {
        let home = resolve(data);
        let mut state = State {
            version: VERSION,
            wish,
            phase: Phase::Moving,
            record: None,
            kept: layout::is_in_use(&home).then(|| kept::new_name(&home, timeline, Lsn(0))),
            moved: outside::find(&home).map_err(io::Error::other)?,
            outside: Places::default(),
            staging: String::new(),
            filled: String::new(),
            identity: None,
            data: data.to_owned(),
        };
        state.enter(Phase::Moving).map(|()| state)
    }

    pub(super) fn read(data: &Path) -> io::Result<Option<State>> {
        let text = match read_up_to(&path(data), 1 << 20) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text?,
        };
        let state = serde_json::from_str::<State>(&text).ok().filter(|state| state.version == VERSION);
        let why = format!("{} is damaged, or of a newer pgbaton; see pgbaton-backups(7)", path(data).display());
        state.map(|state| Some(State { data: data.to_owned(), ..state })).ok_or(io::Error::other(why))
    }

    pub fn has_reached_target(&self) -> bool {
        self.phase == Phase::Reached
    }

    pub(super) fn enter(&mut self, phase: Phase) -> io::Result<()> {
        self.phase = phase;
        replace(&path(&self.data), &beside(&self.data, ".restore.new"), 0o600, &serde_json::to_vec_pretty(self)?)
    }

    pub(super) fn end(&self) -> io::Result<()> {
        remove_file(&path(&self.data)).and_then(|()| sync_parent(&self.data))
    }

    pub(super) fn staging(&self) -> Staging {
        Staging::new(&self.staging, &self.outside, &resolve(&self.data))
    }

    pub(super) fn copy(&self) -> PathBuf {
        self.staging().of(&resolve(&self.data))
    }

    fn moving<T>(&self, work: impl FnOnce(&Move<'_>) -> T) -> T {
        let list = format!("{}\nWhy: pgbaton restore\nThe whole data directory from before it.", kept::ON_REQUEST);
        work(&Move { data: &resolve(&self.data), kept: self.kept.as_deref(), outside: &self.moved.0, list: &list })
    }

    pub(super) fn move_aside(&mut self) -> io::Result<()> {
        self.moving(|it| it.run()).map_err(io::Error::other)?;
        self.enter(Phase::Copying)
    }

    pub(super) fn stage(&mut self) -> io::Result<()> {
        self.stage_as(staging::new_name()?)
    }

    /// Stages a backup that was fetched into `copy` before the old directories were moved.
    pub(super) fn stage_fetched(&mut self, name: &str, copy: &Path) -> io::Result<()> {
        self.stage_as(name.to_owned())?;
        auto_conf::write(copy, &without_recovery(&auto_conf::read(copy)?, copy, &self.data))?;
        fs::rename(copy, self.copy())?;
        selinux::restore_labels_below(&self.copy());
        Ok(())
    }

    fn stage_as(&mut self, name: String) -> io::Result<()> {
        (self.outside, self.staging) = (self.moved.clone(), name);
        if let Next::Refuse(why) = self.staging().next(false, &self.filled) {
            return Err(io::Error::other(why));
        }
        self.enter(Phase::Copying)?;
        self.moving(|it| it.recreate())?;
        self.staging().make().map_err(io::Error::other)
    }

    /// After the command has succeeded.
    pub(super) fn adopt(&mut self, system: &str) -> io::Result<()> {
        let (staging, copy) = (self.staging(), self.copy());
        self.outside = from_backup::adopt(&self.data, &staging, &self.outside, system).map_err(io::Error::other)?;
        self.bring_history(&copy)?;
        staging.fit(&copy, &mut self.outside, self.kept.as_deref()).map_err(io::Error::other)?;
        create_new(&copy.join(RECOVERY_SIGNAL))?;
        sync_directory(&copy)?;
        (self.filled, self.identity) = (self.staging().claims(), layout::identity(&copy));
        self.enter(Phase::Placing)
    }

    /// The server insists on the history file of its target timeline, which an archive that began later lacks.
    fn bring_history(&self, copy: &Path) -> io::Result<()> {
        let Some((kept, timeline)) = self.kept.as_ref().zip(self.wish.timeline) else { return Ok(()) };
        let name = Path::new("pg_wal").join(Timeline(timeline).history_file());
        if kept.join(&name).is_file() { own_files::copy_durably(&kept.join(&name), &copy.join(name)) } else { Ok(()) }
    }

    pub(super) fn place(&self) -> io::Result<()> {
        let staging = self.staging();
        loop {
            match staging.next(true, &self.filled) {
                Next::MoveUp(at) => staging.move_up(&staging.places[at]).map_err(io::Error::other)?,
                Next::Done => return Ok(()),
                Next::Copy => return Err(io::Error::other("the restored files are gone")),
                Next::Refuse(why) => return Err(io::Error::other(why)),
            }
        }
    }

    /// Refuses a directory that somebody has put in the place of the backup.
    pub(super) fn refuse_another(&self) -> io::Result<()> {
        let is_another = layout::identity(&self.data).is_some_and(|found| Some(found) != self.identity);
        if matches!(self.phase, Phase::Moving | Phase::Copying) || !is_another && self.staging().claims() == self.filled
        {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} or a directory that it links to is not the restored one; mount its volume, or remove {} if you have \
             replaced it",
            self.data.display(),
            path(&self.data).display()
        )))
    }

    /// Removes the backup. No server runs.
    pub(super) fn discard(&mut self) -> io::Result<()> {
        if matches!(self.phase, Phase::Moving | Phase::Copying) {
            return self.staging().remove();
        }
        self.refuse_lost_original()?;
        self.record = None;
        self.enter(Phase::Discarding)?;
        let all = self.staging().places.into_iter().flat_map(|place| entries(&place));
        // Those first, since only the links in the data directory lead to them.
        for path in self.replayed_tablespaces().into_iter().chain(all) {
            if !path.ends_with(crate::instance::LOST_AND_FOUND) {
                tree::remove(&path).map_err(|error| naming(&path, "remove", &error))?;
            }
        }
        self.staging().places.iter().try_for_each(|place| sync_directory(place))?;
        self.enter(Phase::Copying)
    }

    /// The directories of the tablespaces that the backup lacked, and its replay has created. Their locations are not ours
    /// to empty, but PostgreSQL lets only one instance of a version use a location.
    fn replayed_tablespaces(&self) -> Vec<PathBuf> {
        let Ok(version) = read_up_to(&self.data.join("PG_VERSION"), 16) else { return Vec::new() };
        let prefix = format!("PG_{}_", version.trim());
        let locations = entries(&self.data.join("pg_tblspc")).into_iter().filter_map(|link| link.canonicalize().ok());
        let others = locations.filter(|location| !self.staging().places.contains(location));
        let is_own = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix));
        others.flat_map(|location| entries(&location)).filter(is_own).collect()
    }

    fn refuse_lost_original(&self) -> io::Result<()> {
        let lost = self.kept.as_ref().filter(|kept| !kept.is_dir());
        lost.map_or(Ok(()), |it| {
            Err(io::Error::other(format!("the old data is not at {}; put it there", it.display())))
        })
    }

    /// Makes everything as it was before the restore.
    pub(super) fn undo(&mut self) -> io::Result<()> {
        self.discard()?;
        if self.phase != Phase::Moving {
            self.refuse_lost_original()?;
            self.moving(|it| it.vacate())?;
            self.enter(Phase::Moving)?;
        }
        self.moving(|it| it.undo())?;
        self.end()
    }
}

/// Whether a restore is neither accepted nor cancelled here. The agent starts no server then.
pub fn is_unfinished(instance: &Instance) -> bool {
    is_there(&path(instance.data_directory()))
}

/// An administrator watches, and can interrupt.
const LONG: Duration = Duration::from_hours(24);

/// Works on the data directory as the system user.
pub(super) fn on_disk<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || work(&data), Deadline::after(LONG)).map_err(Failure::of)
}
