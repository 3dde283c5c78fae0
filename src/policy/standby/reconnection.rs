//! When a standby whose upstream address is moving is made to connect again.
//!
//! By itself it waits for `wal_retrieve_retry_interval` after each failed attempt. A WAL receiver whose connection went
//! with the address notices that only when it sends something.
//!
//! Help must never make it slower. Among thousands of clients a login takes seconds, and each new one begins at the end of
//! the queue. So a WAL receiver that was started after the address had answered may take any time to log in. Afterwards
//! it is ended only if it has got nothing new for twice as long as its login took.

use std::time::Duration;

use crate::types::{Conninfo, Lsn, Timeline};

/// The wait after the first attempt, if that has failed. A new primary may have yet to create the slot.
const AFTER_FAILURE: Duration = Duration::from_millis(100);

/// Like `AFTER_FAILURE`, if it streams the old timeline and gets nothing: the former primary may have had the address a
/// moment ago.
const AFTER_SILENCE: Duration = Duration::from_millis(500);

/// Like `AFTER_SILENCE`, for the first WAL receiver. It has the new timeline's history by then, and is being sent its
/// last segment again (`RequestXLogStreaming` in walreceiverfuncs.c). The next one skips that copy.
const AFTER_RESENDING: Duration = Duration::from_millis(100);

/// After so many attempts, a WAL receiver is left to run.
const INTERRUPTIONS: u32 = 3;

/// What the standby does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The timeline that it streams.
    pub streams: Option<Timeline>,
    /// The end of the received WAL.
    pub received: Option<Lsn>,
    /// The startup process has WAL to replay, or is asking its archive. It would start no other WAL receiver meanwhile.
    pub is_busy: bool,
}

/// What to do once the address accepts connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Done,
    Wait,
    Reconnect,
}

/// What has been tried so far.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    pub count: u32,
    /// For how long nothing has changed.
    pub idle: Duration,
    /// The longest time that an attempt has taken to stream.
    pub login: Duration,
}

/// Only the `new` timeline shows success: the former primary may still have the address.
pub fn next(seen: Seen, new: Timeline, attempts: Attempts, has_receiver: impl FnOnce() -> bool) -> Step {
    let Attempts { count: attempts, idle, login } = attempts;
    let has_waited =
        |first: Duration| attempts == 0 || idle >= first.saturating_mul(2_u32.saturating_pow(attempts - 1));
    let time_limit = if attempts == 1 { AFTER_RESENDING } else { AFTER_SILENCE };
    let gets_nothing =
        seen.streams.is_some() && attempts < INTERRUPTIONS && has_waited(time_limit) && idle >= 2 * login;
    if seen.streams >= Some(new) {
        Step::Done
    } else if seen.is_busy {
        Step::Wait
    } else if attempts == 0 || gets_nothing || (has_waited(AFTER_FAILURE) && !has_receiver()) {
        Step::Reconnect
    } else {
        Step::Wait
    }
}

/// The upstream's host and port, if it has one TCP address. libpq tries a list in turn, which must not be interrupted.
pub fn only_address(conninfo: &Conninfo) -> Option<(&str, u16)> {
    let given = |key| conninfo.get(key).filter(|value| !value.is_empty());
    let host =
        given("hostaddr").or(given("host")).filter(|host| !host.contains(',') && !host.starts_with(['/', '@']))?;
    Some((host, given("port").unwrap_or("5432").parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_attempt_gets_more_time_until_the_new_timeline_streams() {
        let on = |timeline| Seen { streams: Some(Timeline(timeline)), ..Seen::default() };
        for (seen, attempts, ms, step) in [
            (on(2), 0, 0, Step::Done),
            (on(3), 1, 9000, Step::Done),
            (on(1), 0, 0, Step::Reconnect),
            (on(1), 1, 99, Step::Wait),
            (on(1), 1, 100, Step::Reconnect),
            (on(1), 2, 999, Step::Wait),
            (on(1), 3, 9000, Step::Wait),
            (Seen { is_busy: true, ..on(1) }, 0, 0, Step::Wait),
            (Seen::default(), 1, 100, Step::Reconnect),
            (Seen::default(), 99, 9000, Step::Wait),
        ] {
            assert_eq!(
                next(
                    seen,
                    Timeline(2),
                    Attempts { count: attempts, idle: Duration::from_millis(ms), login: Duration::ZERO },
                    || seen.streams.is_some()
                ),
                step,
                "{seen:?} {attempts} {ms}"
            );
        }
    }

    #[test]
    fn a_slow_login_is_neither_interrupted_nor_repeated_soon() {
        let after = |streams, ms| {
            let seen = Seen { streams, ..Seen::default() };
            next(
                seen,
                Timeline(2),
                Attempts { count: 1, idle: Duration::from_millis(ms), login: Duration::from_secs(2) },
                || true,
            )
        };
        assert_eq!(after(None, 9000), Step::Wait);
        assert_eq!([3999, 4000].map(|ms| after(Some(Timeline(1)), ms)), [Step::Wait, Step::Reconnect]);
    }

    #[test]
    fn only_a_single_tcp_address_is_watched() {
        for (text, address) in [
            ("host=db", Some(("db", 5432))),
            ("host=db hostaddr=192.0.2.1 port=5433", Some(("192.0.2.1", 5433))),
            ("postgresql://[2001:db8::1]:5433", Some(("2001:db8::1", 5433))),
            ("host=a,b", None),
            ("host=/run/postgresql", None),
            ("service=primary", None),
        ] {
            assert_eq!(only_address(&text.parse().unwrap()), address, "{text}");
        }
    }
}
