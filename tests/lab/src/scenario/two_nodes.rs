//! The life of two nodes, typed from `docs/setup.md`: a stop and a start, and the growth to three.

use std::time::Duration;

use super::Verdict;
use super::fencing::create::{self, THREE, TWO, begin_to_serve, prepare};
use super::gone_for_good::administrator::lead_out;
use super::readme_from_bare_machines::type_in;
use super::setup::{FENCE, assert_is_well, examples, install_packages, only, says};
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::wait;

const PAGE: &str = include_str!("../../../../docs/setup.md");
const LIMIT: Duration = Duration::from_secs(120);
const HAS_DELAY: &str = "pcs stonith config | grep pcmk_delay_max";

pub(super) fn without_a_device(all: &Lab) -> Verdict {
    let [_, without_delay, _] = examples(PAGE, "Growing")?;
    prepare(&only(all, TWO), "pcs")?;
    says(all, "srv1", &format!("pgbaton create srv1 srv2 {FENCE}"), 0, &[])?;
    says(all, "srv1", HAS_DELAY, 0, &[])?;
    live_and_grow(all, "pcs", without_delay)?;
    says(all, "srv1", HAS_DELAY, 1, &[])
}

pub(super) fn with_a_device(all: &Lab) -> Verdict {
    let [commands] = examples(create::PAGE, "A quorum device")?;
    let [_, _, without_device] = examples(PAGE, "Growing")?;
    prepare(&only(all, TWO), "pcs corosync-qdevice")?;
    type_in(all, &commands.replace("--sbd watchdog", FENCE), "")?;
    live_and_grow(all, "pcs corosync-qdevice", without_device)
}

/// The device and the standby come back once. Then they are gone for good.
pub(super) fn device_that_is_lost(all: &Lab) -> Verdict {
    let ([commands], two) = (examples(create::PAGE, "A quorum device")?, &only(all, TWO));
    prepare(two, "pcs corosync-qdevice")?;
    type_in(all, &commands.replace("--sbd watchdog", FENCE), "")?;
    all.flush_disks();
    begin_to_serve(two)?;
    all.declare_wreck("machines are gone for good");
    let (primary, standby) = (&two.primary()?, &two.a_standby()?);
    let lose_both = || {
        two.wait_until_all_is_well(primary)?;
        all.power_off("witness")?;
        let issue = two.wait_for_issue(primary, "no-failover", &["gives no vote"])?;
        demand(issue["last_resort"]["command"] == "pcs quorum device remove", issue.to_string())?;
        all.stays_off_after_fencing(standby)?;
        all.power_off(standby)?;
        two.wait_for_issue(primary, "no-quorum", &[])?;
        lead_out(two, primary, &[standby, "witness"]).map(drop)
    };
    lose_both()?;
    all.power_on("witness")?;
    all.power_on(standby)?;
    wait::until_true("the way back to one vote each", LIMIT, || {
        let status = two.json(primary, "status")?;
        let Some(issue) = status["issues"].get(0) else { return Ok(true) };
        let command = issue["command"].as_str().filter(|_| issue["id"] == "no-failover").unwrap_or("true");
        two.type_in(issue["run_on"].as_str().unwrap_or(primary), command).map(|_| false)
    })?;
    says(two, standby, "corosync-quorumtool -s", 0, &["Expected votes: 3", "Quorum: 2"])?;

    lose_both()?;
    let (client, remove) = (two.patient_client()?, format!("pgbaton node remove {standby} --yes"));
    says(two, primary, &remove, 107, &["pcs quorum device remove --skip-offline"])?;
    says(two, primary, "pcs quorum device remove --skip-offline >&2", 0, &[])?;
    says(two, primary, &remove, 0, &[])?;
    client.wait_for_rows(50)?;
    two.assert_primary(primary)?;
    client.stop()?.assert_nothing_lost()
}

fn live_and_grow(all: &Lab, packages: &str, last_step: &str) -> Verdict {
    let ([restart], [add, _, _]) = (examples(PAGE, "Stopping and starting")?, examples(PAGE, "Growing")?);
    let (two, three) = (&only(all, TWO), &only(all, THREE));
    all.flush_disks();
    begin_to_serve(two)?;
    says(two, "srv1", &format!("set -e\n{restart}"), 0, &[])?;
    two.wait_for_full_strength()?;
    two.wait_until_all_in_sync(Rule::Any(1))?;
    two.wait_until_all_is_well("srv2")?;

    let client = two.patient_client()?;
    install_packages(&only(all, &["srv3"]), &format!("postgresql {packages}"))?;
    type_in(three, add, "")?;
    type_in(three, last_step, "")?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    assert_is_well(three)?;
    says(three, "srv3", "corosync-quorumtool -s", 0, &["Expected votes: 3", "Flags: Quorate Membership"])?;
    three.declare_final_cluster();
    three.finish(client)
}
