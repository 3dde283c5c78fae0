//! Should a load balancer send clients to this server?
//!
//! | wanted | a primary passes | a standby passes |
//! |---|---|---|
//! | anything | if the cluster has promoted it, or that is waived | |
//! | to send it clients | | unless it is [unfit](Unfit) |
//! | a role | if it is that role | if it is that role |
//! | a limit for the lag | always | if it streams and is within it: without a stream the lag is unknown |
//! | a kind of replication | always | if its upstream says so |
//! | quorum | if the node has it | if the node has it |
//!
//! A lag, a kind of replication or quorum that is wanted and unknown fails the check. Nothing else need be known, so a
//! server that is out of connections keeps its clients.

use crate::types::{Role, size};

/// What a check asks for. The default is any server of the cluster that runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// The role.
    pub role: Option<Role>,
    /// The most bytes that a standby's replay may be behind.
    pub max_lag: Option<u64>,
    /// How a standby must be replicated to.
    pub replication: Option<Replication>,
    /// Whether the node must have quorum.
    pub quorum: bool,
    /// Whether a primary passes that the cluster has not promoted.
    pub accepts_unmanaged: bool,
    /// Whether a standby passes that is unfit for reads, because the check is not about sending it any.
    pub accepts_unfit: bool,
}

/// Why a standby's answers may be wrong, however few bytes it has to replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// It has `recovery_min_apply_delay`.
    Delayed,
    /// Its replay is paused.
    Paused,
    /// Its library has another collation version than a database's indexes were built with.
    OtherCollation,
}

/// Whether commits wait for a standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// They wait for this one.
    Sync,
    /// They wait for any of several, which this one is among.
    Quorum,
    /// They do not.
    Async,
}

impl Replication {
    /// From `sync_state` in `pg_stat_replication`.
    pub fn of(sync_state: &str) -> Option<Self> {
        match sync_state {
            "sync" => Some(Replication::Sync),
            "quorum" => Some(Replication::Quorum),
            "async" | "potential" => Some(Replication::Async),
            _ => None,
        }
    }

    fn in_words(self) -> &'static str {
        match self {
            Replication::Sync => "synchronous",
            Replication::Quorum => "one of a quorum",
            Replication::Async => "asynchronous",
        }
    }
}

/// What is known of a server that runs. An error says why something is unknown.
#[derive(Clone, Debug)]
pub struct ServerFacts {
    /// Its role.
    pub role: Role,
    /// Whether it takes writes although the cluster has not promoted it.
    pub is_unmanaged: bool,
    /// The bytes that its replay is behind; `None` for a primary.
    pub lag: Option<Result<u64, String>>,
    /// Why it is known to be unfit for reads, if it is a standby.
    pub unfit: Option<Unfit>,
    /// How it is replicated to, if that is wanted and it is a standby.
    pub replication: Option<Result<Replication, String>>,
    /// Whether the node has quorum, if that is wanted.
    pub quorum: Option<Result<bool, String>>,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// Clients may come.
    Up,
    /// The server has another task than the wanted one. That is no cause for alarm.
    OtherRole,
    /// Something is wrong.
    Down,
}

/// The result, with its reason. Words of a server come only after a colon.
pub fn judge(wanted: &Wanted, facts: &ServerFacts) -> (Health, String) {
    let ServerFacts { role, is_unmanaged, lag, unfit, replication, quorum } = facts;
    let unfit = unfit.filter(|_| !wanted.accepts_unfit);
    let (health, detail) = match (quorum, (lag, wanted.max_lag), replication) {
        _ if wanted.role.is_some_and(|wanted| wanted != *role) => return (Health::OtherRole, role.to_string()),
        _ if *is_unmanaged && !wanted.accepts_unmanaged => (Health::Down, "not promoted by the cluster".to_owned()),
        (Some(Ok(false)), ..) => (Health::Down, "no quorum".to_owned()),
        (Some(Err(why)), ..) => (Health::Down, format!("quorum unknown: {why}")),
        (_, (Some(Err(why)), Some(_)), _) => (Health::Down, format!("lag unknown: {why}")),
        (_, (Some(Ok(lag)), Some(limit)), _) if *lag > limit => {
            (Health::Down, format!("lag {} is above {}", size(*lag), size(limit)))
        }
        _ if unfit == Some(Unfit::Delayed) => (Health::OtherRole, "delayed".to_owned()),
        _ if unfit == Some(Unfit::Paused) => (Health::Down, "replay is paused".to_owned()),
        _ if unfit == Some(Unfit::OtherCollation) => (Health::Down, "another collation version".to_owned()),
        (.., Some(Err(why))) => (Health::Down, format!("sync_state unknown: {why}")),
        (.., Some(Ok(found))) if wanted.replication != Some(*found) => (Health::OtherRole, found.in_words().to_owned()),
        (_, (Some(Ok(lag)), _), _) => (Health::Up, format!("lag {}", size(*lag))),
        (_, (Some(Err(why)), _), _) => (Health::Up, format!("lag unknown: {why}")),
        (_, (None, _), _) => return (Health::Up, role.to_string()),
    };
    (health, format!("{role}, {detail}"))
}

/// Like `judge`, for a server that is about to be stopped. One that was promoted meanwhile will not be, and has all
/// clients.
pub fn judge_draining(wanted: &Wanted, facts: &ServerFacts) -> (Health, String) {
    match facts.role {
        Role::Standby => (Health::OtherRole, "standby, being drained".to_owned()),
        Role::Primary => judge(wanted, facts),
    }
}

#[cfg(test)]
mod tests {
    use super::Health::{Down, OtherRole, Up};
    use super::*;

    #[test]
    fn what_is_wanted_must_be_known_and_true() {
        let primary = || ServerFacts {
            role: Role::Primary,
            is_unmanaged: false,
            lag: None,
            unfit: None,
            replication: None,
            quorum: None,
        };
        let standby = |lag| ServerFacts { role: Role::Standby, lag: Some(lag), ..primary() };
        let replicated = |how| ServerFacts { replication: Some(how), ..standby(Ok(0)) };
        let unfit = |why| ServerFacts { unfit: Some(why), ..standby(Ok(0)) };
        let voted = |quorum| ServerFacts { quorum: Some(quorum), ..primary() };
        let (any, why) = (Wanted::default(), || "why".to_owned());
        let (writes, near) = (Wanted { role: Some(Role::Primary), ..any }, Wanted { max_lag: Some(9), ..any });
        let (sync, quorate) = (Wanted { replication: Some(Replication::Sync), ..any }, Wanted { quorum: true, ..any });
        for (wanted, facts, health, reason) in [
            (writes, primary(), Up, "primary"),
            (writes, standby(Ok(0)), OtherRole, "standby"),
            (any, standby(Err(why())), Up, "standby, lag unknown: why"),
            (any, ServerFacts { is_unmanaged: true, ..primary() }, Down, "primary, not promoted by the cluster"),
            (near, primary(), Up, "primary"),
            (near, standby(Ok(9)), Up, "standby, lag 9 B"),
            (near, standby(Ok(10)), Down, "standby, lag 10 B is above 9 B"),
            (near, standby(Err(why())), Down, "standby, lag unknown: why"),
            (near, unfit(Unfit::Delayed), OtherRole, "standby, delayed"),
            (any, unfit(Unfit::Paused), Down, "standby, replay is paused"),
            (any, unfit(Unfit::OtherCollation), Down, "standby, another collation version"),
            (Wanted { accepts_unfit: true, ..any }, unfit(Unfit::Paused), Up, "standby, lag 0"),
            (sync, primary(), Up, "primary"),
            (sync, replicated(Ok(Replication::Sync)), Up, "standby, lag 0"),
            (sync, replicated(Ok(Replication::Quorum)), OtherRole, "standby, one of a quorum"),
            (sync, replicated(Err(why())), Down, "standby, sync_state unknown: why"),
            (quorate, voted(Ok(true)), Up, "primary"),
            (quorate, voted(Ok(false)), Down, "primary, no quorum"),
            (quorate, voted(Err(why())), Down, "primary, quorum unknown: why"),
        ] {
            assert_eq!(judge(&wanted, &facts), (health, reason.to_owned()), "{wanted:?} {facts:?}");
        }
        assert_eq!([standby(Ok(0)), primary()].map(|facts| judge_draining(&any, &facts).0), [OtherRole, Up]);
    }
}
