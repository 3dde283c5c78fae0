//! The primary makes subscriptions wait for a standby, as other commits do; see [`crate::policy::subscriptions`].

pub mod notes;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::instance::Session;
use crate::instance::server::subscriptions;
use crate::policy::subscriptions::Verdict;
use crate::sys::Deadline;
use crate::sys::repeats::NEWS;

/// The time that this may take in a monitor. The next one goes on with the databases that are left.
const TIME: Duration = Duration::from_secs(2);

/// The pause after a failure, since the server logs each.
const RETRY: Duration = Duration::from_secs(10);

/// For every monitor of the primary, so that a new subscription is unprotected for one interval at most.
pub fn raise_commits(cx: &Context, session: &Session) {
    let deadline = cx.deadline().at_most(TIME);
    let mut found = match subscriptions::of_synchronous_server(session, deadline) {
        Ok(found) => found,
        Err(error) => return log::debug!("cannot see the subscriptions: {error}"),
    };
    found.retain(|subscription| subscription.verdict() == Verdict::Raise);
    let databases: BTreeSet<_> = found.into_iter().map(|subscription| subscription.database).collect();
    let mut failed = cx.notes.load().subscriptions.failed;
    failed.retain(|database, _| databases.contains(database));
    for database in databases {
        let last_try = failed.get(&database).copied();
        if last_try.is_some_and(|it| !it.has_run(RETRY)) || deadline.remaining() < TIME / 4 {
            continue;
        }
        if !raise_in(cx, &database, last_try.is_none(), deadline) {
            failed.insert(database, Timer::now());
        }
    }
    cx.notes.change(|notes| notes.subscriptions.failed = failed);
}

/// Returns whether it has worked. A failure is logged if it `is_first`.
fn raise_in(cx: &Context, database: &str, is_first: bool, deadline: Deadline) -> bool {
    let shown = database.escape_debug();
    let raised = |name: &str| {
        log::info!(
            "raised synchronous_commit of subscription {} in database {shown} from 'off' to 'on', so that a failover \
             skips none of its rows",
            name.replace(char::is_control, "?")
        );
    };
    let Err(error) = subscriptions::raise_in(cx.instance(), database, raised, deadline) else { return true };
    if is_first {
        log::warn!(target: NEWS, "cannot raise synchronous_commit of a subscription in database {shown}, so a failover \
             may skip its rows: {error}; trying again, or run ALTER SUBSCRIPTION ... SET (synchronous_commit = on) there"
        );
    }
    false
}
