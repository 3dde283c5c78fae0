//! From which position does the primary keep WAL for its own rejoin?
//!
//! If another node becomes the primary, this one is rewound, which needs its WAL since the last common checkpoint
//! (`findLastCheckpoint` in parsexlog.c of `pg_rewind`). The server keeps that WAL only while the checkpoint is its
//! latest: not if it went on alone, or was far ahead of its standbys. So the primary has a slot of its own.
//!
//! | the last checkpoint | the slot |
//! |---|---|
//! | every other node has its record | moves to where that checkpoint began |
//! | one lacks it, or is not known to have it | stays |

use super::view::{OwnSlot, View};
use crate::types::{Lsn, SlotName};

/// How far past the start of a checkpoint record a node must be to have all of it: the record is far shorter than a
/// page.
const RECORD: u64 = 8192;

/// Where the primary's own slot may be moved to; `slots` are the agent's.
#[must_use]
pub fn rejoin_position(view: &View<'_>, slots: &[OwnSlot<'_>]) -> Option<Lsn> {
    let (checkpoint, own) = (view.checkpoint?, SlotName::of(view.own));
    let flushed =
        |name: &SlotName| view.flushed.iter().find(|(node, _)| SlotName::of(node) == *name).map(|(_, at)| *at);
    let has_it = |slot: &OwnSlot<'_>| {
        let position = flushed(&slot.name).max(slot.slot.restart);
        position.is_some_and(|at| at.bytes_beyond(checkpoint.record) >= RECORD)
    };
    slots.iter().filter(|slot| slot.name != own).all(has_it).then_some(checkpoint.redo)
}
