//! The one reader of the points in time that administrators type, for `--at` and for `restore --time`.

use std::time::Duration;

use crate::sys::calendar::{self, ZonedTime};
use crate::sys::now;
use crate::types::{Moment, parse_span};

/// Where a time is expected to lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Earlier,
    Later,
}

/// For `--at`.
pub(super) fn later(text: &str) -> Result<Moment, &'static str> {
    let time = read(text, Direction::Later, None).map(|time| Moment::from(time.since_epoch));
    time.ok_or("give a time like '2027-01-10 02:00', 'tomorrow 02:00' or 30min")
}

/// For a restore. `zone` applies instead of this machine's, unless the text has its own.
pub(super) fn earlier(text: &str, zone: Option<&str>) -> Option<ZonedTime> {
    read(text, Direction::Earlier, zone)
}

/// Whether a time for a restore counts from now.
pub(super) fn is_relative(text: &str) -> bool {
    relative(text.trim(), Direction::Earlier).is_some()
}

fn read(text: &str, direction: Direction, zone: Option<&str>) -> Option<ZonedTime> {
    let text = text.trim();
    if let Some(time) =
        text.parse().ok().map(|Moment(seconds)| Duration::from_secs(seconds)).or(relative(text, direction))
    {
        return calendar::read(&format!("@{}", time.as_secs()), zone);
    }
    let (text, zone) = match text.rsplit_once(' ') {
        Some((time, name)) if name.contains('/') && calendar::is_zone(name) => (time, Some(name)),
        _ => (text, zone),
    };
    if is_ambiguous(text, direction) {
        return None;
    }
    calendar::read(text, zone)
}

/// `30min` or `in 2 hours`; `10 minutes ago` or `now`. date(1) would take `2h` for two o'clock in the military zone H.
fn relative(text: &str, direction: Direction) -> Option<Duration> {
    let has_unit = |span: &&str| span.trim().parse::<u64>().is_err();
    match direction {
        Direction::Later => {
            let span = text.strip_prefix("in ").or(text.strip_prefix('+')).unwrap_or(text);
            now().checked_add(parse_span(Some(span).filter(has_unit)?)?)
        }
        Direction::Earlier if text == "now" => Some(now()),
        Direction::Earlier => now().checked_sub(parse_span(text.strip_suffix("ago").filter(has_unit)?)?),
    }
}

/// `01/02/2027` is in January or in February, and `tomorrow` has no time of day. A restore to a day means its beginning,
/// as in PostgreSQL.
fn is_ambiguous(text: &str, direction: Direction) -> bool {
    let is_day = direction == Direction::Earlier && format!("{text}T00:00:00Z").parse::<Moment>().is_ok();
    text.contains('/') || !(text.contains([':', '@']) || is_day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_people_type_it() {
        for text in [
            "2026-11-20T19:00:00Z",
            "2026-11-20T20:00+01:00",
            "2026-11-20 20:00:00+01",
            "2026-11-20 19:00 UTC",
            "2026-11-20 20:00 CET",
            "2026-11-20 20:00 Europe/Berlin",
            " 20 Nov 2026 19:00 UTC ",
            "@1795201200",
        ] {
            assert_eq!(later(text), Ok(Moment(1_795_201_200)), "{text}");
            assert_eq!(earlier(text, Some("Asia/Tokyo")).unwrap().since_epoch.as_secs(), 1_795_201_200, "{text}");
        }
    }

    #[test]
    fn a_time_is_written_with_its_zone() {
        for (text, zone, written) in [
            ("2026-03-14 09:25", "Europe/Berlin", "2026-03-14 09:25:00+01"),
            ("2026-03-14 09:25:00.120+00", "Asia/Kolkata", "2026-03-14 14:55:00.12+05:30"),
            ("2026-07-14 09:25:10 America/New_York", "UTC", "2026-07-14 09:25:10-04"),
            ("2026-03-14", "UTC", "2026-03-14 00:00:00+00"),
        ] {
            assert_eq!(earlier(text, Some(zone)).unwrap().text, written);
        }
    }

    #[test]
    fn a_span_counts_from_now() {
        for text in ["2h", "+120min", "in 2 hours"] {
            assert!(later(text).unwrap().since(now().into()).as_secs().abs_diff(7200) < 60, "{text}");
        }
        for text in ["2h ago", "120 minutes ago", "1 hour 60 min ago"] {
            assert!((now() - earlier(text, None).unwrap().since_epoch).as_secs().abs_diff(7200) < 60, "{text}");
        }
    }

    #[test]
    fn a_time_that_could_mean_two_things_is_refused() {
        for text in ["", "5", "5 ago", "01/02/2027 03:00", "tomorrow", "25:00", "2026-03-14 09:25 Europe/Berln"] {
            assert!(later(text).is_err() && earlier(text, None).is_none(), "{text}");
        }
        assert!(later("2027-01-10").is_err() && earlier("2h", None).is_none());
    }
}
