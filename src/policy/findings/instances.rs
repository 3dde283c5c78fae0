//! Each instance: whether it runs, answers, streams and keeps up. The rules are the same at both sites.

use super::cures;
use super::facts::ClusterFacts;
use super::finding::{Checked, Finding, FindingList, Grade, only_if};
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::election::scores::GRACE;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::policy::overview::definition::RESTORED_ON;
use crate::policy::overview::pacemaker::{FailedAction, Member, Presence};
use crate::policy::silence::Silence;
use crate::policy::silence::SilenceKind;
use crate::policy::site::report::follows;
use crate::policy::standby::lag::SHORT_REPLAY;
use crate::policy::upgrade::progress::UPGRADE;
use crate::types::ReasonKind;
use crate::types::{Promotion, Role, Score, for_shell, size, span};

/// The CIB has no trace of that upgrade, so only the nodes' refusals tell of it. No cleanup helps.
pub(super) fn upgrade_unknown_to_cib(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.meta(UPGRADE).is_empty())?;
    let mut down: Vec<_> = online(facts).filter(|member| member.role.is_none()).collect();
    // Any node that was upgraded can set the paths again.
    down.sort_by_key(|member| !facts.is_here(&member.name));
    for member @ Member { name, .. } in down {
        let Some((refusal, _)) = standing_refusal(facts, member) else { continue };
        if refusal == ReasonKind::UnfinishedUpgrade {
            let cause = format!("an upgrade is unfinished on {name}, so its instance does not start");
            findings.error(cause).on(name).cure(facts.own("upgrade --cancel"));
        } else if let ReasonKind::OldPaths(to) = refusal {
            let cause = format!("this CIB is from before the upgrade to PostgreSQL {to}, and has the old paths");
            findings.error(cause).on(name).cure(facts.own(&format!("upgrade --to {to}")));
            break;
        }
    }
    Ok(())
}

/// Like `upgrade_unknown_to_cib`, for a restore that was cancelled while its node was away.
pub(super) fn restore_unknown_to_cib(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.meta(RESTORED_ON).is_empty())?;
    for member @ Member { name, .. } in online(facts).filter(|member| member.role.is_none()) {
        if matches!(standing_refusal(facts, member), Some((ReasonKind::UnfinishedRestore, _))) {
            let cause = format!("a restore is unfinished on {name}, so its instance does not start");
            findings.error(cause).on(name).cure(facts.own("restore --cancel"));
        }
    }
    Ok(())
}

/// A former primary needs some seconds to start.
pub(super) fn returning_primary(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member in online(facts).filter(|it| it.doing.as_deref() == Some("starting") && was_just_replaced(facts, it)) {
        findings.normal(format!("{} is starting", member.name)).about(&member.name);
    }
    Ok(())
}

/// No program can know which file is of no use, so the command only lists the largest.
pub(super) fn full_disk(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member @ Member { name, .. } in online(facts) {
        let has_failed = standing_refusal(facts, member).is_some_and(|(refusal, _)| refusal == ReasonKind::VolumeFull);
        let is_shown = member.shows(&Activity::NoSpace) && !facts.overview.streams(member);
        if has_failed || is_shown {
            let wal = for_shell(&facts.parameters.data_directory().join("pg_wal/.").to_string_lossy());
            findings
                .warn(format!("a volume of {name} is full; enlarge it or remove files, but never WAL"))
                .about(name)
                .on(name)
                .see(format!("du -ahx $(findmnt -no TARGET -T {wal}) | sort -h | tail -20"));
        }
    }
    Ok(())
}

pub(super) fn need_of_clone(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let Some(upstream) = upstream(facts) else { return only_if(false) };
    for member @ Member { name, .. } in online(facts).filter(|it| facts.overview.leader() != Some(it)) {
        let by_state = member.instance_state().filter(InstanceState::needs_clone).map(|state| state.to_string());
        let by_start = standing_refusal(facts, member).filter(|(refusal, _)| refusal.is_cured_by_clone());
        // What follows the cause in an exit reason is advice.
        let by_start = by_start.and_then(|(_, failure)| failure.reason.split(';').next()).map(str::to_owned);
        let Some(why) = by_state.or(by_start) else { continue };
        if !streams(facts, member) {
            let why = reason(facts, member).unwrap_or_else(|| told_by(name.as_str(), &why));
            let cure = facts.own(&format!("reinit {name}"));
            findings.warn(format!("{name} cannot follow {upstream}: {why}")).about(name).cure(cure);
        }
    }
    Ok(())
}

pub(super) fn rejoin(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member in online(facts) {
        if let Some(state) = member.instance_state().filter(InstanceState::may_have_no_server) {
            trouble(facts, findings, member, format!("{} has not returned yet: {state}", member.name));
        }
    }
    Ok(())
}

pub(super) fn rebuild(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for member @ Member { name, .. } in online(facts).filter(|it| it.role.is_some()) {
        if member.instance_state().is_some_and(|state| state.is_being_rebuilt()) {
            findings.normal(format!("{name} is being rewound or cloned already")).about(name).see(facts.own("status"));
        }
    }
    Ok(())
}

pub(super) fn hidden_trouble(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member in online(facts) {
        if let Some(state) = member.instance_state().filter(InstanceState::has_hidden_trouble) {
            trouble(facts, findings, member, format!("the state of {} is: {state}", member.name));
        }
    }
    Ok(())
}

pub(super) fn silence(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member in online(facts) {
        if let Some(Err(silence @ Silence::NoAnswer(why))) = facts.overview.answer(&member.name) {
            let what = if silence.kind() == SilenceKind::Recovering { "recovers" } else { "could not be asked" };
            let finding = trouble(facts, findings, member, format!("{} {what}: {why}", member.name));
            if facts.silent_ports.contains(&member.name) {
                finding.cause += &format!("; its port {} cannot be reached from here", facts.port());
            } else if facts.may_be_busy(&member.name, silence) {
                finding.cause += "; no monitor has failed, so a node may just be busy";
                finding.on = None;
                finding.in_doctor(Grade::Unchecked).see(facts.own("status --timeout 30s"));
            }
        }
    }
    Ok(())
}

pub(super) fn stopped(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for member @ Member { name, .. } in online(facts).filter(|it| it.role.is_none()) {
        // Otherwise the failure, or the lack of a primary, is the issue.
        let is_unexplained = upstream(facts).is_some() && last_failure(facts, member).is_none();
        let is_expected = facts.overview.is_expected(member);
        let grade = if is_expected && is_unexplained { Grade::Warning } else { Grade::Ok };
        findings
            .add(grade, format!("{name} is stopped"))
            .in_doctor(if is_expected { Grade::Warning } else { Grade::Ok })
            .about(name)
            .see(format!("crm_resource --why -r {} --node {name}", for_shell(&facts.overview.definition.clone)));
    }
    Ok(())
}

/// A restart ends every kind of pause, and the readers' sessions. `pg_wal_replay_resume()` would promote a server at
/// its recovery target.
pub(super) fn paused_replay(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(upstream(facts).is_some())?;
    for member @ Member { name, .. } in online(facts).filter(|it| facts.overview.is_paused(it)) {
        let cause = with_reason(facts, member, format!("replay is paused on {name}"));
        let finding = findings.warn(cause).about(name);
        if facts.paused_by_hand.contains(name) {
            finding.on(name).cure(cures::psql(facts, &["SELECT pg_wal_replay_resume()"]));
        } else {
            finding.cure(facts.own(&format!("restart {name}")));
        }
    }
    Ok(())
}

/// A standby connects to a new primary only when it has replayed all that it has.
pub(super) fn held_replay(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    let primary = overview.leader().and_then(|primary| overview.server(&primary.name));
    for member @ Member { name, .. } in online(facts) {
        let is_delayed_before_fork = overview
            .server(name)
            .zip(primary)
            .is_some_and(|(own, primary)| own.delay.is_some() && own.position.timeline != primary.position.timeline);
        let is_shown = member.instance_state().is_some_and(|state| state.is_held_back()) && !streams(facts, member);
        if is_delayed_before_fork || is_shown {
            findings.normal(format!("a query or a delay holds replay back on {name}")).about(name);
        }
    }
    Ok(())
}

pub(super) fn given_up(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for Member { name, .. } in online(facts).filter(|it| it.is_given_up && it.role.is_none()) {
        findings.normal(format!("{name} has failed, and is not started again")).about(name);
    }
    Ok(())
}

pub(super) fn stream(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let Some(upstream) = upstream(facts) else { return only_if(false) };
    let overview = &facts.overview;
    let standby_leader = facts.standby_site().and_then(|view| view.site.leader(&overview.status));
    for member in online(facts).filter(|it| overview.role(it) == Some(Role::Standby) && !streams(facts, it)) {
        let verb = if overview.is_obscure(member) { "is not known yet to" } else { "does not" };
        let finding = trouble(facts, findings, member, format!("{} {verb} stream from {upstream}", member.name));
        if reason(facts, member).is_none() && member.instance_state().is_none_or(|state| state.is_streaming()) {
            finding.cause += "; its agent will tell why after two monitors";
            // Without the servers' answers, every standby looks like this for some seconds after a promotion.
            if overview.is_obscure(member) {
                finding.in_doctor(Grade::Unchecked);
            }
        }
        // That tries the connection, and checks primary_conninfo and the slots.
        finding.see(facts.own("doctor"));
        // The whole site gets its WAL through that node.
        if standby_leader == Some(&member.name) {
            finding.grade = Grade::Error;
        }
    }
    Ok(())
}

pub(super) fn behind(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    for Member { name, .. } in streaming(facts) {
        if let Some(bytes) = facts.overview.behind(name).filter(|bytes| *bytes > REPLAY_TOLERANCE) {
            let explain = facts.own(&format!("explain {name}"));
            findings.warn(format!("{name} has yet to receive {}", size(bytes))).about(name).see(explain);
        }
    }
    Ok(())
}

pub(super) fn backlog(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let overview = &facts.overview;
    for member @ Member { name, .. } in streaming(facts) {
        let unreplayed = overview.unreplayed(name).unwrap_or(0);
        let backlog = overview.behind(name).unwrap_or(0) + unreplayed;
        let is_on_time = overview.server(name).is_some_and(|server| server.delay.is_none());
        let explain = facts.own(&format!("explain {name}"));
        let long_lag = facts.replay_lags.if_long(name, backlog);
        if is_on_time && (unreplayed > REPLAY_TOLERANCE || long_lag.is_some()) {
            let amount = long_lag.map_or(size(unreplayed), |lag| format!("{} and {}", size(backlog), span(lag)));
            let cause = format!("{name} is {amount} behind in replay: a promotion there would wait for that");
            findings.warn(with_reason(facts, member, cause)).about(name).see(explain);
        } else if let Some(time) = facts.replay_times.get(name).filter(|time| **time > SHORT_REPLAY) {
            let (bytes, time) = (size(backlog), span(*time));
            let cause = format!("{name} has {bytes} to replay before it could take writes, about {time} at its rate");
            findings.normal(cause).about(name).see(explain);
        } else if backlog > REPLAY_TOLERANCE {
            let cause = format!("{name} has {} to replay before it could take writes", size(backlog));
            findings.normal(cause).about(name).see(explain);
        }
    }
    Ok(())
}

pub(super) fn score(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    only_if(facts.overview.leader().is_some())?;
    for Member { name, .. } in streaming(facts).filter(|it| !it.score.is_some_and(Score::allows_promotion)) {
        // The former primary, and a node that the election has excluded, get theirs from a monitor of the new primary.
        let finding = if recent_promotion(facts).is_some() {
            findings.normal(format!("{name} has no promotion score yet"))
        } else {
            findings.warn(format!("{name} streams, but the primary does not count it as a candidate"))
        };
        finding.about(name).see(facts.own(&format!("explain {name}")));
    }
    Ok(())
}

/// `status` shows the last failure of each instance, and `doctor` also the earlier ones and those of the address.
pub(super) fn failures(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let (status, definition) = (&facts.overview.status, &facts.overview.definition);
    for failure in status.failures.iter().filter(|it| definition.concerns(&it.resource)) {
        let FailedAction { resource, action, node, reason, .. } = failure;
        let reason = told_by(node, reason);
        let finding = match status.member(node).filter(|member| last_failure(facts, member) == Some(failure)) {
            Some(member) => {
                let given_up = if member.is_given_up { ", and is not tried again" } else { "" };
                findings.warn(format!("{action} failed on {node}{given_up}: {reason}"))
            }
            None => {
                let verb = if failure.is_degraded { "was degraded" } else { "failed" };
                findings.normal(format!("{action} of {resource} {verb} on {node}: {reason}")).in_doctor(Grade::Warning)
            }
        };
        // A cleanup would have Pacemaker forget the role until its next probe, and stop the address.
        match status.member(node) {
            Some(member) if status.is_unwatched(node) => finding.on(&member.name).see(cures::agents_log(facts)),
            Some(_) | None => finding.cure(cures::clean_up(failure)),
        }
    }
    for Member { name, .. } in status.members.iter().filter(|it| it.has_failed) {
        findings.normal(format!("{name} has failed, and is not recovered yet")).about(name).see(facts.own("status"));
    }
    Ok(())
}

/// The cause, with the reason that the node's agent has given for its present state.
pub(super) fn with_reason(facts: &ClusterFacts, member: &Member, cause: String) -> String {
    match reason(facts, member) {
        Some(reason) => format!("{cause}; {reason}"),
        None => cause,
    }
}

fn reason(facts: &ClusterFacts, member: &Member) -> Option<String> {
    let (state, reason) = facts.reasons.get(&member.name)?;
    (member.state.as_ref() == Some(state)).then(|| told_by(member.name.as_str(), reason))
}

/// An agent's words are read on other nodes, too.
fn told_by(node: &str, words: &str) -> String {
    words.replace("this node", node)
}

/// Enters a trouble that only the node itself can tell more about.
fn trouble<'a>(facts: &ClusterFacts, findings: &'a mut FindingList, member: &Member, cause: String) -> &'a mut Finding {
    let finding = findings.warn(with_reason(facts, member, cause)).about(&member.name).on(&member.name);
    finding.see(cures::agents_log(facts));
    finding
}

fn online(facts: &ClusterFacts) -> impl Iterator<Item = &Member> {
    facts.overview.status.members.iter().filter(|member| member.presence == Presence::Online)
}

/// Whom the standbys are meant to follow; `None` while there is no primary.
fn upstream(facts: &ClusterFacts) -> Option<&str> {
    if facts.standby_site().is_some() {
        return Some("the other site");
    }
    facts.overview.leader().map(|primary| primary.name.as_str())
}

fn streams(facts: &ClusterFacts, member: &Member) -> bool {
    match facts.standby_site() {
        Some(view) => follows(view, &facts.overview, member),
        None => facts.overview.streams(member),
    }
}

fn streaming(facts: &ClusterFacts) -> impl Iterator<Item = &Member> {
    online(facts).filter(|member| upstream(facts).is_some() && streams(facts, member))
}

fn recent_promotion(facts: &ClusterFacts) -> Option<&Promotion> {
    facts.published.promotion.as_ref().filter(|it| facts.overview.at.since(it.at) < GRACE)
}

fn was_just_replaced(facts: &ClusterFacts, member: &Member) -> bool {
    recent_promotion(facts).is_some_and(|it| it.previous.as_ref() == Some(&member.name) && it.node != member.name)
}

fn last_failure<'a>(facts: &'a ClusterFacts, member: &Member) -> Option<&'a FailedAction> {
    let mut ours = facts.overview.status.failures.iter().filter(|it| it.resource == facts.resource());
    ours.rfind(|failure| failure.node == member.name.as_str() && !failure.is_degraded)
}

/// Why the instance does not start. A failure stays listed after the instance has recovered.
fn standing_refusal<'a>(facts: &'a ClusterFacts, member: &Member) -> Option<(ReasonKind, &'a FailedAction)> {
    if facts.overview.streams(member) || facts.overview.leader() == Some(member) {
        return None;
    }
    let failure = last_failure(facts, member)?;
    let (_, kind) = facts.reason_kinds.iter().find(|(known, _)| known == failure)?;
    Some((*kind, failure))
}
