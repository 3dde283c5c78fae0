//! The primary is lost for good while its archiver lags, and a backup from before still restores every row.

use std::time::Duration;

use super::backups::{back_up, confirmed, example, set_up};
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::sites::{demand, eventually};
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::{assert_all_was_read, packages};
use crate::{package, wait};

const LIMIT: Duration = Duration::from_secs(120);
const PLAIN: &str = "/var/lib/archive/plain";
const WAITING: &str = "select (select count(*) from pg_ls_archive_statusdir() where name ~ '[.]ready$') \
    + (select count(*) from pg_ls_dir('pg_wal/unarchived', true, false))";

pub(crate) fn with_pgbackrest(lab: &Lab) -> Verdict {
    set_up(lab)?;
    use_commands(lab, "pgbackrest --stanza=main archive-push %p", "pgbackrest --stanza=main archive-get %f %p")?;
    back_up(lab)?;
    lose_primary_and_restore(lab, example("--latest")?)
}

/// The command of PostgreSQL's manual, which refuses a file that is there already.
pub(crate) fn with_cp(lab: &Lab) -> Verdict {
    use_cp(lab)?;
    lab.use_sync(Rule::Any(1), &[("sync", "on"), ("rejoin", "clone")])?;
    let backup = format!("cd /; runuser -u postgres -- pg_basebackup --checkpoint=fast -D {PLAIN}/backup");
    lab.expect(&lab.primary()?, &backup, &[0])?;

    // After a planned move the successor knows all that is archived.
    let next = lab.a_standby()?;
    lab.switch_over_to(&next)?;
    lab.wait_for_full_strength()?;
    complete_segment(lab, &next)?;
    await_archiver(lab, &next)?;
    let failures = lab.sql(&next, "select failed_count from pg_stat_archiver")?;
    demand(failures == "0", format!("the archiver has failed {failures} times after a switchover"))?;
    lose_primary_and_restore(lab, &format!("{} --command 'cp -a {PLAIN}/backup/. %p'", example("--latest")?))
}

/// The archive is away during a switchover and the upgrade that follows, and again around the downgrade.
pub(crate) fn across_an_upgrade(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    use_cp(lab)?;
    let install = |deb| lab.nodes().iter().try_for_each(|node| package::install(node, deb));

    build_backlog(lab)?;
    switch_over(lab)?;
    build_backlog(lab)?;
    install(current)?;
    end_backlog(lab)?;

    build_backlog(lab)?;
    switch_over(lab)?;
    // The manual has a downgrade wait for the files that are set aside, but not for the primary's own.
    end_backlog(lab)?;
    build_backlog(lab)?;
    install(released)?;
    end_backlog(lab)?;
    lab.nodes().iter().try_for_each(|node| assert_all_was_read(lab, node))?;
    lab.assert_no_failures()
}

fn switch_over(lab: &Lab) -> Verdict {
    lab.switch_over_to(&lab.a_standby()?)?;
    lab.wait_for_full_strength()
}

fn build_backlog(lab: &Lab) -> Verdict {
    lab.nodes().iter().try_for_each(|node| lab.run(node, &["touch", "/run/lags"]).map(drop))?;
    let primary = lab.primary()?;
    (0..3).try_for_each(|_| complete_segment(lab, &primary).map(drop))?;
    demand(lab.unarchived_files()?.len() >= 3, "there is no backlog".to_owned())
}

fn end_backlog(lab: &Lab) -> Verdict {
    lab.nodes().iter().try_for_each(|node| lab.run(node, &["rm", "/run/lags"]).map(drop))?;
    complete_segment(lab, &lab.primary()?)?;
    wait::until_true("an archive that has every file", 2 * LIMIT, || Ok(lab.unarchived_files()?.is_empty()))?;
    lab.assert_rules_of_the_archive()
}

fn use_cp(lab: &Lab) -> Verdict {
    lab.run(&lab.primary()?, &["sh", "-ec", &format!("rm -rf {PLAIN}; install -d -o postgres {PLAIN}")])?;
    lab.record_senders()?;
    use_commands(
        lab,
        &format!("recorded %p \"test ! -f {PLAIN}/%f && cp %p {PLAIN}/%f\""),
        &format!("cp {PLAIN}/%f %p"),
    )
}

fn use_commands(lab: &Lab, archive: &str, restore: &str) -> Verdict {
    let line = format!(
        "set -e; pgbaton settings set --yes archive_mode=on archive_command='test ! -e /run/lags && {archive}' \
         restore_command='{restore}' >/dev/null; pgbaton restart --pending --yes"
    );
    lab.expect(&lab.primary()?, &line, &[0])?;
    lab.wait_for_full_strength()
}

fn complete_segment(lab: &Lab, primary: &str) -> Result<String> {
    lab.sql(primary, "insert into lab.rows values (0, 0)")?;
    lab.sql(primary, "select pg_walfile_name(pg_switch_wal())")
}

fn await_archiver(lab: &Lab, primary: &str) -> Verdict {
    wait::until_true("the archiver", LIMIT, || Ok(lab.sql(primary, WAITING)? == "0"))
}

fn lose_primary_and_restore(lab: &Lab, restore: &str) -> Verdict {
    let [old, one, other] = lab.cast()?;
    lab.wait_for_sync(Rule::Any(1), &lab.nodes())?;
    let client = lab.writing_client()?;
    let knows = format!("test -s {}/pg_wal/archive_status/pgbaton-archived", lab.plan.pgdata().display());
    for node in [&one, &other] {
        eventually("the standby's copy of what is archived", || lab.run(node, &["sh", "-c", &knows]))?;
    }
    // The standbys' restartpoints would remove the first of the late segments.
    complete_segment(lab, &old)?;
    await_archiver(lab, &old)?;
    lab.run(&old, &["touch", "/run/lags"])?;
    for _ in 0..3 {
        for _ in 0..6 {
            complete_segment(lab, &old)?;
        }
        lab.sql(&old, "checkpoint")?;
        std::thread::sleep(Duration::from_secs(4));
        for node in [&one, &other] {
            lab.sql(node, "checkpoint")?;
        }
    }
    lab.stays_off_after_fencing(&old)?;
    lab.power_off(&old)?;
    let new = lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    let report = client.stop()?;
    report.assert_nothing_lost()?;
    let rows = lab.rows_of_client(&new, report.client)?;
    complete_segment(lab, &new)?;
    await_archiver(lab, &new)?;

    // This node's own WAL cannot stand in for the archive.
    let here = if new == one { &other } else { &one };
    lab.expect(here, "pcs resource disable pgsql-clone --wait=120", &[0])?;
    lab.empty_data_directory(here)?;
    confirmed(lab, here, restore, 0)?;
    let restored = lab.rows_of_client(here, report.client)?;
    demand(restored == rows, format!("the restore has {} of the client's {} rows", restored.len(), rows.len()))?;
    lab.remark(format!("{} rows restored", rows.len()));
    confirmed(lab, here, example("--cancel")?, 0)?;
    lab.expect(here, "pcs resource enable pgsql-clone", &[0])?;

    // With one node lost and another emptied, the record of synchronous commits lets nobody be promoted.
    lab.boots_after_fencing(&old)?;
    lab.power_on(&old)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    let primary = lab.primary()?;
    let aside = format!("{}/pg_wal/unarchived", lab.plan.pgdata().display());
    wait::until_true("the former primary has nothing left to archive", LIMIT, || {
        Ok(lab.run(&old, &["test", "!", "-e", &aside]).is_ok())
    })?;
    complete_segment(lab, &primary)?;
    await_archiver(lab, &primary)
}
