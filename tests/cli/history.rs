//! What `pgbaton history` and `pgbaton kept` make of a saved CIB.

use std::fs;
use std::process::Command;

const LEDGER: &str = "9 srv2 2026-11-24T03:12:11Z switchover 0/900 srv1 800 root@srv3 kernel; \
                      8 srv1 2026-11-21T22:40:02Z failover 0/800 srv3 - - srv3 lost";

/// The exit code and the output of a command for a saved CIB with this ledger.
fn shown(ledger: &str, command: &str) -> (i32, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let cib = format!(
        r#"<cib><configuration><crm_config><cluster_property_set>
           <nvpair name="pgbaton-pg-ledger" value="{ledger}"/><nvpair name="pgbaton-pg-record" value="7 srv2 9@0/900"/>
           </cluster_property_set></crm_config><nodes><node uname="srv3"><instance_attributes>
           <nvpair name="pgbaton-pg-kept" value="20261121T224102Z-7-0-800 16777216 commits"/>
           </instance_attributes></node></nodes>
           <resources><primitive id="pg" provider="pgbaton"/></resources></configuration></cib>"#
    );
    fs::write(&file, cib).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_pgbaton"));
    let output = program.arg("--cib").arg(file.path()).args(command.split(' ')).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn a_saved_cib_tells_the_history() {
    let table = "\
TL  PRIMARY  SINCE (UTC)          FOR      HOW         FORK   WITHOUT  WHY
 9  srv2     2026-11-24 03:12:11  -        switchover  0/900  0.8 s    root@srv3: kernel
 8  srv1     2026-11-21 22:40:02  2 d 4 h  failover    0/800  -        srv3 lost; commits saved on
                                                                       srv3
";
    assert_eq!(shown(LEDGER, "history"), (0, table.to_owned()));
}

#[test]
fn the_json_has_these_fields() {
    let json = |command| serde_json::from_str::<serde_json::Value>(&shown(LEDGER, command).1).unwrap();
    let promotions = serde_json::json!([{
        "timeline": 9, "primary": "srv2", "since": "2026-11-24T03:12:11Z", "for_ms": null, "how": "switchover",
        "fork": "0/900", "previous": "srv1", "without_primary_ms": 800, "who": "root@srv3", "why": "kernel",
        "kept_aside_on": [],
    }]);
    assert_eq!(json("history --json --last 1")["promotions"], promotions);
    let kept = serde_json::json!([{
        "node": "srv3", "name": "20261121T224102Z-7-0-800", "since": "2026-11-21T22:41:02Z", "bytes": 16_777_216,
        "timeline": 7, "fork": "0/800", "may_hold_lost_commits": true, "linked": false, "version": null,
        "commits": null, "may_hold_acknowledged_commits": true,
    }]);
    assert_eq!(json("kept --json")["kept"], kept);
}

#[test]
fn what_cannot_be_shown_is_named() {
    for (ledger, command, code, words) in [
        (&*format!("a typo; {LEDGER}"), "history", 1, "1 of 3 entries cannot be read"),
        ("v2 later", "history", 112, "pgbaton-pg-ledger --delete"),
        ("", "history", 0, "srv2 on timeline 9, has no entry"),
        ("", "kept remove x --yes", 64, "leave out --cib"),
    ] {
        let (ended, output) = shown(ledger, command);
        assert!(ended == code && output.contains(words), "{command} of '{ledger}': {ended}, {output}");
    }
}
