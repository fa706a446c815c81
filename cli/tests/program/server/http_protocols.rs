//! WebSocket, `/sql`, REST and the line protocol, in brief. The step `http-protocols` runs their real clients.

use super::Server;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

#[test]
fn neon_takes_a_password_and_no_foreign_page() {
    let server = Server::start("");
    server.connect().ok("create user ann password 'p@ss'");
    let sql = |password: &str, more: &str| {
        let headers = format!("Neon-Connection-String: postgresql://ann:{password}@host/postgres{more}");
        let (status, body) =
            server.http("POST /sql", &headers, r#"{"query": "select $1 + 1 as n", "params": ["41"]}"#);
        (status, serde_json::from_str::<Value>(&body).unwrap())
    };
    assert_eq!(sql("p%40ss", "").1["rows"], json!([{ "n": 42 }]));
    assert_eq!(sql("wrong", "").1["code"], "28P01");
    assert_eq!(sql("p%40ss", "\r\nOrigin: https://other.example").0, 403);

    let address = server.told("browser:").trim_start_matches("http://").trim_end_matches('/');
    let mut stream = BufReader::new(TcpStream::connect(address).unwrap());
    // The key and its answer are the example of RFC 6455.
    let handshake = "GET /v2 HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    stream.get_mut().write_all(handshake.as_bytes()).unwrap();
    let head: String = (&mut stream).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
    assert!(head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{head}");
    let frame =
        |first: u8, payload: &[u8]| [&[first, 0x80 | payload.len() as u8, 0, 0, 0, 0], payload].concat();
    let frames = [
        frame(0x02, b"\0\0\0\x24\0\x03\0\0user\0ann\0data"),
        frame(0x89, b"ping"),
        frame(0x80, b"base\0postgres\0\0p\0\0\0\x09p@ss\0Q\0\0\0\x0dselect 7\0"),
        frame(0x81, b"text"),
    ];
    stream.get_mut().write_all(&frames.concat()).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    assert!(
        answer.starts_with(b"\x8a\x04ping") && answer.ends_with(b"\x03\xebtext messages are not supported")
    );
    assert!(String::from_utf8_lossy(&answer).contains("SELECT 1"));
}

#[test]
fn rest_embeds_under_row_security() {
    let server = Server::start("[rest]\nanonymous_role = 'anon'\ndatabase = 'postgres'");
    server.connect().ok("create user anon; create table a (id int primary key); insert into a values (1);
        create table b (id int primary key, a int references a); grant select on a, b to anon;
        alter table b enable row level security; create policy odd on b using (id % 2 = 1)");
    assert_eq!(
        server.http("POST /rest/v1/b", &server.bearer(), r#"[{"id": 1, "a": 1}, {"id": 2, "a": 1}]"#).0,
        201
    );
    let single = format!("{}\r\nAccept: application/vnd.pgrst.object+json", server.bearer());
    assert_eq!(server.http("DELETE /rest/v1/b", &single, "").0, 406);
    assert_eq!(server.http("DELETE /rest/v1/b", "Accept: */*", "").0, 401);
    assert_eq!(
        server.http("GET /rest/v1/a?select=id,b(id)&id=eq.1", "Accept: */*", "").1,
        r#"[{"id":1,"b":[{"id":1}]}]"#
    );
}

#[test]
fn lines_are_stored_once() {
    let server = Server::start("");
    for lines in ["m,a=1,b=2 x=1 1", "m,b=2,a=1 x=1 1", "m,a=1,b=2 y=2i 1"] {
        assert_eq!(server.http("POST /write?db=postgres", &server.bearer(), lines), (204, String::new()));
    }
    // The good line of a partial write is stored too.
    assert_eq!(server.http("POST /write?db=postgres", &server.bearer(), "m x=5 2\nm x=").0, 400);
    // The id of a series is stored, and so must stay.
    let id = r"left(encode(sha256('a\0001\000b\0002\000'), 'hex'), 32)::uuid";
    assert_eq!(
        server
            .connect()
            .value(&format!("select string_agg(concat(x, y, _series = {id}), ' ' order by x) from m")),
        "12t 5f"
    );
}
