//! The status for people.

use std::collections::{BTreeMap, BTreeSet};

use super::report::Report;
use crate::operator::context::Context;
use crate::operator::layout;
use crate::operator::output::{Output, Tone};
use crate::policy::findings::views::Found;
use crate::policy::overview::facts::{Overview, Source};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::silence::Silence;
use crate::policy::site::report::{is_standby, other_in_words};
use crate::types::{Role, Score, excerpt, joined, listed, size, span};

const TITLES: [&str; 10] =
    ["NODE", "ROLE", "STATE", ">TL", "END OF WAL", ">BEHIND", ">UNREPLAYED", "SYNC", ">SCORE", "RESTART"];
const AFTER_UNREPLAYED: usize = 7;

pub(super) fn print(context: &Context, report: &Report, verbose: bool) {
    let (out, overview) = (context.out, &report.overview);
    let at_standby_site = report.sites.as_ref().is_some_and(|sites| is_standby(sites, overview));
    let tone = if overview.serving().is_some() || at_standby_site { Tone::Plain } else { Tone::Error };
    out.labelled(tone, &format!("{}: ", overview.definition.resource), &report.summary());
    out.say(&cluster(context, report));
    report.sites.iter().for_each(|sites| out.say(&other_in_words(sites, overview)));
    out.say("");
    table(out, report);
    out.say("");
    for issue @ Found { row, finding, .. } in &report.issues {
        let tone = if issue.is_error() { Tone::Error } else { Tone::Warning };
        out.labelled(tone, "! ", &format!("{} [{}]", finding.cause, row.id));
        let label = finding.on.as_ref().map_or("  next: ".to_owned(), |node| format!("  on {node}: "));
        out.command(&label, finding.command().unwrap_or_default());
        if let Some(resort) = &finding.last_resort {
            out.labelled(Tone::Plain, "  ", &format!("as a last resort, and only if {}:", resort.condition));
            let label = resort.on.as_ref().map_or("    ".to_owned(), |node| format!("    on {node}: "));
            out.command(&label, &resort.command);
        }
    }
    if !report.ignored.is_empty() {
        let ids: BTreeSet<_> = report.ignored.iter().map(|issue| issue.row.id).collect();
        out.labelled(Tone::Plain, "ignored: ", &joined(ids, ", "));
    }
    unasked(report).iter().for_each(|line| out.labelled(Tone::Plain, "? ", line));
    for line in report.scheduled.iter().filter_map(|entry| entry.announcement(overview.at)) {
        out.labelled(Tone::Plain, "scheduled: ", &line);
    }
    out.say(&footer(report));
    if let Some(line) = agent_versions(report) {
        out.say(&line);
    }
    if verbose {
        out.say("");
        details(report).iter().for_each(|(label, text)| out.labelled(Tone::Plain, &format!("{label:12}"), text));
    }
}

fn cluster(context: &Context, report: &Report) -> String {
    let (Overview { status, source, here, .. }, cib) = (&report.overview, &context.snapshot.cib);
    let online = status.members.iter().filter(|member| member.presence == Presence::Online).count();
    let quorum = if status.has_quorum { "quorum" } else { "NO QUORUM" };
    let parts = [
        report.overview.has_status().then(|| format!("{online} of {} nodes, {quorum}", status.members.len())),
        Some(if status.has_fencing { "fencing on" } else { "FENCING OFF" }.to_owned()),
        status.members.iter().find_map(|member| report.version(member)).map(|it| format!("PostgreSQL {it}")),
        here.as_ref().map(|node| format!("seen from {node}")),
        (*source != Source::Live).then(|| format!("configuration as of {}", cib.root.get("cib-last-written"))),
    ];
    let name = cib.property("cluster-name").unwrap_or_default();
    format!("cluster {name}: {}", parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

fn table(out: Output, report: &Report) {
    let members = &report.overview.status.members;
    let mut rows: Vec<_> = members.iter().map(|member| row(report, member)).collect();
    let any_pending = members.iter().any(|member| !report.published.pending(member).is_empty());
    let mut titles = TITLES[..TITLES.len() - usize::from(!any_pending)].to_vec();
    if members.iter().filter_map(|member| report.replay_lag(member)).any(|lag| lag.as_secs() > 0) {
        titles.insert(AFTER_UNREPLAYED, ">LAG");
        for (row, member) in rows.iter_mut().zip(members) {
            let missing = if report.overview.role(member) == Some(Role::Standby) { "?" } else { "-" };
            row.insert(AFTER_UNREPLAYED, report.replay_lag(member).map_or(missing.to_owned(), span));
        }
    }
    if report.zones.is_some() {
        titles.insert(1, "ZONE");
        for (row, member) in rows.iter_mut().zip(members) {
            row.insert(1, excerpt(report.zone(member).unwrap_or("?")));
        }
    }
    let lines = layout::table("", &titles, &rows);
    let roles = [None].into_iter().chain(members.iter().map(|member| report.overview.role(member)));
    for (line, role) in lines.iter().zip(roles) {
        out.print(if role == Some(Role::Primary) { Tone::Primary } else { Tone::Plain }, line);
    }
}

/// `?` stands for what is not known, and `-` for what does not apply.
fn row(report: &Report, member: &Member) -> Vec<String> {
    let (overview, name) = (&report.overview, &member.name);
    let cell =
        |applies: bool, value: Option<String>| value.unwrap_or_else(|| if applies { "?" } else { "-" }.to_owned());
    let (may_run, is_standby) = (overview.answer(name).is_some(), overview.role(member) == Some(Role::Standby));
    let bytes = |exact: Option<u64>, below: Option<u64>| exact.map(size).or(below.map(|it| format!("< {}", size(it))));
    let follows = is_standby && overview.primary().is_some();
    vec![
        format!("{name}{}", if overview.here.as_ref() == Some(name) { " <" } else { "" }),
        cell(may_run, overview.role(member).map(|role| role.to_string())),
        report.state(member),
        cell(may_run, report.timeline(member).map(|timeline| timeline.to_string())),
        cell(may_run, overview.server(name).map(|server| server.position.end.to_string())),
        cell(follows, bytes(overview.behind(name), report.lag(member).map(|lag| lag.behind))),
        cell(is_standby, bytes(overview.unreplayed(name), report.lag(member).map(|lag| lag.unreplayed))),
        cell(follows, report.sync(member).filter(|_| follows).map(str::to_owned)),
        cell(false, member.score.map(Score::brief)),
        cell(false, report.published.pending(member).first().map(|_| "pending".to_owned())),
    ]
}

/// The reasons for the question marks, unless an issue has given them.
fn unasked(report: &Report) -> Vec<String> {
    let silent = report.overview.servers.iter().filter_map(|(node, answer)| Some((node, answer.as_ref().err()?)));
    let is_told =
        |node| report.issues.iter().any(|issue| issue.row.id == "no-answer" && issue.finding.nodes().contains(node));
    let silent = silent.filter(|(node, _)| !is_told(node));
    let mut lines = Vec::new();
    for (_, silence) in silent.clone() {
        let nodes = listed(silent.clone().filter(|(_, other)| *other == silence).map(|(node, _)| node), ", ");
        let verb = if matches!(silence, Silence::NotAsked(_)) { "not asked" } else { "could not be asked" };
        lines.extend(Some(format!("{nodes} {verb}: {}", silence.why())).filter(|line| !lines.contains(line)));
    }
    lines.extend(
        report
            .late_admission
            .iter()
            .map(|why| format!("free connections and a read-only default are not checked: {why}")),
    );
    lines.extend(report.published.unread.iter().map(|why| format!("pending restarts are not known: {why}")));
    lines
}

fn footer(report: &Report) -> String {
    let overview = &report.overview;
    let places = overview.dependents().into_iter().filter_map(|(id, node)| Some(format!("{id} on {}", node?)));
    let last = overview.records.record.as_ref().map(|record| match &report.published.promotion {
        Some(entry) => {
            format!("{} was promoted {} ago ({})", entry.node, span(overview.at.since(entry.at)), entry.how_in_words())
        }
        None => format!("the last primary on record is {}", record.primary),
    });
    places.chain(last).collect::<Vec<_>>().join("; ")
}

/// Only a node whose instance runs has published its version.
fn agent_versions(report: &Report) -> Option<String> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for member in &report.overview.status.members {
        if let Some(version) = report.agent_version(member) {
            nodes.entry(version).or_default().push(&member.name);
        }
    }
    let builds: Vec<_> =
        nodes.into_iter().map(|(version, nodes)| format!("{version} on {}", listed(nodes, ", "))).collect();
    (!builds.is_empty()).then(|| format!("pgbaton {}", builds.join("; ")))
}

fn details(report: &Report) -> Vec<(&'static str, String)> {
    let Overview { records, definition, status, .. } = &report.overview;
    let parameters: Vec<_> = definition.values.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let mut lines = vec![("parameters", parameters.join(" "))];
    lines.extend(records.record.iter().map(|it| {
        let last = it.history.last();
        ("record", format!("system {}, timeline {} from {} by {}", it.system, last.timeline, last.begin, it.primary))
    }));
    lines.extend(
        records
            .sync_record
            .present()
            .map(|sync_record| ("commits", format!("each synchronous one is on {sync_record}"))),
    );
    lines.extend(records.final_positions.iter().map(|(node, at, _)| ("stopped", format!("{node} at {at}"))));
    lines.extend(records.disqualifications.iter().map(|(node, why)| ("ruled out", format!("{node}: {why}"))));
    lines.extend(status.members.iter().map(|member| ("node", node_details(report, member))));
    lines
}

fn node_details(report: &Report, member: &Member) -> String {
    let server = report.overview.server(&member.name);
    let parts = [
        ("PostgreSQL", report.version(member).cloned()),
        ("pgbaton", report.agent_version(member).cloned()),
        ("replay delayed by", server.and_then(|server| server.delay.clone())),
        ("synchronous_standby_names =", server.and_then(|server| server.standby_names.clone())),
        ("lost slots:", server.map(|server| server.lost_slots.join(" "))),
        ("banned by", member.banned_by.clone()),
        ("not promoted because of", member.unpromotable_by.clone()),
    ];
    let known = parts.into_iter().filter_map(|(what, value)| Some((what, value.filter(|it| !it.is_empty())?)));
    known.fold(format!("{}: {}", member.name, member.presence), |text, (what, value)| format!("{text}, {what} {value}"))
}
