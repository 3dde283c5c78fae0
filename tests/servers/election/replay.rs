//! A promotion replays all that was received, whatever would end the replay before that, or hold it up.

use std::sync::Arc;

use crate::support::agent::Answer;
use crate::support::at_once;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen};
use crate::support::transition::Promotion;
use crate::support::wait_until;

/// A primary, and a standby that was made of it and never started, with this setting.
fn primary_and_copy(setting: &str) -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    primary.sql("create table rows (n int)");
    let standby = cluster.backup_of(&primary, "srv2");
    standby.configure(setting);
    (cluster, primary, standby)
}

/// The primary is lost when the standby has received all of it.
fn lose(cluster: &Cluster, primary: &Node) {
    let received = "select pg_current_wal_flush_lsn() = flush_lsn from pg_stat_replication";
    wait_until("all is received", || primary.sql(received) == "t");
    primary.crash();
    cluster.take_address_away();
}

fn promote(standby: &Node) -> Answer {
    let promotion = Promotion::new(standby, &[&standby.name]);
    promotion.announce(&[standby]);
    let answer = promotion.promote().expect_code(0);
    // The place of a client that was ended is free in a moment.
    standby.await_seen(Seen::Primary);
    answer
}

/// As a restore to a point in time leaves them, which `pg_basebackup` copies to all standbys.
const TARGETS: [&str; 5] = [
    "recovery_target = 'immediate'",
    "recovery_target_lsn = '0/9000000'",
    "recovery_target_name = 'never made'",
    "recovery_target_time = '2020-01-01'",
    "recovery_target_xid = '3'",
];

#[test]
fn a_recovery_target_that_a_restore_has_left_does_not_count() {
    at_once(&TARGETS, |target| {
        let (cluster, primary, standby) = primary_and_copy(target);
        standby.call("start").run().expect_code(0);
        primary.sql("insert into rows values (1)");
        primary.await_streaming("srv2");
        lose(&cluster, &primary);
        promote(&standby);
        assert_eq!(standby.sql("select count(*) from rows"), "1", "{target}");
    });
}

/// By hand, by systemd, or by an earlier version of the agent. With the first it receives nothing.
#[test]
#[ignore = "long"]
fn a_server_that_was_started_with_a_recovery_target_is_started_anew_before_it_is_promoted() {
    at_once(&TARGETS[1..], |target| {
        let (cluster, primary, standby) = primary_and_copy(target);
        standby.run_as_standby();
        primary.sql("insert into rows values (1)");
        lose(&cluster, &primary);
        promote(&standby);
        assert_eq!(standby.sql("select count(*) from rows"), "1", "{target}");
    });
}

/// How long the rest takes decides whether it is promoted now, so the replay has to go on before that.
#[test]
#[ignore = "long"]
fn a_candidate_whose_replay_waits_for_a_query_ends_that_before_it_votes() {
    let (cluster, primary, standby) = primary_and_copy("max_standby_streaming_delay = -1");
    standby.run_as_standby();
    primary.await_streaming("srv2");
    let mut client = standby.connect().unwrap();
    client.batch_execute("begin isolation level repeatable read; select from rows").unwrap();
    primary.sql("truncate rows");
    primary.sql("create table much as select repeat('x', 1000) from generate_series(1, 160000)");
    lose(&cluster, &primary);
    let promotion = Promotion::new(&standby, &["srv2"]);
    let answers = promotion.announce(&[&standby]);
    assert_eq!(answers[0].logged("whose queries hold up replay on this candidate"), 1, "{answers:#?}");
    promotion.promote().expect_code(0);
}

/// PostgreSQL lets a query hold up the replay for `max_standby_streaming_delay`, also when it is told to promote.
#[test]
fn a_query_on_the_standby_holds_up_no_promotion() {
    for (conflicts, is_full) in [("vacuum rows", false), ("vacuum rows", true), ("truncate rows", false)] {
        let (cluster, primary, standby) = primary_and_copy("max_standby_streaming_delay = -1");
        standby.run_as_standby();
        primary.sql("insert into rows select generate_series(1, 100)");
        primary.await_streaming("srv2");
        let mut clients = vec![standby.connect().unwrap()];
        clients[0].batch_execute("begin isolation level repeatable read; select from rows").unwrap();
        while let (true, Ok(client)) = (is_full, standby.connect()) {
            clients.push(client);
        }
        primary.sql("delete from rows where n > 1");
        primary.sql(conflicts);
        // VACUUM does not flush its WAL.
        primary.sql("insert into rows values (0)");
        lose(&cluster, &primary);
        let answer = promote(&standby);
        assert!(answer.logged("a query blocks replay") > 0, "{answer:#?}");
        assert!(clients[0].batch_execute("select").is_err());
    }
}
