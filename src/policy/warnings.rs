//! Which of a node's readings foretell an outage that no failover cures?
//!
//! | Warning | Begins | Ends |
//! |---|---|---|
//! | Space | Less than [`space_threshold`] is free | A quarter more than that is free |
//! | Inodes | Less than a tenth, and less than 100,000, are free | The same |
//! | Archive | The oldest file has waited 3 minutes, or 65 s if archiving fails | It has waited less than 30 s |
//! | Gap | A new primary lacks WAL that was not archived | The archive has it, or a base backup follows |
//! | Refused file | The archive refuses a file of an earlier timeline, and accepts others | It takes that file |
//! | Not retained | A standby has lacked the oldest segment that waits on the primary for 20 s | That is archived |
//! | Slot | It is unused, and retains more than the server would keep anyway, or is that of a copy | It is used or gone |
//! | Slot's `xmin` | It is unused, and older than half of `autovacuum_freeze_max_age` | The same |
//! | Certificate, password | It ends within 14 days | It is renewed |
//!
//! The last three cannot flap: an unused slot only grows, and an end only comes nearer.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::archive::readings::{ArchiveCause, ArchiveGap, ArchiveReadings, Backlog, NotFetched};
use super::archive::refusal::Kept;
use super::slots::view::Volume;
use crate::types::{Moment, NodeName, SlotName};

/// How long before its end a certificate or password is warned of.
const NOTICE: Duration = Duration::from_hours(336);

/// What one look at a node has found.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    pub volumes: Vec<Usage>,
    /// `None` if the server could not be asked.
    pub server: Option<ServerReadings>,
}

#[derive(Clone, Debug, Default)]
pub struct ServerReadings {
    /// The bytes of a WAL segment.
    pub segment: u64,
    /// `max_slot_wal_keep_size` in bytes.
    pub slot_bound: Option<u64>,
    pub slots: Vec<SlotUse>,
    /// Whether this server archives, or has WAL that it must archive.
    pub archives: bool,
    pub backlog: Option<Backlog>,
    pub archive: ArchiveReadings,
    pub certificates: Vec<Certificate>,
    pub not_loaded: Option<NotLoaded>,
    pub unnamed: Option<Unnamed>,
    pub password: Option<Password>,
    /// The replication role, if this node's password for it is refused.
    pub refused_role: Option<String>,
    pub collations: Collations,
    /// A database that has recorded another version.
    pub changed_collation: Option<String>,
}

/// The version that the node's library has for each locale of a database.
pub type Collations = BTreeMap<String, String>;

/// A volume with the data directory, the WAL or a tablespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The first of those directories that is on it.
    pub path: String,
    pub bytes: Amount,
    /// Zero on a file system that makes inodes as needed.
    pub inodes: Amount,
    pub has_wal: bool,
    /// Whether directories are kept aside on it.
    pub has_kept: bool,
    /// It has no data, but logs or Pacemaker's files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_system: bool,
}

/// As `df` counts: what is reserved for root is in neither number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    pub free: u64,
    pub total: u64,
}

/// A replication slot that outlasts its session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotUse {
    pub name: String,
    pub is_active: bool,
    /// The bytes from its restart position to the end of the WAL.
    pub retained: u64,
    /// The part of that before the last checkpoint.
    pub before_checkpoint: u64,
    /// `max_wal_size`, or half of `max_slot_wal_keep_size` if that is less.
    pub tolerated: u64,
    #[serde(skip)]
    pub rows: HeldRows,
}

/// How far back a slot keeps `VACUUM` from removing rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldRows {
    /// The age of its `xmin` or `catalog_xmin`, in transactions.
    pub age: u64,
    /// `autovacuum_freeze_max_age`.
    pub freeze_age: u64,
}

/// A slot that nobody uses, and that keeps `VACUUM` from its work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldXmin {
    pub slot: String,
    pub age: u64,
}

impl SlotUse {
    /// Whether `node prepare --from` has made it.
    pub fn is_of_a_copy(&self) -> bool {
        self.name.starts_with("joining_") || self.name.starts_with("copying_")
    }

    /// Nobody streams through the agent's slots on a standby, and the agent bounds them itself.
    fn is_unused(&self) -> bool {
        !self.is_active && SlotName::recognized(&self.name).is_none()
    }

    pub fn is_forgotten(&self) -> bool {
        self.is_unused() && (self.is_of_a_copy() || self.retained > self.tolerated)
    }

    /// That includes the agent's slot for an absent node. From `autovacuum_freeze_max_age` on, autovacuum would go
    /// through every table again and again, in vain.
    pub fn old_xmin(&self) -> Option<OldXmin> {
        let HeldRows { age, freeze_age } = self.rows;
        (!self.is_active && age > freeze_age / 2).then(|| OldXmin { slot: self.name.clone(), age })
    }

    /// The WAL since the last checkpoint would be there without the slot, unless the slot stays behind for good.
    fn holds(&self) -> u64 {
        if self.is_unused() { self.retained } else { self.before_checkpoint }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    pub purpose: Purpose,
    pub path: String,
    /// In seconds since the Unix epoch.
    pub ends: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    Server,
    /// The client certificate of `primary_conninfo`.
    Replication,
}

/// The server's certificate lacks a name under which the other nodes verify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unnamed {
    pub path: String,
    pub name: String,
}

/// The server presents another certificate than `ssl_cert_file` has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotLoaded {
    pub path: String,
    pub key: String,
    pub cause: NotLoadedCause,
    /// The end of the one in use, if the agent has seen it.
    pub ends: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NotLoadedCause {
    NoReload,
    NoCertificate,
    BadKey,
}

/// The replication role's `rolvaliduntil`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    pub role: String,
    /// In seconds since the Unix epoch.
    pub ends: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortage {
    pub volume: Usage,
    pub lack: Lack,
    /// The free bytes below which the volume is short of space.
    pub threshold: u64,
    pub holder: Holder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lack {
    Bytes,
    Inodes,
}

/// What takes the space that a volume lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Holder {
    Unarchived(Backlog),
    Slot(SlotUse),
    /// Tables, kept directories, or files that are not the server's.
    Files,
}

/// A reading that has crossed its threshold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Warning {
    LowSpace(Shortage),
    ArchiveBehind(Backlog),
    ArchiveGap(ArchiveGap),
    /// These three have the name of a refused file; see [`Kept`].
    ArchivedInPart(String),
    ArchiveRefuses(String),
    ArchivedUnverified(String),
    ArchiveNotFetched(NotFetched),
    /// A standby lacks the segment of this name, the oldest that the primary has yet to archive.
    ArchiveNotRetained(String),
    CertificateExpires(Certificate),
    CertificateNotLoaded(NotLoaded),
    CertificateLacksName(Unnamed),
    PasswordExpires(Password),
    /// The other servers refuse this node's password for that role.
    PasswordRefused(String),
    /// The primary's library has another collation version than this database has recorded.
    CollationChanged(String),
    SlotRetains(SlotUse),
    SlotStopsVacuum(OldXmin),
}

impl Warning {
    /// Whether the two differ at most in amounts, which change all the time.
    fn is_like(&self, other: &Warning) -> bool {
        match (self, other) {
            (Warning::LowSpace(one), Warning::LowSpace(other)) => {
                one.volume.path == other.volume.path
                    && one.lack == other.lack
                    && discriminant(&one.holder) == discriminant(&other.holder)
            }
            (Warning::ArchiveBehind(one), Warning::ArchiveBehind(other)) => one.cause == other.cause,
            (Warning::ArchiveNotRetained(_), Warning::ArchiveNotRetained(_)) => true,
            (Warning::SlotRetains(one), Warning::SlotRetains(other)) => one.name == other.name,
            (Warning::SlotStopsVacuum(one), Warning::SlotStopsVacuum(other)) => one.slot == other.slot,
            _ => self == other,
        }
    }
}

/// What a node publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// When the warnings were found, in seconds since the Unix epoch. It is 0 without any, so that a healthy node's
    /// report never changes.
    pub at: u64,
    pub warnings: Vec<Warning>,
    pub collations: Collations,
}

impl Report {
    /// The warnings, unless no monitor has confirmed them for long: the node may be in maintenance mode, or run a
    /// release that does not withdraw them.
    pub fn current(&self, now: Moment) -> &[Warning] {
        if now.since(Moment(self.at)) < Duration::from_mins(15) { &self.warnings } else { &[] }
    }

    /// Whether to replace a report that was published this long ago. Pacemaker logs each new value.
    pub fn supersedes(&self, published: &Report, age: Duration) -> bool {
        let is_alike = self.collations == published.collations
            && self.warnings.len() == published.warnings.len()
            && self.warnings.iter().zip(&published.warnings).all(|(new, old)| new.is_like(old));
        if !is_alike {
            return true;
        }
        let pause = if self.warnings == published.warnings { 5 * 60 } else { 60 };
        !self.warnings.is_empty() && age >= Duration::from_secs(pause)
    }

    /// Whether a cure may show any moment. Reading a long backlog takes time, and so does archiving it.
    pub fn awaits_cure(&self) -> bool {
        let is_long = |warning: &Warning| matches!(warning, Warning::ArchiveBehind(backlog) if backlog.files > 2000);
        !self.warnings.is_empty() && !self.warnings.iter().any(is_long)
    }
}

/// The nodes that have another version of one of these locales.
pub fn with_other_collations(own: &Collations, reports: &BTreeMap<NodeName, Report>) -> Vec<NodeName> {
    let differs =
        |report: &Report| own.iter().any(|(locale, ours)| report.collations.get(locale).is_some_and(|it| it != ours));
    reports.iter().filter(|(_, report)| differs(report)).map(|(node, _)| node.clone()).collect()
}

/// What `status` knows of all nodes.
#[derive(Debug, Default)]
pub struct NodeWarnings {
    pub reports: BTreeMap<NodeName, Report>,
    /// Why there are no reports, if they could not be read.
    pub unread: Option<String>,
    /// What the primary has answered just now.
    pub slots_of_primary: Option<(NodeName, Vec<SlotUse>)>,
    /// The bytes that each node has kept aside.
    pub kept: BTreeMap<NodeName, u64>,
}

/// The oldest segment that is not archived, if none of these standbys has it. One that has it would supply it after a
/// failover, whichever is promoted.
pub fn retained_by_none<'a>(
    reports: &'a BTreeMap<NodeName, Report>,
    standbys: &[&NodeName],
    now: Moment,
) -> Option<&'a str> {
    let mut oldest = None;
    for node in standbys {
        oldest = Some(reports.get(*node)?.current(now).iter().find_map(|warning| match warning {
            Warning::ArchiveNotRetained(name) => Some(name.as_str()),
            _ => None,
        })?);
    }
    oldest
}

/// The report that follows `before`.
pub fn judge(readings: &Readings, before: &Report, now: Moment) -> Report {
    let server = readings.server.as_ref();
    let shortages = readings.volumes.iter().filter_map(|volume| shortage(volume, server, before));
    let mut warnings: Vec<_> = shortages.map(Warning::LowSpace).collect();
    match server {
        Some(server) => warnings.extend(of_server(server, before, now)),
        // A server that refuses the login has cured nothing.
        None => warnings.extend(before.warnings.iter().filter(|it| !matches!(it, Warning::LowSpace(_))).cloned()),
    }
    let collations = server.map_or(&before.collations, |server| &server.collations).clone();
    Report { at: if warnings.is_empty() { 0 } else { now.0 }, warnings, collations }
}

fn of_server(server: &ServerReadings, before: &Report, now: Moment) -> Vec<Warning> {
    let is_near = |ends: u64| Moment(ends).since(now) <= NOTICE;
    let was_behind = before.warnings.iter().any(|warning| matches!(warning, Warning::ArchiveBehind(_)));
    let mut warnings = Vec::new();
    warnings.extend(server.backlog.clone().filter(|it| is_behind(it, was_behind, now)).map(Warning::ArchiveBehind));
    warnings.extend(of_archive(&server.archive));
    warnings.extend(server.certificates.iter().filter(|it| is_near(it.ends)).cloned().map(Warning::CertificateExpires));
    warnings.extend(server.not_loaded.clone().map(Warning::CertificateNotLoaded));
    warnings.extend(server.changed_collation.clone().map(Warning::CollationChanged));
    warnings.extend(server.unnamed.clone().map(Warning::CertificateLacksName));
    warnings.extend(server.password.clone().filter(|it| is_near(it.ends)).map(Warning::PasswordExpires));
    warnings.extend(server.refused_role.clone().map(Warning::PasswordRefused));
    warnings.extend(server.slots.iter().filter(|slot| slot.is_forgotten()).cloned().map(Warning::SlotRetains));
    warnings.extend(server.slots.iter().filter_map(SlotUse::old_xmin).map(Warning::SlotStopsVacuum));
    warnings
}

fn of_archive(archive: &ArchiveReadings) -> Vec<Warning> {
    let refused = archive.unsent.refused.clone().into_iter().map(|(name, why)| match why {
        Kept::Different => Warning::ArchivedInPart(name),
        Kept::NotDelivered => Warning::ArchiveRefuses(name),
        Kept::Unverified => Warning::ArchivedUnverified(name),
    });
    let mut warnings: Vec<_> = refused.collect();
    for (node, why) in archive.unsent.not_fetched.clone() {
        warnings.push(Warning::ArchiveNotFetched(NotFetched { node, why }));
    }
    warnings.extend(archive.gap.clone().map(Warning::ArchiveGap));
    warnings.extend(archive.not_retained.clone().map(Warning::ArchiveNotRetained));
    warnings
}

/// The archiver tries again after a minute, so one failure is no warning.
fn is_behind(backlog: &Backlog, was_behind: bool, now: Moment) -> bool {
    let seconds = match backlog.cause {
        _ if was_behind => 30,
        ArchiveCause::NoCommand | ArchiveCause::Fails => 65,
        ArchiveCause::Hangs | ArchiveCause::Slow | ArchiveCause::SetAside => 180,
    };
    now.since(Moment(backlog.since)) >= Duration::from_secs(seconds)
}

/// A tenth of the volume, but between 256 MB and 100 GB. Where the agent has slots, at least twice the free space at
/// which it drops them. Never more than a quarter, or a small volume would always be short.
fn space_threshold(volume: &Usage, server: Option<&ServerReadings>) -> u64 {
    let Amount { free, total } = volume.bytes;
    // Nothing there grows with the clients' writes, and such volumes are often well filled.
    if volume.is_of_system {
        return (total / 20).min(100 << 20);
    }
    let mut threshold = (total / 10).clamp(256 << 20, 100 << 30);
    if let Some(server) = server
        && volume.has_wal
        && server.slots.iter().any(|slot| SlotName::recognized(&slot.name).is_some())
    {
        threshold = threshold.max(2 * Volume { free, size: total }.limit(server.segment, server.slot_bound));
    }
    threshold.min(total / 4)
}

fn shortage(volume: &Usage, server: Option<&ServerReadings>, before: &Report) -> Option<Shortage> {
    let is_below = |lack: Lack, free: u64, threshold: u64| {
        let is_this = |it: &Shortage| it.volume.path == volume.path && it.lack == lack;
        let was_below = before.warnings.iter().any(|it| matches!(it, Warning::LowSpace(it) if is_this(it)));
        free < if was_below { threshold + threshold / 4 } else { threshold }
    };
    let threshold = space_threshold(volume, server);
    let lack = if is_below(Lack::Bytes, volume.bytes.free, threshold) {
        Lack::Bytes
    } else if is_below(Lack::Inodes, volume.inodes.free, (volume.inodes.total / 10).min(100_000)) {
        Lack::Inodes
    } else {
        return None;
    };
    let holder = match server {
        Some(server) if volume.has_wal && lack == Lack::Bytes => holder(server, threshold),
        _ => Holder::Files,
    };
    Some(Shortage { volume: volume.clone(), lack, threshold, holder })
}

/// Whether so many bytes are worth naming as the cause of a shortage.
pub fn is_much(bytes: u64, threshold: u64) -> bool {
    bytes >= threshold / 2
}

/// The archive and a slot hold the same files, so only the one that reaches further back counts.
fn holder(server: &ServerReadings, threshold: u64) -> Holder {
    let unarchived = server.backlog.as_ref().map_or(0, |backlog| backlog.bytes);
    let slot = server.slots.iter().max_by_key(|slot| slot.holds());
    match (slot, &server.backlog) {
        (Some(slot), _) if slot.holds() > unarchived + server.segment && is_much(slot.holds(), threshold) => {
            Holder::Slot(slot.clone())
        }
        (_, Some(backlog)) if is_much(unarchived, threshold) => Holder::Unarchived(backlog.clone()),
        _ => Holder::Files,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Moment = Moment(1_800_000_000);
    const MB: u64 = 1 << 20;
    const GB: u64 = 1 << 30;

    fn server() -> ServerReadings {
        ServerReadings { segment: 16 * MB, ..ServerReadings::default() }
    }

    fn readings(free: u64, total: u64, server: ServerReadings) -> Readings {
        let volume = Usage { bytes: Amount { free, total }, has_wal: true, ..Usage::default() };
        Readings { volumes: vec![volume], server: Some(server) }
    }

    fn slot(name: &str, retained: u64) -> SlotUse {
        SlotUse { name: name.to_owned(), retained, tolerated: GB, ..SlotUse::default() }
    }

    fn backlog(bytes: u64, waited: u64, cause: ArchiveCause) -> Backlog {
        Backlog { files: 1, bytes, oldest: String::new(), since: NOW.0 - waited, cause, log: String::new() }
    }

    /// Whether each of these readings, one after the other, is warned of.
    fn warned(all: impl IntoIterator<Item = Readings>) -> Vec<bool> {
        let mut report = Report::default();
        let next = |readings| {
            report = judge(&readings, &report, NOW);
            !report.warnings.is_empty()
        };
        all.into_iter().map(next).collect()
    }

    #[test]
    fn the_threshold_of_space_suits_small_and_large_volumes() {
        let with_slots = |slot_bound| ServerReadings { slots: vec![slot("pgbaton_a", 0)], slot_bound, ..server() };
        for (total, server, threshold) in [
            (200 * MB, with_slots(None), 50 * MB),
            (2 * GB, server(), 256 * MB),
            (20 * GB, with_slots(Some(10 * GB)), 2 * GB),
            (10_240 * GB, with_slots(Some(10 * GB)), 100 * GB),
            (10_240 * GB, with_slots(None), 1024 * GB),
            (10_240 * GB, server(), 100 * GB),
        ] {
            let around = [threshold, threshold - 1].map(|free| readings(free, total, server.clone()));
            assert_eq!(warned(around), [false, true], "{total}");
        }
    }

    #[test]
    fn a_warning_ends_at_another_threshold_than_it_begins() {
        let free = [2100, 2000, 2100, 2559, 2560, 2100].map(|free| readings(free * MB, 20 * GB, server()));
        assert_eq!(warned(free), [false, true, true, true, false, false]);
        let waited = [179, 180, 30, 29, 100].map(|waited| {
            readings(GB, GB, ServerReadings { backlog: Some(backlog(0, waited, ArchiveCause::Slow)), ..server() })
        });
        assert_eq!(warned(waited), [false, true, true, false, false]);
    }

    #[test]
    fn a_shortage_names_what_reaches_furthest_back() {
        for (unarchived, name, retained, expected) in [
            (5 * GB, "other", 2 * GB, "unarchived"),
            (2 * GB, "other", 5 * GB, "slot"),
            (16 * MB, "other", 100 * MB, "files"),
            // The server needs the WAL since its last checkpoint anyway.
            (0, "pgbaton_a", 5 * GB, "files"),
        ] {
            let backlog = Some(backlog(unarchived, 0, ArchiveCause::Slow));
            let found = match holder(&ServerReadings { backlog, slots: vec![slot(name, retained)], ..server() }, 2 * GB)
            {
                Holder::Unarchived(_) => "unarchived",
                Holder::Slot(_) => "slot",
                Holder::Files => "files",
            };
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn only_unused_slots_of_others_are_forgotten() {
        let active = |slot| SlotUse { is_active: true, ..slot };
        assert!(slot("other", GB + 1).is_forgotten() && slot("joining_a", 0).is_forgotten());
        for slot in [slot("other", GB), slot("pgbaton_a", 9 * GB), active(slot("joining_a", 9 * GB))] {
            assert!(!slot.is_forgotten(), "{slot:?}");
        }
    }

    #[test]
    fn a_server_that_cannot_be_asked_keeps_its_warnings() {
        let password = Some(Password { role: "r".to_owned(), ends: NOW.0 + 14 * 86_400 });
        let all = [readings(GB, GB, ServerReadings { password, ..server() }), Readings::default()];
        assert_eq!(warned(all.into_iter().chain([readings(GB, GB, server())])), [true, true, false]);
    }

    #[test]
    fn amounts_are_published_once_a_minute_and_warnings_expire() {
        let [one, other, none] =
            [MB, 2 * MB, GB].map(|free| judge(&readings(free, GB, server()), &Report::default(), NOW));
        let is_due = |new: &Report, old, seconds| new.supersedes(old, Duration::from_secs(seconds));
        assert!(is_due(&one, &none, 0) && is_due(&none, &one, 0) && !is_due(&none, &none, 9999));
        assert!(!is_due(&other, &one, 59) && is_due(&other, &one, 60));
        assert!(!is_due(&one, &one, 299) && is_due(&one, &one, 300));
        assert_eq!([899, 900].map(|later| one.current(Moment(NOW.0 + later)).len()), [1, 0]);
    }
}
