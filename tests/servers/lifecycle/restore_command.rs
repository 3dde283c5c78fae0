//! No start and no promotion depends on what `restore_command` delivers, and the archive still supplies WAL.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, own};
use crate::support::transition::Promotion;
use crate::support::wait_until;

/// The standby was started by the agent, and has no `restore_command` yet.
fn pair() -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2"]);
    let standby = standbys.remove(0);
    standby.stop_fast();
    standby.call("start").run().expect_code(0);
    primary.await_streaming("srv2");
    (cluster, primary, standby)
}

fn restore_with(standby: &Node, command: &str) {
    standby.sql(&format!("alter system set restore_command = $command${command}$command$"));
    standby.sql("select pg_reload_conf()");
}

fn expect_promotion_with_the_row(standby: &Node) {
    let promotion = Promotion::new(standby, &["srv2"]).timeout(60_000);
    promotion.announce(&[standby]);
    let answer = promotion.promote().expect_code(0);
    assert!(answer.elapsed < Duration::from_secs(20), "{answer:#?}");
    assert_eq!(standby.sql("insert into late values (2) returning (select row from late)"), "1");
}

/// The standby has the only copy of the row, and only in its WAL.
fn expect_start_and_promotion_despite(command: &str) {
    let (cluster, primary, standby) = pair();
    restore_with(&standby, command);
    primary.sql("create table late as select 1 as row");
    primary.await_streaming("srv2");
    primary.crash();
    cluster.take_address_away();
    standby.crash();
    standby.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_promotion_with_the_row(&standby);
}

#[test]
fn half_a_file_is_left_out() {
    expect_start_and_promotion_despite("test -e pg_wal/%f && head -c 8M pg_wal/%f >%p");
}

/// As after a loss of power while the file was written.
#[test]
fn a_file_of_the_right_size_with_less_wal_replaces_nothing() {
    expect_start_and_promotion_despite("test -e pg_wal/%f && head -c 8k pg_wal/%f >%p && truncate -s 16M %p");
}

#[test]
fn garbage_is_left_out() {
    expect_start_and_promotion_despite("yes garbage | head -c 16M >%p");
}

#[test]
#[ignore = "long"]
fn a_file_that_is_too_long_is_left_out() {
    expect_start_and_promotion_despite("test -e pg_wal/%f && cat pg_wal/%f pg_wal/%f >%p");
}

/// The system identifier is at byte 24 of a segment.
#[test]
#[ignore = "long"]
fn a_file_of_another_database_is_left_out() {
    expect_start_and_promotion_despite("cp pg_wal/%f %p && printf stranger | dd of=%p bs=1 seek=24 conv=notrunc");
}

#[test]
#[ignore = "long"]
fn a_command_that_is_missing_or_killed_ends_no_server() {
    expect_start_and_promotion_despite("/no/such/program %f %p");
    expect_start_and_promotion_despite("kill -KILL $$");
}

#[test]
fn a_silent_archive_is_waited_for_once_and_its_command_ends_with_the_server() {
    let (cluster, primary, standby) = pair();
    let calls = standby.directory_beside("calls").join("list");
    restore_with(&standby, &format!("echo $$ >>{}; exec sleep 1000", calls.display()));
    primary.sql("create table late as select 1 as row");
    primary.await_streaming("srv2");
    primary.crash();
    cluster.take_address_away();
    expect_promotion_with_the_row(&standby);

    let calls = fs::read_to_string(calls).unwrap();
    assert_eq!(calls.lines().count(), 1);
    standby.call("stop").timeout(60_000).run().expect_code(0);
    wait_until("the command has ended", || fs::read_link(format!("/proc/{}/cwd", calls.trim())).is_err());
}

/// The standby loses its stream, and what the primary writes then is only in the archive that is returned.
fn archive_with_more(cluster: &Cluster, primary: &Node, standby: &Node) -> PathBuf {
    let archive = standby.directory_beside("archive");
    cluster.take_address_away();
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication");
    wait_until("the receiver has ended", || standby.sql("select count(*) from pg_stat_wal_receiver") == "0");
    primary.sql("create table late as select 1 as row");
    let segment = primary.sql("select pg_walfile_name(pg_current_wal_lsn())");
    primary.sql("select pg_switch_wal()");
    fs::copy(primary.data.join("pg_wal").join(&segment), archive.join(&segment)).unwrap();
    own(&archive.join(&segment));
    primary.crash();
    archive
}

#[test]
fn a_promotion_takes_the_wal_that_only_the_archive_has() {
    let (cluster, primary, standby) = pair();
    let archive = archive_with_more(&cluster, &primary, &standby);
    restore_with(&standby, &format!("cp {}/%f %p", archive.display()));
    expect_promotion_with_the_row(&standby);
}

/// Nothing is seen of a command that waits for a tape.
#[test]
#[ignore = "long"]
fn an_archive_that_answers_late_still_supplies_its_wal() {
    let (cluster, primary, standby) = pair();
    let archive = archive_with_more(&cluster, &primary, &standby);
    restore_with(&standby, &format!("sleep 7; cp {}/%f %p", archive.display()));
    wait_until("the row is there", || standby.sql("select to_regclass('late') is not null") == "t");
}

/// The agent itself sees only a broken connection.
#[test]
fn a_server_that_dies_in_its_promotion_has_its_last_words_in_the_exit_reason() {
    let (cluster, primary, standby) = pair();
    primary.stop_fast();
    cluster.take_address_away();
    let promotion = Promotion::new(&standby, &["srv2"]).timeout(60_000);
    promotion.announce(&[&standby]);
    standby.sql("alter system set recovery_end_command = '/no/such/program'");
    standby.sql("select pg_reload_conf()");
    let answer = promotion.promote().expect_code(1);
    assert!(answer.stderr.contains("ocf-exit-reason:FATAL:"), "{answer:#?}");
}
