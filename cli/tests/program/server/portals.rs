//! Portals beside SQL's cursors, savepoints and snapshots, and the types of parameters that drivers rely on.

use super::Server;

#[test]
fn portals_and_cursors_share_their_names() {
    let server = Server::start("");
    let mut client = server.connect();
    client.ok("begin");
    client
        .parse("s", "select generate_series(1, 9)")
        .bind("p", "s", &[])
        .bind("q", "s", &[])
        .execute("p", 1)
        .sync();
    assert_eq!(
        client.query("move forward 2 p; fetch p; fetch absolute 6 p"),
        "MOVE 2; T; row 4; FETCH 1; T; row 6; FETCH 1; ready T"
    );
    assert_eq!(client.execute("p", 1).execute("p", 5).sync(), "row 7; s; row 8; row 9; SELECT 2; ready T");
    assert_eq!(client.extended("fetch 2 q").sync(), "1; 2; row 1; row 2; FETCH 2; ready T");
    client.ok("declare c cursor for select 5; savepoint here");
    assert_eq!(client.execute("c", 0).sync(), "row 5; SELECT 1; ready T");
    assert_eq!(client.bind("c", "s", &[]).sync(), "error 42P03; ready E");
    client.ok("rollback to here");
    for closing in ["rollback to here", "close young", "close all"] {
        client.bind("young", "s", &[]).sync();
        client.ok(closing);
        assert_eq!(client.execute("young", 1).sync(), "error 34000; ready E", "{closing}");
        client.ok("rollback to here");
        let older = client.execute("q", 1).sync();
        assert_eq!(older.starts_with("row"), closing != "close all", "{closing}: {older}");
    }
}

#[test]
fn a_portal_reads_the_snapshot_of_its_bind() {
    let server = Server::start("");
    let (mut client, mut other) = (server.connect(), server.connect());
    client.ok("create table t (id int primary key, n int); insert into t values (1, 1)");
    client.ok("begin");
    client
        .parse("", "select sum(n) from t")
        .bind("all", "", &[])
        .parse("", "select n from t where id = $1")
        .bind("one", "", &["1"])
        .sync();
    other.ok("update t set n = 2");
    assert_eq!(
        client.execute("all", 0).execute("one", 0).sync(),
        "row 1; SELECT 1; row 1; SELECT 1; ready T"
    );
}

#[test]
fn an_exported_snapshot_lasts_as_long_as_its_transaction() {
    let server = Server::start("options = 'history=0'");
    let (mut exporter, mut importer) = (server.connect(), server.connect());
    exporter.ok("create table t as select 1 as n");
    exporter.ok("begin");
    let import = format!("set transaction snapshot '{}'", exporter.value("select pg_export_snapshot()"));
    importer.ok("update t set n = 2; create table later ()");
    importer.ok("checkpoint");
    assert_eq!(exporter.value("table t"), "2");
    let begin = "rollback; begin isolation level repeatable read";
    importer.refused(&format!("begin; {import}"), "0A000");
    importer.refused(&format!("{begin}; select 1; {import}"), "25001");
    importer.ok(&format!("{begin}; {import}"));
    exporter.ok("commit");
    assert_eq!(importer.value("select n, to_regclass('later') from t"), "1|NULL");
    importer.refused("update t set n = 3", "40001");
    importer.refused(&format!("{begin}; {import}"), "22023");
}

#[test]
fn what_drivers_are_told() {
    let server = Server::start("");
    let mut client = server.connect();
    for (condition, types) in [
        ("oid = $1", "[26]"),
        ("$1 < typelem", "[26]"),
        ("oid in ($1, $2)", "[26, 26]"),
        ("oid = any ($1)", "[1028]"),
    ] {
        let answers = client
            .parse("", &format!("select typname from pg_type where {condition}"))
            .message(b'D', &[b"S\0"])
            .sync();
        assert_eq!(answers, format!("1; takes {types}; T; ready I"), "{condition}");
    }
    for (sql, value, row) in [
        ("select typname from pg_type where oid = $1", "23", "int4"),
        ("select typname from pg_type where oid = any ($1)", "{25}", "text"),
        ("select to_regtype($1)", "nothing", "NULL"),
    ] {
        assert_eq!(
            client.parse("", sql).bind("", "", &[value]).execute("", 0).sync(),
            format!("1; 2; row {row}; SELECT 1; ready I")
        );
    }
    client.ok("create table t (i int); create materialized view m as table t; create function f() returns int cost 0.1 return 1");
    assert_eq!(client.query("drop materialized view m"), "DROP MATERIALIZED VIEW; ready I");
    client.refused("insert into t values (now())", "42804");
    assert_eq!(client.error_field(b'R'), "transformAssignedExpr");
}
