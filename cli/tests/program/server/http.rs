//! The HTTP interface, as `docs/clients/http.md` has it.

use super::Server;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

impl Server {
    pub(super) fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let address = self.told("browser:").trim_start_matches("http://").trim_end_matches('/');
        let mut stream = TcpStream::connect(address).expect("the port");
        let whole =
            format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(whole.as_bytes()).expect("it is sent");
        stream
    }

    /// The status and the body.
    pub(super) fn http(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let mut response = String::new();
        self.send(request, headers, body).read_to_string(&mut response).expect("text");
        (
            response[9..12].parse().expect("a status"),
            response.split_once("\r\n\r\n").expect("a head").1.to_owned(),
        )
    }

    pub(super) fn bearer(&self) -> String {
        let token = std::fs::read_to_string(self.home.path().join("data/http.token")).expect("the token");
        format!("Authorization: Bearer {}", token.trim())
    }

    pub(super) fn post(&self, route: &str, body: Value) -> (u16, Value) {
        let (status, text) = self.http(&format!("POST /api/v1/{route}"), &self.bearer(), &body.to_string());
        (status, serde_json::from_str(&text).expect("JSON"))
    }
}

#[test]
fn values_travel_both_ways_with_all_their_digits() {
    let server = Server::start("");
    let body = r#"{"sql": "select $1 + 1 as n, $2::text[] as a, $3::jsonb as j, $4::date as d, $5::int as z",
        "params": [0.12345678901234567890123, ["a,b", null, "NULL"], [1, {"k": true}], "2024-02-29", null]}"#;
    let (status, text) = server.http("POST /api/v1/query", &server.bearer(), body);
    let row = r#""rows":[{"n":1.12345678901234567890123,"a":["a,b",null,"NULL"],"j":[1, {"k": true}],"d":"2024-02-29","z":null}]"#;
    assert!(status == 200 && text.contains(row), "{text}");
    let twice = |rows| server.post("query", json!({ "sql": "select 1 as a, true as a", "rows": rows })).1;
    assert_eq!(
        (&twice("arrays")["rows"], &twice("texts")["rows"]),
        (&json!([[1, true]]), &json!([["1", "t"]]))
    );
    assert_eq!(twice("objects")["error"]["code"], "42701");
    assert_eq!(server.post("query", json!({ "sql": "select 1", "parms": [] })).0, 400);
}

#[test]
fn vectors_are_lists() {
    let server = Server::start("");
    server.post("query", json!({ "sql": "create extension vector" }));
    let body =
        json!({ "sql": "select $1::vector a, ($2::halfvec[])[2] b", "params": [[1, 1e-7], [null, [0.5]]] });
    assert_eq!(server.post("query", body).1["rows"], json!([{ "a": [1, 1e-7], "b": [0.5] }]));
}

#[test]
fn a_transaction_is_all_or_nothing() {
    let server = Server::start("");
    assert_eq!(
        server.post("query", json!({ "sql": "create table t (id int primary key)" })).1["command"],
        "CREATE TABLE"
    );
    let insert = json!({ "sql": "insert into t values ($1)", "params": [1] });
    let (status, failed) = server.post("transaction", json!({ "statements": [insert, insert] }));
    assert_eq!(
        (status, &failed["error"]["statement"], &failed["error"]["constraint"]),
        (409, &json!(1), &json!("t_pkey"))
    );
    assert_eq!(server.post("transaction", json!({ "statements": [insert, { "sql": "commit" }] })).0, 400);
    assert_eq!(server.post("transaction", json!({ "statements": [insert], "read_only": true })).0, 400);
    let statements = json!([insert, { "sql": "show transaction_isolation" }]);
    let (_, done) = server.post(
        "transaction",
        json!({ "statements": statements, "isolation": "serializable", "rows": "arrays" }),
    );
    assert_eq!(
        (&done["results"][0]["row_count"], &done["results"][1]["rows"]),
        (&json!(1), &json!([["serializable"]]))
    );
    assert_eq!(server.post("query", json!({ "sql": "table t" })).1["rows"], json!([{ "id": 1 }]));
}

#[test]
fn a_stream_ends_with_its_outcome_or_when_its_reader_leaves() {
    let server = Server::start("");
    let headers = format!("{}\r\nAccept: application/x-ndjson", server.bearer());
    let body = |sql: &str| json!({ "sql": sql, "database": "postgres" }).to_string();
    let (_, text) = server.http("POST /api/v1/query", &headers, &body("select '[1,\n2]'::json as j"));
    let lines = [
        r#"{"columns":[{"name":"j","type":"json"}]}"#,
        r#"{"row":{"j":[1, 2]}}"#,
        r#"{"command":"SELECT","row_count":1}"#,
    ];
    assert_eq!(text.lines().collect::<Vec<_>>(), lines);
    let (status, text) = server.http(
        "POST /api/v1/query",
        &headers,
        &body("select 1 / (30000 - n) from generate_series(1, 30000) n"),
    );
    assert!(status == 200 && text.lines().last().unwrap().starts_with(r#"{"error":{"code":"22012""#));
    for endless in ["select n from generate_series(1, 1000000000000) n", "select pg_sleep(6000)"] {
        let reader = server.send("POST /api/v1/query", &headers, &body(endless));
        server.await_true("exists (select from pg_stat_activity where application_name = 'http')");
        drop(reader);
        server.await_true("not exists (select from pg_stat_activity where application_name = 'http')");
    }
}

#[test]
fn a_token_opens_what_it_is_for() {
    let [anns, watchers] = [b"a", b"w"].map(|secret| orrery_server::Token::hash(secret));
    let server = Server::start(&format!(
        "tokens = [{{ sha256 = '{anns}', user = 'ann', database = 'postgres' }}, {{ sha256 = '{watchers}' }}]"
    ));
    server.connect().ok("create user ann; create table t (a int); insert into t values (1)");
    let ask =
        |token: &str, request, body| server.http(request, &format!("Authorization: Bearer {token}"), body);
    for request in
        ["POST /api/v1/query", "POST /api/v1/transaction", "GET /api/v1/status", "GET /api/v1/metrics"]
    {
        assert_eq!(
            (ask(&anns, request, "").0, server.http(request, "Accept: */*", "").0),
            (401, 401),
            "{request}"
        );
    }
    for (token, body, status) in [
        ("a", r#"{"sql": "select 1"}"#, 200),
        ("a", r#"{"sql": "table t"}"#, 403),
        ("a", r#"{"sql": "select 1", "database": "other"}"#, 403),
        ("w", r#"{"sql": "select 1"}"#, 403),
    ] {
        assert_eq!(ask(token, "POST /api/v1/query", body).0, status, "{token}: {body}");
    }
    assert!(ask("w", "GET /api/v1/status", "").1.contains(r#""name":"postgres""#));
    let (_, metrics) = ask("w", "GET /api/v1/metrics", "");
    for line in [
        r#"orrery_statement_duration_seconds_count{kind="insert"} 1"#,
        "orrery_failed_statements_total 1",
        "orrery_refused_logins_total 8",
    ] {
        assert!(metrics.lines().any(|it| it == line), "{line}: {metrics}");
    }
}

#[test]
fn a_token_ends_with_its_role_or_a_reload_and_sees_its_own_database() {
    let hash = orrery_server::Token::hash(b"a");
    let server =
        Server::start(&format!("tokens = [{{ sha256 = '{hash}', user = 'ann', database = 'a\"b' }}]"));
    let mut admin = server.connect();
    admin.ok(r#"create database "a""b""#);
    admin.ok("create user ann");
    let ask = |request, body| server.http(request, "Authorization: Bearer a", body);
    let query = || ask("POST /api/v1/query", r#"{"sql": "select 1"}"#).0;
    let (_, metrics) = ask("GET /api/v1/metrics", "");
    assert!(
        metrics.contains(r#"orrery_writable{database="a\"b"} 1"#) && !metrics.contains("postgres"),
        "{metrics}"
    );
    assert!(metrics.contains("# TYPE orrery_commits_total counter"), "{metrics}");
    let open_metrics = server.http(
        "GET /api/v1/metrics",
        "Authorization: Bearer a\r\nAccept: application/openmetrics-text",
        "",
    );
    assert!(open_metrics.1.contains("# TYPE orrery_commits counter"));
    assert_eq!(query(), 200);
    admin.ok("alter role ann valid until '2001-01-01'");
    assert_eq!(query(), 401);
    server.reload("", || server.hang_up(), "reloaded the configuration");
    assert_eq!(ask("GET /api/v1/status", "").0, 401);
    assert_eq!(server.http("GET /health", "Accept: */*", ""), (200, "{\"status\":\"ok\"}\n".to_owned()));
}

#[test]
fn a_body_that_is_too_long_or_does_not_come_is_refused() {
    let server = Server::start("login_timeout_seconds = 1");
    for (length, code) in [(1 << 30, "54000"), (100, "08P01")] {
        let address = server.told("browser:").trim_start_matches("http://").trim_end_matches('/');
        let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
        write!(
            stream,
            "POST /api/v1/query HTTP/1.0\r\n{}\r\nContent-Length: {length}\r\n\r\n",
            server.bearer()
        )
        .unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.contains(code), "{response}");
    }
}

#[test]
fn a_stop_lets_the_answer_of_a_commit_reach_its_client() {
    let mut server = Server::start("drain_seconds = 600");
    server.connect().ok("create table t (i int)");
    let sql = "insert into t select generate_series(1, 16) returning repeat('x', 1000000) as wide";
    let mut stream = server.send(
        "POST /api/v1/query",
        &server.bearer(),
        &json!({ "sql": sql, "database": "postgres" }).to_string(),
    );
    let mut idle = server.connect();
    stream.read_exact(&mut [0]).unwrap();
    server.terminate();
    assert_eq!(idle.answers(), "fatal 57P01; closed");
    // Long enough for a server that does not wait to be gone.
    std::thread::sleep(std::time::Duration::from_millis(500));
    let mut rest = String::new();
    stream.read_to_string(&mut rest).unwrap();
    assert!(rest.ends_with("\"row_count\":16}\n") && server.child.wait().unwrap().success());
}

#[test]
fn files_are_read_only_by_superusers_outside_the_sandbox() {
    let server = Server::start("");
    std::fs::write(server.home.path().join("a.csv"), "n\n42\n").expect("a file");
    let (sql, mut owner) = ("select n from 'a.csv'", server.connect());
    assert!(owner.parse("", sql).bind("", "", &[]).execute("", 0).sync().contains("row 42"));
    assert_eq!(server.post("query", json!({ "sql": sql })).1["rows"], json!([{ "n": 42 }]));
    assert_eq!(server.post("query", json!({ "sql": sql, "queries_only": true })).1["error"]["code"], "42501");
    owner.ok("create role ann login superuser");
    let mut ann = server.enter("ann", "postgres");
    assert!(ann.parse("kept", sql).bind("", "kept", &[]).execute("", 0).sync().contains("row 42"));
    owner.ok("alter role ann nosuperuser");
    assert!(ann.bind("", "kept", &[]).execute("", 0).sync().contains("error 42501"));
    assert!(ann.parse("", sql).sync().contains("error 42501"));
}
