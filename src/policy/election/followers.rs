//! Which nodes should stream from the primary, and what does it do for those that do not?
//!
//! | the other node | is expected to stream |
//! |---|---|
//! | has a promotion score | yes |
//! | is connected, or was expected before: a lost node's score disappears | until it is removed from the configuration |
//!
//! | the other node | the primary |
//! |---|---|
//! | has a score, and is not connected or in state `startup` | publishes its oldest WAL: the node may need a rewind or a clone |
//! | is a running standby in state `startup`, and the last monitor saw that state too | switches to the next WAL segment |
//! | is connected, and stalled (`standby_health`) | counts it as not connected |
//! | is in state `streaming`, or the agent's role may not see its state | counts it as streaming |
//!
//! A connection whose node was lost during its startup lingers for hours, so that state does not prove a node is there.

use std::collections::{BTreeMap, BTreeSet};

use super::scores::Connected;
use crate::policy::standby::standby_health::{Progress, judge_receiver};
use crate::types::{Lsn, NodeName, SenderState};

/// The nodes that should stream from this primary. `members` are the nodes of the cluster, if known.
pub fn expected(
    scored: &[&NodeName],
    connected: &[Connected],
    before: &[String],
    members: Option<&[String]>,
) -> BTreeSet<NodeName> {
    let is_member = |node: &NodeName| members.is_none_or(|nodes| nodes.iter().any(|name| name == node.as_str()));
    let known = before.iter().filter_map(|name| name.parse().ok());
    let known = known.chain(connected.iter().map(|standby| standby.name.clone())).filter(is_member);
    known.chain(scored.iter().copied().cloned()).collect()
}

/// Whether a connection is still waiting for its first WAL.
pub fn is_starting(standby: &Connected) -> bool {
    standby.state == SenderState::Startup
}

/// Whether the primary publishes its oldest WAL, and archives what it cannot send.
pub fn publishes_oldest_wal(scored: &[&NodeName], connected: &[Connected]) -> bool {
    !scored.iter().all(|node| connected.iter().any(|standby| standby.name == **node && !is_starting(standby)))
}

/// Whether the primary switches to the next WAL segment. `running` names the running standbys.
pub fn switches_segment(connected: &[Connected], seen_before: bool, running: impl FnOnce() -> Vec<NodeName>) -> bool {
    if !seen_before || !connected.iter().any(is_starting) {
        return false;
    }
    let running = running();
    connected.iter().any(|standby| is_starting(standby) && running.contains(&standby.name))
}

/// How many of the expected nodes are streaming.
pub fn count_streaming(expected: &BTreeSet<NodeName>, connected: &[Connected]) -> usize {
    let streams = |standby: &Connected| matches!(standby.state, SenderState::Streaming | SenderState::Hidden);
    expected.iter().filter(|node| connected.iter().any(|standby| standby.name == **node && streams(standby))).count()
}

/// Takes in how far the standbys have flushed. A node keeps its entry while it is not connected, since one that is sent
/// the same WAL again and again comes and goes.
pub fn note_progress(noted: &mut BTreeMap<String, Progress>, connected: &[Connected], end: Lsn, now_ms: u64) {
    for standby in connected {
        // A connection that has died may linger beside the node's new one, until `wal_sender_timeout`.
        let connections = connected.iter().filter(|other| other.name == standby.name);
        let Some(flushed) = connections.filter_map(|connection| connection.flushed).max() else { continue };
        let node = standby.name.to_string();
        if let Some(progress) = Progress::after(noted.remove(&node), flushed, end, now_ms) {
            noted.insert(node, progress);
        }
    }
}

/// Whether the standby lacks WAL, and flushes none.
pub fn is_stalled(standby: &Connected, noted: &BTreeMap<String, Progress>, now_ms: u64) -> bool {
    standby.flushed.is_some() && judge_receiver(noted.get(standby.name.as_str()).copied(), now_ms).is_stalled()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> Vec<T> {
        text.split_whitespace().map(|name| name.parse().unwrap()).collect()
    }

    fn connected(text: &str) -> Vec<Connected> {
        let standby = |(name, state): (&str, &str)| Connected {
            name: name.parse().unwrap(),
            state: SenderState::of(Some(state)),
            flushed: None,
            replayed: None,
        };
        text.split_whitespace().map(|word| standby(word.split_once('=').unwrap())).collect()
    }

    #[test]
    fn a_node_is_expected_until_it_is_removed() {
        for (scored, there, before, members, wanted) in [
            ("b", "c=catchup", "d", None, "b c d"),
            ("b", "c=catchup", "d", Some("a b c d"), "b c d"),
            ("b", "c=catchup", "d", Some("a"), "b"),
            ("", "", "", Some("a b"), ""),
        ] {
            let (scored, members) = (names::<NodeName>(scored), members.map(names::<String>));
            let scored: Vec<_> = scored.iter().collect();
            let found = expected(&scored, &connected(there), &names::<String>(before), members.as_deref());
            assert_eq!(Vec::from_iter(found), names::<NodeName>(wanted), "{members:?}");
        }
    }

    /// `None`: must not be asked.
    #[test]
    fn every_state_of_a_standby() {
        let b: NodeName = "b".parse().unwrap();
        for (there, seen_before, running, publishes, switches, streaming) in [
            ("b=streaming", true, None, false, false, 1),
            ("b=", true, None, false, false, 1),
            ("b=catchup", true, None, false, false, 0),
            ("c=streaming", true, None, true, false, 0),
            ("b=startup", false, None, true, false, 0),
            ("b=startup", true, Some("b"), true, true, 0),
            ("b=startup c=streaming", true, Some("c"), true, false, 0),
            ("b=startup b=streaming", false, None, false, false, 1),
        ] {
            let standbys = connected(there);
            assert_eq!(publishes_oldest_wal(&[&b], &standbys), publishes, "{there}");
            assert_eq!(switches_segment(&standbys, seen_before, || names(running.unwrap())), switches, "{there}");
            assert_eq!(count_streaming(&BTreeSet::from([b.clone()]), &standbys), streaming, "{there}");
        }
    }
}
