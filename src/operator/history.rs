//! `pgbaton history`: the promotion history, and what administrators have overruled.

use std::time::Duration;

use serde_json::{Value, json};

use super::context::Context;
use super::error::{Exit, Outcome};
use super::invocation::Invocation;
use super::output::{Output, Tone};
use crate::cluster::promotion_history::{self, Promotions};
use crate::cluster::{decisions, reports};
use crate::policy::overview::facts::Source;
use crate::sys::now;
use crate::types::{Decision, KeptAside, Moment, NodeName, Promotion, Record, listed, span};

const TITLES: [&str; 8] = [">TL", "PRIMARY", "SINCE (UTC)", "FOR", "HOW", "FORK", "WITHOUT", "WHY"];

/// Show recent failovers, switchovers and overruled checks: when, by whom and why
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton history --last 5")]
pub struct Arguments {
    /// Show only this many of the latest entries
    #[arg(long, value_name = "NUMBER")]
    last: Option<usize>,
}

/// An entry, with what only later events tell about it.
struct Term<'a> {
    entry: &'a Promotion,
    /// The time until the next promotion, or until now.
    lasted: Option<Duration>,
    /// The nodes that keep commits which this promotion left behind.
    kept_on: Vec<&'a NodeName>,
}

/// It needs nothing but the CIB.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let context = Context::to_look(invocation, invocation.deadline(3))?;
    let (cib, cluster) = (&context.snapshot.cib, &context.cluster);
    let history = promotion_history::parse(&cib.property(&promotion_history::name(cluster)).unwrap_or_default())
        .map_err(|why| {
            let remove = promotion_history::remove_command(cluster);
            Exit::CannotTell.because(format!(
                "the promotion history {why}; upgrade pgbaton on this node, or remove it with: {remove}"
            ))
        })?;
    let unlisted = cib.records(cluster)?.record.filter(|record| history.of(record).is_none());
    let until = (context.snapshot.source == Source::Live && unlisted.is_none()).then(|| now().into());
    let kept = reports::read_kept(cluster, cib);
    let mut terms = terms(&history.entries, until, &kept);
    terms.truncate(arguments.last.unwrap_or(usize::MAX));
    let remarks = remarks(&history, unlisted.as_ref(), context.snapshot.source);
    let mut overruled = decisions::read(cib, cluster);
    overruled.truncate(arguments.last.unwrap_or(usize::MAX));
    if context.out.is_json {
        let promotions: Value = terms.iter().map(json).collect();
        let overruled: Value = overruled.iter().map(decision_as_json).collect();
        context.json("history", json!({"promotions": promotions, "overruled": overruled, "remarks": remarks}));
    } else {
        match history.entries.is_empty() {
            true => context.out.say("The promotion history is empty."),
            false => context.out.table("", &TITLES, &terms.iter().map(row).collect::<Vec<_>>()),
        }
        print_overruled(context.out, &overruled);
        remarks.iter().for_each(|remark| context.out.labelled(Tone::Warning, "! ", remark));
    }
    Ok(context.shown(if history.damaged == 0 { Exit::Done } else { Exit::Attention }))
}

fn print_overruled(out: Output, decisions: &[Decision]) {
    if !decisions.is_empty() {
        out.print(Tone::Plain, "\nOverruled (UTC):");
    }
    for Decision { at, who, command, why, what } in decisions {
        let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        out.labelled(Tone::Plain, &format!("{}  ", at.plain()), &format!("{who} ran {command}{why}"));
        what.iter().for_each(|text| out.labelled(Tone::Plain, &format!("{:21}- ", ""), text));
    }
}

fn decision_as_json(Decision { at, who, command, why, what }: &Decision) -> Value {
    json!({"at": at.to_string(), "who": who, "command": command, "why": why, "what": what})
}

fn terms<'a>(
    entries: &'a [Promotion],
    mut until: Option<Moment>,
    kept: &'a [(NodeName, Option<Vec<KeptAside>>)],
) -> Vec<Term<'a>> {
    let term = |entry: &'a Promotion| {
        let is_left =
            |kept: &KeptAside| kept.commits.may_exist() && kept.fork().is_some_and(|fork| fork.end == entry.fork);
        let keepers = kept.iter().filter(|(_, list)| list.iter().flatten().any(is_left));
        let lasted = until.map(|end| end.since(entry.at));
        // Before an activation the other site wrote, for a time that only its own history has.
        until = entry.previous.as_ref().is_none_or(|previous| !previous.is_other_site()).then_some(entry.at);
        Term { entry, lasted, kept_on: keepers.map(|(node, _)| node).collect() }
    };
    entries.iter().map(term).collect()
}

fn remarks(history: &Promotions, unlisted: Option<&Record>, source: Source) -> Vec<String> {
    let (damaged, all) = (history.damaged, history.damaged + history.entries.len());
    let remarks = [
        (damaged > 0)
            .then(|| format!("{damaged} of {all} entries cannot be read; the next promotion drops what is damaged")),
        unlisted.map(|Record { primary, history, .. }| {
            if primary.is_other_site() {
                return "the last primary was at the other site, which lists its own promotions".to_owned();
            }
            format!("the last primary on record, {primary} on timeline {}, has no entry", history.last().timeline)
        }),
        (source == Source::Disk)
            .then(|| "the cluster does not run here; other nodes may know of later promotions".into()),
    ];
    remarks.into_iter().flatten().collect()
}

fn row(Term { entry, lasted, kept_on }: &Term) -> Vec<String> {
    let time = |time: Option<Duration>| time.map_or_else(|| "-".to_owned(), span);
    let mut why = [entry.who.as_deref(), entry.why.as_deref()].into_iter().flatten().collect::<Vec<_>>().join(": ");
    if !kept_on.is_empty() {
        why += &format!("; commits saved on {}", listed(kept_on.iter().copied(), ", "));
    }
    vec![
        entry.timeline.to_string(),
        entry.node.to_string(),
        entry.at.plain(),
        time(*lasted),
        entry.kind().to_owned(),
        entry.fork.to_string(),
        time(entry.without),
        why.trim_start_matches("; ").to_owned(),
    ]
}

fn json(Term { entry, lasted, kept_on }: &Term) -> Value {
    let ms = |time: Option<Duration>| time.and_then(|time| u64::try_from(time.as_millis()).ok());
    json!({
        "timeline": entry.timeline.0,
        "primary": entry.node.as_str(),
        "since": entry.at.to_string(),
        "for_ms": ms(*lasted),
        "how": entry.kind(),
        "fork": entry.fork.to_string(),
        "previous": entry.previous.as_ref().map(ToString::to_string),
        "without_primary_ms": ms(entry.without),
        "who": entry.who,
        "why": entry.why,
        "kept_aside_on": kept_on.iter().map(|node| node.as_str()).collect::<Value>(),
    })
}
