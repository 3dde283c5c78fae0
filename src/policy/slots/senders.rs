//! Is the connection of a WAL sender that holds a standby's slot dead?
//!
//! A connection that ends without a reset leaves its sender for `wal_sender_timeout`. Its standby has given up by then,
//! and is refused its own slot. That follows each move of the virtual address, and each interruption of the network.
//!
//! | the connection | is |
//! |---|---|
//! | came to an address that this node no longer has | dead |
//! | has had a packet sent [`RETRANSMISSIONS`] times in vain | dead; if its standby lives, it connects anew |
//! | came from a node whose server Pacemaker is about to start | dead |
//! | anything else, or unknown | left alone: a slow or suspended standby still acknowledges packets |

use core::net::{IpAddr, SocketAddr};

/// Linux doubles its wait from 0.2 s, so the sixth is sent after 12 s. A standby as `node prepare` sets it up gives up
/// after ten.
const RETRANSMISSIONS: u32 = 6;

/// A TCP connection, as the kernel lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connection {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    /// How often the oldest unacknowledged packet was sent again.
    pub retransmissions: u32,
}

/// Why a connection is dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Death {
    #[error("its address {0} has left this node")]
    AddressLeft(IpAddr),
    #[error("{0} acknowledges no packets")]
    Unacknowledged(IpAddr),
    #[error("its standby is about to be started again")]
    StandbyStopped,
}

/// `has_address` is whether this node has the connection's local address, if that is known.
pub fn death(connection: &Connection, has_address: Option<bool>) -> Option<Death> {
    if has_address == Some(false) {
        Some(Death::AddressLeft(connection.local.ip()))
    } else if connection.retransmissions >= RETRANSMISSIONS {
        Some(Death::Unacknowledged(connection.remote.ip()))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_known_ends_a_sender() {
        let (local, remote) = ("192.0.2.100:5432".parse().unwrap(), "192.0.2.2:40000".parse().unwrap());
        let death = |retransmissions, has_address| death(&Connection { local, remote, retransmissions }, has_address);
        assert_eq!(death(0, Some(false)), Some(Death::AddressLeft(local.ip())));
        assert_eq!(death(6, Some(true)), Some(Death::Unacknowledged(remote.ip())));
        assert_eq!([death(5, Some(true)), death(0, None)], [None, None]);
    }
}
