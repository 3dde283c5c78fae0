//! Can clients and standbys reach a primary that has this `listen_addresses`?
//!
//! Every server starts as a standby, while the virtual address is on another node or nowhere. PostgreSQL only warns of an
//! address that it cannot bind, and does not try again at the promotion.
//!
//! | the list | reaches the primary |
//! |---|---|
//! | has nothing but loopback addresses | never |
//! | has `*`, or the wildcard of the address's family | always |
//! | has the virtual address, or a name that may stand for it | only under `ip_nonlocal_bind` |
//! | any other | only where there is no virtual address |

use core::net::IpAddr;
use std::fmt;

/// Where a primary would not listen. It is printed after the node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    AnyNetwork,
    VirtualAddress(IpAddr),
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lack::AnyNetwork => f.write_str(" from another machine"),
            Lack::VirtualAddress(address) => write!(f, " at {address}, which a server lacks when it starts"),
        }
    }
}

fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(|entry| entry.trim().trim_matches('"'))
}

fn is_loopback(entry: &str) -> bool {
    matches!(entry, "" | "localhost") || entry.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Whether the list has the wildcard for all families of addresses.
pub fn is_everywhere(list: &str) -> bool {
    entries(list).any(|entry| entry == "*")
}

/// Whether a server listens on this address whenever its node has it.
pub fn has_wildcard_for(list: &str, address: IpAddr) -> bool {
    let is_of_family = |ip: IpAddr| ip.is_unspecified() && ip.is_ipv4() == address.is_ipv4();
    is_everywhere(list) || entries(list).any(|entry| entry.parse().is_ok_and(is_of_family))
}

/// Whether the list shows that its server is meant to be reached at this address.
pub fn is_meant_for(list: &str, address: IpAddr) -> bool {
    has_wildcard_for(list, address) || entries(list).any(|entry| entry.parse() == Ok(address))
}

/// Applies the rules.
pub fn lack(list: &str, virtual_addresses: &[IpAddr], binds_nonlocal: bool) -> Option<Lack> {
    if entries(list).all(is_loopback) {
        return Some(Lack::AnyNetwork);
    }
    let may_name = |address: IpAddr| {
        entries(list).any(|entry| entry.parse().map_or(!is_loopback(entry), |ip: IpAddr| ip == address))
    };
    let is_bound = |address: IpAddr| has_wildcard_for(list, address) || (binds_nonlocal && may_name(address));
    virtual_addresses.iter().copied().find(|address| !is_bound(*address)).map(Lack::VirtualAddress)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wildcard_covers_an_address_that_comes_later() {
        let address: IpAddr = "192.0.2.100".parse().unwrap();
        let missed = Some(Lack::VirtualAddress(address));
        for (list, plainly, with_nonlocal_bind, without_address) in [
            ("*", None, None, None),
            ("::1, *", None, None, None),
            ("0.0.0.0", None, None, None),
            ("::", missed, missed, None),
            ("localhost,srv1,192.0.2.100", missed, None, None),
            ("localhost, db.example.org", missed, None, None),
            ("localhost,192.0.2.1", missed, missed, None),
            ("localhost, 127.0.1.1", Some(Lack::AnyNetwork), Some(Lack::AnyNetwork), Some(Lack::AnyNetwork)),
            ("", Some(Lack::AnyNetwork), Some(Lack::AnyNetwork), Some(Lack::AnyNetwork)),
        ] {
            let found = [lack(list, &[address], false), lack(list, &[address], true), lack(list, &[], false)];
            assert_eq!(found, [plainly, with_nonlocal_bind, without_address], "{list}");
        }
    }
}
