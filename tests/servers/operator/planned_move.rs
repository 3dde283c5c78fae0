//! What a switchover would destroy on a real primary. Its standby does not answer, so a switchover that passes those
//! rules is refused for that.

use super::warnings::{node, pgbaton, start};
use crate::support::node::{Node, as_owner_of_files, major_version, run};

/// On one line.
fn refusal(node: &Node, options: &[&str]) -> String {
    let output = pgbaton(node).args(["switchover", "--dry-run"]).args(options).output().unwrap();
    assert_eq!(output.status.code(), Some(107), "{output:?}");
    Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
}

fn assert_passes(node: &Node, options: &[&str]) {
    let said = refusal(node, options);
    assert!(said.contains("no standby can take over: srv2"), "{said}");
}

fn assert_names(node: &Node, words: &str) {
    let said = refusal(node, &[]);
    assert!(said.contains(words) && said.contains("[unlogged, which --ignore overrules]"), "{said}");
}

#[test]
#[ignore = "long"]
fn unlogged_data_is_found_wherever_it_is_and_an_empty_table_is_none() {
    let node = node();
    start(&node, "");
    node.sql("create unlogged table cache (n int primary key, words text); create index on cache using hash (n)");
    assert_passes(&node, &[]);
    // The copies of its indexes are not on disk yet.
    node.sql("create database copy template postgres");
    assert_passes(&node, &[]);
    node.sql("drop database copy");
    node.sql("insert into cache values (1)");
    assert_names(&node, ": public.cache in database postgres;");
    assert_passes(&node, &["--ignore", "unlogged"]);
    node.sql("alter table cache set logged");
    assert_passes(&node, &[]);

    let space = node.data.with_file_name("space");
    run(as_owner_of_files("mkdir").arg(&space));
    node.sql(&format!("create tablespace space location '{}'", space.display()));
    node.sql("create table log (n int) partition by list (n)");
    node.sql("create unlogged table part partition of log default tablespace space; insert into log values (1)");
    assert_names(&node, ": public.part in database postgres;");
    node.sql("truncate log");
    assert_passes(&node, &[]);

    if major_version() >= 15 {
        node.sql("create unlogged sequence counter; select nextval('counter')");
        assert_names(&node, ": public.counter in database postgres;");
        node.sql("create database \"shop's a=b\" template postgres");
        node.sql("alter sequence counter set logged");
        assert_names(&node, ": public.counter in database shop's a=b;");
        node.sql("alter database \"shop's a=b\" allow_connections false");
        assert_names(&node, ": some in database shop's a=b;");
    }
}

#[test]
#[ignore = "long"]
fn without_the_right_to_list_files_the_catalogs_are_read_and_a_gap_is_a_refusal() {
    let node = node();
    start(&node, "");
    node.sql("create unlogged table cache (n int)");
    node.sql("create database closed");
    // Even a superuser cannot call it then.
    node.sql("alter function pg_ls_dir(text, boolean, boolean) rename to hidden");
    assert_passes(&node, &[]);
    node.sql("alter database closed allow_connections false");
    let said = refusal(&node, &[]);
    assert!(said.contains("database closed") && said.contains("[loss-unknown"), "{said}");
    node.sql("insert into cache values (1)");
    assert_names(&node, ": public.cache in database postgres;");
}

#[test]
#[ignore = "long"]
fn a_logical_slot_without_a_consumer_counts() {
    let node = node();
    start(&node, "wal_level = logical");
    node.sql("select pg_create_logical_replication_slot('reports', 'pgoutput')");
    let past_the_standby = ["--ignore", "no-answer,login-refused,lacks-failover-slot"];
    let output = pgbaton(&node).args(["switchover", "--dry-run"]).args(past_the_standby).output().unwrap();
    let said = Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()).join(" ");
    assert!(said.contains("has the logical slots reports, whose consumers"), "{output:?}");
}
