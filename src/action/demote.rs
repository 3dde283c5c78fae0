//! `demote`: the primary becomes a standby, and what it wrote last is on record.

use std::time::Duration;

use super::notes::{Notes, PromotionNote};
use super::start::{Check, Launching, ONE_LOOK};
use super::{Agent, Outcome};
use crate::instance::files::signal_file;
use crate::instance::process::{progress, shutdown};
use crate::instance::server::{observe, standbys};
use crate::instance::{Ending, Session};
use crate::policy::lifecycle::demote::{Manner, Promotion, Step, gone_counts_as_demoted, next, recovering};
use crate::policy::lifecycle::elsewhere::CLOSE;
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::stop::budget;
use crate::sys::{Pace, Running};
use crate::types::{ExitCode, Failure};

/// The tools that withdraw what this node has told as a primary.
struct Withdrawing {
    /// Of the slots.
    hold: Option<Running>,
    /// Of its WAL.
    published: Vec<Running>,
}

impl Agent {
    pub(super) fn demote(&self) -> Outcome {
        let time = self.deadline.remaining();
        let mut pace = Pace::up_to(Duration::from_millis(50));
        let mut elsewhere = None;
        loop {
            let found = observe::observe(&self.instance, self.deadline.at_most(ONE_LOOK));
            let step = match next(&found.state, signal_file::has_standby_signal(&self.instance), self.promotion()) {
                Step::Recovering => {
                    let is_elsewhere = elsewhere.get_or_insert_with(|| self.has_it_elsewhere(None)).is_some();
                    recovering(is_elsewhere, self.deadline.remaining(), time)
                }
                step => step,
            };
            match step {
                Step::Done => return Ok(ExitCode::Success),
                Step::Gone | Step::RefuseAbsent(_) if self.is_on_its_way() => return Ok(ExitCode::Success),
                Step::Gone => return self.gone(),
                Step::Restart(Manner::Fast) => return self.restart_as_standby(found.session.as_ref()),
                Step::Restart(Manner::Force) => return self.restart_what_is_stuck(),
                Step::EndOrphans => {
                    // They may wait for a disk. The stop that follows decides how long that is borne.
                    let ended = shutdown::end_orphans(&self.instance, self.deadline.at_most(STALLED));
                    ended.map_err(|e| Failure::generic(e.to_string()))?;
                }
                Step::StopSilent => {
                    log::warn!("the server does not answer; stopping it");
                    let time = self.deadline.remaining().min(Duration::from_secs(10));
                    let ended =
                        shutdown::end(&self.instance, budget(time), &[], &|| self.has_it_elsewhere(None).is_some());
                    ended.map_err(|e| Failure::generic(e.to_string()))?;
                }
                Step::EndShutdown => self.end_shutdown()?,
                Step::RefuseAbsent(what) => return Err(Failure::new(ExitCode::NotInstalled, what)),
                Step::Recovering | Step::Wait if pace.step(self.deadline) => {}
                Step::Recovering | Step::Wait => {
                    return Err(self.out_of_time("the server does not come out of its recovery"));
                }
            }
        }
    }

    /// Whether the server that runs was told to promote, by the agent or by a person.
    fn promotion(&self) -> Promotion {
        let noted = Notes::load(&self.notes_path()).promotion;
        let is_of_this_server =
            |note: &PromotionNote| progress::postmaster_identity(&self.instance) == Some(note.postmaster);
        match noted.filter(is_of_this_server) {
            Some(note) if note.hangs => Promotion::Hangs,
            Some(_) => Promotion::Ordered,
            None if signal_file::has_promote_signal(&self.instance) => Promotion::Ordered,
            None => Promotion::None,
        }
    }

    fn gone(&self) -> Outcome {
        self.finish_withdrawing_hold(self.begin_withdrawing_hold());
        if gone_counts_as_demoted(Notes::load(&self.notes_path()).stop_planned) {
            log::info!("there is no server to demote; it is stopped");
            return Ok(ExitCode::Success);
        }
        Err(Failure::new(
            ExitCode::NotRunning,
            "there is no server to demote: it is stopped; the cluster will start it as a standby",
        ))
    }

    /// Most of the time is for the shutdown; the start that follows needs some of it, too.
    fn restart_as_standby(&self, session: Option<&Session>) -> Outcome {
        let time = self.deadline.remaining() * 6 / 10;
        let close = session.map(|session| self.close_standbys(session, CLOSE));
        let is_elsewhere = || self.has_it_elsewhere(close.as_deref()).is_some();
        let handed = session.map(|session| self.struck_and_connected(session)).unwrap_or_default();
        let decoding = session.and_then(|session| standbys::decoding(session, self.deadline.at_most(ONE_LOOK)).ok());
        let is_last = self.is_the_clusters_primary();
        let withdrawing = self.begin_stepping_down();
        let ending = self.end(time, &decoding.unwrap_or_default(), &is_elsewhere)?;
        // A clean shutdown waits until all receivers have everything (`WalSndDone` in walsender.c).
        self.change_notes(|notes| notes.handed_to = if ending == Ending::Fast { handed } else { Vec::new() });
        let is_handed_over = is_last && ending == Ending::Fast;
        let launching = if is_handed_over { Launching::after_handing_over() } else { Launching::as_noted(self) };
        self.start_after(ending, launching, withdrawing)
    }

    /// The agent has promoted this very server, that is on record, and Pacemaker knows of no other.
    fn is_the_clusters_primary(&self) -> bool {
        let notes = Notes::load(&self.notes_path());
        let is_ours =
            notes.promoted_server.is_some() && notes.promoted_server == progress::postmaster_identity(&self.instance);
        is_ours && notes.published_timeline.is_some() && self.own_name().is_ok_and(|own| self.is_the_only_primary(&own))
    }

    /// A promotion or a recovery that hangs, or a recovery that need not be waited for. Where this node is stopped in the same
    /// transition, starting the server in between would only delay whoever is promoted instead.
    fn restart_what_is_stuck(&self) -> Outcome {
        let withdrawing = self.begin_stepping_down();
        self.change_notes(|notes| notes.handed_to.clear());
        log::warn!("stopping the server at once: {}", progress::startup_in_words(&self.instance));
        let ending = shutdown::end_by_force(&self.instance, budget(self.deadline.remaining() * 6 / 10));
        let ending = ending.map_err(|e| Failure::generic(e.to_string()))?;
        // That stop tells what this node has.
        if Notes::load(&self.notes_path()).stop_planned == Some(true) {
            self.finish_withdrawing_hold(withdrawing.hold);
            return self.gone();
        }
        self.start_after(ending, Launching::as_noted(self), withdrawing)
    }

    /// What the cluster's tools do while the server ends or starts costs an outage no time.
    fn begin_stepping_down(&self) -> Withdrawing {
        Withdrawing { hold: self.begin_withdrawing_hold(), published: self.begin_withdrawing() }
    }

    fn start_after(&self, ending: Ending, launching: Launching, withdrawing: Withdrawing) -> Outcome {
        if ending == Ending::Forced {
            log::warn!("this demotion is no clean hand-over; the election will see to it that nothing is lost");
        }
        let left = self.leave_checkpoint(ending);
        let started = self.launch_standby(Check::Nothing, launching);
        self.finish_leaving(left);
        self.finish_withdrawing(withdrawing.published);
        self.finish_withdrawing_hold(withdrawing.hold);
        started.map(|()| ExitCode::Success)
    }
}
