//! The WAL on disk.

pub mod archive;
pub mod crc32c;
pub mod end;
pub mod first_segment;
pub mod gap;
pub mod misleading;
pub mod page;
pub mod partial;
pub mod placeholder;
pub mod reach;
pub mod records;
pub mod segments;
pub mod timelines;
pub mod unarchived;
