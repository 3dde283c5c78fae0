//! What has become of the shared settings on one node?

use crate::types::{About, SharedSettings};

/// The state of the shared settings on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It runs no instance, and applies them at its next start.
    Stopped,
    /// It has not told anything about this version of them.
    Unconfirmed,
    /// It keeps earlier ones, for this reason.
    Refused(String),
    /// Its server has read them.
    Applied {
        /// The settings that wait for a restart, shared or not.
        pending: Vec<String>,
        /// The shared settings for which something else takes precedence.
        overridden: Vec<String>,
    },
}

impl Effect {
    /// By what the node tells. A stopped instance's word is out of date.
    #[must_use]
    pub fn of(settings: &SharedSettings, runs: bool, about: Option<&About>) -> Self {
        match about.filter(|about| about.settings == Some(settings.digest())) {
            _ if !runs => Effect::Stopped,
            None => Effect::Unconfirmed,
            Some(About { refusal: Some(why), .. }) => Effect::Refused(why.clone()),
            Some(About { pending, overridden, .. }) => Effect::Applied {
                pending: pending.iter().map(|it| it.name.clone()).collect(),
                overridden: overridden.clone(),
            },
        }
    }

    /// The state in one word.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Effect::Stopped => "stopped",
            Effect::Unconfirmed => "unconfirmed",
            Effect::Refused(_) => "refused",
            Effect::Applied { .. } => "applied",
        }
    }

    /// Why the node's running server may have another value for this setting.
    #[must_use]
    pub fn deviation(&self, name: &String) -> Option<&'static str> {
        match self {
            Effect::Applied { pending, .. } if pending.contains(name) => Some("waits for a restart"),
            Effect::Applied { overridden, .. } => overridden.contains(name).then_some("overridden"),
            Effect::Stopped => None,
            Effect::Unconfirmed | Effect::Refused(_) => Some(self.word()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_about_other_settings_counts_for_nothing() {
        let [old, new] = ["a = 1", "a = 2"].map(|text| text.parse::<SharedSettings>().unwrap());
        let about = About { settings: Some(old.digest()), refusal: Some("no".to_owned()), ..About::default() };
        let word = |settings, runs| Effect::of(settings, runs, Some(&about)).word();
        assert_eq!([word(&old, true), word(&new, true), word(&old, false)], ["refused", "unconfirmed", "stopped"]);
    }
}
