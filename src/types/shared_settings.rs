//! The settings of PostgreSQL that the parameter `settings` gives to all nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use super::text::{excerpt, stable_hash};

/// The most bytes of the parameter. Every action gets it in its environment.
const LONGEST: usize = 8192;

/// The names that may not be set, by reason. A `*` stands for any beginning or end.
const REFUSED: [(&str, &str); 6] = [
    ("would end all standbys at the next failover if its program were missing", "restore_command"),
    (
        "would lock the clients out of all nodes at once if it were mistyped",
        "session_preload_libraries local_preload_libraries",
    ),
    (
        "must stay on for failovers and rewinds to be safe",
        "fsync full_page_writes update_process_title allow_alter_system",
    ),
    (
        "names a path or an address of one node",
        "*_file *_directory *_keyfile *_dir include* port listen_addresses unix_socket_*",
    ),
    (
        "belongs to the agent or to one node's replication",
        "primary_* recovery_* hot_standby synchronous_standby_names wal_log_hints pgbaton.*",
    ),
    (
        "may hold a secret, and all of haclient can read the cluster configuration",
        "*password *passphrase *passphrase_command *secret *_key *token *conninfo",
    ),
];

/// Names in lower case with their values, written as `max_connections = 200; work_mem = '64MB'`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedSettings(BTreeMap<String, String>);

impl SharedSettings {
    /// The values by name, without quotes.
    #[must_use]
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Takes in one `name = value`. The value may stand in single quotes, within which two quotes stand for one.
    ///
    /// # Errors
    /// Why it is malformed or not allowed.
    pub fn set(&mut self, assignment: &str) -> Result<(), String> {
        let malformed = || format!("'{}' is not of the form name = 'value'", excerpt(assignment.trim()));
        let (name, value) = assignment.split_once('=').ok_or_else(malformed)?;
        let (name, value) = (name.trim().to_ascii_lowercase(), unquoted(value.trim()).ok_or_else(malformed)?);
        if !name.splitn(2, '.').all(is_identifier) || value.contains(char::is_control) {
            return Err(malformed());
        }
        if let Some(why) = objection(&name, &value) {
            return Err(format!("{name} {why}; it is left to each node's own configuration"));
        }
        self.0.insert(name, value);
        Ok(())
    }

    /// Removes a name, and returns whether it was there.
    pub fn unset(&mut self, name: &str) -> bool {
        self.0.remove(&name.to_ascii_lowercase()).is_some()
    }

    /// Each setting as [`Self::set`] takes it.
    #[must_use]
    pub fn assignments(&self) -> Vec<String> {
        let assignment = |(name, value): (&String, &String)| match value.parse::<i64>() {
            Ok(_) => format!("{name} = {value}"),
            Err(_) => format!("{name} = '{}'", value.replace('\'', "''")),
        };
        self.0.iter().map(assignment).collect()
    }

    /// Whether they let a commit be acknowledged before a synchronous standby has flushed it.
    #[must_use]
    pub fn weaken_commits(&self) -> bool {
        let is_safe = |value: &String| ["on", "remote_apply"].iter().any(|safe| value.eq_ignore_ascii_case(safe));
        !self.0.get("synchronous_commit").is_none_or(is_safe)
    }

    /// The same for equal settings, however they were written.
    #[must_use]
    pub fn digest(&self) -> u64 {
        stable_hash(&self.to_string())
    }
}

impl fmt::Display for SharedSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.assignments().join("; "))
    }
}

impl FromStr for SharedSettings {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > LONGEST {
            return Err(format!("the settings have {} bytes; at most {LONGEST} are allowed", text.len()));
        }
        let (mut settings, mut is_quoted) = (Self::default(), false);
        let assignments = text.split(|c| {
            is_quoted ^= c == '\'';
            matches!(c, ';' | '\n') && !is_quoted
        });
        assignments.filter(|it| !it.trim().is_empty()).try_for_each(|it| settings.set(it))?;
        Ok(settings)
    }
}

fn is_identifier(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic()) && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn unquoted(value: &str) -> Option<String> {
    let Some(rest) = value.strip_prefix('\'') else { return (!value.contains('\'')).then(|| value.to_owned()) };
    let inner = rest.strip_suffix('\'')?;
    (!inner.replace("''", "").contains('\'')).then(|| inner.replace("''", "'"))
}

fn objection(name: &str, value: &str) -> Option<&'static str> {
    let has_senders = name != "max_wal_senders" || value.parse::<u32>().is_ok_and(|senders| senders >= 2);
    if !has_senders || name == "wal_level" && value.eq_ignore_ascii_case("minimal") {
        return Some("would end replication with this value");
    }
    // `doctor` cures with this.
    if (name, value) == ("full_page_writes", "on") {
        return None;
    }
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((begin, end)) => name.starts_with(begin) && name.ends_with(end),
        None => name == pattern,
    };
    REFUSED.iter().find(|(_, patterns)| patterns.split(' ').any(matches)).map(|(why, _)| *why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_spelling_has_one_form() {
        let settings: SharedSettings = "Work_Mem=64MB;; a.b = 'it''s; \\ #'\n c='7'; d=".parse().unwrap();
        assert_eq!(settings.to_string(), "a.b = 'it''s; \\ #'; c = 7; d = ''; work_mem = '64MB'");
        assert_eq!(settings.values()["a.b"], "it's; \\ #");
        assert_eq!(settings.to_string().parse(), Ok(settings));
    }

    #[test]
    fn nothing_can_break_out_of_its_line() {
        for text in ["a", "= 1", "a b = 1", "a = 'x\nport = 1'", "a = 'x", "a = 'x' 'y'", "a = x'; b = y'", "-a = 1"] {
            assert!(text.parse::<SharedSettings>().unwrap_err().contains("not of the form"), "{text}");
        }
        assert!(format!("a = {}", "x".repeat(LONGEST)).parse::<SharedSettings>().is_err());
    }

    #[test]
    fn what_is_local_or_secret_is_refused() {
        let is_allowed = |name: &str| format!("{name} = minimal").parse::<SharedSettings>().is_ok();
        for name in [
            "PORT",
            "hba_file",
            "include",
            "primary_conninfo",
            "hot_standby",
            "x.password",
            "wal_level",
            "fsync",
            "restore_command",
            "max_wal_senders",
            "session_preload_libraries",
        ] {
            assert!(!is_allowed(name), "{name}");
        }
        for name in ["hot_standby_feedback", "password_encryption", "temp_file_limit", "search_path"] {
            assert!(is_allowed(name), "{name}");
        }
    }
}
