//! The WAL on disk.

pub(crate) mod commits;
pub mod end;
pub mod first_segment;
pub mod gap;
pub mod history_files;
pub mod reach;
pub mod records;
pub mod segments;
pub mod timelines;
pub(crate) mod torn_record;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{history_files as misleading, records as page, records as crc32c};
#[doc(hidden)]
pub use super::archive::{commands as archive, commands as partial, unarchived};
#[doc(hidden)]
pub mod placeholder {
    pub use crate::instance::wal::history_files::{
        archive_history, leave_history_to_archive, list as history_files, remove_archived_mark, set_history_aside,
        write_placeholders as write,
    };
}
