//! A healthy cluster of three nodes, for tests to break.

use super::definition::{Definition, Move, Operation};
use super::facts::{Overview, Server, Source};
use super::pacemaker::{FailedAction, Member, Planned, Presence, Status};
use crate::policy::election::records::Records;
use crate::types::{Lsn, Moment, NodeName, Position, Recorded, Role, Score, SyncRecord, SystemId, Timeline};

pub type Change = fn(&mut Overview);

const END: Lsn = Lsn(1 << 30);

/// srv1 is the primary, and srv2 has the better score.
pub fn changed(changes: &[Change]) -> Overview {
    let members =
        vec![member("srv1", Score::PRIMARY), member("srv2", Score::of_rank(0)), member("srv3", Score::of_rank(1))];
    let (resource, clone, dependents) = ("pgsql".to_owned(), "pgsql-clone".to_owned(), vec!["vip".to_owned()]);
    let others = vec![("vip".to_owned(), Some(node("srv1")))];
    let mut overview = Overview {
        at: Moment(1000),
        source: Source::Live,
        here: Some(node("srv3")),
        definition: Definition { resource, clone, followers: dependents.clone(), dependents, ..Definition::default() },
        records: Records { nodes: members.iter().map(|it| it.name.clone()).collect(), ..Records::default() },
        servers: members.iter().map(|it| (it.name.clone(), Ok(answer(it.role.unwrap())))).collect(),
        status: Status { has_quorum: true, has_fencing: true, members, others, ..Status::default() },
        held_back: Some(Vec::new()),
    };
    overview.definition.operations.push(Operation {
        name: "monitor".to_owned(),
        role: Some(Role::Primary),
        interval: std::time::Duration::from_secs(2),
        timeout: None,
        options: Default::default(),
    });
    changes.iter().for_each(|change| change(&mut overview));
    overview
}

pub fn node(name: &str) -> NodeName {
    name.parse().unwrap()
}

pub fn server(overview: &mut Overview, index: usize) -> &mut Server {
    overview.servers[index].1.as_mut().unwrap()
}

/// Each commit is on two nodes.
pub fn two_of_three(overview: &mut Overview) {
    let nodes = overview.records.nodes.iter().cloned().collect();
    overview.records.sync_record = Recorded::Present(SystemId(7), SyncRecord { copies: 2, nodes });
}

/// Stops an instance.
pub fn stop(overview: &mut Overview, index: usize) -> &mut Member {
    let member = &mut overview.status.members[index];
    overview.servers.retain(|(name, _)| *name != member.name);
    (member.role, member.state) = (None, None);
    member
}

/// Lists a failed start of srv2.
pub fn fail(overview: &mut Overview, reason: &str) {
    let [resource, action, node, reason, call] = ["pgsql", "start", "srv2", reason, "1"].map(str::to_owned);
    overview.status.failures.push(FailedAction { resource, action, node, reason, call, is_degraded: false });
}

pub fn step(verb: &str, resource: &str, node: &str) -> Planned {
    let [verb, resource, node] = [verb, resource, node].map(str::to_owned);
    Planned { ends_promoted: verb == "promote", verb, resource, node, is_blocked: false }
}

pub fn preference(name: &str) -> Move {
    let [id, resource] = ["cli-prefer-pgsql-clone", "pgsql-clone"].map(str::to_owned);
    Move { id, resource, node: node(name), is_ban: false, is_for_primary: true, is_switchover: false, until: None }
}

fn member(name: &str, score: Score) -> Member {
    let (role, state) = if score == Score::PRIMARY { (Role::Primary, "primary") } else { (Role::Standby, "streaming") };
    Member {
        name: node(name),
        presence: Presence::Online,
        is_remote: false,
        in_standby_mode: false,
        in_maintenance: false,
        role: Some(role),
        doing: None,
        has_failed: false,
        is_given_up: false,
        banned_by: None,
        unpromotable_by: None,
        score: Some(score),
        state: Some(state.to_owned()),
        address: name.to_owned(),
        attributes: Default::default(),
    }
}

fn answer(role: Role) -> Server {
    Server {
        system: SystemId(7),
        version: "15.8".to_owned(),
        role,
        position: Position { timeline: Timeline(8), end: END },
        delay: None,
        replayed: (role == Role::Standby).then_some(END),
        is_paused: false,
        streams: (role == Role::Standby).then_some(true),
        standby_names: Some(String::new()),
        senders: Vec::new(),
        shared_names: Vec::new(),
        listens_on: None,
        lost_slots: Vec::new(),
        failover_slots: Vec::new(),
    }
}
