//! Following the promoted node without a virtual address, by updating the host in a standby's `primary_conninfo`.
//!
//! Each standby is notified after a promotion. If that notification is lost or killed, the work is done by the next
//! monitor that looks, by the next start notification, or by the standby's own start. Nothing here fails an action: a
//! problem is logged once.

pub mod notes;

use std::time::{Duration, Instant};

use crate::agent::context::Context;
use crate::cluster::members;
use crate::instance::files::data_directory;
use crate::instance::server::{observe, upstream};
use crate::instance::{Session, Upstream};
use crate::ocf::{Moment, Operation};
use crate::policy::standby::follow::{FIRST_RELOADABLE_VERSION, address, leader, named, wanted};
use crate::sys::{Deadline, Pace};
use crate::types::{Conninfo, ConninfoError, Follow, NodeName, Role, State};

/// The time limit for all of it.
const TIME_LIMIT: Duration = Duration::from_secs(6);

/// How long to wait for streaming after a change. It takes milliseconds if the promoted node is reachable.
const SETTLE: Duration = Duration::from_secs(3);

/// The minimum interval between queries to the cluster by a standby that is not streaming.
const BETWEEN_QUESTIONS: Duration = Duration::from_secs(10);

/// What is wrong, and what to do.
pub(super) type Problem = String;

/// The command line overrides every configuration file.
pub(super) const FIXED: &str = "primary_conninfo is given on the server's command line; remove it from start_opts";

/// Follows the promoted node named in the notification of a promotion.
pub fn after_promotion(cx: &Context) {
    let promoted = cx.request.notification.promote.as_slice();
    if follows_promoted(cx) && cx.node.name().is_ok_and(|own| leader(&own, promoted).is_some()) {
        note_problem(cx, follow_by_itself(cx, Some(promoted)));
    }
}

/// Follows a node that is about to be promoted. Should it not be, a monitor finds the one that is.
pub fn follow_candidate(cx: &Context, candidate: &NodeName) {
    cx.notes.change(|notes| notes.follow.follows_candidate = true);
    note_problem(cx, follow_by_itself(cx, Some(std::slice::from_ref(candidate))));
}

/// Rechecks the upstream after a start on any node: an old primary that is back as a standby looks like a valid
/// upstream to a standby that still points at it.
pub fn after_start(cx: &Context) {
    if follows_promoted(cx) {
        note_problem(cx, follow_by_itself(cx, None));
    }
}

/// Sets `application_name` to this node's name, by which the primary recognises it. A manual base backup carries
/// the name of its source node, or none.
pub fn correct_own_name(cx: &Context, session: &Session) {
    if follows_promoted(cx) {
        note_problem(cx, name_itself(cx, session, cx.deadline().at_most(TIME_LIMIT)));
    }
}

fn name_itself(cx: &Context, session: &Session, deadline: Deadline) -> Result<(), Problem> {
    let own = cx.node.name().map_err(problem)?;
    let present = || upstream(session, deadline);
    let upstream = present()?;
    let Some(named) = named(&parsed(upstream.conninfo)?, &own) else { return Ok(()) };
    if upstream.fixed {
        return Err(FIXED.to_owned());
    }
    write(session, &named, deadline)?;
    log::info!("application_name in primary_conninfo is now {own}, this node's name");
    let mut pace = Pace::up_to(Duration::from_millis(50));
    while present()?.conninfo.as_ref() != Ok(&named) && pace.step(deadline) {}
    Ok(())
}

/// Retargets a standby that is not streaming. One that streams is checked after a problem, and `every` so often: its
/// upstream may be a former primary, if a notification has gone wrong.
pub fn correct_upstream(cx: &Context, session: &Session, every: Duration) {
    if !follows_promoted(cx) {
        return;
    }
    let deadline = cx.deadline().at_most(TIME_LIMIT);
    let streams =
        cx.node.name().map_err(problem).and_then(|own| upstream::streams(session, &own, deadline).map_err(problem));
    let notes = cx.notes.load();
    let is_in_doubt = notes.follow.follows_candidate || notes.follow.problem.is_some();
    let interval = match streams {
        Ok(true) if !is_in_doubt => every,
        Ok(_) => BETWEEN_QUESTIONS,
        Err(problem) => return note_problem(cx, Err(problem)),
    };
    if cx.notes.restart_if_due(|notes| &mut notes.follow.asked, interval) {
        note_problem(cx, follow(cx, session, None, deadline));
    }
}

/// Whether the agent manages the upstream: in a cluster, with `follow=promoted`.
pub fn follows_promoted(cx: &Context) -> bool {
    cx.request.in_cluster() && cx.request.parameters.follow() == Ok(Follow::Promoted)
}

fn follow_by_itself(cx: &Context, promoted: Option<&[NodeName]>) -> Result<(), Problem> {
    let deadline = cx.deadline().at_most(TIME_LIMIT);
    let found = observe::observe(cx.instance(), deadline.at_most(Duration::from_secs(2)));
    match (found.state, found.session) {
        (State::Running(Role::Standby), Some(session)) => follow(cx, &session, promoted, deadline),
        (State::Running(Role::Primary), _) => Ok(()),
        // The first monitor that reaches the server looks, whatever it streams from by then.
        _ => {
            cx.notes.change(|notes| notes.follow.asked = None);
            Ok(())
        }
    }
}

/// Makes the standby follow the promoted node, unless it does already. Without `promoted`, the cluster is asked.
fn follow(cx: &Context, session: &Session, promoted: Option<&[NodeName]>, deadline: Deadline) -> Result<(), Problem> {
    refuse_old_version(cx)?;
    let own = cx.node.name().map_err(problem)?;
    let addresses = members::addresses(cx.cluster(), deadline).map_err(problem)?;
    let leader = leader(&own, promoted.unwrap_or(&addresses.promoted));
    log::debug!("verdict on the upstream: {leader:?}, from the notification's {promoted:?} and {addresses:?}");
    let Some(leader) = leader else { return Ok(()) };
    let (host, is_promoted) = (address(leader, &addresses.of_nodes), addresses.promoted.contains(leader));
    let changed = changed(session, host, deadline)?;
    changed.iter().try_for_each(|conninfo| write(session, conninfo, deadline))?;
    cx.notes.change(|notes| notes.follow.follows_candidate &= !is_promoted);
    if changed.is_none() {
        return Ok(());
    }
    if promoted.is_some() && cx.request.notification.event != Some((Moment::Post, Operation::Promote)) {
        // The candidate waits for the WAL, if it has to.
        log::info!("primary_conninfo names {host} now, the address of the candidate {leader}");
        return Ok(());
    }
    log::info!("primary_conninfo names {host} now, the address of the promoted node {leader}");
    // Whatever is ordered after the promotion would wait too.
    if promoted.is_some() { Ok(()) } else { await_streaming(session, host, deadline) }
}

fn refuse_old_version(cx: &Context) -> Result<(), Problem> {
    let new = data_directory::major_version(cx.instance()).is_some_and(|major| major >= FIRST_RELOADABLE_VERSION);
    let needed = || format!("follow=promoted needs PostgreSQL {FIRST_RELOADABLE_VERSION}; set follow=conninfo");
    new.ok_or_else(needed)
}

/// Logs a problem once, until it changes or goes away.
pub(super) fn note_problem(cx: &Context, result: Result<(), Problem>) {
    let before = cx.notes.load();
    let problem = result.err();
    if let Some(problem) = problem.as_ref().filter(|problem| before.follow.problem.as_ref() != Some(problem)) {
        log::warn!("this standby may not be following the promoted node: {problem}");
    }
    cx.notes.change(|notes| notes.follow.problem = problem);
}

/// An error as a [`Problem`].
pub(super) fn problem(error: impl ToString) -> Problem {
    error.to_string()
}

/// The standby's current `primary_conninfo`.
pub fn upstream(session: &Session, deadline: Deadline) -> Result<Upstream, Problem> {
    let upstream = upstream::read(session, deadline).map_err(problem)?;
    upstream.ok_or_else(|| "the agent's role may not see primary_conninfo; grant it pg_monitor".to_owned())
}

/// The parsed `primary_conninfo`, or why it is unusable.
pub(super) fn parsed(conninfo: Result<Conninfo, ConninfoError>) -> Result<Conninfo, Problem> {
    conninfo.map_err(|e| format!("primary_conninfo cannot be parsed: {e}; correct it"))
}

/// The new connection string, or `None` if the current one is right.
fn changed(session: &Session, host: &str, deadline: Deadline) -> Result<Option<Conninfo>, Problem> {
    let upstream = upstream(session, deadline)?;
    let present = parsed(upstream.conninfo)?;
    let wanted = wanted(&present, host);
    if wanted.is_some() && upstream.fixed {
        return Err(FIXED.to_owned());
    }
    Ok(wanted)
}

pub(super) fn write(session: &Session, conninfo: &Conninfo, deadline: Deadline) -> Result<(), Problem> {
    if !upstream::may_set_primary_conninfo(session, deadline).map_err(problem)? {
        return Err(
            "the agent's role may not set primary_conninfo; make it a superuser, or from PostgreSQL 15 on grant \
             it ALTER SYSTEM on parameter primary_conninfo and EXECUTE on function pg_reload_conf(); \
             allow_alter_system \
             must not be off"
                .to_owned(),
        );
    }
    upstream::set_primary_conninfo(session, conninfo, deadline)
        .map_err(|e| format!("primary_conninfo cannot be set: {e}"))?;
    if *conninfo != conninfo.without_secrets() {
        log::warn!(
            "primary_conninfo holds a secret, and PostgreSQL logs the new value of a setting on reload; \
             move the secret to a password file (.pgpass)"
        );
    }
    Ok(())
}

/// Waits until the standby streams from the new host, and logs how long that took.
fn await_streaming(session: &Session, host: &str, deadline: Deadline) -> Result<(), Problem> {
    let (begin, settled) = (Instant::now(), deadline.at_most(SETTLE));
    let mut pace = Pace::up_to(Duration::from_millis(50));
    while !upstream::streams_from(session, host, deadline).map_err(problem)? {
        if !pace.step(settled) {
            return Err(format!("it does not stream from {host} yet; the server keeps trying, see its log"));
        }
    }
    log::info!("streaming from {host} after {} ms", begin.elapsed().as_millis());
    Ok(())
}
