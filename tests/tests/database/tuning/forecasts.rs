//! The metrics history, its forecasts, and what `auto` does ahead of time.

use super::*;

const AUTO: &str = "alter system set orrery.tuning = auto";

#[test]
fn the_history_outlives_a_restart_and_gives_forecasts() {
    let mut bench = Bench::with_orders();
    assert_eq!(bench.value("select count(*) from orrery.forecasts"), "0");
    for _ in 0..4 * 24 {
        let count = if bench.next(HOUR_MICROS) == 9 { 36 } else { 1 };
        bench.repeat(count, 10, "select total from orders where id = #");
    }
    bench.run("checkpoint");
    let mut bench = bench.reopened();
    let peaks = "select count(*), round(3600 * sum(value)) from orrery.metrics_history where subject = 'orders' and extract(hour from at) = 9";
    assert_eq!(bench.value(peaks), "4|144");
    let forecast = "select metric, extract(hour from at), 3600 * value between 27 and 38, 3600 * error < 5, relative_error
        from orrery.forecasts where metric like '%calls' and 3600 * value > 18";
    assert_eq!(bench.lines(forecast), ["statement_calls|9|t|t|-", "table_calls|9|t|t|-"]);
    bench.run("create user guest; set role guest");
    assert_eq!(bench.value(peaks), "0|-");
    bench.run("reset role; alter system set orrery.tuning_history = off");
    assert_eq!(
        bench
            .reopened()
            .value("select count(*), current_setting('orrery.tuning_history') from orrery.forecasts"),
        "0|off"
    );
}

#[test]
fn the_history_is_bounded_and_counts_evicted_statements() {
    let mut bench = Bench::empty();
    (0..1500).for_each(|number| bench.run(&format!("select 1 as c{number}")));
    bench.next(HOUR_MICROS);
    let first = "from orrery.metrics_history where step_seconds = 3600 and at < now() - interval '1 minute'";
    assert_eq!(bench.value(&format!("select round(36 * value) {first} and metric = 'statements'")), "15");
    assert_eq!(bench.value(&format!("select count(subject) {first}")), "32");
    bench.wait(40 * DAY_MICROS);
    bench.next(HOUR_MICROS);
    assert_eq!(bench.value(&format!("select count(*) {first} and at < now() - interval '36 days'")), "0");
}

#[test]
fn a_wrong_clock_costs_no_history() {
    let mut bench = Bench::empty();
    for _ in 0..30 {
        bench.repeat(10, 0, "select #");
        bench.next(HOUR_MICROS);
    }
    let right = bench.driver.now.load(Relaxed);
    let hours = "select count(*) from orrery.metrics_history where metric = 'statement_calls' and round(3600 * value) = 10
        and subject = (select id::text from orrery.statements where statement = 'select ?')";
    assert_eq!(bench.value(hours), "30");
    for wrong in [right - 9 * HOUR_MICROS, right + DAY_MICROS, right + 3650 * DAY_MICROS, DAY_MICROS] {
        for now in [wrong, right] {
            bench.driver.now.store(now, Relaxed);
            (0..3).for_each(|_| _ = bench.next(STEP_MICROS));
        }
        bench.run("checkpoint");
        bench = bench.reopened();
        assert_eq!(bench.value(hours), "30", "after {wrong}");
    }
    assert_eq!(bench.value("select count(*) from orrery.forecasts where metric = 'statements'"), "24");
}

/// Two tables, each twice the size of the pool.
fn with_small_pool() -> Bench {
    let mut bench = Bench::with_options(Options { memory_bytes: 4 << 20, ..Options::default() });
    for table in ["by_day", "by_night"] {
        bench.run(&format!(
            "create table {table} (id int primary key, body text);
             insert into {table} select n, repeat(md5(n::text), 30) from generate_series(1, 2000) n"
        ));
    }
    bench.run("checkpoint; analyze");
    bench.run(AUTO);
    bench
}

/// Reads each fourth of so many rows, and returns how many pages came from the disk.
fn read(bench: &mut Bench, table: &str, count: i32) -> u64 {
    let before = bench.db.stats().pool.load_count;
    let statement = bench
        .connection
        .prepare(&format!("select body from {table} where id > $1 order by id limit 1"))
        .unwrap();
    for id in (0..count).step_by(4) {
        bench.connection.execute_prepared(&statement, &[(500 + id).into()]).unwrap();
    }
    bench.db.stats().pool.load_count - before
}

/// Returns the page reads of the peak at 09:00.
fn run_day(bench: &mut Bench) -> u64 {
    bench.next(DAY_MICROS);
    (0..5).for_each(|_| _ = read(bench, "by_night", 1200));
    bench.wait(8 * HOUR_MICROS + 10 * STEP_MICROS);
    bench.next(STEP_MICROS);
    assert_eq!(bench.next(STEP_MICROS), 9);
    let count = read(bench, "by_day", 700);
    read(bench, "by_day", 700);
    bench.next(STEP_MICROS);
    count
}

#[test]
fn pages_are_loaded_before_a_peak_until_that_is_reverted() {
    let mut bench = with_small_pool();
    assert!(run_day(&mut bench) > 80);
    run_day(&mut bench);
    bench.run("update by_day set body = reverse(body) where id % 3 = 0; checkpoint");
    let count = run_day(&mut bench);
    assert!(count < 10, "{count} pages of the working set were not found again");
    bench.replay_all();
    let id = bench.value("select max(id) from orrery.decisions where subject = 'the peak at 09:00 UTC'");
    bench.run(&format!("revert decision {id}"));
    assert!(run_day(&mut bench) > 80);
    bench.run("alter system set orrery.tuning_warm_up = on");
    let count = run_day(&mut bench);
    assert!(count < 10, "{count}");
}

#[test]
fn pages_and_plans_are_loaded_after_a_restart() {
    let mut bench = with_small_pool();
    run_day(&mut bench);
    let mut bench = bench.reopened();
    assert!(read(&mut bench, "by_day", 700) < 10);
    let reason = bench.value("select reason from orrery.decisions where subject = 'restart'");
    assert!(reason.ends_with("planned 2 statements"), "{reason}");
    bench.run("alter system set orrery.tuning_warm_up = off");
    assert!(read(&mut bench.reopened(), "by_day", 700) > 80);
}

const REPORT: &str = "select sum(total) from orders where customer = 7";

/// Four and a half days that are busy from 08:00 to 18:00, with a report in every `period`-th hour, and at the end in `auto`.
fn at_a_busy_noon(period: u64) -> Bench {
    let mut bench = Bench::with_orders();
    for left in (0..108).rev() {
        if (8..18).contains(&bench.next(HOUR_MICROS)) {
            bench.repeat(5, 20_000_000, "show work_mem");
        }
        if left == 0 {
            bench.run(AUTO);
        }
        bench.repeat(
            usize::from(left % period == 0) * if period == 1 && left > 0 { 20 } else { 1 },
            2_000_000,
            REPORT,
        );
    }
    bench
}

#[test]
fn a_build_waits_for_a_quiet_hour_unless_waiting_costs_more() {
    for (period, action) in [(24, "wait"), (24, "revert"), (1, "none")] {
        let mut bench = at_a_busy_noon(period);
        bench.wait(2_000_000);
        let id = bench.value("select id from orrery.decisions where kind = 'postpone'");
        assert_eq!((id.is_empty(), bench.reads_an_index(REPORT)), (action == "none", action == "none"));
        match action {
            "revert" => bench.run(&format!("revert decision {id}")),
            "wait" => {
                while bench.next(HOUR_MICROS) < 17 {}
                assert!(!bench.reads_an_index(REPORT));
                while bench.next(HOUR_MICROS) != 7 {}
            }
            _ => {}
        }
        bench.wait(2_000_000);
        assert!(bench.reads_an_index(REPORT), "{action}");
        bench.replay_all();
    }
}

#[test]
fn a_monthly_job_finds_its_index_once_it_has_recurred() {
    let mut bench = Bench::with_orders();
    let mut had_index = Vec::new();
    for month in 0..6 {
        had_index.push(bench.reads_an_index(REPORT));
        bench.repeat(5 * usize::from(month < 4), 100_000, REPORT);
        for _ in 0..3 {
            bench.run("tune");
            bench.repeat(110, 0, "select sum(total) from orders where id < #");
            bench.wait(10 * DAY_MICROS);
            bench.next(STEP_MICROS);
        }
    }
    assert_eq!(had_index, [false, false, true, true, true, false]);
}

#[test]
fn memory_moves_to_the_pool_if_that_is_faster() {
    let mut bench = with_small_pool();
    let setting = "select value, initial, state from orrery.tuned_settings where name = 'memtables'";
    let work = |bench: &mut Bench| {
        for _ in 0..16 {
            // Each wait for a page is a look at the clock.
            bench.repeat(8, 2000, "select sum((select length(body) from by_day where id = n * 8)) from generate_series(1, 150) n");
            bench.next(STEP_MICROS);
        }
    };
    work(&mut bench);
    assert_eq!(
        bench.value(setting),
        "256kB|512kB|tuned",
        "{:#?}",
        bench.lines("select action, reason from orrery.decisions")
    );
    bench.replay_all();
    let mut bench = bench.reopened();
    assert_eq!(bench.db.stats().pool.budget_bytes, 1280 << 10);
    bench.run("alter system set orrery.tuning_memory = off");
    assert_eq!(bench.value(setting), "512kB|512kB|off");
    bench.run("alter system reset orrery.tuning_memory");
    let id = bench.value("select id from orrery.decisions where action = 'change to 256kB'");
    bench.run(&format!("revert decision {id}"));
    work(&mut bench);
    assert_eq!(
        (bench.value(setting).as_str(), bench.db.stats().pool.budget_bytes),
        ("512kB|512kB|held", 1 << 20)
    );
}

#[test]
fn a_statement_that_spills_gets_memory_from_the_pool() {
    // About 80 MB.
    const SORT: &str = "select count(*) from (select n from generate_series(1, 80) n order by repeat(md5(n::text), 16000) offset 1) s";
    let mut bench = Bench::with_options(Options { memory_bytes: 1 << 30, ..Options::default() });
    bench.run(AUTO);
    let spills = |bench: &mut Bench| {
        let total = "select sum(spilled_bytes) from orrery.statements";
        let before = bench.value(total);
        // Each wait for the temporary file is a look at the clock.
        bench.timed(20_000, SORT);
        bench.value(total) != before
    };
    bench.next(STEP_MICROS);
    for is_on_trial in [false, true, false, true] {
        assert_eq!(spills(&mut bench), !is_on_trial);
        bench.next(STEP_MICROS);
    }
    assert_eq!(
        bench.value("select value, state from orrery.tuned_settings where name = 'spill memory'"),
        "96MB|tuned"
    );
    assert_eq!(bench.db.stats().pool.budget_bytes, 160 << 20);
    let reason = bench.value("select reason from orrery.decisions where subject = 'spill memory'");
    assert_eq!(reason.matches(" s with 96MB").count(), 2, "each pair is given: {reason}");
    assert!(!spills(&mut bench));
    bench.run("create table t (k int primary key); insert into t select generate_series(1, 80); analyze t");
    let with_parameter = SORT.replace("generate_series(1, 80) n", "t as t (n) where n > $1");
    let prepared = bench.connection.prepare(&with_parameter).unwrap();
    let totals = [(); 2].map(|()| {
        bench.connection.execute_prepared(&prepared, &[0.into()]).unwrap();
        bench.value("select sum(spilled_bytes) from orrery.statements")
    });
    assert_eq!(totals[0], totals[1], "it spills only the first time");
    bench.run("set work_mem = '63MB'");
    assert!(spills(&mut bench), "a session's own limit holds");
}

#[test]
fn a_given_size_is_not_tuned() {
    let mut bench = Bench::with_options(Options { pool_bytes: Some(1 << 20), ..Options::default() });
    assert_eq!(
        bench.lines("select name from orrery.tuned_settings where state = 'fixed'"),
        ["memtables", "spill memory"]
    );
}
