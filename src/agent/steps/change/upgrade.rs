//! A standby's steps of `pgbaton upgrade`. They take longer than a monitor may, so a worker takes them, and answers in
//! an attribute.

use crate::agent::context::Context;
use crate::cluster::upgrade;
use crate::policy::upgrade::plan::Layout;
use crate::survey::node::ONE_LOOK;
use crate::sys::start_own_command;
use crate::types::{Reply, UpgradeStep};

/// `id` is that of the plan, which the command has left in an attribute.
pub(super) fn run(cx: &Context, step: UpgradeStep, id: u64) -> Reply {
    if matches!(step, UpgradeStep::Check | UpgradeStep::Prepare)
        && let Err(why) = check_plan(cx, id)
    {
        return Reply::Refused(why);
    }
    match start_own_command(&["upgrade-node", step.word(), &id.to_string(), "--resource", &cx.request.resource]) {
        Ok(()) => Reply::Done,
        Err(error) => Reply::Failed(format!("cannot start the worker: {error}")),
    }
}

/// Only an action sees the parameters that a rule gives to this node.
fn check_plan(cx: &Context, id: u64) -> Result<(), String> {
    let plan = upgrade::plan(cx.cluster(), id, cx.deadline().at_most(ONE_LOOK)).map_err(|error| error.to_string())?;
    let plan = plan.ok_or("the plan has not arrived, or is of another pgbaton; install the same on all nodes")?;
    if Layout::of(plan.old.major, &cx.request.parameters) != plan.old {
        return Err("this node has other paths or settings than the resource; make them equal".to_owned());
    }
    Ok(())
}
