//! The checker: decides from a campaign's record what the cluster must never do. Every round is checked by itself, for it
//! begins at full strength and its clients begin with fresh numbers.
//!
//! | verdict | what it means |
//! |---|---|
//! | lost | an acknowledged row that the survivor lacks, and no asynchronous commit excuses it |
//! | invented | a row that nobody sent, or that was refused |
//! | doubled | a row that is there more than once |
//! | out of order | rows of one client that are committed, or seen, in another order than it was told |
//! | split | two nodes that took writes in overlapping time |
//! | stale | a promoted node whose WAL ended before that of another one that was present |
//! | unhealed | no full strength in time, or traces that no fault of the round explains |
//! | destroyed | WAL beyond a fork that is neither on the survivor nor kept aside |
//! | neighbour | the second database cluster on the same nodes has lost a row, or one of the two has something of the other |
//! | hung | a client that gets no answer from the healed cluster; under the agent's `sync`, a commit that waited longer than promised |
//! | refused | under the agent's `sync`: no primary for too long, while the instances that run cover the record |
//! | vanished | under the agent's `sync`: a row that a client has read on the primary is gone |
//! | untrue | a command's exit code is not what it has done |
//! | one copy | under the agent's `sync`: a command has left no standby that confirms commits |
//! | disturbed | commands alone have made clients wait or fail |
//! | misleading | `status` contradicts the clients, or its advice leads nowhere |
//! | unwatched | a watcher has failed, or has not seen a server that ran |
//! | costly | a restart, a session or repeated lines of the agent's that no fault explains |
//!
//! Where the record has a gap, the other rules report nothing. What this cannot see is said at each rule.

mod case;
mod costly;
mod destroyed;
mod disturbed;
mod doubled;
mod explained;
mod hanging_client;
mod hung;
mod invented;
mod lost;
mod misleading;
mod neighbour;
mod out_of_order;
mod refused;
#[cfg(test)]
mod simulated;
mod split;
mod stale;
mod stretch;
mod unhealed;
mod untrue;
mod unwatched;
mod vanished;

use self::case::Case;
use super::record::{Campaign, Finding, Round};

const RULES: [fn(&Case<'_>) -> Vec<Finding>; 18] = [
    lost::findings,
    invented::findings,
    doubled::findings,
    out_of_order::findings,
    split::findings,
    stale::findings,
    unhealed::findings,
    destroyed::findings,
    neighbour::findings,
    hanging_client::findings,
    hung::findings,
    refused::findings,
    vanished::findings,
    untrue::findings,
    disturbed::findings,
    misleading::findings,
    unwatched::findings,
    costly::findings,
];

/// All findings of all rounds, in the order of the rounds.
pub(crate) fn check(campaign: &Campaign) -> Vec<Finding> {
    let cases = campaign.rounds.iter().map(|round| Case::new(campaign, round));
    cases.flat_map(|case| RULES.iter().flat_map(move |rule| rule(&case)).collect::<Vec<_>>()).collect()
}

/// How many acknowledged rows of the round the survivor lacks, allowed or not.
pub(crate) fn rows_lost(campaign: &Campaign, round: &Round) -> usize {
    Case::new(campaign, round).lost().len()
}
