//! Which messages answer which. Those without a word of their own are their type bytes: `1` parsed, `2` bound, `T` columns, `s` suspended.

use super::{Client, Server};

fn with_table() -> (Server, Client) {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("create table t (id int primary key, a text); insert into t values (1, 'one')");
    (server, client)
}

const IDS: &str = "select array_agg(id order by id) from t";

#[test]
fn statements_of_one_query_are_one_transaction() {
    let (_server, mut client) = with_table();
    for (sql, answers, ids) in [
        (" ; -- nothing", "I; ready I", "{1}"),
        (
            "insert into t values (2); insert into t values (1); select 3",
            "INSERT 0 1; error 23505; ready I",
            "{1}",
        ),
        ("insert into t values (2); selec", "error 42601; ready I", "{1}"),
        ("insert into t values (2); begin; rollback", "INSERT 0 1; BEGIN; ROLLBACK; ready I", "{1}"),
        (
            "begin; delete from t; commit; insert into t values (3); savepoint a",
            "BEGIN; DELETE 1; COMMIT; INSERT 0 1; error 25P01; ready I",
            "NULL",
        ),
        (
            "drop table if exists u; insert into t values (4)",
            "notice 00000; DROP TABLE; INSERT 0 1; ready I",
            "{4}",
        ),
    ] {
        assert_eq!((client.query(sql).as_str(), client.value(IDS).as_str()), (answers, ids), "{sql}");
    }
}

#[test]
fn a_pipeline_is_undone_and_skipped_up_to_its_sync() {
    let (_server, mut client) = with_table();
    client
        .extended("insert into t values (2)")
        .extended("insert into t values (1)")
        .extended("insert into t values (3)");
    client.message(b'S', &[]).extended("insert into t values (4)").extended("insert into t values (5)");
    assert_eq!(client.sync(), "1; 2; INSERT 0 1; 1; 2; error 23505; ready I");
    assert_eq!(client.answers(), "1; 2; INSERT 0 1; 1; 2; INSERT 0 1; ready I");
    assert_eq!(client.value(IDS), "{1,4,5}");
}

#[test]
fn errors_name_their_place_and_their_objects() {
    let (_server, mut client) = with_table();
    client.query("select 'é';  select nope");
    assert_eq!(client.error_field(b'P'), "21");
    client.parse("", "  select nope").sync();
    assert_eq!(client.error_field(b'P'), "10");
    client.extended("  create table u (a nope)").sync();
    assert_eq!(client.error_field(b'P'), "21");
    client.query("create schema s; create table s.u (a int constraint small check (a < 5)); insert into s.u values (7)");
    assert_eq!(b"stn".map(|kind| client.error_field(kind)), ["s", "u", "small"]);
}

#[test]
fn portals_go_on_beside_other_statements_and_end_with_their_transaction() {
    let (_server, mut client) = with_table();
    client.ok("insert into t select generate_series(2, 5000); begin");
    client
        .parse("ids", "select id from t where id >= $1 order by id")
        .bind("p", "ids", &["1"])
        .execute("p", 2);
    assert_eq!(client.sync(), "1; 2; row 1; row 2; s; ready T");
    client.ok("delete from t");
    assert!(client.execute("p", 4997).sync().ends_with("row 4999; s; ready T"));
    assert_eq!(client.execute("p", 0).execute("p", 0).sync(), "row 5000; SELECT 1; SELECT 0; ready T");
    client.ok("commit");
    assert_eq!(client.execute("p", 0).sync(), "error 34000; ready I");
}

#[test]
fn rows_beyond_work_mem_wait_in_a_file() {
    let (_server, mut client) = with_table();
    client.ok("begin; set work_mem = '64kB'");
    client.parse("", "select generate_series(1, 100000)").bind("p", "", &[]).execute("p", 1).sync();
    client.ok("select 1");
    assert_eq!(client.execute("p", 2).sync(), "row 2; row 3; s; ready T");
    assert!(client.execute("p", 0).sync().ends_with("row 100000; SELECT 99997; ready T"));
    let locking = "select n from t, generate_series(1, 50000) n for update of t";
    assert!(client.query(locking).ends_with("row 50000; SELECT 50000; ready T"));
    client.ok("declare c scroll cursor for select generate_series(1, 50000)");
    assert!(client.query("fetch all from c").ends_with("row 50000; FETCH 50000; ready T"));
    assert!(client.query("fetch backward 5000 from c").ends_with("row 45001; FETCH 5000; ready T"));
}

#[test]
fn a_statement_keeps_to_its_description() {
    let (_server, mut client) = with_table();
    client.parse("get", "select * from t where id = $1").parse("put", "insert into t values (2) returning *");
    assert_eq!(client.message(b'D', &[b"Sget\0"]).sync(), "1; 1; takes [23]; T; ready I");
    assert_eq!(client.bind("", "get", &["1"]).execute("", 0).sync(), "2; row 1|one; SELECT 1; ready I");
    assert_eq!(client.bind("", "get", &["x"]).sync(), "error 22P02; ready I");
    assert_eq!(client.bind("", "get", &[]).sync(), "error 08P01; ready I");
    client.ok("alter table t alter a type int using 7");
    assert_eq!(client.bind("", "get", &["1"]).execute("", 0).sync(), "2; error 0A000; ready I");
    assert_eq!(client.bind("", "put", &[]).execute("", 0).sync(), "2; error 0A000; ready I");
    assert_eq!(client.value(IDS), "{1}");
    client.ok("deallocate get");
    assert_eq!(client.value("select array_agg(name) from pg_prepared_statements"), "{put}");
}

#[test]
fn copy_is_all_or_nothing() {
    let (_server, mut client) = with_table();
    client.begin("copy t from stdin").message(b'd', &[b"2\ttw"]).message(b'd', &[b"o\n"]);
    assert_eq!(client.message(b'c', &[]).answers(), "G; COPY 1; ready I");
    client.begin("copy t from stdin").message(b'd', &[b"3\tthree\n"]);
    assert_eq!(client.message(b'f', &[b"no\0"]).answers(), "G; error 57014; ready I");
    client.extended("copy t from stdin").message(b'S', &[]).message(b'd', &[b"4\tfour\nx\ty\n"]);
    assert_eq!(client.message(b'c', &[]).sync(), "1; 2; G; error 22P02; ready I");
    client.ok("copy t to 'rows' (format binary); truncate t; copy t from 'rows' (format binary)");
    assert_eq!(client.query("copy t to stdout csv"), r"H; data 1,one\n; data 2,two\n; c; COPY 2; ready I");
}

#[test]
fn notifications_come_when_both_sides_are_outside_their_transactions() {
    let (server, mut sender) = with_table();
    let mut listener = server.connect();
    listener.ok("listen news");
    sender.ok("begin; notify news, 'undone'; rollback");
    sender.query("select pg_notify('news', 'failed'), 1 / (id - 1) from t");
    sender.ok("begin; notify news, 'one'; savepoint s; notify news, 'undone'; rollback to s; select pg_notify('news', a) from t; commit");
    assert_eq!(listener.answer(), "notify news one");
    assert_eq!(listener.query("begin"), "BEGIN; ready T");
    sender.ok("notify other; notify news, 'two'");
    assert_eq!(listener.query("unlisten *"), "UNLISTEN; ready T");
    assert_eq!(listener.query("commit"), "COMMIT; notify news two; ready I");
    sender.ok("notify news, 'unheard'");
    assert_eq!(listener.query("select * from pg_listening_channels()"), "T; SELECT 0; ready I");
}

#[test]
fn settings_are_reported_and_reset_to_those_of_the_start() {
    let server = Server::start("[settings]\nlock_timeout = '3s'");
    let mut client =
        server.login(&[("TimeZone", "Asia/Tokyo"), ("options", "-c client_encoding=latin9")]).unwrap();
    assert_eq!(client.value("select chr(8364), current_setting('lock_timeout')"), r"\xa4|3s");
    assert_eq!(client.query("select chr(955)"), "T; error 22P05; ready I");
    assert_eq!(client.query("set timezone = 'UTC'"), "SET; set TimeZone UTC; ready I");
    assert_eq!(client.query("discard all"), "DISCARD ALL; set TimeZone Asia/Tokyo; ready I");
    assert_eq!(server.login(&[("nonsense", "1")]).err().unwrap(), "42704");
}

#[test]
fn a_statement_is_cancelled_by_its_key_alone() {
    let (server, mut client) = with_table();
    let cancel = |key: &[u8]| {
        assert_eq!(Client::local(&server).packet(&[&80_877_102_u32.to_be_bytes(), key]).answers(), "closed")
    };
    let mut holder = server.connect();
    for (key, answers) in
        [(client.key[..4].to_vec(), "UPDATE 1; ready I"), (client.key.clone(), "error 57014; ready I")]
    {
        holder.ok("begin; lock t");
        client.begin("update t set a = 'x'");
        server.await_true("exists (select from pg_locks where not granted)");
        cancel(&key);
        if key == client.key {
            server.await_true("not exists (select from pg_locks where not granted)");
        }
        holder.ok("commit");
        assert_eq!(client.answers(), answers);
    }
    cancel(&client.key);
    assert_eq!(client.value("select count(*) from generate_series(1, 300000)"), "300000", "it came too late");
}

#[test]
fn a_bad_message_closes_its_connection_and_no_other() {
    let (server, mut other) = with_table();
    for bad in [
        &b"?"[..],
        b"Q\0\0\0\x03",
        b"Q\x7f\xff\xff\xff",
        b"Q\0\0\0\x05x",
        b"S\0\0\0\x05x",
        b"B\0\0\0\x08\0\0\xff\xff",
    ] {
        let mut client = server.connect();
        client.ok("begin; delete from t");
        assert_eq!(client.raw(bad).answers(), "fatal 08P01; closed", "{bad:?}");
    }
    server.connect().begin("begin; delete from t").raw(b"Q\0\0\0\x20commit\0").send();
    assert_eq!(other.query("update t set a = 'still there'"), "UPDATE 1; ready I");
    assert_eq!(other.message(b'Q', &[b"select '\xff'\0"]).answers(), "error 22021; ready I");
}

#[test]
fn a_result_is_made_as_it_is_read() {
    let (server, mut reader) = with_table();
    reader.begin("select n from generate_series(1, 1000000000000) n");
    assert_eq!([reader.answer(), reader.answer()], ["T", "row 1"]);
    server.await_true("bool_or(pg_terminate_backend) from (select pg_terminate_backend(pid) from pg_stat_activity where query like 'select n %') it");
    server.await_true("not exists (select from pg_stat_activity where query like 'select n %')");
}
