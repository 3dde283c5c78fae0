//! Could a standby take over from the primary, and how would the clients fare there?

use std::collections::BTreeSet;

use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, Grade, only_if};
use crate::policy::failover::outlook::keeps_quorum;
use crate::policy::overview::commits::{self, Commits, OwnSetting, Wait};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::overview::placement::Kind;
use crate::policy::silence::SilenceKind;
use crate::policy::sync::guards::covers;
use crate::policy::sync::target::{Known, at_promotion, is_as_strict};
use crate::types::{Follow, NodeName, Nodes, Role, Score, SyncMode, listed};

pub(super) fn no_failover(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let overview = &facts.overview;
    let Some(primary) = overview.leader() else { return only_if(false) };
    let votes = |it: &&Member| it.role == Some(Role::Standby) && it.presence == Presence::Online && !it.in_maintenance;
    let voters: Vec<_> = overview.status.members.iter().filter(votes).collect();
    let names: BTreeSet<_> = voters.iter().map(|it| it.name.clone()).collect();
    let is_allowed =
        |it: &&Member| it.unpromotable_by.is_none() && !overview.records.disqualifications.contains_key(&it.name);
    let is_ready = |it: &&Member| {
        let is_barred = it.in_standby_mode || it.banned_by.is_some() || it.unpromotable_by.is_some();
        !is_barred && it.score.is_some_and(Score::allows_promotion)
    };
    let has_candidate = voters.iter().any(is_ready);

    let (grade, why) = if voters.is_empty() {
        (Grade::Error, "none runs")
    } else if !voters.iter().any(is_allowed) {
        (Grade::Error, "each is disqualified or banned")
    } else if primary.in_maintenance {
        (Grade::Error, "Pacemaker does not watch that node")
    } else if keeps_quorum(overview, std::slice::from_ref(&primary.name), None) == Some(false) {
        (Grade::Error, "the other nodes would have no quorum")
    } else if overview.records.sync_record.present().is_some_and(|sync_record| !covers(&names, sync_record)) {
        (Grade::Error, "an acknowledged commit may be only on nodes that cannot report their WAL position")
    } else if !voters.iter().filter(|it| is_allowed(it)).any(|it| could_commit(facts, &it.name, &names)) {
        (
            Grade::Error,
            "a mistake in the configuration files keeps each from changing its settings; correct those files",
        )
    } else if !has_candidate {
        // So it is for some seconds after each promotion, and later `no-score` names the nodes.
        (Grade::Ok, "none has a promotion score")
    } else {
        return Ok(());
    };
    // A maintenance is an issue itself, and says the same.
    let grade = if overview.status.is_unmanaged { Grade::Ok } else { grade };
    findings
        .add(grade, format!("if {} is lost now, no standby takes over: {why}", primary.name))
        .in_doctor(if has_candidate { grade.min(Grade::Warning) } else { Grade::Error })
        .see(facts.own("explain"));
    Ok(())
}

/// Whether commits would return on this standby after a failover, although servers may be ignoring every reload.
fn could_commit(facts: &ClusterFacts, node: &NodeName, voters: &Nodes) -> bool {
    let stuck_with = |node: &NodeName| facts.next_starts.get(node)?.stuck_with.as_ref();
    let (Some(present), Some(wish)) = (stuck_with(node), commits::wish(&facts.overview)) else { return true };
    let known = Known::of(&facts.overview.records);
    // One that could not be promoted itself votes as unfit, and the candidate names no such standby.
    let is_fit = |voter: &&NodeName| {
        let both = stuck_with(voter).zip(at_promotion(voter, &known, Some(&wish), voters));
        both.is_none_or(|(present, wanted)| is_as_strict(present, &wanted))
    };
    let wanted = at_promotion(node, &known, Some(&wish), &voters.iter().filter(is_fit).cloned().collect());
    let needs_new_upstream = facts.parameters.follow() == Ok(Follow::Promoted);
    let follows = |it: &&NodeName| voters.contains(*it) && !(needs_new_upstream && stuck_with(it).is_some());
    wanted.is_none_or(|wanted| is_as_strict(present, &wanted))
        && present.names.iter().filter(follows).count() >= present.count
}

/// What the administrator has asked of the database itself is meant, and so is no issue.
pub(super) fn placement(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let obstacles = facts.obstacles.as_ref()?;
    for (node, obstacle) in obstacles {
        let alike = obstacles.iter().filter(|(_, other)| other == obstacle).map(|(node, _)| node);
        let is_meant = obstacle.causes.iter().all(|cause| cause.kind == Kind::OwnLocation);
        let grade = if is_meant { Grade::Note } else { Grade::Warning };
        findings
            .add(grade, obstacle.in_words(&listed(alike, " or ")))
            .about(node)
            .cure(obstacle.removal(&facts.program));
    }
    Ok(())
}

/// Such a server is alive, so this is no issue. As the primary it would refuse this node's standby too.
pub(super) fn refused_login(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for (node, answer) in &facts.overview.servers {
        if let Some(silence) = answer.as_ref().err().filter(|silence| silence.kind().is_login_refused()) {
            findings.normal(format!("{node} refuses the login: {}", silence.why())).about(node);
        }
    }
    Ok(())
}

/// A stream outlasts a changed password, or the loss of its line in `pg_hba.conf`. A restart at either end would end it
/// for good.
pub(super) fn could_not_reconnect(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    let here = overview.here.as_ref().and_then(|here| overview.status.member(here.as_str()));
    let (Some(here), Some(primary)) = (here, overview.leader()) else { return only_if(false) };
    let answer = facts.streaming.iter().find(|(node, _)| *node == primary.name).map(|(_, answer)| answer);
    let Some(Err(silence)) = answer else { return Ok(()) };
    if here != primary && overview.streams(here) && silence.kind().is_login_refused() {
        let cause =
            format!("{} streams, but could not connect to {} again: {}", here.name, primary.name, silence.why());
        findings.normal(cause).about(&here.name).about(&primary.name).see(facts.own("doctor"));
    }
    Ok(())
}

/// The role's password is the same on every server, so the next primary would refuse it too. A missing line in
/// `pg_hba.conf` is no such reason: the next primary may have it.
pub(super) fn outdated_password(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Some(primary) = facts.overview.leader() else { return only_if(false) };
    let answer = facts.streaming.iter().find(|(node, _)| *node == primary.name).map(|(_, answer)| answer);
    only_if(matches!(answer, Some(Err(silence)) if silence.kind() == SilenceKind::WrongPassword))?;
    could_not_reconnect(facts, findings)
}

/// The administrator's own setting may need this very node, as after a base backup of the primary.
pub(super) fn waits_for_itself(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(commits::mode(&facts.overview) == Ok(SyncMode::Off))?;
    for (node, _) in &facts.overview.servers {
        if OwnSetting::of(&facts.overview, node).is_some_and(|setting| setting.needs(node)) {
            let cause = format!("commits on {node} would wait for itself; correct its synchronous_standby_names");
            findings.normal(cause).about(node);
        }
    }
    Ok(())
}

/// Under `sync=strict` with `sync_zone`, all commits would wait on a node that has too few standbys in other zones.
pub(super) fn waits_for_zone(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    only_if(facts.zones.is_some() && overview.leader().is_some())?;
    for Member { name, .. } in &overview.status.members {
        if let Commits::Wait(Wait::Strict { left, needed }) = commits::without(overview, name, &[]) {
            let cause = format!("commits on {name} would wait: it has {left} of {needed} standbys in other zones");
            findings.normal(cause).about(name).see(facts.own("doctor"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::policy::findings::facts::ClusterFacts;
    use crate::policy::findings::views::Findings;
    use crate::policy::next_start::NextStart;
    use crate::policy::overview::sample::{changed, node, two_of_three};
    use crate::types::{StandbyNames, SyncMethod};

    #[test]
    fn files_that_rule_out_a_failover_are_announced() {
        for (follow, lists, is_announced) in [
            ("conninfo", ["srv3", "srv2"], false),
            ("conninfo", ["srv1 srv3", "srv2"], true),
            ("conninfo", ["srv1 srv3", "srv1 srv2"], true),
            ("conninfo", ["", ""], true),
            ("promoted", ["srv3", "srv2"], true),
        ] {
            let mut overview = changed(&[two_of_three]);
            overview.definition.values.extend([("sync".into(), "on".into()), ("follow".into(), follow.into())]);
            let mut facts = ClusterFacts::of(overview, "pgbaton".to_owned());
            for (name, list) in ["srv2", "srv3"].into_iter().zip(lists) {
                let names = StandbyNames::new(SyncMethod::Any, 1, list.split_whitespace().map(node).collect());
                facts.next_starts.insert(node(name), NextStart { stuck_with: Some(names), ..NextStart::default() });
            }
            let issues = Findings::of(&facts).issues(&facts);
            assert_eq!(issues.iter().any(|it| it.row.id == "no-failover"), is_announced, "{follow} {lists:?}");
        }
    }
}
