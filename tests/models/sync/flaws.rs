//! Tests of the tests: each rule is removed in turn, in a model that holds with it, and must be missed.

use crate::copies::{Copies, THREE, THREE_WITH_DEVICE, TWO_WITH_DEVICE};
use crate::guards::Guards;
use crate::logs::Logs;
use crate::search::{Model, explore};
use crate::values::{Set, SyncRecord};

pub(crate) const LOST: &str = "the primary lacks an acknowledged commit";
pub(crate) const FALSE_RECORD: &str = "an acknowledged commit has fewer copies than the record claims";

/// A rule that is not obeyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// The setting names a standby before the record does.
    WidenedBeforeRecord,
    /// The setting waits for fewer standbys before the record claims fewer copies.
    LoweredBeforeRecord,
    /// The record is narrowed or raised before the setting.
    RecordBeforeSetting,
    /// Nobody waits for the standbys to flush the barrier.
    BarrierNotAwaited,
    /// The barrier was written before the setting was changed.
    BarrierBeforeSetting,
    /// The barrier was written while an earlier setting still applied.
    BarrierBeforeSettling,
    /// A setting is taken to be in effect because a session shows it.
    SessionBelieved,
    /// A setting is judged by itself, although the count of an earlier one may apply to its names.
    MixtureIgnored,
    /// A candidate is promoted with the setting that it happens to have.
    PromotedWithItsFile,
    /// An election makes do with one vote less.
    OneVoteLess,
    /// Positions are not compared.
    NotTheHighest,
    /// Positions are compared by their LSN first.
    LsnBeforeTimeline,
    /// A standby reports the timeline that it follows, not that of its last byte.
    TimelineOfUpstream,
    /// A promotion takes the number after its own timeline's, which another may have used.
    TimelineUsedTwice,
    /// A candidate names a node that may have WAL beyond the fork.
    DivergedNodeNamed,
    /// The old primary goes on, and a voter still receives its WAL.
    NoFencing,
    /// A node that boots relies on its copy of the record, however few nodes are present.
    OldCopyBelieved,
    /// Fewer than half of the nodes write the record.
    WrittenByTooFew,
    /// The record is written while a lost node is not fenced.
    WrittenBeforeFencing,
    /// A minority without quorum writes the record.
    WrittenWithoutQuorum,
    /// A write of the record raises `epoch` only.
    AdminEpochNotRaised,
}

/// The length of the shortest counterexample is checked so that a flaw is not caught for some other reason.
fn assert_caught(flaw: Flaw, model: &impl Model, expected: (&str, usize)) {
    let Err(counterexample) = explore(model) else { panic!("{flaw:?} is not caught") };
    println!("{flaw:?}: {counterexample}");
    assert_eq!((counterexample.violation, counterexample.events.len()), expected, "{flaw:?}");
}

#[test]
fn every_guard_is_needed() {
    for (flaw, expected) in [
        (Flaw::WidenedBeforeRecord, (FALSE_RECORD, 4)),
        (Flaw::LoweredBeforeRecord, (FALSE_RECORD, 6)),
        (Flaw::RecordBeforeSetting, (FALSE_RECORD, 3)),
        (Flaw::BarrierNotAwaited, (FALSE_RECORD, 5)),
        (Flaw::BarrierBeforeSetting, (FALSE_RECORD, 5)),
        (Flaw::BarrierBeforeSettling, (FALSE_RECORD, 5)),
        (Flaw::SessionBelieved, (FALSE_RECORD, 4)),
        (Flaw::MixtureIgnored, (FALSE_RECORD, 4)),
        (Flaw::PromotedWithItsFile, (FALSE_RECORD, 3)),
        (Flaw::OneVoteLess, (LOST, 3)),
    ] {
        assert_caught(flaw, &Guards::new(3, Some(flaw)), expected);
    }
}

#[test]
fn every_rule_about_positions_is_needed() {
    for (flaw, events) in [
        (Flaw::NotTheHighest, 5),
        (Flaw::LsnBeforeTimeline, 8),
        (Flaw::TimelineOfUpstream, 8),
        (Flaw::TimelineUsedTwice, 8),
        (Flaw::DivergedNodeNamed, 6),
        (Flaw::NoFencing, 4),
    ] {
        assert_caught(flaw, &Logs::new(3, SyncRecord { copies: 2, nodes: Set::all(3) }, Some(flaw)), (LOST, events));
    }
}

#[test]
fn every_rule_about_copies_of_the_record_is_needed() {
    for (flaw, (size, quorum, trust), events) in [
        (Flaw::OldCopyBelieved, TWO_WITH_DEVICE, 8),
        (Flaw::OldCopyBelieved, THREE_WITH_DEVICE, 9),
        (Flaw::WrittenByTooFew, THREE_WITH_DEVICE, 10),
        (Flaw::WrittenBeforeFencing, TWO_WITH_DEVICE, 5),
        (Flaw::WrittenWithoutQuorum, THREE, 10),
    ] {
        assert_caught(flaw, &Copies::new(size, quorum, trust, Some(flaw)), (LOST, events));
    }
}
