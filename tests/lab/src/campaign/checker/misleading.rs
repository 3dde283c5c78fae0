//! Misleading: `status` contradicts what the clients see, or its first command does not lead to a healthy cluster.
//!
//! | `status` | while through the address |
//! |---|---|
//! | exits with 0 | no row is acknowledged from [`BEFORE`] it until [`AFTER`] it, or none by the primary that it names |
//! | says that nobody can write | one node acknowledges a row each second and fails none, since [`OUTDATED`] before it; while it asks, none waits for [`STALL`] |
//!
//! A node that a fault has hit may not know better.

use super::case::{Case, moment};
use super::stretch::SECOND;
use crate::campaign::commands::record::Status;
use crate::campaign::record::{Finding, Micros, Outcome, Verdict, Write};
use crate::plan::VIP;

const BEFORE: Micros = 3 * SECOND;
/// A client needs that long to give up a dead connection.
const AFTER: Micros = 8 * SECOND;
/// The state that the primary's agent shows may be two monitors old.
const OUTDATED: Micros = 6 * SECOND;
/// The restart of the only standby takes less than a second, and `status` may ask just then.
const STALL: Micros = SECOND * 3 / 10;
const ALARMS: [&str; 5] = ["NO PRIMARY", "DOES NOT ANSWER", "RECOVERS", "COMMITS WAIT", "is LOST"];

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let session = &case.round.session;
    let is_hit = |status: &Status| {
        case.round.strikes.iter().any(|it| it.nodes.contains(&status.node) && it.began < status.answered)
    };
    let contradiction = session.statuses.iter().filter(|status| !is_hit(status)).find_map(|status| {
        let Status { node, asked, summary, code, .. } = status;
        let seen = contradicted(case, status)?;
        Some(format!("status on {node} said '{summary}' at {}, and ended with {code}, but {seen}", moment(*asked)))
    });
    let in_vain = session
        .unresolved
        .as_ref()
        .map(|issue| format!("status still has an issue after {} of its commands, {issue}", session.followed.len()));
    contradiction.into_iter().chain(in_vain).map(|text| case.finding(Verdict::Misleading, text)).collect()
}

fn contradicted(case: &Case<'_>, status: &Status) -> Option<&'static str> {
    let acknowledged = |from: Micros, until: Micros| -> Vec<(Micros, &str)> {
        let rows =
            case.round.writes.iter().filter(|write| write.target == VIP).filter_map(|write| match &write.outcome {
                Outcome::Acknowledged { at, node, .. } => Some((*at, node.as_str())),
                Outcome::Refused { .. } | Outcome::Unknown { .. } => None,
            });
        rows.filter(|(at, _)| (from..=until).contains(at)).collect()
    };
    if status.code == 0 {
        let rows = acknowledged(status.asked.saturating_sub(BEFORE), status.answered + AFTER);
        let by_primary = rows.iter().any(|(_, node)| Some(*node) == status.primary.as_deref());
        return (!by_primary).then_some("that primary took no row through the address");
    }
    if !ALARMS.iter().any(|alarm| status.summary.contains(alarm)) {
        return None;
    }
    let from = status.asked.saturating_sub(OUTDATED);
    let has_failed = |write: &Write| !matches!(write.outcome, Outcome::Acknowledged { .. });
    let mut meanwhile = case.round.writes.iter().filter(|write| (from..=status.answered).contains(&write.settled()));
    if meanwhile.any(|write| write.target == VIP && has_failed(write)) {
        return None;
    }
    let mut rows = acknowledged(from, status.answered + SECOND);
    rows.sort_unstable();
    let (first, last) = (rows.first()?, rows.last()?);
    let is_short = |from: Micros, until: Micros| {
        let is_while_asked = from < status.answered && status.asked < until;
        until - from < if is_while_asked { STALL } else { SECOND }
    };
    let is_steady = rows.windows(2).all(|pair| is_short(pair[0].0, pair[1].0) && pair[0].1 == pair[1].1);
    (is_steady && first.0 < from + SECOND && last.0 > status.answered).then_some("clients wrote all the while")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::made_up::{MadeUp, quiet};

    /// Rows come until 8 s.
    fn writing() -> MadeUp {
        (21..100).fold(quiet(), |case, n| {
            case.acknowledged(1, n, 100 * (n as u64 - 19), 100 * (n as u64 - 19) + 5, "db1", 1).through_address()
        })
    }

    #[test]
    fn status_is_held_against_the_clients() {
        let count = |ms, code, summary| writing().status(ms, code, summary).findings_of(Verdict::Misleading).len();
        assert_eq!([count(7_000, 0, "db1 takes writes"), count(20_000, 0, "db1 takes writes")], [0, 1]);
        let silent = "db1 is promoted but DOES NOT ANSWER";
        assert_eq!([count(20_000, 1, silent), count(7_000, 1, silent)], [0, 1]);
    }

    #[test]
    fn its_advice_has_to_lead_somewhere() {
        let mut case = quiet();
        case.0.rounds[0].session.unresolved = Some("on db1: failed-action".to_owned());
        assert_eq!(case.findings_of(Verdict::Misleading).len(), 1);
    }
}
