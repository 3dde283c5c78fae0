//! The kinds of failure of a rewind. What `pg_rewind` and the source say is read here, once, and nowhere else.
//!
//! Can another attempt help after a rewind has failed?
//!
//! | `pg_rewind` or the source complains of | the failure is |
//! |---|---|
//! | the role's privileges, its password or `pg_hba.conf` | for an administrator to correct |
//! | a file on the source that cannot be read, though it could just before | temporary |
//! | `restore_command` or `full_page_writes` | for an administrator to correct |
//! | no checksums or hints, no common ancestor, another system | permanent |
//! | missing WAL, and there is an archive | for an administrator to correct: the archive may be unavailable |
//! | missing WAL, and there is no archive | permanent |
//! | anything else | temporary |
//!
//! With `rejoin=clone`, a clone replaces the rewind unless the failure is temporary.

use std::fmt;

/// Why an instance was not rewound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewindError {
    /// Another attempt may succeed.
    Temporary(String),
    /// No attempt will succeed with this directory.
    Permanent(String),
    /// An administrator has to correct what the reason names. A clone does not need that.
    ByHand(String),
}

impl From<String> for RewindError {
    fn from(reason: String) -> Self {
        RewindError::Temporary(reason)
    }
}

impl RewindError {
    /// The reason, for the log and the marker.
    pub fn reason(&self) -> &str {
        let (RewindError::Temporary(reason) | RewindError::Permanent(reason) | RewindError::ByHand(reason)) = self;
        reason
    }

    /// Whether the instance is cloned instead.
    pub fn leads_to_clone(&self, may_clone: bool) -> bool {
        match self {
            RewindError::Temporary(_) => false,
            RewindError::Permanent(_) | RewindError::ByHand(_) => may_clone,
        }
    }
}

/// What `pg_rewind` has complained of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Complaint {
    /// The role may not run a function.
    Privileges,
    /// The source cannot read one of its files.
    FileOfSource,
    /// `restore_command` here, or `full_page_writes` on the source.
    Setting,
    /// The pages have neither checksums nor hints, or the two instances have no common past.
    NotRewindable,
    /// WAL of this instance is gone.
    MissingWal,
    Other,
}

impl Complaint {
    /// The first that fits counts: a file of the source and missing WAL both "could not open file".
    const PHRASES: [(Complaint, &[&str]); 5] = [
        (Complaint::Privileges, &["permission denied for"]),
        (Complaint::FileOfSource, &["remote file"]),
        (Complaint::Setting, &["restore_command", "full_page_writes"]),
        (
            Complaint::NotRewindable,
            &["needs to use either data checksums", "could not find common ancestor", "different systems"],
        ),
        (
            Complaint::MissingWal,
            &["could not find previous WAL record", "could not read WAL record", "could not open file"],
        ),
    ];

    fn parse(words: &str) -> Complaint {
        for (complaint, phrases) in Complaint::PHRASES {
            if phrases.iter().any(|phrase| words.contains(phrase)) {
                return complaint;
            }
        }
        Complaint::Other
    }
}

/// A run of `pg_rewind` that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PgRewindFailure {
    complaint: Complaint,
    /// For people.
    reason: String,
}

impl PgRewindFailure {
    /// By the program's exit status and standard error.
    pub fn parse(status: &str, stderr: &str) -> PgRewindFailure {
        let errors = stderr.lines().filter(|line| line.contains("error:") || line.contains("fatal:"));
        let errors: Vec<_> = errors.map(str::trim).collect();
        let words = if errors.is_empty() { stderr.trim().to_owned() } else { errors.join("; ") };
        let words: String = words.chars().take(400).collect();
        PgRewindFailure { complaint: Complaint::parse(&words), reason: format!("pg_rewind failed ({status}): {words}") }
    }

    /// Decides by the table above. `has_archive` runs a program, and is asked only when WAL is missing.
    pub fn judge(self, has_archive: impl FnOnce() -> bool) -> RewindError {
        let PgRewindFailure { complaint, reason } = self;
        match complaint {
            Complaint::Privileges => RewindError::ByHand(format!(
                "{reason}; grant the role of primary_conninfo what is listed under RIGHTS in pgbaton-rejoin(7)"
            )),
            Complaint::Setting => RewindError::ByHand(reason),
            Complaint::MissingWal if has_archive() => RewindError::ByHand(reason),
            Complaint::MissingWal | Complaint::NotRewindable => RewindError::Permanent(reason),
            Complaint::FileOfSource | Complaint::Other => RewindError::Temporary(reason),
        }
    }
}

/// Why a query on the source has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueryFailure {
    /// The role may not log in to a database, or not run the query.
    RoleRefused,
    /// The source's operating system has refused it a file or directory.
    FileRefused,
    Other,
}

impl QueryFailure {
    fn parse(message: &str) -> QueryFailure {
        if ["pg_hba.conf", "permission denied", "no password supplied"].iter().any(|phrase| message.contains(phrase)) {
            QueryFailure::RoleRefused
        } else if message.contains("Permission denied") {
            // In upper case it is the operating system's error, and not PostgreSQL's.
            QueryFailure::FileRefused
        } else {
            QueryFailure::Other
        }
    }
}

/// Judges the error of a query on the source. A role that may only replicate can still clone.
pub fn judge_query(why: String) -> RewindError {
    match QueryFailure::parse(&why) {
        QueryFailure::RoleRefused => {
            RewindError::ByHand(format!("{why}; for what a rewind needs, see RIGHTS in pgbaton-rejoin(7)"))
        }
        QueryFailure::FileRefused => RewindError::Temporary(format!(
            "{why}; check what that is on the primary, and move it out of the instance's directories"
        )),
        QueryFailure::Other => RewindError::Temporary(why),
    }
}

/// The error of a search for the last common checkpoint in the WAL of `node`, the instance's own.
pub fn of_search_for_checkpoint(error: RewindError, node: &str) -> RewindError {
    match error {
        RewindError::Permanent(why) => {
            let rest = format!("; run 'pgbaton reinit {node}' ({why})");
            RewindError::Permanent(Hopeless::LacksOwnWal { rest }.to_string())
        }
        RewindError::Temporary(_) | RewindError::ByHand(_) => error,
    }
}

/// A permanent failure. It prints as the reason that the marker stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hopeless {
    /// The instance's WAL since the last common checkpoint is gone. The `rest` of the reason has the cure.
    LacksOwnWal {
        rest: String,
    },
    Other(String),
}

impl Hopeless {
    const LACKS_OWN_WAL: &str = "its WAL since the last common checkpoint is gone";

    pub fn parse(reason: &str) -> Hopeless {
        match reason.strip_prefix(Hopeless::LACKS_OWN_WAL) {
            Some(rest) => Hopeless::LacksOwnWal { rest: rest.to_owned() },
            None => Hopeless::Other(reason.to_owned()),
        }
    }
}

impl fmt::Display for Hopeless {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hopeless::LacksOwnWal { rest } => write!(f, "{}{rest}", Hopeless::LACKS_OWN_WAL),
            Hopeless::Other(reason) => f.write_str(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(error: &RewindError) -> &'static str {
        match error {
            RewindError::Permanent(_) => "permanent",
            RewindError::ByHand(_) => "by hand",
            RewindError::Temporary(_) => "temporary",
        }
    }

    #[test]
    fn what_another_attempt_may_help() {
        for (words, has_archive, expected) in [
            ("permission denied for function pg_ls_dir", false, "by hand"),
            (
                "while fetching remote files: ERROR:  could not open file \"x.bak\": Permission denied",
                false,
                "temporary",
            ),
            ("restore_command is not set in the target cluster", false, "by hand"),
            ("full_page_writes must be enabled in the source server", false, "by hand"),
            ("target server needs to use either data checksums or \"wal_log_hints = on\"", true, "permanent"),
            ("could not find common ancestor of the source and target cluster's timelines", true, "permanent"),
            ("source and target clusters are from different systems", true, "permanent"),
            ("could not find previous WAL record at 0/1", false, "permanent"),
            ("could not find previous WAL record at 0/1", true, "by hand"),
            ("could not connect to server", false, "temporary"),
        ] {
            let stderr = format!("pg_rewind: connected to server\npg_rewind: error: {words}\n");
            let error = PgRewindFailure::parse("exit status: 1", &stderr).judge(|| has_archive);
            assert_eq!(kind(&error), expected, "{words}");
            assert!(error.reason().contains(words) && !error.reason().contains("connected"), "{error:?}");
        }
    }

    #[test]
    fn only_a_query_that_the_role_may_not_run_leads_to_a_clone() {
        for (why, expected, is_cloned) in [
            ("no pg_hba.conf entry for host", "by hand", true),
            ("permission denied for function pg_ls_dir", "by hand", true),
            ("fe_sendauth: no password supplied", "by hand", true),
            ("could not open directory \"x\": Permission denied", "temporary", false),
            ("Connection refused", "temporary", false),
        ] {
            let error = judge_query(why.to_owned());
            assert_eq!((kind(&error), error.leads_to_clone(true)), (expected, is_cloned), "{why}");
            assert!(!error.leads_to_clone(false), "{why}");
        }
        assert!(RewindError::Permanent(String::new()).leads_to_clone(true));
    }

    /// A marker has these bytes, and other nodes read the end of them in an exit reason.
    #[test]
    fn missing_wal_is_stored_as_earlier_releases_store_it() {
        let stored = "its WAL since the last common checkpoint is gone; run 'pgbaton reinit srv1' (pg_rewind failed \
                      (exit status: 1): pg_rewind: error: could not find previous WAL record at 0/1)";
        let stderr = "pg_rewind: error: could not find previous WAL record at 0/1\n";
        let error = PgRewindFailure::parse("exit status: 1", stderr).judge(|| false);
        assert_eq!(of_search_for_checkpoint(error, "srv1"), RewindError::Permanent(stored.to_owned()));
        assert!(matches!(Hopeless::parse(stored), Hopeless::LacksOwnWal { .. }));
        assert_eq!(Hopeless::parse("it is encrypted"), Hopeless::Other("it is encrypted".to_owned()));
        for reason in [stored, "it is encrypted", ""] {
            assert_eq!(Hopeless::parse(reason).to_string(), reason);
        }
    }
}
