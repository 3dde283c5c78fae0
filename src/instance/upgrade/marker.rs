//! What a node stores about an upgrade.
//!
//! `<old datadir>.upgrade` has the plan, and how far this node is. It stays after the upgrade, so that the old paths are
//! refused for good. `<new datadir>.upgrade-of` names the old data directory until the node has the new database, since
//! the agent knows only the new paths by then.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::instance::Instance;
use crate::instance::directories::outside::{Outside, Places};
use crate::instance::directories::paths::is_there;
use crate::instance::directories::tree;
use crate::instance::files::io::{beside, read_small, read_up_to, remove_file, replace, sync_parent};
use crate::instance::files::{as_owner, data_directory, layout, settings};
use crate::policy::upgrade::plan::{Layout, Method, Plan, sibling};
use crate::policy::upgrade::progress::Phase;
use crate::sys::{Deadline, selinux};

const VERSION: u32 = 1;

/// An administrator watches, or the action has a deadline of its own.
const LONG: Duration = Duration::from_hours(24);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Upgrade {
    version: u32,
    pub plan: Plan,
    pub method: Method,
    pub phase: Phase,
    /// The old server's last.
    pub timeline: u32,
    /// The old data directory without links.
    pub(super) home: PathBuf,
    /// Its `pg_wal` and tablespaces, where those are links.
    pub(super) outside: Places,
    /// The directories that were made for the new version, each with its identity. No others are ever removed.
    made: Vec<(PathBuf, String)>,
    /// What another attempt needs to know of the old server, which no longer runs then.
    pub(super) initdb_options: Vec<String>,
    pub(super) install_user: String,
    /// The name that the old data directory gets.
    pub kept: Option<PathBuf>,
    /// The new data directory, once a rollback has begun to set it aside.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) given_up: Option<Aside>,
}

/// One version's data directory, and the name under which it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Aside {
    pub(super) major: u32,
    /// Where it was, without links.
    pub(super) home: PathBuf,
    pub(super) outside: Places,
    pub(super) kept: PathBuf,
}

/// The directories of one version in these tablespaces.
pub(super) fn in_tablespaces(places: &Places, major: u32) -> Vec<(&Outside, PathBuf)> {
    let (prefix, mut found) = (format!("PG_{major}_"), Vec::new());
    for space in places.0.iter().filter(|outside| outside.tablespace().is_some()) {
        let names = layout::entries(&space.place).into_iter();
        let own = names.filter(|name| name.to_string_lossy().starts_with(&prefix));
        found.extend(own.map(|name| (space, space.place.join(name))));
    }
    found
}

fn path(old: &Path) -> PathBuf {
    beside(old, ".upgrade")
}

fn pointer(new: &Path) -> PathBuf {
    beside(new, ".upgrade-of")
}

fn identity(directory: &Path) -> Option<String> {
    let found = fs::symlink_metadata(directory).ok()?;
    let born = found.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Some(format!("{} {}", found.ino(), born.as_nanos()))
}

/// Whether this data directory has an upgrade's work left: it is yet to be filled, or the command is yet to finish.
pub fn is_new_directory(data: &Path) -> bool {
    is_there(&pointer(data))
}

/// Whether an upgrade or its rollback has left this data directory for a clone to fill.
pub fn awaits_database(data: &Path) -> bool {
    Upgrade::that_has_emptied(data).is_ok_and(|upgrade| upgrade.is_some())
}

/// The `primary_conninfo` among the own files of a standby whose new data directory is not filled yet.
pub(in crate::instance) fn waiting_conninfo(instance: &Instance, deadline: Deadline) -> Option<String> {
    const NAME: &str = "primary_conninfo";
    data_directory::missing(instance)?;
    let own_files = Upgrade::that_has_emptied(instance.data_directory()).ok()??.own_files();
    settings::read_for(instance, &own_files, &[NAME], deadline).ok()?.remove(NAME)
}

/// Works on files as the system user.
pub(super) fn as_owner<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    as_owner::run(instance, work, Deadline::after(LONG)).map_err(|error| error.to_string())
}

/// The same resource with other paths.
pub fn with_layout(instance: &Instance, layout: &Layout) -> Instance {
    Instance { parameters: layout.applied_to(&instance.parameters), last_look: Default::default(), ..instance.clone() }
}

/// Names the file in an error.
pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error + use<> {
    let path = path.display().to_string();
    move |error| io::Error::new(error.kind(), format!("{path}: {error}"))
}

impl Upgrade {
    pub(super) fn new(plan: Plan, method: Method, timeline: u32, home: PathBuf, outside: Places) -> Self {
        Upgrade {
            version: VERSION,
            plan,
            method,
            phase: Phase::Prepared,
            timeline,
            home,
            outside,
            made: Vec::new(),
            initdb_options: Vec::new(),
            install_user: String::new(),
            kept: None,
            given_up: None,
        }
    }

    /// The upgrade that leads away from this data directory.
    pub fn from_directory(old: &Path) -> Result<Option<Upgrade>, String> {
        let file = path(old);
        if !is_there(&file) {
            return Ok(None);
        }
        let text = read_up_to(&file, 1 << 20).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        match serde_json::from_str::<Upgrade>(&text) {
            Ok(upgrade) if upgrade.version == VERSION && upgrade.plan.old.data() == old => Ok(Some(upgrade)),
            _ => Err(format!("{} is damaged, or of a newer pgbaton; see pgbaton-upgrades(7)", file.display())),
        }
    }

    /// The unfinished upgrade that leads to this data directory.
    pub fn to_directory(new: &Path) -> Result<Option<Upgrade>, String> {
        let file = pointer(new);
        if !is_there(&file) {
            return Ok(None);
        }
        let old = read_small(&file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        let upgrade = Upgrade::from_directory(Path::new(old.trim_end_matches('\n')))?;
        Ok(upgrade.filter(|upgrade| upgrade.plan.new.data() == new))
    }

    /// The upgrade that, itself or by its rollback, has left this data directory for a clone to fill.
    pub(in crate::instance) fn that_has_emptied(data: &Path) -> Result<Option<Upgrade>, String> {
        match Upgrade::to_directory(data)? {
            Some(upgrade) => Ok((upgrade.method != Method::Upgrade).then_some(upgrade)),
            None => Ok(Upgrade::from_directory(data)?.filter(|upgrade| upgrade.phase == Phase::Emptied)),
        }
    }

    /// The external directories of what that clone makes.
    pub(in crate::instance) fn places_to_fill(&self) -> Places {
        if self.phase == Phase::Emptied { self.outside.clone() } else { self.new_places() }
    }

    pub fn file(&self) -> PathBuf {
        path(self.plan.old.data())
    }

    /// For sockets, logs and the rehearsal.
    pub(super) fn work(&self) -> PathBuf {
        beside(self.plan.new.data(), ".upgrade-work")
    }

    /// Where a standby's own files wait for its new data directory.
    pub(in crate::instance) fn own_files(&self) -> PathBuf {
        self.work().join("own-files")
    }

    /// The external directories of the new database. A tablespace has a directory for each version.
    pub(super) fn new_places(&self) -> Places {
        let mut places = self.outside.clone();
        for wal in places.0.iter_mut().filter(|outside| outside.tablespace().is_none()) {
            wal.place = sibling(&wal.place, self.plan.old.major, self.plan.new.major);
        }
        places
    }

    pub(super) fn new_wal(&self) -> Option<PathBuf> {
        self.new_places().0.into_iter().find(|outside| outside.tablespace().is_none()).map(|wal| wal.place)
    }

    /// Changes the files and the marker as the system user. `work` saves it where that is due.
    pub(super) fn change(
        &mut self,
        instance: &Instance,
        work: impl FnOnce(&mut Upgrade) -> io::Result<()> + Send + 'static,
    ) -> Result<(), String> {
        let mut changed = self.clone();
        *self = as_owner(instance, move || work(&mut changed).map(|()| changed))?;
        Ok(())
    }

    pub fn enter(&mut self, instance: &Instance, phase: Phase) -> Result<(), String> {
        self.change(instance, move |upgrade| {
            upgrade.phase = phase;
            upgrade.save()
        })
    }

    pub(super) fn save(&self) -> io::Result<()> {
        write(&self.file(), &serde_json::to_vec_pretty(self)?)
    }

    /// Lets the agent find this from the new paths.
    pub(super) fn announce(&self) -> io::Result<()> {
        write(&pointer(self.plan.new.data()), format!("{}\n", self.plan.old.data().display()).as_bytes())
    }

    /// The reverse of that.
    pub(super) fn withdraw(&self) -> io::Result<()> {
        remove(&pointer(self.plan.new.data()))
    }

    /// Makes an empty directory, with its parents. One that is there must be empty.
    pub(super) fn make(&mut self, directory: &Path, like: &Path) -> io::Result<()> {
        let missing = directory.ancestors().take_while(|path| !is_there(path)).last().map(Path::to_owned);
        let parent = directory.parent().unwrap_or(directory);
        DirBuilder::new().recursive(true).mode(0o755).create(parent).map_err(at(parent))?;
        DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(at(directory))?;
        if !layout::entries(directory).is_empty() {
            return Err(at(directory)(ErrorKind::DirectoryNotEmpty.into()));
        }
        fs::set_permissions(directory, fs::metadata(like).map_err(at(like))?.permissions()).map_err(at(directory))?;
        sync_parent(directory)?;
        if let Some(top) = missing {
            sync_parent(&top)?;
            selinux::restore_labels_below(&top);
        }
        self.made.retain(|(path, _)| path != directory);
        self.made.extend(identity(directory).map(|identity| (directory.to_owned(), identity)));
        self.save()
    }

    /// Removes all that was made for the new version.
    pub(super) fn remove_new(&mut self) -> io::Result<()> {
        for (directory, made) in self.made.iter().rev() {
            if identity(directory).as_ref() == Some(made) {
                tree::remove(directory).map_err(at(directory))?;
                sync_parent(directory)?;
            }
        }
        self.made.clear();
        self.save()
    }

    /// For a node that has the new database.
    pub(super) fn end(&self) -> io::Result<()> {
        if is_there(&self.work()) {
            tree::remove(&self.work()).map_err(at(&self.work()))?;
        }
        self.withdraw()
    }

    /// For an upgrade that is cancelled or rolled back.
    pub(super) fn forget(&self) -> io::Result<()> {
        self.withdraw()?;
        remove(&self.file())
    }
}

fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    replace(file, &beside(file, ".new"), 0o600, bytes).map_err(at(file))
}

fn remove(file: &Path) -> io::Result<()> {
    if is_there(file) { remove_file(file).and_then(|()| sync_parent(file)).map_err(at(file)) } else { Ok(()) }
}
