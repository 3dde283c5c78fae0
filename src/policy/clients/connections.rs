//! The connections of the virtual addresses, which a new primary needs to wake their clients.
//!
//! A lost node closes no connection, and a client that waits for an answer sends nothing that could be refused. So the
//! primary keeps giving the other nodes this list. The node that gets an address sends each client a TCP packet with
//! a wrong sequence number. The client answers with the right one, and the kernel resets the connection. One that is
//! alive is not disturbed, so an outdated list does no harm.
//!
//! In the text, `@` marks a server's address. Each client's address after it has its ports in ascending order, as the
//! differences between them: `@192.0.2.100:5432 192.0.2.7=40000,2,6`.

use core::net::{IpAddr, SocketAddr};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The most connections in a list.
pub const MOST: usize = 10_000;

/// The longest text. It is a program's argument, of which Linux allows 128 kB.
const LONGEST: usize = 120_000;

/// The ports of each client's machine.
pub type Clients = BTreeMap<IpAddr, BTreeSet<u16>>;

/// The clients of each address and port of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connections(pub BTreeMap<SocketAddr, Clients>);

impl Connections {
    /// Lists pairs of a server and a client as far as the limits allow. Also returns how many are left out.
    pub fn within_limits(pairs: impl IntoIterator<Item = (SocketAddr, SocketAddr)>) -> (Self, usize) {
        let (mut list, mut length, mut left_out) = (Self::default(), 0, 0);
        for (number, (server, client)) in pairs.into_iter().enumerate() {
            let known = list.0.get(&server);
            if known.is_none() {
                length += format!(" @{server}").len();
            }
            if !known.is_some_and(|clients| clients.contains_key(&client.ip())) {
                length += format!(" {}", client.ip()).len();
            }
            length += ",65535".len();
            if number < MOST && length <= LONGEST {
                list.0.entry(server).or_default().entry(client.ip()).or_default().insert(client.port());
            } else {
                left_out += 1;
            }
        }
        (list, left_out)
    }

    /// All connections that any of the lists has.
    pub fn merged(lists: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for (server, clients) in lists.into_iter().flat_map(|list| list.0) {
            for (host, ports) in clients {
                all.0.entry(server).or_default().entry(host).or_default().extend(ports);
            }
        }
        all
    }

    pub fn from_text(text: &str) -> Option<Self> {
        let (mut pairs, mut server) = (Vec::new(), None);
        for word in text.split_whitespace() {
            if let Some(address) = word.strip_prefix('@') {
                server = Some(address.parse().ok()?);
                continue;
            }
            let (host, differences) = word.split_once('=')?;
            let (host, mut port) = (host.parse().ok()?, 0_u16);
            for difference in differences.split(',') {
                port = port.checked_add(difference.parse().ok()?)?;
                pairs.push((server?, SocketAddr::new(host, port)));
            }
        }
        if pairs.is_empty() { None } else { Some(Self::within_limits(pairs).0) }
    }
}

impl fmt::Display for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (server, clients)) in self.0.iter().enumerate() {
            write!(f, "{}@{server}", if number == 0 { "" } else { " " })?;
            for (host, ports) in clients {
                write!(f, " {host}")?;
                let (mut separator, mut previous) = ('=', 0);
                for &port in ports {
                    write!(f, "{separator}{}", port - previous)?;
                    (separator, previous) = (',', port);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(count: u16, client: impl Fn(u16) -> String) -> (Connections, usize) {
        let server = "192.0.2.100:5432".parse().unwrap();
        Connections::within_limits((0..count).map(|number| (server, client(number).parse().unwrap())))
    }

    #[test]
    fn ports_are_written_as_differences() {
        let (list, _) = listed(3, |number| format!("192.0.2.7:{}", [40_008, 40_000, 40_002][usize::from(number)]));
        assert_eq!(list.to_string(), "@192.0.2.100:5432 192.0.2.7=40000,2,6");
    }

    #[test]
    fn an_outdated_list_hides_no_newer_one() {
        let list = |ports| Connections::from_text(&format!("@192.0.2.100:5432 192.0.2.7={ports}")).unwrap();
        assert_eq!(Connections::merged([list("40000,2"), list("30000,10000")]), list("30000,10000,2"));
    }

    #[test]
    fn the_limits_are_those_of_the_manual() {
        assert_eq!(listed(10_001, |number| format!("192.0.2.7:{}", 30_000 + number)).1, 1);

        let own_machine = |number| format!("192.168.{}.{}:60000", 100 + number / 100, 100 + number % 100);
        assert_eq!(listed(5_400, own_machine).1, 0);
        let (list, left_out) = listed(10_000, own_machine);
        assert!(left_out > 0 && list.to_string().len() <= LONGEST);
        assert_eq!(Connections::from_text(&list.to_string()), Some(list));
    }

    #[test]
    fn nothing_of_a_malformed_text_is_used() {
        for rest in ["", "192.0.2.7", "192.0.2.7=", "192.0.2.7=65535,1", "192.0.2.7=1 example.com=1"] {
            assert_eq!(Connections::from_text(&format!("@192.0.2.100:5432 {rest}")), None, "{rest}");
        }
        assert_eq!(Connections::from_text("192.0.2.7=1"), None);
    }
}
