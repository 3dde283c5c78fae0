//! Waiting for Pacemaker's controllers after a change of the cluster's properties.
//!
//! Each controller then reads them anew, and asks the fencer about a watchdog device
//! (`controld_verify_stonith_watchdog_timeout`; from 2.1.7 on only with a watchdog timeout). That may block it for a
//! second, in which it neither schedules nor starts an action.

use std::time::{Duration, Instant};

use super::members;
use crate::sys::{Deadline, Program, each_concurrently};
use crate::types::NodeName;

/// By then a controller has heard of the change.
const NOTICING: Duration = Duration::from_millis(150);
/// A controller that answers later was blocked, and may be again for a further change.
const PROMPT: Duration = Duration::from_millis(400);
const LONGEST: Duration = Duration::from_millis(2500);

/// Returns once all of them answer promptly, or after some seconds. Only speed depends on it, so it cannot fail.
pub fn await_after_property() {
    let (noticed, deadline) = (Deadline::after(NOTICING), Deadline::after(LONGEST));
    let nodes = members::present(deadline).unwrap_or_default();
    std::thread::sleep(noticed.remaining());
    let ping = |node: &NodeName| Program::new("crmadmin").args(["--status", node.as_str()]).run(deadline).is_ok();
    while !deadline.has_passed() {
        let began = Instant::now();
        each_concurrently(&nodes, ping);
        if began.elapsed() < PROMPT {
            return;
        }
    }
}
