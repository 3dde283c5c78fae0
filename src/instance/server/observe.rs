//! Observing the instance: from the cheapest fact to the most expensive, and no further than needed.

use std::time::Duration;

use super::connect;
use super::error::SqlError;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::files::pidfile::{PidFile, read};
use crate::instance::files::{control, data_directory, volume};
use crate::instance::process::processes;
use crate::instance::process::procfs::{is_suspended, postmaster_among};
use crate::policy::login::{Attempt, Diagnosis, diagnose, other_database};
use crate::sys::Deadline;
use crate::types::{PostmasterStatus, State};

/// What was found, with the connection if there is one.
#[derive(Debug)]
pub struct Observation {
    /// The state.
    pub state: State,
    /// An open connection, when the server answered.
    pub session: Option<Session>,
}

impl Observation {
    fn without_session(state: State) -> Self {
        Observation { state, session: None }
    }
}

/// Looks at the instance. A server that is alive has until `deadline` to answer.
pub fn observe(instance: &Instance, deadline: Deadline) -> Observation {
    let processes = processes::of(instance);
    let file = read(instance);
    let named = file.as_ref().and_then(|file| file.pid).filter(|pid| processes.is_postmaster(*pid));
    if let Some(pid) = named {
        return ask(instance, pid, file.as_ref(), deadline);
    }
    // One list answers both questions: between two lists a postmaster may come or go.
    let servers = processes.all();
    match postmaster_among(&servers) {
        Some(pid) => ask(instance, pid, file.as_ref(), deadline),
        None if servers.is_empty() => {
            Observation::without_session(data_directory::missing(instance).map_or(State::Stopped, State::Absent))
        }
        None => {
            Observation::without_session(State::Orphaned { was: control::role_by_files(instance, shortly(deadline)) })
        }
    }
}

fn ask(instance: &Instance, postmaster: i32, file: Option<&PidFile>, deadline: Deadline) -> Observation {
    if is_suspended(postmaster) {
        let why = format!("the postmaster, process {postmaster}, is suspended by a signal or a debugger");
        return Observation::without_session(State::Silent {
            was: control::role_by_files(instance, shortly(deadline)),
            why,
        });
    }
    let status = file.map_or(PostmasterStatus::Unknown, |file| file.status);
    if matches!(status, PostmasterStatus::Starting | PostmasterStatus::Standby) {
        return Observation::without_session(State::Starting);
    }
    match connect::connect_by(instance, file, &instance.parameters.pgdatabase, deadline) {
        Ok((session, role)) => Observation { state: State::Running(role), session: Some(session) },
        Err(error) => Observation::without_session(without_answer(instance, status, error, file, deadline)),
    }
}

/// The state of a server whose postmaster is alive but gave no answer.
fn without_answer(
    instance: &Instance,
    status: PostmasterStatus,
    error: SqlError,
    file: Option<&PidFile>,
    deadline: Deadline,
) -> State {
    let files = shortly(deadline);
    let (attempt, why) = match error {
        SqlError::NotNow(why) => (Attempt::NotNow, why),
        SqlError::Refused(why) if volume::is_read_only(instance) => {
            (Attempt::Refused { is_read_only: true }, format!("{why}; its volume is read-only"))
        }
        SqlError::Refused(why) => (Attempt::Refused { is_read_only: false }, why),
        SqlError::Failing(why) => (Attempt::Failing, why),
        SqlError::NoListener(_) | SqlError::Stranger(_) => (Attempt::NotListening, error.to_string()),
        SqlError::Broken(_) => (Attempt::Broken, error.to_string()),
        SqlError::Timeout(..) => (Attempt::Timeout, error.to_string()),
    };
    let diagnosis = diagnose(attempt, status);
    log::debug!("verdict on a failed login: {diagnosis:?}, from {attempt:?} and the postmaster's status {status:?}");
    match diagnosis {
        Diagnosis::Starting => State::Starting,
        Diagnosis::Stopping => State::Stopping,
        Diagnosis::Restricted => State::Restricted { role: control::role_by_files(instance, files), why },
        Diagnosis::Failing => failing(instance, &why, file, deadline),
        Diagnosis::Silent => State::Silent { was: control::role_by_files(instance, files), why },
    }
}

/// The state of a server that reports it cannot work. Trying another database shows whether only one is affected.
fn failing(instance: &Instance, why: &str, file: Option<&PidFile>, deadline: Deadline) -> State {
    let another = other_database(&instance.parameters.pgdatabase);
    match connect::connect_by(instance, file, another, shortly(deadline)) {
        Ok((_, role)) => State::Restricted { role, why: why.to_owned() },
        Err(_) => State::Silent {
            was: control::role_by_files(instance, shortly(deadline)),
            why: format!("it answers only with an error: {why}"),
        },
    }
}

/// A short deadline for the control file, which is local, even if the given one has passed. Every action reserves at
/// least twice this overrun for its answer.
fn shortly(deadline: Deadline) -> Deadline {
    let time = deadline.remaining().clamp(Duration::from_millis(100), Duration::from_millis(500));
    Deadline::after(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_look_ends_soon_after_its_deadline() {
        for (left, at_most) in [(0, 100), (50, 100), (300, 300), (10_000, 500)] {
            let ends = shortly(Deadline::after(Duration::from_millis(left))).remaining();
            assert!(ends <= Duration::from_millis(at_most), "{left} ms left: {ends:?}");
        }
    }
}
