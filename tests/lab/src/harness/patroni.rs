//! What every Patroni in the lab needs.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::Lab;
use crate::cluster::created::PASSWORD;
use crate::cluster::node_shell::replace_on;
use crate::error::{Error, Result};
use crate::{paths, run};

/// The version that the benchmark measures.
pub(crate) const CURRENT: &str = "5.0.0";

/// It uses the libraries of Debian's package, and comes before that in `PATH`.
const INSTALL: &str = r#"python3 -m zipfile -e /tmp/patroni.whl /opt/patroni
    program() {
        printf '#!/usr/bin/python3\nimport sys\nsys.path.insert(0, "/opt/patroni")\nfrom patroni.%s import %s as main\n' $2 $3
        printf 'if __name__ == "__main__":\n    sys.exit(main())\n'
    } >/usr/local/bin/$1
    program patroni __main__ main; program patronictl ctl ctl
    chmod 755 /usr/local/bin/patroni*; python3 -m compileall -q /opt/patroni
    patroni --version | grep -F "$0""#;

/// From PyPI.
pub(crate) fn install(lab: &Lab, node: &str, version: &str) -> Result<()> {
    let wheel = paths::lab().join(format!("patroni-{version}-py3-none-any.whl"));
    if !wheel.exists() {
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "download", "--no-deps", &format!("patroni=={version}"), "--dest"]).arg(paths::lab());
        run::check(&mut pip, Duration::from_secs(120))
            .map_err(|error| Error::Missing(format!("Patroni {version} needs pip and PyPI: {error}")))?;
    }
    replace_on(node, &wheel, "/tmp/patroni.whl")?;
    lab.run(node, &["bash", "-ec", INSTALL, version])?;
    lab.flush_disks();
    Ok(())
}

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
