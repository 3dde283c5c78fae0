//! A node with an empty data directory that waits for a primary to clone from.
//!
//! No worker runs meanwhile: the marker beside the empty directory records the wait, and every monitor looks for a
//! primary. `start` returns 0, as it does during a clone, so that nothing needs a cleanup when the primary appears.
//! `stop` ends the wait by removing the marker, and the next `start` begins again.

use super::plan::Planner;
use super::words::condition_of;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::notes::Notebook;
use crate::agent::steps::report::Report;
use crate::instance::Instance;
use crate::instance::files::data_directory;
use crate::instance::rejoin::Marker;
use crate::policy::condition::Condition;
use crate::policy::rejoin::standing::{Prospect, Trouble, prospect};
use crate::survey::peers::Peers;
use crate::survey::primary::Primaries;
use crate::types::{ExitCode, Failure};

const NOBODY: &str = "empty, and no other node may become the primary";
const FILLED: &str = "not started: the data directory was filled";

/// Looks after an empty data directory.
pub(super) struct Waiting<'a> {
    instance: &'a Instance,
    notes: &'a Notebook,
    peers: Peers<'a>,
    planner: Planner<'a>,
    primaries: Primaries<'a>,
    report: Report<'a>,
}

impl<'a> Waiting<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            instance: &context.node.instance,
            notes: &context.notes,
            peers: Peers::new(&context.node),
            planner: Planner::new(context),
            primaries: Primaries::new(&context.node),
            report: Report::new(context),
        }
    }

    /// Publishes the state of the rejoin, and returns the monitor's exit code.
    pub(crate) fn report_progress(&self, marker: &Marker) -> ExitCode {
        self.report.publish(&condition_of(marker))
    }

    /// Begins the clone once there is a primary. The monitor reports "running" in any case: a recovery would change
    /// nothing.
    pub(crate) fn clone_or_keep_waiting(&self, marker: &Marker) -> Result<ExitCode, Failure> {
        let is_empty = data_directory::is_empty(self.instance);
        let primary = if is_empty { self.primaries.promoted().or_warn(None) } else { None };
        let found = prospect(is_empty, primary.is_some(), self.peers.other_candidates().or_warn(1));
        let (words, why) = match (found, primary) {
            (Prospect::Clone, Some(primary)) => {
                let planned = self.planner.plan_repair(&Trouble::Empty, &primary, None)?;
                self.planner.start_worker(&planned)?;
                return Ok(self.report_progress(&planned));
            }
            (Prospect::Clone | Prospect::Wait, _) => {
                self.notes.change(|notes| notes.refused = None);
                return Ok(self.report_progress(marker));
            }
            (Prospect::Nobody, _) => (NOBODY, self.nobody_in_words()),
            (Prospect::Filled, _) => return Ok(self.report_filled()),
        };
        self.notes.warn_once(&why);
        Ok(self.report.publish(&Condition::standby(words, Some(why))))
    }

    /// Reports that somebody has put an instance where the clone was to go.
    pub(crate) fn report_filled(&self) -> ExitCode {
        let why = self.filled_in_words();
        self.notes.warn_once(&why);
        self.report.publish(&Condition::standby(FILLED, Some(why)))
    }

    fn nobody_in_words(&self) -> String {
        format!(
            "{} is empty, there is no primary, and no other node has a promotion score above 0, so there is nothing to \
             clone: start a node that has the database, or stop the resource and put a copy of it on one node",
            self.instance.data_directory().display()
        )
    }

    fn filled_in_words(&self) -> String {
        format!(
            "{} was filled or replaced, so it is left alone; when it is complete, restart the resource on this node \
             to start it",
            self.instance.data_directory().display()
        )
    }
}
