//! Trials of rival plans. The clock takes a step at each poll, so a plan that does more work takes longer.

use super::Bench;

/// The planner expects to meet ten such rows early on its way back through the visits. They are the oldest, though.
const QUERY: &str = "select v.id from visits v join orders o on o.id = v.order_id where o.id / 2 < 1 order by v.id desc limit 10";
const TRIALS: &str = "select count(*) from orrery.decisions where kind = 'trial'";

fn with_visits() -> Bench {
    let mut bench = Bench::with_orders();
    bench.run(
        "create table visits (id int primary key, order_id int);
         insert into visits select n, case when n <= 10 then 1 else 2 + n * 7 % 4000 end from generate_series(1, 40000) n;
         checkpoint; analyze; set orrery.tuning_estimates = off",
    );
    bench
}

/// Runs a query, and returns how long the clock says that took.
fn micros(bench: &mut Bench, query: &str) -> u64 {
    micros_in_steps(bench, 100, query)
}

fn micros_in_steps(bench: &mut Bench, step: u64, query: &str) -> u64 {
    let begun = bench.driver.now.load(std::sync::atomic::Ordering::Relaxed);
    assert_eq!(bench.timed(step, query), ["10", "9", "8", "7", "6", "5", "4", "3", "2", "1"]);
    bench.driver.now.load(std::sync::atomic::Ordering::Relaxed) - begun
}

#[test]
fn a_rival_that_wins_twice_takes_over_until_that_is_reverted() {
    let mut bench = with_visits();
    let times = Vec::from_iter((0..20).map(|_| micros(&mut bench, QUERY)));
    assert_eq!(bench.value(TRIALS), "1", "{times:?}");
    assert!(3 * times[19] < 2 * times[1], "{times:?}");
    assert!(times.iter().all(|micros| *micros < 4 * times[0]), "{times:?}");
    assert!(bench.value(&format!("explain (why) {QUERY}")).contains("held by the guard"));
    bench.replay_all();

    let mut bench = bench.reopened();
    bench.run("set orrery.tuning_estimates = off");
    assert!(bench.value(&format!("explain (why) {QUERY}")).contains("held by the guard"));
    // The first runs read pages from the file, and search once more.
    let restarted = [(); 10].map(|()| micros(&mut bench, QUERY));
    assert!(3 * restarted[9] < 2 * times[1], "{restarted:?}");
    let decision = bench.value("select id from orrery.decisions where kind = 'trial'");
    bench.run(&format!("revert decision {decision}"));
    let reverted = Vec::from_iter((0..12).map(|_| micros(&mut bench, QUERY)));
    assert!(3 * reverted[11] > 2 * times[1], "{reverted:?}");
    assert_eq!(bench.value(TRIALS), "1");
}

#[test]
fn the_model_ranks_rivals_when_it_is_asked_to() {
    let mut bench = with_visits();
    bench.run("set orrery.rank_by_network = on");
    // These statements give it enough different plans to be fine-tuned on.
    for width in 1..=40 {
        let sums = vec!["sum(order_id)"; width].join(", ");
        bench.repeat(3, 100, &format!("select {sums} from visits where id <= {}", 1000 * width));
    }
    assert_eq!(bench.value("select count(*) >= 32 from orrery.plan_samples"), "t");
    // The model predicts a real machine's times, and the query must be slower than those.
    let times = Vec::from_iter((0..20).map(|_| micros_in_steps(&mut bench, 1000, QUERY)));
    assert_eq!(bench.value(TRIALS), "1", "{times:?}");
    assert!(3 * times[19] < 2 * times[1], "{times:?}");
}

#[test]
fn a_statement_that_must_run_once_has_no_rivals() {
    for (setting, query) in [
        ("set orrery.tuning_guard = off", QUERY.to_owned()),
        ("set default_transaction_isolation = serializable", QUERY.to_owned()),
        ("create sequence calls", QUERY.replace("select v.id", "select v.id + 0 * nextval('calls')")),
        ("select", format!("{QUERY} for share of v")),
    ] {
        let mut bench = with_visits();
        bench.run(setting);
        (0..9).for_each(|_| _ = micros(&mut bench, &query));
        assert_eq!(bench.value(TRIALS), "0", "{setting}: {query}");
    }
}
