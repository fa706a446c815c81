//! What the database tells its owner in words and in figures: the summaries of decisions, the gains, and the times of operators.

use super::Bench;

const BY_CUSTOMER: &str = "select * from orders where customer = #";
const LOGGED: &str = "select * from orders where customer = ?";
const GAINS: &str = "select statement, before_ms > 5 * now_ms, calls,
    abs(saved_ms - calls * (before_ms - now_ms)) < 0.01, cardinality(decisions) from orrery.gains";

/// The statement was slow, got an index, and has run 40 times with it.
fn tuned() -> Bench {
    let mut bench = Bench::with_orders();
    bench.repeat(30, 1000, BY_CUSTOMER);
    assert_eq!(bench.lines(GAINS), [""; 0]);
    bench.run("tune");
    bench.repeat(40, 100, BY_CUSTOMER);
    bench
}

#[test]
fn a_decision_has_a_sentence_and_its_statement() {
    let mut bench = tuned();
    bench.run("tune");
    let query = "select regexp_replace(summary, '[0-9.]+ ms', 'N', 'g'), statement from orrery.decisions
        where not is_routine order by id";
    let expected = [
        format!("Built an index on orders. A call took N, and now takes N.|{LOGGED}"),
        format!("Kept the new index on orders after measuring it. A call took N, and now takes N.|{LOGGED}"),
    ];
    assert_eq!(bench.lines(query), expected);
    assert_eq!(bench.reopened().lines(query), expected);
}

#[test]
fn a_gain_counts_once_while_its_index_is_on_trial_and_after() {
    let mut bench = tuned();
    let expected = [format!("{LOGGED}|t|40|t|1")];
    assert_eq!(bench.lines(GAINS), expected);
    bench.run("tune");
    assert_eq!(bench.lines(GAINS), expected);
    assert_eq!(bench.reopened().lines(GAINS), expected);
}

#[test]
fn a_reverted_decision_gains_nothing() {
    let mut bench = tuned();
    let id = bench.value("select id from orrery.decisions where kind = 'create index'");
    bench.run(&format!("revert decision {id}"));
    assert_eq!(bench.lines(GAINS), [""; 0]);
    let summary = bench.value(&format!("select summary from orrery.decisions where id = {id}"));
    assert!(summary.contains(", and was expected to take "), "{summary}");
}

#[test]
fn an_index_that_a_user_has_dropped_or_taken_over_gains_nothing() {
    for change in ["drop index #", "alter index # rename to mine", "drop table orders"] {
        let mut bench = tuned();
        bench.run("tune");
        let index = bench.value("select name from orrery.indexes");
        bench.run(&change.replace('#', &index));
        assert_eq!(bench.lines(GAINS), [""; 0], "{change}");
    }
}

#[test]
fn gains_are_hidden_from_a_role_that_may_not_read_statistics() {
    let mut bench = tuned();
    bench.run("create role ann; set role ann");
    assert_eq!(bench.lines(GAINS), [""; 0]);
}

/// The milliseconds of each timed node until its first row, and in all.
fn times_of(plan: &[String]) -> Vec<(f64, f64)> {
    Vec::from_iter(plan.iter().filter_map(|line| {
        let (first_row, rest) = line.split_once("actual time=")?.1.split_once("..")?;
        Some((first_row.parse().ok()?, rest.split([' ', ')']).next()?.parse().ok()?))
    }))
}

#[test]
fn the_top_nodes_time_includes_subqueries_and_writes() {
    let mut bench = Bench::with_orders();
    for statement in [
        "select * from orders where id = (select max(total) from orders)",
        "update orders set total = total + 1 where customer = 7",
    ] {
        let plan =
            bench.timed(1000, &format!("explain (analyze, timing, costs off, summary off) {statement}"));
        assert!(plan[0].contains("(actual time="), "{plan:#?}");
        let totals = Vec::from_iter(times_of(&plan).into_iter().map(|(_, total)| total));
        assert!(totals.len() > 1 && totals[1..].iter().all(|below| *below < totals[0]), "{plan:#?}");
    }
}

#[test]
fn an_operators_time_includes_its_inputs() {
    const QUERY: &str = "select city, sum(total) from orders group by city order by 2";
    let mut bench = Bench::with_orders();
    let plan = bench.timed(1000, &format!("explain (analyze, timing, costs off, summary off) {QUERY}"));
    let times = times_of(&plan);
    assert_eq!(times.len(), 3, "{plan:#?}");
    assert!(times.iter().all(|(first_row, total)| 0.0 < *first_row && first_row <= total), "{plan:#?}");
    assert!(times.is_sorted_by(|(_, above), (_, below)| above > below), "{plan:#?}");
    let untimed = bench.timed(1000, &format!("explain analyze {QUERY}")).join("\n");
    assert!(untimed.contains("(actual rows=") && !untimed.contains("time="), "{untimed}");
}
