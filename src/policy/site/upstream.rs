//! What does `primary_conninfo` name at a standby site?
//!
//! | the node | `host` | `application_name` |
//! |---|---|---|
//! | the standby leader | the other site; nowhere if that is refused | `other_site`, which no commit waits for |
//! | any other | the standby leader | its own |
//! | was streaming from the other site, and starts or votes | nowhere | its own |
//!
//! The others name the standby leader's node, because a connection to an address that has moved hangs until it times out.

use crate::parameters::{Endpoint, Parameters};
use crate::policy::standby::follow::wanted;
use crate::types::{Conninfo, NodeName};

/// A socket directory that never exists. An empty `primary_conninfo` would lose the credentials.
pub const NOWHERE: &str = "/nonexistent";

/// Whether this is the connection string of a standby leader, or of a rejoin from the other site.
pub fn is_for_other_site(present: &Conninfo) -> bool {
    present.get("application_name") == Some(NodeName::OTHER_SITE)
}

/// The connection string for a server of the other site. That may be in recovery.
pub fn to_other_site(present: &Conninfo, endpoint: &Endpoint, parameters: &Parameters) -> Conninfo {
    let conninfo = to_host(present, &endpoint.host, &NodeName::other_site(), parameters);
    endpoint.port.map(|port| conninfo.with("port", &port.to_string())).unwrap_or(conninfo)
}

/// The connection string for a host with this site's port.
pub fn to_host(present: &Conninfo, host: &str, name: &NodeName, parameters: &Parameters) -> Conninfo {
    let local = with_local_port(present, parameters);
    wanted(&local, host).unwrap_or(local).with("application_name", name.as_str()).without(&["target_session_attrs"])
}

/// The connection string without the port that `other_site` has put there.
pub fn with_local_port(present: &Conninfo, parameters: &Parameters) -> Conninfo {
    let host = present.get("host").unwrap_or(NOWHERE);
    let has_ours = |endpoint: &Endpoint| endpoint.host == host && endpoint.port.is_none();
    let is_theirs = parameters.has_other_site()
        && is_for_other_site(present)
        && host != NOWHERE
        && !parameters.other_site().unwrap_or_default().iter().any(has_ours);
    match parameters.pgport() {
        Ok(port) if is_theirs => present.with("port", &port.to_string()),
        _ => present.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_sites_port_and_name_do_not_stay() {
        for (other_site, port) in [("far", "5432"), ("far:6000", "6000")] {
            let parameters = Parameters::read(|name| (name == "other_site").then_some(other_site));
            let endpoint = &parameters.other_site().unwrap()[0];
            let home: Conninfo = "host=b2 port=5432 user=r application_name=b1".parse().unwrap();
            let away = to_other_site(&home, endpoint, &parameters);
            assert_eq!(away.expose(), format!("host=far port={port} user=r application_name=other_site"));
            assert_eq!(to_other_site(&away, endpoint, &parameters), away);
            assert_eq!(to_host(&away, "b2", &"b1".parse().unwrap(), &parameters), home);
        }
    }
}
