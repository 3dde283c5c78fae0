//! The time after the faults, in which the cluster comes back by itself, or with the hand that its agent demands.

use std::thread;
use std::time::Duration;

use super::Clock;
use super::clients::Clients;
use super::hand::Hand;
use super::load::Load;
use super::record::Micros;
use crate::harness::{Lab, full_strength};

/// How long the cluster may take to be at full strength without a hand.
const LIMIT: Duration = Duration::from_secs(120);
/// How long of that the load goes on: a standby that restores from an archive may be no faster than that.
const LOADED: Duration = Duration::from_secs(45);
/// How long it may take where a person has to do something, who takes time as well.
const LIMIT_WITH_A_HAND: Duration = Duration::from_secs(300);
/// Under the agent's `sync`, how long a standby that was lost again and again has to stream before it is back in the record.
const PROBATION: Duration = Duration::from_secs(60);
/// How long full strength has to last: what was just broken is not always noticed at once.
const HOLD: Duration = Duration::from_secs(3);
/// Rows of each client from full strength on.
const ROWS: usize = 50;
/// Between two looks: they cost processor time that the cluster needs.
const LOOK_PAUSE: Duration = Duration::from_millis(400);

/// How it went.
#[derive(Debug, Default)]
pub(super) struct Healing {
    /// From the end of the last fault to full strength.
    pub(super) healed_after: Option<Micros>,
    pub(super) missing: Option<String>,
    pub(super) manual_steps: Vec<String>,
    /// Failed actions that a hand made the cluster forget.
    pub(super) failures: Vec<String>,
}

/// Waits until the cluster is at full strength and stays there for a moment, in which the clients have to be served: what
/// Pacemaker shows is not all. `last_end` is that of the faults, and `delay` what each move of the address takes.
pub(super) fn wait(
    lab: &Lab,
    clock: Clock,
    (last_end, delay): (Micros, Duration),
    clients: &Clients,
    load: &Load,
) -> Healing {
    let mut hand = Hand::new(lab, load);
    let mut whole_since = None;
    let probation = if lab.plan.profile.has_sync() { PROBATION } else { Duration::ZERO };
    loop {
        let now = clock.now();
        let shortfall = full_strength::missing(lab).unwrap_or_else(|error| Some(error.to_string()));
        whole_since = shortfall.is_none().then(|| whole_since.unwrap_or_else(|| (now, clients.served())));
        if let Some((since, served)) = whole_since.as_ref().filter(|(since, _)| clock.now() - since >= micros(HOLD)) {
            load.end();
            match clients.wait_for_rows_since(served, ROWS).and_then(|()| clients.wait_for_rows(1)) {
                Ok(()) => return hand.healing(Some(since.saturating_sub(last_end)), None),
                // After a cut both ends hold a stream for alive until TCP tries again.
                Err(_) if full_strength::missing(lab).is_ok_and(|missing| missing.is_some()) => whole_since = None,
                Err(error) => return hand.healing(None, Some(format!("Pacemaker shows full strength, but: {error}"))),
            }
        }
        if let Some(missing) = shortfall {
            let limit = if hand.is_at_work() { LIMIT_WITH_A_HAND } else { LIMIT };
            if now.saturating_sub(last_end) > micros(limit + probation + 3 * delay) {
                return hand.healing(None, Some(missing));
            }
            if now.saturating_sub(last_end) > micros(LOADED) {
                load.end();
            }
            end_standby_mode(lab);
            hand.help();
        }
        thread::sleep(LOOK_PAUSE);
    }
}

/// The end of the fault may have been told to a partition whose configuration was given up for another one's.
fn end_standby_mode(lab: &Lab) {
    for node in lab.state().unwrap_or_default().standby_mode {
        if let Err(error) = lab.standby_mode(&node, false) {
            println!("    {node} is still in standby mode: {error}");
        }
    }
}

fn micros(time: Duration) -> Micros {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
