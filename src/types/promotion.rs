//! One promotion, as people read about it afterwards. Nothing is decided on these values.

use std::time::Duration;

use super::lsn::{Lsn, Timeline};
use super::moment::Moment;
use super::node::NodeName;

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
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Switchover => "switchover",
            Self::Failover => "failover",
            Self::InPlace => "in place",
            Self::ColdStart => "cold start",
        }
    }
}

/// An entry in the ledger of promotions.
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
    /// `failover from srv3`, or `cold start`.
    #[must_use]
    pub fn how_in_words(&self) -> String {
        match (self.how, &self.previous) {
            (Succession::Switchover | Succession::Failover, Some(from)) => format!("{} from {from}", self.how.words()),
            _ => self.how.words().to_owned(),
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
