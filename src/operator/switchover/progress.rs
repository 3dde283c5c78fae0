//! From the constraint to the truth about its effect.
//!
//! The constraint is removed at success, at a setback and at an interrupt. If the command is killed, or stops waiting,
//! it ends with its lifetime.

use std::time::{Duration, Instant};

use super::plan::Plan;
use crate::cluster::parameter::has_pending_action;
use crate::cluster::{preference, promotion_history};
use crate::operator::change;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused_unchanged};
use crate::operator::pgbouncer::checkpoint;
use crate::operator::pgbouncer::hold::Hold;
use crate::policy::commands::switchover::{awaited_of_standbys, lack, setback};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::moves::{is_established, is_spent};
use crate::policy::site::readiness::reason_of_switchover;
use crate::policy::succession::prolonged;
use crate::survey::{findings, overview};
use crate::sys::{Deadline, Interrupts};
use crate::types::{Intent, NodeName, Role, span};

/// Each look runs two programs, which compete with the switchover: on two cores they lengthened the outage by a tenth.
/// So the first comes when a usual switchover is through, and they are rare until then.
const FIRST_LOOK: Duration = Duration::from_secs(2);
const WHILE_SWITCHING: Duration = Duration::from_secs(1);
const AFTERWARDS: Duration = Duration::from_millis(400);
/// After so long without a line, the command says what it waits for.
const QUIET: Duration = Duration::from_secs(5);

/// Makes the switchover. Returns how long the clients of PgBouncer were held.
pub(super) fn carry_out(
    context: &Context,
    plan: &Plan,
    reason: Option<&str>,
    wait: Duration,
) -> Result<Option<Duration>, Error> {
    if plan.pause.is_empty() {
        return ask_and_follow(context, plan, reason, wait);
    }
    checkpoint::request(context, &plan.from, wait)?;
    let context = change::settled(context)?;
    ask_and_follow(&context, &plan.renewed(&context)?, reason, wait)
}

fn ask_and_follow(
    context: &Context,
    plan: &Plan,
    reason: Option<&str>,
    wait: Duration,
) -> Result<Option<Duration>, Error> {
    let interrupts = Interrupts::hold().map_err(|e| refused_unchanged(format!("cannot catch signals: {e}")))?;
    context.invocation.refuse_if_interrupted()?;
    let hold = Hold::begin_for_move(context, &plan.pause)?;
    let (began, deadline) = (Instant::now(), Deadline::after(wait));
    let mut run =
        Run { context, plan, interrupts, deadline, told: Vec::new(), last: began, is_asking: true, has_primary: true };
    if let Err(error) = run.ask(reason) {
        return Err(Hold::give_up(hold, error));
    }
    let setback = run.await_promotion()?;
    setback.iter().for_each(|why| run.tell(why.clone()));
    run.withdraw()?;
    let primary = run.await_rest()?;
    let held = hold.map(Hold::release).transpose();
    if primary != plan.to {
        held.err().into_iter().for_each(|why| run.tell(why));
        run.leave_intent(None);
        let why = setback.unwrap_or_else(|| "Pacemaker moved it again without the constraint".to_owned());
        return Err(Exit::Attention.because(format!("taken back: {primary} is the primary, because {why}")));
    }
    let gap =
        run.await_standbys()?.map(|gap| format!("; clients had no primary for {}", span(gap))).unwrap_or_default();
    context.out.step(&format!("switched over to {primary} in {}{gap}", span(began.elapsed())));
    // A rolling restart must not go on after Ctrl-C.
    let outcome = held.and_then(|held| setback.map_or(Ok(held), Err));
    outcome.map_err(|why| Exit::Attention.because(format!("{primary} is the primary, although {why}")))
}

struct Run<'a> {
    context: &'a Context,
    plan: &'a Plan,
    interrupts: Interrupts,
    deadline: Deadline,
    /// The steps that were printed, and the time of the last.
    told: Vec<String>,
    last: Instant,
    /// Whether the constraint may exist.
    is_asking: bool,
    /// Whether the last look found a primary.
    has_primary: bool,
}

impl Run<'_> {
    fn ask(&mut self, reason: Option<&str>) -> Result<(), Error> {
        let Plan { to, until, preference, before, .. } = self.plan;
        preference::remove_left(before.definition.moves.iter().find(|it| is_spent(before, it)), self.limit())?;
        match preference.create(self.limit()) {
            Ok(true) => {}
            Ok(false) => {
                return Err(refused_unchanged("somebody else has just asked for a move; see pgbaton status"));
            }
            Err(error) => {
                self.withdraw()?;
                return Err(
                    Exit::CannotTell.because(format!("{error}; a switchover may have begun: see pgbaton status"))
                );
            }
        }
        let (who, why) = (self.context.who(), reason.map(reason_of_switchover));
        let leaving = before.records.record.as_ref().map(|record| record.history.last().timeline);
        self.leave_intent(leaving.map(|leaving| Intent { leaving, until: *until, who, why }).as_ref());
        self.tell(format!(
            "asked Pacemaker to move the primary to {to} (ends by itself at {} UTC)",
            until.time_of_day()
        ));
        Ok(())
    }

    /// Only the history depends on it.
    fn leave_intent(&self, intent: Option<&Intent>) {
        let _ = promotion_history::set_intent(&self.context.cluster, &self.plan.to, intent, self.limit());
    }

    /// Returns when the constraint has done its work, or with the reason to give it up. Once the demotion has begun, the
    /// quickest way to a primary is forward, so only a second interrupt is obeyed.
    fn await_promotion(&mut self) -> Result<Option<String>, Error> {
        let (Plan { from, to, before, .. }, mut interrupts) = (self.plan, 0);
        let (mut rest, mut awaited) = (FIRST_LOOK, format!("the promotion of {to}"));
        loop {
            if self.deadline.has_passed() {
                return Err(self.under_way(&awaited));
            }
            interrupts += usize::from(self.interrupts.comes_before(self.deadline.at_most(rest)));
            rest = WHILE_SWITCHING;
            let interrupted = (interrupts > 0).then(|| "the command was interrupted".to_owned());
            let Some((now, seen)) = self.look().filter(|_| interrupts < 2) else {
                if interrupts > 0 { return Ok(interrupted) } else { continue }
            };
            let mut setback = setback(before, &seen, to);
            if setback.is_some() && findings::reachability(&seen, self.limit()).has_no_route(from, to) {
                setback = Some(format!("{from} cannot connect to the port of {to} [unreachable]"));
            }
            let can_stop = interrupts > 0 && seen.leader().is_some_and(|it| it.name == *from && it.doing.is_none());
            if setback.is_some() || can_stop || (is_established(&seen, to) && is_at_rest(&now)) {
                return Ok(setback.or(interrupted));
            }
            // A cloud may take a minute to move an address.
            if let Some(id) = late_follower(&seen, to) {
                awaited = format!("{id} to follow {to}");
                if self.last.elapsed() > QUIET {
                    self.tell(format!("waiting for {awaited}"));
                }
            }
            if interrupts > 0 {
                self.tell("too late to stop; interrupt again to remove the constraint regardless".to_owned());
            }
        }
    }

    /// While a node is being lost, the cluster takes no changes for some seconds.
    fn withdraw(&mut self) -> Result<(), Error> {
        let remove = || self.plan.preference.remove(self.limit());
        let removed = remove().or_else(|_| remove()).or_else(|_| remove());
        removed.map_err(|error| Exit::CannotTell.because(format!("{error}{}", self.what_is_left())))?;
        self.is_asking = false;
        self.tell("constraint removed".to_owned());
        Ok(())
    }

    /// The primary, once two looks have found that Pacemaker leaves it alone. An action shows only after it has begun.
    fn await_rest(&mut self) -> Result<NodeName, Error> {
        let mut before = None;
        loop {
            let seen = self.look().filter(|(now, _)| is_at_rest(now)).map(|(_, seen)| seen);
            let primary = seen.as_ref().and_then(Overview::leader).filter(|it| it.doing.is_none() && !it.has_failed);
            match primary.map(|member| member.name.clone()) {
                Some(name) if before.as_ref() == Some(&name) => return Ok(name),
                now => before = now,
            }
            self.pause("Pacemaker to settle on a primary")?;
        }
    }

    /// Returns how long clients had no primary, if the promotion history has it.
    fn await_standbys(&mut self) -> Result<Option<Duration>, Error> {
        let Plan { from, to, .. } = self.plan;
        let mut awaited = "the cluster to answer".to_owned();
        loop {
            if let Ok((seen, now)) = self.context.again().and_then(|now| Ok((now.overview(self.limit())?, now))) {
                if let Some(lack) = lack(&self.plan.before, &seen, to) {
                    return Err(Exit::Attention.because(format!("{to} was promoted, but {lack}; see pgbaton status")));
                }
                if seen.status.member(from.as_str()).is_some_and(|old| seen.streams(old)) {
                    self.tell(format!("{from} streams from {to}"));
                }
                let hindered = self.hindered(&now, &seen)?;
                match awaited_of_standbys(&self.plan.before, &seen, to, &hindered) {
                    Some(what) => awaited = what,
                    None => return Ok(self.outage(&now)),
                }
                if self.last.elapsed() > QUIET {
                    self.tell(format!("waiting for {awaited}"));
                }
            }
            self.pause(&format!("{awaited}; {to} is the primary"))?;
        }
    }

    /// Tells of the standbys that will not follow by themselves. For the former primary that is the switchover's failure.
    fn hindered(&mut self, now: &Context, seen: &Overview) -> Result<Vec<NodeName>, Error> {
        let (Plan { from, to, before, .. }, findings) = (self.plan, now.findings(seen));
        let mut hindered = Vec::new();
        for member in before.status.members.iter().filter(|it| it.name != *to && it.role.is_some()) {
            let Some(why) = findings.hindrance(&member.name) else { continue };
            if member.name == *from {
                return Err(Exit::Attention.because(format!("{to} was promoted, but {why}; see pgbaton status")));
            }
            self.tell(format!("not waiting for {}: {why}", member.name));
            hindered.push(member.name.clone());
        }
        Ok(hindered)
    }

    /// The primary adds the wait for the address to the promotion history only with its next monitor.
    fn outage(&self, now: &Context) -> Option<Duration> {
        let entry = overview::gather_published(&now.snapshot, &now.definition.resource, self.limit()).promotion;
        let entry = entry.filter(|entry| entry.node == self.plan.to)?;
        let reachable = promotion_history::followers_started(&now.snapshot.cib, &now.definition, &entry.node);
        let handovers = promotion_history::announced_handover(&now.cluster, self.limit()).unwrap_or_default();
        reachable.and_then(|reachable| prolonged(&entry, &handovers, reachable)).or(entry.without)
    }

    fn look(&mut self) -> Option<(Context, Overview)> {
        let now = self.context.again().ok()?;
        let seen = now.glance().ok()?;
        self.has_primary = seen.leader().is_some();
        events(self.plan, &seen).into_iter().for_each(|event| self.tell(event));
        Some((now, seen))
    }

    fn tell(&mut self, step: String) {
        if !self.told.contains(&step) {
            self.context.out.step(&step);
            self.told.push(step);
            self.last = Instant::now();
        }
    }

    fn pause(&self, awaited: &str) -> Result<(), Error> {
        let gives_up = self.deadline.has_passed() || self.interrupts.comes_before(Deadline::after(AFTERWARDS));
        if gives_up { Err(self.under_way(awaited)) } else { Ok(()) }
    }

    fn under_way(&self, awaited: &str) -> Error {
        let (step, ago) = (self.told.last().map_or("", String::as_str), span(self.last.elapsed()));
        let (left, state) = (self.what_is_left(), if self.has_primary { "" } else { ", with NO PRIMARY" });
        Exit::UnderWay.because(format!("still under way{state}: waiting for {awaited}; {ago} ago: {step}{left}"))
    }

    fn what_is_left(&self) -> String {
        let end = format!("; the constraint ends at {} UTC", self.plan.until.time_of_day());
        format!("{}; see {} status", if self.is_asking { &end } else { "" }, self.context.program())
    }

    fn limit(&self) -> Deadline {
        self.context.deadline(5)
    }
}

/// Whether Pacemaker plans no change of roles, and nothing for what follows the primary.
pub(super) fn is_at_rest(now: &Context) -> bool {
    // The plan leaves out a start that has begun.
    if now.definition.followers.iter().any(|id| has_pending_action(&now.snapshot.cib, id)) {
        return false;
    }
    let Ok(mut plan) = now.plan_of(&now.snapshot.cib) else { return false };
    plan.retain(|step| now.definition.concerns(&step.resource) && !step.is_blocked);
    plan.iter().all(|step| step.resource == now.definition.resource && !step.ends_promoted && step.verb != "demote")
}

/// A resource that has yet to follow `to`, if that takes writes.
fn late_follower<'a>(seen: &'a Overview, to: &NodeName) -> Option<&'a String> {
    seen.leader().filter(|it| it.name == *to && it.doing.is_none())?;
    let places = seen.dependents();
    seen.definition.followers.iter().find(|id| !places.contains(&(id.as_str(), Some(to))))
}

/// What has happened so far, as far as one look shows it.
fn events(plan: &Plan, seen: &Overview) -> Vec<String> {
    let (from, mut events) = (&plan.from, Vec::new());
    let old = seen.status.member(from.as_str());
    if old.is_some_and(|it| it.doing.as_deref() == Some("demoting")) {
        events.push(format!("{from} is being demoted: it writes its shutdown checkpoint"));
    } else if old.is_some_and(|it| it.role == Some(Role::Standby)) {
        events.push(format!("{from} is demoted"));
    }
    let promoting = seen.status.members.iter().filter(|it| it.doing.as_deref() == Some("promoting"));
    events.extend(promoting.map(|member| format!("{} is being promoted", member.name)));
    let promoted = seen.leader().filter(|it| it.name != *from && it.doing.is_none() && !it.has_failed);
    events.extend(promoted.map(|member| format!("{} takes writes", member.name)));
    if let Some(record) = seen.records.record.as_ref().filter(|now| plan.before.records.record.as_ref() != Some(now)) {
        let last = record.history.last();
        events.push(format!("timeline {} of {} begins at {}", last.timeline, record.primary, last.begin));
    }
    let moved = seen.dependents().into_iter().filter(|it| !plan.before.dependents().contains(it));
    events.extend(moved.filter_map(|(id, node)| Some(format!("{id} on {}", node?))));
    events
}
