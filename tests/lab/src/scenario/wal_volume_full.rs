//! The volume of the primary's WAL is full. PostgreSQL panics. When there is room again, the instance comes back without
//! anybody's hand, and what had failed is forgotten in time.

use std::time::Duration;

use super::Verdict;
use crate::error::Result;
use crate::harness::conditions::Condition;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::node::slow_disk;
use crate::wait;

/// The crashed server admits the client before the address has left.
const SLOW_ADDRESS: Duration = Duration::from_secs(2);
/// A handful of segments are there already and need no more room.
const PANIC_LIMIT: Duration = Duration::from_secs(60);
/// A monitor, the recovery, and what Pacemaker does around them.
const WAITING_LIMIT: Duration = Duration::from_secs(30);

/// Another node has room. What nobody has confirmed may be on the full one only: then that one is promoted when it has room.
pub(super) fn wal_volume_full(lab: &Lab) -> Verdict {
    let old = lab.make_primary_with_a_small_wal_volume()?;
    lab.use_synchronous_commit()?;
    let before = lab.boots();
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;

    let waits = waits_for_room(lab, &old)?;
    fill_until_panic(lab, &old)?;
    let promoted_or_waiting = format!("another primary than {old}, or {old} waiting for free space");
    wait::until_true(&promoted_or_waiting, WAITING_LIMIT, || {
        Ok(lab.primary().is_ok_and(|primary| primary != old) || waits_for_room(lab, &old)? > waits)
    })?;
    lab.assert_nobody_fenced(&before)?;
    lab.free_wal_volume(&old)?;
    recover(lab, client)?;
    lab.wait_until_failures_expire()
}

/// Nobody has received what the full node wrote last: one that has room fetches it from there, and is promoted.
pub(super) fn wal_volume_full_where_most_wal_is(lab: &Lab) -> Verdict {
    let old = lab.make_primary_with_a_small_wal_volume()?;
    let before = lab.boots();
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;
    let standbys = lab.standbys()?;
    standbys.iter().try_for_each(|standby| lab.stop_receiving(standby))?;
    client.wait_for_rows(50)?;

    fill_until_panic(lab, &old)?;
    lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    lab.assert_nobody_fenced(&before)?;
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))?;
    lab.free_wal_volume(&old)?;
    recover(lab, client)
}

/// Pacemaker starts the crashed server beside the address, and it admits the client. When the address has left, the
/// server is restarted to follow the new primary, so it closes a connection whose client it can no longer reach.
pub(super) fn client_of_a_crashed_primary_does_not_hang(lab: &Lab) -> Verdict {
    let old = lab.make_primary_with_a_small_wal_volume()?;
    let _slow = lab.slow_address("stop", SLOW_ADDRESS)?;
    let writing = crash_and_wake_a_client(lab, &old, "false")?;
    lab.free_wal_volume(&old)?;
    recover(lab, writing)
}

/// That restart replays all WAL since the last checkpoint again, here at a page in two seconds.
pub(super) fn client_does_not_wait_for_the_old_primarys_replay(lab: &Lab) -> Verdict {
    let old = lab.a_standby()?;
    let slow_disk = lab.impose(Condition::SlowDisk, &old)?;
    lab.give_wal_a_small_volume(&old)?;
    lab.wait_for_full_strength()?;
    lab.switch_over_to(&old)?;
    lab.wait_for_full_strength()?;
    let _slow = lab.slow_address("stop", SLOW_ADDRESS)?;
    lab.run(&old, &["chmod", "a+w", slow_disk::SWITCH])?;
    // Only the start after the crash is confined to a timeline.
    let slows_the_restart_down =
        format!("grep -q recovery_target_timeline postmaster.opts || truncate -cs 2000 {}; false", slow_disk::SWITCH);
    let writing = crash_and_wake_a_client(lab, &old, &slows_the_restart_down)?;
    demand(lab.sql(&old, "select").is_err(), format!("the replay on {old} has ended too soon"))?;
    drop(slow_disk);
    lab.free_wal_volume(&old)?;
    recover(lab, writing)
}

fn crash_and_wake_a_client(lab: &Lab, old: &str, restore_command: &str) -> Result<Client> {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.configure(old, &format!("restore_command = '{restore_command}'"))?;
    let (waiting, writing) = (lab.waiting_client()?, lab.writing_client()?);
    writing.wait_for_rows(50)?;
    waiting.let_connections_age();

    let mark = lab.mark_logs()?;
    lab.expect_restart(old);
    fill_until_panic(lab, old)?;
    lab.wait_for_another_primary(old)?;
    lab.wait_until_logged(&mark, "only; restarting it to follow")?;
    waiting.assert_none_hangs()?;
    Ok(writing)
}

fn fill_until_panic(lab: &Lab, node: &str) -> Verdict {
    let before = panics(lab, node)?;
    for operation in ["monitor", "demote", "start"] {
        lab.expect_failure(operation, node);
    }
    lab.fill_wal_volume(node)?;
    wait::until_true("panic of the server", PANIC_LIMIT, || {
        // A server that has panicked cannot be asked any more.
        let _ = lab.sql(node, "select pg_switch_wal()");
        Ok(panics(lab, node)? > before)
    })
}

fn recover(lab: &Lab, client: Client) -> Verdict {
    lab.wait_for_full_strength()?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()
}

/// How often a promotion began to wait, as far as the log goes back.
fn waits_for_room(lab: &Lab, node: &str) -> Result<usize> {
    Ok(lab.syslog(node)?.matches("waiting for free space: the volume of ").count())
}

fn panics(lab: &Lab, node: &str) -> Result<usize> {
    let log = lab.server_log(node)?;
    Ok(log.lines().filter(|line| line.contains("PANIC:") && line.contains("No space left on device")).count())
}
