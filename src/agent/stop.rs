//! `stop`: leaves no server process behind. It needs no SQL, no cluster and no valid configuration.

use std::time::Duration;

use super::context::{Context, Outcome};
use super::notes::Notebook;
use super::steps::election::final_position::{Ended, FinalPositions};
use super::steps::election::unmonitored::Unmonitored;
use super::steps::elsewhere::Elsewhere;
use super::steps::primary::record::Publisher;
use super::steps::report::Report;
use super::steps::server::shutdown::Shutdown;
use super::steps::slots::upkeep::Slots;
use crate::cluster::members;
use crate::instance::Instance;
use crate::instance::process::processes;
use crate::instance::rejoin::supervisor;
use crate::ocf::Request;
use crate::policy::lifecycle::stop::for_shutdown;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::ExitCode;

/// How long the cluster may take to say whether it has quorum.
const QUORUM: Duration = Duration::from_secs(2);

/// The action `stop`.
pub(super) struct Stop<'a> {
    request: &'a Request,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    elsewhere: Elsewhere<'a>,
    final_position: FinalPositions<'a>,
    publisher: Publisher<'a>,
    report: Report<'a>,
    shutdown: Shutdown<'a>,
    slots: Slots<'a>,
    unmonitored: Unmonitored<'a>,
}

impl<'a> Stop<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            elsewhere: Elsewhere::new(context),
            final_position: FinalPositions::new(context),
            publisher: Publisher::new(context),
            report: Report::new(context),
            shutdown: Shutdown::new(context),
            slots: Slots::new(context),
            unmonitored: Unmonitored::new(context),
        }
    }

    /// Terminates a rejoin worker and stops the server, by force if needed. Then records the final position for the
    /// next election, and withdraws what this node published. Fails, which leads to fencing, only if the worker or the
    /// server cannot be stopped.
    pub(crate) fn run(&self) -> Outcome {
        supervisor::end_worker(self.instance, self.deadline)?;
        let withdrawing = self.slots.begin_withdrawing_hold();
        if self.request.in_cluster() {
            self.unmonitored.disqualify_if_unmonitored();
        }
        let restarts = self.begin_stop();
        let ended = match processes::is_running(self.instance) {
            true => {
                let ended = self
                    .shutdown
                    .end(for_shutdown(self.deadline.remaining()), &[], &|| self.elsewhere.successor(None).is_some());
                ended.inspect_err(|_| self.record_before_fencing())?.into()
            }
            false => Ended::Before,
        };
        self.final_position.record(ended, restarts);
        self.publisher.withdraw();
        self.report.clear(restarts);
        self.slots.finish_withdrawing_hold(withdrawing);
        Ok(ExitCode::Success)
    }

    /// Publishes the final position of a standby that cannot be stopped: fencing follows and wipes the node's
    /// attributes. A fenced primary counts as lost, so WAL that only it had blocks no election.
    fn record_before_fencing(&self) {
        if self.final_position.seen_as_primary().is_none() {
            self.final_position.record(Ended::Never, false);
        }
    }

    /// Notes a loss of quorum: the others may continue without this node, and on its return the cluster is not asked
    /// whether it was a member all along.
    fn note_loss_of_quorum(&self) {
        if !members::has_quorum(self.deadline.at_most(QUORUM)).unwrap_or(true) {
            self.notes.change(|notes| notes.cut_off_ms = notes.cut_off_ms.or_else(|| Some(ms_since_boot())));
        }
    }

    /// Returns whether this transition restarts the instance. If not, forgets what was in progress here, including an
    /// election that this node was waiting in.
    fn begin_stop(&self) -> bool {
        let mut restarts = false;
        self.notes.change(|notes| {
            restarts = notes.start_planned.take().unwrap_or(false);
            if !restarts {
                notes.forget_election();
                notes.relaunch = None;
                notes.seen_promoted.clear();
            }
        });
        if !restarts && self.request.in_cluster() {
            self.note_loss_of_quorum();
        }
        restarts
    }
}
