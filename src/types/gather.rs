//! Sets and maps that are filled one by one.
//!
//! `collect` sorts first, which adds a sort routine of 5 kB to the binary for each type. With only a few nodes, slots or
//! files, sorting gains nothing.

use std::collections::{BTreeMap, BTreeSet};

/// Collects any iterator without sorting. Among equal keys the last one wins, as with `collect`.
pub trait Gather: Iterator + Sized {
    /// Collects the items into a set.
    fn into_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        set.extend(self);
        set
    }

    /// Collects the pairs into a map.
    fn into_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        map.extend(self);
        map
    }
}

impl<I: Iterator> Gather for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_what_collect_makes() {
        let pairs = [(2, 'a'), (1, 'b'), (2, 'c')];
        assert_eq!(pairs.into_iter().into_map(), pairs.into_iter().collect());
        assert_eq!(pairs.into_iter().into_set(), pairs.into_iter().collect());
    }
}
