//! One round: clients and watchers begin, faults are made, the cluster heals, and everything is looked at.

use std::thread;

use super::aftermath::{self, Before};
use super::clients::Clients;
use super::commands::draw::Administrator;
use super::fault::{Fault, Kind};
use super::healing;
use super::load::Load;
use super::neighbour::Neighbour;
use super::record::{Hang, Micros, Round, Strike};
use super::restore::Backlog;
use super::views::Views;
use super::watch::Watch;
use super::{Clock, commands, promotions, strike};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::applications::Applications;
use crate::harness::conditions::Condition;
use crate::plan::PGBATON;

/// Rows of each client before the first fault.
const ROWS: usize = 50;

/// What is drawn for a round.
#[derive(Debug, Clone, Default)]
pub(super) struct Script {
    pub(super) faults: Vec<Fault>,
    pub(super) administrators: Vec<Administrator>,
    pub(super) load_mb: u64,
    pub(super) condition: Option<(Condition, String)>,
}

/// A round, and what it leaves to be put back.
#[derive(Debug)]
pub(super) struct Played {
    pub(super) round: Round,
    /// The node whose WAL was put on a small volume.
    pub(super) small_volume: Option<String>,
}

/// An error says that the round could not be played; nothing follows from it about the agent.
pub(super) fn play(lab: &Lab, clock: Clock, number: usize, script: &Script, pgbouncer: Option<&str>) -> Result<Played> {
    let (faults, condition) = (&script.faults, script.condition.clone());
    let small_volume = strike::prepare(lab, faults)?;
    let imposed = condition.as_ref().map(|(condition, node)| lab.impose(*condition, node)).transpose()?;
    let delay = condition.as_ref().map(|(condition, _)| condition.delay_of_address()).unwrap_or_default();
    let before = Before::note(lab)?;
    let waiting = (lab.plan.has_address() && lab.plan.agent == PGBATON).then(|| lab.waiting_client()).transpose()?;
    waiting.iter().for_each(Applications::let_connections_age);
    let began = clock.now();
    let clients = Clients::start(lab, clock, pgbouncer);
    let neighbour = Neighbour::start(lab, clock);
    let mut watch = Watch::start(lab, clock);
    clients.wait_for_rows(ROWS)?;
    watch.demand_sights("before the faults");
    let views = Views::start(lab, clock, clients.progress.clone());
    let load = Load::start(lab, script.load_mb);
    // A small volume for WAL is filled by its fault, and by nothing else.
    let _backlog = small_volume.is_none().then(|| Backlog::make(lab)).transpose()?;
    let (session, strikes) =
        commands::play(lab, clock, (&script.administrators, delay), || strike_all(lab, clock, faults))?;
    let ends = strikes.iter().map(|strike| strike.ended).chain(session.typed.iter().map(|typed| typed.ended));
    let mut healing = healing::wait(lab, clock, (ends.max().unwrap_or_default(), delay), &clients, &load);
    healing.failures.extend(session.failures.clone());
    let numbers = clients.numbers.clone();
    let (writes, reads) = clients.stop()?;
    if healing.healed_after.is_some() {
        watch.demand_sights("at full strength");
    }
    let (sights, unwatched) = watch.stop();
    let views = views.map(Views::stop).unwrap_or_default();
    let load_mb = load.stop();
    let ended = clock.now();
    if faults.iter().any(|fault| fault.kind == Kind::ClockSet) {
        cancel_sleep_on_the_primary(lab);
    }
    let hang = waiting.filter(|_| healing.healed_after.is_some()).and_then(|client| hang_of(&client));
    drop(imposed);
    refuse_lost_volume(lab, &before, small_volume.as_deref())?;
    let promotions = promotions::promotions(lab, before.timeline, ended, (&writes, &reads, &sights));
    let aftermath = aftermath::look(lab, &before, &numbers, neighbour, healing);
    let round = Round {
        number,
        began,
        ended,
        strikes,
        writes,
        reads,
        sights,
        unwatched,
        hang,
        views,
        promotions,
        load_mb,
        condition,
        session,
        aftermath,
    };
    Ok(Played { round, small_volume })
}

/// `pg_sleep` waits for a date, which lies years ahead once the clock is set back. A client that waits for a lost server
/// is not reached by this.
fn cancel_sleep_on_the_primary(lab: &Lab) {
    let cancel =
        "select pg_cancel_backend(pid) from pg_stat_activity where usename = 'client' and wait_event = 'PgSleep'";
    // A cluster without a primary is a finding of its own.
    let _ = lab.primary().and_then(|primary| lab.sql(&primary, cancel));
}

fn hang_of(client: &Applications) -> Option<Hang> {
    if client.hanging().is_empty() {
        return None;
    }
    Some(if client.errors().is_empty() { Hang::OnFirstConnection } else { Hang::AfterReconnecting })
}

fn strike_all(lab: &Lab, clock: Clock, faults: &[Fault]) -> Result<Vec<Strike>> {
    thread::scope(|scope| {
        let strike = |fault| scope.spawn(move || strike::strike(lab, clock, fault, faults));
        let strikes: Vec<_> = faults.iter().map(strike).collect();
        let made = strikes.into_iter().map(|strike| strike.join().or_else(|_| unexpected("a fault has panicked")));
        made.collect::<Vec<_>>().into_iter().collect()
    })
}

/// The small volume goes with its node's power, and takes WAL along that was safe: no real volume does.
fn refuse_lost_volume(lab: &Lab, before: &Before, node: Option<&str>) -> Result<()> {
    match node.filter(|node| before.power_lost(lab).iter().any(|lost| lost == node)) {
        Some(node) => unexpected(format!("{node} lost its power, and with that the small volume that had its WAL")),
        None => Ok(()),
    }
}

impl Round {
    /// How many of its faults were really made.
    pub(super) fn made(&self) -> usize {
        self.strikes.iter().filter(|strike| strike.failed.is_none()).count()
    }

    /// One line for whoever watches; the outage in milliseconds.
    pub(super) fn told(&self, outage: Option<u64>) -> String {
        let typed = self.session.typed.iter().map(|typed| {
            let (line, code) = (typed.command.line(), typed.code.unwrap_or(-1));
            let words = line.split(' ').skip(1).take_while(|word| !["--wait", "--grace", "add"].contains(word));
            format!("{} ({}, {code})", words.collect::<Vec<_>>().join(" "), typed.node)
        });
        let strikes: Vec<_> = typed.chain(self.strikes.iter().map(told)).collect();
        let healed = match self.aftermath.healed_after {
            Some(after) => format!("healed after {:.1} s", seconds(after)),
            None => "not healed".to_owned(),
        };
        let steps = match self.aftermath.manual_steps.len() {
            0 => String::new(),
            count => format!(", {count} steps by hand"),
        };
        let outage = outage.map_or("not known".to_owned(), |outage| format!("{outage} ms"));
        let load = if self.load_mb > 0 { format!(" under {} MB of WAL", self.load_mb) } else { String::new() };
        let condition =
            self.condition.as_ref().map(|(it, node)| format!(" with {} ({node})", name(it))).unwrap_or_default();
        format!("{}{load}{condition}: outage {outage}, {healed}{steps}", strikes.join(" + "))
    }
}

fn told(strike: &Strike) -> String {
    let kind = name(strike.kind);
    let nodes = strike.nodes.join(",");
    match &strike.failed {
        Some(reason) => format!("{kind} ({nodes}) not made: {reason}"),
        None if strike.fault.lasts_ms > 0 => format!("{kind} ({nodes}, {:.1} s)", seconds(strike.ended - strike.began)),
        None => format!("{kind} ({nodes})"),
    }
}

/// As it is in the record.
fn name(kind: impl serde::Serialize) -> String {
    serde_json::to_string(&kind).unwrap_or_default().trim_matches('"').to_owned()
}

fn seconds(time: Micros) -> f64 {
    std::time::Duration::from_micros(time).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::fault::Kind;

    #[test]
    fn kinds_are_told_as_they_are_written() {
        assert_eq!(name(Kind::KillPostmaster), "kill-postmaster");
    }
}
