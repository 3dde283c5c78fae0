//! The time of day in UTC, to the second.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{DateTime, date};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{Offset, TimeZone};

use super::text::excerpt;

/// The calendar repeats after 400 years, which have this many seconds.
const CYCLE: u64 = 146_097 * 86_400;

/// Seconds since the Unix epoch. It is written as in RFC 3339: `2026-11-20T19:15:00Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

/// A text that is no time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a time like 2026-11-20T19:15:00Z")]
pub struct ParseMomentError(String);

impl Moment {
    /// `None` before 1970. A `Timestamp` would not reach 9999-12-31, which certificates and rules have for "never".
    fn in_utc(time: DateTime) -> Option<Moment> {
        time.duration_since(date(1970, 1, 1).into()).as_secs().try_into().ok().map(Moment)
    }

    /// Reads a time in UTC by a format of strptime(3).
    pub fn in_format(format: &str, text: &str) -> Option<Moment> {
        Moment::in_utc(DateTime::strptime(format, text).ok()?)
    }

    /// `20261120T191500Z`, for names of files.
    pub fn compact(self) -> String {
        self.to_string().replace(['-', ':'], "")
    }

    /// `2026-11-20 19:15:00`, for tables.
    pub fn plain(self) -> String {
        self.to_string().replace('T', " ").replace('Z', "")
    }

    /// `19:15:00`.
    pub fn time_of_day(self) -> String {
        format!("{:02}:{:02}:{:02}", self.0 / 3_600 % 24, self.0 / 60 % 60, self.0 % 60)
    }

    /// The time since an earlier moment; zero if that is later, as another node's clock may be.
    pub fn since(self, earlier: Moment) -> Duration {
        Duration::from_secs(self.0.saturating_sub(earlier.0))
    }
}

impl From<Duration> for Moment {
    fn from(since_epoch: Duration) -> Self {
        Moment(since_epoch.as_secs())
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `jiff` ends with the year 9999, and a number that was stored or typed may lie beyond it.
        let time = TimeZone::UTC.to_datetime(Timestamp::UNIX_EPOCH + Duration::from_secs(self.0 % CYCLE));
        let year = u64::from(time.year().unsigned_abs()) + self.0 / CYCLE * 400;
        write!(f, "{year:04}{}", time.strftime("-%m-%dT%TZ"))
    }
}

impl FromStr for Moment {
    type Err = ParseMomentError;

    /// Also reads the compact form, and Pacemaker's `2026-11-20 20:15:00 +01:00`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text).ok_or_else(|| ParseMomentError(excerpt(text)))
    }
}

fn parse(text: &str) -> Option<Moment> {
    let (local, zone) = text.split_at(text.rfind(['Z', '+', '-'])?);
    let (offset, "") = (if zone == "Z" { (Offset::UTC, "") } else { leading_offset(zone)? }) else { return None };
    let Moment(local) = Moment::in_utc(local.trim_end().parse().ok()?)?;
    local.checked_add_signed((-offset.seconds()).into()).map(Moment)
}

/// The offset from UTC that a text begins with, such as `+05:30`, `-0330` or `+02`, and the rest of that text.
pub fn leading_offset(text: &str) -> Option<(Offset, &str)> {
    let rest = text.strip_prefix(['+', '-'])?.trim_start_matches(|c: char| c == ':' || c.is_ascii_digit());
    let offset = text[..text.len() - rest.len()].trim_end_matches(':');
    let read = ["%:z", "%z", "%:::z"].into_iter().find_map(|format| BrokenDownTime::parse(format, offset).ok())?;
    Some((read.offset()?, &text[offset.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_written_and_read_by_the_civil_calendar() {
        for (seconds, text) in [
            (0, "19700101T000000Z"),
            (951_782_399, "20000228T235959Z"),
            (951_782_400, "20000229T000000Z"),
            (1_795_201_234, "20261120T190034Z"),
            (253_402_300_799, "99991231T235959Z"),
            (4_107_542_400, "21000301T000000Z"),
        ] {
            assert_eq!(Moment(seconds).compact(), text);
            assert_eq!(text.parse(), Ok(Moment(seconds)));
        }
    }

    #[test]
    fn a_time_beyond_the_year_9999_is_written() {
        assert_eq!(Moment(253_402_300_800).to_string(), "10000-01-01T00:00:00Z");
        assert_eq!(Moment(u64::MAX).to_string(), "584554051223-11-09T07:00:15Z");
    }

    #[test]
    fn a_time_needs_a_zone_and_a_day_that_exists() {
        for text in [
            "2026-11-20T19:00:34Z",
            "2026-11-20 20:00:34+01",
            "2026-11-20T20:30:34+0130",
            "2026-11-20 20:00:34 +01:00",
            "2026-11-20 15:30:34 -03:30",
        ] {
            assert_eq!(text.parse(), Ok(Moment(1_795_201_234)), "{text}");
        }
        for text in ["", "Z", "2026-11-20 19:00:34", "2026-02-30T00:00:00Z", "0000-01-01T00:00:00Z", "2026-11-20"] {
            assert!(text.parse::<Moment>().is_err(), "{text}");
        }
    }
}
