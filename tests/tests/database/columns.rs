//! Column leaves that do not fit the pool. Their answers with a large pool are in `tests/slt/columns`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::value;
use orrerydb::{Connection, Database, Options};
use std::path::Path;

const COLUMN_SHARE: &str =
    "select round(column_bytes::numeric / bytes) from orrery.layouts where relation::text like '%t'";

/// The pool is a quarter of the memory, and holds a third of the table.
fn open(folder: &Path) -> Connection {
    let options = Options { memory_bytes: 16 << 20, ..Options::default() };
    Database::open_with(folder.join("db").to_str().unwrap(), &options).unwrap().connect()
}

/// The transaction is too large for memory, so it spills as column leaves.
fn load(folder: &Path) -> Connection {
    let mut connection = open(folder);
    let script = "create table t (id int primary key, body text) with (layout = column);
        insert into t select n, repeat(md5(n::text), 12) from generate_series(1, 32000) n;
        checkpoint; alter table t set (layout = auto)";
    for statement in script.split(';') {
        connection.run(statement).unwrap();
    }
    assert_eq!(value(&mut connection, COLUMN_SHARE), "1");
    connection
}

#[test]
fn time_travel_reads_leaves_from_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let mut connection = load(folder.path());
    let then = value(&mut connection, "select now()::text");
    std::thread::sleep(std::time::Duration::from_millis(2));
    connection.run("delete from t where id % 1000 = 0").unwrap();
    drop(connection);
    let connection = &mut open(folder.path());
    for (rest, count) in [("where id = 7", "1"), ("where id = 20000", "1"), ("", "32000")] {
        let query = format!("select count(body) from t as of system time '{then}' {rest}");
        assert_eq!(value(connection, &query), count);
    }
    assert_eq!(value(connection, "select count(*) from t where body = repeat(md5(id::text), 12)"), "31968");
}

#[test]
fn reads_by_key_from_the_disk_turn_columns_into_rows_and_scans_turn_them_back() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut load(folder.path());
    let read = connection.prepare("select body from t where id = $1").unwrap();
    for number in 0..3000_i32 {
        connection.execute_prepared(&read, &[(number * 7919 % 32000).into()]).unwrap();
    }
    connection.run("checkpoint").unwrap();
    assert_eq!(value(connection, COLUMN_SHARE), "0");
    connection.run("set orrery.result_cache = off").unwrap();
    for _ in 0..17 {
        assert_eq!(value(connection, "select count(body) from t"), "32000");
    }
    connection.run("checkpoint").unwrap();
    assert_eq!(value(connection, COLUMN_SHARE), "1");
    let actions = "select string_agg(action, ', ' order by id) from orrery.decisions where kind = 'layout'";
    assert_eq!(value(connection, actions), "convert to row leaves, convert to column leaves");
}
