//! What works on this node but is risky. `validate-all` and `doctor` both ask here.

use std::path::Path;

use super::fact::{Fact, Unknown};
use super::node::Node;
use super::sync;
use crate::instance::files::{promise, settings};
use crate::instance::process::processes;
use crate::instance::server::connect;
use crate::instance::{Session, SqlError};
use crate::policy::login::hba::lets_itself_in;
use crate::policy::settings::is_local;
use crate::policy::sync::memory::Warning;
use crate::types::{Conninfo, Follow, NodeName};

/// A line with the cause and the cure; `None` if all is well.
pub(crate) type Advice = Fact<Option<String>>;

/// What keeps the agent from logging in to the running server.
pub(crate) fn on_login(node: &Node) -> Advice {
    if !processes::is_running(&node.instance) {
        return Err(unknown("the server does not run"));
    }
    match connect::connect(&node.instance, node.deadline) {
        Err(SqlError::Refused(why)) => Ok(Some(format!("the server is alive and refuses the agent: {why}"))),
        Err(error @ SqlError::Stranger(_)) => Ok(Some(error.to_string())),
        Err(error) => Err(unknown(error)),
        Ok(_) => Ok(None),
    }
}

/// What weakens synchronous commits.
pub(crate) fn on_commits(node: &Node, session: &Session) -> Advice {
    Ok(sync::warning(node, session, &Warning::default(), node.deadline)?.text)
}

/// Warns of a `pg_hba.conf` that lets the node stream from itself.
pub(crate) fn on_hba(node: &Node) -> Advice {
    let file = settings::hba_file(&node.instance, node.deadline);
    let (path, text) = file.ok_or_else(|| unknown("pg_hba.conf cannot be read"))?;
    Ok(lets_itself_in(&text).map(|line| {
        format!(
            "line {line} of {} admits the replication role, and no earlier line rejects this node itself, which would \
             stream from its own server while the address is still here; put 'host replication ROLE samehost reject' \
             with its role before it",
            path.display()
        )
    }))
}

/// The server runs without these programs, but a node cannot rejoin. Some distributions package them separately.
pub(crate) fn on_programs(node: &Node) -> Option<String> {
    let missing = ["pg_waldump", "pg_rewind", "pg_basebackup"].map(|name| node.instance.program(name));
    let missing = missing.iter().find(|path| !path.is_file())?.display();
    Some(format!(
        "{missing} is missing, so a node cannot rejoin automatically; install the package that contains it \
         (postgresql-contrib)"
    ))
}

/// Warns of a fixed upstream among the `nodes`: `pg_basebackup -R` writes the node that it copied from.
pub(crate) fn on_upstream(node: &Node, nodes: &dyn Fn() -> Vec<NodeName>) -> Advice {
    if node.parameters.follow() != Ok(Follow::Conninfo) {
        return Ok(None);
    }
    Ok(conninfo(node)?.get("host").filter(|host| nodes().iter().any(|node| node.is_named(host))).map(|host| {
        format!(
            "primary_conninfo points only at {host}, even when another node is the primary; use the virtual address, \
             list all nodes, or set follow=promoted; pg_basebackup -R writes it to postgresql.auto.conf, which \
             overrides postgresql.conf"
        )
    }))
}

/// `primary_conninfo` as the files have it.
pub(crate) fn conninfo(node: &Node) -> Fact<Conninfo> {
    setting(node, "primary_conninfo")?.parse().map_err(unknown)
}

/// Warns of local-only listening, which goes unnoticed on a standby because it only connects to others.
pub(crate) fn on_listening(node: &Node) -> Advice {
    let addresses = setting(node, "listen_addresses")?;
    Ok(is_local(&addresses).then(|| {
        format!(
            "listen_addresses is '{addresses}': as the primary this node would be unreachable for standbys and remote \
             clients; set it to '*'"
        )
    }))
}

/// Warns of a data directory beside which nothing can be written.
pub(crate) fn on_parent(node: &Node) -> Advice {
    let may = promise::may_write_beside(&node.instance, node.deadline).map_err(unknown)?;
    let owner = node.instance.configured_owner().map_err(unknown)?;
    let parent = node.instance.data_directory().parent().unwrap_or(Path::new("/")).display();
    Ok((!may).then(|| {
        format!(
            "{0} may not write in {parent}, beside the data directory: a promotion cannot record its timeline there, \
             and nothing can be kept aside, rewound, cloned or fetched from another node; move the data directory \
             into a directory owned by {0}",
            owner.name()
        )
    }))
}

fn setting(node: &Node, name: &'static str) -> Fact<String> {
    let mut found = settings::read(&node.instance, &[name], node.deadline).map_err(unknown)?;
    Ok(found.remove(name).unwrap_or_default())
}

fn unknown(why: impl ToString) -> Unknown {
    Unknown(why.to_string())
}
