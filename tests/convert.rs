//! `convert` on saved CIBs, with Pacemaker's real tools. The lab runs the whole script on running clusters.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::fs;
use std::process::{Command, Output};

use pgbaton::cluster::cib::Cib;

const CIB: &str = r#"<cib validate-with="pacemaker-3.0" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes><node id="1" uname="srv1"/></nodes><resources>
<clone id="db-clone"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes>
<primitive id="db" class="ocf" provider="heartbeat" type="pgsql"><instance_attributes id="i">
<nvpair id="i1" name="rep_mode" value="async"/><nvpair id="i2" name="monitor_password" value="secret"/>
<nvpair id="i3" name="start_opt" value="-c a='$(exit 9) `b`' &quot;\"/><nvpair id="i4" name="tmpdir" value="&#10;exit 9 "/>
</instance_attributes><operations><op id="o1" name="reload" interval="0"/><op id="o2" name="stop" interval="0"/></operations>
</primitive></clone>
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"/>
<primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem"/></resources><constraints>
<rsc_order id="a" first="db-clone" first-action="demote" then="vip" then-action="stop" kind="Mandatory"/>
<rsc_order id="b" first="db-clone" first-action="demote" then="vip" then-action="stop" score="INFINITY"/>
<rsc_order id="c" first="db-clone" first-action="demote" then="fs" then-action="stop" kind="Mandatory"/>
<rsc_location id="l" rsc="fs"><rule id="r" score="1"><expression id="e" attribute="site" operation="defined"/></rule>
</rsc_location></constraints></configuration><status/></cib>"#;

fn convert(cib: &str) -> (tempfile::NamedTempFile, Output) {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, cib).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_pgbaton")).args(["convert", "--cib"]).arg(file.path()).output();
    assert_eq!(fs::read_to_string(&file).unwrap(), cib);
    (file, output.unwrap())
}

#[test]
fn the_script_redefines_the_resource_whatever_its_values_are_and_may_be_repeated() {
    let (file, output) = convert(CIB);
    let script = String::from_utf8(output.stdout).unwrap();
    assert!(script.contains("monitor_password  no equivalent") && !script.contains("secret"), "{script}");
    let preview = Command::new("sh").args(["-c", &script, "script", "switch"]).output().unwrap();
    assert_eq!(preview.status.code(), Some(107));
    let twice = format!("{}redefine; redefine", script.split_once("case ${1-}").unwrap().0);
    let ran = Command::new("sh").args(["-c", &twice]).env("CIB_file", file.path()).output().unwrap();
    assert!(ran.status.success(), "{ran:?}\n{script}");

    let cib = Cib::parse(&fs::read_to_string(&file).unwrap()).unwrap();
    let definition = cib.definition("db").unwrap();
    assert_eq!(cib.resources(), ["db"]);
    assert_eq!(definition.values, [("start_opts".into(), r#"-c a='$(exit 9) `b`' "\"#.into())].into());
    assert_eq!(definition.operations.iter().map(|op| &op.name).collect::<Vec<_>>(), ["stop", "reload-agent"]);
    let orders = cib.root.all("rsc_order").into_iter().map(|it| [it.get("kind"), it.get("score")].concat());
    assert_eq!(orders.collect::<Vec<_>>(), ["Optional", "0", "Mandatory"]);
}

#[test]
fn what_cannot_be_converted_gets_one_line_and_no_script() {
    for (from, to, code, words) in [
        ("pgsql", "mysql", 105, "nothing to convert"),
        ("Filesystem", "pgsqlms", 109, "db, fs; name one"),
        ("async", "none", 107, "needs replication"),
        ("promotable", "maintenance", 107, "end that first"),
        ("tmpdir", "replication_slot_name", 107, "would lack those slots"),
        ("site", "db-status", 107, "db-status for a rule"),
        ("-c a", "&#10;", 107, "plainly"),
        ("<operations>", "<instance_attributes><rule/></instance_attributes><operations>", 107, "plainly"),
    ] {
        let Output { status, stdout, stderr } = convert(&CIB.replace(from, to)).1;
        let said = String::from_utf8(stderr).unwrap();
        assert_eq!((status.code(), stdout.len(), said.lines().count()), (Some(code), 0, 1), "{to}: {said}");
        assert!(said.contains(words), "{said}");
    }
}
