//! The debug log: what turns it on, what it has, and that it has no secret.

use std::fs;
use std::process::Command;

use crate::support::agent::Call;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, run};
use crate::support::rejoin::{Diverged, diverged_with, expect_following};
use crate::support::wait_until;

const SECRET: &str = "hunter2";

/// What the agent and its workers have logged for this resource at the priority `daemon.debug`.
fn debug_log(node: &Node) -> String {
    let all = String::from_utf8_lossy(&fs::read("/var/log/syslog").unwrap()).into_owned();
    let tag = format!("pgbaton({})", node.cluster.resource);
    all.lines().filter(|line| line.starts_with("<31>") && line.contains(&tag)).collect::<Vec<_>>().join("\n")
}

fn expect_lines(node: &Node, lines: &[&[&str]]) {
    for parts in lines {
        let is_meant = |line: &str| parts.iter().all(|part| line.contains(part));
        wait_until(&format!("a line has {parts:?}"), || debug_log(node).lines().any(is_meant));
    }
    assert!(!debug_log(node).contains(SECRET), "{}", debug_log(node));
}

/// Other tests run meanwhile, so only this call sees the file.
fn run_with_the_file(node: &Node, call: &Call) {
    let (agent, etc) = (call.command(), node.directory_beside("etc"));
    let script = "cp -a /etc/. $0 && touch $0/pgbaton.debug && mount --bind $0 /etc && exec \"$@\"";
    let mut apart = Command::new("unshare");
    apart.args(["--mount", "sh", "-c", script]).arg(etc).arg(agent.get_program()).args(agent.get_args());
    run(apart.envs(agent.get_envs().filter_map(|(name, value)| Some((name, value?)))));
}

#[test]
fn a_file_turns_it_on_for_a_running_server() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let standby = &standbys[0];
    cluster.attributes.set_promoted(&["srv1"]);
    cluster.attributes.set_address("srv1", primary.sockets.to_str().unwrap());
    let login = format!("port={} user=postgres application_name=srv2", primary.sql("show port"));
    standby.sql(&format!("alter system set primary_conninfo = 'host=/nowhere {login} password=''a \"{SECRET}'''"));
    standby.sql(&format!("alter system set archive_command = 'false -p {SECRET}'"));
    standby.sql("select pg_reload_conf()");
    let postmaster = standby.postmaster();
    standby.call("monitor").run().expect_code(0);
    assert_eq!(debug_log(standby), "");

    run_with_the_file(standby, &standby.call("monitor").parameter("follow", "promoted"));
    expect_lines(
        standby,
        &[
            &[" ms, connected: login of \"postgres\""],
            &[" ms, 1 row: query \"select pg_backend_pid()"],
            &[" ms, 0 rows: query \"alter system set primary_conninfo", "password ********"],
            &[" ms, exit status: 0: program \"crm_mon\""],
            &["verdict on the upstream: ", "srv1"],
        ],
    );
    assert_eq!(standby.postmaster(), postmaster);
}

#[test]
#[ignore = "long"]
fn a_worker_writes_it_if_its_action_does() {
    let Diverged { cluster, old, new } =
        diverged_with(&format!("wal_log_hints = off\nrestore_command = 'false {SECRET}'"));
    let backup = Node::new(cluster, "backup");
    backup.back_up(&new);
    let command = format!("true {SECRET}; cp -a {}/. %p", backup.data.display());
    let start = old.call("start").parameter("rejoin", "clone").parameter("clone_command", &command);
    start.variable("HA_debug", "1").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    expect_lines(
        &old,
        &[&[" ms, exit status: 0: program as postgres \"/bin/sh\" ********"], &["verdict on the start: Done"]],
    );
}

#[test]
fn a_command_writes_it_to_standard_error() {
    let node = Cluster::new().node("srv1");
    let stderr = |flag: &[&str], variable: &str| {
        let mut create = Command::new(env!("CARGO_BIN_EXE_pgbaton"));
        create.args(["create", "srv1", "srv2", "--dry-run", "--pgdata"]).arg(&node.data).args(flag);
        let output = create.env("PGBATON_DEBUG", variable).env("PGBATON_FENCE_PASSWORD", SECRET).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    };
    for log in [stderr(&["--debug"], ""), stderr(&[], "1")] {
        assert!(log.contains("/postgres\" \"--version\"") && !log.contains(SECRET), "{log}");
    }
    assert!(!stderr(&[], "0").contains("DEBUG"));
}
