//! A standby's setting. It has no effect until the promotion, and must then keep the record true from the first commit.
//!
//! It is the one that a failover needs, since by then a mistake in the files may keep the server from taking another.
//! So it leaves out the primary, which could return with WAL beyond the fork, and confirm commits that it lacks.

use std::time::Duration;

use super::mode;
use super::orders::{self, with_advice};
use super::zones;
use crate::agent::context::Context;
use crate::agent::steps::follow::{Problem, problem};
use crate::cluster::safety_records;
use crate::instance::Session;
use crate::instance::files::{auto_conf, settings};
use crate::instance::process::{processes, progress};
use crate::instance::server::connect;
use crate::instance::server::sync::{self, SetError};
use crate::policy::sync::target::{Known, WAITS_FOR_EVER, Wish, at_promotion, is_as_strict, while_standby};
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{Failure, NodeName, Nodes, StandbyNames};

/// How often a standby reads the record.
const BETWEEN_LOOKS: Duration = Duration::from_secs(30);

/// Before a launch: makes sure that a promotion by hand finds a setting under which commits wait. The cluster is not
/// asked, because a switchover waits for this.
pub fn prepare_launch(cx: &Context) {
    if !cx.request.in_cluster() || !mode::is_on(cx) {
        return;
    }
    let (instance, deadline) = (cx.instance(), cx.deadline().at_most(ONE_LOOK));
    if auto_conf::makes_commits_wait(instance, deadline) {
        return;
    }
    if let Err(error) = auto_conf::write_standby_names(instance, &WAITS_FOR_EVER, deadline) {
        log::warn!("cannot set synchronous_standby_names before the start: {error}; a monitor will set it");
    }
}

/// For the monitor of a streaming standby: gives it a setting that is not empty. Its checkpointer may take minutes
/// to read the first such value, which a failover must not have to wait for. Under `sync=off`, takes that back.
pub fn prepare_ahead(cx: &Context, session: &Session) {
    mode::decide(cx, session);
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let prepared = match mode::wish(cx) {
        Ok(Some(wish)) => fill_setting(cx, &wish, session, deadline),
        Ok(None) => take_back(cx, Some(session), deadline),
        Err(_) => Ok(()),
    };
    cx.notes.change(|notes| {
        let problem = prepared.err();
        let new = problem.iter().filter(|_| notes.sync.memory.logged != problem);
        new.for_each(|problem| log::warn!("this standby is not ready for synchronous commits: {problem}"));
        notes.sync.memory.logged = problem;
    });
}

/// Does that for the successor of a primary that still serves clients, and is to be its standby.
pub fn prepare_succession(cx: &Context) {
    let is_due = mode::is_on(cx)
        && cx.is_candidate()
        && cx.request.notification.is_switchover()
        && progress::streams_by_title(cx.instance()) == Some(true);
    if let Some(Ok(session)) = is_due.then(|| connect::connect(cx.instance(), cx.deadline().at_most(ONE_LOOK))) {
        cx.notes.change(|notes| notes.standby_names.record_read = None);
        prepare_ahead(cx, &session);
    }
}

fn fill_setting(cx: &Context, wish: &Wish, session: &Session, deadline: Deadline) -> Result<(), Problem> {
    let present = orders::look(cx, Some(session), deadline).map_err(problem)?.setting().unwrap_or(StandbyNames::NONE);
    let is_due = || cx.notes.restart_if_due(|notes| &mut notes.standby_names.record_read, BETWEEN_LOOKS);
    if present.count == 0 || is_due() {
        let records = safety_records::read(cx.cluster(), deadline).map_err(problem)?;
        let known = Known::of(&records);
        let mut voters: Nodes = records.nodes.iter().chain(&records.remote).cloned().collect();
        if cx.is_candidate() {
            voters = cx.request.notification.present_at_promotion().into_iter().collect();
        } else if let Some(record) = &records.record {
            voters.remove(&record.primary);
        }
        let names = while_standby(wanted_setting(cx, &cx.node.name().map_err(problem)?, &known, Some(wish), &voters));
        if names.names.is_empty() && voters.len() > 1 {
            // The primary may be about to put the other standbys on record.
            cx.notes.change(|notes| notes.standby_names.record_read = None);
        }
        if names != present {
            orders::set(cx, &names, deadline).map_err(with_advice)?;
        }
    }
    // The next monitor tries again.
    let _ = orders::require_waiting_commits(cx, deadline.at_most(ONE_LOOK / 10));
    Ok(())
}

fn wanted_setting(
    cx: &Context,
    own: &NodeName,
    known: &Known,
    wish: Option<&Wish>,
    trusted: &Nodes,
) -> Option<StandbyNames> {
    match wish.and_then(|wish| Some((wish, zones::refresh(cx)?))) {
        Some((wish, zones)) => zones.at_promotion(own, known, wish, trusted),
        None => at_promotion(own, known, wish, trusted),
    }
}

/// Whether this standby needs another setting before it may be promoted with these `trusted` voters.
pub fn needs_new_setting(cx: &Context, own: &NodeName, known: &Known, trusted: &Nodes) -> bool {
    let wish = mode::wish(cx).ok().flatten();
    let wanted = wanted_setting(cx, own, known, wish.as_ref(), trusted);
    wanted.is_some_and(|wanted| wanted.count > 0 && !has_as_strict(cx, &wanted))
}

fn has_as_strict(cx: &Context, wanted: &StandbyNames) -> bool {
    let look = orders::look(cx, None, cx.deadline().at_most(ONE_LOOK));
    look.ok().and_then(|look| look.setting()).is_some_and(|present| is_as_strict(&present, wanted))
}

/// For a server that does not take the `wanted` setting. Its file has that, for when it is read again.
fn keep_setting(cx: &Context, wanted: &StandbyNames, deadline: Deadline) -> Result<(), Problem> {
    if !has_as_strict(cx, wanted) {
        return Err(SetError::NoEffect.to_string());
    }
    log::warn!("{}; promoting with the present one, which is as safe", SetError::NoEffect);
    orders::require_waiting_commits(cx, deadline)
}

fn take_back(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<(), Problem> {
    let is_managed = session.is_some_and(|session| sync::is_managed(session, deadline).unwrap_or(false));
    if is_managed { orders::restore(cx, deadline) } else { Ok(()) }
}

/// Puts the setting into effect under which this elected standby may be promoted. Returns false if that needs a
/// restart of the server. What is in its files is never trusted: they may be a copy of another node's.
pub fn prepare(
    cx: &Context,
    (known, trusted): (&Known, &Nodes),
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<bool, Failure> {
    // No monitor may have seen this server yet, as in a new cluster.
    if let Some(session) = session.filter(|_| !mode::is_on(cx)) {
        mode::decide(cx, session);
    }
    let wish = mode::wish(cx);
    let (own, wanted) = (cx.node.name()?, wish.as_ref().ok().and_then(Option::as_ref));
    let names = wanted_setting(cx, &own, known, wanted, trusted);
    log::debug!("verdict on the standbys to wait for: {names:?}, from {wanted:?}, {known:?}, trusted {trusted:?}");
    let prepared = match names {
        Some(names) if names.count > 0 => {
            let refusal = |why| Failure::generic(format!("not promoted, commits must wait for {names}: {why}"));
            return put_into_effect(cx, &names, session, deadline).map_err(refusal);
        }
        Some(names) => empty_setting(cx, &names, deadline),
        None if wish.is_ok() => take_back(cx, session, deadline.at_most(ONE_LOOK)),
        None => Ok(()),
    };
    prepared.unwrap_or_else(|problem| log::warn!("{problem}; promoting with the setting as it is"));
    Ok(true)
}

/// The setting from before the launch must go even if the agent's role may not change it, or no commit would ever end.
fn empty_setting(cx: &Context, names: &StandbyNames, deadline: Deadline) -> Result<(), Problem> {
    let result = orders::set(cx, names, deadline.at_most(ONE_LOOK));
    if matches!(result, Err(SetError::Sql(_))) {
        auto_conf::write_standby_names(cx.instance(), names, deadline.at_most(ONE_LOOK)).map_err(problem)?;
        processes::reload(cx.instance());
        return Ok(());
    }
    result.map_err(with_advice)
}

fn put_into_effect(
    cx: &Context,
    names: &StandbyNames,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<bool, Problem> {
    let instance = cx.instance();
    let look = orders::look(cx, session, deadline.at_most(ONE_LOOK)).ok();
    if look.is_none() {
        orders::forget_checkpointer(cx);
    }
    match orders::set_after(cx, session.zip(look.as_ref()), names, deadline.at_most(2 * ONE_LOOK)) {
        Ok(()) => orders::require_waiting_commits(cx, deadline).map(|()| true),
        Err(SetError::NoEffect) => keep_setting(cx, names, deadline).map(|()| true),
        Err(SetError::Sql(error)) => {
            let is_started_with = auto_conf::write_standby_names(instance, names, deadline).map_err(problem)?;
            // This also shows that the server would start again.
            let read = settings::read_one(instance, "synchronous_standby_names", deadline);
            if read != Some(names.to_string()) {
                return keep_setting(cx, names, deadline).map(|()| true);
            }
            if !is_started_with && processes::is_running(instance) {
                log::warn!("{error}; restarting the server with synchronous_standby_names = '{names}'");
            }
            Ok(is_started_with)
        }
    }
}
