//! The timer by which one action tells a later one when something is due, or since when it has lasted.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Number;

use crate::sys::ms_since_boot;

/// A moment on the clock that counts from the boot. It is one of two things, as its field's name says:
///
/// - when something is due: set it with [`Timer::after`], and ask [`Timer::is_due`];
/// - when something was done or began: set it with [`Timer::now`], and ask [`Timer::has_run`].
///
/// Releases have stored both kinds, as milliseconds with and without a sign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Number", into = "Number")]
pub struct Timer(i128);

impl Timer {
    /// The boot itself, and the default.
    pub const DUE: Timer = Timer(0);
    pub const NEVER: Timer = Timer(u64::MAX as i128);

    pub fn now() -> Timer {
        Timer(ms_since_boot().into())
    }

    pub fn after(pause: Duration) -> Timer {
        Timer::now().plus(pause)
    }

    pub fn plus(self, pause: Duration) -> Timer {
        let ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        Timer((self.0 + i128::from(ms)).min(Timer::NEVER.0))
    }

    pub fn is_due(self) -> bool {
        self.0 <= Timer::now().0
    }

    /// Zero for a moment in the future.
    pub fn elapsed(self) -> Duration {
        Duration::from_millis(u64::try_from(Timer::now().0 - self.0).unwrap_or(0))
    }

    pub fn has_run(self, time: Duration) -> bool {
        self.elapsed() >= time
    }
}

impl TryFrom<Number> for Timer {
    type Error = &'static str;

    fn try_from(ms: Number) -> Result<Timer, Self::Error> {
        match (ms.as_u64(), ms.as_i64()) {
            (Some(ms), _) => Ok(Timer(ms.into())),
            (None, Some(ms)) => Ok(Timer(ms.into())),
            (None, None) => Err("a time is not in whole milliseconds"),
        }
    }
}

impl From<Timer> for Number {
    fn from(Timer(ms): Timer) -> Number {
        match u64::try_from(ms) {
            Ok(ms) => ms.into(),
            Err(_) => i64::try_from(ms).unwrap_or(i64::MIN).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn a_timer_is_due_after_its_pause() {
        assert!(Timer::default().is_due() && Timer::now().is_due());
        assert!(!Timer::after(HOUR).is_due() && !Timer::NEVER.is_due());
        assert_eq!(Timer::NEVER.plus(HOUR), Timer::NEVER);
    }

    #[test]
    fn a_timer_may_have_run_since_before_the_boot() {
        assert!(serde_json::from_str::<Timer>("-3600000").unwrap().has_run(HOUR));
        assert!(!Timer::now().has_run(HOUR));
        assert_eq!(Timer::NEVER.elapsed(), Duration::ZERO);
        assert!(serde_json::from_str::<Timer>("1.5").is_err());
    }
}
