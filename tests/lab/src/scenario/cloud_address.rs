//! `docs/cloud.md`, typed into bare machines. `stand-ins/cloud-address` replaces the clouds' agents in every node before
//! anything could run them, so nothing contacts a cloud or a metadata address.

use std::thread;
use std::time::Duration;

use super::Verdict;
use super::layouts::{create_without_an_address, without_vip};
use super::operator::pgbouncer::under_pgbench;
use super::setup::{examples, says};
use crate::cluster::node_shell::replace_on;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::doctor::{DOCTOR, STRICT_DOCTOR};
use crate::harness::lab::is_reachable;
use crate::harness::operator::assert_says;
use crate::harness::pgbouncer::Pgbouncer;
use crate::plan::VIP;
use crate::{paths, wait};

const PAGE: &str = include_str!("../../../../docs/cloud.md");
const AGENTS: [&str; 4] = ["awsvip", "aws-vpc-move-ip", "gcp-vpc-move-vip", "azure-lb"];
/// While it exists, no start of a stand-in ends.
const BUSY: &str = "/run/cloud-is-busy";
/// Every action fails of the stand-in that it names.
const REFUSES: &str = "/run/cloud-refuses";
const LIMIT: Duration = Duration::from_secs(60);

pub(super) fn cloud_address(lab: &Lab) -> Verdict {
    let [directory, awsvip, route, alias, probe] = examples(PAGE, "Adding the virtual IP")?;
    let [removal] = examples(PAGE, "Removing")?;
    install_stand_ins(lab)?;
    create_without_an_address(lab)?;
    lab.flush_disks();
    let lab = &without_vip(lab);
    lab.wait_for_full_strength()?;

    without_credentials(lab, directory, alias)?;
    interrupted_and_repeated_with_another_agent(lab, directory, alias, route)?;
    says(lab, "srv1", removal, 0, &[])?;
    lab.wait_until_idle()?;
    for example in [alias, probe] {
        add_address(lab, directory, example)?;
        says(lab, "srv1", removal, 0, &[])?;
        lab.wait_until_idle()?;
    }
    add_address(lab, directory, awsvip)?;
    says(lab, "srv1", &format!("set -e\n{directory}\n{route}"), 1, &["exists already"])?;

    lab.sql("srv1", "create table orders (n int)")?;
    lab.expect("srv1", "pgbaton hba add --yes 'host all postgres all trust'", &[0])?;
    let poolers @ [pooler] = &lab.pgbouncers("srv3", ["client_login_timeout = 120"])?;
    lengthen_the_pause(lab)?;
    under_pgbench(lab, poolers, || switch_over(lab))?;
    lab.assert_no_failures()?;
    fail_over(lab, pooler)?;
    lab.assert_doctor_is_content()
}

fn install_stand_ins(lab: &Lab) -> Verdict {
    let stand_in = paths::repository().join("tests/lab/stand-ins/cloud-address");
    for node in lab.nodes() {
        for agent in AGENTS {
            replace_on(&node, &stand_in, &format!("/usr/lib/ocf/resource.d/heartbeat/{agent}"))?;
        }
    }
    // A loss of power must not bring the real ones back.
    lab.flush_disks();
    Ok(())
}

fn take_googles_credentials(lab: &Lab, nodes: &[String]) -> Verdict {
    let line = format!("echo gcp-vpc-move-vip >{REFUSES}");
    nodes.iter().try_for_each(|node| lab.run(node, &["sh", "-c", &line]).map(drop))
}

/// The agent fails its probe, and would fail a stop: first on all nodes, then on one.
fn without_credentials(lab: &Lab, directory: &str, example: &str) -> Verdict {
    let boots = lab.boots();
    lab.expect_failures_of("pgsql-gcp-vpc-move-vip", "probe");
    // Pacemaker takes it to be running after that.
    lab.expect_failures_of("pgsql-gcp-vpc-move-vip", "monitor");
    for nodes in [lab.nodes(), vec!["srv3".to_owned()]] {
        take_googles_credentials(lab, &nodes)?;
        says(lab, "srv1", &format!("set -e\n{directory}\n{example}"), 1, &["was taken out again"])?;
        lab.wait_until_idle()?;
        lab.assert_nobody_fenced(&boots)?;
        lab.assert_primary("srv1")?;
        lab.wait_until_all_is_well("srv1")?;
        nodes.iter().try_for_each(|node| lab.run(node, &["rm", REFUSES]).map(drop))?;
    }
    Ok(())
}

/// The script is killed between the failed probes and their removal.
fn interrupted_and_repeated_with_another_agent(lab: &Lab, directory: &str, failing: &str, other: &str) -> Verdict {
    let boots = lab.boots();
    take_googles_credentials(lab, &lab.nodes())?;
    let kills_its_script = "crm_node() { kill -KILL $$; }; export -f crm_node";
    says(lab, "srv1", &format!("{kills_its_script}\n{directory}\n{failing}\nexit $?"), 137, &[])?;

    add_address(lab, directory, other)?;

    lab.assert_nobody_fenced(&boots)?;
    lab.nodes().iter().try_for_each(|node| lab.run(node, &["rm", REFUSES]).map(drop))
}

/// `doctor` is content with the example, misses each order once for the whole group, and has cures for both.
fn add_address(lab: &Lab, directory: &str, example: &str) -> Verdict {
    says(lab, "srv1", &format!("set -e\n{directory}\n{example}"), 0, &[])?;
    wait::until_true("the address", LIMIT, || {
        let place = lab.run("srv1", &["crm_resource", "--resource", "pgsql-address", "--locate"])?;
        Ok(place.contains("srv1"))
    })?;
    lab.wait_for_full_strength()?;
    for name in ["migration-threshold", "failure-timeout"] {
        let path = format!("//group[@id='pgsql-address']/primitive[not(meta_attributes/nvpair[@name='{name}'])]");
        says(lab, "srv1", &format!("! cibadmin --query --xpath \"{path}\""), 0, &[])?;
    }
    let strict = format!("pgbaton {STRICT_DOCTOR}");
    wait::until_true("a content doctor", LIMIT, || lab.expect("srv2", &strict, &[0]).map(|_| true))?;

    lab.run("srv1", &["cibadmin", "--delete-all", "--force", "--xpath", "//rsc_order[@then='pgsql-address']"])?;
    let report = lab.json("srv1", DOCTOR)?;
    let check = report["checks"].as_array().into_iter().flatten().find(|check| check["id"] == "address-order");
    let Some([start, stop]) = check.and_then(|check| check["findings"].as_array()).map(Vec::as_slice) else {
        return unexpected(format!("two missing orders expected after\n{example}\n{check:?}"));
    };
    for (finding, words) in [(start, "no order starts pgsql-address"), (stop, "no order stops pgsql-address")] {
        assert_says(finding["found"].as_str().unwrap_or_default(), &[words])?;
        says(lab, "srv1", finding["cure"].as_str().unwrap_or("false"), 0, &[])?;
    }
    lab.wait_for_grade("srv1", &["address-order"], "ok")
}

fn lengthen_the_pause(lab: &Lab) -> Verdict {
    let [longer] = examples(PAGE, "PgBouncer")?;
    assert_says(&lab.json("srv3", DOCTOR)?.to_string(), &["pgsql-awsvip may take a minute to move"])?;
    says(lab, "srv1", longer, 0, &[])?;
    lab.wait_for_grade("srv3", &["pgbouncer", "pgbouncer-times"], "ok")?;
    lab.wait_for_full_strength()
}

/// The command runs on the third node, which reaches the address only through the network.
fn switch_over(lab: &Lab) -> Verdict {
    set_busy(lab, true)?;
    let answer = thread::scope(|scope| {
        let command = scope.spawn(|| lab.json("srv3", "switchover --to srv2 --yes"));
        let replicated = lab.wait_for_primary_on("srv2").and_then(|new| replicates(lab, &new, &["srv1", "srv3"], 1));
        let released = set_busy(lab, false);
        let answer = command.join().unwrap_or_else(|_| unexpected("a thread panicked"))?;
        match replicated.and(released) {
            Ok(()) => Ok(answer),
            Err(error) => unexpected(format!("{error}; the switchover said {answer}")),
        }
    })?;
    // The stand-in's start alone takes that long.
    let Some(held) = answer["pgbouncer"]["held_ms"].as_u64().filter(|held| *held >= 3000) else {
        return unexpected(format!("the clients were not held until the address had moved: {answer}"));
    };
    lab.remark(format!("held for {held} ms"));
    lab.wait_for_full_strength()?;
    if !has_address(lab, "srv2")? {
        return unexpected("the address has not followed srv2");
    }
    Ok(())
}

fn fail_over(lab: &Lab, pooler: &Pgbouncer<'_>) -> Verdict {
    set_busy(lab, true)?;
    lab.flush_disks();
    lab.power_off("srv2")?;
    let new = lab.wait_for_another_primary("srv2")?;
    replicates(lab, &new, &[if new == "srv1" { "srv3" } else { "srv1" }], 2)?;
    set_busy(lab, false)?;
    wait::until_true("a write through PgBouncer", LIMIT, || {
        pooler.client("timeout 5 psql -Xc 'insert into orders values (3)'").map(|_| true)
    })?;
    lab.wait_for_full_strength()?;
    lab.assert_all_follow(&new)
}

/// A synchronous commit returns and reaches these standbys, while the new primary still lacks the address.
fn replicates(lab: &Lab, primary: &str, standbys: &[&str], order: u32) -> Verdict {
    wait::until_true("a commit", LIMIT, || {
        lab.sql(primary, &format!("insert into orders values ({order})")).map(|_| true)
    })?;
    let has_it = format!("select exists (select from orders where n = {order})");
    for standby in standbys {
        wait::until_true(&format!("the commit on {standby}"), LIMIT, || Ok(lab.sql(standby, &has_it)? == "t"))?;
    }
    if has_address(lab, primary)? {
        return unexpected(format!("{primary} has the address, although the cloud has not moved it"));
    }
    Ok(())
}

fn has_address(lab: &Lab, node: &str) -> Result<bool> {
    Ok(!lab.run(node, &["ip", "-o", "address", "show", "to", VIP])?.trim().is_empty())
}

/// A node that boots has an empty `/run`, and need not answer yet.
fn set_busy(lab: &Lab, is_busy: bool) -> Verdict {
    for node in lab.nodes() {
        if is_busy {
            lab.run(&node, &["touch", BUSY])?;
        } else if is_reachable(&node) {
            let _ = lab.run(&node, &["rm", "-f", BUSY]);
        }
    }
    Ok(())
}
