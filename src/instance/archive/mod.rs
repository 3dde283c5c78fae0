//! This node's part in the WAL archive. [`crate::policy::archive`] has the rules.

pub(crate) mod backlog;
pub mod commands;
pub(crate) mod status;
pub mod unarchived;

pub(crate) use commands::{has_more_in_archive, look_up, try_restore_command};
pub(in crate::instance) use commands::{is_in_archive, probe, restore_segment};
