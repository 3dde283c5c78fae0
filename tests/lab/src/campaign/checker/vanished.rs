//! Vanished: under the agent's `sync`, a row that a client has read on the primary, and that the survivor lacks.
//!
//! These are the exceptions of docs/sync.md. All but the first are about a row that was never acknowledged.
//!
//! | the row | why it was visible too early |
//! |---|---|
//! | was read on a standby, or on a node that a person promoted | that shows whatever it has |
//! | had its session ended by the server | the end of a wait makes a commit visible |
//! | was sent before a fault of the node that showed it | so does a crash recovery |
//! | was sent before that node's promotion | with `follow=conninfo`; else only if a second fault may have kept the voters from fetching it |

use super::case::{Case, moment};
use crate::campaign::record::{Finding, Outcome, Read, Verdict, Write};
use crate::profile::Follow;

/// `admin_shutdown`
const TERMINATED: &str = "57P01";

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    if !case.campaign.profile.has_sync() || case.round.aftermath.survivor.is_none() {
        return Vec::new();
    }
    let is_gone = |read: &&Read| read.highest > 0 && !case.survives(read.client, read.highest);
    let on_primary = case.round.reads.iter().filter(|read| !read.standby && !case.is_by_hand(&read.node));
    let first = on_primary.filter(is_gone).find(|read| !is_excepted(case, read));
    let told = |Read { highest, client, node, answered, .. }: &Read| {
        format!(
            "row {highest} of client {client} was read on {node} at {}, and {} lacks it",
            moment(*answered),
            case.survivor()
        )
    };
    first.map(|read| case.finding(Verdict::Vanished, told(read))).into_iter().collect()
}

fn is_excepted(case: &Case<'_>, read: &Read) -> bool {
    let write = case.round.writes.iter().find(|write| (write.client, write.n) == (read.client, read.highest));
    let Some(Write { sent, outcome: Outcome::Unknown { reason, .. }, .. }) = write else { return false };
    let strikes = &case.round.strikes;
    let has_crashed =
        strikes.iter().any(|it| it.nodes.contains(&read.node) && it.ended >= *sent && it.began <= read.answered);
    let was_promoted =
        case.round.promotions.iter().any(|it| it.node == read.node && it.timeline == read.timeline && it.seen >= *sent);
    let fetches_first = case.campaign.profile.follow == Follow::Promoted && strikes.len() < 2;
    reason.starts_with(TERMINATED) || has_crashed || (was_promoted && !fetches_first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::fault::Kind;
    use crate::campaign::made_up::{MadeUp, failover, quiet};

    fn count(case: MadeUp, profile: &str) -> usize {
        case.with_profile(profile).findings_of(Verdict::Vanished).len()
    }

    #[test]
    fn a_row_that_was_read_on_the_primary_has_to_stay() {
        let gone = |node| quiet().forget_outcome(20).read(node, 210, 215, 20, 20).without_row(20);
        assert_eq!(count(quiet().read("db1", 210, 215, 20, 20), "sync=on"), 0);
        assert_eq!(count(gone("db1"), "sync=on"), 1);
        assert_eq!(count(gone("db1"), "sync=off"), 0);
        assert_eq!(count(gone("db2"), "sync=on"), 0);
    }

    #[test]
    fn a_promotion_shows_an_unconfirmed_row_unless_the_voters_fetch_it_first() {
        let gone = || failover(Kind::PowerLossOne).forget_outcome(10).read("db2", 2_001, 2_005, 10, 10).without_row(10);
        assert_eq!(count(gone(), "sync=on,follow=conninfo"), 0);
        assert_eq!(count(gone(), "sync=on,follow=promoted"), 1);
    }
}
