//! What every action works with, and how it returns its result.

use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use super::notes::notebook::Notebook;
use crate::cluster::Cluster;
use crate::instance::Instance;
use crate::instance::process::progress;
use crate::ocf::Request;
use crate::policy::site::facts::StandbySite;
use crate::policy::sync::default::Verdict;
use crate::survey::directory::Directory;
use crate::survey::election::Count;
use crate::survey::node::Node;
use crate::survey::peers::Peers;
use crate::survey::position::Positions;
use crate::survey::primary::Primaries;
use crate::survey::records::RecordReader;
use crate::survey::rejoin::Comparison;
use crate::survey::timeline::Timelines;
use crate::sys::{Deadline, for_terminal};
use crate::types::{ExitCode, Failure, LogFormat, NodeName};

/// What every action returns: an exit code that is not a failure, or a failure with its reason.
pub type Outcome = Result<ExitCode, Failure>;

/// The time reserved for returning a result: Pacemaker kills an action at its timeout, and the exit reason is lost.
///
/// A tenth is too little for a short action. Its last look, its log and its exit may take 500 ms together, and Pacemaker's
/// clock already runs while the program is loaded.
pub(super) fn reserve(timeout: Duration) -> Duration {
    let of_a_short_action = (timeout / 5).min(Duration::from_millis(800));
    (timeout / 10).max(of_a_short_action).clamp(Duration::from_millis(200), Duration::from_secs(3))
}

/// Writes to standard output. `println!` would panic on a closed pipe.
pub(super) fn print(text: &str) -> Outcome {
    use std::io::Write;
    let written = std::io::stdout().write_all(for_terminal(text).as_bytes());
    written.map(|()| ExitCode::Success).map_err(|e| Failure::generic(format!("cannot write to stdout: {e}")))
}

/// Everything that an action works with. Every step takes it first, as `cx`.
#[derive(Debug)]
pub(super) struct Context {
    pub request: Request,
    pub node: Node,
    pub notes: Notebook,
    /// Set once this action knows which of two sites this is.
    pub site: OnceLock<Site>,
    /// What an unset `sync` means for this server, once this action has asked.
    pub sync_default: Mutex<Option<Result<Verdict, Failure>>>,
}

/// One of two sites.
#[derive(Debug)]
pub(super) enum Site {
    /// Its nodes may be promoted.
    Active,
    Standby(Box<StandbySite>),
}

impl Context {
    /// The context of a request, with a deadline a little before Pacemaker's.
    pub fn new(request: Request) -> Self {
        let deadline = Deadline::after(request.meta.timeout.saturating_sub(reserve(request.meta.timeout)));
        let node = Node::new(&request.resource, &request.parameters, request.meta.node.clone(), deadline);
        node.remarks().iter().for_each(|remarks| remarks.pass_to(|remark| log::warn!("{remark}")));
        let notes = Notebook::new(&request.run_directory, &request.resource);
        Self { node, notes, request, site: OnceLock::new(), sync_default: Mutex::new(None) }
    }

    pub fn instance(&self) -> &Instance {
        &self.node.instance
    }

    pub fn cluster(&self) -> &Cluster {
        &self.node.cluster
    }

    pub fn deadline(&self) -> Deadline {
        self.node.deadline
    }

    pub fn has_other_site(&self) -> bool {
        self.request.in_cluster() && self.request.parameters.has_other_site()
    }

    pub fn standby_site(&self) -> Option<&StandbySite> {
        match self.site.get()? {
            Site::Standby(site) => Some(site),
            Site::Active => None,
        }
    }

    /// Whether the transition promotes this node.
    pub fn is_candidate(&self) -> bool {
        self.node.name().is_ok_and(|own| self.request.notification.promote.contains(&own))
    }

    /// Whether Pacemaker knows of no primary but this node. If there are several, the current scores decide which
    /// stays.
    pub fn is_the_only_primary(&self, own: &NodeName) -> bool {
        matches!(&self.request.notification.promoted[..], [one] if one == own)
    }

    /// Whether the running postmaster is the one that the agent has promoted, or has found to be the cluster's primary.
    pub fn runs_promoted_server(&self) -> bool {
        let promoted = self.notes.load().origin.promoted_server();
        promoted.is_some() && promoted == progress::postmaster_identity(self.instance())
    }
}

/// The surveys of this node. None reads anything until it is asked.
impl Context {
    pub fn comparison(&self) -> Comparison<'_> {
        Comparison::new(&self.node).at(self.standby_site())
    }

    pub fn count(&self) -> Count<'_> {
        Count::new(&self.node)
    }

    pub fn directory(&self) -> Directory<'_> {
        Directory::new(&self.node)
    }

    pub fn peers(&self) -> Peers<'_> {
        Peers::new(&self.node)
    }

    pub fn positions(&self) -> Positions<'_> {
        Positions::new(&self.node)
    }

    pub fn primaries(&self) -> Primaries<'_> {
        Primaries::new(&self.node).at(self.standby_site())
    }

    pub fn record_reader(&self) -> RecordReader<'_> {
        RecordReader::new(&self.node)
    }

    pub fn timelines(&self) -> Timelines<'_> {
        Timelines::new(&self.node)
    }
}

/// The failure of an action that runs out of time while waiting for `waits_for`.
pub(super) fn out_of_time(request: &Request, waits_for: &str) -> Failure {
    let ms = request.meta.timeout.as_millis();
    Failure::generic(format!(
        "not done within the action's timeout of {ms} ms: {waits_for}; raise the timeout if that is normal here"
    ))
}

/// Sets the log up for an action, or for a worker of that name.
pub(super) fn start_log(Request { resource, parameters, .. }: &Request, action: &str) {
    let fields = [("resource", resource.as_str()), ("action", action)];
    let is_json = parameters.log_format() == Ok(LogFormat::Json);
    crate::sys::start_log(&format!("pgbaton({resource})"), is_json.then_some(&fields));
}
