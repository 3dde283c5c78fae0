//! Keeps the warnings that earlier monitors have logged out of the log. It sits in the logger, so that no caller can forget
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

/// The target of a warning whose caller knows that it is news, such as a disqualification. It is never omitted.
pub const NEWS: &str = "pgbaton::news";

struct Filter {
    known: BTreeSet<String>,
    seen: BTreeMap<String, String>,
}

static FILTER: Mutex<Option<Filter>> = Mutex::new(None);

/// From now on this process logs a warning only once, and not at all if its [`gist`] is `known`.
pub fn omit_warnings(known: BTreeSet<String>) {
    *FILTER.lock().unwrap_or_else(PoisonError::into_inner) = Some(Filter { known, seen: BTreeMap::new() });
}

/// Ends that. Returns the warnings since then by their gist, also the omitted ones.
pub fn take_warnings() -> BTreeMap<String, String> {
    FILTER.lock().unwrap_or_else(PoisonError::into_inner).take().map(|filter| filter.seen).unwrap_or_default()
}

/// Notes a warning that is about to be logged.
pub(super) fn is_repeated(warning: &str) -> bool {
    let mut filter = FILTER.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(filter) = filter.as_mut() else { return false };
    let gist = gist(warning);
    let is_known = filter.known.contains(&gist);
    let before = filter.seen.insert(gist, warning.to_owned());
    is_known || before.is_some_and(|before| before == warning)
}

/// The text without its process IDs, durations, sizes and WAL positions, which change while the cause stays. Names such
/// as `srv2` are kept.
pub fn gist(warning: &str) -> String {
    let is_figure = |word: &str| {
        let word = word.trim_matches(|c: char| c.is_ascii_punctuation());
        let is_address = word.matches('.').count() > 1;
        let is_numeral = |c: char| c.is_ascii_digit() || "ABCDEF/.".contains(c);
        let is_position = word.contains('/');
        (is_position || word.starts_with(|c: char| c.is_ascii_digit())) && word.chars().all(is_numeral) && !is_address
    };
    warning.split(' ').map(|word| if is_figure(word) { "#" } else { word }).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::gist;

    #[test]
    fn figures_do_not_tell_warnings_apart_but_nodes_do() {
        assert_eq!(gist("process 17 (at 0/1A0) waits for 1.5 s"), gist("process 4711 (at A/F0) waits for 12 s"));
        assert_ne!(gist("cannot reach srv2"), gist("cannot reach srv3"));
        assert_ne!(gist("cannot reach 10.0.0.2"), gist("cannot reach 10.0.0.3"));
    }
}
