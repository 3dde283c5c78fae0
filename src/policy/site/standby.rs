//! Which promotion score does a node of a standby site give itself?
//!
//! Without the ticket nobody is promoted, so the scores only place the site's address. Once the other site is adopted, an
//! objection to a node does not count here: if all had one, nobody could fetch what they lack. The election raises it.
//!
//! | the node | score |
//! |---|---|
//! | has diverged, or is being rewound or cloned | minus infinity |
//! | lacks WAL of this site's own last primary | minus infinity |
//! | is the standby leader, has lost its stream, and another node has more WAL | 500: the address moves |
//! | is the standby leader | 1000: the address stays. A primary's score would draw it back after a move |
//! | any other | 990, but not before the standby leader has its score |

use crate::policy::instance_state::{Activity, InstanceState};
use crate::types::Score;

/// A node's part at a standby site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Unfit,
    Overtaken,
    Leader,
    /// With the standby leader's score.
    Follower(Option<Score>),
}

/// Whether an instance that shows this state has nothing to feed the others with.
pub fn is_unfit(state: &InstanceState) -> bool {
    use Activity::{AnotherCluster, CannotBeRewound, Diverged, DivergedAt, DivergedOnTimeline};
    state.is_rejoining()
        || matches!(
            state.activity(),
            DivergedAt(_) | DivergedOnTimeline(_) | Diverged | CannotBeRewound | AnotherCluster
        )
}

/// The score of a node that has `now`.
pub fn score(part: Part, now: Option<Score>) -> Score {
    let now = now.unwrap_or(Score::NEVER);
    match part {
        Part::Unfit => Score::NEVER,
        Part::Overtaken => Score::LAST,
        Part::Leader => Score::of_rank(0),
        Part::Follower(leader) if leader > Some(Score::CANDIDATE) => Score::of_rank(1),
        Part::Follower(_) => now.max(Score::CANDIDATE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_stays_whichever_monitor_comes_first() {
        for before in [Score::CANDIDATE, Score::of_rank(1), Score::PRIMARY] {
            let leader = score(Part::Leader, Some(before));
            assert!(score(Part::Follower(Some(before)), Some(Score::CANDIDATE)) <= before);
            assert!(score(Part::Follower(Some(leader)), Some(Score::of_rank(0))) < leader);
        }
    }

    #[test]
    fn the_address_finds_a_node_that_can_feed_the_others() {
        assert!(score(Part::Follower(None), Some(Score::NEVER)).allows_promotion());
        for part in [Part::Unfit, Part::Overtaken] {
            let leader = score(part, Some(Score::PRIMARY));
            assert!(score(Part::Follower(Some(leader)), None) > leader);
        }
    }
}
