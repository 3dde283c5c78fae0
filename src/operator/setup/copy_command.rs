//! The command that makes a node's copy, as other commands advise it: whole, and with this cluster's options.

use std::fmt;
use std::path::PathBuf;

use crate::instance::prepared::filled_tls_directory;
use crate::policy::setup::configuration::authenticates_server;
use crate::sys::Owner;
use crate::types::{Conninfo, NodeName, for_shell};

const DEFAULT_PORT: u16 = 5432;
pub(super) const DEFAULT_ROLE: &str = "replicator";

/// `pgbaton node prepare --from`.
pub(super) struct CopyCommand {
    from: String,
    port: u16,
    role: String,
    /// The options that differ by node.
    own: Vec<String>,
}

impl CopyCommand {
    pub(super) fn new(from: &str, port: u16, role: Option<&str>) -> Self {
        CopyCommand { from: from.to_owned(), port, role: role.unwrap_or(DEFAULT_ROLE).to_owned(), own: Vec::new() }
    }

    /// For a cluster whose standbys have this `primary_conninfo`.
    pub(super) fn like(from: &str, port: u16, conninfo: &Conninfo) -> Self {
        CopyCommand::new(from, port, conninfo.get("user")).in_plain_text(!authenticates_server(conninfo))
    }

    pub(super) fn in_plain_text(mut self, is_needed: bool) -> Self {
        self.own.extend(is_needed.then(|| "--plain-text".to_owned()));
        self
    }

    /// For one node. Where this node has a certificate, that one needs its own, whose place only its user knows.
    pub(super) fn for_node(mut self, node: &NodeName, owner: Option<&Owner>) -> Self {
        self.own.push(format!("--name {node}"));
        if owner.is_some_and(|owner| filled_tls_directory(owner.home(), self.port).is_some()) {
            self.own.push(format!("--tls-cert {node}.crt --tls-key {node}.key --tls-ca root.crt"));
        }
        self
    }

    /// For any other node, with its certificate where the node `given_on` had its own.
    pub(super) fn with_files_like(mut self, files: &[PathBuf; 3], given_on: &NodeName) -> Self {
        for (option, file) in ["--tls-cert", "--tls-key", "--tls-ca"].iter().zip(files) {
            let file = file.to_string_lossy();
            let parts =
                file.split(given_on.as_str()).map(|part| if part.is_empty() { String::new() } else { for_shell(part) });
            self.own.push(format!("{option} {}", parts.collect::<Vec<_>>().join("\"$(uname -n)\"")));
        }
        self
    }

    /// For the first node of a second site.
    pub(super) fn with_address(mut self) -> Self {
        self.own.push("--address IP".to_owned());
        self
    }
}

impl fmt::Display for CopyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pgbaton node prepare --from {}", for_shell(&self.from))?;
        if self.port != DEFAULT_PORT {
            write!(f, " --port {}", self.port)?;
        }
        if self.role != DEFAULT_ROLE {
            write!(f, " --role {}", for_shell(&self.role))?;
        }
        self.own.iter().try_for_each(|option| write!(f, " {option}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_what_is_not_the_default() {
        let (srv1, srv2) = ("srv1".parse().unwrap(), "srv2".parse().unwrap());
        let plain = CopyCommand::new("srv1", 5432, None).for_node(&srv2, None);
        assert_eq!(plain.to_string(), "pgbaton node prepare --from srv1 --name srv2");
        for (conninfo, expected) in [
            ("user=r sslmode=require", "pgbaton node prepare --from srv1 --role r --plain-text"),
            ("sslmode=require channel_binding=require", "pgbaton node prepare --from srv1"),
            ("sslmode=verify-full", "pgbaton node prepare --from srv1"),
        ] {
            assert_eq!(CopyCommand::like("srv1", 5432, &conninfo.parse().unwrap()).to_string(), expected);
        }
        let files = ["/my keys/srv1.crt", "srv1.key", "ca.crt"].map(PathBuf::from);
        assert_eq!(
            CopyCommand::new("srv1", 5440, Some("copier")).with_files_like(&files, &srv1).to_string(),
            "pgbaton node prepare --from srv1 --port 5440 --role copier --tls-cert '/my keys/'\"$(uname -n)\".crt \
             --tls-key \"$(uname -n)\".key --tls-ca ca.crt"
        );
    }
}
