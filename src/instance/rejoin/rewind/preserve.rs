//! Keeping aside the WAL that a rewind overwrites, and putting back the part that the rewound instance needs.

use std::io::{self};
use std::path::Path;

use super::checks::{Replay, refuse_gap_at_first, refuse_other_fork, require_space_for_wal};
use super::context::{LONG, Rewind, SHORT, unreadable_history};
use super::program::Plan;
use crate::instance::archive::{self, unarchived};
use crate::instance::directories::kept::{self, EARLIER_FORK, NO_COMMIT, add_commits_to_list, new_name};
use crate::instance::files::control::ControlData;
use crate::instance::files::volume::require_space;
use crate::instance::rejoin::lost_commits::Diverged;
use crate::instance::rejoin::marker::{Marker, Phase};
use crate::instance::rejoin::own_wal;
use crate::instance::wal::segments::name_of_segment;
use crate::instance::wal::{reach, timelines};
use crate::policy::rejoin::attempt::RewindError;
use crate::sys::Deadline;
use crate::types::{Common, History, LostCommits, Lsn, Position, Timeline};

pub(super) fn fill_in(rewind: &Rewind<'_>, way: Replay, kept: &Path) -> io::Result<()> {
    let size = rewind.control_data().map_err(io::Error::other)?.segment_size.max(1);
    own_wal::fill_in(kept, rewind.instance.data_directory(), way.fork.segment_at(size), size)
}

/// Keeps the common WAL that is not archived yet. WAL that was set aside is moved back first, so that it is found.
pub(super) fn keep_unarchived(rewind: &Rewind<'_>, (fork, common): (Lsn, Timeline), kept: &Path) -> Result<(), String> {
    let (data, size) = (rewind.instance.data_directory(), rewind.control_data()?.segment_size.max(1));
    unarchived::give_back(&data.join("pg_wal")).map_err(|e| e.to_string())?;
    if rewind.archive_mode().is_some_and(|mode| mode == "off") {
        return Ok(());
    }
    own_wal::keep_unarchived(data, kept, (fork.segment_at(size), common), size)
}

pub(super) fn return_unarchived(rewind: &Rewind<'_>, kept: &Path) -> Result<(), String> {
    let data = rewind.instance.data_directory();
    // A standby with archive_mode=always has an archive of its own.
    if rewind.archive_mode().is_none_or(|mode| mode != "always") {
        unarchived::forget(&data.join("pg_wal")).map_err(|e| e.to_string())?;
    }
    own_wal::return_unarchived(kept, data)
}

/// Keeps more WAL if the current primary forked off earlier than the first source: only this instance has the WAL
/// between the two forks.
pub(super) fn keep_from_earlier_fork(
    rewind: &Rewind<'_>,
    marker: &Marker,
    kept: &Path,
    size: u64,
) -> Result<(), RewindError> {
    let Some((own, first)) = marker.first_fork() else { return Ok(()) };
    refuse_other_fork(rewind, marker, own.last().timeline)?;
    let theirs = History::of_file(Timeline(marker.timeline), &rewind.history_of_source(marker)?);
    let Common::Until(fork) = own.common(&theirs.map_err(unreadable_history)?) else { return Ok(()) };
    if fork >= first {
        return Ok(());
    }
    own_wal::save_earlier(rewind.instance.data_directory(), kept, fork.segment_at(size)..first.segment_at(size), size)?;
    let words = format!(
        "{EARLIER_FORK}{} in the end, which forked off at {fork}: what was written after that counts, too. Where pg_wal does \
         not reach back so far, the rest is in {}.",
        marker.primary,
        own_wal::EARLIER
    );
    Ok(add_commits_to_list(kept, &words).map_err(|e| format!("cannot write in {}: {e}", kept.display()))?)
}

pub(super) fn preserve(
    rewind: &Rewind<'_>,
    marker: &mut Marker,
    control: &ControlData,
    plan: &Plan,
) -> Result<(), RewindError> {
    let (instance, data) = (rewind.instance, rewind.instance.data_directory());
    let own = reach::whole_wal(instance, control, Deadline::after(LONG))?;
    let end = own.end.unwrap_or(control.redo);
    let timeline = own.history.last().timeline;
    let way = Replay { redo: redo_of(rewind, plan, control)?, fork: plan.fork };
    let (redo, size) = (way.redo, control.segment_size.max(1));
    if marker.phase != Phase::Saved {
        own_wal::begin(data)?;
    }
    restore_own_wal(rewind, &own.history, (plan.fork, end), size).map_err(RewindError::ByHand)?;
    own_wal::save(data, redo.segment_at(size), size)?;
    refuse_gap_at_first(rewind, way, plan, timeline, size)?;
    keep_unarchived(rewind, (plan.fork, plan.common), &own_wal::unfinished(data))?;
    own_wal::remove_made_in_advance(data, control.checkpoint.segment_at(size), size).map_err(|e| e.to_string())?;
    require_space_for_wal(rewind, size)?;
    let kept = new_name(data, timeline, plan.fork);
    let diverged = Diverged { instance, owner: &rewind.owner, source: &rewind.source };
    let commits = diverged.before_rewind(marker, control, Position { timeline, end: plan.fork });
    let records = statistics(rewind, timeline, (plan.fork, end), size);
    // The records tell whether there are any, also where it is not known whose they are.
    let commits = if records.starts_with(NO_COMMIT) { LostCommits::None } else { commits };
    let text = format!("{}{}{records}", describe(rewind, marker, timeline, (plan.fork, end)), kept::lines_for(commits));
    own_wal::finish(data, &kept, &text)?;
    log::info!("the WAL from {redo} to {end} is kept in {}", kept.display());
    (marker.own, marker.fork) = (Some(own.history.to_string()), Some(plan.fork.to_string()));
    (marker.redo, marker.kept) = (Some(redo.to_string()), Some(kept));
    Ok(())
}

/// Fetches from the archive the WAL beyond the fork that the instance's checkpoints have removed. `pg_rewind` would
/// fetch it too, but only after the rest was kept.
fn restore_own_wal(rewind: &Rewind<'_>, own: &History, (fork, end): (Lsn, Lsn), size: u64) -> Result<(), String> {
    let wal = rewind.instance.data_directory().join("pg_wal");
    let there = own_wal::numbers(&wal, size).map_err(|e| format!("cannot list the WAL: {e}"))?;
    let gone: Vec<_> = (fork.segment_at(size)..end.segment_at(size)).filter(|number| !there.contains(number)).collect();
    if gone.is_empty() || !rewind.has_archive() {
        return Ok(());
    }
    require_space(&wal, gone.iter().map(|_| size).sum())?;
    let name_of = |number: &u64| name_of_segment(own.timeline_at(Lsn((number + 1) * size)), *number, size);
    for name in gone.iter().filter_map(name_of) {
        if !archive::restore_segment(rewind.instance, &rewind.owner, &name, SHORT) {
            return Err(format!("{name} is gone from pg_wal, and restore_command cannot fetch it"));
        }
        unarchived::mark_done(&wal, &name).map_err(|e| format!("cannot update the archive status: {e}"))?;
    }
    Ok(())
}

/// Where the recovery of the rewound instance begins: the last common checkpoint's record has it.
fn redo_of(rewind: &Rewind<'_>, plan: &Plan, control: &ControlData) -> Result<Lsn, String> {
    let (instance, at) = (rewind.instance, plan.checkpoint);
    let youngest = timelines::youngest_timeline(instance, control);
    let timeline = timelines::timeline_of_file(instance, plan.timeline, youngest, at, control.segment_size);
    let record = timelines::waldump_record(instance, timeline, at, control.segment_size).map_err(|e| e.to_string())?;
    let line = record.last_line(Deadline::after(SHORT)).map_err(|e| e.to_string())?;
    let unreadable = || format!("the checkpoint at {} cannot be read: {line}", plan.checkpoint);
    redo_in(&line).filter(|redo| *redo <= plan.checkpoint).ok_or_else(unreadable)
}

/// The description of the kept directory, for its `README.txt`.
fn describe(rewind: &Rewind<'_>, marker: &Marker, timeline: Timeline, (fork, end): (Lsn, Lsn)) -> String {
    let (data, bytes) = (rewind.instance.data_directory().display(), end.bytes_beyond(fork));
    format!(
        "Why: {}\n\
         From: {data} on {}, timeline {timeline}\n\
         Beyond the fork at {fork}: {bytes} bytes of WAL, to {end}\n\n\
         pg_wal      the WAL from the last common checkpoint to the end\n\
         before-recovery  segments that crash recovery has changed, as they were before (if any)\n\
         pg_control  the control file\n\
         unarchived  WAL before the fork that is not archived yet, until the rewind is done\n\
         config      the node's own files: configuration, keys, logs; config.txt lists them\n\n\
         To see what was written there: pg_waldump -p pg_wal -t {timeline} -s {fork}\n\
         To get the rows back: see \"Getting the rows back\" in pgbaton-rejoin(7)\n\n",
        marker.why, marker.node,
    )
}

/// The transactions and rows beyond the fork, counted by kind of WAL record.
fn statistics(rewind: &Rewind<'_>, timeline: Timeline, way: (Lsn, Lsn), segment_size: u64) -> String {
    let Ok(program) = timelines::waldump(rewind.instance, timeline, way, segment_size) else { return String::new() };
    // Without an end position it would run into the end of the WAL, which is an error.
    let counted = program.args(["--stats=record", "-e", &way.1.to_string()]).output(Deadline::after(LONG));
    let Ok(output) = counted else { return "pg_waldump could not count the records.".to_owned() };
    let of_interest = |line: &&str| {
        let words = ["Transaction/", "Heap/", "Heap2/MULTI_INSERT", "Type "];
        words.iter().any(|word| line.trim_start().starts_with(word))
    };
    let lines: Vec<_> = output.stdout.lines().filter(of_interest).collect();
    let has_none = output.status.success() && lines.iter().all(|line| !kept::counts_commits(line));
    let none = if has_none { format!("{NO_COMMIT}\n") } else { String::new() };
    format!("{none}Records beyond the fork (Transaction/COMMIT: transactions; Heap: rows):\n{}", lines.join("\n"))
}

/// `... desc: CHECKPOINT_ONLINE redo 0/2000028; tli 1; ...`
fn redo_in(line: &str) -> Option<Lsn> {
    let (_, rest) = line.split_once("desc: CHECKPOINT_")?;
    let (_, rest) = rest.split_once(" redo ")?;
    rest.split(';').next()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn where_a_recovery_begins() {
        let line = "rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/02000060, prev 0/02000028, \
                    desc: CHECKPOINT_ONLINE redo 0/2000028; tli 1; prev tli 1; fpw true";
        assert_eq!(redo_in(line), Some(Lsn(0x200_0028)));
        assert_eq!(redo_in(&line.replace("CHECKPOINT_ONLINE", "RUNNING_XACTS")), None);
    }
}
