//! `reload-agent`: a reloadable parameter has changed.

use super::context::{Context, Outcome};
use super::steps::change::{configuration, requests};
use super::steps::primary::{origin, second_promotion};
use super::steps::sync;
use crate::instance::server::observe;
use crate::policy::sync::plan::Occasion;
use crate::survey::node::ONE_LOOK;
use crate::types::{ExitCode, Role, State};

/// Obeys `request` and applies `settings`. The other parameters take effect in the monitor that follows at once.
///
/// It never fails: Pacemaker would restart the instance, on all nodes for one mistyped value. Whether the server is
/// well is for that monitor to say.
pub fn run(cx: &Context) -> Outcome {
    cx.request.parameters.complaints().iter().for_each(|complaint| log::warn!("{complaint}"));
    if !cx.request.in_cluster() {
        return Ok(ExitCode::Success);
    }
    requests::obey(cx);
    let found = observe::observe(cx.instance(), cx.deadline().at_most(ONE_LOOK));
    if matches!(found.state, State::Running(_) | State::Restricted { .. }) {
        configuration::apply_and_publish(cx, found.session.as_ref());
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
