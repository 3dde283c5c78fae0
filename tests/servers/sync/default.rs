//! Without the parameter `sync`, commits are synchronous, and no setting of the administrator's is weakened.

use std::fs;

use crate::support::node::Node;
use crate::support::synchronous::{Trio, setting, waiting_commit};
use crate::support::wait_until;

const FULL: &str = "2 srv1,srv2,srv3";
const OWN: &str = "ANY 2 (srv1, srv2, srv3)";

fn trio_without_the_parameter() -> Trio {
    Trio { parameters: vec![("sync", "")], ..Trio::new() }
}

fn set_in_postgresql_conf(node: &Node, names: &str) {
    let (path, loaded) = (node.data.join("postgresql.conf"), node.sql("select pg_conf_load_time()"));
    fs::write(&path, format!("{}\nsynchronous_standby_names = '{names}'\n", fs::read_to_string(&path).unwrap()))
        .unwrap();
    node.sql("select pg_reload_conf()");
    wait_until("the reload", || node.sql("select pg_conf_load_time()") != loaded);
}

#[test]
fn commits_wait_before_and_after_a_failover() {
    let trio = trio_without_the_parameter();
    trio.await_claim(FULL);
    assert_eq!(setting(&trio.srv1), "ANY 1 (srv2, srv3)");
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    assert_eq!(setting(&trio.srv2), "ANY 1 (srv3)");

    // srv3 has had no monitor, and so has no mark: the record alone binds it.
    trio.lose(&[&trio.srv1]);
    trio.promote(&[&trio.srv3, &trio.srv2]).expect_code(0);
    assert_eq!(setting(&trio.srv3), "ANY 1 (srv2)");
    drop(waiting_commit(&trio.srv3, 1));
}

/// No record protects those commits yet.
#[test]
fn the_first_commits_of_a_new_cluster_wait_too() {
    for value in ["", "on"] {
        let trio = Trio { parameters: vec![("sync", value)], ..Trio::new() };
        trio.lose(&[&trio.srv1]);
        trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
        assert_eq!([setting(&trio.srv2), trio.claim()], ["ANY 1 (srv3)", ""], "sync={value}");
        drop(waiting_commit(&trio.srv2, 1));
    }
}

#[test]
fn a_notification_goes_by_the_monitors_mark() {
    let trio = trio_without_the_parameter();
    trio.notify(&trio.srv1, ("pre", "stop"), "srv3");
    assert_eq!([setting(&trio.srv1), trio.claim()], ["", ""]);
    trio.notify(&trio.srv1, ("post", "start"), "srv3");
    trio.await_claim(FULL);
    trio.notify(&trio.srv1, ("pre", "stop"), "srv3");
    assert_eq!(setting(&trio.srv1), "ANY 1 (srv2)");
}

#[test]
fn the_administrators_setting_stays_through_monitors_and_a_promotion() {
    let trio = trio_without_the_parameter();
    for node in [&trio.srv1, &trio.srv2, &trio.srv3] {
        set_in_postgresql_conf(node, OWN);
    }
    trio.await_state("primary");
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    assert_eq!([setting(&trio.srv1), setting(&trio.srv2), trio.claim()], [OWN, OWN, ""]);
    trio.lose(&[&trio.srv1]);
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!([setting(&trio.srv2), trio.claim()], [OWN, ""]);
}

#[test]
fn a_setting_that_the_administrator_adds_later_is_not_hidden() {
    let trio = trio_without_the_parameter();
    trio.await_claim(FULL);
    set_in_postgresql_conf(&trio.srv1, OWN);
    trio.await_claim("");
    trio.await_state("primary");
    assert_eq!(setting(&trio.srv1), OWN);
}

#[test]
fn an_obstacle_fails_no_start_and_is_told_until_it_is_gone_or_accepted() {
    let mut trio = trio_without_the_parameter();
    trio.cluster.attributes.set_members(&["srv1", "srv2", "srv3", "SRV3"]);
    trio.call(&trio.srv3, "start").run().expect_code(0);
    let log = trio.await_state("primary, sync fails");
    assert!(log.contains("commits are asynchronous") && log.contains("ignores case"), "{log}");
    assert_eq!([setting(&trio.srv1), trio.claim()], ["", ""]);

    trio.parameters = vec![("sync", "off")];
    trio.await_state("primary");
    trio.parameters = vec![("sync", "")];
    trio.cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    trio.await_claim(FULL);
}
