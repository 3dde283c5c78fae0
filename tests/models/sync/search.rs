//! Breadth-first search, which visits only one of the states that differ in nothing but the names of their nodes.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::fmt::{self, Debug};
use std::hash::{BuildHasherDefault, Hash, Hasher};

use crate::values::{MOST, Node, Record, Set, Setting, SyncRecord};

/// States, and the events that lead from one to another.
pub(crate) trait Model {
    type State: Copy;
    type Event: Copy + Debug;

    fn start(&self) -> Self::State;

    /// Adds all that can happen next.
    fn moves(&self, state: &Self::State, moves: &mut Vec<(Self::Event, Self::State)>);

    fn shape(&self, state: &Self::State) -> Shape;

    /// What is wrong with this state, if anything.
    fn violation(&self, state: &Self::State) -> Option<&'static str>;
}

/// A shortest way to a violation.
pub(crate) struct Counterexample {
    pub(crate) events: Vec<String>,
    pub(crate) violation: &'static str,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after\n    {}", self.violation, self.events.join("\n    "))
    }
}

/// Every reachable state, unless one of them is a violation.
pub(crate) fn explore<M: Model>(model: &M) -> Result<Vec<M::State>, Counterexample> {
    let (mut states, mut origins) = (vec![model.start()], vec![None]);
    let (mut seen, mut moves) = (Shapes::default(), Vec::new());
    seen.insert(model.shape(&states[0]));
    let mut index = 0;
    while let Some(state) = states.get(index) {
        if let Some(violation) = model.violation(state) {
            return Err(Counterexample { events: events_up_to(index, &origins), violation });
        }
        model.moves(state, &mut moves);
        for (event, next) in moves.drain(..) {
            if seen.insert(model.shape(&next)) {
                states.push(next);
                origins.push(Some((index, event)));
            }
        }
        index += 1;
    }
    Ok(states)
}

fn events_up_to<E: Copy + Debug>(index: usize, origins: &[Option<(usize, E)>]) -> Vec<String> {
    let backwards: Vec<_> = std::iter::successors(origins[index], |(before, _)| origins[*before]).collect();
    backwards.iter().rev().map(|(_, event)| format!("{event:?}")).collect()
}

/// Every reachable state. Panics with the counterexample, if there is one.
pub(crate) fn prove<M: Model>(name: &str, model: &M) -> Vec<M::State> {
    let states = explore(model).unwrap_or_else(|counterexample| panic!("{name}: {counterexample}"));
    println!("{name}: {} states", states.len());
    states
}

/// A state without the names of its nodes: what it says of each node, and what it says of none.
#[derive(Clone, Copy, Default)]
pub(crate) struct Shape {
    /// 32 bits for each node.
    lanes: u128,
    numbers: u64,
}

impl Shape {
    pub(crate) fn set(self, set: Set) -> Shape {
        // The product has a copy of the set every 31 bits, so that bit `i` of copy `i` is the first of lane `i`.
        const COPIES: u128 = 1 | (1 << 31) | (1 << 62) | (1 << 93);
        const FIRST_BITS: u128 = 1 | (1 << 32) | (1 << 64) | (1 << 96);
        Shape { lanes: (self.lanes << 1) | ((set.0 as u128 * COPIES) & FIRST_BITS), ..self }
    }

    pub(crate) fn node(self, node: Option<Node>) -> Shape {
        self.set(node.map_or(Set::EMPTY, Set::of))
    }

    /// A number of so many bits for each node.
    pub(crate) fn each(self, bits: usize, values: &[usize]) -> Shape {
        let lanes = values.iter().rfold(0, |lanes, value| (lanes << 32) | *value as u128);
        Shape { lanes: (self.lanes << bits) | lanes, ..self }
    }

    pub(crate) fn number(self, bits: usize, value: usize) -> Shape {
        Shape { numbers: (self.numbers << bits) | value as u64, ..self }
    }

    pub(crate) fn setting(self, setting: Option<Setting>) -> Shape {
        match setting {
            Some(Setting { count, names }) => self.number(3, count).set(names),
            None => self.number(3, 7).set(Set::EMPTY),
        }
    }

    pub(crate) fn record(self, record: Record) -> Shape {
        match record {
            Record::Of(SyncRecord { copies, nodes }) => self.number(3, copies).set(nodes),
            Record::Absent => self.number(3, 0).set(Set::EMPTY),
            Record::Unreadable => self.number(3, 7).set(Set::EMPTY),
        }
    }
}

/// The shapes that have been met.
#[derive(Default)]
pub(crate) struct Shapes(HashSet<(u128, u64), BuildHasherDefault<Quick>>);

impl Shapes {
    /// Whether it is new, in whichever order its nodes are taken.
    pub(crate) fn insert(&mut self, Shape { lanes, numbers }: Shape) -> bool {
        let mut nodes: [u32; MOST] = [lanes as u32, (lanes >> 32) as u32, (lanes >> 64) as u32, (lanes >> 96) as u32];
        nodes.sort_unstable();
        let [a, b, c, d] = nodes;
        self.0.insert(((a as u128) << 96 | (b as u128) << 64 | (c as u128) << 32 | d as u128, numbers))
    }
}

/// The answers of a function, each computed once.
pub(crate) struct Memo<K, V>(RefCell<HashMap<K, V, BuildHasherDefault<Quick>>>);

impl<K, V> Default for Memo<K, V> {
    fn default() -> Self {
        Memo(RefCell::default())
    }
}

impl<K: Eq + Hash, V: Clone> Memo<K, V> {
    pub(crate) fn get(&self, question: K, answer: impl FnOnce() -> V) -> V {
        self.0.borrow_mut().entry(question).or_insert_with(answer).clone()
    }
}

/// A multiplicative hash. The standard one is slow in a build that is not optimized.
#[derive(Default)]
struct Quick(u64);

impl Hasher for Quick {
    fn finish(&self) -> u64 {
        self.0 ^ (self.0 >> 32)
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u8(*byte));
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(value as u64);
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ (self.0 >> 29) ^ value).wrapping_mul(0x517c_c1b7_2722_0a95);
    }

    fn write_u128(&mut self, value: u128) {
        self.write_u64(value as u64);
        self.write_u64((value >> 64) as u64);
    }
}

#[test]
fn only_states_that_differ_in_names_alone_have_the_same_shape() {
    let (all, mut seen) = (Set::all(MOST), Shapes::default());
    let pairs = all.subsets().flat_map(|first| all.subsets().map(move |second| (first, second)));
    let shapes = pairs.filter(|(first, second)| seen.insert(Shape::default().set(*first).set(*second)));
    // The ways to put four nodes into four classes: in both sets, in the first, in the second, in neither.
    assert_eq!(shapes.count(), 35);
}
