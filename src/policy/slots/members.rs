//! When is the cluster asked for its nodes? That runs three programs, so the answer is kept in the notes.
//!
//! | the last answer | and | ask |
//! |---|---|---|
//! | there is none, or a notification has made it obsolete | | yes |
//! | is [`BETWEEN_QUERIES`] old | a slot's node is absent or has left: it may have been removed or added again | yes |
//! | is [`BETWEEN_QUERIES`] old | a node has no instance: it may have been cut off at the last query | yes |
//! | any other | | no |

use std::time::Duration;

/// How often to ask while the answer may have changed.
pub const BETWEEN_QUERIES: Duration = Duration::from_secs(300);

/// What is known of the cluster's nodes.
#[derive(Clone, Copy, Debug)]
pub struct Known {
    /// The age of the last answer.
    pub age: Option<Duration>,
    /// The node of some slot is absent, or has left the cluster.
    pub misses_node: bool,
    /// Some node has no instance.
    pub misses_instance: bool,
}

/// Whether to ask the cluster now.
#[must_use]
pub fn asks_again(known: Known) -> bool {
    known.age.is_none_or(|age| (known.misses_node || known.misses_instance) && age >= BETWEEN_QUERIES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_asked_again_only_while_its_answer_may_change() {
        for (age, misses_node, misses_instance, expected) in [
            (None, false, false, true),
            (Some(300), true, false, true),
            (Some(300), false, true, true),
            (Some(299), true, true, false),
            (Some(9999), false, false, false),
        ] {
            let known = Known { age: age.map(Duration::from_secs), misses_node, misses_instance };
            assert_eq!(asks_again(known), expected, "{known:?}");
        }
    }
}
