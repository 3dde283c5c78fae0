//! Both standbys have less than 128 MB to replay, and need longer for that than a promotion may take.

use std::time::Duration;

use super::Verdict;
use crate::harness::Lab;
use crate::harness::conditions::Condition;
use crate::harness::sites::demand;
use crate::node::slow_disk;

const REPLAY_LIMIT: Duration = Duration::from_secs(240);

pub(super) fn power_loss_during_a_slow_replay(lab: &Lab) -> Verdict {
    let (old, standbys) = (lab.primary()?, lab.standbys()?);
    let mut slow_disks = Vec::new();
    for standby in &standbys {
        slow_disks.push(lab.impose(Condition::SlowDisk, standby)?);
    }
    for standby in &standbys {
        // A megabyte a second.
        lab.run(standby, &["truncate", "--size=7", slow_disk::SWITCH])?;
    }
    lab.use_synchronous_commit()?;
    let started = || -> Result<Vec<_>, _> {
        standbys.iter().map(|it| lab.sql(it, "select pg_postmaster_start_time()")).collect()
    };
    let before = started()?;
    lab.sql(&old, "create table batch as select repeat('x', 1000) from generate_series(1, 115000)")?;

    let refusal = lab.type_in(&old, &format!("pgbaton switchover --to {} --yes", standbys[0]))?;
    demand(refusal.code == 107 && refusal.stderr.contains("[unreplayed"), format!("no refusal: {}", refusal.stderr))?;
    let status = lab.json(&old, "status")?;
    let mut lags = status["nodes"].as_array().into_iter().flatten().map(|node| node["lag_seconds"].as_f64());
    demand(lags.any(|lag| lag > Some(5.0)), format!("no lag in seconds: {status}"))?;

    lab.stays_off_after_fencing(&old)?;
    lab.power_off(&old)?;
    lab.wait_until("a promotion", REPLAY_LIMIT, |state| state.promoted.iter().any(|node| *node != old))?;
    lab.wait_for_another_primary(&old)?;
    demand(started()? == before, "a standby was restarted in its replay")?;
    drop(slow_disks);
    let new = lab.primary()?;
    demand(lab.sql(&new, "select count(*) from batch")? == "115000", "acknowledged rows are lost")?;
    lab.sql(&new, "set synchronous_commit = local; drop table batch").map(drop)
}
