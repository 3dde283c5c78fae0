//! The agent's own synchronous commits.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::text::word;
use super::{Cascade, Constraint, Delay, Follow, Nodes, Profile, Role};

/// After a promotion the first commit waits until a standby has connected again. By default that notices its dead
/// connection after 10 s, and tries every 5 s.
pub(crate) const QUICK_RETRY: &str = "wal_retrieve_retry_interval = '500ms'\nwal_receiver_status_interval = '1s'";

/// The agent's `sync`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SyncMode {
    #[default]
    On,
    Off,
    Strict,
}

/// The agent's `sync_standbys`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SyncStandbys {
    #[default]
    #[value(name = "1")]
    One = 1,
    #[value(name = "2")]
    Two = 2,
    #[value(name = "3")]
    Three = 3,
    #[value(name = "4")]
    Four = 4,
}

/// The agent's `sync_method`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SyncMethod {
    #[default]
    Any,
    First,
}

impl Profile {
    /// The same with `sync=off`, which is also all that another agent knows.
    pub(crate) fn without_sync(self) -> Self {
        Self { sync: SyncMode::Off, ..self }
    }

    /// Whether the agent manages synchronous commits.
    pub(crate) fn has_sync(&self) -> bool {
        self.sync != SyncMode::Off
    }

    /// How many standbys a commit waits for at full strength.
    pub(crate) fn awaited_standbys(&self) -> usize {
        self.sync_standbys as usize
    }

    /// The node that no commit is to wait for, as its attribute tells the agent: it applies late, or follows a standby.
    pub(crate) fn excluded<'a>(&self, nodes: &'a [String]) -> Option<&'a String> {
        nodes.last().filter(|_| self.has_sync() && self.has_odd_standby())
    }

    /// Whether one standby may be lost without any commit waiting for it.
    pub(crate) fn has_standby_to_spare(&self) -> bool {
        self.sync_method == SyncMethod::Any && self.counting_standbys() > self.awaited_standbys()
    }

    /// Whether a promotion is refused until enough standbys stream from the candidate.
    pub(crate) fn has_strict_gate(&self) -> bool {
        self.sync == SyncMode::Strict && self.follow == Follow::Promoted
    }

    /// A drawn profile, without the choices that stand in the way of its `sync`.
    pub(crate) fn fitted_to_sync(mut self) -> Self {
        self.role = Role::Superuser;
        if self.nodes == Nodes::Two {
            self.constraint = Constraint::No;
        }
        if self.counting_standbys() < self.awaited_standbys() {
            (self.delay, self.cascade) = (Delay::No, Cascade::No);
        }
        self
    }

    /// Its nodes, or more where they are too few for the standbys that commits wait for.
    pub(crate) fn enough_nodes(&self) -> Nodes {
        let is_enough = |nodes: &Nodes| nodes.count() > self.awaited_standbys();
        [self.nodes, Nodes::Three].into_iter().find(is_enough).unwrap_or(Nodes::Five)
    }

    pub(super) fn clash_with_sync(&self) -> Option<&'static str> {
        let has_details = self.sync_standbys != SyncStandbys::One || self.sync_method != SyncMethod::Any;
        let is_short = self.counting_standbys() < self.awaited_standbys();
        let table = [
            (!self.has_sync() && has_details, "sync_standbys and sync_method need sync"),
            (
                self.has_sync() && self.has_role_of_its_own(),
                "the lab grants ALTER SYSTEM to no role of its own; add sync=off",
            ),
            (self.has_sync() && is_short, "too few standbys count: a delayed or cascaded one does not"),
        ];
        table.into_iter().find_map(|(is_so, reason)| is_so.then_some(reason))
    }

    /// As `create` writes them: `sync` always, and the others unless they have their default.
    pub(crate) fn sync_parameters(&self) -> Vec<String> {
        let mut parameters = vec![format!("sync={}", word(self.sync))];
        if self.sync_standbys != SyncStandbys::One {
            parameters.push(format!("sync_standbys={}", word(self.sync_standbys)));
        }
        if self.sync_method != SyncMethod::Any {
            parameters.push(format!("sync_method={}", word(self.sync_method)));
        }
        parameters
    }

    /// For the scripts in `pcs-examples`.
    pub(crate) fn sync_variable(&self) -> String {
        format!("SYNC={}", word(self.sync))
    }

    fn has_odd_standby(&self) -> bool {
        self.is_delayed() || self.cascade == Cascade::Last
    }

    /// Whichever node is the primary.
    fn counting_standbys(&self) -> usize {
        self.nodes.count() - 1 - usize::from(self.has_odd_standby())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agent_is_told_and_the_server_gets_no_names() {
        let profile: Profile = "sync=strict,sync_standbys=2".parse().unwrap();
        assert_eq!(profile.to_string(), "sync=strict,sync_standbys=2");
        assert_eq!(profile.parameters("/d", "/c"), ["sync=strict", "sync_standbys=2"]);
        assert!(profile.lines(&["a", "b", "c"], "a").is_empty());
        assert_eq!(profile.with_defaults().lines(&["a", "b", "c"], "a"), [QUICK_RETRY]);
        assert!(profile.is_synchronous() && !profile.is_for_any_agent());
    }

    #[test]
    fn what_does_not_go_with_sync_says_why() {
        for (text, reason) in [
            ("sync=off,sync_method=first", "need sync"),
            ("sync=on,role=monitor,slots=off", "ALTER SYSTEM"),
            ("sync=on,sync_standbys=3", "too few"),
            ("sync=on,nodes=two,delay=last", "too few"),
            ("sync=strict,sync_standbys=2,cascade=last,slots=off", "too few"),
        ] {
            assert!(text.parse::<Profile>().unwrap_err().contains(reason), "{text}");
        }
    }

    #[test]
    fn every_drawn_profile_can_be_fitted() {
        let sizes =
            [(Nodes::Two, SyncStandbys::One), (Nodes::Three, SyncStandbys::Two), (Nodes::Five, SyncStandbys::Two)];
        for (seed, (nodes, sync_standbys)) in (0..200).flat_map(|seed| sizes.map(|size| (seed, size))) {
            let profile = Profile { nodes, sync: SyncMode::On, sync_standbys, ..Profile::draw(seed) };
            assert_eq!(profile.fitted_to_sync().clash(), None, "seed {seed}: {profile}");
        }
    }
}
