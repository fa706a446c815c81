//! Every kind of table with every operation that only some kinds support, against the table in the manual.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrery_tests::sessions::{database, value};

const MANUAL: &str = include_str!("../../../docs/reference/sql-support.md");
const HYPERTABLE: &str = "create table t (n int primary key); select create_hypertable('t', by_range('n', 10)); insert into t values (1)";

#[test]
fn the_manual_says_what_each_kind_supports() {
    for (kind, setup) in [
        ("ordinary", "create table t (n int primary key)"),
        ("unlogged", "create unlogged table t (n int primary key)"),
        ("temporary", "create temp table t (n int primary key)"),
        ("partitioned", "create table t (n int primary key) partition by range (n)"),
        ("hypertable", HYPERTABLE),
        ("chunk", HYPERTABLE),
        ("materialized view", "create materialized view t as select 1 as n"),
    ] {
        let mut session = database("create extension timescaledb").connect();
        session.run(setup).unwrap();
        let name = if kind == "chunk" {
            value(&mut session, "select show_chunks('t')::text")
        } else {
            "t".to_owned()
        };
        let supported = [
            session.run(&format!("delete from {name}")).is_ok(),
            // Without a cluster, a kind that can be sharded fails for that reason instead.
            session
                .run(&format!("alter table {name} shard by range (n)"))
                .unwrap_err()
                .to_string()
                .contains("cluster"),
            session.subscribe(&name, None).is_ok(),
            session
                .run(&format!("create publication listed for table {name}; drop publication listed"))
                .is_ok(),
            session.run(&format!("select create_hypertable('{name}', by_range('n', 10))")).is_ok(),
        ];
        let row = format!(
            "| {kind} | {} |",
            supported.map(|is_supported| if is_supported { "yes" } else { "no" }).join(" | ")
        );
        assert!(MANUAL.contains(&row), "{row}");
    }
}
