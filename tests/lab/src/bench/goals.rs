//! What this agent wants to reach, and whether it does.

use clap::ValueEnum;
use serde::Serialize;

use super::Measure::{
    self, ColdStart, Command, DistantNodeLoss, DistantSwitchover, NodeLoss, PgbenchLarge, PgbenchSmall, Pgbouncer,
    SevenNodes, Switchover, WithoutAddress,
};
use super::bad_days::{Day, Rounds};
use super::contender::Contender::{self, Floor, Paf, Patroni, Pgbaton, Shell, Synchronous};
use super::cost::Costs;
use super::drivers::{DEFAULTS, ROUTES};
use super::series::Series;
use super::table::Table;
use super::upgrade::OUTAGE_RATIO;

#[derive(Debug, Serialize)]
pub(super) struct Goal {
    pub(super) what: &'static str,
    /// The limits and the measured values, in words.
    pub(super) limit: String,
    pub(super) value: Option<String>,
    /// None when what it needs was not measured.
    pub(super) met: Option<bool>,
    checks: Vec<Check>,
}

/// One figure and its upper limit.
#[derive(Debug, Serialize)]
struct Check {
    value: Option<f64>,
    limit: f64,
    unit: &'static str,
}

/// The goals that `--goals` measures.
pub(super) fn judge(table: &Table) -> Vec<Goal> {
    let outage = |contender, measure: Measure| table.outages(contender, measure)?.median();
    let switchover = |ours, theirs| ratio(outage(ours, Switchover), outage(theirs, Switchover));
    let streaming = |contender| ratio(table.streaming(contender)?.median(), outage(contender, Switchover));
    let fenced = |contender, measure: Measure| table.parts(contender, measure)?.median();
    let near_floor = |what, time: &dyn Fn(Contender) -> Option<f64>| {
        let of = |contender| ratio(time(contender), time(Floor));
        all(what, [(of(Pgbaton), 1.5, "of the floor"), (of(Synchronous), 1.5, "with `sync=on`")])
    };
    let against_patroni = ratio(outage(Pgbaton, WithoutAddress), outage(Patroni, Switchover));
    let upgrade = table.ratios.iter().find(|it| it.what == OUTAGE_RATIO);
    let upgrade = upgrade.and_then(|it| ratio(it.measured.median(), it.baseline.median()));
    let growth = |contender| ratio(outage(contender, SevenNodes), outage(contender, Switchover));
    let memory = table.costs(Pgbaton).map(|costs| costs.primary.resident_mb().max(costs.standby.resident_mb()));
    let scaled = ratio(outage(Pgbaton, PgbenchLarge), outage(Pgbaton, PgbenchSmall));
    let command = ratio(outage(Pgbaton, Command), outage(Pgbaton, Switchover));
    let held = |contender| ratio(outage(contender, Pgbouncer), outage(contender, Command));
    let slowest = |contender, event| table.drivers(contender, event, DEFAULTS)?.slowest_ms.median();
    let of_patroni = |event| ratio(slowest(Pgbaton, event), slowest(Patroni, event));
    let beyond_ideal = |event| {
        ROUTES.map(|(route, _)| {
            let seen = table.drivers(Pgbaton, event, route);
            (seen.and_then(|it| Some((it.slowest_ms.median()? - it.ideal_ms.median()?) / 1000.0)), 2.0, route)
        })
    };
    vec![
        all(
            "Drivers against Patroni's",
            [(of_patroni(Switchover), 0.6, "switchover"), (of_patroni(NodeLoss), 0.3, "lost node")],
        ),
        all("Seconds beyond the ideal client, in a switchover", beyond_ideal(Switchover)),
        all("The same for a lost node", beyond_ideal(NodeLoss)),
        near_floor("Switchover", &|it| outage(it, Switchover)),
        near_floor("The same with 20 ms between the nodes", &|it| outage(it, DistantSwitchover)),
        all("Switchover with `sync=on`", [(switchover(Synchronous, Pgbaton), 1.2, "of `sync=off`")]),
        all("Switchover without an address", [(against_patroni, 0.6, "of Patroni")]),
        all("`pgbaton switchover`", [(command, 1.1, "of `crm_resource --move`")]),
        all(
            "Held by PgBouncer",
            [(held(Pgbaton), 1.15, "of the command's outage"), (held(Synchronous), 1.15, "with `sync=on`")],
        ),
        all(
            "Until all standbys stream",
            [(streaming(Pgbaton), 2.0, "of the outage"), (streaming(Synchronous), 2.0, "with `sync=on`")],
        ),
        near_floor("Lost node, after fencing", &|it| fenced(it, NodeLoss)),
        near_floor("The same with 20 ms between the nodes", &|it| fenced(it, DistantNodeLoss)),
        all("`pgbaton upgrade`", [(upgrade, 1.0, "of `pg_upgrade --link` and two switchovers")]),
        all("Seven nodes against three", [(ratio(growth(Pgbaton), growth(Floor)), 1.0, "of the floor's ratio")]),
        all("A monitor's CPU and memory", [(monitor_cpu(table, Paf), 0.05, "of PAF"), (memory, 10.0, "MB")]),
        all("pgbench at ten times the scale", [(scaled, 1.5, "of the small one")]),
    ]
}

/// The goals of the other measures, as far as those were taken.
pub(super) fn judge_others(table: &Table) -> Vec<Goal> {
    let cold = |contender| table.parts(contender, ColdStart)?.median();
    let minute = |contender| table.costs(contender)?.cpu_ms_per_minute(contender);
    let goals = [
        all("A monitor's CPU", [(monitor_cpu(table, Shell), 0.1, "of the shell agent")]),
        all("CPU of a minute's monitors", [(ratio(minute(Pgbaton), minute(Paf)), 0.2, "of PAF")]),
        all("Cold start, after all nodes are online", [(ratio(cold(Pgbaton), cold(Paf)), 0.6, "of PAF")]),
    ];
    let bad_days = Day::value_variants().iter().filter(|day| **day != Day::Idle).map(|day| on_bad_day(table, *day));
    goals.into_iter().chain(bad_days).filter(|goal| goal.value.is_some()).collect()
}

/// Replay that was outstanding is left out against the idle cluster, which has none. Patroni has it too.
fn on_bad_day(table: &Table, day: Day) -> Goal {
    let rounds = |contender| table.agents.get(&contender)?.bad_days.get(&day);
    let idle = if day.loses_node() { table.parts(Pgbaton, NodeLoss) } else { table.outages(Pgbaton, Switchover) };
    let of_idle = ratio(rounds(Pgbaton).and_then(Rounds::without_replay), idle.and_then(Series::median));
    let outage = |contender| rounds(contender)?.outage.median();
    all(day.title(), [(of_idle, 2.0, "of the idle one"), (ratio(outage(Pgbaton), outage(Patroni)), 1.0, "of Patroni")])
}

/// Of the role that compares worse.
fn monitor_cpu(table: &Table, rival: Contender) -> Option<f64> {
    let of = |read: fn(&Costs) -> Option<f64>| ratio(read(table.costs(Pgbaton)?), read(table.costs(rival)?));
    Some(of(|costs| costs.primary.cpu_ms.mean())?.max(of(|costs| costs.standby.cpu_ms.mean())?))
}

fn ratio(measured: Option<f64>, baseline: Option<f64>) -> Option<f64> {
    Some(measured? / baseline?)
}

/// The fields of a [`Check`].
type Figure = (Option<f64>, f64, &'static str);

/// One figure above its limit misses the goal. To meet it, all must have been measured.
fn all<const N: usize>(what: &'static str, figures: [Figure; N]) -> Goal {
    let checks: Vec<_> = figures.iter().map(|&(value, limit, unit)| Check { value, limit, unit }).collect();
    let verdicts: Vec<_> = checks.iter().filter_map(|check| Some(check.value? <= check.limit)).collect();
    let met = if verdicts.contains(&false) { Some(false) } else { (verdicts.len() == checks.len()).then_some(true) };
    let shown = |value: f64| if value < 1.0 { format!("{value:.3}") } else { format!("{value:.2}") };
    let values: Vec<_> = checks.iter().map(|check| check.value.map_or_else(|| "–".to_owned(), shown)).collect();
    let limits: Vec<_> = checks.iter().map(|check| format!("{} {}", check.limit, check.unit)).collect();
    Goal { what, limit: limits.join("; "), value: (!verdicts.is_empty()).then(|| values.join("; ")), met, checks }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_that_was_not_measured_decides_nothing() {
        let [good, bad, none] = [Some(1.0), Some(1.1), None].map(|value| (value, 1.0, ""));
        let pairs = [[good, good], [good, bad], [bad, bad], [good, none], [bad, none]];
        assert_eq!(pairs.map(|pair| all("", pair).met), [Some(true), Some(false), Some(false), None, Some(false)]);
    }
}
