-- Functions by which dumps and migration tools inspect a database. The rules are those of catalog.sql.

CREATE FUNCTION pg_catalog.system_user() RETURNS text LANGUAGE plpgsql STABLE
    AS $$BEGIN RETURN nullif(current_setting('orrery.system_user'), ''); END$$;

CREATE FUNCTION pg_catalog.pg_basetype(regtype) RETURNS regtype LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE below bigint := (SELECT typbasetype FROM pg_catalog.pg_type WHERE oid = $1);
BEGIN
    IF below = 0 THEN RETURN $1; END IF;
    RETURN pg_basetype(below);
END$$;

CREATE FUNCTION pg_catalog.pg_sequence_last_value(regclass) RETURNS bigint LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE relation record;
BEGIN
    SELECT nspname, relname INTO relation FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
        WHERE c.oid = $1 AND relkind = 'S';
    IF NOT FOUND THEN RAISE '"%" is not a sequence', $1 USING ERRCODE = '42809'; END IF;
    RETURN (SELECT last_value FROM pg_catalog.pg_sequences WHERE schemaname = relation.nspname AND sequencename = relation.relname);
END$$;

-- pg_dump calls it for every sequence, so one that may not be read gives NULLs.
CREATE FUNCTION pg_catalog.pg_get_sequence_data(regclass, OUT last_value bigint, OUT is_called boolean) RETURNS record
    LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_class WHERE oid = $1 AND relkind = 'S' AND has_sequence_privilege(oid, 'SELECT')
        AND has_schema_privilege(relnamespace, 'USAGE')) THEN
        EXECUTE 'SELECT last_value, is_called FROM ' || $1::text INTO last_value, is_called;
    END IF;
END$$;

-- Statistics come from the rows here, so there is nothing to clear. The binder has `pg_restore_relation_stats` and its twin.
CREATE FUNCTION pg_catalog.pg_clear_relation_stats(schemaname text, relname text) RETURNS void LANGUAGE plpgsql AS $$BEGIN END$$;
CREATE FUNCTION pg_catalog.pg_clear_attribute_stats(schemaname text, relname text, attname text, inherited boolean) RETURNS void
    LANGUAGE plpgsql AS $$BEGIN END$$;

-- A snapshot is a commit time here, and tells no transaction's number. Definitions may name these; a call fails.
CREATE FUNCTION pg_catalog.pg_current_snapshot() RETURNS pg_snapshot LANGUAGE plpgsql STABLE
    AS $$BEGIN RAISE 'pg_current_snapshot is not supported' USING ERRCODE = '0A000'; END$$;
CREATE FUNCTION pg_catalog.txid_current_snapshot() RETURNS txid_snapshot LANGUAGE plpgsql STABLE
    AS $$BEGIN RAISE 'txid_current_snapshot is not supported' USING ERRCODE = '0A000'; END$$;

-- A type with its schema, unless the standard names it.
CREATE FUNCTION pg_catalog.pg_type_identity(bigint) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT CASE WHEN typcategory = 'A' AND left(typname, 1) = '_' THEN pg_type_identity(typelem) || '[]'
        WHEN typnamespace = 11 AND (typname IN ('bit', 'interval', 'numeric') OR format_type(t.oid, NULL) <> quote_ident(typname))
        THEN format_type(t.oid, NULL) ELSE format('%I.%I', nspname, typname) END
        FROM pg_catalog.pg_type t JOIN pg_catalog.pg_namespace n ON n.oid = typnamespace WHERE t.oid = $1);
END$$;

CREATE FUNCTION pg_catalog.pg_identify_object(classid oid, objid oid, objsubid integer, OUT type text, OUT schema text, OUT name text,
    OUT identity text) RETURNS record LANGUAGE plpgsql STABLE STRICT AS $$
-- The identity of a part of a relation ends in that relation's.
DECLARE space bigint; relation bigint; kind text;
BEGIN
    CASE classid::regclass::text
    WHEN 'pg_class' THEN
        SELECT relkind, relnamespace, relname INTO kind, space, name FROM pg_catalog.pg_class WHERE oid = objid;
        type := CASE kind WHEN 'r' THEN 'table' WHEN 'p' THEN 'table' WHEN 'i' THEN 'index' WHEN 'I' THEN 'index' WHEN 'S' THEN 'sequence'
            WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' WHEN 'c' THEN 'composite type' ELSE 'relation' END;
        IF objsubid <> 0 AND kind IS NOT NULL THEN
            type := type || ' column';
            SELECT (pg_identify_object(classid, objid, 0)).identity || '.' || quote_ident(attname) INTO identity
                FROM pg_catalog.pg_attribute WHERE attrelid = objid AND attnum = objsubid;
            IF NOT FOUND THEN name := NULL; RETURN; END IF;
        END IF;
    WHEN 'pg_type' THEN
        type := 'type';
        SELECT typnamespace, typname, pg_type_identity(oid) INTO space, name, identity FROM pg_catalog.pg_type WHERE oid = objid;
    WHEN 'pg_proc' THEN
        SELECT prokind, pronamespace, format('%I.%I(%s)', nspname, proname,
            array_to_string(ARRAY(SELECT pg_type_identity(argument) FROM unnest(proargtypes) AS argument), ',')) INTO kind, space, identity
            FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = pronamespace WHERE p.oid = objid;
        type := CASE kind WHEN 'f' THEN 'function' WHEN 'p' THEN 'procedure' WHEN 'a' THEN 'aggregate' ELSE 'routine' END;
    WHEN 'pg_operator' THEN
        type := 'operator';
        SELECT oprnamespace, format('%I.%s(%s,%s)', nspname, oprname, coalesce(pg_type_identity(oprleft), 'NONE'), pg_type_identity(oprright))
            INTO space, identity FROM pg_catalog.pg_operator o JOIN pg_catalog.pg_namespace n ON n.oid = oprnamespace WHERE o.oid = objid;
    WHEN 'pg_cast' THEN
        type := 'cast';
        SELECT format('(%s AS %s)', pg_type_identity(castsource), pg_type_identity(casttarget)) INTO identity
            FROM pg_catalog.pg_cast WHERE oid = objid;
    WHEN 'pg_constraint' THEN
        SELECT connamespace, conrelid, format('%I on %s', conname, pg_type_identity(contypid)) INTO space, relation, identity
            FROM pg_catalog.pg_constraint WHERE oid = objid;
        type := CASE WHEN relation = 0 THEN 'domain constraint' WHEN relation <> 0 THEN 'table constraint' ELSE 'constraint' END;
    WHEN 'pg_attrdef' THEN
        type := 'default value';
        SELECT 'for ' || (pg_identify_object(1259, adrelid, adnum)).identity INTO identity FROM pg_catalog.pg_attrdef WHERE oid = objid;
    WHEN 'pg_rewrite' THEN
        type := 'rule';
        SELECT ev_class, format('%I on ', rulename) INTO relation, identity FROM pg_catalog.pg_rewrite WHERE oid = objid;
    WHEN 'pg_trigger' THEN
        type := 'trigger';
        SELECT tgrelid, format('%I on ', tgname) INTO relation, identity FROM pg_catalog.pg_trigger WHERE oid = objid;
    WHEN 'pg_policy' THEN
        type := 'policy';
        SELECT polrelid, format('%I on ', polname) INTO relation, identity FROM pg_catalog.pg_policy WHERE oid = objid;
    WHEN 'pg_collation' THEN
        type := 'collation';
        SELECT collnamespace, collname INTO space, name FROM pg_catalog.pg_collation WHERE oid = objid;
    WHEN 'pg_ts_config' THEN
        type := 'text search configuration';
        SELECT cfgnamespace, cfgname INTO space, name FROM pg_catalog.pg_ts_config WHERE oid = objid;
    WHEN 'pg_ts_dict' THEN
        type := 'text search dictionary';
        SELECT dictnamespace, dictname INTO space, name FROM pg_catalog.pg_ts_dict WHERE oid = objid;
    WHEN 'pg_namespace' THEN type := 'schema'; SELECT nspname INTO name FROM pg_catalog.pg_namespace WHERE oid = objid;
    WHEN 'pg_extension' THEN type := 'extension'; SELECT extname INTO name FROM pg_catalog.pg_extension WHERE oid = objid;
    WHEN 'pg_language' THEN type := 'language'; SELECT lanname INTO name FROM pg_catalog.pg_language WHERE oid = objid;
    WHEN 'pg_publication' THEN type := 'publication'; SELECT pubname INTO name FROM pg_catalog.pg_publication WHERE oid = objid;
    WHEN 'pg_database' THEN type := 'database'; SELECT datname INTO name FROM pg_catalog.pg_database WHERE oid = objid;
    WHEN 'pg_authid' THEN type := 'role'; name := pg_get_userbyid(objid);
    ELSE RAISE 'pg_identify_object of % is not supported', classid::regclass USING ERRCODE = '0A000';
    END CASE;
    SELECT quote_ident(nspname) INTO schema FROM pg_catalog.pg_namespace WHERE oid = space;
    name := quote_ident(name);
    IF relation <> 0 THEN identity := identity || (pg_identify_object(1259, relation, 0)).identity; END IF;
    identity := coalesce(identity, schema || '.' || name, name);
END$$;
