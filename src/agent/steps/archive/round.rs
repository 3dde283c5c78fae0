//! What a monitor's look at the archive has in common on a primary and on a standby.

use crate::agent::context::Context;
use crate::agent::notes::ArchivingNotes;
use crate::cluster::{finish, wal_retention};
use crate::instance::Session;
use crate::instance::archive::status::Wal;
use crate::instance::server::archiver;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::Extent;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::Failure;

/// The time between two rounds. An older extent means more duplicates after a failover, never a gap.
pub(super) const PAUSE_MS: u64 = 10_000;

/// One round of a monitor, with the notes for the next.
pub(super) struct Round<'a> {
    pub(super) cx: &'a Context,
    pub(super) session: &'a Session,
    pub(super) wal: Wal<'a>,
    pub(super) notes: ArchivingNotes,
    pub(super) deadline: Deadline,
}

impl Round<'_> {
    pub(super) fn refresh_settings(&mut self) -> Result<(), Failure> {
        if self.notes.loaded_at == self.session.loaded_at() {
            return Ok(());
        }
        let (mode, segment) = archiver::setup(self.session, self.deadline).map_err(Failure::of)?;
        self.wal = Wal::of(self.cx.instance(), segment);
        if mode == ArchiveMode::Off {
            self.wal.store_extent(None, self.deadline).map_err(Failure::of)?;
            if self.notes.inherited_on.is_some() {
                self.publish(None)?;
            }
            self.notes = ArchivingNotes::default();
        }
        (self.notes.mode, self.notes.segment) = (mode, segment);
        self.session.loaded_at().clone_into(&mut self.notes.loaded_at);
        Ok(())
    }

    pub(super) fn is_due(&self) -> bool {
        ms_since_boot() >= self.notes.due_ms
    }

    pub(super) fn pause(&mut self) {
        self.notes.due_ms = ms_since_boot() + PAUSE_MS;
    }

    pub(super) fn publish(&mut self, extent: Option<Extent>) -> Result<(), Failure> {
        let publishing = wal_retention::begin_publishing_extent(self.cx.cluster(), extent.as_ref());
        finish(publishing, self.deadline).map_err(Failure::of)?;
        self.notes.published = extent;
        Ok(())
    }
}
