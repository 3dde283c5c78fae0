//! Reads from the sentences of a node with 0.4.0 or earlier what later releases publish as a word beside them.
//!
//! Those nodes read the same phrases in our sentences. While a cluster may have one, rewording a phrase that stands here
//! costs it a piece of advice, and rewording the reason for an activation makes it refuse the ticket.

use crate::policy::reason_kind::ReasonKind;
use crate::policy::site::readiness::{Occasion, TicketRequest};
use crate::types::Intent;

/// The kind of the exit reason of a failed start or promotion.
pub(crate) fn kind_of_exit_reason(reason: &str) -> ReasonKind {
    if reason.contains("bytes free") { ReasonKind::VolumeFull } else { kind_apart_from_space(reason) }
}

pub(super) fn kind_apart_from_space(reason: &str) -> ReasonKind {
    let says = |phrase: &str| reason.contains(phrase);
    if says("has the old paths again") {
        let version = reason.rsplit_once("--to ").and_then(|(_, version)| version.trim().parse().ok());
        version.map_or(ReasonKind::Other, ReasonKind::OldPaths)
    } else if says("an upgrade is unfinished here") {
        ReasonKind::UnfinishedUpgrade
    } else if says("a restore is unfinished here") {
        ReasonKind::UnfinishedRestore
    } else if says("another cluster") || !(says("this instance cannot follow") || says("it is half ") || says("reinit"))
    {
        ReasonKind::Other
    } else if says("it has diverged") {
        ReasonKind::Diverged
    } else {
        ReasonKind::Incomplete
    }
}

/// The kind of the reason for a clone that keeps failing. That also quotes paths and other programs, so the harmless
/// case counts only as part of the advice.
pub(crate) fn kind_of_failing_clone(reason: &str) -> ReasonKind {
    let mut after_advice = reason.split("--discard").skip(1).map(|rest| rest.trim_start_matches(['\'', ',', ' ']));
    if reason.contains("it has diverged") {
        ReasonKind::Diverged
    } else if after_advice.any(|rest| rest.starts_with("since it has no commit of its own")) {
        ReasonKind::TooFarBehind
    } else {
        ReasonKind::Other
    }
}

/// `None` for the intent of a switchover or an upgrade.
pub(crate) fn ticket_request(Intent { leaving, until, who, why }: Intent) -> Option<TicketRequest> {
    let why = why?;
    let reason = why.split_once(':').map_or(&*why, |(reason, _)| reason);
    let is_request = Occasion::ALL.iter().any(|occasion| occasion.reason() == reason);
    is_request.then_some(TicketRequest { leaving, until, who })
}

#[cfg(test)]
mod tests {
    use super::ReasonKind::*;
    use super::*;
    use crate::policy::rejoin::reported_wal::ReportedWal;
    use crate::policy::site::readiness::reason_of_switchover;
    use crate::types::{Moment, Timeline};

    #[test]
    fn the_exit_reasons_of_earlier_releases_have_their_kinds() {
        for (reason, kind) in [
            ("the volume of /d/pg_wal has 7 bytes free, and a promotion needs 8; free some space", VolumeFull),
            ("the resource has the old paths again; run pgbaton upgrade --to 17", OldPaths(17)),
            ("an upgrade is unfinished here; run pgbaton upgrade --cancel on this node", UnfinishedUpgrade),
            ("a restore is unfinished here; run pgbaton restore --cancel", UnfinishedRestore),
            ("this instance cannot follow srv1: it has diverged: the primary's timeline", Diverged),
            ("this instance cannot follow srv1: its data directory is empty; clone it", Incomplete),
            ("this instance cannot follow srv1: it belongs to another cluster: its system", Other),
            ("it is half cloned, and rejoin=none; clone it with 'pgbaton reinit NODE'", Incomplete),
            ("it is half rewound, and the primary belongs to another cluster; correct pgdata", Other),
            ("although it streams from that node; clone it again with 'pgbaton reinit NODE'", Incomplete),
            ("the half rewound directory is missing: mount its volume", Other),
            ("", Other),
        ] {
            assert_eq!(kind_of_exit_reason(reason), kind, "{reason}");
        }
    }

    #[test]
    fn the_advice_to_discard_is_that_of_earlier_releases() {
        let advice = "give up the old data with 'pgbaton reinit srv2 --discard'";
        for (kind, ending) in [
            (Other, ""),
            (TooFarBehind, ", since it has no commit of its own"),
            (Diverged, ", although it has diverged"),
        ] {
            assert_eq!(ReportedWal::of(kind).advice_to_discard("srv2"), format!("{advice}{ending}"));
            assert_eq!(kind_of_failing_clone(&format!("no space; or {advice}{ending}")), kind);
        }
    }

    #[test]
    fn quoted_words_promise_nothing() {
        let reason = "clone_command failed: since it has no commit of its own; or run 'pgbaton reinit srv2 --discard'";
        assert_eq!(kind_of_failing_clone(reason), Other);
    }

    fn is_request(why: &str) -> bool {
        let intent = Intent { leaving: Timeline(8), until: Moment(1000), who: "a".into(), why: Some(why.into()) };
        ticket_request(intent).is_some()
    }

    #[test]
    fn the_intent_of_a_switchover_is_no_activation() {
        assert_eq!(["planned swap", "other site lost: fire"].map(is_request), [true; 2]);
        assert_eq!(["restart", "planned swap of disks"].map(is_request), [false; 2]);
        assert_eq!(reason_of_switchover("kernel update"), "kernel update");
        for given in ["planned swap", "planned swap: disks", "site resumed"] {
            assert!(!is_request(&reason_of_switchover(given)), "{given}");
        }
    }
}
