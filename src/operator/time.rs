//! The one reader of the points in time that administrators type, for `--at` and for `restore --time`.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{Offset, TimeZone};

use crate::sys::calendar::{self, ZonedTime};
use crate::sys::now;
use crate::types::{Moment, leading_offset, parse_span};

/// The usual abbreviations of zones with their hours ahead of UTC, as PostgreSQL's `Default` set has them.
const ABBREVIATIONS: [(&[&str], i8); 12] = [
    (&["PST"], -8),
    (&["PDT", "MST"], -7),
    (&["MDT", "CST"], -6),
    (&["CDT", "EST"], -5),
    (&["EDT"], -4),
    (&["Z", "UT", "UTC", "GMT", "WET"], 0),
    (&["WEST", "BST", "CET", "MET", "MEZ"], 1),
    (&["CEST", "MEST", "MESZ", "EET", "SAST"], 2),
    (&["EEST", "MSK"], 3),
    (&["JST", "KST"], 9),
    (&["NZST"], 12),
    (&["NZDT"], 13),
];

/// The ways to write a day. The last is how date(1) prints one.
const DAYS: [&str; 7] = ["%Y-%m-%d", "%d %b %Y", "%d %B %Y", "%b %d %Y", "%B %d %Y", "%a %d %b %Y", "%a %b %d %Y"];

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

/// The result is written in the zone that the text names, or else in `zone` or this machine's.
fn read(text: &str, direction: Direction, zone: Option<&str>) -> Option<ZonedTime> {
    let text = text.trim();
    let zone = zone.map_or_else(|| Some(TimeZone::system()), calendar::zone)?;
    if let Some(since_epoch) = relative(text, direction).or_else(|| unix_time(text)) {
        return ZonedTime::new(Timestamp::UNIX_EPOCH.checked_add(since_epoch).ok()?, zone);
    }
    let (text, zone) = match text.rsplit_once(' ') {
        Some((time, name))
            if name.contains('/')
                && let Ok(named) = TimeZone::get(name) =>
        {
            (time, named)
        }
        _ => (text, zone),
    };
    if direction == Direction::Earlier && has_ambiguous_zone(text) {
        return None;
    }
    ZonedTime::new(absolute(&in_extended_format(text), direction, &zone)?, zone)
}

/// `@1795201200.5`.
fn unix_time(text: &str) -> Option<Duration> {
    Timestamp::strptime("@%s%.f", text).ok()?.as_duration().try_into().ok()
}

/// A day, a time of day, and an offset or an abbreviation after that. A restore to a day means its beginning, as in
/// PostgreSQL.
fn absolute(text: &str, direction: Direction, zone: &TimeZone) -> Option<Timestamp> {
    let mut words: Vec<_> = text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).collect();
    let Some(at) = words.iter().position(|word| word.contains(':')) else {
        let day = Date::strptime(DAYS[0], text).ok().filter(|_| direction == Direction::Earlier)?;
        return calendar::when(day.into(), zone);
    };
    let word = words.remove(at);
    let (time, attached) =
        word.split_at(word.find(|c: char| !matches!(c, '0'..='9' | ':' | '.')).unwrap_or(word.len()));
    let time = Time::strptime("%T%.f", time).or_else(|_| Time::strptime("%R", time)).ok()?;
    if !attached.is_empty() {
        words.insert(at, attached);
    }
    if let Some(day) = day(&words, zone) {
        return calendar::when(day.to_datetime(time), zone);
    }
    let label = *words.get(at)?;
    words.remove(at);
    let shown = day(&words, zone)?.to_datetime(time);
    offset_of(label, zone, shown)?.to_timestamp(shown).ok()
}

/// Without any word it is today. A weekday is today, or the next of that name.
fn day(words: &[&str], zone: &TimeZone) -> Option<Date> {
    let (text, today) = (words.join(" ").to_lowercase(), zone.to_datetime(Timestamp::now()).date());
    let weekday = || ["%A", "%a"].into_iter().find_map(|format| BrokenDownTime::parse(format, &text).ok()?.weekday());
    match text.as_str() {
        "" | "today" => Some(today),
        "tomorrow" => today.tomorrow().ok(),
        "yesterday" => today.yesterday().ok(),
        _ if let Some(weekday) = weekday() => today.yesterday().ok()?.nth_weekday(1, weekday).ok(),
        _ => DAYS.into_iter().find_map(|format| Date::strptime(format, &text).ok()),
    }
}

/// `CST` is China's on a machine in China, so an abbreviation of the zone itself comes first.
fn offset_of(label: &str, zone: &TimeZone, shown: jiff::civil::DateTime) -> Option<Offset> {
    if let Some((offset, "")) = leading_offset(label) {
        return Some(offset);
    }
    let readings = zone.to_ambiguous_timestamp(shown);
    for time in [readings.earlier(), readings.later()].into_iter().flatten() {
        let own = zone.to_offset_info(time);
        if own.abbreviation().eq_ignore_ascii_case(label) {
            return Some(own.offset());
        }
    }
    let (_, hours) = ABBREVIATIONS.iter().find(|(names, _)| names.contains(&label.to_uppercase().as_str()))?;
    Offset::from_hours(*hours).ok()
}

/// PostgreSQL's `2026/03/14`, `2026.03.14` and `20260314T092500` as `2026-03-14 09:25:00`.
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
        _ if time.is_empty() => day,
        _ => format!("{day} {time}"),
    }
}

/// Whether the text has an abbreviation that PostgreSQL and the backup programs may take for different zones.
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

/// `30min` or `in 2 hours`; `10 minutes ago` or `now`.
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
            "2026-11-20 20:00:00 +01:00",
            "Fri Nov 20 20:00:00 CET 2026",
            "Fri, 20 Nov 2026 14:00:00 -0500",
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
            ("2026-03-14 09:25:00.05+00", "UTC", "2026-03-14 09:25:00.05+00"),
            ("@1795201200.050000", "UTC", "2026-11-20 19:00:00.05+00"),
            ("2026-07-14 09:25 CET", "UTC", "2026-07-14 08:25:00+00"),
            ("2026-03-14 09:25 CST", "Asia/Shanghai", "2026-03-14 09:25:00+08"),
            ("2026-10-25 02:30 CEST", "Europe/Berlin", "2026-10-25 02:30:00+02"),
            ("2026-03-14", "UTC", "2026-03-14 00:00:00+00"),
        ] {
            assert_eq!(earlier(text, Some(zone)).unwrap().text, written);
        }
    }

    #[test]
    fn a_day_may_be_a_word() {
        let today = Timestamp::now().in_tz("Asia/Tokyo").unwrap().date();
        for (word, day) in [("yesterday", today.yesterday()), ("", Ok(today)), ("Tomorrow", today.tomorrow())] {
            let time = earlier(&format!("{word} 2:30"), Some("Asia/Tokyo")).unwrap();
            assert_eq!(time.text, format!("{} 02:30:00+09", day.unwrap()));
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
        assert!(earlier("2026-03-29 02:30", Some("Europe/Berlin")).is_none() && later("2:30 pm").is_err());
        assert!(later("2027-01-10").is_err() && earlier("2h", None).is_none());
    }
}
