//! Temporary tables and new chunks disturb no other session, at any isolation level.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number, value};
use orrerydb::SqlState;

const READINGS: &str = "create extension timescaledb; create table readings (time int not null);
    select create_hypertable('readings', 'time', chunk_time_interval => 10); insert into readings values (1)";

#[test]
fn a_report_and_schema_changes_do_not_wait_for_each_other() {
    for level in ["repeatable read", "serializable"] {
        let db = database(&format!("{READINGS}; create table totals (n int)"));
        let [mut report, mut other] = [db.connect(), db.connect()];
        report.run("create temp table old (n int)").unwrap();
        report
            .run(&format!(
                "begin isolation level {level}; create temp table first as table readings; drop table old"
            ))
            .unwrap();
        other.run("set lock_timeout = '5s'; insert into readings values (50); create index on totals (n); create table later ()").unwrap();
        report.run("create temp table second (id serial primary key); create index on first (time); analyze first").unwrap();
        // Each of these needs a definition that is newer than the snapshot.
        report.run("insert into totals table first; insert into readings values (90); insert into second default values").unwrap();
        assert_eq!(number(&mut report, "select sum(time) from readings"), 91);
        report.run("create temp table old (); commit; table later; table old").unwrap();
        assert_eq!(number(&mut report, "select count(*) from first, second"), 1);
        other.run("set enable_seqscan = off").unwrap();
        assert_eq!(number(&mut other, "select sum(time) from readings, totals where n = 1"), 141);
    }
}

#[test]
fn a_report_loses_a_revoked_privilege() {
    let db = database("create table secrets (n int); create role clerk; grant select on secrets to clerk");
    let mut report = db.connect();
    report
        .run("set role clerk; begin isolation level repeatable read; create temp table copy as table secrets")
        .unwrap();
    db.connect().run("revoke select on secrets from clerk").unwrap();
    report.run("insert into copy values (1); create temp table more as table copy").unwrap();
    assert_eq!(code(report.run("table secrets")), SqlState::INSUFFICIENT_PRIVILEGE);
}

#[test]
fn a_temporary_table_uses_no_type_that_changed_since_its_snapshot() {
    for change in ["drop type mood", "alter type mood rename value 'sad' to 'blue'"] {
        let db = database("create type mood as enum ('sad')");
        let mut report = db.connect();
        report.run("begin isolation level repeatable read; create temp table first ()").unwrap();
        db.connect().run(change).unwrap();
        assert_eq!(code(report.run("create temp table moods (m mood)")), SqlState::SERIALIZATION_FAILURE);
    }
}

#[test]
fn cached_plans_see_new_chunks() {
    let db = database(READINGS);
    let [mut reader, mut writer] = [db.connect(), db.connect()];
    for count in 1..5 {
        for rows in ["readings", "show_chunks('readings')", "timescaledb_information.chunks"] {
            assert_eq!(number(&mut reader, &format!("select count(*) from {rows}")), count, "{rows}");
        }
        writer
            .run(&format!("create temp table step{count} (); insert into readings values ({count}0)"))
            .unwrap();
    }
}

#[test]
fn no_name_reaches_another_sessions_table() {
    let db = database("select");
    let [mut owner, mut other] = [db.connect(), db.connect()];
    owner.run("create temp table mine as select 1").unwrap();
    let schema = value(&mut owner, "select (current_schemas(true))[1]::text");
    assert_eq!(code(other.run(&format!("table \"{schema}.mine\""))), SqlState::UNDEFINED_TABLE);
}

#[test]
fn serializable_reports_do_not_conflict_over_the_catalog() {
    let db = database("create table other ()");
    let mut reports = [db.connect(), db.connect()];
    for step in [
        "begin isolation level serializable; create temp table steps (n int); insert into steps values (1)",
        "create temp sequence numbers; drop sequence numbers; comment on table steps is 'done'",
        "commit",
    ] {
        reports.iter_mut().for_each(|report| report.run(step).unwrap());
    }
    assert_eq!(reports.map(|mut report| number(&mut report, "table steps")), [1, 1]);
}

#[test]
fn truncate_misses_no_chunk_that_is_newer_than_its_snapshot() {
    let db = database(READINGS);
    let mut cleaner = db.connect();
    cleaner.run("begin isolation level repeatable read; table readings").unwrap();
    db.connect().run("insert into readings values (50)").unwrap();
    assert_eq!(code(cleaner.run("truncate readings")), SqlState::SERIALIZATION_FAILURE);
}

#[test]
fn a_cached_plan_follows_the_sessions_own_temporary_table() {
    let mut session = database("create table steps as select 1 as n").connect();
    for (change, expected) in [
        ("create temp table other ()", 1),
        ("create temp table steps as select 2 as n", 2),
        ("truncate steps", 0),
        ("drop table steps", 1),
    ] {
        session.run(change).unwrap();
        assert_eq!(number(&mut session, "select coalesce(sum(n), 0) from steps"), expected, "{change}");
    }
    assert!(value(&mut session, "explain (format json) table other").contains("\"other\""));
}
