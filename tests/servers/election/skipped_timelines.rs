//! The numbers of timelines that a promotion has skipped, and what a restore from the archive makes of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::support::archive::{round, waiting, warnings};
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, change_notes, own};
use crate::support::transition::Promotion;
use crate::support::wait_until;

/// As in PostgreSQL's documentation: what is there is never overwritten.
fn archive_into(directory: &str) -> String {
    format!("archive_mode = on\narchive_command = 'test ! -f {directory}/%f && cp %p {directory}/%f'")
}

fn restore_from(archive: &Path) -> String {
    format!("restore_command = 'cp {}/%f %p'", archive.display())
}

fn empty_archive(cluster: &Cluster, name: &str) -> PathBuf {
    let archive = cluster.home().join(name);
    fs::create_dir(&archive).unwrap();
    own(&archive);
    archive
}

/// A standby on timeline 1 with an archive, and a backup of before.
fn with_archive() -> (Arc<Cluster>, Node, Node, PathBuf) {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    primary.sql("create table row (n int)");
    cluster.move_address_to(&primary);
    let (standby, backup) = (cluster.backup_of(&primary, "srv2"), cluster.backup_of(&primary, "restored"));
    standby.configure(&format!("{}\n{}", archive_into(archive.to_str().unwrap()), restore_from(&archive)));
    standby.run_as_standby();
    primary.await_streaming("srv2");
    primary.stop_fast();
    (cluster, standby, backup, archive)
}

/// Timelines 2 and 3 were reserved by primaries that were lost before anybody received them.
fn promote_beyond_lost_timelines(cluster: &Cluster, standby: &Node) {
    cluster.attributes.set_reserved("srv2", 3);
    let promotion = Promotion::new(standby, &["srv2"]);
    promotion.announce(&[standby]);
    promotion.promote().expect_code(0);
    assert_eq!(standby.sql("select left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)"), "00000004");
    standby.sql("insert into row values (4)");
    standby.sql("select pg_switch_wal()");
}

fn promote_alone(node: &Node) {
    let promotion = Promotion::new(node, &[node.name.as_str()]);
    promotion.announce(&[node]);
    promotion.promote().expect_code(0);
}

fn archive_all_of(primary: &Node) {
    let segment = primary.sql("select pg_walfile_name(pg_current_wal_lsn())");
    primary.sql("select pg_switch_wal()");
    let archived = "select last_archived_wal from pg_stat_archiver";
    wait_until("the archive has the segment", || primary.sql(archived) == segment);
}

/// A monitor. The archiver looks for work once a minute, and when a segment is full.
fn look(primary: &Node) {
    round(primary, 8);
    primary.sql("insert into row values (4)");
    primary.sql("select pg_switch_wal()");
}

fn fails_with(node: &Node) -> String {
    node.sql("select last_failed_wal from pg_stat_archiver where last_failed_time > coalesce(last_archived_time, '-infinity')")
}

#[test]
fn a_restore_to_the_latest_timeline_finds_what_follows_skipped_numbers() {
    let (cluster, standby, backup, archive) = with_archive();
    promote_beyond_lost_timelines(&cluster, &standby);
    wait_until("the archive has all numbers", || {
        look(&standby);
        ["00000002.history", "00000003.history", "00000004.history"].iter().all(|name| archive.join(name).exists())
    });
    wait_until("the archive has the row", || {
        fs::read_dir(&archive)
            .unwrap()
            .flatten()
            .any(|e| e.file_name().to_string_lossy().starts_with("0000000400000000"))
    });

    backup.configure(&restore_from(&archive));
    backup.write("recovery.signal", "");
    backup.launch();
    backup.await_seen(Seen::Primary);
    assert_eq!(backup.sql("select n from row limit 1"), "4");
}

/// One of the lost primaries has archived its history, and the command overwrites, as pgBackRest does with such a file.
#[test]
fn a_placeholder_is_sent_only_to_an_archive_that_is_known_to_lack_the_file() {
    const REAL: &str = "1\t0/3000000\tno recovery target specified\n";
    let (cluster, standby, _backup, archive) = with_archive();
    let set_up = |restore: &str| {
        standby.configure(&format!("archive_mode = on\narchive_command = 'cp %p {}/%f'\n{restore}", archive.display()));
        standby.sql("select pg_reload_conf()");
    };
    let (real, skipped) = (archive.join("00000003.history"), archive.join("00000002.history"));
    set_up("");
    fs::write(&real, REAL).unwrap();
    own(&real);
    promote_beyond_lost_timelines(&cluster, &standby);
    wait_until("it warns", || {
        round(&standby, 8);
        assert_eq!(fs::read_to_string(&real).unwrap(), REAL);
        warnings(&standby).contains("'archived-unverified':'00000002.history'")
    });
    set_up("restore_command = 'touch asked; false'");
    wait_until("the archive seems to be away", || {
        round(&standby, 8);
        standby.data.join("asked").exists()
    });
    round(&standby, 8);
    assert!(!skipped.exists());

    set_up(&restore_from(&archive));
    wait_until("the archive has all numbers", || {
        round(&standby, 8);
        skipped.exists() && waiting(&standby).is_empty() && !warnings(&standby).contains("archive")
    });
    assert_eq!(fs::read_to_string(&real).unwrap(), REAL);
}

/// A primary that was lost, or a person's promotion, has archived the history of a timeline that was given up. A server that
/// looks for the youngest one ends when its own WAL is not part of that.
#[test]
#[ignore = "long"]
fn an_archive_with_the_history_of_a_timeline_that_was_given_up_keeps_nobody_from_starting() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let (third, second) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    second.stop_fast();
    let restore = restore_from(&archive);
    second.configure(&restore);
    fs::write(archive.join("00000002.history"), "1\t0/1000100\tno recovery target specified\n").unwrap();

    let started = second.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(
        started.logged("trying once more on timeline 1 only: restore_command finds 00000002.history"),
        1,
        "{started:#?}"
    );
    assert_eq!(second.seen(), Seen::Standby);
    primary.await_streaming("srv2");

    // It cannot follow a switch of timelines, and is started anew for it.
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_reserved("srv3", 2);
    let promotion = Promotion::new(&third, &["srv2", "srv3"]);
    promotion.announce(&[&second, &third]);
    promotion.promote().expect_code(0);
    cluster.move_address_to(&third);
    cluster.attributes.set_promoted(&["srv3"]);
    third.call("monitor").run().expect_code(8);
    wait_until("it follows to the new timeline", || {
        second.call("monitor").run().expect_code(0);
        second.sql("show recovery_target_timeline") == "latest"
            && third.sql("select count(*) from pg_stat_replication where application_name = 'srv2'") == "1"
    });
}

/// A server whose timeline is a sibling of the foreign one does not end: it waits for the segment of its checkpoint on
/// that timeline. A slow archive delivers the history only when the start has returned.
#[test]
#[ignore = "long"]
fn a_server_that_waits_for_its_checkpoint_on_a_timeline_that_was_given_up_is_restarted() {
    for action in ["start", "monitor", "promote"] {
        let cluster = Cluster::new();
        let archive = empty_archive(&cluster, "archive");
        let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
        let [standby] = &standbys[..] else { panic!("one standby") };
        primary.sql("create table row as select 1 as n");
        primary.await_streaming("srv2");
        let fork = primary.sql("select pg_current_wal_insert_lsn()");
        primary.crash();
        cluster.attributes.lose_all_of("srv1");
        standby.sql("select pg_promote()");
        standby.sql("select pg_switch_wal()");
        standby.stop_fast();
        fs::write(archive.join("00000003.history"), format!("1\t{fork}\tno recovery target specified\n")).unwrap();
        let released = archive.join("released");
        let slowly = format!("until test -e {}; do sleep 0.1; done; cp", released.display());
        standby.configure(&restore_from(&archive).replacen("cp", &slowly, 1));
        if action != "start" {
            standby.call("start").timeout(6_000).run().expect_code(0);
        }
        fs::write(released, "").unwrap();

        if action == "promote" {
            let promotion = Promotion::new(standby, &["srv2"]);
            promotion.announce(&[standby]);
            promotion.promote().expect_code(0);
        } else {
            wait_until("the server is restarted", || {
                let called = standby.call(action).timeout(60_000).run_to_the_end().expect_code(0);
                called.logged("restarting it on timeline 2 only: restore_command finds 00000003.history") == 1
            });
            assert_eq!(standby.seen(), Seen::Standby);
        }
        assert_eq!(standby.sql("select n from row"), "1");
    }
}

/// A standby fetches the history of a new timeline before it follows it. When that one is given up, because its primary was lost at once or
/// two of them were one too many, the standby still has the file.
#[test]
#[ignore = "long"]
fn a_standby_that_has_the_history_of_a_timeline_that_was_given_up_starts_and_follows() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let [standby] = &standbys[..] else { panic!("one standby") };
    primary.sql("create table row (n int)");
    let fork = primary.sql("select pg_current_wal_insert_lsn()");
    primary.sql("insert into row values (1)");
    // The checkpoint that the standby begins with is before the fork, then after it.
    for checkpoint in ["", "checkpoint"] {
        primary.sql(checkpoint);
        primary.await_streaming("srv2");
        standby.sql(checkpoint);
        standby.stop_fast();
        standby.write("pg_wal/00000002.history", &format!("1\t{fork}\tno recovery target specified\n"));

        let started = standby.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        assert_eq!(started.logged("00000002.history"), 1, "{started:#?}");
        primary.sql("insert into row values (2)");
        primary.await_streaming("srv2");
        assert!(!standby.data.join("pg_wal/00000002.history").exists());
    }
}

/// PostgreSQL looks into the archive for numbers that are used, and takes the next one (`findNewestTimeLine` in timeline.c).
#[test]
#[ignore = "long"]
fn a_number_that_only_the_archive_has_is_not_promised_and_the_one_that_was_taken_is() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let (third, second) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    primary.sql("create table row (n int)");
    primary.await_streaming("srv3");
    second.stop_fast();
    second.configure(&restore_from(&archive));
    second.run_as_standby();
    primary.await_streaming("srv2");
    fs::write(archive.join("00000002.history"), "1\t0/1000100\tno recovery target specified\n").unwrap();
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    let promotion = Promotion::new(&second, &["srv2", "srv3"]);
    promotion.announce(&[&second, &third]);
    promotion.promote().expect_code(0);
    let timeline = "select left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)";
    assert_eq!(second.sql(timeline), "00000003");
    assert_eq!(fs::read_to_string(second.data.with_file_name("data.timeline")).unwrap(), "1 3 own=3\n");
    let reserved = cluster.attributes.all(&format!("pgbaton-{}-reserved", cluster.resource));
    assert_eq!(reserved.get("srv3").map(String::as_str), Some("3"));
    // A standby fetches the history of every number in between.
    cluster.move_address_to(&second);
    second.await_streaming("srv3");

    // It is lost before anything of it is on record, and before it has archived its history.
    second.crash();
    cluster.attributes.lose_all_of("srv2");
    cluster.take_address_away();
    let next = Promotion::new(&third, &["srv3"]);
    next.announce(&[&third]);
    next.promote().expect_code(0);
    assert_eq!(third.sql(timeline), "00000004");
}

/// A primary that was lost comes back while another one has just been promoted and nobody knows of that yet. It has WAL of its
/// own beyond the fork, and the archive has the younger timeline's history and not its WAL: it must not replay past the fork.
#[test]
fn a_lost_primary_is_not_led_past_a_fork_by_the_archive() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    primary.sql("create table row (n int)");
    let fork = primary.sql("select pg_current_wal_insert_lsn()");
    primary.sql("insert into row values (1)");
    primary.crash();
    primary.configure(&restore_from(&archive));
    fs::write(archive.join("00000002.history"), format!("1\t{fork}\tno recovery target specified\n")).unwrap();

    primary.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(primary.sql("show recovery_target_timeline"), "1");
    assert_eq!(primary.sql("select n from row"), "1");
}

/// The same for a history that it has fetched itself, from a primary that was lost as well.
#[test]
#[ignore = "long"]
fn a_lost_primary_is_not_led_past_a_fork_by_a_history_of_its_own() {
    let cluster = Cluster::new();
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    primary.sql("create table row (n int)");
    let fork = primary.sql("select pg_current_wal_insert_lsn()");
    primary.sql("insert into row values (1)");
    primary.crash();
    primary.write("pg_wal/00000002.history", &format!("1\t{fork}\tno recovery target specified\n"));

    let started = primary.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(started.logged("removed "), 1, "{started:#?}");
    assert_eq!(primary.sql("select n from row"), "1");
}

/// It was stopped without a standby, so that nobody has its last checkpoint, and another one was primary after it. The archive has that
/// one's WAL at the place of the checkpoint.
#[test]
#[ignore = "long"]
fn a_primary_that_was_stopped_and_passed_over_is_not_led_away_by_the_archive() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (old, standbys) = cluster.replicating("srv1", &["srv2"]);
    let [new] = &standbys[..] else { panic!("one standby") };
    old.sql("create table row (n int)");
    old.await_streaming("srv2");
    new.stop_fast();
    old.sql("insert into row values (1)");
    old.stop_fast();
    cluster.take_address_away();
    new.configure(&archive_into(archive.to_str().unwrap()));
    new.run_as_standby();
    promote_alone(new);
    new.call("monitor").run().expect_code(8);
    archive_all_of(new);
    new.crash();
    for node in ["srv1", "srv2"] {
        cluster.attributes.lose_all_of(node);
    }
    old.configure(&restore_from(&archive));

    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!((old.seen(), old.sql("select n from row")), (Seen::Standby, "1".to_owned()));
}

/// No record warns of a promotion by hand. The server fetches that timeline's segment in place of its checkpoint's, and
/// then waits or panics, depending on the bytes. The segment stays in `pg_wal`.
#[test]
fn a_stopped_primary_is_not_led_away_by_an_archived_promotion_by_hand() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let [by_hand] = &standbys[..] else { panic!("one standby") };
    by_hand.stop_fast();
    by_hand.configure(&archive_into(archive.to_str().unwrap()));
    by_hand.run_as_standby();
    primary.await_streaming("srv2");
    by_hand.sql("select pg_promote()");
    archive_all_of(by_hand);
    by_hand.crash();
    cluster.attributes.lose_all_of("srv2");
    primary.sql("create table row as select 1 as n");
    primary.stop_fast();
    cluster.take_address_away();
    primary.configure(&restore_from(&archive));

    let started = primary.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(started.logged("on timeline 1 only"), 1, "{started:#?}");
    primary.call("stop").run().expect_code(0);
    primary.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    promote_alone(&primary);
    assert_eq!((primary.seen(), primary.sql("select n from row")), (Seen::Primary, "1".to_owned()));
}

/// The last primary is lost, and this one has been away. What it lacks is in the archive, on a younger timeline.
#[test]
#[ignore = "long"]
fn what_only_the_archive_has_of_a_younger_timeline_is_restored() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, away] = &standbys[..] else { panic!("two standbys") };
    old.sql("create table row (n int)");
    old.await_streaming("srv3");
    away.crash();
    new.stop_fast();
    new.configure(&archive_into(archive.to_str().unwrap()));
    new.run_as_standby();
    old.await_streaming("srv2");
    old.stop_fast();
    cluster.take_address_away();
    promote_alone(new);
    new.call("monitor").run().expect_code(8);
    new.sql("insert into row values (1)");
    archive_all_of(new);
    new.crash();
    cluster.attributes.lose_all_of("srv2");
    for node in [&old, away] {
        cluster.attributes.lose_all_of(&node.name);
        node.configure(&restore_from(&archive));
        node.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        wait_until("it has what the archive has", || node.sql("select n from row") == "1");
        // The end may be missing there.
        let lacks = cluster.attributes.permanent(&node.name, "lacks");
        assert!(lacks.contains("srv2 was the primary on timeline 2 then"), "{lacks}");
    }
}

/// A server goes for the youngest timeline that it knows of. Promoted before it is there, it would write that one into its history, and
/// `pg_rewind` would not find the fork.
#[test]
#[ignore = "long"]
fn a_standby_that_has_not_reached_the_timeline_it_heads_for_is_promoted_on_its_own() {
    let (cluster, old, new) = heading_elsewhere();
    promote_alone(&new);
    expect_in_service(&cluster, &new);
    let history = fs::read_to_string(new.data.join("pg_wal/00000003.history")).unwrap();
    assert_eq!(history.lines().filter(|line| !line.is_empty()).count(), 1, "{history}");

    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    new.await_streaming("srv1");
    assert_eq!(old.sql("select to_regclass('row')"), "");
}

/// A node was promoted and lost at once, and the archive has what its promotion made. The next primary finds that only when it is promoted itself.
#[test]
#[ignore = "long"]
fn what_a_primary_archived_that_was_lost_at_once_holds_up_neither_the_archive_nor_a_standby() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let archive = empty_archive(&cluster, "archive");
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, behind] = <[Node; 2]>::try_from(standbys).expect("two standbys");
    behind.stop_fast();
    new.stop_fast();
    new.configure(&format!("{}\n{}", archive_into(archive.to_str().unwrap()), restore_from(&archive)));
    new.run_as_standby();
    old.sql("create table row (n int)");
    old.await_streaming("srv2");
    let segment = old.sql("select pg_walfile_name(pg_current_wal_lsn())");
    let later = old.lsn_near("pg_current_wal_lsn", 80_000);
    fs::write(archive.join("00000002.history"), format!("1\t{later}\tno recovery target specified\n")).unwrap();
    fs::write(archive.join(format!("{segment}.partial")), "").unwrap();
    cluster.attributes.set_reserved("srv2", 2);
    // Its receiver is still connected, as one to a node without power is.
    promote_alone(&new);
    old.crash();
    let history = fs::read_to_string(new.data.join("pg_wal/00000003.history")).unwrap();
    assert_eq!(history.lines().filter(|line| !line.is_empty()).count(), 2, "{history}");
    cluster.attributes.set_score("srv3", "1");
    cluster.move_address_to(&new);
    behind.configure(&restore_from(&archive));
    behind.run_as_standby();
    wait_until("the standby has the table", || {
        new.call("monitor").run().expect_code(8);
        // The archiver would wait for a minute.
        new.sql("select pg_reload_conf()");
        behind.sql("select to_regclass('row')") == "\"row\""
    });
    new.await_streaming("srv3");
}

/// The agent was killed before it could note that the server was promoted.
#[test]
#[ignore = "long"]
fn a_server_that_was_promoted_on_its_own_timeline_is_not_started_for_that_once_more() {
    let (_cluster, _old, new) = heading_elsewhere();
    promote_alone(&new);
    change_notes(&new, |notes| notes["relaunch"] = serde_json::json!({ "timeline": 1 }));
    new.call("demote").timeout(60_000).run().expect_code(0);
    new.call("start").timeout(60_000).run().expect_code(0);
    assert_eq!(new.seen(), Seen::Standby);
    assert_eq!(new.sql("show recovery_target_timeline"), "latest");
}

/// A person has promoted it so, as every restore to a point in time does that ends before a fork.
#[test]
fn what_pg_rewind_would_take_for_common_is_not_rewound() {
    let (cluster, old, new) = heading_elsewhere();
    new.sql("select pg_promote()");
    new.await_seen(Seen::Primary);
    new.stop_fast();
    new.run_as_standby();
    promote_alone(&new);
    expect_in_service(&cluster, &new);
    assert!(cluster.attributes.record().contains(" 1@0/0 3@0/3"), "{}", cluster.attributes.record());

    let refused = old.call("start").parameter("rejoin", "rewind").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(refused.logged("has its forks out of order"), 1, "{refused:#?}");
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    new.await_streaming("srv1");
    assert_eq!(old.sql("select to_regclass('row')"), "");
}

/// srv1 is lost with what nobody received; srv2 has the history of a timeline that begins beyond its WAL, and that nobody has.
fn heading_elsewhere() -> (Arc<Cluster>, Node, Node) {
    let cluster = Cluster::new();
    let (old, mut standbys) = cluster.replicating("srv1", &["srv2"]);
    let new = standbys.pop().unwrap();
    new.stop_fast();
    old.sql("create table row (n int)");
    old.crash();
    cluster.attributes.lose_all_of("srv1");
    new.write("pg_wal/00000002.history", "1\t0/9000000\tno recovery target specified\n");
    cluster.take_address_away();
    new.run_as_standby();
    (cluster, old, new)
}

fn expect_in_service(cluster: &Cluster, primary: &Node) {
    primary.call("monitor").run().expect_code(8);
    cluster.move_address_to(primary);
    cluster.attributes.set_promoted(&[&primary.name]);
}

/// A person's promotion was taken back, and the archive has its history. A node that was away goes for that timeline, past the fork.
#[test]
#[ignore = "long"]
fn a_standby_that_its_archive_leads_to_a_timeline_that_was_given_up_follows_the_primary() {
    let cluster = Cluster::new();
    let archive = empty_archive(&cluster, "archive");
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let [standby] = &standbys[..] else { panic!("one standby") };
    standby.stop_fast();
    standby.configure(&restore_from(&archive));
    primary.sql("create table row as select generate_series(1, 1000) as n");
    let fork = primary.sql("select pg_current_wal_insert_lsn()");
    fs::write(archive.join("00000002.history"), format!("1\t{fork}\tno recovery target specified\n")).unwrap();
    primary.sql("insert into row values (1)");
    expect_in_service(&cluster, &primary);
    standby.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    primary.await_streaming("srv2");
    // Until now it has streamed past the fork. With a new connection it asks for the other timeline.
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication");
    primary.sql("insert into row values (1)");
    wait_until("it follows", || {
        standby.call("monitor").run().expect_code(0);
        primary.sql("select count(*) from pg_stat_replication where replay_lsn = pg_current_wal_lsn()") == "1"
    });
}

/// The same for one that follows: it goes for that timeline as long as it runs, and the new primary's is none of its children.
#[test]
fn a_standby_that_heads_for_a_timeline_that_was_given_up_follows_the_next_one() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, standby] = &standbys[..] else { panic!("two standbys") };
    standby.stop_fast();
    standby.write("pg_wal/00000002.history", "1\t0/9000000\tno recovery target specified\n");
    standby.run_as_standby();
    primary.crash();
    cluster.attributes.lose_all_of("srv1");
    cluster.attributes.set_reserved("srv2", 2);
    let promotion = Promotion::new(new, &["srv2", "srv3"]);
    promotion.announce(&[new, standby]);
    promotion.promote().expect_code(0);
    cluster.move_address_to(new);
    cluster.attributes.set_promoted(&["srv2"]);
    new.call("monitor").run().expect_code(8);
    wait_until("it follows", || {
        standby.call("monitor").run().expect_code(0);
        new.sql("select count(*) from pg_stat_replication where replay_lsn = pg_current_wal_lsn()") == "1"
    });
}

/// A gap would end each restore there, silently.
#[test]
#[ignore = "long"]
fn an_archive_that_is_away_for_a_while_gets_every_number() {
    let (cluster, standby, _backup, archive) = with_archive();
    promote_beyond_lost_timelines(&cluster, &standby);
    wait_until("the archiver has caught up", || waiting(&standby).is_empty());
    let away = archive.with_file_name("away");
    fs::rename(&archive, &away).unwrap();
    wait_until("it warns", || {
        round(&standby, 8);
        warnings(&standby).contains("archived-unverified")
    });
    look(&standby);
    assert!(waiting(&standby).contains(&"00000003.history".to_owned()));
    fs::rename(&away, &archive).unwrap();
    wait_until("the archive has all numbers", || {
        look(&standby);
        ["00000002.history", "00000003.history"].iter().all(|name| archive.join(name).exists())
    });
}

/// With archive_mode = always it archives whatever it receives, and the primary's monitor cannot help it.
#[test]
#[ignore = "long"]
fn a_standby_that_archives_by_itself_is_not_held_up_by_a_number_that_its_archive_has() {
    let (cluster, primary, standby, _archive) = with_archive();
    let own_archive = empty_archive(&cluster, "own");
    fs::write(own_archive.join("00000003.history"), "1\t0/3000000\tno recovery target specified\n").unwrap();
    let archiving = archive_into(own_archive.to_str().unwrap()).replace("= on", "= always");
    standby.configure(&archiving);
    standby.run_as_standby();
    promote_beyond_lost_timelines(&cluster, &primary);
    cluster.move_address_to(&primary);
    wait_until("its archiver fails with it", || fails_with(&standby) == "00000003.history");
    wait_until("its archiver goes on", || {
        round(&standby, 0);
        look(&primary);
        own_archive.join("00000004.history").exists()
    });
    // Only that can show that the archive has the number.
    standby.configure(&format!("{archiving}\n{}", restore_from(&own_archive)));
    standby.sql("select pg_reload_conf()");
    wait_until("it is given up", || {
        round(&standby, 0);
        look(&primary);
        waiting(&standby).iter().all(|name| !name.ends_with(".history"))
    });
    assert!(["00000002.history", "00000004.history"].iter().all(|name| own_archive.join(name).exists()));
}

/// A person's promotion has archived its timeline with WAL of it, and the instance was rewound to the primary's since: it has
/// replayed what that timeline does not have.
#[test]
#[ignore = "long"]
fn the_archived_timeline_of_a_person_does_not_lead_a_rewound_instance_astray() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let archive = empty_archive(&cluster, "archive");
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2"]);
    let second = standbys.pop().unwrap();
    primary.sql("create table rows (n int)");
    let archiving = archive_into(archive.to_str().unwrap());
    second.configure(&format!("{archiving}\n{}\nwal_keep_size = '128MB'", restore_from(&archive)));
    second.stop_fast();
    second.launch();
    primary.await_streaming("srv2");
    cluster.attributes.set_promoted(&["srv1"]);
    for _ in 0..2 {
        primary.call("monitor").run().expect_code(8);
    }
    second.sql("select pg_promote()");
    second.await_seen(Seen::Primary);
    second.sql("insert into rows values (7)");
    second.sql("select pg_switch_wal()");
    wait_until("the person's timeline is archived", || {
        let names = fs::read_dir(&archive).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("00000002") && (name.len() == 24 || name.ends_with(".history"))).count()
            == 2
    });
    second.call("monitor").run().expect_code(8);
    // What it needs to be consistent lies beyond the end of the person's WAL.
    for _ in 0..3 {
        primary.sql("insert into rows values (1)");
        primary.sql("select pg_switch_wal()");
    }
    second.call("demote").run().expect_code(0);
    for action in ["stop", "start", "stop", "start"] {
        let done = second.call(action).timeout(60_000).run_to_the_end().expect_code(0);
        assert_eq!(done.logged("cannot follow"), 0, "{done:#?}");
    }
    primary.await_streaming("srv2");
    wait_until("it has the primary's rows", || second.sql("select string_agg(n::text, ' ') from rows") == "1 1 1");
    assert_eq!(second.kept_aside().len(), 1);
}
