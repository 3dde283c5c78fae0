//! `lab campaign-ledger`: one report of many campaigns. A long series is run seed by seed, so each campaign is entered when
//! it is over, whatever it has found, and the tables are made from all.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;

use super::compare::{read, read_json};
use super::report::{Ledger, Summary};
use crate::error::{Doing, Result, unexpected};
use crate::paths;

#[derive(Debug, Args)]
pub(crate) struct LedgerArgs {
    /// Results of campaigns to enter; without any the tables are made anew
    dirs: Vec<PathBuf>,
}

/// Enters the campaigns, and writes the tables.
pub(crate) fn enter(args: &LedgerArgs) -> Result<()> {
    fs::create_dir_all(place()).doing(|| format!("make {}", place().display()))?;
    for dir in &args.dirs {
        enter_one(&read(dir)?)?;
    }
    let ledger = entered()?;
    write(&place().join("report.md"), &ledger.markdown())?;
    write(&place().join("report.svg"), &ledger.svg())?;
    print!("{}", ledger.totals());
    Ok(())
}

/// A seed is entered once: to run it again after a cure takes back no finding.
fn enter_one(summary: &Summary) -> Result<()> {
    let ([seed], "pgbaton") = (&summary.seeds[..], summary.agent.as_str()) else {
        return unexpected(format!(
            "{} with the seeds {:?}: enter pgbaton's, one by one",
            summary.agent, summary.seeds
        ));
    };
    let path = place().join(format!("{seed}.json"));
    if path.exists() {
        return unexpected(format!("{} is entered already; take another seed", path.display()));
    }
    write(&path, &(serde_json::to_string(summary).doing(|| "write the summary".to_owned())? + "\n"))
}

fn entered() -> Result<Ledger> {
    let entries = fs::read_dir(place()).doing(|| format!("read {}", place().display()))?;
    let paths = entries.flatten().map(|entry| entry.path());
    let summaries = paths.filter(|path| path.extension().is_some_and(|end| end == "json")).map(|path| read_json(&path));
    summaries.collect::<Result<_>>().map(Ledger::of)
}

fn place() -> PathBuf {
    paths::lab().join("campaign/ledger")
}

fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).doing(|| format!("write {}", path.display()))
}
