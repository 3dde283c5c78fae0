//! What was logged already. Without these notes a message is repeated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A warning has ended if it has not applied for this long. Some causes are looked at only once a minute.
const ENDED_AFTER_MS: u64 = 120_000;

/// So that the notes are not written in every monitor.
const RENEWED_AFTER_MS: u64 = 20_000;

/// A warning whose text changes each time must not fill the notes.
const MOST_LASTING: usize = 16;

/// The messages that the next monitor need not repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Logged {
    /// The warnings of `Notebook::warn_once`, and when each last applied, in milliseconds since the boot.
    pub lasting: BTreeMap<String, u64>,
    /// The only one that releases up to 0.4.0 remembered.
    #[serde(rename = "refused")]
    pub warning: Option<String>,
    /// Names of WAL receivers that are not cluster nodes and have already been logged.
    #[serde(rename = "ignored")]
    pub ignored_receivers: Vec<String>,
    /// The monitor's database role is not allowed to see the standbys' positions, and this has been logged.
    #[serde(rename = "unseen")]
    pub positions_hidden: bool,
    /// What keeps this standby from following the promoted node, as already logged.
    pub follow_problem: Option<String>,
    /// Why the server refuses the agent's login, as already logged.
    #[serde(rename = "shut_out")]
    pub login_refused: Option<String>,
    /// Writing that attribute failed, and this has been logged.
    #[serde(rename = "state_untold")]
    pub report_failed: bool,
    /// Why the parameter `settings` is not applied, as already logged.
    pub settings_refused: Option<String>,
}

impl Logged {
    /// Notes that this warning applies now. Returns whether it is new.
    pub(super) fn applies(&mut self, warning: &str, now_ms: u64) -> bool {
        let before = self.lasting.get(warning).copied();
        if before.is_none_or(|last| now_ms.abs_diff(last) >= RENEWED_AFTER_MS) {
            self.lasting.insert(warning.to_owned(), now_ms);
        }
        if self.lasting.len() > MOST_LASTING {
            let oldest = self.lasting.values().min().copied();
            self.lasting.retain(|_, last| Some(*last) != oldest);
        }
        before.is_none() && self.warning.take_if(|last| last == warning).is_none()
    }

    /// Forgets the warnings that have ended, and returns them.
    pub(super) fn take_ended(&mut self, now_ms: u64) -> Vec<String> {
        let has_ended = |last: &u64| now_ms.abs_diff(*last) >= ENDED_AFTER_MS;
        let ended = self.lasting.iter().filter(|(_, last)| has_ended(last)).map(|(text, _)| text.clone()).collect();
        self.lasting.retain(|_, last| !has_ended(last));
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_that_take_turns_are_new_once_each_and_end_by_themselves() {
        let mut logged = Logged::default();
        for now in (0..600_000).step_by(2_000) {
            assert_eq!([logged.applies("a", now), logged.applies("b", now)], [now == 0; 2]);
            assert!(logged.take_ended(now).is_empty());
        }
        assert!(!logged.applies("a", 690_000));
        assert_eq!(logged.take_ended(720_000), ["b"]);
        assert_eq!([logged.applies("a", 722_000), logged.applies("b", 722_000)], [false, true]);
    }

    #[test]
    fn the_warning_of_an_earlier_release_is_not_repeated() {
        let mut logged: Logged = serde_json::from_str(r#"{"refused": "a"}"#).unwrap();
        assert_eq!([logged.applies("b", 1), logged.applies("a", 2), logged.applies("a", 3)], [true, false, false]);
    }

    #[test]
    fn changing_texts_do_not_fill_the_notes() {
        let mut logged = Logged::default();
        assert!((0..100).all(|number| logged.applies(&number.to_string(), number)));
        assert_eq!(logged.lasting.len(), MOST_LASTING);
    }
}
