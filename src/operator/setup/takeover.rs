//! Pacemaker takes over servers that run. The resource is created in a pause, which ends only when the probes have found
//! them, and a simulation shows that none would be stopped or moved. `convert` does the same.

use std::time::Duration;

use super::runner::{Call, Runner, soon};
use super::server::Server;
use super::standbys::look;
use crate::cluster::cib::Cib;
use crate::cluster::table::Place;
use crate::cluster::{Cluster, pause, scores};
use crate::instance::server::sync;
use crate::operator::error::Error;
use crate::operator::invocation::Invocation;
use crate::policy::failover::outlook::interruption;
use crate::policy::overview::commits::OwnSetting;
use crate::policy::overview::definition::{Definition, Pause};
use crate::policy::overview::facts::Overview;
use crate::policy::setup::commits::Commits;
use crate::types::Element;
use crate::types::{NodeName, Score, StandbyNames, SyncMethod, SyncMode, quoted};

/// By this a second run knows its pause.
const BY: &str = "pgbaton create, which adopts the servers; repeat it";

/// For the probes, and for the fence devices that start before them.
const LIMIT: Duration = Duration::from_secs(120);

/// The nodes whose standbys stream as the replication role.
pub(super) fn streaming(server: &Server, role: &str, nodes: &[NodeName]) -> Result<Vec<NodeName>, Error> {
    let sql = format!(
        "SELECT application_name FROM pg_stat_replication WHERE usename = {} AND replay_lsn IS NOT NULL",
        quoted(role)
    );
    let names = server.query(&sql)?;
    Ok(nodes.iter().filter(|node| names.lines().any(|name| node.is_named(name))).cloned().collect())
}

/// How many standbys commits wait for.
fn synchronous_standbys(server: &Server) -> Result<usize, Error> {
    Ok(OwnSetting::parse(&server.query("SHOW synchronous_standby_names")?).map_or(0, |setting| setting.count))
}

/// The agent keeps only synchronous standbys that are nodes.
pub(super) fn confirm_copies(
    runner: &Runner,
    server: &Server,
    commits: Commits,
    streaming: usize,
) -> Result<(), Error> {
    let count = synchronous_standbys(server)?;
    if count <= streaming {
        return Ok(());
    }
    let question = match commits.mode {
        SyncMode::Off => return Ok(()),
        SyncMode::On => "Let them go on with fewer copies?".to_owned(),
        SyncMode::Strict => format!("Have them wait until {} nodes do?", commits.standbys),
    };
    runner.confirm(&format!("Commits wait for more standbys ({count}) than nodes stream ({streaming}). {question}"))
}

pub(super) fn paused(clone: &Element, resource: &str) -> Element {
    let definition =
        Definition { resource: resource.to_owned(), clone: clone.get("id").to_owned(), ..Definition::default() };
    pause::in_copy(&Cib { root: clone.clone() }, &definition, Some(&Pause { until: None, by: BY.to_owned() })).root
}

pub(super) fn is_unfinished(definition: &Definition) -> bool {
    definition.pause.as_ref().is_some_and(|pause| pause.by == BY)
}

pub(super) fn finish(
    runner: &Runner,
    invocation: &Invocation,
    server: &Server,
    mode: SyncMode,
    primary: &NodeName,
    standbys: &[NodeName],
) -> Result<(), Error> {
    let resource = invocation.options.resource.as_deref().unwrap_or_default();
    runner.wait("Pacemaker has found the servers", LIMIT, || Ok(unfound(&look(invocation)?, primary, standbys)))?;
    // Only a monitor would set it, and Pacemaker demotes a primary without one.
    runner.apply(&format!("give {primary} the score of a primary"), "", || {
        scores::write(&Cluster::new(resource), &[(primary.clone(), Some(Score::PRIMARY))], soon())
            .map_err(|error| error.to_string())
    })?;
    runner.wait("Pacemaker would leave them as they are", LIMIT / 4, || Ok(disturbance(&look(invocation)?)))?;
    let before = synchronous_standbys(server)?;
    let count = match mode {
        SyncMode::Off => 0,
        // The setting stays until the agent replaces it by one that waits as well.
        SyncMode::Strict if before > standbys.len() => 0,
        SyncMode::On | SyncMode::Strict => before.min(standbys.len()),
    };
    runner.in_one_piece(|| {
        // The agent keeps the standbys of a setting that is its own. Otherwise it begins with none.
        if count > 0 {
            let names = StandbyNames::new(SyncMethod::Any, count, standbys.to_vec());
            runner.apply("hand synchronous_standby_names over", &names.to_string(), || {
                sync::set(&server.instance, &names, soon()).map_err(|error| error.to_string())
            })?;
        } else if before > 0 && mode == SyncMode::On {
            runner.warn("commits wait for standbys that are no nodes; they go on without them, until the nodes stream");
        }
        end_pause(runner, resource)
    })
}

pub(super) fn end_pause(runner: &Runner, resource: &str) -> Result<(), Error> {
    let path = format!("//meta_attributes[@id=\"{}\"]", Place::pause_set(resource));
    runner.run("let Pacemaker manage the servers", Call::of("cibadmin --delete --xpath").arg(path))
}

fn unfound(overview: &Overview, primary: &NodeName, standbys: &[NodeName]) -> Option<String> {
    if let Some(failure) = overview.status.failures.iter().find(|it| it.resource == overview.definition.resource) {
        return Some(format!("the probe has failed on {}: {}", failure.node, failure.reason));
    }
    let is_found = |node: &&NodeName| {
        overview.status.member(node.as_str()).is_some_and(|it| it.role.is_some() && it.doing.is_none())
    };
    if let Some(node) = standbys.iter().chain([primary]).find(|node| !is_found(node)) {
        return Some(format!("Pacemaker has found no server on {node}"));
    }
    overview.leader().is_none_or(|it| it.name != *primary).then(|| format!("{primary} is not the only primary"))
}

fn disturbance(overview: &Overview) -> Option<String> {
    let steps = overview.held_back.iter().flatten();
    let of_standby =
        steps.filter(|step| step.resource == overview.definition.resource).find(|step| step.verb != "start");
    interruption(overview).or(of_standby.map(|step| format!("Pacemaker would {step}")))
}
