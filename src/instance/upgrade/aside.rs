//! What an upgrade means for the start of a server.
//!
//! The old data directory is a whole database, which a CIB from before the upgrade would promote. So the first start
//! with the new paths sets it aside, and the old paths are refused from then on.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use super::marker::{Aside, Upgrade, at, in_tablespaces, with_layout};
use crate::instance::Instance;
use crate::instance::directories::paths::is_there;
use crate::instance::directories::{kept, outside};
use crate::instance::files::data_directory;
use crate::instance::files::io::{beside, sync_directory, sync_parent};
use crate::instance::process::processes;
use crate::policy::upgrade::plan::Method;
use crate::policy::upgrade::progress::Phase;
use crate::types::{Lsn, Timeline};
use crate::types::{Reason, ReasonKind};

/// Refuses the old paths of an upgrade. With the new ones, sets the old directory aside.
pub fn before_start(instance: &Instance) -> Result<(), Reason> {
    let data = instance.data_directory();
    if let Some(mut upgrade) = Upgrade::from_directory(data)? {
        let to = upgrade.plan.new.major;
        match upgrade.phase {
            Phase::SetAside => {
                let text = format!(
                    "this database was upgraded, and the resource has the old paths again; run pgbaton upgrade --to {to}"
                );
                return Err(Reason { kind: ReasonKind::OldPaths(to), text });
            }
            Phase::Upgrading | Phase::Upgraded | Phase::PuttingBack => {
                let text = "an upgrade is unfinished here; run pgbaton upgrade --cancel on this node".to_owned();
                return Err(Reason { kind: ReasonKind::UnfinishedUpgrade, text });
            }
            Phase::Emptied if data_directory::missing(instance).is_none() => {
                upgrade.change(instance, |upgrade| upgrade.end().and_then(|()| upgrade.forget()))?;
            }
            Phase::Prepared | Phase::Stopping | Phase::Emptied => {}
        }
    }
    Ok(with_new_paths(instance)?)
}

fn with_new_paths(instance: &Instance) -> Result<(), String> {
    let Some(mut upgrade) = Upgrade::to_directory(instance.data_directory())? else { return Ok(()) };
    if upgrade.method == Method::Upgrade && !matches!(upgrade.phase, Phase::Upgraded | Phase::SetAside) {
        return Err("the resource has the paths of an upgrade that is not committed; set the old ones again".to_owned());
    }
    if matches!(upgrade.phase, Phase::PuttingBack | Phase::Emptied) {
        return Err("the resource has the paths of an upgrade that was rolled back; set the old ones again".to_owned());
    }
    if is_there(&upgrade.home) && upgrade.kept.as_deref().is_none_or(|kept| !is_there(kept)) {
        if processes::is_running(&with_layout(instance, &upgrade.plan.old)) {
            return Err(format!("a server of the old version runs in {}; stop it", upgrade.home.display()));
        }
        upgrade.change(instance, set_aside).map_err(|why| format!("cannot set the old data directory aside: {why}"))?;
        upgrade.kept.iter().for_each(|kept| log::info!("the old data directory is kept as {}", kept.display()));
    }
    // Once this server has run, the old files must not be linked again.
    if upgrade.method != Method::Upgrade && data_directory::missing(instance).is_none() {
        upgrade.change(instance, |upgrade| upgrade.end())?;
    }
    Ok(())
}

/// Whether the primary is being stopped for `pg_upgrade`, which refuses a server that was shut down as a standby.
pub fn is_stopping_for_upgrade(instance: &Instance) -> bool {
    Upgrade::from_directory(instance.data_directory()).ok().flatten().is_some_and(|it| it.phase == Phase::Stopping)
}

/// It gets a name beside the new directory, where `pgbaton kept` finds it. Each step can be repeated.
fn set_aside(upgrade: &mut Upgrade) -> io::Result<()> {
    let (home, data) = (upgrade.home.clone(), upgrade.plan.new.data().to_owned());
    if upgrade.kept.is_none() {
        upgrade.outside = outside::find(&home).map_err(io::Error::other)?;
    }
    let kept = upgrade.kept.get_or_insert_with(|| kept::new_name(&data, Timeline(upgrade.timeline), Lsn(0))).clone();
    upgrade.phase = Phase::SetAside;
    upgrade.save()?;

    let old = Aside { major: upgrade.plan.old.major, home, outside: upgrade.outside.clone(), kept };
    move_kept_directories(upgrade.plan.old.data(), &data)?;
    keep(&old, &data, &description(upgrade))
}

/// Renames a data directory and what belongs to it. Its new name begins with that of `data`. Each step can be repeated.
pub(super) fn keep(Aside { major, home, outside, kept }: &Aside, data: &Path, description: &str) -> io::Result<()> {
    let suffix = kept::suffix(data, kept).unwrap_or_default();
    // Both versions use the same tablespaces, and a rewind or clone wants them to hold nothing else.
    for (space, directory) in in_tablespaces(outside, *major) {
        let aside = beside(&space.place, &suffix);
        DirBuilder::new().recursive(true).mode(0o700).create(&aside).map_err(at(&aside))?;
        sync_parent(&aside)?;
        rename(&directory, &aside.join(directory.file_name().unwrap_or_default()))?;
    }
    for outside in &outside.0 {
        let aside = beside(&outside.place, &suffix);
        if outside.tablespace().is_none() && !is_there(&aside) {
            rename(&outside.place, &aside)?;
        }
        outside::lead(home, &outside.link, &aside).map_err(at(&outside.link))?;
    }
    kept::spare_own_list(home)?;
    kept::write_list(home, data, description)?;
    rename(home, kept)
}

/// What is kept beside a data directory that the resource no longer names would not be listed.
pub(super) fn move_kept_directories(from: &Path, to: &Path) -> io::Result<()> {
    // Behind a linked parent, each is found under both paths.
    for earlier in kept::all_kept(from).iter().filter(|earlier| !earlier.path.is_symlink() && is_there(&earlier.path)) {
        if let Some(suffix) = kept::suffix(&earlier.data, &earlier.path) {
            rename(&earlier.path, &beside(to, &suffix))?;
        }
    }
    Ok(())
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).map_err(at(from))?;
    sync_parent(to)?;
    from.parent().map_or(Ok(()), sync_directory)
}

fn description(upgrade: &Upgrade) -> String {
    format!(
        "{}\n{}\n{}\nThe data directory of PostgreSQL {}, which was {}.\n\
         If it has global/pg_control.old, it shares its files with the new database: never start it then.",
        kept::ON_REQUEST,
        kept::NO_COMMIT,
        kept::OF_UPGRADE,
        upgrade.plan.old.major,
        upgrade.home.display()
    )
}
