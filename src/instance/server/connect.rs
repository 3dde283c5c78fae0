//! Connecting to this instance's server: a connection counts only when it leads to the server of this data directory.

use std::fs;
use std::path::Path;

use super::error::SqlError;
use super::locked;
use super::row::{NULL, Row};
use super::session::{self, Session};
use crate::instance::Instance;
use crate::instance::files::data_directory;
use crate::instance::files::io::read_small;
use crate::instance::files::pidfile::{self, PidFile};
use crate::instance::process::processes;
use crate::instance::psql::{self, Format};
use crate::instance::session_options::to_work;
use crate::policy::login::{Place, places};
use crate::sys::{Deadline, Program, ProgramError};
use crate::types::Role;

/// Connects to this instance's server.
pub fn connect(instance: &Instance, deadline: Deadline) -> Result<Session, SqlError> {
    connect_by(instance, pidfile::read(instance).as_ref(), &instance.parameters.pgdatabase, deadline)
        .map(|(session, _)| session)
}

/// Like `connect`, to another database than `pgdatabase`.
pub(in crate::instance) fn to_database(
    instance: &Instance,
    name: &str,
    deadline: Deadline,
) -> Result<Session, SqlError> {
    connect_by(instance, pidfile::read(instance).as_ref(), name, deadline).map(|(session, _)| session)
}

/// Like [`connect`], with a `postmaster.pid` that was already read, and to the given database. Also returns the
/// server's role.
pub(super) fn connect_by(
    instance: &Instance,
    file: Option<&PidFile>,
    database: &str,
    deadline: Deadline,
) -> Result<(Session, Role), SqlError> {
    let places = where_to_ask(instance, file);
    let mut problem = None;
    for (number, place) in places.iter().enumerate() {
        // A host that drops packets must leave time for the next address.
        let others = u32::try_from(places.len() - number).unwrap_or(1);
        let part = deadline.at_most(deadline.remaining() / others);
        let found =
            session::log_in(instance, place, database, part).and_then(|session| proven(instance, place, session, part));
        match found {
            Ok(found) => {
                remark_on_other_place(instance, place, file);
                return Ok(found);
            }
            Err(error) if place.is_certain && is_final(&error) => return Err(error),
            Err(error) if problem.is_none() || place.is_certain => problem = Some(error),
            Err(_) => {}
        }
    }
    Err(problem.unwrap_or_else(|| SqlError::NoListener(configured_place(instance))))
}

/// The address that the live postmaster has written to `postmaster.pid`.
pub(in crate::instance) fn certain_place(instance: &Instance) -> Option<Place> {
    where_to_ask(instance, pidfile::read(instance).as_ref()).into_iter().find(|place| place.is_certain)
}

/// The addresses to try, in order. Links in directories are resolved: Debian's `/var/run` is one.
fn where_to_ask(instance: &Instance, file: Option<&PidFile>) -> Vec<Place> {
    let host = resolved(&instance.parameters.pghost);
    let directory = file.and_then(|file| file.socket_directory.as_deref()).map(Path::to_string_lossy);
    let directory =
        directory.map(|path| if path == instance.parameters.pghost { host.clone() } else { resolved(&path) });
    let port = file.and_then(|file| file.port);
    let is_named = |pid| processes::of(instance).is_postmaster(pid);
    let is_alive = file.and_then(|file| file.pid).is_some_and(is_named);
    let mut places = places((&host, instance.parameters.pgport().ok()), (directory.as_deref(), port));
    // A socket path must be short, and the password file uses the parameter's spelling.
    for place in places.iter_mut().filter(|place| place.host == host) {
        place.host.clone_from(&instance.parameters.pghost);
    }
    // A file that does not name the live postmaster is stale or damaged.
    for place in &mut places {
        place.is_certain &= is_alive;
    }
    places
}

/// Checks that a session leads to this instance. Unless the address is certain, the backend must be a process of this
/// data directory.
fn proven(
    instance: &Instance,
    place: &Place,
    session: Session,
    deadline: Deadline,
) -> Result<(Session, Role), SqlError> {
    let (backend, role) = session.backend_and_role(deadline)?;
    let processes = processes::of(instance);
    let is_ours = if place.is_certain { !processes.is_strangers(backend) } else { processes.is_server(backend) };
    if is_ours { Ok((session, role)) } else { Err(SqlError::Stranger(format!("{}:{}", place.host, place.port))) }
}

/// Remarks if the server listens elsewhere than configured. It may listen in several directories, of which
/// `postmaster.pid` names only the first; that needs no remark.
fn remark_on_other_place(instance: &Instance, place: &Place, file: Option<&PidFile>) {
    let configured = configured_place(instance);
    let actual = format!("{}:{}", place.host, place.port);
    let by_other_name = instance.parameters.pgport().is_ok_and(|port| {
        port == place.port && owner_of_socket(&instance.parameters.pghost, port) == file.and_then(|file| file.pid)
    });
    if actual != configured && !by_other_name {
        instance
            .remarks
            .add(format!("the server listens at {actual} and not at {configured}; correct pghost or pgport"));
    }
}

fn configured_place(instance: &Instance) -> String {
    let port = instance.parameters.pgport().map_or("?".to_owned(), |port| port.to_string());
    format!("{}:{port}", instance.parameters.pghost)
}

/// Whether the error comes from the server itself, so that trying another address would not help.
fn is_final(error: &SqlError) -> bool {
    match error {
        SqlError::NotNow(_) | SqlError::Refused(_) | SqlError::Failing(_) | SqlError::Timeout(..) => true,
        SqlError::NoListener(_) | SqlError::Broken(_) | SqlError::Stranger(_) => false,
    }
}

fn resolved(host: &str) -> String {
    let path = Path::new(host);
    let found = if path.is_absolute() { fs::canonicalize(path).ok() } else { None };
    found.and_then(|path| path.into_os_string().into_string().ok()).unwrap_or_else(|| host.to_owned())
}

/// The postmaster that a socket's lock file names; the first line is as in `postmaster.pid`.
fn owner_of_socket(directory: &str, port: u16) -> Option<i32> {
    PidFile::parse(&read_small(&Path::new(directory).join(format!(".s.PGSQL.{port}.lock"))).ok()?).pid
}

/// Runs statements one by one in a new session. Returns the rows of a single statement.
///
/// A server accepts this session even when clients have taken all its connections.
/// That is just what happens when commits wait. A logical replication connection runs SQL too, and counts towards
/// `max_wal_senders` instead (`InitPostgres` in postinit.c). The client library cannot make one, so `psql` does.
pub(super) fn run_statements(
    instance: &Instance,
    statements: &[&str],
    deadline: Deadline,
) -> Result<Vec<Row>, SqlError> {
    match connect(instance, deadline) {
        Ok(session) => statements.iter().try_fold(Vec::new(), |_, statement| session.query(statement, deadline)),
        // Such a login would wait for the same lock, and keep a WAL sender.
        Err(refusal) if locked::earlier_login(instance, &instance.parameters.pgdatabase).is_some() => Err(refusal),
        Err(refusal @ SqlError::Refused(_)) => {
            let Some(answer) = by_replication(instance, statements, deadline) else { return Err(refusal) };
            answer.map_err(|error| SqlError::Broken(format!("{refusal}; as a replication connection: {error}")))
        }
        Err(error) => Err(error),
    }
}

/// Runs statements on a replication connection alone. `None` if none is tried.
pub(super) fn by_replication(
    instance: &Instance,
    statements: &[&str],
    deadline: Deadline,
) -> Option<Result<Vec<Row>, ProgramError>> {
    let psql = psql(instance, deadline)?.args(statements.iter().flat_map(|statement| ["-c", statement]));
    Some(psql.run(deadline).map(|text| Row::all_printed(&text)))
}

/// `None` unless the address is sure to be this instance's.
fn psql(instance: &Instance, deadline: Deadline) -> Option<Program> {
    let (owner, place) = (instance.owner().ok()?, certain_place(instance)?);
    let conninfo = format!("replication=database application_name=pgbaton requirepeer={}", owner.name());
    let program = psql::program(instance, &owner, Format::Rows)
        .variable("PGOPTIONS", to_work(Some(deadline.remaining()), data_directory::major_version(instance)))
        .variable("PGDATABASE", &instance.parameters.pgdatabase);
    let program =
        program.args(["-v", "ON_ERROR_STOP=1", "-P", &format!("null={NULL}"), "-U", &instance.parameters.pguser]);
    Some(program.args(["-h", &place.host, "-p", &place.port.to_string(), "-d", &conninfo]))
}
