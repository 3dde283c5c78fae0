//! What Corosync says about itself on this node.

use super::bounded;
use crate::policy::doctor::facts::{Corosync, Known};
use crate::policy::overview::definition::Pairs;
use crate::sys::{Deadline, Program};

/// Asks the daemon.
///
/// # Errors
/// When it does not run here, or does not answer this user.
pub fn read(deadline: Deadline) -> Known<Corosync> {
    let keys = map(&[], deadline)?;
    // The exit status tells whether there is quorum.
    let status = Program::new("corosync-quorumtool").args(["-s", "-i"]).output(bounded(deadline));
    let votes = status.ok().and_then(|output| device_votes(&output.stdout));
    let device_votes = votes.ok_or_else(|| "corosync-quorumtool shows no votes".to_owned());
    Ok(Corosync { keys, statistics: map(&["-m", "stats"], deadline), device_votes })
}

/// The lines are like `totem.token (u32) = 3000`. Corosync 2 has only the default map, and no option to name it.
fn map(options: &[&str], deadline: Deadline) -> Known<Pairs> {
    let text = Program::new("corosync-cmapctl").args(options).run(bounded(deadline));
    let text = text.map_err(|error| format!("Corosync cannot be asked here: {error}"))?;
    let pair = |line: &str| Some((line.split_once(' ')?.0.to_owned(), line.split_once(" = ")?.1.to_owned()));
    Ok(text.lines().filter_map(pair).collect())
}

/// The device is the member with id 0. It is not listed before its daemon has registered.
fn device_votes(status: &str) -> Option<bool> {
    let mut members = status.split_once("Membership information")?.1.lines().map(str::split_whitespace);
    Some(members.any(|mut words| words.next() == Some("0") && words.next() != Some("0")))
}
