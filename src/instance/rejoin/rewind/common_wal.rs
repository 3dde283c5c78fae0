//! Fetching WAL from before the fork from the source. `pg_rewind` reads this instance's WAL back to the last common
//! checkpoint, and the instance may have removed segments that the source still has.

use std::io::{self, Write};
use std::path::Path;

use super::context::{LONG, Rewind};
use crate::instance::files::io::{create_new, in_place_of};
use crate::instance::files::volume::require_space;
use crate::instance::wal::segments::{is_written, parse_segment_name};
use crate::sys::Deadline;
use crate::types::from_hex;
use crate::types::{Lsn, Timeline};

/// How much one statement reads. A segment may be larger than the largest value.
const CHUNK: usize = 4 << 20;

/// Fetches the common segment that a complaint names, and earlier ones up to `most` in all. False if there is none.
pub(super) fn fetch_missed(
    rewind: &Rewind<'_>,
    complaint: &str,
    (fork, common): (Lsn, Timeline),
    most: usize,
) -> Result<bool, String> {
    let (wal, size) = (rewind.instance.data_directory().join("pg_wal"), rewind.control_data()?.segment_size.max(1));
    let theirs = rewind.wal_of_source().ok_or("cannot list the source's WAL")?;
    let missing = |name| {
        let (timeline, number) = parse_segment_name(name, size)?;
        (timeline <= common && number < fork.segment_at(size) && !wal.join(name).exists()).then_some((number, name))
    };
    let mut missing: Vec<_> = theirs.lines().filter_map(missing).collect();
    missing.sort_unstable();
    let wanted: Vec<_> = missing.iter().rev().skip_while(|(_, name)| !complaint.contains(name)).take(most).collect();
    for (number, name) in &wanted {
        require_space(&wal, size)?;
        let fetched = in_place_of(&wal.join(name), |new| fetch(rewind, name, new, (*number, size)));
        fetched.map_err(|e| format!("cannot fetch {name} from the source: {e}"))?;
        log::info!("fetched {name}, which pg_rewind needs, from the source");
    }
    Ok(!wanted.is_empty())
}

fn fetch(rewind: &Rewind<'_>, name: &str, to: &Path, (number, size): (u64, u64)) -> io::Result<()> {
    let mut file = create_new(to)?;
    for offset in (0..size).step_by(CHUNK) {
        let sql = format!("select encode(pg_read_binary_file('pg_wal/{name}', {offset}, {CHUNK}, false), 'hex')");
        let text = rewind.ask(&sql, Deadline::after(LONG)).map_err(io::Error::other)?;
        file.write_all(&from_hex(&text).ok_or(io::ErrorKind::InvalidData)?)?;
    }
    if file.metadata()?.len() != size || !is_written(to, number, size) {
        return Err(io::Error::other("it is incomplete there"));
    }
    file.sync_all()
}
