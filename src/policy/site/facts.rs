//! What is known about this site and the other.

use std::collections::BTreeMap;

use super::adoption::{Identity, Known, Refusal, Step};
use crate::parameters::{Endpoint, Parameters};
use crate::policy::constraints;
use crate::policy::election::records::Records;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Status;
use crate::policy::silence::Silence;
use crate::types::{Follow, Moment, NodeName, Position, Record, Role, listed};

/// The most bytes by which a node counts as level with the other site: one WAL segment of the usual size.
pub const NEAR: u64 = 16 << 20;

/// Whether a node at `ours` is on the other site's timeline, and lacks at most [`NEAR`].
pub fn is_near(ours: Position, theirs: Position) -> bool {
    ours.timeline == theirs.timeline && theirs.end.bytes_beyond(ours.end) <= NEAR
}

/// The site ticket, and its constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub name: String,
    /// It is granted, and not in standby.
    pub is_granted: bool,
    /// The id of the constraint.
    pub constraint: String,
    /// The constraint binds only the promoted role.
    pub is_for_primary: bool,
    pub loss_policy: String,
}

/// This site, according to its CIB.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site {
    /// `None` if no ticket constraint binds the clone.
    pub ticket: Option<Ticket>,
    /// The resource that has `site_address`.
    pub address: Option<String>,
}

impl Site {
    pub fn has_ticket(&self) -> bool {
        self.ticket.as_ref().is_some_and(|ticket| ticket.is_granted)
    }

    /// Whether Pacemaker may promote nobody. Without the constraint it may, and `promote` refuses.
    pub fn lacks_ticket(&self) -> bool {
        self.ticket.is_some() && !self.has_ticket()
    }

    /// Whether it is a standby site. Until the demotion is over, the standbys have their own primary to follow.
    pub fn is_standby(&self, status: &Status) -> bool {
        let mut members = status.members.iter();
        self.lacks_ticket()
            && !members.any(|it| it.role == Some(Role::Primary) || it.doing.as_deref() == Some("promoting"))
    }

    /// The standby leader: the node that holds the address of a standby site.
    pub fn leader<'a>(&self, status: &'a Status) -> Option<&'a NodeName> {
        let address = self.address.as_ref().filter(|_| self.is_standby(status))?;
        status.others.iter().filter(|(id, _)| id == address).find_map(|(_, node)| node.as_ref())
    }
}

/// The server that answers for the other site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Other {
    pub endpoint: Endpoint,
    pub server: Identity,
}

/// Picks it from the hosts of `other_site`: the one that takes writes, or else the one with the most WAL.
pub fn spokesman(answers: &[Other]) -> Option<&Other> {
    answers.iter().rev().max_by_key(|other| (other.server.role == Role::Primary, other.server.position))
}

/// Why none of these hosts can be followed, if several take writes.
pub fn several_primaries(answers: &[Other]) -> Option<String> {
    let primaries = answers.iter().filter(|other| other.server.role == Role::Primary);
    let hosts: Vec<_> = primaries.map(|other| other.endpoint.to_string()).collect();
    (hosts.len() > 1).then(|| format!("several of its hosts take writes: {}", hosts.join(", ")))
}

/// The other site's server, and what a standby site would do about it.
pub type Judged = (Other, Result<Step, Refusal>);

/// What a node of a standby site last heard from the other site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heard {
    pub at: Moment,
    /// The role of the other site's server.
    pub role: Role,
    /// The end of its WAL.
    pub theirs: Position,
    /// The end of this node's WAL, a moment later.
    pub ours: Position,
}

/// The last report of any node that the other site took writes.
pub fn last_heard(heard: &BTreeMap<NodeName, Heard>) -> Option<&Heard> {
    heard.values().filter(|heard| heard.role == Role::Primary).max_by_key(|heard| (heard.theirs, heard.at))
}

/// What an action at a standby site has found.
#[derive(Clone, Debug)]
pub struct StandbySite {
    /// The standby leader, and where its server is reached.
    pub leader: Option<(NodeName, String)>,
    pub records: Records,
    /// The other site, or why it is not known.
    pub other: Result<Judged, String>,
}

impl StandbySite {
    /// The other site's primary and its record, if it writes the adopted timeline. It is the source of every rejoin.
    pub fn followed(&self) -> Option<(&Other, &Record)> {
        let Ok((other, Ok(Step::Follow))) = &self.other else { return None };
        Some((other, self.records.record.as_ref()?))
    }

    pub fn is_led_by(&self, node: &NodeName) -> bool {
        self.leader.as_ref().is_some_and(|(leader, _)| leader == node)
    }
}

/// What a command has found.
#[derive(Clone, Debug)]
pub struct View {
    pub site: Site,
    pub other: Result<Judged, Silence>,
    pub heard: BTreeMap<NodeName, Heard>,
}

impl View {
    /// The other site's server, if it has answered.
    pub fn server(&self) -> Option<&Identity> {
        self.other.as_ref().ok().map(|(other, _)| &other.server)
    }

    /// The bytes that the standby site has not received from the primary, whichever site this is.
    pub fn behind(&self, overview: &Overview) -> Option<u64> {
        let node = self.site.leader(&overview.status).or(overview.leader().map(|primary| &primary.name))?;
        let (ours, theirs) = (overview.server(node)?, self.server()?);
        let is_comparable = ours.system == theirs.system && ours.position.timeline == theirs.position.timeline;
        match (ours.role, theirs.role) {
            (Role::Primary, Role::Standby) if is_comparable => {
                Some(ours.position.end.bytes_beyond(theirs.position.end))
            }
            (Role::Standby, Role::Primary) if is_comparable => {
                Some(theirs.position.end.bytes_beyond(ours.position.end))
            }
            _ => None,
        }
    }
}

/// Whether the last primary on record is the other site, and there is none here.
pub fn follows_other_site(overview: &Overview) -> bool {
    overview.definition.parameters().has_other_site()
        && Known::of(&overview.records).adopted().is_some()
        && overview.primaries().is_empty()
}

/// Why the parameters for two sites do not fit together, or with the names of these nodes.
pub fn complaint(parameters: &Parameters, nodes: &[NodeName]) -> Option<String> {
    let endpoints = match parameters.other_site_slot().and_then(|_| parameters.other_site()) {
        Ok(endpoints) => endpoints,
        Err(failure) => return Some(failure.to_string()),
    };
    let own = |host: &str| host == parameters.site_address || nodes.iter().any(|node| node.as_str() == host);
    Some(if endpoints.is_empty() {
        return None;
    } else if parameters.site_address.is_empty() {
        "parameter other_site is set without site_address; set that to this site's virtual IP".to_owned()
    } else if parameters.follow() != Ok(Follow::Promoted) {
        "parameter other_site needs follow=promoted; set that too".to_owned()
    } else if let Some(endpoint) = endpoints.iter().find(|it| own(&it.host) && it.port.is_none()) {
        format!("parameter other_site names {endpoint}, which is this site; give the other site's address")
    } else if nodes.iter().any(NodeName::is_other_site) {
        format!("the name other_site is reserved, and the nodes are {}; rename that node", listed(nodes, ", "))
    } else {
        return None;
    })
}

/// What is wrong without a ticket constraint.
pub const UNBOUND: &str = "no ticket constraint binds the promoted role, so both sites could take writes";

/// The command that adds the constraint.
pub fn constraint_command(resource: &str, clone: &str) -> String {
    constraints::ticket(&format!("{resource}-write"), clone)
}
