//! Hung: under the agent's `sync`, a commit that waited longer than promised.
//!
//! | the round | promised |
//! |---|---|
//! | one fault, of a standby that can be spared (`any`, and more standbys than a commit waits for) | no wait |
//! | `sync=on`, one planned stop of a standby | no wait |
//! | `sync=on`, one standby's node loses its power | 2 s from its fencing |
//! | anything else | `sync_timeout` + 2 s |
//!
//! After a promotion no standby can connect before the address runs, so a slow one's time is added.
//!
//! Nothing is promised, and the time begins anew afterwards,
//! - without quorum, in maintenance mode, or while a node is lost and not fenced;
//! - while a fault is at work on the primary's node, its agent and Pacemaker's daemons included;
//! - on a node that Pacemaker does not show as the primary;
//! - under `sync=strict` while too few standbys stream.
//!
//! A client gives a commit up after a minute, so this cannot see a hang that begins just before that.

use std::ops::Range;

use super::case::{Case, moment};
use super::stretch::{SECOND, at_work, can_act, hits, seconds, unexcused};
use crate::campaign::fault::Kind;
use crate::campaign::record::{Finding, Micros, Strike, Verdict, View, Write};
use crate::profile::SyncMode;

/// The agent's default, which the lab leaves as it is.
const SYNC_TIMEOUT: Micros = 10 * SECOND;
const MONITOR_INTERVAL: Micros = 2 * SECOND;
/// On top of each promise: all nodes share one machine, whose disk stalls at times.
const ALLOWANCE: Micros = 4 * SECOND;
/// Corosync takes some seconds to miss their victims, and shows them online until then.
const TAKE_A_NODE: [Kind; 6] =
    [Kind::PowerLossOne, Kind::PowerLossTwo, Kind::PowerLossAll, Kind::Cut, Kind::CutOneDirection, Kind::Freeze];

/// The worst one of a round: all clients wait for the same reason.
pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    if !case.campaign.profile.has_sync() {
        return Vec::new();
    }
    let moving = if case.round.promotions.is_empty() { 0 } else { case.delay_of_address() };
    let promised = promised(case) + moving;
    let is_long = |time: Micros| time > promised + ALLOWANCE;
    let slow = case.round.writes.iter().filter(|write| is_long(write.settled().saturating_sub(write.sent)));
    let waits = slow.flat_map(|write| waits(case, write).into_iter().map(move |wait| (write, wait)));
    let worst = waits.max_by_key(|(_, wait)| wait.end - wait.start).filter(|(_, wait)| is_long(wait.end - wait.start));
    worst.map(|(write, wait)| case.finding(Verdict::Hung, told(write, &wait, promised))).into_iter().collect()
}

fn told(write: &Write, wait: &Range<Micros>, promised: Micros) -> String {
    let (whole, part) = (seconds(write.settled() - write.sent), seconds(wait.end - wait.start));
    let (n, client, from, promised) = (write.n, write.client, moment(wait.start), seconds(promised));
    format!(
        "row {n} of client {client} waited {whole}, {part} of them without an excuse (from {from}); promised: {promised}"
    )
}

fn promised(case: &Case<'_>) -> Micros {
    let profile = &case.campaign.profile;
    let degrades = profile.sync == SyncMode::On;
    match only_fault_of_a_standby(case).map(|strike| strike.kind) {
        Some(_) if profile.has_standby_to_spare() => 0,
        Some(Kind::InstanceStoppedByAdmin | Kind::StandbyMode) if degrades => 0,
        Some(Kind::PowerLossOne) if degrades => MONITOR_INTERVAL,
        Some(_) | None => SYNC_TIMEOUT + MONITOR_INTERVAL,
    }
}

/// The round's one fault, if it hit one standby, no other node failed, and no command was typed.
fn only_fault_of_a_standby<'a>(case: &Case<'a>) -> Option<&'a Strike> {
    let ([strike], []) = (&case.round.strikes[..], &case.round.session.typed[..]) else { return None };
    let [victim] = &strike.nodes[..] else { return None };
    let aftermath = &case.round.aftermath;
    let needed_a_person = |node: &String| aftermath.manual_steps.iter().any(|step| step.contains(node));
    let has_failed = |node: &String| aftermath.power_lost.contains(node) || needed_a_person(node);
    // Without slots, the load alone can make all standbys lose WAL that they need.
    let has_spread =
        !case.round.promotions.is_empty() || case.campaign.nodes.iter().any(|node| node != victim && has_failed(node));
    (!strike.hit_primary && !has_spread).then_some(strike)
}

/// The parts of its wait that have no excuse. The first and the last look stand for the wait's two ends.
fn waits(case: &Case<'_>, write: &Write) -> Vec<Range<Micros>> {
    let views = case.round.views.iter().filter(|view| (write.sent..=write.settled()).contains(&view.at));
    let looks: Vec<_> = views.map(|view| (view.at, is_excused(case, write, view))).collect();
    let begin = looks.first().map(|(_, is_excused)| (write.sent, *is_excused));
    let end = looks.last().map(|(_, is_excused)| (write.settled(), *is_excused));
    unexcused(begin.into_iter().chain(looks).chain(end))
}

fn is_excused(case: &Case<'_>, write: &Write, view: &View) -> bool {
    let [primary] = &view.promoted[..] else { return true };
    let is_elsewhere = case.campaign.nodes.contains(&write.target) && write.target != *primary;
    let is_unnoticed =
        |strike: &Strike| TAKE_A_NODE.contains(&strike.kind) && view.at <= strike.ended && hits(strike, &view.online);
    is_elsewhere
        || !can_act(view)
        || at_work(case, view.at).any(|strike| hits(strike, &view.promoted) || is_unnoticed(strike))
        || is_strictly_short(case, view)
}

fn is_strictly_short(case: &Case<'_>, view: &View) -> bool {
    let profile = &case.campaign.profile;
    let counting = view.streaming.iter().filter(|node| Some(*node) != profile.excluded(&case.campaign.nodes));
    profile.sync == SyncMode::Strict && counting.count() < profile.awaited_standbys()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::made_up::{MadeUp, names, quiet};

    fn count(case: &MadeUp) -> usize {
        case.findings_of(Verdict::Hung).len()
    }

    /// A commit on db1 waits from the first second on; the cluster is looked at all the while, and nothing is wrong with it.
    fn waited(profile: &str, seconds: u64) -> MadeUp {
        let case = quiet().with_profile(profile).acknowledged(2, 1, 1_000, 1_000 + 1_000 * seconds, "db1", 1);
        case.views(2..seconds + 1)
    }

    /// The same in a round with two faults, of which the second lasts that long.
    fn beside(kind: Kind, node: &str, lasts: u64, seconds: u64) -> MadeUp {
        waited("sync=on", seconds).struck_node(kind, node).lasting(lasts)
    }

    #[test]
    fn the_promise_depends_on_the_fault() {
        for (profile, kind, longest) in [
            ("sync=on", Kind::KillAll, 4),
            ("sync=on,sync_method=first", Kind::KillAll, 16),
            ("sync=on,sync_standbys=2", Kind::KillAll, 16),
            ("sync=on,delay=last", Kind::KillAll, 16),
            ("sync=on,sync_standbys=2", Kind::StandbyMode, 4),
            ("sync=on,sync_standbys=2", Kind::PowerLossOne, 6),
        ] {
            let found = |seconds| count(&waited(profile, seconds).only_struck(kind, "db2"));
            assert_eq!([found(longest), found(longest + 1)], [0, 1], "{profile}, {kind:?}");
        }
        assert_eq!([16, 17].map(|seconds| count(&beside(Kind::KillAll, "db2", 0, seconds))), [0, 1], "two faults");
        assert_eq!(count(&waited("commits=any", 40)), 0, "nothing is promised of the user's own setting");
    }

    #[test]
    fn a_standby_that_had_to_be_rebuilt_could_not_be_relied_on() {
        for (rebuilt, found) in [("db2", 1), ("db3", 0)] {
            let mut case = waited("sync=on", 11).only_struck(Kind::StandbyMode, "db2");
            case.0.rounds[0].aftermath.manual_steps.push(format!("{rebuilt}: rebuilt by pg_basebackup"));
            assert_eq!(count(&case), found, "{rebuilt}");
        }
    }

    #[test]
    fn a_hang_is_told_with_its_times() {
        let text =
            "row 1 of client 2 waited 20.0 s, 20.0 s of them without an excuse (from 11.000000 s); promised: 12.0 s";
        assert_eq!(beside(Kind::KillAll, "db2", 0, 20).findings_of(Verdict::Hung)[0].text, text);
    }

    #[test]
    fn the_time_begins_anew_after_an_excuse() {
        let excuses: [fn(&mut View); 5] = [
            |view| view.quorum = false,
            |view| view.maintenance = true,
            |view| view.unclean = names(&["db2"]),
            |view| view.promoted.clear(),
            |view| view.promoted = names(&["db3"]),
        ];
        for (place, excuse) in excuses.into_iter().enumerate() {
            let found = |seconds| count(&beside(Kind::KillAll, "db2", 0, seconds).viewed(5..15, excuse));
            assert_eq!([found(30), found(31)], [0, 1], "excuse {place}");
        }
    }

    #[test]
    fn a_fault_excuses_on_the_primarys_node_or_until_its_node_is_fenced() {
        assert_eq!([25, 30].map(|seconds| count(&beside(Kind::KillController, "db1", 0, seconds))), [0, 1]);
        assert_eq!(count(&beside(Kind::AgentShutOut, "db1", 14, 30)), 0);
        assert_eq!(count(&beside(Kind::CutReplication, "db2", 20, 20)), 1);
        assert_eq!(count(&beside(Kind::Cut, "db2", 20, 25)), 0);
        assert_eq!(
            count(&beside(Kind::Cut, "db2", 20, 25).viewed(8..26, |view| view.online = names(&["db1", "db3"]))),
            1
        );
    }

    #[test]
    fn strict_commits_wait_only_while_too_few_standbys_stream() {
        let found = |profile, streaming: &[&str]| {
            count(&waited(profile, 40).viewed(0..41, |view| view.streaming = names(streaming)))
        };
        assert_eq!([found("sync=strict", &[]), found("sync=strict", &["db3"]), found("sync=on", &[])], [0, 1, 1]);
        assert_eq!(found("sync=strict,sync_standbys=2", &["db3"]), 0);
        assert_eq!(found("sync=strict,delay=last", &["db3"]), 0, "an excluded one");
    }

    #[test]
    fn a_wait_that_nobody_looked_at_proves_nothing() {
        let mut case = beside(Kind::KillAll, "db2", 0, 25);
        case.0.rounds[0].views.drain(8..14);
        assert_eq!(count(&case), 0);
    }
}
