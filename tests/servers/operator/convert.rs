//! `convert` on saved CIBs, with Pacemaker's real tools. The lab runs the whole script on running clusters.

use std::fs;
use std::process::Command;

use pgbaton::internals::cluster::cib::Cib;

use crate::support::node::run;

const CIB: &str = include_str!("../../fixtures/pgsql-cib.xml");

#[test]
fn the_script_redefines_the_resource_whatever_its_values_are_and_may_be_repeated() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, CIB).unwrap();
    let script = run(Command::new(env!("CARGO_BIN_EXE_pgbaton")).args(["convert", "--cib"]).arg(file.path()));
    assert_eq!(fs::read_to_string(&file).unwrap(), CIB);
    assert!(script.contains("monitor_password  no equivalent") && !script.contains("secret"), "{script}");
    let preview = Command::new("sh").args(["-c", &script, "script", "switch"]).output().unwrap();
    assert_eq!(preview.status.code(), Some(107));
    let twice = format!("{}redefine; redefine", script.split_once("case ${1-}").unwrap().0);
    let ran = Command::new("sh").args(["-c", &twice]).env("CIB_file", file.path()).output().unwrap();
    assert!(ran.status.success(), "{ran:?}\n{script}");

    let cib = Cib::parse(&fs::read_to_string(&file).unwrap()).unwrap();
    let definition = cib.definition("db").unwrap();
    assert_eq!(cib.resources(), ["db"]);
    let start_opts = ("start_opts".into(), r#"-c a='$(exit 9) `b`' "\"#.into());
    assert_eq!(definition.values, [start_opts, ("sync".into(), "on".into())].into());
    assert_eq!(definition.operations.iter().map(|op| &op.name).collect::<Vec<_>>(), ["stop", "reload-agent"]);
    let orders = cib.root.all("rsc_order").into_iter().map(|it| [it.get("kind"), it.get("score")].concat());
    assert_eq!(orders.collect::<Vec<_>>(), ["Optional", "0", "Mandatory"]);
}

#[test]
fn a_path_with_an_accent_is_converted() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, CIB.replace("-c a='$(exit 9) `b`' &quot;\\", "-c config_file=/données/postgresql.conf")).unwrap();
    let script = run(Command::new(env!("CARGO_BIN_EXE_pgbaton")).args(["convert", "--cib"]).arg(file.path()));
    let redefine = format!("{}redefine", script.split_once("case ${1-}").unwrap().0);
    run(Command::new("sh").args(["-c", &redefine]).env("CIB_file", file.path()));
    let definition = Cib::parse(&fs::read_to_string(&file).unwrap()).unwrap().definition("db").unwrap();
    assert_eq!(definition.values["start_opts"], "-c config_file=/données/postgresql.conf");
}

#[test]
fn the_primarys_monitor_is_shortened_if_commits_wait_for_it() {
    let monitors = r#"<operations><op id="p" name="monitor" role="Master" interval="15s"/>
        <op id="u" name="monitor" role="Slave" interval="16s"/>"#;
    for (sync, intervals) in [("on", [2, 16]), ("off", [15, 16])] {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, CIB.replace("<operations>", monitors)).unwrap();
        let mut convert = Command::new(env!("CARGO_BIN_EXE_pgbaton"));
        let script = run(convert.args(["convert", "--sync", sync, "--cib"]).arg(file.path()));
        let redefine = format!("{}redefine", script.split_once("case ${1-}").unwrap().0);
        run(Command::new("sh").args(["-c", &redefine]).env("CIB_file", file.path()));
        let definition = Cib::parse(&fs::read_to_string(&file).unwrap()).unwrap().definition("db").unwrap();
        assert_eq!(definition.values["sync"], sync);
        assert_eq!(definition.monitors().map(|op| op.interval.as_secs()).collect::<Vec<_>>(), intervals);
    }
}
