//! One outage after another, each with another issue as its cause. The commands of `status` must end it.

use super::LIMIT;
use super::administrator::{commits, lead_out};
use crate::error::Error;
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::wait;

const CRASH: &str = "pkill -KILL -x postgres";
const DISABLE: &str = "pcs resource disable pgsql-clone && crm_resource --wait";
const ENABLE: &str = "pcs resource enable pgsql-clone";

/// The primary runs.
pub(in crate::scenario) fn of_clients(lab: &Lab) -> Verdict {
    const SESSIONS: &str =
        "for _ in $(seq 110); do sleep 300 | psql -h 192.0.2.100 -U client postgres & done >/dev/null 2>&1 </dev/null";
    lab.declare_wreck("it is judged by its clients' commits");
    after_typing(lab, "dependent-stopped", "pcs resource disable pgsql-vip")?;
    after_typing(lab, "dependent-stopped", &ban_everywhere(lab, "pgsql-vip"))?;
    outage(lab, "sync", |primary| lab.set_standby_names(primary, "gone"))?;
    after_typing(lab, "read-only", "pgbaton settings set default_transaction_read_only=on --yes")?;
    outage(lab, "read-only", |primary| {
        lab.sql(primary, "alter database postgres set default_transaction_read_only = on").map(drop)
    })?;
    outage(lab, "read-only", |primary| lab.configure(primary, "default_transaction_read_only = on"))?;
    after_typing(lab, "no-connections", SESSIONS)
}

/// The primary dies while Pacemaker does not watch it.
pub(in crate::scenario) fn without_failover(lab: &Lab) -> Verdict {
    lab.declare_wreck("its last primary is gone for good");
    // Five crashes, and the lost node.
    (0..6).for_each(|_| lab.expect_failures_of("pgsql", "monitor"));
    for (id, line) in [
        ("paused", "pgbaton pause --yes"),
        ("maintenance", "pcs property set maintenance-mode=true"),
        ("node-maintenance", "pcs node maintenance"),
        ("unmanaged", "pcs resource unmanage pgsql-clone --monitor"),
        ("unmonitored", "pcs resource unmanage pgsql-clone --monitor && pcs resource manage pgsql-clone"),
    ] {
        after_typing(lab, id, &format!("{line} && crm_resource --wait && {CRASH}"))?;
    }

    lab.wait_for_full_strength_within(LIMIT)?;
    let [primary, here, _] = lab.cast()?;
    lab.expect(&here, "pcs property set maintenance-mode=true && crm_resource --wait", &[0])?;
    lab.stays_off_after_fencing(&primary)?;
    lab.expect_fencing(&primary);
    lab.power_off(&primary)?;
    let typed = lead_out(lab, &here, &[&primary])?;
    super::demand_typed(&typed, &["maintenance-mode --delete"])
}

/// Pacemaker runs no primary.
pub(in crate::scenario) fn of_the_cluster(lab: &Lab) -> Verdict {
    const ENTRY: &str = "/usr/lib/ocf/resource.d/pgbaton/postgresql";
    lab.declare_wreck("it is judged by its clients' commits");
    lab.expect_failures_of("pgsql", "probe");
    after_typing(lab, "disabled", "pcs resource disable pgsql-clone")?;
    after_typing(lab, "node-standby", "pcs node standby --all")?;
    after_typing(lab, "constraint", &ban_everywhere(lab, "pgsql-clone"))?;
    lab.clear_moves()?;
    // The nodes are started one by one, and Pacemaker fences the last if it has quorum long before that.
    lab.nodes().iter().for_each(|node| lab.expect_fencing(node));
    outage(lab, "cluster-down", |_| lab.stop_services(&lab.nodes()))?;
    lab.nodes().iter().try_for_each(|node| lab.expect(node, "systemctl start pacemaker", &[0]).map(drop))?;
    outage(lab, "agent-entry", |_| {
        lab.stop_services(&lab.nodes())?;
        lab.nodes().iter().try_for_each(|node| lab.run(node, &["rm", ENTRY]).map(drop))?;
        lab.nodes().iter().try_for_each(|node| lab.start_services(node))
    })?;
    for node in lab.nodes().iter().filter(|node| lab.run(node, &["test", "-e", ENTRY]).is_err()) {
        lab.cure_issue(node, "agent-entry", &[])?;
    }

    lab.wait_for_full_strength_within(LIMIT)?;
    lab.use_sync(Rule::Any(1), &[("sync", "strict")])?;
    outage(lab, "no-primary", |primary| {
        lab.expect(primary, DISABLE, &[0])?;
        lab.write_sync_record("illegible")?;
        lab.expect(primary, ENABLE, &[0]).map(drop)
    })
}

fn ban_everywhere(lab: &Lab, resource: &str) -> String {
    format!("for node in {}; do pcs resource ban {resource} $node; done", lab.nodes().join(" "))
}

/// The line is typed on the primary's node.
fn after_typing(lab: &Lab, id: &str, line: &str) -> Verdict {
    outage(lab, id, |primary| lab.expect(primary, &format!("exec >&2; {line}"), &[0]).map(drop))
}

/// The fault gets the primary's node, on which `status` is read afterwards.
fn outage(lab: &Lab, id: &str, fault: impl FnOnce(&str) -> Verdict) -> Verdict {
    let story = || {
        // Pacemaker would give up a node that has crashed too often.
        lab.clean_up_failures()?;
        lab.wait_for_full_strength_within(LIMIT)?;
        let primary = lab.primary()?;
        fault(&primary)?;
        wait::until_true("the outage", LIMIT, || Ok(!commits(lab, &primary)))?;
        let issue = lab.wait_for_issue(&primary, id, &[])?;
        let typed = lead_out(lab, &primary, &[])?;
        let is_its_own = |command: &String| issue["command"] == *command || issue["last_resort"]["command"] == *command;
        demand(typed.iter().any(is_its_own), format!("{typed:?} has no command of {issue}"))?;
        // Clients commit before every node is back.
        lab.nodes().iter().try_for_each(|node| lab.standby_mode(node, false))
    };
    story().map_err(|error| Error::Unexpected(format!("{id}: {error}")))
}
