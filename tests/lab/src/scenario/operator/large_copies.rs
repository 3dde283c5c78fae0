//! What is there for large databases, tried on small ones: `reinit --discard`, and copies that are limited,
//! compressed or from a backup.

use std::time::Duration;

use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::scenario::setup::{CREATE, FENCE, everywhere, examples, install_packages, only, says};
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);
const RETURN_LIMIT: Duration = Duration::from_secs(300);
const FAILED: i32 = 1;
const USAGE: i32 = 64;
const REFUSED: i32 = 107;
const UNDER_WAY: i32 = 124;
/// A rate and a time left.
const PROGRESS: [&str; 2] = ["B/s,", "left"];

/// Leaves 150 MB on the volume of the working directory, unless that is the machine's own.
const LEAVE_LITTLE_ROOM: &str = "df --output=source . | grep -q ^/dev/loop &&
    fallocate -l $(($(df -m --output=avail . | tail -1) - 150))M filling";

/// The database takes more than is free.
pub(crate) fn discard_without_room(lab: &Lab) -> Verdict {
    let [primary, full, _] = &lab.cast()?;
    // A node that is short of space gives up the WAL that it keeps. These copies write none, so that cannot make room.
    lab.make_ballast(primary, 50)?;
    for copy in ["second", "third", "fourth"] {
        lab.sql(primary, &format!("create database {copy} template postgres strategy file_copy"))?;
    }
    lab.wait_until_all_caught_up()?;
    lab.expect_finding("low-space");
    lab.expect(full, &format!("cd {}/.. && {LEAVE_LITTLE_ROOM}", lab.plan.pgdata().display()), &[0])?;

    let told = lab.expect(primary, &format!("pgbaton reinit {full} --yes"), &[FAILED])?;
    assert_says(&told, &["MB are needed", &format!("reinit {full} --discard")])?;
    await_return(lab, full)?;

    assert_says(&lab.expect(primary, &format!("pgbaton reinit {full} --discard </dev/null"), &[USAGE])?, &["--yes"])?;
    assert_says(&discard(lab, full)?, &[&format!("{full} has no commit that {primary} lacks")])?;
    demand(lab.sql(full, "select count(*) from lab.ballast")? == "45000", "rows are missing")
}

/// First with a primary that cannot be copied.
pub(crate) fn discard_on_a_mount_point(lab: &Lab) -> Verdict {
    let [primary, node, _] = &lab.cast()?;
    let data = lab.plan.pgdata().display().to_string();
    let mount = format!("mount --bind {data} {data} && runuser -u postgres -- sh -c 'echo mine >{data}/notes'");
    lab.while_stopped(node, |lab| lab.expect(node, &mount, &[0]).map(drop))?;
    await_return(lab, node)?;

    let told = lab.expect(primary, &format!("pgbaton reinit {node} --yes"), &[FAILED])?;
    assert_says(&told, &["is a mount point", &format!("reinit {node} --discard")])?;
    await_return(lab, node)?;

    let (birth, closed) = (format!("stat -c '%i %w' {data}/global"), format!("{data}/lost+found"));
    let before = lab.expect(node, &birth, &[0])?;
    lab.expect(primary, &format!("mkdir -m 700 {closed}"), &[0])?;
    let told = lab.expect(primary, &format!("pgbaton reinit {node} --discard --yes"), &[FAILED])?;
    assert_says(&told, &["nothing is discarded", "lost+found"])?;
    lab.expect(primary, &format!("rmdir {closed}"), &[0])?;
    await_return(lab, node)?;
    demand(lab.expect(node, &birth, &[0])? == before, format!("{node} should still have its old data"))?;

    lab.expect(node, &format!("mkdir -m 700 {closed}"), &[0])?;
    discard(lab, node)?;
    demand(lab.expect(node, &birth, &[0])? != before, format!("{node} should have a new copy"))?;
    lab.expect(node, &format!("mountpoint -q {data} && grep -qx mine {data}/notes"), &[0]).map(drop)
}

/// Its start is refused, and its node loses power while it has no data. The clone goes on although `rejoin=none`.
pub(crate) fn discard_of_a_diverged_instance(lab: &Lab) -> Verdict {
    lab.set_parameters(&[("rejoin", "none"), ("clone_max_rate", "2MB")])?;
    lab.set_property("start-failure-is-fatal", "true")?;
    lab.wait_for_full_strength()?;
    let client = lab.writing_client()?;
    let (old, new) = lab.replace_primary(&client)?;
    lab.power_on(&old)?;
    client.stop()?;
    lab.wait_for_failure("start", &old)?;
    lab.wait_until_idle()?;
    let before = lab.kept_on(&old)?.len();

    let told = lab.expect(&new, &format!("pgbaton reinit {old} --discard --wait 1 --yes"), &[UNDER_WAY])?;
    assert_says(&told, &[&format!("{old} has WAL that {new} lacks"), "lost for good"])?;
    wait::until_true("the copy", LIMIT, || Ok(lab.is_being_copied(&old)))?;
    lab.power_off(&old)?;
    lab.assert_interrupted(&old)?;
    lab.wait_until(&format!("{old} found lost"), LIMIT, |state| !state.online.contains(&old))?;
    // Fencing would take the power again that it is about to be given.
    lab.wait_until_idle()?;
    lab.power_on(&old)?;

    lab.wait_for_full_strength_within(RETURN_LIMIT)?;
    lab.assert_primary(&new)?;
    assert_nothing_is_left(lab, &old, before)
}

/// The old instance streams again, and says so.
fn await_return(lab: &Lab, node: &str) -> Verdict {
    lab.wait_for_full_strength()?;
    lab.wait_for_words(node, "streaming")?;
    lab.wait_until_idle()
}

/// Types the command on the primary's node while a client writes, and gives back what it has said.
fn discard(lab: &Lab, node: &str) -> Result<String> {
    let (primary, before, client) = (lab.primary()?, lab.kept_on(node)?.len(), lab.writing_client()?);
    let server = lab.server_of(&primary)?;
    let told = lab.expect(&primary, &format!("pgbaton reinit {node} --discard --yes"), &[0])?;
    lab.remark(format!("\n{told}"));
    lab.wait_for_full_strength()?;
    lab.assert_undisturbed(&primary, &server, &client.stop()?)?;
    lab.assert_no_failures()?;
    assert_nothing_is_left(lab, node, before).map(|()| told)
}

fn assert_nothing_is_left(lab: &Lab, node: &str, kept_before: usize) -> Verdict {
    demand(lab.kept_on(node)?.len() == kept_before, format!("{node} should have kept nothing aside"))?;
    let data = lab.plan.pgdata().display().to_string();
    lab.expect(node, &format!("! compgen -G '{data}.own-files-*' && ! test -e {data}.rejoin.progress"), &[0]).map(drop)
}

/// An empty database is some 3 MB by gzip, so this rate makes the copy last for several monitors.
pub(crate) fn limited_and_compressed(lab: &Lab) -> Verdict {
    lab.set_parameters(&[("clone_max_rate", "96kB"), ("clone_compression", "gzip")])?;
    lab.wait_for_full_strength()?;
    let (primary, node) = (lab.primary()?, lab.a_standby()?);

    lab.expect(&primary, &format!("pgbaton reinit {node} --wait 1 --yes"), &[UNDER_WAY])?;
    wait::until_true("the rate and the time left in status", LIMIT, || {
        assert_says(&lab.type_in(&primary, "pgbaton status")?.stdout, &PROGRESS).map(|()| true)
    })?;
    let running = lab.run(&node, &["pgrep", "-a", "pg_basebackup"])?;
    assert_says(&running, &["--max-rate=96k", "--compress=server-gzip"])?;
    let told = lab.expect(&primary, &format!("pgbaton reinit {node}"), &[0])?;
    lab.remark(format!("\n{told}"));
    assert_says(&told, &PROGRESS)?;

    lab.wait_for_full_strength()?;
    lab.assert_no_failures()
}

const ARCHIVE_AND_BACK_UP: &str = r#"as_postgres="runuser -u postgres --"; cd /
    $as_postgres psql -c "alter system set archive_mode = on" \
        -c "alter system set archive_command = 'pgbackrest --stanza=main archive-push %p'" \
        -c "alter system set restore_command = 'pgbackrest --stanza=main archive-get %f %p'"
    systemctl restart postgresql@$V-main
    rm -rf /var/lib/archive/pgbackrest
    $as_postgres pgbackrest --stanza=main stanza-create
    $as_postgres pgbackrest --stanza=main --type=full backup
    $as_postgres psql -c "create table later as select 1 as n" -c "alter system set work_mem = '7MB'"
    $as_postgres psql -c "select pg_reload_conf()" -c "select pg_switch_wal()""#;

/// The page's examples: srv2 copies the primary slowly, and srv3 restores a backup.
pub(crate) fn prepare_slowly_and_from_a_backup(lab: &Lab) -> Verdict {
    let [limited, from_backup] = examples(CREATE, "Copying")?;
    install_packages(lab, "postgresql pacemaker pcs resource-agents")?;
    let settings = "[global] repo1-path=/var/lib/archive/pgbackrest start-fast=y [main]";
    everywhere(
        lab,
        &format!("set -f; printf '%s\\n' {settings} pg1-path=/var/lib/postgresql/$V/main >/etc/pgbackrest.conf"),
    )?;
    lab.record_senders()?;
    says(lab, "srv1", "pgbaton node prepare --address 192.0.2.100 --yes", 0, &[])?;
    says(lab, "srv3", from_backup, REFUSED, &["restore_command is not set"])?;
    everywhere(&only(lab, &["srv1"]), ARCHIVE_AND_BACK_UP)?;

    says(lab, "srv2", &limited.replace("50MB", "50"), USAGE, &["with its unit"])?;
    says(lab, "srv2", &limited.replace("50MB", "512kB"), 0, &PROGRESS)?;
    says(lab, "srv3", "pgbaton node prepare --from srv1 --clone-command 'touch %p/x'", FAILED, &["no PG_VERSION"])?;
    says(lab, "srv3", from_backup, 0, &["restore a backup", "srv3 is ready"])?;

    says(lab, "srv1", &format!("pgbaton create srv1 srv2 srv3 --yes {FENCE}"), 0, &[])?;
    lab.wait_for_full_strength()?;
    let origin =
        "select pg_read_file('backup_label.old'), current_setting('work_mem'), 'rows: ' || count(*) from later";
    assert_says(&lab.sql("srv2", origin)?, &["LABEL: pgbaton copy", "7MB", "rows: 1"])?;
    assert_says(&lab.sql("srv3", origin)?, &["pgBackRest", "7MB", "rows: 1"])?;
    lab.assert_no_failures()
}
