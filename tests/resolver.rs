//! A name server that does not answer: the WAL receivers of all standbys wait for it, deaf to signals.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

mod support;

use std::fs;
use std::net::UdpSocket;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use support::cluster::Cluster;
use support::node::{Node, Seen};
use support::rejoin::bindir_with;
use support::transition::Promotion;

/// It takes every question and answers none. There is one port for that: what is bound last is dropped first.
fn silent_name_server() -> (MutexGuard<'static, ()>, UdpSocket) {
    static ONE: Mutex<()> = Mutex::new(());
    let only = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    fs::write("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n").unwrap();
    let server = UdpSocket::bind("127.0.0.1:53").unwrap();
    server.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    (only, server)
}

/// Until both questions are there, for an address of either kind.
fn have_it_look_for_the_primary(standby: &Node, server: &UdpSocket) {
    standby.sql("alter system set primary_conninfo = 'host=primary.example'");
    standby.sql("select pg_reload_conf()");
    for _ in 0..2 {
        server.recv(&mut [0; 512]).expect("the receiver asks for the primary's address");
    }
}

#[test]
fn a_receiver_that_looks_up_a_name_holds_up_no_promotion() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    primary.crash();
    cluster.take_address_away();
    let (_only, server) = silent_name_server();
    standbys.iter().for_each(|standby| have_it_look_for_the_primary(standby, &server));
    let promotion = Promotion::new(&standbys[0], &["srv2", "srv3"]).timeout(40_000);
    promotion.announce(&[&standbys[0], &standbys[1]]);
    let answer = promotion.promote().expect_code(0);
    assert_eq!(answer.logged("waits for its WAL receiver"), 1, "{answer:#?}");
    assert_eq!(standbys[0].seen(), Seen::Primary);
}

/// The replay may outlast the action, and the receiver would look it up again after the next start.
#[test]
fn a_promotion_that_failed_leaves_such_a_receiver_out_of_the_next_start() {
    let cluster = Cluster::new();
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    let standby = &standbys[0];
    primary.crash();
    cluster.take_address_away();
    let (_only, server) = silent_name_server();
    have_it_look_for_the_primary(standby, &server);
    let promotion = Promotion::new(standby, &["srv2"]).timeout(40_000);
    promotion.announce(&[standby]);
    let once = bindir_with(standby, "pg_ctl", "test -e $0.was && exit 1; touch $0.was; exec $real \"$@\"");
    promotion.told(standby.call("promote").parameter("bindir", once.to_str().unwrap())).run().expect_code(1);
    standby.call("demote").run().expect_code(0);
    standby.call("start").timeout(40_000).run().expect_code(0);
    assert_eq!(standby.sql("show primary_conninfo"), "");
    promotion.announce(&[standby]);
    let answer = promotion.promote().expect_code(0);
    assert_eq!(answer.logged("waits for its WAL receiver"), 0, "{answer:#?}");
    assert_eq!(standby.seen(), Seen::Primary);
}
