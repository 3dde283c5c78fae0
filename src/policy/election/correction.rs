//! Which promotion scores make Pacemaker pick another node?

use std::collections::BTreeMap;

use crate::types::{NodeName, Score};

pub(crate) type Scores = BTreeMap<NodeName, Score>;

/// Whether the scores preferred the better node already: then something stronger than they are is against it.
pub(crate) fn are_corrected(scores: &Scores, candidate: &NodeName, better: &NodeName) -> bool {
    scores.get(candidate).is_some_and(|score| *score <= Score::CANDIDATE)
        && scores.get(better).is_some_and(|score| *score >= Score::ELECTED)
}
