//! Text as people and programs read it: quoting, shortening and hashing, sizes and spans of time.

use std::time::Duration;

use super::notation::{iso_duration, leading_number};

/// A value in single quotes, as `postgresql.conf` and `ALTER SYSTEM` write it. With an `E` in front it is an SQL string constant.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Text as the content of an XML element or attribute.
pub fn for_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// The beginning of untrusted text, escaped for a message.
pub fn excerpt(text: &str) -> String {
    text.chars().take(40).flat_map(char::escape_default).collect()
}

/// As `crm_str_to_boolean` in Pacemaker's strings.c.
pub fn is_true(value: &str) -> bool {
    ["true", "on", "yes", "y", "1"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// The opposite of [`is_true`]. For a word that is neither, Pacemaker mostly takes the default.
pub fn is_false(value: &str) -> bool {
    ["false", "off", "no", "n", "0"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// FNV-1a. Unlike the standard library's hash, it is the same on every node and in every version of the agent.
pub fn stable_hash(text: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Text as one word of a command that a person will paste into a shell.
pub fn for_shell(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:=,@".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r#"'"'"'"#)) }
}

/// A command line by which root runs a program as another user. With root's own terminal, that user could type into it.
pub fn as_user(user: &str, words: &[impl AsRef<str>]) -> String {
    let line = joined(words.iter().map(|word| for_shell(word.as_ref())), " ");
    format!("runuser --pty -u {} -- {line}", for_shell(user))
}

/// The options for a `psql` in such a line. In a script its new terminal has no size, so a pager would wait after any row.
pub const PSQL_OPTIONS: [&str; 3] = ["-X", "-P", "pager=off"];

/// `512 B`, `18 kB`, `1.2 GB`; `0` for nothing. The units are powers of 1024, as in PostgreSQL.
pub fn size(bytes: u64) -> String {
    let units = [(40, "TB"), (30, "GB"), (20, "MB"), (10, "kB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) if bytes >> shift < 10 => format!("{} {unit}", tenths((bytes * 10) >> shift)),
        Some((shift, unit)) => format!("{} {unit}", bytes >> shift),
        None if bytes == 0 => "0".to_owned(),
        None => format!("{bytes} B"),
    }
}

/// Reads `4096`, `512kB`, `16M`, `16 MiB` or `1.5GB`, in any case.
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let shift = match unit.trim() {
        // `1.000` may be meant as a thousand.
        "" | "b" => return number.parse().ok(),
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        "t" | "tb" | "tib" => 40,
        _ => return None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = u128::from(format!("{whole}{fraction}").parse::<u64>().ok()?);
    u64::try_from((digits << shift) / 10_u128.checked_pow(fraction.len().try_into().ok()?)?).ok()
}

/// `0.8 s`, `41 s`, `4 min`, `3 h 5 min`, `2 d 4 h`.
pub fn span(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..10 => format!("{} s", tenths(seconds * 10 + u64::from(time.subsec_millis() / 100))),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..3_600 => format!("{} min", seconds / 60),
        seconds @ 3_600..86_400 => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
        seconds => format!("{} d {} h", seconds / 86_400, seconds / 3_600 % 24),
    }
}

/// Reads `90`, `500ms`, `30min`, `2 hours`, `1h30m` or `PT90S`, in any case. A bare number means seconds, as in Pacemaker.
pub fn parse_span(text: &str) -> Option<Duration> {
    let text = text.trim().to_ascii_lowercase();
    if text.starts_with('p') {
        return iso_duration(&text.to_ascii_uppercase());
    }
    let (mut rest, mut sum) = (text.as_str(), None);
    while !rest.is_empty() {
        let (number, after) = leading_number(rest)?;
        let (unit, after) = after.split_at(after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len()));
        let milliseconds = match unit.trim() {
            "" if sum.is_none() && after.is_empty() => 1_000,
            "ms" | "msec" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
            "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
            "h" | "hr" | "hour" | "hours" => 3_600_000,
            "d" | "day" | "days" => 86_400_000,
            _ => return None,
        };
        (rest, sum) = (after, Some((number * milliseconds).checked_add(sum.unwrap_or(0))?));
    }
    sum.map(Duration::from_millis)
}

fn tenths(tenths: u64) -> String {
    format!("{}.{}", tenths / 10, tenths % 10)
}

/// The items with a separator between them.
pub fn joined(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// The bytes of `encode(..., 'hex')`.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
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

    #[test]
    fn sizes_and_spans_as_people_type_them() {
        assert_eq!(["1536k", " 1536 KiB ", "1.5MB", "1572864B"].map(parse_size), [Some(1536 << 10); 4]);
        assert_eq!(["1.000", "1,5MB", "1.2.3MB", "MB", ".MB", "-1"].map(parse_size), [None; 6]);
        let spans = ["90MIN", " 90 minutes", "1h30m", "1 h 30 min", "PT1H30M"].map(parse_span);
        assert_eq!(spans, [Some(Duration::from_mins(90)); 5]);
        assert_eq!(["1h30", "1 30s", "1:30", "1 month"].map(parse_span), [None; 4]);
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn what_is_printed_is_read_back_to_its_precision(number in 10..u64::from(u32::MAX), shift in 0..20u32) {
            let number = (number >> shift).max(10);
            let seconds = parse_span(&span(Duration::from_secs(number))).unwrap().as_secs();
            for read in [parse_size(&size(number)).unwrap(), seconds] {
                assert!((number / 2..=number).contains(&read));
            }
        }

        #[test]
        fn nonsense_never_panics(text in "([0-9.]{0,45}[dtpé ]){0,4}") {
            let _ = (parse_size(&text), parse_span(&text));
        }
    }
}
