//! What a subscription receives waits for a standby, like any other commit.

use std::time::{Duration, Instant};

use crate::support::node::{Node, change_notes};
use crate::support::processes::{await_titled, signal};
use crate::support::synchronous::Trio;
use crate::support::wait_until;
use nix::sys::signal::Signal;

const VALUES: &str = "select string_agg(subsynccommit, ' ' order by subname collate \"C\") from pg_subscription";
const RAISED: &str = "raised synchronous_commit";

/// It never connects to a publisher. `name` and `options` are SQL.
fn subscribe(primary: &Node, database: &str, name: &str, options: &str) {
    let mut client = primary.login("postgres").dbname(database).connect(postgres::NoTls).unwrap();
    let sql = format!("create subscription {name} connection '' publication p with (connect = false {options})");
    client.batch_execute(&sql).unwrap();
}

#[test]
fn the_default_is_raised_in_any_database_and_a_choice_gets_a_warning() {
    let trio = Trio::in_sync();
    trio.srv1.sql(r#"create database "it's ""ä"" ; --""#);
    subscribe(&trio.srv1, r#"it's "ä" ; --"#, r#""A ""b""; drop table rows""#, "");
    subscribe(&trio.srv1, "postgres", "chosen", ", synchronous_commit = local");
    subscribe(&trio.srv1, "postgres", "plain", "");
    subscribe(&trio.srv1, "postgres", "strong", ", synchronous_commit = remote_apply");
    // The change itself must not wait for them.
    for standby in [&trio.srv2, &trio.srv3] {
        signal(await_titled(&standby.data, "postgres: walreceiver"), Signal::SIGSTOP);
    }
    trio.let_a_minute_pass();

    let answer = trio.monitor();
    assert_eq!(trio.srv1.sql(VALUES), "on local on remote_apply", "{answer:#?}");
    assert_eq!(answer.logged(RAISED), 2);
    assert_eq!(answer.logged("synchronous_commit is 'local' for subscription chosen in database postgres"), 1);
    assert_eq!(answer.logged("synchronous_commit is 'off'") + answer.logged("more such values"), 0);
    assert_eq!(trio.monitor().logged(RAISED), 0);
}

#[test]
fn without_synchronous_commits_a_subscription_is_left_alone() {
    let mut trio = Trio::new();
    trio.parameters = vec![("sync", "off")];
    subscribe(&trio.srv1, "postgres", "plain", "");
    assert_eq!(trio.monitor().logged("synchronous_commit"), 0);
    assert_eq!(trio.srv1.sql(VALUES), "off");
}

/// Its worker would wait for its own confirmation.
#[test]
fn under_the_administrators_names_it_is_raised_unless_commits_wait_for_a_subscriber() {
    let mut trio = Trio::new();
    trio.parameters = vec![("sync", "off")];
    let primary = &trio.srv1;
    primary.stop_fast();
    primary.configure("wal_level = logical\nsynchronous_commit = local");
    primary.run_as_primary();
    primary.sql("create publication p");
    primary.sql("select pg_create_logical_replication_slot('own', 'pgoutput')");
    let source = format!("host={} port={} user=postgres", primary.sockets.display(), primary.sql("show port"));
    primary.sql(&format!("create subscription own connection '{source}' publication p with (create_slot = false)"));

    for (names, expected) in [("own, srv2", "off"), ("srv2, srv3", "on")] {
        primary.sql(&format!("alter system set synchronous_standby_names = '{names}'"));
        primary.sql("select pg_reload_conf()");
        let named = "select string_agg(application_name, ', ' order by sync_priority) from pg_stat_replication \
                     where sync_priority > 0";
        wait_until(names, || primary.sql(named) == names);
        trio.monitor();
        assert_eq!(primary.sql(VALUES), expected);
    }
}

#[test]
fn a_lock_holds_up_neither_the_monitor_nor_another_subscription() {
    let trio = Trio::in_sync();
    subscribe(&trio.srv1, "postgres", "locked", "");
    subscribe(&trio.srv1, "postgres", "plain", "");
    let mut holder = trio.srv1.connect().unwrap();

    holder.batch_execute("begin; lock pg_subscription").unwrap();
    let began = Instant::now();
    assert_eq!(trio.monitor().logged("no answer"), 0);
    assert!(began.elapsed() < Duration::from_secs(8));

    holder.batch_execute("rollback; begin; alter subscription locked set (slot_name = none)").unwrap();
    assert_eq!(trio.monitor().logged("cannot raise synchronous_commit of a subscription in database postgres"), 1);
    assert_eq!(trio.srv1.sql(VALUES), "off on");
    assert_eq!(trio.monitor().logged("cannot raise"), 0);

    holder.batch_execute("rollback").unwrap();
    change_notes(&trio.srv1, |notes| notes["subscriptions"]["failed"]["postgres"] = (-60_000).into());
    assert_eq!(trio.monitor().logged(RAISED), 1);
    assert_eq!(trio.srv1.sql(VALUES), "on on");
}
