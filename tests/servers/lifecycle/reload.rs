//! Parameters that change while the instance runs: `reload-agent`, the shared settings, and requests.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::agent::Call;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, bindir, change_notes, own, run};
use crate::support::rejoin::primary_and_standby;
use crate::support::transition::Promotion;
use crate::support::wait_until;
use pgbaton::internals::cluster::reports;
use pgbaton::internals::sys::now;
use pgbaton::internals::types::{About, Pending, Reply};

const FILE: &str = "pgbaton_settings.conf";

fn monitor(node: &Node) -> Call {
    node.call("monitor").meta("interval", "10000")
}

fn about(node: &Node) -> About {
    let all = node.cluster.attributes.all(&format!("pgbaton-{}-about", node.cluster.resource));
    reports::parse_about(&all[&node.name]).unwrap()
}

fn add_line(node: &Node, line: &str) {
    let text = fs::read_to_string(node.data.join("postgresql.conf")).unwrap();
    node.write("postgresql.conf", &format!("{text}\n{line}\n"));
}

fn include(node: &Node) {
    add_line(node, &format!("include_if_exists = '{FILE}'"));
}

fn started() -> Node {
    let node = Cluster::new().node("srv1");
    node.call("start").run().expect_code(0);
    node
}

fn reload(node: &Node, settings: &str) -> About {
    node.call("reload-agent").parameter("settings", settings).run().expect_code(0);
    about(node)
}

/// Returns the reply, and whether the server was restarted.
fn request(node: &Node, call: Call, order: &str) -> (Reply, bool) {
    let before = node.postmaster();
    assert!([0, 8].contains(&call.parameter("request", order).run().code));
    (about(node).reply.unwrap().1, node.postmaster() != before)
}

fn aged(seconds: u64, words: &str) -> String {
    format!("{} {words}", now().as_secs() - seconds)
}

/// The default of `max_locks_per_transaction`.
fn default_locks() -> u32 {
    if crate::support::node::major_version() >= 19 { 128 } else { 64 }
}

#[test]
fn a_monitor_adds_nothing_to_the_servers_log_while_the_included_file_is_missing() {
    let node = Cluster::new().node("srv1");
    include(&node);
    // Or the first monitor would set it, and the server rightly logs that reload.
    add_line(&node, "wal_keep_size = 1GB");
    node.run_as_primary();
    let before = node.server_log();
    assert!(before.contains("skipping missing configuration file"), "{before}");
    monitor(&node).run().expect_code(8);
    assert_eq!(node.server_log(), before);
}

#[test]
fn settings_are_applied_by_a_reload_by_a_monitor_alone_and_by_a_start() {
    let node = started();
    include(&node);
    let told = reload(&node, "work_mem = 7MB; max_locks_per_transaction = 70; max_connections = 77; a.b = 'c''\\'");
    assert_eq!([node.sql("show work_mem"), node.sql("show a.b")], ["7MB", "c'\\"]);
    assert_eq!(
        told.pending,
        [Pending { name: "max_locks_per_transaction".to_owned(), values: Some((default_locks(), 70)) }]
    );
    assert_eq!((told.overridden, told.refusal), (vec!["max_connections".to_owned()], None));

    assert_eq!(reload(&node, "cluster_name = x").pending, [Pending { name: "cluster_name".to_owned(), values: None }]);
    monitor(&node).parameter("settings", "work_mem = 8MB").run().expect_code(0);
    assert_eq!((node.sql("show work_mem"), about(&node).pending), ("8MB".to_owned(), Vec::new()));

    node.call("stop").run().expect_code(0);
    node.call("start").run().expect_code(0);
    assert_eq!((node.sql("show work_mem").as_str(), node.data.join(FILE).exists()), ("4MB", false));
}

#[test]
fn a_mistake_is_reported_and_changes_nothing() {
    let node = started();
    fs::create_dir(node.data.join("conf.d")).unwrap();
    own(&node.data.join("conf.d"));
    assert!(reload(&node, "work_mem = 7MB").refusal.unwrap().contains(&format!("include_if_exists = '{FILE}'")));
    add_line(&node, "include_dir = 'conf.d'");
    assert_eq!(reload(&node, "work_mem = 8MB").refusal, None);
    for (settings, words) in [("work_mem = much", "much"), ("wrok_mem = 1", "wrok_mem"), ("port = 1", "port")] {
        assert!(reload(&node, settings).refusal.unwrap().contains(words), "{settings}");
        assert!(fs::read_to_string(node.data.join("conf.d").join(FILE)).unwrap().contains("8MB"));
    }
    assert_eq!(node.sql("show work_mem"), "8MB");
}

#[test]
#[ignore = "long"]
fn a_file_that_a_killed_action_has_written_is_still_read() {
    let node = started();
    include(&node);
    reload(&node, "work_mem = 7MB");
    let written = fs::read_to_string(node.data.join(FILE)).unwrap();
    reload(&node, "work_mem = 8MB");
    node.write(FILE, &written);
    reload(&node, "work_mem = 7MB");
    assert_eq!(node.sql("show work_mem"), "7MB");
}

#[test]
#[ignore = "long"]
fn settings_are_applied_though_the_agent_cannot_log_in() {
    let node = started();
    include(&node);
    monitor(&node).parameter("pguser", "nobody").parameter("settings", "work_mem = 7MB").run().expect_code(0);
    assert_eq!(node.sql("show work_mem"), "7MB");
}

#[test]
#[ignore = "long"]
fn a_server_whose_checkpoint_is_slow_or_that_would_not_start_is_left_running() {
    let node = started();
    let is_refused = |age, words| {
        let outcome = request(&node, monitor(&node).timeout(6000), &aged(age, "restart srv1"));
        matches!(outcome, (Reply::Refused(why), false) if why.contains(words))
    };
    let checkpointer = node.sql("select pid from pg_stat_activity where backend_type = 'checkpointer'");
    run(Command::new("kill").args(["-STOP", &checkpointer]));
    assert!(is_refused(1, "checkpoint"));
    run(Command::new("kill").args(["-CONT", &checkpointer]));
    node.write("pg_hba.conf", "local all all turst\n");
    assert!(is_refused(0, "pg_hba.conf, line 1"));
}

#[test]
#[ignore = "long"]
fn a_server_that_does_not_start_with_them_lacks_only_those_that_need_a_restart() {
    let (node, settings) = (Cluster::new().node("srv1"), "shared_preload_libraries = missing; work_mem = 9MB");
    include(&node);
    node.call("start").parameter("settings", "cluster_name = last").run().expect_code(0);
    reload(&node, "shared_preload_libraries = missing");
    node.call("stop").run().expect_code(0);
    node.call("start").parameter("settings", settings).run().expect_code(0);
    assert_eq!([node.sql("show cluster_name"), node.sql("show work_mem")], ["last", "9MB"]);
    monitor(&node).parameter("settings", settings).run().expect_code(0);
    assert!(about(&node).refusal.unwrap().contains("missing"));
}

#[test]
#[ignore = "long"]
fn a_request_is_obeyed_once_never_late_and_never_after_a_start() {
    let (node, order) = (started(), aged(0, "restart srv1"));
    assert_eq!(request(&node, monitor(&node), &order), (Reply::Done, true));
    assert_eq!(request(&node, node.call("reload-agent"), &order), (Reply::Done, false));
    assert!(!request(&node, monitor(&node), &aged(0, "restart srv2")).1);
    assert!(matches!(request(&node, monitor(&node), &aged(3600, "restart srv1")), (Reply::Untimely(_), false)));
    assert!(matches!(request(&node, monitor(&node), &aged(0, "restart srv1 in-place")), (Reply::Refused(_), false)));

    let order = format!("{} restart srv1", now().as_secs() + 1);
    node.call("start").parameter("request", &order).run().expect_code(0);
    assert!(matches!(request(&node, monitor(&node), &order), (Reply::Refused(_), false)));

    add_line(&node, "no setting at all");
    let order = format!("{} restart srv1", now().as_secs() + 2);
    assert!(
        matches!(request(&node, monitor(&node), &order), (Reply::Refused(why), false) if why.contains("not start"))
    );
}

#[test]
fn a_reload_is_refused_for_files_that_the_server_could_not_use() {
    let node = started();
    // The first monitor sets wal_keep_size, with a reload of its own.
    monitor(&node).run().expect_code(0);
    // Each order needs a time of its own.
    let mut time = now().as_secs();
    let mut ask = || {
        time += 1;
        let (reply, is_restarted) = request(&node, node.call("reload-agent"), &format!("{time} reload srv1"));
        assert!(!is_restarted);
        reply
    };
    let refuses = |reply: Reply, words: &str| {
        assert!(matches!(&reply, Reply::Refused(why) if why.contains(words)), "{reply:?} lacks '{words}'");
        assert_eq!(node.sql("show ssl"), "off");
    };
    for name in ["server", "other"] {
        let words = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=a -keyout {name}.key -out {name}.crt"
        );
        run(Command::new("openssl").args(words.split(' ')).current_dir(&node.data));
    }
    let key = node.data.join("server.key");
    let set_mode = |mode| fs::set_permissions(&key, fs::Permissions::from_mode(mode)).unwrap();
    // Not postgresql.auto.conf: the agent would put its wal_keep_size back there, and reload.
    let original = fs::read_to_string(node.data.join("postgresql.conf")).unwrap();
    let configure = |more: &str| node.write("postgresql.conf", &format!("{original}\n{more}\n"));

    configure("ssl = on\nwork_mem = much");
    refuses(ask(), "much");
    configure("ssl = on\nssl_cert_file = 'other.crt'");
    refuses(ask(), "server.key is missing, or postgres cannot read it");
    own(&key);
    set_mode(0o644);
    refuses(ask(), "server.key is not private");
    set_mode(0o600);
    refuses(ask(), "server.key is not the key of");

    configure("ssl = on");
    let rules = fs::read_to_string(node.data.join("pg_hba.conf")).unwrap();
    node.write("pg_hba.conf", "local all all turst\n");
    refuses(ask(), "pg_hba.conf, line 1");
    node.write("pg_hba.conf", &rules);
    assert_eq!((ask(), node.sql("show ssl").as_str()), (Reply::Done, "on"));
}

#[test]
#[ignore = "long"]
fn a_size_is_lowered_only_by_way_of_the_primary() {
    let (_cluster, primary, standby) = primary_and_standby();
    let call = |node: &Node| node.call("reload-agent").parameter("settings", "max_locks_per_transaction = 40");
    [&primary, &standby].into_iter().for_each(include);
    monitor(&standby).run().expect_code(0);
    assert_eq!(request(&standby, call(&standby), &aged(1, "restart srv2")), (Reply::Done, true));
    assert_eq!(about(&standby).pending[0].values, Some((default_locks(), 40)));

    assert!(matches!(request(&primary, call(&primary), &aged(0, "restart srv1")), (Reply::Refused(_), false)));
    assert!(!request(&primary, call(&primary).timeout(20_000), &aged(1, "restart srv1 in-place")).1);
    assert_eq!(
        request(&primary, call(&primary).timeout(120_000), &aged(0, "restart srv1 in-place")),
        (Reply::Done, true)
    );
    assert_eq!((primary.seen(), about(&primary).pending), (Seen::Primary, Vec::new()));
    primary.sql("insert into rows values (1)");
    crate::support::wait_until("the standby has replayed", || standby.sql("select count(*) from rows") == "1");
    assert_eq!(request(&standby, call(&standby), &aged(0, "restart srv2")), (Reply::Done, true));
    assert_eq!(standby.sql("show max_locks_per_transaction"), "40");
}

#[test]
fn a_reloaded_primary_is_promoted_again_and_no_other_node_is() {
    let (cluster, primary, standby) = primary_and_standby();
    let (server, attributes) = (primary.postmaster(), &cluster.attributes);
    for score in ["srv1=1002", "srv1=1003"] {
        reload(&primary, "");
        assert!(attributes.scores().contains(score));
    }
    attributes.set_promoted(&[]);
    let (scores, again) = (attributes.scores(), Promotion::new(&primary, &["srv1", "srv2"]));
    again.announce(&[&primary, &standby]);
    again.conclude(&standby);
    assert_eq!(attributes.paper("srv2"), "", "a vote that the primary could not discard would count later");
    again.announce(&[&primary, &standby]);
    again.promote().expect_code(0);
    assert_eq!([attributes.scores(), attributes.paper("srv1"), attributes.paper("srv2")], [&scores, "", ""]);
    monitor(&primary).run().expect_code(8);
    assert!(attributes.scores().contains("srv1=1001"));

    let other = Promotion::new(&standby, &["srv1", "srv2"]);
    other.announce(&[&primary, &standby]);
    other.promote().expect_reason("srv1 takes writes");
    again.announce(&[&primary, &standby]);
    assert!(attributes.scores().contains("srv1=1001"), "the vote that it has left is held against it");
    assert_eq!((primary.postmaster(), standby.seen()), (server, Seen::Standby));
}

#[test]
fn no_server_is_restarted_that_lacks_a_library_or_a_socket_directory() {
    let node = started();
    node.write("damaged.so", "no library");
    let damaged = format!("shared_preload_libraries = damaged\ndynamic_library_path = '{}'", node.data.display());
    let mistakes = [
        ("shared_preload_libraries = 'pg_stat_statements, not_installed'", "not_installed"),
        (damaged.as_str(), "could not load library"),
        ("unix_socket_directories = '/tmp, /nowhere'", "/nowhere does not exist"),
    ];
    let restart = |later: u64| format!("{} restart srv1", now().as_secs() + later);
    for (later, (settings, words)) in (0..).zip(mistakes) {
        node.configure(settings);
        let answer = request(&node, node.call("reload-agent"), &restart(later));
        assert!(matches!(&answer, (Reply::Refused(why), false) if why.contains(words)), "{answer:?}");
    }
    node.configure("shared_preload_libraries = 'pg_stat_statements, auto_explain'");
    assert_eq!(request(&node, node.call("reload-agent"), &restart(3)), (Reply::Done, true));
}

/// The notes outlive a restart of Pacemaker, and the node's attributes do not.
#[test]
fn a_node_reports_again_after_a_restart_of_pacemaker() {
    let node = started();
    let attributes = &node.cluster.attributes;
    let report = || {
        monitor(&node).run().expect_code(0);
        attributes.all(&format!("pgbaton-{}-about", node.cluster.resource)).remove(&node.name)
    };
    // An examination that runs out of time is left to a later monitor, whose news would be published in any case.
    wait_until("the whole report", || {
        change_notes(&node, |notes| notes["next_start"]["ask_ms"] = 0.into());
        report().is_some_and(|text| text.contains("upstream="))
    });

    node.call("stop").run().expect_code(0);
    attributes.lose_all_of(&node.name);
    node.call("monitor").meta("interval", "0").run().expect_code(7);
    node.call("start").run().expect_code(0);
    assert!(report().is_some());
}

#[test]
fn a_monitor_reports_a_library_that_was_removed() {
    let node = Cluster::new().node("srv1");
    let library = node.data.join("extension.so");
    let installed = run(Command::new(bindir().join("pg_config")).arg("--pkglibdir"));
    fs::copy(format!("{}/auto_explain.so", installed.trim()), &library).unwrap();
    node.configure(&format!("shared_preload_libraries = '{}'", library.display()));
    node.call("start").run().expect_code(0);
    let report = || {
        change_notes(&node, |notes| notes["next_start"]["ask_ms"] = 0.into());
        monitor(&node).run().expect_code(0);
        node.cluster.attributes.all(&format!("pgbaton-{}-about", node.cluster.resource))["srv1"].clone()
    };
    // An examination that runs out of time is left to the next monitor.
    wait_until("the first report", || report().contains("upstream="));
    assert!(!report().contains("mistake="));
    fs::remove_file(&library).unwrap();
    wait_until("the mistake", || report().contains("mistake=could not access file"));
}
