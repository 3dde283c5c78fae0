//! Publishes the kind of a reason beside its sentence, for the commands on other nodes.

use super::CALL;
use crate::agent::context::{Context, Outcome};
use crate::cluster::reason_kinds;
use crate::ocf::{Action, exit_reason};
use crate::policy::reason_kind::{Reason, ReasonKind};
use crate::types::Failure;

/// Notes the kind of a failure that may end the action, and returns the failure. That public type has no room for it.
pub(crate) fn note(cx: &Context, kind: ReasonKind, failure: Failure) -> Failure {
    if let Ok(mut noted) = cx.last_refusal.lock() {
        *noted = Some(Reason { kind, text: failure.to_string() });
    }
    failure
}

/// After an action. A failed start always gets a word, so that no reader has to go by its sentence. Another action
/// gets one only if a kind was noted, since a failover may be waiting for its result.
pub(crate) fn publish_for_failure(cx: &Context, action: Action, outcome: &Outcome) {
    let Err(failure) = outcome else { return };
    let noted = cx.last_refusal.lock().ok().and_then(|mut noted| noted.take());
    let kind = match noted {
        // The action may have got over that refusal, and failed for another reason.
        Some(noted) if failure.to_string().contains(&noted.text) => noted.kind,
        Some(_) | None if action == Action::Start => ReasonKind::Other,
        Some(_) | None => return,
    };
    publish(cx, &Reason { kind, text: exit_reason(failure) });
}

pub(crate) fn publish(cx: &Context, reason: &Reason) {
    if !cx.request.in_cluster() {
        return;
    }
    if let Err(error) = reason_kinds::publish(cx.cluster(), reason, cx.deadline().at_most(CALL)) {
        log::debug!("cannot publish that the reason is of the kind '{}': {error}", reason.kind);
    }
}
