//! Publishes the kind of a reason beside its sentence, for the commands on other nodes.

use super::CALL;
use crate::agent::context::{Context, Outcome};
use crate::cluster::reason_kinds;
use crate::ocf::{Action, exit_reason};
use crate::types::{Reason, ReasonKind};

/// After an action. A failed start always gets a word, so that no reader has to go by its sentence. Another action
/// gets one only if its failure has a kind, since a failover may be waiting for its result.
pub fn publish_for_failure(cx: &Context, action: Action, outcome: &Outcome) {
    let Err(failure) = outcome else { return };
    // Only the advice after a failed promotion depends on that, and a failed monitor begins a failover.
    let is_needed = |kind: &ReasonKind| *kind != ReasonKind::ServerExited || action == Action::Promote;
    let Some(kind) = failure.kind().filter(is_needed).or((action == Action::Start).then_some(ReasonKind::Other)) else {
        return;
    };
    publish(cx, &Reason { kind, text: exit_reason(failure) });
}

pub fn publish(cx: &Context, reason: &Reason) {
    if !cx.request.in_cluster() {
        return;
    }
    if let Err(error) = reason_kinds::publish(cx.cluster(), reason, cx.deadline().at_most(CALL)) {
        log::debug!("cannot publish that the reason is of the kind '{}': {error}", reason.kind);
    }
}
