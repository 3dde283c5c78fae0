//! The kind of a reason that a node gives in words: for a failed action, or for a clone that keeps failing.
//!
//! Commands on other nodes choose their advice by the kind. The node publishes it as a word beside the sentence.

use std::fmt;

/// How the operating system tells of a full volume.
pub const NO_SPACE: &str = "No space left";

/// Why an instance does not start, is not promoted, or is being cloned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReasonKind {
    VolumeFull,
    /// The CIB is from before the upgrade to this major version.
    OldPaths(u32),
    /// The CIB no longer knows of that upgrade.
    UnfinishedUpgrade,
    UnfinishedRestore,
    /// The instance has WAL that the primary lacks.
    Diverged,
    /// The primary has all of the instance's WAL, and has removed some that the instance needs.
    TooFarBehind,
    /// The data directory is empty, lacks its WAL, or has a rewind or clone that cannot be finished.
    Incomplete,
    /// The server has exited by itself, and the reason begins with its last words.
    ServerExited,
    /// No command of pgbaton's is known to help. For example, an instance of another database cluster must not be
    /// cloned, because `pgdata` may be wrong.
    Other,
}

impl ReasonKind {
    /// Other nodes read these words, so they never change.
    const WORDS: [(Self, &'static str); 8] = [
        (Self::VolumeFull, "volume-full"),
        (Self::UnfinishedUpgrade, "unfinished-upgrade"),
        (Self::UnfinishedRestore, "unfinished-restore"),
        (Self::Diverged, "diverged"),
        (Self::TooFarBehind, "too-far-behind"),
        (Self::Incomplete, "incomplete"),
        (Self::ServerExited, "server-exited"),
        (Self::Other, "other"),
    ];

    /// A word of a later release is [`ReasonKind::Other`].
    pub fn parse(word: &str) -> Self {
        if let Some(version) = word.strip_prefix("old-paths-") {
            return version.parse().map_or(Self::Other, Self::OldPaths);
        }
        Self::WORDS.into_iter().find(|(_, known)| *known == word).map_or(Self::Other, |(kind, _)| kind)
    }

    /// Any write may fail for lack of space, the server's too, so only the operating system's words tell of that. It
    /// outranks the published kind, because a clone would fail on a full volume too.
    pub fn of_failed_write(reason: &str) -> Option<Self> {
        reason.contains(NO_SPACE).then_some(Self::VolumeFull)
    }

    /// Whether the node needs a new copy.
    pub fn is_cured_by_clone(self) -> bool {
        match self {
            Self::Diverged | Self::TooFarBehind | Self::Incomplete => true,
            Self::VolumeFull
            | Self::OldPaths(_)
            | Self::UnfinishedUpgrade
            | Self::UnfinishedRestore
            | Self::ServerExited
            | Self::Other => false,
        }
    }
}

impl fmt::Display for ReasonKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::OldPaths(version) = self {
            return write!(f, "old-paths-{version}");
        }
        f.write_str(Self::WORDS.iter().find(|(kind, _)| kind == self).map_or("other", |(_, word)| word))
    }
}

/// A reason with its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    pub kind: ReasonKind,
    pub text: String,
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        Reason { kind: ReasonKind::Other, text }
    }
}

#[cfg(test)]
mod tests {
    use super::ReasonKind::*;
    use super::*;

    #[test]
    fn each_kind_has_its_word() {
        for (kind, word) in [
            (VolumeFull, "volume-full"),
            (OldPaths(17), "old-paths-17"),
            (UnfinishedUpgrade, "unfinished-upgrade"),
            (UnfinishedRestore, "unfinished-restore"),
            (Diverged, "diverged"),
            (TooFarBehind, "too-far-behind"),
            (Incomplete, "incomplete"),
            (Other, "other"),
        ] {
            assert_eq!((kind.to_string().as_str(), ReasonKind::parse(word)), (word, kind));
        }
        assert_eq!(["of-a-later-release", "old-paths-"].map(ReasonKind::parse), [Other; 2]);
    }

    #[test]
    fn a_full_volume_is_known_by_the_words_of_the_operating_system() {
        let no_space = std::io::Error::from(nix::errno::Errno::ENOSPC).to_string();
        assert_eq!([no_space.as_str(), "crashed"].map(ReasonKind::of_failed_write), [Some(VolumeFull), None]);
    }
}
