//! Time zones: this machine's, and those of its database of zones.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

/// A point in time, to the microsecond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZonedTime {
    pub since_epoch: Duration,
    /// `2026-03-14 09:25:00.5+01`, which PostgreSQL and the backup programs read alike.
    pub text: String,
}

impl ZonedTime {
    /// `None` before 1970.
    pub fn new(time: Timestamp, zone: TimeZone) -> Option<Self> {
        let micros = time.as_microsecond();
        let zoned = ZonedDateTime::new(Timestamp::from_microsecond(micros).ok()?, zone);
        let text = zoned.strftime("%F %T%.f%:::z").to_string();
        Some(ZonedTime { since_epoch: Duration::from_micros(micros.try_into().ok()?), text })
    }
}

/// The zone of a name such as `Europe/Berlin`, or of a rule as `TZ` has it.
pub fn zone(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).or_else(|_| TimeZone::posix(name)).ok()
}

/// The seconds by which this machine's zone is ahead of UTC now.
pub fn local_offset() -> i64 {
    ZonedDateTime::now().offset().seconds().into()
}

/// When the clocks of a zone show this time. `None` if they skip it.
pub fn when(shown: DateTime, zone: &TimeZone) -> Option<Timestamp> {
    let offset = match zone.to_ambiguous_timestamp(shown).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset,
        // They show it twice. PostgreSQL takes the second too.
        AmbiguousOffset::Fold { after, .. } => after,
        AmbiguousOffset::Gap { .. } => return None,
    };
    offset.to_timestamp(shown).ok()
}
