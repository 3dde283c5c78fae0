//! Starts the workers that look after PgBouncer. No action talks to one itself, so none can be delayed by one.

use std::time::Duration;

use crate::agent::context::{Context, Outcome};
use crate::cluster::pgbouncer::{self, Checkpoint};
use crate::instance::pgbouncer::is_watched;
use crate::ocf::Action;
use crate::sys::start_own_command;

const LOOK: Duration = Duration::from_secs(1);

/// Runs the action, and then starts what is due.
pub(crate) fn around(cx: &Context, action: Action, act: impl FnOnce() -> Outcome) -> Outcome {
    if !cx.request.parameters.has_pgbouncer() || !cx.request.in_cluster() {
        return act();
    }
    // Pacemaker promotes a reloaded primary once more.
    let is_promotion = action == Action::Promote && !cx.runs_promoted_server();
    let outcome = act();
    if is_promotion && outcome.is_ok() {
        start(cx, "reconnect");
    } else if action == Action::Stop {
        // No monitor may be left, as after the loss of quorum. A stop must not depend on the cluster, so it does not ask.
        start(cx, "resume");
    } else if action == Action::Monitor {
        let pending = pgbouncer::query(cx.cluster(), cx.deadline().at_most(LOOK)).unwrap_or_default();
        if pending.pause.as_ref().is_some_and(|pause| !is_watched(pause)) {
            start(cx, "resume");
        }
        if pending.checkpoint == Some(Checkpoint::Asked) && cx.runs_promoted_server() {
            start(cx, "checkpoint");
        }
    }
    outcome
}

fn start(cx: &Context, task: &str) {
    if let Err(error) = start_own_command(&["pgbouncer", task, "--resource", &cx.request.resource]) {
        log::warn!("cannot start the worker 'pgbouncer {task}': {error}");
    }
}
