//! The result cache: what is admitted, when it is freed, and what self-tuning does with it. `tests/slt/select/result_cache.slt` has its answers.

use super::*;

const REPORT: &str = "select city, sum(total) from orders group by city";
const WRITE: &str = "update orders set total = total + 1 where id = 1";
const FIGURES: &str = "select admitted, hits, results from orrery.result_cache";
const USED: &str = "select used_bytes from orrery.memory where name = 'result cache'";
const SLOW: u64 = 2000;

fn with_cache(mode: &str) -> Bench {
    let mut bench = Bench::with_orders();
    bench.connection.set("orrery.result_cache", mode).unwrap();
    bench
}

#[test]
fn only_slow_statements_that_repeat_are_admitted() {
    let mut bench = with_cache("auto");
    bench.repeat(10, 1, REPORT);
    assert_eq!(bench.value(FIGURES), "");
    bench.repeat(10, SLOW, REPORT);
    assert_eq!(bench.value(FIGURES), "t|7|1");
    let counted =
        "select calls, timed_calls, rows from orrery.statements where statement like 'select city%'";
    assert_eq!(bench.value(counted), "20|13|1000");
    assert_eq!(bench.value("select sum(calls) from orrery.plans where statement like 'select city%'"), "13");
    let statement = bench.connection.prepare(REPORT).unwrap();
    assert!(bench.connection.try_small(&statement, &[]).is_some(), "a hit takes the fast path");

    bench.repeat(10, SLOW, "select max(total) from orders where city = #");
    assert_eq!(bench.value(&format!("{FIGURES} where statement like 'select max%'")), "f|0|0");
    bench.replay_all();
    let id = bench.value("select id from orrery.decisions where kind = 'result cache'");
    bench.run(&format!("revert decision {id}"));
    bench.repeat(5, SLOW, REPORT);
    assert_eq!(bench.value(&format!("{FIGURES} where statement like 'select city%'")), "f|8|0");
}

#[test]
fn a_statement_that_is_always_invalidated_is_given_up() {
    let mut bench = with_cache("auto");
    bench.repeat(4, SLOW, REPORT);
    for _ in 0..64 {
        bench.run(WRITE);
        bench.timed(SLOW, REPORT);
    }
    assert_eq!(bench.value(FIGURES), "f|1|0");
    assert_eq!(bench.value("select count(*) from orrery.decisions where kind = 'result cache'"), "2");
    bench.replay_all();
}

#[test]
fn a_maintained_view_is_advised_where_writes_defeat_the_cache() {
    const ADVICE: &str = "select statement from orrery.schema_advice where kind = 'maintained view'";
    let mut bench = with_cache("auto");
    for _ in 0..12 {
        bench.run(WRITE);
        bench.timed(SLOW, &format!("{REPORT} order by city"));
        bench.timed(SLOW, "select count(distinct city) from orders");
        bench.repeat(4, SLOW, "select sum(total) from orders");
    }
    let [advice] = &bench.lines(ADVICE)[..] else { panic!("{}", bench.value(ADVICE)) };
    bench.run(advice);
    assert_eq!(bench.value(ADVICE), "");

    // A cached result of the view follows the view's table.
    let read = format!("select * from {} order by city", advice.split(' ').nth(3).unwrap());
    bench.repeat(5, SLOW, &read);
    assert_eq!(bench.value(&format!("{FIGURES} where statement like '%orders_view%'")), "t|2|1");
    bench.run(WRITE);
    assert_eq!(bench.lines(&read), bench.lines(&format!("{REPORT} order by city")));
}

#[test]
fn the_ttl_and_an_erasure_free_memory() {
    let mut bench = with_cache("always");
    bench.run(&format!(
        "{REPORT}; begin; set local orrery.result_cache_ttl = '1h'; select count(*) from orders; commit"
    ));
    for (minutes, count) in [(4, "2"), (2, "1"), (55, "0")] {
        bench.wait(minutes * 60_000_000);
        assert_eq!(bench.value("select sum(results) from orrery.result_cache"), count);
    }
    bench.run(&format!("create table people (id int primary key); insert into people values (1); {REPORT}"));
    assert_ne!(bench.value(USED), "0");
    bench.run("erase from people where id = 1");
    assert_eq!(bench.value(USED), "0");
}

#[test]
fn a_flood_stays_within_the_budget_and_spares_what_is_popular() {
    let mut bench = Bench::with_options(Options { memory_bytes: 8 << 20, ..Options::default() });
    bench.run("create table t as select 'x' as a; set orrery.result_cache = always");
    for number in 0..200 {
        bench.repeat(2, SLOW, "select count(*) from t");
        bench.timed(SLOW, &format!("select repeat(a, 5000 + {number}) from t"));
    }
    let is_bounded = "select peak_bytes between limit_bytes / 2 and limit_bytes from orrery.memory where name = 'result cache'";
    assert_eq!(bench.value(is_bounded), "t");
    assert_eq!(
        bench.value("select misses from orrery.result_cache where statement like 'select count%'"),
        "1"
    );
}

#[test]
fn a_hit_on_the_fast_path_locks_is_audited_and_keeps_to_its_snapshot() {
    const SUM: &str = "select sum(total) from orders";
    let mut bench = with_cache("always");
    let mut other = bench.db.connect();
    other.run("set orrery.result_cache = always; audit read on orders").unwrap();
    let before = bench.value(SUM);
    bench.run("begin isolation level repeatable read; select 1");
    assert_eq!(bench.value(SUM), before);
    assert_eq!(bench.value(FIGURES), "f|1|1");
    assert_eq!(
        other.run("begin; lock table orders nowait").unwrap_err().code(),
        SqlState::LOCK_NOT_AVAILABLE
    );
    other.run(&format!("rollback; {WRITE}; {SUM}")).unwrap();
    assert_eq!(bench.value(SUM), before);
    bench.run("commit");
    assert_ne!(bench.value(SUM), before);
    assert_eq!(bench.value(FIGURES), "f|2|1");
    bench.wait(2_000_000);
    assert_eq!(
        bench.value("select sum(calls) from orrery.audit where statement like 'select sum%total%'"),
        "5"
    );
}

#[test]
fn popular_results_are_computed_before_a_peak() {
    let mut bench = with_cache("auto");
    bench.run("alter system set orrery.tuning = auto; alter system set orrery.tuning_indexes = off");
    let mut run_day = || {
        bench.next(DAY_MICROS);
        bench.run(WRITE);
        bench.wait(8 * HOUR_MICROS + 10 * STEP_MICROS);
        bench.next(STEP_MICROS);
        assert_eq!(bench.next(STEP_MICROS), 9);
        bench.repeat(300, SLOW, REPORT);
        let misses = bench.value("select misses from orrery.result_cache");
        bench.next(STEP_MICROS);
        misses
    };
    run_day();
    assert_eq!(run_day(), run_day());
    assert_ne!(bench.value("select id from orrery.decisions where reason like '%computed 1 results%'"), "");
}
