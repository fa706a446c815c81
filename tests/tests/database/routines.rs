//! What `.slt` files cannot show of routines: functions of the program, notices, COPY and concurrent writers.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, start, until_waiting, value};
use orrerydb::{Connection, Database, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

fn number(connection: &mut Connection, sql: &str) -> i64 {
    connection.query(sql, &[]).unwrap().next().unwrap().unwrap().get(0).unwrap()
}

fn code(connection: &mut Connection, sql: &str) -> String {
    connection.run(sql).expect_err(sql).code().as_str().to_owned()
}

#[test]
fn a_host_function_runs_once_for_each_row_of_its_own_connection() {
    let db = Database::in_memory().unwrap();
    let (mut own, calls) = (db.connect(), Arc::new(AtomicI64::new(0)));
    let counter = calls.clone();
    own.create_function("tick(int) returns bigint strict", move |_| {
        Ok(counter.fetch_add(1, Ordering::Relaxed).into())
    })
    .unwrap();
    let sql = "select sum(tick(nullif(n, 2)))::bigint from generate_series(1, 4) n";
    assert_eq!((number(&mut own, sql), calls.load(Ordering::Relaxed)), (3, 3));
    assert_eq!(code(&mut db.connect(), sql), "42883");
    own.create_function("tick(int) returns bigint", |_| Ok("10".into())).unwrap();
    assert_eq!(number(&mut own, sql), 40);
    assert_eq!(Arc::strong_count(&calls), 1, "the replaced function is dropped");
    own.run("create table t as select tick(1) a; do $$ begin insert into t values (tick(1)); end $$")
        .unwrap();
    assert_eq!(number(&mut own, "select sum(a)::bigint from t"), 20);
}

#[test]
fn a_host_function_is_never_stored() {
    let mut connection = Database::in_memory().unwrap().connect();
    connection.create_function("f(int) returns int immutable", |args| Ok(args[0].clone())).unwrap();
    connection.run("create table t (a int)").unwrap();
    for sql in [
        "create view v as select f(1)",
        "create index on t (f(a))",
        "alter table t add check (f(a) > 0)",
        "create table u (a int default f(1))",
        "create policy p on t using (f(a) = 1)",
    ] {
        assert_eq!(code(&mut connection, sql), "0A000", "{sql}");
    }
    for signature in ["f(int)", "f() returns setof int", "s.f() returns int", "f() returns int; select 1"] {
        assert_eq!(
            connection.create_function(signature, |_| Ok(Value::Null)).unwrap_err().code().as_str(),
            "42P13",
            "{signature}"
        );
    }
}

#[test]
fn copy_fires_statement_triggers_once_and_fails_as_a_whole() {
    let mut connection = Database::in_memory().unwrap().connect();
    connection
        .run(
            "create table t (a int); create table log (n bigint);
             create function f() returns trigger language plpgsql as $$ begin
                 insert into log select count(*) from added;
                 raise notice '%', (select count(*) from added);
                 assert not exists (select from added where a < 0);
                 return null;
             end $$;
             create trigger f after insert on t referencing new table as added execute function f()",
        )
        .unwrap();
    for (data, expected) in
        [("1\n".repeat(10_000), Some(10_000)), (String::new(), Some(0)), ("-1\n".to_owned(), None)]
    {
        let mut copy = connection.copy_in("copy t from stdin").unwrap();
        copy.write(data.as_bytes()).unwrap();
        assert_eq!(copy.finish().ok(), expected);
        assert_eq!(connection.transaction_status(), None);
    }
    let notices = connection.take_notices().unwrap();
    assert_eq!(Vec::from_iter(notices.iter().map(|it| it.report.message())), ["10000", "0", "1"]);
    assert_eq!(number(&mut connection, "select count(*) from log"), 2);
}

#[test]
fn concurrent_writers_fire_a_trigger_once_for_each_change() {
    let db = Database::in_memory().unwrap();
    db.connect()
        .run(
            "create table t (id int primary key, v bigint); create table log (v bigint primary key);
             insert into t values (1, 0);
             create function f() returns trigger language plpgsql as
                 $$ begin insert into log values (new.v); return new; end $$;
             create trigger f before update on t for each row execute function f()",
        )
        .unwrap();
    std::thread::scope(|threads| {
        for sql in [
            "update t set v = v + 1",
            "update t set v = t.v + s.id from t s where s.id = t.id",
            "insert into t values (1, 0) on conflict (id) do update set v = t.v + 1",
            "do $$ begin update t set v = v + 1; end $$",
        ] {
            let mut connection = db.connect();
            threads.spawn(move || (0..50).for_each(|_| connection.run(sql).unwrap()));
        }
    });
    assert_eq!(
        ["select v from t", "select count(*) from log"].map(|sql| number(&mut db.connect(), sql)),
        [200, 200]
    );
}

#[test]
fn the_notices_of_commands_are_taken_with_those_of_routines() {
    let database = orrerydb::Database::in_memory().unwrap();
    let mut connection = database.connect();
    connection.run("DROP TABLE IF EXISTS a; DO 'BEGIN DROP TABLE IF EXISTS b; END'").unwrap();
    connection.run("SET client_min_messages = warning; DROP TABLE IF EXISTS c").unwrap();
    let notices = connection.take_notices().unwrap();
    assert_eq!(
        Vec::from_iter(notices.iter().map(|it| it.report.message())),
        ["a", "b"].map(|it| format!("table \"{it}\" does not exist, skipping"))
    );
}

#[test]
fn a_row_variable_follows_a_change_that_its_statement_waited_for() {
    let db = database(
        "create table t (id int, middle text, note text); insert into t values (1, 'gone', 'kept');
         create function note() returns text language plpgsql as $$
             declare r t; begin select * into r from t; return r.note; end
         $$",
    );
    let mut holder = db.connect();
    holder.run("begin; alter table t drop middle").unwrap();
    let waiter = start(db.connect(), "select set_config('seen.note', note(), false)");
    until_waiting(&db, 1);
    holder.run("commit").unwrap();
    let (mut connection, outcome) = waiter.join().unwrap();
    outcome.unwrap();
    assert_eq!(value(&mut connection, "select current_setting('seen.note')"), "kept");
}

#[test]
fn a_row_parameter_follows_a_change_that_its_statement_waited_for() {
    let statements = [
        "insert into t values (r.*)",
        "insert into t select * from unnest(array[r])",
        "insert into t select * from unnest(list)",
        "execute 'insert into t select ($1).*' using r",
        "execute 'lock t; insert into t select ($1).*' using r",
        "insert into t select (holder.held).*",
        "for holder in insert into t values (r.*) returning b loop end loop",
    ];
    let changes =
        [("drop a", "(B,3)"), ("drop a, add d text", "(B,3,)"), ("drop a, alter c type numeric", "(B,3)")];
    for statement in statements {
        for (change, expected) in changes {
            let db = database(&format!(
                "create table t (a text, b text, c int);
                 create procedure save() language plpgsql as $$
                     declare r t := row('A', 'B', 3); list t[] := array[r]; holder record;
                     begin select r as held into holder; {statement}; end
                 $$"
            ));
            let mut holder = db.connect();
            holder.run(&format!("begin; alter table t {change}")).unwrap();
            let waiter = start(db.connect(), "call save()");
            until_waiting(&db, 1);
            holder.run("commit").unwrap();
            let (mut connection, outcome) = waiter.join().unwrap();
            assert!(outcome.is_ok(), "{change}; {statement}: {outcome:?}");
            assert_eq!(value(&mut connection, "select t::text from t"), expected, "{change}; {statement}");
        }
    }
}

/// PostgreSQL reads such a row in the new layout, so it cannot confirm this.
#[test]
fn a_row_that_is_held_across_a_widening_can_be_copied() {
    let db = database(
        "create table t (n int, note text);
         do $$
             declare r t := row(7, 'kept'); copy t;
             begin alter table t alter n type bigint; copy := r; insert into t values (copy.*); end
         $$",
    );
    assert_eq!(value(&mut db.connect(), "select t::text from t"), "(7,kept)");
}
