//! The subscriptions of all databases, and their own `synchronous_commit`.

use super::connect;
use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::instance::Instance;
use crate::policy::subscriptions::{DEFAULT, Subscription};
use crate::sys::Deadline;

/// `DROP SUBSCRIPTION` locks the whole catalog for as long as it waits for its publisher. The server gives up before the
/// agent does, which leaves the session free for the next query.
const SHORT_LOCK_TIMEOUT: &str = "set local lock_timeout = '200ms'";

/// Commits count as synchronous also while the agent waits for no standby, because it soon will again.
const ANY_TO_SEE: &str = "select exists (select from pg_subscription) \
     and has_column_privilege('pg_subscription', 'subsynccommit', 'select') \
     and (current_setting('synchronous_standby_names') <> '' or current_setting('pgbaton.own_standby_names', true) <> '')";

/// The agent's own `synchronous_standby_names` has only nodes. A sender with a logical slot is a subscriber's.
const ALL: &str = "select subsynccommit as commit, pg_has_role(subowner, 'usage') as may_alter, \
     current_setting('pgbaton.own_standby_names', true) <> '' or (select bool_and(slot_type is distinct from 'logical') \
     from pg_stat_replication left join pg_replication_slots on active_pid = pid where sync_priority > 0) \
     as waits_for_standbys, \
     subname as name, datname as database \
     from pg_subscription join pg_database on pg_database.oid = subdbid order by 4, 3";

/// The subscriptions of a server whose commits are synchronous. Before version 14 only a superuser sees any.
pub fn of_synchronous_server(session: &Session, deadline: Deadline) -> Result<Vec<Subscription>, SqlError> {
    if !session.is_true(&format!("{SHORT_LOCK_TIMEOUT}; {ANY_TO_SEE}"), deadline)? {
        return Ok(Vec::new());
    }
    Ok(session.query(&format!("{SHORT_LOCK_TIMEOUT}; {ALL}"), deadline)?.iter().filter_map(subscription).collect())
}

/// Sets `synchronous_commit = on` for the subscriptions of this database that have the default. Tells each one's name.
///
/// The agent's own commits wait for no standby. This one needs none: the subscription's next commit comes after it in
/// the WAL, and waits.
pub fn raise_in(
    instance: &Instance,
    database: &str,
    raised: impl Fn(&str),
    deadline: Deadline,
) -> Result<(), SqlError> {
    let session = connect::to_database(instance, database, deadline)?;
    let due = format!(
        "{SHORT_LOCK_TIMEOUT}; select quote_ident(subname) as name from pg_subscription \
         where subsynccommit = '{DEFAULT}' and pg_has_role(subowner, 'usage') \
         and subdbid = (select oid from pg_database where datname = current_database()) order by 1"
    );
    let mut result = Ok(());
    for name in session.query(&due, deadline)?.iter().filter_map(|row| row.text("name")) {
        let alter = format!("{SHORT_LOCK_TIMEOUT}; alter subscription {name} set (synchronous_commit = on)");
        match session.query(&alter, deadline) {
            Ok(_) => raised(name),
            // One that is locked does not keep the others waiting.
            Err(refusal @ SqlError::Refused(_)) => result = Err(refusal),
            Err(error) => return Err(error),
        }
    }
    result
}

/// A name is in the encoding of the database where it was given. Unless that is UTF-8, the agent cannot log in by it.
fn subscription(row: &Row) -> Option<Subscription> {
    Some(Subscription {
        name: row.text("name").unwrap_or("?").to_owned(),
        database: row.text("database").unwrap_or("?").to_owned(),
        commit: row.get("commit")?,
        may_alter: row.is_true("may_alter") && row.text("database").is_some(),
        waits_for_standbys: row.is_true("waits_for_standbys"),
    })
}
