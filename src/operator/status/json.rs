//! The status for programs, as `pgbaton.status/1`. Fields are only ever added.

use serde_json::Value;

use super::report::Report;
use crate::operator::output::{object, text};
use crate::policy::overview::advice::Issue;
use crate::policy::overview::pacemaker::Member;
use crate::types::Score;

pub(super) fn of(report: &Report) -> Value {
    let (overview, status) = (&report.overview, &report.overview.status);
    let place = |(id, node): (&str, _)| object(vec![("resource", id.into()), ("node", text(node))]);
    object(vec![
        ("summary", report.summary().into()),
        ("primary", text(overview.serving().map(|member| &member.name))),
        ("last_promotion_at", text(report.published.promotion.as_ref().map(|entry| entry.at))),
        ("system_identifier", text(overview.durable.record.as_ref().map(|record| record.system))),
        ("quorum", overview.has_status().then_some(status.has_quorum).into()),
        ("fencing", status.has_fencing.into()),
        ("managed", (!status.is_unmanaged).into()),
        ("nodes", status.members.iter().map(|member| node(report, member)).collect()),
        ("colocated", overview.dependents().into_iter().map(place).collect()),
        ("issues", report.issues.iter().map(issue).collect()),
    ])
}

fn node(report: &Report, member: &Member) -> Value {
    let (overview, name) = (&report.overview, &member.name);
    let silence = overview.answer(name).map_or(Some("it is stopped"), |it| it.as_ref().err().map(|it| it.why()));
    object(vec![
        ("name", name.as_str().into()),
        ("presence", member.presence.to_string().into()),
        ("role", text(overview.role(member))),
        ("state", report.state(member).into()),
        ("version", text(report.version(member))),
        ("timeline", report.timeline(member).map(|timeline| timeline.0).into()),
        ("end_of_wal", text(overview.server(name).map(|server| server.position.end))),
        ("behind_bytes", overview.behind(name).into()),
        ("unreplayed_bytes", overview.unreplayed(name).into()),
        ("behind_below_bytes", report.lag(member).map(|lag| lag.behind).into()),
        ("unreplayed_below_bytes", report.lag(member).map(|lag| lag.unreplayed).into()),
        ("sync", report.sync(member).filter(|_| member.role.is_some()).into()),
        ("score", member.score.map(Score::number).into()),
        ("pending_restart", report.published.about(member).map(|_| report.published.pending(member)).into()),
        ("unknown_because", silence.into()),
    ])
}

fn issue(issue: &Issue) -> Value {
    object(vec![
        ("id", issue.id.into()),
        ("severity", if issue.is_error { "error" } else { "warning" }.into()),
        ("message", issue.text.as_str().into()),
        ("command", issue.command.as_str().into()),
        ("run_on", text(issue.on.as_ref())),
    ])
}
