//! How fast a copy gets on, and how long it will take.
//!
//! The rate is the average since the first bytes, so the source's checkpoint does not count. It is that of the files,
//! which is higher than that on the network if they are compressed.

use std::fmt;
use std::time::Duration;

use crate::types::{size, span};

/// A rate over a shorter time says little.
const SHORTEST: Duration = Duration::from_millis(500);

/// How far a copy is, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copied {
    pub done: u64,
    /// An estimate; 0 if there is none.
    pub total: u64,
}

impl Copied {
    /// Reads a line of `pg_basebackup --progress`: `12345/67890 kB (18%), 0/1 tablespace`.
    pub fn in_line(line: &str) -> Option<Copied> {
        let (done, total) = line.split_once(" kB (")?.0.split_once('/')?;
        let bytes = |kilobytes: &str| kilobytes.trim().parse::<u64>().ok()?.checked_mul(1024);
        Some(Copied { done: bytes(done)?, total: bytes(total)? })
    }

    /// For a program that tells nothing, by the size of its files. It is unfinished even if they exceed the estimate.
    pub fn so_far(done: u64, estimate: u64) -> Copied {
        Copied { done, total: if done < estimate { estimate } else { 0 } }
    }

    pub fn percent(self) -> Option<u8> {
        u8::try_from(self.done.saturating_mul(100).checked_div(self.total)?.min(100)).ok()
    }
}

/// The beginning of a measurement.
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    since: Duration,
    done: u64,
}

impl Meter {
    /// `now` is by any clock that is never set, and `done` are the bytes at that time.
    pub fn begin(now: Duration, done: u64) -> Meter {
        Meter { since: now, done }
    }

    pub fn speed(self, now: Duration, copied: Copied) -> Speed {
        let time = now.saturating_sub(self.since);
        if time < SHORTEST {
            return Speed { copied, rate: 0 };
        }
        let rate = u128::from(copied.done.saturating_sub(self.done)) * 1000 / time.as_millis();
        Speed { copied, rate: u64::try_from(rate).unwrap_or(u64::MAX) }
    }
}

/// Prints like `1.2 GB of 10 GB (12%) at 45 MB/s, 3 min left`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed {
    pub copied: Copied,
    /// Bytes per second; 0 while that is not known.
    pub rate: u64,
}

impl fmt::Display for Speed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Speed { copied, rate } = *self;
        f.write_str(&size(copied.done))?;
        match copied.percent() {
            Some(percent) => write!(f, " of {} ({percent}%)", size(copied.total))?,
            None => f.write_str(" so far")?,
        }
        if rate == 0 {
            return Ok(());
        }
        write!(f, " at {}/s", size(rate))?;
        if copied.done < copied.total {
            write!(f, ", {} left", span(Duration::from_secs((copied.total - copied.done).div_ceil(rate))))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_as_version_15_prints_it() {
        let percent = |line| Copied::in_line(line).and_then(Copied::percent);
        assert_eq!(percent("  23124/ 31190 kB (74%), 0/1 tablespace"), Some(74));
        assert_eq!(percent("waiting for checkpoint"), None);
        assert_eq!(percent("1/0 kB (999%)"), None);
    }

    #[test]
    fn only_what_is_known_is_told() {
        let meter = Meter::begin(Duration::from_secs(100), 20 << 20);
        for (seconds, copied, expected) in [
            (100, Copied { done: 20 << 20, total: 1000 << 20 }, "20 MB of 1000 MB (2%)"),
            (110, Copied { done: 220 << 20, total: 1000 << 20 }, "220 MB of 1000 MB (22%) at 20 MB/s, 39 s left"),
            (149, Copied { done: 1000 << 20, total: 1000 << 20 }, "1000 MB of 1000 MB (100%) at 20 MB/s"),
            (110, Copied::so_far(220 << 20, 200 << 20), "220 MB so far at 20 MB/s"),
        ] {
            assert_eq!(meter.speed(Duration::from_secs(seconds), copied).to_string(), expected);
        }
    }
}
