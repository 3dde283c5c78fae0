//! May a node stand for election when it starts, provided that there is no [objection](super::candidacy) to it?
//!
//! | at the start | eligible |
//! |---|---|
//! | another node has a primary's score, and is promoted, or that is unknown | no: the primary sets the scores |
//! | the node has no instance | no |
//! | what is on record cannot be read | no: it may hold an objection; a monitor asks again |
//! | any other; a primary's score may be left over from one that has been stopped | yes |

use std::collections::BTreeMap;

use crate::types::{NodeName, Score};

/// What a starting node knows.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// The promotion scores of all nodes.
    pub scores: &'a BTreeMap<NodeName, Score>,
    /// It has an instance.
    pub has_instance: bool,
    /// It has read what is on record.
    pub knows_record: bool,
}

/// Decides. `promoted` is asked only if another node has a primary's score, and answers `None` if it does not know.
pub fn is_eligible(facts: Facts<'_>, promoted: impl FnOnce() -> Option<Vec<NodeName>>) -> bool {
    let mut high =
        facts.scores.iter().filter(|(node, score)| *node != facts.own && **score >= Score::PRIMARY).peekable();
    let primary_elsewhere =
        high.peek().is_some() && promoted().is_none_or(|promoted| high.any(|(node, _)| promoted.contains(node)));
    !primary_elsewhere && facts.has_instance && facts.knows_record
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_start() {
        let [a, b] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        for (scored, promoted, has_instance, knows_record, expected) in [
            ((&b, Score::CANDIDATE), None, true, true, true),
            ((&a, Score::PRIMARY), None, true, true, true),
            ((&b, Score::PRIMARY), Some(vec![]), true, true, true),
            ((&b, Score::PRIMARY), Some(vec![a.clone()]), true, true, true),
            ((&b, Score::PRIMARY), Some(vec![b.clone()]), true, true, false),
            ((&b, Score::PRIMARY), None, true, true, false),
            ((&b, Score::CANDIDATE), None, false, true, false),
            ((&b, Score::CANDIDATE), None, true, false, false),
        ] {
            let scores = BTreeMap::from([(scored.0.clone(), scored.1)]);
            let facts = Facts { own: &a, scores: &scores, has_instance, knows_record };
            assert_eq!(is_eligible(facts, || promoted.clone()), expected, "{facts:?} {promoted:?}");
        }
    }
}
