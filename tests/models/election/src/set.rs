//! A set that remembers the order, and hashes faster than the standard library's: nobody attacks it.

use std::hash::{BuildHasher, Hash, Hasher};

/// Multiplies and rotates, a word at a time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quick(u64);

const FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;

impl Quick {
    fn mix(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_mul(FACTOR);
    }
}

impl Hasher for Quick {
    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 29)
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.mix(u64::from(*byte)));
    }

    fn write_u8(&mut self, word: u8) {
        self.mix(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.mix(word);
    }

    fn write_u128(&mut self, word: u128) {
        self.mix(word as u64);
        self.mix((word >> 64) as u64);
    }
}

/// Makes hashers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quickly;

impl BuildHasher for Quickly {
    type Hasher = Quick;

    fn build_hasher(&self) -> Quick {
        Quick::default()
    }
}

/// A set whose elements have numbers.
#[derive(Clone, Debug)]
pub struct IndexSet<T> {
    elements: Vec<T>,
    /// Numbers of elements, one more than they are; 0 is free.
    places: Vec<u32>,
}

impl<T: Copy + Eq + Hash> Default for IndexSet<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T: Copy + Eq + Hash> IndexSet<T> {
    /// An empty one.
    pub fn new() -> Self {
        IndexSet { elements: Vec::new(), places: vec![0; 1 << 12] }
    }

    /// How many elements there are.
    pub fn len(&self) -> usize {
        self.elements.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    /// The element with this number.
    pub fn at(&self, number: usize) -> T {
        self.elements[number]
    }

    /// The number of an element.
    pub fn number_of(&self, element: &T) -> Option<usize> {
        let place = self.place_of(element);
        (self.places[place] as usize).checked_sub(1)
    }

    /// Puts an element in; returns its number and whether it is new.
    pub fn insert(&mut self, element: T) -> (usize, bool) {
        let place = self.place_of(&element);
        if let Some(number) = (self.places[place] as usize).checked_sub(1) {
            return (number, false);
        }
        self.elements.push(element);
        self.places[place] = u32::try_from(self.elements.len()).unwrap_or(u32::MAX);
        if self.elements.len() * 2 > self.places.len() {
            self.grow();
        }
        (self.elements.len() - 1, true)
    }

    fn place_of(&self, element: &T) -> usize {
        let mask = self.places.len() - 1;
        let mut place = Quickly.hash_one(element) as usize & mask;
        while let Some(number) = (self.places[place] as usize).checked_sub(1) {
            if self.elements[number] == *element {
                break;
            }
            place = (place + 1) & mask;
        }
        place
    }

    fn grow(&mut self) {
        let mask = self.places.len() * 4 - 1;
        let mut places = vec![0; mask + 1];
        for (number, element) in self.elements.iter().enumerate() {
            let mut place = Quickly.hash_one(element) as usize & mask;
            while places[place] != 0 {
                place = (place + 1) & mask;
            }
            places[place] = u32::try_from(number + 1).unwrap_or(u32::MAX);
        }
        self.places = places;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_keep_their_numbers() {
        let mut set = IndexSet::new();
        for number in 0..50_000_u64 {
            assert_eq!(set.insert(number * 7), (number as usize, true));
        }
        assert_eq!((set.insert(21), set.number_of(&28), set.number_of(&1)), ((3, false), Some(4), None));
    }
}
