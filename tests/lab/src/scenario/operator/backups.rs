//! `docs/backups.md`, typed as it stands, with pgBackRest.

use std::time::Duration;

use super::monitoring::configure_pgbackrest;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;

pub(in crate::scenario) const PAGE: &str = include_str!("../../../../../docs/backups.md");
const LIMIT: Duration = Duration::from_secs(120);
const REFUSED: i32 = 107;
pub(in crate::scenario) const TIME: &str = "2026-03-14 09:25:00+01";

/// The page's first example with these words.
pub(in crate::scenario) fn example(words: &str) -> Result<&'static str> {
    let blocks = PAGE.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let found = blocks
        .filter(|(language, _)| *language != "console")
        .map(|(_, text)| text.trim())
        .find(|text| text.contains(words));
    found.map_or_else(|| unexpected(format!("the page has no example with '{words}'")), Ok)
}

pub(in crate::scenario) fn confirmed(lab: &Lab, node: &str, line: &str, code: i32) -> Result<String> {
    lab.expect(node, &format!("{line} --yes"), &[code])
}

pub(in crate::scenario) fn set_up(lab: &Lab) -> Verdict {
    configure_pgbackrest(lab)?;
    lab.expect(&lab.primary()?, &format!("set -e\n{}", example("archive-push")?), &[0])?;
    lab.wait_for_full_strength()?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.expect(&lab.primary()?, example("clone_command=")?, &[0])?;
    lab.wait_until_idle()
}

pub(in crate::scenario) fn back_up(lab: &Lab) -> Verdict {
    // As the page advises after a promotion.
    lab.sql(&lab.primary()?, "checkpoint")?;
    // pgBackRest compares times in whole seconds. Its warnings go to stdout, and do not keep to 100 columns.
    lab.expect(&lab.primary()?, &format!("{} >&2 && sleep 1", example("--type=full")?), &[0]).map(drop)
}

pub(in crate::scenario) fn assert_orders(lab: &Lab, nodes: &[String], count: u32) -> Verdict {
    let check =
        |node: &String| assert_says(&lab.expect(node, example("count(*)")?, &[0])?, &[&format!(" {count} (1 row)")]);
    nodes.iter().try_for_each(check)
}

/// With a tablespace, with a repository that has lost its backups, and into empty directories.
pub(crate) fn standby_from_a_backup(lab: &Lab) -> Verdict {
    const SPACE: &str = "/var/lib/postgresql/fast";
    set_up(lab)?;
    let [primary, first, second] = lab.cast()?;
    for node in lab.nodes() {
        lab.run(&node, &["install", "-d", "-m", "700", "-o", "postgres", SPACE])?;
    }
    lab.sql(&primary, &format!("create tablespace fast location '{SPACE}'"))?;
    lab.sql(&primary, "create table orders tablespace fast as select 1 as n")?;
    let mapped = example("clone_command=")?.replace(" restore", &format!(" --tablespace-map=fast={SPACE}/%s restore"));
    lab.expect(&primary, &mapped, &[0])?;
    lab.wait_until_idle()?;
    back_up(lab)?;
    lab.sql(&primary, "insert into orders values (2)")?;
    for (node, label) in [(&first, "pgBackRest"), (&second, "LABEL: pgbaton copy")] {
        confirmed(lab, node, &example("reinit")?.replace("srv3", node), 0)?;
        assert_says(&lab.sql(node, "select pg_read_file('backup_label.old')")?, &[label])?;
        lab.wait_for_sync(Rule::Any(1), &lab.nodes())?;
        lab.run(node, &["sh", "-c", "rm -rf /var/lib/archive/pgbackrest/backup/main/*F"])?;
    }
    assert_says(&lab.syslog(&second)?, &["using pg_basebackup instead"])?;
    lab.switch_over_to(&first)?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 2)?;

    // All data is lost: an empty node is restored, and the others are cloned.
    lab.sql(&first, "alter system set work_mem = '7MB'")?;
    back_up(lab)?;
    lab.sql(&first, "select pg_create_restore_point('before_release')")?;
    lab.expect(&first, "pcs resource disable pgsql-clone --wait=120", &[0])?;
    for node in lab.nodes() {
        lab.run(&node, &["find", &lab.plan.pgdata().display().to_string(), SPACE, "-mindepth", "1", "-delete"])?;
    }
    confirmed(lab, &second, example("--name")?, 0)?;
    assert_says(&confirmed(lab, &second, example("--accept")?, 0)?, &["pcs resource enable"])?;
    lab.expect(&first, "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    assert_says(
        &lab.sql(&first, "select pg_read_file('backup_label.old'), current_setting('work_mem')")?,
        &["pgBackRest", "7MB"],
    )?;
    assert_orders(lab, &lab.nodes(), 2)
}

/// Drop a table, restore on a standby while a node is away, fail over, take a backup, and restore again.
pub(crate) fn restore_twice(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let [primary, here, away] = lab.cast()?;
    lab.sql(&primary, "create table orders as select 1 as n")?;
    back_up(lab)?;
    lab.sql(&primary, "insert into orders values (2)")?;
    let time = lab.sql(&primary, "select now()")?;
    lab.sql(&primary, "drop table orders")?;
    // The target is then on an earlier timeline than the cluster.
    lab.switch_over_to(&away)?;
    lab.wait_for_full_strength()?;
    lab.sql(&away, "create table orders as select generate_series(1, 9) as n")?;
    lab.stays_off_after_fencing(&away)?;
    lab.power_off(&away)?;
    lab.wait_for_another_primary(&away)?;

    confirmed(lab, &here, &example("--time")?.replace(TIME, time.trim()), 0)?;
    assert_orders(lab, std::slice::from_ref(&here), 2)?;
    accept(lab, &here)?;
    lab.boots_after_fencing(&away)?;
    lab.power_on(&away)?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 2)?;

    lab.wait_for_sync(Rule::Any(1), &lab.nodes())?;
    // It may be back before there is a primary. With an archive it then keeps to its timeline until there is one.
    lab.expect_restart(&here);
    lab.power_off(&here)?;
    let next = lab.wait_for_another_primary(&here)?;
    lab.wait_for_full_strength()?;
    back_up(lab)?;
    for sql in
        ["insert into orders values (3)", "select pg_create_restore_point('before_release')", "drop table orders"]
    {
        lab.sql(&next, sql)?;
    }
    confirmed(lab, &next, example("--name")?, 0)?;
    accept(lab, &next)?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 3)
}

/// When a restore on that node is accepted, the others may start before there is a primary. Each is then confined to its
/// timeline, and restarted to follow.
pub(in crate::scenario) fn expect_restarts_of_standbys(lab: &Lab, node: &str) {
    lab.nodes().iter().filter(|other| *other != node).for_each(|other| lab.expect_restart(other));
}

pub(in crate::scenario) fn accept(lab: &Lab, node: &str) -> Verdict {
    expect_restarts_of_standbys(lab, node);
    assert_says(&lab.expect(node, "pgbaton restore --accept --dry-run", &[0])?, &["crm_attribute"])?;
    assert_says(&confirmed(lab, node, example("--accept")?, 0)?, &[&format!("{node} is the primary")])
}

/// The backup command cannot reach root's terminal, and yet Ctrl-C reaches the command.
pub(crate) fn restore_at_a_terminal(lab: &Lab) -> Verdict {
    const TYPED: &str = r#"
        export FETCH='touch %p/part; exec >/tmp/told; trap "echo interrupted; exit 1" INT
            (: </dev/tty) 2>/dev/null || echo no controlling terminal
            ls -l /proc/$$/fd | grep -q /dev/pts || echo no descriptor
            sleep 200'
        { until cibadmin -Q | grep -q pgbaton-restore-on; do sleep 0.2; done; printf '\003'; sleep 3; } |
            script -qc 'exec 7<&0; exec pgbaton restore --name x --command "$FETCH" --yes' /dev/null
        pgrep -fx 'sleep 200' || echo no process is left
        cat /tmp/told"#;
    set_up(lab)?;
    let here = lab.primary()?;
    let said = lab.type_in(&here, TYPED)?.stdout;
    assert_says(&said, &["no process is left no controlling terminal no descriptor interrupted", "restore --cancel"])?;
    assert_says(&confirmed(lab, &here, example("--cancel")?, 0)?, &["is the primary"])?;
    lab.wait_for_full_strength().map(drop)
}

/// Bad input, an interruption, a backup that is too new and a power loss; the old data outlasts them all.
pub(crate) fn restore_called_off(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let [here, other, _] = lab.cast()?;
    lab.sql(&here, "create table orders as select 1 as n")?;
    back_up(lab)?;
    let older = lab.run(&here, &["readlink", "/var/lib/archive/pgbackrest/backup/main/latest"])?;
    lab.sql(&here, "select pg_create_restore_point('before_release')")?;
    let time = lab.sql(&here, "select now(), pg_sleep(1.1)")?.replace('|', "");
    lab.sql(&here, "insert into orders values (2)")?;
    back_up(lab)?;
    lab.sql(&here, "insert into orders values (3)")?;
    let lsn = lab.sql(&here, "select pg_current_wal_lsn()")?;
    lab.sql(&here, "insert into orders values (4)")?;

    let says = |node, line: &str, code, words| assert_says(&confirmed(lab, node, line, code)?, &[words]);
    let to_time = example("--time")?.replace(TIME, time.trim());
    says(&here, "pgbaton restore --time noonish", REFUSED, "is no time")?;
    says(&here, "pgbaton restore --time '2999-01-01 00:00+00'", REFUSED, "in the future")?;
    says(&here, "pgbaton restore --lsn FF/0", REFUSED, "WAL ends at")?;
    says(&here, "pgbaton restore --name x --command 'pgbakrest %p'", REFUSED, "finds no program")?;
    says(&here, "pgbaton restore --name x --command true", REFUSED, "lacks %p")?;
    says(&here, "pgbaton restore --latest --command 'false %p'", REFUSED, "nothing was changed")?;
    says(&here, "pgbaton restore --latest --timeline 99", REFUSED, "correct --timeline")?;
    says(&here, "pgbaton restore --time '1 minute ago' --dry-run", 0, "UTC, ")?;
    says(&here, "TZ=Asia/Tokyo pgbaton restore --time '2026-03-14 09:25'", REFUSED, "has no zone")?;
    says(&here, example("--accept")?, REFUSED, "no restore waits")?;
    says(&here, &format!("{to_time} --dry-run"), 0, "pcs resource disable")?;
    assert_orders(lab, &lab.nodes(), 4)?;

    says(
        &here,
        &format!("{to_time} --command 'pgbackrest --stanza=main --pg1-path=%p restore'"),
        1,
        "newer than the target",
    )?;
    says(&here, example("--accept")?, REFUSED, "no restore waits")?;
    says(&other, &to_time, REFUSED, "a restore is unfinished")?;
    says(&other, example("--cancel")?, REFUSED, "cancel it there")?;
    assert_says(&lab.type_in(&other, "pgbaton status")?.stdout, &["a restore is unfinished"])?;
    says(&here, "timeout 8 pgbaton restore --name x --command 'touch %p/part; sleep 60'", 124, "")?;
    says(&here, &format!("pgbaton restore --lsn {}", lsn.trim()), 0, "Check the data")?;
    assert_orders(lab, std::slice::from_ref(&here), 3)?;
    let chosen = example("--set")?.replace("20260313-020000F", older.trim());
    says(&here, &to_time, 0, "Check the data")?;
    says(&here, &chosen, 0, "Check the data")?;

    lab.stays_off_after_fencing(&here)?;
    lab.power_off(&here)?;
    lab.wait_until("the fencing", LIMIT, |state| state.online.len() == 2 && state.unclean.is_empty())?;
    says(&other, example("--cancel")?, 0, "is the primary")?;
    // Its data directory is still the restored one, which must not join the cluster.
    lab.expect_failure("start", &here);
    lab.power_on(&here)?;
    lab.wait_until("the node's return", LIMIT, |state| state.online.len() == 3)?;
    lab.wait_until_idle()?;
    says(&here, example("--accept")?, REFUSED, "the cluster was started")?;
    says(&here, &chosen, 0, "Check the data")?;
    assert_orders(lab, std::slice::from_ref(&here), 1)?;
    says(&here, example("--cancel")?, 0, "is the primary")?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 4)
}
