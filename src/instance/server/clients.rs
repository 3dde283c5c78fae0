//! What the server reports about its clients.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::row::Row;
use super::session::Session;
use crate::sys::Deadline;

/// For each client's address, whether it has been connected for this long. One that is still logging in may be missing.
/// `None` if the server does not tell.
pub fn are_older_than(session: &Session, age: Duration, deadline: Deadline) -> Option<BTreeMap<SocketAddr, bool>> {
    session.is_true("select pg_has_role('pg_read_all_stats', 'usage')", deadline).ok().filter(|may| *may)?;
    // The clock may have been set back since a login.
    let sql = format!(
        "select host(client_addr) as host, client_port, abs(extract(epoch from now() - backend_start)) >= {} as is_old \
         from pg_stat_get_activity(null) where client_port > 0",
        age.as_secs()
    );
    let address = |row: &Row| Some(SocketAddr::new(row.get::<IpAddr>("host")?, row.get("client_port")?));
    Some(
        session
            .query(&sql, deadline)
            .ok()?
            .iter()
            .filter_map(|row| Some((address(row)?, row.is_true("is_old"))))
            .collect(),
    )
}
