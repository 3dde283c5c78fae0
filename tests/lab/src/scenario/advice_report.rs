//! `lab advice`: which issues of `status` the scenarios of this checkout have provoked, and whose command they have typed.

use std::collections::BTreeSet;
use std::process::ExitCode;

use super::journal;
use crate::error::Result;

const TROUBLESHOOTING: &str = include_str!("../../../../docs/troubleshooting.md");

/// The issues that can be the reason why no client commits. Each needs a command that leads out.
const OUTAGES: &str = "agent-entry cluster-down constraint dependent-stopped disabled failed-action maintenance \
    needs-clone no-connections no-primary no-quorum no-writer node-away node-maintenance node-standby node-unclean \
    not-listening other-site-silent paused pgbouncer-paused read-only sync unfinished-upgrade unmanaged unmonitored \
    unreachable";

/// Fails unless the command of each of those was typed.
pub(crate) fn report() -> Result<ExitCode> {
    let (entries, outages) = (journal::entries()?, BTreeSet::from_iter(OUTAGES.split(' ')));
    let (mut provoked, mut typed) = (BTreeSet::new(), BTreeSet::new());
    for id in issues() {
        let times_provoked = entries.iter().filter(|entry| entry.provoked.contains(id)).count();
        let times_typed = entries.iter().filter(|entry| entry.typed.contains(id)).count();
        let kind = if outages.contains(id) { "outage" } else { "" };
        println!("{id:24}{kind:8}provoked in {times_provoked:3} runs, typed in {times_typed:3}");
        provoked.extend((times_provoked > 0).then_some(id));
        typed.extend((times_typed > 0).then_some(id));
    }
    let untyped: Vec<_> = outages.difference(&typed).collect();
    println!("{} issues: {} provoked, {} typed", issues().len(), provoked.len(), typed.len());
    println!("{} of them can cause an outage; never typed: {untyped:?}", outages.len());
    Ok(if untyped.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A test of the product holds that page to its table of findings.
fn issues() -> BTreeSet<&'static str> {
    TROUBLESHOOTING.split("\n## ").filter(|section| section.starts_with("Issues: ")).flat_map(ids).collect()
}

fn ids(section: &str) -> impl Iterator<Item = &str> {
    section.lines().filter_map(|line| line.strip_prefix("### `")?.strip_suffix('`'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_outages_are_those_of_the_manual() {
        let outages = BTreeSet::from_iter(OUTAGES.split(' '));
        assert!(outages.is_subset(&issues()));
        let is_about_outage =
            |it: &&str| it.starts_with("Issues: no node takes writes") || it.starts_with("Issues: clients cannot");
        let listed: BTreeSet<_> = TROUBLESHOOTING.split("\n## ").filter(is_about_outage).flat_map(ids).collect();
        // An unreadable record ends by the last resort of `no-primary`, or by upgrading pgbaton.
        assert_eq!(Vec::from_iter(listed.difference(&outages)), [&"record"]);
    }
}
