//! The verbs beside the shell: `import`, `check`, `kv`, `sim`, `demo`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{data, full_data, orrery, run};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

const FLIGHT_COUNT: u64 = 27_004;
const FULL_FLIGHT_COUNT: u64 = 336_776;

/// One value of one query.
fn value(home: &Path, sql: &str) -> String {
    let out = run(home, &["a.db", "--format", "csv", "-c", sql], "").ok();
    out.lines().nth(1).unwrap_or("").to_string()
}

fn import(home: &Path, table: &str, file: &str) -> String {
    run(home, &["import", "a.db", table, file, "--null", "NA", "--create"], "").ok()
}

#[test]
fn a_month_of_flights_is_imported() {
    let home = tempfile::tempdir().unwrap();
    assert_eq!(import(home.path(), "flights", &data("flights-2013-01.csv.gz")), "27004 rows into flights\n");
    import(home.path(), "planes", &data("planes.csv"));
    assert!(!home.path().join("a.db-log").exists(), "an import ends in one file");
    assert_eq!(value(home.path(), "SELECT count(*) FROM flights"), FLIGHT_COUNT.to_string());
    let types = run(home.path(), &["a.db", "--format", "csv"], "\\d flights\n").ok();
    for column in ["year,integer", "dep_delay,integer", "carrier,text", "time_hour,timestamp with time zone"]
    {
        assert!(types.contains(column), "no {column} in {types}");
    }
    // NA is NULL, statistics are there, and check is content.
    assert_eq!(value(home.path(), "SELECT count(*) FROM flights WHERE dep_time IS NULL"), "521");
    let described = run(home.path(), &["a.db"], "\\d flights\n").ok();
    assert!(described.contains("27004 when last analysed"), "{described}");
    let check = run(home.path(), &["check", "a.db"], "").ok();
    assert!(check.starts_with("a.db: ") && check.ends_with(": 0 findings\n"), "{check}");
    // Into a table that is there; then again with --create.
    let again = ["import", "a.db", "planes", &data("planes.csv"), "--null", "NA"];
    run(home.path(), &again, "").ok();
    assert_eq!(value(home.path(), "SELECT count(*) FROM planes"), "6644");
    let taken = run(home.path(), &[&again[..], &["--create"]].concat(), "");
    assert!(taken.status == 1 && taken.err.contains("(42P07)"), "{taken:?}");
    assert_eq!(value(home.path(), "SELECT count(*) FROM planes"), "6644");
}

#[test]
fn an_import_that_fails_leaves_nothing() {
    let home = tempfile::tempdir().unwrap();
    let bad = [("a,b\n1,2\n3\n", "line 3"), ("a,b\n1,2\n3,\"4\n", "no end"), ("", "no header")];
    for (text, expected) in bad {
        std::fs::write(home.path().join("bad.csv"), text).unwrap();
        let failed = run(home.path(), &["import", "a.db", "t", "bad.csv", "--create"], "");
        assert!(failed.status == 1 && failed.err.contains(expected), "{text:?}: {failed:?}");
        let listed = run(home.path(), &["a.db", "--format", "csv"], "\\d\n").ok();
        assert_eq!(listed.lines().count(), 1, "{listed}");
    }
    // A row that does not fit the table that is there: none of the file's rows is taken.
    run(home.path(), &["a.db", "-c", "CREATE TABLE t (a integer PRIMARY KEY, b text)"], "").ok();
    for (text, code) in [("a,b\n1,x\n1,y\n", "23505"), ("a,b\n1,x\nz,y\n", "22P02"), ("a,c\n1,x\n", "42703")]
    {
        std::fs::write(home.path().join("bad.csv"), text).unwrap();
        let failed = run(home.path(), &["import", "a.db", "t", "bad.csv"], "");
        assert!(failed.status == 1 && failed.err.contains(code), "{text:?}: {failed:?}");
        assert_eq!(value(home.path(), "SELECT count(*) FROM t"), "0");
    }
    // Quoted and unquoted emptiness; the text for NULL only where it is not quoted.
    std::fs::write(home.path().join("n.csv"), "\u{feff}a,b\r\n1,\r\n2,\"\"\r\n3,NA\r\n4,\"NA\"\r\n").unwrap();
    run(home.path(), &["import", "a.db", "t", "n.csv", "--null", "NA"], "").ok();
    let out = run(home.path(), &["a.db", "--format", "csv", "-c", "SELECT * FROM t ORDER BY a"], "").ok();
    assert_eq!(out, "a,b\n1,\n2,\"\"\n3,\n4,NA\n");
}

#[test]
fn killed_imports_are_absent_or_complete() {
    let home = tempfile::tempdir().unwrap();
    kill_imports(home.path(), &data("flights-2013-01.csv.gz"), FLIGHT_COUNT);
}

/// All flights of the year. Minutes in a debug build.
#[test]
#[ignore = "slow, and it needs the full data set (ORRERY_FLIGHTS)"]
fn killed_imports_of_all_flights_are_absent_or_complete() {
    let folder = full_data().expect("ORRERY_FLIGHTS names the folder of the whole year");
    let home = tempfile::tempdir().unwrap();
    kill_imports(home.path(), folder.join("flights.csv.gz").to_str().unwrap(), FULL_FLIGHT_COUNT);
    assert_eq!(value(home.path(), "SELECT count(*) FROM flights"), FULL_FLIGHT_COUNT.to_string());
}

/// Ten imports, each killed (SIGKILL) at another stage; at last one that may end.
fn kill_imports(home: &Path, file: &str, row_count: u64) {
    import(home, "airlines", &data("airlines.csv"));
    let start = Instant::now();
    import(home, "flights", file);
    let life = start.elapsed();
    run(home, &["a.db", "-c", "DROP TABLE flights"], "").ok();
    let (mut absent, mut complete) = (0, 0);
    for round in 0..10_u32 {
        // Spread over the whole life, the commit and the checkpoint at its end among it; never twice the same point in time.
        let delay =
            life.mul_f64((f64::from(round) + 0.6) / 10.0) + Duration::from_micros(u64::from(round) * 337);
        let mut command = orrery(home);
        command.args(["import", "a.db", "flights", file, "--null", "NA", "--create"]);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        std::thread::sleep(delay);
        child.kill().expect("a child of this process");
        child.wait().expect("a child of this process");
        let listed = run(home, &["a.db", "--format", "csv"], "\\d\n").ok();
        if listed.contains("\nflights,") {
            assert_eq!(value(home, "SELECT count(*) FROM flights"), row_count.to_string(), "after {delay:?}");
            run(home, &["a.db", "-c", "DROP TABLE flights"], "").ok();
            complete += 1;
        } else {
            absent += 1;
        }
        assert_eq!(value(home, "SELECT count(*) FROM airlines"), "16");
        let check = run(home, &["check", "a.db"], "").ok();
        assert!(check.ends_with(": 0 findings\n"), "after {delay:?}: {check}");
    }
    println!("life {life:?}: {absent} absent, {complete} complete");
    assert!(absent >= 3, "{absent} of ten imports were killed before their commit");
    import(home, "flights", file);
    assert_eq!(value(home, "SELECT count(*) FROM flights"), row_count.to_string());
}

#[test]
fn keys_and_values() {
    let home = tempfile::tempdir().unwrap();
    let kv = |arguments: &[&str]| run(home.path(), &[&["kv", "a.db"], arguments].concat(), "");
    // Looking does not make a database.
    let absent = kv(&["get", "a"]);
    assert!(absent.status == 1 && absent.err.contains("(58P01)"), "{absent:?}");
    assert!(!home.path().join("a.db").exists());
    for (key, value) in [("b/1", "one"), ("a", "1"), ("b/2", "two\nlines\tand \\"), ("ä", "")] {
        assert_eq!(kv(&["set", key, value]).ok(), "");
    }
    assert_eq!(kv(&["get", "b/2"]).ok(), "two\nlines\tand \\\n");
    assert_eq!(kv(&["get", "ä"]).ok(), "\n");
    let missing = kv(&["get", "nosuch"]);
    assert_eq!((missing.status, missing.out.as_str(), missing.err.as_str()), (1, "", ""));
    assert_eq!(kv(&["exists", "a"]).ok(), "true\n");
    let exists = kv(&["exists", "nosuch"]);
    assert_eq!((exists.status, exists.out.as_str()), (1, "false\n"));
    assert_eq!(kv(&["list"]).ok(), "a\t1\nb/1\tone\nb/2\ttwo\\nlines\\tand \\\\\nä\t\n");
    assert_eq!(kv(&["list", "--prefix", "b/", "--limit", "1"]).ok(), "b/1\tone\n");
    assert_eq!(kv(&["set", "a", "2"]).ok(), "");
    assert_eq!(kv(&["get", "a"]).ok(), "2\n");
    assert_eq!(kv(&["delete", "a"]).ok(), "");
    assert_eq!(kv(&["delete", "a"]).status, 1);
    let long = kv(&["set", &"k".repeat(3000), "v"]);
    assert!(long.status == 1 && long.err.contains("(54000)"), "{long:?}");
    // Tables and pairs live in one file.
    run(home.path(), &["a.db", "-c", "CREATE TABLE t (a integer)"], "").ok();
    assert_eq!(kv(&["list", "--prefix", "b/1"]).ok(), "b/1\tone\n");
}

#[test]
fn check_names_the_damage() {
    let home = tempfile::tempdir().unwrap();
    import(home.path(), "planes", &data("planes.csv"));
    let path = home.path().join("a.db");
    let whole = std::fs::read(&path).unwrap();
    // A byte in a leaf of the table: found by its text.
    let at =
        whole.windows(6).position(|bytes| bytes == b"N14228").expect("values are stored plain in a leaf");
    let mut bytes = whole.clone();
    bytes[at] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    let check = run(home.path(), &["check", "a.db"], "");
    assert_eq!(check.status, 1, "{check:?}");
    assert!(check.out.contains(&format!("page {}", at / 8192)), "{check:?}");
    let read = run(home.path(), &["a.db", "-c", "SELECT count(seats) FROM planes"], "");
    assert!(read.status == 1 && read.err.contains("(XX001)"), "{read:?}");
    // What can be read of it makes a new database; what it lacks is told.
    let salvage = run(home.path(), &["check", "--salvage", "new.db", "a.db"], "");
    assert_eq!(salvage.status, 1, "{salvage:?}");
    assert!(salvage.out.contains(&format!("page {}", at / 8192)), "{salvage:?}");
    let left = run(home.path(), &["new.db", "--format", "csv", "-c", "SELECT count(*) FROM planes"], "").ok();
    let left: u64 = left.lines().nth(1).unwrap().parse().unwrap();
    assert!(left > 2000 && left < 3322, "{left}");
    assert!(
        salvage.out.contains(&format!("table planes: {left} rows, at least {} lost", 3322 - left)),
        "{salvage:?}"
    );
    assert!(run(home.path(), &["check", "new.db"], "").ok().ends_with(": 0 findings\n"));
    assert!(run(home.path(), &["check", "--salvage", "new.db", "a.db"], "").err.contains("(58030)"));
    for (name, bytes) in [
        ("text.db", &b"not a database, but long enough to be one".repeat(500)[..]),
        ("cut.db", &whole[..100_000]),
    ] {
        std::fs::write(home.path().join(name), bytes).unwrap();
        for arguments in [&["check", name][..], &[name, "-c", "SELECT 1"]] {
            let refused = run(home.path(), arguments, "");
            assert!(refused.status == 1 && refused.err.starts_with("ERROR:  "), "{arguments:?}: {refused:?}");
        }
        assert_eq!(std::fs::read(home.path().join(name)).unwrap(), bytes, "{name} was changed");
    }
    assert!(run(home.path(), &["check", "nosuch.db"], "").err.contains("(58P01)"));
    assert!(!home.path().join("nosuch.db").exists());
}

#[test]
fn simulations_are_replayed_from_their_seed() {
    let home = tempfile::tempdir().unwrap();
    let one = run(home.path(), &["sim", "--seed", "7"], "").ok();
    assert!(one.starts_with("seed 7: pass\ntrace hash "), "{one}");
    assert!(one.contains("sim: operations") && one.contains("rerun: orrery sim --seed 7"), "{one}");
    assert_eq!(one, run(home.path(), &["sim", "--seed", "7"], "").ok(), "the same number, the same run");
    let traced = run(home.path(), &["sim", "--seed", "7", "--trace"], "").ok();
    assert!(traced.lines().count() > 500, "{} lines", traced.lines().count());
    let many = run(home.path(), &["sim", "--seed", "7", "--seeds", "3"], "").ok();
    assert!(many.contains("seeds 7 to 9: pass"), "{many}");
    for bad in [&["sim"][..], &["sim", "--seed", "x"], &["sim", "--seed", "1", "--seeds", "0"]] {
        assert_eq!(run(home.path(), bad, "").status, 4, "{bad:?}");
    }
    let last = u64::MAX.to_string();
    assert_eq!(run(home.path(), &["sim", "--seed", &last, "--seeds", "2"], "").status, 4);
}

#[test]
fn the_demo_shows_what_it_promises() {
    let home = tempfile::tempdir().unwrap();
    let shown = run(home.path(), &["demo", "demo.db"], "").ok();
    for part in [
        "27004 rows",
        "fog",
        "Execution Time: ",
        "then SIGKILL",
        "all that was acknowledged is there",
        "no findings",
        "run twice, the same trace",
        "# the shell on these flights",
    ] {
        assert!(shown.contains(part), "no {part:?} in\n{shown}");
    }
    // The database is there to be used, and a second demo does not overwrite it.
    let out =
        run(home.path(), &["demo.db", "--format", "csv", "-c", "SELECT count(*) FROM flights"], "").ok();
    assert_eq!(out, format!("count\n{FLIGHT_COUNT}\n"));
    let again = run(home.path(), &["demo", "demo.db"], "");
    assert!(again.status == 1 && again.err.contains("exists"), "{again:?}");
}

/// What the guard does depends on the machine's times, and is tested on a clock of its own (`tests/tests/database/tuning`).
#[test]
fn the_demo_of_tuning_builds_indexes_and_draws() {
    let home = tempfile::tempdir().unwrap();
    let output = orrery(home.path()).args(["demo", "tuning"]).env("TMPDIR", home.path()).output().unwrap();
    let shown = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && shown.contains(": Built an index on "), "{shown}");
    assert!(shown.split_once("tries rival plans").unwrap().1.contains("found a faster one"), "{shown}");
    let picture = shown.lines().find_map(|line| line.split_once("The plot: ")).unwrap().1;
    let svg = std::fs::read_to_string(picture).unwrap();
    assert!(svg.matches("<polyline").count() == 2 && svg.contains(" built") && !svg.contains("NaN"), "{svg}");

    let suggestions = Vec::from_iter(shown.lines().filter_map(|line| line.split_once(" -c '")));
    assert_eq!(suggestions.len(), 3, "{shown}");
    for (command, sql) in suggestions {
        let file = command.rsplit(' ').next().unwrap();
        let output = orrery(home.path()).args([file, "-c", sql.trim_end_matches('\'')]).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
#[ignore = "slow: cargo xtask test --full demo-week"]
fn the_demo_of_a_week_has_each_alert_and_action() {
    let home = tempfile::tempdir().unwrap();
    let output = orrery(home.path()).args(["demo", "week"]).env("TMPDIR", home.path()).output().unwrap();
    let shown = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{shown}");
    // The first is of the second morning's cold caches, and the last of the dropped index.
    let alerts = shown.lines().filter_map(|line| Some(line.split_once("  Alert   ")?.1.split_once(':')?.0));
    assert_eq!(
        Vec::from_iter(alerts),
        [
            "A statement has become slower",
            "A sequence will run out",
            "There is unusual load",
            "A statement is failing",
            "A transaction was left open",
            "A statement has become slower"
        ],
        "{shown}"
    );
    for action in [
        "Loaded data into memory ahead of the peak",
        "It will start at ",
        "Built an index on invoices",
        "Built an index on products",
        "█",
        "on this slow machine, and now takes",
        " console ",
    ] {
        assert!(shown.contains(action), "{action}: {shown}");
    }
}

#[test]
fn the_version_names_the_release_and_the_commit() {
    let home = tempfile::tempdir().unwrap();
    let release = env!("CARGO_PKG_VERSION");
    let printed = run(home.path(), &["--version"], "").ok();
    assert_eq!(printed, format!("orrery {release} ({})\n", env!("ORRERY_COMMIT")));
    let in_sql = run(home.path(), &[":memory:", "-Atc", "SELECT version()"], "").ok();
    assert_eq!(in_sql, format!("PostgreSQL 15.0 (Orrery {release})\n"));
}
