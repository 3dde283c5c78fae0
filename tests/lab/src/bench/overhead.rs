//! What the agent costs under `sync=on`: the clients' throughput, and the primary's monitor at rest.

use std::path::Path;
use std::time::Duration;

use super::cost::side_by_side;
use super::series::Ratio;
use crate::cluster::node_shell::replace_on;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::sync::Rule;
use crate::package;

/// pgbench's clients, and its scale: a branch for each.
const CLIENTS: u32 = 8;
const SHORT_RUN: Duration = Duration::from_secs(4);
/// Includes all that the primary does once a minute.
const LONG_RUN: Duration = Duration::from_secs(60);

/// Runs with and without the agent show a lasting effect on the servers, but differ among themselves by more than the
/// monitors take. That is therefore measured within one run, against the moments in which no agent runs.
pub(crate) fn throughput(lab: &Lab, rounds: usize) -> Result<Vec<Ratio>> {
    lab.fill_pgbench(CLIENTS)?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let client = lab.patient_client()?;
    let ratios = against_maintenance_mode(lab, rounds).and_then(|first| Ok(vec![first, between_monitors(lab)?]));
    lab.drop_pgbench()?;
    let ratios = ratios?;
    lab.finish(client).map(|()| ratios)
}

/// The installed version and an earlier one monitor the same primary in turns.
pub(crate) fn monitor_at_rest(lab: &Lab, earlier: &Path) -> Result<Ratio> {
    const PROGRAMS: [&str; 2] = ["/usr/sbin/pgbaton-released", "/usr/sbin/pgbaton"];
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.standbys()?.iter().try_for_each(|node| lab.wait_for_words(node, "streaming"))?;
    let primary = lab.primary()?;
    replace_on(&primary, &package::binary(earlier)?, PROGRAMS[0])?;

    set_managed(lab, false)?;
    let [before, now] = side_by_side(lab, &primary, PROGRAMS)?;
    set_managed(lab, true)?;

    let mut ratio = Ratio::new("sync=on: the primary's monitor at rest against the earlier version, mean CPU ms");
    ratio.add(now, before);
    Ok(ratio)
}

/// Each side goes first in every other round, so that a drift in the tables or on the machine costs both alike.
fn against_maintenance_mode(lab: &Lab, rounds: usize) -> Result<Ratio> {
    // It writes most pages whole, and does not count.
    lab.pgbench_rate(CLIENTS, SHORT_RUN)?;
    let mut ratio = Ratio::new("sync=on: pgbench against maintenance mode, tps");
    let mut sides = [(false, &mut ratio.baseline), (true, &mut ratio.measured)];
    for _ in 0..rounds {
        for (is_managed, rates) in &mut sides {
            set_managed(lab, *is_managed)?;
            lab.wait_until_all_caught_up()?;
            assert_both_are_synchronous(lab)?;
            rates.values.push(lab.pgbench_rate(CLIENTS, SHORT_RUN)?);
        }
        sides.reverse();
    }
    set_managed(lab, true).map(|()| ratio)
}

fn between_monitors(lab: &Lab) -> Result<Ratio> {
    let (commits, activity) = lab.watch_agents(|| lab.pgbench_commits(CLIENTS, LONG_RUN))?;
    assert_both_are_synchronous(lab)?;
    let (overall, undisturbed) = activity.rates(&commits)?;
    let mut ratio = Ratio::new("sync=on: pgbench against its rate between monitors, tps");
    ratio.add(overall, undisturbed);
    Ok(ratio)
}

fn set_managed(lab: &Lab, is_managed: bool) -> Result<()> {
    lab.set_property("maintenance-mode", if is_managed { "false" } else { "true" })?;
    lab.wait_until_idle()
}

fn assert_both_are_synchronous(lab: &Lab) -> Result<()> {
    match lab.sql(&lab.primary()?, "select count(*) from pg_stat_replication where sync_state = 'quorum'")?.as_str() {
        "2" => Ok(()),
        _ => unexpected(format!("a round needs two synchronous standbys; {}", lab.sync_in_words())),
    }
}
