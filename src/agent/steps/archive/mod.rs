//! Keeps the archive whole across a promotion; see [`crate::policy::archive`].

mod former_primary;
pub mod notes;
mod primary;
mod round;
mod standby;

use std::time::Duration;

pub use former_primary::{await_last_file, begin_handing_over, end_archiver, set_aside};
use round::Round;

use crate::agent::context::Context;
use crate::instance::{Following, Session};
use crate::policy::archive::ArchiveMode;
use crate::types::Failure;

/// The time limit for one round.
const TIME: Duration = Duration::from_secs(4);

/// Takes over what the last primary has not archived, and publishes what the archive has. It fails no monitor.
pub fn take_over_and_publish(cx: &Context, session: &Session, every: Duration) {
    run_round(cx, session, |round| primary::take_over_and_publish(round, every));
}

/// For a standby that streams: notes what the archive has, and offers what it lacks. It fails no monitor.
pub fn retain_and_offer(cx: &Context, session: &Session, following: &Following) {
    run_round(cx, session, |round| standby::retain_and_offer(round, following));
}

fn run_round(cx: &Context, session: &Session, work: impl FnOnce(&mut Round<'_>) -> Result<(), Failure>) {
    let before = cx.notes.load().archiving;
    let deadline = cx.deadline().at_most(TIME.min(cx.deadline().remaining() / 3));
    let mut round = Round { cx, session, notes: before.clone(), deadline };
    let mut result = round.refresh_settings();
    if result.is_ok() && round.notes.mode != ArchiveMode::Off {
        result = work(&mut round);
    }
    if let Err(failure) = result {
        log::warn!("cannot look after the WAL that is not archived yet: {failure}");
    }
    cx.notes.change(|notes| {
        if round.notes.readings != before.readings {
            notes.warnings.make_sample_due();
        }
        notes.archiving = round.notes;
    });
}
