//! Counting the commits that a rejoin takes from the instance. [`crate::policy::rejoin::lost_commits`] judges them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::marker::Marker;
use super::source::Source;
use crate::instance::Instance;
use crate::instance::directories::{kept, own_files};
use crate::instance::files::control::{self, ControlData};
use crate::instance::files::settings;
use crate::instance::wal::{commits, reach};
use crate::policy::rejoin::lost_commits::{Waiting, judge};
use crate::sys::{Deadline, Owner};
use crate::types::{Common, History, LostCommits, Position, Timeline};

const TIME_LIMIT: Duration = Duration::from_secs(60);

/// The source's catalogs are those of the instance at the fork, unless somebody has changed them since.
const ALL_WAIT: &str = "select not exists (select from pg_db_role_setting, unnest(setconfig) as pair \
    where pair like 'synchronous_commit=%' \
    and lower(split_part(pair, '=', 2)) not in ('on', 'true', 'yes', '1', 'remote_apply'))";

/// A stopped instance, and the server that it is about to be rewound to or cloned from.
pub(super) struct Diverged<'a> {
    pub(super) instance: &'a Instance,
    pub(super) owner: &'a Owner,
    pub(super) source: &'a Source,
}

impl Diverged<'_> {
    pub(super) fn before_rewind(&self, marker: &Marker, control: &ControlData, fork: Position) -> LostCommits {
        let Ok(tally) = commits::tally_since(self.instance, fork, Deadline::after(TIME_LIMIT)) else {
            return LostCommits::Unknown;
        };
        let is_fork_covered = marker.covered_forks.contains(&fork.to_string());
        let waiting = Waiting {
            is_fork_covered,
            is_configured: is_fork_covered && self.makes_commits_wait(),
            max_connections: control.sizes.get("max_connections").and_then(|most| most.parse().ok()),
        };
        judge(tally, waiting)
    }

    /// The description of the old directory, for its `README.txt`. It has so many WAL files `left` to archive.
    pub(super) fn describe_before_clone(&self, marker: &Marker, home: &Path, left: usize) -> String {
        let Marker { why, node, .. } = marker;
        let is_unreadable = |name: &PathBuf| own_files::is_unreadable(&home.join(name));
        let is_spare =
            marker.spare && left == 0 && own_files::list(home).is_ok_and(|own| !own.iter().any(is_unreadable));
        let worth = match (is_spare, marker.requested) {
            (true, true) => format!("{}\n{}\n", kept::SPARE, kept::ON_REQUEST),
            (true, false) => format!("{}\n", kept::SPARE),
            (false, _) if marker.touched => kept::lines_for(LostCommits::Unknown),
            (false, _) => kept::lines_for(self.before_clone(marker)),
        };
        let what = match marker.first_kept().filter(|_| marker.touched) {
            Some(first) => format!(
                "The half rewound data directory of {node}, which cannot be started. What only this node had is in {}.",
                first.display()
            ),
            None => format!("The whole data directory of {node}."),
        };
        format!("{worth}Why: {why}\n{what}\nWAL files not archived yet: {left}")
    }

    /// An instance that cannot be rewound may have left the cluster's history earlier than the history files say. So this
    /// count never clears it.
    fn before_clone(&self, marker: &Marker) -> LostCommits {
        let fork = self.fork(Timeline(marker.timeline));
        match fork.map(|fork| commits::tally_since(self.instance, fork, Deadline::after(TIME_LIMIT))) {
            Some(Ok(tally)) if tally.commits > 0 => LostCommits::MaybeAcknowledged(tally.commits),
            Some(_) | None => LostCommits::Unknown,
        }
    }

    fn fork(&self, theirs: Timeline) -> Option<Position> {
        let deadline = Deadline::after(TIME_LIMIT);
        let own =
            reach::whole_wal(self.instance, &control::read(self.instance, deadline).ok()?, deadline).ok()?.history;
        let text = self.source.ask(self.instance, self.owner, &read_history(theirs), deadline).ok()?;
        let Common::Until(end) = own.common(&History::of_file(theirs, &text).ok()?) else { return None };
        Some(Position { timeline: own.last().timeline, end })
    }

    fn makes_commits_wait(&self) -> bool {
        let deadline = Deadline::after(TIME_LIMIT);
        let own = |name| settings::read_one(self.instance, name, deadline);
        own("synchronous_standby_names").is_some()
            && matches!(own("synchronous_commit").as_deref(), Some("on" | "remote_apply"))
            && self.source.ask(self.instance, self.owner, ALL_WAIT, deadline).is_ok_and(|answer| answer == "t")
    }
}

/// The query for a history file. It needs no privilege that `pg_rewind` does not.
pub(super) fn read_history(timeline: Timeline) -> String {
    format!("select encode(pg_read_binary_file('pg_wal/{}', 0, 1000000, true), 'escape')", timeline.history_file())
}
