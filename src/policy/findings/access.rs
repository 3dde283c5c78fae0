//! Can clients and standbys connect, and could a client write?

use core::net::IpAddr;

use super::cures;
use super::facts::{Admission, ClusterFacts};
use super::finding::{Checked, FindingList, Grade, Skip, only_if};
use crate::policy::clients::listening;
use crate::policy::overview::pacemaker::Member;
use crate::policy::overview::unreachable;
use crate::types::{NodeName, Role, SharedSettings, excerpt, listed};

const REPAIR: &str = "check its network and firewall";

/// What keeps clients from writing on a primary that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    Unreachable,
    NoConnections,
    ReadOnly,
}

pub fn hindrance(facts: &ClusterFacts) -> Option<Hindrance> {
    let is_closed = facts.addresses_of_database().iter().any(|address| facts.closed.contains(address));
    if is_closed || unreached_primary(facts).is_some() {
        return Some(Hindrance::Unreachable);
    }
    let admission = facts.admission.as_ref().ok()?;
    if admission.is_full() {
        return Some(Hindrance::NoConnections);
    }
    admission.is_read_only.then_some(Hindrance::ReadOnly)
}

pub(super) fn not_listening(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_status()?;
    let Some(Member { name, .. }) = facts.overview.leader() else { return only_if(false) };
    let Some(address) = facts.closed.first() else { return Ok(()) };
    let list = facts.overview.server(name).and_then(|server| server.listens_on.as_deref()).unwrap_or_default();
    // Otherwise the address may be meant for a pooler that the cluster does not know of.
    let grade = if facts.addresses_of_database().contains(address) { Grade::Error } else { Grade::Warning };
    let cause = format!(
        "{name} does not listen on {address}, so neither clients nor standbys reach it there: its listen_addresses is \
         '{}', and a server starts without the virtual IP",
        excerpt(list)
    );
    findings.add(grade, cause).on(name).cure(cures::listen_everywhere_now(facts, name, Some(Role::Primary)));
    Ok(())
}

/// The primary and its standbys, if they cannot connect to it and no mistake in the configuration explains that.
pub fn unreached_primary(facts: &ClusterFacts) -> Option<(&NodeName, Vec<&NodeName>)> {
    let overview = &facts.overview;
    let (primary, standbys) = unreachable::primary(overview, &facts.reachability)?;
    let list = overview.server(primary).and_then(|server| server.listens_on.as_deref());
    let is_deaf = !facts.closed.is_empty() || list.is_some_and(|list| listening::lack(list, &[], false).is_some());
    let is_misdirected = standbys.iter().any(|standby| looks_elsewhere(facts, standby, primary));
    let is_explained = is_deaf || is_misdirected || !overview.stopped_followers().is_empty();
    (!is_explained).then_some((primary, standbys))
}

/// Whether a standby reaches the primary's node, and has a host in `primary_conninfo` that is no virtual address.
fn looks_elsewhere(facts: &ClusterFacts, standby: &NodeName, primary: &NodeName) -> bool {
    let host = facts.next_starts.get(standby).and_then(|next| next.upstream.as_deref()).unwrap_or_default();
    let may_be_virtual = match host.parse::<IpAddr>() {
        Ok(address) => facts.addresses.contains(&address),
        Err(_) => !facts.addresses.is_empty() && facts.overview.status.member(host).is_none(),
    };
    !may_be_virtual && !facts.reachability.has_no_route(standby, primary)
}

/// Only the primary's own node can see what its standbys lack.
pub(super) fn primary(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let Some((primary, standbys)) = unreached_primary(facts) else { return Ok(()) };
    let cause = format!(
        "{} cannot connect to port {} of the primary {primary}, and clients may not either; {REPAIR}, or move the role",
        listed(standbys, " and "),
        facts.port()
    );
    findings.error(cause).about(primary).on(primary).cure(facts.own("switchover"));
    Ok(())
}

/// It stands before the ban, whose removal would only bring the same primary back.
pub(super) fn source(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    if let Some(node) = unreachable::awaited_source(&facts.overview, &facts.published, &facts.reachability) {
        let cause = format!(
            "the other nodes cannot connect to port {} of {node} to fetch its last WAL, so none is promoted; {REPAIR}, \
             or give that WAL up",
            facts.port()
        );
        findings.error(cause).about(node).see(facts.own("accept-loss --dry-run"));
    }
    Ok(())
}

pub(super) fn standbys(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    facts.require_reports()?;
    let Some(primary) = facts.overview.leader().map(|it| &it.name) else { return only_if(false) };
    for Member { name, .. } in facts.overview.status.members.iter().filter(|it| it.holds_its_port()) {
        if facts.reachability.failure(primary, name).is_some_and(|it| !it.is_cut_off) {
            let cause = format!(
                "{primary} cannot connect to port {} of {name}, and could not follow it; check its listen_addresses \
                 and the firewalls",
                facts.port()
            );
            findings.warn(cause).about(name).on(name).see(facts.own("doctor"));
        }
    }
    Ok(())
}

pub(super) fn connections(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const HOLDERS: &str = "SELECT usename, datname, state, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3";
    // A monitor's session is idle between two statements.
    const END_IDLE: &str = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE state ~ $$^idle$$ \
         AND application_name <> $$pgbaton$$";
    let (primary, admission) = admission(facts)?;
    if admission.is_full() {
        let cause = format!(
            "{primary} refuses new clients: all {} connections that max_connections leaves them are in use; end some, \
             or raise it",
            admission.allowed
        );
        let finding = findings.error(cause).on(primary);
        let condition = "all idle sessions may be ended, which rolls back their open transactions";
        finding.last_resort_on(primary, condition, cures::psql(facts, &[END_IDLE]));
        finding.see(cures::psql(facts, &[HOLDERS]));
    }
    Ok(())
}

pub(super) fn read_only(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const PLACE: &str = "SELECT name, source, sourcefile FROM pg_settings WHERE name ~ $$_read_only$$";
    let (primary, admission) = admission(facts)?;
    if admission.is_read_only {
        let cause = format!(
            "writes on {primary} fail: default_transaction_read_only is on in all databases; turn it off where it is set"
        );
        let finding = findings.error(cause).on(primary);
        finding.last_resort_on(primary, "nobody has stopped the writes on purpose", allow_writes(facts, admission));
        finding.see(cures::psql(facts, &[PLACE]));
    }
    Ok(())
}

/// Undoes the value that takes precedence. `ALTER SYSTEM` would leave a shared one in force on the next primary.
fn allow_writes(facts: &ClusterFacts, admission: &Admission) -> String {
    const NAME: &str = "default_transaction_read_only";
    if !admission.read_only_in.is_empty() {
        let mut statements = vec![format!("SET {NAME} = off")];
        for database in &admission.read_only_in {
            statements.push(match database {
                Some(database) => format!("ALTER DATABASE {} RESET {NAME}", cures::identifier(database)),
                None => format!("ALTER ROLE ALL RESET {NAME}"),
            });
        }
        return cures::psql(facts, &statements);
    }
    let shared: SharedSettings = facts.parameters.settings.parse().unwrap_or_default();
    if shared.values().contains_key(NAME) {
        return facts.own(&format!("settings unset {NAME}"));
    }
    cures::alter_system(facts, NAME, "off")
}

fn admission(facts: &ClusterFacts) -> Result<(&NodeName, &Admission), Skip> {
    facts.require_status()?;
    let primary = facts.overview.leader().ok_or(Skip::Inapplicable)?;
    Ok((&primary.name, facts.admission.as_ref().map_err(|why| &why.text)?))
}

#[cfg(test)]
#[path = "access_tests.rs"]
mod tests;
