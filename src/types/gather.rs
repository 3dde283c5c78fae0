//! Sets and maps that are filled one by one, and one sort routine for all types.
//!
//! `collect` sorts first, which adds a sort routine of 5 kB to the binary for each type. With only a few nodes, slots or
//! files, sorting gains nothing.

use std::cmp::Ordering;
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

/// Sorts stably.
pub fn sort_by_key<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    let keys: Vec<_> = items.iter().map(key).collect();
    let mut unsorted: Vec<_> = items.drain(..).map(Some).collect();
    for index in order(keys.len(), &|a, b| keys[a].cmp(&keys[b])) {
        items.extend(unsorted[index].take());
    }
}

fn order(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<_> = (0..length).collect();
    indices.sort_unstable_by(|a, b| compare(*a, *b).then(a.cmp(b)));
    indices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_keys_keep_their_order() {
        let mut words = vec!["ccc", "b", "dd", "a"];
        sort_by_key(&mut words, |word| word.len());
        assert_eq!(words, ["b", "a", "dd", "ccc"]);
    }

    #[test]
    fn it_is_what_collect_makes() {
        let pairs = [(2, 'a'), (1, 'b'), (2, 'c')];
        assert_eq!(pairs.into_iter().into_map(), pairs.into_iter().collect());
        assert_eq!(pairs.into_iter().into_set(), pairs.into_iter().collect());
    }
}
