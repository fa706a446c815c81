//! Statements with parameters read few rows where an index allows that, and give the answers of a sequential scan.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, number, value};
use orrerydb::{Connection, Value};

const SETUP: &str = "create type state as enum ('open', 'done');
    create table t (id int primary key, k int, name text, day date, state state);
    insert into t select n, nullif(n % 1000, 0), 'N' || n, date '2020-01-01' + n / 4,
        (case when n % 500 = 0 then 'open' else 'done' end)::state from generate_series(1, 8000) n;
    create index on t (k); create index on t (name); create index on t (lower(name)); create index on t (day);
    create index on t (id) where state = 'open'; create index on t (left(name, 4));
    create table p (id int primary key, v int) partition by hash (id);
    create table p0 partition of p for values with (modulus 2, remainder 0);
    create table p1 partition of p for values with (modulus 2, remainder 1);
    insert into p select id, k from t;
    create extension ltree; create extension pg_trgm; create extension btree_gist;
    create table s (id int primary key, during int4range, host inet, path ltree, spot point, word text, day date);
    insert into s select id, int4range(id, id + id % 9), inet '10.0.0.0' + id, ('a.b' || id / 20 || '.c' || id)::ltree,
        point(id % 90, id / 90), md5(name), day from t;
    create index on s using gist (during); create index on s using spgist (host); create index on s using gist (path);
    create index on s using gist (spot); create index on s using gist (word gist_trgm_ops (siglen = 64));
    create index on s using brin (day) with (pages_per_range = 2);
    create table stay as select id % 50 as room, int4range(id, id + 50) as during from t;
    alter table stay add exclude using gist (room with =, during with &&);
    create view totals as select k, count(*) as n from t group by k; analyze";

const CASES: &[(&str, &str)] = &[
    ("select id from t where id = any($1)", "'{3,5,5,NULL,9000}'"),
    ("select id from t where k is null and id > $1", "1"),
    ("select id from t where (day, id) > ($1, $2) order by day, id limit 5", "'2022-01-01', 2925"),
    ("select id from t where id = $1::bigint", "77"),
    ("select id from t where k > $1::bigint", "997"),
    ("select id from t where day < $1::timestamp", "'2020-01-03 12:00'"),
    ("select id from t where name like $1", "'N777%'"),
    ("select id from t where state = $1", "'open'"),
    ("select id from t where $1::int is null or k = $1", "7"),
    ("select id from t where not (k < $1 or k > $2)", "7, 8"),
    ("select min(day), max(k) + $1 from t", "1"),
    ("select id from t order by day, name limit $1", "5"),
    ("select id from t order by lower(name) desc limit $1", "5"),
    ("select k, count(*) from t group by k order by k limit $1", "3"),
    ("select distinct k from t order by k limit $1", "3"),
    ("select b.id from t a join t b on b.id between a.id and a.id + 2 where a.id = $1", "7"),
    (
        "select t.name from generate_series(1, $1::int) d left join t on day >= date '2021-01-01' + d and day < date '2021-01-02' + d",
        "20",
    ),
    ("select n from t left join totals using (k) where t.k = $1", "7"),
    ("select n from t left join totals using (k) where t.id = $1", "7"),
    ("select id, (select count(*) from t u where u.k = t.id::bigint) from t order by id limit $1", "5"),
    ("select v from t join p using (id) where t.k = $1", "7"),
    ("select id, sum(id) over (order by day) from t order by day, id limit $1", "5"),
    ("select id from t order by day fetch first ($1) rows with ties", "5"),
    ("select distinct on (day) id from t order by day desc, name limit $1", "5"),
    ("select id from t where left(name, $1) = $2", "4, 'N777'"),
    ("select k, v from t full join p using (id) where id = $1", "7"),
    ("select id from p where v = $1 + 1 union all select id from p where id = 7", "NULL"),
    ("select id from t order by day, name limit $1 for update skip locked", "3"),
    ("select id, rank() over (order by day) from t order by day limit $1", "7"),
    ("select id from s where during && int4range($1, $2)", "70, 80"),
    ("select id from s where $1::int <@ during", "77"),
    ("select s.id from t join s on during @> t.id where k = $1", "7"),
    ("select id from s where host << $1::inet", "'10.0.3.0/27'"),
    ("select id from s where path <@ $1::ltree", "'a.b7'"),
    ("select id from s where path ~ $1::lquery", "'*.c77'"),
    ("select id from s where spot <@ $1::box", "'(30,30),(34,34)'"),
    ("select id from s where word like $1", "'%abc%'"),
    ("select id from s where day between $1 and $2", "'2021-01-01', '2021-01-09'"),
    ("select id from s where day < $1::timestamptz", "'2020-01-03 12:00'"),
    ("select during from stay where room = $1 and during @> $2::int", "7, 777"),
];

#[test]
fn indexes_bound_the_rows_that_are_read() {
    let mut connection = database(SETUP).connect();
    let scanned = "select sum(rows_scanned) from orrery.statements where statement not like '%rows_scanned%'";
    let mut wasteful = Vec::new();
    for (query, values) in CASES {
        connection
            .run(&format!(
                "deallocate all; prepare q as select array_agg(r::text order by r::text) from ({query}) r"
            ))
            .unwrap();
        let mut run = |settings: &str| {
            connection.run(&format!("reset all; {settings}")).unwrap();
            let before = number(&mut connection, scanned);
            (
                value(&mut connection, &format!("execute q({values})")),
                number(&mut connection, scanned) - before,
            )
        };
        let expected = run("set enable_indexscan = off; set plan_cache_mode = force_generic_plan").0;
        for executor in ["row", "batch"] {
            let (answer, count) = run(&format!("set orrery.executor = {executor}"));
            assert_eq!(answer, expected, "{executor}: {query}");
            wasteful.extend((!(1..1000).contains(&count)).then_some((executor, query, count)));
        }
    }
    assert_eq!(wasteful, []);
}

fn rows_read_so_far(connection: &mut Connection) -> i64 {
    let scanned = "select coalesce(sum(rows_scanned), 0) from orrery.statements where statement not like '%rows_scanned%'";
    number(connection, scanned)
}

fn rows_read(connection: &mut Connection, sql: &str) -> i64 {
    let before = rows_read_so_far(connection);
    connection.run(sql).unwrap();
    rows_read_so_far(connection) - before
}

#[test]
fn a_common_value_does_not_spoil_the_plan_of_a_rare_one() {
    let setup = "create table t (id int primary key, tenant int, name text);
        insert into t select n, case when n % 2 = 0 then 0 else n % 200 end, 'N' || n from generate_series(1, 4000) n;
        create index on t (tenant); analyze";
    let long_array = format!("'{{{}}}'", Vec::from_iter((1..2000).map(|id| id.to_string())).join(","));
    for (condition, common, rare) in [
        ("tenant = $1 or tenant is null", "0", "7"),
        ("tenant = $1 or id = $2", "0, 5", "7, 5"),
        ("tenant = any($1)", "'{0}'", "NULL"),
        ("tenant between $1 and $2", "0, 0", "7, 7"),
        ("tenant < $1", "NULL", "-5"),
        ("id in (select unnest($1::int[]))", &long_array, "'{7}'"),
    ] {
        let mut connection = database(setup).connect();
        connection.run(&format!("prepare q as select max(name) from t where {condition}")).unwrap();
        connection.run(&format!("execute q({common});").repeat(3)).unwrap();
        let count = rows_read(&mut connection, &format!("execute q({rare})"));
        assert!(count < 100, "{condition}: {count}");
    }
}

#[test]
fn a_value_is_common_by_its_rows_in_all_partitions() {
    let partition = |number| {
        format!("create table p{number} partition of p for values with (modulus 20, remainder {number});")
    };
    let partitions: String = (0..20).map(partition).collect();
    let setup = format!(
        "create table p (id int primary key, k int) partition by hash (id); {partitions}
        insert into p select n, case when n % 10 = 0 then 0 else n end from generate_series(1, 8000) n;
        create table t (id int primary key, ref int); insert into t select n, n from generate_series(1, 4000) n;
        create index on p (k); create index on t (ref); analyze"
    );
    let mut connection = database(&setup).connect();
    connection.run("prepare q as select count(*) from p where k = $1 and not exists (select from t where t.ref = p.id)").unwrap();
    connection.run("execute q(0); execute q(0)").unwrap();
    let count = rows_read(&mut connection, "execute q(7)");
    assert!(count < 100, "{count}");
}

#[test]
fn a_small_table_is_not_read_whole_for_a_twentieth_of_it() {
    let setup = "create table t (id int primary key, a int, b int, name text);
        insert into t select n, n * 37 % 100, n * 53 % 997, 'N' || n from generate_series(1, 4000) n;
        create index on t (a); create index on t (b); analyze";
    let mut connection = database(setup).connect();
    for query in [
        "select max(name) from t where a between 1 and 5",
        "select max(name) from t where a < 6 or b = 1 or id = 5",
        "set orrery.executor = batch; select (select count(*) from t u where u.b = t.id) from t where id <= 100 order by name limit 36",
    ] {
        let count = rows_read(&mut connection, query);
        assert!(count < 1000, "{query}: {count}");
    }
}

#[test]
fn a_table_is_not_read_through_an_index_whose_keys_are_slower_to_decode() {
    let setup = "create table t (id int primary key, k int, name text, note text);
        insert into t select n, n % 100, 'N' || n, repeat('x', 100) from generate_series(1, 4000) n; create index on t (name, k); analyze";
    let mut connection = database(setup).connect();
    assert_eq!(value(&mut connection, "explain (costs off) select k from t"), "Seq Scan on t");
    let narrow = value(&mut connection, "explain (costs off) select k from t where name < 'N11'");
    assert!(narrow.starts_with("Index Only Scan"), "{narrow}");
}

#[test]
fn analyze_tells_the_planner_how_many_rows_there_are() {
    let mut connection =
        database("create table t (id int primary key); insert into t select generate_series(1, 5000)")
            .connect();
    connection
        .run("select count(*) from t; insert into t select generate_series(5001, 8000); analyze t")
        .unwrap();
    let plan = value(&mut connection, "explain select * from t");
    assert!(plan.contains("rows=8000 "), "{plan}");
}

#[test]
fn one_value_without_rows_does_not_decide_the_plan_of_all_others() {
    let setup = "create table t (id int primary key, k numeric(9, 0) not null);
        insert into t select n, n * 37 % 4000 from generate_series(1, 4000) n; create index on t (k); analyze";
    let (high, low) = (Some(1e20), Some(-1e20));
    for earlier in [&[high, high, None][..], &[high, high, low, high]] {
        let mut connection = database(setup).connect();
        let statement = connection.prepare("select max(k) from t where k <= $1::float8").unwrap();
        let mut rows_read_for = |limit: Option<f64>| {
            let before = rows_read_so_far(&mut connection);
            connection.execute_prepared(&statement, &[limit.map_or(Value::Null, Value::from)]).unwrap();
            rows_read_so_far(&mut connection) - before
        };
        for limit in earlier {
            rows_read_for(*limit);
        }
        let count = rows_read_for(Some(1e19));
        assert!(count < 1000, "after {earlier:?}: {count}");
    }
}

#[test]
fn a_range_has_the_rows_of_its_ends() {
    let setup =
        "create table t (k int); insert into t select n % 500 from generate_series(1, 5000) n; analyze";
    let plan = value(&mut database(setup).connect(), "explain select * from t where k between 333 and 333");
    assert!(plan.contains("rows=10 "), "{plan}");
}

#[test]
fn a_comparison_with_a_null_parameter_reads_no_row() {
    let setup = "create table t (id int primary key, k numeric(9, 0)); insert into t select n, n from generate_series(1, 400) n";
    let mut connection = database(setup).connect();
    for executor in ["row", "batch"] {
        connection.run(&format!("deallocate all; set orrery.executor = {executor}")).unwrap();
        connection.run("prepare q as select count(*) from t where k >= $1::int").unwrap();
        connection
            .run("prepare either as select count(*) from t where not (k >= $1::int and k > 100)")
            .unwrap();
        assert_eq!(rows_read(&mut connection, "execute q(null)"), 0, "{executor}");
        assert_eq!(number(&mut connection, "execute q(301)"), 100, "{executor}");
        assert_eq!(number(&mut connection, "execute either(null)"), 100, "{executor}");
    }
}

#[test]
fn estimates_read_a_local_time_in_the_zone_of_the_session() {
    let setup = "create table t (at timestamptz);
        create table days as select date '2024-03-01' + greatest(n - 2500, 0) as day from generate_series(1, 5000) n;
        insert into t select timestamptz '2024-03-01 00:00+00' + greatest(n - 2500, 0) * interval '1 minute' from generate_series(1, 5000) n;
        analyze";
    let mut connection = database(setup).connect();
    let query = "explain select * from t where at = timestamp '2024-03-01 00:00'";
    assert!(value(&mut connection, query).contains("rows=2500 "));
    connection.run("set timezone = 'America/New_York'").unwrap();
    let plan = value(&mut connection, query);
    assert!(plan.contains("rows=1 "), "{plan}");
    let plan =
        value(&mut connection, "explain select * from days where day = timestamptz '2024-03-01 00:00'");
    assert!(plan.contains("rows=2500 "), "{plan}");
}

#[test]
fn a_guard_sees_the_one_large_partition_among_many() {
    let partition = |number| {
        format!(
            "create table p{number} partition of p for values in ({number}) partition by hash (id);
            create table p{number}_0 partition of p{number} for values with (modulus 2, remainder 0);
            create table p{number}_1 partition of p{number} for values with (modulus 2, remainder 1);"
        )
    };
    let partitions: String = (10..40).map(partition).collect();
    let setup = format!(
        "create table p (id int, g int, x int) partition by list (g); {partitions}
        insert into p select n, 38, n from generate_series(1, 5000) n; create index on p (x); analyze"
    );
    let mut connection = database(&setup).connect();
    connection
        .run("set orrery.tuning = off; prepare q as select max(id) from p where x > $1; execute q(0)")
        .unwrap();
    let count = rows_read(&mut connection, "execute q(4995)");
    assert!((1..100).contains(&count), "{count}");
}

#[test]
fn the_longest_of_several_unnested_arrays_decides_the_plan() {
    let setup = "create table t (id int primary key, k int); insert into t select n, n from generate_series(1, 4000) n; analyze";
    let mut connection = database(setup).connect();
    connection.run("set orrery.tuning = off").unwrap();
    connection
        .run("prepare q as select max(k) from unnest($1::int[], $2::int[]) x (a, b) join t on t.id = b")
        .unwrap();
    connection.run(&format!("execute q(null, '{{{}0}}')", "1,".repeat(4000))).unwrap();
    assert_eq!(rows_read(&mut connection, "execute q(null, '{1}')"), 1);
}
