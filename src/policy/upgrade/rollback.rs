//! May a committed upgrade be rolled back, and what does that give up?
//!
//! | the new version | a rollback |
//! |---|---|
//! | has not been let start | gives up nothing |
//! | has got the unlogged tables, which no copy of the old data has | counts as having changed rows |
//! | has its last primary here, whose WAL changes no row | gives up nothing |
//! | has it here, with such a change | is refused, unless the administrator gives up all since the commit |
//! | has it on another node that is present, and no promotion | gives up nothing |
//! | has it on such a node otherwise | is for that node to judge |
//! | has lost it, and another node serves | is refused |
//! | has lost it otherwise | gives up all since the commit |
//!
//! It needs a whole old data directory. The command looks at its own node's; only the last primary, which has none,
//! asks the others. Which of them is promoted is left to the election, which gets its old records back.

use serde::{Deserialize, Serialize};

use crate::policy::overview::pacemaker::{Member, Presence, Status};
use crate::types::{NodeName, Timeline};

/// What the commit puts on record for a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WayBack {
    /// The ID of the plan.
    pub plan: u64,
    pub from: u32,
    pub to: u32,
    /// The time of the commit, in seconds since 1970.
    pub at: u64,
    /// The nodes that were to be cloned, and so keep the old data whole.
    pub whole_on: Vec<String>,
    /// The texts of the old database's record, of its primary's final position, and of its synchronous commits.
    pub record: String,
    pub final_position: Option<String>,
    #[serde(rename = "claim")]
    pub sync_record: Option<String>,
    /// The new version has got unlogged tables to keep. So it may take writes on its first timeline, without a promotion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unlogged: bool,
    /// It tells a node that returns later that the old paths are meant, and not those of an outdated CIB.
    pub is_rolled_back: bool,
}

/// The new version's database on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewData {
    Missing,
    /// On this timeline.
    Unwritten(Timeline),
    /// Or its WAL no longer tells.
    Written,
}

#[derive(Clone, Debug)]
pub struct RollbackFacts<'a> {
    pub here: &'a NodeName,
    /// Whether Pacemaker has been let start the new version.
    pub was_released: bool,
    /// The promoted node, or else the one on record.
    pub last_primary: &'a NodeName,
    /// And not known to have lost its data.
    pub is_last_primary_present: bool,
    /// The highest that the new version is known to have used. `pg_upgrade` leaves it on the first.
    pub timeline: Timeline,
    /// See [`WayBack::has_unlogged`].
    pub has_unlogged: bool,
    /// A node that is promoted, or follows a primary.
    pub serving: Option<&'a NodeName>,
    pub new_data_here: NewData,
    /// By `--give-up-writes`.
    pub are_writes_given_up: bool,
    /// Whether this node has it, or another has vouched for it.
    pub has_whole_old_data: bool,
    /// The other present nodes that should have that.
    pub others_with_old_data: Vec<&'a NodeName>,
}

impl RollbackFacts<'_> {
    fn may_have_had_primary(&self) -> bool {
        self.timeline > Timeline(1) || self.has_unlogged
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    Nothing,
    /// Whatever the new version has acknowledged.
    AllSinceCommit,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error(
        "the new version has taken writes, be it only the statistics; to go back without them, add --give-up-writes"
    )]
    Written,
    #[error("only the new version has the rows of unlogged tables; to go back without them, add --give-up-writes")]
    Unlogged,
    #[error("only {0} can tell whether the new version has taken writes; run the command there")]
    KnownTo(NodeName),
    #[error("the new version serves on {0}; see pgbaton status")]
    Serves(NodeName),
    #[error("this node lacks the whole old data; run the command on {0}")]
    OldDataOn(NodeName),
    #[error(
        "{0} has not confirmed that it has all of the old data; its instance has to run, see pgbaton kept list there"
    )]
    Unconfirmed(NodeName),
    #[error("no node that is present is known to have the whole old data; start one, or see pgbaton kept list on each")]
    NoOldData,
}

/// Whether a node is present, and not known to be empty.
pub fn may_have_database(status: &Status, node: &NodeName) -> bool {
    status.member(node.as_str()).is_some_and(|member| member.presence != Presence::Offline && !is_empty(member))
}

/// Whether its instance waits for a clone, or for the end of one.
pub fn is_empty(member: &Member) -> bool {
    member.role.is_some()
        && member.instance_state().is_some_and(|state| state.may_have_no_server() && !state.is_about_a_rewind())
}

pub fn judge(facts: &RollbackFacts<'_>) -> Result<Loss, Refusal> {
    let loss = loss(facts)?;
    // Any other node would refer to this one.
    let is_only_judge =
        facts.last_primary == facts.here && facts.is_last_primary_present && facts.may_have_had_primary();
    match facts.others_with_old_data.first() {
        _ if facts.has_whole_old_data => Ok(loss),
        Some(node) if is_only_judge => Err(Refusal::Unconfirmed((*node).clone())),
        Some(node) => Err(Refusal::OldDataOn((*node).clone())),
        None => Err(Refusal::NoOldData),
    }
}

/// Like `judge`, without regard to the old data.
pub fn loss(facts: &RollbackFacts<'_>) -> Result<Loss, Refusal> {
    if !facts.was_released {
        return Ok(Loss::Nothing);
    }
    if facts.last_primary == facts.here {
        match facts.new_data_here {
            NewData::Unwritten(_) | NewData::Written if facts.are_writes_given_up => return Ok(Loss::AllSinceCommit),
            NewData::Unwritten(_) if facts.has_unlogged => return Err(Refusal::Unlogged),
            // A higher one is that of another node's promotion.
            NewData::Unwritten(own) if facts.timeline <= own => return Ok(Loss::Nothing),
            NewData::Unwritten(_) | NewData::Written => return Err(Refusal::Written),
            NewData::Missing => {}
        }
    } else if facts.is_last_primary_present {
        let was_promoted = facts.may_have_had_primary();
        return if was_promoted { Err(Refusal::KnownTo(facts.last_primary.clone())) } else { Ok(Loss::Nothing) };
    }
    match facts.serving {
        Some(node) => Err(Refusal::Serves(node.clone())),
        None => Ok(Loss::AllSinceCommit),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::{changed, node};

    /// On srv3, which has the whole old data, after srv1 was promoted.
    fn verdict(change: impl for<'a> FnOnce(&mut RollbackFacts<'a>, [&'a NodeName; 3])) -> Result<Loss, Refusal> {
        let nodes = ["srv1", "srv2", "srv3"].map(node);
        let mut facts = RollbackFacts {
            here: &nodes[2],
            was_released: true,
            last_primary: &nodes[0],
            is_last_primary_present: true,
            timeline: Timeline(2),
            serving: None,
            new_data_here: NewData::Missing,
            has_unlogged: false,
            are_writes_given_up: false,
            has_whole_old_data: true,
            others_with_old_data: Vec::new(),
        };
        change(&mut facts, nodes.each_ref());
        judge(&facts)
    }

    #[test]
    fn nothing_is_given_up_before_a_promotion() {
        assert_eq!(verdict(|it, _| (it.was_released, it.is_last_primary_present) = (false, false)), Ok(Loss::Nothing));
        assert_eq!(verdict(|it, _| it.timeline = Timeline(1)), Ok(Loss::Nothing));
    }

    #[test]
    fn unlogged_tables_are_given_up_only_on_request() {
        let after_start = |here: usize, are_writes_given_up| {
            verdict(|it, nodes| {
                (it.has_unlogged, it.timeline, it.new_data_here) = (true, Timeline(1), NewData::Unwritten(Timeline(1)));
                (it.here, it.are_writes_given_up) = (nodes[here], are_writes_given_up);
            })
        };
        assert_eq!(after_start(2, false), Err(Refusal::KnownTo(node("srv1"))));
        assert_eq!(after_start(0, false), Err(Refusal::Unlogged));
        assert_eq!(after_start(0, true), Ok(Loss::AllSinceCommit));
    }

    #[test]
    fn a_present_primary_goes_back_only_without_writes() {
        assert_eq!(verdict(|_, _| ()), Err(Refusal::KnownTo(node("srv1"))));
        let there = |new_data, timeline| {
            verdict(|it, [primary, ..]| {
                (it.here, it.new_data_here, it.timeline) = (primary, new_data, Timeline(timeline));
            })
        };
        assert_eq!(there(NewData::Unwritten(Timeline(5)), 5), Ok(Loss::Nothing));
        assert_eq!(there(NewData::Unwritten(Timeline(5)), 6), Err(Refusal::Written));
        assert_eq!(there(NewData::Written, 2), Err(Refusal::Written));
        assert_eq!(there(NewData::Missing, 2), Ok(Loss::AllSinceCommit));
    }

    #[test]
    fn writes_are_given_up_only_on_the_primary() {
        assert_eq!(verdict(|it, _| it.are_writes_given_up = true), Err(Refusal::KnownTo(node("srv1"))));
        let there = verdict(|it, [primary, ..]| {
            (it.here, it.new_data_here, it.are_writes_given_up) = (primary, NewData::Written, true);
        });
        assert_eq!(there, Ok(Loss::AllSinceCommit));
    }

    #[test]
    fn the_primary_refers_to_no_node_that_would_refer_back() {
        let there = verdict(|it, [primary, _, whole]| {
            (it.here, it.new_data_here, it.has_whole_old_data) = (primary, NewData::Unwritten(Timeline(2)), false);
            it.others_with_old_data.push(whole);
        });
        assert_eq!(there, Err(Refusal::Unconfirmed(node("srv3"))));
    }

    #[test]
    fn a_node_that_is_rewound_has_the_new_database() {
        let standby = changed(&[]).status.members[1].clone();
        let is_so = |state: &str| is_empty(&Member { state: Some(state.to_owned()), ..standby.clone() });
        assert_eq!(["cloning", "rewinding", "cannot be rewound"].map(is_so), [true, false, false]);
    }

    #[test]
    fn a_lost_primary_may_have_been_promoted_unseen() {
        let lost = verdict(|it, _| (it.is_last_primary_present, it.timeline) = (false, Timeline(1)));
        assert_eq!(lost, Ok(Loss::AllSinceCommit));
        let followed = verdict(|it, [_, other, _]| (it.is_last_primary_present, it.serving) = (false, Some(other)));
        assert_eq!(followed, Err(Refusal::Serves(node("srv2"))));
    }

    #[test]
    fn a_node_that_should_have_the_old_data_is_only_named() {
        let linked = |has_other: bool| {
            verdict(|it, [_, other, _]| {
                (it.is_last_primary_present, it.has_whole_old_data) = (false, false);
                it.others_with_old_data.extend(has_other.then_some(other));
            })
        };
        assert_eq!([linked(true), linked(false)], [Err(Refusal::OldDataOn(node("srv2"))), Err(Refusal::NoOldData)]);
    }
}
