//! The mark of the promoted postmaster.

use std::io;

use crate::instance::Instance;
use crate::instance::process::marks::{self, Mark};

/// Names this postmaster as the primary, unless it is named already.
///
/// # Errors
/// When the file cannot be written.
pub fn publish(resource: &str, postmaster: (i32, u64)) -> io::Result<()> {
    marks::publish_promoted(resource, postmaster)
}

/// Whether any resource names this instance's live postmaster.
#[must_use]
pub fn is_held_by(instance: &Instance) -> bool {
    marks::is_on(Mark::Promoted, instance)
}
