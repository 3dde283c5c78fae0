//! Standbys whose WAL receiver is connected, and that get no closer to their primary.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::Signal;
use pgbaton::internals::instance::server_status;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, change_notes};
use crate::support::processes::{await_titled, signal};
use crate::support::rejoin::{expect_following, primary_and_standby, promote};
use crate::support::synchronous::{Trio, waiting_commit};
use crate::support::{at_once, wait_until};

/// Runs a monitor as if replay had stood for so many more seconds.
fn monitor_after(standby: &Node, seconds: u64) {
    change_notes(standby, |notes| {
        if let Some(since) = notes.pointer_mut("/replay_progress/since_ms") {
            *since = since.as_u64().unwrap().saturating_sub(seconds * 1000).into();
        }
    });
    standby.call("monitor").run().expect_code(0);
}

fn health(standby: &Node) -> String {
    let mut pgbaton = Command::new(env!("CARGO_BIN_EXE_pgbaton"));
    pgbaton.args("health standby --max-lag 16MB --timeout 6 --pgport 5999 --pghost".split(' ')).arg(&standby.sockets);
    String::from_utf8(pgbaton.output().unwrap().stdout).unwrap().trim().to_owned()
}

fn await_received(primary: &Node) {
    let received = "select pg_current_wal_flush_lsn() = flush_lsn from pg_stat_replication";
    wait_until("all is received", || primary.sql(received) == "t");
}

/// Takes a lease on a file, so that the present startup process hangs in `open` for as long as it lives.
fn block_file(standby: &Node, path: &str) -> Child {
    const SCRIPT: &str = "import fcntl, os, signal, sys, time\n\
        signal.signal(signal.SIGIO, signal.SIG_IGN)\n\
        fcntl.fcntl(os.open(sys.argv[1], os.O_RDONLY), fcntl.F_SETLEASE, fcntl.F_RDLCK)\n\
        print('held', flush=True)\n\
        while os.path.exists('/proc/' + sys.argv[2]): time.sleep(0.05)";
    let mut python = Command::new("python3");
    python
        .args(["-c", SCRIPT])
        .arg(standby.data.join(path))
        .arg(await_titled(&standby.data, "postgres: startup").to_string());
    let mut holder = python.stdout(Stdio::piped()).spawn().unwrap();
    assert_eq!(BufReader::new(holder.stdout.take().unwrap()).lines().next().unwrap().unwrap(), "held");
    holder
}

/// On a narrow link such a standby is being sent the old timeline's end at nearly every look. Here a WAL sender is
/// suspended at that moment.
#[test]
fn a_standby_that_streams_the_old_timeline_again_and_again_is_restarted() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (old, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [new, other] = &standbys[..] else { panic!("two standbys") };
    old.sql("create table rows (n int)");
    old.sql("select pg_switch_wal()");
    old.sql("select pg_logical_emit_message(true, '', repeat('x', 15000000))");
    old.stop_fast();
    cluster.take_address_away();
    other.crash();
    other.configure("restore_command = 'false'");
    other.call("start").run_to_the_end().expect_code(0);
    assert_eq!(other.sql("show recovery_target_timeline"), "1");
    promote(&cluster, new, &["srv2"]);
    let sender = await_titled(&new.data, "postgres: walsender");
    wait_until("it has the new timeline's history", || other.data.join("pg_wal/00000002.history").exists());
    signal(sender, Signal::SIGSTOP);
    // From PostgreSQL 19 on, a receiver that waits for its sender's answer says "connecting".
    let streams =
        "select count(*) from pg_stat_wal_receiver where status in ('streaming', 'connecting') and received_tli = 1";
    wait_until("it seems to stream", || other.sql(streams) == "1");
    assert_eq!(health(other), "no: standby, lag unknown: stalled");

    other.call("monitor").run().expect_code(0);
    signal(sender, Signal::SIGCONT);
    other.await_seen(Seen::Standby);
    expect_following(other, new);
}

/// What `status` and the commands that wait for a standby ask its server.
fn question_whether_it_streams() -> String {
    let statement = server_status::statements().into_iter().find(|statement| statement.contains("as streams")).unwrap();
    format!("select streams from ({statement}) as answer")
}

/// So it is after a standby's reboot, while its former WAL sender holds the slot.
#[test]
fn a_standby_whose_slot_is_refused_never_seems_to_stream() {
    let (_cluster, _primary, standby) = primary_and_standby();
    standby.stop_fast();
    standby.configure("primary_slot_name = 'missing'\nwal_retrieve_retry_interval = 1ms");
    standby.run_as_standby();

    // Until it is refused, the receiver says "streaming", and from PostgreSQL 19 on "connecting".
    let claims = "exists (select from pg_stat_wal_receiver where status in ('streaming', 'connecting'))";
    let (mut client, question) = (standby.connect().unwrap(), question_whether_it_streams());
    let both = client.prepare(&format!("select {claims}, ({question})")).unwrap();
    let mut false_claims = 0;
    wait_until("the receiver has often claimed to stream", || {
        for _ in 0..100 {
            let row = client.query_one(&both, &[]).unwrap();
            assert!(!row.get::<_, bool>(1), "a receiver that is refused was taken for a stream");
            false_claims += u32::from(row.get::<_, bool>(0));
        }
        false_claims >= 50
    });
}

/// So it is after a base backup, which ends a segment.
#[test]
fn a_standby_streams_although_the_primary_has_nothing_to_send() {
    let (_cluster, primary, standby) = primary_and_standby();
    let has_no_message = "select count(*) from pg_stat_wal_receiver where last_msg_send_time = last_msg_receipt_time";
    // The primary may write WAL of its own accord at any time.
    wait_until("it streams before the first message", || {
        primary.sql("select pg_switch_wal()");
        await_received(&primary);
        standby.stop_fast();
        standby.run_as_standby();
        primary.await_streaming("srv2");
        standby.sql(&question_whether_it_streams()) == "t" && standby.sql(has_no_message) == "1"
    });
}

/// As after a power loss of all nodes, srv3 starts with these settings and on its own timeline only.
fn confine_srv3(trio: &Trio, settings: &str) {
    trio.lose(&[&trio.srv1]);
    trio.srv3.crash();
    trio.srv3.configure(settings);
    trio.call(&trio.srv3, "start").run_to_the_end().expect_code(0);
    assert_ne!(trio.srv3.sql("show recovery_target_timeline"), "latest");
    trio.cluster.attributes.set_address("srv2", trio.srv2.sockets.to_str().unwrap());
}

/// No monitor runs here, since the next one would be ten seconds away.
fn expect_commit_despite_confinement(settings: &str, before_notification: impl Fn(&Node)) {
    let trio = Trio::in_sync();
    trio.srv1.await_streaming("srv2");
    trio.srv1.await_streaming("srv3");
    confine_srv3(&trio, settings);

    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    before_notification(&trio.srv3);
    let answer = trio.notify(&trio.srv3, ("post", "promote"), "srv2");
    assert_eq!(trio.srv3.sql("show recovery_target_timeline"), "latest", "{answer:#?}");
    assert_ne!(trio.srv3.sql("show restore_command"), "");
    let commit = waiting_commit(&trio.srv2, 1);
    trio.cluster.move_address_to(&trio.srv2);
    assert!(commit.join().unwrap());
}

#[test]
fn commits_do_not_wait_for_the_monitor_of_a_standby_that_is_confined_to_its_timeline() {
    expect_commit_despite_confinement("restore_command = 'false'", |_| ());
}

#[test]
fn a_confined_standby_that_archives_follows_at_once_too() {
    expect_commit_despite_confinement("restore_command = 'false'\narchive_mode = always", |_| ());
}

#[test]
fn a_confined_standby_that_is_asking_its_archive_follows_at_once_too() {
    expect_commit_despite_confinement("restore_command = 'rm slow 2>/dev/null && sleep 20; false'", |standby| {
        standby.write("slow", "");
        wait_until("the slow call", || !standby.data.join("slow").exists());
    });
}

/// With a newer timeline as its target it could lose the WAL that has to be kept aside.
#[test]
fn a_confined_standby_with_wal_beyond_the_fork_stays_confined() {
    let trio = Trio::in_sync();
    trio.srv1.await_streaming("srv2");
    trio.srv1.await_streaming("srv3");
    trio.cluster.take_address_away();
    for name in ["srv3", "srv2"] {
        let sender = format!("from pg_stat_replication where application_name = '{name}'");
        trio.srv1.sql(&format!("select pg_terminate_backend(pid) {sender}"));
        wait_until("its end", || trio.srv1.sql(&format!("select count(*) {sender}")) == "0");
    }
    trio.srv1.sql("set synchronous_commit = local; insert into rows values (1)");
    confine_srv3(&trio, "restore_command = 'cp archive/%f %p'");
    trio.promote(&[&trio.srv2, &trio.srv3]).expect_code(0);
    // The lost primary's last segment reaches the archive only now.
    std::os::unix::fs::symlink(trio.srv1.data.join("pg_wal"), trio.srv3.data.join("archive")).unwrap();
    wait_until("the row", || trio.srv3.sql("select count(*) from rows") == "1");
    std::fs::remove_file(trio.srv3.data.join("archive")).unwrap();

    let answer = trio.notify(&trio.srv3, ("post", "promote"), "srv2");
    assert_eq!(answer.logged("restarting it to follow srv2"), 1, "{answer:#?}");
    assert_ne!(trio.srv3.sql("show recovery_target_timeline"), "latest");
    assert_eq!(trio.srv3.sql("select count(*) from rows"), "1");
}

#[test]
fn a_standby_whose_replay_hangs_is_stalled_and_then_restarted() {
    let (cluster, primary, standby) = primary_and_standby();
    cluster.attributes.set_promoted(&["srv1"]);
    let mut holder = block_file(&standby, &primary.sql("select pg_relation_filepath('pg_largeobject_metadata')"));
    primary.sql("select lo_create(0)");
    await_received(&primary);
    let hanging = standby.postmaster();
    wait_until("it is stalled", || {
        standby.call("monitor").run().expect_code(0);
        monitor_after(&standby, 10);
        cluster.attributes.state("srv2") == "stalled"
    });
    assert_eq!(standby.postmaster(), hanging);
    assert_eq!(health(&standby), "no: standby, lag unknown: stalled");

    monitor_after(&standby, 60);
    assert_ne!(standby.postmaster(), hanging);
    holder.wait().unwrap();
    standby.await_seen(Seen::Standby);
    expect_following(&standby, &primary);
    monitor_after(&standby, 0);
    assert_eq!(cluster.attributes.state("srv2"), "streaming");
    assert!(health(&standby).starts_with("yes"));
}

#[test]
fn a_delay_a_pause_and_a_query_are_left_alone() {
    let holds = [
        ("recovery_min_apply_delay = '1h'", "select", "streaming"),
        ("", "select pg_wal_replay_pause()", "paused"),
        ("max_standby_streaming_delay = -1", "begin; select from rows", "streaming"),
    ];
    at_once(&holds, |(setting, statement, state)| {
        let (cluster, primary, standby) = primary_and_standby();
        cluster.attributes.set_promoted(&["srv1"]);
        primary.await_streaming("srv2");
        standby.configure(setting);
        standby.sql("select pg_reload_conf()");
        let mut client = standby.connect().unwrap();
        client.batch_execute(statement).unwrap();
        standby.call("monitor").run().expect_code(0);
        primary.sql("truncate rows");
        await_received(&primary);
        for _ in 0..4 {
            monitor_after(&standby, 60);
            assert_ne!(cluster.attributes.state("srv2"), "stalled", "{statement}");
        }
        assert_eq!(cluster.attributes.state("srv2"), *state);
        let held = client.query_one("select pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn()", &[]).unwrap();
        assert!(held.get::<_, bool>(0), "{statement}");
    });
}

#[test]
#[ignore = "long"]
fn the_primary_does_not_count_a_standby_that_flushes_nothing() {
    let trio = Trio::in_sync();
    let receiver = await_titled(&trio.srv3.data, "postgres: walreceiver");
    signal(receiver, Signal::SIGSTOP);
    trio.srv1.sql("create table a_few_bytes ()");
    trio.await_state("primary, 1 of 2 in sync");
    let is_ruled_out = || trio.cluster.attributes.scores().contains("srv3=-1000000");
    trio.monitor_until("srv3 is no candidate", is_ruled_out);
    assert_eq!(trio.srv1.sql("select count(*) from pg_stat_replication where state = 'streaming'"), "2");

    signal(receiver, Signal::SIGCONT);
    trio.await_state("primary, 2 of 2 in sync");
    assert!(!is_ruled_out());
}
