//! Patroni on the lab's nodes and databases, in the place of Corosync and Pacemaker.

use std::fs;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::bad_days::{self, MAX_CONNECTIONS};
use super::client::Client;
use super::contender::Contender;
use super::logs;
use super::series::Outcome;
use super::stage::Setup;
use crate::cluster::build::{self, Wish};
use crate::cluster::instances;
use crate::error::{Doing, Error, Result, unexpected};
use crate::harness::lab::SCENARIO_CONF;
use crate::harness::{Lab, patroni};
use crate::paths;
use crate::wait::{self, Seen};

/// A node that never fails: an election within etcd would renew the lost leader's lease, and so lengthen the outage.
const ETCD: &str = "etcd";
const CONFIGURATION: &str = "/etc/patroni/config.yml";
const LIMIT: Duration = Duration::from_secs(90);

/// Patroni sets `primary_conninfo` itself, and asks its own server for the timeline over a replication connection.
const CONFIGURE: &str = "echo \"$1\" >$0
    sed -i /^primary_conninfo/d /etc/postgresql/node.conf
    sed -i '1i local replication replicator trust' /etc/postgresql/pg_hba.conf";
const START: &str = "setsid setpriv --reuid postgres --regid postgres --init-groups --reset-env patroni $0 >>/var/log/patroni.log 2>&1 &";

/// A new cluster at full strength. The handle knows the database's nodes only.
pub(super) fn build(wish: &Wish, setup: Setup) -> Result<Lab> {
    let nodes = wish.nodes.iter().cloned().chain([ETCD.to_owned()]).collect();
    let plan = build::up_without_services(&Wish { nodes, ..wish.clone() })?;
    instances::tidy(&plan)?;
    let mut lab = Lab::attach()?;
    let etcd = patroni::start_etcd(&lab, ETCD)?;
    lab.plan.nodes.retain(|node| node.name != ETCD);

    for node in lab.nodes() {
        patroni::install(&lab, &node, patroni::CURRENT)?;
        let mut configuration = configuration(&lab, setup, &node, &etcd)?;
        if setup == Setup::BadDays {
            // Patroni overrides this one on the server's command line.
            configuration["bootstrap"]["dcs"]["postgresql"]["parameters"]["max_connections"] = json!(MAX_CONNECTIONS);
            lab.run(&node, &["bash", "-c", "echo \"$1\" >$0", SCENARIO_CONF, &bad_days::settings()])?;
        }
        let configuration = configuration.to_string();
        lab.run(&node, &["bash", "-ec", CONFIGURE, CONFIGURATION, &configuration])?;
        lab.run(&node, &["bash", "-c", START, CONFIGURATION])?;
        wait::until("Patroni's first primary", LIMIT, || primary(&lab).map(Seen::Yes))?;
    }
    mend(&lab).map(|()| lab)
}

/// The least values that `_validate_and_adjust_timeouts` in its config.py lets pass.
fn configuration(lab: &Lab, setup: Setup, node: &str, etcd: &str) -> Result<Value> {
    let mode = if setup.has_sync() { json!("quorum") } else { json!(false) };
    let loop_wait = Contender::Patroni.promoted_interval();
    let dcs = json!({ "ttl": 20, "loop_wait": loop_wait, "retry_timeout": 3, "synchronous_mode": mode });
    let mut configuration = patroni::configuration(lab, "bench", node, etcd, &dcs)?;
    configuration["postgresql"]["basebackup"] = json!(["no-sync", { "checkpoint": "fast" }]);
    Ok(configuration)
}

/// Brings a lost node back, and waits until all standbys stream and Patroni lists all members as running.
pub(super) fn mend(lab: &Lab) -> Result<()> {
    for node in &lab.plan.nodes {
        if !lab.has_power(&node.name)? {
            lab.power_on_without_services(&node.name)?;
            build::wait_for_address(node)?;
            // By default Patroni rewinds no diverged node, but it fills an empty data directory.
            lab.run(&node.name, &["find", &lab.plan.pgdata().display().to_string(), "-mindepth", "1", "-delete"])?;
            lab.run(&node.name, &["bash", "-c", START, CONFIGURATION])?;
        }
    }
    wait::until("full strength under Patroni", LIMIT, || {
        let (primary, count) = (primary(lab)?, lab.nodes().len());
        let streaming =
            lab.sql(&primary, "select application_name from pg_stat_replication where state = 'streaming'")?;
        if streaming.lines().count() < count - 1 {
            return Ok(Seen::NotYet(format!("only '{streaming}' streams")));
        }
        let is_synchronous = lab.run(&primary, &["patronictl", "-c", CONFIGURATION, "show-config"])?.contains("quorum");
        let confirming = lab.sql(&primary, "select count(*) from pg_stat_replication where sync_state = 'quorum'")?;
        if is_synchronous && confirming != (count - 1).to_string() {
            return Ok(Seen::NotYet(format!("{confirming} standbys confirm commits")));
        }
        let members = lab.run(&primary, &["patronictl", "-c", CONFIGURATION, "list"])?;
        let running = members.lines().filter(|line| line.contains("running") || line.contains("streaming"));
        Ok(if running.count() == count { Seen::Yes(()) } else { Seen::NotYet(members) })
    })
}

pub(super) fn switchover(lab: &Lab) -> Result<Outcome> {
    let old = primary(lab)?;
    let Some(new) = lab.nodes().into_iter().find(|node| *node != old) else { return unexpected("no standby is there") };
    let client = client(lab)?;

    let command = format!("patronictl -c {CONFIGURATION} switchover --leader {old} --candidate {new} --force >&2");
    lab.expect(&old, &command, &[0])?;

    let handover = client.wait_for_handover()?;
    let streaming = Some(logs::wait_until_all_stream(lab, &new, &handover)?);
    let (whole, span) = (client.outage_ms()?, Some(handover.gap));
    Ok(Outcome { whole, streaming, span, missing: Some(client.stop(lab, &new)?.missing.len()), ..Outcome::default() })
}

/// The outage lasts as long as the rest of the leader's lease, so `phase` says how far within `loop_wait` the node is lost.
pub(super) fn node_loss(lab: &Lab, phase: f64) -> Result<Outcome> {
    let old = primary(lab)?;
    let client = client(lab)?;
    // The leader logs a line whenever it has renewed the lease.
    let log = paths::log(&old, "patroni.log");
    let renewed = fs::metadata(&log).and_then(|file| file.modified()).doing(|| format!("look at {}", log.display()))?;
    let (age, loop_wait) = (renewed.elapsed().unwrap_or_default(), f64::from(Contender::Patroni.promoted_interval()));
    thread::sleep(Duration::from_secs_f64((phase * loop_wait - age.as_secs_f64()).rem_euclid(loop_wait)));

    lab.power_off(&old)?;

    let span = Some(client.wait_for_handover()?.gap);
    let whole = client.outage_ms()?;
    Ok(Outcome { whole, span, missing: Some(client.stop(lab, &primary(lab)?)?.missing.len()), ..Outcome::default() })
}

/// Patroni moves no address, and a proxy's health checks would add to its outage.
fn client(lab: &Lab) -> Result<Client> {
    Client::writing(lab.plan.nodes.iter().map(|node| node.address.clone()).collect())
}

pub(super) fn primary(lab: &Lab) -> Result<String> {
    let takes_writes = |node: &String| lab.sql(node, "select pg_is_in_recovery()").is_ok_and(|answer| answer == "f");
    lab.nodes().into_iter().find(takes_writes).ok_or_else(|| Error::Unexpected("no node takes writes".to_owned()))
}
