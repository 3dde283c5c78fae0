//! An action that makes no progress with a server or a disk fails early if another node can take over: Pacemaker
//! promotes no node until the action has ended.

use std::time::Instant;

use crate::agent::context::Context;
use crate::instance::files::{signal_file, volume};
use crate::instance::{Instance, SignalFileError};
use crate::ocf::Request;
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::peers::Peers;
use crate::sys::Deadline;
use crate::types::{ExitCode, Failure, State};

/// Whether the configuration is checked before the server is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// For `start`: refuse a server whose configuration is unusable.
    Configuration,
    /// For `demote` and `promote`: a configuration mistake must not keep a server down that was running a moment ago.
    Nothing,
}

/// Fails an action early in favour of another node.
pub(crate) struct GiveWay<'a> {
    request: &'a Request,
    instance: &'a Instance,
    deadline: Deadline,
    peers: Peers<'a>,
}

impl<'a> GiveWay<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            deadline: context.node.deadline,
            peers: Peers::new(&context.node),
        }
    }

    /// Gives way if the server has been unresponsive for too long. Called in every round of a wait; `answered` is when
    /// the server last responded.
    pub(crate) fn fail_if_unresponsive(
        &self,
        state: &State,
        answered: &mut Instant,
        check: Check,
    ) -> Result<(), Failure> {
        match state {
            State::Silent { .. } if answered.elapsed() < STALLED => return Ok(()),
            State::Silent { why, .. } => self.fail_for_another(check, &format!("the server is unresponsive: {why}"))?,
            _ => {}
        }
        *answered = Instant::now();
        Ok(())
    }

    /// Checks that the volumes respond, before the files of a stopped instance are read.
    pub(crate) fn await_volumes(&self, check: Check) -> Result<(), Failure> {
        volume::stuck_volume(self.instance, self.deadline.at_most(STALLED))
            .map_or(Ok(()), |why| self.fail_for_another(check, &why))
    }

    /// Writes `standby.signal`, the first write that has to reach the disk before a start.
    pub(crate) fn write_standby_signal(&self, check: Check) -> Result<(), Failure> {
        let written = match signal_file::write_standby_signal(self.instance, self.deadline.at_most(STALLED)) {
            Err(stuck @ SignalFileError::Timeout(_)) => {
                self.fail_for_another(check, &stuck.to_string())?;
                signal_file::write_standby_signal(self.instance, self.deadline)
            }
            written => written,
        };
        written.map_err(Failure::of)
    }

    /// Fails if another node can take over. A start fails with a hard error: Pacemaker would retry any other up to
    /// `migration-threshold` times.
    pub(crate) fn fail_for_another(&self, check: Check, why: &str) -> Result<(), Failure> {
        if !self.request.in_cluster() || !self.peers.can_another_take_over().unwrap_or(false) {
            return Ok(());
        }
        let why = format!(
            "{why} (for {} s or more, and other nodes wait); see the server's log and the disk",
            STALLED.as_secs()
        );
        Err(match check {
            Check::Nothing => Failure::generic(why),
            Check::Configuration => Failure::new(
                ExitCode::NotInstalled,
                format!("{why}: the start is retried after failure-timeout or 'pcs resource cleanup'"),
            ),
        })
    }
}
