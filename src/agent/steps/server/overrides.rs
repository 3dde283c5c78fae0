//! Starting a server with overrides of its configuration, and deciding when to give up its archive.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::{exclusion, lineage};
use crate::cluster::reserved;
use crate::instance::files::{control, settings};
use crate::instance::process::{processes, progress};
use crate::instance::wal::timelines;
use crate::policy::election::candidacy::{Objection, objection};
use crate::policy::election::cause::Cause;
use crate::policy::election::durable::Durable;
use crate::policy::lifecycle::overrides::{
    Archive, COMMANDS, Override, Stopped, archive, may_give_up_archive, misleading, second_try, without_primary,
};
use crate::policy::lifecycle::progress::STALLED;
use crate::sys::Deadline;
use crate::types::{Failure, Timeline};

pub(crate) const QUESTIONS: Duration = Duration::from_secs(5);

/// The overrides for a stopped instance while there is no primary. One that `is_elected` is about to be promoted;
/// any other may first disqualify itself for having been absent.
pub(crate) fn prepare_start_without_primary(cx: &Context, is_elected: bool) -> Option<Override> {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let control = control::read(cx.instance(), deadline).map_err(|e| log::warn!("{e}")).ok()?;
    let own = timelines::youngest_timeline(cx.instance(), &control);
    let durable = cx.records().durable().known();
    let last = durable.as_ref().and_then(|durable| durable.record.as_ref());
    let last = last.filter(|last| last.history.last().timeline > own);
    let may_restore = || is_elected || record_absence(cx, own, durable.as_ref());
    let leads_on = last.map(|last| cx.comparison().of_stopped(last).or_warn(None).is_none() && may_restore());
    let fork = durable.as_ref().and_then(|durable| lineage::fork_of(cx, own, durable));
    let stopped = Stopped { is_fork: fork.is_some(), clean: control.was_stopped_cleanly(), leads_on, own };
    let mut overrides = without_primary(stopped, || restores_to_latest(cx, deadline));
    if !is_elected && leads_on != Some(true) && may_lose_wal_to_archive(cx, own, durable.as_ref(), deadline) {
        overrides = Some(Override::without_archive(overrides.or(Some(Override::OnTimeline(own)))));
    }
    log::debug!("verdict on a start without a primary: {overrides:?}, from {stopped:?}");
    if let Some(fork) = fork {
        log::warn!(
            "this instance left the cluster's timelines at {} for one that Pacemaker did not create; starting it \
             without an upstream, so that it does not mix two timelines of the same number",
            fork.end
        );
    }
    overrides
}

/// Whether a standby may have archived a shorter copy of one of this instance's segments.
fn may_lose_wal_to_archive(cx: &Context, own: Timeline, durable: Option<&Durable>, deadline: Deadline) -> bool {
    let on_record = durable.and_then(Durable::highest_timeline);
    let is_overtaken =
        on_record > Some(own) || reserved::highest(cx.cluster(), deadline).is_ok_and(|it| it > Some(own));
    // A backup has no WAL of its own, and needs the archive to become consistent.
    if !is_overtaken || cx.instance().data_directory().join("backup_label").exists() {
        return false;
    }
    settings::read_one(cx.instance(), "archive_mode", deadline).is_some_and(|mode| mode == "always")
        && restores_to_latest(cx, deadline)
}

/// Puts on record that this instance was absent during the last primary's timeline; returns `false` if that fails.
/// WAL from the archive would hide the absence, and may lack the end of that timeline.
fn record_absence(cx: &Context, own: Timeline, durable: Option<&Durable>) -> bool {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let note = |durable: &Durable| {
        let on_record = cx.records().on_record_for(durable, std::iter::once(own)).map_err(Failure::of)?;
        match objection(&cx.node.name()?, Some(own), &on_record) {
            Some(Objection::LacksTimeline { theirs, primary, .. }) if restores_to_latest(cx, deadline) => {
                exclusion::disqualify_self(cx, Cause::MissedTimeline { primary, timeline: theirs }, deadline)
            }
            _ => Ok(()),
        }
    };
    let noted = durable.map_or(Ok(()), note);
    noted.map_err(|failure| log::warn!("cannot record yet that this instance was absent: {failure}")).is_ok()
}

/// The overrides for a second attempt after the server exited during startup; `None` if there is to be no second
/// attempt.
pub(crate) fn overrides_after_exit(cx: &Context, first: Option<Override>, words: &str) -> Option<Option<Override>> {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let second =
        second_try(first, words, cx.timelines().own_timeline(deadline).known()?, || restores_to_latest(cx, deadline))?;
    let how = second.map_or("as it is configured".to_owned(), |second| second.to_string());
    let cause = misleading(words).map(|timeline| {
        format!(": restore_command finds {:08X}.history, of a timeline foreign to this instance", timeline.0)
    });
    let cause = cause.unwrap_or_default();
    log::warn!("the server exited during startup: {words}; trying once more {how}{cause}");
    Some(second)
}

fn restores_to_latest(cx: &Context, deadline: Deadline) -> bool {
    let settings = settings::read(cx.instance(), &["restore_command", "recovery_target_timeline"], deadline);
    let settings = settings.map_err(|e| log::warn!("{e}")).unwrap_or_default();
    let get = |name: &str| settings.get(name).map_or("", String::as_str);
    !get("restore_command").is_empty() && get("recovery_target_timeline") == "latest"
}

/// What the archive is doing for a startup process that has been idle this long.
pub(crate) fn archive_state(cx: &Context, idle: Duration) -> Archive {
    let found = if idle >= STALLED { archive(progress::fetches_for(cx.instance()), idle) } else { Archive::Quiet };
    if found == Archive::Hangs && !gives_up_archive(cx) { Archive::Quiet } else { found }
}

/// Whether the server can be restarted without its archive. If so, logs that it will be.
pub(crate) fn gives_up_archive(cx: &Context) -> bool {
    let settings = settings::read(cx.instance(), &COMMANDS, cx.deadline().at_most(QUESTIONS));
    if !may_give_up_archive(&settings.map_err(|e| log::warn!("{e}")).unwrap_or_default()) {
        return false;
    }
    let s = progress::fetches_for(cx.instance()).unwrap_or_default().as_secs();
    log::warn!(
        "restore_command has not returned for {s} s and blocks the server; restarting the server without its \
         archive; when the archive works again, restart the resource on this node"
    );
    true
}

/// Whether the running server was started without its archive.
pub(crate) fn runs_without_archive(cx: &Context) -> bool {
    matches!(processes::overrides(cx.instance()), Some(Override::WithoutArchive(_)))
}
