//! The manual's steps for another virtual address, in the README's cluster, and the same steps back.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{set_up, type_in};
use super::setup::examples;
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::plan::VIP;
use crate::wait;

const PAGE: &str = include_str!("../../../../docs/operations.md");
const NEW: &str = "192.0.2.110";
const LIMIT: Duration = Duration::from_secs(60);

pub(super) fn address_is_changed(lab: &Lab) -> Verdict {
    let [steps] = examples(PAGE, "Changing the virtual address")?;
    set_up(lab)?;
    lab.sql("srv1", "create table orders (n int); grant all on orders to client")?;
    let servers = || lab.nodes().iter().map(|node| lab.server_of(node)).collect::<Result<Vec<_>, _>>();
    let before = servers()?;

    type_in(lab, steps, "")?;

    assert_serves_at(lab, NEW, 1)?;
    demand(servers()? == before, "a server was restarted")?;
    // The former primary has never streamed from the new address.
    lab.expect("srv1", "pgbaton switchover --to srv2 --yes", &[0])?;
    replace_the_disk(lab, "srv3")?;
    assert_serves_at(lab, NEW, 2)?;

    type_in(lab, &steps.replace(VIP, "OLD").replace(NEW, VIP).replace("OLD", NEW), "")?;

    assert_serves_at(lab, VIP, 3)
}

/// Only the configuration outside the data directory then tells the node where to copy from.
fn replace_the_disk(lab: &Lab, node: &str) -> Verdict {
    let data = lab.sql(node, "show data_directory")?;
    lab.expect_failure("start", node);
    lab.while_stopped(node, |lab| lab.run(node, &["rm", "-r", &data]).map(drop))?;
    lab.wait_until_idle()?;
    lab.expect("srv1", &format!("pgbaton reinit {node} --yes"), &[0]).map(drop)
}

/// A row that is committed at this address arrives on every node, and `status` has no issue.
fn assert_serves_at(lab: &Lab, address: &str, n: u32) -> Verdict {
    let insert = format!("insert into orders values ({n})");
    lab.run(&lab.a_standby()?, &["psql", "-Xw", "-h", address, "-U", "client", "-d", "postgres", "-c", &insert])?;
    for node in lab.nodes() {
        let count = format!("select count(*) from orders where n = {n}");
        wait::until_true("the row", LIMIT, || Ok(lab.sql(&node, &count)? == "1"))?;
    }
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.wait_until_all_is_well("srv2")
}
