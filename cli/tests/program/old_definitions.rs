//! Definitions that format 3 kept as texts. `data/definitions-432e227.tar.gz` holds a database, and `make.sql`, with which that
//! release made it.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::run;
use flate2::read::GzDecoder;
use std::path::Path;
use tempfile::TempDir;

fn old_file() -> TempDir {
    let (home, packed) = (tempfile::tempdir().unwrap(), include_bytes!("../data/definitions-432e227.tar.gz"));
    tar::Archive::new(GzDecoder::new(&packed[..])).unpack(home.path()).unwrap();
    home
}

/// Each call opens the file anew.
fn rows(home: &Path, sql: &str) -> String {
    run(home, &["db", "-q", "-A", "-t", "-c", sql], "").ok()
}

fn refusal(home: &Path, sql: &str) -> String {
    run(home, &["db", "-c", sql], "").err
}

#[test]
fn views_get_back_the_columns_that_they_were_made_with() {
    let home = old_file();
    let home = home.path();
    assert_eq!(rows(home, "select * from named, taxed"), "1|7|100|Ann|1|7|100|200\n");
    rows(home, "alter table orders rename total to amount; alter table customers add customer int");
    assert_eq!(rows(home, "select * from named, taxed"), "1|7|100|Ann|1|7|100|200\n");
    assert!(refusal(home, "insert into orders values (2, 7, -1)").contains("23514"));
    assert_eq!(rows(home, "set role clerk; select name from customers"), "Ann\n");
}

#[test]
fn an_index_whose_function_changed_is_rebuilt_and_its_duplicates_are_reported() {
    let home = old_file();
    let home = home.path();
    assert!(refusal(home, "insert into people (mail) values ('BOB@x')").contains("23505"));
    assert_eq!(rows(home, "select id from people where lower(mail) = 'bob@x'"), "2\n");
    assert_eq!(rows(home, "select a from priced where price(b) = 1 order by a"), "1\n2\n");
    let report = run(home, &["check", "db"], "").out;
    assert!(report.contains("by_price") && !report.contains("by_mail"), "{report}");
    run(home, &["backup", "db", "copy"], "").ok();
    rows(home, "delete from priced where a = 2; reindex index by_price");
    assert!(run(home, &["check", "db"], "").ok().ends_with(": 0 findings\n"));
}

#[test]
fn a_view_that_was_broken_does_not_stop_the_export() {
    let home = old_file();
    let home = home.path();
    assert!(refusal(home, "select * from ambiguous").contains("42702"));
    rows(home, "delete from priced where a = 2");
    let script = run(home, &["export", "db"], "").ok();
    assert!(script.contains("-- CREATE VIEW ambiguous"), "{script}");
    assert_eq!(
        run(home, &["copy", "-q", "-A", "-t"], &(script + "select name from named;")).ok().lines().last(),
        Some("Ann")
    );
    rows(home, "drop view ambiguous");
}
