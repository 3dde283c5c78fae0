//! What the releases up to 3632df2 made of a marker, field by field. The tests hold the plan against this, so it must
//! not follow later changes.

use super::super::{Marker, Phase, Task};
use crate::policy::rejoin::attempt::{Facts, FirstRewind, Progress, Source, source};
use crate::policy::rejoin::standing::Trouble;
use crate::types::{History, Lsn, Record, Rejoin};

pub(super) fn is_untouched(marker: &Marker) -> bool {
    match (marker.task, marker.phase) {
        _ if marker.touched => false,
        (Task::Rewind, phase) => matches!(phase, Phase::Planned | Phase::Saved),
        (Task::Clone, phase) => phase == Phase::Planned && marker.kept.is_none() && !marker.was_empty,
    }
}

pub(super) fn expects_rewound_directory(marker: &Marker) -> bool {
    match marker.task {
        Task::Rewind => !is_untouched(marker),
        Task::Clone => marker.phase == Phase::Planned && marker.kept.is_none() && marker.identity.is_some(),
    }
}

fn is_same(marker: &Marker, primary: &Record) -> bool {
    primary.primary.as_str() == marker.primary && primary.history.last().timeline.0 == marker.timeline
}

/// For a directory that is where it was.
pub(super) fn attempt_facts(marker: &Marker, primary: Option<&Record>, rejoin: Rejoin) -> Facts {
    let progress = match marker.task {
        _ if is_untouched(marker) => Progress::Untouched,
        Task::Clone if marker.whole => Progress::Copied,
        Task::Rewind => Progress::HalfRewound,
        Task::Clone => Progress::HalfCloned,
    };
    let same = primary.is_some_and(|primary| is_same(marker, primary));
    let parsed = |text: &String| {
        let (end, history) = text.split_once(' ').ok_or(())?;
        Ok((history.parse().map_err(drop)?, end.parse().map_err(drop)?))
    };
    let replayed = marker.replayed.as_ref().map(parsed).transpose();
    let first = marker.first_fork().map(|(history, fork)| FirstRewind { history, fork, replayed });
    let source = primary.map_or(Source::Nobody, |primary| source(progress, primary, same, first, || None));
    Facts { progress, source, rejoin, hopeless: marker.hopeless.clone().filter(|_| same) }
}

pub(super) fn state(marker: &Marker) -> String {
    let doing = if marker.task == Task::Rewind { "rewinding" } else { "cloning" };
    match (marker.task, marker.percent, marker.failures) {
        _ if marker.phase == Phase::Waiting => "waiting for a primary to clone from".to_owned(),
        _ if marker.crowded => format!("waiting for a connection to {}", marker.primary),
        (Task::Rewind, ..) if marker.hopeless.is_some() => "cannot be rewound".to_owned(),
        (_, _, failures) if failures > 1 => format!("{doing} fails"),
        (Task::Clone, Some(percent), _) => format!("cloning {percent} %"),
        _ => doing.to_owned(),
    }
}

pub(super) fn reason(marker: &Marker) -> String {
    let failure = marker.last_failure.as_deref().unwrap_or("see the system log");
    let cannot_be_rewound = marker.task == Task::Rewind && marker.hopeless.is_some();
    match (marker.task, marker.failures > 1 || cannot_be_rewound || marker.crowded) {
        _ if marker.phase == Phase::Waiting => {
            "the data directory is empty and waits for a primary to be cloned from".to_owned()
        }
        (Task::Rewind, true) => format!("the instance cannot be rewound: {failure}"),
        (Task::Clone, true) => format!("the instance cannot be cloned: {failure}"),
        (Task::Rewind, false) => "the instance is being rewound and will stream afterwards".to_owned(),
        (Task::Clone, false) => "the instance is being cloned and will stream afterwards".to_owned(),
    }
}

pub(super) fn new(task: Task, trouble: &Trouble) -> Marker {
    Marker::new(task, trouble, Rejoin::Clone, &"srv1".parse().unwrap(), 3)
}

fn retarget(marker: Marker, primary: &Record) -> Marker {
    Marker {
        phase: if marker.phase == Phase::Waiting { Phase::Planned } else { marker.phase },
        primary: primary.primary.to_string(),
        timeline: primary.history.last().timeline.0,
        system: primary.system.to_string(),
        host: Some(format!("{}.example", primary.primary)),
        ..marker
    }
}

pub(super) fn repair(task: Task, trouble: &Trouble, primary: &Record, old: Option<&Marker>) -> Marker {
    let (kept_before, was_done) = (old.and_then(Marker::first_kept), old.is_some_and(|old| old.phase == Phase::Done));
    let restored = old.is_some_and(|old| was_done || old.restored);
    let done = old.and_then(Marker::done_for_next);
    let old = old.filter(|_| !was_done);
    let new = Marker {
        failures: old.map_or(0, |old| old.failures),
        last_failure: old.and_then(|old| old.last_failure.clone()),
        kept_before: kept_before.cloned(),
        done,
        restored,
        hopeless: old.and_then(|old| attempt_facts(old, Some(primary), Rejoin::Clone).hopeless),
        ..new(task, trouble)
    };
    let saved = old.is_some_and(|old| old.phase == Phase::Saved && task == Task::Rewind);
    retarget(if saved { Marker { phase: Phase::Saved, ..new } } else { new }, primary)
}

pub(super) fn clone_instead(marker: Marker) -> Marker {
    let kept_before = marker.kept.or(marker.kept_before);
    Marker { task: Task::Clone, phase: Phase::Planned, kept: None, kept_before, crowded: false, ..marker }
}

pub(super) fn resumed(marker: Marker, primary: &Record) -> Marker {
    retarget(Marker { may_clone: true, keep: 3, hopeless: None, from: None, ..marker }, primary)
}

pub(super) fn again(marker: Marker, replayed: Option<(History, Lsn)>) -> Marker {
    let replayed = replayed.map(|(history, end)| format!("{end} {history}")).or(marker.replayed);
    Marker { phase: Phase::Kept, touched: true, replayed, hopeless: None, failures: 0, last_failure: None, ..marker }
}

pub(super) fn requested(old: &Marker, is_empty: bool, primary: &Record, from: Option<String>) -> Marker {
    let new = Marker {
        why: "an administrator asked for a new copy".to_owned(),
        requested: true,
        was_empty: is_empty,
        apart: is_empty,
        ..new(Task::Clone, &Trouble::Empty)
    };
    let marker = if old.phase == Phase::Waiting {
        new
    } else if old.phase != Phase::Done && !is_untouched(old) {
        let marker = Marker { requested: true, spare: false, failures: 0, last_failure: None, ..old.clone() };
        if marker.task == Task::Rewind { clone_instead(marker) } else { marker }
    } else {
        let restored = old.restored || old.phase == Phase::Done;
        Marker { kept_before: old.first_kept().cloned(), done: old.done_for_next(), restored, ..new }
    };
    Marker { from, ..resumed(marker, primary) }
}

/// Every marker that a worker may write next.
pub(super) fn by_worker(marker: &Marker) -> Vec<Marker> {
    if matches!(marker.phase, Phase::Waiting | Phase::Done) {
        return Vec::new();
    }
    let m = || Marker { crowded: false, ..marker.clone() };
    let mut next = vec![
        Marker { failures: marker.failures + 1, last_failure: Some("it failed".to_owned()), ..marker.clone() },
        Marker { ticket: 7, planned_for: Some("1 2".to_owned()), worked_in: vec!["/w".into()], ..marker.clone() },
        Marker { restored: !marker.restored, ..m() },
    ];
    match marker.task {
        Task::Rewind => next.extend(by_rewind(&m())),
        Task::Clone => next.extend(by_clone(&m())),
    }
    next
}

fn by_rewind(marker: &Marker) -> Vec<Marker> {
    let (m, text) = (|| marker.clone(), |text: &str| Some(text.to_owned()));
    let mut next = vec![
        Marker { crowded: true, last_failure: text("clients have taken all connections"), ..m() },
        Marker { hopeless: text("it is encrypted"), ..m() },
        Marker { hopeless: text("its WAL since the last common checkpoint is gone; run it"), ..m() },
        Marker { phase: Phase::Done, ..m() },
        clone_instead(m()),
    ];
    if marker.phase != Phase::Kept || marker.kept.is_none() {
        // An undone preparation leaves the same as a saved WAL.
        next.push(Marker { phase: Phase::Saved, ..m() });
        next.push(Marker {
            phase: Phase::Kept,
            touched: true,
            identity: text("1 2"),
            own: text("1@0/0#00000000000000ab"),
            fork: text("0/500"),
            redo: text("0/300"),
            kept: Some("/data.kept-rewind".into()),
            ..m()
        });
    }
    next
}

fn by_clone(marker: &Marker) -> Vec<Marker> {
    let m = || marker.clone();
    let outside = || "pg_wal /a volume/wal\n".to_owned().into();
    if marker.phase == Phase::Planned {
        return vec![
            Marker { kept: Some("/data.kept-clone".into()), outside: outside(), ..m() },
            Marker { kept: None, outside: Default::default(), ..m() },
            Marker { phase: Phase::Kept, ..m() },
        ];
    }
    let mut next = vec![Marker { whole: false, staging: ".copy-1".to_owned(), filled: "7 /wal\n".to_owned(), ..m() }];
    if marker.whole {
        next.push(Marker { apart: false, ..m() });
        next.push(Marker { apart: false, phase: Phase::Done, ..m() });
    } else if !marker.staging.is_empty() {
        next.push(Marker { percent: Some(35), ..m() });
        next.push(Marker { whole: true, ..m() });
        if marker.kept.is_some() && !marker.touched {
            next.push(Marker { phase: Phase::Planned, percent: None, filled: String::new(), ..m() });
        }
    }
    next
}
