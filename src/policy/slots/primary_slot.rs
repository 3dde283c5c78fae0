//! What does a standby do with its `primary_slot_name`?
//!
//! | the value | the primary has this node's slot | step |
//! |---|---|---|
//! | empty | yes | set it to the node's own slot |
//! | empty | no, or not known | none: a standby that asks for a slot that is not there cannot stream |
//! | its own slot, and nothing streams for [`TIME_LIMIT`] | no | reset it, to stream without a slot |
//! | its own slot | else | none |
//! | another slot of the agent's, copied with another node's files | yes | set it to the node's own slot |
//! | the same | no, or not known | reset it: it never works |
//! | any other | | none: an administrator set it |
//!
//! If slots are not used, a value that names one of the agent's slots is reset.

use std::time::Duration;

use crate::types::SlotName;

/// How long a standby tries in vain to stream before it gives its slot up. The WAL receiver tries every 5 seconds
/// (`wal_retrieve_retry_interval`), and a new primary makes missing slots in its first monitor.
pub const TIME_LIMIT: Duration = Duration::from_secs(20);

/// What a standby knows of its slot.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// `primary_slot_name`.
    pub value: &'a str,
    /// The slot of this node.
    pub own: &'a SlotName,
    /// Whether slots are used.
    pub used: bool,
    /// How long no WAL receiver has been streaming.
    pub not_streaming_for: Duration,
}

/// What is done with `primary_slot_name`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Keep,
    /// Set it to the node's own slot.
    Set,
    /// Reset it.
    Reset,
}

/// Whether the step depends on the primary's published hold.
pub fn needs_published_hold(view: &View<'_>) -> bool {
    next(view, Some(true)) != next(view, Some(false))
}

/// The step; `provided` is whether the primary has this node's slot, if that is known.
pub fn next(view: &View<'_>, provided: Option<bool>) -> Step {
    let is_the_agents = SlotName::recognized(view.value).is_some();
    match provided {
        _ if !view.value.is_empty() && !is_the_agents => Step::Keep,
        _ if !view.used => {
            if is_the_agents {
                Step::Reset
            } else {
                Step::Keep
            }
        }
        Some(false) if view.value == view.own.as_str() && view.not_streaming_for >= TIME_LIMIT => Step::Reset,
        _ if view.value == view.own.as_str() => Step::Keep,
        Some(true) => Step::Set,
        Some(false) | None if is_the_agents => Step::Reset,
        Some(false) | None => Step::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Keep, Reset, Set};
    use super::*;

    const NOT_LONG: Duration = Duration::from_secs(19);

    fn steps(value: &str, used: bool, not_streaming_for: Duration) -> [Step; 3] {
        let own = SlotName::of(&"srv1".parse().unwrap());
        let view = View { value, own: &own, used, not_streaming_for };
        let steps = [Some(true), Some(false), None].map(|provided| next(&view, provided));
        assert_eq!(needs_published_hold(&view), steps[0] != steps[1]);
        steps
    }

    #[test]
    fn every_value_has_its_step() {
        for not_streaming_for in [NOT_LONG, TIME_LIMIT] {
            assert_eq!(steps("", true, not_streaming_for), [Set, Keep, Keep]);
            assert_eq!(steps("pgbaton_srv2", true, not_streaming_for), [Set, Reset, Reset]);
            assert_eq!(steps("mine", true, not_streaming_for), [Keep; 3]);
            assert_eq!(steps("", false, not_streaming_for), [Keep; 3]);
            assert_eq!(steps("mine", false, not_streaming_for), [Keep; 3]);
            assert_eq!(steps("pgbaton_srv1", false, not_streaming_for), [Reset; 3]);
            assert_eq!(steps("pgbaton_srv2", false, not_streaming_for), [Reset; 3]);
        }
        assert_eq!(steps("pgbaton_srv1", true, NOT_LONG), [Keep; 3]);
        assert_eq!(steps("pgbaton_srv1", true, TIME_LIMIT), [Keep, Reset, Keep]);
    }
}
