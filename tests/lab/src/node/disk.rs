//! What is on a node's disk before its first boot, and who owns it.

use std::fs;
use std::os::unix::fs::{chown, symlink};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::{mounts, power_cut, sbd};
use crate::cluster::created;
use crate::cluster::database::Database;
use crate::error::{Doing, Result, unexpected};
use crate::plan::{Duty, NETWORK_CIDR, Node, Plan, VIP};
use crate::profile::{MONITOR_ROLE, PASSWORD_IN_FILE, Role, Setup};
use crate::{paths, run};

const COPY_LIMIT: Duration = Duration::from_secs(30);
/// What differs per node lies outside of the data directories: a copy of those can be any node's.
pub(crate) const NODE_CONF: &str = "/etc/postgresql/node.conf";
/// The same for the second database cluster.
pub(crate) const NEIGHBOUR_CONF: &str = "/etc/postgresql/neighbour.conf";
const HBA: &str = "/etc/postgresql/pg_hba.conf";
const NEIGHBOUR_HBA: &str = "/etc/postgresql/neighbour_hba.conf";
/// What `pg_createcluster` sets, and `node prepare` then makes replication use.
pub(crate) const DEBIANS_TLS: [(&str, &str); 3] = [
    ("ssl", "on"),
    ("ssl_cert_file", "/etc/ssl/certs/ssl-cert-snakeoil.pem"),
    ("ssl_key_file", "/etc/ssl/private/ssl-cert-snakeoil.key"),
];
/// The script that records who archives what, and the names under which it is installed.
pub(crate) const RECORDED: &str = include_str!("../../stand-ins/recorded");
pub(crate) const RECORDERS: [&str; 3] = ["recorded", "pgbackrest", "barman-wal-archive"];
const SHELL_FUNCTIONS: &str = "usr/lib/ocf/lib/heartbeat/ocf-shellfuncs";
/// How Debian 12's functions set a promotion score, and what its crm_attribute understands also for -INFINITY.
const BROKEN_CALL: &str = "${HA_SBIN_DIR}/crm_attribute -p $@";
const REPAIRED_CALL: &str = "if [ \"$1\" = -v ]; then ${HA_SBIN_DIR}/crm_attribute \
     \"--promotion=${OCF_RESOURCE_INSTANCE}\" \"--update=$2\"; else ${HA_SBIN_DIR}/crm_attribute -p $@; fi";
const CIB: &str = "/var/lib/pacemaker/cib/cib.xml";

/// Fills the upper layer of a node, and makes its empty data directory.
pub(crate) fn prepare(plan: &Plan, node: &Node, authkey: &[u8]) -> Result<()> {
    let upper = paths::upper(&node.name);
    make_machine(plan, node)?;
    if node.duty == Duty::Witness {
        return Ok(());
    }
    write(&upper.join("etc/corosync/corosync.conf"), corosync_conf(plan))?;
    write(&upper.join("etc/corosync/authkey"), authkey)?;
    mounts::set_mode(&upper.join("etc/corosync/authkey"), 0o400)?;
    let own = |path: &str| upper.join(path.trim_start_matches('/'));
    write(&own(NODE_CONF), node_conf(plan, node))?;
    write(&own(HBA), pg_hba(plan.profile.setup, plan.profile.role))?;
    let (image, directory) = (paths::image(&plan.suite), own("/etc/postgresql"));
    chown(&directory, Some(user_id(&image, "postgres")?), None)
        .doing(|| "give /etc/postgresql its owner".to_owned())?;
    write(&upper.join("etc/postgresql/pg_ident.conf"), format!("agent postgres {MONITOR_ROLE}\n"))?;
    write_passwords(plan, &upper)?;
    if plan.profile.has_neighbour() {
        write(&own(NEIGHBOUR_CONF), neighbour_conf(plan, node))?;
        write(&own(NEIGHBOUR_HBA), pg_hba(Setup::ByHand, Role::Superuser))?;
    }
    if plan.profile.archive_mode().is_some() {
        prepare_archiving(plan, &upper)?;
    }
    name_psql(plan, &upper)?;
    install_fence_agent(&upper)?;
    if plan.is_of_the_shell_agent() {
        repair_shell_functions(plan, &upper)?;
    }
    empty_data_directory(plan, node)
}

fn prepare_archiving(plan: &Plan, upper: &Path) -> Result<()> {
    for name in RECORDERS {
        let path = upper.join("usr/local/bin").join(name);
        write(&path, RECORDED)?;
        mounts::set_mode(&path, 0o755)?;
    }
    write(&upper.join("etc/pgbackrest.conf"), plan.profile.repository.pgbackrest_conf(&plan.pgdata()))
}

/// Only what a fresh machine has: names, an empty volume, and stand-ins for what a node lacks.
pub(crate) fn prepare_bare(plan: &Plan, node: &Node) -> Result<()> {
    let upper = paths::upper(&node.name);
    make_machine(plan, node)?;
    install_fence_agent(&upper)?;
    name_psql(plan, &upper)?;
    mounts::make_dir(&upper.join("root/stand-ins"))?;
    copy_tree(&paths::repository().join("tests/lab/stand-ins"), &upper.join("root/stand-ins"))?;
    for installer in ["apt-get", "dnf", "zypper"] {
        let name = upper.join("usr/bin").join(installer);
        make_parent(&name)?;
        symlink(format!("/root/stand-ins/{installer}"), &name).doing(|| format!("make {}", name.display()))?;
    }
    let (image, volume) = (paths::image(&plan.suite), paths::volume(&node.name));
    chown(&volume, Some(user_id(&image, "postgres")?), Some(group_id(&image, "postgres")?))
        .doing(|| format!("give {} its owner", volume.display()))
}

fn repair_shell_functions(plan: &Plan, upper: &Path) -> Result<()> {
    let original = paths::image(&plan.suite).join(SHELL_FUNCTIONS);
    let text = fs::read_to_string(&original).doing(|| format!("read {}", original.display()))?;
    write(&upper.join(SHELL_FUNCTIONS), text.replace(BROKEN_CALL, REPAIRED_CALL))
}

/// Its disks, its watchdog and its names.
fn make_machine(plan: &Plan, node: &Node) -> Result<()> {
    power_cut::make_disks(&node.name, plan.disks)?;
    if plan.has_watchdogs() {
        sbd::prepare_node(plan, &node.name)?;
    }
    let upper = paths::upper(&node.name);
    write(&upper.join("etc/hostname"), format!("{}\n", node.name))?;
    write(&upper.join("etc/hosts"), hosts(plan))
}

/// In the file where `psql` looks for it. It counts only as long as nobody else may read it.
fn write_passwords(plan: &Plan, upper: &Path) -> Result<()> {
    let mut lines = String::new();
    if plan.profile.setup == Setup::Prepared {
        lines += &format!("*:5432:*:replicator:{}\n", created::PASSWORD);
    }
    if plan.profile.role == Role::Password {
        lines += &format!("*:*:*:{MONITOR_ROLE}:{PASSWORD_IN_FILE}\n");
    }
    if lines.is_empty() {
        return Ok(());
    }
    let (image, home) = (paths::image(&plan.suite), upper.join("var/lib/postgresql"));
    let file = home.join(".pgpass");
    write(&file, lines)?;
    mounts::set_mode(&file, 0o600)?;
    let (user, group) = (user_id(&image, "postgres")?, group_id(&image, "postgres")?);
    let give =
        |path: &Path| chown(path, Some(user), Some(group)).doing(|| format!("give {} its owner", path.display()));
    give(&home).and_then(|()| give(&file))
}

/// Debian's own is a script that looks for the right version first, and takes five times as long.
fn name_psql(plan: &Plan, upper: &Path) -> Result<()> {
    let (name, psql) = (upper.join("usr/local/bin/psql"), plan.bindir().join("psql"));
    make_parent(&name)?;
    if plan.postgresql.layer.is_none() {
        return symlink(psql, &name).doing(|| format!("make {}", name.display()));
    }
    // That build looks for the socket elsewhere.
    write(&name, format!("#!/bin/sh\nPGHOST=/var/run/postgresql exec {} \"$@\"\n", psql.display()))?;
    mounts::set_mode(&name, 0o755)
}

fn install_fence_agent(upper: &Path) -> Result<()> {
    let agent = upper.join("usr/sbin/fence_lab");
    make_parent(&agent)?;
    fs::copy(paths::SELF, &agent).doing(|| format!("write {}", agent.display()))?;
    mounts::set_mode(&agent, 0o755)
}

/// The user's files over the node's: directories that exist keep their owner and mode.
fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.args(["--recursive", "--no-dereference", "--preserve=mode,links"]).arg(from.join(".")).arg(to);
    run::check(&mut copy, COPY_LIMIT).map(drop)
}

fn empty_data_directory(plan: &Plan, node: &Node) -> Result<()> {
    let image = paths::image(&plan.suite);
    let (user, group) = (user_id(&image, "postgres")?, group_id(&image, "postgres")?);
    let (volume, data) = (paths::volume(&node.name), paths::data(&node.name));
    mounts::make_dir(&data)?;
    let configuration = plan.configuration();
    let configuration = paths::upper(&node.name).join(configuration.strip_prefix("/").unwrap_or(&configuration));
    mounts::make_dir(&configuration)?;
    for (dir, mode) in [(&volume, 0o755), (&data, 0o700), (&configuration, 0o755)] {
        chown(dir, Some(user), Some(group)).doing(|| format!("give {} its owner", dir.display()))?;
        mounts::set_mode(dir, mode)?;
    }
    Ok(())
}

fn hosts(plan: &Plan) -> String {
    let nodes = plan.nodes.iter().map(|node| format!("{} {}\n", node.address, node.name));
    std::iter::once("127.0.0.1 localhost\n".to_owned()).chain(nodes).collect()
}

/// What a user's `pcs cluster setup` would write.
fn corosync_conf(plan: &Plan) -> String {
    let nodes: String = plan
        .cluster_nodes()
        .map(|node| {
            format!(
                "    node {{\n        ring0_addr: {}\n        name: {}\n        nodeid: {}\n    }}\n",
                node.address, node.name, node.id
            )
        })
        .collect();
    format!(
        "totem {{\n    version: 2\n    cluster_name: lab\n    transport: knet\n    crypto_cipher: aes256\n    \
         crypto_hash: sha256\n    token: {}\n}}\n\nnodelist {{\n{nodes}}}\n\nquorum {{\n    provider: corosync_votequorum\n{}}}\n\n\
         logging {{\n    to_logfile: yes\n    logfile: /var/log/corosync/corosync.log\n    to_syslog: no\n    \
         timestamp: hires\n}}\n",
        plan.token,
        votes(plan)
    )
}

fn votes(plan: &Plan) -> String {
    match (plan.witness(), plan.cluster_nodes().count()) {
        (Some(witness), _) => format!(
            "    device {{\n        model: net\n        votes: 1\n        net {{\n            host: {}\n            \
             tls: off\n            algorithm: ffsplit\n        }}\n    }}\n",
            witness.address
        ),
        (None, 2) => "    two_node: 1\n".to_owned(),
        (None, _) => String::new(),
    }
}

fn node_conf(plan: &Plan, node: &Node) -> String {
    let (name, upstream) = (&node.name, plan.upstream_of(&node.name));
    let nodes: Vec<_> = plan.cluster_nodes().map(|node| node.name.as_str()).collect();
    let profile: String = plan.profile.lines(&nodes, name).iter().map(|line| format!("{line}\n")).collect();
    let setup = match plan.profile.setup {
        Setup::Prepared => {
            let tls: String = DEBIANS_TLS.iter().map(|(name, value)| format!("{name} = '{value}'\n")).collect();
            let settings = tls + &created::settings(name, upstream);
            // PAF leaves its server root's HOME, where libpq would look for the password.
            if plan.is_of_paf() {
                settings.replace(" user=", " passfile=/var/lib/postgresql/.pgpass user=")
            } else {
                settings
            }
        }
        Setup::ByHand => format!(
            "listen_addresses = '*'\n\
             primary_conninfo = 'host={upstream} user=replicator application_name={name} connect_timeout=3 keepalives_idle=10'\n"
        ),
    };
    format!(
        "{setup}{profile}cluster_name = '{name}'\n\
         hba_file = '{HBA}'\n\
         ident_file = '/etc/postgresql/pg_ident.conf'\n\
         include_if_exists '/etc/postgresql/wal.conf'\n\
         include_if_exists '/etc/postgresql/scenario.conf'\n"
    )
}

/// Its standbys are told by the agent whom to follow. Nobody uses it much: WAL is never gone before a standby has it, so that no
/// person has to help.
fn neighbour_conf(plan: &Plan, node: &Node) -> String {
    let (name, port) = (&node.name, Database::Neighbour.port());
    let first = plan.cluster_nodes().next().map_or(name, |first| &first.name);
    let others = plan.cluster_nodes().filter(|other| other.name != *name).map(|other| format!("\"{}\"", other.name));
    let others = others.collect::<Vec<_>>().join(", ");
    format!(
        "port = {port}\n\
         listen_addresses = '*'\n\
         wal_keep_size = '512MB'\n\
         synchronous_standby_names = 'ANY 1 ({others})'\n\
         cluster_name = '{name}'\n\
         primary_conninfo = 'host={first} port={port} user=replicator application_name={name} connect_timeout=3'\n\
         hba_file = '{NEIGHBOUR_HBA}'\n"
    )
}

/// Every client in the lab's network may come in, but no instance may replicate from itself.
fn pg_hba(setup: Setup, role: Role) -> String {
    let agent = match role {
        Role::Superuser => String::new(),
        Role::Monitor => format!("local all {MONITOR_ROLE} peer map=agent\n"),
        Role::Password => format!("local all {MONITOR_ROLE} scram-sha-256\n"),
    };
    let replication = match setup {
        Setup::Prepared => created::RULES.to_owned(),
        Setup::ByHand => format!(
            "host replication all {VIP}/32 reject\n\
             host replication all samehost reject\n\
             host replication replicator,postgres {NETWORK_CIDR} trust\n"
        ),
    };
    format!(
        "{replication}{agent}local all all peer\n\
         local replication all peer\n\
         host all all {NETWORK_CIDR} trust\n\
         host all all 127.0.0.1/32 trust\n"
    )
}

/// At its first boot a node waits dc-deadtime (20 s) for others before it elects a controller: a CIB with a shorter
/// one is laid down before. Runs inside the node.
pub(crate) fn seed_cib() -> Result<()> {
    let path = Path::new(CIB);
    if path.exists() {
        return Ok(());
    }
    let empty = run::check(Command::new("cibadmin").arg("--empty"), COPY_LIMIT)?;
    let option = "<cluster_property_set id=\"cib-bootstrap-options\"><nvpair id=\"cib-bootstrap-options-dc-deadtime\" \
                  name=\"dc-deadtime\" value=\"2s\"/></cluster_property_set>";
    let seeded = empty.replace("<crm_config/>", &format!("<crm_config>{option}</crm_config>"));
    write(path, seeded)?;
    let root = Path::new("/");
    chown(path, Some(user_id(root, "hacluster")?), Some(group_id(root, "haclient")?))
        .doing(|| format!("give {CIB} its owner"))?;
    mounts::set_mode(path, 0o600)
}

/// User ids differ between root images: always ask the image's own /etc/passwd.
pub(crate) fn user_id(root: &Path, name: &str) -> Result<u32> {
    third_field(&root.join("etc/passwd"), name)
}

pub(crate) fn group_id(root: &Path, name: &str) -> Result<u32> {
    third_field(&root.join("etc/group"), name)
}

fn third_field(file: &Path, name: &str) -> Result<u32> {
    let text = fs::read_to_string(file).doing(|| format!("read {}", file.display()))?;
    let line = text.lines().find(|line| line.split(':').next() == Some(name));
    match line.and_then(|line| line.split(':').nth(2)).map(str::parse) {
        Some(Ok(id)) => Ok(id),
        _ => unexpected(format!("{} has no entry '{name}'", file.display())),
    }
}

/// Writes a file of a node that has not been booted yet.
pub(crate) fn write(path: &Path, text: impl AsRef<[u8]>) -> Result<()> {
    make_parent(path)?;
    fs::write(path, text).doing(|| format!("write {}", path.display()))
}

fn make_parent(path: &Path) -> Result<()> {
    match path.parent() {
        Some(parent) => mounts::make_dir(parent),
        None => Ok(()),
    }
}
