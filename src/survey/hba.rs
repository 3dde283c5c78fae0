//! Whether this node can use new rules for `pg_hba.conf`: what PostgreSQL says, and which connections they must admit.

use std::net::IpAddr;

use super::node::Node;
use super::requirements::aliases;
use crate::cluster::{Addresses, members};
use crate::instance::files::shared_hba::HbaFiles;
use crate::instance::files::{hba_check, settings};
use crate::instance::peer::addresses_of;
use crate::instance::server::{connect, loaded};
use crate::policy::change::hba::{Login, is_shut_out, objection};
use crate::sys::Deadline;
use crate::types::{Conninfo, NodeName, Rejoin, SharedHba};

/// Why not. The `required` nodes must be able to replicate; other running instances only if they can now.
pub fn check(
    node: &Node,
    files: &HbaFiles,
    rules: &SharedHba,
    required: &[NodeName],
    deadline: Deadline,
) -> Result<(), String> {
    hba_check::check(&node.instance, &files.path, rules, deadline)?;
    let logins = logins(node, required, deadline)?;
    if deadline.has_passed() {
        return Err("the nodes' addresses could not be looked up in time".to_owned());
    }
    objection(&files.rules(), rules, &logins).map_or(Ok(()), Err)
}

/// The other nodes whose replication the present file does not admit. Those whose names do not resolve are left out.
pub(super) fn shut_out_nodes(node: &Node, deadline: Deadline) -> Option<Vec<NodeName>> {
    let (path, _) = settings::hba_file(&node.instance, deadline)?;
    let rules = HbaFiles::read(&node.instance, &path, deadline).ok()?.rules();
    let own = node.name().ok()?;
    let others: Vec<_> = members::nodes(deadline).ok()?.into_iter().filter(|other| *other != own).collect();
    let logins = logins(node, &others, deadline).ok()?;
    let refused = logins.into_iter().filter(|login| login.is_required && is_shut_out(login, &rules, &rules));
    Some(refused.filter_map(|login| login.standby).collect())
}

fn logins(node: &Node, required: &[NodeName], deadline: Deadline) -> Result<Vec<Login>, String> {
    let settings =
        settings::read(&node.instance, &["primary_conninfo", "ssl"], deadline).map_err(|it| it.to_string())?;
    let conninfo = settings.get("primary_conninfo").and_then(|text| text.parse::<Conninfo>().ok());
    let option = |name| conninfo.as_ref()?.get(name);
    let has_ssl = settings.get("ssl").is_some_and(|value| value == "on");
    let kinds = match (option("sslmode"), option("channel_binding")) {
        (Some("require" | "verify-ca" | "verify-full"), _) | (_, Some("require")) => vec!["hostssl"],
        (mode, _) if has_ssl && mode != Some("disable") => vec!["hostssl", "hostnossl"],
        _ => vec!["hostnossl"],
    };
    let (parameters, mut logins) = (&node.parameters, vec![agent(node, has_ssl, deadline)]);
    let role = option("user").unwrap_or(&parameters.system_user);
    let streaming = |peer: &NodeName, client, is_required| {
        let who = format!("replication from {peer}");
        Login {
            who,
            standby: Some(peer.clone()),
            database: None,
            role: role.to_owned(),
            client,
            kinds: kinds.clone(),
            is_required,
        }
    };
    let Addresses { promoted, of_nodes: given } =
        members::addresses(&node.cluster, deadline).map_err(|it| it.to_string())?;
    let nodes = [promoted, members::standbys(&node.cluster, deadline).map_err(|error| error.to_string())?].concat();
    let own = node.name().ok();
    let others: Vec<_> = nodes.iter().filter(|it| Some(*it) != own.as_ref() && !required.contains(it)).collect();
    for peer in required.iter().chain(others) {
        let client = aliases(given.get(peer).map_or(peer.as_str(), |address| address.trim()), deadline);
        let is_required = required.contains(peer) && client.iter().any(|name| name.parse::<IpAddr>().is_ok());
        logins.push(streaming(peer, client.clone(), is_required));
        if is_required && parameters.rejoin() != Ok(Rejoin::None) {
            let (who, database) = (format!("pg_rewind from {peer}"), Some(parameters.pgdatabase.clone()));
            logins.push(Login { who, database, ..streaming(peer, client, false) });
        }
    }
    // A standby may stream over another network than that of its name, or from the other site.
    let session = connect::connect(&node.instance, deadline).ok();
    for (name, address) in session.iter().flat_map(|session| loaded::receiver_addresses(session, deadline)) {
        let peer = nodes.iter().find(|peer| peer.is_named(&name) && Some(*peer) != own.as_ref());
        let of_site = name.parse().ok().filter(NodeName::is_other_site);
        let is_new = !logins.iter().any(|login| login.client.contains(&address));
        logins.extend(peer.or(of_site.as_ref()).filter(|_| is_new).map(|peer| streaming(peer, vec![address], false)));
    }
    Ok(logins)
}

fn agent(node: &Node, has_ssl: bool, deadline: Deadline) -> Login {
    let (parameters, host) = (&node.parameters, &node.parameters.pghost);
    let is_local = host.starts_with(['/', '@']);
    let names = || [addresses_of(host, deadline), vec![host.clone(), "samehost".to_owned()]].concat();
    Login {
        who: "the agent".to_owned(),
        standby: None,
        database: Some(parameters.pgdatabase.clone()),
        role: parameters.pguser.clone(),
        client: if is_local { Vec::new() } else { names() },
        kinds: if is_local {
            vec!["local"]
        } else {
            has_ssl.then_some("hostssl").into_iter().chain(["hostnossl"]).collect()
        },
        is_required: is_local,
    }
}
