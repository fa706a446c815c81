//! `orrery export`: what it writes makes the same database anew.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{data, run};
use std::path::Path;

/// Every type of column, every kind of thing that a schema holds, and names and texts that need quoting.
const EVERYTHING: &str = r#"
    CREATE TYPE mood AS ENUM ('sad', 'it''s ok', 'Happy');
    CREATE DOMAIN positive AS integer DEFAULT 7 NOT NULL CHECK (value > 0) CONSTRAINT small CHECK (value < 1000);
    CREATE TYPE "Point in time" AS (x integer, "Y y" numeric(6,2), label text);
    CREATE TYPE with_domain AS (p positive, m mood[]);
    CREATE SEQUENCE "Odd ones" AS integer INCREMENT BY 2 MINVALUE -5 MAXVALUE 1001 START WITH 3 CYCLE;
    CREATE SEQUENCE down INCREMENT BY -3;
    CREATE SEQUENCE untouched START WITH 40;
    CREATE TABLE every_type (
        id bigint GENERATED ALWAYS AS IDENTITY (START WITH 10 INCREMENT BY 5),
        b boolean, i2 smallint, i4 integer, i8 bigint, f4 real, f8 double precision,
        n numeric, n2 numeric(8,3), n3 numeric(5,-2), n4 numeric(60,20),
        t text, v varchar(9), vv varchar, c char(5), bp bpchar, na name, by bytea, u uuid,
        d date, ti time, ti2 time(2), ts timestamp, ts3 timestamp(3), tz timestamptz, iv interval, iv0 interval(0),
        j json, jb jsonb, m mood, po positive, pt "Point in time",
        ia integer[], ta text[], na2 numeric(8,3)[], ma mood[], pa "Point in time"[], da date[],
        CONSTRAINT "the key" PRIMARY KEY (id)
    );
    INSERT INTO every_type (b, i2, i4, i8, f4, f8, n, n2, n3, n4, t, v, vv, c, bp, na, by, u, d, ti, ti2, ts, ts3, tz, iv, iv0,
            j, jb, m, po, pt, ia, ta, na2, ma, pa, da) VALUES
        (true, -32768, -2147483648, -9223372036854775808, 1.1e-30, 0.1, 'NaN', 1.5, 12345, 1234567890123456789012345.00000000000000000001,
         E'tab\tline\nreturn\rback\\slash \\N \\.', 'é,"q"''s', '', 'ab', 'ab  ', 'name', '\x00ff5c0a', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11',
         '2024-02-29', '23:59:59.999999', '01:02:03.456', '0044-03-15 12:00:00 BC', '2020-01-01 00:00:00.1239', '2020-06-01 12:00:00+05:30',
         '1 year -2 mons 3 days -04:05:06.7', '1 day 00:00:01.6', '{ "a" : [1, null] , "a":"\u00e9"}', '{"b": 1.50, "a": {"c": []}}', 'it''s ok', 999,
         ROW(1, 2.5, 'a,"b"\c'), '{{1,NULL},{3,4}}', ARRAY['', NULL, 'NULL', 'a"b\c', E'x\ny'], '{1.5,NULL}', '{sad,"it''s ok"}',
         NULL, '[3:4]={2020-01-01,infinity}'),
        (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
         NULL, NULL, NULL, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
        (false, 0, 0, 0, 'Infinity', '-0', 'Infinity', 0, 0, 0, '', '', '', '', '', '', '', '00000000-0000-0000-0000-000000000000',
         '-infinity', '00:00', '00:00', 'infinity', '-infinity', 'infinity', '0', '0', 'null', 'null', 'Happy', 2, ROW(1, 1, NULL), '{}', '{}',
         '{}', '{}', NULL, '{}');
    CREATE TABLE "Quoted ""Table""" (
        "select" serial, "B b" text DEFAULT 'it''s -- no comment', odd integer DEFAULT nextval('"Odd ones"') CHECK (odd <> 4),
        doubled integer GENERATED ALWAYS AS ("select" * 2) STORED, loose positive,
        CONSTRAINT "c/heck" CHECK ("B b" <> 'never; ' OR "B b" IS NULL), UNIQUE ("select"), CONSTRAINT both_u UNIQUE (odd, "B b")
    );
    ALTER TABLE "Quoted ""Table""" ALTER COLUMN loose DROP NOT NULL;
    ALTER TABLE "Quoted ""Table""" ALTER COLUMN loose DROP DEFAULT;
    INSERT INTO "Quoted ""Table""" ("B b") VALUES ('x'), (NULL), (''), ('\.');
    SELECT nextval('"Odd ones"'), nextval('down');
    CREATE UNIQUE INDEX by_lower ON "Quoted ""Table""" (lower("B b") DESC, odd) WHERE odd > 3;
    CREATE INDEX plain ON "Quoted ""Table""" (odd DESC) INCLUDE ("B b");
    CREATE TABLE a (id integer PRIMARY KEY, b integer, gone integer, late integer DEFAULT 1);
    CREATE TABLE b (id integer PRIMARY KEY, a integer REFERENCES a ON DELETE CASCADE ON UPDATE SET NULL, x integer, y integer,
        UNIQUE (x, y));
    CREATE TABLE c (x integer, y integer, boss integer UNIQUE REFERENCES c (boss), FOREIGN KEY (x, y) REFERENCES b (x, y) MATCH FULL
        ON DELETE SET NULL (x));
    ALTER TABLE a DROP COLUMN gone;
    INSERT INTO a VALUES (1, 1), (2, NULL);
    INSERT INTO b VALUES (1, 2, 5, 6), (2, 1, 7, NULL);
    ALTER TABLE a ADD CONSTRAINT round FOREIGN KEY (b) REFERENCES b;
    INSERT INTO c VALUES (5, 6, 1), (NULL, NULL, NULL);
    UPDATE c SET boss = 1 WHERE x = 5;
    CREATE VIEW z_first AS SELECT * FROM a WHERE id > 0;
    ALTER TABLE a ADD COLUMN more text DEFAULT 'more';
    CREATE MATERIALIZED VIEW kept AS SELECT id, count(*) FROM z_first GROUP BY id;
    CREATE UNIQUE INDEX kept_id ON kept (id DESC);
    CREATE VIEW of_kept AS SELECT id FROM kept;
    CREATE MATERIALIZED VIEW a_empty (n) AS SELECT count(*) FROM of_kept WITH NO DATA;
    CREATE VIEW b_second (one, "Two") AS SELECT count(*), max(id) FROM z_first;
    CREATE TABLE nothing ();
    INSERT INTO nothing DEFAULT VALUES;
    INSERT INTO nothing DEFAULT VALUES;
    CREATE TABLE one_text (t text);
    INSERT INTO one_text VALUES (''), (NULL), ('\.'), ('');
    CREATE TABLE taken_id_seq (id integer);
    CREATE TABLE taken (id integer GENERATED BY DEFAULT AS IDENTITY, other smallint);
    CREATE TABLE renamed (id integer GENERATED BY DEFAULT AS IDENTITY);
    ALTER SEQUENCE renamed_id_seq RENAME TO "Another";
    INSERT INTO taken (other) VALUES (1), (2);
    SELECT setval('taken_id_seq1', 100, false);
    CREATE TABLE parted (k integer, "B b" text, d date, a integer REFERENCES a, CONSTRAINT parted_d CHECK (d > '2000-01-01'))
        PARTITION BY RANGE ("B b", (k + 1));
    CREATE TABLE parted_low PARTITION OF parted FOR VALUES FROM (MINVALUE, MINVALUE) TO ('it''s', 7);
    CREATE TABLE "Rest" (d date, gone text, a integer, "B b" text, k integer, CONSTRAINT parted_d CHECK (d > '2000-01-01'))
        PARTITION BY LIST (d);
    ALTER TABLE "Rest" DROP COLUMN gone;
    ALTER TABLE parted ATTACH PARTITION "Rest" DEFAULT;
    CREATE TABLE rest_known PARTITION OF "Rest" FOR VALUES IN ('2024-02-29', NULL);
    CREATE INDEX ON parted (d) WHERE k > 0;
    CREATE INDEX ON parted (lower("B b"), a);
    CREATE TABLE hashed (k integer, v text, PRIMARY KEY (k, v), UNIQUE (k)) PARTITION BY HASH (k);
    CREATE TABLE hashed_0 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 0);
    CREATE TABLE a_hashed_1 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 1);
    CREATE TABLE refers (k integer, v text, FOREIGN KEY (k, v) REFERENCES hashed) PARTITION BY LIST (k);
    CREATE TABLE refers_1 PARTITION OF refers FOR VALUES IN (1, 2);
    INSERT INTO parted VALUES (1, 'a', '2024-02-29', 1), (7, 'it''s', '2024-02-29', 2), (8, 'z', NULL, NULL);
    INSERT INTO hashed SELECT g, 'v' || g FROM generate_series(1, 9) g;
    INSERT INTO refers VALUES (2, 'v2');
    CREATE TABLE heir (own integer) INHERITS (one_text);
    INSERT INTO heir VALUES ('heir', 1);
    CREATE TABLE second_heir (t text NOT NULL, b integer) INHERITS (heir);
    ALTER TABLE second_heir ALTER COLUMN own SET DEFAULT 5;
    ALTER TABLE heir ADD COLUMN late integer CHECK (late > 0);
    CREATE SCHEMA store;
    CREATE SCHEMA "Other one";
    CREATE TYPE store.size AS ENUM ('s', 'l');
    CREATE FUNCTION doubled(x integer) RETURNS integer LANGUAGE sql IMMUTABLE STRICT AS 'SELECT x * 2';
    CREATE FUNCTION store.named(s store.size, n integer DEFAULT 2) RETURNS text LANGUAGE sql STABLE AS $$SELECT 'it''s ' || s || n$$;
    CREATE DOMAIN even AS integer CHECK (doubled(value) % 4 = 0);
    CREATE FUNCTION halves(x even, OUT half integer, OUT rest integer) LANGUAGE sql AS 'SELECT x / 2, x % 2 -- $function$';
    CREATE FUNCTION upto(VARIADIC integer[]) RETURNS TABLE (n integer) LANGUAGE sql AS 'SELECT unnest($1)';
    CREATE TABLE store.goods (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a integer REFERENCES a,
        twice integer GENERATED ALWAYS AS (doubled(a)) STORED, size store.size DEFAULT 'l', n serial, CHECK (doubled(id) > 0),
        CONSTRAINT one_of_each UNIQUE (size, a));
    CREATE INDEX by_size ON store.goods (size, lower(a::text));
    INSERT INTO store.goods (a) VALUES (1), (2);
    CREATE TABLE "Other one".goods (id integer REFERENCES store.goods);
    CREATE FUNCTION goods_count() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM store.goods';
    CREATE FUNCTION label(store.goods) RETURNS text LANGUAGE sql AS 'SELECT $1.id || ''!''';
    SET search_path = store, public;
    CREATE VIEW seen AS SELECT goods.id, named(size) AS label, b FROM goods JOIN a ON a.id = goods.a;
    RESET search_path;
    CREATE FUNCTION first_seen() RETURNS text BEGIN ATOMIC SELECT s.label FROM store.seen AS s ORDER BY id LIMIT 1; END;
    CREATE PROCEDURE store.add(wanted integer) LANGUAGE sql AS 'INSERT INTO store.goods (a) VALUES (wanted)';
    CREATE VIEW a_counted AS SELECT goods_count() AS n, first_seen() AS first;
    COMMENT ON SCHEMA store IS 'What there is';
    COMMENT ON INDEX store.by_size IS 'Sizes';
    ANALYZE a;
    ANALYZE store.goods;
"#;

const TABLES: [&str; 17] = [
    "every_type",
    "\"Quoted \"\"Table\"\"\"",
    "a",
    "b",
    "c",
    "z_first",
    "b_second",
    "one_text",
    "taken",
    "renamed",
    "parted",
    "hashed",
    "heir",
    "store.goods",
    "\"Other one\".goods",
    "store.seen",
    "a_counted",
];

fn rows(home: &Path, database: &str, table: &str) -> String {
    let query = format!("SELECT * FROM {table} ORDER BY 1");
    run(home, &[database, "--format", "jsonl", "-c", &query], "").ok()
}

/// The rows of all tables are the same, and so is what the schema does.
fn check_same(home: &Path, copy: &str) {
    for table in TABLES {
        assert_eq!(rows(home, "a.db", table), rows(home, copy, table), "{table}");
    }
    for (sql, code) in [
        ("INSERT INTO every_type (po) VALUES (1000)", "23514"),
        ("INSERT INTO every_type (po) VALUES (NULL)", "23502"),
        ("INSERT INTO every_type (id) VALUES (1)", "428C9"),
        ("INSERT INTO \"Quoted \"\"Table\"\"\" (\"B b\") VALUES ('never; ')", "23514"),
        ("INSERT INTO \"Quoted \"\"Table\"\"\" (odd) VALUES (4)", "23514"),
        ("INSERT INTO \"Quoted \"\"Table\"\"\" (\"B b\", odd) VALUES ('A', 5), ('a', 5)", "23505"),
        ("UPDATE a SET b = 9", "23503"),
        ("DELETE FROM b WHERE id = 1", "23503"),
        ("INSERT INTO c VALUES (5, NULL, 2)", "23503"),
        ("CREATE INDEX plain ON a (id)", "42P07"),
        ("DROP SEQUENCE \"Odd ones\"", "2BP01"),
        ("INSERT INTO parted VALUES (8, 'z', '2024-01-01', NULL)", "23514"),
        ("INSERT INTO parted_low VALUES (8, 'z', '2024-01-01', NULL)", "23514"),
        ("INSERT INTO rest_known VALUES ('2024-02-29', 99, 'z', 8)", "23503"),
        ("INSERT INTO hashed VALUES (5, 'x')", "23505"),
        ("DROP INDEX rest_known_d_idx", "2BP01"),
        ("DROP TABLE one_text", "2BP01"),
        ("INSERT INTO refers VALUES (1, 'v2')", "23503"),
        ("DELETE FROM hashed WHERE k = 2", "23503"),
        ("INSERT INTO store.goods (a) VALUES (1)", "23505"),
        ("INSERT INTO \"Other one\".goods VALUES (77)", "23503"),
        ("SELECT 3::even", "23514"),
        ("DROP FUNCTION doubled", "2BP01"),
    ] {
        for database in ["a.db", copy] {
            let refused = run(home, &[database, "-c", sql], "");
            assert!(refused.status == 1 && refused.err.contains(&format!("({code})")), "{sql}: {refused:?}");
        }
    }
    // What comes next, everywhere.
    let next = "ALTER TABLE one_text DROP COLUMN t;
        SELECT * FROM heir;
        INSERT INTO second_heir (t) VALUES ('own') RETURNING *;
        INSERT INTO every_type (po) VALUES (DEFAULT) RETURNING id, po;
        INSERT INTO \"Quoted \"\"Table\"\"\" (\"B b\") VALUES ('next') RETURNING *;
        INSERT INTO taken (other) VALUES (3) RETURNING id;
        INSERT INTO renamed DEFAULT VALUES RETURNING id;
        CALL store.add(NULL);
        SELECT g.*, label(g), pg_get_serial_sequence('store.goods', 'n') FROM store.goods g ORDER BY id;
        SELECT store.named('s'), store.named('l', 7), halves(4), upto(1, 2);
        UPDATE parted SET \"B b\" = 'zz' WHERE k = 1 RETURNING tableoid::regclass;
        SELECT tableoid::regclass, k FROM hashed ORDER BY k;
        SELECT nextval('\"Odd ones\"'), nextval('down'), nextval('untouched'), nextval('\"Another\"');
        SELECT 'sad'::mood < 'Happy', (pt).\"Y y\" FROM every_type ORDER BY id";
    let given = |database| run(home, &[database, "--format", "csv"], next).ok();
    assert_eq!(given("a.db"), given(copy));
    let check = run(home, &["check", copy], "").ok();
    assert!(check.ends_with(": 0 findings\n"), "{check}");
}

#[test]
fn rows_that_name_indexes_load() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let made = "CREATE TABLE watched (r regclass); CREATE TABLE z (a int UNIQUE, b text);
        CREATE INDEX by_b ON z (lower(b)); INSERT INTO watched VALUES ('by_b'), ('z_a_key')";
    run(home, &["a.db"], made).ok();
    run(home, &["b.db"], &run(home, &["export", "a.db"], "").ok()).ok();
    assert_eq!(run(home, &["b.db", "--format", "csv"], "TABLE watched").ok(), "r\nby_b\nz_a_key\n");
}

#[test]
fn children_keep_their_not_nulls_and_defaults() {
    const SCHEMA: &str = "
        CREATE TABLE p (a int NOT NULL DEFAULT 1, b int NOT NULL, c int NOT NULL NO INHERIT, d int);
        CREATE TABLE c_declared (a int, b int NOT NULL) INHERITS (p);
        CREATE TABLE c_altered () INHERITS (p);
        ALTER TABLE c_altered ALTER c SET NOT NULL, ADD CONSTRAINT named NOT NULL d NO INHERIT;
        CREATE TABLE other_default (a int DEFAULT 3);
        CREATE TABLE c_conflict (a int NOT NULL, b int NOT NULL) INHERITS (p);
        ALTER TABLE c_conflict INHERIT other_default;
        CREATE TABLE only_default (d int DEFAULT 4);
        CREATE TABLE c_second () INHERITS (p, only_default);
        ALTER TABLE c_second ALTER d DROP DEFAULT;
        CREATE TABLE q (a int);
        CREATE TABLE c_nullable (b int, z int) INHERITS (q);
        INSERT INTO c_nullable VALUES (1, 1, NULL);
        ALTER TABLE q ADD z int NOT NULL";
    const FACTS: &str = "SET orrery.postgres_version = 18;
        SELECT conrelid::regclass::text, conkey, conname = 'named', conislocal, connoinherit FROM pg_constraint WHERE contype = 'n' ORDER BY 1, 2;
        SELECT adrelid::regclass::text, adnum, pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY 1, 2;
        TABLE q";
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    assert_eq!(run(home, &["a.db"], SCHEMA).status, 0);
    let loaded = run(home, &["b.db"], &run(home, &["export", "a.db"], "").ok());
    assert_eq!(loaded.status, 0, "{loaded:?}");
    let facts = |database| run(home, &[database, "--format", "csv"], FACTS).ok();
    assert!(facts("a.db").contains("c_altered,{4},t,t,t"));
    assert_eq!(facts("a.db"), facts("b.db"));
}

#[test]
fn a_script_makes_the_same_database_anew() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let made = run(home, &["a.db"], EVERYTHING);
    assert_eq!(made.status, 0, "{made:?}");
    let script = run(home, &["export", "a.db"], "").ok();
    let loaded = run(home, &["b.db"], &script);
    assert!(loaded.status == 0 && loaded.err.is_empty(), "{loaded:?}\n{script}");
    // The copy's script is the same, so nothing was lost that a script says.
    assert_eq!(script, run(home, &["export", "b.db"], "").ok());
    check_same(home, "b.db");
}

#[test]
fn a_script_has_extensions_collations_ranges_and_search_configurations() {
    const SCHEMA: &str = "
        CREATE SCHEMA ext; CREATE EXTENSION citext SCHEMA ext; CREATE EXTENSION unaccent;
        CREATE TEXT SEARCH DICTIONARY stems (template = snowball, language = english);
        CREATE TEXT SEARCH CONFIGURATION plain (copy = simple);
        ALTER TEXT SEARCH CONFIGURATION plain ALTER MAPPING FOR word WITH unaccent, stems;
        CREATE COLLATION numbers (provider = icu, locale = 'en-u-kn-true');
        CREATE TYPE band AS RANGE (subtype = float8);
        CREATE TABLE t (tags ext.citext[], body text COLLATE numbers, r band,
            words tsvector GENERATED ALWAYS AS (to_tsvector('plain', body)) STORED);
        CREATE INDEX ON t (body COLLATE numbers);
        INSERT INTO t VALUES ('{A}', '10 cafés', '[1,2)');";
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db"], SCHEMA).ok();
    let script = run(home, &["export", "a.db"], "").ok();
    run(home, &["b.db"], &script).ok();
    assert_eq!(script, run(home, &["export", "b.db"], "").ok());
    let found = "t WHERE tags = '{a}' AND body > '9' AND r @> 1.5::float8 AND words @@ 'cafe'";
    assert!(rows(home, "b.db", found).contains("10 cafés"));
}

#[test]
fn a_folder_makes_the_same_database_anew() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    assert_eq!(run(home, &["a.db"], EVERYTHING).status, 0);
    run(home, &["export", "a.db", "--to", "copy"], "").ok();
    let loaded = run(&home.join("copy"), &["../b.db", "-f", "schema.sql"], "");
    assert!(loaded.status == 0 && loaded.err.is_empty(), "{loaded:?}");
    assert_eq!(run(home, &["export", "a.db"], "").ok(), run(home, &["export", "b.db"], "").ok());
    check_same(home, "b.db");
    // Nothing is overwritten.
    let again = run(home, &["export", "a.db", "--to", "copy"], "");
    assert!(again.status == 1 && again.err.contains("schema.sql"), "{again:?}");
}

#[test]
fn what_is_no_table_is_said() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["kv", "a.db", "set", "k", "v"], "").ok();
    let exported = run(home, &["export", "a.db"], "");
    assert!(
        exported.status == 0 && exported.out == "-- Orrery export\n\n-- Orrery export complete\n",
        "{exported:?}"
    );
    assert!(exported.err.contains("key-value"), "{exported:?}");
    assert!(run(home, &["export", "nosuch.db"], "").err.contains("(58P01)"));
}

#[test]
fn a_month_of_flights_goes_and_comes_back() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(
        home,
        &["import", "a.db", "flights", &data("flights-2013-01.csv.gz"), "--null", "NA", "--create"],
        "",
    )
    .ok();
    let script = run(home, &["export", "a.db"], "").ok();
    run(home, &["b.db", "-c", "SELECT 1"], "").ok();
    assert_eq!(run(home, &["b.db"], &script).status, 0);
    let sum = "SELECT count(*), sum(dep_delay), min(time_hour), count(distinct tailnum) FROM flights";
    let summed = |database| run(home, &[database, "--format", "csv", "-c", sum], "").ok();
    assert_eq!(summed("a.db"), summed("b.db"));
}

/// On everything that may have one.
#[test]
fn comments_go_and_come_back() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let made = "CREATE TYPE e AS ENUM ('a'); CREATE TYPE c AS (x integer, \"Y\" text); CREATE DOMAIN d AS integer CHECK (value > 0);
        CREATE SEQUENCE s; CREATE TABLE \"T t\" (id integer PRIMARY KEY, n d, CONSTRAINT positive CHECK (id > 0));
        CREATE INDEX by_n ON \"T t\" (n); CREATE VIEW v AS SELECT id FROM \"T t\";
        CREATE TEMP TABLE passing (a integer); COMMENT ON TABLE passing IS 'not exported';";
    let mut comments: Vec<String> = [
        "TYPE e",
        "TYPE c",
        "COLUMN c.\"Y\"",
        "DOMAIN d",
        "SEQUENCE s",
        "TABLE \"T t\"",
        "COLUMN \"T t\".n",
        "CONSTRAINT positive ON \"T t\"",
        "INDEX by_n",
        "INDEX \"T t_pkey\"",
        "VIEW v",
        "COLUMN v.id",
        "SCHEMA public",
    ]
    .iter()
    .map(|on| format!("COMMENT ON {on} IS 'it''s on {}';", on.replace('\'', "''")))
    .collect();
    run(home, &["a.db"], &format!("{made}\n{}", comments.join("\n"))).ok();
    let script = run(home, &["export", "a.db"], "").ok();
    let mut found: Vec<&str> = script.lines().filter(|line| line.starts_with("COMMENT")).collect();
    found.sort_unstable();
    comments.sort();
    assert_eq!(found, comments);
    run(home, &["b.db"], &script).ok();
    assert_eq!(run(home, &["export", "b.db"], "").ok(), script);
}

#[test]
fn names_that_hide_each_other_keep_their_meaning() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let made = "CREATE TABLE public.pg_user (x int); INSERT INTO public.pg_user VALUES (1);
        CREATE DOMAIN public.text AS int; CREATE TABLE t (a public.text); INSERT INTO t VALUES (2);
        CREATE VIEW v AS SELECT to_json(t) AS j FROM t; ALTER TABLE t ADD t int;
        CREATE TEMP SEQUENCE s; CREATE TABLE q (a int DEFAULT nextval('s')); INSERT INTO q DEFAULT VALUES;";
    run(home, &["a.db"], made).ok();
    run(home, &["b.db"], &run(home, &["export", "a.db"], "").ok()).ok();
    let asked = "SELECT x, t.a + 1 AS a, j::pg_catalog.text, q.a AS q FROM public.pg_user, t, v, q";
    let answer = run(home, &["b.db", "-q", "--csv", "-c", asked], "").ok();
    assert_eq!(answer, "x,a,j,q\n1,3,\"{\"\"a\"\":2,\"\"t\"\":null}\",1\n");
}

#[test]
fn output_never_goes_over_the_files_of_the_open_database() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "CREATE TABLE t AS SELECT 1 AS n"], "").ok();
    std::os::unix::fs::symlink("a.db", home.join("soft")).unwrap();
    std::os::unix::fs::symlink("a.db-log/new", home.join("into")).unwrap();
    std::fs::hard_link(home.join("a.db"), home.join("hard")).unwrap();
    for file in ["./a.db", "soft", "hard", "a.db-log/0000000001.log", "into"] {
        for command in [format!("COPY t TO '{file}'"), format!("\\copy t TO '{file}'"), format!("\\o {file}")]
        {
            let refused = run(home, &["a.db", "-c", &command], "");
            assert!(
                refused.status != 0 && refused.err.contains("an open database"),
                "{command}: {refused:?}"
            );
        }
    }
    let kept = run(home, &["a.db", "-q", "--csv", "-c", "COPY t TO 'a.csv'", "-c", "TABLE t"], "").ok();
    assert_eq!((kept.as_str(), std::fs::read(home.join("a.csv")).unwrap()), ("n\n1\n", b"1\n".to_vec()));
}

#[test]
fn rows_without_columns_and_defaults_that_read_their_table_load_again() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let script = "CREATE TABLE z ();\nCOPY z FROM stdin;\n\n\n\\.\n
        CREATE TABLE t (i int);
        CREATE FUNCTION next() RETURNS int LANGUAGE sql AS 'SELECT coalesce(max(i), 0) + 1 FROM t';
        ALTER TABLE t ALTER i SET DEFAULT next();
        INSERT INTO t DEFAULT VALUES;";
    run(home, &["a.db"], script).ok();
    run(home, &["b.db"], &run(home, &["export", "a.db"], "").out).ok();
    let asked = "INSERT INTO t DEFAULT VALUES; SELECT max(i), (SELECT count(*) FROM z) FROM t;";
    assert_eq!(run(home, &["b.db", "-qAt"], asked).ok(), "2|2\n");
}

#[test]
fn an_export_keeps_the_locale_and_a_row_type_that_a_built_in_one_hides() {
    let home = tempfile::tempdir().unwrap();
    let script = "CREATE TABLE box (a int, b int, c int, d int); CREATE DOMAIN code AS text COLLATE \"C\";
        CREATE TABLE shelf (held public.box); INSERT INTO shelf VALUES ((1, 2, 3, 4));";
    run(home.path(), &["a.db", "-o", "locale=en_US.UTF-8"], script).ok();
    let exported = run(home.path(), &["export", "a.db"], "").ok();
    run(home.path(), &["b.db"], &exported).ok();
    let query = "SELECT held, 'a' < 'B', 'a'::code < 'B' FROM shelf";
    assert_eq!(run(home.path(), &["b.db", "-Atc", query], "").ok(), "(1,2,3,4)|t|f\n");
}
