//! `monitor` while an instance is rewound or cloned, or waits for that. Each further attempt begins with a look at the cluster as it is now.

use super::mending::Mending;
use super::plan::Planner;
use super::waiting::Waiting;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::agent::steps::report::Report;
use crate::agent::steps::server::give_way::Check;
use crate::agent::steps::server::launch::Launch;
use crate::instance::Instance;
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::rejoin::{Found, Marker, Task};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::survey::node::Node;
use crate::survey::primary::Primaries;
use crate::survey::rejoin::Comparison;
use crate::sys::Deadline;
use crate::types::{ExitCode, Failure, State};

/// The words of the node attribute while a half rewound or cloned instance has no primary to go on with, and the reason.
const NO_SOURCE: &str = "waiting for a primary to go on with";
const NO_SOURCE_REASON: &str = "the instance is half rewound or cloned, and no other node is promoted to go on from";

/// Answers a monitor during a rejoin.
pub(crate) struct RejoinMonitor<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    comparison: Comparison<'a>,
    launch: Launch<'a>,
    mending: Mending<'a>,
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
            mending: Mending::new(context),
            planner: Planner::new(context),
            primaries: Primaries::new(&context.node),
            report: Report::new(context),
            waiting: Waiting::new(context),
        }
    }

    /// Another attempt when it is due. An untouched instance without a primary waits for nothing: it takes part in the
    /// election of one.
    fn monitor_interrupted(&self, marker: &Marker) -> Result<ExitCode, Failure> {
        let primary = self.primaries.promoted().or_warn(None);
        let is_due = supervisor::rejoin_is_due(self.instance, marker) || (marker.is_untouched() && primary.is_none());
        if !is_due {
            return Ok(self.waiting.report_progress(marker));
        }
        let next = match attempt::next(&self.comparison.attempt_facts(marker, primary.as_ref())?) {
            Attempt::Wait => {
                return Ok(self.report.answer(&Condition::standby(NO_SOURCE, Some(NO_SOURCE_REASON.to_owned()))));
            }
            Attempt::Refuse(why) => Err(Failure::generic(why)),
            going @ (Attempt::GoOn | Attempt::Clone) => self.planner.going_on(&going, marker, primary.as_ref()),
            Attempt::Anew => {
                match primary
                    .and_then(|primary| Some((self.comparison.after_attempt(marker, &primary).or_warn(None)?, primary)))
                {
                    None => return self.rejoin_done(),
                    Some((trouble, primary)) => self.planner.plan_mending(&trouble, &primary, Some(marker)),
                }
            }
        };
        match next {
            Ok(marker) => self.planner.start_worker(&marker).map(|()| self.waiting.report_progress(&marker)),
            Err(refused) => self.note_refusal(marker, &refused.to_string()),
        }
    }

    /// What is refused is looked at again, the later the more often it was.
    fn note_refusal(&self, marker: &Marker, why: &str) -> Result<ExitCode, Failure> {
        self.notes.warn_once(why);
        let (failures, last_failure) = (marker.failures.saturating_add(1), Some(why.to_owned()));
        let marker = Marker { failures, last_failure, ..marker.clone() };
        supervisor::plan_rejoin(self.instance, marker.clone(), self.deadline)?;
        Ok(self.waiting.report_progress(&marker))
    }

    /// `monitor` while there is no instance but one on its way: it counts as running, because the node takes
    /// part in the cluster and needs no recovery. `None` when the instance itself is to be looked at.
    pub(crate) fn answer(&self) -> Option<Result<ExitCode, Failure>> {
        let rejoining = supervisor::rejoining(self.instance);
        if matches!(rejoining, Ok(Rejoining::No)) {
            return None;
        }
        if self.instance.is_running() && !is_under_way(&rejoining) {
            return match rejoining {
                Ok(Rejoining::Done(marker)) => self.monitor_recovery(&marker).map(Ok),
                Ok(Rejoining::Interrupted(marker)) => self.refuse_started_by_hand(&marker).map(Err),
                _ => None,
            };
        }
        let probe = self.request.meta.probe;
        match rejoining {
            Err(failure) => Some(Err(failure)).filter(|_| !probe),
            Ok(Rejoining::UnderWay(marker)) => {
                let ended = if probe { None } else { self.planner.end_work_for_lost(&marker) };
                Some(
                    ended.map_or_else(
                        || Ok(self.waiting.report_progress(&marker)),
                        |now| self.monitor_interrupted(&now),
                    ),
                )
            }
            Ok(_) if probe => None,
            Ok(Rejoining::Waiting(marker)) => Some(self.waiting.clone_or_go_on_waiting(&marker)),
            Ok(Rejoining::Interrupted(marker))
                if supervisor::was_put_back(self.instance, &marker)
                    || supervisor::was_replaced(self.instance, &marker) =>
            {
                Some(Ok(self.waiting.report_filled()))
            }
            Ok(Rejoining::Interrupted(marker)) => {
                Some(self.planner.renew_marker(&marker).and_then(|marker| self.monitor_interrupted(&marker)))
            }
            Ok(Rejoining::Done(marker)) => Some(match self.planner.replan_if_in_vain(&marker) {
                Ok(Some(again)) => self.monitor_interrupted(&again),
                Ok(None) => self.rejoin_done(),
                Err(failure) => Err(failure),
            }),
            Ok(Rejoining::No) => None,
        }
    }

    /// Of a server that runs. A half rewound one shows pages of two timelines; what another one has would count for nothing once it is
    /// down, as long as the marker is there. The start that follows sees to that, or says what to do.
    fn refuse_started_by_hand(&self, marker: &Marker) -> Option<Failure> {
        let why = match (marker.task, marker.find(self.instance.data_directory())) {
            _ if marker.is_untouched() => return None,
            (Task::Rewind, Found::Same) => "is half rewound, unless a backup was restored there",
            _ => "is being rewound or cloned, and has another database in it",
        };
        Some(Failure::generic(format!(
            "{} {why}, and somebody has started its server; it is to be stopped",
            self.instance.data_directory().display()
        )))
    }

    fn rejoin_done(&self) -> Result<ExitCode, Failure> {
        self.launch.become_standby(Check::Nothing).map(|()| ExitCode::Success)
    }

    /// Of a server that was rewound or cloned. `None` when it is to be looked at as any other.
    fn monitor_recovery(&self, marker: &Marker) -> Option<ExitCode> {
        match self.node.state() {
            State::Starting if self.request.meta.probe => Some(ExitCode::Success),
            State::Starting => {
                let mending = self.mending.mend_recovering(marker).unwrap_or_else(|failure| {
                    log::warn!("this instance recovers: {failure}");
                    None
                });
                Some(self.report.answer(&mending.unwrap_or_else(recovering)))
            }
            State::Running(_) | State::Restricted { .. } => {
                self.planner.forget_rejoin();
                None
            }
            State::Absent(_) | State::Stopped | State::Orphaned { .. } | State::Stopping | State::Silent { .. } => None,
        }
    }
}

/// The condition of an instance whose recovery goes on by itself.
fn recovering() -> Condition {
    let reason = "the instance recovers after it was rewound or cloned, and streams when that is done";
    Condition::standby("recovering", Some(reason.to_owned()))
}

fn is_under_way(rejoining: &Result<Rejoining, Failure>) -> bool {
    matches!(rejoining, Ok(Rejoining::UnderWay(_)))
}
