//! A database and its log stay together: by whatever name the file is opened, wherever the process goes, and whatever is beside it.

#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::common::{Run, orrery, run};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Child, Stdio};

/// Runs statements in a process that stays open, until the last one has answered.
fn left_open(home: &Path, database: &str, sql: &str) -> Child {
    let mut command = orrery(home);
    let mut child = command
        .args([database, "--format", "csv"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    writeln!(child.stdin.as_mut().unwrap(), "{sql}; select 'acknowledged' as word;").unwrap();
    let answers = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    assert!(answers.map_while(Result::ok).any(|line| line == "acknowledged"));
    child
}

/// As `kill -9` leaves it: a hundred rows are in the log alone.
fn killed(home: &Path, database: &str) {
    run(home, &[database, "-c", "create table t (i int primary key)"], "").ok();
    let mut child = left_open(home, database, "insert into t select g from generate_series(1, 100) g");
    child.kill().unwrap();
    child.wait().unwrap();
}

fn count(home: &Path, database: &str) -> Run {
    run(home, &[database, "--format", "csv", "-c", "select count(*) from t"], "")
}

#[test]
fn a_link_is_the_file_it_leads_to() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    fs::create_dir(home.join("data")).unwrap();
    symlink("data/real.db", home.join("link.db")).unwrap();
    symlink("link.db", home.join("again.db")).unwrap();
    // Made through a link, too.
    killed(home, "again.db");
    assert!(home.join("data/real.db-log").is_dir());
    assert_eq!(count(home, "data/real.db").ok(), "count\n100\n");
    assert_eq!(count(home, "link.db").ok(), "count\n100\n");
    assert_eq!(fs::read_dir(home.join("data")).unwrap().count(), 1);
}

#[test]
fn the_log_stays_behind_when_the_process_changes_its_folder() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    fs::create_dir(home.join("elsewhere")).unwrap();
    // Enough for further segments of the log.
    let rows = "insert into t select repeat(md5(g::text), 30) from generate_series(1, 2000) g;";
    let mut child =
        left_open(home, "a.db", &format!("create table t (b text);\n\\cd elsewhere\n{}", rows.repeat(10)));
    child.kill().and_then(|()| child.wait()).unwrap();
    assert_eq!(fs::read_dir(home.join("elsewhere")).unwrap().count(), 0);
    assert_eq!(count(home, "a.db").ok(), "count\n20000\n");
}

#[test]
fn a_load_beyond_memory_leaves_one_file_of_about_its_size() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let load = "create table t (i int primary key, b text);
        insert into t select g, repeat(md5(g::text), 15) from generate_series(1, 60000) g";
    run(home, &["a.db", "-o", "memory=16MB", "-c", load], "").ok();
    let bytes = fs::copy(home.join("a.db"), home.join("copy.db")).unwrap();
    assert!(bytes < 2 * 60_000 * 480, "{bytes}");
    assert_eq!(count(home, "copy.db").ok(), "count\n60000\n");
}

#[test]
fn a_file_without_its_log_is_refused_and_salvage_tells_the_loss() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    killed(home, "a.db");
    fs::copy(home.join("a.db"), home.join("copy.db")).unwrap();
    let alone = count(home, "copy.db");
    assert!(alone.status == 1 && alone.err.contains("(XX001)") && alone.err.contains("HINT"), "{alone:?}");
    let salvaged = run(home, &["check", "--salvage", "saved.db", "copy.db"], "");
    assert!(salvaged.status == 1 && !salvaged.out.contains("nothing is lost"), "{salvaged:?}");
    assert_eq!(count(home, "a.db").ok(), "count\n100\n");
}

#[test]
fn the_log_of_another_database_is_refused_and_kept() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    killed(home, "a.db");
    killed(home, "b.db");
    fs::remove_dir_all(home.join("a.db-log")).unwrap();
    fs::rename(home.join("b.db-log"), home.join("a.db-log")).unwrap();
    assert!(count(home, "a.db").err.contains("belongs to another database"));
    fs::rename(home.join("a.db-log"), home.join("b.db-log")).unwrap();
    assert_eq!(count(home, "b.db").ok(), "count\n100\n");
}

#[test]
fn a_healthy_database_under_the_name_of_a_crashed_one_leaves_that_ones_log() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    killed(home, "c.db");
    run(home, &["d.db", "-c", "create table t (i int)"], "").ok();
    fs::rename(home.join("c.db"), home.join("c.kept")).unwrap();
    fs::copy(home.join("d.db"), home.join("c.db")).unwrap();
    assert!(count(home, "c.db").err.contains("belongs to another database"));
    fs::rename(home.join("c.kept"), home.join("c.db")).unwrap();
    assert_eq!(count(home, "c.db").ok(), "count\n100\n");
}

#[test]
fn an_old_copy_of_the_file_does_not_take_the_newer_log() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "create table t (i int primary key)"], "").ok();
    fs::copy(home.join("a.db"), home.join("old.db")).unwrap();
    run(home, &["a.db", "-c", "insert into t values (0)"], "").ok();
    let mut child = left_open(home, "a.db", "insert into t values (1)");
    child.kill().unwrap();
    child.wait().unwrap();
    fs::rename(home.join("a.db"), home.join("newest.db")).unwrap();
    fs::rename(home.join("old.db"), home.join("a.db")).unwrap();
    let old = count(home, "a.db");
    assert!(old.status == 1 && old.err.contains("older than its log"), "{old:?}");
    fs::rename(home.join("newest.db"), home.join("a.db")).unwrap();
    assert_eq!(count(home, "a.db").ok(), "count\n2\n");
}

#[test]
fn whoever_may_not_read_the_file_may_not_read_its_log_nor_its_backup() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "create table t (v text)"], "").ok();
    fs::set_permissions(home.join("a.db"), fs::Permissions::from_mode(0o600)).unwrap();
    let mut child = left_open(home, "a.db", "insert into t values ('only for me')");
    run(home, &["backup", "a.db", "copy.db"], "").ok();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let logs = fs::read_dir(home.join("a.db-log")).unwrap().map(|entry| entry.unwrap().path());
    for path in logs.filter(|path| path.extension().is_some_and(|it| it == "log")) {
        assert_eq!(mode(&path), 0o600, "{}", path.display());
    }
    assert_eq!((mode(&home.join("a.db-log")), mode(&home.join("copy.db"))), (0o700, 0o600));
    drop(child.stdin.take());
    child.wait().unwrap();
}

/// The reader comes to the log's end, the writer goes on, and folds its log: nothing of that is damage.
#[test]
fn a_busy_database_is_read_copied_and_exported_from_beside() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let rows = "create table t (id int primary key, v int); insert into t select g, 0 from generate_series(1, 2000) g";
    run(home, &["a.db", "-c", rows], "").ok();
    let mut writer = left_open(home, "a.db", "select 1");
    let mut statements = writer.stdin.take().unwrap();
    let mut answers = writer.stdout.take().unwrap();
    let reading = std::thread::spawn(move || std::io::copy(&mut answers, &mut std::io::sink()));
    let writing = std::thread::spawn(move || {
        // Until the process is ended.
        for n in 0.. {
            let from = n * 37 % 1900;
            let change = format!("update t set v = v + 1 where id between {from} and {from} + 50;\n");
            let fold = if n % 50 == 0 { "checkpoint;\n" } else { "" };
            if statements.write_all(format!("{change}{fold}").as_bytes()).is_err() {
                return;
            }
        }
    });
    // A reader that stands still for two checkpoints is told to begin anew.
    let read = |arguments: &[&str]| {
        let mut tries = (0..5).map(|_| run(home, arguments, ""));
        tries.find(|it| !it.err.contains("(72000)")).expect("one of five gets through").ok()
    };
    for number in 0..8 {
        assert_eq!(read(&["a.db", "--read-only", "--csv", "-c", "select count(*) from t"]), "count\n2000\n");
        run(home, &["backup", "a.db", &format!("copy{number}.db")], "").ok();
        assert!(read(&["export", "a.db"]).ends_with("-- Orrery export complete\n"));
    }
    writer.kill().unwrap();
    writer.wait().unwrap();
    writing.join().unwrap();
    reading.join().unwrap().unwrap();
}

#[test]
fn a_clock_far_ahead_does_not_lock_the_file() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    run(home, &["a.db", "-c", "create table t (i int)"], "").ok();
    for (rows, now) in
        [4_503_599_000_000_000_u64, 4_503_599_627_000_000, 5_000_000_000_000_000, i64::MAX as u64]
            .into_iter()
            .enumerate()
    {
        let option = format!("now={now}");
        run(home, &["a.db", "-o", &option, "-c", "insert into t values (1)"], "").ok();
        assert_eq!(count(home, "a.db").ok(), format!("count\n{}\n", rows + 1), "{now}");
    }
}
