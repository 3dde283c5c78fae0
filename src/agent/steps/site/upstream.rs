//! Opens and ends the stream from the other site, by the rules of [`crate::policy::site::upstream`].

use std::time::Duration;

use crate::agent::context::{Context, Site};
use crate::agent::steps::follow::{self, FIXED, Problem, parsed, problem};
use crate::instance::Session;
use crate::instance::server::{connect, slots};
use crate::policy::site::facts::StandbySite;
use crate::policy::site::upstream::{NOWHERE, is_for_other_site, to_host, to_other_site};
use crate::survey::node::ONE_LOOK;
use crate::sys::{Deadline, Pace};
use crate::types::{Conninfo, NodeName};

/// Makes the standby leader stream from the other site, and any other node from the standby leader.
pub(super) fn follow(cx: &Context, session: &Session, site: &StandbySite) {
    let parameters = &cx.request.parameters;
    let (leader, address) = match &site.leader {
        Some(leader) => leader,
        // A node that has just rejoined keeps its stream until the address has a place.
        None if site.followed().is_some() => return,
        None => return leave_other_site(cx, session),
    };
    let result = change(cx, session, |present, own| match &site.other {
        _ if leader != own => Some(to_host(present, address, own, parameters)),
        Ok((other, Ok(_))) => Some(to_other_site(present, &other.endpoint, parameters)),
        Err(_) if is_for_other_site(present) => None,
        Ok((_, Err(_))) | Err(_) => Some(to_host(present, NOWHERE, &NodeName::other_site(), parameters)),
    });
    follow::note_problem(cx, result);
    // If the notification of a promotion is missed, a stream from a standby must not pass for one from the primary.
    cx.notes.change(|notes| notes.follow.doubt_upstream());
}

/// Ends a stream from the other site, if this node has one.
pub fn leave_other_site(cx: &Context, session: &Session) {
    if !cx.has_other_site() {
        return;
    }
    let parameters = &cx.request.parameters;
    let left = change(cx, session, |present, own| {
        is_for_other_site(present).then(|| to_host(present, NOWHERE, own, parameters))
    });
    if left.is_err() {
        follow::note_problem(cx, left);
    }
}

/// Like `leave_other_site`, for a monitor, if this is known to be the active site.
pub fn leave_if_activated(cx: &Context, session: &Session) {
    if matches!(cx.site.get(), Some(Site::Active)) {
        leave_other_site(cx, session);
    }
}

/// Like `leave_if_activated`, before a vote, which assumes that no more WAL enters the cluster.
pub fn leave_before_vote(cx: &Context) {
    if cx.has_other_site() {
        let session = connect::connect(cx.instance(), cx.deadline().at_most(ONE_LOOK));
        session.iter().for_each(|session| leave_other_site(cx, session));
    }
}

/// Whether this standby is set up as the standby leader.
pub(super) fn leads(cx: &Context, session: &Session) -> bool {
    let upstream = follow::upstream(session, cx.deadline().at_most(ONE_LOOK));
    upstream.is_ok_and(|upstream| upstream.conninfo.as_ref().is_ok_and(is_for_other_site))
}

fn change(
    cx: &Context,
    session: &Session,
    wanted: impl FnOnce(&Conninfo, &NodeName) -> Option<Conninfo>,
) -> Result<(), Problem> {
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let upstream = follow::upstream(session, deadline)?;
    let present = parsed(upstream.conninfo)?;
    let Some(wanted) = wanted(&present, &cx.node.name().map_err(problem)?) else { return Ok(()) };
    if upstream.fixed {
        return Err(FIXED.to_owned());
    }
    set_slot(cx, session, &present, &wanted, deadline)?;
    if wanted == present {
        return Ok(());
    }
    follow::write(session, &wanted, deadline)?;
    match wanted.get("host").unwrap_or(NOWHERE) {
        NOWHERE => log::info!("not streaming from the other site; primary_conninfo names {NOWHERE} now"),
        host if is_for_other_site(&wanted) => log::info!("standby leader: primary_conninfo names {host} now"),
        host => log::info!("primary_conninfo names {host} now, the address of the standby leader"),
    }
    let mut pace = Pace::up_to(Duration::from_millis(20));
    while follow::upstream(session, deadline)?.conninfo.as_ref() != Ok(&wanted) && pace.step(deadline) {}
    Ok(())
}

/// A standby that asks for a missing slot cannot stream, and each site has other slots.
fn set_slot(cx: &Context, session: &Session, from: &Conninfo, to: &Conninfo, limit: Deadline) -> Result<(), Problem> {
    let name = match (is_for_other_site(from), is_for_other_site(to)) {
        (_, true) => cx.request.parameters.other_site_slot().map_err(problem)?,
        (true, false) => String::new(),
        (false, false) => return Ok(()),
    };
    cx.notes.change(|notes| notes.slots.forget_slot_name());
    slots::ensure_primary_slot(session, &name, limit).map_err(|e| format!("primary_slot_name cannot be set: {e}"))
}
