//! The decisions of `monitor`.
//!
//! # The exit code
//!
//! What does Pacemaker have to know?
//!
//! | the instance is | answer |
//! |---|---|
//! | standby | 0 |
//! | primary | 8 |
//! | refuses the agent (too many clients, ...) | 0 or 8 by its files, with a warning: it is alive |
//! | stopped or crashed | 7 |
//! | dead postmaster, server processes left | 1, as a primary 9: never 7, they may still write |
//! | starting, stopping | look again for a little while, then 1, or as below |
//! | alive and silent | 1, as a primary 9 |
//! | missing | 7 to a probe, else 5 |
//!
//! A primary that answers but cannot flush its WAL fails with 9 if another node has that WAL: see below.
//!
//! A standby whose receiver or startup process is suspended by a signal or a debugger still answers, but makes no
//! progress and does not show it:
//!
//! | the suspended process | answer |
//! |---|---|
//! | is not the one that the last monitor noted | as usual; it is noted with the time |
//! | was noted less than [`SUSPENDED`] ago | as usual |
//! | was noted earlier | 1: a restart helps, and loses nothing |
//!
//! A server that is still starting or recovering after that short wait, however long it takes:
//!
//! | it recovers | answer |
//! |---|---|
//! | as a standby, made progress within [`STANDSTILL`], or streams | 0, it is on its way |
//! | as a primary, after the crash of a process, no progress for [`STALLED`], another node has its WAL | 9: that one is promoted |
//! | as a primary otherwise, made progress within [`STANDSTILL`] | 8: a failure would restart the recovery |
//! | no progress for longer, or its startup process is suspended | 1, as a primary 9: a restart may help |
//!
//! # A primary that cannot flush
//!
//! Does this primary's WAL still reach the disk?
//!
//! If not, no commit returns, while logins and reads may keep working. A slow disk is different: it makes progress.
//!
//! | in all monitors for a while | another node has all of it | verdict |
//! |---|---|---|
//! | nothing is to be flushed, nobody waits for it, or the flush position has moved | | it does |
//! | else, for less than [`FLUSH_HANGS`] | | it may |
//! | else | no | it does not, and nobody can take over |
//! | else | yes | it does not: the other node takes over |

use std::time::Duration;

use super::progress::STALLED;
use crate::types::{ExitCode, Role, State};

/// What `monitor` answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It runs in this role.
    Running(Role),
    /// It runs in this role and something is worth a warning.
    RunningWithWarning(Role, String),
    /// No server process runs.
    NotRunning,
    /// The state will change by itself: look again for a little while, then fail with the text.
    LookAgain(String),
    /// It failed.
    Failed(ExitCode, String),
}

/// The answer that follows from the state.
pub fn answer(state: &State, probe: bool) -> Answer {
    match state {
        State::Running(role) => Answer::Running(*role),
        State::Restricted { role, why } => Answer::RunningWithWarning(*role, why.clone()),
        State::Stopped => Answer::NotRunning,
        State::Absent(_) if probe => Answer::NotRunning,
        State::Absent(what) => Answer::Failed(ExitCode::NotInstalled, what.clone()),
        State::Starting => {
            Answer::LookAgain("the server is starting or recovering and takes no connections".to_owned())
        }
        State::Stopping => Answer::LookAgain("the server is shutting down".to_owned()),
        State::Orphaned { was } => {
            let reason =
                "the postmaster is dead and server processes of the data directory still run; stop will terminate them";
            Answer::Failed(failed(*was), reason.to_owned())
        }
        State::Silent { was, why } => {
            let reason = format!("the server is alive and does not answer: {why}; was {was}");
            Answer::Failed(failed(*was), reason)
        }
    }
}

/// How long the receiver or the startup process of a standby may be suspended: a debugger usually detaches sooner.
pub const SUSPENDED: Duration = Duration::from_secs(5);

/// How long a recovery may do nothing: a command that fetches a file from an archive may take long.
pub const STANDSTILL: Duration = Duration::from_secs(60);

/// How long a server may be unable to fork. A shortage of memory often passes sooner, and open sessions go on meanwhile.
const WITHOUT_FORK: Duration = Duration::from_secs(30);

/// The answer for a server in which every monitor has found that for this long. One that admits a client now and then is
/// at a limit, which a restart would not raise.
pub fn without_fork(role: Role, lasts: Duration, newest_login: Option<Duration>, why: &str) -> Answer {
    if lasts < WITHOUT_FORK || newest_login.is_some_and(|age| age < WITHOUT_FORK) {
        return Answer::RunningWithWarning(role, why.to_owned());
    }
    Answer::Failed(failed(role), format!("{why}; the server has admitted nobody for {} s", lasts.as_secs()))
}

/// What is known of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The role of the instance after the recovery.
    pub role: Role,
    /// How long it has made no progress.
    pub idle: Duration,
    /// Whether its startup process is suspended.
    pub is_suspended: bool,
    /// Whether another node has this primary's WAL.
    pub is_elsewhere: bool,
}

/// The answer for a server that has been recovering for longer than a moment.
pub fn recovering(recovery: &Recovery) -> Answer {
    let failure =
        |why: &str| Answer::Failed(failed(recovery.role), format!("the server is starting or recovering: {why}"));
    match recovery {
        Recovery { is_suspended: true, .. } => failure("its startup process is suspended by a signal or a debugger"),
        Recovery { idle, .. } if *idle >= STANDSTILL => failure("it has made no progress for a minute"),
        // A recovery that makes progress is left alone: the others would have to wait for it anyway if they lack its
        // last writes.
        Recovery { role: Role::Primary, is_elsewhere: true, idle, .. } if *idle >= STALLED => {
            failure("it makes no progress; another node has its WAL and takes over")
        }
        Recovery { role, .. } => {
            Answer::RunningWithWarning(*role, "it is recovering and accepts no connections yet".to_owned())
        }
    }
}

fn failed(was: Role) -> ExitCode {
    match was {
        Role::Primary => ExitCode::FailedPromoted,
        Role::Standby => ExitCode::Generic,
    }
}

/// The time to note for the suspended process `pid`, and whether the monitor fails. `noted` is the process and the time
/// that the last monitor noted; times are milliseconds since boot.
pub fn suspension(pid: i32, noted: Option<(i32, u64)>, now_ms: u64) -> (u64, bool) {
    let since = noted.filter(|(noted, _)| *noted == pid).map_or(now_ms, |(_, since)| since);
    (since, Duration::from_millis(now_ms.saturating_sub(since)) >= SUSPENDED)
}

/// How long a disk may complete no write. A path or replica switch, or a freeze for a backup, usually takes less, and a
/// failover costs more than waiting it out.
pub const FLUSH_HANGS: Duration = Duration::from_secs(30);

/// What a monitor saw while a flush was awaited: the server's identity and its flush position.
pub type FlushSeen = ((i32, u64), u64);

/// The current observation, and since when it has been unchanged, in milliseconds since boot.
pub fn unflushed_since(
    before: Option<(FlushSeen, u64)>,
    now: Option<FlushSeen>,
    now_ms: u64,
) -> Option<(FlushSeen, u64)> {
    let now = now?;
    // A time in the future was noted before a reboot.
    before.filter(|(seen, since)| *seen == now && *since <= now_ms).or(Some((now, now_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_cannot_fork_fails_only_when_it_has_admitted_nobody_for_long() {
        let fails = |lasts, newest| matches!(without_fork(Role::Primary, lasts, newest, ""), Answer::Failed(..));
        assert!(fails(WITHOUT_FORK, None) && fails(WITHOUT_FORK, Some(WITHOUT_FORK)));
        assert!(!fails(WITHOUT_FORK / 2, None) && !fails(WITHOUT_FORK, Some(WITHOUT_FORK / 2)));
    }

    fn code(state: &State, probe: bool) -> Option<ExitCode> {
        match answer(state, probe) {
            Answer::Running(Role::Standby) | Answer::RunningWithWarning(Role::Standby, _) => Some(ExitCode::Success),
            Answer::Running(Role::Primary) | Answer::RunningWithWarning(Role::Primary, _) => {
                Some(ExitCode::RunningPromoted)
            }
            Answer::NotRunning => Some(ExitCode::NotRunning),
            Answer::LookAgain(_) => None,
            Answer::Failed(code, _) => Some(code),
        }
    }

    #[test]
    fn a_recovery_is_a_failure_only_where_something_better_can_be_done() {
        let s = Duration::from_secs;
        let code = |role, idle, is_suspended, is_elsewhere| match recovering(&Recovery {
            role,
            idle,
            is_suspended,
            is_elsewhere,
        }) {
            Answer::RunningWithWarning(role, _) => Ok(role),
            Answer::Failed(code, _) => Err(code),
            other => panic!("{other:?}"),
        };
        for is_elsewhere in [false, true] {
            assert_eq!(code(Role::Standby, s(59), false, is_elsewhere), Ok(Role::Standby));
            assert_eq!(code(Role::Standby, s(60), false, is_elsewhere), Err(ExitCode::Generic));
            assert_eq!(code(Role::Standby, s(0), true, is_elsewhere), Err(ExitCode::Generic));
            assert_eq!(code(Role::Primary, s(60), false, is_elsewhere), Err(ExitCode::FailedPromoted));
            assert_eq!(code(Role::Primary, s(0), true, is_elsewhere), Err(ExitCode::FailedPromoted));
        }
        assert_eq!(code(Role::Primary, s(59), false, false), Ok(Role::Primary));
        assert_eq!(code(Role::Primary, s(9), false, true), Ok(Role::Primary));
        assert_eq!(code(Role::Primary, s(10), false, true), Err(ExitCode::FailedPromoted));
    }

    #[test]
    fn every_state_has_its_code() {
        let restricted = |role| State::Restricted { role, why: "too many clients".to_owned() };
        let silent = |was| State::Silent { was, why: String::new() };
        for probe in [false, true] {
            assert_eq!(code(&State::Running(Role::Standby), probe), Some(ExitCode::Success));
            assert_eq!(code(&State::Running(Role::Primary), probe), Some(ExitCode::RunningPromoted));
            assert_eq!(code(&restricted(Role::Standby), probe), Some(ExitCode::Success));
            assert_eq!(code(&restricted(Role::Primary), probe), Some(ExitCode::RunningPromoted));
            assert_eq!(code(&State::Stopped, probe), Some(ExitCode::NotRunning));
            assert_eq!(code(&State::Orphaned { was: Role::Standby }, probe), Some(ExitCode::Generic));
            assert_eq!(code(&State::Orphaned { was: Role::Primary }, probe), Some(ExitCode::FailedPromoted));
            assert_eq!(code(&silent(Role::Standby), probe), Some(ExitCode::Generic));
            assert_eq!(code(&silent(Role::Primary), probe), Some(ExitCode::FailedPromoted));
            assert_eq!(code(&State::Starting, probe), None);
            assert_eq!(code(&State::Stopping, probe), None);
        }
        assert_eq!(code(&State::Absent(String::new()), true), Some(ExitCode::NotRunning));
        assert_eq!(code(&State::Absent(String::new()), false), Some(ExitCode::NotInstalled));
    }

    #[test]
    fn a_standby_fails_when_the_same_process_stays_suspended() {
        for (noted, expected) in [
            (None, (9000, false)),
            (Some((8, 1000)), (9000, false)),
            (Some((7, 4001)), (4001, false)),
            (Some((7, 4000)), (4000, true)),
            (Some((7, 9500)), (9500, false)),
        ] {
            assert_eq!(suspension(7, noted, 9000), expected, "{noted:?}");
        }
    }

    #[test]
    fn it_hangs_as_long_as_the_same_is_seen() {
        let seen: FlushSeen = ((1, 1), 100);
        for (before, now, expected) in [
            (None, None, None),
            (None, Some(seen), Some((seen, 90))),
            (Some((seen, 50)), Some(seen), Some((seen, 50))),
            (Some((seen, 50)), None, None),
            (Some((seen, 91)), Some(seen), Some((seen, 90))),
        ] {
            assert_eq!(unflushed_since(before, now, 90), expected, "{before:?} {now:?}");
        }
        for moved in [((2, 1), 100), ((1, 1), 101)] {
            assert_eq!(unflushed_since(Some((seen, 50)), Some(moved), 90), Some((moved, 90)), "{moved:?}");
        }
    }
}
