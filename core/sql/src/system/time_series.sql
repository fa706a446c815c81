-- The extension timescaledb: its views, and the functions that manage hypertables. They exist after CREATE EXTENSION.
--
-- A hypertable's settings and policies are its storage options, so these functions are ALTER TABLE and DROP TABLE, run with the caller's
-- rights. A parameter of type text[] takes a value of any type, as the name of its type and its text (`Binder::tag_with_types`).

CREATE VIEW timescaledb_information.hypertables AS SELECT schema_name AS hypertable_schema, table_name AS hypertable_name, owner,
    1::smallint AS num_dimensions, (SELECT count(*) FROM pg_catalog.hypertable_chunks c WHERE c.hypertable = h.relid) AS num_chunks,
    coalesce(options ->> 'compress' = 'true', false) AS compression_enabled, NULL::text[] AS tablespaces,
    time_column AS primary_dimension, time_type::regtype AS primary_dimension_type FROM pg_catalog.hypertables h;
CREATE VIEW timescaledb_information.chunks AS SELECT h.schema_name AS hypertable_schema, h.table_name AS hypertable_name,
    '_timescaledb_internal'::name AS chunk_schema, c.chunk_name, h.time_column AS primary_dimension,
    h.time_type::regtype AS primary_dimension_type, c.range_start, c.range_end,
    CASE WHEN h.is_integer THEN c.low END AS range_start_integer, CASE WHEN h.is_integer THEN c.high END AS range_end_integer,
    false AS is_compressed, NULL::name AS chunk_tablespace, c.created AS chunk_creation_time
    FROM pg_catalog.hypertable_chunks c JOIN pg_catalog.hypertables h ON h.relid = c.hypertable;
CREATE VIEW timescaledb_information.dimensions AS SELECT schema_name AS hypertable_schema, table_name AS hypertable_name,
    1::bigint AS dimension_number, time_column AS column_name, time_type::regtype AS column_type, 'Time'::text AS dimension_type,
    CASE WHEN NOT is_integer THEN (options ->> 'chunk_interval')::interval END AS time_interval,
    CASE WHEN is_integer THEN (options ->> 'chunk_interval')::bigint END AS integer_interval,
    (options ->> 'integer_now_func')::name AS integer_now_func, NULL::smallint AS num_partitions FROM pg_catalog.hypertables;
CREATE VIEW timescaledb_information.jobs AS SELECT 2 * id + p.number AS job_id,
    (p.title || ' Policy [' || 2 * id + p.number || ']')::name AS application_name,
    coalesce(options ->> (p.kind || '_schedule'), '1 day')::interval AS schedule_interval, interval '0' AS max_runtime, -1 AS max_retries,
    interval '1 minute' AS retry_period, '_timescaledb_functions'::name AS proc_schema, ('policy_' || p.kind)::name AS proc_name, owner,
    p.kind <> 'compression' AS scheduled, false AS fixed_schedule,
    jsonb_strip_nulls(jsonb_build_object('hypertable_id', id, p.verb || '_created_before', options -> (p.verb || '_created_before'),
        p.verb || '_after', CASE WHEN is_integer THEN (options ->> (p.verb || '_after'))::jsonb ELSE options -> (p.verb || '_after') END)) AS config,
    NULL::timestamptz AS next_start, (options ->> (p.kind || '_start'))::timestamptz AS initial_start, schema_name AS hypertable_schema,
    table_name AS hypertable_name, NULL::name AS check_schema, NULL::name AS check_name
    FROM pg_catalog.hypertables, (VALUES (0, 'Retention', 'retention', 'drop'), (1, 'Columnstore', 'compression', 'compress'),
        (1000000000, 'Tiering', 'tiering', 'move')) AS p (number, title, kind, verb)
    WHERE options ? (p.verb || '_after') OR options ? (p.verb || '_created_before');
CREATE VIEW timescaledb_information.continuous_aggregates AS SELECT h.schema_name AS hypertable_schema, h.table_name AS hypertable_name,
    view_schema, view_name, view_owner, false AS materialized_only, false AS compression_enabled,
    view_schema AS materialization_hypertable_schema, view_name AS materialization_hypertable_name,
    pg_catalog.pg_get_viewdef(a.relid) AS view_definition
    FROM pg_catalog.hypertable_aggregates a JOIN pg_catalog.hypertables h ON h.relid = a.hypertable;

-- A continuous aggregate is always up to date, so refreshing it and its policies only check that it is one.
CREATE FUNCTION timescaledb._timescaledb_aggregate(relation regclass) RETURNS integer LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.hypertable_aggregates WHERE relid = relation::oid) THEN
        RAISE EXCEPTION 'relation "%" is not a continuous aggregate', relation USING ERRCODE = '22023';
    END IF;
    RETURN relation::oid::bigint;
END $$;

CREATE PROCEDURE timescaledb.refresh_continuous_aggregate(continuous_aggregate regclass, window_start text[], window_end text[],
    force boolean DEFAULT false) LANGUAGE plpgsql AS $$BEGIN PERFORM _timescaledb_aggregate(continuous_aggregate); END$$;

CREATE FUNCTION timescaledb.add_continuous_aggregate_policy(continuous_aggregate regclass, start_offset text[], end_offset text[],
    schedule_interval interval, if_not_exists boolean DEFAULT false, initial_start timestamptz DEFAULT NULL, timezone text DEFAULT NULL)
    RETURNS integer LANGUAGE sql AS 'SELECT _timescaledb_aggregate($1)';

CREATE FUNCTION timescaledb.remove_continuous_aggregate_policy(continuous_aggregate regclass, if_not_exists boolean DEFAULT false,
    if_exists boolean DEFAULT NULL) RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM _timescaledb_aggregate(continuous_aggregate); END$$;

-- The name of a hypertable, as it is written in a statement.
CREATE FUNCTION timescaledb._timescaledb_name(relation regclass) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    found_name text := (SELECT full_name FROM pg_catalog.hypertables WHERE relid = relation::oid);
BEGIN
    IF found_name IS NULL THEN
        RAISE EXCEPTION 'table "%" is not a hypertable', relation USING ERRCODE = 'TS001';
    END IF;
    RETURN found_name;
END $$;

CREATE FUNCTION timescaledb._timescaledb_option(relation regclass, option_name text) RETURNS text LANGUAGE sql STABLE
    AS 'SELECT options ->> $2 FROM pg_catalog.hypertables WHERE relid = $1::oid';

-- `, timescaledb.name = value`, or nothing for NULL.
CREATE FUNCTION timescaledb._timescaledb_clause(option_name text, given text) RETURNS text LANGUAGE sql IMMUTABLE
    AS $$SELECT coalesce(', timescaledb.' || $1 || ' = ' || pg_catalog.quote_literal($2), '')$$;

CREATE FUNCTION timescaledb._timescaledb_create(relation regclass, dimension jsonb, create_default_indexes boolean, if_not_exists boolean,
    migrate_data boolean) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF relation IS NULL OR dimension ->> 'column' IS NULL THEN
        RAISE EXCEPTION 'the relation and the partition column cannot be NULL' USING ERRCODE = '22023';
    ELSIF dimension ->> 'kind' <> 'range' THEN
        RAISE EXCEPTION 'cannot partition using a closed dimension on primary column' USING ERRCODE = '22023';
    END IF;
    -- Of two sessions that do the same, the second waits here and then finds the hypertable.
    IF _timescaledb_option(relation, 'hypertable') IS NULL THEN
        EXECUTE format('ALTER TABLE %s SET WITHOUT CLUSTER', relation::text);
    END IF;
    IF _timescaledb_option(relation, 'hypertable') IS NULL THEN
        EXECUTE format('ALTER TABLE %s SET (timescaledb.hypertable%s)', relation::text,
            _timescaledb_clause('partition_column', dimension ->> 'column') || _timescaledb_clause('chunk_interval', dimension ->> 'interval')
            || _timescaledb_clause('create_default_indexes', create_default_indexes::text) || _timescaledb_clause('migrate_data', migrate_data::text));
        RETURN true;
    ELSIF if_not_exists THEN
        RAISE NOTICE 'table "%" is already a hypertable, skipping', relation;
        RETURN false;
    END IF;
    RAISE EXCEPTION 'table "%" is already a hypertable', relation USING ERRCODE = 'TS110';
END $$;

CREATE FUNCTION timescaledb.by_range(column_name name, partition_interval text[] DEFAULT NULL, partition_func text DEFAULT NULL)
    RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF partition_func IS NOT NULL THEN
        RAISE EXCEPTION 'a partitioning function is not supported' USING ERRCODE = '0A000';
    END IF;
    RETURN jsonb_build_object('kind', 'range', 'column', column_name, 'interval', partition_interval[2]);
END $$;

CREATE FUNCTION timescaledb.by_hash(column_name name, number_partitions integer, partition_func text DEFAULT NULL) RETURNS jsonb
    LANGUAGE sql STABLE AS $$SELECT jsonb_build_object('kind', 'hash', 'column', $1)$$;

CREATE FUNCTION timescaledb.create_hypertable(relation regclass, dimension jsonb, create_default_indexes boolean DEFAULT true,
    if_not_exists boolean DEFAULT false, migrate_data boolean DEFAULT false) RETURNS TABLE (hypertable_id integer, created boolean)
    LANGUAGE plpgsql AS $$
BEGIN
    created := _timescaledb_create(relation, dimension, create_default_indexes, if_not_exists, migrate_data);
    RETURN QUERY SELECT h.id, created FROM pg_catalog.hypertables h WHERE h.relid = relation::oid;
END $$;

CREATE FUNCTION timescaledb.create_hypertable(relation regclass, time_column_name name, partitioning_column name DEFAULT NULL,
    number_partitions integer DEFAULT NULL, associated_schema_name name DEFAULT NULL, associated_table_prefix name DEFAULT NULL,
    chunk_time_interval text[] DEFAULT NULL, create_default_indexes boolean DEFAULT true, if_not_exists boolean DEFAULT false,
    partitioning_func text DEFAULT NULL, migrate_data boolean DEFAULT false, time_partitioning_func text DEFAULT NULL)
    RETURNS TABLE (hypertable_id integer, schema_name name, table_name name, created boolean) LANGUAGE plpgsql AS $$
BEGIN
    IF associated_schema_name <> '_timescaledb_internal' OR associated_table_prefix IS NOT NULL THEN
        RAISE EXCEPTION 'a schema or a prefix for the names of chunks is not supported' USING ERRCODE = '0A000';
    END IF;
    created := _timescaledb_create(relation, by_range(time_column_name, chunk_time_interval, time_partitioning_func),
        create_default_indexes, if_not_exists, migrate_data);
    IF created AND partitioning_column IS NOT NULL THEN
        PERFORM add_dimension(relation, by_hash(partitioning_column, number_partitions));
        IF create_default_indexes THEN
            EXECUTE format('CREATE INDEX ON %s (%I, %I DESC)', relation::text, partitioning_column, time_column_name);
        END IF;
    END IF;
    RETURN QUERY SELECT h.id, h.schema_name, h.table_name, created FROM pg_catalog.hypertables h WHERE h.relid = relation::oid;
END $$;

-- Hash partitions spread a hypertable over disks, which one file has no use for.
CREATE FUNCTION timescaledb.add_dimension(hypertable regclass, dimension jsonb, if_not_exists boolean DEFAULT false)
    RETURNS TABLE (dimension_id integer, created boolean) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM _timescaledb_name(hypertable);
    IF dimension ->> 'kind' <> 'hash' THEN
        RAISE EXCEPTION 'a second range dimension is not supported' USING ERRCODE = '0A000';
    ELSIF NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = hypertable::oid AND attname = dimension ->> 'column') THEN
        RAISE EXCEPTION 'column "%" does not exist', dimension ->> 'column' USING ERRCODE = '42703';
    END IF;
    RAISE NOTICE 'chunks are divided by time only, not by "%"', dimension ->> 'column';
    RETURN QUERY SELECT NULL::integer, false;
END $$;

CREATE FUNCTION timescaledb.add_dimension(hypertable regclass, column_name name, number_partitions integer DEFAULT NULL,
    chunk_time_interval text[] DEFAULT NULL, partitioning_func text DEFAULT NULL, if_not_exists boolean DEFAULT false)
    RETURNS TABLE (dimension_id integer, created boolean) LANGUAGE sql
    AS 'SELECT * FROM add_dimension($1, CASE WHEN $3 IS NULL THEN by_range($2, $4) ELSE by_hash($2, $3) END)';

CREATE FUNCTION timescaledb.set_chunk_time_interval(hypertable regclass, chunk_time_interval text[], dimension_name name DEFAULT NULL)
    RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF chunk_time_interval[2] IS NULL THEN
        RAISE EXCEPTION 'invalid interval: an explicit interval must be specified' USING ERRCODE = '22023';
    ELSIF dimension_name <> (SELECT time_column FROM pg_catalog.hypertables WHERE relid = hypertable::oid) THEN
        RAISE EXCEPTION 'hypertable "%" does not have a matching dimension', hypertable USING ERRCODE = '22023';
    END IF;
    EXECUTE format('ALTER TABLE %s SET (timescaledb.chunk_interval = %L)', _timescaledb_name(hypertable), chunk_time_interval[2]);
END $$;

CREATE FUNCTION timescaledb.set_integer_now_func(hypertable regclass, integer_now_func regproc, replace_if_exists boolean DEFAULT false)
    RETURNS void LANGUAGE plpgsql STRICT AS $$
DECLARE
    target text := _timescaledb_name(hypertable);
    function_name text := (SELECT format('%I.%I', n.nspname, p.proname) FROM pg_catalog.pg_proc p
        JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace WHERE p.oid = integer_now_func::oid AND p.pronargs = 0 AND p.prorettype IN (20, 21, 23));
BEGIN
    IF function_name IS NULL OR NOT (SELECT is_integer FROM pg_catalog.hypertables WHERE relid = hypertable::oid) THEN
        RAISE EXCEPTION 'a custom time function takes no argument and returns an integer, for a hypertable with integer time' USING ERRCODE = '22023';
    ELSIF NOT replace_if_exists AND _timescaledb_option(hypertable, 'integer_now_func') IS NOT NULL THEN
        RAISE EXCEPTION 'custom time function already set for hypertable "%"', hypertable USING ERRCODE = '42710';
    END IF;
    EXECUTE format('ALTER TABLE %s SET (timescaledb.integer_now_func = %L)', target, function_name);
END $$;

-- A time, or an age, on the scale of `low` and `high` in pg_catalog.hypertable_chunks.
CREATE FUNCTION timescaledb._timescaledb_point(given text[], time_type text) RETURNS numeric LANGUAGE plpgsql STABLE AS $$
DECLARE
    moment timestamptz;
BEGIN
    IF given[2] IS NULL THEN
        RETURN NULL;
    ELSIF given[1] <> 'unknown' AND (given[1] IN ('smallint', 'integer', 'bigint')) <> (time_type IN ('smallint', 'integer', 'bigint')) THEN
        RAISE EXCEPTION 'invalid time argument type "%"', given[1] USING ERRCODE = '22023', HINT = format('Try casting the argument to "%s".', time_type);
    ELSIF time_type IN ('smallint', 'integer', 'bigint') THEN
        RETURN given[2]::bigint;
    END IF;
    IF given[1] = 'interval' THEN
        moment := now() - given[2]::interval;
    ELSE
        moment := given[2]::timestamptz;
    END IF;
    RETURN 1000000 * CASE time_type WHEN 'timestamp with time zone' THEN extract(epoch FROM moment)
        WHEN 'date' THEN extract(epoch FROM moment::date) ELSE extract(epoch FROM moment::timestamp) END;
END $$;

CREATE FUNCTION timescaledb.show_chunks(relation regclass, older_than text[] DEFAULT NULL, newer_than text[] DEFAULT NULL,
    created_before text[] DEFAULT NULL, created_after text[] DEFAULT NULL) RETURNS SETOF regclass LANGUAGE plpgsql STABLE AS $$
DECLARE
    target text := _timescaledb_name(relation);
    kind text := (SELECT time_type FROM pg_catalog.hypertables WHERE relid = relation::oid);
    upper_end numeric := _timescaledb_point(older_than, kind);
    lower_end numeric := _timescaledb_point(newer_than, kind);
    made_before numeric := _timescaledb_point(created_before, 'timestamp with time zone');
    made_after numeric := _timescaledb_point(created_after, 'timestamp with time zone');
BEGIN
    IF coalesce(upper_end, lower_end) IS NOT NULL AND coalesce(made_before, made_after) IS NOT NULL THEN
        RAISE EXCEPTION 'cannot specify "older_than" or "newer_than" together with "created_before" or "created_after"' USING ERRCODE = '22023';
    ELSIF upper_end <= lower_end OR made_before <= made_after THEN
        RAISE EXCEPTION 'invalid time range' USING ERRCODE = '22023', HINT = 'The start of the time range must be before the end.';
    END IF;
    RETURN QUERY SELECT c.relid::regclass FROM pg_catalog.hypertable_chunks c WHERE c.hypertable = relation::oid
        AND (c.high <= upper_end) IS NOT FALSE AND (c.low >= lower_end) IS NOT FALSE
        AND (extract(epoch FROM c.created) * 1000000 < made_before) IS NOT FALSE
        AND (extract(epoch FROM c.created) * 1000000 > made_after) IS NOT FALSE ORDER BY c.low;
END $$;

CREATE FUNCTION timescaledb.drop_chunks(relation regclass, older_than text[] DEFAULT NULL, newer_than text[] DEFAULT NULL,
    "verbose" boolean DEFAULT false, created_before text[] DEFAULT NULL, created_after text[] DEFAULT NULL)
    RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    chosen oid[];
    doomed text[];
    by_age text[];
BEGIN
    IF coalesce(older_than[2], newer_than[2], created_before[2], created_after[2]) IS NULL THEN
        RAISE EXCEPTION 'invalid time range for dropping chunks' USING ERRCODE = '22023',
            HINT = 'At least one of older_than/newer_than or created_before/created_after must be provided.';
    END IF;
    chosen := ARRAY(SELECT chunk::oid FROM show_chunks(relation, older_than, newer_than, created_before, created_after) AS s (chunk));
    -- Queries lock chunks in the order in which they were made.
    SELECT array_agg(c.full_name ORDER BY c.low), array_agg(c.full_name ORDER BY c.relid) INTO doomed, by_age
        FROM pg_catalog.hypertable_chunks c WHERE c.relid IN (SELECT unnest(chosen));
    IF cardinality(doomed) > 0 THEN
        EXECUTE 'DROP TABLE IF EXISTS ' || array_to_string(by_age, ', ');
    END IF;
    RETURN QUERY SELECT unnest(doomed);
END $$;

-- The present of a hypertable on integer time. Its owner chose the function, so this runs as that role.
CREATE FUNCTION timescaledb._timescaledb_present(relation bigint) RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
    present bigint;
BEGIN
    EXECUTE format('SELECT %s()', _timescaledb_option(relation::oid::regclass, 'integer_now_func')::regproc::text) INTO present;
    RETURN present;
END $$;

-- One run of a retention policy. The background task calls it as the hypertable's owner.
CREATE FUNCTION timescaledb._timescaledb_retain(relation regclass) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    age text := _timescaledb_option(relation, 'drop_after');
    present bigint;
BEGIN
    IF age IS NULL THEN
        RETURN (SELECT count(*) FROM drop_chunks(relation, created_before => _timescaledb_option(relation, 'drop_created_before')::interval));
    ELSIF NOT (SELECT is_integer FROM pg_catalog.hypertables WHERE relid = relation::oid) THEN
        RETURN (SELECT count(*) FROM drop_chunks(relation, age::interval));
    END IF;
    present := _timescaledb_present(relation::oid::bigint);
    RETURN (SELECT count(*) FROM drop_chunks(relation, present - age::bigint));
END $$;

-- `kind` and `verb` are the first words of the policy's options. Returns the job's id, or -1 if there is one already.
CREATE FUNCTION timescaledb._timescaledb_add_policy(relation regclass, kind text, verb text, age text[], created_before interval,
    if_not_exists boolean, schedule_interval interval, more text) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    target text := _timescaledb_name(relation);
    is_number boolean := (SELECT is_integer FROM pg_catalog.hypertables WHERE relid = relation::oid);
BEGIN
    IF coalesce(_timescaledb_option(relation, verb || '_after'), _timescaledb_option(relation, verb || '_created_before')) IS NOT NULL THEN
        IF if_not_exists THEN
            RAISE NOTICE '% policy already exists for hypertable "%", skipping', kind, relation;
            RETURN -1;
        END IF;
        RAISE EXCEPTION '% policy already exists for hypertable "%"', kind, relation USING ERRCODE = '42710';
    ELSIF (age[2] IS NULL) = (created_before IS NULL) THEN
        RAISE EXCEPTION 'need to specify one of "%_after" or "%_created_before"', verb, verb USING ERRCODE = '22023';
    ELSIF age[2] IS NOT NULL AND age[1] <> 'unknown' AND age[1] <> ALL (CASE WHEN is_number THEN '{smallint,integer,bigint}' ELSE '{interval}' END::text[]) THEN
        RAISE EXCEPTION 'invalid value for parameter %_after', verb USING ERRCODE = '22023',
            HINT = 'Give an integer for a hypertable with integer time, and an interval for others.';
    ELSIF is_number AND age[2] IS NOT NULL AND _timescaledb_option(relation, 'integer_now_func') IS NULL THEN
        RAISE EXCEPTION 'integer_now function not set' USING ERRCODE = '22023', HINT = 'Call set_integer_now_func first.';
    END IF;
    EXECUTE format('ALTER TABLE %s SET (timescaledb.%s_schedule = %L%s)', target, kind, coalesce(schedule_interval, '1 day'),
        _timescaledb_clause(verb || '_after', age[2]) || _timescaledb_clause(verb || '_created_before', created_before::text) || more);
    RETURN (SELECT 2 * id + CASE kind WHEN 'retention' THEN 0 WHEN 'compression' THEN 1 ELSE 1000000000 END
        FROM pg_catalog.hypertables WHERE relid = relation::oid);
END $$;

CREATE FUNCTION timescaledb._timescaledb_remove_policy(relation regclass, kind text, verb text, if_exists boolean, more text)
    RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    target text := _timescaledb_name(relation);
BEGIN
    IF coalesce(_timescaledb_option(relation, verb || '_after'), _timescaledb_option(relation, verb || '_created_before')) IS NOT NULL THEN
        EXECUTE format('ALTER TABLE %s RESET (timescaledb.%s_schedule, timescaledb.%s_after%s)', target, kind, verb, more);
        RETURN true;
    ELSIF if_exists THEN
        RAISE NOTICE '% policy not found for hypertable "%", skipping', kind, relation;
        RETURN false;
    END IF;
    RAISE EXCEPTION '% policy not found for hypertable "%"', kind, relation USING ERRCODE = '42704';
END $$;

CREATE FUNCTION timescaledb.add_retention_policy(relation regclass, drop_after text[] DEFAULT NULL, if_not_exists boolean DEFAULT false,
    schedule_interval interval DEFAULT NULL, initial_start timestamptz DEFAULT NULL, timezone text DEFAULT NULL,
    drop_created_before interval DEFAULT NULL) RETURNS integer LANGUAGE sql
    AS $$SELECT _timescaledb_add_policy($1, 'retention', 'drop', $2, $7, $3, $4, _timescaledb_clause('retention_start', $5::text))$$;

CREATE FUNCTION timescaledb.remove_retention_policy(relation regclass, if_exists boolean DEFAULT false) RETURNS void LANGUAGE plpgsql STRICT
    AS $$BEGIN PERFORM _timescaledb_remove_policy(relation, 'retention', 'drop', if_exists, ', timescaledb.drop_created_before, timescaledb.retention_start'); END$$;

CREATE FUNCTION timescaledb._timescaledb_set_tier(chunk regclass, tier text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target text := (SELECT full_name FROM pg_catalog.hypertable_chunks WHERE relid = chunk::oid);
BEGIN
    IF target IS NULL THEN
        RAISE EXCEPTION '"%" is not a chunk', chunk USING ERRCODE = '22023';
    END IF;
    EXECUTE format('ALTER TABLE %s SET (tier = %L)', target, tier);
END $$;

CREATE FUNCTION timescaledb.tier_chunk(chunk regclass) RETURNS void LANGUAGE plpgsql STRICT
    AS $$BEGIN PERFORM _timescaledb_set_tier(chunk, 'object'); END$$;

CREATE PROCEDURE timescaledb.untier_chunk(chunk_name text) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM _timescaledb_set_tier(coalesce(to_regclass('_timescaledb_internal.' || quote_ident(chunk_name)), chunk_name::regclass), 'cached');
END $$;

-- One run of a tiering policy. It leaves the chunks alone that name a tier.
CREATE FUNCTION timescaledb._timescaledb_tier(relation regclass) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    age text := _timescaledb_option(relation, 'move_after');
    present bigint;
    chosen oid[];
    chunk oid;
BEGIN
    IF (SELECT is_integer FROM pg_catalog.hypertables WHERE relid = relation::oid) THEN
        present := _timescaledb_present(relation::oid::bigint);
        chosen := ARRAY(SELECT s.it::oid FROM show_chunks(relation, present - age::bigint) AS s (it) WHERE present IS NOT NULL);
    ELSE
        chosen := ARRAY(SELECT s.it::oid FROM show_chunks(relation, age::interval) AS s (it));
    END IF;
    FOREACH chunk IN ARRAY ARRAY(SELECT c.relid FROM pg_catalog.hypertable_chunks c
        WHERE age IS NOT NULL AND c.relid IN (SELECT unnest(chosen)) AND c.own_tier IS NULL ORDER BY c.low) LOOP
        PERFORM _timescaledb_set_tier(chunk::regclass, 'object');
    END LOOP;
END $$;

CREATE FUNCTION timescaledb.add_tiering_policy(hypertable regclass, move_after text[], if_not_exists boolean DEFAULT false)
    RETURNS integer LANGUAGE sql AS $$SELECT _timescaledb_add_policy($1, 'tiering', 'move', $2, NULL, $3, interval '1 hour', '')$$;

CREATE FUNCTION timescaledb.remove_tiering_policy(hypertable regclass, if_exists boolean DEFAULT false) RETURNS boolean LANGUAGE sql STRICT
    AS $$SELECT _timescaledb_remove_policy($1, 'tiering', 'move', $2, '')$$;

-- Storage chooses its own layout, so a compression policy is recorded and does nothing.
CREATE FUNCTION timescaledb.add_compression_policy(hypertable regclass, compress_after text[] DEFAULT NULL, if_not_exists boolean DEFAULT false,
    schedule_interval interval DEFAULT NULL, initial_start timestamptz DEFAULT NULL, timezone text DEFAULT NULL,
    compress_created_before interval DEFAULT NULL) RETURNS integer LANGUAGE sql
    AS $$SELECT _timescaledb_add_policy($1, 'compression', 'compress', $2, $7, $3, $4, '')$$;

CREATE FUNCTION timescaledb.remove_compression_policy(hypertable regclass, if_exists boolean DEFAULT false) RETURNS boolean LANGUAGE sql STRICT
    AS $$SELECT _timescaledb_remove_policy($1, 'compression', 'compress', $2, ', timescaledb.compress_created_before')$$;

CREATE PROCEDURE timescaledb.add_columnstore_policy(hypertable regclass, after text[] DEFAULT NULL, if_not_exists boolean DEFAULT false,
    schedule_interval interval DEFAULT NULL, initial_start timestamptz DEFAULT NULL, timezone text DEFAULT NULL,
    created_before interval DEFAULT NULL) LANGUAGE plpgsql
    AS $$BEGIN PERFORM _timescaledb_add_policy(hypertable, 'compression', 'compress', after, created_before, if_not_exists, schedule_interval, ''); END$$;

CREATE PROCEDURE timescaledb.remove_columnstore_policy(hypertable regclass, if_exists boolean DEFAULT false) LANGUAGE plpgsql
    AS $$BEGIN PERFORM remove_compression_policy(hypertable, if_exists); END$$;

CREATE FUNCTION timescaledb.compress_chunk(uncompressed_chunk regclass, if_not_compressed boolean DEFAULT true, recompress boolean DEFAULT false)
    RETURNS regclass LANGUAGE plpgsql STRICT AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.hypertable_chunks WHERE relid = uncompressed_chunk::oid) THEN
        RAISE EXCEPTION '"%" is not a chunk', uncompressed_chunk USING ERRCODE = '22023';
    END IF;
    RETURN uncompressed_chunk;
END $$;

CREATE FUNCTION timescaledb.decompress_chunk(uncompressed_chunk regclass, if_compressed boolean DEFAULT true) RETURNS regclass
    LANGUAGE sql STRICT AS 'SELECT compress_chunk($1)';

CREATE PROCEDURE timescaledb.run_job(job_id integer) LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM timescaledb_information.jobs j WHERE j.job_id = run_job.job_id) THEN
        RAISE EXCEPTION 'job % not found', job_id USING ERRCODE = '42704';
    END IF;
    PERFORM _timescaledb_retain(relid::regclass) FROM pg_catalog.hypertables WHERE 2 * id = job_id;
    PERFORM _timescaledb_tier(relid::regclass) FROM pg_catalog.hypertables WHERE 2 * id + 1000000000 = job_id;
END $$;

CREATE FUNCTION timescaledb.chunks_detailed_size(hypertable regclass) RETURNS TABLE (chunk_schema name, chunk_name name, table_bytes bigint,
    index_bytes bigint, toast_bytes bigint, total_bytes bigint, node_name name) LANGUAGE sql STABLE STRICT
    AS $$SELECT '_timescaledb_internal'::name, c.chunk_name, s.own_bytes, s.index_bytes, 0::bigint, s.total_bytes, NULL::name
    FROM pg_catalog.hypertable_chunks c JOIN orrery.relation_sizes s ON s.oid = c.relid::bigint WHERE c.hypertable = $1::oid ORDER BY c.low$$;

CREATE FUNCTION timescaledb.hypertable_detailed_size(hypertable regclass) RETURNS TABLE (table_bytes bigint, index_bytes bigint,
    toast_bytes bigint, total_bytes bigint, node_name name) LANGUAGE sql STABLE STRICT
    AS 'SELECT coalesce(sum(s.table_bytes), 0)::bigint, coalesce(sum(s.index_bytes), 0)::bigint, 0::bigint, coalesce(sum(s.total_bytes), 0)::bigint,
    NULL::name FROM chunks_detailed_size($1) s HAVING _timescaledb_option($1, ''hypertable'') IS NOT NULL';

CREATE FUNCTION timescaledb.hypertable_size(hypertable regclass) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT total_bytes FROM hypertable_detailed_size($1)';

CREATE FUNCTION timescaledb.approximate_row_count(relation regclass) RETURNS bigint LANGUAGE sql STABLE STRICT
    AS 'SELECT coalesce(sum(n_live_tup), 0)::bigint FROM pg_catalog.pg_stat_all_tables
    WHERE relid = $1::oid OR relid IN (SELECT c.relid FROM pg_catalog.hypertable_chunks c WHERE c.hypertable = $1::oid)';
