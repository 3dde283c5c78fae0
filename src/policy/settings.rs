//! Can an instance with these settings take part in the cluster?
//!
//! | what | must be | because otherwise |
//! |---|---|---|
//! | `primary_conninfo` | set, with this node's name as `application_name` | the primary does not recognise the standby |
//! | `recovery_target_timeline` | `latest` | it does not follow a new primary |
//! | `hot_standby` | `on` | it cannot be asked for its position |
//! | `wal_level` | `replica` or `logical` | no standby can follow it |
//! | `max_wal_senders` | at least 2 | there is no room for both a standby and a backup |
//! | the data directory | from PostgreSQL 12 or newer | there is no `standby.signal` |
//! | the clone's `notify` | not `false`, if it is promotable | no election can be held |
//! | the clone's `promoted-max` | 1 | there would not be exactly one primary |
//!
//! A setting that was not asked for is not judged. A recovery target is no complaint: every start clears it.

use std::collections::BTreeMap;
use std::path::Path;

use crate::types::{Conninfo, NodeName};

/// The settings that are asked for, by name.
pub type Settings = BTreeMap<String, String>;

/// What a start needs: without one of these the instance would not follow a new primary, would not be
/// recognised, or could not be asked.
pub const NEEDED_TO_START: [&str; 3] = ["primary_conninfo", "recovery_target_timeline", "hot_standby"];

/// What a promotion needs besides.
pub const NEEDED_TO_SERVE: [&str; 2] = ["wal_level", "max_wal_senders"];

/// The settings that end a recovery before the end of the WAL. A point-in-time restore leaves one behind, and
/// `pg_basebackup` copies it to the standbys. Even with `standby.signal`, PostgreSQL stops replaying there while it
/// keeps receiving, and a promotion discards all later WAL. So the agent clears them at every start.
pub const RECOVERY_TARGETS: [&str; 5] =
    ["recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"];

/// The options of a server that recovers to the end of the WAL.
pub fn without_targets() -> Vec<String> {
    RECOVERY_TARGETS.iter().flat_map(|name| ["-c".to_owned(), format!("{name}=")]).collect()
}

/// Whether a server's command line clears all recovery targets.
pub fn is_without_targets(arguments: &[String]) -> bool {
    RECOVERY_TARGETS.iter().all(|name| arguments.iter().any(|argument| argument.strip_prefix(name) == Some("=")))
}

/// The target that is set, if there is one, with its value. PostgreSQL allows for one only.
pub fn recovery_target(settings: &Settings) -> Option<String> {
    let set = RECOVERY_TARGETS.iter().filter_map(|name| settings.get_key_value(*name));
    let mut set = set.filter(|(_, value)| !value.is_empty());
    set.next().map(|(name, value)| format!("{name} = '{}'", shown(value)))
}

/// The oldest server that is not refused: it is the first with `standby.signal`.
pub const OLDEST_VERSION: u32 = 12;

/// The complaints, each one a line with the value and the cure. A setting that is not in the map was not
/// asked for.
pub fn complaints(settings: &Settings, node: &NodeName) -> Vec<String> {
    let get = |name: &str| settings.get(name).map(String::as_str);
    let mut complaints = Vec::new();
    if let Some(conninfo) = get("primary_conninfo") {
        complaints.extend(complaint_of_conninfo(conninfo, node));
    }
    if let Some(value) = get("recovery_target_timeline").filter(|value| *value != "latest") {
        complaints.push(format!(
            "recovery_target_timeline is '{}', so the instance would not follow a new primary; set it to 'latest'",
            shown(value)
        ));
    }
    if let Some(value) = get("hot_standby").filter(|value| *value != "on") {
        complaints.push(format!(
            "hot_standby is '{}', so a standby cannot be asked for its position; set it to 'on'",
            shown(value)
        ));
    }
    if let Some(value) = get("wal_level").filter(|value| !["replica", "logical"].contains(value)) {
        complaints.push(format!(
            "wal_level is '{}', so no standby can follow; set it to 'replica' or 'logical'",
            shown(value)
        ));
    }
    if let Some(value) = get("max_wal_senders").filter(|value| value.parse::<u32>().is_ok_and(|n| n < 2)) {
        complaints.push(format!(
            "max_wal_senders is {}; set it to the number of standbys plus some for backups, for example 10",
            shown(value)
        ));
    }
    complaints
}

fn complaint_of_conninfo(conninfo: &str, node: &NodeName) -> Option<String> {
    if conninfo.is_empty() {
        return Some(format!(
            "primary_conninfo is empty; set it to the primary's address with application_name={node}"
        ));
    }
    // The text may hold a password: it is never shown.
    let conninfo: Conninfo = match conninfo.parse() {
        Ok(conninfo) => conninfo,
        Err(error) => {
            return Some(format!(
                "primary_conninfo cannot be parsed: {error}; write it as 'host=... application_name={node}'"
            ));
        }
    };
    match conninfo.get("application_name") {
        Some(name) if node.is_named(name) => None,
        Some(name) => Some(format!(
            "application_name in primary_conninfo is '{}' and this node is '{node}'; set application_name={node}",
            shown(name)
        )),
        None => Some(format!(
            "primary_conninfo has no application_name; add application_name={node} (what pg_basebackup -R has written to \
             postgresql.auto.conf overrides postgresql.conf)"
        )),
    }
}

/// A value for a message: short, on one line.
fn shown(value: &str) -> String {
    value.chars().take(60).flat_map(char::escape_debug).collect()
}

/// Whether this `listen_addresses` has only loopback addresses. An empty value deliberately means the socket only.
pub fn is_local(addresses: &str) -> bool {
    !addresses.is_empty()
        && addresses.split(',').all(|address| ["localhost", "127.0.0.1", "::1"].contains(&address.trim()))
}

/// The complaint about a data directory of an unsupported PostgreSQL version.
pub fn complaint_of_version(data: &Path, version: &str) -> Option<String> {
    let major = version.split('.').next().and_then(|major| major.parse::<u32>().ok());
    let supported = major.is_some_and(|major| major >= OLDEST_VERSION);
    let version: String = version.chars().take(20).flat_map(char::escape_default).collect();
    (!supported)
        .then(|| format!("{} is from PostgreSQL '{version}'; upgrade it to version 13 or newer", data.display()))
}

/// What is wrong with the clone's meta attributes, as far as Pacemaker has passed them.
pub fn complaints_of_clone(promotable: bool, notify: Option<bool>, promoted_max: Option<u32>) -> Vec<String> {
    let silent = (promotable && notify == Some(false)).then(|| {
        "the clone has notify=false, and without notifications no election can be held; set the meta attribute notify=true".to_owned()
    });
    let several = promoted_max.filter(|max| *max != 1).map(|max| {
        format!(
            "the clone has promoted-max={max}, but there can be only one primary; set the meta attribute promoted-max=1"
        )
    });
    silent.into_iter().chain(several).collect()
}

/// The advice on a symmetrical order constraint that starts something after the promotion.
pub fn advice_on_order(order: &str) -> String {
    format!(
        "the order constraint {order} is symmetrical: demotion and recovery of the primary wait until the dependent \
         resources have stopped, and standbys that stream through an address among them miss the last WAL; set \
         symmetrical=false"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn node() -> NodeName {
        "srv1".parse().unwrap()
    }

    fn complaints_of(pairs: &[(&str, &str)]) -> Vec<String> {
        let settings = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        complaints(&settings, &node())
    }

    #[test]
    fn good_settings() {
        let good = [
            ("primary_conninfo", "host=10.0.0.1 application_name=srv1"),
            ("recovery_target_timeline", "latest"),
            ("hot_standby", "on"),
            ("wal_level", "logical"),
            ("max_wal_senders", "10"),
        ];
        assert_eq!(complaints_of(&good), [""; 0]);
    }

    #[test]
    fn the_application_name_is_read_as_libpq_does() {
        for good in [
            "application_name=srv1",
            "host = 10.0.0.1  application_name = 'srv1' channel_binding=require",
            "application_name=other host=x application_name=srv1",
            "password='a b\\'application_name=x' application_name=srv1",
            "postgresql://u@h/db?application_name=srv1&target_session_attrs=any",
        ] {
            assert_eq!(complaints_of(&[("primary_conninfo", good)]), [""; 0], "{good}");
        }
        for bad in ["", "host=x", "application_name=srv10", "application_name=Srv1", "application_name='srv1"] {
            assert_eq!(complaints_of(&[("primary_conninfo", bad)]).len(), 1, "{bad}");
        }
    }

    #[test]
    fn a_long_name_may_be_as_postgresql_cuts_it() {
        let node: NodeName = "x".repeat(70).parse().unwrap();
        for (length, good) in [(70, true), (63, true), (62, false), (64, false)] {
            let conninfo = format!("application_name={}", "x".repeat(length));
            let settings = [("primary_conninfo".to_owned(), conninfo)].into();
            assert_eq!(complaints(&settings, &node).is_empty(), good, "{length}");
        }
    }

    #[test]
    fn a_password_is_never_shown() {
        let text = complaints_of(&[("primary_conninfo", "password=secret host=x")]).join(" ");
        assert!(!text.contains("secret"), "{text}");
    }

    #[test]
    fn each_wrong_setting_is_named_with_its_value() {
        for (name, value) in [
            ("recovery_target_timeline", "current"),
            ("hot_standby", "off"),
            ("wal_level", "minimal"),
            ("max_wal_senders", "0"),
        ] {
            let text = complaints_of(&[(name, value)]).join(" ");
            assert!(text.contains(name) && text.contains(value) && text.contains("set it"), "{text}");
        }
    }

    #[test]
    fn a_recovery_target_is_known_by_its_value_and_its_absence_by_the_command_line() {
        assert!(is_without_targets(&without_targets()));
        assert!(!is_without_targets(&without_targets()[2..]));
        assert!(!is_without_targets(&["-c".to_owned(), "recovery_target_timeline=2".to_owned()]));
        let target = |pairs: [(&str, &str); 3]| {
            recovery_target(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
        };
        let [none, timeline] = [("recovery_target_lsn", ""), ("recovery_target_timeline", "latest")];
        assert_eq!(target([none, timeline, ("recovery_target_xid", "")]), None);
        let set = target([none, timeline, ("recovery_target_xid", "3")]);
        assert_eq!(set.as_deref(), Some("recovery_target_xid = '3'"));
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn hostile_connection_strings_never_panic(text in "\\PC*|[=' \\\\a-z?&:/]*") {
            let _ = complaints_of(&[("primary_conninfo", &text)]);
        }
    }

    #[test]
    fn a_clone_needs_notifications_and_one_primary() {
        let rows = [
            (true, Some(true), Some(1), 0),
            (true, None, None, 0),
            (false, Some(false), None, 0),
            (true, Some(false), Some(1), 1),
            (true, Some(false), Some(2), 2),
        ];
        for (promotable, notify, max, complaints) in rows {
            assert_eq!(complaints_of_clone(promotable, notify, max).len(), complaints, "{notify:?} {max:?}");
        }
    }

    #[test]
    fn versions_and_addresses() {
        for (version, is_supported) in [("12", true), ("18", true), ("11", false), ("9.6", false), ("", false)] {
            assert_eq!(complaint_of_version(Path::new("/data"), version).is_none(), is_supported, "{version}");
        }
        for (addresses, local) in
            [("localhost", true), ("127.0.0.1, ::1", true), ("localhost,db1", false), ("*", false), ("", false)]
        {
            assert_eq!(is_local(addresses), local, "{addresses}");
        }
    }
}
