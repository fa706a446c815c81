//! Each rule of the grammar made deep and long, and definitions that expand into one another.

use crate::case::{Case, Kind};

/// `before`, then `open` many times, `core`, and `close` as often. `#` in `open` and `close` is the repetition's number, `@` that of
/// the one before. A rule is deep where it has a `close`, and long or chained where it has none.
const RULES: &[[&str; 4]] = &[
    ["SELECT ", "(", "b", ") "],
    ["SELECT ", "NOT ", "b = 1", ""],
    ["SELECT ", "- ", "b", ""],
    ["SELECT ", "b + ", "b", ""],
    ["SELECT ", "c || ", "c", ""],
    ["SELECT ", "b = # AND ", "true", ""],
    ["SELECT ", "b = # OR ", "true", ""],
    ["SELECT ", "", "b", "::text::int"],
    ["SELECT ", "", "b", " IS NULL IS TRUE"],
    ["SELECT ", "", "c", " COLLATE \"C\""],
    ["SELECT ", "", "now()", " AT TIME ZONE 'UTC'"],
    ["SELECT ", "", "'{}'::jsonb", " -> 'a'"],
    ["SELECT ", "", "('{}'::jsonb)", "['a']"],
    ["SELECT ", "", "(ARRAY[b])", "[1:1]"],
    ["SELECT ", "abs(", "b", ")"],
    ["SELECT ", "CAST(", "b", " AS int)"],
    ["SELECT ", "coalesce(b, ", "b", ")"],
    ["SELECT ", "nullif(", "b", ", 2)"],
    ["SELECT ", "greatest(", "b", ", b)"],
    ["SELECT ", "CASE WHEN b = 1 THEN ", "b", " END"],
    ["SELECT ", "CASE ", "b", " WHEN 1 THEN 1 WHEN 2 THEN 2 END"],
    ["SELECT CASE b ", "WHEN # THEN # ", "END", ""],
    ["SELECT ", "(", "(b = 1)", " BETWEEN false AND true)"],
    ["SELECT ", "(", "(b = 1)", " BETWEEN SYMMETRIC false AND true)"],
    ["SELECT ", "(", "(b = 1)", " IN (a = 1, a = 2))"],
    ["SELECT ", "(", "(b = 1)", " IS DISTINCT FROM true)"],
    ["SELECT ", "(", "(b = 1)", " IS NOT TRUE)"],
    ["SELECT ", "(", "(b = 1)", " = ANY (ARRAY[true, false]))"],
    ["SELECT ", "((", "(b = 1)", ", a) < (true, 2))"],
    ["SELECT ", "((", "(b = 1)", ", a) IN ((true, 2), (false, 1)))"],
    ["SELECT ", "((", "(b = 1)", ", a) IS DISTINCT FROM (true, 2))"],
    ["SELECT ", "((", "(b = 1)", ", a) IS NULL)"],
    ["SELECT ", "ROW(", "b", ")"],
    ["SELECT ", "ROW(", "'\"'", ")::text"],
    ["SELECT ", "ARRAY[", "b", "]"],
    ["SELECT ", "to_json(", "c", "::text)"],
    ["SELECT ", "jsonb_build_array(", "b", ")"],
    ["SELECT ", "quote_literal(", "c", ")"],
    ["SELECT ", "replace(", "'x'", ", 'x', 'xxxx')"],
    ["SELECT ", "generate_series(1, ", "1", ")"],
    ["SELECT ", "(SELECT ", "b", ")"],
    ["SELECT ", "EXISTS (SELECT ", "b", ")"],
    ["SELECT ", "ARRAY(SELECT cardinality(", "ARRAY[b]", "))"],
    ["SELECT ", "true IN (SELECT ", "b = 1", ")"],
    ["SELECT ", "b, ", "b", ""],
    ["SELECT ", "b + # AS c#, ", "b", ""],
    ["SELECT ", "(SELECT #), ", "b", ""],
    ["SELECT ", "sum(b + #), ", "count(*)", ""],
    ["SELECT ", "sum(b) OVER (ORDER BY b + #), ", "b", ""],
    ["SELECT ", "generate_series(1, 1), ", "b", ""],
    ["SELECT b IN (", "#, ", "0)", ""],
    ["SELECT b IN (", "a + #, ", "0)", ""],
    ["SELECT (a, b) IN (", "(#, #), ", "(0, 0))", ""],
    ["SELECT ARRAY[", "#, ", "b]", ""],
    ["SELECT ROW(", "#, ", "b)", ""],
    ["SELECT coalesce(", "b + #, ", "b)", ""],
    ["SELECT concat(", "c, ", "c)", ""],
    ["SELECT ", "/* ", "", "*/ "],
    ["SELECT 'a'", "\n'a'", "", ""],
    ["SELECT ", "9", "", ""],
    ["SELECT a", "a", "", ""],
    ["", "(", "SELECT 1", ")"],
    ["", "SELECT * FROM (", "SELECT 1 x", ") q"],
    ["", "SELECT x + x AS x FROM (", "SELECT b * 0 x FROM t", ") q WHERE x = 0"],
    ["", "SELECT x + x AS x FROM (", "SELECT b * 0 x FROM t", ") q WHERE x = 0 GROUP BY 1"],
    ["", "SELECT x || x AS x FROM (", "SELECT c x FROM t", ") q"],
    ["", "SELECT ROW(x, x) AS x FROM (", "SELECT c x FROM t", ") q"],
    ["", "SELECT x FROM t, LATERAL (", "SELECT b x", ") q"],
    ["", "WITH w AS (", "SELECT 1", ") SELECT 1"],
    ["", "WITH w AS (", "SELECT 1", ") SELECT * FROM w"],
    ["", "WITH w AS (", "SELECT 1 x", ") SELECT p.x FROM w p, w q"],
    ["", "WITH RECURSIVE w AS (", "SELECT 1", ") SELECT * FROM w"],
    ["WITH w0 AS (SELECT 1)", ", w# AS (SELECT * FROM w@)", " SELECT 1", ""],
    ["WITH w0 AS (SELECT 1)", ", w# AS (INSERT INTO t VALUES (-#))", " SELECT 1", ""],
    ["WITH RECURSIVE ", "w@ AS (SELECT * FROM w#), ", "w AS (SELECT 1) SELECT 1", ""],
    ["", "SELECT # UNION ", "SELECT 1", ""],
    ["", "SELECT # EXCEPT ", "SELECT 1", ""],
    ["", "SELECT # INTERSECT (", "SELECT 1", ")"],
    ["VALUES ", "(#, 'a'), ", "(0, 'b')", ""],
    ["SELECT 1 FROM ", "t t#, ", "t", ""],
    ["SELECT 1 FROM t t0", " JOIN t t# ON t#.a = t@.b", "", ""],
    ["SELECT 1 FROM t t0", " LEFT JOIN t t# USING (a)", "", ""],
    ["SELECT 1 FROM t t0", " FULL JOIN t t# USING (a)", "", ""],
    ["SELECT 1 FROM ", "(SELECT 1) q#, ", "t", ""],
    ["SELECT 1 FROM ", "generate_series(1, 1) g#, ", "t", ""],
    ["SELECT 1 FROM ", "(t t# JOIN ", "t", " ON true)"],
    ["SELECT 1 FROM t WHERE ", "a = # OR ", "false", ""],
    ["SELECT 1 FROM t WHERE ", "a > -# AND ", "true", ""],
    ["SELECT 1 FROM t WHERE ", "(a = # AND b = #) OR ", "false", ""],
    ["SELECT 1 FROM t WHERE ", "(a = # OR b = #) AND ", "true", ""],
    ["SELECT 1 FROM t WHERE a IN (", "#, ", "0)", ""],
    ["SELECT 1 FROM t WHERE ", "EXISTS (SELECT FROM t u WHERE u.a = t.b + #) AND ", "true", ""],
    ["SELECT 1 FROM t WHERE ", "a IN (SELECT b FROM t WHERE ", "true", ")"],
    ["SELECT 1 FROM t ORDER BY ", "b + #, ", "b", ""],
    ["SELECT 1 FROM t GROUP BY ", "b + #, ", "b", ""],
    ["SELECT 1 FROM t GROUP BY ", "CUBE (a, b), ", "b", ""],
    ["SELECT 1 FROM t GROUP BY ROLLUP (", "b + #, ", "b)", ""],
    ["SELECT 1 FROM t GROUP BY ", "GROUPING SETS (a, ", "b", ")"],
    ["SELECT 1 FROM t WINDOW w0 AS ()", ", w# AS (w@)", "", ""],
    ["SELECT DISTINCT ON (", "b + #, ", "b) b FROM t", ""],
    ["INSERT INTO t VALUES ", "(-#, 1, 'a'), ", "(0, 1, 'b')", ""],
    ["MERGE INTO t USING (SELECT 1 x) s ON a = x", " WHEN MATCHED AND b = -# THEN DELETE", "", ""],
    ["EXPLAIN SELECT 1 FROM t WHERE ", "b + ", "b = 1", ""],
    ["CREATE VIEW v AS SELECT ", "b + ", "b FROM t", ""],
    ["CREATE VIEW v AS SELECT 1 FROM t WHERE b IN (", "#, ", "0)", ""],
    ["CREATE VIEW v AS SELECT ", "nullif(", "b", ", 2)"],
    ["CREATE TABLE u (", "c# int, ", "c int)", ""],
    ["CREATE TABLE u (b int", ", CHECK (b <> #)", ")", ""],
    ["CREATE TABLE u (b int", "[]", ")", ""],
    ["CREATE TYPE e AS ENUM (", "'l#', ", "'l')", ""],
    ["ALTER TABLE t ", "ALTER b SET DEFAULT #, ", "ALTER b SET NOT NULL", ""],
    ["CREATE INDEX ON t (", "b, ", "b)", ""],
    ["DROP TABLE IF EXISTS ", "u#, ", "u", ""],
    ["SET search_path = ", "s#, ", "public", ""],
    ["", "SELECT #; ", "", ""],
];

/// The first definition, the one that is repeated, and a statement that uses the last.
const DEFINITIONS: &[[&str; 3]] = &[
    ["CREATE VIEW v0 AS SELECT 1 x", "CREATE VIEW v# AS SELECT x FROM v@", "SELECT * FROM v#"],
    ["CREATE VIEW v0 AS SELECT 1 x", "CREATE VIEW v# AS SELECT p.x FROM v@ p, v@ q", "SELECT * FROM v#"],
    [
        "CREATE VIEW v0 AS SELECT * FROM t",
        "CREATE VIEW v# AS SELECT a, b + b AS b, c FROM v@",
        "DELETE FROM v# WHERE b = 0",
    ],
    ["CREATE VIEW v0 AS SELECT 1 x", "CREATE VIEW v# AS SELECT x FROM v@", "DROP VIEW v0 CASCADE"],
    [
        "CREATE FUNCTION f0(x int) RETURNS int LANGUAGE sql AS 'SELECT x'",
        FUNCTION_CHAIN,
        "SELECT f#(b) FROM t",
    ],
    [
        "CREATE FUNCTION f0(x int) RETURNS int LANGUAGE sql AS 'SELECT x'",
        "CREATE FUNCTION f#(x int) RETURNS int LANGUAGE sql AS 'SELECT f@(x) + f@(x)'",
        "SELECT f#(b) FROM t",
    ],
    [
        "CREATE FUNCTION f0(x int) RETURNS int LANGUAGE sql AS 'SELECT x * x'",
        "CREATE FUNCTION f#(x int) RETURNS int LANGUAGE sql STRICT AS 'SELECT f@(x * x)'",
        "SELECT f#(b) FROM t",
    ],
    [
        "CREATE FUNCTION f0(x int) RETURNS SETOF int LANGUAGE sql AS 'SELECT x'",
        "CREATE FUNCTION f#(x int) RETURNS SETOF int LANGUAGE sql AS 'SELECT * FROM f@(x * x)'",
        "SELECT * FROM t, f#(b)",
    ],
    [
        "CREATE FUNCTION f0(x int) RETURNS int LANGUAGE sql AS 'SELECT x'",
        "CREATE FUNCTION f#(x int) RETURNS int LANGUAGE sql AS 'SELECT f@(x) WHERE x > 0'",
        "SELECT f#(b) FROM t",
    ],
    ["CREATE DOMAIN d0 AS int", "CREATE DOMAIN d# AS d@ CHECK (VALUE > -#)", "SELECT b::d# FROM t"],
    ["CREATE TYPE c0 AS (x int)", "CREATE TYPE c# AS (x c@)", "SELECT '()'::c#::text"],
    ["CREATE TYPE c0 AS (x int)", "CREATE TYPE c# AS (x c@, y c@)", "SELECT '(,)'::c#::text"],
    ["CREATE TYPE c0 AS (x int)", "CREATE TYPE c# AS (x c@, y c@)", "SELECT t::c# FROM lower('(,)') t"],
    ["CREATE TYPE c0 AS (x regclass)", "CREATE TYPE c# AS (x c@, y c@)", "SELECT NULL::c#"],
    ["CREATE TABLE u0 (x int)", "CREATE TABLE u# () INHERITS (u@)", "SELECT * FROM u0"],
    ["CREATE TABLE u0 (x int)", "CREATE TABLE u# () INHERITS (u@)", "ALTER TABLE u0 ADD y int"],
    [
        "CREATE TABLE u0 (x int PRIMARY KEY); INSERT INTO u0 VALUES (1)",
        "CREATE TABLE u# (x int PRIMARY KEY REFERENCES u@ ON DELETE CASCADE); INSERT INTO u# VALUES (1)",
        "DELETE FROM u0",
    ],
    ["CREATE ROLE r0", "CREATE ROLE r# IN ROLE r@", "SELECT pg_has_role('r#', 'r0', 'member')"],
];

const FUNCTION_CHAIN: &str = "CREATE FUNCTION f#(x int) RETURNS int LANGUAGE sql AS 'SELECT f@(x) + 1'";

fn numbered(text: &str, number: usize) -> String {
    text.replace('#', &number.to_string()).replace('@', &(number - 1).to_string())
}

pub fn cases(is_quick: bool) -> Vec<Case> {
    let mut cases = Vec::new();
    // Each is just below a limit, or far beyond all.
    let counts: &[usize] = if is_quick { &[3000] } else { &[48, 98, 195, 395, 990, 20_000, 500_000] };
    for (&[before, open, core, close], &count) in
        RULES.iter().flat_map(|rule| counts.iter().map(move |it| (rule, it)))
    {
        let name = format!("rule {count} of {:?}", format!("{before}{open}{core}{close}"));
        cases.push(Case::new(name, Kind::Text, move || {
            let repeated = |part| (1..=count).map(|number| numbered(part, number)).collect::<String>();
            let sql = format!("{before}{}{core}{}", repeated(open), repeated(close));
            let lacks_table =
                before.starts_with(['S', 'C', 'E']) && before.contains("SELECT") && !sql.contains("FROM t");
            vec![if lacks_table && !before.starts_with("WITH") && !before.contains("FROM") {
                sql + " FROM t"
            } else {
                sql
            }]
        }));
    }
    let counts: &[usize] = if is_quick { &[30] } else { &[30, 240, 330, 600, 1500] };
    for (&[first, next, last], &count) in
        DEFINITIONS.iter().flat_map(|it| counts.iter().map(move |count| (it, count)))
    {
        cases.push(Case::new(format!("definitions {count} of {next}; {last}"), Kind::Text, move || {
            let first = ["SET check_function_bodies = off", first].map(str::to_owned);
            let others = (1..=count).map(|number| numbered(next, number));
            first.into_iter().chain(others).chain([numbered(last, count)]).collect()
        }));
    }
    cases
}
