//! The PgBouncers that the resource names.

use super::overview;
use super::snapshot::Snapshot;
use crate::cluster::{self, Cluster};
use crate::instance::pgbouncer;
use crate::policy::doctor::facts::Poolers;
use crate::policy::overview::definition::Definition;
use crate::sys::{Deadline, each_concurrently};

/// Asks all at once. `None` without the parameter.
pub fn gather(snapshot: &Snapshot, definition: &Definition, deadline: Deadline) -> Option<Poolers> {
    let parameters = Some(definition.parameters()).filter(|it| it.has_pgbouncer())?;
    let addresses = cluster::address::ips_of_primary(&snapshot.cib, definition);
    let answers = parameters.pgbouncer().map_err(|error| error.to_string()).and_then(|endpoints| {
        let instance = overview::instance(snapshot.source, definition);
        let instance = instance.map_err(|silence| format!("PgBouncer is not asked: {}", silence.why()))?;
        Ok(each_concurrently(&endpoints, |endpoint| pgbouncer::look(&instance, endpoint, &addresses, deadline)))
    });
    let pause = cluster::pgbouncer::read(&Cluster::new(&definition.resource), &snapshot.cib.root).pause;
    Some(Poolers { addresses, pause, answers })
}
