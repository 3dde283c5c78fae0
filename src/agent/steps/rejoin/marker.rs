//! Writing a plan into the marker, and removing the marker when the rejoin is over.

use crate::agent::context::Context;
use crate::agent::steps::change::about;
use crate::agent::steps::election::lineage;
use crate::instance::rejoin::supervisor;
use crate::policy::rejoin::marker::Stage;
use crate::policy::rejoin::plan::Plan;
use crate::types::{About, Failure, Reply};

/// Writes the marker. From now on the directory is not started without a look at the plan.
pub(super) fn write(cx: &Context, plan: &Plan) -> Result<(), Failure> {
    supervisor::plan_rejoin(cx.instance(), plan.into(), cx.deadline())
}

/// Removes the marker, so that the server can be launched.
pub(super) fn remove(cx: &Context) -> Result<(), Failure> {
    let removed = supervisor::finish_rejoin(cx.instance(), cx.deadline());
    removed.map_err(|e| Failure::generic(format!("cannot remove the marker of the rejoin: {e}")))
}

/// Removes the marker of a completed rejoin, once the server has answered.
pub fn forget_rejoin(cx: &Context) {
    let Ok(Stage::Done(plan)) = supervisor::stage(cx.instance()) else { return };
    // If the new copy is too far behind before it has ever streamed, another one would fare no better.
    if plan.work.is_to_catch_up() {
        cx.notes.change(|notes| notes.rejoin.cloned_behind = true);
    }
    // A timeline that an administrator had begun here is gone with the rewind or clone.
    lineage::forget_timeline_by_hand(cx);
    // The server runs, and the next monitor tries again, so this fails no action.
    if let Err(failure) = remove(cx) {
        log::warn!("{failure}");
    }
}

/// Takes back the reply that a requested clone has begun, or the return of the old instance would pass for its end.
pub(super) fn call_off_request(cx: &Context, untouched: &Plan) {
    if !untouched.work.is_requested() {
        return;
    }
    let about = about::noted(cx);
    let Some((id, Reply::Done)) = about.reply else { return };
    let why = untouched.failures.last.as_deref().unwrap_or("it was interrupted before anything was changed");
    about::note(cx, About { reply: Some((id, Reply::Failed(why.to_owned()))), ..about });
    about::publish(cx);
}
