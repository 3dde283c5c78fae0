//! The state of a rejoin in words, for the node attribute and the log.

use crate::instance::rejoin::{Marker, Phase, Task};
use crate::policy::condition::Condition;
use crate::policy::rejoin::standing::Trouble;

/// The state attribute while an empty directory waits for a primary.
pub(super) const WAITING: &str = "waiting for a primary to clone from";

/// The task as a verb for messages.
pub(super) fn doing(task: Task) -> &'static str {
    match task {
        Task::Rewind => "rewinding",
        Task::Clone => "cloning",
    }
}

/// The short value of the state attribute.
pub(super) fn in_words(marker: &Marker) -> String {
    match (marker.task, marker.percent, marker.failures) {
        _ if marker.phase == Phase::Waiting => WAITING.to_owned(),
        _ if marker.crowded => format!("waiting for a connection to {}", marker.primary),
        (Task::Rewind, ..) if marker.hopeless.is_some() => "cannot be rewound".to_owned(),
        (task, _, failures) if failures > 1 => format!("{} fails", doing(task)),
        (Task::Clone, Some(percent), _) => format!("cloning {percent} %"),
        (task, _, _) => doing(task).to_owned(),
    }
}

/// The condition to report during a rejoin.
pub(super) fn condition_of(marker: &Marker) -> Condition {
    let failure = || marker.last_failure.as_deref().unwrap_or("see the system log");
    let cannot_be_rewound = marker.task == Task::Rewind && marker.hopeless.is_some();
    let reason = match (marker.task, marker.failures > 1 || cannot_be_rewound || marker.crowded) {
        _ if marker.phase == Phase::Waiting => {
            "the data directory is empty and waits for a primary to be cloned from".to_owned()
        }
        (Task::Rewind, true) => format!("the instance cannot be rewound: {}", failure()),
        (Task::Clone, true) => format!("the instance cannot be cloned: {}", failure()),
        (Task::Rewind, false) => "the instance is being rewound and will stream afterwards".to_owned(),
        (Task::Clone, false) => "the instance is being cloned and will stream afterwards".to_owned(),
    };
    Condition::standby(in_words(marker), Some(reason))
}

/// The state attribute of an instance that cannot follow and is not repaired.
pub(super) fn state_of(trouble: &Trouble) -> String {
    match trouble {
        Trouble::Diverged(divergence, _) => format!("diverged at {}", divergence.fork),
        Trouble::Wrote(timeline) => format!("diverged on timeline {timeline}"),
        Trouble::TooFarBehind { .. } => "too far behind".to_owned(),
        Trouble::Empty => "empty".to_owned(),
        Trouble::Foreign { .. } => "another cluster".to_owned(),
    }
}
