//! Released names for `collect` and `sort_by_key`, kept for users of the library. New code uses the standard library.

use std::collections::{BTreeMap, BTreeSet};

/// `collect` with the type in its name.
pub trait Gather: Iterator + Sized {
    /// Collects the items into a set.
    fn into_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        self.collect()
    }

    /// Collects the pairs into a map.
    fn into_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        self.collect()
    }
}

impl<I: Iterator> Gather for I {}

/// Sorts stably.
#[allow(clippy::ptr_arg, reason = "the released signature")]
pub fn sort_by_key<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    items.sort_by_key(key);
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
