//! The commits that a failover has left on the last primary: which are kept for good, and how their rows are read.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::archive::waiting;
use crate::support::node::{Node, as_owner_of_files, bindir, own, run};
use crate::support::rejoin::{Diverged, diverged, diverged_by, expect_following};
use crate::support::synchronous::{Trio, waiting_commit};
use crate::support::wait_until;

/// A directory of an earlier rewind, with these lines in its `README.txt`.
fn kept_earlier(node: &Node, day: u32, lines: &str) -> PathBuf {
    let kept = node.directory_beside(&format!("data.kept-2020010{day}T000000Z-1-0-100"));
    fs::write(kept.join("README.txt"), format!("Kept aside by pgbaton\nNumber: {day}\n\n{lines}\n")).unwrap();
    own(&kept.join("README.txt"));
    kept
}

/// What the node tells the cluster about the commits in its newest directory.
fn listed(node: &Node) -> String {
    wait_until("it is listed", || {
        node.call("monitor").run().expect_code(0);
        !node.cluster.attributes.permanent(&node.name, "kept").is_empty()
    });
    let list = node.cluster.attributes.permanent(&node.name, "kept");
    list.split([' ', ';']).nth(2).unwrap().to_owned()
}

#[test]
fn acknowledged_commits_are_counted_and_outlast_keep_aside() {
    let Diverged { old, new, .. } = diverged();
    let of_0_5_0 = kept_earlier(&old, 1, "Transaction/COMMIT   95 ( 50.00)");
    let empty = [2, 3].map(|day| kept_earlier(&old, day, "No transaction was committed beyond the fork."));
    old.call("start").parameter("keep_aside", "1").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!([&of_0_5_0, &empty[0], &empty[1]].map(|kept| kept.exists()), [true, false, true]);
    assert_eq!(listed(&old), "commits=1");
}

/// srv1 is cut off, does this, and is lost while a commit waits. It returns with `keep_aside=1`.
fn after_synchronous_failover(before: &str, alone: impl Fn(&Node)) -> Trio {
    let trio = Trio::in_sync();
    let Trio { cluster, srv1, srv2, srv3, .. } = &trio;
    srv1.sql(before);
    srv1.await_streaming("srv2");
    cluster.take_address_away();
    srv1.sql("select pg_terminate_backend(pid) from pg_stat_replication");
    wait_until("no standby is left", || srv1.sql("select count(*) from pg_stat_replication") == "0");
    alone(srv1);
    let commit = waiting_commit(srv1, 1);
    trio.lose(&[srv1]);
    assert!(!commit.join().unwrap());
    trio.promote(&[srv2, srv3]).expect_code(0);
    cluster.move_address_to(srv2);
    cluster.attributes.set_promoted(&["srv2"]);
    trio.call(srv2, "monitor").run().expect_code(8);
    srv2.await_streaming("srv3");

    kept_earlier(srv1, 1, "No transaction was committed beyond the fork.");
    trio.call(srv1, "start").parameter("keep_aside", "1").timeout(60_000).run_to_the_end().expect_code(0);
    srv2.await_streaming("srv1");
    trio
}

#[test]
fn commits_that_still_waited_count_for_keep_aside() {
    let trio = after_synchronous_failover("insert into rows values (0)", |_| {});
    assert_eq!((listed(&trio.srv1).as_str(), trio.srv1.kept_aside().len()), ("unacknowledged=1", 1));
}

#[test]
#[ignore = "long"]
fn commits_that_may_not_have_waited_stay() {
    let of_role = after_synchronous_failover("create role app; alter role app set synchronous_commit = local", |_| {});
    assert_eq!(listed(&of_role.srv1), "commits=1");
    drop(of_role);
    let of_session = after_synchronous_failover("insert into rows values (0)", |primary| {
        primary.sql("set synchronous_commit = local; insert into rows values (2)");
        primary.sql("checkpoint");
    });
    assert_eq!(listed(&of_session.srv1), "commits=2");
}

/// The blocks of the recipe in the manual: the variables, the copy after a clone, that after a rewind, and the rest.
fn recipe() -> Vec<&'static str> {
    let page = include_str!("../../../docs/rejoin.md");
    let section = page.split("\n### ").find(|section| section.starts_with("Getting the rows back")).unwrap();
    section.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect()
}

/// Types the recipe with these values, and returns the dump. `fill` makes the copy.
fn rescued(node: &Node, kept: &Path, archive: &Path, fill: &str) -> String {
    let (home, blocks) = (node.directory_beside(&format!("rescue-{}", fill.len())), recipe());
    let values = format!(
        "kept={} timeline=1 copy={}/copy bin={} fetch_wal='cp {}/%f %p'",
        kept.display(),
        home.display(),
        bindir().display(),
        archive.display()
    );
    let script = format!("{}{values}\n{fill}\n{}", blocks[0], blocks[3..].concat());
    run(as_owner_of_files("bash").args(["-ec", &script]).current_dir(&home));
    fs::read_to_string(home.join("orders.sql")).unwrap()
}

#[test]
fn the_manuals_recipe_reads_the_lost_rows_and_leaves_the_cluster_alone() {
    let archive = tempfile::tempdir().unwrap();
    own(archive.path());
    let settings = format!("archive_mode = always\narchive_command = 'cp %p {}/%f'", archive.path().display());
    let Diverged { old, new, .. } = diverged_by(
        &format!("{settings}\nmax_connections = 120\nmax_prepared_transactions = 2"),
        |old| {
            old.sql("create table orders (note text)");
            old.cluster.backup_of(old, "backup");
            old.sql("insert into orders values ('archived')");
            old.sql("select pg_switch_wal()");
            old.sql("checkpoint");
            wait_until("it is archived", || waiting(old).is_empty());
        },
        |old| drop(old.sql("insert into orders values ('lost')")),
    );
    // As a clone would keep it.
    let whole = old.data.with_file_name("whole");
    run(as_owner_of_files("cp").arg("-a").arg(&old.data).arg(&whole));
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    old.stop_fast();
    wait_until("all is archived", || waiting(&new).is_empty());
    let traces = || {
        let files = fs::read_dir(archive.path()).unwrap().map(|entry| entry.unwrap());
        let files = Vec::from_iter(files.map(|file| (file.file_name(), file.metadata().unwrap().modified().unwrap())));
        (files, new.server_log().matches("replication connection authorized").count())
    };
    new.sql("alter system set log_connections = on");
    new.sql("select pg_reload_conf()");
    let before = traces();

    let from_backup = format!("cp -a {}/backup/data \"$copy\"", old.cluster.home().display());
    for (kept, fill) in [(&old.kept_aside()[0], from_backup.as_str()), (&whole, recipe()[1])] {
        let dump = rescued(&old, kept, archive.path(), fill);
        assert!(dump.contains("\narchived\nlost\n"), "{dump}");
    }
    assert_eq!(traces(), before);
}

/// The manual's `archive_command` for a directory.
#[test]
fn the_manuals_copy_is_complete_or_absent_and_overwrites_nothing() {
    let page = include_str!("../../../docs/upgrades.md");
    let given = page.split_once("--set archive_command=\"").unwrap().1.split_once('"').unwrap().0.replace("\\\n", "");
    let home = tempfile::tempdir().unwrap();
    let (archive, file) = (home.path().join("archive"), home.path().join("file"));
    fs::create_dir(&archive).unwrap();
    let command = given.replace("$to", "archive").replace("%p", "file").replace("%f", "1");
    let send = |text: &str, limit: &str| {
        fs::write(&file, text).unwrap();
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("ulimit -c 0; ulimit -f {limit}; {command}")]).current_dir(home.path());
        shell.output().unwrap().status.success()
    };
    let whole = "x".repeat(4096);
    assert!(!send(&whole, "1") && !archive.join("1").exists());
    assert!(send(&whole, "unlimited") && send(&whole, "unlimited") && !send("other", "unlimited"));
    assert_eq!(fs::read_to_string(archive.join("1")).unwrap(), whole);
}
