//! What this agent wants to reach, and whether it does.

use clap::ValueEnum;
use serde::Serialize;

use super::Measure::{self, ColdStart, NodeLoss, NodeLossOfVirtualMachine, Switchover, WithoutAddress};
use super::bad_days::{Day, Rounds};
use super::contender::Contender::{self, Asynchronous, Paf, Patroni, Pgbaton, Shell};
use super::cost::Costs;
use super::scale;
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
    let of_patroni = |ours, theirs| ratio(outage(Pgbaton, ours), outage(Patroni, theirs));
    let by_best_route =
        |contender| table.best_route(contender, Switchover).filter(|it| it.hanging == 0)?.slowest_ms.median();
    let fenced = |contender| table.parts(contender, NodeLoss)?.median();
    let grown = scale::COMMANDS.map(|command| (of_ratio(table, &scale::title(command)), 3.0, command));
    vec![
        all(
            "Switchover: real drivers, by the best route",
            [(ratio(by_best_route(Pgbaton), by_best_route(Patroni)), 0.5, "of Patroni")],
        ),
        all(
            "Switchover: the ideal client",
            [
                (of_patroni(Switchover, Switchover), 0.5, "at the address"),
                (of_patroni(WithoutAddress, Switchover), 0.3, "without one"),
            ],
        ),
        all(
            "Lost node, with a fence device of 4 s",
            [
                (of_patroni(NodeLoss, NodeLoss), 0.4, "with token=1000"),
                (of_patroni(NodeLossOfVirtualMachine, NodeLoss), 0.4, "with token=3000"),
            ],
        ),
        all("Lost node, after fencing", [(ratio(fenced(Pgbaton), fenced(Asynchronous)), 1.2, "of `sync=off`")]),
        all("CPU at ten times the size", grown),
    ]
}

fn of_ratio(table: &Table, what: &str) -> Option<f64> {
    let found = table.ratios.iter().find(|it| it.what == what)?;
    ratio(found.measured.median(), found.baseline.median())
}

/// The goals of the other measures, as far as those were taken.
pub(super) fn judge_others(table: &Table) -> Vec<Goal> {
    let cold = |contender| table.parts(contender, ColdStart)?.median();
    let minute = |contender| table.costs(contender)?.cpu_ms_per_minute(contender);
    let goals = [
        all("A monitor's CPU", [(monitor_cpu(table, Shell), 0.1, "of the shell agent")]),
        all("A monitor's CPU", [(monitor_cpu(table, Paf), 0.05, "of PAF")]),
        all("`pgbaton upgrade`", [(of_ratio(table, OUTAGE_RATIO), 1.0, "of `pg_upgrade --link` and two switchovers")]),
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
