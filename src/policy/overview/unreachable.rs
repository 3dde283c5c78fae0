//! Which servers are out of the other nodes' reach, by what their agents have published?

use super::facts::{Overview, Published};
use super::pacemaker::Member;
use crate::policy::failover::forecast::Election;
use crate::policy::reachability::Reachability;
use crate::types::{NodeName, Role};

/// Without the reports that no monitor keeps up to date, and those that a new stream has overtaken.
pub fn current(overview: &Overview, mut published: Reachability) -> Reachability {
    published.0.retain(|node, failures| {
        let Some(member) = overview.status.member(node.as_str()) else { return false };
        let has_stream = overview.server(node).is_some() && overview.streams(member);
        failures.retain(|it| !(it.is_cut_off && has_stream));
        member.holds_its_port() && !overview.status.is_unwatched(node.as_str())
    });
    published
}

/// The primary with its standbys, if none of them can connect to it. One alone may be at fault itself.
pub fn primary<'a>(overview: &'a Overview, reachability: &Reachability) -> Option<(&'a NodeName, Vec<&'a NodeName>)> {
    let primary = overview.leader().filter(|it| it.holds_its_port() && it.doing.is_none())?;
    let standbys: Vec<_> = standbys(overview).map(|it| &it.name).collect();
    let all_fail = standbys.iter().all(|standby| reachability.failure(standby, &primary.name).is_some());
    (all_fail && !standbys.is_empty()).then_some((&primary.name, standbys))
}

/// The node whose WAL the election waits for, because it may not be promoted and no candidate can connect to it.
pub fn awaited_source<'a>(
    overview: &'a Overview,
    published: &'a Published,
    reachability: &Reachability,
) -> Option<&'a NodeName> {
    if !overview.primaries().is_empty() {
        return None;
    }
    let election = Election::new(overview, published, &[]).with(reachability);
    let sources = election.unreached_sources();
    let others = election.voters.iter().filter(|node| !sources.contains(node));
    let within_reach = others.filter_map(|node| election.vote(node).at_least()).max();
    sources.into_iter().find(|node| election.vote(node).at_least().is_none_or(|end| Some(end) > within_reach))
}

fn standbys(overview: &Overview) -> impl Iterator<Item = &Member> {
    let is_watched = |it: &&Member| !overview.status.is_unwatched(it.name.as_str());
    overview.status.members.iter().filter(|it| it.role == Some(Role::Standby) && it.holds_its_port()).filter(is_watched)
}
