-- The extension tablefunc. The binder fills the parameter column_types from the column definition list, and makes those columns of the texts.

-- The Box-Muller transform.
CREATE FUNCTION tablefunc.normal_rand(integer, float8, float8) RETURNS SETOF float8 LANGUAGE plpgsql VOLATILE STRICT AS $$
BEGIN
    IF $1 < 0 THEN RAISE 'number of rows cannot be negative' USING ERRCODE = '22023'; END IF;
    RETURN QUERY SELECT $2 + $3 * sqrt(-2 * ln(1 - random())) * cos(2 * pi() * random()) FROM generate_series(1, $1);
END$$;

-- Consecutive rows of one name fill the columns from the left.
CREATE FUNCTION tablefunc.pg_crosstab(source text, types text[]) RETURNS SETOF text[] LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    given record; fields text[]; result text[];
BEGIN
    FOR given IN EXECUTE source LOOP
        IF result IS NULL THEN
            fields := pg_field_types(given);
            IF cardinality(fields) <> 3 THEN
                RAISE 'invalid crosstab source data query' USING ERRCODE = '22023', DETAIL = 'It must give a row name, a category and a value.';
            ELSIF cardinality(types) < 2 OR types[1] <> fields[1] OR fields[3] <> ANY (types[2:]) THEN
                RAISE 'invalid crosstab return type' USING ERRCODE = '42804', DETAIL = 'It must have the types of the row name and the values.';
            END IF;
        END IF;
        fields := pg_field_texts(given);
        IF result IS NULL OR result[1] IS DISTINCT FROM fields[1] THEN
            IF result IS NOT NULL THEN RETURN NEXT result; END IF;
            result := ARRAY[fields[1], fields[3]];
        ELSIF cardinality(result) < cardinality(types) THEN
            result := array_append(result, fields[3]);
        END IF;
    END LOOP;
    IF result IS NOT NULL THEN RETURN NEXT result; END IF;
END$$;

CREATE FUNCTION tablefunc.crosstab(text, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_crosstab($1, column_types); END$$;
CREATE FUNCTION tablefunc.crosstab(text, integer, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_crosstab($1, column_types); END$$;
CREATE FUNCTION tablefunc.crosstab2(text) RETURNS TABLE (row_name text, category_1 text, category_2 text)
    LANGUAGE sql STABLE STRICT AS 'SELECT t[1], t[2], t[3] FROM pg_catalog.pg_crosstab($1, array_fill(''text''::text, ARRAY[3])) t';
CREATE FUNCTION tablefunc.crosstab3(text) RETURNS TABLE (row_name text, category_1 text, category_2 text, category_3 text)
    LANGUAGE sql STABLE STRICT AS 'SELECT t[1], t[2], t[3], t[4] FROM pg_catalog.pg_crosstab($1, array_fill(''text''::text, ARRAY[4])) t';
CREATE FUNCTION tablefunc.crosstab4(text) RETURNS TABLE (row_name text, category_1 text, category_2 text, category_3 text, category_4 text)
    LANGUAGE sql STABLE STRICT AS 'SELECT t[1], t[2], t[3], t[4], t[5] FROM pg_catalog.pg_crosstab($1, array_fill(''text''::text, ARRAY[5])) t';

-- Each category has its column. The source gives a row name, any further columns, a category and a value.
CREATE FUNCTION tablefunc.crosstab(source text, category_query text, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    given record; fields text[]; result text[]; categories text[] := '{}'; kept integer; place integer;
BEGIN
    FOR given IN EXECUTE category_query LOOP
        fields := pg_field_texts(given);
        IF cardinality(fields) <> 1 THEN RAISE 'crosstab categories query must return one column' USING ERRCODE = '22023';
        ELSIF fields[1] IS NULL THEN RAISE 'crosstab category value must not be null' USING ERRCODE = '22004';
        ELSIF fields[1] = ANY (categories) THEN RAISE 'duplicate category name' USING ERRCODE = '42710';
        END IF;
        categories := categories || fields;
    END LOOP;
    FOR given IN EXECUTE source LOOP
        fields := pg_field_texts(given);
        kept := cardinality(fields) - 2;
        IF result IS NULL OR result[1] IS DISTINCT FROM fields[1] THEN
            IF result IS NOT NULL THEN RETURN NEXT result;
            ELSIF categories = '{}' THEN RAISE 'crosstab categories query must return at least one row' USING ERRCODE = '21000';
            ELSIF kept < 1 THEN RAISE 'crosstab source data query must return at least three columns' USING ERRCODE = '22023';
            ELSIF cardinality(column_types) <> kept + cardinality(categories) THEN
                RAISE 'crosstab return type must have % columns', kept + cardinality(categories) USING ERRCODE = '42804';
            END IF;
            result := fields[1:kept];
        END IF;
        place := array_position(categories, fields[kept + 1]);
        IF place IS NOT NULL THEN result[kept + place] := fields[kept + 2]; END IF;
    END LOOP;
    IF result IS NOT NULL THEN RETURN NEXT result; END IF;
END$$;

-- The rows below the last key of a branch, depth first. The names are pieces of SQL, as in PostgreSQL, and run with the caller's rights.
CREATE FUNCTION tablefunc.pg_descendants(relation text, key text, parent text, sort_key text, branch text[], depth_max integer,
    separator text, types text[]) RETURNS SETOF text[] LANGUAGE plpgsql STABLE AS $$
DECLARE
    given record; fields text[]; depth integer := cardinality(branch);
BEGIN
    FOR given IN EXECUTE format('SELECT %1$s, %2$s FROM %3$s WHERE %2$s = %4$L AND %1$s <> %2$s %5$s',
        key, parent, relation, branch[depth], 'ORDER BY ' || sort_key)
    LOOP
        fields := (pg_field_texts(given))[1:2];
        IF cardinality(fields) < 2 THEN RAISE 'connectby source data query must return two columns' USING ERRCODE = '22023';
        ELSIF (pg_field_types(given))[1:2] <> types[1:2] THEN RAISE 'connectby return type must have the types of the keys' USING ERRCODE = '42804';
        ELSIF fields[1] = ANY (branch) THEN RAISE 'infinite recursion detected' USING ERRCODE = '42P19';
        END IF;
        RETURN NEXT fields || ARRAY[depth::text, array_to_string(branch || fields[1], separator)];
        IF fields[1] IS NOT NULL AND depth <> depth_max THEN
            RETURN QUERY SELECT pg_catalog.pg_descendants(relation, key, parent, sort_key, branch || fields[1], depth_max, separator, types);
        END IF;
    END LOOP;
END$$;

-- A row has a key, its parent and its depth. A separator adds the branch, and a sort key adds the row's number.
CREATE FUNCTION tablefunc.pg_connectby(relation text, key text, parent text, sort_key text, root text, depth_max integer,
    separator text, types text[]) RETURNS SETOF text[] LANGUAGE plpgsql STABLE AS $$
DECLARE
    kept integer := 3 + num_nonnulls(separator);
    expected text[] := (ARRAY['integer', 'text'])[1:kept - 2] || array_fill('integer'::text, ARRAY[num_nonnulls(sort_key)]);
BEGIN
    IF types[3:] <> expected THEN
        RAISE 'connectby return type must have two keys, and then %', array_to_string(expected, ', ') USING ERRCODE = '42804';
    END IF;
    RETURN NEXT array_append((ARRAY[root, NULL, '0', root])[1:kept], '1');
    RETURN QUERY SELECT array_append(d.fields[1:kept], (d.number + 1)::text)
        FROM pg_catalog.pg_descendants(relation, key, parent, sort_key, ARRAY[root], depth_max, separator, types) WITH ORDINALITY d (fields, number);
END$$;

CREATE FUNCTION tablefunc.connectby(text, text, text, text, integer, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_connectby($1, $2, $3, NULL, $4, $5, NULL, column_types); END$$;
CREATE FUNCTION tablefunc.connectby(text, text, text, text, integer, text, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_connectby($1, $2, $3, NULL, $4, $5, $6, column_types); END$$;
CREATE FUNCTION tablefunc.connectby(text, text, text, text, text, integer, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_connectby($1, $2, $3, $4, $5, $6, NULL, column_types); END$$;
CREATE FUNCTION tablefunc.connectby(text, text, text, text, text, integer, text, column_types text[] DEFAULT '{}') RETURNS SETOF text[]
    LANGUAGE plpgsql STABLE STRICT AS $$BEGIN RETURN QUERY SELECT pg_catalog.pg_connectby($1, $2, $3, $4, $5, $6, $7, column_types); END$$;
