//! The versions of the texts that agents exchange. Clusters are upgraded node by node, so any of them may come from another version.
//!
//! **The mark.** A text without a mark is in format 1, the only one so far. A later format that format 1's readers must not
//! interpret begins with the word `v2`, `v3` and so on. Format 1 is never marked, because the first released agent would reject
//! the mark. A compatible addition needs no new format: ballots may end with further words, and so may the permanent attributes,
//! whose leading number counts such additions. A later agent must go on reading every earlier format, and should write a new one
//! only when all nodes can read it.
//!
//! **The rules.** Reading gives a [`Versioned`] value: current, newer or malformed. The last two never count as "nothing there"
//! where that could lose data. Names are `pgbaton-<resource>` and the suffix shown.
//!
//! | text | module | when it is newer or malformed |
//! |---|---|---|
//! | ballot (no suffix) | [`super::ballots`] | the node's position is unknown: it is named, and waited for until `election_timeout` |
//! | `-record` | [`super::record`] | no promotion; a running primary replaces a malformed one with a warning, and never a newer one |
//! | `-announced` | [`super::ledger`] | no promotion: the timeline's number might be used twice |
//! | `-left` | [`super::ledger`] | no promotion of another node, until that node reports its position; only that node replaces it, with a warning |
//! | `-lacks` | [`super::ledger`] | the node is disqualified all the same |
//! | `-timeline` | [`super::record`] | the primary is unknown: nothing is rewound, cloned or withdrawn on account of it |
//! | `-reserved` | [`super::reserved`] | no promotion, as for `-announced`; the node is no witness of a promotion |
//! | `-oldest` | [`super::oldest`] | it is unknown whether a standby is too far behind, so it is not cloned for that |
//! | `-hold` | [`super::hold`] | the standbys' slots stay where they are, with a warning |
//! | `-blind` | [`super::blind`] | every format is valid: only a change of the value counts |
//! | `-here` | [`super::here`] | every format is valid: only its presence counts |
//!
//! Every refusal names the command that removes the text. The election's rules are in [`crate::policy::election::unreadable`] and
//! [`crate::policy::election::ballots`]. The notes and the rejoin marker are local JSON files, with a field `version` each.

use super::{ClusterError, Entry};
use crate::types::{Unreadable, Versioned};

/// The format that this agent writes.
const CURRENT: u32 = 1;

/// Reads a text with the parser of the current format, unless it is marked as newer.
pub(super) fn read<T>(text: &str, parse: impl FnOnce(&str) -> Option<T>) -> Versioned<T> {
    match newer_version(text) {
        Some(version) => Err(Unreadable::Newer(version)),
        None => parse(text).ok_or(Unreadable::Malformed),
    }
}

fn newer_version(text: &str) -> Option<u32> {
    let mark = text.split_whitespace().next()?;
    mark.strip_prefix('v')?.parse().ok().filter(|version| *version > CURRENT)
}

/// The error for a private attribute that cannot be read and cannot be done without.
pub(super) fn unreadable_attribute(name: &str, Entry { node, .. }: &Entry, why: Unreadable) -> ClusterError {
    let command = format!("attrd_updater -n {name} -N {node} -p -D");
    ClusterError::Unreadable { what: format!("the attribute {name} of {node}"), why, command }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Ballot, Hold, Lsn, Record, Timeline};

    #[test]
    fn a_text_is_current_newer_or_malformed() {
        for (text, expected) in [
            ("7", Ok(7)),
            ("v2 7", Err(Unreadable::Newer(2))),
            (" v13", Err(Unreadable::Newer(13))),
            ("v1 7", Err(Unreadable::Malformed)),
            ("v2=7", Err(Unreadable::Malformed)),
            ("vote", Err(Unreadable::Malformed)),
            ("", Err(Unreadable::Malformed)),
        ] {
            assert_eq!(read(text, |text| text.parse::<u32>().ok()), expected, "{text:?}");
        }
    }

    /// The first released agent has these parsers and knows nothing of the mark.
    #[test]
    fn format_1_rejects_a_marked_text() {
        fn differs<T: std::str::FromStr>(text: &str) -> bool {
            text.parse::<T>().is_ok() && format!("v2 {text}").parse::<T>().is_err()
        }
        assert!(differs::<Ballot>("vote a 1 0/5") && differs::<Record>("7 a 1@0/0") && differs::<Hold>("v2=0/5"));
        assert!(differs::<Timeline>("2") && differs::<Lsn>("0/5"));
    }
}
