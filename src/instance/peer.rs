//! Asking the server of any node, with the credentials that this instance has for replication.
//!
//! Every node lets the replication role of every other in, so this needs neither ssh nor a daemon. `psql` does the
//! talking, because only libpq knows all of a connection string, and the replication protocol.

use std::str::FromStr;
use std::time::Duration;

use super::files::as_owner;
use super::process::environment;
use super::rejoin::source;
use super::server::{connect, upstream};
use super::{Instance, session_options};
use crate::instance::psql::{self, Format};
use crate::policy::overview::definition::Pairs;
use crate::policy::silence::{Complaint, SilenceKind, is_unprotected};
use crate::policy::site::upstream::with_local_port;
use crate::policy::standby::follow::{redirected, wanted};
use crate::sys::{Deadline, Program, ProgramError, concurrently};
use crate::types::{Conninfo, Follow};

/// The time limit for resolving a host name.
const LOOKUP: Duration = Duration::from_secs(2);

/// The values of libpq's `replication`. The first takes both SQL and replication commands, the others one of them.
pub const BOTH: &str = "database";
/// The connection that a standby makes.
pub const PHYSICAL: &str = "true";
/// An ordinary connection.
pub const SQL: &str = "false";

/// The way to one server.
#[derive(Clone, Debug)]
pub struct Route(Conninfo);

/// The columns of all rows of all statements that succeeded, by name.
#[derive(Clone, Debug, Default)]
pub struct Answer(Vec<(String, String)>);

impl Answer {
    /// The last value of each column.
    pub fn into_pairs(self) -> Pairs {
        self.0.into_iter().collect()
    }

    /// The values of a column in all rows. Null is empty.
    pub fn all(&self, column: &str) -> Vec<&str> {
        self.0.iter().filter(|(name, _)| name == column).map(|(_, value)| value.as_str()).collect()
    }

    /// The rows of an answer to one statement, whose `first` column has this name.
    pub fn rows(&self, first: &str) -> Vec<Answer> {
        self.0.chunk_by(|_, (name, _)| name != first).map(|row| Answer(row.to_vec())).collect()
    }

    /// The first value of a column.
    pub fn text(&self, column: &str) -> Option<&str> {
        self.all(column).first().copied()
    }

    /// Like `text`, parsed.
    pub fn get<T: FromStr>(&self, column: &str) -> Option<T> {
        self.text(column)?.parse().ok()
    }
}

impl Route {
    /// To this instance's server, as the agent's role. `None` if it does not run.
    pub fn local(instance: &Instance) -> Option<Self> {
        let (place, owner) = (connect::certain_place(instance)?, instance.owner().ok()?);
        let to = Conninfo::default().with("host", &place.host).with("port", &place.port.to_string());
        // Over a Unix socket, `psql` then sends a password only to a server of the instance's system user.
        Some(Route(to.with("user", &instance.parameters.pguser).with("requirepeer", owner.name())))
    }

    /// By `primary_conninfo`, as it stands.
    pub fn upstream(instance: &Instance, deadline: Deadline) -> Result<Self, String> {
        Self::by(instance, upstream::read_from_files(instance, deadline).map_err(|e| e.to_string())?)
    }

    /// By a `primary_conninfo` that has been read already.
    pub fn by(instance: &Instance, read: upstream::Upstream) -> Result<Self, String> {
        let mut conninfo = read.conninfo.map_err(|e| format!("primary_conninfo cannot be used: {e}"))?;
        if conninfo.expose().trim().is_empty() {
            return Err("this node has no primary_conninfo".to_owned());
        }
        for key in source::FILES {
            if let Some(file) = conninfo.get(key).filter(|file| !matches!(*file, "" | "system")) {
                conninfo = conninfo.with(key, &instance.data_directory().join(file).to_string_lossy());
            }
        }
        Ok(Route(conninfo))
    }

    /// The same credentials for the server on another host.
    pub fn to(&self, instance: &Instance, host: &str, deadline: Deadline) -> Self {
        Route(conninfo_to(instance, &self.0, host, deadline))
    }

    /// This route, on which no password is looked up.
    pub fn without_passfile(&self) -> Self {
        Route(self.0.with("passfile", "/dev/null/none"))
    }

    /// Like [`Route::ask`], for a port that any user of that host may have bound. Such a listener could ask for the
    /// password in clear text, or relay SCRAM to a real server. Only channel binding prevents both, and it needs TLS.
    ///
    /// Fails with [`Complaint::unproven`] if the listener wants a password, or lacks the TLS that is demanded, and so
    /// has not shown that it is the server.
    pub fn ask_warily(
        &self,
        instance: &Instance,
        kinds: &[&str],
        sql: &[String],
        limit: Deadline,
    ) -> Result<Answer, Complaint> {
        match Route(self.0.without_secrets().with("password", "")).without_passfile().ask(instance, kinds, sql, limit) {
            Err(why) if why.kind == SilenceKind::NoPassword => {
                let bound = Route(self.0.with("channel_binding", "require"));
                bound.ask(instance, kinds, sql, limit).map_err(|_| Complaint::unproven())
            }
            Err(why) if is_unprotected(&why.text) => Err(Complaint::unproven()),
            answer => answer,
        }
    }

    /// Runs the statements over the first of these kinds of connection that the server accepts. A statement that fails
    /// adds nothing to the answer. None may name a secret: they are arguments of a program.
    pub fn ask(
        &self,
        instance: &Instance,
        kinds: &[&str],
        sql: &[String],
        limit: Deadline,
    ) -> Result<Answer, Complaint> {
        self.ask_with(&session_options::to_ask(), instance, kinds, sql, limit)
    }

    /// In a session with these `options`.
    pub fn ask_with(
        &self,
        options: &str,
        instance: &Instance,
        kinds: &[&str],
        sql: &[String],
        limit: Deadline,
    ) -> Result<Answer, Complaint> {
        let (mut time_limit, mut refusal) = (limit.remaining(), None);
        for kind in kinds {
            let statements = sql.iter().filter(|statement| is_understood(kind, statement)).flat_map(|it| ["-c", it]);
            let psql = self.psql(instance, kind, options, limit).map_err(cannot_ask)?;
            if refusal.is_none() {
                time_limit = limit.remaining();
            }
            match psql.args(statements).output(limit) {
                Ok(output) if output.status.code() == Some(2) => {
                    let why = Complaint::of_libpq(psql::cause(&output.stderr));
                    // A missing password outranks an earlier refusal: with one, this kind of connection may work.
                    if refusal.is_none() || why.kind == SilenceKind::NoPassword {
                        refusal = Some(why);
                    }
                }
                Ok(output) => return Ok(answer(&output.stdout)),
                Err(ProgramError::Timeout(_)) => break,
                Err(error) => return Err(cannot_ask(error.to_string())),
            }
        }
        Err(refusal.unwrap_or_else(|| Complaint::unanswered(time_limit)))
    }

    fn psql(&self, instance: &Instance, kind: &str, options: &str, deadline: Deadline) -> Result<Program, String> {
        let owner = instance.owner().map_err(|e| e.to_string())?;
        let database = if kind == PHYSICAL { source::REPLICATION } else { &instance.parameters.pgdatabase };
        // Not under the node's name, or it would be taken for the standby.
        let to = self.0.without_secrets().with("application_name", "pgbaton").with("options", options);
        let to = to.with("replication", kind).with("dbname", database).with("connect_timeout", "10");
        // Only here does an empty password outrank that of a service file.
        let to = if self.0.get("password") == Some("") { to.with("password", "") } else { to };
        let psql = environment::as_server(instance, psql::program(instance, &owner, Format::Pairs));
        let psql = psql.args(["-d", to.expose()]);
        let (database, user, home) = (database.to_owned(), owner.name().to_owned(), owner.home().to_owned());
        let find = move || Ok(source::password_for_replication_only(&to, &database, &user, &home));
        let password =
            self.0.get("password").map(str::to_owned).or_else(|| as_owner::run(instance, find, deadline).ok()?);
        Ok(password.into_iter().fold(psql, |psql, password| psql.variable("PGPASSWORD", password)))
    }
}

fn cannot_ask(why: String) -> Complaint {
    Complaint::new(SilenceKind::NotAsked, format!("this node cannot ask: {why}"))
}

/// What a connection does not understand would fill the server's log with errors.
fn is_understood(kind: &str, statement: &str) -> bool {
    let is_command = statement == "IDENTIFY_SYSTEM" || statement.starts_with("TIMELINE_HISTORY ");
    match kind {
        PHYSICAL => is_command || statement.starts_with("SHOW "),
        SQL => !is_command,
        _ => true,
    }
}

fn answer(printed: &str) -> Answer {
    Answer(psql::pairs(printed).into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// A connection string for the primary, redirected to `host`.
pub fn conninfo_to(instance: &Instance, present: &Conninfo, host: &str, deadline: Deadline) -> Conninfo {
    let present = &with_local_port(present, &instance.parameters);
    // A standby that follows the promoted node by name has passwords and certificates for all nodes.
    let by_name = matches!(instance.parameters.follow(), Ok(Follow::Promoted));
    let addresses = if by_name { Vec::new() } else { addresses_like(present, host, deadline) };
    let redirected = redirected(present, host, &addresses).or_else(|| wanted(present, host));
    // The other node may be a standby, which `target_session_attrs` might reject.
    redirected.as_ref().unwrap_or(present).without(&["target_session_attrs"])
}

/// The addresses of `host`, those of the primary's address family first. That family is known to pass
/// `pg_hba.conf`, and libpq tries no other address after a rejection.
fn addresses_like(present: &Conninfo, host: &str, deadline: Deadline) -> Vec<String> {
    let known = present.get("hostaddr").or(present.get("host")).unwrap_or_default();
    let find = |name: &str| addresses_of(name, deadline.at_most(LOOKUP));
    let (mut addresses, known) = concurrently(|| find(host), || find(known.split(',').next().unwrap_or_default()));
    let is_long = |address: &String| address.contains(':');
    addresses.sort_by_key(|address| known.first().is_some_and(|known| is_long(known) != is_long(address)));
    addresses
}

/// Resolves `host` in a child process, since an unresponsive name server would block this one.
pub fn addresses_of(host: &str, deadline: Deadline) -> Vec<String> {
    if host.starts_with('/') {
        return Vec::new();
    }
    let found = Program::new("getent").args(["ahosts", "--", host]).run(deadline).unwrap_or_default();
    let streams = found.lines().filter(|line| line.contains("STREAM"));
    streams.filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
}

/// The first keyword that the installed libpq does not know. It sees no values, and stops at a last keyword that no
/// version has, so it checks and connects nothing.
pub fn unknown_keyword<'a>(instance: &Instance, conninfo: &'a Conninfo, deadline: Deadline) -> Option<&'a str> {
    let keywords = conninfo.keywords();
    let text: Vec<_> = keywords.iter().chain(&["pgbaton_end"]).map(|keyword| format!("{keyword}=''")).collect();
    let program = Program::new(instance.program("pg_isready")).owned_by(&instance.owner().ok()?);
    let complaint = program.args(["-d", &text.join(" ")]).output(deadline).ok()?.stderr;
    keywords.into_iter().find(|keyword| complaint.contains(&format!("\"{keyword}\"")))
}
