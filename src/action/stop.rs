//! `stop`: no server process is left. It needs no SQL, no cluster and no valid configuration.

use std::time::Duration;

use super::leaving::Ended;
use super::{Agent, Outcome};
use crate::cluster::members;
use crate::instance::process::shutdown;
use crate::instance::rejoin::supervisor;
use crate::instance::{Decoding, Ending};
use crate::policy::lifecycle::stop::{budget, for_shutdown};
use crate::sys::ms_since_boot;
use crate::types::{ExitCode, Failure};

/// How long the cluster may take to say whether it has quorum.
const QUORUM: Duration = Duration::from_secs(2);

impl Agent {
    pub(super) fn stop(&self) -> Outcome {
        supervisor::end_worker(&self.instance, self.deadline)?;
        let withdrawing = self.begin_withdrawing_hold();
        if self.in_cluster() {
            self.judge_unwatched();
        }
        let restarts = self.begin_stop();
        let ended = match self.instance.is_running() {
            true => {
                let ended =
                    self.end(for_shutdown(self.deadline.remaining()), &[], &|| self.has_it_elsewhere(None).is_some());
                ended.inspect_err(|_| self.leave_before_fencing())?.into()
            }
            false => Ended::Before,
        };
        self.leave_behind(ended, restarts);
        self.withdraw();
        self.show_nothing(restarts);
        self.finish_withdrawing_hold(withdrawing);
        Ok(ExitCode::Success)
    }

    /// The node is fenced next, and what it has told goes with that. A primary that is fenced is one that was lost: what it alone had
    /// holds up nobody.
    fn leave_before_fencing(&self) {
        if self.seen_as_primary().is_none() {
            self.leave_behind(Ended::Never, false);
        }
    }

    /// Ends the server within this time. The checkpoint of a fast shutdown removes WAL from before a promotion by hand, which a
    /// rewind needs; and nobody is handed over to.
    pub(super) fn end(
        &self,
        time: Duration,
        decoding: &[Decoding],
        is_elsewhere: &dyn Fn() -> bool,
    ) -> Result<Ending, Failure> {
        let ending = match self.was_promoted_by_hand() {
            true => shutdown::end_by_force(&self.instance, budget(time)),
            false => shutdown::end(&self.instance, budget(time), decoding, is_elsewhere),
        };
        ending.map_err(|e| Failure::generic(e.to_string()))
    }

    /// Makes a fast shutdown of one that somebody else has begun, in most of the time: the action has more to do.
    pub(super) fn end_shutdown(&self) -> Result<(), Failure> {
        log::warn!("somebody is shutting the server down; its clients are not waited for");
        self.end(self.deadline.remaining() * 6 / 10, &[], &|| self.has_it_elsewhere(None).is_some()).map(drop)
    }

    /// The others may go on without this node, and the cluster is not asked when it comes back whether it was there all the time.
    fn note_loss_of_quorum(&self) {
        if !members::has_quorum(self.deadline.at_most(QUORUM)).unwrap_or(true) {
            self.change_notes(|notes| notes.cut_off_ms = notes.cut_off_ms.or_else(|| Some(ms_since_boot())));
        }
    }

    /// Whether this transition starts the instance again. Without that, what was going on here is over: an election that this
    /// node has waited in, too.
    fn begin_stop(&self) -> bool {
        let mut restarts = false;
        self.change_notes(|notes| {
            restarts = notes.start_planned.take().unwrap_or(false);
            if !restarts {
                notes.forget_election();
                notes.relaunch = None;
            }
        });
        if !restarts && self.in_cluster() {
            self.note_loss_of_quorum();
        }
        restarts
    }
}
