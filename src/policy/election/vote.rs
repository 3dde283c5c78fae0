//! Where does the vote come from when the agent cannot connect to the instance?
//!
//! | the instance | its vote |
//! |---|---|
//! | is a primary | primary |
//! | has no data directory | none |
//! | is a standby that refuses the agent's login | over a replication connection, and from its files |
//! | is down, or a standby that starts, stops, or does not answer | from its files |
//! | may take writes: starting without `standby.signal`, or orphaned | a minimum, from its files |

use crate::types::{Role, State};

/// Where the vote comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// It takes writes.
    Primary,
    /// It has no position to report, for this reason.
    Nothing(&'static str),
    /// A replication connection, else its files.
    Replication,
    /// Its files.
    Files,
    /// Its files give only a minimum, for this reason.
    AtLeastFiles(&'static str),
}

/// Decides the source; `signal` is whether `standby.signal` exists.
#[must_use]
pub fn source(state: &State, signal: bool) -> Source {
    let unless_standby = |why| if signal { Source::Files } else { Source::AtLeastFiles(why) };
    match state {
        State::Running(Role::Primary) | State::Restricted { role: Role::Primary, .. } => Source::Primary,
        State::Restricted { role: Role::Standby, .. } => Source::Replication,
        State::Running(Role::Standby) | State::Stopped => Source::Files,
        State::Absent(_) => Source::Nothing("it has no data directory"),
        State::Orphaned { .. } => Source::AtLeastFiles("its postmaster is dead and server processes remain"),
        State::Starting => unless_standby("its instance is recovering and may become a primary by itself"),
        State::Stopping => unless_standby("its instance is shutting down and was not a standby"),
        State::Silent { .. } => unless_standby("its instance does not answer and was not a standby"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_state_has_its_source() {
        let why = String::new;
        let restricted = |role| State::Restricted { role, why: why() };
        let silent = || State::Silent { was: Role::Standby, why: why() };
        for state in [State::Starting, State::Stopping, silent()] {
            assert_eq!(source(&state, true), Source::Files, "{state:?}");
            assert!(matches!(source(&state, false), Source::AtLeastFiles(_)), "{state:?}");
        }
        for signal in [false, true] {
            let source = |state: &State| source(state, signal);
            assert_eq!(source(&State::Stopped), Source::Files);
            assert_eq!(source(&State::Running(Role::Standby)), Source::Files);
            assert_eq!(source(&restricted(Role::Standby)), Source::Replication);
            assert_eq!(source(&restricted(Role::Primary)), Source::Primary);
            assert_eq!(source(&State::Running(Role::Primary)), Source::Primary);
            assert!(matches!(source(&State::Orphaned { was: Role::Standby }), Source::AtLeastFiles(_)));
            assert!(matches!(source(&State::Absent(why())), Source::Nothing(_)));
        }
    }
}
