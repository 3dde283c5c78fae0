//! Whether this action manages synchronous commits. Without the parameter `sync`, [`crate::policy::sync::default`]
//! decides.

use std::sync::{MutexGuard, PoisonError};

use crate::agent::context::Context;
use crate::instance::Session;
use crate::instance::files::auto_conf;
use crate::policy::sync::default::Verdict;
use crate::policy::sync::target::Wish;
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::types::{Failure, SyncMode};

/// What the agent is to maintain; `None` for nothing.
///
/// Fails when that is not known. Nothing about synchronous commits may be changed then.
pub fn wish(cx: &Context) -> Result<Option<Wish>, Failure> {
    Wish::of(of(cx)?, &cx.request.parameters)
}

/// Whether commits are known to be the agent's business.
pub fn is_on(cx: &Context) -> bool {
    matches!(wish(cx), Ok(Some(_)))
}

pub fn of(cx: &Context) -> Result<SyncMode, Failure> {
    match cx.request.parameters.sync()? {
        Some(mode) => Ok(mode),
        None => Ok(verdict(cx)?.mode()),
    }
}

/// For a monitor or a promotion: looks at the server, if the parameter leaves the choice to that.
pub(super) fn decide(cx: &Context, session: &Session) {
    if cx.request.parameters.sync() != Ok(None) {
        return;
    }
    let found = survey::sync::default_for(&cx.node, session, cx.deadline().at_most(ONE_LOOK));
    // A slow server that is managed already may have commits to release.
    if found.is_ok() || verdict(cx) != Ok(Verdict::Manage) {
        *kept(cx) = Some(found.map_err(|unknown| Failure::generic(unknown.to_string())));
    }
}

/// What keeps the agent from making commits synchronous, although nobody has declined that.
pub(super) fn obstacle(cx: &Context) -> Option<String> {
    match kept(cx).clone()? {
        Ok(Verdict::Unable(why)) => Some(why),
        Ok(Verdict::Manage | Verdict::Leave) | Err(_) => None,
    }
}

fn verdict(cx: &Context) -> Result<Verdict, Failure> {
    let by_mark = || match auto_conf::standby_names_set_by(cx.instance(), cx.deadline().at_most(ONE_LOOK)) {
        Ok(set_by) => Ok(Verdict::by_mark(set_by)),
        Err(error) => Err(Failure::generic(format!("cannot read postgresql.auto.conf: {error}"))),
    };
    kept(cx).get_or_insert_with(by_mark).clone()
}

fn kept(cx: &Context) -> MutexGuard<'_, Option<Result<Verdict, Failure>>> {
    cx.sync_default.lock().unwrap_or_else(PoisonError::into_inner)
}
