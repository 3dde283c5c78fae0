//! What an administrator has decided against a refusal of pgbaton's.

use super::moment::Moment;

/// An accepted loss, or a command that has ignored findings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) at: Moment,
    /// As `alice@srv3`.
    pub(crate) who: String,
    /// As `switchover --to srv2`.
    pub(crate) command: String,
    pub(crate) why: Option<String>,
    /// What was given up or ignored, a short sentence each.
    pub(crate) what: Vec<String>,
}
