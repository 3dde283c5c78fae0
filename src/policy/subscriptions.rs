//! Is what a subscription receives as safe as the server's synchronous commits?
//!
//! A subscription has a `synchronous_commit` of its own. Unless that waits for a standby, the publisher is told that rows
//! have arrived which a failover may still lose, and it never sends them again.
//!
//! | the subscription's value | verdict |
//! |---|---|
//! | waits for a standby's disk | safe |
//! | another than `off`, which is the default: somebody chose it | warn |
//! | `off`, and the agent's role may not alter it | warn |
//! | `off`, and commits may wait for a subscriber: if that waits for this server in turn, all commits would hang | warn |
//! | `off` | raise it to `on` |

use crate::policy::sync::checks::warning_of_commit;

/// What `CREATE SUBSCRIPTION` stores without the option. With it, the catalog has the value as it was spelled.
pub const DEFAULT: &str = "off";

/// The cure for a subscription that has lost rows which were confirmed to its publisher.
pub const RENEWAL: &str = "drop it, empty its tables, and create it anew";

/// A subscription, in whichever database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub name: String,
    pub database: String,
    /// Its `synchronous_commit`.
    pub commit: String,
    /// Whether the agent's role has the rights of its owner.
    pub may_alter: bool,
    /// The server's commits are known to wait for physical standbys only.
    pub waits_for_standbys: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Safe,
    Raise,
    Warn,
}

impl Subscription {
    pub fn verdict(&self) -> Verdict {
        if warning_of_commit(&self.commit, "").is_none() {
            Verdict::Safe
        } else if self.commit == DEFAULT && self.may_alter && self.waits_for_standbys {
            Verdict::Raise
        } else {
            Verdict::Warn
        }
    }

    /// Whose value it is, for a warning.
    pub fn place(&self) -> String {
        format!("for subscription {} in database {}", self.name.escape_debug(), self.database.escape_debug())
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Raise, Safe, Warn};
    use super::*;

    #[test]
    fn only_the_default_is_raised() {
        let verdicts = |may_alter, waits_for_standbys| {
            ["off", "on", "remote_apply", "local", "remote_write", "false"].map(|commit| {
                let (name, database) = ("s".into(), "d".into());
                Subscription { name, database, commit: commit.into(), may_alter, waits_for_standbys }.verdict()
            })
        };
        assert_eq!(verdicts(true, true), [Raise, Safe, Safe, Warn, Warn, Warn]);
        assert_eq!([verdicts(false, true), verdicts(true, false)], [[Warn, Safe, Safe, Warn, Warn, Warn]; 2]);
    }
}
