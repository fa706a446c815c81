//! A statement on a table of many partitions locks only those that its values need, and gives what it does on a plain table.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_base::rng::Rng;
use orrery_tests::sessions::{database, number, value};
use orrerydb::Connection;

const PARTITION_COUNT: i64 = 24;
const LOCKED: &str =
    "select count(distinct relation) from pg_locks where relation::regclass::text like 'part%'";

/// `whole` has the partitions `part0`, …, and `plain` the same rows. Keys reach beyond the bounds, where a default partition has them.
fn tables(strategy: &str) -> Connection {
    let bound = |number: i64| match strategy {
        "range" => format!("from ({}) to ({})", 10 * number, 10 * number + 8),
        "list" => format!("in ({number}, {})", 240 - number),
        _ => format!("with (modulus {PARTITION_COUNT}, remainder {number})"),
    };
    let mut setup = format!(
        "create table plain (k int, id int, v int); create table whole (like plain) partition by {strategy} (k);
         create view seen as select * from whole where v >= 0;"
    );
    for number in 0..PARTITION_COUNT {
        setup += &format!("create table part{number} partition of whole for values {};", bound(number));
    }
    if strategy != "hash" {
        setup += "create table others partition of whole default;";
    }
    setup += "insert into plain select nullif(n % 260 - 5, 77), n, n from generate_series(1, 800) n; insert into whole table plain";
    database(&setup).connect()
}

#[test]
fn any_statement_gives_what_it_does_on_a_plain_table() {
    let conditions = [
        "k = $1",
        "k = $1::bigint + 0",
        "k > $1 and k < $1 + $2 / 8",
        "k >= $1 and $1 + 10 >= k",
        "k < $1 / 4",
        "k in ($1, $2)",
        "k = any (array[$1, $2, null])",
        "k = $1 or k is null",
        "k = $1 or v = $2",
        "k is not distinct from nullif($1, $1)",
        "k <> $1",
    ];
    let statements = [
        "select id from @ where #",
        "select a.id from @ a join @ b on b.id = a.id + 1 where a.id in (select id from @ where #) and b.k = $1 + 1",
        "select id from plain left join (select id, v as w from @ where #) q using (id) where w is null and id < 50",
        "select id from @ where # for update",
        "update @ set v = v + 1 where # returning id",
        "update @ set k = $2 where # returning id",
        "delete from @ where # and id % 5 = 0 returning id",
        "insert into @ values ($1, -$1, 1), ($2, -$2, 1) returning id",
    ];
    let mut rng = Rng::new(72);
    for strategy in ["range", "list", "hash"] {
        let mut connection = tables(strategy);
        for _ in 0..40 {
            let statement = statements[rng.below(statements.len() as u64) as usize];
            let statement = statement
                .replace('#', &format!("({})", conditions[rng.below(conditions.len() as u64) as usize]));
            let summary = |table| {
                format!(
                    "with r as ({}) select coalesce(sum(id) || ' ' || count(*), '') from r",
                    statement.replace('@', table)
                )
            };
            connection
                .run(&format!("deallocate all; prepare whole (int, int) as {}", summary("whole")))
                .unwrap();
            for as_literals in [false, false, true] {
                let [first, second] = [(); 2].map(|()| format!("({})", rng.below(260) as i64 - 5));
                let written = |table| summary(table).replace("$1", &first).replace("$2", &second);
                let sql =
                    if as_literals { written("whole") } else { format!("execute whole({first}, {second})") };
                assert_eq!(
                    value(&mut connection, &sql),
                    value(&mut connection, &written("plain")),
                    "{strategy}: {}",
                    written("whole")
                );
            }
        }
        let different = "select count(*) from ((table whole except all table plain) union all (table plain except all table whole)) q";
        assert_eq!(number(&mut connection, different), 0, "{strategy}");
    }
}

#[test]
fn only_the_partitions_of_a_run_are_locked() {
    let mut connection = tables("range");
    for (statement, expected) in [
        ("select count(*) from whole where k = 31", 1),
        ("select count(*) from seen where k between 30 and 49", 2),
        ("execute reading(31)", 1),
        ("execute reading(52)", 1),
        ("explain execute reading(52)", 1),
        ("execute changing(52)", 1),
        ("execute adding(61)", 1),
        ("delete from whole where k in (11, 21)", 2),
        ("update whole set k = 41 where k = 31", PARTITION_COUNT),
        ("select count(*) from whole where v = 31", PARTITION_COUNT),
    ] {
        let prepare = "deallocate all; prepare reading (int) as select count(*) from whole where k = $1;
            prepare changing (int) as update whole set v = 0 where k = $1; prepare adding (int) as insert into whole values ($1, 0, 0)";
        connection.run(&format!("{prepare}; begin; {statement}")).unwrap();
        assert_eq!(number(&mut connection, LOCKED), expected, "{statement}");
        connection.run("rollback").unwrap();
    }
}

#[test]
fn a_trigger_on_one_partition_does_not_change_where_rows_go() {
    let mut connection = tables("list");
    let trigger = "create function keep() returns trigger language plpgsql as $$ begin return new; end $$;
        create trigger keep before update on part0 for each row execute function keep()";
    connection.run(trigger).unwrap();
    for source in ["select 5, 0, v from whole where k = 99", "select 5, 0, v from whole where k = 7"] {
        let insert = format!("insert into whole {source} returning tableoid::regclass");
        assert_eq!(value(&mut connection, &insert), "part5");
    }
}

#[test]
fn a_prepared_statement_follows_its_partitions() {
    let mut connection = tables("range");
    connection.run("prepare counting (int) as select count(*) from whole where k = $1").unwrap();
    let mut count_after = |change: &str, key: i32| {
        connection.run(change).unwrap();
        number(&mut connection, &format!("execute counting({key})"))
    };
    assert_eq!(count_after("select", 300), 0);
    assert_eq!(
        count_after(
            "create table late partition of whole for values from (300) to (400); insert into late values (300)",
            300
        ),
        1
    );
    assert_eq!(count_after("alter table whole detach partition late", 300), 0);
    assert_eq!(count_after("insert into whole values (300), (300)", 300), 2);
}

#[test]
fn texts_that_share_a_statement_get_their_own_partitions() {
    let mut connection = tables("range");
    for change in [
        "select",
        "alter table whole detach partition others; delete from plain where k % 10 > 7 or k not between 0 and 239",
    ] {
        connection.run(change).unwrap();
        for key in (-5..255).step_by(7) {
            let text = |table| format!("select count(*) from {table} where k = {key} and id > {}", key / 2);
            connection.run("begin").unwrap();
            assert_eq!(
                number(&mut connection, &text("whole")),
                number(&mut connection, &text("plain")),
                "{key}"
            );
            assert!(number(&mut connection, LOCKED) <= 1, "{key}");
            connection.run("commit").unwrap();
        }
    }
}

#[test]
fn the_bounds_follow_a_rollback_and_a_change_below_a_partition() {
    let mut connection = tables("range");
    let count = |connection: &mut Connection| number(connection, "select count(*) from whole where k = 300");
    let late = "create table late partition of whole for values from (300) to (400) partition by list (id)";
    connection
        .run(&format!(
            "begin; {late}; create table late0 partition of late default; insert into whole values (300)"
        ))
        .unwrap();
    assert_eq!(count(&mut connection), 1);
    connection.run("rollback; insert into whole values (300), (300)").unwrap();
    assert_eq!(count(&mut connection), 2);
    connection.run(&format!("delete from whole where k = 300; {late}")).unwrap();
    assert_eq!(count(&mut connection), 0);
    connection.run("create table late0 partition of late default; insert into whole values (300); alter table late rename to later").unwrap();
    assert_eq!(count(&mut connection), 1);
}

#[test]
fn the_time_chooses_among_the_chunks_of_a_hypertable() {
    let setup = "create extension timescaledb; create table readings (at timestamptz not null, v int);
        select create_hypertable('readings', 'at', chunk_time_interval => interval '1 day');
        insert into readings select now() - n * interval '6 hours', n from generate_series(0, 159) n";
    let mut connection = database(setup).connect();
    connection.run("prepare adding (int) as insert into readings values (now() + $1 * interval '1 day', 1000); begin").unwrap();
    assert_eq!(
        value(&mut connection, "select sum(v) from readings where at > now() - interval '27 hours'"),
        "10"
    );
    assert!(number(&mut connection, "select count(distinct relation) from pg_locks") < 8);
    // The second row needs a chunk that no plan knows.
    connection.run("execute adding(0); execute adding(5); execute adding(5); commit").unwrap();
    assert_eq!(
        value(&mut connection, "select sum(v) from readings where at > now() - interval '27 hours'"),
        "3010"
    );
}

#[test]
fn catalog_rows_by_key_are_those_of_the_whole_relation() {
    let mut connection = tables("range");
    let setup = (0..12).map(|number| {
        format!("create table t{number} (id serial primary key, next int references t0, check (id > 0));")
    });
    connection
        .run(&(String::from_iter(setup) + "create index on t3 (next); create index on whole (v)"))
        .unwrap();
    for (relation, key) in [
        ("pg_class", "oid"),
        ("pg_attribute", "attrelid"),
        ("pg_index", "indrelid"),
        ("pg_constraint", "conrelid"),
        ("pg_attrdef", "adrelid"),
    ] {
        for names in [&["t0"][..], &["t3", "part7", "whole"], &["t3", "t3_pkey", "seen"]] {
            let numbers = Vec::from_iter(
                names.iter().map(|name| value(&mut connection, &format!("select '{name}'::regclass::oid"))),
            );
            let mut rows = |key: &str| {
                let among = numbers.join(", ");
                value(
                    &mut connection,
                    &format!(
                        "select string_agg(r::text, ' ' order by r::text) from {relation} r where {key} in ({among})"
                    ),
                )
            };
            assert_eq!(rows(key), rows(&format!("{key}::bigint + 0")), "{relation} of {names:?}");
        }
    }
}
