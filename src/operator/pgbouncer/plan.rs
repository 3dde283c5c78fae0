//! What would be paused, and whether anything speaks against it.

use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{self, pgbouncer};
use crate::operator::context::Context;
use crate::operator::error::{Error, refused_unchanged};
use crate::operator::output::Tone;
use crate::parameters::Endpoint;
use crate::policy::clients::address::{ips, outlasts_pause};
use crate::policy::clients::pgbouncer::{Access, DRAIN, Pooler, Target, no_address};
use crate::policy::doctor::facts::Poolers;
use crate::policy::overview::facts::Overview;
use crate::survey::overview;
use crate::survey::pgbouncer::gather;
use crate::types::{joined, span};

/// What a command wants of PgBouncer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Pausing {
    No,
    /// In a dry run, which may lack the right to ask.
    Supposed,
    /// At a time when the present transactions and pauses are over.
    Later,
    Now,
}

impl Pausing {
    pub(in crate::operator) fn of(no_pause: bool, is_scheduled: bool, is_dry_run: bool) -> Self {
        match (no_pause, is_scheduled, is_dry_run) {
            (true, ..) => Pausing::No,
            (_, true, _) => Pausing::Later,
            (.., true) => Pausing::Supposed,
            _ => Pausing::Now,
        }
    }
}

/// A pause that nothing speaks against.
#[derive(Debug, Default)]
pub(in crate::operator) struct PausePlan {
    pub(super) targets: Vec<Target>,
    /// The virtual addresses that the clients need.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) longest: Duration,
    /// The PgBouncers that have a `min_pool_size`.
    pub(super) min_pool_sizes: Vec<(Endpoint, u32)>,
    pub(in crate::operator) warnings: Vec<String>,
}

impl PausePlan {
    /// It is empty without the parameter `pgbouncer`.
    pub(in crate::operator) fn make(context: &Context, seen: &Overview, pausing: Pausing) -> Result<Self, Error> {
        let Context { snapshot, definition, .. } = context;
        let found = (pausing != Pausing::No).then(|| gather(snapshot, definition, context.deadline(5)));
        let Some(Poolers { addresses: moving, pause, answers }) = found.flatten() else { return Ok(Self::default()) };
        let runs = |id: &str| !seen.dependents().contains(&(id, None));
        let parts = cluster::address::of_primary(&snapshot.cib, definition);
        let mut addresses = ips(parts.iter().filter(|part| runs(&part.id)));
        if addresses.is_empty() {
            return Err(refusal(no_address(&parts)));
        }
        let longest = definition.parameters().pgbouncer_timeout().map_err(refusal)?;
        if pausing == Pausing::Supposed && overview::instance(snapshot.source, definition).is_err() {
            return Ok(PausePlan { warnings: Vec::from_iter(answers.err()), ..Self::default() });
        }
        let poolers: Vec<_> = answers.and_then(|all| all.into_iter().collect()).map_err(refusal)?;
        if pause.is_some() && pausing != Pausing::Later {
            let longest = span(longest);
            return Err(refused_unchanged(format!("another command has paused PgBouncer; try again in {longest}")));
        }
        for pooler in &poolers {
            let passing = || passing_obstacle(pooler).filter(|_| pausing != Pausing::Later);
            Pooler::objection(pooler, &poolers, &moving).or_else(passing).map_or(Ok(()), |why| Err(refusal(why)))?;
        }
        let is_used = |address: &IpAddr| poolers.iter().flat_map(Pooler::ours).any(|it| it.leads_to == Some(*address));
        if addresses.iter().any(is_used) {
            addresses.retain(is_used);
        }
        let warnings = poolers.iter().flat_map(left_paused).chain(outlasts_pause(&parts, longest)).collect();
        let targets = poolers.iter().filter_map(Pooler::target).collect();
        let filled = poolers.iter().filter(|pooler| pooler.min_pool_size() > 0);
        let min_pool_sizes = filled.map(|pooler| (pooler.endpoint.clone(), pooler.min_pool_size())).collect();
        Ok(PausePlan { targets, addresses, longest, min_pool_sizes, warnings })
    }

    pub(in crate::operator) fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    pub(in crate::operator) fn present(&self, context: &Context) {
        for target in &self.targets {
            let text = format!("PgBouncer {target} would hold its clients, for {} at most", span(self.longest));
            context.out.labelled(Tone::Plain, "ok    ", &text);
        }
        self.warnings.iter().for_each(|text| context.out.labelled(Tone::Warning, "warn  ", text));
    }

    pub(super) fn in_words(&self) -> String {
        format!("PgBouncer {}", joined(&self.targets, ", "))
    }

    /// Adds the field `pgbouncer` to a command's object, if there is a pause.
    pub(in crate::operator) fn added_to(&self, mut object: Value, held: Option<Duration>) -> Value {
        if !self.is_empty() {
            let target = |it: &Target| json!({"address": it.endpoint.to_string(), "databases": it.databases});
            let paused: Value = self.targets.iter().map(target).collect();
            object["pgbouncer"] = json!({"paused": paused, "held_ms": held.map(|time| time.as_millis())});
        }
        object
    }
}

/// The nodes end the pause of a command that was killed.
pub(in crate::operator) fn await_end_of_pause(context: &Context) {
    let (cluster, parameters) = (&context.cluster, context.definition.parameters());
    if parameters.has_pgbouncer() && pgbouncer::read(cluster, &context.snapshot.cib.root).pause.is_some() {
        context.out.step("another command has paused PgBouncer; waiting for the end of that");
        let longest = parameters.pgbouncer_timeout().unwrap_or_default() + DRAIN;
        context.invocation.follow(longest, || Ok(pgbouncer::query(cluster, context.deadline(5))?.pause.is_none()));
    }
}

fn passing_obstacle(pooler: &Pooler) -> Option<String> {
    match pooler.access {
        Access::PausedAlready => Some(format!("somebody else has paused PgBouncer {}; resume it", pooler.endpoint)),
        Access::Granted | Access::NotAdmin => pooler.long_transaction(DRAIN),
    }
}

fn left_paused(pooler: &Pooler) -> impl Iterator<Item = String> {
    let paused = pooler.ours().filter(|database| database.is_paused);
    paused.map(|it| format!("database {} is paused in PgBouncer {}, and stays so", it.name, pooler.endpoint))
}

pub(super) fn refusal(why: impl Display) -> Error {
    refused_unchanged(format!("{why}; --no-pause goes on without holding any client"))
}
