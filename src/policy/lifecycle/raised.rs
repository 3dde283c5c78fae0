//! Which settings must be raised above their configured values for a standby to start?
//!
//! Five settings size the memory in which a standby tracks the primary's transactions. The primary writes changes of
//! them to the WAL, and a standby stores them in its control file. PostgreSQL (`CheckRequiredParameterValues`) stops if
//! the standby's own values are lower:
//!
//! | the server | it |
//! |---|---|
//! | starts | exits |
//! | replays, version 12 and 13 | exits |
//! | replays, later versions | pauses its replay, and exits when that is resumed or when it is promoted |
//!
//! So a value raised on the primary alone would leave no node able to take over. With the primary's values on its
//! command line, a standby starts, follows and can be promoted.

use std::fmt;

use crate::policy::settings::Settings;
use crate::types::given_settings;

/// The settings that must be at least as high as on the primary.
pub const SIZES: [&str; 5] = [
    "max_connections",
    "max_worker_processes",
    "max_wal_senders",
    "max_prepared_transactions",
    "max_locks_per_transaction",
];

/// A setting that is lower than the primary's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lower {
    name: &'static str,
    own: u32,
    primary: u32,
}

impl fmt::Display for Lower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {} here and was {} on the primary", self.name, self.own, self.primary)
    }
}

/// The settings that are lower than the primary's. Unknown values are skipped.
pub fn lower(own: &Settings, primary: &Settings) -> Vec<Lower> {
    let value = |settings: &Settings, name: &str| settings.get(name)?.parse().ok();
    let both = |name| Some(Lower { name, own: value(own, name)?, primary: value(primary, name)? });
    SIZES.into_iter().filter_map(both).filter(|both| both.own < both.primary).collect()
}

/// Lists the settings for a message.
pub fn in_words(lower: &[Lower]) -> String {
    lower.iter().map(Lower::to_string).collect::<Vec<_>>().join(", ")
}

/// The command-line options that raise these settings to the primary's values.
pub fn options(lower: &[Lower]) -> Vec<String> {
    lower.iter().flat_map(|lower| ["-c".to_owned(), format!("{}={}", lower.name, lower.primary)]).collect()
}

/// The `configured` settings, overridden by a command line. The last value of a setting wins.
pub fn as_given(configured: Settings, arguments: &[String]) -> Settings {
    let given = given_settings(arguments).into_iter().filter(|(name, _)| SIZES.contains(&name.as_str()));
    configured.into_iter().chain(given).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_what_is_lower_is_raised() {
        let primary = settings(&[("max_connections", "100"), ("max_wal_senders", "10")]);
        for (own, expected) in [
            (settings(&[("max_connections", "100"), ("max_wal_senders", "10")]), vec![]),
            (settings(&[("max_connections", "200"), ("max_wal_senders", "9")]), vec!["-c", "max_wal_senders=10"]),
            (settings(&[("max_connections", "99")]), vec!["-c", "max_connections=100"]),
            (settings(&[("max_worker_processes", "1"), ("max_connections", "?")]), vec![]),
        ] {
            assert_eq!(options(&lower(&own, &primary)), expected, "{own:?}");
        }
    }

    #[test]
    fn each_is_named_with_both_values() {
        let lower = lower(&settings(&[("max_connections", "20")]), &settings(&[("max_connections", "30")]));
        assert_eq!(in_words(&lower), "max_connections is 20 here and was 30 on the primary");
    }

    #[test]
    fn what_the_command_line_says_counts() {
        let configured = settings(&[("max_connections", "20"), ("max_wal_senders", "10")]);
        let arguments = ["-c", "max_connections=30", "-c", "port=1"].map(str::to_owned);
        let expected = settings(&[("max_connections", "30"), ("max_wal_senders", "10")]);
        assert_eq!(as_given(configured, &arguments), expected);
    }
}
