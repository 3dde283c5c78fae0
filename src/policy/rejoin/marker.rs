//! What follows from the marker that a rewind or clone keeps beside the data directory.
//!
//! # The next step
//!
//! What do `start` and `monitor` do about a rejoin, by the state of its marker?
//!
//! Before a stopped instance is started ([`at_start`]):
//!
//! | the rejoin | the data directory | step |
//! |---|---|---|
//! | none | | check the instance |
//! | waits for a primary | | end it and check again: the directory or the parameter may have changed |
//! | has a worker | | wait for the worker |
//! | was interrupted | filled by somebody else | remove the copy, end it and check again |
//! | was interrupted | replaced | end it and check the new directory |
//! | was interrupted | as it was left | resume it |
//! | is done | emptied since | end it and check again |
//! | is done | otherwise | launch; the marker stays until the server answers |
//!
//! In a monitor ([`at_monitor`]), the first row that fits:
//!
//! | the rejoin | and | step |
//! |---|---|---|
//! | has a worker | this is a probe | report its progress |
//! | has a worker | | watch the worker |
//! | is done | a server runs | watch its recovery |
//! | was interrupted | a server runs | it was started manually: see [`started_by_hand`] |
//! | any | a server runs, or this is a probe | monitor the server as usual |
//! | none | | monitor the server as usual |
//! | waits for a primary | | clone if there is one now |
//! | was interrupted | the directory was filled or replaced | report that, and leave it alone |
//! | was interrupted | | retry, if that [`is_due`] |
//! | is done | | launch |
//!
//! # The data meanwhile
//!
//! What is the data directory worth while a rewind or clone is pending, running or just done?
//!
//! | the rejoin | the data counts | there is an instance that may stand for election |
//! |---|---|---|
//! | none | yes | unless the directory is empty |
//! | waits for a primary | if an administrator has put a database there | unless the directory is empty |
//! | is running | until it changes the directory | no |
//! | was interrupted | unless it has changed the directory | if it has not and that is not empty, or the directory was put back |
//! | is done | once the server has begun to recover: it may have streamed since, and acknowledged commits | yes |
//! | has a marker that cannot be read | no | no |
//!
//! A server that is running is an instance, whatever the marker says.
//!
//! # A directory that was replaced
//!
//! Is a directory the one that a rewind has begun to change, or a database that somebody has put there since?
//!
//! A backup that is restored in place leaves the directories' identity unchanged, so the files have to decide.
//! `pg_rewind` writes its own `backup_label` when everything else is done, and then the control file, which says "in
//! archive recovery".
//!
//! | `backup_label` | the control file | the directory |
//! |---|---|---|
//! | of `pg_rewind` | whatever | is half rewound |
//! | | is the kept one | is half rewound |
//! | of a backup | another | was restored |
//! | none | another, and a server has replayed since the rewind, whose label it used last | is half rewound |
//! | none | says "in archive recovery" | cannot be determined: after a loss of power the label may be missing |
//! | none | was being copied from the source | is half rewound |
//! | none | says anything else | was restored, and a server has run there |
//!
//! # Versions
//!
//! What does a marker mean that an older or a newer agent wrote?
//!
//! Nodes are upgraded, and downgraded, one by one, possibly in the middle of a rejoin. A field that an older agent can
//! safely ignore is added with a default and without a new version. The version rises only when ignoring a field would do
//! harm, and a marker gets the lowest version that expresses it.

/// The state of a rejoin. `M` is its marker, which is only handed on to the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage<M> {
    /// None was begun, or it is over.
    None,
    /// An empty directory waits for a primary to clone from.
    Waiting(M),
    /// A worker is running.
    UnderWay(M),
    /// The worker failed or was killed.
    Interrupted(M),
    /// The directory is an instance again, whose server has not answered yet.
    Done(M),
}

impl<M> Stage<M> {
    /// The same stage with its marker borrowed.
    pub fn as_ref(&self) -> Stage<&M> {
        match self {
            Stage::None => Stage::None,
            Stage::Waiting(marker) => Stage::Waiting(marker),
            Stage::UnderWay(marker) => Stage::UnderWay(marker),
            Stage::Interrupted(marker) => Stage::Interrupted(marker),
            Stage::Done(marker) => Stage::Done(marker),
        }
    }

    /// The same stage with another view of its marker.
    pub fn map<N>(self, view: impl FnOnce(M) -> N) -> Stage<N> {
        match self {
            Stage::None => Stage::None,
            Stage::Waiting(marker) => Stage::Waiting(view(marker)),
            Stage::UnderWay(marker) => Stage::UnderWay(view(marker)),
            Stage::Interrupted(marker) => Stage::Interrupted(view(marker)),
            Stage::Done(marker) => Stage::Done(view(marker)),
        }
    }
}

/// What somebody else did to the data directory of an interrupted rejoin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Put an instance where the clone was to go.
    Filled,
    /// Put another directory in the place of one that the rejoin had not touched yet.
    Replaced,
}

/// The step before a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtStart<M> {
    /// Check whether the instance needs a rejoin.
    Check,
    /// End the rejoin, then check.
    End,
    /// End the rejoin of a directory that was replaced, then check.
    EndForReplacement,
    /// Remove the partial copy and end the rejoin, then check.
    RemoveCopy(M),
    /// Wait for the worker.
    AwaitWorker(M),
    /// Resume the rejoin.
    Resume(M),
    /// Launch the server, unless the rejoin turns out to have been in vain.
    Launch(M),
}

/// Decides the step before a start. The questions about the directory are asked only if needed.
pub fn at_start<M: Copy>(
    stage: Stage<M>,
    is_empty: impl FnOnce() -> bool,
    change: impl FnOnce(M) -> Option<Change>,
) -> AtStart<M> {
    match stage {
        Stage::None => AtStart::Check,
        Stage::Waiting(_) => AtStart::End,
        Stage::UnderWay(marker) => AtStart::AwaitWorker(marker),
        Stage::Interrupted(marker) => match change(marker) {
            Some(Change::Filled) => AtStart::RemoveCopy(marker),
            Some(Change::Replaced) => AtStart::EndForReplacement,
            None => AtStart::Resume(marker),
        },
        Stage::Done(_) if is_empty() => AtStart::End,
        Stage::Done(marker) => AtStart::Launch(marker),
    }
}

/// The step of a monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtMonitor<M> {
    /// Monitor the server as usual.
    Server,
    /// Only report the worker's progress.
    ReportProgress(M),
    /// Report the worker's progress, or terminate it if its source was lost.
    WatchWorker(M),
    /// Watch the recovery that follows the rejoin.
    WatchRecovery(M),
    /// Judge a server that an administrator has started.
    StartedByHand(M),
    /// Clone if there is a primary, otherwise keep waiting.
    CloneOrWait(M),
    /// Report that the directory was filled or replaced.
    ReportChange,
    /// Begin another attempt when one is due.
    Retry(M),
    /// Launch the server, unless the rejoin turns out to have been in vain.
    Launch(M),
}

/// Decides the step of a monitor. Whether a server `runs` and the `change` are asked only if needed.
pub fn at_monitor<M: Copy>(
    stage: Stage<M>,
    probe: bool,
    runs: impl Fn() -> bool,
    change: impl FnOnce(M) -> Option<Change>,
) -> AtMonitor<M> {
    match stage {
        Stage::None => AtMonitor::Server,
        Stage::UnderWay(marker) if probe => AtMonitor::ReportProgress(marker),
        Stage::UnderWay(marker) => AtMonitor::WatchWorker(marker),
        Stage::Done(marker) if runs() => AtMonitor::WatchRecovery(marker),
        Stage::Interrupted(marker) if runs() => AtMonitor::StartedByHand(marker),
        Stage::Waiting(_) if runs() => AtMonitor::Server,
        Stage::Waiting(_) | Stage::Interrupted(_) | Stage::Done(_) if probe => AtMonitor::Server,
        Stage::Waiting(marker) => AtMonitor::CloneOrWait(marker),
        Stage::Interrupted(marker) => change(marker).map_or(AtMonitor::Retry(marker), |_| AtMonitor::ReportChange),
        Stage::Done(marker) => AtMonitor::Launch(marker),
    }
}

/// Whether an interrupted rejoin is retried now. An untouched instance does not wait for the end of the pause if there
/// is no primary: it takes part in the election.
pub fn is_due(pause_is_over: bool, is_untouched: bool, has_primary: bool) -> bool {
    pause_is_over || is_untouched && !has_primary
}

/// Why a server that was started manually during a rejoin must be stopped; `None` if its directory is untouched. A half
/// rewound one mixes pages of two timelines. Any other one's data would be disregarded once it is down, as long as the
/// marker exists.
pub fn started_by_hand(is_untouched: bool, is_half_rewound: bool) -> Option<&'static str> {
    match (is_untouched, is_half_rewound) {
        (true, _) => None,
        (false, true) => Some("is half rewound, unless a backup was restored there"),
        (false, false) => Some("is being rewound or cloned, and contains another database"),
    }
}

/// Whether a rejoin has yet to change the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Untouched(pub bool);

/// How far a rejoin has got; `None` if its marker cannot be read.
pub type Marked = Option<Stage<Untouched>>;

/// Whether the directory's contents do not count.
pub fn holds_nothing(
    stage: Marked,
    is_missing: impl FnOnce() -> bool,
    has_begun_to_recover: impl FnOnce() -> bool,
) -> bool {
    match stage {
        Some(Stage::None) => false,
        Some(Stage::Waiting(_)) => is_missing(),
        Some(Stage::UnderWay(Untouched(untouched)) | Stage::Interrupted(Untouched(untouched))) => !untouched,
        Some(Stage::Done(_)) => !has_begun_to_recover(),
        None => true,
    }
}

/// Whether there is an instance that may stand for election.
pub fn has_instance(
    stage: Marked,
    is_running: bool,
    is_empty: impl FnOnce() -> bool,
    was_put_back: impl FnOnce() -> bool,
) -> bool {
    match stage {
        _ if is_running => true,
        Some(Stage::None | Stage::Waiting(_)) => !is_empty(),
        Some(Stage::Done(_)) => true,
        Some(Stage::Interrupted(Untouched(untouched))) => was_put_back() || (untouched && !is_empty()),
        Some(Stage::UnderWay(_)) | None => false,
    }
}

/// Whose `backup_label` a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// `pg_rewind` has written it.
    Rewind,
    /// It belongs to a backup.
    Backup,
    /// There is none, or nothing in it.
    None,
}

impl Label {
    /// By the text of the file.
    pub fn of(text: &str) -> Label {
        match text {
            _ if text.contains("pg_rewind") => Label::Rewind,
            _ if text.contains("START WAL LOCATION") => Label::Backup,
            _ => Label::None,
        }
    }
}

/// How the control file compares with the kept one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// It is the one that was kept before the rewind.
    Kept,
    /// It is another one, and says "in archive recovery".
    Recovering,
    /// It is as `pg_rewind` 13 leaves it on its way, which copies it like any other file (filemap.c): empty at first, then
    /// "in production" although no server has left a `postmaster.opts` there. And `PG_VERSION`, which only a restore would
    /// replace, still has the time that the rewind gave it.
    Copied,
    /// It is another one, and says anything else.
    Other,
    /// One of the two cannot be read.
    Unknown,
}

/// The evidence in a directory's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traces {
    /// Of `backup_label`.
    pub label: Label,
    /// Of the label that a server has used last (`backup_label.old`).
    pub used: Label,
    /// Of `global/pg_control`.
    pub control: Control,
    /// The agent has started a server there after the rewind, which has replayed WAL.
    pub has_replayed: bool,
}

/// What a directory is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The half rewound one, or a copy of it.
    Rewind,
    /// Another database.
    Another,
    /// It cannot be determined.
    Unknown,
}

/// Decides by the table above.
pub fn origin(traces: &Traces) -> Origin {
    match (traces.label, traces.control) {
        (Label::Rewind, _) | (_, Control::Kept) => Origin::Rewind,
        (_, Control::Unknown) => Origin::Unknown,
        (Label::Backup, _) => Origin::Another,
        (Label::None, _) if traces.has_replayed && traces.used == Label::Rewind => Origin::Rewind,
        (Label::None, Control::Copied) => Origin::Rewind,
        (Label::None, Control::Recovering) => Origin::Unknown,
        (Label::None, Control::Other) => Origin::Another,
    }
}

/// The format of a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// Version 1, or no version at all. It does not record whether a rewind has changed the directory, so that is assumed
    /// unless a rewind was only planned. It is read but never written.
    Older,
    /// Version 2. It is read as it is, and written unless version 3 is needed.
    Usual,
    /// Version 3: a server has replayed WAL since the rewind. An agent that ignored this would rewind the directory to any
    /// primary. It is read as it is.
    Replayed,
    /// Any other number, or (`None`) something that is not a number. Nothing else in the marker is trusted: the directory is
    /// neither started nor changed until the agent that wrote it is installed, or an administrator abandons the rejoin.
    Newer(Option<u64>),
}

impl Version {
    /// The highest version that this agent understands.
    pub const LATEST: u64 = 3;

    /// The version with this number.
    pub fn of(number: u64) -> Version {
        match number {
            1 => Version::Older,
            2 => Version::Usual,
            Version::LATEST => Version::Replayed,
            other => Version::Newer(Some(other)),
        }
    }

    /// The number to write: the lowest that expresses the marker.
    pub fn to_write(has_replayed: bool) -> u64 {
        if has_replayed { Version::LATEST } else { 2 }
    }

    /// Why a marker of this version must not be used, with the cure.
    pub fn refusal(self) -> Option<String> {
        let Version::Newer(number) = self else { return None };
        let (version, latest) = (number.map_or("unknown".to_owned(), |number| number.to_string()), Version::LATEST);
        Some(format!("it has version {version}, and this agent knows up to {latest}; install the agent that wrote it"))
    }

    /// Whether a rewind may have changed the directory, given what the marker `says` about that. In version 1 a planned clone
    /// may be the replacement for an interrupted rewind.
    pub fn is_touched(self, says: bool, is_planned_rewind: bool) -> bool {
        match self {
            Version::Older => says || !is_planned_rewind,
            Version::Usual | Version::Replayed => says,
            Version::Newer(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stage_has_its_step_before_a_start() {
        for (stage, is_empty, change, expected) in [
            (Stage::None, true, None, AtStart::Check),
            (Stage::Waiting(()), true, None, AtStart::End),
            (Stage::UnderWay(()), true, Some(Change::Filled), AtStart::AwaitWorker(())),
            (Stage::Interrupted(()), false, Some(Change::Filled), AtStart::RemoveCopy(())),
            (Stage::Interrupted(()), false, Some(Change::Replaced), AtStart::EndForReplacement),
            (Stage::Interrupted(()), true, None, AtStart::Resume(())),
            (Stage::Done(()), true, None, AtStart::End),
            (Stage::Done(()), false, Some(Change::Replaced), AtStart::Launch(())),
        ] {
            assert_eq!(at_start(stage, || is_empty, |()| change), expected, "{stage:?} {is_empty} {change:?}");
        }
    }

    #[test]
    fn every_stage_has_its_step_in_a_monitor() {
        use AtMonitor::{
            CloneOrWait, Launch, ReportProgress, Retry, Server, StartedByHand, WatchRecovery, WatchWorker,
        };
        let cases = [(false, false), (false, true), (true, false), (true, true)];
        for (stage, expected) in [
            (Stage::None, [Server; 4]),
            (Stage::Waiting(()), [CloneOrWait(()), Server, Server, Server]),
            (Stage::UnderWay(()), [WatchWorker(()), WatchWorker(()), ReportProgress(()), ReportProgress(())]),
            (Stage::Interrupted(()), [Retry(()), StartedByHand(()), Server, StartedByHand(())]),
            (Stage::Done(()), [Launch(()), WatchRecovery(()), Server, WatchRecovery(())]),
        ] {
            assert_eq!(cases.map(|(probe, runs)| at_monitor(stage, probe, || runs, |()| None)), expected, "{stage:?}");
        }
        for change in [Change::Filled, Change::Replaced] {
            assert_eq!(at_monitor(Stage::Interrupted(()), false, || false, |()| Some(change)), AtMonitor::ReportChange);
        }
    }

    #[test]
    fn only_an_untouched_instance_without_a_primary_skips_the_pause() {
        for (is_over, is_untouched, has_primary, expected) in [
            (true, false, true, true),
            (false, true, false, true),
            (false, true, true, false),
            (false, false, false, false),
        ] {
            assert_eq!(is_due(is_over, is_untouched, has_primary), expected, "{is_over} {is_untouched} {has_primary}");
        }
    }

    #[test]
    fn only_an_untouched_instance_may_be_started_manually() {
        assert_eq!((started_by_hand(true, true), started_by_hand(true, false)), (None, None));
        assert!(started_by_hand(false, true).unwrap().contains("half rewound"));
        assert!(started_by_hand(false, false).unwrap().contains("another database"));
    }

    /// `None`: must not be asked.
    #[test]
    fn which_data_counts() {
        for (stage, missing, recovers, expected) in [
            (Some(Stage::None), None, None, false),
            (Some(Stage::Waiting(Untouched(true))), Some(true), None, true),
            (Some(Stage::Waiting(Untouched(true))), Some(false), None, false),
            (Some(Stage::UnderWay(Untouched(true))), None, None, false),
            (Some(Stage::UnderWay(Untouched(false))), None, None, true),
            (Some(Stage::Interrupted(Untouched(true))), None, None, false),
            (Some(Stage::Interrupted(Untouched(false))), None, None, true),
            (Some(Stage::Done(Untouched(false))), None, Some(true), false),
            (Some(Stage::Done(Untouched(false))), None, Some(false), true),
            (None, None, None, true),
        ] {
            assert_eq!(holds_nothing(stage, || missing.unwrap(), || recovers.unwrap()), expected, "{stage:?}");
        }
    }

    #[test]
    fn where_there_is_an_instance() {
        for (stage, is_running, empty, put_back, expected) in [
            (None, true, None, None, true),
            (None, false, None, None, false),
            (Some(Stage::None), false, Some(false), None, true),
            (Some(Stage::None), false, Some(true), None, false),
            (Some(Stage::Waiting(Untouched(true))), false, Some(false), None, true),
            (Some(Stage::Waiting(Untouched(true))), false, Some(true), None, false),
            (Some(Stage::UnderWay(Untouched(true))), false, None, None, false),
            (Some(Stage::Interrupted(Untouched(false))), false, None, Some(true), true),
            (Some(Stage::Interrupted(Untouched(false))), false, None, Some(false), false),
            (Some(Stage::Interrupted(Untouched(true))), false, Some(false), Some(false), true),
            (Some(Stage::Interrupted(Untouched(true))), false, Some(true), Some(false), false),
            (Some(Stage::Done(Untouched(false))), false, None, None, true),
        ] {
            let found = has_instance(stage, is_running, || empty.unwrap(), || put_back.unwrap());
            assert_eq!(found, expected, "{stage:?} {is_running} {empty:?} {put_back:?}");
        }
    }

    #[test]
    fn a_label_is_known_by_its_text() {
        for (text, label) in [
            ("START WAL LOCATION: 0/2000028\nBACKUP METHOD: pg_rewind\n", Label::Rewind),
            ("START WAL LOCATION: 0/2000028\nBACKUP METHOD: streamed\n", Label::Backup),
            ("", Label::None),
        ] {
            assert_eq!(Label::of(text), label);
        }
    }

    #[test]
    fn every_trace() {
        use Label::{Backup, None, Rewind};
        for (label, used, control, has_replayed, expected) in [
            (Rewind, None, Control::Recovering, false, Origin::Rewind),
            (None, Backup, Control::Kept, false, Origin::Rewind),
            (Backup, Rewind, Control::Other, true, Origin::Another),
            (Backup, None, Control::Recovering, false, Origin::Another),
            (None, Rewind, Control::Other, true, Origin::Rewind),
            (None, Backup, Control::Other, true, Origin::Another),
            (None, Rewind, Control::Other, false, Origin::Another),
            (None, Backup, Control::Recovering, false, Origin::Unknown),
            (None, None, Control::Copied, false, Origin::Rewind),
            (Backup, None, Control::Copied, false, Origin::Another),
            (None, None, Control::Unknown, false, Origin::Unknown),
        ] {
            let traces = Traces { label, used, control, has_replayed };
            assert_eq!(origin(&traces), expected, "{traces:?}");
        }
    }

    #[test]
    fn every_version_has_its_rule() {
        for (number, version, is_refused, planned_rewind_is_touched, other_is_touched) in [
            (0, Version::Newer(Some(0)), true, true, true),
            (1, Version::Older, false, false, true),
            (2, Version::Usual, false, false, false),
            (3, Version::Replayed, false, false, false),
            (4, Version::Newer(Some(4)), true, true, true),
        ] {
            assert_eq!((Version::of(number), version.refusal().is_some()), (version, is_refused));
            assert_eq!(version.is_touched(false, true), planned_rewind_is_touched, "{number}");
            assert_eq!(version.is_touched(false, false), other_is_touched, "{number}");
            assert!(version.is_touched(true, true), "{number}");
        }
        assert!(Version::Newer(None).refusal().unwrap().contains("version unknown"));
        assert_eq!([false, true].map(Version::to_write), [2, 3]);
    }
}
