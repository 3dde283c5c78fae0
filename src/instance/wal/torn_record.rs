//! WAL that ends with a part of a record which would go on in the next segment. A primary flushes each segment as it is
//! filled, so after a failover under heavy writes that is common.
//!
//! The new timeline begins where the record does. But the standby asks it for the rest of the record, from the next
//! segment on, which an idle primary never writes. Once it is written, the standby goes back to the fork and panics:
//! `RequestXLogStreaming` (walreceiverfuncs.c) keeps `flushedUpto`, so it opens a segment that it has not received.
//!
//! Neither happens to a standby that starts with the new timeline's history, and with its first segment up to the fork.
//! That part is a copy of the old timeline's on the primary too (`XLogInitNewTimeline`). No existing file is changed.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use super::end::{Begin, end_of_files};
use super::records::{Kind, PAGE, content_at};
use super::segments::segment_name;
use crate::instance::Instance;
use crate::instance::files::as_owner::{self, AsOwnerError};
use crate::instance::files::control::ControlData;
use crate::instance::files::io::{beside, create_new, mode_for, replace, sync_directory};
use crate::sys::{Deadline, Pace, replace_atomically};
use crate::types::{Position, Timeline};

/// Where such a record begins, if the instance's WAL ends with one.
pub fn find(instance: &Instance, control: &ControlData, deadline: Deadline) -> Result<Option<Position>, AsOwnerError> {
    let (pg_wal, begin, kind) = (instance.data_directory().join("pg_wal"), Begin::of(control), Kind::of(control));
    let look = move || -> io::Result<_> {
        let end = end_of_files(&pg_wal, begin, kind)?.ok_or(io::ErrorKind::NotFound)?;
        Ok(leaves_segment(&pg_wal, end, kind.segment_size)?.then_some(end))
    };
    // A running standby may be replacing the segment with its archive's copy (`KeepFileRestoredFromArchive`).
    let work = move || {
        let (mut pace, shortly) = (Pace::up_to(Duration::from_millis(50)), deadline.at_most(deadline.remaining() / 2));
        loop {
            let found = look();
            let is_missing = found.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
            if !is_missing || !pace.step(shortly) {
                return found;
            }
        }
    };
    as_owner::run(instance, work, deadline)
}

/// A record begins with its length, and a page has its own address; what a recycled segment held before has another.
fn leaves_segment(pg_wal: &Path, at: Position, segment_size: u64) -> io::Result<bool> {
    let file = match File::open(pg_wal.join(name(at, segment_size)?)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && at.end.0.is_multiple_of(segment_size) => {
            return Ok(false);
        }
        file => file?,
    };
    let offset = content_at(at.end.0, segment_size) % segment_size;
    let (mut length, mut last_page) = ([0; 4], [0; 8]);
    file.read_exact_at(&mut length, offset)?;
    file.read_exact_at(&mut last_page, segment_size - PAGE + 8)?;
    let is_filled = u64::from_ne_bytes(last_page) == (at.end.segment_at(segment_size) + 1) * segment_size - PAGE;
    let page_header = content_at(PAGE, segment_size) - PAGE;
    let room = segment_size - offset - (segment_size - offset) / PAGE * page_header;
    Ok(is_filled && u64::from(u32::from_ne_bytes(length)) > room)
}

fn name(at: Position, segment_size: u64) -> io::Result<String> {
    segment_name(at.timeline, at.end, segment_size).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Whether the instance has the first segment of the timeline `next`, in which the record is not.
pub fn has_first_segment(instance: &Instance, (fork, next): (Position, Timeline), segment_size: u64) -> bool {
    let first = name(Position { timeline: next, ..fork }, segment_size);
    first.is_ok_and(|name| instance.data_directory().join("pg_wal").join(name).exists())
}

/// Gives a stopped instance these history files, and the first segment of the timeline `next` up to the `fork`. After
/// each step it is as if a WAL receiver had been interrupted there.
pub fn begin_timeline(
    instance: &Instance,
    (fork, next): (Position, Timeline),
    histories: Vec<(Timeline, String)>,
    segment_size: u64,
    deadline: Deadline,
) -> Result<(), AsOwnerError> {
    let pg_wal = instance.data_directory().join("pg_wal");
    let work = move || {
        for (timeline, text) in histories {
            let path = pg_wal.join(timeline.history_file());
            if !path.exists() {
                replace(&path, &beside(&path, ".new"), mode_for(&path), text.as_bytes())?;
                // The primary archives it. A mark may be left from a file that was removed.
                let _ = create_new(&pg_wal.join(format!("archive_status/{}.done", timeline.history_file())));
            }
        }
        let first = pg_wal.join(name(Position { timeline: next, ..fork }, segment_size)?);
        if first.exists() {
            return Ok(());
        }
        let common = File::open(pg_wal.join(name(fork, segment_size)?))?.take(fork.end.0 % segment_size);
        // Zeros are written, so that a full volume shows here and not in the WAL receiver.
        let mut content = common.chain(io::repeat(0)).take(segment_size);
        replace_atomically(&first, &pg_wal.join("xlogtemp.pgbaton"), |temporary| {
            let mut file = create_new(temporary)?;
            io::copy(&mut content, &mut file)?;
            file.sync_all()
        })?;
        sync_directory(&pg_wal)
    };
    as_owner::run(instance, work, deadline)
}
