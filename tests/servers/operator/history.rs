//! The ledger of promotions: what the agent enters.

use std::fs;
use std::path::PathBuf;

use crate::support::node::Node;
use crate::support::rejoin::{primary_and_standby, promote};

fn ledger_file(node: &Node) -> PathBuf {
    node.cluster.home().join(format!("store/properties/pgbaton-{}-ledger", node.cluster.resource))
}

/// Promotes srv2 after srv1 was told of its demotion, and returns the ledger. The record is written in any case.
fn ledger_after(meanwhile: impl Fn(&Node, &Node)) -> String {
    let (cluster, primary, standby) = primary_and_standby();
    let notify = |node: &Node, moment| {
        let call = node.call("notify").demotion_of("srv1", moment).meta("notify_promoted_uname", "srv1");
        call.meta("notify_promote_uname", "srv2").run().expect_code(0);
    };
    cluster.attributes.set(&format!("pgbaton-{}-intent", cluster.resource), "srv2", "1 2999-01-01T00:00:00Z al <why>");
    notify(&primary, "pre");
    meanwhile(&primary, &standby);
    primary.stop_fast();
    cluster.attributes.lose_all_of("srv1");
    notify(&standby, "post");
    promote(&cluster, &standby, &["srv2"]);
    assert!(cluster.attributes.record().contains(" srv2 1@0/0 2@"));
    fs::read_to_string(ledger_file(&standby)).unwrap_or_default()
}

#[test]
fn a_switchover_is_entered_in_one_change_with_the_record() {
    let ledger = ledger_after(|_, standby| standby.break_tool_when("crm_attribute", "*-record*--update*"));
    assert!(ledger.starts_with("2 srv2 ") && ledger.contains(" switchover "), "{ledger}");
    assert!(ledger.ends_with(" al &lt;why&gt;"), "{ledger}");
}

#[test]
#[ignore = "long"]
fn a_switchover_that_was_called_off_does_not_explain_a_later_failover() {
    let ledger = ledger_after(|primary, _| drop(primary.call("monitor").run().expect_code(8)));
    assert!(ledger.contains(" failover ") && ledger.ends_with(" srv1 - - srv1 lost"), "{ledger}");
}

#[test]
fn the_record_does_not_depend_on_the_ledger() {
    assert_eq!(ledger_after(|_, standby| standby.break_tool_when("cibadmin", "--modify*")), "");
    assert_eq!(ledger_after(|_, standby| fs::write(ledger_file(standby), "v2 later").unwrap()), "v2 later");
}

#[test]
fn a_later_monitor_enters_what_the_first_could_not() {
    let (cluster, primary, standby) = primary_and_standby();
    primary.stop_fast();
    cluster.attributes.lose_all_of("srv1");
    standby.break_tool_when("cibadmin", "--modify*");
    promote(&cluster, &standby, &["srv2"]);
    assert!(cluster.attributes.record().contains(" srv2 1@0/0 2@") && !ledger_file(&standby).exists());

    standby.mend_tools();
    standby.call("monitor").run().expect_code(8);
    let ledger = fs::read_to_string(ledger_file(&standby)).unwrap();
    assert!(ledger.starts_with("2 srv2 "), "{ledger}");
}
