//! One look at what may lead to an outage on this node: space, archiving, slots, certificates and passwords.

use std::path::{Path, PathBuf};

use crate::instance::archive::backlog;
use crate::instance::files::{usage, validity};
use crate::instance::process::progress;
use crate::instance::server::upstream;
use crate::instance::server::warnings::{self, Configured};
use crate::instance::{Instance, Session, SqlError};
use crate::policy::archive::readings::{ArchiveCause, Archiver};
use crate::policy::loaded_certificate::{CertificateMemory, CheckedNames};
use crate::policy::warnings::{Certificate, NotLoaded, Purpose, Readings, ServerReadings, Unnamed};
use crate::sys::Deadline;
use crate::types::{Conninfo, Follow, NodeName};

/// Only threads and programs that can be left behind touch the disks, so this returns at the deadline.
pub fn read(
    instance: &Instance,
    session: Option<&Session>,
    memory: &mut CertificateMemory,
    deadline: Deadline,
) -> Result<Readings, String> {
    let volumes = usage::of_volumes(instance, deadline).map_err(|error| error.to_string())?;
    Ok(Readings { volumes, server: session.and_then(|session| of_server(instance, session, memory, deadline)) })
}

fn of_server(
    instance: &Instance,
    session: &Session,
    memory: &mut CertificateMemory,
    deadline: Deadline,
) -> Option<ServerReadings> {
    let configured = warnings::configured(session, deadline).ok()?;
    let cause = archive_cause(instance, session, &configured, deadline).ok()?;
    // Nothing waits for an archive that has been given up, not even what was set aside for it.
    let backlog =
        if configured.has_archive { backlog::read(instance, cause, configured.segment, deadline).ok()? } else { None };
    let mut readings = ServerReadings {
        segment: configured.segment,
        slot_bound: configured.slot_bound,
        slots: warnings::slots(session, deadline).ok()?,
        archives: configured.archives || backlog.is_some(),
        backlog,
        collations: warnings::collations(session, configured.version, deadline).ok()?,
        ..ServerReadings::default()
    };
    if configured.version >= 15 && !readings.collations.is_empty() {
        readings.changed_collation = warnings::changed_collation(session, deadline).ok()?;
    }
    let conninfo = upstream::read(session, deadline).ok()?.and_then(|upstream| upstream.conninfo.ok());
    let conninfo = conninfo.filter(|conninfo| !conninfo.expose().trim().is_empty());
    if let Some(conninfo) = &conninfo {
        let owner = instance.owner().ok()?;
        let role = conninfo.get("user").unwrap_or(owner.name());
        readings.password = warnings::password(session, role, deadline).ok()?;
    }
    // Last, because `openssl` may use up the time. It is then tried again at the next look.
    add_server_certificate(instance, &configured, memory, &mut readings, deadline);
    if let Some(conninfo) = &conninfo {
        readings.certificates.extend(replication_certificate(instance, conninfo, memory, deadline));
        readings.unnamed = lacking_name(instance, &configured, conninfo, memory, deadline);
    }
    Some(readings)
}

/// Why files would wait; `None` if no archiver runs. Before version 15, reading the statistics waits for a file to be
/// written, so that is avoided where possible.
fn archive_cause(
    instance: &Instance,
    session: &Session,
    configured: &Configured,
    deadline: Deadline,
) -> Result<Option<ArchiveCause>, SqlError> {
    if !configured.archives {
        return Ok(None);
    }
    let attempts = warnings::attempts(session, deadline)?;
    let archiver = Archiver {
        has_command: configured.has_command,
        has_failed: attempts.has_failed,
        has_progressed: attempts.has_progressed,
        is_at_work: progress::is_archiving(instance),
    };
    Ok(Some(archiver.cause()))
}

fn add_server_certificate(
    instance: &Instance,
    configured: &Configured,
    memory: &mut CertificateMemory,
    readings: &mut ServerReadings,
    deadline: Deadline,
) {
    let Some((path, key)) = &configured.tls else { return };
    let (path, key) = (instance.data_directory().join(path), instance.data_directory().join(key));
    let known = memory.server.as_ref();
    let Some((file, changed_ms)) = validity::examine(instance, &path, Some(&key), known, deadline) else { return };
    if let Some(cause) = memory.compare(&file, changed_ms, configured.reloaded_ms) {
        let ends = memory.in_use.as_ref().and_then(|in_use| in_use.ends);
        readings.not_loaded = Some(NotLoaded { path: text(&path), key: text(&key), cause, ends });
    }
    readings.certificates.extend(file.ends.map(|ends| Certificate {
        purpose: Purpose::Server,
        path: text(&path),
        ends,
    }));
    memory.server = Some(file);
}

/// The other nodes have the same `primary_conninfo`. Only `node prepare` is known to have them verify a node's own name.
fn lacking_name(
    instance: &Instance,
    configured: &Configured,
    conninfo: &Conninfo,
    memory: &mut CertificateMemory,
    deadline: Deadline,
) -> Option<Unnamed> {
    let (path, _) = configured.tls.as_ref().filter(|_| conninfo.get("sslmode") == Some("verify-full"))?;
    let (path, parameters) = (instance.data_directory().join(path), instance.parameters());
    let address = match parameters.follow() {
        Ok(Follow::Conninfo) => conninfo.get("host").filter(|host| !host.contains(',')),
        Ok(Follow::Promoted) | Err(_) => Some(parameters.site_address.as_str()),
    };
    let is_prepared = path.components().any(|part| part.as_os_str().to_string_lossy().starts_with("pgbaton-tls"));
    let own = conninfo.get("application_name").filter(|name| is_prepared && *name != NodeName::OTHER_SITE);
    let names: Vec<_> = address.into_iter().chain(own).filter(|name| !name.is_empty()).map(str::to_owned).collect();
    let identity = memory.server.as_ref().filter(|file| file.ends.is_some())?.identity;
    if memory.names.as_ref().is_none_or(|checked| checked.certificate != identity || checked.names != names) {
        let mut lacking = None;
        for name in &names {
            if lacking.is_none() && !validity::has_name(instance, &path, name, deadline)? {
                lacking = Some(name.clone());
            }
        }
        memory.names = Some(CheckedNames { certificate: identity, names, first_missing: lacking });
    }
    Some(Unnamed { path: text(&path), name: memory.names.as_ref()?.first_missing.clone()? })
}

/// libpq reads the file at each connection, so it needs no reload.
fn replication_certificate(
    instance: &Instance,
    conninfo: &Conninfo,
    memory: &mut CertificateMemory,
    deadline: Deadline,
) -> Option<Certificate> {
    let path: PathBuf = match conninfo.get("sslcert").filter(|path| !path.is_empty()) {
        Some(path) => instance.data_directory().join(path),
        None => instance.owner().ok()?.home().join(".postgresql/postgresql.crt"),
    };
    let (file, _) = validity::examine(instance, &path, None, memory.replication.as_ref(), deadline)?;
    let ends = memory.replication.insert(file).ends?;
    Some(Certificate { purpose: Purpose::Replication, path: text(&path), ends })
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
