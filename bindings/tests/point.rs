//! The point path gives what the general path gives: rows, counts, errors, visibility. Each statement runs in two databases:
//! prepared (which takes the point path where it can) and in a form of the same meaning that is no point statement.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database, Error, Outcome, Value};

const TABLE: &str = "create table t (id bigint primary key, a integer not null, b text, c varchar(3))";

fn open() -> (Database, Connection) {
    let db = Database::in_memory().unwrap();
    let mut connection = db.connect();
    connection.run(TABLE).unwrap();
    (db, connection)
}

fn code(error: Error) -> String {
    error.code().to_string()
}

/// Runs a statement through the public call that tries the point path first.
fn short(connection: &mut Connection, sql: &str, params: &[Value]) -> Result<u64, String> {
    let statement = connection.prepare(sql).unwrap();
    connection.execute_prepared(&statement, params).map_err(code)
}

/// Runs it through the call that never does for reads, with a source that is no VALUES of constants for writes.
fn long(connection: &mut Connection, sql: &str, params: &[Value]) -> Result<u64, String> {
    let statement = connection.prepare(sql).unwrap();
    match connection.execute_statement(&statement, params).map_err(code)? {
        Outcome::Done(tag) => Ok(tag.row_count.unwrap_or(0)),
        Outcome::Rows(rows) => Ok(rows.count() as u64),
    }
}

fn rows(connection: &mut Connection) -> Vec<Vec<Option<String>>> {
    let rows = connection.query("select * from t order by id", &[]).unwrap();
    rows.map(|row| row.map(|row| (0..row.len()).map(|column| row.text(column).unwrap()).collect()).unwrap())
        .collect()
}

fn text(value: &str) -> Value {
    Value::Text(value.into())
}

#[test]
fn both_paths_agree_on_results_and_errors() {
    let insert = (
        "insert into t values ($1, $2, $3, 'x')",
        "insert into t select $1::bigint, $2::integer, $3::text, 'x' from generate_series(1, 1)",
    );
    let set = ("update t set b = $2 where id = $1", "update t set b = $2 where id + 0 = $1");
    let null_out = ("update t set a = $2 where id = $1", "update t set a = $2::integer where id + 0 = $1");
    let delete = ("delete from t where id = $1", "delete from t where id + 0 = $1");
    let select = ("select b, id from t where id = $1", "select b, id from t where id + 0 = $1");
    let (one, two) = (Value::Int8(1), Value::Int8(2));
    let steps: Vec<((&str, &str), Vec<Value>)> = vec![
        (insert, vec![one.clone(), Value::Int4(10), text("one")]),
        (insert, vec![one.clone(), Value::Int4(11), text("again")]),
        (insert, vec![two.clone(), Value::Null, text("no a")]),
        (insert, vec![Value::Null, Value::Int4(1), text("no key")]),
        (insert, vec![two.clone(), Value::Int4(20), Value::Null]),
        (insert, vec![Value::Int4(3), Value::Int2(30), text("widened")]),
        (insert, vec![text("4"), text("40"), text("parsed")]),
        (insert, vec![text("x"), text("40"), text("no number")]),
        (insert, vec![Value::Int8(5), Value::Int8(1 << 40), text("overflow")]),
        (insert, vec![Value::Int8(5)]),
        (select, vec![one.clone()]),
        (select, vec![Value::Int4(2)]),
        (select, vec![Value::Int8(99)]),
        (select, vec![Value::Null]),
        (select, vec![]),
        (set, vec![one.clone(), text("ONE")]),
        (set, vec![Value::Int8(99), text("nobody")]),
        (set, vec![Value::Null, text("nobody")]),
        (null_out, vec![one.clone(), Value::Null]),
        (null_out, vec![one.clone(), Value::Int4(-5)]),
        (delete, vec![Value::Int4(3)]),
        (delete, vec![Value::Int4(3)]),
        (delete, vec![Value::Null]),
    ];
    for in_transaction in [false, true] {
        let ((_a, mut one), (_b, mut other)) = (open(), open());
        for ((short_sql, long_sql), params) in &steps {
            if in_transaction {
                one.run("begin; savepoint s").unwrap();
                other.run("begin; savepoint s").unwrap();
            }
            let got = short(&mut one, short_sql, params);
            let expected = long(&mut other, long_sql, params);
            assert_eq!(got, expected, "{short_sql} {params:?}");
            if in_transaction {
                assert_eq!(one.transaction_status(), other.transaction_status(), "{short_sql} {params:?}");
                let end = if got.is_err() { "rollback to s; commit" } else { "commit" };
                one.run(end).unwrap();
                other.run(end).unwrap();
            }
            assert_eq!(rows(&mut one), rows(&mut other), "{short_sql} {params:?}");
        }
        assert_eq!(rows(&mut one).len(), 3);
    }
}

#[test]
fn the_error_codes() {
    let (_db, mut connection) = open();
    let insert = "insert into t values ($1, $2, $3, $4)";
    let mut run = |values: [Value; 4]| short(&mut connection, insert, &values);
    assert_eq!(run([Value::Int4(1), Value::Int4(1), Value::Null, Value::Null]), Ok(1));
    assert_eq!(run([Value::Int4(1), Value::Int4(1), Value::Null, Value::Null]), Err("23505".into()));
    assert_eq!(run([Value::Int4(2), Value::Null, Value::Null, Value::Null]), Err("23502".into()));
    assert_eq!(run([Value::Null, Value::Int4(1), Value::Null, Value::Null]), Err("23502".into()));
    assert_eq!(run([Value::Int4(2), Value::Int8(1 << 40), Value::Null, Value::Null]), Err("22003".into()));
    assert_eq!(run([Value::Int4(2), Value::Int4(1), Value::Null, text("long")]), Err("22001".into()));
    assert_eq!(rows(&mut connection).len(), 1);
}

#[test]
fn rows_are_read_in_place() {
    let (_db, mut connection) = open();
    connection.run("insert into t values (1, 7, 'seven', null)").unwrap();
    for sql in ["select id, a, b, c from t where id = $1", "select id, a, b, c from t where id + 0 = $1"] {
        let get = connection.prepare(sql).unwrap();
        let row = connection.query_row(&get, &[Value::Int4(1)], |row| {
            assert_eq!((row.len(), row.is_null(2), row.is_null(3)), (4, false, true));
            assert_eq!(row.get::<Option<String>>(3).unwrap(), None);
            (row.i64(0), row.i32(1), row.text(2).to_owned(), row.bytes(2).len())
        });
        assert_eq!(row.unwrap(), Some((1, 7, "seven".to_owned(), 5)));
        assert_eq!(connection.query_row(&get, &[Value::Int4(2)], |row| row.i64(0)).unwrap(), None);
        let error = |found: orrerydb::Result<Option<i64>>| code(found.unwrap_err());
        assert_eq!(error(connection.query_row(&get, &[Value::Int4(1)], |row| row.i64(2))), "42804");
        assert_eq!(error(connection.query_row(&get, &[Value::Int4(1)], |row| row.i64(3))), "22004");
        assert_eq!(error(connection.query_row(&get, &[Value::Int4(1)], |row| row.i64(9))), "42703");
    }
    let insert = connection.prepare("insert into t values (3, 1, 'x', 'y')").unwrap();
    assert_eq!(code(connection.query_row(&insert, &[], |_| ()).unwrap_err()), "42601");
}

fn a_of(connection: &mut Connection, id: i64) -> Option<i64> {
    let get = connection.prepare("select a from t where id = $1").unwrap();
    connection.query_row(&get, &[Value::Int8(id)], |row| row.i64(0)).unwrap()
}

#[test]
fn reads_see_own_writes_and_the_level_s_snapshot() {
    let (db, mut one) = open();
    let mut two = db.connect();
    one.run("insert into t values (1, 1, null, null)").unwrap();
    for (level, sees) in [("read committed", 3), ("repeatable read", 2), ("serializable", 2)] {
        one.run("update t set a = 2 where id = 1").unwrap();
        one.run(&format!("begin isolation level {level}")).unwrap();
        assert_eq!(a_of(&mut one, 1), Some(2));
        assert_eq!(short(&mut two, "update t set a = 3 where id = 1", &[]), Ok(1));
        assert_eq!(a_of(&mut one, 1), Some(sees), "{level}");
        assert_eq!(a_of(&mut two, 1), Some(3), "{level}");
        assert_eq!(short(&mut one, "insert into t values ($1, 5, null, null)", &[Value::Int4(5)]), Ok(1));
        assert_eq!(a_of(&mut one, 5), Some(5), "{level}");
        assert_eq!(a_of(&mut two, 5), None, "{level}");
        let update = short(&mut one, "update t set a = $1 where id = 1", &[Value::Int4(4)]);
        let expected = if sees == 3 { Ok(1) } else { Err("40001".into()) };
        assert_eq!(update, expected, "{level}");
        assert_eq!(one.transaction_status(), Some(update.is_err()));
        one.run("rollback").unwrap();
        assert_eq!(a_of(&mut one, 5), None);
    }
}

#[test]
fn a_changed_schema_makes_a_new_plan() {
    let (db, mut one) = open();
    let mut two = db.connect();
    let get = one.prepare("select a from t where id = $1").unwrap();
    let put = one.prepare("insert into t values ($1, $2, 'b', 'c')").unwrap();
    let read = |connection: &mut Connection, id: i32| {
        connection.query_row(&get, &[Value::Int4(id)], |row| row.i64(0)).map_err(code)
    };
    assert_eq!(one.execute_prepared(&put, &[Value::Int4(1), Value::Int4(10)]).unwrap(), 1);
    assert_eq!(read(&mut one, 1), Ok(Some(10)));
    two.run("create unique index by_a on t (a)").unwrap();
    assert_eq!(
        one.execute_prepared(&put, &[Value::Int4(2), Value::Int4(10)]).map_err(code),
        Err("23505".into())
    );
    assert_eq!(read(&mut one, 2), Ok(None));
    two.run("drop table t").unwrap();
    assert_eq!(read(&mut one, 1), Err("42P01".into()));
    two.run("create table t (a bigint, id bigint primary key)").unwrap();
    assert_eq!(read(&mut one, 1), Ok(None));
    two.run("insert into t values (77, 1)").unwrap();
    assert_eq!(read(&mut one, 1), Ok(Some(77)));
    one.run("begin; truncate t").unwrap();
    assert_eq!(read(&mut one, 1), Ok(None), "own DDL");
    one.run("rollback").unwrap();
    assert_eq!(read(&mut one, 1), Ok(Some(77)));
}

#[test]
fn a_failed_block_and_a_read_only_one_refuse() {
    let (_db, mut connection) = open();
    assert_eq!(a_of(&mut connection, 1), None);
    connection.run("begin").unwrap();
    assert!(connection.run("select 1 / 0").is_err());
    assert_eq!(short(&mut connection, "select a from t where id = 1", &[]), Err("25P02".into()));
    connection.run("rollback; begin read only").unwrap();
    assert_eq!(short(&mut connection, "delete from t where id = 1", &[]), Err("25006".into()));
    connection.run("rollback; set default_transaction_read_only = on").unwrap();
    assert_eq!(short(&mut connection, "delete from t where id = 1", &[]), Err("25006".into()));
}

#[test]
fn a_row_has_the_columns_of_the_plan_that_read_it() {
    let (db, mut reader) = open();
    reader.run("insert into t values (1, 2, 'x', 'y')").unwrap();
    let statement = reader.prepare("select * from t where id = $1").unwrap();
    let params = [Value::Int8(1)];
    reader.execute_statement(&statement, &params).map(drop).unwrap();
    let mut row = None;
    reader.try_point(&statement, &params, &mut |found| row = Some(found.values())).unwrap();
    let row = row.unwrap().unwrap();
    // Another session has the statement planned under another schema before the row is looked at.
    let mut other = db.connect();
    other.run("alter table t alter column a type text; alter table t rename column b to z").unwrap();
    other.execute_statement(&statement, &params).map(drop).unwrap();
    assert_eq!(statement.fields().unwrap()[2].name, "z");
    let stream = reader.stream_of_row(&statement, Some(&row)).unwrap();
    assert_eq!(stream.fields()[2].name, "b");
    let rows: Vec<_> = stream.collect::<Result<_, _>>().unwrap();
    assert_eq!(rows[0].get::<i32>(1).unwrap(), 2);
}

const WITHOUT_KEY: &str =
    "create table h (a integer not null, b varchar(3) default 'new', c integer check (c < 9), at timestamp);
    create index by_a on h (a); create unique index by_c on h (c)";

fn texts(connection: &mut Connection, sql: &str) -> Vec<String> {
    let rows = connection.query(sql, &[]).unwrap();
    rows.map(|row| row.unwrap().text(0).unwrap().unwrap()).collect()
}

/// A table without a key, for which row ids are reserved.
fn open_without_key() -> (Database, Connection) {
    let (db, mut connection) = open();
    connection.run(WITHOUT_KEY).unwrap();
    connection.run("insert into h values (0, 'old', 0)").unwrap();
    (db, connection)
}

/// Runs a change in the open block, if the point path alone can.
fn at_once(connection: &mut Connection, sql: &str) -> Option<u64> {
    let statement = connection.prepare(sql).unwrap();
    connection.try_point(&statement, &[], &mut |_| {})
}

#[test]
fn both_paths_agree_on_a_table_without_a_key() {
    let ((db, mut one), (_db, mut other)) = (open_without_key(), open_without_key());
    for (values, expected) in [
        ("1, 'x', 1", Ok(1)),
        ("1, 'x', null", Ok(1)),
        ("1, 'x', null", Ok(1)),
        ("2, 'x', 1", Err("23505")),
        ("null, 'x', 2", Err("23502")),
        ("2, 'x', 9", Err("23514")),
        ("2, 'long', 2", Err("22001")),
        ("2, null, 1 + 1", Ok(1)),
    ] {
        let expected = expected.map_err(str::to_owned);
        assert_eq!(short(&mut one, &format!("insert into h values ({values})"), &[]), expected);
        let general = format!("insert into h values ({values}) returning a");
        assert_eq!(long(&mut other, &general, &[]), expected);
    }
    for condition in ["true", "a = 1", "c = 2", "c is null"] {
        let sql = format!("select ctid::text || h::text from h where {condition} order by ctid");
        assert_eq!(texts(&mut one, &sql), texts(&mut other, &sql));
    }
    assert!(db.check().unwrap().1.is_empty());
}

#[test]
fn rows_without_a_key_get_defaults_and_an_id_each() {
    const INSERT: &str = "insert into h (a, at) values (7, current_timestamp)";
    let (db, mut one) = open_without_key();
    let mut sessions = [db.connect(), db.connect()];
    sessions.iter_mut().for_each(|it| it.run("begin").unwrap());
    let mut general_count = 0;
    for turn in 0..3000 {
        let session = &mut sessions[turn % 2];
        if at_once(session, INSERT).is_none() {
            general_count += 1;
            session.run(INSERT).unwrap();
        }
    }
    assert_eq!(general_count, 2, "only to reserve more ids");
    let own = "select count(*) from h where a = 7 and b = 'new' and at = localtimestamp";
    assert_eq!(texts(&mut sessions[0], own), ["1500"]);
    sessions[0].run("commit").unwrap();
    sessions[1].run("rollback").unwrap();
    assert_eq!(texts(&mut one, "select count(*) from h"), ["1501"]);
    one.run("truncate h; insert into h values (1); insert into h values (1)").unwrap();
    one.run("alter table h add column id serial primary key; alter table h drop column id").unwrap();
    one.run("insert into h values (1); insert into h values (1)").unwrap();
    assert_eq!(texts(&mut one, "select count(*) from h"), ["4"]);
    assert!(db.check().unwrap().1.is_empty());
}

#[test]
fn a_table_without_a_key_keeps_its_privileges_policies_and_references() {
    let (_db, mut connection) = open_without_key();
    let insert =
        |connection: &mut Connection, a: i32| short(connection, "insert into h values ($1)", &[a.into()]);
    assert_eq!(insert(&mut connection, 1), Ok(1));
    connection.run("create role guest; set role guest").unwrap();
    assert_eq!(insert(&mut connection, 1), Err("42501".into()));
    connection
        .run("reset role; grant insert on h to guest; alter table h enable row level security")
        .unwrap();
    connection.run("create policy small on h with check (a < 5); set role guest").unwrap();
    assert_eq!(insert(&mut connection, 1), Ok(1));
    assert_eq!(insert(&mut connection, 5), Err("42501".into()));
    connection.run("reset role; begin read only").unwrap();
    assert_eq!(insert(&mut connection, 1), Err("25006".into()));
    connection.run("rollback; truncate h; alter table h add foreign key (a) references t").unwrap();
    connection.run("insert into t values (1, 1)").unwrap();
    assert_eq!(insert(&mut connection, 1), Ok(1));
    assert_eq!(insert(&mut connection, 2), Err("23503".into()));
}

#[test]
fn rows_without_a_key_are_phantoms_to_serializable() {
    for read in ["select count(*) from h", "select count(*) from h where a = 1"] {
        let (db, one) = open_without_key();
        let mut sessions = [one, db.connect()];
        for session in &mut sessions {
            session.run(&format!("begin isolation level serializable; {read}")).unwrap();
        }
        for session in &mut sessions {
            assert_eq!(at_once(session, "insert into h values (1)"), Some(1));
        }
        let ends = sessions.each_mut().map(|session| session.run("commit").map_err(code));
        assert_eq!(ends, [Ok(()), Err("40001".into())], "{read}");
    }
}

/// Runs `change` at this level while another transaction holds row 1 by `holder`, and ends with `end` once the change waits.
fn waiting_for(holder: &str, end: &str, level: &str, change: &str) -> (Result<u64, String>, Option<i64>) {
    let (db, mut one) = open();
    let (mut two, mut watcher) = (db.connect(), db.connect());
    one.run("create index by_a on t (a); insert into t values (1, 1)").unwrap();
    one.run(&format!("begin; {holder}")).unwrap();
    two.run(&format!("begin isolation level {level}")).unwrap();
    let outcome = std::thread::scope(|scope| {
        let waiter = scope.spawn(|| short(&mut two, change, &[]));
        while !waiter.is_finished()
            && texts(&mut watcher, "select 1 from pg_locks where not granted").is_empty()
        {
            std::thread::yield_now();
        }
        one.run(end).unwrap();
        waiter.join().unwrap()
    });
    two.run("commit").unwrap();
    assert!(db.check().unwrap().1.is_empty());
    (outcome, a_of(&mut one, 1))
}

#[test]
fn a_change_waits_for_its_row_and_judges_the_newest_version() {
    let (add, delete) = ("update t set a = a + 1 where id = 1", "delete from t where id = 1");
    let (add_to_one, moved) = (&format!("{add} and a = 1"), "update t set id = 2 where id = 1");
    let lost = || Err("40001".to_owned());
    assert_eq!(waiting_for(add, "commit", "read committed", add), (Ok(1), Some(3)));
    assert_eq!(waiting_for(add, "commit", "read committed", add_to_one), (Ok(0), Some(2)));
    assert_eq!(waiting_for(add, "commit", "read committed", delete), (Ok(1), None));
    assert_eq!(waiting_for(delete, "commit", "read committed", add), (Ok(0), None));
    assert_eq!(waiting_for(moved, "commit", "read committed", add), (Ok(0), None));
    for level in ["repeatable read", "serializable"] {
        assert_eq!(waiting_for(add, "commit", level, add), (lost(), Some(2)));
        assert_eq!(waiting_for(delete, "commit", level, add), (lost(), None));
        assert_eq!(waiting_for(delete, "rollback", level, add), (Ok(1), Some(2)));
    }
}

#[test]
fn the_wait_for_a_row_ends_with_lock_timeout() {
    let (db, mut one) = open();
    let mut two = db.connect();
    one.run("insert into t values (1, 1); begin; select from t for share").unwrap();
    two.run("set lock_timeout = 1").unwrap();
    assert_eq!(short(&mut two, "update t set a = 2 where id = 1", &[]), Err("55P03".into()));
    one.run("commit").unwrap();
    assert_eq!(a_of(&mut two, 1), Some(1));
}

#[test]
fn changed_settings_make_a_new_plan() {
    let (_db, mut connection) = open();
    connection.run("insert into t values (1, 1); begin").unwrap();
    let update = "update t set b = timestamptz '2020-01-01 00:00+00'::text where id = 1";
    let update = connection.prepare(update).unwrap();
    for (setting, shown) in [
        ("timezone = 'UTC'", "2020-01-01 00:00:00+00"),
        ("lock_timeout = 5", "2020-01-01 00:00:00+00"),
        ("timezone = 'Asia/Tokyo'", "2020-01-01 09:00:00+09"),
    ] {
        connection.run(&format!("set {setting}")).unwrap();
        assert_eq!(connection.try_point(&update, &[], &mut |_| {}), Some(1));
        assert_eq!(texts(&mut connection, "select b from t"), [shown]);
    }
}
