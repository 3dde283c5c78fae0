//! How much WAL one segment file has.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;

use super::records::{Kind, PAGE, Page, Pages, end_of_records, first_record};
use super::segments::parse_segment_name;
use crate::policy::archive::delivery::Content;
use crate::types::{SystemId, Timeline};

struct Segment {
    file: File,
    timeline: Timeline,
    begin: u64,
    kind: Kind,
    /// Most records begin on the page on which the one before has ended.
    last: Option<Rc<Page>>,
}

impl Pages for Segment {
    fn page(&mut self, address: u64) -> Option<Rc<Page>> {
        if self.last.as_ref().is_none_or(|page| page.address != address) {
            let mut bytes = vec![0; usize::try_from(PAGE).ok()?];
            self.file.read_exact_at(&mut bytes, address.checked_sub(self.begin)?).ok()?;
            self.last = Some(Rc::new(Page::read(bytes, address, self.timeline, self.kind)?));
        }
        self.last.clone()
    }

    fn has_segment(&self, number: u64) -> bool {
        number == self.begin / self.kind.segment_size
    }

    fn segment_size(&self) -> u64 {
        self.kind.segment_size
    }
}

/// The content of the file at `path`, as the segment `name` of this database. A segment's first page states its size, so
/// a file of another length has none.
pub(in crate::instance) fn of(path: &Path, name: &str, system: SystemId) -> Content {
    let Some(mut segment) = open(path, name, system) else { return Content::default() };
    let begin = segment.begin;
    let pages = (0..).take_while(|number| segment.page(begin + number * PAGE).is_some()).count() as u64;
    let end_of_records = first_record(&mut segment, begin).and_then(|first| end_of_records(&mut segment, first));
    // After a switch of WAL, the rest of the segment may be anything.
    Content { pages, intact: end_of_records.map_or(0, |end| (end - begin).min(pages * PAGE)) }
}

/// Whether two files begin with the same bytes.
pub(in crate::instance) fn begin_alike(paths: [&Path; 2], length: u64) -> io::Result<bool> {
    let read = |path| {
        let mut bytes = Vec::new();
        File::open(path)?.take(length).read_to_end(&mut bytes).map(|_| bytes)
    };
    Ok(read(paths[0])? == read(paths[1])?)
}

fn open(path: &Path, name: &str, system: SystemId) -> Option<Segment> {
    let file = File::open(path).ok()?;
    let segment_size = Some(file.metadata().ok()?.len()).filter(|size| size.is_power_of_two())?;
    let (timeline, number) = parse_segment_name(name, segment_size)?;
    let kind = Kind { segment_size, system: Some(system) };
    Some(Segment { file, timeline, begin: number.checked_mul(segment_size)?, kind, last: None })
}
