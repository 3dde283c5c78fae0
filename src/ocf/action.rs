//! The actions, their words, and the timeouts that the meta-data advises for them.

use std::str::FromStr;

/// The actions of this agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Start the instance as a standby.
    Start,
    /// Stop the instance.
    Stop,
    /// Report the instance's state.
    Monitor,
    /// Make the standby the primary.
    Promote,
    /// Make the primary a standby.
    Demote,
    /// Something is about to happen or has happened on some node.
    Notify,
    /// A reloadable parameter has changed.
    ReloadAgent,
    /// Check the configuration.
    ValidateAll,
    /// Print the agent's description.
    MetaData,
    /// Print the names of the actions.
    Methods,
}

impl Action {
    /// Every action with the word that Pacemaker uses for it.
    pub const ALL: [(&'static str, Action); 10] = [
        ("start", Action::Start),
        ("stop", Action::Stop),
        ("monitor", Action::Monitor),
        ("promote", Action::Promote),
        ("demote", Action::Demote),
        ("notify", Action::Notify),
        ("reload-agent", Action::ReloadAgent),
        ("validate-all", Action::ValidateAll),
        ("meta-data", Action::MetaData),
        ("methods", Action::Methods),
    ];
}

impl FromStr for Action {
    type Err = ();

    fn from_str(word: &str) -> Result<Self, ()> {
        Action::ALL.into_iter().find(|(name, _)| *name == word).map(|(_, action)| action).ok_or(())
    }
}

/// An operation as the meta-data advises it.
#[derive(Clone, Copy, Debug)]
pub struct Advised {
    /// The name of the action.
    pub action: &'static str,
    /// The timeout in seconds.
    pub timeout: u32,
    /// For a monitor: the role that it watches, and its interval in seconds.
    pub recurring: Option<(&'static str, u32)>,
}

/// The advertised operations. pcs copies all but `meta-data` and `validate-all` into the resource definition.
pub const ADVISED: [Advised; 10] = [
    Advised { action: "start", timeout: 60, recurring: None },
    Advised { action: "stop", timeout: 60, recurring: None },
    Advised { action: "promote", timeout: 60, recurring: None },
    Advised { action: "demote", timeout: 120, recurring: None },
    Advised { action: "monitor", timeout: 10, recurring: Some(("Promoted", 2)) },
    Advised { action: "monitor", timeout: 10, recurring: Some(("Unpromoted", 10)) },
    Advised { action: "notify", timeout: 60, recurring: None },
    Advised { action: "reload-agent", timeout: 120, recurring: None },
    Advised { action: "meta-data", timeout: 5, recurring: None },
    Advised { action: "validate-all", timeout: 20, recurring: None },
];
