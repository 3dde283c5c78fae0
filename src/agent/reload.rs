//! `reload-agent`: a reloadable parameter has changed.

use super::context::{Context, Outcome};
use super::steps::change::{configuration, requests};
use super::steps::primary::{origin, second_promotion};
use super::steps::sync;
use crate::instance::server::observe;
use crate::policy::sync::plan::Occasion;
use crate::survey::node::ONE_LOOK;
use crate::types::{ExitCode, Follow, Role, State};

/// Obeys `request` and applies `settings`. The other parameters take effect in the monitor that follows at once.
///
/// It never fails: Pacemaker would restart the instance, on all nodes for one mistyped value. Whether the server is
/// well is for that monitor to say.
pub(crate) fn run(cx: &Context) -> Outcome {
    cx.request.parameters.complaints().iter().for_each(|complaint| log::warn!("{complaint}"));
    if !cx.request.in_cluster() {
        return Ok(ExitCode::Success);
    }
    requests::obey(cx);
    let found = observe::observe(cx.instance(), cx.deadline().at_most(ONE_LOOK));
    if matches!(found.state, State::Running(_) | State::Restricted { .. }) {
        configuration::look_after(cx, found.session.as_ref());
    }
    if let (State::Running(Role::Primary), Some(session)) = (&found.state, &found.session) {
        origin::settle_and_warn(cx, session);
    }
    if second_promotion::is_primary(cx) {
        // The monitor waits for the standbys' votes, and commits may be waiting for one that hangs.
        sync::upkeep::on_notification(cx, Occasion::Notification);
        second_promotion::ask(cx);
    }
    Ok(ExitCode::Success)
}

/// Makes new parameters take effect at once. Every action reads them anew, but some checks are only made now and then,
/// so the notes that would put those off are dropped.
pub(crate) fn notice_change(cx: &Context) {
    let parameters = &cx.request.parameters;
    let digest = parameters.digest();
    // A monitor goes on with the default of a malformed value.
    if cx.notes.load().configuration.parameters != Some(digest) && cx.request.meta.interval_ms > 0 {
        parameters.complaints().iter().for_each(|complaint| log::warn!("{complaint}"));
    }
    cx.notes.change(|notes| {
        if notes.configuration.parameters.replace(digest).is_none_or(|before| before == digest) {
            return;
        }
        (notes.configuration.loaded_at, notes.report.deep_interval_ms) = (None, None);
        (notes.standby.asked_for_claim_ms, notes.sync.warning.checked) = (None, None);
        notes.follow.follows_candidate |= parameters.follow() == Ok(Follow::Promoted);
        notes.follow.asked_ms = None;
        notes.slots.forget_the_cluster();
        notes.slots.refused.clear();
    });
}
