//! `orrery backup` of what a server has, and `orrery restore`.

use super::Server;
use super::attached::{FILE, join, value};
use crate::common::{Run, run};
use orrerydb::Database;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

fn orrery(home: &Path, line: &str) -> Run {
    run(home, &line.split(' ').collect::<Vec<_>>(), "")
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|it| it.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

#[test]
fn a_backup_under_writes_is_one_snapshot_with_its_roles() {
    const VERIFIER: &str = "select rolpassword from pg_authid where rolname = 'ann'";
    let mut server = Server::start("options = 'history=0'");
    let home = &server.home.path().to_owned();
    let mut writer = join(&server).connect();
    let script = "create user ann password 'secret'; create table t (id integer primary key, round integer, pad text);
        insert into t select n, 0, repeat(md5(n::text), 30) from generate_series(1, 3000) n; grant select on t to ann";
    writer.run(script).unwrap();
    let (verifier, is_over) = (value(&mut writer, VERIFIER), Arc::new(AtomicBool::new(false)));
    assert!(verifier.starts_with("SCRAM-SHA-256$"));
    let stops = is_over.clone();
    let load = std::thread::spawn(move || {
        while !stops.load(Ordering::SeqCst) {
            writer.run("update t set round = round + 1; checkpoint").unwrap();
        }
    });
    server.await_true("max(round) > 0 from t");
    server.connect().ok("create database twin template postgres");
    assert!(orrery(home, "backup data all/").ok().contains("all/twin.db: "));
    orrery(home, &format!("backup {FILE} one")).ok();
    is_over.store(true, Ordering::SeqCst);
    load.join().unwrap();

    let holds = |server: &Server, database: &str| {
        let mut ann = server.login(&[("user", "ann"), ("database", database)]).unwrap();
        assert_eq!(
            ann.value("select count(*) = 3000 and min(round) = max(round) and min(round) > 0 from t"),
            "t"
        );
        assert_eq!(server.login(&[("database", database)]).unwrap().value(VERIFIER), verifier);
    };
    orrery(home, "restore one --data data --as a/b").ok();
    assert_eq!(server.connect().value("select count(*) from pg_database where datname = 'a/b'"), "1");
    holds(&server, "a/b");
    server.kill();
    fs::remove_dir_all(home.join("data")).unwrap();
    orrery(home, "restore all --data data").ok();
    server.restart();
    holds(&server, "postgres");
    holds(&server, "twin");
}

#[test]
fn the_server_gives_the_rows_of_a_backup_without_a_turn() {
    let server = Server::start("max_active = 1");
    let (home, mut connection) = (server.home.path(), join(&server).connect());
    connection.run("create table t as select 7 as n; create database twin template postgres; begin").unwrap();
    // The table is only in the log, where nobody could find it now who read the files.
    fs::rename(home.join("data/postgres.db-log"), home.join("aside")).unwrap();
    orrery(home, &format!("backup {FILE} copy.db")).ok();
    assert_eq!(value(&mut Database::open(home.join("copy.db")).unwrap().connect(), "select n from t"), "7");
}

#[test]
fn nothing_is_replaced_changed_or_left_half_done() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let refused = |line: &str, why: &str| {
        let outcome = orrery(home, line);
        assert!(outcome.status == 1 && outcome.err.contains(why), "{line}: {outcome:?}");
    };
    for directory in ["data", "all.part", "old/b.db-log"] {
        fs::create_dir_all(home.join(directory)).unwrap();
    }
    refused("backup data all", "no database");
    for file in ["data/a.db", "data/b.db", "all.part/leftover.db"] {
        run(home, &[file], "create table t as select 'a needle' as s").ok();
    }
    orrery(home, "backup data all").ok();
    refused("backup data all", "already");
    let mut bytes = fs::read(home.join("all/b.db")).unwrap();
    orrery(home, "restore all/b.db --data new").ok();
    assert_eq!(run(home, &["new/b.db", "-At"], "select * from t").ok(), "a needle\n");
    refused("restore all --data new", "b.db already");
    refused("restore all --data old", "b.db-log already");
    refused("restore all --data new --as c", "is a directory");
    assert_eq!(names_in(&home.join("old")), ["b.db-log"]);
    assert_eq!(names_in(&home.join("all")), ["a.db", "b.db"]);
    assert!(fs::read(home.join("all/b.db")).unwrap() == bytes);

    let needle = bytes.windows(6).position(|it| it == b"needle").unwrap();
    bytes[needle] ^= 1;
    for damaged in [&[], &bytes[..needle], &bytes[..]] {
        fs::write(home.join("all/b.db"), damaged).unwrap();
        refused("restore all --data none", "XX001");
        assert!(names_in(&home.join("none")).is_empty());
    }
    refused("backup all again", "b.db");
    assert!(!home.join("again").exists() && !home.join("again.part").exists());
}
