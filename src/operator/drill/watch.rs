//! The fencing of a drill, and what follows it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::silence::{self, Silence};
use crate::cluster::{drills, reports};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::invocation::wait_for;
use crate::policy::commands::drill::{MAY_ANSWER, Progress, Situation, may_have_reset_itself};
use crate::types::{NodeName, is_true, listed, span};

const BETWEEN_REPORTS: Duration = Duration::from_secs(60);

/// What a drill measures the time until.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mark {
    Fenced,
    Promoted,
    Address,
    Returned,
    Counts,
}

impl Mark {
    pub(super) const ALL: [Mark; 5] = [Mark::Fenced, Mark::Promoted, Mark::Address, Mark::Returned, Mark::Counts];

    pub(super) fn field(self) -> &'static str {
        match self {
            Mark::Fenced => "fenced",
            Mark::Promoted => "promoted",
            Mark::Address => "address",
            Mark::Returned => "returned",
            Mark::Counts => "counts",
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Mark::Fenced => "the node was reported as fenced",
            Mark::Promoted => "another node was promoted",
            Mark::Address => "the address had followed",
            Mark::Returned => "the node was back with a new boot ID",
            Mark::Counts => "it could take over again",
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Times {
    since_order: BTreeMap<Mark, Duration>,
}

impl Times {
    pub(super) fn of(&self, mark: Mark) -> Option<Duration> {
        self.since_order.get(&mark).copied()
    }

    pub(super) fn seconds(&self, mark: Mark) -> Option<f64> {
        self.of(mark).map(|time| (time.as_secs_f64() * 10.0).round() / 10.0)
    }
}

struct Watch<'a> {
    /// Why the node, once it has booted, will not follow by itself.
    hindrance: Option<String>,
    context: &'a Context,
    before: &'a Situation,
    node: &'a NodeName,
    silence: Silence,
    ordered: Instant,
    times: Times,
}

/// Where the node's silence will show.
pub(super) fn address(situation: &Situation, node: &NodeName) -> Result<SocketAddr, Error> {
    let overview = &situation.overview;
    let address = overview.status.member(node.as_str()).map_or(node.as_str(), |member| &member.address);
    let port = overview.definition.parameters().pgport().unwrap_or(5432);
    silence::answering(address, port).ok_or_else(|| {
        refused(format!("{address} does not answer on port {port}, so its reset could not be seen; see pgbaton doctor"))
    })
}

/// Fences the node, and follows it until it counts again.
pub(super) fn fence(context: &Context, before: &Situation, node: &NodeName, wait: Duration) -> Result<Times, Error> {
    let silence = Silence::await_of(address(before, node)?);
    context.out.step(&format!("have Pacemaker fence {node}; if this terminal dies now, the device has hit this node"));
    let mut watch =
        Watch { hindrance: None, context, before, node, silence, ordered: Instant::now(), times: Times::default() };
    match drills::fence(&context.snapshot.cib, node) {
        Ok(()) => watch.reach(Mark::Fenced),
        Err(_) if context.invocation.is_interrupted() => return Err(watch.unfinished("may have been fenced")),
        Err(error) => {
            // A device that hits the node that runs its agent never reports.
            if let Ok(Progress::OthersHit(others)) = watch.look() {
                let hit = has_hit(node, &others);
                return Err(Exit::Attention.because(format!("{hit}; Pacemaker reports the fencing as failed: {error}")));
            }
            return Err(Exit::Attention.because(format!(
                "the fencing of {node} has failed, so nothing would be recovered if it were lost: {error}; the logs of \
                 pacemaker-fenced tell why"
            )));
        }
    }
    let mut progress = Progress::Away;
    let has_ended = |progress: &Progress| !matches!(progress, Progress::Away | Progress::Booted);
    // No interrupt may hide that the node still runs.
    wait_for(2 * MAY_ANSWER, || {
        progress = watch.look()?;
        Ok(has_ended(&progress) || watch.silence.since().is_some())
    });
    if !has_ended(&progress) {
        let mut told = None;
        context.invocation.follow(wait, || {
            progress = watch.look()?;
            let awaited = match progress {
                Progress::Booted if watch.hindrance.is_some() => return Ok(true),
                Progress::Away => "to boot and start Pacemaker",
                Progress::Booted => "to stream, and to count for a failover and for commits",
                Progress::Counts | Progress::StillRuns | Progress::OthersHit(_) => return Ok(true),
            };
            if told.is_none_or(|(what, at): (&str, Instant)| what != awaited || at.elapsed() >= BETWEEN_REPORTS) {
                let left = span(wait.saturating_sub(watch.fenced_at().elapsed()));
                context.out.step(&format!("waiting for {node} {awaited}, {left} at most"));
                told = Some((awaited, Instant::now()));
            }
            Ok(false)
        });
    }
    watch.conclude(progress)
}

fn has_hit(node: &NodeName, others: &[NodeName]) -> String {
    format!("the fencing of {node} has hit {}; correct the devices' plugs or addresses", listed(others, ", "))
}

impl Watch<'_> {
    fn reach(&mut self, mark: Mark) {
        if self.times.of(mark).is_none() {
            self.times.since_order.insert(mark, self.ordered.elapsed());
            self.context.out.step(mark.title());
        }
    }

    fn fenced_at(&self) -> Instant {
        self.ordered + self.times.of(Mark::Fenced).unwrap_or_default()
    }

    fn look(&mut self) -> Result<Progress, Error> {
        let context = self.context.again()?;
        let boots = reports::read_boots(&context.cluster, context.deadline(5))?;
        let overview = context.overview(context.deadline(5))?;
        let primary = overview.leader().map(|primary| &primary.name);
        if self.before.is_primary(self.node) && primary.is_some_and(|primary| primary != self.node) {
            self.reach(Mark::Promoted);
            let followers = &overview.definition.followers;
            if !followers.is_empty() && followers.iter().all(|id| overview.dependents().contains(&(id, primary))) {
                self.reach(Mark::Address);
            }
        }
        let answers_for = self.silence.since().is_none().then(|| self.fenced_at().elapsed());
        let progress = self.before.progress(self.node, (&overview, &boots), answers_for);
        if matches!(progress, Progress::Booted | Progress::Counts) {
            self.reach(Mark::Returned);
            self.hindrance = context.findings(&overview).hindrance(self.node);
        }
        Ok(progress)
    }

    fn conclude(mut self, progress: Progress) -> Result<Times, Error> {
        let node = self.node;
        let still_runs = format!("Pacemaker takes {node} for dead, so reset it by hand now");
        match progress {
            Progress::Counts => self.reach(Mark::Counts),
            Progress::Booted => {
                let why = self.hindrance.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
                return Err(self.unfinished(&format!("has booted, but does not count yet{why}")));
            }
            Progress::Away => {
                return Err(self.unfinished("has not returned; it must boot and start Pacemaker by itself"));
            }
            Progress::StillRuns => {
                return Err(Exit::Attention.because(format!(
                    "the device has reported success, but {node} still runs; {still_runs}, and correct the device"
                )));
            }
            Progress::OthersHit(others) => {
                let also = if self.silence.since().is_none() { format!("; {still_runs}") } else { String::new() };
                return Err(Exit::Attention.because(has_hit(node, &others) + &also));
            }
        }
        let cib = &self.context.snapshot.cib;
        let panics =
            ["fence-reaction", "fencing-reaction"].iter().any(|it| cib.property(it).is_some_and(|it| it == "panic"));
        let has_sbd = cib.property("have-watchdog").is_some_and(|it| is_true(&it));
        let silent = self.silence.since().map(|since| since.saturating_duration_since(self.ordered));
        if may_have_reset_itself(panics, has_sbd, self.fenced_at() - self.ordered, silent) {
            return Err(Exit::CannotTell.because(format!(
                "{node} is back, but answered until the device reported success, so it may have reset itself on hearing \
                 of that; check the device's log, or repeat the drill with fence-reaction=stop"
            )));
        }
        Ok(self.times)
    }

    fn unfinished(&self, state: &str) -> Error {
        Exit::UnderWay
            .because(format!("{} {state}; see pgbaton status, and repeat the drill once all is well", self.node))
    }
}
