//! A cluster that the released agent has set up is upgraded node by node, and downgraded again, while a client writes.
//! Halfway through each direction the primary's node loses its power, so the two versions hold an election together.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::Verdict;
use crate::error::{Result, unexpected};
use crate::harness::operator::assert_says;
use crate::harness::{Client, Lab};
use crate::package;

/// A standby's monitor interval and a second: each node's agent runs at least once in this time.
const ALL_MONITORS: Duration = Duration::from_secs(11);
const NOTICE_LIMIT: Duration = Duration::from_secs(20);
const BEST: i64 = 1000;
const WORST: i64 = 990;
/// What the released agent, and then this one, log about a text that they cannot read.
const COMPLAINTS: [&str; 5] =
    ["ignoring the attribute", "ignoring the record", "ignoring '", "is in no known format", "by a newer pgbaton"];

pub(super) fn upgrade_and_downgrade(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    lab.use_synchronous_commit()?;
    let client = lab.writing_client()?;

    change_version(lab, &client, current)?;
    change_version(lab, &client, released)?;

    let report = client.stop()?;
    report.assert_nothing_lost()?;
    report.assert_no_two_writers()?;
    lab.nodes().iter().try_for_each(|node| assert_all_was_read(lab, node))?;
    lab.assert_no_failures()
}

/// The released package, and the one under test.
pub(super) fn packages(lab: &Lab) -> Result<(&Path, &Path)> {
    match (&lab.plan.install, &lab.upgrade) {
        (Some(released), Some(current)) => Ok((released, current)),
        _ => unexpected("two versions are needed: --install and --released"),
    }
}

/// The first node to get the version is promoted while the others still have the previous one. The old primary rejoins
/// before its own turn comes.
fn change_version(lab: &Lab, client: &Client, deb: &Path) -> Verdict {
    let (old, standbys) = (lab.primary()?, lab.standbys()?);
    let [first, second] = &standbys[..] else {
        return unexpected(format!("two standbys expected, there are {standbys:?}"));
    };
    install(lab, client, first, deb)?;
    fail_over(lab, client, &old, first, second)?;
    install(lab, client, second, deb)?;
    install(lab, client, &old, deb)
}

fn install(lab: &Lab, client: &Client, node: &str, deb: &Path) -> Verdict {
    let (primary, server) = (lab.primary()?, lab.server_of(node)?);
    package::install(node, deb)?;
    lab.watch(&format!("nothing moves or fails after the installation on {node}"), ALL_MONITORS, |state| {
        state.promoted == [primary.as_str()] && state.unpromoted.len() == 2 && state.failures.is_empty()
    })?;
    if lab.server_of(node)? != server {
        return unexpected(format!("the installation has restarted the server on {node}"));
    }
    assert_status_names_each_version(lab, node)?;
    client.wait_for_rows(50)
}

fn assert_status_names_each_version(lab: &Lab, here: &str) -> Verdict {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for node in lab.nodes() {
        let version = lab.run(&node, &["pgbaton", "--version"])?;
        nodes.entry(version.trim().trim_start_matches("pgbaton ").to_owned()).or_default().push(node);
    }
    let builds: Vec<_> = nodes.iter().map(|(version, nodes)| format!("{version} on {}", nodes.join(", "))).collect();
    assert_says(&lab.type_in(here, "pgbaton status")?.stdout, &[&format!("pgbaton {}", builds.join("; "))])
}

/// The scores favour the standby that is behind, so only the ballots can lead to the right one.
fn fail_over(lab: &Lab, client: &Client, old: &str, up_to_date: &str, laggard: &str) -> Verdict {
    lab.stop_receiving(laggard)?;
    client.wait_for_rows(50)?;

    // It boots in a second, and would win the election if it were back in time.
    lab.stays_off_after_fencing(old)?;
    lab.power_off(old)?;
    lab.set_score(up_to_date, up_to_date, WORST)?;
    lab.set_score(up_to_date, laggard, BEST)?;
    lab.wait_until("a better score for the laggard", NOTICE_LIMIT, |state| {
        state.scores.get(laggard).is_some_and(|score| *score > WORST)
    })?;

    lab.wait_for_primary_on(up_to_date)?;
    lab.boots_after_fencing(old)?;
    lab.power_on(old)?;
    lab.receive_again(laggard)?;
    client.wait_for_rows(50)?;
    lab.wait_for_full_strength()?;
    lab.assert_primary(up_to_date)
}

pub(super) fn assert_all_was_read(lab: &Lab, node: &str) -> Verdict {
    let log = lab.syslog(node)?;
    let mut ours = log.lines().filter(|line| line.contains("pgbaton"));
    match ours.find(|line| COMPLAINTS.iter().any(|complaint| line.contains(complaint))) {
        Some(line) => unexpected(format!("{node} could not read what another version wrote: {line}")),
        None => Ok(()),
    }
}
