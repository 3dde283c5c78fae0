//! Does the agent switch on the settings by which a standby copies the primary's failover slots?
//!
//! They are not on from the start: `hot_standby_feedback` lets a standby's queries hold back `VACUUM`, and early releases
//! of 17 exit with `sync_replication_slots` unless `wal_level` is `logical`. A primary gets them too, for its demotion.
//!
//! | the server | the agent's lines |
//! |---|---|
//! | the administrator has switched one of the settings off | none |
//! | is a standby with copies | as they are: only the server can drop a copy, and only while it copies |
//! | no node has a failover slot, or its replay is delayed | none |
//! | lacks `synchronized_standby_slots` or a `dbname` in `primary_conninfo`, or is a standby without a slot | as they are |
//! | any other | one for each setting that the administrator has not set |

/// What `ValidateSlotSyncParams` in slotsync.c asks for, in the order in which they can be switched on.
pub const SETTINGS: [&str; 2] = ["hot_standby_feedback", "sync_replication_slots"];

/// One of the [`SETTINGS`] on this server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setting {
    /// The administrator's value, from any file or the command line.
    pub chosen: Option<bool>,
    pub has_agents_line: bool,
    /// The running server has it on.
    pub is_on: bool,
}

/// What a server has to do with failover slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// No node has one, or this standby is delayed.
    Nothing,
    /// It should copy them, and lacks what that takes.
    Unable,
    Copies,
}

/// What is done with the agent's line for a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Keep,
    Write,
    Remove,
    /// The line is there, and not in effect.
    Reload,
}

/// The step for each of the [`SETTINGS`].
pub fn next(settings: [Setting; 2], need: Need, has_copies: bool) -> [Step; 2] {
    let is_refused = settings.iter().any(|setting| setting.chosen == Some(false));
    settings.map(|setting| {
        let is_wanted = match need {
            _ if is_refused || setting.chosen.is_some() => false,
            Need::Copies => true,
            Need::Unable => setting.has_agents_line,
            Need::Nothing => setting.has_agents_line && has_copies,
        };
        match (is_wanted, setting.has_agents_line) {
            (true, false) => Step::Write,
            (true, true) if !setting.is_on => Step::Reload,
            (false, true) => Step::Remove,
            (true, true) | (false, false) => Step::Keep,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::Step::{Keep, Reload, Remove, Write};
    use super::*;

    const UNSET: Setting = Setting { chosen: None, has_agents_line: false, is_on: false };
    const AGENTS: Setting = Setting { chosen: None, has_agents_line: true, is_on: true };

    #[test]
    fn the_lines_come_with_a_slot_and_go_after_its_copy() {
        assert_eq!(next([UNSET; 2], Need::Nothing, false), [Keep; 2]);
        assert_eq!(next([UNSET; 2], Need::Unable, false), [Keep; 2]);
        assert_eq!(next([UNSET; 2], Need::Copies, false), [Write; 2]);
        assert_eq!(next([Setting { is_on: false, ..AGENTS }, UNSET], Need::Copies, false), [Reload, Write]);
        assert_eq!(next([AGENTS; 2], Need::Unable, false), [Keep; 2]);
        assert_eq!(next([AGENTS; 2], Need::Nothing, true), [Keep; 2]);
        assert_eq!(next([AGENTS; 2], Need::Nothing, false), [Remove; 2]);
    }

    #[test]
    fn the_administrators_value_is_never_overridden() {
        let chosen = |value, setting| Setting { chosen: Some(value), ..setting };
        assert_eq!(next([chosen(true, UNSET), UNSET], Need::Copies, false), [Keep, Write]);
        assert_eq!(next([chosen(true, AGENTS), AGENTS], Need::Copies, true), [Remove, Keep]);
        assert_eq!(next([chosen(false, UNSET), UNSET], Need::Copies, false), [Keep; 2]);
        assert_eq!(next([AGENTS, chosen(false, AGENTS)], Need::Copies, true), [Remove; 2]);
    }
}
