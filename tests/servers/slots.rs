//! The replication slots that the agent keeps: who gets one, who uses it, how far it moves, when it goes, and that no
//! other slot is touched.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use nix::sys::signal::Signal;

use crate::support::agent::Answer;
use crate::support::cluster::Cluster;
use crate::support::node::Node;
use crate::support::processes::{await_titled, signal};
use crate::support::trace::executed_by;
use crate::support::transition::Promotion;
use crate::support::volume::SmallVolume;
use crate::support::wait_until;

const ALL: &str = "select coalesce(string_agg(slot_name, ' ' order by slot_name), '') from pg_replication_slots";
const ACTIVE: &str =
    "select coalesce(string_agg(slot_name, ' ' order by slot_name), '') from pg_replication_slots where active";
const NAME: &str = "select current_setting('primary_slot_name')";

/// srv1 is the primary of three nodes; srv4 is a node of the cluster without an instance.
fn replicating() -> (Arc<Cluster>, Node, Vec<Node>) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3", "srv4"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    (cluster, primary, standbys)
}

fn monitor(node: &Node, slots: &str) -> Answer {
    let answer = node.call("monitor").parameter("slots", slots).run();
    assert!([0, 8].contains(&answer.code), "{answer:#?}");
    answer
}

/// All nodes have slots, and the standbys use theirs.
fn with_slots() -> (Arc<Cluster>, Node, Vec<Node>) {
    let (cluster, primary, standbys) = replicating();
    monitor(&primary, "yes");
    for standby in &standbys {
        monitor(standby, "yes");
    }
    wait_until("the slots are in use", || primary.sql(ACTIVE) == "pgbaton_srv2 pgbaton_srv3");
    (cluster, primary, standbys)
}

fn notes_of(node: &Node) -> PathBuf {
    node.data.with_file_name("run").join(format!("pgbaton-{}.json", node.cluster.resource))
}

/// As if the note had been made at boot.
/// An hour before the machine's boot, in the notes' milliseconds: a test asks nobody how long the machine has been up.
const LONG_AGO: i64 = -3_600_000;

fn backdate(node: &Node, note: &str, value: serde_json::Value) {
    let text = fs::read_to_string(notes_of(node)).unwrap();
    let mut notes: serde_json::Value = serde_json::from_str(&text).unwrap();
    notes["slots"][note] = value;
    fs::write(notes_of(node), notes.to_string()).unwrap();
}

fn set(node: &Node, setting: &str) {
    node.sql(&format!("alter system set {setting}"));
    node.sql("select pg_reload_conf()");
    let (name, value) = setting.split_once(" = ").unwrap();
    let shown = format!("select current_setting('{name}')");
    wait_until(setting, || node.sql(&shown) == value.trim_matches('\''));
}

/// Fills WAL segments.
fn write_segments(primary: &Node, count: usize) {
    for _ in 0..count {
        primary.sql("select pg_logical_emit_message(true, 'test', 'x')");
        primary.sql("select pg_switch_wal()");
    }
}

fn restart(node: &Node, slot: &str) -> String {
    node.sql(&format!("select restart_lsn from pg_replication_slots where slot_name = '{slot}'"))
}

fn segments_behind(standby: &Node, slot: &str) -> i64 {
    let query = format!(
        "select ((pg_last_wal_replay_lsn() - restart_lsn) / 16777216)::bigint from pg_replication_slots where slot_name = '{slot}'"
    );
    standby.sql(&query).parse().unwrap()
}

#[test]
fn every_other_instance_gets_a_slot_on_every_node_and_uses_the_primarys() {
    let (cluster, primary, standbys) = with_slots();
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2 pgbaton_srv3");
    assert_eq!(standbys[0].sql(ALL), "pgbaton_srv1 pgbaton_srv3");
    assert_eq!(standbys[1].sql(ALL), "pgbaton_srv1 pgbaton_srv2");
    assert_eq!(standbys[0].sql(NAME), "pgbaton_srv2");
    assert_eq!(cluster.attributes.hold("srv1"), "srv2=- srv3=-");
    assert_eq!(primary.sql("select count(*) from pg_replication_slots where restart_lsn is null"), "0");
}

/// PostgreSQL shows 63 bytes of its name. Its slot has another one, and moves while it streams without.
#[test]
#[ignore = "long"]
fn the_slot_of_a_node_with_a_long_name_moves_with_it() {
    let cluster = Cluster::new();
    let long = "standby-with-a-long-name.in-a-long-department.of-a-long.example.org";
    cluster.attributes.set_members(&["srv1", long]);
    cluster.attributes.set_score(long, "1000");
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    let standby = cluster.backup_of(&primary, long);
    standby.run_as_standby();
    primary.await_streaming(&long[..63]);
    monitor(&primary, "yes");
    let slots = primary.sql(ALL);
    let slot = slots.strip_prefix("pgbaton_srv1 ").unwrap();
    assert!(slot.starts_with("pgbaton_standby"), "{slot}");
    let made = restart(&primary, slot);
    write_segments(&primary, 3);
    let end = primary.sql("select pg_current_wal_flush_lsn()");
    let flushed = format!("select count(*) from pg_stat_replication where flush_lsn >= '{end}'");
    wait_until("all is received", || primary.sql(&flushed) == "1");
    monitor(&primary, "yes");
    assert_ne!(restart(&primary, slot), made);
}

#[test]
fn a_steady_monitor_with_slots_executes_at_most_one_program_on_a_primary_and_none_on_a_standby() {
    let (_cluster, primary, standbys) = with_slots();
    for standby in &standbys {
        primary.await_streaming(&standby.name);
    }
    monitor(&primary, "yes");
    for standby in &standbys {
        monitor(standby, "yes");
        let call = standby.call("monitor").parameter("slots", "yes");
        assert_eq!(executed_by(call.command()), [""; 0]);
    }
    let executed = executed_by(primary.call("monitor").parameter("slots", "yes").command());
    assert!(executed.len() <= 1, "{executed:?}");
}

#[test]
fn auto_uses_slots_only_where_their_size_is_bounded() {
    let (cluster, primary, standbys) = replicating();
    monitor(&primary, "auto");
    monitor(&standbys[0], "auto");
    assert_eq!((primary.sql(ALL).as_str(), cluster.attributes.hold("srv1").as_str()), ("", ""));
    for node in [&primary, &standbys[0]] {
        set(node, "max_slot_wal_keep_size = '1GB'");
        monitor(node, "auto");
    }
    wait_until("the slot is in use", || primary.sql(ACTIVE) == "pgbaton_srv2");
}

#[test]
fn a_slot_that_the_administrator_has_named_is_left_alone() {
    let (_cluster, primary, standbys) = replicating();
    primary.sql("select pg_create_physical_replication_slot('mine')");
    set(&standbys[0], "primary_slot_name = 'mine'");
    for slots in ["yes", "no"] {
        monitor(&primary, slots);
        monitor(&standbys[0], slots);
        assert_eq!(standbys[0].sql(NAME), "mine");
        assert!(primary.sql(ALL).contains("mine"));
    }
}

#[test]
#[ignore = "long"]
fn a_standby_asks_for_no_slot_that_is_not_there() {
    let (cluster, primary, standbys) = replicating();
    cluster.attributes.set_promoted(&["srv1"]);
    monitor(&standbys[0], "yes");
    monitor(&standbys[0], "yes");
    assert_eq!(standbys[0].sql(NAME), "");
    cluster.attributes.take_calls();
    monitor(&standbys[0], "yes");
    assert_eq!(about_slots(&cluster), [""; 0]);
    monitor(&primary, "yes");
    standbys[0].call("notify").meta("notify_type", "post").meta("notify_operation", "promote").run().expect_code(0);
    monitor(&standbys[0], "yes");
    wait_until("the slot is in use", || primary.sql(ACTIVE) == "pgbaton_srv2");
}

#[test]
fn a_standby_whose_monitor_came_before_the_primarys_takes_its_slot_at_the_next() {
    let (cluster, primary, standbys) = replicating();
    cluster.attributes.set_promoted(&["srv1"]);
    monitor(&standbys[0], "yes");
    monitor(&primary, "yes");
    monitor(&standbys[0], "yes");
    wait_until("the slot is in use", || primary.sql(ACTIVE) == "pgbaton_srv2");
}

/// No monitor has seen the name in effect before a rewind takes it out again.
#[test]
fn a_name_that_was_cleared_while_the_server_was_down_is_set_again() {
    let (_cluster, primary, standbys) = with_slots();
    let standby = &standbys[0];
    standby.stop_fast();
    let settings = fs::read_to_string(standby.data.join("postgresql.auto.conf")).unwrap();
    standby.write("postgresql.auto.conf", &format!("{settings}primary_slot_name = ''\n"));
    standby.call("start").parameter("slots", "yes").run_to_the_end().expect_code(0);
    wait_until("the slots are in use", || {
        monitor(standby, "yes");
        primary.sql(ACTIVE) == "pgbaton_srv2 pgbaton_srv3"
    });
}

#[test]
#[ignore = "long"]
fn the_name_in_copied_files_is_corrected() {
    let (_cluster, primary, standbys) = with_slots();
    set(&standbys[0], "primary_slot_name = 'pgbaton_srv3'");
    backdate(&standbys[0], "name_asked_ms", serde_json::Value::Null);
    monitor(&standbys[0], "yes");
    wait_until("its own name", || standbys[0].sql(NAME) == "pgbaton_srv2");
    wait_until("the slots are in use", || primary.sql(ACTIVE) == "pgbaton_srv2 pgbaton_srv3");
}

#[test]
fn a_standby_that_cannot_stream_for_want_of_its_slot_streams_without() {
    let (cluster, primary, standbys) = with_slots();
    let of_slot = "from pg_replication_slots where slot_name = 'pgbaton_srv2'";
    cluster.take_address_away();
    primary.sql(&format!("select pg_terminate_backend(active_pid) {of_slot}"));
    wait_until("the slot is gone", || {
        primary.sql(&format!("select pg_drop_replication_slot(slot_name) {of_slot} and not active"));
        primary.sql(ALL) == "pgbaton_srv1 pgbaton_srv3"
    });
    cluster.move_address_to(&primary);
    cluster.attributes.set_hold("srv1", "srv3=-");
    monitor(&standbys[0], "yes");
    assert_eq!(standbys[0].sql(NAME), "pgbaton_srv2");
    // For the moment between its connection and the refusal, a receiver counts as streaming.
    wait_until("the name is taken back", || {
        backdate(&standbys[0], "unfed_since_ms", LONG_AGO.into());
        backdate(&standbys[0], "name_asked_ms", serde_json::Value::Null);
        monitor(&standbys[0], "yes");
        standbys[0].sql(NAME).is_empty()
    });
    primary.await_streaming("srv2");
}

#[test]
fn no_takes_back_what_the_agent_made_and_nothing_else() {
    let (cluster, primary, standbys) = with_slots();
    primary.sql("select pg_create_physical_replication_slot('mine')");
    monitor(&primary, "no");
    assert_eq!(primary.sql(ALL), "mine pgbaton_srv2 pgbaton_srv3");
    assert_eq!(cluster.attributes.hold("srv1"), "");
    for standby in &standbys {
        monitor(standby, "no");
        wait_until("the name is taken back", || standby.sql(NAME).is_empty());
        assert_eq!(standby.sql(ALL), "");
        primary.await_streaming(&standby.name);
    }
    wait_until("the slots are idle", || primary.sql(ACTIVE).is_empty());
    monitor(&primary, "no");
    assert_eq!(primary.sql(ALL), "mine");
}

#[test]
fn a_standby_moves_the_others_slots_as_far_as_the_primary_allows() {
    let (cluster, primary, standbys) = with_slots();
    let standby = &standbys[0];
    let hold = cluster.attributes.hold("srv1");
    let mut looks = 0;
    for _ in 0..4 {
        write_segments(&primary, 5);
        primary.await_streaming("srv2");
        cluster.attributes.take_calls();
        monitor(standby, "yes");
        looks += about_slots(&cluster).len();
    }
    assert_eq!(looks, 4);
    assert!(
        (7..=8).contains(&segments_behind(standby, "pgbaton_srv3")),
        "{}",
        segments_behind(standby, "pgbaton_srv3")
    );
    let held = restart(standby, "pgbaton_srv3");
    cluster.attributes.set_hold("srv1", &format!("srv2=- srv3={held}"));
    write_segments(&primary, 5);
    primary.await_streaming("srv2");
    monitor(standby, "yes");
    assert_eq!(restart(standby, "pgbaton_srv3"), held);
    assert!(segments_behind(standby, "pgbaton_srv1") < 9);
    for unusable in ["", "nonsense"] {
        cluster.attributes.set_hold("srv1", unusable);
        write_segments(&primary, 5);
        primary.await_streaming("srv2");
        let before = restart(standby, "pgbaton_srv1");
        monitor(standby, "yes");
        assert_eq!(restart(standby, "pgbaton_srv1"), before);
    }
    cluster.attributes.set_hold("srv1", &hold);
    cluster.attributes.set_hold("srv3", &hold);
    backdate(standby, "look_failed_ms", serde_json::Value::Null);
    let before = restart(standby, "pgbaton_srv1");
    monitor(standby, "yes");
    assert_eq!(restart(standby, "pgbaton_srv1"), before, "two nodes have a word");
}

#[test]
#[ignore = "long"]
fn the_primary_tells_rarely_who_is_away() {
    let (cluster, primary, standbys) = with_slots();
    standbys[1].crash();
    wait_until("its sender's end", || primary.sql("select count(*) from pg_stat_replication") == "1");
    wait_until("the slot is idle", || primary.sql(ACTIVE) == "pgbaton_srv2");
    monitor(&primary, "yes");
    let position = restart(&primary, "pgbaton_srv3");
    assert_eq!(cluster.attributes.hold("srv1"), format!("srv2=- srv3={position}"));
    write_segments(&primary, 5);
    primary.await_streaming("srv2");
    cluster.attributes.take_calls();
    monitor(&primary, "yes");
    assert_eq!(cluster.attributes.take_calls().iter().filter(|call| call.contains("-hold]")).count(), 0);
    assert_eq!(restart(&primary, "pgbaton_srv3"), position);
}

#[test]
fn what_the_primary_published_goes_with_its_role() {
    for (action, code) in [("demote", 0), ("stop", 0)] {
        let (cluster, primary, _standbys) = with_slots();
        assert!(!cluster.attributes.hold("srv1").is_empty());
        primary.call(action).parameter("slots", "yes").run().expect_code(code);
        assert_eq!(cluster.attributes.hold("srv1"), "", "{action}");
    }
    let (cluster, primary, _standbys) = with_slots();
    primary.crash();
    primary.call("stop").run().expect_code(0);
    assert_eq!(cluster.attributes.hold("srv1"), "");
}

#[test]
fn a_new_primary_has_the_slots_of_all_others() {
    let (_cluster, primary, standbys) = with_slots();
    write_segments(&primary, 3);
    primary.await_streaming("srv2");
    primary.crash();
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(0);
    standbys[0].cluster.move_address_to(&standbys[0]);
    wait_until("srv3 uses its slot", || standbys[0].sql(ACTIVE) == "pgbaton_srv3");
    monitor(&standbys[0], "yes");
    assert_eq!(standbys[0].sql(ALL), "pgbaton_srv1 pgbaton_srv2 pgbaton_srv3");
    assert!(standbys[0].cluster.attributes.hold("srv2").starts_with("srv1="));
}

const STATUS_OF_SRV3: &str = "select wal_status from pg_replication_slots where slot_name = 'pgbaton_srv3'";

/// srv3 is down.
fn with_an_idle_slot_of_one_segment() -> (Arc<Cluster>, Node, Vec<Node>) {
    let (cluster, primary, standbys) = with_slots();
    standbys[1].crash();
    wait_until("the slot is idle", || primary.sql(ACTIVE) == "pgbaton_srv2");
    for setting in ["wal_keep_size = '0'", "max_slot_wal_keep_size = '16MB'"] {
        set(&primary, setting);
    }
    (cluster, primary, standbys)
}

fn lose_the_idle_slot(primary: &Node) {
    write_segments(primary, 4);
    primary.sql("checkpoint");
    assert_eq!(primary.sql(STATUS_OF_SRV3), "lost");
}

#[test]
fn a_slot_that_the_server_invalidated_is_made_anew() {
    let (_cluster, primary, _standbys) = with_an_idle_slot_of_one_segment();
    lose_the_idle_slot(&primary);
    monitor(&primary, "auto");
    assert_eq!(primary.sql(STATUS_OF_SRV3), "reserved");
}

/// As it is every few seconds while a standby that is too far behind tries to stream.
#[test]
#[ignore = "long"]
fn a_slot_that_is_lost_again_and_again_does_not_fill_the_log() {
    let (_cluster, primary, _standbys) = with_an_idle_slot_of_one_segment();
    let mut lines = Vec::new();
    for _ in 0..4 {
        lose_the_idle_slot(&primary);
        let answer = monitor(&primary, "auto");
        assert_eq!(primary.sql(STATUS_OF_SRV3), "reserved");
        lines.push(answer.logged("the replication slot pgbaton_srv3"));
        monitor(&primary, "auto");
    }
    assert_eq!(lines, [1, 1, 0, 0]);
}

/// No notification tells that a part of the cluster is there again.
#[test]
#[ignore = "long"]
fn an_instance_that_was_cut_off_at_the_first_look_gets_its_slot() {
    let (cluster, primary, standbys) = replicating();
    standbys[1].crash();
    cluster.attributes.set_score("srv3", "");
    monitor(&primary, "yes");
    monitor(&standbys[0], "yes");
    wait_until("the only slot is in use", || primary.sql(ACTIVE) == "pgbaton_srv2");
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2");
    standbys[1].run_as_standby();
    primary.await_streaming("srv3");
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2", "the cluster is not asked at every monitor");
    backdate(&primary, "nodes_asked_ms", LONG_AGO.into());
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2 pgbaton_srv3");
}

#[test]
fn the_slot_of_a_node_that_left_the_cluster_goes_after_a_while() {
    let (cluster, primary, standbys) = with_slots();
    standbys[1].crash();
    wait_until("the slot is idle", || primary.sql(ACTIVE) == "pgbaton_srv2");
    cluster.attributes.set_members(&["srv1", "srv2", "srv4"]);
    cluster.attributes.set_score("srv3", "");
    for node in [&primary, &standbys[0]] {
        node.call("notify").meta("notify_type", "post").meta("notify_operation", "stop").run().expect_code(0);
        monitor(node, "yes");
        assert!(node.sql(ALL).contains("pgbaton_srv3"));
        backdate(node, "left", serde_json::json!({"pgbaton_srv3": LONG_AGO}));
        let answer = monitor(node, "yes");
        assert!(!node.sql(ALL).contains("pgbaton_srv3"), "{answer:#?}");
    }
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2");
}

#[test]
fn the_dropped_slot_of_a_removed_node_stays_away_despite_its_score_and_a_failed_query() {
    let (cluster, primary, standbys) = with_slots();
    standbys[1].crash();
    wait_until("the slot is idle", || primary.sql(ACTIVE) == "pgbaton_srv2");
    cluster.attributes.set_members(&[]);
    backdate(&primary, "nodes_asked_ms", LONG_AGO.into());
    monitor(&primary, "yes");
    assert!(fs::read_to_string(notes_of(&primary)).unwrap().contains("read the cluster's nodes"));

    cluster.attributes.set_members(&["srv1", "srv2"]);
    cluster.attributes.set_score("srv3", "-1000000");
    primary.sql("select pg_drop_replication_slot('pgbaton_srv3')");
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "pgbaton_srv1 pgbaton_srv2");
}

#[test]
#[ignore = "long"]
fn what_the_role_may_not_is_told_once_and_fails_nothing() {
    let (cluster, primary, standbys) = replicating();
    primary.sql("create role watcher login; grant pg_monitor to watcher");
    primary.await_streaming("srv2");
    let watch = |node: &Node| node.call("monitor").parameter("slots", "yes").parameter("pguser", "watcher").run();
    let answer = watch(&primary).expect_code(8);
    assert_eq!(answer.logged("cannot create the replication slot pgbaton_srv2"), 1, "{answer:#?}");
    assert_eq!(answer.logged("REPLICATION"), 3, "{answer:#?}");
    assert_eq!(watch(&primary).expect_code(8).logged("cannot"), 0);
    cluster.attributes.set_hold("srv1", "srv2=-");
    let answer = watch(&standbys[0]).expect_code(0);
    assert_eq!(answer.logged("cannot set primary_slot_name"), 1, "{answer:#?}");
    assert_eq!(watch(&standbys[0]).expect_code(0).logged("cannot"), 0);
}

#[test]
#[ignore = "long"]
fn a_cluster_that_does_not_answer_fails_nothing() {
    let (cluster, primary, standbys) = with_slots();
    write_segments(&primary, 5);
    primary.await_streaming("srv2");
    cluster.attributes.break_down();
    let answer = monitor(&standbys[0], "yes");
    assert_eq!(answer.logged("cannot read what the primary published"), 1, "{answer:#?}");
    assert_eq!(monitor(&standbys[0], "yes").logged("cannot"), 0);
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ACTIVE), "pgbaton_srv2 pgbaton_srv3");
}

#[test]
#[ignore = "long"]
fn a_slip_in_the_parameter_is_told_once_and_changes_nothing() {
    let (_cluster, primary, _standbys) = with_slots();
    assert_eq!(monitor(&primary, "perhaps").logged("parameter slots is 'perhaps'"), 1);
    assert_eq!(monitor(&primary, "perhaps").logged("parameter slots"), 0);
    assert_eq!(primary.sql(ACTIVE), "pgbaton_srv2 pgbaton_srv3");
}

/// A bound may be more than the volume has room for.
#[test]
#[ignore = "long"]
fn a_slot_is_given_up_before_it_fills_the_volume_whatever_its_bound_is() {
    for bound in ["", "max_slot_wal_keep_size = '100GB'"] {
        gives_up_a_slot_in_time(bound);
    }
}

fn gives_up_a_slot_in_time(bound: &str) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    cluster.attributes.set_score("srv2", "1000");
    let primary = cluster.node("srv1");
    let volume = SmallVolume::under_the_wal_of(&primary, "1024m");
    primary.configure(&format!("wal_keep_size = 0\nmin_wal_size = '32MB'\n{bound}"));
    primary.run_as_primary();
    primary.sql("select pg_create_physical_replication_slot('mine', true)");
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "mine pgbaton_srv1 pgbaton_srv2");
    write_segments(&primary, 3);
    volume.fill_up_to("100");
    let answer = monitor(&primary, "yes");
    assert_eq!(answer.logged("gave up the replication slot pgbaton_srv2"), 1, "{answer:#?}");
    assert_eq!(primary.sql(ALL), "mine");
    volume.fill_up_to("200");
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "mine", "there is not enough room for another one");
    volume.fill_up_to("300");
    monitor(&primary, "yes");
    assert_eq!(primary.sql(ALL), "mine pgbaton_srv1 pgbaton_srv2");
}

/// PostgreSQL would tell the new primary of it for ever, and VACUUM clean up nothing more on any node.
#[test]
fn what_a_standby_asked_an_old_primary_to_keep_from_vacuum_is_forgotten() {
    const HOLDS: &str =
        "select coalesce(string_agg(slot_name, ' '), '') from pg_replication_slots where xmin is not null";
    let (cluster, old, standbys) = with_slots();
    standbys.iter().for_each(|standby| set(standby, "hot_standby_feedback = on"));
    wait_until("they have told", || old.sql(HOLDS).len() > "pgbaton_srv2".len());
    cluster.take_address_away();
    old.call("demote").parameter("slots", "yes").run().expect_code(0);
    let new = &standbys[0];
    let promotion = Promotion::new(new, &["srv1", "srv2", "srv3"]);
    promotion.announce(&[&old, new, &standbys[1]]);
    promotion.promote().expect_code(0);
    cluster.move_address_to(new);
    wait_until("both use their slots", || new.sql(ACTIVE) == "pgbaton_srv1 pgbaton_srv3");
    monitor(new, "yes");
    let look = || {
        write_segments(new, 5);
        new.await_streaming("srv1");
        monitor(&old, "yes");
        monitor(&old, "yes");
    };
    // A node that is away keeps its WAL here: without, it would need a base backup when this one is the primary again.
    let word = cluster.attributes.hold("srv2");
    cluster.attributes.set_hold("srv2", &word.replace("srv3=-", "srv3=0/1000000"));
    monitor(&old, "yes");
    look();
    assert_eq!(old.sql(HOLDS), "pgbaton_srv3", "{word}");
    cluster.attributes.set_hold("srv2", &word);
    look();
    look();
    assert_eq!((old.sql(HOLDS).as_str(), old.sql(ALL).as_str()), ("", "pgbaton_srv1 pgbaton_srv2 pgbaton_srv3"));
}

/// Whatever the parameter says, and whatever the agent's role may do.
#[test]
#[ignore = "long"]
fn what_a_node_that_returns_holds_is_given_up_before_it_fills_the_volume() {
    let cluster = Cluster::new();
    let primary = cluster.node("srv1");
    let volume = SmallVolume::under_the_wal_of(&primary, "1024m");
    primary.configure("wal_keep_size = 0\nmin_wal_size = '32MB'");
    primary.run_as_primary();
    primary.sql("create role agent login in role pg_monitor");
    let mut returning = primary.connect().unwrap();
    returning.batch_execute("select pg_create_physical_replication_slot('rewind_7', true, true)").unwrap();
    write_segments(&primary, 3);
    let monitor = || primary.call("monitor").parameter("pguser", "agent").run().expect_code(8);
    monitor();
    assert_eq!(primary.sql(ALL), "rewind_7");
    volume.fill_up_to("100");
    let answer = monitor();
    assert_eq!(answer.logged("gave up the temporary replication slot rewind_7"), 1, "{answer:#?}");
    wait_until("it is gone", || primary.sql(ALL).is_empty());
}

#[test]
#[ignore = "long"]
fn an_active_slot_that_fills_the_volume_is_taken_from_its_user() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let primary = cluster.node("srv1");
    let volume = SmallVolume::under_the_wal_of(&primary, "1024m");
    primary.configure("wal_keep_size = 0\nmin_wal_size = '32MB'\nwal_sender_timeout = 0");
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    let standby = cluster.backup_of(&primary, "srv2");
    standby.run_as_standby();
    primary.await_streaming("srv2");
    monitor(&primary, "yes");
    monitor(&standby, "yes");
    wait_until("the slot is in use", || primary.sql(ACTIVE) == "pgbaton_srv2");
    let receiver = crate::support::processes::await_titled(&standby.data, "postgres: walreceiver");
    crate::support::processes::signal(receiver, nix::sys::signal::Signal::SIGSTOP);
    write_segments(&primary, 10);
    volume.fill_up_to("100");
    let answer = monitor(&primary, "yes");
    assert_eq!(answer.logged("gave up the replication slot pgbaton_srv2"), 1, "{answer:#?}");
    assert_eq!(primary.sql(ALL), "");
}

#[test]
#[ignore = "long"]
fn validation_tells_where_slots_are_not_bounded() {
    let node = Cluster::new().node("srv1");
    let told = |slots: &str| node.call("validate-all").parameter("slots", slots).run().expect_code(0).stdout;
    assert!(told("auto").contains("max_slot_wal_keep_size is -1"));
    assert!(told("yes").contains("given up"));
    assert_eq!(told("no"), "");
    node.configure("max_slot_wal_keep_size = '1GB'");
    assert_eq!(told("auto"), "");
    node.call("validate-all").parameter("slots", "perhaps").run().expect_code(2).expect_reason("auto, yes or no");
}

/// The calls since the last look that are not about the state which a node shows.
fn about_slots(cluster: &Cluster) -> Vec<String> {
    let mut calls = cluster.attributes.take_calls();
    calls.retain(|call| !call.contains("-state]"));
    calls
}

#[test]
#[ignore = "long"]
fn a_slot_that_the_server_found_idle_comes_back_only_with_its_node() {
    if crate::support::node::major_version() < 18 {
        return crate::support::report_skipped("idle_replication_slot_timeout needs PostgreSQL 18");
    }
    let (_cluster, primary, standbys) = with_slots();
    let reason = "select coalesce(invalidation_reason, '') from pg_replication_slots where slot_name = 'pgbaton_srv3'";
    standbys[1].stop_fast();
    set(&primary, "idle_replication_slot_timeout = '1s'");
    wait_until("an idle slot", || {
        primary.sql("checkpoint");
        primary.sql(reason) == "idle_timeout"
    });
    monitor(&primary, "yes");
    assert_eq!(primary.sql(reason), "idle_timeout");

    standbys[1].run_as_standby();
    wait_until("the slot is in use again", || {
        backdate(&standbys[1], "unfed_since_ms", LONG_AGO.into());
        backdate(&standbys[1], "name_asked_ms", serde_json::Value::Null);
        monitor(&standbys[1], "yes");
        monitor(&primary, "yes");
        primary.sql(ACTIVE) == "pgbaton_srv2 pgbaton_srv3"
    });
}

#[test]
fn a_node_that_is_started_again_finds_its_slot_free() {
    let cluster = Cluster::new();
    let primary = cluster.node("srv1");
    primary.configure("listen_addresses = '127.0.8.1'");
    primary.write(
        "pg_hba.conf",
        "local all all trust\nlocal replication all trust\nhost replication all 127.0.0.0/8 trust\n",
    );
    primary.run_as_primary();
    let port = primary.sql("show port");
    let standbys = ["srv2", "srv3"].map(|name| {
        let standby = cluster.backup_of(&primary, name);
        primary.sql(&format!("select pg_create_physical_replication_slot('pgbaton_{name}')"));
        let conninfo = format!("host=127.0.8.1 port={port} user=postgres");
        standby.configure(&format!("primary_conninfo = '{conninfo}'\nprimary_slot_name = 'pgbaton_{name}'"));
        standby.run_as_standby();
        standby
    });
    wait_until("the slots are in use", || primary.sql(ACTIVE) == "pgbaton_srv2 pgbaton_srv3");
    let holder = "select active_pid from pg_replication_slots where slot_name = 'pgbaton_srv3'";
    let bystander = primary.sql(holder);
    // A suspended receiver stands in for the connection of a node that has lost its power.
    let receiver = await_titled(&standbys[0].data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);

    let call = primary.call("notify").meta("notify_type", "pre").meta("notify_operation", "start");
    call.meta("notify_start_uname", "srv2").run().expect_code(0);
    assert_eq!(primary.sql(ACTIVE), "pgbaton_srv3");
    assert_eq!(primary.sql(holder), bystander);
    signal(receiver, Signal::SIGCONT);
}
