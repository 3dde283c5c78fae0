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
    let text = &in_extended_format(text);
    if is_ambiguous(text, direction) || (direction == Direction::Earlier && has_ambiguous_zone(text)) {
        return None;
    }
    calendar::read(text, zone)
}

/// PostgreSQL's `2026/03/14`, `2026.03.14` and `20260314 092500`, as date(1) reads them.
fn in_extended_format(text: &str) -> String {
    let shape = text.replace(|c: char| c.is_ascii_digit(), "0");
    let (day, rest) = if shape.starts_with("0000/0") || shape.starts_with("0000.00.00") {
        let (day, rest) = text.split_at(text.find([' ', 'T']).unwrap_or(text.len()));
        (day.replace(['/', '.'], "-"), rest)
    } else if shape.starts_with("00000000") && !shape.starts_with("000000000") {
        (format!("{}-{}-{}", &text[..4], &text[4..6], &text[6..8]), &text[8..])
    } else if shape.starts_with("0000-00-00") {
        (text[..10].to_owned(), &text[10..])
    } else {
        return text.to_owned();
    };
    let time = rest.trim_start_matches([' ', 'T']);
    match time.bytes().take_while(u8::is_ascii_digit).count() {
        6 => format!("{day} {}:{}:{}", &time[..2], &time[2..4], &time[4..]),
        4 => format!("{day} {}:{}", &time[..2], &time[2..]),
        _ => day + rest,
    }
}

/// Whether the text has an abbreviation that PostgreSQL and date(1) take for different zones.
pub(super) fn has_ambiguous_zone(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| ["IST", "CLT"].iter().any(|zone| word.eq_ignore_ascii_case(zone)))
}

/// Whether only a server could read the text: it begins with the year, and ends with an abbreviation such as `AEST`.
pub(super) fn is_for_server(text: &str) -> bool {
    let Some((time, zone)) = text.trim().rsplit_once(' ') else { return false };
    let has_year_first = time.bytes().take_while(u8::is_ascii_digit).count() >= 4;
    has_year_first && zone.bytes().all(|byte| byte.is_ascii_alphabetic()) && !has_ambiguous_zone(zone)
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
            "2026/11/20 20:00:00+01",
            "2026.11.20 20:00:00+01",
            "20261120 200000+01",
            "20261120T190000Z",
            "2026-11-20 2000 CET",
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
        assert!(earlier("2026-03-14 09:25 IST", None).is_none() && !is_for_server("2026-03-14 09:25 ist"));
        assert!(is_for_server("2026-03-14 09:25 AEST") && !is_for_server("01/02/2027 03:00 AEST"));
        assert!(later("2027-01-10").is_err() && earlier("2h", None).is_none());
    }
}
