//! What `doctor` asks any node's server. None of it needs a privilege, and each statement gives one row.

use crate::policy::doctor::facts::REWIND_FUNCTIONS;
use crate::policy::lifecycle::raised::SIZES;

/// The settings, each with the first version that has it. `SHOW` works on a physical replication connection, too.
const SETTINGS: [(&str, u32); 15] = [
    ("archive_mode", 12),
    ("data_checksums", 12),
    ("fsync", 12),
    ("full_page_writes", 12),
    ("hot_standby_feedback", 12),
    ("max_slot_wal_keep_size", 13),
    ("primary_slot_name", 12),
    ("restart_after_crash", 12),
    ("sync_replication_slots", 17),
    ("synchronized_standby_slots", 17),
    ("synchronous_commit", 12),
    ("wal_level", 12),
    ("wal_log_hints", 12),
    ("wal_receiver_status_interval", 12),
    ("wal_retrieve_retry_interval", 12),
];

/// The statistics outlast a demotion, and the archiver does not.
const ARCHIVER: &str = "select case when last_failed_time > greatest(last_archived_time, pg_postmaster_start_time()) \
     then last_failed_wal end as unarchived, \
     case when last_archived_time > pg_postmaster_start_time() then last_archived_wal end as last_archived \
     from pg_stat_archiver";

/// A standby's own value is pgbaton's, which runs the one of the files. The inner query would fail, and be logged, for a
/// role that may not read them.
const RESTORES: &str = "select case when source = 'command line' and setting = '' then 'for now' \
     when setting not like '% restore-wal --config-file %' then left((setting <> '')::text, 1) \
     when not has_table_privilege('pg_file_settings', 'select') then 'unknown' \
     else left((query_to_xml($$select setting <> '' as is_set from pg_file_settings \
     where lower(name) = 'restore_command' order by seqno desc limit 1$$, false, true, '')::text ~ '>true<')::text, 1) \
     end as restores from pg_settings where name = 'restore_command'";

/// `failover` exists from version 17 on. A standby's copy is temporary until it can be used.
const SLOTS: &str = "select string_agg(name, ', ' order by name) filter (where lasts and is_valid) as failover_slots, \
     string_agg(name, ', ' order by name) filter (where is_logical and lasts is not true) as local_slots, \
     string_agg(name, ', ' order by name) filter (where is_logical and not is_valid) as invalid_slots, \
     string_agg(name, ', ' order by name) filter (where is_logical and lasts is not true and not active) as idle_slots, \
     string_agg(name, ', ' order by name) filter (where not is_logical and name !~ '^(pgbaton|joining|copying)_') \
     as receivers_slots, string_agg(name, ', ' order by name) as slots \
     from (select slot_name::text as name, active, to_jsonb(slot) ->> 'failover' = 'true' as lasts, \
     to_jsonb(slot) ->> 'invalidation_reason' is null \
     and to_jsonb(slot) ->> 'wal_status' is distinct from 'lost' as is_valid, \
     slot_type = 'logical' as is_logical from pg_replication_slots slot where not temporary) as slots";

/// The standbys whose connection is not encrypted. Only a role with `pg_monitor` sees other roles' connections.
const PLAIN_STANDBYS: &str = "select string_agg(distinct application_name, ', ') as plain_standbys \
     from pg_stat_replication join pg_stat_ssl using (pid) join pg_stat_gssapi using (pid) \
     where not ssl and not encrypted and client_addr is not null and state in ('catchup', 'streaming')";

/// Each setting that is the same for all sessions, as `name=hash`, and the names that a file sets. A value may be secret.
const ALL_SETTINGS: &str = "select string_agg(name || '=' || hashtext(setting), ' ') as hashed_settings, \
     string_agg(name, ' ') filter (where source = 'configuration file') as configured_settings \
     from pg_settings where source in ('default', 'configuration file')";

/// The functions that `pg_rewind` needs and this role may not call, and `TEMP` if it lacks that before version 14.
pub fn rewind_rights() -> String {
    format!(
        "select string_agg(name, ' ') as denied from (select name from unnest(array['{}']) as name \
         where not has_function_privilege(session_user, name, 'execute') union all \
         select 'TEMP' where current_setting('server_version_num')::int < 140000 \
         and not has_database_privilege(session_user, current_database(), 'temp')) as rights",
        REWIND_FUNCTIONS.join("', '")
    )
}

/// The statements that a server of this major version understands.
pub fn statements(version: u32) -> Vec<String> {
    let names = SETTINGS.iter().filter(|(_, since)| *since <= version).map(|(name, _)| name).chain(&SIZES);
    names
        .map(|name| format!("SHOW {name}"))
        .chain([ARCHIVER, RESTORES, SLOTS, PLAIN_STANDBYS, ALL_SETTINGS].map(str::to_owned))
        .chain([checkpoint(version)])
        .collect()
}

/// What an average checkpoint has written, and how long it has synced.
fn checkpoint(version: u32) -> String {
    let totals = match version {
        17.. => "num_timed + num_requested, buffers_written, sync_time from pg_stat_checkpointer",
        _ => "checkpoints_timed + checkpoints_req, buffers_checkpoint, checkpoint_sync_time from pg_stat_bgwriter",
    };
    format!(
        "select buffers / nullif(made, 0) * current_setting('block_size')::int as checkpoint_bytes, \
         ms::bigint / nullif(made, 0) as checkpoint_sync_ms from (select {totals}) as totals (made, buffers, ms)"
    )
}
