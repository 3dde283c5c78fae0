//! What Corosync says about itself on this node.

use super::bounded;
use crate::policy::doctor::facts::{Corosync, Known};
use crate::policy::overview::definition::Pairs;
use crate::policy::overview::votes::{QuorumDevice, Votes};
use crate::policy::setup::corosync::has_device;
use crate::sys::{Deadline, Program};
use crate::types::NodeName;

pub const CONFIGURATION: &str = "/etc/corosync/corosync.conf";

/// Asks the daemon.
pub fn read(deadline: Deadline) -> Known<Corosync> {
    let keys = map(&[], deadline)?;
    // The exit status tells whether there is quorum.
    let status = Program::new("corosync-quorumtool").args(["-s", "-i"]).output(bounded(deadline));
    let votes = status.ok().and_then(|output| device_votes(&output.stdout));
    let device_votes = votes.ok_or_else(|| "corosync-quorumtool shows no votes".to_owned());
    Ok(Corosync { keys, statistics: map(&["-m", "stats"], deadline), device_votes })
}

/// The device in this node's configuration, whether Corosync runs or not.
pub fn quorum_device() -> Option<QuorumDevice> {
    let file = std::fs::read_to_string(CONFIGURATION).ok().filter(|file| has_device(file))?;
    let host = file.lines().find_map(|line| line.trim().strip_prefix("host:")?.trim().parse().ok());
    Some(QuorumDevice { host })
}

/// `None` if Corosync does not tell, as to anybody but root.
pub fn votes(here: &NodeName, deadline: Deadline) -> Option<Votes> {
    let status = Program::new("corosync-quorumtool").arg("-s").output(bounded(deadline)).ok()?;
    let client_runs = || Program::new("corosync-qdevice-tool").arg("-s").run(bounded(deadline)).is_ok();
    votes_in(&status.stdout, here, client_runs)
}

/// The table of members has a column for the device only if this node's client runs. It has `NR` for a node without one,
/// and otherwise flags like `A,V,NMW`, in which `NV` means no vote (corosync-quorumtool.c). `NA` is for a client that has
/// died, and also for one that has never reached the device; only this node's own client tells which.
fn votes_in(status: &str, here: &NodeName, client_runs: impl Fn() -> bool) -> Option<Votes> {
    let field = |label| status.lines().find_map(|line| line.strip_prefix(label));
    let number = |label| field(label)?.split_whitespace().next()?.parse::<usize>().ok();
    let (present, flags) = (number("Total votes:")?, field("Flags:")?);
    let has_flag = |flag| flags.split_whitespace().any(|it| it == flag);
    let quorum = number("Quorum:")?;
    let (missing, spare) = (quorum.saturating_sub(present), present.saturating_sub(quorum));
    let waits_for_all = has_flag("WaitForAll") && !has_flag("Quorate") && missing == 0;
    let mut votes = Votes { present, missing, spare, waits_for_all, ..Votes::default() };
    if !has_flag("Qdevice") {
        votes.without_client.push(here.clone());
        return Some(votes);
    }
    let members = status.split_once("Membership information")?.1;
    let has_own_vote = members.lines().any(|line| line.ends_with("(local)") && line.contains(" A,V,"));
    let is_device_silent = members.contains(" NA,") && !has_own_vote && client_runs();
    for line in members.lines() {
        let [_, count, device, name, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else { continue };
        if let (Ok(count @ 2..), Ok(name), false) = (count.parse(), name.parse(), device == "Qdevice") {
            votes.of_heavy_nodes.push((name, count));
        }
        if device == "NR" || (device.starts_with("NA,") && !is_device_silent) {
            votes.without_client.extend(name.parse());
        } else if device.split(',').any(|flag| flag == "NV" || flag == "NA") {
            votes.without_vote.extend(name.parse());
        }
    }
    Some(votes)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_devices_vote_is_read_for_each_node() {
        let node = |name: &str| name.parse::<NodeName>().unwrap();
        let read_with = |flags: &str, members: &str, client_runs: bool| {
            let status = format!(
                "Total votes: 1\nQuorum: 2 Activity blocked\nFlags: {flags}\nMembership information\n{members}"
            );
            votes_in(&status, &node("srv1"), || client_runs).unwrap()
        };
        let read = |flags: &str, members: &str| read_with(flags, members, true);
        let [one_dead, both] =
            [" 1 1 A,V,NMW srv1 (local)\n 2 1 NA,NV,NMW srv2", " 1 1 NA,NV,NMW srv1 (local)\n 2 1 NA,NV,NMW srv2"];
        assert_eq!(read("Qdevice", one_dead).without_client, [node("srv2")]);
        assert_eq!(read("Qdevice", both).without_vote.len(), 2);
        assert_eq!(read_with("Qdevice", both, false).without_client.len(), 2);
        let whole = read("Qdevice", " 1 1 A,V,NMW srv1 (local)\n 0 1 Qdevice");
        assert!(whole.has_vote_of_device() && whole.missing == 1 && !whole.waits_for_all);
        let broken = read("Qdevice", " 1 1 A,NV,NMW srv1 (local)\n 2 1 NR srv2\n 0 0 Qdevice (votes 1)");
        assert_eq!((broken.without_vote, broken.without_client), (vec![node("srv1")], vec![node("srv2")]));
        let raised = read("Qdevice", " 1 2 A,V,NMW srv1 (local)\n 2 1 A,V,NMW srv2\n 0 2 Qdevice (votes 2)");
        assert_eq!(raised.of_heavy_nodes, [(node("srv1"), 2)]);
        assert_eq!(read("", " 1 1 srv1 (local)").without_client, [node("srv1")]);
    }
}
