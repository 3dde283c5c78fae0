//! One round of each outage, as the writing client sees it.

use std::thread;
use std::time::{Duration, SystemTime};

use super::client::{Client, Span};
use super::contender::Contender;
use super::logs;
use super::phases::{Phase, Phases, begin_of};
use super::series::Outcome;
use super::stage::{Stage, best_standby, wait_until_idle};
use crate::cluster::state::{RESOURCE, State};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::wait::{self, Seen};

const SHUTDOWN_LIMIT: Duration = Duration::from_secs(60);
const RECOVERY_LIMIT: Duration = Duration::from_secs(120);
/// How long pgbench runs before a switchover.
const LOAD_TIME: Duration = Duration::from_secs(5);

/// What asks Pacemaker for a switchover.
#[derive(Debug, Clone, Copy)]
enum Mover {
    CrmResource,
    Pgbaton,
}

pub(super) fn switchover(stage: &mut Stage) -> Result<Outcome> {
    let lab = stage.rested_lab()?;
    move_primary(&lab, stage.contender, &best_standby(&lab)?, Mover::CrmResource, stage.client(&lab)?)
}

pub(super) fn switchover_by_command(stage: &mut Stage) -> Result<Outcome> {
    let lab = stage.rested_lab()?;
    move_primary(&lab, stage.contender, &best_standby(&lab)?, Mover::Pgbaton, stage.client(&lab)?)
}

/// The parameter `pgbouncer` is set for this round alone, since it adds to the work of the agent.
pub(super) fn switchover_behind_pgbouncer(stage: &mut Stage) -> Result<Outcome> {
    let lab = stage.lab()?;
    let [pgbouncer] = lab.pgbouncers(&lab.a_standby()?, [""])?;
    stage.rest();
    let outcome = move_primary(
        &lab,
        stage.contender,
        &best_standby(&lab)?,
        Mover::Pgbaton,
        Client::writing_through(pgbouncer.address())?,
    )?;
    lab.write_parameters(&[("pgbouncer", "")]).map(|()| outcome)
}

pub(super) fn switchover_under_pgbench(stage: &mut Stage, scale: u32) -> Result<Outcome> {
    let lab = stage.filled_lab(scale)?;
    let load = lab.pgbench_at(&lab.a_standby()?, None)?;
    thread::sleep(LOAD_TIME);
    let outcome = move_primary(&lab, stage.contender, &best_standby(&lab)?, Mover::CrmResource, stage.client(&lab)?)?;
    load.stop().map(|()| outcome)
}

pub(super) fn switchover_to(stage: &Stage, lab: &Lab, target: &str) -> Result<Outcome> {
    move_primary(lab, stage.contender, target, Mover::CrmResource, stage.client(lab)?)
}

fn move_primary(lab: &Lab, contender: Contender, target: &str, mover: Mover, client: Client) -> Result<Outcome> {
    let asked = SystemTime::now();
    match mover {
        Mover::CrmResource => lab.ask_for_switchover_to(target)?,
        Mover::Pgbaton => {
            lab.expect(&lab.nodes()[0], &format!("pgbaton switchover --yes --to {target} >&2"), &[0])?;
        }
    }

    let handover = client.wait_for_handover()?;
    if !handover.node.starts_with(&format!("{target} ")) {
        return unexpected(refusal(lab, target, &handover.node));
    }
    // The shell agent's old primary stays down until its lock file is removed.
    let all_follow = !matches!(contender, Contender::Floor | Contender::Shell);
    let streaming = all_follow.then(|| logs::wait_until_all_stream(lab, target, &handover)).transpose()?;
    let longest_gap = client.outage_ms()?;
    let is_held = client.is_behind_pgbouncer();
    if is_held {
        client.assert_no_error()?;
    }
    let missing = missing_rows(lab, contender, client)?;
    if all_follow {
        // Until the new primary's first monitor the old one may have the higher score.
        wait_until_idle(target)?;
    }
    lab.clear_moves()?;

    let actions = logs::actions(lab, asked)?;
    let since = |phase| begin_of(phase, &actions).map(|begin| Span { begin, end: handover.gap.end });
    // The floor's old server takes writes until it loses the address, which no demoted primary could.
    let whole = if contender == Contender::Floor { since(Phase::Demote)?.ms()? } else { longest_gap };
    // A pause begins before Pacemaker is asked.
    let profiled = if is_held { handover.gap } else { since(Phase::PreDemote)? };
    let phases = Some(Phases::of(profiled, &actions)?);
    Ok(Outcome { whole, part: None, streaming, phases, span: Some(handover.gap), missing })
}

/// `phase` says how far within the monitor's interval the crash happens: a fixed one would measure only itself.
pub(super) fn crash(stage: &mut Stage, phase: f64) -> Result<Outcome> {
    let lab = stage.lab()?;
    let primary = lab.primary()?;
    let client = stage.client(&lab)?;
    lab.wait_for_action(&primary, "monitor")?;
    thread::sleep(Duration::from_secs_f64(f64::from(stage.contender.promoted_interval()) * phase));

    lab.signal_server(&primary, "KILL")?;

    client.outlast_outage()?;
    let (whole, missing) = (client.outage_ms()?, missing_rows(&lab, stage.contender, client)?);
    if !stage.contender.takes_crashed_primary_back() {
        stage.spoil();
    }
    Ok(Outcome { whole, missing, ..Outcome::default() })
}

pub(super) fn node_loss(stage: &mut Stage) -> Result<Outcome> {
    let lab = stage.lab()?;
    lose_primary(stage, &lab)
}

pub(super) fn lose_primary(stage: &mut Stage, lab: &Lab) -> Result<Outcome> {
    let primary = lab.primary()?;
    // A node that boots beside the failover would be measured along.
    lab.stays_off_after_fencing(&primary)?;
    let client = stage.client(lab)?;

    let off = SystemTime::now();
    lab.power_off(&primary)?;

    let end = client.wait_for_handover()?.gap.end;
    let (whole, missing) = (client.outage_ms()?, missing_rows(lab, stage.contender, client)?);
    if lab.plan.sbd {
        // Pacemaker only waits, so the power switch has no request to count from.
        return Ok(Outcome { whole, missing, ..Outcome::default() });
    }
    let after_fencing = Span { begin: logs::fencing(&primary, off)?, end };
    let part = Some(after_fencing.ms()?);
    let phases = Some(Phases::of(after_fencing, &logs::actions(lab, off)?)?);
    if !stage.contender.takes_lost_node_back() {
        stage.spoil();
    }
    Ok(Outcome { whole, part, streaming: None, phases, span: Some(after_fencing), missing })
}

/// The whole cluster is shut down in order, and all nodes get power at the same moment.
pub(super) fn cold_start(stage: &mut Stage) -> Result<Outcome> {
    let lab = stage.lab()?;
    drop(stage.client(&lab)?);
    shut_down(&lab)?;
    stage.clear_up_after_shutdown(&lab)?;
    lab.nodes().iter().try_for_each(|node| lab.power_off(node))?;

    let on = SystemTime::now();
    power_on_all(&lab)?;
    let client = Client::start(lab.plan.client_hosts())?;
    let formed = wait_until_formed(&lab)?;

    let end = client.wait_for_first_row()?;
    let (whole, part) = (Span { begin: on, end }.ms()?, Span { begin: formed, end }.ms().ok());
    Ok(Outcome { whole, part, missing: missing_rows(&lab, stage.contender, client)?, ..Outcome::default() })
}

/// As `pcs cluster stop --all` does it: Pacemaker on all nodes, and corosync only when that has ended everywhere.
fn shut_down(lab: &Lab) -> Result<()> {
    for node in lab.nodes() {
        lab.run(&node, &["pkill", "-TERM", "-x", "pacemakerd"])?;
    }
    wait::until("end of Pacemaker on all nodes", SHUTDOWN_LIMIT, || {
        let running = lab.nodes().into_iter().find(|node| lab.runs_services(node).unwrap_or(true));
        Ok(match running {
            None => Seen::Yes(()),
            Some(node) => Seen::NotYet(format!("{node} still runs it")),
        })
    })?;
    lab.nodes().iter().try_for_each(|node| lab.run(node, &["pkill", "-TERM", "-x", "corosync"]).map(drop))
}

fn power_on_all(lab: &Lab) -> Result<()> {
    let nodes = lab.nodes();
    thread::scope(|scope| {
        let starts: Vec<_> = nodes.iter().map(|node| scope.spawn(|| lab.power_on(node))).collect();
        starts.into_iter().try_for_each(|start| start.join().unwrap_or_else(|_| unexpected("a start has panicked")))
    })
}

/// The moment when all nodes are online: from here on Pacemaker starts resources.
fn wait_until_formed(lab: &Lab) -> Result<SystemTime> {
    let nodes = lab.nodes();
    wait::until("all nodes online", RECOVERY_LIMIT, || {
        let state = State::seen_by(&nodes[0])?;
        Ok(match state.online.len() == nodes.len() && state.quorum {
            true => Seen::Yes(SystemTime::now()),
            false => Seen::NotYet(format!("online {:?}", state.online)),
        })
    })
}

fn missing_rows(lab: &Lab, contender: Contender, client: Client) -> Result<Option<usize>> {
    if contender == Contender::Floor {
        return Ok(None);
    }
    let report = client.stop(lab, &lab.wait_for_primary()?)?;
    if contender.is_pgbaton() && lab.parameter(RESOURCE, "sync") == "on" {
        report.assert_nothing_lost()?;
    }
    Ok(Some(report.missing.len()))
}

fn refusal(lab: &Lab, target: &str, primary: &str) -> String {
    let failures = lab.state().map(|state| state.failures.join("; ")).unwrap_or_default();
    format!("asked for {target}, the primary is {primary}; failures: {failures}")
}
