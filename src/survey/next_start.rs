//! What this node's configuration files would bring about at its next start, or once it is the primary.

use std::net::IpAddr;

use super::node::Node;
use super::{hba, requirements};
use crate::cluster::address;
use crate::cluster::cib::Cib;
use crate::instance::Session;
use crate::instance::files::settings::{self, SettingsError};
use crate::instance::files::{prerequisites, validity};
use crate::instance::server::{loaded, sync};
use crate::policy::next_start::{NextStart, PORT, names};
use crate::sys::{Deadline, read_text};
use crate::types::StandbyNames;

/// Reads the files as they are now. `None` if that took too long.
pub fn examine(node: &Node, session: Option<&Session>, deadline: Deadline) -> Option<NextStart> {
    let mut found = match settings::read(&node.instance, &names(), deadline) {
        Ok(configured) => {
            let running = session.and_then(|session| session.settings(&[PORT], deadline).ok()?.remove(PORT));
            let mut ports = Vec::from_iter(node.parameters.pgport().ok().map(|port| port.to_string()));
            ports.extend(running.filter(|port| !ports.contains(port)));
            let judged = NextStart::of(&configured, &requirements::streaming_name(node, &configured).ok()?, &ports);
            let mistake = judged.mistake.or_else(|| prerequisites::lack(&node.instance, &configured, deadline));
            NextStart { mistake, ..judged }
        }
        Err(SettingsError::Read { cause, .. }) => {
            let is_stuck = settings::blocks_reloads(&node.instance, deadline);
            let stuck_with = is_stuck.then(|| standby_names(node, session, deadline));
            NextStart { mistake: Some(without_token(&cause.to_string())), stuck_with, ..NextStart::default() }
        }
        Err(error) => NextStart { mistake: Some(error.to_string()), ..NextStart::default() },
    };
    if found.mistake.is_none() {
        let of_hba = session.and_then(|session| loaded::mistake_in_hba(session, deadline));
        found.mistake = of_hba.map(|mistake| format!("pg_hba.conf, line {mistake}"));
    }
    (!deadline.has_passed()).then_some(found)
}

/// Nothing may be built on a setting that is unknown, or not the agent's.
fn standby_names(node: &Node, session: Option<&Session>, deadline: Deadline) -> StandbyNames {
    let look = sync::look(&node.instance, session, deadline);
    look.ok().and_then(|look| look.setting()).unwrap_or(StandbyNames::NONE)
}

/// After a slip with the quotes of `primary_conninfo`, the token that PostgreSQL stumbles over is the password.
fn without_token(complaint: &str) -> String {
    complaint.split(", near token").next().unwrap_or(complaint).to_owned()
}

/// Like `examine`, with the certificates and the nodes that `pg_hba.conf` shuts out.
pub fn examine_all(node: &Node, session: Option<&Session>, deadline: Deadline) -> Option<NextStart> {
    let found = examine(node, session, deadline)?;
    let shuts_out = hba::shut_out_nodes(node, deadline).unwrap_or_default();
    if deadline.has_passed() {
        return None;
    }
    let mistake =
        found.mistake.or_else(|| validity::fault_at_start(&node.instance, deadline.at_most(deadline.remaining() / 2)));
    Some(NextStart { mistake, shuts_out, ..found })
}

/// The virtual addresses that go with the primary; none if the CIB cannot be read.
pub fn virtual_addresses(node: &Node, deadline: Deadline) -> Vec<IpAddr> {
    let Ok(cib) = Cib::query(deadline) else { return Vec::new() };
    let Some(definition) = cib.definition(node.cluster.resource()) else { return Vec::new() };
    address::ips_of_primary(&cib, &definition)
}

/// Whether this machine lets a server listen on those addresses while they are elsewhere. The other nodes are taken to
/// be alike.
pub fn binds_nonlocal(addresses: &[IpAddr]) -> bool {
    let is_on = |address: &IpAddr| {
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        read_text(format!("/proc/sys/net/{family}/ip_nonlocal_bind")).is_ok_and(|value| value.trim() == "1")
    };
    addresses.iter().all(is_on)
}
