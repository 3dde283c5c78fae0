//! With no parameter given, standbys copy a subscriber's failover slot, and nothing is changed while there is none.

use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;
use crate::support::node::{Node, major_version};
use crate::support::wait_until;

const SETTINGS: &str = "select concat_ws(' ', current_setting('hot_standby_feedback'), \
     current_setting('sync_replication_slots'), nullif(current_setting('synchronized_standby_slots'), ''))";
const IS_COPIED: &str = "select synced and not temporary from pg_replication_slots where slot_name = 'shop'";

/// srv1 and its standbys, with the settings of `node prepare` and `wal_level = logical`.
fn publishing(names: &[&str]) -> Vec<Node> {
    let cluster = Cluster::new();
    cluster.attributes.set_members(names);
    let (primary, mut nodes) = cluster.replicating(names[0], &names[1..]);
    nodes.insert(0, primary);
    for node in &nodes {
        let conninfo = format!("{} dbname=postgres", node.sql("show primary_conninfo"));
        node.stop_fast();
        node.configure(&format!("wal_level = logical\nmax_slot_wal_keep_size = 1GB\nprimary_conninfo = '{conninfo}'"));
        if node.name == names[0] { node.run_as_primary() } else { node.run_as_standby() }
    }
    monitor_until(&nodes, "the slots are in use", || {
        nodes[0].sql("select count(*) + 1 from pg_replication_slots where active") == names.len().to_string()
    });
    nodes
}

/// Returns what the monitors have logged.
fn monitor_until(nodes: &[Node], what: &str, holds: impl Fn() -> bool) -> String {
    let (mut log, began) = (String::new(), Instant::now());
    loop {
        for node in nodes {
            let answer = node.call("monitor").parameter("sync", "off").run();
            assert!([0, 8].contains(&answer.code), "{answer:#?}");
            log.extend(answer.log.iter().map(|line| format!("{}: {line}\n", node.name)));
        }
        if holds() {
            return log;
        }
        assert!(began.elapsed() < Duration::from_secs(120), "waited in vain: {what}\n{log}\n{}", nodes[1].server_log());
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn subscriber_of(primary: &Node) -> Node {
    let subscriber = Cluster::new().node("shop");
    subscriber.run_as_primary();
    primary.sql("create publication shop");
    let source = format!("host={} port={} user=postgres", primary.sockets.display(), primary.sql("show port"));
    subscriber.sql(&format!("create subscription shop connection '{source}' publication shop with (failover)"));
    subscriber
}

#[test]
fn a_slot_is_copied_even_from_an_idle_primary_and_the_settings_go_with_it() {
    if major_version() < 17 {
        return;
    }
    let nodes = publishing(&["srv1", "srv2"]);
    let all_have = |settings: [&str; 2]| nodes.iter().map(|node| node.sql(SETTINGS)).eq(settings);
    nodes[0].sql("select pg_create_logical_replication_slot('local', 'pgoutput')");
    let log = monitor_until(&nodes, "one round", || true);
    assert!(all_have(["off off"; 2]) && !log.contains("slot"), "{log}");

    let subscriber = subscriber_of(&nodes[0]);
    // The copy begins after the slot, which then has to pass it.
    nodes[0].sql("create table later ()");
    monitor_until(&nodes, "a usable copy", || nodes[1].sql(IS_COPIED) == "t");
    assert!(all_have(["on on pgbaton_srv2", "on on pgbaton_srv1"]));

    subscriber.sql("drop subscription shop");
    monitor_until(&nodes, "the defaults", || all_have(["off off"; 2]));
    assert_eq!(nodes[1].sql(IS_COPIED), "");
}

#[test]
fn the_administrators_settings_stay() {
    if major_version() < 17 {
        return;
    }
    let nodes = publishing(&["srv1", "srv2"]);
    let configure = |node: &Node, line: &str| {
        let before = std::fs::read_to_string(node.data.join("postgresql.conf")).unwrap();
        node.write("postgresql.conf", &format!("{before}{line}\n"));
        node.sql("select pg_reload_conf()");
    };
    configure(&nodes[0], "synchronized_standby_slots = 'pgbaton_srv2, pgbaton_srv1'");
    nodes[0].sql("select pg_create_logical_replication_slot('shop', 'pgoutput', failover => true)");
    monitor_until(&nodes, "the settings", || nodes[1].sql(SETTINGS) == "on on pgbaton_srv1");
    assert_eq!(nodes[0].sql(SETTINGS), "on on pgbaton_srv2, pgbaton_srv1");

    // The agent's line would override this one.
    configure(&nodes[1], "hot_standby_feedback = off");
    monitor_until(&nodes, "the choice", || nodes[1].sql(SETTINGS) == "off off pgbaton_srv1");
}

#[test]
fn no_subscriber_waits_for_the_agents_slots_where_standbys_use_others() {
    if major_version() < 17 {
        return;
    }
    let nodes = publishing(&["srv1", "srv2"]);
    nodes[0].sql("select pg_create_physical_replication_slot('mine')");
    nodes[1].sql("alter system set primary_slot_name = mine");
    nodes[1].sql("select pg_reload_conf()");
    wait_until("the other slot", || nodes[0].sql("select slot_name from pg_replication_slots where active") == "mine");
    nodes[0].sql("select pg_create_logical_replication_slot('shop', 'pgoutput', failover => true)");

    // A standby reads the primary's number of failover slots every 5 s.
    let began = Instant::now();
    let log = monitor_until(&nodes, "some rounds", || began.elapsed() > Duration::from_secs(8));
    assert!(nodes.iter().all(|node| node.sql(SETTINGS) == "off off"), "{log}");
}
