//! `pgbaton site ready`: booth's `before-acquire-handler`.

use std::time::Duration;

use serde_json::json;

use super::ticket;
use crate::cluster::{promotion_history, site};
use crate::operator::context::Context;
use crate::operator::error::{Exit, Outcome};
use crate::operator::invocation::Invocation;
use crate::operator::output::Tone;
use crate::policy::site::readiness::judge;
use crate::survey::overview;
use crate::sys::{Deadline, Pace};

/// How long a busy CIB is waited for: half of the time between a renewal and the expiry in the example.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// booth also asks before each renewal, and gives the ticket up after a failure. So that answer takes only the CIB.
pub(super) fn run(invocation: &Invocation) -> Outcome {
    let (time_limit, mut pace) = (Deadline::after(TIME_LIMIT), Pace::up_to(Duration::from_secs(1)));
    let context = loop {
        match Context::to_look(invocation, invocation.deadline(5)) {
            Err(error) if error.exit == Exit::CannotTell && pace.step(time_limit) => {}
            looked => break looked?.running()?,
        }
    };
    let verdict = match ticket::required(&context)?.is_granted {
        true => Ok("this site has the ticket".to_owned()),
        false => {
            let heard = site::read_heard(&context.cluster, invocation.deadline(5))?;
            // SELinux lets booth's handler write no file in memory, from which crm_mon would read the CIB.
            let overview = overview::from_pacemaker(&context.snapshot, &context.definition, invocation.deadline(5))?;
            judge(&overview, &heard, &promotion_history::ticket_requests(&context.cluster, invocation.deadline(5))?)
        }
    };
    let (Ok(reason) | Err(reason)) = &verdict;
    context.out.labelled(Tone::Plain, if verdict.is_ok() { "yes: " } else { "no: " }, reason);
    context.json("site", json!({"ready": verdict.is_ok(), "reason": reason}));
    Ok(if verdict.is_ok() { Exit::Done } else { Exit::Attention })
}
