//! A primary keeps `synchronous_standby_names` and the record of synchronous commits in step with its standbys.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::support::node::{Node, as_owner, change_notes};
use crate::support::processes::{await_titled, signal};
use crate::support::synchronous::{ALL, Trio, setting, waiting_commit};
use crate::support::wait_until;
use nix::sys::signal::Signal;

/// The seconds for which a commit waits with `sync_timeout=6`: about that, and less than twice that on a busy machine.
const ONE_TIMEOUT: Range<u64> = 5..12;

const BOTH: &str = "ANY 1 (srv2, srv3)";
const FULL: &str = "2 srv1,srv2,srv3";

#[test]
fn the_administrators_setting_is_untouched_then_hidden_then_back() {
    let mut trio = Trio::new();
    trio.srv1.sql("alter system set synchronous_standby_names = 'srv2, \"it''s\"'");
    trio.srv1.sql("select pg_reload_conf()");
    trio.parameters = vec![];
    trio.monitor();
    assert_eq!((setting(&trio.srv1), trio.claim()), ("srv2, it's".to_owned(), String::new()));
    trio.parameters = vec![("sync", "on")];
    trio.await_state("primary, 2 of 2 in sync");
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    assert_eq!([setting(&trio.srv1), setting(&trio.srv2), trio.claim()], [BOTH, "ANY 1 (srv3)", FULL]);

    trio.cluster.attributes.take_calls();
    trio.monitor();
    let calls = trio.cluster.attributes.take_calls();
    assert!(calls.iter().all(|call| call.contains("master-")), "at rest it asks nothing about sync: {calls:?}");

    trio.parameters = vec![];
    trio.await_state("primary");
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    assert_eq!([setting(&trio.srv1), setting(&trio.srv2), trio.claim()], ["srv2, it's", "", ""]);
    for node in [&trio.srv1, &trio.srv2] {
        assert!(!std::fs::read_to_string(node.data.join("postgresql.auto.conf")).unwrap().contains("pgbaton."));
    }
}

#[test]
fn before_a_planned_stop_the_setting_changes_and_the_record_only_if_it_must() {
    let trio = Trio::in_sync();
    trio.notify(&trio.srv1, ("pre", "stop"), "srv3");
    assert_eq!([setting(&trio.srv1), trio.claim()], ["ANY 1 (srv2)", FULL]);
    trio.await_claim("2 srv1,srv2");
    let answer = trio.notify(&trio.srv1, ("pre", "stop"), "srv2");
    assert_eq!([setting(&trio.srv1), trio.claim()], ["", "1 srv1"]);
    assert_eq!(trio.cluster.attributes.admin_epoch(), "3", "each record outranks the copies that lack it");
    assert_eq!(answer.logged("commits are acknowledged by srv1 alone: srv2 (being stopped)"), 1, "{answer:#?}");
    trio.await_state("primary, not in sync");
    trio.notify(&trio.srv1, ("post", "start"), "srv2 srv3");
    trio.await_claim(FULL);
}

#[test]
fn a_commit_waits_for_a_suspended_standby_no_longer_than_the_timeout() {
    let mut trio = Trio::new();
    trio.parameters.push(("sync_method", "first"));
    trio.cluster.attributes.set_permanent("srv3", "sync", "1");
    trio.await_claim(FULL);
    assert_eq!(setting(&trio.srv1), "FIRST 1 (srv3, srv2)");
    let receiver = await_titled(&trio.srv3.data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    let (begin, commit) = (Instant::now(), waiting_commit(&trio.srv1, 1));
    let log = trio.monitor_until("the commit", || commit.is_finished());
    assert!(ONE_TIMEOUT.contains(&begin.elapsed().as_secs()), "{:?}\n{log}", begin.elapsed());
    assert!(commit.join().unwrap() && log.contains("srv3 (has held up a commit"), "{log}");
    trio.await_claim("2 srv1,srv2");
    signal(receiver, Signal::SIGCONT);
    trio.await_claim(FULL);
}

#[test]
fn a_primary_goes_on_alone_only_in_a_partition_that_cannot_lose() {
    let trio = Trio::in_sync();
    let attributes = &trio.cluster.attributes;
    trio.lose(&[&trio.srv2, &trio.srv3]);
    let commit = waiting_commit(&trio.srv1, 1);
    let holds = |why: &str| {
        let answer = trio.monitor();
        assert_eq!(answer.logged(&format!("srv1 may not go on alone: {why}")), 1, "{answer:#?}");
        assert!(!commit.is_finished() && trio.claim() == FULL);
    };
    trio.cluster.lose_quorum();
    holds("this partition has no quorum");
    trio.cluster.regain_quorum();
    attributes.set_present(&["srv1"]);
    holds("fewer than half");
    attributes.set_present(&ALL);
    attributes.set_unclean("srv3");
    // Its instance may be running, for all that Pacemaker knows.
    let log = trio.await_state("primary, commits wait");
    assert!(log.contains("srv3 is lost and not fenced") && !commit.is_finished(), "{log}");
    attributes.set_unclean("");
    trio.notify(&trio.srv1, ("post", "stop"), "srv3");
    assert!(commit.join().unwrap());
    assert_eq!(trio.claim(), "1 srv1");
}

/// The record may have been written just as the node was cut off.
#[test]
fn a_lowered_record_does_not_weaken_the_setting_without_quorum() {
    let trio = Trio::in_sync();
    let system = trio.srv1.sql("select system_identifier from pg_control_system()");
    trio.lose(&[&trio.srv2, &trio.srv3]);
    trio.cluster.attributes.set_claim(Some(&format!("{system} 1 srv1")));
    trio.cluster.lose_quorum();
    trio.await_state("primary, commits wait");
    assert_eq!(setting(&trio.srv1), BOTH);
}

#[test]
fn strict_commits_wait_and_cancelled_ones_are_counted() {
    let mut trio = Trio::new();
    trio.parameters[0].1 = "strict";
    trio.await_claim(FULL);
    trio.lose(&[&trio.srv2, &trio.srv3]);
    let cancelled = [1, 2].map(|id| waiting_commit(&trio.srv1, id));
    let log = trio.await_state("primary, commits wait");
    assert!(log.contains("commits wait: sync=strict needs 1 of srv2, srv3"), "{log}");
    trio.srv1.sql("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'");
    assert!(cancelled.into_iter().all(|commit| commit.join().unwrap()));
    let commit = waiting_commit(&trio.srv1, 3);
    let log = trio.await_state("primary, commits wait, waits cancelled");
    assert_eq!(log.matches("2 commits stopped waiting (cancelled), the last at 0/").count(), 1, "{log}");
    assert_eq!([setting(&trio.srv1), trio.claim()], [BOTH, FULL]);
    trio.srv3.run_as_standby();
    assert!(commit.join().unwrap());
    trio.await_state("primary, 1 of 2 in sync");
    trio.await_claim("2 srv1,srv3");
}

#[test]
fn nothing_is_claimed_until_the_checkpointer_has_read_the_setting() {
    let trio = Trio::new();
    let checkpointer = await_titled(&trio.srv1.data, "postgres: checkpointer");
    signal(checkpointer, Signal::SIGSTOP);
    trio.monitor_until("the setting", || setting(&trio.srv1) == BOTH);
    trio.monitor();
    assert_eq!(trio.claim(), "");
    signal(checkpointer, Signal::SIGCONT);
    trio.await_claim(FULL);
}

#[test]
fn what_somebody_has_changed_is_retracted_and_set_again() {
    let trio = Trio::in_sync();
    trio.srv1.sql("alter system set synchronous_standby_names = ''");
    trio.srv1.sql("select pg_reload_conf()");
    wait_until("the reload", || setting(&trio.srv1).is_empty());
    let log = trio.monitor_until("the setting", || setting(&trio.srv1) == BOTH && trio.claim() == FULL);
    assert!(log.contains("is now 1 of srv1") && log.contains("by somebody"), "{log}");
    for (text, said) in [(Some("7 x"), "cannot be read"), (Some("7 1 srv3"), "another database"), (None, "is now 2 of")]
    {
        trio.cluster.attributes.set_claim(text);
        trio.let_a_minute_pass();
        let log = trio.await_claim(FULL);
        assert!(log.contains(said), "{text:?}: {log}");
    }
}

/// An action that was killed before its reload leaves a value in the file that anybody's next reload puts into effect.
#[test]
#[ignore = "long"]
fn a_value_that_is_only_in_the_file_does_not_outlive_a_confirmation() {
    let trio = Trio::in_sync();
    trio.cluster.attributes.set_claim(None);
    trio.srv1.sql("alter system set synchronous_standby_names = ''");
    trio.let_a_minute_pass();
    trio.await_claim(FULL);
    let in_file = "select setting from pg_file_settings where name = 'synchronous_standby_names'";
    assert_eq!(trio.srv1.sql(in_file).replace('"', ""), BOTH);
}

#[test]
#[ignore = "long"]
fn an_excluded_node_and_a_name_that_two_receivers_use_do_not_count() {
    let trio = Trio::in_sync();
    let mut receiver = as_owner("pg_receivewal");
    let conninfo = format!("host={} port=5999 user=postgres application_name=SRV2", trio.srv1.sockets.display());
    receiver.args(["--synchronous", "--no-loop", "-d", &conninfo, "-D"]).arg(trio.srv1.directory_beside("received"));
    let mut receiver = receiver.spawn().unwrap();
    let log = trio.await_claim("2 srv1,srv3");
    assert!(log.contains("2 receivers call themselves 'srv2'"), "{log}");
    receiver.kill().unwrap();
    receiver.wait().unwrap();
    trio.cluster.attributes.set_permanent("srv3", "sync", "no");
    trio.let_a_minute_pass();
    trio.await_claim("2 srv1,srv2");
    trio.await_state("primary, 1 of 1 in sync");
}

#[test]
#[ignore = "long"]
fn a_primary_whose_connections_are_all_taken_still_goes_on() {
    ["on", "off"].into_iter().for_each(goes_on_with_all_connections_taken);
}

fn goes_on_with_all_connections_taken(sync: &'static str) {
    let mut trio = Trio::in_sync();
    trio.parameters[0].1 = sync;
    trio.lose(&[&trio.srv2, &trio.srv3]);
    let commit = waiting_commit(&trio.srv1, 1);
    let clients: Vec<_> = std::iter::from_fn(|| trio.srv1.connect().ok()).collect();
    let answer = trio.monitor();
    assert_eq!(trio.claim(), if sync == "on" { "1 srv1" } else { "" }, "{answer:#?}");
    assert_eq!(answer.logged("refuses the agent"), 1, "with {} clients: {answer:#?}", clients.len());
    assert!(commit.join().unwrap());
}

#[test]
fn the_documented_grants_suffice_and_less_is_refused() {
    let mut trio = Trio::new();
    trio.srv1.sql("create role agent login in role pg_monitor");
    trio.parameters.push(("pguser", "agent"));
    trio.call(&trio.srv1, "validate-all").run().expect_code(5).expect_reason("ALTER SYSTEM");
    if crate::support::node::major_version() < 15 {
        return crate::support::report_skipped("GRANT ALTER SYSTEM needs PostgreSQL 15");
    }
    trio.srv1.sql("grant execute on function pg_reload_conf() to agent");
    trio.srv1.sql("grant alter system on parameter synchronous_standby_names, pgbaton.own_standby_names to agent");
    trio.call(&trio.srv1, "validate-all").run().expect_code(5).expect_reason("REPLICATION");
    trio.srv1.sql("alter role agent replication");
    trio.srv1.sql("alter role postgres in database template1 set synchronous_commit = local");
    let answer = trio.call(&trio.srv1, "validate-all").run().expect_code(0);
    assert!(answer.stdout.contains("is 'local' for role postgres in database template1"), "{answer:#?}");
    trio.await_claim(FULL);
    trio.parameters[0].1 = "off";
    trio.monitor_until("the setting", || setting(&trio.srv1).is_empty());
    let fixed = trio.srv1.call("validate-all").parameter("start_opts", "-c synchronous_standby_names=x");
    fixed.parameter("sync", "on").run().expect_code(2).expect_reason("start_opts");
}

#[test]
#[ignore = "long"]
fn a_malformed_mode_changes_nothing_and_a_malformed_detail_makes_no_commit_hang() {
    let mut trio = Trio::in_sync();
    trio.parameters[0].1 = "of";
    let log = trio.await_state("primary, sync fails");
    assert!(log.contains("it must be off, on or strict"), "{log}");
    assert_eq!([setting(&trio.srv1), trio.claim()], [BOTH, FULL]);
    trio.parameters = vec![("sync", "on"), ("sync_timeout", "5")];
    trio.let_a_minute_pass();
    trio.lose(&[&trio.srv2, &trio.srv3]);
    assert!(trio.await_claim("1 srv1").contains("at least 6; its default applies"));
}

/// From two standbys to none and back, killed before and after every call of a cluster tool. Whenever it is dead, a
/// claim of two copies must be backed by a setting that waits for one of its nodes.
#[test]
#[ignore = "long"]
fn the_agent_may_be_killed_at_any_step() {
    let trio = Trio::in_sync();
    let is_kept = || {
        let (claim, setting) = (trio.claim(), setting(&trio.srv1));
        let names = setting.strip_prefix("ANY 1 (").map(|names| names.trim_end_matches(')').split(", "));
        claim == "1 srv1" || names.is_some_and(|mut names| names.all(|name| claim.contains(name)))
    };
    let mut kills = 0;
    for (ranks, claim) in [(["no", "no"], "1 srv1"), (["1", "no"], "2 srv1,srv2"), (["no", "1"], "2 srv1,srv3")] {
        ALL[1..].iter().zip(ranks).for_each(|(node, rank)| trio.cluster.attributes.set_permanent(node, "sync", rank));
        let begin = Instant::now();
        for (number, before) in (1..).flat_map(|number| [(number, true), (number, false)]) {
            trio.let_a_minute_pass();
            let counter = trio.srv1.kill_at_tool_call(number, before);
            let status = trio.call(&trio.srv1, "monitor").command().output().unwrap().status;
            std::fs::remove_file(counter).unwrap();
            assert!(is_kept(), "'{}' under '{}', call {number}", trio.claim(), setting(&trio.srv1));
            kills += usize::from(status.code().is_none());
            if status.code().is_some() && trio.claim() == claim {
                break;
            }
            assert!(begin.elapsed() < Duration::from_secs(120), "'{}' instead of '{claim}'", trio.claim());
        }
    }
    assert!(kills > 30, "{kills}");
}

#[test]
#[ignore = "long"]
fn a_session_that_waits_for_a_replay_weakens_nobody_elses_commits() {
    let trio = Trio::in_sync();
    [&trio.srv2, &trio.srv3].iter().for_each(|standby| drop(standby.sql("select pg_wal_replay_pause()")));
    trio.srv1.sql("alter role postgres set synchronous_commit = remote_apply");
    let (begin, commit) = (Instant::now(), waiting_commit(&trio.srv1, 1));
    trio.monitor_until("the timeout", || begin.elapsed().as_secs() >= 8);
    assert!(!commit.is_finished() && trio.claim() == FULL, "{}", trio.claim());
    trio.srv1.sql("alter system set synchronous_commit = remote_apply");
    trio.srv1.sql("select pg_reload_conf()");
    trio.let_a_minute_pass();
    trio.monitor_until("the commit", || commit.is_finished());
}

#[test]
#[ignore = "long"]
fn a_name_in_another_encoding_fails_no_monitor() {
    let trio = Trio::in_sync();
    trio.srv1.sql("create database raw");
    trio.srv1.sql("update pg_database set encoding = pg_char_to_encoding('SQL_ASCII') where datname = 'raw'");
    let mut raw = trio.srv1.login("postgres").dbname("raw").connect(postgres::NoTls).unwrap();
    let name = "convert_from('\\xe4', 'SQL_ASCII')";
    let statements =
        format!("'create role \"' || {name} || '\"; alter role \"' || {name} || '\" set synchronous_commit = off'");
    raw.batch_execute(&format!("do $$ begin execute {statements}; end $$")).unwrap();
    trio.let_a_minute_pass();
    assert_eq!(trio.monitor().logged("synchronous_commit is 'off' for a role or database"), 1);
}

#[test]
#[ignore = "long"]
fn a_standby_that_has_connected_anew_is_not_dropped_for_its_dead_sender() {
    for (method, is_sender) in [("any", false), ("first", false), ("any", true)] {
        let mut trio = Trio::new();
        trio.parameters.push(("sync_method", method));
        trio.await_claim(FULL);
        // A suspended receiver or sender of the same name and host stands in for the connection that has died.
        set_upstream(&trio.srv3, &trio.srv3.sql("show primary_conninfo").replace("name=srv3", "name=srv2"));
        let senders = "select count(replay_lsn) from pg_stat_replication where application_name = 'srv2'";
        wait_until("both senders", || trio.srv1.sql(senders) == "2");
        let receiver = await_titled(&trio.srv3.data, "postgres: walreceiver");
        signal(receiver, Signal::SIGSTOP);
        if is_sender {
            signal(sender(&trio, "order by backend_start desc limit 1"), Signal::SIGSTOP);
        }
        let answer = trio.monitor();
        assert_eq!(answer.logged("srv2 has connected anew"), 1, "{answer:#?}");
        assert_eq!([answer.logged("no longer wait for srv2"), answer.logged("receivers call themselves")], [0, 0]);
        assert_eq!(trio.srv1.sql(senders), "1");
        trio.srv1.sql("insert into rows values (1)");
        signal(receiver, Signal::SIGCONT);
    }
}

fn sender(trio: &Trio, which: &str) -> i32 {
    trio.srv1.sql(&format!("select pid from pg_stat_replication {which}")).parse().unwrap()
}

/// Between equal priorities PostgreSQL prefers the sender in the lower slot, so each of the two is tried.
#[test]
#[ignore = "long"]
fn a_sender_that_hangs_does_not_keep_its_priority() {
    for first in ["srv2", "srv3"] {
        let mut trio = Trio::new();
        trio.parameters.push(("sync_method", "first"));
        trio.cluster.attributes.set_permanent(first, "sync", "1");
        trio.await_claim(FULL);
        let hanging = sender(&trio, &format!("where application_name = '{first}'"));
        signal(hanging, Signal::SIGSTOP);
        let commit = waiting_commit(&trio.srv1, 1);
        trio.monitor_until("the commit", || commit.is_finished());
        signal(hanging, Signal::SIGCONT);
        trio.monitor_until("the order", || setting(&trio.srv1).starts_with(&format!("FIRST 1 ({first}, ")));
    }
}

/// A node that is fenced by hand sends no reset, and no stop is announced.
#[test]
fn commits_do_not_wait_for_the_lingering_connection_of_a_fenced_standby() {
    let mut trio = Trio::in_sync();
    trio.parameters[1].1 = "60";
    trio.lose(&[&trio.srv3]);
    trio.await_claim("2 srv1,srv2");
    let receiver = await_titled(&trio.srv2.data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    trio.cluster.attributes.set_running(&["srv1"]);
    let commit = waiting_commit(&trio.srv1, 1);
    let log = trio.monitor_until("the commit", || commit.is_finished());
    assert!(log.contains("srv2 (not running in the cluster)"), "{log}");
    signal(receiver, Signal::SIGCONT);
}

/// srv3 stands in for the copy.
#[test]
fn a_copy_that_streams_in_place_of_a_standby_does_not_count() {
    let mut trio = Trio::new();
    trio.parameters[0].1 = "strict";
    trio.await_claim(FULL);
    trio.cluster.attributes.set_permanent("srv3", "sync", "no");
    trio.let_a_minute_pass();
    trio.await_claim("2 srv1,srv2");
    let upstream = trio.srv2.sql("show primary_conninfo");
    set_upstream(&trio.srv2, "host=/nowhere");
    set_upstream(&trio.srv3, &trio.srv3.sql("show primary_conninfo").replace("name=srv3", "name=srv2"));
    let names = "select string_agg(application_name, ' ') from pg_stat_replication where replay_lsn is not null";
    wait_until("the copy alone", || trio.srv1.sql(names) == "srv2");
    trio.call(&trio.srv2, "monitor").run().expect_code(0);
    change_notes(&trio.srv2, |notes| notes["unfed"]["since_ms"] = 0.into());
    let let_time_pass = |track: &mut serde_json::Value| {
        track["since"] = 0.into();
        track["identity"]["asked"].get_mut(0).into_iter().for_each(|asked| *asked = 0.into());
    };
    let log = trio.monitor_until("the retraction", || {
        trio.call(&trio.srv2, "monitor").run().expect_code(0);
        trio.srv1.sql("set synchronous_commit = local; insert into rows values (1)");
        change_notes(&trio.srv1, |notes| let_time_pass(&mut notes["sync"]["tracks"]["srv2"]));
        trio.claim() == "1 srv1"
    });
    assert!(log.contains("srv2 (it does not stream, yet the receiver of sender"), "{log}");
    let commit = waiting_commit(&trio.srv1, 2);

    trio.srv3.stop_fast();
    set_upstream(&trio.srv2, &upstream);
    trio.monitor_until("the real one", || {
        trio.call(&trio.srv2, "monitor").run().expect_code(0);
        trio.claim() == "2 srv1,srv2"
    });
    assert!(commit.join().unwrap());
}

fn set_upstream(standby: &Node, conninfo: &str) {
    standby.sql(&format!("alter system set primary_conninfo = '{}'", conninfo.replace('\'', "''")));
    standby.sql("select pg_reload_conf()");
}

/// No monitor runs during the notification, nor during the checkpoint in it.
#[test]
#[ignore = "long"]
fn a_successor_that_holds_up_commits_is_dropped_before_the_handover_goes_on() {
    let trio = Trio::in_sync();
    trio.lose(&[&trio.srv3]);
    let receiver = await_titled(&trio.srv2.data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    let commit = waiting_commit(&trio.srv1, 1);
    trio.monitor_until("the commit", || commit.is_finished());
    let call = trio.call(&trio.srv1, "notify").demotion_of("srv1", "pre").meta("notify_stop_uname", "srv1");
    let call = call.meta("notify_promote_uname", "srv2").meta("notify_active_uname", "srv1 srv2");
    let notification = call.timeout(60_000);
    let longest = std::thread::scope(|scope| {
        let notifying = scope.spawn(|| notification.run().expect_code(0));
        let mut longest = Duration::ZERO;
        while !notifying.is_finished() {
            let begin = Instant::now();
            trio.srv1.sql("insert into rows values (2)");
            longest = longest.max(begin.elapsed());
        }
        longest
    });
    assert!(ONE_TIMEOUT.contains(&longest.as_secs()), "{longest:?}");
    assert_eq!([setting(&trio.srv1), trio.claim()], ["", "1 srv1"]);
    signal(receiver, Signal::SIGCONT);
}
