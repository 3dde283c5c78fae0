//! Each node publishes how many failover slots it could serve. The standbys learn from that that there are any, and the
//! primary ranks them by it.

use std::time::Duration;

use super::keeper::{Keeper, QUESTION, failed_lately, note_failure};
use super::notes::SlotNotes;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::scores;
use crate::instance::SqlError;
use crate::instance::server::failover_slots;
use crate::types::{Priorities, Role};

const BETWEEN_READS: Duration = Duration::from_secs(5);
const HASTEN: &str = "hasten the copies of the failover slots";

/// Publishes this node's number, and notes the others' where they matter: on a primary that has failover slots, and on
/// a standby that has none. After a failure the next monitor tries again.
pub(super) fn exchange(keeper: &mut Keeper<'_>, role: Role) -> Result<(), SqlError> {
    let count = keeper.facts.logical.usable;
    if keeper.notes.published_copies != Some(count) {
        match scores::publish_slot_copies(keeper.cluster, count, keeper.deadline.at_most(QUESTION)) {
            Ok(()) => keeper.notes.published_copies = Some(count),
            Err(error) => log::warn!("cannot publish how many failover slots this node has: {error}"),
        }
    }
    match role {
        Role::Primary if count == 0 => keeper.notes.copies.clear(),
        Role::Primary => {
            if refresh(keeper) && keeper.notes.copies.values().any(|copies| *copies < count) {
                return hasten(keeper);
            }
        }
        Role::Standby if count == 0 => drop(refresh(keeper)),
        Role::Standby => {}
    }
    Ok(())
}

/// Returns whether the numbers were read just now.
fn refresh(keeper: &mut Keeper<'_>) -> bool {
    if keeper.notes.copies_read.is_some_and(|read| !read.has_run(BETWEEN_READS)) {
        return false;
    }
    let Ok(mut copies) = scores::read_slot_copies(keeper.cluster, keeper.deadline.at_most(QUESTION)) else {
        return false;
    };
    copies.retain(|(node, _)| *node != keeper.own);
    (keeper.notes.copies, keeper.notes.copies_read) = (copies.into_iter().collect(), Some(Timer::now()));
    true
}

fn hasten(keeper: &mut Keeper<'_>) -> Result<(), SqlError> {
    if !keeper.facts.logical.may_configure || failed_lately(keeper, HASTEN) {
        return Ok(());
    }
    match failover_slots::let_slots_advance(keeper.session, keeper.deadline) {
        Err(SqlError::Refused(words)) => note_failure(&mut keeper.notes, HASTEN, &words),
        result => result?,
    }
    Ok(())
}

/// Whether this node has a failover slot, or another one has said so.
pub(super) fn any_exist(keeper: &Keeper<'_>) -> bool {
    keeper.facts.logical.has_failover_slot || keeper.notes.copies.values().any(|count| *count > 0)
}

/// The administrator's priorities, behind the number of slots.
pub fn priorities(cx: &Context, notes: &SlotNotes) -> Priorities {
    let priorities = cx.request.parameters.failover_priority().unwrap_or_default();
    if cx.request.parameters.failover_slots() == Ok(true) { priorities.after_slots(&notes.copies) } else { priorities }
}
