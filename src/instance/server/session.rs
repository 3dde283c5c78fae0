//! One SQL connection with every wait bounded on this side.
//!
//! When the postmaster is suspended, the kernel still accepts the connection into its backlog and nobody answers; no
//! option of the client library bounds that. So a separate thread talks to the server, and the action waits for it only
//! as long as it can afford.

use std::cell::{Cell, OnceCell};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use postgres::Client;

use super::error::SqlError;
use super::locked;
use super::login::Login;
use super::row::Row;
use crate::instance::Instance;
use crate::instance::files::{as_owner, data_directory};
use crate::instance::process::processes;
use crate::policy::login::Place;
use crate::policy::settings::Settings;
use crate::sys::{Deadline, Timing};
use crate::types::Role;

/// The time allowed for the server's first reply after a failed connection, even if the deadline has passed.
const FIRST_REPLY: Duration = Duration::from_millis(500);

/// An open connection.
#[derive(Debug)]
pub struct Session {
    target: String,
    queries: Sender<String>,
    answers: Receiver<(usize, Result<Vec<Row>, SqlError>)>,
    /// The number of queries sent, so that a late answer is not mistaken for that to the latest query.
    asked: Cell<usize>,
    /// The server process, and [`Session::loaded_at`].
    backend: OnceCell<(Option<i32>, String)>,
}

/// Connects to this address as the instance's system user.
pub(super) fn log_in(
    instance: &Instance,
    place: &Place,
    database: &str,
    deadline: Deadline,
) -> Result<Session, SqlError> {
    let Place { host, port, .. } = place;
    if host.starts_with('/') && !Path::new(host).join(format!(".s.PGSQL.{port}")).exists() {
        return Err(SqlError::NoListener(format!("{host}:{port}")));
    }
    if let Some(waiter) = locked::earlier_login(instance, database) {
        return Err(locked_out(instance, place, database, waiter, deadline));
    }
    let owner = instance.owner().map_err(|e| SqlError::Broken(e.to_string()))?;
    // The directory's owner counts too, so that a typo in `system_user` hides no server.
    let of_directory = processes::of(instance).owner();
    let login = Login {
        host: host.clone(),
        port: *port,
        user: instance.parameters.pguser.clone(),
        database: database.to_owned(),
        home: owner.home().to_owned(),
        owners: of_directory.into_iter().chain([owner.uid()]).collect(),
        version: data_directory::major_version(instance),
        bound: deadline.remaining(),
    };
    let (queries, inbox) = mpsc::channel::<String>();
    let (outbox, answers) = mpsc::channel();
    let (session, threads) = (
        Session { target: login.target(), queries, answers, asked: Cell::new(0), backend: OnceCell::new() },
        login.clone(),
    );
    let work = move |became: std::io::Result<()>| {
        let client = became.map_err(|e| SqlError::Broken(e.to_string())).and_then(|()| threads.open());
        serve(client, &inbox, &outbox, &threads);
    };
    let timing = Timing::begin(|| format!("login of {:?} to {database:?} at {:?}", login.user, session.target));
    owner.spawn_thread(Box::new(work)).map_err(|e| SqlError::Broken(e.to_string()))?;
    let connected = match session.receive(deadline.at_most(deadline.remaining() / 2)) {
        Err(SqlError::Timeout(..)) => match locked::waiting_login(instance, database) {
            Some(waiter) => Err(locked_out(instance, place, database, waiter, deadline)),
            None => await_slow_login(instance, &session, deadline),
        },
        connected => connected,
    };
    timing.end(|| connected.as_ref().map_or_else(failed, |_| "connected".to_owned()));
    match connected {
        Ok(_) => Ok(session),
        Err(error @ (SqlError::Timeout(..) | SqlError::Broken(_))) => {
            Err(refusal_in_first_reply(instance, &login).unwrap_or(error))
        }
        Err(error) => Err(error),
    }
}

/// The answer in place of a login to `database`, where the process `waiter` waits for a lock.
fn locked_out(instance: &Instance, place: &Place, database: &str, waiter: i32, deadline: Deadline) -> SqlError {
    locked::mark(instance);
    if database == locked::OTHER_DATABASE {
        return locked::refusal(instance, place, None);
    }
    let deadline = deadline.at_most(Duration::from_secs(1).min(deadline.remaining() / 2));
    let other = log_in(instance, place, locked::OTHER_DATABASE, deadline);
    let holder = other.and_then(|session| session.value(&locked::query_for_holder(waiter), deadline));
    locked::refusal(instance, place, holder.ok().flatten().and_then(|pid| pid.parse().ok()))
}

/// Among thousands of clients that reconnect, a login may outlast any time limit. A server that has admitted others
/// meanwhile is alive, and a restart would only make them all begin again.
fn await_slow_login(instance: &Instance, session: &Session, deadline: Deadline) -> Result<Vec<Row>, SqlError> {
    let before = processes::logged_in(instance);
    // Looking at so many processes takes a while, and the action has yet to answer.
    match session.receive(deadline.at_most(deadline.remaining() / 2)) {
        Err(SqlError::Timeout(..)) if !processes::logged_in(instance).is_subset(&before) => {
            Err(SqlError::Refused("it is busy with other clients' logins; have them use a pool".to_owned()))
        }
        Err(SqlError::Timeout(..)) => session.receive(deadline),
        connected => connected,
    }
}

/// The refusal, if the server's first reply shows that it is alive despite the failed connection.
fn refusal_in_first_reply(instance: &Instance, login: &Login) -> Option<SqlError> {
    let login = login.clone();
    let listen = move || login.first_reply(FIRST_REPLY).ok_or_else(|| std::io::ErrorKind::NotFound.into());
    as_owner::run(instance, listen, Deadline::after(FIRST_REPLY)).ok().map(SqlError::Refused)
}

impl Session {
    /// Runs one query.
    pub(in crate::instance) fn query(&self, sql: &str, deadline: Deadline) -> Result<Vec<Row>, SqlError> {
        let closed = |_| SqlError::Broken("the connection is closed".to_owned());
        let timing = Timing::begin(|| format!("query {sql:?}"));
        let answer = self.queries.send(sql.to_owned()).map_err(closed).and_then(|()| {
            self.asked.set(self.asked.get() + 1);
            self.receive(deadline)
        });
        timing.end(|| in_brief(&answer));
        answer
    }

    /// Runs a query that returns at most one row.
    pub(in crate::instance) fn row(&self, sql: &str, deadline: Deadline) -> Result<Option<Row>, SqlError> {
        Ok(self.query(sql, deadline)?.into_iter().next())
    }

    /// Runs a query that returns one value; `None` for null or no row.
    pub(in crate::instance) fn value(&self, sql: &str, deadline: Deadline) -> Result<Option<String>, SqlError> {
        Ok(self.row(sql, deadline)?.and_then(Row::into_value))
    }

    /// Runs a query that returns one boolean; null or no row counts as false.
    pub(in crate::instance) fn is_true(&self, sql: &str, deadline: Deadline) -> Result<bool, SqlError> {
        Ok(self.value(sql, deadline)?.as_deref() == Some("t"))
    }

    /// The named settings of the running server, as far as the role may see them. The names are the agent's own
    /// constants and need no quoting.
    pub fn settings(&self, names: &[&'static str], deadline: Deadline) -> Result<Settings, SqlError> {
        let sql = format!("select name, setting from pg_settings where name in ('{}')", names.join("', '"));
        let pair = |row: &Row| Some((row.get("name")?, row.get("setting")?));
        Ok(self.query(&sql, deadline)?.iter().filter_map(pair).collect())
    }

    /// Whether the role may change these settings by `ALTER SYSTEM`, and reload. The names need no quoting.
    pub(super) fn may_alter_system(&self, names: &[&'static str], deadline: Deadline) -> Result<bool, SqlError> {
        // allow_alter_system exists from version 17 on, has_parameter_privilege from 15 on.
        if !self.is_true("select current_setting('allow_alter_system', true) is distinct from 'off'", deadline)? {
            return Ok(false);
        }
        if self.is_true("select current_setting('is_superuser') = 'on'", deadline)? {
            return Ok(true);
        }
        let each: Vec<_> =
            names.iter().map(|name| format!("has_parameter_privilege('{name}', 'alter system')")).collect();
        let sql = format!("select {} and has_function_privilege('pg_reload_conf()', 'execute')", each.join(" and "));
        match self.is_true(&sql, deadline) {
            Err(SqlError::Refused(_)) => Ok(false),
            answer => answer,
        }
    }

    /// Asks for a checkpoint and waits for it.
    pub fn checkpoint(&self, deadline: Deadline) -> Result<(), SqlError> {
        self.query("checkpoint", deadline).map(drop)
    }

    /// Requests a checkpoint and waits for it as long as `is_worth_it` holds.
    pub fn checkpoint_while(&self, mut is_worth_it: impl FnMut() -> bool, deadline: Deadline) -> Result<(), SqlError> {
        const STEP: Duration = Duration::from_millis(500);
        let timing = Timing::begin(|| "the whole wait for the checkpoint".to_owned());
        let mut answer = self.query("checkpoint", deadline.at_most(STEP));
        while matches!(answer, Err(SqlError::Timeout(..))) && !deadline.has_passed() && is_worth_it() {
            answer = self.receive(deadline.at_most(STEP));
        }
        timing.end(|| in_brief(&answer));
        answer.map(drop)
    }

    /// Whether the server is in recovery.
    pub fn is_in_recovery(&self, deadline: Deadline) -> Result<bool, SqlError> {
        self.backend_and_role(deadline).map(|(_, role)| role == Role::Standby)
    }

    /// When the server had last read its configuration files, as of the login.
    pub fn loaded_at(&self) -> &str {
        self.backend.get().map_or("", |(_, loaded_at)| loaded_at)
    }

    /// The server process of this session.
    pub fn backend(&self) -> Option<i32> {
        self.backend.get()?.0
    }

    /// The server process of this session, and the server's role. Every monitor needs both, so they share a query.
    pub(super) fn backend_and_role(&self, deadline: Deadline) -> Result<(i32, Role), SqlError> {
        let sql = "select pg_backend_pid() as pid, pg_is_in_recovery() as recovers, pg_conf_load_time() as loaded";
        let row = self.row(sql, deadline)?;
        self.backend.get_or_init(|| {
            row.as_ref().and_then(|row| Some((row.get("pid"), row.get("loaded")?))).unwrap_or_default()
        });
        match row.as_ref().and_then(|row| row.get("pid").zip(row.text("recovers"))) {
            Some((pid, "t")) => Ok((pid, Role::Standby)),
            Some((pid, "f")) => Ok((pid, Role::Primary)),
            other => Err(SqlError::Broken(format!("pg_backend_pid() and pg_is_in_recovery() answered {other:?}"))),
        }
    }

    fn receive(&self, deadline: Deadline) -> Result<Vec<Row>, SqlError> {
        let time_limit = deadline.remaining();
        loop {
            match self.answers.recv_timeout(deadline.remaining()) {
                Ok((number, answer)) if number == self.asked.get() => return answer,
                Ok(_) => {}
                Err(RecvTimeoutError::Timeout) => {
                    return Err(SqlError::Timeout(self.target.clone(), time_limit.as_millis()));
                }
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(SqlError::Broken("the connection is closed".to_owned()));
                }
            }
        }
    }
}

/// An answer for the debug log. The values stay out of it: a setting may hold a password in any form.
fn in_brief(answer: &Result<Vec<Row>, SqlError>) -> String {
    match answer {
        Ok(rows) if rows.len() == 1 => "1 row".to_owned(),
        Ok(rows) => format!("{} rows", rows.len()),
        Err(error) => failed(error),
    }
}

fn failed(error: &SqlError) -> String {
    format!("failed {:?}", error.to_string())
}

/// The thread's main loop: report whether there is a connection, then answer each query.
fn serve(
    client: Result<Client, SqlError>,
    queries: &Receiver<String>,
    answers: &Sender<(usize, Result<Vec<Row>, SqlError>)>,
    login: &Login,
) {
    let mut client = match client {
        Ok(client) => client,
        Err(error) => return drop(answers.send((0, Err(error)))),
    };
    let _ = answers.send((0, Ok(Vec::new())));
    for (number, sql) in (1..).zip(queries) {
        let rows = client.simple_query(&sql).map(|messages| Row::all_of(&messages));
        let _ = answers.send((number, rows.map_err(|e| login.classify(&e))));
    }
}
