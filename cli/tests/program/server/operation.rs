//! Stopping, limits, timeouts and the log.

use super::{Client, Server};
use crate::common::run;

#[test]
fn a_stop_lets_open_transactions_end_and_leaves_plain_files() {
    let mut server = Server::start("drain_seconds = 600");
    let (mut idle, mut working, mut stubborn) = (server.connect(), server.connect(), server.connect());
    idle.ok("create table t (a int)");
    working.ok("begin; insert into t values (1)");
    stubborn.ok("begin; insert into t values (2)");
    server.terminate();
    assert_eq!(idle.answers(), "fatal 57P01; closed");
    assert_eq!(working.query("commit"), "COMMIT; ready I");
    assert_eq!(working.answers(), "fatal 57P01; closed");
    server.terminate();
    assert_eq!(stubborn.answers(), "fatal 57P01; closed");
    assert!(server.child.wait().unwrap().success());
    assert!(!server.socket().exists() && !server.home.path().join("data/postgres.db-log").exists());
    assert_eq!(run(server.home.path(), &["data/postgres.db", "-At", "-c", "table t"], "").ok(), "1\n");
}

#[test]
fn the_statement_log_of_a_database_that_is_only_read_outlives_a_stop() {
    let mut server = Server::start("");
    for _ in 0..3 {
        server.connect().ok("select 1 as logged");
        server.terminate();
        server.child.wait().unwrap();
        server.restart();
    }
    let calls = "select calls from orrery.statements where statement = 'select ? as logged'";
    assert_eq!(run(server.home.path(), &["data/postgres.db", "-At", "-c", calls], "").ok(), "3\n");
}

#[test]
fn a_directory_has_one_server_and_a_damaged_database_stops_no_other() {
    let mut server = Server::start("");
    let second =
        run(server.home.path(), &["serve", "--data", "data", "--listen", "none", "--socket", "."], "");
    assert!(second.status == 1 && second.err.contains("another server has the directory"), "{second:?}");
    server.connect().ok("create database bad");
    server.terminate();
    server.child.wait().unwrap();
    let file = std::fs::File::options().write(true).open(server.home.path().join("data/bad.db"));
    file.unwrap().set_len(8192).unwrap();
    server.restart();
    assert_eq!(server.login(&[("database", "bad")]).err().unwrap(), "XX001");
    server.connect().ok("drop database bad");
}

#[test]
fn connections_and_turns_are_limited_but_a_superuser_gets_through() {
    let server = Server::start("max_connections = 3\nmax_active = 1\nadmission_timeout_seconds = 1");
    let mut owner = server.connect();
    owner.ok("create user ann");
    let ann = || server.login(&[("user", "ann")]);
    let (mut first, mut second) = (ann().unwrap(), ann().unwrap());
    assert_eq!(ann().err().unwrap(), "53300");
    first.ok("begin");
    assert_eq!(second.query("select 1"), "error 53400; ready I");
    server.connect().ok("select 1");
    first.ok("commit");
    second.ok("select 1");
}

#[test]
fn a_users_memory_is_limited_whatever_work_mem_says() {
    let server = Server::start("user_memory_mb = 4");
    let mut client = server.connect();
    client.ok("set work_mem = '1GB'");
    let wide = "(select repeat('x', 500) || n as s from generate_series(1, 20000) n) it";
    assert_eq!(
        client.query(&format!("select length(string_agg(s, '')) from {wide}")),
        "T; error 53200; ready I"
    );
    assert_eq!(
        client.value(&format!("select right(s, 4) from {wide} order by s offset 19999")),
        "9999",
        "a sort spills"
    );
    client.refused("select length(repeat('x', 9000000 + n)) from generate_series(1, 2) n", "53200");
    client.refused(&format!("select 1 in ({}0)", "n + 1, ".repeat(100_000)), "53200");
    let long = "x".repeat(500_000);
    client.ok("begin");
    client.parse("s", "select $1::text").sync();
    let answers: Vec<String> = (0..12).map(|n| client.bind(&format!("p{n}"), "s", &[&long]).sync()).collect();
    assert!(
        !answers[0].contains("error") && answers.iter().any(|it| it.contains("53200")),
        "portals: {answers:?}"
    );
    client.ok("rollback");
    let answers: Vec<String> =
        (0..12).map(|n| client.parse(&format!("s{n}"), &format!("select '{long}'")).sync()).collect();
    assert!(!answers[0].contains("error") && answers[11].contains("53200"), "statements: {answers:?}");
    client.ok("deallocate all");
    assert!(!client.parse("again", &format!("select '{long}'")).sync().contains("error"));
}

#[test]
fn whoever_says_nothing_for_too_long_is_sent_away() {
    let server = Server::start("login_timeout_seconds = 5");
    let (mut mute, mut idle, mut holder) = (Client::local(&server), server.connect(), server.connect());
    idle.ok("create table t (a int); set idle_session_timeout = 20");
    holder.ok("begin; lock t; set idle_in_transaction_session_timeout = 20");
    assert_eq!(idle.answers(), "fatal 57P05; closed");
    assert_eq!(holder.answers(), "fatal 25P03; closed");
    assert_eq!(
        server.connect().query("set statement_timeout = 20; select pg_sleep(600)"),
        "SET; error 57014; ready I"
    );
    server.connect().ok("insert into t values (1)");
    assert_eq!(mute.answers(), "closed");
}

#[test]
fn the_log_has_slow_statements_and_no_secrets() {
    let server =
        Server::start("log_format = 'json'\nlog_level = 'debug'\n[settings]\nlog_min_duration_statement = 0");
    let mut client = server.connect();
    client.ok("create user ann password 'hunter2'; alter user ann password $$hunter2$$ /* hunter2 */ login; select E'hunter2'");
    client.query("select 'hunter2'::int");
    client.query("create user bob pasword 'hunter2'");
    let (log, token) =
        (server.log(), std::fs::read_to_string(server.home.path().join("data/http.token")).unwrap());
    assert!(!log.contains("hunter2") && !(log.clone() + &server.greeting).contains(token.trim()), "{log}");
    let lines = log.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    assert_eq!(
        lines.filter(|it| it["message"] == "slow statement" && it["database"] == "postgres").count(),
        4,
        "{log}"
    );
}

#[test]
fn copy_does_not_write_over_the_data_directory() {
    let mut server = Server::start("");
    server.connect().ok("create database shop");
    server.restart();
    let (mut client, data) = (server.connect(), server.home.path().join("data"));
    let copy = |file| format!("copy (select 1) to '{}'", data.join(file).display());
    for file in ["roles", "http.token", "shop.db", "new.db"] {
        client.refused(&copy(file), "58030");
    }
    client.ok(&copy("rows.csv"));
}

#[test]
fn checkpoints_are_counted_for_exporters() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("create table earlier as select checkpoints_req, buffers_checkpoint from pg_stat_bgwriter");
    client.ok("checkpoint");
    let has_grown = "b.checkpoints_req > e.checkpoints_req and b.buffers_checkpoint > e.buffers_checkpoint";
    assert_eq!(client.value(&format!("select {has_grown} from pg_stat_bgwriter b, earlier e")), "t");
}

#[test]
fn each_database_has_its_own_size() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("create database shop");
    client.ok("create user ann; revoke connect on database shop from public");
    let mut shop = server.login(&[("database", "shop")]).unwrap();
    shop.ok("create table t as select repeat('x', 1000) from generate_series(1, 20000)");
    let largest = "select datname from pg_database order by pg_database_size(oid) desc limit 1";
    assert_eq!(client.value(largest), "shop");
    assert_eq!(client.value("select pg_database_size('shop') > 20000000"), "t");
    assert_eq!(server.enter("ann", "postgres").value("select pg_database_size('shop') is null"), "t");
}

#[test]
fn bind_takes_no_advisory_lock() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("begin");
    client.parse("s", "select pg_advisory_xact_lock(1)").bind("p", "s", &[]).sync();
    let is_free = || server.connect().value("select pg_try_advisory_xact_lock(1)");
    assert_eq!(is_free(), "t");
    client.execute("p", 0).sync();
    assert_eq!(is_free(), "f");
}
