//! A CIB from before a major upgrade comes back while a node is lost, so the manual's steps are taken by hand.

use super::major::{LIMIT, MIDDLE, PAGE};
use super::upgrades::{assert_all_run, install_everywhere};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::{set_up, type_in};
use crate::scenario::setup::{examples, says};
use crate::wait;

/// Not Debian's path, because the lab has a volume at /var/lib/postgresql/15.
const NEW_PGDATA: &str = "/var/lib/postgresql/15/main-17";

pub(crate) fn with_a_lost_node(lab: &Lab) -> Verdict {
    let [.., by_command, read_the_plan, by_hand] = examples::<5>(PAGE, "After a major upgrade")?;
    set_up(lab)?;
    install_everywhere(lab, MIDDLE)?;
    lab.wait_until_all_is_well("srv1")?;
    says(lab, "srv1", "cibadmin --query --scope configuration >/root/old.xml", 0, &[])?;
    says(lab, "srv1", "pgbaton upgrade --to 17 --yes", 0, &[])?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.sql("srv1", "create table after_the_upgrade as select 4711 as n")?;

    lab.stays_off_after_fencing("srv3")?;
    lab.power_off("srv3")?;
    lab.wait_until("the fencing", LIMIT, |state| state.online.len() == 2 && state.unclean.is_empty())?;
    lab.expect_failures_of("pgsql", "start");
    // Pacemaker gives the former parameters only to the stop.
    lab.expect_failure("demote", "srv1");
    says(lab, "srv1", "cibadmin --replace --scope configuration --xml-file /root/old.xml", 0, &[])?;
    wait::until_true("the refusal of the old paths", LIMIT, || {
        says(lab, "srv2", "pgbaton status", 1, &["this CIB is from before the upgrade"]).map(|()| true)
    })?;
    lab.wait_until_idle()?;
    says(lab, "srv1", &format!("{by_command} --yes"), 107, &["srv3"])?;

    says(lab, "srv1", read_the_plan, 0, &["\"old\"", "\"new\"", NEW_PGDATA])?;
    type_in(lab, &by_hand.replace("/var/lib/postgresql/17/main", NEW_PGDATA), "")?;
    lab.wait_until("a primary and a standby", LIMIT, |state| state.promoted.len() == 1 && state.unpromoted.len() == 1)?;
    let client = lab.patient_client()?;
    client.wait_for_rows(50)?;

    lab.boots_after_fencing("srv3")?;
    lab.power_on("srv3")?;
    lab.wait_for_full_strength_within(LIMIT)?;
    client.stop()?.assert_nothing_lost()?;
    assert_all_run(lab, MIDDLE)?;
    assert_says(&lab.sql("srv3", "table after_the_upgrade")?, &["4711"])
}
