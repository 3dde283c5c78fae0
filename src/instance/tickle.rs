//! The packet that makes a client find out that its connection has ended: see [`crate::policy::clients::connections`].
//!
//! It is a SYN-ACK whose numbers are 0. Linux's connection tracking takes a plain ACK with wrong numbers for invalid, so NAT
//! would not pass that on. It ignores a SYN-ACK on an established connection (`tcp_conntracks` in nf_conntrack_proto_tcp.c),
//! and the client answers it with an ACK (RFC 5961, section 4).

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::sys::socket::sockopt::SendTimeout;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrStorage, bind, sendto, setsockopt, socket,
};
use nix::sys::time::TimeVal;

use crate::policy::clients::connections::Clients;
use crate::sys::Deadline;

/// The length of a TCP header without options.
const HEADER: usize = 20;

/// Sends each client one packet in the name of `server`. Returns the last error, if a machine was left out.
pub fn send(server: SocketAddr, clients: &Clients, deadline: Deadline) -> io::Result<()> {
    let mut result = Ok(());
    for (host, ports) in clients.iter().take_while(|_| !deadline.has_passed()) {
        if let Err(error) = send_to_machine(server, *host, ports) {
            result = Err(io::Error::other(format!("cannot send packets from {} to {host}: {error}", server.ip())));
        }
    }
    result
}

/// Each machine gets a socket of its own, since the packets for one that is gone fill its buffer.
fn send_to_machine(server: SocketAddr, host: IpAddr, ports: &BTreeSet<u16>) -> io::Result<()> {
    let family = if server.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    let raw = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Tcp)?;
    setsockopt(&raw, SendTimeout, &TimeVal::new(0, 100_000))?;
    // A raw socket has no ports. The kernel adds the IP header.
    let without_port = |address| SockaddrStorage::from(SocketAddr::new(address, 0));
    bind(raw.as_raw_fd(), &without_port(server.ip()))?;
    for &port in ports {
        let packet = syn_ack(server, SocketAddr::new(host, port));
        sendto(raw.as_raw_fd(), &packet, &without_port(host), MsgFlags::empty())?;
    }
    Ok(())
}

/// The header of RFC 9293, section 3.1.
fn syn_ack(from: SocketAddr, to: SocketAddr) -> [u8; HEADER] {
    const FIVE_WORDS_SYN_ACK: [u8; 2] = [0x50, 0x12];
    const WINDOW: u16 = 1234;
    let mut header = [0; HEADER];
    header[..2].copy_from_slice(&from.port().to_be_bytes());
    header[2..4].copy_from_slice(&to.port().to_be_bytes());
    header[12..14].copy_from_slice(&FIVE_WORDS_SYN_ACK);
    header[14..16].copy_from_slice(&WINDOW.to_be_bytes());
    // The pseudo-headers of IPv4 and IPv6 differ only in zeros and in their order, which the sum ignores.
    let protocol_and_length = [0, 6, 0, 20];
    let sum = checksum(&[&octets(from.ip())[..], &octets(to.ip()), &protocol_and_length, &header].concat());
    header[16..18].copy_from_slice(&sum.to_be_bytes());
    header
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

/// The Internet checksum (RFC 1071) of an even number of bytes.
fn checksum(bytes: &[u8]) -> u16 {
    let mut sum = 0_u16;
    for word in bytes.as_chunks().0 {
        let (low, carry) = sum.overflowing_add(u16::from_be_bytes(*word));
        sum = low + u16::from(carry);
    }
    !sum
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::{ErrorKind, Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::process::Command;
    use std::time::Duration;

    use nix::sched::{CloneFlags, setns, unshare};

    use super::*;

    /// A network namespace, which only this thread and its programs enter.
    struct Machine(File);

    impl Machine {
        fn new() -> Machine {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            let machine = Machine(File::open("/proc/thread-self/ns/net").unwrap());
            machine.run("ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad");
            machine
        }

        fn enter(&self) {
            setns(&self.0, CloneFlags::CLONE_NEWNET).unwrap();
        }

        fn run(&self, script: &str) {
            self.enter();
            assert!(Command::new("sh").args(["-ec", script]).status().unwrap().success(), "{script}");
        }

        /// The router has the address 1 in the network, and the machine 2.
        fn attach(&self, router: &Machine, link: &str, (network, bits): (&str, u8)) {
            let own = format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd());
            router.run(&format!(
                "ip link add {link} type veth peer name eth0 netns {own}
                 ip addr add {network}1/{bits} dev {link}; ip link set {link} up"
            ));
            self.run(&format!(
                "ip addr add {network}2/{bits} dev eth0; ip link set eth0 up; ip route add default via {network}1"
            ));
        }
    }

    /// The client's end, the server's end, and the client's address as the server sees it.
    fn connect(client: &Machine, listener: &TcpListener) -> (TcpStream, TcpStream, SocketAddr) {
        client.enter();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        near.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        let (far, peer) = listener.accept().unwrap();
        assert_ne!(peer.ip(), near.local_addr().unwrap().ip(), "the router does not translate");
        (near, far, peer)
    }

    fn wakes_through_nat(inside: (&str, u8), outside: (&str, u8)) {
        let [client, router, lost, successor] = [(); 4].map(|()| Machine::new());
        router.run(
            "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
             nft 'add table inet t; add chain inet t out { type nat hook postrouting priority 100; }
                  add rule inet t out oifname outside masquerade
                  add chain inet t through { type filter hook forward priority 0; }
                  add rule inet t through ct state invalid drop'",
        );
        client.attach(&router, "inside", inside);
        lost.attach(&router, "outside", outside);
        let server = SocketAddr::new(format!("{}2", outside.0).parse().unwrap(), 5432);
        // Whether the router passes a packet may depend on the connection's random sequence numbers.
        let listener = TcpListener::bind(server).unwrap();
        let waiting = [(); 16].map(|()| connect(&client, &listener));

        // The router would forget its translations if it lost its own link.
        let own = format!("/proc/{}/fd/{}", std::process::id(), successor.0.as_raw_fd());
        lost.run(&format!("ip link set eth0 netns {own}"));
        successor.run(&format!("ip addr add {}/{} dev eth0; ip link set eth0 up", server.ip(), outside.1));
        let (mut healthy, mut served, healthy_peer) = connect(&client, &TcpListener::bind(server).unwrap());

        let ports = waiting.iter().map(|(_, _, peer)| peer.port()).chain([healthy_peer.port()]);
        let clients = [(healthy_peer.ip(), ports.collect())].into();
        lost.enter();
        let refused = send(server, &clients, Deadline::after(Duration::from_secs(10))).unwrap_err();
        assert!(refused.to_string().contains("Cannot assign requested address"), "{refused}");
        successor.enter();
        send(server, &clients, Deadline::after(Duration::from_secs(10))).unwrap();
        for (mut near, _unheard, _) in waiting {
            assert_eq!(near.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        }
        served.write_all(b"1").unwrap();
        assert_eq!(healthy.read(&mut [0]).unwrap(), 1);
    }

    #[test]
    #[ignore = "needs root and nft"]
    fn a_client_behind_nat_is_woken_and_a_served_one_is_not_disturbed() {
        wakes_through_nat(("198.51.100.", 24), ("192.0.2.", 24));
    }

    #[test]
    #[ignore = "needs root and nft"]
    fn the_same_with_ipv6() {
        wakes_through_nat(("2001:db8:1::", 64), ("2001:db8:2::", 64));
    }
}
