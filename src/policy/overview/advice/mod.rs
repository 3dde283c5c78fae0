//! What needs an administrator's attention, and which command helps?
//!
//! Causes come before their effects, so the first command is the one to type. The commands are Pacemaker's own, which
//! users of both pcs and crmsh have.

mod cluster;
mod instances;
mod issue;
#[cfg(test)]
mod tests;

pub use cluster::clear_command;
pub use issue::Issue;

use super::facts::{Overview, Published, Source};

/// All issues. `program` is how pgbaton is called for this resource.
#[must_use]
pub fn issues(overview: &Overview, published: &Published, program: &str) -> Vec<Issue> {
    let (cluster, members) = (cluster::Advice { overview, program }, &overview.status.members);
    let mut all = Vec::from_iter(cluster.two_primaries());
    if overview.source == Source::Disk {
        all.push(cluster.down());
        return all;
    }
    // Every other advice would work against that server.
    if let Some(outsider) = cluster.outsider() {
        return [Some(outsider), cluster.paused(), cluster.quorum()].into_iter().flatten().collect();
    }
    let instances = instances::Advice { overview, published, program };
    all.extend(members.iter().filter_map(|member| cluster.node(member)));
    all.extend([cluster.quorum(), cluster.target_role()].into_iter().flatten());
    all.extend(overview.definition.moves.iter().map(|constraint| cluster.constraint(constraint)));
    all.extend(cluster.unmanaged().or_else(|| cluster.unmonitored()));
    all.extend(members.iter().filter_map(|member| instances.trouble(member)));
    all.extend(members.iter().filter_map(|member| instances.failure(member)));
    all.extend(
        [cluster.no_primary(), cluster.dependent(), cluster.fencing(), cluster.no_failover()].into_iter().flatten(),
    );
    all.extend(
        [instances.commits(), instances.record(), instances.parameters(), instances.settings(), instances.restart()]
            .into_iter()
            .flatten(),
    );
    all
}
