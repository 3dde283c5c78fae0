//! A server whose logins take longer than the agent can wait, as when thousands of clients reconnect.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::thread::sleep;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::node::Seen;
use crate::support::wait_until;

#[test]
#[ignore = "long"]
fn a_primary_that_admits_other_clients_has_not_failed() {
    let node = Cluster::new().node("srv1");
    node.configure("max_connections = 200");
    node.run_as_primary();
    node.configure("max_connections = 200\npre_auth_delay = 11");
    node.sql("select pg_reload_conf()");
    let monitor = node.call("monitor").timeout(10_000);
    wait_until("it fails without any sign of life", || monitor.run().code == 9);

    let (is_over, admitted) = (AtomicBool::new(false), AtomicU32::new(0));
    let client = || {
        if let Ok(_open) = node.connect() {
            admitted.fetch_add(1, Relaxed);
            sleep(Duration::from_secs(2));
        }
    };
    let answers = std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in (0..600).take_while(|_| !is_over.load(Relaxed)) {
                scope.spawn(client);
                sleep(Duration::from_millis(100));
            }
        });
        wait_until("clients are admitted", || admitted.load(Relaxed) > 0);
        let monitored = monitor.run();
        // For the next start only.
        node.configure("max_connections = 200");
        let demoted = node.call("demote").run();
        is_over.store(true, Relaxed);
        [monitored, demoted]
    });
    assert_eq!([answers[0].code, answers[1].code], [8, 0], "{answers:#?}");
    node.await_seen(Seen::Standby);
}
