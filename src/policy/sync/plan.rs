//! From one look at a primary to its next step: [`super::standbys`], then [`super::target`], then [`super::next`].
//!
//! | the step | is taken |
//! |---|---|
//! | any, when the record may be false or commits cannot be acknowledged | at once |
//! | any other, in a notification or on a primary that has only just begun | by a later monitor; before a stop the setting is changed at once |
//! | a confirmation | by a monitor, if enough standbys are connected to give it |
//! | any, before a handover that the record would otherwise forbid | at once |

use std::time::Duration;

use super::checks::complaint_of_name;
use super::guards::may_set;
use super::memory::Memory;
use super::next::{self, Step, next};
use super::sending::Look;
use super::standbys::{self, Out, Standings, are_too_few, counting, judge};
use super::target::{Known, Wish, in_order, target};
use super::zones::falls_back;
use crate::types::{Lsn, NodeName, Nodes, StandbyNames, SyncMethod, SyncRecord};

/// A commit that has waited longer than between two monitors shows that a confirmation would wait in vain, too, and
/// only delay the next look.
const STALLED: Duration = Duration::from_secs(3);

/// What the agent is called for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// A recurring monitor.
    Monitor,
    /// Standbys are about to be stopped.
    BeforeStop,
    /// The primary is about to hand over to nodes that do not cover the record.
    BeforeHandover,
    /// Another notification. Pacemaker waits for it.
    Notification,
}

/// What a primary knows.
#[derive(Clone, Copy, Debug)]
pub struct SyncFacts<'a> {
    /// Its node.
    pub own: &'a NodeName,
    /// The parameters.
    pub wish: &'a Wish,
    /// What the agent is called for.
    pub occasion: Occasion,
    /// What the server reports.
    pub look: &'a Look,
    /// What was seen before, with this look taken in.
    pub memory: &'a Memory,
    /// The configuration, without a record about another database.
    pub known: &'a Known,
    /// The nodes that may have a running instance, if Pacemaker was asked.
    pub running: Option<&'a Nodes>,
    /// The result of [`Step::Confirm`], and the setting that it was made under.
    pub confirmed: Option<&'a (StandbyNames, Nodes)>,
    /// The time.
    pub now: u64,
}

/// The next step, and what it is based on.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The step to take now.
    pub step: Step,
    /// Which standbys count.
    pub standings: Standings,
    /// The record, if the setting keeps it.
    pub kept: Option<SyncRecord>,
    /// The standbys that count and are connected.
    pub connected: Nodes,
    /// A commit has waited for `sync_timeout`.
    pub is_overdue: bool,
    /// A commit waits although the standbys have it. When the first one has gone, only a reply of the next releases it.
    pub needs_reply: bool,
    /// A named standby has no sender or does not confirm, and Pacemaker may know that it is gone; or a sender may not be its
    /// node's.
    pub has_question: bool,
}

/// Decides.
pub fn plan(facts: SyncFacts<'_>) -> Plan {
    let SyncFacts { own, wish, look, memory, known, running, now, .. } = facts;
    let (setting, overdue, stalled) = (look.setting(), held_up(facts, wish.timeout), held_up(facts, STALLED));
    let named = setting.as_ref().map_or(&[][..], |setting| &setting.names);
    let (tracks, ranks, leaving) = (&memory.tracks, &known.ranks, &memory.leaving());
    let hands_over = memory.handover.is_some();
    let seen =
        standbys::SenderFacts { hands_over, wish, look, named, tracks, ranks, leaving, running, overdue, stalled, now };
    let nameable = judge_by_zone(own, memory, seen);
    // A standby of the primary's zone confirms commits for as long as it is named.
    let still_named = judge(seen).into_iter().filter(|(node, _)| named.contains(node));
    let mut standings: Standings = still_named.collect();
    standings.extend(nameable.clone());
    let counting = counting(&standings);
    let method = if look.has_stale_sender() { SyncMethod::Any } else { wish.method };
    let wish = &Wish { method, ..*wish };
    let target = target(wish, &eligible(&nameable, known, wish), &counting, named);
    let confirmed = facts.confirmed.filter(|(under, _)| Some(under) == setting.as_ref()).map(|(_, nodes)| nodes);
    let step = match known.recorded.present() {
        Some(sync_record) if sync_record.nodes.iter().any(|node| is_disowned(node, &standings)) => Step::Retract,
        Some(_) | None => next(next::StepFacts {
            own,
            setting: setting.as_ref(),
            recorded: &known.recorded,
            target: &target,
            confirmed,
        }),
    };
    let is_stuck = setting.as_ref().is_some_and(|setting| are_too_few(setting, &standings));
    let kept = known
        .recorded
        .present()
        .filter(|sync_record| may_set(own, setting.as_ref().unwrap_or(&StandbyNames::NONE), sync_record));
    let is_silent = |node| look.sender(node).is_none_or(|sender| look.progress(sender) < stalled);
    Plan {
        step: if is_due(&step, is_stuck, &target, facts) { step } else { Step::Done },
        kept: kept.cloned(),
        is_overdue: overdue.is_some(),
        needs_reply: stalled.is_none() && memory.waits.overdue(STALLED, now).next().is_some(),
        has_question: memory.doubts_senders(now) || named.iter().any(|node| counting.contains(node) && is_silent(node)),
        connected: counting.iter().filter(|node| look.sender(node).is_some()).cloned().collect(),
        standings,
    }
}

/// With zones, the standbys that may not be named get no standing. So they cannot stand in for one that is slow, either.
fn judge_by_zone(own: &NodeName, memory: &Memory, facts: standbys::SenderFacts<'_>) -> Standings {
    let Some((zones, _)) = &memory.zones else { return judge(facts) };
    let mut tracks = facts.tracks.clone();
    tracks.retain(|node, _| zones.are_apart(own, node));
    let apart = judge(standbys::SenderFacts { tracks: &tracks, ..facts });
    if falls_back(facts.wish, &counting(&apart)) { judge(facts) } else { apart }
}

/// The latest commit that the standbys have held up for so long.
fn held_up(facts: SyncFacts<'_>, span: Duration) -> Option<Lsn> {
    let SyncFacts { look, memory, now, .. } = facts;
    let setting = look.setting().filter(|setting| setting.count > 0);
    let is_held_up = |commit: &Lsn| setting.as_ref().is_none_or(|setting| !look.has_copies(setting, *commit));
    memory.waits.overdue(span, now).filter(is_held_up).max()
}

/// The record may count copies that the node does not have.
fn is_disowned(node: &NodeName, standings: &Standings) -> bool {
    matches!(standings.get(node), Some(Some(Out::Disowned(_))))
}

fn eligible(standings: &Standings, known: &Known, wish: &Wish) -> Vec<NodeName> {
    let allowed = standings.iter().filter(|(_, out)| !out.as_ref().is_some_and(Out::forbids_naming));
    let nameable = allowed.map(|(node, _)| node).filter(|node| complaint_of_name(node, &known.nodes).is_none());
    in_order(nameable, wish.method, &known.ranks)
}

fn is_due(step: &Step, is_stuck: bool, target: &StandbyNames, facts: SyncFacts<'_>) -> bool {
    let has_leisure = match facts.occasion {
        Occasion::Monitor => !facts.memory.is_young(),
        Occasion::BeforeHandover => true,
        Occasion::BeforeStop | Occasion::Notification => false,
    };
    let takes_over = facts.look.setting().is_none();
    match step {
        Step::Retract | Step::Done => true,
        Step::Confirm => has_leisure && facts.look.can_confirm(target) && held_up(facts, STALLED).is_none(),
        Step::Set(_) if facts.occasion == Occasion::BeforeStop && !takes_over => true,
        Step::Set(_) | Step::Record(_) => has_leisure || is_stuck,
    }
}

#[cfg(test)]
mod tests {
    use super::super::sending::tests::{look, sender};
    use super::super::target::tests::{ON, any, node, nodes, sync_record};
    use super::*;
    use crate::types::{Recorded, SystemId};

    /// The step of `p`, which has been watched for so long, while only `a` is connected and `leaving` are to be stopped.
    fn step(occasion: Occasion, ms: u64, (setting, sync_record): (StandbyNames, SyncRecord), leaving: &str) -> Step {
        let (own, look, mut memory) = (node("p"), look(&setting, 5, &[sender("a", 5)]), Memory::default());
        let known =
            Known { recorded: Recorded::Present(SystemId(1), sync_record), nodes: nodes("abp"), ..Known::default() };
        memory.note_leaving(&nodes::<Vec<_>>(leaving), 0);
        for now in [0, ms] {
            memory.observe(&look, known.nodes[..2].iter(), now);
        }
        let running = nodes("ap");
        let (memory, known, running) = (&memory, &known, Some(&running));
        plan(SyncFacts {
            own: &own,
            wish: &ON,
            occasion,
            look: &look,
            memory,
            known,
            running,
            confirmed: None,
            now: ms,
        })
        .step
    }

    /// The plan of `p` when the commits at 7 and 9 have waited so long.
    fn after_waiting(ms: u64, look: Look, running: &str) -> Plan {
        let look = Look { waiters: [7, 9].map(|at| (at.to_string(), Some(Lsn(at)))).into(), ..look };
        let (own, mut memory, known) = (&node("p"), Memory::default(), &Known::default());
        memory.observe(&look, nodes::<Nodes>("ab").iter(), 0);
        let running = nodes(running);
        let (occasion, running) = (Occasion::Monitor, Some(&running));
        plan(SyncFacts {
            own,
            wish: &ON,
            occasion,
            look: &look,
            memory: &memory,
            known,
            running,
            confirmed: None,
            now: ms,
        })
    }

    #[test]
    fn all_standbys_that_hold_up_a_commit_are_dropped_at_once() {
        let plan = after_waiting(10_000, look(&any(2, "ab"), 9, &[sender("a", 5), sender("b", 8)]), "ab");
        assert_eq!((counting(&plan.standings), plan.needs_reply), (Nodes::new(), false));
    }

    #[test]
    fn commits_do_not_wait_for_the_replay_of_a_fenced_node() {
        let mut look = Look { awaits_replay: true, ..look(&any(1, "a"), 9, &[sender("a", 9)]) };
        look.senders[0].replayed = Some(Lsn(5));
        assert!(after_waiting(3000, look.clone(), "a").has_question);
        assert_eq!(after_waiting(3000, look, "").standings[&node("a")], Some(Out::Stopped));
    }

    #[test]
    fn a_standby_is_made_to_reply_if_commits_that_it_has_keep_waiting() {
        let needs_reply = |ms| after_waiting(ms, look(&any(1, "ab"), 9, &[sender("b", 9)]), "ab").needs_reply;
        assert_eq!([2000, 3000].map(needs_reply), [false, true]);
    }

    #[test]
    fn only_what_is_urgent_is_done_while_pacemaker_waits_or_the_primary_is_new() {
        use Occasion::{BeforeStop, Monitor, Notification};
        let wide = || (any(1, "ab"), sync_record(2, "abp"));
        for (occasion, ms, state, leaving, expected) in [
            (Monitor, 0, wide(), "", Step::Done),
            (Monitor, 2000, wide(), "", Step::Set(any(1, "a"))),
            (Notification, 2000, wide(), "", Step::Done),
            (BeforeStop, 2000, wide(), "b", Step::Set(any(1, "a"))),
            (BeforeStop, 2000, (any(1, "a"), sync_record(2, "abp")), "b", Step::Done),
            (Monitor, 2000, (any(1, "a"), sync_record(2, "abp")), "b", Step::Confirm),
            (BeforeStop, 2000, (any(1, "a"), sync_record(2, "ap")), "a", Step::Record(sync_record(1, "p"))),
            (Notification, 0, (any(1, "b"), sync_record(2, "bp")), "", Step::Record(sync_record(2, "abp"))),
            (Notification, 0, (any(0, ""), sync_record(2, "ap")), "", Step::Retract),
        ] {
            assert_eq!(step(occasion, ms, state.clone(), leaving), expected, "{occasion:?} {ms} {state:?}");
        }
    }
}
