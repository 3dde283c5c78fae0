//! The times in the notes.

use std::time::Duration;

use crate::sys::ms_since_boot;

pub(crate) fn time_since(ms: impl Into<i128>) -> Duration {
    let since = i128::from(ms_since_boot()).saturating_sub(ms.into());
    Duration::from_millis(u64::try_from(since).unwrap_or(0))
}

pub(crate) fn now() -> i64 {
    i64::try_from(ms_since_boot()).unwrap_or(i64::MAX)
}
