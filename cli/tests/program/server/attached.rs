//! A process that opens a file which the server has. Most tests do the same to an embedded database, and compare.

use super::Server;
use crate::common::run;
use orrerydb::{Answer, Connection, Database, Progress, Result, RowStream, Value, list_value};
use std::fmt::Debug;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub const FILE: &str = "data/postgres.db";

pub fn join(server: &Server) -> Database {
    Database::open(server.home.path().join(FILE)).expect("it joins")
}

/// The first value of a query.
pub fn value(connection: &mut Connection, sql: &str) -> String {
    let row = connection.query(sql, &[]).expect("a query").next().expect("a row");
    row.and_then(|row| row.text(0)).expect("a column").unwrap_or_default()
}

fn code<T>(outcome: Result<T>) -> String {
    outcome.map_or_else(|error| error.code().to_string(), |_| "ok".to_owned())
}

fn stream(connection: &mut Connection, sql: &str) -> RowStream {
    match connection.prepare(sql).and_then(|it| connection.answer(&it, &[])).expect("a query") {
        Answer::Rows(rows) => rows,
        Answer::Done(tag) => panic!("{tag}"),
    }
}

/// What a scenario saw.
#[derive(Default)]
struct Notes(Vec<Result<String>>);

impl Notes {
    fn add(&mut self, seen: Result<impl Debug>) {
        self.0.push(seen.map(|it| format!("{it:?}")));
    }

    /// All that can be known of a statement.
    fn statement(&mut self, connection: &mut Connection, sql: &str, params: &[Value]) {
        let seen =
            connection.prepare(sql).and_then(|statement| match connection.answer(&statement, params)? {
                Answer::Done(tag) => Ok(format!("{tag:?}")),
                Answer::Rows(mut rows) => {
                    let all = rows.by_ref().collect::<Result<Vec<_>>>()?;
                    let cells =
                        all.iter().flat_map(|row| (0..row.len()).map(|at| (row.value(at), row.text(at))));
                    Ok(format!("{:?}", (rows.fields(), cells.collect::<Vec<_>>(), rows.tag())))
                }
            });
        self.0.push(seen);
        self.add(Ok((sql, connection.transaction_status())));
    }

    fn lines(&mut self, connection: &mut Connection, script: &str) {
        script.lines().for_each(|sql| self.statement(connection, sql, &[]));
    }
}

/// Runs a scenario embedded and joined; both must note the same. Answers the codes of the errors that they noted.
fn both(scenario: impl Fn(&Database, &mut Connection, &mut Notes) -> Result<()>) -> String {
    let server = Server::start("");
    // A copy, so that new objects get the same numbers in both.
    let own = server.home.path().join("own.db");
    let own = join(&server).backup(&own).and_then(|_| Database::open(&own)).expect("a copy");
    let [embedded, joined] = [own, join(&server)].map(|db| {
        let (mut connection, mut notes) = (db.connect(), Notes::default());
        connection
            .run("create table t (id integer primary key, a text check (a <> ''), n numeric(8,2))")
            .expect("a table");
        scenario(&db, &mut connection, &mut notes).expect("the scenario runs");
        notes.0
    });
    assert_eq!(embedded.len(), joined.len());
    embedded.iter().zip(&joined).for_each(|(embedded, joined)| assert_eq!(embedded, joined));
    joined.into_iter().filter(Result::is_err).map(code).collect::<Vec<_>>().join(" ")
}

#[test]
fn statements_have_the_same_answers() {
    const SCRIPT: &str = r"insert into t values (1, 'é', 1.5), (2, null, 'NaN') returning *
        select * from t where id = 1
        select * from t where id = 3
        create type mood as enum ('sad', 'glad')
        create table u (m mood, s timestamp(2), v varchar(3)[], w numeric(50,2), o oid, g bigint generated always as identity unique)
        insert into u values ('sad', '2020-01-01 1:02:03.456', '{a}', 1, 7) returning *, u
        select null, 'x', row(1, 'a'), 't'::regclass, '[0:1]={1,2}'::int2[], 'a'::char(3), '[1]'::jsonb, '[1 ]'::json, 1e-40
        select '::1'::inet, int4range(1, 5), 2::money, b'101', '1:00+02'::timetz, 'infinity'::date, '-0'::float4, '1 2'::int2vector
        select from t
        set timezone = 'Asia/Kolkata'
        set datestyle = 'SQL, DMY'
        set intervalstyle = iso_8601
        set bytea_output = escape
        set extra_float_digits = -3
        select timestamptz '2020-02-01 0:00Z', interval '1 day 2s', '\x00'::bytea, pi()
        discard all
        select 'glad'::mood, current_user
        drop table if exists nothing
        commit
        explain (costs off) select a from t
        insert into t values (1)
        /* é */ select nothing from t
        listen news
        begin
        savepoint s
        selec 1
        select 1
        rollback to s
        select 1 / (id - 2) from t
        commit";
    let errors = both(|_, connection, notes| {
        notes.lines(connection, SCRIPT);
        let list = list_value(&[2], vec![1.into(), Value::Null])?;
        for param in [
            Value::Int2(1),
            Value::Int8(1 << 40),
            Value::Float8(0.1),
            Value::Null,
            "x".into(),
            list,
            "\0".into(),
        ] {
            notes.statement(connection, "select ?", &[param]);
        }
        for sql in
            ["select a, $2::regclass from t where n = $1", "update u set m = $1, o = $2, v = $3", "select x"]
        {
            notes.add(connection.describe_statement(&connection.prepare(sql)?));
        }
        notes.add(connection.run("select 1; select nothing"));
        notes.add(Ok(connection
            .describe()?
            .into_iter()
            .map(|it| (it.name, it.columns, it.checks))
            .collect::<Vec<_>>()));
        notes.add(Ok(connection.schema_script()?.tables));
        Ok(())
    });
    assert_eq!(errors, "23505 42703 0A000 42601 25P02 22012 22021 42703 42703");
}

#[test]
fn rows_come_and_go_in_bulk() {
    let errors = both(|_, connection, notes| {
        let insert = connection.prepare("insert into t values (?, ?, ?)")?;
        for mut ids in [0..3000_i64, -2500..1] {
            notes.add(connection.execute_many(&insert, &mut |row| {
                Ok(ids.next().map(|id| row.extend([id.into(), Value::Null, "1.5".into()])).is_some())
            }));
        }
        for (text, finishes) in [("-1\ta\t2\n", true), ("-2\tb\t2\n", false), ("x\tc\t2\n", true)] {
            let mut copy = connection.copy_in("copy t from stdin")?;
            notes.add(copy.write(text.as_bytes()).and_then(|()| finishes.then(|| copy.finish()).transpose()));
        }
        assert_eq!(value(connection, "select count(*) from t"), "3001");
        let mut copy = connection.copy_out("copy t to stdout (format csv, header)")?;
        notes.add(
            std::iter::from_fn(|| copy.read().transpose())
                .collect::<Result<Vec<_>>>()
                .map(|all| all.concat()),
        );
        assert_eq!(copy.tag().to_string(), "COPY 3001");
        drop(copy);
        notes.add(
            connection.query("select *, n / 7 from t order by id limit 3", &[])?.into_arrow().next_batch(),
        );
        Ok(())
    });
    assert_eq!(errors, "23505 22P02");
}

#[test]
fn results_stream_beside_other_statements() {
    both(|db, connection, _| {
        connection.run("insert into t select generate_series(1, 10000)")?;
        let mut endless = stream(connection, "select * from generate_series(1, 1000000000000)");
        let before = stream(connection, "select * from t");
        endless.begin()?;
        assert_eq!(connection.execute("delete from t where id > 9000", &[])?, 1000);
        assert_eq!(endless.take(20000).flatten().count(), 20000);
        db.connect().run("alter table t add b text")?;
        assert_eq!(before.flatten().count(), 10000);

        connection.set_autocommit(false);
        let kept = stream(connection, "select * from t");
        connection.run("delete from t where id > 5")?;
        let mut ended = stream(connection, "select * from t");
        connection.rollback()?;
        assert_eq!((kept.flatten().count(), code(ended.next_batch())), (9000, "24000".into()));

        let mut other = db.connect();
        let orphan = stream(&mut other, "select * from t");
        other.run("begin; delete from t where id = 1")?;
        drop(other);
        assert_eq!(value(connection, "select id from t where id = 1 for update nowait"), "1");
        assert_eq!(orphan.flatten().count(), 9000);
        Ok(())
    });
}

#[test]
fn the_past_is_read_and_statements_are_interrupted() {
    both(|_, connection, _| {
        connection.run("insert into t values (1, 'old'); select pg_sleep(0.01)")?;
        let then = connection.prepare("select a from t where id = ?")?.as_of(SystemTime::now())?;
        connection.run("select pg_sleep(0.01); update t set a = 'new'")?;
        assert_eq!(connection.query_row(&then, &[1.into()], |row| row.text(0) == "old")?, Some(true));
        assert!(then.fields().is_some_and(|fields| fields[0].name == "a" && then.has_fields(&fields)));

        connection.interrupt_handle().interrupt();
        connection.run("select pg_sleep(0.05)")?;
        connection.interrupt_handle_for_next().interrupt();
        assert_eq!(code(connection.run("select pg_sleep(600)")), "57014");
        let tick = Duration::from_millis(20);
        connection.on_progress(tick, Some(Arc::new(move |progress: Progress| progress.elapsed < 3 * tick)));
        assert_eq!(code(connection.run("select pg_sleep(600)")), "57014");
        connection.on_progress(tick, None);
        connection.run("select pg_sleep(0.05)")
    });
}

#[test]
fn the_shell_joins_by_any_name_of_the_file() {
    let server = Server::start("");
    let home = server.home.path();
    fs::write(home.join("in.csv"), "id,name\n1,Ada\n2,Grace\n").unwrap();
    std::os::unix::fs::symlink(FILE, home.join("alias")).unwrap();
    let script = "create index on people (name);\n\\d people\n\\dn\ncopy people from stdin;\n3\tEdith\n\\.\nselect * from people;";
    let [embedded, joined] = ["own.db", "./alias"].map(|file| {
        run(home, &["import", file, "people", "in.csv", "--create"], "").out
            + &run(home, &[file], script).ok()
    });
    assert_eq!(embedded, joined);
    assert_eq!(server.connect().value("select count(*) from people"), "3");
    assert!(run(home, &["export", FILE], "").ok().contains("Edith"));
}

#[test]
fn what_does_not_travel_is_refused() {
    let server = Server::start("");
    let db = join(&server);
    let with =
        |options: &str| Database::open_with(server.home.path().join(FILE), &options.parse().unwrap()).err();
    for error in [
        db.key_value().get(b"a").err(),
        db.check().err(),
        db.state_hash().err(),
        with("seed=1"),
        with("now=1"),
    ] {
        assert!(
            error.as_ref().is_some_and(|it| it.code().as_str() == "0A000" && it.hint().is_some()),
            "{error:?}"
        );
    }
    let mut connection = db.connect();
    db.checkpoint().and_then(|()| db.close()).unwrap();
    assert_eq!(code(connection.run("select 1")), "57P03");
    let parameters = [("user", "orrery"), ("database", "postgres"), ("_pq_.orrery_join", "")];
    assert_eq!(super::Client::remote(&server).startup(3 << 16, &parameters).answer(), "fatal 28000");
}

#[test]
fn a_process_of_release_0_1_is_refused_by_its_version() {
    let server = Server::start("");
    let file = fs::metadata(server.home.path().join(FILE)).unwrap();
    let option = format!("0.1.0/1 {}:{}", file.dev(), file.ino());
    let parameters = [("user", "orrery"), ("database", "postgres"), ("_pq_.orrery_join", &option)];
    let mut client = super::Client::local(&server);
    assert_eq!(client.startup(3 << 16 | 2, &parameters).answer(), "fatal 0A000");
    assert!(client.error_field(b'M').contains("version 0.1.0/1"));
}

#[test]
fn a_server_that_dies_is_told_from_a_commit_that_failed() {
    let mut server = Server::start("");
    let db = join(&server);
    let [mut holder, mut ended] = [(); 2].map(|()| db.connect());
    assert_eq!(code(ended.run("select pg_terminate_backend(pg_backend_pid())")), "57P01");
    holder.run("create table t (id integer primary key); create sequence s").unwrap();
    holder.run("create function put() returns void language sql as 'insert into t values (2)'").unwrap();
    holder.run("begin; lock table t; insert into t values (1)").unwrap();
    let cases = [
        ("insert into t values (1)", "08007"),
        ("with new as (insert into t values (3) returning id) select * from new", "08007"),
        ("select pg_catalog.nextval('s') from t", "08007"),
        ("select * from put()", "08007"),
        ("select count(*), pg_catalog.abs(max(id)) from t, generate_series(1, 2) as g (n)", "08006"),
    ];
    let waiters = cases.map(|(sql, _)| {
        let mut waiter = db.connect();
        std::thread::spawn(move || code(waiter.run(sql)))
    });
    server.await_true("count(*) = 5 from pg_locks where not granted");
    server.kill();
    assert_eq!(waiters.map(|it| it.join().unwrap()), cases.map(|it| it.1));
    assert_eq!(
        [holder.run("select 1"), holder.commit(), db.connect().run("select 1")].map(code),
        ["08006"; 3]
    );
    server.restart();
    assert_eq!(value(&mut db.connect(), "select count(*) from t"), "0");
}

#[test]
fn a_file_of_an_embedded_process_is_in_use_wherever_the_link_leads() {
    let (mut server, other) = (Server::start(""), Server::start(""));
    let data = server.home.path().join("data");
    let twice = |file: &str| {
        let _first = Database::open_exclusive(data.join(file), &Default::default(), None).unwrap();
        code(Database::open(data.join(file)))
    };
    assert_eq!(twice("new.db"), "55006");
    server.kill();
    assert_eq!(twice("postgres.db"), "55006");
    fs::remove_file(data.join("orrery.socket")).unwrap();
    std::os::unix::fs::symlink(other.socket(), data.join("orrery.socket")).unwrap();
    let holder = fs::File::open(data.join("postgres.db")).unwrap();
    holder.lock().unwrap();
    assert_eq!(code(Database::open(data.join("postgres.db"))), "55006");
}
