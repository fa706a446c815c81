"""The values and queries of cliff_search.py."""

PARTS = "FROM generate_series(1, #) AS part"
WORDS = f"(SELECT string_agg('word' || (i * part % 9973), ' ') {PARTS})"
DOCUMENT = f"(SELECT jsonb_object_agg('k' || part, jsonb_build_object('a', i * part, 'b', 'v' || part)) {PARTS})"
MOMENT = "timestamp '2026-01-01' + i * interval '7 minutes 3 seconds'"

# By type, the value of row `i`. One of variable length has `#` parts.
SAMPLES = {
    "boolean": "i % 3 = 0",
    "smallint": "1 + i % 100",
    "integer": "i",
    "bigint": "i * 7919",
    "real": "i / 10001.0",
    "double precision": "i / 10001.0",
    "numeric": "round(i / 7.0, 4)",
    "money": "i",
    "text": WORDS,
    "character varying": WORDS,
    "bytea": f"convert_to({WORDS}, 'UTF8')",
    "date": MOMENT,
    "time without time zone": MOMENT,
    "time with time zone": f"({MOMENT})::timestamptz",
    "timestamp without time zone": MOMENT,
    "timestamp with time zone": MOMENT,
    "interval": "i * interval '7 minutes 3 seconds'",
    "uuid": "md5(i::text)",
    "json": DOCUMENT,
    "jsonb": DOCUMENT,
    "integer[]": f"ARRAY(SELECT i * part % 9973 {PARTS})",
    "text[]": f"string_to_array({WORDS}, ' ')",
    "int4range": "int4range(i, i + 20)",
    "int4multirange": f"(SELECT range_agg(int4range(i + 9 * part, i + 9 * part + 4)) {PARTS})",
    "tstzrange": f"tstzrange({MOMENT}, {MOMENT} + interval '1 hour')",
    "inet": "'10.' || i % 200 || '.' || i % 251 || '.1'",
    "cidr": "'10.' || i % 200 || '.' || i % 251 || '.0/24'",
    "macaddr": "left(md5(i::text), 12)",
    "bit varying": "repeat(i::bit(8)::text, #)",
    "tsvector": f"to_tsvector('simple', {WORDS})",
    "tsquery": "'word' || i || ' & word7'",
    "hstore": f"(SELECT hstore(array_agg('k' || part), array_agg((i * part)::text)) {PARTS})",
    "point": "point(i, i % 97)",
    "box": "box(point(i, i % 97), point(i + 5, 100))",
    "circle": "circle(point(i, i % 97), 5)",
    "polygon": "polygon(least(#, 30), circle(point(i, i % 97), 5))",
}

# What other arguments are, in the order in which they are tried. A type that is not here gets the sample of one row.
CONSTANTS = {
    "text": ["'k2'", "'day'", "'UTC'", "'hex'", "'english'", "'A'"],
    "text[]": ["'{k2,a}'"],
    "name": ["'UTF8'"],
    '"char"': ["'A'"],
    "regconfig": ["'english'"],
    "jsonpath": ["'$.k2.a'", "'$.k2.a > 5'"],
    "smallint": ["2"],
    "integer": ["2", "1"],
    "bigint": ["2"],
    "numeric": ["2.5"],
    "double precision": ["2.5"],
    "bytea": ["'word7'"],
}

POLYMORPHIC = {
    "anyarray": "integer[]",
    "anycompatiblearray": "integer[]",
    "anyelement": "integer",
    "anycompatible": "integer",
    "anynonarray": "integer",
    '"any"': "integer",
    "anyrange": "int4range",
    "anymultirange": "int4multirange",
}

# The table `@` of `#` rows.
PLAN_TABLES = """
CREATE TABLE @ (id int PRIMARY KEY, parent int, kind int, amount numeric(10, 2), at timestamptz, name text, tags int[]);
INSERT INTO @ SELECT i, i / 10, i % 50, i % 9973 / 7.0, timestamptz '2026-01-01 00:00Z' + i * interval '1 minute', md5(i::text),
    ARRAY[i % 100, i % 1009] FROM generate_series(1, #) AS i;
CREATE INDEX ON @ (parent); CREATE INDEX ON @ (at); CREATE INDEX ON @ USING gin (tags)"""


def counted(query: str) -> str:
    return f"SELECT count(value) FROM ({query}) AS results (value)"


def undone(change: str) -> str:
    return f"BEGIN; {change}; ROLLBACK"


PLAN_NODES = {
    "table scan": counted("SELECT name FROM @ WHERE kind < 25"),
    "index scan": counted("SELECT name FROM @ WHERE parent < 500"),
    "index scan, backwards": counted("SELECT name FROM @ ORDER BY at DESC OFFSET 5000 LIMIT 10"),
    "index-only scan": counted("SELECT parent FROM @ WHERE parent > 100"),
    "GIN scan": counted("SELECT name FROM @ WHERE tags && ARRAY[3, 4, 5]"),
    "union of index scans": counted("SELECT name FROM @ WHERE parent < 100 OR at < '2026-01-02'"),
    "function scan": counted("SELECT tag FROM @, unnest(tags) AS tag"),
    "hash join": counted("SELECT b.name FROM @ a JOIN @ b ON a.name = b.name"),
    "merge join": counted("SELECT b.kind FROM @ a JOIN @ b USING (id) ORDER BY id"),
    "index join": counted("SELECT b.name FROM @ a JOIN @ b ON b.parent = a.id WHERE a.kind = 7"),
    "range join": counted("SELECT b.id FROM @ a JOIN @ b ON b.at BETWEEN a.at AND a.at + interval '5 minutes' WHERE a.kind = 7"),
    "nested loop": counted("SELECT b.id FROM @ a JOIN @ b ON a.kind + b.kind = 50 WHERE a.id < 20"),
    "full join": counted("SELECT b.id FROM @ a FULL JOIN @ b ON a.id = b.parent"),
    "semi join": counted("SELECT id FROM @ a WHERE EXISTS (SELECT FROM @ b WHERE b.parent = a.id)"),
    "anti join": counted("SELECT id FROM @ a WHERE NOT EXISTS (SELECT FROM @ b WHERE b.parent = a.id)"),
    "NOT IN": counted("SELECT id FROM @ WHERE id NOT IN (SELECT parent FROM @)"),
    "lateral join": counted("SELECT b.id FROM @ a, LATERAL (SELECT id FROM @ WHERE parent = a.id ORDER BY name LIMIT 2) b"),
    "correlated subquery": counted("SELECT (SELECT max(name) FROM @ b WHERE b.parent = a.id) FROM @ a"),
    "hash aggregate": counted("SELECT sum(amount) FROM @ GROUP BY name"),
    "sorted aggregate": counted("SELECT sum(amount) FROM @ GROUP BY parent ORDER BY parent"),
    "DISTINCT aggregate": counted("SELECT count(DISTINCT name) FROM @ GROUP BY kind"),
    "ordered aggregate": counted("SELECT array_agg(id ORDER BY name) FROM @ GROUP BY kind"),
    "percentile": counted("SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY amount) FROM @ GROUP BY kind"),
    "mode": counted("SELECT mode() WITHIN GROUP (ORDER BY amount) FROM @ GROUP BY kind"),
    "ROLLUP": counted("SELECT sum(amount) FROM @ GROUP BY ROLLUP (kind, parent)"),
    "CUBE": counted("SELECT sum(amount) FROM @ GROUP BY CUBE (kind, id % 3, id % 7)"),
    "GROUPING SETS": counted("SELECT sum(amount) FROM @ GROUP BY GROUPING SETS (kind, parent, id % 7)"),
    "DISTINCT": counted("SELECT DISTINCT name FROM @"),
    "DISTINCT ON": counted("SELECT DISTINCT ON (parent) name FROM @ ORDER BY parent, amount"),
    "sort": counted("SELECT name FROM @ ORDER BY name OFFSET 1"),
    "top N": counted("SELECT name FROM @ ORDER BY name LIMIT 100"),
    "incremental sort": counted("SELECT name FROM @ ORDER BY parent, name LIMIT 5000"),
    "window: rank": counted("SELECT rank() OVER (PARTITION BY kind ORDER BY amount) FROM @"),
    "window: whole partition": counted("SELECT avg(amount) OVER (PARTITION BY parent) FROM @"),
    "window: running": counted("SELECT sum(amount) OVER (ORDER BY id) FROM @"),
    "window: sliding": counted("SELECT sum(amount) OVER (ORDER BY id ROWS 1000 PRECEDING) FROM @"),
    "window: range": counted("SELECT count(*) OVER (ORDER BY at RANGE interval '1 day' PRECEDING) FROM @"),
    "window: lag": counted("SELECT lag(name, 5) OVER (ORDER BY id) FROM @"),
    "window: nth value": counted("SELECT nth_value(name, 900) OVER (ORDER BY id ROWS 1000 PRECEDING) FROM @"),
    "UNION": counted("SELECT id FROM @ UNION SELECT parent FROM @"),
    "INTERSECT": counted("SELECT id FROM @ INTERSECT SELECT parent FROM @"),
    "EXCEPT ALL": counted("SELECT id FROM @ EXCEPT ALL SELECT parent FROM @"),
    "WITH, read twice": counted("WITH w AS (SELECT id, parent FROM @) SELECT a.id FROM w a, w b WHERE a.id = b.parent"),
    "recursion, wide": counted("WITH RECURSIVE r (id) AS (SELECT 1 UNION ALL SELECT c.id FROM r JOIN @ c ON c.parent = r.id) TABLE r"),
    "recursion, deep": counted(
        "WITH RECURSIVE r (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM r JOIN @ USING (id) WHERE id < 5000) TABLE r"
    ),
    "row locks": undone(counted("SELECT id FROM @ WHERE kind < 5 FOR UPDATE")),
    "INSERT": undone("INSERT INTO @ SELECT -id, parent, kind, amount, at, name, tags FROM @ WHERE kind < 5"),
    "upsert": undone("INSERT INTO @ SELECT id FROM @ WHERE kind < 5 ON CONFLICT (id) DO UPDATE SET kind = 0"),
    "UPDATE": undone("UPDATE @ SET amount = amount + 1 WHERE kind < 5"),
    "DELETE": undone("DELETE FROM @ WHERE kind < 5"),
    "MERGE": undone("MERGE INTO @ a USING @ b ON a.id = b.id AND b.kind < 5 WHEN MATCHED THEN UPDATE SET amount = 0"),
}
