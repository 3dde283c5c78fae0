//! A standby that needs WAL which the primary has removed, but which its archive may have.

use crate::agent::context::Context;
use crate::agent::notes::{ArchiveNote, Notebook, now, time_since};
use crate::agent::steps::server::overrides::Overrides;
use crate::instance::files::settings;
use crate::instance::server::{conflict, following};
use crate::instance::{Instance, Session};
use crate::policy::condition::Condition;
use crate::policy::rejoin::archive::{Before, FromArchive, Look, from_archive};
use crate::policy::rejoin::standing::Trouble;
use crate::sys::Deadline;
use crate::types::Lsn;

/// Lets a standby catch up from its archive as long as it makes progress.
pub(super) struct ArchiveRecovery<'a> {
    instance: &'a Instance,
    notes: &'a Notebook,
    overrides: Overrides<'a>,
}

impl<'a> ArchiveRecovery<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self { instance: &context.node.instance, notes: &context.notes, overrides: Overrides::new(context) }
    }

    /// The condition of a standby that is too far behind the primary, if its archive may supply the WAL. Notes its
    /// progress.
    pub(crate) fn track_catch_up(&self, trouble: &Trouble, session: &Session, deadline: Deadline) -> Option<Condition> {
        if !matches!(trouble, Trouble::TooFarBehind { .. }) {
            return None;
        }
        let look = following::recovery_from_archive(session, deadline);
        let look = look.map_err(|e| log::warn!("cannot check whether this standby has an archive: {e}")).ok()?;
        let is_paused = look.is_paused || conflict::replay_waits_for_clients(self.instance);
        self.track_progress(trouble, Look { is_paused, ..look })
    }

    /// Like [`Self::track_catch_up`], for a standby that accepts no connections yet.
    pub(crate) fn track_recovery(&self, trouble: &Trouble, replayed: Lsn, deadline: Deadline) -> Option<Condition> {
        let has_command = settings::read_one(self.instance, "restore_command", deadline).is_some();
        self.track_progress(trouble, Look { has_command, is_paused: false, replayed })
    }

    fn track_progress(&self, trouble: &Trouble, mut look: Look) -> Option<Condition> {
        let without = self.overrides.runs_without_archive();
        look.has_command |= without;
        let note = self.notes.load().archive;
        let before =
            note.as_ref().map(|note| Before { replayed: Lsn(note.replayed), since: time_since(note.since_ms) });
        let verdict = from_archive(&look, before);
        match verdict {
            FromArchive::CatchesUp => self.notes.change(|notes| {
                notes.archive = Some(ArchiveNote { replayed: look.replayed.0, since_ms: now() });
            }),
            FromArchive::Waits => {}
            FromArchive::Cannot => return None,
        }
        if note.is_none() {
            log::info!("{trouble}; it has a restore_command and is left to catch up from its archive");
        }
        Some(if without { Condition::too_far_behind() } else { Condition::catching_up_from_archive() })
    }
}
