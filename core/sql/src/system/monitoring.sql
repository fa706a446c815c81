-- What monitors and administration tools ask of a running server. The rules are those of catalog.sql. A figure that is not counted
-- here is NULL, and a view of something that does not exist here has no rows.

CREATE VIEW pg_catalog.pg_stat_archiver AS SELECT NULL::bigint AS archived_count, NULL::text AS last_archived_wal,
    NULL::timestamptz AS last_archived_time, NULL::bigint AS failed_count, NULL::text AS last_failed_wal,
    NULL::timestamptz AS last_failed_time, opened AS stats_reset FROM pg_catalog.pg_process;

-- No timer starts a checkpoint, there is no background writer, and the write time includes the fsyncs. Exporters fail on a NULL here.
CREATE VIEW pg_catalog.pg_stat_bgwriter AS SELECT 0::bigint AS "15:checkpoints_timed", checkpoints AS "15:checkpoints_req",
    (checkpoint_micros / 1000)::float8 AS "15:checkpoint_write_time", 0::float8 AS "15:checkpoint_sync_time",
    checkpoint_bytes / 8192 AS "15:buffers_checkpoint", 0::bigint AS buffers_clean, 0::bigint AS maxwritten_clean,
    0::bigint AS "15:buffers_backend", 0::bigint AS "15:buffers_backend_fsync", 0::bigint AS buffers_alloc, opened AS stats_reset
    FROM pg_catalog.pg_process;

CREATE VIEW pg_catalog.pg_stat_checkpointer AS SELECT 0::bigint AS "18:num_timed", checkpoints AS "18:num_requested",
    checkpoints AS "18:num_done", 0::bigint AS "18:restartpoints_timed", 0::bigint AS "18:restartpoints_req",
    0::bigint AS "18:restartpoints_done", (checkpoint_micros / 1000)::float8 AS "18:write_time", 0::float8 AS "18:sync_time",
    checkpoint_bytes / 8192 AS "18:buffers_written", 0::bigint AS "18:slru_written", opened AS "18:stats_reset" FROM pg_catalog.pg_process;

CREATE VIEW pg_catalog.pg_stat_all_tables AS SELECT *, NULL::timestamptz AS "18:last_seq_scan", NULL::timestamptz AS "18:last_idx_scan",
    NULL::bigint AS "18:n_tup_newpage_upd", NULL::float8 AS "18:total_vacuum_time", NULL::float8 AS "18:total_autovacuum_time",
    NULL::float8 AS "18:total_analyze_time", NULL::float8 AS "18:total_autoanalyze_time" FROM pg_catalog.pg_stat_all_tables;

CREATE VIEW pg_catalog.pg_stat_user_tables AS SELECT *, NULL::timestamptz AS "18:last_seq_scan", NULL::timestamptz AS "18:last_idx_scan",
    NULL::bigint AS "18:n_tup_newpage_upd", NULL::float8 AS "18:total_vacuum_time", NULL::float8 AS "18:total_autovacuum_time",
    NULL::float8 AS "18:total_analyze_time", NULL::float8 AS "18:total_autoanalyze_time" FROM pg_catalog.pg_stat_user_tables;

CREATE VIEW pg_catalog.pg_stat_all_indexes AS SELECT *, NULL::timestamptz AS "18:last_idx_scan" FROM pg_catalog.pg_stat_all_indexes;

CREATE VIEW pg_catalog.pg_stat_user_indexes AS SELECT *, NULL::timestamptz AS "18:last_idx_scan" FROM pg_catalog.pg_stat_user_indexes;

CREATE VIEW pg_catalog.pg_stat_database AS SELECT *, NULL::bigint AS "18:parallel_workers_to_launch",
    NULL::bigint AS "18:parallel_workers_launched" FROM pg_catalog.pg_stat_database;

CREATE VIEW pg_catalog.pg_stat_database_conflicts AS SELECT datid, datname, 0::bigint AS confl_tablespace, 0::bigint AS confl_lock,
    0::bigint AS confl_snapshot, 0::bigint AS confl_bufferpin, 0::bigint AS confl_deadlock, 0::bigint AS "18:confl_active_logicalslot"
    FROM pg_catalog.pg_stat_database;

CREATE VIEW pg_catalog.pg_stat_gssapi AS SELECT pid, false AS gss_authenticated, NULL::text AS principal, false AS encrypted,
    false AS "18:credentials_delegated" FROM pg_catalog.pg_stat_activity WHERE backend_type = 'client backend';

CREATE VIEW pg_catalog.pg_stat_wal AS SELECT NULL::bigint AS wal_records, NULL::bigint AS wal_fpi, NULL::numeric AS wal_bytes,
    NULL::bigint AS wal_buffers_full, NULL::bigint AS "15:wal_write", NULL::bigint AS "15:wal_sync", NULL::float8 AS "15:wal_write_time",
    NULL::float8 AS "15:wal_sync_time", opened AS stats_reset FROM pg_catalog.pg_process;

CREATE VIEW pg_catalog.pg_statio_all_sequences AS SELECT c.oid AS relid, nspname AS schemaname, relname, NULL::bigint AS blks_read,
    NULL::bigint AS blks_hit FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE relkind = 'S';

CREATE VIEW pg_catalog.pg_statio_user_sequences AS SELECT * FROM pg_catalog.pg_statio_all_sequences;

CREATE TABLE pg_catalog.pg_stat_progress_vacuum (pid integer, datid oid, datname name, relid oid, phase text, heap_blks_total bigint,
    heap_blks_scanned bigint, heap_blks_vacuumed bigint, index_vacuum_count bigint, "15:max_dead_tuples" bigint, "15:num_dead_tuples" bigint,
    "18:max_dead_tuple_bytes" bigint, "18:dead_tuple_bytes" bigint, "18:num_dead_item_ids" bigint, "18:indexes_total" bigint,
    "18:indexes_processed" bigint, "18:delay_time" float8);

CREATE TABLE pg_catalog.pg_stat_subscription (subid oid, subname name, "18:worker_type" text, pid integer, "18:leader_pid" integer, relid oid,
    received_lsn text, last_msg_send_time timestamptz, last_msg_receipt_time timestamptz, latest_end_lsn text, latest_end_time timestamptz);

CREATE TABLE pg_catalog.pg_stat_wal_receiver (pid integer, status text, receive_start_lsn text, receive_start_tli integer, written_lsn text,
    flushed_lsn text, received_tli integer, last_msg_send_time timestamptz, last_msg_receipt_time timestamptz, latest_end_lsn text,
    latest_end_time timestamptz, slot_name text, sender_host text, sender_port integer, conninfo text);

-- Transaction ids do not wrap around, so nothing needs freezing. The catalog's `relfrozenxid` is 0, whose age is 0.
CREATE FUNCTION pg_catalog.pg_xid_age(bigint) RETURNS integer LANGUAGE sql STABLE STRICT
    AS 'SELECT CASE WHEN $1 > 0 THEN greatest(least(txid_current() - $1, 2147483647), 0)::integer ELSE 0 END';

CREATE FUNCTION pg_catalog.mxid_age(bigint) RETURNS integer LANGUAGE sql STABLE STRICT AS 'SELECT 0';

CREATE FUNCTION pg_catalog.pg_blocking_pids(integer) RETURNS integer[] LANGUAGE sql STABLE STRICT
    AS 'SELECT ARRAY(SELECT blocker FROM pg_catalog.pg_blockers WHERE pid = $1)';

CREATE FUNCTION pg_catalog.pg_postmaster_start_time() RETURNS timestamptz LANGUAGE sql STABLE AS 'SELECT opened FROM pg_catalog.pg_process';


CREATE FUNCTION pg_catalog.pg_is_wal_replay_paused() RETURNS boolean LANGUAGE sql STABLE AS 'SELECT false';

CREATE FUNCTION pg_catalog.pg_get_wal_replay_pause_state() RETURNS text LANGUAGE sql STABLE AS $$SELECT 'not paused'$$;

CREATE FUNCTION pg_catalog.pg_current_wal_lsn() RETURNS text LANGUAGE sql STABLE
    AS 'SELECT pg_lsn_text(coalesce(change_position, log_position)) FROM pg_catalog.pg_process';

CREATE FUNCTION pg_catalog.pg_current_wal_flush_lsn() RETURNS text LANGUAGE sql STABLE AS 'SELECT pg_current_wal_lsn()';

CREATE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS text LANGUAGE sql STABLE AS 'SELECT pg_current_wal_lsn()';

CREATE FUNCTION pg_catalog.pg_last_wal_replay_lsn() RETURNS text LANGUAGE sql STABLE
    AS 'SELECT CASE WHEN pg_is_in_recovery() THEN pg_current_wal_lsn() END';

CREATE FUNCTION pg_catalog.pg_last_wal_receive_lsn() RETURNS text LANGUAGE sql STABLE AS 'SELECT pg_last_wal_replay_lsn()';

CREATE FUNCTION pg_catalog.pg_last_xact_replay_timestamp() RETURNS timestamptz LANGUAGE sql VOLATILE
    AS 'SELECT CASE WHEN pg_is_in_recovery() THEN follower_read() END';

CREATE FUNCTION pg_catalog.pg_lsn(text) RETURNS text LANGUAGE sql IMMUTABLE STRICT AS 'SELECT $1';

CREATE FUNCTION pg_catalog.pg_lsn(numeric) RETURNS pg_lsn LANGUAGE sql IMMUTABLE STRICT AS $$SELECT '0/0'::pg_lsn + $1$$;

CREATE FUNCTION pg_catalog.pg_lsn_number(text) RETURNS numeric LANGUAGE sql IMMUTABLE STRICT
    AS $$SELECT ('x' || lpad(split_part($1, '/', 1), 16, '0'))::bit(64)::bigint * 4294967296::numeric
        + ('x' || lpad(split_part($1, '/', 2), 16, '0'))::bit(64)::bigint$$;

CREATE FUNCTION pg_catalog.pg_wal_lsn_diff(text, text) RETURNS numeric LANGUAGE sql IMMUTABLE STRICT
    AS 'SELECT pg_lsn_number($1) - pg_lsn_number($2)';

-- The log is one file beside the database, not a folder of segments.
CREATE FUNCTION pg_catalog.pg_ls_waldir(OUT name text, OUT size bigint, OUT modification timestamptz) RETURNS SETOF record LANGUAGE sql STABLE
    AS 'SELECT NULL::text, NULL::bigint, NULL::timestamptz WHERE false';

CREATE FUNCTION pg_catalog.pg_show_all_settings(OUT name text, OUT setting text, OUT unit text, OUT category text, OUT short_desc text,
    OUT extra_desc text, OUT context text, OUT vartype text, OUT source text, OUT min_val text, OUT max_val text, OUT enumvals text[],
    OUT boot_val text, OUT reset_val text, OUT sourcefile text, OUT sourceline integer, OUT pending_restart boolean)
    RETURNS SETOF record LANGUAGE sql STABLE AS 'SELECT * FROM pg_catalog.pg_settings';

CREATE FUNCTION pg_catalog.pg_stat_get_numscans(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT coalesce((SELECT idx_scan FROM pg_catalog.pg_stat_all_indexes WHERE indexrelid = $1), 0)';

CREATE FUNCTION pg_catalog.pg_stat_get_live_tuples(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT coalesce((SELECT n_live_tup FROM pg_catalog.pg_stat_all_tables WHERE relid = $1), 0)';

CREATE FUNCTION pg_catalog.pg_stat_get_blocks_fetched(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_blocks_hit(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_dead_tuples(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_deleted(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_fetched(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_hot_updated(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_inserted(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_returned(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.pg_stat_get_tuples_updated(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT AS 'SELECT NULL::bigint';

CREATE FUNCTION pg_catalog.inet_server_addr() RETURNS inet LANGUAGE sql STABLE AS 'SELECT address FROM pg_catalog.pg_process';

CREATE FUNCTION pg_catalog.inet_server_port() RETURNS integer LANGUAGE sql STABLE AS 'SELECT port FROM pg_catalog.pg_process';

CREATE FUNCTION pg_catalog.inet_client_addr() RETURNS inet LANGUAGE sql STABLE
    AS 'SELECT client_addr FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid() AND datname = current_database()';

CREATE FUNCTION pg_catalog.inet_client_port() RETURNS integer LANGUAGE sql STABLE
    AS 'SELECT nullif(client_port, -1) FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid() AND datname = current_database()';

CREATE FUNCTION pg_catalog.pg_available_extensions() RETURNS TABLE (name name, default_version text, comment text) LANGUAGE sql STABLE
    AS 'SELECT e.name, e.default_version, e.comment FROM pg_catalog.pg_available_extensions e';

CREATE FUNCTION pg_catalog.oidvectortypes(bigint[]) RETURNS text LANGUAGE sql STABLE STRICT
    AS $$SELECT coalesce(string_agg(format_type(number, NULL), ', ' ORDER BY place), '') FROM unnest($1) WITH ORDINALITY AS t (number, place)$$;

CREATE FUNCTION pg_catalog.pg_database_size(text) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT bytes FROM pg_catalog.pg_database_sizes WHERE datname = $1';

CREATE FUNCTION pg_catalog.pg_database_size(bigint) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT bytes FROM pg_catalog.pg_database_sizes WHERE datid = $1';

CREATE FUNCTION pg_catalog.current_query() RETURNS text LANGUAGE sql STABLE
    AS 'SELECT query FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid() AND datname = current_database()';
