//! The facts about the setup.

use core::net::IpAddr;
use std::time::Duration;

use crate::policy::clients::pgbouncer::{Pause, Pooler};
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::corosync::Machine;
use crate::policy::silence::Silence;
use crate::policy::site::facts::View;
use crate::types::NodeName;

/// The functions that `pg_rewind` calls on its source.
pub const REWIND_FUNCTIONS: [&str; 4] = [
    "pg_ls_dir(text,bool,bool)",
    "pg_stat_file(text,bool)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text,int8,int8,bool)",
];

/// What speaks against this node's archiving once it is the primary.
#[derive(Clone, Debug, Default)]
pub struct BackupTool {
    /// Why the shell cannot run `archive_command`.
    pub mistake: Option<String>,
    /// A file that the primary has archived, and that `restore_command` fails to deliver here.
    pub not_delivered: Option<String>,
    /// Whether SELinux confines the server, and so its commands. It does not confine `doctor`'s trial of them.
    pub is_confined: bool,
}

/// A fact, or why it is missing.
pub type Known<T> = Result<T, String>;

/// What the server of each node that may run one has answered, by column.
pub type Answers = Vec<(NodeName, Result<Pairs, Silence>)>;

/// What the CIB holds beside the resource's definition.
#[derive(Clone, Debug, Default)]
pub struct Configuration {
    /// The cluster properties.
    pub properties: Pairs,
    /// Whether the clone is a `master` element, which is promotable without saying so.
    pub is_master: bool,
    /// The timeout in `op_defaults`.
    pub default_timeout: Option<String>,
    /// The symmetrical orders that begin with the promotion.
    pub symmetrical_orders: Vec<String>,
    /// The mandatory orders that stop something after the demotion, and whether they say so by a score.
    pub mandatory_orders: Vec<(String, bool)>,
    /// Another clone that this one is ordered after.
    pub earlier_clone: Option<String>,
    /// All virtual addresses.
    pub addresses: Vec<Address>,
    /// The fence devices that are not disabled.
    pub devices: Vec<Device>,
    /// The resource's actions that are still in the status.
    pub runs: Vec<Run>,
    /// What is ignored among pgbaton's own entries.
    pub damaged: Vec<String>,
}

/// A virtual address, and its constraints with this resource. Those of its group count.
#[derive(Clone, Debug, Default)]
pub struct Address {
    /// Its id.
    pub id: String,
    /// Its IP address; empty if it has none, like a load balancer's health probe.
    pub ip: String,
    /// Whether colocations keep it with the primary.
    pub is_colocated: bool,
    /// Whether it is ordered after the promotion.
    pub after_promotion: bool,
    /// Whether it is ordered after the demotion.
    pub after_demotion: bool,
    /// The parameters that it lacks as an IPaddr2 with an IPv6 address.
    pub lacks_for_ipv6: Vec<&'static str>,
}

/// A fence device.
#[derive(Clone, Debug)]
pub struct Device {
    /// Its id.
    pub id: String,
    /// Its agent.
    pub agent: String,
    /// Whether Pacemaker tries another level when it fails.
    pub has_further_level: bool,
    /// Its parameters that begin with `pcmk_`, and `delay`, `devices` and `power_timeout`.
    pub values: Pairs,
    /// Whether it is `fence_watchdog`, which only tells the nodes that have a watchdog.
    pub is_watchdog: bool,
    /// Whether it has a monitor.
    pub is_monitored: bool,
}

/// An action that has run.
#[derive(Clone, Debug)]
pub struct Run {
    /// Its name.
    pub action: String,
    /// Zero unless it recurs.
    pub interval: Duration,
    /// Where.
    pub node: String,
    /// How long.
    pub took: Duration,
}

/// What `validate-all` says here. Each text has its cure, and `None` means that all is well.
#[derive(Clone, Debug)]
pub struct Local {
    /// What it refuses.
    pub complaints: Vec<String>,
    /// About the agent's login.
    pub login: Known<Option<String>>,
    /// Whether that login depends on a password.
    pub needs_password: bool,
    /// About the data directory and the one above it, with one finding a line.
    pub parent: Known<Option<String>>,
    /// About the programs for a rejoin.
    pub programs: Option<String>,
    /// About `pg_hba.conf`.
    pub hba: Known<Option<String>>,
    /// The host in `primary_conninfo`.
    pub host: Option<String>,
    /// The role in `primary_conninfo`.
    pub role: Option<String>,
    /// Whether `primary_conninfo` was read, and has no `dbname`.
    pub lacks_database: bool,
    /// About the host in `primary_conninfo`.
    pub upstream: Known<Option<String>>,
    /// About `listen_addresses`.
    pub listening: Known<Option<String>>,
    /// About `synchronous_commit`.
    pub commits: Known<Option<String>>,
}

/// A running Corosync.
#[derive(Clone, Debug)]
pub struct Corosync {
    /// Its configuration and state; see cmap_keys(7).
    pub keys: Pairs,
    /// Its statistics.
    pub statistics: Known<Pairs>,
    /// Whether a quorum device gives its vote.
    pub device_votes: Known<bool>,
}

/// A running systemd.
#[derive(Clone, Debug)]
pub struct Systemd {
    /// Debian's unit for this very instance, if it has one.
    pub instance_unit: Option<String>,
    /// The major version of the data directory.
    pub version: Option<u32>,
    /// The units that are enabled.
    pub enabled: Vec<String>,
    /// The units that are masked.
    pub masked: Vec<String>,
    /// The paths that tmpfiles.d creates.
    pub created: Vec<String>,
    /// What it runs on.
    pub machine: Machine,
    /// Properties of `pacemaker.service`.
    pub pacemaker: Known<Pairs>,
}

/// The two sites.
#[derive(Debug)]
pub struct Sites {
    pub view: View,
    pub placement: Placement,
    /// The rights that `pg_rewind` lacks at the other site, or why it cannot connect. `None` if that site is silent.
    pub denied: Option<Known<String>>,
    /// The rules of the other site's `pg_hba.conf` that this node lacks. `None` if that was not looked at.
    pub missing_rules: Option<Known<Vec<String>>>,
}

/// The constraints of the site's address.
#[derive(Debug, Default)]
pub struct Placement {
    /// The id of its colocation with the promoted role, and whether that is mandatory.
    pub with_primary: Option<(String, bool)>,
    /// A mandatory colocation keeps it with an instance.
    pub with_instance: bool,
    /// A rule places it by the promotion scores.
    pub by_score: bool,
    /// The id of its order after the promotion, and whether that is mandatory.
    pub after_promotion: Option<(String, bool)>,
    pub after_demotion: bool,
}

/// The PgBouncers that the resource names.
#[derive(Debug)]
pub struct Poolers {
    pub addresses: Vec<IpAddr>,
    pub pause: Option<Pause>,
    /// Each one's answer, or why none was asked.
    pub answers: Result<Vec<Result<Pooler, String>>, String>,
}

/// The value of a name; empty if it has none.
pub fn get<'a>(pairs: &'a Pairs, name: &str) -> &'a str {
    pairs.get(name).map_or("", String::as_str)
}

/// The major version in `15.8` or `18beta1`.
pub fn major(version: &str) -> u32 {
    version.split(|c: char| !c.is_ascii_digit()).next().and_then(|it| it.parse().ok()).unwrap_or(0)
}

/// What the manager that ran this node's server before may have left behind.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// The contents of `postgresql.conf`.
    pub configuration: Vec<u8>,
    /// The units of vip-manager or keepalived that run or are enabled, each with the addresses that it names.
    pub address_managers: Vec<(String, Vec<core::net::IpAddr>)>,
}
