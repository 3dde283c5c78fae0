//! The life of two nodes, typed from their page: a stop and a start, and the growth to three.

use super::Verdict;
use super::fencing::create::{self, THREE, TWO, begin_to_serve, prepare};
use super::readme_from_bare_machines::type_in;
use super::setup::{FENCE, assert_is_well, examples, install_packages, only, says};
use crate::harness::Lab;
use crate::harness::sync::Rule;

const PAGE: &str = include_str!("../../../../docs/two-nodes.md");
const HAS_DELAY: &str = "pcs stonith config | grep pcmk_delay_max";

pub(super) fn without_a_device(all: &Lab) -> Verdict {
    let [_, without_delay, _] = examples(PAGE, "Growing to three")?;
    prepare(&only(all, TWO), "pcs")?;
    says(all, "srv1", &format!("pgbaton create srv1 srv2 --sync on {FENCE}"), 0, &[])?;
    says(all, "srv1", HAS_DELAY, 0, &[])?;
    live_and_grow(all, "pcs", without_delay)?;
    says(all, "srv1", HAS_DELAY, 1, &[])
}

pub(super) fn with_a_device(all: &Lab) -> Verdict {
    let [commands] = examples(create::PAGE, "A quorum device")?;
    let [_, _, without_device] = examples(PAGE, "Growing to three")?;
    prepare(&only(all, TWO), "pcs corosync-qdevice")?;
    type_in(all, &commands.replace("--sbd watchdog", FENCE), "")?;
    live_and_grow(all, "pcs corosync-qdevice", without_device)
}

fn live_and_grow(all: &Lab, packages: &str, last_step: &str) -> Verdict {
    let ([restart], [add, _, _]) = (examples(PAGE, "Stopping and starting")?, examples(PAGE, "Growing to three")?);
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
