//! What `catalog.sql` says of the system schemas: each relation can be read, and none is there twice.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::Database;
use std::collections::BTreeSet;

const TEXT: &str = concat!(
    include_str!("../../../core/sql/src/system/catalog.sql"),
    include_str!("../../../core/sql/src/system/replication.sql")
);

#[test]
fn every_relation_can_be_read() {
    let db = Database::in_memory().unwrap();
    let mut one = db.connect();
    one.run(
        "CREATE TYPE pair AS (a integer, b text); CREATE DOMAIN code AS varchar(3);
         CREATE TABLE t (id integer PRIMARY KEY, c code, p pair, l text[]); CREATE VIEW v AS SELECT * FROM t;
         CREATE FUNCTION f(x integer) RETURNS integer LANGUAGE sql AS 'SELECT x'",
    )
    .unwrap();
    let mut seen = BTreeSet::new();
    for line in TEXT.lines() {
        let words: Vec<&str> = line.split([' ', '(']).collect();
        let ["CREATE", "VIEW" | "TABLE", name, ..] = words.as_slice() else { continue };
        assert!(seen.insert(name.to_string()), "{name} is there twice");
        let mut rows = one
            .query(&format!("SELECT * FROM {name}"), &[])
            .unwrap_or_else(|error| panic!("{name}: {error}"));
        while rows.next_batch().unwrap_or_else(|error| panic!("{name}: {error}")).is_some() {}
    }
    assert!(seen.len() >= 90, "{}", seen.len());
}
