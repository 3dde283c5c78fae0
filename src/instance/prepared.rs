//! What `node prepare` leaves in the system user's home, where it outlasts the data directory.
//!
//! The rpm packages keep the configuration in that directory, so a node that has lost it has no `primary_conninfo`.

use std::path::{Path, PathBuf};

use super::Instance;
use super::server::login::read_private;
use crate::policy::login::roles_for_all_hosts;
use crate::policy::setup::configuration::{Encryption, SELF_SIGNED, TLS_FILES};
use crate::types::Conninfo;

const DEFAULT_PORT: u16 = 5432;

/// The directory for the [`TLS_FILES`] of the instance with this port.
pub fn tls_directory(home: &Path, port: u16) -> PathBuf {
    home.join(if port == DEFAULT_PORT { "pgbaton-tls".to_owned() } else { format!("pgbaton-tls-{port}") })
}

/// Like `tls_directory`, if it has them.
pub fn filled_tls_directory(home: &Path, port: u16) -> Option<String> {
    let directory = tls_directory(home, port);
    TLS_FILES.iter().all(|name| directory.join(name).exists()).then(|| directory.display().to_string())
}

/// Where a node has the certificate and the key that it has made for itself.
pub fn self_signed_files(home: &Path, port: u16) -> [PathBuf; 2] {
    SELF_SIGNED.map(|name| tls_directory(home, port).join(name))
}

/// The logins to try without a `primary_conninfo`: the system user, and then the roles of the password file.
pub(super) fn logins(instance: &Instance, empty: &Conninfo) -> Vec<Conninfo> {
    let port = instance.parameters.pgport().unwrap_or(DEFAULT_PORT);
    let (mut roles, mut directory) = (vec![instance.parameters.system_user.clone()], None);
    let mut encryption = Encryption::Optional;
    if let Ok(owner) = instance.owner() {
        roles.extend(roles_for_all_hosts(&read_private(&owner.home().join(".pgpass")).unwrap_or_default(), port));
        directory = filled_tls_directory(owner.home(), port);
        if self_signed_files(owner.home(), port).iter().all(|file| file.exists()) {
            encryption = Encryption::Required;
        }
    }
    let ways = Encryption::candidates(directory.as_deref(), encryption);
    let login =
        |role: &String, way: &Encryption| way.added_to(&empty.with("user", role).with("port", &port.to_string()));
    roles.iter().flat_map(|role| ways.iter().map(move |way| login(role, way))).collect()
}
