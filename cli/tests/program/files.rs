//! Files as tables, where a test needs folders or the program. Their SQL: `tests/slt/files`; Parquet and the like: `tests/formats`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{data, run};
use std::fs;

#[test]
fn a_partition_that_the_filter_rules_out_is_not_opened() {
    let home = tempfile::tempdir().unwrap();
    for (folder, text) in [("year=2023", "n;m\n1;2\n"), ("year=2024", "n;m\n3;4\n5;6\n")] {
        fs::create_dir(home.path().join(folder)).unwrap();
        fs::write(home.path().join(folder).join("part.csv"), text).unwrap();
    }
    let sql = |sql: &str| run(home.path(), &[":memory:", "--csv", "-c", sql], "").ok();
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
    let estimate: u32 = plan.split("rows=").nth(1).unwrap().split(')').next().unwrap().parse().unwrap();
    assert!((20_000..34_000).contains(&estimate), "27,004 rows: {plan}");
}

#[test]
#[cfg(not(any(feature = "full", feature = "formats")))]
fn a_lean_build_names_the_command_that_builds_a_full_one() {
    let home = tempfile::tempdir().unwrap();
    let files: [(&str, &[u8]); 3] =
        [("a.parquet", b"PAR1\x15"), ("a.csv.zst", b"\x28\xb5\x2f\xfd"), ("a.xlsx", b"PK\x03\x04xl/")];
    files.iter().for_each(|(name, bytes)| fs::write(home.path().join(name), bytes).unwrap());
    let imports = files.map(|it| vec!["import", ":memory:", "t", it.0, "--create"]);
    let statements =
        ["SELECT * FROM 'a.parquet'", "SELECT * FROM 'a.csv.zst'", "COPY (SELECT 1) TO 'a.parquet'"];
    for arguments in imports.into_iter().chain(statements.map(|it| vec![":memory:", "-c", it])) {
        let done = run(home.path(), &arguments, "");
        assert!(
            done.err.contains("(0A000)") && done.err.contains("--features full"),
            "{arguments:?}: {done:?}"
        );
    }
    assert_eq!(fs::read(home.path().join("a.parquet")).unwrap(), files[0].1);
}
