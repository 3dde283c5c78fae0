//! The manual's steps for another virtual address, with `sync=on`, and the same steps back.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::type_in;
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
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.sql(&lab.primary()?, "create table orders (n int)")?;
    let servers = || lab.nodes().iter().map(|node| lab.server_of(node)).collect::<Result<Vec<_>, _>>();
    let before = servers()?;

    type_in(lab, steps, "")?;

    assert_serves_at(lab, NEW, 1)?;
    demand(servers()? == before, "a server was restarted")?;
    // The former primary has never streamed from the new address.
    lab.expect("srv1", &format!("pgbaton switchover --to {} --yes", lab.a_standby()?), &[0])?;
    assert_serves_at(lab, NEW, 2)?;

    type_in(lab, &steps.replace(VIP, "OLD").replace(NEW, VIP).replace("OLD", NEW), "")?;

    assert_serves_at(lab, VIP, 3)?;
    lab.assert_no_failures()
}

/// A row that is committed at this address arrives on every node, and `status` has no issue.
fn assert_serves_at(lab: &Lab, address: &str, n: u32) -> Verdict {
    let insert = format!("insert into orders values ({n})");
    lab.run(&lab.a_standby()?, &["psql", "-Xw", "-h", address, "-U", "postgres", "-c", &insert])?;
    for node in lab.nodes() {
        let count = format!("select count(*) from orders where n = {n}");
        wait::until_true("the row", LIMIT, || Ok(lab.sql(&node, &count)? == "1"))?;
    }
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.wait_until_all_is_well("srv2")
}
