//! Logins that wait for a lock on a system catalog or a database.
//!
//! The backend may take those locks before it reads the session's `lock_timeout`, and does not notice that its client has
//! left (`InitPostgres` in postinit.c). Each login that the agent gives up would keep a connection until the lock is
//! released. So it begins none while an earlier one waits.

use std::time::Duration;

use super::error::SqlError;
use crate::instance::Instance;
use crate::instance::process::marks::{self, Mark};
use crate::instance::process::processes;
use crate::policy::login::Place;
use crate::types::{PSQL_OPTIONS, as_user, stable_hash};

/// The reason given when logins wait for a lock. On a standby that has lost its primary, only a promotion ends the
/// transaction.
pub(in crate::instance) const LOCKED: &str =
    "its logins wait for a lock on a system catalog or the database; end the transaction that holds it, on the primary";

/// Most catalogs belong to one database, so another one can tell who holds the lock.
pub(super) const OTHER_DATABASE: &str = "template1";

/// Every refusal renews the mark.
const MARKED_FOR: Duration = Duration::from_secs(3600);

fn name_of_mark(instance: &Instance) -> String {
    stable_hash(&instance.data_directory().to_string_lossy()).to_string()
}

/// The process of an earlier login to this database that still waits.
pub(super) fn earlier_login(instance: &Instance, database: &str) -> Option<i32> {
    if !marks::is_on(Mark::Locked, instance) {
        return None;
    }
    let waiting = processes::waiting_logins(instance);
    if waiting.is_empty() {
        marks::withdraw(Mark::Locked, &name_of_mark(instance));
    }
    own_among(instance, &waiting, database)
}

/// The process of the login that has just been given up, if that is for a lock. Another login that waits shows as much.
pub(super) fn waiting_login(instance: &Instance, database: &str) -> Option<i32> {
    let waiting = processes::waiting_logins(instance);
    own_among(instance, &waiting, database).or(waiting.first().map(|(pid, _)| *pid))
}

fn own_among(instance: &Instance, waiting: &[(i32, String)], database: &str) -> Option<i32> {
    let names = format!(" {} {database} ", instance.parameters.pguser);
    waiting.iter().find(|(_, title)| title.contains(&names)).map(|(pid, _)| *pid)
}

/// Has later logins look for this one first. Only root may write the mark, and the next monitor does.
pub(super) fn mark(instance: &Instance) {
    let _ = marks::publish(Mark::Locked, instance, &name_of_mark(instance), MARKED_FOR);
}

/// The query for the process that `waiter` waits for. On a standby it is the startup process, which must not be ended. A
/// prepared transaction has the process id 0.
pub(super) fn query_for_holder(waiter: i32) -> String {
    format!("select min(pid) from unnest(pg_blocking_pids({waiter})) pid where pid > 0 and not pg_is_in_recovery()")
}

pub(super) fn refusal(instance: &Instance, place: &Place, holder: Option<i32>) -> SqlError {
    let Some(pid) = holder else { return SqlError::Refused(LOCKED.to_owned()) };
    let (psql, port) = (instance.program("psql").display().to_string(), place.port.to_string());
    let sql = format!("select pg_terminate_backend({pid})");
    let words =
        [&[psql.as_str()][..], &PSQL_OPTIONS, &["-h", &place.host, "-p", &port, "-d", OTHER_DATABASE, "-c", &sql]];
    let cure = as_user(&instance.parameters.system_user, &words.concat());
    SqlError::Refused(format!(
        "its logins wait for a lock of process {pid}; let that finish, or end it on that node: {cure}"
    ))
}
