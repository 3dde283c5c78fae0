//! `pgbaton doctor` finds what was done to a cluster, and its cures work.

use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::doctor::{DOCTOR, STRICT_DOCTOR};
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;

/// In a cluster with PostgreSQL's defaults, which leave slots without a bound.
pub(crate) fn doctor_accepts_the_example(lab: &Lab) -> Verdict {
    lab.assert_doctor_is_content()?;
    let node = &lab.a_standby()?;
    assert_says(&lab.expect(node, &format!("pgbaton {STRICT_DOCTOR}"), &[1])?, &["warn slot-bound"])?;
    lab.expect(node, &format!("pgbaton {STRICT_DOCTOR} --ignore slot-bound"), &[0]).map(drop)
}

pub(crate) fn doctor_accepts_what_create_makes(lab: &Lab) -> Verdict {
    let node = &lab.a_standby()?;
    lab.assert_doctor_is_content()?;
    let passed = ["instance", "replication", "self-replication", "rewind-rights", "timeouts", "reload-timeout"];
    lab.wait_for_grade(node, &passed, "ok")?;
    obstacles(lab, node)?;
    lab.expect(node, &format!("pgbaton {STRICT_DOCTOR}"), &[0])?;
    assert_says(&lab.expect(node, "pgbaton doctor --ignore nonsense", &[64])?, &["no check 'nonsense'"])?;

    let watched = lab.expect(node, &format!("{} {DOCTOR}", lab.as_haclient(node)?), &[0])?;
    assert_says(&watched, &["that needs root (no-connections, read-only, versions,", "Corosync cannot be asked here"])?;
    let saved = format!("cibadmin --query >/tmp/saved.xml && pgbaton {DOCTOR} --cib /tmp/saved.xml");
    assert_says(
        &lab.expect(node, &saved, &[0])?,
        &[
            "not checked the CIB is from a file (agent-entry, unreachable, no-connections, read-only, settings, hba,",
            " standby-shut-out, pending-restart,",
            " versions,",
        ],
    )
}

fn obstacles(lab: &Lab, node: &str) -> Verdict {
    let data = lab.plan.pgdata().display().to_string();
    slip(lab, node, &format!("cd {data}; mkdir -m 700 pg_wal/lost+found; install -m 600 PG_VERSION x.bak"))?;
    let findings = [
        format!("this node cannot be rewound: {data}/pg_wal/lost+found"),
        format!("no node can be rewound from this one: {data}/pg_wal/lost+found"),
        format!("no node can be cloned from this one: {data}/x.bak"),
    ];
    lab.wait_for_findings(node, &findings.each_ref().map(String::as_str))?;
    slip(lab, node, &format!("cd {data}; rm -r pg_wal/lost+found x.bak"))?;
    lab.wait_for_grade(node, &["rejoin"], "ok")
}

pub(crate) fn doctor_in_a_failing_cluster(lab: &Lab) -> Verdict {
    let (node, others) = (&lab.primary()?, lab.standbys()?);
    let hidden = format!("unshare -m sh -c 'mount -t tmpfs none /usr/lib/postgresql && pgbaton {DOCTOR}'");
    assert_says(
        &lab.expect(node, &hidden, &[0])?,
        &["note links", "not checked no psql here (no-connections, read-only, versions,"],
    )?;

    lab.set_property("maintenance-mode", "true")?;
    lab.wait_until_idle()?;
    lab.signal_postmaster(&others[0], "STOP")?;
    let report = lab.expect(node, "timeout 10 pgbaton doctor", &[1])?;
    assert_says(&report, &[&format!("cannot stream from {}: no answer within", others[0])])?;
    lab.signal_postmaster(&others[0], "CONT")?;
    lab.cure(node, &["warn maintenance the cluster is"])?;

    lab.stop_services(&others)?;
    lab.wait_for_findings(
        node,
        &["ERROR successor", "ERROR quorum this part of the cluster has no quorum", "runs no server (hba, versions,"],
    )?;
    let report = lab.expect(&others[0], &format!("pgbaton {DOCTOR}"), &[102])?;
    assert_says(&report, &["the cluster does not run here (successor,", "Corosync cannot be asked here"])?;
    lab.wait_for_grade(&others[0], &["instance", "timeouts", "fence-devices"], "ok")?;
    others.iter().try_for_each(|other| lab.start_services(other))
}

/// The cures stay, so no other scenario can use this cluster.
pub(crate) fn doctor_cures_the_cluster(lab: &Lab) -> Verdict {
    let (node, standby) = (&lab.primary()?, &lab.a_standby()?);
    lab.expect(node, &format!("pgbaton {STRICT_DOCTOR}"), &[0])?;
    on_a_copy(lab, node)?;
    pacemaker(lab, node, standby)?;
    fence_device(lab, node, standby)?;
    lab.wait_for_grade(node, &["systemd", "socket-directory", "memory"], "unchecked")?;
    links(lab, node, standby)
}

/// The same holds here.
pub(crate) fn doctor_cures_postgresql(lab: &Lab) -> Verdict {
    let (node, standby) = (&lab.primary()?, &lab.a_standby()?);
    access(lab, node, standby)?;
    // The servers are restarted with settings that the lab takes back.
    lab.expect_finding("pending-restart");
    settings(lab, node)?;
    let node = &lab.wait_for_primary()?;
    archive_and_slot(lab, node)
}

fn slip(lab: &Lab, node: &str, script: &str) -> Verdict {
    lab.expect(node, &format!("set -e; exec >&2; modify() {{ cibadmin -M -X \"<$*/>\"; }}\n{script}"), &[0]).map(drop)
}

/// What would bring a running cluster down.
fn on_a_copy(lab: &Lab, node: &str) -> Verdict {
    const COPY: &str = r#"export CIB_file=/tmp/copy.xml; pcs() { command pcs -f $CIB_file "$@"; }"#;
    let script = format!(
        "cibadmin --query >/tmp/copy.xml; {COPY}
         pcs resource meta pgsql-clone notify= interleave= promoted-max=2
         pcs constraint delete order-pgsql-clone-pgsql-vip-Optional colocation-pgsql-vip-pgsql-clone-INFINITY
         pcs resource create early ocf:heartbeat:Dummy clone
         pcs constraint order set early-clone pgsql-clone
         crm_attribute --name stonith-watchdog-timeout --update 10
         modify op \"id='pgsql-monitor-interval-2s' interval='10s'\"
         sed -i '/operation=\"promote\"/s/exec-time=\"[0-9]*/exec-time=\"45000/' $CIB_file"
    );
    slip(lab, node, &script)?;
    let doctor = format!("pgbaton {DOCTOR} --strict --cib /tmp/copy.xml");
    let report = lab.expect(node, &doctor, &[1])?;
    assert_says(&report, &["notify=false", "promoted-max=2", "without SBD", "two monitors", "promote took 45 s"])?;
    assert_says(&report, &["no order stops pgsql-vip", "no colocation keeps pgsql-vip", "follows early-clone"])?;
    lab.type_cures(node, COPY, &report, &["monitors", "clone", "watchdog", "durations", "address-order"])?;
    lab.expect(node, &doctor, &[0])?;

    // The new clone has yet to start, which restarts the primary.
    let unmanage = format!("{COPY}; pcs resource meta pgsql-clone is-managed=false maintenance=true");
    slip(lab, node, &unmanage)?;
    assert_says(&lab.expect(node, &doctor, &[1])?, &["is unmanaged; there is no failover; finish or undo the work"])?;
    slip(lab, node, &format!("cibadmin --query >/tmp/copy.xml; {unmanage}"))?;
    lab.type_cures(node, COPY, &lab.expect(node, &doctor, &[1])?, &["maintenance"])?;
    lab.expect(node, &doctor, &[0]).map(drop)
}

fn pacemaker(lab: &Lab, node: &str, standby: &str) -> Verdict {
    let script = format!(
        "crm_attribute --name start-failure-is-fatal --delete
         crm_attribute --name no-quorum-policy --update ignore
         crm_attribute --name stonith-enabled --update false
         cibadmin --delete-all --force --xpath //primitive/meta_attributes
         modify op \"id='pgsql-stop-interval-0s' timeout='20s'\"
         modify op \"id='pgsql-demote-interval-0s' timeout='20s' on-fail='fence'\"
         for op in pgsql-monitor-interval-10s pgsql-reload-agent-interval-0s fence_{node}-monitor-interval-60s; do
             cibadmin --delete --xpath \"//op[@id='$op']\"
         done
         modify rsc_order \"id='order-pgsql-clone-pgsql-vip-Mandatory' symmetrical='true'\"
         modify rsc_order \"id='order-pgsql-clone-pgsql-vip-Optional' kind='Mandatory'\"
         crm_resource --ban --promoted --resource pgsql-clone --node {standby}
         crm_resource --fail --resource pgsql-vip --node {node}
         crm_attribute --node {standby} --name maintenance --update on"
    );
    lab.expect_failures_of("pgsql-vip", "asyncmon");
    slip(lab, node, &script)?;
    lab.wait_until_idle()?;
    let configuration = || lab.run(node, &["cibadmin", "--query", "--scope", "configuration"]);
    let before = configuration()?;
    lab.expect(node, &format!("pgbaton {DOCTOR}"), &[1])?;
    if configuration()? != before {
        return unexpected("the configuration has changed while doctor ran");
    }
    let findings = [
        "ERROR monitors no monitor has role=Unpromoted",
        "ERROR quorum no-quorum-policy is ignore",
        "ERROR fencing stonith-enabled is false",
        "warn failed-actions",
        "warn timeouts the timeout of stop is 20 s",
        "warn timeouts the timeout of demote is 20 s",
        "warn reload-timeout",
        "warn start-failure",
        "warn thresholds migration-threshold is unlimited",
        "warn thresholds there is no failure-timeout",
        "warn constraints cli-ban-pgsql-clone",
        "warn address-order the order constraint order-pgsql-clone-pgsql-vip-Mandatory is symmetrical",
        "warn address-order the order constraint order-pgsql-clone-pgsql-vip-Optional is mandatory",
        "warn maintenance",
        "warn fence-monitors",
    ];
    lab.cure(node, &findings)?;
    assert_says(&configuration()?, &["on-fail=\"fence\""])
}

fn fence_device(lab: &Lab, node: &str, standby: &str) -> Verdict {
    let script = format!(
        "pcs stonith disable fence_{standby}
         crm_resource --fail --resource fence_{node} --node $(crm_resource --locate --quiet --resource fence_{node})
         crm_attribute --node {standby} --name pgbaton-pgsql-sync --update nonsense"
    );
    lab.expect_failures_of(&format!("fence_{node}"), "asyncmon");
    slip(lab, node, &script)?;
    lab.wait_for_findings(node, &[&format!("no enabled device fences {standby}"), "warn record ignoring"])?;
    slip(
        lab,
        node,
        &format!("pcs stonith enable fence_{standby}; crm_attribute -N {standby} -n pgbaton-pgsql-sync -D"),
    )?;
    lab.cure(node, &["ERROR fence-monitors"])?;
    lab.wait_for_grade(node, &["fence-devices", "record"], "ok")
}

/// The units are as Debian's packages leave them.
pub(crate) fn doctor_cures_systemd(lab: &Lab) -> Verdict {
    let node = &lab.primary()?;
    lab.wait_for_grade(node, &["socket-directory"], "ok")?;
    slip(lab, node, "systemctl enable postgresql; ln -s /dev/null /etc/tmpfiles.d/postgresql-common.conf")?;
    lab.cure(node, &["warn systemd postgresql.service is enabled", "warn socket-directory", "warn memory OOMPolicy"])
}

/// A second link, in a network that has no route at first.
fn links(lab: &Lab, node: &str, standby: &str) -> Verdict {
    const ADD: &str = r"sed -i 's/ring0_addr: 192.0.2\(.*\)/&\n ring1_addr: 198.51.100\1/' /etc/corosync/corosync.conf
        ip address add 198.51.100.$(hostname -i | cut -d. -f4)/32 dev eth0";
    lab.nodes().iter().try_for_each(|each| slip(lab, each, ADD))?;
    slip(lab, node, "corosync-cfgtool -R")?;
    lab.wait_for_findings(node, &[&format!("link 1 to {standby} is down")])?;
    lab.nodes().iter().try_for_each(|each| slip(lab, each, "ip route add 198.51.100.0/24 dev eth0"))?;
    lab.wait_for_grade(node, &["links"], "ok")
}

fn access(lab: &Lab, node: &str, standby: &str) -> Verdict {
    const SLOT: &str = "primary_slot_name = 'by_hand'";
    lab.sql(node, "revoke all on function pg_stat_file(text, boolean), pg_read_binary_file(text) from replicator")?;
    lab.cure(node, &["warn rewind-rights the replication role lacks"])?;

    let data = lab.plan.pgdata().display().to_string();
    let edit_hba = |node: &str, edit: &str| {
        slip(
            lab,
            node,
            &format!("sed -i '{edit}' /etc/postgresql/pg_hba.conf; kill -HUP $(head -1 {data}/postmaster.pid)"),
        )
    };
    lab.sql(node, "alter role postgres password 'secret'")?;
    slip(lab, node, "echo '*:*:*:postgres:secret' | install -o postgres -m 600 /dev/stdin ~postgres/.pgpass")?;
    edit_hba(node, r"1i host replication all samehost trust\nlocal all all scram-sha-256")?;
    edit_hba(standby, r"1i host replication,postgres replicator all reject\nlocal all all reject")?;
    lab.configure(
        node,
        &format!("primary_conninfo = 'host={standby} user=replicator application_name=other'\n{SLOT}"),
    )?;
    let findings = [
        "ERROR instance application_name in primary_conninfo is 'other'",
        "ERROR upstream",
        "ERROR slot-name",
        &format!("ERROR replication this node cannot stream from {standby}: pg_hba.conf rejects"),
        "warn self-replication line 1 of",
        "note agent-login",
    ];
    lab.wait_for_findings(node, &findings)?;
    lab.wait_for_findings(standby, &["ERROR agent-login the server is alive and refuses the agent"])?;
    [node, standby].iter().try_for_each(|each| edit_hba(each, "1,2d"))?;
    lab.configure(node, "")?;
    lab.wait_for_grade(
        node,
        &["instance", "slot-name", "upstream", "replication", "self-replication", "agent-login"],
        "ok",
    )
}

fn settings(lab: &Lab, node: &str) -> Verdict {
    let standby = &lab.a_standby()?;
    lab.configure(standby, "max_connections = 120\nfull_page_writes = off\nsynchronous_commit = local")?;
    lab.expect(node, &format!("pgbaton restart {standby} --yes"), &[0])?;
    lab.set_parameters(&[("sync", "on"), ("sync_standbys", "3")])?;
    let findings = [
        "ERROR sync-commit synchronous_commit is 'local'",
        "warn sync-standbys",
        "warn sync-intervals",
        "warn rewindable full_page_writes is off",
        "warn slot-bound",
        "warn standby-settings max_connections is",
    ];
    lab.cure(node, &findings)
}

fn archive_and_slot(lab: &Lab, node: &str) -> Verdict {
    lab.configure(node, "wal_level = logical\narchive_mode = on\narchive_command = 'test -e /tmp/archive'")?;
    lab.expect(node, &format!("pgbaton restart {node} --in-place --yes"), &[0])?;
    lab.sql(node, "select pg_create_logical_replication_slot('shop', 'pgoutput'), pg_switch_wal()")?;
    lab.sql(node, "checkpoint")?;
    let standby = &lab.a_standby()?;
    let findings = ["fails to archive", "warn archiver archive_mode is", &format!("logical slots of {node}: shop;")];
    lab.wait_for_findings(standby, &findings)?;
    slip(lab, node, "touch /tmp/archive")?;
    lab.sql(node, "select pg_drop_replication_slot('shop'), pg_switch_wal()")?;
    lab.wait_for_grade(standby, &["archiver"], "warning")?;
    lab.wait_for_grade(standby, &["stop-timeout"], "ok")
}
