//! The programs of `tests/lab/applications` on a machine of their own, and what their sessions have seen.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::machine::Machine;
use crate::error::{Result, unexpected};
use crate::image::Root;
use crate::{paths, wait};

/// A session hangs if it gets nothing for that long from a cluster that serves. TCP's own repetitions come sooner.
const PATIENCE: Duration = Duration::from_secs(40);
/// The manual promises to wake connections of this age.
const AGE: Duration = Duration::from_secs(10);

/// They run until this is dropped.
#[derive(Debug)]
pub(crate) struct Applications {
    pub(crate) sessions: Vec<String>,
    attempts: Arc<Mutex<Vec<Attempt>>>,
    _machines: Vec<Machine>,
}

#[derive(Debug)]
struct Attempt {
    session: String,
    ended: Instant,
    /// The server's identity, or the error.
    result: std::result::Result<String, String>,
}

impl Applications {
    /// Returns when all sessions are served.
    pub(super) fn start(
        root: Root,
        drivers: &[&str],
        kinds: &[&str],
        variables: &[(&str, String)],
        proxy: Option<Machine>,
    ) -> Result<Self> {
        let mut words = vec!["env".to_owned()];
        words.extend(variables.iter().map(|(name, value)| format!("{name}={value}")));
        words.push(paths::repository().join("tests/lab/applications/run").display().to_string());
        let words: Vec<_> = words.iter().map(String::as_str).chain(drivers.iter().copied()).collect();
        let mut machine = Machine::start_in(root, &words, Stdio::piped())?;
        let Some(output) = machine.take_output() else { return unexpected("the applications have no output") };

        let attempts = Arc::new(Mutex::new(Vec::new()));
        let theirs = Arc::clone(&attempts);
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(std::io::Result::ok) {
                let Some((session, rest)) = line.split_once(' ') else { continue };
                let result = rest.strip_prefix("ok ").map(str::to_owned).ok_or_else(|| rest.to_owned());
                let attempt = Attempt { session: session.to_owned(), ended: Instant::now(), result };
                theirs.lock().unwrap_or_else(PoisonError::into_inner).push(attempt);
            }
        });
        let sessions = drivers.iter().flat_map(|driver| kinds.iter().map(move |kind| format!("{driver}/{kind}")));
        let machines = [machine].into_iter().chain(proxy).collect();
        let applications = Self { sessions: sessions.collect(), attempts, _machines: machines };
        applications.assert_none_hangs()?;
        applications.forget();
        Ok(applications)
    }

    fn attempts(&self) -> MutexGuard<'_, Vec<Attempt>> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets all but the last success, from which the next outage may count.
    pub(crate) fn forget(&self) {
        let mut attempts = self.attempts();
        let last = attempts.drain(..).rfind(|attempt| attempt.result.is_ok());
        attempts.extend(last);
    }

    /// Waits until the connections since the last [`Self::forget`] are old enough to be woken.
    pub(crate) fn let_connections_age(&self) {
        let age = self.attempts().first().map(|attempt| attempt.ended.elapsed()).unwrap_or_default();
        thread::sleep(AGE.saturating_sub(age));
    }

    /// Waits until each session has succeeded once more, and returns those that do not.
    pub(crate) fn hanging(&self) -> Vec<String> {
        let (known, mut waiting) = (self.attempts().len(), self.sessions.clone());
        let _ = wait::until_true("all sessions", PATIENCE, || {
            let attempts = self.attempts();
            waiting.retain(|name| !attempts[known..].iter().any(|it| it.session == *name && it.result.is_ok()));
            Ok(waiting.is_empty())
        });
        waiting
    }

    pub(crate) fn assert_none_hangs(&self) -> Result<()> {
        let hanging = self.hanging();
        if hanging.is_empty() {
            return Ok(());
        }
        unexpected(format!("a client hangs: {hanging:?}; the errors were {:#?}", self.errors()))
    }

    pub(crate) fn errors(&self) -> BTreeSet<String> {
        self.attempts().iter().filter_map(|it| Some(format!("{} {}", it.session, it.result.as_ref().err()?))).collect()
    }

    /// Any error has the empty text in it.
    pub(crate) fn assert_no_error_with(&self, words: &str) -> Result<()> {
        let errors: Vec<_> = self.errors().into_iter().filter(|error| error.contains(words)).collect();
        if errors.is_empty() { Ok(()) } else { unexpected(format!("clients have failed: {errors:#?}")) }
    }

    /// The servers that have answered.
    pub(crate) fn servers(&self) -> BTreeSet<String> {
        self.attempts().iter().filter_map(|attempt| attempt.result.clone().ok()).collect()
    }

    /// After one change of the primary: for each session that the new one has served, the time since the old one's last
    /// answer to anybody. The slowest comes last.
    pub(crate) fn outages(&self) -> Vec<(Duration, &str)> {
        let attempts = self.attempts();
        let Some(old) = attempts.first().map(|attempt| &attempt.result) else { return Vec::new() };
        let Some(last) = attempts.iter().rfind(|attempt| attempt.result == *old) else { return Vec::new() };
        let mut outages = Vec::new();
        for name in &self.sessions {
            let served = attempts.iter().find(|it| it.session == *name && it.result.is_ok() && it.result != *old);
            outages.extend(served.map(|attempt| (attempt.ended.duration_since(last.ended), name.as_str())));
        }
        outages.sort();
        outages
    }
}
