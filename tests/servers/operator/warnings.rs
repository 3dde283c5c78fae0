//! Warnings before an outage: a real monitor samples, `status` shows the issue, and its command is typed as printed.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, as_owner_of_files, bindir, change_notes, major_version, run};
use crate::support::tools::{pgbaton_with, reading, scripted};
use crate::support::trace::executed_by;
use crate::support::volume::SmallVolume;
use crate::support::{report_skipped, wait_until};

const IDS: [&str; 10] = [
    "low-space",
    "archive-behind",
    "slot-retains",
    "slot-stops-vacuum",
    "certificate-lacks-name",
    "certificate-expires",
    "certificate-not-loaded",
    "password-expires",
    "collation-versions",
    "collation-changed",
];

/// `status` takes the node with this host's name for its own.
pub(super) fn node() -> Node {
    let cluster = Cluster::new();
    cluster.node(run(&mut Command::new("hostname")).trim())
}

pub(super) fn start(node: &Node, settings: &str) {
    node.configure(settings);
    node.run_as_primary();
    monitor(node);
}

fn reload(node: &Node, settings: &str) {
    let before = node.sql("select pg_conf_load_time()");
    node.configure(settings);
    node.sql("select pg_reload_conf()");
    wait_until("the reload", || node.sql("select pg_conf_load_time()") != before);
}

fn monitor(node: &Node) {
    node.call("monitor").run().expect_code(8);
}

/// The monitor that comes a minute later.
fn sample(node: &Node) {
    change_notes(node, |notes| notes["warnings"]["due_ms"] = 0.into());
    monitor(node);
}

/// A command of the administrator. The CIB is a file for Pacemaker's real tools, and has a standby `srv2` that does not
/// answer. The attributes are those of the scripted cluster.
pub(super) fn pgbaton(node: &Node) -> Command {
    let (cib, tools) = (node.data.with_file_name("cib.xml"), node.data.with_file_name("attributes-only"));
    let Node { name, data, sockets, cluster, .. } = node;
    let (id, bindir) = (&cluster.resource, bindir());
    let state = |number: u32, name: &str, operation: &str| {
        format!(
            r#"<node_state id="{number}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="{number}"><lrm_resources><lrm_resource id="{id}" class="ocf" provider="pgbaton" type="postgresql">
            <lrm_rsc_op id="{id}_last_0" operation="{operation}" call-id="1" rc-code="0" op-status="0" interval="0"/>
            </lrm_resource></lrm_resources></lrm></node_state>"#
        )
    };
    let text = format!(
        r#"<cib validate-with="pacemaker-3.0" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1" dc-uuid="1">
        <configuration><crm_config/><nodes><node id="1" uname="{name}"/><node id="2" uname="srv2"/></nodes><resources>
        <clone id="clone"><meta_attributes id="m"><nvpair id="mp" name="promotable" value="true"/></meta_attributes>
        <primitive id="{id}" class="ocf" provider="pgbaton" type="postgresql"><instance_attributes id="i">
        <nvpair id="b" name="bindir" value={bindir:?}/><nvpair id="d" name="pgdata" value={data:?}/>
        <nvpair id="h" name="pghost" value={sockets:?}/><nvpair id="p" name="pgport" value="5999"/>
        </instance_attributes></primitive></clone></resources><constraints/></configuration>
        <status>{}{}</status></cib>"#,
        state(1, name, "promote"),
        state(2, "srv2", "start"),
    );
    fs::write(&cib, text).unwrap();
    let attributes = scripted(&node.data.with_file_name("tools").join("attrd_updater"));
    let mut command = pgbaton_with(&tools, reading(&cib).into_iter().chain([attributes]));
    command.args(["--timeout", "30"]);
    command
}

#[derive(Debug)]
struct Issue {
    id: String,
    message: String,
    command: String,
}

impl Issue {
    /// What its command prints.
    fn typed(&self) -> String {
        run(Command::new("bash").args(["-o", "pipefail", "-c", &self.command]).current_dir("/"))
    }
}

fn warnings(node: &Node) -> Vec<Issue> {
    let output = pgbaton(node).args(["status", "--json"]).output().unwrap();
    let status: Value = serde_json::from_slice(&output.stdout).unwrap();
    let all = status["issues"].as_array().unwrap_or_else(|| panic!("{output:?}")).iter().map(|issue| {
        let [id, message, command] = ["id", "message", "command"].map(|key| issue[key].as_str().unwrap().to_owned());
        Issue { id, message, command }
    });
    all.filter(|issue| IDS.contains(&issue.id.as_str())).collect()
}

fn assert_no_warning(node: &Node) {
    let found = warnings(node);
    assert!(found.is_empty(), "{found:?}");
}

/// A sample that a busy machine cuts short is taken again.
fn await_issue(node: &Node, id: &str, words: &str) -> Issue {
    let mut found = None;
    wait_until(&format!("{id}: {words}"), || {
        sample(node);
        let all = warnings(node);
        println!("{all:?}");
        found = all.into_iter().find(|issue| issue.id == id && issue.message.contains(words));
        found.is_some()
    });
    found.unwrap()
}

/// Without a hand on the notes: the monitor looks again by itself.
fn await_cure(node: &Node) {
    wait_until("the end of the warnings", || {
        monitor(node);
        warnings(node).is_empty()
    });
}

fn write_segments(node: &Node, count: usize) {
    for _ in 0..count {
        node.sql("select pg_logical_emit_message(false, 'x', 'x'), pg_switch_wal()");
    }
}

fn let_files_wait(directory: &Path) {
    run(Command::new("sh").args(["-c", r#"touch -d '10 minutes ago' "$0" "$0"/*.ready"#]).arg(directory));
}

fn metric(text: &str, name: &str) -> u64 {
    let line = text.lines().find(|line| !line.starts_with('#') && line.contains(name));
    line.unwrap_or_else(|| panic!("{name}: {text}")).rsplit(' ').next().unwrap().parse().unwrap()
}

const SMALL_WAL: &str = "min_wal_size = 32MB\nmax_wal_size = 32MB\nwal_keep_size = 0\nlogging_collector = on";

#[test]
fn a_failing_archive_is_told_before_the_volume_is_full() {
    let node = node();
    // Twelve segments, and a page for the agent's `pgbaton-archived`.
    let _volume = SmallVolume::under_the_wal_of(&node, "196612k");
    let archiving = |command: &str| format!("{SMALL_WAL}\narchive_mode = on\narchive_command = '{command}'");
    start(&node, &archiving("no-such-archiver %p"));
    write_segments(&node, 1);
    sample(&node);
    assert_no_warning(&node);

    let_files_wait(&node.data.join("pg_wal/archive_status"));
    let behind = await_issue(&node, "archive-behind", "fails");
    assert!(behind.typed().contains("no-such-archiver: not found"), "{behind:?}");
    let text = run(pgbaton(&node).arg("metrics"));
    assert_eq!(metric(&text, r#"id="archive-behind",severity="warning""#), 1);
    assert!(metric(&text, "unarchived_age_seconds") >= 600 && metric(&text, "pg_wal\"}") < 192 << 20, "{text}");

    write_segments(&node, 9);
    let short = await_issue(&node, "low-space", "unarchived WAL");
    assert_eq!(short.command, behind.command);

    reload(&node, &archiving("true"));
    write_segments(&node, 1);
    let waiting = "select count(*) from pg_ls_archive_statusdir() where name like '%.ready'";
    wait_until("the archive", || node.sql(waiting) == "0");
    node.sql("checkpoint");
    await_cure(&node);
}

#[test]
#[ignore = "long"]
fn an_archive_command_that_hangs_or_is_missing_is_named() {
    let node = node();
    start(&node, "archive_mode = on");
    write_segments(&node, 1);
    let_files_wait(&node.data.join("pg_wal/archive_status"));
    await_issue(&node, "archive-behind", "archive_command is not set");

    let gate = node.data.with_file_name("gate");
    let command = format!("until test -e {}; do sleep 0.1; done", gate.display());
    reload(&node, &format!("archive_mode = on\narchive_command = '{command}'"));
    write_segments(&node, 1);
    let hanging = await_issue(&node, "archive-behind", "hangs");
    assert!(hanging.typed().contains(&command), "{hanging:?}");
    fs::write(gate, "").unwrap();
    await_cure(&node);
}

#[test]
fn a_forgotten_slot_is_named_and_only_that_of_a_copy_is_dropped() {
    let node = node();
    let _volume = SmallVolume::under_the_wal_of(&node, "192m");
    start(&node, SMALL_WAL);
    // No monitor has seen it.
    node.sql("select pg_create_physical_replication_slot('joining_gone', true)");
    let [of_copy] = &warnings(&node)[..] else { panic!("{:?}", warnings(&node)) };
    assert!(of_copy.id == "slot-retains" && of_copy.message.contains("joining_gone"), "{of_copy:?}");
    sample(&node);
    of_copy.typed();
    assert_no_warning(&node);

    node.sql("select pg_create_physical_replication_slot('reports', true)");
    assert_no_warning(&node);
    write_segments(&node, 10);
    assert!(await_issue(&node, "slot-retains", "reports").typed().contains("reports"));
    await_issue(&node, "low-space", "slot reports");
    node.sql("select pg_drop_replication_slot('reports')");
    node.sql("checkpoint");
    await_cure(&node);
}

#[test]
fn a_slot_that_stops_vacuum_is_named() {
    let node = node();
    start(&node, "wal_level = logical\nautovacuum_freeze_max_age = 100000");
    node.sql("select pg_create_logical_replication_slot('reports', 'pgoutput')");
    let commit =
        |count: u32| format!("do $$ begin for n in 1..{count} loop perform txid_current(); commit; end loop; end $$");
    node.sql(&commit(40_000));
    sample(&node);
    assert_no_warning(&node);
    node.sql(&commit(11_000));
    assert!(await_issue(&node, "slot-stops-vacuum", "reports").typed().contains("reports"));
    node.sql("select pg_drop_replication_slot('reports')");
    await_cure(&node);
}

#[test]
#[ignore = "long"]
fn a_tablespace_is_short_of_space_and_then_of_inodes() {
    let node = node();
    start(&node, "");
    let place = node.directory_beside("a (second) space");
    let volume = SmallVolume::mount(&place, "64m,nr_inodes=100");
    node.sql(&format!("create tablespace space location $${}$$", place.display()));
    volume.fill_up_to("8");
    assert!(await_issue(&node, "low-space", "a (second) space").typed().contains("ballast"));
    fs::remove_file(place.join("ballast")).unwrap();
    await_cure(&node);

    fs::create_dir(place.join("many")).unwrap();
    (0..90).for_each(|number| fs::write(place.join(format!("many/{number}")), "").unwrap());
    assert!(await_issue(&node, "low-space", "inodes").typed().contains("many"));
    fs::remove_dir_all(place.join("many")).unwrap();
    await_cure(&node);
}

/// Makes `<name>.crt` and `<name>.key` in the data directory.
fn certify(node: &Node, name: &str, days: u32) -> PathBuf {
    certify_as(node, name, "db", days)
}

fn certify_as(node: &Node, name: &str, host: &str, days: u32) -> PathBuf {
    let mut openssl = as_owner_of_files("openssl");
    openssl.current_dir(&node.data).args(format!("req -x509 -nodes -subj /CN={host} -newkey ec -pkeyopt").split(' '));
    openssl.args(["ec_paramgen_curve:prime256v1", "-days", &days.to_string()]);
    run(openssl.args(["-out", &format!("{name}.crt"), "-keyout", &format!("{name}.key")]));
    node.data.join(format!("{name}.crt"))
}

#[test]
fn a_certificate_is_warned_of_until_its_successor_is_loaded() {
    let node = node();
    certify(&node, "server", 13);
    start(&node, "ssl = on");
    await_issue(&node, "certificate-expires", "server.crt");
    let text = run(pgbaton(&node).arg("metrics"));
    let left = metric(&text, r#"purpose="server""#) - metric(&text, "issues_timestamp_seconds");
    assert_eq!(left.div_ceil(86_400), 13);

    let renewed = certify(&node, "new", 90);
    fs::rename(renewed, node.data.join("server.crt")).unwrap();
    reload(&node, "ssl = on");
    await_issue(&node, "certificate-not-loaded", "server.key");
    fs::rename(node.data.join("new.key"), node.data.join("server.key")).unwrap();
    assert_eq!(await_issue(&node, "certificate-not-loaded", "has not loaded").command, "pgbaton reload");
    reload(&node, "ssl = on");
    await_cure(&node);

    change_notes(&node, |notes| notes["warnings"]["due_ms"] = 0.into());
    let executed = executed_by(node.call("monitor").command());
    assert!(!executed.iter().any(|it| it.contains("openssl") || it.contains("pgbaton_warnings")), "{executed:?}");
    run(Command::new("touch").arg(node.data.join("server.crt")));
    sample(&node);
    assert_no_warning(&node);
}

#[test]
fn a_certificate_needs_the_name_that_standbys_verify() {
    let node = node();
    certify(&node, "server", 90);
    start(&node, "ssl = on\nprimary_conninfo = 'host=db.invalid sslmode=verify-full'");
    assert!(await_issue(&node, "certificate-lacks-name", "not valid for db.invalid").typed().contains("db"));
    certify_as(&node, "server", "db.invalid", 90);
    reload(&node, "ssl = on");
    await_cure(&node);
}

#[test]
fn the_credentials_for_replication_are_warned_of() {
    let node = node();
    certify(&node, "client", 1);
    let sockets = node.sockets.display();
    start(
        &node,
        &format!("primary_conninfo = 'host={sockets} port=5999 user=''It\\\\''s \"me\"'' sslcert=client.crt'"),
    );
    await_issue(&node, "certificate-expires", "client.crt");
    certify(&node, "client", 90);
    await_cure(&node);

    node.sql(r#"create role "It's ""me""" login replication valid until '-infinity'"#);
    await_issue(&node, "password-expires", "It's").typed();
    await_cure(&node);
}

#[test]
#[ignore = "long"]
fn another_version_of_a_locale_is_told() {
    if major_version() < 15 {
        return report_skipped("a database's locale cannot be ICU's");
    }
    let node = node();
    start(&node, "");
    node.sql("create database template0");
    node.sql("create database german template template0 locale_provider icu icu_locale 'de'");
    let name = format!("pgbaton_warnings-{}", node.cluster.resource);
    let version = node.sql("select datcollversion from pg_database where datname = 'german'");
    sample(&node);
    let own = node.cluster.attributes.all(&name).remove(&node.name).unwrap();
    node.cluster.attributes.set(&name, "srv2", &own);
    assert_no_warning(&node);
    node.cluster.attributes.set(&name, "srv2", &own.replace(&version, "1.0"));
    assert!(await_issue(&node, "collation-versions", &version).message.contains("1.0 on srv2"));

    // The primary has a new library too, but the indexes are those of the old one.
    node.cluster.attributes.set(&name, "srv2", &own);
    node.sql("update pg_database set datcollversion = '1.0' where datname = 'german'");
    await_issue(&node, "collation-changed", "ALTER DATABASE \"german\" REFRESH COLLATION VERSION");
    node.sql("alter database german refresh collation version");
    await_cure(&node);
}

#[test]
#[ignore = "long"]
fn an_openssl_that_hangs_fails_no_monitor_and_is_not_tried_at_each() {
    let node = node();
    certify(&node, "server", 1);
    start(&node, "ssl = on");
    await_issue(&node, "certificate-expires", "server.crt");
    // In a mount namespace of its own, so that no other test gets it.
    let hanging = node.data.with_file_name("openssl");
    let tries = node.data.with_file_name("tries");
    fs::write(&hanging, format!("#!/bin/sh\necho >>{}\nexec sleep 600\n", tries.display())).unwrap();
    run(Command::new("chmod").arg("755").arg(&hanging));
    certify(&node, "server", 2);
    change_notes(&node, |notes| notes["warnings"]["due_ms"] = 0.into());
    let agent = node.call("monitor").command();
    for _ in 0..3 {
        let mut apart = Command::new("unshare");
        apart.args(["--mount", "sh", "-c", r#"mount --bind "$0" /usr/bin/openssl && exec "$@""#]).arg(&hanging);
        apart.arg(agent.get_program()).args(agent.get_args());
        apart.envs(agent.get_envs().filter_map(|(name, value)| Some((name, value?))));
        assert_eq!(apart.status().unwrap().code(), Some(8));
    }
    assert_eq!(fs::read_to_string(tries).unwrap(), "\n");
}

#[test]
fn the_timer_computes_the_issues_once_a_minute_and_shows_a_failure() {
    let node = node();
    start(&node, "");
    let file = node.data.with_file_name("pgbaton.prom");
    let written = || {
        run(pgbaton(&node).args(["metrics", "--write"]).arg(&file));
        run(Command::new("sh").args(["-c", "promtool check metrics <$0"]).arg(&file));
        fs::read_to_string(&file).unwrap()
    };
    let first = written();
    assert_eq!((metric(&first, "issues_known"), metric(&first, r#"id="unmonitored",severity="error""#)), (1, 1));

    let broken = node.data.with_file_name("attributes-only").join("crm_mon");
    fs::remove_file(&broken).unwrap();
    symlink("/usr/bin/false", broken).unwrap();
    let time = metric(&first, "issues_timestamp_seconds");
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    fs::write(&file, first.replace(&time.to_string(), &now.to_string())).unwrap();
    assert_eq!(metric(&written(), "issues_known"), 1);
    fs::write(&file, first.replace(&time.to_string(), &(now - 60).to_string())).unwrap();
    let failed = written();
    assert_eq!((metric(&failed, "issues_known"), metric(&failed, "pgbaton_up")), (0, 1));
    assert!(!failed.contains("pgbaton_issue{") && failed.contains("pgbaton_volume_free_bytes{"), "{failed}");
}

#[test]
fn the_alerts_fire_as_the_manual_says() {
    let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/prometheus-rules-test.yml");
    run(Command::new("promtool").args(["test", "rules", cases]));
    let (rules, manual) =
        (include_str!("../../../packaging/examples/prometheus-rules.yml"), include_str!("../../../docs/monitoring.md"));
    let words = rules.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    for name in words.filter(|word| word.starts_with("pgbaton_") || word.starts_with("Pgbaton")) {
        assert!(manual.contains(&format!("`{name}`")), "{name}");
    }
}
