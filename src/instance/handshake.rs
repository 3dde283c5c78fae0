//! Whether a port can be reached. The other machine's kernel answers, however busy its server is. Nothing is sent, and
//! PostgreSQL logs no error for such a connection.

use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::sys::{Deadline, each_concurrently, in_time};

/// Enough for a first packet that is not lost.
pub const BRIEF: Duration = Duration::from_millis(200);

/// TCP repeats a lost one after a second.
pub const FOR_A_LOST_PACKET: Duration = Duration::from_millis(1300);

/// Whether any address of the host accepts a connection. `None` for a Unix socket, or a name that is not resolved within
/// `time_limit`.
pub fn is_accepted(host: &str, port: u16, time_limit: Duration) -> Option<bool> {
    if host.is_empty() || host.starts_with(['/', '@']) {
        return None;
    }
    let addresses: Vec<SocketAddr> = if let Ok(address) = host.parse::<IpAddr>() {
        vec![(address, port).into()]
    } else {
        let name = (host.to_owned(), port);
        in_time(Deadline::after(time_limit), move || name.to_socket_addrs())?.ok()?.collect()
    };
    Some(
        each_concurrently(&addresses, |address| TcpStream::connect_timeout(address, time_limit).is_ok())
            .contains(&true),
    )
}
