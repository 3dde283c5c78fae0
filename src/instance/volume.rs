//! The volumes that hold the data directory and the WAL.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::SystemTime;

use nix::libc;
use nix::sys::statvfs::{FsFlags, statvfs};

use super::Instance;
use super::as_owner::AsOwnerError;
use crate::policy::slots::Volume;
use crate::sys::Deadline;

/// No segment is larger (`initdb --wal-segsize`).
const LARGEST_SEGMENT: u64 = 1 << 30;

/// Besides the first segment of the new timeline, for its history and what else is written before it is in use.
const BESIDES: u64 = 1 << 20;

impl Instance {
    /// The volume of `pg_wal`, which may be a symbolic link to another one.
    ///
    /// # Errors
    /// When the system does not tell.
    pub fn wal_volume(&self) -> io::Result<Volume> {
        let found = statvfs(&self.data_directory().join("pg_wal"))?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.fragment_size());
        Ok(Volume { free: bytes(found.blocks_available()), size: bytes(found.blocks()) })
    }

    /// Whether the volume of the data directory takes no writes, as after `errors=remount-ro`. False when the system does
    /// not tell.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        statvfs(self.data_directory()).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
    }

    /// That the volume of the data directory or of `pg_wal` is frozen, or does not answer. The times of both directories are set for
    /// that; any answer will do, an error too.
    #[must_use]
    pub fn stuck_volume(&self, deadline: Deadline) -> Option<String> {
        let data = self.data_directory().to_owned();
        let touch = |path: &Path| {
            OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY).open(path)?.set_modified(SystemTime::now())
        };
        let touched = self.as_owner(move || touch(&data).and(touch(&data.join("pg_wal"))), deadline);
        let why = || {
            format!("the volume of {} or of its pg_wal is frozen, or does not answer", self.data_directory().display())
        };
        matches!(touched, Err(AsOwnerError::Timeout)).then(why)
    }

    /// What there is too little of for a promotion, with the values and the cure. PostgreSQL copies the last segment to the
    /// new timeline (`XLogInitNewTimeline`). `None` also when the system does not tell.
    #[must_use]
    pub fn lack_of_room_to_promote(&self, deadline: Deadline) -> Option<String> {
        let free = self.wal_volume().ok()?.free;
        if free >= LARGEST_SEGMENT + BESIDES {
            return None;
        }
        let needed = self.control_data(deadline).ok()?.segment_size.saturating_add(BESIDES);
        let place = self.data_directory().join("pg_wal");
        (free < needed).then(|| {
            format!(
                "the volume of {} has {free} bytes free, and a promotion needs {needed}; make room there, but delete nothing in pg_wal: this node goes on by itself",
                place.display()
            )
        })
    }
}
