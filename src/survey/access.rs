//! What a client would meet: closed ports, no free connection, or a default that forbids writes.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};

use super::overview::{instance, route};
use crate::instance::admission;
use crate::instance::handshake::{BRIEF, FOR_A_LOST_PACKET, is_accepted};
use crate::instance::peer::{BOTH, SQL};
use crate::instance::session_options::to_ask_as_client;
use crate::policy::clients::listening::has_wildcard_for;
use crate::policy::findings::facts::{Admission, ClusterFacts};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::silence::{Complaint, Silence};
use crate::sys::{Deadline, each_concurrently, in_time};
use crate::types::NodeName;

/// Only a try tells whether a primary with a list of addresses has bound the virtual ones: they may have been on its
/// node when it started.
pub(super) fn closed_addresses(facts: &ClusterFacts) -> Vec<IpAddr> {
    let overview = &facts.overview;
    let primary = overview.leader().map(|primary| &primary.name);
    let list = primary.and_then(|node| overview.server(node)?.listens_on.as_deref());
    let Some(list) = list else { return Vec::new() };
    // While an address moves, its old node answers.
    let is_in_place = |id: &String| overview.status.others.contains(&(id.clone(), primary.cloned()));
    if !overview.definition.followers.iter().all(is_in_place) {
        return Vec::new();
    }
    let is_closed = |address: &IpAddr| {
        let connection = TcpStream::connect_timeout(&(*address, facts.port()).into(), BRIEF);
        connection.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    };
    let mut addresses = facts.addresses_of_database();
    if addresses.is_empty() && !facts.has_other_use_for_addresses() {
        addresses.clone_from(&facts.addresses);
    }
    addresses.retain(|address| !has_wildcard_for(list, *address) && is_closed(address));
    addresses
}

/// The other nodes whose server has not answered in time, and whose kernel does not either. Those are not just busy.
pub(super) fn silent_ports(facts: &ClusterFacts, deadline: Deadline) -> Vec<NodeName> {
    let overview = &facts.overview;
    let is_late = |it: &&Member| matches!(overview.answer(&it.name), Some(Err(silence)) if silence.is_late());
    let late: Vec<_> = overview.status.members.iter().filter(is_late).filter(|it| !facts.is_here(&it.name)).collect();
    let (port, time_limit) = (facts.port(), (deadline.remaining() / 3).clamp(BRIEF, FOR_A_LOST_PACKET));
    let answers = each_concurrently(&late, |member| is_accepted(&member.address, port, time_limit));
    late.iter().zip(answers).filter(|(_, answer)| *answer == Some(false)).map(|(it, _)| it.name.clone()).collect()
}

/// Asks the primary. A WAL sender is admitted even when the clients' connections are used up.
pub(super) fn admission(overview: &Overview, deadline: Deadline) -> Result<Admission, Complaint> {
    let primary = overview.leader().filter(|it| it.holds_its_port()).ok_or("no primary runs")?;
    if let Some(Err(silence)) = overview.answer(&primary.name) {
        return Err(silence.about(&primary.name));
    }
    let host = (overview.here.as_ref() != Some(&primary.name)).then(|| primary.address.clone());
    let (source, definition, time_limit) = (overview.source, overview.definition.clone(), deadline.remaining());
    let ask = move || {
        let instance = instance(source, &definition)?;
        let route = route(&instance, host.as_deref(), deadline)?;
        route
            .ask_with(&to_ask_as_client(), &instance, &[BOTH, SQL], &admission::statements(), deadline)
            .map_err(Silence::from)
    };
    let answer = in_time(deadline, ask).unwrap_or_else(|| Err(Complaint::unanswered(time_limit).into()));
    let answer = answer.map_err(|silence| silence.about(&primary.name))?;
    admission::read(&answer).ok_or_else(|| format!("{} does not tell that to this node", primary.name).into())
}
