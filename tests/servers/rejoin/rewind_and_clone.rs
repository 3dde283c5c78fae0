//! The way back of instances that cannot follow, with a real PostgreSQL: rewound, cloned, or refused.

use std::fs;
use std::process::Command;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, as_owner, as_owner_of_files, own, run};
use crate::support::rejoin::{
    Diverged, bindir_with, diverged, diverged_by, diverged_with, expect_following, inserts_in, miss_wal,
    primary_and_standby, promote,
};
use crate::support::transition::Promotion;
use crate::support::wait_until;
use postgres::{Client, NoTls};

#[test]
fn a_diverged_primary_is_rewound_and_what_it_alone_had_is_kept_aside() {
    let Diverged { cluster, old, new } = diverged();
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(start.logged("it has diverged"), 1, "{start:#?}");
    expect_following(&old, &new);
    let kept = old.kept_aside();
    assert_eq!(kept.len(), 1);
    assert_eq!(inserts_in(&kept[0]), 1000);
    let list = fs::read_to_string(kept[0].join("README.txt")).unwrap();
    assert!(list.contains("it has diverged") && list.contains("Heap/INSERT"), "{list}");
    assert!(!list.contains("No transaction was committed"), "{list}");
    assert!(kept[0].join("pg_control").is_file());
    let own = fs::read_to_string(old.data.join("postgresql.auto.conf")).unwrap();
    assert!(own.contains("application_name=srv1"), "the configuration of the source was left: {own}");
    for _ in 0..2 {
        old.call("monitor").run().expect_code(0);
    }
    assert_eq!(cluster.attributes.state("srv1"), "streaming");
}

/// Commits that only this standby has confirmed may be in it.
#[test]
fn what_a_standby_has_received_and_not_replayed_is_kept_aside() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [second, third] = &standbys[..] else { panic!("two standbys") };
    let await_received = |standby: &Node| {
        let name = &standby.name;
        let query = format!(
            "select flush_lsn = pg_current_wal_lsn() from pg_stat_replication where application_name = '{name}'"
        );
        wait_until("it has received that", || primary.sql(&query) == "t");
    };
    primary.sql("create table rows (n int)");
    standbys.iter().for_each(|standby| primary.await_streaming(&standby.name));
    let archive = third.directory_beside("archive");
    third.sql("alter system set recovery_min_apply_delay = '1h'");
    third.sql(&format!("alter system set restore_command = 'cp {}/%f %p'", archive.display()));
    third.sql("select pg_reload_conf()");
    wait_until("it waits", || third.sql("show recovery_min_apply_delay") == "1h");
    // Its replay stops at this commit, which both have.
    primary.sql("insert into rows values (0)");
    standbys.iter().for_each(await_received);
    second.sql("alter system set primary_conninfo = ''");
    second.sql("select pg_reload_conf()");
    wait_until("srv2 receives nothing", || primary.sql("select count(*) from pg_stat_replication") == "1");
    primary.sql("insert into rows select generate_series(1, 1000)");
    await_received(third);
    primary.crash();
    cluster.take_address_away();
    promote(&cluster, second, &["srv2"]);
    // The archive has the new timeline already, from before the fork on.
    second.sql("select pg_switch_wal()");
    let wal = fs::read_dir(second.data.join("pg_wal")).unwrap().flatten();
    for file in wal.filter(|file| file.file_name().to_string_lossy().starts_with("00000002")) {
        fs::copy(file.path(), archive.join(file.file_name())).unwrap();
        own(&archive.join(file.file_name()));
    }
    wait_until("srv3 is rewound", || {
        second.call("monitor").run().expect_code(8);
        third.call("monitor").run().expect_code(0);
        !third.kept_aside().is_empty() && third.seen() == Seen::Standby
    });
    assert_eq!(inserts_in(&third.kept_aside()[0]), 1000);
}

/// It may go before one that has rows when there are many.
#[test]
#[ignore = "long"]
fn what_is_kept_of_a_primary_that_committed_nothing_alone_says_so() {
    let alone = |old: &Node| {
        old.sql("select pg_logical_emit_message(false, '', '')");
        old.sql("select pg_switch_wal()");
    };
    let Diverged { old, new, .. } = diverged_by("", |_| {}, alone);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let list = fs::read_to_string(old.kept_aside()[0].join("README.txt")).unwrap();
    assert!(list.lines().any(|line| line == "No transaction was committed beyond the fork."), "{list}");
}

/// After a boot the number of a server that lost its power may be that of anything, the agent's own worker included.
#[test]
#[ignore = "long"]
fn the_number_of_a_server_that_is_gone_may_be_another_process_of_its_owner() {
    let Diverged { old, new, .. } = diverged();
    let mut other = as_owner_of_files("sleep").arg("600").spawn().unwrap();
    let file = fs::read_to_string(old.data.join("postmaster.pid")).unwrap();
    let (_, rest) = file.split_once('\n').unwrap();
    old.write("postmaster.pid", &format!("{}\n{rest}", other.id()));
    let start = old.call("start").timeout(60_000).run_to_the_end();
    other.kill().unwrap();
    other.wait().unwrap();
    let start = start.expect_code(0);
    assert_eq!(start.logged("retried"), 0, "{start:#?}");
    expect_following(&old, &new);
}

#[test]
fn a_start_that_can_follow_rewinds_nothing() {
    let Diverged { old, new, .. } = diverged();
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    old.await_seen(Seen::Standby);
    old.crash();
    let start = old.call("start").run().expect_code(0);
    assert_eq!(start.logged("cannot follow"), 0, "{start:#?}");
    expect_following(&old, &new);
    assert_eq!(old.kept_aside().len(), 1);
}

#[test]
fn an_old_primary_that_has_nothing_of_its_own_follows_without_a_rewind() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2"]);
    old.sql("create table rows (n int)");
    old.await_streaming("srv2");
    old.crash();
    promote(&cluster, &standbys[0], &["srv2"]);
    let start = old.call("start").run().expect_code(0);
    assert_eq!(start.logged("cannot follow"), 0, "{start:#?}");
    expect_following(&old, &standbys[0]);
    assert!(old.kept_aside().is_empty());
}

#[test]
fn without_permission_it_is_refused_with_the_values_and_the_cure() {
    let Diverged { old, .. } = diverged();
    let start = old.call("start").parameter("rejoin", "none").run().expect_code(1);
    for part in ["srv2", "forked off at", "bytes further", "rejoin=rewind", "pg_rewind"] {
        assert!(start.reason().contains(part), "{part} is not in: {}", start.reason());
    }
    assert_eq!(old.seen(), Seen::Down);
    assert!(old.kept_aside().is_empty());
    assert_eq!(kind_of_reason(&old), "diverged");
}

fn kind_of_reason(node: &Node) -> String {
    let all = node.cluster.attributes.all(&format!("pgbaton_reason_kind-{}", node.cluster.resource));
    all.get(&node.name).and_then(|text| text.split(' ').next()).unwrap_or_default().to_owned()
}

#[test]
fn only_a_start_that_fails_publishes_the_kind_of_its_reason() {
    let node = Cluster::new().node("srv1");
    node.call("start").run().expect_code(0);
    node.call("stop").run().expect_code(0);
    assert_eq!(kind_of_reason(&node), "");

    node.write("recovery.signal", "");
    node.call("start").run().expect_code(1);
    assert_eq!(kind_of_reason(&node), "other");

    fs::remove_file(node.data.join("recovery.signal")).unwrap();
    fs::remove_dir_all(node.data.join("pg_wal")).unwrap();
    node.call("start").run().expect_code(5);
    assert_eq!(kind_of_reason(&node), "incomplete");
}

#[test]
fn a_worker_that_was_killed_is_followed_by_another_and_its_directory_is_never_started() {
    let Diverged { old, new, .. } = diverged();
    // The moments reach into each phase: planned, kept, rewound.
    for ms in [20, 60, 120, 200, 300, 450, 600] {
        let flight = old.call("start").timeout(60_000).spawn();
        std::thread::sleep(Duration::from_millis(ms));
        flight.kill();
        old.call("stop").run().expect_code(0);
        assert_eq!(old.seen(), Seen::Down);
        old.call("monitor").meta("interval", "0").run().expect_code(7);
    }
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(old.seen(), Seen::Standby, "{start:#?}");
    expect_following(&old, &new);
    assert_eq!(inserts_in(&old.kept_aside()[0]), 1000);
}

/// `pg_rewind` dies at the first file that is larger. That of PostgreSQL 13 has emptied the control file by then, and
/// has copied the source's if it is a WAL segment.
fn cut_rewind_short(old: &Node, kilobytes: u32) {
    let bin = bindir_with(old, "pg_rewind", &format!("exec prlimit --fsize={} $real \"$@\"", kilobytes << 10));
    let start = old.call("start").timeout(60_000).parameter("bindir", bin.to_str().unwrap());
    wait_until("the rewind fails", || start.run().expect_code(0).logged("SIGXFSZ") > 0);
    old.call("stop").run().expect_code(0);
}

#[test]
#[ignore = "long"]
fn a_pg_rewind_that_dies_while_it_copies_is_resumed_even_on_another_disk() {
    for kilobytes in [4, 8192] {
        let Diverged { old, new, .. } = diverged();
        cut_rewind_short(&old, kilobytes);
        let full = old.data.with_file_name("full");
        fs::rename(&old.data, &full).unwrap();
        run(Command::new("cp").arg("--archive").args([&full, &old.data]));
        old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        expect_following(&old, &new);
        assert_eq!(inserts_in(&old.kept_aside()[0]), 1000);
    }
}

#[test]
#[ignore = "long"]
fn a_snapshot_of_the_source_is_not_taken_for_a_pg_rewind_that_died() {
    let Diverged { old, new, .. } = diverged();
    cut_rewind_short(&old, 8192);
    new.crash();
    let restore = r#"cp --archive "$0/." . && touch --date=yesterday PG_VERSION && rm -f postmaster.*"#;
    run(Command::new("sh").args(["-c", restore]).arg(&new.data).current_dir(&old.data));
    old.call("start").run().expect_code(1).expect_reason("another directory has replaced");
}

#[test]
fn a_worker_outlives_the_action_and_the_monitor_starts_the_server() {
    let Diverged { old, new, .. } = diverged();
    let go = old.directory_beside("signals").join("go");
    let bin = bindir_with(
        &old,
        "pg_rewind",
        &format!("until [ -e {} ]; do sleep 0.1; done; exec $real \"$@\"", go.display()),
    );
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(10_000).run().expect_code(0);
    assert_ne!(old.seen(), Seen::Standby);
    fs::write(go, "").unwrap();
    wait_until("the monitor has started the server", || {
        old.call("monitor").run().expect_code(0);
        old.seen() == Seen::Standby
    });
    expect_following(&old, &new);
}

/// Somebody has turned them on node by node, and not yet here.
#[test]
#[ignore = "long"]
fn an_instance_without_the_primarys_checksums_is_not_rewound() {
    let Diverged { old, new, .. } = diverged();
    new.stop_fast();
    run(as_owner("pg_checksums").arg("--enable").arg("--pgdata").arg(&new.data));
    new.run_as_primary();
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(start.logged("the primary has data checksums and this instance has none"), 1, "{start:#?}");
    old.call("stop").run().expect_code(0);
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

#[test]
fn what_cannot_be_rewound_is_refused_or_cloned() {
    let Diverged { old, new, .. } = diverged_with("wal_log_hints = off");
    let refused = old.call("start").timeout(60_000).run_to_the_end().expect_code(1);
    assert!(refused.reason().contains("wal_log_hints") && refused.reason().contains("rejoin=clone"), "{refused:#?}");
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let kept = old.kept_aside();
    assert!(kept[0].join("PG_VERSION").is_file() && kept[0].join("README.txt").is_file());
    let own = fs::read_to_string(old.data.join("postgresql.auto.conf")).unwrap();
    assert!(own.contains("application_name=srv1"), "{own}");
}

/// `*` in `synchronous_standby_names` matches whatever receives WAL and tells how much of it is on disk. A copy that is given up is
/// removed, and with it what it has acknowledged.
#[test]
fn a_copy_in_the_making_acknowledges_no_commit() {
    let Diverged { old, new, .. } = diverged_with("wal_log_hints = off");
    new.sql("alter system set synchronous_standby_names = 'ANY 1 (*)'");
    new.sql("select pg_reload_conf()");
    let bin = bindir_with(&old, "pg_basebackup", "exec $real --max-rate=4M --status-interval=1 \"$@\"");
    let start = old.call("start").parameter("rejoin", "clone").parameter("bindir", bin.to_str().unwrap());
    let start = start.timeout(60_000);
    let flight = start.spawn();
    let copies = |like: &str| {
        let copies = "select count(*) from pg_stat_replication where application_name = 'pg_basebackup'";
        new.sql(&format!("{copies} and ({like})"))
    };
    wait_until("the copy tells what it has received", || copies("write_lsn is not null") == "1");
    assert_eq!(copies("flush_lsn is not null or sync_state <> 'async'"), "0");
    let holding = "select count(*) from pg_replication_slots where temporary and restart_lsn is not null";
    assert_eq!(new.sql(holding), "1", "nothing holds the WAL for it");
    let held_from = || new.sql("select restart_lsn from pg_replication_slots");
    let before = held_from();
    for order in ["pg_logical_emit_message(false, '', '')", "pg_switch_wal()", "pg_logical_emit_message(false, '', '')"]
    {
        new.sql(&format!("select {order}"));
    }
    wait_until("what the copy has is held no longer", || held_from() != before);
    flight.finish().expect_code(0);
    start.run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    wait_until("nothing is held any longer", || new.sql(holding) == "0");
}

#[test]
fn an_empty_data_directory_is_filled_when_that_is_allowed() {
    let Diverged { old, new, .. } = diverged();
    run(Command::new("rm").arg("-r").arg(&old.data));
    let refused = old.call("start").run().expect_code(5);
    assert!(refused.reason().contains("rejoin=clone"), "{refused:#?}");
    let start = old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end();
    // Nobody has told it where the primary listens: its own configuration was in the directory.
    assert!([0, 1].contains(&start.code), "{start:#?}");
    old.call("stop").run().expect_code(0);
    assert_eq!(new.seen(), Seen::Primary);
}

#[test]
fn another_clusters_directory_is_refused_whatever_is_allowed() {
    let Diverged { cluster, old, new } = diverged();
    run(Command::new("rm").arg("-r").arg(&old.data));
    let mut initdb = as_owner("initdb");
    run(initdb.args(["--no-sync", "--auth=trust", "--username=postgres", "-D"]).arg(&old.data));
    old.configure("");
    old.run_as_primary();
    old.stop_fast();
    let refused = old.call("start").parameter("rejoin", "clone").run().expect_code(1);
    assert!(refused.reason().contains("another cluster") && refused.reason().contains("pgdata"), "{refused:#?}");
    assert!(cluster.attributes.record().contains(&new.sql("select system_identifier from pg_control_system()")));
    // Also without a primary: it must not stand for election.
    new.call("stop").run().expect_code(0);
    cluster.attributes.set_promoted(&[]);
    let refused = old.call("start").run().expect_code(1);
    assert!(refused.reason().contains("another cluster") && refused.reason().contains("--update"), "{refused:#?}");
    assert!(old.kept_aside().is_empty() && old.data.join("PG_VERSION").is_file());
}

#[test]
fn a_running_standby_that_has_diverged_is_rewound_by_its_monitor() {
    let Diverged { old, new, .. } = diverged();
    // Somebody has started it without asking.
    old.write("standby.signal", "");
    old.launch();
    old.await_seen(Seen::Standby);
    wait_until("it is rewound and streams", || {
        old.call("monitor").timeout(10_000).run().expect_code(0);
        old.seen() == Seen::Standby && !old.kept_aside().is_empty()
    });
    expect_following(&old, &new);
    assert_eq!(inserts_in(&old.kept_aside()[0]), 1000);
}

/// Somebody may give the return up, and start the server by hand.
#[test]
#[ignore = "long"]
fn a_standby_that_was_recovered_for_a_rewind_in_vain_is_still_a_standby() {
    let Diverged { old, new: _new, .. } = diverged();
    old.write("standby.signal", "");
    let bin = bindir_with(&old, "pg_rewind", "echo 'error: away' >&2; exit 1");
    let start = old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end();
    let marker = fs::read_to_string(old.data.with_file_name("data.rejoin")).unwrap();
    assert!(marker.contains("\"Saved\""), "{marker} {start:#?}");
    assert!(old.data.join("standby.signal").exists());
    // As if the recovery had been ended before that.
    old.call("stop").run().expect_code(0);
    fs::remove_file(old.data.join("standby.signal")).unwrap();
    let abandon = Command::new(env!("CARGO_BIN_EXE_pgbaton")).arg("abandon").arg(&old.data).output().unwrap();
    assert!(String::from_utf8_lossy(&abandon.stdout).contains("abandoned;"), "{abandon:?}");
    assert!(old.data.join("standby.signal").exists());
}

/// What `initdb` leaves off would keep a node from being rewound.
#[test]
fn a_server_that_the_agent_starts_can_be_rewound_later() {
    let node = Cluster::new().node("srv1");
    node.configure("wal_log_hints = off");
    for (options, expected) in [("", "on"), ("-c wal_log_hints=off", "off")] {
        node.call("start").parameter("start_opts", options).run().expect_code(0);
        assert_eq!(node.sql("show wal_log_hints"), expected);
        node.call("stop").run().expect_code(0);
    }
}

#[test]
#[ignore = "long"]
fn a_running_standby_that_may_not_be_rewound_says_so_once_and_shows_it() {
    let Diverged { cluster, old, .. } = diverged();
    old.write("standby.signal", "");
    old.launch();
    old.await_seen(Seen::Standby);
    let monitor = || old.call("monitor").parameter("rejoin", "none").run().expect_code(0);
    let told: usize = (0..5).map(|_| monitor().logged("it has diverged")).sum();
    assert_eq!(told, 1);
    assert!(cluster.attributes.state("srv1").starts_with("diverged at 0/"), "{}", cluster.attributes.state("srv1"));
    assert_eq!(old.seen(), Seen::Standby);
}

#[test]
fn a_number_that_a_lost_primary_has_used_is_not_used_again() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [short, next] = &standbys[..] else { panic!("two standbys") };
    old.sql("create table rows (n int)");
    old.await_streaming("srv2");
    old.await_streaming("srv3");
    cluster.take_address_away();
    old.crash();
    // Promoted, and lost before anybody has received its timeline.
    let promotion = Promotion::new(short, &["srv2", "srv3"]);
    promotion.announce(&[short, next]);
    promotion.promote().expect_code(0);
    short.sql("insert into rows values (2)");
    short.crash();
    promote(&cluster, next, &["srv3"]);
    assert!(cluster.attributes.record().contains(" 3@0/"), "{}", cluster.attributes.record());
    short.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(short, next);
    assert_eq!(short.kept_aside().len(), 1);
}

#[test]
fn a_standby_whose_wal_is_gone_is_cloned_when_that_is_allowed() {
    let (cluster, primary, standby) = primary_and_standby();
    let standby = &standby;
    // Left by an earlier primary: older than what the present one has.
    cluster.attributes.set_oldest("srv2", "0/1000000");
    miss_wal(&primary, standby);
    wait_until("it is shown", || {
        // A sender that is about to refuse looks connected for a moment.
        primary.call("monitor").run().expect_code(8);
        standby.call("monitor").run().expect_code(0);
        cluster.attributes.state("srv2") == "too far behind"
    });
    wait_until("it is cloned and streams", || {
        standby.call("monitor").parameter("rejoin", "clone").timeout(10_000).run().expect_code(0);
        standby.seen() == Seen::Standby && !standby.kept_aside().is_empty()
    });
    expect_following(standby, &primary);
}

/// A checkpoint removes WAL that a standby may need which comes back by itself. The slot is that of a rewind.
#[test]
#[ignore = "long"]
fn a_primary_makes_a_checkpoint_for_a_node_that_is_rewound_and_for_nobody_else() {
    let Diverged { cluster, new, .. } = diverged();
    cluster.attributes.set_score("srv1", "-1000000");
    let asked = || new.requested_checkpoints();
    let before = asked();
    new.call("monitor").run().expect_code(8);
    let path = new.data.with_file_name("run").join(format!("pgbaton-{}.json", cluster.resource));
    let mut notes: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    assert!(!notes["missing"]["srv1"].is_null(), "{notes}");
    notes["missing"]["srv1"] = 0.into();
    fs::write(&path, notes.to_string()).unwrap();
    new.call("monitor").run().expect_code(8);
    let notify = new.call("notify").meta("notify_type", "pre").meta("notify_operation", "start");
    notify.meta("notify_start_uname", "srv1").run().expect_code(0);
    assert_eq!(asked(), before);
    let mut returning = new.connect().unwrap();
    returning.simple_query("select pg_create_physical_replication_slot('rewind_7', true, true)").unwrap();
    new.call("monitor").run().expect_code(8);
    wait_until("the control file has the new timeline", || {
        new.sql("select timeline_id from pg_control_checkpoint()") == "2"
    });
}

/// What it needs is gone from the primary and not from the archive, which is away for a while.
/// A primary, a standby that is too far behind, and the file whose creation makes their archive available.
fn behind_with_an_archive() -> (Node, Node, std::path::PathBuf) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let primary = cluster.node("srv1");
    let archive = primary.directory_beside("archive");
    let gate = archive.join("is-mounted");
    primary.configure(&format!("archive_mode = on\narchive_command = 'cp %p {}/%f'\n", archive.display()));
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    primary.sql("create table rows (n int)");
    let standby = cluster.backup_of(&primary, "srv2");
    let restore = format!("test -e {} && cp {}/%f %p", gate.display(), archive.display());
    standby.configure(&format!("restore_command = '{restore}'\n"));
    standby.run_as_standby();
    primary.await_streaming("srv2");
    primary.call("monitor").run().expect_code(8);
    miss_wal(&primary, &standby);
    (primary, standby, gate)
}

/// Somebody has promoted a third node for a moment, and that has archived its history.
#[test]
#[ignore = "long"]
fn a_standby_that_is_too_far_behind_leaves_a_foreign_timeline_to_catch_up() {
    let (primary, standby, gate) = behind_with_an_archive();
    let fork = standby.sql("select pg_last_wal_replay_lsn()");
    standby.write("pg_wal/00000002.history", &format!("1\t{fork}\tno recovery target specified\n"));
    standby.stop_fast();
    standby.run_as_standby();
    fs::write(gate, "").unwrap();
    wait_until("its restart", || {
        primary.call("monitor").run().expect_code(8);
        standby.call("monitor").timeout(30_000).run().expect_code(0).logged("the abandoned timeline 2") == 1
    });
    expect_following(&standby, &primary);
}

#[test]
#[ignore = "long"]
fn a_standby_that_can_catch_up_from_its_archive_is_not_cloned() {
    let (primary, standby, gate) = behind_with_an_archive();
    let monitor = || standby.call("monitor").parameter("rejoin", "clone").timeout(10_000).run().expect_code(0);
    wait_until("it is shown", || {
        primary.call("monitor").run().expect_code(8);
        monitor();
        primary.cluster.attributes.state("srv2") == "catching up from its archive"
    });
    for _ in 0..3 {
        monitor();
    }
    assert_eq!(standby.seen(), Seen::Standby);
    fs::write(gate, "").unwrap();
    expect_following(&standby, &primary);
    assert!(standby.kept_aside().is_empty());
}

/// Its archive may be back in a moment.
#[test]
#[ignore = "long"]
fn a_standby_whose_archive_hangs_is_not_cloned_at_once() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2"]);
    let standby = standbys.remove(0);
    primary.sql("create table rows (n int)");
    primary.await_streaming("srv2");
    primary.call("monitor").run().expect_code(8);
    miss_wal(&primary, &standby);
    standby.stop_fast();
    standby.configure("restore_command = 'sleep 1000'");
    standby.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    wait_until("it is shown", || {
        primary.call("monitor").run().expect_code(8);
        standby.call("monitor").parameter("rejoin", "clone").timeout(10_000).run().expect_code(0);
        cluster.attributes.state("srv2") == "catching up from its archive"
    });
    assert_eq!(standby.seen(), Seen::Standby);
    assert!(standby.kept_aside().is_empty());
}

/// The timer of a connection's keepalive in hundredths of a second, as /proc/net/tcp has it (proc(5)).
fn keepalives_of_port(table: &str, port: u16) -> Vec<u64> {
    let local = format!(":{port:04X}");
    let lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let connected = lines.filter(|fields| fields.len() > 5 && fields[1].ends_with(&local) && fields[3] == "01");
    let timers = connected.filter_map(|fields| fields[5].strip_prefix("02:").map(str::to_owned));
    timers.map(|due| u64::from_str_radix(&due, 16).unwrap()).collect()
}

/// A node that loses its power ends no connection: the primary has to find out that nobody is there.
#[test]
#[ignore = "long"]
fn the_hold_of_a_node_that_is_lost_ends_soon() {
    let tcp = "listen_addresses = '127.0.0.1'";
    let Diverged { old, new, .. } = diverged();
    new.configure(tcp);
    new.stop_fast();
    new.run_as_primary();
    old.configure("primary_conninfo = 'host=127.0.0.1 port=5999 user=postgres application_name=srv1'");
    let table = old.data.with_file_name("connections");
    // The slot is held meanwhile, and that connection has nothing to say.
    let bin = bindir_with(&old, "pg_rewind", &format!("cat /proc/net/tcp >>{}\nexec $real \"$@\"", table.display()));
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let table = fs::read_to_string(&table).unwrap();
    let due = keepalives_of_port(&table, 5999);
    assert!(due.iter().any(|due| *due <= 1000), "{due:?} of {table}");
}

/// Who may create objects in the database that the role of `primary_conninfo` logs in to gets none of its rights by them.
#[test]
fn a_return_runs_nothing_that_an_ordinary_role_has_planted() {
    let Diverged { old, new, .. } = diverged();
    new.sql(
        "create role ordinary; grant create on schema public to ordinary; set role ordinary; create table noted (who text); \
         grant insert on noted to public; \
         create function planted(bigint, text) returns text language sql as \
         'insert into public.noted values (current_user); select pg_catalog.concat($1, $2)'; \
         create operator || (leftarg = bigint, rightarg = text, function = planted)",
    );
    let noted = "select string_agg(distinct who, ' ') from noted";
    new.sql("select 7::bigint || ' '");
    assert_eq!(new.sql(noted), "postgres", "nothing was planted");
    new.sql("truncate noted");
    let conninfo = format!("host={} port=5999 user=postgres application_name=srv1", old.cluster.address().display());
    old.configure(&format!("primary_conninfo = '{conninfo} options=''-c search_path=public'''"));
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!(new.sql(noted), "");
}

/// An old primary that follows by an ordinary role, and the new one: clients have all connections that such a role may have, and
/// wait until their commits are on a standby, of which there is none.
fn crowded(settings: &str) -> (Diverged, Vec<JoinHandle<bool>>) {
    let found = diverged_with(settings);
    let Diverged { old, new, .. } = &found;
    new.sql(
        "create role replicator login replication; grant create, usage on schema public to replicator; \
         grant insert on rows to replicator; \
         grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), \
         pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) to replicator",
    );
    let address = old.cluster.address();
    let conninfo = format!("host={} port=5999 user=replicator application_name=srv1", address.display());
    old.configure(&format!("{settings}\nprimary_conninfo = '{conninfo}'"));
    new.sql("alter system set synchronous_standby_names = 'srv1'");
    new.sql("select pg_reload_conf()");
    wait_until("commits are synchronous", || new.sql("show synchronous_standby_names") == "srv1");
    let login = || new.login("replicator").connect(NoTls);
    let clients: Vec<_> = std::iter::from_fn(|| login().ok()).collect();
    assert!(clients.len() > 10, "{}", clients.len());
    let commit =
        |mut client: Client| std::thread::spawn(move || client.batch_execute("insert into rows values (0)").is_ok());
    let waiting = clients.into_iter().map(commit).collect();
    (found, waiting)
}

#[test]
#[ignore = "long"]
fn an_instance_is_cloned_while_clients_that_wait_for_it_have_all_connections() {
    let (Diverged { old, new, .. }, waiting) = crowded("wal_log_hints = off");
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert!(waiting.into_iter().all(|client| client.join().unwrap()));
}

#[test]
#[ignore = "long"]
fn an_instance_is_rewound_as_soon_as_one_client_has_gone() {
    let (Diverged { cluster, old, new }, waiting) = crowded("");
    let start = old.call("start").timeout(10_000).run();
    assert!([0, 1].contains(&start.code), "{start:#?}");
    wait_until("the cause is shown", || {
        old.call("monitor").run().expect_code(0);
        cluster.attributes.state("srv1") == "waiting for a connection to srv2"
    });
    new.sql("select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'SyncRep' limit 1");
    wait_until("it is rewound and started", || {
        old.call("monitor").run().expect_code(0);
        old.seen() == Seen::Standby
    });
    expect_following(&old, &new);
    assert_eq!(waiting.into_iter().map(|client| client.join().unwrap()).filter(|done| !done).count(), 1);
}
