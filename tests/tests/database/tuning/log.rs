//! The statement log, its views, and the switches.

use super::{Bench, DAY_MICROS};
use std::sync::atomic::Ordering::Relaxed;

const BY_CUSTOMER: &str = "select * from orders where customer = #";
const OF_IT: &str = "statement like 'select * from orders%'";

#[test]
fn the_log_outlives_a_restart() {
    let mut bench = Bench::with_orders();
    bench.repeat(10, 1000, BY_CUSTOMER);
    let row = format!("select * from orrery.statements where {OF_IT}");
    let figures = format!(
        "select calls, rows, rows_scanned, cardinality(plans), indexes, p95_ms >= 1, first_seen < last_seen from ({row}) s"
    );
    assert_eq!(bench.lines(&figures), ["10|50|50000|1|{}|t|t"]);
    let before = bench.lines(&row);
    bench.run("insert into orders (id) values (0)");
    let mut bench = bench.reopened();
    assert_eq!(bench.lines(&row), before);
    assert_eq!(bench.value("select count(*) from orrery.advice"), "1", "what was logged is still judged");
}

#[test]
fn reading_writes_nothing() {
    let mut bench = Bench::with_orders().reopened();
    bench.wait(DAY_MICROS);
    let before = bench.driver.write_count.load(Relaxed);
    bench.repeat(30, 1000, BY_CUSTOMER);
    bench.wait(DAY_MICROS);
    assert_eq!(bench.driver.write_count.load(Relaxed), before);
}

#[test]
fn a_program_that_only_reads_keeps_what_was_learned() {
    let mut bench = Bench::with_orders().reopened();
    bench.repeat(30, 1000, BY_CUSTOMER);
    assert_eq!(bench.reopened().value("select count(*) from orrery.advice"), "1");
}

#[test]
fn alter_system_is_a_commit() {
    let mut bench = Bench::with_orders();
    bench.run("alter system set orrery.tuning = auto; checkpoint; alter system reset orrery.tuning; alter system set orrery.tuning_space = '1MB'");
    assert_eq!(
        bench.code("alter system set orrery.tuning_space = 'much'"),
        orrerydb::SqlState::INVALID_PARAMETER_VALUE
    );
    // A crash: nothing is closed.
    let driver = bench.driver.clone();
    let _crashed = std::mem::ManuallyDrop::new(bench);
    let mut bench = Bench::open(driver, Default::default());
    assert_eq!(
        [bench.value("show orrery.tuning"), bench.value("show orrery.tuning_space")],
        ["advise", "1MB"]
    );
}

#[test]
fn no_literal_is_kept_in_the_file() {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, "select * from orders where email = 'secret#'");
    bench.run("insert into orders (id) values (0)");
    let mut bench = bench.reopened();
    for relation in ["statements", "plans", "advice", "decisions"] {
        assert!(!bench.value(&format!("select * from orrery.{relation}")).contains("secret"), "{relation}");
    }
}

#[test]
fn hot_slow_wasteful_and_unusual() {
    let mut bench = Bench::with_orders();
    bench.repeat(20, 100, BY_CUSTOMER);
    bench.repeat(2, 200_000, "select id from orders where total > #");
    let first = |bench: &mut Bench, view: &str| {
        bench.value(&format!("select left(statement, 9) from orrery.{view} limit 1"))
    };
    assert_eq!(first(&mut bench, "hot_statements"), "select id");
    assert_eq!(bench.value("select left(statement, 9) from orrery.slow_statements"), "select id");
    assert_eq!(first(&mut bench, "wasteful_statements"), "select * ");
    let reason = format!("select reason from orrery.unusual_statements where {OF_IT}");
    for (count, step, expected) in
        [(20, 100, ""), (90, 100, "more often than usual"), (20, 900, "slower than usual")]
    {
        bench.wait(DAY_MICROS);
        bench.repeat(count, step, BY_CUSTOMER);
        assert_eq!(bench.value(&reason), expected);
    }
    bench.repeat(1, 100, "select city from orders where id < #");
    assert_eq!(
        bench.value("select reason from orrery.unusual_statements where statement like 'select city%'"),
        "new today"
    );
}

#[test]
fn each_part_has_its_switch() {
    let mut bench = Bench::with_orders();
    let on = "select part from orrery.tuning where is_on";
    assert_eq!(bench.lines(on), ["log", "guard", "indexes", "estimates", "network"]);
    bench.run("alter system set orrery.tuning_indexes = off; set orrery.tuning_network = off");
    bench.repeat(30, 1000, BY_CUSTOMER);
    assert_eq!(bench.lines(on), ["log", "guard", "estimates"]);
    assert_eq!(bench.value("select count(*) from orrery.advice"), "0");
    let mut bench = bench.reopened();
    assert_eq!(bench.lines(on), ["log", "guard", "estimates", "network"]);
    bench.run("set orrery.tuning = off");
    assert!(bench.lines(on).is_empty());
}
