-- What extensions bring that is written in SQL, under the extension's name in place of a schema. It exists after CREATE EXTENSION.

CREATE FUNCTION pg_trgm.set_limit(real) RETURNS real LANGUAGE sql STRICT
    AS $$SELECT pg_catalog.set_config('pg_trgm.similarity_threshold', $1::text, false)::real$$;

-- It gives 0A000, as its function does.
CREATE VIEW pg_buffercache.pg_buffercache AS SELECT pg_buffercache_pages();

-- What is not counted here is 0.
CREATE VIEW pg_stat_statements.pg_stat_statements AS SELECT
    10::oid AS userid, (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()) AS dbid, true AS toplevel,
    id AS queryid, statement AS query, 0::bigint AS plans, 0::float8 AS total_plan_time, 0::float8 AS min_plan_time,
    0::float8 AS max_plan_time, 0::float8 AS mean_plan_time, 0::float8 AS stddev_plan_time, calls - errors AS calls,
    coalesce(mean_ms, 0) * (calls - errors) AS total_exec_time, coalesce(min_ms, 0) AS min_exec_time,
    coalesce(max_ms, 0) AS max_exec_time, coalesce(mean_ms, 0) AS mean_exec_time, 0::float8 AS stddev_exec_time, rows,
    0::bigint AS shared_blks_hit, 0::bigint AS shared_blks_read, 0::bigint AS shared_blks_dirtied, 0::bigint AS shared_blks_written,
    0::bigint AS local_blks_hit, 0::bigint AS local_blks_read, 0::bigint AS local_blks_dirtied, 0::bigint AS local_blks_written,
    spilled_bytes / 8192 AS temp_blks_read, spilled_bytes / 8192 AS temp_blks_written, 0::float8 AS blk_read_time,
    0::float8 AS blk_write_time, 0::float8 AS temp_blk_read_time, 0::float8 AS temp_blk_write_time, 0::bigint AS wal_records,
    0::bigint AS wal_fpi, 0::numeric AS wal_bytes, 0::bigint AS jit_functions, 0::float8 AS jit_generation_time,
    0::bigint AS jit_inlining_count, 0::float8 AS jit_inlining_time, 0::bigint AS jit_optimization_count,
    0::float8 AS jit_optimization_time, 0::bigint AS jit_emission_count, 0::float8 AS jit_emission_time
    FROM orrery.statements WHERE calls > errors;
