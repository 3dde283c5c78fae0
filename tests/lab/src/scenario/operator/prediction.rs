//! What `explain` predicts is what happens.
//!
//! The campaign's generator draws the faults. Those that can last are held, rather than ended after some seconds, and make
//! up the state. No client writes meanwhile, or the winner would depend on the instant.

use std::time::Duration;

use crate::campaign::dice::{Dice, Purpose};
use crate::campaign::draw::draw;
use crate::campaign::fault::{Fault, Kind};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::lab::CLONE;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;

const LIMIT: Duration = Duration::from_secs(90);
/// Two monitors of a standby, after which it would have stood for election again.
const STANDING: Duration = Duration::from_secs(25);
const LASTING: [Kind; 7] = [
    Kind::CutReplication,
    Kind::ReplayPaused,
    Kind::StandbyMode,
    Kind::InstanceStoppedByAdmin,
    Kind::KillCheckpointer,
    Kind::ParametersChanged,
    Kind::Switchover,
];

/// Ten states of a seed.
pub(crate) fn ten_losses<const SEED: u64>(lab: &Lab) -> Verdict {
    lab.keep_much_wal()?;
    let mut faults = draw(SEED, 3).flatten().filter(|fault| LASTING.contains(&fault.kind));
    let mut dice = Dice::with(SEED, Purpose::Slips);
    for _ in 0..10 {
        let mut drawn: Vec<_> = faults.by_ref().take(2 + dice.index(3)).collect();
        // These two need the whole cluster.
        drawn.sort_by_key(|fault| !matches!(fault.kind, Kind::Switchover | Kind::ParametersChanged));
        let mut state = drawn.iter().map(|fault| hold(lab, fault)).collect::<Result<Vec<_>>>()?;
        let (primary, any) = (lab.primary()?, lab.nodes().swap_remove(dice.index(3)));
        if any != primary && dice.below(2) == 0 {
            lab.change(&["crm_resource", "-r", CLONE, "--ban", "--promoted", "--node", &any])?;
            state.push(format!("ForgottenBan {any}"));
        }
        let lost = if dice.below(4) == 0 { any } else { primary };
        settle(lab)?;
        let outcome = compare(lab, &lost).or_else(|error| unexpected(format!("{state:?}: {error}")))?;
        println!("        {}; {lost} lost: {outcome}", state.join(", "));
        release(lab, &lost)?;
    }
    Ok(())
}

/// That standby streams and is on record, but casts no vote.
pub(crate) fn with_a_standby_in_maintenance(lab: &Lab) -> Verdict {
    let [primary, here, unwatched] = lab.cast()?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.change(&["pcs", "node", "maintenance", &unwatched])?;
    // Only the next transition asks for the missing vote, even after the end of the maintenance.
    lab.expect_failure("promote", &here);
    let (status, outcome) = (lab.expect(&here, "pgbaton status --nagios", &[2]), compare(lab, &primary));
    lab.change(&["pcs", "node", "unmaintenance", &unwatched])?;
    assert_says(&(status? + &outcome?), &["no standby takes over", "NO PRIMARY"])?;
    lab.wait_for_another_primary(&primary).map(drop)
}

fn hold(lab: &Lab, fault: &Fault) -> Result<String> {
    let mut standbys = lab.standbys()?;
    standbys.sort();
    let Some(node) = standbys.iter().cycle().nth(usize::from(fault.choice % 2 == 1)) else { return Ok("-".to_owned()) };
    match fault.kind {
        Kind::CutReplication => lab.stop_receiving(node)?,
        Kind::ReplayPaused => drop(lab.sql(node, "select pg_wal_replay_pause()")?),
        Kind::StandbyMode => lab.change(&["crm_standby", "--node", node, "--update", "on"])?,
        Kind::InstanceStoppedByAdmin => lab.change(&["crm_resource", "-r", CLONE, "--ban", "--node", node])?,
        Kind::KillCheckpointer => lab.restart_server_processes(node)?,
        Kind::ParametersChanged => {
            lab.set_parameter("sync", if fault.choice.is_multiple_of(2) { "on" } else { "off" })?
        }
        _ => lab.switch_over_to(node).and_then(|()| lab.wait_for_full_strength())?,
    }
    lab.wait_until_idle()?;
    lab.insert_rows(&lab.primary()?, 100)?;
    Ok(format!("{:?} {node}", fault.kind))
}

/// A standby that joined or left the record between prediction and loss would make it the loss of another state.
fn settle(lab: &Lab) -> Verdict {
    for standby in lab.standbys()? {
        if !lab.has_stopped_receiving(&standby)? {
            lab.wait_until_on_any_record(&standby)?;
        }
    }
    lab.wait_until_no_stopped_node_is_on_record()
}

fn compare(lab: &Lab, lost: &str) -> Result<String> {
    let here = lab.nodes().into_iter().find(|node| node != lost).unwrap_or_default();
    lab.wait_until_idle()?;
    lab.stays_off_after_fencing(lost)?;
    let told = lab.json(&here, &format!("explain --if-lost {lost}"))?;
    lab.power_off(lost)?;
    lab.wait_until("the fencing", LIMIT, |state| state.online.len() == 2 && state.unclean.is_empty())?;
    let Some(election) = told["election"].as_str() else { return unexpected(format!("{told:#}")) };
    match told["primary"].as_str() {
        None => lab.watch_nobody_takes_writes(&format!("{told:#}"), STANDING)?,
        Some(predicted) => match lab.wait_for_another_primary(lost) {
            Ok(primary) if primary == predicted => {}
            other => return unexpected(format!("the primary is {other:?}, but predicted was: {told:#}")),
        },
    }
    Ok(election.to_owned())
}

fn release(lab: &Lab, lost: &str) -> Verdict {
    lab.boots_after_fencing(lost)?;
    lab.power_on(lost)?;
    lab.wait_until("its return", LIMIT, |state| state.online.len() == 3)?;
    for node in lab.nodes() {
        // Neither works on a server that is down, which reads its files anyway when it starts.
        let _ = (lab.receive_again(&node), lab.sql(&node, "select pg_wal_replay_resume()"));
        lab.standby_mode(&node, false)?;
    }
    lab.clear_moves()?;
    lab.wait_for_full_strength()
}
