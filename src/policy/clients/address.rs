//! Which resources make up a virtual address, and how long may one take to move?
//!
//! 1. The agent tells, whether a primitive or its template names it. An address may have several parts, usually in a
//!    group: one tells the cloud where to send the packets, and another puts the address on an interface.
//! 2. `azure-lb` only answers a load balancer's health probe. It moves like an address, but has no IP address.
//! 3. Any other agent with a parameter `ip` may be an address, or a firewall rule for one. Clients are expected at that
//!    address, but the resource's constraints are neither judged nor changed.
//! 4. A cloud may take a minute to move an address, so whatever waits for one waits that much longer.

use core::net::IpAddr;
use std::time::Duration;

use crate::policy::overview::definition::Pairs;
use crate::types::span;

/// Rule 4.
const CLOUD_MOVE: Duration = Duration::from_secs(60);

/// A cloud's move, and the default of `pgbouncer_timeout` for the rest of the switchover.
pub const CLOUD_PAUSE: Duration = Duration::from_secs(90);

/// How an agent brings packets to its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `IPaddr` and `IPaddr2`.
    Interface,
    /// `IPv6addr`.
    Ipv6Interface,
    /// `awsvip`, which leaves the interface alone.
    AwsSecondary,
    /// `aws-vpc-move-ip`.
    AwsRoute,
    /// `gcp-vpc-move-vip`.
    GcpAlias,
    /// `azure-lb`; rule 2.
    AzureProbe,
    /// Rule 3.
    Other,
}

impl Kind {
    /// `None` for a resource that has nothing to do with an address. `values` are its parameters.
    pub fn of(class: &str, agent: &str, values: &Pairs) -> Option<Self> {
        match agent {
            // A fence device's `ip` is that of a BMC.
            _ if class == "stonith" => None,
            "IPv6addr" => Some(Kind::Ipv6Interface),
            "awsvip" => Some(Kind::AwsSecondary),
            "aws-vpc-move-ip" => Some(Kind::AwsRoute),
            "gcp-vpc-move-vip" => Some(Kind::GcpAlias),
            "azure-lb" => Some(Kind::AzureProbe),
            _ if agent.starts_with("IPaddr") => Some(Kind::Interface),
            _ if values.contains_key("ip") => Some(Kind::Other),
            _ => None,
        }
    }

    /// The address among a resource's parameters, without its prefix length. A range of addresses is none.
    pub fn host(self, values: &Pairs) -> Option<&str> {
        let value = |name: &str| values.get(name).map(|it| it.trim()).filter(|it| !it.is_empty());
        match self {
            Kind::Interface | Kind::Other => value("ip"),
            Kind::Ipv6Interface => value("ipv6addr")?.split('/').next(),
            Kind::AwsSecondary => value("secondary_private_ip"),
            // `address` is the deprecated name.
            Kind::AwsRoute => value("ip").or(value("address")),
            Kind::GcpAlias => {
                let range = value("alias_ip")?;
                let host = range.strip_suffix("/32").unwrap_or(range);
                if host.contains('/') { None } else { Some(host) }
            }
            Kind::AzureProbe => None,
        }
    }

    /// The timeouts of `start` and `stop` in the meta-data of a cloud's agent.
    fn advised_timeouts(self) -> Option<[Duration; 2]> {
        let seconds = match self {
            Kind::AwsSecondary => [30, 30],
            Kind::AwsRoute => [180, 180],
            Kind::GcpAlias => [300, 15],
            Kind::AzureProbe => [20, 20],
            Kind::Interface | Kind::Ipv6Interface | Kind::Other => return None,
        };
        Some(seconds.map(Duration::from_secs))
    }

    pub fn is_of_cloud(self) -> bool {
        self.advised_timeouts().is_some()
    }

    /// Rule 3.
    pub fn is_known(self) -> bool {
        self != Kind::Other
    }
}

/// A primitive that is a virtual address, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub id: String,
    pub kind: Kind,
    /// The address as it is written.
    pub host: Option<String>,
    /// What constraints should name: its group if that holds nothing but addresses, or else itself.
    pub whole: String,
    pub start: Limit,
    pub stop: Limit,
    /// The resource, and its meta attribute, that keep Pacemaker from moving it.
    pub unmanaged_by: Option<(String, &'static str)>,
}

/// How long Pacemaker lets an action run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    pub timeout: Duration,
    /// The id of its `op`, if the primitive or its template has one.
    pub operation: Option<String>,
}

impl Part {
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.as_ref()?.parse().ok()
    }

    /// Whether the cloud sends packets to a node that does not take them as its own.
    pub fn lacks_interface(&self, all: &[Part]) -> bool {
        let has_it = |other: &Part| matches!(other.kind, Kind::Interface | Kind::Other) && other.host == self.host;
        self.kind == Kind::AwsSecondary && self.host.is_some() && !all.iter().any(has_it)
    }

    /// The actions that get less time than a cloud's agent asks for, each with that time.
    pub fn short_timeouts(&self) -> Vec<(&'static str, &Limit, Duration)> {
        let Some([start, stop]) = self.kind.advised_timeouts() else { return Vec::new() };
        let mut all = vec![("start", &self.start, start), ("stop", &self.stop, stop)];
        all.retain(|(_, limit, advised)| limit.timeout < *advised);
        all
    }
}

/// The IP addresses of these parts, each once.
pub fn ips<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Vec<IpAddr> {
    let mut all = Vec::new();
    for ip in parts.into_iter().filter_map(Part::ip) {
        if !all.contains(&ip) {
            all.push(ip);
        }
    }
    all
}

/// Rule 4: how long to wait for these parts, if `usual` is enough for an address that moves by ARP.
pub fn time_limit(parts: &[Part], usual: Duration) -> Duration {
    if parts.iter().any(|part| part.kind.is_of_cloud()) { usual + CLOUD_MOVE } else { usual }
}

/// Why a pause of PgBouncer that lasts `longest` may end before the address has moved.
pub fn outlasts_pause(parts: &[Part], longest: Duration) -> Option<String> {
    let slow = parts.iter().find(|part| part.kind.is_of_cloud())?;
    if longest >= CLOUD_PAUSE {
        return None;
    }
    Some(format!(
        "pgbouncer_timeout is {}, and {} may take a minute to move: clients fail if the pause ends first; set it to {}",
        span(longest),
        slow.id,
        CLOUD_PAUSE.as_secs()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(agent: &str, name: &str, value: &str) -> Option<Part> {
        let values = Pairs::from([(name.to_owned(), value.to_owned())]);
        let kind = Kind::of("ocf", agent, &values)?;
        let (id, limit) = (agent.to_owned(), Limit { timeout: Duration::from_secs(20), operation: None });
        let host = kind.host(&values).map(str::to_owned);
        Some(Part { whole: id.clone(), id, kind, host, start: limit.clone(), stop: limit, unmanaged_by: None })
    }

    #[test]
    fn each_agent_has_its_own_parameter() {
        for (agent, name, value, expected) in [
            ("IPaddr", "ip", " 192.0.2.100 ", Some("192.0.2.100")),
            ("IPaddr2", "ip", "2001:db8::1", Some("2001:db8::1")),
            ("IPv6addr", "ipv6addr", "2001:db8::1/64", Some("2001:db8::1")),
            ("awsvip", "secondary_private_ip", "192.0.2.100", Some("192.0.2.100")),
            ("aws-vpc-move-ip", "ip", "192.0.2.100", Some("192.0.2.100")),
            ("aws-vpc-move-ip", "address", "192.0.2.100", Some("192.0.2.100")),
            ("gcp-vpc-move-vip", "alias_ip", "192.0.2.100/32", Some("192.0.2.100")),
            ("gcp-vpc-move-vip", "alias_ip", "192.0.2.0/28", None),
            ("azure-lb", "port", "61000", None),
            ("gcp-vpc-move-route", "ip", "192.0.2.100", Some("192.0.2.100")),
        ] {
            assert_eq!(part(agent, name, value).unwrap().ip(), expected.map(|ip| ip.parse().unwrap()), "{agent}");
        }
    }

    #[test]
    fn other_resources_are_no_addresses() {
        assert_eq!(part("Filesystem", "device", "/dev/sdb"), None);
        assert_eq!(Kind::of("stonith", "fence_ipmilan", &[("ip".into(), "192.0.2.9".into())].into()), None);
        assert!(!part("portblock", "ip", "192.0.2.100").unwrap().kind.is_known());
    }

    #[test]
    fn awsvip_and_its_interface_are_one_address() {
        let cloud = part("awsvip", "secondary_private_ip", "192.0.2.100").unwrap();
        let with = |ip| [cloud.clone(), part("IPaddr2", "ip", ip).unwrap()];
        assert_eq!(ips(&with("192.0.2.100")).len(), 1);
        assert!(!cloud.lacks_interface(&with("192.0.2.100")));
        assert!(cloud.lacks_interface(&with("192.0.2.99")));
    }

    #[test]
    fn only_a_cloud_gets_more_time() {
        let (plain, cloud) = ([part("IPaddr2", "ip", "192.0.2.100").unwrap()], [part("azure-lb", "", "").unwrap()]);
        let usual = Duration::from_secs(30);
        assert_eq!([time_limit(&plain, usual), time_limit(&cloud, usual)], [usual, CLOUD_PAUSE]);
        assert_eq!([outlasts_pause(&plain, usual), outlasts_pause(&cloud, CLOUD_PAUSE)], [None, None]);
        assert!(outlasts_pause(&cloud, usual).unwrap().contains("azure-lb may take a minute"));
    }
}
