-- Publications, replication slots and senders. `pg_published`, `pg_slots` and `pg_senders` have the rows.

CREATE VIEW pg_catalog.pg_publication_tables AS SELECT p.pubname, n.nspname AS schemaname, c.relname AS tablename,
    (SELECT array_agg(a.attname ORDER BY a.attnum) FROM pg_catalog.pg_attribute a
        WHERE a.attrelid = p.relid AND a.attnum > 0 AND NOT a.attisdropped AND (p.attrs IS NULL OR a.attnum = ANY (p.attrs))) AS attnames,
    p.qual AS rowfilter
    FROM pg_catalog.pg_published p JOIN pg_catalog.pg_class c ON c.oid = p.relid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace;

CREATE FUNCTION pg_catalog.pg_get_publication_tables(text, OUT relid oid, OUT attrs int2vector, OUT qual text)
    RETURNS SETOF record LANGUAGE sql STABLE AS 'SELECT p.relid, p.attrs, p.qual FROM pg_catalog.pg_published p WHERE p.pubname = $1';

CREATE FUNCTION pg_catalog.pg_relation_is_publishable(regclass) RETURNS boolean LANGUAGE sql STABLE
    AS $$SELECT relkind IN ('r', 'p') AND relpersistence = 'p' AND relnamespace <> 11 FROM pg_catalog.pg_class WHERE oid = $1$$;

CREATE FUNCTION pg_catalog.pg_get_replica_identity_index(regclass) RETURNS regclass LANGUAGE sql STABLE
    AS $$SELECT i.indexrelid::regclass FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indrelid
        WHERE c.oid = $1 AND (i.indisreplident OR i.indisprimary AND c.relreplident = 'd')$$;

-- A position is a text here. Both halves have a fixed width, so the texts order as the positions do.
CREATE FUNCTION pg_catalog.pg_lsn_text(bigint) RETURNS text LANGUAGE sql IMMUTABLE STRICT
    AS $$SELECT upper(overlay(lpad(to_hex($1), 14, '0') PLACING '/' FROM 7 FOR 0))$$;

CREATE VIEW pg_catalog.pg_replication_slots AS SELECT slot_name, 'pgoutput'::name AS plugin, 'logical'::text AS slot_type,
    (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()) AS datoid, current_database()::name AS database,
    is_temporary AS temporary, pid IS NOT NULL AS active, pid AS active_pid, NULL::bigint AS xmin, NULL::bigint AS catalog_xmin,
    pg_lsn_text(restart) AS restart_lsn, pg_lsn_text(confirmed) AS confirmed_flush_lsn, wal_status, safe_wal_size, false AS two_phase,
    NULL::text AS "18:two_phase_at", NULL::timestamptz AS "18:inactive_since", false AS "18:conflicting",
    CASE wal_status WHEN 'lost' THEN 'wal_removed' END AS "18:invalidation_reason", false AS "18:failover", false AS "18:synced"
    FROM pg_catalog.pg_slots;

-- These have effects, which inlining a body in SQL would repeat or leave out.
CREATE FUNCTION pg_catalog.pg_create_logical_replication_slot(INOUT slot_name name, plugin name, temporary boolean DEFAULT false,
    twophase boolean DEFAULT false, OUT lsn text) RETURNS record LANGUAGE plpgsql VOLATILE STRICT
    AS $$DECLARE reached bigint; BEGIN SELECT pg_slot_create($1, $2, $3, $4) INTO reached; lsn := pg_lsn_text(reached); END$$;

CREATE FUNCTION pg_catalog.pg_replication_slot_advance(INOUT slot_name name, upto_lsn text, OUT end_lsn text)
    RETURNS record LANGUAGE plpgsql VOLATILE STRICT
    AS $$DECLARE reached bigint; BEGIN SELECT pg_slot_advance($1, $2) INTO reached; end_lsn := pg_lsn_text(reached); END$$;

CREATE FUNCTION pg_catalog.pg_logical_slot_peek_binary_changes(slot_name name, upto_lsn text, upto_nchanges integer, VARIADIC options text[],
    OUT lsn text, OUT xid bigint, OUT data bytea) RETURNS SETOF record LANGUAGE plpgsql VOLATILE
    AS $$BEGIN PERFORM pg_slot_decode($1, coalesce($2, 'FFFFFFFF/FFFFFFFF'), coalesce($3, 0), $4, false);
        RETURN QUERY SELECT pg_lsn_text(d.lsn), d.xid, d.data FROM pg_catalog.pg_decoded d; END$$;

CREATE FUNCTION pg_catalog.pg_logical_slot_get_binary_changes(slot_name name, upto_lsn text, upto_nchanges integer, VARIADIC options text[],
    OUT lsn text, OUT xid bigint, OUT data bytea) RETURNS SETOF record LANGUAGE plpgsql VOLATILE
    AS $$BEGIN PERFORM pg_slot_decode($1, coalesce($2, 'FFFFFFFF/FFFFFFFF'), coalesce($3, 0), $4, true);
        RETURN QUERY SELECT pg_lsn_text(d.lsn), d.xid, d.data FROM pg_catalog.pg_decoded d; END$$;

-- A cluster's other nodes, then subscribers. Only the time of a node's last commit is known, so where positions are those of the change
-- log, it has one only when it has caught up.
CREATE VIEW pg_catalog.pg_stat_replication AS SELECT node AS pid, NULL::oid AS usesysid, NULL::name AS usename,
    'node' || node::text AS application_name, substring(address FROM '^([0-9]+(?:[.][0-9]+){3}):')::inet AS client_addr,
    substring(address FROM '^(.*):') AS client_hostname, substring(address FROM '[0-9]+$')::integer AS client_port,
    NULL::timestamptz AS backend_start, NULL::bigint AS backend_xmin,
    CASE flow WHEN 'replicate' THEN 'streaming' WHEN 'snapshot' THEN 'backup' ELSE 'catchup' END AS state,
    lsn AS sent_lsn, lsn AS write_lsn, lsn AS flush_lsn, lsn AS replay_lsn,
    NULL::interval AS write_lag, NULL::interval AS flush_lag, NULL::interval AS replay_lag, (role = 'follower')::integer AS sync_priority,
    CASE role WHEN 'follower' THEN 'quorum' ELSE 'async' END AS sync_state, NULL::timestamptz AS reply_time
    FROM (SELECT timed.*, pg_lsn_text(CASE WHEN change_position IS NULL THEN micros WHEN micros >= log_position THEN change_position END) AS lsn
        FROM (SELECT *, (extract(epoch FROM applied_time) * 1000000)::bigint AS micros FROM orrery.cluster) AS timed,
            pg_catalog.pg_process) AS members
    WHERE flow IS NOT NULL AND is_heard AND NOT is_this
    UNION ALL SELECT s.pid, a.usesysid, a.usename, a.application_name, a.client_addr, a.client_hostname, a.client_port, a.backend_start, NULL,
        s.state, pg_lsn_text(sent), pg_lsn_text(written), pg_lsn_text(flushed), pg_lsn_text(replayed), write_lag, flush_lag, replay_lag,
        0, 'async', reply_time
    FROM pg_catalog.pg_senders s JOIN pg_catalog.pg_stat_activity a ON a.pid = s.pid;
