//! What every step of a rewind works with, and the questions that several steps ask.

use std::time::Duration;

use crate::instance::Instance;
use crate::instance::directories::lock::Lock;
use crate::instance::files::control::{self, ControlData};
use crate::instance::files::settings;
use crate::instance::rejoin::lost_commits::read_history;
use crate::instance::rejoin::marker::Marker;
use crate::instance::rejoin::source::Source;
use crate::policy::rejoin::attempt::RewindError;
use crate::policy::rejoin::rewind_failure::judge_query;
use crate::sys::{Deadline, Owner};
use crate::types::{ParsePositionError, Timeline};

/// Long enough for a copy of any size; terminating the worker is the agent's business.
pub(super) const LONG: Duration = Duration::from_hours(168);
pub(super) const SHORT: Duration = Duration::from_secs(60);

pub(super) fn unreadable_history(error: ParsePositionError) -> String {
    format!("the source's history cannot be read: {error}")
}

/// Everything that a rewind works with.
pub(in crate::instance::rejoin) struct Rewind<'a> {
    pub(in crate::instance::rejoin) instance: &'a Instance,
    pub(in crate::instance::rejoin) owner: Owner,
    pub(in crate::instance::rejoin) source: Source,
    pub(in crate::instance::rejoin) lock: &'a Lock,
}

impl Rewind<'_> {
    /// Runs one statement on the source.
    pub(super) fn ask(&self, sql: &str, deadline: Deadline) -> Result<String, String> {
        self.source.ask(self.instance, &self.owner, sql, deadline)
    }

    /// Like `ask`, and a failure is for an administrator to correct if it repeats while the source accepts replication
    /// connections. The message cannot tell that, because it is in the source's language.
    pub(super) fn ask_or_refuse(&self, sql: &str, limit: Duration, cure: &str) -> Result<String, RewindError> {
        let ask = || self.ask(sql, Deadline::after(limit));
        ask().or_else(|why| match self.source.identify(self.instance, &self.owner) {
            Ok(_) => ask().map_err(|why| RewindError::ByHand(format!("{why}; {cure}"))),
            Err(_) => Err(judge_query(why)),
        })
    }

    /// The names of the source's WAL files. The query needs no privilege that `pg_rewind` does not.
    pub(super) fn wal_of_source(&self) -> Option<String> {
        let sql = "select pg_ls_dir('pg_wal', true, false)";
        let names = self.ask(sql, Deadline::after(SHORT));
        names.map_err(|e| log::info!("cannot list the source's WAL: {e}")).ok()
    }

    pub(super) fn archive_mode(&self) -> Option<String> {
        settings::read_one(self.instance, "archive_mode", Deadline::after(SHORT))
    }

    pub(super) fn has_archive(&self) -> bool {
        settings::read_one(self.instance, "restore_command", Deadline::after(SHORT)).is_some()
    }

    pub(super) fn history_of_source(&self, marker: &Marker) -> Result<String, RewindError> {
        self.ask(&read_history(Timeline(marker.timeline)), Deadline::after(SHORT)).map_err(judge_query)
    }

    pub(super) fn control_data(&self) -> Result<ControlData, String> {
        control::read(self.instance, Deadline::after(SHORT)).map_err(|e| e.to_string())
    }
}
