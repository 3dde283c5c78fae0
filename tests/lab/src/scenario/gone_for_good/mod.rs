//! Machines that never return. The lab types only what `status` prints, until an ordinary client commits.

pub(super) mod administrator;
pub(super) mod drawn;
pub(super) mod outages;

use std::time::Duration;

use self::administrator::{commits, lead_out};
use super::Verdict;
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(180);

/// Both lose power, and Corosync waits for the other before it has quorum. The BMC has gone with the machine.
pub(super) fn primary_of_two_boots_alone(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let acknowledged = write_synchronously(lab)?;
    lose_with_bmc(lab, &[&standby], &[&primary])?;
    let typed = lead_out(lab, &primary, &[&standby])?;
    demand_typed(&typed, &["cancel_wait_for_all", "stonith_admin --confirm"])?;
    acknowledged.stop()?.assert_nothing_lost()
}

pub(super) fn primary_and_its_bmc(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let acknowledged = write_synchronously(lab)?;
    lose_with_bmc(lab, &[&primary], &[])?;
    let typed = lead_out(lab, &standby, &[&primary])?;
    demand_typed(&typed, &["stonith_admin --confirm"])?;
    acknowledged.stop()?.assert_nothing_lost()
}

pub(super) fn both_standbys(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    let acknowledged = write_synchronously(lab)?;
    lose_with_bmc(lab, &[&one, &other], &[])?;
    let typed = lead_out(lab, &primary, &[&one, &other])?;
    demand_typed(&typed, &["corosync-quorumtool -e"])?;
    acknowledged.stop()?.assert_nothing_lost()
}

/// First the device's client ends, which its advice cures. Then the device is gone, and at last the standby.
pub(super) fn quorum_device_and_standby(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let acknowledged = write_synchronously(lab)?;
    let await_issue = |words: &str| {
        wait::until_true(words, LIMIT, || Ok(lab.type_in(&primary, "pgbaton status --nagios")?.stdout.contains(words)))
    };
    let votes = || lab.run(&primary, &["bash", "-c", "pgbaton metrics | grep '^pgbaton_quorum_device_votes'"]);
    demand(votes()?.trim().ends_with(" 1"), "the metrics lack the device's vote")?;
    lab.run(&standby, &["pkill", "-TERM", "-x", "corosync-qdevic"])?;
    await_issue(&format!("corosync-qdevice does not run on {standby}"))?;
    demand(votes()?.trim().ends_with(" 0"), "the metrics show a vote that is missing")?;
    lab.run(&standby, &["bash", "-c", "setsid corosync-qdevice -f </dev/null >/dev/null 2>&1 &"])?;
    lab.wait_until_all_is_well(&primary)?;

    lab.power_off("witness")?;
    await_issue("the quorum device gives no vote")?;
    lose_with_bmc(lab, &[&standby], &[])?;
    let typed = lead_out(lab, &primary, &[&standby, &lab.plan.node("witness")?.address])?;
    demand_typed(&typed, &["corosync-quorumtool -v"])?;
    acknowledged.stop()?.assert_nothing_lost()
}

fn write_synchronously(lab: &Lab) -> Result<crate::harness::Client> {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let client = lab.writing_client()?;
    client.wait_for_rows(50).map(|()| client)
}

/// The `rebooted` nodes lose power at the same time, and boot.
fn lose_with_bmc(lab: &Lab, gone: &[&str], rebooted: &[&str]) -> Verdict {
    lab.declare_wreck("machines are gone for good");
    lose_bmcs(lab, gone)?;
    lab.flush_disks();
    gone.iter().chain(rebooted).try_for_each(|node| lab.power_off(node))?;
    rebooted.iter().try_for_each(|node| lab.power_on(node))?;
    let survivor = lab.nodes().into_iter().find(|node| !gone.contains(&node.as_str())).unwrap_or_default();
    wait::until_true("the outage", LIMIT, || {
        Ok(!commits(lab, &survivor)
            && lab.json(&survivor, "status").is_ok_and(|status| status["issues"][0].is_object()))
    })
}

fn lose_bmcs(lab: &Lab, nodes: &[&str]) -> Verdict {
    for node in nodes {
        let device = format!("fence_{node}");
        lab.run_somewhere(&["crm_resource", "-r", &device, "--set-parameter", "plug", "--parameter-value", "nowhere"])?;
        lab.expect_failures_of(&device, "start");
        lab.expect_failures_of(&device, "monitor");
    }
    lab.wait_until_idle()
}

fn demand_typed(typed: &[String], parts: &[&str]) -> Verdict {
    let has_all = parts.iter().all(|part| typed.iter().any(|command| command.contains(part)));
    demand(has_all, format!("the way out was {typed:?}, without {parts:?}"))
}
