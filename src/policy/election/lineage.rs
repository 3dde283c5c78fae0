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

use super::origin::{Line, fork};
use crate::types::{History, Position, Stretch, Timeline};

/// The facts that are available without running a program.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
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
#[must_use]
pub fn descent(facts: &Facts<'_>, evidence: &dyn Evidence) -> Descent {
    let Facts { timeline, record, by_hand, wrote_on } = *facts;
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
    use crate::types::Lsn;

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
            let facts = Facts { timeline: own.last().timeline, record: &record, by_hand, wrote_on };
            assert_eq!(descent(&facts, &Given(own, given)), expected, "{history}, {given}");
        }
    }
}
