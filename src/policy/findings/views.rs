//! The result of all rules, and what `status` and `doctor` show of it.

use std::collections::BTreeSet;

use super::facts::ClusterFacts;
use super::finding::{Finding, FindingList, Grade, Skip};
use super::row::{Applies, Check, Precedence, Row};
use super::table::TABLE;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::types::NodeName;

/// What the rules have found, in the order of the table.
#[derive(Debug)]
pub struct Findings {
    all: Vec<Found>,
    /// The rows that this cluster has, and whether each rule has applied.
    rows: Vec<(&'static Row, bool)>,
}

/// A finding with its row.
#[derive(Clone, Debug)]
pub struct Found {
    pub row: &'static Row,
    pub finding: Finding,
    /// Whether an earlier finding about the same node explains it.
    is_effect: bool,
    /// Whether the administrator has overruled it, so that it forbids nothing.
    pub is_ignored: bool,
    /// Whether the command would let that happen.
    pub(super) may_be_ignored: bool,
}

/// How a check of `doctor`'s has ended.
#[derive(Debug)]
pub struct Report {
    pub check: &'static Check,
    /// The grade of its gravest finding.
    pub grade: Grade,
    /// What it has found, and what it could not look at.
    pub findings: Vec<Finding>,
}

impl Found {
    /// Whether the database is without a primary, or without the protection of the cluster.
    pub fn is_error(&self) -> bool {
        self.finding.grade == Grade::Error
    }
}

impl Findings {
    /// Applies every rule. One whose facts were not gathered finds nothing, and says so.
    pub fn of(facts: &ClusterFacts) -> Self {
        let mut findings = Findings { all: Vec::new(), rows: Vec::new() };
        let mut explained = BTreeSet::new();
        for row in TABLE.iter().filter(|row| applies(row, facts)) {
            let mut found = FindingList::default();
            let end = (row.rule)(facts, &mut found);
            if let Err(Skip::Unknown(why)) = &end {
                found.unchecked(why);
            }
            findings.rows.push((row, !matches!(end, Err(Skip::Inapplicable))));
            for finding in found.0 {
                let mut is_effect = false;
                if let (Precedence::FirstOfNode, [node]) = (row.precedence, finding.nodes()) {
                    is_effect = !explained.insert(node.clone());
                }
                findings.all.push(Found { row, finding, is_effect, is_ignored: false, may_be_ignored: false });
            }
        }
        findings
    }

    /// For a command with `--ignore`. Overrules the findings with these IDs, as far as their rows allow that.
    pub fn ignoring(mut self, ids: &[String]) -> Self {
        for found in &mut self.all {
            found.may_be_ignored = found.row.may_be_ignored;
            found.is_ignored = found.may_be_ignored && ids.iter().any(|id| id == found.row.id);
        }
        self
    }

    /// For a command that deals with these findings itself.
    pub fn despite(mut self, ids: &[&str]) -> Self {
        for found in &mut self.all {
            found.is_ignored |= ids.contains(&found.row.id);
        }
        self
    }

    /// What needs an administrator's attention now. Each has a command.
    pub fn issues(&self, facts: &ClusterFacts) -> Vec<Found> {
        let mut issues = Vec::new();
        let mut only_urgent = false;
        for found in self.shown().filter(|it| it.row.is_issue && it.finding.grade >= Grade::Warning) {
            if only_urgent && found.row.precedence != Precedence::Urgent {
                continue;
            }
            let mut issue = found.clone();
            if issue.finding.command().is_none() {
                issue.finding.see(facts.own("doctor"));
            }
            issues.push(issue);
            match found.row.precedence {
                Precedence::HidesAll => break,
                Precedence::HidesAdvice => only_urgent = true,
                Precedence::Plain | Precedence::FirstOfNode | Precedence::Urgent => {}
            }
        }
        issues
    }

    /// All checks of `doctor`'s, with the grades that findings have there. The `ignored` ones have no findings.
    pub fn checks(&self, ignored: &[String]) -> Vec<Report> {
        let mut reports: Vec<Report> = Vec::new();
        for check in self.rows.iter().filter_map(|(row, _)| row.check.as_ref()) {
            if reports.iter().any(|report| report.check.id == check.id) {
                continue;
            }
            if ignored.iter().any(|id| id == check.id) {
                reports.push(Report { check, grade: Grade::Ignored, findings: Vec::new() });
            } else {
                reports.push(self.report(check));
            }
        }
        reports
    }

    fn report(&self, check: &'static Check) -> Report {
        let is_under = |row: &Row| row.check.is_some_and(|it| it.id == check.id);
        let has_applied = self.rows.iter().any(|(row, has_applied)| is_under(row) && *has_applied);
        let at_best = if has_applied { Grade::Ok } else { Grade::Inapplicable };
        let mut report = Report { check, grade: at_best, findings: Vec::new() };
        for Found { finding, .. } in self.shown().filter(|found| is_under(found.row)) {
            let grade = finding.doctors_grade;
            if grade > Grade::Ok && report.findings.iter().all(|it| it.cause != finding.cause) {
                report.grade = report.grade.max(grade);
                report.findings.push(Finding { grade, ..finding.clone() });
            }
        }
        report
    }

    /// Why this node's standby will not follow by itself. Every command that waits for a standby ends on that.
    pub fn hindrance(&self, node: &NodeName) -> Option<String> {
        let found = self.all.iter().find(|found| found.row.lasts && found.finding.nodes().contains(node))?;
        Some(format!("{} [{}]", found.finding.cause, found.row.id))
    }

    /// Whether the primary stays alone until somebody acts, since each other node is away or has a hindrance.
    pub fn leave_alone(&self, overview: &Overview, primary: &NodeName) -> bool {
        let mut others = overview.status.members.iter().filter(|it| it.name != *primary && overview.is_expected(it));
        others.all(|member| member.presence == Presence::Offline || self.hindrance(&member.name).is_some())
    }

    pub fn all(&self) -> impl Iterator<Item = &Found> {
        self.all.iter()
    }

    /// The findings that no earlier one explains.
    pub(super) fn shown(&self) -> impl Iterator<Item = &Found> {
        self.all.iter().filter(|found| !found.is_effect)
    }

    /// The finding itself, or the issue that explains it.
    pub(super) fn cause_of<'a>(&'a self, found: &'a Found) -> &'a Found {
        if !found.is_effect {
            return found;
        }
        let explains = |it: &&Found| {
            let is_alike = it.row.precedence == Precedence::FirstOfNode && it.finding.scope == found.finding.scope;
            is_alike && it.finding.grade >= Grade::Warning && !it.is_ignored
        };
        self.shown().find(explains).unwrap_or(found)
    }
}

/// Whether `doctor` has a check of this name.
pub fn is_check(id: &str) -> bool {
    TABLE.iter().filter_map(|row| row.check).any(|check| check.id == id)
}

/// The rows with this ID.
pub fn rows_named(id: &str) -> impl Iterator<Item = &'static Row> {
    TABLE.iter().filter(move |row| row.id == id)
}

fn applies(row: &Row, facts: &ClusterFacts) -> bool {
    match row.applies {
        Applies::Always => true,
        Applies::WithTwoSites => facts.sites.is_some(),
        Applies::WithPgBouncer => facts.poolers.is_some(),
    }
}
