//! Change streams and live queries of a server: over HTTP, in an attached process, and in `orrery watch`.

use super::Server;
use super::attached::{FILE, join};
use crate::common::{orrery, run};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;

fn shop(config: &str) -> Server {
    let server = Server::start(config);
    server
        .connect()
        .ok("create table t (id int primary key, a json) with (changes = '1h'); insert into t values (1);
        create role clerk login password 'p'; grant select (id) on t to clerk");
    server
}

/// The next JSON of a stream each time that it is called, with the last id as a member.
fn reader(stream: impl Read) -> impl FnMut() -> Value {
    let (mut lines, mut id) = (BufReader::new(stream).lines(), None);
    move || loop {
        let line = lines.next().expect("an event").expect("text");
        id = line.strip_prefix("id: ").map(str::to_owned).or(id.take());
        if let Ok(mut event) = serde_json::from_str::<Value>(line.trim_start_matches("data: ")) {
            event["id"] = json!(id);
            return event;
        }
    }
}

#[test]
fn events_resume_hold_no_turn_and_end_with_the_server() {
    let server = shop("max_active = 1");
    let route = "GET /api/v1/changes?database=postgres&table=t&snapshot=true";
    let mut next = reader(server.send(route, &server.bearer(), ""));
    assert_eq!([next(), next(), next()].map(|it| it["operation"].clone()), ["reset", "read", "ready"]);
    let mut live = reader(server.send(
        "GET /api/v1/live?database=postgres&sql=select+count(*)+from+t+where+id+%3E+$1&params=%5B1%5D&rows=arrays",
        &server.bearer(),
        "",
    ));
    assert_eq!(live()["added"], json!([{ "index": 0, "row": [0] }]));
    assert_eq!(server.enter("clerk", "postgres").value("select id from t"), "1");
    server.connect().ok("insert into t values (2, '[\n\n1]'), (3, null)");
    let event = next();
    assert_eq!((&event["new"], &event["id"]), (&json!({ "id": 2, "a": [1] }), &event["position"]));
    assert_eq!(live()["added"][0]["row"], json!([2]));
    let headers = format!("{}\r\nLast-Event-ID: {}", server.bearer(), event["id"].as_str().unwrap());
    assert_eq!(reader(server.send(route, &headers, ""))(), next());
    server.await_true("count(*) = 2 from pg_stat_activity where application_name = 'http'");
    server.terminate();
    assert_eq!(next()["error"]["code"], "57P01");
}

#[test]
fn streams_rest_after_a_change_of_roles() {
    let server = shop("");
    let route = "GET /api/v1/changes?database=postgres&table=t";
    let mut streams = [(); 4].map(|()| reader(server.send(route, &server.bearer(), "")));
    server.await_true("count(*) = 4 from pg_stat_activity where application_name = 'http'");
    let mut admin = server.connect();
    admin.ok("alter role clerk password 'other'");
    // Each read of a stream counts as a statement. A stream that spins makes many during the sleep.
    let count = "select sum(statements) from orrery.usage";
    let before: u64 = admin.value(count).parse().unwrap();
    admin.ok("select pg_sleep(0.5)");
    assert!(admin.value(count).parse::<u64>().unwrap() < before + 30);
    admin.ok("insert into t values (2, null)");
    streams.iter_mut().for_each(|next| assert_eq!(next()["new"]["id"], 2));
}

#[test]
fn events_need_privileges_and_end_with_their_token() {
    let server = shop("access_token_seconds = 3");
    assert_eq!(server.http("GET /api/v1/changes?table=t", "Accept: */*", "").0, 401);
    for (bad, code) in [
        ("changes?table=t&from=x", "22023"),
        ("changes?table=t;drop+table+t", "42602"),
        ("live?sql=delete+from+t+returning+id", "25006"),
    ] {
        let (status, body) =
            server.http(&format!("GET /api/v1/{bad}&database=postgres"), &server.bearer(), "");
        assert!(status == 400 && body.contains(code), "{body}");
    }
    let clerk = || {
        let tokens =
            server.post("login", json!({ "user": "clerk", "password": "p", "database": "postgres" })).1;
        format!("Authorization: Bearer {}", tokens["access_token"].as_str().unwrap())
    };
    assert_eq!(server.http("GET /api/v1/live?sql=table+t", &clerk(), "").0, 403);
    let mut next = reader(server.send("GET /api/v1/changes?table=t&snapshot=true", &clerk(), ""));
    assert_eq!([next(), next(), next()][1]["new"], json!({ "id": 1 }));
    assert_eq!(next()["error"]["code"], "28P01");
}

#[test]
fn an_attached_process_subscribes_with_its_role() -> orrerydb::Result<()> {
    let server = shop("");
    let db = join(&server);
    let mut connection = db.connect();
    connection.run("set role clerk")?;
    let (mut stream, mut live) = (
        connection.subscribe("t", None)?,
        connection.live_query("select sum(id) + $1 from t", &[10.into()])?,
    );
    assert_eq!(live.next().unwrap()?.added[0].1.get::<i64>(0)?, 11);
    assert!(stream.next_timeout(std::time::Duration::from_millis(1))?.is_none());
    connection.run("reset role; insert into t values (2, '1')")?;
    assert_eq!(stream.next().unwrap()?.new.unwrap().values()?, [2.into()]);
    assert_eq!(live.next().unwrap()?.added[0].1.get::<i64>(0)?, 13);
    Ok(())
}

#[test]
fn a_live_query_follows_its_role() -> orrerydb::Result<()> {
    let server = shop("");
    server.connect().ok("alter table t enable row level security");
    let db = join(&server);
    let mut connection = db.connect();
    connection.run("set role clerk")?;
    let mut live = connection.live_query("select count(id) from t", &[])?;
    live.next().unwrap()?;
    for (attribute, count) in [("bypassrls", 1), ("nobypassrls", 0)].repeat(5) {
        server.connect().ok(&format!("alter role clerk {attribute}"));
        let update = live.next_timeout(std::time::Duration::from_secs(60))?.expect("an update");
        assert_eq!(update.added[0].1.get::<i64>(0)?, count);
    }
    Ok(())
}

#[test]
fn the_shell_watches_a_table_or_a_query() {
    let mut server = shop("");
    let home = server.home.path().to_owned();
    let mut child = orrery(&home)
        .args(["watch", FILE, "t", "--snapshot"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut next = reader(child.stdout.take().unwrap());
    let [_, _, ready] = [next(), next(), next()];
    server.connect().ok("update t set id = 2");
    let update = next();
    assert_eq!([&update["old"]["id"], &update["new"]["id"]], [1, 2]);
    let result = run(&home, &["watch", FILE, "--query", "select id from t", "--once"], "").ok();
    assert_eq!(result.trim(), r#"{"is_first":true,"removed":[],"added":[{"index":0,"row":{"id":2}}]}"#);
    server.kill();
    assert_eq!(child.wait().unwrap().code(), Some(1));

    let rest =
        run(&home, &["watch", FILE, "t", "--once", "--from", ready["position"].as_str().unwrap()], "").ok();
    assert_eq!(reader(rest.as_bytes())(), update);
    // Without a server, it shares the file with those who write.
    let mut child = orrery(&home)
        .args(["watch", FILE, "--query", "select id from t"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut next = reader(child.stdout.take().unwrap());
    next();
    run(&home, &[FILE, "-c", "update t set id = 3"], "").ok();
    let changed = next();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(changed["added"][0]["row"]["id"], 3);
}
