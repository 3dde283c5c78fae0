//! What is paused in a PgBouncer, when is that refused, and what does it need after a failover?
//!
//! 1. A database is this cluster's if it leads to a virtual address of the primary, and to `pgport`.
//! 2. A PgBouncer without other databases is paused as a whole, which also covers those that `*` has yet to create.
//!    Otherwise this cluster's databases are paused by name, except those that somebody else has paused. One that has a
//!    `min_pool_size` of its own cannot be, by rule 5.
//! 3. Nothing is paused if a client would be cut off all the same, or if the pause could not be ended from every node.
//! 4. After a promotion, a server connection whose process the new primary lacks is dead. Idle ones are replaced. Only
//!    `KILL` ends one that a client waits on, and it drops the other clients of that database too.
//! 5. No login to the server may be in progress during a pause. PgBouncer closes it, counts that as a failure, and after
//!    `RESUME` drops arriving clients until a login has succeeded (`check_fast_fail` in objects.c). In a pause by name,
//!    `min_pool_size` would keep starting logins.
//! 6. Asking the server at the virtual address runs programs, which slow a switchover down. So it is asked often only
//!    while the address accepts connections and may have come to the new primary, and otherwise now and then.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::parameters::Endpoint;
use crate::policy::clients::address::Part;
use crate::types::{excerpt, joined, span};

/// How long transactions get to end. The other clients are waiting meanwhile.
pub const DRAIN: Duration = Duration::from_secs(5);

/// No command ends the wait after a failed login without dropping clients, so `server_login_retry` is lowered to this.
pub const QUICK_RETRY: Duration = Duration::from_millis(125);

const NO_ADDRESS: &str = "the parameter pgbouncer needs a virtual IP that runs with the primary, and there is \
    none; add one, or remove the parameter";

/// Why no database can be told to be this cluster's, if these parts follow the primary and no IP address runs.
pub fn no_address(parts: &[Part]) -> String {
    match parts.first() {
        Some(part) if part.kind.is_of_cloud() && parts.iter().all(|it| it.host.is_none()) => format!(
            "the parameter pgbouncer needs the IP address that clients use, and {} names none; group it with an \
             IPaddr2 for that address, or remove the parameter",
            part.id
        ),
        _ => NO_ADDRESS.to_owned(),
    }
}

/// What one PgBouncer's console shows.
#[derive(Clone, Debug)]
pub struct Pooler {
    pub endpoint: Endpoint,
    /// What its host resolves to.
    pub addresses: Vec<IpAddr>,
    pub access: Access,
    pub settings: BTreeMap<String, String>,
    pub databases: Vec<Database>,
}

/// Whether `PAUSE` would be accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Granted,
    NotAdmin,
    PausedAlready,
}

#[derive(Clone, Debug, Default)]
pub struct Database {
    pub name: String,
    /// The virtual address that it leads to, by rule 1.
    pub leads_to: Option<IpAddr>,
    pub is_paused: bool,
    /// It refuses new clients.
    pub is_disabled: bool,
    /// Whether all its pools use session pooling, or else would.
    pub pools_sessions: bool,
    pub clients: Vec<Client>,
    /// The server process of each connection that has logged in.
    pub backends: BTreeSet<u32>,
    /// Whether a connection to the server is being made.
    pub is_logging_in: bool,
    /// Its own, or else PgBouncer's.
    pub min_pool_size: u32,
}

#[derive(Clone, Debug, Default)]
pub struct Client {
    pub user: String,
    pub application: String,
    pub from: String,
    /// The address that it has connected to.
    pub to: Option<IpAddr>,
    /// The server process that it occupies.
    pub backend: Option<u32>,
    pub has_session: bool,
    /// It keeps its server connection whatever the pool's mode.
    pub is_replication: bool,
    pub since_request: Duration,
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "user {} from {}, application '{}'", excerpt(&self.user), self.from, excerpt(&self.application))?;
        self.backend.map_or(Ok(()), |pid| write!(f, ", server process {pid}"))
    }
}

/// What is paused in one PgBouncer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub endpoint: Endpoint,
    /// Empty for the whole process.
    pub databases: Vec<String>,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.databases.is_empty() {
            true => write!(f, "{}", self.endpoint),
            false => write!(f, "{} ({})", self.endpoint, self.databases.join(", ")),
        }
    }
}

/// A pause, with all that another process needs to end it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// Tells it from any other.
    pub id: u64,
    /// When the primary's server had started, if that is known. The clients wait for another.
    pub server: Option<u64>,
    pub addresses: Vec<IpAddr>,
    pub targets: Vec<Target>,
}

impl Pooler {
    pub fn setting(&self, name: &str) -> &str {
        self.settings.get(name).map_or("", String::as_str)
    }

    pub fn seconds(&self, name: &str) -> Duration {
        self.setting(name).parse().ok().and_then(|it| Duration::try_from_secs_f64(it).ok()).unwrap_or_default()
    }

    pub fn ours(&self) -> impl Iterator<Item = &Database> {
        self.databases.iter().filter(|database| database.leads_to.is_some())
    }

    /// The record of a pause takes only plain names.
    fn is_paused_whole(&self) -> bool {
        let is_plain = |it: &Database| it.name.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
        let has_own_minimum = |it: &Database| ![0, self.min_pool_size()].contains(&it.min_pool_size);
        self.ours().count() == self.databases.len() || !self.ours().all(is_plain) || self.ours().any(has_own_minimum)
    }

    /// The one that can be changed at the console.
    pub fn min_pool_size(&self) -> u32 {
        self.setting("min_pool_size").parse().unwrap_or(0)
    }

    /// Rule 5, once PgBouncer's own `min_pool_size` is 0.
    pub fn readiness(&self, target: &Target) -> Readiness {
        let is_whole = target.databases.is_empty();
        let mut paused = self.databases.iter().filter(|it| is_whole || target.databases.contains(&it.name));
        match paused.clone().find(|it| !is_whole && it.min_pool_size > 0) {
            Some(database) => Readiness::OwnMinimum(database.name.clone()),
            None if paused.any(|it| it.is_logging_in) => Readiness::LoggingIn,
            None => Readiness::Ready,
        }
    }

    /// Rule 2. `None` if somebody else has paused all that matters.
    pub fn target(&self) -> Option<Target> {
        let is_whole = self.is_paused_whole();
        let databases: Vec<_> = self.ours().filter(|it| !is_whole && !it.is_paused).map(|it| it.name.clone()).collect();
        (is_whole || !databases.is_empty()).then(|| Target { endpoint: self.endpoint.clone(), databases })
    }

    fn held_clients(&self) -> impl Iterator<Item = (&str, &Client)> {
        let is_whole = self.is_paused_whole();
        let held = self.databases.iter().filter(move |it| is_whole || it.leads_to.is_some());
        held.flat_map(|database| database.clients.iter().map(|client| (database.name.as_str(), client)))
    }

    /// Rule 3, for what does not pass by itself. `all` includes this one.
    pub fn objection(&self, all: &[Pooler], moving: &[IpAddr]) -> Option<String> {
        let uses_moving = |(_, client): &(&str, &Client)| client.to.is_some_and(|to| moving.contains(&to));
        let why = if self.access == Access::NotAdmin {
            "does not let pgbouncer_user pause it; add that user to admin_users".to_owned()
        } else if self.addresses.iter().any(|address| address.is_loopback() || moving.contains(address)) {
            "is not the same for all nodes at all times; name it by a fixed address of its machine".to_owned()
        } else if self.setting("so_reuseport") == "1" && !self.has_own_address(all) {
            "has so_reuseport, so PAUSE may miss a process; give each an address of its own, and list those".to_owned()
        } else if !self.databases.is_empty() && self.ours().next().is_none() {
            format!(
                "has no database that leads to {} and pgport; name one in its [databases], not only *",
                joined(moving, " or ")
            )
        } else if let Some((_, client)) = self.held_clients().find(uses_moving) {
            format!("is reached through the virtual IP, which moves ({client}); connect to a fixed address")
        } else if let Some((_, client)) = self.held_clients().find(|(_, client)| client.is_replication) {
            format!("has a replication client, which no pause can hold ({client}); connect it to the virtual IP")
        } else {
            format!("uses session pooling{}; set pool_mode = transaction", self.session_pooling()?)
        };
        Some(format!("PgBouncer {} {why}", self.endpoint))
    }

    /// A second database for sessions, as for migrations, is no obstacle while nobody uses it.
    fn session_pooling(&self) -> Option<String> {
        if let Some((database, client)) = self.held_clients().find(|(_, client)| client.has_session) {
            return Some(format!(" for database {database} ({client})"));
        }
        match self.ours().next() {
            Some(first) => self.ours().all(|it| it.pools_sessions).then(|| format!(" for database {}", first.name)),
            None => (self.setting("pool_mode") == "session").then(String::new),
        }
    }

    /// Whether other processes that share an address with it are listed, and none listens where it is asked.
    fn has_own_address(&self, all: &[Pooler]) -> bool {
        let listens = |pooler: &Pooler| -> BTreeSet<IpAddr> {
            let addresses = pooler.setting("listen_addr").split(',').filter_map(|it| it.trim().parse().ok());
            addresses.filter(|it: &IpAddr| !it.is_unspecified() && !it.is_loopback()).collect()
        };
        let others = all.iter().filter(|other| other.endpoint != self.endpoint).map(listens);
        let shared: Vec<_> = others.filter(|theirs| !theirs.is_disjoint(&listens(self))).flatten().collect();
        !shared.is_empty() && !self.addresses.iter().any(|address| shared.contains(address))
    }

    /// Names the oldest transaction whose last statement was sent at least so long ago.
    pub fn long_transaction(&self, least: Duration) -> Option<String> {
        let open = self.held_clients().filter(|(_, it)| it.backend.is_some() && it.since_request >= least);
        let (database, client) = open.max_by_key(|(_, client)| client.since_request)?;
        Some(format!(
            "PgBouncer {} has a transaction that has been open for {} or more in database {database} ({client}); let \
             it end",
            self.endpoint,
            span(client.since_request.max(DRAIN))
        ))
    }
}

/// Whether a pause may begin now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    Ready,
    LoggingIn,
    /// This database has a `min_pool_size` that looked like PgBouncer's.
    OwnMinimum(String),
}

/// What a virtual address does with a TCP connection to `pgport`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    Accepted,
    /// A node has the address, but no server.
    Refused,
    /// No node has the address, or it is far away.
    Unanswered,
}

/// Whether the virtual address can be where the awaited server will run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whereabouts {
    /// It has yet to leave the old primary's node.
    OldNode,
    /// It has been seen to go, or the primary restarts in place.
    Anywhere,
}

impl Whereabouts {
    pub fn after(self, handshake: Handshake) -> Self {
        match handshake {
            Handshake::Unanswered => Whereabouts::Anywhere,
            Handshake::Accepted | Handshake::Refused => self,
        }
    }
}

/// An address may move without a gap, as by a route, or be too far for a quick handshake.
const ASK_ANYWAY: Duration = Duration::from_millis(500);

/// Rule 6.
pub fn is_time_to_ask(address: Whereabouts, handshake: Handshake, since_asked: Duration) -> bool {
    (address == Whereabouts::Anywhere && handshake == Handshake::Accepted) || since_asked >= ASK_ANYWAY
}

/// What a database needs after a promotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    Reconnect,
    Kill,
}

impl Database {
    /// Rule 4. `KILL` pauses, and the `RESUME` after it would end somebody else's pause.
    pub fn repair(&self, dead: &BTreeSet<u32>) -> Option<Repair> {
        let hangs = self.clients.iter().filter_map(|client| client.backend).any(|pid| dead.contains(&pid));
        match (self.is_paused, hangs) {
            (true, _) => None,
            (false, true) => Some(Repair::Kill),
            // Without any connection, an attempt to make one may hang.
            (false, false) => {
                (self.backends.is_empty() || !self.backends.is_disjoint(dead)).then_some(Repair::Reconnect)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIP: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 100));

    fn pooler(host: &str, databases: &[Database]) -> Pooler {
        let (endpoint, addresses) = (Endpoint::parse(host).unwrap(), vec![host.parse().unwrap()]);
        Pooler {
            endpoint,
            addresses,
            access: Access::Granted,
            settings: BTreeMap::new(),
            databases: databases.to_vec(),
        }
    }

    fn ours(name: &str) -> Database {
        Database { name: name.to_owned(), leads_to: Some(VIP), ..Database::default() }
    }

    #[test]
    fn other_clusters_and_the_pauses_of_others_are_left_alone() {
        let target = |databases: &[Database]| pooler("192.0.2.7", databases).target().map(|it| it.to_string());
        let paused = Database { is_paused: true, ..ours("old") };
        assert_eq!(target(&[]).unwrap(), "192.0.2.7");
        assert_eq!(target(&[ours("app"), paused.clone()]).unwrap(), "192.0.2.7");
        assert_eq!(target(&[ours("app"), paused.clone(), Database::default()]).unwrap(), "192.0.2.7 (app)");
        assert_eq!(target(&[ours("a b"), Database::default()]).unwrap(), "192.0.2.7");
        assert_eq!(target(&[paused, Database::default()]), None);
    }

    #[test]
    fn a_pause_that_would_not_protect_the_clients_is_refused() {
        let sessions = Database { pools_sessions: true, ..ours("ddl") };
        let with = |client| Database { clients: vec![client], ..ours("app") };
        assert_eq!(pooler("192.0.2.7", &[ours("app"), sessions.clone()]).objection(&[], &[VIP]), None);
        for (host, database, words) in [
            ("127.0.0.1", ours("app"), "fixed address of its machine"),
            ("192.0.2.100", ours("app"), "fixed address of its machine"),
            ("192.0.2.7", Database::default(), "no database that leads to 192.0.2.100"),
            ("192.0.2.7", sessions, "session pooling for database ddl"),
            ("192.0.2.7", with(Client { has_session: true, ..Client::default() }), "session pooling"),
            ("192.0.2.7", with(Client { is_replication: true, ..Client::default() }), "a replication client"),
            ("192.0.2.7", with(Client { to: Some(VIP), ..Client::default() }), "through the virtual IP"),
        ] {
            assert!(pooler(host, &[database]).objection(&[], &[VIP]).unwrap().contains(words), "{words}");
        }
    }

    #[test]
    fn processes_that_share_a_port_need_addresses_of_their_own() {
        let process = |host, own| {
            let settings = [("so_reuseport", "1".to_owned()), ("listen_addr", format!("192.0.2.7, {own}"))];
            Pooler { settings: settings.map(|(name, value)| (name.to_owned(), value)).into(), ..pooler(host, &[]) }
        };
        let all = [process("192.0.2.8", "192.0.2.8"), process("192.0.2.7", "192.0.2.9")];
        assert_eq!(all[0].objection(&all, &[VIP]), None);
        assert!(all[0].objection(&all[..1], &[VIP]).is_some());
        assert!(all[1].objection(&all, &[VIP]).is_some());
    }

    #[test]
    fn clients_are_dropped_only_if_one_waits_on_a_dead_connection() {
        let clients = vec![Client { backend: Some(7), ..Client::default() }];
        let database = Database { clients, backends: [7, 8].into(), ..ours("app") };
        assert_eq!(database.repair(&[].into()), None);
        assert_eq!(database.repair(&[8].into()), Some(Repair::Reconnect));
        assert_eq!(database.repair(&[7].into()), Some(Repair::Kill));
        assert_eq!(Database { is_paused: true, ..database }.repair(&[7].into()), None);
    }

    #[test]
    fn no_login_is_in_progress_during_a_pause() {
        let with = |database| pooler("192.0.2.7", &[database, Database { is_logging_in: true, ..Database::default() }]);
        let (plain, own) = (with(ours("app")), with(Database { min_pool_size: 5, ..ours("app") }));
        let (by_name, whole) = (plain.target().unwrap(), own.target().unwrap());
        assert_eq!((by_name.databases.len(), whole.databases.len()), (1, 0));
        assert_eq!((plain.readiness(&by_name), own.readiness(&whole)), (Readiness::Ready, Readiness::LoggingIn));
        assert_eq!(own.readiness(&by_name), Readiness::OwnMinimum("app".to_owned()));
        let common = Pooler { settings: [("min_pool_size".to_owned(), "5".to_owned())].into(), ..own };
        assert_eq!(common.target(), Some(by_name));
    }

    #[test]
    fn the_server_is_asked_once_the_address_is_back_and_in_any_case_now_and_then() {
        use Handshake::{Accepted, Refused, Unanswered};
        let mut address = Whereabouts::OldNode;
        let asked = [Accepted, Refused, Accepted, Unanswered, Accepted, Accepted].map(|handshake| {
            address = address.after(handshake);
            assert!(is_time_to_ask(address, handshake, ASK_ANYWAY));
            is_time_to_ask(address, handshake, Duration::ZERO)
        });
        assert_eq!(asked, [false, false, false, false, true, true]);
    }
}
