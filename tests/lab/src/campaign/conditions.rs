//! The conditions of a campaign's rounds: one round in two has one, and each comes once before any comes again.

use std::iter;

use super::dice::{Dice, Purpose};
use crate::harness::conditions::Condition;

const ROUNDS_PER_CONDITION: u64 = 2;

/// For each round its condition, with the node that has it. If `only` some are wanted, every round has one.
pub(super) fn draw(
    seed: u64,
    nodes: Vec<String>,
    only: Vec<Condition>,
) -> impl Iterator<Item = Option<(Condition, String)>> {
    let (mut dice, mut deck) = (Dice::with(seed, Purpose::Conditions), Vec::new());
    iter::repeat_with(move || {
        if dice.below(ROUNDS_PER_CONDITION) > 0 && only.is_empty() {
            return None;
        }
        if deck.is_empty() {
            deck.extend(Condition::ALL.into_iter().filter(|it| only.is_empty() || only.contains(it)));
            dice.shuffle(&mut deck);
            // On top, so that a short campaign has them too.
            deck.sort_by_key(|it| matches!(it, Condition::SlowDisk | Condition::NarrowLink | Condition::LoginStorm));
        }
        deck.pop().zip(nodes.get(dice.index(nodes.len())).cloned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_comes_once_before_any_comes_again() {
        let drawn: Vec<_> = draw(7, vec!["srv1".to_owned()], Vec::new())
            .flatten()
            .take(Condition::ALL.len())
            .map(|(it, _)| it)
            .collect();
        assert!(Condition::ALL.iter().all(|condition| drawn.contains(condition)), "{drawn:?}");
    }
}
