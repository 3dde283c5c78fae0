//! `start`: runs the instance as a standby, whatever its previous role.

use std::time::Duration;

use super::context::{Context, Outcome};
use super::fallback::Fallback;
use super::notes::Notebook;
use super::steps::checks::Checks;
use super::steps::election::candidacy::Candidacy;
use super::steps::election::unmonitored::Unmonitored;
use super::steps::follow::Follower;
use super::steps::server::give_way::Check;
use super::steps::server::launch::Launch;
use crate::instance::Instance;
use crate::instance::process::processes;
use crate::ocf::Request;
use crate::survey::directory::Directory;
use crate::survey::ledger::Ledger;
use crate::survey::rejoin::Comparison;
use crate::sys::{Deadline, Pace, concurrently};
use crate::types::ExitCode;

/// The action `start`.
pub(super) struct Start<'a> {
    request: &'a Request,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    candidacy: Candidacy<'a>,
    checks: Checks<'a>,
    comparison: Comparison<'a>,
    directory: Directory<'a>,
    follow: Follower<'a>,
    launch: Launch<'a>,
    ledger: Ledger<'a>,
    unmonitored: Unmonitored<'a>,
}

impl<'a> Start<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            candidacy: Candidacy::new(context),
            checks: Checks::new(context),
            comparison: Comparison::new(&context.node),
            directory: Directory::new(&context.node),
            follow: Follower::new(context),
            launch: Launch::new(context),
            ledger: Ledger::new(&context.node),
            unmonitored: Unmonitored::new(context),
        }
    }

    /// Brings the instance up as a standby. Disqualifies the node if it ran unmonitored, resets the notes of the last
    /// run, and launches the server, after a rewind or clone if needed. Meanwhile the node stands for election if there
    /// is no primary. Finally, stops an instance of another database cluster, or follows the promoted node.
    pub(crate) fn run(&self) -> Outcome {
        if !self.request.in_cluster() {
            return self.launch.become_standby(Check::Configuration).map(|()| ExitCode::Success);
        }
        self.unmonitored.disqualify_if_unmonitored();
        self.notes.change(|notes| {
            (notes.state_seen, notes.state_shown, notes.looks_without_stream) = (None, None, 0);
            notes.handed_to.clear();
            notes.followed_timeline = None;
            (notes.by_hand, notes.cloned_behind, notes.here, notes.upstream_trusted_until_ms) =
                (false, false, false, 0);
        });
        let stands = self.directory.has_instance();
        // The score is written while the server starts, so that Pacemaker replans once, when the starts have completed,
        // and not a second time after that. This does not delay the server, whose start takes longer.
        let stand = || {
            self.await_launch();
            let durable = self.ledger.durable().known();
            self.candidacy.stand_if_nobody_is_promoted(stands, durable.as_ref());
            durable
        };
        let (durable, started) = concurrently(stand, || self.launch.become_standby(Check::Configuration));
        started?;
        let last_primary = durable.as_ref().and_then(|durable| durable.record.as_ref());
        self.checks.stop_for(last_primary.and_then(|last| self.comparison.foreign_system_error(last)).as_slice())?;
        self.follow.follow_after_start();
        Ok(ExitCode::Success)
    }

    /// Waits briefly for a server process to appear. None does if the start is refused.
    fn await_launch(&self) {
        let mut pace = Pace::up_to(Duration::from_millis(10));
        let moment = self.deadline.at_most(Duration::from_secs(1));
        while !processes::is_running(self.instance) && pace.step(moment) {}
    }
}
