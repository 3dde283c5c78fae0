//! What the server reports about its clients.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::row::Row;
use super::session::Session;
use crate::sys::Deadline;

/// The addresses of the clients that have been connected for this long. `None` if the server does not tell.
pub fn older_than(session: &Session, age: Duration, deadline: Deadline) -> Option<BTreeSet<SocketAddr>> {
    session.is_true("select pg_has_role('pg_read_all_stats', 'usage')", deadline).ok().filter(|may| *may)?;
    // The clock may have been set back since a login.
    let sql = format!(
        "select host(client_addr) as host, client_port from pg_stat_get_activity(null) \
         where client_port > 0 and abs(extract(epoch from now() - backend_start)) >= {}",
        age.as_secs()
    );
    let address = |row: &Row| Some(SocketAddr::new(row.get::<IpAddr>("host")?, row.get("client_port")?));
    Some(session.query(&sql, deadline).ok()?.iter().filter_map(address).collect())
}
