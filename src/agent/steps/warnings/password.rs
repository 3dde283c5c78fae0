//! Tries this node's password for replication. A stream outlasts a change of it, so a passfile that was forgotten would
//! show only at the next failover.
//!
//! A login costs a `psql`, so it is made only when the role or the passfile has changed.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use super::notes::PasswordNotes;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::members;
use crate::instance::files::as_owner;
use crate::instance::peer::{PHYSICAL, Route, SQL};
use crate::instance::server::upstream;
use crate::instance::server::warnings::{PasswordVersion, password_version, replays_late};
use crate::instance::{Session, Upstream};
use crate::policy::silence::SilenceKind::{NoHbaEntry, NoPassword, WrongPassword};
use crate::policy::standby::follow::address;
use crate::sys::Deadline;
use crate::types::Role;

/// After a login that has not succeeded. The password may also come from `primary_conninfo`, or the environment.
const AGAIN: Duration = Duration::from_mins(1);
/// Where a change of the role cannot be seen, or a standby replays it late.
const IN_ANY_CASE: Duration = Duration::from_mins(10);

/// Updates the notes. Whatever keeps it from finding out leaves them as they are.
pub(super) fn try_login(
    cx: &Context,
    (role, session): (Role, &Session),
    notes: &mut PasswordNotes,
    deadline: Deadline,
) -> Option<()> {
    let (instance, upstream) = (cx.instance(), upstream::read(session, deadline).ok()??);
    let (conninfo, owner) = (upstream.conninfo.as_ref().ok()?, instance.owner().ok()?);
    let user = conninfo.get("user").unwrap_or(owner.name()).to_owned();
    let version = password_version(session, &user, deadline).ok()?;
    if version == PasswordVersion::NoPassword {
        *notes = PasswordNotes::default();
        return None;
    }
    let passfile =
        conninfo.get("passfile").map_or(owner.home().join(".pgpass"), |it| instance.data_directory().join(it));
    let changed_at = move || Ok(fs::metadata(passfile).ok().map(|file| (file.ctime(), file.ctime_nsec())));
    let tried = format!("{user} {version:?} {:?}", as_owner::run(instance, changed_at, deadline).ok()?);
    if tried == notes.tried && !notes.again.is_some_and(Timer::is_due) {
        return None;
    }

    let (route, kind) = route(cx, (role, session), upstream, deadline)?;
    let is_delayed = replays_late(session, deadline).ok()?;
    let when_hidden = (is_delayed || version == PasswordVersion::Hidden).then_some(IN_ANY_CASE);
    let (refused_role, pause) = match route.ask(instance, &[kind], &["SHOW port".to_owned()], deadline) {
        // A passfile may have a line for each other node, and none for the primary's own address.
        Err(why) if why.kind == NoPassword && role == Role::Primary => (None, when_hidden),
        Err(why) if matches!(why.kind, WrongPassword | NoPassword) => (Some(user), Some(AGAIN)),
        Err(why) if why.kind != NoHbaEntry => (notes.refused_role.take().filter(|_| tried == notes.tried), Some(AGAIN)),
        // The rules for the primary's own address need not admit the role.
        Ok(_) | Err(_) => (None, when_hidden),
    };
    *notes = PasswordNotes { tried, again: pause.map(Timer::after), refused_role };
    Some(())
}

/// Only the primary is sure to have the present password, and it admits no replication from itself. A standby tries only
/// while it streams: then the primary is there, and no election waits for this monitor.
fn route(
    cx: &Context,
    (role, session): (Role, &Session),
    upstream: Upstream,
    deadline: Deadline,
) -> Option<(Route, &'static str)> {
    let route = Route::by(cx.instance(), upstream).ok()?;
    if role == Role::Standby {
        return upstream::following(session, None, deadline).ok()?.streams.then_some((route, PHYSICAL));
    }
    let (own, addresses) = (cx.node.name().ok()?, members::addresses(cx.cluster(), deadline).ok()?.of_nodes);
    Some((route.to(cx.instance(), address(&own, &addresses), deadline), SQL))
}
