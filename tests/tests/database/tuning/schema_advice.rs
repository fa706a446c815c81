//! The limits of `orrery.schema_advice`. What it advises is in `tests/slt/catalog`.

use super::Bench;
use orrerydb::SqlState;
use std::sync::atomic::Ordering::Relaxed;

const EVIDENCE: &str = "select evidence from orrery.schema_advice";

fn with_texts(row_count: usize) -> Bench {
    let mut bench = Bench::empty();
    bench.run(&format!("create table t as select g::text as n from generate_series(1, {row_count}) g"));
    bench
}

#[test]
fn many_tables_share_the_budget_and_an_unread_row_is_not_lost() {
    let mut bench = with_texts(16_000);
    (1..100).for_each(|it| bench.run(&format!("create table empty_{it} (a int)")));
    bench.run("insert into t values ('007')");
    assert_eq!(bench.value(EVIDENCE), "its 16000 texts in the first 16000 rows are integers");
    let statement = bench.value("select statement from orrery.schema_advice");
    assert_eq!(bench.code(&statement), SqlState::INVALID_TEXT_REPRESENTATION);
}

#[test]
fn a_timeout_ends_the_scan() {
    for (row_count, code) in [(20, None), (20_000, Some(SqlState::QUERY_CANCELED))] {
        let mut bench = with_texts(row_count);
        bench.run("set statement_timeout = 12");
        bench.driver.step.store(1000, Relaxed);
        let outcome = bench.connection.run("do $$ begin perform count(*) from orrery.schema_advice; end $$");
        assert_eq!(outcome.err().map(|it| it.code()), code);
    }
}

#[test]
fn it_waits_for_no_lock() {
    let mut bench = with_texts(20);
    let mut other = bench.db.connect();
    other.run("begin").unwrap();
    other.run("lock table t").unwrap();
    assert_eq!(bench.value(EVIDENCE), "");
    other.run("commit").unwrap();
    assert_eq!(bench.value(EVIDENCE), "its 20 texts in all 20 rows are integers");
}

#[test]
fn joins_are_remembered_across_a_restart() {
    let mut bench = Bench::with_orders();
    bench.run(
        "create table towns (id int primary key, name text); insert into towns select generate_series(0, 49)",
    );
    bench.repeat(20, 10, "select name from orders o join towns t on t.id = city where o.id < #");
    let kinds = "select kind, column_name from orrery.schema_advice where kind <> 'wide type'";
    assert_eq!(bench.reopened().lines(kinds), ["missing foreign key|city", "denormalise|city_name"]);
}
