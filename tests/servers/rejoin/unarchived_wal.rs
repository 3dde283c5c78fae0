//! WAL that was not archived yet when its primary was lost or demoted: it gets to the archive all the same, with a real PostgreSQL.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::support::archive::{publish_address, round, warnings};
use crate::support::cluster::Cluster;
use crate::support::node::{Node, change_notes, own};
use crate::support::rejoin::{Diverged, bindir_with, diverged_by, expect_following, promote, write_segments};
use crate::support::wait_until;

/// An archive that is away until it is opened. The new primary archives some files, too: what it has not seen the end of when it was
/// promoted. So the command takes a file again that it has, as PostgreSQL's documentation asks.
struct Archive(tempfile::TempDir);

impl Archive {
    fn new() -> Archive {
        let home = tempfile::tempdir().unwrap();
        own(home.path());
        Archive(home)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn settings(&self) -> String {
        let at = self.0.path().display();
        let command = format!("test -e {at}/open && (cmp -s %p {at}/%f || cp %p {at}/%f)");
        format!("archive_mode = on\narchive_command = '{command}'\nwal_keep_size = 0")
    }

    fn open(&self) {
        fs::write(self.path("open"), "").unwrap();
    }

    fn lacks(&self, segments: &[String]) -> Vec<String> {
        segments.iter().filter(|name| !self.has(name)).cloned().collect()
    }

    /// The first page has the address that it was written for.
    fn has(&self, name: &str) -> bool {
        let mut header = [0; 16];
        let read = File::open(self.path(name)).and_then(|mut file| file.read_exact(&mut header));
        let hex = |range| u64::from_str_radix(&name[range], 16).unwrap();
        let address = (hex(8..16) << 32) + (hex(16..24) << 24);
        read.is_ok() && header[8..] == address.to_ne_bytes()
    }
}

/// The segments that are still to be archived.
fn ready(data: &Path) -> Vec<String> {
    let names = fs::read_dir(data.join("pg_wal/archive_status")).unwrap().map(|entry| entry.unwrap().file_name());
    let names = names.filter_map(|name| name.to_str()?.strip_suffix(".ready").map(str::to_owned));
    let mut names: Vec<_> = names.filter(|name| name.len() == 24).collect();
    names.sort();
    names
}

/// The standby removes the WAL that it needs no more.
fn let_standby_clean_up(primary: &Node, standby: &Node) {
    write_segments(primary, 2);
    primary.sql("checkpoint");
    expect_following(standby, primary);
    standby.sql("checkpoint");
}

/// Until the primary has archived them, and the standby that kept them, if any, has forgotten them.
fn await_archived(archive: &Archive, segments: &[String], primary: &Node, standby: Option<&Node>) {
    standby.into_iter().for_each(publish_address);
    // The archiver looks for work when a segment is full.
    write_segments(primary, 1);
    wait_until("the archive has everything, and nothing is aside", || {
        round(primary, 8);
        standby.into_iter().for_each(|standby| round(standby, 0));
        archive.lacks(segments).is_empty() && !standby.unwrap_or(primary).data.join("pg_wal/unarchived").exists()
    });
}

#[test]
#[ignore = "long"]
fn a_lost_primary_that_can_follow_has_its_wal_archived_when_the_archive_is_back() {
    let archive = Archive::new();
    let Diverged { old, new, .. } = diverged_by(&archive.settings(), |old| write_segments(old, 3), |_| {});
    let segments = ready(&old.data);
    assert!(segments.len() >= 3, "{segments:?}");
    let start = old.call("start").timeout(60_000).run().expect_code(0);
    assert_eq!(start.logged("files are not archived yet"), 1, "{start:#?}");
    let_standby_clean_up(&new, &old);
    old.call("monitor").run().expect_code(0);
    archive.open();
    await_archived(&archive, &segments, &new, Some(&old));
    expect_following(&old, &new);
}

#[test]
#[ignore = "long"]
fn a_primary_that_cannot_fetch_the_files_says_so_until_they_are_copied_by_hand() {
    let archive = Archive::new();
    let Diverged { cluster, old, new } = diverged_by(&archive.settings(), |old| write_segments(old, 2), |_| {});
    let segments = ready(&old.data);
    old.call("start").timeout(60_000).run().expect_code(0);
    cluster.attributes.set_address("srv1", "/nowhere");
    archive.open();
    let_standby_clean_up(&new, &old);
    let await_warning = |is_there: bool| {
        wait_until("the warning", || {
            round(&old, 0);
            round(&new, 8);
            warnings(&new).contains("'archive-not-fetched':{'node':'srv1'") == is_there
        });
    };
    await_warning(true);

    let to = new.data.join("pg_wal/unarchived");
    fs::create_dir(to.with_extension("new")).unwrap();
    own(&to.with_extension("new"));
    // The old primary may already have removed those that the new one had too, and has archived.
    for name in &archive.lacks(&segments) {
        fs::copy(old.data.join("pg_wal/unarchived").join(name), to.with_extension("new").join(name)).unwrap();
        own(&to.with_extension("new").join(name));
    }
    fs::rename(to.with_extension("new"), to).unwrap();
    await_warning(false);
    await_archived(&archive, &segments, &new, Some(&old));
}

/// As at a standby site, or beside a primary of 0.3.0.
#[test]
fn a_former_primary_archives_by_itself_if_no_primary_takes_its_wal_over() {
    let archive = Archive::new();
    let Diverged { cluster, old, new } = diverged_by(&archive.settings(), |old| write_segments(old, 2), |_| {});
    let segments = ready(&old.data);
    old.call("start").timeout(60_000).run().expect_code(0);
    expect_following(&old, &new);
    cluster.attributes.set(&format!("pgbaton_archived-{}", cluster.resource), "srv2", "");
    archive.open();
    round(&old, 0);
    assert!(segments.iter().all(|name| old.data.join("pg_wal/unarchived").join(name).exists()));
    wait_until("the archive has everything", || {
        change_notes(&old, |notes| notes["archiving"]["unpublished_since_ms"] = 0.into());
        round(&old, 0);
        archive.lacks(&segments).is_empty() && !old.data.join("pg_wal/unarchived").exists()
    });
}

/// Killed, recovered as a standby, and promoted where it was: its own archiver goes on, which may be a library.
#[test]
fn a_primary_that_is_promoted_again_has_its_wal_back() {
    let archive = Archive::new();
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    node.configure(&archive.settings());
    node.run_as_primary();
    node.sql("create table rows (n int)");
    write_segments(&node, 3);
    node.crash();
    let segments = ready(&node.data);
    node.call("start").timeout(60_000).run().expect_code(0);
    assert_eq!(ready(&node.data), Vec::<String>::new());
    promote(&cluster, &node, &["srv1"]);
    archive.open();
    await_archived(&archive, &segments, &node, None);
    assert_eq!(node.sql("select archived_count >= 3 from pg_stat_archiver"), "t");
}

/// What it wrote beyond the fork is kept, and no archive gets it: a standby that does not know of the fork yet would follow that.
#[test]
fn a_primary_that_is_rewound_has_its_common_wal_archived() {
    let (archive, common) = (Archive::new(), Mutex::new(Vec::new()));
    let together = |old: &Node| {
        write_segments(old, 2);
        old.sql("checkpoint");
        write_segments(old, 2);
        *common.lock().unwrap() = ready(&old.data);
    };
    let Diverged { old, new, .. } = diverged_by(&archive.settings(), together, |old| write_segments(old, 2));
    let common = common.into_inner().unwrap();
    let beyond: Vec<_> = ready(&old.data).into_iter().filter(|name| !common.contains(name)).collect();
    assert!(common.len() >= 4 && beyond.len() == 2, "{common:?} {beyond:?}");
    // Ended when the WAL is the source's already.
    let script = "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac\n$real \"$@\"; echo 'error: ended' >&2; exit 1";
    let bin = bindir_with(&old, "pg_rewind", script);
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    old.call("stop").run().expect_code(0);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    let_standby_clean_up(&new, &old);
    archive.open();
    await_archived(&archive, &common, &new, Some(&old));
    assert_eq!(archive.lacks(&beyond), beyond);
    assert_eq!(old.kept_aside().len(), 1);
}

/// The standby has archived the last common segment, which it had only up to the fork.
#[test]
fn with_archive_mode_always_an_early_start_restores_nothing_over_diverged_wal() {
    let archive = Archive::new();
    let at = archive.0.path().display();
    let settings = format!("archive_mode = always\narchive_command = 'true'\nrestore_command = 'cp {at}/%f %p'");
    let alone = |old: &Node| drop(old.sql("insert into rows select generate_series(1, 1000)"));
    let Diverged { cluster, old, new } = diverged_by(&settings, |_| {}, alone);
    let name = "00000001".to_owned() + &new.sql("select substr(pg_walfile_name(pg_current_wal_lsn()), 9)");
    fs::copy(new.data.join("pg_wal").join(format!("00000002{}", &name[8..])), archive.path(&name)).unwrap();
    own(&archive.path(&name));
    cluster.attributes.set_promoted(&[]);
    cluster.take_address_away();

    old.call("start").timeout(60_000).run().expect_code(0);
    assert_eq!(old.sql("select count(*) from rows"), "1000");
}
