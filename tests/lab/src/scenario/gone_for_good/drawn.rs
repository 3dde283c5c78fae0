//! One round of `make campaign-lasting`: a fault that stays, drawn by `LAB_SEED` and `LAB_ROUND`.

use super::administrator::lead_out;
use super::lose_bmcs;
use crate::campaign::dice::{Dice, Purpose};
use crate::error::{Error, Result};
use crate::harness::Lab;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// Its BMC still answers, so it can be fenced.
    Machine,
    MachineAndBmc,
    /// All nodes lose power, and this one does not return. Nor does its BMC.
    MachineAfterPowerLoss,
    /// Every other machine is gone, the quorum device's too.
    AllButOneMachine,
    DataDirectory,
    WalDirectory,
    MachineDuringPause,
    /// The command is killed once Pacemaker has been asked.
    MachineDuringSwitchover,
}

const FAULTS: [Fault; 8] = [
    Fault::Machine,
    Fault::MachineAndBmc,
    Fault::MachineAfterPowerLoss,
    Fault::AllButOneMachine,
    Fault::DataDirectory,
    Fault::WalDirectory,
    Fault::MachineDuringPause,
    Fault::MachineDuringSwitchover,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Round {
    fault: Fault,
    hits_primary: bool,
    sync: &'static str,
}

/// No fault hits the same role twice before each has hit both.
fn draw(seed: u64, number: usize) -> Round {
    let mut dice = Dice::with(seed, Purpose::Faults);
    let mut rounds = Vec::new();
    while rounds.len() <= number {
        let mut deck: Vec<_> = FAULTS.iter().flat_map(|&fault| [(fault, true), (fault, false)]).collect();
        dice.shuffle(&mut deck);
        for (fault, hits_primary) in deck {
            rounds.push(Round { fault, hits_primary, sync: ["off", "on", "on", "strict"][dice.index(4)] });
        }
    }
    rounds[number]
}

pub(in crate::scenario) fn number_in<T: std::str::FromStr + Default>(variable: &str) -> Result<T> {
    let Ok(text) = std::env::var(variable) else { return Ok(T::default()) };
    text.parse().map_err(|_| Error::Unexpected(format!("{variable}={text} is no number")))
}

pub(in crate::scenario) fn round(lab: &Lab) -> Verdict {
    let round = draw(number_in("LAB_SEED")?, number_in("LAB_ROUND")?);
    lab.remark(format!("{round:?}"));
    play(lab, round).map_err(|error| Error::Unexpected(format!("{round:?}: {error}")))
}

fn play(lab: &Lab, round: Round) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let (victim, survivor) = if round.hits_primary { (&primary, &standby) } else { (&standby, &primary) };
    if round.sync != "off" {
        lab.use_sync(Rule::Any(1), &[("sync", round.sync)])?;
    }
    if lab.plan.systemd && round.fault == Fault::AllButOneMachine {
        start_pcsd(lab, survivor)?;
    }
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;
    lab.declare_wreck("its fault stays");
    // The round is judged by where the advice leads, whichever of the instances' actions fail on the way.
    for action in ["monitor", "start", "promote", "demote", "stop"] {
        (0..10).for_each(|_| lab.expect_failures_of("pgsql", action));
    }
    lab.flush_disks();

    let gone = strike(lab, round.fault, victim, survivor)?;
    let typed = lead_out(lab, survivor, &gone.iter().map(String::as_str).collect::<Vec<_>>())?;

    let report = client.stop()?;
    let was_announced = typed.iter().any(|command| command.contains("accept-loss"));
    let may_have_lost_the_only_copy =
        round.sync == "off" && (round.hits_primary || round.fault == Fault::MachineDuringSwitchover);
    if was_announced || may_have_lost_the_only_copy { Ok(()) } else { report.assert_nothing_lost() }
}

/// `pgbaton node remove` needs it, as any cluster has it that `pgbaton create` has made.
fn start_pcsd(lab: &Lab, here: &str) -> Verdict {
    const START: &str = "echo hacluster:secret | chpasswd && chage --expiredate -1 hacluster && systemctl start pcsd";
    lab.nodes().iter().try_for_each(|node| lab.expect(node, START, &[0]).map(drop))?;
    let log_in = format!("pcs host auth {} -u hacluster -p secret >&2", lab.nodes().join(" "));
    lab.expect(here, &log_in, &[0]).map(drop)
}

/// Returns the machines that are gone.
fn strike(lab: &Lab, fault: Fault, victim: &str, survivor: &str) -> Result<Vec<String>> {
    let others: Vec<_> = lab.nodes().into_iter().filter(|node| node != survivor).collect();
    let mut gone = if fault == Fault::AllButOneMachine { others } else { vec![victim.to_owned()] };
    for node in &gone {
        lab.stays_off_after_fencing(node)?;
        lab.expect_fencing(node);
    }
    let data = lab.plan.pgdata().display().to_string();
    match fault {
        Fault::DataDirectory | Fault::WalDirectory => {
            let directory = if fault == Fault::WalDirectory { format!("{data}/pg_wal") } else { data };
            // The server may create a file meanwhile, and it notices the loss only when it opens the next.
            lab.type_in(victim, &format!("until rm -rf {directory}; do :; done"))?;
            lab.boots_after_fencing(victim)?;
            lab.type_in(victim, "pkill -KILL -x postgres")?;
            return Ok(Vec::new());
        }
        Fault::Machine => {}
        Fault::MachineAndBmc | Fault::MachineAfterPowerLoss => lose_bmcs(lab, &[victim])?,
        Fault::AllButOneMachine => {
            lose_bmcs(lab, &gone.iter().map(String::as_str).collect::<Vec<_>>())?;
            gone.extend(lab.plan.node("witness").ok().map(|_| "witness".to_owned()));
        }
        Fault::MachineDuringPause => drop(lab.expect(survivor, "pgbaton pause --yes", &[0])?),
        Fault::MachineDuringSwitchover => {
            let has_asked = "cibadmin --query --scope constraints | grep -q 'id=\"cli-'";
            let killed = format!(
                "pgbaton switchover --yes >/dev/null & until {has_asked} || ! kill -0 $!; do :; done; kill -KILL $!"
            );
            lab.expect(survivor, &killed, &[0])?;
        }
    }
    gone.iter().try_for_each(|machine| lab.power_off(machine))?;
    if fault == Fault::MachineAfterPowerLoss {
        let rebooted: Vec<_> = lab.nodes().into_iter().filter(|node| node != victim).collect();
        rebooted.iter().try_for_each(|node| lab.power_off(node))?;
        rebooted.iter().try_for_each(|node| lab.power_on(node))?;
    }
    // Advice for the quorum device names its host as Corosync has it.
    if gone.iter().any(|machine| machine == "witness") {
        gone.push(lab.plan.node("witness")?.address.clone());
    }
    Ok(gone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sixteen_rounds_have_each_fault_for_both_roles() {
        let drawn: Vec<_> = (0..16).map(|number| draw(7, number)).map(|it| (it.fault, it.hits_primary)).collect();
        assert!(FAULTS.iter().all(|&fault| drawn.contains(&(fault, true)) && drawn.contains(&(fault, false))));
    }
}
