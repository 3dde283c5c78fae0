//! A last primary with unlogged tables stays down at its start, and is started as a primary once it is elected.

use crate::support::node::{Node, Seen, change_notes};
use crate::support::synchronous::{ALL, Trio, setting, waiting_commit};
use crate::support::transition::Promotion;

const ROWS: &str = "select count(*) from sessions";
const TIMELINE: &str = "select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)::int";

/// With 1000 unlogged rows, after `pcs resource disable`.
fn stopped(parameters: &[(&'static str, &'static str)]) -> Trio {
    let mut trio = Trio::new();
    trio.parameters.extend(parameters);
    trio.srv1.sql("create unlogged table sessions (id serial primary key)");
    trio.srv1.sql("insert into sessions select from generate_series(1, 1000)");
    trio.await_claim(if parameters.contains(&("sync", "off")) { "" } else { "2 srv1,srv2,srv3" });
    trio.with(trio.srv1.pre_demote()).meta("notify_stop_uname", &ALL.join(" ")).run().expect_code(0);
    let demotion = trio.call(&trio.srv1, "demote").meta("notify_promoted_uname", "srv1");
    demotion.meta("notify_demote_uname", "srv1").run().expect_code(0);
    trio.cluster.attributes.set_promoted(&[]);
    trio.notify(&trio.srv1, ("post", "demote"), "srv1");
    trio.cluster.take_address_away();
    for node in all(&trio) {
        trio.call(node, "stop").run().expect_code(0);
    }
    trio
}

fn all(trio: &Trio) -> [&Node; 3] {
    [&trio.srv1, &trio.srv2, &trio.srv3]
}

fn start(trio: &Trio, nodes: &[&Node]) {
    for node in nodes {
        trio.call(node, "start").run().expect_code(0);
    }
}

fn conclude(trio: &Trio, primary: &Node, on: &Node) {
    trio.cluster.attributes.set_promoted(&[&primary.name]);
    let notify = trio.with(Promotion::new(primary, &ALL).told(on.call("notify")));
    notify.meta("notify_type", "post").meta("notify_operation", "promote").run().expect_code(0);
}

#[test]
fn a_stop_and_start_keeps_rows_and_sequences() {
    let trio = stopped(&[("sync", "off")]);
    start(&trio, &all(&trio));
    trio.call(&trio.srv1, "monitor").run().expect_code(0);
    assert_eq!(trio.srv1.seen(), Seen::Down);
    assert!(trio.cluster.attributes.scores().contains("srv1=1002"), "{}", trio.cluster.attributes.scores());

    trio.promote(&all(&trio)).expect_code(0);
    assert_eq!([trio.srv1.sql(ROWS), trio.srv1.sql(TIMELINE)], ["1000", "1"]);
    assert_eq!(trio.srv1.sql("insert into sessions default values returning id"), "1001");
    assert_eq!(ALL.map(|node| trio.cluster.attributes.paper(node)), ["", "", ""]);

    trio.cluster.move_address_to(&trio.srv1);
    conclude(&trio, &trio.srv1, &trio.srv2);
    change_notes(&trio.srv2, |notes| assert!(notes["undecided_since_ms"].is_null(), "{notes}"));
    trio.monitor();
    assert_eq!(trio.cluster.attributes.permanent("srv1", "left"), "");
    trio.srv1.await_streaming("srv2");
}

#[test]
fn the_first_commit_waits_for_a_standby_whatever_the_files_have_said() {
    let trio = stopped(&[]);
    let settings = std::fs::read_to_string(trio.srv1.data.join("postgresql.auto.conf")).unwrap();
    trio.srv1.write("postgresql.auto.conf", &format!("{settings}synchronous_standby_names = ''\n"));
    start(&trio, &all(&trio));
    trio.promote(&all(&trio)).expect_code(0);
    assert_eq!([trio.srv1.sql(ROWS), setting(&trio.srv1)], ["1000", "ANY 1 (srv2, srv3)"]);
    let commit = waiting_commit(&trio.srv1, 1);
    trio.cluster.move_address_to(&trio.srv1);
    assert!(commit.join().unwrap());
}

#[test]
fn with_a_node_away_it_is_promoted_to_a_new_timeline() {
    let trio = stopped(&[]);
    trio.cluster.attributes.set_present(&["srv1", "srv2"]);
    let present = [&trio.srv1, &trio.srv2];
    start(&trio, &present);
    let answer = trio.promote(&present).expect_code(0);
    assert_eq!(answer.logged("srv3 is away, and may have been promoted meanwhile"), 1, "{answer:#?}");
    assert_eq!([trio.srv1.sql(ROWS), trio.srv1.sql(TIMELINE)], ["0", "2"]);
}

/// As if a snapshot had been put back on all nodes.
#[test]
fn a_copy_with_less_wal_than_is_on_record_is_promoted_to_a_new_timeline() {
    let trio = stopped(&[]);
    let recorded = trio.cluster.attributes.permanent("srv1", "left");
    let later = recorded.replacen("0/", "1/", 1);
    assert_ne!(later, recorded);
    trio.cluster.attributes.set_permanent("srv1", "left", &later);
    start(&trio, &all(&trio));
    let answer = trio.promote(&all(&trio)).expect_code(0);
    assert_eq!(answer.logged("the cluster has had WAL up to 1/"), 1, "{answer:#?}");
    assert_eq!(trio.srv1.sql(TIMELINE), "2");
}

#[test]
fn it_is_not_started_beside_another_primary() {
    let trio = stopped(&[]);
    start(&trio, &all(&trio));
    trio.promote(&[&trio.srv2, &trio.srv1, &trio.srv3]).expect_code(0);
    assert_eq!(trio.srv1.seen(), Seen::Down);
    trio.promote(&all(&trio)).expect_code(1).expect_reason("srv2");
    assert_eq!(trio.srv1.seen(), Seen::Down);

    trio.cluster.move_address_to(&trio.srv2);
    conclude(&trio, &trio.srv2, &trio.srv1);
    trio.srv1.await_seen(Seen::Standby);
    trio.srv2.await_streaming("srv1");
}

#[test]
fn without_an_election_it_becomes_a_standby_in_the_end() {
    let trio = stopped(&[]);
    start(&trio, &[&trio.srv1]);
    change_notes(&trio.srv1, |notes| notes["deferred_start"]["awaits_election_ms"] = (-120_000).into());
    let answer = trio.call(&trio.srv1, "monitor").run().expect_code(0);
    assert_eq!(answer.logged("empties its unlogged tables"), 1, "{answer:#?}");
    trio.srv1.await_seen(Seen::Standby);
}

#[test]
fn tables_that_may_be_discarded_keep_no_server_down() {
    let trio = stopped(&[("unlogged", "discard")]);
    start(&trio, &[&trio.srv1]);
    assert_eq!(trio.srv1.seen(), Seen::Standby);
}
