//! Can the agent keep its promise of synchronous commits with this configuration?
//!
//! | | |
//! |---|---|
//! | PostgreSQL 12: a running statement keeps the old setting, and would not wait | refused |
//! | the setting is in `start_opts`, which overrides every file | refused |
//! | PostgreSQL cannot tell a node's name from another's | refused |
//! | `synchronous_commit` does not wait for a standby's disk | degraded |
//! | `synchronized_standby_slots` (17 and newer) names a slot that is not in use | degraded |
//! | standbys take seconds to find a new primary | advice |

use crate::types::NodeName;

/// The first version in which one flag in shared memory decides whether commits wait (commit 48c9f49).
const FIRST_VERSION: u32 = 13;

/// The longest pause of a standby between attempts to connect that is not worth advice, in milliseconds.
const RETRY_MS: u64 = 1000;

/// The cure for a role that may not change the setting.
pub const PRIVILEGES: &str = "make pguser a superuser or, from PostgreSQL 15 on, give it REPLICATION, pg_monitor, EXECUTE on \
    pg_reload_conf(), and ALTER SYSTEM on the parameters synchronous_standby_names and pgbaton.own_standby_names; \
    allow_alter_system must not be off";

/// Why `sync` cannot be used with a role that lacks those.
pub fn complaint_of_role() -> String {
    format!("sync cannot change synchronous_standby_names; {PRIVILEGES}")
}

/// Why `sync` cannot be used with this instance.
pub fn complaint_of_instance(version: Option<u32>, start_opts: &str) -> Option<String> {
    if let Some(version) = version.filter(|version| *version < FIRST_VERSION) {
        return Some(format!("sync needs PostgreSQL {FIRST_VERSION}, and this is {version}; upgrade, or set sync=off"));
    }
    is_on_command_line(start_opts)
        .then(|| "sync cannot change synchronous_standby_names, which is set in start_opts; remove it there".to_owned())
}

/// Whether these options set `synchronous_standby_names`, in any of the spellings that the server accepts.
fn is_on_command_line(start_opts: &str) -> bool {
    start_opts.to_ascii_lowercase().replace('-', "_").contains("synchronous_standby_names")
}

/// Why this node cannot be named in the setting, among these.
pub fn complaint_of_name(node: &NodeName, all: &[NodeName]) -> Option<String> {
    let cure = "rename the node, or set sync=off";
    if node.application_name() != node.as_str() || node.as_str() == "*" {
        return Some(format!(
            "synchronous_standby_names cannot name {node}: it is '*' or longer than 63 bytes; {cure}"
        ));
    }
    let other = all.iter().find(|other| *other != node && other.as_str().eq_ignore_ascii_case(node.as_str()))?;
    Some(format!("synchronous_standby_names cannot tell {node} from {other}: it ignores case; {cure}"))
}

/// The warning for a value of `synchronous_commit` that is set in this place.
pub fn warning_of_commit(value: &str, place: &str) -> Option<String> {
    let waits = ["on", "true", "yes", "1", "remote_apply"].iter().any(|word| value.eq_ignore_ascii_case(word));
    (!waits).then(|| {
        format!("synchronous_commit is '{value}' {place}, so a failover may lose those commits; set it to 'on'")
    })
}

/// The warning for a slot in `synchronized_standby_slots` that no standby uses.
pub fn warning_of_slot(slot: &str) -> String {
    format!(
        "synchronized_standby_slots names '{slot}', which no standby uses, so logical replication waits; start that \
         standby, or remove the name (if the agent keeps the list, by failover_slots=off)"
    )
}

/// The advice for standbys that follow an address with this `wal_retrieve_retry_interval`.
pub fn advice_on_retry(ms: u64) -> Option<String> {
    (ms > RETRY_MS).then(|| {
        format!(
            "wal_retrieve_retry_interval is {ms} ms: with sync, commits on a restarted primary wait that long for \
             a standby to reconnect; set it to 500ms"
        )
    })
}

/// The advice for standbys that follow an address with this `wal_receiver_status_interval`, where 0 means never. A
/// receiver notices that the address has moved only when it sends something.
pub fn advice_on_status(seconds: u64) -> Option<String> {
    (seconds != 1).then(|| {
        format!(
            "wal_receiver_status_interval is {seconds} s: with sync, commits may wait for a \
             standby to notice that its connection is dead; set it to 1s"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::{node, nodes};
    use super::*;

    #[test]
    fn what_keeps_the_agent_from_changing_the_setting_is_refused() {
        for (version, options, expected) in [
            (12, "", Some("needs PostgreSQL 13")),
            (13, "-c work_mem=4MB", None),
            (15, "-c synchronous_standby_names=a", Some("start_opts")),
            (15, "--Synchronous-Standby-Names=a", Some("start_opts")),
        ] {
            let found = complaint_of_instance(Some(version), options);
            assert!(found.as_ref().map(|text| text.contains(expected.unwrap())) == expected.map(|_| true), "{found:?}");
        }
    }

    #[test]
    fn names_must_be_distinct_for_postgresql() {
        let all: Vec<_> = nodes("aAb");
        let long = "x".repeat(64);
        let refused =
            ["a", "A", "b", "*", &long, &long[1..]].map(|name| complaint_of_name(&node(name), &all).is_some());
        assert_eq!(refused, [true, true, false, true, true, false]);
    }

    #[test]
    fn standbys_should_find_a_new_primary_within_a_second() {
        assert_eq!([500, 1000, 5000].map(|ms| advice_on_retry(ms).is_some()), [false, false, true]);
        assert_eq!([0, 1, 10].map(|seconds| advice_on_status(seconds).is_some()), [true, false, true]);
    }

    #[test]
    fn commits_must_wait_for_a_standbys_disk() {
        let warned = ["on", "remote_apply", "remote_write", "local", "off"].map(|value| warning_of_commit(value, ""));
        assert_eq!(warned.map(|warning| warning.is_some()), [false, false, true, true, true]);
    }
}
