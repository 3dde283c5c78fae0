//! What an administrator has decided against a refusal of pgbaton's.

use super::moment::Moment;

/// An accepted loss, or a command that has ignored findings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub at: Moment,
    /// As `alice@srv3`.
    pub who: String,
    /// As `switchover --to srv2`.
    pub command: String,
    pub why: Option<String>,
    /// What was given up or ignored, a short sentence each.
    pub what: Vec<String>,
}
