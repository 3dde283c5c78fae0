//! When was a line of a log written?

use jiff::fmt::strtime::BrokenDownTime;

use crate::types::{Moment, leading_offset};

/// What a log leaves out of its times.
#[derive(Clone, Copy, Debug)]
pub struct Calendar {
    pub now: Moment,
    /// The seconds by which this machine's zone is ahead of UTC.
    pub offset: i64,
}

impl Calendar {
    /// Reads `2027-01-10 02:00:07.5 UTC` near the beginning of a line, or syslog's `Jan 10 02:00:07` at it. A zone that is
    /// only named is taken to be this machine's.
    pub fn time_of(self, line: &str) -> Option<Moment> {
        let (local, offset) = match self.of_syslog(line) {
            Some(local) => (local, None),
            None => {
                line.match_indices("20").take_while(|(at, _)| *at < 40).find_map(|(at, _)| with_year(&line[at..]))?
            }
        };
        local.0.checked_add_signed(-offset.unwrap_or(self.offset)).map(Moment)
    }

    fn of_syslog(self, line: &str) -> Option<Moment> {
        let stamp = syslog_stamp(line)?;
        // In this zone the next year may have begun.
        let tomorrow = Moment(self.now.0 + 86_400);
        let latest: u32 = tomorrow.to_string().get(..4)?.parse().ok()?;
        let in_year = |year: u32| Moment::in_format("%Y %b %e %T", &format!("{year} {stamp}"));
        in_year(latest).filter(|time| *time <= tomorrow).or_else(|| in_year(latest - 1))
    }
}

/// The time near the beginning of a line as it stands there, with its fraction and its zone.
pub fn stamp_in(line: &str) -> Option<&str> {
    if let Some(stamp) = syslog_stamp(line) {
        return Some(stamp);
    }
    let (at, _) = line.match_indices("20").find(|(at, _)| with_year(&line[*at..]).is_some())?;
    let after_time = line[at + 19..].trim_start_matches(|c: char| c == '.' || c.is_ascii_digit());
    let zone = after_time.strip_prefix(' ').unwrap_or(after_time);
    let after_zone = match leading_offset(zone) {
        Some((_, rest)) => rest,
        None => zone.trim_start_matches(|c: char| c.is_ascii_uppercase()),
    };
    let rest = if (1..=6).contains(&(zone.len() - after_zone.len())) { after_zone } else { after_time };
    Some(&line[at..line.len() - rest.len()])
}

/// `Jan 10 02:00:07` at the beginning of a line, or after its priority.
fn syslog_stamp(line: &str) -> Option<&str> {
    let line = line.strip_prefix('<').and_then(|rest| rest.split_once('>')).map_or(line, |(_, rest)| rest);
    // Most lines of other logs begin with a digit, and an error of the parser is dear.
    line.starts_with(|c: char| c.is_ascii_uppercase()).then_some(())?;
    line.get(..BrokenDownTime::parse_prefix("%b %e %T", line).ok()?.1)
}

/// The time as if it were UTC, and its offset if it has one.
fn with_year(text: &str) -> Option<(Moment, Option<i64>)> {
    let stamp = text.get(..19).filter(|stamp| stamp.as_bytes()[4] == b'-' && stamp.as_bytes()[13] == b':')?;
    let local = format!("{stamp}Z").parse().ok()?;
    let zone = text[19..].trim_start_matches(|c: char| c == '.' || c.is_ascii_digit()).trim_start_matches(' ');
    if ["Z", "UTC", "GMT"].iter().any(|name| zone.starts_with(name)) {
        return Some((local, Some(0)));
    }
    Some((local, leading_offset(zone).map(|(offset, _)| offset.seconds().into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_logs_times_are_read_in_their_zone_and_year() {
        let calendar = Calendar { now: "2027-01-01T03:00:00Z".parse().unwrap(), offset: 3600 };
        for (line, time) in [
            ("2027-01-01 02:00:07.123 UTC [20] LOG:  x", "2027-01-01T02:00:07Z"),
            ("[2044] 2027-01-01 02:00:07 CET LOG:  x", "2027-01-01T01:00:07Z"),
            ("{\"timestamp\":\"2027-01-01 02:00:07.1 -03\"", "2027-01-01T05:00:07Z"),
            ("2027-01-01T02:00:07.123456+05:30 srv1 corosync[1]: x", "2026-12-31T20:30:07Z"),
            ("Jan 01 02:00:07.123 srv1 pacemakerd [1] since 2020-01-01 00:00:00", "2027-01-01T01:00:07Z"),
            ("<29>Dec 31 23:59:59 pgbaton(pgsql)[7]: x", "2026-12-31T22:59:59Z"),
        ] {
            assert_eq!(calendar.time_of(line), time.parse().ok(), "{line}");
        }
        assert_eq!(calendar.time_of("\tMay 20 rows über 20"), None);
    }
}
