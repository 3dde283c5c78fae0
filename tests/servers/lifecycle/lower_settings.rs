//! Standbys whose `max_connections`, and the four settings that go with it, are lower than the primary's: PostgreSQL replays
//! no more there, and starts none of them as it is configured.

use std::sync::Arc;

use crate::support::at_once;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, as_owner_of_files, major_version, run};
use crate::support::rejoin::{Diverged, diverged, expect_following, primary_and_standby};
use crate::support::transition::Promotion;
use crate::support::wait_until;

const RAISED: &str = "max_connections = 30\nmax_worker_processes = 12\nmax_wal_senders = 12\n\
     max_prepared_transactions = 5\nmax_locks_per_transaction = 100";

/// What a person does who forgets the standbys.
fn raise(primary: &Node) {
    primary.stop_fast();
    primary.configure(RAISED);
    primary.run_as_primary();
    primary.sql("insert into rows values (1)");
}

fn await_received(primary: &Node) {
    let received = "select pg_current_wal_flush_lsn() = flush_lsn from pg_stat_replication";
    wait_until("all is received", || primary.sql(received) == "t");
}

fn await_paused(standby: &Node) {
    wait_until("its replay is paused", || standby.sql("select pg_is_wal_replay_paused()") == "t");
}

/// Version 13 does not pause. Pacemaker finds the server gone, and starts it again.
fn exits() -> bool {
    major_version() < 14
}

fn recover(standby: &Node) {
    standby.call("stop").run().expect_code(0);
    standby.call("start").run_to_the_end().expect_code(0);
}

/// A primary that was raised, and its standby, which has received that and replays no more.
fn paused() -> (Arc<Cluster>, Node, Node) {
    let (cluster, primary, standby) = primary_and_standby();
    raise(&primary);
    if exits() {
        standby.await_seen(Seen::Down);
    } else {
        await_received(&primary);
        await_paused(&standby);
    }
    (cluster, primary, standby)
}

fn lose(cluster: &Cluster, primary: &Node) {
    primary.crash();
    cluster.take_address_away();
    cluster.attributes.set_members(&["srv2"]);
}

fn promote(standby: &Node) {
    let promotion = Promotion::new(standby, &[&standby.name]);
    promotion.announce(&[standby]);
    promotion.promote().expect_code(0);
    assert_eq!((standby.seen(), standby.sql("select count(*) from rows")), (Seen::Primary, "1".to_owned()));
}

#[test]
fn a_standby_that_replays_no_more_is_promoted_when_the_primary_is_lost() {
    let (cluster, primary, standby) = paused();
    if exits() {
        recover(&standby);
        await_received(&primary);
    }
    lose(&cluster, &primary);
    promote(&standby);
    assert_eq!(standby.sql("show max_connections"), "30");
}

/// Its replay is delayed, and its archive has brought it the WAL: it learns of it only when the promotion is under way.
#[test]
#[ignore = "long"]
fn a_standby_that_learns_of_it_in_its_promotion_is_promoted() {
    let (cluster, primary, standby) = primary_and_standby();
    standby.stop_fast();
    standby.configure("recovery_min_apply_delay = '1h'");
    primary.sql("create table waits_for (n int)");
    raise(&primary);
    lose(&cluster, &primary);
    let copy = format!("cp {}/pg_wal/0* {}/pg_wal", primary.data.display(), standby.data.display());
    run(as_owner_of_files("sh").args(["-c", &copy]));
    standby.run_as_standby();
    assert_eq!(standby.sql("select pg_is_wal_replay_paused()"), "f");
    if exits() {
        let first = Promotion::new(&standby, &["srv2"]);
        first.announce(&[&standby]);
        first.promote().expect_code(1);
        recover(&standby);
    }
    promote(&standby);
}

#[test]
fn an_instance_that_was_stopped_so_starts_and_follows() {
    at_once(&["stopped", "crashed"], |how| {
        let (_cluster, primary, standby) = paused();
        match *how {
            _ if exits() => {}
            "stopped" => standby.stop_fast(),
            _ => standby.crash(),
        }
        let start = standby.call("start").run_to_the_end().expect_code(0);
        assert_eq!(start.logged("max_connections is 20 here and was 30 on the primary"), 1, "{start:#?}");
        expect_following(&standby, &primary);
    });
}

#[test]
#[ignore = "long"]
fn an_instance_that_was_rewound_to_such_a_primary_follows() {
    let Diverged { old, new, .. } = diverged();
    raise(&new);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

#[test]
fn a_standby_that_was_away_while_they_were_raised_and_lowered_follows() {
    if exits() {
        return crate::support::report_skipped("recovery pauses only from PostgreSQL 14 on");
    }
    let (cluster, primary, standby) = primary_and_standby();
    cluster.attributes.set_promoted(&["srv1"]);
    standby.stop_fast();
    raise(&primary);
    primary.stop_fast();
    primary.configure("");
    primary.run_as_primary();
    standby.call("start").run_to_the_end().expect_code(0);
    await_paused(&standby);

    let paused = standby.postmaster();
    standby.configure("work_mem = 'plenty'");
    standby.call("monitor").run().expect_code(0);
    assert_eq!(standby.postmaster(), paused, "it would not have started again");

    standby.configure("");
    standby.call("monitor").run().expect_code(0);
    standby.await_seen(Seen::Standby);
    expect_following(&standby, &primary);
}

/// `pg_wal_replay_resume()` would shut the server down.
#[test]
#[ignore = "long"]
fn the_state_names_the_setting_and_the_cure() {
    if exits() {
        return crate::support::report_skipped("recovery pauses only from PostgreSQL 14 on");
    }
    let (_cluster, _primary, standby) = paused();
    let monitor = standby.call("monitor").variable("OCF_RA_VERSION_MAJOR", "1").variable("OCF_RA_VERSION_MINOR", "1");
    let monitor = monitor.variable("OCF_CHECK_LEVEL", "10");
    monitor.run().expect_code(0);
    monitor.run().expect_code(0);
    let told = monitor.run().expect_code(190).expect_reason("max_connections is 20 here and was 30 on the primary");
    assert!(!told.reason().contains("resume"), "{told:#?}");
}
