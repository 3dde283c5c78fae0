//! Pacemaker runs one action at a time, as it does by itself when a node is overloaded.

use std::time::Duration;

use super::Verdict;
use crate::harness::Lab;
use crate::wait;

/// Replay goes no further while this file exists.
const BRAKE: &str = "/tmp/slow-recovery";
/// More than an election takes for a short replay.
const SEGMENTS: usize = 10;
const RECEIVING: Duration = Duration::from_secs(60);

/// The standby with the most WAL is notified last, and votes that it is still replaying. It has to get another vote.
pub(super) fn slow_recovery(lab: &Lab) -> Verdict {
    lab.set_property("batch-limit", "1")?;
    lab.keep_much_wal()?;
    let [primary, behind, ahead]: &[String; 3] = &lab.cast()?;
    let next_segment = || {
        lab.sql(primary, "select pg_switch_wal()")?;
        lab.sql(primary, "select pg_logical_emit_message(true, 'lab', '')")
    };
    lab.sql(ahead, "select pg_wal_replay_pause()")?;
    next_segment()?;
    next_segment()?;
    let segment = lab.current_segment(primary)?;
    let slowly = format!("while test %f = {segment} -a -e {BRAKE}; do sleep 0.2; done; false");
    lab.run(ahead, &["touch", BRAKE])?;
    // Reading ahead, the recovery would wait for that segment before it has become consistent.
    lab.configure(ahead, &format!("restore_command = '{slowly}'\nrecovery_prefetch = off"))?;
    (0..SEGMENTS).try_for_each(|_| next_segment().map(drop))?;
    lab.stop_receiving(behind)?;
    lab.sql(primary, "create table lab.last as select 1")?;
    let has_all =
        format!("select pg_last_wal_receive_lsn() >= '{}'", lab.sql(primary, "select pg_current_wal_flush_lsn()")?);
    wait::until_true("the last WAL on a standby", RECEIVING, || Ok(lab.sql(ahead, &has_all)? == "t"))?;
    lab.restart_server_processes(ahead)?;
    let mark = lab.mark_logs()?;

    lab.stays_off_after_fencing(primary)?;
    lab.power_off(primary)?;
    lab.wait_until_logged(&mark, "MB of WAL to replay before")?;
    lab.watch_nobody_takes_writes("the best standby still replays", Duration::from_secs(15))?;
    lab.run(ahead, &["rm", BRAKE])?;

    lab.wait_for_primary_on(ahead)?;
    lab.sql(ahead, "drop table lab.last")?;
    lab.assert_no_failures()
}
