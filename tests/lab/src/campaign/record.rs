//! What a campaign writes down: everything that the checker decides from and the reports are made of. It is kept as JSON, so
//! that a finding can be checked again without the cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::commands::record::Session;
use super::fault::{Fault, Kind};
use crate::cluster::claim::Claim;
use crate::harness::conditions::Condition;
use crate::profile::Profile;

/// Microseconds since the campaign's start, by the machine's monotonic clock: one clock for clients, nodes and faults.
pub(crate) type Micros = u64;

/// A position in the WAL, in bytes.
pub(crate) type Lsn = u64;

/// A whole campaign.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Campaign {
    pub seed: u64,
    pub agent: String,
    pub nodes: Vec<String>,
    /// Whether a commit waits for a standby: then no acknowledged row may be lost.
    pub synchronous: bool,
    /// What the cluster was like.
    #[serde(default)]
    pub profile: Profile,
    #[serde(default)]
    pub run: Run,
    pub rounds: Vec<Round>,
}

/// When a campaign was made, and with what: long runs add up over days, and count for the build that they were made with.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// Its beginning, as `2026-12-25 18:40` in UTC.
    pub began: String,
    /// The first digits of the SHA-256 of this agent's binary; empty for the other agents.
    pub build: String,
}

/// One fault, or two that overlap, and what came of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Round {
    pub number: usize,
    pub began: Micros,
    pub ended: Micros,
    pub strikes: Vec<Strike>,
    /// What the clients did from shortly before the first strike until full strength.
    pub writes: Vec<Write>,
    pub reads: Vec<Read>,
    /// What each node's instance told of itself, as often as it could be asked.
    pub sights: Vec<Sight>,
    /// Where the watchers have failed, so that sights are missing.
    #[serde(default)]
    pub unwatched: Vec<String>,
    /// Set if the client with libpq's defaults has got no answer from the healed cluster.
    #[serde(default)]
    pub hang: Option<Hang>,
    /// Under the agent's `sync`: what the cluster was like while a client was not served.
    #[serde(default)]
    pub views: Vec<View>,
    pub promotions: Vec<Promotion>,
    /// Megabytes of WAL that were written beside the clients.
    #[serde(default)]
    pub load_mb: u64,
    /// What made the round slow, and on which node.
    #[serde(default)]
    pub condition: Option<(Condition, String)>,
    /// What administrators have typed.
    #[serde(default)]
    pub session: Session,
    pub aftermath: Aftermath,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Hang {
    OnFirstConnection,
    AfterReconnecting,
}

/// A fault as it was really made.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Strike {
    pub kind: Kind,
    pub fault: Fault,
    /// The nodes that were hit, as their roles were then.
    pub nodes: Vec<String>,
    /// Whether the primary's node was among them.
    pub hit_primary: bool,
    /// Whether its kind takes the primary's node, its instance or its links away, so that what was not sent may be lost.
    pub primary_lost: bool,
    pub began: Micros,
    /// When it was over by itself (a thaw, a heal, room on the volume); the same as `began` where there is nothing to end.
    pub ended: Micros,
    /// Why it could not be made, when it could not.
    pub failed: Option<String>,
}

/// One attempt of a client to write a row. Every attempt has a number of its own: none is tried twice.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Write {
    pub client: i32,
    pub n: i64,
    /// Where it was sent: a node's name, or the virtual address.
    pub target: String,
    pub sent: Micros,
    pub outcome: Outcome,
}

/// What a client knows of its write.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// The server said that it is committed; `lsn` is the server's flush position at that time, where it was told.
    Acknowledged { at: Micros, node: String, timeline: u32, lsn: Option<Lsn> },
    /// The server said no: it is certain that the row is not there.
    Refused { at: Micros, reason: String },
    /// Nobody knows: the connection ended, or no answer came in time.
    Unknown { at: Micros, reason: String },
}

impl Write {
    /// When the client had its answer, or gave up.
    pub(crate) fn settled(&self) -> Micros {
        match &self.outcome {
            Outcome::Acknowledged { at, .. } | Outcome::Refused { at, .. } | Outcome::Unknown { at, .. } => *at,
        }
    }
}

/// One look of a client at the rows of one writing client.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Read {
    pub target: String,
    pub sent: Micros,
    pub answered: Micros,
    /// Who answered, and as what.
    pub node: String,
    pub standby: bool,
    pub timeline: u32,
    /// Whose rows were counted.
    pub client: i32,
    /// Rows of that client that were seen, and the highest number among them.
    pub count: i64,
    pub highest: i64,
}

/// What an instance told of itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Sight {
    pub node: String,
    pub asked: Micros,
    pub answered: Micros,
    /// Tells one run of the server from the next.
    pub server_started: String,
    pub standby: bool,
    pub timeline: u32,
    /// What is safe on its disk: a primary's flush position; a standby's received position, or what it has replayed if that
    /// is more.
    pub lsn: Lsn,
}

/// The cluster as Pacemaker showed it, on a node with quorum if there was one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct View {
    pub at: Micros,
    pub quorum: bool,
    pub maintenance: bool,
    pub online: Vec<String>,
    /// Nodes that are lost and not yet fenced.
    pub unclean: Vec<String>,
    pub promoted: Vec<String>,
    pub unpromoted: Vec<String>,
    /// The record of synchronous commits, where it could be read.
    pub claim: Option<Claim>,
    /// Under `sync=strict`: the standbys that stream, and have flushed what the primary had at the look before.
    pub streaming: Vec<String>,
    /// Promotions that were refused for the record's sake since the look before, as they were logged.
    pub refusals: Vec<String>,
}

/// A change of the timeline, from the history file of the new one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Promotion {
    pub node: String,
    pub timeline: u32,
    /// The timeline before it, and where it ends.
    pub parent: u32,
    pub fork: Lsn,
    /// When the new primary was first seen as such: by an acknowledgement, a read or a sight.
    pub seen: Micros,
}

/// The cluster after a round.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Aftermath {
    /// From the end of the last strike to full strength; `None` when it was not reached in time.
    pub healed_after: Option<Micros>,
    /// What was missing to full strength, when it was not reached.
    pub missing: Option<String>,
    /// Who was the primary at last.
    pub survivor: Option<String>,
    /// The survivor's rows of this round's clients: `client` to (`n` to how often).
    pub rows: BTreeMap<i32, BTreeMap<i64, u64>>,
    /// Each client's rows in the order in which the survivor's WAL has their commits (by commit timestamp and transaction).
    pub order: BTreeMap<i32, Vec<i64>>,
    /// Failed actions as `crm_mon` lists them.
    pub failures: Vec<String>,
    /// Nodes that lost their power in this round, by fault or by fencing.
    pub power_lost: Vec<String>,
    pub kept: Vec<KeptAside>,
    /// What a person would have had to do, as the agent's documentation says, and the harness did.
    pub manual_steps: Vec<String>,
    /// What is wrong with the second database cluster, or with what either has of the other.
    #[serde(default)]
    pub neighbour: Vec<String>,
    #[serde(default)]
    pub costs: Costs,
}

/// What the agent has cost in a round.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Costs {
    /// By node, why the agent has restarted the server of its own accord.
    pub restarts: BTreeMap<String, Vec<String>>,
    /// By node, how many actions have failed.
    pub failures: BTreeMap<String, usize>,
    /// The agent's sessions that remain at full strength.
    pub sessions: Vec<String>,
    /// The lines that were logged too often.
    pub repeats: Vec<String>,
}

/// A directory that was kept aside in a round.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeptAside {
    pub node: String,
    pub directory: String,
    pub timeline: u32,
    pub fork: Lsn,
    /// Whether it is a whole data directory, as before a clone, and not WAL alone.
    #[serde(default)]
    pub whole: bool,
    /// How far its WAL goes.
    pub end: Option<Lsn>,
    /// The clients' rows that are in it: `client` to the numbers.
    pub rows: BTreeMap<i32, Vec<i64>>,
}

/// What the checker found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub round: usize,
    pub verdict: Verdict,
    /// One line: what, which values, where to look.
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    Lost,
    Invented,
    Doubled,
    OutOfOrder,
    Split,
    Stale,
    Unhealed,
    Destroyed,
    Neighbour,
    Hung,
    Refused,
    /// Under the agent's `sync`, a row that a client has read is gone.
    Vanished,
    /// A command's exit code is not what it has done.
    Untrue,
    /// A command has left commits with one copy.
    OneCopy,
    /// Commands alone have made clients wait or fail.
    Disturbed,
    /// `status` contradicts the clients, or its advice leads nowhere.
    Misleading,
    /// A watcher has failed, so the round proves less than it seems to.
    Unwatched,
    /// The agent has restarted a server, kept a session or repeated a line without a reason.
    Costly,
}
