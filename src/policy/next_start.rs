//! What a node's configuration files would bring about at its next start, or once it is the primary.
//!
//! A reload passes over a mistake, and so does a server that is never reloaded. Only the node can read its files, so its
//! agent tells the others, and checks them once more before it restarts the server.

use core::net::IpAddr;

use super::settings::{NEEDED_TO_SERVE, NEEDED_TO_START, Settings, complaints};
use crate::policy::clients::listening::{self, Lack};
use crate::types::{Conninfo, NodeName, StandbyNames, excerpt};

const LISTEN_ADDRESSES: &str = "listen_addresses";
pub const PORT: &str = "port";
pub const LIBRARIES: &str = "shared_preload_libraries";
pub const LIBRARY_PATH: &str = "dynamic_library_path";
pub const SOCKET_DIRECTORIES: &str = "unix_socket_directories";

/// What is worth telling about one node's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NextStart {
    /// Why the server would not start, or could not take part in the cluster, with the cure.
    pub mistake: Option<String>,
    /// If the server ignores every reload for that mistake: the `synchronous_standby_names` that it is left with.
    pub stuck_with: Option<StandbyNames>,
    /// `listen_addresses`, unless it has `*`. Whether that will do depends on the virtual addresses.
    pub listens_on: Option<String>,
    /// The host in `primary_conninfo`, which may be empty. `None` unless the files could be examined.
    pub upstream: Option<String>,
    /// The running server's port, if it is not that of the parameter `pgport`.
    pub port: Option<u16>,
    /// The other nodes whose replication `pg_hba.conf` does not admit, going by the addresses of their names.
    pub shuts_out: Vec<NodeName>,
}

/// Why a server is not restarted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Harm {
    #[error("{node} would not start again: {why}")]
    Mistake { node: NodeName, why: String },
    #[error(
        "after a restart nobody could reach {node} as the primary{lack}: its files have listen_addresses = '{list}'"
    )]
    Unreachable { node: NodeName, lack: Lack, list: String },
}

/// The settings that are examined.
pub fn names() -> Vec<&'static str> {
    [&NEEDED_TO_START[..], &NEEDED_TO_SERVE, &[LISTEN_ADDRESSES, PORT, LIBRARIES, SOCKET_DIRECTORIES]].concat()
}

impl NextStart {
    /// Judges the configured settings. `name` is the one under which the node streams, and `ports` are that of the
    /// parameter and, if it has another, the running server's.
    pub fn of(configured: &Settings, name: &NodeName, ports: &[String]) -> Self {
        let other_port = configured.get(PORT).filter(|port| !ports.contains(port)).map(|port| {
            format!("port is {port}, where neither clients nor standbys look for it; set it to {}", ports.join(" or "))
        });
        let conninfo = configured.get("primary_conninfo").and_then(|text| text.parse::<Conninfo>().ok());
        let host = conninfo.as_ref().and_then(|it| it.get("hostaddr").or(it.get("host")));
        NextStart {
            upstream: Some(host.unwrap_or_default().to_owned()),
            mistake: complaints(configured, name).into_iter().next().or(other_port),
            listens_on: configured.get(LISTEN_ADDRESSES).filter(|list| !listening::is_everywhere(list)).cloned(),
            port: ports.get(1).and_then(|port| port.parse().ok()),
            shuts_out: Vec::new(),
            stuck_with: None,
        }
    }

    /// What a restart would make worse. `running` is the server's present `listen_addresses`.
    pub fn harm(
        &self,
        node: &NodeName,
        running: Option<&str>,
        virtual_addresses: &[IpAddr],
        binds_nonlocal: bool,
    ) -> Option<Harm> {
        if let Some(why) = &self.mistake {
            return Some(Harm::Mistake { node: node.clone(), why: why.clone() });
        }
        let list = self.listens_on.as_deref()?;
        let running = running?;
        let is_reached = |list, addresses: &[IpAddr]| listening::lack(list, addresses, binds_nonlocal).is_none();
        let reached: Vec<_> = virtual_addresses.iter().copied().filter(|it| is_reached(running, &[*it])).collect();
        let lack = listening::lack(list, &reached, binds_nonlocal)?;
        is_reached(running, &[]).then(|| Harm::Unreachable { node: node.clone(), lack, list: excerpt(list) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_is_refused_only_for_what_it_would_bring_about() {
        let (node, addresses) = ("srv2".parse().unwrap(), ["192.0.2.100".parse().unwrap()]);
        for (name, value, running, expected) in [
            ("port", "5432", "*", ""),
            ("port", "5433", "*", "srv2 would not start again: port is 5433"),
            ("hot_standby", "off", "*", "srv2 would not start again: hot_standby is 'off'"),
            ("listen_addresses", "*", "localhost", ""),
            ("listen_addresses", "0.0.0.0", "*", ""),
            ("listen_addresses", "srv2,192.0.2.100", "*", "after a restart nobody could reach srv2"),
            ("listen_addresses", "srv2,192.0.2.100", "srv2,192.0.2.100", ""),
        ] {
            let next = NextStart::of(&[(name.to_owned(), value.to_owned())].into(), &node, &["5432".to_owned()]);
            let harm = next.harm(&node, Some(running), &addresses, false).map(|it| it.to_string()).unwrap_or_default();
            assert!(harm.starts_with(expected) && harm.is_empty() == expected.is_empty(), "{name}={value}: {harm}");
        }
    }
}
