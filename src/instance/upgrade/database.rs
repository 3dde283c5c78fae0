//! What an upgrade asks of the running server, before and afterwards.

use std::time::Duration;

use super::marker::as_owner;
use super::programs::BETWEEN_ANSWERS;
use crate::instance::directories::tree;
use crate::instance::files::{control, data_directory, pidfile};
use crate::instance::server::connect;
use crate::instance::session_options::to_work;
use crate::instance::{Instance, Session, SqlError};
use crate::policy::upgrade::checks::{Database, KEEPS_STATISTICS};
use crate::sys::{Deadline, Group, Program, Progress};

/// Later versions have other columns.
const OF_ALL: &str = "select (select rolname from pg_roles where oid = 10) as install_user, \
     pg_encoding_to_char(encoding) as encoding, datcollate, datctype, to_jsonb(d) ->> 'datlocprovider' as provider, \
     coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') as locale, \
     current_setting('data_directory_mode') as mode, \
     pg_is_in_recovery() and current_setting('recovery_min_apply_delay') <> '0' as is_delayed from pg_database d where datname = 'template0'";

/// -2 marks one whose DROP was interrupted, which `pg_upgrade` reports.
const DATABASES: &str = "select datname from pg_database where datallowconn and datconnlimit <> -2";

const RELATIONS: &str = "select count(*) from pg_class where oid >= 16384 and relpersistence <> 't'";

/// As `pg_upgrade` lists them: those of C functions that `initdb` has not made.
const LIBRARIES: &str =
    "select distinct probin from pg_proc where prolang = 13 and probin is not null and oid >= 16384";

/// A login fails without them.
const PRELOADED: &str = "select btrim(name, ' \"') from (select current_setting('session_preload_libraries') as list \
     union select substr(setting, strpos(setting, '=') + 1) from pg_db_role_setting, unnest(setconfig) setting \
     where starts_with(setting, 'session_preload_libraries=')) lists, unnest(string_to_array(list, ',')) name \
     where btrim(name, ' \"') <> ''";

const TEXT_INDEXES: &str = "select format('%I.%s', current_database(), indexrelid::regclass) from pg_index \
     where exists (select from pg_opclass where oid = any (indclass::oid[]) and opcname ~ '^(tsvector|gi(n|st)_trgm)_ops$') \
     and (select to_jsonb(d) ->> 'datlocprovider' in ('b', 'i') from pg_database d where datname = current_database())";

/// `pg_upgrade` restores their definitions, but takes their files for those of catalogs, and leaves them out.
const WITH_SYSTEM_OIDS: &str = "select format('%I.%I.%I', current_database(), nspname, relname) \
     from pg_class c join pg_namespace n on n.oid = relnamespace \
     where c.oid < 16384 and relkind in ('r', 'm') and nspname not in ('pg_catalog', 'information_schema')";

/// `node prepare` grants these where they exist, which depends on the version.
const GRANTS: &str = "select format('grant %I to %I', granted.rolname, own.rolname) from pg_roles granted, pg_roles own \
     where granted.rolname in ('pg_checkpoint', 'pg_use_reserved_connections') \
     and shobj_description(own.oid, 'pg_authid') = 'pgbaton' and not pg_has_role(own.oid, granted.oid, 'member')";

pub fn ask(instance: &Instance, deadline: Deadline) -> Result<Database, String> {
    let control = control::read(instance, deadline).map_err(|error| error.to_string())?;
    let status = ["pg_xact", "pg_multixact"].map(|name| instance.data_directory().join(name));
    let known = Database {
        has_checksums: control.checksums,
        segment_size: control.segment_size,
        transaction_status: as_owner(instance, move || Ok(status.iter().map(|it| tree::size_of(it)).sum()))?,
        ..Database::default()
    };
    ask_server(instance, known, deadline).map_err(|error| format!("the server does not tell what it holds: {error}"))
}

fn ask_server(instance: &Instance, mut database: Database, deadline: Deadline) -> Result<Database, SqlError> {
    let session = connect::connect(instance, deadline)?;
    let row = session.row(OF_ALL, deadline)?.ok_or(SqlError::Broken("it has no template0".to_owned()))?;
    let text = |name: &str| row.text(name).unwrap_or_default().to_owned();
    database.install_user = text("install_user");
    database.encoding = text("encoding");
    database.collate = text("datcollate");
    database.ctype = text("datctype");
    database.provider = row.text("provider").map(|provider| (provider.to_owned(), text("locale")));
    database.is_delayed = row.is_true("is_delayed");
    database.has_group_access = text("mode") != "0700";
    let subscriptions =
        "select format('%I.%I', datname, subname) from pg_subscription join pg_database d on d.oid = subdbid";
    database.subscriptions = column(&session, subscriptions, deadline)?;
    let slots = "select slot_name from pg_replication_slots where slot_type = 'logical' and not temporary";
    database.logical_slots = column(&session, slots, deadline)?;
    let slots = "select slot_name from pg_replication_slots \
                 where slot_type = 'physical' and not temporary and not starts_with(slot_name, 'pgbaton_')";
    database.foreign_slots = column(&session, slots, deadline)?;
    let locks = "select setting from pg_settings where name = 'max_locks_per_transaction' and source <> 'default'";
    database.chosen_locks = session.value(locks, deadline)?.and_then(|locks| locks.parse().ok());
    database.libraries.extend(column(&session, PRELOADED, deadline)?);
    for name in column(&session, DATABASES, deadline)? {
        let session = connect::to_database(instance, &name, deadline)?;
        database.libraries.extend(column(&session, LIBRARIES, deadline)?);
        database.extensions.extend(column(&session, "select extname from pg_extension", deadline)?);
        database.tables_with_system_oids.extend(column(&session, WITH_SYSTEM_OIDS, deadline)?);
        database.text_indexes.extend(column(&session, TEXT_INDEXES, deadline)?);
        database.databases += 1;
        database.relations += count(&session, RELATIONS, deadline)?;
        database.large_objects += estimated_rows(&session, "pg_largeobject_metadata", deadline)?;
        database.analyzed_columns += estimated_rows(&session, "pg_statistic", deadline)?;
    }
    Ok(database)
}

fn estimated_rows(session: &Session, catalog: &str, deadline: Deadline) -> Result<u64, SqlError> {
    let sql = format!("select greatest(reltuples, 0)::bigint from pg_class where oid = '{catalog}'::regclass");
    count(session, &sql, deadline)
}

fn count(session: &Session, sql: &str, deadline: Deadline) -> Result<u64, SqlError> {
    Ok(session.value(sql, deadline)?.and_then(|count| count.parse().ok()).unwrap_or(0))
}

fn column(session: &Session, sql: &str, deadline: Deadline) -> Result<Vec<String>, SqlError> {
    Ok(session.query(sql, deadline)?.into_iter().filter_map(|row| row.into_value()).collect())
}

/// The second one finds little to write, and so does the shutdown.
pub fn make_checkpoints(instance: &Instance, deadline: Deadline) -> Result<(), SqlError> {
    let session = connect::connect(instance, deadline)?;
    session.checkpoint(deadline)?;
    session.checkpoint(deadline)
}

/// Gives the replication role the rights that the old version lacked.
pub fn grant_new_rights(instance: &Instance, deadline: Deadline) -> Result<(), SqlError> {
    let session = connect::connect(instance, deadline)?;
    session.query("set synchronous_commit = local", deadline)?;
    column(&session, GRANTS, deadline)?.iter().try_for_each(|grant| session.query(grant, deadline).map(drop))
}

/// The arguments of each `vacuumdb` that is due for all databases.
pub fn statistics_steps(major: u32) -> &'static [&'static [&'static str]] {
    if major >= KEEPS_STATISTICS {
        &[&["--all", "--analyze-in-stages", "--missing-stats-only"], &["--all", "--analyze-only"]]
    } else {
        &[&["--all", "--analyze-in-stages"]]
    }
}

/// Runs `vacuumdb` for as long as it takes. Only a second Ctrl-C ends it, since plans are poor until then; the first is
/// for `on_interrupt` to answer.
pub fn gather_statistics(instance: &Instance, major: u32, on_interrupt: &dyn Fn()) -> Result<(), String> {
    const TABLES_AT_ONCE: usize = 100;
    for arguments in statistics_steps(major) {
        vacuumdb(instance, arguments, on_interrupt)?;
    }
    let unanalyzed = unanalyzed_parents(instance, Deadline::after(Duration::from_secs(600)));
    for (database, tables) in unanalyzed.map_err(|error| format!("the partitioned tables are not known: {error}"))? {
        // A bare name with an equals sign would be taken for a connection string.
        let database = format!("dbname='{}'", database.replace('\\', "\\\\").replace('\'', "\\'"));
        for tables in tables.chunks(TABLES_AT_ONCE) {
            let mut arguments = vec!["--analyze-only", "--dbname", &database];
            arguments.extend(tables.iter().flat_map(|table| ["--table", table]));
            vacuumdb(instance, &arguments, on_interrupt)?;
        }
    }
    Ok(())
}

/// Each database with its partitioned tables that lack statistics. Neither `vacuumdb` nor autovacuum picks those.
fn unanalyzed_parents(instance: &Instance, deadline: Deadline) -> Result<Vec<(String, Vec<String>)>, SqlError> {
    const PARENTS: &str = "select format('%I.%I', nspname, relname) from pg_class c join pg_namespace n on n.oid = relnamespace \
         where relkind = 'p' and not relispartition and relpersistence <> 't' \
         and not exists (select from pg_stats where schemaname = nspname and tablename = relname)";
    let mut found = Vec::new();
    for name in column(&connect::connect(instance, deadline)?, DATABASES, deadline)? {
        let tables = column(&connect::to_database(instance, &name, deadline)?, PARENTS, deadline)?;
        found.push((name, tables));
    }
    Ok(found)
}

fn vacuumdb(instance: &Instance, arguments: &[&str], on_interrupt: &dyn Fn()) -> Result<(), String> {
    let owner = instance.owner().map_err(|error| error.to_string())?;
    let program = as_client(instance, Program::new(instance.program("vacuumdb")).owned_by(&owner))?;
    let program = program.variable("PGOPTIONS", to_work(None, data_directory::major_version(instance))).args(arguments);
    let group = Group::start(&program, |_| ()).map_err(|cause| program.not_started(cause).to_string())?;
    let mut group = group.finished_on_interrupt();
    loop {
        match group.wait(Deadline::after(BETWEEN_ANSWERS)).map_err(|error| error.to_string())? {
            Progress::Runs => on_interrupt(),
            Progress::Exited(status) if status.success() => return Ok(()),
            Progress::Exited(status) => return Err(format!("vacuumdb failed ({status})")),
            Progress::Interrupted => return Err("vacuumdb was interrupted".to_owned()),
        }
    }
}

/// Has one of PostgreSQL's clients connect to the running server, as the agent does.
pub(super) fn as_client(instance: &Instance, program: Program) -> Result<Program, String> {
    Ok(program.arg("--no-password").args(connection_options(instance).ok_or("the server does not run")?))
}

/// The options of a client for the running server.
pub fn connection_options(instance: &Instance) -> Option<Vec<String>> {
    let place = connect::certain_place(instance)?;
    let options = ["-h", &place.host, "-p", &place.port.to_string(), "-U", &instance.parameters.pguser];
    Some(options.map(str::to_owned).into())
}

pub(super) fn port(instance: &Instance) -> Result<u16, String> {
    pidfile::read(instance).and_then(|file| file.port).ok_or_else(|| "the server does not run".to_owned())
}
