//! Have all nodes followed the same promotion by hand?
//!
//! While there is no primary, PostgreSQL takes each standby to the newest timeline in its archive, unless it has
//! replayed past the fork. If that has happened to the last primary too, the timeline has all of the cluster's commits.
//! No other side is left to choose then, and the election goes on from there.

use crate::types::{History, NodeName, Position, Record, Stretch};

/// What the cluster knows.
#[derive(Clone, Copy, Debug)]
pub struct VoteFacts<'a> {
    pub record: &'a Record,
    /// An absent node may have WAL that the others lack.
    pub are_all_present: bool,
    pub standbys: &'a [NodeName],
    /// The timelines for which nodes were refused.
    pub refused_for: &'a [(NodeName, Stretch)],
    pub final_positions: &'a [Position],
}

/// Whether a timeline forks off from that of the last primary, and can be told from another of its number.
pub fn may_be_shared(own: &History, record: &History) -> bool {
    own.last().id.is_some()
        && own.last().timeline > record.last().timeline
        && own.stretches().iter().any(|stretch| stretch.is_same(&record.last()))
}

/// Decides for the history of this node's timeline.
pub fn is_followed_by_all(own: &History, facts: VoteFacts<'_>) -> bool {
    let VoteFacts { record, are_all_present, standbys, refused_for, final_positions } = facts;
    let mut since_record = final_positions.iter().filter(|left| left.timeline >= record.history.last().timeline);
    may_be_shared(own, &record.history)
        && are_all_present
        // A last primary on its own may be a restored backup.
        && standbys.len() > 1
        && standbys.contains(&record.primary)
        && standbys.iter().all(|node| refused_for.contains(&(node.clone(), own.last())))
        && since_record.all(|left| own.goes_beyond(left.timeline, left.end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, PromotionId, SystemId, Timeline};

    #[test]
    fn any_sign_of_another_side_leaves_the_choice_to_an_administrator() {
        let nodes = ["a", "b", "c"].map(|name| name.parse::<NodeName>().unwrap());
        let record = &Record { system: SystemId(7), primary: nodes[0].clone(), history: "1@0/0".parse().unwrap() };
        let own = "1@0/0 2@0/100".parse::<History>().unwrap().with_last_id(Some(PromotionId(1)));
        let same = nodes.clone().map(|node| (node, own.last()));
        let mut two_promotions = same.clone();
        two_promotions[2].1.id = Some(PromotionId(2));
        let left = |end| [Position { timeline: Timeline(1), end: Lsn(end) }];
        let all = VoteFacts {
            record,
            are_all_present: true,
            standbys: &nodes,
            refused_for: &same,
            final_positions: &left(0x88),
        };
        assert!(is_followed_by_all(&own, all));
        for facts in [
            VoteFacts { are_all_present: false, ..all },
            VoteFacts { standbys: &nodes[1..], ..all },
            VoteFacts { standbys: &nodes[..1], ..all },
            VoteFacts { refused_for: &same[..2], ..all },
            VoteFacts { refused_for: &two_promotions, ..all },
            VoteFacts { final_positions: &left(0x100), ..all },
        ] {
            assert!(!is_followed_by_all(&own, facts), "{facts:?}");
        }
    }
}
