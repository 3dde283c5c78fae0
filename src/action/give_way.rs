//! An action that gets nowhere with a server or a disk fails soon where another node can go on: Pacemaker promotes nobody before it
//! has ended.

use std::time::Instant;

use super::Agent;
use super::start::{Check, ONE_LOOK};
use crate::cluster::{members, scores};
use crate::instance::SignalFileError;
use crate::instance::files::{signal_file, volume};
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::start::gives_way;
use crate::sys::Deadline;
use crate::types::{ExitCode, Failure, State};

impl Agent {
    /// For each look of an action that waits for its server. `answered` is when that was not silent last.
    pub(super) fn bear_silence(&self, state: &State, answered: &mut Instant, check: Check) -> Result<(), Failure> {
        match state {
            State::Silent { .. } if answered.elapsed() < STALLED => return Ok(()),
            State::Silent { why, .. } => self.give_way(check, &format!("the server is of no use: {why}"))?,
            _ => {}
        }
        *answered = Instant::now();
        Ok(())
    }

    /// Before the files of an instance are looked at that is down.
    pub(super) fn await_volumes(&self, check: Check) -> Result<(), Failure> {
        volume::stuck_volume(&self.instance, self.deadline.at_most(STALLED))
            .map_or(Ok(()), |why| self.give_way(check, &why))
    }

    /// The first thing that has to get to the disk for a server.
    pub(super) fn write_standby_signal(&self, check: Check) -> Result<(), Failure> {
        let written = match signal_file::write_standby_signal(&self.instance, self.deadline.at_most(STALLED)) {
            Err(stuck @ SignalFileError::Timeout(_)) => {
                self.give_way(check, &stuck.to_string())?;
                signal_file::write_standby_signal(&self.instance, self.deadline)
            }
            written => written,
        };
        written.map_err(|e| Failure::generic(e.to_string()))
    }

    /// The error of a start is a hard one: Pacemaker would repeat any other up to `migration-threshold`.
    pub(super) fn give_way(&self, check: Check, why: &str) -> Result<(), Failure> {
        if !self.in_cluster() || !self.can_another_go_on() {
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

    /// Not knowing is as good as no. The action's own time may be over: some is kept for its answer.
    fn can_another_go_on(&self) -> bool {
        let deadline = Deadline::after(self.deadline.remaining().clamp(ONE_LOOK / 2, 2 * ONE_LOOK));
        let running = [members::standbys(&self.cluster, deadline), members::promoted(&self.cluster, deadline)];
        let running: Vec<_> = running.into_iter().flatten().flatten().collect();
        let scores = scores::read(&self.cluster, deadline).unwrap_or_default();
        self.own_name().is_ok_and(|own| gives_way(&own, &running, &scores))
    }
}
