//! Everything that one look at the cluster has found. Its parts are some milliseconds apart.

use std::collections::BTreeMap;

use super::definition::Definition;
use super::pacemaker::{Member, Planned, Presence, Status};
use crate::policy::election::ballots::Ballots;
use crate::policy::election::records::Records;
use crate::policy::election::scores::Scores;
use crate::policy::instance_state::Activity;
use crate::policy::silence::{Silence, SilenceKind};
use crate::policy::standby::lag::Lag;
use crate::policy::standby::standby_health::TimelineRelation;
use crate::types::{About, Lsn, Moment, NodeName, Position, Promotion, Role, Score, SystemId, Timeline};

/// Where the cluster configuration was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// From the running cluster.
    Live,
    /// From this node's disk, because the cluster does not run here.
    Disk,
    /// From a file that the user named. It may be any cluster's, so no server is asked.
    File,
}

/// The cluster and its servers.
#[derive(Clone, Debug)]
pub struct Overview {
    /// When it was gathered.
    pub at: Moment,
    /// Where the configuration came from.
    pub source: Source,
    /// The node that looked.
    pub here: Option<NodeName>,
    /// The resource.
    pub definition: Definition,
    /// What Pacemaker knows.
    pub status: Status,
    /// What is on record.
    pub records: Records,
    /// What the servers said. Nodes that should run none are listed only if one answers.
    pub servers: Vec<(NodeName, Result<Server, Silence>)>,
    /// During a maintenance: what Pacemaker would do at its end, if that could be simulated.
    pub held_back: Option<Vec<Planned>>,
}

/// What a server says about itself. Without SQL, its replay, senders and slots are not known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its system identifier.
    pub system: SystemId,
    /// Its version, as in `15.8`.
    pub version: String,
    /// Its role.
    pub role: Role,
    /// The end of its WAL. A standby that is still replaying after a restart may have more on disk.
    pub position: Position,
    /// `recovery_min_apply_delay`, unless it is zero.
    pub delay: Option<String>,
    /// How far a standby has replayed.
    pub replayed: Option<Lsn>,
    /// Whether its replay is paused.
    pub is_paused: bool,
    /// Whether it has a WAL receiver that streams.
    pub streams: Option<bool>,
    /// `synchronous_standby_names`.
    pub standby_names: Option<String>,
    /// The `application_name` and `sync_state` of its WAL senders. Only `pg_monitor` sees the latter.
    pub senders: Vec<(String, String)>,
    /// The `application_name`s that several live WAL receivers have. Only `pg_monitor` sees them.
    pub shared_names: Vec<String>,
    /// `listen_addresses`.
    pub listens_on: Option<String>,
    /// The slots whose WAL it has removed.
    pub lost_slots: Vec<String>,
    /// The failover slots that a subscriber could use on it.
    pub failover_slots: Vec<String>,
}

impl Overview {
    /// The answer of that node's server, if it was to be asked.
    pub fn answer(&self, node: &NodeName) -> Option<&Result<Server, Silence>> {
        self.servers.iter().find(|(name, _)| name == node).map(|(_, answer)| answer)
    }

    /// What that node's server has said.
    pub fn server(&self, node: &NodeName) -> Option<&Server> {
        self.answer(node)?.as_ref().ok()
    }

    /// Whether that node's server has not answered.
    pub fn is_silent(&self, node: &NodeName) -> bool {
        matches!(self.answer(node), Some(Err(Silence::NoAnswer(_))))
    }

    /// Whether a primary answers on that node, or something listens there that could be one.
    pub fn may_take_writes(&self, node: &NodeName) -> bool {
        self.answer(node).is_some_and(|answer| match answer {
            Ok(server) => server.role == Role::Primary,
            Err(silence) => silence.kind() == SilenceKind::Unproven,
        })
    }

    /// The role of a node's instance: what its server says, else what Pacemaker believes.
    pub fn role(&self, member: &Member) -> Option<Role> {
        match self.answer(&member.name) {
            Some(Ok(server)) => Some(server.role),
            Some(Err(_)) if self.is_reloaded_primary(member) => Some(Role::Primary),
            Some(Err(_)) | None => member.role,
        }
    }

    /// After a reload, Pacemaker shows the primary as unpromoted until it has promoted it once more. One that a ban
    /// has demoted gets the same score, since the others yield to it.
    fn is_reloaded_primary(&self, member: &Member) -> bool {
        member.role == Some(Role::Standby)
            && member.score >= Some(Score::ELECTED)
            && member.unpromotable_by.is_none()
            && member.instance_state().is_some_and(|state| state.is_primary())
            && self.records.record.as_ref().is_some_and(|record| record.primary == member.name)
    }

    /// The nodes that are, or may still be, primaries.
    pub fn primaries(&self) -> Vec<&Member> {
        self.status.members.iter().filter(|member| self.role(member) == Some(Role::Primary)).collect()
    }

    /// The only primary.
    pub fn primary(&self) -> Option<&Member> {
        if let [one] = self.primaries()[..] { Some(one) } else { None }
    }

    /// The only primary, if Pacemaker has promoted it and has quorum.
    pub fn leader(&self) -> Option<&Member> {
        self.primary().filter(|primary| self.status.has_quorum && self.status.promoted() == Some(primary))
    }

    /// Like `leader`, or the primary that Pacemaker is about to promote once more, as it does for a second after a
    /// reload.
    pub fn serving(&self) -> Option<&Member> {
        let is_recorded = |it: &&Member| self.records.record.as_ref().is_some_and(|record| record.primary == it.name);
        let is_due = |it: &&Member| it.score >= Some(Score::ELECTED) && it.presence == Presence::Online;
        self.leader().or(self.primary().filter(is_recorded).filter(is_due).filter(|_| self.status.has_quorum))
    }

    /// The resources that belong with the primary and do not run.
    pub fn stopped_followers(&self) -> Vec<&String> {
        self.definition.followers.iter().filter(|id| self.dependents().contains(&(id.as_str(), None))).collect()
    }

    /// Whether the primary's commits wait for standbys that it lacks: by its agent's word, or by its WAL senders.
    pub fn commits_wait(&self, primary: &Member) -> bool {
        let lacks_senders = |server: &Server| {
            let may_confirm = |(name, state): &(String, String)| name != "pgbaton" && state != "async";
            // The question itself comes by a WAL sender, so none at all means that they could not be listed.
            let is_known = !server.senders.is_empty();
            is_known
                && server.standby_names.as_ref().is_some_and(|it| !it.is_empty())
                && !server.senders.iter().any(may_confirm)
        };
        primary.shows(&Activity::CommitsWait) || self.server(&primary.name).is_some_and(lacks_senders)
    }

    /// Whether the record of synchronous commits counts on this node.
    pub fn holds_commits(&self, node: &NodeName) -> bool {
        self.records.sync_record.present().is_some_and(|sync_record| sync_record.nodes.contains(node))
    }

    /// Whether the CIB says anything about the present.
    pub fn has_status(&self) -> bool {
        self.status.members.iter().any(|member| member.presence != Presence::Unknown)
    }

    /// Whether this node is meant to have an instance. One that is there only for quorum is not.
    pub fn is_expected(&self, member: &Member) -> bool {
        let running = self.status.members.iter().filter(|other| other.role.is_some()).count();
        let limit = self.definition.meta.get("clone-max").and_then(|number| number.parse::<usize>().ok());
        let is_allowed = member.banned_by.as_ref().is_none_or(|id| id.starts_with("cli-"));
        member.role.is_some() || (is_allowed && limit.is_none_or(|limit| running < limit))
    }

    /// The colocated resources, each with a node that it runs on.
    pub fn dependents(&self) -> Vec<(&str, Option<&NodeName>)> {
        let place = |id| self.status.others.iter().filter(|(other, _)| other == id).find_map(|(_, node)| node.as_ref());
        self.definition.dependents.iter().map(|id| (id.as_str(), place(id))).collect()
    }

    /// The promotion scores.
    pub fn scores(&self) -> Scores {
        self.status.members.iter().filter_map(|member| Some((member.name.clone(), member.score?))).collect()
    }

    /// Whether a standby's replay is paused: by its server's word, else by its agent's.
    pub fn is_paused(&self, member: &Member) -> bool {
        match self.server(&member.name) {
            Some(server) if server.replayed.is_some() || server.role == Role::Primary => server.is_paused,
            _ => member.shows(&Activity::Paused),
        }
    }

    /// Whether an instance runs of which neither its server nor its agent has told what it does.
    pub fn is_obscure(&self, member: &Member) -> bool {
        let has_told =
            self.server(&member.name).is_some_and(|it| self.says_it_streams(it).is_some() || it.role == Role::Primary);
        // Until its second monitor, a demoted instance has the state that it had as the primary.
        let is_outdated =
            member.role == Some(Role::Standby) && member.instance_state().is_some_and(|it| it.is_primary());
        self.role(member).is_some() && (member.state.is_none() || is_outdated) && !has_told
    }

    /// Whether a standby receives WAL from another server, and is not stalled: by its server's word, else by its agent's.
    pub fn streams(&self, member: &Member) -> bool {
        let shown = || member.instance_state().is_some_and(|state| state.is_streaming());
        match self.answer(&member.name) {
            Some(Ok(server)) if server.senders.iter().any(|(name, _)| member.name.is_named(name)) => false,
            Some(Ok(_)) if self.is_stalled(member) => false,
            Some(Ok(server)) => server.role == Role::Standby && self.says_it_streams(server).unwrap_or_else(shown),
            Some(Err(Silence::NotAsked(_))) => member.role == Some(Role::Standby) && shown(),
            Some(Err(Silence::NoAnswer(_))) | None => false,
        }
    }

    /// Whether a standby with a WAL receiver gets no closer to the primary. One look shows no progress, so its monitor's
    /// verdict counts, unless the servers contradict that.
    pub fn is_stalled(&self, member: &Member) -> bool {
        let is_shown = member.shows(&Activity::Stalled) && !self.status.is_unwatched(member.name.as_str());
        let primary = self.primary().and_then(|primary| self.server(&primary.name));
        let (Some(standby), Some(primary)) = (self.server(&member.name), primary) else { return is_shown };
        if standby.role == Role::Primary || standby.streams == Some(false) {
            false
        } else if standby.position.timeline == primary.position.timeline {
            is_shown && standby.replayed < Some(primary.position.end)
        } else {
            is_shown
                || (member.shows(&Activity::Streaming) && self.relation(standby) != Some(TimelineRelation::BeforeFork))
        }
    }

    fn relation(&self, standby: &Server) -> Option<TimelineRelation> {
        let at = Position { end: standby.replayed.unwrap_or(standby.position.end), ..standby.position };
        Some(TimelineRelation::of(at, &self.records.record.as_ref()?.history))
    }

    /// On another timeline than the primary's, a receiver proves nothing: that of a diverged standby stays connected,
    /// and only `pg_monitor` sees that it waits.
    fn says_it_streams(&self, standby: &Server) -> Option<bool> {
        let primary = self.primary().and_then(|primary| self.server(&primary.name));
        let has_its_timeline = primary.is_none_or(|primary| primary.position.timeline == standby.position.timeline);
        standby.streams.filter(|streams| !streams || has_its_timeline)
    }

    /// The bytes of the primary's WAL that a standby has not received.
    pub fn behind(&self, node: &NodeName) -> Option<u64> {
        let (primary, standby) = (self.server(&self.primary()?.name)?, self.server(node)?);
        let follows = standby.streams == Some(true) && self.streams(self.status.member(node.as_str())?);
        let may_have_diverged = standby.position.timeline != primary.position.timeline && !follows;
        let is_comparable = standby.role == Role::Standby && !may_have_diverged && standby.system == primary.system;
        is_comparable.then(|| primary.position.end.bytes_beyond(standby.position.end))
    }

    /// The bytes that a standby has received and not replayed.
    pub fn unreplayed(&self, node: &NodeName) -> Option<u64> {
        let server = self.server(node)?;
        Some(server.position.end.bytes_beyond(server.replayed?))
    }
}

/// What the agents have published beside the status and the record.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// What each node tells about its instance.
    pub about: BTreeMap<NodeName, About>,
    /// The ballots since the last promotion.
    pub ballots: Ballots,
    /// For each node, the newest timeline whose election it took part in.
    pub witnessed: BTreeMap<NodeName, Timeline>,
    /// The standbys' lag, by the node that has published it as the primary.
    pub lags: Vec<(NodeName, Vec<Lag>)>,
    /// Why these four are not known, if that is so.
    pub unread: Option<String>,
    /// The promotion of the primary on record.
    pub promotion: Option<Promotion>,
    /// Remarks on the entries that are malformed.
    pub damaged: Vec<String>,
}

impl Published {
    /// What a node tells about its instance, unless that was stopped since.
    pub fn about(&self, member: &Member) -> Option<&About> {
        self.about.get(&member.name).filter(|_| member.role.is_some())
    }

    /// The settings that wait for a restart there.
    pub fn pending(&self, member: &Member) -> Vec<&str> {
        self.about(member).iter().flat_map(|about| &about.pending).map(|setting| setting.name.as_str()).collect()
    }
}
