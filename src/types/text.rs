//! Text as people and programs read it: quoting, shortening and hashing, sizes and spans of time.

use std::time::Duration;

/// A value in single quotes, as `postgresql.conf` and `ALTER SYSTEM` write it. With an `E` in front it is an SQL string constant.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Text as the content of an XML element or attribute.
#[must_use]
pub fn for_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// The beginning of untrusted text, escaped for a message.
#[must_use]
pub fn excerpt(text: &str) -> String {
    text.chars().take(40).flat_map(char::escape_default).collect()
}

/// As `crm_str_to_boolean` in Pacemaker's strings.c.
#[must_use]
pub fn is_true(value: &str) -> bool {
    ["true", "on", "yes", "y", "1"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// FNV-1a. Unlike the standard library's hash, it is the same on every node and in every version of the agent.
#[must_use]
pub fn stable_hash(text: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Text as one word of a command that a person will paste into a shell.
#[must_use]
pub fn for_shell(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:=,@".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r#"'"'"'"#)) }
}

/// `512 B`, `18 kB`, `1.2 GB`; `0` for nothing. The units are powers of 1024, as in PostgreSQL.
#[must_use]
pub fn size(bytes: u64) -> String {
    let units = [(40, "TB"), (30, "GB"), (20, "MB"), (10, "kB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) if bytes >> shift < 10 => format!("{} {unit}", tenths((bytes * 10) >> shift)),
        Some((shift, unit)) => format!("{} {unit}", bytes >> shift),
        None if bytes == 0 => "0".to_owned(),
        None => format!("{bytes} B"),
    }
}

/// Reads `4096`, `512kB` or `16MB`, in any case.
#[must_use]
pub fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let units = [(0, ""), (0, "B"), (10, "kB"), (20, "MB"), (30, "GB"), (40, "TB")];
    let (shift, _) = units.into_iter().find(|(_, name)| name.eq_ignore_ascii_case(unit.trim()))?;
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

/// `0.8 s`, `41 s`, `4 min`, `3 h 5 min`, `2 d 4 h`.
#[must_use]
pub fn span(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..10 => format!("{} s", tenths(seconds * 10 + u64::from(time.subsec_millis() / 100))),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..3_600 => format!("{} min", seconds / 60),
        seconds @ 3_600..86_400 => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
        seconds => format!("{} d {} h", seconds / 86_400, seconds / 3_600 % 24),
    }
}

/// Reads `90`, `500ms`, `30s`, `30min`, `2h` or `1d`. A bare number means seconds, as in Pacemaker.
#[must_use]
pub fn parse_span(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let milliseconds = match unit.trim() {
        "ms" | "msec" => 1,
        "" | "s" | "sec" => 1_000,
        "m" | "min" => 60_000,
        "h" | "hr" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    Some(Duration::from_millis(u64::from(number.parse::<u32>().ok()?) * milliseconds))
}

fn tenths(tenths: u64) -> String {
    format!("{}.{}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_spans_keep_two_digits() {
        assert_eq!([0, 112, 18_500, 1_300 << 20, u64::MAX].map(size), ["0", "112 B", "18 kB", "1.2 GB", "16777215 TB"]);
        let spans = ["850ms", "41", "4min", "185m", "52h"].map(|text| span(parse_span(text).unwrap()));
        assert_eq!(spans, ["0.8 s", "41 s", "4 min", "3 h 5 min", "2 d 4 h"]);
        assert_eq!(["", "-1", "1.5s", "s", "99999999999d"].map(parse_span), [None; 5]);
    }
}
