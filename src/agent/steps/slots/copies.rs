//! With `failover_slots=on`, each standby publishes how many of them it could serve, and the primary ranks it by that.

use std::time::Duration;

use super::notes::SlotNotes;
use crate::agent::context::Context;
use crate::agent::notes::Timer;
use crate::cluster::scores;
use crate::instance::Session;
use crate::instance::server::failover_slots;
use crate::types::Priorities;

const BETWEEN_READS: Duration = Duration::from_secs(10);
const QUESTION: Duration = Duration::from_secs(1);

/// For a standby's monitor. After a failure the next one tries again.
pub(crate) fn publish(cx: &Context, session: &Session) {
    if cx.request.parameters.failover_slots() != Ok(true) {
        return;
    }
    let deadline = cx.deadline().at_most(QUESTION);
    let Ok(count) = failover_slots::count_ready(session, deadline) else { return };
    if cx.notes.load().slots.published_copies == Some(count) {
        return;
    }
    match scores::publish_slot_copies(cx.cluster(), count, deadline) {
        Ok(()) => cx.notes.change(|notes| notes.slots.published_copies = Some(count)),
        Err(error) => log::warn!("cannot publish that this standby has the failover slots: {error}"),
    }
}

/// The administrator's priorities, behind the number of slots. Notes what it has read.
pub(crate) fn refresh_priorities(cx: &Context, notes: &mut SlotNotes) -> Priorities {
    let priorities = cx.request.parameters.failover_priority().unwrap_or_default();
    if cx.request.parameters.failover_slots() != Ok(true) {
        return priorities;
    }
    if notes.copies_read.is_none_or(|read| read.has_run(BETWEEN_READS)) {
        if let Ok(copies) = scores::read_slot_copies(cx.cluster(), cx.deadline().at_most(QUESTION)) {
            (notes.copies, notes.copies_read) = (copies.into_iter().collect(), Some(Timer::now()));
        }
    }
    priorities.after_slots(&notes.copies)
}
