//! The actions: facts, policy, one step, facts again, under one deadline.

mod context;
mod demote;
mod fallback;
mod monitor;
mod notes;
mod notify;
mod promote;
mod reload;
mod start;
mod steps;
mod stop;
mod validate;

use std::time::Duration;

use crate::instance::process::marks;
use crate::instance::rejoin::worker;
use crate::instance::upgrade::marker::awaits_database;
use crate::instance::{Instance, archive, reconnection};
use crate::ocf::{Action, Environment, Meta, Request, meta_data};
use crate::policy::rejoin::discard::Disposal;
use crate::sys::Timing;
use crate::types::{ExitCode, Failure, LogFormat, excerpt};
pub use context::Outcome;
use context::{Context, print, reserve};

use steps::change::{parameters, requests};
use steps::election::catch_up;
use steps::server::rollback;
use steps::{pgbouncer, site};

/// Runs the action that Pacemaker asked for by `word`.
///
/// # Errors
/// When the action fails or is unknown; the failure has the exit code and the reason.
pub fn run(word: &str, environment: &Environment) -> Outcome {
    let action = word.parse().map_err(|()| unknown_action(word))?;
    match action {
        Action::MetaData => return print(&meta_data()),
        Action::Methods => return print(&Action::ALL.map(|(name, _)| format!("{name}\n")).concat()),
        _ => {}
    }
    let request = Request::read(environment);
    let request = request.map_err(|e| Failure::new(ExitCode::Arguments, format!("OCF_RESOURCE_INSTANCE: {e}")))?;
    start_log(&request, word);
    if action == Action::Start {
        rollback::put_old_data_back(&request)?;
    }
    let cx = Context::new(with_clone_after_upgrade(request, action));
    let timing = Timing::begin(|| format!("action {word} with {:?}", cx.request.meta));
    let act_and_publish = || {
        let outcome = pgbouncer::around(&cx, action, || act(action, &cx));
        if matches!(action, Action::Promote | Action::Monitor | Action::ReloadAgent) {
            publish_mandate(&cx);
        }
        outcome
    };
    let is_recurring = action == Action::Monitor && !cx.request.meta.probe;
    let outcome = if is_recurring { cx.notes.without_repeated_warnings(act_and_publish) } else { act_and_publish() };
    timing.end(|| format!("{outcome:?}"));
    outcome
}

/// A directory that a major upgrade has left empty is filled once, whatever `rejoin` says.
fn with_clone_after_upgrade(mut request: Request, action: Action) -> Request {
    if matches!(action, Action::Start | Action::Monitor) && awaits_database(request.parameters.data_directory()) {
        request.parameters.allow_clone();
    }
    request
}

/// Lets `pgbaton health` know the server that has been promoted, adopted or restarted as the primary.
fn publish_mandate(Context { notes, request, .. }: &Context) {
    if let Some(Err(error)) =
        notes.load().origin.promoted_server().map(|server| marks::publish_promoted(&request.resource, server))
    {
        log::warn!("cannot write to /run/pgbaton: {error}; pgbaton health will not accept this primary");
    }
}

fn act(action: Action, cx: &Context) -> Outcome {
    if matches!(action, Action::Start | Action::Monitor | Action::Promote | Action::Demote) {
        catch_up::restore_interrupted(cx);
    }
    let is_recurring = action == Action::Monitor && !cx.request.meta.probe;
    if is_recurring || action == Action::ReloadAgent {
        parameters::notice_change(cx);
    } else if matches!(action, Action::Start | Action::Monitor | Action::Promote | Action::Demote) {
        requests::pass_over(cx);
    }
    if is_recurring || matches!(action, Action::Start | Action::ReloadAgent) {
        site::adoption::look_and_adopt(cx);
    }
    match action {
        Action::Start => match start::run(cx) {
            Err(_) if cx.request.in_cluster() && requests::clone_instead_of_failing(cx) => Ok(ExitCode::Success),
            outcome => outcome,
        },
        // Only a standby obeys in a monitor, and that may have taken all its time.
        Action::Monitor if is_recurring && requests::obey(cx) => Ok(ExitCode::Success),
        Action::ReloadAgent => reload::run(cx),
        Action::Stop => stop::run(cx),
        Action::Monitor => monitor::run(cx),
        Action::Promote => promote::run(cx),
        Action::Demote => demote::run(cx),
        Action::Notify => notify::run(cx),
        Action::ValidateAll => validate::run(cx),
        Action::MetaData | Action::Methods => Ok(ExitCode::Success),
    }
}

/// How long to wait for an action. It returns before that unless it hangs.
#[must_use]
pub fn patience(environment: &Environment) -> Duration {
    let timeout = Meta::read(environment).timeout;
    timeout.saturating_sub(reserve(timeout) / 4).max(Duration::from_secs(1))
}

/// Runs the rewind or clone described by the marker, or has the WAL that is set aside archived. This is the worker, a separate process.
///
/// # Errors
/// When the rejoin does not complete.
pub fn rejoin(environment: &Environment, ticket: u64) -> Result<(), Failure> {
    let request = Request::read(environment).map_err(|e| Failure::generic(format!("OCF_RESOURCE_INSTANCE: {e}")))?;
    start_log(&request, "rejoin");
    if let Some(orders) = environment.get(archive::worker::ORDERS) {
        archive::worker::work(&Instance::new(&request.parameters, &request.resource), orders);
        return Ok(());
    }
    let discards = environment.get(worker::DISCARD) == Some(ticket.to_string().as_str());
    let wish = if discards { Disposal::Discard } else { Disposal::KeepAside };
    worker::work_with(&request.parameters, &request.resource, ticket, wish)
}

/// Has a standby connect to the primary of this new timeline. This is a separate process, which a notification starts.
#[doc(hidden)]
pub fn reconnect(environment: &Environment, timeline: &str) {
    let (Ok(request), Ok(timeline)) = (Request::read(environment), timeline.parse()) else { return };
    start_log(&request, "reconnect");
    let instance = Instance::new(&request.parameters, &request.resource);
    if let Err(error) = reconnection::work(&instance, timeline) {
        log::info!("leaving it to the server to connect to the new primary: {error}");
    }
}

/// Wakes the clients of the last primary. This is a separate process, which a promotion starts.
#[doc(hidden)]
pub fn wake_clients(environment: &Environment) {
    let Ok(request) = Request::read(environment) else { return };
    start_log(&request, "wake-clients");
    if let Err(failure) = steps::clients::waking::work(&Context::new(request)) {
        log::warn!("{failure}; clients of the last primary may wait until their own timeouts");
    }
}

fn start_log(Request { resource, parameters, .. }: &Request, action: &str) {
    let fields = [("resource", resource.as_str()), ("action", action)];
    let is_json = parameters.log_format() == Ok(LogFormat::Json);
    crate::sys::start_log(&format!("pgbaton({resource})"), is_json.then_some(&fields));
}

fn unknown_action(word: &str) -> Failure {
    let word = excerpt(word);
    let known = Action::ALL.map(|(name, _)| name).join(", ");
    Failure::new(ExitCode::Unimplemented, format!("action '{word}' is not known; the actions are {known}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_action_exits_with_3() {
        for word in ["", "reload", "migrate_to", "start\n"] {
            let failure = run(word, &Environment::default()).unwrap_err();
            assert_eq!(failure.code(), ExitCode::Unimplemented, "{word:?}");
        }
    }

    #[test]
    fn a_short_action_keeps_time_for_its_end() {
        for (timeout, kept) in [(1_000, 200), (2_500, 500), (4_000, 800), (8_000, 800), (10_000, 1_000)] {
            assert_eq!(reserve(Duration::from_millis(timeout)), Duration::from_millis(kept), "{timeout} ms");
        }
    }

    #[test]
    fn the_answer_comes_before_the_timeout() {
        for ms in [300, 1_000, 10_000, 60_000, 3_600_000] {
            let timeout = Duration::from_millis(ms);
            assert!(reserve(timeout) < timeout && reserve(timeout) <= Duration::from_secs(3));
        }
    }
}
