//! A promotion relies on the record of synchronous commits, and keeps it true.

use crate::support::node::{Node, Seen, change_notes};
use crate::support::processes::{await_titled, signal};
use crate::support::synchronous::{Trio, setting, waiting_commit};
use crate::support::transition::Promotion;
use crate::support::wait_until;
use nix::sys::signal::Signal;

/// Row 1 is acknowledged, and only srv2 has received it. srv3 runs, and the primary is lost.
fn only_srv2_has_the_row(trio: &Trio) {
    trio.srv3.stop_fast();
    trio.srv1.sql("insert into rows values (1)");
    trio.lose(&[&trio.srv1]);
    trio.srv3.run_as_standby();
}

fn rows(node: &Node) -> String {
    node.sql("select count(*) from rows")
}

#[test]
fn a_node_is_refused_while_the_only_holder_may_be_away() {
    let trio = Trio::in_sync();
    only_srv2_has_the_row(&trio);
    trio.lose(&[&trio.srv2]);
    let reason = "srv3 may lack acknowledged commits: each is on at least 2 of srv1, srv2, srv3";
    trio.promote(&[&trio.srv3]).expect_code(1).expect_reason(reason);
    assert!(trio.cluster.attributes.scores().contains("srv3=-1000000"));
    wait_until("the state", || {
        trio.call(&trio.srv3, "monitor").run().expect_code(0);
        trio.cluster.attributes.state("srv3") == "not to be promoted"
    });

    trio.srv2.run_as_standby();
    trio.cluster.attributes.take_calls();
    let answer = trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("every acknowledged commit is on 2 of srv1, srv2, srv3"), 1, "{answer:#?}");
    assert_eq!([rows(&trio.srv2), setting(&trio.srv2)], ["1", "ANY 1 (srv3)"]);
    let calls = trio.cluster.attributes.take_calls();
    assert!(
        !calls.iter().any(|call| call.contains("crm_attribute") || call.contains("--modify")),
        "a failover writes nothing: {calls:?}"
    );
    let commit = waiting_commit(&trio.srv2, 2);
    trio.cluster.move_address_to(&trio.srv2);
    assert!(commit.join().unwrap());
}

#[test]
fn a_record_binds_until_it_is_removed_even_if_damaged_or_switched_off() {
    let mut trio = Trio::in_sync();
    only_srv2_has_the_row(&trio);
    trio.parameters.clear();
    trio.promote(&[&trio.srv3]).expect_code(1).expect_reason("may lack acknowledged commits");
    trio.cluster.attributes.set_claim(Some("2 of everybody"));
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("cannot be read ('2 of everybody')");
    trio.cluster.attributes.set_claim(None);
    trio.cluster.attributes.lose_all_of("srv2");
    trio.cluster.attributes.lose_all_of("srv3");
    trio.promote(&[&trio.srv3]).expect_code(0);
    assert_eq!([rows(&trio.srv3), setting(&trio.srv3)], ["0", ""]);
}

#[test]
fn only_a_primary_that_was_left_alone_has_all_commits() {
    let trio = Trio::in_sync();
    trio.notify(&trio.srv1, ("pre", "stop"), "srv2 srv3");
    trio.lose(&[&trio.srv1]);
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("only srv1 has all acknowledged commits");
}

#[test]
fn sync_off_leaves_no_copy_that_could_bring_a_removed_record_back() {
    let mut trio = Trio::in_sync();
    let copy = trio.cluster.home().join(format!("store/properties/pgbaton-{}-sync-copy", trio.cluster.resource));
    assert!(copy.exists());
    trio.cluster.attributes.set_claim(None);
    trio.parameters.clear();
    change_notes(&trio.srv1, |notes| notes["roster"] = serde_json::Value::Null);
    trio.call(&trio.srv1, "monitor").run().expect_code(8);
    assert!(!copy.exists());
}

#[test]
fn an_erased_record_binds_and_is_restored() {
    let trio = Trio::in_sync();
    trio.notify(&trio.srv1, ("pre", "stop"), "srv2 srv3");
    trio.lose(&[&trio.srv1]);
    trio.cluster.attributes.erase_configuration();
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("only srv1 has all acknowledged commits");
    wait_until("the record is restored", || {
        trio.call(&trio.srv2, "monitor").run().expect_code(0);
        trio.cluster.attributes.claim() == "1 srv1"
    });
}

#[test]
fn a_candidate_whose_commits_might_not_wait_is_refused() {
    let trio = Trio::in_sync();
    trio.call(&trio.srv3, "monitor").run().expect_code(0);
    trio.srv1.await_streaming("srv2");
    trio.srv1.await_streaming("srv3");
    trio.lose(&[&trio.srv1]);
    let checkpointers = [&trio.srv2, &trio.srv3].map(|node| await_titled(&node.data, "postgres: checkpointer"));
    checkpointers.iter().for_each(|pid| signal(*pid, Signal::SIGSTOP));
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("checkpointer has not read");
    assert_eq!(trio.srv2.seen(), Seen::Standby);
    let reserved = trio.cluster.attributes.all(&format!("pgbaton-{}-reserved", trio.cluster.resource));
    assert!(reserved.is_empty(), "a refusal uses up no timeline: {reserved:?}");
    // From version 19 on, PostgreSQL's own promotion waits for the checkpointer.
    if crate::support::node::major_version() >= 19 {
        signal(checkpointers[1], Signal::SIGCONT);
    }
    // Its monitor has had the checkpointer read a setting ahead of time.
    trio.promote(&[&trio.srv3, &trio.srv2]).expect_code(0);
    waiting_commit(&trio.srv3, 1);
}

#[test]
#[ignore = "long"]
fn a_candidate_that_cannot_be_told_by_sql_is_restarted_with_the_setting() {
    let mut trio = Trio::in_sync();
    trio.srv1.sql("create role agent login in role pg_monitor");
    trio.srv1.await_streaming("srv2");
    trio.lose(&[&trio.srv1]);
    trio.parameters.push(("pguser", "agent"));
    let answer = trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("restarting the server with synchronous_standby_names"), 1, "{answer:#?}");
    waiting_commit(&trio.srv2, 1);
}

/// srv1 has crashed with a commit that still waited, and is stopped for good. The standbys have row 1, unless they have
/// been `restored` from backups.
fn stop_with_unacknowledged_wal(trio: &Trio, restored: bool) {
    let standbys = [&trio.srv2, &trio.srv3];
    let confirmed = confirm_a_row(trio, restored);
    // The candidate srv2 goes last, so that a record which the primary writes by itself cannot reach only the other.
    standbys.iter().rev().for_each(|standby| standby.stop_fast());
    drop(waiting_commit(&trio.srv1, 2));
    trio.lose(&[&trio.srv1]);
    trio.call(&trio.srv1, "stop").run().expect_code(0);
    assert!(trio.cluster.attributes.permanent("srv1", "left").starts_with("3 "), "{confirmed}");
    standbys.iter().for_each(|standby| standby.run_as_standby());
}

/// Returns what srv1's monitor has seen confirmed. If the standbys are to look `restored`, that is more than they have.
fn confirm_a_row(trio: &Trio, restored: bool) -> u64 {
    trio.srv1.sql("insert into rows values (1)");
    let replayed = "select count(*) from pg_stat_replication where replay_lsn = pg_current_wal_flush_lsn()";
    wait_until("the replay", || trio.srv1.sql(replayed) == "2");
    trio.monitor();
    let mut confirmed = 0;
    change_notes(&trio.srv1, |notes| {
        let end = &mut notes["sync"]["confirmed"]["end"];
        confirmed = end.as_u64().unwrap() + if restored { 1 << 20 } else { 0 };
        *end = confirmed.into();
    });
    confirmed
}

#[test]
fn a_stopped_primarys_unacknowledged_wal_keeps_nobody_from_promotion() {
    let trio = Trio::in_sync();
    stop_with_unacknowledged_wal(&trio, false);
    trio.promote(&[&trio.srv2]).expect_code(1).expect_reason("may lack acknowledged commits");
    let answer = trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("srv1 was stopped with more WAL"), 1, "{answer:#?}");
    assert_eq!(rows(&trio.srv2), "1");
}

#[test]
fn it_does_if_the_standbys_have_less_than_they_had_confirmed() {
    let trio = Trio::in_sync();
    stop_with_unacknowledged_wal(&trio, true);
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("srv1 was stopped with WAL up to");
}

/// In maintenance mode, an administrator has released the commits.
#[test]
fn it_does_if_no_monitor_has_run_for_long() {
    for is_monitored_again in [false, true] {
        let trio = Trio::in_sync();
        let names = trio.srv1.sql("show synchronous_standby_names");
        confirm_a_row(&trio, false);
        let standbys = [&trio.srv2, &trio.srv3];
        standbys.iter().for_each(|standby| standby.stop_fast());
        trio.srv1.sql("alter system set synchronous_standby_names = ''");
        trio.srv1.sql("select pg_reload_conf()");
        trio.srv1.sql("insert into rows values (2)");
        change_notes(&trio.srv1, |notes| notes["watched_ms"] = (-3_600_000).into());
        if is_monitored_again {
            trio.srv1.sql(&format!("alter system set synchronous_standby_names = '{names}'"));
            trio.srv1.sql("select pg_reload_conf()");
            trio.monitor();
        }
        trio.lose(&[&trio.srv1]);
        trio.call(&trio.srv1, "stop").run().expect_code(0);
        standbys.iter().for_each(|standby| standby.run_as_standby());
        trio.promote(&standbys).expect_code(1).expect_reason("srv1 was stopped with WAL up to");
    }
}

/// Under `strict` a standby that is away stays on record. Here both were, and then the primary was lost.
fn with_disqualified_standbys(restored: bool) -> Trio {
    let mut trio = Trio::new();
    trio.parameters[0].1 = "strict";
    trio.await_claim("2 srv1,srv2,srv3");
    confirm_a_row(&trio, restored);
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    trio.lose(&[&trio.srv2, &trio.srv3]);
    drop(waiting_commit(&trio.srv1, 2));
    trio.await_state("primary, commits wait");
    change_notes(&trio.srv1, |notes| notes["missing"] = serde_json::json!({"srv2": 0, "srv3": 0}));
    trio.monitor();
    assert_ne!(trio.cluster.attributes.permanent("srv2", "lacks"), "");
    trio.lose(&[&trio.srv1]);
    trio
}

#[test]
#[ignore = "long"]
fn a_nodes_own_doubt_replaces_a_disqualification_that_would_lapse() {
    let trio = with_disqualified_standbys(false);
    change_notes(&trio.srv2, |notes| notes["watched_ms"] = (-3_600_000).into());
    trio.call(&trio.srv2, "start").run().expect_code(0);
    let lacks = trio.cluster.attributes.permanent("srv2", "lacks");
    assert!(lacks.contains("monitor"), "{lacks}");
}

#[test]
#[ignore = "long"]
fn wal_of_a_manual_promotion_lifts_no_disqualification() {
    let trio = with_disqualified_standbys(true);
    trio.srv2.run_as_standby();
    trio.srv2.sql("select pg_promote()");
    trio.srv2.stop_fast();
    let started = trio.call(&trio.srv2, "start").run().expect_code(0);
    assert_eq!(started.logged("no longer disqualified"), 0, "{started:#?}");
    assert_ne!(trio.cluster.attributes.permanent("srv2", "lacks"), "");
}

/// It may come back restored from an old backup.
#[test]
fn a_disqualification_lapses_for_a_standby_that_commits_waited_for_unless_it_has_lost_wal() {
    for (restored, is_started_by_agent) in [(false, true), (false, false), (true, true)] {
        let trio = with_disqualified_standbys(restored);
        for standby in [&trio.srv2, &trio.srv3] {
            match is_started_by_agent {
                true => drop(trio.call(standby, "start").run().expect_code(0)),
                false => standby.run_as_standby(),
            }
        }
        assert_eq!(trio.cluster.attributes.permanent("srv2", "lacks").is_empty(), !restored && is_started_by_agent);
        trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(i32::from(restored));
    }
}

#[test]
fn no_reader_sees_a_row_that_only_the_candidate_has() {
    let trio = with_gate();
    only_srv2_has_the_row(&trio);
    let startup = await_titled(&trio.srv3.data, "postgres: startup");
    // Without its startup process, srv3 starts no receiver.
    signal(startup, Signal::SIGSTOP);
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("srv3 did not fetch it in time");
    signal(startup, Signal::SIGCONT);
    let answer = trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("too few copies"), 0, "{answer:#?}");
    wait_until("the row on srv3", || rows(&trio.srv3) == "1");
    trio.srv2.sql("insert into rows values (2)");
}

#[test]
fn a_primary_that_is_stopped_together_with_a_standby_leaves_a_record_that_the_rest_covers() {
    let trio = Trio::in_sync();
    let told = [("type", "pre"), ("operation", "demote"), ("demote_uname", "srv1"), ("promote_uname", "srv2")];
    let call = told
        .iter()
        .fold(trio.call(&trio.srv1, "notify"), |call, (name, value)| call.meta(&format!("notify_{name}"), value));
    let call = call.meta("notify_active_uname", "srv1 srv2 srv3");
    call.clone().meta("notify_stop_uname", "srv1").run().expect_code(0);
    assert_eq!(trio.claim(), "2 srv1,srv2,srv3", "nothing is written that is not needed");
    call.meta("notify_stop_uname", "srv1 srv3").run().expect_code(0);
    assert_eq!(trio.claim(), "2 srv1,srv2");
    // Pacemaker plans again after that write, and a monitor may come first.
    trio.cluster.attributes.set_permanent("srv2", "sync", "no");
    trio.let_a_minute_pass();
    trio.monitor();
    assert_eq!(trio.claim(), "2 srv1,srv2");
    trio.lose(&[&trio.srv3, &trio.srv1]);
    trio.promote(&[&trio.srv2]).expect_code(0);
}

/// Its receiver reports the end of its own, diverged WAL as flushed, and PostgreSQL compares no timelines.
#[test]
fn an_old_primary_that_is_not_rewound_yet_confirms_no_commit() {
    let trio = Trio::in_sync();
    [&trio.srv2, &trio.srv3].iter().for_each(|standby| standby.stop_fast());
    trio.srv1.sql("set synchronous_commit = local; insert into rows select generate_series(1, 10000)");
    trio.lose(&[&trio.srv1]);
    [&trio.srv2, &trio.srv3].iter().for_each(|standby| standby.run_as_standby());
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    trio.srv3.crash();
    trio.cluster.move_address_to(&trio.srv2);
    let commit = waiting_commit(&trio.srv2, 1);
    trio.srv1.run_as_standby();
    let reports = "select count(*) from pg_stat_replication where flush_lsn > pg_current_wal_flush_lsn()";
    wait_until("its false report", || trio.srv2.sql(reports) == "1");
    let monitor = trio.call(&trio.srv2, "monitor").parameter("sync", "strict");
    trio.cluster.attributes.set_promoted(&["srv2"]);
    let is_seen = || monitor.run().expect_code(8).logged("srv1 (has WAL that this primary lacks)") > 0;
    wait_until("the primary sees it", is_seen);
    assert!(!commit.is_finished());
    // This is the danger that the setting avoids.
    trio.srv2.sql("alter system set synchronous_standby_names = 'srv1'");
    trio.srv2.sql("select pg_reload_conf()");
    wait_until("PostgreSQL believes it", || commit.is_finished());
}

/// A change of `start_opts` restarts the instances, and the election that follows must not need the missing standbys.
#[test]
#[ignore = "long"]
fn leaving_strict_without_standbys_leaves_a_primary() {
    for (sync, claim) in [("on", "1 srv1"), ("off", "")] {
        let mut trio = Trio::new();
        trio.parameters[0].1 = "strict";
        trio.await_claim("2 srv1,srv2,srv3");
        trio.lose(&[&trio.srv2, &trio.srv3]);
        trio.parameters[0].1 = sync;
        let call = trio.call(&trio.srv1, "notify").demotion_of("srv1", "pre");
        let lists = ["active", "stop", "start", "promote"];
        lists.iter().fold(call, |call, list| call.meta(&format!("notify_{list}_uname"), "srv1")).run().expect_code(0);
        assert_eq!(trio.claim(), claim);
    }
}

/// A firewall keeps the standbys from a node that was never the primary before.
#[test]
#[ignore = "long"]
fn a_primary_that_no_standby_has_ever_reached_keeps_nobody_from_promotion() {
    for is_stopped in [true, false] {
        let mut trio = Trio::in_sync();
        trio.parameters[0].1 = "strict";
        trio.srv1.stop_fast();
        trio.cluster.take_address_away();
        trio.cluster.attributes.lose_all_of("srv1");
        trio.srv1.run_as_standby();
        trio.promote(&[&trio.srv2, &trio.srv1, &trio.srv3]).expect_code(0);
        trio.cluster.attributes.set_promoted(&["srv2"]);
        let monitor = trio.call(&trio.srv2, "monitor");
        monitor.run().expect_code(8);
        if is_stopped {
            trio.call(&trio.srv2, "stop").run().expect_code(0);
        } else {
            change_notes(&trio.srv2, |notes| notes["missing"] = serde_json::json!({"srv1": 0, "srv3": 0}));
            monitor.run().expect_code(8);
            assert_ne!(trio.cluster.attributes.permanent("srv1", "lacks"), "");
            trio.srv2.crash();
        }
        trio.cluster.attributes.set_promoted(&[]);
        trio.cluster.attributes.set_running(&["srv1", "srv3"]);
        trio.cluster.attributes.lose_all_of("srv2");
        trio.promote(&[&trio.srv1, &trio.srv3]).expect_code(0);
    }
}

/// Under `strict`, with `follow=promoted`.
fn with_gate() -> Trio {
    let mut trio = Trio::in_sync();
    trio.parameters = vec![("sync", "strict"), ("follow", "promoted")];
    trio.cluster.attributes.set_address("srv2", trio.srv2.sockets.to_str().unwrap());
    trio
}

#[test]
fn the_loss_of_the_agents_session_does_not_open_the_gate() {
    let trio = with_gate();
    only_srv2_has_the_row(&trio);
    signal(await_titled(&trio.srv3.data, "postgres: startup"), Signal::SIGSTOP);
    let end_it = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
        where pid <> pg_backend_pid() and query like '%as waiters%'";
    std::thread::scope(|scope| {
        scope.spawn(|| wait_until("the gate", || trio.srv2.sql(end_it) != "0"));
        trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(1).expect_reason("srv3 did not fetch it in time");
    });
}

/// It needs a primary to be cloned from.
#[test]
#[ignore = "long"]
fn the_gate_does_not_wait_for_a_voter_whose_wal_is_gone() {
    let trio = with_gate();
    trio.srv3.stop_fast();
    trio.srv2.sql("alter system set wal_keep_size = 0");
    trio.srv2.sql("select pg_reload_conf()");
    for _ in 0..3 {
        trio.srv1.sql("select pg_switch_wal()");
        trio.srv1.sql("checkpoint");
        trio.srv1.sql("set synchronous_commit = remote_apply; insert into rows values (1)");
        trio.srv2.sql("checkpoint");
    }
    trio.lose(&[&trio.srv1]);
    trio.srv3.run_as_standby();
    let answer = trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    assert_eq!(answer.logged("too few standbys can fetch it now"), 1, "{answer:#?}");
}

#[test]
#[ignore = "long"]
fn a_voter_that_refused_the_agents_login_attaches_in_its_next_monitor() {
    let trio = with_gate();
    only_srv2_has_the_row(&trio);
    let promotion = Promotion::new(&trio.srv2, &["srv2", "srv3"]);
    for (voter, role) in [(&trio.srv2, "postgres"), (&trio.srv3, "unknown")] {
        let call = promotion.told(trio.call(voter, "notify")).parameter("pguser", role);
        call.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
    }
    let answer = trio.call(&trio.srv3, "monitor").run().expect_code(0);
    assert_eq!(answer.logged("the address of the candidate srv2"), 1, "{answer:#?}");
    wait_until("the row on srv3", || rows(&trio.srv3) == "1");
}

#[test]
fn a_former_primary_that_streams_vouches_for_nothing() {
    let trio = Trio::in_sync();
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    trio.srv1.sql("insert into rows values (1)");
    await_titled(&trio.srv2.data, "postgres: walreceiver streaming");
    for role in ["postgres", "unknown"] {
        change_notes(&trio.srv2, |notes| notes["sync"]["confirmed"] = serde_json::json!({"timeline": 1, "end": 9}));
        trio.call(&trio.srv2, "monitor").parameter("pguser", role).run().expect_code(0);
        change_notes(&trio.srv2, |notes| assert!(notes["sync"]["confirmed"].is_null(), "{role}"));
    }
}

/// With `batch-limit=1`. The `crm_mon` of srv3 is that of Pacemaker 2.1.4 on a node that shuts down.
#[test]
fn a_voter_that_is_notified_before_the_candidate_attaches_without_a_monitor() {
    let trio = with_gate();
    only_srv2_has_the_row(&trio);
    let tools = trio.cluster.home().join("srv3/tools");
    for (tool, line) in [
        ("crm_mon", "grep -qs '<cib/>' \"$CIB_file\" || exit 102"),
        ("cibadmin", "[ \"$*\" != --query ] || exec echo '<cib/>'"),
    ] {
        let script = std::fs::read_to_string(tools.join(tool)).unwrap();
        std::fs::write(tools.join(tool), script.replacen('\n', &format!("\n{line}\n"), 1)).unwrap();
    }
    let promotion = Promotion::new(&trio.srv2, &["srv2", "srv3"]);
    for voter in [&trio.srv3, &trio.srv2] {
        let call = promotion.told(trio.call(voter, "notify"));
        call.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
    }
    promotion.told(trio.call(&trio.srv2, "promote")).run().expect_code(0);
    wait_until("the row on srv3", || rows(&trio.srv3) == "1");
}
