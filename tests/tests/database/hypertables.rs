//! Hypertables beside other sessions, and their way out of a database and into another. One session's part is in `tests/slt/time_series`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number, start, until_waiting, value};
use orrerydb::{Connection, Database, SqlState, Value};

const CHUNK_COUNT: &str = "select count(*) from show_chunks('m')";
const ROW_COUNT: &str = "select count(*) from m";

fn with_hypertable() -> Database {
    database(
        "create extension timescaledb; create table devices (id int primary key); insert into devices values (1), (2);
         create table m (t int, d int references devices on delete cascade, v int default 0, primary key (t, d));
         select create_hypertable('m', by_range('t', 10)); insert into m values (0, 1)",
    )
}

/// A session that fails where it would wait.
fn impatient(db: &Database) -> Connection {
    let mut connection = db.connect();
    connection.run("set lock_timeout = '2s'").unwrap();
    connection
}

fn copy_in(connection: &mut Connection, sql: &str, rows: &[u8]) {
    let mut copy = connection.copy_in(sql).unwrap();
    copy.write(rows).unwrap();
    copy.finish().unwrap();
}

#[test]
fn open_transactions_do_not_hold_up_a_new_chunk_and_a_rollback_does_not_take_it_away() {
    let db = with_hypertable();
    let (mut reader, mut first, mut second) = (impatient(&db), impatient(&db), impatient(&db));
    reader.run("begin; select * from m").unwrap();
    first.run("begin; insert into m values (10, 1)").unwrap();
    second.run("begin; insert into m values (11, 1), (20, 1)").unwrap();
    first.run("insert into m values (21, 1); rollback").unwrap();
    second.run("commit").unwrap();
    assert_eq!(value(&mut reader, "select string_agg(t::text, ' ' order by t) from m"), "0 11 20");
    reader.run("commit").unwrap();
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn racing_writers_lose_no_row_while_chunks_are_dropped() {
    let db = with_hypertable();
    std::thread::scope(|scope| {
        for level in ["read committed", "read committed", "repeatable read"] {
            let mut writer = db.connect();
            scope.spawn(move || {
                for t in (100..400).step_by(5) {
                    let upsert = "on conflict (t, d) do update set v = m.v + 1";
                    let sql = format!("begin isolation level {level}; insert into m values ({t}, 1, 1), (-{t}, 1, 1) {upsert}; commit");
                    while let Err(error) = writer.run(&sql) {
                        assert!([SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED].contains(&error.code()), "{error:?}");
                        writer.run("rollback").unwrap();
                    }
                }
            });
        }
        let mut dropper = db.connect();
        (0..10).for_each(|_| drop(dropper.run("select drop_chunks('m', 0)")));
    });
    let mut connection = db.connect();
    assert_eq!(value(&mut connection, "select count(*) || ' ' || sum(v) from m where t >= 100"), "60 180");
    assert_eq!(number(&mut connection, "select count(*) from show_chunks('m', newer_than => 100)"), 30);
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn a_snapshot_has_its_own_rows_of_a_newer_chunk_and_no_others() {
    let db = with_hypertable();
    let (mut old, mut other) = (db.connect(), db.connect());
    old.run("begin isolation level repeatable read; select * from m").unwrap();
    other.run("insert into m values (10, 1)").unwrap();
    old.run("insert into m values (11, 1), (20, 1); update m set v = 7").unwrap();
    assert_eq!(value(&mut old, "select string_agg(t || ':' || v, ' ' order by t) from m"), "0:7 11:7 20:7");
    old.run("savepoint s").unwrap();
    assert_eq!(code(old.run("insert into m values (10, 1)")), SqlState::UNIQUE_VIOLATION);
    old.run("rollback to s; commit").unwrap();
    assert_eq!(number(&mut other, ROW_COUNT), 4);
}

#[test]
fn serializable_finds_a_write_skew_through_new_chunks() {
    let db = with_hypertable();
    let (mut first, mut second) = (db.connect(), db.connect());
    for connection in [&mut first, &mut second] {
        connection.run("begin isolation level serializable; select count(*) from m").unwrap();
    }
    first.run("insert into m values (10, 1)").unwrap();
    let outcomes = [second.run("insert into m values (20, 1)"), first.run("commit"), second.run("commit")];
    assert_eq!(outcomes.into_iter().find_map(Result::err).unwrap().code(), SqlState::SERIALIZATION_FAILURE);
    assert_eq!(number(&mut db.connect(), ROW_COUNT), 2);
}

#[test]
fn a_cascade_that_waited_reaches_a_chunk_made_meanwhile() {
    let db = with_hypertable();
    let mut writer = db.connect();
    writer.run("begin; insert into m values (1, 2)").unwrap();
    let delete = start(db.connect(), "delete from devices where id = 2");
    until_waiting(&db, 1);
    writer.run("insert into m values (50, 2); commit").unwrap();
    delete.join().unwrap().1.unwrap();
    assert_eq!(number(&mut writer, ROW_COUNT), 1);
}

#[test]
fn a_chunk_made_while_an_index_waits_gets_the_index() {
    let db = with_hypertable();
    let mut writer = db.connect();
    writer.run("begin; insert into m values (1, 1, 1)").unwrap();
    let index = start(db.connect(), "create unique index on m (t, v)");
    until_waiting(&db, 1);
    writer.run("insert into m values (50, 1, 1); commit").unwrap();
    index.join().unwrap().1.unwrap();
    assert_eq!(code(writer.run("insert into m values (50, 2, 1)")), SqlState::UNIQUE_VIOLATION);
}

#[test]
fn copy_and_execute_many_make_chunks() {
    let db = with_hypertable();
    let mut connection = db.connect();
    let rows = String::from_iter((1..200).map(|it| format!("{}\t1\n", it * 37 % 200)));
    copy_in(&mut connection, "copy m (t, d) from stdin", rows.as_bytes());
    let (statement, mut times) = (connection.prepare("insert into m values ($1, 1)").unwrap(), 200..300);
    connection
        .execute_many(&statement, &mut |row| {
            Ok(times.next().map(|it| *row = vec![Value::from(it)]).is_some())
        })
        .unwrap();
    assert_eq!((number(&mut connection, ROW_COUNT), number(&mut connection, CHUNK_COUNT)), (300, 30));
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn an_export_makes_the_hypertable_again() {
    let (mut source, mut target) = (with_hypertable().connect(), database("").connect());
    source
        .run(
            "insert into m values (15, 2), (95, 1); create index on m (v); create table notes (t int, d int, foreign key (t, d) references m);
             create function present() returns int language sql as 'select 0'; select set_integer_now_func('m', 'present');
             select add_retention_policy('m', 100); create view latest as select time_bucket(50, t), last(d, t) from m group by 1",
        )
        .unwrap();
    let script = source.schema_script().unwrap();
    script.before.iter().for_each(|it| target.run(it).unwrap());
    for table in &script.tables {
        let mut copy = source.copy_out(&format!("copy ({}) to stdout", table.query)).unwrap();
        let rows = Vec::from_iter(std::iter::from_fn(|| copy.read().unwrap()).flatten());
        copy_in(&mut target, &format!("copy {} from stdin", table.target), &rows);
    }
    script.after.iter().for_each(|it| target.run(it).unwrap());
    assert_eq!((number(&mut target, ROW_COUNT), number(&mut target, CHUNK_COUNT)), (3, 3));
    assert_eq!(value(&mut target, "select config ->> 'drop_after' from timescaledb_information.jobs"), "100");
    assert_eq!(code(target.run("insert into m values (15, 2)")), SqlState::UNIQUE_VIOLATION);
    let again = target.schema_script().unwrap();
    assert_eq!((again.before, again.after), (script.before, script.after));
}

#[test]
fn a_query_does_not_deadlock_with_the_drop_of_chunks_that_were_made_newest_first() {
    let db = with_hypertable();
    let (mut reader, mut dropper) = (db.connect(), db.connect());
    std::thread::scope(|scope| {
        let drops = scope.spawn(move || {
            for _ in 0..20 {
                for t in [-10, -20, -30, -40] {
                    dropper.run(&format!("insert into m values ({t}, 1)")).unwrap();
                }
                dropper.run("select drop_chunks('m', 0)").unwrap();
            }
        });
        while !drops.is_finished() {
            assert!(number(&mut reader, ROW_COUNT) >= 1);
        }
    });
}

#[test]
fn a_snapshot_with_a_dropped_chunk_does_not_take_over_a_new_column() {
    let db = with_hypertable();
    let mut old = db.connect();
    old.run("insert into m values (-10, 1)").unwrap();
    old.run("begin isolation level repeatable read; select 1").unwrap();
    db.connect().run("select drop_chunks('m', 0); alter table m add added int").unwrap();
    assert_eq!(code(old.run("delete from m")), SqlState::SERIALIZATION_FAILURE);
}

#[test]
fn the_buckets_of_dropped_chunks_follow_a_new_label() {
    let db = database(
        "create extension timescaledb; create type level as enum ('info', 'warning', 'error');
        create table events (time int not null, level level); select create_hypertable('events', by_range('time', 10));
        create materialized view worst with (timescaledb.continuous) as
            select time_bucket(100, time), min(level), max(level), last(time, level) from events group by 1;
        insert into events values (1, 'error'), (2, 'info'); select drop_chunks('events', older_than => 100)");
    let mut session = db.connect();
    for (change, expected) in [
        ("alter type level add value 'notice' after 'info'", "info error 1"),
        ("alter type level add value 'debug' before 'info'", "info error 1"),
        ("insert into events values (3, 'debug'), (4, 'warning')", "debug error 1"),
    ] {
        session.run(change).unwrap();
        assert_eq!(
            value(&mut session, "select concat_ws(' ', min, max, last) from worst"),
            expected,
            "{change}"
        );
    }
}

#[test]
fn a_policy_follows_its_renamed_function() {
    let db = database(
        "create extension timescaledb; create table ticks (t int not null); select create_hypertable('ticks', by_range('t', 10));
        create schema clocks; create function clocks.present() returns int language sql stable as 'select 1000';
        select set_integer_now_func('ticks', 'clocks.present'); select add_retention_policy('ticks', 100);
        insert into ticks values (1), (999); alter function clocks.present rename to \"Now\"; alter schema clocks rename to times;
        do 'declare job int := (select job_id from timescaledb_information.jobs); begin call run_job(job); end'");
    assert_eq!(value(&mut db.connect(), "select min(t) from ticks"), "999");
}
