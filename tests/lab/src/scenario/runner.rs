//! Gives each scenario a cluster at full strength, demands the proof that it has healed, and tells how it went.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use clap::Args;

use super::asynchronous::ASYNCHRONOUS;
use super::journal::{self, Entry};
use super::shard::Shard;
use super::{ALL, REPETITIONS, SHORT, Scenario, Version};
use crate::cluster::build::{self, Wish};
use crate::error::{Error, Result, unexpected};
use crate::harness::{Lab, evidence, full_strength, proof};
use crate::{paths, transcripts};

#[derive(Debug, Args)]
pub(crate) struct Choice {
    names: Vec<String>,
    /// Without names: only those of `make test`
    #[arg(long)]
    short: bool,
    /// Those that repeat another scenario many times, which otherwise run only by name
    #[arg(long, conflicts_with_all = ["names", "short"])]
    repetitions: bool,
    /// Leave this one out
    #[arg(long, value_name = "NAME")]
    except: Vec<String>,
    /// Only the K-th of every N
    #[arg(long, value_name = "K/N", default_value = "1/1")]
    shard: Shard,
    /// Leave out those that have passed their last run with the same package and options
    #[arg(long)]
    resume: bool,
    /// The package of the released version, for the scenarios that upgrade from it
    #[arg(long, value_name = "DEB")]
    released: Option<PathBuf>,
}

impl Choice {
    fn scenarios(&self) -> Result<impl Iterator<Item = Scenario>> {
        let mut chosen = if self.repetitions { REPETITIONS.to_vec() } else { choose(&self.names, self.short)? };
        for name in &self.except {
            let unwanted = find(name)?;
            chosen.retain(|scenario| scenario.name != unwanted.name);
        }
        Ok(self.shard.of(chosen))
    }
}

/// What is known of the lab that is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Left {
    /// There is none, or it is from before this run.
    Unknown,
    Healed,
    Unusable,
}

/// Runs the named scenarios, or else the short ones or all.
pub(crate) fn run(choice: &Choice, wish: &Wish) -> Result<ExitCode> {
    let released = paths::whole(choice.released.as_deref())?;
    let (mut left, mut passed, mut skipped, mut failed) = (Left::Unknown, 0, 0, Vec::new());
    for scenario in choice.scenarios()? {
        let released = released.as_deref().filter(|_| scenario.upgrades);
        let mut entry = Entry::begin(scenario.name, wish, released)?;
        if choice.resume && journal::has_passed(&entry)? {
            skipped += 1;
            continue;
        }
        let start = Instant::now();
        let result = run_one(&scenario, wish, released, left, &mut entry);
        entry.end(result.is_ok(), start.elapsed())?;
        left = Left::Unusable;
        match result {
            Ok(lab) => {
                passed += 1;
                println!("ok      {} ({entry}{})", scenario.name, told(&lab));
                if is_shared(&scenario, &lab) {
                    left = Left::Healed;
                } else {
                    build::down()?;
                }
            }
            Err(reason) => {
                failed.push(format!("{}: {}", scenario.name, reason.to_string().lines().next().unwrap_or_default()));
                println!("FAILED  {} ({entry}): {reason}", scenario.name);
                if scenario.spoils {
                    build::down()?;
                }
            }
        }
    }
    failed.iter().for_each(|failure| println!("failed: {failure}"));
    let earlier = if choice.resume { format!(", {skipped} had passed before") } else { String::new() };
    println!("{passed} passed, {} failed{earlier}", failed.len());
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(crate) fn list(choice: &Choice) -> Result<()> {
    choice.scenarios()?.for_each(|scenario| println!("{}", scenario.name));
    Ok(())
}

fn choose(names: &[String], short: bool) -> Result<Vec<Scenario>> {
    match names {
        [] if short => SHORT.iter().copied().map(find).collect(),
        [] => {
            // Each change between the two kinds builds a new cluster.
            let mut all = ALL.to_vec();
            all.sort_by_key(|scenario| ASYNCHRONOUS.contains(&scenario.name));
            Ok(all)
        }
        names => names.iter().map(|name| find(name)).collect(),
    }
}

fn find(name: &str) -> Result<Scenario> {
    let found = ALL.iter().chain(REPETITIONS).find(|scenario| scenario.name == name).copied();
    found.ok_or_else(|| Error::Unexpected(format!("no scenario '{name}'; `lab scenario --list` shows them")))
}

#[cfg(test)]
pub(crate) fn exists(name: &str) -> bool {
    find(name).is_ok()
}

fn is_shared(scenario: &Scenario, lab: &Lab) -> bool {
    !(scenario.spoils || scenario.bare || scenario.upgrades || lab.is_spoilt())
}

/// Tells the story on a cluster at full strength; what is left of a failure is kept.
fn run_one(scenario: &Scenario, wish: &Wish, released: Option<&Path>, left: Left, entry: &mut Entry) -> Result<Lab> {
    let start = Instant::now();
    transcripts::forget();
    let lab = prepare(scenario, wish, released, left)?;
    let begin = lab.mark_logs().unwrap_or_default();
    entry.setup_seconds = start.elapsed().as_secs_f32();
    let mut verdict = catch_unwind(AssertUnwindSafe(|| (scenario.tell)(&lab)))
        .unwrap_or_else(|_| unexpected("the scenario has panicked, see above"));
    if verdict.is_ok() {
        let start = Instant::now();
        verdict = proof::prove(&lab, is_shared(scenario, &lab))
            .or_else(|reason| unexpected(format!("in the final proof, {reason}")));
        entry.proof_seconds = start.elapsed().as_secs_f32();
    }
    let Err(reason) = verdict else {
        let advice = lab.advice();
        (entry.provoked, entry.typed) = (advice.provoked, advice.typed);
        transcripts::keep(scenario.name)?;
        return Ok(lab);
    };
    let kept = evidence::keep(&lab, scenario.name, &reason.to_string())?;
    let logged = evidence::last_words(&lab, &kept, &begin).join("\n        ");
    unexpected(format!("{reason}\n        evidence: {}\n        {logged}", kept.display()))
}

fn prepare(scenario: &Scenario, wish: &Wish, released: Option<&Path>, left: Left) -> Result<Lab> {
    let mut wish = match scenario.converts {
        Some(other) => other.wish(wish.install.as_deref()),
        None => wish.clone(),
    };
    if let Some(nodes) = scenario.nodes {
        wish.nodes = nodes.iter().map(|&node| node.to_owned()).collect();
    }
    if let Some(example) = scenario.example {
        example.clone_into(&mut wish.example);
    }
    if scenario.defaults {
        wish.profile = wish.profile.with_defaults();
    }
    if ASYNCHRONOUS.contains(&scenario.name) {
        wish.profile = wish.profile.without_sync();
    }
    wish.checksums = scenario.checksums;
    wish.clocks = scenario.clocks;
    wish.systemd |= scenario.systemd;
    wish.sbd |= scenario.sbd;
    wish.disks = scenario.disks.unwrap_or(wish.disks);
    wish.version = match scenario.version {
        Version::AtLeast(major) if major.parse().ok() <= Some(wish.postgresql()?.major) => None,
        Version::AtLeast(version) | Version::Exactly(version) => Some(version),
    };
    let upgrade = match (scenario.upgrades, released) {
        (true, Some(released)) => wish.install.replace(released.to_owned()),
        (true, None) => return unexpected("it needs --released DEB, which `make lab-scenarios` builds and passes"),
        (false, _) => None,
    };
    if left == Left::Unusable {
        build::down()?;
    }
    let mut lab = match (scenario.prepare, scenario.bare, scenario.fresh) {
        (Some(prepare), ..) => prepare(&wish)?,
        (None, true, _) => build::up_bare(&wish).and_then(|()| Lab::attach())?,
        (None, false, true) => full_strength::build_anew(&wish)?,
        (None, false, false) => match Lab::attach() {
            Ok(lab) if left == Left::Healed && full_strength::is_of_that_kind(&lab, &wish) => lab,
            _ => full_strength::reach(&wish)?,
        },
    };
    lab.upgrade = upgrade;
    lab.flush_disks();
    lab.skip_earlier_incidents();
    Ok(lab)
}

fn told(lab: &Lab) -> String {
    let outage = lab.worst_outage().map(|outage| format!(", outage {} ms", outage.as_millis())).unwrap_or_default();
    let remarks: String = lab.remarks().iter().map(|remark| format!("; {remark}")).collect();
    outage + &remarks
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_asynchronous_scenarios_exist() {
        assert_eq!(Vec::from_iter(ASYNCHRONOUS.iter().filter(|name| !exists(name))), [&""; 0]);
    }

    #[test]
    fn the_table_of_promises_names_exactly_the_short_scenarios() {
        let (_, table) = include_str!("../../README.md").split_once("| Promise | Scenario |").unwrap();
        let cells = table.split("\n\n").next().unwrap().lines().filter_map(|row| row.split('|').nth(2));
        let named: BTreeSet<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
        assert_eq!(named, choose(&[], true).unwrap().iter().map(|scenario| scenario.name).collect());
    }
}
