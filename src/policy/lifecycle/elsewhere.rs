//! Does another node have this primary's WAL?
//!
//! This is asked before abandoning something slow: a stalled shutdown, or a recovery. The answer affects only time, not
//! data: this node keeps any WAL that the other turns out to lack, and the election finds it.
//!
//! | a standby | has the primary's WAL |
//! |---|---|
//! | streams, and has flushed all but [`CLOSE`] | yes |
//! | the same, but this node may be fenced, so that no election sees its WAL | only when it has flushed [`ALL`] |
//! | streams, and the agent's role may not see how far it is | no |
//! | catches up, is behind, is not connected | no |
//!
//! | a node | can take over |
//! |---|---|
//! | has the primary's WAL, and a score that allows promotion | yes; of several, the first by name |
//! | lacks one of the two, or is this node | no |

use std::collections::{BTreeMap, BTreeSet};

use crate::policy::election::scores::Connected;
use crate::types::{Lsn, NodeName, Score, SenderState};

/// One segment. WAL in transit is sent before a fast shutdown ends, and nothing is written during a recovery.
pub const CLOSE: u64 = 16 << 20;

/// No tolerance, for a primary that may not shut down cleanly.
pub const ALL: u64 = 0;

/// The streaming standbys that are at most `but_for` bytes behind the `end` of the primary's WAL.
#[must_use]
pub fn close(connected: &[Connected], end: Lsn, but_for: u64) -> Vec<NodeName> {
    let is_close = |standby: &&Connected| {
        standby.state == SenderState::Streaming
            && standby.flushed.is_some_and(|flushed| end.bytes_beyond(flushed) <= but_for)
    };
    let names = connected.iter().filter(is_close).map(|standby| standby.name.clone());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The node that can take over. `close` names the standbys that have the WAL, possibly as PostgreSQL truncates names.
#[must_use]
pub fn successor<'a>(own: &NodeName, close: &[String], scores: &'a BTreeMap<NodeName, Score>) -> Option<&'a NodeName> {
    let is = |name: &str, node: &NodeName| name == node.as_str() || name == node.application_name();
    let may_be = |node: &&NodeName| close.iter().any(|name| is(name, node)) && *node != own;
    scores.iter().filter(|(_, score)| score.allows_promotion()).map(|(node, _)| node).find(may_be)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table() {
        let end = Lsn(100 << 20);
        let near = Lsn(end.0 - CLOSE);
        for (state, flushed, counts) in [
            ("streaming", Some(end), true),
            ("streaming", Some(near), true),
            ("streaming", Some(Lsn(near.0 - 1)), false),
            ("streaming", None, false),
            ("catchup", Some(end), false),
            ("", Some(end), false),
        ] {
            let name: NodeName = "srv2".parse().unwrap();
            let standby =
                Connected { name: name.clone(), state: SenderState::of(Some(state)), flushed, replayed: flushed };
            let expected = if counts { vec![name] } else { Vec::new() };
            let has_all = if flushed == Some(end) { expected.clone() } else { Vec::new() };
            assert_eq!(close(std::slice::from_ref(&standby), end, CLOSE), expected, "{state} {flushed:?}");
            assert_eq!(close(&[standby], end, ALL), has_all, "{state} {flushed:?}");
        }
        assert_eq!(close(&[], end, CLOSE), []);
    }

    #[test]
    fn who_can_take_over() {
        let long = "n".repeat(64);
        let scores = [("own", "1"), ("a", "1"), ("b", "2"), ("barred", "-1"), (long.as_str(), "1")];
        let scores = scores.map(|(node, score)| (node.parse().unwrap(), score.parse().unwrap())).into();
        for (close, expected) in [
            ("b", Some("b")),
            ("b a", Some("a")),
            (&long[..63], Some(long.as_str())),
            ("own barred unscored", None),
            ("", None),
        ] {
            let close: Vec<_> = close.split_whitespace().map(str::to_owned).collect();
            assert_eq!(
                successor(&"own".parse().unwrap(), &close, &scores).map(NodeName::as_str),
                expected,
                "{close:?}"
            );
        }
    }
}
