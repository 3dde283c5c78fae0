//! What will lead to an outage unless somebody acts. The nodes have applied the thresholds of
//! [`crate::policy::warnings`] already. Only a full system volume, an expired or outdated password and a wrong certificate forbid
//! anything.

use std::collections::BTreeMap;

use super::cures::{about_archiver, identifier, psql};
use super::facts::ClusterFacts;
use super::finding::{Checked, Finding, FindingList, Grade};
use super::planned_move::READ_PATCHING;
use crate::policy::overview::moves::joining_ban_id;
use crate::policy::setup::configuration::joining_slot;
use crate::policy::warnings::{
    Holder, Lack, NotLoadedCause, OldXmin, Purpose, Report, Shortage, SlotUse, Unnamed, Warning, is_much,
};
use crate::types::{Moment, NodeName, SlotName, for_shell, listed, quoted, size, span};

/// The reports of the running instances. That of a stopped one stays until its node leaves the cluster.
fn reports(facts: &ClusterFacts) -> impl Iterator<Item = (&NodeName, &Report)> {
    let runs = |node: &NodeName| facts.overview.status.member(node.as_str()).is_some_and(|it| it.role.is_some());
    facts.node_warnings.reports.iter().filter(move |(node, _)| runs(node))
}

pub(super) fn warnings(facts: &ClusterFacts) -> impl Iterator<Item = (&NodeName, &Warning)> {
    reports(facts).flat_map(|(node, report)| report.current(facts.overview.at).iter().map(move |it| (node, it)))
}

/// Ends a rule that lacks the reports.
pub(super) fn require_reports(facts: &ClusterFacts) -> Checked {
    facts.require_reports()?;
    facts.node_warnings.unread.as_ref().map_or(Ok(()), |why| Err(why.into()))
}

/// The primary has just been asked, so its answer replaces what its monitor has seen up to a minute ago.
pub(super) fn slots(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let asked = facts.node_warnings.slots_of_primary.as_ref();
    if let Some((primary, slots)) = asked {
        for slot in slots.iter().filter(|slot| slot.is_forgotten()) {
            forgotten_slot(facts, primary, slot, findings);
        }
    }
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::SlotRetains(slot) = warning else { continue };
        if asked.is_none_or(|(primary, _)| primary != node) {
            forgotten_slot(facts, node, slot, findings);
        }
    }
    Ok(())
}

/// The primary's answer counts here too.
pub(super) fn old_xmins(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let asked = facts.node_warnings.slots_of_primary.as_ref();
    if let Some((primary, slots)) = asked {
        slots.iter().filter_map(SlotUse::old_xmin).for_each(|old| old_xmin(facts, primary, &old, findings));
    }
    require_reports(facts)?;
    for (node, warning) in warnings(facts).filter(|(node, _)| asked.is_none_or(|(primary, _)| primary != *node)) {
        if let Warning::SlotStopsVacuum(old) = warning {
            old_xmin(facts, node, old, findings);
        }
    }
    Ok(())
}

fn old_xmin(facts: &ClusterFacts, node: &NodeName, OldXmin { slot, age }: &OldXmin, findings: &mut FindingList) {
    let cause = format!("the unused slot {slot} on {node} keeps VACUUM from the rows of the last {age} transactions");
    let from = format!("FROM pg_replication_slots WHERE slot_name = {} AND NOT active", quoted(slot));
    if SlotName::recognized(slot).is_some() {
        let cause = format!("{cause}; bring its node back, or drop the slot, after which that node may need a clone");
        findings
            .warn(cause)
            .on(node)
            .cure(psql(facts, &[format!("SELECT pg_drop_replication_slot(slot_name) {from}")]));
    } else {
        let cause = format!("{cause}; start its consumer, or drop the slot");
        findings.warn(cause).on(node).see(psql(facts, &[format!("SELECT slot_name, xmin, catalog_xmin {from}")]));
    }
}

fn forgotten_slot(facts: &ClusterFacts, node: &NodeName, slot: &SlotUse, findings: &mut FindingList) {
    if is_for_joining_node(facts, slot) {
        return;
    }
    let (name, retained) = (&slot.name, size(slot.retained));
    let advice = if slot.is_of_a_copy() {
        format!("add the machine that was prepared with it ({}), or else drop it", facts.own("node add"))
    } else {
        "start its consumer, or drop the slot if that will never need the WAL".to_owned()
    };
    let cause = format!("the slot {name} on {node} is not in use, and retains {retained} of WAL; {advice}");
    advise_on_slot(facts, slot, findings.warn(cause).on(node));
}

/// That node still needs the slot. Its ban is an issue already, and the command that lifts the ban drops the slot.
fn is_for_joining_node(facts: &ClusterFacts, slot: &SlotUse) -> bool {
    let definition = &facts.overview.definition;
    let mut joining = definition.moves.iter().filter(|it| it.id == joining_ban_id(&definition.clone, &it.node));
    joining.any(|ban| joining_slot(&ban.node) == slot.name)
}

/// A copy can be made again. The consumer of any other slot would miss changes, so that slot is only shown.
fn advise_on_slot(facts: &ClusterFacts, slot: &SlotUse, finding: &mut Finding) {
    let from = format!("FROM pg_replication_slots WHERE slot_name = {}", quoted(&slot.name));
    if slot.is_of_a_copy() && !slot.is_active && !is_for_joining_node(facts, slot) {
        finding.cure(psql(facts, &[format!("SELECT pg_drop_replication_slot(slot_name) {from}")]));
    } else {
        finding.see(psql(facts, &[format!("SELECT slot_name, slot_type, database, active, restart_lsn {from}")]));
    }
}

pub(super) fn space(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::LowSpace(shortage) = warning else { continue };
        match shortage.lack {
            Lack::Bytes => lack_of_bytes(facts, node, shortage, findings),
            Lack::Inodes => {
                let (path, inodes) = (&shortage.volume.path, shortage.volume.inodes);
                let cause = format!(
                    "{node} has {} of {} inodes free on the volume of {path}; remove small files, but never WAL",
                    inodes.free, inodes.total
                );
                findings.warn(cause).on(node).see(largest("--inodes -x", path));
            }
        }
    }
    Ok(())
}

/// Whatever has filled such a volume would take the agent's reserve too, and the new primary's address might not be announced.
pub(super) fn full_system_volume(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for (node, warning) in warnings(facts) {
        if let Warning::LowSpace(Shortage { volume, .. }) = warning
            && volume.is_of_system
            && (volume.bytes.free == 0 || (volume.inodes.free == 0 && volume.inodes.total > 0))
        {
            let cause = format!("the volume of {} is full on {node}; remove files, or enlarge it", volume.path);
            findings.error(cause).about(node).on(node).see(largest("-ahx", &volume.path));
        }
    }
    Ok(())
}

fn lack_of_bytes(facts: &ClusterFacts, node: &NodeName, shortage: &Shortage, findings: &mut FindingList) {
    let Shortage { volume, threshold, holder, .. } = shortage;
    let (free, total) = (size(volume.bytes.free), size(volume.bytes.total));
    let lack = format!("{node} has {free} of {total} free on the volume of {}", volume.path);
    let kept = if volume.has_kept { facts.node_warnings.kept.get(node).copied().unwrap_or(0) } else { 0 };
    match holder {
        Holder::Unarchived(backlog) if backlog.bytes >= kept => {
            let cause = format!("{lack}; unarchived WAL takes {}; mend the archiving", size(backlog.bytes));
            findings.warn(cause).on(node).see(about_archiver(facts, backlog));
        }
        Holder::Slot(slot) if slot.retained >= kept => {
            let cause = format!("{lack}; the slot {} retains {} of WAL", slot.name, size(slot.retained));
            advise_on_slot(facts, slot, findings.warn(cause).on(node));
        }
        _ if volume.is_of_system => {
            let cause = format!("{lack}, which PostgreSQL or Pacemaker needs; remove files, or enlarge it");
            findings.warn(cause).on(node).see(largest("-ahx", &volume.path));
        }
        _ if is_much(kept, *threshold) => {
            let cause = format!("{lack}; saved WAL and data directories take {}", size(kept));
            findings.warn(cause).on(node).see(facts.own("kept list"));
        }
        _ => {
            let cause = format!("{lack}; tables or other files take the space; enlarge it, and never remove WAL");
            findings.warn(cause).on(node).see(largest("-ahx", &volume.path));
        }
    }
}

/// Lists what takes most on a volume. The path may be a link to it.
fn largest(options: &str, path: &str) -> String {
    format!("du {options} \"$(stat -c %m -- {})\" | sort -h | tail -20", for_shell(&format!("{path}/.")))
}

/// The grade of something that ends at this time, and the words for when.
fn end(facts: &ClusterFacts, seconds: u64) -> (Grade, String) {
    let (ends, now) = (Moment(seconds), facts.overview.at);
    if ends <= now {
        (Grade::Error, format!("expired at {} UTC", ends.plain()))
    } else {
        (Grade::Warning, format!("expires in {}, at {} UTC", span(ends.since(now)), ends.plain()))
    }
}

pub(super) fn expiring_certificates(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::CertificateExpires(certificate) = warning else { continue };
        let (path, (grade, when)) = (&certificate.path, end(facts, certificate.ends));
        match certificate.purpose {
            Purpose::Server => {
                let cause = format!("the server's certificate on {node} {when}; renew {path}, and then reload");
                findings.add(grade, cause).see(facts.own("reload"));
            }
            Purpose::Replication => {
                let cause = format!("the certificate for replication on {node} {when}; renew {path}");
                let show = format!("openssl x509 -noout -subject -issuer -dates -in {}", for_shell(path));
                findings.add(grade, cause).on(node).see(show);
            }
        }
    }
    Ok(())
}

pub(super) fn unloaded_certificates(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::CertificateNotLoaded(not_loaded) = warning else { continue };
        let (path, key) = (&not_loaded.path, &not_loaded.key);
        let in_use = not_loaded.ends.map(|ends| end(facts, ends));
        let grade = in_use.as_ref().map_or(Grade::Warning, |(grade, _)| *grade);
        let old = in_use.map(|(_, when)| format!("; the certificate in use {when}")).unwrap_or_default();
        let unusable =
            |why: String| format!("the server on {node} would not start again: {why}{old}; mend that, and then reload");
        let reload = facts.own("reload");
        match not_loaded.cause {
            NotLoadedCause::NoReload => {
                findings.add(grade, format!("the server on {node} has not loaded the new {path}{old}")).cure(reload);
            }
            NotLoadedCause::NoCertificate => {
                findings.add(grade, unusable(format!("it can read no certificate in {path}"))).about(node).see(reload);
            }
            NotLoadedCause::BadKey => {
                let why = format!("{key} is not the key of {path}, or has a wrong owner or mode");
                findings.add(grade, unusable(why)).about(node).see(reload);
            }
        }
    }
    Ok(())
}

pub(super) fn unnamed_certificates(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::CertificateLacksName(Unnamed { path, name }) = warning else { continue };
        let cause = format!(
            "the certificate on {node} is not valid for {name}, so standbys would refuse that server; have {path} \
             issued with that name, and then reload"
        );
        let show = format!("openssl x509 -noout -subject -ext subjectAltName -in {}", for_shell(path));
        findings.error(cause).about(node).on(node).see(show);
    }
    Ok(())
}

/// All nodes have the same roles, so a role gives one finding.
pub(super) fn passwords(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const YEAR: u64 = 365 * 86_400;
    require_reports(facts)?;
    for (_, warning) in warnings(facts) {
        let Warning::PasswordExpires(password) = warning else { continue };
        let (grade, when) = end(facts, password.ends);
        let cause = format!(
            "the password of the role {} {when}, after which no standby can connect with it; extend it on the primary",
            password.role
        );
        let finding = findings.add(grade, cause);
        if grade == Grade::Error {
            // The streams last only until they are interrupted.
            finding.about_all_nodes();
        }
        if let Some(primary) = facts.overview.leader() {
            let until = Moment(facts.overview.at.0 + YEAR);
            let extend = format!("ALTER ROLE {} VALID UNTIL '{until}'", identifier(&password.role));
            finding.on(&primary.name).cure(psql(facts, &[extend]));
        }
    }
    Ok(())
}

/// A stream outlasts a change of the password, but no restart at either end.
pub(super) fn refused_passwords(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::PasswordRefused(role) = warning else { continue };
        let cause = format!(
            "{node} lacks the present password of the role {role}, so it could not connect to a primary again; correct \
             the passfile of {} there",
            facts.parameters.system_user
        );
        let finding = findings.warn(cause).about(node);
        if let Some(primary) = facts.overview.leader().filter(|it| it.name != *node) {
            finding.about(&primary.name);
        }
        finding.see("man pgbaton-tls");
    }
    Ok(())
}

pub(super) fn collations(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    let mut locales: BTreeMap<&str, BTreeMap<&str, Vec<&NodeName>>> = BTreeMap::new();
    for (node, report) in reports(facts) {
        for (locale, version) in &report.collations {
            locales.entry(locale).or_default().entry(version).or_default().push(node);
        }
    }
    for (locale, versions) in locales.into_iter().filter(|(_, versions)| versions.len() > 1) {
        let each: Vec<_> = versions.into_iter().map(|(it, nodes)| format!("{it} on {}", listed(nodes, ", "))).collect();
        let cause = format!(
            "the locale {locale} has the collation version {}; indexes on text may give wrong results on a node that \
             sorts differently; install the same C library and ICU on all nodes",
            each.join(" and ")
        );
        findings.warn(cause).see(READ_PATCHING);
    }
    Ok(())
}

/// This outlasts a round of OS upgrades, after which the nodes agree again.
pub(super) fn changed_collations(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::CollationChanged(database) = warning else { continue };
        let cause = format!(
            "database {database} has recorded another collation version than {node} has, so its indexes on text may \
             give wrong results; in it, run REINDEX DATABASE {name} and then ALTER DATABASE {name} REFRESH COLLATION \
             VERSION",
            name = identifier(database)
        );
        findings.warn(cause).see(READ_PATCHING);
    }
    Ok(())
}
