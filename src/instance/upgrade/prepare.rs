//! What every node does while its old server runs: check that the new version would work here, and make ready for it.
//! None of it changes the old database, and all of it can be repeated.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::configuration;
use super::database;
use super::marker::{Upgrade, as_owner, at, in_tablespaces, is_new_directory, with_layout};
use super::plans;
use super::programs::Programs;
use crate::instance::Instance;
use crate::instance::archive;
use crate::instance::directories::paths::{is_there, resolve};
use crate::instance::directories::{obstacles, outside, tablespaces, tree};
use crate::instance::files::io::sync_parent;
use crate::instance::files::{control, data_directory, layout, settings, volume};
use crate::instance::installation::{self, Paths};
use crate::instance::rejoin::supervisor::rejoining;
use crate::instance::restore;
use crate::instance::wal::timelines;
use crate::policy::rejoin::marker::Stage;
use crate::policy::upgrade::checks::{self, Database};
use crate::policy::upgrade::plan::{Layout, Method, Plan, sibling, successor};
use crate::policy::upgrade::progress::Phase;
use crate::policy::upgrade::room;
use crate::sys::{Deadline, Program, sync_filesystem_of};
use crate::types::{Timeline, quoted, size};

/// What the upgrade and the agent run.
const PROGRAMS: [&str; 11] = [
    "postgres",
    "initdb",
    "pg_ctl",
    "pg_upgrade",
    "pg_dumpall",
    "pg_controldata",
    "pg_waldump",
    "pg_rewind",
    "pg_basebackup",
    "psql",
    "vacuumdb",
];

/// The programs of this version, from the packages' usual places.
pub fn find_programs(instance: &Instance, major: u32, given: Option<&Path>) -> Result<PathBuf, String> {
    let installed = installation::installed_for(&instance.parameters.system_user, given)?;
    let found = installed.into_iter().rfind(|paths| paths.major == major);
    found.map(|paths| paths.bindir).ok_or_else(|| installation::not_installed(Some(major)))
}

/// The data directory for this version: where the packages would have it, if a hard link reaches there.
pub fn default_directory(old: &Layout, major: u32) -> PathBuf {
    let (usual, home) = (successor(old.data(), old.major, major), resolve(old.data()));
    if is_on_file_system_of(&usual, &home) { usual } else { sibling(&home, old.major, major) }
}

fn is_on_file_system_of(new: &Path, old: &Path) -> bool {
    let device = |path: &Path| path.ancestors().find_map(|it| fs::metadata(it).ok()).map(|found| found.dev());
    new.parent().and_then(device) == device(old)
}

/// A node whose new directory has a new, empty database with the node's configuration.
pub struct Tried {
    pub upgrade: Upgrade,
    pub database: Database,
    /// The settings that the new version does not know.
    pub unknown: Vec<String>,
}

/// Starts the new version with this node's configuration, and loads all libraries. The caller [`cancel`]s afterwards,
/// also after a failure.
pub fn try_out(instance: &Instance, plan: &Plan, method: Method, deadline: Deadline) -> Result<Tried, String> {
    let mut upgrade = begin(instance, plan, method, deadline)?;
    let database = database::ask(instance, deadline)?;
    checks::of_contents(&database, plan.old.major).map_err(|obstacle| obstacle.to_string())?;
    require_room(&upgrade, "the new data directory", room::of_empty_directory(&database))?;
    let programs = Programs::of(instance, &upgrade, deadline);
    let unknown = make_database(&programs, &mut upgrade, &database)?;
    refuse_old_archive(&programs, Timeline(upgrade.timeline))?;

    let mut settings = programs.private_settings(&plan.new, plan.new.data());
    settings.extend(["archive_mode=off", "fsync=off"].map(str::to_owned));
    programs.while_running(&programs.new, &settings, || Ok(()))?;
    programs
        .run_single(&programs.new, &settings, &trial_of_extensions(&database, plan.new.major))
        .map_err(|why| format!("{why}; install that extension for PostgreSQL {}", plan.new.major))?;
    Ok(Tried { upgrade, database, unknown })
}

/// Keeps `what` from filling the volume of the running server. Hard links put the new directories there too.
pub(super) fn require_room(upgrade: &Upgrade, what: &str, bytes: u64) -> Result<(), String> {
    let Some(shortfall) = volume::shortfall(&upgrade.home, bytes)? else { return Ok(()) };
    let (needed, free, place) = (size(shortfall.needed), size(shortfall.free), upgrade.home.display());
    Err(format!(
        "there is no room for {what}: {needed} are needed, and the volume of {place} has {free}; free some space"
    ))
}

/// Statements that fail unless all libraries and control files are there. `pg_upgrade` does without the latter, but no
/// dump of the new database could be restored.
fn trial_of_extensions(database: &Database, major: u32) -> String {
    let mut statements = String::new();
    // Before version 15 a single-user server preloads nothing, which some libraries insist on.
    if major >= 15 {
        statements.extend(database.libraries.iter().map(|library| format!("LOAD E{}\n", quoted(library))));
    }
    for name in database.extensions.iter().map(|name| quoted(name)) {
        let block = format!(
            "BEGIN IF NOT EXISTS (SELECT FROM pg_available_extensions WHERE name = E{name}) \
             THEN RAISE 'extension % is not available', E{name}; END IF; END"
        );
        statements += &format!("DO E{}\n", quoted(&block));
    }
    statements
}

/// Leaves all that this node needs once the resource has the new paths.
pub fn make_ready(instance: &Instance, plan: &Plan, method: Method, deadline: Deadline) -> Result<Upgrade, String> {
    let mut upgrade = begin(instance, plan, method, deadline)?;
    let programs = Programs::of(instance, &upgrade, deadline);
    if method == Method::Upgrade {
        let database = database::ask(instance, deadline)?;
        checks::of_contents(&database, plan.old.major).map_err(|obstacle| obstacle.to_string())?;
        upgrade.initdb_options = database.initdb_options(plan.new.major);
        upgrade.install_user = database.install_user;
        renew(&programs, &mut upgrade)?;
    } else {
        upgrade.change(instance, make_directories)?;
        configuration::carry_over(&programs, &mut upgrade)?;
        upgrade.change(instance, |upgrade| {
            fs::rename(upgrade.plan.new.data(), upgrade.own_files()).map_err(at(&upgrade.own_files()))?;
            sync_filesystem_of(&upgrade.work())
        })?;
    }
    plans::store(plan)?;
    upgrade.change(instance, |upgrade| upgrade.announce())?;
    Ok(upgrade)
}

/// Makes the primary's new database, for `pg_upgrade` to fill.
pub(super) fn renew(programs: &Programs, upgrade: &mut Upgrade) -> Result<(), String> {
    let options = upgrade.initdb_options.clone();
    initdb(programs, upgrade, options)?;
    configuration::carry_over(programs, upgrade)?;
    // `pg_upgrade` would flush it while the clients wait.
    upgrade.change(&programs.old, |upgrade| sync_filesystem_of(upgrade.plan.new.data()))
}

fn make_database(programs: &Programs, upgrade: &mut Upgrade, database: &Database) -> Result<Vec<String>, String> {
    initdb(programs, upgrade, database.initdb_options(upgrade.plan.new.major))?;
    configuration::carry_over(programs, upgrade)
}

fn initdb(programs: &Programs, upgrade: &mut Upgrade, mut options: Vec<String>) -> Result<(), String> {
    upgrade.change(&programs.old, make_directories)?;
    options.extend(upgrade.new_wal().map(|wal| format!("--waldir={}", wal.display())));
    programs.initdb(&programs.new, &options)
}

fn make_directories(upgrade: &mut Upgrade) -> io::Result<()> {
    let (home, data, work) = (upgrade.home.clone(), upgrade.plan.new.data().to_owned(), upgrade.work());
    upgrade.make(&data, &home)?;
    upgrade.make(&work, &home)?;
    // Its sockets admit any login.
    fs::set_permissions(&work, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    upgrade.new_wal().map_or(Ok(()), |wal| upgrade.make(&wal, &home))
}

/// Removes what an earlier attempt has left, checks this node, and writes a new marker.
fn begin(instance: &Instance, plan: &Plan, method: Method, deadline: Deadline) -> Result<Upgrade, String> {
    let data = instance.data_directory();
    if data_directory::major_version(instance) != Some(plan.old.major) || data != plan.old.data() {
        return Err(format!("{} has no database of version {}; see pgbaton status", data.display(), plan.old.major));
    }
    if is_new_directory(data) || restore::is_unfinished(instance) || rejoining(instance).ok() != Some(Stage::None) {
        return Err("a rewind, clone, restore or earlier upgrade is unfinished here; see pgbaton status".to_owned());
    }
    cancel_if_untouched(instance, deadline)?;
    check_programs(instance, plan, deadline)?;
    let control = control::read(instance, deadline).map_err(|error| error.to_string())?;
    let timeline = timelines::youngest_timeline(instance, &control);
    let (plan_of_node, home) = (plan.clone(), resolve(data));
    let upgrade = as_owner(instance, move || {
        let outside = outside::find(&home).map_err(io::Error::other)?;
        let upgrade = Upgrade::new(plan_of_node, method, timeline.0, home, outside);
        check_directories(&upgrade).map_err(io::Error::other)?;
        upgrade.save().map(|()| upgrade)
    })?;
    keep_unit_from_starting(&with_layout(instance, &plan.new), plan.new.major, deadline)?;
    Ok(upgrade)
}

fn check_programs(instance: &Instance, plan: &Plan, deadline: Deadline) -> Result<(), String> {
    let (new, major) = (with_layout(instance, &plan.new), plan.new.major);
    if let Some(missing) = PROGRAMS.iter().map(|name| new.program(name)).find(|path| !path.is_file()) {
        return Err(format!("{} is missing; install PostgreSQL {major} with its contrib programs", missing.display()));
    }
    let bound = settings::read_one(instance, "max_slot_wal_keep_size", deadline).unwrap_or_else(|| "-1".to_owned());
    for (instance, layout) in [(instance, &plan.old), (&new, &plan.new)] {
        let postgres = Programs::program(instance, "postgres")?.arg("--version");
        let said = postgres.run(deadline).map_err(|error| error.to_string())?;
        let version = said.split_whitespace().nth(2).unwrap_or_default();
        if version.split(|c: char| !c.is_ascii_digit()).next() != Some(&layout.major.to_string()) {
            return Err(format!(
                "{postgres} is of version {version}, not {}; install both, and correct bindir",
                layout.major
            ));
        }
        checks::of_release(version, &bound).map_err(|obstacle| obstacle.to_string())?;
    }
    Ok(())
}

fn check_directories(upgrade: &Upgrade) -> Result<(), String> {
    let (home, new) = (&upgrade.home, &upgrade.plan.new);
    tablespaces::refuse_missing_tablespace(home)?;
    obstacles::refuse_unmovable(home)?;
    if new.data().starts_with(home) || !is_on_file_system_of(new.data(), home) {
        let (new, home) = (new.data().display(), home.display());
        return Err(format!("{new} must be on the file system of {home}, and outside of it; give another --pgdata"));
    }
    match directories_in_use(upgrade).first() {
        Some(directory) => Err(format!(
            "{} is in use; remove it (with pg_dropcluster, if Debian's package has made it), or give another --pgdata",
            directory.display()
        )),
        None => Ok(()),
    }
}

/// Whether a clone would fit beside this node's old data.
pub fn has_room_for_copy(instance: &Instance, upgrade: &Upgrade) -> bool {
    let spaces = upgrade.outside.0.iter().filter(|outside| outside.tablespace().is_some());
    let mut places: Vec<_> = spaces.map(|space| space.place.clone()).collect();
    places.push(upgrade.home.join("base"));
    let fit = move || Ok(places.iter().all(|place| volume::require_space(place, tree::size_of(place)).is_ok()));
    as_owner(instance, fit).unwrap_or(false)
}

/// Debian's generator would start the new server at boot, as soon as it finds its configuration.
fn keep_unit_from_starting(new: &Instance, major: u32, deadline: Deadline) -> Result<(), String> {
    let (bindir, config) = (new.parameters.bindir.clone(), new.parameters.config_file());
    let paths = Paths { major, bindir, data: new.data_directory().to_owned(), config };
    let Some(unit) = paths.unit().filter(|_| Path::new("/run/systemd/system").is_dir()) else { return Ok(()) };
    // A mask would have to replace the administrator's own copy of the unit.
    let verb = if Path::new("/etc/systemd/system").join(&unit).is_file() { "disable" } else { "mask" };
    Program::new("systemctl").args([verb, "--", &unit]).run(deadline).map_err(|error| error.to_string())?;
    sync_parent(&Path::new("/etc/systemd/system").join(&unit)).map_err(|error| format!("cannot flush {unit}: {error}"))
}

/// Every instance starts as a standby, and would follow a history file of the old database.
fn refuse_old_archive(programs: &Programs, last: Timeline) -> Result<(), String> {
    let (new, deadline) = (&programs.new, programs.deadline);
    if settings::read_one(new, "restore_command", deadline).is_none() {
        return Ok(());
    }
    let (owner, time_limit) = (new.owner().map_err(|error| error.to_string())?, deadline.remaining() / 4);
    for name in [Timeline(2), last.max(Timeline(3))].map(Timeline::history_file) {
        if archive::probe(new, &owner, &name, time_limit.clamp(Duration::from_secs(1), Duration::from_secs(60))) {
            return Err(format!(
                "the new database would read the old one's {name} from the archive; give it its own with --set \
                 restore_command=..., and see \"The archive\" in pgbaton-upgrades(7)"
            ));
        }
    }
    Ok(())
}

/// Makes this node as it was before, unless its old directory is set aside. Returns whether there was anything to do.
pub fn cancel(instance: &Instance, deadline: Deadline) -> Result<bool, String> {
    let Some(mut upgrade) = Upgrade::from_directory(instance.data_directory())? else { return Ok(false) };
    undo(&Programs::of(instance, &upgrade, deadline), &mut upgrade)?;
    upgrade.change(instance, |upgrade| upgrade.forget())?;
    plans::remove(upgrade.plan.id).map(|()| true)
}

/// The new version's directories that hold anything, and would keep the next upgrade from beginning.
pub fn directories_in_use(upgrade: &Upgrade) -> Vec<PathBuf> {
    let new = &upgrade.plan.new;
    let directories = [Some(new.data().to_owned()), Some(upgrade.work()), new.configuration(), upgrade.new_wal()];
    directories.into_iter().flatten().filter(|it| it.is_symlink() || !layout::entries(it).is_empty()).collect()
}

/// Like [`cancel`], only while `pg_upgrade` has not worked on the old directory. Any server there is Pacemaker's then.
pub fn cancel_if_untouched(instance: &Instance, deadline: Deadline) -> Result<(), String> {
    match Upgrade::from_directory(instance.data_directory())? {
        Some(upgrade) if !upgrade.phase.allows_old_server() => {
            Err("an upgrade is unfinished here; run pgbaton upgrade --cancel on this node".to_owned())
        }
        // Its clone still needs what the rollback has left.
        Some(upgrade) if upgrade.phase == Phase::Emptied => Ok(()),
        Some(_) | None => cancel(instance, deadline).map(drop),
    }
}

/// Removes the new directories, and makes the old database startable again.
pub(super) fn undo(programs: &Programs, upgrade: &mut Upgrade) -> Result<(), String> {
    if matches!(upgrade.phase, Phase::SetAside | Phase::PuttingBack | Phase::Emptied) {
        return Err("the old data directory is set aside, since the upgrade is committed".to_owned());
    }
    programs.end_leftovers()?;
    let has_run = !upgrade.phase.allows_old_server();
    if has_run {
        programs.stop_old_server()?;
        // What is half removed must never be committed.
        upgrade.enter(&programs.old, Phase::Upgrading)?;
    }
    upgrade.change(&programs.old, move |upgrade| {
        upgrade.remove_new()?;
        if !has_run {
            return Ok(());
        }
        for (_, directory) in in_tablespaces(&upgrade.outside, upgrade.plan.new.major) {
            tree::remove(&directory).and_then(|()| sync_parent(&directory)).map_err(at(&directory))?;
        }
        unseal(&upgrade.home)
    })
}

/// `pg_upgrade` renames the control file before it links. Its manual allows this as long as the new server was not started.
pub(super) fn unseal(home: &Path) -> io::Result<()> {
    let (renamed, control) = (home.join("global/pg_control.old"), home.join("global/pg_control"));
    if is_there(&renamed) && !is_there(&control) {
        fs::rename(&renamed, &control).and_then(|()| sync_parent(&control)).map_err(at(&control))?;
    }
    Ok(())
}
