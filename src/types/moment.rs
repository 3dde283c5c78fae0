//! The time of day in UTC, to the second.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::text::excerpt;

/// Seconds since the Unix epoch. It is written as in RFC 3339: `2026-11-20T19:15:00Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

/// A text that is no time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a time like 2026-11-20T19:15:00Z")]
pub struct ParseMomentError(String);

impl Moment {
    /// `20261120T191500Z`, for names of files.
    #[must_use]
    pub fn compact(self) -> String {
        self.to_string().replace(['-', ':'], "")
    }

    /// `2026-11-20 19:15:00`, for tables.
    #[must_use]
    pub fn plain(self) -> String {
        self.to_string().replace('T', " ").replace('Z', "")
    }

    /// `19:15:00`.
    #[must_use]
    pub fn time_of_day(self) -> String {
        format!("{:02}:{:02}:{:02}", self.0 / 3_600 % 24, self.0 / 60 % 60, self.0 % 60)
    }

    /// The time since an earlier moment; zero if that is later, as another node's clock may be.
    #[must_use]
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
        let (year, month, day) = civil_from_days(self.0 / 86_400);
        write!(f, "{year:04}-{month:02}-{day:02}T{}Z", self.time_of_day())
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
    let digits = local.replace(['-', ':', 'T', ' '], "");
    let part = |from: usize, to: usize| digits.get(from..to)?.parse::<u64>().ok();
    let days = days_from_civil(part(0, 4)?, part(4, 6)?, part(6, 8)?)?;
    let local = Moment(days * 86_400 + part(8, 10)? * 3_600 + part(10, 12)? * 60 + part(12, 14)?);
    let exists = local.compact().replace(['T', 'Z'], "") == digits;
    local.0.checked_add_signed(-offset(zone)?).map(Moment).filter(|_| exists)
}

/// The seconds by which `Z`, `+01:00` or `-03:30` is ahead of UTC.
fn offset(zone: &str) -> Option<i64> {
    if zone == "Z" {
        return Some(0);
    }
    let (hours, minutes) = zone.strip_prefix(['+', '-'])?.split_once(':')?;
    let seconds = i64::from(hours.parse::<u8>().ok()?) * 3_600 + i64::from(minutes.parse::<u8>().ok()?) * 60;
    Some(if zone.starts_with('-') { -seconds } else { seconds })
}

/// This and its inverse are from Hinnant, "chrono-Compatible Low-Level Date Algorithms".
fn civil_from_days(days: u64) -> (u64, u64, u64) {
    let shifted = days + 719_468;
    let (era, day_of_era) = (shifted / 146_097, shifted % 146_097);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    (year_of_era + era * 400 + u64::from(month <= 2), month, day)
}

fn days_from_civil(year: u64, month: u64, day: u64) -> Option<u64> {
    let year = year.checked_sub(u64::from(month <= 2))?;
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day.checked_sub(1)?;
    (year * 365 + year / 4 - year / 100 + year / 400 + day_of_year).checked_sub(719_468)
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
            (4_107_542_400, "21000301T000000Z"),
        ] {
            assert_eq!(Moment(seconds).compact(), text);
            assert_eq!(text.parse(), Ok(Moment(seconds)));
        }
    }

    #[test]
    fn a_time_needs_a_zone_and_a_day_that_exists() {
        for text in ["2026-11-20T19:00:34Z", "2026-11-20 20:00:34 +01:00", "2026-11-20 15:30:34 -03:30"] {
            assert_eq!(text.parse(), Ok(Moment(1_795_201_234)), "{text}");
        }
        for text in ["", "Z", "2026-11-20 19:00:34", "2026-02-30T00:00:00Z", "0000-01-01T00:00:00Z", "2026-11-20"] {
            assert!(text.parse::<Moment>().is_err(), "{text}");
        }
    }
}
