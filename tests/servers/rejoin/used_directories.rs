//! Data directories that people have used: a rewind or clone works, or is refused with the instance intact.

use std::fs;
use std::process::Command;

use crate::support::agent::Answer;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, major_version, run};
use crate::support::rejoin::{Diverged, bindir_with, diverged, diverged_with, expect_following, primary_and_standby};

const NO_REWIND: &str = "wal_log_hints = off";

/// Runs a script as root in the data directory.
fn shell(node: &Node, script: &str) -> String {
    let tools = r#"set -e; mine() { chown -hR postgres: "$@"; }
        socket() { perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new(Local => shift) or die' "$1"; mine "$1"; }"#;
    run(Command::new("bash").arg("-c").arg(format!("{tools}\n{script}")).current_dir(&node.data))
}

fn start(node: &Node, rejoin: &str) -> Answer {
    node.call("start").parameter("rejoin", rejoin).timeout(60_000).run_to_the_end().expect_code(0)
}

fn expect_refusal(old: &Node, rejoin: &str, words: &str) {
    let control = || fs::read(old.data.join("global/pg_control")).ok();
    let (before, start) = (control(), start(old, rejoin));
    assert!(start.logged(words) > 0 && old.seen() == Seen::Down, "{words}: {start:#?}");
    assert!(old.kept_aside().is_empty() && control() == before, "{words}: {start:#?}");
    old.call("stop").run().expect_code(0);
}

fn expect_rejoined(old: &Node, new: &Node, rejoin: &str) {
    let start = start(old, rejoin);
    assert_eq!(old.seen(), Seen::Standby, "{rejoin}: {start:#?}");
    expect_following(old, new);
}

#[test]
fn clutter_and_group_access_are_the_same_after_a_rewind_and_a_clone() {
    const OWN: &str = r#"chmod -R g+rX .; mkdir -p x-closed/below x-run x-directory
        for name in x-closed/{key,below/key} x-directory/a x-file $'x-caf\351' $'x-a\nb' x-$(printf %0253d 0); do
            echo own >"$name"
        done
        echo own >../x-outside; ln ../x-outside x-hard; ln -s /nowhere x-dangling; ln -s x-circle x-circle
        mkfifo x-run/fifo x-fifo; socket x-run/socket; mine .; chmod -R a-w x-closed; echo root >x-roots
        mkdir -m 755 lost+found ../tmp; mine ../tmp; rm -rf base/pgsql_tmp; ln -s ../../tmp base/pgsql_tmp
        echo root >global/note; printf '# caf\351' >>postgresql.auto.conf; chmod a-w postgresql.auto.conf"#;
    const THEIRS: &str = "mkdir x-closed x-file; ln -s /nowhere dangling
        for name in x-closed/{key,other} x-file/a x-directory x-hard x-fifo x-roots global/note; do
            echo theirs >$name
        done; mine .";
    const LOOK: &str = r"find x-* ../x-outside base/pgsql_tmp -printf '%p %M %l\n' -type f -exec md5sum {} \; | sort";
    for (rejoin, settings) in [("rewind", ""), ("clone", NO_REWIND)] {
        let Diverged { cluster, old, new } = diverged_with(settings);
        shell(&old, OWN);
        shell(&new, THEIRS);
        let (before, settings) = (shell(&old, LOOK), fs::read(old.data.join("postgresql.auto.conf")).unwrap());
        cluster.attributes.set_address("srv2", new.sockets.to_str().unwrap());
        let start = old.call("start").parameter("rejoin", rejoin).parameter("follow", "promoted").timeout(60_000);
        let start = start.run_to_the_end().expect_code(0);
        assert_eq!(old.seen(), Seen::Standby, "{rejoin}: {start:#?}");
        expect_following(&old, &new);
        assert_eq!(shell(&old, LOOK), before, "{rejoin}");
        assert_eq!(shell(&old, "find . ! -perm -g+r ! -path './x-*'"), "", "{rejoin}");
        assert!(fs::read(old.data.join("postgresql.auto.conf")).unwrap().starts_with(&settings), "{rejoin}");
    }
}

#[test]
fn a_rewind_that_would_fail_on_a_file_is_refused_with_its_name() {
    let Diverged { old, new, .. } = diverged();
    for (node, make, words, mend) in [
        (&old, "mkdir -m 700 lost+found", "lost+found cannot be saved", "rmdir lost+found"),
        (&old, "mkdir -m 700 base/x", "base/x cannot be saved", "rmdir base/x"),
        (&old, "mkdir x; touch x/a", "/x cannot be changed", "rm -r x"),
        (&old, "touch x; mount --bind pg_ident.conf x", "/x cannot be changed", "umount x; rm x"),
        (&old, "mkdir x; mount -t tmpfs none x; mine x", "/x is a mount point", "umount x; rmdir x"),
        (&old, "mount -m -t tmpfs none base/pgsql_tmp; mine base", "pgsql_tmp cannot be", "umount base/pgsql_tmp"),
        (&old, "cd pg_multixact; mv members m; ln -s m members", "is a link", "cd pg_mu*; rm members; mv m members"),
        (&old, "mv pg_xact ..; ln -s ../pg_xact", "pg_xact is a link", "rm pg_xact; mv ../pg_xact ."),
        (&new, "mkdir -m 700 pg_wal/lost+found", "lost+found", "rmdir pg_wal/lost+found"),
        (&new, "install -m 600 PG_VERSION x.bak", "x.bak", "rm x.bak"),
        (&new, r"echo >$'x\351'", "is not UTF-8", "rm x*"),
        (&new, "ln -s circle circle", "circle", "rm circle"),
        (&new, "truncate -s 8T x.dump", "files like x.dump", "rm x.dump"),
    ] {
        shell(node, make);
        expect_refusal(&old, "rewind", words);
        shell(node, mend);
    }
    shell(&old, "mkdir -m 755 x");
    shell(&new, "mkdir x; touch x/a");
    expect_refusal(&old, "rewind", "chown it");
    shell(&new, "rm x/a");
    expect_rejoined(&old, &new, "rewind");
}

#[test]
#[ignore = "long"]
fn a_socket_or_fifo_of_the_source_leaves_no_node_half_rewound() {
    let Diverged { old, new, .. } = diverged();
    let trials = "select count(*) from pg_stat_activity where query like '/* pgbaton%'";
    shell(&new, "socket x.socket");
    if major_version() >= 15 {
        expect_refusal(&old, "rewind", "x.socket");
        shell(&new, "rm x.socket; mkfifo x.fifo");
        for _ in 0..2 {
            expect_refusal(&old, "rewind", "x.fifo");
        }
        assert_eq!(new.sql(trials), "1");
        shell(&new, "rm x.fifo");
    }
    expect_rejoined(&old, &new, "rewind");
    assert_eq!(new.sql(trials), "0");
}

#[test]
#[ignore = "long"]
fn a_clone_that_fails_on_a_file_of_the_source_puts_the_instance_back() {
    let Diverged { old, new, .. } = diverged_with(NO_REWIND);
    old.move_wal_to(&old.directory_beside("volume").join("wal"));
    shell(&old, "mkdir -m 700 roots; mkdir conf.d; echo own >conf.d/a");
    for (make, words, mend) in [
        ("install -m 600 PG_VERSION x.bak", "x.bak", "rm x.bak"),
        ("mkdir x; touch x/key; chmod 555 x", "x/key", "rm -r x"),
        ("touch x$(printf %099d 0)", "too long", "rm x*"),
        ("mv base/1 ..; ln -s ../../1 base", "./base/1", "rm base/1; mv ../1 base"),
    ] {
        shell(&new, make);
        expect_refusal(&old, "clone", words);
        shell(&old, "test -d pg_wal/archive_status; test ! -e README.txt");
        shell(&new, mend);
    }
    shell(&new, r"mkdir -m 700 pg_wal/lost+found; mkfifo x.fifo; socket x.socket; echo >$'x\351'");
    expect_rejoined(&old, &new, "clone");
    assert_eq!(shell(&old, "cat conf.d/a"), "own\n");
}

#[test]
#[ignore = "long"]
fn a_role_without_the_rights_for_a_rewind_is_cloned_in_any_language() {
    let Diverged { cluster, old, new } = diverged();
    new.sql("create role replicator login replication");
    let address = cluster.address().display().to_string();
    old.configure(&format!("primary_conninfo = 'host={address} port=5999 user=replicator application_name=srv1'"));
    let german = r#"exec bash -c '"$@" 2> >(sed "s/permission denied/keine Berechtigung/" >&2)' - $real "$@""#;
    let bin = bindir_with(&old, "psql", german);
    let start = old.call("start").parameter("rejoin", "clone").parameter("bindir", bin.to_str().unwrap());
    start.timeout(60_000).run_to_the_end().expect_code(0);
    expect_following(&old, &new);
}

#[test]
#[ignore = "long"]
fn a_common_segment_that_a_promoted_standby_has_removed_comes_from_the_source() {
    const SEGMENT: &str = "pg_wal/000000010000000000000002";
    for source_has_it in [true, false] {
        let (cluster, primary, standby) = primary_and_standby();
        cluster.attributes.set_promoted(&["srv1"]);
        primary.await_streaming("srv2");
        standby.sql("select pg_promote()");
        standby.sql("insert into rows values (1)");
        standby.sql("checkpoint");
        standby.stop_fast();
        if !source_has_it {
            fs::remove_file(primary.data.join(SEGMENT)).unwrap();
            for _ in 0..2 {
                expect_refusal(&standby, "rewind", "pgbaton reinit srv2");
            }
            start(&standby, "rewind");
            for _ in 0..3 {
                standby.call("monitor").run().expect_code(0);
            }
            assert_eq!(cluster.attributes.state("srv2"), "cannot be rewound");
        }
        assert!(!standby.data.join(SEGMENT).exists());
        expect_rejoined(&standby, &primary, if source_has_it { "rewind" } else { "clone" });
    }
}

#[test]
#[ignore = "long"]
fn what_cannot_be_read_behind_a_link_leads_to_a_clone() {
    let Diverged { old, new, .. } = diverged();
    for node in [&old, &new] {
        shell(node, "mkdir -p -m 700 ../volume/lost+found; ln -s ../volume archive");
    }
    expect_rejoined(&old, &new, "clone");
}

#[test]
fn a_data_directory_setting_that_names_another_directory_is_refused() {
    let cluster = Cluster::new();
    let (original, copy) = (cluster.node("srv1"), cluster.node("srv2"));
    shell(&copy, &format!("echo \"data_directory = '{}'\" >>postgresql.conf", original.data.display()));
    for action in ["validate-all", "start"] {
        copy.call(action).run().expect_code(5).expect_reason("data_directory is");
    }
    assert_eq!((original.seen(), copy.seen()), (Seen::Down, Seen::Down));
}
