//! Files as tables, where a test needs folders or the program. Their SQL: `tests/slt/files`; Parquet and the like: `tests/formats`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{Run, data, run};
use std::fs;
use std::path::Path;

#[test]
fn a_partition_that_the_filter_rules_out_is_not_opened() {
    let home = tempfile::tempdir().unwrap();
    for (folder, text) in [("year=2023", "n;m\n1;2\n"), ("year=2024", "n;m\n3;4\n5;6\n")] {
        fs::create_dir(home.path().join(folder)).unwrap();
        fs::write(home.path().join(folder).join("part.csv"), text).unwrap();
    }
    let sql = |sql: &str| {
        let run = run(home.path(), &[":memory:", "--csv", "-c", sql], "");
        assert!(
            run.status == 0 && run.err.lines().all(|notice| notice.ends_with("part.csv: separated by \";\"")),
            "{run:?}"
        );
        run.out
    };
    assert_eq!(sql("SELECT * FROM '*/*.csv' WHERE year > 2023 AND n > 3"), "n,m,year\n5,6,2024\n");
    assert_eq!(
        sql("SELECT n FROM read_csv('*/*.csv', types = {'year': 'char(6)'}) WHERE year = '2023'"),
        "n\n1\n"
    );
    let plan = sql("EXPLAIN ANALYZE SELECT n FROM '*/*.csv' WHERE year > 2023 AND n > 3");
    let lines =
        ["CSV Scan on '*/*.csv'", "Files: 2", "Detected: separated by", "Columns: n, year", "Rows Read: 2"];
    assert!(
        lines.iter().all(|it| plan.contains(it)) && plan.contains("Pushed Filter: (year > '2023'::bigint)\n"),
        "{plan}"
    );
}

#[test]
fn the_rows_of_a_packed_file_are_estimated_from_a_sample() {
    let (home, file) = (tempfile::tempdir().unwrap(), data("flights-2013-01.csv.gz"));
    let sql = format!("EXPLAIN SELECT * FROM read_csv('{file}', sample_size = 10000)");
    let plan = run(home.path(), &[":memory:", "--csv", "-c", &sql], "").ok();
    let estimate: u32 = plan.split("rows=").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!((20_000..34_000).contains(&estimate), "27,004 rows: {plan}");
}

/// Runs statements on a new database that has the table `t (code text)`.
fn with_table(home: &Path, statements: &[&str]) -> Run {
    let mut arguments = vec![":memory:", "-qAt", "-c", "CREATE TABLE t (code text)"];
    arguments.extend(statements.iter().flat_map(|statement| ["-c", statement]));
    run(home, &arguments, "")
}

#[test]
fn parquet_is_written_copied_and_imported() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    with_table(home, &["COPY (SELECT 'a' AS code) TO 'x.parquet'"]).ok();
    assert!(fs::read(home.join("x.parquet")).unwrap().ends_with(b"PAR1"));
    let copies = ["COPY t FROM 'x.parquet'", "COPY t FROM '*.parquet'", "TABLE t"];
    assert_eq!(with_table(home, &copies).ok(), "a\na\n");
    run(home, &["import", "a.db", "t", "x.parquet", "--create"], "").ok();
    assert_eq!(run(home, &["a.db", "-Atc", "TABLE t"], "").ok(), "a\n");
    assert!(with_table(home, &["\\copy t FROM 'x.parquet'"]).err.contains("has no Parquet"));
}

/// PostgreSQL and commit 432e227c write text, whatever the name is.
#[test]
fn a_text_file_with_the_name_of_a_parquet_file_is_copied_as_text() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    for text in ["a\nb\n", "PAR1\nPAR1\n", "PAR1é\n"] {
        fs::write(home.join("x.parquet"), text).unwrap();
        for copy in
            ["COPY t FROM 'x.parquet'", "COPY t FROM 'x.parquet' (NULL '-')", "\\copy t FROM 'x.parquet'"]
        {
            assert_eq!(with_table(home, &[copy, "TABLE t"]).ok(), text, "{copy}");
        }
        assert!(with_table(home, &["COPY t FROM 'x.parquet' (FORMAT parquet)"]).err.contains("22P04"));
    }
    fs::write(home.join("x.parquet"), "").unwrap();
    let empty = with_table(home, &["COPY t FROM 'x.parquet'"]);
    assert!(empty.status == 0 && empty.err.contains("is empty"), "{empty:?}");
    let written = with_table(home, &["COPY (SELECT 1, 2) TO 'x.parquet' (DELIMITER '|')"]);
    assert!(written.err.contains("not written as Parquet"), "{written:?}");
    assert_eq!(fs::read_to_string(home.join("x.parquet")).unwrap(), "1|2\n");
    assert!(with_table(home, &["\\copy (SELECT 3) TO 'x.parquet'"]).err.contains("writes text"));
    assert_eq!(fs::read_to_string(home.join("x.parquet")).unwrap(), "3\n");
}

#[test]
fn a_truncated_or_missing_parquet_file_is_not_taken_for_text() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    assert!(with_table(home, &["COPY t FROM 'x.parquet'"]).err.contains("58P01"));
    with_table(home, &["COPY (SELECT 'a' AS code) TO 'x.parquet'"]).ok();
    let whole = fs::read(home.join("x.parquet")).unwrap();
    for length in [4, 5, whole.len() / 2, whole.len() - 1] {
        fs::write(home.join("x.parquet"), &whole[..length]).unwrap();
        assert!(with_table(home, &["COPY t FROM 'x.parquet'"]).err.contains("22P04"), "{length}");
    }
}
