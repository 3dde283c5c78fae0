//! `monitor` while an instance is being rewound or cloned, or waits for that. Every retry begins with the current state
//! of the cluster.

use super::plan::Planner;
use super::repair::Repair;
use super::waiting::Waiting;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::agent::steps::report::Report;
use crate::agent::steps::server::give_way::Check;
use crate::agent::steps::server::launch::Launch;
use crate::instance::Instance;
use crate::instance::process::processes;
use crate::instance::rejoin::supervisor;
use crate::instance::rejoin::{Found, Marker, Task};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::policy::rejoin::next::{AtMonitor, at_monitor, is_due, started_by_hand};
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::survey::rejoin::Comparison;
use crate::survey::stage::{change_of, stage_of};
use crate::sys::Deadline;
use crate::types::{ExitCode, Failure, State};

/// The state attribute and its reason while a half rewound or cloned instance has no primary to continue from.
const NO_SOURCE: &str = "waiting for a primary to go on with";
const NO_SOURCE_REASON: &str = "the instance is half rewound or cloned, and no other node is promoted to continue from";

/// Answers a monitor during a rejoin.
pub(crate) struct RejoinMonitor<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    comparison: Comparison<'a>,
    launch: Launch<'a>,
    repair: Repair<'a>,
    planner: Planner<'a>,
    primaries: Primaries<'a>,
    report: Report<'a>,
    waiting: Waiting<'a>,
}

impl<'a> RejoinMonitor<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            comparison: Comparison::new(&context.node),
            launch: Launch::new(context),
            repair: Repair::new(context),
            planner: Planner::new(context),
            primaries: Primaries::new(&context.node),
            report: Report::new(context),
            waiting: Waiting::new(context),
        }
    }

    /// Begins another attempt when one is due.
    fn monitor_interrupted(&self, marker: &Marker) -> Result<ExitCode, Failure> {
        let primary = self.primaries.promoted().or_warn(None);
        if !is_due(supervisor::rejoin_is_due(self.instance, marker), marker.is_untouched(), primary.is_some()) {
            return Ok(self.waiting.report_progress(marker));
        }
        let next = match attempt::next(&self.comparison.attempt_facts(marker, primary.as_ref())?) {
            Attempt::Wait => {
                return Ok(self.report.publish(&Condition::standby(NO_SOURCE, Some(NO_SOURCE_REASON.to_owned()))));
            }
            Attempt::Refuse(why) => Err(Failure::generic(why)),
            going @ (Attempt::Resume | Attempt::Clone) => self.planner.next_marker(&going, marker, primary.as_ref()),
            Attempt::Replan => {
                self.planner.call_off_request(marker);
                match primary
                    .and_then(|primary| Some((self.comparison.after_attempt(marker, &primary).or_warn(None)?, primary)))
                {
                    None => return self.rejoin_done(),
                    Some((trouble, primary)) => self.planner.plan_repair(&trouble, &primary, Some(marker)),
                }
            }
        };
        match next {
            Ok(marker) => self.planner.start_worker(&marker).map(|()| self.waiting.report_progress(&marker)),
            Err(refused) => self.note_refusal(marker, &refused.to_string()),
        }
    }

    /// Notes a refusal in the marker. It is retried later, with a delay that grows with every refusal.
    fn note_refusal(&self, marker: &Marker, why: &str) -> Result<ExitCode, Failure> {
        self.notes.warn_once(why);
        let (failures, last_failure) = (marker.failures.saturating_add(1), Some(why.to_owned()));
        let marker = Marker { failures, last_failure, ..marker.clone() };
        supervisor::plan_rejoin(self.instance, marker.clone(), self.deadline)?;
        Ok(self.waiting.report_progress(&marker))
    }

    /// Advances a rejoin and returns the monitor's result, or `None` if the instance itself is to be monitored. A
    /// rejoining instance counts as running, because the node takes part in the cluster and needs no recovery.
    pub(crate) fn advance(&self) -> Option<Result<ExitCode, Failure>> {
        let (probe, runs) = (self.request.meta.probe, || processes::is_running(self.instance));
        let rejoining = match supervisor::rejoining(self.instance) {
            Ok(rejoining) => rejoining,
            // A damaged marker fails neither a running server nor a probe.
            Err(failure) => return (!runs() && !probe).then_some(Err(failure)),
        };
        Some(match at_monitor(stage_of(&rejoining), probe, runs, |marker| change_of(self.instance, marker)) {
            AtMonitor::Server => return None,
            AtMonitor::ReportProgress(marker) => Ok(self.waiting.report_progress(marker)),
            AtMonitor::WatchWorker(marker) => match self.planner.end_work_for_lost(marker) {
                Some(ended) => self.monitor_interrupted(&ended),
                None => Ok(self.waiting.report_progress(marker)),
            },
            AtMonitor::WatchRecovery(marker) => Ok(self.monitor_recovery(marker)?),
            // The action that took the request was killed before it could stop the server.
            AtMonitor::StartedByHand(marker) if marker.requested && marker.is_untouched() => {
                self.planner.remove_marker().err().iter().for_each(|failure| log::warn!("{failure}"));
                return None;
            }
            AtMonitor::StartedByHand(marker) => Err(self.refuse_started_by_hand(marker)?),
            AtMonitor::CloneOrWait(marker) => self.waiting.clone_or_keep_waiting(marker),
            AtMonitor::ReportChange => Ok(self.waiting.report_filled()),
            AtMonitor::Retry(marker) => {
                self.planner.renew_marker(marker).and_then(|marker| self.monitor_interrupted(&marker))
            }
            AtMonitor::Launch(marker) => match self.planner.replan_if_futile(marker) {
                Ok(Some(again)) => self.monitor_interrupted(&again),
                Ok(None) => self.rejoin_done(),
                Err(failure) => Err(failure),
            },
        })
    }

    /// The failure for a server started manually during a rejoin. The start that follows deals with its directory, or
    /// says what to do.
    fn refuse_started_by_hand(&self, marker: &Marker) -> Option<Failure> {
        let found = marker.find(self.instance.data_directory());
        let why = started_by_hand(marker.is_untouched(), (marker.task, found) == (Task::Rewind, Found::Same))?;
        Some(Failure::generic(format!(
            "{} {why}, and its server was started manually; it must be stopped",
            self.instance.data_directory().display()
        )))
    }

    fn rejoin_done(&self) -> Result<ExitCode, Failure> {
        self.launch.become_standby(Check::Nothing).map(|()| ExitCode::Success)
    }

    /// Monitors the recovery after a rewind or clone. `None` if the server is to be monitored like any other.
    fn monitor_recovery(&self, marker: &Marker) -> Option<ExitCode> {
        match self.node.state() {
            State::Starting if self.request.meta.probe => Some(ExitCode::Success),
            State::Starting => {
                let repair = self.repair.repair_recovering(marker).unwrap_or_else(|failure| {
                    log::warn!("cannot check or repair this recovering instance: {failure}");
                    None
                });
                Some(self.report.publish(&repair.unwrap_or_else(recovering)))
            }
            State::Running(_) | State::Restricted { .. } => {
                self.planner.forget_rejoin();
                None
            }
            State::Absent(_) | State::Stopped | State::Orphaned { .. } | State::Stopping | State::Silent { .. } => None,
        }
    }
}

/// The condition of an instance whose recovery needs no help.
fn recovering() -> Condition {
    let reason = "the instance is recovering after a rewind or clone, and will stream afterwards";
    Condition::standby("recovering", Some(reason.to_owned()))
}
