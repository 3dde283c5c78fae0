//! How `pg_basebackup` sends a copy: at which rate at most, and with which compression.

use std::ops::RangeInclusive;

use super::text::parse_size;

/// The bytes per second that `pg_basebackup --max-rate` accepts.
const RATES: RangeInclusive<u64> = (32 << 10)..=(1 << 30);

/// The methods, each with its highest level.
const METHODS: [(&str, u8); 3] = [("gzip", 9), ("lz4", 12), ("zstd", 22)];

/// The first version whose server compresses a base backup.
const COMPRESSES: u32 = 15;

/// The values are those of [`Transfer::parse_rate`] and [`Transfer::parse_compression`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    pub max_rate: Option<u64>,
    pub compression: Option<String>,
}

impl Transfer {
    /// Reads `50MB` or `50MB/s` as bytes per second, and `0` as no limit. Any other number needs a unit, since it means
    /// kilobytes to `pg_basebackup`, and bytes in the other parameters.
    pub fn parse_rate(text: &str) -> Option<Option<u64>> {
        let text = text.trim().trim_end_matches("/s");
        if text == "0" {
            return Some(None);
        }
        let bytes = parse_size(text)?;
        let has_unit = text.ends_with(|last: char| last.is_ascii_alphabetic());
        (has_unit && RATES.contains(&bytes)).then_some(Some(bytes))
    }

    /// Reads `none`, `lz4` or `zstd:3`, in any case.
    pub fn parse_compression(text: &str) -> Option<Option<String>> {
        let text = text.trim().to_ascii_lowercase();
        if text == "none" {
            return Some(None);
        }
        let name = text.split(':').next()?;
        let (method, highest) = METHODS.into_iter().find(|(method, _)| *method == name)?;
        let Some((_, level)) = text.split_once(':') else { return Some(Some(method.to_owned())) };
        let level: u8 = level.parse().ok()?;
        (1..=highest).contains(&level).then(|| Some(format!("{method}:{level}")))
    }

    /// Why a source of this major version cannot send the copy so. The caller adds the cure.
    pub fn objection(&self, major: u32) -> Option<String> {
        (self.compression.is_some() && major < COMPRESSES).then(|| {
            format!("a copy can be compressed only from PostgreSQL {COMPRESSES} on, and the source has {major}")
        })
    }

    /// The options of `pg_basebackup`. In its plain format it unpacks what the server has compressed.
    pub fn options(&self) -> Vec<String> {
        let rate = self.max_rate.map(|bytes| format!("--max-rate={}k", bytes >> 10));
        let compression = self.compression.as_ref().map(|method| format!("--compress=server-{method}"));
        rate.into_iter().chain(compression).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_a_unit_and_is_one_that_pg_basebackup_takes() {
        for (text, rate) in [("0", None), ("32kB", Some(32 << 10)), ("50 MB/s", Some(50 << 20)), ("1G", Some(1 << 30))]
        {
            assert_eq!(Transfer::parse_rate(text), Some(rate), "{text}");
        }
        for text in ["", "50000", "31kB", "2GB", "-1MB", "100Mbit", "fast"] {
            assert_eq!(Transfer::parse_rate(text), None, "{text}");
        }
    }

    #[test]
    fn a_compression_is_a_method_with_one_of_its_levels() {
        assert_eq!(Transfer::parse_compression("None"), Some(None));
        assert_eq!(Transfer::parse_compression("ZSTD:19"), Some(Some("zstd:19".to_owned())));
        for text in ["", "xz", "gzip:10", "lz4:0", "zstd:", "client-gzip", "zstd:3 --pgdata=/"] {
            assert_eq!(Transfer::parse_compression(text), None, "{text}");
        }
    }

    #[test]
    fn only_the_compression_needs_version_15() {
        let limited = Transfer { max_rate: Some(1 << 20), compression: None };
        let both = Transfer { compression: Some("lz4".to_owned()), ..limited.clone() };
        assert_eq!(both.options(), ["--max-rate=1024k", "--compress=server-lz4"]);
        assert_eq!((limited.objection(13), both.objection(15)), (None, None));
        assert!(both.objection(14).is_some());
    }
}
