//! A resource as the cluster configuration defines it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::parameters::{Parameters, TABLE};
use crate::types::{Moment, NodeName, Role, excerpt, is_true};

/// Names with their values.
pub type Pairs = BTreeMap<String, String>;

/// One resource. Sets of attributes that depend on the node or the time are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// The primitive's id.
    pub resource: String,
    /// The id of the clone around it; the primitive's own if there is none.
    pub clone: String,
    /// The parameters that are set.
    pub values: Pairs,
    /// The meta attributes, with those inherited from the clone and the defaults.
    pub meta: Pairs,
    /// Its operations.
    pub operations: Vec<Operation>,
    /// The constraints that moves, bans and switchovers have made.
    pub moves: Vec<Move>,
    /// The primitives that constraints tie to it, directly or not, such as the virtual address.
    pub dependents: Vec<String>,
    /// Those among them that must run where the primary is.
    pub followers: Vec<String>,
    /// What `pgbaton pause` has left, which may have expired.
    pub pause: Option<Pause>,
}

/// The permanent attribute with the day of a node's last drill. No decision rests on it.
pub const DRILLED: &str = "pgbaton_drilled";
/// The meta attribute that names the node of an unfinished `pgbaton restore`.
pub const RESTORED_ON: &str = "pgbaton-restore-on";

/// The meta attribute that names the node whose restore has replaced the records.
pub const ACCEPTED_ON: &str = "pgbaton-restore-accepted-on";

impl Definition {
    /// The recurring monitors that are not disabled.
    pub fn monitors(&self) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(|op| op.is_monitor())
    }

    /// Whether this primitive is the resource, or is colocated with it.
    pub fn concerns(&self, id: &str) -> bool {
        id == self.resource || self.dependents.iter().any(|dependent| dependent == id)
    }

    /// The values that are malformed, and those that never reach the agent because of their name or their place.
    pub fn complaints(&self) -> Vec<String> {
        let is_parameter = |name: &&String| TABLE.iter().any(|entry| entry.name == *name);
        let is_generic = |name: &&String| ["trace_", "OCF_", "CRM_meta_"].iter().any(|start| name.starts_with(start));
        let unknown = self.values.keys().filter(|name| !is_parameter(name) && !is_generic(name)).map(|name| {
            format!("there is no parameter '{}', so it has no effect; see ocf_pgbaton_postgresql(7)", excerpt(name))
        });
        let places = self.operations.iter().map(|op| (&op.options, "an option of an operation"));
        let misplaced = [(&self.meta, "a meta attribute")].into_iter().chain(places).flat_map(|(pairs, place)| {
            let names = pairs.keys().filter(is_parameter);
            names.map(move |name| format!("{name} is set as {place}; remove it there, and set it as a parameter"))
        });
        self.parameters().complaints().iter().map(ToString::to_string).chain(unknown).chain(misplaced).collect()
    }

    /// The parameters as the agent reads them.
    pub fn parameters(&self) -> Parameters {
        Parameters::read(|name| self.values.get(name).map(|value| value.trim()).filter(|value| !value.is_empty()))
    }
}

/// An `op` of the definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The action.
    pub name: String,
    /// The role that it is limited to.
    pub role: Option<Role>,
    /// Zero unless it recurs.
    pub interval: Duration,
    /// Its own timeout, else that of `op_defaults`; `None` for Pacemaker's default or an unknown notation.
    pub timeout: Option<Duration>,
    /// All its attributes as they are written, nested ones included.
    pub options: Pairs,
}

impl Operation {
    /// Whether it is a recurring monitor that is not disabled.
    pub fn is_monitor(&self) -> bool {
        self.name == "monitor" && !self.interval.is_zero() && self.options.get("enabled").is_none_or(|it| is_true(it))
    }
}

/// A location constraint that is meant to be temporary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// Its id.
    pub id: String,
    /// The resource that it names: the clone or the primitive.
    pub resource: String,
    /// The node.
    pub node: NodeName,
    /// Whether it keeps the resource away from the node, rather than there.
    pub is_ban: bool,
    /// Whether it concerns only the promoted role.
    pub is_for_primary: bool,
    /// Whether `pgbaton switchover` made it.
    pub is_switchover: bool,
    /// The end of its lifetime.
    pub until: Option<Moment>,
}

impl Move {
    /// Whether it has no effect any more.
    pub fn has_expired(&self, now: Moment) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}

/// A time in which Pacemaker leaves the instances alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// When it ends by itself.
    pub until: Option<Moment>,
    /// Who asked for it, and why.
    pub by: String,
}

impl Pause {
    /// Whether it is in effect.
    pub fn holds(&self, now: Moment) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.until.map_or("further notice".to_owned(), |until| format!("{} UTC", until.plain()));
        write!(f, "until {end} ({})", self.by)
    }
}
