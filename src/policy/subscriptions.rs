//! Is what a subscription receives as safe as the server's synchronous commits?
//!
//! A subscription has a `synchronous_commit` of its own. Unless that waits for a standby, the publisher is told that rows
//! have arrived which a failover may still lose, and it never sends them again.
//!
//! | the subscription's value | verdict |
//! |---|---|
//! | waits for a standby's disk | safe |
//! | `off`, which is the default, and the agent's role may alter it | raise it to `on` |
//! | any other, which somebody chose; or `off`, and the role may not | warn |

use crate::policy::sync::checks::warning_of_commit;

/// What `CREATE SUBSCRIPTION` stores without the option. With it, the catalog has the value as it was spelled.
pub(crate) const DEFAULT: &str = "off";

/// A subscription, in whichever database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Subscription {
    pub(crate) name: String,
    pub(crate) database: String,
    /// Its `synchronous_commit`.
    pub(crate) commit: String,
    /// Whether the agent's role has the rights of its owner.
    pub(crate) may_alter: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Safe,
    Raise,
    Warn,
}

impl Subscription {
    pub(crate) fn verdict(&self) -> Verdict {
        if warning_of_commit(&self.commit, "").is_none() {
            Verdict::Safe
        } else if self.commit == DEFAULT && self.may_alter {
            Verdict::Raise
        } else {
            Verdict::Warn
        }
    }

    /// Whose value it is, for a warning.
    pub(crate) fn place(&self) -> String {
        format!("for subscription {} in database {}", self.name.escape_debug(), self.database.escape_debug())
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Raise, Safe, Warn};
    use super::*;

    #[test]
    fn only_the_default_is_raised() {
        let verdicts = |may_alter| {
            ["off", "on", "remote_apply", "local", "remote_write", "false"].map(|commit| {
                Subscription { name: "s".into(), database: "d".into(), commit: commit.into(), may_alter }.verdict()
            })
        };
        assert_eq!(verdicts(true), [Raise, Safe, Safe, Warn, Warn, Warn]);
        assert_eq!(verdicts(false), [Warn, Safe, Safe, Warn, Warn, Warn]);
    }
}
