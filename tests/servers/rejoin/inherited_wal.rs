//! The primary is lost for good while its archiver lags, and another node completes the archive.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, as_owner, change_notes, major_version, own, run};
use crate::support::rejoin::{expect_following, promote, write_segments};
use crate::support::transition::Promotion;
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
             archive_command = 'test ! -e lags && test ! -f {at}/%f && cp %p {at}/%f'\n"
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

    fn warnings(&self) -> String {
        let all = self.cluster.attributes.all(&format!("pgbaton_warnings-{}", self.cluster.resource));
        all.get("srv2").cloned().unwrap_or_default()
    }
}

/// The monitor that comes ten seconds later.
fn round(node: &Node, code: i32) {
    node.call("monitor").run().expect_code(code);
    change_notes(node, |notes| {
        for name in ["due_ms", "gap_look_up_ms", "refused_look_up_ms"] {
            notes["archiving"][name] = 0.into();
        }
    });
    node.call("monitor").run().expect_code(code);
}

fn waiting(node: &Node) -> Vec<String> {
    let names = fs::read_dir(node.data.join("pg_wal/archive_status")).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".ready") || name.ends_with(".refused")).collect()
}

fn duplicates_block_nothing(setup: Setup) {
    let scene = Scene::new(setup);
    let mut names = scene.archived_segments(2);
    names.extend(scene.late_segments(2));
    scene.fail_over();
    scene.await_whole(&names);
    if setup == Setup::WithoutRestoreCommand {
        wait_until("the last duplicate is named", || {
            round(&scene.new, 8);
            scene.warnings().contains(&format!("'archived-unverified':'{}'", names[1]))
        });
        scene.new.configure(&format!("restore_command = 'cp {}/%f %p'", scene.archive.path().display()));
        wait_until("it is checked", || {
            change_notes(&scene.new, |notes| notes["archiving"]["unverified_look_up_ms"] = 0.into());
            round(&scene.new, 8);
            !scene.warnings().contains("archived-unverified")
        });
    }
    assert!(!scene.warnings().contains("archive"), "{}", scene.warnings());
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
    wait_until("both segments are withheld", || {
        round(&scene.new, 8);
        late.iter().all(|name| waiting(&scene.new).contains(&format!("{name}.refused")))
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
fn the_returning_primary_drops_what_its_successor_has_archived() {
    let scene = Scene::new(Setup::WithoutRestoreCommand);
    let late = scene.late_segments(2);
    scene.fail_over();
    scene.await_whole(&late);
    fs::remove_file(scene.old.data.join("lags")).unwrap();
    scene.cluster.attributes.set_present(&["srv1", "srv2"]);
    let start = scene.old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert!(scene.old.data.join("pg_wal/unarchived").exists(), "{start:#?}");
    expect_following(&scene.old, &scene.new);
    wait_until("nothing is aside", || {
        round(&scene.old, 0);
        !scene.old.data.join("pg_wal/unarchived").exists()
    });
}

/// Without a copy of that segment on the successor, it is another standby's turn.
#[test]
#[ignore = "long"]
fn another_standby_fills_a_gap() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let third = scene.cluster.backup_of(&scene.old, "srv3");
    third.configure(&format!("{}wal_keep_size = 1GB", scene.settings));
    third.run_as_standby();
    scene.archived_segments(1);
    scene.exchange();
    let late = scene.late_segments(2);
    expect_following(&third, &scene.old);
    scene.lose_primary_with_a_gap(&late);
    promote(&scene.cluster, &scene.new, &["srv2"]);
    assert!(scene.warnings().contains(&format!("'first':'{}'", late[0])), "{}", scene.warnings());
    expect_following(&third, &scene.new);
    wait_until("the gap is filled", || {
        round(&third, 0);
        round(&scene.new, 8);
        !scene.warnings().contains("archive-gap")
    });
    scene.await_whole(&late);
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
        assert_eq!(scene.warnings().contains(&gap), !ends_it, "{label}: {}", scene.warnings());
    }
}

#[test]
#[ignore = "long"]
fn a_file_that_the_lost_primary_archived_in_part_is_not_skipped() {
    let scene = Scene::new(Setup::WithRestoreCommand);
    let late = scene.late_segments(2);
    scene.lose_primary();
    fs::write(scene.path(&late[0]), [0; 8192]).unwrap();
    promote(&scene.cluster, &scene.new, &["srv2"]);
    let ready = fs::File::open(scene.new.data.join(format!("pg_wal/archive_status/{}.ready", late[0]))).unwrap();
    ready.set_modified(std::time::UNIX_EPOCH).unwrap();
    wait_until("the part is named", || {
        round(&scene.new, 8);
        scene.warnings().contains(&format!("'archived-in-part':'{}'", late[0]))
    });
    fs::remove_file(scene.path(&late[0])).unwrap();
    scene.await_whole(&late);
}
