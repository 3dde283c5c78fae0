//! A recovery that outlasts an action, and a replay that is blocked.

use std::time::{Duration, Instant};

use super::notes::RecoveryNote;
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::instance::process::progress;
use crate::instance::server::replay;
use crate::instance::{Session, Watch};
use crate::survey::node::ONE_LOOK;
use crate::survey::server::recovery_makes_progress;

/// How long replay must be blocked by queries, and how often that is checked. Short lock waits happen all the time.
pub const HELD_UP: Duration = Duration::from_millis(500);

/// How long the recovery has made no progress, as far as the monitors have seen. Notes any progress.
pub fn track_idle_time(cx: &Context, watch: &mut Watch) -> Duration {
    let noted = cx.notes.load().server.recovery;
    let now = progress::postmaster_identity(cx.instance());
    match noted.filter(|note| Some(note.postmaster) == now) {
        Some(note) if !recovery_makes_progress(cx.instance(), watch) => note.worked.elapsed(),
        _ => {
            note_recovery(cx);
            Duration::ZERO
        }
    }
}

/// Notes that the server is in recovery and has made progress.
pub fn note_recovery(cx: &Context) {
    let postmaster = progress::postmaster_identity(cx.instance());
    let note = postmaster.map(|postmaster| RecoveryNote { postmaster, worked: Timer::now() });
    if cx.notes.load().server.recovery.is_none() {
        log::warn!("the server is in recovery and accepts no connections yet; waiting as long as it makes progress");
    }
    cx.notes.change(|notes| notes.server.recovery = note);
}

/// Notes that the server has answered after a recovery that a start did not wait for.
pub fn note_end(cx: &Context) {
    if cx.notes.load().server.recovery.is_none() {
        return;
    }
    cx.notes.change(|notes| {
        notes.server.recovery = None;
        notes.forget_on(Event::Recovered);
    });
    log::info!("recovery is complete; the server accepts connections");
}

/// Terminates clients whose queries block replay. Queries survive a promotion, but it must not wait for them.
pub fn terminate_blocking_clients(cx: &Context, session: Option<&Session>, idle: Duration, looked: &mut Instant) {
    if idle < HELD_UP || looked.elapsed() < HELD_UP {
        return;
    }
    *looked = Instant::now();
    progress::terminate_slot_sync(cx.instance());
    let ended = replay::terminate_blocking_clients(cx.instance(), session, cx.deadline().at_most(ONE_LOOK));
    if let Ok(clients @ 1..) = ended {
        log::warn!("a query blocks replay on this standby; terminated the connections of its {clients} clients");
    }
}
