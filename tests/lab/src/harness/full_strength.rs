//! Before each scenario the cluster is brought to full strength: all nodes online, one primary with the virtual address, if
//! there is one, all others streaming standbys that could be promoted, no failure and no constraint left from before.

use std::fs;
use std::time::{Duration, Instant};

use super::lab::{Lab, SCENARIOS_FILES, brief, is_reachable};
use crate::cluster::build::{self, Wish};
use crate::cluster::database::Database;
use crate::cluster::node_shell::{COMMAND_LIMIT, check_on, run_on, sql_of};
use crate::cluster::state::State;
use crate::cluster::{claim, instances};
use crate::error::{Error, Result};
use crate::profile::Cascade;
use crate::wait::{self, Seen};
use crate::{package, paths, plan, switch};

const FIRST_LIMIT: Duration = Duration::from_secs(90);
const MEND_LIMIT: Duration = Duration::from_secs(90);
/// How long a standby may take to follow by itself before it is rebuilt.
const PATIENCE: Duration = Duration::from_secs(20);
const STOP_LIMIT: Duration = Duration::from_secs(60);
/// What the agent says of an instance that has diverged, and lacks what a rewind begins with.
const NOT_REWOUND: &str = "cannot be rewound";

/// Mends the lab that is up, or builds a new one when there is none or it cannot be mended. That hides whatever was
/// wrong, so it is only for a lab that has been judged already, or that somebody else has left.
pub(crate) fn reach(wish: &Wish) -> Result<Lab> {
    match Lab::attach() {
        Ok(lab) if is_as_wished(&lab, wish) => mend(&lab).map(|()| lab).or_else(|reason| {
            println!("    the lab is built anew: {reason}");
            build_anew(wish)
        }),
        _ => build_anew(wish),
    }
}

/// Whether this lab is the wanted one, with the agent as it was built last.
pub(super) fn is_as_wished(lab: &Lab, wish: &Wish) -> bool {
    let wanted = wish.install.as_deref().map(|deb| fs::read(package::binary(deb).ok()?).ok());
    let installed = |node: &str| fs::read(paths::upper(node).join(package::BINARY)).ok();
    let is_installed = |node: &String| wanted.as_ref().is_none_or(|wanted| *wanted == installed(node));
    is_of_that_kind(lab, wish) && lab.nodes().iter().all(is_installed)
}

/// The same without unpacking the package, for a lab that is known to have it.
pub(crate) fn is_of_that_kind(lab: &Lab, wish: &Wish) -> bool {
    lab.plan.example == wish.example
        && lab.plan.agent == wish.agent
        && wish.postgresql().is_ok_and(|wanted| lab.plan.postgresql == wanted)
        && plan::token().is_ok_and(|wanted| lab.plan.token == wanted)
        && lab.plan.checksums == wish.checksums
        && lab.plan.clocks == wish.clocks
        && lab.plan.systemd == wish.needs_systemd()
        && lab.plan.sbd == wish.sbd
        && lab.plan.disks == wish.disks.or_directories()
        && lab.plan.profile == wish.profile
        && lab.nodes() == wish.nodes
}

pub(crate) fn build_anew(wish: &Wish) -> Result<Lab> {
    build::up(wish)?;
    let lab = Lab::attach()?;
    wait_for(&lab, FIRST_LIMIT)?;
    if lab.plan.has_slots() {
        lab.wait_for_slots()?;
    }
    Ok(lab)
}

/// Waits until all nodes and instances are well, whatever failures are listed.
pub(crate) fn wait_for(lab: &Lab, limit: Duration) -> Result<()> {
    wait::until_settled("full strength", limit, || {
        Ok(match shortfall_of_today(lab, &lab.state()?)? {
            None => Seen::Yes(()),
            Some(missing) => Seen::NotYet(missing),
        })
    })
}

/// What is missing of nodes and instances at this moment, whatever failures are listed.
pub(crate) fn missing(lab: &Lab) -> Result<Option<String>> {
    shortfall_of_today(lab, &lab.state()?)
}

/// What is missing to full strength, traces of the past (failed actions, left constraints) included.
fn shortfall(lab: &Lab) -> Result<Option<String>> {
    let state = lab.state()?;
    match state.failures.is_empty() && state.bans.is_empty() {
        true => shortfall_of_today(lab, &state),
        false => Ok(Some(brief(&state))),
    }
}

/// What is missing of nodes and instances, whatever happened before.
fn shortfall_of_today(lab: &Lab, state: &State) -> Result<Option<String>> {
    if !is_whole(lab, state) {
        return Ok(Some(brief(state)));
    }
    for database in lab.plan.databases() {
        if let Some(missing) = missing_in(lab, *database, state)? {
            return Ok(Some(missing));
        }
    }
    // A scenario that configures it otherwise says itself what it waits for.
    if lab.plan.profile.has_sync()
        && lab.cib()?.has_sync_of(&lab.plan.profile, &lab.nodes())
        && let Some(missing) = claim::shortfall(&lab.plan.profile, &lab.nodes(), state)?
    {
        return Ok(Some(missing));
    }
    work_in_hand(state)
}

/// What Pacemaker does not see of instances that all run.
fn missing_in(lab: &Lab, database: Database, state: &State) -> Result<Option<String>> {
    let ([primary], standbys) = state.places(database) else {
        return Ok(Some(brief(state)));
    };
    let told = |text: String| Ok(Some(format!("{}: {text}", database.resource())));
    // A clone receives WAL under its node's name, too.
    if let Some(node) = lab.nodes().into_iter().find(|node| lab.is_rejoining_in(database, node)) {
        return told(format!("{node} is being rewound or cloned"));
    }
    let streaming = streaming_from(lab, database, primary)?;
    if let Some(standby) = standbys.iter().find(|standby| !streaming.contains(standby)) {
        return told(format!("{standby} does not stream from {primary}"));
    }
    // The primary may not have noticed yet that one has gone, and Pacemaker not that a person has promoted it.
    for standby in standbys {
        if sql_of(database, standby, "select pg_is_in_recovery()")? != "t" {
            return told(format!("{standby} takes writes and is not promoted"));
        }
        if sql_of(database, standby, "select status from pg_stat_wal_receiver")? != "streaming" {
            return told(format!("{standby} has no stream, although {primary} has a WAL sender for it"));
        }
    }
    Ok(None)
}

/// The standbys that stream from the primary; of a cascade those, too, that stream from a standby.
fn streaming_from(lab: &Lab, database: Database, primary: &str) -> Result<Vec<String>> {
    let ask = "select application_name from pg_stat_replication where state = 'streaming'";
    let of = |node: &str| Ok(sql_of(database, node, ask)?.lines().map(str::to_owned).collect::<Vec<_>>());
    let mut streaming = of(primary)?;
    if database == Database::First && lab.plan.profile.cascade == Cascade::Last {
        for standby in lab.nodes().iter().filter(|node| *node != primary && is_reachable(node)) {
            streaming.extend(of(standby)?);
        }
    }
    Ok(streaming)
}

/// What Pacemaker is doing, unless it has nothing to do.
pub(super) fn work_in_hand(state: &State) -> Result<Option<String>> {
    let Some(named) = &state.dc else {
        return Ok(Some("no controller is elected".to_owned()));
    };
    let work = |controller: &str| -> Result<Option<String>> {
        let status = check_on(named, &["crmadmin", "--quiet", "--status", controller])?;
        Ok((!status.contains("S_IDLE")).then(|| format!("controller {controller}: {}", status.trim())))
    };
    match work(named)? {
        // After two partitions have merged, `dc-uuid` in the configuration may go on naming the loser of the election (seen, 2.1.5).
        Some(status) if status.contains("S_NOT_DC") => work(&elected_controller(named)?),
        found => Ok(found),
    }
}

/// The DC as the controllers know it.
pub(crate) fn elected_controller(asked: &str) -> Result<String> {
    let answer = check_on(asked, &["crmadmin", "--quiet", "--dc_lookup"])?;
    Ok(answer.split_whitespace().last().unwrap_or_default().to_owned())
}

/// Waits until Pacemaker has done all that it can do.
pub(crate) fn wait_until_idle(lab: &Lab, limit: Duration) -> Result<()> {
    wait::until("idle Pacemaker", limit, || Ok(work_in_hand(&lab.state()?)?.map_or(Seen::Yes(()), Seen::NotYet)))
}

fn is_whole(lab: &Lab, state: &State) -> bool {
    let count = lab.nodes().len();
    let all_run = |database: &Database| {
        let (promoted, unpromoted) = state.places(*database);
        promoted.len() == 1 && unpromoted.len() == count - 1
    };
    state.quorum
        && state.online.len() == count
        && state.standby_mode.is_empty()
        && lab.plan.databases().iter().all(all_run)
        && (!lab.plan.has_address() || state.address.as_ref() == state.promoted.first())
        && state.troubled.is_empty()
        && !is_promotion_forbidden(lab, state)
}

/// Whether fewer standbys may be promoted than the agent allows when all is well.
pub(crate) fn is_promotion_forbidden(lab: &Lab, state: &State) -> bool {
    let is_forbidden = |database: &Database| promotable(*database, state) < lab.plan.promotable_standbys(*database);
    lab.plan.databases().iter().any(is_forbidden)
}

fn promotable(database: Database, state: &State) -> usize {
    let ((_, standbys), scores) = (state.places(database), state.scores_of(database));
    standbys.iter().filter(|standby| scores.get(*standby).is_some_and(|score| *score > 0)).count()
}

fn mend(lab: &Lab) -> Result<()> {
    undo_what_scenarios_do(lab)?;
    lab.flush_disks();
    bring_nodes_back(lab)?;
    let had_sync = lab.has_switched_sync()?;
    undo_in_the_cluster(lab)?;
    if had_sync || lab.plan.profile.has_sync() {
        lab.remove_damaged_record()?;
    }
    lab.nodes().iter().try_for_each(|node| lab.take_wal_volume_back(node))?;
    wait_or_rebuild(lab)?;
    tidy(lab, had_sync)
}

/// Waits until the agent has acted on the parameters that were taken back, and removes what the nodes have kept aside.
pub(super) fn tidy(lab: &Lab, had_sync: bool) -> Result<()> {
    if had_sync {
        if !lab.plan.profile.has_sync() {
            lab.wait_until_sync_is_taken_back()?;
        }
        wait_for(lab, MEND_LIMIT)?;
    }
    if lab.plan.has_slots() {
        lab.wait_for_slots()?;
    } else {
        lab.wait_until_slots_are_taken_back()?;
    }
    lab.nodes().iter().try_for_each(|node| lab.forget_what_was_kept(node))?;
    // A monitor would do it within the next scenario, which may count the changes of the CIB.
    let lists = "//nvpair[@name='pgbaton-pgsql-kept']";
    lab.run_somewhere(&["cibadmin", "--delete-all", "--force", "--xpath", lists]).map(drop)
}

/// A standby that does not follow by itself is rebuilt for an agent that leaves this to a person. For one that does it, a
/// standby that does not follow is a fault, and the lab is built anew, unless it says that the WAL it needs is gone.
fn wait_or_rebuild(lab: &Lab) -> Result<()> {
    let start = Instant::now();
    let mut rebuilt = Vec::new();
    wait::until("full strength", MEND_LIMIT, || {
        let Some(missing) = shortfall(lab)? else {
            return Ok(Seen::Yes(()));
        };
        let stray = match lab.plan.agent_makes_standbys_anew() {
            true => too_far_behind(&lab.state()?),
            false if start.elapsed() > PATIENCE => stray_standby(lab)?,
            false => None,
        };
        if let Some(node) = stray.filter(|node| !rebuilt.contains(node)) {
            println!("    {node} is rebuilt: it does not follow by itself ({missing})");
            rebuilt.push(node.clone());
            rebuild(lab, &node)?;
        }
        Ok(Seen::NotYet(missing))
    })
}

/// A standby whose agent says that WAL which it needs is gone, from the primary or, for a rewind, from the node itself, or that `pg_rewind`
/// cannot tell its timeline from the primary's: `rejoin=rewind` leaves that to a person.
pub(crate) fn too_far_behind(state: &State) -> Option<String> {
    let is_told = |words: &str| {
        ["too far behind", "diverged at"].iter().any(|told| words.starts_with(told)) || words == NOT_REWOUND
    };
    let mut behind = state.words.iter().filter(|(_, words)| is_told(words));
    behind.next().map(|(node, _)| node.clone()).or_else(|| refused_as_diverged(state).next())
}

/// The nodes whose start was refused: what can be rewound is, so these cannot.
fn refused_as_diverged(state: &State) -> impl Iterator<Item = String> {
    let refused = state.failures.iter().filter(|failure| failure.contains("it has diverged"));
    refused.filter_map(|failure| {
        let (node, _) = failure.strip_prefix("pgsql_start_0 on ")?.split_once(':')?;
        Some(node.to_owned())
    })
}

pub(super) fn undo_what_scenarios_do(lab: &Lab) -> Result<()> {
    let after_fencing = match lab.plan.agent_takes_crashed_primary_back() {
        true => "boots",
        false => "boots-without-services",
    };
    for node in lab.nodes() {
        if lab.plan.clocks {
            lab.set_clock(&node, 0)?;
        }
        if switch::group(&node)?.is_frozen() {
            lab.thaw(&node)?;
        }
        if lab.has_power(&node)? {
            lab.heal(&node)?;
            lab.stop_leaks(&node)?;
            // A server without processes, or none stopped: both are well.
            let _ = run_on(&node, &["pkill", "-CONT", "-u", "postgres"], COMMAND_LIMIT);
            // Only a standby that runs can have paused.
            let _ = lab.sql(&node, "select pg_wal_replay_resume() where pg_is_in_recovery()");
            drop_scenario_settings(lab, &node)?;
        } else {
            // Its layer can be written to; most often there is no such file.
            for file in SCENARIOS_FILES {
                let _ = fs::remove_file(paths::upper(&node).join(file.trim_start_matches('/')));
            }
        }
        switch::order(&format!("after-fencing {node} {after_fencing}"))?;
    }
    Ok(())
}

fn drop_scenario_settings(lab: &Lab, node: &str) -> Result<()> {
    let mut is_dropped = false;
    for file in SCENARIOS_FILES {
        is_dropped |= run_on(node, &["rm", file], COMMAND_LIMIT)?.code == 0;
    }
    if is_dropped {
        // A server that is down reads its settings when it starts.
        let _ = lab.reload(node);
    }
    Ok(())
}

/// Nodes without power or services come back; an agent that cannot take a crashed primary back gets a fresh standby.
fn bring_nodes_back(lab: &Lab) -> Result<()> {
    let mut idle = Vec::new();
    for node in lab.nodes() {
        if !lab.has_power(&node)? {
            lab.power_on_without_services(&node)?;
        }
        if !lab.runs_services(&node)? {
            idle.push(node);
        }
    }
    if idle.is_empty() {
        return Ok(());
    }
    let some_are_up = idle.len() < lab.nodes().len();
    if some_are_up && !lab.plan.agent_takes_crashed_primary_back() {
        lab.wait_for_primary()?;
        idle.iter().try_for_each(|node| instances::rebuild(&lab.plan, node, false))?;
    }
    for node in &idle {
        lab.power_off(node)?;
        lab.power_on(node)?;
    }
    Ok(())
}

fn undo_in_the_cluster(lab: &Lab) -> Result<()> {
    build::wait_until_all_online(&lab.plan)?;
    lab.take_changes_back()?;
    let state = lab.state()?;
    for node in &state.standby_mode {
        lab.standby_mode(node, false)?;
    }
    lab.run_somewhere(&["cibadmin", "--delete-all", "--force", "--xpath", "//*[@id='pgbaton_drained']"])?;
    // `crm_mon` shows no preference, and `crm_resource --clear` misses one that has a lifetime.
    let preferences = "//rsc_location[starts-with(@id, 'cli-prefer-')]";
    lab.run_somewhere(&["cibadmin", "--delete-all", "--force", "--xpath", preferences])?;
    if !state.bans.is_empty() {
        lab.clear_moves()?;
        lab.lift_agents_bans()?;
    }
    if !state.failures.is_empty() || !state.troubled.is_empty() {
        lab.clean_up_failures()?;
    }
    Ok(())
}

/// A node whose instance is down, or up without streaming from the primary.
pub(crate) fn stray_standby(lab: &Lab) -> Result<Option<String>> {
    let primary = lab.primary()?;
    let streaming = streaming_from(lab, Database::First, &primary)?;
    let mut strays = lab.nodes().into_iter().filter(|node| *node != primary && is_reachable(node));
    Ok(strays.find(|node| !streaming.contains(node)))
}

/// Rebuilds an instance while the cluster keeps its hands off, in the way that its agent's documentation says.
pub(crate) fn rebuild(lab: &Lab, node: &str) -> Result<()> {
    // It has diverged: a person who heeds the reason keeps what only this node has.
    let state = lab.state()?;
    let keeps = state.words.get(node).is_some_and(|words| words == NOT_REWOUND || words.starts_with("diverged"))
        || refused_as_diverged(&state).any(|refused| refused == node);
    match lab.plan.agent_is_rebuilt_without_services() {
        true => {
            lab.stop_services(&[node.to_owned()])?;
            instances::rebuild(&lab.plan, node, keeps)?;
            lab.start_services(node)
        }
        false => rebuild_in_standby_mode(lab, node, keeps),
    }
}

fn rebuild_in_standby_mode(lab: &Lab, node: &str, keeps: bool) -> Result<()> {
    lab.standby_mode(node, true)?;
    wait::until_true(&format!("stop of the instance on {node}"), STOP_LIMIT, || lab.is_free_of_postgres(node))
        .map_err(|error| Error::Unexpected(format!("{error}; it cannot be rebuilt while it runs")))?;
    instances::rebuild(&lab.plan, node, keeps)?;
    lab.standby_mode(node, false)?;
    lab.run_somewhere(&["crm_resource", "--cleanup"]).map(drop)
}
