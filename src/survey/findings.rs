//! The facts for the table of findings, in the stages that commands can afford.
//!
//! | function | adds | costs |
//! |---|---|---|
//! | [`from_cib`] | all that the CIB has | nothing |
//! | [`for_status`] | the servers' answers, the agents' reports, the other site | a connection to each server, a second to the primary, and simulations if other resources are tied to it |
//! | [`for_move`] | the servers' settings, whether this node may stream from each, and its own files | two more |
//! | [`for_doctor`] | this node's instance, Corosync, systemd, the databases, PgBouncer | seconds |

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use super::node::{Node, ONE_LOOK};
use super::snapshot::Snapshot;
use super::{
    access, configuration, doctor, next_start, overview, pgbouncer, placement, planned_move, replay_time, site,
    warnings,
};
use crate::cluster::cib::Cib;
use crate::cluster::parameter::probes::{self, Marks};
use crate::cluster::{self, Cluster, ClusterError, parameter, reports, schedule, zones};
use crate::cluster::{corosync, fencer};
use crate::instance::files::entry;
use crate::instance::server::connect;
use crate::policy::clients::address;
use crate::policy::condition::Reasons;
use crate::policy::findings::facts::{ClusterFacts, HeldClients, UnfinishedChange};
use crate::policy::next_start::NextStart;
use crate::policy::overview::definition::Definition;
use crate::policy::overview::facts::{Overview, Source};
use crate::policy::overview::pacemaker::Presence;
use crate::policy::overview::unreachable;
use crate::policy::reachability::Reachability;
use crate::sys::{Background, Deadline, concurrently};
use crate::types::{HbaReport, NodeName};

/// Completes an overview by the rest of the CIB. `program` is how pgbaton is called for this resource.
pub fn from_cib(cib: &Cib, overview: Overview, program: String) -> ClusterFacts {
    let (definition, cluster) = (&overview.definition, &Cluster::new(&overview.definition.resource));
    let pending = cluster::pgbouncer::read(cluster, &cib.root);
    let held_clients = HeldClients {
        pause: pending.pause.map(|pause| (pause, cluster::pgbouncer::remove_command(cluster))),
        checkpoint: pending.checkpoint.map(|_| cluster::pgbouncer::remove_checkpoint_command(cluster)),
    };
    let unfinished_change = UnfinishedChange {
        order: parameter::standing_order(cib, &definition.resource),
        has_marks: Marks::are_left(definition) || !probes::with_added_count(cib, &definition.resource).is_empty(),
    };
    let address_parts = cluster::address::of_primary(cib, definition);
    ClusterFacts {
        unfinished_change,
        configuration: configuration::read(cib, definition),
        addresses: address::ips(&address_parts),
        address_parts,
        all_address_parts: cluster::address::all(cib),
        feature_sets: cib.feature_sets(),
        zones: zones::in_use(cib, &definition.parameters()),
        scheduled: schedule::read(cib, cluster),
        drain: cluster::drain::read(cib),
        held_clients,
        way_back: cluster::upgrade::way_back(cluster, cib),
        is_held_for_upgrade: cluster::upgrade::is_held(cluster, cib),
        reason_kinds: cluster::reason_kinds::of_failures(cluster, Some(cib), &overview.status.failures),
        ..ClusterFacts::of(overview, program)
    }
}

/// What `status` knows.
pub fn for_status(
    snapshot: &Snapshot,
    definition: &Definition,
    program: String,
    deadline: Deadline,
) -> Result<ClusterFacts, ClusterError> {
    for_status_and(snapshot, definition, program, deadline, |_| ())
}

/// Gathers `more` while the scheduler is asked, which may take all the time there is.
fn for_status_and(
    snapshot: &Snapshot,
    definition: &Definition,
    program: String,
    deadline: Deadline,
    more: impl FnOnce(&mut ClusterFacts),
) -> Result<ClusterFacts, ClusterError> {
    let share = |sixths: u32| deadline.at_most(deadline.remaining() * sixths / 6);
    let (of_agents, of_other_site) = (share(4), share(5));
    let of_attributes = || {
        let published = || overview::gather_published(snapshot, &definition.resource, of_agents);
        concurrently(published, || read_reports(snapshot.source, &definition.resource, of_agents))
    };
    let (((published, reports), view), overview) = concurrently(
        || concurrently(of_attributes, || site::view(snapshot, definition, of_other_site)),
        || overview::gather_with_lags(snapshot, definition, deadline),
    );
    let Reports { reasons, hba, next_starts, reachability } = reports;
    let (overview, replay_lags) = overview?;
    let mut facts = ClusterFacts {
        published,
        reasons,
        hba,
        next_starts,
        replay_lags,
        ..from_cib(&snapshot.cib, overview, program)
    };
    if let Some(view) = view {
        // The site's address has rules of its own.
        facts.configuration.addresses.retain(|address| Some(&address.id) != view.site.address.as_ref());
        facts.sites = Some(site::with_placement(&snapshot.cib, definition, view));
    }
    facts.binds_nonlocal = facts.overview.source != Source::File && next_start::binds_nonlocal(&facts.addresses);
    facts.reachability = unreachable::current(&facts.overview, reachability);
    facts.closed = access::closed_addresses(&facts);
    add_this_machine(&mut facts, share(5));
    facts.paused_by_hand = super::pause::paused_by_hand(&facts.overview, share(3));
    let status = facts.overview.status.clone();
    let of_scheduler = || placement::obstacles(&snapshot.cib, definition, &status, deadline);
    (facts.obstacles, ()) = concurrently(of_scheduler, || {
        let of_servers =
            || concurrently(|| access::silent_ports(&facts, deadline), || access::admission(&facts.overview, share(5)));
        ((facts.silent_ports, facts.admission), facts.node_warnings) =
            concurrently(of_servers, || warnings::gather(&snapshot.cib, &facts.overview, deadline));
        more(&mut facts);
    });
    Ok(facts)
}

/// A healthy cluster without a quorum device runs no program for this.
fn add_this_machine(facts: &mut ClusterFacts, deadline: Deadline) {
    let (overview, status) = (&facts.overview, &facts.overview.status);
    if overview.source == Source::File {
        return;
    }
    facts.quorum_device = corosync::quorum_device();
    let Some(here) = overview.here.as_ref().filter(|_| overview.source == Source::Live) else { return };
    if facts.quorum_device.is_some() || !status.has_quorum {
        facts.votes = corosync::votes(here, deadline);
    }
    for member in status.members.iter().filter(|it| it.presence == Presence::Unclean && status.has_quorum) {
        facts.failed_fencings.extend(fencer::failures(&member.name, deadline).map(|it| (member.name.clone(), it)));
    }
    let is_down = status.member(here.as_str()).is_some_and(|it| it.role.is_none() || it.has_failed);
    if is_down && Path::new(entry::ENTRY).ancestors().nth(2).is_some_and(Path::is_dir) && !entry::is_usable() {
        facts.cure_for_entry = std::env::current_exe().ok().map(|path| entry::command_for(&path.to_string_lossy()));
    }
}

/// What a command knows that makes another node the primary.
pub fn for_move(
    snapshot: &Snapshot,
    definition: &Definition,
    program: String,
    deadline: Deadline,
) -> Result<ClusterFacts, ClusterError> {
    for_status_and(snapshot, definition, program, deadline, |facts| add_for_move(facts, deadline))
}

fn add_for_move(facts: &mut ClusterFacts, deadline: Deadline) {
    let seen = Instant::now();
    let own_files = begin_examining_files(&facts.overview, deadline);
    // One after the other, to take no more than one of a server's WAL senders.
    facts.servers = doctor::server_settings(&facts.overview, deadline);
    facts.streaming = doctor::streaming_from_others(&facts.overview, deadline);
    // A server that had no time left to answer has not refused.
    if deadline.has_passed() {
        facts.streaming.clear();
    }
    facts.replay_times = replay_time::estimate(&facts.overview, seen, deadline);
    facts.next_starts.extend(own_files.wait(deadline).flatten());
}

/// The agent's report may be a monitor old, and the administrator may just have edited these files. The thread is left
/// behind if the instance's disk hangs.
fn begin_examining_files(overview: &Overview, deadline: Deadline) -> Background<Option<(NodeName, NextStart)>> {
    let (definition, here) = (overview.definition.clone(), overview.here.clone());
    let has_server = here.as_ref().is_some_and(|here| overview.server(here).is_some());
    Background::begin(move || {
        if !has_server {
            return None;
        }
        let node = Node::new(&definition.resource, &definition.parameters(), here.clone(), deadline);
        let session = connect::connect(&node.instance, deadline.at_most(ONE_LOOK)).ok();
        here.zip(next_start::examine_all(&node, session.as_ref(), deadline))
    })
}

/// Everything.
pub fn for_doctor(
    snapshot: &Snapshot,
    definition: &Definition,
    program: String,
    deadline: Deadline,
) -> Result<ClusterFacts, ClusterError> {
    let sooner = deadline.at_most(deadline.remaining() / 2);
    let mut facts = for_status(snapshot, definition, program, sooner)?;
    if let Some(sites) = &mut facts.sites {
        sites.denied = site::denied(snapshot, definition, &sites.view, sooner);
        sites.missing_rules = sites.view.other.is_ok().then(|| site::missing_hba_rules(snapshot, definition, deadline));
    }
    let planned_move = planned_move::gather(&facts, None, deadline.at_most(deadline.remaining() / 3));
    let poolers = || pgbouncer::gather(snapshot, definition, deadline);
    let (poolers, ()) = concurrently(poolers, || doctor::add_setup(&mut facts, deadline));
    Ok(ClusterFacts { poolers, planned_move, ..facts })
}

/// What the agents have published beside [`ClusterFacts::published`].
#[derive(Default)]
pub struct Reports {
    reasons: Reasons,
    pub hba: BTreeMap<NodeName, HbaReport>,
    next_starts: BTreeMap<NodeName, NextStart>,
    reachability: Reachability,
}

/// What cannot be read counts as not published.
pub fn read_reports(source: Source, resource: &str, deadline: Deadline) -> Reports {
    if source != Source::Live {
        return Reports::default();
    }
    let cluster = &Cluster::new(resource);
    let (reachability, (reasons, of_files)) = concurrently(
        || reports::read_reachability(cluster, deadline).unwrap_or_default(),
        || concurrently(|| reports::read_reasons(cluster, deadline), || reports::read_about_files(cluster, deadline)),
    );
    let mut all = Reports { reasons: reasons.unwrap_or_default(), reachability, ..Reports::default() };
    for (node, (hba, next_start)) in of_files.unwrap_or_default() {
        all.hba.extend(hba.map(|hba| (node.clone(), hba)));
        all.next_starts.insert(node, next_start);
    }
    all
}

/// [`ClusterFacts::reachability`], for a command that has only an overview.
pub fn reachability(overview: &Overview, deadline: Deadline) -> Reachability {
    if overview.source != Source::Live {
        return Reachability::default();
    }
    let published = reports::read_reachability(&Cluster::new(&overview.definition.resource), deadline);
    unreachable::current(overview, published.unwrap_or_default())
}
