//! Disturbed: without any fault, the commands have made clients wait or fail beyond what the manual promises.
//!
//! | between two rows through the address | may pass |
//! |---|---|
//! | during a command that may stop the primary | [`MOVE`], and what a slow address takes |
//! | under the agent's `sync`, during a command that begins without a standby to spare | `sync_timeout` + 2 s |
//! | otherwise | nothing |
//!
//! [`ALLOWANCE`] is added to each. Behind PgBouncer no transaction may fail, unless a slow address outlasts its pause.

use super::case::{Case, moment};
use super::stretch::{SECOND, seconds};
use crate::campaign::commands::record::{REFUSED, Typed};
use crate::campaign::record::{Finding, Micros, Outcome, Verdict, Write};
use crate::plan::VIP;

/// A switchover or a restart takes a second or two. With `follow=conninfo` a standby may then take five to reconnect.
const MOVE: Micros = 8 * SECOND;
const SYNC_TIMEOUT_AND_MONITOR: Micros = 12 * SECOND;
/// All nodes share one machine, whose disk stalls at times.
const ALLOWANCE: Micros = 4 * SECOND;

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    if case.round.session.typed.is_empty() || !case.round.strikes.is_empty() {
        return Vec::new();
    }
    let texts = [longest_wait(case), failure_behind_pgbouncer(case)];
    texts.into_iter().flatten().map(|text| case.finding(Verdict::Disturbed, text)).collect()
}

fn longest_wait(case: &Case<'_>) -> Option<String> {
    let rows = case.round.writes.iter().filter(|write| write.target == VIP);
    let mut moments: Vec<_> =
        rows.filter(|it| matches!(it.outcome, Outcome::Acknowledged { .. })).map(Write::settled).collect();
    moments.sort_unstable();
    let waits = moments.windows(2).map(|pair| (pair[1] - pair[0], pair[0], promised(case, pair[0], pair[1])));
    let (wait, from, promised) = waits.filter(|(wait, _, promised)| *wait > promised + ALLOWANCE).max()?;
    Some(format!("no row for {} from {}; promised: {}", seconds(wait), moment(from), seconds(promised)))
}

fn promised(case: &Case<'_>, from: Micros, until: Micros) -> Micros {
    let profile = &case.campaign.profile;
    let of = |typed: &Typed| {
        // Another administrator may have moved the primary before this command had its turn.
        let mut primaries = [&typed.before, &typed.after].into_iter().filter_map(|picture| picture.primary_node());
        let confirming = typed.before.primary().map_or(0, |(_, primary)| primary.confirming.len());
        if primaries.any(|primary| typed.command.may_stop(primary)) {
            MOVE + case.delay_of_address()
        } else if profile.has_sync() && confirming <= profile.awaited_standbys() {
            SYNC_TIMEOUT_AND_MONITOR
        } else {
            0
        }
    };
    let typed =
        case.round.session.typed.iter().filter(|it| it.began < until && from < it.ended && it.code != Some(REFUSED));
    typed.map(of).max().unwrap_or(0)
}

fn failure_behind_pgbouncer(case: &Case<'_>) -> Option<String> {
    if case.delay_of_address() > 0 {
        return None;
    }
    let pooled = case.round.writes.iter().filter(|write| write.target == crate::campaign::clients::PGBOUNCER);
    pooled.into_iter().find_map(|write| match &write.outcome {
        Outcome::Acknowledged { .. } => None,
        Outcome::Refused { at, reason } | Outcome::Unknown { at, reason } => {
            Some(format!("row {} has failed behind PgBouncer at {}: {reason}", write.n, moment(*at)))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::commands::record::Command;
    use crate::campaign::made_up::{MadeUp, picture, quiet};

    /// After the first 200 ms, the next row comes so much later.
    fn waited(command: Command, ms: u64) -> MadeUp {
        let case = quiet().acknowledged(1, 21, 210, 200 + ms, "db1", 1).through_address();
        case.typed(command, 0, 0..200 + ms, picture("db1", &["db2", "db3"]))
    }

    #[test]
    fn only_a_command_that_stops_the_primary_may_make_clients_wait() {
        let count = |command, ms| waited(command, ms).findings_of(Verdict::Disturbed).len();
        assert_eq!([count(Command::Reload, 3_000), count(Command::Reload, 6_000)], [0, 1]);
        assert_eq!([count(Command::Switchover(None), 6_000), count(Command::Switchover(None), 19_000)], [0, 1]);
    }

    #[test]
    fn no_transaction_fails_behind_pgbouncer() {
        let mut case = waited(Command::Switchover(None), 1_000).unknown(2, 1, 300);
        assert!(case.findings_of(Verdict::Disturbed).is_empty());
        crate::campaign::clients::PGBOUNCER.clone_into(&mut case.0.rounds[0].writes.last_mut().unwrap().target);
        assert_eq!(case.findings_of(Verdict::Disturbed).len(), 1);
    }
}
