//! Writes down what `node prepare` and `create` make of fresh Debian machines, whose servers have TLS. The lab builds
//! its usual cluster from these files, also on nodes that have an earlier release or another agent. The words in
//! capitals are the lab's to replace.

use std::path::Path;
use std::{env, fs};

use super::fencing::add_device;
use super::resources::{self, Addition, FENCE_REACTION, Layout, PROPERTIES};
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::admission::{OWN_NETWORKS, Request, admit};
use crate::policy::setup::configuration::{Encryption, conninfo, setting_line, unmet};
use crate::policy::setup::speed::FOR_SPEED;
use crate::types::NodeName;

fn node() -> NodeName {
    "NODE".parse().unwrap()
}

fn settings() -> String {
    let needed: String = unmet(&Pairs::new()).iter().map(|need| setting_line(need.name, need.value)).collect();
    let upstream = Encryption::Required.added_to(&conninfo("UPSTREAM", 5432, "replicator", &node()).unwrap());
    needed + &setting_line("primary_conninfo", upstream.expose())
}

fn rules() -> String {
    let networks = [OWN_NETWORKS.to_owned()];
    admit(&[], &Request { role: "replicator", networks: &networks, host: &[], has_tls: true }).lines
}

fn properties() -> String {
    let for_speed = FOR_SPEED.map(|it| (it.name, it.value));
    PROPERTIES
        .iter()
        .chain(&for_speed)
        .chain([&FENCE_REACTION])
        .map(|(name, value)| format!("{name}={value}\n"))
        .collect()
}

fn device() -> String {
    let mut addition = Addition::default();
    add_device(&mut addition, "fence_NODE", "fence_lab", &node(), &[("pcmk_host_list", "NODE"), ("plug", "NODE")]);
    addition.xml()
}

fn database() -> String {
    let layout = Layout::Address([192, 0, 2, 100].into());
    let parameters = [vec![("PARAMETER", "VALUE".to_owned())], layout.parameters()].concat();
    resources::database("pgsql", &parameters, layout, &[]).xml()
}

#[test]
fn the_labs_cluster_is_the_one_that_the_commands_make() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/lab/created");
    for (name, text) in [
        ("postgresql.conf", settings()),
        ("pg_hba.conf", rules()),
        ("properties", properties()),
        ("device.xml", device()),
        ("database.xml", database()),
    ] {
        let path = directory.join(name);
        if env::var_os("PGBATON_REWRITE_DOCS").is_some() {
            fs::write(&path, &text).unwrap();
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), text, "{} is stale; run make docs", path.display());
    }
}
