//! A node that the last primary went on without is not promoted, whatever is restarted, until the cause is gone or a person
//! gives up what it lacks.

use std::fs;
use std::sync::Arc;

use nix::sys::signal::Signal;

use crate::support::agent::Answer;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, change_notes};
use crate::support::processes::{await_titled, signal};
use crate::support::transition::Promotion;
use crate::support::{at_once, wait_until};

const NEVER: &str = "-1000000";
const ELECTED: &str = "1002";

fn replicating(standbys: &[&str]) -> (Arc<Cluster>, Node, Vec<Node>) {
    let cluster = Cluster::new();
    let members: Vec<_> = ["srv1"].iter().chain(standbys).copied().collect();
    cluster.attributes.set_members(&members);
    let (primary, standbys) = cluster.replicating("srv1", standbys);
    primary.call("monitor").run().expect_code(8);
    (cluster, primary, standbys)
}

/// As if the first look had been at boot.
fn long_ago(primary: &Node, node: &str) {
    change_notes(primary, |notes| {
        assert!(!notes["missing"][node].is_null(), "{node} is not missing: {notes}");
        notes["missing"][node] = 0.into();
    });
}

/// srv2 is away from its primary, which goes on without it.
fn go_on_without(primary: &Node, standby: &Node) {
    standby.crash();
    let sender = format!("select count(*) from pg_stat_replication where application_name = '{}'", standby.name);
    wait_until("its sender's end", || primary.sql(&sender) == "0");
    primary.call("monitor").run().expect_code(8);
    long_ago(primary, &standby.name);
    primary.call("monitor").run().expect_code(8);
    primary.sql("create table late as select 1 as row");
}

fn way_out(answer: &str) -> &str {
    answer.rsplit("with: ").next().unwrap().trim_end_matches(['"', '\n'])
}

/// The node is picked all the same, by a person's score for instance.
fn expect_refused(node: &Node, among: &[&str]) -> String {
    let promotion = Promotion::new(node, among);
    let answers = promotion.announce(&[node]);
    let told: usize = answers.iter().map(|answer| answer.logged("is not promoted: it ")).sum();
    assert_eq!(told, 1, "{answers:#?}");
    let score = format!("{}={NEVER}", node.name);
    assert!(node.cluster.attributes.scores().contains(&score), "{}", node.cluster.attributes.scores());
    let refused = promotion.promote().expect_code(1).expect_reason("is running) with: pgbaton -r");
    assert_eq!(node.seen(), Seen::Standby);
    refused.reason().to_owned()
}

fn monitored(node: &Node, times: usize) -> Vec<Answer> {
    (0..times).map(|_| node.call("monitor").run().expect_code(0)).collect()
}

#[test]
fn restarts_do_not_make_a_candidate_of_a_node_that_was_struck_off() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    go_on_without(&primary, &standbys[0]);
    let lacks = cluster.attributes.permanent("srv2", "lacks");
    assert!(
        lacks.starts_with("1 1 0/") && lacks.ends_with("had been connected to srv1 for 20 s (unconfirmed)"),
        "{lacks}"
    );
    assert_eq!(cluster.attributes.scores(), format!("srv1=1001 srv2={NEVER}"));
    primary.crash();
    // Both nodes have left the cluster since, and srv2 came back.
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    cluster.take_address_away();
    for _ in 0..2 {
        let started = standbys[0].call("start").run().expect_code(0);
        assert_eq!(started.logged("srv2 is not promoted: it lacks what was written after 0/"), 1, "{started:#?}");
        assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
        monitored(&standbys[0], 4);
        assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
        standbys[0].call("stop").run().expect_code(0);
    }
    standbys[0].call("start").run().expect_code(0);
    monitored(&standbys[0], 4);
    assert_eq!(cluster.attributes.state("srv2"), "not to be promoted");
    let reason = expect_refused(&standbys[0], &["srv2"]);
    assert!(reason.contains("(from then on, start that node only while srv2 is running)"), "{reason}");
    // A person gives it up, and the node's next monitors make it a candidate.
    assert_eq!(way_out(&reason), format!("pgbaton -r {} accept-loss", cluster.resource));
    cluster.attributes.set_permanent("srv2", "lacks", "");
    monitored(&standbys[0], 1);
    assert_eq!(cluster.attributes.scores(), "srv2=1");
    let promotion = Promotion::new(&standbys[0], &["srv2"]);
    promotion.announce(&[&standbys[0]]);
    promotion.promote().expect_code(0);
}

/// The primary's own judgement, without a restart: a person's word is enough here, too.
#[test]
#[ignore = "long"]
fn a_node_that_was_struck_off_and_ran_on_stands_when_a_person_says_so() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    go_on_without(&primary, &standbys[0]);
    primary.crash();
    cluster.take_address_away();
    standbys[0].run_as_standby();
    cluster.attributes.set_promoted(&[]);
    monitored(&standbys[0], 3);
    assert_eq!(cluster.attributes.scores(), format!("srv1=1001 srv2={NEVER}"));
    cluster.attributes.set_permanent("srv2", "lacks", "");
    monitored(&standbys[0], 1);
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=1");
}

#[test]
fn who_streams_again_is_taken_back() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    go_on_without(&primary, &standbys[0]);
    standbys[0].call("start").run().expect_code(0);
    primary.await_streaming("srv2");
    primary.call("monitor").run().expect_code(8);
    assert_eq!(
        (cluster.attributes.permanent("srv2", "lacks").as_str(), cluster.attributes.scores().as_str()),
        ("", "srv1=1001 srv2=1000")
    );
}

#[test]
#[ignore = "long"]
fn what_is_on_record_is_written_once() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    go_on_without(&primary, &standbys[0]);
    // This one confirms it.
    primary.call("monitor").run().expect_code(8);
    cluster.attributes.take_calls();
    for _ in 0..3 {
        primary.call("monitor").run().expect_code(8);
    }
    let calls = cluster.attributes.take_calls();
    assert!(!calls.iter().any(|call| call.contains("crm_attribute") || call.contains("cibadmin")), "{calls:?}");
}

#[test]
fn beyond_maxlag_is_on_record_too() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    let monitor = || primary.call("monitor").parameter("maxlag", "1000000").run().expect_code(8);
    monitor();
    let receiver = await_titled(&standbys[0].data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    primary.sql("create table large as select repeat('x', 1000) from generate_series(1, 3000)");
    primary.await_streaming("srv3");
    monitor();
    assert!(cluster.attributes.permanent("srv2", "lacks").contains("bytes behind, beyond maxlag"));
    assert_eq!(cluster.attributes.permanent("srv3", "lacks"), "");
    signal(receiver, Signal::SIGCONT);
    primary.await_streaming("srv2");
    monitor();
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
}

/// All that it sees of a standby is that it is connected.
#[test]
#[ignore = "long"]
fn without_the_right_to_see_standbys_none_is_struck_off() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    primary.sql("create role agent login");
    let monitor = || primary.call("monitor").parameter("pguser", "agent").run().expect_code(8);
    let first = monitor();
    assert_eq!(
        first.logged("the agent's role cannot see the standbys' positions; grant it pg_monitor"),
        1,
        "{first:#?}"
    );
    change_notes(&primary, |notes| notes["missing"]["srv2"] = 0.into());
    let second = monitor();
    assert_eq!(second.logged("grant it pg_monitor"), 0, "{second:#?}");
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=1000");
    // One that is not connected is seen by everybody.
    standbys[0].crash();
    wait_until("its sender's end", || primary.sql("select count(*) from pg_stat_replication") == "0");
    monitor();
    long_ago(&primary, "srv2");
    monitor();
    assert!(cluster.attributes.permanent("srv2", "lacks").starts_with("1 1 0/"));
    // What the role may see, it sees at once.
    standbys[0].run_as_standby();
    primary.await_streaming("srv2");
    primary.sql("grant pg_monitor to agent");
    monitor();
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv2=1000");
}

/// Its score went with it, so that only the list of nodes tells of it.
#[test]
fn a_node_that_left_the_cluster_is_struck_off() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].crash();
    wait_until("its sender's end", || primary.sql("select count(*) from pg_stat_replication") == "0");
    cluster.attributes.lose_all_of("srv2");
    cluster.attributes.set_present(&["srv1"]);
    primary.call("monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "", "one look is not enough");
    long_ago(&primary, "srv2");
    primary.call("monitor").run().expect_code(8);
    assert!(cluster.attributes.permanent("srv2", "lacks").starts_with("1 1 0/"));
    assert_eq!(cluster.attributes.scores(), "srv1=1001");
}

/// It was put in standby mode, and its cluster services were started anew a moment later. One that is there for quorum alone looks
/// the same, and counts for no standby, since it never was one.
#[test]
#[ignore = "long"]
fn a_node_that_is_there_without_a_score_is_struck_off() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    standbys[0].crash();
    wait_until("its sender's end", || primary.sql("select count(*) from pg_stat_replication") == "1");
    cluster.attributes.lose_all_of("srv2");
    primary.call("monitor").meta("interval", "0").run().expect_code(8);
    primary.call("monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "", "one look is not enough");
    long_ago(&primary, "srv2");
    for _ in 0..2 {
        primary.call("monitor").run().expect_code(8);
    }
    assert!(cluster.attributes.permanent("srv2", "lacks").starts_with("1 1 0/"));
    assert_eq!(cluster.attributes.scores(), "srv1=1001 srv3=990");
    assert_eq!(cluster.attributes.state("srv1"), "primary, 1 of 2 standbys");
}

#[test]
fn the_last_primary_in_the_election_says_whether_anything_is_lacking() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    cluster.attributes.set_permanent("srv2", "lacks", "1 1 0/3000000 20261124T080000Z it was away");
    cluster.take_address_away();
    primary.call("demote").run().expect_code(0);
    let promotion = Promotion::new(&standbys[0], &["srv1", "srv2"]);
    promotion.announce(&[&primary, &standbys[0]]);
    promotion.promote().expect_code(0);
    cluster.move_address_to(&standbys[0]);
    standbys[0].call("monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "", "it was promoted, and is taken back");
}

fn last_primary_is_demoted(primary: &Node) {
    let (cluster, address) = (&primary.cluster, primary.sockets.to_str().unwrap());
    cluster.attributes.set_address(&primary.name, address);
    cluster.take_address_away();
    primary.call("demote").run().expect_code(0);
    cluster.attributes.set_promoted(&[]);
}

/// A ban that somebody forgot keeps the last primary from being promoted, and the only other node lacks what that one wrote.
#[test]
fn who_was_struck_off_stands_when_it_can_fetch_what_it_lacks_from_the_last_primary() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    go_on_without(&primary, standby);
    last_primary_is_demoted(&primary);
    cluster.attributes.set_score("srv1", "1");
    standby.run_as_standby();
    // The last primary's instance does not run.
    monitored(standby, 3);
    assert_eq!(cluster.attributes.scores(), format!("srv1=1 srv2={NEVER}"));
    cluster.attributes.set_running(&["srv1", "srv2"]);
    // It lacks something itself.
    cluster.attributes.set_permanent("srv1", "lacks", "1 1 0/3000000 20261124T080000Z it was away");
    monitored(standby, 1);
    assert_eq!(cluster.attributes.scores(), format!("srv1=1 srv2={NEVER}"));
    cluster.attributes.set_permanent("srv1", "lacks", "");
    monitored(standby, 1);
    assert_eq!(cluster.attributes.scores(), "srv1=1 srv2=1");
    let promotion = Promotion::new(standby, &["srv1", "srv2"]);
    for scores in [format!("srv1={ELECTED} srv2=1"), format!("srv1={ELECTED} srv2=1")] {
        promotion.announce(&[&primary, standby]);
        assert_eq!(cluster.attributes.scores(), scores);
    }
    let promoted = promotion.promote().expect_code(0);
    assert_eq!(promoted.logged("caught up with srv1 after"), 1, "{promoted:#?}");
    assert_eq!(standby.sql("select count(*) from late"), "1");
}

/// The last primary is lost, and the standby that has everything is there for reports only.
#[test]
#[ignore = "long"]
fn who_was_struck_off_stands_when_it_can_fetch_what_it_lacks_from_another_standby() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    let (struck, banned) = (&standbys[0], &standbys[1]);
    go_on_without(&primary, struck);
    wait_until("srv3 has it", || banned.sql("select count(*) from pg_class where relname = 'late'") == "1");
    primary.crash();
    cluster.take_address_away();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_address("srv3", banned.sockets.to_str().unwrap());
    cluster.attributes.set_running(&["srv2", "srv3"]);
    struck.run_as_standby();
    monitored(struck, 3);
    assert!(cluster.attributes.scores().starts_with("srv2=1 "), "{}", cluster.attributes.scores());
    let promotion = Promotion::new(struck, &["srv2", "srv3"]);
    for _ in 0..2 {
        promotion.announce(&[struck, banned]);
    }
    promotion.promote().expect_code(0);
    assert_eq!(struck.sql("select count(*) from late"), "1");
}

/// It was beyond `maxlag`, and streams from the old primary again before a monitor has missed the stream.
#[test]
#[ignore = "long"]
fn who_was_struck_off_while_it_streamed_stands_after_a_demotion() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    monitored(standby, 1);
    cluster.attributes.set_permanent("srv2", "lacks", "1 1 0/3000000 20261124T080000Z it was beyond maxlag");
    cluster.attributes.set_score("srv2", NEVER);
    primary.call("demote").run().expect_code(0);
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_running(&["srv1", "srv2"]);
    standby.call("notify").meta("notify_type", "post").meta("notify_operation", "demote").run().expect_code(0);
    let streams = "select count(*) from pg_stat_replication where application_name = 'srv2' and state = 'streaming'";
    wait_until("it streams again", || primary.sql(streams) == "1");
    monitored(standby, 3);
    assert!(cluster.attributes.scores().ends_with("srv2=1"), "{}", cluster.attributes.scores());
}

/// The last primary is lost after the other one has stood for election.
#[test]
fn who_was_struck_off_and_stands_is_not_promoted_without_what_it_lacks() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    go_on_without(&primary, standby);
    last_primary_is_demoted(&primary);
    standby.run_as_standby();
    cluster.attributes.set_running(&["srv1", "srv2"]);
    monitored(standby, 3);
    assert!(cluster.attributes.scores().ends_with("srv2=1"), "{}", cluster.attributes.scores());
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_running(&["srv2"]);
    expect_refused(standby, &["srv2"]);
    monitored(standby, 3);
    assert!(cluster.attributes.scores().ends_with(NEVER), "{}", cluster.attributes.scores());
}

#[test]
#[ignore = "long"]
fn of_two_that_were_struck_off_neither_is_promoted_by_itself() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    for standby in &standbys {
        cluster.attributes.set_permanent(&standby.name, "lacks", "1 1 0/3000000 20261124T080000Z it was away");
    }
    primary.crash();
    cluster.take_address_away();
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(1).expect_reason("srv2 is not promoted: it lacks");
    cluster.attributes.set_permanent("srv3", "lacks", "");
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(0);
}

/// What a later version writes, or a person by hand.
#[test]
fn a_strike_that_cannot_be_read_is_one() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    cluster.attributes.set_permanent("srv2", "lacks", "true");
    primary.crash();
    expect_refused(&standbys[0], &["srv2"]);
}

/// In maintenance mode nobody has seen that its server was down and the primary went on without it. What comes first after that is
/// an election or a recovery.
#[test]
#[ignore = "long"]
fn a_standby_that_was_found_down_after_a_time_without_monitors_is_not_promoted() {
    at_once(&[false, true], |is_recovered| {
        let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
        let standby = &standbys[0];
        monitored(standby, 1);
        standby.crash();
        change_notes(standby, |notes| {
            assert!(notes["watched_ms"].is_number(), "{notes}");
            notes["watched_ms"] = (-3_600_000).into();
        });
        primary.crash();
        cluster.attributes.lose_all_of("srv1");
        cluster.attributes.set_present(&["srv2", "srv3"]);
        cluster.take_address_away();
        if *is_recovered {
            for action in ["stop", "start"] {
                standby.call(action).run().expect_code(0);
            }
        }
        let reason = expect_refused(standby, &["srv2"]);
        assert!(reason.contains("without monitors, and srv1 may have written more WAL"), "{reason}");
    });
}

/// The primary may leave as soon as its standby is seen to stream.
#[test]
#[ignore = "long"]
fn a_standby_that_struck_itself_off_is_taken_back_as_soon_as_it_streams() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    monitored(standby, 1);
    standby.crash();
    change_notes(standby, |notes| notes["watched_ms"] = (-3_600_000).into());
    primary.call("monitor").run().expect_code(8);
    for action in ["stop", "start"] {
        standby.call(action).run().expect_code(0);
    }
    assert_ne!(cluster.attributes.permanent("srv2", "lacks"), "");
    primary.await_streaming("srv2");
    let notify = primary.call("notify").meta("notify_type", "post").meta("notify_operation", "start");
    notify.meta("notify_start_uname", "srv2").run().expect_code(0);
    primary.call("monitor").run().expect_code(8);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
}

/// Nobody starts it after the boot, and no monitor of the primary sees that.
#[test]
#[ignore = "long"]
fn a_standby_that_was_rebooted_in_maintenance_mode_is_not_promoted() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    let standby = &standbys[0];
    cluster.set_maintenance(true);
    standby.crash();
    cluster.attributes.lose_all_of("srv2");
    fs::remove_dir_all(standby.data.with_file_name("run")).unwrap();
    fs::create_dir(standby.data.with_file_name("run")).unwrap();
    standby.call("monitor").meta("interval", "0").run().expect_code(7);
    assert!(cluster.attributes.permanent("srv2", "lacks").contains("found down after a period without monitors"));
    primary.crash();
    cluster.set_maintenance(false);
    cluster.attributes.set_promoted(&[]);
    cluster.take_address_away();
    standby.call("start").run().expect_code(0);
    expect_refused(standby, &["srv2"]);
}

/// Pacemaker promotes another one when it hears that the server is down, and nobody asks this node for its vote.
#[test]
#[ignore = "long"]
fn what_a_primary_has_that_was_rebooted_in_maintenance_mode_is_on_record() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    primary.call("monitor").run().expect_code(8);
    standbys[0].stop_fast();
    primary.sql("create table late (n int)");
    cluster.set_maintenance(true);
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.take_address_away();
    primary.call("monitor").meta("interval", "0").run().expect_code(7);
    standbys[0].run_as_standby();
    cluster.attributes.set_promoted(&[]);
    let promotion = Promotion::new(&standbys[0], &["srv2"]);
    promotion.announce(&[&standbys[0]]);
    promotion.promote().expect_code(1).expect_reason("srv1 was stopped with WAL up to");
}

/// Two nodes and a quorum device: srv2 was off for days, srv1 lost its power, and srv2 boots with the device's vote. Its
/// configuration is the one of the day on which it left.
#[test]
fn a_node_that_boots_alone_is_not_promoted_by_itself() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].crash();
    primary.crash();
    cluster.take_address_away();
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_present(&["srv2"]);
    let started = standbys[0].call("start").run().expect_code(0);
    assert_eq!(started.logged("srv2 started while half of the nodes or more were away, and srv1"), 1, "{started:#?}");
    assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
    assert!(cluster.attributes.permanent("srv2", "lacks").starts_with("1 - - "));
    expect_refused(&standbys[0], &["srv2"]);
    cluster.attributes.set_permanent("srv2", "lacks", "");
    // A restart is not a return.
    for action in ["stop", "start"] {
        standbys[0].call(action).run().expect_code(0);
    }
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
    assert_eq!(cluster.attributes.scores(), "srv2=1");
}

/// The same where srv1 has booted as well, and its Pacemaker waits for a volume: it has brought no configuration.
#[test]
#[ignore = "long"]
fn a_node_that_runs_corosync_alone_is_no_witness() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    for node in [&standbys[0], &primary] {
        node.crash();
        cluster.attributes.lose_all_of(&node.name);
    }
    cluster.take_address_away();
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_pending("srv1");
    standbys[0].call("start").run().expect_code(0);
    assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
    expect_refused(&standbys[0], &["srv2"]);
}

/// The primary and srv3 lose their power together.
fn only_srv2_is_left() -> (Arc<Cluster>, Vec<Node>) {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    monitored(&standbys[0], 1);
    for node in [&standbys[1], &primary] {
        node.crash();
        cluster.attributes.lose_all_of(&node.name);
    }
    cluster.take_address_away();
    cluster.attributes.set_promoted(&[]);
    (cluster, standbys)
}

/// srv3 boots, gives srv2 quorum by its Corosync, and is fenced before its Pacemaker
/// has joined.
#[test]
fn the_one_node_of_three_that_is_left_is_not_promoted_by_itself() {
    let (cluster, standbys) = only_srv2_is_left();
    cluster.attributes.set_present(&["srv2"]);
    let reason = expect_refused(&standbys[0], &["srv2"]);
    assert!(reason.contains("is among fewer than half of the nodes"), "{reason}");
    cluster.attributes.set_permanent("srv2", "lacks", "");
    let promotion = Promotion::new(&standbys[0], &["srv2"]);
    promotion.announce(&[&standbys[0]]);
    promotion.promote().expect_code(0);
}

/// Pacemaker is started anew there, and has planned before its probe has answered.
#[test]
fn nobody_is_promoted_beside_a_primary_whose_node_is_in_maintenance() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    cluster.attributes.set_in_maintenance("srv1", true);
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_present(&["srv1", "srv2", "srv3"]);
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(1).expect_reason("srv1, the last primary, is in maintenance");
    // Its probe has failed, and it counts as a standby that does not vote.
    let with_it = Promotion::new(&standbys[0], &["srv1", "srv2", "srv3"]).election_timeout("1");
    with_it.announce(&[&standbys[0], &standbys[1]]);
    with_it.promote().expect_code(1).expect_reason("srv1, the last primary, is in maintenance");
    primary.crash();
    cluster.attributes.set_present(&["srv2", "srv3"]);
    let promotion = promotion.election_timeout("1");
    promotion.announce(&[&standbys[0], &standbys[1]]);
    // Pacemaker may just have been stopped there.
    promotion.promote().expect_code(1).expect_reason("--node srv1 --name maintenance --delete");
    cluster.attributes.set_in_maintenance("srv1", false);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(0);
}

/// A refresh while its node is being put in standby mode. The votes would count in an election weeks later.
#[test]
#[ignore = "long"]
fn nobody_is_promoted_beside_a_primary_that_pacemaker_has_forgotten_and_no_vote_is_left_of_that() {
    let (cluster, _primary, standbys) = replicating(&["srv2", "srv3"]);
    cluster.attributes.set_promoted(&[]);
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    promotion.promote().expect_code(1).expect_reason("srv1 takes writes as a primary");
    cluster.attributes.set_promoted(&["srv1"]);
    for standby in &standbys {
        assert_ne!(cluster.attributes.paper(&standby.name), "");
        standby.call("monitor").run().expect_code(0);
        assert_eq!(cluster.attributes.paper(&standby.name), "");
    }
}

/// All have lost their power. The primary's node boots with an empty data directory, and srv3 not yet.
#[test]
fn a_last_primary_without_its_data_makes_no_majority() {
    let (alone, both) = (&["srv2"][..], &["srv1", "srv2"][..]);
    // The last has its control file, and no WAL.
    for (among, paper) in [(alone, ""), (both, "void srv1,srv2"), (alone, "left 1 0/1000028")] {
        let (cluster, standbys) = only_srv2_is_left();
        cluster.attributes.set_present(both);
        cluster.attributes.set_paper("srv1", paper);
        let reason = expect_refused(&standbys[0], among);
        assert!(reason.contains("is among fewer than half of the nodes"), "{reason}");
    }
}

/// What the last primary left when it was stopped is as old as the rest of that configuration. It knows itself that the other one
/// may have taken its place.
#[test]
#[ignore = "long"]
fn who_boots_alone_is_not_promoted_for_what_was_on_record_long_ago() {
    for (struck, first) in [(false, "srv2"), (true, "srv2"), (true, "srv1")] {
        let (cluster, primary, standbys) = replicating(&["srv2"]);
        let standby = &standbys[0];
        if struck {
            go_on_without(&primary, standby);
            standby.run_as_standby();
            primary.await_streaming("srv2");
        }
        primary.call("demote").run().expect_code(0);
        primary.call("stop").run().expect_code(0);
        assert_ne!(cluster.attributes.permanent("srv1", "left"), "");
        standby.crash();
        for node in ["srv1", "srv2"] {
            cluster.attributes.lose_all_of(node);
        }
        cluster.attributes.set_promoted(&[]);
        cluster.attributes.set_present(&[first]);
        cluster.take_address_away();
        let (node, why) = match first {
            "srv2" => (standby, "srv2 started while half of the nodes or more were away, and srv1"),
            _ => (&primary, "srv1 came back alone, and another node may have been the primary meanwhile"),
        };
        let started = node.call("start").run().expect_code(0);
        assert_eq!(started.logged(why), 1, "{started:#?}");
        expect_refused(node, &[first]);
    }
}

#[test]
fn the_last_primary_that_boots_alone_may_have_been_replaced() {
    for (struck, is_cut_off) in [(false, false), (true, false), (true, true)] {
        let (cluster, primary, standbys) = replicating(&["srv2"]);
        if struck {
            go_on_without(&primary, &standbys[0]);
        }
        // Then the strike may be in this node's configuration only, and the other one has been promoted.
        if is_cut_off {
            cluster.lose_quorum();
        }
        primary.call("monitor").run().expect_code(8);
        primary.crash();
        if is_cut_off {
            cluster.regain_quorum();
        }
        for node in ["srv1", "srv2"] {
            cluster.attributes.lose_all_of(node);
        }
        cluster.attributes.set_present(&["srv1"]);
        primary.call("start").run().expect_code(0);
        let expected = if struck && !is_cut_off { "srv1=1".to_owned() } else { format!("srv1={NEVER}") };
        assert_eq!(cluster.attributes.scores(), expected, "srv2 struck off: {struck}, cut off: {is_cut_off}");
    }
}

/// The last primary is stopped before its monitor has seen that the other node streams again, and hands all over to it.
#[test]
#[ignore = "long"]
fn who_was_struck_off_and_has_all_that_the_last_primary_left_takes_its_place() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    go_on_without(&primary, standby);
    standby.run_as_standby();
    primary.await_streaming("srv2");
    assert_ne!(cluster.attributes.permanent("srv2", "lacks"), "");
    primary.call("demote").run().expect_code(0);
    primary.call("stop").run().expect_code(0);
    cluster.take_address_away();
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.lose("srv1");
    monitored(standby, 3);
    assert!(cluster.attributes.scores().contains("srv2=1"), "{}", cluster.attributes.scores());
    let promotion = Promotion::new(standby, &["srv2"]);
    promotion.announce(&[standby]);
    promotion.promote().expect_code(0);
}

/// The other one had lost its power before, and comes after it: it lacks the last timeline, and nobody else is there to be asked.
#[test]
#[ignore = "long"]
fn the_last_primary_that_booted_alone_stands_when_all_others_are_back() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].crash();
    primary.crash();
    cluster.take_address_away();
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_present(&["srv1"]);
    primary.call("start").run().expect_code(0);
    cluster.attributes.set_running(&["srv1"]);
    monitored(&primary, 3);
    cluster.attributes.set_present(&["srv1", "srv2"]);
    cluster.attributes.set_running(&["srv1", "srv2"]);
    // An instance that waits to be cloned is one to Pacemaker.
    monitored(&primary, 1);
    assert_eq!(cluster.attributes.scores(), format!("srv1={NEVER}"));
    standbys[0].call("start").run().expect_code(0);
    monitored(&primary, 1);
    assert_eq!(cluster.attributes.permanent("srv1", "lacks"), "");
    assert!(cluster.attributes.scores().starts_with("srv1=1 "), "{}", cluster.attributes.scores());
    let promotion = Promotion::new(&primary, &["srv1", "srv2"]);
    promotion.announce(&[&primary, &standbys[0]]);
    promotion.promote().expect_code(0);
}

/// The loss of a node's peer does not make it one that came back.
#[test]
fn a_node_that_stayed_is_promoted_alone() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].stop_fast();
    standbys[0].call("start").run().expect_code(0);
    primary.await_streaming("srv2");
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_present(&["srv2"]);
    cluster.attributes.set_score("srv2", "");
    for action in ["stop", "start"] {
        standbys[0].call(action).run().expect_code(0);
    }
    assert_eq!(cluster.attributes.scores(), "srv2=1");
    let promotion = Promotion::new(&standbys[0], &["srv2"]);
    promotion.announce(&[&standbys[0]]);
    promotion.promote().expect_code(0);
}

/// The device's vote was with the other one all that time, which went on alone.
#[test]
#[ignore = "long"]
fn a_node_that_was_cut_off_for_long_is_one_that_came_back() {
    // The start waits until the others are fenced.
    for (seconds, expected) in [(60, "srv2=1".to_owned()), (120, format!("srv2={NEVER}"))] {
        let (cluster, primary, standbys) = replicating(&["srv2"]);
        standbys[0].call("monitor").run().expect_code(0);
        cluster.lose_quorum();
        standbys[0].call("stop").run().expect_code(0);
        cluster.regain_quorum();
        change_notes(&standbys[0], |notes| {
            let since = notes["cut_off_ms"].as_u64().unwrap();
            notes["cut_off_ms"] = since.saturating_sub(1000 * seconds).into();
        });
        primary.crash();
        cluster.attributes.lose_all_of("srv1");
        cluster.attributes.set_present(&["srv2"]);
        cluster.attributes.set_score("srv2", "");
        standbys[0].call("start").run().expect_code(0);
        assert_eq!(cluster.attributes.scores(), expected, "{seconds} s");
    }
}

/// It cannot have been replaced without being fenced.
#[test]
#[ignore = "long"]
fn the_last_primary_that_was_cut_off_is_promoted_alone() {
    let (cluster, primary, _standbys) = replicating(&["srv2"]);
    primary.call("monitor").run().expect_code(8);
    primary.call("demote").run().expect_code(0);
    cluster.lose_quorum();
    primary.call("stop").run().expect_code(0);
    cluster.regain_quorum();
    change_notes(&primary, |notes| notes["cut_off_ms"] = 0.into());
    cluster.attributes.lose_all_of("srv2");
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_present(&["srv1"]);
    primary.call("start").run().expect_code(0);
    assert_eq!(cluster.attributes.permanent("srv1", "lacks"), "");
}

/// After an upgrade of the agent in place, or a restart of Pacemaker beside running instances, no start says so.
#[test]
#[ignore = "long"]
fn so_is_one_whose_instance_was_running_when_the_agent_came() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].call("monitor").run().expect_code(0);
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_present(&["srv2"]);
    cluster.attributes.set_score("srv2", "");
    cluster.take_address_away();
    monitored(&standbys[0], 3);
    assert_eq!(cluster.attributes.permanent("srv2", "lacks"), "");
    assert_eq!(cluster.attributes.scores(), "srv2=1");
}

/// The attribute daemon was killed just before the primary was lost, and what it knew of this node is gone. After a probe the
/// node may have been away, in maintenance mode, and its instance has run on.
#[test]
#[ignore = "long"]
fn a_node_whose_attributes_are_lost_has_not_come_back_for_that() {
    at_once(&[false, true], |is_probed| {
        let (cluster, primary, standbys) = replicating(&["srv2"]);
        monitored(&standbys[0], 2);
        primary.crash();
        for node in ["srv1", "srv2"] {
            cluster.attributes.lose_all_of(node);
        }
        cluster.attributes.set_present(&["srv2"]);
        cluster.take_address_away();
        if *is_probed {
            standbys[0].call("monitor").meta("interval", "0").run().expect_code(0);
        }
        monitored(&standbys[0], 3);
        assert_eq!(cluster.attributes.permanent("srv2", "lacks").is_empty(), !is_probed);
        assert_eq!(cluster.attributes.scores() == "srv2=1", !is_probed, "{}", cluster.attributes.scores());
    });
}

/// The same primary, and its standby's node was lost first.
#[test]
fn a_primary_that_was_running_when_the_agent_came_is_promoted_again() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    standbys[0].crash();
    cluster.attributes.lose_all_of("srv2");
    cluster.attributes.set_present(&["srv1"]);
    primary.crash();
    primary.call("start").run().expect_code(0);
    assert_eq!(cluster.attributes.permanent("srv1", "lacks"), "");
    assert_eq!(cluster.attributes.scores(), "srv1=1001");
}

/// Nobody tells the agent that the attribute daemon was killed: a probe does, or that what the node shows is gone.
#[test]
#[ignore = "long"]
fn that_a_node_is_here_is_told_once_and_again_when_it_is_lost() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let here = || cluster.attributes.all(&format!("pgbaton-{}-here", cluster.resource));
    for (node, code) in [(&primary, 8), (&standbys[0], 0)] {
        for _ in 0..2 {
            node.call("monitor").run().expect_code(code);
        }
        cluster.attributes.take_calls();
        node.call("monitor").run().expect_code(code);
        let calls = cluster.attributes.take_calls();
        assert!(!calls.iter().any(|call| call.contains("-here]")), "{calls:?}");
    }
    assert_eq!(here().into_keys().collect::<Vec<_>>(), ["srv1", "srv2"]);
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    primary.call("monitor").meta("interval", "0").run().expect_code(8);
    change_notes(&standbys[0], |notes| notes["state_checked_ms"] = 0.into());
    for (node, code) in [(&primary, 8), (&standbys[0], 0)] {
        for _ in 0..2 {
            node.call("monitor").run().expect_code(code);
        }
    }
    assert_eq!(here().into_keys().collect::<Vec<_>>(), ["srv1", "srv2"]);
}

#[test]
fn with_a_majority_of_the_nodes_the_record_is_believed() {
    let (cluster, primary, standbys) = replicating(&["srv2", "srv3"]);
    primary.crash();
    for node in ["srv1", "srv2", "srv3"] {
        cluster.attributes.lose_all_of(node);
    }
    cluster.attributes.set_present(&["srv2", "srv3"]);
    cluster.take_address_away();
    for standby in &standbys {
        standby.stop_fast();
        standby.call("start").run().expect_code(0);
    }
    assert_eq!(cluster.attributes.scores(), "srv2=1 srv3=1");
}

/// What is not known may be that another node went on without this one.
#[test]
#[ignore = "long"]
fn a_node_to_which_the_record_does_not_answer_does_not_stand_for_election() {
    let (cluster, primary, standbys) = replicating(&["srv2"]);
    let standby = &standbys[0];
    standby.stop_fast();
    primary.crash();
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    standby.break_tool_when("cibadmin", "*");
    standby.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(cluster.attributes.scores(), format!("srv2={NEVER}"));
    assert!(cluster.attributes.all(&format!("pgbaton-{}-here", cluster.resource)).is_empty());
}
