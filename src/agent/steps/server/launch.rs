//! Bringing the instance up as a standby: for `start`, and within `demote`, `promote` and `monitor`.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::give_way::{Check, GiveWay};
use super::overrides::Overrides;
use super::recovery::CrashRecovery;
use super::relaunch::{Launching, Relaunch};
use super::shutdown::Shutdown;
use super::unarchived::Unarchived;
use crate::agent::context::{Context, out_of_time};
use crate::agent::notes::Notebook;
use crate::agent::steps::change::settings::Configuration;
use crate::agent::steps::checks::Checks;
use crate::agent::steps::rejoin::entry::Entry;
use crate::agent::steps::rejoin::plan::{Planner, Preparation};
use crate::instance::files::{control, data_directory, signal_file};
use crate::instance::process::{launch, progress, shutdown, stale_pid};
use crate::instance::server::{observe, sizes};
use crate::instance::wal::{first_segment, misleading};
use crate::instance::{ControlData, Instance};
use crate::ocf::Request;
use crate::policy::lifecycle::overrides::Archive;
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::start::{self, AfterExit, Recovery, Step, after_exit, is_left_to_itself};
use crate::survey::node::ONE_LOOK;
use crate::sys::{Deadline, Pace};
use crate::types::{ExitCode, Failure, State};

/// Brings the instance up as a standby.
pub(crate) struct Launch<'a> {
    request: &'a Request,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    checks: Checks<'a>,
    entry: Entry<'a>,
    give_way: GiveWay<'a>,
    overrides: Overrides<'a>,
    planner: Planner<'a>,
    recovery: CrashRecovery<'a>,
    relaunch: Relaunch<'a>,
    shutdown: Shutdown<'a>,
    unarchived: Unarchived<'a>,
    configuration: Configuration<'a>,
}

impl<'a> Launch<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            checks: Checks::new(context),
            entry: Entry::new(context),
            give_way: GiveWay::new(context),
            overrides: Overrides::new(context),
            planner: Planner::new(context),
            recovery: CrashRecovery::new(context),
            relaunch: Relaunch::new(context),
            shutdown: Shutdown::new(context),
            unarchived: Unarchived::new(context),
            configuration: Configuration::new(context),
        }
    }

    /// Takes the steps of [`start::next`] until the instance is a standby that answers, or is about to become one: a
    /// rewind or clone may outlast this action.
    pub(crate) fn become_standby(&self, check: Check) -> Result<(), Failure> {
        self.launch_standby(check, self.relaunch.as_noted())
    }

    /// Like [`Self::become_standby`], with the given launch options.
    pub(crate) fn launch_standby(&self, check: Check, mut launched: Launching) -> Result<(), Failure> {
        let mut pace = Pace::up_to(Duration::from_millis(10));
        let begin = Instant::now();
        let time = self.deadline.remaining();
        let (mut recovery, mut answered) = (None, begin);
        let mut hot_standby_asked = check == Check::Nothing;
        loop {
            let found = observe::observe(self.instance, self.deadline.at_most(ONE_LOOK));
            let step = start::next(&found.state);
            let is_down = matches!(step, Step::Launch | Step::RefuseAbsent(_));
            if is_down && launched.server.is_none() && !launched.handed_over {
                self.give_way.await_volumes(check)?;
                self.refuse_unfinished_restore(check)?;
                match self.entry.prepare()? {
                    Preparation::UnderWay => return Ok(()),
                    Preparation::Launch(overrides) => launched.overrides = launched.overrides.or(overrides),
                }
                // An empty directory may have been filled.
                if matches!(step, Step::RefuseAbsent(_)) && data_directory::missing(self.instance).is_none() {
                    continue;
                }
            }
            if step == Step::Done {
                launched.server.iter().for_each(|_| self.configuration.note_started());
                self.planner.forget_rejoin();
                self.notes.change(|notes| notes.flushed = None);
                let as_configured =
                    launched.server.is_some() && launched.overrides().is_none() && !launched.without_upstream;
                let unchecked = check == Check::Configuration && as_configured;
                return if unchecked { self.checks.stop_if_misconfigured(found.session.as_ref()) } else { Ok(()) };
            }
            let waits_for = self.take_step(step, check, &mut launched)?;
            self.give_way.fail_if_unresponsive(&found.state, &mut answered, check)?;
            if !hot_standby_asked && launched.server.is_some() && begin.elapsed() > ONE_LOOK {
                hot_standby_asked = true;
                self.checks.stop_if_not_hot_standby()?;
            }
            if found.state == State::Starting {
                let (since, watch) =
                    recovery.get_or_insert_with(|| (Instant::now(), progress::watch_recovery(self.instance)));
                if self.overrides.archive(watch.idle_for()) == Archive::Hangs {
                    self.relaunch.leave_archive(&mut launched)?;
                    recovery = None;
                    continue;
                }
                if self.relaunch.leave_foreign_timeline(&mut launched)? {
                    recovery = None;
                    continue;
                }
                let fetches = progress::fetches_for(self.instance).is_some();
                let recovery = Recovery { waited: since.elapsed(), idle: watch.idle_for(), fetches };
                if is_left_to_itself(recovery, time, self.deadline.remaining()) {
                    launched.server.iter().for_each(|_| self.configuration.note_started());
                    self.recovery.note_recovery();
                    log::info!(
                        "recovery continues in the background, tracked by monitor; the instance joins when it is done"
                    );
                    return Ok(());
                }
            }
            if !pace.step(self.deadline) {
                return Err(out_of_time(self.request, &waits_for));
            }
        }
    }

    /// Refuses a backup restored with `recovery.signal`: it would become a standby instead of reaching its recovery
    /// target, which is an administrator's decision. For a server that was just running, the file is only a leftover.
    fn refuse_unfinished_restore(&self, check: Check) -> Result<(), Failure> {
        if check == Check::Nothing || !signal_file::has_recovery_signal(self.instance) {
            return Ok(());
        }
        let data = self.instance.data_directory().display();
        Err(Failure::generic(format!(
            "{data} has a recovery.signal, like a restored backup: either finish the restore without the \
             cluster (pg_ctl \
             start, wait until it accepts writes, pg_ctl stop), or remove {data}/recovery.signal to start it \
             as a standby"
        )))
    }

    /// Takes one step and returns what is being waited for next.
    pub(crate) fn take_step(&self, step: Step, check: Check, launched: &mut Launching) -> Result<String, Failure> {
        match step {
            Step::Done => Ok(String::new()),
            Step::Wait(what) => Ok(what),
            Step::RefuseAbsent(what) => {
                self.entry.refuse_half_made()?;
                Err(Failure::new(ExitCode::NotInstalled, what))
            }
            Step::RefusePrimary => Err(Failure::generic(
                "the instance already runs as a primary, and start only makes standbys; stop it, then let the \
                 cluster start it",
            )),
            Step::TerminateOrphans => {
                shutdown::terminate_orphans(self.instance, self.deadline).map_err(Failure::of)?;
                Ok("terminating the processes of a dead postmaster".to_owned())
            }
            Step::FinishShutdown => self.shutdown.finish_shutdown().map(|()| "the server was shutting down".to_owned()),
            Step::Launch => self.launch_once(check, launched),
        }
    }

    /// Launches the server. If it exits, this action relaunches it only with different options; otherwise the server's
    /// own output is the exit reason.
    fn launch_once(&self, check: Check, launched: &mut Launching) -> Result<String, Failure> {
        let waiting = Ok("the server was started and has not answered yet".to_owned());
        if let Some(server) = &mut launched.server {
            let Some(status) = server.ended() else { return waiting };
            let words = launch::last_words(self.instance, server);
            self.launch_otherwise(launched, status, &words)?;
        }
        if check == Check::Configuration {
            self.checks.refuse_bad_environment()?;
        }
        self.entry.refuse_half_made()?;
        // A primary loses the archive status of its WAL only in a power failure.
        let was_primary = check == Check::Configuration && !signal_file::has_standby_signal(self.instance);
        self.give_way.write_standby_signal(check)?;
        let begin = Instant::now();
        self.prepare_files(was_primary).map_err(|failure| match begin.elapsed() >= STALLED {
            true => self.give_way.fail_for_another(check, &failure.to_string()).err().unwrap_or(failure),
            false => failure,
        })?;
        if launched.server.is_none() {
            self.configuration.prepare_launch();
        }
        let log = self.instance.log_file().display();
        log::info!("starting the server as a standby; its output until the logging collector runs goes to {log}");
        let server = launch::spawn(self.instance, &launched.options());
        launched.server = Some(server.map_err(Failure::of)?);
        waiting
    }

    fn prepare_files(&self, was_primary: bool) -> Result<(), Failure> {
        stale_pid::remove(self.instance, self.deadline).map_err(Failure::of)?;
        match control::read(self.instance, self.deadline) {
            Ok(control) => self.clear_way_for_recovery(&control)?,
            Err(why) => log::warn!("{why}; starting the server without checking its WAL"),
        }
        self.unarchived.set_unarchived_aside(was_primary)
    }

    /// Chooses other options for a server that exited, or fails if none would help.
    fn launch_otherwise(&self, launched: &mut Launching, status: ExitStatus, words: &str) -> Result<(), Failure> {
        let lower = sizes::configured_lower(self.instance, self.deadline.at_most(ONE_LOOK));
        let again = match after_exit(&lower, &launched.raised, launched.again) {
            AfterExit::Raise => {
                launched.note_raised(lower);
                return Ok(());
            }
            AfterExit::SecondTry => self.overrides.overrides_after_exit(launched.overrides, words),
            AfterExit::Fail => None,
        };
        if again.is_none() && self.configuration.fall_back(words) {
            return Ok(());
        }
        let log = self.instance.log_file().display();
        let ended = || Failure::generic(format!("the server exited during startup ({status}): {words}; see {log}"));
        (launched.overrides, launched.again) = (again.ok_or_else(ended)?, true);
        Ok(())
    }

    /// Removes from `pg_wal` what would keep the server from starting or lead it to the wrong timeline.
    fn clear_way_for_recovery(&self, control: &ControlData) -> Result<(), Failure> {
        let misleading = misleading::remove_misleading_histories(self.instance, control, self.deadline);
        let misleading = misleading.map_err(|e| {
            Failure::generic(format!("cannot remove the history files of timelines foreign to this instance: {e}"))
        })?;
        for path in misleading {
            log::warn!(
                "removed {}: that timeline is foreign to this instance, and the server would target it",
                path.display()
            );
        }
        self.set_first_segment_aside(control);
        Ok(())
    }

    /// Sets aside the incomplete first segment of a timeline. If the check fails, the server is started anyway.
    fn set_first_segment_aside(&self, control: &ControlData) {
        match first_segment::set_first_segment_aside(self.instance, control, self.deadline.at_most(ONE_LOOK)) {
            Ok(None) => {}
            Ok(Some(aside)) => log::warn!(
                "the server went down while receiving the first segment of a timeline and would not start from it; \
                 the incomplete segment is set aside as {} and will be fetched again",
                aside.display()
            ),
            Err(why) => {
                log::warn!("cannot check whether the first segment of a timeline is incomplete: {why}")
            }
        }
    }
}
