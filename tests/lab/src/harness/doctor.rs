//! An administrator who reads `pgbaton doctor` and `pgbaton status`, and types their cures.

use std::time::Duration;

use serde_json::Value;

use super::lab::Lab;
use super::operator::assert_says;
use crate::error::{Result, unexpected};
use crate::wait::{self, Seen};

/// On a busy machine the usual bound would leave checks undone.
pub(crate) const DOCTOR: &str = "doctor --timeout 60";

/// `durations` judges the machine's speed, and the labs share its processors: when two clusters start at once, the first
/// monitor of a primary can take half of its timeout. `doctor_cures_the_cluster` gives that check a duration of its own.
pub(crate) const STRICT_DOCTOR: &str = "doctor --timeout 60 --strict --ignore durations";

const LIMIT: Duration = Duration::from_secs(90);

/// Questions are answered with yes.
const SHELL: &str = r#"set -e; pgbaton() { command pgbaton "$@" --yes; }"#;

impl Lab {
    /// No node finds an error.
    pub(crate) fn assert_doctor_is_content(&self) -> Result<()> {
        self.nodes().iter().try_for_each(|node| self.expect(node, &format!("pgbaton {DOCTOR}"), &[0]).map(drop))
    }

    /// Waits until the report has all these phrases, and returns it.
    pub(crate) fn wait_for_findings(&self, node: &str, phrases: &[&str]) -> Result<String> {
        let mut text = String::new();
        wait::until_true("doctor's findings", LIMIT, || {
            text = self.expect(node, &format!("pgbaton {DOCTOR}"), &[0, 1, 102])?;
            assert_says(&text, phrases).map(|()| true)
        })?;
        Ok(text)
    }

    /// Waits until `status` has this issue with all these phrases, and returns its object.
    pub(crate) fn wait_for_issue(&self, node: &str, id: &str, phrases: &[&str]) -> Result<Value> {
        wait::until(&format!("the issue {id}"), LIMIT, || {
            let status = self.json(node, "status")?;
            let Some(issue) = issue(&status, id) else { return unexpected(status["issues"].to_string()) };
            assert_says(issue["message"].as_str().unwrap_or_default(), phrases).map(|()| Seen::Yes(issue.clone()))
        })
    }

    /// Waits for such an issue, types its command on the node that it names, and sees it go.
    pub(crate) fn cure_issue(&self, node: &str, id: &str, phrases: &[&str]) -> Result<()> {
        let found = self.wait_for_issue(node, id, phrases)?;
        let command = found["command"].as_str().unwrap_or_default();
        self.remark(format!("typed `{command}`"));
        self.expect(found["run_on"].as_str().unwrap_or(node), &format!("{SHELL}\nexec >&2\n{command}"), &[0])?;
        wait::until_true(&format!("the end of the issue {id}"), LIMIT, || {
            let status = self.json(node, "status")?;
            Ok(status["issues"].is_array() && issue(&status, id).is_none())
        })
    }

    /// Waits until these checks have that grade.
    pub(crate) fn wait_for_grade(&self, node: &str, ids: &[&str], grade: &str) -> Result<()> {
        wait::until_true(&format!("{ids:?} to be {grade}"), LIMIT, || {
            let report = self.json(node, DOCTOR)?;
            let checks = report["checks"].as_array().into_iter().flatten();
            let meant: Vec<_> = checks.filter(|check| ids.iter().any(|id| check["id"] == *id)).collect();
            match meant.iter().find(|check| check["grade"] != grade) {
                Some(check) => unexpected(check.to_string()),
                None => Ok(ids.iter().all(|id| meant.iter().any(|check| check["id"] == *id))),
            }
        })
    }

    /// Waits for findings like `warn timeouts the timeout of`, types the cures of their checks, and sees those pass.
    pub(crate) fn cure(&self, node: &str, findings: &[&str]) -> Result<()> {
        let report = self.wait_for_findings(node, findings)?;
        let ids: Vec<_> = findings.iter().filter_map(|finding| finding.split(' ').nth(1)).collect();
        self.type_cures(node, "", &report, &ids)?;
        self.wait_for_grade(node, &ids, "ok")
    }

    /// Types the cures of these checks as they are printed, in the order of the ids.
    pub(crate) fn type_cures(&self, node: &str, before: &str, report: &str, ids: &[&str]) -> Result<()> {
        let joined = report.replace("\n ", "\r");
        let mut ids = ids.to_vec();
        ids.dedup();
        for id in ids {
            let findings = joined.split('\n').filter(|finding| finding.split_whitespace().nth(1) == Some(id));
            for (_, cure) in findings.filter_map(|finding| finding.split_once("  cure: ")) {
                self.expect(node, &format!("{SHELL}\n{before}\nexec >&2\n{}", cure.replace('\r', "\n ")), &[0])?;
            }
        }
        Ok(())
    }
}

fn issue<'a>(status: &'a Value, id: &str) -> Option<&'a Value> {
    status["issues"].as_array()?.iter().find(|issue| issue["id"] == id)
}
