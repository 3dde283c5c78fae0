//! A record begins in the last segment that a standby has, and would go on in the next. The new primary's timeline begins
//! where the record does. Nobody restarts the standby here, and the primary is nearly idle.

use std::fs;
use std::sync::Arc;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, as_owner_of_files, run};
use crate::support::rejoin::{expect_following, promote, write_segments};
use crate::support::transition::Promotion;
use crate::support::{at_once, wait_until};

/// The running standby srv2, the crashed srv3, and the lost primary, whose `pg_wal` can serve as an archive.
fn torn() -> (Arc<Cluster>, Node, Node, Node) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    old.sql("create table rows (n int)");
    for standby in &standbys {
        old.await_streaming(&standby.name);
        standby.crash();
    }
    let current = || format!("pg_wal/{}", old.sql("select pg_walfile_name(pg_current_wal_insert_lsn())"));
    let segment = current();
    old.sql("select pg_logical_emit_message(true, '', repeat('x', 20000000))");
    let lost = current();
    old.crash();
    fs::remove_file(old.data.join(lost)).unwrap();
    cluster.take_address_away();
    for standby in &standbys {
        fs::copy(old.data.join(&segment), standby.data.join(&segment)).unwrap();
    }
    let (other, new) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    new.run_as_standby();
    (cluster, new, other, old)
}

/// PostgreSQL would panic only when the next segment arrives.
fn expect_following_for_good(standby: &Node, primary: &Node) {
    standby.await_seen(Seen::Standby);
    expect_following(standby, primary);
    write_segments(primary, 2);
    expect_following(standby, primary);
}

#[test]
fn a_standby_that_has_voted_follows_at_once() {
    at_once(&[false, true], |has_archive| {
        let (cluster, new, other, old) = torn();
        cluster.attributes.set_address("srv2", new.sockets.to_str().unwrap());
        if *has_archive {
            other.configure(&format!("restore_command = 'cp {}/pg_wal/%f %p'", old.data.display()));
        }
        other.run_as_standby();
        let promotion = Promotion::new(&new, &["srv2", "srv3"]);
        promotion.announce(&[&new, &other]);
        promotion.promote().expect_code(0);
        promotion.conclude(&other);
        cluster.move_address_to(&new);
        expect_following_for_good(&other, &new);
    });
}

#[test]
fn without_sync_the_address_does_not_wait_for_the_recovery() {
    let (cluster, new, other, _old) = torn();
    cluster.attributes.set_address("srv2", new.sockets.to_str().unwrap());
    other.configure("restore_command = 'test -p slow && cat slow; false'");
    other.run_as_standby();
    // In that time, a notification that waits would give up the archive and see the recovery end.
    let (promotion, before) = (Promotion::new(&new, &["srv2", "srv3"]).timeout(120_000), other.postmaster());
    promotion.announce(&[&new, &other]);
    promotion.promote().expect_code(0);
    let slow = other.data.join("slow");
    run(as_owner_of_files("mkfifo").arg(&slow));
    promotion.conclude(&other);
    assert_ne!(other.postmaster(), before);
    assert_ne!(other.seen(), Seen::Standby);
    // The clients are back before the standby.
    cluster.move_address_to(&new);
    write_segments(&new, 2);
    let writer = fs::File::options().read(true).write(true).open(&slow).unwrap();
    fs::remove_file(&slow).unwrap();
    drop(writer);
    expect_following_for_good(&other, &new);
}

#[test]
#[ignore = "long"]
fn a_standby_that_is_started_later_follows() {
    let (cluster, new, other, _old) = torn();
    promote(&cluster, &new, &["srv2"]);
    other.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following_for_good(&other, &new);
}

#[test]
#[ignore = "long"]
fn a_standby_that_has_missed_the_notification_is_restarted_by_its_monitor() {
    let (cluster, new, other, _old) = torn();
    other.run_as_standby();
    promote(&cluster, &new, &["srv2"]);
    wait_until("it follows", || {
        other.call("monitor").run().expect_code(0);
        new.sql("select count(*) from pg_stat_replication where replay_lsn = pg_current_wal_lsn()") == "1"
    });
    expect_following_for_good(&other, &new);
}

/// The part of the record counts as WAL to replay, and the archive's work looks like replay.
#[test]
#[ignore = "long"]
fn a_slow_search_for_the_rest_holds_up_no_election() {
    let (_cluster, new, _other, _old) = torn();
    let is_torn = "select coalesce(pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn(), false)";
    wait_until("it asks for the rest", || new.sql(is_torn) == "t");
    new.configure("restore_command = 'for n in 1 2 3 4 5 6; do sleep 0.5; done; false'");
    new.sql("select pg_reload_conf()");
    let answers = Promotion::new(&new, &["srv2"]).announce(&[&new]);
    assert_eq!(answers[0].logged("promoting at"), 1, "{answers:#?}");
}
