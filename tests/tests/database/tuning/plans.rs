//! The guard, pins, and EXPLAIN (WHY).

use super::Bench;
use orrerydb::SqlState;

const QUERY: &str = "select * from orders where customer = 3";

/// Which plans so many runs have: `i` reads the index, and takes so long a step; `s` does not, and takes 1000.
fn plans(bench: &mut Bench, count: usize, index_step: u64) -> String {
    let one = |_| {
        let reads_it = bench.reads_an_index(QUERY);
        assert_eq!(bench.timed(if reads_it { index_step } else { 1000 }, QUERY).len(), 5);
        if reads_it { 'i' } else { 's' }
    };
    (0..count).map(one).collect()
}

fn with_a_new_index() -> Bench {
    let mut bench = Bench::with_orders();
    plans(&mut bench, 10, 0);
    bench.run("create index orders_customer on orders (customer)");
    bench
}

#[test]
fn a_faster_plan_stays() {
    let mut bench = with_a_new_index();
    assert_eq!(plans(&mut bench, 20, 100), "i".repeat(20));
    assert!(bench.decisions().is_empty());
}

#[test]
fn a_slower_plan_goes_back_until_that_is_reverted() {
    let mut bench = with_a_new_index();
    assert_eq!(plans(&mut bench, 20, 1500), "iiiii".to_owned() + &"s".repeat(15));
    assert_eq!(bench.decisions(), ["guard|done"]);
    assert_eq!(
        bench.lines(
            "select state, indexes from orrery.plans where statement like 'select * from o%' order by 1"
        ),
        ["held|{}", "rejected|{orders_customer}"]
    );
    assert!(bench.value(&format!("explain (why) {QUERY}")).contains("held by the guard"));
    bench.replay_all();

    let mut bench = bench.reopened();
    assert_eq!(plans(&mut bench, 3, 1500), "sss");
    bench.run("set orrery.tuning_guard = off");
    assert!(bench.reads_an_index(QUERY));
    bench.run("reset orrery.tuning_guard; revert decision 1");
    assert_eq!(plans(&mut bench, 20, 1500), "i".repeat(20));
}

#[test]
fn a_slow_machine_is_no_fault_of_the_plan() {
    let mut bench = with_a_new_index();
    bench.repeat(20, 5000, QUERY);
    assert!(bench.reads_an_index(QUERY));
    assert!(bench.value("select action from orrery.decisions").starts_with("keep plan"));
}

#[test]
fn a_pinned_plan_stays_until_it_is_unpinned() {
    let mut bench = with_a_new_index();
    let id = bench.value("select id from orrery.plans where statement like 'select * from orders%'");
    assert_eq!(bench.code(&format!("unpin plan {id}")), SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
    bench.run(&format!("pin plan {id}"));
    let mut bench = bench.reopened();
    assert_eq!(plans(&mut bench, 10, 10), "s".repeat(10));
    assert!(!bench.reads_an_index("select * from orders where customer = 4"), "for all literals");
    bench.run(&format!("unpin plan {id}"));
    assert_eq!(plans(&mut bench, 3, 10), "iii");
    bench.run("revert decision 2");
    assert_eq!(plans(&mut bench, 3, 10), "sss");
}

#[test]
fn a_pin_outlives_its_index() {
    let mut bench = with_a_new_index();
    plans(&mut bench, 1, 10);
    let id = bench.value("select id from orrery.plans where indexes = '{orders_customer}'");
    bench.run(&format!("pin plan {id}; drop index orders_customer"));
    assert_eq!(plans(&mut bench, 2, 10), "ss");
}

#[test]
fn why_names_the_plans_that_lost_and_the_index_that_mattered() {
    let why = with_a_new_index().lines(&format!("explain (why) {QUERY}"));
    let begin = why.iter().position(|it| it.starts_with("Why: plan ")).unwrap();
    assert!(why[begin].contains("the cheapest") && why[begin].contains("orders_customer"), "{why:#?}");
    assert!(why[begin + 1].starts_with("  Lost: ") && why[begin + 1].ends_with(" times)"), "{why:#?}");
    assert!(why.last().unwrap().starts_with("  Without orders_customer: "), "{why:#?}");
}

/// A generic plan would take the covering index.
#[test]
fn texts_keep_their_plan_when_their_literals_become_parameters() {
    let mut bench = Bench::with_orders();
    bench
        .run("create index narrow on orders (total); create index covering on orders (total, city); analyze");
    for n in 0..20 {
        let text = format!("select city from orders where total >= {n} and total < {}", n + 1);
        assert_eq!(bench.connection.query(&text, &[]).unwrap().count(), 1);
    }
    let calls = "select plan, calls from orrery.plans where statement like 'select city%' order by 1";
    assert_eq!(bench.lines(calls), ["index narrow|20"]);
}

#[test]
fn the_rivals_of_a_custom_plan_are_priced_for_its_values() {
    let mut bench = Bench::with_orders();
    bench.run("create index on orders (total); prepare q as select email from orders where total < $1");
    let rivals =
        |why: Vec<String>| Vec::from_iter(why.into_iter().filter(|line| line.starts_with("  Lost: ")));
    let of_literal = rivals(bench.lines("explain (why) select email from orders where total < 20"));
    assert!(!of_literal.is_empty());
    assert_eq!(rivals(bench.lines("explain (why) execute q(20)")), of_literal);
    let of_literal = rivals(bench.lines("explain (why) select email from orders where total < 4000"));
    assert_eq!(rivals(bench.lines("explain (why) execute q(4000)")), of_literal);
}

#[test]
fn the_reasons_for_a_plan_cover_only_its_first_indexes() {
    let mut bench = Bench::empty();
    bench.run("create table p (id int, x int) partition by hash (id)");
    for number in 0..20 {
        bench.run(&format!(
            "create table p{number} partition of p for values with (modulus 20, remainder {number})"
        ));
    }
    bench.run("insert into p select n, n from generate_series(1, 8000) n; create index on p (x); analyze");
    let why = bench.lines("explain (why) select * from p where x = 7");
    assert_eq!(why.iter().filter(|line| line.starts_with("  Without p")).count(), 16, "{why:#?}");
    assert!(why.iter().any(|line| line == "  Further indexes in the plan: 4"), "{why:#?}");
}
