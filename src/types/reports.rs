//! What the nodes report for the administrator's commands: their instances, the directories kept aside, and the
//! promotion history. No election is decided on these values.

use std::collections::BTreeMap;
use std::time::Duration;

use super::lsn::{Lsn, Position, Timeline};
use super::moment::Moment;
use super::node::NodeName;
use super::order::Reply;

/// What a node tells about its instance. No election depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct About {
    /// The version of pgbaton.
    pub agent: String,
    /// The version of the running server, like `15.8`.
    pub version: Option<String>,
    /// The timeline that it writes, or last followed.
    pub timeline: Option<Timeline>,
    /// The running values of the five settings that a standby must not have lower than its primary.
    pub sizes: BTreeMap<String, String>,
    /// The settings that wait for a restart.
    pub pending: Vec<Pending>,
    /// The digest of the value of the parameter `settings` that this node has dealt with last.
    pub settings: Option<u64>,
    /// Why that value is not in effect here.
    pub refusal: Option<String>,
    /// The names in it for which something else takes precedence here, such as `ALTER SYSTEM`.
    pub overridden: Vec<String>,
    /// The id of the last order for this node, and what became of it.
    pub reply: Option<(u64, Reply)>,
}

/// A setting whose configured value takes effect at the next restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its name.
    pub name: String,
    /// The running and the configured value, for the five settings that a standby must not have lower than its primary.
    pub values: Option<(u32, u32)>,
}

/// What a list says about a kept directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptAside {
    /// What follows `.kept-` in its name: `<time>-<timeline>-<fork>`, unless somebody has renamed it.
    pub name: String,
    /// The size of its files, unless counting took too long.
    pub bytes: Option<u64>,
    /// The commits in it that the primary lacks.
    pub commits: LostCommits,
    /// `None` unless an upgrade or its rollback has kept it.
    pub version: Option<KeptVersion>,
}

/// The commits of clients that a kept directory holds, and the primary lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostCommits {
    /// There are none.
    None,
    /// So many, which all still waited for a synchronous standby.
    Unacknowledged(u64),
    /// So many, of which clients may have been told.
    MaybeAcknowledged(u64),
    /// They could not be counted.
    Unknown,
}

impl LostCommits {
    pub fn count(self) -> Option<u64> {
        match self {
            LostCommits::None => Some(0),
            LostCommits::Unacknowledged(count) | LostCommits::MaybeAcknowledged(count) => Some(count),
            LostCommits::Unknown => None,
        }
    }

    pub fn may_exist(self) -> bool {
        self != LostCommits::None
    }

    /// Only a person removes such commits.
    pub fn may_be_acknowledged(self) -> bool {
        matches!(self, LostCommits::MaybeAcknowledged(_) | LostCommits::Unknown)
    }
}

impl KeptAside {
    /// When it was kept.
    pub fn since(&self) -> Option<Moment> {
        self.name.split('-').next()?.parse().ok()
    }

    /// Where the WAL that a rewind has kept leaves the cluster's history. A clone keeps everything, and names no fork.
    pub fn fork(&self) -> Option<Position> {
        let (timeline, fork) = self.name.split_once('-')?.1.split_once('-')?;
        let end = fork.replace('-', "/").parse().ok().filter(|end| *end != Lsn(0))?;
        Some(Position { timeline: timeline.parse().ok()?, end })
    }
}

/// What an upgrade or its rollback has kept aside: the data directory of another major version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptVersion {
    pub major: u32,
    /// It shares its files with a later version's directory, and must never be started.
    pub is_linked: bool,
}

/// How a node came to be the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Succession {
    /// Another node served until it was demoted.
    Switchover,
    /// Another node failed or was lost.
    Failover,
    /// The same node was restarted, or promoted again.
    InPlace,
    /// This instance was started when there was no primary.
    ColdStart,
}

impl Succession {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Switchover, Self::Failover, Self::InPlace, Self::ColdStart];

    /// Its name for people.
    pub fn words(self) -> &'static str {
        match self {
            Self::Switchover => "switchover",
            Self::Failover => "failover",
            Self::InPlace => "in place",
            Self::ColdStart => "cold start",
        }
    }
}

/// An entry in the promotion history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promotion {
    /// The timeline that it created.
    pub timeline: Timeline,
    /// The promoted node.
    pub node: NodeName,
    /// When, by that node's clock.
    pub at: Moment,
    /// How it came about.
    pub how: Succession,
    /// Where the timeline begins.
    pub fork: Lsn,
    /// The primary that was on record before.
    pub previous: Option<NodeName>,
    /// How long there was no primary. Only one that hands over can tell when that began.
    pub without: Option<Duration>,
    /// Who asked for it, as `alice@srv3`.
    pub who: Option<String>,
    /// The reason that was given, or else what Pacemaker acted on.
    pub why: Option<String>,
}

impl Promotion {
    /// How it came about. An activation, a restore and an upgrade are stored as cold starts, which every version can
    /// read. Nobody asks for a real one.
    pub fn kind(&self) -> &'static str {
        if self.previous.as_ref().is_some_and(NodeName::is_other_site) {
            "activation"
        } else if self.how == Succession::ColdStart && self.who.is_some() {
            if self.is_restore() { "restore" } else { "upgrade" }
        } else {
            self.how.words()
        }
    }

    pub fn is_restore(&self) -> bool {
        self.how == Succession::ColdStart && self.who.is_some() && self.previous.is_none()
    }

    /// `failover from srv3`, or `cold start`.
    pub fn how_in_words(&self) -> String {
        match (self.how, &self.previous) {
            (Succession::Switchover | Succession::Failover, Some(from)) => format!("{} from {from}", self.how.words()),
            _ => self.kind().to_owned(),
        }
    }
}

/// Who asks for a switchover, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intent {
    /// The timeline of the primary that is to hand over. The intent says nothing about any other.
    pub leaving: Timeline,
    /// When it lapses.
    pub until: Moment,
    /// The person, as `alice@srv3`.
    pub who: String,
    /// The reason that was given.
    pub why: Option<String>,
}
