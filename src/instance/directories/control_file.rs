//! What has become of the control file since a rewind kept it aside. [`crate::policy::rejoin::marker`] decides what that means.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::instance::files::io::read_bytes;
use crate::policy::rejoin::marker::Control;

/// Larger than any control file.
const LONGEST: u64 = 1 << 16;

/// The offset of the instance's state in the control file, and two of its values (`ControlFileData` and `DBState` in
/// `pg_control.h`, the same from 12 to 18).
const STATE: std::ops::Range<usize> = 16..20;
const IN_ARCHIVE_RECOVERY: u32 = 5;
const IN_PRODUCTION: u32 = 6;

/// The offset of the catalog's version, which tells the major version, and that of PostgreSQL 13 (catversion.h).
const CATALOG: std::ops::Range<usize> = 12..16;
const CATALOG_OF_13: u32 = 202_007_201;

/// Compares the control file with the one in the `kept` directory.
pub(in crate::instance) fn compare(data: &Path, kept: &Path) -> Control {
    let files = [data.join("global"), kept.to_owned()].map(|it| read_bytes(&it.join("pg_control"), LONGEST));
    let [Ok(now), Ok(before)] = files else { return Control::Unknown };
    let says = |state: u32| now.get(STATE) == Some(&state.to_ne_bytes());
    let is_unused = now.is_empty() || says(IN_PRODUCTION) && !data.join("postmaster.opts").exists();
    let is_of_13 = catalog_in(&before) == Some(CATALOG_OF_13);
    match now == before {
        true => Control::Kept,
        false if says(IN_ARCHIVE_RECOVERY) => Control::Recovering,
        false if is_of_13 && is_unused && has_stamp(data, kept) => Control::Copied,
        false => Control::Other,
    }
}

/// The catalog's version by the control file in this directory.
pub(in crate::instance) fn catalog_version(directory: &Path) -> Option<u32> {
    catalog_in(&read_bytes(&directory.join("pg_control"), LONGEST).ok()?)
}

fn catalog_in(control: &[u8]) -> Option<u32> {
    control.get(CATALOG)?.try_into().ok().map(u32::from_ne_bytes)
}

/// Gives `PG_VERSION` the time of the kept control file. `pg_rewind` never writes to it, and a restore does.
pub(in crate::instance) fn stamp(data: &Path, kept: &Path) -> io::Result<()> {
    let file = File::open(data.join("PG_VERSION"))?;
    file.set_modified(fs::metadata(kept.join("pg_control"))?.modified()?)?;
    file.sync_all()
}

/// In whole seconds, which survive a move to another file system.
fn has_stamp(data: &Path, kept: &Path) -> bool {
    let times = [data.join("PG_VERSION"), kept.join("pg_control")].map(|it| fs::metadata(it).map(|it| it.mtime()));
    matches!(times, [Ok(one), Ok(other)] if one == other)
}
