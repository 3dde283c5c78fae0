//! The way back under PostgreSQL's defaults and under adverse conditions, with a real PostgreSQL.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::support::agent::{Answer, Call};
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, own, run};
use crate::support::processes::{await_titled, working_in};
use crate::support::rejoin::{
    Diverged, bindir_with, diverged, diverged_by, diverged_with, end_holding, expect_following, inserts_in, miss_wal,
    primary_and_standby, promote, write_segments,
};
use crate::support::transition::Promotion;
use crate::support::{at_once, wait_until};
use pgbaton::internals::types::Lsn;

/// What `initdb` leaves as it is: WAL is kept for nobody.
const KEEPS_NO_WAL: &str = "wal_keep_size = 0";

/// A rewind that is done, and looks as if it had been ended just before.
const INTERRUPTED: &str =
    "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac\n$real \"$@\"; echo 'error: ended' >&2; exit 1";

/// A `pg_rewind` that finds its source for the dry run only.
const NEVER_BEGINS: &str =
    "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac\nexec $real \"$@\" --source-server host=/nowhere";

/// A recovery that asks a slow archive first: each file costs it three seconds.
const SLOW_RECOVERY: &str = "restore_command = 'sleep 3; false'";

#[test]
#[ignore = "long"]
fn a_recovery_after_a_rewind_that_outlasts_the_actions_is_neither_failed_nor_ended() {
    let Diverged { cluster, old, new } = diverged();
    old.configure(SLOW_RECOVERY);
    old.call("start").timeout(10_000).run().expect_code(0);
    let (mut postmasters, mut shown) = (Vec::new(), false);
    wait_until("it has recovered", || {
        old.call("monitor").timeout(4_000).run().expect_code(0);
        old.call("demote").timeout(4_000).run().expect_code(0);
        postmasters.extend(old.postmaster());
        shown |= cluster.attributes.state("srv1") == "recovering";
        old.seen() == Seen::Standby
    });
    postmasters.dedup();
    assert_eq!(postmasters.len(), 1, "the server was ended for its slow recovery");
    assert!(shown, "nobody was told what the instance is doing");
    old.call("monitor").run().expect_code(0);
    expect_following(&old, &new);
}

/// Its control file says "shut down in recovery" then, and `pg_rewind` takes its last checkpoint for the end of its WAL.
#[test]
#[ignore = "long"]
fn an_instance_that_was_stopped_in_its_crash_recovery_is_rewound_whole() {
    let together = |old: &Node| {
        old.sql("insert into rows select generate_series(1, 50000)");
        old.sql("checkpoint");
    };
    let alone = |old: &Node| {
        old.sql("checkpoint");
        old.sql("delete from rows");
    };
    let settings = "wal_keep_size = '64MB'\nshared_buffers = '256kB'";
    let Diverged { old, new, .. } = diverged_by(settings, together, alone);
    old.configure(&format!("{settings}\nrestore_command = 'sleep 600'"));
    old.write("standby.signal", "");
    old.launch();
    wait_until("it asks its archive", || {
        working_in(&old.data).iter().any(|process| process.title.starts_with("sleep"))
    });
    old.stop_fast();
    old.configure(settings);
    // The number of the transaction that was lost is a committed one's there.
    (0..3).for_each(|_| drop(new.sql("insert into rows values (0)")));
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

/// As an archive recovery the run in single-user mode would make a timeline, of which `pg_rewind` would read a false history.
#[test]
#[ignore = "long"]
fn the_recovery_before_a_rewind_makes_no_timeline_for_a_recovery_signal() {
    let Diverged { old, new, .. } = diverged_with("restore_command = 'false'");
    // `start` refuses the file, so it comes when the return is under way.
    let script = format!(
        "case \"$*\" in *pg_is_in_recovery*) test -e {0}/../once || touch {0}/../once {0}/recovery.signal ;; esac\nexec $real \"$@\"",
        old.data.display()
    );
    let programs = bindir_with(&old, "psql", &script);
    old.call("start").parameter("bindir", programs.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    assert!(old.data.with_file_name("once").exists());
    expect_following(&old, &new);
    assert!(!old.kept_aside()[0].join("pg_wal/00000002.history").exists());
}

/// Nobody has written since its last segment was ended. Its own next record comes after 15 s, or never.
#[test]
#[ignore = "long"]
fn an_instance_is_rewound_to_an_idle_primary_and_serves_reads() {
    let Diverged { old, new, .. } = diverged();
    new.sql("checkpoint");
    new.sql("select pg_switch_wal()");
    let begin = Instant::now();
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert!(begin.elapsed() < Duration::from_secs(12), "it took {:?}", begin.elapsed());
    assert_eq!(old.seen(), Seen::Standby);
}

#[test]
fn a_restored_backup_is_not_started_as_a_standby_before_a_person_has_said_so() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    node.write("recovery.signal", "");
    let refused = node.call("start").run().expect_code(1);
    for part in ["recovery.signal", "pg_ctl", "remove"] {
        assert!(refused.reason().contains(part), "{part} is not in: {}", refused.reason());
    }
    assert_eq!(node.seen(), Seen::Down);
    std::fs::remove_file(node.data.join("recovery.signal")).unwrap();
    node.call("start").run().expect_code(0);
}

/// PostgreSQL leaves it there when it was started with `standby.signal`, too.
#[test]
#[ignore = "long"]
fn a_recovery_signal_that_was_left_lying_goes_with_the_demotion() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    node.run_as_primary();
    node.write("recovery.signal", "");
    node.call("demote").run().expect_code(0);
    assert_eq!(node.seen(), Seen::Standby);
    assert!(!node.data.join("recovery.signal").exists());
}

/// Several segments since the last common checkpoint, several after the fork, and no slot.
#[test]
fn a_crashed_primary_is_rewound_where_nothing_keeps_wal() {
    let Diverged { old, new, .. } =
        diverged_by(KEEPS_NO_WAL, |old| write_segments(old, 3), |old| write_segments(old, 4));
    new.sql("checkpoint");
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!(inserts_in(&old.kept_aside()[0]), 1000);
}

/// The first checkpoint after a promotion takes minutes where much is to be written. The one that a rewind needs hurries it, and another
/// one after it removes the WAL from before it.
#[test]
#[ignore = "long"]
fn a_crashed_primary_is_rewound_while_its_successor_makes_its_first_checkpoint() {
    let much = |old: &Node| drop(old.sql("create table much as select generate_series(1, 400000)"));
    let Diverged { old, new, .. } = diverged_by(KEEPS_NO_WAL, much, |old| drop(old.sql("insert into rows values (1)")));
    write_segments(&new, 3);
    assert_eq!(new.sql("select timeline_id from pg_control_checkpoint()"), "1", "the checkpoint has ended already");
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

/// It had its last checkpoint alone, after which the server removes the WAL that a rewind begins with.
#[test]
fn a_primary_that_went_on_alone_is_rewound_where_slots_are_used() {
    let monitor = |old: &Node| old.call("monitor").parameter("slots", "yes").run().expect_code(8);
    let together = |old: &Node| {
        old.cluster.attributes.set_score("srv1", "1001");
        write_segments(old, 2);
        monitor(old);
        write_segments(old, 2);
    };
    let alone = |old: &Node| {
        for _ in 0..3 {
            write_segments(old, 2);
            old.sql("checkpoint");
            monitor(old);
        }
    };
    let Diverged { old, new, .. } = diverged_by(KEEPS_NO_WAL, together, alone);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!(inserts_in(&old.kept_aside()[0]), 1500);
}

fn marker(node: &Node) -> Option<String> {
    fs::read_to_string(node.data.with_file_name("data.rejoin")).ok()
}

/// The primary no longer has the WAL that follows the fork.
fn left_behind() -> Diverged {
    let diverged = diverged_with(KEEPS_NO_WAL);
    for _ in 0..3 {
        write_segments(&diverged.new, 1);
        diverged.new.sql("checkpoint");
    }
    diverged
}

/// Its data files may have changes from beyond the gap, be that before the fork or after it.
#[test]
#[ignore = "long"]
fn an_instance_with_a_gap_in_its_wal_neither_follows_nor_is_rewound_before_that_is_filled() {
    at_once(&[(2, false), (5, false), (2, true)], |(behind_checkpoint, was_started)| {
        let together = |old: &Node| {
            old.sql("checkpoint");
            write_segments(old, 4);
        };
        let Diverged { old, new, .. } = diverged_by("", together, |old| write_segments(old, 4));
        let fork = fs::read_to_string(new.data.join("pg_wal/00000002.history")).unwrap();
        let fork = u64::from_str_radix(fork.split(['/', '\t']).nth(2).unwrap(), 16).unwrap() >> 24;
        let segment = old.data.join(format!("pg_wal/0000000100000000{:08X}", fork - 4 + behind_checkpoint));
        let away = old.data.with_file_name("away");
        fs::rename(&segment, &away).unwrap();
        if *was_started {
            old.write("standby.signal", "");
            old.configure("primary_conninfo = ''");
            old.launch();
            old.await_seen(Seen::Standby);
            old.stop_fast();
            old.configure("");
        }
        let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        assert!(old.seen() == Seen::Down && start.logged("is damaged or missing in pg_wal") > 0, "{start:#?}");
        old.call("stop").run().expect_code(0);
        fs::rename(&away, &segment).unwrap();
        old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        expect_following(&old, &new);
    });
}

fn archive_and_remove_wal(primary: &Node, archive: &Path) {
    // From version 17 on, the name at a boundary is that of the next segment.
    let last = primary.sql(&format!("select pg_walfile_name('{}')", primary.lsn_near("pg_switch_wal", -1)));
    wait_until("it is archived", || archive.join(&last).exists());
    primary.sql("checkpoint");
}

/// Many a command refuses a file that is in the archive, and holds up all that come after it.
#[test]
#[ignore = "long"]
fn what_a_rewind_has_fetched_from_the_archive_is_not_archived_again() {
    let archive = tempfile::tempdir().unwrap();
    own(archive.path());
    let place = archive.path().display();
    let settings = format!(
        "{KEEPS_NO_WAL}\narchive_mode = on\narchive_command = 'test ! -f {place}/%f && cp %p {place}/%f'\n\
         restore_command = 'cp {place}/%f %p'"
    );
    let alone = |old: &Node| {
        for _ in 0..3 {
            write_segments(old, 1);
            archive_and_remove_wal(old, archive.path());
        }
    };
    let Diverged { old, new, .. } = diverged_by(&settings, |old| write_segments(old, 2), alone);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let names = fs::read_dir(old.data.join("pg_wal/archive_status")).unwrap().flatten();
    let names = names.map(|entry| entry.file_name().into_string().unwrap());
    let again: Vec<_> = names
        .filter(|name| name.strip_suffix(".ready").is_some_and(|name| archive.path().join(name).exists()))
        .collect();
    assert!(again.is_empty(), "{again:?}");
}

#[test]
#[ignore = "long"]
fn what_only_the_archive_has_of_the_wal_beyond_the_fork_is_kept_too() {
    let archive = tempfile::tempdir().unwrap();
    own(archive.path());
    let place = archive.path().display();
    let settings = format!("archive_mode = on\narchive_command = 'cp %p {place}/%f'");
    let alone = |old: &Node| {
        old.sql(&format!("alter system set {KEEPS_NO_WAL}"));
        old.sql("select pg_reload_conf()");
        write_segments(old, 4);
        archive_and_remove_wal(old, archive.path());
    };
    let Diverged { old, new, .. } = diverged_by(&settings, |_| {}, alone);
    // It leaves an empty file while the archive is away.
    let away = archive.path().join("away");
    fs::write(&away, "").unwrap();
    old.configure(&format!("restore_command = '(test ! -e {} && cat {place}/%f) > %p'", away.display()));
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    old.call("stop").run().expect_code(0);
    assert_eq!(old.kept_aside().len(), 0);
    fs::remove_file(away).unwrap();
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let text = fs::read_to_string(old.kept_aside()[0].join("README.txt")).unwrap();
    assert!(text.contains("Transaction/COMMIT  "), "{text}");
    let kept = fs::read_dir(old.kept_aside()[0].join("pg_wal")).unwrap().flatten();
    let number = |entry: fs::DirEntry| u64::from_str_radix(entry.file_name().to_str()?.get(16..)?, 16).ok();
    let numbers: Vec<_> = kept.filter_map(number).collect();
    let (first, last) = (numbers.iter().min().unwrap(), numbers.iter().max().unwrap());
    assert_eq!(numbers.len() as u64, last - first + 1, "{numbers:?}");
}

#[test]
#[ignore = "long"]
fn what_was_rewound_and_emptied_then_is_to_be_cloned() {
    let Diverged { old, new: _new, .. } = rewound_and_left_behind("");
    fs::remove_dir_all(&old.data).unwrap();
    old.call("start").parameter("rejoin", "clone").run().expect_code(0);
    assert!(marker(&old).unwrap().contains("\"Clone\""), "{:?}", marker(&old));
}

/// An archive for other WAL, as each node's own is.
#[test]
#[ignore = "long"]
fn an_archive_that_lacks_what_is_needed_lets_no_rewind_begin() {
    for (has_all, segments, seen) in [(false, 3, Seen::Down), (false, 1, Seen::Down), (true, 3, Seen::Standby)] {
        let Diverged { old, new, .. } = diverged_with(KEEPS_NO_WAL);
        let archive = old.directory_beside("archive");
        old.configure(&format!("restore_command = 'cp {}/%f %p'", archive.display()));
        let copy = || {
            for entry in fs::read_dir(new.data.join("pg_wal")).unwrap().flatten().filter(|entry| entry.path().is_file())
            {
                let archived = archive.join(entry.file_name());
                fs::copy(entry.path(), &archived).unwrap();
                fs::set_permissions(archived, fs::Permissions::from_mode(0o644)).unwrap();
            }
        };
        for _ in 0..segments {
            write_segments(&new, 1);
            if has_all {
                copy();
            }
            new.sql("checkpoint");
        }
        let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
        assert_eq!((old.seen(), old.kept_aside().len()), (seen, usize::from(has_all)), "{start:#?}");
    }
}

#[test]
fn what_is_diverged_and_too_far_behind_is_refused_untouched_and_cloned_where_that_is_allowed() {
    let Diverged { cluster, old, new } = left_behind();
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(start.logged("too far behind to be rewound"), 1, "{start:#?}");
    for _ in 0..3 {
        old.call("monitor").run().expect_code(0);
    }
    assert_eq!((old.seen(), cluster.attributes.state("srv1").as_str()), (Seen::Down, "cannot be rewound"));
    old.call("stop").run().expect_code(0);
    let refused = old.call("start").run().expect_code(1);
    for part in ["it has diverged", "too far behind", "oldest is", "rejoin=clone"] {
        assert!(refused.reason().contains(part), "{part} is not in: {}", refused.reason());
    }
    assert!(old.kept_aside().is_empty());
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert!(old.kept_aside()[0].join("PG_VERSION").is_file());
}

#[test]
#[ignore = "long"]
fn what_is_diverged_and_too_far_behind_is_cloned_at_once_where_that_is_allowed() {
    let Diverged { old, new, .. } = left_behind();
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

const AS_IT_IS: &str = "exec $real \"$@\"";

/// The instance is rewound or cloned, and nobody has started its server: the start is killed while the program waits to run this script.
fn return_without_server(old: &Node, start: Call, program: &str, script: &str) {
    let gate = old.data.with_file_name("gate");
    let waits = format!("mkdir {0} 2>/dev/null; until test -e {0}/open; do sleep 0.05; done", gate.display());
    let bin = bindir_with(old, program, &format!("{waits}\n{script}"));
    let start = start.parameter("bindir", bin.to_str().unwrap()).timeout(60_000).spawn();
    wait_until("the program waits", || gate.exists());
    start.kill();
    fs::write(gate.join("open"), "").unwrap();
    wait_until("the work is done", || marker(old).is_some_and(|text| text.contains("\"Done\"")));
    assert_eq!(old.seen(), Seen::Down);
    fs::remove_dir_all(gate).unwrap();
}

/// Under PostgreSQL's defaults the primary's next checkpoints would remove what comes after the copy.
#[test]
fn the_primary_keeps_the_wal_that_a_node_needs_next_until_it_streams() {
    for (settings, rejoin) in [("", "rewind"), ("wal_log_hints = off", "clone")] {
        let Diverged { old, new, .. } = diverged_with(&format!("{KEEPS_NO_WAL}\n{settings}"));
        let program = if rejoin == "clone" { "pg_basebackup" } else { "pg_rewind" };
        return_without_server(&old, old.call("start").parameter("rejoin", rejoin), program, AS_IT_IS);
        for _ in 0..4 {
            write_segments(&new, 1);
            new.sql("checkpoint");
        }
        old.call("monitor").run().expect_code(0);
        expect_following(&old, &new);
        wait_until("nothing is held any longer", || new.sql("select count(*) from pg_replication_slots") == "0");
    }
}

/// The primary has removed what the rewound instance needs next, between the rewind and the start of the server.
fn rewound_and_left_behind(settings: &str) -> Diverged {
    let Diverged { cluster, old, new } = diverged_with(&format!("{KEEPS_NO_WAL}\n{settings}"));
    return_without_server(&old, old.call("start"), "pg_rewind", AS_IT_IS);
    for entry in fs::read_dir(old.data.join("pg_wal")).unwrap().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.len() == 24 && &name[8..] >= "0000000000000003" {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    cluster.attributes.set_score("srv1", "-1000000");
    end_holding(&new);
    for _ in 0..3 {
        write_segments(&new, 1);
        new.sql("checkpoint");
    }
    Diverged { cluster, old, new }
}

/// An archive that has not what it needs is waited for as with any other standby.
#[test]
#[ignore = "long"]
fn a_rewound_instance_whose_archive_brings_nothing_is_cloned_after_a_while() {
    let Diverged { cluster, old, new } = rewound_and_left_behind("restore_command = 'false'");
    let monitor = || {
        new.call("monitor").run().expect_code(8);
        old.call("monitor").parameter("rejoin", "clone").run().expect_code(0)
    };
    wait_until("it is shown", || {
        monitor();
        cluster.attributes.state("srv1") == "catching up from its archive"
    });
    assert_eq!(old.seen(), Seen::Silent, "it is consistent without what it needs");
    let path = old.data.with_file_name("run").join(format!("pgbaton-{}.json", cluster.resource));
    let mut notes: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    notes["archive"]["since_ms"] = (-3_600_000).into();
    fs::write(&path, notes.to_string()).unwrap();
    wait_until("it is cloned", || {
        monitor();
        old.seen() == Seen::Standby && marker(&old).is_none()
    });
    expect_following(&old, &new);
}

#[test]
#[ignore = "long"]
fn a_rewound_instance_that_waits_for_wal_that_is_gone_says_so_and_is_cloned_where_that_is_allowed() {
    let Diverged { cluster, old, new } = rewound_and_left_behind("");
    let monitor = |rejoin| {
        new.call("monitor").run().expect_code(8);
        old.call("monitor").parameter("rejoin", rejoin).run().expect_code(0)
    };
    wait_until("it is shown", || {
        monitor("rewind");
        cluster.attributes.state("srv1") == "too far behind"
    });
    // What only this node has had is not given up for a copy of what the primary has.
    wait_until("it is cloned", || {
        new.call("monitor").run().expect_code(8);
        let monitor = old.call("monitor").parameter("rejoin", "clone").parameter("keep_aside", "1");
        monitor.run().expect_code(0);
        old.seen() == Seen::Standby && marker(&old).is_none()
    });
    expect_following(&old, &new);
    let kept = old.kept_aside();
    let of_rewind: Vec<_> = kept.iter().filter(|path| path.join("pg_control").is_file()).collect();
    assert_eq!((kept.len(), of_rewind.len()), (2, 1), "{kept:?}");
    assert_eq!(inserts_in(of_rewind[0]), 1000);
}

/// The primary has no connection left for the clone, until this is so.
fn refuse_clone_until(what: &str, Diverged { old, new, .. }: &Diverged, is_so: impl Fn() -> bool) {
    let bin = bindir_with(old, "psql", "echo 'psql: error: too many connections' >&2; exit 2");
    wait_until(what, || {
        new.call("monitor").run().expect_code(8);
        let monitor = old.call("monitor").parameter("rejoin", "clone").parameter("bindir", bin.to_str().unwrap());
        monitor.run().expect_code(0);
        is_so()
    });
}

/// Without what it needs it would recover for ever, and wait for nobody's copy.
#[test]
#[ignore = "long"]
fn a_rewound_instance_whose_clone_fails_is_cloned_as_soon_as_that_works() {
    let scene = rewound_and_left_behind("");
    refuse_clone_until("cloning fails", &scene, || scene.cluster.attributes.state("srv1") == "cloning fails");
    let Diverged { old, new, .. } = scene;
    wait_until("it is cloned", || {
        new.call("monitor").run().expect_code(8);
        old.call("monitor").parameter("rejoin", "clone").run().expect_code(0);
        old.seen() == Seen::Standby && marker(&old).is_none()
    });
    expect_following(&old, &new);
}

/// It needs WAL that only the lost primary had, and tells so however its clone was refused before.
#[test]
#[ignore = "long"]
fn a_rewound_instance_whose_clone_fails_holds_up_no_election() {
    let scene = rewound_and_left_behind("");
    refuse_clone_until("a clone has failed", &scene, || {
        let refused = marker(&scene.old).is_some_and(|text| text.contains("too many connections"));
        scene.old.seen() == Seen::Down && refused
    });
    let Diverged { cluster, old, new } = scene;
    new.crash();
    cluster.attributes.set_promoted(&[]);
    let expect_final = || {
        Promotion::new(&new, &["srv1", "srv2"]).announce(&[&old]);
        let paper = cluster.attributes.paper("srv1");
        assert!(paper.contains("final=yes"), "{paper}");
    };
    expect_final();
    old.call("monitor").run().expect_code(0);
    assert!(marker(&old).is_some_and(|text| text.contains("\"Done\"")), "{:?}", marker(&old));
    expect_final();
}

/// Each rewind would begin with a copy of its WAL.
#[test]
#[ignore = "long"]
fn what_can_never_be_rewound_is_not_rewound_again_while_its_clone_is_refused() {
    let Diverged { old, new, .. } = left_behind();
    let volume = old.directory_beside("volume");
    old.move_wal_to(&volume.join("wal"));
    run(Command::new("chown").arg("root").arg(&volume));
    run(Command::new("chmod").arg("755").arg(&volume));
    let start = || old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    let first = start();
    assert_eq!((first.logged("; rewinding"), first.logged("may not write in")), (1, 1), "{first:#?}");
    for _ in 0..2 {
        let next = start();
        assert_eq!((next.logged("; rewinding"), next.logged("may not write in")), (0, 1), "{next:#?}");
    }
    own(&volume);
    start();
    expect_following(&old, &new);
}

/// Somebody runs pg_basebackup, and does not stop the resource for it.
#[test]
#[ignore = "long"]
fn a_directory_that_a_person_fills_is_left_to_the_next_start() {
    let Diverged { cluster, old, new } = left_behind();
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    fs::rename(&old.data, old.data.with_file_name("before")).unwrap();
    old.back_up(&new);
    let path = old.data.with_file_name("data.rejoin");
    for copied in [false, true] {
        let version = (old.data.join("PG_VERSION"), old.data.join("not yet"));
        let (from, to) = if copied { (&version.1, &version.0) } else { (&version.0, &version.1) };
        fs::rename(from, to).unwrap();
        for _ in 0..2 {
            run(Command::new("touch").args(["-d", "2020-02-02"]).arg(&path));
            old.call("monitor").run().expect_code(0);
        }
        assert_eq!(old.seen(), Seen::Down);
        assert_eq!(cluster.attributes.state("srv1"), "not started: the data directory was filled");
    }
    old.call("start").run().expect_code(0);
    expect_following(&old, &new);
}

/// A start whose rewind ends half-way.
fn start_interrupted(old: &Node) -> Answer {
    let bin = bindir_with(old, "pg_rewind", INTERRUPTED);
    let start =
        old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(old.seen(), Seen::Down);
    assert!(marker(old).is_some_and(|text| text.contains("\"Kept\"")), "{:?}", marker(old));
    start
}

#[test]
fn a_server_that_a_person_starts_on_a_half_rewound_directory_is_no_standby() {
    let Diverged { old, new: _new, .. } = diverged();
    let bin = bindir_with(&old, "pg_rewind", "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac; kill -9 $$");
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    old.call("stop").run().expect_code(0);
    old.run_as_standby();
    old.call("monitor").meta("interval", "0").run().expect_code(1).expect_reason("is half rewound");
    old.call("stop").run().expect_code(0);
    old.call("start").run().expect_code(1).expect_reason("move it away first and clone the node");
}

#[test]
#[ignore = "long"]
fn a_half_rewound_directory_that_is_too_far_behind_is_cloned_with_the_nodes_own_configuration() {
    let Diverged { old, new, .. } = diverged_with(KEEPS_NO_WAL);
    start_interrupted(&old);
    for _ in 0..3 {
        write_segments(&new, 1);
        new.sql("checkpoint");
    }
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!((old.seen(), start.logged("too far behind to be rewound")), (Seen::Down, 1), "{start:#?}");
    let refused = old.call("start").run().expect_code(1);
    assert!(refused.reason().contains("half rewound") && refused.reason().contains("rejoin=clone"), "{refused:#?}");
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    let own = fs::read_to_string(old.data.join("postgresql.auto.conf")).unwrap();
    assert!(own.contains("application_name=srv1"), "the configuration of the source was left: {own}");
}

/// The configuration was broken before, and a person finds that out when the rewind cannot go on.
#[test]
#[ignore = "long"]
fn what_a_person_corrects_in_a_half_rewound_directory_counts() {
    let Diverged { old, new, .. } = diverged();
    start_interrupted(&old);
    old.call("stop").run().expect_code(0);
    // As if it had been so from the beginning.
    let file = old.kept_aside()[0].join("config/postgresql.conf");
    let right = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{right}\nnonsense = 'yes\n")).unwrap();
    let start = || old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    let failed = start();
    let told = format!("correct the configuration in {}", old.data.display());
    assert_eq!((failed.logged(&told), old.seen()), (1, Seen::Down), "{failed:#?}");
    old.call("stop").run().expect_code(0);
    old.write("postgresql.conf", &format!("{right}\n# corrected\n"));
    let done = start();
    assert_eq!(old.seen(), Seen::Standby, "{done:#?}");
    expect_following(&old, &new);
    assert!(fs::read_to_string(old.data.join("postgresql.conf")).unwrap().contains("# corrected"));
}

/// The copy is of no use when the primary has removed again what comes after it.
#[test]
#[ignore = "long"]
fn a_clone_that_is_too_far_behind_again_is_refused_with_the_cure() {
    let (cluster, primary, standby) = primary_and_standby();
    miss_wal(&primary, &standby);
    let monitor = || {
        primary.call("monitor").run().expect_code(8);
        standby.call("monitor").parameter("rejoin", "clone").timeout(10_000).run().expect_code(0)
    };
    wait_until("it is cloned", || {
        monitor();
        standby.kept_aside().len() == 1
    });
    wait_until("the copy is there", || marker(&standby).is_none_or(|text| text.contains("\"Done\"")));
    standby.crash();
    end_holding(&primary);
    miss_wal_again(&primary);
    let mut told = 0;
    wait_until("it is refused", || {
        told += monitor().logged("wal_keep_size");
        cluster.attributes.state("srv2") == "too far behind" && told > 0
    });
    for _ in 0..3 {
        told += monitor().logged("wal_keep_size");
    }
    assert_eq!((told, standby.kept_aside().len()), (1, 1));
    // What it says to do.
    standby.call("stop").run().expect_code(0);
    standby.call("start").parameter("rejoin", "clone").timeout(20_000).run().expect_code(0);
    wait_until("it is cloned again", || {
        monitor();
        standby.kept_aside().len() == 2 && standby.seen() == Seen::Standby && marker(&standby).is_none()
    });
    expect_following(&standby, &primary);
}

fn miss_wal_again(primary: &Node) {
    for _ in 0..4 {
        write_segments(primary, 1);
        primary.sql("checkpoint");
    }
}

/// It does not serve and stop in turn.
#[test]
#[ignore = "long"]
fn a_clone_that_fails_while_nothing_is_touched_leaves_the_instance_to_the_next_attempt() {
    let (cluster, primary, standby) = primary_and_standby();
    let standby = &standby;
    miss_wal(&primary, standby);
    let bin = bindir_with(standby, "psql", "echo 'psql: error: too many connections' >&2; exit 2");
    let monitor = || {
        primary.call("monitor").run().expect_code(8);
        let monitor = standby.call("monitor").parameter("rejoin", "clone").parameter("bindir", bin.to_str().unwrap());
        monitor.run().expect_code(0)
    };
    wait_until("cloning fails", || {
        monitor();
        cluster.attributes.state("srv2") == "cloning fails"
    });
    for _ in 0..5 {
        monitor();
        assert!(marker(standby).is_some() && standby.seen() == Seen::Down);
    }
    wait_until("it is cloned", || {
        standby.call("monitor").parameter("rejoin", "clone").run().expect_code(0);
        standby.seen() == Seen::Standby && marker(standby).is_none()
    });
    expect_following(standby, &primary);
}

#[test]
fn a_half_rewound_directory_is_not_started_because_nothing_seems_to_be_left_to_rewind() {
    let Diverged { old, new, .. } = diverged();
    start_interrupted(&old);
    let bin = bindir_with(&old, "pg_rewind", "echo 'pg_rewind: no rewind required' >&2");
    let start =
        old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!((old.seen(), start.logged("no rewind required")), (Seen::Down, 1), "{start:#?}");
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!((inserts_in(&old.kept_aside()[0]), old.kept_aside().len()), (1000, 1));
}

#[test]
fn an_instance_that_was_only_planned_to_be_rewound_takes_part_when_the_primary_is_lost() {
    let Diverged { cluster, old, new } = diverged();
    let bin = bindir_with(&old, "pg_rewind", "echo 'pg_rewind: error: not now' >&2; exit 1");
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    assert!(marker(&old).is_some() && old.seen() == Seen::Down);
    new.crash();
    cluster.attributes.set_promoted(&[]);
    old.call("monitor").run().expect_code(0);
    assert_eq!((old.seen(), marker(&old)), (Seen::Standby, None));
    assert_eq!(old.sql("select count(*) from rows"), "1000");
}

/// The source is lost while the WAL is kept aside: this instance is all that is left of the database.
#[test]
#[ignore = "long"]
fn an_instance_whose_rewind_never_began_takes_part_when_the_primary_is_lost() {
    let Diverged { cluster, old, new } = diverged();
    std::os::unix::fs::symlink("postgresql.conf", old.data.join("linked.conf")).unwrap();
    let bin = bindir_with(&old, "pg_rewind", NEVER_BEGINS);
    for _ in 0..2 {
        old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
        assert!(marker(&old).is_some_and(|text| text.contains("No such file or directory")), "{:?}", marker(&old));
    }
    new.crash();
    cluster.attributes.set_promoted(&[]);
    old.call("monitor").run().expect_code(0);
    assert_eq!((old.seen(), marker(&old)), (Seen::Standby, None));
    assert_eq!(old.sql("select count(*) from rows"), "1000");
    assert!(old.data.join("linked.conf").is_symlink() && old.kept_aside().is_empty(), "{:?}", old.kept_aside());
}

#[test]
#[ignore = "long"]
fn a_rewind_that_never_began_is_done_by_the_next_attempt() {
    let Diverged { old, new, .. } = diverged();
    let bin = bindir_with(&old, "pg_rewind", NEVER_BEGINS);
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    assert_eq!(old.kept_aside().len(), 1);
}

/// Its rewind hangs before it has changed anything, as on a source that has lost its power, and the source is lost.
fn hangs_untouched() -> Diverged {
    let diverged = diverged();
    let reached = diverged.old.data.with_file_name("reached");
    let bin = bindir_with(&diverged.old, "pg_rewind", &format!("touch {}; exec sleep 600", reached.display()));
    let start = diverged.old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(3_000);
    start.run().expect_code(0);
    wait_until("the worker is at pg_rewind", || reached.exists());
    diverged.new.crash();
    diverged.cluster.attributes.set_promoted(&[]);
    diverged
}

/// Pacemaker acts upon nothing that fails elsewhere before all starts have answered.
#[test]
#[ignore = "long"]
fn a_rewind_that_takes_long_holds_up_no_start() {
    let Diverged { old, new: _new, .. } = diverged();
    let bin = bindir_with(&old, "pg_rewind", "exec sleep 600");
    let start = old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(120_000).run().expect_code(0);
    assert!(start.elapsed < Duration::from_secs(40), "{start:#?}");
    old.call("monitor").run().expect_code(0);
}

/// Nothing but its own files has the rows.
#[test]
#[ignore = "long"]
fn an_instance_whose_rewind_hangs_untouched_votes_when_the_primary_is_lost() {
    let Diverged { cluster, old, new } = hangs_untouched();
    Promotion::new(&new, &["srv1", "srv2"]).announce(&[&old]);
    let paper = cluster.attributes.paper("srv1");
    assert!(paper.starts_with("vote srv1,srv2 1 0/"), "{paper}");
    old.call("monitor").run().expect_code(0);
    assert_eq!((old.seen(), marker(&old)), (Seen::Standby, None));
    assert_eq!(old.sql("select count(*) from rows"), "1000");
}

#[test]
#[ignore = "long"]
fn a_rewind_that_hangs_untouched_is_ended_by_the_monitor_when_its_source_is_lost() {
    let Diverged { old, .. } = hangs_untouched();
    old.call("monitor").meta("interval", "0").run().expect_code(0);
    assert_eq!(old.seen(), Seen::Down, "a probe changes nothing");
    old.call("monitor").run().expect_code(0);
    assert_eq!((old.seen(), marker(&old)), (Seen::Standby, None));
    assert_eq!(old.sql("select count(*) from rows"), "1000");
}

/// From now on nobody receives what this primary writes.
fn leave_alone(primary: &Node, standbys: &[&Node]) {
    primary.cluster.take_address_away();
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication");
    for standby in standbys {
        let ended = || standby.sql("select count(*) from pg_stat_wal_receiver") == "0";
        wait_until("the receiver has ended", ended);
    }
}

/// A diverged primary, the one that took its place, and a third node that has not received what that wrote last.
fn diverged_from_one_that_is_alone() -> (Arc<Cluster>, Node, Node, Node) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, third] = <[Node; 2]>::try_from(standbys).expect("two standbys");
    old.sql("create table rows (n int)");
    for node in [&new, &third] {
        old.await_streaming(&node.name);
        node.sql("alter system set wal_keep_size = '512MB'");
        node.sql("select pg_reload_conf()");
    }
    leave_alone(&old, &[&new, &third]);
    old.sql("insert into rows select generate_series(1, 1000)");
    old.crash();
    promote(&cluster, &new, &["srv2"]);
    new.await_streaming("srv3");
    new.sql("create table fresh as select n, n as other from generate_series(1, 5000) n");
    new.sql("checkpoint");
    write_segments(&new, 1);
    new.sql("insert into rows values (1)");
    new.await_streaming("srv3");
    third.stop_fast();
    new.sql("insert into fresh select n, -1 from generate_series(5001, 20000) n");
    new.sql("create table lost as select generate_series(1, 5000)");
    cluster.move_address_to(&new);
    (cluster, old, new, third)
}

fn lose(cluster: &Cluster, new: &Node, third: &Node) {
    new.crash();
    cluster.take_address_away();
    third.run_as_standby();
}

fn lose_first_source(cluster: &Cluster, new: &Node, third: &Node) {
    lose(cluster, new, third);
    promote(cluster, third, &["srv3"]);
    take_over(cluster, third);
}

fn take_over(cluster: &Cluster, third: &Node) {
    cluster.move_address_to(third);
    cluster.attributes.set_promoted(&["srv3"]);
    third.call("monitor").run().expect_code(8);
    third.sql("insert into fresh select n, -2 from generate_series(5001, 9000) n");
}

fn expect_same(old: &Node, third: &Node) {
    expect_following(old, third);
    let seen = |node: &Node| {
        node.sql("select count(*) || ' ' || sum(other) || ' ' || (select count(*) from pg_class) from fresh")
    };
    assert_eq!(seen(old), seen(third));
}

/// The first source has given pages away that nobody else has, and is lost.
#[test]
#[ignore = "long"]
fn a_half_rewound_directory_is_rewound_to_the_primary_that_is_there_then() {
    let (cluster, old, new, third) = diverged_from_one_that_is_alone();
    new.sql("checkpoint");
    start_interrupted(&old);
    old.call("stop").run().expect_code(0);
    lose_first_source(&cluster, &new, &third);
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(start.logged("rewinding from srv3 now instead of srv2"), 1, "{start:#?}");
    assert_eq!(old.seen(), Seen::Standby, "{start:#?} {:?}", marker(&old));
    expect_same(&old, &third);
}

/// The third node lacks a table that the first source had, from before the last checkpoint that those two had in common.
#[test]
fn what_only_a_half_rewound_directory_has_before_its_first_fork_is_kept() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, third] = <[Node; 2]>::try_from(standbys).expect("two standbys");
    old.sql("alter system set wal_keep_size = '512MB'");
    old.sql("select pg_reload_conf()");
    old.sql("create table rows (n int)");
    old.await_streaming("srv3");
    third.stop_fast();
    write_segments(&old, 1);
    old.sql("create table between_the_forks (n int)");
    let segment = old.sql("select pg_walfile_name(pg_current_wal_lsn())");
    write_segments(&old, 1);
    old.sql("checkpoint");
    old.await_streaming("srv2");
    leave_alone(&old, &[&new]);
    old.sql("checkpoint");
    old.crash();
    promote(&cluster, &new, &["srv2"]);
    // It ends when it has said what it will do.
    let script = "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac; kill -9 $$";
    let bin = bindir_with(&old, "pg_rewind", script);
    old.call("start").parameter("bindir", bin.to_str().unwrap()).timeout(60_000).run_to_the_end().expect_code(0);
    old.call("stop").run().expect_code(0);
    lose(&cluster, &new, &third);
    // A person gives up what srv2 had, and srv1 before it.
    cluster.attributes.set_record("");
    cluster.attributes.set_permanent("srv3", "lacks", "");
    cluster.attributes.set_permanent("srv1", "left", "");
    cluster.attributes.set_paper("srv1", "");
    cluster.attributes.set_reserved("srv3", 2);
    cluster.attributes.lose_all_of("srv2");
    third.sql("select pg_create_physical_replication_slot('keeps', true)");
    promote(&cluster, &third, &["srv3"]);
    let start = old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    assert_eq!(old.seen(), Seen::Standby, "{start:#?}");
    let kept = &old.kept_aside()[0];
    assert!(kept.join("earlier").join(segment).exists());
    let text = fs::read_to_string(kept.join("README.txt")).unwrap();
    assert!(text.contains("rewound to srv3 in the end") && !text.contains("No transaction was committed"), "{text}");
}

/// It is rewound, and has only so many segments of the WAL up to where its source was then.
fn rewind_without_end(old: &Node, new: &Node, segments: usize, follow: &str) {
    let cut = format!(
        "case \"$*\" in *--dry-run*) exec $real \"$@\" ;; esac\n\
         $real \"$@\" && ls {}/pg_wal/00000002*[0-9A-F] | sort | tail -n +{} | xargs truncate -s 0",
        old.data.display(),
        segments + 1
    );
    new.sql("select pg_switch_wal()");
    new.sql("insert into fresh values (0, 0)");
    return_without_server(old, old.call("start").parameter("follow", follow), "pg_rewind", &cut);
}

/// Its server recovers, and the source is lost: the third node has the beginning of the second segment.
fn rewound_in_vain(segments: usize) -> (Arc<Cluster>, Node, Node) {
    let (cluster, old, new, third) = diverged_from_one_that_is_alone();
    rewind_without_end(&old, &new, segments, "conninfo");
    lose(&cluster, &new, &third);
    old.call("monitor").timeout(10_000).run();
    await_titled(&old.data, "postgres: walreceiver");
    (cluster, old, third)
}

#[test]
#[ignore = "long"]
fn a_rewound_instance_whose_source_was_lost_holds_up_nobody_and_is_rewound_to_the_next_primary() {
    let (cluster, old, third) = rewound_in_vain(1);
    // It cannot be promoted before it gets what nobody has: nobody waits until it tells how much that is.
    let promotion = Promotion::new(&third, &["srv1", "srv3"]).election_timeout("600");
    let told = promotion.announce(&[&old, &third]);
    assert!(cluster.attributes.paper("srv1").contains(" final=yes its WAL ends at 0/"), "{told:#?}");
    promotion.promote().expect_code(0);
    take_over(&cluster, &third);
    // Its server waits for what nobody has, and is ended for that.
    wait_until("it is rewound again", || {
        old.call("monitor").timeout(20_000).run().expect_code(0);
        old.seen() == Seen::Standby && marker(&old).is_none()
    });
    expect_same(&old, &third);
    assert_eq!((inserts_in(&old.kept_aside()[0]), old.kept_aside().len()), (1000, 1));
}

/// Nobody can tell its server whom to follow before it is consistent.
#[test]
#[ignore = "long"]
fn a_rewound_instance_that_asks_its_lost_source_is_rewound_to_the_next_primary() {
    let (cluster, old, new, third) = diverged_from_one_that_is_alone();
    for node in [&new, &third] {
        cluster.attributes.set_address(&node.name, node.sockets.to_str().unwrap());
    }
    third.run_as_standby();
    rewind_without_end(&old, &new, 1, "promoted");
    new.await_streaming("srv3");
    new.crash();
    cluster.take_address_away();
    promote(&cluster, &third, &["srv3"]);
    take_over(&cluster, &third);
    wait_until("it is rewound again", || {
        old.call("monitor").parameter("follow", "promoted").timeout(20_000).run().expect_code(0);
        old.seen() == Seen::Standby && marker(&old).is_none()
    });
    expect_same(&old, &third);
}

/// Another rewind would leave it there.
#[test]
#[ignore = "long"]
fn what_was_replayed_of_a_lost_source_is_not_rewound_but_cloned() {
    let (cluster, old, third) = rewound_in_vain(2);
    promote(&cluster, &third, &["srv3"]);
    take_over(&cluster, &third);
    wait_until("it is given up", || {
        let monitor = old.call("monitor").run().expect_code(0);
        monitor.logged("has replayed WAL of its first source") == 1
    });
    assert_eq!(old.seen(), Seen::Down);
    let refused = old.call("start").timeout(60_000).run_to_the_end().expect_code(1);
    assert!(refused.reason().contains("has replayed") && refused.reason().contains("rejoin=clone"), "{refused:#?}");
    old.call("start").parameter("rejoin", "clone").timeout(60_000).run_to_the_end().expect_code(0);
    expect_same(&old, &third);
}

#[test]
#[ignore = "long"]
fn a_rewound_instance_that_has_streamed_votes_though_its_server_is_down_before_anybody_has_seen_it() {
    let Diverged { cluster, old, new } = diverged();
    start_interrupted(&old);
    let interrupted = marker(&old).unwrap();
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
    old.crash();
    // Its monitor has not looked since it was rewound.
    old.write("../data.rejoin", &interrupted.replace("\"Kept\"", "\"Done\""));
    let told = Promotion::new(&new, &["srv1", "srv2"]).announce(&[&old]);
    assert!(cluster.attributes.paper("srv1").starts_with("vote "), "{}: {told:#?}", cluster.attributes.paper("srv1"));
    // One that nobody has started since holds nothing of its own.
    old.write("backup_label", "");
    let told = Promotion::new(&new, &["srv1", "srv2"]).announce(&[&old]);
    assert!(cluster.attributes.paper("srv1").starts_with("void "), "{}: {told:#?}", cluster.attributes.paper("srv1"));
}

/// Its vote held back a node that lacks what the new primary had at its promotion.
#[test]
fn an_instance_that_is_stopped_half_rewound_leaves_the_fork() {
    let Diverged { cluster, old, new } = diverged();
    let history = fs::read_to_string(new.data.join("pg_wal/00000002.history")).unwrap();
    let last = Lsn(history.split('\t').nth(1).unwrap().parse::<Lsn>().unwrap().0 - 1).to_string();
    start_interrupted(&old);
    new.crash();
    cluster.attributes.lose_all_of("srv2");
    cluster.attributes.set_promoted(&[]);
    cluster.attributes.set_paper("srv1", "");
    cluster.attributes.set_permanent("srv1", "left", "");
    let stopped = old.call("stop").run().expect_code(0);
    assert!(cluster.attributes.permanent("srv1", "left").contains(&last), "{last}: {stopped:#?}");
    let more = "1 2 0/F000000 20261124T080000Z";
    cluster.attributes.set_permanent("srv1", "left", more);
    old.call("stop").run().expect_code(0);
    assert_eq!(cluster.attributes.permanent("srv1", "left"), more);
}

fn abandon(node: &Node) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_pgbaton")).arg("abandon").arg(&node.data).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn a_person_ends_a_return_with_one_command_and_nothing_is_destroyed() {
    let Diverged { old, new: _new, .. } = diverged();
    start_interrupted(&old);
    let without = |call: Call| call.parameter("rejoin", "none");
    let refused = without(old.call("start")).run().expect_code(1);
    assert!(refused.reason().contains("half rewound") && refused.reason().contains("pgbaton abandon"), "{refused:#?}");
    old.call("stop").run().expect_code(0);
    let kept = old.kept_aside();
    assert!(abandon(&old).contains(kept[0].to_str().unwrap()));
    assert_eq!((inserts_in(&kept[0]), marker(&old)), (1000, None));
    let refused = without(old.call("start")).run().expect_code(5);
    assert!(refused.reason().contains("pgbaton abandon"), "{refused:#?}");
    old.call("monitor").meta("interval", "0").run().expect_code(7);
    assert!(abandon(&old).contains("no rejoin"));
}

#[test]
#[ignore = "long"]
fn a_marker_that_cannot_be_read_is_refused_with_the_command() {
    let Diverged { old, .. } = diverged();
    for text in ["nonsense", "{\"version\":99}"] {
        fs::write(old.data.with_file_name("data.rejoin"), text).unwrap();
        let refused = old.call("start").run().expect_code(1);
        assert!(refused.reason().contains("pgbaton abandon"), "{refused:#?}");
        assert_eq!(old.seen(), Seen::Down);
    }
}

/// What the agent would overwrite first.
fn control_file(node: &Node) -> Vec<u8> {
    fs::read(node.data.join("global/pg_control")).unwrap()
}

#[test]
fn a_copy_that_a_person_has_put_in_the_place_of_a_half_rewound_directory_is_not_touched() {
    let Diverged { old, new, .. } = diverged();
    start_interrupted(&old);
    old.call("stop").run().expect_code(0);
    for entry in fs::read_dir(&old.data).unwrap().map(|entry| entry.unwrap().path()) {
        let _ = fs::remove_dir_all(&entry).or_else(|_| fs::remove_file(&entry));
    }
    old.back_up(&new);
    expect_left_alone(&old, &new);
}

/// It would be promoted one day, and count for nothing after a crash.
#[test]
#[ignore = "long"]
fn such_a_copy_that_is_started_by_hand_is_not_taken_for_a_standby() {
    let Diverged { old, new, .. } = diverged();
    start_interrupted(&old);
    fs::rename(&old.data, old.data.with_file_name("away")).unwrap();
    old.back_up(&new);
    old.run_as_standby();
    old.call("monitor").run().expect_code(1).expect_reason("contains another database");
    old.call("stop").run().expect_code(0);
    expect_left_alone(&old, &new);
}

/// What is there is not touched until a person says so, and follows then.
fn expect_left_alone(old: &Node, new: &Node) {
    let copy = control_file(old);
    for rejoin in ["rewind", "clone"] {
        let refused = old.call("start").parameter("rejoin", rejoin).timeout(60_000).run_to_the_end();
        assert!(control_file(old) == copy, "the control file was overwritten: {refused:#?}");
        let refused = refused.expect_code(1);
        assert!(refused.reason().contains("another directory") && refused.reason().contains("abandon"), "{refused:#?}");
    }
    assert!(abandon(old).contains("as it is"));
    old.call("start").run().expect_code(0);
    expect_following(old, new);
}

/// As `rsync -a --delete` and `pgbackrest --delta` do it: the directories stay, and get other files.
fn restore_in_place(old: &Node, new: &Node) {
    let (half, backup) = (old.data.with_file_name("half"), old.data.with_file_name("backup"));
    fs::rename(&old.data, &half).unwrap();
    old.back_up(new);
    fs::rename(&old.data, &backup).unwrap();
    fs::rename(&half, &old.data).unwrap();
    run(Command::new("find").arg(&old.data).args(["!", "-type", "d", "-delete"]));
    run(Command::new("cp").args(["-a", "-T"]).arg(&backup).arg(&old.data));
}

#[test]
fn a_backup_that_a_person_has_restored_over_a_half_rewound_directory_is_not_touched() {
    for was_started in [false, true] {
        let Diverged { old, new, .. } = diverged();
        start_interrupted(&old);
        old.call("stop").run().expect_code(0);
        restore_in_place(&old, &new);
        if was_started {
            old.run_as_standby();
            old.stop_fast();
        }
        expect_left_alone(&old, &new);
    }
}

#[test]
#[ignore = "long"]
fn a_half_rewound_directory_whose_volume_is_not_mounted_is_waited_for() {
    let Diverged { old, new, .. } = diverged();
    start_interrupted(&old);
    old.call("stop").run().expect_code(0);
    let volume = old.data.with_file_name("volume");
    fs::rename(&old.data, &volume).unwrap();
    old.directory_beside("data");
    for rejoin in ["rewind", "clone"] {
        let refused = old.call("start").parameter("rejoin", rejoin).timeout(60_000).run().expect_code(1);
        assert!(refused.reason().contains("mount"), "{refused:#?}");
    }
    assert_eq!(fs::read_dir(&old.data).unwrap().count(), 0);
    fs::remove_dir(&old.data).unwrap();
    fs::rename(volume, &old.data).unwrap();
    old.call("start").timeout(60_000).run().expect_code(0);
    expect_following(&old, &new);
}

/// PostgreSQL makes them before it needs them: they are empty, and a directory may list one of them first.
#[test]
#[ignore = "long"]
fn an_instance_with_segments_that_were_made_in_advance_is_rewound() {
    let cluster = Cluster::new();
    let (first, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [old, new] = &standbys[..] else { panic!("two standbys") };
    first.sql("create table rows (n int)");
    first.await_streaming("srv2");
    first.crash();
    promote(&cluster, old, &["srv2"]);
    old.call("monitor").run().expect_code(8);
    old.await_streaming("srv3");
    old.sql("checkpoint");
    old.sql("create table common as select 1 as row");
    old.await_streaming("srv3");
    new.stop_fast();
    old.sql("create table alone as select 1 as row");
    old.crash();
    for number in 0xA..0xF {
        let segment = old.data.join(format!("pg_wal/0000000200000000000000{number:02X}"));
        fs::File::create(&segment).unwrap().set_len(16 << 20).unwrap();
        own(&segment);
    }
    new.run_as_standby();
    promote(&cluster, new, &["srv3"]);
    new.call("monitor").run().expect_code(8);
    old.call("start").timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(old, new);
}
