//! Keeps the archive whole across a promotion; see [`crate::policy::archive`]. Nothing here fails an action.

mod duplicates;
mod primary;
mod standby;

use std::time::Duration;

pub(crate) use primary::begin_handing_over;

use crate::agent::context::Context;
use crate::agent::notes::ArchivingNotes;
use crate::cluster::{finish, wal_retention};
use crate::instance::server::archiver;
use crate::instance::wal::archive_status::Wal;
use crate::instance::{Following, Session};
use crate::policy::archive::ArchiveMode;
use crate::policy::archive::extent::Extent;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::Failure;

/// The time between two rounds. An older extent means more duplicates after a failover, never a gap.
const PAUSE_MS: u64 = 10_000;

/// The time limit for one round.
const TIME: Duration = Duration::from_secs(4);

/// One round of a monitor, with the notes for the next.
struct Round<'a> {
    cx: &'a Context,
    session: &'a Session,
    wal: Wal<'a>,
    notes: ArchivingNotes,
    deadline: Deadline,
}

/// Takes over what the last primary has not archived, and publishes what the archive has.
pub(crate) fn look_after_primary(cx: &Context, session: &Session) {
    look_after(cx, session, primary::look_after);
}

/// For a standby that streams: notes what the archive has, and supplies what it lacks.
pub(crate) fn look_after_standby(cx: &Context, session: &Session, following: &Following) {
    look_after(cx, session, |round| standby::look_after(round, following));
}

fn look_after(cx: &Context, session: &Session, work: impl FnOnce(&mut Round<'_>) -> Result<(), Failure>) {
    let before = cx.notes.load().archiving;
    let deadline = cx.deadline().at_most(TIME.min(cx.deadline().remaining() / 3));
    let mut round = Round { cx, session, wal: Wal::of(cx.instance(), before.segment), notes: before.clone(), deadline };
    let mut result = round.refresh_settings();
    if result.is_ok() && round.notes.mode != ArchiveMode::Off {
        result = work(&mut round);
    }
    if let Err(failure) = result {
        cx.notes.warn_once(&format!("cannot look after the WAL that is not archived yet: {failure}"));
    }
    let is_news = (&before.gap, &before.incomplete, before.unverified)
        != (&round.notes.gap, &round.notes.incomplete, round.notes.unverified);
    cx.notes.change(|notes| {
        notes.archiving = round.notes;
        if is_news {
            notes.warnings.due_ms = 0;
        }
    });
}

impl Round<'_> {
    fn refresh_settings(&mut self) -> Result<(), Failure> {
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

    fn is_due(&self) -> bool {
        ms_since_boot() >= self.notes.due_ms
    }

    fn pause(&mut self) {
        self.notes.due_ms = ms_since_boot() + PAUSE_MS;
    }

    fn publish(&mut self, extent: Option<Extent>) -> Result<(), Failure> {
        let publishing = wal_retention::begin_publishing_extent(self.cx.cluster(), extent.as_ref());
        finish(publishing, self.deadline).map_err(Failure::of)?;
        self.notes.published = extent;
        Ok(())
    }
}
