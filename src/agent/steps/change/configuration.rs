//! Applies the parameter `settings`, and tells what the server has made of its configuration. Nothing here fails an action.

use super::{about, hba};
use crate::agent::context::Context;
use crate::agent::steps::slots::keep_size;
use crate::instance::Session;
use crate::instance::files::{settings, shared_settings};
use crate::instance::process::processes;
use crate::instance::server::{connect, loaded};
use crate::policy::change::pending::{described, with_upgrade};
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{About, SharedSettings};

/// For a running server. This costs nothing until a parameter changes or the server reads its files again. It works
/// without a session too, so that a setting that locks the agent out can be taken back.
pub fn apply_and_publish(cx: &Context, session: Option<&Session>) {
    // A repair may have stopped the server, and handed its directory to a worker.
    if processes::postmaster(cx.instance()).is_none() {
        return;
    }
    let reloaded = session.and_then(|session| keep_size::maintain(cx, session));
    let session = reloaded.as_ref().or(session);
    hba::apply(cx, session);
    let notes = cx.notes.load();
    let loaded_at = session.map_or("", Session::loaded_at);
    let is_described = notes.configuration.loaded_at.as_deref() == Some(loaded_at);
    let timeline = notes.published.timeline().or(notes.stream.followed_timeline());
    let is_upgraded = session.and_then(Session::backend).is_some_and(|pid| processes::is_upgraded(cx.instance(), pid));
    if is_described && about::is_up_to_date(&notes, timeline, is_upgraded) {
        return;
    }
    let mut about = about::noted(cx);
    if !is_described {
        let deadline = time(cx);
        about = apply_and_describe(cx, about, session, deadline);
        cx.notes.change(|notes| notes.configuration.loaded_at = (!deadline.has_passed()).then(|| loaded_at.to_owned()));
    }
    about::note(cx, About { timeline, ..with_upgrade(about, is_upgraded) });
    about::publish(cx);
}

/// Before a launch. Settings that failed the last one get another chance: what they lacked may be there now.
pub fn prepare_launch(cx: &Context) {
    hba::prepare_launch(cx);
    cx.notes.change(|notes| (notes.configuration.unstartable, notes.configuration.loaded_at) = (None, None));
    if let Err(why) = install(cx) {
        log::warn!("the parameter settings is not applied: {why}");
    }
}

/// After the server has exited with these words: returns whether earlier settings are in place for another try.
pub fn fall_back(cx: &Context, words: &str) -> bool {
    if !shared_settings::fall_back(cx.instance(), time(cx)) {
        return false;
    }
    let why = format!("the server did not start with these settings, and lacks those that need a restart: {words}");
    log::warn!("parameter settings: {why}");
    let digest = cx.request.parameters.settings.parse().as_ref().map_or(0, SharedSettings::digest);
    cx.notes.change(|notes| notes.configuration.unstartable = Some((digest, why)));
    true
}

/// After a launch that has succeeded. A fallback must cost only the settings that need a restart: durability or the
/// archive may depend on the others.
pub fn note_started(cx: &Context) {
    hba::note_started(cx);
    shared_settings::note_started(cx.instance(), time(cx));
    if cx.notes.load().configuration.unstartable.is_some() && install(cx) == Ok(true) {
        processes::reload(cx.instance());
    }
}

fn time(cx: &Context) -> Deadline {
    cx.deadline().at_most(2 * ONE_LOOK)
}

fn install(cx: &Context) -> Result<bool, String> {
    shared_settings::install(cx.instance(), &cx.request.parameters.settings.parse()?, time(cx))
}

fn apply_and_describe(cx: &Context, before: About, session: Option<&Session>, deadline: Deadline) -> About {
    let wanted = cx.request.parameters.settings.parse::<SharedSettings>();
    let applied = wanted.clone().and_then(|wanted| apply(cx, &wanted, session, deadline));
    let digest = wanted.as_ref().ok().map(SharedSettings::digest);
    let unstartable = cx.notes.load().configuration.unstartable.filter(|(failed, _)| Some(*failed) == digest);
    let refusal = applied.as_ref().err().cloned().or(unstartable.map(|(_, why)| why));
    if let Some(why) = refusal.as_ref().filter(|_| cx.notes.load().configuration.settings_refused != refusal) {
        log::warn!("the parameter settings is not applied: {why}");
    }
    cx.notes.change(|notes| notes.configuration.settings_refused.clone_from(&refusal));
    let about = About { settings: digest, refusal, ..before };
    let shared = wanted.ok().filter(|_| applied.is_ok()).unwrap_or_default();
    let renewed = applied.ok().flatten();
    // At once, so that the agent's own value is not reported as overriding a shared one.
    let renewed = renewed.map(|session| keep_size::maintain(cx, &session).unwrap_or(session));
    let session = renewed.as_ref().or(session);
    let Some(Ok(mut found)) = session.map(|session| loaded::settings(session, &shared, deadline)) else { return about };
    loaded::forget_dropped_options(cx.instance(), &mut found, cx.deadline());
    let in_doubt: Vec<_> = found.iter().filter(|it| it.is_in_doubt()).map(|it| it.name.as_str()).collect();
    described(about, &found, &settings::read(cx.instance(), &in_doubt, deadline).unwrap_or_default(), &shared)
}

/// Returns a new session if the server was made to read its files. The postmaster does that before it accepts one.
fn apply(
    cx: &Context,
    wanted: &SharedSettings,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<Option<Session>, String> {
    let expected = (!wanted.values().is_empty()).then(|| wanted.digest());
    let is_behind = |session: &Session| loaded::digest(session, deadline).is_ok_and(|read| read != expected);
    if !shared_settings::install(cx.instance(), wanted, deadline)? {
        if !session.is_some_and(is_behind) {
            return Ok(None);
        }
        // An action was killed before its reload, unless a reload would not help and would recur for ever.
        shared_settings::require_included(cx.instance(), expected, deadline)?;
    }
    log::info!("the parameter settings has changed; the server reads its configuration again");
    processes::reload(cx.instance());
    Ok(connect::connect(cx.instance(), deadline).ok())
}
