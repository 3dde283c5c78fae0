//! A node's part in the rollback of a committed upgrade: what it has of either version, and the way back to the old one.
//!
//! The new database is kept aside. The old one is put back if it is whole; otherwise the node is left empty, to be cloned.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use super::aside::{keep, move_kept_directories, rename};
use super::marker::{Aside, Upgrade, as_owner, at, in_tablespaces, with_layout};
use super::pg_upgrade::EXTENSIONS;
use super::prepare;
use crate::instance::Instance;
use crate::instance::directories::paths::{entries, is_there, resolve};
use crate::instance::directories::{kept, obstacles, outside, own_files, tree};
use crate::instance::files::io::{beside, remove_file, sync_directory, sync_parent};
use crate::instance::files::{control, data_directory, layout};
use crate::instance::process::processes;
use crate::instance::rejoin::{Marker, supervisor};
use crate::instance::wal::{reach, timelines};
use crate::policy::upgrade::plan::{Layout, Plan};
use crate::policy::upgrade::progress::Phase;
use crate::policy::upgrade::rollback::NewData;
use crate::sys::{Deadline, sync_filesystem_of};
use crate::types::{Lsn, Position, Timeline};

/// Where this node has the whole old data of that plan, if it has.
pub fn whole_old_data(plan: &Plan) -> Result<Option<PathBuf>, String> {
    let Some(upgrade) = Upgrade::from_directory(plan.old.data())?.filter(|it| it.plan.id == plan.id) else {
        return Ok(None);
    };
    Ok(match upgrade.kept.filter(|kept| is_there(kept)) {
        Some(kept) => is_whole(&kept).then_some(kept),
        // The new server is never started before the old directory has its new name.
        None => is_there(&upgrade.home.join("PG_VERSION")).then_some(upgrade.home),
    })
}

fn is_whole(kept: &Path) -> bool {
    kept::version_of(kept).is_some_and(|version| !version.is_linked)
}

/// Where the WAL of that data ends, if that can be told.
pub fn end_of(instance: &Instance, plan: &Plan, directory: &Path, deadline: Deadline) -> Option<Position> {
    let old = with_layout(instance, &Layout { pgdata: directory.to_owned(), datadir: None, ..plan.old.clone() });
    reach::end_by_files(&old, &control::read(&old, deadline).ok()?, deadline).ok()?
}

/// What this node has of the new version. Its server may run.
pub fn new_data(instance: &Instance, deadline: Deadline) -> NewData {
    if data_directory::major_version(instance).is_none() {
        return NewData::Missing;
    }
    timeline_without_writes(instance, deadline).map_or(NewData::Written, NewData::Unwritten)
}

/// Refuses if the new database could not be kept aside, as with a tablespace that it has got on a mount point. Once the
/// old paths are written, neither version would start.
pub fn refuse_unmovable(new: &Instance) -> Result<(), String> {
    let home = resolve(new.data_directory());
    if !layout::is_in_use(&home) {
        return Ok(());
    }
    as_owner(new, move || obstacles::refuse_unmovable_version(&home).map_err(io::Error::other))
}

/// The new server has only been a standby on the first timeline. Its promotion skips the IDs that the old version has used.
fn timeline_without_writes(instance: &Instance, deadline: Deadline) -> Option<Timeline> {
    let control = control::read(instance, deadline).ok()?;
    let Position { timeline, end } = reach::end_by_files(instance, &control, deadline).ok()??;
    if timeline == Timeline(1) {
        return Some(timeline);
    }
    let history = timelines::lineage_of(instance, timeline).ok()?;
    let begin = history.last().begin;
    if history.stretches().iter().any(|it| it.timeline != Timeline(1) && it.begin != begin) {
        return None;
    }
    // After a switch the WAL ends where a segment begins, which has no file yet.
    let last_byte = Lsn(end.0.saturating_sub(1)).max(begin);
    let waldump = timelines::waldump(instance, timeline, (begin, last_byte), control.segment_size).ok()?;
    let statistics = waldump.args(["--stats=record", "-e", &end.to_string()]).run(deadline).ok()?;
    let mut kinds = statistics.lines().filter_map(|line| line.split_whitespace().next()?.split_once('/'));
    (!kinds.any(|(manager, record)| changes_rows(manager, record))).then_some(timeline)
}

/// By the names of `pg_waldump`. A commit alone proves nothing: the agent commits a logical message to flush the WAL.
fn changes_rows(manager: &str, record: &str) -> bool {
    match manager {
        "XLOG" | "Standby" | "Transaction" | "LogicalMessage" => false,
        // A query prunes pages.
        "Heap2" => !(record.starts_with("PRUNE") || record == "CLEAN"),
        _ => true,
    }
}

/// For a start with the old paths. `is_rolled_back` tells by a plan's ID whether they are meant. Each step can be repeated.
pub fn before_start(
    instance: &Instance,
    is_rolled_back: impl FnOnce(u64) -> bool,
    deadline: Deadline,
) -> Result<(), String> {
    let Some(mut upgrade) = Upgrade::from_directory(instance.data_directory())? else { return Ok(()) };
    if upgrade.phase.allows_old_server() || (upgrade.phase != Phase::PuttingBack && !is_rolled_back(upgrade.plan.id)) {
        return Ok(());
    }
    log::info!("the upgrade to PostgreSQL {} was rolled back", upgrade.plan.new.major);
    if matches!(upgrade.phase, Phase::Upgrading | Phase::Upgraded) {
        return prepare::cancel(instance, deadline).map(drop);
    }
    end_rejoin(&with_layout(instance, &upgrade.plan.new), deadline)?;
    upgrade.change(instance, put_back).map_err(|why| format!("cannot put the old data directory back: {why}"))?;
    upgrade.given_up.iter().for_each(|new| log::info!("the new data directory is kept as {}", new.kept.display()));
    Ok(())
}

/// A clone of the new version may be unfinished.
fn end_rejoin(new: &Instance, deadline: Deadline) -> Result<(), String> {
    if processes::is_running(new) {
        return Err(format!("a server of the new version runs in {}; stop it", new.data_directory().display()));
    }
    supervisor::end_worker(new, deadline).map_err(|failure| failure.to_string())?;
    let Some(marker) = Marker::read(new.data_directory()).map_err(|error| error.to_string())? else { return Ok(()) };
    let removed =
        supervisor::remove_copies(new, &marker, deadline).and_then(|()| supervisor::finish_rejoin(new, deadline));
    removed.map_err(|error| format!("cannot remove the new version's unfinished clone: {error}"))
}

fn put_back(upgrade: &mut Upgrade) -> io::Result<()> {
    let (home, new) = (upgrade.home.clone(), upgrade.plan.new.data().to_owned());
    if upgrade.phase == Phase::SetAside {
        if layout::is_in_use(&new) {
            let (major, kept) = (upgrade.plan.new.major, kept::new_name(&home, Timeline(1), Lsn(0)));
            let outside = outside::find(&new).map_err(io::Error::other)?;
            upgrade.given_up = Some(Aside { major, home: resolve(&new), outside, kept });
        }
        upgrade.phase = Phase::PuttingBack;
        upgrade.save()?;
    }
    give_up_new(upgrade)?;

    if let Some(kept) = upgrade.kept.clone().filter(|kept| is_whole(kept)) {
        rename(&kept, &home)?;
    }
    let has_old_data = is_there(&home.join("PG_VERSION"));
    if has_old_data {
        reattach(upgrade)?;
    }
    move_kept_directories(&new, &home)?;
    if has_old_data { upgrade.forget() } else { leave_empty(upgrade) }
}

/// Keeps the new database with its configuration, and removes the rest, which would be in the way of the next upgrade.
fn give_up_new(upgrade: &mut Upgrade) -> io::Result<()> {
    match upgrade.given_up.as_ref() {
        Some(new) if !is_there(&new.kept) => {
            if let Some(from) = upgrade.plan.new.configuration() {
                let mut all: Vec<_> = tree::walk(&from, tree::Follow::Data).into_iter().map(|(name, _)| name).collect();
                all.retain(|name| !own_files::is_unreadable(&from.join(name)));
                own_files::bring(&all, &from, &new.home.join("config")).map_err(io::Error::other)?;
            }
            let description = format!(
                "{}\n{} --rollback\nThe data directory of PostgreSQL {}, with whatever that version has written.",
                kept::ON_REQUEST,
                kept::OF_UPGRADE,
                new.major
            );
            keep(new, &upgrade.home, &description)?;
        }
        Some(_) => {}
        None => drop(fs::remove_dir(upgrade.plan.new.data())),
    }
    upgrade.remove_new()
}

/// Gives the old data directory, which is in its place, its WAL and tablespaces back.
fn reattach(upgrade: &Upgrade) -> io::Result<()> {
    let home = &upgrade.home;
    let suffix = upgrade.kept.as_deref().and_then(|kept| kept::suffix(upgrade.plan.new.data(), kept));
    for outside in &upgrade.outside.0 {
        match suffix.as_ref().map(|suffix| beside(&outside.place, suffix)).filter(|aside| is_there(aside)) {
            Some(aside) if outside.tablespace().is_some() => {
                // The new version may have dropped the tablespace, and somebody its empty directory.
                make_place(&outside.place)?;
                for directory in entries(&aside) {
                    rename(&directory, &outside.place.join(directory.file_name().unwrap_or_default()))?;
                }
                fs::remove_dir(&aside).map_err(at(&aside))?;
            }
            Some(aside) => rename(&aside, &outside.place)?,
            None => {}
        }
        outside::lead(home, &outside.link, &outside.place).map_err(at(&outside.link))?;
    }
    // A new version that has never been started has left its own directories in them.
    for (_, directory) in in_tablespaces(&upgrade.outside, upgrade.plan.new.major) {
        tree::remove(&directory).and_then(|()| sync_parent(&directory)).map_err(at(&directory))?;
    }
    if kept::is_list(&home.join(kept::LIST)) {
        remove_file(&home.join(kept::LIST))?;
    }
    kept::restore_own_list(home)?;
    sync_directory(home)?;
    prepare::unseal(home)
}

/// Prepares the old places for a clone, which gets the own files of the linked directory.
fn leave_empty(upgrade: &mut Upgrade) -> io::Result<()> {
    let home = upgrade.home.clone();
    for place in upgrade.outside.0.iter().map(|outside| &outside.place).chain([&home]) {
        make_place(place)?;
    }
    let suffix = upgrade.kept.as_deref().and_then(|kept| kept::suffix(upgrade.plan.new.data(), kept));
    if let Some(linked) = suffix.map(|suffix| beside(&home, &suffix)).filter(|linked| is_there(linked)) {
        fs::set_permissions(&home, fs::metadata(&linked)?.permissions()).map_err(at(&home))?;
        let mut own = own_files::list(&linked).map_err(io::Error::other)?;
        own.retain(|name| name != Path::new(EXTENSIONS) && !own_files::is_unreadable(&linked.join(name)));
        upgrade.make(&upgrade.work(), &home)?;
        own_files::bring(&own, &linked, &upgrade.own_files()).map_err(io::Error::other)?;
        sync_filesystem_of(&upgrade.work())?;
    }
    upgrade.phase = Phase::Emptied;
    upgrade.save()?;
    upgrade.withdraw()
}

fn make_place(place: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(place).and_then(|()| sync_parent(place)).map_err(at(place))
}
