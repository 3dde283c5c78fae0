//! What the server is asked for the warnings. Every role may read all of it.

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use super::upstream::literal;
use crate::policy::warnings::{Collations, HeldRows, Password, SlotUse};
use crate::sys::Deadline;

/// One row for each slot, for [`slot`]. A slot that a standby copies from its primary, from version 17 on, is never
/// active. `max_slot_wal_keep_size` exists from version 13 on, and `least` passes over null.
pub const SLOT_USE: &str = "select slot_name, active, \
     greatest(case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - restart_lsn, 0) \
     as retained, greatest((pg_control_checkpoint()).redo_lsn - restart_lsn, 0) as before_checkpoint, \
     least(pg_size_bytes(current_setting('max_wal_size')), \
     pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size', true), '-1')) / 2) as tolerated, \
     greatest(case when to_jsonb(slot) ->> 'wal_status' = 'lost' then 0 else greatest(age(xmin), age(catalog_xmin)) end, 0) \
     as age, current_setting('autovacuum_freeze_max_age') as freeze_age \
     from pg_replication_slots slot \
     where not temporary and not (pg_is_in_recovery() and to_jsonb(slot) @> '{\"synced\": true}') order by slot_name";

/// `archive_library` exists from version 15 on.
const SETTINGS: &str = "select current_setting('server_version_num') as version, \
     pg_size_bytes(current_setting('wal_segment_size')) as segment, \
     pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size', true), '-1')) as slot_bound, \
     current_setting('archive_mode') = 'always' or current_setting('archive_mode') = 'on' and not pg_is_in_recovery() \
     as archives, current_setting('archive_mode') <> 'off' as has_archive, \
     concat(current_setting('archive_command'), current_setting('archive_library', true)) <> '' \
     as has_command, current_setting('ssl') = 'on' as has_tls, current_setting('ssl_cert_file') as certificate, \
     current_setting('ssl_key_file') as key, (extract(epoch from pg_conf_load_time()) * 1000)::bigint as reloaded_ms";

/// The statistics outlast a restart.
const ARCHIVER: &str = "select last_failed_time > greatest(last_archived_time, pg_postmaster_start_time()) as has_failed, \
     last_archived_time > now() - interval '1 min' as has_progressed from pg_stat_archiver";

/// From version 15 on. The column of ICU's locale was renamed in 17, and its built-in provider has no library.
const OF_DATABASES: &str = "select case datlocprovider when 'i' then 'ICU ' || \
     coalesce(to_jsonb(db) ->> 'datlocale', to_jsonb(db) ->> 'daticulocale') else datcollate end as locale, \
     pg_database_collation_actual_version(min(oid)) as version from pg_database db \
     where datlocprovider in ('c', 'i') group by 1";

/// Before that, through a collation of the same locale: `en_US.UTF-8` is `en_US.utf8`. Version 12 knows no version of
/// the C library.
const OF_COLLATIONS: &str = "select datcollate as locale, pg_collation_actual_version(min(c.oid)) as version \
     from pg_database join pg_collation c on collprovider = 'c' \
     and lower(replace(collcollate, '-', '')) = lower(replace(datcollate, '-', '')) group by 1";

#[derive(Clone, Debug)]
pub struct Configured {
    pub version: u32,
    pub segment: u64,
    pub slot_bound: Option<u64>,
    /// Whether the archiver runs.
    pub archives: bool,
    /// Whether `archive_mode` is anything but `off`.
    pub has_archive: bool,
    pub has_command: bool,
    /// `ssl_cert_file` and `ssl_key_file`, if TLS is on.
    pub tls: Option<(String, String)>,
    pub reloaded_ms: u64,
}

pub fn configured(session: &Session, deadline: Deadline) -> Result<Configured, SqlError> {
    let read = |row: Row| {
        Some(Configured {
            version: row.get::<u32>("version")? / 10_000,
            segment: row.get("segment")?,
            slot_bound: row.get("slot_bound"),
            archives: row.is_true("archives"),
            has_archive: row.is_true("has_archive"),
            has_command: row.is_true("has_command"),
            tls: if row.is_true("has_tls") { row.get("certificate").zip(row.get("key")) } else { None },
            reloaded_ms: row.get("reloaded_ms")?,
        })
    };
    let unread = || SqlError::Broken("the server did not report its settings".to_owned());
    session.row(SETTINGS, deadline)?.and_then(read).ok_or_else(unread)
}

/// What `pg_stat_archiver` tells.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts {
    pub has_failed: bool,
    pub has_progressed: bool,
}

pub fn attempts(session: &Session, deadline: Deadline) -> Result<Attempts, SqlError> {
    let Some(row) = session.row(ARCHIVER, deadline)? else { return Ok(Attempts::default()) };
    Ok(Attempts { has_failed: row.is_true("has_failed"), has_progressed: row.is_true("has_progressed") })
}

pub fn slots(session: &Session, deadline: Deadline) -> Result<Vec<SlotUse>, SqlError> {
    Ok(session.query(SLOT_USE, deadline)?.iter().filter_map(|row| slot(|column| row.text(column))).collect())
}

/// Reads a row of [`SLOT_USE`], whose values `column` gives by name.
pub fn slot<'a>(column: impl Fn(&str) -> Option<&'a str>) -> Option<SlotUse> {
    Some(SlotUse {
        name: column("slot_name")?.to_owned(),
        is_active: column("active")? == "t",
        retained: column("retained")?.parse().ok()?,
        before_checkpoint: column("before_checkpoint")?.parse().ok()?,
        tolerated: column("tolerated")?.parse().ok()?,
        rows: HeldRows { age: column("age")?.parse().ok()?, freeze_age: column("freeze_age")?.parse().ok()? },
    })
}

/// `None` if the role's password has no end.
pub fn password(session: &Session, role: &str, deadline: Deadline) -> Result<Option<Password>, SqlError> {
    let sql = format!(
        "select extract(epoch from greatest(rolvaliduntil, 'epoch'))::bigint from pg_roles \
         where rolname = {} and rolvaliduntil < 'infinity'",
        literal(role)
    );
    let ends = session.value(&sql, deadline)?.and_then(|ends| ends.parse().ok());
    Ok(ends.map(|ends| Password { role: role.to_owned(), ends }))
}

/// What this session can tell of a role's password, without reading it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordVersion {
    NoPassword,
    /// It changes whenever the role does.
    Known(String),
    /// Only a superuser may see that.
    Hidden,
}

pub fn password_version(session: &Session, role: &str, deadline: Deadline) -> Result<PasswordVersion, SqlError> {
    if !session.is_true("select has_table_privilege('pg_authid', 'select')", deadline)? {
        return Ok(PasswordVersion::Hidden);
    }
    let sql = format!("select xmin from pg_authid where rolname = {} and rolpassword is not null", literal(role));
    Ok(session.value(&sql, deadline)?.map_or(PasswordVersion::NoPassword, PasswordVersion::Known))
}

/// Whether the server replays a change of a role only after `recovery_min_apply_delay`.
pub fn replays_late(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    session.is_true("select current_setting('recovery_min_apply_delay') <> '0'", deadline)
}

/// Gives each `locale` of a database with its `version`, on a server of this major version.
pub fn collations_sql(version: u32) -> &'static str {
    if version >= 15 { OF_DATABASES } else { OF_COLLATIONS }
}

/// On a primary from version 15 on, the first database that has recorded another collation version than it gets now.
pub fn changed_collation(session: &Session, deadline: Deadline) -> Result<Option<String>, SqlError> {
    let sql = "select datname from pg_database where not pg_is_in_recovery() \
         and datcollversion <> pg_database_collation_actual_version(oid) order by 1 limit 1";
    session.value(sql, deadline)
}

/// The locale `C` has no version, and is left out.
pub fn collations(session: &Session, version: u32, deadline: Deadline) -> Result<Collations, SqlError> {
    match session.query(collations_sql(version), deadline) {
        Ok(rows) => Ok(rows.iter().filter_map(|row| row.get("locale").zip(row.get("version"))).collect()),
        // A locale that this node lacks must not hide the other warnings.
        Err(SqlError::Refused(_)) => Ok(Collations::new()),
        Err(error) => Err(error),
    }
}
