//! The PostgreSQL instances: making the first, copying it, rebuilding one from the primary.

use std::time::Duration;

use super::created;
use super::database::Database;
use super::node_shell::{check_on, run_on};
use super::saved::{self, SavedVolume};
use crate::error::{Error, Result};
use crate::node::{disk, power_cut};
use crate::paths;
use crate::plan::{Plan, VIP};
use crate::profile::{Guard, Layout, MONITOR_ROLE, PASSWORD, Role, Setup};

const INITDB_LIMIT: Duration = Duration::from_secs(120);
const BASEBACKUP_LIMIT: Duration = Duration::from_secs(120);

/// The socket and the log. What replication needs, and what differs per node, is in the file that is included.
const SETTINGS: &str = "\
unix_socket_directories = '/var/run/postgresql'
log_line_prefix = '%m [%p] %q%u@%d '
log_replication_commands = on
logging_collector = on
log_directory = 'log'
log_filename = 'postgresql.log'
log_rotation_age = 0
log_truncate_on_rotation = off
";

/// The last line, as pgbaton-settings(7) asks.
const SHARED: &str = "include_if_exists = 'pgbaton_settings.conf'";

/// What the client writes into, and who it is. A single-user server makes it, which `pgbaton upgrade` has to notice.
const CLIENT: &str = "\
create role client login;
create schema lab authorization client;
create table lab.rows (client integer not null, n bigint not null);
alter table lab.rows owner to client;
";

/// The replication role with no more than pg_rewind asks of its source's.
const ROLE_BY_HAND: &str = "\
create role replicator login replication;
grant execute on function pg_catalog.pg_ls_dir(text, boolean, boolean) to replicator;
grant execute on function pg_catalog.pg_stat_file(text, boolean) to replicator;
grant execute on function pg_catalog.pg_read_binary_file(text) to replicator;
grant execute on function pg_catalog.pg_read_binary_file(text, bigint, bigint, boolean) to replicator;
";

/// The server for the first statements. No standby is there that their commits could wait for.
const ALONE: &str = "-c unix_socket_directories=/tmp -c port=5432 -c listen_addresses= -c synchronous_standby_names= \
                     -c archive_mode=off -c logging_collector=off -c fsync=off";

/// Makes the instance on the first node and copies it, cleanly stopped, to the others.
pub(crate) fn make(plan: &Plan) -> Result<()> {
    let nodes: Vec<&str> = plan.cluster_nodes().map(|node| node.name.as_str()).collect();
    let Some((first, others)) = nodes.split_first() else {
        return Ok(());
    };
    let scripts: Vec<_> = plan.databases().iter().map(|database| init_script(plan, *database)).collect();
    SavedVolume::by(plan, &scripts)?.load_or(first, || scripts.iter().try_for_each(|script| init(first, script)))?;
    for other in others {
        saved::copy(&paths::volume(first), &paths::volume(other))?;
        for database in plan.databases() {
            let signal = plan.data_of(*database).join("standby.signal").display().to_string();
            check_on(other, &["runuser", "-u", "postgres", "--", "touch", &signal])?;
        }
    }
    nodes.iter().try_for_each(|node| lay_out(plan, node).and_then(|()| clutter(plan, node)))
}

/// What years of use leave in a data directory, as far as PostgreSQL's programs and pgBackRest can copy it.
fn clutter(plan: &Plan, node: &str) -> Result<()> {
    let script = r#"set -e; cd "$1"
        mkdir conf.old conf.old/empty "notes of $2"
        echo "key of $2" >server.key
        echo "$2" | tee conf.old/pg_hba.conf "notes of $2/it's \"café\", 100%" >./-rf
        touch .maintenance
        printf '# caf\351\n' >conf.old/latin1.conf
        ln -s /etc/hostname hostname
        chown -hR postgres: .
        chmod 400 server.key
        chmod 500 conf.old/empty
        install -m 644 conf.old/pg_hba.conf postgresql.conf.orig"#;
    check_on(node, &["bash", "-c", script, "clutter", &plan.pgdata().display().to_string(), node]).map(drop)
}

/// Removes the clutter that Patroni cannot rewind.
pub(crate) fn tidy(plan: &Plan) -> Result<()> {
    let data = plan.pgdata().display().to_string();
    let remove = ["env", "-C", &data, "rm", "-rf", "server.key", "conf.old", "postgresql.conf.orig", "hostname"];
    plan.cluster_nodes().try_for_each(|node| check_on(&node.name, &remove).map(drop))
}

/// The configuration goes where the profile has it.
fn lay_out(plan: &Plan, node: &str) -> Result<()> {
    if !plan.profile.has_configuration_outside() {
        return Ok(());
    }
    let (data, configuration) = (plan.pgdata().display().to_string(), plan.configuration().display().to_string());
    let script = "set -e
        { cat \"$1/postgresql.conf\"; echo \"data_directory = '$1'\"; } > \"$2/postgresql.conf\"
        rm \"$1/postgresql.conf\" \"$1/pg_hba.conf\" \"$1/pg_ident.conf\"";
    check_on(node, &["runuser", "-u", "postgres", "--", "bash", "-c", script, "lay-out", &data, &configuration])
        .map(drop)
}

fn init_script(plan: &Plan, database: Database) -> String {
    let bindir = plan.bindir().display().to_string();
    let pgdata = plan.data_of(database).display().to_string();
    let checksums = checksums_option(plan);
    let (statements, own) = match database {
        Database::First => (first_statements(plan), disk::NODE_CONF),
        Database::Neighbour => (ROLE_BY_HAND.to_owned(), disk::NEIGHBOUR_CONF),
    };
    let volume = plan.volume().display().to_string();
    // Both are made before the server runs for the first time.
    let elsewhere = match (database, plan.profile.layout) {
        (Database::First, Layout::Linked) => {
            format!("mkdir -m 700 {volume}/space; mv {pgdata}/pg_wal {volume}/wal; ln -s {volume}/wal {pgdata}/pg_wal")
        }
        (Database::Neighbour, _) | (_, Layout::Together | Layout::Debian | Layout::DebianByDatadir) => String::new(),
    };
    format!(
        "set -e; cd /
         {bindir}/initdb --pgdata={pgdata} {checksums} --auth-local=peer --auth-host=trust \
            --encoding=UTF8 --locale=C.UTF-8 --no-sync >/dev/null
         cat >> {pgdata}/postgresql.conf <<'END'\n{SETTINGS}include '{own}'\n{SHARED}\nEND
         {elsewhere}
         {bindir}/postgres --single -D {pgdata} {ALONE} postgres <<'END' >/dev/null\n{CLIENT}END
         {bindir}/pg_ctl start --silent --pgdata={pgdata} -o '{ALONE}' --log=/tmp/first.log || {{ cat /tmp/first.log >&2; false; }}
         {bindir}/psql -Xq -h /tmp -p 5432 -v ON_ERROR_STOP=1 -v role=replicator <<'END' >/dev/null\n{statements}END
         {bindir}/pg_ctl stop --silent --pgdata={pgdata}\n"
    )
}

fn init(node: &str, script: &str) -> Result<()> {
    let output = run_on(node, &["runuser", "-u", "postgres", "--", "bash", "-c", script], INITDB_LIMIT)?;
    match output.code == 0 && !output.stderr.contains("ERROR") {
        true => Ok(()),
        false => Err(Error::Program {
            command: format!("initdb and first statements (on {node})"),
            code: output.code.to_string(),
            said: output.stderr,
        }),
    }
}

fn first_statements(plan: &Plan) -> String {
    let mut statements = match plan.profile.setup {
        Setup::Prepared => format!(
            "{}set password_encryption = 'scram-sha-256';\nalter role replicator password '{}';\n",
            created::ROLE,
            created::PASSWORD
        ),
        Setup::ByHand => ROLE_BY_HAND.to_owned(),
    };
    if plan.profile.has_role_of_its_own() {
        let password = if plan.profile.role == Role::Password { PASSWORD } else { "" };
        statements += &format!("create role {MONITOR_ROLE} login password '{password}';\n");
        statements += &format!("grant pg_monitor to {MONITOR_ROLE};\n");
    }
    if plan.profile.layout == Layout::Linked {
        let space = plan.volume().join("space");
        statements += &format!("create tablespace elsewhere location '{}';\n", space.display());
        statements += "alter table lab.rows set tablespace elsewhere;\n";
    }
    statements
}

/// initdb makes checksums by itself from version 18 on, and knows the option against them only since then.
fn checksums_option(plan: &Plan) -> &'static str {
    match (plan.checksums && plan.profile.guard == Guard::Checksums, plan.postgresql.major) {
        (true, _) => "--data-checksums",
        (false, 18..) => "--no-data-checksums",
        (false, _) => "",
    }
}

/// Moves an instance aside as the agent names such directories, `pg_wal` that lies elsewhere with it.
const KEEP_ASIDE: &str =
    "timeline=$(LC_ALL=C $bindir/pg_controldata $pgdata | sed -n \"s/^Latest checkpoint's TimeLineID: *//p\")
         kept=$pgdata.kept-$(date -u +%Y%m%dT%H%M%SZ)-$timeline-0-0
         mkdir -m 700 $kept
         find $pgdata -mindepth 1 -maxdepth 1 -exec mv -t $kept {} +
         if test -L $kept/pg_wal; then rm $kept/pg_wal; mkdir $kept/pg_wal; mv -t $kept/pg_wal $volume/wal/*; fi";

/// Makes the node's instance anew from the primary. The cluster must have stopped it.
pub(crate) fn rebuild(plan: &Plan, node: &str, keeps: bool) -> Result<()> {
    let bindir = plan.bindir().display().to_string();
    let pgdata = plan.pgdata().display().to_string();
    let volume = plan.volume().display().to_string();
    let waldir = match plan.profile.layout {
        Layout::Linked => format!("--waldir={volume}/wal"),
        Layout::Together | Layout::Debian | Layout::DebianByDatadir => String::new(),
    };
    let keep_aside = if keeps { KEEP_ASIDE } else { "" };
    let script = format!(
        "set -e; bindir={bindir} pgdata={pgdata} volume={volume}
         {keep_aside}
         find {pgdata} -mindepth 1 -delete
         for beside in {volume}/wal {volume}/space; do ! test -d $beside || find $beside -mindepth 1 -delete; done
         {bindir}/pg_basebackup --host={VIP} --username=replicator --pgdata={pgdata} --checkpoint=fast \
            --wal-method=stream --no-sync {waldir}
         rm -f {pgdata}/log/*
         touch {pgdata}/standby.signal\n"
    );
    let output = run_on(node, &["runuser", "-u", "postgres", "--", "bash", "-c", &script], BASEBACKUP_LIMIT)?;
    power_cut::flush(node);
    match output.code {
        0 => Ok(()),
        code => Err(Error::Program {
            command: format!("pg_basebackup (on {node})"),
            code: code.to_string(),
            said: output.stderr,
        }),
    }
}
