//! WAL segment files: their names, and whether one has been written.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::types::{Lsn, Timeline};

/// The names in a directory of WAL files, in no order. An entry that cannot be read is left out.
pub fn file_names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    Ok(entries.iter().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

/// The timeline and the number of each segment that can be listed.
pub(super) fn segments_in(pg_wal: &Path, segment_size: u64) -> impl Iterator<Item = (Timeline, u64)> {
    file_names(pg_wal).into_iter().flatten().filter_map(move |name| parse_segment_name(&name, segment_size))
}

/// The name of the segment that holds the record which begins at `begin`.
pub(in crate::instance) fn segment_name(timeline: Timeline, begin: Lsn, segment_size: u64) -> Option<String> {
    name_of_segment(timeline, begin.0.checked_div(segment_size)?, segment_size)
}

/// The name of the segment with this number.
pub(in crate::instance) fn name_of_segment(timeline: Timeline, number: u64, segment_size: u64) -> Option<String> {
    let per_id = 0x1_0000_0000_u64.checked_div(segment_size)?;
    Some(format!("{:08X}{:08X}{:08X}", timeline.0, number.checked_div(per_id)?, number.checked_rem(per_id)?))
}

/// The timeline and the number of a segment by its file's name.
pub(in crate::instance) fn parse_segment_name(name: &str, segment_size: u64) -> Option<(Timeline, u64)> {
    if name.len() != 24 || !name.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None;
    }
    let hex = |range| u32::from_str_radix(&name[range], 16).ok();
    let per_id = 0x1_0000_0000_u64.checked_div(segment_size)?;
    let number = u64::from(hex(8..16)?) * per_id + u64::from(hex(16..24)?);
    hex(0..8).filter(|timeline| *timeline > 0).map(|timeline| (Timeline(timeline), number))
}

/// Whether a segment has been written. Preallocated segments are zeroed or recycled, and a recycled one has its old
/// address (`XLogPageHeaderData` in xlog_internal.h: magic, info, timeline, address). An unreadable segment counts as
/// written, so that it is neither removed nor left out of what is kept.
pub(in crate::instance) fn is_written(path: &Path, number: u64, segment_size: u64) -> bool {
    let mut header = [0; 16];
    let read = File::open(path).and_then(|mut file| file.read_exact(&mut header));
    let address = header.last_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
    match read {
        Ok(()) => address.is_some() && address == number.checked_mul(segment_size),
        Err(error) => !matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::NotFound),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB16: u64 = 16 << 20;

    #[test]
    fn segments_by_name() {
        assert_eq!(parse_segment_name("000000020000000100000003", MB16), Some((Timeline(2), 256 + 3)));
        assert_eq!(segment_name(Timeline(2), Lsn(0x1_0300_0000), MB16).unwrap(), "000000020000000100000003");
        for other in
            ["00000002.history", "000000020000000100000003.partial", "archive_status", "ä0000002000000010000003"]
        {
            assert_eq!(parse_segment_name(other, MB16), None);
        }
    }

    #[test]
    fn a_segment_that_cannot_be_read_may_be_written() {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("short"), "x").unwrap();
        fs::create_dir(home.path().join("unreadable")).unwrap();
        let found = ["gone", "short", "unreadable"].map(|name| is_written(&home.path().join(name), 3, 16 << 20));
        assert_eq!(found, [false, false, true]);
    }
}
