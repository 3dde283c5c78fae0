//! What has become of changed settings on one node.
//!
//! Which settings wait for a restart, and which of the shared ones are overridden?
//!
//! PostgreSQL's `pending_restart` misleads for a setting on the command line. It is true after a reload if a file has
//! another value, though `start_opts` will win again. It is false after a start with the primary's higher value
//! ([`crate::policy::lifecycle::raised`]), though the configured one is not in effect. It also stays true for a
//! setting that was added and removed again. So the configured value decides.

use crate::policy::lifecycle::raised::SIZES;
use crate::policy::settings::Settings;
use crate::types::{About, Pending, SharedSettings};

/// A setting of the running server.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// Its name in lower case.
    pub name: String,
    /// Its value.
    pub value: String,
    /// Where that is from.
    pub origin: Origin,
    /// `pending_restart`.
    pub is_pending: bool,
}

/// Where a value is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// From `start_opts`, or an option of the agent's.
    CommandLine,
    /// From another file than the agent's.
    Elsewhere,
    /// From the agent's file, unless the agent's own session hides the source. The source also stays `default` for a
    /// value that comes to the same, as `wal_buffers = -1` does.
    SharedOrUnknown,
}

impl Loaded {
    /// Whether its configured value is needed, which takes a program to read.
    pub fn is_in_doubt(&self) -> bool {
        if self.origin == Origin::CommandLine { self.is_size() } else { self.is_pending }
    }

    fn is_size(&self) -> bool {
        SIZES.contains(&self.name.as_str())
    }

    fn pending(&self, configured: &Settings) -> Option<Pending> {
        let next = configured.get(&self.name);
        let values = self.value.parse().ok().zip(next.and_then(|next| next.parse().ok())).filter(|_| self.is_size());
        let differs = next.map_or(self.is_pending, |next| *next != self.value);
        (self.is_in_doubt() && differs).then(|| Pending { name: self.name.clone(), values })
    }
}

/// The settings on the command line of an adopted server, such as Patroni's, which the agent's next start drops. `given`
/// are all that are on it. The agent's own options are left out, since it gives them again where they are needed.
pub fn dropped_at_restart(given: &[(String, String)], start_opts: &[(String, String)]) -> Vec<String> {
    const AGENTS: [&str; 4] = ["wal_log_hints", "primary_conninfo", "restore_command", "recovery_target_timeline"];
    let stays =
        |name: &str| AGENTS.contains(&name) || SIZES.contains(&name) || start_opts.iter().any(|it| it.0 == name);
    given.iter().map(|(name, _)| name.clone()).filter(|name| !stays(name)).collect()
}

/// Completes what a node tells. `configured` has the next start's values of the settings in doubt.
pub fn described(about: About, loaded: &[Loaded], configured: &Settings, shared: &SharedSettings) -> About {
    let value = |name: &str| loaded.iter().find(|it| it.name == name)?.value.split(' ').next();
    let is_overridden = |it: &&Loaded| {
        shared.values().get(&it.name).is_some_and(|wanted| *wanted != it.value)
            && it.origin != Origin::SharedOrUnknown
            && it.pending(configured).is_none()
    };
    About {
        version: value("server_version").map(str::to_owned),
        sizes: SIZES.iter().filter_map(|name| Some(((*name).to_owned(), value(name)?.to_owned()))).collect(),
        pending: loaded.iter().filter_map(|it| it.pending(configured)).collect(),
        overridden: loaded.iter().filter(is_overridden).map(|it| it.name.clone()).collect(),
        ..about
    }
}

/// The setting that waits for a restart after a minor upgrade.
pub const UPGRADE: &str = "server_version";

/// Tells whether other programs have been installed since the server was started.
pub fn with_upgrade(mut about: About, is_upgraded: bool) -> About {
    about.pending.retain(|it| it.name != UPGRADE);
    about.pending.extend(is_upgraded.then(|| Pending { name: UPGRADE.to_owned(), values: None }));
    about
}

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
    pub fn word(&self) -> &'static str {
        match self {
            Effect::Stopped => "stopped",
            Effect::Unconfirmed => "unconfirmed",
            Effect::Refused(_) => "refused",
            Effect::Applied { .. } => "applied",
        }
    }

    /// Whether something else takes precedence over this shared setting.
    pub fn overrides(&self, name: &String) -> bool {
        matches!(self, Effect::Applied { overridden, .. } if overridden.contains(name))
    }

    /// Why the node's running server may have another value for this setting.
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
    use super::Origin::{CommandLine, Elsewhere, SharedOrUnknown};
    use super::*;

    #[test]
    fn only_what_a_restart_would_change_is_pending() {
        for (name, origin, is_pending, configured, expected) in [
            ("shared_buffers", SharedOrUnknown, true, "200", (0, 0)),
            ("shared_buffers", Elsewhere, true, "100", (1, 0)),
            ("shared_buffers", Elsewhere, false, "", (0, 1)),
            ("shared_buffers", SharedOrUnknown, false, "", (0, 0)),
            ("shared_buffers", CommandLine, true, "", (0, 1)),
            ("max_connections", CommandLine, false, "100", (1, 0)),
            ("max_connections", CommandLine, true, "200", (0, 1)),
        ] {
            let loaded = [Loaded { name: name.to_owned(), value: "200".to_owned(), origin, is_pending }];
            let configured = Settings::from([(name.to_owned(), configured.to_owned())]);
            let about = described(About::default(), &loaded, &configured, &format!("{name}=100").parse().unwrap());
            assert_eq!((about.pending.len(), about.overridden.len()), expected, "{loaded:?}");
        }
    }

    #[test]
    fn a_word_about_other_settings_counts_for_nothing() {
        let [old, new] = ["a = 1", "a = 2"].map(|text| text.parse::<SharedSettings>().unwrap());
        let about = About { settings: Some(old.digest()), refusal: Some("no".to_owned()), ..About::default() };
        let word = |settings, runs| Effect::of(settings, runs, Some(&about)).word();
        assert_eq!([word(&old, true), word(&new, true), word(&old, false)], ["refused", "unconfirmed", "stopped"]);
    }

    #[test]
    fn a_restart_drops_the_options_of_a_former_manager() {
        let named = |names: &[&str]| names.iter().map(|it| ((*it).to_owned(), String::new())).collect::<Vec<_>>();
        let given = named(&["config_file", "listen_addresses", "max_connections", "wal_level", "wal_log_hints"]);
        assert_eq!(dropped_at_restart(&given, &named(&["config_file"])), ["listen_addresses", "wal_level"]);
    }
}
