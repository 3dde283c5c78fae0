//! Costly: the cluster has healed, but the agent has done more than the round's faults explain.
//!
//! | what is counted | a round may have |
//! |---|---|
//! | restarts of a server that Pacemaker did not order | on each node, one for each fault that may leave a standby unable to follow |
//! | failed actions | on each node, [`FAILURES`] for each fault; which ones, `explained` says |
//! | the agent's sessions that remain | none |
//! | lines that the agent repeats | none |

use super::case::Case;
use crate::campaign::fault::Kind;
use crate::campaign::record::{Finding, Strike, Verdict};

/// A failed monitor, demote and stop, and the starts that Pacemaker tries while the fault lasts.
const FAILURES: usize = 6;

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let (costs, strikes) = (&case.round.aftermath.costs, &case.round.strikes);
    let restarts = strikes.iter().filter(|strike| may_need_restart(strike)).count();
    let mut texts = Vec::new();
    for (node, causes) in costs.restarts.iter().filter(|(_, causes)| causes.len() > restarts) {
        let (count, causes) = (causes.len(), causes.join("; "));
        texts.push(format!("{node} was restarted {count} times, and the faults explain {restarts}: {causes}"));
    }
    for (node, count) in costs.failures.iter().filter(|(_, count)| **count > FAILURES * strikes.len().max(1)) {
        texts.push(format!("{count} actions have failed on {node}"));
    }
    texts.extend(costs.sessions.iter().map(|session| format!("a session of the agent's remains on {session}")));
    texts.extend(costs.repeats.iter().cloned());
    texts.into_iter().map(|text| case.finding(Verdict::Costly, text)).collect()
}

/// A lost primary leaves torn records, an unclean start confines a server to its timeline, and a promotion by hand leaves
/// an abandoned timeline.
fn may_need_restart(strike: &Strike) -> bool {
    strike.primary_lost || matches!(strike.kind, Kind::PowerLossOne | Kind::PowerLossTwo | Kind::PromotedByHand)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::made_up::{failover, quiet};

    #[test]
    fn a_fault_explains_one_restart_and_no_session() {
        for (mut made_up, expected) in [(quiet(), 4), (failover(Kind::PowerLossOne), 3)] {
            assert!(made_up.findings_of(Verdict::Costly).is_empty());
            let costs = &mut made_up.0.rounds[0].aftermath.costs;
            costs.restarts.insert("db3".to_owned(), vec!["it has stalled".to_owned()]);
            costs.failures.insert("db1".to_owned(), FAILURES + 1);
            (costs.sessions, costs.repeats) = (vec!["db1: 4711".to_owned()], vec!["4 times".to_owned()]);
            assert_eq!(made_up.findings_of(Verdict::Costly).len(), expected);
        }
    }
}
