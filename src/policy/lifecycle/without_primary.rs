//! How is a stopped instance started while there is no primary to compare it with?
//!
//! [`super::overrides`] has the table of the overrides. One step comes before it:
//!
//! | the instance | before its start |
//! |---|---|
//! | was absent from the last primary's timeline, to which its archive may lead it | it disqualifies itself |
//! | the same, and that cannot be recorded | nothing; it stays on its own timeline |
//! | is about to be promoted, or any other | nothing |
//!
//! WAL from the archive would hide the absence, and may lack the end of that timeline.

use super::overrides::{Override, Stopped, without_primary};
use crate::policy::election::candidacy::Objection;
use crate::policy::election::cause::Cause;
use crate::policy::settings::Settings;
use crate::types::Timeline;

/// What is known of the instance.
#[derive(Clone, Copy, Debug)]
pub struct StandbyFacts {
    /// It is about to be promoted.
    pub is_elected: bool,
    /// It is on a timeline that no promotion by Pacemaker made.
    pub is_fork: bool,
    pub was_stopped_cleanly: bool,
    /// It is a backup that has not been started yet.
    pub is_backup: bool,
    /// Its newest timeline.
    pub own: Timeline,
    pub relation: WalRelation,
}

/// How the instance's WAL relates to the last primary's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalRelation {
    /// No newer timeline than its own is recorded.
    Current,
    /// A newer one is, and its WAL leads there.
    LeadsOn,
    /// A newer one is, and it has WAL beyond the fork.
    Diverged,
}

/// Whether the other nodes would know of a timeline that this instance has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It is recorded, or there is nothing to record.
    Known,
    Unrecorded,
}

/// What the configuration does with an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveUse {
    /// No newer timeline comes from there.
    None,
    /// It restores up to the latest timeline.
    Restores,
    /// Like `Restores`, with `archive_mode=always`.
    RestoresWhatStandbysArchive,
}

impl ArchiveUse {
    /// The settings that [`ArchiveUse::of`] reads.
    pub const SETTINGS: [&str; 3] = ["restore_command", "recovery_target_timeline", "archive_mode"];

    pub fn of(settings: &Settings) -> ArchiveUse {
        let [command, timeline, mode] = Self::SETTINGS.map(|name| settings.get(name).map_or("", String::as_str));
        if command.is_empty() || timeline != "latest" {
            ArchiveUse::None
        } else if mode == "always" {
            ArchiveUse::RestoresWhatStandbysArchive
        } else {
            ArchiveUse::Restores
        }
    }
}

/// Whether an absence has to be recorded before the start.
pub fn may_hide_absence(facts: &StandbyFacts) -> bool {
    !facts.is_elected && facts.relation == WalRelation::LeadsOn
}

/// The cause to record for an instance with this objection. `archive` is called only if needed.
pub fn absence_to_record(objection: Option<Objection>, archive: impl FnOnce() -> ArchiveUse) -> Option<Cause> {
    let Some(Objection::LacksTimeline { theirs, primary, .. }) = objection else { return None };
    (archive() != ArchiveUse::None).then_some(Cause::MissedTimeline { primary, timeline: theirs })
}

/// The overrides for the start. `is_overtaken` tells whether any node has recorded or reserved a newer timeline. It and
/// `archive` cost time, and are called only if needed.
pub fn overrides(
    facts: &StandbyFacts,
    absence: Absence,
    is_overtaken: impl FnOnce() -> bool,
    archive: impl Fn() -> ArchiveUse,
) -> Option<Override> {
    let leads_on = match facts.relation {
        WalRelation::Current => None,
        WalRelation::LeadsOn => Some(absence == Absence::Known),
        WalRelation::Diverged => Some(false),
    };
    let stopped = Stopped { is_fork: facts.is_fork, clean: facts.was_stopped_cleanly, leads_on, own: facts.own };
    let usual = without_primary(stopped, || archive() != ArchiveUse::None);
    // A backup has no WAL of its own, and needs the archive to become consistent.
    let may_have_own_wal = !facts.is_elected && !facts.is_backup && leads_on != Some(true);
    if may_have_own_wal && is_overtaken() && archive() == ArchiveUse::RestoresWhatStandbysArchive {
        return Some(Override::without_archive(usual.or(Some(Override::OnTimeline(facts.own)))));
    }
    usual
}

#[cfg(test)]
mod tests {
    use super::ArchiveUse::{Restores, RestoresWhatStandbysArchive as Always};
    use super::*;
    use crate::policy::overview::sample::node;

    const OWN: Timeline = Timeline(3);
    const CONFINED: Option<Override> = Some(Override::OnTimeline(OWN));
    const CUT_OFF: Option<Override> = Some(Override::WithoutArchive(Some(OWN)));

    fn stopped(relation: WalRelation) -> StandbyFacts {
        StandbyFacts {
            is_elected: false,
            is_fork: false,
            was_stopped_cleanly: true,
            is_backup: false,
            own: OWN,
            relation,
        }
    }

    #[test]
    fn only_a_standby_that_the_archive_may_lead_on_records_its_absence() {
        assert!(may_hide_absence(&stopped(WalRelation::LeadsOn)));
        assert!(!may_hide_absence(&StandbyFacts { is_elected: true, ..stopped(WalRelation::LeadsOn) }));
        assert!(
            !may_hide_absence(&stopped(WalRelation::Current)) && !may_hide_absence(&stopped(WalRelation::Diverged))
        );

        let lacks = || Some(Objection::LacksTimeline { ours: OWN, theirs: Timeline(4), primary: node("srv1") });
        let missed = Cause::MissedTimeline { primary: node("srv1"), timeline: Timeline(4) };
        assert_eq!(absence_to_record(lacks(), || Restores), Some(missed));
        assert_eq!(absence_to_record(lacks(), || ArchiveUse::None), None);
        assert_eq!(absence_to_record(None, || Restores), None);
    }

    #[test]
    fn the_archive_leads_on_only_an_instance_whose_absence_is_known() {
        for (relation, absence, archive, expected) in [
            (WalRelation::LeadsOn, Absence::Known, Always, None),
            (WalRelation::LeadsOn, Absence::Unrecorded, Restores, CONFINED),
            (WalRelation::LeadsOn, Absence::Unrecorded, Always, CUT_OFF),
            (WalRelation::LeadsOn, Absence::Unrecorded, ArchiveUse::None, None),
            (WalRelation::Diverged, Absence::Known, Restores, CONFINED),
        ] {
            assert_eq!(
                overrides(&stopped(relation), absence, || true, || archive),
                expected,
                "{relation:?} {archive:?}"
            );
        }
    }

    #[test]
    fn a_standbys_shorter_segment_does_not_replace_own_wal() {
        let current = stopped(WalRelation::Current);
        for (facts, is_overtaken, expected) in [
            (current, true, CUT_OFF),
            (current, false, None),
            (stopped(WalRelation::Diverged), true, CUT_OFF),
            (StandbyFacts { is_elected: true, ..current }, true, None),
            (StandbyFacts { is_backup: true, ..current }, true, None),
            (StandbyFacts { is_fork: true, ..current }, true, Some(Override::Alone)),
        ] {
            assert_eq!(overrides(&facts, Absence::Known, || is_overtaken, || Always), expected, "{facts:?}");
        }
    }

    #[test]
    fn an_archive_counts_only_if_it_may_deliver_the_latest_timeline() {
        for (values, expected) in [
            (["fetch", "latest", "on"], Restores),
            (["fetch", "latest", "always"], Always),
            (["fetch", "current", "always"], ArchiveUse::None),
            (["", "latest", "always"], ArchiveUse::None),
        ] {
            let settings = ArchiveUse::SETTINGS.map(str::to_owned).into_iter().zip(values.map(str::to_owned)).collect();
            assert_eq!(ArchiveUse::of(&settings), expected, "{values:?}");
        }
    }
}
