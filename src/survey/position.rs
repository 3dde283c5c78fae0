//! How far the WAL of this instance reaches, in whatever state it is.

use std::time::Duration;

use super::directory::Directory;
use super::node::{Node, ONE_LOOK};
use crate::instance::files::control;
use crate::instance::process::processes;
use crate::instance::rejoin::supervisor;
use crate::instance::server::observe;
use crate::instance::wal::reach;
use crate::instance::{Instance, Session, position};
use crate::policy::election::ballots::{VoteSource, vote_source};
use crate::policy::lifecycle::promote::is_done;
use crate::policy::rejoin::marker::Stage;
use crate::sys::Deadline;
use crate::types::{Position, Role, State, Vote};

/// How long a node waits for the position of its own instance. Another node's recovery may be waiting for this
/// notification to end; the election's own timeout spans all attempts.
pub const ONE_ATTEMPT: Duration = Duration::from_secs(15);

/// Finds this instance's WAL position.
#[derive(Debug)]
pub struct Positions<'a> {
    instance: &'a Instance,
    deadline: Deadline,
    directory: Directory<'a>,
}

impl<'a> Positions<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { instance: &node.instance, deadline: node.deadline, directory: Directory::new(node) }
    }

    /// Whether this server has replayed its WAL although it accepts no connections.
    pub fn is_replayed_but_closed(&self) -> bool {
        let control = control::read(self.instance, self.deadline);
        let follows =
            reach::recovers_as_standby(self.instance) && control.is_ok_and(|control| control.is_in_archive_recovery());
        follows && is_done(&position::vote_by_files(self.instance, self.deadline.at_most(ONE_ATTEMPT)))
    }

    /// This node's current vote, and whether another attempt may yield more. The connection is kept in `session`.
    pub fn own_vote(&self, session: &mut Option<Session>) -> (Vote, bool) {
        let look = self.deadline.at_most(Duration::from_secs(2));
        if session.is_none() {
            if !processes::is_running(self.instance) && self.directory.holds_nothing() {
                return (Vote::Void, false);
            }
            if matches!(supervisor::rejoining(self.instance), Ok(Stage::UnderWay(_))) {
                let at_least = position::vote_by_files(self.instance, self.deadline.at_most(ONE_ATTEMPT)).at_least();
                let why = "it is about to be rewound or cloned, and the worker for that has not exited".to_owned();
                return (Vote::Unknown { why, at_least }, true);
            }
            let found = observe::observe(self.instance, look);
            let Some(open) = found.session else { return self.vote_without_connection(&found.state) };
            *session = Some(open);
        }
        // A disk may be slow.
        let disk = self.deadline.at_most(ONE_ATTEMPT);
        match session.as_ref().map(|session| position::vote(self.instance, session, disk)) {
            Some(Ok(vote)) => {
                let may_change = vote.may_change();
                (vote, may_change)
            }
            Some(Err(error)) => {
                *session = None;
                self.vote_without_connection(&State::Silent { was: Role::Standby, why: error.to_string() })
            }
            None => (Vote::Silent, true),
        }
    }

    /// The vote of an instance without an SQL connection, from its files or a replication connection.
    fn vote_without_connection(&self, state: &State) -> (Vote, bool) {
        let disk = self.deadline.at_most(ONE_ATTEMPT);
        let unknown = |why: &str, at_least| Vote::Unknown { why: why.to_owned(), at_least };
        let found = match vote_source(state, reach::recovers_as_standby(self.instance)) {
            VoteSource::Primary => return (Vote::Primary, false),
            VoteSource::Nothing(why) => unknown(why, None),
            VoteSource::Replication => position::vote_by_replication(self.instance, disk),
            VoteSource::Files => position::vote_by_files(self.instance, disk),
            VoteSource::AtLeastFiles(why) => unknown(why, position::vote_by_files(self.instance, disk).at_least()),
        };
        let may_change = matches!(found, Vote::Unknown { .. }) && !matches!(state, State::Stopped | State::Absent(_));
        (found, may_change)
    }

    /// Whether the server has no WAL left to replay, either locally or in its archive; false if unknown.
    pub fn has_no_wal_left(&self, session: &Session) -> bool {
        position::waits_for_wal(session, self.deadline.at_most(ONE_LOOK)).unwrap_or(false)
    }

    /// The timeline and WAL position of this running standby, if they can be determined.
    pub fn current_position(&self, session: &Session) -> Option<Position> {
        position::end_of_wal(self.instance, session, self.deadline.at_most(ONE_LOOK))
    }
}
