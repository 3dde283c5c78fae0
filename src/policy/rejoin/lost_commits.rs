//! May a client have been told of the commits that a rewind undoes?
//!
//! The WAL does not say whether a commit waited for a standby. So they count as unacknowledged only if all of this holds:
//!
//! | what holds | or else |
//! |---|---|
//! | the election at this fork obeyed a record of synchronous commits with a copy on a standby | `sync` was off, the primary committed alone, or somebody promoted a node |
//! | nothing was overruled since the promotion before that | `accept-loss` has given up commits |
//! | the instance's `synchronous_standby_names` is not empty | somebody has emptied it |
//! | no server, role or database has a `synchronous_commit` below `on` | those commits did not wait |
//! | none of them is a subscription's | its publisher may never send those rows again |
//! | the WAL shows no commit that stopped waiting, and there are no more commits than connections | a session has lowered `synchronous_commit`, or somebody has started the server |
//!
//! This cannot see a session that has lowered `synchronous_commit` for a few commits right before the end.

use crate::types::{Decision, History, LostCommits, Moment, Position, Promotion};

/// What the WAL beyond a fork shows of the transactions of clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// How many were committed or prepared.
    pub commits: u64,
    /// One of them was no longer running at a later record, was committed after a restart, or is a subscription's.
    pub has_one_that_returned: bool,
}

/// What is known of the commits beyond a fork. Whatever could not be read is `false` or `None`.
#[derive(Clone, Copy, Debug)]
pub struct Waiting {
    /// The fork is one of the [`covered_forks`].
    pub is_fork_covered: bool,
    /// All settings make a commit wait for a standby.
    pub is_configured: bool,
    pub max_connections: Option<u64>,
}

pub fn judge(tally: Tally, waiting: Waiting) -> LostCommits {
    // A connection has at most one commit that waits.
    let may_all_wait =
        !tally.has_one_that_returned && waiting.max_connections.is_some_and(|most| tally.commits <= most);
    if tally.commits == 0 {
        LostCommits::None
    } else if waiting.is_fork_covered && waiting.is_configured && may_all_wait {
        LostCommits::Unacknowledged(tally.commits)
    } else {
        LostCommits::MaybeAcknowledged(tally.commits)
    }
}

/// Where timelines were left without the loss of a synchronous commit. `covered` are the histories of the primaries whose
/// election obeyed the record. `promotions` are the newest first.
pub fn covered_forks(covered: &[History], promotions: &[Promotion], decisions: &[Decision]) -> Vec<Position> {
    let mut forks = Vec::new();
    for history in covered {
        let [.., left, begun] = history.stretches() else { continue };
        let before = promotions.iter().find(|promotion| promotion.timeline < begun.timeline);
        let since = before.map_or(Moment(0), |promotion| promotion.at);
        if decisions.iter().all(|decision| decision.at < since) {
            forks.push(Position { timeline: left.timeline, end: begun.begin });
        }
    }
    forks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, Succession, Timeline};

    #[test]
    fn any_doubt_makes_them_count_as_acknowledged() {
        let tally = Tally { commits: 3, has_one_that_returned: false };
        let waiting = Waiting { is_fork_covered: true, is_configured: true, max_connections: Some(3) };
        assert_eq!(judge(tally, waiting), LostCommits::Unacknowledged(3));
        for (tally, waiting) in [
            (Tally { has_one_that_returned: true, ..tally }, waiting),
            (tally, Waiting { is_fork_covered: false, ..waiting }),
            (tally, Waiting { is_configured: false, ..waiting }),
            (tally, Waiting { max_connections: Some(2), ..waiting }),
            (tally, Waiting { max_connections: None, ..waiting }),
        ] {
            assert_eq!(judge(tally, waiting), LostCommits::MaybeAcknowledged(3), "{tally:?} {waiting:?}");
        }
    }

    #[test]
    fn an_accepted_loss_casts_doubt_on_the_next_promotion_and_on_no_later_one() {
        let promotion = |timeline, at| Promotion {
            timeline: Timeline(timeline),
            node: "srv1".parse().unwrap(),
            at: Moment(at),
            how: Succession::Failover,
            fork: Lsn(0),
            previous: None,
            without: None,
            who: None,
            why: None,
        };
        let covered = ["1@0/0 2@0/100 4@0/200".parse().unwrap()];
        let forks = |promotions: &[Promotion], at| {
            let (who, command) = ("root@srv1".to_owned(), "accept-loss".to_owned());
            covered_forks(&covered, promotions, &[Decision { at: Moment(at), who, command, why: None, what: vec![] }])
        };
        let promotions = [promotion(4, 40), promotion(2, 20)];
        assert_eq!(forks(&promotions, 19), [Position { timeline: Timeline(2), end: Lsn(0x200) }]);
        assert_eq!((forks(&promotions, 39), forks(&[], 19)), (vec![], vec![]));
    }
}
