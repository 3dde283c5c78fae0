//! How far a node's WAL reaches is known however long it still replays, delays or pauses that: what the server does not
//! tell, its files do.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use nix::sys::signal::Signal;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, as_owner, own, run};
use crate::support::processes::{await_titled, signal};
use crate::support::rejoin::{expect_following, promote, write_segments};
use crate::support::transition::Promotion;
use crate::support::wait_until;

/// The primary is lost when its standby has received all that it wrote last. Returns where that ends.
fn lose_after_all_is_received(cluster: &Cluster, primary: &Node) -> String {
    primary.sql("create table late as select generate_series(1, 10000) as row");
    let flushed = "select pg_current_wal_flush_lsn() = flush_lsn from pg_stat_replication";
    wait_until("all is received", || primary.sql(flushed) == "t");
    let end = primary.sql("select pg_current_wal_flush_lsn()");
    primary.crash();
    cluster.take_address_away();
    end
}

/// The vote of a node that was to be promoted alone: timeline, end, and what comes behind them.
fn vote_of(node: &Node) -> (String, String, String) {
    node.cluster.attributes.set_paper(&node.name, "");
    Promotion::new(node, &[&node.name]).announce(&[node]);
    let paper = node.cluster.attributes.paper(&node.name);
    let words: Vec<&str> = paper.splitn(5, ' ').collect();
    assert!(words.len() >= 4 && words[0] == "vote", "{paper}");
    (words[2].to_owned(), words[3].to_owned(), words.get(4).unwrap_or(&"").to_string())
}

fn assert_votes(node: &Node, timeline: &str, end: &str) {
    let (of, at, _) = vote_of(node);
    assert_eq!((of.as_str(), at.as_str()), (timeline, end), "{}", node.name);
}

/// A dead primary, and a standby that has everything, of which nothing is replayed since its restart with this setting.
fn restarted_with(setting: &str) -> (Arc<Cluster>, Node, Node, String) {
    let cluster = Cluster::new();
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let (behind, best) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    behind.stop_fast();
    best.sql("select pg_wal_replay_pause()");
    let end = lose_after_all_is_received(&cluster, &primary);
    best.crash();
    best.configure(setting);
    best.run_as_standby();
    behind.run_as_standby();
    (cluster, best, behind, end)
}

#[test]
fn the_only_holder_is_not_left_out_because_it_delays_its_replay() {
    let (cluster, best, behind, end) = restarted_with("recovery_min_apply_delay = '1h'");
    let delays = "select count(*) from pg_stat_activity where wait_event = 'RecoveryApplyDelay'";
    wait_until("it delays", || best.sql(delays) == "1");
    assert_ne!(best.sql("select pg_last_wal_replay_lsn()"), end);
    let wrong = Promotion::new(&behind, &["srv2", "srv3"]).election_timeout("1");
    wrong.announce(&[&best, &behind]);
    let paper = cluster.attributes.paper("srv2");
    assert!(paper.starts_with(&format!("vote srv2,srv3 1 {end} replay=")) && paper.ends_with(" serves=no"), "{paper}");
    assert_eq!(cluster.attributes.scores(), "srv2=1002 srv3=1");
    let right = Promotion::new(&best, &["srv2", "srv3"]);
    right.announce(&[&best, &behind]);
    right.promote().expect_code(0);
    assert_eq!(best.sql("select count(*) from late"), "10000");
}

#[test]
#[ignore = "long"]
fn a_standby_that_was_paused_while_idle_knows_its_position() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    standbys[0].sql("select pg_wal_replay_pause()");
    let end = primary.sql("select pg_current_wal_flush_lsn()");
    primary.crash();
    cluster.take_address_away();
    let paused = "select count(*) from pg_stat_activity where wait_event = 'RecoveryPause'";
    // Version 13 pauses only at the next record.
    wait_until("it pauses", || crate::support::node::major_version() < 14 || standbys[0].sql(paused) == "1");
    assert_votes(&standbys[0], "1", &end);
    let promotion = Promotion::new(&standbys[0], &["srv2"]);
    promotion.announce(&[&standbys[0]]);
    promotion.promote().expect_code(0);
}

/// The primary is lost, and somebody has made room in `pg_wal` of srv2, whose replay is paused. srv3 lacks the last table, or not.
fn with_a_gap(is_behind: bool) -> (Arc<Cluster>, Node, Node) {
    with_a_break(is_behind, |segment| fs::remove_file(segment).unwrap())
}

/// Some bytes of the first record that begins there.
fn damage(segment: &Path) {
    fs::OpenOptions::new().write(true).open(segment).unwrap().write_all_at(b"damaged", 50).unwrap();
}

/// The same, and something else has happened to the third segment that is not replayed.
fn with_a_break(is_behind: bool, harm: fn(&Path)) -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let (whole, gapped) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    gapped.sql("select pg_wal_replay_pause()");
    primary.sql("create table rows (n int)");
    write_segments(&primary, 2);
    let missing = primary.sql(&format!("select pg_walfile_name('{}')", primary.lsn_near("pg_current_wal_lsn", 1)));
    write_segments(&primary, 2);
    primary.sql("insert into rows values (1)");
    primary.await_streaming("srv3");
    if is_behind {
        whole.stop_fast();
    }
    primary.sql("create table late (n int)");
    let flushed = "select bool_and(pg_current_wal_flush_lsn() = flush_lsn) from pg_stat_replication";
    wait_until("all is received", || primary.sql(flushed) == "t");
    primary.crash();
    cluster.take_address_away();
    harm(&gapped.data.join("pg_wal").join(missing));
    (cluster, gapped, whole)
}

/// A promotion would end the recovery at the gap, and the other standby be rewound for what it has.
#[test]
fn a_standby_that_misses_a_segment_of_what_it_has_received_is_not_promoted() {
    let (cluster, gapped, whole) = with_a_gap(false);
    let answers = Promotion::new(&gapped, &["srv2", "srv3"]).election_timeout("1").announce(&[&gapped, &whole]);
    assert!(cluster.attributes.paper("srv2").contains("missing in its pg_wal"), "{answers:#?}");
    assert_eq!(cluster.attributes.scores(), "srv2=1 srv3=1002", "{answers:#?}");
}

#[test]
#[ignore = "long"]
fn a_standby_whose_replay_waits_at_a_damaged_record_is_not_promoted() {
    let (cluster, damaged, whole) = with_a_break(false, damage);
    damaged.sql("select pg_wal_replay_resume()");
    let waits = "select wait_event like 'RecoveryRetrieve%' or wait_event like 'RecoveryWal%' from pg_stat_activity \
        where backend_type = 'startup'";
    wait_until("the replay is at the damage", || damaged.sql(waits) == "t");
    let answers = Promotion::new(&damaged, &["srv2", "srv3"]).election_timeout("1").announce(&[&damaged, &whole]);
    assert!(cluster.attributes.paper("srv2").contains("is damaged or missing"), "{answers:#?}");
    assert_eq!(cluster.attributes.scores(), "srv2=1 srv3=1002", "{answers:#?}");
}

/// A vote reads only what is replayed next.
#[test]
#[ignore = "long"]
fn a_promotion_reads_all_that_it_has_to_replay_first() {
    let (cluster, damaged, whole) = with_a_break(false, damage);
    let promotion = Promotion::new(&damaged, &["srv2", "srv3"]);
    promotion.announce(&[&damaged, &whole]);
    promotion.promote().expect_code(1).expect_reason("a promotion would not reach");
    assert_eq!(damaged.sql("select pg_is_in_recovery()"), "t");
    // Pacemaker restarts it for that, and it no longer knows what it had received.
    for action in ["stop", "start"] {
        damaged.call(action).run().expect_code(0);
    }
    let answers = Promotion::new(&damaged, &["srv2"]).announce(&[&damaged]);
    assert!(cluster.attributes.paper("srv2").contains("is damaged or missing"), "{answers:#?}");
}

#[test]
fn what_lies_beyond_a_missing_segment_counts_after_a_crash_until_a_person_moves_it_away() {
    let (cluster, gapped, _whole) = with_a_gap(false);
    let received = gapped.sql("select pg_last_wal_receive_lsn()");
    gapped.crash();
    let promotion = Promotion::new(&gapped, &["srv2"]);
    promotion.announce(&[&gapped]);
    let paper = cluster.attributes.paper("srv2");
    assert!(paper.contains("is damaged or missing") && paper.contains(&received), "{paper}: {received}");
    let gap = paper.split("its WAL at 0/").nth(1).unwrap().split(' ').next().unwrap();
    let gap = format!("0000000100000000{:08X}", u64::from_str_radix(gap, 16).unwrap() >> 24);
    for entry in fs::read_dir(gapped.data.join("pg_wal")).unwrap().flatten() {
        if entry.file_name().to_str().is_some_and(|name| name.len() == gap.len() && *name > *gap) {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    gapped.call("start").run().expect_code(0);
    promotion.announce(&[&gapped]);
    promotion.promote().expect_code(0);
}

#[test]
#[ignore = "long"]
fn what_an_instance_has_that_lacks_the_beginning_of_its_recovery_counts() {
    let (cluster, _gapped, whole) = with_a_gap(false);
    let received = whole.sql("select pg_last_wal_receive_lsn()");
    let first = whole
        .sql("select upper(lpad(to_hex(div(redo_lsn - '0/0', 16777216)::int), 8, '0')) from pg_control_checkpoint()");
    whole.crash();
    fs::remove_file(whole.data.join(format!("pg_wal/0000000100000000{first}"))).unwrap();
    Promotion::new(&whole, &["srv3"]).announce(&[&whole]);
    let paper = cluster.attributes.paper("srv3");
    assert!(paper.contains("it has no WAL from") && paper.contains(&received), "{paper}: {received}");
}

/// It is not left as it is for that.
#[test]
#[ignore = "long"]
fn a_standby_with_a_gap_that_its_primary_cannot_fill_is_too_far_behind() {
    let (cluster, gapped, whole) = with_a_gap(false);
    gapped.stop_fast();
    promote(&cluster, &whole, &["srv3"]);
    whole.sql("alter system set wal_keep_size = 0");
    whole.sql("select pg_reload_conf()");
    write_segments(&whole, 1);
    whole.sql("checkpoint");
    cluster.attributes.set_score("srv2", "1");
    gapped.run_as_standby();
    wait_until("it is found too far behind", || {
        whole.call("monitor").run().expect_code(8);
        gapped.call("monitor").run().logged("too far behind") > 0
    });
}

#[test]
#[ignore = "long"]
fn what_a_standby_has_beyond_a_missing_segment_is_fetched() {
    let (cluster, gapped, behind) = with_a_gap(true);
    behind.run_as_standby();
    cluster.attributes.set_address("srv2", gapped.sockets.to_str().unwrap());
    let promotion = Promotion::new(&behind, &["srv2", "srv3"]).election_timeout("1");
    promotion.announce(&[&behind, &gapped]);
    promotion.promote().expect_code(1).expect_reason("its known WAL was fetched");
    promotion.announce(&[&behind, &gapped]);
    promotion.promote().expect_code(0);
    behind.sql("select from late");
}

/// Its startup process sleeps, as one that waits for WAL does.
#[test]
#[ignore = "long"]
fn without_a_connection_what_is_delayed_counts() {
    let (_cluster, best, behind, end) = restarted_with("recovery_min_apply_delay = '1h'\nmax_connections = 20");
    let delays = "select count(*) from pg_stat_activity where wait_event = 'RecoveryApplyDelay'";
    wait_until("it delays", || best.sql(delays) == "1");
    let mut connections = Vec::new();
    while let Ok(client) = best.connect() {
        connections.push(client);
    }
    assert_votes(&best, "1", &end);
    drop((connections, behind));
}

#[test]
#[ignore = "long"]
fn the_end_is_known_whatever_the_size_of_segments_and_wherever_they_lie() {
    for size in ["1", "64"] {
        let cluster = Cluster::new();
        let node = cluster.node("srv1");
        node.run_as_primary();
        node.stop_fast();
        run(as_owner("pg_resetwal").args(["--wal-segsize", size, "-D"]).arg(&node.data));
        node.configure("min_wal_size = '128MB'\nmax_wal_size = '256MB'\nwal_keep_size = 0");
        node.move_wal_to(&node.directory_beside("wal").join("pg_wal"));
        node.run_as_primary();
        let crash_and_compare = || {
            let end = node.sql("select pg_current_wal_flush_lsn()");
            node.crash();
            assert_votes(&node, "1", &end);
            node.run_as_primary();
        };
        crash_and_compare();
        node.sql("create table rows as select repeat('x', 500) as text from generate_series(1, 20000)");
        // Recycles the segments so far.
        node.sql("checkpoint");
        node.sql("insert into rows select * from rows");
        crash_and_compare();
        node.sql("checkpoint");
        node.sql("checkpoint");
        node.sql("select pg_switch_wal()");
        node.sql("insert into rows values ('last')");
        crash_and_compare();
        // One record of several pages, which is the first of its segment.
        node.sql("select pg_switch_wal()");
        node.sql("select pg_logical_emit_message(false, 'x', repeat('y', 3000000))");
        node.sql("insert into rows values ('last')");
        crash_and_compare();
    }
}

#[test]
fn the_timeline_is_that_of_the_last_record() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    primary.crash();
    cluster.take_address_away();
    let end = standbys[0].sql("select greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())");
    assert_votes(&standbys[0], "1", &end);
    run(as_owner("pg_ctl").args(["promote", "--wait", "--silent", "-D"]).arg(&standbys[0].data));
    standbys[0].await_seen(Seen::Primary);
    standbys[0].sql("create table late as select 1 as row");
    let end = standbys[0].sql("select pg_current_wal_flush_lsn()");
    standbys[0].crash();
    assert_votes(&standbys[0], "2", &end);
    // Once more, as a standby that starts, and as one that runs.
    standbys[0].run_as_standby();
    assert_votes(&standbys[0], "2", &end);
}

/// The receiver has flushed less than it has written: what a loss of power would take does not count before it is on disk.
#[test]
#[ignore = "long"]
fn what_a_suspended_server_holds_is_read_from_its_files() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let startup = await_titled(&standbys[0].data, "postgres: startup");
    signal(startup, Signal::SIGSTOP);
    let end = lose_after_all_is_received(&cluster, &primary);
    let postmaster = standbys[0].postmaster().unwrap();
    signal(postmaster, Signal::SIGSTOP);
    assert_votes(&standbys[0], "1", &end);
    signal(postmaster, Signal::SIGCONT);
    signal(startup, Signal::SIGCONT);
}

/// Of a new timeline a standby receives the whole segment with the fork, into a file that is made of zeros first. PostgreSQL prefers
/// that file to the one of the timeline before, and ends.
#[test]
fn a_standby_that_lost_its_power_in_the_first_segment_of_a_new_timeline_starts_again() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, third] = &standbys[..] else { panic!("two standbys") };
    old.sql("create table rows as select generate_series(1, 1000) as n");
    for standby in [new, third] {
        old.await_streaming(&standby.name);
    }
    third.crash();
    cluster.take_address_away();
    old.crash();
    promote(&cluster, new, &["srv2"]);
    let history = fs::read_to_string(new.data.join("pg_wal/00000002.history")).unwrap();
    let (_, fork) = history.split_whitespace().nth(1).unwrap().split_once('/').unwrap();
    let segment = format!("pg_wal/0000000200000000{:08X}", u64::from_str_radix(fork, 16).unwrap() >> 24);
    third.write("pg_wal/00000002.history", &history);
    fs::write(third.data.join(&segment), vec![0; 16 << 20]).unwrap();
    own(&third.data.join(&segment));
    let start = third.call("start").timeout(30_000).run().expect_code(0);
    assert_eq!(start.logged("is set aside"), 1, "{start:#?}");
    expect_following(third, new);
    assert_eq!(third.sql("select count(*) from rows where n > 0"), "1000");
}
