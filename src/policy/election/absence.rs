//! May the cluster have gone on without this node while it was away?
//!
//! | the node | was away |
//! |---|---|
//! | was stopped without quorum at least [`CUT_OFF`] ago, and another one was the last primary | yes, whatever is on record |
//! | the same, a moment ago, or it was the last primary itself: it would have been fenced first | not for this reason |

use std::time::Duration;

use super::candidacy::{CAME_BACK_ALONE, OnRecord};
use crate::types::NodeName;

/// How long a starting node must have been without quorum for others to have gone on without it. Its start waits until
/// they are fenced, which is included in this time.
pub const CUT_OFF: Duration = Duration::from_secs(90);

/// Whether this node counts as having been away, given how long ago it was stopped without quorum.
#[must_use]
pub fn was_cut_off(own: &NodeName, stopped_without_quorum: Option<Duration>, on_record: &OnRecord) -> bool {
    let was_another = on_record.last.as_ref().is_some_and(|(last, _)| last != own);
    was_another && stopped_without_quorum >= Some(CUT_OFF)
}

/// The reason with which a node disqualifies itself when the cluster may have gone on without it.
#[must_use]
pub fn came_back(own: &NodeName, on_record: &OnRecord) -> String {
    match on_record.last.as_ref().map(|(last, _)| last).filter(|last| *last != own) {
        None => format!("{own} {CAME_BACK_ALONE}"),
        Some(last) => format!(
            "{own} came back without more than half of the nodes: {last}, its last known primary, or another node may have gone \
             on without it"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Timeline;

    #[test]
    fn the_table() {
        let rows = [
            (Some("b"), Some(90), true),
            (Some("b"), Some(89), false),
            (Some("b"), None, false),
            (Some("a"), Some(90), false),
            (None, Some(90), false),
        ];
        for (last, ago, away) in rows {
            let on_record =
                OnRecord { last: last.map(|last| (last.parse().unwrap(), Timeline(1))), ..OnRecord::default() };
            assert_eq!(
                was_cut_off(&"a".parse().unwrap(), ago.map(Duration::from_secs), &on_record),
                away,
                "{last:?} {ago:?}"
            );
        }
    }
}
