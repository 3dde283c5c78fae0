//! A campaign with an archive begins with a base backup, and its rounds with a backlog. It ends with a restore of that backup
//! to the end of each repository.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::error::{Doing, Result, unexpected};
use crate::harness::{Lab, full_strength};
use crate::profile::{LAGS, Layout, ONLY_SECOND, Repository, SECOND};
use crate::{paths, wait};

const BACKUP: &str = "/var/lib/archive/backup";
/// With more files than these the restore is made early, and a new backup lets the old ones go.
const ARCHIVED_FILES: usize = 400;
/// After a failure the archiver waits for a minute.
const LIMIT: Duration = Duration::from_secs(180);
const ROWS: &str = "select count(*), sum(hashtext(rows::text)) from lab.rows as rows";
const PGBACKREST: &str = "runuser -u postgres -- pgbackrest --stanza=main";
const BACKLOG: usize = 8;
/// Longer than the faults of a round take to begin. `status` would rightly warn of an archive that fails for a minute.
const LAG: Duration = Duration::from_secs(15);

/// The archive lags until this is dropped, or for [`LAG`].
#[derive(Debug)]
pub(super) struct Backlog(Option<(Sender<()>, JoinHandle<()>)>);

impl Backlog {
    /// Makes the archive lag, if there is one, and has the primary complete some segments.
    pub(super) fn make(lab: &Lab) -> Result<Self> {
        if lab.plan.profile.archive_mode().is_none() {
            return Ok(Self(None));
        }
        let (flag, (end, ended)) = (paths::archive().join(LAGS), mpsc::channel());
        fs::write(&flag, "").doing(|| "make the archive lag".to_owned())?;
        let take_back = thread::spawn(move || {
            let _ = ended.recv_timeout(LAG);
            let _ = fs::remove_file(flag);
        });
        let backlog = Self(Some((end, take_back)));
        let one = "select pg_logical_emit_message(false, 'lab', ''), pg_switch_wal();";
        lab.sql(&lab.primary()?, &one.repeat(BACKLOG))?;
        Ok(backlog)
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        if let Some((end, take_back)) = self.0.take() {
            drop(end);
            let _ = take_back.join();
        }
    }
}

/// Takes the backup, and removes the segments that it does not need.
pub(super) fn back_up(lab: &Lab) -> Result<()> {
    let (primary, space) = (lab.primary()?, lab.plan.volume().join("space"));
    if lab.plan.profile.repository.is_pgbackrest() {
        lab.expect(&primary, &format!("{PGBACKREST} stanza-create"), &[0])?;
        // The archiver has failed until now, and would pause for a minute.
        lab.sql(&primary, "select pg_switch_wal()")?;
    }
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
        let _ = fs::remove_file(paths::archive().join(SECOND).join(name));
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

/// Does what `status` advises for a file that a lost primary has left half written.
pub(super) fn move_parts_away(lab: &Lab) -> Result<()> {
    if lab.plan.profile.repository != Repository::Compressing {
        return Ok(());
    }
    let status = lab.type_in(&lab.primary()?, "pgbaton --json --resource pgsql status")?;
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap_or_default();
    let issues = status["issues"].as_array().into_iter().flatten().filter(|issue| issue["id"] == "archive-gap");
    for message in
        issues.filter_map(|issue| issue["message"].as_str()).filter(|message| message.contains("move it out"))
    {
        let Some(name) = message.split(' ').find(|word| word.starts_with("0000")) else { continue };
        if fs::remove_file(paths::archive().join(format!("{name}.gz"))).is_ok() {
            println!("status has named {name}, which is now moved out of the archive");
        }
    }
    Ok(())
}

/// Returns what is wrong with the archive.
pub(super) fn try_backup(lab: &Lab) -> Result<Option<String>> {
    let primary = lab.primary()?;
    let expected = lab.sql(&primary, ROWS)?;
    lab.sql(&primary, "select pg_switch_wal()")?;
    let is_drained = || move_parts_away(lab).and_then(|()| Ok(lab.unarchived_files()?.is_empty()));
    if wait::until_true("the archiver", LIMIT, is_drained).is_err() {
        return Ok(Some(format!("these files do not get into the archive: {:?}", lab.unarchived_files()?)));
    }
    if let Err(broken) = lab.assert_rules_of_the_archive() {
        return Ok(Some(broken.to_string()));
    }
    let repository = lab.plan.profile.repository;
    if repository.is_pgbackrest() {
        let verify = format!("{PGBACKREST} --output=text --verbose verify");
        let said = lab.try_run(&primary, &["sh", "-c", &verify], LIMIT)?;
        if said.code != 0 || !said.stdout.contains("status: ok") {
            return Ok(Some(format!("pgbackrest verify says: {} {}", said.stdout, said.stderr)));
        }
        println!("pgbackrest verify: {}", said.stdout.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    let found = try_restore(lab, &expected)?;
    if found.is_some() || repository != Repository::Two {
        return Ok(found);
    }
    try_second_repository(lab, &expected, &paths::archive().join(ONLY_SECOND))
}

fn try_second_repository(lab: &Lab, expected: &str, flag: &Path) -> Result<Option<String>> {
    fs::write(flag, "").doing(|| "choose the second repository".to_owned())?;
    let found = try_restore(lab, expected);
    fs::remove_file(flag).doing(|| "choose the first repository".to_owned())?;
    Ok(found?.map(|text| format!("from the second repository, {text}")))
}

/// Restores the backup on a standby's node, and starts the cluster again with its own data. Returns what is wrong if the
/// restore lacks rows of the primary.
fn try_restore(lab: &Lab, expected: &str) -> Result<Option<String>> {
    let here = lab.a_standby()?;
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
