//! Pacemaker: nodes, attributes, scores and ballots. This module never talks to PostgreSQL.
//!
//! It owns the format of every text that agents exchange; `table` lists them, and [`formats`] has the rules for other
//! versions.

pub mod address;
pub mod archive;
pub mod attributes;
pub mod ballots;
pub mod booth;
pub mod cib;
pub mod connections;
pub mod controllers;
pub mod corosync;
pub mod covered;
pub mod decisions;
pub mod drain;
pub mod drills;
pub mod fencer;
pub mod formats;
pub mod heartbeats;
pub mod held;
pub mod influences;
pub mod members;
pub mod overruling;
pub mod parameter;
pub mod pause;
pub mod pgbouncer;
pub mod preference;
pub mod promotion_history;
pub mod reason_kinds;
pub mod record;
pub mod redaction;
pub mod reports;
pub mod reserved;
pub mod restore;
pub mod retry;
pub mod safety_records;
pub mod schedule;
pub mod scheduler;
pub mod scores;
pub mod site;
pub mod state;
pub mod sync_record;
pub mod table;
pub mod tally;
pub mod turn;
pub mod upgrade;
pub mod wal_retention;
pub mod zones;

pub use attributes::Entry;
pub use members::{Addresses, own_name};

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::sys::{Deadline, Program, ProgramError, Remarks, Running};
use crate::types::NodeName;
use crate::types::xml_document;

/// The resource as the cluster knows it.
#[derive(Clone, Debug)]
pub struct Cluster {
    resource: String,
    /// This node's name, if Pacemaker has passed it. The tools find it themselves, except on a remote node or in a
    /// bundle.
    own: Option<NodeName>,
    remarks: Remarks,
}

/// Why the cluster could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A tool failed or was too slow.
    #[error("the cluster did not answer: {0}")]
    Program(#[from] ProgramError),
    /// A tool printed something unexpected.
    #[error("unexpected output from {0}")]
    Output(&'static str),
    /// A tool that was given a CIB failed.
    #[error("{0} cannot read this CIB; use a node with the newest Pacemaker, or check it with crm_verify")]
    Rejected(&'static str),
    /// An attribute is in a newer format. The text names it, and the command that removes it.
    #[error("{0}")]
    Unreadable(String),
    /// This node's name is unknown.
    #[error("cannot determine this node's name: '{0}' is not a valid node name")]
    Name(String),
}

impl Cluster {
    /// The cluster's view of this resource.
    pub fn new(resource: &str) -> Self {
        Cluster { resource: resource.to_owned(), own: None, remarks: Remarks::default() }
    }

    /// The resource's name.
    pub fn resource(&self) -> &str {
        &self.resource
    }

    /// The texts that were passed over because they are malformed.
    pub fn remarks(&self) -> &Remarks {
        &self.remarks
    }

    /// The same view, with this node's name as Pacemaker has passed it.
    pub fn seen_from(self, own: Option<NodeName>) -> Self {
        Cluster { own, ..self }
    }

    /// This node's name, where Pacemaker has given it.
    pub fn given_name(&self) -> Option<&NodeName> {
        self.own.as_ref()
    }

    /// The resource whose attribute names collide with this one's, if there is one. Names are `pgbaton-<resource>` and
    /// `pgbaton-<resource>-<suffix>`, so the ballots of `pgsql-left` would be the final positions of `pgsql`.
    pub fn namesake(&self, deadline: Deadline) -> Result<Option<String>, ClusterError> {
        let Some(other) = table::namesake(&self.resource) else { return Ok(None) };
        let path = format!("//primitive[@provider='pgbaton'][@id='{other}']");
        let output = Program::new("cibadmin").args(["--query", "--xpath", &path]).output(bounded(deadline))?;
        Ok(output.status.success().then_some(other))
    }

    /// The id of a symmetrical order constraint (the default) that starts something after this resource's promotion.
    /// Pacemaker stops such a resource first: before a demotion, and also before it recovers a crashed primary.
    pub fn reversed_order(&self, deadline: Deadline) -> Result<Option<String>, ClusterError> {
        let clone = format!("//clone[primitive/@id='{}']/@id", self.resource);
        let path = format!(
            "//rsc_order[not(@symmetrical='false' or @symmetrical='0')]\
             [(@first-action='promote' and @first={clone}) or resource_set[@action='promote']/resource_ref/@id={clone}]"
        );
        let output = Program::new("cibadmin").args(["--query", "--xpath", &path]).output(bounded(deadline))?;
        let document = xml_document(&output.stdout).ok().filter(|_| output.status.success());
        let order =
            document.as_ref().and_then(|document| document.descendants().find(|node| node.has_tag_name("rsc_order")));
        Ok(order.and_then(|order| order.attribute("id")).map(str::to_owned))
    }
}

/// Like [`finish`], for no longer than one call may take.
fn complete(begun: Result<Running, ClusterError>, deadline: Deadline) -> Result<(), ClusterError> {
    finish(begun, bounded(deadline))
}

/// This node's copy of the configuration. A child of the daemon writes it after a change was confirmed.
pub const ON_DISK: &str = "/var/lib/pacemaker/cib/cib.xml";

/// The parts of the CIB at this XPath. It fails if there are none.
fn query_cib(path: &str, deadline: Deadline) -> Result<String, ProgramError> {
    Program::new("cibadmin").args(["--query", "--xpath", path]).run(bounded(deadline))
}

/// The seconds that one call of a cluster tool may take. An agent must keep time for its other steps.
static ONE_CALL: AtomicU64 = AtomicU64::new(5);

/// Raises that limit for the rest of this process, which is an administrator's command.
pub fn allow_calls_of(time: Duration) {
    ONE_CALL.fetch_max(time.as_secs() + 1, Ordering::Relaxed);
}

/// Limits one call of a cluster tool. Each normally takes about 10 ms.
fn bounded(deadline: Deadline) -> Deadline {
    deadline.at_most(Duration::from_secs(ONE_CALL.load(Ordering::Relaxed)))
}

/// Waits until the deadline for a tool that was started; passes on a failure to start it.
pub fn finish(begun: Result<Running, ClusterError>, deadline: Deadline) -> Result<(), ClusterError> {
    Ok(begun?.finish(deadline).map(drop)?)
}
