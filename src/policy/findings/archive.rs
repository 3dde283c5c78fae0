//! What keeps WAL from the archive, or would keep a restore from getting past some of it.

use super::cures::about_archiver;
use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList};
use super::warnings::{require_reports, warnings};
use crate::policy::archive::readings::{ArchiveCause, ArchiveGap, Backlog, NotFetched};
use crate::policy::warnings::{Warning, retained_by_none};
use crate::types::{Moment, size, span};

const READ_ARCHIVE: &str = "man pgbaton-backups";

pub(super) fn behind(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let Warning::ArchiveBehind(backlog) = warning else { continue };
        let cause = match backlog.cause {
            ArchiveCause::NoCommand => format!("archive_mode is on, but archive_command is not set on {node}"),
            ArchiveCause::Fails => format!("archiving fails on {node}"),
            ArchiveCause::Hangs => format!("archiving hangs on {node}"),
            ArchiveCause::Slow => format!("archiving does not keep up on {node}"),
            ArchiveCause::SetAside => format!("{node} keeps WAL of an earlier timeline that is not archived"),
        };
        let waited = span(facts.overview.at.since(Moment(backlog.since)));
        let Backlog { oldest, bytes, .. } = backlog;
        let is_aside = backlog.cause == ArchiveCause::SetAside;
        let effect = if is_aside { "the archive may have a gap" } else { "the volume will fill up" };
        let cause = format!("{cause}: {} of WAL waits, {oldest} for {waited}; {effect}", size(*bytes));
        findings.warn(cause).on(node).see(about_archiver(facts, backlog));
    }
    Ok(())
}

pub(super) fn gaps(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    for (node, warning) in warnings(facts) {
        let cause = match warning {
            Warning::ArchiveGap(ArchiveGap { first, last }) => format!(
                "the archive may lack the segments {first} to {last}, which a former primary did not archive and \
                 {node} does not have; no restore would get past them; {node} fetches them from any node that has \
                 them; if none has, take a new base backup on the primary"
            ),
            Warning::ArchivedUnverified(name) if name.ends_with(".history") => format!(
                "{node} cannot tell whether the archive has {name}, and sends no placeholder that could overwrite it; \
                 a restore to the latest timeline may stop there; set or mend restore_command on {node}, or take a \
                 new base backup on the primary"
            ),
            Warning::ArchivedUnverified(name) => format!(
                "a former primary may have archived only a part of {name}, and then no restore would get past it; \
                 take a new base backup on the primary, or set restore_command on {node}, so that it can compare"
            ),
            Warning::ArchivedInPart(name) => format!(
                "the archive has only a part of {name}, or other contents, and refuses the whole file from {node}; no \
                 restore would get past it; move that part out of the archive, and {node} sends its file within a minute"
            ),
            Warning::ArchiveRefuses(name) => format!(
                "the archive refuses or drops {name} from {node}, and restore_command does not deliver it; no restore \
                 would get past it; if the archive has a file of that name, move it out, and {node} sends its own \
                 within a minute; if restore_command fails for other files too, mend it; with Barman, leave out \
                 --parallel for now"
            ),
            Warning::ArchiveNotFetched(NotFetched { node: source, why }) => format!(
                "{node} cannot fetch the WAL that {source} keeps for the archive: {why}; no restore would get past it; \
                 give the replication role the rights that pg_rewind needs, or copy the files by hand"
            ),
            _ => continue,
        };
        findings.warn(cause).see(READ_ARCHIVE);
    }
    Ok(())
}

pub(super) fn not_retained(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    require_reports(facts)?;
    let Some(primary) = facts.overview.leader() else { return Ok(()) };
    let standbys = facts.overview.status.members.iter().filter(|it| it.role.is_some() && it.name != primary.name);
    let standbys: Vec<_> = standbys.map(|member| &member.name).collect();
    if let Some(oldest) = retained_by_none(&facts.node_warnings.reports, &standbys, facts.overview.at) {
        let primary = &primary.name;
        let cause = format!(
            "a failover would leave a gap in the archive: only {primary} still has the unarchived WAL from {oldest} on, \
             because the standbys cannot retain that much; mend the archiving"
        );
        findings.warn(cause).see(READ_ARCHIVE);
    }
    Ok(())
}
