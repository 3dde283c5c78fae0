//! Synchronous commits: the record that says on how many of which nodes every acknowledged commit is, and the value of
//! `synchronous_standby_names` in the one form that the agent writes.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::choice::SyncMethod;
use super::history::SystemId;
use super::node::NodeName;

/// A set of nodes.
pub type Nodes = BTreeSet<NodeName>;

/// The record of synchronous commits: every acknowledged commit is on at least `copies` of `nodes`. It names no
/// primary, so it stays true across a failover, and nothing has to be written during an outage.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SyncRecord {
    /// The number of copies, the primary's included.
    pub copies: usize,
    /// The nodes that may hold them.
    pub nodes: Nodes,
}

impl SyncRecord {
    /// The record of a primary that acknowledges commits by itself. It is true under any setting.
    pub fn alone(primary: &NodeName) -> Self {
        SyncRecord { copies: 1, nodes: Nodes::from([primary.clone()]) }
    }

    /// Whether it claims at least one copy, and no more than it has nodes.
    pub fn is_possible(&self) -> bool {
        (1..=self.nodes.len()).contains(&self.copies)
    }
}

impl fmt::Display for SyncRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.copies, listed(&self.nodes, ", "))
    }
}

/// What the cluster configuration says about synchronous commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recorded {
    /// Nothing.
    #[default]
    Absent,
    /// A record about the commits of this database.
    #[serde(rename = "Claim")]
    Present(SystemId, SyncRecord),
    /// A text that is damaged or in a newer format; this is an excerpt of it.
    Unreadable(String),
}

impl Recorded {
    /// The record, whichever database it is about.
    pub fn present(&self) -> Option<&SyncRecord> {
        match self {
            Recorded::Present(_, sync_record) => Some(sync_record),
            Recorded::Absent | Recorded::Unreadable(_) => None,
        }
    }

    /// The record as it binds a database. One about another database does not; in doubt it does.
    pub fn for_system(&self, own: impl FnOnce() -> Option<SystemId>) -> Recorded {
        match self {
            Recorded::Present(system, _) if own().is_some_and(|own| own != *system) => Recorded::Absent,
            Recorded::Absent | Recorded::Present(..) | Recorded::Unreadable(_) => self.clone(),
        }
    }
}

/// An administrator's preference for a node as a synchronous standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rank {
    /// Its priority under `sync_method=first`, lowest first.
    Priority(u32),
    /// It never confirms commits.
    Excluded,
}

/// Node names with a separator between them.
pub fn listed<'a>(nodes: impl IntoIterator<Item = &'a NodeName>, separator: &str) -> String {
    nodes.into_iter().map(NodeName::as_str).collect::<Vec<_>>().join(separator)
}

/// Stands in for an empty list, which PostgreSQL's grammar lacks. It is longer than any `application_name`.
const NOBODY: &str = "pgbaton: no standby counts yet and commits wait until a monitor finds one";

/// Commits wait for `count` of `names`. With fewer names than that they wait for ever.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StandbyNames {
    /// Which of the names are waited for.
    pub method: SyncMethod,
    /// How many of them; 0 for the empty setting.
    pub count: usize,
    /// The standbys, by priority.
    pub names: Vec<NodeName>,
}

impl StandbyNames {
    /// The empty setting: commits wait for nobody.
    pub const NONE: StandbyNames = StandbyNames { method: SyncMethod::Any, count: 0, names: Vec::new() };

    /// The setting that waits for `count` of `names`.
    pub fn new(method: SyncMethod, count: usize, names: Vec<NodeName>) -> Self {
        if count == 0 { Self::NONE } else { StandbyNames { method, count, names } }
    }
}

/// Every name is quoted, since it may contain `-` or `.`; none can contain a quote.
impl fmt::Display for StandbyNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let method = match self.method {
            _ if self.count == 0 => return Ok(()),
            SyncMethod::Any => "ANY",
            SyncMethod::First => "FIRST",
        };
        let names = if self.names.is_empty() { NOBODY.to_owned() } else { listed(&self.names, "\", \"") };
        write!(f, "{method} {} (\"{names}\")", self.count)
    }
}

/// Accepts only what [`fmt::Display`] writes. Anything else is somebody else's, and no promise is built on it.
impl FromStr for StandbyNames {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let setting = if text.is_empty() { Some(Self::NONE) } else { parts(text) };
        setting.filter(|setting| setting.to_string() == text).ok_or(())
    }
}

fn parts(text: &str) -> Option<StandbyNames> {
    let (method, rest) = text.split_once(' ')?;
    let (count, list) = rest.strip_suffix("\")")?.split_once(" (\"")?;
    let method = if method == "FIRST" { SyncMethod::First } else { SyncMethod::Any };
    // Even in quotes, `*` matches every receiver (`SyncRepGetStandbyPriority` in syncrep.c).
    let name = |name: &str| name.parse().ok().filter(|_| name != "*");
    let names = list.split("\", \"").filter(|name| *name != NOBODY).map(name).collect::<Option<_>>()?;
    Some(StandbyNames::new(method, count.parse().ok()?, names))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_agents_own_form_is_understood() {
        for own in ["", r#"ANY 1 ("a")"#, r#"FIRST 2 ("DB-1.example", "a")"#, &format!("ANY 1 (\"{NOBODY}\")")] {
            assert_eq!(own.parse::<StandbyNames>().unwrap().to_string(), own);
        }
        assert!(NOBODY.len() > 63);
        for other in ["a", "*", r#"ANY 1 ("*")"#, "ANY 1 (a)", r#"any 1 ("a")"#, r#"ANY 0 ("a")"#, r#"ANY 1 ("a","b")"#]
        {
            assert_eq!(other.parse::<StandbyNames>(), Err(()), "{other}");
        }
    }
}
