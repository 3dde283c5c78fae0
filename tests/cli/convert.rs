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

/// A CIB of PAF's, with one location rule for each comparison with its score.
fn with_rules(comparisons: &[(&str, &str)]) -> String {
    let rule = |(number, (operation, value)): (usize, &(&str, &str))| {
        format!(
            r#"<rsc_location id="readers{number}" rsc="fs"><rule id="r{number}" score="-INFINITY">
            <expression id="e{number}" attribute="master-db" operation="{operation}" value="{value}"/></rule></rsc_location>"#
        )
    };
    let rules: String = comparisons.iter().enumerate().map(rule).collect();
    CIB.replace(r#"type="pgsql""#, r#"type="pgsqlms""#).replace("<constraints>", &format!("<constraints>{rules}"))
}

#[test]
fn rules_on_the_old_score_are_translated_or_all_refused_by_name() {
    let script = String::from_utf8(convert(&with_rules(&[("eq", "1001"), ("eq", "-1000")])).stdout).unwrap();
    assert!(script.contains(r#"<expression id="e1" value="-1000000"/>"#) && !script.contains("e0"), "{script}");

    let cib = with_rules(&[("eq", "1000"), ("eq", "1001"), ("gt", "0")]).replace("promotable", "maintenance");
    let Output { status, stderr, .. } = convert(&cib);
    let said = String::from_utf8(stderr).unwrap();
    let named = ["readers0", "readers1", "readers2", "end that first"].map(|words| said.contains(words));
    assert_eq!((status.code(), named), (Some(107), [true, false, true, true]), "{said}");
}
