//! A server that shuts the agent out is alive: whatever keeps the agent from logging in, no action takes the server for
//! dead, and what a role or a database has for settings does not bend the agent's questions. Nor is a server taken for
//! what it is not: another instance's for this one, its own for an upstream.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex, MutexGuard};

use nix::sys::signal::Signal;

use crate::support::agent::Call;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, own, owner};
use crate::support::processes::{servers_in, signal};
use crate::support::rejoin::bindir_with;
use crate::support::transition::Promotion;
use crate::support::{at_once, wait_until};

/// The agent's role. The tests themselves are `postgres`.
const ROLE: &str = "agent";

/// How one way of being shut out is made: the method for the agent's role in `pg_hba.conf`, statements on the primary.
struct Way {
    what: &'static str,
    method: &'static str,
    statements: &'static [&'static str],
    undo: &'static [&'static str],
    /// Part of the warning.
    says: &'static str,
}

const fn by_method(what: &'static str, method: &'static str, says: &'static str) -> Way {
    Way { what, method, statements: &[], undo: &[], says }
}

const fn by_statements(
    what: &'static str,
    statements: &'static [&'static str],
    undo: &'static [&'static str],
    says: &'static str,
) -> Way {
    Way { what, method: "trust", statements, undo, says }
}

const WAYS: [Way; 14] = [
    by_method("a SCRAM password is wanted", "scram-sha-256", "password"),
    by_method("an MD5 password is wanted", "md5", "password"),
    by_method("a plain password is wanted", "password", "password"),
    by_method("PAM is asked", "pam", "password"),
    by_method("it is rejected", "reject", "pg_hba.conf rejects connection"),
    by_method("it is not mentioned", "", "no pg_hba.conf entry"),
    by_method("it is another user's", "peer", "Peer authentication failed"),
    by_statements(
        "it may not log in",
        &["alter role agent nologin"],
        &["alter role agent login"],
        "not permitted to log",
    ),
    by_statements(
        "the role is gone",
        &["alter role agent rename to other"],
        &["alter role other rename to agent"],
        "does not exist",
    ),
    by_statements(
        "the role has used up its connections",
        &["alter role agent connection limit 0"],
        &["alter role agent connection limit -1"],
        "too many connections for role",
    ),
    by_statements(
        "the database is gone",
        &["alter database home rename to moved"],
        &["alter database moved rename to home"],
        "does not exist",
    ),
    by_statements(
        "the database lets nobody in",
        &["alter database home allow_connections false"],
        &["alter database home allow_connections true"],
        "not currently accepting connections",
    ),
    by_statements(
        "the role may not enter the database",
        &["revoke connect on database home from public"],
        &["grant connect on database home to public"],
        "permission denied for database",
    ),
    by_statements(
        "a library of the role is missing",
        &["alter role agent set session_preload_libraries = 'nowhere'"],
        &["alter role agent reset session_preload_libraries"],
        "could not access file",
    ),
];

/// A setting of the role that would change what the agent's session does.
const SETTINGS: [&str; 20] = [
    "default_transaction_isolation = 'serializable'",
    "default_transaction_read_only = on",
    "default_transaction_deferrable = on",
    "statement_timeout = 1",
    "lock_timeout = 1",
    "idle_in_transaction_session_timeout = 1",
    "search_path = 'nowhere'",
    "role = 'nobody'",
    "row_security = off",
    "client_min_messages = 'debug5'",
    "local_preload_libraries = 'nowhere'",
    "exit_on_error = on",
    "jit_above_cost = 0",
    "datestyle = 'SQL, DMY'",
    "timezone = 'Asia/Kathmandu'",
    "client_encoding = 'LATIN1'",
    "bytea_output = 'escape'",
    "application_name = 'other'",
    "quote_all_identifiers = on",
    "synchronous_commit = remote_apply",
];

/// More of them, with the versions that have each.
const SETTINGS_OF_SOME: [(&str, std::ops::Range<u32>); 5] = [
    ("idle_session_timeout = 1", 14..u32::MAX),
    ("transaction_timeout = 1", 17..u32::MAX),
    ("force_parallel_mode = regress", 0..16),
    ("debug_parallel_query = regress", 16..u32::MAX),
    ("standard_conforming_strings = off", 0..19),
];

/// Puts the owner's password file there for as long as the value lives. It is one for all tests.
struct PasswordFile {
    _lock: MutexGuard<'static, ()>,
}

static ONE_PASSWORD_FILE: Mutex<()> = Mutex::new(());

impl PasswordFile {
    fn of(text: &str, mode: u32) -> PasswordFile {
        let _lock = ONE_PASSWORD_FILE.lock().unwrap_or_else(|e| e.into_inner());
        let path = owner().dir.join(".pgpass");
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        own(&path);
        PasswordFile { _lock }
    }
}

impl Drop for PasswordFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(owner().dir.join(".pgpass"));
    }
}

/// A primary and a standby, with a role and a database for the agent.
fn pair() -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let primary = cluster.node("srv1");
    let_in(&primary, "trust");
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    primary.sql("create role agent login replication in role pg_monitor password 'secret: \\'");
    primary.sql("create role nobody");
    primary.sql("grant nobody to agent");
    primary.sql("create database home");
    let standby = cluster.backup_of(&primary, "srv2");
    standby.run_as_standby();
    primary.await_streaming("srv2");
    (cluster, primary, standby)
}

/// Lets the agent's role in by this method, or not at all.
fn let_in(node: &Node, method: &str) {
    let agent = if method.is_empty() { String::new() } else { format!("local all {ROLE} {method}\n") };
    let text = format!("local all postgres trust\nlocal replication all trust\n{agent}");
    node.write("pg_hba.conf", &text);
    if node.seen() != Seen::Down {
        node.sql("select pg_reload_conf()");
        // The postmaster reads the file at a moment of its own, and what it has read is seen from a new connection.
        let (wanted, rules) = (if method.is_empty() { 2 } else { 3 }, "select count(*) from pg_hba_file_rules");
        wait_until("the rules", || node.sql(rules) == wanted.to_string());
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
}

fn call(node: &Node, action: &str) -> Call {
    node.call(action).parameter("pguser", ROLE).parameter("pgdatabase", "home")
}

fn take(way: &Way, primary: &Node, standby: &Node) {
    for node in [primary, standby] {
        let_in(node, way.method);
    }
    run_all(way.statements, primary);
    primary.await_streaming("srv2");
}

fn run_all(statements: &[&str], primary: &Node) {
    for statement in statements {
        primary.sql(statement);
    }
}

/// Debian's servers have all methods of authentication, and others do not.
fn is_built_with(node: &Node, library: &str) -> bool {
    node.sql("select setting from pg_config where name = 'CONFIGURE'").contains(&format!("--with-{library}"))
}

#[test]
#[ignore = "long"]
fn a_server_that_does_not_let_the_agent_in_is_alive() {
    let (_cluster, primary, standby) = pair();
    // Another test's file would let the agent in.
    let _file = PasswordFile::of("", 0o600);
    let lacking = ["pam", "ldap"].into_iter().filter(|it| !is_built_with(&primary, it)).collect::<Vec<_>>();
    for way in WAYS.iter().filter(|way| !lacking.iter().any(|it| way.method.starts_with(it))) {
        take(way, &primary, &standby);
        for (node, code) in [(&primary, 8), (&standby, 0)] {
            let answer = call(node, "monitor").run();
            assert_eq!(answer.code, code, "{}: {answer:#?}", way.what);
            assert_eq!(answer.logged("refuses the agent"), 1, "{}: {answer:#?}", way.what);
            assert!(answer.logged(way.says) == 1, "{}: {answer:#?}", way.what);
            let answer = call(node, "monitor").meta("interval", "0").run();
            assert_eq!(answer.code, code, "{}: {answer:#?}", way.what);
        }
        run_all(way.undo, &primary);
        let_in(&primary, "trust");
        let_in(&standby, "trust");
        primary.await_streaming("srv2");
        call(&primary, "monitor").run().expect_code(8);
        call(&standby, "monitor").run().expect_code(0);
    }
}

#[test]
#[ignore = "long"]
fn a_setting_of_the_role_does_not_reach_the_agent() {
    let (cluster, primary, standby) = pair();
    cluster.attributes.set_score("srv1", "1001");
    let more =
        SETTINGS_OF_SOME.into_iter().filter(|(_, versions)| versions.contains(&crate::support::node::major_version()));
    for setting in SETTINGS.into_iter().chain(more.map(|(setting, _)| setting)) {
        let (name, _) = setting.split_once(' ').unwrap();
        primary.sql(&format!("alter role agent set {setting}"));
        primary.await_streaming("srv2");
        for (node, code) in [(&primary, 8), (&standby, 0)] {
            let answer = call(node, "monitor").timeout(8_000).run();
            assert_eq!(answer.code, code, "{setting}: {answer:#?}");
            let said: Vec<_> =
                ["cannot", "refuses", "not updated"].iter().filter(|word| answer.logged(word) > 0).collect();
            assert!(said.is_empty(), "{setting}: {answer:#?}");
        }
        primary.sql(&format!("alter role agent reset {name}"));
    }
    let promotion = Promotion::new(&standby, &["srv2"]);
    primary.sql("alter role agent set default_transaction_isolation = 'serializable'");
    primary.await_streaming("srv2");
    promotion.announce(&[&standby]);
    assert!(cluster.attributes.paper("srv2").starts_with("vote "), "{}", cluster.attributes.paper("srv2"));
}

/// psql under the same user would get in, and so does the agent.
#[test]
fn the_owners_password_file_lets_the_agent_in() {
    let (_cluster, primary, standby) = pair();
    let line = format!("{}:5999:home:agent:secret\\: \\\\\n", primary.sockets.display());
    for (text, mode, refused) in [
        (format!("# the agent's\n{line}"), 0o600, ""),
        ("*:*:*:agent:secret\\: \\\\\n".to_owned(), 0o400, ""),
        (line.clone(), 0o640, "chmod 0600"),
        ("*:*:*:agent:other\n".to_owned(), 0o600, "password authentication failed"),
        ("*:*:other:agent:secret\n".to_owned(), 0o600, "has no line for"),
    ] {
        let _file = PasswordFile::of(&text, mode);
        for method in ["scram-sha-256", "password"] {
            let_in(&primary, method);
            let answer = call(&primary, "monitor").run().expect_code(8);
            let logged = answer.logged("refuses the agent");
            assert_eq!(logged, usize::from(!refused.is_empty()), "{text} {method}: {answer:#?}");
            assert!(refused.is_empty() || answer.logged(refused) == 1, "{text} {method}: {answer:#?}");
            let_in(&primary, "trust");
            call(&primary, "monitor").run().expect_code(8);
        }
    }
    let _file = PasswordFile::of("*:*:*:agent:secret\\: \\\\\n", 0o600);
    primary.sql("alter role agent valid until '2000-01-01'");
    primary.await_streaming("srv2");
    for (node, code) in [(&primary, 8), (&standby, 0)] {
        let_in(node, "scram-sha-256");
        let answer = call(node, "monitor").run().expect_code(code);
        assert_eq!(answer.logged("password authentication failed"), 1, "{answer:#?}");
    }
}

/// What is the same for minutes is said once, and shown where `crm_mon` shows the node's attributes.
#[test]
#[ignore = "long"]
fn a_refusal_is_told_once_and_shown() {
    let (cluster, primary, _standby) = pair();
    for (method, state) in [("reject", "refuses the agent"), ("trust", "primary"), ("reject", "refuses the agent")] {
        let_in(&primary, method);
        let told: usize =
            (0..3).map(|_| call(&primary, "monitor").run().expect_code(8).logged("refuses the agent")).sum();
        assert_eq!(told, usize::from(method == "reject"), "{method}");
        assert_eq!(cluster.attributes.state("srv1"), state);
    }
}

#[test]
fn a_server_that_does_not_let_the_agent_in_is_demoted_and_promoted() {
    at_once(&["scram-sha-256", "reject"], |method| {
        let (cluster, primary, standby) = pair();
        for node in [&primary, &standby] {
            let_in(node, method);
        }
        call(&primary, "demote").run().expect_code(0);
        primary.await_seen(Seen::Standby);
        for node in [&primary, &standby] {
            let notify = call(node, "notify").meta("notify_type", "pre").meta("notify_operation", "promote");
            let notify = notify.meta("notify_unpromoted_uname", "srv1 srv2").meta("notify_active_uname", "srv1 srv2");
            notify.meta("notify_promote_uname", "srv1").run().expect_code(0);
        }
        assert!(cluster.attributes.paper("srv1").starts_with("vote "), "{}", cluster.attributes.paper("srv1"));
        call(&primary, "promote").run().expect_code(0);
        primary.await_seen(Seen::Primary);
        call(&primary, "monitor").run().expect_code(8);
        call(&primary, "start").run().expect_code(1).expect_reason("already runs as a primary");
        call(&standby, "stop").run().expect_code(0);
        call(&standby, "start").run().expect_code(0);
        standby.await_seen(Seen::Standby);
    });
}

/// Beside a primary that cannot see it, nobody gives it a score; when that one is lost, it stands for election by itself.
#[test]
#[ignore = "long"]
fn a_standby_that_does_not_let_the_agent_in_stands_for_election() {
    let (cluster, primary, standby) = pair();
    cluster.attributes.set_promoted(&["srv1"]);
    call(&primary, "monitor").run().expect_code(8);
    for node in [&primary, &standby] {
        let_in(node, "reject");
    }
    for action in ["stop", "start"] {
        call(&standby, action).run().expect_code(0);
    }
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=-1000000");
    primary.await_streaming("srv2");
    for _ in 0..3 {
        call(&standby, "monitor").run().expect_code(0);
    }
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=-1000000");
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_promoted(&[]);
    wait_until("it stands for election", || {
        call(&standby, "monitor").run().expect_code(0);
        cluster.attributes.scores() == "srv2=1"
    });
}

/// The primary's node has lost its power: nothing tells the receiver, which shows that it streams for `wal_receiver_timeout`.
#[test]
#[ignore = "long"]
fn a_standby_that_is_fed_by_nobody_stands_for_election() {
    at_once(&["trust", "reject"], |method| {
        let (cluster, primary, standby) = pair();
        cluster.attributes.set_promoted(&["srv1"]);
        cluster.attributes.set_score("srv1", "1001");
        let_in(&standby, method);
        for action in ["stop", "start"] {
            call(&standby, action).run().expect_code(0);
        }
        primary.await_streaming("srv2");
        let monitor = |times| (0..times).for_each(|_| drop(call(&standby, "monitor").run().expect_code(0)));
        monitor(3);
        assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=-1000000", "{method}");
        servers_in(&primary.data).iter().for_each(|process| signal(process.pid, Signal::SIGSTOP));
        cluster.attributes.lose_all_of("srv1");
        monitor(3);
        assert_eq!(cluster.attributes.scores(), "srv2=-1000000", "{method}: its node is not yet found lost");
        cluster.attributes.set_promoted(&[]);
        long_ago(&standby, "/fed_until_ms");
        monitor(2);
        assert_eq!(cluster.attributes.scores(), "srv2=1", "{method}");
    });
}

/// A transaction with more than 64 subtransactions was open when it was started: it lets nobody in before it has seen the end of
/// that, which a primary that is lost never sends.
#[test]
#[ignore = "long"]
fn a_standby_that_waits_for_the_end_of_a_transaction_stands_for_election() {
    let (cluster, primary, standby) = pair();
    let mut client = primary.connect().unwrap();
    primary.sql("create table rows (n int)");
    let subtransaction = "begin insert into rows values (n); exception when division_by_zero then null; end";
    let subtransactions = format!("begin; do $$ begin for n in 1..70 loop {subtransaction}; end loop; end $$");
    client.batch_execute(&subtransactions).unwrap();
    primary.sql("checkpoint");
    primary.await_streaming("srv2");
    standby.sql("checkpoint");
    standby.crash();
    standby.launch();
    primary.await_streaming("srv2");
    assert_eq!(standby.seen(), Seen::Silent, "this proves nothing");
    cluster.attributes.set_promoted(&["srv1"]);
    cluster.attributes.set_score("srv2", "-1000000");
    let monitor = || drop(call(&standby, "monitor").run().expect_code(0));
    (0..3).for_each(|_| monitor());
    assert_eq!(cluster.attributes.scores(), "srv2=-1000000");
    primary.crash();
    cluster.attributes.set_promoted(&[]);
    wait_until("it stands for election", || {
        monitor();
        cluster.attributes.scores() == "srv2=1"
    });
    drop(client);
}

/// The attribute daemon was started anew, and what it knew is gone.
#[test]
fn a_primary_that_does_not_let_the_agent_in_keeps_its_score() {
    let (cluster, primary, _standby) = pair();
    cluster.attributes.set_promoted(&["srv1"]);
    call(&primary, "monitor").run().expect_code(8);
    let_in(&primary, "reject");
    call(&primary, "monitor").run().expect_code(8);
    cluster.attributes.lose_all_of("srv1");
    call(&primary, "monitor").run().expect_code(8);
    assert!(cluster.attributes.scores().starts_with("srv1=1001"), "{}", cluster.attributes.scores());
}

#[test]
#[ignore = "long"]
fn validate_all_names_what_shuts_the_agent_out() {
    let (_cluster, primary, _standby) = pair();
    let_in(&primary, "reject");
    let answer = call(&primary, "validate-all").run().expect_code(0);
    assert!(answer.stdout.contains("refuses the agent") && answer.stdout.contains("pg_hba.conf"), "{answer:#?}");
    let_in(&primary, "trust");
    let answer = call(&primary, "validate-all").run().expect_code(0);
    assert!(!answer.stdout.contains("refuses"), "{answer:#?}");
}

fn notes(of: &Node) -> serde_json::Value {
    serde_json::from_slice(&fs::read(notes_path(of)).unwrap()).unwrap()
}

fn notes_path(of: &Node) -> std::path::PathBuf {
    of.data.with_file_name("run").join(format!("pgbaton-{}.json", of.cluster.resource))
}

/// As if the first look had been at boot.
fn long_ago(of: &Node, pointer: &str) {
    let mut notes = notes(of);
    *notes.pointer_mut(pointer).unwrap_or_else(|| panic!("{pointer} is not noted")) = 0.into();
    fs::write(notes_path(of), notes.to_string()).unwrap();
}

/// The primary cannot see that its standby is away, and the standby cannot see whether the primary is alive, but for its word.
#[test]
#[ignore = "long"]
fn a_standby_that_does_not_stream_strikes_itself_off_beside_a_primary_that_cannot_see_it() {
    for method_of_standby in ["trust", "reject"] {
        let (cluster, primary, standby) = pair();
        let look = |node: &Node, code| drop(call(node, "monitor").run().expect_code(code));
        look(&primary, 8);
        look(&standby, 0);
        let_in(&primary, "reject");
        let_in(&standby, method_of_standby);
        look(&primary, 8);
        cluster.take_address_away();
        primary.sql("select pg_terminate_backend(pid) from pg_stat_replication");
        // A receiver that is just trying tells nothing.
        let look_until = |what: &str, seen: &dyn Fn() -> bool| {
            wait_until(what, || {
                look(&standby, 0);
                seen()
            });
        };
        look_until("it does not stream", &|| !notes(&standby)["unfed"].is_null());
        long_ago(&standby, "/unfed/since_ms");
        look_until("it has heard of the primary", &|| notes(&standby)["unfed"]["words"]["srv1"].is_string());
        for _ in 0..5 {
            look(&standby, 0);
        }
        assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "", "the primary may be dead");
        look(&primary, 8);
        look_until("it strikes itself off", &|| !cluster.attributes.permanent("srv2", "lacks").is_empty());
        let lacks = cluster.attributes.permanent("srv2", "lacks");
        assert!(lacks.contains("it had not streamed for 20 s, while srv1 continued as the primary"), "{lacks}");
        let promotion = Promotion::new(&standby, &["srv2"]);
        primary.crash();
        let_in(&standby, "trust");
        promotion.announce(&[&standby]);
        promotion.promote().expect_code(1).expect_reason("srv2 is not promoted: it ");
        // The primary sees it again.
        primary.run_as_primary();
        cluster.move_address_to(&primary);
        let_in(&primary, "trust");
        primary.await_streaming("srv2");
        long_ago(&primary, "/roster/read_ms");
        look(&primary, 8);
        assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
    }
}

#[test]
#[ignore = "long"]
fn a_primary_that_cannot_see_its_standbys_strikes_off_who_is_not_in_the_cluster() {
    let (cluster, primary, standby) = pair();
    call(&primary, "monitor").run().expect_code(8);
    let_in(&primary, "reject");
    cluster.attributes.set_running(&["srv1", "srv2"]);
    standby.crash();
    call(&primary, "monitor").run().expect_code(8);
    assert!(notes(&primary)["missing"].as_object().unwrap().is_empty(), "it may stream");
    cluster.attributes.lose_all_of("srv2");
    cluster.attributes.set_present(&["srv1"]);
    call(&primary, "monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "", "one look is not enough");
    long_ago(&primary, "/missing/srv2");
    for end in ["for 20 s (unconfirmed)", "had been connected to srv1 for 20 s"] {
        call(&primary, "monitor").run().expect_code(8);
        let lacks = cluster.attributes.permanent("srv2", "lacks");
        assert!(lacks.starts_with("1 - - ") && lacks.ends_with(end), "{lacks}");
    }
}

/// Its node is in standby mode, and no monitor runs there.
#[test]
#[ignore = "long"]
fn a_primary_that_cannot_see_its_standbys_strikes_off_who_is_stopped() {
    let (cluster, primary, standby) = pair();
    call(&primary, "monitor").run().expect_code(8);
    let_in(&primary, "reject");
    call(&standby, "stop").run().expect_code(0);
    cluster.attributes.set_running(&["srv1"]);
    call(&primary, "monitor").run().expect_code(8);
    long_ago(&primary, "/missing/srv2");
    call(&primary, "monitor").run().expect_code(8);
    assert_ne!(cluster.attributes.permanent("srv2", "lacks"), "");
}

/// After its next boot it would take the other node for the last primary, and itself for one that was passed over.
#[test]
#[ignore = "long"]
fn a_node_that_is_promoted_while_it_refuses_the_agent_is_on_record() {
    let (cluster, primary, standby) = pair();
    call(&primary, "monitor").run().expect_code(8);
    let_in(&standby, "reject");
    primary.crash();
    cluster.take_address_away();
    let promotion = Promotion::new(&standby, &["srv2"]);
    let notify = promotion.told(call(&standby, "notify"));
    notify.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
    promotion.told(call(&standby, "promote")).run().expect_code(0);
    call(&standby, "monitor").run().expect_code(8);
    assert!(cluster.attributes.record().contains(" srv2 1@0/0 2@"), "{}", cluster.attributes.record());
}

/// The postmaster is well, and no session can begin: not in another database either.
#[test]
#[ignore = "long"]
fn a_server_whose_every_answer_is_an_error_of_its_files_has_failed() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    node.run_as_primary();
    node.call("monitor").run().expect_code(8);
    let map = node.data.join("global/pg_filenode.map");
    let whole = fs::read(&map).unwrap();
    fs::write(&map, vec![0; whole.len()]).unwrap();
    let answer = node.call("monitor").run().expect_code(9);
    assert!(answer.reason().contains("it answers only with an error: relation mapping file"), "{answer:#?}");
    fs::write(&map, whole).unwrap();
    node.call("monitor").run().expect_code(8);
}

/// Pacemaker promotes nobody else before these have ended.
#[test]
#[ignore = "long"]
fn no_action_waits_to_its_end_for_such_a_server_where_another_node_can_go_on() {
    at_once(&[("start", 5), ("demote", 1), ("promote", 1)], |(action, code)| {
        let (cluster, primary, _standby) = pair();
        primary.call("monitor").run().expect_code(8);
        cluster.attributes.set_running(&["srv2"]);
        if *action != "demote" {
            primary.stop_fast();
        }
        let map = primary.data.join("global/pg_filenode.map");
        let damage = || fs::write(&map, vec![0; fs::read(&map).unwrap().len()]).unwrap();
        let call = primary.call(action).timeout(120_000);
        let answer = if *action == "demote" {
            // Only its next server reads that.
            let script = format!(
                "case \"$*\" in *-C*) ;; *) head -c 512 /dev/zero 1<>{};; esac\nexec $real \"$@\"",
                map.display()
            );
            call.parameter("bindir", bindir_with(&primary, "postgres", &script).to_str().unwrap()).run_to_the_end()
        } else {
            damage();
            call.run_to_the_end()
        };
        answer.expect_code(*code).expect_reason("the server is unresponsive: it answers only with an error");
    });
}

/// An authentication that asks somebody else who does not answer. The password is there, so that it is asked for.
#[test]
#[ignore = "long"]
fn an_authentication_that_hangs_is_no_hung_server() {
    let (_cluster, primary, _standby) = pair();
    if !is_built_with(&primary, "ldap") {
        return crate::support::report_skipped("this PostgreSQL is built without LDAP");
    }
    let _file = PasswordFile::of("*:*:*:agent:any\n", 0o600);
    // Nobody answers there: a listener that accepts nothing.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port();
    let_in(&primary, &format!("ldap ldapserver=127.0.0.1 ldapport={port} ldapprefix=\"cn=\" ldapsuffix=\"\""));
    let answer = call(&primary, "monitor").timeout(5_000).run().expect_code(8);
    assert_eq!(answer.logged("requests an authentication that never completes"), 1, "{answer:#?}");
    drop(silent);
}

/// A parameter that names another instance's server, or none: this instance is asked where it says that it listens.
#[test]
fn the_server_of_another_instance_is_not_believed() {
    let cluster = Cluster::new();
    let other = cluster.node("other");
    other.run_as_primary();
    let node = cluster.node("srv1");
    node.run_as_standby();
    for pghost in [other.sockets.to_str().unwrap(), "/nowhere"] {
        let answer = node.call("monitor").parameter("pghost", pghost).run().expect_code(0);
        assert_eq!(answer.logged("correct pghost or pgport"), 1, "{answer:#?}");
        node.call("demote").parameter("pghost", pghost).run().expect_code(0);
        node.call("start").parameter("pghost", pghost).run().expect_code(0);
    }
    // Nothing tells where this one listens.
    node.write("postmaster.pid", "");
    let answer = node.call("monitor").parameter("pghost", other.sockets.to_str().unwrap()).run();
    assert_ne!(answer.code, 8, "{answer:#?}");
    assert_eq!(other.seen(), Seen::Primary);
}

/// With the address still on its node, an old primary that has become a standby would be fed by itself.
#[test]
#[ignore = "long"]
fn a_standby_that_streams_from_itself_does_not_count_as_streaming() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    cluster.move_address_to(&node);
    node.run_as_standby();
    let streaming = "select count(*) from pg_stat_wal_receiver where status = 'streaming'";
    wait_until("it streams from itself", || node.sql(streaming) == "1");
    for _ in 0..2 {
        node.call("monitor").run().expect_code(0);
    }
    assert_eq!(cluster.attributes.state("srv1"), "streaming from itself");
}

/// The files of `mmap` stand in for those in /dev/shm, which the tests share. Before version 15 a login needs none.
#[test]
fn a_server_without_its_shared_memory_has_failed() {
    if crate::support::node::major_version() < 15 {
        return;
    }
    let node = Cluster::new().node("srv1");
    node.configure("dynamic_shared_memory_type = mmap");
    node.run_as_primary();
    node.call("monitor").run().expect_code(8);
    for file in fs::read_dir(node.data.join("pg_dynshmem")).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    node.call("monitor").run().expect_code(9).expect_reason("shared memory");
}
