//! Statements whose plans are very deep are answered or refused.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, value};
use orrerydb::{Connection, SqlState};

fn with_one_row(test: fn(&mut Connection)) {
    test(&mut database("create table w (a int); insert into w values (1)").connect());
}

fn assert_too_complex(connection: &mut Connection, query: &str) {
    assert_eq!(connection.run(query).unwrap_err().code(), SqlState::STATEMENT_TOO_COMPLEX);
}

/// WITH queries that each read the one before, which the parser does not count as nesting.
fn chain(length: usize, over: fn(&str) -> String) -> String {
    let links = (0..length).map(|link| format!(", c{} as ({})", link + 1, over(&format!("c{link}"))));
    format!("with c0 as (table w){} table c{length}", String::from_iter(links))
}

fn windows(count: usize, source: &str) -> String {
    let calls = Vec::from_iter((0..count).map(|offset| format!("max(a) over (order by a + {offset})")));
    format!("select greatest({}) as a from {source}", calls.join(", "))
}

#[test]
fn a_query_may_have_400_windows_and_so_may_each_arm_of_a_union() {
    with_one_row(|connection| {
        assert_eq!(value(connection, &[windows(400, "w"), windows(400, "w")].join(" union ")), "1");
        assert_too_complex(connection, &windows(401, "w"));
    });
}

#[test]
fn steps_that_stand_on_each_other_are_limited() {
    with_one_row(|connection| {
        let levels: [fn(&str) -> String; 5] = [
            |source| windows(50, source),
            |source| windows(50, &format!("w where a in (select a from {source})")),
            |source| windows(50, &format!("(select (select a from {source}) as a) as one")),
            |source| {
                format!("select {}a{} as a from {source}", "generate_series(1, ".repeat(50), ")".repeat(50))
            },
            |source| format!("{}select a from {source}{}", "(".repeat(50), " order by a limit 1)".repeat(50)),
        ];
        for level in levels {
            assert_eq!(value(connection, &chain(2, level)), "1");
            assert_too_complex(connection, &chain(15, level));
        }
    });
}

#[test]
fn a_long_report_runs_on_a_thread_with_rusts_default_stack() {
    let report = || {
        with_one_row(|connection| {
            let grouped = |source: &str| format!("select max(a) as a from {source} group by a order by a");
            assert_eq!(value(connection, &chain(60, grouped)), "1");
            // Optimised code stays on this stack, which has no room for so many windows.
            if orrery_drivers::HAS_STATEMENT_STACK {
                assert_eq!(value(connection, &windows(400, "w")), "1");
                drop(connection.query(&windows(400, "generate_series(1, 3) as a"), &[]).unwrap());
            }
            assert_eq!(
                value(connection, &format!("select {}a{} from w", "abs(".repeat(150), ")".repeat(150))),
                "1"
            );
        });
    };
    std::thread::Builder::new().stack_size(2 << 20).spawn(report).unwrap().join().unwrap();
}

#[test]
fn any_number_of_subqueries_may_be_conditions() {
    let mut connection = database("create table w (a int); insert into w values (1), (2), (4)").connect();
    let mut conditions = vec!["a in (select 1 union select 2 union select 4)"; 1500];
    // The first condition is a join and the last is none, and each takes one row away.
    conditions[0] = "a in (select 1 union select 2)";
    conditions[1499] = "a in (select 1 union select 4)";
    let query = format!("select sum(a) from w where {}", conditions.join(" and "));
    assert_eq!(value(&mut connection, &query), "1");
}
