//! GiST and BRIN where PostgreSQL is no oracle: placeholders, the upkeep of zones, and other transactions.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{code, database, number, value};
use orrerydb::SqlState;

const SETUP: &str = "create table t (id int primary key, n int, during int4range);
    create index by_n on t using brin (n) with (pages_per_range = 1); create index on t using gist (during);
    insert into t select id, id, int4range(id, id + 1) from generate_series(1, 640) id";
const SUMMARIZE: &str = "select brin_summarize_new_values('by_n')";

#[test]
fn a_zone_narrows_for_new_snapshots_only() {
    let db = database(SETUP);
    let [mut reader, mut writer] = [db.connect(), db.connect()];
    let search = "select count(*) from t where n between 70 and 79";
    number(&mut writer, SUMMARIZE);
    reader.run("set enable_seqscan = off").unwrap();
    reader.run("begin isolation level repeatable read").unwrap();
    assert_eq!(number(&mut reader, search), 10);
    writer.run("update t set n = n + 1000 where id < 200").unwrap();
    number(&mut writer, SUMMARIZE);
    assert_eq!(number(&mut reader, search), 10);
    reader.run("commit").unwrap();

    let scanned = "select sum(rows_scanned) from orrery.statements where statement not like '%rows_scanned%'";
    let before = number(&mut reader, scanned);
    assert_eq!(number(&mut reader, search), 0);
    assert_eq!(number(&mut reader, scanned), before);
}

#[test]
fn writers_wait_for_nobody_and_write_skew_is_refused() {
    for search in ["n = 5000", "during @> 5000"] {
        let db = database(SETUP);
        let mut sessions = [db.connect(), db.connect()];
        for session in &mut sessions {
            session.run("set enable_seqscan = off; set lock_timeout = '10s'").unwrap();
            session.run("begin isolation level serializable").unwrap();
            assert_eq!(number(session, &format!("select count(*) from t where {search}")), 0);
        }
        for (id, session) in (700..).zip(&mut sessions) {
            session.run(&format!("insert into t values ({id}, 5000, '[5000,5001)')")).unwrap();
        }
        number(&mut db.connect(), SUMMARIZE);
        sessions[0].run("commit").unwrap();
        assert_eq!(code(sessions[1].run("commit")), SqlState::SERIALIZATION_FAILURE);
    }
}

#[test]
fn reindex_builds_a_placeholder_once_its_key_is_served() {
    let mut session = database("create table t (doc jsonb); insert into t values ('7')").connect();
    for statement in [
        "create index by_doc on t using brin (doc)",
        "comment on index by_doc is 'kept'",
        "reindex table t",
        "alter table t alter doc type int using doc::int",
        "reindex index by_doc",
        "set enable_seqscan = off",
    ] {
        session.run(statement).unwrap();
    }
    assert!(value(&mut session, "explain (format json) select doc from t where doc = 7").contains("by_doc"));
    assert_eq!(number(&mut session, "select count(*) from t where doc = 7"), 1);
    assert_eq!(value(&mut session, "select obj_description('by_doc'::regclass, 'pg_class')"), "kept");
}
