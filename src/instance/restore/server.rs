//! The server of a restore, which runs outside Pacemaker: to the target, and from there onto a new timeline.

use std::time::Duration;

use jiff::tz::TimeZone;

use super::files::{State as RestoreState, Wish};
use crate::instance::archive;
use crate::instance::directories::lock::Lock;
use crate::instance::files::io::{beside, mode_for, read_small, remove_file, replace};
use crate::instance::files::signal_file::has_recovery_signal;
use crate::instance::files::{as_owner, control, data_directory, settings};
use crate::instance::process::{launch, processes, shutdown};
use crate::instance::server::{connect, loaded, observe};
use crate::instance::wal::{history_files, timelines};
use crate::instance::{Instance, Session};
use crate::policy::lifecycle::stop::budget;
use crate::policy::restore::{Target, in_label, is_on_history, start_of, with_old_wal};
use crate::policy::subscriptions::RENEWAL;
use crate::sys::server_log::{self, EndOfRecovery};
use crate::sys::{Deadline, Pace, Program, calendar, interruptions};
use crate::types::{Failure, History, Record, State, SystemId, Timeline, quoted};

const SHORT: Duration = Duration::from_secs(60);
const SHUTDOWN: Duration = Duration::from_secs(3600);
const BETWEEN_REPORTS: Duration = Duration::from_secs(10);

const PROGRESS: &str = "select pg_last_wal_replay_lsn() || \
    coalesce('; the last commit is of ' || pg_last_xact_replay_timestamp(), '')";

const STANDS_STILL: &str = "select case when pg_is_in_recovery() then pg_is_wal_replay_paused() else true end";

const SUBSCRIPTIONS: &str = "select datname, quote_ident(subname) as name \
    from pg_subscription join pg_database db on db.oid = subdbid where subenabled";

pub(super) fn soon() -> Deadline {
    Deadline::after(SHORT)
}

/// Has the server's own parser judge the target.
pub(super) fn refuse_malformed(instance: &Instance, target: &Target) -> Result<(), Failure> {
    let program = Program::new(instance.program("postgres")).owned_by(&instance.owner().map_err(Failure::of)?);
    let program = program.args(["-C", "port", "-D", "/", "-c", "config_file=/dev/null", "-c", &target.setting()]);
    program.run(soon()).map(drop).map_err(Failure::of)
}

pub(super) fn stop(instance: &Instance) -> Result<(), Failure> {
    shutdown::stop(instance, budget(SHUTDOWN), &[], &|| false).map(drop).map_err(Failure::of)
}

/// Where a recovery has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovered {
    ToTarget,
    /// At the end of the archive, before the target. Recovery can go on from there.
    Short {
        /// The time of the last commit, if there was one after the backup began.
        last_commit: Option<String>,
    },
}

/// Why a server has not come as far as it should.
enum Halt {
    EndOfArchive(Option<String>),
    Other(Failure),
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Halt::Other(failure)
    }
}

pub(super) struct Server<'a> {
    pub(super) instance: &'a Instance,
    pub(super) lock: &'a Lock,
    pub(super) state: &'a RestoreState,
    pub(super) say: &'a dyn Fn(&str),
}

impl Server<'_> {
    /// The server insists on the history file of its target timeline, which an archive that began later lacks.
    pub(super) fn provide_history(&self, record: Option<&Record>) -> Result<(), Failure> {
        let Some(timeline) = self.state.wish.timeline.map(Timeline).filter(|it| *it > Timeline(1)) else {
            return Ok(());
        };
        if self.has_history_file(timeline)? {
            return Ok(());
        }
        match record.map(|record| &record.history).filter(|history| history.last().timeline == timeline) {
            Some(history) => self.write_history(history),
            None => {
                Err(Failure::generic(format!("the archive has no {}; correct --timeline", timeline.history_file())))
            }
        }
    }

    /// Fetches it from the archive, unless it is in `pg_wal`.
    fn has_history_file(&self, timeline: Timeline) -> Result<bool, Failure> {
        let (instance, name) = (self.instance, timeline.history_file());
        let owner = instance.owner().map_err(Failure::of)?;
        let is_there = instance.data_directory().join("pg_wal").join(&name).exists();
        Ok(is_there || self.lock.without(|| archive::restore_segment(instance, &owner, &name, SHORT)))
    }

    /// When the backup began, if it is not on the history of the target timeline.
    pub(super) fn start_of_foreign_backup(&self) -> Option<String> {
        let (data, timeline) = (self.instance.data_directory(), Timeline(self.state.wish.timeline?));
        let label = read_small(&data.join("backup_label")).ok()?;
        let text = read_small(&data.join("pg_wal").join(timeline.history_file())).unwrap_or_default();
        if is_on_history(&History::of_file(timeline, &text).ok()?, start_of(&label)?) {
            return None;
        }
        // The label has only the abbreviation of its zone, and many zones share one.
        let (began, _) = in_label(&label, "START TIME")?.rsplit_once(' ')?;
        let zone = settings::read_one(self.instance, "log_timezone", soon());
        let zone = zone.map_or_else(|| Some(TimeZone::system()), |name| calendar::zone(&name))?;
        Some(calendar::ZonedTime::new(calendar::when(began.parse().ok()?, &zone)?, zone)?.text)
    }

    /// Ends the recovery at the target, on an unused timeline.
    pub(super) fn reach_target(&self) -> Result<Recovered, Failure> {
        let reached =
            if self.state.wish.target == Target::Latest { self.reach_end() } else { self.pause_and_promote() };
        match reached {
            Ok(reached) => {
                (self.say)(&format!("recovered to {reached}"));
                Ok(Recovered::ToTarget)
            }
            Err(Halt::EndOfArchive(last_commit)) => Ok(Recovered::Short { last_commit }),
            Err(Halt::Other(failure)) => Err(failure),
        }
    }

    /// Without a target the server chooses its new timeline unasked. With `latest` as its target timeline it would follow
    /// a placeholder.
    fn reach_end(&self) -> Result<String, Halt> {
        if self.state.wish.timeline.is_some() && has_recovery_signal(self.instance) {
            self.occupy(Timeline(self.state.wish.used))?;
        }
        let session = self.run_until(STANDS_STILL)?;
        self.refuse_lower_settings(&session)?;
        let reached = session.value(PROGRESS, soon()).map_err(Failure::of)?;
        self.open()?;
        Ok(reached.unwrap_or_else(|| Target::Latest.to_string()))
    }

    fn refuse_lower_settings(&self, session: &Session) -> Result<(), Failure> {
        if !has_recovery_signal(self.instance) || loaded::pausing(self.instance, Some(session), soon()).is_empty() {
            return Ok(());
        }
        stop(self.instance)?;
        Err(Failure::generic("max_connections or a similar setting was higher before the target; raise it"))
    }

    /// Returns where that is. A server that only paused would keep the locks of open transactions, such as the one that
    /// is about to drop the table.
    fn pause_and_promote(&self) -> Result<String, Halt> {
        // Version 12 promotes itself if the WAL ends before the target.
        let session = self.run_until(STANDS_STILL)?;
        if !has_recovery_signal(self.instance) {
            let why = "the server has left recovery: the WAL ends before the target, or it was promoted";
            return Err(Failure::generic(why).into());
        }
        self.refuse_lower_settings(&session)?;
        self.refuse_later_backup(&session)?;
        let reached = session.value(PROGRESS, soon()).map_err(Failure::of)?.unwrap_or_default();
        self.occupy(Timeline(self.state.wish.used))?;
        // Before version 13 a request for promotion does not end a pause, but it needs no privilege.
        let resumed = session.query("select pg_wal_replay_resume()", soon());
        resumed.map(drop).or_else(|_| processes::promote(self.instance, soon()))?;
        self.open()?;
        Ok(reached)
    }

    /// Has a server run whose recovery has ended.
    pub(super) fn open(&self) -> Result<(), Failure> {
        match self.run_until("select not pg_is_in_recovery()") {
            Ok(_) => Ok(()),
            Err(Halt::EndOfArchive(_)) => Err(Failure::generic("the server has gone back into recovery")),
            Err(Halt::Other(failure)) => Err(failure),
        }
    }

    /// The server notices that only if something was committed during the backup. Otherwise it pauses at the next commit.
    fn refuse_later_backup(&self, session: &Session) -> Result<(), Failure> {
        let Target::Time(time) = &self.state.wish.target else { return Ok(()) };
        let label = read_small(&self.instance.data_directory().join("backup_label.old")).unwrap_or_default();
        let Some((start, _)) = in_label(&label, "START TIME").and_then(|it| it.rsplit_once(' ')) else { return Ok(()) };
        let (began, time) = (quoted(start), quoted(time));
        let sql = format!("select timestamp {began} at time zone current_setting('log_timezone') > {time}");
        match session.is_true(&sql, soon()).map_err(Failure::of)? {
            true => Err(Failure::generic(format!(
                "the backup of {start} is newer than the target; choose one with --command"
            ))),
            false => Ok(()),
        }
    }

    /// Starts the server unless it runs, and waits for as long as it does.
    fn run_until(&self, condition: &str) -> Result<Session, Halt> {
        let instance = self.instance;
        let mut launched = self.launch()?;
        let (mut pace, mut next) = (Pace::up_to(Duration::from_millis(500)), Deadline::after(BETWEEN_REPORTS));
        loop {
            let progress = match connect::connect(instance, soon()) {
                Ok(session) if session.is_true(condition, soon()).unwrap_or(false) => return Ok(session),
                Ok(session) => format!("at {}", session.value(PROGRESS, soon()).ok().flatten().unwrap_or_default()),
                Err(_) if observe::observe(instance, soon()).state == State::Starting => {
                    "not consistent yet".to_owned()
                }
                Err(error) => error.to_string(),
            };
            if launched.as_mut().map_or_else(|| !processes::is_running(instance), |it| it.ended().is_some()) {
                return Err(self.cause_of_exit(launched.as_ref()));
            }
            if interruptions() > 0 {
                return Err(Failure::generic("the command was interrupted, and the server goes on by itself").into());
            }
            if !pace.step(next) {
                (self.say)(&format!("recovering: {progress}"));
                next = Deadline::after(BETWEEN_REPORTS);
            }
        }
    }

    fn cause_of_exit(&self, launched: Option<&launch::Launched>) -> Halt {
        let Some(launched) = launched else { return Failure::generic("the server has exited; see its log").into() };
        let log = launched.words();
        let why = match server_log::end_of_recovery(&log) {
            Some(EndOfRecovery::ArchiveEnded { last_commit }) => return Halt::EndOfArchive(last_commit),
            Some(EndOfRecovery::BackupIsNewer) => {
                "the backup is newer than the target; choose one with --command".to_owned()
            }
            Some(EndOfRecovery::OtherHistory) => {
                "the backup is not on the history of the target timeline; choose an older one with --command".to_owned()
            }
            None => format!("the server has exited: {}", launch::last_words(self.instance, launched)),
        };
        Failure::generic(why).into()
    }

    /// The option by which the server also gets the WAL that only the old data has.
    fn old_wal(&self) -> Option<[String; 2]> {
        let (kept, timeline) = self.state.kept.as_ref().zip(self.state.wish.timeline)?;
        let command = settings::read_one(self.instance, "restore_command", soon())?;
        let command = with_old_wal(&command, &kept.join("pg_wal"), Timeline(timeline));
        Some(["-c".to_owned(), format!("restore_command={command}")])
    }

    fn launch(&self) -> Result<Option<launch::Launched>, Failure> {
        let (instance, Wish { target, timeline, .. }) = (self.instance, &self.state.wish);
        match processes::arguments(instance) {
            Some(arguments) if arguments.contains(&target.setting()) => return Ok(None),
            Some(_) => return Err(Failure::generic("the server was started by hand, and may have passed the target")),
            None => stop(instance)?,
        }
        // Pacemaker demotes a server that one of its probes finds.
        let signal = instance.data_directory().join("standby.signal");
        as_owner::run(instance, move || remove_file(&signal), soon()).map_err(Failure::of)?;
        launch::remove_stale_pid_file(instance, soon()).map_err(Failure::of)?;
        let mut options = target.options(*timeline, data_directory::major_version(instance).unwrap_or_default());
        options.extend(self.old_wal().into_iter().flatten());
        self.lock.without(|| launch::spawn(instance, &options)).map(Some).map_err(Failure::of)
    }

    /// Leaves the server stopped cleanly, also after a crash.
    pub(super) fn close(&self) -> Result<(SystemId, History), Failure> {
        let instance = self.instance;
        self.open()?;
        self.disable_subscriptions()?;
        stop(instance)?;
        let control = control::read(instance, soon()).map_err(Failure::of)?;
        if control.shutdown_checkpoint().is_none() {
            return Err(Failure::generic("the server did not shut down cleanly"));
        }
        let history = timelines::history_of(instance, control.timeline, control.segment_size, soon());
        let history = history.map_err(Failure::of)?;
        if timelines::has_unreached_parent(instance, control.timeline) {
            self.write_history(&history)?;
        }
        Ok((control.system, history))
    }

    /// A publisher never sends again what was confirmed to it. So a subscription would go on without the rows that it
    /// received after the target, and without an error.
    fn disable_subscriptions(&self) -> Result<(), Failure> {
        let session = connect::connect(self.instance, soon()).map_err(Failure::of)?;
        for row in session.query(SUBSCRIPTIONS, soon()).map_err(Failure::of)? {
            let (database, name) = (row.text("datname").unwrap_or_default(), row.text("name").unwrap_or_default());
            let disable = || {
                let session = connect::to_database(self.instance, database, soon())?;
                session.query("set default_transaction_read_only = off", soon())?;
                session.query(&format!("alter subscription {name} disable"), soon())
            };
            let which = format!("the subscription {name} of the database {database}");
            disable().map_err(|why| Failure::generic(format!("{why}; disable {which} yourself, and repeat")))?;
            (self.say)(&format!("disabled {which}; enabled, it would skip the rows since the target, so {RENEWAL}"));
        }
        Ok(())
    }

    /// The server takes the first number without a history file. The archive's own files come first: a placeholder
    /// would later be archived over them.
    fn occupy(&self, used: Timeline) -> Result<(), Failure> {
        let mut missing = Vec::new();
        for timeline in (2..=used.0).map(Timeline) {
            if !self.has_history_file(timeline)? {
                missing.push(timeline);
            }
        }
        history_files::write_placeholders(self.instance, &missing, soon()).map_err(Failure::of)
    }

    /// The server's file also names the timelines beyond the target, by which `pg_rewind` would find a wrong fork.
    fn write_history(&self, history: &History) -> Result<(), Failure> {
        let path = self.instance.data_directory().join("pg_wal").join(history.last().timeline.history_file());
        let forks = history.stretches().windows(2).map(|it| format!("{}\t{}\trestored", it[0].timeline, it[1].begin));
        let text = forks.collect::<Vec<_>>().join("\n") + "\n";
        let write = move || replace(&path, &beside(&path, ".pgbaton-new"), mode_for(&path), text.as_bytes());
        as_owner::run(self.instance, write, soon()).map_err(Failure::of)
    }
}
