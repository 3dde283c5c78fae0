//! No order of events leads to a violation, and from every state a primary is reached, or a person has to decide.

use std::time::Duration;

use pgbaton::internals::types::Rejoin;
use pgbaton_explore::engine::{Limit, Report, explore};
use pgbaton_explore::fair::{Absent, all_end_well};
use pgbaton_explore::model::{Cluster, Kinds, Settings};
use pgbaton_explore::state::{Level, Packed};

const LIMIT: Limit = Limit { states: 20_000_000, time: Duration::from_secs(300) };

fn safe(name: &str, cluster: &Cluster) -> Report<Packed> {
    let report = explore(cluster, LIMIT);
    println!("{name}: {report}");
    assert!(report.violation.is_none(), "{name}: a violation; the way to it is above");
    assert!(report.complete, "{name}: not all states were seen");
    report
}

/// Otherwise the search would prove nothing about these branches of the round.
fn has_taken(cluster: &Cluster, steps: &[&str]) {
    for step in steps {
        assert!(cluster.advisor.has_taken(step), "no round takes the step {step}");
    }
}

fn all_is_well(name: &str, settings: Settings) -> Cluster {
    let cluster = Cluster::new(settings);
    let report = safe(name, &cluster);
    for absent in [Absent::StayAway, Absent::ComeBack] {
        match all_end_well(&cluster, &report, absent) {
            Ok(ends) => println!("{name}, absent nodes {absent:?}: {ends}"),
            Err(violation) => {
                panic!("{name}, absent nodes {absent:?}: {}\n{}", violation.what, violation.trace.join("\n"))
            }
        }
    }
    cluster
}

#[test]
fn three_nodes_with_two_faults() {
    all_is_well("three nodes", Settings::THREE);
}

#[test]
fn three_nodes_that_commit_synchronously() {
    all_is_well("synchronous", Settings { synchronous: true, ..Settings::THREE });
}

#[test]
fn three_nodes_with_a_fault_and_a_lost_or_killed_action() {
    all_is_well("lapses", Settings { faults: 1, lapses: 2, rows: 1, ..Settings::THREE });
}

#[test]
fn two_nodes_with_the_vote_of_a_device() {
    // With two faults both may be promoted alone, one after the other, before their first monitors: their timelines get
    // the same number then.
    all_is_well("two nodes", Settings { nodes: 2, quorum: 1, faults: 1, lapses: 1, ..Settings::THREE });
}

#[test]
fn three_nodes_of_which_persons_stop_some() {
    let kinds = Kinds { stops: true, constraints: false, delays: false };
    all_is_well("stops", Settings { faults: 1, slips: 1, rows: 1, kinds, ..Settings::THREE });
}

#[test]
fn three_nodes_with_bans_and_moves() {
    let kinds = Kinds { stops: false, constraints: true, delays: false };
    // Not yet that a primary is reached: a move to a node that has diverged is tried again and again, until Pacemaker gives
    // that node up, which the model does not know.
    let cluster = Cluster::new(Settings { faults: 1, slips: 1, rows: 1, kinds, ..Settings::THREE });
    safe("constraints", &cluster);
    has_taken(&cluster, &["ReadBallots", "CountWithoutRecords", "ReadRecords"]);
    has_taken(&cluster, &["ReadScoresNow", "CountWithoutYielding", "AskIfSourceIsUnreachable"]);
}

#[test]
fn three_nodes_of_which_some_should_not_be_promoted() {
    let kinds = Kinds { stops: false, constraints: false, delays: true };
    all_is_well("delays", Settings { faults: 1, slips: 1, kinds, ..Settings::THREE });
}

#[test]
fn three_nodes_that_are_cloned() {
    all_is_well("clones", Settings { rejoin: Rejoin::Clone, rows: 1, ..Settings::THREE });
}

/// Without a priority the second node ranks first among equals.
#[test]
fn three_nodes_of_which_the_last_has_a_higher_failover_priority() {
    let cluster = all_is_well("priority", Settings { preferred: Some(2), ..Settings::THREE });
    let start = cluster.at_full_strength();
    let ranks_it_first = |cluster: &Cluster| {
        let steps = cluster.all_steps(&start).into_iter();
        steps.filter_map(|(_, next)| next.ok()).any(|next| next.node(2).score == Level::Rank0)
    };
    assert!(ranks_it_first(&cluster) && !ranks_it_first(&Cluster::new(Settings::THREE)));
}

#[test]
fn four_nodes_with_a_fault() {
    all_is_well("four nodes", Settings { nodes: 4, quorum: 3, faults: 1, rows: 1, ..Settings::THREE });
}

#[test]
fn three_nodes_under_a_pacemaker_that_runs_one_action_at_a_time() {
    let cluster =
        all_is_well("throttled", Settings { throttled: true, faults: 1, lapses: 1, rows: 1, ..Settings::THREE });
    has_taken(&cluster, &["AskIfAnyIsNotified"]);
}

#[test]
fn three_nodes_whose_stopped_primary_has_unlogged_tables() {
    let kinds = Kinds { stops: true, constraints: false, delays: false };
    let settings = Settings { unlogged: true, faults: 1, slips: 1, rows: 1, kinds, ..Settings::THREE };
    has_taken(&all_is_well("unlogged", settings), &["Resume"]);
}
