//! Statements whose locks or rows do not fit into memory.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, number, start, until_waiting};
use orrerydb::{Database, Options, SqlState};

fn small_database(folder: &tempfile::TempDir, setup: &str) -> Database {
    let options = Options { memory_bytes: 16 << 20, ..Options::default() };
    let db = Database::open_with(folder.path().join("db"), &options).unwrap();
    db.connect().run(setup).unwrap();
    db
}

#[test]
fn a_large_update_holds_up_only_those_who_change_its_rows() {
    let folder = tempfile::tempdir().unwrap();
    let db = small_database(
        &folder,
        "create table t (id int primary key, n int); create table child (id int references t);
         insert into t select 17 * i, 0 from generate_series(0, 100000) i",
    );
    let [mut large, mut other] = [db.connect(), db.connect()];
    other.run("set lock_timeout = '10s'; begin; insert into t values (-1, 0)").unwrap();
    large.run("begin; update t set n = n + 1 where id > 0").unwrap();
    other.run("insert into t values (18, 0); update t set n = 0 where id = 0; insert into child values (17); commit").unwrap();
    assert_eq!(code(other.run("select from t where id = 34 for share nowait")), SqlState::LOCK_NOT_AVAILABLE);
    assert_eq!(
        number(&mut other, "select id from t where id > 0 order by id limit 1 for update skip locked"),
        18
    );

    let waiter = start(db.connect(), "update t set n = n + 10 where id = 17");
    until_waiting(&db, 1);
    large.run("commit").unwrap();
    let (mut session, outcome) = waiter.join().unwrap();
    outcome.unwrap();
    assert_eq!(number(&mut session, "select sum(n) from t"), 100_010);
}

#[test]
fn an_upsert_of_long_rows_spills() {
    let folder = tempfile::tempdir().unwrap();
    let db = small_database(&folder, "create table t (id int primary key, n int, body text)");
    let mut session = db.connect();
    for id in 1..=100 {
        session.run(&format!("insert into t values ({id}, 0, repeat('x', 120000))")).unwrap();
    }
    session
        .run("insert into t select generate_series(1, 100) on conflict (id) do update set n = t.n + 1")
        .unwrap();
    assert_eq!(number(&mut session, "select sum(n) from t"), 100);
}
