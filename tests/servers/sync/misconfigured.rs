//! A failover while a mistake in the files makes PostgreSQL ignore every reload.

use std::fs;

use crate::support::node::{Node, change_notes};
use crate::support::synchronous::{Trio, setting, waiting_commit};
use crate::support::transition::Promotion;
use crate::support::wait_until;

const TYPO: &str = "work_mem = 64 MB";
const FILE: &str = "postgresql.conf";

/// Returns the file's text from before.
fn add_line(node: &Node, file: &str, line: &str) -> String {
    let text = fs::read_to_string(node.data.join(file)).unwrap();
    node.write(file, &format!("{text}\n{line}\n"));
    text
}

fn monitor(trio: &Trio, node: &Node) {
    trio.call(node, "monitor").run().expect_code(0);
    change_notes(node, |notes| notes["next_start"]["ask_ms"] = 0.into());
}

/// Monitors the node until its report has a mistake, or none, and returns it. An examination may run out of time.
fn report(trio: &Trio, node: &Node, has_mistake: bool) -> String {
    let name = format!("pgbaton-{}-about", trio.cluster.resource);
    let about = || trio.cluster.attributes.all(&name).remove(&node.name).unwrap_or_default();
    wait_until("the report", || {
        monitor(trio, node);
        about().contains("mistake=") == has_mistake
    });
    about()
}

fn lose_primary(trio: &Trio) {
    trio.srv1.await_streaming("srv2");
    trio.srv1.await_streaming("srv3");
    trio.lose(&[&trio.srv1]);
}

#[test]
fn a_standby_takes_over_and_its_commits_wait_for_the_other() {
    for file in [FILE, "postgresql.auto.conf"] {
        let trio = Trio::in_sync();
        for standby in [&trio.srv2, &trio.srv3] {
            monitor(&trio, standby);
            add_line(standby, file, TYPO);
            monitor(&trio, standby);
        }
        lose_primary(&trio);
        trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
        assert!(!trio.cluster.attributes.scores().contains("srv2=-"));
        assert_eq!(setting(&trio.srv2), "ANY 1 (srv3)");
        let commit = waiting_commit(&trio.srv2, 1);
        trio.cluster.move_address_to(&trio.srv2);
        assert!(commit.join().unwrap());
    }
}

#[test]
fn a_stricter_setting_will_do() {
    let trio = Trio::in_sync();
    monitor(&trio, &trio.srv2);
    add_line(&trio.srv2, FILE, TYPO);
    trio.call(&trio.srv1, "demote").run().expect_code(0);
    trio.cluster.attributes.set_promoted(&[]);
    let answer = trio.promote(&[&trio.srv2, &trio.srv1, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("promoting with the present one"), 1, "{answer:#?}");
    assert_eq!(setting(&trio.srv2), "ANY 1 (srv3)");
}

#[test]
fn without_a_safe_setting_it_withdraws_until_the_file_is_corrected() {
    let trio = Trio::in_sync();
    let (attributes, server) = (&trio.cluster.attributes, trio.srv2.postmaster());
    let correct = add_line(&trio.srv2, FILE, TYPO);
    report(&trio, &trio.srv2, true);
    lose_primary(&trio);
    let notify = trio.with(Promotion::new(&trio.srv2, &["srv2", "srv3"]).told(trio.srv2.call("notify")));
    notify.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
    assert!(attributes.paper("srv2").contains("mistake"), "{}", attributes.paper("srv2"));
    wait_until("its state", || {
        assert!(attributes.scores().contains("srv2=-"), "{}", attributes.scores());
        monitor(&trio, &trio.srv2);
        attributes.state("srv2") == "not to be promoted"
    });

    trio.srv2.write(FILE, &correct);
    wait_until("its score", || {
        monitor(&trio, &trio.srv2);
        !attributes.scores().contains("srv2=-")
    });
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!((setting(&trio.srv2).as_str(), trio.srv2.postmaster()), ("ANY 1 (srv3)", server));
}

/// Pacemaker demotes a crashed primary before it stops it. No monitor has seen the mistake.
#[test]
fn it_withdraws_after_a_crash_of_the_primarys_server_too() {
    let trio = Trio::in_sync();
    add_line(&trio.srv2, FILE, TYPO);
    lose_primary(&trio);
    let notify = trio.with(Promotion::new(&trio.srv2, &["srv2", "srv3"]).told(trio.srv2.call("notify")));
    let notify = notify.meta("notify_demote_uname", "srv1").meta("notify_stop_uname", "srv1");
    let answer = notify.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
    assert!(trio.cluster.attributes.scores().contains("srv2=-"), "{answer:#?}");
}

/// The agent goes by PostgreSQL's words, so each is compared with what a reload really does.
#[test]
fn the_report_tells_which_mistakes_block_a_reload() {
    let mut trio = Trio::new();
    trio.parameters.clear();
    let node = &trio.srv2;
    let lines = [TYPO, "work_men = 1", "include 'absent'", "include_dir 'absent'", "include ''", "work_mem = nonsense"];
    for line in lines {
        let correct = add_line(node, FILE, line);
        let about = report(&trio, node, true);
        let is_blocked = node.sql("select bool_or(applied) from pg_file_settings") == "f";
        assert!(about.contains("stuck-with=") == is_blocked, "{line}: {about}");
        node.write(FILE, &correct);
        report(&trio, node, false);
    }
}
