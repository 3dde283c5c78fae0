//! Unwatched: a watcher has failed. The rules that go by its sights would pass for the lack of them.

use super::case::Case;
use crate::campaign::record::{Finding, Verdict};

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    case.round.unwatched.iter().map(|text| case.finding(Verdict::Unwatched, text.clone())).collect()
}
