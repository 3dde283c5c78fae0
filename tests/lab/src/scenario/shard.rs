//! A share of the scenarios, for one of several labs or machines.

use std::str::FromStr;

/// Neighbours in the list take about as long as each other, so the shares take turns.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shard {
    /// Counted from 1.
    number: usize,
    count: usize,
}

impl Shard {
    pub(super) fn of<T>(self, all: Vec<T>) -> impl Iterator<Item = T> {
        all.into_iter().skip(self.number - 1).step_by(self.count)
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('/').map(|(number, count)| (number.parse(), count.parse())) {
            Some((Ok(number), Ok(count))) if (1..=count).contains(&number) => Ok(Self { number, count }),
            _ => Err("give K/N with K from 1 to N, such as 2/3"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_is_in_one_shard() {
        let share = |text: &str| Vec::from_iter(text.parse::<Shard>().unwrap().of(vec![1, 2, 3, 4]));
        assert_eq!(["1/3", "2/3", "3/3"].map(share), [vec![1, 4], vec![2], vec![3]]);
        for bad in ["0/2", "3/2", "0/0", "2", "a/b"] {
            assert!(bad.parse::<Shard>().is_err(), "{bad}");
        }
    }
}
