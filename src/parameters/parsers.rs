//! The parsers that the entries of the table share, and the failure for a value that they reject.

use std::str::FromStr;
use std::time::Duration;

use crate::types::{ExitCode, Failure, excerpt};

/// A number above zero.
pub(super) fn positive<N: FromStr + Default + PartialOrd>(text: &str) -> Option<N> {
    text.parse().ok().filter(|number| *number > N::default())
}

/// A number, where 0 means no limit.
pub(super) fn limit(text: &str) -> Option<Option<u64>> {
    text.parse().ok().map(|number| (number > 0).then_some(number))
}

/// At least one second, with or without the unit `s`.
pub(super) fn seconds(text: &str) -> Option<Duration> {
    positive::<u32>(text.trim_end_matches('s')).map(|seconds| Duration::from_secs(seconds.into()))
}

/// A parser for a fixed set of words.
pub(super) fn one_of<T: Copy>(words: &[(&str, T)]) -> impl Fn(&str) -> Option<T> {
    move |text| words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value)
}

/// The failure for a malformed value. It shows only the start of the value, escaped.
pub(super) fn malformed(name: &str, value: &str, expected: &str) -> Failure {
    let value = excerpt(value);
    Failure::new(ExitCode::Arguments, format!("parameter {name} is '{value}'; it must be {expected}"))
}
