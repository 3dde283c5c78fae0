//! What the runner demands after every scenario.
//!
//! 1. Once the faults are taken back, the cluster reaches full strength. Nothing is cleaned up, restarted or rebuilt.
//! 2. A row that is written through the clients' route arrives on every standby.
//! 3. If there is an archive, no two nodes have sent a file at once, and none is forgotten unsent.
//! 4. With the scenario's parameters taken back too, `status` names that primary and finds nothing.
//! 5. The logs show no failed action and no fencing that the scenario's faults do not explain.
//! 6. The agent has restarted no server without such a reason, repeated no line in the log, and left no session behind.

use std::time::Duration;

use super::session::Patience;
use super::sites::{Site, demand};
use super::{Client, Lab, full_strength};
use crate::cluster::build;
use crate::cluster::sites::{A, B};
use crate::error::{Error, Result};
use crate::plan::Plan;
use crate::wait::{self, Seen};

/// A boot, the expiry of failed starts, and a rewind fit in.
const HEALING_LIMIT: Duration = Duration::from_secs(180);
const ROW_LIMIT: Duration = Duration::from_secs(30);
/// Some of what the agents publish is renewed once a minute.
const STATUS_LIMIT: Duration = Duration::from_secs(75);
const CLIENTS_TABLE: &str = "do $$ begin if to_regrole('client') is null then create role client login; end if; end $$; \
    create schema if not exists lab authorization client; set role client; \
    create table if not exists lab.rows (client integer not null, n bigint not null)";

/// What a scenario has declared of the cluster that it leaves.
#[derive(Debug, Clone, Default)]
pub(super) struct Ending {
    /// Where the cluster is not the one that the lab has planned.
    cluster: Option<Plan>,
    /// The IDs of what `status` may still find.
    findings: Vec<&'static str>,
    is_wreck: bool,
}

impl Lab {
    /// The scenario ends with one cluster, which has these nodes and this route for clients.
    pub(crate) fn declare_final_cluster(&self) {
        self.notes().ending.cluster = Some(self.plan.clone());
    }

    /// The scenario leaves something that `status` rightly reports under this ID.
    pub(crate) fn expect_finding(&self, id: &'static str) {
        self.notes().ending.findings.push(id);
    }

    /// The cluster cannot heal, on purpose. Only its logs are judged, and no other scenario gets it.
    pub(crate) fn declare_wreck(&self, reason: &str) {
        self.remark(format!("left as a wreck: {reason}"));
        self.notes().ending.is_wreck = true;
    }

    /// Whether the scenario has declared anything that the next one must not inherit.
    pub(crate) fn is_spoilt(&self) -> bool {
        let ending = &self.notes().ending;
        ending.is_wreck || ending.cluster.is_some() || !ending.findings.is_empty()
    }
}

/// A lab that `is_shared` is also made ready for the next scenario.
pub(crate) fn prove(whole: &Lab, is_shared: bool) -> Result<()> {
    let ending = whole.notes().ending.clone();
    let mut lab = whole.clone();
    if let Some(plan) = ending.cluster {
        lab.plan = plan;
    }
    if !ending.is_wreck {
        step("the faults cannot be taken back", take_faults_back(&lab))?;
        if lab.plan.node(A.nodes[0]).is_ok() && lab.plan.node(B.nodes[0]).is_ok() {
            prove_two_sites(&lab, &ending.findings)?;
        } else {
            prove_one_cluster(&lab, &ending.findings, is_shared)?;
        }
        lab.assert_no_session_is_left()?;
    }
    whole.assert_logs_are_understood()?;
    whole.assert_only_expected_fencing()?;
    whole.assert_only_expected_failures()?;
    whole.assert_only_expected_restarts_and_lines()
}

fn step(failure: &str, result: Result<()>) -> Result<()> {
    result.map_err(|error| Error::Unexpected(format!("{failure}: {error}")))
}

/// A node or a Pacemaker that has ended by itself stays down.
fn take_faults_back(lab: &Lab) -> Result<()> {
    full_strength::undo_what_scenarios_do(lab)?;
    lab.flush_disks();
    for node in lab.nodes() {
        let was_stopped = lab.notes().stopped.contains(&node);
        if lab.was_struck(&node) && !lab.has_power(&node)? {
            lab.power_on(&node)?;
        } else if was_stopped {
            lab.start_services(&node)?;
        }
    }
    Ok(())
}

fn prove_one_cluster(lab: &Lab, findings: &[&str], is_shared: bool) -> Result<()> {
    step("the cluster does not heal", heal(lab))?;
    step("a client's row does not reach all nodes", replicate_a_row(lab, &lab.primary()?, &lab.nodes()))?;
    step("the archive", lab.assert_rules_of_the_archive())?;
    lab.forget_senders();
    let had_sync = lab.has_switched_sync()?;
    lab.take_changes_back()?;
    forget_failures(lab)?;
    if is_shared {
        lab.nodes().iter().try_for_each(|node| lab.take_wal_volume_back(node))?;
        lab.wait_for_full_strength()?;
        full_strength::tidy(lab, had_sync)?;
    }
    lab.wait_for_full_strength()?;
    step("status disagrees", await_status(lab, Some(&lab.primary()?), findings))
}

fn heal(lab: &Lab) -> Result<()> {
    build::wait_until_all_online(&lab.plan)?;
    for node in lab.state()?.standby_mode {
        lab.standby_mode(&node, false)?;
    }
    lab.wait_for_full_strength_within(HEALING_LIMIT)
}

fn prove_two_sites(lab: &Lab, findings: &[&str]) -> Result<()> {
    for site in [A, B].map(|place| Site::at(lab, place)) {
        site.join()?;
        step("a site does not return", build::wait_until_all_online(&site.plan))?;
    }
    let (active, standby) = Site::by_role(lab)?;
    step("the sites do not heal", standby.wait_until_it_follows())?;
    let (primary, nodes) = (active.primary()?, [active.nodes(), standby.nodes()].concat());
    step("a client's row does not reach all nodes", replicate_a_row(lab, &primary, &nodes))?;
    step("the archive", active.assert_rules_of_the_archive())?;
    for (site, primary) in [(&active, Some(primary.as_str())), (&standby, None)] {
        forget_failures(site)?;
        step("status disagrees", await_status(site, primary, findings))?;
    }
    Ok(())
}

/// The cluster has healed by now, and the logs keep them. `status` would report them until they expire.
fn forget_failures(lab: &Lab) -> Result<()> {
    if !lab.state()?.failures.is_empty() {
        lab.clean_up_failures()?;
    }
    lab.wait_until_idle()
}

fn replicate_a_row(lab: &Lab, primary: &str, nodes: &[String]) -> Result<()> {
    if !lab.plan.is_bare() {
        return write_and_await_a_row(lab, nodes);
    }
    // The scenario has made this database, perhaps without a thought of the lab's client.
    lab.sql(primary, CLIENTS_TABLE)?;
    let rules = lab.sql(primary, "show hba_file")?;
    lab.run(primary, &["sed", "-i", "1i host postgres client samenet trust", &rules])?;
    lab.reload(primary)?;
    write_and_await_a_row(lab, nodes)?;
    lab.run(primary, &["sed", "-i", "/^host postgres client samenet trust$/d", &rules])?;
    lab.reload(primary)
}

fn write_and_await_a_row(lab: &Lab, nodes: &[String]) -> Result<()> {
    let client = Client::start_at(lab, clients_route(&lab.plan), Patience::Endless)?;
    client.wait_for_first_row()?;
    let (number, n) = client.look(|history| (history.client, history.acks[0].n));
    drop(client);
    for node in nodes {
        wait::until_true(&format!("the row on {node}"), ROW_LIMIT, || {
            Ok(lab.rows_of_client(node, number)?.contains_key(&n))
        })?;
    }
    Ok(())
}

fn clients_route(plan: &Plan) -> Vec<String> {
    let sites = [A, B].into_iter().filter(|site| plan.node(site.nodes[0]).is_ok());
    let addresses: Vec<_> = sites.map(|site| site.address.to_owned()).collect();
    if addresses.is_empty() { plan.client_hosts() } else { addresses }
}

/// Asks on a standby, which has to reach the primary through the network.
fn await_status(lab: &Lab, primary: Option<&str>, findings: &[&str]) -> Result<()> {
    let node = lab.a_standby()?;
    // A downgrade may end with a release that has no such command.
    if let Some(current) = &lab.upgrade {
        lab.nodes().iter().try_for_each(|node| crate::package::install(node, current))?;
    }
    let ignored: String = findings.iter().map(|id| format!(" --ignore {id}")).collect();
    wait::until_settled(&format!("a status without issues on {node}"), STATUS_LIMIT, || {
        let output = lab.type_in(&node, &format!("pgbaton --json status{ignored}"))?;
        let status: serde_json::Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        demand(output.code == 0, format!("exit code {}: {} {}", output.code, status["issues"], output.stderr))?;
        demand(
            status["primary"].as_str() == primary,
            format!("{} as the primary, not {primary:?}", status["primary"]),
        )?;
        Ok(Seen::Yes(()))
    })
}
