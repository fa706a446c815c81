-- Large objects (docs/reference/large-objects.md). The rules are those of catalog.sql, and these:
--
-- * The objects are rows of two tables, which the first of them creates. A page that is missing or short reads as zeros.
-- * The statements here reach relations with a superuser's privileges, while `current_user` stays the caller. Every role can call every
--   function, so each one that touches an object calls `pg_lo_check` first.
-- * A descriptor is a setting that is local to the transaction: the object, the position and the mode. It proves no right.

-- UNLOGGED only keeps the tables out of publications. Row security without a policy keeps out pg_read_all_data and pg_write_all_data.
CREATE FUNCTION pg_catalog.pg_lo_create_storage() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
    IF to_regclass('pg_large_objects.pages') IS NOT NULL THEN RETURN; END IF;
    EXECUTE 'CREATE SCHEMA pg_large_objects;
        CREATE UNLOGGED TABLE pg_large_objects.objects (loid bigint PRIMARY KEY, owner regrole NOT NULL);
        CREATE UNLOGGED TABLE pg_large_objects.pages (loid bigint REFERENCES pg_large_objects.objects ON DELETE CASCADE, pageno bigint,
            data bytea NOT NULL, PRIMARY KEY (loid, pageno));
        ALTER TABLE pg_large_objects.objects ENABLE ROW LEVEL SECURITY;
        ALTER TABLE pg_large_objects.pages ENABLE ROW LEVEL SECURITY;
        GRANT USAGE ON SCHEMA pg_large_objects TO PUBLIC';
EXCEPTION WHEN duplicate_schema THEN
    -- Another transaction was first.
    RETURN;
END$$;

-- Once the schema exists, these take the place of the empty relations in pg_catalog.
CREATE VIEW pg_large_objects.pg_largeobject AS SELECT loid::oid, pageno::integer, data FROM pg_large_objects.pages;
CREATE VIEW pg_large_objects.pg_largeobject_metadata AS SELECT loid::oid AS oid,
    CASE WHEN pg_get_userbyid(owner) IS NULL THEN 10::oid ELSE owner::oid END AS lomowner, NULL::text[] AS lomacl FROM pg_large_objects.objects;

CREATE FUNCTION pg_catalog.pg_lo_check(object bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE is_owner boolean;
BEGIN
    IF to_regclass('pg_large_objects.pages') IS NOT NULL THEN
        -- What a dropped role has left belongs to the built-in superuser.
        SELECT pg_has_role(owner, 'USAGE') OR pg_has_role(10, 'USAGE') INTO is_owner FROM pg_large_objects.objects WHERE loid = object;
    END IF;
    IF NOT FOUND THEN RAISE 'large object % does not exist', object USING ERRCODE = '42704'; END IF;
    IF is_owner IS NOT TRUE THEN RAISE 'permission denied for large object %', object USING ERRCODE = '42501'; END IF;
END$$;

CREATE FUNCTION pg_catalog.pg_lo_check_position(place bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF place NOT BETWEEN 0 AND 4398046509056 THEN RAISE 'invalid position in a large object: %', place USING ERRCODE = '22023'; END IF;
END$$;

CREATE FUNCTION pg_catalog.pg_lo_size(object bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE size bigint;
BEGIN
    PERFORM pg_lo_check(object);
    SELECT pageno * 2048 + length(data) INTO size FROM pg_large_objects.pages WHERE loid = object ORDER BY pageno DESC LIMIT 1;
    RETURN coalesce(size, 0);
END$$;

CREATE FUNCTION pg_catalog.pg_lo_padded(bytes bytea, size integer) RETURNS bytea LANGUAGE sql IMMUTABLE
    AS $$SELECT bytes || decode(repeat('00', size - length(bytes)), 'hex')$$;

-- ALTER LARGE OBJECT. Like other changes of owner, it passes where nobody could be kept out, so that a dump loads without its roles.
CREATE FUNCTION pg_catalog.pg_lo_set_owner(object oid, role_name text) RETURNS void LANGUAGE plpgsql STRICT AS $$
BEGIN
    PERFORM pg_lo_check(object);
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE oid >= 16384 OR rolname = role_name) THEN
        RAISE NOTICE 'role "%" does not exist, skipping: this database has no roles of its own', role_name;
    ELSIF pg_has_role(quote_ident(role_name)::regrole, 'SET') THEN
        UPDATE pg_large_objects.objects SET owner = quote_ident(role_name)::regrole WHERE loid = object;
    ELSE
        RAISE 'must be member of role "%"', role_name USING ERRCODE = '42501';
    END IF;
END$$;

CREATE FUNCTION pg_catalog.lo_create(wanted oid) RETURNS oid LANGUAGE plpgsql STRICT AS $$
DECLARE object bigint := wanted;
BEGIN
    PERFORM pg_lo_create_storage();
    LOOP
        -- A sequence would change the caller's lastval(), and random() would change what follows from its setseed().
        IF wanted = 0 THEN object := (1 << 30) + ('x' || gen_random_uuid()::char(8))::bit(30)::integer; END IF;
        INSERT INTO pg_large_objects.objects VALUES (object, quote_ident(current_user)::regrole) ON CONFLICT DO NOTHING;
        IF FOUND THEN RETURN object; END IF;
        IF wanted <> 0 THEN RAISE 'large object % already exists', object USING ERRCODE = '23505'; END IF;
    END LOOP;
END$$;

CREATE FUNCTION pg_catalog.lo_creat(integer) RETURNS oid LANGUAGE plpgsql STRICT AS $$BEGIN RETURN lo_create(0); END$$;

CREATE FUNCTION pg_catalog.lo_from_bytea(wanted oid, bytes bytea) RETURNS oid LANGUAGE plpgsql STRICT
    AS $$DECLARE object oid := lo_create(wanted); BEGIN PERFORM lo_put(object, 0, bytes); RETURN object; END$$;

CREATE FUNCTION pg_catalog.lo_unlink(object oid) RETURNS integer LANGUAGE plpgsql STRICT AS $$
BEGIN
    PERFORM pg_lo_check(object);
    DELETE FROM pg_large_objects.objects WHERE loid = object;
    -- The foreign key does not cascade under session_replication_role, and the next owner of the number would get the pages.
    DELETE FROM pg_large_objects.pages WHERE loid = object;
    RETURN 1;
END$$;

CREATE FUNCTION pg_catalog.lo_get(object oid) RETURNS bytea LANGUAGE plpgsql STRICT AS $$BEGIN RETURN lo_get(object, 0, 2147483647); END$$;

CREATE FUNCTION pg_catalog.lo_get(object oid, place bigint, wanted integer) RETURNS bytea LANGUAGE plpgsql STRICT AS $$
DECLARE size bigint := least(wanted, pg_lo_size(object) - place); bytes bytea;
BEGIN
    PERFORM pg_lo_check_position(place);
    IF wanted < 0 THEN RAISE 'requested length cannot be negative' USING ERRCODE = '22023'; END IF;
    IF size >= 1 << 30 THEN RAISE 'large object read request is too large' USING ERRCODE = '54000'; END IF;
    IF size <= 0 THEN RETURN ''; END IF;
    SELECT string_agg(pg_lo_padded(coalesce(data, ''), 2048)::bytea, ''::bytea ORDER BY number) INTO bytes
        FROM generate_series(place / 2048, (place + size - 1) / 2048) AS number LEFT JOIN pg_large_objects.pages
        ON loid = object AND pageno = number AND pageno BETWEEN place / 2048 AND (place + size - 1) / 2048;
    RETURN substr(bytes, (place % 2048)::integer + 1, size::integer);
END$$;

CREATE FUNCTION pg_catalog.lo_put(object oid, place bigint, bytes bytea) RETURNS void LANGUAGE plpgsql STRICT AS $$
DECLARE skipped integer; part bytea;
BEGIN
    PERFORM pg_lo_check(object), pg_lo_check_position(place), pg_lo_check_position(place + length(bytes));
    -- Each page copies the rest of the value, so a long one is halved first.
    IF length(bytes) > 65536 THEN
        PERFORM lo_put(object, place, substr(bytes, 1, length(bytes) / 2));
        PERFORM lo_put(object, place + length(bytes) / 2, substr(bytes, length(bytes) / 2 + 1));
        RETURN;
    END IF;
    WHILE length(bytes) > 0 LOOP
        skipped := place % 2048;
        part := substr(bytes, 1, 2048 - skipped);
        INSERT INTO pg_large_objects.pages VALUES (object, place / 2048, pg_lo_padded('', skipped) || part) ON CONFLICT (loid, pageno)
            DO UPDATE SET data = overlay(pg_lo_padded(pages.data, skipped) PLACING part FROM skipped + 1);
        place := place + length(part);
        bytes := substr(bytes, length(part) + 1);
    END LOOP;
END$$;

CREATE FUNCTION pg_catalog.pg_lo_descriptor(fd integer, writes boolean) RETURNS bigint[] LANGUAGE plpgsql AS $$
DECLARE opened bigint[] := nullif(current_setting('pg_large_objects.fd' || fd, true), '');
BEGIN
    IF opened IS NULL THEN RAISE 'invalid large-object descriptor: %', fd USING ERRCODE = '42704'; END IF;
    IF writes AND opened[3] & 131072 = 0 THEN
        RAISE 'large object descriptor % was not opened for writing', fd USING ERRCODE = '55000';
    END IF;
    RETURN opened;
END$$;

CREATE FUNCTION pg_catalog.pg_lo_set_descriptor(fd integer, opened bigint[]) RETURNS void LANGUAGE plpgsql
    AS $$BEGIN PERFORM set_config('pg_large_objects.fd' || fd, coalesce(opened::text, ''), true); END$$;

-- In a mode, 131072 is INV_WRITE and 262144 is INV_READ.
CREATE FUNCTION pg_catalog.lo_open(object oid, mode integer) RETURNS integer LANGUAGE plpgsql STRICT AS $$
DECLARE fd integer := 0;
BEGIN
    IF mode & (131072 | 262144) = 0 THEN RAISE 'invalid flags for opening a large object: %', mode USING ERRCODE = '22023'; END IF;
    PERFORM pg_lo_check(object);
    WHILE current_setting('pg_large_objects.fd' || fd, true) <> '' LOOP fd := fd + 1; END LOOP;
    PERFORM pg_lo_set_descriptor(fd, ARRAY[object::bigint, 0, mode]);
    RETURN fd;
END$$;

CREATE FUNCTION pg_catalog.lo_close(fd integer) RETURNS integer LANGUAGE plpgsql STRICT
    AS $$BEGIN PERFORM pg_lo_descriptor(fd, false); PERFORM pg_lo_set_descriptor(fd, NULL); RETURN 0; END$$;

CREATE FUNCTION pg_catalog.loread(fd integer, wanted integer) RETURNS bytea LANGUAGE plpgsql STRICT AS $$
DECLARE opened bigint[] := pg_lo_descriptor(fd, false); bytes bytea := lo_get(opened[1], opened[2], greatest(wanted, 0));
BEGIN
    opened[2] := opened[2] + length(bytes);
    PERFORM pg_lo_set_descriptor(fd, opened);
    RETURN bytes;
END$$;

CREATE FUNCTION pg_catalog.lowrite(fd integer, bytes bytea) RETURNS integer LANGUAGE plpgsql STRICT AS $$
DECLARE opened bigint[] := pg_lo_descriptor(fd, true);
BEGIN
    PERFORM lo_put(opened[1], opened[2], bytes);
    opened[2] := opened[2] + length(bytes);
    PERFORM pg_lo_set_descriptor(fd, opened);
    RETURN length(bytes);
END$$;

CREATE FUNCTION pg_catalog.lo_lseek64(fd integer, distance bigint, whence integer) RETURNS bigint LANGUAGE plpgsql STRICT AS $$
DECLARE opened bigint[] := pg_lo_descriptor(fd, false);
BEGIN
    IF whence NOT IN (0, 1, 2) THEN RAISE 'invalid whence setting: %', whence USING ERRCODE = '22023'; END IF;
    opened[2] := distance + CASE whence WHEN 0 THEN 0 WHEN 1 THEN opened[2] ELSE pg_lo_size(opened[1]) END;
    PERFORM pg_lo_check_position(opened[2]);
    PERFORM pg_lo_set_descriptor(fd, opened);
    RETURN opened[2];
END$$;

CREATE FUNCTION pg_catalog.lo_truncate64(fd integer, size bigint) RETURNS integer LANGUAGE plpgsql STRICT AS $$
DECLARE object bigint := (pg_lo_descriptor(fd, true))[1]; rest integer := size % 2048;
BEGIN
    PERFORM pg_lo_check(object), pg_lo_check_position(size);
    DELETE FROM pg_large_objects.pages WHERE loid = object AND pageno > size / 2048;
    -- The last page marks the end, even if it is empty.
    INSERT INTO pg_large_objects.pages VALUES (object, size / 2048, pg_lo_padded('', rest)) ON CONFLICT (loid, pageno)
        DO UPDATE SET data = substr(pg_lo_padded(pages.data, rest), 1, rest);
    RETURN 0;
END$$;

CREATE FUNCTION pg_catalog.lo_tell64(integer) RETURNS bigint LANGUAGE plpgsql STRICT AS $$BEGIN RETURN (pg_lo_descriptor($1, false))[2]; END$$;
CREATE FUNCTION pg_catalog.lo_tell(integer) RETURNS integer LANGUAGE plpgsql STRICT AS $$BEGIN RETURN lo_tell64($1); END$$;
CREATE FUNCTION pg_catalog.lo_lseek(integer, integer, integer) RETURNS integer LANGUAGE plpgsql STRICT
    AS $$BEGIN RETURN lo_lseek64($1, $2, $3); END$$;
CREATE FUNCTION pg_catalog.lo_truncate(integer, integer) RETURNS integer LANGUAGE plpgsql STRICT AS $$BEGIN RETURN lo_truncate64($1, $2); END$$;
