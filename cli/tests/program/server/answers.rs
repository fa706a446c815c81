//! An answer tells the truth: an error means that nothing was committed, and waiting for admission hides no cancellation.

use super::{Client, Server};

#[test]
fn a_row_that_cannot_be_sent_is_not_committed() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("create table t (i int); set client_encoding = 'LATIN1'");
    client.ok(
        "create function f() returns text language sql as 'insert into t values (1) returning chr(8364)'",
    );
    let insert = "insert into t values (1) returning chr(8364)";
    for sql in [
        insert,
        &format!("with w as ({insert}) table w"),
        &format!("copy ({insert}) to stdout"),
        "select f()",
    ] {
        client.refused(sql, "22P05");
        assert!(client.extended(sql).sync().ends_with("error 22P05; ready I"), "{sql}");
    }
    client.ok("reset client_encoding");
    client.refused(&format!("copy ({insert}) to stdout (encoding 'LATIN1')"), "22P05");
    client.refused(&format!("insert into t values (1) returning {}", ["i"; 65_536].join(",")), "54011");
    assert_eq!(client.value("select count(*) from t"), "0");
}

#[test]
fn a_statement_in_line_is_seen_cancelled_and_timed_out() {
    let server = Server::start("max_active = 1");
    server.connect().ok("create user ann; create table t (i int); grant all on t to ann");
    let (mut first, mut second) = (server.enter("ann", "postgres"), server.enter("ann", "postgres"));
    let mut hasty = server.login(&[("user", "ann"), ("statement_timeout", "50")]).unwrap();
    first.ok("begin");
    hasty.refused("insert into t values (1)", "57014");
    second.begin("insert into t values (2)");
    server.await_true("count(*) = 1 from pg_stat_activity where state = 'active' and wait_event = 'Admission' and query like '%(2)'");
    assert_eq!(
        Client::local(&server).packet(&[&80_877_102_u32.to_be_bytes(), &second.key]).answers(),
        "closed"
    );
    assert_eq!(second.answers(), "error 57014; ready I");
    first.ok("commit");
    assert_eq!(second.value("select count(*) from t"), "0");
}

#[test]
fn the_holder_of_an_advisory_lock_needs_no_turn() {
    let server = Server::start("max_active = 1\nadmission_timeout_seconds = 5");
    server.connect().ok("create user ann");
    let (mut holder, mut waiter) = (server.enter("ann", "postgres"), server.enter("ann", "postgres"));
    holder.ok("select pg_advisory_lock(1)");
    waiter.begin("select pg_advisory_lock(1)");
    server.await_true("count(*) = 1 from pg_locks where not granted");
    assert_eq!(holder.value("select pg_advisory_unlock(1)"), "t");
    assert!(waiter.answers().ends_with("SELECT 1; ready I"));
}

#[test]
fn a_session_that_is_ended_has_committed_only_what_it_acknowledged() {
    let server = Server::start("");
    let mut admin = server.connect();
    admin.ok("create table t (i int)");
    let mut acknowledged_count = 0;
    for _ in 0..10 {
        let mut writer = server.login(&[("application_name", "writer")]).unwrap();
        for _ in 0..50 {
            writer.begin("insert into t values (1)");
        }
        assert_eq!(writer.answers(), "INSERT 0 1; ready I");
        admin.ok("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'writer'");
        let rest = std::iter::repeat_with(|| writer.answer()).take_while(|it| it != "closed");
        acknowledged_count += 1 + rest.filter(|it| it == "INSERT 0 1").count();
    }
    assert_eq!(admin.value("select count(*) from t"), acknowledged_count.to_string());
}

#[test]
fn copy_reports_a_bad_row_while_its_sender_pauses() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("create table t (v text not null)");
    assert_eq!(
        client.begin("copy t from stdin").message(b'd', &[b"\\N\n"]).answers(),
        "G; error 23502; ready I"
    );
}

#[test]
fn a_statement_ends_when_its_client_has_gone() {
    let server = Server::start("[settings]\nclient_connection_check_interval = 5");
    let mut holder = server.connect();
    holder.ok("select pg_advisory_lock(1)");
    for sql in ["select pg_advisory_lock(1)", "select count(*) from generate_series(1, 1000000000000)"] {
        let mut client = server.login(&[("application_name", "leaving")]).unwrap();
        client.begin(sql);
        server.await_true(
            "count(*) = 1 from pg_stat_activity where application_name = 'leaving' and state = 'active'",
        );
        drop(client);
        server.await_true("count(*) = 0 from pg_stat_activity where application_name = 'leaving'");
    }
    // What a check reads ahead is not lost.
    let mut client = server.connect();
    client.begin("select pg_advisory_lock(1)");
    server.await_true("count(*) = 1 from pg_locks where not granted");
    client.begin("select 1/0");
    holder.ok("select pg_sleep(0.05), pg_advisory_unlock(1)");
    assert!(client.answers().ends_with("SELECT 1; ready I"));
    assert!(client.answers().ends_with("error 22012; ready I"));
}
