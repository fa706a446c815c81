//! The HTTP interface, as `docs/http.md` has it.

use super::Server;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

impl Server {
    fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let address = self.told("browser:").trim_start_matches("http://").trim_end_matches('/');
        let mut stream = TcpStream::connect(address).expect("the port");
        let whole =
            format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(whole.as_bytes()).expect("it is sent");
        stream
    }

    /// The status and the body.
    fn http(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let mut response = String::new();
        self.send(request, headers, body).read_to_string(&mut response).expect("text");
        (
            response[9..12].parse().expect("a status"),
            response.split_once("\r\n\r\n").expect("a head").1.to_owned(),
        )
    }

    fn bearer(&self) -> String {
        let token = std::fs::read_to_string(self.home.path().join("data/http.token")).expect("the token");
        format!("Authorization: Bearer {}", token.trim())
    }

    fn post(&self, route: &str, body: Value) -> (u16, Value) {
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
