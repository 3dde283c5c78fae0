//! The last chapter: a failover, and then a night in which neither the fencing nor the election gets on by itself.

use super::chapter::{Chapter, LIMIT, wait_until_well};
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::scenario::Verdict;
use crate::scenario::operator::backups::assert_orders;
use crate::wait;

const PAGE: &str = include_str!("../../../../../docs/bad-night.md");
const STANDBYS: [&str; 2] = ["srv2", "srv3"];
const DEVICE: &str = "fence_srv1";

pub(super) fn live_through(lab: &Lab, client: Client) -> Verdict {
    let mut page = Chapter::open(lab, PAGE);
    fail_over(lab, &mut page)?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    lose_commits_and_the_bmc(lab)?;
    accept_the_loss(lab, &mut page)?;
    clean_up(lab, &mut page)?;
    page.close()
}

/// srv1 stays off until `status` has been read.
fn fail_over(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    wait_until_well(lab, "srv2")?;
    lab.flush_disks();
    lab.stays_off_after_fencing("srv1")?;
    lab.power_off("srv1")?;
    lab.wait_for_another_primary("srv1")?;
    // The page's transcript is found by this comment.
    let look = page.step("pgbaton status")?.followed_by("# srv1 is off");
    wait::until_true("a status with one standby in sync", LIMIT, || {
        let status = look.expect(1)?;
        let is_settled = status.matches("\n! ").count() == 2 && status.contains(" in sync");
        demand(is_settled && status.contains("1 of 2 standbys stream"), status).map(|()| true)
    })?;
    lab.boots_after_fencing("srv1")?;
    lab.power_on("srv1")?;
    lab.wait_for_full_strength()?;
    page.step("pgbaton kept")?.expect(0)?;
    page.step("switchover --to srv1")?.confirm()?;
    lab.assert_primary("srv1")
}

/// A firewall stops replication, srv1 commits an order alone, and then it loses power together with its BMC.
fn lose_commits_and_the_bmc(lab: &Lab) -> Verdict {
    wait_until_well(lab, "srv2")?;
    lab.expect_failures_of(DEVICE, "start");
    lab.expect_failures_of(DEVICE, "monitor");
    connect_the_device(lab, "nowhere-ipmi")?;
    lab.wait_until_idle()?;
    STANDBYS.iter().try_for_each(|node| lab.leak(node, "to-servers"))?;
    lab.sql_within("srv1", "insert into orders values (2)", LIMIT)?;
    lab.wait_for_sync(Rule::Alone, &["srv1"])?;
    lab.flush_disks();
    lab.power_off("srv1")?;
    STANDBYS.iter().try_for_each(|node| lab.stop_leak(node, "to-servers"))
}

fn connect_the_device(lab: &Lab, bmc: &str) -> Verdict {
    lab.run("srv2", &["crm_resource", "-r", DEVICE, "--set-parameter", "ip", "--parameter-value", bmc]).map(drop)
}

fn accept_the_loss(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    wait::until_true("a fencing that has failed", LIMIT, || {
        let issues = lab.json("srv2", "status")?["issues"].to_string();
        assert_says(&issues, &["node-unclean", "stonith_admin --confirm srv1"]).map(|()| true)
    })?;
    page.step("stonith_admin --confirm")?.run()?;

    let (explain, ask) = (page.step("pgbaton explain")?, page.step("accept-loss --dry-run")?);
    wait::until_true("a loss to accept", LIMIT, || {
        explain.expect(1)?;
        assert_says(&ask.expect(0)?, &["MAY BE LOST"]).map(|()| true)
    })?;
    assert_says(&lab.expect("srv2", "pgbaton status", &[1])?, &["[no-primary]"])?;
    page.step("pcs node standby srv1")?.run()?;
    page.step("accept-loss --reason")?.followed_by("--yes").expect(0)?;
    lab.wait_for_another_primary("srv1").map(drop)
}

/// srv1 returns after all. Its data directory is left alone until it leaves standby mode.
fn clean_up(lab: &Lab, page: &mut Chapter<'_>) -> Verdict {
    connect_the_device(lab, "srv1-ipmi")?;
    lab.power_on("srv1")?;
    lab.wait_until("the return of srv1", LIMIT, |state| state.online.len() == 3)?;
    lab.wait_until_idle()?;
    lab.expect("srv1", "pgrep -x postgres", &[1])?;
    lab.run("srv2", &["crm_resource", "--cleanup", "-r", DEVICE])?;

    page.step("pcs node unstandby srv1")?.run()?;
    wait_until_well(lab, "srv1")?;
    page.step("pgbaton doctor")?.succeeds_soon()?;
    assert_orders(lab, &lab.nodes(), 1)
}
