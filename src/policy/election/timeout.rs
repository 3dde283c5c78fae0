//! How long has the current election been undecided?
//!
//! The election timeout runs across all attempts: a candidate that waits for another node is excluded, becomes a
//! candidate again at its next monitor, and is picked again. A new election begins when nobody was picked for [`GAP`]:
//! the candidates were removed or the cluster was stopped, so the earlier wait is irrelevant.
//!
//! Within an election every node gets the same time, counted from when it was first due to vote. A node that joins late
//! and misses its notification is not left out at once because others were waited for. The time does not restart for a
//! node that leaves and rejoins.
//!
//! Before a promotion, waiting costs nothing: the candidate is excluded. If a promotion is under way regardless:
//!
//! | waits for | what it does |
//! |---|---|
//! | a node that voted without a position | fails at once: the next election asks it again |
//! | one that did not vote, for the first time | fails after [`DELIVERY`]: its notification may have been killed |
//! | the same again, or one that gets no notifications (unmanaged, in maintenance) | waits: failures count towards `migration-threshold` |

use std::collections::BTreeMap;
use std::time::Duration;

use crate::types::{NodeName, Vote};

/// Longer than it takes until an excluded candidate is picked again: a monitor's interval, usually 10 s.
pub const GAP: Duration = Duration::from_secs(300);

/// What was noted, in milliseconds since boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Noted {
    /// When the election began.
    pub since: Option<u64>,
    /// When a candidate was last picked.
    pub seen: Option<u64>,
}

/// When the election began in which a candidate is picked now. A time in the future was noted before a reboot.
pub fn begin(noted: Noted, now: u64) -> u64 {
    let (Some(since), Some(seen)) = (noted.since, noted.seen) else { return now };
    let gap = now.checked_sub(seen).map(Duration::from_millis);
    if since <= seen && gap.is_some_and(|gap| gap <= GAP) { since } else { now }
}

/// Since when each node has been due to vote, in milliseconds since boot.
pub type Voters = BTreeMap<String, u64>;

/// Adds the nodes that are due to vote now; the `noted` ones are kept only if the same election `goes_on`.
pub fn voters(noted: &Voters, among: &[NodeName], goes_on: bool, now: u64) -> Voters {
    let mut voters = if goes_on { noted.clone() } else { Voters::new() };
    for node in among {
        voters.entry(node.to_string()).or_insert(now);
    }
    voters
}

/// Whether the wait is over: the timeout has passed for the election and for every node that has reported no position.
/// A node that is not among the `voters` has just joined.
pub fn is_over(since: u64, voters: &Voters, votes: &[(NodeName, Vote)], now: u64, timeout: Duration) -> bool {
    let has_waited = |since: u64| Duration::from_millis(now.saturating_sub(since)) >= timeout;
    let mut silent = votes.iter().filter(|(_, vote)| matches!(vote, Vote::Silent | Vote::Unknown { .. }));
    has_waited(since) && silent.all(|(node, _)| has_waited(voters.get(node.as_str()).copied().unwrap_or(now)))
}

/// How long a vote may be on its way. The attribute daemon confirms it before passing it on, and waits up to a second
/// when Corosync is busy (`handle_update_request` and `crm_cs_flush` in Pacemaker), so the promotion can overtake it.
pub const DELIVERY: Duration = Duration::from_secs(1);

/// How long a promotion under way waits for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// It fails at once.
    No,
    /// For [`DELIVERY`].
    ForDelivery,
    /// For the election timeout, as far as the action's time allows.
    ForTimeout,
}

/// The wait for these nodes; `picked` is how often in a row the candidate was picked.
pub fn wait_for(others: &[(NodeName, Vote)], picked: u32, unmanaged: &[NodeName]) -> Wait {
    if others.is_empty() || others.iter().any(|(_, vote)| *vote != Vote::Silent) {
        Wait::No
    } else if picked >= 2 || others.iter().all(|(node, _)| unmanaged.contains(node)) {
        Wait::ForTimeout
    } else {
        Wait::ForDelivery
    }
}

/// For this long an excluded candidate becomes a candidate again at once.
const EAGER: Duration = Duration::from_secs(20);

/// After that it pauses for a little less than the usual monitor interval. Each attempt is a Pacemaker transition, and
/// an excluded candidate is monitored at once: a night of waiting for a stopped node would be full of them.
const PAUSE: Duration = Duration::from_secs(8);

/// Whether a candidate that was excluded may stand again now. The pause also counts from when it last `stood`: under
/// load Pacemaker notifies one node at a time, and another may exclude the candidate before it learns that it was picked.
pub fn may_stand_again(noted: Noted, stood: Option<u64>, now: u64) -> bool {
    let ago = |then: Option<u64>| then.and_then(|then| now.checked_sub(then)).map(Duration::from_millis);
    let (Some(age), Some(pause)) = (ago(noted.since), ago(noted.seen)) else { return true };
    age < EAGER || pause.min(ago(stood).unwrap_or(pause)) >= PAUSE
}

/// How often in a row this candidate was picked and not promoted, this time included; `before` was picked so many
/// `times`.
pub fn times_picked(candidate: &NodeName, before: Option<&str>, times: u32) -> u32 {
    if before == Some(candidate.as_str()) { times.saturating_add(1).max(2) } else { 1 }
}

/// Whether another node's promotion has decided the election. Pacemaker also notifies after a failed promotion (seen
/// with 2.1.5); one that passed the election has `reserved` a higher timeline than was `noted`. If that is unknown it
/// counts as decided, so that nobody is left out of the next election too soon.
pub fn is_decided(reserved: Option<Option<u32>>, noted: Option<u32>) -> bool {
    reserved.is_none_or(|number| number > noted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promotion_waits_for_nobody_who_may_still_tell_in_another_election() {
        let [a, b] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        let unknown = Vote::Unknown { why: String::new(), at_least: None };
        let vote = |node: &NodeName, vote: &Vote| (node.clone(), vote.clone());
        let (silent, mixed) = ([vote(&a, &Vote::Silent)], [vote(&a, &Vote::Silent), vote(&b, &unknown)]);
        let in_maintenance = std::slice::from_ref(&a);
        for (others, picked, unmanaged, wait) in [
            (&silent[..], 1, &[][..], Wait::ForDelivery),
            (&silent, 2, &[], Wait::ForTimeout),
            (&silent, 1, in_maintenance, Wait::ForTimeout),
            (&silent, 1, std::slice::from_ref(&b), Wait::ForDelivery),
            (&mixed, 2, in_maintenance, Wait::No),
            (&mixed[1..], 9, &[], Wait::No),
            // The candidate itself.
            (&[], 9, in_maintenance, Wait::No),
        ] {
            assert_eq!(wait_for(others, picked, unmanaged), wait, "{others:?} {picked} {unmanaged:?}");
        }
    }

    #[test]
    fn an_election_is_another_one_after_a_gap_and_after_a_boot() {
        let gap = u64::try_from(GAP.as_millis()).unwrap();
        for (since, seen, now, expected) in [
            (None, None, 500, 500),
            (Some(100), None, 500, 500),
            (Some(100), Some(100), 500, 100),
            (Some(100), Some(100 + gap), 100 + 2 * gap, 100),
            (Some(100), Some(100), 101 + gap, 101 + gap),
            // Noted before a reboot.
            (Some(9_000), Some(9_000), 500, 500),
            (Some(9_000), Some(400), 500, 500),
        ] {
            assert_eq!(begin(Noted { since, seen }, now), expected, "{since:?} {seen:?} {now}");
        }
    }

    #[test]
    fn who_comes_late_is_waited_for_as_long_as_any_other_and_once() {
        let [a, b] = ["a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        let (both, alone) = ([a.clone(), b.clone()], [a.clone()]);
        let first = voters(&Voters::new(), &alone, false, 1_000);
        let came = voters(&first, &both, true, 9_000);
        let went = voters(&came, &alone, true, 10_000);
        let again = voters(&went, &both, true, 11_000);
        assert_eq!(again, Voters::from([("a".to_owned(), 1_000), ("b".to_owned(), 9_000)]));
        assert_eq!(voters(&again, &alone, false, 20_000), Voters::from([("a".to_owned(), 20_000)]));
        let unknown = Vote::Unknown { why: String::new(), at_least: None };
        for (voter, vote, now, expected) in [
            (&b, Vote::Silent, 13_999, false),
            (&b, unknown.clone(), 13_999, false),
            (&b, Vote::Silent, 14_000, true),
            (&b, Vote::Void, 10_000, true),
            (&b, Vote::Void, 5_999, false),
            (&a, unknown, 6_000, true),
        ] {
            let over = is_over(1_000, &again, &[(voter.clone(), vote.clone())], now, Duration::from_secs(5));
            assert_eq!(over, expected, "{voter} {vote:?} {now}");
        }
        let not_noted = [("c".parse().unwrap(), Vote::Silent)];
        assert!(!is_over(1_000, &again, &not_noted, 99_000, Duration::from_secs(5)));
    }

    #[test]
    fn an_excluded_candidate_stands_again_at_once_and_after_a_while_less_often() {
        let may = |since, seen, now| may_stand_again(Noted { since, seen }, None, now);
        assert!(may(None, None, 5) && may(Some(9_000), Some(9_000), 5), "nothing was noted, or before a boot");
        assert!(may(Some(1_000), Some(20_000), 20_400));
        assert!(!may(Some(1_000), Some(30_000), 30_400));
        assert!(may(Some(1_000), Some(30_000), 38_000));
        let may = |stood, now| may_stand_again(Noted { since: Some(1_000), seen: Some(1_000) }, Some(stood), now);
        assert!(may(20_000, 20_400) && !may(30_000, 30_400) && may(30_000, 38_000) && may(99_000, 30_400));
    }

    #[test]
    fn picks_are_counted_for_one_node_in_a_row() {
        for (before, times, now) in [(None, 5, 1), (Some("b"), 5, 1), (Some("a"), 0, 2), (Some("a"), 2, 3)] {
            assert_eq!(times_picked(&"a".parse().unwrap(), before, times), now);
        }
    }

    #[test]
    fn a_new_reserved_timeline_ends_the_election() {
        let rows = [
            (None, Some(2), true),
            (Some(None), None, false),
            (Some(Some(2)), Some(2), false),
            (Some(Some(3)), Some(2), true),
        ];
        for (reserved, noted, decided) in rows {
            assert_eq!(is_decided(reserved, noted), decided, "{reserved:?} after {noted:?}");
        }
    }
}
