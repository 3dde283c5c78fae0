//! What a monitor's look at the archive has in common on a primary and on a standby.

use std::io;
use std::time::Duration;

use super::notes::ArchivingNotes;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::{archive, finish};
use crate::instance::Session;
use crate::instance::archive::status::{self, Wal};
use crate::instance::archive::worker::{self, Offer, Orders, RETRIES};
use crate::instance::rejoin::supervisor;
use crate::instance::server::archiver;
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::{WalFile, WalSet};
use crate::policy::archive::refusal::Unsent;
use crate::sys::Deadline;
use crate::types::{Failure, Timeline};

/// The time between two workers, as between two attempts of the archiver (`PGARCH_AUTOWAKE_INTERVAL` in pgarch.c).
const BETWEEN_WORKERS: Duration = Duration::from_secs(60);

/// One round of a monitor, with the notes for the next.
pub(super) struct Round<'a> {
    pub(super) cx: &'a Context,
    pub(super) session: &'a Session,
    pub(super) notes: ArchivingNotes,
    pub(super) deadline: Deadline,
}

impl Round<'_> {
    pub(super) fn refresh_settings(&mut self) -> Result<(), Failure> {
        if self.notes.loaded_at == self.session.loaded_at() {
            return Ok(());
        }
        let (mode, segment) = archiver::setup(self.session, self.deadline)?;
        if mode == ArchiveMode::Off {
            self.with_wal(|wal| wal.store_extent(None))?;
            if self.notes.inherited_on.is_some() {
                self.publish_extent(None)?;
            }
            self.publish_offer(&WalSet::default())?;
            self.notes = ArchivingNotes::default();
        }
        (self.notes.mode, self.notes.segment) = (mode, segment);
        // The administrator may have mended a command.
        self.notes.worker_due = Timer::DUE;
        self.session.loaded_at().clone_into(&mut self.notes.loaded_at);
        Ok(())
    }

    pub(super) fn with_wal<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Wal) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        status::with_wal(self.cx.instance(), self.notes.segment, work, self.deadline).map_err(Failure::of)
    }

    pub(super) fn name(&self, file: WalFile) -> String {
        status::name(file, self.notes.segment)
    }

    pub(super) fn publish_extent(&mut self, extent: Option<&Extent>) -> Result<(), Failure> {
        let publishing = archive::begin_publishing_extent(self.cx.cluster(), extent);
        finish(publishing, self.deadline)?;
        self.notes.published_extent = extent.map(Extent::to_string);
        Ok(())
    }

    /// An offer is repeated, because the cluster may have lost it.
    pub(super) fn publish_offer(&mut self, files: &WalSet) -> Result<(), Failure> {
        if self.notes.has_offer || !files.is_empty() {
            archive::publish_offer(self.cx.cluster(), files, self.deadline)?;
            self.notes.has_offer = !files.is_empty();
        }
        Ok(())
    }

    /// Sets the files of earlier timelines aside if the archiver fails with one. A worker does that itself, and may have
    /// offered the file again since that failure.
    pub(super) fn clear_way(&mut self, own: Timeline) -> Result<(), Failure> {
        let statistics = archiver::statistics(self.session, self.deadline)?;
        let Some(failed) = statistics.failing().map(str::to_owned) else { return Ok(()) };
        let name = failed.clone();
        if !supervisor::is_at_work(self.cx.instance()) && self.with_wal(move |wal| wal.clear_way(&name, own))? {
            self.notes.worker_due = Timer::DUE;
            worker::use_up_attempts(self.cx.instance(), self.session, &failed, self.deadline)?;
        }
        Ok(())
    }

    /// Notes for `status` what the worker has left, as far as it still holds.
    pub(super) fn note_unsent(&mut self, waiting: &[WalFile]) -> Result<(), Failure> {
        let Unsent { mut refused, mut not_fetched, .. } = self.with_wal(|wal| Ok(wal.unsent()))?;
        let has_some = !refused.is_empty() || !not_fetched.is_empty();
        let file_of = |name: &String| status::parse(name, self.notes.segment);
        refused.retain(|name, _| file_of(name).is_some_and(|file| waiting.contains(&file)));
        not_fetched.retain(|node, _| self.notes.offering.contains(node));
        if has_some && refused.is_empty() && not_fetched.is_empty() && !supervisor::is_at_work(self.cx.instance()) {
            self.with_wal(|wal| wal.store_unsent(&Unsent::default()))?;
        }
        let refused = refused.into_iter().take(RETRIES).collect();
        self.notes.readings.unsent = Unsent { refused, not_fetched, ..Unsent::default() };
        Ok(())
    }

    /// Whether a worker may start now. If so, the next one has to wait.
    pub(super) fn admits_worker(&mut self) -> bool {
        let is_due = self.notes.worker_due.is_due() && !supervisor::is_at_work(self.cx.instance());
        if is_due {
            self.notes.worker_due = Timer::after(BETWEEN_WORKERS);
        }
        is_due
    }

    pub(super) fn start_worker(&self, timeline: Timeline, offers: Vec<Offer>) -> Result<(), Failure> {
        let orders = Orders { timeline, segment: self.notes.segment, offers };
        worker::begin(self.cx.instance(), &self.cx.request.resource, &orders).map_err(Failure::of)
    }
}
