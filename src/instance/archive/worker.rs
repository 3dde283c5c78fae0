//! The worker that has the server's archiver send the files that are set aside, and those that other nodes offer.
//!
//! It runs as the instance's system user, for as long as the archive takes, and sends nothing itself. It gives the archiver
//! one file at a time, so the present timeline's WAL never waits behind more than that. It may be killed at any point: the
//! next worker begins anew. Its session fails when the server stops, which ends it too.

use std::cell::Cell;
use std::cmp::Reverse;
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::status::{self, Wal};
use super::unarchived::{self, ASIDE};
use super::{commands, fetch};
use crate::instance::directories::lock::take_lock;
use crate::instance::files::settings;
use crate::instance::process::launch::{self, LaunchError};
use crate::instance::process::progress;
use crate::instance::server::archiver::{self, Statistics};
use crate::instance::server::connect;
use crate::instance::wal::timelines;
use crate::instance::{Instance, Session, SqlError};
use crate::policy::archive::files::{WalFile, WalSet};
use crate::policy::archive::placeholders::InArchive;
use crate::policy::archive::refusal::{Kept, Refused, Unsent, verdict};
use crate::sys::{Deadline, Pace};
use crate::types::{History, Timeline};

/// The variable that has the worker's [`Orders`].
pub const ORDERS: &str = "PGBATON_ARCHIVE";

/// How long the archiver may take for a file, with what is in line before it.
const TIME_LIMIT: Duration = Duration::from_secs(600);

const QUERY: Duration = Duration::from_secs(10);

/// How many files that wait for an administrator are tried in vain. `status` names as many.
pub const RETRIES: usize = 3;

/// How many fetched files may be refused before they are judged, or be kept, since each takes space on the primary's volume.
const MOST_UNJUDGED: usize = 32;

/// What the monitor knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Orders {
    /// The timeline that the server writes or follows.
    pub timeline: Timeline,
    /// The bytes of a segment.
    pub segment: u64,
    pub offers: Vec<Offer>,
}

/// The files that another node has for the archive.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Offer {
    pub node: String,
    pub host: String,
    /// The text of a [`WalSet`].
    pub files: String,
}

/// Why the worker ends early.
#[derive(Debug, thiserror::Error)]
enum Halt {
    /// The archiver fails with the present timeline too, or gets nowhere. `status` has a warning for that.
    #[error("the archive is unavailable")]
    Unavailable,
    #[error(transparent)]
    Server(#[from] SqlError),
    #[error(transparent)]
    Files(#[from] io::Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Taken,
    Refused,
}

/// Starts the worker. Of two workers the second ends at once.
pub fn begin(instance: &Instance, resource: &str, orders: &Orders) -> Result<(), LaunchError> {
    let orders = serde_json::to_string(orders).unwrap_or_default();
    let variables = [(ORDERS, orders.as_str()), ("OCF_RESKEY_pguser", instance.parameters.pguser.as_str())];
    launch::spawn_itself(instance, resource, &["rejoin", "0"], &variables)
}

/// The archiver tries a file three times, a second apart, even if it has been set aside since (`pgarch_ArchiverCopyLoop`).
/// A success would then leave no status file, and the file would later pass for one that the last primary has sent in part.
/// So the remaining attempts are made at once, while the archive still refuses.
pub fn use_up_attempts(
    instance: &Instance,
    session: &Session,
    failed: &str,
    deadline: Deadline,
) -> Result<(), SqlError> {
    let mut before = archiver::statistics(session, deadline)?;
    let (mut pace, pause) = (Pace::up_to(Duration::from_millis(20)), Deadline::after(Duration::from_secs(1)));
    let last_attempt = before.failures + 2;
    progress::wake_archiver(instance);
    while before.failing() == Some(failed) && before.failures < last_attempt && pace.step(pause) {
        let now = archiver::statistics(session, deadline)?;
        if now.failures != before.failures {
            progress::wake_archiver(instance);
        }
        before = now;
    }
    Ok(())
}

/// The work of that process. The monitor starts another if files are left.
pub fn work(instance: &Instance, orders: &str) {
    match work_under_lock(instance, orders) {
        Ok(()) => {}
        Err(halt @ Halt::Unavailable) => log::debug!("the WAL that is set aside has to wait: {halt}"),
        Err(halt) => log::warn!("cannot archive the WAL that is set aside: {halt}"),
    }
}

fn work_under_lock(instance: &Instance, orders: &str) -> Result<(), Halt> {
    let orders: Orders = serde_json::from_str(orders).map_err(io::Error::other)?;
    let Some(lock) = take_lock(instance.data_directory())? else { return Ok(()) };
    let wal = Wal::of(instance, orders.segment);
    let mut worker = Worker {
        instance,
        session: connect::connect(instance, Deadline::after(QUERY))?,
        history: timelines::lineage_of(instance, orders.timeline).map_err(io::Error::other)?,
        unsent: wal.unsent(),
        wal,
        refused: Vec::new(),
        postponed: Vec::new(),
        can_read_back: can_read_back(instance)?,
        accepts_others: false,
        is_given: Cell::new(false),
    };
    // A restore_command that hangs must not look like a worker that does not exit.
    lock.without(|| worker.send_all(&orders.offers))
}

fn can_read_back(instance: &Instance) -> io::Result<bool> {
    let settings = settings::read(instance, &["restore_command"], Deadline::after(QUERY)).map_err(io::Error::other)?;
    Ok(settings.get("restore_command").is_some_and(|command| !command.is_empty()))
}

struct Worker<'a> {
    instance: &'a Instance,
    session: Session,
    wal: Wal,
    history: History,
    unsent: Unsent,
    /// The files that the archive has refused once, and that are not judged yet.
    refused: Vec<WalFile>,
    /// The files that are left to the next worker, because `restore_command` has not settled whether the archive has them.
    postponed: Vec<WalFile>,
    /// Whether there is a `restore_command`.
    can_read_back: bool,
    /// Whether the archive has accepted a segment since its last refusal.
    accepts_others: bool,
    /// Whether the archiver has the file that is being offered. Setting files aside marks them as archived too, and must not
    /// be taken for its success.
    is_given: Cell<bool>,
}

impl Worker<'_> {
    fn send_all(&mut self, offers: &[Offer]) -> Result<(), Halt> {
        self.wal.locked(|wal| unarchived::drop_shared(&wal.pg_wal))?;
        self.unsent.unconfirmed.retain(|name, _| self.wal.is_aside(name));
        self.unsent.refused.retain(|name, _| self.wal.is_aside(name) || self.wal.is_ready(name));
        self.await_own_history()?;
        // A refusal sets more files aside.
        while let new @ [_, ..] = &self.aside(|file| self.why_kept(file).is_none())?[..] {
            if self.statistics()?.failing().is_some() {
                self.require_acceptance()?;
            }
            new.iter().try_for_each(|file| self.send(*file))?;
        }
        self.retry(&self.aside(|file| self.why_kept(file).is_some())?)?;
        offers.iter().try_for_each(|offer| self.send_offer(offer))?;
        self.judge_refused()
    }

    /// The files that this worker has yet to try. The history files come first, and the highest of them before the others:
    /// a server does not start from an archive whose newest one is a placeholder.
    fn aside(&self, is_wanted: impl Fn(WalFile) -> bool) -> io::Result<Vec<WalFile>> {
        let mut files = self.wal.locked(Wal::aside)?;
        files.retain(|file| is_wanted(*file) && !self.refused.contains(file) && !self.postponed.contains(file));
        files.sort_by_key(|file| (file.begin(), Reverse(file.timeline())));
        Ok(files)
    }

    fn name(&self, file: WalFile) -> String {
        status::name(file, self.wal.segment)
    }

    fn why_kept(&self, file: WalFile) -> Option<Kept> {
        self.unsent.refused.get(&self.name(file)).copied()
    }

    /// Offers a file that is set aside. After the first refusal it makes sure that the rest are worth trying.
    fn send(&mut self, file: WalFile) -> Result<(), Halt> {
        // After a quick switchover and back, this node still keeps what its successor has archived.
        let is_archived = self.wal.locked(Wal::extent)?.is_some_and(|extent| extent.has(file));
        if is_archived || file.is_superseded(&self.history, self.wal.segment) {
            return Ok(self.wal.locked(|wal| wal.release(&[file]))?);
        }
        let name = self.name(file);
        match commands::look_up_placeholder(self.instance, &name, &self.wal.pg_wal.join(ASIDE).join(&name))? {
            Some(InArchive::Present) => {
                log::debug!("skipping the placeholder {name}: the archive has a file of that name");
                return self.forget(file);
            }
            Some(InArchive::Unknown) => return self.postpone(file, Kept::Unverified),
            None if self.unsent.unconfirmed.contains_key(&name) => return self.read_back(file),
            None | Some(InArchive::Absent) => {}
        }
        if self.offer(file)? == Answer::Taken {
            return Ok(());
        }
        self.refused.push(file);
        match file {
            // The next one may be a placeholder that depends on it.
            WalFile::History(_) => self.judge_refused(),
            WalFile::Segment { .. } if self.refused.len() == 1 => self.require_acceptance(),
            WalFile::Segment { .. } => Ok(()),
        }
    }

    /// Forgets a file that the archive has accepted, unless it is a segment that cannot be read back.
    fn read_back(&mut self, file: WalFile) -> Result<(), Halt> {
        let why = if file.begin().is_some() { self.verdict(file, false)? } else { None };
        let Some(why) = why else { return self.forget(file) };
        // A command that delivers nothing at all must not hold up the files that other nodes offer.
        let is_final = why == Kept::NotDelivered && self.unsent.has_had_its_time(&self.name(file));
        if is_final && !commands::compare_newest_history(self.instance)?.is_delivered() {
            log::warn!("restore_command delivers nothing, so {} counts as archived unchecked", self.name(file));
            return self.forget(file);
        }
        self.postpone(file, why)
    }

    fn postpone(&mut self, file: WalFile, why: Kept) -> Result<(), Halt> {
        let name = self.name(file);
        if self.unsent.note_unconfirmed(&name, why) {
            log::warn!("restore_command does not show that the archive has {name}; keeping it in pg_wal/{ASIDE}");
        }
        self.postponed.push(file);
        Ok(self.wal.locked(|wal| wal.store_unsent(&self.unsent))?)
    }

    fn forget(&mut self, file: WalFile) -> Result<(), Halt> {
        self.unsent.forget(&self.name(file));
        Ok(self.wal.locked(|wal| wal.release(&[file]).and_then(|()| wal.store_unsent(&self.unsent)))?)
    }

    /// An administrator may have moved the archive's copy of a file away, replaced it, or mended `restore_command`.
    fn retry(&mut self, kept: &[WalFile]) -> Result<(), Halt> {
        let mut in_vain = 0;
        for &file in kept {
            let why = self.why_kept(file);
            let is_taken = why.is_some_and(Kept::is_offered_again) && self.offer(file)? == Answer::Taken;
            if !is_taken && self.verdict(file, true)? != why {
                self.send(file)?;
                if !self.postponed.contains(&file) {
                    continue;
                }
            }
            if self.wal.is_aside(&self.name(file)) {
                in_vain += 1;
            }
            if in_vain == RETRIES {
                break;
            }
        }
        Ok(())
    }

    fn send_offer(&mut self, offer: &Offer) -> Result<(), Halt> {
        let offered: WalSet = offer.files.parse().unwrap_or_default();
        let route = fetch::route_to(self.instance, &offer.host);
        let mut failure = None;
        for file in offered.files(&self.history.clone(), self.wal.segment) {
            if self.unsent.unconfirmed.len() + self.unsent.refused.len() >= MOST_UNJUDGED {
                break;
            }
            // Two nodes may offer the same file.
            let extent = self.wal.locked(Wal::extent)?;
            if extent.is_none_or(|extent| extent.has(file) || extent.waiting.has(file)) {
                continue;
            }
            failure = route.clone().and_then(|route| fetch::fetch(self.instance, &route, &self.wal, file)).err();
            if failure.is_some() {
                break;
            }
            self.send(file)?;
            if self.refused.len() >= MOST_UNJUDGED {
                self.judge_refused()?;
            }
        }
        let before = self.unsent.not_fetched.remove(&offer.node);
        if let Some(why) = failure {
            if before.is_none() {
                log::warn!("cannot fetch the WAL that {} keeps for the archive: {why}", offer.node);
            }
            self.unsent.not_fetched.insert(offer.node.clone(), why);
        }
        Ok(self.wal.locked(|wal| wal.store_unsent(&self.unsent))?)
    }

    /// Applies the rules of [`crate::policy::archive::refusal`].
    fn judge_refused(&mut self) -> Result<(), Halt> {
        if self.refused.is_empty() {
            return Ok(());
        }
        self.require_acceptance()?;
        let mut again = Vec::new();
        for file in std::mem::take(&mut self.refused) {
            if self.offer(file)? == Answer::Refused {
                again.push(file);
            }
        }
        self.require_acceptance()?;
        let newest = again.iter().max_by_key(|file| file.begin()).copied();
        for file in again {
            let name = self.name(file);
            if let Some(why) = self.verdict(file, Some(file) == newest)? {
                log::warn!("the archive refuses {name}, and may have only a part of it; keeping it in pg_wal/{ASIDE}");
                self.unsent.refused.insert(name, why);
            } else {
                log::info!("skipping {name}: the archive refuses it, since it has it already");
                self.forget(file)?;
            }
        }
        Ok(self.wal.locked(|wal| wal.store_unsent(&self.unsent))?)
    }

    fn verdict(&self, file: WalFile, is_newest: bool) -> io::Result<Option<Kept>> {
        let name = self.name(file);
        let path = self.wal.pg_wal.join(ASIDE).join(&name);
        let refused = match file {
            WalFile::History(timeline) if !self.history.has(timeline) => Refused::Skipped,
            WalFile::Segment { .. } if is_newest => Refused::NewestSegment,
            WalFile::History(_) | WalFile::Segment { .. } => Refused::Other,
        };
        Ok(verdict(refused, commands::compare(self.instance, &name, &path, file.begin())?))
    }

    /// Has the archiver try a file that is set aside, and [reads it back](Self::read_back) if the archive takes it.
    fn offer(&mut self, file: WalFile) -> Result<Answer, Halt> {
        let (name, before) = (self.name(file), self.statistics()?);
        self.release_last_archived(&before)?;
        if !self.wal.is_aside(&name) {
            return Ok(Answer::Taken);
        }
        self.is_given.set(false);
        let answer = self.watch_archiver(&before, |now, has_failed| {
            if self.is_given.get() && self.wal.is_ready(&name) {
                let is_refused = has_failed && now.last_failed.as_deref() == Some(&name);
                return Ok(is_refused.then_some(Answer::Refused));
            }
            if self.is_given.get() && self.wal.is_done(&name) {
                return Ok(Some(Answer::Taken));
            }
            self.wal.locked(|wal| wal.give_to_archiver(file))?;
            self.is_given.set(true);
            progress::wake_archiver(self.instance);
            Ok(None)
        });
        let is_taken = matches!(answer, Ok(Answer::Taken));
        self.wal.locked(|wal| {
            if !is_taken && wal.is_ready(&name) {
                unarchived::set_aside(&wal.pg_wal, vec![name.clone()])?;
            }
            Ok(())
        })?;
        self.accepts_others = is_taken && (self.accepts_others || file.begin().is_some());
        progress::wake_archiver(self.instance);
        if is_taken && self.wal.is_aside(&name) {
            self.read_back(file)?;
        }
        answer
    }

    /// Waits until the archive accepts a segment that is completed from now on. An earlier one proves nothing, because
    /// pgBackRest's `archive-async` may have sent that long ago.
    fn require_acceptance(&mut self) -> Result<(), Halt> {
        if self.accepts_others {
            return Ok(());
        }
        let before = self.statistics()?;
        if !before.is_standby {
            archiver::complete_segment(&self.session, Deadline::after(QUERY))?;
        }
        let size = self.wal.segment;
        self.watch_archiver(&before, |now, _| {
            self.release_last_archived(now)?;
            let last = now.last_archived.as_deref().and_then(|name| status::parse(name, size)?.begin());
            Ok(last.filter(|begin| begin.0 + size > before.end_of_wal.0))
        })?;
        self.accepts_others = true;
        Ok(())
    }

    /// The archiver may succeed with a file after it has been set aside: see [`use_up_attempts`]. Where that can be read
    /// back, a refusal finds it to be a duplicate instead.
    fn release_last_archived(&self, now: &Statistics) -> io::Result<()> {
        let name = now.last_archived.as_deref().filter(|name| !self.can_read_back && self.wal.is_aside(name));
        let Some(file) = name.and_then(|name| status::parse(name, self.wal.segment)) else { return Ok(()) };
        self.wal.locked(|wal| wal.release(&[file]))
    }

    /// The archiver would send a placeholder before the present timeline's history file. And while it fails with that
    /// timeline, it would refuse every file.
    fn await_own_history(&self) -> Result<(), Halt> {
        let (history, before) = (self.history.last().timeline.history_file(), self.statistics()?);
        if let Some(failed) = before.failing() {
            self.clear_way(failed)?;
        }
        self.watch_archiver(&before, |_, _| Ok((!self.wal.is_ready(&history)).then_some(())))
    }

    /// Looks until `outcome` has one. That is told whether the archiver has failed since the statistics `before`.
    fn watch_archiver<T>(
        &self,
        before: &Statistics,
        outcome: impl Fn(&Statistics, bool) -> io::Result<Option<T>>,
    ) -> Result<T, Halt> {
        let (mut pace, deadline) = (Pace::up_to(Duration::from_millis(250)), Deadline::after(TIME_LIMIT));
        let mut woken_after = None;
        loop {
            let now = self.statistics()?;
            let has_failed = now.failures != before.failures;
            if let Some(outcome) = outcome(&now, has_failed)? {
                return Ok(outcome);
            }
            if let Some(failed) = now.failing().filter(|_| has_failed) {
                self.clear_way(failed)?;
            }
            // That ends its pause of a second between two attempts, and that of a minute after the third.
            if woken_after.replace(now.failures) != Some(now.failures) {
                progress::wake_archiver(self.instance);
            }
            if !pace.step(deadline) {
                return Err(Halt::Unavailable);
            }
        }
    }

    fn clear_way(&self, failed: &str) -> Result<(), Halt> {
        if self.wal.locked(|wal| wal.clear_way(failed, self.history.last().timeline))? {
            if unarchived::is_wal(failed) {
                self.is_given.set(false);
            }
            return Ok(());
        }
        if self.wal.is_ready(failed) { Err(Halt::Unavailable) } else { Ok(()) }
    }

    fn statistics(&self) -> Result<Statistics, SqlError> {
        archiver::statistics(&self.session, Deadline::after(QUERY))
    }
}
