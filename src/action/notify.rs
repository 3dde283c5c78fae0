//! `notify`: the election before a promotion, what eases a demotion, whom to follow afterwards.

use std::time::{Duration, Instant};

use super::notes::Notes;
use super::origin::QUESTIONS;
use super::{Agent, Outcome};
use crate::cluster::members;
use crate::instance::files::signal_file;
use crate::instance::process::progress;
use crate::instance::server::{connect, observe, standbys};
use crate::instance::{Session, SqlError};
use crate::ocf::{Moment, Operation};
use crate::policy::election::origin::Origin;
use crate::policy::lifecycle::progress::STALLED;
use crate::sys::Pace;
use crate::types::{ExitCode, NodeName, Role, State};

/// What a checkpoint before a demotion leaves of the notification's time. The server goes on with it afterwards.
const REST: Duration = Duration::from_secs(10);

/// After one that takes longer much has to be written again, and there is another one.
const LONG_CHECKPOINT: Duration = Duration::from_secs(10);

/// How long the cluster may take to say whether it has quorum.
const LOOK: Duration = Duration::from_secs(1);

/// How long a recovery from the crash of a server process is waited for before a demotion.
const RECOVERY: Duration = Duration::from_secs(3);

/// How long a successor that does not stream is waited for: more than PostgreSQL's `wal_retrieve_retry_interval` of 5 s, after
/// which a standby that has lost its connection tries again.
const RECONNECTION: Duration = Duration::from_secs(7);

impl Agent {
    /// Pacemaker ignores a notification's failure, so there is none: what went wrong is in the log, and
    /// `promote` is the guard.
    pub(super) fn notify(&self) -> Outcome {
        let event = self.request.notification.event;
        if let Some((Moment::Post, operation)) = event {
            self.change_notes(|notes| outdate(notes, operation));
        }
        match event {
            Some((Moment::Pre, Operation::Promote)) => self.hold_election(),
            Some((Moment::Post, Operation::Promote)) => self.after_promotion(),
            Some((Moment::Pre, Operation::Demote)) => self.prepare_demotion(),
            Some((Moment::Post, Operation::Start)) => self.follow_after_start(),
            Some((Moment::Pre, Operation::Stop)) => self.prepare_stop(),
            Some((Moment::Pre, Operation::Start) | (Moment::Post, Operation::Demote | Operation::Stop)) | None => {}
        }
        Ok(ExitCode::Success)
    }

    pub(super) fn change_notes(&self, change: impl FnOnce(&mut Notes)) {
        let path = self.notes_path();
        let before = Notes::load(&path);
        let mut notes = before.clone();
        change(&mut notes);
        notes.save(&path, &before);
    }

    /// Pacemaker sends this after a promotion that has failed, too (seen, 2.1.5), and the election's timeout runs over all attempts. One that
    /// was decided has reserved a new number on the nodes that voted. Not knowing is as good as that: nobody is left out too soon.
    fn after_promotion(&self) {
        if self.is_candidate() {
            if !signal_file::has_standby_signal(&self.instance) {
                self.change_notes(Notes::forget_election);
            }
            return;
        }
        let reserved = std::thread::scope(|scope| {
            let reserved = scope.spawn(|| self.promise_what_is_reserved());
            self.follow_after_promotion();
            reserved.join().ok().and_then(Result::ok)
        });
        self.change_notes(|notes| {
            let number = reserved.flatten().map(|timeline| timeline.0);
            if reserved.is_none() || number > notes.reserved_timeline {
                notes.forget_election();
            }
            notes.reserved_timeline = number;
        });
    }

    /// A stop that is the first half of a recovery, or of a restart, is told from one for good.
    fn prepare_stop(&self) {
        let Ok(own) = self.own_name() else { return };
        let planned = &self.request.notification;
        if planned.stop.contains(&own) {
            self.change_notes(|notes| notes.start_planned = Some(planned.start.contains(&own)));
        }
    }

    /// For a node that is being rewound, whose role may not ask for it: a rewind has to wait until its source's control file shows the
    /// timeline that the source writes. By itself the server takes minutes for the checkpoint that follows a promotion. It goes on with
    /// one when nobody waits for it any more, and the connection that asked is of no use then: it has one of its own.
    pub(super) fn show_timeline_in_control_file(&self, session: &Session) {
        match standbys::control_file_lags(session, self.deadline.at_most(Duration::from_secs(1))) {
            Ok(true) => {
                let shortly = self.deadline.at_most(Duration::from_millis(200));
                let own = connect::connect(&self.instance, shortly);
                drop(own.and_then(|own| own.checkpoint(shortly)));
            }
            Ok(false) => {}
            Err(error) => log::warn!("cannot see whether the control file shows the present timeline: {error}"),
        }
    }

    /// What is better done while the primary still serves: a checkpoint makes that of its shutdown short, and a clean shutdown
    /// hands its WAL over to those only who are connected then.
    fn prepare_demotion(&self) {
        let Ok(own) = self.own_name() else { return };
        if !self.request.notification.demote.contains(&own) {
            return;
        }
        let stop_planned = self.request.notification.stop.contains(&own);
        self.change_notes(|notes| notes.stop_planned = Some(stop_planned));
        let in_service = self.has_been_in_service();
        let serving = self.await_serving();
        // A server that refuses the agent serves as well.
        let serves = serving.is_some() || matches!(self.state(), State::Restricted { role: Role::Primary, .. });
        if serves && in_service && !stop_planned && self.is_the_only_primary(&own) && self.restores_lost_score(&own) {
            return;
        }
        // Its checkpoint would remove WAL from before a promotion by hand, which a rewind needs.
        let Some(session) = serving else { return };
        if matches!(self.origin(&session, self.deadline.at_most(QUESTIONS)), Ok(Origin::ByHand)) {
            return;
        }
        // A checkpoint would wait for the disk as well.
        if self.hanging_wal().is_some() {
            return;
        }
        let successor = self.request.notification.promote.iter().find(|node| **node != own);
        // What this node acknowledges from now on nobody else may ever get.
        if successor.is_none() && !members::has_quorum(self.deadline.at_most(LOOK)).unwrap_or(true) {
            return log::warn!("the cluster has no quorum: the primary is stopped without a checkpoint before that");
        }
        let begin = Instant::now();
        match self.checkpoint_before_demotion() {
            Ok(()) if begin.elapsed() >= LONG_CHECKPOINT && self.deadline.remaining() > REST + begin.elapsed() => {
                let _ = self.checkpoint_before_demotion();
            }
            Ok(()) => {}
            Err(error) => log::warn!(
                "no checkpoint before the demotion: {error}; the shutdown may take longer; give the notify action a longer timeout if \
                 checkpoints take so long"
            ),
        }
        if let Some(successor) = successor.filter(|_| in_service) {
            self.await_connection_of(successor, &session);
        }
    }

    /// For as long as the notification may take: clients are served meanwhile, and not during that of the shutdown.
    fn checkpoint_before_demotion(&self) -> Result<(), SqlError> {
        let deadline = self.deadline.at_most(self.deadline.remaining().saturating_sub(REST));
        let mut watch = progress::watch_checkpointer(&self.instance);
        connect::connect(&self.instance, deadline)?.checkpoint_while(|| watch.idle_for() < STALLED, deadline)
    }

    /// As far as Pacemaker knows. Of several, the scores as they are say who stays.
    pub(super) fn is_the_only_primary(&self, own: &NodeName) -> bool {
        matches!(&self.request.notification.promoted[..], [one] if one == own)
    }

    /// Whether this primary's own monitor has looked after it since its promotion. After a promotion that failed Pacemaker
    /// demotes an instance to which the address never moved, and to which nobody can connect.
    fn has_been_in_service(&self) -> bool {
        // The first is forgotten by a probe, and the second by a start.
        let notes = Notes::load(&self.notes_path());
        notes.published_timeline.is_some() || notes.flushed.is_some()
    }

    /// A primary that recovers from the crash of one of its processes serves again in a moment.
    fn await_serving(&self) -> Option<Session> {
        let deadline = self.deadline.at_most(RECOVERY);
        let mut pace = Pace::up_to(Duration::from_millis(50));
        loop {
            let found = observe::observe(&self.instance, deadline);
            match (found.state, found.session) {
                (State::Running(Role::Primary), Some(session)) => return Some(session),
                (State::Starting, _) if pace.step(deadline) => {}
                _ => return None,
            }
        }
    }

    /// Waits until the node that is to be promoted receives WAL, if it did not already.
    fn await_connection_of(&self, successor: &NodeName, session: &Session) {
        let deadline = self.deadline.at_most(RECONNECTION);
        let mut pace = Pace::up_to(Duration::from_millis(100));
        loop {
            let problem = match standbys::sending(session, deadline) {
                Ok(sending) if sending.receivers.iter().any(|receiver| receiver.is_fed(successor)) => return,
                Ok(_) if pace.step(deadline) => continue,
                Ok(_) => "it does not stream".to_owned(),
                Err(error) => error.to_string(),
            };
            return log::warn!("what {successor} has not received may stay on this node: {problem}");
        }
    }
}

/// Takes out of the notes what does not hold any more after this was done somewhere in the cluster.
fn outdate(notes: &mut Notes, done: Operation) {
    notes.unlist_degraded_anew();
    if done != Operation::Demote {
        notes.slots.forget_the_cluster();
    }
    match done {
        Operation::Promote => {
            notes.roster = None;
            notes.handed_to.clear();
        }
        // A receiver that was a stranger may be a node now, and a node may have struck itself off before.
        Operation::Start => {
            notes.ignored.clear();
            notes.roster = None;
        }
        // It was the primary, or may have been: a stream from it is no sign of life any more.
        Operation::Demote => (notes.stop_planned, notes.fed_until_ms) = (None, 0),
        Operation::Stop => notes.fed_until_ms = 0,
    }
}
