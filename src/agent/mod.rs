//! The actions: facts, policy, one step, facts again, under one deadline.

mod context;
mod demote;
mod event;
mod fallback;
mod hooks;
mod monitor;
mod notes;
mod notify;
mod promote;
mod reload;
mod start;
mod steps;
mod stop;
mod timer;
mod validate;
mod workers;

use std::time::Duration;

use crate::ocf::{Action, Environment, Meta, Request, meta_data};
use crate::sys::Timing;
use crate::types::{ExitCode, Failure, excerpt};
pub use context::Outcome;
use context::{Context, print, reserve, start_log};
use steps::change::requests;
use steps::pgbouncer;
use steps::report::reason_kind;
use steps::server::last_words;
pub use workers::rejoin;
pub use workers::{reconnect, wake_clients};

/// Runs the action that Pacemaker asked for by `word`.
///
/// Fails when the action fails or is unknown; the failure has the exit code and the reason.
pub fn run(word: &str, environment: &Environment) -> Outcome {
    let action = word.parse().map_err(|()| unknown_action(word))?;
    match action {
        Action::MetaData => return print(&meta_data()),
        Action::Methods => return print(&Action::ALL.map(|(name, _)| format!("{name}\n")).concat()),
        _ => {}
    }
    let request = Request::read(environment);
    let mut request = request.map_err(|e| Failure::new(ExitCode::Arguments, format!("OCF_RESOURCE_INSTANCE: {e}")))?;
    start_log(&request, word);
    hooks::prepare(&mut request, action)?;
    let mut cx = Context::new(request);
    let timing = Timing::begin(|| format!("action {word} with {:?}", cx.request.meta));
    hooks::before(&cx, action);
    let mut outcome = act(&mut cx, action);
    // A start knows the words of the server that it has launched, and any others are old.
    if matches!(action, Action::Monitor | Action::Promote | Action::Demote | Action::Stop) {
        outcome = outcome.map_err(|failure| last_words::add_to(&cx, failure));
    }
    reason_kind::publish_for_failure(&cx, action, &outcome);
    hooks::after(&cx, action);
    timing.end(|| format!("{outcome:?}"));
    outcome
}

fn act(cx: &mut Context, action: Action) -> Outcome {
    match action {
        Action::Start => {
            let outcome = start::run(cx);
            let is_being_cloned = outcome.is_err() && cx.request.in_cluster() && requests::clone_instead_of_failing(cx);
            if is_being_cloned { Ok(ExitCode::Success) } else { outcome }
        }
        Action::Stop => stop::run(cx),
        Action::Monitor => {
            // Only a standby obeys in a monitor, and its restart or clone may have taken all the time.
            let has_obeyed = !cx.request.meta.probe && requests::obey(cx);
            if has_obeyed { Ok(ExitCode::Success) } else { monitor::run(cx) }
        }
        Action::Promote => pgbouncer::reconnect_after(cx, promote::run),
        Action::Demote => demote::run(cx),
        Action::Notify => notify::run(cx),
        Action::ReloadAgent => reload::run(cx),
        Action::ValidateAll => validate::run(cx),
        Action::MetaData | Action::Methods => Ok(ExitCode::Success),
    }
}

/// How long to wait for an action. It returns before that unless it hangs.
pub fn time_limit(environment: &Environment) -> Duration {
    let timeout = Meta::read(environment).timeout;
    timeout.saturating_sub(reserve(timeout) / 4).max(Duration::from_secs(1))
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
