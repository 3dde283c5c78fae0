//! Texts in the format of a later agent: they stop what could lose data, and little else.

use std::sync::Arc;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, change_notes};
use crate::support::transition::Promotion;

const NEVER: &str = "-1000000";
const NEWER: &str = "v2 anything";
const REFUSAL: &str = "was written by a newer pgbaton (format 2)";

fn replicating(standbys: &[&str]) -> (Arc<Cluster>, Node, Vec<Node>) {
    let cluster = Cluster::new();
    let members: Vec<_> = ["srv1"].iter().chain(standbys).copied().collect();
    cluster.attributes.set_members(&members);
    let (primary, standbys) = cluster.replicating("srv1", standbys);
    primary.call("monitor").run().expect_code(8);
    (cluster, primary, standbys)
}

fn lose(cluster: &Cluster, node: &Node) {
    node.crash();
    cluster.attributes.lose_all_of(&node.name);
    cluster.attributes.set_promoted(&[]);
    cluster.take_address_away();
}

#[test]
fn a_node_that_came_back_alone_doubts_itself_once_it_can_read_the_record() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let (standby, record) = (&standbys[0], cluster.attributes.record());
    lose(&cluster, standby);
    lose(&cluster, &primary);
    cluster.attributes.set_present(&["srv2"]);
    cluster.attributes.set_record(NEWER);
    standby.call("start").run().expect_code(0);
    assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
    let logged = |text| (0..4).map(|_| standby.call("monitor").run().expect_code(0).logged(text)).sum::<usize>();
    assert!(logged(REFUSAL) >= 1);

    cluster.attributes.set_record(&record);
    assert!(logged("srv2 started while half of the nodes or more were away") >= 1);
    assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
}

#[test]
#[ignore = "long"]
fn a_server_found_down_in_maintenance_is_put_on_record() {
    let (cluster, primary, _standbys) = replicating(&["srv2"]);
    cluster.set_maintenance(true);
    lose(&cluster, &primary);
    cluster.attributes.set_record(NEWER);
    primary.call("monitor").meta("interval", "0").run().expect_code(7);
    assert_ne!(cluster.attributes.permanent("srv1", "lacks"), "");
    assert_ne!(cluster.attributes.permanent("srv1", "left"), "");
}

#[test]
#[ignore = "long"]
fn a_primary_without_notes_is_ours_if_its_timeline_was_ordered_and_no_other_node_is_primary() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let new = &standbys[0];
    lose(&cluster, &primary);
    let promotion = Promotion::new(new, &["srv2"]);
    promotion.announce(&[new]);
    promotion.promote().expect_code(0);
    cluster.attributes.set_record(NEWER);
    for (claimant, complaints) in [("srv2", 0), ("srv1", 1)] {
        cluster.attributes.set_timeline(claimant, NEWER);
        change_notes(new, |notes| notes["promoted_server"] = serde_json::Value::Null);
        let answer = new.call("monitor").run().expect_code(8);
        assert_eq!(answer.logged("the promotion scores were not updated"), complaints, "{answer:#?}");
    }
}

#[test]
fn only_the_candidate_objects_to_what_it_cannot_read() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    lose(&cluster, &primary);
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]);
    promotion.announce(&[&standbys[0]]);
    let scores = cluster.attributes.scores();
    cluster.attributes.set_record(NEWER);
    promotion.announce(&[&standbys[1]]);
    assert_eq!(cluster.attributes.scores(), scores);
    promotion.announce(&[&standbys[0]]);
    assert!(cluster.attributes.scores().contains(&format!("srv2={NEVER}")));
}

/// The candidate is the first to vote, and no other node would object.
#[test]
fn the_ballot_of_a_node_that_takes_no_part_forbids_a_promotion_until_it_is_removed() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    lose(&cluster, &primary);
    cluster.attributes.set_paper("srv1", "v2 left 1 0/1");
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]).election_timeout("1");
    promotion.announce(&[&standbys[0]]);
    assert!(cluster.attributes.scores().contains(&format!("srv2={NEVER}")));
    promotion.announce(&[&standbys[1]]);
    let refused =
        promotion.promote().expect_code(1).expect_reason(&format!("the reported WAL position of srv1 {REFUSAL}"));
    refused.expect_reason(&format!("pgbaton -r {} accept-loss", cluster.resource));

    cluster.attributes.lose_all_of("srv1");
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(0);
}

#[test]
fn a_primary_is_still_ours_by_notes_that_are_newer() {
    let (cluster, primary, _standbys) = replicating(&["srv2"]);
    cluster.attributes.set_record(NEWER);
    change_notes(&primary, |notes| notes["version"] = 2.into());
    let answer = primary.call("monitor").run().expect_code(8);
    assert_eq!(answer.logged("the promotion scores were not updated"), 0, "{answer:#?}");
}

#[test]
#[ignore = "long"]
fn a_standby_that_was_promoted_beside_the_primary_is_marked_without_the_record() {
    let (cluster, _primary, standbys) = replicating(&["srv2"]);
    cluster.attributes.set_record(NEWER);
    cluster.attributes.set_promoted(&["srv1"]);
    standbys[0].sql("select pg_promote()");
    standbys[0].call("monitor").run().expect_code(8);
    change_notes(&standbys[0], |notes| assert_eq!(notes["by_hand"], true));
}

#[test]
#[ignore = "long"]
fn the_record_of_a_younger_primary_stays_while_that_publishes_something_newer() {
    let (cluster, primary, _standbys) = replicating(&["srv2"]);
    let younger = format!("{} 2@0/5000000", cluster.attributes.record().replace("srv1", "srv2"));
    cluster.attributes.set_record(&younger);
    cluster.attributes.set_timeline("srv2", NEWER);
    change_notes(&primary, |notes| notes["roster"] = serde_json::Value::Null);
    primary.call("monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.record(), younger);
}

#[test]
#[ignore = "long"]
fn what_a_former_primary_has_left_published_marks_nobody() {
    let (cluster, primary, _standbys) = replicating(&["srv2"]);
    cluster.attributes.set_timeline("srv2", &cluster.attributes.record().replace("srv1", "srv2"));
    cluster.attributes.set_record(NEWER);
    change_notes(&primary, |notes| notes["promoted_server"] = serde_json::Value::Null);
    primary.call("monitor").run().expect_code(8);
    change_notes(&primary, |notes| assert_eq!(notes["by_hand"], false));
}
