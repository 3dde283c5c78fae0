//! A demoted server stays down while its node has a virtual address. The scenarios move a real one.

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, change_notes};
use crate::support::transition::Promotion;

/// The old and the new primary, before the first monitors. A loopback address never leaves.
fn switched_over() -> (Node, Node) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let (old, mut standbys) = cluster.replicating("srv1", &["srv2"]);
    let new = standbys.remove(0);
    old.call("monitor").run().expect_code(8);
    old.pre_demote().meta("notify_promote_uname", "srv2").run().expect_code(0);
    change_notes(&old, |notes| {
        notes["departure"] = json!({ "addresses": ["127.0.0.9"], "resources": ["vip"], "seconds": 600 });
    });
    let demotion = old.call("demote").meta("notify_promoted_uname", "srv1").meta("notify_demote_uname", "srv1");
    demotion.run().expect_code(0);
    let promotion = Promotion::new(&new, &["srv1", "srv2"]);
    promotion.announce(&[&old, &new]);
    promotion.promote().expect_code(0);
    promotion.conclude(&old);
    assert_eq!(old.postmaster(), None);
    (old, new)
}

#[test]
fn an_address_that_stays_keeps_the_server_down_only_for_the_time_of_its_stop() {
    let (old, _new) = switched_over();
    old.call("monitor").run().expect_code(0);
    assert_eq!(old.postmaster(), None);

    change_notes(&old, |notes| notes["deferred_start"]["departure"]["seconds"] = 0.into());
    let answer = old.call("monitor").run().expect_code(0);
    assert_eq!(answer.logged("Pacemaker has not stopped 127.0.0.9"), 1, "{answer:#?}");
    old.await_seen(Seen::Standby);
}

/// The new primary goes on alone, and no monitor of its own notices that.
#[test]
fn maintenance_before_the_first_monitor_disqualifies_the_node() {
    let (old, new) = switched_over();
    new.call("monitor").run().expect_code(8);
    change_notes(&old, |notes| {
        assert!(notes["watched_ms"].is_number(), "{notes}");
        notes["watched_ms"] = (-3_600_000).into();
    });
    old.call("monitor").run().expect_code(0);
    let lacks = old.cluster.attributes.permanent("srv1", "lacks");
    assert!(lacks.contains("monitor"), "{lacks}");
}
