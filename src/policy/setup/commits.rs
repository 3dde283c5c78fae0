//! Which `sync` does a new resource get? Unless the administrator says so, none that is weaker than what the server had.
//!
//! | the server's commits | `sync` |
//! |---|---|
//! | wait for nobody | `on` |
//! | wait by Patroni's `synchronous_mode`, which lets a primary go on alone | `on` |
//! | wait by `synchronous_mode_strict`, or by a `synchronous_standby_names` of the administrator's | `strict` |
//! | wait for more standbys than there are nodes, or need a receiver that is no node | the administrator must choose |
//!
//! `sync_standbys` is the number of standbys for which they have waited.

use serde_json::Value;

use super::duties::is_set;
use crate::types::SyncMode;

/// What the commits of the first server wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waiting {
    pub standbys: usize,
    /// Whether they also wait while too few standbys stream.
    pub is_strict: bool,
    /// Whether the nodes cannot confirm them without a receiver that is no node, such as one in another place.
    pub needs_outsider: bool,
}

impl Waiting {
    /// From the number in `synchronous_standby_names`, and the shared configuration of a Patroni that has written it.
    /// In its synchronous mode Patroni lowers that number while standbys are away.
    pub fn of(in_setting: usize, patroni: &Value) -> Self {
        if !is_set(&patroni["synchronous_mode"]) {
            return Waiting { standbys: in_setting, is_strict: in_setting > 0, needs_outsider: false };
        }
        let count = &patroni["synchronous_node_count"];
        let count = count.as_u64().or_else(|| count.as_str()?.parse().ok());
        let configured = count.and_then(|it| usize::try_from(it).ok()).unwrap_or(1);
        Waiting {
            standbys: in_setting.max(configured),
            is_strict: is_set(&patroni["synchronous_mode_strict"]),
            needs_outsider: false,
        }
    }
}

/// The parameters `sync` and `sync_standbys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commits {
    pub mode: SyncMode,
    pub standbys: usize,
}

/// Why the agent, which counts only nodes, would weaken the commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weakening {
    TooFewNodes,
    Outsider,
}

/// `standbys` is how many the cluster will have.
pub fn choose(asked: Option<SyncMode>, before: Waiting, standbys: usize) -> Result<Commits, Weakening> {
    let mode = match asked {
        Some(mode) => mode,
        None if before.is_strict && before.standbys > standbys => return Err(Weakening::TooFewNodes),
        None if before.needs_outsider => return Err(Weakening::Outsider),
        None if before.is_strict => SyncMode::Strict,
        None => SyncMode::On,
    };
    let standbys = if mode == SyncMode::Off { 1 } else { before.standbys.min(standbys).max(1) };
    Ok(Commits { mode, standbys })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::types::SyncMode::{Off, On, Strict};

    #[test]
    fn the_default_is_synchronous_and_no_weaker_than_the_server() {
        for (in_setting, patroni, mode, standbys) in [
            (0, Value::Null, On, 1),
            (1, Value::Null, Strict, 1),
            (2, Value::Null, Strict, 2),
            (2, json!({"synchronous_mode": false}), Strict, 2),
            (0, json!({"synchronous_mode": "off", "synchronous_mode_strict": true}), On, 1),
            (1, json!({"synchronous_mode": true}), On, 1),
            (1, json!({"synchronous_mode": "quorum", "synchronous_node_count": 2}), On, 2),
            (2, json!({"synchronous_mode": true, "synchronous_node_count": "5"}), On, 2),
            (1, json!({"synchronous_mode": "on", "synchronous_mode_strict": true}), Strict, 1),
        ] {
            let chosen = choose(None, Waiting::of(in_setting, &patroni), 2);
            assert_eq!(chosen, Ok(Commits { mode, standbys }), "{in_setting}, {patroni}");
        }
    }

    #[test]
    fn only_the_administrator_weakens_commits() {
        let three = Waiting::of(3, &Value::Null);
        let elsewhere = Waiting { needs_outsider: true, ..Waiting::of(1, &Value::Null) };
        assert_eq!(choose(None, three, 2), Err(Weakening::TooFewNodes));
        assert_eq!(choose(None, elsewhere, 2), Err(Weakening::Outsider));
        assert_eq!(choose(Some(On), three, 2), Ok(Commits { mode: On, standbys: 2 }));
        assert_eq!(choose(Some(Off), elsewhere, 2), Ok(Commits { mode: Off, standbys: 1 }));
    }
}
