//! The two conversions between the stored [`Marker`] and the [`Plan`] that decisions look at.
//!
//! A marker that a release has written becomes the same marker again. The one exception is never written back: the first
//! release's wait for a primary, which did not say that the directory is empty.
//!
//! Fields that contradict each other come only from an edit by hand. Each such case is read so that the directory is
//! started no sooner than the fields allow, and a field that the state has no use for is dropped.

use std::path::Path;

use super::{Marker, Phase, Task};
use crate::policy::rejoin::marker::Version;
use crate::policy::rejoin::plan::{
    Allowance, CloneStep, Cloning, CopyNotes, Earlier, Failures, FirstFork, OldDirectory, Plan, Primary, Purpose,
    Replayed, RewindStep, Rewinding, Rewound, Work,
};
use crate::policy::rejoin::rewind_failure::Hopeless;
use crate::types::Timeline;

impl From<&Marker> for Plan {
    fn from(marker: &Marker) -> Plan {
        let work = if marker.phase == Phase::Waiting {
            Work::AwaitPrimary
        } else {
            match marker.task {
                Task::Rewind => Work::Rewind(read_rewind(marker)),
                Task::Clone => Work::Clone(read_clone(marker)),
            }
        };
        Plan {
            work,
            why: marker.why.clone(),
            node: marker.node.clone(),
            allowance: Allowance { may_clone: marker.may_clone, keep: marker.keep },
            failures: Failures {
                count: marker.failures,
                last: marker.last_failure.clone(),
                hopeless: marker.hopeless.as_deref().map(Hopeless::parse),
                damaged_source: marker.damaged_source.clone(),
            },
            earlier: Earlier {
                kept: marker.kept_before.clone(),
                done: marker.done.as_deref().map(|done| Box::new(Plan::from(done))),
            },
            has_own_files: marker.restored,
            planned_for: marker.planned_for.clone(),
            ticket: marker.ticket,
            worked_in: marker.worked_in.clone(),
        }
    }
}

fn read_primary(marker: &Marker) -> Primary {
    Primary {
        node: marker.primary.clone(),
        timeline: Timeline(marker.timeline),
        system: if marker.system.is_empty() { None } else { Some(marker.system.clone()) },
        host: marker.host.clone(),
    }
}

fn read_rewind(marker: &Marker) -> Rewinding {
    let kept = marker.kept.clone();
    let step = match marker.phase {
        Phase::Planned if !marker.touched => RewindStep::Planned,
        Phase::Saved if !marker.touched => RewindStep::WalSaved,
        Phase::Saved => RewindStep::WalSavedAgain { rewound: read_rewound(marker) },
        Phase::Waiting | Phase::Planned | Phase::Kept => RewindStep::Begun { kept, rewound: read_rewound(marker) },
        Phase::Done if !marker.touched && kept.is_none() => RewindStep::FoundNothingToDo,
        Phase::Done => RewindStep::Done { kept, rewound: read_rewound(marker) },
    };
    Rewinding { primary: read_primary(marker), step, lacks_connection: marker.crowded }
}

fn read_rewound(marker: &Marker) -> Rewound {
    let redo = marker.redo.as_ref().and_then(|redo| redo.parse().ok());
    Rewound {
        identity: marker.identity.clone(),
        first: marker.first_fork().map(|(own, fork)| FirstFork { own, fork, redo }),
        replayed: marker.replayed.as_deref().map_or(Replayed::Nothing, read_replayed),
    }
}

/// `<end> <history>`
fn read_replayed(text: &str) -> Replayed {
    let (end, history) = text.split_once(' ').unwrap_or_default();
    match (end.parse(), history.parse()) {
        (Ok(end), Ok(history)) => Replayed::UpTo { history, end },
        _ => Replayed::Unreadable(text.to_owned()),
    }
}

fn read_clone(marker: &Marker) -> Cloning {
    let purpose = if marker.requested {
        Purpose::Requested { standby: marker.from.clone() }
    } else if marker.spare {
        Purpose::CatchUp
    } else {
        Purpose::Repair
    };
    let old = if marker.was_empty && marker.apart {
        OldDirectory::Empty
    } else if marker.was_empty {
        OldDirectory::BeingFilled
    } else if marker.touched {
        OldDirectory::HalfRewound(read_rewound(marker))
    } else {
        OldDirectory::Instance
    };
    let step = match (marker.phase, marker.kept.clone()) {
        (Phase::Waiting | Phase::Planned, None) => CloneStep::Planned,
        (Phase::Waiting | Phase::Planned, Some(kept)) => CloneStep::MovingAside { kept },
        (Phase::Kept, kept) if marker.whole => CloneStep::Copied { kept },
        (Phase::Saved | Phase::Kept, kept) => CloneStep::Copying { kept },
        (Phase::Done, kept) => CloneStep::Done { kept },
    };
    let copy = CopyNotes {
        percent: marker.percent,
        staging: marker.staging.clone(),
        outside: marker.outside.clone().into(),
        filled: marker.filled.clone(),
    };
    Cloning { primary: read_primary(marker), purpose, old, step, copy }
}

impl From<&Plan> for Marker {
    fn from(plan: &Plan) -> Marker {
        let mut marker = Marker {
            why: plan.why.clone(),
            node: plan.node.clone(),
            may_clone: plan.allowance.may_clone,
            keep: plan.allowance.keep,
            failures: plan.failures.count,
            last_failure: plan.failures.last.clone(),
            hopeless: plan.failures.hopeless.as_ref().map(Hopeless::to_string),
            damaged_source: plan.failures.damaged_source.clone(),
            kept: plan.work.kept().map(Path::to_owned),
            kept_before: plan.earlier.kept.clone(),
            done: plan.earlier.done.as_deref().map(|done| Box::new(Marker::from(done))),
            restored: plan.has_own_files,
            planned_for: plan.planned_for.clone(),
            ticket: plan.ticket,
            worked_in: plan.worked_in.clone(),
            ..Marker::blank()
        };
        match &plan.work {
            Work::AwaitPrimary => {
                marker.was_empty = true;
                marker.apart = true;
            }
            Work::Rewind(rewind) => write_rewind(&mut marker, rewind),
            Work::Clone(clone) => write_clone(&mut marker, clone),
        }
        if let Some(primary) = plan.work.primary() {
            write_primary(&mut marker, primary);
        }
        if let Some(rewound) = plan.work.rewound() {
            write_rewound(&mut marker, rewound);
        }
        marker
    }
}

fn write_primary(marker: &mut Marker, primary: &Primary) {
    marker.primary = primary.node.clone();
    marker.timeline = primary.timeline.0;
    marker.system = primary.system.clone().unwrap_or_default();
    marker.host = primary.host.clone();
}

fn write_rewind(marker: &mut Marker, rewind: &Rewinding) {
    marker.task = Task::Rewind;
    marker.phase = match rewind.step {
        RewindStep::Planned => Phase::Planned,
        RewindStep::WalSaved | RewindStep::WalSavedAgain { .. } => Phase::Saved,
        RewindStep::Begun { .. } => Phase::Kept,
        RewindStep::FoundNothingToDo | RewindStep::Done { .. } => Phase::Done,
    };
    marker.crowded = rewind.lacks_connection;
}

fn write_rewound(marker: &mut Marker, rewound: &Rewound) {
    marker.touched = true;
    marker.identity = rewound.identity.clone();
    if let Some(first) = &rewound.first {
        marker.own = Some(first.own.to_string());
        marker.fork = Some(first.fork.to_string());
        marker.redo = first.redo.map(|redo| redo.to_string());
    }
    marker.replayed = match &rewound.replayed {
        Replayed::Nothing => None,
        Replayed::UpTo { history, end } => Some(format!("{end} {history}")),
        Replayed::Unreadable(text) => Some(text.clone()),
    };
    marker.version = Version::to_write(marker.replayed.is_some());
}

fn write_clone(marker: &mut Marker, clone: &Cloning) {
    marker.task = Task::Clone;
    match &clone.purpose {
        Purpose::Repair => {}
        Purpose::CatchUp => marker.spare = true,
        Purpose::Requested { standby } => {
            marker.requested = true;
            marker.from = standby.clone();
        }
    }
    marker.was_empty = matches!(clone.old, OldDirectory::Empty | OldDirectory::BeingFilled);
    marker.apart = clone.old == OldDirectory::Empty;
    marker.phase = match clone.step {
        CloneStep::Planned | CloneStep::MovingAside { .. } => Phase::Planned,
        CloneStep::Copying { .. } | CloneStep::Copied { .. } => Phase::Kept,
        CloneStep::Done { .. } => Phase::Done,
    };
    marker.whole = match clone.step {
        CloneStep::Planned | CloneStep::MovingAside { .. } | CloneStep::Copying { .. } => false,
        CloneStep::Copied { .. } => true,
        // The first release copied into the data directory itself, and had no such field.
        CloneStep::Done { .. } => !clone.copy.staging.is_empty(),
    };
    marker.percent = clone.copy.percent;
    marker.staging = clone.copy.staging.clone();
    marker.outside = clone.copy.outside.clone().into();
    marker.filled = clone.copy.filled.clone();
}

#[cfg(test)]
mod tests;
