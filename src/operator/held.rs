//! A cluster whose instances a command has had stopped, for a restore or a major upgrade.

use std::time::Duration;

use super::context::Context;
use super::error::{Error, Exit};
use super::invocation::wait_for;
use crate::cluster::{ClusterError, address, retry, site};
use crate::policy::clients::address::time_limit;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::sync::target;
use crate::types::Recorded;

/// How long the virtual address may take to follow the primary, unless a cloud moves it.
const FOLLOWERS: Duration = Duration::from_secs(10);

pub(super) fn is_disabled(context: &Context) -> bool {
    context.definition.meta.get("target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}

/// Whether no instance runs, and Pacemaker starts none.
pub(super) fn is_stopped(context: &Context, overview: &Overview) -> bool {
    is_disabled(context) && overview.status.members.iter().all(|it| it.role.is_none() && it.doing.is_none())
}

/// Whether the new records must name the nodes that have the commits.
pub(super) fn is_synchronous(context: &Context, overview: &Overview) -> bool {
    target::Wish::is_demanded(&context.definition.parameters()) || overview.records.sync_record != Recorded::Absent
}

/// The command that enables or disables the resource.
pub(super) fn switch(context: &Context, pcs: &str, crm: &str) -> String {
    format!("pcs resource {pcs} {0}  # or: crm resource {crm} {0}", context.definition.clone)
}

/// What has come of letting the instances start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Started {
    /// It runs, and so does what follows it.
    Primary,
    /// No node is promoted there.
    StandbySite,
    /// By the administrator's own `target-role`.
    Disabled,
    NoPrimaryYet,
}

impl Started {
    /// `done` is what the command has achieved all the same.
    pub(super) fn or_under_way(self, done: &str) -> Result<(), Error> {
        if self == Started::NoPrimaryYet {
            return Err(Exit::UnderWay.because(format!("{done}, but there is no primary yet; see pgbaton explain")));
        }
        Ok(())
    }
}

/// Lets the instances start by `release`. Starts that have failed on the old data, or because of the command, are tried
/// again.
pub(super) fn start_all(
    context: &Context,
    overview: &Overview,
    release: impl FnOnce() -> Result<(), ClusterError>,
    wait: Duration,
) -> Result<Started, Error> {
    for member in overview.status.members.iter().filter(|it| it.is_given_up && it.presence == Presence::Online) {
        retry::clean_up(&context.cluster, &member.name, context.deadline(30))?;
    }
    release()?;
    let released = context.again()?;
    if is_disabled(&released) {
        context.out.command("The resource is disabled. To start it: ", &switch(context, "enable", "start"));
        return Ok(Started::Disabled);
    }
    context.out.step("having Pacemaker start the instances");
    if site::read(&released.snapshot.cib, &released.definition).lacks_ticket() {
        return Ok(Started::StandbySite);
    }
    let mut primary = None;
    // Clients may be waiting for this, so only a second Ctrl-C ends it.
    wait_for(wait, || {
        let now = context.again()?.glance()?;
        primary = now.status.promoted().filter(|it| it.doing.is_none()).map(|it| it.name.clone());
        Ok(primary.is_some() || context.invocation.is_given_up())
    });
    let Some(primary) = primary else { return Ok(Started::NoPrimaryYet) };
    let parts = address::of_primary(&released.snapshot.cib, &released.definition);
    wait_for(time_limit(&parts, FOLLOWERS), || Ok(context.again()?.glance()?.stopped_followers().is_empty()));
    context.out.step(&format!("{primary} is the primary"));
    Ok(Started::Primary)
}
