//! Retention policies of hypertables, as the background task runs them.

use super::{Bench, DAY_MICROS, HOUR_MICROS};

const AGES: &str = "select string_agg(n::text, ' ' order by n) from m";

/// One row in each of the last five days; `n` is its age. The clock stands at midnight.
fn with_five_days() -> Bench {
    let mut bench = Bench::empty();
    bench.run(
        "create extension timescaledb; create role keeper; create table m (t timestamptz, n int); alter table m owner to keeper;
         select create_hypertable('m', by_range('t', interval '1 day'));
         insert into m select now() - n * interval '1 day', n from generate_series(0, 4) n",
    );
    bench
}

/// Lets time pass, after which a statement wakes the background task.
fn pass(bench: &mut Bench, micros: u64) {
    bench.wait(micros);
    bench.lines("show orrery.tuning");
    bench.wait(0);
}

#[test]
fn a_policy_drops_chunks_as_they_age_and_outlives_a_restart() {
    let mut bench = with_five_days();
    bench.run("select add_retention_policy('m', interval '50 hours')");
    pass(&mut bench, HOUR_MICROS);
    assert_eq!(bench.value(AGES), "0 1 2 3");
    // The oldest is past its age now, but the next run is a day after the first.
    pass(&mut bench, 2 * HOUR_MICROS);
    assert_eq!(bench.value(AGES), "0 1 2 3");
    pass(&mut bench, DAY_MICROS);
    assert_eq!(bench.value(AGES), "0 1");
    let mut bench = bench.reopened();
    pass(&mut bench, DAY_MICROS);
    assert_eq!(bench.value(AGES), "0");
    bench.run("select remove_retention_policy('m')");
    pass(&mut bench, 9 * DAY_MICROS);
    assert_eq!(bench.value(AGES), "0");
}

#[test]
fn a_policy_waits_for_its_start_and_gives_way_to_a_reader() {
    let mut bench = with_five_days();
    bench.run(
        "select add_retention_policy('m', interval '1 day', initial_start => now() + interval '2 hours')",
    );
    pass(&mut bench, HOUR_MICROS);
    assert_eq!(bench.value(AGES), "0 1 2 3 4");
    let mut reader = bench.db.connect();
    reader.run("begin; select count(*) from m").unwrap();
    pass(&mut bench, 2 * HOUR_MICROS);
    bench.wait(1_000_000);
    assert_eq!(bench.value(AGES), "0 1 2 3 4");
    reader.run("commit").unwrap();
    pass(&mut bench, HOUR_MICROS);
    assert_eq!(bench.value(AGES), "0 1");
}

#[test]
fn a_tiering_policy_runs_beside_retention() {
    let mut bench = with_five_days();
    let tiered = "select count(*) from orrery.tiers where tier = 'object'";
    bench.run(
        "select add_retention_policy('m', interval '50 hours'), add_tiering_policy('m', interval '26 hours')",
    );
    pass(&mut bench, HOUR_MICROS);
    assert_eq!([AGES, tiered].map(|it| bench.value(it)), ["0 1 2 3", "1"]);
    pass(&mut bench, 2 * HOUR_MICROS);
    assert_eq!(bench.value(tiered), "2");
}

#[test]
fn a_policy_s_function_cannot_choose_the_claims_of_a_token() {
    let mut bench = Bench::empty();
    bench.run(
        "create extension timescaledb; create table ticks (t int not null); select create_hypertable('ticks', by_range('t', 10));
         create function present() returns int language plpgsql as $$begin
             perform set_config('request.jwt.claim.sub', 'bob', true); return 1;
         end$$;
         select set_integer_now_func('ticks', 'present'); select add_retention_policy('ticks', 5)",
    );
    pass(&mut bench, HOUR_MICROS);
    assert_eq!(bench.value("select max(last_error_code) from orrery.jobs where relation = 'ticks'"), "55P02");
}
