//! Times in a time zone, as date(1) reads and writes them. It knows this machine's zone, and the words of its users.

use std::path::Path;
use std::time::Duration;

use super::clock::Deadline;
use super::program::Program;

/// A point in time, to the microsecond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZonedTime {
    pub(crate) since_epoch: Duration,
    /// `2026-03-14 09:25:00.5+01`, which PostgreSQL and the backup programs read alike.
    pub(crate) text: String,
}

/// Whether this is the name of a zone, such as `Europe/Berlin`. date(1) would take any other word for UTC.
pub(crate) fn is_zone(name: &str) -> bool {
    let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic()) && !name.contains('.');
    is_plain && Path::new("/usr/share/zoneinfo").join(name).is_file()
}

/// Reads a time in this zone, or else in the machine's. An offset in the text wins over both.
pub(crate) fn read(text: &str, zone: Option<&str>) -> Option<ZonedTime> {
    let mut date = Program::new("date").args(["--date", text, "+%s|%F %T|%6N|%:z"]);
    if let Some(zone) = zone {
        date = date.variable("TZ", zone);
    }
    let told = date.run(Deadline::after(Duration::from_secs(5))).ok()?;
    let [seconds, local, micros, offset] = told.trim().split('|').collect::<Vec<_>>()[..] else { return None };
    let since_epoch = Duration::from_secs(seconds.parse().ok()?) + Duration::from_micros(micros.parse().ok()?);
    let fraction = format!(".{micros}");
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    Some(ZonedTime { since_epoch, text: format!("{local}{fraction}{}", offset.strip_suffix(":00").unwrap_or(offset)) })
}
