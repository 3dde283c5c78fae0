//! `--ignore`: the findings that an administrator overrules for one command, and the record of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::error::Error;
use super::options::Options;
use super::output::{Output, Tone, complain};
use crate::cluster::{Cluster, decisions};
use crate::policy::findings::sheet::Scope;
use crate::policy::findings::views::{Findings, Found, rows_named};
use crate::survey::snapshot::Snapshot;
use crate::sys::now;
use crate::types::{Decision, NodeName};

const ARGUMENT: &str = "ignored_findings";

/// All checks of a command obey its command line, however deep it makes them.
static GIVEN: OnceLock<Given> = OnceLock::new();

static MET: Mutex<Met> = Mutex::new(Met { told: BTreeSet::new(), unrecorded: BTreeMap::new() });

struct Given {
    ids: Vec<String>,
    reason: Option<String>,
    options: Options,
}

/// The findings that a check has met, and ignored.
struct Met {
    /// Each ID with its nodes, since the values in a cause change from one check to the next.
    told: BTreeSet<String>,
    /// By resource.
    unrecorded: BTreeMap<String, Vec<String>>,
}

/// The option, for each command that such a finding can hold up.
pub(super) fn option() -> Arg {
    Arg::new(ARGUMENT)
        .long("ignore")
        .value_name("ID")
        .action(ArgAction::Append)
        .value_delimiter(',')
        .value_parser(overrulable)
        .display_order(800)
        .help("Go on despite this finding; history records it")
}

fn overrulable(id: &str) -> Result<String, &'static str> {
    if rows_named(id).any(|row| row.may_be_ignored) {
        Ok(id.to_owned())
    } else if rows_named(id).any(|row| !row.forbids.is_empty()) {
        Err("that finding cannot be ignored, since data is at stake or the command could not work")
    } else {
        Err("no finding with that ID refuses a command; a refusal has its ID in brackets")
    }
}

/// Notes what the command line says, if its command has the option.
pub(super) fn note(mut command: &Command, mut matches: &ArgMatches, options: Options) {
    while let Some((name, inner)) = matches.subcommand() {
        (command, matches) = (command.find_subcommand(name).unwrap_or(command), inner);
    }
    if command.get_arguments().all(|it| it.get_id() != ARGUMENT) {
        return;
    }
    let ids = matches.try_get_many::<String>(ARGUMENT).ok().flatten().into_iter().flatten().cloned().collect();
    let reason = matches.try_get_one::<String>("reason").ok().flatten().cloned();
    let _ = GIVEN.set(Given { ids, reason, options });
}

pub(super) fn ids() -> &'static [String] {
    GIVEN.get().map_or(&[], |given| &given.ids)
}

/// The same as words for a command that runs later, or elsewhere.
pub(super) fn words() -> Vec<String> {
    ids().iter().map(|id| format!("--ignore={id}")).collect()
}

/// Overrules the named findings about a resource, and says so once for each.
pub(super) fn apply(findings: Findings, resource: &str) -> Findings {
    let Some(given) = GIVEN.get() else { return findings };
    let findings = findings.ignoring(&given.ids);
    let mut met = met();
    for Found { row, finding, .. } in findings.all().filter(|it| it.is_ignored && it.finding.scope != Scope::Nowhere) {
        if met.told.insert(format!("{resource} {} {:?}", row.id, finding.scope)) {
            let text = format!("ignored [{}]: {}", row.id, finding.cause);
            Output::new(&given.options).labelled(Tone::Warning, "warn  ", &text);
            met.unrecorded.entry(resource.to_owned()).or_default().push(text);
        }
    }
    findings
}

/// For a command that only schedules another, which will meet its own findings.
pub(super) fn forget_met() {
    met().unrecorded.clear();
}

/// Enters what was ignored since the last call in the history. The command goes on without that: its primary may be dying.
pub(super) fn record(command: &str, who: impl Fn(Option<&NodeName>) -> String) {
    let Some(Given { reason, options, .. }) = GIVEN.get() else { return };
    for (resource, what) in std::mem::take(&mut met().unrecorded) {
        let add = || -> Result<(), Error> {
            let Snapshot { cib, here, .. } = Snapshot::take(None, options.deadline(5))?;
            let (who, command, why) = (who(here.as_ref()), command.to_owned(), reason.clone());
            let decision = Decision { at: now().into(), who, command, why, what };
            Ok(decisions::add(&cib, &Cluster::new(&resource), decision, options.deadline(5))?)
        };
        add().unwrap_or_else(|error| complain(&format!("the history lacks what was ignored: {error}")));
    }
}

fn met() -> MutexGuard<'static, Met> {
    MET.lock().unwrap_or_else(PoisonError::into_inner)
}
