//! srv3 becomes a remote node, which runs neither Corosync nor a controller. Its instance streams through a slot, takes
//! over, is replaced when its node is lost, and comes back.

use std::time::Duration;

use super::Verdict;
use crate::harness::Lab;
use crate::harness::sync::Rule;
use crate::wait;

const REMOTE: &str = "srv3";
const LIMIT: Duration = Duration::from_secs(120);
const KEY: &str = "install -D -g haclient -m 640 /etc/corosync/authkey /etc/pacemaker/authkey";
const LEAVE_OUT: &str = r"sed -zi 's/ *node {[^}]*name: srv3[^}]*}//' /etc/corosync/corosync.conf";
const FORGET: &str =
    r#"CIB_file=/var/lib/pacemaker/cib/cib.xml cibadmin --delete --xpath '//nodes/node[@uname="srv3"]'"#;
const START: &str = "setsid --fork pacemaker-remoted </dev/null >/dev/null 2>&1";
const CONNECT: &str = "pcs resource create srv3 ocf:pacemaker:remote reconnect_interval=60s op monitor interval=5s timeout=5s \
     op start timeout=10s meta migration-threshold=1 --force >&2";

pub(super) fn remote_node(lab: &Lab) -> Verdict {
    make_remote(lab)?;
    lab.use_slots("max_slot_wal_keep_size = '1GB'")?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.wait_until_all_is_well("srv1")?;
    let client = lab.writing_client()?;
    lab.expect("srv1", "pgbaton switchover --to srv3 --yes", &[0])?;
    client.wait_for_rows(50)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.wait_until_all_is_well(REMOTE)?;

    lab.expect_failures_of(REMOTE, "monitor");
    lab.expect_failures_of(REMOTE, "start");
    // When the connection drops, Pacemaker itself fails the monitors that were to run behind it.
    lab.expect_failure("monitor", REMOTE);
    lab.expect_failures_of("pgsql-vip", "monitor");
    lab.stays_off_after_fencing(REMOTE)?;
    lab.power_off(REMOTE)?;
    lab.wait_for_another_primary(REMOTE)?;
    client.wait_for_rows(50)?;
    let lacks = "crm_attribute --node srv3 --name pgbaton-pgsql-lacks --query >&2";
    wait::until_true("its disqualification", LIMIT, || Ok(lab.type_in("srv1", lacks)?.code == 0))?;
    lab.power_on_without_services(REMOTE)?;
    wait::until_true("the node's boot", LIMIT, || Ok(lab.type_in(REMOTE, "ip address | grep -q 192.0.2")?.code == 0))?;
    start_remote(lab)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    let report = client.stop()?;
    report.assert_nothing_lost()?;
    report.assert_no_two_writers()
}

fn make_remote(lab: &Lab) -> Verdict {
    lab.keep_much_wal()?;
    lab.stop_services(&[REMOTE.to_owned()])?;
    lab.wait_for_primary()?;
    // A controller that has known it as a member enters it again at the next election of a DC, even after `crm_node --remove`.
    let members = ["srv1", "srv2"].map(str::to_owned);
    lab.stop_services(&members)?;
    lab.nodes().iter().try_for_each(|node| lab.expect(node, &format!("{KEY} && {LEAVE_OUT}"), &[0]).map(drop))?;
    for node in &members {
        lab.expect(node, FORGET, &[0])?;
        lab.start_services(node)?;
    }
    lab.wait_for_primary()?;
    start_remote(lab)?;
    lab.expect("srv1", CONNECT, &[0])?;
    lab.wait_for_full_strength()
}

/// Pacemaker then starts the instance once. Another node's controller logs that order, so the remote node's own log does
/// not explain the start.
fn start_remote(lab: &Lab) -> Verdict {
    lab.expect_restart(REMOTE);
    lab.expect(REMOTE, START, &[0]).map(drop)
}
