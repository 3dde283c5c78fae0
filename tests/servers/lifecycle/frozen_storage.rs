//! A node whose file system is frozen, or whose disk hangs: what waits for it obeys no signal, and the agent answers all the same.

use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::support::agent::Call;
use crate::support::cluster::Cluster;
use crate::support::node::Node;
use crate::support::processes::signal;
use crate::support::transition::Promotion;
use crate::support::volume::FreezableVolume;
use crate::support::wait_until;

/// The exit code, as soon as the process can be reaped. What hangs keeps the output open, for which Pacemaker does not wait.
#[allow(clippy::zombie_processes, reason = "one that cannot be reaped is what is looked for")]
fn answered_within(call: &Call, bound: Duration) -> Option<i32> {
    let begin = Instant::now();
    let mut agent = call.command().stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    while begin.elapsed() < bound {
        if let Some(status) = agent.try_wait().unwrap() {
            return status.code();
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    None
}

/// What the view shows of a receiver is what it has told last.
#[test]
#[ignore = "long"]
fn a_receiver_that_has_heard_nothing_for_long_does_not_stream() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let standby = &standbys[0];
    standby.stop_fast();
    let volume = FreezableVolume::at_the_place_of(standby);
    standby.configure("wal_receiver_timeout = '4s'");
    standby.run_as_standby();
    primary.await_streaming("srv2");
    let notes = standby.data.with_file_name("run").join("agent");
    let monitor = standby.call("monitor").variable("HA_RSCTMP", notes.to_str().unwrap());
    for _ in 0..2 {
        assert_eq!(answered_within(&monitor, Duration::from_secs(20)), Some(0));
    }
    assert_eq!(cluster.attributes.state("srv2"), "streaming");
    volume.freeze();
    primary.sql("create table row (n int)");
    let begin = Instant::now();
    let mut states = vec!["streaming".to_owned()];
    while !states.iter().any(|state| state == "not streaming") && begin.elapsed() < Duration::from_secs(70) {
        answered_within(&monitor, Duration::from_secs(20));
        states.push(cluster.attributes.state("srv2"));
    }
    volume.thaw();
    states.dedup();
    // It is stalled first if the receiver has learned of the new WAL before it came to wait for the disk.
    let expected = states == ["streaming", "not streaming"] || states == ["streaming", "stalled", "not streaming"];
    assert!(expected, "{states:?}");
}

#[test]
fn a_standby_whose_file_system_is_frozen_holds_up_no_promotion() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [second, third] = &standbys[..] else { panic!("two standbys") };
    primary.call("monitor").run().expect_code(8);
    third.stop_fast();
    let volume = FreezableVolume::at_the_place_of(third);
    third.run_as_standby();
    primary.await_streaming("srv3");
    primary.crash();
    cluster.take_address_away();
    let promotion = Promotion::new(second, &["srv2", "srv3"]);
    promotion.announce(&[second, third]);
    promotion.promote().expect_code(0);

    volume.freeze();
    // A directory in memory, as Pacemaker's is.
    let notes = third.data.with_file_name("run").join("agent");
    let call = |action| third.call(action).variable("HA_RSCTMP", notes.to_str().unwrap());
    let told = call("notify").meta("notify_type", "post").meta("notify_operation", "promote");
    let told = told.meta("notify_promote_uname", "srv2").timeout(60_000);
    let answer = answered_within(&told, Duration::from_secs(8));
    volume.thaw();
    assert_eq!(answer, Some(0), "the notification");

    // The first monitor of a standby that follows notes the timeline, too.
    cluster.move_address_to(second);
    cluster.attributes.set_promoted(&["srv2"]);
    second.call("monitor").run().expect_code(8);
    second.await_streaming("srv3");
    let _ = fs::remove_file(third.data.with_file_name("data.timeline"));
    volume.freeze();
    let monitor = || answered_within(&call("monitor").timeout(10_000), Duration::from_secs(10));
    let (answer, hanging) = (monitor(), hanging_agents(third));
    let (later_answers, hanging_later) = ([monitor(), monitor()], hanging_agents(third));
    volume.thaw();
    assert_eq!((answer, later_answers), (Some(0), [Some(0); 2]), "the monitors");
    assert_eq!((hanging, hanging_later), (1, 1), "processes that wait for the file system");
}

/// The processes of the node's agent with a thread that waits in the kernel. Such a process has no environment any more, so
/// it is known by the one of the thread.
fn hanging_agents(node: &Node) -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let threads = |process: &fs::DirEntry| fs::read_dir(process.path().join("task")).into_iter().flatten().flatten();
    let read = |thread: &fs::DirEntry, file| {
        String::from_utf8_lossy(&fs::read(thread.path().join(file)).unwrap_or_default()).into_owned()
    };
    let data = format!("OCF_RESKEY_pgdata={}\0", node.data.display());
    let hangs =
        |thread: fs::DirEntry| read(&thread, "stat").contains(") D ") && read(&thread, "environ").contains(&data);
    processes.filter(|process| threads(process).any(hangs)).count()
}

/// Its server answers, and has most.
#[test]
#[ignore = "long"]
fn a_candidate_whose_file_system_is_frozen_leaves_the_promotion_to_another_node() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [second, third] = &standbys[..] else { panic!("two standbys") };
    second.stop_fast();
    let volume = FreezableVolume::at_the_place_of(second);
    second.run_as_standby();
    cluster.attributes.set_address("srv2", second.sockets.to_str().unwrap());
    third.stop_fast();
    primary.sql("create table late (n int)");
    primary.await_streaming("srv2");
    primary.stop_fast();
    cluster.take_address_away();
    third.run_as_standby();
    volume.freeze();
    let notes = second.data.with_file_name("run").join("agent");
    for candidate in [second, third] {
        let promotion = Promotion::new(candidate, &["srv2", "srv3"]);
        promotion.announce(&[third]);
        let told = promotion.told(second.call("notify")).meta("notify_type", "pre").meta("notify_operation", "promote");
        let answer = answered_within(&told.variable("HA_RSCTMP", notes.to_str().unwrap()), Duration::from_secs(15));
        assert_eq!((answer, cluster.attributes.scores().as_str()), (Some(0), "srv2=1 srv3=1002"), "{}", candidate.name);
    }
    Promotion::new(third, &["srv2", "srv3"]).promote().expect_code(0);
    volume.thaw();
    assert_eq!(third.sql("select count(*) from late"), "0");
}

#[test]
#[ignore = "long"]
fn a_start_on_a_frozen_file_system_keeps_nobody_from_being_promoted() {
    let cluster = Cluster::new();
    let (primary, _standbys) = cluster.replicating("srv1", &["srv2"]);
    cluster.attributes.set_members(&["srv1", "srv2"]);
    primary.call("monitor").run().expect_code(8);
    primary.stop_fast();
    let volume = FreezableVolume::at_the_place_of(&primary);
    volume.freeze();
    let notes = primary.data.with_file_name("run").join("agent");
    let start = primary.call("start").variable("HA_RSCTMP", notes.to_str().unwrap()).timeout(60_000);
    cluster.attributes.set_running(&["srv2"]);
    let answer = answered_within(&start, Duration::from_secs(25));
    assert_eq!(answer, Some(5));
    // Storage that stalls for all: srv2 has a score, and is being started as well.
    cluster.attributes.set_running(&[]);
    let answer = std::thread::scope(|scope| {
        let answer = scope.spawn(|| answered_within(&start, Duration::from_secs(60)));
        // Longer than the 10 s after which it would give way: that it does not is nothing to wait for.
        std::thread::sleep(Duration::from_secs(13));
        volume.thaw();
        answer.join().unwrap()
    });
    assert_eq!(answer, Some(0));
}

/// Both run again afterwards.
fn under_the_primary(cluster: &Cluster, primary: &Node, standby: &Node) -> FreezableVolume {
    cluster.attributes.set_members(&["srv1", "srv2"]);
    standby.stop_fast();
    primary.stop_fast();
    let volume = FreezableVolume::at_the_place_of(primary);
    primary.run_as_primary();
    standby.run_as_standby();
    volume
}

/// The others wait for its fencing.
#[test]
#[ignore = "long"]
fn what_is_left_of_a_primary_and_waits_for_its_disk_is_soon_given_up() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let volume = under_the_primary(&cluster, &primary, &standbys[0]);
    primary.sql("create table row (n int)");
    primary.await_streaming("srv2");
    let notes = primary.data.with_file_name("run").join("agent");
    let call = |action| primary.call(action).variable("HA_RSCTMP", notes.to_str().unwrap()).timeout(120_000);
    assert_eq!(answered_within(&call("monitor"), Duration::from_secs(20)), Some(8));
    let (mut client, postmaster) = (primary.connect().unwrap(), primary.postmaster().unwrap());
    let backend: i32 = client.query_one("select pg_backend_pid()", &[]).unwrap().get(0);
    volume.freeze();
    std::thread::spawn(move || client.simple_query("insert into row values (1)").is_ok());
    let state = || fs::read_to_string(format!("/proc/{backend}/status")).unwrap();
    wait_until("it waits for the disk", || state().contains("State:\tD"));
    signal(postmaster, Signal::SIGKILL);
    let answers = ["demote", "stop"].map(|action| answered_within(&call(action), Duration::from_secs(30)));
    volume.thaw();
    assert_eq!(answers, [Some(1); 2]);
}

/// Pacemaker fences a node whose stop fails, and what the node has told goes with it.
#[test]
#[ignore = "long"]
fn what_a_node_has_that_cannot_be_stopped_is_on_record() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let [second, third] = &standbys[..] else { panic!("two standbys") };
    primary.call("monitor").run().expect_code(8);
    third.stop_fast();
    let volume = FreezableVolume::at_the_place_of(third);
    third.run_as_standby();
    primary.await_streaming("srv3");
    second.stop_fast();
    primary.sql("create table row (n int)");
    primary.await_streaming("srv3");
    primary.crash();
    cluster.take_address_away();
    cluster.attributes.lose_all_of("srv1");
    second.run_as_standby();
    let among = ["srv2", "srv3"];
    Promotion::new(second, &among).announce(&[second, third]);

    volume.freeze();
    let notes = third.data.with_file_name("run").join("agent");
    let stop = third.call("stop").variable("HA_RSCTMP", notes.to_str().unwrap()).timeout(20_000);
    let answer = answered_within(&stop, Duration::from_secs(20));
    volume.thaw();
    assert_eq!(answer, Some(1));
    cluster.attributes.lose_all_of("srv3");
    assert_ne!(cluster.attributes.permanent("srv3", "left"), "");
    let promotion = Promotion::new(second, &["srv2"]);
    promotion.announce(&[second]);
    promotion.promote().expect_code(1).expect_reason("srv3 was stopped with WAL up to");
}

/// Its logins and reads go on, and no commit ever comes back.
#[test]
#[ignore = "long"]
fn a_primary_whose_wal_reaches_no_disk_fails_where_another_node_can_go_on() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let volume = under_the_primary(&cluster, &primary, &standbys[0]);
    primary.await_streaming("srv2");
    primary.sql("create table row (n int)");
    primary.sql("insert into row values (0)");
    let notes = primary.data.with_file_name("run").join("agent");
    let monitor = primary.call("monitor").variable("HA_RSCTMP", notes.to_str().unwrap()).timeout(10_000);
    let look = || answered_within(&monitor, Duration::from_secs(10));
    assert_eq!([look(), look()], [Some(8); 2]);
    volume.freeze();
    let mut client = primary.connect().unwrap();
    let commit = std::thread::spawn(move || client.simple_query("insert into row values (1)").is_ok());
    let begin = Instant::now();
    let mut answer = Some(8);
    while answer == Some(8) && begin.elapsed() < Duration::from_secs(65) {
        std::thread::sleep(Duration::from_millis(500));
        answer = look();
    }
    let lasted = begin.elapsed();
    volume.thaw();
    assert_eq!(answer, Some(9), "after {lasted:?}");
    assert!(lasted >= Duration::from_secs(30), "{lasted:?}");
    assert!(commit.join().unwrap());
    while look() != Some(8) {
        assert!(begin.elapsed() < Duration::from_secs(105), "it goes on when its disk does");
    }
}
