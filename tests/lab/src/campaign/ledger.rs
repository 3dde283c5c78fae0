//! `lab campaign-ledger`: the long runs that `tests/lab/results/README.md` reports. They take longer than anybody sits at them, so each is entered
//! in the repository when it is over, whatever it has found, and the tables are made from all.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;

use super::compare::{read, read_json};
use super::report::{Ledger, Summary};
use crate::error::{Doing, Result, unexpected};
use crate::paths;

const PLACE: &str = "tests/lab/results/drawn";
const TOTALS: &str = "tests/lab/results/README.md";
/// That file has the totals between these lines.
const BEGIN: &str = "<!-- made by lab campaign-ledger -->\n";
const END: &str = "<!-- end -->\n";

#[derive(Debug, Args)]
pub(crate) struct LedgerArgs {
    /// Results of campaigns to enter; without any the tables are made anew
    dirs: Vec<PathBuf>,
}

/// Enters the campaigns, and writes the tables.
pub(crate) fn enter(args: &LedgerArgs) -> Result<()> {
    for dir in &args.dirs {
        enter_one(&read(dir)?)?;
    }
    let ledger = entered()?;
    for (path, text) in made_from(&ledger)? {
        write(&path, &text)?;
    }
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
    fs::create_dir_all(place()).doing(|| format!("make {PLACE}"))?;
    write(&path, &(serde_json::to_string(summary).doing(|| "write the summary".to_owned())? + "\n"))
}

fn entered() -> Result<Ledger> {
    let paths = fs::read_dir(place()).doing(|| format!("read {PLACE}"))?.flatten().map(|entry| entry.path());
    let summaries = paths.filter(|path| path.extension().is_some_and(|end| end == "json")).map(|path| read_json(&path));
    summaries.collect::<Result<_>>().map(Ledger::of)
}

/// Files, and what has to be in them.
fn made_from(ledger: &Ledger) -> Result<[(PathBuf, String); 3]> {
    let path = paths::repository().join(TOTALS);
    let text = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
    let Some((before, (_, after))) =
        text.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?)))
    else {
        return unexpected(format!("{} has no lines '{}' and '{}'", path.display(), BEGIN.trim(), END.trim()));
    };
    let readme = format!("{before}{BEGIN}{}{END}{after}", ledger.totals());
    Ok([(path, readme), (place().join("report.md"), ledger.markdown()), (place().join("report.svg"), ledger.svg())])
}

fn place() -> PathBuf {
    paths::repository().join(PLACE)
}

fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).doing(|| format!("write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_readme_and_the_reports_tell_what_was_entered() {
        for (path, text) in made_from(&entered().unwrap()).unwrap() {
            assert!(fs::read_to_string(&path).unwrap() == text, "{}: run `lab campaign-ledger`", path.display());
        }
    }
}
