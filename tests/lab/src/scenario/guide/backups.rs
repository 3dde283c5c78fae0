//! The chapter on backups: from pgBackRest's package to a point-in-time recovery.

use super::chapter::{Chapter, wait_until_well};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::scenario::operator::backups::{PAGE, TIME, assert_orders, expect_restarts_of_standbys};

/// The nodes have no cron. This runs the job of a working day as cron would.
const CRON: &str = "tail -1 /etc/cron.d/pgbackrest | cut -d' ' -f7- | env -i /bin/sh >&2";

pub(super) fn back_up_and_restore(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, PAGE);
    back_up(lab, &mut page)?;
    rebuild_a_standby(lab, &mut page)?;
    restore(lab, &mut page)?;
    page.close()
}

/// Nothing comes between the restart and the first backup: no checkpoint, no switchover and no wait.
fn back_up(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    wait_until_well(lab, "srv1")?;
    for words in ["install -y pgbackrest", "stanza-create", "archive_mode=on", "--type=full backup"] {
        page.step(words)?.run()?;
    }
    lab.assert_primary("srv1")?;
    page.step("pgbaton doctor")?.succeeds_soon()?;

    page.step("/etc/cron.d")?.run()?;
    lab.nodes().iter().try_for_each(|node| lab.expect(node, CRON, &[0]).map(drop))?;
    let backups = lab.run("srv2", &["runuser", "-u", "postgres", "--", "pgbackrest", "info"])?;
    assert_says(&backups, &["full backup:", "diff backup:"])
}

fn rebuild_a_standby(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    page.step("clone_command=")?.run()?;
    lab.wait_until_idle()?;
    page.step("pgbaton reinit srv3")?.confirm()?;
    assert_says(&lab.sql("srv3", "select pg_read_file('backup_label.old')")?, &["pgBackRest"])
}

fn restore(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    wait_until_well(lab, "srv1")?;
    let printed = page.step("drop table orders")?.expect(0)?;
    page.step("restore --time")?.with(TIME, printed.lines().next().unwrap_or_default()).confirm()?;
    assert_says(&page.step("count(*)")?.expect(0)?, &[" 1 (1 row)"])?;

    expect_restarts_of_standbys(lab, "srv1");
    page.step("restore --accept")?.followed_by("--yes").expect(0)?;
    page.step("pgbackrest-backup.sh")?.run()?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv1")?;
    assert_orders(lab, &lab.nodes(), 1)
}
