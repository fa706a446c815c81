//! Prepared transactions beside other sessions, and across a restart. The simulator's workload `bookings` adds crashes and faults.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number};
use orrerydb::{Database, SqlState};

const SETUP: &str = "create table t (id int primary key, n int); insert into t values (1, 0), (2, 0)";

#[test]
fn writes_and_locks_outlive_a_restart() {
    for (verdict, sum) in [("commit", 5000), ("rollback", 0)] {
        let folder = tempfile::tempdir().unwrap();
        let db = Database::open(folder.path().join("db")).unwrap();
        db.connect().run(SETUP).unwrap();
        db.connect().run("begin; select from t where id = 1 for share; insert into t select n, 1 from generate_series(3, 5002) n; prepare transaction 'a'").unwrap();
        db.close().unwrap();
        let db = Database::open(folder.path().join("db")).unwrap();
        let mut session = db.connect();
        session.run("set lock_timeout = 10; delete from t where id = 2").unwrap();
        for blocked in ["delete from t", "insert into t values (4000, 0)", "drop table t"] {
            assert_eq!(code(session.run(blocked)), SqlState::LOCK_NOT_AVAILABLE);
        }
        session.run(&format!("{verdict} prepared 'a'")).unwrap();
        assert_eq!(number(&mut session, "select sum(n) from t"), sum);
        session.run("drop table t").unwrap();
    }
}

#[test]
fn write_skew_fails_the_transaction_that_is_not_prepared() {
    let db = database(SETUP);
    let skew = "begin isolation level serializable; select sum(n) from t; update t set n = 1 where id =";
    db.connect().run(&format!("{skew} 1; prepare transaction 'a'")).unwrap();
    assert_eq!(code(db.connect().run(&format!("{skew} 2; commit"))), SqlState::SERIALIZATION_FAILURE);
    db.connect().run("commit prepared 'a'").unwrap();
    db.connect().run(&format!("{skew} 2; commit")).unwrap();
}

#[test]
fn what_cannot_be_prepared_is_rolled_back() {
    let db = database(SETUP);
    let mut session = db.connect();
    session.run("create temp table scratch (a int)").unwrap();
    for sql in [
        "create table u ()",
        "table scratch",
        "notify c",
        "select pg_advisory_xact_lock(1)",
        "declare c cursor with hold for select 1",
    ] {
        assert_eq!(
            code(session.run(&format!("begin; delete from t; {sql}; prepare transaction 'a'"))),
            SqlState::FEATURE_NOT_SUPPORTED,
            "{sql}"
        );
        assert_eq!(number(&mut session, "select count(*) from (select from t for update nowait) s"), 2);
    }
}

#[test]
fn a_routine_runs_neither_phase() {
    let db = database(SETUP);
    for (command, state) in [
        ("prepare transaction", SqlState::FEATURE_NOT_SUPPORTED),
        ("commit prepared", SqlState::ACTIVE_SQL_TRANSACTION),
    ] {
        assert_eq!(
            code(db.connect().run(&format!("do $$ begin execute $q${command} 'a'$q$; end $$"))),
            state
        );
    }
}
