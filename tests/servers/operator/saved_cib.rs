//! A CIB that says everything indirectly means the same to the commands as to Pacemaker.

use std::process::{Command, Output};

use pgbaton::internals::cluster::cib::Cib;

use crate::support::node::run;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/indirect-cib.xml");

fn pgbaton(command: &str, file: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_pgbaton")).args([command, "--json", "--cib", file]).output().unwrap()
}

#[test]
fn attributes_have_the_values_that_crm_resource_prints() {
    let definition = Cib::parse(&std::fs::read_to_string(FILE).unwrap()).unwrap().definition("db").unwrap();
    for (pairs, option, names) in [
        (&definition.values, "--quiet", "pgport pguser rejoin follow maxlag keep_aside"),
        (&definition.meta, "--meta", "notify migration-threshold"),
    ] {
        for name in names.split(' ') {
            let told =
                Command::new("crm_resource").args(["-r", "db", option, "-g", name]).env("CIB_file", FILE).output();
            let told = String::from_utf8(told.unwrap().stdout).unwrap();
            assert_eq!(pairs.get(name).map_or("", String::as_str), told.trim(), "{name}");
        }
    }
}

/// `crm_resource` of Pacemaker 3 does not find such a set. The transition graph has what the agent would get.
#[test]
fn a_set_from_another_resource_counts_as_it_does_for_the_scheduler() {
    let definition = Cib::parse(&std::fs::read_to_string(FILE).unwrap()).unwrap().definition("db").unwrap();
    let graph = tempfile::NamedTempFile::new().unwrap();
    run(Command::new("crm_simulate")
        .args(["-x", FILE, "--node-up", "srv1", "--run", "--save-graph"])
        .arg(graph.path()));
    let graph = std::fs::read_to_string(graph.path()).unwrap();
    assert!(graph.contains(&format!(" slots=\"{}\"", definition.values["slots"])), "{graph}");
}

#[test]
fn doctor_finds_the_mistakes_and_nothing_else() {
    let text = String::from_utf8(pgbaton("doctor", FILE).stdout).unwrap();
    for words in ["no parameter 'synch'", "sync is set as a meta attribute", "no-quorum-policy is ignore"] {
        assert!(text.contains(words), "{words}: {text}");
    }
    let report: serde_json::Value = serde_json::from_str(&text).unwrap();
    for id in ["clone", "monitors", "timeouts", "thresholds", "address-order"] {
        let check = report["checks"].as_array().unwrap().iter().find(|check| check["id"] == id).unwrap();
        assert_eq!(check["findings"], serde_json::json!([]), "{id}");
    }
    assert!(String::from_utf8_lossy(&pgbaton("status", FILE).stdout).contains("no parameter 'synch'"));
}

#[test]
fn an_endless_file_is_refused() {
    let output = pgbaton("status", "/dev/zero");
    assert_eq!(output.status.code(), Some(64));
    assert!(String::from_utf8_lossy(&output.stderr).contains("more than 32 MB"), "{output:?}");
}
