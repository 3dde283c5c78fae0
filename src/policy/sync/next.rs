//! Which one step brings the setting and the claim closer to the target? The first row that applies:
//!
//! | | step |
//! |---|---|
//! | the record is unreadable, or the setting does not keep its claim | claim only what is true under any setting: `1 of` the primary |
//! | the claim allows the target | set it |
//! | the setting differs from the target | add the target's nodes to the claim, and lower it as far as necessary |
//! | the setting is the target, and the claim says so | done |
//! | the claim that the setting keeps may be recorded | record it |
//! | otherwise | have the standbys confirm that they hold all earlier commits |
//!
//! Nothing is remembered between steps, so the agent may be killed between any two.

use super::guards::{may_record, may_set};
use crate::types::{Claim, NodeName, Nodes, Recorded, StandbyNames};

/// What a primary knows.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its node.
    pub own: &'a NodeName,
    /// Its setting; `None` if that is not the agent's, and so promises nothing.
    pub setting: Option<&'a StandbyNames>,
    /// The record about its database.
    pub recorded: &'a Recorded,
    /// The setting that it should have.
    pub target: &'a StandbyNames,
    /// The result of [`Step::Confirm`] under the present setting.
    pub confirmed: Option<&'a Nodes>,
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Change `synchronous_standby_names`.
    Set(StandbyNames),
    /// Write this claim.
    Record(Claim),
    /// The record may be false: write the claim that is true under any setting.
    Retract,
    /// Prove that the setting is in effect, write WAL, and find out which nodes have flushed it.
    Confirm,
    /// Nothing.
    Done,
}

/// Decides.
pub fn next(facts: Facts<'_>) -> Step {
    let Facts { own, setting, recorded, target, confirmed } = facts;
    let (alone, none) = (Claim::alone(own), StandbyNames::NONE);
    let (claim, present) = (recorded.claim().unwrap_or(&alone), setting.unwrap_or(&none));
    if matches!(recorded, Recorded::Unreadable(_)) || !may_set(own, present, claim) {
        return Step::Retract;
    }
    let goal = kept_by(own, target);
    if setting != Some(target) {
        return towards(own, target, claim, &goal);
    }
    if recorded.claim() == Some(&goal) || !goal.is_possible() {
        Step::Done
    } else if may_record(own, &[present], (claim, &goal), confirmed) {
        Step::Record(goal)
    } else {
        Step::Confirm
    }
}

/// The strongest claim that a setting keeps.
pub fn kept_by(own: &NodeName, setting: &StandbyNames) -> Claim {
    Claim { copies: setting.count + 1, nodes: setting.names.iter().chain([own]).cloned().collect() }
}

/// Only claims that follow from the present one are tried here. They need no confirmation, so a standby that hangs
/// cannot keep a primary from going on without it.
fn towards(own: &NodeName, target: &StandbyNames, claim: &Claim, goal: &Claim) -> Step {
    if may_set(own, target, claim) {
        return Step::Set(target.clone());
    }
    Step::Record(match claim.copies.min(goal.copies) {
        1 => Claim::alone(own),
        copies => Claim { copies, nodes: claim.nodes.union(&goal.nodes).cloned().collect() },
    })
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::{any, claim, node};
    use super::*;
    use crate::types::SystemId;

    /// The steps until the primary `p` is at rest, if every standby of the target confirms.
    fn steps(mut setting: Option<StandbyNames>, mut recorded: Recorded, target: &StandbyNames) -> String {
        let (own, mut confirmed, mut taken) = (node("p"), None, Vec::new());
        loop {
            let (setting_now, confirmed_now) = (setting.as_ref(), confirmed.as_ref());
            let step =
                next(Facts { own: &own, setting: setting_now, recorded: &recorded, target, confirmed: confirmed_now });
            let mut record = |claim: Claim| {
                recorded = Recorded::Claim(SystemId(1), claim.clone());
                claim.to_string()
            };
            taken.push(match step {
                Step::Set(to) => format!("'{}'", setting.insert(to)).replace('"', ""),
                Step::Record(claim) => record(claim),
                Step::Retract => record(Claim::alone(&own)),
                Step::Confirm => {
                    confirmed = Some(kept_by(&own, target).nodes);
                    "confirm".to_owned()
                }
                Step::Done => return taken.join("; "),
            });
        }
    }

    #[test]
    fn each_event_takes_its_steps_in_the_safe_order() {
        for (event, setting, claim, target, expected) in [
            ("one of two is away", any(1, "ab"), claim(2, "abp"), any(1, "a"), "'ANY 1 (a)'; confirm; 2 of a, p"),
            ("it is back", any(1, "a"), claim(2, "ap"), any(1, "ab"), "2 of a, b, p; 'ANY 1 (a, b)'"),
            ("the last is away", any(1, "a"), claim(2, "ap"), any(0, ""), "1 of p; ''"),
            ("raised", any(1, "ab"), claim(2, "abp"), any(2, "ab"), "'ANY 2 (a, b)'; confirm; 3 of a, b, p"),
            ("lowered", any(2, "ab"), claim(3, "abp"), any(1, "ab"), "2 of a, b, p; 'ANY 1 (a, b)'"),
            (
                "one of two needed is away",
                any(2, "ab"),
                claim(3, "abp"),
                any(1, "a"),
                "2 of a, b, p; 'ANY 1 (a)'; confirm; 2 of a, p",
            ),
            (
                "it is back",
                any(1, "a"),
                claim(2, "ap"),
                any(2, "ab"),
                "2 of a, b, p; 'ANY 2 (a, b)'; confirm; 3 of a, b, p",
            ),
            ("switchover", any(1, "ab"), claim(2, "abp"), any(1, "ab"), ""),
            ("emptied", any(0, ""), claim(2, "ap"), any(1, "a"), "1 of p; 'ANY 1 (a)'; confirm; 2 of a, p"),
            (
                "strict, nobody may be named",
                any(1, "a"),
                claim(2, "ap"),
                any(1, ""),
                &format!("'{}'", any(1, "")).replace('"', ""),
            ),
        ] {
            assert_eq!(steps(Some(setting), Recorded::Claim(SystemId(1), claim), &target), expected, "{event}");
        }
    }

    #[test]
    fn without_a_usable_record_or_setting() {
        let (target, damaged) = (any(1, "a"), Recorded::Unreadable(String::new()));
        assert_eq!(steps(None, Recorded::Absent, &target), "'ANY 1 (a)'; confirm; 2 of a, p");
        assert_eq!(steps(None, Recorded::Absent, &any(0, "")), "''; 1 of p");
        assert_eq!(steps(Some(target.clone()), damaged, &target), "1 of p; confirm; 2 of a, p");
    }
}
