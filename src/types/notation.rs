//! Times and scores as Pacemaker reads them. It is lenient where people are not: `1.5min` is a minute, and `1d` no time.

use std::time::Duration;

/// Pacemaker's infinite score.
pub const INFINITY: i32 = 1_000_000;

/// As `crm_get_msec`: a fraction is dropped, and only the beginning of the unit counts.
pub fn pacemaker_timeout(text: &str) -> Option<Duration> {
    let (number, rest) = leading_number(text.trim_start())?;
    let unit = rest.trim_start_matches(|c: char| c == '.' || c.is_ascii_digit()).trim().to_ascii_lowercase();
    Some(match unit.as_bytes() {
        [b'u', b's', ..] => Duration::from_millis(number / 1_000),
        [b'm', b's', ..] => Duration::from_millis(number),
        [] | [b's', ..] => Duration::from_secs(number),
        [b'm', ..] => Duration::from_secs(number * 60),
        [b'h', ..] => Duration::from_secs(number * 3_600),
        _ => return None,
    })
}

/// As `crm_parse_interval_spec`, which also takes ISO 8601. Pacemaker uses zero where this is `None`.
pub fn pacemaker_interval(text: &str) -> Option<Duration> {
    iso_duration(text).or_else(|| pacemaker_timeout(text))
}

/// `PT2S`, `P1DT12H`.
pub(super) fn iso_duration(text: &str) -> Option<Duration> {
    let (mut seconds, mut is_time) = (None, false);
    for part in text.trim_end().strip_prefix('P')?.split_inclusive(char::is_alphabetic) {
        if part == "T" {
            is_time = true;
            continue;
        }
        let (number, unit) = leading_number(part)?;
        let factor = match unit {
            "S" => 1,
            "M" if is_time => 60,
            "H" => 3_600,
            "D" => 86_400,
            "W" => 7 * 86_400,
            "M" => 30 * 86_400,
            "Y" => 365 * 86_400,
            _ => return None,
        };
        seconds = Some(u32::try_from(number * factor).ok()?.checked_add(seconds.unwrap_or(0))?);
    }
    seconds.map(|seconds| Duration::from_secs(seconds.into()))
}

/// As `char2score`: what follows the number is ignored, and no number is 0.
pub fn pacemaker_score(text: &str) -> i32 {
    let text = text.trim_start();
    let magnitude = match text.strip_prefix(['+', '-']).unwrap_or(text) {
        "INFINITY" => INFINITY,
        rest => {
            let digits = rest.bytes().take_while(u8::is_ascii_digit);
            digits.fold(0, |number, digit| (number * 10 + i32::from(digit - b'0')).min(INFINITY))
        }
    };
    if text.starts_with('-') { -magnitude } else { magnitude }
}

/// The number of up to 32 bits that a text begins with, and the rest.
pub(super) fn leading_number(text: &str) -> Option<(u64, &str)> {
    let (digits, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    Some((digits.parse::<u32>().ok()?.into(), rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn times_as_pacemaker_reads_them() {
        let seconds = |text| pacemaker_interval(text).map(|time| time.as_secs());
        for text in ["60", " 60 S", "1.9min", "1Minute", "60000msec", "60000000us", "PT1M", "PT60S", "P0DT1M"] {
            assert_eq!(seconds(text), Some(60), "{text}");
        }
        assert_eq!(["1d", "-1", "", "P", "PT", "PT2", "pt2s"].map(seconds), [None; 7]);
        assert_eq!(pacemaker_timeout("PT1M"), None);
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn a_score_is_clamped_to_infinity(number: i64, shift in 0..64u32) {
            let number = number >> shift;
            prop_assert_eq!(i64::from(pacemaker_score(&format!("{number:+}"))), number.clamp(-1_000_000, 1_000_000));
        }

        #[test]
        fn both_notations_of_an_interval_agree(hours in 0..99u32, minutes in 0..99u32) {
            let plain = pacemaker_interval(&format!("{}min", hours * 60 + minutes));
            prop_assert_eq!(pacemaker_interval(&format!("PT{hours}H{minutes}M")), Some(plain.unwrap()));
        }

        #[test]
        fn nonsense_never_panics(text in "P?([0-9]{0,12}[TYMSHhm.é -]){0,5}") {
            let _ = (pacemaker_interval(&text), pacemaker_score(&text));
        }
    }
}
