//! What a statement keeps by the group, the partition or the member stays within its budget: beyond it the statement ends with
//! 53200, never the process. And what one value gives many rows of is not repeated for each of them.
//!
//! The file has one test, since the figure is the whole process's peak.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database, Options};

/// What each would hold is far beyond the budget.
const TOO_MUCH: [&str; 6] = [
    "select length(string_agg(repeat('x', 1000), '')) from generate_series(1, 200000)",
    "select cardinality(array_agg(g)) from generate_series(1, 12000000) g",
    "select length(json_agg(g)::text) from generate_series(1, 12000000) g",
    "select jsonb_array_length(jsonb_agg(g)) from generate_series(1, 12000000) g",
    "select max(s) from (select sum(g) over () s from generate_series(1, 8000000) g) q",
    "select count(c) from (select string_agg(repeat('x', 1000), '') c from generate_series(1, 200000) g group by g % 3) q",
];

/// The most memory that the process ever had, in MiB; `None` where the system does not say.
fn peak() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:"))?;
    Some(line.split_whitespace().nth(1)?.parse::<usize>().ok()? >> 10)
}

fn answer(connection: &mut Connection, sql: &str) -> String {
    let row = connection.query(sql, &[]).and_then(|mut rows| rows.next().transpose());
    match row {
        Ok(row) => row.unwrap().text(0).unwrap().unwrap_or_default(),
        Err(error) => error.code().to_string(),
    }
}

#[test]
fn states_are_counted() {
    let options = Options { memory_bytes: 32 << 20, ..Options::default() };
    let dir = tempfile::tempdir().unwrap();
    let database = Database::open_with(dir.path().join("states.orrery"), &options).unwrap();
    let mut connection = database.connect();
    connection.run("set work_mem = '8MB'").unwrap();

    // A document's members, each beside its document of 3 MB.
    connection
        .run("create table j as select jsonb_agg(jsonb_build_object('n', g, 'name', 'member ' || g)) d from generate_series(1, 80000) g")
        .unwrap();
    let members = "select sum((value ->> 'n')::int)::text from j, jsonb_array_elements(d)";
    assert_eq!(answer(&mut connection, members), "3200040000");
    let any = "select count(*)::text from generate_series(1, 1000) x where x = any (array (select generate_series(1, 500000)))";
    assert_eq!(answer(&mut connection, any), "1000");

    for sql in TOO_MUCH {
        let said = answer(&mut connection, sql);
        println!("{said}  {:?} MiB  {sql}", peak());
        assert_eq!(said, "53200", "{sql}");
    }
    assert_eq!(answer(&mut connection, "select 1::text"), "1");
    assert!(peak().is_none_or(|peak| peak < 500), "{:?} MiB", peak());
}
