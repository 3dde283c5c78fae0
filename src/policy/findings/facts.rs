//! What the rules are decided on. A command gathers as much of it as it can afford.

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::time::Duration;

use super::finding::{Checked, FindingList, Grade, Skip};
use crate::parameters::Parameters;
use crate::policy::clients::address::Part;
use crate::policy::clients::listening::is_meant_for;
use crate::policy::clients::pgbouncer::Pause;
use crate::policy::commands::schedule::Scheduled;
use crate::policy::condition::Reasons;
use crate::policy::doctor::facts::{
    Answers, BackupTool, Configuration, Corosync, Known, Local, Poolers, Sites, Systemd,
};
use crate::policy::doctor::facts::{Leftovers, get};
use crate::policy::next_start::NextStart;
use crate::policy::overview::definition::Pairs;
use crate::policy::overview::drain::Drain;
use crate::policy::overview::facts::{Overview, Published, Source};
use crate::policy::overview::pacemaker::FailedAction;
use crate::policy::overview::placement::Obstacle;
use crate::policy::overview::votes::{FailedFencing, QuorumDevice, Votes};
use crate::policy::reachability::Reachability;
use crate::policy::silence::{Complaint, Silence};
use crate::policy::site::facts::View;
use crate::policy::site::report::is_standby;
use crate::policy::standby::lag::ReplayLags;
use crate::policy::sync::zones::Zones;
use crate::policy::upgrade::rollback::WayBack;
use crate::policy::warnings::{Collations, NodeWarnings};
use crate::types::ReasonKind;
use crate::types::{Follow, HbaReport, NodeName, Order};

/// Everything that was gathered, the cheapest first.
#[derive(Debug)]
pub struct ClusterFacts {
    /// The resource and Pacemaker's status. It has the servers' answers if they were asked.
    pub overview: Overview,
    pub parameters: Parameters,
    /// How a command of pgbaton's begins for this resource.
    pub program: String,

    // From the CIB.
    pub configuration: Configuration,
    /// The virtual addresses that go with the primary.
    pub addresses: Vec<IpAddr>,
    /// The resources that make up those.
    pub address_parts: Vec<Part>,
    /// Like `address_parts`, with those that no colocation ties to the primary.
    pub all_address_parts: Vec<Part>,
    pub zones: Option<Zones>,
    pub scheduled: Vec<Scheduled>,
    pub drain: Option<Drain>,
    pub held_clients: HeldClients,
    pub unfinished_change: UnfinishedChange,
    pub way_back: Option<WayBack>,
    /// By the upgrade's own `target-role`.
    pub is_held_for_upgrade: bool,
    /// The kind of each failed action's exit reason.
    pub reason_kinds: Vec<(FailedAction, ReasonKind)>,

    // For `status`: from the agents, the other site and this machine.
    pub published: Published,
    pub reasons: Reasons,
    pub replay_lags: ReplayLags,
    pub hba: BTreeMap<NodeName, HbaReport>,
    pub node_warnings: NodeWarnings,
    pub next_starts: BTreeMap<NodeName, NextStart>,
    /// `None` with one site.
    pub sites: Option<Sites>,
    /// Whether a server on this machine can listen on a virtual address that is elsewhere: `ip_nonlocal_bind`.
    pub binds_nonlocal: bool,
    /// The virtual addresses at which the primary's port is closed.
    pub closed: Vec<IpAddr>,
    /// The nodes whose server has not answered in time, and whose port does not answer this node at all.
    pub silent_ports: Vec<NodeName>,
    /// The standbys on which `pg_wal_replay_resume()` is known to be harmless.
    pub paused_by_hand: Vec<NodeName>,
    pub reachability: Reachability,
    pub admission: Result<Admission, Complaint>,
    /// The standbys that something in the CIB keeps the primary from, other than a ban of its own.
    pub obstacles: Known<Vec<(NodeName, Obstacle)>>,
    pub quorum_device: Option<QuorumDevice>,
    /// Corosync is asked only if there is such a device, or no quorum.
    pub votes: Option<Votes>,
    /// Of the nodes that wait for their fencing.
    pub failed_fencings: BTreeMap<NodeName, FailedFencing>,
    /// The command that writes the agent's entry on this machine, if Pacemaker lacks it.
    pub cure_for_entry: Option<String>,

    // Before the primary is moved: two more connections to each server.
    /// How long each standby with a backlog would take for it.
    pub replay_times: BTreeMap<NodeName, Duration>,
    /// The servers' settings and statistics.
    pub servers: Answers,
    /// The result of connecting as this node's standby would.
    pub streaming: Answers,
    /// `None` without a primary.
    pub planned_move: Option<PlannedMove>,

    // For `doctor`.
    /// The timeout that the meta-data advises for each action.
    pub advised: Vec<(&'static str, Duration)>,
    /// The result of connecting as `pg_rewind` would.
    pub rewinding: Answers,
    pub local: Known<Local>,
    pub former_manager: Known<Leftovers>,
    /// The exit status of this node's `restore_command`, for a file that does not exist.
    pub restore_status: Known<Option<u8>>,
    pub backup_tool: Known<BackupTool>,
    /// Pacemaker's feature set on each node that publishes it, as versions from 2.1.5 on do.
    pub feature_sets: Vec<(String, Vec<u32>)>,
    pub corosync: Known<Corosync>,
    pub systemd: Known<Systemd>,
    /// Whether logind removes the system user's shared memory when its last session ends.
    pub removes_ipc: Known<bool>,
    /// The variables in this node's configuration of SBD.
    pub sbd: Known<Pairs>,
    /// Whether the watchdog that it names is the kernel's own.
    pub has_softdog: bool,
    /// `None` without the parameter `pgbouncer`.
    pub poolers: Option<Poolers>,
}

/// What a planned move of the primary would destroy, as the servers have told just now.
#[derive(Clone, Debug)]
pub struct PlannedMove {
    pub primary: NodeName,
    pub unlogged: Known<Vec<Unlogged>>,
    /// The primary's valid logical slots.
    pub logical_slots: Known<Vec<String>>,
    /// Of the primary, and of each node or site that might succeed it.
    pub collations: Known<BTreeMap<NodeName, Collations>>,
}

/// A database with an unlogged sequence, or an unlogged table that may have rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unlogged {
    pub database: String,
    /// Their names, if this node could look them up.
    pub relations: Vec<String>,
}

/// What a new client meets on the primary.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    /// The connections that clients have, and how many they may have without the reserved ones.
    pub used: u32,
    pub allowed: u32,
    /// Whether `default_transaction_read_only` is on for all databases and roles.
    pub is_read_only: bool,
    /// The databases that have a value of their own for it; `None` for one of all databases.
    pub read_only_in: Vec<Option<String>>,
}

impl Admission {
    pub fn is_full(&self) -> bool {
        self.used >= self.allowed
    }
}

/// What a command that holds the clients of PgBouncer has put on record, each with the command that removes it.
#[derive(Debug, Default)]
pub struct HeldClients {
    pub pause: Option<(Pause, String)>,
    pub checkpoint: Option<String>,
}

/// What a command that makes nodes act has put into the CIB, and removes at its end.
#[derive(Debug, Default)]
pub struct UnfinishedChange {
    pub order: Option<Order>,
    /// The marks on the monitors, or the fail count, by which Pacemaker is made to forget a probe.
    pub has_marks: bool,
}

impl ClusterFacts {
    /// Nothing but an overview.
    pub fn of(overview: Overview, program: String) -> Self {
        let unknown = || "only doctor examines that".to_owned();
        ClusterFacts {
            parameters: overview.definition.parameters(),
            overview,
            program,
            configuration: Configuration::default(),
            addresses: Vec::new(),
            address_parts: Vec::new(),
            all_address_parts: Vec::new(),
            zones: None,
            scheduled: Vec::new(),
            drain: None,
            held_clients: HeldClients::default(),
            unfinished_change: UnfinishedChange::default(),
            way_back: None,
            is_held_for_upgrade: false,
            reason_kinds: Vec::new(),
            published: Published::default(),
            reasons: Reasons::new(),
            replay_lags: ReplayLags::default(),
            replay_times: BTreeMap::new(),
            hba: BTreeMap::new(),
            node_warnings: NodeWarnings::default(),
            next_starts: BTreeMap::new(),
            sites: None,
            binds_nonlocal: false,
            closed: Vec::new(),
            silent_ports: Vec::new(),
            paused_by_hand: Vec::new(),
            reachability: Reachability::default(),
            admission: Err("the primary was not asked".into()),
            obstacles: Ok(Vec::new()),
            quorum_device: None,
            votes: None,
            failed_fencings: BTreeMap::new(),
            cure_for_entry: None,
            servers: Answers::new(),
            streaming: Answers::new(),
            planned_move: None,
            advised: Vec::new(),
            rewinding: Answers::new(),
            local: Err(unknown()),
            former_manager: Err(unknown()),
            restore_status: Err(unknown()),
            backup_tool: Err(unknown()),
            feature_sets: Vec::new(),
            corosync: Err(unknown()),
            systemd: Err(unknown()),
            removes_ipc: Err(unknown()),
            sbd: Err(unknown()),
            has_softdog: false,
            poolers: None,
        }
    }

    /// One of pgbaton's commands, for this resource.
    pub fn own(&self, command: &str) -> String {
        format!("{} {command}", self.program)
    }

    /// Whether a `primary_conninfo` names this host.
    pub fn is_upstream(&self, host: &str) -> bool {
        let own = self.local.as_ref().ok().and_then(|local| local.host.as_deref());
        own == Some(host) || self.next_starts.values().any(|next| next.upstream.as_deref() == Some(host))
    }

    /// The servers' port. The agent goes by the running server, so the parameter `pgport` may have been left unset.
    pub fn port(&self) -> u16 {
        let reported = self.next_starts.values().find_map(|next| next.port);
        reported.or(self.parameters.pgport().ok()).unwrap_or(5432)
    }

    /// Whether a standby finds the primary by a name that is no node's, and so stands for a virtual address.
    fn follows_a_virtual_name(&self) -> bool {
        if self.parameters.follow() != Ok(Follow::Conninfo) || self.sites.is_some() {
            return false;
        }
        let is_node = |host: &str| {
            let short = host.split('.').next().unwrap_or(host);
            self.overview
                .status
                .members
                .iter()
                .any(|it| it.address == host || it.name.is_named(host) || it.name.is_named(short))
        };
        let is_name = |host: &str| !host.is_empty() && !host.contains([',', '/']) && host.parse::<IpAddr>().is_err();
        self.next_starts
            .values()
            .filter_map(|next| next.upstream.as_deref())
            .any(|host| is_name(host) && !is_node(host))
    }

    /// The virtual addresses that are known to be PostgreSQL's. Another may serve only PgBouncer or an application.
    pub fn addresses_of_database(&self) -> Vec<IpAddr> {
        if self.addresses.len() == 1 && self.follows_a_virtual_name() {
            return self.addresses.clone();
        }
        let lists = || self.overview.servers.iter().filter_map(|(_, it)| it.as_ref().ok()?.listens_on.as_deref());
        // So `create` and the examples name the one that they make for PostgreSQL's clients.
        let own = self.address_parts.iter().find(|part| part.id == format!("{}-vip", self.resource()));
        let own = own.filter(|_| !self.has_other_use_for_addresses()).and_then(Part::ip);
        let is_used = |address: &IpAddr| {
            let text = address.to_string();
            self.is_upstream(&text)
                || own == Some(*address)
                || self.parameters.site_address == text
                || lists().any(|it| is_meant_for(it, *address))
        };
        self.addresses.iter().copied().filter(is_used).collect()
    }

    /// Whether the cluster knows of PgBouncer, or of another service beside the primary.
    pub fn has_other_use_for_addresses(&self) -> bool {
        let is_address = |id: &String| self.all_address_parts.iter().any(|part| part.id == *id);
        self.parameters.has_pgbouncer() || !self.overview.definition.dependents.iter().all(is_address)
    }

    /// Whether this silence may only mean that a node is busy. If the server hangs, its monitor will fail.
    pub fn may_be_busy(&self, node: &NodeName, silence: &Silence) -> bool {
        let status = &self.overview.status;
        let is_monitored =
            status.member(node.as_str()).is_some_and(|it| it.holds_its_port()) && !status.is_unwatched(node.as_str());
        silence.is_late() && is_monitored && !self.silent_ports.contains(node)
    }

    /// The nodes that have left any question unanswered in that way.
    pub fn busy_nodes(&self) -> Vec<NodeName> {
        let first = self.overview.servers.iter().filter_map(|(node, answer)| Some((node, answer.as_ref().err()?)));
        let later = self.servers.iter().chain(&self.streaming).chain(&self.rewinding);
        let all = first.chain(later.filter_map(|(node, answer)| Some((node, answer.as_ref().err()?))));
        all.filter(|(node, silence)| self.may_be_busy(node, silence)).map(|(node, _)| node.clone()).collect()
    }

    /// Both sites, if there are two.
    pub fn site_view(&self) -> Option<&View> {
        self.sites.as_ref().map(|sites| &sites.view)
    }

    /// Like `site_view`, if this is the standby site.
    pub fn standby_site(&self) -> Option<&View> {
        self.site_view().filter(|view| is_standby(view, &self.overview))
    }

    pub fn resource(&self) -> &str {
        &self.overview.definition.resource
    }

    pub fn property(&self, name: &str) -> &str {
        get(&self.configuration.properties, name)
    }

    pub fn meta(&self, name: &str) -> &str {
        get(&self.overview.definition.meta, name)
    }

    pub fn is_here(&self, node: &NodeName) -> bool {
        self.overview.here.as_ref() == Some(node)
    }

    /// Whether a drain of this node is on record, finished or not.
    pub fn is_drained(&self, node: &NodeName) -> bool {
        self.drain.as_ref().is_some_and(|drain| drain.node == *node)
    }

    /// Ends a rule that needs Pacemaker's status, if there is none.
    pub fn require_status(&self) -> Checked {
        let why = match self.overview.source {
            Source::Disk => "the cluster does not run here",
            _ if !self.overview.has_status() => "the CIB has no status",
            Source::Live | Source::File => return Ok(()),
        };
        Err(Skip::Unknown(why.to_owned()))
    }

    /// Ends a rule that needs the agents' private attributes, if they were not read.
    pub fn require_reports(&self) -> Checked {
        if self.overview.source == Source::File {
            return Err(Skip::Unknown("the CIB is from a file".to_owned()));
        }
        self.require_status()?;
        self.published.unread.clone().map_or(Ok(()), |why| Err(Skip::Unknown(why)))
    }

    /// Enters the servers that have not answered as unchecked.
    pub fn note_silent_servers(&self, findings: &mut FindingList) {
        for (node, answer) in &self.servers {
            if let Err(silence) = answer {
                findings.unchecked(silence.about(node).text);
            }
        }
    }

    /// A column's value on each server. Those that have not told it are entered as unchecked.
    pub fn values(&self, column: &str, findings: &mut FindingList) -> Vec<(&NodeName, &str)> {
        let mut values = Vec::new();
        for (node, answer) in &self.servers {
            match answer.as_ref().map(|pairs| pairs.get(column)) {
                Ok(Some(value)) => values.push((node, value.as_str())),
                Ok(None) => findings.unchecked(format!("{node} does not tell that to this node; run doctor there")),
                Err(silence) => findings.unchecked(silence.about(node).text),
            }
        }
        values
    }

    /// Like `values`, with each value once and the list of the nodes that have it.
    pub fn grouped(&self, column: &str, findings: &mut FindingList) -> Vec<(&str, String)> {
        let mut groups: Vec<(&str, String)> = Vec::new();
        for (node, value) in self.values(column, findings) {
            match groups.iter_mut().find(|(other, _)| *other == value) {
                Some((_, nodes)) => *nodes += &format!(", {node}"),
                None => groups.push((value, node.to_string())),
            }
        }
        groups
    }

    /// The list of the nodes that have this value, if any has.
    pub fn nodes_with(&self, column: &str, value: &str, findings: &mut FindingList) -> Option<String> {
        self.grouped(column, findings).into_iter().find(|(found, _)| *found == value).map(|(_, nodes)| nodes)
    }

    /// The primary's node and its answer, which has this column.
    pub fn primary(&self, column: &str) -> Result<(&NodeName, &Pairs), Skip> {
        let name = self.overview.primary().map(|member| &member.name);
        Err(Skip::Unknown(match self.servers.iter().find(|(node, _)| Some(node) == name) {
            Some((node, Ok(pairs))) if pairs.contains_key(column) => return Ok((node, pairs)),
            Some((node, Ok(_))) => format!("{node} does not tell that to this node; run doctor there"),
            Some((node, Err(silence))) => silence.about(node).text,
            None => "no single primary is known".to_owned(),
        }))
    }

    /// Whether another rule, on which a cure's safety depends, is complete and finds no error.
    pub fn passes(&self, rule: fn(&ClusterFacts, &mut FindingList) -> Checked) -> bool {
        let mut findings = FindingList::default();
        !matches!(rule(self, &mut findings), Err(Skip::Unknown(_)))
            && findings.0.iter().all(|finding| matches!(finding.grade, Grade::Note | Grade::Warning))
    }

    /// The command that changes a setting on all nodes.
    pub fn set(&self, name: &str, value: &str) -> String {
        format!("{} settings set {name}={value}", self.program)
    }
}
