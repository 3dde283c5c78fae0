//! One look at the whole cluster: Pacemaker's status, the record, every node's server, and what the agents have
//! published beside the CIB.

use std::time::Duration;

use super::snapshot::{Snapshot, is_root};
use crate::cluster::{Cluster, ClusterError, ballots, pause, promotion_history, reports, reserved, scheduler};
use crate::instance::files::pidfile;
use crate::instance::peer::{Answer, BOTH, PHYSICAL, Route, SQL, addresses_of};
use crate::instance::{Instance, server_status};
use crate::policy::overview::definition::{Definition, RESTORED_ON};
use crate::policy::overview::facts::{Overview, Published, Server, Source};
use crate::policy::overview::pacemaker::Status;
use crate::policy::overview::pacemaker::{Member, Planned, Presence};
use crate::policy::silence::Complaint;
use crate::policy::silence::Silence;
use crate::policy::silence::SilenceKind::{self, Unproven};
use crate::policy::standby::lag::ReplayLags;
use crate::sys::{Background, Deadline, concurrently, now};
use crate::types::{Follow, NodeName, Role};

/// How long to look for a server that runs where Pacemaker knows of none, as after a boot. Its node is usually off.
const STRAY: Duration = Duration::from_millis(500);

/// Gathers the overview. The servers get two thirds of the time, so that the caller can still tell who did not answer.
pub fn gather(snapshot: &Snapshot, definition: &Definition, deadline: Deadline) -> Result<Overview, ClusterError> {
    gather_with_lags(snapshot, definition, deadline).map(|(overview, _)| overview)
}

/// Like `gather`, with what the primary says of its standbys' lag.
pub fn gather_with_lags(
    snapshot: &Snapshot,
    definition: &Definition,
    deadline: Deadline,
) -> Result<(Overview, ReplayLags), ClusterError> {
    let overview = without_servers(snapshot, definition, deadline)?;
    let is_unwatched = |member: &Member| overview.status.is_unwatched(member.name.as_str());
    let may_run = |member: &&Member| match member.presence {
        Presence::Online => member.role.is_some() || is_unwatched(member),
        Presence::Offline => is_unwatched(member),
        Presence::Pending | Presence::Unclean | Presence::Unknown => true,
    };
    let (running, mut others): (Vec<_>, Vec<_>) = overview.status.members.iter().partition(may_run);
    others.retain(|member| overview.is_expected(member));
    let deadline = deadline.at_most(deadline.remaining() * 2 / 3);
    let ((strays, held_back), answers) = concurrently(
        || (strays(&overview, &others, deadline), held_back(snapshot, &overview, deadline)),
        || ask(&overview, &running, &server_status::statements(), deadline),
    );
    let lags = answers.iter().flat_map(|(_, answer)| answer).flat_map(|answer| server_status::replay_lags(answer).0);
    let lags = ReplayLags(lags.collect());
    let servers = read_statuses(answers);
    let system = overview.records.record.as_ref().map(|record| record.system);
    let restoring = overview.definition.meta.get(RESTORED_ON).map(String::as_str);
    let strays = strays.into_iter().filter(|(node, answer)| match answer {
        // The server that shows a restore for inspection has been promoted, but takes no client from the network.
        Ok(server) if restoring == Some(node.as_str()) && server.listens_on.as_deref() == Some("") => false,
        Ok(server) => system.is_none_or(|system| server.system == system),
        Err(silence) => silence.kind() == Unproven,
    });
    Ok((Overview { servers: servers.into_iter().chain(strays).collect(), held_back, ..overview }, lags))
}

/// A node that is online, or whose listener asks for a password, is there: if [`STRAY`] was too short for its server,
/// that gets the whole time.
fn strays(overview: &Overview, members: &[&Member], deadline: Deadline) -> Vec<(NodeName, Result<Server, Silence>)> {
    let brief = deadline.at_most(STRAY);
    let answers = statuses(overview, members, brief);
    if !brief.has_passed() || deadline.has_passed() {
        return answers;
    }
    let member = |node: &NodeName| overview.status.member(node.as_str());
    let is_online = |node: &NodeName| member(node).is_some_and(|it| it.presence == Presence::Online);
    let (late, mut answers): (Vec<_>, Vec<_>) = answers
        .into_iter()
        .partition(|(node, answer)| answer.as_ref().is_err_and(|it| is_online(node) || it.kind() == Unproven));
    let present: Vec<_> = late.iter().filter_map(|(node, _)| member(node)).collect();
    let again = statuses(overview, &present, deadline).into_iter().zip(late);
    answers.extend(again.map(|(second, first)| match &second.1 {
        Err(silence) if silence.kind() != Unproven => first,
        _ => second,
    }));
    answers
}

fn held_back(snapshot: &Snapshot, Overview { status, .. }: &Overview, deadline: Deadline) -> Option<Vec<Planned>> {
    if status.has_unwatched() { scheduler::plan(&pause::all_managed(&snapshot.cib), &[], deadline).ok() } else { None }
}

fn statuses(overview: &Overview, members: &[&Member], limit: Deadline) -> Vec<(NodeName, Result<Server, Silence>)> {
    read_statuses(ask(overview, members, &server_status::statements(), limit))
}

/// A server that refuses this node's login, or whose name this node cannot resolve, may be perfectly well.
fn read_statuses(answers: Vec<(NodeName, Result<Answer, Silence>)>) -> Vec<(NodeName, Result<Server, Silence>)> {
    let read = |answer| match answer {
        Ok(answer) => server_status::read(&answer).ok_or_else(|| Silence::NoAnswer("it names no position".into())),
        Err(it @ Silence::NoAnswer(_)) if it.is_refusal() || it.kind() == SilenceKind::NotResolved => {
            Err(Silence::NotAsked(Complaint::new(it.kind(), format!("{}; see pgbaton doctor", it.why()))))
        }
        Err(silence) => Err(silence),
    };
    answers.into_iter().map(|(node, it)| (node, read(it))).collect()
}

/// Like `gather`, without asking any server.
pub fn without_servers(from: &Snapshot, definition: &Definition, deadline: Deadline) -> Result<Overview, ClusterError> {
    with_status(from, definition, scheduler::status(&from.cib, definition, deadline)?)
}

/// Like `without_servers`, with Pacemaker's present status, for which no copy of the CIB is made.
pub fn from_pacemaker(from: &Snapshot, definition: &Definition, deadline: Deadline) -> Result<Overview, ClusterError> {
    if from.source != Source::Live {
        return without_servers(from, definition, deadline);
    }
    with_status(from, definition, scheduler::live_status(&from.cib, definition, deadline)?)
}

fn with_status(from: &Snapshot, definition: &Definition, status: Status) -> Result<Overview, ClusterError> {
    Ok(Overview {
        at: now().into(),
        source: from.source,
        here: from.here.clone(),
        definition: definition.clone(),
        status,
        records: from.cib.records(&Cluster::new(&definition.resource))?,
        servers: Vec::new(),
        held_back: None,
    })
}

/// Runs statements on the servers of these nodes, all at once. Where only replication is let in, `IDENTIFY_SYSTEM` and
/// `SHOW name` are answered. It returns in time even if this node's disk hangs.
pub fn ask(
    overview: &Overview,
    members: &[&Member],
    statements: &[String],
    deadline: Deadline,
) -> Vec<(NodeName, Result<Answer, Silence>)> {
    ask_by(Way::Any, overview, members, statements, deadline)
}

/// How a server is reached.
#[derive(Clone, Copy, Debug)]
pub enum Way {
    /// However it can be.
    Any,
    /// Only by this kind of connection and with this node's credentials for replication, even if it is the local one.
    AsStandby(&'static str),
}

/// Like [`ask`], in the given way.
pub fn ask_by(
    way: Way,
    overview: &Overview,
    members: &[&Member],
    statements: &[String],
    deadline: Deadline,
) -> Vec<(NodeName, Result<Answer, Silence>)> {
    let is_by_name = overview.definition.parameters().follow() == Ok(Follow::Promoted);
    let begin = |member: &&Member| {
        let (host, kinds) = match way {
            Way::Any if overview.here.as_ref() == Some(&member.name) => (None, vec![BOTH, SQL]),
            Way::Any => (Some(member.address.clone()), vec![BOTH, PHYSICAL, SQL]),
            Way::AsStandby(kind) => (Some(member.address.clone()), vec![kind]),
        };
        let (source, definition, statements) = (overview.source, overview.definition.clone(), statements.to_vec());
        let holds_port = member.holds_its_port() && !awaits_departure(overview, member);
        let how = if host.is_none() || holds_port { Route::ask } else { Route::ask_warily };
        let ask = move |it| {
            let route = route(&it, host.as_deref(), deadline)?;
            let question = || how(&route, &it, &kinds, &statements, deadline);
            match host.filter(|_| is_by_name) {
                Some(host) => allowing_for_lookup(&host, deadline, question),
                None => question(),
            }
            .map_err(Silence::from)
        };
        let work = move || instance(source, &definition).and_then(ask);
        (member.name.clone(), Background::begin(work))
    };
    let begun: Vec<_> = members.iter().map(begin).collect();
    let end = Deadline::after(deadline.remaining() + Duration::from_millis(200));
    let stuck = || Err(Complaint::slow_files().into());
    begun.into_iter().map(|(node, answer)| (node, answer.wait(end).unwrap_or_else(stuck))).collect()
}

/// A demoted server stays down while its node has the primary's address.
fn awaits_departure(overview: &Overview, member: &Member) -> bool {
    let mut here = overview.status.others.iter().filter(|(_, node)| node.as_ref() == Some(&member.name));
    member.role == Some(Role::Standby) && here.any(|(id, _)| overview.definition.followers.contains(id))
}

/// The local instance, if this user can run its programs. Never for a file, whose parameters could name any program.
pub fn instance(source: Source, definition: &Definition) -> Result<Instance, Silence> {
    let instance = Instance::new(&definition.parameters(), &definition.resource);
    let is_owner = || instance.owner().is_ok_and(|owner| owner.uid() == nix::unistd::geteuid().as_raw());
    let why = match source {
        Source::File => "the CIB is from a file",
        _ if !instance.program("psql").exists() => "no psql here",
        _ if !is_root() && !is_owner() => "that needs root",
        _ => return Ok(instance),
    };
    Err(Silence::NotAsked(why.into()))
}

pub(super) fn route(instance: &Instance, host: Option<&str>, limit: Deadline) -> Result<Route, Silence> {
    if let Some(host) = host {
        let unread =
            |why: String| Silence::NotAsked(if limit.has_passed() { Complaint::slow_files() } else { why.into() });
        return Ok(Route::upstream(instance, limit).map_err(unread)?.to(instance, host, limit));
    }
    Route::local(instance).ok_or_else(|| match pidfile::unreadable(instance) {
        Some(why) => Silence::NotAsked(why.into()),
        None => Silence::NoAnswer("the server does not run".into()),
    })
}

/// For a question whose `psql` resolves the name itself. The server has not had the time that this takes.
fn allowing_for_lookup(
    host: &str,
    deadline: Deadline,
    question: impl FnOnce() -> Result<Answer, Complaint>,
) -> Result<Answer, Complaint> {
    let host = host.to_owned();
    let lookup = Background::begin(move || {
        addresses_of(&host, deadline);
        deadline.remaining()
    });
    match question() {
        Err(why) if why.kind == SilenceKind::Timeout => {
            Err(Complaint::unanswered(lookup.wait(deadline).unwrap_or_default()))
        }
        answer => answer,
    }
}

/// Reads it. Private attributes exist only in a running cluster.
pub fn gather_published(snapshot: &Snapshot, resource: &str, deadline: Deadline) -> Published {
    let (cluster, cib) = (&Cluster::new(resource), &snapshot.cib);
    let record = cib.records(cluster).ok().and_then(|records| records.record);
    let history = cib.property(&promotion_history::name(cluster)).and_then(|text| promotion_history::parse(&text).ok());
    let private = match snapshot.source {
        Source::Live => private_attributes(cluster, deadline).map_err(|error| error.to_string()),
        Source::Disk | Source::File => Err("private attributes are not in a CIB".to_owned()),
    };
    Published {
        promotion: history.zip(record).and_then(|(history, record)| history.of(&record).cloned()),
        damaged: cluster.remarks().all(),
        ..private.unwrap_or_else(|why| Published { unread: Some(why), ..Published::default() })
    }
}

fn private_attributes(cluster: &Cluster, deadline: Deadline) -> Result<Published, ClusterError> {
    let of_election = || (ballots::read_all(cluster, deadline), reserved::by_node(cluster, deadline));
    let of_instances = || (reports::read_about(cluster, deadline), reports::read_lag(cluster, deadline));
    let ((ballots, witnessed), (about, lags)) = concurrently(of_election, of_instances);
    Ok(Published { ballots: ballots?, witnessed: witnessed?, about: about?, lags: lags?, ..Published::default() })
}
