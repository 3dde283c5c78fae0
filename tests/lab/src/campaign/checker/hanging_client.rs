//! A client hangs: psql with libpq's defaults waits for an answer at the virtual address, although the cluster has healed.
//!
//! Its first connection is old enough to be woken. A later one may be too young for that when a node is lost. When all
//! nodes are lost, so is the list of connections.

use super::case::Case;
use crate::campaign::record::{Finding, Hang, Verdict};

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let lost = &case.round.aftermath.power_lost;
    let (is_excused, connection) = match case.round.hang {
        None => return Vec::new(),
        Some(Hang::OnFirstConnection) => (case.campaign.nodes.iter().all(|node| lost.contains(node)), "first"),
        Some(Hang::AfterReconnecting) => (!lost.is_empty(), "new"),
    };
    if is_excused {
        return Vec::new();
    }
    vec![case.finding(Verdict::Hung, format!("a client hangs: psql gets no answer on its {connection} connection"))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::made_up::{names, quiet};

    #[test]
    fn only_the_limits_of_the_manual_excuse_a_hang() {
        for (hang, lost, found) in [
            (None, &[][..], 0),
            (Some(Hang::OnFirstConnection), &["db1", "db2"], 1),
            (Some(Hang::OnFirstConnection), &["db1", "db2", "db3"], 0),
            (Some(Hang::AfterReconnecting), &[], 1),
            (Some(Hang::AfterReconnecting), &["db1"], 0),
        ] {
            let mut case = quiet();
            (case.0.rounds[0].hang, case.0.rounds[0].aftermath.power_lost) = (hang, names(lost));
            assert_eq!(case.findings_of(Verdict::Hung).len(), found, "{hang:?}, {lost:?}");
        }
    }
}
