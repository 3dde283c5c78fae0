//! What a node tells the operator's commands about its instance.

use std::collections::BTreeMap;

use super::lsn::Timeline;
use super::order::Reply;

/// What a node tells about its instance. No election depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct About {
    /// The version of pgbaton.
    pub agent: String,
    /// The version of the running server, like `15.8`.
    pub version: Option<String>,
    /// The timeline that it writes, or last followed.
    pub timeline: Option<Timeline>,
    /// The running values of the five settings that a standby must not have lower than its primary.
    pub sizes: BTreeMap<String, String>,
    /// The settings that wait for a restart.
    pub pending: Vec<Pending>,
    /// The digest of the value of the parameter `settings` that this node has dealt with last.
    pub settings: Option<u64>,
    /// Why that value is not in effect here.
    pub refusal: Option<String>,
    /// The names in it for which something else takes precedence here, such as `ALTER SYSTEM`.
    pub overridden: Vec<String>,
    /// The id of the last order for this node, and what became of it.
    pub reply: Option<(u64, Reply)>,
}

/// A setting whose configured value takes effect at the next restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its name.
    pub name: String,
    /// The running and the configured value, for the five settings that a standby must not have lower than its primary.
    pub values: Option<(u32, u32)>,
}
