//! The conditions of a campaign's rounds: one round in three has one, and each comes once before any comes again.

use std::iter;

use super::dice::{Dice, Purpose};
use crate::harness::conditions::Condition;

const ROUNDS_PER_CONDITION: u64 = 3;

/// For each round its condition, with the node that has it.
pub(super) fn draw(seed: u64, nodes: Vec<String>) -> impl Iterator<Item = Option<(Condition, String)>> {
    let (mut dice, mut deck) = (Dice::with(seed, Purpose::Conditions), Vec::new());
    iter::repeat_with(move || {
        if dice.below(ROUNDS_PER_CONDITION) > 0 {
            return None;
        }
        if deck.is_empty() {
            deck.extend(Condition::ALL);
            dice.shuffle(&mut deck);
        }
        deck.pop().zip(nodes.get(dice.index(nodes.len())).cloned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_comes_once_before_any_comes_again() {
        let drawn: Vec<_> = draw(7, vec!["srv1".to_owned()]).flatten().take(6).map(|(it, _)| it).collect();
        assert!(Condition::ALL.iter().all(|condition| drawn.contains(condition)), "{drawn:?}");
    }
}
