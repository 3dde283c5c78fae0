//! The status for programs, as `pgbaton.status/1`. Fields are only ever added.

use serde_json::{Value, json};

use super::report::Report;
use crate::operator::schedule;
use crate::operator::site;
use crate::policy::findings::finding::LastResort;
use crate::policy::findings::views::Found;
use crate::policy::overview::drain::Drain;
use crate::policy::overview::pacemaker::Member;
use crate::types::{NodeName, Score};

pub(super) fn of(report: &Report) -> Value {
    let (overview, status) = (&report.overview, &report.overview.status);
    let place = |(id, node): (&str, Option<&NodeName>)| json!({"resource": id, "node": node.map(ToString::to_string)});
    json!({
        "summary": report.summary(),
        "primary": overview.serving().map(|member| member.name.to_string()),
        "last_promotion_at": report.published.promotion.as_ref().map(|entry| entry.at.to_string()),
        "system_identifier": overview.records.record.as_ref().map(|record| record.system.to_string()),
        "quorum": overview.has_status().then_some(status.has_quorum),
        "fencing": status.has_fencing,
        "managed": !status.is_unmanaged,
        "site": report.sites.as_ref().map(|sites| site::report::json(sites, overview)),
        "zone_protected": report.is_zone_protected(),
        "nodes": status.members.iter().map(|member| node(report, member)).collect::<Value>(),
        "colocated": overview.dependents().into_iter().map(place).collect::<Value>(),
        "scheduled": report.scheduled.iter().map(schedule::as_json).collect::<Value>(),
        "drained": report.drain.as_ref().map(drain),
        "issues": report.issues.iter().map(issue).collect::<Value>(),
        "ignored": report.ignored.iter().map(issue).collect::<Value>(),
    })
}

fn node(report: &Report, member: &Member) -> Value {
    let (overview, name) = (&report.overview, &member.name);
    let silence = overview.answer(name).map_or(Some("it is stopped"), |it| it.as_ref().err().map(|it| it.why()));
    json!({
        "name": name.as_str(),
        "zone": report.zone(member),
        "presence": member.presence.to_string(),
        "role": overview.role(member).map(|it| it.to_string()),
        "state": report.state(member),
        "version": report.version(member).map(|it| it.to_string()),
        "agent_version": report.agent_version(member),
        "timeline": report.timeline(member).map(|timeline| timeline.0),
        "end_of_wal": overview.server(name).map(|server| server.position.end.to_string()),
        "behind_bytes": overview.behind(name),
        "unreplayed_bytes": overview.unreplayed(name),
        "lag_seconds": report.replay_lag(member).map(|lag| lag.as_secs_f64()),
        "behind_below_bytes": report.lag(member).map(|lag| lag.behind),
        "unreplayed_below_bytes": report.lag(member).map(|lag| lag.unreplayed),
        "sync": report.sync(member).filter(|_| member.role.is_some()),
        "score": member.score.map(Score::number),
        "pending_restart": report.published.about(member).map(|_| report.published.pending(member)),
        "unknown_because": silence,
    })
}

fn drain(drain: &Drain) -> Value {
    json!({"node": drain.node.as_str(), "since": drain.since.to_string(), "by": drain.by})
}

fn last_resort(resort: &LastResort) -> Value {
    let node = resort.on.as_ref().map(ToString::to_string);
    json!({"condition": resort.condition, "command": resort.command, "run_on": node})
}

fn issue(issue: &Found) -> Value {
    json!({
        "id": issue.row.id,
        "severity": issue.finding.grade.word(),
        "message": issue.finding.cause.as_str(),
        "command": issue.finding.command(),
        "last_resort": issue.finding.last_resort.as_ref().map(last_resort),
        "run_on": issue.finding.on.as_ref().map(ToString::to_string),
    })
}
