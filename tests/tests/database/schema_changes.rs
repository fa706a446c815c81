//! Tables that are defined anew while others write to them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number};
use orrerydb::{Error, SqlState};
use std::sync::atomic::{AtomicBool, Ordering};

/// Indexes, columns and the table itself change while others write, through prepared statements and through whole plans.
#[test]
fn an_index_made_while_others_write_has_every_row() {
    const ID_COUNT: u64 = 40;
    let db = database("create table t (id integer primary key, n integer not null, p text)");
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for writer in 0..3u64 {
            let (mut connection, is_over) = (db.connect(), &is_over);
            scope.spawn(move || {
                let mut draw = fastrand::Rng::with_seed(writer);
                let texts = [
                    "insert into t (id, n) values ($1, $2) on conflict (id) do update set n = excluded.n",
                    "update t set n = $2 where id = $1",
                    "update t set n = n + $2 where id in (select $1::integer union select $1 + 1)",
                    "delete from t where id = $1 and n <> $2",
                ];
                let statements = texts.map(|text| connection.prepare(text).unwrap());
                while !is_over.load(Ordering::Relaxed) {
                    let params = [(draw.u64(0..ID_COUNT) as i32).into(), draw.i32(0..10).into()];
                    let statement = &statements[draw.usize(0..statements.len())];
                    let outcome = connection.execute_prepared(statement, &params);
                    let is_usual = |error: &Error| error.code() == SqlState::DEADLOCK_DETECTED;
                    assert!(outcome.as_ref().err().is_none_or(is_usual), "{outcome:?}");
                }
            });
        }
        let mut connection = db.connect();
        for round in 0..30 {
            connection.run("create index by_n on t (n)").unwrap();
            let counts = "select count(*) from t where n >= 0";
            connection.run("begin isolation level repeatable read").unwrap();
            connection.run("set local enable_seqscan = off").unwrap();
            let by_index = number(&mut connection, counts);
            connection.run("set local enable_seqscan = on; set local enable_indexscan = off").unwrap();
            assert_eq!(by_index, number(&mut connection, counts), "round {round}");
            connection.run("commit").unwrap();
            connection
                .run(match round % 3 {
                    0 => "drop index by_n; alter table t add column more integer default 7",
                    1 => "alter table t drop column more; drop index by_n",
                    _ => "truncate t; drop index by_n",
                })
                .unwrap();
        }
        is_over.store(true, Ordering::Relaxed);
    });
    assert_eq!(db.check().unwrap().1, []);
}

#[test]
fn a_snapshot_that_writes_under_a_newer_schema_loses_a_dropped_maintained_view() {
    let db = database(
        "create table t (n int); create materialized view v with (incremental) as select count(*) from t",
    );
    let (mut old, mut other) = (db.connect(), db.connect());
    old.run("begin isolation level repeatable read; select 1").unwrap();
    other.run("drop materialized view v").unwrap();
    old.run("insert into t values (1)").unwrap();
    assert_eq!(code(old.run("table v")), SqlState::UNDEFINED_TABLE);
}
