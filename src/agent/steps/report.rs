//! What is told of this node's instance: a public node attribute with few words, and the exit codes 190 and 191 with the reason
//! for what is degraded.
//!
//! Pacemaker lists such an answer under "Failed Resource Actions", and it stays there after the next monitor has answered 0
//! (seen, 2.1.5). So the agent removes it itself when the reason is gone.
//!
//! While it is listed, Pacemaker takes that monitor for active: one that was cancelled, for a change of roles or by
//! maintenance mode, is not started again (seen, 2.1.5; the scheduler's `process_recurring` counts `last_failure`). An instance
//! must not be left without a monitor, so only a second, slower one gives these answers, which has `OCF_CHECK_LEVEL=10`. The
//! first one, which is never listed, removes them; Pacemaker then starts the second one again.
//!
//! A controller never forgets that a monitor has answered so, and confirms that monitor's cancellation to the DC that started
//! it only: a new DC waits in vain, for the monitor's timeout and 60 s (seen, 2.1.5; `did_lrm_rsc_op_fail` in
//! `process_lrm_event`). When the old DC's node was lost, a promotion waits with it. So the examples have no such monitor.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::{Notebook, Notes};
use crate::cluster::{Cluster, ballots, state};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::degraded::{Memory, Step, step};
use crate::survey::node::Node;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Degraded, ExitCode, Failure, Role};

/// The longest that one call for the attribute or the listed answer may take.
pub(super) const CALL: Duration = Duration::from_secs(2);

/// How often the attribute is looked at: it goes with the attribute daemon, which nobody tells the agent of.
const BETWEEN_LOOKS_MS: u64 = 60_000;

/// Pacemaker's controller remembers a listed answer, and lists it again for every new DC. When that has come with a change of
/// the cluster, a notification tells; this is for when it has not.
const BETWEEN_REMOVALS_MS: u64 = 60_000;

/// Shows what the instance is doing.
pub(crate) struct Report<'a> {
    request: &'a Request,
    node: &'a Node,
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
}

impl<'a> Report<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            cluster: &context.node.cluster,
            notes: &context.notes,
            deadline: context.node.deadline,
        }
    }

    /// Tells of a refusal, once until it is another one or gone, and what to show for it.
    pub(crate) fn note_shut_out(&self, found: Option<(Role, &str)>) -> Option<Condition> {
        let refused = found.map(|(_, why)| why.to_owned());
        let mut is_new = false;
        self.notes.change(|notes| {
            is_new = refused.is_some() && notes.shut_out != refused;
            notes.shut_out = refused;
        });
        let (role, why) = found?;
        if is_new {
            log::warn!("the server is alive and refuses the agent: {why}; it is a {role} by its files");
        }
        Some(Condition::shut_out(role, why))
    }

    /// Whether this is a deep monitor's first answer since the instance has its role. It has to be a plain one, since Pacemaker
    /// shows it as pending otherwise, and a quick one: it comes at the moment in which the address moves, beside the plain
    /// monitor, which looks after everything.
    pub(crate) fn note_deep_monitor(&self) -> bool {
        if !self.request.meta.deep {
            return false;
        }
        let interval = Some(self.request.meta.interval_ms);
        let before = self.notes.load();
        let begins = before.deep_interval_ms != interval;
        if begins {
            self.notes
                .save(&Notes { deep_interval_ms: interval, degraded_withdrawn: false, ..before.clone() }, &before);
        }
        begins
    }

    /// Shows what the instance is doing, and answers the monitor.
    pub(crate) fn answer(&self, condition: &Condition) -> ExitCode {
        if self.note_deep_monitor() {
            return healthy(condition.role);
        }
        let before = self.notes.load();
        let mut notes = before.clone();
        self.show(&condition.words, &mut notes);
        let told = self.tell_if_degraded(condition, &mut notes);
        self.notes.save(&notes, &before);
        told.unwrap_or(healthy(condition.role))
    }

    /// Shows these words once two monitors in a row have seen them: what passes by is not shown. Each change
    /// makes Pacemaker plan anew.
    fn show(&self, words: &str, notes: &mut Notes) {
        if notes.state_seen.as_deref() != Some(words) {
            notes.state_seen = Some(words.to_owned());
        } else if notes.state_shown.as_deref() != Some(words) || self.notice_lost_state(notes) {
            match state::show_state(self.cluster, Some(words), self.deadline.at_most(CALL)) {
                Ok(()) => {
                    (notes.state_shown, notes.state_untold) = (Some(words.to_owned()), false);
                    notes.state_checked_ms = ms_since_boot();
                }
                Err(error) if !notes.state_untold => {
                    log::warn!("cannot show the state '{words}' as a node attribute: {error}");
                    notes.state_untold = true;
                }
                Err(_) => {}
            }
        }
    }

    /// Whether the state that was shown is there no longer. Not knowing is as good as being there.
    fn notice_lost_state(&self, notes: &mut Notes) -> bool {
        let now = ms_since_boot();
        if now.saturating_sub(notes.state_checked_ms) < BETWEEN_LOOKS_MS {
            return false;
        }
        notes.state_checked_ms = now;
        let shown = self.node.name().ok().zip(state::states(self.cluster, self.deadline.at_most(CALL)).ok());
        let is_lost = shown.is_some_and(|(own, shown)| !shown.contains_key(&own));
        // What else this node has told went with it, and so did its score.
        if is_lost {
            notes.fed_until_ms = 0;
            let told = if notes.here { ballots::note_here(self.cluster, self.deadline.at_most(CALL)) } else { Ok(()) };
            told.unwrap_or_else(|error| log::warn!("cannot note again that this node has been here: {error}"));
        }
        is_lost
    }

    /// The answer of a deep monitor for a degraded instance, once two monitors in a row have seen the same reason. Every
    /// monitor takes back what is no longer so.
    fn tell_if_degraded(&self, condition: &Condition, notes: &mut Notes) -> Option<ExitCode> {
        let reason = condition.degraded.clone().filter(|_| self.tells_degraded());
        let (seen, reported) = (notes.degraded_seen.take(), notes.degraded_told.take());
        let before = Memory { seen, reported, withdrawn: notes.degraded_withdrawn };
        let Step { withdraws, reports, memory } = step(&before, reason, self.request.meta.deep);
        (notes.degraded_seen, notes.degraded_told, notes.degraded_withdrawn) =
            (memory.seen, memory.reported, memory.withdrawn);
        if withdraws {
            self.unlist_degraded(notes);
        }
        let reason = reports?;
        if before.reported.as_ref() != Some(&reason) {
            log::warn!("degraded: {reason}");
        }
        let code = match condition.role {
            Role::Primary => ExitCode::DegradedPromoted,
            Role::Standby => ExitCode::Degraded,
        };
        crate::ocf::report(&Failure::new(code, reason));
        notes.degraded_unlisted_ms = Some(0);
        Some(code)
    }

    fn tells_degraded(&self) -> bool {
        let wish = self.request.parameters.degraded().unwrap_or_else(|failure| {
            log::warn!("{failure}; degraded states are reported");
            Degraded::Report
        });
        wish == Degraded::Report && self.request.meta.knows_degraded
    }

    /// Removes what an earlier answer has left in the list of failed actions.
    fn unlist_degraded(&self, notes: &mut Notes) {
        let Some(last) = notes.degraded_unlisted_ms else { return };
        let now = ms_since_boot();
        if now.saturating_sub(last) < BETWEEN_REMOVALS_MS && last != 0 {
            return;
        }
        let own = self.node.name().map_err(|e| e.to_string());
        let removed = own.and_then(|own| {
            state::unlist_degraded(self.cluster, &own, self.deadline.at_most(CALL)).map_err(|e| e.to_string())
        });
        match removed {
            Ok(()) => notes.degraded_unlisted_ms = Some(now.max(1)),
            Err(why) => log::warn!("the degraded state that is over stays listed as a failed action: {why}"),
        }
    }

    /// A stopped instance does nothing. None of this may fail its stop. Where the same transition starts it again, what is shown stays
    /// until a monitor knows better: a change now makes Pacemaker plan anew while the instance is down, and 2.1.5 then fills its
    /// place with a standby that it stops on another node (seen).
    pub(crate) fn clear(&self, restarts: bool) {
        let before = self.notes.load();
        if !self.request.in_cluster() {
            return;
        }
        let shortly = self.deadline.at_most(Duration::from_secs(1));
        let hiding = if restarts { None } else { state::begin_showing_state(self.cluster, None).ok() };
        let mut notes = Notes { state_seen: None, state_shown: None, degraded_seen: None, ..before.clone() };
        notes.deep_interval_ms = None;
        if notes.degraded_told.take().is_some() {
            notes.degraded_unlisted_ms = Some(0);
            self.unlist_degraded(&mut notes);
        }
        if let Some(Err(error)) = hiding.map(|running| running.finish(shortly)) {
            log::warn!("the state of this stopped instance is still shown: {error}");
            notes.state_shown = before.state_shown.clone();
        }
        self.notes.save(&notes, &before);
    }
}

/// What a monitor answers where there is nothing to tell.
pub(crate) fn healthy(role: Role) -> ExitCode {
    match role {
        Role::Primary => ExitCode::RunningPromoted,
        Role::Standby => ExitCode::Success,
    }
}
