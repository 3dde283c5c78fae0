//! The pages and records of the WAL, as `xlog_internal.h` of PostgreSQL 13 to 19 has them, in the machine's byte order.
//! Records are read in sequence as recovery does (`xlogreader.c`), up to the first incomplete one.
//!
//! A preallocated segment is zeroed, or holds the pages of the segment it was recycled from. The page addresses reveal
//! that.

use std::rc::Rc;

use crate::instance::files::control::ControlData;
use crate::types::{SystemId, Timeline};

/// The size of a page (`XLOG_BLCKSZ`). A build may change it; the first page of a segment records it.
pub(super) const PAGE: u64 = 8192;
pub(super) const PAGE_HEADER: u64 = 24;

/// The header of a segment's first page.
pub(super) const LONG_PAGE_HEADER: u64 = 40;
const FIRST_IS_CONTRECORD: u16 = 0x0001;
const LONG_HEADER: u16 = 0x0002;
const ALL_FLAGS: u16 = 0x000F;

/// `XLOG_PAGE_MAGIC` of version 18. Each version has a higher one.
const MAGIC_OF_18: u16 = 0xD118;

/// `XLP_FIRST_IS_OVERWRITE_CONTRECORD`. Version 19 gave it the bit of `XLP_BKP_REMOVABLE`, which most older pages have.
fn overwrite_flag(magic: u16) -> u16 {
    if magic > MAGIC_OF_18 { 0x0004 } else { 0x0008 }
}

/// What the pages of an instance have in common.
#[derive(Clone, Copy, Debug)]
pub(in crate::instance) struct Kind {
    pub segment_size: u64,
    /// Not checked where it is not known.
    pub system: Option<SystemId>,
}

impl Kind {
    /// By the control file.
    pub(in crate::instance) fn of(control: &ControlData) -> Kind {
        Kind { segment_size: control.segment_size, system: Some(control.system) }
    }
}

/// A page whose header matches its address.
#[derive(Clone, Debug)]
pub(super) struct Page {
    pub address: u64,
    pub timeline: Timeline,
    /// The remaining bytes of a record that began earlier; `None` when a record begins here.
    pub continued: Option<u64>,
    /// The earlier record was never completed, and this page overwrites its continuation.
    pub overwrites: bool,
    pub bytes: Vec<u8>,
}

/// The `N` bytes of a header field at this offset.
pub(super) fn at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset.checked_add(N)?)?.try_into().ok()
}

impl Page {
    /// Reads a page that should have this address and no newer timeline. `None` if it does not.
    pub(super) fn read(bytes: Vec<u8>, address: u64, youngest: Timeline, kind: Kind) -> Option<Page> {
        let info = u16::from_ne_bytes(at(&bytes, 2)?);
        let timeline = Timeline(u32::from_ne_bytes(at(&bytes, 4)?));
        let fits = u64::from_ne_bytes(at(&bytes, 8)?) == address && info & !ALL_FLAGS == 0;
        let in_line = timeline >= Timeline(1) && timeline <= youngest;
        let begins_segment = address.is_multiple_of(kind.segment_size.max(PAGE));
        if !fits || !in_line || begins_segment != (info & LONG_HEADER != 0) {
            return None;
        }
        if begins_segment && !is_of(&bytes, kind)? {
            return None;
        }
        let rest = u64::from(u32::from_ne_bytes(at(&bytes, 16)?));
        let continued = (info & FIRST_IS_CONTRECORD != 0).then_some(rest);
        let overwrites = info & overwrite_flag(u16::from_ne_bytes(at(&bytes, 0)?)) != 0;
        Some(Page { address, timeline, continued, overwrites, bytes })
    }

    /// Where its contents begin.
    pub(super) fn begin(&self, segment_size: u64) -> u64 {
        self.address + header_at(self.address, segment_size)
    }
}

/// The length of the header of the page at this address.
fn header_at(address: u64, segment_size: u64) -> u64 {
    if address.is_multiple_of(segment_size.max(PAGE)) { LONG_PAGE_HEADER } else { PAGE_HEADER }
}

/// Checks the fields that only a segment's first page has.
fn is_of(bytes: &[u8], kind: Kind) -> Option<bool> {
    let system = u64::from_ne_bytes(at(bytes, 24)?);
    let segment_size = u64::from(u32::from_ne_bytes(at(bytes, 32)?));
    let page = u64::from(u32::from_ne_bytes(at(bytes, 36)?));
    let same_system = kind.system.is_none_or(|SystemId(ours)| ours == system);
    Some(same_system && segment_size == kind.segment_size && page == PAGE)
}

const RECORD_HEADER: usize = 24;

/// The header without its checksum.
const CHECKED_HEADER: usize = 20;

/// `XLogRecordMaxSize`: no valid record is larger.
const LONGEST_RECORD: u64 = 1020 << 20;

/// `RM_XLOG_ID` and `XLOG_SWITCH`: the rest of the segment is empty.
const RMGR_XLOG: u8 = 0;
const SWITCH: u8 = 0x40;

/// A source of pages. `page` returns `None` if there is no valid page at that address.
pub(super) trait Pages {
    fn page(&mut self, address: u64) -> Option<Rc<Page>>;
    fn has_segment(&self, number: u64) -> bool;
    fn segment_size(&self) -> u64;
}

/// The fields of a record that matter here.
struct Record {
    prev: u64,
    end: u64,
    switches: bool,
}

/// Why there is no valid record.
enum Broken {
    /// The WAL ends before it.
    End,
    /// It was abandoned, and the WAL continues at this page.
    GivenUp(u64),
}

/// The start of the first record that begins on this page or a later one.
pub(super) fn first_record(pages: &mut dyn Pages, address: u64) -> Option<u64> {
    let mut page = pages.page(address)?;
    while let Some(rest) = page.continued {
        let begin = page.begin(pages.segment_size());
        let next = page.address + PAGE;
        if rest <= next - begin {
            let after = (begin + rest).next_multiple_of(8);
            return Some(content_at(after, pages.segment_size()));
        }
        page = pages.page(next)?;
    }
    Some(page.begin(pages.segment_size()))
}

/// A record that would begin at the end of a page begins behind the next page's header.
pub(super) fn content_at(position: u64, segment_size: u64) -> u64 {
    if position.is_multiple_of(PAGE) { position + header_at(position, segment_size) } else { position }
}

/// The end of the last complete record in the unbroken sequence from `begin`. `None` when there is none.
pub(super) fn end_of_records(pages: &mut dyn Pages, begin: u64) -> Option<u64> {
    let (mut at, mut before, mut end, mut timeline) = (begin, None, None, Timeline(1));
    loop {
        match record(pages, at, &mut timeline) {
            Ok(record) if before.is_some_and(|before| before != record.prev) => return end,
            Ok(record) => {
                let segment_size = pages.segment_size().max(PAGE);
                let record_end = if record.switches { record.end.next_multiple_of(segment_size) } else { record.end };
                before = Some(at);
                end = Some(record_end);
                at = content_at(record_end, segment_size);
            }
            // `XLOG_OVERWRITE_CONTRECORD`: its predecessor is the last complete record.
            Err(Broken::GivenUp(address)) => at = content_at(address, pages.segment_size()),
            Err(Broken::End) => return end,
        }
    }
}

/// Reads one record; the timeline of its pages must not go backwards.
fn record(pages: &mut dyn Pages, begin: u64, timeline: &mut Timeline) -> Result<Record, Broken> {
    let (bytes, end) = bytes_of_record(pages, begin, timeline)?;
    let header = bytes.get(..RECORD_HEADER).ok_or(Broken::End)?;
    let prev = u64::from_ne_bytes(at(header, 8).ok_or(Broken::End)?);
    let stored = u32::from_ne_bytes(at(header, CHECKED_HEADER).ok_or(Broken::End)?);
    if prev >= begin || crc32c(&[&bytes[RECORD_HEADER..], &header[..CHECKED_HEADER]]) != stored {
        return Err(Broken::End);
    }
    let switches = header[17] == RMGR_XLOG && header[16] & 0xF0 == SWITCH;
    Ok(Record { prev, end: end.next_multiple_of(8), switches })
}

/// Collects the bytes of a record over its pages, and where it ends.
fn bytes_of_record(pages: &mut dyn Pages, begin: u64, timeline: &mut Timeline) -> Result<(Vec<u8>, u64), Broken> {
    let mut page = next_page(pages, begin - begin % PAGE, timeline)?;
    // No record can begin where another one continues.
    if page.continued.is_some() && begin == page.begin(pages.segment_size()) {
        return Err(Broken::End);
    }
    let offset = usize::try_from(begin % PAGE).map_err(|_| Broken::End)?;
    let length = u64::from(u32::from_ne_bytes(at(&page.bytes, offset).ok_or(Broken::End)?));
    if !(RECORD_HEADER as u64..=LONGEST_RECORD).contains(&length) {
        return Err(Broken::End);
    }
    let (mut bytes, mut from) = (Vec::new(), begin);
    loop {
        let left = length - bytes.len() as u64;
        let here = left.min(page.address + PAGE - from);
        let offset = usize::try_from(from % PAGE).map_err(|_| Broken::End)?;
        let until = offset + usize::try_from(here).map_err(|_| Broken::End)?;
        bytes.extend_from_slice(page.bytes.get(offset..until).ok_or(Broken::End)?);
        if here == left {
            return Ok((bytes, from + here));
        }
        let left = left - here;
        page = next_page(pages, page.address + PAGE, timeline)?;
        if page.overwrites {
            return Err(Broken::GivenUp(page.address));
        }
        if page.continued != Some(left) {
            return Err(Broken::End);
        }
        from = page.begin(pages.segment_size());
    }
}

fn next_page(pages: &mut dyn Pages, address: u64, timeline: &mut Timeline) -> Result<Rc<Page>, Broken> {
    let page = pages.page(address).filter(|page| page.timeline >= *timeline).ok_or(Broken::End)?;
    *timeline = page.timeline;
    Ok(page)
}

/// The CRC-32C of the parts, one after the other.
pub(super) fn crc32c(parts: &[&[u8]]) -> u32 {
    parts.iter().fold(0, |crc, part| crc32c::crc32c_append(crc, part))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The check value of CRC-32/ISCSI, and RFC 3720, B.4.
    #[test]
    fn known_checksums() {
        assert_eq!(crc32c(&[b"123456789"]), 0xE306_9283);
        assert_eq!(crc32c(&[&[0; 32]]), 0x8A91_36AA);
        assert_eq!(crc32c(&[&[0xFF; 32]]), 0x62A8_AB43);
        assert_eq!(crc32c(&[b"1234", b"", b"56789"]), 0xE306_9283);
    }
}
