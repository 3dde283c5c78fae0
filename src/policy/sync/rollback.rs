//! Has a tool replaced the configuration, and the record of synchronous commits with it?
//!
//! Such tools leave the CIB's status section and `admin_epoch` alone. So each write of the record also stores the new
//! `admin_epoch` beside it, and a copy of both in the status section, which lasts until all nodes are down.
//!
//! | the copy | the epoch beside the record | what binds an election |
//! |---|---|---|
//! | exists | is the copy's | the record, also if an administrator has removed it to accept a loss |
//! | exists, and is of the last write | is another, or missing | the copy |
//! | exists, but somebody else has raised `admin_epoch` since | is another, or missing | all nodes must vote |
//! | is lost | is missing, or the record is | the record: nothing shows that there was another |
//! | is lost | is of the last write | the record |
//! | is lost | is another | all nodes must vote |
//!
//! An earlier agent raises `admin_epoch` and writes only the record, which the first row accepts. All resources share
//! `admin_epoch`, so the last write may be another's.

use crate::types::{Nodes, Recorded, SyncRecord, SystemId};

/// What one reading of the CIB shows.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The record in the configuration.
    pub recorded: Recorded,
    /// The `admin_epoch` beside it.
    pub epoch: Option<u32>,
    /// The copy in the status section, with its epoch.
    pub copy: Option<(u32, SystemId, SyncRecord)>,
    /// The epochs beside the records of all resources.
    pub epochs: Vec<u32>,
    /// The epochs of the copies of all resources.
    pub copied_epochs: Vec<u32>,
    /// All nodes that could have been the primary.
    pub nodes: Nodes,
}

impl Found {
    /// Whether the record binds whatever `admin_epoch` is, which then need not be read.
    pub fn is_intact(&self) -> bool {
        match &self.copy {
            Some((epoch, ..)) => self.epoch == Some(*epoch),
            None => self.epoch.is_none() || self.recorded.present().is_none(),
        }
    }

    /// Whether the record was removed without its epoch and copy, by an administrator or an earlier agent.
    pub fn is_left_over(&self) -> bool {
        self.recorded == Recorded::Absent && self.epoch.is_some() && self.is_intact()
    }

    /// The record that takes the place of the configuration's, if that may have been rolled back or erased.
    pub fn replacement(&self, admin_epoch: u32) -> Option<(SystemId, SyncRecord)> {
        let on_any_node = |old: &SyncRecord| SyncRecord { copies: 1, nodes: &self.nodes | &old.nodes };
        match (&self.copy, &self.recorded) {
            _ if self.is_intact() => None,
            (Some((_, system, copy)), _) if self.copied_epochs.contains(&admin_epoch) => Some((*system, copy.clone())),
            (Some((_, system, copy)), _) => Some((*system, on_any_node(copy))),
            (None, Recorded::Present(system, old)) => {
                (!self.epochs.contains(&admin_epoch)).then(|| (*system, on_any_node(old)))
            }
            (None, Recorded::Absent | Recorded::Unreadable(_)) => None,
        }
    }

    /// The record, if it needs no replacement but lacks a copy that could replace it.
    pub fn uncopied(&self, admin_epoch: u32) -> Option<(SystemId, SyncRecord)> {
        let Recorded::Present(system, sync_record) = &self.recorded else { return None };
        let is_copied = self.copy.as_ref().is_some_and(|(_, of, copy)| (of, copy) == (system, sync_record))
            && self.copied_epochs.contains(&admin_epoch);
        (!is_copied && self.replacement(admin_epoch).is_none()).then(|| (*system, sync_record.clone()))
    }
}
