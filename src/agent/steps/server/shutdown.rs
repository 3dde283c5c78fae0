//! Stopping the server within the time that the action can spare.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::elsewhere::Elsewhere;
use crate::instance::process::shutdown;
use crate::instance::{Decoding, Ending, Instance};
use crate::policy::lifecycle::stop::budget;
use crate::sys::Deadline;
use crate::types::Failure;

/// Stops the server.
pub(crate) struct Shutdown<'a> {
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    elsewhere: Elsewhere<'a>,
}

impl<'a> Shutdown<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            elsewhere: Elsewhere::new(context),
        }
    }

    /// Whether the notes say that an administrator promoted this server.
    pub(crate) fn was_promoted_by_hand(&self) -> bool {
        self.notes.load().by_hand
    }

    /// Stops the server in half of the remaining time: the action has more to do afterwards.
    pub(crate) fn stop_for_restart(&self) -> Result<(), Failure> {
        let ended = shutdown::stop(self.instance, budget(self.deadline.remaining() / 2), &[], &|| false);
        ended.map(drop).map_err(Failure::of)
    }

    /// Stops the server within this time. A manually promoted one is stopped by force: the checkpoint of a fast
    /// shutdown would remove WAL from before the promotion, which a rewind needs, and there is no handover.
    pub(crate) fn end(
        &self,
        time: Duration,
        decoding: &[Decoding],
        is_elsewhere: &dyn Fn() -> bool,
    ) -> Result<Ending, Failure> {
        let ending = match self.was_promoted_by_hand() {
            true => shutdown::stop_by_force(self.instance, budget(time)),
            false => shutdown::stop(self.instance, budget(time), decoding, is_elsewhere),
        };
        ending.map_err(Failure::of)
    }

    /// Turns a shutdown that somebody else began into a fast one, leaving some time for the rest of the action.
    pub(crate) fn finish_shutdown(&self) -> Result<(), Failure> {
        log::warn!("the server is already shutting down; not waiting for its clients");
        self.end(self.deadline.remaining() * 6 / 10, &[], &|| self.elsewhere.successor(None).is_some()).map(drop)
    }
}
