//! The guide's story on the README's cluster, and the everyday commands that it leaves out. The manual's transcripts are from
//! here, unless a command needs a cluster of another kind.

use std::time::Duration;

use super::Verdict;
use super::operator::backups::{self, TIME, assert_orders, back_up, confirmed, example};
use super::readme_from_bare_machines::set_up;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::wait;

const ADMIT: &str = "pgbaton hba add 'host shop app 198.51.100.0/24 scram-sha-256'";
const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn the_guide(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let client = lab.patient_client()?;
    client.wait_for_rows(50)?;
    // The client's rule was added by hand, which each node reports only at its next monitor.
    wait::until_true("the nodes' reports of their rules", LIMIT, || {
        let checked = lab.type_in("srv1", &format!("{ADMIT} --dry-run"))?;
        Ok(checked.code == 0 && !(checked.stdout + &checked.stderr).contains("other rules"))
    })?;
    when_well(lab, "srv1", &format!("{ADMIT} --yes"))?;
    lab.expect_drill("srv2");
    when_well(lab, "srv1", "pgbaton drill srv2 --yes")?;
    switch_over(lab)?;
    change_settings(lab)?;
    when_well(lab, "srv2", "pgbaton node drain srv2 --reason 'kernel update' --yes")?;
    lab.expect("srv1", "pgbaton node return srv2 --yes", &[0])?;
    when_well(lab, "srv1", "pgbaton pause --for 30min --yes")?;
    lab.expect("srv1", "pgbaton resume", &[0])?;
    lose_the_primary(lab)?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    clone_a_standby(lab)?;
    abandon_a_clone(lab)?;
    set_up_backups(lab)?;
    restore(lab)
}

fn when_well(lab: &Lab, node: &str, line: &str) -> Verdict {
    lab.wait_for_full_strength()?;
    lab.wait_until_all_is_well(node)?;
    lab.expect(node, line, &[0]).map(drop)
}

fn switch_over(lab: &Lab) -> Verdict {
    when_well(lab, "srv3", "pgbaton switchover --to srv2 --reason 'first try' --yes")?;
    lab.assert_primary("srv2")?;
    when_well(lab, "srv3", "pgbaton switchover --to srv1 --reason 'back again' --yes")?;
    when_well(lab, "srv3", "pgbaton status")?;
    assert_says(&lab.expect("srv3", "pgbaton history", &[0])?, &["first try", "back again"])
}

fn change_settings(lab: &Lab) -> Verdict {
    when_well(lab, "srv1", "pgbaton settings set work_mem=64MB max_connections=200 --yes")?;
    lab.expect("srv1", "pgbaton restart --pending --yes", &[0])?;
    for node in lab.nodes() {
        assert_says(&lab.sql(&node, "show max_connections")?, &["200"])?;
    }
    when_well(lab, "srv1", "pgbaton switchover --to srv1 --yes")?;
    when_well(lab, "srv1", "pgbaton reload")
}

/// srv1 stays off until `status` has been read.
fn lose_the_primary(lab: &Lab) -> Verdict {
    lab.wait_until_all_is_well("srv2")?;
    lab.stays_off_after_fencing("srv1")?;
    lab.power_off("srv1")?;
    lab.wait_for_another_primary("srv1")?;
    wait::until_true("a status with one standby in sync", LIMIT, || {
        let status = lab.expect("srv2", "pgbaton status # srv1 is off", &[1])?;
        Ok(status.contains("1 of 2 standbys stream")
            && status.matches("\n! ").count() == 2
            && status.contains(" in sync"))
    })?;
    lab.boots_after_fencing("srv1")?;
    lab.power_on("srv1")?;
    lab.wait_for_full_strength()
}

fn clone_a_standby(lab: &Lab) -> Verdict {
    when_well(lab, "srv2", "pgbaton switchover --to srv1 --yes")?;
    when_well(lab, "srv3", "pgbaton reinit srv3 --yes")?;
    let kept = lab.expect("srv3", "pgbaton kept", &[0])?;
    let name = kept.lines().find_map(|line| line.strip_prefix("srv3")?.split_whitespace().next()).unwrap_or_default();
    lab.expect("srv3", &format!("pgbaton kept remove {name} --yes"), &[0]).map(drop)
}

/// Afterwards the old data directory is put back, as the command advises.
fn abandon_a_clone(lab: &Lab) -> Verdict {
    let change = |line: &str| lab.run("srv3", &["bash", "-c", &format!("{line} && crm_resource --wait")]);
    change("pcs resource update pgsql clone_max_rate=100kB")?;
    lab.wait_until_all_is_well("srv1")?;
    lab.expect("srv1", "pgbaton reinit srv3 --wait 10 --yes", &[124])?;
    change("pcs resource ban pgsql-clone srv3")?;
    let data = format!("/var/lib/postgresql/{}/main", lab.plan.postgresql.major);
    let abandoned = lab.type_in("srv3", &format!("pgbaton abandon {data}"))?;
    assert_says(&abandoned.stdout, &["is half cloned", &format!("move {data} away and rename")])?;
    change(&format!("mv {data} {data}.half && mv {data}.kept-* {data} && pcs resource clear pgsql-clone srv3"))?;
    lab.wait_for_full_strength()
}

fn set_up_backups(lab: &Lab) -> Verdict {
    let configuration = example("[global]")?.replace("/17/", &format!("/{}/", lab.plan.postgresql.major));
    for node in lab.nodes() {
        lab.run(&node, &["sh", "-c", r#"echo "$0" >/etc/pgbackrest.conf"#, &configuration])?;
    }
    when_well(lab, "srv1", example("stanza-create")?)?;
    lab.expect("srv1", &format!("set -e\n{}", example("archive-push")?), &[0])?;
    when_well(lab, "srv1", "pgbaton switchover --to srv1 --yes")?;
    lab.sql("srv1", "create table orders as select 1 as n")?;
    back_up(lab)?;
    lab.expect("srv1", example("clone_command=")?, &[0])?;
    lab.wait_until_idle()
}

/// The first restore is called off, and the second is accepted.
fn restore(lab: &Lab) -> Verdict {
    // A whole second, as a person would type it: after the backup, and past before the table is dropped.
    let time = lab.sql("srv1", "select date_trunc('second', now()) + '1 s' from pg_sleep(1.1)")?;
    lab.sql("srv1", "drop table orders")?;
    let to_the_time = format!("{} --yes", example("--time")?.replace(TIME, time.trim()));
    when_well(lab, "srv1", &to_the_time)?;
    confirmed(lab, "srv1", example("--cancel")?, 0)?;
    assert_says(&lab.sql("srv1", "select to_regclass('orders') is null")?, &["t"])?;
    when_well(lab, "srv1", "pgbaton switchover --to srv1 --yes")?;
    when_well(lab, "srv1", &to_the_time)?;
    backups::accept(lab, "srv1")?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 1)
}
