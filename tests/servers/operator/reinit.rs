//! A clone that an administrator asks for, and the list of what it keeps aside.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use pgbaton::internals::instance::Instance;
use pgbaton::internals::instance::rejoin::inventory;
use pgbaton::internals::parameters::Parameters;
use pgbaton::internals::sys::Deadline;

use crate::support::agent::Call;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen};
use crate::support::rejoin::{Diverged, bindir_with, diverged, expect_following, primary_and_standby};
use crate::support::wait_until;

fn order(nodes: &str) -> String {
    format!("{} clone {nodes}", pgbaton::internals::sys::now().as_secs())
}

fn call(node: &Node, action: &str) -> Call {
    node.call(action).parameter("rejoin", "none")
}

fn asked(node: &Node, order: &str) -> Call {
    call(node, "monitor").parameter("request", order)
}

fn expect_reply(node: &Node, words: &str) {
    let about = &node.cluster.attributes.all(&format!("pgbaton-{}-about", node.cluster.resource))[&node.name];
    assert!(about.contains(words), "{about}");
}

fn monitor_until_streaming(node: &Node, monitor: &Call) {
    wait_until("it streams", || {
        monitor.run().expect_code(0);
        node.seen() == Seen::Standby && node.cluster.attributes.state(&node.name) == "streaming"
    });
}

fn in_service() -> (Node, Node) {
    let (cluster, primary, standby) = primary_and_standby();
    cluster.attributes.set_promoted(&["srv1"]);
    monitor_until_streaming(&standby, &call(&standby, "monitor"));
    (primary, standby)
}

fn kept_long_ago(node: &Node) -> PathBuf {
    let kept = node.directory_beside("data.kept-20200101T000000Z-1-0-100");
    fs::write(kept.join("README.txt"), "Kept aside by pgbaton\nNumber: 1\nThe primary has all of it.\n").unwrap();
    kept
}

/// Why each kept directory may not be removed, newest first.
fn needs_for_kept(node: &Node) -> Vec<Option<String>> {
    let instance = Instance::new(&Parameters::read(|name| node.data.to_str().filter(|_| name == "pgdata")), "pg");
    let items = inventory::list(&instance, Deadline::after(Duration::from_secs(30))).unwrap();
    items.iter().map(|item| inventory::need_for(&instance, item)).collect()
}

#[test]
fn a_standby_is_cloned_once_whatever_rejoin_says_and_lists_its_old_directory() {
    let (primary, standby) = in_service();
    let order = order("srv2");
    let failing = bindir_with(&standby, "pg_basebackup", "exit 1");
    let begun = asked(&standby, &order).parameter("bindir", failing.to_str().unwrap()).run().expect_code(0);
    assert_eq!((begun.logged("cloning from srv1 on request"), begun.logged("instead of")), (1, 0), "{begun:#?}");
    expect_reply(&standby, " done");
    wait_until("the directory is aside", || !standby.kept_aside().is_empty());
    call(&standby, "stop").run().expect_code(0);
    call(&standby, "start").run_to_the_end().expect_code(0);
    monitor_until_streaming(&standby, &asked(&standby, &order));
    expect_following(&standby, &primary);

    let [kept] = &standby.kept_aside()[..] else { panic!("{:?}", standby.kept_aside()) };
    let listed = standby.cluster.attributes.permanent("srv2", "kept");
    let [name, bytes, "commits"] = listed.split(' ').collect::<Vec<_>>()[..] else { panic!("{listed}") };
    assert!(kept.ends_with(format!("data.kept-{name}")) && bytes.parse::<u64>().unwrap() > 1 << 20, "{listed}");
    fs::remove_dir_all(kept).unwrap();
    call(&standby, "monitor").run().expect_code(0);
    assert_eq!(standby.cluster.attributes.permanent("srv2", "kept"), "");
}

#[test]
#[ignore = "long"]
fn a_standby_that_pacemaker_shows_in_its_former_role_is_cloned() {
    let (primary, standby) = in_service();
    primary.cluster.attributes.set_promoted(&["srv1", "srv2"]);
    let monitor = asked(&standby, &order("srv2"));
    monitor.run().expect_code(0);
    expect_reply(&standby, " done");
    wait_until("the directory is aside", || !standby.kept_aside().is_empty());
    monitor_until_streaming(&standby, &monitor);
}

#[test]
fn neither_a_primary_nor_the_last_copy_is_touched() {
    let (primary, standby) = in_service();
    let servers = [primary.postmaster(), standby.postmaster()];
    primary.cluster.attributes.set_promoted(&[]);
    asked(&primary, &order("srv1")).run().expect_code(8);
    expect_reply(&primary, "refused it is a primary");
    asked(&standby, &order("srv2")).run().expect_code(0);
    expect_reply(&standby, "refused there is no primary");
    assert_eq!([primary.postmaster(), standby.postmaster()], servers);

    // The cluster has not noticed yet.
    primary.cluster.attributes.set_promoted(&["srv1"]);
    primary.crash();
    asked(&standby, &order("srv2 srv1")).run().expect_code(0);
    wait_until("it is back", || call(&standby, "monitor").run().code == 0 && standby.seen() == Seen::Standby);
    expect_reply(&standby, "failed srv1 cannot be cloned yet");
    assert!(standby.kept_aside().is_empty());
}

#[test]
#[ignore = "long"]
fn a_request_that_is_interrupted_before_anything_is_moved_is_called_off() {
    let (primary, standby) = in_service();
    let hanging = bindir_with(&standby, "psql", "exec sleep 600");
    asked(&standby, &order("srv2")).parameter("bindir", hanging.to_str().unwrap()).run().expect_code(0);
    expect_reply(&standby, " done");
    call(&standby, "stop").run().expect_code(0);
    call(&standby, "start").run().expect_code(0);
    expect_reply(&standby, "failed it was interrupted");
    expect_following(&standby, &primary);
    assert!(standby.kept_aside().is_empty());
}

/// A soft error would be retried ten times, and an election waits for each start.
#[test]
fn an_instance_that_has_lost_its_wal_directory_fails_for_good_and_is_cloned_on_request() {
    let (primary, standby) = in_service();
    standby.crash();
    call(&standby, "stop").run().expect_code(0);
    fs::remove_dir_all(standby.data.join("pg_wal")).unwrap();
    call(&standby, "start").run().expect_code(5).expect_reason("pg_wal is missing").expect_reason("pgbaton reinit");
    call(&standby, "stop").run().expect_code(0);

    standby.cluster.attributes.set(&format!("pgbaton-{}-request", standby.cluster.resource), "srv2", &order("srv2"));
    call(&standby, "start").run_to_the_end().expect_code(0);
    monitor_until_streaming(&standby, &call(&standby, "monitor"));
    expect_following(&standby, &primary);
    assert_eq!(standby.kept_aside().len(), 1);
}

#[test]
#[ignore = "long"]
fn a_start_that_would_fail_takes_a_fresh_order_instead() {
    let Diverged { cluster, old, new } = diverged();
    let leave = |order: &str| cluster.attributes.set(&format!("pgbaton-{}-request", cluster.resource), "srv1", order);
    leave("1000 clone srv1");
    call(&old, "start").run().expect_code(1).expect_reason("pgbaton reinit");
    assert!(old.kept_aside().is_empty());

    leave(&order("srv1"));
    call(&old, "start").run().expect_code(0);
    monitor_until_streaming(&old, &call(&old, "monitor"));
    expect_following(&old, &new);
    assert!(cluster.attributes.permanent("srv1", "kept").ends_with(" commits=1"));
}

#[test]
#[ignore = "long"]
fn a_half_rewound_instance_is_cloned_and_keeps_its_wal() {
    let Diverged { cluster, old, new } = diverged();
    let script = "case \"$*\" in *--dry-run*|*--version*) exec $real \"$@\";; esac; $real \"$@\"; exit 1";
    let failing = bindir_with(&old, "pg_rewind", script);
    old.call("start").parameter("bindir", failing.to_str().unwrap()).run_to_the_end().expect_code(0);
    call(&old, "start").run().expect_code(1).expect_reason("half rewound");
    let whole = kept_long_ago(&old);
    fs::write(whole.join("PG_VERSION"), "15\n").unwrap();
    assert!(needs_for_kept(&old).into_iter().flatten().any(|why| why.contains("holds no database")));
    fs::remove_dir_all(whole).unwrap();

    cluster.attributes.set(&format!("pgbaton-{}-request", cluster.resource), "srv1", &order("srv1"));
    call(&old, "start").parameter("keep_aside", "1").run().expect_code(0);
    monitor_until_streaming(&old, &call(&old, "monitor"));
    expect_following(&old, &new);
    assert_eq!(old.kept_aside().len(), 2);
}

#[test]
#[ignore = "long"]
fn a_copy_of_another_standby_follows_the_primary() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    cluster.attributes.set_promoted(&["srv1"]);
    cluster.attributes.set_address("srv3", standbys[1].sockets.to_str().unwrap());
    primary.sql("create table rows (n int)");
    primary.call("monitor").run().expect_code(8);
    standbys.iter().for_each(|standby| monitor_until_streaming(standby, &call(standby, "monitor")));

    monitor_until_streaming(&standbys[0], &asked(&standbys[0], &order("srv2 srv3")));
    expect_following(&standbys[0], &primary);
    assert!(fs::read_to_string(standbys[0].data.join("backup_label.old")).unwrap().contains("BACKUP FROM: standby"));
}

#[test]
fn a_requested_clone_displaces_nothing_and_the_last_database_is_not_removed() {
    let (_primary, standby) = in_service();
    kept_long_ago(&standby);
    monitor_until_streaming(&standby, &asked(&standby, &order("srv2")).parameter("keep_aside", "1"));
    assert_eq!(standby.kept_aside().len(), 2);

    assert_eq!(needs_for_kept(&standby), [None, None]);
    standby.stop_fast();
    fs::remove_file(standby.data.join("PG_VERSION")).unwrap();
    assert!(matches!(&needs_for_kept(&standby)[..], [Some(why), None] if why.contains("holds no database")));
}

#[test]
#[ignore = "long"]
fn a_standby_that_streams_is_not_given_up_while_another_copy_is_unfinished() {
    let (_primary, standby) = in_service();
    standby.cluster.attributes.set(&format!("{}-state", standby.cluster.resource), "srv3", "cloning fails");
    asked(&standby, &order("srv2")).run().expect_code(0);
    expect_reply(&standby, "refused it streams, and srv3");
}
