//! What this agent wants to reach, and whether it does.

use serde::Serialize;

use super::Measure::{
    self, ColdStart, Command, Crash, NodeLoss, PgbenchLarge, PgbenchSmall, Pgbouncer, SevenNodes, Switchover,
};
use super::contender::Contender::{self, Floor, Paf, Pgbaton, Shell, Synchronous};
use super::cost::Costs;
use super::series::Series;
use super::table::Table;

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
    let fenced = |contender| ratio(table.parts(contender, NodeLoss)?.median(), table.parts(Floor, NodeLoss)?.median());
    let growth = |contender| ratio(outage(contender, SevenNodes), outage(contender, Switchover));
    let memory = table.costs(Pgbaton).map(|costs| costs.primary.resident_mb().max(costs.standby.resident_mb()));
    let scaled = ratio(outage(Pgbaton, PgbenchLarge), outage(Pgbaton, PgbenchSmall));
    let command = ratio(outage(Pgbaton, Command), outage(Pgbaton, Switchover));
    let held = |contender| ratio(outage(contender, Pgbouncer), outage(contender, Command));
    vec![
        all("Switchover", [(switchover(Pgbaton, Floor), 1.5, "of the floor")]),
        all("The same with `sync=on`", [(switchover(Synchronous, Pgbaton), 1.2, "of `sync=off`")]),
        all("`pgbaton switchover`", [(command, 1.1, "of `crm_resource --move`")]),
        all(
            "Held by PgBouncer",
            [(held(Pgbaton), 1.3, "of the command's outage"), (held(Synchronous), 1.3, "with `sync=on`")],
        ),
        all(
            "Until all standbys stream",
            [(streaming(Pgbaton), 2.0, "of the outage"), (streaming(Synchronous), 2.0, "with `sync=on`")],
        ),
        all(
            "Lost node, after fencing",
            [(fenced(Pgbaton), 1.5, "of the floor"), (fenced(Synchronous), 1.5, "with `sync=on`")],
        ),
        all("Seven nodes against three", [(ratio(growth(Pgbaton), growth(Floor)), 1.0, "of the floor's ratio")]),
        all("A monitor's CPU and memory", [(monitor_cpu(table, Paf), 0.05, "of PAF"), (memory, 10.0, "MB")]),
        all("pgbench at ten times the scale", [(scaled, 1.5, "of the small one")]),
    ]
}

/// The goals of the other measures, as far as those were taken.
pub(super) fn judge_others(table: &Table) -> Vec<Goal> {
    let cold = |contender| table.parts(contender, ColdStart)?.median();
    let crash = |contender| table.outages(contender, Crash)?.median();
    let minute = |contender| table.costs(contender)?.cpu_ms_per_minute(contender);
    let elapsed = table.costs(Pgbaton).and_then(|costs| costs.standby.wall_ms.median());
    let against_paf = ratio(
        table.outages(Pgbaton, Switchover).and_then(Series::median),
        table.outages(Paf, Switchover).and_then(Series::median),
    );
    let goals = [
        all("Switchover", [(against_paf, 0.3, "of PAF")]),
        all("A monitor's CPU", [(monitor_cpu(table, Shell), 0.1, "of the shell agent")]),
        all("A standby's monitor, elapsed", [(elapsed, 15.0, "ms")]),
        all("CPU of a minute's monitors", [(ratio(minute(Pgbaton), minute(Paf)), 1.0, "of PAF")]),
        all("Cold start, after all nodes are online", [(ratio(cold(Pgbaton), cold(Paf)), 0.6, "of PAF")]),
        all("Crash of the primary", [(crash(Pgbaton), 3000.0, "ms")]),
    ];
    goals.into_iter().filter(|goal| goal.met.is_some()).collect()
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
