//! May nodes be added or removed?
//!
//! | refused if | because |
//! |---|---|
//! | no single primary answers, unless this is a standby site | the data of a node that goes may be needed |
//! | the resource or a node is in maintenance | no monitor would update the records |
//! | another node is not online | it would keep the old list of nodes, and count votes differently |
//! | a node that goes is the primary, or this node | |
//! | a node that goes is lost and not fenced | it may still write, and could not be fenced any more |
//! | the others have no quorum without those that go | Corosync expects their votes until it is reloaded |
//! | too few standbys stay for `sync=strict`, or for the administrator's own setting | commits would wait |

use crate::policy::findings::gate::{self, Operation};
use crate::policy::findings::views::Findings;
use crate::policy::overview::commits::{self, Commits, OwnSetting};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::site::facts::follows_other_site;
use crate::types::NodeName;

/// What holds for adding and removing alike.
pub fn permit_change(overview: &Overview, findings: &Findings, nodes: &[NodeName]) -> Result<(), String> {
    if !follows_other_site(overview) && overview.leader().is_none_or(|primary| overview.is_silent(&primary.name)) {
        return Err("no single primary answers; see pgbaton status".to_owned());
    }
    let Err(forbidden) = gate::permit(findings, overview, Operation::Membership(nodes)) else { return Ok(()) };
    let is_away =
        |node: &NodeName| overview.status.member(node.as_str()).is_some_and(|it| it.presence != Presence::Online);
    Err(match forbidden.0.finding.nodes() {
        [node] if is_away(node) => format!("{node} would miss the change, unless you remove it too: {forbidden}"),
        _ => forbidden.to_string(),
    })
}

/// A removal has Corosync read its configuration again, which takes back the votes of `corosync-quorumtool -v`.
pub fn permit_last_node(overview: &Overview, nodes: &[NodeName], has_silent_device: bool) -> Result<(), String> {
    let staying = overview.status.members.iter().filter(|it| !it.is_remote && !nodes.contains(&it.name));
    if has_silent_device && staying.count() == 1 {
        return Err(
            "the quorum device gives no vote, so the last node would lose quorum; repair the device, or first: \
             pcs quorum device remove --skip-offline"
                .to_owned(),
        );
    }
    Ok(())
}

/// Returns the warnings. `spare_votes` is how many votes the partition can lose, if Corosync tells.
pub fn permit_removal(
    overview: &Overview,
    findings: &Findings,
    nodes: &[NodeName],
    spare_votes: Option<usize>,
) -> Result<Vec<String>, String> {
    let (going, staying): (Vec<_>, Vec<_>) = overview.status.members.iter().partition(|it| nodes.contains(&it.name));
    going.iter().find_map(|member| obstacle(overview, member)).map_or(Ok(()), Err)?;
    permit_change(overview, findings, nodes)?;
    let voters = staying.iter().filter(|it| !it.is_remote).count();
    let votes = going.iter().filter(|it| it.presence != Presence::Offline).count();
    if votes > 0 && spare_votes.map_or(voters <= going.len(), |spare| votes > spare) {
        return Err("the other nodes would lose quorum; remove one at a time, and those that are down first".to_owned());
    }
    let primary = overview.leader().map(|primary| &primary.name);
    let commits = primary.map(|primary| commits::without(overview, primary, nodes));
    if let Some(Commits::Wait(why)) = commits {
        return Err(why.to_string());
    }
    let setting = primary.and_then(|primary| OwnSetting::of(overview, primary));
    let is_named = setting.is_some_and(|setting| nodes.iter().any(|node| setting.names(node)));
    let standbys = || staying.iter().filter(|it| overview.streams(it));
    let warnings = [
        (standbys().count() == 0, "no standby that stays is streaming, so nobody can replace the primary"),
        (matches!(commits, Some(Commits::FewerCopies { .. })), "commits will have fewer copies than sync_standbys"),
        (is_named, "your synchronous_standby_names has a node that goes; change it on all nodes"),
        (voters == 2, "two nodes stay, and may not survive the loss of either; add a node, or run pgbaton doctor"),
    ];
    Ok(warnings.iter().filter(|(applies, _)| *applies).map(|(_, text)| (*text).to_owned()).collect())
}

fn obstacle(overview: &Overview, member: &Member) -> Option<String> {
    let node = &member.name;
    Some(if member.presence == Presence::Unclean {
        format!("{node} is lost and not fenced; make sure that it is off, then: stonith_admin --confirm {node}")
    } else if overview.primaries().contains(&member) {
        format!("{node} is the primary; move that role first: pgbaton switchover")
    } else if overview.here.as_ref() == Some(node) {
        format!("{node} is this node; run the command on one that stays")
    } else if member.is_remote {
        format!("{node} is a remote node; remove its resource instead")
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::findings::facts::ClusterFacts;
    use crate::policy::overview::sample::{Change, changed, node, server, stop};

    #[test]
    fn removals() {
        let elsewhere: Change = |it| it.here = Some(node("srv1"));
        let rows: [(&str, Change, usize, &str); 10] = [
            ("srv3", |it| server(it, 0).standby_names = Some("ANY 2 (srv2,SRV3)".into()), 1, "Err(by your sync"),
            ("srv3", |_| (), 1, "Ok([two nodes stay"),
            ("srv1", |_| (), 1, "Err(srv1 is the primary"),
            ("srv3", |it| it.here = Some(node("srv3")), 1, "Err(srv3 is this node"),
            ("srv2 srv3", |_| (), 1, "Err(the other nodes would lose quorum"),
            ("srv3", |it| stop(it, 2).presence = Presence::Offline, 0, "Ok("),
            ("srv3", |it| stop(it, 2).presence = Presence::Unclean, 0, "Err(srv3 is lost"),
            ("srv3", |it| stop(it, 1).presence = Presence::Offline, 0, "Err(srv2 would miss the change"),
            ("srv3", |it| it.status.is_unmanaged = true, 1, "Err(pgsql-clone is unmanaged"),
            ("srv2 srv3", |it| drop(it.definition.values.insert("sync".into(), "strict".into())), 2, "Err(with sync"),
        ];
        for (nodes, change, spare, expected) in rows {
            let nodes: Vec<_> = nodes.split(' ').map(node).collect();
            let facts = ClusterFacts::of(changed(&[elsewhere, change]), String::new());
            let verdict = format!("{:?}", permit_removal(&facts.overview, &Findings::of(&facts), &nodes, Some(spare)));
            assert!(verdict.replace('"', "").starts_with(expected), "{verdict}, not {expected}");
        }
    }
}
