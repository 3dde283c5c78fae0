//! Rewinding, with the traps of `pg_rewind` closed:
//!
//! - it refuses a directory that was not stopped cleanly, and its own cure fails on a standby's directory: PostgreSQL's
//!   single-user mode refuses `standby.signal`;
//! - that recovery ends with a checkpoint, which removes the WAL that the rewind needs next;
//! - before version 16 it sees nothing to do until the source has made a checkpoint on its new timeline;
//! - interrupted, it leaves a directory that looks like an instance, and whose WAL it has partly replaced;
//! - it takes what WAL the source has, and says that it is done also when that does not begin where the recovery will;
//! - it copies the source's configuration files over the node's own;
//! - it brings each file of the directory to disk by itself, and so does the recovery before it: with thousands of files, most
//!   of them untouched, on a busy disk, that is most of the time that it takes.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::hold::Hold;
use super::keep_aside::{
    NO_COMMIT, add_commits_to_list, clear_way, new_name, refuse_without_room, remove_oldest, restore_after_rewind,
    restore_own_files, restore_wal, room, take_away_of_source,
};
use super::lock::Lock;
use super::marker::{Marker, Phase, identity};
use super::outside::{links, refuse_encrypted, refuse_missing_tablespace, stranger_in_tablespaces, stranger_in_wal};
use super::source::Source;
use super::target_archive::{self, Lent};
use super::{own_files, own_wal, shape};
use crate::instance::files::control::{self, ControlData};
use crate::instance::files::signal_file::{self, RECOVERY_SIGNAL};
use crate::instance::files::{settings, words};
use crate::instance::process::environment;
use crate::instance::process::launch::{self, REWINDABLE};
use crate::instance::server::standbys::WRITE_A_RECORD;
use crate::instance::wal::timelines::{self, name_of_segment, parse_segment_name, read_history_by};
use crate::instance::wal::{gap, reach, unarchived};
use crate::instance::{Instance, LOST_AND_FOUND};
use crate::policy::rejoin::attempt::first_gap;
use crate::sys::{Deadline, Output, Owner, Pace, Program, ProgramError, sync_filesystem_of, sync_tells_errors};
use crate::types::{Common, Gather, History, Lsn, ParsePositionError, SlotName, Timeline};

/// A copy of any size must be able to end; the worker's end is the agent's business.
const LONG: Duration = Duration::from_secs(7 * 24 * 3600);
const SHORT: Duration = Duration::from_secs(60);

/// How long a client is waited for to make room. Then a clone is begun where that is allowed, and else the cluster looked at again.
const CROWDED: Duration = Duration::from_secs(120);

/// How long the source may take for the checkpoint that follows its promotion.
const CHECKPOINT: Duration = Duration::from_secs(300);

/// What `pg_rewind` says of a target that can follow as it is, and of a source that shows an older timeline (pg_rewind.c).
const NOT_REQUIRED: &str = "no rewind required";

/// Why an instance was not rewound.
pub(super) enum RewindError {
    /// It may work another time.
    Now(String),
    /// It will never work with this directory.
    Never(String),
    /// It will not before somebody has corrected something, which the reason names. A clone needs none of that.
    ByHand(String),
}

impl From<String> for RewindError {
    fn from(reason: String) -> Self {
        RewindError::Now(reason)
    }
}

fn unreadable_history(error: ParsePositionError) -> String {
    format!("the source's history cannot be read: {error}")
}

/// Everything that a rewind works with.
pub(super) struct Rewind<'a> {
    pub(super) instance: &'a Instance,
    pub(super) owner: Owner,
    pub(super) source: Source,
    pub(super) lock: &'a Lock,
}

impl Rewind<'_> {
    /// Goes on from where the marker says.
    pub(super) fn run(&self, marker: &mut Marker) -> Result<Option<Hold>, RewindError> {
        let data = self.instance.data_directory();
        self.refuse_unfit_source(marker)?;
        // The checkpoint removes the WAL from before it, where the timelines part, too.
        let hold = Hold::begin(&self.source, self.instance, &self.owner, marker.ticket, self.lock);
        self.await_checkpoint(Timeline(marker.timeline))?;
        let mut intact = marker.is_untouched().then(|| marker.clone());
        match (marker.phase, &marker.kept) {
            (Phase::Waiting | Phase::Planned | Phase::Saved, _) | (_, None) => {
                if !self.prepare(marker)? {
                    log::info!("pg_rewind finds nothing to rewind: the instance can follow as it is");
                    return self.make_standby().map(|()| hold);
                }
            }
            (Phase::Kept | Phase::Done, Some(kept)) if !kept.is_dir() => {
                return Err(RewindError::ByHand(format!(
                    "{} is gone, and an interrupted rewind cannot go on without it; put it back, or set rejoin=clone",
                    kept.display()
                )));
            }
            (Phase::Kept | Phase::Done, Some(kept)) => {
                marker.refuse_another(data)?;
                log::info!("going on with an interrupted rewind; its WAL is put back from {}", kept.display());
                restore_wal(kept, data).map_err(|e| format!("cannot put the WAL back from {}: {e}", kept.display()))?;
                shape::put_back(kept, data).map_err(|e| format!("cannot put the files back as they were: {e}"))?;
                let size = self.control_data()?.segment_size.max(1);
                self.keep_from_earlier_fork(marker, kept, size)?;
                let checked = |way: Way| {
                    // One that was done in vain has got it back.
                    self.keep_unarchived((way.fork, Timeline(0)), kept)?;
                    self.refuse_gap(way, &kept.join("pg_wal"), way.fork.0 / size)
                };
                Way::of(marker).map_or(Ok(()), checked)?;
            }
        }
        let rewound = self.rewind_and_restore(marker, &mut intact);
        if let Some(before) = intact {
            self.take_back(marker, before).unwrap_or_else(|why| log::warn!("it counts as half rewound: {why}"));
        }
        rewound?;
        self.make_standby().map(|()| hold)
    }

    /// `pg_rewind` has not begun, so that this is the instance that it was: all that is left of the data, should the source be lost.
    fn take_back(&self, marker: &mut Marker, before: Marker) -> Result<(), String> {
        let data = self.instance.data_directory();
        let Some(kept) = marker.kept.clone() else { return Ok(()) };
        restore_own_files(&kept, data)?;
        own_wal::return_unarchived(&kept, data)?;
        let untouched = Marker { phase: Phase::Saved, crowded: marker.crowded, ..before };
        untouched.write(data).map_err(|e| format!("cannot write the marker: {e}"))?;
        *marker = untouched;
        own_wal::reopen(data, &kept).unwrap_or_else(|why| log::warn!("{} is left: {why}", kept.display()));
        Ok(())
    }

    /// `intact` is the marker of the instance as it was, for as long as nothing of the source has come into it.
    fn rewind_and_restore(&self, marker: &mut Marker, intact: &mut Option<Marker>) -> Result<(), RewindError> {
        let data = self.instance.data_directory();
        let note = |marker: &mut Marker, restored: bool| {
            marker.restored = restored;
            marker.write(data).map_err(|e| format!("cannot write the marker: {e}"))
        };
        if let Some(kept) = &marker.kept {
            self.source.look_in(kept);
        }
        note(marker, false)?;
        if let Some(kept) = &marker.kept {
            clear_way(kept, data)?;
            own_wal::clear_unarchived(kept, data).map_err(|e| format!("cannot take WAL out of the way: {e}"))?;
        }
        // What a program for archives has fetched in advance for the dry run would change while it is removed.
        let _ = stranger_in_wal(data);
        self.rewind_durably(marker, intact)?;
        self.end_recovery_of_idle_source();
        let way = Way::of(marker);
        if let Some((own, fork)) = marker.first_fork() {
            let removed = own_wal::remove_diverged(data, &own, fork, self.control_data()?.segment_size);
            removed.map_err(|e| format!("cannot remove the WAL beyond the fork: {e}"))?;
        }
        if let Some(kept) = marker.kept.clone() {
            restore_after_rewind(&kept, data).map_err(|e| format!("cannot put the configuration back: {e}"))?;
            note(marker, true)?;
            let filled = way.map_or(Ok(()), |way| self.fill_in(way, &kept));
            filled.map_err(|e| format!("cannot put the common WAL back: {e}"))?;
            self.return_unarchived(&kept).map_err(|e| format!("cannot put back what is to be archived: {e}"))?;
        }
        if marker.host.is_some() {
            self.source.name_primary(data).map_err(|e| format!("cannot write primary_conninfo: {e}"))?;
        }
        self.leave_slot().map_err(|e| format!("cannot write primary_slot_name: {e}"))?;
        way.map_or(Ok(()), |way| self.refuse_gap(way, &data.join("pg_wal"), u64::MAX))
    }

    /// `pg_rewind` notes where the source would write next as the end of the recovery (`perform_rewind`). Behind a segment that was just ended
    /// that is after the header of the next, where no record ends: without one more the instance would never be consistent.
    fn end_recovery_of_idle_source(&self) {
        let written = self.source.ask(self.instance, &self.owner, WRITE_A_RECORD, Deadline::after(SHORT));
        written.map(drop).unwrap_or_else(|why| log::info!("the source writes nothing for this instance: {why}"));
    }

    /// The name is that of a slot on an earlier primary. Its server needs WAL before a monitor can ask it, and gets none by a slot that is
    /// not there; the first monitor that can sets it again.
    fn leave_slot(&self) -> io::Result<()> {
        let name = settings::setting(self.instance, "primary_slot_name", Deadline::after(SHORT));
        if name.is_none_or(|name| SlotName::recognized(&name).is_none()) {
            return Ok(());
        }
        let path = self.instance.data_directory().join("postgresql.auto.conf");
        let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        writeln!(file, "primary_slot_name = ''")?;
        file.sync_all()
    }

    /// Another attempt was planned for what was published, and the address may lead elsewhere by now.
    fn refuse_unfit_source(&self, marker: &Marker) -> Result<(), RewindError> {
        let sql = "select system_identifier || ' ' || pg_is_in_recovery() from pg_control_system()";
        let answer = self.source.ask(self.instance, &self.owner, sql, Deadline::after(SHORT)).map_err(refused)?;
        // A control file that an interrupted rewind has left half is put back later.
        let own = self.control_data().map_or(marker.system.clone(), |control| control.system.to_string());
        match answer.split_once(' ') {
            Some((theirs, _)) if theirs != own && !own.is_empty() => Err(RewindError::Now(format!(
                "primary_conninfo leads to another cluster: its system identifier is {theirs}, this one's {own}; correct it"
            ))),
            Some((_, "false")) => Ok(()),
            _ => Err(RewindError::Now(format!(
                "primary_conninfo leads to a standby and not to {}; waiting until it does",
                marker.primary
            ))),
        }
    }

    /// `pg_rewind` brings the source's control file, by which each page has a checksum: those that it does not bring would have none.
    fn refuse_without_checksums(&self, control: &ControlData) -> Result<(), RewindError> {
        let theirs = self
            .source
            .ask(self.instance, &self.owner, "show data_checksums", Deadline::after(SHORT))
            .map_err(refused)?;
        if control.checksums || theirs != "on" {
            return Ok(());
        }
        Err(RewindError::ByHand(
            "the primary has data checksums and this instance has none, so that it could not read its pages after a rewind; turn them on \
             with pg_checksums --enable, or set rejoin=clone"
                .to_owned(),
        ))
    }

    /// Reads what `pg_rewind` reads there only after it has said what it will do: all directories (`libpq_traverse_files` in
    /// libpq_source.c), and files in parts.
    fn refuse_unreadable_source(&self) -> Result<(), RewindError> {
        const ALL: &str = "with recursive files(path, is_directory) as (\
            select name, (pg_stat_file(name, true)).isdir from pg_ls_dir('.', true, false) name union all \
            select path || '/' || name, (pg_stat_file(path || '/' || name, true)).isdir \
            from files, pg_ls_dir(path, true, false) name where is_directory) \
            select count(*) + length(pg_read_binary_file('PG_VERSION', 0, 1, true)) from files";
        let answer = self.source.ask(self.instance, &self.owner, ALL, Deadline::after(LONG));
        answer.map(drop).map_err(refused)
    }

    /// The WAL from which on a recovery would stop after the rewind: this node has it not, before this segment, and the source has not.
    fn gap(&self, way: Way, wal: &Path, before: u64) -> Result<Option<Gap>, String> {
        let size = self.control_data()?.segment_size.max(1);
        let Some(names) = self.wal_of_source() else { return Ok(None) };
        let theirs = names.lines().filter_map(|name| parse_segment_name(name, size));
        let youngest = theirs.clone().map(|(timeline, _)| timeline).max();
        let theirs = theirs.map(|(_, number)| number).into_set();
        let mut ours = own_wal::numbers(wal, size).map_err(|e| format!("cannot list the WAL: {e}"))?;
        ours.retain(|number| *number < before);
        let gap = first_gap(way.redo.0 / size, &ours, &theirs).zip(youngest);
        let oldest = theirs.first().copied().unwrap_or_default();
        Ok(gap.map(|(number, youngest)| Gap { number, oldest, youngest, size }))
    }

    /// Refuses a rewind after which the recovery would stop. Where there is an archive, the server asks that.
    fn refuse_gap(&self, way: Way, wal: &Path, before: u64) -> Result<(), RewindError> {
        let gap = if self.has_archive() { None } else { self.gap(way, wal, before)? };
        gap.map_or(Ok(()), |gap| Err(RewindError::Never(gap.to_string())))
    }

    /// The same before anything is changed, with a look into the archive: that may be incomplete, or another node's. It may be away for a
    /// while, too.
    fn refuse_gap_at_first(&self, way: Way, plan: &Plan, own: Timeline, size: u64) -> Result<(), RewindError> {
        let wal = own_wal::unfinished(self.instance.data_directory()).join("pg_wal");
        let Some(gap) = self.gap(way, &wal, plan.fork.0 / size)? else { return Ok(()) };
        if !self.has_archive() {
            return Err(RewindError::Never(gap.to_string()));
        }
        match gap.names(plan, own).iter().any(|name| unarchived::is_in_archive(self.instance, &self.owner, name, SHORT))
        {
            true => Ok(()),
            false => Err(RewindError::ByHand(format!("{gap}; restore_command does not bring it"))),
        }
    }

    /// The names of its files, by the rights that `pg_rewind` needs, too.
    fn wal_of_source(&self) -> Option<String> {
        let sql = "select pg_ls_dir('pg_wal', true, false)";
        let names = self.source.ask(self.instance, &self.owner, sql, Deadline::after(SHORT));
        names.map_err(|e| log::info!("the source does not tell what WAL it has: {e}")).ok()
    }

    /// `pg_rewind` brings all WAL of the source before it removes any here, and half-way there is no way back. What has a second
    /// name is taken out of its way.
    fn refuse_without_room_for_wal(&self, segment_size: u64) -> Result<(), RewindError> {
        let wal = self.instance.data_directory().join("pg_wal");
        let theirs = self.wal_of_source().unwrap_or_default();
        let theirs = theirs.lines().filter(|name| parse_segment_name(name, segment_size).is_some());
        let is_new = |name: &&str| fs::symlink_metadata(wal.join(name)).map_or(true, |here| here.nlink() > 1);
        let (new, free) = (theirs.filter(is_new).map(|_| segment_size).sum::<u64>(), room(&wal)?);
        if new <= free {
            return Ok(());
        }
        Err(RewindError::ByHand(format!(
            "a rewind brings {} MB of the source's WAL, and {} has {} MB of room; enlarge that volume, and delete nothing in pg_wal",
            new >> 20,
            wal.display(),
            free >> 20
        )))
    }

    fn fill_in(&self, way: Way, kept: &Path) -> io::Result<()> {
        let size = self.control_data().map_err(io::Error::other)?.segment_size.max(1);
        own_wal::fill_in(kept, self.instance.data_directory(), way.fork.0 / size, size)
    }

    /// What is set aside is in its place again before, so that it is found.
    fn keep_unarchived(&self, (fork, common): (Lsn, Timeline), kept: &Path) -> Result<(), String> {
        let (data, size) = (self.instance.data_directory(), self.control_data()?.segment_size.max(1));
        unarchived::give_back(&data.join("pg_wal")).map_err(|e| e.to_string())?;
        if self.archive_mode().is_some_and(|mode| mode == "off") {
            return Ok(());
        }
        own_wal::keep_unarchived(data, kept, (fork.0 / size, common), size)
    }

    fn return_unarchived(&self, kept: &Path) -> Result<(), String> {
        let data = self.instance.data_directory();
        // One that archives by itself has an archive of its own.
        if self.archive_mode().is_none_or(|mode| mode != "always") {
            unarchived::forget(&data.join("pg_wal")).map_err(|e| e.to_string())?;
        }
        own_wal::return_unarchived(kept, data)
    }

    /// WAL of this instance that is gone from it may be in the archive.
    fn archive_options(&self) -> (Vec<String>, Option<Lent>) {
        let (major, data) = (self.instance.major_version().unwrap_or_default(), self.instance.data_directory());
        let settings = settings::settings(self.instance, &["restore_command", "config_file"], Deadline::after(SHORT));
        let settings = settings.unwrap_or_default();
        let get = |name: &str| settings.get(name).map_or("", String::as_str);
        let config_file = get("config_file");
        let is_found = target_archive::is_found(config_file, data);
        let (options, file) = target_archive::told(major, get("restore_command"), config_file, is_found);
        match file.map(|text| Lent::put(data, &text)).transpose() {
            Ok(lent) => (options, lent),
            Err(error) => {
                log::info!("pg_rewind cannot be told of restore_command: {}/postgresql.conf: {error}", data.display());
                (Vec::new(), None)
            }
        }
    }

    fn archive_mode(&self) -> Option<String> {
        settings::setting(self.instance, "archive_mode", Deadline::after(SHORT))
    }

    fn has_archive(&self) -> bool {
        settings::setting(self.instance, "restore_command", Deadline::after(SHORT)).is_some()
    }

    /// What it has written is on disk when this returns.
    fn rewind_durably(&self, marker: &mut Marker, intact: &mut Option<Marker>) -> Result<(), RewindError> {
        let by_volume = sync_tells_errors();
        let (program, _lent) = self.pg_rewind(if by_volume { &["--no-sync"] } else { &[] });
        let output = self.once_let_in(marker, || {
            let output = program.output(Deadline::after(LONG));
            intact.take_if(|_| !output.as_ref().is_ok_and(has_written_nothing));
            output
        })?;
        if !output.status.success() {
            let taken =
                marker.kept.iter().try_for_each(|kept| take_away_of_source(kept, self.instance.data_directory()));
            taken.unwrap_or_else(|why| log::warn!("what the rewind has brought besides is left: {why}"));
            return Err(failure_of(&output, || self.has_archive()));
        }
        if output.stderr.contains(NOT_REQUIRED) {
            return Err(RewindError::Now(format!(
                "pg_rewind says '{NOT_REQUIRED}' of a directory that is to be rewound"
            )));
        }
        if by_volume {
            self.sync_volumes().map_err(|e| format!("cannot bring the rewound directory to disk: {e}"))?;
        }
        Ok(())
    }

    /// `pg_rewind` has to be let in as a client is. Clients may have taken all connections to wait for this very standby, so
    /// it takes the place of the first one that goes.
    fn once_let_in(
        &self,
        marker: &mut Marker,
        mut run: impl FnMut() -> Result<Output, ProgramError>,
    ) -> Result<Output, RewindError> {
        let (patience, mut pace) = (Deadline::after(CROWDED), Pace::up_to(Duration::from_secs(1)));
        loop {
            let output = run().map_err(|e| e.to_string())?;
            let has_begun = output.status.success() || Plan::parse(&output.stderr).is_some();
            let is_crowded = !has_begun && self.source.is_crowded(self.instance, &self.owner);
            let had_to_wait = marker.crowded;
            if is_crowded != had_to_wait {
                marker.crowded = is_crowded;
                marker.last_failure = is_crowded.then(|| crowded(&marker.primary));
                marker.last_failure.iter().for_each(|why| log::warn!("{why}"));
                marker.write(self.instance.data_directory()).map_err(|e| format!("cannot write the marker: {e}"))?;
            }
            // Room may have been made since it ran.
            if has_begun || !(is_crowded || had_to_wait) {
                return Ok(output);
            }
            if !pace.step(patience) {
                return Err(RewindError::ByHand(crowded(&marker.primary)));
            }
        }
    }

    /// The volumes of the data directory, the WAL and the tablespaces.
    fn sync_volumes(&self) -> io::Result<()> {
        let data = self.instance.data_directory();
        sync_filesystem_of(data)?;
        links(data).iter().try_for_each(|link| sync_filesystem_of(link))
    }

    fn make_standby(&self) -> Result<(), RewindError> {
        let made = signal_file::make_standby(self.instance.data_directory());
        made.map_err(|e| RewindError::Now(format!("cannot create standby.signal: {e}")))
    }

    /// Finds out what a rewind would do, and keeps aside what it would overwrite. False when there is
    /// nothing to do.
    fn prepare(&self, marker: &mut Marker) -> Result<bool, RewindError> {
        refuse_closed_files(self.instance.data_directory(), self.owner.name())?;
        refuse_strangers(self.instance.data_directory())?;
        self.refuse_unreadable_source()?;
        // Before the recovery, which makes anew what it does not find.
        refuse_missing_tablespace(self.instance.data_directory())?;
        refuse_encrypted(self.instance.data_directory()).map_err(RewindError::Never)?;
        let mut control = self.control_data()?;
        self.refuse_without_checksums(&control)?;
        self.refuse_other_fork(marker, timelines::youngest_timeline(self.instance, &control))?;
        self.refuse_break(&control)?;
        if !control.was_stopped_cleanly() || control.lags_behind_timeline() || self.has_more_than_replayed(&control)? {
            self.refuse_same_timeline(marker, &control)?;
            self.save_before_recovery(marker, &control)?;
            self.recover_alone().map_err(RewindError::ByHand)?;
            control = self.control_data()?;
        }
        let Some(plan) = self.plan(marker)? else { return Ok(false) };
        self.keep_aside(marker, &control, &plan)?;
        (marker.phase, marker.touched) = (Phase::Kept, true);
        marker.identity = identity(self.instance.data_directory());
        marker.write(self.instance.data_directory()).map_err(|e| format!("cannot write the marker: {e}"))?;
        // Not before: an attempt that ends meanwhile would be followed by one that pushes out another.
        let (data, kept) = (self.instance.data_directory(), marker.kept.as_deref());
        let removed = remove_oldest(data, marker.keep, kept.as_slice(), &marker.worked_in);
        removed.unwrap_or_else(|error| log::warn!("cannot remove old kept-aside directories: {error}"));
        Ok(true)
    }

    /// The next primary may have forked off before the first source did: what lies between the two is this instance's alone now.
    fn keep_from_earlier_fork(&self, marker: &Marker, kept: &Path, size: u64) -> Result<(), RewindError> {
        let Some((own, first)) = marker.first_fork() else { return Ok(()) };
        self.refuse_other_fork(marker, own.last().timeline)?;
        let theirs = History::of_file(Timeline(marker.timeline), &self.history_of_source(marker)?);
        let Common::Until(fork) = own.common(&theirs.map_err(unreadable_history)?) else { return Ok(()) };
        if fork >= first {
            return Ok(());
        }
        own_wal::save_earlier(self.instance.data_directory(), kept, fork.0 / size..first.0 / size, size)?;
        let words = format!(
            "It was rewound to {} in the end, which forked off at {fork}: what was written after that counts, too. Where pg_wal does \
             not reach back so far, the rest is in {}.",
            marker.primary,
            own_wal::EARLIER
        );
        Ok(add_commits_to_list(kept, &words).map_err(|e| format!("cannot write in {}: {e}", kept.display()))?)
    }

    fn history_of_source(&self, marker: &Marker) -> Result<String, RewindError> {
        let file = format!("pg_wal/{:08X}.history", marker.timeline);
        let sql = format!("select encode(pg_read_binary_file('{file}', 0, 1000000, true), 'escape')");
        self.source.ask(self.instance, &self.owner, &sql, Deadline::after(SHORT)).map_err(refused)
    }

    /// A standby that delays or has paused its replay. `pg_rewind` goes by what was replayed, and would find nothing to rewind.
    fn has_more_than_replayed(&self, control: &ControlData) -> Result<bool, String> {
        let Some(replayed) = control.min_recovery else { return Ok(false) };
        let own = reach::whole_wal(self.instance, control, Deadline::after(LONG))?;
        Ok(own.end.is_some_and(|end| end > replayed.end))
    }

    /// `pg_rewind` rewinds nothing on a timeline of the source's number, and a recovery by itself would write a checkpoint where the
    /// source has written something else: the instance could never follow again.
    fn refuse_same_timeline(&self, marker: &Marker, control: &ControlData) -> Result<(), RewindError> {
        let own = reach::whole_wal(self.instance, control, Deadline::after(SHORT)).ok();
        match own.map(|own| own.history.last().timeline).filter(|own| own.0 == marker.timeline) {
            Some(own) => Err(RewindError::Never(format!(
                "it is on timeline {own} as {} is, and pg_rewind cannot tell two timelines of the same number apart",
                marker.primary
            ))),
            None => Ok(()),
        }
    }

    /// `pg_rewind` takes all lines of a history for the way, also those that were given up, and may leave pages as they are that were written
    /// beyond the true fork.
    fn refuse_other_fork(&self, marker: &Marker, own: Timeline) -> Result<(), RewindError> {
        let theirs = Timeline(marker.timeline);
        let text = self.history_of_source(marker)?;
        let wal = self.instance.data_directory().join("pg_wal");
        let fork = |read: fn(Timeline, &str) -> Result<History, ParsePositionError>| {
            let own = read_history_by(read, &wal, own).map_err(|e| e.to_string())?;
            let theirs = read(theirs, &text).map_err(unreadable_history)?;
            Ok::<_, String>(own.common(&theirs))
        };
        match fork(History::of_file)? == fork(History::as_written)? {
            true => Ok(()),
            false => Err(RewindError::Never(format!(
                "the history of timeline {theirs} has its forks in no order, as after a restore to a point in time, and pg_rewind would not \
                 find where this instance's WAL parts from it"
            ))),
        }
    }

    /// The recovery would end there, and `pg_rewind` undo nothing of what came later.
    fn refuse_break(&self, control: &ControlData) -> Result<(), RewindError> {
        gap::break_of_stopped(self.instance, control, Deadline::after(LONG)).map_or(Ok(()), |at| {
            Err(RewindError::ByHand(format!(
                "its WAL at {at} is damaged or missing in pg_wal, and goes on after that; copy that segment and the next there from \
                 the archive, or set rejoin=clone"
            )))
        })
    }

    /// A recovery ends where the WAL is damaged, and writes there. What was saved once is not saved again.
    fn save_before_recovery(&self, marker: &mut Marker, control: &ControlData) -> Result<(), RewindError> {
        let data = self.instance.data_directory();
        if fs::symlink_metadata(data.join("backup_label")).is_ok() {
            return Err(RewindError::ByHand(format!(
                "{0} has a backup_label: a restored backup, or an exclusive one that was not ended, cannot be recovered by \
                 itself; start it without the cluster, or remove {0}/backup_label if no backup was restored",
                data.display()
            )));
        }
        if marker.phase == Phase::Saved && own_wal::unfinished(data).is_dir() {
            return Ok(());
        }
        own_wal::begin(data)?;
        own_wal::save(data, control.redo.0 / control.segment_size.max(1), control.segment_size)?;
        marker.phase = Phase::Saved;
        marker.write(data).map_err(|e| RewindError::Now(format!("cannot write the marker: {e}")))
    }

    fn control_data(&self) -> Result<ControlData, String> {
        control::control_data(self.instance, Deadline::after(SHORT)).map_err(|e| e.to_string())
    }

    /// Crash recovery without listening to anybody, as `pg_rewind` itself would do it.
    fn recover_alone(&self) -> Result<(), String> {
        let instance = self.instance;
        log::info!("the instance was not stopped cleanly; recovering it by itself, in single-user mode");
        for name in ["standby.signal", RECOVERY_SIGNAL] {
            let _ = fs::remove_file(instance.data_directory().join(name));
        }
        signal_file::remove_stale_pid_file(instance, Deadline::after(SHORT)).map_err(|e| e.to_string())?;
        launch::make_statistics_directory(instance);
        let options = words::split(&instance.parameters.start_opts).ok_or("parameter start_opts has an open quote")?;
        let program = Program::new(instance.program("postgres")).owned_by(&self.owner);
        let program = program.arg("--single").arg("-D").arg(&instance.parameters.pgdata);
        let has_option = instance.major_version().is_some_and(|major| major >= 14);
        let by_volume: &[&str] = match has_option && sync_tells_errors() {
            true => &["-c", "recovery_init_sync_method=syncfs"],
            false => &[],
        };
        let program = program.args(by_volume).args(REWINDABLE).args(options);
        // The last of several counts. Its checkpoints keep all WAL: `pg_rewind` reads back to the last common one.
        let keep = match instance.major_version() {
            Some(..=12) => "wal_keep_segments=2147483647",
            _ => "wal_keep_size=2147483647",
        };
        let program =
            environment::as_server(instance, program.args(["-c", keep, "-c", "logging_collector=off", "template1"]));
        let recovered = program.run(Deadline::after(LONG));
        // Whoever gives this return up and starts the server by hand has no second primary by that.
        signal_file::make_standby(instance.data_directory())
            .map_err(|e| format!("cannot create standby.signal: {e}"))?;
        recovered.map(drop).map_err(|e| format!("crash recovery before the rewind failed: {e}"))
    }

    /// Where `pg_rewind` would begin; `None` when there is nothing to rewind.
    fn plan(&self, marker: &mut Marker) -> Result<Option<Plan>, RewindError> {
        let (dry_run, _lent) = self.pg_rewind(&["--dry-run"]);
        // Left to itself it would go on to fetch all that a rewind fetches, the source's WAL included.
        let (wal, size) = (self.instance.data_directory().join("pg_wal"), self.control_data()?.segment_size);
        let archives = self.archive_mode().is_none_or(|mode| mode != "off");
        let note = |mark: fn(&Path, u64) -> io::Result<()>| {
            let noted = if archives { mark(&wal, size) } else { Ok(()) };
            noted.map_err(|e| format!("cannot note what is in the archive: {e}"))
        };
        if self.has_archive() {
            own_wal::rename_short(&wal, size)
                .map_err(|e| format!("cannot take a short segment out of the way: {e}"))?;
        }
        note(unarchived::mark)?;
        let output = self.once_let_in(marker, || dry_run.output_until(Plan::LAST_WORDS, Deadline::after(LONG)))?;
        // What it has brought from there.
        note(unarchived::mark_rest_done)?;
        match Plan::parse(&output.stderr) {
            None if !output.status.success() => Err(failure_of(&output, || self.has_archive())),
            plan => Ok(plan),
        }
    }

    /// Until the source's control file shows the timeline that the source writes, `pg_rewind` sees an older
    /// timeline: nothing to rewind, or a recovery that must end on it (tried, 15: "requested timeline does
    /// not contain minimum recovery point").
    fn await_checkpoint(&self, timeline: Timeline) -> Result<(), String> {
        let patience = Deadline::after(CHECKPOINT);
        let shown = || {
            let sql = "select timeline_id from pg_control_checkpoint()";
            let shown = self.source.ask(self.instance, &self.owner, sql, Deadline::after(SHORT))?;
            Ok::<bool, String>(shown.parse().is_ok_and(|shown: Timeline| shown >= timeline))
        };
        if shown()? {
            return Ok(());
        }
        log::info!("the source has made no checkpoint on timeline {timeline} yet; asking for one");
        if let Err(error) = self.source.ask(self.instance, &self.owner, "checkpoint", patience) {
            log::info!("the source makes no checkpoint for this role ({error}); waiting for its own");
        }
        let mut pace = Pace::up_to(Duration::from_secs(2));
        while !shown()? {
            if !pace.step(patience) {
                return Err(format!("the source has made no checkpoint on timeline {timeline}"));
            }
        }
        Ok(())
    }

    fn keep_aside(&self, marker: &mut Marker, control: &ControlData, plan: &Plan) -> Result<(), RewindError> {
        let (instance, data) = (self.instance, self.instance.data_directory());
        let own = reach::whole_wal(instance, control, Deadline::after(LONG))?;
        let end = own.end.unwrap_or(control.redo);
        let timeline = own.history.last().timeline;
        let way = Way { redo: self.redo_of(plan, control)?, fork: plan.fork };
        let (redo, size) = (way.redo, control.segment_size.max(1));
        if marker.phase != Phase::Saved {
            own_wal::begin(data)?;
        }
        self.restore_own_wal(&own.history, (plan.fork, end), size).map_err(RewindError::ByHand)?;
        own_wal::save(data, redo.0 / size, size)?;
        self.refuse_gap_at_first(way, plan, timeline, size)?;
        self.keep_unarchived((plan.fork, plan.common), &own_wal::unfinished(data))?;
        own_wal::remove_made_in_advance(data, control.checkpoint.0 / size, size).map_err(|e| e.to_string())?;
        self.refuse_without_room_for_wal(size)?;
        let kept = new_name(data, timeline, plan.fork);
        own_wal::finish(data, &kept, &self.list(marker, timeline, (plan.fork, end), size))?;
        log::info!("the WAL from {redo} to {end} is kept in {}", kept.display());
        (marker.own, marker.fork) = (Some(own.history.to_string()), Some(plan.fork.to_string()));
        (marker.redo, marker.kept) = (Some(redo.to_string()), Some(kept));
        Ok(())
    }

    /// What the instance's checkpoints have removed of its WAL beyond the fork. `pg_rewind` would fetch it from the archive as well, after
    /// the rest is kept.
    fn restore_own_wal(&self, own: &History, (fork, end): (Lsn, Lsn), size: u64) -> Result<(), String> {
        let wal = self.instance.data_directory().join("pg_wal");
        let there = own_wal::numbers(&wal, size).map_err(|e| format!("cannot list the WAL: {e}"))?;
        let gone: Vec<_> = (fork.0 / size..end.0 / size).filter(|number| !there.contains(number)).collect();
        if gone.is_empty() || !self.has_archive() {
            return Ok(());
        }
        refuse_without_room(&wal, gone.iter().map(|_| size).sum())?;
        let name_of = |number: &u64| name_of_segment(own.timeline_at(Lsn((number + 1) * size)), *number, size);
        for name in gone.iter().filter_map(name_of) {
            if !unarchived::restore_segment(self.instance, &self.owner, &name, SHORT) {
                return Err(format!("{name} is gone from pg_wal, and restore_command does not bring it"));
            }
            unarchived::mark_done(&wal, &name).map_err(|e| format!("cannot note what is in the archive: {e}"))?;
        }
        Ok(())
    }

    /// Where the recovery of the rewound instance begins: the last common checkpoint's record has it.
    fn redo_of(&self, plan: &Plan, control: &ControlData) -> Result<Lsn, String> {
        let (instance, at) = (self.instance, plan.checkpoint);
        let youngest = timelines::youngest_timeline(instance, control);
        let timeline = timelines::timeline_of_file(instance, plan.timeline, youngest, at, control.segment_size);
        let record =
            timelines::waldump_record(instance, timeline, at, control.segment_size).map_err(|e| e.to_string())?;
        let line = record.last_line(Deadline::after(SHORT)).map_err(|e| e.to_string())?;
        let unreadable = || format!("the checkpoint at {} cannot be read: {line}", plan.checkpoint);
        redo_in(&line).filter(|redo| *redo <= plan.checkpoint).ok_or_else(unreadable)
    }

    /// What is in the directory, for people.
    fn list(&self, marker: &Marker, timeline: Timeline, (fork, end): (Lsn, Lsn), segment_size: u64) -> String {
        let (data, bytes) = (self.instance.data_directory().display(), end.bytes_beyond(fork));
        format!(
            "Why: {}\nFrom: {data} on {}, timeline {timeline}\nBeyond the fork at {fork}: {bytes} bytes of WAL, to {end}\n\n\
             pg_wal      the WAL from the last common checkpoint to the end\n\
             before-recovery  of that, what the recovery after a crash has written in since, as it was (if any)\n\
             pg_control  the control file\n\
             unarchived  what of the WAL before the fork no archive has yet, until the rewind is done\n\
             config      the node's own files: configuration, keys, logs; config.txt is the list of them\n\n\
             To see what was written there: pg_waldump -p pg_wal -t {timeline} -s {fork}\n\
             To have the rows: recover a base backup from before the fork elsewhere, with recovery_target_timeline={timeline} and a \
             restore_command that looks in this pg_wal first\n\n{}",
            marker.why,
            marker.node,
            self.statistics(timeline, (fork, end), segment_size)
        )
    }

    /// The transactions and rows beyond the fork, counted by kind of WAL record.
    fn statistics(&self, timeline: Timeline, way: (Lsn, Lsn), segment_size: u64) -> String {
        let Ok(program) = timelines::waldump(self.instance, timeline, way, segment_size) else { return String::new() };
        // Without an end it would run into that of the WAL, which is an error.
        let counted = program.args(["--stats=record", "-e", &way.1.to_string()]).output(Deadline::after(LONG));
        let Ok(output) = counted else { return "pg_waldump could not count the records.".to_owned() };
        let of_interest = |line: &&str| {
            let words = ["Transaction/", "Heap/", "Heap2/MULTI_INSERT", "Type "];
            words.iter().any(|word| line.trim_start().starts_with(word))
        };
        let lines: Vec<_> = output.stdout.lines().filter(of_interest).collect();
        let has_none = output.status.success() && lines.iter().all(|line| !is_commit(line));
        let none = if has_none { format!("{NO_COMMIT}\n") } else { String::new() };
        format!("{none}Records beyond the fork (Transaction/COMMIT: transactions; Heap: rows):\n{}", lines.join("\n"))
    }

    /// The program, and what has to be there while it runs.
    fn pg_rewind(&self, options: &[&str]) -> (Program, Option<Lent>) {
        let program = self.source.program(self.instance, &self.owner, "pg_rewind");
        let program = program.arg("--target-pgdata").arg(self.instance.data_directory());
        let program = program.args(["--source-server", &self.source.conninfo_for_sql()]).args(options);
        // Version 12 has no such option, and no crash recovery of its own either.
        let has_option = self.instance.major_version().is_some_and(|major| major >= 13);
        let program = if has_option { program.arg("--no-ensure-shutdown") } else { program };
        let (options, lent) = self.archive_options();
        (program.args(options), lent)
    }
}

fn crowded(primary: &str) -> String {
    format!(
        "clients have taken all connections of {primary} that the role of primary_conninfo may have, perhaps to wait for this \
         standby, and pg_rewind needs one: end a client there, or give the role connections of its own (reserved_connections and \
         pg_use_reserved_connections from PostgreSQL 16 on, before that a superuser), or set rejoin=clone, which needs none"
    )
}

/// A role that may only replicate can have the instance cloned.
fn refused(why: String) -> RewindError {
    let says = |causes: &[&str]| causes.iter().any(|cause| why.contains(cause));
    match says(&["pg_hba.conf", "permission denied", "no password supplied"]) {
        true => RewindError::ByHand(format!("{why}; for what a rewind needs, see RIGHTS in pgbaton-rejoin(7)")),
        // Of a directory there.
        false if says(&["Permission denied"]) => {
            // A copy would fail there, too.
            RewindError::Now(format!("{why}; see what that is on the primary, and move it out of its directories"))
        }
        false => RewindError::Now(why),
    }
}

/// Of a prepared transaction, too: its end may be in the WAL of another node.
fn is_commit(line: &str) -> bool {
    ["Transaction/COMMIT", "Transaction/PREPARE"].iter().any(|word| line.trim_start().starts_with(word))
}

/// `pg_rewind` removes what the source has not, and what cannot be kept would be lost.
fn refuse_closed_files(data: &Path, owner: &str) -> Result<(), RewindError> {
    let own = own_files::list(data)?;
    match own.iter().map(|name| data.join(name)).find(|path| own_files::is_closed(path)) {
        None => Ok(()),
        Some(path) => Err(RewindError::ByHand(format!(
            "{} cannot be kept aside: {owner} may not read it; allow that, or move it out of the data directory",
            path.display()
        ))),
    }
}

/// `pg_rewind` reads all directories, and removes what the source has not. A new file system has a `lost+found`, and a check of an old one
/// makes it anew.
fn refuse_strangers(data: &Path) -> Result<(), RewindError> {
    let is_closed = |place: &PathBuf| fs::read_dir(place).is_err_and(|e| e.kind() == io::ErrorKind::PermissionDenied);
    let lost_and_found = Some(data.join(LOST_AND_FOUND)).filter(is_closed);
    match stranger_in_tablespaces(data).or_else(|| stranger_in_wal(data)).or(lost_and_found) {
        Some(place) => Err(RewindError::ByHand(format!(
            "{} is not this instance's, and pg_rewind would stumble over it or remove it: see what it is, and move it elsewhere",
            place.display()
        ))),
        None => Ok(()),
    }
}

/// What a rewound instance has to recover.
#[derive(Clone, Copy, Debug)]
struct Way {
    /// Where its recovery begins.
    redo: Lsn,
    /// Where the WAL of the source alone begins.
    fork: Lsn,
}

impl Way {
    /// What an older agent wrote does not tell.
    fn of(marker: &Marker) -> Option<Way> {
        let (_, fork) = marker.first_fork()?;
        Some(Way { redo: marker.redo.as_ref()?.parse().ok()?, fork })
    }
}

/// WAL that is needed and on neither node.
#[derive(Clone, Copy, Debug)]
struct Gap {
    /// The number of its first segment, and of the first that the source has.
    number: u64,
    oldest: u64,
    /// The source's timeline.
    youngest: Timeline,
    /// Of a segment, in bytes.
    size: u64,
}

impl Gap {
    /// The files that may have the first segment, the newest first: of the common line, or of the source's alone. One tells: what comes
    /// after it was archived later.
    fn names(&self, plan: &Plan, own: Timeline) -> Vec<String> {
        let is_common = self.number < plan.fork.0 / self.size;
        let timelines = if is_common { 1..=plan.common.0 } else { plan.common.0..=self.youngest.0 };
        let timelines = timelines.rev().filter(|timeline| is_common || *timeline != own.0).map(Timeline);
        timelines.filter_map(|timeline| name_of_segment(timeline, self.number, self.size)).collect()
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, oldest] = [self.number, self.oldest].map(|number| Lsn(number.saturating_mul(self.size)));
        write!(
            f,
            "it is too far behind to be rewound: the WAL from {from} on is needed, and the primary's oldest is {oldest}"
        )
    }
}

/// What `pg_rewind --dry-run` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Plan {
    fork: Lsn,
    /// The last timeline that both have.
    common: Timeline,
    checkpoint: Lsn,
    /// The one that the checkpoint is on.
    timeline: Timeline,
}

impl Plan {
    /// What it says last before it begins to read and fetch.
    const LAST_WORDS: &str = "last common checkpoint at ";

    /// `servers diverged at WAL location X on timeline N`, `rewinding from last common checkpoint at Y on
    /// timeline N` (pg_rewind.c, the same from 12 to 18).
    fn parse(text: &str) -> Option<Plan> {
        let word = |after: &str, number: usize| {
            let (_, rest) = text.split_once(after)?;
            rest.split_whitespace().nth(number)
        };
        Some(Plan {
            fork: word("servers diverged at WAL location ", 0)?.parse().ok()?,
            common: word("servers diverged at WAL location ", 3)?.parse().ok()?,
            checkpoint: word(Plan::LAST_WORDS, 0)?.parse().ok()?,
            timeline: word(Plan::LAST_WORDS, 3)?.parse().ok()?,
        })
    }
}

/// `... desc: CHECKPOINT_ONLINE redo 0/2000028; tli 1; ...`
fn redo_in(line: &str) -> Option<Lsn> {
    let (_, rest) = line.split_once("desc: CHECKPOINT_")?;
    let (_, rest) = rest.split_once(" redo ")?;
    rest.split(';').next()?.trim().parse().ok()
}

/// `pg_rewind` has given up by itself before it has told of the fork, which it does before its first write (`main` in pg_rewind.c).
fn has_written_nothing(output: &Output) -> bool {
    output.status.code() == Some(1) && output.stderr.contains("pg_rewind: ") && !output.stderr.contains("diverged at")
}

/// Whether another attempt may help is told by what `pg_rewind` complains of. WAL that it lacks may be in the archive, which may be
/// away for a while; what it cannot read on the source somebody may correct there.
fn failure_of(output: &Output, has_archive: impl FnOnce() -> bool) -> RewindError {
    const NEVER: [&str; 3] =
        ["needs to use either data checksums", "could not find common ancestor", "different systems"];
    const LACKS_WAL: [&str; 3] =
        ["could not find previous WAL record", "could not read WAL record", "could not open file"];
    let complaints = output.stderr.lines().filter(|line| line.contains("error:") || line.contains("fatal:"));
    let words: Vec<_> = complaints.map(str::trim).collect();
    let words = if words.is_empty() { output.stderr.trim().to_owned() } else { words.join("; ") };
    let words: String = words.chars().take(400).collect();
    let mut reason = format!("pg_rewind failed ({}): {words}", output.status);
    if words.contains("permission denied for") {
        reason.push_str("; grant the role of primary_conninfo what is listed under RIGHTS in pgbaton-rejoin(7)");
        return RewindError::ByHand(reason);
    }
    let says = |complaints: &[&str]| complaints.iter().any(|complaint| words.contains(complaint));
    match says(&LACKS_WAL) {
        _ if says(&["remote file"]) => RewindError::Now(reason),
        _ if says(&["restore_command", "full_page_writes"]) => RewindError::ByHand(reason),
        _ if says(&NEVER) => RewindError::Never(reason),
        true if has_archive() => RewindError::ByHand(reason),
        true => RewindError::Never(reason),
        false => RewindError::Now(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_version_15_says() {
        let text = "pg_rewind: connected to server\n\
                    pg_rewind: servers diverged at WAL location 0/5328410 on timeline 1\n\
                    pg_rewind: rewinding from last common checkpoint at 0/5328398 on timeline 1\n\
                    pg_rewind: Done!\n";
        let plan =
            Plan { fork: Lsn(0x532_8410), common: Timeline(1), checkpoint: Lsn(0x532_8398), timeline: Timeline(1) };
        assert_eq!(Plan::parse(text), Some(plan));
        assert_eq!(Plan::parse("pg_rewind: no rewind required\n"), None);
    }

    #[test]
    fn what_is_missing_is_looked_for_on_the_sources_line() {
        let plan = Plan { fork: Lsn(5 << 24), common: Timeline(2), checkpoint: Lsn(3 << 24), timeline: Timeline(2) };
        for (number, own, expected) in [(4, 2, "21"), (4, 3, "21"), (5, 2, "543"), (5, 3, "542"), (7, 3, "542")] {
            let gap = Gap { number, oldest: 9, youngest: Timeline(5), size: 1 << 24 };
            let timelines =
                gap.names(&plan, Timeline(own)).iter().map(|name| name[7..8].to_owned()).collect::<String>();
            assert_eq!(timelines, expected, "{number} {own}");
        }
    }

    #[test]
    fn what_another_attempt_may_help() {
        use std::os::unix::process::ExitStatusExt;
        for (words, has_archive, expected) in [
            ("target server needs to use either data checksums or \"wal_log_hints = on\"", true, "never"),
            ("could not find previous WAL record at 0/1", false, "never"),
            ("could not find previous WAL record at 0/1", true, "by hand"),
            (
                "unexpected result while fetching remote files: ERROR:  could not open file \"x.bak\" for reading: Permission denied",
                false,
                "now",
            ),
            ("could not connect to server", false, "now"),
        ] {
            let stderr = format!("pg_rewind: error: {words}\n");
            let output = Output { status: std::process::ExitStatus::from_raw(256), stdout: String::new(), stderr };
            let found = match failure_of(&output, || has_archive) {
                RewindError::Never(_) => "never",
                RewindError::ByHand(_) => "by hand",
                RewindError::Now(_) => "now",
            };
            assert_eq!(found, expected, "{words}");
        }
    }

    #[test]
    fn where_a_recovery_begins() {
        let line = "rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/02000060, prev 0/02000028, \
                    desc: CHECKPOINT_ONLINE redo 0/2000028; tli 1; prev tli 1; fpw true";
        assert_eq!(redo_in(line), Some(Lsn(0x200_0028)));
        assert_eq!(redo_in(&line.replace("CHECKPOINT_ONLINE", "RUNNING_XACTS")), None);
    }
}
