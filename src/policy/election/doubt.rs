//! Does a node have to disqualify itself, because absent nodes may have more WAL?
//!
//! The questions are asked in the order of the rows, so that the usual answer needs no query.
//!
//! | before it stands for election, the node | disqualifies itself |
//! |---|---|
//! | could not have been [passed over](may_have_been_passed_over) even if it were alone | no |
//! | is established in the cluster, and was not [cut off](was_cut_off) | no |
//! | may have been passed over, given the nodes present | yes |
//!
//! | in an election, the node | disqualifies itself |
//! |---|---|
//! | has [enough](are_too_few) voters without the last primary | no |
//! | is disqualified, or has disqualified itself on this timeline before: an administrator has reinstated it | no |
//! | has enough voters, or enough nodes present; the last primary counts only if it speaks for the absent | no |
//! | any other | yes |

use std::time::Duration;

use super::absence::was_cut_off;
use super::candidacy::{OnRecord, are_too_few, may_have_been_passed_over};
use crate::types::{NodeName, Timeline};

/// A node, and what is on record.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// This node.
    pub own: &'a NodeName,
    /// All nodes of the cluster, present or not.
    pub nodes: &'a [NodeName],
    /// The last primary and the disqualifications.
    pub on_record: &'a OnRecord,
}

/// Whether a node has just come back, and another may have been the primary meanwhile.
///
/// # Errors
/// That of a question that had to be asked.
pub fn doubts_on_return<E>(
    Facts { own, nodes, on_record }: Facts<'_>,
    stopped_without_quorum: Option<Duration>,
    is_established: impl FnOnce() -> Result<bool, E>,
    present: impl FnOnce() -> Result<Vec<NodeName>, E>,
) -> Result<bool, E> {
    if !may_have_been_passed_over(own, nodes, std::slice::from_ref(own), on_record) {
        return Ok(false);
    }
    if !was_cut_off(own, stopped_without_quorum, on_record) && is_established()? {
        return Ok(false);
    }
    Ok(may_have_been_passed_over(own, nodes, &present()?, on_record))
}

/// Whether a node votes `among` so few that an absent standby may have more WAL. `doubted` is the timeline on which it
/// last disqualified itself.
///
/// # Errors
/// That of a question that had to be asked.
pub fn doubts_in_minority<E>(
    Facts { own, nodes, on_record }: Facts<'_>,
    among: &[NodeName],
    doubted: impl FnOnce() -> Option<Timeline>,
    last_primary_covers_absent: impl FnOnce() -> Result<bool, E>,
    present: impl FnOnce() -> Result<Vec<NodeName>, E>,
) -> Result<bool, E> {
    let Some((last, timeline)) = &on_record.last else { return Ok(false) };
    let too_few = |these: &[NodeName], last_counts: bool| {
        let counted: Vec<_> = these.iter().filter(|node| last_counts || *node != last).cloned().collect();
        are_too_few(nodes, &counted, on_record)
    };
    if !too_few(among, false) || on_record.lacks.contains_key(own) || doubted() == Some(*timeline) {
        return Ok(false);
    }
    let covers_them = last_primary_covers_absent()?;
    Ok(too_few(among, covers_them) && too_few(&present()?, covers_them))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::candidacy::Disqualification;

    fn names(text: &str) -> Vec<NodeName> {
        text.split_whitespace().map(|name| name.parse().unwrap()).collect()
    }

    fn on_record(last: &str, disqualified: &str) -> OnRecord {
        let lacks = Disqualification { from: None, since: String::new(), why: String::new() };
        let lacks = names(disqualified).into_iter().map(|node| (node, lacks.clone())).collect();
        OnRecord { last: names(last).pop().map(|last| (last, Timeline(2))), lacks, ..OnRecord::default() }
    }

    /// `None`: the question fails.
    #[test]
    fn every_return() {
        let nodes = names("a b c");
        for (last, cut_off, established, present, expected) in [
            ("", None, None, None, Ok(false)),
            ("b", None, Some(true), None, Ok(false)),
            ("b", None, Some(false), Some("a"), Ok(true)),
            ("b", None, Some(false), Some("a c"), Ok(false)),
            ("b", Some(90), None, Some("a"), Ok(true)),
            ("b", None, None, Some("a"), Err(())),
            ("b", None, Some(false), None, Err(())),
        ] {
            let facts = Facts { own: &nodes[0], nodes: &nodes, on_record: &on_record(last, "") };
            let ago = cut_off.map(Duration::from_secs);
            let found = doubts_on_return(facts, ago, || established.ok_or(()), || present.map(names).ok_or(()));
            assert_eq!(found, expected, "{last} {cut_off:?} {established:?} {present:?}");
        }
    }

    /// `None`: the question fails.
    #[test]
    fn every_minority() {
        let nodes = names("a b c");
        for (last, disqualified, among, doubted, covers_them, present, expected) in [
            ("", "", "a", None, None, None, Ok(false)),
            ("b", "", "a c", None, None, None, Ok(false)),
            ("b", "a", "a", None, None, None, Ok(false)),
            ("b", "", "a", Some(2), None, None, Ok(false)),
            ("b", "", "a", Some(1), Some(false), Some("a"), Ok(true)),
            ("b", "", "a b", None, Some(true), None, Ok(false)),
            ("b", "", "a b", None, Some(false), Some("a b"), Ok(true)),
            ("b", "", "a", None, Some(true), Some("a b"), Ok(false)),
            ("b", "", "a", None, Some(false), Some("a c"), Ok(false)),
            ("b", "", "a", None, None, Some("a"), Err(())),
            ("b", "", "a", None, Some(false), None, Err(())),
        ] {
            let facts = Facts { own: &nodes[0], nodes: &nodes, on_record: &on_record(last, disqualified) };
            let (voters, there) = (names(among), || present.map(names).ok_or(()));
            let found = doubts_in_minority(facts, &voters, || doubted.map(Timeline), || covers_them.ok_or(()), there);
            assert_eq!(found, expected, "{last} {disqualified} {among} {doubted:?} {covers_them:?} {present:?}");
        }
    }
}
