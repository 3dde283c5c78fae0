//! Stopping the server within the time that the action can spare.

use std::time::Duration;

use super::takeover;
use crate::agent::context::Context;
use crate::instance::process::shutdown;
use crate::instance::{Decoding, Ending};
use crate::policy::lifecycle::stop::budget;
use crate::types::Failure;

/// Whether the notes say that an administrator promoted this server.
pub(crate) fn was_promoted_by_hand(cx: &Context) -> bool {
    cx.notes.load().origin.by_hand
}

/// Stops the server in half of the remaining time: the action has more to do afterwards.
pub(crate) fn stop_for_restart(cx: &Context) -> Result<(), Failure> {
    let ended = shutdown::stop(cx.instance(), budget(cx.deadline().remaining() / 2), &[], &|| false);
    ended.map(drop).map_err(Failure::of)
}

/// Stops the server within this time. A manually promoted one is stopped by force: the checkpoint of a fast
/// shutdown would remove WAL from before the promotion, which a rewind needs, and there is no handover.
pub(crate) fn end(
    cx: &Context,
    time: Duration,
    decoding: &[Decoding],
    is_elsewhere: &dyn Fn() -> bool,
) -> Result<Ending, Failure> {
    let ending = match was_promoted_by_hand(cx) {
        true => shutdown::stop_by_force(cx.instance(), budget(time)),
        false => shutdown::stop(cx.instance(), budget(time), decoding, is_elsewhere),
    };
    ending.map_err(Failure::of)
}

/// Turns a shutdown that somebody else began into a fast one, leaving some time for the rest of the action.
pub(crate) fn finish_shutdown(cx: &Context) -> Result<(), Failure> {
    log::warn!("the server is already shutting down; not waiting for its clients");
    end(cx, cx.deadline().remaining() * 6 / 10, &[], &|| takeover::find_successor(cx, None).is_some()).map(drop)
}
