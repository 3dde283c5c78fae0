//! Starts the workers that resume or reconnect PgBouncer. No action talks to one itself, so none can be delayed by one.

use std::time::Duration;

use crate::agent::context::{Context, Outcome};
use crate::cluster::pgbouncer::{self, Checkpoint};
use crate::instance::pgbouncer::is_watched;
use crate::sys::start_own_command;

const LOOK: Duration = Duration::from_secs(1);

/// Runs the promotion, and then has PgBouncer connect to the new primary.
pub fn reconnect_after(cx: &Context, promote: fn(&Context) -> Outcome) -> Outcome {
    // Pacemaker promotes a reloaded primary once more.
    let is_new_primary = is_used(cx) && !cx.runs_promoted_server();
    let outcome = promote(cx);
    if is_new_primary && outcome.is_ok() {
        start(cx, "reconnect");
    }
    outcome
}

/// After a stop, no monitor may be left, as after the loss of quorum. A stop must not depend on the cluster, so it does
/// not ask whether PgBouncer is paused.
pub fn resume(cx: &Context) {
    if is_used(cx) {
        start(cx, "resume");
    }
}

/// After a monitor: ends a pause that no command watches, and runs a checkpoint that a command has asked for.
pub fn start_due_workers(cx: &Context) {
    if !is_used(cx) {
        return;
    }
    let pending = pgbouncer::query(cx.cluster(), cx.deadline().at_most(LOOK)).unwrap_or_default();
    if pending.pause.as_ref().is_some_and(|pause| !is_watched(pause)) {
        start(cx, "resume");
    }
    if pending.checkpoint == Some(Checkpoint::Asked) && cx.runs_promoted_server() {
        start(cx, "checkpoint");
    }
}

fn is_used(cx: &Context) -> bool {
    cx.request.parameters.has_pgbouncer() && cx.request.in_cluster()
}

fn start(cx: &Context, task: &str) {
    if let Err(error) = start_own_command(&["pgbouncer", task, "--resource", &cx.request.resource]) {
        log::warn!("cannot start the worker 'pgbouncer {task}': {error}");
    }
}
