//! What runs before and after an action, in this order. Of all this, only the rollback may fail the action.

use self::Occasion::{Demote, Monitor, Probe, Promote, Reload, Start, Stop};
use super::context::Context;
use super::steps::change::{parameters, requests};
use super::steps::election::catch_up;
use super::steps::pgbouncer;
use super::steps::primary::origin;
use super::steps::server::{reserve, rollback};
use super::steps::site::adoption;
use crate::instance::upgrade::marker::awaits_database;
use crate::ocf::{Action, Request};
use crate::types::Failure;

/// An action that has hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Occasion {
    Start,
    Stop,
    Probe,
    /// A recurring one.
    Monitor,
    Promote,
    Demote,
    Reload,
}

type Hook = (&'static [Occasion], fn(&Context));

/// `stop` has none, because it must depend on nothing. Nor has `notify`, which clients may be waiting for.
const BEFORE: &[Hook] = &[
    // The first, so that it covers the warnings of the other hooks.
    (&[Monitor], |cx| cx.notes.omit_known_warnings()),
    (&[Start, Promote, Demote], reserve::give_up_if_full),
    // A promotion that was killed may have left the server with a temporary upstream.
    (&[Start, Probe, Monitor, Promote, Demote], catch_up::restore_interrupted),
    // `reload-agent` is only a hint, so the monitor looks too.
    (&[Monitor, Reload], parameters::notice_change),
    // A request was made for the instance as it was before such an action.
    (&[Start, Probe, Promote, Demote], requests::pass_over),
    // These may start, rewind or clone a standby, and need to know whom it follows.
    (&[Start, Monitor, Reload], adoption::look_and_adopt),
];

/// They also run after a failure.
const AFTER: &[Hook] = &[
    (&[Stop], pgbouncer::resume),
    (&[Probe, Monitor], pgbouncer::start_due_workers),
    // Each of these may have promoted, adopted or restarted the primary.
    (&[Probe, Monitor, Promote, Reload], origin::tell_health_checks),
    (&[Monitor], reserve::keep),
    (&[Monitor], |cx| cx.notes.note_warnings()),
];

/// What has to precede the context, which goes by the parameters and by whether the node has a database.
pub(super) fn prepare(request: &mut Request, action: Action) -> Result<(), Failure> {
    if action == Action::Start {
        rollback::put_old_data_back(request)?;
    }
    // A directory that a major upgrade has left empty is filled once, whatever `rejoin` says.
    if matches!(action, Action::Start | Action::Monitor) && awaits_database(request.parameters.data_directory()) {
        request.parameters.allow_clone();
    }
    Ok(())
}

pub(super) fn before(cx: &Context, action: Action) {
    run(cx, action, BEFORE);
}

pub(super) fn after(cx: &Context, action: Action) {
    run(cx, action, AFTER);
}

fn run(cx: &Context, action: Action, hooks: &[Hook]) {
    let occasion = match action {
        Action::Start => Start,
        Action::Stop => Stop,
        Action::Monitor if cx.request.meta.probe => Probe,
        Action::Monitor => Monitor,
        Action::Promote => Promote,
        Action::Demote => Demote,
        Action::ReloadAgent => Reload,
        Action::Notify | Action::ValidateAll | Action::MetaData | Action::Methods => return,
    };
    for (occasions, hook) in hooks {
        if occasions.contains(&occasion) {
            hook(cx);
        }
    }
}
