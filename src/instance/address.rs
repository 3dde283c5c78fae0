//! Which server answers at a virtual address.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::time::Duration;

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;

use super::Instance;
use super::peer::{Route, SQL};
use crate::policy::clients::pgbouncer::Handshake;
use crate::sys::{Deadline, Program};

/// A packet that is sent while the address moves is lost, and TCP would repeat it only after a second.
const HANDSHAKE: Duration = Duration::from_millis(100);
/// Enough within a network. It bounds how late the arrival of the address is noticed.
const QUICK_HANDSHAKE: Duration = Duration::from_millis(10);
const ANSWER: Duration = Duration::from_secs(2);

/// Only `pg_monitor` sees `sync_state`; for other roles any standby counts.
const COMMITTING: &str = "select (extract(epoch from pg_postmaster_start_time()) * 1e6)::int8 as started \
    where not pg_is_in_recovery() and (current_setting('synchronous_standby_names') = '' or exists (select from \
    pg_stat_replication where application_name <> 'pgbaton' and sync_state is distinct from 'async'))";

/// Whether this node has the address. A `bind` would not tell under `ip_nonlocal_bind`.
pub fn is_local(address: IpAddr) -> bool {
    is_here(address) == Some(true) || has_local_route(address, Deadline::after(ANSWER))
}

/// An alias address in Google's cloud may be on no interface, and only have such a route. No packet is sent.
fn has_local_route(address: IpAddr, deadline: Deadline) -> bool {
    let route = Program::new("ip").args(["route", "get", &address.to_string()]).run(deadline);
    route.is_ok_and(|route| route.starts_with("local "))
}

/// Whether an interface has it, or `None` if that cannot be found out. All of 127.0.0.0/8 is local, though only one
/// address is listed.
pub fn is_here(address: IpAddr) -> Option<bool> {
    let is_it = |found: SockaddrStorage| match address {
        IpAddr::V4(wanted) => found.as_sockaddr_in().is_some_and(|it| it.ip() == wanted),
        IpAddr::V6(wanted) => found.as_sockaddr_in6().is_some_and(|it| it.ip() == wanted),
    };
    Some(address.is_loopback() || getifaddrs().ok()?.filter_map(|interface| interface.address).any(is_it))
}

/// The way to whichever server has an address.
#[derive(Clone, Debug)]
pub struct Probe {
    instance: Instance,
    address: IpAddr,
    route: Result<Route, String>,
}

impl Probe {
    pub fn new(instance: &Instance, address: IpAddr, deadline: Deadline) -> Self {
        let route = Route::upstream(instance, deadline).map(|route| route.to(instance, &address.to_string(), deadline));
        Probe { instance: instance.clone(), address, route }
    }

    /// It runs no program. The connection is closed at once, since a server that shuts down would wait for it.
    pub fn handshake(&self) -> Handshake {
        let Ok(port) = self.instance.parameters.pgport() else { return Handshake::Unanswered };
        match TcpStream::connect_timeout(&(self.address, port).into(), QUICK_HANDSHAKE) {
            Ok(_) => Handshake::Accepted,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Handshake::Refused,
            Err(_) => Handshake::Unanswered,
        }
    }

    /// When the server there has started, if it is a primary that can commit. This node's own server is asked through
    /// its socket, since `pg_hba.conf` may keep a node from replicating from itself.
    pub fn committing_server(&self) -> Result<u64, String> {
        let port = self.instance.parameters.pgport().map_err(|error| error.to_string())?;
        TcpStream::connect_timeout(&(self.address, port).into(), HANDSHAKE).map_err(|error| error.to_string())?;
        let route = match is_local(self.address) {
            true => Route::local(&self.instance).ok_or("the server does not run")?,
            false => self.route.clone()?,
        };
        let answer = route.ask(&self.instance, &[SQL], &[COMMITTING.to_owned()], Deadline::after(ANSWER))?;
        answer.get("started").ok_or_else(|| "it is a standby, or its commits wait".to_owned())
    }
}

/// The processes of the clients of this node's server. `None` unless it is a primary.
pub fn local_backends(instance: &Instance) -> Option<Vec<u32>> {
    let sql = "select pid from pg_stat_activity where datid is not null and not pg_is_in_recovery()".to_owned();
    let answer = Route::local(instance)?.ask(instance, &[SQL], &[sql], Deadline::after(ANSWER)).ok()?;
    let pids: Vec<_> = answer.all("pid").iter().filter_map(|pid| pid.parse().ok()).collect();
    (!pids.is_empty()).then_some(pids)
}
