//! Functions of the rejoin that took its stored marker, or a message, where the crate now has a type.

use crate::instance::Instance;
use crate::instance::rejoin::{Marker, supervisor};
use crate::policy::instance_state::InstanceState;
use crate::policy::rejoin::attempt::RewindError;
use crate::policy::rejoin::rewind_failure::{PgRewindFailure, judge_query};

/// Whether the pause after the last failure has passed.
#[must_use]
pub fn rejoin_is_due(instance: &Instance, marker: &Marker) -> bool {
    supervisor::pause_is_over(instance, marker.failures)
}

/// Whether somebody has put an instance in the target of a clone before any part of the copy was in place.
#[must_use]
pub fn was_put_back(instance: &Instance, marker: &Marker) -> bool {
    supervisor::is_filled(instance, &marker.into())
}

/// Whether somebody has replaced a directory that was to be rewound or cloned and was still unchanged.
#[must_use]
pub fn was_replaced(instance: &Instance, marker: &Marker) -> bool {
    supervisor::is_replaced(instance, &marker.into())
}

/// Classifies the error of a query on the source.
#[must_use]
pub fn error_of_query(why: String) -> RewindError {
    judge_query(why)
}

/// Classifies a failure of `pg_rewind` by its standard error. `has_archive` is asked only when WAL is missing.
pub fn error_of_pg_rewind(status: &str, stderr: &str, has_archive: impl FnOnce() -> bool) -> RewindError {
    PgRewindFailure::parse(status, stderr).judge(has_archive)
}

/// Whether a node that shows this state is no usable copy yet, however well its rewind or clone is going.
#[must_use]
pub fn is_unfinished(state: &str) -> bool {
    InstanceState::parse(state).is_unfinished()
}

/// Whether a start that was refused for this reason needs a new copy. Pacemaker keeps only 128 bytes of a reason, which
/// seldom reach the cure.
#[must_use]
pub fn is_cured_by_clone(reason: &str) -> bool {
    super::older_nodes::kind_apart_from_space(reason).is_cured_by_clone()
}
