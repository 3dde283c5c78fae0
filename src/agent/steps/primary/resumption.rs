//! `promote` for a last primary that has stayed down for its unlogged tables: it is started as a primary, if
//! [`crate::policy::election::resumption`] allows that.

use super::promotion::now_ms;
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::steps::change::configuration;
use crate::agent::steps::election::confirmation::{self, Resumption};
use crate::agent::steps::server::takeover::{self, Check};
use crate::agent::steps::server::{startup, unlogged};
use crate::instance::files::{control, signal_file};
use crate::instance::process::{processes, progress};
use crate::types::{Failure, Timeline};

/// Returns whether the server takes writes. If not, it is still to be started as a standby and promoted.
///
/// Fails when the election refuses this node. The server then stays down, and keeps its data for the next attempt.
pub fn resume(cx: &Context) -> Result<bool, Failure> {
    if !unlogged::is_waiting(cx) || processes::is_running(cx.instance()) {
        return Ok(false);
    }
    let control = control::read(cx.instance(), cx.deadline())?;
    // Somebody has run the server meanwhile.
    if control.shutdown_checkpoint().is_none() {
        return Ok(false);
    }
    if let Resumption::Impossible(why) = confirmation::confirm_resumption(cx, control.system)? {
        unlogged::warn_of_loss(&why);
        return Ok(false);
    }

    // From here on, a killed action leaves a primary like any other, which is demoted or stopped.
    cx.notes.change(|notes| {
        notes.transition.cancel_deferred_start();
        notes.forget_on(Event::Recovered);
    });
    configuration::prepare_launch(cx);
    signal_file::remove_standby_signal(cx.instance(), cx.deadline()).map_err(Failure::of)?;
    let mut last_words = startup::launch_primary(cx)?;
    if last_words.as_ref().is_some_and(|words| configuration::fall_back(cx, words)) {
        last_words = startup::launch_primary(cx)?;
    }
    if let Some(words) = last_words {
        takeover::write_standby_signal(cx, Check::Nothing)?;
        return Err(Failure::generic(format!("{words}; the server exited during startup")));
    }
    configuration::note_started(cx);
    cx.notes.change(|notes| {
        notes.origin.promoted_server = progress::postmaster_identity(cx.instance());
        // Any later timeline has the entry of the promotion that began it.
        notes.history.promoted_at_ms = now_ms().filter(|_| control.timeline == Timeline(1));
        notes.forget_on(Event::Promoted);
    });
    log::info!("the server accepts writes again on timeline {}, and has kept its unlogged tables", control.timeline);
    Ok(true)
}
