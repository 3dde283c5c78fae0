//! `--ignore`: the findings that an administrator overrules for one command, and the record of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use clap::{Arg, ArgAction};

use super::command_line::{CommandLine, IGNORE};
use super::error::Error;
use super::output::{Output, Tone, complain};
use super::timeouts::Timeouts;
use super::turn::user_at;
use crate::cluster::{Cluster, decisions};
use crate::policy::findings::finding::Scope;
use crate::policy::findings::views::{Findings, Found, rows_named};
use crate::survey::snapshot::Snapshot;
use crate::sys::now;
use crate::types::Decision;

/// The option, for each command that such a finding can hold up.
pub(super) fn option() -> Arg {
    Arg::new(IGNORE)
        .long("ignore")
        .value_name("ID")
        .action(ArgAction::Append)
        .value_delimiter(',')
        .value_parser(overrulable)
        .display_order(800)
        .help("Go on despite the issue with this ID; pgbaton history records that")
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

/// All checks of a command obey its `--ignore`, however deep it makes them.
pub struct Ignored {
    ids: Option<Vec<String>>,
    met: Mutex<Met>,
}

/// The findings that a check has met, and ignored.
#[derive(Default)]
struct Met {
    /// Each ID with its nodes, since the values in a cause change from one check to the next.
    told: BTreeSet<String>,
    /// By resource.
    unrecorded: BTreeMap<String, Vec<String>>,
}

impl Ignored {
    pub fn new(ids: Option<Vec<String>>) -> Self {
        Ignored { ids, met: Mutex::default() }
    }

    pub fn contains(&self, id: &str) -> bool {
        self.ids.iter().flatten().any(|given| given == id)
    }

    /// The options for a command that runs later, or elsewhere.
    pub fn words(&self) -> Vec<String> {
        self.ids.iter().flatten().map(|id| format!("--ignore={id}")).collect()
    }

    /// Overrules the named findings about a resource, and says so once for each.
    pub fn apply(&self, findings: Findings, resource: &str, out: Output) -> Findings {
        let Some(ids) = &self.ids else { return findings };
        let findings = findings.ignoring(ids);
        let mut met = self.met();
        for Found { row, finding, .. } in
            findings.all().filter(|it| it.is_ignored && it.finding.scope != Scope::Nowhere)
        {
            if met.told.insert(format!("{resource} {} {:?}", row.id, finding.scope)) {
                let text = format!("ignored [{}]: {}", row.id, finding.cause);
                out.labelled(Tone::Warning, "warn  ", &text);
                met.unrecorded.entry(resource.to_owned()).or_default().push(text);
            }
        }
        findings
    }

    /// For a command that only schedules another, which will meet its own findings.
    pub fn forget_met(&self) {
        self.met().unrecorded.clear();
    }

    /// Enters what was ignored since the last call in the history. The command goes on without that: its primary
    /// may be dying.
    pub fn record(&self, line: &CommandLine, timeouts: &Timeouts) {
        for (resource, what) in std::mem::take(&mut self.met().unrecorded) {
            let add = || -> Result<(), Error> {
                let Snapshot { cib, here, .. } = Snapshot::take(None, timeouts.deadline(5))?;
                let (who, command, why) = (user_at(here.as_ref()), line.name.clone(), line.reason.clone());
                let decision = Decision { at: now().into(), who, command, why, what };
                Ok(decisions::add(&cib, &Cluster::new(&resource), decision, timeouts.deadline(5))?)
            };
            add().unwrap_or_else(|error| complain(&format!("the history lacks what was ignored: {error}")));
        }
    }

    fn met(&self) -> MutexGuard<'_, Met> {
        self.met.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
