//! The agent as others see it: its meta-data against the schemas of Debian's packages, Debian's ocf-tester, and the
//! two command lines that define resources. These tests install the agent, so they run in the sandbox only.
//!
//! OCF's own schema, `ra-api.rng` of version 1.1, is in no Debian package; pcs brings one of its own for 1.1.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Once;

use crate::support::agent::Call;
use crate::support::cluster::{Cluster, public_directory};
use crate::support::node::{Node, Seen, bindir, run};

/// Where Pacemaker's tools look for it.
const AGENT: &str = "/usr/lib/ocf/resource.d/pgbaton/postgresql";

/// Installs what `make install` installs.
fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let host = run(&mut Command::new("hostname"));
        assert_eq!(host.trim(), "sandbox", "these tests install the agent; run them by `make test-agent`");
        let entry = Path::new(env!("CARGO_MANIFEST_DIR")).join("ocf/postgresql");
        run(Command::new("install").args(["-D", "-m755"]).arg(entry).arg(AGENT));
        run(Command::new("install").args(["-m755", env!("CARGO_BIN_EXE_pgbaton"), "/usr/sbin/pgbaton"]));
    });
}

/// The text of a program that may fail.
fn output_of(command: &mut Command) -> (bool, String) {
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

#[test]
fn the_entry_runs_by_itself_and_by_a_shell() {
    install();
    for command in [Command::new(AGENT).arg("methods"), Command::new("sh").args([AGENT, "methods"])] {
        assert!(run(command).contains("promote"), "{command:?}");
    }
    assert_eq!(Command::new(AGENT).stderr(Stdio::null()).status().unwrap().code(), Some(3));
}

/// Those of OCF 1.0 refuse what 1.1 has added for reloading, and nothing else.
#[test]
fn the_meta_data_passes_the_schemas_of_resource_agents_and_pcs() {
    let directory = public_directory();
    let (file, whole) = (directory.path().join("meta-data.xml"), Call::new("meta-data").run().expect_code(0).stdout);
    let without = whole.replace(r#" reloadable="0""#, "").replace(r#" reloadable="1""#, "");
    let without = without.replace(r#"name="reload-agent""#, r#"name="reload""#);
    for (arguments, knows_reloading) in [
        ("--valid --path /usr/share/resource-agents", true),
        ("--relaxng /usr/share/pcs/data/ocf-1.1.rng", true),
        ("--dtdvalid /usr/share/resource-agents/ra-api-1.dtd", false),
        ("--relaxng /usr/share/resource-agents/metadata.rng", false),
        ("--relaxng /usr/share/pcs/data/ocf-1.0.rng", false),
    ] {
        fs::write(&file, if knows_reloading { &whole } else { &without }).unwrap();
        let mut xmllint = Command::new("xmllint");
        let (passes, text) = output_of(xmllint.args(["--nonet", "--noout"]).args(arguments.split(' ')).arg(&file));
        assert!(passes, "{arguments}: {text}");
    }
}

/// ocf-tester gives no node name, so the instance is the host's.
fn instance_of_this_host() -> Node {
    let host = run(&mut Command::new("hostname"));
    Cluster::new().node(host.trim())
}

fn ocf_tester(node: &Node) -> (bool, String) {
    let mut tester = Command::new("ocf-tester");
    tester.args(["-n", &node.cluster.resource, "-v"]).current_dir("/");
    for (name, value) in [("bindir", bindir()), ("pgdata", node.data.clone()), ("pghost", node.sockets.clone())] {
        tester.arg("-o").arg(format!("{name}={}", value.display()));
    }
    output_of(tester.args(["-o", "pgport=5999", AGENT]))
}

#[test]
fn ocf_tester_passes() {
    install();
    let node = instance_of_this_host();
    let (passes, text) = ocf_tester(&node);
    assert!(passes && text.contains("passed all tests"), "{text}");
    assert_eq!(node.seen(), Seen::Down);
}

fn empty_cluster(directory: &Path) -> String {
    let file = directory.join("cib.xml");
    fs::write(&file, run(Command::new("cibadmin").arg("--empty"))).unwrap();
    file.to_str().unwrap().to_owned()
}

/// The operations of the resource, in the order of the file, with what distinguishes them.
fn operations(cib: &str) -> Vec<String> {
    let text = fs::read_to_string(cib).unwrap();
    let document = roxmltree::Document::parse(&text).unwrap();
    let primitive = document.descendants().find(|node| node.has_tag_name("primitive")).expect("a primitive");
    let names = ["provider", "type"].map(|name| primitive.attribute(name).unwrap_or_default());
    assert_eq!(names, ["pgbaton", "postgresql"]);
    let operations = primitive.descendants().filter(|node| node.has_tag_name("op"));
    let words = ["name", "role", "interval"];
    let mut found: Vec<String> = operations
        .map(|op| words.iter().filter_map(|word| op.attribute(*word)).collect::<Vec<_>>().join(" "))
        .collect();
    found.sort();
    found
}

#[test]
fn pcs_accepts_the_agent_and_takes_its_operations() {
    install();
    let directory = public_directory();
    let cib = empty_cluster(directory.path());
    let create = |cib: &str, resource: &[&str]| {
        let mut pcs = Command::new("pcs");
        pcs.args(["-f", cib, "resource", "create"]).args(resource).args([
            "promotable",
            "notify=true",
            "promoted-max=1",
        ]);
        output_of(&mut pcs)
    };
    // pcs 0.12 has the agent validate the parameters.
    let node = Cluster::new().node("sandbox");
    let (pgdata, programs) = (format!("pgdata={}", node.data.display()), format!("bindir={}", bindir().display()));
    let (accepted, text) = create(&cib, &["pgsql", "ocf:pgbaton:postgresql", &pgdata, &programs]);
    assert!(accepted, "{text}");
    // pcs 0.12 has warnings for any agent.
    let (_, of_any) = create(&empty_cluster(public_directory().path()), &["other", "ocf:pacemaker:Stateful"]);
    assert!(text.lines().filter(|line| line.contains("Warning")).all(|line| of_any.contains(line)), "{text}");
    let expected = [
        "demote 0s",
        "monitor Promoted 2s",
        "monitor Unpromoted 10s",
        "notify 0s",
        "promote 0s",
        "reload-agent 0s",
        "start 0s",
        "stop 0s",
    ];
    assert_eq!(operations(&cib), expected);
}

#[test]
#[ignore = "long"]
fn pcs_refuses_a_parameter_that_the_agent_does_not_have() {
    install();
    let directory = public_directory();
    let cib = empty_cluster(directory.path());
    let mut pcs = Command::new("pcs");
    let (accepted, text) =
        output_of(pcs.args(["-f", &cib, "resource", "create", "pgsql", "ocf:pgbaton:postgresql", "no_such=1"]));
    assert!(!accepted && text.contains("no_such"), "{text}");
}

#[test]
fn crmsh_accepts_the_agent() {
    install();
    let directory = public_directory();
    let cib = empty_cluster(directory.path());
    let configure = |line: &str| {
        let mut crm = Command::new("crm");
        let (accepted, text) =
            output_of(crm.env("CIB_file", &cib).args(["-F", "configure"]).args(line.split_whitespace()));
        assert!(accepted, "{line}: {text}");
        // crmsh warns of an operation or a parameter that the meta-data lacks, and of a timeout below the one there.
        for complaint in ["pgbaton", "not advertised", "smaller than the advised", "unknown"] {
            assert!(!text.contains(complaint), "{line}: {text}");
        }
    };
    configure("property stonith-enabled=false");
    configure(
        "primitive pgsql ocf:pgbaton:postgresql params pgdata=/srv/pgsql maxlag=0 \
         op start timeout=60s interval=0s op stop timeout=60s interval=0s \
         op promote timeout=60s interval=0s op demote timeout=120s interval=0s op notify timeout=60s interval=0s \
         op reload-agent timeout=120s interval=0s \
         op monitor role=Promoted interval=2s timeout=10s op monitor role=Unpromoted interval=10s timeout=10s",
    );
    configure("clone pgsql-clone pgsql meta promotable=true notify=true promoted-max=1");
    assert_eq!(operations(&cib).len(), 8);
}

#[test]
fn a_log_collector_gets_json_if_it_asks() {
    let node = Cluster::new().node("srv1");
    let answer = node.call("start").parameter("log_format", "json").parameter("pgdata", "/no\"where").run();
    let line = answer.log.last().unwrap();
    let object: serde_json::Value = serde_json::from_str(&line[line.find('{').unwrap()..]).unwrap();
    assert_eq!([&object["resource"], &object["action"], &object["level"]], [&node.cluster.resource, "start", "ERROR"]);
    assert!(object["message"].as_str().unwrap().contains("/no\"where"), "{line}");
}
