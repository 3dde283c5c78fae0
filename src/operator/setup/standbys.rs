//! New copies become standbys, and the slots that nodes no longer need go.

use std::time::Duration;

use super::copy_command::CopyCommand;
use super::resources::{self, joining_ban};
use super::runner::{Runner, soon};
use super::server::Server;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::invocation::Invocation;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::setup::configuration::{copying_slot, joining_slot};
use crate::survey::overview::{Way, ask_by};
use crate::sys::{Deadline, Pace};
use crate::types::{Conninfo, NodeName, Role, listed, quoted, size};

/// A standby that lacks no more has caught up, as for synchronous commits.
const CLOSE: u64 = 16 << 20;

pub(super) fn look(invocation: &Invocation) -> Result<Overview, Error> {
    Context::to_look(invocation, invocation.deadline(5))?.running()?.overview(invocation.deadline(5))
}

/// Refuses a node without a finished copy of `server`, the one on the node `first`.
pub(super) fn check_copy(server: &Server, first: &NodeName, conninfo: &Conninfo, node: &NodeName) -> Result<(), Error> {
    let (finished, copying) = (joining_slot(node), copying_slot(node));
    let sql = format!(
        "SELECT slot_name = '{finished}' AND NOT active FROM pg_replication_slots \
         WHERE slot_name IN ('{finished}', '{copying}') AND wal_status <> 'lost'"
    );
    match server.query(&sql)?.as_str() {
        "t" => Ok(()),
        "" => {
            let command = CopyCommand::like(first.as_str(), server.socket().1, conninfo);
            let command = command.for_node(node, Some(&server.owner));
            Err(refused(format!("{node} has no copy, or one that is too old; there: {command}")))
        }
        _ => {
            Err(refused(format!("{node} has not finished its copy; wait for pgbaton node prepare there, or repeat it")))
        }
    }
}

/// Waits for each node to catch up, and then lifts its ban and drops the slot of its copy. At a standby site
/// there is no primary to compare with, so it only has to stream.
pub(super) fn admit(
    runner: &Runner,
    invocation: &Invocation,
    clone: &str,
    (nodes, is_standby_site): (&[NodeName], bool),
    limit: Duration,
) -> Result<(), Error> {
    let (mut waiting, end) = (nodes.to_vec(), Deadline::after(limit));
    while !waiting.is_empty() {
        // In the order in which they are ready: one that fails must not keep the others from a failover.
        let mut ready = 0;
        runner.wait(&format!("{} has caught up", listed(&waiting, " or ")), end.remaining(), || {
            let overview = look(invocation)?;
            let states: Vec<_> = waiting.iter().map(|node| lack(&overview, node, is_standby_site)).collect();
            if let Some(found) = states.iter().position(Option::is_none) {
                ready = found;
                return Ok(None);
            }
            check_starts(&overview, &waiting)?;
            // That may take an hour, and the node's ban tells other commands of it.
            invocation.give_up_turn();
            Ok(Some(states.into_iter().flatten().collect::<Vec<_>>().join("; ")))
        })?;
        invocation.await_turn(end.remaining()).map_err(|error| {
            Exit::UnderWay.because(format!(
                "{} stays banned from promotion; repeat the command ({})",
                waiting[ready], error.message
            ))
        })?;
        let node = waiting.remove(ready);
        let ban = joining_ban(clone, &node).get("id").to_owned();
        let is_banned =
            runner.is_dry() || Context::to_look(invocation, soon())?.definition.moves.iter().any(|it| it.id == ban);
        runner.in_one_piece(|| {
            if is_banned {
                let path = format!("//rsc_location[@id=\"{ban}\"]");
                runner.run(&format!("let {node} be promoted"), resources::delete(&path))?;
            }
            drop_slots(runner, invocation, &[joining_slot(&node)])
        })?;
    }
    Ok(())
}

/// Waits for a node's server, if Pacemaker is about to start it. The slots of the copies can be dropped only while it runs.
pub(super) fn await_server(
    runner: &Runner,
    invocation: &Invocation,
    node: &NodeName,
    limit: Duration,
) -> Result<(), Error> {
    runner.wait(&format!("the server on {node} runs"), limit, || {
        let overview = look(invocation)?;
        let is_due = |it: &&Member| !it.in_standby_mode && !it.is_given_up && it.banned_by.is_none();
        let member = overview.status.member(node.as_str()).filter(is_due);
        Ok(member.filter(|it| !it.holds_its_port()).map(|_| format!("no server runs on {node} yet")))
    })
}

fn lack(overview: &Overview, node: &NodeName, is_standby_site: bool) -> Option<String> {
    let Some(member) = overview.status.member(node.as_str()) else { return Some(format!("{node}: unknown")) };
    let otherwise = if member.role.is_some() { "started" } else { "stopped" };
    let state = member.state.as_deref().or(member.doing.as_deref()).unwrap_or(otherwise);
    let streams = member.instance_state().is_some_and(|it| it.is_streaming());
    if is_standby_site && streams && overview.streams(member) {
        return None;
    }
    match overview.behind(node).filter(|_| overview.leader().is_some() && overview.streams(member)) {
        _ if member.role == Some(Role::Primary) => None,
        Some(bytes) if bytes > CLOSE => Some(format!("{node}: {} behind", size(bytes))),
        Some(_) if streams => None,
        _ => Some(format!("{node}: {state}")),
    }
}

/// Ends the wait if the primary, its address or all of these nodes fail to start.
fn check_starts(overview: &Overview, waiting: &[NodeName]) -> Result<(), Error> {
    let is_down = |node: &str| overview.status.member(node).is_some_and(|it| it.role.is_none() && it.doing.is_none());
    let failed = || {
        overview.status.failures.iter().filter(|it| it.action == "start" && overview.definition.concerns(&it.resource))
    };
    let is_awaited = |name: &str| waiting.iter().any(|node| node.as_str() == name);
    let all_down = waiting.iter().all(|node| is_down(node.as_str()));
    let fatal = failed().find(|it| match () {
        () if it.resource != overview.definition.resource => !overview.stopped_followers().is_empty(),
        () if is_awaited(&it.node) => all_down,
        () => overview.leader().is_none() && is_down(&it.node),
    });
    fatal.map_or(Ok(()), |it| {
        Err(Exit::Attention.because(format!(
            "{} does not start on {}: {}; correct that, run crm_resource --cleanup, and the same command again",
            it.resource, it.node, it.reason
        )))
    })
}

/// For each running server, how many slots meet the condition after the statement; `None` if it does not tell.
pub(super) fn count_slots(
    overview: &Overview,
    statement: Option<&str>,
    condition: &str,
) -> Vec<(NodeName, Option<u32>)> {
    let count = format!("SELECT count(*) AS slots FROM pg_replication_slots WHERE {condition}");
    let statements: Vec<_> = statement.map(str::to_owned).into_iter().chain([count]).collect();
    let members: Vec<_> = overview.status.members.iter().filter(|member| member.holds_its_port()).collect();
    let answers = ask_by(Way::Any, overview, &members, &statements, soon());
    answers.into_iter().map(|(node, answer)| (node, answer.ok().and_then(|it| it.get("slots")))).collect()
}

pub(super) fn named(slots: &[String]) -> String {
    format!("slot_name IN ({})", slots.iter().map(|slot| quoted(slot)).collect::<Vec<_>>().join(", "))
}

/// The WAL sender of a node that has lost its power holds the slot until `wal_sender_timeout`.
pub(super) fn drop_slots(runner: &Runner, invocation: &Invocation, slots: &[String]) -> Result<(), Error> {
    let condition = named(slots);
    let are_gone = |overview: Overview| count_slots(&overview, None, &condition).iter().all(|(_, it)| *it == Some(0));
    if !runner.is_dry() && look(invocation).is_ok_and(are_gone) {
        return Ok(());
    }
    let drop = format!(
        "SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text\n    \
         ELSE pg_drop_replication_slot(slot_name)::text END\nFROM pg_replication_slots WHERE {condition}"
    );
    runner.apply(&format!("drop the slot {} on all servers", slots.join(", ")), &drop, || {
        let (mut pace, end) = (Pace::up_to(Duration::from_secs(1)), soon());
        loop {
            let counts = count_slots(&look(invocation).map_err(|error| error.message)?, Some(&drop), &condition);
            let Some((node, _)) = counts.iter().find(|(_, count)| *count != Some(0)) else { return Ok(()) };
            if !pace.step(end) {
                return Err(format!("{node} keeps it, or takes no SQL from the replication role; see pgbaton doctor"));
            }
        }
    })
}
