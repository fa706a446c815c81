//! Timeouts and cancellation come soon, whatever a statement is doing: every operator and the functions that may take long look at the
//! budget as they go. The bound is wide, since the machine may be busy; `--nocapture` prints what it took.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Connection, Database};
use std::time::{Duration, Instant};

/// Each runs for seconds if nobody stops it.
const LONG: [&str; 22] = [
    "select repeat('a', 100001) || 'b' ~ '^(a*)\\1(a*)\\2b'",
    "select repeat('a', 3000000) like '%' || repeat('a_', 3000) || 'b'",
    "select ('[' || repeat('1,', 100000) || '2]')::jsonb @> ('[' || repeat('2,', 100000) || '2]')::jsonb",
    "select count(*) from generate_series(1, 1000000000)",
    "select g from generate_series(1, 3000000) g order by md5(g::text) limit 1 offset 2000000",
    "select count(*) from generate_series(1, 9000000) a join generate_series(1, 9000000) b on a = b",
    "select count(*) from generate_series(1, 100000) a, generate_series(1, 100000) b where a > b",
    "select count(*) from (select g % 3000000, count(*) from generate_series(1, 9000000) g group by 1) q",
    "select count(distinct g) from generate_series(1, 20000000) g",
    "select length(string_agg(g::text, ',' order by g desc)) from generate_series(1, 5000000) g",
    "select percentile_cont(0.5) within group (order by g::bigint * 7919 % 1000003) from generate_series(1, 9000000) g",
    "select sum(s) from (select sum(g) over (order by g % 1000, g) s from generate_series(1, 5000000) g) q",
    "select count(*) from (select distinct g from generate_series(1, 20000000) g) q",
    "with recursive r(n) as (select 1 union all select n + 1 from r where n < 100000000) select count(*) from r",
    "select count(*) from generate_series(1, 400000000) a where a not in (select b from generate_series(1, 400000) b where b % 2 = 0 or b is null)",
    "select sum(length((3::numeric ^ (20000 + g))::text)) from generate_series(1, 5000) g",
    "select sum(length(factorial(3000 + g)::text)) from generate_series(1, 5000) g",
    "select count(*) from generate_series(1, 5000000) g where repeat('ab', 50) || g ~ '(a|b)*(ab)+c$'",
    "select count(*) from generate_series(1, 2000000) g where repeat('a', 2000) || g ~ '(a*)*(a*)*b'",
    "select sum(length(repeat(g::text, 100000))) from generate_series(1, 50000) g",
    "select count(*) from generate_series(1, 100000) g, lateral (select g + b from generate_series(1, 1000) b) q",
    "select sum((select count(*) from generate_series(1, 10000) b where b > a)) from generate_series(1, 100000) a",
];

/// Each goes over a table in a file, whose pages are waited for, in parts where it can.
const OVER_A_TABLE: [&str; 9] = [
    "select count(*) from t where md5(md5(md5(md5(b)))) > 'f'",
    "select a, sum(length(md5(md5(md5(md5(b)))))) from t group by a",
    "select count(jsonb_build_object('a', b)::text) from t",
    "select length(string_agg(b, ',' order by b)) from t",
    "create index on t (b)",
    "alter table t alter column c type text",
    "alter table t add check (a >= 0 and md5(md5(b)) > '')",
    "alter table t add foreign key (a) references keys",
    "alter table t add column r float8 default random()",
];

#[test]
fn a_timeout_ends_every_kind_of_work() {
    let database = Database::in_memory().unwrap();
    assert_soon(&mut database.connect(), &LONG);
}

#[test]
fn a_timeout_ends_what_reads_and_rewrites_a_table() {
    let dir = tempfile::tempdir().unwrap();
    let database = Database::open(dir.path().join("long.orrery")).unwrap();
    let mut connection = database.connect();
    for sql in [
        "create table keys (id int primary key)",
        "insert into keys select g from generate_series(0, 999) g",
        "create table t (id int primary key, a int, b text, c int)",
        "insert into t select g, g % 1000, md5(g::text), g from generate_series(1, 400000) g",
        "checkpoint",
    ] {
        connection.run(sql).unwrap();
    }
    assert_soon(&mut connection, &OVER_A_TABLE);
}

/// Every statement ends soon after its time is up.
fn assert_soon(connection: &mut Connection, statements: &[&str]) {
    connection.run("set statement_timeout = 50").unwrap();
    let mut late = Vec::new();
    for sql in statements {
        let start = Instant::now();
        let answer = connection.query(sql, &[]).and_then(|mut rows| rows.next_batch());
        let elapsed = start.elapsed();
        let said = answer.map_or_else(|error| error.code().to_string(), |_| "an answer".to_owned());
        println!("{:6} ms  {said}  {sql}", elapsed.as_millis());
        if said != "57014" || elapsed > Duration::from_millis(1500) {
            late.push(format!("{} ms, {said}: {sql}", elapsed.as_millis()));
        }
    }
    assert!(late.is_empty(), "{}", late.join("\n"));
}

#[test]
fn a_timeout_ends_a_short_loop_of_slow_calls() {
    let mut connection = Database::in_memory().unwrap().connect();
    connection.run("create extension pgcrypto; set statement_timeout = 50").unwrap();
    let block =
        "do $$declare h text; begin for i in 1..60 loop h := crypt('p', gen_salt('bf', 10)); end loop; end$$";
    assert_eq!(connection.run(block).unwrap_err().code(), orrerydb::SqlState::QUERY_CANCELED);
}

#[test]
fn the_watcher_sees_a_result_of_many_quick_batches() {
    let mut connection = Database::in_memory().unwrap().connect();
    connection.on_progress(Duration::from_millis(200), Some(std::sync::Arc::new(|_| false)));
    let mut copy =
        connection.copy_out("copy (select g from generate_series(1, 100000000) g) to stdout").unwrap();
    let error = std::iter::from_fn(|| copy.read().transpose()).find_map(Result::err).unwrap();
    assert_eq!(error.code(), orrerydb::SqlState::QUERY_CANCELED);
}
