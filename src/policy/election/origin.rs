//! Telling Pacemaker's promotions from manual ones.
//!
//! # The primary
//!
//! Did Pacemaker make this instance the primary, and who made the timeline that an instance is on?
//!
//! An instance that takes writes is the cluster's primary only if the agent promoted it. One that was promoted or
//! started manually must write neither scores nor the record: it would look like the primary, and the real one would be
//! demoted.
//!
//! | the primary | is |
//! |---|---|
//! | the agent ordered the promotion of this very server | ours, and nothing else is asked |
//! | the record names this node, on this timeline | ours: the note was lost, or an older agent promoted it |
//! | the agent reserved this timeline here, the record is older, no other primary | ours: not on record yet, or an old configuration was restored |
//! | there is no record, and no other primary | ours: nothing says otherwise, and there is nobody to protect |
//! | the record is in a newer format | ours if the agent reserved this timeline here and there is no other primary; manual if only another node publishes itself and is promoted; otherwise unknown |
//! | its timeline continues from where the cluster stopped ([`goes_on`]), no monitor saw it created manually, no other primary | ours: the database was run without the cluster |
//! | any other | made manually |
//!
//! A standby may be on a timeline that is not on record, or not yet: the primary writes the record some seconds after
//! its promotion. Such a timeline is trusted if a promotion by the agent reserved its number. Any other is a fork: it
//! does not count as newer than the record's, and only the WAL that both have in common counts. The same holds for a
//! different timeline with the record's number, and for one that was seen being created manually, whatever its number.
//! One exception is a timeline that an administrator created while the cluster was stopped, if it continues from
//! where the cluster ended ([`goes_on`]). The other is one that all nodes have followed.
//!
//! # The timeline
//!
//! Does the timeline that this instance is on belong to the cluster?
//!
//! The first matching row applies. Facts that need a program to be run are fetched only when a row needs them.
//!
//! | the timeline | is |
//! |---|---|
//! | was written on by a server that was started without the cluster | a fork, from there on |
//! | is older than the record's, and was not seen being made manually | the cluster's |
//! | is newer, a promotion by the agent was to make it, and it was not seen being made manually | the cluster's |
//! | is newer, and continues the last primary's WAL from where the whole cluster was stopped | continued manually: it counts |
//! | any other | compared with the record's history ([`fork`]) |

use crate::types::{Common, History, Lsn, NodeName, Position, Stretch, Timeline};

/// What is known of a server that takes writes.
#[derive(Clone, Debug)]
pub struct OriginFacts<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// The timeline that it writes.
    pub timeline: Timeline,
    /// The last primary and its timeline.
    pub record: Option<(&'a NodeName, Timeline)>,
    /// A promotion of this node by the agent reserved that timeline, and it is not known to have been created manually.
    pub was_ordered: bool,
    /// This timeline was seen being created manually.
    pub by_hand: bool,
    /// Another node has published that it is a primary.
    pub primary_elsewhere: bool,
}

/// Who made this instance the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Pacemaker, through the agent.
    Ours,
    /// An administrator.
    ByHand,
}

/// Decides who promoted a server that the agent is not known to have promoted.
pub fn origin(facts: &OriginFacts<'_>, continues_from_stop: impl FnOnce() -> bool) -> Origin {
    let is_ours = match facts.record {
        Some((primary, timeline)) if timeline == facts.timeline => primary == facts.own,
        Some((_, timeline)) => facts.was_ordered && timeline < facts.timeline && !facts.primary_elsewhere,
        None => !facts.primary_elsewhere,
    };
    let is_adopted = || !facts.by_hand && !facts.primary_elsewhere && continues_from_stop();
    if is_ours || is_adopted() { Origin::Ours } else { Origin::ByHand }
}

/// What is known of the timeline that an instance's WAL ends on.
#[derive(Clone, Debug)]
pub struct Line<'a> {
    /// Its history. Unknown details of the promotions are not compared.
    pub history: &'a History,
    /// The history on record.
    pub record: &'a History,
    /// This very timeline was seen being created manually.
    pub by_hand: bool,
}

/// Where an instance forked from the history on record onto a manually created timeline that no promotion by the agent
/// reserved; `None` if it did not. An older timeline that nobody saw being created is no fork: it may be the only copy
/// left.
pub fn fork(line: &Line<'_>) -> Option<Position> {
    let (Line { history, record, by_hand }, last) = (line, line.history.last());
    let begin = by_hand.then_some(last.begin);
    let end = match history.common(record) {
        _ if last.timeline < record.last().timeline && !by_hand => None,
        Common::All => begin,
        Common::Until(end) => Some(begin.map_or(end, |begin| end.min(begin))),
        Common::Nothing => Some(Lsn(0)),
    };
    end.map(|end| Position { timeline: record.timeline_at(end), end })
}

/// Whether a manually created timeline continues from all final positions on record (`left`): the database was run
/// without the cluster, and no node has more. Positions from before the last primary are ignored.
pub fn goes_on(history: &History, record: &History, left: &[Position]) -> bool {
    let has_record = history.stretches().iter().any(|stretch| stretch.is_same(&record.last()));
    let mut left = left.iter().filter(|left| left.timeline >= record.last().timeline).peekable();
    has_record && left.peek().is_some() && left.all(|left| history.timeline_at(left.end) == left.timeline)
}

/// The timeline of a manually promoted primary, unless the history on record has it. A primary that was only started
/// manually is on a timeline that may be the cluster's.
pub fn made_by_hand(history: &History, record: &History) -> Option<Stretch> {
    let last = history.last();
    (!record.stretches().iter().any(|stretch| stretch.is_same(&last))).then_some(last)
}

/// Whether a manually started primary writes on the cluster's current timeline: a start without `standby.signal`
/// creates no new one. On an older timeline it writes past the fork, which can be detected.
pub fn writes_beside(history: &History, record: &History) -> bool {
    history.last().is_same(&record.last())
}

/// The timeline that a promotion has to create: one above the instance's `own` and the highest known to be `used`.
pub fn next_timeline(own: Timeline, used: Option<Timeline>) -> Timeline {
    Timeline(used.unwrap_or(own).max(own).0.saturating_add(1))
}

/// Whether this primary has to rewrite the record. A newer record stays if another node takes writes as well.
pub fn is_record_stale(
    (own, timeline): (&NodeName, Timeline),
    record: Option<(&NodeName, Timeline)>,
    primary_elsewhere: impl FnOnce() -> bool,
) -> bool {
    record.is_none_or(|(primary, last)| (primary, last) != (own, timeline) && !(last > timeline && primary_elsewhere()))
}

/// The facts that are available without running a program.
#[derive(Clone, Copy, Debug)]
pub struct TimelineFacts<'a> {
    /// The instance's timeline.
    pub timeline: Timeline,
    /// The history of the last primary's timeline.
    pub record: &'a History,
    /// The timeline that was seen being made manually.
    pub by_hand: Option<Stretch>,
    /// Where a server that the cluster had not promoted began to write.
    pub wrote_on: Option<Position>,
}

/// What has to be asked about the instance's timeline.
pub trait Evidence {
    /// Whether a promotion by the agent was to make it.
    fn is_promised(&self) -> bool;
    /// Whether this node has made or followed the record's timeline.
    fn knows_the_record(&self) -> bool;
    /// Its history; `identified` with the promotion that made it, which takes two programs.
    fn history(&self, identified: bool) -> Option<History>;
    /// Whether this history continues the last primary's from its final position.
    fn continues(&self, history: &History) -> bool;
}

/// Where the timeline comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Descent {
    /// The cluster's, or nothing says otherwise.
    Cluster,
    /// An administrator created it while the cluster was stopped, and no WAL was lost.
    Continued,
    /// It left the cluster's timelines here.
    Fork(Position),
}

/// Decides whether the instance's timeline belongs to the cluster.
pub fn descent(facts: &TimelineFacts<'_>, evidence: &dyn Evidence) -> Descent {
    let TimelineFacts { timeline, record, by_hand, wrote_on } = *facts;
    let last = record.last().timeline;
    if let Some(from) = wrote_on.filter(|from| from.timeline == timeline) {
        return Descent::Fork(from);
    }
    let is_noted = by_hand.is_some_and(|noted| noted.timeline == timeline);
    if !is_noted && (timeline < last || timeline > last && evidence.is_promised()) {
        return Descent::Cluster;
    }
    let Some(own) = evidence.history(is_noted || timeline == last && !evidence.knows_the_record()) else {
        return Descent::Cluster;
    };
    let by_hand = by_hand.is_some_and(|noted| noted.is_same(&own.last()));
    match !by_hand && timeline > last {
        true if evidence.is_promised() => Descent::Cluster,
        true if evidence.continues(&own) => Descent::Continued,
        _ => fork(&Line { history: &own, record, by_hand }).map_or(Descent::Cluster, Descent::Fork),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_primary() {
        let (own, other): (NodeName, NodeName) = ("srv1".parse().unwrap(), "srv2".parse().unwrap());
        for (record, was_ordered, elsewhere, expected) in [
            (Some((&own, 2)), false, false, Origin::Ours),
            (Some((&own, 2)), false, true, Origin::Ours),
            (Some((&own, 1)), false, false, Origin::ByHand),
            (Some((&other, 2)), true, false, Origin::ByHand),
            (Some((&other, 1)), false, true, Origin::ByHand),
            (Some((&other, 1)), true, false, Origin::Ours),
            (Some((&own, 1)), true, false, Origin::Ours),
            (Some((&other, 1)), true, true, Origin::ByHand),
            (Some((&other, 3)), true, false, Origin::ByHand),
            (None, false, false, Origin::Ours),
            (None, true, true, Origin::ByHand),
        ] {
            let record = record.map(|(node, timeline)| (node, Timeline(timeline)));
            let facts = OriginFacts {
                own: &own,
                timeline: Timeline(2),
                record,
                was_ordered,
                by_hand: false,
                primary_elsewhere: elsewhere,
            };
            assert_eq!(origin(&facts, || false), expected, "{facts:?}");
        }
    }

    /// `None`: must not be asked.
    #[test]
    fn a_timeline_that_continues_from_the_stop_is_adopted() {
        let own: NodeName = "srv1".parse().unwrap();
        for (last, by_hand, primary_elsewhere, goes_on, expected) in [
            (2, false, false, None, Origin::Ours),
            (1, false, false, Some(true), Origin::Ours),
            (1, false, false, Some(false), Origin::ByHand),
            (1, true, false, None, Origin::ByHand),
            (1, false, true, None, Origin::ByHand),
        ] {
            let (timeline, record) = (Timeline(2), Some((&own, Timeline(last))));
            let facts = OriginFacts { own: &own, timeline, record, was_ordered: false, by_hand, primary_elsewhere };
            assert_eq!(origin(&facts, || goes_on.unwrap()), expected, "{facts:?}");
        }
    }

    #[test]
    fn every_line() {
        for (history, record, by_hand, expected) in [
            ("1@0/0 2@0/500", "1@0/0 2@0/500#a", false, ""),
            ("1@0/0 2@0/500#a", "1@0/0 2@0/500#a", false, ""),
            ("1@0/0", "1@0/0 2@0/500", false, ""),
            // Newer, and no promotion of the agent was to make it.
            ("1@0/0 2@0/500 3@0/600", "1@0/0 2@0/500#a", false, "0/600 on timeline 2"),
            // The same number, but a different timeline.
            ("1@0/0 2@0/500#a", "1@0/0 2@0/500#b", false, "0/500 on timeline 1"),
            ("1@0/0 2@0/400", "1@0/0 2@0/500#b", false, "0/400 on timeline 1"),
            ("1@0/0 2@0/600", "1@0/0 2@0/500#b", false, "0/500 on timeline 1"),
            // Seen to be made manually.
            ("1@0/0 2@0/500", "1@0/0 2@0/500", true, "0/500 on timeline 1"),
            ("1@0/0 2@0/500", "1@0/0 2@0/500 3@0/600", true, "0/500 on timeline 1"),
            ("1@0/0 2@0/500", "1@0/0 3@0/400", true, "0/400 on timeline 1"),
            ("1@0/0 2@0/500 3@0/600", "1@0/0 2@0/500", true, "0/600 on timeline 2"),
            // It left the line before the last promotion.
            ("1@0/0 3@0/400", "1@0/0 2@0/500", false, "0/400 on timeline 1"),
            ("1@0/0 3@0/700", "1@0/0 2@0/500", false, "0/500 on timeline 1"),
            // A lost primary's, older than the record's.
            ("1@0/0 2@0/500", "1@0/0 3@0/400", false, ""),
            ("5@0/0", "1@0/0 2@0/500", false, "0/0 on timeline 1"),
        ] {
            let (history, record): (History, History) = (history.parse().unwrap(), record.parse().unwrap());
            let found = fork(&Line { history: &history, record: &record, by_hand });
            assert_eq!(found.map(|at| at.to_string()).unwrap_or_default(), expected, "{history} and {record}");
        }
    }

    #[test]
    fn who_ran_the_database_without_the_cluster_went_on_from_its_end() {
        let (history, record): (History, History) =
            ("1@0/0 2@0/500 3@0/600".parse().unwrap(), "1@0/0 2@0/500".parse().unwrap());
        for (timeline, end, expected) in
            [(2, 0x600, true), (2, 0x601, false), (1, 0x400, false), (3, 0x700, true), (4, 0x700, false)]
        {
            let left = Position { timeline: Timeline(timeline), end: Lsn(end) };
            assert_eq!(goes_on(&history, &record, &[left]), expected, "{left}");
        }
        let at = |timeline: u32, end: u64| Position { timeline: Timeline(timeline), end: Lsn(end) };
        assert!(goes_on(&history, &record, &[at(2, 0x600), at(2, 0x5ff), at(1, 0x900)]));
        assert!(!goes_on(&history, &record, &[at(2, 0x600), at(2, 0x601)]) && !goes_on(&history, &record, &[]));
        // A node that was away has made a timeline of the record's number.
        let (own, left) = ("1@0/0 2@0/400".parse().unwrap(), Position { timeline: Timeline(2), end: Lsn(0x600) });
        assert!(!goes_on(&own, &record, &[left]));
    }

    #[test]
    fn a_timeline_of_the_clusters_is_not_made_by_hand_though_its_primary_is() {
        for (history, record, expected) in [
            ("1@0/0", "1@0/0 2@0/500", None),
            ("1@0/0 2@0/500", "1@0/0 2@0/500#a", None),
            ("1@0/0 2@0/500#b", "1@0/0 2@0/500#a", Some(2)),
            ("1@0/0 2@0/400", "1@0/0 3@0/500", Some(2)),
            ("1@0/0 2@0/500 3@0/600", "1@0/0 2@0/500", Some(3)),
        ] {
            let found = made_by_hand(&history.parse().unwrap(), &record.parse().unwrap());
            assert_eq!(found.map(|stretch| stretch.timeline.0), expected, "{history} and {record}");
        }
    }

    #[test]
    fn no_number_of_a_timeline_is_used_twice() {
        for (own, used, next) in [(3, None, 4), (3, Some(2), 4), (3, Some(5), 6)] {
            assert_eq!(next_timeline(Timeline(own), used.map(Timeline)), Timeline(next));
        }
    }

    #[test]
    fn a_record_is_stale_unless_it_is_ours_or_of_a_younger_primary_that_is_there() {
        let [own, other]: [NodeName; 2] = ["own", "other"].map(|name| name.parse().unwrap());
        let rows = [
            (None, true, true),
            (Some((&own, 3)), false, false),
            (Some((&own, 2)), true, true),
            (Some((&other, 3)), true, true),
            (Some((&other, 4)), false, true),
            (Some((&other, 4)), true, false),
        ];
        for (record, elsewhere, stale) in rows {
            let record = record.map(|(node, number)| (node, Timeline(number)));
            assert_eq!(is_record_stale((&own, Timeline(3)), record, || elsewhere), stale, "{record:?}");
        }
    }

    /// The instance's history, and the names of the facts that hold.
    struct Given(History, &'static str);

    impl Evidence for Given {
        fn is_promised(&self) -> bool {
            self.1.contains("promised")
        }

        fn knows_the_record(&self) -> bool {
            self.1.contains("followed")
        }

        fn history(&self, identified: bool) -> Option<History> {
            Some(if identified { self.0.clone() } else { self.0.without_ids() })
        }

        fn continues(&self, _: &History) -> bool {
            self.1.contains("continues")
        }
    }

    #[test]
    fn the_table() {
        let record: History = "1@0/0 2@0/100#a".parse().unwrap();
        let at = |timeline, end| Position { timeline: Timeline(timeline), end: Lsn(end) };
        let rows = [
            ("1@0/0", "", Descent::Cluster),
            ("1@0/0 2@0/100#a", "", Descent::Cluster),
            ("1@0/0 2@0/100#a", "wrote", Descent::Fork(at(2, 0x150))),
            ("1@0/0 2@0/100#b", "", Descent::Fork(at(1, 0x100))),
            ("1@0/0 2@0/100#b", "followed", Descent::Cluster),
            ("1@0/0 2@0/100 3@0/200", "", Descent::Fork(at(2, 0x200))),
            ("1@0/0 2@0/100 3@0/200", "promised", Descent::Cluster),
            ("1@0/0 2@0/100 3@0/200", "continues", Descent::Continued),
            ("1@0/0 2@0/100 3@0/200", "seen, promised, continues", Descent::Fork(at(2, 0x200))),
        ];
        for (history, given, expected) in rows {
            let own: History = history.parse().unwrap();
            let (by_hand, wrote_on) =
                (given.contains("seen").then(|| own.last()), given.contains("wrote").then(|| at(2, 0x150)));
            let facts = TimelineFacts { timeline: own.last().timeline, record: &record, by_hand, wrote_on };
            assert_eq!(descent(&facts, &Given(own, given)), expected, "{history}, {given}");
        }
    }
}
