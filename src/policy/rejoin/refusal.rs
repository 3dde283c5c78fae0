//! The kinds of refusal to start that other nodes read back from Pacemaker's exit reason.
//!
//! An exit reason is all that another node learns of a failed start, and it may come from an earlier release. So each
//! kind has a phrase that never changes. Messages print it through [`StartRefusal`], and only [`StartRefusal::parse`]
//! looks for it. Pacemaker keeps 128 bytes of a reason, which seldom reach the cure, so most phrases are of the cause.
//!
//! The first row that fits:
//!
//! | the reason has | kind | cure |
//! |---|---|---|
//! | `No space left` | a write has failed | space |
//! | `bytes free` | the agent has found too little space | space |
//! | `has the old paths again` | the CIB is from before a major upgrade | that upgrade's command |
//! | `an upgrade is unfinished here`, `a restore is unfinished here` | the CIB no longer knows of one | cancelling it |
//! | `another cluster` | the instance or its source is foreign | an administrator's: `pgdata` may be wrong |
//! | `this instance cannot follow` | it has diverged, is too far behind, or is empty | a clone |
//! | `it is half ` | a rewind or clone cannot be finished | a clone |
//! | `reinit` | anything else that advises that command | a clone |

use std::fmt;

/// Why a node has refused to start its instance. It prints as the phrase by which the kind is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartRefusal {
    /// The operating system's words for `ENOSPC`, from the agent or from the server's log.
    NoSpace,
    /// Follows the number of bytes, when the agent has measured too few.
    LowSpace,
    /// Precedes the command that sets the new ones.
    OldPaths,
    UnfinishedUpgrade,
    UnfinishedRestore,
    /// The instance and the primary have different system identifiers.
    AnotherCluster,
    /// Precedes the primary's name.
    CannotFollow,
    /// Precedes "rewound" or "cloned".
    HalfMade,
    /// The name of the command that the cure advises.
    ReinitAdvised,
}

impl StartRefusal {
    /// A full volume comes first, because a clone would fail on it too.
    const OF_SPACE: [Self; 2] = [Self::NoSpace, Self::LowSpace];
    const OF_COMMANDS: [Self; 3] = [Self::OldPaths, Self::UnfinishedUpgrade, Self::UnfinishedRestore];
    /// A foreign instance comes first, because it must not be cloned although it cannot follow.
    const OF_REJOIN: [Self; 4] = [Self::AnotherCluster, Self::CannotFollow, Self::HalfMade, Self::ReinitAdvised];

    const fn phrase(self) -> &'static str {
        match self {
            Self::NoSpace => "No space left",
            Self::LowSpace => "bytes free",
            Self::OldPaths => "has the old paths again",
            Self::UnfinishedUpgrade => "an upgrade is unfinished here",
            Self::UnfinishedRestore => "a restore is unfinished here",
            Self::AnotherCluster => "another cluster",
            Self::CannotFollow => "this instance cannot follow",
            Self::HalfMade => "it is half ",
            Self::ReinitAdvised => "reinit",
        }
    }

    /// The kind of an exit reason; `None` for any other failure.
    pub(crate) fn parse(reason: &str) -> Option<Self> {
        let of_space = Self::OF_SPACE.into_iter().find(|kind| reason.contains(kind.phrase()));
        of_space.or_else(|| Self::parse_ignoring_space(reason))
    }

    /// The kind that the reason would have if it said nothing about space.
    pub(crate) fn parse_ignoring_space(reason: &str) -> Option<Self> {
        Self::OF_COMMANDS.into_iter().chain(Self::OF_REJOIN).find(|kind| reason.contains(kind.phrase()))
    }

    /// The version that a reason of the kind [`Self::OldPaths`] ends with.
    pub(crate) fn upgraded_to(reason: &str) -> Option<u32> {
        reason.rsplit_once("--to ")?.1.trim().parse().ok()
    }

    /// Whether the node needs a new copy.
    pub(crate) fn is_cured_by_clone(self) -> bool {
        match self {
            Self::CannotFollow | Self::HalfMade | Self::ReinitAdvised => true,
            Self::NoSpace
            | Self::LowSpace
            | Self::OldPaths
            | Self::UnfinishedUpgrade
            | Self::UnfinishedRestore
            | Self::AnotherCluster => false,
        }
    }

    /// Whether the node needs space on a volume.
    pub(crate) fn is_volume_full(self) -> bool {
        Self::OF_SPACE.contains(&self)
    }
}

impl fmt::Display for StartRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.phrase())
    }
}

#[cfg(test)]
mod tests {
    use super::StartRefusal::{AnotherCluster, CannotFollow, HalfMade, LowSpace, NoSpace, ReinitAdvised};
    use super::*;

    #[test]
    fn the_phrases_are_those_of_earlier_releases() {
        for (kind, phrase, is_cured_by_clone, is_volume_full) in [
            (NoSpace, "No space left", false, true),
            (LowSpace, "bytes free", false, true),
            (AnotherCluster, "another cluster", false, false),
            (CannotFollow, "this instance cannot follow", true, false),
            (HalfMade, "it is half ", true, false),
            (ReinitAdvised, "reinit", true, false),
        ] {
            assert_eq!(kind.to_string(), phrase);
            assert_eq!(StartRefusal::parse(phrase), Some(kind));
            assert_eq!((kind.is_cured_by_clone(), kind.is_volume_full()), (is_cured_by_clone, is_volume_full));
        }
    }

    #[test]
    fn the_reasons_of_earlier_releases_have_their_kinds() {
        let no_space = std::io::Error::from(nix::errno::Errno::ENOSPC).to_string();
        for (reason, kind) in [
            (no_space.as_str(), Some(NoSpace)),
            ("the volume of /d/pg_wal has 7 bytes free, and a promotion needs 8; free some space", Some(LowSpace)),
            ("this instance cannot follow srv1: its data directory is empty; clone it", Some(CannotFollow)),
            ("this instance cannot follow srv1: it belongs to another cluster: its system", Some(AnotherCluster)),
            ("it is half cloned, and rejoin=none; clone it with 'pgbaton reinit NODE'", Some(HalfMade)),
            ("it is half rewound, and the primary belongs to another cluster; correct pgdata", Some(AnotherCluster)),
            ("it is half rewound, and that cannot be finished: No space left on device", Some(NoSpace)),
            ("although it streams from that node; clone it again with 'pgbaton reinit NODE'", Some(ReinitAdvised)),
            ("the half rewound directory is missing: mount its volume", None),
            ("", None),
        ] {
            assert_eq!(StartRefusal::parse(reason), kind, "{reason}");
        }
    }
}
