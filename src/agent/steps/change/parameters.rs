//! Makes new parameters take effect at once. Every action reads them anew, but some checks are only made now and then.

use crate::agent::context::Context;
use crate::types::Follow;

/// Drops the notes that would put those checks off, if the parameters have changed.
pub(crate) fn notice_change(context: &Context) {
    let parameters = &context.request.parameters;
    let digest = parameters.digest();
    context.notes.change(|notes| {
        if notes.parameters.replace(digest).is_none_or(|before| before == digest) {
            return;
        }
        (notes.settings_loaded_at, notes.deep_interval_ms) = (None, None);
        (notes.asked_for_claim_ms, notes.sync.warning.checked) = (None, None);
        notes.follows_candidate |= parameters.follow() == Ok(Follow::Promoted);
        notes.asked_whom_to_follow_ms = None;
        notes.slots.forget_the_cluster();
        notes.slots.refused.clear();
    });
}
