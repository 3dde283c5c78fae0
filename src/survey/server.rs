//! What the local server is doing: whether it runs and in which role, and how a standby receives and replays WAL.

use std::time::Duration;

use super::node::{Fact, Node, Unknown};
use crate::instance::files::signal_file;
use crate::instance::process::{launch, progress};
use crate::instance::server::replay::Startup;
use crate::instance::server::{loaded, observe, replay, upstream};
use crate::instance::{Following, Instance, Session, Watch};
use crate::policy::condition::{Condition, Interruption, Replay};
use crate::policy::lifecycle::monitor::{Answer, answer};
use crate::policy::standby::standby_health::Hold;
use crate::sys::{Deadline, Pace};
use crate::types::{Conninfo, Failure, Role, State};

/// How long to wait for a transient state to pass. Notifications queue behind a monitor.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// The state of a server that has not failed.
pub enum Observed {
    /// No server process runs.
    Stopped,
    /// A recovery outlasts the observation.
    Recovering(Watch),
    /// The server runs. There is no session if it has `refused` the agent's login.
    Running { role: Role, session: Option<Session>, refused: Option<String> },
}

/// Observes the server, and gives a transient state a moment to pass.
pub fn observe_until_settled(node: &Node, is_probe: bool) -> Result<Observed, Failure> {
    let instance = &node.instance;
    let time_limit = node.deadline.at_most(TIME_LIMIT);
    let mut pace = Pace::up_to(Duration::from_millis(100));
    let mut recovery = None;
    loop {
        let found = observe::observe(instance, node.deadline);
        let failure = match answer(&found.state, is_probe) {
            Answer::Running(role) => return Ok(Observed::Running { role, session: found.session, refused: None }),
            Answer::RunningWithWarning(role, why) => {
                return Ok(Observed::Running { role, session: None, refused: Some(why) });
            }
            Answer::NotRunning => return Ok(Observed::Stopped),
            Answer::LookAgain(why) => Failure::generic(why),
            // A broken connection may be a backend crash, from which the server recovers.
            Answer::Failed(code, why) if matches!(found.state, State::Silent { .. }) => Failure::new(code, why),
            Answer::Failed(code, why) => return Err(Failure::new(code, why)),
        };
        let is_recovering = found.state == State::Starting;
        // There is no need to wait for a standby that makes progress: it serves no clients yet.
        let is_being_rebuilt = is_recovering && {
            let watch = recovery.get_or_insert_with(|| progress::watch_recovery(instance));
            signal_file::has_standby_signal(instance) && recovery_makes_progress(instance, watch)
        };
        if is_being_rebuilt || !pace.step(time_limit) {
            return recovery.filter(|_| is_recovering).map(Observed::Recovering).ok_or(failure);
        }
    }
}

/// Whether a recovery has worked since `watch` last looked, or receives WAL.
pub fn recovery_makes_progress(instance: &Instance, watch: &mut Watch) -> bool {
    watch.has_worked() || progress::streams_by_title(instance) == Some(true)
}

/// What a standby reports about receiving and replaying WAL.
pub fn following_of(node: &Node, session: &Session, deadline: Deadline) -> Fact<Following> {
    upstream::following(session, node.name().ok().as_ref(), deadline)
        .map_err(|error| Unknown(format!("cannot read the replication state of this standby: {error}")))
}

/// The condition of a standby's replay. The cause of a pause is looked for only if replay is paused.
pub fn replay_condition(
    instance: &Instance,
    following: &Following,
    session: &Session,
    deadline: Deadline,
) -> Condition {
    let Following { streams, from_itself, paused, .. } = *following;
    let target = paused.then(|| replay::target_in_effect(instance, Some(session), deadline)).flatten();
    let lower = if paused { loaded::pausing(instance, Some(session), deadline) } else { Vec::new() };
    let end = following.received.max(following.primary_end);
    let behind = end.zip(following.replayed).map_or(0, |(end, replayed)| end.bytes_beyond(replayed));
    let replay = Replay { streams, from_itself, paused, lower: &lower, target: target.as_deref(), behind };
    Condition::of_replay(&replay)
}

/// Why a standby does not stream. No connection is tried: an election may be waiting for this monitor to end.
pub fn interruption_of_stream(instance: &Instance, session: &Session, deadline: Deadline) -> Interruption {
    const NAME: &str = "primary_conninfo";
    // A role without pg_read_all_settings does not see it.
    let text = session.settings(&[NAME], deadline).ok().and_then(|mut found| found.remove(NAME));
    let conninfo = match text.as_deref().map(str::trim) {
        Some("") => return Interruption::NoConninfo,
        Some(text) => match text.parse::<Conninfo>() {
            Ok(conninfo) => Some(conninfo),
            Err(_) => return Interruption::MalformedConninfo,
        },
        None => None,
    };
    let is_held = matches!(replay::startup(session, deadline), Ok(Startup::Held(Hold::Delay | Hold::Query)));
    if is_held || replay::replay_waits_for_clients(instance) {
        return Interruption::HeldBack;
    }
    match launch::receivers_last_words(instance, deadline) {
        Some(words) => Interruption::Logged(words),
        None => Interruption::Unexplained { host: conninfo.and_then(|it| it.get("host").map(str::to_owned)) },
    }
}
