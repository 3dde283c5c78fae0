//! What the promotion history says about a promotion.
//!
//! | the previous primary | how | why |
//! |---|---|---|
//! | was the other site | stored as a cold start, shown as an activation | a person's intent |
//! | is this node, on the first timeline, with an intent | stored as a cold start, shown as an upgrade | that intent |
//! | is this node | in place, or cold start | a person's intent, or else its failed action |
//! | was not seen since this instance was started | cold start | |
//! | served until its demotion | switchover | a person's intent, or else what moved it |
//! | did not | failover | its failed action, or else that it was lost |
//!
//! A handover or an intent counts only for the timeline that it names, and an intent only until it lapses.

use std::time::Duration;

use crate::types::{Intent, Moment, NodeName, Promotion, Record, Succession, Timeline};

/// What Pacemaker knows about the end of the previous primary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Causes {
    /// The constraint or node state that moves a primary away, in words.
    pub moved_by: Option<String>,
    /// Its last failed action, in words.
    pub failure: Option<String>,
}

/// What the promoted node knows. Times are since the Unix epoch.
#[derive(Clone, Debug, Default)]
pub struct PromotionFacts {
    /// When it was promoted.
    pub at: Duration,
    /// The nodes that it has seen promoted since its instance was started.
    pub seen_promoted: Vec<String>,
    /// The timelines whose primaries were about to be demoted while they served, and when.
    pub handovers: Vec<(Timeline, Duration)>,
    /// What people have asked for.
    pub intents: Vec<Intent>,
    /// What Pacemaker knows.
    pub causes: Causes,
}

/// The entry for the promotion that replaces the record `before` by `record`.
pub fn entry(record: &Record, before: Option<&Record>, facts: PromotionFacts) -> Promotion {
    let (left, previous) = before.map(|before| (before.history.last().timeline, before.primary.clone())).unzip();
    let at = Moment::from(facts.at);
    let handed_over = facts.handovers.iter().filter(|(of, _)| Some(*of) == left).map(|(_, at)| *at).max();
    let intents = facts.intents.into_iter().filter(|intent| Some(intent.leaving) == left && at <= intent.until);
    let seen = previous.as_ref().filter(|node| facts.seen_promoted.contains(&node.to_string()));
    let (who, why) = match (seen, handed_over, intents.max_by_key(|intent| intent.until)) {
        (None, _, Some(intent)) if previous.as_ref().is_some_and(NodeName::is_other_site) => {
            (Some(intent.who), intent.why)
        }
        (None, _, Some(intent)) if left == Some(Timeline(1)) && previous.as_ref() == Some(&record.primary) => {
            (Some(intent.who), intent.why)
        }
        (Some(_), Some(_), Some(intent)) => (Some(intent.who), intent.why),
        _ if previous.as_ref() == Some(&record.primary) => (None, facts.causes.failure),
        (None, _, _) => (None, None),
        (Some(_), Some(_), None) => (None, facts.causes.moved_by),
        (Some(node), None, _) => (None, facts.causes.failure.or_else(|| Some(format!("{node} lost")))),
    };
    Promotion {
        timeline: record.history.last().timeline,
        node: record.primary.clone(),
        at,
        how: how(&record.primary, seen, handed_over.is_some()),
        fork: record.history.last().begin,
        previous,
        without: handed_over.and_then(|since| facts.at.checked_sub(since)),
        who,
        why,
    }
}

/// The time without a primary, if it grows by the wait for the resources that follow the primary. Pacemaker gives the
/// beginning of a start in whole seconds, so less than a second is not told from its rounding.
pub fn prolonged(entry: &Promotion, handovers: &[(Timeline, Duration)], reachable: Duration) -> Option<Duration> {
    let known = entry.without?;
    let handed_over = handovers.iter().filter(|(of, _)| *of < entry.timeline).max().map(|(_, at)| *at)?;
    reachable.checked_sub(handed_over).filter(|felt| *felt >= known + Duration::from_secs(1))
}

fn how(own: &NodeName, previous: Option<&NodeName>, has_handed_over: bool) -> Succession {
    match previous {
        None => Succession::ColdStart,
        Some(node) if node == own => Succession::InPlace,
        Some(_) if has_handed_over => Succession::Switchover,
        Some(_) => Succession::Failover,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `node` is promoted two seconds after srv1 has handed over at alice's request, but for `change`.
    fn told(node: &str, change: fn(&mut PromotionFacts)) -> String {
        let intent =
            Intent { leaving: Timeline(2), until: Moment(600), who: "alice".into(), why: Some("kernel".into()) };
        let mut facts = PromotionFacts {
            at: Duration::from_secs(100),
            seen_promoted: vec!["srv1".into()],
            handovers: vec![(Timeline(2), Duration::from_secs(98)), (Timeline(2), Duration::from_secs(10))],
            intents: vec![intent],
            causes: Causes { moved_by: Some("a ban".into()), failure: None },
        };
        change(&mut facts);
        let record = format!("7 {node} 2@0/10 3@0/20").parse().unwrap();
        let made = entry(&record, Some(&"7 srv1 2@0/10".parse().unwrap()), facts);
        let parts = [Some(made.how_in_words()), made.without.map(|span| format!("{span:?}")), made.who, made.why];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_primary_that_served_to_the_end_has_handed_over() {
        assert_eq!(told("srv2", |_| {}), "switchover from srv1, 2s, alice, kernel");
        assert_eq!(told("srv1", |_| {}), "in place, 2s, alice, kernel");
        assert_eq!(told("srv2", |facts| facts.seen_promoted.clear()), "cold start, 2s");
    }

    #[test]
    fn what_a_killed_command_has_left_explains_no_other_promotion() {
        assert_eq!(told("srv2", |facts| facts.intents[0].until = Moment(99)), "switchover from srv1, 2s, a ban");
        assert_eq!(told("srv2", |facts| facts.intents[0].leaving = Timeline(1)), "switchover from srv1, 2s, a ban");
        assert_eq!(told("srv2", |facts| facts.handovers.clear()), "failover from srv1, srv1 lost");
    }

    #[test]
    fn without_a_handover_of_the_last_timeline_the_primary_has_failed() {
        let crash = |facts: &mut PromotionFacts| {
            facts.handovers = vec![(Timeline(1), Duration::ZERO)];
            facts.causes.failure = Some("monitor failed".into());
        };
        assert_eq!(told("srv2", crash), "failover from srv1, monitor failed");
        assert_eq!(told("srv1", crash), "in place, monitor failed");
        assert_eq!(told("srv1", |facts| facts.handovers.clear()), "in place");
    }

    #[test]
    fn clocks_that_contradict_each_other_give_no_duration() {
        assert_eq!(told("srv2", |facts| facts.at = Duration::from_secs(97)), "switchover from srv1, alice, kernel");
    }

    #[test]
    fn a_slow_address_prolongs_the_time_without_a_primary_once() {
        let (seconds, node) = (Duration::from_secs, "srv2".parse().unwrap());
        let (timeline, how, fork, without) =
            (Timeline(8), Succession::Switchover, crate::types::Lsn(0), Some(seconds(2)));
        let entry =
            Promotion { timeline, node, at: Moment(102), how, fork, previous: None, without, who: None, why: None };
        let handovers = [(Timeline(5), seconds(10)), (Timeline(7), seconds(100))];
        assert_eq!(prolonged(&entry, &handovers, seconds(132)), Some(seconds(32)));
        assert_eq!(prolonged(&entry, &handovers, seconds(102)), None);
        assert_eq!(
            prolonged(&Promotion { without: Some(seconds(32)), ..entry.clone() }, &handovers, seconds(132)),
            None
        );
        assert_eq!(prolonged(&Promotion { without: None, ..entry }, &handovers, seconds(132)), None);
    }
}
