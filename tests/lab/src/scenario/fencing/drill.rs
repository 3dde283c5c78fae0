//! `pgbaton drill`, with devices that are right, swapped and dead.

use super::create::PAGE;
use super::sbd::{busy_client, end};
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::scenario::setup::examples;

/// The agent reads its options, as real ones do. Otherwise the fencer may die of SIGPIPE while it writes them.
const FEIGNED_SUCCESS: &str = r"printf '#!/bin/sh\ncat >/dev/null\n' >/root/feigned; chmod +x /root/feigned
    mount --bind /root/feigned /usr/sbin/fence_lab";

/// The page's command passes, and that node alone has lost its power. Returns what it printed.
pub(super) fn passes(lab: &Lab, here: &str, node: &str, options: &str) -> Result<String> {
    let ([example], boots) = (examples(PAGE, "Testing fencing")?, lab.boots());
    lab.wait_until_all_is_well(here)?;
    lab.expect_drill(node);
    let said = lab.expect(here, &format!("{} {options} --yes", example.replace("srv2", node)), &[0])?;
    assert_says(&said, &["has passed the drill", "back with a new boot ID", "could take over again"])?;
    lab.assert_only_fenced(node, &boots).map(|()| said)
}

fn is_on_record(lab: &Lab, node: &str) -> bool {
    lab.run_somewhere(&["crm_attribute", "--type=nodes", "--name=pgbaton_drilled", "--query", "--node", node]).is_ok()
}

/// A standby, a primary after a switchover, and one as it is. No row is lost, and `doctor` no longer asks for a drill.
pub(crate) fn of_each_node(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let ([primary, first, second], boots) = (lab.cast()?, lab.boots());
    lab.wait_for_findings(&primary, &["note drill no drill has shown that fencing resets srv1, srv2, srv3"])?;
    let refuses = |arguments: &str, code, words| {
        assert_says(&lab.expect(&first, &format!("pgbaton drill {arguments}"), &[code])?, &[words])
    };
    refuses(&format!("{first} --yes"), 107, "is this node")?;
    refuses("srv9 --yes", 68, "no node")?;
    refuses(&format!("{second} --failover --yes"), 107, "is not the primary")?;
    refuses(&second, 64, "add --yes")?;
    refuses(&format!("{primary} --dry-run"), 0, "Move the primary away")?;
    lab.sql(&first, "select pg_wal_replay_pause()")?;
    refuses(&format!("{second} --yes"), 107, "pgsql is not well")?;
    lab.sql(&first, "select pg_wal_replay_resume()")?;
    lab.assert_nobody_fenced(&boots)?;

    let client = busy_client(lab)?;
    passes(lab, &primary, &first, "")?;
    let said = passes(lab, &first, &primary, "")?;
    demand(lab.primary()? != primary && !said.contains("another node was promoted"), said)?;
    if lab.primary()? != second {
        lab.expect(&first, &format!("pgbaton switchover --to {second} --yes"), &[0])?;
    }
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    let said = passes(lab, &first, &second, "--failover")?;
    assert_says(&said, &["another node was promoted", "the address had followed"])?;
    end(lab, client)?;
    lab.wait_for_grade(&primary, &["drill"], "ok")
}

fn plug(lab: &Lab, device_of: &str, outlet: &str) -> Verdict {
    let device = format!("fence_{device_of}");
    lab.run_somewhere(&["crm_resource", "-r", &device, "--set-parameter", "plug", "--parameter-value", outlet])?;
    lab.wait_until_idle()
}

/// The device's agent runs on the primary, and reports success.
pub(crate) fn with_two_plugs_swapped(lab: &Lab) -> Verdict {
    swap_two_plugs(lab, |[primary, ..]| primary, &[])
}

/// The device's agent runs on the node that it hits, so the fencing times out.
pub(crate) fn hits_the_fence_agents_node(lab: &Lab) -> Verdict {
    swap_two_plugs(lab, |[.., second]| second, &["Pacemaker reports the fencing as failed"])
}

/// With `panic`, a node that hears of its fencing resets itself, and the lab does not boot it after that.
fn let_the_spared_node_run(lab: &Lab) -> Verdict {
    lab.set_property("fence-reaction", "stop")
}

fn swap_two_plugs(lab: &Lab, runs_the_agent: fn(&[String; 3]) -> &String, also_says: &[&str]) -> Verdict {
    let_the_spared_node_run(lab)?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let (cast, client) = (lab.cast()?, busy_client(lab)?);
    let device = format!("fence_{}", cast[1]);
    lab.run_somewhere(&["pcs", "constraint", "location", &device, "prefers", runs_the_agent(&cast)])?;
    let [primary, first, second] = cast;
    plug(lab, &first, &second)?;
    plug(lab, &second, &first)?;
    // The drill hits the second, whose own fencing then hits the first.
    lab.expect_drill(&second);
    lab.expect_fencing(&first);
    let said = lab.expect(&primary, &format!("pgbaton drill {first} --yes"), &[1])?;
    assert_says(&said, &[&format!("the fencing of {first} has hit {second}")])?;
    assert_says(&said, also_says)?;
    // As the drill advises. Pacemaker may have done it already, by the other device.
    lab.power_off(&first)?;
    lab.power_on(&first)?;
    lab.wait_until("quorum", std::time::Duration::from_secs(90), |state| state.quorum)?;
    plug(lab, &first, &first)?;
    plug(lab, &second, &second)?;
    end(lab, client)?;
    demand(!is_on_record(lab, &first), "a failed drill is on record")
}

/// First it fails, which takes an earlier drill off the record. Then it reports success and does nothing.
pub(crate) fn with_a_dead_device(lab: &Lab) -> Verdict {
    let_the_spared_node_run(lab)?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let ([primary, node, _], client) = (lab.cast()?, busy_client(lab)?);
    passes(lab, &primary, &node, "")?;
    demand(is_on_record(lab, &node), "the drill is not on record")?;
    let (drill, boots) = (format!("pgbaton drill {node} --yes"), lab.boots());
    plug(lab, &node, "nowhere")?;
    assert_says(&lab.expect(&primary, &drill, &[1])?, &[&format!("the fencing of {node} has failed")])?;
    demand(!is_on_record(lab, &node), "a failed drill is on record")?;

    for other in lab.nodes().iter().filter(|other| **other != node) {
        lab.run(other, &["sh", "-ec", FEIGNED_SUCCESS])?;
    }
    lab.wait_until_all_is_well(&primary)?;
    assert_says(&lab.expect(&primary, &drill, &[1])?, &[&format!("{node} still runs"), "reset it by hand"])?;
    lab.assert_nobody_fenced(&boots)?;
    lab.power_off(&node)?;
    lab.power_on(&node)?;
    end(lab, client)
}
