//! The other clusters that `create` makes: with the rpm packages' paths, without an address, and at two sites.

use std::time::Duration;

use super::Verdict;
use super::encrypted;
use super::operator::backups::example;
use super::readme_from_bare_machines::{INSTALL, MAJOR, blocks, install, last_steps, readme, type_in};
use super::setup::{CREATE, FENCE, assert_is_well, everywhere, examples, install_packages, only, says};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::wait;

pub(super) const SITES: &[&str] = &["a1", "a2", "b1", "b2"];
const SITES_PAGE: &str = include_str!("../../../../docs/sites.md");
const LIMIT: Duration = Duration::from_secs(120);
const RULE: &str = "host all client all trust";

pub(super) fn red_hat(lab: &Lab) -> Verdict {
    install(lab)?;
    let packages = rhel_packages()?;
    type_in(lab, &packages.replace(" postgresql-contrib", ""), "")?;
    says(lab, "srv1", "pgbaton node prepare --address 192.0.2.100", 107, &["install postgresql-contrib"])?;
    everywhere(lab, "dnf install -y postgresql-contrib")?;
    walk_through(lab, " --plain-text")?;
    encrypted::switch_on(lab)
}

pub(super) fn pgdg(lab: &Lab) -> Verdict {
    install(lab)?;
    let server = format!("postgresql{}-server", lab.plan.postgresql.major);
    type_in(lab, &rhel_packages()?.replace("postgresql-server postgresql-contrib", &server), "")?;
    walk_through(lab, "")?;
    encrypted::assert_is_encrypted_by(lab, "channel_binding=require")
}

pub(super) fn rhel_packages() -> Result<String> {
    let [_, packages] = examples(INSTALL, "On RHEL")?;
    Ok(packages.to_owned())
}

/// The README from its second step on, `hba`, a lost data directory, and a restore after the loss of all.
fn walk_through(lab: &Lab, options_of_prepare: &str) -> Verdict {
    let readme = readme()?.replace(MAJOR, &lab.plan.postgresql.major.to_string());
    let readme = readme.replace("pgbaton node prepare", &format!("pgbaton node prepare{options_of_prepare}"));
    let [setup, switchover] = blocks(&readme)?;
    type_in(lab, setup.split_once("\n\n").map_or("", |(_, rest)| rest), "")?;
    assert_is_well(lab)?;
    let data = lab.sql("srv1", "show data_directory")?;
    assert_says(&lab.sql("srv1", "show config_file")?, &["/var/lib/pgsql/", &data])?;
    lab.sql("srv1", "create role client login; create table orders as select 1 as n; grant all on orders to client")?;
    lab.expect("srv3", &format!("pgbaton hba add --yes '{RULE}'"), &[0])?;
    type_in(lab, switchover, "")?;
    lab.wait_for_full_strength()?;
    order(lab, "srv1", "192.0.2.100")?;

    lab.standby_mode("srv3", true)?;
    lab.wait_until_idle()?;
    lab.expect_failure("start", "srv3");
    lab.run("srv3", &["rm", "-r", &data])?;
    lab.standby_mode("srv3", false)?;
    lab.wait_until_idle()?;
    lab.expect("srv1", "pgbaton reinit srv3 --yes", &[0])?;
    lab.wait_for_full_strength()?;
    lab.expect("srv1", "pgbaton switchover --to srv3 --yes", &[0])?;
    lab.wait_for_full_strength()?;
    order(lab, "srv1", "192.0.2.100")?;
    restore(lab, &data)
}

fn order(lab: &Lab, node: &str, hosts: &str) -> Verdict {
    let insert = format!(
        "psql 'host={hosts} user=client dbname=postgres target_session_attrs=read-write' -c 'insert into orders values (0)'"
    );
    lab.expect(node, &insert, &[0]).map(drop)
}

fn restore(lab: &Lab, data: &str) -> Verdict {
    let settings =
        format!("[global]\\nrepo1-path=/var/lib/archive/pgbackrest\\nstart-fast=y\\n[main]\\npg1-path={data}\\n");
    everywhere(lab, &format!("printf '{settings}' >/etc/pgbackrest.conf"))?;
    lab.record_senders()?;
    says(lab, "srv3", "runuser -u postgres -- pgbackrest --stanza=main stanza-create", 0, &[])?;
    says(lab, "srv3", &format!("set -e\n{}\n{}", example("archive-push")?, example("clone_command=")?), 0, &[])?;
    lab.wait_for_full_strength()?;
    let primary = lab.primary()?;
    lab.sql(&primary, "checkpoint")?;
    says(lab, &primary, example("--type=full")?, 0, &[])?;
    order(lab, "srv1", "192.0.2.100")?;
    lab.expect("srv1", "pcs resource disable pgsql-clone --wait=120", &[0])?;
    everywhere(lab, &format!("rm -r {data}"))?;
    says(lab, "srv1", "set -e; pgbaton restore --latest --yes; pgbaton restore --accept --yes", 0, &[])?;
    lab.expect("srv1", "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    order(lab, "srv2", "192.0.2.100")?;
    assert_orders(lab, 4 + 1)
}

fn assert_orders(lab: &Lab, count: u32) -> Verdict {
    let has_all = |node: &String| Ok(lab.sql(node, "select count(*) from orders")? == count.to_string());
    lab.nodes().iter().try_for_each(|node| wait::until_true("all orders", LIMIT, || has_all(node)))
}

pub(super) fn create_without_an_address(lab: &Lab) -> Verdict {
    let ([prepare], [copy, create]) = (examples(CREATE, "Without a virtual")?, last_steps()?);
    install_packages(lab, "postgresql pacemaker pcs")?;
    [prepare, &copy, &create].iter().try_for_each(|step| type_in(lab, step, ""))
}

pub(super) fn without_an_address(lab: &Lab) -> Verdict {
    create_without_an_address(lab)?;
    let lab = &without_vip(lab);
    assert_is_well(lab)?;
    says(lab, "srv2", "cibadmin -Q | grep IPaddr2", 1, &[])?;
    lab.sql("srv1", "create role client login; create table orders (n int); grant all on orders to client")?;
    lab.expect("srv3", &format!("pgbaton hba add --yes '{RULE}'"), &[0])?;
    lab.expect("srv1", "pgbaton switchover --to srv2 --yes", &[0])?;
    lab.wait_for_full_strength()?;
    order(lab, "srv3", "srv1,srv2,srv3")?;
    says(lab, "srv1", &format!("pgbaton create srv1 srv2 srv3 {FENCE}"), 0, &["host=srv1,srv2,srv3"])?;
    lab.power_off("srv2")?;
    lab.wait_for_another_primary("srv2")?;
    lab.wait_for_full_strength()?;
    order(lab, "srv3", "srv1,srv2,srv3")?;
    assert_orders(lab, 2)
}

pub(super) fn without_vip(lab: &Lab) -> Lab {
    let mut lab = lab.clone();
    lab.plan.example += "-without-vip";
    lab.declare_final_cluster();
    lab
}

pub(super) fn two_sites(lab: &Lab) -> Verdict {
    sites(lab, false)?;
    // The first site is the standby site by now.
    let has_address = lab.type_in("a1", "ip address | grep -F 192.0.2.101/")?.code == 0;
    let [leader, other] = if has_address { ["a1", "a2"] } else { ["a2", "a1"] };
    says(lab, leader, &format!("pgbaton node remove {other} --yes"), 0, &[])?;
    says(lab, other, "pgbaton node prepare --from 192.0.2.101 --yes", 0, &[])?;
    says(lab, leader, &format!("pgbaton node add {other} {FENCE}"), 0, &[&format!("{other} streams")])?;
    order(lab, leader, "192.0.2.102")?;
    assert_orders(lab, 3)?;
    only(lab, &SITES[..2]).wait_until_all_is_well(leader)
}

/// The first site is a single cluster at first, and none of its servers is restarted.
pub(super) fn second_site_later(lab: &Lab) -> Verdict {
    sites(lab, true)
}

fn sites(lab: &Lab, is_later: bool) -> Verdict {
    let [steps] = examples(SITES_PAGE, "Setting up\n")?;
    let Some((first, second)) = steps.split_once("\n\n# On b1: copy") else { return unexpected(steps) };
    let started = || lab.sql("a1", "select pg_postmaster_start_time()");
    install_packages(lab, "postgresql pacemaker pcs")?;
    type_in(lab, &if is_later { first.replace("--other-site 192.0.2.102", "") } else { first.to_owned() }, "")?;
    lab.sql("a1", "create role client login; create table orders (n int); grant all on orders to client")?;
    lab.expect("a1", &format!("pgbaton hba add --yes '{RULE}' && pgbaton settings set --yes work_mem=7MB"), &[0])?;
    let before = started()?;
    says(lab, "a1", "pgbaton create a1 a2 --other-site 192.0.2.102 --yes", 0, &["host=192.0.2.101,192.0.2.102"])?;
    type_in(lab, &format!("# On b1: copy{second}"), "")?;
    order(lab, "b2", "192.0.2.101,192.0.2.102")?;
    assert_orders(lab, 1)?;
    assert_says(&started()?, &[&before])?;
    for node in SITES {
        lab.wait_until_all_is_well(node)?;
        lab.expect(node, "pgbaton doctor", &[0])?;
        assert_says(
            &lab.sql(node, "select count(*) || ' left' from pg_replication_slots where slot_name ~ 'ing_'")?,
            &["0 left"],
        )?;
        assert_says(&lab.sql(node, "show work_mem")?, &["7MB"])?;
    }

    let token = lab.json("a1", "site release --yes")?["token"].as_str().unwrap_or_default().to_owned();
    lab.expect("b1", &format!("pgbaton site activate --yes --token {token}"), &[0])?;
    order(lab, "a1", "192.0.2.102")?;
    assert_orders(lab, 2)?;
    only(lab, &SITES[..2]).wait_until_all_is_well("a1")
}
