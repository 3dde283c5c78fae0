//! Functions of the public `Order`, which lacks the newer tasks.

use crate::cluster::{ClusterError, parameter};
use crate::policy::change::orders::{Verdict, verdict_on};
use crate::sys::Deadline;
use crate::types::Order;

/// What to do about an order. `noted` has the ids of earlier orders; `is_steady` is false for an action that begins an
/// instance's life or changes its role.
#[must_use]
pub fn verdict(order: &Order, noted: Option<&[u64]>, is_steady: bool, now: u64) -> Verdict {
    verdict_on(&order.into(), noted, is_steady, now)
}

/// Removes an order from the resource's definition, unless another order has replaced it.
///
/// # Errors
/// When the cluster does not answer.
pub fn withdraw(resource: &str, order: &Order, deadline: Deadline) -> Result<(), ClusterError> {
    parameter::remove_order(resource, &order.into(), deadline)
}
