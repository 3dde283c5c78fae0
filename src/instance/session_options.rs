//! The settings of every session that pgbaton or one of its programs opens.
//!
//! They override the defaults of the server, the database and the role, which could end a session or change a result.
//! Every role may set them.

use std::time::Duration;

const OF_ALL: [&str; 13] = [
    // Otherwise the database's owner could choose the functions, and the role that runs them.
    "search_path=pg_catalog",
    "role=none",
    // Hot standbys refuse serializable transactions.
    "default_transaction_isolation=read\\ committed",
    "idle_in_transaction_session_timeout=0",
    // A missing library would end the session.
    "local_preload_libraries=",
    // A denied query must not end it.
    "exit_on_error=off",
    "row_security=on",
    "client_min_messages=warning",
    "standard_conforming_strings=on",
    "transform_null_equals=off",
    "array_nulls=on",
    "quote_all_identifiers=off",
    "bytea_output=hex",
];

/// With this, `transaction_read_only` tells whether the server is a standby.
const WRITABLE: &str = "default_transaction_read_only=off";

const FOR_WORK: [&str; 5] = [
    WRITABLE,
    "default_transaction_deferrable=off",
    // No standby may be there to confirm a commit.
    "synchronous_commit=local",
    // There may be no slots for parallel workers.
    "max_parallel_workers_per_gather=0",
    "jit=off",
];

/// Each with the first version that has it. An older server would refuse the login.
const NEWER: [(&str, u32); 2] = [("idle_session_timeout=0", 14), ("transaction_timeout=0", 17)];

const ONE_QUESTION: Duration = Duration::from_secs(10);

/// For work on a server of this major `version`. It cancels what takes longer than the `limit`.
pub fn to_work(limit: Option<Duration>, version: Option<u32>) -> String {
    let newer = NEWER.iter().filter(|(_, since)| version >= Some(*since)).map(|(setting, _)| *setting);
    options(limit, FOR_WORK.into_iter().chain(newer))
}

/// For questions, also about the server's own settings, of which it therefore hides as few as it can.
pub fn to_ask() -> String {
    format!("{} -c {WRITABLE}", to_ask_as_client())
}

/// Like [`to_ask`], in a session that is read-only if a client's would be.
pub fn to_ask_as_client() -> String {
    options(Some(ONE_QUESTION), ["client_encoding=UTF8"])
}

fn options(limit: Option<Duration>, more: impl IntoIterator<Item = &'static str>) -> String {
    let ms = limit.map_or(0, |limit| limit.as_millis().max(1));
    let settings: String = OF_ALL.into_iter().chain(more).map(|setting| format!(" -c {setting}")).collect();
    format!("-c statement_timeout={ms} -c lock_timeout={ms}{settings}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_a_version_does_not_know_are_not_given() {
        let options = |version| to_work(Some(Duration::from_millis(7)), version);
        assert!(options(None).starts_with("-c statement_timeout=7 -c lock_timeout=7 -c search_path=pg_catalog"));
        for (version, idle, transaction) in
            [(None, false, false), (Some(13), false, false), (Some(14), true, false), (Some(17), true, true)]
        {
            let options = options(version);
            assert_eq!(options.contains("idle_session_timeout=0"), idle, "{version:?}");
            assert_eq!(options.contains(" transaction_timeout=0"), transaction, "{version:?}");
        }
    }
}
