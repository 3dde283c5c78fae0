//! This node: what `validate-all` says about its instance, and what systemd does to the server, at
//! boot and later.

use super::facts::{Known, get};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Grade, Skip, only_if};
use crate::types::{for_shell, size};

pub fn instance(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let local = facts.local.as_ref()?;
    for complaint in &local.complaints {
        findings.error(complaint);
    }
    pass_on(Grade::Error, &local.listening, findings)
}

pub fn upstream(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    pass_on(Grade::Error, &facts.local.as_ref()?.upstream, findings)
}

pub fn rejoin(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let local = facts.local.as_ref()?;
    if let Some(text) = &local.programs {
        findings.warn(text);
    }
    for line in local.parent.as_ref()?.iter().flat_map(|text| text.lines()) {
        findings.warn(line);
    }
    Ok(())
}

pub fn login(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (local, role) = (facts.local.as_ref()?, &facts.parameters.pguser);
    if let Some(text) = local.login.as_ref()? {
        findings.error(format!("{text}; see \"The agent's role\" in pgbaton-setup(7)"));
    } else if local.needs_password {
        findings.note(format!(
            "pg_hba.conf asks the agent's role {role} for a password, so changing that shuts the agent out on all \
             nodes; prefer the method peer"
        ));
    }
    Ok(())
}

fn pass_on(grade: Grade, advice: &Known<Option<String>>, findings: &mut FindingList) -> Checked {
    if let Some(text) = advice.as_ref()? {
        findings.add(grade, text.clone());
    }
    Ok(())
}

/// Debian's unit runs without being enabled: a generator attaches it to `postgresql.service`.
pub fn units(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let systemd = facts.systemd.as_ref()?;
    let starts = |unit: &String| systemd.enabled.contains(unit) && !systemd.masked.contains(unit);
    if !starts(&"pacemaker.service".to_owned()) {
        findings
            .note("pacemaker.service is not enabled: after fencing or a power loss this node does not return by itself")
            .cure("systemctl enable corosync pacemaker");
    }
    if let Some(unit) = &systemd.instance_unit {
        if !systemd.masked.contains(unit) {
            findings
                .warn(format!(
                    "{unit} is not masked: systemd may start the server at boot, and stops it for an upgrade"
                ))
                .cure(format!("systemctl mask {}", for_shell(unit)));
        }
        return Ok(());
    }
    // Without the version, any of them may be this instance's.
    let versioned = systemd.version.map_or("postgresql-".to_owned(), |version| format!("postgresql-{version}."));
    let units = systemd.enabled.iter().filter(|unit| *unit == "postgresql.service" || unit.starts_with(&versioned));
    for unit in units.filter(|unit| starts(unit)) {
        findings
            .warn(format!("{unit} is enabled: systemd may start the server at boot, too"))
            .cure(format!("systemctl disable {}", for_shell(unit)));
    }
    Ok(())
}

pub fn socket_directory(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let directory = below_run(&facts.parameters.pghost).ok_or(Skip::Inapplicable)?;
    let systemd = facts.systemd.as_ref()?;
    only_if(facts.servers.iter().any(|(node, _)| facts.is_here(node)))?;
    if !systemd.created.iter().any(|path| below_run(path) == Some(directory)) {
        let line = for_shell(&format!("d /run/{directory} 0755 {} -", facts.parameters.system_user));
        findings
            .warn(format!("nothing in tmpfiles.d creates /run/{directory}: after a boot the server cannot start"))
            .cure(format!("echo {line} >/etc/tmpfiles.d/pgbaton-{}.conf", facts.resource()));
    }
    Ok(())
}

pub fn remove_ipc(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const DROP_INS: &str = "/etc/systemd/logind.conf.d";
    facts.systemd.as_ref()?;
    if *facts.removes_ipc.as_ref()? {
        findings
            .warn(format!(
                "RemoveIPC of logind is on, and {} is no system user: when it logs out, the server loses its shared \
                 memory",
                facts.parameters.system_user
            ))
            .cure(format!(
                "mkdir -p {DROP_INS} && printf '[Login]\\nRemoveIPC=no\\n' >{DROP_INS}/pgbaton.conf && \
                 systemctl try-restart systemd-logind"
            ));
    }
    Ok(())
}

fn below_run(path: &str) -> Option<&str> {
    path.strip_prefix("/var").unwrap_or(path).trim_end_matches('/').strip_prefix("/run/")
}

/// `RestoreArchivedFile` in xlogarchive.c ends recovery on a status above 125.
pub fn restore_command(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if let Some(status @ 126..) = facts.restore_status.as_ref()? {
        findings.error(format!(
            "restore_command exits with {status} here, as if its program were missing or not executable; PostgreSQL \
             shuts a standby down when it runs that, as at a failover; correct the command, or install the program"
        ));
    }
    Ok(())
}

pub fn backup_tool(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let tool = facts.backup_tool.as_ref()?;
    if let Some(mistake) = &tool.mistake {
        findings.error(format!("archive_command would fail on this node: {mistake}"));
    } else if let Some(name) = &tool.not_delivered {
        findings.warn(format!(
            "restore_command fails here with {name}, which the primary has archived, so archive_command may fail too \
             once this node is promoted; give the backup tool the primary's configuration, keys and mounts"
        ));
    } else if tool.is_confined {
        findings
            .note(
                "SELinux confines the server's archive_command and restore_command, but not this trial of them; see \
                 \"SELinux\" in pgbaton-versions(7), and look for denials",
            )
            .see("ausearch -m avc -su postgresql_t");
    }
    Ok(())
}

/// The server runs in Pacemaker's service. `OOMPolicy` exists from systemd 243 on.
pub fn memory(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const DROP_INS: &str = "/etc/systemd/system/pacemaker.service.d";
    let properties = facts.systemd.as_ref()?.pacemaker.as_ref()?;
    for name in ["MemoryMax", "MemoryHigh", "MemoryLimit"] {
        if let Some(bytes) = get(properties, name).parse().ok().filter(|bytes| *bytes < u64::MAX) {
            findings
                .warn(format!(
                    "{name} of pacemaker.service is {}, and the server and its cache count towards it",
                    size(bytes)
                ))
                .cure(format!("systemctl set-property pacemaker {name}=infinity"));
        }
    }
    if let policy @ ("stop" | "kill") = get(properties, "OOMPolicy") {
        findings
            .warn(format!("OOMPolicy of pacemaker.service is {policy}: one backend killed for memory ends Pacemaker"))
            .cure(format!(
                "mkdir -p {DROP_INS} && printf '[Service]\\nOOMPolicy=continue\\n' >{DROP_INS}/pgbaton.conf && \
                 systemctl daemon-reload"
            ));
    }
    Ok(())
}
