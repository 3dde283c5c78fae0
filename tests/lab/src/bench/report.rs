//! What was found, as a table for people and as JSON for programs.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;

use super::contender::Contender;
use super::cost::{Cost, Costs};
use super::goals::{self, Goal};
use super::phases::Phases;
use super::series::{Ratio, Series};
use super::table::{Findings, PROFILES, Table};
use super::{Measure, chart};
use crate::error::{Doing, Result};
use crate::paths;

const FILE: &str = "bench.json";

#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// The results [default: target/lab/bench.json]
    file: Option<PathBuf>,
    /// Where the charts go [default: target/lab]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// Prints the tables and draws the charts of a run that has ended.
pub(crate) fn redraw(args: &ReportArgs) -> Result<()> {
    #[derive(Deserialize)]
    struct Saved {
        found: Table,
    }

    let path = args.file.clone().unwrap_or_else(|| paths::lab().join(FILE));
    let reading = || format!("read {}", path.display());
    let Saved { found } = serde_json::from_slice(&fs::read(&path).doing(reading)?).doing(reading)?;
    found.show(&args.out.clone().unwrap_or_else(paths::lab))
}

/// A line of the table: what it shows, and where that is found.
type Row = (&'static str, fn(Contender, &Findings) -> Option<String>);

const ROWS: &[Row] = &[
    ("monitor on a standby: wall ms", |_, found| costs(found, |costs| costs.standby.wall_ms.to_string())),
    ("... CPU ms, mean", |_, found| costs(found, |costs| costs.standby.cpu_ms.mean_text())),
    ("... programs executed", |_, found| costs(found, |costs| costs.standby.programs.to_string())),
    ("... resident memory of the agent, MB", |_, found| costs(found, |costs| megabytes(&costs.standby))),
    ("monitor on the primary: wall ms", |_, found| costs(found, |costs| costs.primary.wall_ms.to_string())),
    ("... CPU ms, mean", |_, found| costs(found, |costs| costs.primary.cpu_ms.mean_text())),
    ("... programs executed", |_, found| costs(found, |costs| costs.primary.programs.to_string())),
    ("... resident memory of the agent, MB", |_, found| costs(found, |costs| megabytes(&costs.primary))),
    ("all monitors of a minute, three nodes: CPU ms", |contender, found| {
        let minute = found.costs.as_ref()?.cpu_ms_per_minute(contender)?;
        let (promoted, unpromoted) = (contender.promoted_interval(), contender.unpromoted_interval());
        Some(format!("{minute:.0} (at {promoted} s / {unpromoted} s)"))
    }),
    ("switchover: longest write outage, ms", |_, found| outage(found, Measure::Switchover)),
    ("... until all standbys stream again", |_, found| {
        found.streaming_ms.get(&Measure::Switchover).map(Series::to_string)
    }),
    ("... outage by pgbaton switchover", |_, found| outage(found, Measure::Command)),
    ("... the same behind PgBouncer", |_, found| outage(found, Measure::Pgbouncer)),
    ("... outage without an address", |_, found| outage(found, Measure::WithoutAddress)),
    ("... outage with 20 ms between the nodes", |_, found| outage(found, Measure::DistantSwitchover)),
    ("... outage with seven nodes", |_, found| outage(found, Measure::SevenNodes)),
    ("... outage under pgbench", |_, found| outage(found, Measure::PgbenchSmall)),
    ("... the same at ten times the scale", |_, found| outage(found, Measure::PgbenchLarge)),
    ("SIGKILL of all of the primary's processes, ms", |_, found| outage(found, Measure::Crash)),
    ("power loss of the primary's node, ms", |_, found| outage(found, Measure::NodeLoss)),
    ("... of which after fencing", |_, found| part(found, Measure::NodeLoss)),
    ("... the same with 20 ms between the nodes", |_, found| part(found, Measure::DistantNodeLoss)),
    ("the same loss with token=3000, ms", |_, found| outage(found, Measure::NodeLossOfVirtualMachine)),
    ("the same loss under SBD with watchdogs alone, ms", |_, found| outage(found, Measure::NodeLossUnderSbd)),
    ("cold start: power on to first write, ms", |_, found| outage(found, Measure::ColdStart)),
    ("... of which after all nodes are online", |_, found| part(found, Measure::ColdStart)),
    ("acknowledged rows missing, all rounds", |_, found| match found.missing_rows.is_empty() {
        true => None,
        false => Some(found.missing_rows.values().sum::<usize>().to_string()),
    }),
];

impl Table {
    pub(super) fn save(&self) -> Result<()> {
        let path = paths::lab().join(FILE);
        let (goals, others) = (goals::judge(self), goals::judge_others(self));
        let whole = serde_json::json!({ "found": self, "goals": goals, "other_goals": others });
        let text = serde_json::to_vec_pretty(&whole).doing(|| "write the findings".to_owned())?;
        fs::write(&path, text).doing(|| format!("write {}", path.display()))
    }

    /// Prints the tables, and writes the charts into the directory.
    pub(super) fn show(&self, directory: &Path) -> Result<()> {
        println!("\n{self}");
        for (name, chart) in [("outages.svg", chart::outages(self)), ("profile.svg", chart::profiles(self))] {
            let Some(chart) = chart else { continue };
            let path = directory.join(name);
            fs::write(&path, chart).doing(|| format!("write {}", path.display()))?;
            println!("chart: {}", path.display());
        }
        Ok(())
    }

    /// The outages of the contenders that have taken turns in one cluster.
    fn outage_ratios(&self) -> Vec<Ratio> {
        let ratio = |(ours, theirs): (Contender, Contender), measure: Measure| {
            let of = |contender| self.outages(contender, measure).cloned();
            let what = format!("{}: {} against {}, ms", measure.title(), ours.title(), theirs.title());
            Some(Ratio { what, measured: of(ours)?, baseline: of(theirs)? })
        };
        let pairs = [(Contender::Pgbaton, Contender::Asynchronous), (Contender::Pgbaton, Contender::Earlier)];
        pairs.iter().flat_map(|pair| Measure::OF_ALL_AGENTS.map(|measure| ratio(*pair, measure))).flatten().collect()
    }

    fn write_row(&self, f: &mut fmt::Formatter<'_>, (title, read): &Row) -> fmt::Result {
        if self.agents.iter().all(|(contender, found)| read(*contender, found).is_none()) {
            return Ok(());
        }
        write!(f, "| {title} |")?;
        for (contender, found) in &self.agents {
            write!(f, " {} |", read(*contender, found).unwrap_or_else(|| "–".to_owned()))?;
        }
        writeln!(f)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.versions.join(", "))?;
        let titles: Vec<_> = self.agents.keys().map(|contender| contender.title()).collect();
        writeln!(f, "| median (min to max) | {} |", titles.join(" | "))?;
        writeln!(f, "|---|{}", "---|".repeat(titles.len()))?;
        ROWS.iter().try_for_each(|row| self.write_row(f, row))?;
        writeln!(f, "\n| drivers, ms | slowest session | ideal client | sessions that hang |\n|---|---|---|---|")?;
        for (contender, found) in &self.agents {
            for (event, routes) in &found.drivers {
                for (route, sessions) in routes {
                    writeln!(f, "| {}, {}, {route} | {sessions} |", contender.title(), event.title())?;
                }
            }
        }
        writeln!(f, "\n| bad days, ms | outage | after fencing | of which replay |\n|---|---|---|---|")?;
        for (contender, found) in &self.agents {
            for (day, rounds) in &found.bad_days {
                writeln!(f, "| {}, {} | {rounds} |", contender.title(), day.title())?;
            }
        }
        writeln!(f, "\n| median (min to max) | measured | baseline | ratio |\n|---|---|---|---|")?;
        self.outage_ratios().iter().chain(&self.ratios).try_for_each(|ratio| writeln!(f, "| {ratio} |"))?;
        PROFILES.iter().try_for_each(|(measure, title)| write_profile(f, title, &self.profiles(*measure)))?;
        if let Some(bytes) = self.binary_bytes {
            writeln!(f, "\npgbaton's binary: {bytes} bytes")?;
        }
        writeln!(f)?;
        for (contender, found) in &self.agents {
            for remark in contender.remarks() {
                writeln!(f, "- {}: {remark}", contender.title())?;
            }
            for (measure, reasons) in &found.failures {
                for reason in reasons {
                    let reason: String = reason.chars().take(300).collect();
                    writeln!(f, "- {}: a round of {} failed: {reason}", contender.title(), measure.title())?;
                }
            }
        }
        write_goals(f, "Other goal", &goals::judge_others(self))?;
        write_goals(f, "Goal", &goals::judge(self))
    }
}

fn write_profile(f: &mut fmt::Formatter<'_>, title: &str, rounds: &[(Contender, &Phases)]) -> fmt::Result {
    if rounds.is_empty() {
        return Ok(());
    }
    let titles: Vec<_> = rounds.iter().map(|(contender, _)| contender.title()).collect();
    writeln!(f, "\n| {title}, ms | {} |\n|---|{}", titles.join(" | "), "---|".repeat(titles.len()))?;
    let cells = |read: &dyn Fn(&Phases) -> f64| {
        rounds.iter().map(|(_, phases)| format!("{:.0}", read(phases))).collect::<Vec<_>>().join(" | ")
    };
    for phase in rounds.iter().flat_map(|(_, phases)| phases.0.keys()).collect::<BTreeSet<_>>() {
        writeln!(f, "| {} | {} |", phase.title(), cells(&|phases| phases.0.get(phase).copied().unwrap_or_default()))?;
    }
    writeln!(f, "| total | {} |", cells(&Phases::total))
}

fn write_goals(f: &mut fmt::Formatter<'_>, title: &str, goals: &[Goal]) -> fmt::Result {
    if goals.is_empty() {
        return Ok(());
    }
    writeln!(f, "\n| {title} | At most | Measured | Result |\n|---|---|---|---|")?;
    goals.iter().try_for_each(|goal| write_goal(f, goal))
}

fn write_goal(f: &mut fmt::Formatter<'_>, goal: &Goal) -> fmt::Result {
    let verdict = match goal.met {
        Some(true) => "met",
        Some(false) => "missed",
        None => "not measured",
    };
    writeln!(f, "| {} | {} | {} | {verdict} |", goal.what, goal.limit, goal.value.as_deref().unwrap_or("–"))
}

fn costs(found: &Findings, read: impl Fn(&Costs) -> String) -> Option<String> {
    found.costs.as_ref().map(read)
}

fn outage(found: &Findings, measure: Measure) -> Option<String> {
    found.outages_ms.get(&measure).map(Series::to_string)
}

fn part(found: &Findings, measure: Measure) -> Option<String> {
    found.parts_ms.get(&measure).map(Series::to_string)
}

fn megabytes(cost: &Cost) -> String {
    format!("{:.1}", cost.resident_mb())
}
