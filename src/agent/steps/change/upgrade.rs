//! A standby's steps of `pgbaton upgrade`, while its old server runs.

use crate::agent::context::Context;
use crate::cluster::upgrade;
use crate::instance::rejoin::upgrade::prepare;
use crate::policy::upgrade::plan::Plan;
use crate::survey::node::ONE_LOOK;
use crate::types::{Reply, UpgradeStep};

/// `digest` is that of the plan, which the command has left in an attribute.
pub(super) fn run(cx: &Context, step: UpgradeStep, digest: u64) -> Reply {
    let done = match step {
        UpgradeStep::Check => with_plan(cx, digest, check),
        UpgradeStep::Prepare => with_plan(cx, digest, make_ready),
        UpgradeStep::Cancel => cancel(cx),
    };
    done.map_or_else(Reply::Refused, |()| Reply::Done)
}

fn with_plan(cx: &Context, digest: u64, work: fn(&Context, &Plan) -> Result<(), String>) -> Result<(), String> {
    let plans = upgrade::plans(cx.cluster(), cx.deadline().at_most(ONE_LOOK)).map_err(|error| error.to_string())?;
    let plan = plans.iter().find(|plan| plan.digest() == digest);
    work(cx, plan.ok_or("the plan has not arrived, or is of another pgbaton; install the same on all nodes")?)
}

fn check(cx: &Context, plan: &Plan) -> Result<(), String> {
    let method = plan.method(&cx.node.name().map_err(|failure| failure.to_string())?);
    let tried = prepare::try_out(cx.instance(), plan, method, cx.deadline().at_most(cx.deadline().remaining() * 2 / 3));
    for name in tried.iter().flat_map(|tried| &tried.unknown) {
        log::warn!("PostgreSQL {} does not know the setting {name}, which will be a comment there", plan.new.major);
    }
    let removed = cancel(cx);
    tried.and(removed)
}

fn make_ready(cx: &Context, plan: &Plan) -> Result<(), String> {
    let method = plan.method(&cx.node.name().map_err(|failure| failure.to_string())?);
    prepare::make_ready(cx.instance(), plan, method, cx.deadline().at_most(cx.deadline().remaining() * 2 / 3)).map(drop)
}

fn cancel(cx: &Context) -> Result<(), String> {
    prepare::cancel_if_untouched(cx.instance(), cx.deadline())
}
