//! Gives each scenario a cluster at full strength, and tells how it went.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use super::{ALL, SHORT, Scenario, Version};
use crate::cluster::build::{self, Wish};
use crate::cluster::instances;
use crate::error::{Error, Result, unexpected};
use crate::harness::{Lab, evidence, full_strength};

/// Runs the named scenarios, or else the short ones or all.
pub(crate) fn run(names: &[String], short: bool, wish: &Wish, released: Option<&Path>) -> Result<ExitCode> {
    let chosen = choose(names, short)?;
    let mut failed = Vec::new();
    for scenario in &chosen {
        let start = Instant::now();
        let result = run_one(scenario, wish, released);
        if scenario.spoils {
            build::down()?;
        }
        let seconds = start.elapsed().as_secs_f64();
        match result {
            Ok(told) => println!("ok      {} ({seconds:.1} s{})", scenario.name, told),
            Err(reason) => {
                failed.push(format!("{}: {}", scenario.name, reason.to_string().lines().next().unwrap_or_default()));
                println!("FAILED  {} ({seconds:.1} s): {reason}", scenario.name);
            }
        }
    }
    failed.iter().for_each(|failure| println!("failed: {failure}"));
    println!("{} passed, {} failed", chosen.len() - failed.len(), failed.len());
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub(crate) fn list() {
    ALL.iter().for_each(|scenario| println!("{}", scenario.name));
}

fn choose(names: &[String], short: bool) -> Result<Vec<Scenario>> {
    match names {
        [] if short => SHORT.iter().copied().map(find).collect(),
        [] => Ok(ALL.to_vec()),
        names => names.iter().map(|name| find(name)).collect(),
    }
}

fn find(name: &str) -> Result<Scenario> {
    let found = ALL.iter().find(|scenario| scenario.name == name).copied();
    found.ok_or_else(|| Error::Unexpected(format!("no scenario '{name}'; `lab scenario --list` shows them")))
}

/// Tells the story on a cluster at full strength; what is left of a failure is kept.
fn run_one(scenario: &Scenario, wish: &Wish, released: Option<&Path>) -> Result<String> {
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
    let start = Instant::now();
    let mut lab = match (scenario.prepare, scenario.bare, scenario.fresh) {
        (Some(prepare), ..) => prepare(&wish)?,
        (None, true, _) => build::up_bare(&wish).and_then(|()| Lab::attach())?,
        (None, false, true) => full_strength::build_anew(&wish)?,
        (None, false, false) => full_strength::reach(&wish)?,
    };
    lab.upgrade = upgrade;
    if scenario.upgrades {
        instances::tidy(&lab.plan)?;
    }
    lab.flush_disks();
    let begin = lab.mark_logs().unwrap_or_default();
    let prepared = start.elapsed();
    let verdict = catch_unwind(AssertUnwindSafe(|| (scenario.tell)(&lab)))
        .unwrap_or_else(|_| unexpected("the scenario has panicked, see above"));
    match verdict {
        Ok(()) => Ok(told(prepared, &lab)),
        Err(reason) => {
            let kept = evidence::keep(&lab, scenario.name, &reason.to_string())?;
            let logged = evidence::last_words(&lab, &kept, &begin).join("\n        ");
            unexpected(format!("{reason}\n        evidence: {}\n        {logged}", kept.display()))
        }
    }
}

fn told(prepared: Duration, lab: &Lab) -> String {
    let outage = lab.worst_outage().map(|outage| format!(", outage {} ms", outage.as_millis())).unwrap_or_default();
    let remarks: String = lab.remarks().iter().map(|remark| format!("; {remark}")).collect();
    format!(", of them {:.1} s to full strength{outage}{remarks}", prepared.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_table_of_promises_names_exactly_the_short_scenarios() {
        let (_, table) = include_str!("../../README.md").split_once("| Promise | Scenario |").unwrap();
        let cells = table.split("\n\n").next().unwrap().lines().filter_map(|row| row.split('|').nth(2));
        let named: BTreeSet<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
        assert_eq!(named, choose(&[], true).unwrap().iter().map(|scenario| scenario.name).collect());
    }
}
