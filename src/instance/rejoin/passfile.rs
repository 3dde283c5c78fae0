//! The password that only the WAL receiver finds.
//!
//! The WAL receiver looks for a line with the database `replication` in the password file (`libpqrcv_connect`), as
//! `pg_basebackup` does. An SQL connection to the same server looks for another database and finds nothing, although
//! the role's password is the same.

use std::path::Path;

use crate::instance::server::login::read_private;
use crate::policy::login::passfile::{Wanted, password};
use crate::types::Conninfo;

/// The database name in the password file's lines for replication.
pub(in crate::instance) const REPLICATION: &str = "replication";

/// The replication password for a connection to `database`; `user` applies if `conninfo` names none. `None` also if
/// libpq finds a password by itself.
pub(in crate::instance) fn for_replication_only(
    conninfo: &Conninfo,
    database: &str,
    user: &str,
    home: &Path,
) -> Option<String> {
    let file = conninfo.get("passfile").map_or_else(|| home.join(".pgpass"), Into::into);
    let text = read_private(&file).ok()?;
    let list = |key: &str| conninfo.get(key).filter(|value| !value.is_empty()).map(|value| value.split(','));
    let mut ports = list("port").into_iter().flatten().map(|port| port.parse().unwrap_or(5432));
    let (first, user) = (ports.next().unwrap_or(5432), conninfo.get("user").unwrap_or(user));
    let ports = std::iter::once(first).chain(ports.chain(std::iter::repeat(first)));
    let hosts = list("host").or_else(|| list("hostaddr"))?;
    let find = |host, port, database| password(&text, &Wanted { host, port, database, user });
    hosts.zip(ports).find_map(|(host, port)| match find(host, port, database) {
        Some(_) => None,
        None => find(host, port, REPLICATION),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_line_for_replication_counts_where_there_is_none_for_the_database() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("secrets");
        let conninfo = format!("host=a,b port=5433 user=replicator passfile={}", file.display());
        for (text, expected) in [
            ("b:5433:replication:replicator:secret", Some("secret")),
            ("*:*:replication:*:secret", Some("secret")),
            ("*:*:*:replicator:secret", None),
            ("b:5433:replication:replicator:secret\n*:*:postgres:replicator:other", None),
            ("b:5432:replication:replicator:secret", None),
            ("", None),
        ] {
            fs::write(&file, text).unwrap();
            fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
            let found = for_replication_only(&conninfo.parse().unwrap(), "postgres", "postgres", home.path());
            assert_eq!(found.as_deref(), expected, "{text}");
        }
        fs::rename(&file, home.path().join(".pgpass")).unwrap();
        fs::write(home.path().join(".pgpass"), "a:5432:replication:postgres:secret").unwrap();
        let found = for_replication_only(&"host=a".parse().unwrap(), "postgres", "postgres", home.path());
        assert_eq!(found.as_deref(), Some("secret"));
    }
}
