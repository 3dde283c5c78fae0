//! Whether another node can take over. If so, an action that makes no progress with a server or a disk fails early:
//! Pacemaker promotes no node until the action has ended.

use std::time::Instant;

use crate::agent::context::Context;
use crate::cluster::scores;
use crate::instance::SignalFileError;
use crate::instance::files::{signal_file, volume};
use crate::policy::lifecycle::progress::{STALLED, successor};
use crate::survey::peers::QUESTION;
use crate::types::{ExitCode, Failure, NodeName, State};

/// Whether the configuration is checked before the server is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// For `start`: refuse a server whose configuration is unusable.
    Configuration,
    /// For `demote` and `promote`: a configuration mistake must not keep a server down that was running a moment ago.
    Nothing,
}

/// Gives way if the server has been unresponsive for too long. Called in every round of a wait; `answered` is when
/// the server last responded.
pub fn fail_if_unresponsive(cx: &Context, state: &State, answered: &mut Instant, check: Check) -> Result<(), Failure> {
    match state {
        State::Silent { .. } if answered.elapsed() < STALLED => return Ok(()),
        State::Silent { why, .. } => fail_for_another(cx, check, &format!("the server is unresponsive: {why}"))?,
        _ => {}
    }
    *answered = Instant::now();
    Ok(())
}

/// Checks that the volumes respond, before the files of a stopped instance are read.
pub fn await_volumes(cx: &Context, check: Check) -> Result<(), Failure> {
    volume::stuck_volume(cx.instance(), cx.deadline().at_most(STALLED))
        .map_or(Ok(()), |why| fail_for_another(cx, check, &why))
}

/// Writes `standby.signal`, the first write that has to reach the disk before a start.
pub fn write_standby_signal(cx: &Context, check: Check) -> Result<(), Failure> {
    let written = match signal_file::write_standby_signal(cx.instance(), cx.deadline().at_most(STALLED)) {
        Err(stuck @ SignalFileError::Timeout(_)) => {
            fail_for_another(cx, check, &stuck.to_string())?;
            signal_file::write_standby_signal(cx.instance(), cx.deadline())
        }
        written => written,
    };
    written.map_err(Failure::of)
}

/// Fails if another node can take over. A start fails with a hard error: Pacemaker would retry any other up to
/// `migration-threshold` times.
pub fn fail_for_another(cx: &Context, check: Check, why: &str) -> Result<(), Failure> {
    if !cx.request.in_cluster() || !cx.peers().can_another_take_over().unwrap_or(false) {
        return Ok(());
    }
    let why =
        format!("{why} (for {} s or more, and other nodes wait); see the server's log and the disk", STALLED.as_secs());
    Err(match check {
        Check::Nothing => Failure::generic(why),
        Check::Configuration => Failure::new(
            ExitCode::NotInstalled,
            format!("{why}: the start is retried after failure-timeout or 'pcs resource cleanup'"),
        ),
    })
}

/// A node that has this instance's data, is in the cluster and may be promoted. It is one of `close` or, with no
/// server to ask, one of those the last monitor saw. `None` also if that cannot be determined.
pub fn find_successor(cx: &Context, close: Option<&[String]>) -> Option<NodeName> {
    if !cx.request.in_cluster() {
        return None;
    }
    let noted = cx.notes.load().wal;
    let close = close.unwrap_or(noted.close_standbys());
    let own = cx.node.name().ok()?;
    let scores = scores::read(cx.cluster(), cx.deadline().at_most(QUESTION)).ok()?;
    let successor = successor(&own, close, &scores);
    log::debug!("verdict on the successor: {successor:?}, from the close standbys {close:?} and {scores:?}");
    successor.cloned()
}
