//! What `release` and `activate` share: one look at both sites, and granting or revoking the ticket.

use std::time::Duration;

use crate::cluster::booth::{Booth, Change};
use crate::cluster::{parameter, site};
use crate::instance::other_site::Client;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused_unchanged};
use crate::operator::invocation::Invocation;
use crate::policy::findings::gate::Operation;
use crate::policy::overview::facts::Overview;
use crate::policy::site::facts::{Other, Ticket, UNBOUND, complaint, constraint_command, spokesman};
use crate::survey::overview;
use crate::sys::{Deadline, Pace, concurrently};
use crate::types::span;

/// Clients wait meanwhile, but each look runs two programs that compete with Pacemaker.
pub(super) const BETWEEN_LOOKS: Duration = Duration::from_millis(150);

/// The ticket of a resource that is set up for two sites.
pub(super) fn required(context: &Context) -> Result<Ticket, Error> {
    let definition = &context.definition;
    if !definition.parameters().has_other_site() {
        return Err(refused_unchanged(
            "the parameter other_site is not set, so there is only one site; see pgbaton-sites(7)",
        ));
    }
    site::read(&context.snapshot.cib, definition).ticket.ok_or_else(|| {
        let add = constraint_command(&definition.resource, &definition.clone);
        refused_unchanged(format!("{UNBOUND}; where the primary runs, grant the ticket first; then: {add}"))
    })
}

/// Both sites at one moment.
pub(super) struct Sites {
    pub(super) context: Context,
    pub(super) ticket: Ticket,
    pub(super) overview: Overview,
    /// The other site's server, or why it does not answer.
    pub(super) other: Result<Other, String>,
}

impl Sites {
    /// Refuses a site whose Pacemaker would not act on a change of the ticket.
    pub(super) fn look(invocation: &Invocation) -> Result<Self, Error> {
        let context = Context::to_change(invocation)?;
        let ticket = required(&context)?;
        let (answers, overview) = concurrently(
            || with_client(&context, |client| client.identify_all(invocation.deadline(3))),
            || context.overview(invocation.deadline(5)),
        );
        let overview = overview?;
        if let Some(why) = complaint(&context.definition.parameters(), &overview.records.nodes) {
            return Err(refused_unchanged(why));
        }
        context.permit(&overview, Operation::Ticket).map_err(refused_unchanged)?;
        let other = answers?.map_err(String::from).and_then(|all| spokesman(&all).cloned().ok_or_else(String::new));
        Ok(Sites { context, ticket, overview, other })
    }

    /// Grants or revokes the ticket, through booth if that manages it.
    pub(super) fn set_ticket(&self, change: Change) -> Result<(), Error> {
        let is_granted = change != Change::Revoke;
        let (Context { snapshot, invocation, out, .. }, name) = (&self.context, &self.ticket.name);
        let Some(booth) = Booth::of(name, &snapshot.cib) else {
            site::set_ticket(name, is_granted, invocation.deadline(5))?;
            out.step(&format!("{} the ticket {name}", if is_granted { "granted" } else { "revoked" }));
            return Ok(());
        };
        out.step(&format!("asking booth to {} the ticket {name}", if is_granted { "grant" } else { "revoke" }));
        let asked = booth.set_ticket(name, change, invocation.deadline(60));
        asked.map_err(|error| {
            Exit::Attention.because(format!("{error}; see booth list: a lost site's ticket has to expire first"))
        })
    }

    /// Waits until there is no primary, and what runs only beside one has stopped, such as an address of both sites.
    pub(super) fn await_demotion(&self, wait: Duration) -> Result<(), Error> {
        let (deadline, mut pace) = (Deadline::after(wait), Pace::up_to(BETWEEN_LOOKS));
        while is_demoted(&self.context) != Ok(true) {
            if !pace.step(deadline) {
                return Err(Exit::UnderWay.because(format!(
                    "the ticket is revoked, but the primary or its address has not stopped within {}; do not activate \
                     the other site yet; see pgbaton status, and repeat pgbaton site release",
                    span(wait)
                )));
            }
        }
        Ok(())
    }
}

/// Runs a question to the other site. That this node cannot ask must not pass for a site that is down.
pub(super) fn with_client<T>(context: &Context, ask: impl FnOnce(&Client<'_>) -> T) -> Result<T, Error> {
    let unable = |why: &str| refused_unchanged(format!("this node cannot ask the other site: {why}; use another node"));
    let instance = overview::instance(context.snapshot.source, &context.definition).map_err(|it| unable(it.why()))?;
    Ok(ask(&Client::new(&instance, context.deadline(3)).map_err(|why| unable(&why))?))
}

fn is_demoted(context: &Context) -> Result<bool, Error> {
    let now = context.again()?;
    let (cib, followers, seen) = (&now.snapshot.cib, &now.definition.followers, now.glance()?);
    Ok(site::read(cib, &now.definition).is_standby(&seen.status)
        && seen.status.has_quorum
        && seen.stopped_followers().len() == followers.len()
        && !followers.iter().any(|id| parameter::has_pending_action(cib, id)))
}
