//! A standby connects to the new primary when the address arrives there, however long PostgreSQL would wait.

use std::io;
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, Seen};
use crate::support::rejoin::promote;
use crate::support::transition::Promotion;

/// The standbys srv2 and srv3. The latter follows this address, and would not try again for an hour.
fn without_primary(address: &str) -> (Arc<Cluster>, Vec<Node>) {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv2", "srv3"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2", "srv3"]);
    primary.stop_fast();
    standbys[1].stop_fast();
    standbys[1].configure(&format!(
        "primary_conninfo = 'host={address} port=5999 user=postgres application_name=srv3'\n\
         wal_retrieve_retry_interval = '1h'\nwal_receiver_timeout = 0"
    ));
    standbys[1].launch();
    standbys[1].await_seen(Seen::Standby);
    (cluster, standbys)
}

/// Promotes srv2, which listens at the address only after the notifications.
fn promote_and_move(standbys: &[Node], address: &str) {
    let (new, other) = (&standbys[0], &standbys[1]);
    let promotion = Promotion::new(new, &["srv2", "srv3"]);
    promotion.announce(&[new, other]);
    promotion.promote().expect_code(0);
    new.stop_fast();
    new.configure(&format!("listen_addresses = '{address}'"));
    new.write("pg_hba.conf", "local all all trust\nhost replication all 127.0.0.0/8 trust\n");
    promotion.conclude(other);
    new.launch();
    new.await_seen(Seen::Primary);
}

#[test]
fn a_standby_does_not_wait_for_its_retry_interval() {
    let (_cluster, standbys) = without_primary("127.0.7.1");
    promote_and_move(&standbys, "127.0.7.1");
    standbys[0].await_streaming("srv3");
}

#[test]
fn a_standby_gives_up_its_connection_to_the_former_node() {
    let former = TcpListener::bind("127.0.7.2:5999").unwrap();
    let (_cluster, standbys) = without_primary("127.0.7.2");
    let _silent = former.accept().unwrap();
    drop(former);
    promote_and_move(&standbys, "127.0.7.2");
    standbys[0].await_streaming("srv3");
}

/// Gives the node this address, at which a login takes 3 s. Counts the logins; a mere probe sends nothing.
fn slow_address(address: &str, of: &Node) -> Arc<AtomicUsize> {
    let (listener, socket) = (TcpListener::bind((address, 5999)).unwrap(), of.sockets.join(".s.PGSQL.5999"));
    let logins = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&logins);
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten().filter(|client| client.peek(&mut [0]).is_ok_and(|n| n > 0)) {
            counted.fetch_add(1, Ordering::SeqCst);
            std::thread::sleep(Duration::from_secs(3));
            let mut server = UnixStream::connect(&socket).unwrap();
            let (mut requests, mut to_server) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            std::thread::spawn(move || io::copy(&mut requests, &mut to_server));
            std::thread::spawn(move || io::copy(&mut server, &mut client));
        }
    });
    logins
}

/// As among thousands of clients that reconnect.
#[test]
fn a_slow_login_is_not_begun_again() {
    let (_cluster, standbys) = without_primary("127.0.7.3");
    let (new, other) = (&standbys[0], &standbys[1]);
    let promotion = Promotion::new(new, &["srv2", "srv3"]);
    promotion.announce(&[new, other]);
    promotion.promote().expect_code(0);
    promotion.conclude(other);
    let logins = slow_address("127.0.7.3", new);
    new.await_streaming("srv3");
    assert_eq!(logins.load(Ordering::SeqCst), 1);
}

#[test]
#[ignore = "long"]
fn a_monitor_ends_a_login_that_never_gets_an_answer() {
    let former = TcpListener::bind("127.0.7.4:5999").unwrap();
    let (cluster, standbys) = without_primary("127.0.7.4");
    let _silent = former.accept().unwrap();
    drop(former);
    let (new, other) = (&standbys[0], &standbys[1]);
    promote(&cluster, new, &["srv2"]);
    new.stop_fast();
    new.configure("listen_addresses = '127.0.7.4'");
    new.write("pg_hba.conf", "local all all trust\nhost replication all 127.0.0.0/8 trust\n");
    new.run_as_primary();
    // The age of a process cannot be feigned.
    for _ in 0..7 {
        other.call("monitor").run().expect_code(0);
        std::thread::sleep(Duration::from_secs(10));
    }
    new.await_streaming("srv3");
}
