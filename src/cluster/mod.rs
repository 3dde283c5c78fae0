//! Pacemaker: nodes, attributes, scores, votes. It knows nothing of PostgreSQL.

pub mod attributes;
pub mod ballots;
pub mod commands;
pub mod formats;
pub mod hold;
pub mod ledger;
pub mod members;
pub mod record;
pub mod scores;
pub mod state;

pub use attributes::Entry;
pub use members::{Addresses, own_name};

use std::time::Duration;

use roxmltree::Document;

use crate::sys::{Deadline, Program, ProgramError, Running};
use crate::types::{NodeName, Unreadable};

/// What follows the resource in the names of its attributes.
const WORDS: [&str; 11] =
    ["address", "announced", "blind", "here", "hold", "lacks", "left", "oldest", "record", "reserved", "timeline"];

/// The resource as the cluster knows it.
#[derive(Clone, Debug)]
pub struct Cluster {
    resource: String,
    /// This node, where Pacemaker has told: its tools know by themselves where they run, but for a remote node or a bundle.
    own: Option<NodeName>,
}

/// Why the cluster's knowledge is not available.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A tool failed or was too slow.
    #[error("the cluster did not answer: {0}")]
    Program(#[from] ProgramError),
    /// A tool printed something unexpected.
    #[error("{0} printed something that is not understood")]
    Output(&'static str),
    /// An attribute or the record is in a format that this version cannot read.
    #[error("{what} {why}; upgrade pgbaton on this node, or remove it with: {command}")]
    Unreadable {
        /// What it is.
        what: String,
        /// Why it cannot be read.
        why: Unreadable,
        /// The command that removes it.
        command: String,
    },
    /// This node's name is unknown.
    #[error("the name of this node is not known: '{0}' cannot be one")]
    Name(String),
}

impl Cluster {
    /// The cluster's view of this resource.
    #[must_use]
    pub fn new(resource: &str) -> Self {
        Cluster { resource: resource.to_owned(), own: None }
    }

    /// The same, seen from this node.
    #[must_use]
    pub fn seen_from(self, own: Option<NodeName>) -> Self {
        Cluster { own, ..self }
    }

    /// This node's name, where Pacemaker has given it.
    #[must_use]
    pub fn given_name(&self) -> Option<&NodeName> {
        self.own.as_ref()
    }

    /// The names of this resource's attributes are `pgbaton-<resource>` and `pgbaton-<resource>-<word>`. The resource, if its own
    /// name ends with such a word, that would take this one's first for its own.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub fn namesake(&self, deadline: Deadline) -> Result<Option<String>, ClusterError> {
        let Some(other) = WORDS.iter().find_map(|word| self.resource.strip_suffix(word)?.strip_suffix('-')) else {
            return Ok(None);
        };
        let path = format!("//primitive[@provider='pgbaton'][@id='{other}']");
        let output = Program::new("cibadmin").args(["--query", "--xpath", &path]).output(bounded(deadline))?;
        Ok(output.status.success().then(|| other.to_owned()))
    }

    /// An order constraint for what comes after this resource's promotion that is symmetrical, which is the default: that is stopped first
    /// then, before a demotion, and also before a primary that crashed is recovered.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub fn reversed_order(&self, deadline: Deadline) -> Result<Option<String>, ClusterError> {
        let clone = format!("//clone[primitive/@id='{}']/@id", self.resource);
        let path = format!(
            "//rsc_order[not(@symmetrical='false')]\
             [(@first-action='promote' and @first={clone}) or resource_set[@action='promote']/resource_ref/@id={clone}]"
        );
        let output = Program::new("cibadmin").args(["--query", "--xpath", &path]).output(bounded(deadline))?;
        let document = Document::parse(&output.stdout).ok().filter(|_| output.status.success());
        let order =
            document.as_ref().and_then(|document| document.descendants().find(|node| node.has_tag_name("rsc_order")));
        Ok(order.and_then(|order| order.attribute("id")).map(str::to_owned))
    }
}

/// Waits for a tool that was started, if it was.
fn complete(begun: Result<Running, ClusterError>, deadline: Deadline) -> Result<(), ClusterError> {
    Ok(begun?.finish(bounded(deadline)).map(drop)?)
}

/// The longest that one call of a cluster tool may take: each needs about 10 ms when all is well.
fn bounded(deadline: Deadline) -> Deadline {
    deadline.at_most(Duration::from_secs(5))
}

/// Waits for one of the cluster's tools that was started, if it was.
pub fn finish(begun: Result<Running, ClusterError>, deadline: Deadline) -> Result<(), ClusterError> {
    Ok(begun?.finish(deadline).map(drop)?)
}
