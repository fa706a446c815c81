//! Indexes that are built and dropped beside other transactions.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number, start, until_waiting, value};
use orrerydb::SqlState;

const SETUP: &str = "create table t (id int primary key, mail text); insert into t select n, 'U' || n from generate_series(1, 2000) n";

#[test]
fn writers_pass_a_build_that_waits_and_their_rows_are_in_the_index() {
    let db = database(SETUP);
    let (mut open, mut other) = (db.connect(), db.connect());
    open.run("begin; update t set mail = 'Moved' where id = 1").unwrap();
    let build = start(db.connect(), "create unique index concurrently by_mail on t (lower(mail))");
    until_waiting(&db, 1);
    other.run("delete from t where id = 2; insert into t values (0, 'u2')").unwrap();
    open.run("commit").unwrap();
    build.join().unwrap().1.unwrap();
    assert_eq!(
        value(
            &mut other,
            "select array_agg(id order by id) from t where lower(mail) in ('moved', 'u1', 'u2')"
        ),
        "{0,1}"
    );
    assert_eq!(code(other.run("insert into t values (-1, 'MOVED')")), SqlState::UNIQUE_VIOLATION);
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn a_duplicate_written_meanwhile_fails_the_build_and_leaves_nothing() {
    let db = database(SETUP);
    let mut open = db.connect();
    open.run("begin; insert into t values (0, 'U7')").unwrap();
    let build = start(db.connect(), "create unique index concurrently by_mail on t (mail)");
    until_waiting(&db, 1);
    open.run("commit").unwrap();
    assert_eq!(code(build.join().unwrap().1), SqlState::UNIQUE_VIOLATION);
    assert_eq!(number(&mut open, "select count(*) from pg_class where relname = 'by_mail'"), 0);
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn an_older_snapshot_maintains_new_indexes_and_does_not_read_them() {
    for level in ["repeatable read", "serializable"] {
        let db = database(SETUP);
        let mut old = db.connect();
        old.run(&format!("begin isolation level {level}; select 1")).unwrap();
        db.connect().run("delete from t where id = 5; create unique index on t (lower(mail)); alter table t add n int default 3").unwrap();
        old.run("update t set mail = 'New' where id = 1; savepoint s").unwrap();
        assert_eq!(number(&mut old, "select id from t where lower(mail) = 'u5'"), 5, "{level}");
        assert_eq!(code(old.run("insert into t values (0, 'u9')")), SqlState::UNIQUE_VIOLATION);
        old.run("rollback to s; commit").unwrap();
        assert_eq!(number(&mut old, "select id + n from t where lower(mail) = 'new'"), 4);
        assert_eq!(db.check().unwrap().1, []);
    }
}

#[test]
fn an_index_on_an_expression_keeps_the_history() {
    let mut connection = database(SETUP).connect();
    connection
        .run("update t set mail = 'New' where id = 1; create index on t (lower(mail)) where id > 0")
        .unwrap();
    assert_eq!(number(&mut connection, "select count(*) from t for system_time all where id = 1"), 2);
}

#[test]
fn neither_a_long_value_nor_dropping_an_automatic_index_holds_up_a_query() {
    let db = database(&format!(
        "{SETUP}; create index /*+ automatic */ whole_orrery_0001 on t (mail); create index /*+ automatic */ start_orrery_0002 on t (left(mail, 5))"
    ));
    let (mut writer, mut reader) = (db.connect(), db.connect());
    let query = "select id from t where mail = 'U7'";
    reader.run(&format!("set lock_timeout = '5s'; begin isolation level repeatable read; {query}")).unwrap();
    writer.run("set lock_timeout = '5s'; begin; insert into t values (0, repeat('x', 3000)); drop index whole_orrery_0001").unwrap();
    assert_eq!(number(&mut reader, query), 7);
    writer.run("commit; checkpoint").unwrap();
    assert_eq!(number(&mut reader, query), 7);
    assert_eq!(value(&mut writer, "select string_agg(name, ',') from orrery.indexes"), "start_orrery_0002");
}
