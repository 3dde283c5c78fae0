//! What does `sync` mean where it is not set? The first row that fits decides, for each server by itself.
//!
//! | the server | the agent |
//! |---|---|
//! | has a `synchronous_standby_names` of the administrator's | leaves it, which may be stricter than its own |
//! | has the agent's mark | goes on as with `sync=on`; a new obstacle must not make commits asynchronous |
//! | cannot be managed | leaves it, and complains; nobody has asked for `sync`, so no start fails |
//! | any other | takes the setting over, as with `sync=on` |
//!
//! Only a monitor or a promotion gathers all these facts. The other actions go by the mark that those leave.

use crate::types::SyncMode;

/// Who has set a server's `synchronous_standby_names`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetBy {
    /// The administrator has a value that is not empty, even if the agent's hides it for now.
    Administrator,
    Agent,
    Nobody,
}

/// What applies to one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Manage,
    Leave,
    /// With the cause and its cure.
    Unable(String),
}

impl Verdict {
    /// For a monitor. The `obstacle` is looked for only where it matters.
    pub fn of<E>(set_by: SetBy, obstacle: impl FnOnce() -> Result<Option<String>, E>) -> Result<Verdict, E> {
        match set_by {
            SetBy::Administrator | SetBy::Agent => Ok(Verdict::by_mark(set_by)),
            SetBy::Nobody => Ok(obstacle()?.map_or(Verdict::Manage, Verdict::Unable)),
        }
    }

    /// For the other actions.
    pub fn by_mark(set_by: SetBy) -> Verdict {
        match set_by {
            SetBy::Agent => Verdict::Manage,
            SetBy::Administrator | SetBy::Nobody => Verdict::Leave,
        }
    }

    pub fn mode(&self) -> SyncMode {
        match self {
            Verdict::Manage => SyncMode::On,
            Verdict::Leave | Verdict::Unable(_) => SyncMode::Off,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_obstacle_matters_only_to_a_server_that_nobody_manages() {
        let all = [SetBy::Administrator, SetBy::Agent, SetBy::Nobody];
        let with = |obstacle: Option<&str>| all.map(|it| Verdict::of(it, || Ok::<_, ()>(obstacle.map(String::from))));
        assert_eq!(with(None), [Verdict::Leave, Verdict::Manage, Verdict::Manage].map(Ok));
        assert_eq!(with(Some("why")), [Verdict::Leave, Verdict::Manage, Verdict::Unable("why".to_owned())].map(Ok));
        assert_eq!(all.map(|it| Verdict::by_mark(it).mode()), [SyncMode::Off, SyncMode::On, SyncMode::Off]);
    }
}
