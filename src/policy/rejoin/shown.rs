//! How a node shows a rejoin in the status of the cluster.
//!
//! One failure is common, for instance just after a promotion, and the next attempt follows at once. So a rejoin is
//! shown as failing from its second failure on, or as soon as it is known to be stuck.

use super::plan::{OldDirectory, Plan, Purpose, Work};
use super::speed::Speed;
use super::standing::Trouble;
use crate::policy::condition::{BEING_CLONED, Condition};
use crate::policy::instance_state::Activity;
use crate::types::ReasonKind;

/// The state of an instance with this plan.
pub fn activity_of(plan: &Plan) -> Activity {
    let keeps_failing = plan.failures.count > 1;
    match &plan.work {
        Work::AwaitPrimary => Activity::WaitingToClone,
        Work::Rewind(rewind) if rewind.lacks_connection => {
            rewind.primary.node.parse().map_or(Activity::RewindingFails, Activity::WaitingForConnection)
        }
        Work::Rewind(_) if plan.failures.hopeless.is_some() => Activity::CannotBeRewound,
        Work::Rewind(_) if keeps_failing => Activity::RewindingFails,
        Work::Rewind(_) => Activity::Rewinding,
        Work::Clone(_) if keeps_failing => Activity::CloningFails,
        Work::Clone(clone) => Activity::Cloning(clone.copy.percent),
    }
}

/// That state, with the reason why the instance is degraded. While a worker copies, its `speed` is the reason.
pub fn condition_of(plan: &Plan, speed: Option<Speed>) -> Condition {
    let activity = activity_of(plan);
    let failure = plan.failures.last.as_deref().unwrap_or("see the system log");
    let gets_on = matches!(activity, Activity::Rewinding | Activity::Cloning(_));
    let reason = match plan.work {
        _ if let (Activity::Cloning(_), Some(speed)) = (&activity, speed) => speed.to_string(),
        Work::AwaitPrimary => "the data directory is empty and waits for a primary to be cloned from".to_owned(),
        Work::Rewind(_) if gets_on => "the instance is being rewound and will stream afterwards".to_owned(),
        Work::Clone(_) if gets_on => BEING_CLONED.to_owned(),
        Work::Rewind(_) => format!("the instance cannot be rewound: {failure}"),
        Work::Clone(_) => format!("the instance cannot be cloned: {failure}"),
    };
    Condition::degraded_standby(activity, reason)
}

/// The state of an instance that cannot follow and is not repaired.
pub fn activity_in(trouble: &Trouble) -> Activity {
    match trouble {
        Trouble::Diverged(divergence, _) => Activity::DivergedAt(divergence.fork),
        Trouble::Wrote(timeline) => Activity::DivergedOnTimeline(*timeline),
        Trouble::TooFarBehind { .. } => Activity::TooFarBehind,
        Trouble::Empty => Activity::Empty,
        Trouble::Foreign { .. } => Activity::AnotherCluster,
    }
}

/// The kind of the reason why such an instance does not start.
pub fn kind_of(trouble: &Trouble) -> ReasonKind {
    match trouble {
        Trouble::Diverged(..) | Trouble::Wrote(_) => ReasonKind::Diverged,
        Trouble::TooFarBehind { .. } => ReasonKind::TooFarBehind,
        Trouble::Empty => ReasonKind::Incomplete,
        Trouble::Foreign { .. } => ReasonKind::Other,
    }
}

/// The kind of the reason for this work. Only an instance that has diverged is rewound, or cloned as a repair.
pub fn kind_of_work(work: &Work) -> ReasonKind {
    let clone = match work {
        Work::AwaitPrimary => return ReasonKind::Incomplete,
        Work::Rewind(_) => return ReasonKind::Diverged,
        Work::Clone(clone) => clone,
    };
    match (&clone.purpose, &clone.old) {
        (Purpose::CatchUp, _) => ReasonKind::TooFarBehind,
        (_, OldDirectory::Empty | OldDirectory::BeingFilled) => ReasonKind::Incomplete,
        (_, OldDirectory::HalfRewound(_)) | (Purpose::Repair, OldDirectory::Instance) => ReasonKind::Diverged,
        (Purpose::Requested { .. }, OldDirectory::Instance) => ReasonKind::Other,
    }
}

/// The work as a verb, for the log.
pub fn doing(work: &Work) -> &'static str {
    match work {
        Work::Rewind(_) => "rewinding",
        Work::AwaitPrimary | Work::Clone(_) => "cloning",
    }
}
