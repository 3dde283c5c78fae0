//! Three running nodes whose commits the agent makes synchronous.

use std::sync::Arc;
use std::thread::JoinHandle;

use super::agent::{Answer, Call};
use super::cluster::Cluster;
use super::node::{Node, change_notes};
use super::transition::Promotion;
use super::wait_until;

pub(crate) const ALL: [&str; 3] = ["srv1", "srv2", "srv3"];

/// The primary srv1 with its standbys, and the parameters of every call.
pub(crate) struct Trio {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) srv1: Node,
    pub(crate) srv2: Node,
    pub(crate) srv3: Node,
    pub(crate) parameters: Vec<(&'static str, &'static str)>,
}

impl Trio {
    /// With `sync=on`, before any monitor.
    pub(crate) fn new() -> Trio {
        let cluster = Cluster::new();
        cluster.attributes.set_members(&ALL);
        cluster.attributes.set_running(&ALL);
        cluster.attributes.set_promoted(&["srv1"]);
        let (srv1, mut standbys) = cluster.replicating("srv1", &ALL[1..]);
        let (srv3, srv2) = (standbys.pop().unwrap(), standbys.pop().unwrap());
        srv1.sql("create table rows (id int)");
        Trio { cluster, srv1, srv2, srv3, parameters: vec![("sync", "on"), ("sync_timeout", "6")] }
    }

    /// The same at rest, with `2 of` all.
    pub(crate) fn in_sync() -> Trio {
        let trio = Trio::new();
        trio.await_claim("2 srv1,srv2,srv3");
        trio
    }

    pub(crate) fn with(&self, call: Call) -> Call {
        self.parameters.iter().fold(call, |call, (name, value)| call.parameter(name, value))
    }

    pub(crate) fn call(&self, node: &Node, action: &str) -> Call {
        self.with(node.call(action))
    }

    /// One monitor of srv1.
    pub(crate) fn monitor(&self) -> Answer {
        self.call(&self.srv1, "monitor").run().expect_code(8)
    }

    /// Monitors srv1 until a condition holds, and returns what was logged.
    pub(crate) fn monitor_until(&self, what: &str, holds: impl Fn() -> bool) -> String {
        let (mut log, begin) = (String::new(), std::time::Instant::now());
        loop {
            log.extend(self.monitor().log.iter().map(|line| format!("{line}\n")));
            if holds() {
                return log;
            }
            assert!(begin.elapsed().as_secs() < 30, "waited in vain: {what}; the record is '{}'\n{log}", self.claim());
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
    }

    pub(crate) fn await_claim(&self, claim: &str) -> String {
        self.monitor_until(claim, || self.claim() == claim)
    }

    pub(crate) fn await_state(&self, state: &str) -> String {
        self.monitor_until(state, || self.cluster.attributes.state("srv1") == state)
    }

    pub(crate) fn claim(&self) -> String {
        self.cluster.attributes.claim()
    }

    /// Makes srv1's next monitor read the configuration, as it does once a minute.
    pub(crate) fn let_a_minute_pass(&self) {
        change_notes(&self.srv1, |notes| {
            notes["roster"] = serde_json::Value::Null;
            notes["sync"]["warning"]["checked"] = serde_json::Value::Null;
        });
    }

    /// A notification of a node about an operation on these.
    pub(crate) fn notify(&self, node: &Node, (moment, operation): (&str, &str), nodes: &str) -> Answer {
        let call = self.call(node, "notify").meta("notify_type", moment).meta("notify_operation", operation);
        call.meta(&format!("notify_{operation}_uname"), nodes).run().expect_code(0)
    }

    /// Stops standbys behind the agent's back; Pacemaker knows it.
    pub(crate) fn lose(&self, nodes: &[&Node]) {
        nodes.iter().for_each(|node| node.crash());
        let running = [&self.srv1, &self.srv2, &self.srv3].into_iter().filter(|node| node.postmaster().is_some());
        let running: Vec<_> = running.map(|node| node.name.as_str()).collect();
        self.cluster.attributes.set_running(&running);
        if !running.contains(&"srv1") {
            self.cluster.attributes.set_promoted(&[]);
            self.cluster.attributes.lose_all_of("srv1");
            self.cluster.take_address_away();
        }
    }

    /// The election of a node among these, the candidate first, and its promotion.
    pub(crate) fn promote(&self, voters: &[&Node]) -> Answer {
        let names: Vec<_> = voters.iter().map(|node| node.name.as_str()).collect();
        let promotion = Promotion::new(voters[0], &names);
        for voter in voters {
            let call = self.with(promotion.told(voter.call("notify")));
            call.meta("notify_type", "pre").meta("notify_operation", "promote").run().expect_code(0);
        }
        self.with(promotion.told(voters[0].call("promote"))).run()
    }
}

/// `synchronous_standby_names` without its quotes.
pub(crate) fn setting(node: &Node) -> String {
    node.sql("show synchronous_standby_names").replace('"', "")
}

/// Inserts a row in the background, and returns once its commit waits. The thread tells whether the client saw success.
pub(crate) fn waiting_commit(primary: &Node, id: u32) -> JoinHandle<bool> {
    let (before, mut client) = (waiters(primary), primary.connect().unwrap());
    let commit = std::thread::spawn(move || client.batch_execute(&format!("insert into rows values ({id})")).is_ok());
    wait_until("the commit waits", || {
        assert!(!commit.is_finished(), "the commit was acknowledged without a standby");
        waiters(primary) > before
    });
    commit
}

fn waiters(primary: &Node) -> u32 {
    primary.sql("select count(*) from pg_stat_activity where wait_event = 'SyncRep'").parse().unwrap()
}
