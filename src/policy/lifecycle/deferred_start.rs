//! When is a demoted primary started as a standby?
//!
//! Pacemaker stops a virtual address only after the demotion. A standby would admit that address's clients meanwhile:
//! their writes would fail, and whoever waited for an answer when the address left would never get one. So the server
//! stays down while its node has an address that is leaving.
//!
//! | what comes next | the server is started |
//! |---|---|
//! | a monitor | once the addresses have left, or the time for their stops is over since the first monitor |
//! | the notification of a promotion, with `follow=promoted` | once the addresses have left |
//! | an election of this node | at once, since the addresses stay |
//! | the first election of a standby that was sent all WAL | not yet: its files give its vote |
//! | any other election, which may need its WAL | once the addresses have left, unless their stops do not begin |
//! | a stop | not at all |
//!
//! An action waits for the addresses only while Pacemaker stops something on this node. Their stops may have to wait
//! for that very action: by a constraint, or because a busy Pacemaker runs one action at a time.

use core::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::policy::clients::address::{Part, ips};
use crate::policy::overview::definition::Definition;
use crate::types::{NodeName, Role};

/// How long Pacemaker is given to begin the stops, by an action that has to start the server in any case.
pub const BRIEFLY: Duration = Duration::from_secs(3);

/// Which node the transition that demotes this one promotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Successor {
    ThisNode,
    AnotherNode,
    Nobody,
}

/// The virtual addresses that leave this node after its demotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Departure {
    pub addresses: Vec<IpAddr>,
    pub resources: Vec<String>,
    /// The timeouts of their stops together. An address that is still there afterwards is unmanaged or blocked.
    pub seconds: u64,
}

/// What leaves of the `parts` that go with the primary. `None` if the start is not to wait for anything.
pub fn departure(definition: &Definition, mut parts: Vec<Part>, successor: Successor) -> Option<Departure> {
    match successor {
        Successor::ThisNode => return None,
        Successor::AnotherNode => {}
        // The other site fetches the last WAL through the site's address, which needs no primary.
        Successor::Nobody => parts.retain(|part| definition.followers.contains(&part.id)),
    }
    // Nothing else would start the server.
    let monitors_standbys = definition.monitors().any(|monitor| monitor.role != Some(Role::Primary));
    let addresses = ips(&parts);
    if addresses.is_empty() || !monitors_standbys {
        return None;
    }
    let seconds = parts.iter().map(|part| part.stop.timeout.as_secs()).sum();
    Some(Departure { addresses, resources: parts.into_iter().map(|part| part.id).collect(), seconds })
}

/// How far Pacemaker is with the stops of the addresses on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The node may still have the IP address: with a cloud's route, each node can carry it all the time.
    Done,
    /// It stops one of them, or another resource, which may have to stop first.
    UnderWay,
    Outstanding,
}

/// What an election needs of a server whose start was deferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Nothing,
    StartAtOnce,
    StartAfterDeparture,
}

/// `has_all_wal` names the standbys that the shutdown has waited for. An election `is_repeated` if one has failed.
pub fn need(own: &NodeName, candidate: &NodeName, has_all_wal: &[String], is_repeated: bool) -> Need {
    if candidate == own {
        return Need::StartAtOnce;
    }
    let lacks_nothing = has_all_wal.iter().any(|name| *name == candidate.application_name());
    if lacks_nothing && !is_repeated { Need::Nothing } else { Need::StartAfterDeparture }
}

/// Like `need`, for a last primary that stays down for its unlogged tables. A candidate that lacks its WAL yields to it
/// at first, and has to fetch that WAL only if it is `picked` again.
pub fn need_while_waiting(own: &NodeName, candidate: &NodeName, picked: Option<&NodeName>) -> Need {
    if candidate != own && picked == Some(candidate) { Need::StartAtOnce } else { Need::Nothing }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::clients::address::{Kind, Limit};
    use crate::policy::overview::definition::{Operation, Pairs};

    fn leaving(monitored: Option<Role>, successor: Successor) -> Option<(usize, u64)> {
        let limit = Limit { timeout: Duration::from_secs(20), operation: None };
        let parts = [("vip", "192.0.2.100"), ("site", "192.0.2.101")].map(|(id, host)| Part {
            unmanaged_by: None,
            id: id.to_owned(),
            kind: Kind::Interface,
            host: Some(host.to_owned()),
            whole: id.to_owned(),
            start: limit.clone(),
            stop: limit.clone(),
        });
        let monitor = Operation {
            name: "monitor".to_owned(),
            role: monitored,
            interval: Duration::from_secs(10),
            timeout: None,
            options: Pairs::new(),
        };
        let definition = Definition { followers: vec!["vip".into()], operations: vec![monitor], ..Default::default() };
        departure(&definition, parts.into(), successor).map(|it| (it.addresses.len(), it.seconds))
    }

    #[test]
    fn only_addresses_that_leave_are_waited_for() {
        assert_eq!(leaving(Some(Role::Standby), Successor::AnotherNode), Some((2, 40)));
        assert_eq!(leaving(None, Successor::Nobody), Some((1, 20)));
        assert_eq!(leaving(None, Successor::ThisNode), None);
    }

    #[test]
    fn no_start_is_left_to_a_monitor_that_is_not_defined() {
        assert_eq!(leaving(Some(Role::Primary), Successor::AnotherNode), None);
    }

    #[test]
    fn the_server_is_started_for_an_election_that_may_need_it() {
        let need_of = |candidate: &str, is_repeated| {
            need(&"srv1".parse().unwrap(), &candidate.parse().unwrap(), &["srv2".to_owned()], is_repeated)
        };
        assert_eq!(need_of("srv1", false), Need::StartAtOnce);
        assert_eq!(need_of("srv2", false), Need::Nothing);
        assert_eq!(need_of("srv2", true), Need::StartAfterDeparture);
        assert_eq!(need_of("srv3", false), Need::StartAfterDeparture);
    }
}
