//! The node that may be promoted fetches what the best one has more, and is promoted then. Its settings are afterwards what
//! they were, wherever the agent was killed.

use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::support::at_once;
use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen, as_owner, run};
use crate::support::processes::signal;
use crate::support::transition::Promotion;
use crate::support::volume::SmallVolume;
use crate::support::wait_until;

/// A primary that died, srv2 with all that it had written, and srv3 without the last of it, which may be promoted.
struct Behind {
    cluster: Arc<Cluster>,
    best: Node,
    behind: Node,
    settings: String,
}

const ROWS: &str = "select count(*) from late";

fn settings_path(node: &Node) -> PathBuf {
    node.data.join("postgresql.auto.conf")
}

/// A primary, and two standbys that can fetch WAL from each other.
fn three_nodes() -> (Arc<Cluster>, Node, Node, Node) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let (primary, mut standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    let (behind, best) = (standbys.pop().unwrap(), standbys.pop().unwrap());
    for node in [&best, &behind] {
        cluster.attributes.set_address(&node.name, node.sockets.to_str().unwrap());
    }
    (cluster, primary, best, behind)
}

fn behind_by(rows: u32, settings: &str) -> Behind {
    let (cluster, primary, best, behind) = three_nodes();
    behind.stop_fast();
    primary.sql(&format!("create table late as select generate_series(1, {rows}) as row"));
    primary.await_streaming("srv2");
    Behind::after_crash(cluster, &primary, best, behind, settings)
}

impl Behind {
    /// The primary dies, and the stopped standby comes back with these settings.
    fn after_crash(cluster: Arc<Cluster>, primary: &Node, best: Node, behind: Node, settings: &str) -> Self {
        primary.crash();
        cluster.take_address_away();
        behind.configure(settings);
        behind.run_as_standby();
        let settings = fs::read_to_string(settings_path(&behind)).unwrap();
        Behind { cluster, best, behind, settings }
    }

    /// Pacemaker picks srv3 although the scores prefer srv2.
    fn insist(&self) -> Promotion<'_> {
        let promotion = Promotion::new(&self.behind, &["srv2", "srv3"]);
        promotion.announce(&[&self.best, &self.behind]);
        assert_eq!(self.cluster.attributes.scores(), "srv2=1002 srv3=1");
        let again = promotion.announce(&[&self.best, &self.behind]);
        assert!(again.iter().any(|answer| answer.logged("fetching what is missing from it") > 0), "{again:#?}");
        assert_eq!(self.cluster.attributes.scores(), "srv2=1002 srv3=1", "it is not excluded");
        promotion
    }

    fn assert_settings_are_back(&self) {
        let text = fs::read_to_string(settings_path(&self.behind)).unwrap();
        let others = text.split_inclusive('\n').filter(|line| !line.starts_with("wal_keep_size = '+"));
        assert_eq!(others.collect::<String>(), self.settings);
        assert!(!self.marker().exists(), "the marker is left");
        let now = "select setting from pg_settings where name = 'primary_conninfo'";
        wait_until("the server knows", || self.settings.contains(&self.behind.sql(now)));
    }

    fn marker(&self) -> PathBuf {
        self.behind.data.with_file_name("data.catchup")
    }
}

#[test]
fn what_is_missing_is_fetched_from_the_node_that_may_not_be_promoted() {
    let case = behind_by(100_000, "");
    case.insist().promote().expect_code(0);
    assert_eq!(case.behind.seen(), Seen::Primary);
    assert_eq!(case.behind.sql(ROWS), "100000");
    case.assert_settings_are_back();
    case.cluster.move_address_to(&case.behind);
    case.behind.await_streaming("srv2");
}

/// Relays one connection to the node's server, which gets to send about a megabyte a second.
fn narrow_link(address: &str, to: &Node) {
    let (listener, socket) = (TcpListener::bind((address, 5999)).unwrap(), to.sockets.join(".s.PGSQL.5999"));
    std::thread::spawn(move || {
        let (mut client, mut server) = (listener.accept().unwrap().0, UnixStream::connect(socket).unwrap());
        let (mut requests, mut to_server) = (client.try_clone().unwrap(), server.try_clone().unwrap());
        std::thread::spawn(move || io::copy(&mut requests, &mut to_server));
        let mut bytes = vec![0; 64 << 10];
        while let Ok(length @ 1..) = server.read(&mut bytes) {
            std::thread::sleep(Duration::from_micros(length as u64));
            if client.write_all(&bytes[..length]).is_err() {
                break;
            }
        }
    });
}

#[test]
#[ignore = "long"]
fn a_fetch_over_a_narrow_link_outlasts_the_segment_that_is_sent_again() {
    let (cluster, primary, best, behind) = three_nodes();
    primary.sql("select pg_switch_wal()");
    primary.sql("select pg_logical_emit_message(true, '', repeat('x', 12000000))");
    primary.await_streaming("srv3");
    behind.stop_fast();
    primary.sql("create table late as select 1");
    primary.await_streaming("srv2");
    narrow_link("127.0.8.1", &best);
    cluster.attributes.set_address("srv2", "127.0.8.1");
    let case = Behind::after_crash(cluster, &primary, best, behind, "");
    case.insist().timeout(60_000).promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "1");
}

#[test]
#[ignore = "long"]
fn a_candidate_whose_server_refuses_the_agent_fetches_all_the_same() {
    at_once(&["trust", "reject"], |replication| {
        let case = behind_by(1000, "");
        let rules = fs::read_to_string(case.behind.data.join("pg_hba.conf")).unwrap();
        let mut client = case.behind.connect().unwrap();
        case.behind.write("pg_hba.conf", &format!("local replication all {replication}\nlocal all all reject\n"));
        client.batch_execute("select pg_reload_conf()").unwrap();
        wait_until("it refuses", || case.behind.connect().is_err());
        case.insist().promote().expect_code(0);
        case.behind.write("pg_hba.conf", &rules);
        client.batch_execute("select pg_reload_conf()").unwrap();
        wait_until("it lets in again", || case.behind.seen() == Seen::Primary);
        assert_eq!(case.behind.sql(ROWS), "1000");
        case.assert_settings_are_back();
    });
}

/// The passfile has the address that the standbys follow, and no node's.
#[test]
#[ignore = "long"]
fn the_password_for_the_primarys_address_is_the_one_for_the_best_node() {
    let (cluster, primary, best, behind) = three_nodes();
    primary.sql("create role replicator login replication password 'secret'");
    primary.await_streaming("srv2");
    best.stop_fast();
    best.configure("listen_addresses = '127.0.1.2'");
    best.write("pg_hba.conf", "local all all trust\nhost replication replicator all scram-sha-256\n");
    best.run_as_standby();
    cluster.attributes.set_address("srv2", "127.0.1.2");
    behind.stop_fast();
    primary.sql("create table late as select generate_series(1, 1000) as row");
    primary.await_streaming("srv2");
    primary.crash();
    cluster.take_address_away();
    behind.write("passfile", "127.0.1.1:*:*:replicator:secret\n");
    let passfile = behind.data.join("passfile");
    behind.configure(&format!(
        "primary_conninfo = 'host=127.0.1.1 port=5999 user=replicator passfile={} application_name=srv3'",
        passfile.display()
    ));
    behind.run_as_standby();
    let promotion = Promotion::new(&behind, &["srv2", "srv3"]);
    promotion.announce(&[&best, &behind]);
    promotion.announce(&[&best, &behind]);
    promotion.promote().expect_code(0);
    assert_eq!(behind.sql(ROWS), "1000");
}

#[test]
fn a_promotion_that_pacemaker_did_not_give_up_in_time_fetches_and_does_not_fail() {
    let case = behind_by(1000, "");
    let promotion = Promotion::new(&case.behind, &["srv2", "srv3"]);
    promotion.announce(&[&case.best, &case.behind]);
    promotion.promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "1000");
    case.assert_settings_are_back();
}

#[test]
#[ignore = "long"]
fn a_delay_a_slot_or_a_pause_of_the_candidate_does_not_keep_it_from_fetching() {
    let settings = ["recovery_min_apply_delay = '1h'", "primary_slot_name = 'missing'", "work_mem = '5MB'"];
    at_once(&settings, |setting| {
        let case = behind_by(1000, setting);
        if setting.contains("work_mem") {
            case.behind.sql("select pg_wal_replay_pause()");
        }
        case.insist().promote().expect_code(0);
        assert_eq!(case.behind.sql(ROWS), "1000", "{setting}");
        case.assert_settings_are_back();
    });
}

/// A startup process that waits for a query does not learn whom to follow.
#[test]
#[ignore = "long"]
fn a_query_on_the_candidate_does_not_keep_it_from_fetching() {
    let (cluster, primary, best, behind) = three_nodes();
    primary.sql("create table rows as select generate_series(1, 100) as n");
    primary.await_streaming("srv3");
    behind.sql("alter system set max_standby_streaming_delay = -1");
    behind.sql("select pg_reload_conf()");
    let mut client = behind.connect().unwrap();
    client.batch_execute("begin isolation level repeatable read; select from rows").unwrap();
    primary.sql("truncate rows");
    let received =
        "select flush_lsn = pg_current_wal_flush_lsn() from pg_stat_replication where application_name = 'srv3'";
    wait_until("srv3 has received that", || primary.sql(received) == "t");
    cluster.take_address_away();
    primary.sql("select pg_terminate_backend(pid) from pg_stat_replication where application_name = 'srv3'");
    primary.sql("create table late as select generate_series(1, 1000) as row");
    primary.await_streaming("srv2");
    primary.crash();
    let settings = fs::read_to_string(settings_path(&behind)).unwrap();
    let case = Behind { cluster, best, behind, settings };
    case.insist().promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "1000");
}

/// Should it not get there, whoever is promoted next has to have what it fetched.
#[test]
#[ignore = "long"]
fn what_was_fetched_is_told_before_the_promotion() {
    let case = behind_by(1000, "");
    let promotion = case.insist();
    let vote_of = |node: &str| case.cluster.attributes.paper(node);
    let (best, behind) = (vote_of("srv2"), vote_of("srv3"));
    assert_ne!(best, behind);
    case.cluster.attributes.take_calls();
    promotion.promote().expect_code(0);
    let calls = case.cluster.attributes.take_calls();
    let tells = |call: &String| call.starts_with("srv3 attrd_updater") && call.contains(&format!("[-U] [{best}]"));
    let told = calls.iter().position(tells);
    let discarded = calls.iter().position(|call| call.contains("[-D]"));
    assert!(told.is_some() && told < discarded, "{calls:#?}");
}

/// What the best has replayed nothing of, and would not for an hour.
#[test]
fn what_the_best_delays_is_fetched_too() {
    let (cluster, primary, best, behind) = three_nodes();
    behind.stop_fast();
    best.sql("alter system set recovery_min_apply_delay = '1h'");
    best.sql("select pg_reload_conf()");
    wait_until("the delay", || best.sql("show recovery_min_apply_delay") == "1h");
    primary.sql("create table late as select generate_series(1, 1000) as row");
    let received = format!("select pg_last_wal_receive_lsn() >= '{}'", primary.sql("select pg_current_wal_lsn()"));
    wait_until("srv2 has received everything", || best.sql(&received) == "t");
    let case = Behind::after_crash(cluster, &primary, best, behind, "");
    assert_eq!(case.best.sql("select to_regclass('late') is null"), "t", "srv2 has replayed the table");
    case.insist().promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "1000");
}

#[test]
#[ignore = "long"]
fn the_settings_are_back_wherever_the_promotion_was_killed() {
    at_once(&[100, 200, 300, 450, 600, 800], |ms| {
        let case = behind_by(200_000, "");
        let promotion = case.insist();
        // The best does not send: so the fetch lasts.
        let postmaster = case.best.postmaster().unwrap();
        signal(postmaster, Signal::SIGSTOP);
        let flight = promotion.begin();
        std::thread::sleep(Duration::from_millis(*ms));
        flight.kill();
        signal(postmaster, Signal::SIGCONT);
        case.behind.call("monitor").run().expect_code(0);
        case.assert_settings_are_back();
        promotion.announce(&[&case.best, &case.behind]);
        promotion.promote().expect_code(0);
        assert_eq!(case.behind.sql(ROWS), "200000", "killed after {ms} ms");
        case.assert_settings_are_back();
    });
}

#[test]
fn every_action_takes_back_what_a_killed_promotion_has_left() {
    for action in ["start", "monitor", "promote", "demote"] {
        let case = behind_by(1000, "");
        let promotion = case.insist();
        signal(case.best.postmaster().unwrap(), Signal::SIGSTOP);
        let flight = promotion.begin();
        wait_until("it is under way", || case.marker().exists());
        wait_until("the settings", || fs::read_to_string(settings_path(&case.behind)).unwrap() != case.settings);
        // Somebody at work is left alone.
        case.behind.call("monitor").run().expect_code(0);
        assert!(case.marker().exists());
        flight.kill();
        signal(case.best.postmaster().unwrap(), Signal::SIGCONT);
        if action == "start" {
            case.behind.crash();
        }
        let answer = case.behind.call(action).run();
        assert_eq!(answer.logged("restored the settings"), 1, "{answer:#?}");
        case.assert_settings_are_back();
    }
}

#[test]
#[ignore = "long"]
fn a_setting_of_an_administrator_made_meanwhile_stays() {
    let case = behind_by(1000, "");
    let promotion = case.insist();
    signal(case.best.postmaster().unwrap(), Signal::SIGSTOP);
    let flight = promotion.begin();
    wait_until("the settings", || fs::read_to_string(settings_path(&case.behind)).unwrap() != case.settings);
    case.behind.sql("alter system set work_mem = '7MB'");
    flight.kill();
    signal(case.best.postmaster().unwrap(), Signal::SIGCONT);
    case.behind.call("monitor").run().expect_code(0);
    let settings = fs::read_to_string(settings_path(&case.behind)).unwrap();
    assert!(settings.contains("work_mem = '7MB'") && settings.contains("application_name=srv3"), "{settings}");
    assert_eq!(settings.matches("primary_conninfo").count(), 1, "{settings}");
    assert!(!settings.contains("recovery_min_apply_delay"), "{settings}");
}

#[test]
fn a_best_node_that_is_lost_meanwhile_is_not_waited_for() {
    let case = behind_by(200_000, "");
    let promotion = case.insist();
    signal(case.best.postmaster().unwrap(), Signal::SIGSTOP);
    let flight = promotion.begin();
    wait_until("it is under way", || case.marker().exists());
    case.cluster.attributes.lose("srv2");
    let promoted = flight.finish().expect_code(0);
    assert_eq!(promoted.logged("srv2 left the election while its WAL was being fetched"), 1, "{promoted:#?}");
    assert_eq!(case.behind.seen(), Seen::Primary);
    case.assert_settings_are_back();
}

/// srv4 follows srv2 after it has voted.
#[test]
#[ignore = "long"]
fn when_the_best_node_is_lost_meanwhile_the_others_are_asked_anew() {
    let cluster = Cluster::new();
    let names = ["srv2", "srv3", "srv4"];
    cluster.attributes.set_members(&["srv1", "srv2", "srv3", "srv4"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv4"]);
    let [best, third] = &standbys[..] else { panic!("two standbys") };
    let behind = &cluster.backup_of(&primary, "srv3");
    cluster.attributes.set_address("srv2", best.sockets.to_str().unwrap());
    third.stop_fast();
    primary.sql("create table late as select generate_series(1, 1000) as row");
    primary.await_streaming("srv2");
    primary.crash();
    cluster.take_address_away();
    behind.run_as_standby();
    third.run_as_standby();
    let promotion = Promotion::new(behind, &names);
    promotion.announce(&[best, behind, third]);
    promotion.announce(&[best, behind, third]);

    third
        .sql(&format!("alter system set primary_conninfo = 'host={} port=5999 user=postgres'", best.sockets.display()));
    third.sql("select pg_reload_conf()");
    wait_until("srv4 has all", || third.sql("select to_regclass('late') is not null") == "t");
    signal(best.postmaster().unwrap(), Signal::SIGSTOP);
    let flight = promotion.begin();
    wait_until("it is under way", || behind.data.with_file_name("data.catchup").exists());
    best.crash();
    cluster.attributes.lose("srv2");
    flight
        .finish()
        .expect_code(1)
        .expect_reason("srv4 may have received more from it since reporting its WAL position");

    let promotion = Promotion::new(behind, &["srv3", "srv4"]);
    promotion.announce(&[behind, third]);
    assert_eq!(cluster.attributes.scores(), "srv3=1 srv4=1002");
}

/// Another node's election takes the votes away, or the attribute daemon has lost them: what it has is within reach.
#[test]
fn a_best_node_whose_vote_is_gone_and_that_is_there_is_not_passed_over() {
    let case = behind_by(1000, "");
    let promotion = case.insist();
    signal(case.best.postmaster().unwrap(), Signal::SIGSTOP);
    let flight = promotion.begin();
    wait_until("it is under way", || case.marker().exists());
    case.cluster.attributes.set_paper("srv2", "");
    flight.finish().expect_code(1).expect_reason("srv2 is still in the cluster but no longer reports its position");
    assert_eq!(case.behind.seen(), Seen::Standby);
    case.assert_settings_are_back();
    signal(case.best.postmaster().unwrap(), Signal::SIGCONT);
    promotion.announce(&[&case.best, &case.behind]);
    promotion.promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "1000");
}

/// What it is known to have is not all that it has.
#[test]
#[ignore = "long"]
fn a_best_node_that_could_not_tell_where_its_wal_ends_is_asked_anew_after_the_fetch() {
    let case = behind_by(100_000, "");
    let promotion = case.insist().election_timeout("1");
    let known = case.best.lsn_near("pg_last_wal_replay_lsn", -1_000_000);
    case.cluster.attributes.set_paper("srv2", &format!("unknown srv2,srv3 1 {known} its files are not read in time"));
    std::thread::sleep(Duration::from_millis(1100));
    promotion.promote().expect_code(1).expect_reason("srv2 could not report where its WAL ends");
    assert_eq!(case.behind.seen(), Seen::Standby);
    case.assert_settings_are_back();
    promotion.announce(&[&case.best, &case.behind]);
    promotion.promote().expect_code(0);
    assert_eq!(case.behind.sql(ROWS), "100000");
}

#[test]
#[ignore = "long"]
fn a_best_node_that_refuses_is_named_with_the_cure_and_the_candidate_is_not_promoted() {
    let case = behind_by(1000, "");
    case.best.write("pg_hba.conf", "local replication all reject\nlocal all all trust\n");
    case.best.sql("select pg_reload_conf()");
    let refused = case.insist().promote().expect_code(1);
    let refused = refused.expect_reason("it does not stream from srv2");
    refused.expect_reason("pg_hba.conf of srv2");
    assert_eq!(case.behind.seen(), Seen::Standby);
    case.assert_settings_are_back();
}

/// Where no WAL is kept, a checkpoint removes what a standby that lags still needs.
#[test]
#[ignore = "long"]
fn a_best_node_that_has_removed_what_is_missing_is_named_with_the_way_out() {
    let (cluster, primary, best, behind) = three_nodes();
    best.configure("wal_keep_size = 0");
    best.sql("select pg_reload_conf()");
    behind.stop_fast();
    let needed = best.data.join("pg_wal").join(primary.sql("select pg_walfile_name(pg_current_wal_lsn())"));
    primary.sql("create table late as select 1 as row");
    wait_until("the segment is removed", || {
        primary.sql("select pg_switch_wal()");
        primary.sql("checkpoint");
        primary.await_streaming("srv2");
        best.sql("checkpoint");
        !needed.exists()
    });
    let case = Behind::after_crash(cluster, &primary, best, behind, "");
    let refused = case.insist().promote().expect_code(1);
    refused.expect_reason("if srv2 has removed that WAL, let srv2 be promoted");
    assert_eq!(case.behind.seen(), Seen::Standby);
    case.assert_settings_are_back();
    let allowed = Promotion::new(&case.best, &["srv2", "srv3"]);
    allowed.announce(&[&case.best, &case.behind]);
    allowed.promote().expect_code(0);
    assert_eq!(case.best.sql(ROWS), "1");
}

#[test]
#[ignore = "long"]
fn a_connection_string_on_the_command_line_is_said_to_be_in_the_way() {
    let case = behind_by(1000, "");
    case.behind.stop_fast();
    case.behind.write("standby.signal", "");
    let options = "-c primary_conninfo='host=/nowhere application_name=srv3'";
    run(as_owner("pg_ctl")
        .args(["start", "--no-wait", "--silent", "-l", "/dev/null", "-o", options, "-D"])
        .arg(&case.behind.data));
    case.behind.await_seen(Seen::Standby);
    case.insist().promote().expect_code(1).expect_reason("remove it from start_opts");
    assert_eq!(case.behind.seen(), Seen::Standby);
}

/// Nobody but the full node has received the last rows.
#[test]
#[ignore = "long"]
fn a_node_without_room_for_the_promotion_lets_another_one_fetch_what_it_has() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2", "srv3"]);
    let primary = cluster.node("srv1");
    primary.run_as_primary();
    cluster.move_address_to(&primary);
    let (full, other) = (cluster.backup_of(&primary, "srv2"), cluster.backup_of(&primary, "srv3"));
    let volume = SmallVolume::under_the_wal_of(&full, "256m");
    for node in [&full, &other] {
        cluster.attributes.set_address(&node.name, node.sockets.to_str().unwrap());
        node.run_as_standby();
        primary.await_streaming(&node.name);
    }
    other.stop_fast();
    primary.sql("create table late as select generate_series(1, 1000) as row");
    primary.await_streaming("srv2");
    primary.crash();
    cluster.take_address_away();
    other.run_as_standby();
    volume.fill_up_to("8");
    let first = Promotion::new(&full, &["srv2", "srv3"]);
    first.announce(&[&full, &other]);
    assert_eq!(cluster.attributes.scores(), "srv2=1 srv3=1002");
    let second = Promotion::new(&other, &["srv2", "srv3"]);
    second.announce(&[&full, &other]);
    second.promote().expect_code(0);
    assert_eq!(other.sql(ROWS), "1000");
}
