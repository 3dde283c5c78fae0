//! The agent's values in a few bits, so that a state is cheap to copy and to compare.

use std::fmt;

/// The largest cluster.
pub(crate) const MOST: usize = 4;

/// A node: `a`, `b`, `c` or `d`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Node(pub(crate) usize);

/// The first primary.
pub(crate) const A: Node = Node(0);

/// A set of nodes, one bit for each.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Set(pub(crate) u8);

impl Set {
    pub(crate) const EMPTY: Set = Set(0);

    /// All nodes of a cluster of this size.
    pub(crate) fn all(size: usize) -> Set {
        Set((1 << size) - 1)
    }

    pub(crate) fn of(node: Node) -> Set {
        Set(1 << node.0)
    }

    pub(crate) fn has(self, node: Node) -> bool {
        self.0 & (1 << node.0) != 0
    }

    pub(crate) fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub(crate) fn with(self, node: Node) -> Set {
        Set(self.0 | (1 << node.0))
    }

    pub(crate) fn without(self, node: Node) -> Set {
        Set(self.0 & !(1 << node.0))
    }

    pub(crate) fn union(self, other: Set) -> Set {
        Set(self.0 | other.0)
    }

    pub(crate) fn among(self, other: Set) -> Set {
        Set(self.0 & other.0)
    }

    pub(crate) fn minus(self, other: Set) -> Set {
        Set(self.0 & !other.0)
    }

    pub(crate) fn nodes(mut self) -> impl Iterator<Item = Node> {
        std::iter::from_fn(move || {
            let first = (self.0 != 0).then_some(Node(self.0.trailing_zeros() as usize))?;
            self = self.without(first);
            Some(first)
        })
    }

    pub(crate) fn subsets(self) -> impl Iterator<Item = Set> {
        std::iter::successors(Some(self), move |last| Some(Set(last.0.checked_sub(1)? & self.0)))
    }
}

impl FromIterator<Node> for Set {
    fn from_iter<I: IntoIterator<Item = Node>>(nodes: I) -> Set {
        nodes.into_iter().fold(Set::EMPTY, Set::with)
    }
}

/// `ANY count (names)`. With fewer names than `count`, commits wait for ever.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Setting {
    pub(crate) count: usize,
    pub(crate) names: Set,
}

impl Setting {
    pub(crate) const NONE: Setting = Setting { count: 0, names: Set::EMPTY };

    /// Every setting that names only these standbys.
    pub(crate) fn all(standbys: Set) -> impl Iterator<Item = Setting> {
        let waiting = counts(standbys.len() + 1);
        let waiting = waiting.flat_map(move |count| standbys.subsets().map(move |names| Setting { count, names }));
        std::iter::once(Setting::NONE).chain(waiting)
    }

    /// The weakest rule that may apply while some senders have read the one setting and some the other.
    pub(crate) fn mixed(self, other: Setting) -> Setting {
        Setting { count: self.count.min(other.count), names: self.names.union(other.names) }
    }

    /// The smallest sets of standbys on whose word a commit is acknowledged.
    pub(crate) fn quorums(self) -> impl Iterator<Item = Set> {
        self.names.subsets().filter(move |standbys| standbys.len() == self.count)
    }
}

/// The values of `sync_standbys` for a cluster of this size. Below the largest size, one of them is too high for it.
pub(crate) fn counts(size: usize) -> impl Iterator<Item = usize> + Clone {
    1..=size.min(MOST - 1)
}

/// Every acknowledged commit is on at least `copies` of `nodes`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SyncRecord {
    pub(crate) copies: usize,
    pub(crate) nodes: Set,
}

impl SyncRecord {
    pub(crate) fn alone(primary: Node) -> SyncRecord {
        SyncRecord { copies: 1, nodes: Set::of(primary) }
    }

    /// Every claim about these nodes that can be true.
    pub(crate) fn all(cluster: Set) -> impl Iterator<Item = SyncRecord> {
        cluster.subsets().flat_map(|nodes| (1..=nodes.len()).map(move |copies| SyncRecord { copies, nodes }))
    }

    /// Whether it is true of a commit that is on these nodes.
    pub(crate) fn is_true(self, holders: Set) -> bool {
        self.nodes.among(holders).len() >= self.copies
    }
}

/// The record of synchronous commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Record {
    Absent,
    Unreadable,
    Of(SyncRecord),
}

impl Record {
    pub(crate) fn sync_record(self) -> Option<SyncRecord> {
        match self {
            Record::Of(sync_record) => Some(sync_record),
            Record::Absent | Record::Unreadable => None,
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(["a", "b", "c", "d"][self.0])
    }
}

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.nodes()).finish()
    }
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ANY {} {:?}", self.count, self.names)
    }
}

impl fmt::Debug for SyncRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.copies, self.nodes)
    }
}
