//! The facts for a start with overrides of the configuration.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::{exclusion, lineage};
use crate::cluster::reserved;
use crate::instance::archive::restore_wal;
use crate::instance::files::{control, settings, signal_file};
use crate::instance::process::{processes, progress};
use crate::instance::wal::timelines;
use crate::policy::archive::delivery::SILENT;
use crate::policy::election::candidacy::objection;
use crate::policy::election::records::Records;
use crate::policy::lifecycle::overrides::{Override, misleading, second_try};
use crate::policy::lifecycle::without_primary::{self, Absence, ArchiveUse, StandbyFacts, WalRelation};
use crate::policy::settings::Settings;
use crate::sys::Deadline;
use crate::types::{Failure, Timeline};

pub const QUESTIONS: Duration = Duration::from_secs(5);

/// The overrides for a stopped instance while there is no primary. One that `is_elected` is about to be promoted;
/// any other may first disqualify itself for having been absent.
pub fn prepare_start_without_primary(cx: &Context, is_elected: bool) -> Option<Override> {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let control = control::read(cx.instance(), deadline).map_err(|e| log::warn!("{e}")).ok()?;
    let own = timelines::youngest_timeline(cx.instance(), &control);
    let records = cx.record_reader().records().known();
    let records = records.as_ref();
    let fork = records.and_then(|records| lineage::fork_of(cx, own, records));
    let facts = StandbyFacts {
        is_elected,
        is_fork: fork.is_some(),
        was_stopped_cleanly: control.was_stopped_cleanly(),
        is_backup: cx.instance().data_directory().join("backup_label").exists(),
        own,
        relation: relation(cx, own, records),
    };
    let mut absence = Absence::Known;
    if let (true, Some(records)) = (without_primary::may_hide_absence(&facts), records)
        && let Err(failure) = record_absence(cx, own, records)
    {
        log::warn!("cannot record yet that this instance was absent: {failure}");
        absence = Absence::Unrecorded;
    }
    let is_overtaken = || is_overtaken(cx, own, records, deadline);
    let overrides = without_primary::overrides(&facts, absence, is_overtaken, || archive_use(cx, deadline));
    log::debug!("verdict on a start without a primary: {overrides:?}, from {facts:?} and {absence:?}");
    if let Some(fork) = fork {
        log::warn!(
            "this instance left the cluster's timelines at {} for one that Pacemaker did not create; starting it \
             without an upstream, so that it does not mix two timelines of the same number",
            fork.end
        );
    }
    overrides
}

fn relation(cx: &Context, own: Timeline, records: Option<&Records>) -> WalRelation {
    let last = records.and_then(|records| records.record.as_ref());
    let Some(newer) = last.filter(|last| last.history.last().timeline > own) else { return WalRelation::Current };
    match cx.comparison().of_stopped(newer).or_warn(None) {
        None => WalRelation::LeadsOn,
        Some(_) => WalRelation::Diverged,
    }
}

fn is_overtaken(cx: &Context, own: Timeline, records: Option<&Records>, deadline: Deadline) -> bool {
    let recorded = records.and_then(Records::highest_timeline);
    recorded > Some(own) || reserved::highest(cx.cluster(), deadline).is_ok_and(|it| it > Some(own))
}

/// Disqualifies this node if it was absent during the last primary's timeline.
fn record_absence(cx: &Context, own: Timeline, records: &Records) -> Result<(), Failure> {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let on_record = cx.record_reader().on_record_for(records, std::iter::once(own))?;
    let objection = objection(&cx.node.name()?, Some(own), &on_record);
    match without_primary::absence_to_record(objection, || archive_use(cx, deadline)) {
        Some(cause) => exclusion::disqualify_self(cx, cause, deadline),
        None => Ok(()),
    }
}

/// The overrides for a second attempt after the server exited during startup; `None` if there is to be no second
/// attempt.
pub fn overrides_after_exit(cx: &Context, first: Option<Override>, words: &str) -> Option<Option<Override>> {
    let deadline = cx.deadline().at_most(QUESTIONS);
    let own = cx.timelines().own_timeline(deadline).known()?;
    let second = second_try(first, words, own, || archive_use(cx, deadline) != ArchiveUse::None)?;
    let how = second.map_or("as it is configured".to_owned(), |second| second.to_string());
    let cause = misleading(words).map(|timeline| {
        format!(": restore_command finds {:08X}.history, of a timeline foreign to this instance", timeline.0)
    });
    let cause = cause.unwrap_or_default();
    log::warn!("the server exited during startup: {words}; trying once more {how}{cause}");
    Some(second)
}

fn archive_use(cx: &Context, deadline: Deadline) -> ArchiveUse {
    ArchiveUse::of(&read_settings(cx, &ArchiveUse::SETTINGS, deadline))
}

fn read_settings(cx: &Context, names: &[&str], deadline: Deadline) -> Settings {
    settings::read(cx.instance(), names, deadline).map_err(|e| log::warn!("{e}")).unwrap_or_default()
}

/// Whether the running server was started without its archive.
pub fn runs_without_archive(cx: &Context) -> bool {
    matches!(processes::overrides(cx.instance()), Some(Override::WithoutArchive(_)))
}

/// Whether a standby that `runs_command_itself` depends on an archive. Once `standby.signal` is gone, its recovery is over.
pub fn depends_on_archive(cx: &Context, runs_command_itself: bool) -> bool {
    let configured = || restore_wal::configured(cx.instance(), cx.deadline().at_most(QUESTIONS));
    runs_command_itself
        && signal_file::has_standby_signal(cx.instance())
        && configured().is_some_and(|command| !command.is_empty())
}

/// Whether a standby that the agent has not started waits longer for its archive than the agent would let it.
pub fn waits_for_archive(cx: &Context) -> bool {
    progress::fetches_for(cx.instance()).is_some_and(|running| running >= SILENT)
        && depends_on_archive(cx, processes::runs_restore_command_itself(cx.instance()))
}
