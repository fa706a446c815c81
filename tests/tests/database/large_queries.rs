//! What is done only for many rows gives the answers of the plain way: windows by hashing, and tables that threads fill.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, value};
use orrerydb::Connection;

fn with_rows() -> Connection {
    let setup = "create table t (id int primary key, few int, name text, amount numeric);
        insert into t select n, nullif(n % 700, 3), case when n % 97 > 0 then 'name ' || n * 7919::bigint % 65000 end, n % 13 / 4.0
        from generate_series(1, 70000) n; checkpoint; analyze";
    let mut connection = database(setup).connect();
    connection.run("set orrery.result_cache = off; set orrery.tuning = off").unwrap();
    connection
}

/// Runs a query of one column as it is planned, also with little memory, and under `plain`.
fn check(connection: &mut Connection, query: &str, plain: &str) {
    let digest = format!("select count(*) || ' ' || sum(hashtext(result::text)) from ({query}) q (result)");
    let answers = ["reset work_mem", "set work_mem = '1MB'", plain].map(|setting| {
        connection.run(setting).unwrap();
        value(connection, &digest)
    });
    assert_eq!([&answers[0], &answers[1]], [&answers[2]; 2], "{query}");
    connection.run("reset work_mem; reset enable_hashagg; reset max_parallel_workers_per_gather").unwrap();
}

#[test]
fn hashed_windows_give_what_sorted_ones_do() {
    let mut connection = with_rows();
    for call in [
        "sum(amount) filter (where id % 3 = 0) over (partition by few)",
        "max(name) over (partition by few, id % 2)",
        "lag(name, 2) over (partition by few order by amount desc, id)",
        "count(*) over (partition by name order by amount)",
    ] {
        let query = format!("select (id, {call}) from t where id <= 25000");
        let plan = connection.query(&format!("explain {query}"), &[]).unwrap();
        let is_hashed = |row: orrerydb::Result<orrerydb::Row>| {
            row.unwrap().text(0).unwrap().unwrap().contains("Hash WindowAgg")
        };
        assert!(plan.into_iter().any(is_hashed), "{call}");
        check(&mut connection, &query, "set enable_hashagg = off");
    }
}

#[test]
fn tables_that_threads_fill_give_what_one_does() {
    let mut connection = with_rows();
    for query in [
        "select (name, sum(amount), array_agg(id)) from t group by name",
        // The planner expects nearly all rows to pass, and each batch has a few.
        "select (name, sum(amount), array_agg(id)) from t where id % 50 / 49 <> 0 group by name",
        "select (a.id, b.id) from t a left join t b on a.name = b.name",
    ] {
        check(&mut connection, query, "set max_parallel_workers_per_gather = 0");
    }
}

#[test]
fn states_that_are_far_larger_than_their_rows_stay_within_the_budget() {
    let mut connection = with_rows();
    connection.run("set work_mem = '8MB'; set orrery.tuning = advise").unwrap();
    for query in [
        "select max(repeat(name, 100)) from t group by name",
        "select max(repeat(name, 100)) over (partition by name) from t",
    ] {
        connection.run(&format!("select sum(length(longest)) from ({query}) q (longest)")).unwrap();
    }
    let peak = "select max(memory_bytes) from orrery.statements where statement like '%repeat%'";
    let peak_bytes: u64 = value(&mut connection, peak).parse().unwrap();
    assert!((1 << 20..32 << 20).contains(&peak_bytes), "{peak_bytes}");
}
