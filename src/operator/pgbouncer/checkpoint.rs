//! The checkpoint before a pause. Only the primary's own node has a role that may ask for one, so the request goes
//! through the CIB to its next monitor.

use std::time::{Duration, Instant};

use crate::cluster::pgbouncer::{self, Checkpoint};
use crate::instance::Instance;
use crate::instance::server::connect;
use crate::operator::context::Context;
use crate::operator::error::{Error, refused_unchanged};
use crate::operator::output::Tone;
use crate::policy::lifecycle::demote::LONG_CHECKPOINT;
use crate::sys::Deadline;
use crate::types::{NodeName, Role, span};

/// Added to the monitor's interval.
const NOTICING: Duration = Duration::from_secs(5);
const LONGEST: Duration = Duration::from_secs(3600);

/// Has the primary make a checkpoint, and waits so long for it.
pub(in crate::operator) fn request(context: &Context, primary: &NodeName, wait: Duration) -> Result<(), Error> {
    let (cluster, limit) = (&context.cluster, || context.deadline(5));
    let stage = || pgbouncer::query(cluster, limit()).map(|pending| pending.checkpoint);
    let monitors = context.definition.monitors().filter(|monitor| monitor.role == Some(Role::Primary));
    let interval = monitors.map(|monitor| monitor.interval).min().unwrap_or_default();
    context.out.step(&format!("asking {primary} for a checkpoint"));
    pgbouncer::set_checkpoint(cluster, Some(Checkpoint::Asked), limit())?;
    if !context.invocation.follow(interval + NOTICING, || Ok(stage()? != Some(Checkpoint::Asked)))
        && !context.invocation.is_interrupted()
    {
        let text = format!("{primary} has not begun it, so clients may wait longer; see its log");
        context.out.labelled(Tone::Warning, "warn  ", &text);
        return Ok(pgbouncer::set_checkpoint(cluster, None, limit())?);
    }
    if context.invocation.follow(wait.max(NOTICING), || Ok(stage()?.is_none())) {
        return Ok(());
    }
    pgbouncer::set_checkpoint(cluster, None, limit())?;
    context.invocation.refuse_if_interrupted()?;
    Err(refused_unchanged(format!("the checkpoint on {primary} has not ended within {}; raise --wait", span(wait))))
}

/// The worker's side. The command notices a stage that could not be written.
pub(super) fn make(context: &Context, instance: &Instance) {
    let note = |stage| drop(pgbouncer::set_checkpoint(&context.cluster, stage, context.deadline(5)));
    note(Some(Checkpoint::Begun));
    let (began, deadline) = (Instant::now(), Deadline::after(LONGEST));
    let made = connect::connect(instance, deadline).and_then(|session| {
        session.checkpoint(deadline)?;
        if began.elapsed() > LONG_CHECKPOINT { session.checkpoint(deadline) } else { Ok(()) }
    });
    match made {
        Ok(()) => log::info!("made a checkpoint before the pause of PgBouncer"),
        Err(error) => log::warn!("no checkpoint before the pause of PgBouncer: {error}; clients may wait longer"),
    }
    note(None);
}
