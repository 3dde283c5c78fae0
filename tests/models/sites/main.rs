//! Every order of streams, monitors, faults and `pgbaton site` commands at two small sites, decided by the real rules of
//! `policy::site`. [`Broken`] lists what must never happen, and each [`Flaw`] shows that a rule is needed for that.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "../count.rs"]
mod count;
mod steps;
mod world;

use std::collections::HashSet;

use steps::{Broken, Flaw, Turn};
use world::World;

/// Breadth first. Returns the names of the steps that were taken, or the shortest way to a broken property.
fn explore(start: World, flaw: Option<Flaw>) -> Result<HashSet<&'static str>, (Broken, String)> {
    let (mut seen, mut taken) = (HashSet::from([start]), HashSet::new());
    let (mut found, mut index) = (vec![(start, 0, 0, "")], 0);
    while let Some(&(world, ..)) = found.get(index) {
        for at in 0..2 {
            for (name, next) in (Turn { world: &world, at, flaw, next: Vec::new() }).all() {
                match next {
                    Ok(next) if next == world || !seen.insert(next) => {}
                    Ok(next) => {
                        found.push((next, index, at, name));
                        taken.insert(name);
                    }
                    Err(broken) => {
                        let back =
                            std::iter::successors(Some((world, index, at, name)), |it| (it.1 > 0).then(|| found[it.1]));
                        let way = back
                            .fold(String::new(), |way, (_, _, at, name)| format!("{}: {name}; {way}", ["A", "B"][at]));
                        return Err((broken, way));
                    }
                }
            }
        }
        index += 1;
    }
    println!("{} states with {} faults and {} grants", found.len(), start.faults, start.grants);
    Ok(taken)
}

#[test]
fn the_rules_hold_through_a_fault_and_two_grants() {
    let taken = explore(World::new(1, 2), None).unwrap();
    for step in
        ["activate", "activate --token", "activate --above at the other site", "release --discard", "rewinds a node"]
    {
        assert!(taken.contains(step), "{step} never happens");
    }
}

#[test]
#[ignore = "long"]
fn the_rules_hold_through_one_more_fault_or_grant() {
    explore(World::new(2, 2), None).unwrap();
    explore(World::new(1, 3), None).unwrap();
}

#[test]
#[ignore = "long"]
fn a_node_that_lacks_commits_must_not_answer_for_its_site() {
    assert_eq!(explore(World::new(2, 2), Some(Flaw::AnyNodeAnswers)).unwrap_err().0, Broken::LostCommit);
}

#[test]
fn each_rule_is_needed() {
    for (flaw, broken) in [
        (Flaw::NoGap, Broken::SameId),
        (Flaw::NoAnnouncement, Broken::RewoundToOlder),
        (Flaw::NoAnnouncementForLowerRecord, Broken::IdFell),
        (Flaw::NoFit, Broken::NeverPromoted),
        (Flaw::NoDisqualification, Broken::LessThanAccepted),
        (Flaw::TrustsSilence, Broken::TwoWriters),
        (Flaw::TrustsStaleToken, Broken::LostCommit),
        (Flaw::TrustsUnreceivedToken, Broken::LostCommit),
        (Flaw::NeedsNoToken, Broken::LostCommit),
        (Flaw::ResumesWithLess, Broken::LostCommit),
        (Flaw::AdoptsLower, Broken::PromotionDropped),
        (Flaw::AdoptsAfterOwnPromotion, Broken::PromotionDropped),
    ] {
        let (found, way) = explore(World::new(1, 2), Some(flaw)).expect_err(&format!("{flaw:?} goes unnoticed"));
        assert_eq!(found, broken, "{flaw:?}: {way}");
    }
}
