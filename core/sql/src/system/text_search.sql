-- The parts of text search that are written in SQL. The rules are those of catalog.sql.

CREATE VIEW pg_catalog.pg_ts_parser AS SELECT 3722::oid AS oid, 'default'::name AS prsname, 11::oid AS prsnamespace,
    0::regproc AS prsstart, 0::regproc AS prstoken, 0::regproc AS prsend, 0::regproc AS prsheadline, 0::regproc AS prslextype;
CREATE VIEW pg_catalog.pg_ts_template AS SELECT oid, tmplname, 11::oid AS tmplnamespace, 0::regproc AS tmplinit,
    0::regproc AS tmpllexize FROM pg_catalog.pg_ts_template;
CREATE FUNCTION pg_catalog.ts_debug(regconfig, text, OUT alias text, OUT description text, OUT token text,
    OUT dictionaries regdictionary[], OUT dictionary regdictionary, OUT lexemes text[]) RETURNS SETOF record LANGUAGE sql STABLE STRICT
    AS $$SELECT t.alias, t.description, p.token, coalesce(c.chain, '{}'), a.dictionary, a.lexemes
    FROM pg_catalog.ts_parse('default', $2) WITH ORDINALITY p JOIN pg_catalog.ts_token_type('default') t ON t.tokid = p.tokid
    LEFT JOIN (SELECT maptokentype, array_agg(mapdict::regdictionary ORDER BY mapseqno) AS chain FROM pg_catalog.pg_ts_config_map
        WHERE mapcfg = $1::oid GROUP BY 1) c ON c.maptokentype = p.tokid
    LEFT JOIN LATERAL (SELECT u.d AS dictionary, pg_catalog.ts_lexize(u.d, p.token) AS lexemes
        FROM pg_catalog.unnest(c.chain) WITH ORDINALITY u (d, n) ORDER BY pg_catalog.ts_lexize(u.d, p.token) IS NULL, u.n LIMIT 1) a ON true
    ORDER BY p.ordinality$$;
CREATE FUNCTION pg_catalog.ts_debug(text, OUT alias text, OUT description text, OUT token text,
    OUT dictionaries regdictionary[], OUT dictionary regdictionary, OUT lexemes text[]) RETURNS SETOF record LANGUAGE sql STABLE STRICT
    AS 'SELECT * FROM pg_catalog.ts_debug(pg_catalog.get_current_ts_config(), $1)';

-- The binder puts the query that these are given in place of the subquery of NULLs.
CREATE FUNCTION pg_catalog.ts_stat(text, OUT word text, OUT ndoc integer, OUT nentry integer)
    RETURNS SETOF record LANGUAGE sql STRICT AS $$SELECT u.lexeme, count(*)::integer, sum(coalesce(cardinality(u.positions), 1))::integer
    FROM (SELECT NULL::tsvector) d (v), pg_catalog.unnest(d.v) u GROUP BY 1 ORDER BY 1 DESC$$;
CREATE FUNCTION pg_catalog.ts_stat(text, text, OUT word text, OUT ndoc integer, OUT nentry integer)
    RETURNS SETOF record LANGUAGE sql STRICT AS $$SELECT u.lexeme, count(*)::integer, sum(cardinality(u.positions))::integer
    FROM (SELECT NULL::tsvector) d (v), pg_catalog.unnest(pg_catalog.ts_filter(d.v, string_to_array($2, NULL))) u GROUP BY 1 ORDER BY 1 DESC$$;
CREATE FUNCTION pg_catalog.ts_rewrite(tsquery, text) RETURNS tsquery LANGUAGE sql STRICT AS $$SELECT (
    WITH RECURSIVE steps (n, query) AS (SELECT 1, $1 UNION ALL
        SELECT n + 1, coalesce(pg_catalog.ts_rewrite(query, targets[n], substitutes[n]), query) FROM steps WHERE n <= cardinality(targets))
    SELECT query FROM steps ORDER BY n DESC LIMIT 1)
    FROM (SELECT array_agg(t) AS targets, array_agg(s) AS substitutes FROM (SELECT NULL::tsquery, NULL::tsquery) d (t, s)) rules$$;
