//! Gets the archiver past files that another node has archived; see [`crate::policy::archive::duplicates`].

use super::round::{PAUSE_MS, Round};
use crate::instance::archive;
use crate::instance::process::progress;
use crate::instance::server::archiver;
use crate::policy::archive::duplicates::{Found, Mark, Outcome, Step, Waiting, after_look_up, newest_skipped, next};
use crate::policy::archive::extent::WalFile;
use crate::sys::ms_since_boot;
use crate::types::{Failure, Timeline};

pub(super) fn look_after(round: &mut Round<'_>, waiting: &[Waiting], own: Timeline) -> Result<(), Failure> {
    let earlier: Vec<_> = waiting.iter().map(|it| it.file).filter(|file| file.timeline() < own).collect();
    round.notes.incomplete.take_if(|name| !earlier.iter().any(|file| round.wal.name(*file) == *name));
    if earlier.is_empty() {
        return round.wal.forget_refusals(round.deadline).map_err(Failure::of);
    }
    let last = archiver::last_attempt(round.session, round.wal.segment(), round.deadline).map_err(Failure::of)?;
    let step = next(waiting, last, own);
    log::debug!("verdict on the WAL of earlier timelines: {step:?}, from {last:?}");
    let marks = match step {
        Step::Wait => Vec::new(),
        Step::LookUp(refused) => look_up(round, earlier.into_iter().skip_while(|file| *file != refused)),
        Step::Mark(marks) => {
            round.notes.unverified = round.notes.unverified.max(newest_skipped(&marks));
            marks
        }
        Step::CompleteSegment => {
            archiver::complete_segment(round.session, round.deadline).map_err(Failure::of)?;
            Vec::new()
        }
    };
    // The archiver may be blocked until the next round.
    round.notes.due_ms = 0;
    if marks.is_empty() {
        return Ok(());
    }
    for (file, _) in marks.iter().filter(|(_, mark)| *mark == Mark::Archived) {
        log::info!("skipping {}: the archive refuses it, since it has it already", round.wal.name(*file));
    }
    let leaves_nothing = waiting.iter().all(|it| marks.contains(&(it.file, Mark::Archived)));
    round.wal.mark(marks, round.deadline).map_err(Failure::of)?;
    progress::wake_archiver(round.cx.instance());
    // Otherwise `pg_stat_archiver` shows a failure last, for hours on a quiet database.
    if leaves_nothing && last.is_some_and(|it| it.outcome != Outcome::Archived) {
        archiver::complete_segment(round.session, round.deadline).map_err(Failure::of)?;
    }
    Ok(())
}

/// Asks the archive for the refused file, and then for those after it as long as it has them.
fn look_up(round: &mut Round<'_>, files: impl Iterator<Item = WalFile>) -> Vec<(WalFile, Mark)> {
    let mut marks = Vec::new();
    if ms_since_boot() < round.notes.refused_look_up_ms {
        return marks;
    }
    let deadline = round.deadline.at_most(round.deadline.remaining() * 2 / 3);
    for file in files {
        let name = round.wal.name(file);
        let found = archive::look_up(round.cx.instance(), &name, round.wal.size(file), deadline);
        if found != Found::Whole && !marks.is_empty() {
            break;
        }
        round.notes.incomplete = (found == Found::Incomplete).then_some(name);
        match after_look_up(found) {
            Some(mark) => marks.push((file, mark)),
            None => round.notes.refused_look_up_ms = ms_since_boot() + PAUSE_MS,
        }
        if found != Found::Whole {
            break;
        }
    }
    marks
}
