//! `pgbaton doctor`: what is wrong with the setup, and how to cure it.

use std::time::Duration;

use serde_json::{Value, json};

use super::context::Context;
use super::error::{Exit, Outcome};
use super::invocation::Invocation;
use super::output::{Output, Tone};
use crate::ocf::ADVISED;
use crate::policy::findings::finding::{Finding, Grade};
use crate::policy::findings::row::Check;
use crate::policy::findings::views::{Report, is_check};
use crate::survey::findings::for_doctor;
use crate::types::{NodeName, excerpt, listed};

/// Check the setup of PostgreSQL, Pacemaker, Corosync, fencing and systemd
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton doctor --strict --ignore links")]
pub struct Arguments {
    /// Exit with 1 on a warning, too
    #[arg(long)]
    strict: bool,
    /// Skip the check with this ID; pgbaton-troubleshooting(7) lists the IDs
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    ignore: Vec<String>,
}

/// The grades of findings, gravest first, and how they are shown.
const SHOWN: [(Grade, &str, Tone); 3] =
    [(Grade::Error, "ERROR", Tone::Error), (Grade::Warning, "warn", Tone::Warning), (Grade::Note, "note", Tone::Plain)];

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if let Some(id) = arguments.ignore.iter().find(|id| !is_check(id)) {
        return Err(
            Exit::Usage.because(format!("there is no check '{}'; pgbaton-troubleshooting(7) lists them", excerpt(id)))
        );
    }
    let deadline = invocation.deadline(9);
    let context = Context::to_look(invocation, deadline)?;
    let mut facts = for_doctor(&context.snapshot, &context.definition, context.program(), deadline)?;
    facts.advised = ADVISED.iter().map(|it| (it.action, Duration::from_secs(it.timeout.into()))).collect();
    let (reports, here) = (context.judge(&facts).checks(&arguments.ignore), facts.overview.here.as_ref());
    if invocation.options.json {
        context.json("doctor", json(&reports, here));
    } else {
        print(context.out, &reports, here);
        let nodes = facts.overview.status.members.iter().map(|member| &member.name);
        let others = listed(nodes.filter(|node| Some(*node) != here), ", ");
        if !others.is_empty() {
            context.out.say(&format!("For the files, connections and systemd of {others}: run it there."));
        }
    }
    let failing = if arguments.strict { Grade::Warning } else { Grade::Error };
    let lacked_time = deadline.has_passed() || !facts.busy_nodes().is_empty();
    let exit = if reports.iter().any(|report| report.grade >= failing) {
        Exit::Attention
    } else if lacked_time && !findings(&reports, Grade::Unchecked).is_empty() {
        context.out.say("Some checks ran out of time; repeat the command with a longer --timeout.");
        Exit::CannotTell
    } else {
        Exit::Done
    };
    Ok(context.shown(exit))
}

fn findings(reports: &[Report], grade: Grade) -> Vec<(&Check, &Finding)> {
    let all = reports.iter().flat_map(|report| report.findings.iter().map(|finding| (report.check, finding)));
    all.filter(|(_, finding)| finding.grade == grade).collect()
}

fn print(out: Output, reports: &[Report], here: Option<&NodeName>) {
    for (grade, word, tone) in SHOWN {
        for (check, finding) in findings(reports, grade) {
            out.labelled(tone, &format!("{word:7}{:17} ", check.id), &finding.cause);
            let Some(command) = finding.command() else { continue };
            let label = match &finding.on {
                Some(node) if Some(node) != here => format!("on {node}"),
                _ if finding.cure.is_some() => "cure".to_owned(),
                _ => "see".to_owned(),
            };
            out.command(&format!("{label:>13}: "), command);
        }
    }
    let mut unchecked = findings(reports, Grade::Unchecked);
    while let Some(why) = unchecked.first().map(|&(_, finding)| &finding.cause) {
        let ids: Vec<_> = unchecked.iter().filter(|(_, it)| it.cause == *why).map(|(check, _)| check.id).collect();
        out.labelled(Tone::Plain, &format!("{:7}{:18}", "?", "not checked"), &format!("{why} ({})", ids.join(", ")));
        unchecked.retain(|(_, it)| it.cause != *why);
    }
    out.say(&summary(reports));
}

/// `2 errors, 1 warning, 0 notes; checks: 31 ok, 3 unchecked`
fn summary(reports: &[Report]) -> String {
    let found = SHOWN.map(|(grade, ..)| match findings(reports, grade).len() {
        1 => format!("1 {}", grade.word()),
        count => format!("{count} {}s", grade.word()),
    });
    let count = |grade| reports.iter().filter(|report| report.grade == grade).count();
    let others = [Grade::Unchecked, Grade::Inapplicable, Grade::Ignored].into_iter().filter(|grade| count(*grade) > 0);
    let others: String = others.map(|grade| format!(", {} {}", count(grade), grade.word())).collect();
    format!("{}; checks: {} ok{others}", found.join(", "), count(Grade::Ok))
}

fn json(reports: &[Report], here: Option<&NodeName>) -> Value {
    let finding = |it: &Finding| {
        json!({
            "grade": it.grade.word(),
            "found": it.cause.as_str(),
            "cure": it.cure_on(here),
            "command": it.command(),
            "run_on": it.on.as_ref().map(NodeName::as_str),
        })
    };
    let check = |Report { check, grade, findings }: &Report| {
        json!({
            "id": check.id,
            "wanted": check.wanted,
            "local": check.is_local,
            "grade": grade.word(),
            "findings": findings.iter().map(finding).collect::<Value>(),
        })
    };
    let count = |grade| findings(reports, grade).len();
    let checks: Value = reports.iter().map(check).collect();
    json!({"errors": count(Grade::Error), "warnings": count(Grade::Warning), "checks": checks})
}
