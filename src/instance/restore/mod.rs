//! This node's part of `pgbaton restore`. The old directories are kept aside as for a clone, and a backup is recovered
//! in their place, since backup programs deliver WAL only to the directory that they know.

pub mod ahead;
mod files;
mod reporter;
mod server;

use std::io;
use std::time::Duration;

use ahead::Fetched;
use files::{Phase, on_disk};
pub use files::{State, Wish, is_unfinished};
use reporter::Reporter;
pub use server::Recovered;
use server::{Server, soon};

use crate::instance::Instance;
use crate::instance::archive::{self, unarchived};
use crate::instance::directories::lock::{self, Lock};
use crate::instance::directories::paths::{is_there, resolve};
use crate::instance::directories::{obstacles, outside, restored, tablespaces, tree};
use crate::instance::files::{control, data_directory, layout, promise, settings, signal_file, volume};
use crate::instance::process::{processes, shell};
use crate::instance::rejoin::supervisor::{rejoining, start_archiving};
use crate::instance::rejoin::{from_backup, source};
use crate::instance::server::connect;
use crate::policy::rejoin::marker::Stage;
use crate::policy::restore::{Target, backup_time, expanded, unusable};
use crate::sys::{Deadline, Pace, interruptions, now};
use crate::types::{Conninfo, Failure, Lsn, NodeName, Record, Timeline};

pub fn state(instance: &Instance) -> Result<Option<State>, Failure> {
    on_disk(instance, |data| State::read(data)?.map(|state| state.refuse_another().map(|()| state)).transpose())
}

/// Checks what can be known while the cluster runs.
pub fn check(instance: &Instance, target: &Target, command: &str) -> Result<(), Failure> {
    server::refuse_malformed(instance, target)?;
    let has_tablespaces = !layout::entries(&instance.data_directory().join("pg_tblspc")).is_empty();
    if let Some(why) =
        unusable(command, has_tablespaces, from_backup::lacks_archive(instance, instance.data_directory()))
    {
        return Err(Failure::generic(why));
    }
    shell::refuse_mistyped(instance, command, soon()).map_err(Failure::generic)?;
    if is_unfinished(instance) {
        return Ok(());
    }
    refuse_rejoin(instance)?;
    data_directory::refuse_another(instance, soon()).map_err(Failure::generic)?;
    on_disk(instance, |data| refuse_directories(&resolve(data)).map_err(io::Error::other))
}

/// Where the running server has ended its recovery.
pub fn end_of_recovery(instance: &Instance) -> Option<Lsn> {
    connect::connect(instance, soon()).ok()?.value("select pg_last_wal_replay_lsn()::text", soon()).ok()??.parse().ok()
}

/// The server's setting `timezone`, if its configuration can be read.
pub fn time_zone(instance: &Instance) -> Option<String> {
    settings::read_one(instance, "timezone", soon())
}

/// Whether `restore_command` delivers this file. `None` if there is no instance to run it in.
pub fn can_fetch(instance: &Instance, name: &str) -> Option<bool> {
    let owner = instance.owner().ok().filter(|_| data_directory::missing(instance).is_none())?;
    Some(archive::probe(instance, &owner, name, Duration::from_secs(60)))
}

/// Whether this node or the archive knows how a timeline came about.
pub fn knows_timeline(instance: &Instance, timeline: Timeline) -> bool {
    let name = timeline.history_file();
    timeline == Timeline(1)
        || is_there(&instance.data_directory().join("pg_wal").join(&name))
        || can_fetch(instance, &name) != Some(false)
}

/// Archives the start of an accepted timeline, and returns whether that is done. The promoted server would do it up to
/// a minute late, and until then a clone from a backup would follow the timeline that was given up.
pub fn archive_new_timeline(instance: &Instance, resource: &str) -> bool {
    if settings::read_one(instance, "archive_mode", soon()).as_deref() != Some("on") {
        return true;
    }
    if unarchived::set_unarchived_aside(instance, None, soon()).is_err() || start_archiving(instance, resource).is_err()
    {
        return false;
    }
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(200)), Deadline::after(Duration::from_secs(30)));
    while unarchived::has_unarchived_aside(instance) && pace.step(time_limit) {}
    !unarchived::has_unarchived_aside(instance)
}

fn refuse_rejoin(instance: &Instance) -> Result<(), Failure> {
    match rejoining(instance)? {
        Stage::None | Stage::Waiting(_) => Ok(()),
        _ => Err(Failure::generic("a rewind or clone is unfinished here; use another node, or pgbaton abandon")),
    }
}

/// The backup is taken to be as large as the present data.
fn refuse_directories(home: &std::path::Path) -> Result<(), String> {
    if !layout::is_in_use(home) {
        return Ok(());
    }
    tablespaces::refuse_missing_tablespace(home)?;
    obstacles::refuse_unmovable(home)?;
    let spaces = outside::find(home)?.0.into_iter().filter(|it| it.tablespace().is_some());
    spaces.map(|it| it.place).try_for_each(|place| volume::require_space(&place, tree::size_of(&place)))?;
    volume::require_space(home, tree::size_of(&home.join("base")))
}

/// The programs of a command that was killed may still run.
fn await_lock(instance: &Instance, say: &dyn Fn(&str)) -> Result<Lock, Failure> {
    let (mut pace, mut has_said) = (Pace::up_to(Duration::from_secs(1)), false);
    let time_limit = Deadline::after(Duration::from_secs(60));
    loop {
        if let Some(lock) = on_disk(instance, lock::take_lock)? {
            return Ok(lock);
        }
        let busy = format!("the processes {:?} work on the directory", lock::holders(instance.data_directory()));
        if interruptions() > 0 || !pace.step(time_limit) {
            return Err(Failure::generic(format!("{busy}; wait, or end them")));
        }
        if !std::mem::replace(&mut has_said, true) {
            say(&format!("{busy}; waiting for them"));
        }
    }
}

/// What a restore is made from.
pub struct Sources<'a> {
    /// The administrator's command, with its placeholders.
    pub command: &'a str,
    /// What that has fetched already.
    pub fetched: Option<Fetched>,
    /// The cluster's record of its last primary.
    pub record: Option<&'a Record>,
}

/// A restore, while this process alone works on it.
pub struct Restore<'a> {
    instance: &'a Instance,
    lock: Lock,
    say: &'a dyn Fn(&str),
    pub state: State,
}

impl<'a> Restore<'a> {
    /// Takes up the unfinished restore, or begins one for `wish`. Pacemaker has stopped the instance.
    pub fn open(instance: &'a Instance, wish: Option<&Wish>, say: &'a dyn Fn(&str)) -> Result<Self, Failure> {
        let lock = await_lock(instance, say)?;
        let state = match (state(instance)?, wish.cloned()) {
            (Some(state), _) => state,
            (None, None) => return Err(Failure::generic("the restore has ended meanwhile")),
            _ if processes::is_running(instance) => {
                return Err(Failure::generic("a server runs outside Pacemaker; stop it"));
            }
            (None, Some(wish)) => {
                refuse_rejoin(instance)?;
                let timeline = control::read(instance, soon()).map_or(Timeline(1), |control| control.timeline);
                on_disk(instance, move |data| State::begin(data, wish, timeline))?
            }
        };
        Ok(Restore { instance, lock, say, state })
    }

    fn change(&mut self, work: impl FnOnce(&mut State) -> io::Result<()> + Send + 'static) -> Result<(), Failure> {
        let mut state = self.state.clone();
        self.state = on_disk(self.instance, move |_| work(&mut state).map(|()| state))?;
        Ok(())
    }

    fn server(&self) -> Server<'_> {
        Server { instance: self.instance, lock: &self.lock, state: &self.state, say: self.say }
    }

    /// Goes on until the server runs with the data of the target, or the archive has ended before that.
    pub fn reach(&mut self, wish: Wish, mut sources: Sources<'_>, node: &NodeName) -> Result<Recovered, Failure> {
        self.take_up(wish)?;
        if self.state.phase == Phase::Moving {
            self.change(State::move_aside)?;
            self.state.kept.iter().for_each(|kept| (self.say)(&format!("the old data is kept as {}", kept.display())));
        }
        let mut time = backup_time(Some(&self.state.wish.target), now());
        loop {
            if self.state.phase == Phase::Copying {
                self.copy(&mut sources, &time)?;
            }
            if self.state.phase == Phase::Placing {
                self.change(|state| state.place())?;
                self.take_own_name(node)?;
                self.change(|state| state.enter(Phase::Recovering))?;
            }
            data_directory::refuse_another(self.instance, soon()).map_err(Failure::generic)?;
            if self.state.has_reached_target() {
                return self.server().open().map(|()| Recovered::ToTarget);
            }
            self.server().provide_history(sources.record)?;
            let Some(began) = self.server().start_of_foreign_backup() else { break };
            time = self.give_up_backup(began, &time, sources.command)?;
        }
        (self.say)(&format!("recovering to {}", self.state.wish.target));
        let recovered = self.server().reach_target()?;
        if recovered == Recovered::ToTarget {
            self.change(|state| state.enter(Phase::Reached))?;
        }
        Ok(recovered)
    }

    /// Keeps what was restored before if recovery can go on from there to the new target.
    fn take_up(&mut self, wish: Wish) -> Result<(), Failure> {
        let (before, is_recovering) = (&self.state.wish, self.state.phase == Phase::Recovering);
        let is_in_recovery = is_recovering && signal_file::has_recovery_signal(self.instance);
        if is_in_recovery && wish != *before && wish == (Wish { target: Target::Latest, ..before.clone() }) {
            server::stop(self.instance)?;
            self.state.wish = wish;
            return self.change(|state| state.enter(Phase::Recovering));
        }
        // Nothing shows where such a server has left recovery. Without a target it does so by itself.
        let is_promoted = is_recovering && !is_in_recovery && before.target != Target::Latest;
        if wish != *before || is_promoted || self.state.phase == Phase::Discarding {
            (self.say)("removing what was restored before");
            server::stop(self.instance)?;
            self.change(State::discard)?;
            self.state.wish = wish;
        }
        Ok(())
    }

    /// Removes a backup from which no WAL leads to the target, and returns the time for the one before it. Most programs
    /// choose by time alone, and after a restore the newest backup is often of the history that was given up.
    fn give_up_backup(&mut self, began: String, asked: &str, command: &str) -> Result<String, Failure> {
        let timeline = self.state.wish.timeline.unwrap_or_default();
        let cause =
            format!("the backup of {began} is not on the history of timeline {timeline}, as after an earlier restore");
        if began == asked || !command.contains("%t") {
            return Err(Failure::generic(format!("{cause}; choose an older one with --command, or give --timeline")));
        }
        (self.say)(&format!("{cause}; taking the one before it"));
        self.change(State::discard).map(|()| began)
    }

    fn copy(&mut self, sources: &mut Sources<'_>, time: &str) -> Result<(), Failure> {
        if let Some(fetched) = sources.fetched.take() {
            self.change(move |state| state.stage_fetched(&fetched.name, &fetched.copy))?;
        } else {
            self.change(State::stage)?;
            let (command, mut reporter) =
                (expanded(sources.command, &self.state.copy(), time), Reporter::begin(self.say));
            let report = || {
                reporter.report_if_due(self.instance, self.state.staging());
                Ok(())
            };
            from_backup::run_attended(self.instance, &command, self.state.wish.timeline, report)
                .map_err(Failure::generic)?;
        }
        let system = sources.record.map(|record| record.system.to_string()).unwrap_or_default();
        self.change(move |state| state.adopt(&system))
    }

    /// An empty node gets the configuration of the node that was backed up.
    fn take_own_name(&self, node: &NodeName) -> Result<(), Failure> {
        let theirs = settings::read_one(self.instance, "primary_conninfo", soon()).and_then(|it| it.parse().ok());
        let is_foreign = |it: &Conninfo| it.get("application_name").is_some_and(|name| name != node.as_str());
        let Some(theirs) = theirs.filter(is_foreign) else { return Ok(()) };
        let own = theirs.with("application_name", node.as_str());
        on_disk(self.instance, move |data| source::append_conninfo(&own, data))
    }

    /// Stops the server, and returns the record for it if it is beyond the timeline `used`.
    /// It can still be cancelled.
    pub fn close(&mut self, used: Timeline, node: &NodeName) -> Result<Record, Failure> {
        if !self.state.has_reached_target() {
            return Err(Failure::generic("the restore has not reached its target"));
        }
        let (system, history) = self.server().close()?;
        let timeline = history.last().timeline;
        if timeline <= used {
            return Err(Failure::generic(format!(
                "the backup is on timeline {timeline}, and the cluster has used those up to {used}; restore it again"
            )));
        }
        let record = Record { system, primary: node.clone(), history };
        self.state.record = Some(record.to_string());
        self.change(|state| state.enter(Phase::Reached)).map(|()| record)
    }

    /// Hands the instance to the agent, once the cluster has its record.
    pub fn finish(mut self, record: &Record) -> Result<(), Failure> {
        let instance = self.instance;
        signal_file::write_standby_signal(instance, soon()).map_err(Failure::of)?;
        promise::promise_own_timeline(instance, record.history.last().timeline, soon())
            .and_then(|()| promise::note_timeline_by_hand(instance, None, soon()))
            .and_then(|()| promise::note_wrote_on(instance, None, soon()))
            .and_then(|()| restored::forget(instance, soon()))
            .map_err(Failure::of)?;
        self.change(|state| state.end())
    }

    pub fn cancel(mut self) -> Result<(), Failure> {
        if let Some(kept) = self
            .state
            .kept
            .as_ref()
            .filter(|it| crate::instance::directories::kept::worked_in(self.instance.data_directory()).contains(it))
        {
            return Err(Failure::generic(format!(
                "a server or a shell works in {}; stop or leave that first",
                kept.display()
            )));
        }
        server::stop(self.instance)?;
        self.change(State::undo)
    }
}
