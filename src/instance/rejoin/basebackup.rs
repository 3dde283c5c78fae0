//! Cloning: the old directory and its external directories are renamed, and a new one is copied from the primary, with
//! WAL and tablespaces where this node had them.
//!
//! The order: check that the primary accepts this node, check everything else that could fail, move the old directory
//! aside, make the copy in staging directories ([`crate::instance::directories::staging`]), and move it into place once it is complete.
//! On request the old data is discarded instead of being moved.

use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::unistd::{AccessFlags, access};

use super::abandon::keep_from_start;
use super::complaints::{CloneFailure, Complaints};
use super::hold::Hold;
use super::lost_commits::Diverged;
use super::marker::{Marker, Phase};
use super::progress::Recorder;
use super::source::Source;
use super::space::{self, SIZE_OF_ALL};
use super::{discard, from_backup, transfer, trial};
use crate::instance::Instance;
use crate::instance::archive::status::COPY_LABEL;
use crate::instance::archive::unarchived;
use crate::instance::directories::kept::{self, remove_oldest};
use crate::instance::directories::lock::Lock;
use crate::instance::directories::outside::{self, Move, Outside, Places};
use crate::instance::directories::paths::{self, resolve};
use crate::instance::directories::staging::{self, Staging};
use crate::instance::directories::{restored, tablespaces};
use crate::instance::files::io::sync_directory;
use crate::instance::files::{control, layout, settings, signal_file, volume};
use crate::instance::upgrade::link;
use crate::instance::upgrade::marker::{Upgrade, awaits_database};
use crate::policy::rejoin::discard::{Disposal, disposal};
use crate::policy::rejoin::placing::{NewSite, Next, refusal_of_new};
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::speed::Copied;
use crate::policy::restore::{backup_time, expanded, unusable};
use crate::policy::upgrade::plan::Method;
use crate::sys::{Deadline, Owner, now};
use crate::types::{Conninfo, Lsn, Timeline, Transfer};

const SHORT: Duration = Duration::from_secs(60);

/// Everything that a clone works with.
pub(super) struct Clone<'a> {
    pub(super) instance: &'a Instance,
    pub(super) owner: Owner,
    pub(super) source: Source,
    pub(super) lock: &'a Lock,
}

impl Clone<'_> {
    /// Clones the instance, resuming from the marker's phase.
    pub(super) fn run(&self, marker: &mut Marker, wish: Disposal) -> Result<Option<Hold>, String> {
        let data = self.instance.data_directory();
        if !discard::is_unfinished(data, marker) {
            self.refuse_if_somebody_filled(marker)?;
        }
        if !marker.whole {
            self.source.refuse_unless_it_serves(self.instance, &self.owner, marker)?;
            self.transfer()?;
        }
        if disposal(wish, &Plan::from(&*marker).work) == Disposal::Discard {
            let outside = self.check_discard(marker).map_err(|why| format!("nothing is discarded: {why}"))?;
            discard::give_up(data, outside, marker)?;
        } else if marker.phase == Phase::Planned {
            let kept = self.keep_aside(marker);
            if kept.is_err() {
                *marker = marker.clone().without_unused_name(data);
            }
            kept?;
        }
        if discard::is_unfinished(data, marker) {
            discard::finish(data, marker)?;
        }
        let mut hold = None;
        loop {
            let staging = self.staging(marker);
            match staging.next(marker.whole, &marker.filled) {
                Next::Copy => hold = self.make_copy(marker)?,
                Next::MoveUp(at) => {
                    if marker.apart {
                        marker.apart = false;
                        marker.save(self.instance.data_directory())?;
                    }
                    staging.move_up(&staging.places[at])?;
                }
                Next::Done if marker.requested => {
                    discard::forget_own_files(data, marker);
                    return Ok(hold);
                }
                Next::Done => {
                    self.remove_surplus(marker);
                    return Ok(hold);
                }
                Next::Refuse(why) => return Err(why),
            }
        }
    }

    /// Refuses a target that somebody else has filled, without contacting the primary. A directory that was empty when
    /// the clone was planned is not moved aside either: its volume may have been mounted since.
    fn refuse_if_somebody_filled(&self, marker: &Marker) -> Result<(), String> {
        let is_to_be_kept = marker.phase == Phase::Planned && !marker.was_empty;
        match self.staging(marker).next(marker.whole, &marker.filled) {
            Next::Refuse(why) if !is_to_be_kept => Err(why),
            _ => Ok(()),
        }
    }

    /// Checks all that can be known before the old data goes, and returns its external directories.
    fn check_discard(&self, marker: &Marker) -> Result<Places, String> {
        let data = self.instance.data_directory();
        if !marker.touched {
            tablespaces::refuse_missing_tablespace(data)?;
        }
        let planned = Marker { outside: outside::find(data)?, ..marker.clone() };
        discard::refuse_what_cannot_go(data, &planned.outside)?;
        self.refuse_new_places(&self.tablespaces(), &planned)?;
        discard::require_space(data, &space::exact_needs(data, &planned.outside, &|sql| self.ask(sql))?)?;
        trial::refuse_unless_it_sends(&self.source, self.instance, &self.owner, &self.transfer()?)
            .map_err(|why| format!("{0} cannot be cloned: {why}; run pgbaton doctor on {0}", marker.primary))?;
        Ok(planned.outside)
    }

    /// Renames the old directory and its external directories. The marker records the new name first, so that an
    /// interruption between two steps loses nothing.
    fn keep_aside(&self, marker: &mut Marker) -> Result<(), String> {
        let (data, home) = (self.instance.data_directory(), self.home());
        let before: Vec<_> = marker.kept_before.iter().cloned().collect();
        let before: Vec<_> = before.iter().map(PathBuf::as_path).collect();
        if !self.moving(marker, &home, "").has_begun() {
            // The copy would be made below the mount point, and later be hidden by the old files.
            if !marker.touched {
                tablespaces::refuse_missing_tablespace(data)?;
            }
            marker.kept = layout::is_in_use(&home).then(|| kept::new_name(&home, self.timeline(), Lsn(0)));
            marker.outside = outside::find(data)?;
            let or_discard = |why| discard::with_advice(why, data, marker);
            if marker.kept.is_some() {
                self.moving(marker, &home, "").refuse_what_cannot_be_moved().map_err(or_discard)?;
            }
            self.refuse_new_places(&self.tablespaces(), marker)?;
            self.make_space(marker, &before).map_err(or_discard)?;
            marker.save(data)?;
        }
        let left = unarchived::count(&data.join("pg_wal"));
        let diverged = Diverged { instance: self.instance, owner: &self.owner, source: &self.source };
        self.moving(marker, &home, &diverged.describe_before_clone(marker, &home, left)).run()?;
        if let Some(kept) = marker.kept.as_ref().filter(|_| marker.touched) {
            keep_from_start(kept).map_err(|e| format!("cannot prevent {} from being started: {e}", kept.display()))?;
        }
        if let Some(kept) = &marker.kept {
            log::info!("the old data directory is kept as {}", kept.display());
        }
        if left > 0 {
            log::warn!(
                "{left} WAL files in its pg_wal and pg_wal/unarchived are not archived yet; manually archive \
                 those that precede the primary's timeline"
            );
        }
        marker.phase = Phase::Kept;
        marker.save(data)
    }

    /// Not before the copy is in place: until then the old directory may be put back.
    fn remove_surplus(&self, marker: &Marker) {
        let spared: Vec<_> = marker.kept_before.iter().chain(&marker.kept).map(PathBuf::as_path).collect();
        if let Err(error) = remove_oldest(self.instance.data_directory(), marker.keep, &spared, &marker.worked_in) {
            log::warn!("cannot remove old saved directories: {error}");
        }
    }

    /// The data directory with symbolic links resolved.
    fn home(&self) -> PathBuf {
        resolve(self.instance.data_directory())
    }

    fn staging(&self, marker: &Marker) -> Staging {
        staging_of(self.instance.data_directory(), marker)
    }

    /// Makes the copy and adds what the node needs to follow the primary. The copy is complete when this returns.
    fn make_copy(&self, marker: &mut Marker) -> Result<Option<Hold>, String> {
        let data = self.instance.data_directory();
        if let Some(kept) = &marker.kept {
            self.source.look_in(kept);
        }
        let spaces = self.tablespaces();
        self.claim_new_places(&spaces, marker)?;
        let (mut staging, mut hold) = (self.stage(marker)?, None);
        let otherwise = self.copy_otherwise(marker, &staging);
        if let Some(Err(why)) = &otherwise {
            log::warn!("{why}; using pg_basebackup instead");
            staging = self.stage(marker)?;
        }
        if otherwise != Some(Ok(())) {
            // Any other clone has checked this before it kept the old directory aside.
            if awaits_database(data) {
                self.require_space(marker)?;
            }
            hold = self.copy(marker, &staging, &spaces)?;
            restored::remove(data).map_err(|e| format!("cannot remove the note of an earlier restore: {e}"))?;
        }
        let copy = staging.of(&self.home());
        staging.fit(&copy, &mut marker.outside, marker.kept.as_deref())?;
        self.name_primary(marker, &copy)?;
        signal_file::make_standby(&copy).map_err(|e| format!("cannot create standby.signal: {e}"))?;
        sync_directory(&copy).map_err(|e| format!("cannot sync {}: {e}", copy.display()))?;
        marker.whole = true;
        marker.save(data).map(|()| hold)
    }

    /// Tries what spares the source, if there is such a way. Right after an upgrade no backup has the new version.
    fn copy_otherwise(&self, marker: &mut Marker, staging: &Staging) -> Option<Result<(), String>> {
        let Clone { instance, owner, source, .. } = self;
        match Upgrade::to_directory(instance.data_directory()).ok().flatten() {
            Some(upgrade) if upgrade.method == Method::Link && marker.from.is_none() => {
                let linked = link::fill(&link::Primary { instance, owner, source }, &upgrade, marker, staging);
                if linked.is_ok() {
                    log::info!("linked this node's own tables and indexes into the new data directory");
                }
                Some(linked.map_err(|why| format!("this node does not link its old files: {why}")))
            }
            Some(_) => None,
            None if instance.parameters.clone_command.trim().is_empty() || marker.from.is_some() => None,
            None => Some(self.copy_by_command(marker, staging).map_err(|why| format!("clone_command: {why}"))),
        }
    }

    /// Creates empty staging directories under a new name.
    fn stage(&self, marker: &mut Marker) -> Result<Staging, String> {
        let data = self.instance.data_directory();
        marker.whole = false;
        marker.staging = staging::new_name().map_err(|e| format!("cannot read random bytes: {e}"))?;
        marker.save(data)?;
        let staging = self.staging(marker);
        // A location that was just claimed may not be empty.
        if let Next::Refuse(why) = staging.next(false, &marker.filled) {
            return Err(why);
        }
        self.moving(marker, &self.home(), "").recreate().map_err(|e| format!("cannot create the directories: {e}"))?;
        staging.make()?;
        marker.filled = staging.claims();
        marker.save(data).map(|()| staging)
    }

    /// Runs `clone_command` and records its progress. The archive has the WAL, so the source holds none.
    fn copy_by_command(&self, marker: &mut Marker, staging: &Staging) -> Result<(), String> {
        let (instance, copy) = (self.instance, staging.of(&self.home()));
        if restored::is_noted(instance) {
            return Err("the last copy from a backup never caught up".to_owned());
        }
        let (command, configured) = (&instance.parameters.clone_command, marker.kept.clone().unwrap_or(copy.clone()));
        let has_tablespaces = marker.outside.0.iter().any(|outside| outside.tablespace().is_some());
        let check = || unusable(command, has_tablespaces, from_backup::lacks_archive(instance, &configured));
        check().map_or(Ok(()), Err)?;
        log::info!("restoring a backup with clone_command");
        let estimate = self.ask(SIZE_OF_ALL).ok().and_then(|size| size.parse().ok()).unwrap_or(0);
        let mut progress = Recorder::of(instance.data_directory());
        let mut report = || progress.note(marker, Copied::so_far(staging.size(), estimate));
        // The rate counts from here.
        report();
        from_backup::run(instance, &expanded(command, &copy, &backup_time(None, now())), report)?;
        let outside = from_backup::adopt(instance.data_directory(), staging, &marker.outside, &marker.system)?;
        // An empty node has a configuration only now.
        check().map_or(Ok(()), Err)?;
        from_backup::compare_with(&self.source, instance, &self.owner, &copy)?;
        marker.outside = outside;
        marker.filled = self.staging(marker).claims();
        Ok(())
    }

    fn moving<'a>(&'a self, marker: &'a Marker, home: &'a Path, list: &'a str) -> Move<'a> {
        Move { data: home, kept: marker.kept.as_deref(), outside: &marker.outside.0, list }
    }

    /// Checks the free space. Before the clone is refused, kept directories whose data the primary also has are
    /// removed.
    fn make_space(&self, marker: &Marker, spared: &[&Path]) -> Result<(), String> {
        let lacks = |_: &String| {
            let removed = kept::remove_spare(self.instance.data_directory(), spared, &marker.worked_in);
            removed.unwrap_or_else(|error| {
                log::warn!("cannot remove old saved directories: {error}");
                false
            })
        };
        match self.require_space(marker) {
            Err(why) if lacks(&why) => self.require_space(marker),
            other => other,
        }
    }

    fn require_space(&self, marker: &Marker) -> Result<(), String> {
        let needs = space::needs(self.instance.data_directory(), &marker.outside, &|sql| self.ask(sql));
        needs.iter().try_for_each(|(place, bytes)| volume::require_space(place, *bytes))
    }

    fn transfer(&self) -> Result<Transfer, String> {
        transfer::checked(self.instance, &self.owner, &self.source)
    }

    fn ask(&self, sql: &str) -> Result<String, String> {
        self.source.ask(self.instance, &self.owner, sql, Deadline::after(SHORT))
    }

    /// The source's tablespaces, by OID and location. Empty if the role may not query them: `pg_basebackup` then uses
    /// the source's locations, and overwrites nothing.
    fn tablespaces(&self) -> Vec<(String, PathBuf)> {
        let listed =
            self.ask("select oid || ':' || pg_tablespace_location(oid) from pg_tablespace").unwrap_or_default();
        let spaces = listed.lines().filter_map(|line| line.split_once(':'));
        // A relative location is inside the data directory; an empty one belongs to the two built-in tablespaces.
        spaces.map(|(oid, at)| (oid.to_owned(), at.into())).filter(|(_, at): &(_, PathBuf)| at.is_absolute()).collect()
    }

    /// The source's tablespaces that are new to this node, with their locations on the source.
    fn new_places<'a>(&self, spaces: &'a [(String, PathBuf)], marker: &Marker) -> Vec<&'a (String, PathBuf)> {
        let is_known = |oid: &str| marker.outside.0.iter().any(|outside| outside.tablespace() == Some(oid));
        spaces.iter().filter(|(oid, _)| !is_known(oid)).collect()
    }

    fn refuse_new_places(&self, spaces: &[(String, PathBuf)], marker: &Marker) -> Result<(), String> {
        let home = self.home();
        let refused = self.new_places(spaces, marker).into_iter().find_map(|(oid, place)| {
            let parent = place.parent().unwrap_or(place);
            let (exists, has_parent) = (paths::is_there(place), parent.is_dir());
            let written = if exists { place.as_path() } else { parent };
            let is_in = |data: &Path| place.starts_with(data);
            let site = NewSite {
                place: place.display().to_string(),
                parent: parent.display().to_string(),
                exists,
                has_parent,
                may_write: access(written, AccessFlags::W_OK | AccessFlags::X_OK).is_ok(),
                is_in_data: is_in(&home) || is_in(self.instance.data_directory()),
                entry: layout::first_foreign(place),
            };
            refusal_of_new(oid, &site)
        });
        refused.map_or(Ok(()), Err)
    }

    /// Adds the tablespaces that are new to this node to the marker, at the same locations as on the source.
    fn claim_new_places(&self, spaces: &[(String, PathBuf)], marker: &mut Marker) -> Result<(), String> {
        self.refuse_new_places(spaces, marker)?;
        let new: Vec<_> = self.new_places(spaces, marker).into_iter().cloned().collect();
        for (oid, place) in new {
            marker.outside.0.push(Outside { link: Path::new("pg_tblspc").join(oid), place });
        }
        Ok(())
    }

    fn timeline(&self) -> Timeline {
        let control = control::read(self.instance, Deadline::after(SHORT));
        control.map_or(Timeline(1), |control| control.timeline)
    }

    /// Runs `pg_basebackup` and records its progress.
    fn copy(
        &self,
        marker: &mut Marker,
        staging: &Staging,
        spaces: &[(String, PathBuf)],
    ) -> Result<Option<Hold>, String> {
        let (data, copy) = (self.instance.data_directory(), staging.of(&self.home()));
        let program = self.source.program(self.instance, &self.owner, "pg_basebackup");
        let program = program.args(["--dbname", &self.source.conninfo()]).arg("--pgdata").arg(&copy);
        let program = program.args(["--wal-method=stream", "--checkpoint=fast", "--progress", "--no-password"]);
        // With a slot it reports its flush position, which makes it a synchronous standby if
        // `synchronous_standby_names` has `*` (ReceiveXlogStream in receivelog.c): commits would be acknowledged by a
        // copy that may be discarded.
        let program = program.args(["--no-slot", "--label", COPY_LABEL]).args(self.transfer()?.options());
        let mut hold = Hold::begin(&self.source, self.instance, &self.owner, marker.ticket, self.lock);
        let program = program.args(places(marker, staging, spaces));
        let mut command = program.command();
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|cause| program.not_started(cause).to_string())?;
        let (mut complaints, mut progress) = (Complaints::default(), Recorder::of(data));
        let lines =
            child.stderr.take().into_iter().flat_map(|pipe| BufReader::new(pipe).split(b'\n').map_while(Result::ok));
        for line in lines {
            let line = String::from_utf8_lossy_owned(line);
            hold.iter_mut().for_each(|hold| hold.leave_what_is_in(&copy.join("pg_wal")));
            match Copied::in_line(&line) {
                Some(copied) => progress.note(marker, copied),
                None => complaints.hear(&line),
            }
        }
        let status = child.wait().map_err(|e| e.to_string())?;
        if status.success() && !complaints.show_gap_in(&copy) {
            return Ok(hold);
        }
        let (why, primary) = (complaints.text(), marker.primary.clone());
        let lasting = match complaints.failure() {
            CloneFailure::Other => return Err(format!("pg_basebackup failed ({status}): {why}")),
            CloneFailure::FileOfSource => {
                format!("a file of the source cannot be copied: {why}; run pgbaton doctor on {primary}")
            }
            CloneFailure::DamagedPage => {
                marker.damaged_source = Some(primary.clone());
                format!(
                    "a page of the source fails its checksum: {why}; run pgbaton switchover to a standby with a good \
                     copy, and then pgbaton reinit {primary}"
                )
            }
        };
        self.put_back(marker).unwrap_or_else(|e| log::warn!("cannot put the old data directory back: {e}"));
        Err(lasting)
    }

    /// Makes the old directory the instance again. Only the copy itself shows whether the source's files can be copied:
    /// a replication connection lists none, and SQL shows neither links nor modes.
    fn put_back(&self, marker: &mut Marker) -> io::Result<()> {
        let (data, home) = (self.instance.data_directory(), self.home());
        let Some(kept) = marker.kept.clone().filter(|kept| kept.is_dir() && !marker.touched && !marker.was_empty)
        else {
            return Ok(());
        };
        self.staging(marker).remove()?;
        self.moving(marker, &home, "").vacate()?;
        marker.outside.0.retain(|outside| kept.join(&outside.link).is_symlink());
        (marker.phase, marker.percent, marker.filled) = (Phase::Planned, None, String::new());
        marker.write(data)?;
        self.moving(marker, &home, "").undo()?;
        *marker = marker.clone().without_unused_name(data);
        log::info!("the old data directory is in its place again");
        Ok(())
    }

    /// Adds what the node needs to follow the primary to the copy's configuration.
    fn name_primary(&self, marker: &Marker, copy: &Path) -> Result<(), String> {
        let named = match (&marker.host, &marker.kept) {
            (Some(_), Some(_)) => self.source.name_primary(copy),
            (_, None) => self.make_conninfo_own(marker, copy),
            (None, Some(_)) => Ok(()),
        };
        named.map_err(|e| format!("cannot write primary_conninfo: {e}"))
    }

    /// Writes this node's `primary_conninfo`, unless the copied configuration, with the files that it includes here,
    /// already has it.
    fn make_conninfo_own(&self, Marker { node, host, .. }: &Marker, copy: &Path) -> io::Result<()> {
        let settings = settings::read_for(self.instance, copy, &["primary_conninfo"], Deadline::after(SHORT));
        let theirs =
            settings.unwrap_or_default().get("primary_conninfo").and_then(|text| text.parse::<Conninfo>().ok());
        match host.is_none() && theirs.as_ref().is_some_and(|theirs| theirs.get("application_name") == Some(node)) {
            true => Ok(()),
            false => self.source.name_primary_as(theirs.as_ref(), node, copy),
        }
    }
}

/// The staging directories for all locations that the clone fills.
pub(super) fn staging_of(data: &Path, marker: &Marker) -> Staging {
    Staging::new(&marker.staging, &marker.outside, &resolve(data))
}

/// The options that make `pg_basebackup` copy each external directory into the staging directory at its location.
fn places(marker: &Marker, staging: &Staging, spaces: &[(String, PathBuf)]) -> Vec<String> {
    let copy_of = |link: &Path| {
        marker.outside.0.iter().find(|outside| outside.link == link).map(|outside| staging.of(&outside.place))
    };
    let wal = copy_of(Path::new("pg_wal")).map(|copy| format!("--waldir={}", copy.display()));
    let escaped = |path: &Path| path.to_string_lossy().replace('=', "\\=");
    let mapping = |theirs: &Path, ours: PathBuf| format!("--tablespace-mapping={}={}", escaped(theirs), escaped(&ours));
    let reported = spaces.iter().filter_map(|(oid, theirs)| {
        let ours = copy_of(&Path::new("pg_tblspc").join(oid))?;
        Some(mapping(theirs, ours))
    });
    // If the role may not query the locations, they are most likely the same as here.
    let is_reported = |outside: &Outside| spaces.iter().any(|(oid, _)| outside.tablespace() == Some(oid));
    let here = marker.outside.0.iter().filter(|outside| outside.tablespace().is_some() && !is_reported(outside));
    wal.into_iter()
        .chain(reported)
        .chain(here.map(|outside| mapping(&outside.place, staging.of(&outside.place))))
        .collect()
}
