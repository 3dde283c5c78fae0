//! Makes new parameters take effect at once.

use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::types::Follow;

/// Every action reads the parameters anew, but some checks are only made now and then. So after a change, the notes
/// that would put those off are dropped.
pub fn notice_change(cx: &Context) {
    let parameters = &cx.request.parameters;
    let (before, digest) = (cx.notes.load().configuration.parameters, parameters.digest());
    if before == Some(digest) {
        return;
    }
    // A monitor goes on with the default of a malformed value.
    if cx.request.meta.interval_ms > 0 {
        parameters.complaints().iter().for_each(|complaint| log::warn!("{complaint}"));
    }
    cx.notes.change(|notes| {
        notes.configuration.parameters = Some(digest);
        if before.is_some() {
            notes.forget_on(Event::ParametersChanged { follows_promoted: parameters.follow() == Ok(Follow::Promoted) });
        }
    });
}
