//! Which of the commands that want to change the cluster may do so?
//!
//! A command enters a request on its node, and reads the other nodes' entries once its own has come back. Corosync
//! delivers them to all nodes in one order, so of two commands at least one sees the other. A killed command leaves its
//! entry, so one counts only if its command shows life by changing it.
//!
//! | another node's entry | this command |
//! |---|---|
//! | holds the turn, and has changed | is refused |
//! | asks for it, has changed, and that node's name comes first | is refused |
//! | holds it or asks for it otherwise | looks again |
//! | has not changed in [`LOOKS`] looks, or wants nothing | takes the turn, and marks that entry as overtaken |
//!
//! Looks are counted instead of seconds, since no entry changes while Corosync delivers nothing.

use std::collections::BTreeMap;
use std::fmt;

use crate::types::{Moment, NodeName};

/// After so many looks at the same entry, its command is taken for killed.
const LOOKS: u32 = 20;

/// Where a command stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Asks,
    Holds,
    /// It waits for its user's answer, and holds up nobody.
    Idle,
    /// Another command has had the turn since, so what this one has checked may be outdated.
    Overtaken,
}

/// What a node tells about its command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub stage: Stage,
    /// It changes to show life.
    pub count: u64,
    pub since: Moment,
    pub pid: u32,
    /// As `alice@srv3`.
    pub who: String,
    /// Its name and its nodes. Other arguments may be secret.
    pub command: String,
}

impl Entry {
    pub fn wants_turn(&self) -> bool {
        matches!(self.stage, Stage::Asks | Stage::Holds)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { who, command, since, pid, .. } = self;
        write!(f, "{who} runs '{command}' since {} UTC (process {pid})", since.plain())
    }
}

pub type Entries = BTreeMap<NodeName, Entry>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Take,
    Refused(Entry),
    /// With the entry that is waited for, and how often it was seen unchanged.
    LookAgain(Entry, u32),
}

/// What a command that asks for the turn has seen of the others.
#[derive(Debug, Default)]
pub struct Rivals(BTreeMap<NodeName, (Entry, u32)>);

impl Rivals {
    /// Takes in one look at the other nodes' entries.
    pub fn judge(&mut self, own: &NodeName, others: &Entries) -> Verdict {
        let (before, mut verdict) = (std::mem::take(&mut self.0), Verdict::Take);
        for (node, entry) in others.iter().filter(|(_, entry)| entry.wants_turn()) {
            let comes_first = entry.stage == Stage::Holds || node < own;
            let looks = match before.get(node) {
                Some((seen, looks)) if seen == entry => looks + 1,
                Some(_) if comes_first => return Verdict::Refused(entry.clone()),
                Some(_) | None => 0,
            };
            if looks < LOOKS {
                verdict = Verdict::LookAgain(entry.clone(), looks);
            }
            self.0.insert(node.clone(), (entry.clone(), looks));
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::node;

    fn entry(stage: Stage, count: u64) -> Entry {
        let (who, command) = ("root@srv1".to_owned(), "drill srv3".to_owned());
        Entry { stage, count, since: Moment(0), pid: 7, who, command }
    }

    /// The verdicts of srv2 on successive entries of one other node.
    fn verdicts(other: &str, entries: impl IntoIterator<Item = Entry>) -> Vec<Verdict> {
        let mut rivals = Rivals::default();
        entries.into_iter().map(|entry| rivals.judge(&node("srv2"), &[(node(other), entry)].into())).collect()
    }

    #[test]
    fn a_holder_that_shows_life_is_named() {
        let verdicts = verdicts("srv3", [entry(Stage::Holds, 1), entry(Stage::Holds, 2)]);
        assert_eq!(verdicts, [Verdict::LookAgain(entry(Stage::Holds, 1), 0), Verdict::Refused(entry(Stage::Holds, 2))]);
        let words = entry(Stage::Holds, 2).to_string();
        assert_eq!(words, "root@srv1 runs 'drill srv3' since 1970-01-01 00:00:00 UTC (process 7)");
    }

    #[test]
    fn of_two_that_ask_only_the_later_name_gives_way() {
        let asking = || (0..3 * u64::from(LOOKS)).map(|count| entry(Stage::Asks, count));
        assert_eq!(verdicts("srv1", asking())[1], Verdict::Refused(entry(Stage::Asks, 1)));
        assert!(verdicts("srv3", asking()).iter().all(|verdict| matches!(verdict, Verdict::LookAgain(..))));
    }

    #[test]
    fn a_killed_command_is_waited_for_only_so_long() {
        for stage in [Stage::Asks, Stage::Holds] {
            let verdicts = verdicts("srv1", (0..=LOOKS).map(|_| entry(stage, 1)));
            assert_eq!(verdicts.iter().position(|verdict| *verdict == Verdict::Take), Some(LOOKS as usize));
        }
    }

    #[test]
    fn a_command_that_waits_for_its_user_holds_up_nobody() {
        assert_eq!(
            verdicts("srv1", [entry(Stage::Idle, 1), entry(Stage::Overtaken, 1)]),
            [Verdict::Take, Verdict::Take]
        );
    }
}
