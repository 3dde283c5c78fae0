//! What a round writes down about its administrators.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::campaign::record::Micros;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Session {
    /// In the order in which they began.
    pub typed: Vec<Typed>,
    pub statuses: Vec<Status>,
    /// The failed actions that Pacemaker listed after the commands.
    pub failures: Vec<String>,
    /// The commands of `status` that were run afterwards.
    pub followed: Vec<String>,
    /// What `status` still said when the time for that was up.
    pub unresolved: Option<String>,
}

/// A command, with the node or the number that it is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    Switchover(Option<String>),
    Drain(String),
    Return(String),
    Drill(String),
    /// Without a node, all of them.
    Restart(Option<String>),
    RestartInPlace(String),
    Reinit(String),
    Reload,
    /// Sets `work_mem` to so many kB.
    Settings(u64),
    /// Adds a rule for the role with this number.
    Hba(u64),
    Pause,
    Resume,
}

impl Command {
    pub(crate) fn line(&self) -> String {
        let words = match self {
            Self::Switchover(Some(node)) => format!("switchover --to {node}"),
            Self::Switchover(None) => "switchover".to_owned(),
            Self::Drain(node) => format!("node drain {node} --grace 6s"),
            Self::Return(node) => format!("node return {node} --wait 200s"),
            Self::Drill(node) => format!("drill {node} --wait 200s"),
            Self::Restart(Some(node)) => format!("restart {node}"),
            Self::Restart(None) => "restart".to_owned(),
            Self::RestartInPlace(node) => format!("restart --in-place {node}"),
            Self::Reinit(node) => format!("reinit {node} --wait 200s"),
            Self::Reload => "reload".to_owned(),
            Self::Settings(size) => format!("settings set work_mem={size}kB"),
            Self::Hba(role) => format!("hba add 'host nowhere role{role} 198.51.100.0/24 reject'"),
            Self::Pause => "pause".to_owned(),
            Self::Resume => "resume".to_owned(),
        };
        format!("pgbaton {words}")
    }

    /// Whether it may stop the primary on this node.
    pub(crate) fn may_stop(&self, primary: &str) -> bool {
        match self {
            Self::Switchover(_) | Self::Restart(None) => true,
            Self::Drain(node) | Self::Drill(node) | Self::Restart(Some(node)) | Self::RestartInPlace(node) => {
                node == primary
            }
            Self::Return(_) | Self::Reinit(_) | Self::Reload | Self::Settings(_) | Self::Hba(_) => false,
            Self::Pause | Self::Resume => false,
        }
    }
}

/// The exit code that promises that nothing was changed.
pub(crate) const REFUSED: i32 = 107;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Typed {
    pub command: Command,
    /// Who has typed it, counted from 0.
    pub administrator: usize,
    /// The node that it was typed on.
    pub node: String,
    /// From before the first picture until after the second.
    pub began: Micros,
    pub ended: Micros,
    /// `None` if it did not end in time.
    pub code: Option<i32>,
    pub said: String,
    pub before: Picture,
    pub after: Picture,
}

/// The cluster as the lab sees it, without asking pgbaton.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Picture {
    /// Those that answer.
    pub servers: BTreeMap<String, Server>,
    pub boots: BTreeMap<String, Option<String>>,
    /// The whole data directories that each node has kept aside.
    pub kept: BTreeMap<String, BTreeSet<String>>,
    pub standby_mode: Vec<String>,
    pub bans: Vec<String>,
    pub is_paused: bool,
    pub is_drain_on_record: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Server {
    pub is_primary: bool,
    pub started: String,
    pub reloaded: String,
    pub work_mem: u64,
    /// The numbers of the roles that [`Command::Hba`] has given a rule.
    pub roles: BTreeSet<u64>,
    /// The standbys that stream from it, and those of them that confirm commits.
    pub streaming: BTreeSet<String>,
    pub confirming: BTreeSet<String>,
}

impl Picture {
    pub(crate) fn primary(&self) -> Option<(&str, &Server)> {
        self.servers.iter().find(|(_, server)| server.is_primary).map(|(node, server)| (node.as_str(), server))
    }

    pub(crate) fn primary_node(&self) -> Option<&str> {
        self.primary().map(|(node, _)| node)
    }

    pub(crate) fn streams(&self, node: &str) -> bool {
        self.primary().is_some_and(|(_, primary)| primary.streaming.contains(node))
    }
}

/// One `pgbaton status`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Status {
    pub node: String,
    pub asked: Micros,
    pub answered: Micros,
    pub code: i32,
    pub summary: String,
    pub primary: Option<String>,
}
