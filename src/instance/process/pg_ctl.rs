//! Orders to the running server that go through `pg_ctl`.

use crate::instance::Instance;
use crate::sys::{Deadline, Program};
use crate::types::Failure;

/// Requests a promotion, without waiting for it.
///
/// # Errors
/// When `pg_ctl` cannot be run or refuses.
pub fn promote(instance: &Instance, deadline: Deadline) -> Result<(), Failure> {
    let owner = instance.owner().map_err(Failure::of)?;
    let program = Program::new(instance.program("pg_ctl")).owned_by(&owner);
    let program = program.args(["promote", "--no-wait", "--silent", "-D"]).arg(instance.data_directory());
    program.run(deadline).map(drop).map_err(|e| Failure::generic(format!("cannot promote: {e}")))
}
