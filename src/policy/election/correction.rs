//! Which promotion scores make Pacemaker plan again when the candidate must not be promoted?
//!
//! | the verdict | the candidate gets | the better node gets |
//! |---|---|---|
//! | promote, or fetch and promote | | |
//! | yield | the lowest score that allows a promotion | the highest |
//! | yield, and a location constraint outweighs the corrected scores | minus infinity | the highest |
//! | any other | minus infinity | |
//!
//! The candidate's next monitor lifts minus infinity. Several nodes may correct at the same time; they all write the
//! same.

use std::collections::BTreeMap;

use super::rules::Verdict;
use crate::types::{NodeName, Score};

/// The promotion scores of the nodes.
pub type Scores = BTreeMap<NodeName, Score>;

/// Whether the scores already preferred the node that the candidate has to yield to.
#[must_use]
pub fn are_corrected(scores: &Scores, candidate: &NodeName, verdict: &Verdict) -> bool {
    let Verdict::Yield { to: better, .. } = verdict else { return false };
    scores.get(candidate).is_some_and(|score| *score <= Score::CANDIDATE)
        && scores.get(better).is_some_and(|score| *score >= Score::ELECTED)
}

/// The scores to write; `corrected` is [`are_corrected`].
#[must_use]
pub fn correct(verdict: &Verdict, candidate: &NodeName, corrected: bool) -> Vec<(NodeName, Score)> {
    match verdict {
        Verdict::Promote(_) | Verdict::CatchUp { .. } => Vec::new(),
        Verdict::Wait { .. }
        | Verdict::Replays { .. }
        | Verdict::DataElsewhere { .. }
        | Verdict::DataInFork { .. }
        | Verdict::Hidden { .. }
        | Verdict::AnotherPrimary { .. }
        | Verdict::Barred { .. } => vec![(candidate.clone(), Score::NEVER)],
        Verdict::Yield { to, .. } => {
            let demoted = if corrected { Score::NEVER } else { Score::CANDIDATE };
            vec![(to.clone(), Score::ELECTED), (candidate.clone(), demoted)]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::grounds::Grounds;
    use crate::types::{Lsn, Position, Timeline, Vote};

    #[test]
    fn the_table() {
        let [own, other]: [NodeName; 2] = ["own", "other"].map(|name| name.parse().unwrap());
        let at = Position { timeline: Timeline(1), end: Lsn(1) };
        let yields = Verdict::Yield { to: other.clone(), theirs: at, ours: Vote::Silent };
        let both = |ours| vec![(other.clone(), Score::ELECTED), (own.clone(), ours)];
        let rows = [
            (Verdict::Promote(Grounds::of(at, &[], &[], &[])), both(Score::CANDIDATE), Vec::new()),
            (yields.clone(), Vec::new(), both(Score::CANDIDATE)),
            (yields.clone(), both(Score::LAST), both(Score::CANDIDATE)),
            (yields, both(Score::CANDIDATE), both(Score::NEVER)),
            (Verdict::Wait { others: Vec::new() }, Vec::new(), vec![(own.clone(), Score::NEVER)]),
        ];
        for (verdict, before, after) in rows {
            let corrected = are_corrected(&before.into_iter().collect(), &own, &verdict);
            assert_eq!(correct(&verdict, &own, corrected), after, "{verdict:?}");
        }
    }
}
