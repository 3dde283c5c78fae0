//! A directory that a rewind or clone has kept aside, as all nodes know it.

use super::lsn::{Lsn, Position};
use super::moment::Moment;

/// What a list says about a kept directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptAside {
    /// What follows `.kept-` in its name: `<time>-<timeline>-<fork>`, unless somebody has renamed it.
    pub name: String,
    /// The size of its files, unless counting took too long.
    pub bytes: Option<u64>,
    /// Whether it may hold commits that the primary lacks.
    pub has_commits: bool,
}

impl KeptAside {
    /// When it was kept.
    #[must_use]
    pub fn since(&self) -> Option<Moment> {
        self.name.split('-').next()?.parse().ok()
    }

    /// Where the WAL that a rewind has kept leaves the cluster's history. A clone keeps everything, and names no fork.
    #[must_use]
    pub fn fork(&self) -> Option<Position> {
        let (timeline, fork) = self.name.split_once('-')?.1.split_once('-')?;
        let end = fork.replace('-', "/").parse().ok().filter(|end| *end != Lsn(0))?;
        Some(Position { timeline: timeline.parse().ok()?, end })
    }
}
