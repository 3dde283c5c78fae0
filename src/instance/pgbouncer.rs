//! The console of a PgBouncer. `psql` runs as the instance's system user, and finds the password in that user's
//! `~/.pgpass`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixStream};
use std::time::Duration;

use super::Instance;
use super::peer;
use super::process::environment;
use crate::instance::psql::{self, Format};
use crate::parameters::Endpoint;
use crate::policy::clients::pgbouncer::{Access, Client, Database, Pause, Pooler, QUICK_RETRY, Repair, Target};
use crate::policy::silence::SilenceKind;
use crate::sys::{Deadline, Output, Owner, Pace, Program, ProgramError, Running};
use crate::types::Moment;

const PORT: u16 = 6432;

/// The console's own database.
const CONSOLE: &str = "pgbouncer";

/// Why a command has not succeeded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsoleError {
    #[error("no answer in time")]
    Timeout,
    #[error("somebody else has paused it")]
    PausedAlready,
    #[error("{0}")]
    Other(String),
}

/// In PgBouncer's answer to `PAUSE` while it is paused as a whole.
const PAUSED: &str = "already suspended/paused";

/// Returns once no transaction is open. The pause stays in effect after a timeout.
pub fn pause(instance: &Instance, target: &Target, deadline: Deadline) -> Result<(), ConsoleError> {
    order(instance, &target.endpoint, &commands("PAUSE", &target.databases), &[], deadline)
}

/// It is no error if the pause is over already. `usual` is that PgBouncer's `server_login_retry`.
pub fn resume(
    instance: &Instance,
    target: &Target,
    usual: Option<Duration>,
    deadline: Deadline,
) -> Result<(), ConsoleError> {
    order(instance, &target.endpoint, &resume_commands(target, usual), &NOTHING_TO_RESUME, deadline)
}

/// In PgBouncer's answers to a `RESUME` that is not needed.
const NOTHING_TO_RESUME: [&str; 2] = ["is not paused", "no such database"];

/// The logins for the waiting clients begin at once, even if one has failed within the `usual` `server_login_retry`:
/// PgBouncer starts them before it reads the next command.
fn resume_commands(target: &Target, usual: Option<Duration>) -> Vec<String> {
    let mut commands = commands("RESUME", &target.databases);
    if let Some(usual) = usual.filter(|usual| *usual > QUICK_RETRY) {
        commands.insert(0, login_retry_command(QUICK_RETRY));
        commands.push(login_retry_command(usual));
    }
    commands
}

/// A session that logs in before a pause, so that no client waits for that. If it is dropped, or this process is
/// killed, it ends without having sent anything.
#[derive(Debug)]
pub struct Console {
    psql: Running,
    input: UnixStream,
}

/// A [`Console`] that has been given its `RESUME`.
#[derive(Debug)]
pub struct Resuming(Running);

/// What has become of its `RESUME` so far.
#[derive(Debug)]
pub enum Reply {
    Resumed,
    Failed,
    Pending(Resuming),
}

impl Console {
    /// Does not wait for the login. [`Resuming::reply`] tells of its failure.
    pub fn open(instance: &Instance, endpoint: &Endpoint) -> Option<Self> {
        let (psql, input) = psql_for(instance, &instance.owner().ok()?, endpoint).spawn_with_input().ok()?;
        Some(Console { psql, input })
    }

    /// As [`resume`], without waiting for the answer. It then sets `min_pool_size`, if one is given.
    pub fn resume(self, target: &Target, usual: Option<Duration>, min_pool_size: Option<u32>) -> Option<Resuming> {
        let Console { psql, mut input } = self;
        let mut commands = resume_commands(target, usual);
        commands.extend(min_pool_size.map(min_pool_size_command));
        let script = commands.join(";\n") + ";\n";
        // A psql that is still logging in reads nothing, and a long list of databases may not fit into the buffer.
        input.set_nonblocking(true).ok()?;
        input.write_all(script.as_bytes()).ok()?;
        Some(Resuming(psql))
    }
}

impl Resuming {
    /// The session stays open if it has no answer at the deadline.
    pub fn reply(self, deadline: Deadline) -> Reply {
        match self.0.wait_or_keep(deadline) {
            Ok(Ok(output)) if has_resumed(&output) => Reply::Resumed,
            Ok(_) => Reply::Failed,
            Err(psql) => Reply::Pending(Resuming(psql)),
        }
    }

    /// Ends the session at the deadline.
    pub fn has_succeeded(self, deadline: Deadline) -> bool {
        self.0.wait(deadline).is_ok_and(|output| has_resumed(&output))
    }
}

/// PgBouncer or a firewall may have ended the session meanwhile, so anything unexpected is a failure.
fn has_resumed(output: &Output) -> bool {
    let is_harmless = |line: &str| NOTHING_TO_RESUME.iter().any(|words| line.contains(words));
    output.status.success() && output.stderr.lines().all(is_harmless)
}

/// The name that the one worker on a node holds while it watches this pause. It is free again when that process ends.
pub fn watcher_name(pause: &Pause) -> std::io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("pgbaton-{}", pause.id))
}

/// Whether a worker on this node watches the pause.
pub fn is_watched(pause: &Pause) -> bool {
    watcher_name(pause).and_then(|name| UnixDatagram::unbound()?.connect_addr(&name)).is_ok()
}

/// Its `server_login_retry`, if it answers.
pub fn login_retry(instance: &Instance, endpoint: &Endpoint, deadline: Deadline) -> Option<Duration> {
    let config = psql(instance, endpoint, ["SHOW CONFIG"].into_iter(), deadline).ok()?.stdout;
    let row = rows(&config).into_iter().find(|row| row.get("key") == "server_login_retry")?;
    Duration::try_from_secs_f64(row.get("value").parse().ok()?).ok()
}

/// Lasts until PgBouncer reads its configuration again.
pub fn set_min_pool_size(
    instance: &Instance,
    endpoint: &Endpoint,
    size: u32,
    deadline: Deadline,
) -> Result<(), ConsoleError> {
    order(instance, endpoint, &[min_pool_size_command(size)], &[], deadline)
}

fn min_pool_size_command(size: u32) -> String {
    format!("SET min_pool_size = '{size}'")
}

pub fn repair(
    instance: &Instance,
    endpoint: &Endpoint,
    database: &Database,
    repair: Repair,
    deadline: Deadline,
) -> Result<(), ConsoleError> {
    match repair {
        Repair::Reconnect => order(instance, endpoint, &[command("RECONNECT", &database.name)], &[], deadline),
        Repair::Kill => kill(instance, endpoint, database, deadline),
    }
}

/// How long the clients that were logging in at a `KILL` get to finish.
const LOGIN: Duration = Duration::from_secs(3);

/// `KILL` frees the pool, but overlooks the clients that are logging in to it (`kill_pool` in janitor.c). One that
/// finishes its login uses the freed pool, which can crash PgBouncer. While the database is disabled it is refused
/// before that (`finish_client_login` in objects.c).
fn kill(instance: &Instance, endpoint: &Endpoint, database: &Database, deadline: Deadline) -> Result<(), ConsoleError> {
    let send = |verbs: &[&str]| {
        let commands: Vec<_> = verbs.iter().map(|verb| command(verb, &database.name)).collect();
        order(instance, endpoint, &commands, &[], deadline)
    };
    if database.is_disabled {
        return send(&["KILL", "RESUME"]);
    }
    let killed = send(&["DISABLE", "KILL", "RESUME"]);
    wait_for_logins(instance, endpoint, deadline.at_most(LOGIN));
    let enabled = send(&["ENABLE"]);
    killed.and(enabled)
}

/// Returns when the logins of clients that are under way now have ended. Later ones have a new pool.
fn wait_for_logins(instance: &Instance, endpoint: &Endpoint, deadline: Deadline) {
    let (mut waited_for, mut pace) = (None, Pace::up_to(Duration::from_millis(50)));
    loop {
        // Without an answer, any login may still be under way.
        if let Ok(output) = psql(instance, endpoint, ["SHOW SOCKETS"].into_iter(), deadline) {
            let logins = logins_in(&output.stdout);
            let left = waited_for.get_or_insert_with(|| logins.clone());
            left.retain(|client| logins.contains(client));
            if left.is_empty() {
                return;
            }
        }
        if !pace.step(deadline) {
            return;
        }
    }
}

/// The address and port of each client that is logging in and has a pool. A freed pool may show any database.
fn logins_in(sockets: &str) -> BTreeSet<(String, String)> {
    let rows = rows(sockets);
    let logins = rows.iter().filter(|row| row.get("state") == "cl_login" && row.get("database") != "(nodb)");
    logins.map(|row| (row.get("addr").to_owned(), row.get("port").to_owned())).collect()
}

/// Lasts until PgBouncer reads its configuration again.
pub fn set_login_retry(
    instance: &Instance,
    endpoint: &Endpoint,
    time: Duration,
    deadline: Deadline,
) -> Result<(), ConsoleError> {
    order(instance, endpoint, &[login_retry_command(time)], &[], deadline)
}

fn login_retry_command(time: Duration) -> String {
    format!("SET server_login_retry = '{}'", time.as_secs_f64())
}

fn commands(verb: &str, databases: &[String]) -> Vec<String> {
    if databases.is_empty() { vec![verb.to_owned()] } else { databases.iter().map(|it| command(verb, it)).collect() }
}

fn command(verb: &str, database: &str) -> String {
    format!("{verb} \"{}\"", database.replace('"', "\"\""))
}

fn order(
    instance: &Instance,
    endpoint: &Endpoint,
    commands: &[String],
    harmless: &[&str],
    deadline: Deadline,
) -> Result<(), ConsoleError> {
    let stderr = psql(instance, endpoint, commands.iter().map(String::as_str), deadline)?.stderr;
    let mut errors = stderr.lines().filter_map(|line| line.strip_prefix("ERROR:"));
    match errors.find(|error| !harmless.iter().any(|words| error.contains(words))) {
        Some(error) if error.contains(PAUSED) => Err(ConsoleError::PausedAlready),
        Some(error) => Err(ConsoleError::Other(error.trim().to_owned())),
        None => Ok(()),
    }
}

fn psql_for(instance: &Instance, owner: &Owner, endpoint: &Endpoint) -> Program {
    let (port, user) = (endpoint.port.unwrap_or(PORT).to_string(), &instance.parameters.pgbouncer_user);
    environment::as_server(instance, psql::program(instance, owner, Format::Rows))
        .args(["-h", &endpoint.host, "-p", &port, "-U", user])
        .args(["-d", &format!("dbname={CONSOLE} application_name=pgbaton options='' connect_timeout=10")])
}

/// A command that the console rejects does not stop the others, and is no error here.
fn psql<'a>(
    instance: &Instance,
    endpoint: &Endpoint,
    commands: impl Iterator<Item = &'a str>,
    deadline: Deadline,
) -> Result<Output, ConsoleError> {
    let owner = instance.owner().map_err(|error| ConsoleError::Other(error.to_string()))?;
    let user = &instance.parameters.pgbouncer_user;
    let psql = psql_for(instance, &owner, endpoint).args(commands.flat_map(|command| ["-c", command]));
    match psql.output(deadline) {
        Ok(output) if output.status.success() => Ok(output),
        Ok(output) if output.status.code() == Some(1) && output.stderr.contains("ERROR:") => Ok(output),
        Ok(output) if SilenceKind::of_libpq(&output.stderr) == SilenceKind::NoPassword => Err(ConsoleError::Other(
            format!("no password for {user}; put it into {}, with mode 0600", owner.home().join(".pgpass").display()),
        )),
        Ok(output) => Err(ConsoleError::Other(psql::cause(&output.stderr))),
        Err(ProgramError::Timeout(_)) => Err(ConsoleError::Timeout),
        Err(error) => Err(ConsoleError::Other(error.to_string())),
    }
}

/// Reads a PgBouncer's state. `moving` has the primary's virtual addresses.
pub fn look(instance: &Instance, endpoint: &Endpoint, moving: &[IpAddr], deadline: Deadline) -> Result<Pooler, String> {
    let failed = |why: &dyn std::fmt::Display| format!("PgBouncer {endpoint} cannot be asked: {why}");
    let Output { stdout, stderr, .. } = show(instance, endpoint, deadline).map_err(|why| failed(&why))?;
    let [config, databases, pools, servers, clients] = tables(&stdout);
    let settings: BTreeMap<_, _> =
        config.iter().map(|it| (it.get("key").to_owned(), it.get("value").to_owned())).collect();
    let mode = settings.get("pool_mode").ok_or_else(|| failed(&"it shows no pool_mode; check the port"))?;
    let (tables, mut hosts) = (Tables { mode, pools, servers, clients }, BTreeMap::new());
    let database = |row: &Row<'_>| {
        let host = row.get("host");
        let addresses = hosts.entry(host.to_owned()).or_insert_with(|| resolve(host, deadline));
        let has_port = row.get("port").parse().ok() == instance.parameters.pgport().ok();
        tables.database(row, addresses.iter().copied().find(|address| has_port && moving.contains(address)))
    };
    let databases = databases.iter().filter(|row| row.get("name") != CONSOLE).map(database).collect();
    let refusals = [(PAUSED, Access::PausedAlready), ("admin access needed", Access::NotAdmin)];
    let access = refusals.iter().find(|(words, _)| stderr.contains(words)).map_or(Access::Granted, |it| it.1);
    Ok(Pooler { endpoint: endpoint.clone(), addresses: resolve(&endpoint.host, deadline), access, settings, databases })
}

const SHOWS: [&str; 5] = ["SHOW CONFIG", "SHOW DATABASES", "SHOW POOLS", "SHOW SERVERS", "SHOW CLIENTS"];

/// Before 1.19 no `SHOW` tells of a pause of the whole process, and none tells the user's rights. The console cannot be
/// paused, and the words of that refusal tell both (`admin_cmd_pause` in admin.c).
///
/// A database that `*` has created counts as unused while its only clients are logging in (`do_full_maint` in
/// janitor.c). `SHOW DATABASES` then omits it until a login or a command names it. `RECONNECT` harms no client
/// that waits, except in session pooling with `server_fast_close`. `WAIT_CLOSE` would make every later `PAUSE` return at
/// once, since its flag is never cleared (`per_loop_maint` in janitor.c).
fn show(instance: &Instance, endpoint: &Endpoint, deadline: Deadline) -> Result<Output, ConsoleError> {
    let after = |first: &[String]| {
        let shows = SHOWS.into_iter().flat_map(|show| [show, "\\echo '\\035'"]);
        let shows: Vec<_> = shows.chain(["PAUSE pgbouncer"]).collect();
        psql(instance, endpoint, first.iter().map(String::as_str).chain(shows), deadline)
    };
    let output = after(&[])?;
    let [config, databases, _, servers, clients] = tables(&output.stdout);
    let drops = config.iter().any(|it| it.get("key") == "server_fast_close" && it.get("value") == "1");
    let used: BTreeSet<_> = servers.iter().chain(&clients).map(|row| row.get("database")).collect();
    let omitted = used.into_iter().filter(|name| databases.iter().all(|row| row.get("name") != *name));
    let naming: Vec<_> = omitted.map(|name| command("RECONNECT", name)).collect();
    if naming.is_empty() || drops { Ok(output) } else { after(&naming) }
}

fn tables(printed: &str) -> [Vec<Row<'_>>; SHOWS.len()] {
    let mut tables = printed.split("\x1d\n").map(rows);
    SHOWS.map(|_| tables.next().unwrap_or_default())
}

fn resolve(host: &str, deadline: Deadline) -> Vec<IpAddr> {
    let by_name = |_| peer::addresses_of(host, deadline).iter().filter_map(|it| it.parse().ok()).collect();
    host.parse().map_or_else(by_name, |address| vec![address])
}

/// The columns differ between versions.
struct Row<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Row<'a> {
    fn get(&self, column: &str) -> &'a str {
        self.0.get(column).copied().unwrap_or_default()
    }

    /// In PgBouncer's time zone, so only good for differences.
    fn request_time(&self) -> Option<Moment> {
        format!("{}Z", self.get("request_time").get(..19)?).parse().ok()
    }
}

fn rows(printed: &str) -> Vec<Row<'_>> {
    psql::rows(printed).into_iter().map(|columns| Row(columns.into_iter().collect())).collect()
}

struct Tables<'a> {
    /// The default `pool_mode`.
    mode: &'a str,
    pools: Vec<Row<'a>>,
    servers: Vec<Row<'a>>,
    clients: Vec<Row<'a>>,
}

impl Tables<'_> {
    fn database(&self, row: &Row<'_>, leads_to: Option<IpAddr>) -> Database {
        let is_its = |other: &&Row<'_>| other.get("database") == row.get("name");
        let modes: BTreeMap<_, _> =
            self.pools.iter().filter(is_its).map(|pool| (pool.get("user"), pool.get("pool_mode"))).collect();
        let mode = Some(row.get("pool_mode")).filter(|mode| !mode.is_empty()).unwrap_or(self.mode);
        let pools_sessions =
            if modes.is_empty() { mode == "session" } else { modes.values().all(|it| *it == "session") };
        let servers = self.servers.iter().filter(is_its).filter(|server| server.get("state") != "new");
        let backends: BTreeMap<_, u32> =
            servers.filter_map(|server| Some((server.get("ptr"), server.get("remote_pid").parse().ok()?))).collect();
        // The latest request to the console is the one for this list.
        let now = self.clients.iter().filter(|it| it.get("database") == CONSOLE).filter_map(Row::request_time).max();
        let client = |client: &Row<'_>| Client {
            user: client.get("user").to_owned(),
            application: client.get("application_name").to_owned(),
            from: client.get("addr").to_owned(),
            to: client.get("local_addr").parse().ok(),
            backend: backends.get(client.get("link")).copied(),
            has_session: modes.get(client.get("user")).map_or(pools_sessions, |mode| *mode == "session"),
            is_replication: ["logical", "physical"].contains(&client.get("replication")),
            since_request: now.zip(client.request_time()).map(|(now, then)| now.since(then)).unwrap_or_default(),
        };
        Database {
            name: row.get("name").to_owned(),
            leads_to,
            is_paused: row.get("paused") == "1",
            is_disabled: row.get("disabled") == "1",
            pools_sessions,
            clients: self.clients.iter().filter(is_its).map(client).collect(),
            backends: backends.into_values().collect(),
            is_logging_in: self.servers.iter().filter(is_its).any(|server| server.get("state") == "new"),
            min_pool_size: row.get("min_pool_size").parse().unwrap_or(0),
        }
    }
}
