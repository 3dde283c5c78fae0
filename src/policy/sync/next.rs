//! Which one step brings the setting and the record closer to the target? The first row that applies:
//!
//! | | step |
//! |---|---|
//! | the record is unreadable, or the setting does not keep it true | record only what is true under any setting: `1 of` the primary |
//! | the record allows the target | set it |
//! | the setting differs from the target | add the target's nodes to the record, and lower it as far as necessary |
//! | the setting is the target, and the record says so | done |
//! | the strongest record that the setting keeps true may be written | write it |
//! | otherwise | have the standbys confirm that they hold all earlier commits |
//!
//! Nothing is remembered between steps, so the agent may be killed between any two.

use super::guards::{may_record, may_set};
use crate::types::{NodeName, Nodes, Recorded, StandbyNames, SyncRecord};

/// What a primary knows.
#[derive(Clone, Copy, Debug)]
pub struct StepFacts<'a> {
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
    /// Write this record.
    Record(SyncRecord),
    /// The record may be false: write the record that is true under any setting.
    Retract,
    /// Prove that the setting is in effect, write WAL, and find out which nodes have flushed it.
    Confirm,
    /// Nothing.
    Done,
}

/// Decides.
pub fn next(facts: StepFacts<'_>) -> Step {
    let StepFacts { own, setting, recorded, target, confirmed } = facts;
    let (alone, none) = (SyncRecord::alone(own), StandbyNames::NONE);
    let (sync_record, present) = (recorded.present().unwrap_or(&alone), setting.unwrap_or(&none));
    if matches!(recorded, Recorded::Unreadable(_)) || !may_set(own, present, sync_record) {
        return Step::Retract;
    }
    let goal = kept_by(own, target);
    if setting != Some(target) {
        return towards(own, target, sync_record, &goal);
    }
    if recorded.present() == Some(&goal) || !goal.is_possible() {
        Step::Done
    } else if may_record(own, &[present], (sync_record, &goal), confirmed) {
        Step::Record(goal)
    } else {
        Step::Confirm
    }
}

/// The strongest record that a setting keeps.
pub fn kept_by(own: &NodeName, setting: &StandbyNames) -> SyncRecord {
    SyncRecord { copies: setting.count + 1, nodes: setting.names.iter().chain([own]).cloned().collect() }
}

/// Only records that follow from the present one are tried here. They need no confirmation, so a standby that hangs
/// cannot keep a primary from going on without it.
fn towards(own: &NodeName, target: &StandbyNames, sync_record: &SyncRecord, goal: &SyncRecord) -> Step {
    if may_set(own, target, sync_record) {
        return Step::Set(target.clone());
    }
    Step::Record(match sync_record.copies.min(goal.copies) {
        1 => SyncRecord::alone(own),
        copies => SyncRecord { copies, nodes: sync_record.nodes.union(&goal.nodes).cloned().collect() },
    })
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::{any, node, sync_record};
    use super::*;
    use crate::types::SystemId;

    /// The steps until the primary `p` is at rest, if every standby of the target confirms.
    fn steps(mut setting: Option<StandbyNames>, mut recorded: Recorded, target: &StandbyNames) -> String {
        let (own, mut confirmed, mut taken) = (node("p"), None, Vec::new());
        loop {
            let (setting_now, confirmed_now) = (setting.as_ref(), confirmed.as_ref());
            let step = next(StepFacts {
                own: &own,
                setting: setting_now,
                recorded: &recorded,
                target,
                confirmed: confirmed_now,
            });
            let mut record = |sync_record: SyncRecord| {
                recorded = Recorded::Present(SystemId(1), sync_record.clone());
                sync_record.to_string()
            };
            taken.push(match step {
                Step::Set(to) => format!("'{}'", setting.insert(to)).replace('"', ""),
                Step::Record(sync_record) => record(sync_record),
                Step::Retract => record(SyncRecord::alone(&own)),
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
        for (event, setting, sync_record, target, expected) in [
            ("one of two is away", any(1, "ab"), sync_record(2, "abp"), any(1, "a"), "'ANY 1 (a)'; confirm; 2 of a, p"),
            ("it is back", any(1, "a"), sync_record(2, "ap"), any(1, "ab"), "2 of a, b, p; 'ANY 1 (a, b)'"),
            ("the last is away", any(1, "a"), sync_record(2, "ap"), any(0, ""), "1 of p; ''"),
            ("raised", any(1, "ab"), sync_record(2, "abp"), any(2, "ab"), "'ANY 2 (a, b)'; confirm; 3 of a, b, p"),
            ("lowered", any(2, "ab"), sync_record(3, "abp"), any(1, "ab"), "2 of a, b, p; 'ANY 1 (a, b)'"),
            (
                "one of two needed is away",
                any(2, "ab"),
                sync_record(3, "abp"),
                any(1, "a"),
                "2 of a, b, p; 'ANY 1 (a)'; confirm; 2 of a, p",
            ),
            (
                "it is back",
                any(1, "a"),
                sync_record(2, "ap"),
                any(2, "ab"),
                "2 of a, b, p; 'ANY 2 (a, b)'; confirm; 3 of a, b, p",
            ),
            ("switchover", any(1, "ab"), sync_record(2, "abp"), any(1, "ab"), ""),
            ("emptied", any(0, ""), sync_record(2, "ap"), any(1, "a"), "1 of p; 'ANY 1 (a)'; confirm; 2 of a, p"),
            (
                "strict, nobody may be named",
                any(1, "a"),
                sync_record(2, "ap"),
                any(1, ""),
                &format!("'{}'", any(1, "")).replace('"', ""),
            ),
        ] {
            assert_eq!(steps(Some(setting), Recorded::Present(SystemId(1), sync_record), &target), expected, "{event}");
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
