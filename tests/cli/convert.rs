//! The saved CIBs that `pgbaton convert` refuses.

use std::fs;
use std::process::{Command, Output};

const CIB: &str = include_str!("../fixtures/pgsql-cib.xml");

fn convert(cib: &str) -> Output {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, cib).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_pgbaton")).args(["convert", "--cib"]).arg(file.path()).output();
    assert_eq!(fs::read_to_string(&file).unwrap(), cib);
    output.unwrap()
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
        let Output { status, stdout, stderr } = convert(&CIB.replace(from, to));
        let said = String::from_utf8(stderr).unwrap();
        assert_eq!((status.code(), stdout.len(), said.lines().count()), (Some(code), 0, 1), "{to}: {said}");
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn a_setting_that_the_agent_could_not_manage_is_named() {
    let unmanageable = CIB.replace("-c a=", "-c synchronous_standby_names=");
    let Output { status, stdout, stderr } = convert(&unmanageable);
    let (script, said) = (String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap());
    assert!(status.success() && said.contains("which is set in start_opts"), "{said}");
    assert!(script.contains("# sync=off"), "{script}");
    assert_eq!(convert(&unmanageable.replace("async", "sync")).status.code(), Some(107));
}
