//! The rate and the compression of a clone, as the parameters have them.

use super::source::Source;
use crate::instance::Instance;
use crate::sys::Owner;
use crate::types::{Failure, Transfer};

/// Reads the parameters, and refuses what the source cannot do.
pub(super) fn checked(instance: &Instance, owner: &Owner, source: &Source) -> Result<Transfer, String> {
    let in_words = |failure: Failure| failure.to_string();
    let transfer = Transfer {
        max_rate: instance.parameters.clone_max_rate().map_err(in_words)?,
        compression: instance.parameters.clone_compression().map_err(in_words)?,
    };
    if transfer.compression.is_none() {
        return Ok(transfer);
    }
    // An empty directory has no version of its own.
    let answer = source.command(instance, owner, "SHOW server_version_num")?;
    let version: u32 = answer.parse().map_err(|_| format!("the source gives '{answer}' as its version"))?;
    match transfer.objection(version / 10_000) {
        Some(why) => Err(format!("{why}; set clone_compression=none")),
        None => Ok(transfer),
    }
}
