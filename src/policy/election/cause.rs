//! Why a node was disqualified: the end of the attribute `-lacks`. Only this file knows the words.
//!
//! Other nodes decide by them, whichever release they run, so they must not change.

use std::fmt;

use crate::types::{NodeName, Position, Timeline};

/// The reason that a node records when it disqualifies itself for coming back alone.
pub const CAME_BACK_ALONE: &str = "came back alone, and another node may have been the primary meanwhile";

const UNCONFIRMED: &str = " (unconfirmed)";

const BEYOND_MAXLAG: &str = "it was {} bytes behind, beyond maxlag";
const NOT_CONNECTED: &str = "no WAL receiver of its name had been connected to {} for {} s";
const NOT_STREAMING: &str = "it had not streamed for {} s, while {} continued as the primary and could not see that";
const CAME_BACK_IN_MINORITY: &str = "{} came back without more than half of the nodes: {}, its last known primary, or \
     another node may have gone on without it";
const VOTED_IN_MINORITY: &str = "{} is among fewer than half of the nodes, and an absent standby may have more WAL";
const UNMONITORED: &str = "its server was found down after a period without monitors, and {} may have written more WAL";
const MISSED_TIMELINE: &str = "{} was the primary on timeline {} then, and the archive may lack the end of that";
const SITE_ACTIVATED: &str = "this site was activated with WAL up to {} on timeline {}";

/// What happened to a disqualified node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The primary found it this many bytes behind.
    BeyondMaxlag(u64),
    /// The primary has missed it.
    NotConnected { primary: NodeName, seconds: u64 },
    /// It has missed a primary that cannot see its standbys.
    NotStreaming { primary: String, seconds: u64 },
    /// It was the last primary that it knows of, and came back alone. The only cause that all nodes' return lifts.
    CameBackAlone(Option<NodeName>),
    /// It came back with too few others to know whether `last` is still the last primary.
    CameBackInMinority { node: NodeName, last: NodeName },
    /// It took part in an election among too few nodes.
    VotedInMinority(NodeName),
    /// Its server went down while no monitor ran, and the named primary may have gone on.
    Unmonitored(String),
    /// It was away during this timeline, and restores from an archive that would hide that.
    MissedTimeline { primary: NodeName, timeline: Timeline },
    /// Its site was activated with more WAL than it had.
    SiteActivated(Position),
    /// Another release's words, or an administrator's. They disqualify like any other cause.
    Other(String),
}

/// A cause, and whether the disqualified node is known to have heard of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The node wrote it itself, or a primary had quorum after writing it.
    Confirmed(Cause),
    /// The primary that wrote it may have been cut off, so the node may have been promoted regardless.
    Unconfirmed(Cause),
}

impl Reason {
    pub fn parse(words: &str) -> Self {
        match words.strip_suffix(UNCONFIRMED) {
            Some(cause) => Self::Unconfirmed(Cause::parse(cause)),
            None => Self::Confirmed(Cause::parse(words)),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Confirmed(cause) => write!(f, "{cause}"),
            Self::Unconfirmed(cause) => write!(f, "{cause}{UNCONFIRMED}"),
        }
    }
}

impl Cause {
    pub fn parse(words: &str) -> Self {
        Self::parse_known(words).unwrap_or_else(|| Self::Other(words.to_owned()))
    }

    fn parse_known(words: &str) -> Option<Self> {
        // Released agents go by the end alone, whatever is before it.
        Some(if let Some(node) = words.strip_suffix(CAME_BACK_ALONE) {
            Self::CameBackAlone(node.trim_end().parse().ok())
        } else if let Some([bytes]) = values(BEYOND_MAXLAG, words) {
            Self::BeyondMaxlag(bytes.parse().ok()?)
        } else if let Some([primary, seconds]) = values(NOT_CONNECTED, words) {
            Self::NotConnected { primary: primary.parse().ok()?, seconds: seconds.parse().ok()? }
        } else if let Some([seconds, primary]) = values(NOT_STREAMING, words) {
            Self::NotStreaming { primary: primary.to_owned(), seconds: seconds.parse().ok()? }
        } else if let Some([node, last]) = values(CAME_BACK_IN_MINORITY, words) {
            Self::CameBackInMinority { node: node.parse().ok()?, last: last.parse().ok()? }
        } else if let Some([node]) = values(VOTED_IN_MINORITY, words) {
            Self::VotedInMinority(node.parse().ok()?)
        } else if let Some([primary]) = values(UNMONITORED, words) {
            Self::Unmonitored(primary.to_owned())
        } else if let Some([primary, timeline]) = values(MISSED_TIMELINE, words) {
            Self::MissedTimeline { primary: primary.parse().ok()?, timeline: timeline.parse().ok()? }
        } else {
            let [end, timeline] = values(SITE_ACTIVATED, words)?;
            Self::SiteActivated(Position { timeline: timeline.parse().ok()?, end: end.parse().ok()? })
        })
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BeyondMaxlag(bytes) => fill(f, BEYOND_MAXLAG, &[bytes]),
            Self::NotConnected { primary, seconds } => fill(f, NOT_CONNECTED, &[primary, seconds]),
            Self::NotStreaming { primary, seconds } => fill(f, NOT_STREAMING, &[seconds, primary]),
            Self::CameBackAlone(Some(node)) => write!(f, "{node} {CAME_BACK_ALONE}"),
            Self::CameBackAlone(None) => f.write_str(CAME_BACK_ALONE),
            Self::CameBackInMinority { node, last } => fill(f, CAME_BACK_IN_MINORITY, &[node, last]),
            Self::VotedInMinority(node) => fill(f, VOTED_IN_MINORITY, &[node]),
            Self::Unmonitored(primary) => fill(f, UNMONITORED, &[primary]),
            Self::MissedTimeline { primary, timeline } => fill(f, MISSED_TIMELINE, &[primary, timeline]),
            Self::SiteActivated(at) => fill(f, SITE_ACTIVATED, &[&at.end, &at.timeline]),
            Self::Other(words) => f.write_str(words),
        }
    }
}

/// Writes a sentence with a value for each `{}`.
fn fill(f: &mut fmt::Formatter<'_>, sentence: &str, values: &[&dyn fmt::Display]) -> fmt::Result {
    for (number, piece) in sentence.split("{}").enumerate() {
        f.write_str(piece)?;
        if let Some(value) = values.get(number) {
            write!(f, "{value}")?;
        }
    }
    Ok(())
}

/// The reverse of [`fill`]; `None` if the words are another sentence.
fn values<'a, const N: usize>(sentence: &str, words: &'a str) -> Option<[&'a str; N]> {
    let (first, later) = sentence.split_once("{}")?;
    let mut rest = words.strip_prefix(first)?;
    let mut values = Vec::new();
    for piece in later.split("{}") {
        let (value, after) = if piece.is_empty() { (rest, "") } else { rest.split_once(piece)? };
        values.push(value);
        rest = after;
    }
    if rest.is_empty() { values.try_into().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::Cause::*;
    use super::*;
    use crate::types::Lsn;

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    /// Released agents write and read these bytes. Never change a row.
    #[test]
    fn the_released_causes_keep_their_bytes() {
        for (cause, words) in [
            (BeyondMaxlag(4096), "it was 4096 bytes behind, beyond maxlag"),
            (
                NotConnected { primary: node("srv1"), seconds: 20 },
                "no WAL receiver of its name had been connected to srv1 for 20 s",
            ),
            (
                NotStreaming { primary: "srv1".to_owned(), seconds: 20 },
                "it had not streamed for 20 s, while srv1 continued as the primary and could not see that",
            ),
            (
                CameBackAlone(Some(node("srv1"))),
                "srv1 came back alone, and another node may have been the primary meanwhile",
            ),
            (
                CameBackInMinority { node: node("srv2"), last: node("srv1") },
                "srv2 came back without more than half of the nodes: srv1, its last known primary, or another node may \
                 have gone on without it",
            ),
            (
                VotedInMinority(node("srv2")),
                "srv2 is among fewer than half of the nodes, and an absent standby may have more WAL",
            ),
            (
                Unmonitored("another node".to_owned()),
                "its server was found down after a period without monitors, and another node may have written more WAL",
            ),
            (
                MissedTimeline { primary: node("srv1"), timeline: Timeline(3) },
                "srv1 was the primary on timeline 3 then, and the archive may lack the end of that",
            ),
            (
                SiteActivated(Position { timeline: Timeline(3), end: Lsn(0x500_00A0) }),
                "this site was activated with WAL up to 0/50000A0 on timeline 3",
            ),
        ] {
            for (reason, words) in [
                (Reason::Confirmed(cause.clone()), words.to_owned()),
                (Reason::Unconfirmed(cause), format!("{words} (unconfirmed)")),
            ] {
                assert_eq!(reason.to_string(), words);
                assert_eq!(Reason::parse(&words), reason);
            }
        }
    }

    #[test]
    fn other_words_are_kept_and_can_be_confirmed() {
        for words in ["", "its disk was replaced", "it was many bytes behind, beyond maxlag", "(unconfirmed) or not"] {
            assert_eq!(Reason::parse(words), Reason::Confirmed(Other(words.to_owned())));
            assert_eq!(Reason::parse(&format!("{words} (unconfirmed)")), Reason::Unconfirmed(Other(words.to_owned())));
        }
    }

    #[test]
    fn coming_back_alone_is_told_by_the_end_of_the_words() {
        assert_eq!(Cause::parse(CAME_BACK_ALONE), CameBackAlone(None));
        assert_eq!(Cause::parse(&format!("the old primary {CAME_BACK_ALONE}")), CameBackAlone(None));
        assert!(matches!(Cause::parse(&format!("srv1 {CAME_BACK_ALONE}, twice")), Other(_)));
    }
}
