//! The parsers that the entries of the table share, and the failure for a value that they reject.

use std::str::FromStr;
use std::time::Duration;

use crate::types::{ExitCode, Failure, excerpt, is_false, is_true, parse_size, parse_span};

/// A number above zero.
pub(super) fn positive<N: FromStr + Default + PartialOrd>(text: &str) -> Option<N> {
    text.parse().ok().filter(|number| *number > N::default())
}

/// Bytes, with or without a unit, where 0 means no limit.
pub(super) fn limit(text: &str) -> Option<Option<u64>> {
    text.parse().ok().or_else(|| parse_size(text)).map(|number| (number > 0).then_some(number))
}

/// At least one second, with or without one of Pacemaker's units.
pub(super) fn seconds(text: &str) -> Option<Duration> {
    parse_span(text.trim_start_matches('+')).filter(|span| span.as_secs() > 0)
}

/// A parser for a fixed set of words, in any case. Each of Pacemaker's words for a boolean stands for the others.
pub(super) fn one_of<T: Copy>(words: &[(&str, T)]) -> impl Fn(&str) -> Option<T> {
    move |text| words.iter().find(|(word, _)| means_the_same(word, text)).map(|(_, value)| *value)
}

fn means_the_same(word: &str, text: &str) -> bool {
    word.eq_ignore_ascii_case(text) || (is_true(word) && is_true(text)) || (is_false(word) && is_false(text))
}

/// The failure for a malformed value. It shows only the start of the value, escaped.
pub(super) fn malformed(name: &str, value: &str, expected: &str) -> Failure {
    let value = excerpt(value);
    Failure::new(ExitCode::Arguments, format!("parameter {name} is '{value}'; it must be {expected}"))
}
