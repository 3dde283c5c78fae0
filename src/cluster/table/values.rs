//! The values that have no type elsewhere, and the codecs that a line describes. Any other codec is in the module that
//! reads and writes its attribute.

use std::time::Duration;

use super::row::Codec;
use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::WalSet;
use crate::types::ReasonKind;
use crate::types::{Ballot, History, Hold, Lsn, Order, Promotion, Record, Score, Timeline};

macro_rules! as_displayed {
    ($($value:ty),*) => {$(
        impl Codec for $value {
            fn parse(text: &str) -> Option<Self> {
                text.parse().ok()
            }

            fn print(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

as_displayed!(Ballot, Extent, History, Hold, Lsn, Record, Score, String, Timeline, WalSet, u32);

impl Codec for Order {
    fn parse(text: &str) -> Option<Self> {
        Order::parse(text)
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

/// In place of a codec, for a text whose module takes it apart itself.
#[derive(Debug)]
pub enum InModule {}

/// The timeline that a promotion is about to create: `<revision> <timeline>`. Further words are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announced(pub Timeline);

impl Codec for Announced {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        words.next()?.parse::<u32>().ok()?;
        words.next()?.parse().ok().map(Announced)
    }

    fn print(&self) -> String {
        format!("1 {}", self.0)
    }
}

/// Whether a refusal has counted a node's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    New,
    Counted,
}

impl Codec for Mark {
    fn parse(text: &str) -> Option<Self> {
        [Mark::New, Mark::Counted].into_iter().find(|mark| mark.print() == text)
    }

    fn print(&self) -> String {
        match self {
            Mark::New => "new".to_owned(),
            Mark::Counted => "counted".to_owned(),
        }
    }
}

/// How far a checkpoint is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    Asked,
    Begun,
}

impl Codec for Checkpoint {
    fn parse(text: &str) -> Option<Self> {
        [Checkpoint::Asked, Checkpoint::Begun].into_iter().find(|stage| stage.print() == text)
    }

    fn print(&self) -> String {
        match self {
            Checkpoint::Asked => "asked".to_owned(),
            Checkpoint::Begun => "begun".to_owned(),
        }
    }
}

/// When the demotion of a timeline's primary was due: `<timeline> <ms since 1970>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handover {
    pub timeline: Timeline,
    pub at: Duration,
}

impl Codec for Handover {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let timeline = words.next()?.parse().ok()?;
        Some(Handover { timeline, at: Duration::from_millis(words.next()?.parse().ok()?) })
    }

    fn print(&self) -> String {
        format!("{} {}", self.timeline, self.at.as_millis())
    }
}

/// The contents of the promotion history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promotions {
    /// The readable entries, newest first.
    pub entries: Vec<Promotion>,
    /// How many others there are. The next promotion drops them.
    pub damaged: usize,
}

impl Promotions {
    /// The promotion of the primary on record. An older agent, or one that took over a running primary, has entered none.
    pub fn of(&self, record: &Record) -> Option<&Promotion> {
        let last = record.history.last();
        self.entries.first().filter(|entry| (entry.timeline, entry.fork) == (last.timeline, last.begin))
    }
}

/// The kind of the reason that has this checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KindOfReason {
    pub kind: ReasonKind,
    pub checksum: u32,
}

impl Codec for KindOfReason {
    fn print(&self) -> String {
        format!("{} {:08x}", self.kind, self.checksum)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let kind = ReasonKind::parse(words.next()?);
        Some(KindOfReason { kind, checksum: u32::from_str_radix(words.next()?, 16).ok()? })
    }
}
