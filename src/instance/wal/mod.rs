//! The WAL on disk.

pub mod commits;
pub mod content;
pub mod end;
pub mod first_segment;
pub mod gap;
pub mod history_files;
pub mod reach;
pub mod records;
pub mod segments;
pub mod timelines;
pub mod torn_record;
