//! The network between the nodes: a bridge in the power switch's own namespace, one port per node and client.
//! Where the lab has sites, each has a bridge of its own with an uplink to that one.

use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::plan::PREFIX_LENGTH;
use crate::run;

const BRIDGE: &str = "switch0";
/// A node's number has that of its site in the hundreds.
pub(crate) const NODES_OF_A_SITE: usize = 100;
/// With a site's number after it, the port by which that site reaches everybody else.
pub(crate) const UPLINK: &str = "uplink_";
/// Packets that are taken off the wire end here.
const NOWHERE: &str = "nowhere0";
const POSTGRES_PORT: &str = "5432";
const LIMIT: Duration = Duration::from_secs(5);

/// Makes the bridge in the calling process's network namespace.
pub(crate) fn make_bridge() -> Result<()> {
    ip(&["link", "set", "lo", "up"])?;
    add_bridge(BRIDGE)?;
    // The drop action of `tc` is not in every kernel; this interface takes what is redirected to it.
    ip(&["link", "add", NOWHERE, "type", "veth", "peer", "name", "nowhere1"])?;
    ip(&["link", "set", NOWHERE, "up"])?;
    ip(&["link", "set", "nowhere1", "up"])
}

fn add_bridge(name: &str) -> Result<()> {
    ip(&["link", "add", name, "type", "bridge", "forward_delay", "0", "stp_state", "0"])?;
    ip(&["link", "set", name, "up"])
}

/// The bridge that the port belongs to. That of a site is made for its first node.
fn bridge_for(port: &str) -> Result<String> {
    let node = port.strip_prefix("port").and_then(|id| id.parse::<usize>().ok());
    let Some(site @ 1..) = node.map(|id| id / NODES_OF_A_SITE) else { return Ok(BRIDGE.to_owned()) };
    let [bridge, uplink, other_end] = ["switch", UPLINK, "site"].map(|name| format!("{name}{site}"));
    if !exists(&bridge)? {
        add_bridge(&bridge)?;
        ip(&["link", "add", &uplink, "type", "veth", "peer", "name", &other_end])?;
        ip(&["link", "set", "dev", &uplink, "master", BRIDGE, "up"])?;
        ip(&["link", "set", "dev", &other_end, "master", &bridge, "up"])?;
    }
    Ok(bridge)
}

/// What fails on a cable that is not cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leak {
    /// Nothing that the node sends arrives.
    FromNode,
    /// Nothing that is sent to the node arrives.
    ToNode,
    /// The node as a client of other nodes' PostgreSQL servers: a standby's link to its primary.
    ToServers,
}

impl Leak {
    /// The switch sees what comes from the node as incoming. Each leak has a number of its own, so that two can be there at
    /// once.
    fn filters(self) -> &'static [(&'static str, &'static str, &'static [&'static str])] {
        const ALL: &[&str] = &["protocol", "all", "u32", "match", "u32", "0", "0"];
        const REQUESTS: &[&str] = &[
            "protocol",
            "ip",
            "u32",
            "match",
            "ip",
            "protocol",
            "6",
            "0xff",
            "match",
            "ip",
            "dport",
            POSTGRES_PORT,
            "0xffff",
        ];
        const ANSWERS: &[&str] = &[
            "protocol",
            "ip",
            "u32",
            "match",
            "ip",
            "protocol",
            "6",
            "0xff",
            "match",
            "ip",
            "sport",
            POSTGRES_PORT,
            "0xffff",
        ];
        match self {
            Self::FromNode => &[("ingress", "1", ALL)],
            Self::ToNode => &[("egress", "2", ALL)],
            Self::ToServers => &[("ingress", "3", REQUESTS), ("egress", "4", ANSWERS)],
        }
    }
}

/// From now on these packets vanish.
pub(crate) fn spring(port: &str, leak: Leak) -> Result<()> {
    // It may be there from another leak, and stays.
    let _ = tc(&["qdisc", "add", "dev", port, "clsact"]);
    leak.filters().iter().try_for_each(|(direction, number, what)| {
        let place = ["filter", "add", "dev", port, direction, "pref", number];
        tc(&[&place[..], what, &["action", "mirred", "egress", "redirect", "dev", NOWHERE]].concat())
    })
}

/// Takes all of them back, if there are any.
pub(crate) fn stop_leaks(port: &str) {
    let _ = tc(&["qdisc", "del", "dev", port, "clsact"]);
}

/// Takes [`spring`] back.
pub(crate) fn stop_leak(port: &str, leak: Leak) -> Result<()> {
    leak.filters()
        .iter()
        .try_for_each(|(direction, number, _)| tc(&["filter", "del", "dev", port, direction, "pref", number]))
}

/// Lays a cable from the switch to the network namespace of the process (or thread) `pid`, where it is called eth0.
pub(crate) fn plug(port: &str, pid: u32) -> Result<()> {
    unplug(port)?;
    let pid = pid.to_string();
    ip(&["link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", &pid])?;
    heal(port)?;
    ip(&["link", "set", port, "up"])
}

/// Takes the cable away, from both ends at once.
pub(crate) fn unplug(port: &str) -> Result<()> {
    match exists(port)? {
        true => ip(&["link", "delete", port]),
        false => Ok(()),
    }
}

/// The switch's port fails: the carrier stays, packets vanish.
pub(crate) fn cut(port: &str) -> Result<()> {
    ip(&["link", "set", port, "nomaster"])
}

pub(crate) fn heal(port: &str) -> Result<()> {
    let [detour, ..] = detour_of(port);
    ip(&["link", "set", port, "master", &if exists(&detour)? { detour } else { bridge_for(port)? }])
}

/// The names of a port's own bridge, of the tap on that, and of the tap on the others' bridge.
fn detour_of(port: &str) -> [String; 3] {
    ["via", "near", "far"].map(|part| format!("{part}-{port}"))
}

/// Makes a bridge for this port alone. Returns the two taps between which a program has to carry the packets.
pub(crate) fn make_detour(port: &str) -> Result<[String; 2]> {
    let [detour, near, far] = detour_of(port);
    add_bridge(&detour)?;
    for (tap, bridge) in [(&near, detour), (&far, bridge_for(port)?)] {
        ip(&["tuntap", "add", "dev", tap, "mode", "tap"])?;
        ip(&["link", "set", "dev", tap, "master", &bridge, "up"])?;
    }
    Ok([near, far])
}

/// The same with a cable in place of the taps, which carries this rate in each direction.
pub(crate) fn make_narrow_detour(port: &str, rate: &str) -> Result<[String; 2]> {
    let [detour, near, far] = detour_of(port);
    add_bridge(&detour)?;
    ip(&["link", "add", &near, "type", "veth", "peer", "name", &far])?;
    for (end, bridge) in [(&near, detour), (&far, bridge_for(port)?)] {
        tc(&["qdisc", "add", "dev", end, "root", "tbf", "rate", rate, "burst", "256kb", "latency", "50ms"])?;
        ip(&["link", "set", "dev", end, "master", &bridge, "up"])?;
    }
    Ok([near, far])
}

/// A bridge passes packets to a tap only some time after a program has opened it.
pub(crate) fn forwards(tap: &str) -> Result<bool> {
    Ok(run::run(Command::new("bridge").args(["link", "show", "dev", tap]), LIMIT)?.stdout.contains("state forwarding"))
}

/// Moves the port there, unless it is cut or has no cable.
pub(crate) fn use_detour(port: &str) -> Result<()> {
    if exists(port)? && !is_cut(port)? { heal(port) } else { Ok(()) }
}

pub(crate) fn end_detour(port: &str) -> Result<()> {
    if exists(port)? && !is_cut(port)? {
        ip(&["link", "set", port, "master", &bridge_for(port)?])?;
    }
    detour_of(port).iter().try_for_each(|device| unplug(device))
}

pub(crate) fn is_cut(port: &str) -> Result<bool> {
    let output = run::run(Command::new("ip").args(["link", "show", "dev", port]), LIMIT)?;
    Ok(output.code == 0 && !output.stdout.contains(" master "))
}

/// Gives the end of the cable in the calling thread's namespace its address.
pub(crate) fn address_eth0(address: &str) -> Result<()> {
    ip(&["link", "set", "lo", "up"])?;
    ip(&["address", "add", &format!("{address}/{PREFIX_LENGTH}"), "broadcast", "+", "dev", "eth0"])?;
    ip(&["link", "set", "eth0", "up"])
}

/// Gives that end a hardware address that follows from its IP address. With a random one, a node that knew an earlier
/// machine at this address would send to the old one until its ARP entry expires, half a minute later.
pub(crate) fn fix_hardware_address(address: &str) -> Result<()> {
    let Ok(address) = address.parse::<Ipv4Addr>() else {
        return unexpected(format!("'{address}' is no IPv4 address"));
    };
    let [a, b, c, d] = address.octets();
    ip(&["link", "set", "eth0", "address", &format!("02:00:{a:02x}:{b:02x}:{c:02x}:{d:02x}")])
}

fn exists(port: &str) -> Result<bool> {
    Ok(run::run(Command::new("ip").args(["link", "show", "dev", port]), LIMIT)?.code == 0)
}

fn ip(args: &[&str]) -> Result<()> {
    check("ip", args)
}

fn tc(args: &[&str]) -> Result<()> {
    check("tc", args)
}

fn check(program: &str, args: &[&str]) -> Result<()> {
    let output = run::run(Command::new(program).args(args), LIMIT)?;
    match output.code {
        0 => Ok(()),
        _ => unexpected(format!("{program} {}: {}", args.join(" "), output.stderr.trim())),
    }
}
