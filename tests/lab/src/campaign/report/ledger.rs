//! The long runs together, whatever their clusters were like: by the number of nodes, one by one, and by kind of fault.

use super::markdown::{by_kind, outages, verdicts};
use super::{Summary, svg};
use crate::campaign::record::Run;

const COLUMNS: &str = "faults | rounds | outage of a round, s: median / 95th percentile / worst | rows not sent | \
                       steps by hand | findings |";
const RULE: &str = "---|---|---|---|---|---|";
const NOTE: &str = "*Rows not sent* were acknowledged asynchronously by a primary that was lost before any standby had them; the \
                    checker looks for them where they are kept aside. *Steps by hand* are those that the manual asks for.";

/// Campaigns of one seed each, in the order in which they were made.
#[derive(Debug)]
pub(in crate::campaign) struct Ledger(Vec<Summary>);

impl Ledger {
    pub(in crate::campaign) fn of(mut campaigns: Vec<Summary>) -> Self {
        campaigns.sort_by_key(|campaign| run(campaign).began);
        Self(campaigns)
    }

    /// One line for each number of nodes, and one for all.
    pub(in crate::campaign) fn totals(&self) -> String {
        let line = |title: &str, of: Option<Summary>| {
            of.map(|of| format!("| {title} | {} | {} |\n", of.seeds.len(), figures(&of))).unwrap_or_default()
        };
        let sizes = [2, 3, 5].map(|nodes| line(&nodes.to_string(), self.joined(|campaign| campaign.nodes == nodes)));
        let all = line("all", self.joined(|_| true));
        format!("| nodes | seeds | {COLUMNS}\n|---|---|{RULE}\n{}{all}", sizes.concat())
    }

    /// All of it.
    pub(in crate::campaign) fn markdown(&self) -> String {
        let runs: String = self.0.iter().map(line_of_run).collect();
        format!(
            "# Random faults with drawn profiles\n\nMade by `lab campaign-ledger`.\n\n{}\n{NOTE}\n\n## Runs\n\n\
             | begun (UTC) | build | seed | profile | {COLUMNS}\n|---|---|---|---|{RULE}\n{runs}\n## By kind of fault\n\n{}",
            self.totals(),
            self.joined(|_| true).as_ref().map(by_kind).unwrap_or_default()
        )
    }

    /// Outage by kind of fault, one dot per fault.
    pub(in crate::campaign) fn svg(&self) -> String {
        self.joined(|_| true).map(|all| svg::picture(&all, "drawn profiles")).unwrap_or_default()
    }

    fn joined(&self, is_meant: impl Fn(&Summary) -> bool) -> Option<Summary> {
        self.0.iter().filter(|campaign| is_meant(campaign)).cloned().reduce(Summary::joined)
    }
}

fn run(campaign: &Summary) -> Run {
    campaign.runs.values().next().cloned().unwrap_or_default()
}

fn line_of_run(campaign: &Summary) -> String {
    let Run { began, build } = run(campaign);
    let profiles = campaign.profiles.iter().map(|(seed, profile)| format!("{seed} | {}", profile.replace(',', ", ")));
    format!("| {began} | `{build}` | {} | {} |\n", profiles.collect::<String>(), figures(campaign))
}

fn figures(summary: &Summary) -> String {
    let (all, outages, verdicts) = (summary.all_rounds(), outages(summary), verdicts(summary));
    format!("{} | {} | {outages} | {} | {} | {verdicts}", all.struck, summary.rounds, all.rows_lost, all.manual_steps)
}

#[cfg(test)]
mod tests {
    use super::super::tests::small;
    use super::*;

    /// Four faults, made on that day of December.
    fn campaign(day: u64, nodes: usize, is_clean: bool) -> Summary {
        let run = Run { began: format!("2026-12-{day} 10:00"), build: "a".to_owned() };
        let mut summary = Summary { nodes, seeds: vec![day], runs: [(day, run)].into(), ..small("pgbaton") };
        summary.faults.iter_mut().for_each(|fault| fault.seed = day);
        summary.findings.retain(|_| !is_clean);
        summary
    }

    #[test]
    fn the_runs_are_counted_by_the_number_of_nodes() {
        let ledger = Ledger::of(vec![campaign(12, 5, true), campaign(10, 2, false), campaign(11, 5, true)]);
        let expected = [
            "| 2 | 1 | 4 | 4 | 1.91 / 1.91 / 1.91 | 1 | 1 | 1 unhealed, 1 destroyed |",
            "| 5 | 2 | 8 | 8 | 1.91 / 1.91 / 1.91 | 2 | 2 | none |",
            "| all | 3 | 12 | 12 | 1.91 / 1.91 / 1.91 | 3 | 3 | 1 unhealed, 1 destroyed |",
        ];
        assert_eq!(ledger.totals().lines().skip(2).collect::<Vec<_>>(), expected);
    }
}
