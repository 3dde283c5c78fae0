//! The manual's steps for another virtual IP, in the README's cluster, and the same steps back.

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
    let [steps] = examples(PAGE, "Changing the virtual IP")?;
    set_up(lab)?;
    lab.sql("srv1", "create table orders (n int); grant all on orders to client")?;
    let session = format!("psql -Xh {VIP} -U client postgres -c 'select pg_sleep(600)'; touch /tmp/ended");
    lab.run("srv3", &["bash", "-c", "setsid bash -c \"$0\" >/dev/null 2>&1 &", &session])?;
    let sleeps = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
    wait::until_true("a session at the old address", LIMIT, || Ok(lab.sql("srv1", sleeps)? == "1"))?;

    type_in(lab, steps, "")?;

    assert_serves_at(lab, NEW, 1)?;
    demand(lab.type_in("srv3", "test -e /tmp/ended")?.code == 0, "the client at the old address hangs")?;
    // The former primary has never streamed from the new address.
    let successor = if lab.primary()? == "srv1" { "srv2" } else { "srv1" };
    lab.expect("srv1", &format!("pgbaton switchover --to {successor} --yes"), &[0])?;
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
    lab.wait_for_full_strength()?;
    lab.run(&lab.a_standby()?, &["psql", "-Xw", "-h", address, "-U", "client", "-d", "postgres", "-c", &insert])?;
    for node in lab.nodes() {
        let count = format!("select count(*) from orders where n = {n}");
        wait::until_true("the row", LIMIT, || Ok(lab.sql(&node, &count)? == "1"))?;
    }
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.wait_until_all_is_well("srv2")
}
