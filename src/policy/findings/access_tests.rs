//! srv1 is the primary, and the commands run on srv3.

use super::*;
use crate::policy::clients::address::{Kind, Limit, Part};
use crate::policy::findings::gate::{Operation, permit};
use crate::policy::findings::views::Findings;
use crate::policy::overview::sample::{Change, changed, node, server};
use crate::policy::reachability::{Reachability, Unreached};
use crate::policy::silence::Complaint;

const CUT_OFF: Change = |it| [1, 2].into_iter().for_each(|index| server(it, index).streams = Some(false));

/// The first node of each pair cannot connect to the second.
fn facts(changes: &[Change], failures: &[(&str, &str)]) -> ClusterFacts {
    let report = |(from, to): &(&str, &str)| {
        (node(from), vec![Unreached { node: node(to), is_cut_off: *to == "srv1", has_other_route: false }])
    };
    let overview = changed(changes);
    let reachability = unreachable::current(&overview, Reachability(failures.iter().map(report).collect()));
    ClusterFacts { reachability, ..ClusterFacts::of(overview, "pgbaton".to_owned()) }
}

fn first_issue(facts: &ClusterFacts) -> &'static str {
    Findings::of(facts).issues(facts).first().map_or("", |issue| issue.row.id)
}

#[test]
fn the_primary_is_blamed_only_while_all_standbys_fail() {
    let both = [("srv2", "srv1"), ("srv3", "srv1")];
    assert_eq!(first_issue(&facts(&[CUT_OFF], &both)), "unreachable");
    assert_eq!(first_issue(&facts(&[CUT_OFF], &both[..1])), "not-streaming");
    assert_eq!(first_issue(&facts(&[], &both)), "");
    assert_eq!(hindrance(&facts(&[CUT_OFF, |it| it.status.is_unmanaged = true], &both)), None);
    assert_eq!(hindrance(&facts(&[CUT_OFF, |it| it.status.others[0].1 = None], &both)), None);
}

#[test]
fn a_standby_out_of_reach_does_not_take_over_on_its_own_word() {
    let (facts, here) = (facts(&[], &[("srv1", "srv3")]), node("srv3"));
    for operation in [Operation::TakeOver(&here), Operation::Leave(&node("srv1"))] {
        assert_eq!(permit(&Findings::of(&facts), &facts.overview, operation).unwrap_err().0.row.id, "unreachable");
    }
}

#[test]
fn a_client_needs_a_connection_that_may_write() {
    for (used, is_read_only, id) in [(96, false, ""), (97, false, "no-connections"), (0, true, "read-only")] {
        let facts = ClusterFacts {
            admission: Ok(Admission { used, allowed: 97, is_read_only, ..Admission::default() }),
            ..facts(&[], &[])
        };
        assert_eq!((first_issue(&facts), hindrance(&facts).is_none()), (id, id.is_empty()));
    }
}

#[test]
fn the_address_that_create_has_made_is_the_databases_although_no_setting_names_it() {
    let mut facts = facts(&[|it| server(it, 0).listens_on = Some("srv1".to_owned())], &[]);
    let (id, limit) = ("pgsql-vip".to_owned(), Limit { timeout: Default::default(), operation: None });
    let host = Some("192.0.2.100".to_owned());
    let part = Part {
        id: id.clone(),
        kind: Kind::Interface,
        host,
        whole: id.clone(),
        start: limit.clone(),
        stop: limit,
        unmanaged_by: None,
    };
    facts.addresses = Vec::from_iter(part.ip());
    facts.closed = facts.addresses.clone();
    (facts.address_parts, facts.all_address_parts) = (vec![part.clone()], vec![part]);
    facts.overview.definition.dependents = vec![id];
    assert_eq!(hindrance(&facts), Some(Hindrance::Unreachable));
    facts.overview.definition.dependents.push("pooler".to_owned());
    assert!(facts.addresses_of_database().is_empty());
}

#[test]
fn a_late_answer_is_an_error_only_if_more_is_known_and_forbids_a_switchover_anyway() {
    let mut facts = facts(&[], &[]);
    facts.streaming = vec![(node("srv2"), Err(Complaint::unanswered(std::time::Duration::from_secs(1)).into()))];
    let grade = |facts: &ClusterFacts| {
        Findings::of(facts).checks(&[]).iter().find(|it| it.check.id == "replication").unwrap().grade
    };
    assert_eq!((grade(&facts), facts.busy_nodes()), (Grade::Unchecked, vec![node("srv2")]));
    assert!(permit(&Findings::of(&facts), &facts.overview, Operation::TakeOver(&node("srv2"))).is_err());
    facts.silent_ports.push(node("srv2"));
    assert_eq!(grade(&facts), Grade::Error);
}
