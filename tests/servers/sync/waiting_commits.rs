//! Commits do not hang behind impatient clients, nor for a replay that the server asks for.

use std::time::{Duration, Instant};

use crate::support::node::Node;
use crate::support::processes::{await_titled, servers_in, signal};
use crate::support::synchronous::{Trio, setting, waiting_commit};
use crate::support::wait_until;
use nix::sys::signal::Signal;

/// srv2 is the only standby.
fn pair(synchronous_commit: &str) -> Trio {
    let trio = Trio::new();
    trio.srv1.sql(&format!("alter system set synchronous_commit = {synchronous_commit}"));
    trio.srv1.sql("select pg_reload_conf()");
    trio.lose(&[&trio.srv3]);
    trio.await_claim("2 srv1,srv2");
    trio
}

/// One monitor sees the commit wait.
fn commit_and_cancel(trio: &Trio) {
    let commit = waiting_commit(&trio.srv1, 1);
    trio.monitor();
    trio.srv1.sql("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'");
    commit.join().unwrap();
}

/// When clients have taken all connections, the agent's own is a new sender each time.
#[test]
fn a_sender_that_is_not_named_hides_no_cancelled_wait() {
    let trio = pair("on");
    signal(await_titled(&trio.srv2.data, "postgres: walreceiver"), Signal::SIGSTOP);
    commit_and_cancel(&trio);
    trio.srv3.run_as_standby();
    trio.srv1.await_streaming("srv3");
    assert_eq!(trio.monitor().logged("stopped waiting (cancelled)"), 1);
}

#[test]
#[ignore = "long"]
fn impatient_clients_keep_no_standby_named_whose_replay_is_stuck() {
    let trio = pair("remote_apply");
    signal(await_titled(&trio.srv2.data, "postgres: startup"), Signal::SIGSTOP);
    commit_and_cancel(&trio);
    trio.await_claim("1 srv1");
}

#[test]
#[ignore = "long"]
fn a_standby_whose_replay_trails_is_not_named_if_commits_would_wait_for_that() {
    let trio = pair("remote_apply");
    trio.notify(&trio.srv1, ("pre", "stop"), "srv2");
    let replayed = "select replay_lsn = pg_current_wal_flush_lsn() from pg_stat_replication";
    wait_until("the replay", || trio.srv1.sql(replayed) == "t");
    trio.srv2.sql("select pg_wal_replay_pause()");
    wait_until("the pause", || {
        crate::support::node::major_version() < 14
            || trio.srv2.sql("select pg_get_wal_replay_pause_state()") == "paused"
    });
    trio.srv1.sql("insert into rows values (1)");
    let begin = Instant::now();
    trio.monitor_until("two intervals", || begin.elapsed() > Duration::from_secs(4));
    trio.notify(&trio.srv1, ("post", "start"), "srv2");
    trio.monitor();
    assert_eq!(setting(&trio.srv1), "");
    trio.srv2.sql("select pg_wal_replay_resume()");
    trio.await_claim("2 srv1,srv2");
}

/// A suspended receiver stands in for the connection of a node that has lost its power.
#[test]
#[ignore = "long"]
fn the_lingering_sender_of_a_fenced_standby_is_not_named_when_its_node_is_back() {
    let trio = pair("on");
    let receiver = await_titled(&trio.srv2.data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    trio.notify(&trio.srv1, ("pre", "stop"), "srv2");
    trio.notify(&trio.srv1, ("post", "start"), "srv2");
    trio.monitor();
    assert_eq!(setting(&trio.srv1), "");
    signal(receiver, Signal::SIGCONT);
    trio.await_claim("2 srv1,srv2");
}

/// PostgreSQL releases commits only on a reply.
#[test]
fn a_standby_that_has_the_commit_and_no_longer_replies_is_dropped_too() {
    let mut trio = Trio::new();
    trio.parameters.push(("sync_standbys", "2"));
    trio.await_claim("3 srv1,srv2,srv3");
    signal(await_titled(&trio.srv2.data, "postgres: walreceiver"), Signal::SIGSTOP);
    let commit = waiting_commit(&trio.srv1, 1);
    trio.srv1.await_streaming("srv3");
    signal(await_titled(&trio.srv3.data, "postgres: walreceiver"), Signal::SIGSTOP);
    trio.monitor_until("the commit", || commit.is_finished());
}

/// Between equal priorities PostgreSQL prefers the sender in the lower slot, so each of the two is tried.
#[test]
#[ignore = "long"]
fn a_sender_that_hangs_with_a_priority_that_it_has_lost_is_dropped() {
    for (first, second) in [("srv2", "srv3"), ("srv3", "srv2")] {
        let mut trio = Trio::new();
        trio.parameters.push(("sync_method", "first"));
        trio.cluster.attributes.set_permanent(first, "sync", "2");
        trio.await_claim("2 srv1,srv2,srv3");
        let sender = trio.srv1.sql("select pid from pg_stat_replication where sync_priority = 1");
        signal(sender.parse().unwrap(), Signal::SIGSTOP);
        trio.cluster.attributes.set_permanent(second, "sync", "1");
        trio.let_a_minute_pass();
        trio.monitor_until("the order", || setting(&trio.srv1) == format!("FIRST 1 ({second}, {first})"));
        let mut client = trio.srv1.connect().unwrap();
        let commit = std::thread::spawn(move || client.batch_execute("insert into rows values (1)"));
        trio.monitor_until("the commit", || commit.is_finished());
    }
}

/// No monitor has seen either of them.
#[test]
fn a_server_that_is_promoted_by_hand_right_after_its_start_acknowledges_nothing() {
    let trio = Trio::new();
    let caught_up = |node: &Node| node.sql("select to_regclass('rows') is not null") == "t";
    wait_until("the table", || caught_up(&trio.srv2));
    trio.srv2.stop_fast();
    trio.call(&trio.srv2, "start").run().expect_code(0);
    trio.srv2.sql("select pg_promote()");
    let commit = waiting_commit(&trio.srv2, 1);
    trio.srv2.crash();
    assert!(!commit.join().unwrap());
}

#[test]
#[ignore = "long"]
fn a_query_that_keeps_a_standby_from_streaming_is_ended_only_if_commits_need_that_standby() {
    let trio = Trio::in_sync();
    trio.srv2.sql("alter system set max_standby_streaming_delay = -1");
    trio.srv2.sql("select pg_reload_conf()");
    // A state is shown once two monitors have seen it.
    for _ in 0..2 {
        trio.call(&trio.srv3, "monitor").run().expect_code(0);
    }
    let mut report = trio.srv2.connect().unwrap();
    report.batch_execute("begin isolation level repeatable read; select from rows").unwrap();
    trio.srv1.sql("truncate rows");
    wait_until("the conflict", || servers_in(&trio.srv2.data).iter().any(|it| it.title.contains(" waiting")));
    signal(await_titled(&trio.srv2.data, "postgres: walreceiver"), Signal::SIGTERM);
    wait_until("the receiver's end", || trio.srv2.sql("select count(*) from pg_stat_wal_receiver") == "0");

    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    report.batch_execute("select").unwrap();
    trio.lose(&[&trio.srv3]);
    trio.cluster.attributes.lose_all_of("srv3");
    assert_eq!(trio.call(&trio.srv2, "monitor").run().expect_code(0).logged("commits need it"), 1);
    trio.srv1.await_streaming("srv2");
}
