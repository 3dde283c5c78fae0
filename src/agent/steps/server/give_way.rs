//! An action that gets nowhere with a server or a disk fails soon where another node can go on: Pacemaker promotes nobody before it
//! has ended.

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
    /// For `start`: refuse a server that could not do its part.
    Configuration,
    /// For `demote` and `promote`: a slip in the configuration must not keep a server down that was
    /// running a moment ago.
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

    /// For each look of an action that waits for its server. `answered` is when that was not silent last.
    pub(crate) fn bear_silence(&self, state: &State, answered: &mut Instant, check: Check) -> Result<(), Failure> {
        match state {
            State::Silent { .. } if answered.elapsed() < STALLED => return Ok(()),
            State::Silent { why, .. } => self.fail_for_another(check, &format!("the server is of no use: {why}"))?,
            _ => {}
        }
        *answered = Instant::now();
        Ok(())
    }

    /// Before the files of an instance are looked at that is down.
    pub(crate) fn await_volumes(&self, check: Check) -> Result<(), Failure> {
        volume::stuck_volume(self.instance, self.deadline.at_most(STALLED))
            .map_or(Ok(()), |why| self.fail_for_another(check, &why))
    }

    /// The first thing that has to get to the disk for a server.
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

    /// The error of a start is a hard one: Pacemaker would repeat any other up to `migration-threshold`.
    pub(crate) fn fail_for_another(&self, check: Check, why: &str) -> Result<(), Failure> {
        if !self.request.in_cluster() || !self.peers.can_another_go_on() {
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
                format!("{why}: it is tried again after failure-timeout, or 'pcs resource cleanup'"),
            ),
        })
    }
}
