//! Background jobs are seen, limited and cancelled like the statements of their owners.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database};
use std::time::Duration;
use tempfile::TempDir;

pub fn wait_for(connection: &mut Connection, query: &str) {
    let statement = connection.prepare(query).unwrap();
    let has_row = |_| {
        std::thread::sleep(Duration::from_millis(20));
        connection.query_row(&statement, &[], |_| ()).unwrap().is_some()
    };
    assert!((0..5000).any(has_row), "{query}");
}

/// Folding the view of the role `reader` would take hours.
fn with_slow_view(folder: &TempDir, setup: &str) -> Connection {
    let mut connection = Database::open(folder.path().join("db")).unwrap().connect();
    for script in [
        "create user reader; grant all on schema public to reader; create table items (id int primary key); grant select on items to reader",
        "set role reader",
        "create materialized view triples with (incremental) as select count(*) from items a, items b, items c where a.id + b.id <> c.id",
        "reset role",
        setup,
        "insert into items select generate_series(1, 5000)",
    ] {
        connection.run(script).unwrap();
    }
    connection
}

const SESSION: &str = "from pg_stat_activity where query = 'view maintenance: triples' and usename = 'reader' and state = 'active'
    and query_start < now() - interval '1 second'";

#[test]
fn a_slow_view_holds_up_neither_other_views_nor_its_drop() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut with_slow_view(
        &folder,
        "create materialized view total with (incremental) as select count(*) from items",
    );
    wait_for(connection, &format!("select 1 {SESSION}"));
    connection.run("insert into items values (0)").unwrap();
    wait_for(
        connection,
        "select 1 from orrery.maintained_views v (name, lag) where name = 'total' and lag = 0",
    );
    connection.run("checkpoint").unwrap();
    connection.run("drop materialized view triples").unwrap();
}

#[test]
fn a_job_can_be_cancelled() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut with_slow_view(&folder, "select");
    wait_for(connection, &format!("select pg_cancel_backend(pid) {SESSION}"));
    wait_for(
        connection,
        "select 1 from orrery.jobs where relation = 'triples' and last_error_code = '57014'",
    );
}

#[test]
fn a_job_has_the_timeout_of_its_owner() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut with_slow_view(&folder, "alter role reader set statement_timeout = 200");
    wait_for(
        connection,
        "select 1 from orrery.jobs where relation = 'triples' and last_error like '%timeout'",
    );
}

#[test]
fn a_job_that_keeps_failing_raises_an_alert_until_it_succeeds() {
    let folder = tempfile::tempdir().unwrap();
    let connection = &mut Database::open(folder.path().join("db")).unwrap().connect();
    connection.run("create table t (n int primary key); create materialized view v with (incremental) as select 1 / n from t").unwrap();
    connection.run("insert into t values (0)").unwrap();
    wait_for(
        connection,
        "select 1 from orrery.jobs where relation = 'v' and last_error = 'division by zero'",
    );
    let alert =
        "select 1 from orrery.alerts where kind = 'job' and subject = 'view maintenance: v' and state =";
    for _ in 0..2 {
        connection.run("checkpoint").unwrap();
    }
    wait_for(connection, &format!("{alert} 'firing'"));
    connection.run("delete from t").unwrap();
    connection.run("checkpoint").unwrap();
    wait_for(connection, &format!("{alert} 'resolved'"));
}

#[test]
fn the_maintenance_of_a_view_is_audited() {
    let folder = tempfile::tempdir().unwrap();
    let mut connection = Database::open(folder.path().join("db")).unwrap().connect();
    for statement in [
        "create table items (id int); create materialized view counted with (incremental) as select count(*) from items",
        "audit all",
        "insert into items values (1)",
    ] {
        connection.run(statement).unwrap();
    }
    wait_for(
        &mut connection,
        "select 1 from orrery.audit where detail = 'in the background' and statement like '%counted%'",
    );
}
