//! The primary is lost for good while its archiver lags, and another node completes the archive.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::support::archive::{publish_address, round, waiting, warnings};
use crate::support::cluster::Cluster;
use crate::support::node::{Node, as_owner, change_notes, major_version, own, run};
use crate::support::rejoin::{expect_following, promote, write_segments};
use crate::support::transition::Promotion;
use crate::support::volume::SmallVolume;
use crate::support::wait_until;

/// An archive that never overwrites a file, and that a node cannot reach while it has a file `lags`.
struct Scene {
    archive: tempfile::TempDir,
    cluster: Arc<Cluster>,
    old: Node,
    new: Node,
    settings: String,
}

#[derive(Clone, Copy, PartialEq)]
enum Setup {
    WithRestoreCommand,
    WithoutRestoreCommand,
    Library,
}

impl Scene {
    fn new(setup: Setup) -> Scene {
        let archive = tempfile::tempdir().unwrap();
        own(archive.path());
        let at = archive.path().display();
        let mut settings = format!(
            "archive_mode = on\nwal_keep_size = 0\nmax_slot_wal_keep_size = 1GB\n\
             archive_command = 'touch has-sent && test ! -e lags && test ! -f {at}/%f && cp %p {at}/%f'\n"
        );
        if setup == Setup::WithRestoreCommand {
            settings += &format!("restore_command = 'cp {at}/%f %p'\n");
        }
        let cluster = Cluster::new();
        cluster.attributes.set_members(&["srv1", "srv2"]);
        cluster.attributes.set_score("srv1", "1001");
        cluster.attributes.set_score("srv2", "1000");
        let old = cluster.node("srv1");
        old.configure(&settings);
        old.run_as_primary();
        publish_address(&old);
        cluster.move_address_to(&old);
        old.sql("create table rows (n int)");
        let new = cluster.backup_of(&old, "srv2");
        if setup == Setup::Library {
            settings += &format!(
                "archive_command = ''\narchive_library = basic_archive\nbasic_archive.archive_directory = '{at}'"
            );
        }
        new.configure(&settings);
        new.run_as_standby();
        old.await_streaming("srv2");
        let scene = Scene { archive, cluster, old, new, settings };
        scene.archived_segments(1);
        scene.exchange();
        scene
    }

    fn path(&self, name: &str) -> PathBuf {
        self.archive.path().join(name)
    }

    fn segments(&self, number: usize) -> Vec<String> {
        let one = |_| {
            self.old.sql("insert into rows values (1)");
            self.old.sql("select pg_walfile_name(pg_switch_wal())")
        };
        (0..number).map(one).collect()
    }

    fn archived_segments(&self, number: usize) -> Vec<String> {
        let names = self.segments(number);
        wait_until("the archiver has caught up", || waiting(&self.old).is_empty());
        names
    }

    fn late_segments(&self, number: usize) -> Vec<String> {
        self.old.write("lags", "");
        self.segments(number)
    }

    /// The standby learns what the archive has.
    fn exchange(&self) {
        round(&self.old, 8);
        expect_following(&self.new, &self.old);
        round(&self.new, 0);
    }

    fn lose_primary(&self) {
        expect_following(&self.new, &self.old);
        self.cluster.take_address_away();
        self.old.crash();
        self.cluster.attributes.lose("srv1");
    }

    fn fail_over(&self) {
        self.lose_primary();
        promote(&self.cluster, &self.new, &["srv2"]);
    }

    fn await_whole(&self, names: &[String]) {
        // A switch right after another one completes no segment.
        self.new.sql("select txid_current()");
        let own = self.new.sql("select pg_walfile_name(pg_switch_wal())");
        wait_until("the archiver has nothing left", || {
            round(&self.new, 8);
            waiting(&self.new).is_empty()
        });
        for name in names.iter().chain([&own]) {
            assert_eq!(fs::metadata(self.path(name)).map(|file| file.len()).ok(), Some(16 << 20), "{name}");
        }
    }

    /// The standby no longer has the first of these segments.
    fn lose_primary_with_a_gap(&self, late: &[String]) {
        self.lose_primary();
        fs::remove_file(self.new.data.join("pg_wal").join(&late[0])).unwrap();
    }

    fn add_setting(&self, line: &str) {
        self.new.configure(&format!("{}\n{line}", self.settings));
        self.new.sql("select pg_reload_conf()");
    }

    /// Waits until the new primary warns of this.
    fn await_warning(&self, text: &str) {
        wait_until(text, || {
            round(&self.new, 8);
            warnings(&self.new).contains(text)
        });
    }

    /// Waits until the new primary has archived a segment of its own.
    fn await_own_segment(&self) {
        self.new.sql("insert into rows values (2)");
        let own = self.new.sql("select pg_walfile_name(pg_switch_wal())");
        wait_until("the new timeline is archived", || {
            round(&self.new, 8);
            self.path(&own).exists()
        });
    }

    /// The nodes whose archiver or agent has run `archive_command` since the last call.
    fn senders(&self, nodes: &[&Node]) -> Vec<String> {
        let has_sent = |node: &&&Node| fs::remove_file(node.data.join("has-sent")).is_ok();
        nodes.iter().filter(has_sent).map(|node| node.name.clone()).collect()
    }
}

fn duplicates_block_nothing(setup: Setup) {
    let scene = Scene::new(setup);
    let mut names = scene.archived_segments(2);
    names.extend(scene.late_segments(2));
    scene.fail_over();
    // basic_archive accepts a file that it has.
    if setup == Setup::WithoutRestoreCommand {
        // The lost primary may have been writing the last of the duplicates.
        scene.await_warning(&format!("'archived-unverified':'{}'", names[1]));
        wait_until("only that one is kept", || waiting(&scene.new) == [names[1].clone()]);
        scene.add_setting(&format!("restore_command = 'cp {}/%f %p'", scene.archive.path().display()));
    }
    scene.await_whole(&names);
    round(&scene.new, 8);
    assert!(!warnings(&scene.new).contains("archive"), "{}", warnings(&scene.new));
}

#[test]
fn the_successor_archives_the_rest_and_asks_the_archive_about_duplicates() {
    duplicates_block_nothing(Setup::WithRestoreCommand);
}

#[test]
#[ignore = "long"]
fn duplicates_are_recognized_without_a_restore_command() {
    duplicates_block_nothing(Setup::WithoutRestoreCommand);
}

#[test]
#[ignore = "long"]
fn a_library_archives_the_rest_too() {
    if major_version() < 15 {
        return crate::support::report_skipped("archive_library needs PostgreSQL 15");
    }
    duplicates_block_nothing(Setup::Library);
}

#[test]
#[ignore = "long"]
fn an_archive_that_is_unavailable_for_a_while_gets_every_segment() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    let late = scene.late_segments(2);
    scene.lose_primary();
    scene.new.write("lags", "");
    let promotion = Promotion::new(&scene.new, &["srv2"]);
    promotion.announce(&[&scene.new]);
    promotion.promote().expect_code(0);
    round(&scene.new, 8);
    // It goes away right after the new timeline's history file.
    fs::copy(scene.new.data.join("pg_wal/00000002.history"), scene.path("00000002.history")).unwrap();
    let status = scene.new.data.join("pg_wal/archive_status");
    fs::rename(status.join("00000002.history.ready"), status.join("00000002.history.done")).unwrap();
    scene.new.sql("select pg_switch_wal()");
    wait_until("both segments are set aside", || {
        round(&scene.new, 8);
        late.iter().all(|name| scene.new.data.join("pg_wal/unarchived").join(name).exists())
    });
    fs::remove_file(scene.new.data.join("lags")).unwrap();
    scene.new.sql("insert into rows values (2)");
    scene.await_whole(&late);
}

#[test]
#[ignore = "long"]
fn a_primary_that_is_promoted_again_keeps_its_backlog() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    let mut names = scene.archived_segments(1);
    names.extend(scene.late_segments(3));
    scene.exchange();
    scene.new.call("stop").run().expect_code(0);
    scene.old.sql("checkpoint");
    scene.old.crash();
    scene.old.call("stop").run().expect_code(0);
    scene.cluster.take_address_away();
    scene.old.call("start").run().expect_code(0);
    promote(&scene.cluster, &scene.old, &["srv1"]);
    scene.old.sql("checkpoint");
    fs::remove_file(scene.old.data.join("lags")).unwrap();
    wait_until("the backlog is archived", || {
        round(&scene.old, 8);
        names.iter().all(|name| scene.path(name).exists()) && waiting(&scene.old).is_empty()
    });
    let warnings = scene.cluster.attributes.all(&format!("pgbaton_warnings-{}", scene.cluster.resource));
    assert!(!format!("{warnings:?}").contains("archive"), "{warnings:?}");
}

#[test]
fn a_standby_retains_unarchived_wal_and_releases_it_afterwards() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    let late = scene.late_segments(1);
    let clean_up = || {
        for _ in 0..3 {
            write_segments(&scene.old, 5);
            scene.old.sql("checkpoint");
            scene.exchange();
        }
        scene.new.sql("checkpoint");
        scene.new.data.join("pg_wal").join(&late[0]).exists()
    };
    assert_ne!(scene.new.sql("select count(*) from pg_replication_slots"), "0");
    assert!(clean_up(), "the standby has removed {late:?}");
    fs::remove_file(scene.old.data.join("lags")).unwrap();
    scene.archived_segments(1);
    assert!(!clean_up(), "the standby still has {late:?}");
}

#[test]
#[ignore = "long"]
fn slots_that_hold_wal_for_the_archive_do_not_time_out() {
    if major_version() < 18 {
        return crate::support::report_skipped("idle_replication_slot_timeout needs PostgreSQL 18");
    }
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    scene.late_segments(2);
    scene.exchange();
    scene.add_setting("idle_replication_slot_timeout = '5s'");
    let idle_since = || scene.new.sql("select inactive_since from pg_replication_slots");
    let before = idle_since();
    wait_until("the timeout has passed", || {
        scene.new.sql(&format!("select now() > '{before}'::timestamptz + '6s'")) == "t"
    });
    scene.old.sql("checkpoint");
    scene.exchange();
    scene.new.sql("checkpoint");
    assert_eq!(scene.new.sql("select count(invalidation_reason) || '|' || count(*) from pg_replication_slots"), "0|1");
}

/// The archive is down for longer than the standby can afford.
#[test]
fn a_standby_gives_the_archive_half_of_its_volume_and_then_says_what_it_lacks() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    scene.new.stop_fast();
    let _volume = SmallVolume::under_the_wal_of(&scene.new, "640m");
    scene.new.configure(&format!("{}min_wal_size = 32MB\nmax_wal_size = 32MB", scene.settings));
    scene.new.run_as_standby();
    let late = scene.late_segments(1);
    let has_first = || scene.new.data.join("pg_wal").join(&late[0]).exists();
    for written in (5..=30).step_by(5) {
        write_segments(&scene.old, 5);
        scene.old.sql("checkpoint");
        scene.exchange();
        scene.new.sql("checkpoint");
        assert!(has_first() || written > 15, "the standby has dropped it after {written} segments");
    }
    // The guard of the slots would begin with 8 segments free.
    assert!(!has_first());
    change_notes(&scene.new, |notes| notes["archiving"]["not_retained_since_ms"] = 0.into());
    scene.exchange();
    assert!(
        warnings(&scene.new).contains(&format!("'archive-not-retained':'{}'", late[0])),
        "{}",
        warnings(&scene.new)
    );

    fs::remove_file(scene.old.data.join("lags")).unwrap();
    scene.archived_segments(1);
    scene.exchange();
    assert!(!warnings(&scene.new).contains("archive"), "{}", warnings(&scene.new));
}

/// Without a copy of that segment on the successor, the successor fetches it from another standby.
#[test]
#[ignore = "long"]
fn another_standby_fills_a_gap() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let third = scene.cluster.backup_of(&scene.old, "srv3");
    third.configure(&format!("{}wal_keep_size = 1GB", scene.settings));
    third.run_as_standby();
    publish_address(&third);
    // The base backup has copied the primary's file.
    scene.senders(&[&third]);
    scene.archived_segments(1);
    scene.exchange();
    let late = scene.late_segments(2);
    expect_following(&third, &scene.old);
    scene.lose_primary_with_a_gap(&late);
    promote(&scene.cluster, &scene.new, &["srv2"]);
    assert!(warnings(&scene.new).contains(&format!("'first':'{}'", late[0])), "{}", warnings(&scene.new));
    expect_following(&third, &scene.new);
    wait_until("the gap is filled", || {
        round(&third, 0);
        round(&scene.new, 8);
        !warnings(&scene.new).contains("archive-gap")
    });
    scene.await_whole(&late);
    assert_eq!(scene.senders(&[&third]), [""; 0]);
}

#[test]
fn a_gap_is_reported_until_a_base_backup_is_taken() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(2);
    scene.lose_primary_with_a_gap(&late);
    promote(&scene.cluster, &scene.new, &["srv2"]);
    scene.await_whole(&late[1..]);
    let gap = format!("'archive-gap':{{'first':'{0}','last':'{0}'}}", late[0]);
    for (label, ends_it) in [("pgbaton copy", false), ("nightly", true)] {
        let mut backup = as_owner("pg_basebackup");
        backup.arg("-h").arg(&scene.new.sockets).args(["-p", "5999", "-c", "fast", "--no-sync", "-l", label, "-D"]);
        run(backup.arg(scene.new.directory_beside(label)));
        round(&scene.new, 8);
        assert_eq!(warnings(&scene.new).contains(&gap), !ends_it, "{label}: {}", warnings(&scene.new));
    }
}

/// A `restore_command` that decompresses fails with a part of a file, and `cp` delivers it.
#[test]
fn a_file_that_the_lost_primary_archived_in_part_is_named_and_blocks_nothing() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(3);
    scene.lose_primary();
    for (name, mode) in late.iter().zip([0o644, 0o600]) {
        fs::write(scene.path(name), [0; 8192]).unwrap();
        fs::set_permissions(scene.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }
    promote(&scene.cluster, &scene.new, &["srv2"]);
    scene.await_warning(&format!("'archived-in-part':'{}'", late[0]));
    scene.await_warning(&format!("'archive-refuses':'{}'", late[1]));
    scene.await_own_segment();
    assert!(scene.path(&late[2]).exists());
    scene.new.sql("checkpoint");

    late[..2].iter().for_each(|name| fs::remove_file(scene.path(name)).unwrap());
    scene.await_whole(&late);
    round(&scene.new, 8);
    assert!(!warnings(&scene.new).contains("archive"), "{}", warnings(&scene.new));
}

/// Barman with `--parallel` reports success for a segment that is older than the last one it has sent, and sends nothing.
#[test]
fn a_late_segment_that_the_archive_drops_is_kept_and_named() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(2);
    scene.lose_primary();
    let (at, first) = (scene.archive.path().display(), &late[0]);
    scene.add_setting(&format!("archive_command = 'test %f = {first} -a -e drops || cp %p {at}/%f'"));
    scene.new.write("drops", "");
    let promotion = Promotion::new(&scene.new, &["srv2"]);
    promotion.announce(&[&scene.new]);
    promotion.promote().expect_code(0);
    let own = scene.new.sql("select pg_walfile_name(pg_switch_wal())");
    wait_until("the new timeline is archived first", || scene.path(&own).exists());
    scene.await_warning(&format!("'archive-refuses':'{first}'"));
    assert_eq!(waiting(&scene.new), [first.as_str()]);

    fs::remove_file(scene.new.data.join("drops")).unwrap();
    scene.await_whole(&late);
    round(&scene.new, 8);
    assert!(!warnings(&scene.new).contains("archive"), "{}", warnings(&scene.new));
}

#[test]
#[ignore = "long"]
fn a_restore_command_that_delivers_nothing_keeps_no_late_segment_waiting() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    let late = scene.late_segments(2);
    scene.add_setting("restore_command = 'false'");
    scene.lose_primary();
    let promotion = Promotion::new(&scene.new, &["srv2"]);
    promotion.announce(&[&scene.new]);
    promotion.promote().expect_code(0);
    let own = scene.new.sql("select pg_walfile_name(pg_switch_wal())");
    wait_until("the new timeline is archived first", || scene.path(&own).exists());
    scene.await_whole(&late);
}

/// The first of two repositories has the files, and the command fails for the second.
#[test]
fn what_restore_command_delivers_is_kept_while_archive_command_fails() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(2);
    scene.lose_primary();
    for name in &late {
        fs::copy(scene.old.data.join("pg_wal").join(name), scene.path(name)).unwrap();
        own(&scene.path(name));
    }
    let second = scene.new.directory_beside("second");
    let command = format!("case %f in *.history) ;; *) test ! -e lags ;; esac && cp %p {}/%f", second.display());
    scene.add_setting(&format!("archive_command = '{command}'"));
    scene.new.write("lags", "");
    promote(&scene.cluster, &scene.new, &["srv2"]);
    wait_until("the archiver fails with the new timeline", || {
        round(&scene.new, 8);
        scene.new.sql("select last_failed_wal ~ '^00000002[0-9A-F]{16}$' from pg_stat_archiver") == "t"
    });
    fs::remove_file(scene.new.data.join("lags")).unwrap();
    scene.new.sql("select pg_switch_wal()");
    wait_until("the second repository has them", || {
        round(&scene.new, 8);
        late.iter().all(|name| second.join(name).exists())
    });
}

/// It is back while its successor's archiver has the same files in line.
#[test]
fn a_primary_that_returns_early_sends_nothing_and_keeps_everything() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(2);
    scene.new.write("lags", "");
    scene.fail_over();
    fs::remove_file(scene.old.data.join("lags")).unwrap();
    scene.senders(&[&scene.old]);
    scene.cluster.attributes.set_present(&["srv1", "srv2"]);
    scene.old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&scene.old, &scene.new);
    for _ in 0..3 {
        round(&scene.old, 0);
    }
    assert_eq!(waiting(&scene.old).len(), late.len());

    fs::remove_file(scene.new.data.join("lags")).unwrap();
    scene.await_whole(&late);
    wait_until("nothing is aside", || {
        round(&scene.new, 8);
        round(&scene.old, 0);
        !scene.old.data.join("pg_wal/unarchived").exists()
    });
    assert_eq!(scene.senders(&[&scene.old, &scene.new]), ["srv2"]);
}

/// The archive refuses a file that it has, and nothing could verify that.
#[test]
fn a_switchover_and_back_sends_no_file_twice() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    for (from, to) in [(&scene.old, &scene.new), (&scene.new, &scene.old)] {
        scene.cluster.take_address_away();
        from.call("demote").meta("notify_promote_uname", &to.name).run().expect_code(0);
        assert!(from.data.join("pg_wal/unarchived").exists());
        promote(&scene.cluster, to, &[&to.name]);
        wait_until("the archiver has nothing left", || {
            round(to, 8);
            waiting(to).is_empty()
        });
        assert_eq!(to.sql("select failed_count from pg_stat_archiver"), "0");
        expect_following(from, to);
    }
}

/// Archiving was switched on after that timeline had ended, and a checkpoint has offered its last segment since.
#[test]
fn the_last_segment_of_a_timeline_is_not_kept_under_its_own_name() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    scene.fail_over();
    scene.await_whole(&[]);
    let pg_wal = scene.new.data.join("pg_wal");
    let mut names =
        fs::read_dir(scene.archive.path()).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    let last = names.find_map(|name| Some(name.strip_suffix(".partial")?.to_owned())).unwrap();
    scene.new.write("lags", "");
    fs::copy(scene.path(&format!("{last}.partial")), pg_wal.join(&last)).unwrap();
    own(&pg_wal.join(&last));
    scene.new.write(&format!("pg_wal/archive_status/{last}.ready"), "");
    scene.cluster.take_address_away();
    scene.new.call("demote").meta("notify_promote_uname", "srv1").run().expect_code(0);
    assert!(!waiting(&scene.new).contains(&last), "{:?}", waiting(&scene.new));
}

/// 0.4.0 hid a refused segment from the archiver by another status file.
#[test]
fn what_the_last_release_has_withheld_is_archived_after_an_upgrade() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(1);
    scene.new.write("lags", "");
    scene.fail_over();
    let status = scene.new.data.join("pg_wal/archive_status").join(&late[0]);
    fs::rename(status.with_extension("ready"), status.with_extension("refused")).unwrap();
    change_notes(&scene.new, |notes| notes["archiving"]["published_extent"] = serde_json::Value::Null);
    fs::remove_file(scene.new.data.join("lags")).unwrap();
    scene.await_whole(&late);
    assert!(!status.with_extension("refused").exists());
}
