//! What `sync=on` costs the clients, and the primary's monitor.

use std::time::Duration;

use super::{ANY_ONE, ON};
use crate::bench::cost::side_by_side;
use crate::cluster::node_shell::replace_on;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::package;
use crate::scenario::Verdict;

/// pgbench's clients, and its scale: a branch for each.
const CLIENTS: u32 = 8;
const ROUND: Duration = Duration::from_secs(4);
/// Whether the agent runs. Whatever drifts, in the tables or on the machine, costs both sides the same.
const ROUNDS: [bool; 12] = [false, true, true, false, false, true, true, false, false, true, true, false];
const ALLOWED_RATIO: f64 = 0.98;
/// Includes all that the primary does once a minute.
const LONG_ROUND: Duration = Duration::from_secs(90);
const ALLOWED_MONITOR: f64 = 1.05;

/// Rounds with and without the agent show a lasting effect on the servers, but differ among themselves by more than the 2 % that
/// are allowed. What the monitors take is therefore measured within one run, against the moments in which no agent runs.
pub(crate) fn costs_what_postgresql_costs(lab: &Lab) -> Verdict {
    lab.fill_pgbench(CLIENTS)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;
    let verdict = compare_rounds(lab).and_then(|()| compare_moments(lab));
    lab.drop_pgbench()?;
    verdict?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The released agent knows nothing of `sync`. Both versions monitor the same primary in turns.
pub(crate) fn monitor_costs_what_it_did(lab: &Lab) -> Verdict {
    const PROGRAMS: [&str; 2] = ["/usr/sbin/pgbaton-released", "/usr/sbin/pgbaton"];
    let (Some(released), Some(current)) = (&lab.plan.install, &lab.upgrade) else {
        return unexpected("two versions are needed: --install and --released");
    };
    lab.nodes().iter().try_for_each(|node| package::install(node, current))?;
    lab.use_sync(ANY_ONE, &[ON])?;
    lab.standbys()?.iter().try_for_each(|node| lab.wait_for_words(node, "streaming"))?;
    let primary = lab.primary()?;
    replace_on(&primary, &package::binary(released)?, PROGRAMS[0])?;

    switch(lab, false)?;
    let [before, now] = side_by_side(lab, &primary, PROGRAMS)?;
    switch(lab, true)?;

    let told = format!("{:.3} of the released monitor's CPU: {now:.2} against {before:.2} ms", now / before);
    tell(lab, told, now <= before * ALLOWED_MONITOR)
}

fn tell(lab: &Lab, told: String, is_met: bool) -> Verdict {
    lab.remark(told.clone());
    if is_met { Ok(()) } else { unexpected(told) }
}

/// Fails when not even the best round with the agent comes near to the worst without.
fn compare_rounds(lab: &Lab) -> Verdict {
    let (own, managed) = alternate(lab)?;
    let ratio = managed.iter().sum::<f64>() / own.iter().sum::<f64>();
    let told = format!("{ratio:.3} of the rate in maintenance mode: {managed:.0?} against {own:.0?} tps");
    tell(lab, told, managed.iter().any(|managed| own.iter().any(|own| *managed >= own * ALLOWED_RATIO)))
}

fn compare_moments(lab: &Lab) -> Verdict {
    let (commits, activity) = lab.watch_agents(|| lab.pgbench_commits(CLIENTS, LONG_ROUND))?;
    assert_both_are_synchronous(lab)?;
    let (overall, own) = activity.rates(&commits)?;
    let told = format!("{:.3} of the rate between monitors: {overall:.0} against {own:.0} tps", overall / own);
    tell(lab, told, overall >= own * ALLOWED_RATIO)
}

/// The rates of the same servers under the same setting: in maintenance mode, where no agent runs, and with its monitors.
fn alternate(lab: &Lab) -> Result<(Vec<f64>, Vec<f64>)> {
    // It writes most pages whole, and does not count.
    lab.pgbench_rate(CLIENTS, ROUND)?;
    let (mut own, mut managed, mut is_on) = (Vec::new(), Vec::new(), true);
    for wanted in ROUNDS {
        if wanted != is_on {
            switch(lab, wanted)?;
            is_on = wanted;
        }
        lab.wait_until_all_caught_up()?;
        assert_both_are_synchronous(lab)?;
        let rates = if is_on { &mut managed } else { &mut own };
        rates.push(lab.pgbench_rate(CLIENTS, ROUND)?);
    }
    switch(lab, true).map(|()| (own, managed))
}

fn switch(lab: &Lab, on: bool) -> Verdict {
    lab.set_property("maintenance-mode", if on { "false" } else { "true" })?;
    lab.wait_until_idle()
}

fn assert_both_are_synchronous(lab: &Lab) -> Verdict {
    match lab.sql(&lab.primary()?, "select count(*) from pg_stat_replication where sync_state = 'quorum'")?.as_str() {
        "2" => Ok(()),
        _ => unexpected(format!("a round needs two synchronous standbys; {}", lab.sync_in_words())),
    }
}
