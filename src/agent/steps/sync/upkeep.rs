//! The primary keeps its setting and the record in step with its standbys.
//!
//! At rest that is one query, judged by the configuration as the notes have it. No step is taken on the notes' word:
//! the configuration is read again before each.

use std::time::Duration;

use super::mode;
use super::notes::SyncNotes;
use super::orders::{self, with_advice};
use super::zones;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notes;
use crate::agent::steps::follow::{Problem, problem};
use crate::instance::Session;
use crate::instance::files::data_directory;
use crate::instance::server::sync;
use crate::policy::condition::Condition;
use crate::policy::instance_state::{Activity, Remark};
use crate::policy::sync::checks::{PRIVILEGES, complaint_of_instance};
use crate::policy::sync::guards::covers;
use crate::policy::sync::memory::Memory;
use crate::policy::sync::next::Step;
use crate::policy::sync::plan::{Occasion, Plan, SyncFacts, plan};
use crate::policy::sync::sending::{Look, has_lasted};
use crate::policy::sync::standbys::{IdentityAnswer, Out};
use crate::policy::sync::target::{Known, Wish};
use crate::policy::sync::words::{Outcome, absentee};
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::sys::repeats::NEWS;
use crate::sys::{Deadline, Pace, concurrently, ms_since_boot};
use crate::types::{Lsn, NodeName, Nodes, Recorded, Role, SenderState, StandbyNames, SyncRecord, SystemId};

/// The part of an action's time that the steps may take; while commits wait, each of them.
const TIME: Duration = Duration::from_secs(4);

/// More steps than any change needs.
const STEPS: usize = 8;

/// How often the server's other settings are checked.
const BETWEEN_CHECKS: Duration = Duration::from_secs(60);

/// One run of the upkeep.
struct Run {
    own: NodeName,
    wish: Wish,
    occasion: Occasion,
    deadline: Deadline,
    memory: Memory,
    look: Look,
    confirmed: Option<(StandbyNames, Nodes)>,
}

impl Run {
    /// On a slow node the looks and checks may use up [`TIME`]. What releases commits must not be left with the rest.
    fn renew_deadline(&mut self, cx: &Context) -> Deadline {
        if !self.look.waiters.is_empty() {
            self.deadline = cx.deadline().at_most(TIME);
        }
        self.deadline
    }

    fn plan(&mut self, known: &Known, running: Option<&Nodes>) -> Plan {
        let (now, named) = (ms_since_boot(), self.look.setting().unwrap_or(StandbyNames::NONE).names);
        self.look.awaits_replay = self.memory.warning.commit.1 == "remote_apply";
        // A remote node is not among the known ones. It stays in view until Pacemaker is asked again, or a standby that
        // streams only after a rewind would never be named.
        let last_running = running.cloned().unwrap_or_else(|| self.memory.tracks.keys().cloned().collect());
        let others = known.nodes.iter().chain(&named).chain(&last_running);
        if let Some(cancelled) = self.memory.observe(&self.look, others.filter(|node| **node != self.own), now) {
            log::warn!(target: NEWS, "{cancelled}: visible, and on {} alone until a standby has them", self.own);
        }
        let Run { own, wish, occasion, memory, look, confirmed, .. } = &*self;
        let facts = SyncFacts {
            own,
            wish,
            occasion: *occasion,
            look,
            memory,
            known,
            running,
            confirmed: confirmed.as_ref(),
            now,
        };
        let verdict = plan(facts);
        log::debug!("verdict on synchronous commits: {verdict:?}, from {facts:?}");
        verdict
    }
}

/// The upkeep of a monitor. Returns the primary's condition, given the one without regard to synchronous commits.
pub fn on_monitor(cx: &Context, session: &Session, plain: Option<Condition>) -> Option<Condition> {
    mode::decide(cx, session);
    match maintain(cx, Some(session), Occasion::Monitor) {
        Ok(None) => plain,
        Ok(Some(outcome)) => {
            Some(with_zones(cx, &outcome, outcome.condition(plain, check_other_settings(cx, session))))
        }
        Err(problem) => Some(Condition::new(Role::Primary, Activity::SyncFails, Some(problem))),
    }
}

/// Degrades a primary whose commits depend on its own zone.
fn with_zones(cx: &Context, outcome: &Outcome, condition: Condition) -> Condition {
    let complaint = zone_complaint(cx, outcome);
    let mut state = condition.state.clone();
    if complaint.is_some()
        && !outcome.commits_wait()
        && outcome.sync_record.as_ref().is_some_and(|sync_record| sync_record.copies > 1)
    {
        state = state.with(Remark::OneZone);
    }
    Condition::new(condition.role, state, joined(complaint, condition.degraded))
}

fn zone_complaint(cx: &Context, outcome: &Outcome) -> Option<String> {
    zones::refresh(cx)?.complaint(&outcome.own, outcome.sync_record.as_ref())
}

fn joined(first: Option<String>, second: Option<String>) -> Option<String> {
    first.into_iter().chain(second).reduce(|first, second| format!("{first} | {second}"))
}

/// The upkeep of a primary that refuses the agent's login, if it is the cluster's. A replication connection may work.
/// Returns its condition if commits wait, which is then the likely reason why no connection is left.
pub fn on_monitor_without_login(cx: &Context) -> Option<Condition> {
    let outcome = is_the_clusters_primary(cx).then(|| maintain(cx, None, Occasion::Monitor))?.ok()??;
    outcome.commits_wait().then(|| outcome.condition(None, None))
}

/// The upkeep in a notification. Before a stop, commits stop waiting for the standbys concerned.
pub fn on_notification(cx: &Context, occasion: Occasion) {
    if !mode::is_on(cx) || !is_the_clusters_primary(cx) {
        return;
    }
    let leaving = if occasion == Occasion::BeforeStop { &cx.request.notification.stop[..] } else { &[] };
    if maintain_afresh(cx, occasion, leaving).is_some_and(|outcome| outcome.setting == Some(StandbyNames::NONE))
        && !leaving.is_empty()
    {
        // Commits wait until the checkpointer has read that, so the standby has to confirm them meanwhile.
        let time_limit = cx.deadline().at_most(cx.deadline().remaining() / 2);
        let _ = sync::await_checkpointer(cx.instance(), time_limit);
    }
}

/// The upkeep of a node that was promoted with too few standbys. With enough, it is left to the first monitor, which does
/// not delay the address.
pub fn after_promotion(cx: &Context) {
    let standbys = cx.request.notification.present_at_promotion().len().saturating_sub(1);
    if mode::wish(cx).ok().flatten().is_none_or(|wish| standbys < wish.standbys) {
        on_notification(cx, Occasion::Notification);
    }
}

/// Before a demotion: if the nodes of the coming election would not cover the record, changes it while this primary
/// still can. That is so when standbys are stopped with it, or all are restarted for a new parameter.
pub fn prepare_handover(cx: &Context) {
    let planned = &cx.request.notification;
    let is_demoted = || cx.node.name().is_ok_and(|own| planned.demote.contains(&own));
    if !cx.notes.load().sync.memory.has_record || planned.promote.is_empty() || planned.stop.is_empty() || !is_demoted()
    {
        return;
    }
    let voters: Nodes = planned.present_at_promotion().into_iter().collect();
    let known = survey::sync::known(&cx.node, cx.deadline().at_most(ONE_LOOK)).known().unwrap_or_default();
    if known.recorded.present().is_some_and(|sync_record| !covers(&voters, sync_record)) && is_the_clusters_primary(cx)
    {
        // Only the record has the remote ones.
        let all =
            known.nodes.iter().chain(known.recorded.present().into_iter().flat_map(|sync_record| &sync_record.nodes));
        let leaving = Vec::from_iter(all.filter(|node| !voters.contains(*node)).cloned().collect::<Nodes>());
        cx.notes.change(|notes| notes.sync.memory.handover = Some(ms_since_boot()));
        let (mut pace, time_limit) = (Pace::up_to(TIME / 8), cx.deadline().at_most(cx.deadline().remaining() / 3));
        // No monitor runs meanwhile, so this also drops a successor that holds up commits.
        let is_unfinished = |outcome: Outcome| outcome.may_yet_be_covered(&voters);
        while maintain_afresh(cx, Occasion::BeforeHandover, &leaving).is_some_and(is_unfinished)
            && pace.step(time_limit)
        {}
    }
}

fn maintain_afresh(cx: &Context, occasion: Occasion, leaving: &[NodeName]) -> Option<Outcome> {
    cx.notes.change(|notes| {
        notes.sync.memory.note_leaving(leaving, ms_since_boot());
        notes.sync.memory.known = None;
    });
    maintain(cx, None, occasion).ok()?
}

/// Logs how many clients a shutdown will leave without an answer.
pub fn warn_of_waiters(cx: &Context, session: &Session) {
    let is_on = mode::is_on(cx);
    let look = is_on.then(|| sync::look(cx.instance(), Some(session), cx.deadline().at_most(ONE_LOOK)));
    if let Some(count @ 1..) = look.and_then(Result::ok).map(|look| look.waiters.len()) {
        log::warn!("{count} commits still wait for a standby; their clients will not be told whether they succeeded");
    }
}

fn is_the_clusters_primary(cx: &Context) -> bool {
    let notes = cx.notes.load();

    !notes.origin.is_by_hand() && (notes.published.timeline().is_some() || cx.runs_promoted_server())
}

/// Takes the steps that are due, and logs a new complaint. `None` under `sync=off`, and on a standby.
fn maintain(cx: &Context, session: Option<&Session>, occasion: Occasion) -> Result<Option<Outcome>, Problem> {
    let deadline = cx.deadline().at_most(TIME);
    let result = match mode::wish(cx) {
        Ok(Some(wish)) => run_upkeep(cx, wish, session, occasion, deadline),
        Ok(None) => take_back(cx, session, deadline).and_then(|()| match mode::obstacle(cx) {
            Some(why) => Err(format!("commits are asynchronous, and a failover may lose them: {why}")),
            None => Ok(None),
        }),
        Err(failure) => {
            cx.notes.change(|notes| notes.sync.memory.confirmed = None);
            Err(format!("{failure}; until then nothing about synchronous commits is changed"))
        }
    };
    let outcome = result.as_ref().ok().and_then(Option::as_ref);
    let complaint = outcome.map_or(result.as_ref().err().cloned(), |it| joined(zone_complaint(cx, it), it.complaint()));
    cx.notes.change(|notes| {
        let is_settling = occasion != Occasion::BeforeStop && outcome.is_some() && notes.sync.memory.is_young();
        if notes.sync.memory.logged != complaint && !is_settling {
            complaint.iter().for_each(|complaint| log::warn!("{complaint}"));
            notes.sync.memory.logged = complaint;
        }
    });
    result
}

fn run_upkeep(
    cx: &Context,
    wish: Wish,
    session: Option<&Session>,
    occasion: Occasion,
    deadline: Deadline,
) -> Result<Option<Outcome>, Problem> {
    let version = data_directory::major_version(cx.instance());
    complaint_of_instance(version, &cx.request.parameters.start_opts).map_or(Ok(()), Err)?;
    let (own, look) = (cx.node.name().map_err(problem)?, look_at_standbys(cx, session, deadline)?);
    if look.end.is_none() {
        return Ok(None);
    }
    let Notes { sync: SyncNotes { mut memory, .. }, wal, .. } = cx.notes.load();
    memory.zones = zones::refresh_with_time(cx);
    let named = look.setting().map(|setting| setting.names).unwrap_or_default();
    let standbys: Vec<_> = memory.tracks.keys().cloned().chain(named).collect();
    let look = orders::end_dead_senders(cx, look, &standbys, deadline);
    let mut run = Run { own, wish, occasion, deadline, memory, look, confirmed: None };
    let at_rest = run.memory.known.clone().map(|known| run.plan(&known, None));
    let result = match at_rest.filter(|plan| plan.step == Step::Done && !plan.has_question) {
        Some(plan) => Ok((plan, None)),
        None => take_steps(cx, &mut run),
    };
    if result.as_ref().is_ok_and(|(plan, _)| plan.needs_reply) {
        // If that fails, the next monitor tries again.
        if let Ok(barrier) = write_barrier(cx, run.renew_deadline(cx)) {
            run.memory.waits.grant_respite(barrier, wish.timeout, ms_since_boot());
        }
    }
    let Run { own, mut memory, look, .. } = run;
    let kept = result.as_ref().ok().and_then(|(plan, _)| plan.kept.as_ref());
    memory.note_confirmed(&look, wal.flushed().map(|flushed| flushed.timeline), kept);
    let cancelled = memory.waits.cancelled;
    cx.notes.change(|notes| notes.sync.memory = memory);
    let (Plan { standings, connected, kept, is_overdue, .. }, problem) = result?;
    Ok(Some(Outcome {
        own,
        wish,
        setting: look.setting(),
        sync_record: kept,
        standings,
        connected,
        is_overdue,
        cancelled,
        problem,
    }))
}

fn look_at_standbys(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<Look, Problem> {
    let look = orders::look(cx, session, deadline);
    let look = look.map_err(|error| format!("cannot see the synchronous standbys: {error}"))?;
    match look.senders.iter().any(|sender| sender.state == SenderState::Hidden) {
        true => Err(format!("the agent's role cannot see the synchronous standbys; {PRIVILEGES}")),
        false => Ok(look),
    }
}

/// Returns the last plan, and what kept its step from being taken.
fn take_steps(cx: &Context, run: &mut Run) -> Result<(Plan, Option<Problem>), Problem> {
    // A write that has failed may still take effect. So only a run without a step may rely on what it has read.
    run.memory.known = None;
    cx.notes.change(|notes| notes.sync.memory.known = None);
    let deadline = run.renew_deadline(cx);
    let (system, membership) =
        concurrently(|| survey::sync::system(&cx.node, deadline), || survey::sync::membership(&cx.node, deadline));
    let (system, running) = (system.map_err(problem)?, membership.map_err(problem)?.running);
    ask_about_senders(cx, run, &running);
    let mut taken = 0;
    loop {
        let read = survey::sync::known(&cx.node, run.deadline).map_err(problem)?;
        let known = Known { recorded: read.recorded.for_system(|| Some(system)), ..read.clone() };
        run.memory.has_record = read.recorded != Recorded::Absent;
        let plan = run.plan(&known, Some(&running));
        if plan.step == Step::Done || taken == STEPS {
            run.memory.known = (taken == 0).then_some(known);
            return Ok((plan, None));
        }
        // A confirmation releases no commit.
        if plan.step != Step::Confirm {
            run.renew_deadline(cx);
        }
        if let Err(problem) = take(cx, &plan, run, system, &read.recorded) {
            return Ok((plan, Some(problem)));
        }
        run.look = look_at_standbys(cx, None, run.deadline)?;
        taken += 1;
    }
}

fn ask_about_senders(cx: &Context, run: &mut Run, running: &Nodes) {
    let now = ms_since_boot();
    let ask = || survey::sync::states(&cx.node, run.deadline.at_most(TIME / 4));
    let Some([states, heartbeats]) = run.memory.doubts_senders(now).then(ask).and_then(Fallback::known) else {
        return;
    };
    let answer = |node: &NodeName| IdentityAnswer {
        runs: running.contains(node),
        state: states.get(node),
        heartbeat: heartbeats.get(node),
    };
    run.memory.note_answers(&run.look, answer, now);
}

fn take(cx: &Context, plan: &Plan, run: &mut Run, system: SystemId, recorded: &Recorded) -> Result<(), Problem> {
    if matches!(plan.step, Step::Record(_)) && matches!(recorded, Recorded::Present(other, _) if *other != system) {
        log::warn!("the record of synchronous commits is about another database; replacing it");
    }
    match &plan.step {
        Step::Set(names) => set(cx, names, plan, run, recorded),
        Step::Record(sync_record) => orders::record(cx, system, sync_record, run.deadline),
        Step::Retract => {
            orders::record(cx, system, &SyncRecord::alone(&run.own), run.deadline)?;
            log::warn!(target: NEWS, "{}", retraction(recorded, run, plan));
            Ok(())
        }
        Step::Confirm => {
            let setting = run.look.setting().unwrap_or(StandbyNames::NONE);
            run.confirmed = Some((setting.clone(), orders::confirm(cx, &setting, run.deadline)?));
            Ok(())
        }
        Step::Done => Ok(()),
    }
}

fn set(cx: &Context, names: &StandbyNames, plan: &Plan, run: &mut Run, recorded: &Recorded) -> Result<(), Problem> {
    orders::require_lasting(cx, recorded, run.deadline)?;
    run.confirmed = None;
    orders::set(cx, names, run.renew_deadline(cx)).map_err(with_advice)?;
    let written = write_barrier(cx, run.deadline);
    let (now, before) = (ms_since_boot(), run.look.setting().unwrap_or(StandbyNames::NONE));
    // The setting has changed even if nothing could be written. Then any WAL after the last look has to do.
    let barrier = written.clone().unwrap_or(Lsn(run.look.end.map_or(0, |end| end.0.saturating_add(1))));
    run.memory.waits.grant_respite(barrier, run.wish.timeout, now);
    let dropped = before.names.iter().filter(|node| !names.names.contains(node));
    for (node, out) in dropped.filter_map(|node| Some((node, plan.standings.get(node)?.as_ref()?))) {
        log::info!("commits no longer wait for {}", absentee(node, out));
        // An announced handover would name it again at once.
        run.memory.handover.take_if(|_| *out == Out::HoldsUp);
        if let Some(track) = run.memory.tracks.get_mut(node) {
            track.note_dropped(out, barrier, now);
        }
    }
    written.map(drop)
}

/// Writes WAL, and returns its end. A standby that reports this position has replied since the call.
fn write_barrier(cx: &Context, deadline: Deadline) -> Result<Lsn, Problem> {
    let look = sync::write_barrier(cx.instance(), deadline).map_err(problem)?;
    look.end.ok_or_else(|| "the server is no longer a primary".to_owned())
}

/// Under `sync=off`: removes the record, and only then puts the administrator's setting back. The monitor reads the
/// record once a minute anyway, and leaves it in the notes.
fn take_back(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<(), Problem> {
    let has_record = cx.notes.load().sync.memory.has_record;
    let is_managed = match session {
        Some(session) => sync::is_managed(session, deadline).unwrap_or(false),
        None => has_record && look_at_standbys(cx, None, deadline)?.is_managed,
    };
    if is_managed || has_record {
        let unfinished = |problem| format!("sync is off, and cannot be taken back yet: {problem}");
        remove_record_and_setting(cx, is_managed, deadline).map_err(unfinished)?;
    }
    cx.notes.change(|notes| notes.sync.memory = Memory::default());
    Ok(())
}

fn remove_record_and_setting(cx: &Context, is_managed: bool, deadline: Deadline) -> Result<(), Problem> {
    if survey::sync::known(&cx.node, deadline).map_err(problem)?.recorded != Recorded::Absent {
        orders::remove_record(cx, deadline)?;
    }
    if is_managed {
        orders::require_lasting(cx, &Recorded::Absent, deadline)?;
        orders::restore(cx, deadline)?;
        write_barrier(cx, deadline)?;
    }
    Ok(())
}

/// The warning about a parameter or the server's other settings, which is logged when it is new.
fn check_other_settings(cx: &Context, session: &Session) -> Option<String> {
    let before = cx.notes.load().sync.memory.warning;
    let is_due = before.checked.is_none_or(|checked| has_lasted(checked, BETWEEN_CHECKS, ms_since_boot()));
    let check = || survey::sync::warning(&cx.node, session, &before, cx.deadline().at_most(ONE_LOOK));
    let Some(mut found) = is_due.then(check).and_then(Fallback::known) else { return before.text };
    found.text = Wish::complaint(&cx.request.parameters).or(found.text);
    found.text.iter().filter(|_| found.text != before.text).for_each(|text| log::warn!("{text}"));
    cx.notes.change(|notes| notes.sync.memory.warning = found.clone());
    found.text
}

fn retraction(recorded: &Recorded, run: &Run, plan: &Plan) -> String {
    let (own, names) = (&run.own, run.look.names.escape_debug());
    match recorded {
        Recorded::Present(_, sync_record) if plan.kept.is_some() => format!(
            "a receiver outside of the cluster has confirmed commits in a node's name, so they may not be on {sync_record}"
        ),
        Recorded::Present(_, sync_record) => format!(
            "synchronous_standby_names ('{names}') or the record of synchronous commits ({sync_record}) was changed by \
             somebody; setting both again, and commits since then may be on {own} alone; to keep a value of your \
             own, set sync=off first"
        ),
        Recorded::Unreadable(text) => {
            format!("the record of synchronous commits cannot be read ('{text}'); replaced it")
        }
        Recorded::Absent => String::new(),
    }
}
