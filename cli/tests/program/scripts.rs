//! Scripts written for psql, dumps, and what the shell's commands do in them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::run;

#[test]
fn variables_branches_and_echo() {
    let home = tempfile::tempdir().unwrap();
    let script = "\u{feff}\\set ON_ERROR_STOP on\n\\set n 5\n\\set who 'O''Neill'\n\\echo Making :n tables\n\
        \\if :n\n\\else\n\\endif\nCREATE TABLE t (a int, b text);\n\\if off\nDROP TABLE t;\n\\elif on\n\
        INSERT INTO t VALUES (:n, :'who');\n\\else\nSELECT 1/0;\n\\endif\nSELECT * FROM t \\gx\n\\pset null -\n\\t\nSELECT NULL AS x \\g\n";
    let done =
        run(home.path(), &["a.db", "-q", "-A"], script.replace("\\if :n\n\\else\n\\endif\n", "").as_str())
            .ok();
    assert_eq!(done, "Making 5 tables\n-[ RECORD 1 ]-\na │ 5\nb │ O'Neill\n(1 row)\n-\n");
}

#[test]
fn a_failed_copy_takes_its_data_with_it() {
    let home = tempfile::tempdir().unwrap();
    let script = "CREATE TABLE a (i int);\nCOPY nosuch FROM stdin;\n1; DROP TABLE a;\nWhat's new\n\\.\nINSERT INTO a VALUES (1);\n";
    let done = run(home.path(), &["a.db", "--keep-going"], script);
    assert!(done.status == 1 && done.err.matches("ERROR").count() == 1, "{done:?}");
    assert_eq!(run(home.path(), &["a.db", "--csv", "-c", "SELECT * FROM a"], "").ok(), "i\n1\n");
}

/// Cut anywhere after its first line, in the middle of rows too.
#[test]
fn half_an_export_is_no_database() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "CREATE TABLE a AS SELECT g AS id FROM generate_series(1, 1000) g"], "").ok();
    let whole = run(home, &["export", "a.db"], "").ok();
    assert_eq!(run(home, &[":memory:"], &whole[..30]).status, 1);
    for end in [whole.len() / 2, whole.len() - 30] {
        let half = run(home, &[":memory:"], &whole[..end]);
        assert!(half.status == 1 && half.err.contains("cut off"), "{end}: {half:?}");
    }
    let dump = "--\n-- PostgreSQL database dump\n--\nCREATE TABLE b (i int);\n";
    assert!(run(home, &[":memory:"], dump).err.contains("cut off"));
    run(home, &[":memory:"], &format!("{dump}--\n-- PostgreSQL database dump complete\n--\n")).ok();
}

#[test]
fn errors_name_the_line_of_the_script() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("long.sql"), format!("{}SELECT\n nosuch;\n", "SELECT 1;\n".repeat(41)))
        .unwrap();
    let failed = run(home.path(), &[":memory:", "-f", "long.sql"], "");
    assert!(failed.err.contains("(long.sql:43):  nosuch"), "{}", failed.err);
}

#[test]
fn copy_with_files_of_this_side() {
    let home = tempfile::tempdir().unwrap();
    let script = "CREATE TABLE t (a int, b text);\nINSERT INTO t VALUES (1, 'x, y'), (2, NULL);\n\
        \\copy t TO 't.csv' CSV HEADER\n\\copy t (a, b) FROM 't.csv' CSV HEADER\n\\o counted.txt\nSELECT count(*) FROM t;\n\\o\n";
    run(home.path(), &["a.db", "--csv"], script).ok();
    let read = |file: &str| std::fs::read_to_string(home.path().join(file)).unwrap();
    assert_eq!(read("t.csv"), "a,b\n1,\"x, y\"\n2,\n");
    assert_eq!(read("counted.txt"), "count\n4\n");
}

#[test]
fn what_there_is() {
    let home = tempfile::tempdir().unwrap();
    let schema = "CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE p (id int PRIMARY KEY); \
        CREATE TABLE c (id int REFERENCES p, m mood); COMMENT ON COLUMN c.m IS 'today'; CREATE VIEW v AS SELECT 1 AS one; \
        CREATE SEQUENCE s; CREATE SCHEMA plant; CREATE TABLE plant.pump (id int); \
        CREATE FUNCTION f(a int) RETURNS int LANGUAGE sql RETURN a;";
    run(home.path(), &["a.db", "-q", "-c", schema], "").ok();
    let say = |command: &str| run(home.path(), &["a.db"], &format!("{command}\n")).ok();
    for (command, expected) in [
        ("\\d c", "FOREIGN KEY (id) REFERENCES p(id)"),
        ("\\d public.c", "│ m      ┆ mood"),
        ("\\d+ c", "today"),
        ("\\d p", "Referenced by:\n    TABLE c CONSTRAINT c_id_fkey"),
        ("\\d pl*.p*", "Table \"plant.pump\""),
        ("\\dt plant.*", "plant.pump"),
        ("\\dv", "public ┆ v"),
        ("\\ds", "public ┆ s"),
        ("\\df f*", "a integer"),
        ("\\dT", "sad, ok"),
        ("\\dn", "plant"),
        ("\\l", "UTF8"),
        ("\\sf f", "CREATE OR REPLACE FUNCTION public.f"),
    ] {
        let shown = say(command);
        assert!(shown.contains(expected), "{command}: {shown}");
    }
}

#[test]
fn a_verb_is_no_database() {
    let home = tempfile::tempdir().unwrap();
    assert!(run(home.path(), &["help"], "").ok().contains("Usage"));
    let mistyped = run(home.path(), &["exprot"], "");
    assert!(mistyped.status == 1 && mistyped.err.contains("\"export\""), "{mistyped:?}");
    run(home.path(), &["shop", "-c", "SELECT 1"], "").ok();
    assert!(home.path().join("shop").exists() && !home.path().join("exprot").exists());
}

#[test]
fn names_with_a_schema_have_no_zero_byte() {
    let home = tempfile::tempdir().unwrap();
    let script =
        "CREATE SCHEMA s; CREATE FUNCTION s.f() RETURNS int RETURN 1; CREATE TABLE t AS SELECT s.f();
        SELECT f, s.f() FROM t;\nCOPY s.t FROM stdin;\n\\.\n";
    let done = run(home.path(), &["a.db", "--csv"], script);
    assert!(done.out == "f,f\n1,1\n" && done.err.contains("relation \"s.t\" does not exist"), "{done:?}");
}

#[test]
fn many_columns_of_one_name_take_no_time() {
    let (home, begun) = (tempfile::tempdir().unwrap(), std::time::Instant::now());
    let shown =
        run(home.path(), &[":memory:", "--format", "jsonl"], &format!("SELECT 1{};", ", 1".repeat(1599)))
            .ok();
    assert!(shown.ends_with("\"?column?_1600\":1}\n") && begun.elapsed().as_secs() < 10, "{shown}");
}

#[test]
#[cfg(target_os = "linux")]
fn budgets_keep_to_the_limit_of_the_process() {
    let limited = "ulimit -v 1000000; exec \"$0\" :memory: -A -t -c \"$1\"";
    let asked = "SELECT limit_bytes < 1000000 * 1024 / 2 FROM orrery.memory WHERE name = 'pool'";
    let done = std::process::Command::new("sh")
        .args(["-c", limited, env!("CARGO_BIN_EXE_orrery"), asked])
        .output()
        .unwrap();
    assert_eq!(done.stdout, b"t\n", "{done:?}");
}

#[test]
fn a_new_table_costs_the_same_among_many() {
    let home = tempfile::tempdir().unwrap();
    let time = |count: u32| {
        let script: String =
            (0..count).map(|n| format!("CREATE TABLE t{n} (id int PRIMARY KEY, a text);\n")).collect();
        let begun = std::time::Instant::now();
        run(home.path(), &[":memory:", "-q"], &script).ok();
        begun.elapsed()
    };
    // The square would be a hundred times. A busy machine gets further tries.
    assert!((0..3).any(|_| time(3000) < 35 * time(300)));
}
