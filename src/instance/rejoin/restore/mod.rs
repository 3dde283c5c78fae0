//! This node's part of `pgbaton restore`. The old directories are kept aside as for a clone, and a backup is recovered
//! in their place, since backup programs deliver WAL only to the directory that they know.

mod files;
mod server;

use std::io;
use std::time::Duration;

use files::Phase;
pub(crate) use files::{State, Wish};
use server::{Server, soon};

use super::lock::{self, Lock};
use super::paths::{is_there, resolve};
use super::supervisor::{Rejoining, rejoining, start_archiving};
use super::{from_backup, obstacles, outside, restored, source, tablespaces, tree};
use crate::instance::Instance;
use crate::instance::files::{as_owner, control, data_directory, layout, promise, settings, signal_file, volume};
use crate::instance::process::processes;
use crate::instance::wal::unarchived;
use crate::policy::restore::{Target, expanded, unusable};
use crate::sys::{Deadline, Pace, now};
use crate::types::{Conninfo, Failure, NodeName, Record, SystemId, Timeline, size};

/// An administrator watches, and can interrupt.
const LONG: Duration = Duration::from_secs(24 * 3600);

/// Whether a restore is neither accepted nor cancelled here. The agent starts no server then.
pub(crate) fn is_unfinished(instance: &Instance) -> bool {
    is_there(&files::path(instance.data_directory()))
}

pub(crate) fn state(instance: &Instance) -> Result<Option<State>, Failure> {
    on_disk(instance, |data| State::read(data)?.map(|state| state.refuse_another().map(|()| state)).transpose())
}

/// Checks what can be known while the cluster runs.
pub(crate) fn check(instance: &Instance, target: &Target, command: &str) -> Result<(), Failure> {
    server::refuse_malformed(instance, target)?;
    let has_tablespaces = !layout::entries(&instance.data_directory().join("pg_tblspc")).is_empty();
    if let Some(why) =
        unusable(command, has_tablespaces, from_backup::lacks_archive(instance, instance.data_directory()))
    {
        return Err(Failure::generic(why));
    }
    from_backup::refuse_mistyped(instance, command, soon()).map_err(Failure::generic)?;
    server::refuse_future(instance, target)?;
    target.suits(command).map_err(Failure::generic)?;
    if is_unfinished(instance) {
        return Ok(());
    }
    refuse_rejoin(instance)?;
    data_directory::refuse_another(instance, soon()).map_err(Failure::generic)?;
    on_disk(instance, |data| refuse_directories(&resolve(data)).map_err(io::Error::other))
}

/// Archives the start of an accepted timeline, and returns whether that is done. The promoted server would do it up to
/// a minute late, and until then a clone from a backup would follow the timeline that was given up.
pub(crate) fn archive_new_timeline(instance: &Instance, resource: &str) -> bool {
    if settings::read_one(instance, "archive_mode", soon()).as_deref() != Some("on") {
        return true;
    }
    if unarchived::set_unarchived_aside(instance, None, soon()).is_err() || start_archiving(instance, resource).is_err()
    {
        return false;
    }
    let (mut pace, patience) = (Pace::up_to(Duration::from_millis(200)), Deadline::after(Duration::from_secs(30)));
    while unarchived::has_unarchived_aside(instance) && pace.step(patience) {}
    !unarchived::has_unarchived_aside(instance)
}

fn refuse_rejoin(instance: &Instance) -> Result<(), Failure> {
    match rejoining(instance)? {
        Rejoining::No | Rejoining::Waiting(_) => Ok(()),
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

fn on_disk<T: Send + 'static>(
    instance: &Instance,
    work: impl FnOnce(&std::path::Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || work(&data), Deadline::after(LONG)).map_err(Failure::of)
}

/// A restore, while this process alone works on it.
pub(crate) struct Restore<'a> {
    instance: &'a Instance,
    lock: Lock,
    say: &'a dyn Fn(&str),
    pub(crate) state: State,
}

impl<'a> Restore<'a> {
    /// Takes up the unfinished restore, or begins one for `wish`. Pacemaker has stopped the instance.
    pub(crate) fn open(instance: &'a Instance, wish: Option<&Wish>, say: &'a dyn Fn(&str)) -> Result<Self, Failure> {
        let Some(lock) = on_disk(instance, lock::take_lock)? else {
            let holders = lock::holders(instance.data_directory());
            return Err(Failure::generic(format!(
                "the processes {holders:?} work on the directory; wait, or end them"
            )));
        };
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
        Server { instance: self.instance, lock: &self.lock, wish: &self.state.wish, say: self.say }
    }

    /// Goes on until the server runs with the data of the target.
    pub(crate) fn reach(
        &mut self,
        wish: Wish,
        command: &str,
        system: Option<SystemId>,
        node: &NodeName,
    ) -> Result<(), Failure> {
        // Nothing shows where such a server has left recovery.
        let is_promoted = self.state.phase == Phase::Recovering && !signal_file::has_recovery_signal(self.instance);
        if wish != self.state.wish || is_promoted || self.state.phase == Phase::Discarding {
            (self.say)("removing what was restored before");
            server::stop(self.instance)?;
            self.change(State::discard)?;
            self.state.wish = wish;
        }
        if self.state.phase == Phase::Moving {
            self.change(State::move_aside)?;
            self.state.kept.iter().for_each(|kept| (self.say)(&format!("the old data is kept as {}", kept.display())));
        }
        if self.state.phase == Phase::Copying {
            self.copy(command, system.map(|system| system.to_string()).unwrap_or_default())?;
        }
        if self.state.phase == Phase::Placing {
            self.change(|state| state.place())?;
            self.take_own_name(node)?;
            self.change(|state| state.enter(Phase::Recovering))?;
        }
        data_directory::refuse_another(self.instance, soon()).map_err(Failure::generic)?;
        if self.state.has_reached_target() {
            return self.server().open();
        }
        (self.say)(&format!("recovering to {}", self.state.wish.target));
        let reached = self.server().reach_target()?;
        (self.say)(&format!("recovered to {reached}"));
        self.change(|state| state.enter(Phase::Reached))
    }

    fn copy(&mut self, command: &str, system: String) -> Result<(), Failure> {
        self.change(State::stage)?;
        (self.say)("restoring the backup");
        let report = || {
            let staging = self.state.staging();
            let bytes = on_disk(self.instance, move |_| Ok(staging.size())).unwrap_or_default();
            (self.say)(&format!("restoring the backup: {}", size(bytes)));
        };
        let command = expanded(command, &self.state.copy(), Some(&self.state.wish.target), now());
        from_backup::run_attended(self.instance, &command, report).map_err(Failure::generic)?;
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
    pub(crate) fn close(&mut self, used: Timeline, node: &NodeName) -> Result<Record, Failure> {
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
    pub(crate) fn finish(mut self, record: &Record) -> Result<(), Failure> {
        let instance = self.instance;
        signal_file::write_standby_signal(instance, soon()).map_err(Failure::of)?;
        promise::promise_own_timeline(instance, record.history.last().timeline, soon())
            .and_then(|()| promise::note_timeline_by_hand(instance, None, soon()))
            .and_then(|()| promise::note_wrote_on(instance, None, soon()))
            .and_then(|()| restored::forget(instance, soon()))
            .map_err(Failure::of)?;
        self.change(|state| state.end())
    }

    pub(crate) fn cancel(mut self) -> Result<(), Failure> {
        if let Some(kept) =
            self.state.kept.as_ref().filter(|it| super::kept::worked_in(self.instance.data_directory()).contains(it))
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
