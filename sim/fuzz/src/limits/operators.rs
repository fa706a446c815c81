//! Each operator over rows that are wide, or that it makes wide. A batch of 2,048 such rows would take 200 MB and more.

use crate::case::{Case, Kind};

/// One wide row among narrow ones, and many narrow rows that all match it.
const TABLES: [&str; 5] = [
    "CREATE TABLE wide (id int PRIMARY KEY, k int, body text)",
    "INSERT INTO wide SELECT g, g, repeat('x', CASE g WHEN 1 THEN 200000 ELSE 1 END) FROM generate_series(1, 500) g",
    "CREATE TABLE many (id int PRIMARY KEY, k int, body text)",
    "INSERT INTO many SELECT g, 1 FROM generate_series(1, 3000) g",
    "CREATE INDEX ON many (k)",
];

/// 210 MB, of which the pool and the memtable hold little.
const LARGE: &str = "UPDATE many SET body = repeat('x', 70000) || id; CHECKPOINT";
const HASH: &str = "SET enable_nestloop = off; SET enable_mergejoin = off";
const LOOP: &str = "SET enable_hashjoin = off; SET enable_mergejoin = off";
const MERGE: &str = "SET enable_hashjoin = off; SET enable_nestloop = off";
const BY_INDEX: &str = "SET enable_seqscan = off";

/// What prepares, and the statement.
const STATEMENTS: &[(&[&str], &str)] = &[
    (&[], "SELECT repeat('x', 200000) FROM many"),
    (&[], "SELECT repeat('x', 200000) || id FROM many"),
    (&[], "SELECT lpad(id::text, 200000) FROM many"),
    (&[], "SELECT id::char(200000) FROM many"),
    (&[], "SELECT array_fill(id, array[5000]) FROM many"),
    (&[], "SELECT CASE WHEN id > 0 THEN repeat('x', 200000) END FROM many"),
    (&[], "SELECT (SELECT max(body) FROM wide) FROM many"),
    (&[], "SELECT (SELECT body || id FROM wide WHERE wide.id = many.k LIMIT 1) FROM many"),
    (&[], "SELECT count(*) FROM many WHERE length(repeat('x', 200000) || id) > 0"),
    (&[], "SELECT count(DISTINCT repeat('x', 70000) || id) FROM many"),
    (&[], "SELECT DISTINCT repeat('x', 70000) || id FROM many"),
    (&[], "SELECT repeat('x', 70000) || id FROM many GROUP BY 1"),
    (&[], "SELECT repeat('x', 70000) || id FROM many ORDER BY 1 LIMIT 2900"),
    (&[], "SELECT repeat('x', 70000) || id FROM many ORDER BY 1 LIMIT 3"),
    (&[], "SELECT body, generate_series(1, 3000) FROM wide WHERE id = 1"),
    (&[], "SELECT body, g FROM wide, LATERAL generate_series(k, 3000 / k) g WHERE id < 100"),
    (&[], "SELECT l FROM wide, LATERAL (SELECT body || many.id AS l FROM many OFFSET 0) q WHERE wide.id = 1"),
    (&[], "SELECT length(min(body) OVER (ORDER BY id = 1 DESC ROWS 499 PRECEDING)) FROM wide WHERE id < 20"),
    (&[HASH], "SELECT wide.body, many.id FROM wide JOIN many ON wide.k = many.k"),
    (&[HASH], "SELECT wide.body, many.id FROM wide LEFT JOIN many ON wide.k = many.k"),
    (&[MERGE], "SELECT wide.body, many.id FROM wide JOIN many ON wide.id = many.k"),
    (&[LOOP], "SELECT wide.body, many.id FROM wide JOIN many ON wide.k = many.k"),
    (&[LOOP], "SELECT wide.body, many.id FROM many LEFT JOIN wide ON wide.id = many.k"),
    (&[LOOP], "SELECT wide.body, many.id FROM wide LEFT JOIN many ON wide.k <= many.k WHERE wide.id < 9"),
    (&[LOOP], "SELECT wide.body, many.id FROM many LEFT JOIN wide ON wide.k <= many.k AND wide.id < 9"),
    (&[LARGE], "SELECT * FROM many"),
    (&[LARGE, BY_INDEX], "SELECT * FROM many WHERE k = 1"),
    (&[LARGE, LOOP], "SELECT many.body FROM wide JOIN many ON wide.k = many.k"),
];

/// A window's partition does not spill, so these may be refused.
const WINDOWS: &[&str] = &[
    "SELECT first_value(body) OVER (ORDER BY id) FROM (TABLE wide UNION ALL SELECT id + 9, k, body FROM many) q",
    "SELECT max(body) OVER () FROM (TABLE wide UNION ALL TABLE many) q",
    "SELECT max(body) OVER (ORDER BY id ROWS 2900 PRECEDING) FROM (TABLE wide UNION ALL TABLE many) q",
    "SELECT string_agg(body, '') OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) FROM (TABLE wide UNION ALL TABLE many) q",
];

pub fn cases() -> Vec<Case> {
    let window = |sql: &'static &str| {
        let statements = move || TABLES.iter().chain([sql]).map(|it| (*it).to_owned()).collect();
        Case::new(format!("rows {sql}"), Kind::Values, statements)
    };
    let case = |&(before, sql): &(&'static [&str], &'static str)| {
        let statements =
            move || TABLES.iter().chain(before).chain([&sql]).map(|it| (*it).to_owned()).collect();
        Case::new(format!("rows {sql} after {before:?}"), Kind::Rows, statements)
    };
    STATEMENTS.iter().map(case).chain(WINDOWS.iter().map(window)).collect()
}
