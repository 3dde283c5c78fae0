//! `start`: the instance runs as a standby, whatever it was.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use super::notes::{Notes, RelaunchNote};
use super::rejoin::WayIn;
use super::{Agent, Outcome};
use crate::cluster::members;
use crate::instance::files::{control, signal_file};
use crate::instance::process::{launch, progress, shutdown};
use crate::instance::server::{observe, sizes};
use crate::instance::wal::{first_segment, misleading};
use crate::instance::{ControlData, Launched};
use crate::policy::lifecycle::makeshift::{Archive, Makeshift, without_upstream};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::raised::{self, Lower, in_words};
use crate::policy::lifecycle::start::{self, Recovery, Step, is_left_to_itself};
use crate::policy::lifecycle::stop::budget;
use crate::sys::Pace;
use crate::types::{ExitCode, Failure, State, Timeline};

/// How long one look at a live server may take before the agent looks again.
pub(super) const ONE_LOOK: Duration = Duration::from_secs(2);

/// Whether the configuration is checked before the server is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    /// For `start`: refuse a server that could not do its part.
    Configuration,
    /// For `demote` and `promote`: a slip in the configuration must not keep a server down that was
    /// running a moment ago.
    Nothing,
}

/// The server that this action has launched, and how.
#[derive(Debug, Default)]
pub(super) struct Launching {
    server: Option<Launched>,
    makeshift: Option<Makeshift>,
    /// It has ended once.
    again: bool,
    /// Its archive hangs.
    without_archive: bool,
    /// Its WAL receiver hangs.
    without_upstream: bool,
    /// Settings that are lower than the primary's: it gets the primary's.
    raised: Vec<Lower>,
    /// It was the cluster's only primary a moment ago, and was stopped cleanly: there is nobody to compare it with.
    handed_over: bool,
}

impl Launching {
    /// For the demotion of such a one.
    pub(super) fn after_handing_over() -> Launching {
        Launching { handed_over: true, ..Launching::default() }
    }

    /// For a promotion, which has no primary to compare with.
    pub(super) fn begin_without_primary(&mut self, agent: &Agent) {
        if self.server.is_none() && agent.in_cluster() {
            self.makeshift = self.makeshift.or_else(|| agent.makeshift_without_primary(true));
        }
    }

    /// Ends a server that goes for a timeline which was given up. It is started once more, for this one.
    pub(super) fn keep_to(&mut self, agent: &Agent, timeline: Timeline) -> Result<(), Failure> {
        self.makeshift = Some(Makeshift::OnTimeline(timeline));
        self.start_anew(agent)
    }

    /// As a promotion that failed had to start the server, as long as nobody is promoted: the replay may have outlasted that, and would
    /// have to begin once more.
    pub(super) fn as_noted(agent: &Agent) -> Launching {
        let nobody_is_promoted = |_: &RelaunchNote| {
            members::promoted(&agent.cluster, agent.deadline.at_most(ONE_LOOK)).is_ok_and(|nodes| nodes.is_empty())
        };
        let note = Notes::load(&agent.notes_path()).relaunch.filter(nobody_is_promoted).unwrap_or_default();
        // The promotion may have happened after all.
        let is_there = |timeline: &Timeline| agent.own_timeline(agent.deadline.at_most(ONE_LOOK)) == Some(*timeline);
        Launching {
            makeshift: note.timeline.map(Timeline).filter(is_there).map(Makeshift::OnTimeline),
            without_archive: note.without_archive,
            without_upstream: note.without_upstream,
            ..Launching::default()
        }
    }

    /// For the next action, if this promotion does not get to the end.
    pub(super) fn note(&self, agent: &Agent) {
        let timeline = match self.makeshift {
            Some(Makeshift::OnTimeline(timeline)) => Some(timeline.0),
            _ => None,
        };
        let (without_archive, without_upstream) = (self.without_archive, self.without_upstream);
        agent.change_notes(|notes| {
            notes.relaunch = Some(RelaunchNote { without_archive, without_upstream, timeline });
        });
    }

    /// Whether this promotion, or the one before it, has given up the archive.
    pub(super) fn has_left_archive(&self) -> bool {
        self.without_archive
    }

    /// Ends a server whose archive hangs. It is started once more, without that.
    pub(super) fn leave_archive(&mut self, agent: &Agent) -> Result<(), Failure> {
        self.without_archive = true;
        self.start_anew(agent)
    }

    /// Ends a server whose WAL receiver hangs, which a fast shutdown would wait for. It is started once more, without an upstream.
    pub(super) fn leave_upstream(&mut self, agent: &Agent) -> Result<(), Failure> {
        let ended = shutdown::end_by_force(&agent.instance, budget(agent.deadline.remaining() / 2));
        ended.map_err(|e| Failure::generic(e.to_string()))?;
        (self.without_upstream, self.server) = (true, None);
        Ok(())
    }

    /// Ends the server, which is down then, and to be started.
    pub(super) fn start_anew(&mut self, agent: &Agent) -> Result<(), Failure> {
        agent.end_for_mending()?;
        self.server = None;
        Ok(())
    }

    /// The same for a server that would not go on with these settings.
    pub(super) fn raise(&mut self, agent: &Agent, lower: Vec<Lower>) -> Result<(), Failure> {
        self.note_raised(lower);
        self.start_anew(agent)
    }

    fn note_raised(&mut self, lower: Vec<Lower>) {
        let why = in_words(&lower);
        log::warn!(
            "{why}: PostgreSQL does not go on so, and the server is started with the primary's; set the same in this node's configuration"
        );
        self.raised = lower;
    }

    fn options(&self) -> Vec<String> {
        let makeshift = self.makeshift().map(Makeshift::options).unwrap_or_default();
        let upstream = if self.without_upstream { without_upstream() } else { Vec::new() };
        [makeshift, upstream, raised::options(&self.raised)].concat()
    }

    fn makeshift(&self) -> Option<Makeshift> {
        if self.without_archive { Some(Makeshift::without_archive(self.makeshift)) } else { self.makeshift }
    }
}

impl Agent {
    pub(super) fn start(&self) -> Outcome {
        if !self.in_cluster() {
            return self.become_standby(Check::Configuration).map(|()| ExitCode::Success);
        }
        self.judge_unwatched();
        self.change_notes(|notes| {
            (notes.state_seen, notes.state_shown, notes.looks_without_stream) = (None, None, 0);
            notes.handed_to.clear();
            notes.followed_timeline = None;
            (notes.by_hand, notes.cloned_behind, notes.here, notes.fed_until_ms) = (false, false, false, 0);
        });
        let stands = self.has_instance();
        // The score is written while the server starts: a change of it makes Pacemaker plan anew once the
        // starts have ended, and not once more after them. Nothing delays the server's own work, which takes longer.
        std::thread::scope(|scope| {
            let durable = scope.spawn(|| {
                self.await_launch();
                let durable = self.durable();
                self.stand_if_nobody_is_promoted(stands, durable.as_ref());
                durable
            });
            self.become_standby(Check::Configuration)?;
            let durable = durable.join().unwrap_or_default();
            let last_primary = durable.as_ref().and_then(|durable| durable.record.as_ref());
            self.stop_for(last_primary.and_then(|last| self.complaint_of_foreign(last)).as_slice())?;
            self.follow_after_start();
            Ok(ExitCode::Success)
        })
    }

    /// Goes through the steps of [`start::next`] until the instance is a standby that answers, or is on its way
    /// to become one: rewound or cloned, which may take longer than this action.
    pub(super) fn become_standby(&self, check: Check) -> Result<(), Failure> {
        self.launch_standby(check, Launching::as_noted(self))
    }

    pub(super) fn launch_standby(&self, check: Check, mut launched: Launching) -> Result<(), Failure> {
        let mut pace = Pace::up_to(Duration::from_millis(10));
        let begin = Instant::now();
        let time = self.deadline.remaining();
        let (mut recovery, mut answered) = (None, begin);
        let mut hot_standby_asked = check == Check::Nothing;
        loop {
            let found = observe::observe(&self.instance, self.deadline.at_most(ONE_LOOK));
            let step = start::next(&found.state);
            let is_down = matches!(step, Step::Launch | Step::RefuseAbsent(_));
            if is_down && launched.server.is_none() && !launched.handed_over {
                self.await_volumes(check)?;
                self.refuse_unfinished_restore(check)?;
                match self.way_in()? {
                    WayIn::UnderWay => return Ok(()),
                    WayIn::Launch(makeshift) => launched.makeshift = launched.makeshift.or(makeshift),
                }
                // An empty directory may have been filled.
                if matches!(step, Step::RefuseAbsent(_)) && self.instance.missing().is_none() {
                    continue;
                }
            }
            if step == Step::Done {
                self.forget_rejoin();
                self.change_notes(|notes| notes.flushed = None);
                let as_configured =
                    launched.server.is_some() && launched.makeshift().is_none() && !launched.without_upstream;
                let unchecked = check == Check::Configuration && as_configured;
                return if unchecked { self.stop_if_misconfigured(found.session.as_ref()) } else { Ok(()) };
            }
            let waits_for = self.take_step(step, check, &mut launched)?;
            self.bear_silence(&found.state, &mut answered, check)?;
            if !hot_standby_asked && launched.server.is_some() && begin.elapsed() > ONE_LOOK {
                hot_standby_asked = true;
                self.stop_if_not_hot_standby()?;
            }
            if found.state == State::Starting {
                let (since, watch) =
                    recovery.get_or_insert_with(|| (Instant::now(), progress::watch_recovery(&self.instance)));
                if self.archive(watch.idle_for()) == Archive::Hangs {
                    launched.leave_archive(self)?;
                    recovery = None;
                    continue;
                }
                let fetches = progress::fetches_for(&self.instance).is_some();
                let recovery = Recovery { waited: since.elapsed(), idle: watch.idle_for(), fetches };
                if is_left_to_itself(recovery, time, self.deadline.remaining()) {
                    self.note_recovery();
                    log::info!(
                        "the recovery goes on in the background, monitor tells; the instance joins when it is done"
                    );
                    return Ok(());
                }
            }
            if !pace.step(self.deadline) {
                return Err(self.out_of_time(&waits_for));
            }
        }
    }

    /// A backup that was restored with `recovery.signal` would not be brought to its target, but made a standby. That is
    /// for a person to decide. A server that was running a moment ago has only left the file lying.
    fn refuse_unfinished_restore(&self, check: Check) -> Result<(), Failure> {
        if check == Check::Nothing || !signal_file::has_recovery_signal(&self.instance) {
            return Ok(());
        }
        let data = self.instance.data_directory().display();
        Err(Failure::generic(format!(
            "{data} has a recovery.signal, as a restored backup has: either finish the restore without the cluster (pg_ctl \
             start, wait until it takes writes, pg_ctl stop), or remove {data}/recovery.signal to have it started as a standby"
        )))
    }

    /// Waits a moment until a server process is there. A start that is refused has none.
    fn await_launch(&self) {
        let mut pace = Pace::up_to(Duration::from_millis(10));
        let moment = self.deadline.at_most(Duration::from_secs(1));
        while !self.instance.is_running() && pace.step(moment) {}
    }

    /// Takes one step and says what is waited for next.
    pub(super) fn take_step(&self, step: Step, check: Check, launched: &mut Launching) -> Result<String, Failure> {
        match step {
            Step::Done => Ok(String::new()),
            Step::Wait(what) => Ok(what),
            Step::RefuseAbsent(what) => {
                self.refuse_half_made()?;
                Err(Failure::new(ExitCode::NotInstalled, what))
            }
            Step::RefusePrimary => Err(Failure::generic(
                "the instance already runs as a primary, and start only makes standbys; stop it, then let the cluster start it",
            )),
            Step::EndOrphans => {
                shutdown::end_orphans(&self.instance, self.deadline).map_err(|e| Failure::generic(e.to_string()))?;
                Ok("ending the processes of a dead postmaster".to_owned())
            }
            Step::EndShutdown => self.end_shutdown().map(|()| "the server was shutting down".to_owned()),
            Step::Launch => self.launch_once(check, launched),
        }
    }

    /// A server that was launched by this action and ended is not launched again, but with other options: its own words are
    /// the reason.
    fn launch_once(&self, check: Check, launched: &mut Launching) -> Result<String, Failure> {
        let waiting = Ok("the server was started and has not answered yet".to_owned());
        if let Some(server) = &mut launched.server {
            let Some(status) = server.ended() else { return waiting };
            let words = launch::last_words(&self.instance, server);
            self.launch_otherwise(launched, status, &words)?;
        }
        if check == Check::Configuration {
            self.refuse_bad_environment()?;
        }
        self.refuse_half_made()?;
        // Only its power takes the status of its WAL from a primary.
        let was_primary = check == Check::Configuration && !signal_file::has_standby_signal(&self.instance);
        self.write_standby_signal(check)?;
        let begin = Instant::now();
        self.prepare_files(was_primary).map_err(|failure| match begin.elapsed() >= STALLED {
            true => self.give_way(check, &failure.to_string()).err().unwrap_or(failure),
            false => failure,
        })?;
        let log = self.instance.log_file().display();
        log::info!("starting the server as a standby; its output until the logging collector runs goes to {log}");
        let server = launch::launch(&self.instance, &launched.options());
        launched.server = Some(server.map_err(|e| Failure::generic(e.to_string()))?);
        waiting
    }

    fn prepare_files(&self, was_primary: bool) -> Result<(), Failure> {
        signal_file::remove_stale_pid_file(&self.instance, self.deadline)
            .map_err(|e| Failure::generic(e.to_string()))?;
        match control::control_data(&self.instance, self.deadline) {
            Ok(control) => self.clear_way_for_recovery(&control)?,
            Err(why) => log::warn!("{why}; the server is started without a look at its WAL"),
        }
        self.set_unarchived_aside(was_primary)
    }

    /// What the server that has ended needs to start, or why it is not tried again. Its settings may be too low once more when it has
    /// replayed another change of the primary's.
    fn launch_otherwise(&self, launched: &mut Launching, status: ExitStatus, words: &str) -> Result<(), Failure> {
        let lower = sizes::configured_lower(&self.instance, self.deadline.at_most(ONE_LOOK));
        if !lower.is_empty() && lower != launched.raised {
            launched.note_raised(lower);
            return Ok(());
        }
        let again = if launched.again { None } else { self.makeshift_after_end(launched.makeshift, words) };
        let log = self.instance.log_file().display();
        let ended = || Failure::generic(format!("the server ended while it started ({status}): {words}; see {log}"));
        (launched.makeshift, launched.again) = (again.ok_or_else(ended)?, true);
        Ok(())
    }

    /// Takes out of `pg_wal` what the server would not start from, or be led astray by.
    fn clear_way_for_recovery(&self, control: &ControlData) -> Result<(), Failure> {
        let misleading = misleading::remove_misleading_histories(&self.instance, control, self.deadline);
        let misleading = misleading.map_err(|e| {
            Failure::generic(format!(
                "cannot remove the history files of timelines that this instance is no part of: {e}"
            ))
        })?;
        for path in misleading {
            log::warn!(
                "removed {}: this instance is no part of that timeline, and the server would go for it",
                path.display()
            );
        }
        self.set_first_segment_aside(control);
        Ok(())
    }

    /// That it cannot be found out keeps no server from trying.
    fn set_first_segment_aside(&self, control: &ControlData) {
        match first_segment::set_first_segment_aside(&self.instance, control, self.deadline.at_most(ONE_LOOK)) {
            Ok(None) => {}
            Ok(Some(aside)) => log::warn!(
                "the server went down while it received the first segment of a timeline; that part, from which it would not start, is \
                 set aside as {} and is fetched again",
                aside.display()
            ),
            Err(why) => {
                log::warn!("cannot see whether the WAL has the first segment of a timeline in part only: {why}")
            }
        }
    }

    pub(super) fn out_of_time(&self, waits_for: &str) -> Failure {
        let ms = self.request.meta.timeout.as_millis();
        Failure::generic(format!(
            "not done within the action's timeout of {ms} ms: {waits_for}; raise the timeout if that is normal here"
        ))
    }

    /// The state, looked at with the patience of one look.
    pub(super) fn state(&self) -> State {
        observe::observe(&self.instance, self.deadline.at_most(ONE_LOOK)).state
    }
}
