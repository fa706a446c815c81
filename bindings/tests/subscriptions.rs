//! Change streams and live queries, as `docs/guides/changes.md` describes them.

use orrerydb::{Change, ChangeStream, Connection, Database, Operation, Result, Row};
use std::time::Duration;

const TABLE: &str = "create table t (id int primary key, a text)";

fn start(script: &str) -> Result<(Database, Connection)> {
    let db = Database::in_memory()?;
    let mut connection = db.connect();
    connection.run(script).map(|()| (db, connection))
}

fn drain(stream: &mut ChangeStream) -> Result<Vec<Change>> {
    std::iter::from_fn(|| stream.next_timeout(Duration::ZERO).transpose()).collect()
}

fn text(row: &Row) -> String {
    Vec::from_iter((0..row.len()).map(|it| row.text(it).expect("a column").unwrap_or_default())).join(",")
}

/// What the stream has now, or its error's code.
fn shown(stream: &mut ChangeStream) -> String {
    let show = |it: &Change| {
        it.old
            .iter()
            .chain(&it.new)
            .fold(it.operation.name().to_owned(), |line, row| format!("{line} {}", text(row)))
    };
    drain(stream)
        .map_or_else(|error| error.code().to_string(), |all| Vec::from_iter(all.iter().map(show)).join("; "))
}

#[track_caller]
fn check(connection: &mut Connection, stream: &mut ChangeStream, steps: &[(&str, &str)]) {
    for (script, expected) in steps {
        connection.run(script).expect(script);
        assert_eq!(shown(stream), *expected, "{script}");
    }
}

fn code<T>(outcome: Result<T>) -> String {
    outcome.err().map(|it| it.code().to_string()).unwrap_or_default()
}

#[test]
fn a_stream_follows_its_table_through_schema_changes() -> Result<()> {
    let (_db, mut connection) = start(TABLE)?;
    let mut stream = connection.subscribe("public.T", None)?;
    let steps = [
        ("insert into t values (1, 'x'); update t set a = 'y'", "insert 1,x; update 1,x 1,y"),
        ("begin; delete from t; rollback", ""),
        ("delete from t; alter table t add b int default 7, drop a", "delete 1,7"),
        ("insert into t values (2); alter table t alter b type text", "reset"),
        ("truncate t; alter table t rename to u; insert into u values (3)", "truncate; insert 3,7"),
        ("create type mood as enum ('glad'); alter table u add m mood; create index on u (lower(b))", ""),
        ("update u set m = 'glad'", "update 3,7, 3,7,glad"),
        ("drop table u", "42P01"),
    ];
    check(&mut connection, &mut stream, &steps);
    Ok(())
}

#[test]
fn it_resumes_anywhere_in_a_large_commit() -> Result<()> {
    let (_db, mut connection) = start(TABLE)?;
    let mut stream = connection.subscribe("t", None)?;
    connection.run("insert into t select n, repeat('x', 500) from generate_series(0, 2999) n; insert into t values (3000)")?;
    let all = drain(&mut stream)?;
    for last in [0, 1, 1500, 2998, 2999, 3000] {
        let rest = drain(&mut connection.subscribe("t", all[last].position.as_deref())?)?;
        let ids: Result<Vec<usize>> = rest.iter().flat_map(|it| &it.new).map(|it| it.get(0)).collect();
        assert_eq!(ids?, Vec::from_iter(last + 1..=3000));
    }
    Ok(())
}

#[test]
fn a_snapshot_and_its_changes_have_each_row_once() -> Result<()> {
    let (db, connection) = start(&format!("{TABLE} with (changes = '1h')"))?;
    let mut writer = db.connect();
    let writing = std::thread::spawn(move || {
        (0..300).try_for_each(|id| writer.execute("insert into t values ($1)", &[id.into()]).map(drop))
    });
    let mut streams = Vec::new();
    for _ in 0..10 {
        let mut stream = connection.subscribe_with_snapshot("t", None)?;
        assert_eq!(stream.next().unwrap()?.operation, Operation::Reset);
        streams.push(stream);
    }
    for stream in streams {
        let ids: Result<Vec<i32>> =
            stream.filter_map(|it| it.unwrap().new).take(300).map(|it| it.get(0)).collect();
        assert_eq!(ids?, Vec::from_iter(0..300));
    }
    writing.join().unwrap()
}

#[test]
fn a_position_that_would_miss_changes_is_refused() -> Result<()> {
    let (_db, mut connection) = start(TABLE)?;
    let mut stream = connection.subscribe("t", None)?;
    let first = stream.position().unwrap().to_owned();
    assert_eq!(code(connection.subscribe("t", Some("0/16B3748"))), "22023");
    assert_eq!(code(connection.subscribe("t", Some(&first.replacen('-', "-f", 1)))), "22023");
    let steps = [
        ("alter table t reset (changes); insert into t values (1)", "55000"),
        ("alter table t set (changes = '0s')", "72000"),
    ];
    check(&mut connection, &mut stream, &steps);
    drop(stream);
    connection.run("insert into t values (2); checkpoint")?;
    assert_eq!(code(connection.subscribe("t", Some(&first))), "72000");
    let stream = connection.subscribe("t", None)?;
    connection.run(&format!("drop table t; {TABLE} with (changes = '1h'); create view v as table t"))?;
    assert_eq!(code(connection.subscribe("t", stream.position())), "72000");
    assert_eq!(["v", "nothing"].map(|it| code(connection.subscribe(it, None))), ["42809", "42P01"]);
    Ok(())
}

#[test]
fn privileges_and_policies_apply_as_they_are_now() -> Result<()> {
    let (db, mut owner) = start(&format!(
        "{TABLE}; create role clerk; create table allowed (a text); grant select on allowed to clerk; audit read on t"
    ))?;
    let mut clerk = db.connect();
    clerk.run("set role clerk; set app.mine = 'mine'")?;
    assert_eq!(code(clerk.subscribe("t", None)), "42501");
    owner.run("grant select (id) on t to clerk")?;
    let refusal = clerk.subscribe("t", None).err().unwrap();
    owner.run(refusal.hint().unwrap().split_once(": ").unwrap().1)?;
    let mut stream = clerk.subscribe("t", None)?;
    let steps = [
        ("insert into t values (1, 'secret')", "insert 1"),
        ("update t set a = 'x'; alter table t enable row level security", ""),
        ("create policy p on t using (a = current_setting('app.mine') or a in (table allowed))", ""),
        (
            "update t set a = 'mine'; update t set id = 2; update t set a = 'x'",
            "insert 1; update 1 2; delete 2",
        ),
        (
            "grant select on t to clerk; insert into allowed values ('y'); insert into t values (3, 'y'), (4, 'z')",
            "insert 3,y",
        ),
        (
            "create function f(x text) returns bool language plpgsql as 'begin return x not in (table allowed); end'",
            "",
        ),
        ("alter policy p on t using (f(a)); delete from t where id > 2", "delete 4,z"),
    ];
    check(&mut owner, &mut stream, &steps);
    owner.run("insert into t values (5, 'y')")?;
    assert_eq!(shown(&mut clerk.subscribe_with_snapshot("t", None)?), "reset; read 2,x; ready");
    check(&mut owner, &mut stream, &[("revoke all on t from clerk", "42501")]);
    let audited =
        "select count(*) >= 3 from orrery.audit a where role = 'clerk' and a::text like '%change_stream%'";
    assert_eq!(text(&owner.query(audited, &[])?.next().unwrap()?), "t");
    Ok(())
}

#[test]
fn partitions_stream_as_one_table() -> Result<()> {
    let (_db, mut connection) = start(&format!(
        "{TABLE} partition by range (id); create table low partition of t for values from (0) to (10);
        create table high (a text, id int primary key); insert into high values ('h', 10)"
    ))?;
    let mut stream = connection.subscribe_with_snapshot("t", None)?;
    let steps = [
        ("select", "reset; ready"),
        ("alter table t attach partition high for values from (10) to (20)", "reset; read 10,h; ready"),
        (
            "insert into t values (11, 'x'); update t set id = 1 where id = 11",
            "insert 11,x; delete 11,x; insert 1,x",
        ),
        ("truncate high", "reset; read 1,x; ready"),
        ("truncate t", "truncate"),
    ];
    check(&mut connection, &mut stream, &steps);
    Ok(())
}

#[test]
fn chunks_stream_as_one_table() -> Result<()> {
    let (_db, mut connection) = start(
        "create extension timescaledb; create table m (day date not null); select create_hypertable('m', 'day')",
    )?;
    let mut stream = connection.subscribe("m", None)?;
    let steps = [
        ("insert into m values ('2020-01-01'), ('2021-01-01')", "insert 2020-01-01; insert 2021-01-01"),
        (
            "insert into m values ('2020-01-02'); select drop_chunks('m', date '2020-06-01')",
            "insert 2020-01-02; reset",
        ),
        ("truncate m", "truncate"),
    ];
    check(&mut connection, &mut stream, &steps);
    Ok(())
}

#[test]
fn an_erased_row_leaves_only_its_key() -> Result<()> {
    let (_db, mut connection) = start(&format!(
        "{TABLE}; insert into t values (1, 'secret'); create role clerk; grant select on t to clerk; alter table t enable row level security"
    ))?;
    let mut stream = connection.subscribe("t", None)?;
    connection.run("set role clerk")?;
    let mut secured = connection.subscribe("t", None)?;
    check(&mut connection, &mut stream, &[("reset role; erase from t where id = 1", "delete 1,")]);
    assert_eq!(shown(&mut secured), "reset");
    connection.run("insert into t values (2, 'secret'), (3, 'x'), (4, 'x')")?;
    let position = drain(&mut stream)?[1].position.clone();
    connection.run("erase from t where id = 2")?;
    assert_eq!(shown(&mut connection.subscribe("t", position.as_deref())?), "insert 4,x; delete 2,");
    Ok(())
}

#[test]
fn an_interrupt_and_closing_end_a_wait() -> Result<()> {
    let (db, mut connection) = start(TABLE)?;
    let mut stream = connection.subscribe("t", None)?;
    stream.interrupt_handle().interrupt();
    assert_eq!(code(stream.next_timeout(Duration::MAX)), "57014");
    check(&mut connection, &mut stream, &[("insert into t values (1)", "insert 1,")]);
    let waiting = std::thread::spawn(move || Vec::from_iter(stream.map(code)));
    db.close()?;
    assert_eq!(waiting.join().unwrap(), ["57P03"]);
    Ok(())
}

#[test]
fn a_live_query_keeps_an_ordered_list() -> Result<()> {
    let (_db, mut connection) = start(TABLE)?;
    let (mut live, mut rows) =
        (connection.live_query("select id from t where id < $1 order by id", &[9.into()])?, Vec::new());
    for (script, expected) in [
        ("select", ""),
        ("insert into t values (2), (4), (6), (9)", "246"),
        ("update t set id = 11 - id where id > 3 and id < 9", "257"),
        ("delete from t where id = 5", "27"),
    ] {
        connection.run(script)?;
        live.next_timeout(Duration::ZERO)?.unwrap().apply(&mut rows);
        assert_eq!(String::from_iter(rows.iter().map(text)), expected);
    }
    connection.run("update t set a = 'x'")?;
    assert!(live.next_timeout(Duration::from_millis(1))?.is_none());
    Ok(())
}

#[test]
fn a_copy_refuses_the_positions_of_changes_that_it_lacks() -> Result<()> {
    let file = std::env::temp_dir().join(format!("orrery-timeline-{}", std::process::id()));
    let (original, mut connection) = start(TABLE)?;
    let mut stream = connection.subscribe("t", None)?;
    connection.run("insert into t values (1, 'shared')")?;
    let shared = drain(&mut stream)?.remove(0).position;
    original.backup(&file)?;
    connection.run("insert into t values (2, 'lost')")?;
    let lost = drain(&mut stream)?.remove(0).position;

    let restored = Database::open(&file)?;
    let mut copy = restored.connect();
    copy.run("insert into t values (3, 'anew')")?;
    copy.run("insert into t values (4, 'anew')")?;
    assert_eq!(code(copy.subscribe("t", lost.as_deref())), "72000");
    let of_copy = drain(&mut copy.subscribe("t", shared.as_deref())?)?.remove(0).position;
    assert_eq!(shown(&mut copy.subscribe("t", of_copy.as_deref())?), "insert 4,anew");
    assert_eq!(code(connection.subscribe("t", of_copy.as_deref())), "72000");
    restored.close()?;
    std::fs::remove_file(file).expect("the copy is one file");
    Ok(())
}
