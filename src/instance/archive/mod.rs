//! This node's part in the WAL archive. [`crate::policy::archive`] has the rules.
//!
//! | File | Its job |
//! |---|---|
//! | [`unarchived`] | Sets files aside, where neither a restartpoint nor the archiver finds them |
//! | [`status`] | What waits, and the node's copy of what the archive has |
//! | [`worker`] | Gives the archiver those files one by one, and judges its refusals |
//! | [`fetch`] | Brings a file from another node |
//! | [`commands`] | Runs `restore_command` |
//! | [`restore_wal`] | Stands between a standby and its `restore_command` |
//! | [`by_command`] | Runs `archive_command`, where no primary takes the files over |
//! | [`backlog`] | How long files have waited, for the warnings |

pub mod backlog;
pub(in crate::instance) mod by_command;
pub mod commands;
mod fetch;
pub mod restore_wal;
pub mod status;
pub mod unarchived;
pub mod worker;

pub use commands::{NO_SUCH_FILE, has_more_in_archive, mistake_in_archive_command, try_restore_command};
pub(in crate::instance) use commands::{is_in_archive, probe, restore_segment};
