//! May the cluster have gone on without this node while it was away?
//!
//! | the node | was away |
//! |---|---|
//! | was stopped without quorum at least [`CUT_OFF`] ago, and another one was the last primary | yes, whatever the cluster remembers of it |
//! | the same, a moment ago, or it was the last primary itself: it would have been fenced first | not by that |

use std::time::Duration;

use super::candidacy::{CAME_BACK_ALONE, OnRecord};
use crate::types::NodeName;

/// How long a node has to have been without quorum when it starts, for others to have gone on without it meanwhile: its start waits until
/// they are fenced, which is part of that time.
pub const CUT_OFF: Duration = Duration::from_secs(90);

/// Whether this node, which was stopped without quorum so long ago, counts as having been away.
#[must_use]
pub fn was_cut_off(own: &NodeName, stopped_without_quorum: Option<Duration>, on_record: &OnRecord) -> bool {
    let was_another = on_record.last.as_ref().is_some_and(|(last, _)| last != own);
    was_another && stopped_without_quorum >= Some(CUT_OFF)
}

/// Why a node strikes itself off that may have been passed over.
#[must_use]
pub fn came_back(own: &NodeName, on_record: &OnRecord) -> String {
    match on_record.last.as_ref().map(|(last, _)| last).filter(|last| *last != own) {
        None => format!("{own} {CAME_BACK_ALONE}"),
        Some(last) => format!(
            "{own} came back without more than half of the nodes: {last}, the last primary that it knows, or another one may have gone \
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
