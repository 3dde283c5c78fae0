//! Which issues of `status` a scenario has provoked, and whose command it has typed.

use std::collections::BTreeSet;

use serde_json::Value;

/// Commands that only show something.
const READING: [&str; 12] = [
    "pgbaton explain",
    "pgbaton doctor",
    "pgbaton status",
    "pgbaton history",
    "corosync-quorumtool -s",
    "stonith_admin --history",
    "journalctl",
    "grep",
    "du ",
    "man ",
    "crm_resource --why",
    "crm_mon",
];

/// Whether a command that `status` has printed can change anything.
pub(crate) fn acts(command: &str) -> bool {
    let is_query = command.contains("psql") && command.contains("'SELECT") && !command.contains("(pg_terminate_");
    let is_query = is_query && !command.contains("ALTER") && !command.contains("pg_wal_replay_resume");
    !is_query && !command.ends_with("--dry-run") && !READING.iter().any(|it| command.starts_with(it))
}

#[derive(Clone, Debug, Default)]
pub(crate) struct AdviceRecord {
    pub provoked: BTreeSet<String>,
    pub typed: BTreeSet<String>,
    /// Each ID with a command that was printed for it.
    printed: BTreeSet<(String, String)>,
}

impl AdviceRecord {
    /// Takes in a line that was typed on a node, and its output. Only JSON tells the commands whole.
    pub(super) fn observe(&mut self, line: &str, output: &str) {
        let typed = self.printed.iter().filter(|(_, command)| line.contains(command));
        self.typed.extend(typed.map(|(id, _)| id.clone()));
        if !line.contains("pgbaton") || !line.contains("status") {
            return;
        }
        let Ok(status) = serde_json::from_str::<Value>(output) else {
            let ids = output.lines().filter_map(|line| line.strip_suffix(']')?.rsplit_once('['));
            self.provoked.extend(ids.map(|(_, id)| id.to_owned()));
            return;
        };
        for issue in status["issues"].as_array().into_iter().flatten() {
            let id = issue["id"].as_str().unwrap_or_default();
            self.provoked.insert(id.to_owned());
            for command in [&issue["command"], &issue["last_resort"]["command"]] {
                if let Some(command) = command.as_str().filter(|command| acts(command)) {
                    self.printed.insert((id.to_owned(), command.to_owned()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_acts_counts_as_typed() {
        const STATUS: &str = r#"{"issues": [{"id": "paused", "command": "pgbaton resume"},
            {"id": "no-primary", "command": "pgbaton explain", "last_resort": {"command": "pgbaton accept-loss"}}]}"#;
        let mut record = AdviceRecord::default();
        record.observe("pgbaton status", "! srv2 is stopped [stopped]\n  next: crm_resource --why");
        record.observe("pgbaton --json status", STATUS);
        record.observe("pgbaton explain", "");
        record.observe("pgbaton resume --yes", "");
        assert_eq!(Vec::from_iter(&record.provoked), ["no-primary", "paused", "stopped"]);
        assert_eq!(Vec::from_iter(&record.typed), ["paused"]);
    }
}
