//! `lab bench`: this agent beside the other contenders, in the same lab, under the same client.

mod bad_days;
mod chart;
mod client;
pub(crate) mod contender;
mod cost;
mod drivers;
mod goals;
mod in_node;
mod logs;
pub(crate) mod operations;
mod outage;
pub(crate) mod overhead;
mod patroni;
mod phases;
mod report;
mod scale;
mod series;
mod sites;
mod stage;
mod table;
mod trace;
mod upgrade;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

pub(crate) use in_node::{AgentArgs, StubArgs, become_agent, measure_agent};
pub(crate) use report::{ReportArgs, redraw};

use crate::cluster::build;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::paths;
use bad_days::Day;
use contender::Contender;
use series::Ratio;
use stage::{Setup, Stage};
use table::{Findings, Table};

/// pgbench's smaller scale. Its tables fit into the default `shared_buffers`; at ten times the scale they do not.
const SCALE: u32 = 5;

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    /// Rounds of each outage
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Rounds of node-loss [default: as --rounds; with --goals 10]
    #[arg(long)]
    losses: Option<usize>,
    /// Measure what the table of goals and the charts need; implies --without-sync
    #[arg(long, conflicts_with = "earlier")]
    goals: bool,
    /// Which agents, parted by commas
    #[arg(long, value_delimiter = ',', value_enum)]
    agents: Vec<Contender>,
    /// Which measures, parted by commas
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Measure>,
    /// Which of the bad days, parted by commas
    #[arg(long, value_delimiter = ',', value_enum)]
    days: Vec<Day>,
    /// The agent's package, which every node installs
    #[arg(long, value_name = "DEB")]
    install: Option<PathBuf>,
    /// The package of an earlier version, which is measured as well
    #[arg(long, value_name = "DEB")]
    earlier: Option<PathBuf>,
    /// Measure this agent with sync=off as well
    #[arg(long, conflicts_with = "earlier")]
    without_sync: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Measure {
    Monitor,
    Switchover,
    Command,
    Pgbouncer,
    ColdStart,
    Crash,
    NodeLoss,
    Drivers,
    Routes,
    Status,
    Move,
    // Before those that write much: a rewind copies all WAL files of its source.
    Rewind,
    DirtyBuffers,
    PgbenchSmall,
    PgbenchLarge,
    Throughput,
    MonitorAtRest,
    // It leaves its databases and resources.
    Scale,
    // In labs of their own.
    DistantSwitchover,
    DistantNodeLoss,
    WithoutAddress,
    NodeLossOfVirtualMachine,
    NodeLossUnderSbd,
    SevenNodes,
    BadDays,
    SiteSwap,
    Upgrade,
}

impl Measure {
    const OF_GOALS: [Self; 8] = [
        Self::Switchover,
        Self::NodeLoss,
        Self::Drivers,
        Self::Routes,
        Self::Scale,
        Self::WithoutAddress,
        Self::NodeLossOfVirtualMachine,
        Self::NodeLossUnderSbd,
    ];
    /// The ways to switch over. Goals compare them, so they take turns.
    const WAYS: [Self; 3] = [Self::Switchover, Self::Command, Self::Pgbouncer];
    /// A switchover or a lost node under other conditions, in which pgbaton's versions do not take turns.
    const VARIANTS: [Self; 6] = [
        Self::PgbenchSmall,
        Self::PgbenchLarge,
        Self::WithoutAddress,
        Self::SevenNodes,
        Self::NodeLossOfVirtualMachine,
        Self::NodeLossUnderSbd,
    ];
    /// Of all that manage PostgreSQL under Pacemaker.
    const OF_ALL_AGENTS: [Self; 5] = [Self::Monitor, Self::Switchover, Self::ColdStart, Self::Crash, Self::NodeLoss];

    fn title(self) -> &'static str {
        match self {
            Self::Monitor => "monitor",
            Self::Switchover => "switchover",
            Self::Command => "pgbaton switchover",
            Self::Pgbouncer => "pgbaton switchover behind PgBouncer",
            Self::ColdStart => "cold start",
            Self::Crash => "crash",
            Self::NodeLoss => "node loss",
            Self::NodeLossOfVirtualMachine => "node loss with token=3000",
            Self::Scale => "ten times the databases, slots, rules and resources",
            Self::NodeLossUnderSbd => "node loss under SBD",
            Self::DistantSwitchover => "switchover of distant nodes",
            Self::DistantNodeLoss => "loss of a distant node",
            Self::WithoutAddress => "switchover without an address",
            Self::Drivers => "drivers",
            Self::Routes => "drivers with the manual's settings",
            Self::Status => "status",
            Self::Move => "move",
            Self::Rewind => "rewind",
            Self::DirtyBuffers => "dirty buffers",
            Self::Throughput => "throughput",
            Self::MonitorAtRest => "monitor at rest",
            Self::BadDays => "bad days",
            Self::SiteSwap => "site swap",
            Self::Upgrade => "major upgrade",
            Self::PgbenchSmall => "switchover under pgbench",
            Self::PgbenchLarge => "switchover under pgbench, ten times the scale",
            Self::SevenNodes => "switchover of seven nodes",
        }
    }

    fn setup(self) -> Setup {
        match self {
            Self::DistantSwitchover | Self::DistantNodeLoss => Setup::Distant,
            Self::WithoutAddress => Setup::WithoutAddress,
            Self::NodeLossOfVirtualMachine => Setup::VirtualMachines,
            Self::NodeLossUnderSbd => Setup::Sbd,
            Self::SevenNodes => Setup::SevenNodes,
            Self::BadDays => Setup::BadDays,
            _ => Setup::Usual,
        }
    }

    fn applies_to(self, contender: Contender) -> bool {
        match contender {
            Contender::Pgbaton | Contender::Asynchronous | Contender::Earlier => true,
            Contender::Paf | Contender::Patroni if self == Self::Drivers => true,
            Contender::Paf | Contender::Shell => Self::OF_ALL_AGENTS.contains(&self),
            Contender::Floor => {
                matches!(self, Self::Switchover | Self::NodeLoss | Self::SevenNodes) || self.setup() == Setup::Distant
            }
            Contender::Patroni => matches!(self, Self::Switchover | Self::NodeLoss | Self::Routes | Self::BadDays),
        }
    }

    /// The shell agent's cold start is long and even: three rounds of it have to do. Monitors have many runs in one
    /// round; in a long run a second one lets two versions change places.
    fn rounds(self, contender: Contender, args: &BenchArgs) -> usize {
        let asked = args.rounds;
        match (self, contender) {
            (Self::Monitor, Contender::Pgbaton) if asked > 3 && !args.goals => 2,
            (Self::Monitor, _) => 1,
            (Self::ColdStart, Contender::Shell) | (Self::Upgrade, _) => asked.min(3),
            // PAF needs a new cluster after each, and the floor is no rival.
            (Self::NodeLoss, Contender::Paf | Contender::Floor)
            | (Self::Drivers | Self::Routes | Self::NodeLossOfVirtualMachine | Self::NodeLossUnderSbd, _)
                if args.goals =>
            {
                asked.min(3)
            }
            (Self::NodeLoss | Self::NodeLossOfVirtualMachine | Self::NodeLossUnderSbd | Self::DistantNodeLoss, _) => {
                args.losses.unwrap_or(if args.goals { 10 } else { asked })
            }
            _ => asked,
        }
    }
}

/// Measures, prints the table, writes the JSON file after every step: a run that is broken off is not lost.
pub(crate) fn run(args: &BenchArgs) -> Result<ExitCode> {
    let (contenders, measures) = match args.goals {
        true => (&Contender::OF_GOALS[..], &Measure::OF_GOALS[..]),
        false => (Contender::value_variants(), Measure::value_variants()),
    };
    let mut measures = or_all(&args.only, measures);
    if args.earlier.is_none() {
        if args.only.contains(&Measure::MonitorAtRest) {
            return unexpected("monitor-at-rest needs --earlier DEB");
        }
        measures.retain(|measure| *measure != Measure::MonitorAtRest);
    }
    let (install, earlier) = (paths::whole(args.install.as_deref())?, paths::whole(args.earlier.as_deref())?);
    let mut table = Table::new(install.as_deref());
    for contender in or_all(&args.agents, contenders) {
        let mut stage = Stage::new(contender, install.as_deref());
        let mut versions = vec![(contender, install.as_deref())];
        if contender == Contender::Pgbaton && earlier.is_some() {
            versions.push((Contender::Earlier, earlier.as_deref()));
        }
        if contender == Contender::Pgbaton && (args.without_sync || args.goals) {
            stage.switches_sync = true;
            versions.push((Contender::Asynchronous, install.as_deref()));
        }
        let its_measures = measures.iter().copied().filter(|measure| measure.applies_to(contender));
        let ways: Vec<_> = its_measures.clone().filter(|measure| Measure::WAYS.contains(measure)).collect();
        for measure in its_measures {
            let rounds = measure.rounds(contender, args);
            stage.set_up(measure.setup());
            if ways.first() == Some(&measure) {
                measure_in_turn(&mut stage, &mut versions, &ways, rounds, &mut table)?;
            } else if ways.contains(&measure) {
                continue;
            } else if Measure::OF_ALL_AGENTS.contains(&measure) || measure.setup() == Setup::Distant {
                measure_in_turn(&mut stage, &mut versions, &[measure], rounds, &mut table)?;
            } else if Measure::VARIANTS.contains(&measure) {
                measure_in_turn(&mut stage, &mut [(contender, install.as_deref())], &[measure], rounds, &mut table)?;
            } else if matches!(measure, Measure::Drivers | Measure::Routes) {
                stage.change_to(contender, install.as_deref())?;
                drivers::measure(&mut stage, measure, (rounds, (rounds / 2).max(1)), &mut table)?;
            } else if measure == Measure::BadDays {
                stage.change_to(contender, install.as_deref())?;
                measure_bad_days(&mut stage, &or_all(&args.days, Day::value_variants()), rounds, &mut table)?;
            } else if measure == Measure::SiteSwap {
                let round = |_: &mut Stage| sites::swap(&contender.wish(install.as_deref()), rounds);
                let ratio = twice(&mut stage, measure, "", table.findings(contender), round);
                table.ratios.extend(ratio);
            } else if measure == Measure::Upgrade {
                let round = |_: &mut Stage| upgrade::measure(&contender.wish(install.as_deref()), rounds, SCALE);
                let ratios = twice(&mut stage, measure, "", table.findings(contender), round);
                table.ratios.extend(ratios.unwrap_or_default());
            } else {
                stage.change_to(contender, install.as_deref())?;
                let round = |stage: &mut Stage| against_baseline(&stage.lab()?, measure, rounds, earlier.as_deref());
                let ratios = twice(&mut stage, measure, "", table.findings(contender), round);
                table.ratios.extend(ratios.unwrap_or_default());
                if measure == Measure::Scale {
                    stage.spoil();
                }
            }
            table.note_versions();
            table.save()?;
        }
    }
    let shown = table.show(&paths::lab());
    build::down().and(shown)?;
    require_no_harm(&table.agents).map(|()| ExitCode::SUCCESS)
}

fn require_no_harm(agents: &BTreeMap<Contender, Findings>) -> Result<()> {
    match agents.iter().find(|(_, findings)| findings.has_done_harm) {
        Some((contender, _)) => {
            unexpected(format!("{} has lost a synchronous row, or had two writers", contender.title()))
        }
        None => Ok(()),
    }
}

fn or_all<T: Copy + Ord>(asked: &[T], all: &[T]) -> Vec<T> {
    let mut chosen = if asked.is_empty() { all.to_vec() } else { asked.to_vec() };
    chosen.sort();
    chosen
}

/// Two versions take turns in one cluster, each first in every other round: this machine's speed drifts by more within minutes than they
/// differ.
fn measure_in_turn(
    stage: &mut Stage,
    versions: &mut [(Contender, Option<&Path>)],
    measures: &[Measure],
    rounds: usize,
    table: &mut Table,
) -> Result<()> {
    if measures == [Measure::Monitor] && versions.len() > 1 {
        // The first monitors of a new cluster do work that no later one repeats; it must not count against one version.
        twice(stage, Measure::Monitor, ", to warm up", &mut Findings::default(), cost::measure);
    }
    let mut measures = measures.to_vec();
    for round in 0..rounds {
        for (version, deb) in versions.iter() {
            stage.change_to(*version, *deb)?;
            for measure in &measures {
                measure_one(stage, *measure, (round, rounds), table.findings(*version));
                table.save()?;
            }
        }
        versions.reverse();
        // Otherwise a measure might always follow a change of the version, or always begin on the same node.
        measures.rotate_left(1);
    }
    Ok(())
}

fn measure_one(stage: &mut Stage, measure: Measure, (round, rounds): (usize, usize), findings: &mut Findings) {
    if measure == Measure::Monitor {
        if let Some(costs) = twice(stage, measure, "", findings, cost::measure) {
            findings.costs.get_or_insert_default().add(costs);
        }
        return;
    }
    let name = format!(" {}/{rounds}", round + 1);
    let outcome = twice(stage, measure, &name, findings, |stage| match measure {
        Measure::Switchover if stage.contender.is_patroni() => patroni::switchover(&stage.lab()?),
        Measure::NodeLoss if stage.contender.is_patroni() => patroni::node_loss(&stage.lab()?, fraction(round, rounds)),
        Measure::Switchover | Measure::SevenNodes | Measure::DistantSwitchover | Measure::WithoutAddress => {
            outage::switchover(stage)
        }
        Measure::Command => outage::switchover_by_command(stage),
        Measure::Pgbouncer => outage::switchover_behind_pgbouncer(stage),
        Measure::PgbenchSmall => outage::switchover_under_pgbench(stage, SCALE),
        Measure::PgbenchLarge => outage::switchover_under_pgbench(stage, 10 * SCALE),
        Measure::ColdStart => outage::cold_start(stage),
        Measure::Crash => outage::crash(stage, fraction(round, rounds)),
        Measure::NodeLoss
        | Measure::NodeLossOfVirtualMachine
        | Measure::NodeLossUnderSbd
        | Measure::DistantNodeLoss => outage::node_loss(stage),
        other => unexpected(format!("{} is no outage", other.title())),
    });
    if let Some(outcome) = outcome {
        println!("    {}{name}: {outcome}", measure.title());
        findings.add(measure, outcome);
    }
}

fn measure_bad_days(stage: &mut Stage, days: &[Day], rounds: usize, table: &mut Table) -> Result<()> {
    for day in days {
        for round in 0..rounds {
            let (name, findings) =
                (format!(": {} {}/{rounds}", day.title(), round + 1), table.findings(stage.contender));
            let play = |stage: &mut Stage| bad_days::round(stage, *day, fraction(round, rounds));
            if let Some((outcome, replay_ms)) = twice(stage, Measure::BadDays, &name, findings, play) {
                println!("    {replay_ms:.0} ms of replay in {outcome}");
                findings.bad_days.entry(*day).or_default().add(&outcome, replay_ms);
                *findings.missing_rows.entry(Measure::BadDays).or_default() += outcome.missing.unwrap_or(0);
            }
            table.save()?;
        }
    }
    Ok(())
}

fn against_baseline(lab: &Lab, measure: Measure, rounds: usize, earlier: Option<&Path>) -> Result<Vec<Ratio>> {
    lab.wait_for_full_strength()?;
    Ok(match (measure, earlier) {
        (Measure::Status, _) => vec![operations::status(lab)?],
        (Measure::Scale, _) => scale::measure(lab)?,
        (Measure::Move, _) => vec![operations::command_against_pcs(lab, rounds)?],
        (Measure::Rewind, _) => vec![operations::rewind(lab, rounds)?],
        (Measure::DirtyBuffers, _) => vec![operations::dirty_buffers(lab, rounds)?],
        (Measure::Throughput, _) => overhead::throughput(lab, rounds)?,
        (Measure::MonitorAtRest, Some(earlier)) => vec![overhead::monitor_at_rest(lab, earlier)?],
        (other, _) => return unexpected(format!("{} has no baseline", other.title())),
    })
}

/// The middle of the round's share of the whole.
fn fraction(round: usize, rounds: usize) -> f64 {
    let (round, rounds) = (u32::try_from(round).unwrap_or_default(), u32::try_from(rounds).unwrap_or(1));
    (f64::from(round) + 0.5) / f64::from(rounds)
}

/// A round that fails is told and tried once more, in a new cluster.
fn twice<T>(
    stage: &mut Stage,
    measure: Measure,
    name: &str,
    findings: &mut Findings,
    round: impl Fn(&mut Stage) -> Result<T>,
) -> Option<T> {
    for attempt in 1..=2 {
        let start = Instant::now();
        match round(stage) {
            Ok(outcome) => {
                println!(
                    "{}: {}{name} ({:.0} s)",
                    stage.contender.title(),
                    measure.title(),
                    start.elapsed().as_secs_f64()
                );
                return Some(outcome);
            }
            Err(error) => {
                println!("{}: {}{name}, attempt {attempt} failed: {error}", stage.contender.title(), measure.title());
                findings.failed(measure, &error);
                stage.spoil();
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Error;

    #[test]
    fn harm_fails_the_benchmark_even_if_the_next_attempt_goes_well() {
        let after = |error: Error| {
            let mut findings = Findings::default();
            findings.failed(Measure::NodeLoss, &error);
            findings.add(Measure::NodeLoss, series::Outcome::default());
            require_no_harm(&[(Contender::Asynchronous, findings)].into())
        };
        assert!(after(Error::Harm("two nodes took writes".to_owned())).is_err());
        assert!(after(Error::Unexpected("a node did not boot".to_owned())).is_ok());
    }
}
