//! The administrators of a seed.
//!
//! | a round | has |
//! |---|---|
//! | in a row | one administrator with three to five commands |
//! | at once | two with one or two each, the second up to two seconds later |
//! | beside a fault | one with one or two, and a fault up to four seconds later |
//!
//! The commands are dealt from a shuffled deck. A drain and a pause are ended after the next command, or left to `status`.

use std::iter;

use crate::campaign::dice::{Dice, Purpose};
use crate::campaign::fault::{Fault, Kind, Victim};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::campaign) enum Verb {
    Switchover,
    /// To the node that the administrator's last switchover has left.
    SwitchBack,
    Drain,
    /// Of the node that the administrator has drained.
    Return,
    Drill,
    RestartOne,
    RestartAll,
    RestartInPlace,
    Reinit,
    Reload,
    Settings,
    Hba,
    Pause,
    Resume,
}

/// The order is part of what a seed means.
const DECK: [Verb; 13] = [
    Verb::Switchover,
    Verb::Switchover,
    Verb::Switchover,
    Verb::Drain,
    Verb::Drill,
    Verb::RestartOne,
    Verb::RestartAll,
    Verb::RestartInPlace,
    Verb::Reinit,
    Verb::Reload,
    Verb::Settings,
    Verb::Hba,
    Verb::Pause,
];

/// Each with how long it lasts, in milliseconds.
const FAULTS: [(Kind, u64); 5] = [
    (Kind::KillPostmaster, 0),
    (Kind::KillAll, 0),
    (Kind::PowerLossOne, 0),
    (Kind::Cut, 12_000),
    (Kind::CutReplication, 15_000),
];

/// A command whose nodes are chosen when it is typed, by the roles of that moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::campaign) struct Order {
    pub(super) verb: Verb,
    /// They choose the node that it is typed on, the one that it is about, and a value.
    pub(super) console: usize,
    pub(super) target: usize,
    pub(super) value: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::campaign) struct Administrator {
    pub(super) after_ms: u64,
    pub(super) orders: Vec<Order>,
}

/// The rounds, each with its administrators and its faults.
pub(in crate::campaign) fn rounds(seed: u64) -> impl Iterator<Item = (Vec<Administrator>, Vec<Fault>)> {
    let mut dealer = Dealer { dice: Dice::with(seed, Purpose::Commands), deck: Vec::new() };
    let mut shapes = Vec::new();
    iter::repeat_with(move || {
        if shapes.is_empty() {
            shapes.extend([Dealer::in_a_row, Dealer::at_once, Dealer::beside_a_fault]);
            dealer.dice.shuffle(&mut shapes);
        }
        shapes.pop().map(|shape| shape(&mut dealer)).unwrap_or_default()
    })
}

struct Dealer {
    dice: Dice,
    deck: Vec<Verb>,
}

impl Dealer {
    fn in_a_row(&mut self) -> (Vec<Administrator>, Vec<Fault>) {
        (vec![self.administrator(0, 3, 5)], Vec::new())
    }

    fn at_once(&mut self) -> (Vec<Administrator>, Vec<Fault>) {
        // One in two at the very same moment.
        let after_ms = self.dice.below(2) * self.dice.below(2_000);
        (vec![self.administrator(0, 1, 2), self.administrator(after_ms, 1, 2)], Vec::new())
    }

    fn beside_a_fault(&mut self) -> (Vec<Administrator>, Vec<Fault>) {
        let administrator = self.administrator(0, 1, 2);
        let (kind, lasts_ms) = FAULTS[self.dice.index(FAULTS.len())];
        // A pause is meant to leave a lost primary to the administrator.
        let spares_primary =
            kind == Kind::CutReplication || administrator.orders.iter().any(|it| it.verb == Verb::Pause);
        let standby = Victim::Standby(self.dice.index(4));
        let victim = if self.dice.below(2) == 0 && !spares_primary { Victim::Primary } else { standby };
        let fault = Fault { kind, victim, lasts_ms, after_ms: self.dice.below(4_000), choice: self.dice.below(1_000) };
        (vec![administrator], vec![fault])
    }

    fn administrator(&mut self, after_ms: u64, least: u64, most: u64) -> Administrator {
        let (mut verbs, mut ending) = (Vec::new(), None);
        for _ in 0..self.dice.within(&(least..=most)) {
            let verb = self.card();
            verbs.push(verb);
            verbs.extend(ending.take());
            match verb {
                Verb::Switchover if self.dice.below(2) == 0 => verbs.push(Verb::SwitchBack),
                Verb::Drain => ending = Some(Verb::Return),
                Verb::Pause => ending = Some(Verb::Resume),
                _ => {}
            }
        }
        verbs.extend(ending.filter(|_| self.dice.below(2) == 0));
        let order = |verb| {
            let [console, target] = [(); 2].map(|()| self.dice.index(60));
            Order { verb, console, target, value: self.dice.within(&(1_000..=60_000)) }
        };
        Administrator { after_ms, orders: verbs.into_iter().map(order).collect() }
    }

    fn card(&mut self) -> Verb {
        if self.deck.is_empty() {
            self.deck.extend(DECK);
            self.dice.shuffle(&mut self.deck);
        }
        self.deck.pop().unwrap_or(Verb::Switchover)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_itself_and_soon_has_every_command_and_every_shape() {
        let drawn: Vec<_> = rounds(5).take(15).collect();
        assert_eq!(drawn, rounds(5).take(15).collect::<Vec<_>>());
        assert_ne!(drawn, rounds(6).take(15).collect::<Vec<_>>());
        let verbs: Vec<_> = drawn.iter().flat_map(|(all, _)| all).flat_map(|it| &it.orders).map(|it| it.verb).collect();
        assert!(DECK.iter().chain(&[Verb::SwitchBack, Verb::Return, Verb::Resume]).all(|verb| verbs.contains(verb)));
        assert_eq!(drawn.iter().filter(|(administrators, _)| administrators.len() == 2).count(), 5);
        assert_eq!(drawn.iter().filter(|(_, faults)| !faults.is_empty()).count(), 5);
    }
}
