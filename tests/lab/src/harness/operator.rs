//! An administrator who types `pgbaton` on a node.

use std::time::Duration;

use serde_json::Value;

use super::Lab;
use crate::error::{Result, unexpected};
use crate::run::Output;
use crate::transcripts;
use crate::wait::{self, Seen};

/// Longer than any command waits by default in the lab.
const LIMIT: Duration = Duration::from_secs(240);

impl Lab {
    /// Types a line into root's shell.
    pub(crate) fn type_in(&self, node: &str, line: &str) -> Result<Output> {
        let output = self.try_run(node, &["bash", "-c", line], LIMIT)?;
        transcripts::record(node, line, &output);
        Ok(output)
    }

    /// Types a line at a terminal, and the answer once the command asks for a word. All its output is in `stdout`.
    pub(crate) fn type_and_answer(&self, node: &str, line: &str, answer: &str) -> Result<Output> {
        const DIALOGUE: &str = r#"said=$(mktemp)
            { until grep -q -e ': $' -e '^Script done' "$said"; do sleep 0.1; done; echo "$1"; } | script -qfec "$0" "$said""#;
        let mut output = self.try_run(node, &["bash", "-c", DIALOGUE, line, answer], LIMIT)?;
        output.stdout = output.stdout.replace('\r', "");
        transcripts::record(node, line, &output);
        Ok(output)
    }

    /// Types a line that has to end with one of these codes and keep to 100 columns. Gives back stdout, then stderr.
    pub(crate) fn expect(&self, node: &str, line: &str, codes: &[i32]) -> Result<String> {
        let Output { code, stdout, stderr } = self.type_in(node, line)?;
        match stdout.lines().all(|line| line.len() <= 100) {
            true if codes.contains(&code) => Ok(stdout + &stderr),
            true => unexpected(format!("`{line}` on {node} ended with {code}, not {codes:?}:\n{stdout}{stderr}")),
            false => unexpected(format!("`{line}` is wider than 100 columns:\n{stdout}")),
        }
    }

    /// The object that `pgbaton --json ARGUMENTS` prints, whatever it ends with.
    pub(crate) fn json(&self, node: &str, arguments: &str) -> Result<Value> {
        let Output { stdout, stderr, .. } = self.type_in(node, &format!("pgbaton --json {arguments}"))?;
        serde_json::from_str(&stdout).or_else(|error| unexpected(format!("{arguments}: {error}:\n{stdout}{stderr}")))
    }

    /// The primary, then its standbys in the order of their names.
    pub(crate) fn cast<const NODES: usize>(&self) -> Result<[String; NODES]> {
        let mut standbys = self.standbys()?;
        standbys.sort();
        let all = [vec![self.primary()?], standbys].concat();
        all.try_into().or_else(|all| unexpected(format!("{NODES} instances expected, there are {all:?}")))
    }

    /// The manual's examples and transcripts have srv1 as the primary.
    pub(crate) fn make_srv1_the_primary(&self) -> Result<()> {
        if self.primary()? != "srv1" {
            self.expect("srv1", "pgbaton switchover --to srv1 --yes", &[0])?;
        }
        self.wait_for_full_strength()
    }

    /// Waits until `status` finds nothing that needs attention.
    pub(crate) fn wait_until_all_is_well(&self, node: &str) -> Result<()> {
        wait::until_settled("a status without issues", LIMIT / 4, || {
            self.expect(node, "pgbaton status", &[0]).map(|_| Seen::Yes(()))
        })
    }

    /// Makes a user who is in `haclient`, and gives back how a line begins that this user types.
    pub(crate) fn as_haclient(&self, node: &str) -> Result<&'static str> {
        self.expect(node, "id -u watcher || useradd --groups haclient watcher", &[0])?;
        Ok("setpriv --reuid watcher --regid watcher --init-groups env PATH=/usr/bin /usr/sbin/pgbaton")
    }
}

/// How a line begins whose command alone finds this program in place of the installed one. pgbaton looks in the
/// system's directories first, whatever `PATH` says.
pub(crate) fn with_tool(path: &str) -> String {
    let script = r#"mount -t tmpfs none /usr/local/sbin && cp "$0" /usr/local/sbin && exec "$@""#;
    format!("unshare --mount sh -c '{script}' {path}")
}

/// The text has all these phrases, however its lines are broken and its columns padded.
pub(crate) fn assert_says(text: &str, phrases: &[&str]) -> Result<()> {
    let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match phrases.iter().find(|phrase| !flat.contains(**phrase)) {
        Some(missing) => unexpected(format!("'{missing}' is not in:\n{text}")),
        None => Ok(()),
    }
}
