//! `health` and `metrics` against real servers, and the commands of the systemd units.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, as_owner_of_files, bindir, major_version, run};
use crate::support::processes::signal;
use crate::support::tools::{pgbaton_with, reading, scripted};
use crate::support::wait_until;
use nix::sys::signal::Signal;

const PGBATON: &str = env!("CARGO_BIN_EXE_pgbaton");

/// With time for a busy machine.
fn options(node: &Node) -> String {
    format!("--pghost {} --pgport 5999 --timeout 6", node.sockets.display())
}

/// What root is told. The exit code must say the same.
fn health(node: &Node, arguments: &str) -> String {
    let tools = fs::read_dir(node.data.with_file_name("tools")).unwrap().map(|tool| scripted(&tool.unwrap().path()));
    let mut command = pgbaton_with(&node.data.with_file_name("for-health"), tools);
    let output = command.args(format!("health {arguments} {}", options(node)).split(' ')).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    assert_eq!(output.status.code(), Some(i32::from(!text.starts_with("yes"))), "{output:?}");
    text
}

/// The command of a unit, as its user, with the value of its variable.
fn unit(name: &str, variable: &str, value: &str) -> Command {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/systemd").join(name)).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/sbin/pgbaton ")).unwrap();
    let mut command =
        if text.contains("\nUser=postgres\n") { as_owner_of_files(PGBATON) } else { Command::new(PGBATON) };
    command.args(line.replace(variable, value).split(' '));
    command
}

/// A connection to a service, which gets it as with `Accept=yes`. The client keeps its side open.
fn exchange(node: &Node, service: &str, request: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    client.write_all(request.as_bytes()).unwrap();
    let socket = OwnedFd::from(listener.accept().unwrap().0);
    let input = socket.try_clone().unwrap();
    assert!(unit(service, "$HEALTH_OPTIONS", &options(node)).stdin(input).stdout(socket).status().unwrap().success());
    let mut answer = String::new();
    client.read_to_string(&mut answer).unwrap();
    answer
}

fn http(node: &Node, request: &str) -> String {
    exchange(node, "pgbaton-health@.service", &format!("{request} HTTP/1.1\r\nHost: a\r\n\r\n"))
}

fn agent(node: &Node) -> String {
    exchange(node, "pgbaton-agent-check@.service", "")
}

/// The paths that answer 200.
fn passing(node: &Node) -> String {
    let paths = "/ /primary /replica /replica?lag=1MB /read-only /sync /quorum /async /read-only-sync /health \
                 /readiness /liveness /standby-leader";
    let passes = |path: &&str| match &http(node, &format!("OPTIONS {path}"))[..12] {
        "HTTP/1.0 200" => true,
        "HTTP/1.0 503" => false,
        other => panic!("{path}: {other}"),
    };
    paths.split(' ').filter(passes).collect::<Vec<_>>().join(" ")
}

/// The agent's monitor finds that this is the cluster's primary.
fn adopt(node: &Node) {
    node.call("monitor").meta("interval", "2000").run().expect_code(8);
}

fn fall_behind(primary: &Node, standby: &Node) {
    standby.sql("select pg_wal_replay_pause()");
    primary.sql("create table ballast as select generate_series(1, 50000)");
    let behind = "select bool_and(flush_lsn - replay_lsn > 2e6) from pg_stat_replication";
    wait_until("the standby has the WAL", || primary.sql(behind) == "t");
}

#[test]
fn the_paths_follow_role_replication_and_lag() {
    let (primary, standbys) = Cluster::new().replicating("srv1", &["srv2"]);
    let standby = &standbys[0];
    adopt(&primary);
    assert_eq!(passing(&primary), "/ /primary /read-only /read-only-sync /health /readiness /liveness");
    assert_eq!([agent(&primary), agent(standby)], ["up ready\n", "maint\n"]);
    assert_eq!([health(&primary, "primary"), health(standby, "primary")], ["yes: primary", "no: standby"]);
    assert!(http(standby, "GET /").contains(r#""role": "standby""#) && http(standby, "HEAD /").ends_with("\r\n\r\n"));

    for (names, state, paths) in
        [("srv2", "sync", "/sync /read-only-sync"), ("ANY 1 (srv2)", "quorum", "/quorum"), ("", "async", "/async")]
    {
        primary.configure(&format!("synchronous_standby_names = '{names}'"));
        primary.sql("select pg_reload_conf()");
        wait_until(state, || primary.sql("select sync_state from pg_stat_replication") == state);
        assert_eq!(
            passing(standby),
            format!("/replica /replica?lag=1MB /read-only {paths} /health /readiness /liveness")
        );
    }

    fall_behind(&primary, standby);
    assert_eq!(passing(standby), "/health /readiness /liveness");
    assert!(health(standby, "standby --max-lag 1MB").ends_with("MB is above 1.0 MB"));
    assert_eq!(health(standby, "standby"), "no: standby, replay is paused");
    standby.sql("select pg_wal_replay_resume()");

    primary.crash();
    assert_eq!(passing(&primary), "/liveness");
    assert_eq!(agent(&primary), "down ready #no server answers\n");
    wait_until("no stream", || health(standby, "any --max-lag 1TB") == "no: standby, lag unknown: not streaming");
    assert_eq!(passing(standby), "/replica /read-only /health /liveness");
}

#[test]
fn a_standby_that_would_give_old_or_wrong_answers_gets_no_reads() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let shows = |state: &str| {
        wait_until(state, || standbys[0].call("monitor").run().code == 0 && cluster.attributes.state("srv2") == state);
    };
    let says = |words: &str| wait_until(words, || health(&standbys[0], "standby --max-lag 16MB").starts_with(words));
    for (delay, words) in [("1h", "no: standby, delayed"), ("0", "yes")] {
        standbys[0].configure(&format!("recovery_min_apply_delay = {delay}"));
        standbys[0].sql("select pg_reload_conf()");
        says(words);
    }
    if major_version() >= 15 {
        // The version is the library's, so the locale need not be installed.
        primary.sql("create database shop");
        primary.sql("update pg_database set datcollate = 'en_US.UTF-8', datcollversion = '1' where datname = 'shop'");
        says("no: standby, another collation version");
        shows("streaming, other collation");
        primary.sql("alter database shop refresh collation version");
        says("yes");
        shows("streaming");
    }
}

#[test]
#[ignore = "long"]
fn only_trouble_of_the_server_fails_a_check() {
    let cluster = Cluster::new();
    let (node, _) = cluster.replicating("srv1", &[]);
    adopt(&node);
    fs::remove_file(cluster.home().join("store/calls")).unwrap();
    assert_eq!(health(&node, "primary"), "yes: primary");
    assert_eq!(fs::read_to_string(cluster.home().join("store/calls")).unwrap_or_default(), "");
    assert_eq!(health(&node, "primary --quorum"), "yes: primary");
    cluster.lose_quorum();
    assert_eq!(health(&node, "primary --quorum"), "no: primary, no quorum");
    node.break_tool_when("crm_node", "*");
    assert!(health(&node, "primary --quorum").starts_with("no: primary, quorum unknown"));

    let _all_connections: Vec<_> = std::iter::from_fn(|| node.connect().ok()).collect();
    assert_eq!(agent(&node), "up ready\n");

    signal(node.postmaster().unwrap(), Signal::SIGSTOP);
    wait_until("the suspension", || health(&node, "primary").starts_with("no: the postmaster"));
}

#[test]
fn a_primary_that_was_promoted_or_started_by_hand_gets_no_clients() {
    let (primary, standbys) = Cluster::new().replicating("srv1", &["srv2"]);
    adopt(&primary);
    standbys[0].sql("select pg_promote()");
    standbys[0].call("monitor").meta("interval", "10000").run();
    assert_eq!([agent(&primary), passing(&standbys[0])], ["up ready\n", "/liveness"]);

    primary.stop_fast();
    primary.run_as_primary();
    assert_eq!(health(&primary, "primary"), "no: primary, not promoted by the cluster");
    assert_eq!(health(&primary, "primary --unmanaged"), "yes: primary");
}

#[test]
fn a_slow_login_costs_the_primary_no_clients() {
    let (node, _) = Cluster::new().replicating("srv1", &[]);
    adopt(&node);
    let mut session = node.connect().unwrap();
    node.configure("pre_auth_delay = 30");
    session.batch_execute("select pg_reload_conf()").unwrap();
    wait_until("the reload", || session.query_one("show pre_auth_delay", &[]).unwrap().get::<_, &str>(0) == "30s");
    assert_eq!(agent(&node), "up ready\n");
}

#[test]
#[ignore = "long"]
fn a_standby_that_streams_from_itself_has_no_known_lag() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    cluster.move_address_to(&node);
    node.run_as_standby();
    wait_until("its stream", || node.sql("select status from pg_stat_wal_receiver") == "streaming");
    assert_eq!(health(&node, "standby --max-lag 1TB"), "no: standby, lag unknown: not streaming");
}

#[test]
#[ignore = "long"]
fn a_request_that_never_ends_is_answered() {
    let node = Node::new(Cluster::new(), "srv1");
    assert!(exchange(&node, "pgbaton-health@.service", "GET / HT").starts_with("HTTP/1.0 408"));
    assert!(exchange(&node, "pgbaton-health@.service", &"\0".repeat(8192)).starts_with("HTTP/1.0 431"));
}

/// The timer's command, in a cluster that is a file for Pacemaker's real tools.
fn metrics_to(node: &Node, file: &Path) -> Command {
    let (cib, bindir, host) = (node.data.with_file_name("cib.xml"), bindir(), run(&mut Command::new("hostname")));
    let text = format!(
        r#"<cib validate-with="pacemaker-3.0" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
        <nodes><node id="1" uname="{}"/><node id="2" uname="srv2"/></nodes><resources>
        <primitive id="pg" class="ocf" provider="pgbaton" type="postgresql"><instance_attributes id="i">
        <nvpair id="b" name="bindir" value={bindir:?}/><nvpair id="d" name="pgdata" value={:?}/>
        </instance_attributes></primitive></resources><constraints/></configuration><status/></cib>"#,
        host.trim(),
        node.data
    );
    fs::write(&cib, text).unwrap();
    let of_unit = unit("pgbaton-metrics.service", "${METRICS_FILE}", file.to_str().unwrap());
    let mut command = pgbaton_with(&node.data.with_file_name("for-metrics"), reading(&cib));
    command.args(of_unit.get_args()).args(["--timeout", "20"]);
    command
}

/// The samples in short, once promtool has accepted them and the manual is seen to name them. Bytes are `few` or `many`.
/// The issues and volumes are left to the tests of the warnings.
fn metrics(node: &Node) -> String {
    let file = node.data.with_file_name("pgbaton.prom");
    assert_eq!(run(&mut metrics_to(node, &file)), "");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o644);
    run(Command::new("sh").args(["-c", "promtool check metrics <$0"]).arg(&file));
    let short = |line: &str| {
        let (name, rest) = line.split_once(r#"{resource="pg""#).unwrap();
        assert!(include_str!("../../../docs/monitoring.md").contains(name), "{name}");
        let (label, value) = rest.split_once("} ").unwrap();
        let value = match name.rsplit('_').next() {
            Some("bytes") if value.len() > 6 => "many",
            Some("bytes") => "few",
            Some("seconds") if value != "0" => "some",
            _ => value,
        };
        format!("{}{} {value}", &name[8..], label.replace('"', ""))
    };
    fs::read_to_string(file)
        .unwrap()
        .lines()
        .filter(|it| !it.starts_with('#'))
        .map(short)
        .filter(|it| !it.starts_with("issue") && !it.starts_with("volume"))
        .collect::<Vec<_>>()
        .join("; ")
}

#[test]
fn metrics_tell_what_each_node_knows() {
    let (primary, standbys) = Cluster::new().replicating("srv1", &["srv2"]);
    primary.configure("shared_buffers = '20MB'");
    primary.sql("select pg_reload_conf()");
    fall_behind(&primary, &standbys[0]);
    wait_until("the flush", || primary.sql("select flush_lsn >= pg_current_wal_lsn() from pg_stat_replication") == "t");
    wait_until("a second's lag", || {
        primary.sql("select coalesce(replay_lag > '1s', false) from pg_stat_replication") == "t"
    });
    assert_eq!(
        metrics(&primary),
        "up 1; timeline 1; pending_restart 1; kept_bytes few; role,role=primary 1; role,role=standby 0; \
         standby_flush_behind_bytes,standby=srv2 few; standby_replay_behind_bytes,standby=srv2 many; \
         standby_replay_lag_seconds,standby=srv2 some"
    );
    assert_eq!(
        metrics(&standbys[0]),
        "up 1; timeline 1; streaming 1; replay_paused 1; lag_bytes many; pending_restart 0; kept_bytes few; \
         role,role=primary 0; role,role=standby 1"
    );
    primary.crash();
    assert_eq!(metrics(&primary), "up 0; kept_bytes few");
}

#[test]
fn metrics_follow_no_link_and_leave_nothing_stale() {
    let node = Node::new(Cluster::new(), "srv1");
    let (file, link) = (node.data.with_file_name("file.prom"), node.data.with_file_name("link.prom"));
    fs::write(&file, "old").unwrap();
    symlink(&file, &link).unwrap();
    assert_eq!(metrics_to(&node, &link).output().unwrap().status.code(), Some(1));
    assert_eq!(fs::read_to_string(&file).unwrap(), "old");
    assert_eq!(metrics_to(&node, &file).args(["-r", "gone"]).output().unwrap().status.code(), Some(105));
    assert_eq!(fs::read_to_string(&file).unwrap(), "");
}
