BEGIN;
CREATE ROLE :"role" LOGIN REPLICATION IN ROLE pg_monitor;
COMMENT ON ROLE :"role" IS 'pgbaton';
-- For pg_rewind.
GRANT CONNECT, TEMP ON DATABASE postgres TO :"role";
GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),
    pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO :"role";
-- For doctor: a server's own restore_command is pgbaton's, and the configured one shows only there.
GRANT SELECT ON pg_file_settings TO :"role";
GRANT EXECUTE ON FUNCTION pg_show_all_file_settings() TO :"role";
SELECT format('GRANT %I TO %I', rolname, :'role') FROM pg_roles
    WHERE rolname IN ('pg_checkpoint', 'pg_use_reserved_connections') \gexec
-- For new nodes: a base backup lacks the configuration outside the data directory.
CREATE SCHEMA IF NOT EXISTS pgbaton;
CREATE OR REPLACE FUNCTION pgbaton.configuration_files() RETURNS TABLE (path text, content bytea)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT file, pg_read_binary_file(file) FROM (
        SELECT sourcefile FROM pg_file_settings
        UNION SELECT setting FROM pg_settings WHERE name IN ('config_file', 'hba_file', 'ident_file')
        UNION SELECT regexp_replace(current_setting('config_file'), '[^/]*$', 'environment')
    ) AS files (file) WHERE NOT (pg_stat_file(file, true)).isdir
$$;
REVOKE ALL ON FUNCTION pgbaton.configuration_files() FROM PUBLIC;
GRANT USAGE ON SCHEMA pgbaton TO :"role";
GRANT EXECUTE ON FUNCTION pgbaton.configuration_files() TO :"role";
COMMIT;
