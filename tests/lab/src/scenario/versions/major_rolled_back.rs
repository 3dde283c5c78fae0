//! The way back from an upgrade: with the primary's node lost at each step, and with that node present.

use std::time::Duration;

use super::major::{LIMIT, OLD, assert_all_have_the_rows, linked};
use super::major_interrupted::{
    COMMITTED, CUT_POWER, KILL, LINKING, PREPARED, PROMOTED, REHEARSING, RESTORING_SCHEMA, STARTING, STOPPING, UPGRADE,
    UPGRADED, assert_is_upgraded, set_up, strike, succeeds,
};
use super::upgrades::assert_all_run;
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::scenario::setup::{everywhere, only, says};
use crate::wait::{self, Seen};

const ROLLBACK: &str = "pgbaton upgrade --rollback --yes";
const KILLED_ROLLBACK: &str = "pgbaton upgrade --rollback --yes &
    until cibadmin -Q | grep -q 'value=.Stopped'; do kill -0 $! || exit; sleep 0.05; done; kill -KILL $!";
const OLD_PROGRAMS: &str = "/usr/lib/postgresql/15/bin";
/// Pacemaker's recovery of a lost node, and two monitors of the others.
const RECOVERY: Duration = Duration::from_secs(120);

/// Types the commands of `pgbaton upgrade` that `status` prints, where it says, until one of these nodes is the primary.
/// Returns what they have printed.
fn follow_status(survivors: &Lab) -> Result<String> {
    let (console, mut printed) = (&survivors.nodes()[0], String::new());
    wait::until("a primary by the printed commands", RECOVERY, || {
        let status = survivors.type_in(console, "pgbaton status")?.stdout;
        let state = survivors.state()?;
        if state.promoted.iter().any(|node| survivors.nodes().contains(node)) {
            return Ok(Seen::Yes(()));
        }
        let mut advice = status.lines().filter_map(|line| line.trim().split_once(": pgbaton upgrade "));
        if let Some((place, options)) = advice.next() {
            let node = place.strip_prefix("on ").unwrap_or(console);
            if survivors.nodes().iter().any(|it| it == node) {
                let output = survivors.type_in(node, &format!("pgbaton upgrade {options} --yes --wait 60"))?;
                printed += &(output.stdout + &output.stderr);
            }
        }
        Ok(Seen::NotYet(format!("{status}{printed}")))
    })?;
    Ok(printed)
}

/// Under `sync=strict` no acknowledged row is lost. Each lost node returns only after the others have gone on.
pub(crate) fn after_loss_at_each_step(lab: &Lab) -> Verdict {
    let (before, client) = set_up(lab)?;
    lab.change_sync(&[("sync", "strict")])?;
    for moment in [REHEARSING, PREPARED, STOPPING, RESTORING_SCHEMA, LINKING, UPGRADED, COMMITTED, STARTING, PROMOTED] {
        let [lost, one, other] = lab.cast()?;
        lab.stays_off_after_fencing(&lost)?;
        strike(lab, &lost, moment, CUT_POWER)?;
        let survivors = &only(lab, &[&one, &other]);
        let printed = follow_status(survivors)?;
        client.wait_for_rows(50)?;
        let version = lab.sql(&survivors.primary()?, "show server_version")?;
        let how = ["rolled back:", "having Pacemaker start"].iter().position(|words| printed.contains(words));
        lab.remark(format!("{version} by {}", how.map_or("a failover", |at| ["--rollback", "--cancel"][at])));

        lab.boots_after_fencing(&lost)?;
        lab.power_on(&lost)?;
        if [RESTORING_SCHEMA, LINKING, UPGRADED].contains(&moment) && !printed.contains("rolled back:") {
            lab.wait_for_failure("start", &lost)?;
            succeeds(lab, &lost, "pgbaton upgrade --cancel --yes")?;
            lab.clean_up_failures()?;
        }
        lab.wait_for_full_strength_within(LIMIT)?;
        lab.wait_until_all_in_sync(Rule::Any(1))?;
    }
    lab.finish(client)?;
    assert_all_have_the_rows(lab, &format!("/usr/lib/postgresql/{}/bin", major_of(lab)?), &before)
}

fn major_of(lab: &Lab) -> Result<String> {
    lab.sql(&lab.primary()?, "select current_setting('server_version_num')::int / 10000")
}

/// Before the new version has started, and before it has written. Then the next upgrade works, and stays until
/// its writes are given up.
pub(crate) fn with_the_primary(lab: &Lab) -> Verdict {
    let (before, client) = set_up(lab)?;
    lab.finish(client)?;
    let assert_is_as_before = || {
        lab.wait_for_full_strength_within(LIMIT)?;
        lab.wait_until_all_in_sync(Rule::Any(1))?;
        assert_all_run(lab, OLD)?;
        assert_all_have_the_rows(lab, OLD_PROGRAMS, &before)?;
        lab.assert_no_failures()
    };
    let primary = lab.primary()?;
    strike(lab, &primary, COMMITTED, KILL)?;
    says(lab, &primary, ROLLBACK, 0, &["nothing of it is given up", "PostgreSQL 15 runs again"])?;
    assert_is_as_before()?;
    says(lab, &primary, ROLLBACK, 0, &["rolled back already"])?;

    let [primary, other, _] = lab.cast()?;
    strike(lab, &primary, STARTING, KILL)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    demand(linked(lab)?.len() == 2, "the primary and one standby should have linked")?;
    says(lab, &other, ROLLBACK, 107, &[&format!("only {primary} can tell")])?;
    says(lab, &primary, KILLED_ROLLBACK, 0, &[])?;
    lab.wait_until("the stop", LIMIT, |state| state.promoted.is_empty() && state.unpromoted.is_empty())?;
    says(lab, &other, ROLLBACK, 107, &[&format!("only {primary} can tell")])?;
    says(lab, &primary, ROLLBACK, 0, &["nothing of it is given up"])?;
    assert_is_as_before()?;
    says(lab, &primary, "pgbaton kept list", 0, &["PostgreSQL 17, whole possibly", "PostgreSQL 15, linked"])?;

    lab.make_srv1_the_primary()?;
    let primary = lab.primary()?;
    assert_is_upgraded(lab, &primary, &before, lab.patient_client()?)?;
    says(lab, &primary, ROLLBACK, 107, &["has taken writes"])?;
    says(lab, &primary, UPGRADE, 0, &["runs PostgreSQL 17 already"])?;

    let give_up = format!("{ROLLBACK} --give-up-writes");
    says(lab, &primary, &give_up, 0, &["this gives up whatever PostgreSQL 17 has acknowledged"])?;
    assert_is_as_before()
}

/// Under the new version the old tablespace is dropped, with its directory, and another is created. Twice in a row.
pub(crate) fn after_tablespaces_have_changed(lab: &Lab) -> Verdict {
    const VOLUME: &str = "/var/lib/postgresql/15";
    let (before, client) = set_up(lab)?;
    lab.finish(client)?;
    for _ in 0..2 {
        let primary = lab.primary()?;
        assert_is_upgraded(lab, &primary, &before, lab.patient_client()?)?;
        everywhere(lab, &format!("install -d -m 700 -o postgres {VOLUME}/later"))?;
        lab.sql(&primary, &format!("create tablespace later location '{VOLUME}/later'"))?;
        lab.sql(&primary, "alter table orders set tablespace later")?;
        lab.sql(&primary, "drop tablespace space")?;
        refuses_what_it_cannot_keep_aside(lab, &primary)?;
        lab.wait_until_all_caught_up()?;
        everywhere(lab, &format!("rmdir {VOLUME}/space"))?;

        says(lab, &primary, &format!("{ROLLBACK} --give-up-writes"), 0, &["PostgreSQL 15 runs again"])?;

        lab.wait_for_full_strength_within(LIMIT)?;
        lab.wait_until_all_in_sync(Rule::Any(1))?;
        assert_all_run(lab, OLD)?;
        assert_all_have_the_rows(lab, OLD_PROGRAMS, &before)?;
    }
    Ok(())
}

/// The system user may not write in `/srv`.
fn refuses_what_it_cannot_keep_aside(lab: &Lab, primary: &str) -> Verdict {
    lab.nodes().iter().try_for_each(|node| says(lab, node, "install -d -m 0700 -o postgres /srv/far", 0, &[]))?;
    lab.sql(primary, "create tablespace far location '/srv/far'")?;
    says(lab, primary, "pgbaton upgrade --rollback --give-up-writes --yes", 107, &["could not be saved", "/srv"])?;
    lab.sql(primary, "drop tablespace far").map(drop)
}
