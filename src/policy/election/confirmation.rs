//! What does `promote` do, once it has counted the votes again?
//!
//! Pacemaker has begun the promotion, so corrected scores would come too late, and a refusal costs a failure and a
//! restart of the server. So the candidate fetches and waits where it can:
//!
//! | the verdict | step |
//! |---|---|
//! | promote | promote, if the candidate knows its own position |
//! | another node has more, and can send it | fetch that, and count again ([`super::catch_up`]) |
//! | the candidate still replays | wait, and count again: after a restart its replay would begin again |
//! | votes are missing | wait ([`super::timeout`]), and count again |
//! | any other | refuse |

use super::ballots::vote_of;
use super::count::Round;
use super::rules::{Grounds, Verdict};
use crate::types::{NodeName, Position, Reach, Vote};

/// What the candidate does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Promote the server.
    Promote {
        /// Why no other node stands in the way.
        grounds: &'a Grounds,
        /// The candidate's WAL.
        reach: &'a Reach,
    },
    /// Fetch WAL from another standby.
    Fetch {
        /// That standby.
        from: &'a NodeName,
        /// Its position.
        until: Position,
        /// That position is only a lower bound, so the standby must vote again afterwards.
        is_lower_bound: bool,
    },
    /// Wait for the candidate's own replay.
    AwaitReplay,
    /// Wait for these nodes to report a position.
    AwaitVotes(&'a [(NodeName, Vote)]),
    /// Fail the action.
    Refuse,
}

/// The step that follows from the verdict on this round.
pub fn next<'a>(round: Round<'a>, verdict: &'a Verdict) -> Step<'a> {
    match verdict {
        Verdict::Promote(grounds) => {
            let Vote::At(reach) = round.vote else { return Step::Refuse };
            Step::Promote { grounds, reach }
        }
        Verdict::CatchUp { from, theirs, .. } => {
            let is_lower_bound = matches!(vote_of(from, round.ballots), Vote::Unknown { .. });
            Step::Fetch { from, until: *theirs, is_lower_bound }
        }
        Verdict::Replays { other: None, .. } => Step::AwaitReplay,
        Verdict::Wait { others } => Step::AwaitVotes(others),
        Verdict::Replays { other: Some(_), .. }
        | Verdict::Yield { .. }
        | Verdict::DataElsewhere { .. }
        | Verdict::DataInFork { .. }
        | Verdict::Hidden { .. }
        | Verdict::AnotherPrimary { .. }
        | Verdict::Barred { .. } => Step::Refuse,
    }
}
