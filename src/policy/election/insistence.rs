//! Does Pacemaker insist on the candidate, so that yielding again is useless?
//!
//! | the verdict | the scores by which it was picked | picked in a row | insists |
//! |---|---|---|---|
//! | yield | were already corrected for this verdict | often enough ([`insists`]) | yes |
//! | yield | were already corrected | less often | no |
//! | yield | were not corrected yet | | no: the correction may still work |
//! | any other | | | no |

use super::correction::{Scores, are_corrected};
use super::rules::{Verdict, insists};
use crate::types::NodeName;

/// Whether the candidate, `picked` times in a row and this time by `scores`, is judged again as one that cannot yield.
#[must_use]
pub fn pacemaker_insists(verdict: &Verdict, candidate: &NodeName, picked: u32, scores: &Scores) -> bool {
    let Verdict::Yield { theirs, ours, .. } = verdict else { return false };
    insists(picked, *theirs, ours) && are_corrected(scores, candidate, verdict)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::correction::correct;
    use crate::types::{Lsn, Position, Timeline, Vote};

    #[test]
    fn each_row_of_the_table() {
        let (candidate, other): (NodeName, NodeName) = ("srv1".parse().unwrap(), "srv2".parse().unwrap());
        let at = |end| Position { timeline: Timeline(1), end: Lsn(end) };
        let yields = Verdict::Yield { to: other.clone(), theirs: at(200), ours: Vote::At(at(100).into()) };
        let corrected: Scores = correct(&yields, &candidate, false).into_iter().collect();
        for (verdict, scores, picked, expected) in [
            (&yields, &corrected, 2, true),
            (&yields, &corrected, 1, false),
            (&yields, &Scores::new(), 3, false),
            (&Verdict::AnotherPrimary { node: other }, &corrected, 3, false),
        ] {
            assert_eq!(
                pacemaker_insists(verdict, &candidate, picked, scores),
                expected,
                "{verdict:?} {scores:?} {picked}"
            );
        }
    }
}
