//! The warnings that monitors have logged already. Without these notes a warning is repeated.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::sys::repeats::gist;

/// A warning has ended if it has not applied for this long. Some causes are looked at only once a minute.
const ENDED_AFTER_MS: u64 = 120_000;

/// A warning whose text changes each time must not fill the notes.
const MOST_LASTING: usize = 16;

/// The messages that the next monitor need not repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Logged {
    /// The recent warnings of monitors, by their gist.
    #[serde(rename = "recent_warnings")]
    recent: BTreeMap<String, Warning>,
    /// The only one that releases up to 0.4.0 remembered.
    #[serde(rename = "refused")]
    warning: Option<String>,
}

/// A warning of one or more monitors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Warning {
    pub(super) text: String,
    /// In how many monitors it has applied.
    pub(super) monitors: u64,
    /// When it last did, in milliseconds since the boot.
    last_ms: u64,
    in_last_monitor: bool,
}

impl Logged {
    /// The gists of the warnings that the next monitor need not log. One that has come once and gone may report an
    /// event, such as a restart, so its return is logged too.
    pub(super) fn known_warnings(&self) -> BTreeSet<String> {
        let lasting = self.recent.iter().filter(|(_, warning)| warning.in_last_monitor || warning.monitors > 1);
        lasting.map(|(gist, _)| gist.clone()).chain(self.warning.as_deref().map(gist)).collect()
    }

    /// Takes in the warnings of a monitor, by their gist. Returns those that had lasted and have now ended.
    pub(super) fn take_in(&mut self, seen: BTreeMap<String, String>, now_ms: u64) -> Vec<Warning> {
        self.warning = None;
        self.recent.values_mut().for_each(|warning| warning.in_last_monitor = false);
        for (gist, text) in seen {
            let monitors = self.recent.get(&gist).map_or(0, |before| before.monitors) + 1;
            self.recent.insert(gist, Warning { text, monitors, last_ms: now_ms, in_last_monitor: true });
        }
        while self.recent.len() > MOST_LASTING {
            let least = self.recent.iter().min_by_key(|(_, warning)| (warning.monitors > 1, warning.last_ms));
            let Some(gist) = least.map(|(gist, _)| gist.clone()) else { break };
            self.recent.remove(&gist);
        }
        let has_ended = |warning: &Warning| now_ms.abs_diff(warning.last_ms) >= ENDED_AFTER_MS;
        let ended =
            self.recent.values().filter(|warning| has_ended(warning) && warning.monitors > 1).cloned().collect();
        self.recent.retain(|_, warning| !has_ended(warning));
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a monitor with these warnings logs.
    fn monitor(logged: &mut Logged, now_ms: u64, warnings: &[&str]) -> Vec<String> {
        let known = logged.known_warnings();
        let new = warnings.iter().filter(|text| !known.contains(**text)).map(ToString::to_string);
        let ended = logged.take_in(warnings.iter().map(|text| (text.to_string(), text.to_string())).collect(), now_ms);
        new.chain(ended.iter().map(|warning| format!("{} after {}", warning.text, warning.monitors))).collect()
    }

    #[test]
    fn lasting_warnings_are_logged_when_they_begin_and_end() {
        let mut logged = Logged::default();
        assert_eq!(monitor(&mut logged, 0, &["a", "b"]), ["a", "b"]);
        assert!((1..300).all(|turn| monitor(&mut logged, turn * 2_000, &["a", "b"]).is_empty()));
        assert!(monitor(&mut logged, 690_000, &["a"]).is_empty());
        assert_eq!(monitor(&mut logged, 720_000, &[]), ["b after 300"]);
        assert_eq!(monitor(&mut logged, 722_000, &["a", "b"]), ["b"]);
    }

    #[test]
    fn a_warning_that_comes_and_goes_is_logged_twice_and_a_single_one_has_no_end() {
        let mut logged = Logged::default();
        let every_minute = |turn: u64| if turn.is_multiple_of(30) { &["a"][..] } else { &[] };
        let lines: Vec<_> = (0..300).flat_map(|turn| monitor(&mut logged, turn * 2_000, every_minute(turn))).collect();
        assert_eq!(lines, ["a", "a"]);
        assert_eq!(monitor(&mut logged, 700_000, &["b"]), ["b", "a after 10"]);
        assert!(monitor(&mut logged, 900_000, &[]).is_empty());
        assert_eq!(logged, Logged::default());
    }

    #[test]
    fn the_warning_of_an_earlier_release_is_not_repeated() {
        let mut logged: Logged = serde_json::from_str(r#"{"refused": "a"}"#).unwrap();
        assert_eq!(monitor(&mut logged, 1, &["a", "b"]), ["b"]);
        assert!(monitor(&mut logged, 2, &["a"]).is_empty());
    }

    #[test]
    fn changing_texts_neither_fill_the_notes_nor_displace_a_lasting_warning() {
        let mut logged = Logged::default();
        monitor(&mut logged, 0, &["a"]);
        for turn in 1..100 {
            let text = format!("text{turn}");
            assert_eq!(monitor(&mut logged, turn, &["a", &text]), [text]);
        }
        assert_eq!(logged.recent.len(), MOST_LASTING);
    }
}
