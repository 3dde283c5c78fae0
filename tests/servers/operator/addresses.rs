//! `doctor` and `convert` agree on what an address is: of each agent, alone, in a group and from a template.

use std::fs;
use std::process::Command;

use serde_json::Value;

const AGENTS: [(&str, &str, &str); 7] = [
    ("IPaddr", "ip", "192.0.2.100"),
    ("IPaddr2", "ip", "192.0.2.100"),
    ("IPv6addr", "ipv6addr", "2001:db8::100"),
    ("awsvip", "secondary_private_ip", "192.0.2.100"),
    ("aws-vpc-move-ip", "ip", "192.0.2.100"),
    ("gcp-vpc-move-vip", "alias_ip", "192.0.2.100/32"),
    ("azure-lb", "port", "61000"),
];

const OURS: &str = r#"provider="pgbaton" type="postgresql""#;
const PAF: &str = r#"provider="heartbeat" type="pgsqlms""#;
const MANDATORY_STOP: &str =
    r#"<rsc_order id="down" first="db-clone" first-action="demote" then="address" then-action="stop"/>"#;

fn resource(tag: &str, id: &str, (agent, name, value): (&str, &str, &str)) -> String {
    format!(
        r#"<{tag} id="{id}" class="ocf" provider="heartbeat" type="{agent}"><instance_attributes id="{id}-values">
        <nvpair id="{id}-value" name="{name}" value="{value}"/></instance_attributes></{tag}>"#
    )
}

fn with_interface(agent: (&str, &str, &str)) -> String {
    let members = resource("primitive", "cloud", agent) + &resource("primitive", "vip", AGENTS[1]);
    format!(r#"<group id="address">{members}</group>"#)
}

/// The ways to define the resource `address`.
fn shapes(agent: (&str, &str, &str)) -> [String; 3] {
    let from_template = resource("template", "model", agent) + r#"<primitive id="address" template="model"/>"#;
    [resource("primitive", "address", agent), with_interface(agent), from_template]
}

fn answer(command: &str, database: &str, address: &str, orders: &str) -> Value {
    let cib = format!(
        r#"<cib validate-with="pacemaker-3.0" epoch="1" num_updates="0" admin_epoch="0"><configuration>
        <crm_config/><nodes><node id="1" uname="srv1"/></nodes><resources>
        <clone id="db-clone"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>
        <primitive id="db" class="ocf" {database}/></clone>{address}</resources><constraints>
        <rsc_colocation id="with" rsc="address" with-rsc="db-clone" with-rsc-role="Master" score="INFINITY"/>
        {orders}</constraints></configuration><status/></cib>"#
    );
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, cib).unwrap();
    let output =
        Command::new(env!("CARGO_BIN_EXE_pgbaton")).args([command, "--json", "--cib"]).arg(file.path()).output();
    let output = output.unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// What one check finds, as text.
fn findings(id: &str, address: &str) -> String {
    let report = answer("doctor", OURS, address, "");
    let checks = report["checks"].as_array().unwrap_or_else(|| panic!("{report}"));
    let found = checks.iter().find(|check| check["id"] == id).unwrap()["findings"].as_array().unwrap();
    found.iter().map(|finding| finding["found"].as_str().unwrap()).collect::<Vec<_>>().join("\n")
}

fn is_made_optional(address: &str) -> bool {
    answer("convert", PAF, address, MANDATORY_STOP)["script"].as_str().unwrap().contains(r#"kind="Optional""#)
}

#[test]
fn doctor_misses_each_order_once() {
    for address in AGENTS.into_iter().flat_map(shapes) {
        let found = findings("address-order", &address);
        assert_eq!(found.matches("no order").count(), 2, "{address}: {found}");
        assert!(found.contains("starts address after") && found.contains("stops address after"), "{found}");
    }
}

#[test]
fn convert_makes_the_stop_optional() {
    for address in AGENTS.into_iter().flat_map(shapes) {
        assert!(is_made_optional(&address), "{address}");
    }
}

#[test]
fn another_agent_keeps_its_constraints() {
    let portblock = ("portblock", "ip", "192.0.2.100");
    assert_eq!(findings("address-order", &resource("primitive", "address", portblock)), "");
    assert!(!shapes(portblock).iter().any(|address| is_made_optional(address)));
}

#[test]
fn awsvip_needs_an_interface() {
    let [alone, in_group, _] = shapes(AGENTS[3]);
    assert!(findings("address-order", &alone).contains("add an IPaddr2 with ip=192.0.2.100"));
    assert!(!findings("address-order", &in_group).contains("IPaddr2"));
}

#[test]
fn a_cloud_needs_more_than_the_default_timeout() {
    let found = findings("timeouts", &with_interface(AGENTS[5]));
    assert!(found.contains("the timeout of start of cloud is"), "{found}");
    assert!(!found.contains("stop of cloud") && !found.contains("of vip"), "{found}");
}
