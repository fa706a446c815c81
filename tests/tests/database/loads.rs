//! Bulk loads: batches that are parsed in parallel, and column leaves that go to the file and to the log as they are.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::value;
use orrerydb::{Connection, Database, Options};
use std::fs;
use std::path::Path;

const ROW_COUNT: u64 = 70_000;
/// Wide rows of few bits, so that a load leaves memory early with few of them.
const ROW: &str = "n, n * 7919 % 601, repeat('x', 200) || n % 5";

fn load(connection: &mut Connection) {
    connection.run("create table t (id int primary key, number int, tag text)").unwrap();
    connection.run(&format!("insert into t select {ROW} from generate_series(1, {ROW_COUNT}) n")).unwrap();
}

fn assert_loaded(connection: &mut Connection) {
    let right = format!("count(*) filter (where (n, number, tag) = ({ROW}))");
    let counts = value(connection, &format!("select count(*) || ' ' || {right} from t as t (n)"));
    assert_eq!(counts, format!("{ROW_COUNT} {ROW_COUNT}"));
}

/// Returns the log's bytes that are not zero.
fn copy_log(from: &Path, to: &Path) -> u64 {
    fs::create_dir(to).unwrap();
    let segments =
        fs::read_dir(from).unwrap().map(|it| it.unwrap().path()).filter(|it| it.extension().is_some());
    let copy = |path: std::path::PathBuf| {
        let bytes = fs::read(&path).unwrap();
        fs::write(to.join(path.file_name().unwrap()), &bytes).unwrap();
        bytes.iter().filter(|it| **it != 0).count() as u64
    };
    segments.map(copy).sum()
}

#[test]
fn a_load_is_packed_in_the_file_and_in_the_log_and_is_recovered_from_that() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let db = Database::open_with(path("db"), &Options { threads: false, ..Options::default() }).unwrap();
    let mut connection = db.connect();
    connection.run("create table earlier (n int)").unwrap();
    // With the later log, this is what a crash leaves if no page of the load has reached the disk.
    fs::copy(path("db"), path("crashed")).unwrap();
    load(&mut connection);
    assert!(copy_log(&path("db-log"), &path("crashed-log")) < 2 * ROW_COUNT);
    connection.run("checkpoint").unwrap();
    let bytes = value(&mut connection, "select max(bytes) from orrery.layouts");
    assert!(bytes.parse::<u64>().unwrap() < 3 * ROW_COUNT, "{bytes} bytes");
    assert_loaded(&mut connection);
    Database::salvage(path("crashed"), path("salvaged")).unwrap();
    for name in ["salvaged", "crashed"] {
        assert_loaded(&mut Database::open(path(name)).unwrap().connect());
    }
}

#[test]
fn rows_that_left_memory_early_are_seen_and_stay_unique() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut Database::open(folder.path().join("db")).unwrap().connect();
    connection.run("begin").unwrap();
    load(connection);
    connection.run("savepoint loaded; delete from t where id = 6").unwrap();
    let error = connection.run("insert into t values (6), (5)").unwrap_err();
    assert_eq!(error.detail(), Some("Key (id)=(5) already exists."));
    connection.run("rollback to loaded; commit").unwrap();
    assert_loaded(connection);
}

#[test]
fn the_error_is_that_of_the_first_bad_batch() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut Database::open(folder.path().join("db")).unwrap().connect();
    connection.run("create table t (id int primary key, body text)").unwrap();
    let file = folder.path().join("t.csv");
    let copy = format!("copy t from '{}' (format csv)", file.display());
    // The first record has two lines. A duplicate is reported at the end of its batch.
    let faults = [
        (2500, "x,", "line 2501, column id"),
        (4500, "7,", "line 6145)"),
        (6500, "1,2,3", "line 6501"),
        (8300, "8300", "line 8301"),
        (8400, "8400,a\rb", "line 8401"),
    ];
    for first in 0..=faults.len() {
        let mut records = Vec::from_iter((1..=9000).map(|it| format!("{it},a")));
        records[0] = "1,\"a\nb\"".into();
        faults[first..].iter().for_each(|it| records[it.0 - 1] = it.1.into());
        fs::write(&file, records.join("\n")).unwrap();
        match (connection.run(&copy), faults.get(first)) {
            (Err(error), Some((.., place))) => assert!(error.detail().unwrap().contains(place), "{error:?}"),
            (outcome, fault) => assert!(outcome.is_ok() && fault.is_none(), "{fault:?}"),
        }
    }
    assert_eq!(value(connection, "select count(*) from t"), "9000");
}

#[test]
fn statistics_are_the_same_from_columns_and_from_rows() {
    let statistics = ["row", "column"].map(|layout| {
        let connection = &mut Database::open(":memory:").unwrap().connect();
        let script = format!(
            "create table t (id int primary key, tag text) with (layout = {layout});
            insert into t select 2 * n, nullif(repeat('x', n % 7), 'x') from generate_series(1, 900) n; checkpoint;
            delete from t where id % 22 = 0; update t set tag = 'new' where id % 14 = 0; insert into t values (1), (23), (25), (5000); analyze t"
        );
        script.split(';').for_each(|it| connection.run(it).unwrap());
        value(connection, "select string_agg(s::text, ' ') from pg_stats s where tablename = 't'")
    });
    assert!(statistics[0].contains("new"), "{statistics:?}");
    assert_eq!(statistics[0], statistics[1]);
}

#[test]
fn a_failed_copy_leaves_its_file_as_it_was() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut Database::open(folder.path().join("db")).unwrap().connect();
    let file = folder.path().join("out.csv");
    let query = "select repeat('x', 100), 1 / (n - 20000) from generate_series(1, 20000) n";
    connection.run(&format!("copy ({query}) to '{}'", file.display())).unwrap_err();
    assert!(!file.exists());
    connection.run(&format!("copy (select 1) to '{}'", file.display())).unwrap();
    connection.run(&format!("copy ({query}) to '{}'", file.display())).unwrap_err();
    assert_eq!(fs::read(file).unwrap(), b"1\n");
}
