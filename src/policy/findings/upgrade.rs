//! A major upgrade that is under way, was killed, or has lost the only node with the new version.

use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, only_if};
use crate::policy::overview::pacemaker::Presence;
use crate::policy::upgrade::progress::{Stage, UPGRADE, Unfinished};
use crate::policy::upgrade::rollback::{WayBack, is_empty, may_have_database};
use crate::types::{Moment, NodeName};

/// A restore's own `target-role` would make it look as if the upgrade had stopped the instances.
pub(super) fn before_restore(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(!facts.meta(UPGRADE).is_empty())?;
    unfinished(facts, findings)?;
    findings.0.iter_mut().for_each(|finding| _ = finding.about_all_nodes());
    Ok(())
}

/// Once the instances run again, only statistics and a clean-up are left, which forbid nothing but a restore.
pub(super) fn unfinished(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let upgrade = Unfinished::parse(facts.meta(UPGRADE));
    let stage = upgrade.as_ref().map(|upgrade| upgrade.stage);
    if let Some((way_back, lost)) = lost_copy(facts, stage) {
        offer_rollback(facts, findings, way_back, lost, stage);
        return Ok(());
    }
    let Some(Unfinished { node, to, stage }) = upgrade else { return Ok(()) };
    let [go_on, cancel, roll_back] =
        [&format!("--to {to}"), "--cancel", "--rollback"].map(|option| facts.own(&format!("upgrade {option}")));
    let (upgrade, is_present) = (format!("an upgrade to PostgreSQL {to} on {node}"), is_present(facts, &node));
    let (finding, cure) = match stage {
        Stage::RollingBack => {
            let cause = format!("the upgrade to PostgreSQL {to} is being rolled back, or that command was killed");
            (findings.error(cause).about_all_nodes(), roll_back)
        }
        Stage::Begun if !is_held(facts) => (
            findings.error(format!("the resource was enabled during {upgrade}, which can only be cancelled now")),
            cancel,
        ),
        Stage::Begun if is_present => {
            let cause =
                format!("{upgrade} has stopped the instances; if its command was killed, repeat it or run {cancel}");
            (findings.error(cause).about_all_nodes(), go_on)
        }
        Stage::Begun => {
            let cause =
                format!("{upgrade} is unfinished, and that node is away; start it, or go on with the old version");
            (findings.error(cause).about_all_nodes(), cancel)
        }
        Stage::Committed if is_held(facts) => {
            let cause = format!("{upgrade} is committed, and has yet to start the instances; {roll_back} goes back");
            (findings.error(cause).about_all_nodes(), go_on)
        }
        Stage::Committed if facts.overview.status.promoted().is_none() => {
            (findings.warn(format!("{upgrade} has no primary yet; {roll_back} goes back")), go_on)
        }
        Stage::Committed => (findings.warn(format!("{upgrade} is being finished, or its command was killed")), go_on),
    };
    if is_present {
        finding.on(&node).cure(cure);
    } else if stage == Stage::Committed && facts.overview.status.promoted().is_none() {
        finding.see(facts.own("explain"));
    } else {
        finding.cure(cure);
    }
    Ok(())
}

fn is_held(facts: &ClusterFacts) -> bool {
    facts.meta("target-role").eq_ignore_ascii_case("stopped")
}

fn is_present(facts: &ClusterFacts, node: &NodeName) -> bool {
    facts.overview.status.member(node.as_str()).is_some_and(|it| it.presence != Presence::Offline)
}

/// The last primary of the new version, if that is away or empty, and no node that is present has its database. The command may
/// have ended by then, since it does not wait for clones.
fn lost_copy(facts: &ClusterFacts, stage: Option<Stage>) -> Option<(&WayBack, &NodeName)> {
    let way_back = facts.way_back.as_ref().filter(|it| !it.is_rolled_back)?;
    let last_primary = &facts.overview.records.record.as_ref()?.primary;
    let running: Vec<_> = facts.overview.status.members.iter().filter(|it| it.role.is_some()).collect();
    let is_meant = stage == Some(Stage::Committed) || (stage.is_none() && !running.is_empty());
    let is_away = !last_primary.is_other_site() && !may_have_database(&facts.overview.status, last_primary);
    (is_meant && is_away && running.into_iter().all(is_empty)).then_some((way_back, last_primary))
}

fn offer_rollback(
    facts: &ClusterFacts,
    findings: &mut FindingList,
    way_back: &WayBack,
    lost: &NodeName,
    stage: Option<Stage>,
) {
    let (WayBack { from, to, at, .. }, roll_back) = (way_back, facts.own("upgrade --rollback"));
    let cause = format!("after an upgrade to PostgreSQL {to}, only {lost} has had the database; bring that back");
    if stage == Some(Stage::Committed) && facts.is_held_for_upgrade {
        let cause = format!("{cause}, or go back to PostgreSQL {from}, which loses nothing");
        return findings.error(cause).about_all_nodes().cure(roll_back);
    }
    let since = Moment(*at).plain();
    let finding = findings.error(format!(
        "{cause}; if it is lost for good, go back to the saved old data, which lacks what was written since {since} UTC"
    ));
    let mut online = facts.overview.status.members.iter().filter(|it| it.presence == Presence::Online);
    if let Some(whole) = online.find(|member| way_back.whole_on.contains(&member.name.to_string())) {
        finding.on(&whole.name);
    }
    // It asks before it gives anything up. The finding forbids nothing, since a backup may be the better way.
    finding.see(roll_back);
}
