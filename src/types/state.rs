//! The observed state of an instance, and the states that PostgreSQL reports as words.

use std::fmt;

/// The role of an instance in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Accepts writes.
    Primary,
    /// In recovery.
    Standby,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Primary => "primary",
            Role::Standby => "standby",
        })
    }
}

/// The state of the local instance when it was observed. Every policy is a `match` on this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The data directory or the server's programs are not on this node, and no server process
    /// runs. The text says what is missing.
    Absent(String),
    /// No server process: cleanly stopped, crashed, or never started since a backup. They are one
    /// state, because a start with `standby.signal` is right for each of them.
    Stopped,
    /// The postmaster is dead and server processes of this data directory remain.
    Orphaned {
        /// The role according to the instance's files.
        was: Role,
    },
    /// The server runs and does not accept connections yet: starting, or recovering from a crash.
    Starting,
    /// The server is shutting down.
    Stopping,
    /// The server answered a query.
    Running(Role),
    /// The server is alive and refuses the agent's login: too many clients, a missing role or database.
    Restricted {
        /// The role according to the instance's files.
        role: Role,
        /// The server's error message.
        why: String,
    },
    /// The postmaster is alive and does not answer in time.
    Silent {
        /// The role according to the instance's files.
        was: Role,
        /// What was tried and how it failed.
        why: String,
    },
}

/// `pg_stat_replication.state`: what a WAL sender is doing for its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderState {
    /// Connected, but not sending WAL yet.
    Startup,
    /// Sending WAL to a receiver that is still behind.
    Catchup,
    /// Sending WAL to a receiver that has caught up.
    Streaming,
    /// Sending a base backup.
    Backup,
    /// Shutting down.
    Stopping,
    /// The agent's role may not see the state: it lacks `pg_monitor`.
    Hidden,
    /// A word that this version of the agent does not know.
    Unknown,
}

impl SenderState {
    /// Reads the column, which is null when it is hidden.
    pub fn of(column: Option<&str>) -> Self {
        match column.unwrap_or_default() {
            "startup" => SenderState::Startup,
            "catchup" => SenderState::Catchup,
            "streaming" => SenderState::Streaming,
            "backup" => SenderState::Backup,
            "stopping" => SenderState::Stopping,
            "" => SenderState::Hidden,
            _ => SenderState::Unknown,
        }
    }

    /// Whether a standby may be receiving WAL. A hidden or unknown state gets the benefit of the doubt.
    pub fn may_send_wal(self) -> bool {
        match self {
            SenderState::Catchup | SenderState::Streaming | SenderState::Hidden | SenderState::Unknown => true,
            SenderState::Startup | SenderState::Backup | SenderState::Stopping => false,
        }
    }
}

/// "Database cluster state" in the output of `pg_controldata` (`dbState` in pg_controldata.c).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlState {
    /// Being initialized.
    StartingUp,
    /// Stopped cleanly as a primary.
    ShutDown,
    /// Stopped during recovery.
    ShutDownInRecovery,
    /// Writing its shutdown checkpoint.
    ShuttingDown,
    /// Replaying its own WAL after a crash.
    InCrashRecovery,
    /// Running, or crashed, as a standby or during a restore.
    InArchiveRecovery,
    /// Running, or crashed, as a primary.
    InProduction,
    /// Words that this version of the agent does not know.
    Unknown(String),
}

impl ControlState {
    /// Reads the words that `pg_controldata` prints with `LC_ALL=C`.
    pub fn of(words: &str) -> Self {
        let known = [
            Self::StartingUp,
            Self::ShutDown,
            Self::ShutDownInRecovery,
            Self::ShuttingDown,
            Self::InCrashRecovery,
            Self::InArchiveRecovery,
            Self::InProduction,
        ];
        known.into_iter().find(|state| state.words() == words).unwrap_or_else(|| Self::Unknown(words.to_owned()))
    }

    fn words(&self) -> &str {
        match self {
            Self::StartingUp => "starting up",
            Self::ShutDown => "shut down",
            Self::ShutDownInRecovery => "shut down in recovery",
            Self::ShuttingDown => "shutting down",
            Self::InCrashRecovery => "in crash recovery",
            Self::InArchiveRecovery => "in archive recovery",
            Self::InProduction => "in production",
            Self::Unknown(words) => words,
        }
    }
}

impl fmt::Display for ControlState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

/// What the postmaster says of itself in line 8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PostmasterStatus {
    /// Not taking connections yet.
    Starting,
    /// Shutting down.
    Stopping,
    /// Taking connections, as a primary or a hot standby.
    Ready,
    /// In recovery and not taking connections: not yet consistent, or `hot_standby` is off.
    Standby,
    /// The line is missing or says something else.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_and_unknown_states_are_cases_of_their_own() {
        assert_eq!([None, Some("UNKNOWN")].map(SenderState::of), [SenderState::Hidden, SenderState::Unknown]);
        assert_eq!(ControlState::of("shut down"), ControlState::ShutDown);
        assert_eq!(ControlState::of("unrecognized status code").to_string(), "unrecognized status code");
    }
}
