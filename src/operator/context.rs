//! What a command about a resource begins with.

use serde_json::Value;

use super::error::{Error, Exit, refused_unchanged};
use super::invocation::Invocation;
use super::output::Output;
use super::turn::user_at;
use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, members, scheduler};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::Grade;
use crate::policy::findings::gate::{self, Forbidden, Operation};
use crate::policy::findings::views::{Findings, Found};
use crate::policy::overview::definition::Definition;
use crate::policy::overview::facts::{Overview, Published, Source};
use crate::policy::overview::pacemaker::{Member, Planned};
use crate::policy::site::facts::Other;
use crate::survey::snapshot::{Snapshot, Unavailable, is_root};
use crate::survey::{findings, overview, planned_move};
use crate::sys::{Deadline, concurrently};
use crate::types::{NodeName, excerpt, listed};

/// The resource that is meant, in the CIB of one moment.
pub struct Context {
    /// The run of the command, with this resource named.
    pub invocation: Invocation,
    /// Where to write.
    pub out: Output,
    /// The CIB.
    pub snapshot: Snapshot,
    /// The resource.
    pub definition: Definition,
    /// Its attributes in the cluster.
    pub cluster: Cluster,
}

impl Context {
    /// For a command that only looks.
    pub fn to_look(invocation: &Invocation, deadline: Deadline) -> Result<Self, Error> {
        let snapshot =
            invocation.timeouts.look(deadline, |limit| Snapshot::take(invocation.options.cib.as_deref(), limit))?;
        let named = invocation.options.named_resource();
        let definition = choose(&snapshot.cib, named.as_deref()).map_err(|error| match snapshot.source {
            Source::Disk if snapshot.cib.resources().is_empty() => Unavailable::Down.into(),
            _ => error,
        })?;
        let invocation = invocation.for_resource(&definition.resource);
        let cluster = Cluster::new(&definition.resource).seen_from(snapshot.here.clone());
        Ok(Context { out: invocation.out, invocation, snapshot, definition, cluster })
    }

    /// For a command that changes the cluster.
    pub fn to_change(invocation: &Invocation) -> Result<Self, Error> {
        if invocation.options.cib.is_some() {
            return Err(Exit::Usage.because("a saved CIB is only read; leave out --cib to change the cluster"));
        }
        if !is_root() {
            return Err(Exit::Forbidden.because("only root may change the cluster; use sudo"));
        }
        let context = Self::to_look(invocation, invocation.deadline(5))?.running()?;
        if !context.snapshot.cib.root.says("have-quorum")
            || !invocation.timeouts.look(invocation.deadline(5), members::has_quorum)?
        {
            return Err(no_quorum());
        }
        Ok(context)
    }

    /// The same resource as it is now.
    pub fn again(&self) -> Result<Self, Error> {
        Self::to_look(&self.invocation, self.deadline(5))?.running()
    }

    /// Itself, unless the cluster is down.
    pub fn running(self) -> Result<Self, Error> {
        if self.snapshot.source == Source::Disk { Err(Unavailable::Down.into()) } else { Ok(self) }
    }

    /// Pacemaker's status, and what all servers say now.
    pub fn overview(&self, deadline: Deadline) -> Result<Overview, Error> {
        self.invocation.timeouts.look(deadline, |limit| overview::gather(&self.snapshot, &self.definition, limit))
    }

    /// The overview, and what the agents have published.
    pub fn everything(&self, deadline: Deadline) -> Result<(Overview, Published), Error> {
        let sooner = deadline.at_most(deadline.remaining() * 2 / 3);
        let read = || overview::gather_published(&self.snapshot, &self.definition.resource, sooner);
        let (published, overview) = concurrently(read, || self.overview(deadline));
        Ok((overview?, published))
    }

    /// Pacemaker's status, without asking any server.
    pub fn glance(&self) -> Result<Overview, Error> {
        self.look(5, |limit| overview::without_servers(&self.snapshot, &self.definition, limit))
    }

    /// The facts that `status` has.
    pub(super) fn facts(&self, deadline: Deadline) -> Result<ClusterFacts, Error> {
        self.invocation.timeouts.gather_facts(deadline, |limit| {
            findings::for_status(&self.snapshot, &self.definition, self.program(), limit)
        })
    }

    /// The facts for a command that makes another node the primary.
    pub(super) fn facts_for_move(&self, deadline: Deadline) -> Result<ClusterFacts, Error> {
        Ok(self.with_planned_move(self.facts_for_restart(deadline)?, None))
    }

    /// Those of them that matter if the primary stays where it is.
    pub(super) fn facts_for_restart(&self, deadline: Deadline) -> Result<ClusterFacts, Error> {
        self.invocation
            .timeouts
            .gather_facts(deadline, |limit| findings::for_move(&self.snapshot, &self.definition, self.program(), limit))
    }

    /// Adds what a move of the primary would destroy, also one to the `other` site. That has a time of its own, since
    /// running out of it is a refusal.
    pub(super) fn with_planned_move(&self, facts: ClusterFacts, other: Option<&Other>) -> ClusterFacts {
        ClusterFacts { planned_move: planned_move::gather(&facts, other, self.deadline(15)), ..facts }
    }

    /// Refuses a step other than a switchover that ends the running primary, if it destroys something. `node` comes next.
    pub(super) fn permit_successor(&self, node: &NodeName, other: Option<&Other>) -> Result<(), Error> {
        let facts = self.with_planned_move(self.facts(self.deadline(6))?, other);
        gate::permit(&self.judge(&facts), &facts.overview, Operation::Succeed(node)).map_err(refused_unchanged)
    }

    /// What follows from an overview and the CIB, without asking anybody.
    pub(super) fn findings(&self, overview: &Overview) -> Findings {
        self.judge(&findings::from_cib(&self.snapshot.cib, overview.clone(), self.program()))
    }

    /// Refuses an operation that one of those forbids.
    pub(super) fn permit(&self, overview: &Overview, operation: Operation<'_>) -> Result<(), Forbidden> {
        gate::permit(&self.findings(overview), overview, operation)
    }

    /// Applies every rule of the table of findings.
    pub(super) fn judge(&self, facts: &ClusterFacts) -> Findings {
        let findings = self.invocation.ignored.apply(Findings::of(facts), facts.resource(), self.out);
        for Found { row, finding, .. } in findings.all().filter(|found| found.finding.grade != Grade::Unchecked) {
            log::debug!("verdict of the rule {}, which forbids {:?}: {finding:?}", row.id, row.forbids);
        }
        findings
    }

    /// See [`Timeouts::deadline`](super::timeouts::Timeouts::deadline).
    pub fn deadline(&self, seconds: u64) -> Deadline {
        self.invocation.deadline(seconds)
    }

    /// Takes a look, which must change nothing, and usually takes at most so many seconds.
    pub fn look<T, E: Into<Error>>(&self, seconds: u64, take: impl Fn(Deadline) -> Result<T, E>) -> Result<T, Error> {
        self.invocation.timeouts.look(self.deadline(seconds), take)
    }

    /// What Pacemaker would do with this CIB.
    pub fn plan_of(&self, cib: &Cib) -> Result<Vec<Planned>, Error> {
        self.look(5, |limit| scheduler::plan(cib, &[], limit))
    }

    /// The person who changes something, as `alice@srv3`.
    pub fn who(&self) -> String {
        user_at(self.snapshot.here.as_ref())
    }

    /// How a suggested command begins: `pgbaton`, with `-r` if there are several resources.
    pub fn program(&self) -> String {
        match self.snapshot.cib.resources().len() {
            1 => "pgbaton".to_owned(),
            _ => format!("pgbaton -r {}", self.definition.resource),
        }
    }

    /// Prints a command's object with the fields that all have, if JSON is wanted.
    pub fn json(&self, command: &str, mut object: Value) {
        object["seen_from"] = self.snapshot.here.as_ref().map(ToString::to_string).into();
        object["resource"] = self.definition.resource.as_str().into();
        self.invocation.json(command, object);
    }

    /// The exit code of a command that has shown what it could: 102 if the cluster is down, else the given one.
    pub fn shown(&self, exit: Exit) -> Exit {
        if self.snapshot.source == Source::Disk { Exit::NoCluster } else { exit }
    }
}

/// The error of a command that needs quorum.
pub fn no_quorum() -> Error {
    Exit::NoQuorum.because("no quorum, so nothing was changed; pgbaton status shows who is missing")
}

/// The node that the user has named.
pub fn named<'a>(overview: &'a Overview, name: &str) -> Result<&'a Member, Error> {
    overview.status.member(name).ok_or_else(|| {
        let nodes = listed(overview.status.members.iter().map(|member| &member.name), ", ");
        Exit::NoSuchNode.because(format!("there is no node '{}'; name one of {nodes}", excerpt(name)))
    })
}

/// A resource may be named by its clone. Its name becomes part of paths and queries, so it must be a plain one.
fn choose(cib: &Cib, named: Option<&str>) -> Result<Definition, Error> {
    let all = cib.resources();
    let defined = all.iter().filter(|id| id.parse::<NodeName>().is_ok()).filter_map(|id| cib.definition(id));
    let mut meant = defined.filter(|it| named.is_none_or(|name| name == it.resource || name == it.clone));
    let is_named =
        |id: &&&str| named.is_none_or(|name| name == **id || cib.outermost(id).is_some_and(|it| it.get("id") == name));
    let odd = all.iter().filter(is_named).find(|id| id.parse::<NodeName>().is_err()).map(|id| excerpt(id));
    let all = all.join(", ");
    Err(match (meant.next(), meant.next(), named) {
        (Some(one), None, _) => return Ok(one),
        (Some(_), ..) => {
            Exit::SeveralResources.because(format!("there are several resources: {all}; name one with -r"))
        }
        (None, ..) if let Some(id) = odd => Exit::NoSuchResource.because(format!(
            "the agent runs no resource whose id has other characters than ASCII, as '{id}' has; define it under another id"
        )),
        (None, _, Some(name)) if !all.is_empty() => {
            Exit::NoSuchResource.because(format!("pgbaton has no resource '{}'; name one of {all}", excerpt(name)))
        }
        (None, ..) => Exit::NoSuchResource.because("no resource uses ocf:pgbaton:postgresql; see pgbaton-setup(7)"),
    })
}
