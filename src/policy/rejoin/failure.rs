//! Can another attempt help after a rewind has failed?
//!
//! | `pg_rewind` or the source complains of | the failure is |
//! |---|---|
//! | the role's privileges, its password or `pg_hba.conf` | for an administrator to correct |
//! | a file on the source that cannot be read | temporary: a clone would fail there too |
//! | `restore_command` or `full_page_writes` | for an administrator to correct |
//! | no checksums or hints, no common ancestor, another system | permanent |
//! | missing WAL, and there is an archive | for an administrator to correct: the archive may be unavailable |
//! | missing WAL, and there is no archive | permanent |
//! | anything else | temporary |
//!
//! With `rejoin=clone`, a clone replaces the rewind unless the failure is temporary.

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
    #[must_use]
    pub fn reason(&self) -> &str {
        let (RewindError::Temporary(reason) | RewindError::Permanent(reason) | RewindError::ByHand(reason)) = self;
        reason
    }

    /// Whether the instance is cloned instead.
    #[must_use]
    pub fn leads_to_clone(&self, may_clone: bool) -> bool {
        match self {
            RewindError::Temporary(_) => false,
            RewindError::Permanent(_) | RewindError::ByHand(_) => may_clone,
        }
    }
}

/// Classifies the error of a query on the source. A role that may only replicate can still clone.
#[must_use]
pub fn of_query(why: String) -> RewindError {
    let says = |causes: &[&str]| causes.iter().any(|cause| why.contains(cause));
    match says(&["pg_hba.conf", "permission denied", "no password supplied"]) {
        true => RewindError::ByHand(format!("{why}; for what a rewind needs, see RIGHTS in pgbaton-rejoin(7)")),
        // In upper case it is the operating system's error, for a directory on the source.
        false if says(&["Permission denied"]) => RewindError::Temporary(format!(
            "{why}; check what that is on the primary, and move it out of the instance's directories"
        )),
        false => RewindError::Temporary(why),
    }
}

/// Classifies a failure of `pg_rewind` by its standard error. `has_archive` is asked only when WAL is missing.
pub fn of_pg_rewind(status: &str, stderr: &str, has_archive: impl FnOnce() -> bool) -> RewindError {
    const PERMANENT: [&str; 3] =
        ["needs to use either data checksums", "could not find common ancestor", "different systems"];
    const LACKS_WAL: [&str; 3] =
        ["could not find previous WAL record", "could not read WAL record", "could not open file"];
    let complaints = stderr.lines().filter(|line| line.contains("error:") || line.contains("fatal:"));
    let words: Vec<_> = complaints.map(str::trim).collect();
    let words = if words.is_empty() { stderr.trim().to_owned() } else { words.join("; ") };
    let words: String = words.chars().take(400).collect();
    let mut reason = format!("pg_rewind failed ({status}): {words}");
    if words.contains("permission denied for") {
        reason.push_str("; grant the role of primary_conninfo what is listed under RIGHTS in pgbaton-rejoin(7)");
        return RewindError::ByHand(reason);
    }
    let says = |complaints: &[&str]| complaints.iter().any(|complaint| words.contains(complaint));
    match says(&LACKS_WAL) {
        _ if says(&["remote file"]) => RewindError::Temporary(reason),
        _ if says(&["restore_command", "full_page_writes"]) => RewindError::ByHand(reason),
        _ if says(&PERMANENT) => RewindError::Permanent(reason),
        true if has_archive() => RewindError::ByHand(reason),
        true => RewindError::Permanent(reason),
        false => RewindError::Temporary(reason),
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
            let error = of_pg_rewind("exit status: 1", &stderr, || has_archive);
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
            let error = of_query(why.to_owned());
            assert_eq!((kind(&error), error.leads_to_clone(true)), (expected, is_cloned), "{why}");
            assert!(!error.leads_to_clone(false), "{why}");
        }
        assert!(RewindError::Permanent(String::new()).leads_to_clone(true));
    }
}
