//! The kernel's list of the TCP connections that their clients take for open.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

use crate::policy::slots::senders::Connection;
use crate::sys::Deadline;

const ESTABLISHED: &str = "01";
/// The server has closed it, but the client does not know. That lasts if the server's address has left the node.
const FIN_WAIT1: &str = "04";

/// The connection from this client to this port. A busy server has thousands, so they are not collected.
pub fn find(client: SocketAddr, port: u16) -> Option<Connection> {
    let file = File::open(if client.is_ipv4() { "/proc/net/tcp" } else { "/proc/net/tcp6" }).ok()?;
    let mut all = BufReader::new(file).lines().map_while(Result::ok).filter_map(|line| connection(&line));
    all.find(|it| it.remote == client && it.local.port() == port)
}

/// The connections to this port, as far as they are read by the deadline.
pub fn to_port(port: u16, deadline: Deadline) -> Vec<Connection> {
    let mut found = Vec::new();
    for file in ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| File::open(path).ok()) {
        let lines = BufReader::new(file).lines().map_while(Result::ok).take_while(|_| !deadline.has_passed());
        found.extend(lines.filter_map(|line| connection(&line)).filter(|it| it.local.port() == port));
    }
    found
}

/// The columns are those of `get_tcp4_sock` in tcp_ipv4.c.
fn connection(line: &str) -> Option<Connection> {
    let columns: Vec<_> = line.split_whitespace().take(7).collect();
    let [_, local, remote, ESTABLISHED | FIN_WAIT1, _, _, retransmissions] = columns[..] else { return None };
    let retransmissions = u32::from_str_radix(retransmissions, 16).ok()?;
    Some(Connection { local: endpoint(local)?, remote: endpoint(remote)?, retransmissions })
}

/// The address is printed in words of 32 bits, each in this machine's order of bytes.
fn endpoint(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..address.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(short) => IpAddr::from(short),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_kernel_lists_a_connection_as_it_is_read() {
        let listener = TcpListener::bind("127.0.0.2:0").unwrap();
        let local = listener.local_addr().unwrap();
        let client = TcpStream::connect(local).unwrap();
        let (_server, remote) = listener.accept().unwrap();
        assert_eq!(find(remote, local.port()), Some(Connection { local, remote, retransmissions: 0 }));
        assert_eq!(find(local, local.port()), None);
        drop(client);
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn a_long_address_and_retransmissions_are_read() {
        let line = "3: B80D0120000000000000000001000000:1538 B80D0120000000000000000002000000:9C40 01 \
                    00000100:00000000 01:00000200 0000000A 105 0 4711";
        let (local, remote) = ("[2001:db8::1]:5432".parse().unwrap(), "[2001:db8::2]:40000".parse().unwrap());
        assert_eq!(connection(line), Some(Connection { local, remote, retransmissions: 10 }));
    }
}
