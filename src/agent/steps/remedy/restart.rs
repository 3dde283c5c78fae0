//! The restart of a standby that does not follow. Whatever the cause, it passes the same guard.

use std::time::Duration;

use super::facts::{Found, INQUIRY};
use crate::agent::context::Context;
use crate::agent::steps::change::restart::check_files;
use crate::agent::steps::report::CALL;
use crate::agent::steps::server::relaunch::{self, Launching};
use crate::agent::steps::server::takeover::Check;
use crate::agent::steps::server::{primary_history, startup, torn_record};
use crate::instance::Session;
use crate::instance::files::{control, volume};
use crate::instance::process::shutdown;
use crate::policy::condition::Condition;
use crate::policy::instance_state::Activity;
use crate::policy::lifecycle::overrides::Override;
use crate::policy::lifecycle::stop::{Budget, budget};
use crate::policy::standby::remedy::{Cause, Occasion};
use crate::types::{Failure, Record, Role, Timeline};

/// The time for a stop that commits wait for, and the least time that a restart is begun with.
const BRIEF_STOP: Duration = Duration::from_secs(4);

/// The time for a stop that only the address waits for. The server then replays more, which no commit waits for.
const HASTY_STOP: Duration = Duration::from_millis(400);

/// Returns the standby's new condition, or `None` if the guard has left it running.
pub(super) fn run(
    cx: &Context,
    cause: Cause,
    found: Found,
    session: Option<&Session>,
) -> Result<Option<Condition>, Failure> {
    let occasion = found.facts.occasion;
    let is_notified = matches!(occasion, Occasion::Promotion { .. });
    // A published record outlasts its primary. A notification is itself Pacemaker's word.
    if let (Some(primary), true) = (&found.primary, cause.needs_primary() && !is_notified)
        && !cx.primaries().is_promoted(primary)?
    {
        return Ok(None);
    }
    let unpublished = match cause {
        Cause::ObsoleteOverrides(Override::OnTimeline(own)) if is_notified => {
            Some((own, ask_primary(cx, &found, own)?))
        }
        _ => None,
    };
    if let Err(why) = check(cx, session) {
        log::warn!("cannot restart this standby, which does not follow: {why}");
        return Ok(None);
    }
    log_cause(cause, &found);
    if cause == Cause::Stalled {
        cx.notes.change(|notes| (notes.replay.restarted_at, notes.replay.progress) = (found.replayed, None));
    }
    let mut launching = match cause {
        Cause::MissingCheckpoint { own: target } | Cause::AbandonedTarget { wanted: target, .. } => {
            Launching::on_timeline(target)
        }
        Cause::TornRecord => Launching::already_compared(),
        Cause::Stalled | Cause::ObsoleteOverrides(_) | Cause::HangingArchive => Launching::default(),
    };
    stop(cx, occasion)?;
    if let (Cause::TornRecord, Some(lacking)) = (cause, found.lacking) {
        torn_record::supply(cx, lacking);
    }
    // Until the stop, its archive could deliver more of the old timeline.
    if let Some((own, primary)) = unpublished {
        launching = match cx.comparison().of_stopped(&primary) {
            Ok(None) => Launching::already_compared(),
            Ok(Some(_)) | Err(_) => Launching::confined_to(own),
        };
    }
    launching.returns_at_once = occasion == Occasion::Promotion { commits_need_standby: false };
    startup::launch_standby(cx, Check::Nothing, launching)?;
    Ok(Some(Condition::new(Role::Standby, Activity::Starting, None)))
}

/// A standby that does not follow may still vote and serve reads, so it is stopped only if it will start again.
fn check(cx: &Context, session: Option<&Session>) -> Result<(), String> {
    // A server that waits for its disk cannot be stopped, and its node would be fenced for that.
    if let Some(why) = volume::stuck_volume(cx.instance(), cx.deadline().at_most(CALL)) {
        return Err(why);
    }
    check_files(cx, session)?;
    // Watching a server that accepts no connections takes half of each monitor, so it would never have more time.
    if session.is_some() && cx.deadline().remaining() < BRIEF_STOP {
        return Err("too little time is left; if that lasts, raise the monitor's timeout".to_owned());
    }
    Ok(())
}

/// The record that a new primary's agent publishes only in its first monitor.
fn ask_primary(cx: &Context, found: &Found, own: Timeline) -> Result<Record, Failure> {
    let primary = found.primary.as_ref().zip(found.facts.primary);
    let primary = primary.ok_or_else(|| Failure::generic("there is no primary"))?;
    let deadline = cx.deadline().at_most(INQUIRY);
    let system = control::read(cx.instance(), deadline)?.system;
    Ok(primary_history::fetch(cx, primary, (system, own), deadline)?.record)
}

fn log_cause(cause: Cause, found: &Found) {
    let primary = found.primary.as_ref().map_or("the primary", |primary| primary.as_str());
    match cause {
        // The search for the checkpoint has named the foreign history file.
        Cause::MissingCheckpoint { .. } => {}
        Cause::TornRecord => {
            log::info!("this standby waits for the rest of a record that {primary} does not have; restarting it");
        }
        Cause::Stalled => log::warn!("this standby's replay has stalled; restarting it to follow {primary}"),
        Cause::ObsoleteOverrides(overrides) => {
            log::info!("the server was started {overrides}; restarting it to follow {primary}");
        }
        Cause::AbandonedTarget { abandoned, wanted } => log::warn!(
            "this standby may target the abandoned timeline {abandoned}; restarting it to follow timeline {wanted}"
        ),
        Cause::HangingArchive => relaunch::warn_of_unchecked_archive(),
    }
}

/// The start needs the other half of the action's time. After a promotion a long restartpoint is cut short.
fn stop(cx: &Context, occasion: Occasion) -> Result<(), Failure> {
    let half = cx.deadline().remaining() / 2;
    let budget = match occasion {
        Occasion::Monitor | Occasion::MonitorAfterRejoin => budget(half),
        Occasion::Promotion { commits_need_standby: true } => Budget { kill: half, ..budget(BRIEF_STOP.min(half)) },
        Occasion::Promotion { commits_need_standby: false } => Budget { kill: half, ..budget(HASTY_STOP.min(half)) },
    };
    shutdown::stop(cx.instance(), budget, &[], &|| false).map(drop).map_err(Failure::of)
}
