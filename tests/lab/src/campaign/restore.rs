//! A campaign with an archive begins with a base backup, and ends with a restore of that to the end of the archive.

use std::fs;
use std::time::Duration;

use crate::error::{Doing, Result, unexpected};
use crate::harness::{Lab, full_strength};
use crate::profile::Layout;
use crate::{paths, wait};

const BACKUP: &str = "/var/lib/archive/backup";
/// With more files than these the restore is made early, and a new backup lets the old ones go.
const ARCHIVED_FILES: usize = 400;
/// After a failure the archiver waits for a minute.
const LIMIT: Duration = Duration::from_secs(180);
const ROWS: &str = "select count(*), sum(hashtext(rows::text)) from lab.rows as rows";
const WAITING: &str = "select count(*) from pg_ls_archive_statusdir() where name ~ '[.](ready|refused)$'";

/// Takes the backup, and removes the segments that it does not need.
pub(super) fn back_up(lab: &Lab) -> Result<()> {
    let (primary, space) = (lab.primary()?, lab.plan.volume().join("space"));
    let older = segments()?;
    let line = format!(
        "cd /; rm -rf {BACKUP} {BACKUP}-space; runuser -u postgres -- {}/pg_basebackup --checkpoint=fast --no-sync \
         --tablespace-mapping={}={BACKUP}-space -D {BACKUP}",
        lab.plan.bindir().display(),
        space.display()
    );
    let taken = lab.try_run(&primary, &["sh", "-ec", &line], LIMIT)?;
    if taken.code != 0 {
        return unexpected(format!("the base backup has failed: {}", taken.stderr));
    }
    // A delayed standby, or one that a slip has left behind, may still fetch the newest.
    for name in older.iter().rev().skip(40) {
        fs::remove_file(paths::archive().join(name)).doing(|| format!("remove {name} from the archive"))?;
    }
    Ok(())
}

pub(super) fn is_archive_large() -> Result<bool> {
    Ok(segments()?.len() > ARCHIVED_FILES)
}

/// The archive's segments, in the order of their positions.
fn segments() -> Result<Vec<String>> {
    let entries = fs::read_dir(paths::archive()).doing(|| "read the archive".to_owned())?;
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(|name| name.len() == 24).collect();
    names.sort_by(|one, other| one[8..].cmp(&other[8..]));
    Ok(names)
}

/// Restores the backup on a standby's node, and starts the cluster again with its own data. Returns what is wrong if the
/// restore lacks rows of the primary.
pub(super) fn try_backup(lab: &Lab) -> Result<Option<String>> {
    let (primary, here) = (lab.primary()?, lab.a_standby()?);
    let expected = lab.sql(&primary, ROWS)?;
    lab.sql(&primary, "select pg_switch_wal()")?;
    if wait::until_true("the archiver", LIMIT, || Ok(lab.sql(&primary, WAITING)? == "0")).is_err() {
        return Ok(Some(format!("the archiver of {primary} is blocked")));
    }
    let mut fetch = format!("cp -a {BACKUP}/. %p");
    if lab.plan.profile.layout == Layout::Linked {
        let space = lab.plan.volume().join("space/%s").display().to_string();
        fetch += &format!(" && cp -aT {BACKUP}-space {space} && ln -sfn {space} %p/pg_tblspc/*");
    }
    let restore = ["pgbaton", "-r", "pgsql", "restore", "--yes"];
    let restored = lab.try_run(&here, &[&restore[..], &["--latest", "--command", &fetch]].concat(), 3 * LIMIT)?;
    if restored.code != 0 {
        return Ok(Some(format!("restore --latest fails on {here}: {}", restored.stderr)));
    }
    let found = lab.sql(&here, ROWS)?;
    if found != expected {
        return Ok(Some(format!("restore --latest on {here} has the rows {found}, and the primary had {expected}")));
    }
    println!("restore --latest has all rows: {found}");
    lab.try_run(&here, &[&restore[..], &["--cancel"]].concat(), LIMIT)?;
    full_strength::wait_for(lab, LIMIT).map(|()| None)
}
