//! What every Patroni in the lab needs.

use serde_json::{Value, json};

use super::Lab;
use crate::cluster::created::PASSWORD;
use crate::error::Result;

/// Returns its host and port.
pub(crate) fn start_etcd(lab: &Lab, node: &str) -> Result<String> {
    let place = format!("{}:2379", lab.plan.node(node)?.address);
    let urls = format!("--listen-client-urls http://{place} --advertise-client-urls http://{place}");
    lab.expect(node, &format!("setsid etcd --data-dir /tmp/etcd {urls} >/var/log/etcd.log 2>&1 &"), &[0]).map(|_| place)
}

/// A node's configuration, with `dcs` as the dynamic part.
pub(crate) fn configuration(lab: &Lab, scope: &str, node: &str, etcd: &str, dcs: &Value) -> Result<Value> {
    let address = &lab.plan.node(node)?.address;
    Ok(json!({
        "scope": scope,
        "name": node,
        "etcd3": { "host": etcd },
        "restapi": { "listen": format!("{address}:8008"), "connect_address": format!("{address}:8008") },
        // A watchdog would be the machine's.
        "watchdog": { "mode": "off" },
        "bootstrap": { "dcs": dcs },
        "postgresql": {
            "listen": "0.0.0.0:5432",
            "connect_address": format!("{address}:5432"),
            "use_unix_socket": true,
            "use_unix_socket_repl": true,
            "data_dir": lab.plan.pgdata(),
            "bin_dir": lab.plan.bindir(),
            "parameters": { "hba_file": "/etc/postgresql/pg_hba.conf", "unix_socket_directories": "/var/run/postgresql" },
            "authentication": {
                "superuser": { "username": "postgres" },
                "replication": { "username": "replicator", "password": PASSWORD },
            },
        },
    }))
}
